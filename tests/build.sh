# How the tests are built. run.sh and part.sh source this file in the root of the checkout.
# shellcheck shell=sh

configure() {
    cmake --preset "$1" -DCMAKE_EXE_LINKER_FLAGS=-fuse-ld=mold # each of the hundreds of test programs links most of the code
}

# build PRESET [TARGET]
build() {
    configure "$1"
    cmake --build --preset "$1" ${2:+--target "$2"}
}

# build_ahead PRESET TARGET: builds for a later part of the short run, in the CPU time that tests or installations leave unused, until the shell ends.
build_ahead() {
    case " ${REMORA_PARTS:-} " in *" $1 "* | *" $2 "*) ;; *) return 0 ;; esac
    configure "$1" >/dev/null
    nice -n 19 ninja -C "build/$1" "$2" >/dev/null 2>&1 &
    builder=$!
    trap 'kill "$builder" 2>/dev/null || true; wait' EXIT
}
