# The Debian packages that Remora needs, in one place: sourced by node/quickstart.sh and tests/run.sh. Not a program of its own.
# shellcheck shell=sh disable=SC2034 # used where it is sourced
BUILD_PACKAGES="build-essential cmake ninja-build pkg-config libzmq3-dev libczmq-dev libmsgpack-dev libleveldb-dev libsodium-dev libssl-dev libsystemd-dev libmicrohttpd-dev libxxhash-dev libzstd-dev libcmocka-dev libfuse3-dev libcurl4-openssl-dev libexpat1-dev libjansson-dev libnghttp2-dev libprotobuf-c-dev protobuf-c-compiler"
TEST_PACKAGES="clang libclang-rt-dev clang-format clang-tidy fuse3 git strace attr llvm mold shellcheck python3 python3-botocore python3-cryptography python3-grpcio python3-msgpack python3-nacl python3-pyte python3-pytest python3-fsspec python3-pandas python3-yaml python3-zmq pyflakes3 mypy libfaketime groff-base systemd-container adduser e2fsprogs nginx-light openssl chromium chromium-driver python3-selenium"

# install_packages NAME…: installs those that are missing; asks for more rights only then.
install_packages() {
    missing=
    for package; do
        [ "$(dpkg-query -W -f '${db:Status-Status}' "$package" 2>/dev/null)" = installed ] || missing="$missing $package"
    done
    [ -n "$missing" ] || return 0
    if ! command -v apt-get >/dev/null; then
        echo "These packages (as Debian 12 calls them) are missing, and there is no apt-get to install them:$missing" >&2
        return 1
    fi
    as_root=
    if [ "$(id -u)" != 0 ]; then
        if ! command -v sudo >/dev/null; then
            echo "These packages are missing; install them as root, then run this again: apt-get install$missing" >&2
            return 1
        fi
        as_root=sudo
    fi
    echo "Installing packages:$missing"
    # shellcheck disable=SC2086 # words on purpose
    $as_root apt-get update -q && $as_root env DEBIAN_FRONTEND=noninteractive apt-get install -y -q --no-install-recommends $missing
}
