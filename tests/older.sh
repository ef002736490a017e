#!/bin/sh
# Builds an earlier commit of this repository, and prints the path of its `remora`.
# usage: older.sh COMMIT
set -eu
cd "$(dirname "$0")/.."
tree=$PWD/build/older/$1
program=$tree/build/node/remora
if [ ! -x "$program" ]; then
    git cat-file -e "$1^{commit}" || { echo "$0: this clone lacks commit $1; run git fetch --unshallow" >&2 && exit 1; }
    mkdir -p "$tree"
    git archive "$1" | tar -x -C "$tree"
    cmake -G Ninja -S "$tree" -B "$tree/build" -DCMAKE_BUILD_TYPE=Release -DCMAKE_C_FLAGS_RELEASE=-O0 >&2
    cmake --build "$tree/build" --target remora >&2
fi
echo "$program"
