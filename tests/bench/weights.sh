#!/bin/sh
# Consecutive checkpoints travel from a trainer to following servers, over shaped links. Everything runs in namespaces of its own.
#
#   python3 tests/bench/weights_train.py DIRECTORY
#   sudo tests/bench/weights.sh DIRECTORY CASE [OPTION…]     --help names the cases and the options
set -eu
here=$(dirname "$(readlink -f "$0")")
for program in unshare ip tc; do
    command -v "$program" >/dev/null || { echo "weights.sh: $program is missing (Debian: iproute2, util-linux)" >&2 && exit 1; }
done
[ "$(id -u)" = 0 ] || { echo "weights.sh: only root may make network namespaces" >&2 && exit 1; }
exec unshare --net --mount --pid --fork --kill-child --mount-proc /usr/bin/python3 "$here/weights.py" "$@"
