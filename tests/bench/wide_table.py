"""The wide table, and the servers on which its rows are measured."""
import collections
import contextlib
import os
import statistics
import subprocess
import time
from collections.abc import Callable, Iterator
from typing import Any, NamedTuple

import buckets
from measure import children_s, pid_s, seconds
from origins import OriginCluster
from yardsticks import touch_memory

VOLUME = "v"
DISK, S5CMD = "local disk", "s5cmd"


class Cost(NamedTuple):
    wall_s: float
    cpu_s: float


class Outcome(NamedTuple):
    name: str  # of our work, or of the alternative
    cost: Cost
    result: Any


class Row(NamedTuple):
    interface: str
    work: str
    alternative: str
    goal: float | None  # the highest acceptable ratio of the wall times


def median_cost(costs: tuple[Cost, ...]) -> Cost:
    return Cost(*map(statistics.median, zip(*costs)))


class Table:
    def __init__(self) -> None:
        self.runs: dict[Row, list[tuple[Cost, Cost]]] = collections.defaultdict(list)  # ours, and the alternative's

    def print(self, by_cpu: bool) -> None:
        lines = []
        for row, runs in self.runs.items():
            ours, theirs = map(median_cost, zip(*runs))
            ratio, cpu_ratio = ours.wall_s / theirs.wall_s, ours.cpu_s / theirs.cpu_s

            verdict = ""
            if row.goal is not None:
                verdict = f"≤ {row.goal:g}" + (" MISSED" if ratio > row.goal else "")

            line = (f"{row.interface:8}{row.work:54}{row.alternative:12}"
                    f"{ratio:7.2f}{seconds(ours.wall_s):>10}{seconds(theirs.wall_s):>10}"
                    f"{cpu_ratio:10.2f}{seconds(ours.cpu_s):>10}{seconds(theirs.cpu_s):>10}  {verdict}")
            lines.append((cpu_ratio if by_cpu else ratio, line.rstrip()))

        print(f"{'':62}{'beside':12}{'time':>7}{'Remora':>10}{'other':>10}{'CPU time':>10}{'Remora':>10}{'other':>10}  goal")
        for _, line in sorted(lines, reverse=True):
            print(line)


class Site:
    """The servers of one interface's rows: a storage node with an empty volume, a cache, and MinIO."""

    def __init__(self, table: Table, interface: str, cluster: OriginCluster) -> None:
        self.table, self.interface, self.cluster = table, interface, cluster
        self.directory, self.minio = cluster.directory, cluster.server
        self.node, self.cache = cluster[1], cluster.add_cache("cache")
        self.our_pids = [node.process.pid for node in cluster.nodes]  # Add any other process that serves our side.
        self.memory = 0  # the bytes that the next rows allocate, or add to the page cache
        self.node.cli("volume", "create", VOLUME)

    def measure(self, name: str, work: Callable[[], Any], is_ours: bool = False) -> Outcome:
        """The nodes' background work does not count against an alternative."""
        pids = [os.getpid(), self.minio.process.pid, *(self.our_pids if is_ours else [])]

        # An fsync would otherwise wait for what the work before has left in the page cache.
        os.sync()
        touch_memory(self.memory)

        cpu_s, began = children_s() + sum(map(pid_s, pids)), time.perf_counter()
        result = work()
        return Outcome(name, Cost(time.perf_counter() - began, children_s() + sum(map(pid_s, pids)) - cpu_s), result)

    def add(self, ours: Outcome, theirs: Outcome, goal: float | None = None) -> None:
        assert ours.result == theirs.result, f"{self.interface}, {ours.name}: the result differs from that of {theirs.name}"
        self.table.runs[Row(self.interface, ours.name, theirs.name, goal)].append((ours.cost, theirs.cost))

    def compare(self, name: str, ours: Callable[[], Any], theirs: Outcome, goal: float | None = None) -> Outcome:
        """Adds a row. Our work must have the same result as the alternative, which may serve several rows."""
        outcome = self.measure(name, ours, is_ours=True)
        self.add(outcome, theirs, goal)
        return outcome

    def s5cmd(self, *words: str) -> bytes:
        command = [buckets.program("s5cmd"), "--log", "error", "--endpoint-url", self.minio.url, *words]
        return subprocess.run(command, env=self.minio.environment(), check=True, stdout=subprocess.PIPE).stdout


@contextlib.contextmanager
def open_site(table: Table, interface: str) -> Iterator[Site]:
    with buckets.Minio() as minio, OriginCluster(1, server=minio, endpoint=minio.url) as cluster:
        yield Site(table, interface, cluster)
