#!/bin/sh
# Every C file is formatted as .clang-format says (clang-format 14, Debian 12's).
# usage: format.sh [FILE …]   without files: all C files
set -eu
cd "$(dirname "$0")/.."
if [ $# -gt 0 ]; then
    printf '%s\n' "$@"
else
    find node gossip replica sim tests -name '*.c' -o -name '*.h'
fi | xargs clang-format --dry-run -Werror
