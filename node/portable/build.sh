#!/bin/sh
# Builds the archive and the wheels for this machine's architecture. The programs are compiled in a Debian 11 system, so they run with
# glibc 2.31 and later. That system and the compiled libraries stay in build/portable for the next run.
#
# The files depend only on the commit and on the versions of Debian's packages. Their times are SOURCE_DATE_EPOCH, by default that of the commit.
#
# usage: build.sh DIRECTORY   needs root, on Debian 12 or later
set -eu
[ $# = 1 ] || { echo "usage: $0 DIRECTORY" >&2 && exit 2; }
[ "$(id -u)" = 0 ] || { echo "$0: this needs root, to compile in a Debian 11 system" >&2 && exit 2; }
mkdir -p "$1"
out=$(cd "$1" && pwd)
cd "$(dirname "$0")/../.."
. ./node/packages.sh
. ./node/portable/roots.sh
root=$PWD/build/portable
version=$(sed -n 's/^project(remora VERSION \([^ ]*\).*/\1/p' CMakeLists.txt)
machine=$(uname -m)
name=remora-$version-linux-$machine
SOURCE_DATE_EPOCH=${SOURCE_DATE_EPOCH:-$(git log -1 --format=%ct 2>/dev/null || stat -c %Y CHANGELOG.md)}
export SOURCE_DATE_EPOCH LC_ALL=C.UTF-8 TZ=UTC
install_packages python3-pip python3-setuptools python3-wheel
work=$(mktemp -d)
trap 'rm -rf "$work"' EXIT
trap 'exit 1' HUP INT TERM
umask 022

# Two builds in one checkout share the system, so they take turns.
mkdir -p build
exec 9>"$root.lock"
flock 9

make_root bullseye "$root"
mkdir -p "$root/sources" "$root/build"
cp /usr/share/keyrings/debian-archive-keyring.gpg "$root/sources/keyring.gpg" # Debian 11 lacks the keys of later releases.
in_root "$root" --bind-ro="$PWD:/remora" --bind="$root/build:/remora/build" --bind="$work:/out" --setenv=PREFIX=/opt/libraries \
    --setenv=SOURCE_DATE_EPOCH="$SOURCE_DATE_EPOCH" sh /remora/node/portable/programs.sh "/out/$name" "$version" </dev/null
cp README.md CHANGELOG.md LICENSE "$work/$name"
ln -s share/doc/remora "$work/$name/docs"
chmod -R u=rwX,go=rX "$work/$name" # Copies have the modes of the checkout, which depend on its umask.
tar -c -z -f "$out/$name.tar.gz" -C "$work" --owner=0 --group=0 --numeric-owner --sort=name --mtime="@$SOURCE_DATE_EPOCH" "$name"
cp "$work/$name/share/doc/remora/libraries.spdx" "$out/$name.spdx"

mkdir "$work/python" # setuptools writes beside its sources, and would reuse what an earlier build left there
cp -r LICENSE node/python/README.md node/python/pyproject.toml node/python/src "$work/python"
chmod -R u=rwX,go=rX "$work/python"
/usr/bin/python3 -m pip wheel --quiet --no-index --no-deps --no-build-isolation --wheel-dir "$out" "$work/python"

# pip installs `data` into the environment's root. So the programs have the layout of the archive, also in the cache that uv links to,
# and no Python process stands between the user and the command.
/usr/bin/python3 -m wheel unpack --dest "$work" "$out/remora-$version-py3-none-any.whl" >/dev/null
wheel=$work/remora-$version
data=$wheel/remora-$version.data/data
mkdir -p "$data"
cp -a "$work/$name/bin" "$work/$name/libexec" "$work/$name/share" "$data"
sed -i "s/^Tag: .*/Tag: py3-none-manylinux_2_31_$machine/; s/^Root-Is-Purelib: .*/Root-Is-Purelib: false/" "$wheel"/*.dist-info/WHEEL
/usr/bin/python3 -m wheel pack --dest-dir "$out" "$wheel" >/dev/null
