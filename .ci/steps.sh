# Runs the steps of .ci/run or .ci/long side by side and reports on them. It needs options.sh, cpu.sh,
# results.sh, the folder $tmp, and the function prepare, which it calls before the first step.

declare -A files=()   # the records of all steps, chosen or not
chosen=0 resumed=0    # counts of steps
slots=1
names=()              # of the steps, by number
declare -A running=() # the numbers of the running steps, by process
failed=()             # numbers
keyword=              # what the pattern must contain for the next step
released=/dev/null    # a file with the CPU seconds of the last release's steps

say() { printf '\n=== %s, at %d s\n' "$*" "$SECONDS"; }

# stage SLOTS: waits for all steps. From then on, SLOTS steps run at a time.
stage() {
	await_steps 0
	slots=$1
}

# step NAME COMMAND...: starts a step as soon as a slot is free. The command must check its own errors, because
# bash's -e does not reach into it. Its words that begin with ./ are the packages that it tests.
step() {
	wanted "$@" || return 0
	[[ -z $list ]] || { echo "$1" && return; }
	if ((${#names[@]} == 0)); then
		echo "the logs and results go to $results"
		prepare
	fi
	await_steps $((slots - 1))
	local n=${#names[@]}
	names+=("$1")
	set -m # a process group of its own, for stop_steps
	(
		set +m
		join_group "$n"
		began=$SECONDS port=$((10000 + 20 * n)) status=0
		pass=$(pass_of "$@") && rm --force "$pass" && "${@:2}" || status=$?
		echo $((SECONDS - began)) >"$tmp/$n.time"
		((status)) || [[ -e $tmp/$n.not-run ]] || record_pass "$pass" "$@"
		exit "$status"
	) </dev/null >"$(record "$1").log" 2>&1 &
	set +m
	running[$!]=$n
}

# by_name WORD COMMAND...: the command adds a step that runs only if the pattern contains the word.
by_name() { keyword=$1 "${@:2}"; }

# wanted NAME COMMAND...: reports whether the options choose the next step. No other option changes a step's shard.
wanted() {
	local file
	file=$(record "$1")
	[[ ! -v files[$file] ]] || refuse "rename the step '$1': another one has the same record"
	files[$file]=1
	(((${#files[@]} - 1) % ${shard#*/} + 1 == ${shard%/*})) && matches "$@" || return 1
	[[ $only == *"$keyword"* ]] || return 1
	((++chosen))
	if [[ -n $resume && -e $(pass_of "$@") ]]; then
		((++resumed))
		return 1
	fi
}

# matches NAME COMMAND...: reports whether the pattern matches a step's name, or a package in its command.
matches() {
	local word
	for word; do
		[[ $word == "$1" || $word == .* ]] || continue
		[[ ! ${word,,} =~ ${only:-.} ]] || return 0
	done
	return 1
}

# not_run REASON: ends a step that this machine cannot run. The report names it, and does not fail.
not_run() { echo "$1" | tee "$tmp/$n.not-run"; }

# await_steps N: waits until at most N steps run.
await_steps() {
	local pid n
	while ((${#running[@]} > $1)); do
		sleep 0.2
		for pid in "${!running[@]}"; do
			! kill -0 "$pid" 2>/dev/null || continue
			n=${running[$pid]}
			unset "running[$pid]"
			if [[ -e $tmp/$n.not-run ]]; then
				echo "--- ${names[n]}: NOT RUN: $(cat "$tmp/$n.not-run")" | tee --append "$tmp/not-run"
			elif wait "$pid"; then
				cat "$(record "${names[n]}").log"
				echo "--- ${names[n]}: passed in $(cat "$tmp/$n.time") s"
			else
				failed+=("$n")
				echo "--- ${names[n]}: FAILED: see $(record "${names[n]}").log"
			fi
		done
	done
}

stop_steps() {
	local pid
	for pid in "${!running[@]}"; do
		kill -- "-$pid" && wait "$pid"
	done 2>/dev/null
}

# cost_line CPU SECONDS NAME: prints a step's times beside those of the last release, and keeps them for the next.
cost_line() {
	local before
	before=$(awk -F '\t' -v name="$3" '$2 == name { print $1 }' "$released")
	printf '%7s %19s %7s  %s\n' "$1" "${before:--}" "$2" "$3"
	printf '%s\t%s\n' "$1" "$3" >>"$tmp/cpu.txt"
}

report_costs() {
	local n
	say "costs in seconds"
	printf '%7s %19s %7s\n' CPU "CPU at last release" elapsed
	for n in "${!names[@]}"; do
		cost_line "$(cpu_seconds "$n")" "$(cat "$tmp/$n.time")" "${names[n]}"
	done | sort --numeric-sort --reverse
	cost_line "$(cpu_seconds preparation)" - "compiling and downloads"
	cost_line "$(cpu_seconds docker)" - "Docker"
	if ((${#names[@]} == ${#files[@]})); then
		cost_line "$(cpu_seconds)" "$SECONDS" "all steps"
		mv "$tmp/cpu.txt" "$results"
	else
		cost_line "$(cpu_seconds)" "$SECONDS" "these steps"
	fi
	[[ -n $docker_counts ]] || echo "on this machine, the CPU seconds leave out containers"
}

# report: prints each failure and each step's cost. It fails unless every step passed. A cost fails
# nothing, since the machine may be slow or busy.
report() {
	local n other='' part=''
	[[ $shard == 1/1 ]] || part=" of shard $shard"
	((chosen)) || refuse "no step$part matches the regular expression '$only'"
	[[ -z $list ]] || return 0
	await_steps 0
	for n in "${failed[@]}"; do
		say "output of ${names[n]}"
		grep --text --invert-match --extended-regexp '🐳|✅|⏳|🔔|🚫' "$(record "${names[n]}").log" || true # testcontainers' progress
	done
	((${#names[@]} == 0)) || report_costs
	say "finished"
	[[ -z $resume ]] || echo "$resumed of $chosen steps had passed before"
	for n in "${failed[@]}"; do
		echo "FAILED: ${names[n]}"
	done
	if [[ -e $tmp/not-run ]]; then
		cat "$tmp/not-run"
		other=" other"
	fi
	((${#failed[@]} == 0)) && echo "every$other step$part${only:+ that matches $only} passed"
}
