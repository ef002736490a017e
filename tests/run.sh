#!/bin/sh
# Installs what the tests need, and runs them. docs/CONTRIBUTING.md describes the parts and the variables.
#
#   sh tests/run.sh [PART …]        the short run, which stops at the first failure. By default, the part `quick`
#   sh tests/run.sh gate [PART …]   what a release must pass, with fresh seeds
#   sh tests/run.sh full [PART …]   the long run: full sizes, which a release does not need
#   sh tests/run.sh status          which parts have passed on this commit, and which are due
#
# The gate and the long run record each part that passes, and continue after one that fails. Without a PART, they run
# the parts that are due. So do `gate safety` and `gate platforms`, for their group.
set -eu
cd "$(dirname "$0")/.."

SHORT_PARTS="quick lint release asan"
SAFETY_PARTS="seeds tsan slow differential slow-disk older fuzz power-cuts linearizable exercisers soak"
PLATFORM_PARTS="headers clouds profiles arm64 kernel systems portable reproducible jobs ecosystem"
WAITING_PARTS="slow-disk exercisers soak jobs ecosystem" # They mostly wait, so the gate runs them beside its other parts.
GATE_PARTS="ci $SAFETY_PARTS $PLATFORM_PARTS"
FULL_PARTS="lint release asan integration-1 integration-2 integration-3 timed asan-1 asan-2 asan-3 fuzz"
FULL_PARTS="$FULL_PARTS kernel-1 kernel-2 kernel-3 systems"
QUICK_PACKAGES="fuse3 attr strace python3-botocore python3-cryptography python3-fsspec python3-grpcio python3-msgpack
    python3-pyte python3-pytest"
OTHER_PACKAGES="clang libclang-rt-dev clang-format clang-tidy git llvm shellcheck python3-nacl python3-pandas python3-yaml
    python3-zmq pyflakes3 mypy libfaketime groff-base systemd-container adduser e2fsprogs nginx-light openssl chromium chromium-driver
    python3-selenium python3-pip debian-archive-keyring iproute2 nftables"
LAST_RELEASE=b083bcbf # 0.6
records=${XDG_STATE_HOME:-$HOME/.local/state}/remora
jobs=$((3 * $(nproc))) # many tests wait more than they work

configure() {
    cmake --preset "$1" -DCMAKE_EXE_LINKER_FLAGS=-fuse-ld=mold # each of the hundreds of test programs links most of the code
}

# build PRESET [TARGET]: parts that run side by side take turns.
build() {
    (
        flock 9
        configure "$1"
        cmake --build --preset "$1" ${2:+--target "$2"}
    ) 9>"build/$1.lock"
}

# build_ahead PRESET TARGET: builds for a later part in the CPU time that tests or installations leave unused, until the subshell ends.
build_ahead() {
    case " $parts " in *" $1 "* | *" $2 "*) ;; *) return 0 ;; esac
    configure "$1" >/dev/null
    nice -n 19 ninja -C "build/$1" "$2" >/dev/null 2>&1 &
    builder=$!
    trap 'kill "$builder" 2>/dev/null || true; wait' EXIT
}

# run_ctest PRESET OPTION …: CTest writes its log where it starts, so each part starts it in a directory of its own.
run_ctest() {
    start=build/logs/$run-$part
    mkdir -p "$start"
    echo "subdirs(\"$PWD/build/$1\")" >"$start/CTestTestfile.cmake"
    shift
    # shellcheck disable=SC2086 # words on purpose
    ${wrapper:-} ctest --test-dir "$start" --output-on-failure --no-tests=error -j "$jobs" "$@"
    cat "$start/Testing/Temporary/LastTest.log" >>"$log"
}

# check PRESET OPTION …: builds a preset, and runs the tests that ctest selects with these options.
check() {
    preset=$1
    shift
    build "$preset" "${target:-}"
    [ $full = no ] || [ "$preset" != release ] || export REMORA_TEST_LONG=1
    [ $full = yes ] || set -- --stop-on-failure -LE "^($omitted${except:+|$except})\$" "$@"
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

is_waiting_part() {
    case " $WAITING_PARTS " in *" $1 "*) ;; *) return 1 ;; esac
}

