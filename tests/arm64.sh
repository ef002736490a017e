#!/bin/sh
# What the preset arm64 needs: a compiler, an emulator, and Debian's libraries for arm64 in build/arm64-sysroot. They are not installed beside
# this machine's own, because some of them (libczmq-dev) can be there for one architecture only.
set -eu
cd "$(dirname "$0")/.."
. ./node/packages.sh
install_packages gcc-aarch64-linux-gnu qemu-user mmdebstrap
# shellcheck disable=SC2086 # words on purpose
libraries=$(printf '%s\n' $BUILD_PACKAGES libcmocka-dev | grep '^lib')
root=build/arm64-sysroot
[ "$(cat $root/libraries 2>/dev/null)" != "$libraries" ] || exit 0
rm -rf $root
mkdir -p build
mmdebstrap --quiet --variant=extract --architectures=arm64 --include="$libraries" bookworm $root
echo "$libraries" >$root/libraries
