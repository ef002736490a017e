"""Runs the ranks of a program in jobs/, with the variables that torchrun sets for one process on each machine.

Importing the frameworks takes much longer than the jobs, so the ranks are forked from a server that has imported them."""
import ctypes
import json
import multiprocessing.connection
import multiprocessing.forkserver
import os
import pathlib
import runpy
import sys
import unittest.mock

JOBS = pathlib.Path(__file__).parent / "jobs"
FRAMEWORKS = ["torch.distributed.checkpoint", "torch._dynamo", "transformers.trainer", "transformers.models.bert.modeling_bert", "datasets",
              "lightning", "orbax.checkpoint", "h5py"]
ENVIRONMENT = {"OMP_NUM_THREADS": "1", "GLOO_SOCKET_IFNAME": "lo", "JAX_PLATFORMS": "cpu", "HF_HUB_OFFLINE": "1", "HF_HUB_DISABLE_TELEMETRY": "1",
               "AWS_EC2_METADATA_DISABLED": "true", "PYTHONHASHSEED": "0"}
CONTEXT = multiprocessing.get_context("forkserver")


def start_server():
    CONTEXT.set_forkserver_preload(FRAMEWORKS)
    with unittest.mock.patch.dict(os.environ, ENVIRONMENT):
        multiprocessing.forkserver.ensure_running()


def run_program(report, program, *arguments):
    """A program leaves its numbers in the variable `result`."""
    sys.argv = [program, *arguments]
    result = runpy.run_path(str(JOBS / program), run_name="__main__")["result"]
    pathlib.Path(report).write_text(json.dumps(result), encoding="utf-8")


def run_rank(command, directory, namespace_pid, variables, report):
    with open(f"{report}.log", "wb") as log:
        for descriptor in 1, 2:
            os.dup2(log.fileno(), descriptor)
    if namespace_pid is not None:
        with open(f"/proc/{namespace_pid}/ns/mnt", "rb") as namespace:
            if ctypes.CDLL(None, use_errno=True).setns(namespace.fileno(), 0) != 0:  # Not every build of Python has os.setns.
                raise OSError(ctypes.get_errno(), "setns")
    os.chdir(directory)
    os.environ.update(variables)
    if "HF_ENDPOINT" in variables:  # The Hub's client reads its variables when it is imported.
        os.execv(sys.executable, [sys.executable, __file__, report, *command])
    run_program(report, *command)


def launch(command, directory, namespace_pids, reports, port, timeout, **variables):
    """Runs one rank in the mount namespace of each process (None: in this one). If a rank fails, the others are killed, as torchrun does.

    Returns the ranks' results, with None for a rank that has not finished. `reports` is a directory for their logs."""
    variables |= {"MASTER_ADDR": "127.0.0.1", "MASTER_PORT": str(port), "WORLD_SIZE": str(len(namespace_pids)), "LOCAL_WORLD_SIZE": "1",
                  "LOCAL_RANK": "0", "TORCHELASTIC_RUN_ID": "job",
                  "ACCELERATE_TORCH_DEVICE": "cpu"}  # The default is "cpu:0", to which Trainer cannot load a checkpoint.
    paths = [reports / f"rank{rank}" for rank in range(len(namespace_pids))]
    ranks = [CONTEXT.Process(target=run_rank, args=(command, directory, pid, {**variables, "RANK": str(rank), "GROUP_RANK": str(rank)}, str(paths[rank])))
             for rank, pid in enumerate(namespace_pids)]
    for path, process in zip(paths, ranks):
        path.with_suffix(".log").touch()
        process.start()
    try:
        while (running := [process.sentinel for process in ranks if process.exitcode is None]) and not any(process.exitcode for process in ranks):
            if not multiprocessing.connection.wait(running, timeout):
                break
    finally:
        for process in ranks:
            process.kill()
            process.join()
    for path in paths:  # pytest shows this if the test fails.
        print(f"--- {path}\n{path.with_suffix('.log').read_text(errors='replace')[-2000:]}")
    return [json.loads(path.read_text()) if process.exitcode == 0 else None for path, process in zip(paths, ranks)]


if __name__ == "__main__":
    run_program(*sys.argv[1:])
