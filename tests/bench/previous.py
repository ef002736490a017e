"""CPU time beside that of another build, whose `remora` REMORA_PREVIOUS names: an earlier release with the same compiler flags, or the
native build if REMORA is that of the archive.

Each release has its own cluster and its own command line. The time is that of all nodes and commands."""
import contextlib
import os
import pathlib
import subprocess
import sys
import time
from collections.abc import Callable, Iterator
from typing import Any

import remora
from measure import Cost, process_s
from one_node import fill
from warm_memory import WarmMemory
from yardsticks import make_file, make_files

GOAL = Cost(1.05)
AFTERMATH_S = 0.2  # for the work that follows an answer, such as that of the slowest voter


def command(node: remora.Node, *arguments: str) -> None:
    result = subprocess.run([node.program, *arguments], env={**os.environ, "REMORA_SOCKET": node.socket}, capture_output=True, text=True)
    if result.returncode != 0:
        raise RuntimeError(f"{node.program} {' '.join(arguments)}: {result.stderr}")


def mount_point(node: remora.Node) -> str:
    return os.path.join(node.directory, "mounted")


@contextlib.contextmanager
def one_core() -> Iterator[None]:
    """A wake-up costs more across cores, so the placement of threads would change the result by more than the goal allows."""
    cores = os.sched_getaffinity(0)
    os.sched_setaffinity(0, {min(cores)})
    try:
        yield
    finally:
        os.sched_setaffinity(0, cores)


@contextlib.contextmanager
def cluster_of(program: str, voters: int, mounts: bool, caches: int = 0) -> Iterator[list[remora.Node]]:
    cluster = remora.Cluster(voters)
    for i in range(caches):
        cluster.add(f"cache{i}")
    for node in cluster.nodes:
        node.program = program
    with cluster:
        command(cluster[1], "volume", "create", "v")
        if mounts:
            command(cluster[1], "mount", "v", mount_point(cluster[1]), "--commit", "manual")
        yield cluster.nodes


def compare(bench: Any, name: str, act: Callable[[remora.Node, int], None], prepare: Callable[[], object] = lambda: None,
            mounts: bool = False, **units: int) -> None:
    previous = os.environ.get("REMORA_PREVIOUS")
    if not previous:
        print(f"{name}: skipped, because REMORA_PREVIOUS is not set", file=sys.stderr)
        return
    for voters, label in (1, "one voter"), (3, "three voters"):
        with (one_core(), cluster_of(remora.REMORA, voters, mounts) as ours, cluster_of(previous, voters, mounts) as theirs,
              bench.work(f"{name}, {label}", GOAL, **units) as work):
            for i in work.pairs():
                prepare()
                turns = [(ours, work.ours(*ours)),
                         (theirs, work.yardstick("previous release", *theirs, servers_s=lambda: sum(map(process_s, theirs))))]
                for nodes, measured in reversed(turns) if i % 2 else turns:
                    with measured:
                        act(nodes[0], i)
                        time.sleep(AFTERMATH_S)


def commits(bench: Any) -> None:
    """CPU time of 500 commits of 4 KiB each, beside REMORA_PREVIOUS"""
    count = bench.scaled(500)

    def act(node: remora.Node, run: int) -> None:
        with node.api() as api:
            view = api.view("v")
            for i in range(count):
                api.write(view, f"f{run}-{i}", os.urandom(4096))
                api.commit(view)

    compare(bench, "small commits", act, count=count)


def large_put(bench: Any) -> None:
    """CPU time of a put of 128 MiB, beside REMORA_PREVIOUS"""
    size = bench.scaled(128 << 20)
    with remora.scratch() as directory:
        source = os.path.join(directory, "source")
        compare(bench, "put of a large file", lambda node, run: command(node, "put", "v", source, f"/f{run}"),
                prepare=lambda: make_file(source, size), size=size)


