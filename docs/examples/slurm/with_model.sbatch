#!/bin/bash
# Reads a model once from the shared file system, passes it from machine to machine, and runs a command as all ranks of the job.
# The command finds it in $MODEL: a read-only mount where FUSE is allowed, and otherwise a local copy. The script needs Slurm 20.11 and
# `remora` in PATH, but no root or user namespaces.
#
#   LOCAL_DISK=/local sbatch --nodes 16 --ntasks-per-node 8 --gpus-per-node 8 with_model.sbatch /shared/models/llama python serve.py
#
# LOCAL_DISK is a directory on each machine's own disk, with space for the model. The machines must reach each other on three TCP ports
# from FIRST_PORT on, which by default depends on the job's id.
#
# This cluster ends with the job, so do not save checkpoints in it. docs/guides/training.md shows how they survive a preemption.
#SBATCH --job-name=with-model
set -euo pipefail
[ $# -ge 2 ] || { echo "usage: sbatch [OPTION...] with_model.sbatch MODEL_DIRECTORY COMMAND..." >&2 && exit 2; }
[ -d "$1" ] || { echo "$1 is not a directory" >&2 && exit 2; }

export WORK=${LOCAL_DISK:?set it to a directory on a local disk}/remora-$SLURM_JOB_ID-${SLURM_RESTART_COUNT:-0}
export MODEL=$WORK/model REMORA_SOCKET=$WORK/socket FIRST_PORT=${FIRST_PORT:-$((20000 + SLURM_JOB_ID % 4000 * 3))}
export SLURM_EXPORT_ENV=ALL # Steps need these variables, also after `sbatch --export`.

# These steps share the job's CPUs and memory, and take no GPUs. srun refuses that if it inherits a request for them.
on_each_machine() {
    env -u SLURM_GPUS -u SLURM_GPUS_PER_NODE -u SLURM_GPUS_PER_SOCKET -u SLURM_GPUS_PER_TASK -u SLURM_TRES_PER_TASK \
        -u SLURM_CPUS_PER_GPU -u SLURM_NTASKS_PER_GPU -u SLURM_MEM_PER_GPU -u SLURM_MEM_PER_CPU \
        srun --overlap --mem=0 --gres=none --kill-on-bad-exit \
        --nodes="$SLURM_JOB_NUM_NODES" --ntasks="$SLURM_JOB_NUM_NODES" --ntasks-per-node=1 "$@"
}

# With its own home directory, the job's node is separate from any other node of yours.
job_node() {
    HOME=$WORK remora --quiet "$@"
}

# Only you have the cluster's keys, so its nodes may offer all that you can read.
start_node() {
    job_node up --data "$WORK/data" --origin-roots / --origin-private --timeout 120 "$@"
}

remove_node() {
    [ -d "$WORK" ] || return 0
    job_node down --force || true
    fusermount3 -uzq "$MODEL" 2>/dev/null || true # A node that Slurm has stopped leaves its mount.
    chmod -R u+w "$WORK" || true
    rm -rf "$WORK"
}

# Slurm kills the processes of a step that has ended, so this one lasts until SIGTERM. That also comes from scancel and at the time limit.
run_node() {
    trap 'kill $(jobs -p) 2>/dev/null; remove_node' EXIT
    trap 'exit 0' TERM
    echo $$ >"$WORK/pid"

    # A cancelled srun kills this shell. Where Slurm uses no cgroups, the node survives that, and so does this watcher.
    setsid --fork bash -c "tail --pid=$$ -s 0.2 -f /dev/null; remove_node" </dev/null &>/dev/null

    start_node --join "$WORK/token" --listen "tcp://0.0.0.0:$FIRST_PORT" || exit
    sleep infinity &
    wait
}

# Without a mount, all machines fetch at once, so they exchange data. The hard links take no further space.
provide_model() {
    remora wait --volume model --timeout 120 || return
    remora mount --quiet --read-only model "$MODEL" 2>>"$WORK/log" && return
    remora checkout --quiet --hardlink model:/ "$MODEL" && find "$MODEL/" -type f -exec chmod a-w {} +
}
export -f job_node start_node remove_node run_node provide_model

# After scancel, Slurm starts no more steps, but it has already signalled the nodes.
stop_nodes() {
    # shellcheck disable=SC2016 # Each machine expands the variable.
    on_each_machine --immediate=10 sh -c 'kill "$(cat "$WORK/pid")"' 2>/dev/null || scancel --quiet --signal=TERM "$SLURM_JOB_ID" || true
    wait
    remove_node
}

on_each_machine mkdir -m 700 "$WORK"
trap 'remove_node; on_each_machine rm -rf "$WORK"' EXIT

# The script's own machine is the only voter.
start_node --listen "tcp://127.0.0.1:$FIRST_PORT"
job_node invite --advertise "$(hostname)" >"$WORK/new-token"
sbcast "$WORK/new-token" "$WORK/token"
on_each_machine bash -c run_node &
trap stop_nodes EXIT

remora volume create model --voters 1 --origin "file://$(realpath "$1")"

# A volume in place leaves out the links that lead to other directories, so such a model is copied.
if ! remora volume info model --json | grep -E '"skipped": ?0[,}]' >/dev/null; then
    remora volume delete --yes model
    remora volume create model --voters 1
    remora put --follow-links model "$1/." /
fi
on_each_machine bash -c provide_model

srun --overlap ${SLURM_CPUS_PER_TASK:+"--cpus-per-task=$SLURM_CPUS_PER_TASK"} "${@:2}"
