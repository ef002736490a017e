# The packages that a build of Remora needs, and functions that install them. Other scripts source this file in the root of the checkout.
# shellcheck shell=sh disable=SC2034 # used where it is sourced

# Debian and Ubuntu
BUILD_PACKAGES="build-essential cmake ninja-build pkg-config libzmq3-dev libczmq-dev libmsgpack-dev libleveldb-dev libsodium-dev libssl-dev
    libmicrohttpd-dev libxxhash-dev libzstd-dev libfuse3-dev libcurl4-openssl-dev libexpat1-dev libjansson-dev libnghttp2-dev
    libprotobuf-c-dev protobuf-c-compiler"
# Fedora, and RHEL with its EPEL and CRB repositories
BUILD_RPMS="gcc cmake ninja-build pkgconf-pkg-config diffutils findutils gzip zeromq-devel czmq-devel msgpack-devel leveldb-devel
    libsodium-devel openssl-devel libmicrohttpd-devel xxhash-devel libzstd-devel fuse3-devel libcurl-devel expat-devel jansson-devel
    libnghttp2-devel protobuf-c-devel protobuf-c-compiler"

uses_dnf() {
    ! command -v apt-get >/dev/null && command -v dnf >/dev/null
}

is_installed() {
    if uses_dnf; then
        rpm -q --whatprovides "$1" >/dev/null 2>&1
    else
        dpkg-query -W -f '${db:Status-Status}\n' "$1" 2>/dev/null | grep -qx installed
    fi
}

# install_packages NAME …: installs those that are missing, and uses sudo only then.
# shellcheck disable=SC2086 # words on purpose
install_packages() {
    missing=
    for package; do
        is_installed "$package" || missing="$missing $package"
    done
    [ -n "$missing" ] || return 0
    if ! uses_dnf && ! command -v apt-get >/dev/null; then
        echo "There is neither apt-get nor dnf. Install the equivalents of these Debian packages, and build with CMake:$missing" >&2
        return 1
    fi
    as_root=
    [ "$(id -u)" = 0 ] || as_root=sudo
    if [ -n "$as_root" ] && ! command -v sudo >/dev/null; then
        echo "These packages are missing:$missing" >&2
        echo "Install them as root and run this again, or use the archive or the wheel, which need no root (docs/guides/install.md)." >&2
        return 1
    fi
    echo "Installing packages:$missing"
    if uses_dnf; then
        $as_root dnf install -y -q $missing || { echo "On RHEL, enable the repositories EPEL and CRB first." >&2 && return 1; }
    else
        # apt fails if another script runs it too, so they take turns.
        $as_root flock /etc/apt apt-get update -q &&
            $as_root flock /etc/apt env DEBIAN_FRONTEND=noninteractive apt-get install -y -q -o Dpkg::Use-Pty=0 --no-install-recommends $missing
    fi
}

# Installs the packages, and puts CMake and libfuse into build/tools if the system's are too old. The presets find them there.
# shellcheck disable=SC2086 # words on purpose
prepare_build() {
    if uses_dnf; then install_packages $BUILD_RPMS; else install_packages $BUILD_PACKAGES; fi
    sh node/tools.sh
    PATH=$PWD/build/tools/bin:$PATH
}

# compile_fuse PREFIX static|shared: installs only the library of the libfuse sources in the current directory. It is configured for
# /usr, because that is where it then looks for the host's set-user-id fusermount3.
compile_fuse() {
    meson setup out --prefix=/usr --libdir=lib --buildtype=release --default-library="$2" -Dutils=false -Dexamples=false -Dtests=false &&
        DESTDIR=$PWD/staged ninja -C out install &&
        sed -i "s|^prefix=.*|prefix=$1|" staged/usr/lib/pkgconfig/fuse3.pc &&
        cp -a staged/usr/. "$1"
}
