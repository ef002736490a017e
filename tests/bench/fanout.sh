#!/bin/sh
# One node has a file, N others want it at once: how close the last of them comes to what the links allow. Real nodes, a network namespace
# for each, links shaped in both directions.
#
#   sudo tests/bench/fanout.sh N SIZE RATE [OPTION…]     SIZE in MiB, RATE in Mbit/s (0: not shaped); --help names the options
#
# All of it lives in namespaces of this one process tree: processes, network, and the directories of the nodes, in memory. So nothing is left
# however it ends, by SIGKILL too.
set -eu
here=$(dirname "$(readlink -f "$0")")
for program in unshare ip tc; do
    command -v "$program" >/dev/null || { echo "fanout.sh: $program is missing (Debian: iproute2, util-linux)" >&2 && exit 1; }
done
[ "$(id -u)" = 0 ] || { echo "fanout.sh: only root may make network namespaces" >&2 && exit 1; }
exec unshare --net --mount --pid --fork --kill-child --mount-proc /usr/bin/python3 "$here/fanout.py" "$@"
