#!/bin/sh
# Runs one part of a run, and appends the output of its tests to build/logs/LOG. tests/run.sh has installed what it needs.
#
# usage: part.sh short|gate|full PART LOG [TEST …]   with TESTs, CTest omits the part's other tests
set -eu
cd "$(dirname "$0")/.."
. ./node/packages.sh
. ./tests/build.sh

LAST_RELEASE=4599d579 # 0.7
FIXED_SEED=1000
export REMORA_SEED="${REMORA_SEED:-$FIXED_SEED}"
jobs=$((3 * $(nproc))) # many tests wait more than they work

run=$1
part=$2
log=build/logs/$3
shift 3
only=$(printf '%s\n' "$@")
status=0

full=no
omitted='full|gate' # the labels of the tests that this run omits (tests/labels.cmake)
case $run in
gate) omitted=full ;;
full) full=yes ;;
esac

# run_ctest PRESET OPTION …: CTest writes its log where it starts, so each part starts it in a directory of its own.
# Outside the short run, the part goes on after a failed test, so that one failure does not hide the next.
run_ctest() {
    start=build/logs/$run-$part
    mkdir -p "$start"
    echo "subdirs(\"$PWD/build/$1\")" >"$start/CTestTestfile.cmake"
    shift

    if [ -n "$only" ]; then
        chosen=$(ctest --test-dir "$start" -N "$@" | sed -n 's/^ *Test *#[0-9]*: //p' | grep -Fx "$only" | paste -sd '|')
        [ -n "$chosen" ] || return 0
        set -- -R "^($chosen)\$"
    fi
    [ "$run" != short ] || set -- --stop-on-failure "$@"

    # shellcheck disable=SC2086 # words on purpose
    ${wrapper:-} ctest --test-dir "$start" --output-on-failure --no-tests=error -j "$jobs" "$@" || status=1
    cat "$start/Testing/Temporary/LastTest.log" >>"$log"
    [ "$run" != short ] || return $status
}

# check PRESET OPTION …: builds a preset, and runs the tests that ctest selects with these options.
check() {
    preset=$1
    shift
    build "$preset" "${target:-}"
    [ $full = no ] || [ "$preset" != release ] || export REMORA_TEST_LONG=1
    [ $full = yes ] || set -- -LE "^($omitted${except:+|$except})\$" "$@"
    run_ctest "$preset" "$@"
    [ $full = yes ] || [ "${target:-}" = quick ] || ctest --test-dir "build/$preset" -N -L "^($omitted)\$" |
        sed -n 's|^ *Test *#[0-9]*: \(.*\)|0/0 Test: \1\nskipped: sh tests/run.sh full|p' >>"$log"
}

use_previous_release() {
    REMORA_PREVIOUS=${REMORA_PREVIOUS:-$(sh tests/older.sh $LAST_RELEASE)}
    export REMORA_PREVIOUS
}

# changed_files PATTERN …: prints nothing in the long run, so that the linters read all files.
changed_files() {
    [ $full = yes ] || git diff --name-only --diff-filter=d $LAST_RELEASE -- "$@"
}

# tests_using WORDS: prints the integration tests that contain one of these words. Both lists are separated by "|".
tests_using() {
    grep -lwE "$1" tests/integration/test_*.py | xargs basename -s .py | paste -sd '|'
}

