# The commands that the steps of .ci/run and .ci/long are made of.

# race PACKAGE|FLAG...: runs the packages' tests under the race detector, with OUTBOX_LONG=$LONG.
# plain does so without it. Both fail if no test passed in one of the packages.
# With VERBOSE=1 they list every test, and why it skipped.
race() {
	local word packages=() flags=()
	for word; do
		if [[ $word == -* ]]; then flags+=("$word"); else packages+=("$word"); fi
	done
	make --silent --assume-old=compile test-all JSON=1 LONG="$LONG" PACKAGES="${packages[*]}" TESTFLAGS="${flags[*]}" |
		go run ./internal/testing/tally ${VERBOSE:+-v}
}
plain() { RACE='' race "$@"; }

# with_tests PACKAGES: prints the folders of those that have tests, on one line.
with_tests() {
	local format='{{if or .TestGoFiles .XTestGoFiles}}.{{slice .ImportPath (len "github.com/outbox-suite/outbox")}}{{end}}'
	# shellcheck disable=SC2086 # one word for each package
	go list -f "$format" $1 | paste --serial --delimiters=' '
}

# requiring NAMES COMMAND...: makes the tests fail, not skip, if one of these is missing.
requiring() { OUTBOX_REQUIRE=$OUTBOX_REQUIRE,$1 "${@:2}"; }

# with_containers VERSIONS COMMAND...: lets the tests start these servers, and requires them.
with_containers() { OUTBOX_TEST_CONTAINERS=$1 requiring "$@"; }

# with_pubsub COMMAND...: runs the command if the machine has Pub/Sub's emulator, which the scripts cannot install.
with_pubsub() {
	if [[ $OUTBOX_REQUIRE == *pubsub-emulator* ]]; then "$@"; else not_run "Pub/Sub's emulator is missing"; fi
}

# build RACED IMAGE...: gets the images and other programs. Meanwhile it compiles all packages and tests, and
# the packages RACED with the race detector, so that no two steps build the same.
build() {
	stage "builds" 3
	step 20/600 "compile" make --silent compile RACE=
	step 20/600 "compile with the race detector" make --silent compile PACKAGES="$1"
	always=1 step 30/600 "images and programs" get_tools "${@:2}"
	await_steps 0
	((${#failed[@]} == 0)) || report
	build_images "${@:2}" >/dev/null # they exist by now, so this only sets their variables
}

get_tools() { install_programs && build_images "$@"; }

finish() {
	stage "clean-up" 1
	always=1 step "containers" check_leftovers
	[[ -n $only ]] || touch "$warm_mark"
	report
}
