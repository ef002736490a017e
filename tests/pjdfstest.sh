#!/bin/sh
# Builds the POSIX suite of tests/integration/test_posix.py in the user's cache, or says why that test will be
# skipped. Without a recent cargo, it takes one from conda-forge for the time of the build.
set -eu
VERSION=0.2.2
RUST_MINOR_MIN=85 # the crate's rust-version is 1.85
prefix=${REMORA_PJDFSTEST:-${XDG_CACHE_HOME:-$HOME/.cache}/remora/pjdfstest}

give_up() {
    echo "$0: $1, so the POSIX suite is skipped" >&2
    exit 0
}

[ "$("$prefix/bin/pjdfstest" --version 2>/dev/null)" != "pjdfstest $VERSION" ] || exit 0

work=$(mktemp -d)
trap 'rm -rf "$work"' EXIT

minor=$(cargo --version 2>/dev/null | sed -n 's/^cargo 1\.\([0-9]*\).*/\1/p')
if [ "${minor:-0}" -lt $RUST_MINOR_MIN ]; then
    command -v micromamba >/dev/null ||
        give_up "there is neither cargo 1.$RUST_MINOR_MIN nor micromamba (https://mamba.readthedocs.io)"
    micromamba create -y -q -p "$work/rust" -c conda-forge "rust>=1.$RUST_MINOR_MIN" ||
        give_up "Rust could not be installed"
    PATH=$work/rust/bin:$PATH
fi

# The crate's lock file pins its dependencies. The suite mostly waits, so it is built without optimization.
cargo install --quiet --locked --debug --force --version $VERSION --root "$prefix" \
    --target-dir "$work/target" --config profile.dev.debug=false pjdfstest || give_up "the build failed"
