#!/bin/sh
# Puts pinned versions of CMake and libfuse into build/tools, if those of the system are too old for Remora. Each download must match
# its checksum. `prepare_build` in packages.sh runs this script.
set -eu
cd "$(dirname "$0")/.."
. ./node/packages.sh
tools=$PWD/build/tools

CMAKE_MINIMUM=3.25
# The wheels for x86-64 (two) and arm64, from the index that pip is configured with
CMAKE_WHEEL="cmake==3.31.6 \
    --hash=sha256:1c8b05df0602365da91ee6a3336fe57525b137706c4ab5675498f662ae1dbcec \
    --hash=sha256:2297e9591307d9c61e557efe737bcf4d7c13a30f1f860732f684a204fee24dca \
    --hash=sha256:42d9883b8958da285d53d5f69d40d9650c2d1bcf922d82b3ebdceb2b3a7d4521"
FUSE_VERSION=3.14.0
FUSE_SHA256=96115b2a8ff34bd1e0c7b00c5dfd8297571d7e165042b94498c9a26356a9a70a

fail() {
    echo "$0: $1" >&2
    exit 1
}

has_cmake() {
    version=$(PATH=$tools/bin:$PATH cmake --version 2>/dev/null | sed -n 's/^cmake version //p')
    printf '%s\n' $CMAKE_MINIMUM "${version:-0}" | sort --version-sort --check=quiet
}

get_cmake() {
    echo "CMake is older than $CMAKE_MINIMUM; downloading a later one into $tools"
    install_packages python3-pip
    echo "$CMAKE_WHEEL" >"$work/requirements"
    python3 -m pip install --quiet --require-hashes --no-deps --only-binary :all: --target "$work/wheel" --requirement "$work/requirements" ||
        fail "pip cannot download CMake; put CMake $CMAKE_MINIMUM or later into PATH, and run this again"
    cp -a "$work/wheel/cmake/data/." "$tools"
}

has_fuse() {
    PKG_CONFIG_PATH=$tools/lib/pkgconfig${PKG_CONFIG_PATH:+:$PKG_CONFIG_PATH} pkg-config --atleast-version=$FUSE_VERSION fuse3
}

# The mirrors of Debian and Ubuntu have the upstream archive unchanged, and a machine without internet access may reach only those.
list_fuse_sources() {
    [ ! -f "$tools/fuse-$FUSE_VERSION.tar.xz" ] || echo "file://$tools/fuse-$FUSE_VERSION.tar.xz"
    if command -v apt-get >/dev/null; then
        apt-get download --print-uris libfuse3-dev | sed -n "s|^'\(.*\)/[^/]*' .*|\1/fuse3_$FUSE_VERSION.orig.tar.xz|p"
    fi
    echo "https://github.com/libfuse/libfuse/releases/download/fuse-$FUSE_VERSION/fuse-$FUSE_VERSION.tar.xz"
}

download_fuse() {
    for url in $(list_fuse_sources); do
        curl --fail --silent --show-error --location --retry 2 --connect-timeout 20 --output "$work/fuse.tar.xz" "$url" || continue
        ! echo "$FUSE_SHA256  $work/fuse.tar.xz" | sha256sum --check --status || return 0
        echo "$0: $url has a wrong checksum" >&2
    done
    fail "cannot download libfuse; copy $url into $tools, and run this again"
}

# The library is static, so that the programs do not depend on the build directory. It uses the system's fusermount3.
get_fuse() {
    echo "libfuse is older than $FUSE_VERSION; compiling that version into $tools"
    command -v curl >/dev/null || install_packages curl
    if uses_dnf; then install_packages meson tar xz; else install_packages meson xz-utils ca-certificates; fi
    download_fuse
    tar -x -f "$work/fuse.tar.xz" -C "$work" --no-same-owner
    (cd "$work/fuse-$FUSE_VERSION" && compile_fuse "$tools" static) >"$work/log" 2>&1 ||
        { tail -n 30 "$work/log" >&2 && fail "libfuse did not compile"; }
    rm -f build/*/CMakeCache.txt # An earlier configuration has the paths of the system's libfuse.
}

work=$(mktemp -d)
trap 'rm -rf "$work"' EXIT
trap 'exit 1' HUP INT TERM
mkdir -p "$tools"
has_cmake || get_cmake
has_fuse || get_fuse
