"""Many real caches on one machine, and what they cost."""
import contextlib
import os
import pathlib
import time
from collections.abc import Sequence

import remora

SETTLE_S = 600 * remora.SLOW  # until everybody knows everybody, on a machine with far too few CPUs
ESTABLISHED = "01"  # in /proc/net/tcp
CACHE_NICE = 15  # 150 such caches weigh as much as five other processes.


def list_alive(node: remora.Node) -> set[str]:
    """A suspect still counts as alive."""
    with node.api() as api:
        members = api.call("cluster.members")["members"]
    return {member["name"] for member in members if member["state"] in ("alive", "suspect")}


def wait_settled(nodes: Sequence[remora.Node]) -> None:
    """Until each node has had its cluster, and has known exactly these nodes as alive."""
    names = {node.name for node in nodes}
    for node in nodes:
        node.wait_ready()
    for node in nodes:
        remora.wait_for(lambda node=node: f"{node.name} is wrong about {list_alive(node) ^ names}:\n{node.tail()}",
                        lambda node=node: list_alive(node) == names, SETTLE_S)
        node.wait_cluster()


def start_caches(cluster: remora.Cluster, n: int, program: str = remora.REMORA) -> list[remora.Node]:
    """Starts them all at once, and does not wait for them."""
    caches = [cluster.add(f"c{len(cluster.nodes) + 1}") for _ in range(n)]
    for cache in caches:
        cache.program = program
        cache.start(wait=False)
    return caches


def lower_priority(caches: Sequence[remora.Node]) -> None:
    """With equal shares of a saturated machine, a voter would get no more CPU time than one of the caches
    that it serves."""
    for cache in caches:
        os.setpriority(os.PRIO_PGRP, cache.process.pid, CACHE_NICE)
        # Linux may schedule each session as a group, with a nice value of its own. Only root may set many of
        # them quickly.
        with contextlib.suppress(FileNotFoundError, BlockingIOError):
            pathlib.Path(f"/proc/{cache.process.pid}/autogroup").write_text(str(CACHE_NICE))


def count_connections(nodes: Sequence[remora.Node]) -> list[int]:
    """The established TCP connections of each node, whichever side has dialled."""
    with open("/proc/net/tcp") as table:
        rows = [line.split() for line in table]
    established = {f"socket:[{row[9]}]" for row in rows if row[3] == ESTABLISHED}

    counts = []
    for node in nodes:
        files = set()
        for entry in os.scandir(f"/proc/{node.process.pid}/fd"):
            with contextlib.suppress(FileNotFoundError):  # It was closed meanwhile.
                files.add(os.readlink(entry.path))
        counts.append(len(files & established))
    return counts


def cpu_s(nodes: Sequence[remora.Node]) -> float:
    """The CPU time of their current processes."""
    return sum(time.clock_gettime(~node.process.pid << 3 | 2) for node in nodes)  # as clock_getcpuclockid does it
