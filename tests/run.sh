#!/bin/sh
# Sets up this machine and passes all tests: sh tests/run.sh [STAGE …]
#
# Stages. Without any it runs the first four in this order, which is what continuous integration does:
#
#   lint       the format of C, and mistakes that programs find by reading the sources (lint.sh)
#   release    every test, in the build that ships
#   asan       address and undefined-behaviour sanitizers, in one build by clang with the fuzz targets and the line coverage of replica and gossip:
#              unit tests, simulations, some of the integration tests, and each fuzz target for a while
#   tsan       the thread sanitizer, over tests that pass through a node's threads
#   arm64      everything is built by a cross compiler, and some of it run in an emulator
#   kernel     the tests of the mount and of `remora run` on Debian's own kernel, in a virtual machine (kernel.sh). Needs root
#   ecosystem  the Python package with current frameworks, containers, and Kubernetes' manifests. Needs root and micromamba
#   full       all of these, for releases, with the sizes and times that the project promises; it takes two to four hours. What is long or loads
#              the machine runs then, too, and what measures time runs by itself. A failure does not keep the rest from running: what failed is
#              named at the end. `full STAGE …` runs only these stages in that way
#
# Variables:
#
#   REMORA_FUZZ_SECONDS=10    how long a fuzz target runs; hours find more
#   REMORA_OLDER=PATH         the `remora` of a release without features, for the test of the upgrade rule, which is skipped otherwise
#   REMORA_S3_SERVERS=DIR     where s3_servers.sh installs MinIO and the other S3 servers (~/.cache/remora/s3-servers)
#   REMORA_SEED=S             the first of the seeds that are simulated. They are always the same, but for `full`, which draws fresh ones
#   REMORA_SOAK_SECONDS=3600  how long nodes are killed under mixed work. From half an hour on the test also says what they take more and more of
#   REMORA_DIFFERENTIAL_SECONDS=3600   how long the differential tests run random programs
set -eu
cd "$(dirname "$0")/.."
. ./node/packages.sh
# shellcheck disable=SC2086 # words on purpose
install_packages $BUILD_PACKAGES $TEST_PACKAGES
command -v npm >/dev/null || install_packages npm # it may have come with nodejs, from elsewhere
[ -e /dev/fuse ] || echo "$0: there is no /dev/fuse: tests that mount volumes are skipped" >&2

jobs=$((3 * $(nproc))) # many tests wait more than they work
full=no
[ $# -gt 0 ] || set -- lint release asan tsan
if [ "$1" = full ]; then
    full=yes
    shift
    [ $# -gt 0 ] || set -- lint release asan tsan arm64 kernel ecosystem
fi
seed=1000
[ $full = no ] || seed=$(date +%s)000
export REMORA_SEED="${REMORA_SEED:-$seed}"
rm -rf build/*/seeds build/*/profiles

build() {
    cmake --preset "$1"
    cmake --build --preset "$1"
}
# attempt COMMAND …: a test. Its failure ends the run, but for `full`, which takes hours and should tell all that it finds.
failed=
attempt() {
    "$@" || {
        echo "=== $stage: failed: $*" >&2
        [ $full = yes ] || exit 1
        failed="$failed $stage"
    }
}
# pass BUILD WHICH …: the tests that ctest selects so.
pass() {
    build=$1
    shift
    attempt ctest --test-dir "build/$build" --output-on-failure -j "$jobs" "$@"
}

for stage; do
    echo "=== $stage"
    began=$(date +%s)
    case $stage in
    lint)
        attempt sh tests/format.sh
        attempt sh tests/lint.sh
        ;;
    release)
        build release
        sh tests/s3_servers.sh "$([ $full = no ] || echo full)"
        if [ $full = yes ]; then
            export REMORA_TEST_LONG=1
            pass release -LE integration
            pass release -L integration -LE timed
            attempt ctest --test-dir build/release --output-on-failure -L timed
            unset REMORA_TEST_LONG
        else
            pass release
        fi
        ;;
    asan)
        build asan
        if [ $full = yes ]; then
            pass asan -L 'unit|sim|fuzz|integration'
        else
            pass asan -L 'unit|sim|fuzz|slice'
        fi
        attempt sh tests/coverage.sh build/asan
        ;;
    tsan)
        build tsan
        pass tsan -L threaded
        ;;
    arm64)
        sh tests/arm64.sh
        build arm64
        pass arm64 -R '^unit.test_(merkle|map|node_store|pack)$|^sim.seeds$'
        ;;
    kernel)
        build release
        attempt sh tests/kernel.sh build/release
        ;;
    ecosystem)
        build release
        attempt sh tests/ecosystem/run.sh build/release
        ;;
    *)
        echo "$0: there is no stage \"$stage\"; the beginning of this file lists them" >&2
        exit 2
        ;;
    esac
    echo "=== $stage: $(($(date +%s) - began)) s"
done
if ls build/*/seeds >/dev/null 2>&1; then
    stage=seeds
    attempt sh tests/sim/same.sh build/*/seeds
fi
[ -z "$failed" ] || {
    echo "=== failed:$failed" >&2
    exit 1
}
