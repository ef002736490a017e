#!/bin/sh
# Builds a judge that Debian lacks in the user's cache. Without a recent compiler, it takes one from conda-forge for
# the time of the build.
#
# usage: judges.sh fsx|porcupine
set -eu
cd "$(dirname "$0")"
FSX_VERSION=0.3.2
RUST_MINOR_MIN=82 # the crate's rust-version is 1.82
GO_MINOR_MIN=20   # for go build -C
prefix=${REMORA_JUDGES:-${XDG_CACHE_HOME:-$HOME/.cache}/remora/judges}

work=$(mktemp -d)
trap 'rm -rf "$work"' EXIT

# borrow PACKAGE
borrow() {
    if ! command -v micromamba >/dev/null; then
        echo "$0: the build needs $1; install it, or micromamba (https://mamba.readthedocs.io)" >&2
        exit 1
    fi
    micromamba create -y -q -p "$work/compiler" -c conda-forge "$1"
    PATH=$work/compiler/bin:$PATH
}

case ${1:-} in
fsx)
    [ "$("$prefix/bin/fsx" --version 2>/dev/null)" != "fsx $FSX_VERSION" ] || exit 0
    minor=$(cargo --version 2>/dev/null | sed -n 's/^cargo 1\.\([0-9]*\).*/\1/p')
    [ "${minor:-0}" -ge $RUST_MINOR_MIN ] || borrow "rust>=1.$RUST_MINOR_MIN"
    cargo install --quiet --locked --force --version $FSX_VERSION --root "$prefix" --target-dir "$work/target" fsx
    ;;
porcupine)
    minor=$(go version 2>/dev/null | sed -n 's/^go version go1\.\([0-9]*\).*/\1/p')
    [ "${minor:-0}" -ge $GO_MINOR_MIN ] || borrow go-nocgo
    go build -C integration/porcupine -buildvcs=false -o "$prefix/bin/porcupine" .
    ;;
*)
    echo "usage: $0 fsx|porcupine" >&2
    exit 2
    ;;
esac
