# The commands that the steps of .ci/run and .ci/long are made of.

# race PACKAGES FLAG...: runs all tests of the packages, slow ones too, under the race detector.
# plain does so without it.
# Both fail if they run no test in a package that they name in full.
race() {
	local out=$tmp/$BASHPID.out
	make --silent --assume-old=compile test-all PACKAGES="$1" TESTFLAGS="${*:2}" | tee "$out" || return
	if [[ $1 != *...* ]] && grep --quiet --extended-regexp 'no test files|^ok.*no tests to run' "$out"; then
		echo "no tests ran in a package of $1"
		return 1
	fi
}
plain() { RACE='' race "$@"; }

# requiring NAMES COMMAND...: makes the tests fail, not skip, if one of these is missing.
requiring() { OUTBOX_REQUIRE=$OUTBOX_REQUIRE,$1 "${@:2}"; }

# with_containers VERSIONS COMMAND...: lets the tests start these servers, and requires them.
with_containers() { OUTBOX_TEST_CONTAINERS=$1 requiring "$@"; }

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
