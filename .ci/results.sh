# Keeps the results of steps outside the repository, so that a later run can continue. It needs the folder $tmp.

git init --quiet --bare "$tmp/tree.git"

# tree: prints Git's hash of the working tree, with all that is not committed yet.
tree() (
	export GIT_DIR=$tmp/tree.git GIT_WORK_TREE=$PWD
	flock "$GIT_DIR" sh -c 'git -c core.compression=0 add --all && git write-tree'
)

tested=$(tree)
results=${OUTBOX_CI_RESULTS:-${XDG_STATE_HOME:-~/.local/state}/outbox-ci}
results=$(realpath --canonicalize-missing "$results")/${tested:0:12}/${0##*/}${OUTBOX_FULL:+-full}
[[ $results != "$(pwd -P)"/* ]] || refuse "OUTBOX_CI_RESULTS must name a folder outside the repository"
mkdir --parents "$results"

# record STEP: prints the path of a step's output, without the extension. That is .log, or .passed once it has passed.
record() {
	local name=${1#./}
	echo "$results/${name//[^[:alnum:].]/-}"
}

# record_pass STEP: notes that the step has passed, unless the tree has changed meanwhile.
record_pass() {
	if [[ $(tree) == "$tested" ]]; then
		mv "$(record "$1")".{log,passed}
	else
		echo "the tree has changed since the run began, so --resume will repeat this step"
	fi
}