def large_transfer(bench: Any) -> None:
    """CPU time of a put of 1 GiB and of its transfer to a cache, beside REMORA_PREVIOUS"""
    size = bench.scaled(1 << 30)
    previous = os.environ.get("REMORA_PREVIOUS")
    if not previous:
        print("large transfer: skipped, because REMORA_PREVIOUS is not set", file=sys.stderr)
        return
    with remora.scratch() as directory, one_core(), bench.work("put and transfer of a large file", GOAL, size=size) as work:
        source = os.path.join(directory, "source")
        make_file(source, size)
        for i in work.pairs():
            for program in (previous, remora.REMORA) if i % 2 else (remora.REMORA, previous):
                with cluster_of(program, 1, mounts=False, caches=1) as nodes:
                    with (work.ours(*nodes) if program == remora.REMORA else
                          work.yardstick("previous release", *nodes, servers_s=lambda: sum(map(process_s, nodes)))):
                        command(nodes[0], "put", "v", source, "/f")
                        command(nodes[1], "warm", "v", "/f", "--wait")


def small_files(bench: Any) -> None:
    """CPU time of 2,000 files of 4 KiB that are written in a mount and committed, beside REMORA_PREVIOUS"""
    count = bench.scaled(2000)

    def act(node: remora.Node, run: int) -> None:
        make_files(os.path.join(mount_point(node), f"run{run}"), count, 4096)
        command(node, "commit", mount_point(node))

    compare(bench, "small files in a mount", act, mounts=True, count=count)


def compare_shards(bench: Any, name: str, goal: Cost, count: int, size: int, files: int = 0) -> None:
    """A cache writes unrelated shards in a mount and commits them, and another cache fetches them."""
    previous = os.environ.get("REMORA_PREVIOUS")
    if not previous:
        print(f"{name}: skipped, because REMORA_PREVIOUS is not set", file=sys.stderr)
        return
    with one_core(), cluster_of(remora.REMORA, 1, False, caches=2) as ours, cluster_of(previous, 1, False, caches=2) as theirs:
        for nodes in ours, theirs:
            fill(nodes[0], "w", files)
            command(nodes[1], "mount", "w", mount_point(nodes[1]), "--commit", "manual")
            command(nodes[2], "log", "w")  # It waits for all metadata.
        with bench.work(name, goal, size=count * size) as work:
            for i in work.pairs():
                shards = [os.urandom(size) for _ in range(count)]
                turns = [(ours, work.ours(*ours)),
                         (theirs, work.yardstick("previous release", *theirs, servers_s=lambda: sum(map(process_s, theirs))))]
                for nodes, measured in reversed(turns) if i % 2 else turns:
                    step = pathlib.Path(mount_point(nodes[1]), f"step-{i}")
                    step.mkdir()
                    with contextlib.closing(WarmMemory(4 * count * size, nodes[1].directory, ahead=count * size)), measured:
                        for number, shard in enumerate(shards):
                            (step / f"shard-{number}").write_bytes(shard)
                        command(nodes[1], "commit", mount_point(nodes[1]))
                        command(nodes[2], "warm", "w", f"/step-{i}", "--wait")


def unrelated_shards(bench: Any) -> None:
    """CPU time of sending 256 MiB that have no base, beside REMORA_PREVIOUS"""
    compare_shards(bench, "unrelated large shards", Cost(1.03), 2, bench.scaled(128 << 20))
    compare_shards(bench, "unrelated shards of 2 MiB", Cost(1.03), bench.scaled(128), 2 << 20)


def crowded_volume(bench: Any) -> None:
    """CPU time of committing a shard to a volume of 1,000,000 files, beside REMORA_PREVIOUS"""
    files = bench.scaled(1_000_000)
    compare_shards(bench, f"a shard among {files:,} files", Cost(1.03), 1, 16 << 20, files)


ROWS = {"cpu-unrelated": unrelated_shards, "cpu-crowded": crowded_volume,
        "cpu-commits": commits, "cpu-put": large_put, "cpu-transfer": large_transfer, "cpu-mount": small_files}
