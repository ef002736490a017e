#!/bin/sh
# Simulates seeds from REMORA_SEED on, or else seeds that nobody has run before: first without a bucket, then with one.
#
#   by default           120 and 11 seeds
#   REMORA_SEEDS_CI=1    300 and 300 seeds, about five CPU minutes; from 1000 on unless REMORA_SEED is set
#   REMORA_TEST_LONG=1   2,400 and 2,400 seeds
#
# The ranges are printed, so that a failure can be repeated.
# usage: seeds.sh FILE_FOR_THEIR_HASHES [EMULATOR ...] REMORA_SIM
set -eu
first=$(date +%s)000
plain_n=120
bucket_n=11
if [ "${REMORA_TEST_LONG:-}" = 1 ]; then
    plain_n=2400
    bucket_n=2400
elif [ "${REMORA_SEEDS_CI:-}" = 1 ]; then
    first=1000
    plain_n=300
    bucket_n=300
fi
first=${REMORA_SEED:-$first}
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
