#!/bin/sh
# Compiles the product against the headers of another Debian release, with this machine's compiler, and generates no code. The part
# `systems` of run.sh builds and runs it in those releases.
# usage: headers.sh SUITE   needs a configured build/release
set -eu
cd "$(dirname "$0")/.."
. ./node/packages.sh
suite=$1
root=$PWD/build/headers/$suite

list_packages() {
    case $suite in
    bullseye) edit=/libfuse3-dev/d ;; # The quickstart replaces that version.
    *) edit=s/libmsgpack-dev/libmsgpack-c-dev/ ;;
    esac
    # shellcheck disable=SC2086 # words on purpose
    printf '%s\n' $BUILD_PACKAGES libc6-dev linux-libc-dev | grep -e '-dev$' | sed "$edit"
}

# apt keeps its state in the working directory, and uses this machine's mirror.
fetch_headers() (
    mirror=$(apt-get download --print-uris debian-archive-keyring | sed -n "s|^'\(.*\)/pool/.*|\1|p")
    rm -rf "$root.partial"
    mkdir -p "$root.partial/lists/partial"
    cd "$root.partial"
    echo "deb [signed-by=/usr/share/keyrings/debian-archive-keyring.gpg target=Packages] $mirror $suite main" >sources.list
    set -- -qq -o Dir::Etc::SourceList="$PWD/sources.list" -o Dir::Etc::SourceParts=- -o Dir::State::Lists="$PWD/lists" \
        -o Dir::State::Status=/dev/null -o Dir::Cache="$PWD" -o APT::Sandbox::User="$(id -un)" -o Acquire::Retries=3
    apt-get "$@" --error-on=any update
    list_packages | xargs apt-get "$@" download
    for package in ./*.deb; do
        dpkg-deb --extract "$package" tree
    done
    mv tree "$root"
    rm -r "$root.partial"
)

[ -d "$root" ] || fetch_headers
# The headers that these packages lack come from this machine. gossip includes only those of standard C, as purity.sh checks.
ninja -C build/release -t commands remora remora-csi remora-sim | grep -F -e " -c $PWD/replica/" -e " -c $PWD/node/" -e " -c $PWD/sim/" |
    sed -e "s| -MD .* -c | -fsyntax-only -Werror --sysroot='$root' -idirafter /usr/include |" -e "s|-isystem /usr/|-isystem =/usr/|g" |
    (cd build/release && xargs -d '\n' -n 1 -P "$(nproc)" sh -c)
echo "the sources compile against the headers of $suite"
