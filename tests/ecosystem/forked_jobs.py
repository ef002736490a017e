"""What killed_saves.py and beside_tensorboard.py share. Importing PyTorch takes much longer than one of their jobs, so
the jobs are forked from a server that has imported it."""
import contextlib
import multiprocessing
import os
import subprocess
from collections.abc import Callable, Iterator
from multiprocessing.connection import Connection
from typing import Any

import remora
from torch_model import TorchModel

CONTEXT = multiprocessing.get_context("forkserver")
CONTEXT.set_forkserver_preload(["torch_model"])


@contextlib.contextmanager
def under_run(node: remora.Node, volume: str, options: str = "") -> Iterator[str]:
    """Yields the path of a mount of `remora run`. Its program fails at the end of the block, as a launch script does
    whose job was killed."""
    place = f"{node.directory}/{node.name}-{volume}"
    command = [remora.REMORA, "run", "-q", "-v", f"{volume}:{place}{options}", "--", "sh", "-c", "echo $$; read line"]

    with subprocess.Popen(command, env={**os.environ, "REMORA_SOCKET": node.socket}, stdin=subprocess.PIPE,
                          stdout=subprocess.PIPE, stderr=subprocess.DEVNULL) as run:
        assert run.stdout is not None
        yield f"/proc/{int(run.stdout.readline())}/root{place}"


@contextlib.contextmanager
def forked(function: Callable[..., None], *arguments: Any) -> Iterator[tuple[Any, Connection]]:
    """Yields the job's process, and a connection to it. The function gets the other end as its first argument."""
    ours, theirs = CONTEXT.Pipe()
    process = CONTEXT.Process(target=function, args=(theirs, *arguments))
    process.start()
    theirs.close()

    try:
        yield process, ours
    finally:
        process.kill()
        process.join()
        ours.close()


def read_step(node: remora.Node, volume: str, model: TorchModel) -> int:
    """Returns the step of the published last.pt. Raises ValueError if that file is torn."""
    with node.api() as api:
        model.load(api.read(api.view(volume, read_only=True), "last.pt"))
    return model.step
