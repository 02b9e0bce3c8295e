# Reads the arguments of .ci/run and .ci/long.

readonly usage="usage: $0 [--list] [--resume] [--shard K/N] [PATTERN]

  PATTERN      only the steps whose names or packages match this regular expression, in any case
  --resume     only the steps that have not passed with their present inputs
  --shard K/N  only the Kth of N parts, such as 1/4
  --list       print the names of these steps, and run none"

refuse() {
	printf '%s\n\n%s\n' "$1" "$usage" >&2
	exit 2
}

only='' list='' resume='' shard=1/1
while (($#)); do
	case $1 in
	--list) list=1 ;;
	--resume) resume=1 ;;
	--shard=*) shard=${1#*=} ;;
	--shard) shard=${2:-} && shift $(($# > 1)) ;;
	-h | --help) echo "$usage" && exit ;;
	-*) refuse "unknown option $1" ;;
	*)
		[[ -z $only ]] || refuse "join the patterns in one: '$only|$1'"
		only=${1,,}
		;;
	esac
	shift
done
[[ $shard =~ ^[1-9][0-9]*/[1-9][0-9]*$ && ${shard%/*} -le ${shard#*/} ]] || refuse "--shard needs K/N, with K from 1 to N"
[[ ${OUTBOX_FULL:-1} == 1 ]] || refuse "OUTBOX_FULL must be 1 or empty"
