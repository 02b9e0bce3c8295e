# Gets images and programs when the first step needs them.

# provide NAME: gets one server or program. Other names need only Debian's packages, or their tests get them.
provide() {
	case $1 in
	postgres:18 | mysql:9.7 | mariadb:*) image "${1/:/-}" ;;
	rabbitmq) image rabbitmq-4 ;;
	clusters) image postgres-18 && image mysql-9.7 && image mariadb-11.8 ;;
	go-image) once golang .ci/images/golang && export "OUTBOX_IMAGE_GO=$(<"$tmp/golang.got")" ;;
	java) once kafka .ci/kafka/kafka jars ;;
	artemis) once artemis .ci/artemis/artemis jars ;;
	moto) once moto .ci/moto/moto packages ;;
	node) once node npm ci --prefix examples/node --no-audit --no-fund --loglevel=error ;;
	redis-6) conda redis6 redis-server=6.2.6 && export OUTBOX_TEST_REDIS_6=$tmp/redis6/bin/redis-server ;;
	redis-8) conda redis redis-server=8.6.1 && export OUTBOX_TEST_REDIS_8=$tmp/redis/bin/redis-server ;;
	dump-tools) conda mysql-client mysql-client=9.7.1 && export OUTBOX_TEST_MYSQL_CLIENT=$tmp/mysql-client/bin ;;
	esac
}

# requiring NAMES COMMAND...: gets these, and makes the tests fail, not skip, if one is missing.
requiring() {
	local name
	for name in ${1//,/ }; do
		provide "$name" || return
	done
	OUTBOX_REQUIRE=$OUTBOX_REQUIRE,$1 "${@:2}"
}

# image NAME: builds an image of .ci/images, and sets OUTBOX_IMAGE_MYSQL_9_7 or the like.
image() {
	local variable=${1^^}
	once "$1" .ci/images/build "$1" && export "OUTBOX_IMAGE_${variable//[-.]/_}=$(<"$tmp/$1.got")"
}

# conda NAME PACKAGE...: installs programs in $tmp/NAME, in versions that Debian lacks.
conda() { once "$1" micromamba create --yes --quiet --prefix "$tmp/$1" --channel conda-forge "${@:2}"; }

# once NAME COMMAND...: runs the command unless a step has done so, and keeps its output in $tmp/NAME.got.
once() { [[ -e $tmp/$1.got ]] || in_turn downloads get "$@"; }

get() {
	[[ ! -e $tmp/$1.got ]] || return 0
	"${@:2}" >"$tmp/get.out" 2>"$tmp/get.err" || { tail --quiet --lines=50 "$tmp"/get.{out,err}; return 1; }
	mv "$tmp/get.out" "$tmp/$1.got"
}

# in_turn LOCK COMMAND...: runs the command while no other step holds the lock. This does not count as the step's cost.
in_turn() {
	local start=$SECONDS
	(join_group preparation && flock 9 && "${@:2}" 9>&-) 9>"$tmp/$1.lock" || return
	began=$((began + SECONDS - start))
}
