"""Rows of what the checks of cached data cost a program that loads a model, beside the release that REMORA_PREVIOUS names."""
import contextlib
import mmap
import os
import pathlib
import sys
import time
from collections.abc import Callable, Iterator
from typing import Any

import remora
from measure import GIB, Speed
from mounted import read_blocks, touch_memory
from previous import AFTERMATH_S, cluster_of, command, mount_point
from three_nodes import on_disk
from yardsticks import make_file

MODEL = "model.safetensors"
TENSOR = 8 << 20
FIRST_GOAL = Speed(1 / 1.25)
CHECKED_GOAL = Speed(1 / 1.05)


def copy_mapped(path: str) -> None:
    """Copies each tensor into one buffer, as for an upload to a GPU."""
    buffer = memoryview(bytearray(TENSOR))
    with open(path, "rb") as file, mmap.mmap(file.fileno(), 0, prot=mmap.PROT_READ) as mapping, memoryview(mapping) as model:
        for at in range(0, len(model), TENSOR):
            buffer[:min(TENSOR, len(model) - at)] = model[at:at + TENSOR]


@contextlib.contextmanager
def started_cold(node: remora.Node, size: int, options: tuple[str, ...]) -> Iterator[str]:
    """Restarts the node with its data only on the disk, and yields the model's path in a read-only mount."""
    node.stop()
    for path in pathlib.Path(node.data, "contents", "data").glob("*/*"):
        with open(path, "rb") as file:
            os.posix_fadvise(file.fileno(), 0, 0, os.POSIX_FADV_DONTNEED)
    node.start().wait_cluster()

    command(node, "mount", "v", mount_point(node), "--read-only", *options)
    try:
        touch_memory(node.directory, size)
        yield os.path.join(mount_point(node), MODEL)
    finally:
        command(node, "umount", mount_point(node))


def compare(bench: Any, name: str, load: Callable[[str], None], ours: remora.Node, theirs: remora.Node, size: int, *options: str) -> None:
    with (bench.work(f"first load after a start, {name}", FIRST_GOAL, size=size) as first,
          bench.work(f"load of a checked model, {name}", CHECKED_GOAL, size=size) as checked):
        for i in first.pairs():
            for node in (theirs, ours) if i % 2 else (ours, theirs):
                with started_cold(node, size, options) as path:
                    for work in first, checked:
                        with work.ours(node) if node is ours else work.yardstick("previous release", node):
                            load(path)
                        time.sleep(AFTERMATH_S)


def checked_load(bench: Any) -> None:
    """the first load of 1 GiB from the disk after a start of the node, and the next load, beside REMORA_PREVIOUS"""
    previous, size = os.environ.get("REMORA_PREVIOUS"), bench.scaled(GIB)
    if not previous:
        print("checked-load: skipped, because REMORA_PREVIOUS is not set", file=sys.stderr)
        return

    with on_disk(bench), cluster_of(remora.REMORA, 1, False) as (ours,), cluster_of(previous, 1, False) as (theirs,):
        source = make_file(os.path.join(ours.directory, MODEL), size)
        for node in ours, theirs:
            command(node, "put", "v", source, MODEL)
        os.remove(source)

        compare(bench, "mapped", copy_mapped, ours, theirs, size)
        compare(bench, "read in blocks", read_blocks, ours, theirs, size)
        compare(bench, "mapped with --preload", copy_mapped, ours, theirs, size, "--preload")


ROWS = {"checked-load": checked_load}