run_part() {
    case $1 in
    ci) env -u REMORA_SEED REMORA_NEED_TOOLS=1 sh .ci/run ;; # It keeps its fixed seeds.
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
        ;;
    slow)
        except=judge
        check release -L gate
        ;;
    slow-disk)
        build release
        export REMORA_TEST_SEED="$REMORA_SEED"
        wrapper="/usr/bin/python3 tests/integration/on_slow_disk.py"
        run_ctest release -j "$(nproc)" -L slow-disk
        ;;
    differential)
        export REMORA_DIFFERENTIAL_SECONDS=120 REMORA_FSSPEC_SECONDS=60 REMORA_SEEDS=15 REMORA_TEST_SEED="$REMORA_SEED"
        export REMORA_TRIAL_SEEDS="$REMORA_SEED..$((REMORA_SEED + 7))"
        check release -L differential
        export REMORA_TEST_LONG=1 REMORA_PODS=200
        check release -R '^integration.test_claims_random$'
        ;;
    integration-?) check release -L integration -LE timed -I "${1#*-},,3" ;;
    timed) check release -j 1 -L timed ;;
    asan)
        [ $full = yes ] || target=short
        # Recording 30 frames for each allocation takes a sixth of the time. A test that is run by hand shows them all.
        export ASAN_OPTIONS="${ASAN_OPTIONS:-malloc_context_size=6}"
        check asan -L 'unit|sim|fuzz|slice'
        [ $full = no ] || sh tests/coverage.sh build/asan
        ;;
    asan-?) check asan -L integration -I "${1#*-},,3" ;;
    fuzz)
        if [ $full = yes ]; then
            export REMORA_FUZZ_SECONDS="${REMORA_FUZZ_SECONDS:-60}"
            check fuzz -j "$(nproc)" -L fuzz
        else
            export REMORA_FUZZ_SECONDS="${REMORA_FUZZ_SECONDS:-5}"
            target=fuzzers
            check asan -j "$(nproc)" -L fuzz # It shares the build of continuous integration.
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
        REMORA_0_2=${REMORA_0_2:-$(sh tests/older.sh d3faa193)}
        REMORA_0_3=${REMORA_0_3:-$(sh tests/older.sh 17988280)}
        REMORA_0_4=${REMORA_0_4:-$(sh tests/older.sh 065e0653)}
        REMORA_0_5=${REMORA_0_5:-$(sh tests/older.sh e1f30c3b)}
        export REMORA_0_2 REMORA_0_3 REMORA_0_4 REMORA_0_5 REMORA_ONLY_OLDER=1
        except=judge # Their own parts install their tools, and run these cases too.
        check release -R "^integration.($(tests_using 'needs_previous|needs_refused'))\$"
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
    esac
    # Every build must simulate the same seeds identically.
    is_waiting_part "$1" || ! ls build/*/seeds >/dev/null 2>&1 || sh tests/sim/same.sh build/*/seeds
}

# Prints nothing if the tree has uncommitted changes.
current_commit() {
    [ -n "$(git status --porcelain 2>&1)" ] || git rev-parse --short=12 HEAD
}

# has_passed RUN PART
has_passed() {
    [ -n "$commit" ] && grep -qs "^$commit " "$records/$1/$2"
}

# due_parts RUN PART …: prints those that have not passed on this commit.
due_parts() {
    of_run=$1
    shift
    for part; do
        has_passed "$of_run" "$part" || printf '%s ' "$part"
    done
}

# print_group TITLE RUN PART …
print_group() {
    echo "$1"
    of_run=$2
    shift 2
    for part; do
        state=due
        ! has_passed "$of_run" "$part" || state=passed
        printf '  %-14s %-7s %s\n' "$part" $state "$(cat "$records/$of_run/$part" 2>/dev/null)"
    done
}

# record PART SECONDS: notes a pass, unless the tree has changed meanwhile.
record() {
    [ -n "$commit" ] && [ "$commit" = "$(current_commit)" ] || return 0
    mkdir -p "$records/$run"
    echo "$commit on $(date -u +%F), in $2 s" >"$records/$run/$1"
}

# shellcheck disable=SC2086 # words on purpose
print_status() {
    print_group "continuous integration" gate ci
    print_group "the gate: data safety" gate $SAFETY_PARTS
    print_group "the gate: platforms" gate $PLATFORM_PARTS
    print_group "the long run" full $FULL_PARTS
}

# choose_parts [PART …]: prints the parts of the gate or the long run that these words ask for.
# shellcheck disable=SC2086 # words on purpose
choose_parts() {
    [ $# -gt 0 ] || due_parts $run $known
    for word; do
        case $run:$word in
        gate:safety) due_parts gate $SAFETY_PARTS ;;
        gate:platforms) due_parts gate $PLATFORM_PARTS ;;
        *) printf '%s ' "$word" ;;
        esac
    done
}

# shellcheck disable=SC2086 # words on purpose
print_due() {
    due=$(due_parts $run $known)
    echo "=== due on this commit: ${due:-nothing}"
}

commit=$(current_commit)
run=short
full=no
known=$SHORT_PARTS
omitted='full|gate' # the labels of the tests that this run omits (tests/labels.cmake)
case ${1:-} in
status)
    print_status
    exit 0
    ;;
gate)
    run=gate
    known=$GATE_PARTS
    omitted=full
    export REMORA_WERROR=ON # as in continuous integration, whose build the gate shares
    ;;
