#!/bin/sh
# Installs what the tests need, and runs them. docs/CONTRIBUTING.md describes the parts and the variables.
#
#   sh tests/run.sh [PART …]           the short run, which stops at the first failure. By default, the part `quick`
#   sh tests/run.sh gate [PART …]      what a release must pass, with seeds that derive from its commit
#   sh tests/run.sh full [PART …]      the long run: full sizes, which a release does not need
#   sh tests/run.sh explore [PART …]   parts of the gate with fresh seeds. A seed that fails becomes a case in tests/cases.txt
#   sh tests/run.sh status             which parts have passed on this commit, and which failures keep the others due
#   sh tests/run.sh fixed N COMMIT     names the commit that has fixed failure N, so that a pass of its case closes it
#   sh tests/run.sh blame-machine N REASON   says why failure N was the machine's, so that its case may pass without a fix
#
# part.sh says what each part runs. gate.py chooses the parts and seeds of the longer runs, and remembers their results.
set -eu
cd "$(dirname "$0")/.."
. ./node/packages.sh
. ./tests/build.sh

SHORT_PARTS="quick lint release asan"
QUICK_PACKAGES="fuse3 attr strace python3-botocore python3-cryptography python3-fsspec python3-grpcio python3-msgpack
    python3-pyte python3-pytest"
OTHER_PACKAGES="clang libclang-rt-dev clang-format clang-tidy git llvm shellcheck python3-nacl python3-pandas python3-yaml
    python3-zmq pyflakes3 mypy libfaketime groff-base systemd-container adduser e2fsprogs nginx-light openssl chromium chromium-driver
    python3-selenium python3-pip debian-archive-keyring iproute2 nftables"

run=short
case ${1:-} in
status | fixed | blame-machine) exec python3 tests/gate.py "$@" ;;
gate | explore)
    run=gate
    export REMORA_WERROR=ON # as in continuous integration, whose build the gate shares
    ;;
full)
    run=full
    export REMORA_COVERAGE=ON # Only the long run reads the counts, and they slow the compiler and the tests.
    ;;
esac

if [ $run = short ]; then
    parts=${*:-quick}
    for part in $parts; do
        case " $SHORT_PARTS " in
        *" $part "*) ;;
        *)
            echo "$0: there is no part \"$part\"; choose from: $SHORT_PARTS" >&2
            sed -n 's/^#   sh /  sh /p' tests/run.sh >&2
            exit 2
            ;;
        esac
    done
else
    parts= # gate.py chooses them.
fi
export REMORA_PARTS="$parts"

uses_dnf || install_packages python3
if uses_dnf || /usr/bin/python3 -c 'import sys; sys.exit(sys.version_info >= (3, 11))'; then
    echo "$0: the tests need Debian 12 or later, or Ubuntu 24.04 or later; \`sh node/quickstart.sh\` checks a build on this system" >&2
    exit 2
fi
[ $run = short ] || python3 tests/gate.py --check-arguments "$@"
prepare_build
install_packages libcmocka-dev mold
(
    if [ "$parts" = quick ]; then build_ahead release quick; else build_ahead release all; fi
    # shellcheck disable=SC2086 # words on purpose
    install_packages $QUICK_PACKAGES
    [ "$parts" = lint ] || sh tests/s3_servers.sh "$([ $run != full ] || echo full)"
    [ "$parts" != quick ] || exit 0
    # shellcheck disable=SC2086 # words on purpose
    install_packages $OTHER_PACKAGES
    command -v npm >/dev/null || install_packages npm # it may have come with nodejs, from elsewhere
    [ "$parts" = lint ] || sh tests/cloud_servers.sh
    [ $run != gate ] || install_packages podman crun
    [ $run != gate ] || sh tests/s3_clients.sh
    [ $run != gate ] || sh tests/pjdfstest.sh
)
# With PYTHONDONTWRITEBYTECODE, each of the tests' many processes would compile its support modules again.
/usr/bin/python3 -m compileall -q -x '/test_' tests/integration
mkdir -p build/logs
rm -rf build/*/seeds build/*/profiles
[ $run = short ] || exec python3 tests/gate.py "$@"

: >build/logs/short.log
failed=
for part in $parts; do
    echo "=== $part"
    began=$(date +%s)
    sh tests/part.sh short "$part" short.log || failed=$part
    echo "=== $part: $(($(date +%s) - began)) s"
    [ -z "$failed" ] || break
done

python3 tests/skipped.py ${REMORA_NEED_TOOLS:+--need-tools} build/logs/short.log
[ "$parts" != quick ] || echo "=== skipped: most integration tests, the larger simulations, the linters and the sanitizers; sh .ci/run adds them"
[ -z "$failed" ] || {
    echo "=== failed: $failed" >&2
    exit 1
}
echo "=== passed"
