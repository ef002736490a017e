#!/bin/sh
# Finds mistakes by reading the sources:
#
#   scripts     shellcheck
#   Python      pyflakes, and mypy where a file py.typed says that there are type annotations
#   tests       does any file import a test file, instead of a support module?
#   C           clang-tidy, with the checks in .clang-tidy
#   JavaScript  browser/lint.sh
#   layers      layers.py: do the dependencies follow the diagram in docs/internals/architecture.md?
#   names       names.py: does the name of a function lead to its file?
#   messages    messages.py: does each message between nodes have a reference encoding?
#   pages       references.py: is what names a page, a heading or a source right?
#   manual      manual.py: is each guide short and listed, does each guarantee name its tests, and are the tables of tables.py current?
#   terms       terms.py: do the user docs, the help and the messages use the field's standard terms?
#   figures     bench/report.py: do the README and the performance page show the saved results?
#
# usage: lint.sh [FILE.c …]   without files: all C sources
set -eu
cd "$(dirname "$0")/.."

# Left out: "A && B || C" where B cannot fail, `ls` of names that are ours, "a= b=", sourced files that are checked by themselves.
grep -rlIE --exclude-dir=build --exclude-dir=.git --exclude='*.md' '^#! ?/bin/(ba)?sh|^# shellcheck shell=' . |
    xargs shellcheck --exclude=SC1007,SC1091,SC2012,SC2015
pyflakes3 tests node
if grep -rnE --include='*.py' '^\s*(from|import) test_' tests; then
    echo "$0: these lines import a test file; move what the tests share into a support module" >&2
    exit 1
fi
python3 tests/layers.py
python3 tests/names.py
python3 tests/messages.py
python3 tests/references.py
python3 tests/manual.py
python3 tests/terms.py
python3 tests/bench/report.py --check
sh tests/browser/lint.sh
find . -path ./build -prune -o -name py.typed -printf '%h\n' | xargs mypy --strict --no-error-summary --cache-dir build/mypy

[ -f build/asan/compile_commands.json ] || cmake --preset asan >/dev/null
# --system-headers: what is found in the arguments of assert() and its like counts as found in the header that has the macro.
if [ $# -gt 0 ]; then
    printf '%s\n' "$@"
else
    find node gossip replica sim tests -name '*.c'
fi | xargs -P "$(nproc)" -n 8 sh -c 'clang-tidy --quiet --system-headers -p build/asan "$@" 2>/dev/null' tidy # there it only counts what it does not show