run_part() {
    case $1 in
    ci) REMORA_NEED_TOOLS=1 sh .ci/run ;;
    quick)
        target=quick
        check release -L quick
        ;;
    lint)
        build_ahead release all
        # The short run reads the C files that have changed since the last release.
        changed_files '*.c' '*.h' | xargs sh tests/format.sh
        changed_files '*.c' | xargs sh tests/lint.sh
        ;;
    release)
        use_previous_release
        build release
        build_ahead asan short
        if [ $full = yes ]; then
            check release -LE 'unit|integration|feature' -E '^sim.mutants$' # Unit tests and mutants have only one size.
        else
            except=quick
            check release
        fi
        ;;
    seeds)
        export REMORA_SIM_SEEDS=500
        check release -R '^sim.seeds$'
        export REMORA_SEED=$FIXED_SEED # Only these seeds are judged by the rates of their excuses.
        check release -R '^sim.seeds$'
        ;;
    slow)
        except=judge
        check release -L gate
        ;;
    slow-disk)
        build release
        wrapper="/usr/bin/python3 tests/integration/on_slow_disk.py"
        jobs=$(nproc)
        run_ctest release -L slow-disk
        ;;
    differential)
        export REMORA_DIFFERENTIAL_SECONDS=120 REMORA_FSSPEC_SECONDS=60 REMORA_SEEDS=15
        export REMORA_TRIAL_SEEDS="$REMORA_SEED..$((REMORA_SEED + 7))"
        check release -L differential
        export REMORA_TEST_LONG=1 REMORA_PODS=200
        check release -R '^integration.test_claims_random$'
        ;;
    integration-?) check release -L integration -LE timed -I "${1#*-},,3" ;;
    timed)
        jobs=1
        check release -L timed
        ;;
    asan)
        [ $full = yes ] || target=short
        # Recording 30 frames for each allocation takes a sixth of the time. A test that is run by hand shows them all.
        export ASAN_OPTIONS="${ASAN_OPTIONS:-malloc_context_size=6}"
        check asan -L 'unit|sim|fuzz|slice'
        [ $full = no ] || sh tests/coverage.sh build/asan
        ;;
    asan-?) check asan -L integration -I "${1#*-},,3" ;;
    fuzz)
        jobs=$(nproc)
        if [ $full = yes ]; then
            export REMORA_FUZZ_SECONDS="${REMORA_FUZZ_SECONDS:-60}"
            check fuzz -L fuzz
        else
            export REMORA_FUZZ_SECONDS="${REMORA_FUZZ_SECONDS:-5}"
            target=fuzzers
            check asan -L fuzz # It shares the build of continuous integration.
        fi
        ;;
    tsan) check tsan -L threaded ;;
    arm64)
        sh tests/arm64.sh
        cmake --preset arm64
        cmake --build --preset arm64
        run_ctest arm64 -L arm64
        ;;
    kernel)
        build release
        sh tests/kernel.sh build/release tests/integration/test_mount.py tests/integration/test_mount_writing.py \
            tests/integration/test_mount_shared_bytes.py:StalePages
        ;;
    kernel-?)
        build release
        printf '%s\n' tests/integration/test_mount*.py tests/integration/test_run.py tests/integration/test_encryption.py:DmCrypt |
            LC_ALL=C sort | split -n "r/${1#*-}/3" | xargs sh tests/kernel.sh build/release
        ;;
    older)
        export REMORA_ONLY_OLDER=1
        except=judge # Their own parts install their tools, and run these cases too.
        check release -R "^integration.($(tests_using needs_previous))\$"
        ;;
    power-cuts)
        install_packages xfsprogs eatmydata
        check release -R '^integration.test_power_cuts$'
        ;;
    linearizable)
        sh tests/judges.sh porcupine
        check release -R '^integration.test_linearizable$'
        ;;
    exercisers)
        install_packages fio stress-ng
        sh tests/judges.sh fsx
        check release -R '^integration.test_exercisers$'
        ;;
    soak)
        export REMORA_SOAK_SECONDS=1800
        check release -R '^integration.test_soak$'
        ;;
    profiles)
        for profile in aws r2 gcs; do
            export REMORA_S3_PROFILE="$profile"
            check release -L profiles
        done
        ;;
    clouds)
        for cloud in google azure; do
            export REMORA_CLOUD="$cloud"
            check release -L clouds
        done
        ;;
    headers)
        configure release
        sh tests/headers.sh bullseye
        sh tests/headers.sh trixie
        ;;
    systems)
        [ $full = no ] || export REMORA_TEST_LONG=1
        sh tests/systems/run.sh test_source.py:Debian11 test_source.py:Debian13 >>"$log"
        ;;
    portable)
        build release remora
        export REMORA_PORTABLE="$PWD/build/portable-files"
        rm -rf "$REMORA_PORTABLE"
        sh node/portable/build.sh "$REMORA_PORTABLE"
        sh tests/systems/run.sh test_portable.py test_new_user.py test_slurm.py test_service.py test_lifecycle.py >>"$log"
        REMORA_KERNEL_SUITE=bullseye sh tests/kernel.sh build/release tests/systems/test_portable.py:Archive.test_debian_11_as_an_ordinary_user
        tar -x -f "$REMORA_PORTABLE"/*.tar.gz -C "$REMORA_PORTABLE" --strip-components=1
        REMORA=$REMORA_PORTABLE/bin/remora REMORA_PREVIOUS=$PWD/build/release/node/remora /usr/bin/python3 tests/bench/bench.py cpu-transfer
        ;;
    reproducible) sh tests/reproducible.sh ;;
    jobs | ecosystem)
        build release
        echo "0/0 Test: $1" >>"$log"
        sh tests/ecosystem/run.sh build/release "$1" >>"$log" || { cat "$log" && false; }
        ;;
    *)
        echo "$0: there is no part \"$1\"" >&2
        exit 2
        ;;
    esac
}

[ "$run" != gate ] || use_previous_release # A part that skips the tests of upgrades would fail.
run_part "$part"

# Every build must simulate the same seeds identically.
! ls build/*/seeds >/dev/null 2>&1 || sh tests/sim/same.sh build/*/seeds
[ "$run" != gate ] || python3 tests/skipped.py --need-tools "$log"
[ "$run" != full ] || python3 tests/skipped.py "$log"
exit $status