full)
    run=full
    full=yes
    known=$FULL_PARTS
    export REMORA_COVERAGE=ON # Only the long run reads the counts, and they slow the compiler and the tests.
    ;;
esac
if [ $run = short ]; then
    seed=1000
    parts=${*:-quick}
else
    shift
    seed=$(date +%s)000
    parts=$(choose_parts "$@")
    [ -n "$commit" ] || echo "$0: the tree has uncommitted changes, so the results are not recorded" >&2
fi
for part in $parts; do
    case " $known " in
    *" $part "*) ;;
    *)
        echo "$0: there is no part \"$part\"; choose from: $known" >&2
        exit 2
        ;;
    esac
done
if [ -z "$parts" ]; then
    print_due
    exit 0
fi

. ./node/packages.sh
uses_dnf || install_packages python3
if uses_dnf || /usr/bin/python3 -c 'import sys; sys.exit(sys.version_info >= (3, 11))'; then
    echo "$0: the tests need Debian 12 or later, or Ubuntu 24.04 or later; \`sh node/quickstart.sh\` checks a build on this system" >&2
    exit 2
fi
prepare_build
install_packages libcmocka-dev mold
(
    if [ "$parts" = quick ]; then build_ahead release quick; else build_ahead release all; fi
    # shellcheck disable=SC2086 # words on purpose
    install_packages $QUICK_PACKAGES
    [ "$parts" = lint ] || sh tests/s3_servers.sh "$([ $full = no ] || echo full)"
    [ "$parts" != quick ] || exit 0
    # shellcheck disable=SC2086 # words on purpose
    install_packages $OTHER_PACKAGES
    command -v npm >/dev/null || install_packages npm # it may have come with nodejs, from elsewhere
    [ "$parts" = lint ] || sh tests/cloud_servers.sh
    [ $run != gate ] || install_packages podman crun
    [ $run != gate ] || sh tests/s3_clients.sh
    [ $run != gate ] || sh tests/pjdfstest.sh
)
[ $run != gate ] || use_previous_release # A part that skips the tests of upgrades would fail.
export REMORA_SEED="${REMORA_SEED:-$seed}"
# With PYTHONDONTWRITEBYTECODE, each of the tests' many processes would compile its support modules again.
/usr/bin/python3 -m compileall -q -x '/test_' tests/integration
mkdir -p build/logs
log=build/logs/$run.log # the output of the tests: of the whole short run, or of one part of another run
[ $run != short ] || : >"$log"

waiting=
computing=
for part in $parts; do
    if is_waiting_part "$part"; then waiting="$waiting $part"; else computing="$computing $part"; fi
done
[ -z "$computing" ] || rm -rf build/*/seeds build/*/profiles

beside=
if [ -n "$waiting" ] && [ -n "$computing" ]; then
    build release # Both sides need it.

    echo "=== beside the other parts, with the output in build/logs/beside.log:$waiting"
    # A shell starts background commands with these signals ignored, and then Ctrl-C would not end them.
    # shellcheck disable=SC2086 # words on purpose
    env --default-signal=INT,QUIT sh tests/run.sh gate $waiting >build/logs/beside.log 2>&1 &
    beside=$!
    parts=$computing
fi

failed=
for part in $parts; do
    echo "=== $part"
    began=$(date +%s)
    if [ $run != short ]; then
        log=build/logs/$run-$part.log
        : >"$log"
    fi
    # The subshell must not be the condition of an `if` or `||`, because the shell ignores `set -e` there.
    set +e
    (
        set -e
        run_part "$part"
        [ $run != gate ] || python3 tests/skipped.py --need-tools "$log"
        [ $run != full ] || python3 tests/skipped.py "$log"
    )
    status=$?
    set -e
    seconds=$(($(date +%s) - began))
    echo "=== $part: $seconds s"

    if [ $status = 0 ]; then
        [ $run = short ] || record "$part" $seconds
        continue
    fi
    failed="$failed $part"
    [ $run != short ] || break
    ! has_passed $run "$part" || rm "$records/$run/$part" # An earlier pass was luck.
done
if [ -n "$beside" ]; then
    wait "$beside" || failed="$failed $(sed -n 's/^=== failed: //p' build/logs/beside.log | grep . || echo "$waiting")"
    grep -E '^=== [a-z-]+: [0-9]+ s$' build/logs/beside.log || true
fi
if [ $run = short ]; then
    python3 tests/skipped.py ${REMORA_NEED_TOOLS:+--need-tools} "$log"
else
    print_due
fi
[ "$parts" != quick ] || echo "=== skipped: most integration tests, the larger simulations, the linters and the sanitizers; sh .ci/run adds them"
[ -z "$failed" ] || {
    echo "=== failed:$failed" >&2
    exit 1
}
echo "=== passed"
