# Keeps the results of steps outside the repository, so that a later run can continue. A pass belongs to the step's
# inputs, and not to a commit, a folder or a day.

results=${OUTBOX_CI_RESULTS:-${XDG_STATE_HOME:-~/.local/state}/outbox-ci}
results=$(realpath --canonicalize-missing "$results")/${0##*/}
[[ $results != "$(pwd -P)"/* ]] || refuse "OUTBOX_CI_RESULTS must name a folder outside the repository"
mkdir --parents "$results"

# record STEP: prints the path of a step's records, without an extension. Its last output has .log, and each pass .HASH.passed.
record() {
	local name=${1#./}
	echo "$results/${name//[^[:alnum:].]/-}"
}

# input_files PACKAGE...: lists the files on which the packages' tests depend, or all files, with their hashes.
input_files() { go run ./internal/testing/inputs "$@" ${1:+./internal/testing/tally}; }

# pass_of NAME COMMAND...: prints the path of the record that the step leaves if it passes now.
pass_of() {
	local word packages=() hash
	for word in "${@:2}"; do
		# shellcheck disable=SC2206 # a word may hold several packages
		[[ $word != . && $word != ./* ]] || packages+=($word)
	done
	hash=$({
		printf '%s\n' "$@" "${LONG:-}" "${OUTBOX_FULL:-}" "${OUTBOX_SEED:-}" "${OUTBOX_SIM:-}" "${RACE:-}" "${KAFKA_VERSION:-}" "${OUTBOX_REQUIRE:-}" &&
			declare -f && go env GOVERSION GOFLAGS && input_files "${packages[@]}"
	} | sha256sum) || return
	echo "$(record "$1").${hash:0:16}.passed"
}

# record_pass PASS NAME COMMAND...: leaves that record, unless the step's inputs have changed meanwhile.
record_pass() {
	if [[ $(pass_of "${@:2}") == "$1" ]]; then
		date --utc >"$1"
	else
		echo "the step's inputs have changed while it ran, so --resume will repeat it"
	fi
}
