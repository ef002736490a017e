#!/bin/sh
# Simulates 120 seeds (in the long run 2,400) from REMORA_SEED on, or without it seeds that nobody has run before, and some of them again with a bucket.
# The ranges are printed, so that a failure can be repeated.
# usage: seeds.sh FILE_FOR_THEIR_HASHES [EMULATOR ...] REMORA_SIM
set -eu
first=${REMORA_SEED:-$(date +%s)000}
slow=${REMORA_TEST_SLOW:-1}
seeds=120
[ "${REMORA_TEST_LONG:-}" != 1 ] || seeds=2400
plain=$first..$((first + seeds / slow - 1))
with_bucket=$first..$((first + seeds / 12 / slow))
hashes=$1
shift
echo "remora-sim check --seeds $plain"
"$@" check --seeds "$plain" --hashes "$hashes"
echo "remora-sim check --seeds $with_bucket --set bucket=1"
"$@" check --seeds "$with_bucket" --set bucket=1 --hashes "$hashes.bucket"
sed 's/^/bucket-/' "$hashes.bucket" >>"$hashes"
rm "$hashes.bucket"
