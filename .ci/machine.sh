# Prepares a Debian 12 machine for .ci/run and .ci/long, and cleans up after them. The machine
# needs Go, micromamba, and what check_languages names. Whatever a run starts ends with it; images and Go's caches stay.

command -v go >/dev/null || PATH=$PATH:/usr/local/go/bin
export GOTOOLCHAIN=local
export GOGC=300 # trades memory for time, in the compiler and in tests

debian_packages=(
	ca-certificates # for Go's downloads
	debootstrap     # for the images
	docker.io       # for testcontainers
	iptables        # for Docker's networks
	gcc libc6-dev   # for -race
	fish zsh        # for the completion's tests
	jq              # for the runbook's
	make
	mandoc          # for the manual page's
	mariadb-client  # for the backups' tests
	postgresql-15
	prometheus      # for promtool, which tests the alerts
	redis-server    # for its publisher's tests, which start their own
	sqlite3         # for the backups' tests
	systemd         # for systemd-analyze
)

# What no step may skip. Each step adds its servers.
export OUTBOX_REQUIRE=sqlite,artemis,dump-tools,fish,jq,mandoc,moto,promtool,redis-8,redis-server,routines,systemd-analyze,zsh

tmp=$(mktemp -d)

# Tests that build programs clear GOFLAGS, so the flags go into a copy of Go's settings.
flags="$(go env GOFLAGS) $(sed '/^#/d' .ci/goflags | tr '\n' ' ')"
cp "$(go env GOENV)" "$tmp/go.env" 2>/dev/null || true # a machine may have none
unset GOFLAGS
export GOENV=$tmp/go.env
go env -w GOFLAGS="$flags"

# Under -trimpath, the module test would compile the product again, as the version that it requires. In a workspace,
# the two share their compiled packages. `make verify` keeps their other requirements equal.
export TEST_WORK=$tmp/test.work
GOWORK=$TEST_WORK go work init "$PWD" "$PWD/test"

# For servers' data and tests' files. The name is short because socket paths have a limit.
scratch=$(mktemp -d /tmp/ci.XXX)
dockerd_pid=

# orphans: the ids of test containers whose test process is gone.
orphans() {
	local id pid
	docker ps --all --no-trunc --filter label=outbox.containers.pid \
		--format '{{.ID}} {{.Label "outbox.containers.pid"}}' |
		while read -r id pid; do
			# A zombie has no exe.
			[[ -e /proc/$pid/exe ]] || echo "$id"
		done
}

clean_up() {
	local status=$?
	trap - EXIT
	set +e
	stop_steps
	stop_postgres "$scratch"/server.*
	if [[ -z $list ]] && docker info >/dev/null 2>&1; then
		orphans | xargs --no-run-if-empty docker rm --force --volumes >/dev/null
	fi
	if [[ -n $dockerd_pid ]]; then
		kill "$dockerd_pid" && wait "$dockerd_pid"
	fi
	remove_groups
	! mountpoint --quiet "$scratch" || umount --lazy "$scratch"
	rm -rf --one-file-system "$tmp" "$scratch"
	exit "$status"
}
trap clean_up EXIT
trap 'exit 130' INT
trap 'exit 143' TERM

install_packages() {
	local p missing=()
	for p; do
		[[ $(dpkg-query --show --showformat='${db:Status-Status}' "$p" 2>/dev/null) == installed ]] || missing+=("$p")
	done
	if ((${#missing[@]})); then
		echo "installing ${missing[*]}"
		apt-get --quiet --quiet update
		DEBIAN_FRONTEND=noninteractive apt-get --quiet --quiet install --yes \
			--no-install-recommends "${missing[@]}" >"$tmp/apt.log" 2>&1 || { cat "$tmp/apt.log"; return 1; }
	fi
}

# Choosing steps needs Git and Go's downloads.
command -v git >/dev/null || install_packages ca-certificates git

if cut --delimiter=' ' --fields=1 internal/testing/releases/releases.txt | xargs --max-args=1 git cat-file -e; then
	OUTBOX_REQUIRE+=,history
fi

start_docker() {
	if docker info >/dev/null 2>&1; then
		return
	fi
	(join_group docker && exec dockerd) >"$tmp/dockerd.log" 2>&1 &
	dockerd_pid=$!
	local deadline=$((SECONDS + 60))
	until docker info >/dev/null 2>&1; do
		if ((SECONDS > deadline)) || ! kill -0 "$dockerd_pid" 2>/dev/null; then
			tail -n 30 "$tmp/dockerd.log"
			echo "dockerd does not answer"
			return 1
		fi
		sleep 0.2
	done
}

check_leftovers() {
	local left
	left=$(orphans) && [[ -z $left ]] || { echo "FAILED: the tests left containers behind: $left"; return 1; }
}

# at_least NAME VERSION COMMAND...: fails unless the first version that the command prints is that one or a later one.
at_least() {
	local found
	if found=$("${@:3}" 2>/dev/null) && [[ $found =~ (^|[ v])([0-9][0-9.]*) ]]; then
		found=${BASH_REMATCH[2]}
		printf '%s\n' "$2" "$found" | sort --version-sort --check=quiet && return
		echo "FAILED: $3 is version $found: install $1 $2 or newer, and put it first in PATH"
	else
		echo "FAILED: \`${*:3}\` does not run: install $1 $2 or newer, and put it first in PATH"
	fi
	return 1
}

# check_languages: names each language that is missing or too old. Debian's own are all too old.
check_languages() {
	local status=0
	at_least Python "$(<.python-version)" python3 -c 'import pip, sys; print(sys.version)' || status=1
	at_least Java 25 java --version || status=1
	at_least JDK 25 javac --version || status=1
	at_least Maven 3.10 mvn --batch-mode --version || status=1
	at_least Node.js 26 node --version || status=1
	((status == 0)) || echo "\`.ci/languages /usr/local\` installs them all"
	return "$status"
}

# prepare: installs the packages, starts Docker, and sets up the tests' environment.
prepare() {
	say "packages"
	check_languages
	install_packages "${debian_packages[@]}"
	go version
	make_groups
	start_docker
	[[ $(docker info --format '{{.CgroupDriver}}') == cgroupfs ]] || docker_counts= # systemd takes only its own groups
	ln --symbolic /usr/lib/postgresql/15 "$tmp/postgres15"
	chmod 711 "$tmp" # the servers run as other users
	mount --types tmpfs tmpfs "$scratch" || echo "test data stays on disk, which is slower"
	chmod 1777 "$scratch"
	unset OUTBOX_TEST_{POSTGRES,MYSQL,MARIADB}_DSN OUTBOX_LONG OUTBOX_TEST_{CONTAINERS,CGROUP} ENGINE
	export OUTBOX_TEST_NETWORK=host TESTCONTAINERS_RYUK_DISABLED=true TMPDIR=$scratch
	[[ $OUTBOX_REQUIRE == *,history* ]] || echo "the tests of released programs DO NOT RUN: this clone lacks a released commit"
	say "tests"
}

# finish: waits for all steps, and reports on the run.
finish() {
	await_steps 0
	report
	((${#names[@]} == 0)) || check_leftovers
}
