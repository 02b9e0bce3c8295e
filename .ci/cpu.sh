# Gives each step a control group, which counts its CPU seconds with those of its servers. It needs root.

# The groups of this run are below the script's own: in cgroup v2, which counts, and in v1's cpu, if the machine has it.
# There Linux shares CPU time by session, and every PostgreSQL backend is a session. Without a group for each step,
# one busy server could starve all other steps.
counted='' parents=() docker_counts=''

make_groups() {
	local mount own shared
	mount=$(findmnt --first-only --noheadings --output TARGET --types cgroup2) || true
	own=$(sed -n 's/^0:://p' /proc/self/cgroup)
	shared=$(awk -F: '$2 ~ /(^|,)cpu(,|$)/ { print $3 }' /proc/self/cgroup)
	if [[ -n $mount ]] && mkdir "$mount${own%/}/outbox-ci.$$"; then
		counted=$mount${own%/}/outbox-ci.$$
		parents+=("$counted")
	fi
	if [[ -n $shared ]] && mkdir "/sys/fs/cgroup/cpu${shared%/}/outbox-ci.$$"; then
		parents+=("/sys/fs/cgroup/cpu${shared%/}/outbox-ci.$$")
	fi
	# Docker takes one path for all hierarchies, and cannot put a container below a group that has processes.
	[[ -z $counted || $own != / || ${shared:-/} != / ]] || docker_counts=1
}

# join_group NAME: moves the calling subshell to a group, with all that it starts from now on.
join_group() {
	local parent
	for parent in "${parents[@]}"; do
		mkdir --parents "$parent/$1/processes" && echo "$BASHPID" >"$parent/$1/processes/cgroup.procs"
	done || true # only a figure is lost
	[[ -z $docker_counts ]] || export OUTBOX_TEST_CGROUP=/outbox-ci.$$/$1
}

# cpu_seconds [NAME]: prints what a group has used, or all groups. It prints a dash if the machine does not count.
cpu_seconds() {
	[[ -n $counted && -e $counted/${1:-} ]] || { echo - && return; }
	awk '$1 == "usage_usec" { printf "%.0f\n", $2 / 1e6 }' "$counted/${1:-}/cpu.stat"
}

# remove_groups: also removes those that Docker has added in other hierarchies.
remove_groups() {
	local group
	for group in "${parents[@]}" /sys/fs/cgroup/*/"outbox-ci.$$"; do
		[[ ! -d $group ]] || find "$group" -depth -type d -delete
	done
}
