#!/bin/sh
# What the event loop of a real node costs on links of up to 100 Gbit/s, which slowed clocks imitate.
#
#   sudo tests/bench/fast_loop.sh [OPTION…]     --help names the options
#
# As with fanout.sh, everything lives in the namespaces of this process tree, so nothing is left however it ends.
set -eu
here=$(dirname "$(readlink -f "$0")")
[ "$(id -u)" = 0 ] || { echo "fast_loop.sh: only root may make network namespaces" >&2 && exit 1; }
exec unshare --net --mount --pid --fork --kill-child --mount-proc /usr/bin/python3 "$here/fast_loop.py" "$@"
