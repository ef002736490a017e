#!/bin/bash
# Reads a model once from the shared file system, copies it from machine to machine, and runs a command as all ranks of the job.
# The command finds a local copy in $MODEL. The script needs only `remora` in PATH: no root, FUSE or user namespaces.
#
#   sbatch --nodes 16 --ntasks-per-node 8 with_model.sbatch /shared/models/llama python serve.py
#
# LOCAL_DISK is a directory on each machine's own disk, with space for the model. The machines must reach each other's TCP ports.
#SBATCH --job-name=with-model
set -euo pipefail
[ $# -ge 2 ] || { echo "usage: sbatch [OPTION...] with_model.sbatch MODEL_DIRECTORY COMMAND..." >&2 && exit 2; }
[ -d "$1" ] || { echo "$1 is not a directory" >&2 && exit 2; }

export WORK=${LOCAL_DISK:-/tmp}/remora-$SLURM_JOB_ID
export MODEL=$WORK/model REMORA_SOCKET=$WORK/socket
export PORT=$((20000 + SLURM_JOB_ID % 4000 * 3)) # Jobs that share a machine get different ports.
export FOUNDER=$HOSTNAME

on_each_machine() {
    srun --overlap --nodes="$SLURM_JOB_NUM_NODES" --ntasks="$SLURM_JOB_NUM_NODES" --ntasks-per-node=1 --kill-on-bad-exit "$@"
}

# Runs until SIGTERM, which also comes from scancel and at the time limit. The script's own machine is the only voter.
run_node() {
    local host role=()
    host=$(hostname)
    [ "$host" != "$FOUNDER" ] || role=(--expect 1)
    trap 'kill "$node" 2>/dev/null; wait; chmod -R u+w "$WORK"; rm -rf "$WORK"' EXIT
    trap 'exit 0' TERM
    remora node --data "$WORK/data" --key "$WORK/key" --listen "tcp://0.0.0.0:$PORT" --advertise "tcp://$host:$PORT" \
        --join "tcp://$FOUNDER:$PORT" "${role[@]}" >"$WORK/log" 2>&1 &
    node=$!
    echo "$node" >"$WORK/pid"
    wait "$node" || { echo "the Remora node on $host has failed:" && tail "$WORK/log" && exit 1; } >&2
}
export -f run_node

# After scancel, Slurm starts no more steps, but it has already signalled the nodes.
stop_nodes() {
    # shellcheck disable=SC2016 # Each machine expands the variable.
    on_each_machine --immediate=10 sh -c 'kill "$(cat "$WORK/pid")"' 2>/dev/null || scancel --quiet --signal=TERM "$SLURM_JOB_ID" || true
    wait
}

on_each_machine mkdir -m 700 "$WORK"
remora keygen --quiet "$WORK/new-key"
sbcast --preserve "$WORK/new-key" "$WORK/key"
on_each_machine bash -c run_node &
trap stop_nodes EXIT

remora wait --timeout 120
remora volume create model --voters 1
remora put --follow-links model "$1" /model

# All machines fetch at once, so they exchange data. The hard links take no further space, and a machine's ranks share the page cache.
# shellcheck disable=SC2016 # Each machine expands the variable.
on_each_machine sh -c 'remora wait --volume model --timeout 120 && remora checkout --quiet --hardlink model:/model "$MODEL"'

srun --overlap "${@:2}"
