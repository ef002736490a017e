#!/bin/sh
# New nodes read a large file from a bucket through a mount, with and without a link limit:
# Remora, the bare pipeline, and JuiceFS.
#
#   sudo tests/bench/reading.sh SIZE [--help]     SIZE in MiB
#
# As with fanout.sh, everything lives in the namespaces of this process tree, so nothing is left.
set -eu
here=$(dirname "$(readlink -f "$0")")
[ "$(id -u)" = 0 ] || { echo "reading.sh: only root may make network namespaces" >&2 && exit 1; }
exec unshare --net --mount --pid --fork --kill-child --mount-proc /usr/bin/python3 "$here/reading.py" "$@"
