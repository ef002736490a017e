#!/bin/sh
# Runs tests of this folder side by side, and then prints their output in the format of CTest's log. Failures also go to standard error.
#
# usage: run.sh FILE[:Class] …   needs root
set -eu
cd "$(dirname "$0")/../.."
. ./node/packages.sh
[ "$(id -u)" != 0 ] || install_packages debootstrap systemd-container >&2
export REMORA="${REMORA:-$PWD/build/release/node/remora}"
work=$(mktemp -d)
trap 'rm -rf "$work"' EXIT

for test; do
    class=
    case $test in *:*) class=${test#*:} ;; esac
    { /usr/bin/python3 "tests/systems/${test%:*}" -v ${class:+"$class"} || touch "$work/$test.failed"; } >"$work/$test" 2>&1 &
done
wait
failed=0
for test; do
    echo "0/0 Test: systems.$test"
    cat "$work/$test"
    [ ! -e "$work/$test.failed" ] || { cat "$work/$test" >&2 && failed=1; }
done
exit $failed
