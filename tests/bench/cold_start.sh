#!/bin/sh
# New nodes load, all at once, a model that is only in a bucket: with Remora, and with rclone, JuiceFS and Dragonfly where they are installed.
#
#   sudo tests/bench/cold_start.sh READERS RATE [--help]     RATE in Mbit/s
#
# As with fanout.sh, everything lives in the namespaces of this process tree, so nothing is left however it ends.
set -eu
here=$(dirname "$(readlink -f "$0")")
[ "$(id -u)" = 0 ] || { echo "cold_start.sh: only root may make network namespaces" >&2 && exit 1; }
exec unshare --net --mount --pid --fork --kill-child --mount-proc /usr/bin/python3 "$here/cold_start.py" "$@"
