"""A PyTorch job calls torch.save(state, "last.pt"), and is killed in that call 200 times. Its retry on another node
must load a whole checkpoint that is no older than the last one which had arrived. Nobody restores anything."""
import collections
import contextlib
import itertools
import os
import pathlib
import random
import signal
import time
from collections.abc import Iterator
from concurrent.futures import ThreadPoolExecutor
from multiprocessing.connection import Connection
from typing import Any

import remora
from forked_jobs import CONTEXT, forked, read_step, under_run
from preemptions import serialize
from torch_model import TorchModel

KILLS = {"run": 100, "shared": 50, "mount": 50}
LIFE_S = 0.1  # That is enough for a few saves.


def train(test: Connection, directory: str, is_saving: Any) -> None:
    signal.signal(signal.SIGTERM, signal.SIG_DFL)  # The tests' module has installed a handler.
    path = f"{directory}/last.pt"
    model = TorchModel()
    model.load(pathlib.Path(path).read_bytes())
    test.send(model.step)

    # One checkpoint is left alone until it has arrived, so that the job makes progress.
    model.train()
    model.save(path)
    test.send(model.step)
    test.recv()

    while True:
        model.train()
        is_saving.value = True
        model.save(path)
        is_saving.value = False


@contextlib.contextmanager
def mounted(node: remora.Node, volume: str, mode: str) -> Iterator[str]:
    if mode != "mount":
        with under_run(node, volume, ":shared" if mode == "shared" else "") as directory:
            yield directory
        return

    directory = f"{node.directory}/{node.name}-{volume}"
    node.cli("mount", volume, directory)
    yield directory
    node.cli("umount", directory)


def kill_repeatedly(voter: remora.Node, workers: list[remora.Node], mode: str, seed: str) -> dict[str, int]:
    volume, draw, model = mode, random.Random(f"{seed} {mode}"), TorchModel()
    voter.cli("volume", "create", volume)
    voter.cli("put", volume, "-", "last.pt", input=serialize(model))
    kills: collections.Counter[str] = collections.Counter()
    arrived = 0

    for worker in itertools.cycle(workers):
        is_saving = CONTEXT.RawValue("b", False)
        with mounted(worker, volume, mode) as directory, forked(train, directory, is_saving) as (process, job):
            resumed = job.recv()
            assert resumed >= arrived, f"{volume}: the retry has step {resumed}, not {arrived}"
            if kills.total() == KILLS[mode]:
                break

            arrived = job.recv()
            remora.wait_for(f"{volume}: step {arrived} does not arrive", lambda: read_step(voter, volume, model) == arrived)
            job.send("go on")
            time.sleep(draw.uniform(0, LIFE_S))

            number = draw.choice([signal.SIGKILL, signal.SIGTERM])
            os.kill(process.pid, number)
            process.join(remora.READY_S)
            assert process.exitcode == -number, f"{volume}: the job has ended with {process.exitcode}"

        # A kill between two saves is tried too, but does not count.
        if is_saving.value:
            kills[number.name] += 1

    set_aside = voter.cli("ls", volume).stdout.count(b"lost+found")
    assert set_aside > 0, f"{volume}: no kill has left a partial file"
    return {**kills, "set aside": set_aside, "steps": resumed}


def main() -> None:
    seed = os.environ.get("REMORA_SEED", "1")
    print(f"REMORA_SEED={seed}", flush=True)

    with remora.Cluster(1) as cluster, ThreadPoolExecutor(len(KILLS)) as pool:
        workers = [cluster.add(f"worker{i}", "--background-commit", "1").start() for i in range(2)]
        for worker in workers:
            worker.wait_cluster()
        print(dict(zip(KILLS, pool.map(lambda mode: kill_repeatedly(cluster[1], workers, mode, seed), KILLS))))


if __name__ == "__main__":
    main()
