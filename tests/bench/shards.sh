#!/bin/sh
# N caches commit a shard each at once, to three voters, and N other caches then fetch one each. Real nodes, a
# network namespace for each, links shaped in both directions.
#
#   sudo tests/bench/shards.sh N SIZE RATE [OPTION…]     SIZE in MiB, RATE in Mbit/s; --help names the options
#
# As with fanout.sh, everything lives in the namespaces of this process tree, so nothing is left however it ends.
set -eu
here=$(dirname "$(readlink -f "$0")")
[ "$(id -u)" = 0 ] || { echo "shards.sh: only root may make network namespaces" >&2 && exit 1; }
exec unshare --net --mount --pid --fork --kill-child --mount-proc /usr/bin/python3 "$here/shards.py" "$@"
