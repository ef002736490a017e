"""The serial path of a write. The program and the mount's threads take turns, so their CPU time limits one writer on any number of cores."""
import mmap
import os
import statistics
import time
from typing import Any

from measure import GIB, threads_of
from mounted import BLOCK, directories, touch_memory
from three_nodes import on_disk

GOAL = 1.5


def write_s(pid: int, directory: str, block: memoryview, size: int) -> float:
    touch_memory(directory, size)
    with open(f"{directory}/f", "wb", buffering=0) as file:
        before, began = threads_of(pid), time.thread_time()
        for _ in range(size // len(block)):
            file.write(block)
        spent = time.thread_time() - began + sum(s - before.get(thread, 0) for thread, s in threads_of(pid).items() if thread[1] == "mount")
        os.fsync(file.fileno())
    os.unlink(file.name)
    return spent * GIB / size


def write_serial(bench: Any) -> None:
    """CPU time of the writer and the mount's threads for a file of 1 GiB on the disk, beside a local file"""
    memory = memoryview(mmap.mmap(-1, 17 * BLOCK))
    memory[:] = os.urandom(len(memory))
    with on_disk(bench), directories() as (node, top, plain):
        for name, block in ("1 MiB", memory[:BLOCK]), ("16 MiB, unaligned", memory[64:][:16 * BLOCK]):
            pairs = [[write_s(node.process.pid, at, block, bench.scaled(64) * 16 * BLOCK) for at in (top, plain)] for _ in range(bench.options.pairs)]
            ours, local = map(statistics.median, zip(*pairs))
            bench.add({"work": f"serial time of writes of {name}", "measured": f"{ours / local:.2f}×: {ours:.2f} and {local:.2f} s/GiB",
                       "goal": f"≤ {GOAL}×", "met": ours <= GOAL * local})


ROWS = {"write-serial": write_serial}
