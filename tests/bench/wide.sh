#!/bin/sh
# Installs the alternatives that wide.py measures into the user's cache, and runs it. It needs root for mounts, and curl and git.
#
#   cmake --build --preset release --target remora bench_wide_client
#   sh tests/bench/wide.sh [OPTION…] [INTERFACE…]     --help names them
set -eu
here=$(dirname "$(readlink -f "$0")")
s3fs=2026.9.0
prefix=${XDG_CACHE_HOME:-$HOME/.cache}/remora/s3fs-$s3fs

sh "$here/../s3_servers.sh" s5cmd

# The directory gets its name last, so an interrupted installation is repeated.
if [ ! -d "$prefix" ]; then
    rm -rf "$prefix.new"
    PIP_ROOT_USER_ACTION=ignore /usr/bin/python3 -m pip install -q --disable-pip-version-check --target "$prefix.new" "s3fs==$s3fs"
    mv "$prefix.new" "$prefix"
fi

PYTHONPATH=$prefix exec /usr/bin/python3 "$here/wide.py" "$@"
