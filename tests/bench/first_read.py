"""From the start of a new cache until it has read one file."""
import contextlib
import itertools
import os
import pathlib
import re
import shutil
import subprocess
import time
from collections.abc import Callable, Iterator
from typing import Any

import remora
from measure import Latency
from mounting import mounted
from tagging import measure_tags

PATH, DATA = "d5/config", os.urandom(100_000)
RECEIVED_MAX = 2_000_000
numbers = itertools.count()


def received(node: remora.Node) -> int:
    """The bytes that the node's TCP connections have received."""
    table = subprocess.run(["ss", "--tcp", "--info", "--numeric", "--processes", "--oneline"], capture_output=True, text=True, check=True).stdout
    return sum(map(int, re.findall(rf"pid={node.process.pid},.*bytes_received:(\d+)", table)))


@contextlib.contextmanager
def new_cache(cluster: remora.Cluster) -> Iterator[remora.Node]:
    node = cluster.add(f"new{next(numbers)}")
    yield node
    node.stop()
    shutil.rmtree(node.data)


def start(node: remora.Node, volume: str) -> None:
    """It polls more often than the tests do."""
    deadline = time.monotonic() + remora.READY_S
    node.start(wait=False)
    while time.monotonic() < deadline:
        with contextlib.suppress(OSError, remora.ApiError), node.api() as api:
            api.call("volume.info", name=volume, reload=False)
            return
        time.sleep(0.002)


def read_with_cat(node: remora.Node, version: str) -> bytes:
    return bytes(node.cli("cat", version, PATH).stdout)


def read_in_mount(node: remora.Node, version: str) -> bytes:
    with mounted(node, version) as top:
        return pathlib.Path(top, PATH).read_bytes()


def measure_route(bench: Any, cluster: remora.Cluster, version: str, read: Callable[[remora.Node, str], bytes]) -> None:
    sizes = []
    with bench.work(f"start, and {read.__name__.replace('_', ' ')}: {version}", Latency(2)) as work:
        for _ in work.pairs():
            with new_cache(cluster) as node:
                with work.ours(*cluster.nodes[:3]):
                    start(node, "v")
                    assert read(node, version) == DATA
                sizes.append(received(node))
            with new_cache(cluster) as node, work.yardstick("a volume of one file"):
                start(node, "one")
                assert read(node, "one") == DATA
    bench.add({"work": "  received, with the file's 100 KB", "measured": f"at most {max(sizes) / 1000:.0f} KB", "goal": "≤ 2 MB",
               "met": max(sizes) <= RECEIVED_MAX})


def measure_first_reads(bench: Any, cluster: remora.Cluster) -> None:
    cluster[1].cli("volume", "create", "one")
    for volume in ("v", "one"):
        cluster[1].cli("put", volume, "-", PATH, input=DATA)
    cluster[1].cli("tag", "v", "t99", "--force")
    for version in ("v", "v@t99"):
        for read in (read_with_cat, read_in_mount) if os.access("/dev/fuse", os.W_OK) else (read_with_cat,):
            measure_route(bench, cluster, version, read)


def first_read(bench: Any) -> None:
    """a new cache starts and reads one of 1,000,000 files that have 100 tags, beside a volume of one file"""
    with remora.Cluster(3) as cluster:
        measure_tags(bench, cluster.nodes)
        measure_first_reads(bench, cluster)


ROWS = {"first-read": first_read}
