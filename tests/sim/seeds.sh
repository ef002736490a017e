#!/bin/sh
# Simulates seeds from REMORA_SEED on, or else seeds that nobody has run before: first without a bucket, then with one.
#
#   by default           60 and 30 seeds
#   REMORA_SIM_SEEDS=N   N and N seeds
#   REMORA_TEST_LONG=1   2,400 and 2,400 seeds
#
# The ranges are printed, so that a failure can be repeated.
# usage: seeds.sh FILE_FOR_THEIR_HASHES [EMULATOR ...] REMORA_SIM
set -eu
first=${REMORA_SEED:-$(date +%s)000}
plain_n=${REMORA_SIM_SEEDS:-60}
bucket_n=${REMORA_SIM_SEEDS:-30}
if [ "${REMORA_TEST_LONG:-}" = 1 ]; then
    plain_n=2400
    bucket_n=2400
fi
slow=${REMORA_TEST_SLOW:-1}
plain=$first..$((first + (plain_n - 1) / slow))
with_bucket=$first..$((first + (bucket_n - 1) / slow))
hashes=$1
shift
status=0
echo "remora-sim check --seeds $plain"
"$@" check --seeds "$plain" --hashes "$hashes" || status=$?
echo "remora-sim check --seeds $with_bucket --set bucket=1"
"$@" check --seeds "$with_bucket" --set bucket=1 --hashes "$hashes.bucket" || status=$?
sed 's/^/bucket-/' "$hashes.bucket" >>"$hashes"
rm "$hashes.bucket"
exit $status
