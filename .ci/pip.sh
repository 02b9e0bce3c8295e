# Gets pinned Python packages, for the tests, and for the scripts that run moto, Confluent's client and the check of T-SQL.

# packages_of DIR: prints the cache's folder for the packages of DIR/requirements.txt.
packages_of() {
	echo "${XDG_CACHE_HOME:-$HOME/.cache}/outbox/${1##*/}-$({ cat "$1/requirements.txt" && python3 -V; } | cksum | cut -d' ' -f1)"
}

# get_packages DIR: downloads those packages, unless their folder is there. Only one process does so at a time.
get_packages() {
	local packages
	packages=$(packages_of "$1")
	mkdir -p "${packages%/*}"
	(
		! command -v flock >/dev/null || flock 9
		[[ ! -d $packages ]] || exit 0
		rm -rf "$packages.part"
		python3 -m pip install --quiet --disable-pip-version-check --no-compile --no-deps --target "$packages.part" --requirement "$1/requirements.txt" >&2
		mv "$packages.part" "$packages"
	) 9>"$packages.lock"
}
