# Downloads from Maven, for the scripts that get Kafka and Debezium.

cache=${XDG_CACHE_HOME:-$HOME/.cache}/outbox

# get_jars FOLDER POM OPTION...: downloads a POM's jars, unless the folder is there. Only one process does so at a time.
get_jars() {
	mkdir -p "${1%/*}"
	(
		! command -v flock >/dev/null || flock 9
		[[ ! -d $1 ]] || exit 0
		rm -rf "$1.part"
		mvn --batch-mode --quiet --file "$2" "${@:3}" -DincludeScope=runtime \
			-DoutputDirectory="$1.part" org.apache.maven.plugins:maven-dependency-plugin:3.11.0:copy-dependencies >&2
		mv "$1.part" "$1"
	) 9>"$1.lock"
}
