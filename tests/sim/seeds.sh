#!/bin/sh
# Simulates seeds from REMORA_SEED on, or else the fixed seeds from 1000 on: first without a bucket, then with one.
#
#   by default           60 and 30 seeds
#   REMORA_SIM_SEEDS=N   N and N seeds
#   REMORA_TEST_LONG=1   2,400 and 2,400 seeds
#
# The ranges are printed, so that a failure can be repeated.
# usage: seeds.sh FILE_FOR_THEIR_HASHES [EMULATOR ...] REMORA_SIM
set -eu
first=${REMORA_SEED:-1000}
# Other seeds can exceed the rate of an excuse by chance, so only the fixed ones are judged by it.
rates=
[ "$first" != 1000 ] || rates=--rates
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
echo "remora-sim check $rates --seeds $plain"
"$@" check $rates --seeds "$plain" --hashes "$hashes" || status=$?
echo "remora-sim check $rates --seeds $with_bucket --set bucket=1"
"$@" check $rates --seeds "$with_bucket" --set bucket=1 --hashes "$hashes.bucket" || status=$?
sed 's/^/bucket-/' "$hashes.bucket" >>"$hashes"
rm "$hashes.bucket"
exit $status
