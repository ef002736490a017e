#!/bin/sh
# Runs one fuzz target for REMORA_FUZZ_SECONDS (1), beginning with the inputs in corpus/. Inputs that it finds stay beside the target for the next
# run, and so does one that fails. Without REMORA_SEED, the seed is random.
# usage: run.sh TARGET [--keep]
#   --keep  instead: makes corpus/ of these and of what it has, the 24 that together reach most
set -eu
target=$1
name=$(basename "$target")
known=$(cd "$(dirname "$0")" && pwd)/corpus/$name
found=$(dirname "$target")/corpus/$name
scratch=$(mktemp -d "${TMPDIR:-/dev/shm}/remora-fuzz-XXXXXX") # some targets have a store: its syncs are to cost nothing
trap 'rm -rf "$scratch"' EXIT
trap 'exit 1' INT TERM
mkdir -p "$found"
cd "$scratch"
if [ "${2:-}" = --keep ]; then
    mkdir -p smallest "$known"
    "$target" -set_cover_merge=1 -use_counters=0 smallest "$known" "$found"
    rm "$known"/* 2>/dev/null || true
    ls -tr smallest | head -n 24 | while read -r input; do mv "smallest/$input" "$known"; done # each was chosen for what those before lack
else
    [ -d "$known" ] || known=
    # libFuzzer's own code for a failure is 77, which CTest would report as a skip.
    "$target" -error_exitcode=1 -artifact_prefix="$found/" -max_total_time="${REMORA_FUZZ_SECONDS:-1}" -max_len=4096 -timeout=60 -rss_limit_mb=4096 \
        -seed=$((${REMORA_SEED:-0} % 2147483647)) "$found" ${known:+"$known"}
fi
