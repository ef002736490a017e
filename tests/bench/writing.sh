#!/bin/sh
# One cache writes a large file until it is durable, at once and at the pace of its link: to a bucket, to three voters, and with JuiceFS.
#
#   sudo tests/bench/writing.sh SIZE RATE [--help]     SIZE in MiB, RATE in Mbit/s
#
# As with fanout.sh, everything lives in the namespaces of this process tree, so nothing is left however it ends.
set -eu
here=$(dirname "$(readlink -f "$0")")
[ "$(id -u)" = 0 ] || { echo "writing.sh: only root may make network namespaces" >&2 && exit 1; }
exec unshare --net --mount --pid --fork --kill-child --mount-proc /usr/bin/python3 "$here/writing.py" "$@"
