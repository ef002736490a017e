#!/bin/sh
# A new node reads random pages of a file that is only in a bucket, with Remora and with JuiceFS.
#
#   sudo tests/bench/random_pages.sh RATE [--help]     RATE in Mbit/s
#
# As with fanout.sh, everything lives in the namespaces of this process tree, and ends with it.
set -eu
here=$(dirname "$(readlink -f "$0")")
[ "$(id -u)" = 0 ] || { echo "random_pages.sh: only root may make network namespaces" >&2 && exit 1; }
exec unshare --net --mount --pid --fork --kill-child --mount-proc \
    /usr/bin/python3 "$here/random_pages.py" "$@"
