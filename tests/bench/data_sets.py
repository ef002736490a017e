"""Rows of data sets that only a peer has: many small files beside one large file of the same total size, and sparse reads. The stores are on
the disk."""
import contextlib
import os
import random
import shutil
import subprocess
import sys

import remora
from long_link import long_link
from measure import Latency, Speed, process_s
from mounted import read_blocks, touch_memory
from one_node import settle
from three_nodes import on_disk
from yardsticks import make_file

COMMIT_FILES = 50_000
MESSAGE_BYTES = 900_000
COLUMNS = 20
ROW_GROUP_ROWS = 1 << 20  # pyarrow's default
PACKAGE = os.path.join(os.path.dirname(os.path.abspath(__file__)), "..", "..", "node", "python", "src")


class Peers:
    """A voter with the volume `v`, and empty caches that read from it. ends: of a long link, or None for loopback."""

    def __init__(self, directory, ends):
        self.directory, self.ends = directory, ends or (None, None)
        self.key, self.top = os.path.join(directory, "key"), os.path.join(directory, "mounted")
        remora.run("keygen", self.key, check=True)
        self.voter = self.start("voter", self.ends[0], None)
        self.voter.cli("volume", "create", "v")

    def start(self, name, end, voter):
        node = remora.Node(self.directory, name, remora.free_ports(1)[0], ["--key", self.key])
        if end is not None:
            node.endpoint = f"tcp://{end.address}:{node.port}"
        node.arguments += ["--join", voter.endpoint] if voter else ["--join", node.endpoint, "--expect", "1", "--vote"]
        node.start(prefix=end.prefix if end else ()).wait_cluster()
        return node

    @contextlib.contextmanager
    def empty_cache(self, size, *mount):
        """A new node that has the volume's metadata and none of its data. With options for `mount`, the volume is mounted at self.top."""
        cache = self.start(f"cache{len(remora.directories[self.directory])}", self.ends[1], self.voter)
        cache.cli("ls", "v")
        try:
            if mount:
                cache.cli("mount", "v", self.top, *mount)
            settle(cache)
            os.sync()
            touch_memory(self.directory, size)
            yield cache
        finally:
            if mount:
                subprocess.run(["umount", "-l", self.top], check=False)
            cache.stop()
            shutil.rmtree(cache.data)

    def put_large(self, size):
        source = make_file(os.path.join(self.directory, "source"), size)
        self.voter.cli("put", "v", source, "/large")
        os.unlink(source)

    def put_small(self, count, size, per_directory):
        """Returns the paths."""
        paths = [f"train/class{i // per_directory}/{i}.jpg" for i in range(count)]
        step = MESSAGE_BYTES // size
        with self.voter.api() as api:
            view = api.view("v")
            for first in range(0, count, COMMIT_FILES):
                part = paths[first : first + COMMIT_FILES]
                for i in range(0, len(part), step):
                    api.call("fs.put", view=view, parents=True,
                             entries=[{"path": path, "kind": "file", "data": os.urandom(size)} for path in part[i : i + step]])
                api.commit(view)
        settle(self.voter)
        return paths


@contextlib.contextmanager
def peers_on_disk(bench, round_trip_s=0):
    with on_disk(bench), long_link(round_trip_s) if round_trip_s else contextlib.nullcontext() as ends, remora.scratch() as directory:
        yield Peers(directory, ends)


def read_files(top, paths):
    for path in paths:
        with open(os.path.join(top, path), "rb") as file:
            file.read()


def first_epoch(bench, name, goal, round_trip_s):
    count, size = bench.scaled(10_000), 100_000
    with peers_on_disk(bench, round_trip_s) as peers, bench.work(name, goal, count=count) as work:
        peers.put_large(count * size)
        paths = peers.put_small(count, size, per_directory=100)
        for i in work.pairs():
            random.Random(i).shuffle(paths)
            with peers.empty_cache(count * size, "--commit", "manual") as cache, work.ours(peers.voter, cache):
                read_files(peers.top, paths)
            with peers.empty_cache(count * size, "--commit", "manual") as cache:
                with work.yardstick("one file", servers_s=lambda: process_s(peers.voter) + process_s(cache)):
                    read_blocks(os.path.join(peers.top, "large"))


def epoch(bench):
    """10,000 files of 100 KB in 100 directories, read through a mount by one thread in random order"""
    first_epoch(bench, "first epoch over small files", Latency(1.5), 0)


def epoch_far(bench):
    """the same with a round trip of 10 ms (needs root)"""
    first_epoch(bench, "first epoch, round trip of 10 ms", Latency(2), 0.010)


def warm_small(bench):
    """`warm` of 1,000,000 files of 10 KB"""
    count, size = bench.scaled(1_000_000), 10_000
    with peers_on_disk(bench) as peers:
        with bench.work("warm of small files", Speed(0.5), count=count) as work:
            peers.put_large(count * size)
            peers.put_small(count, size, per_directory=1000)
            for _ in work.pairs():
                with peers.empty_cache(min(count * size, 1 << 30)) as cache, remora.Largest(cache.anonymous, every_s=0.1) as memory:
                    with work.ours(peers.voter, cache):
                        cache.cli("warm", "v", "/train", "--wait")
                with peers.empty_cache(min(count * size, 1 << 30)) as cache:
                    with work.yardstick("one file", servers_s=lambda: process_s(peers.voter) + process_s(cache)):
                        cache.cli("warm", "v", "/large", "--wait")
        megabytes = memory.value >> 20
        bench.add({"work": "peak anonymous memory of that cache", "measured": f"{megabytes} MB", "goal": "≤ 300 MB", "met": megabytes <= 300})


def write_parquet(path, size):
    """Columns of random doubles, written with pyarrow's defaults. Returns the stored bytes of each column."""
    import pyarrow
    import pyarrow.parquet

    rows = size // 8 // COLUMNS
    schema = pyarrow.schema([(f"c{i}", pyarrow.float64()) for i in range(COLUMNS)])
    with pyarrow.parquet.ParquetWriter(path, schema) as writer:
        for first in range(0, rows, ROW_GROUP_ROWS):
            n = min(ROW_GROUP_ROWS, rows - first)
            writer.write_table(pyarrow.table([pyarrow.Array.from_buffers(pyarrow.float64(), n, [None, pyarrow.py_buffer(os.urandom(8 * n))])
                                              for _ in range(COLUMNS)], schema=schema))
    metadata = pyarrow.parquet.read_metadata(path)
    return [sum(metadata.row_group(group).column(i).total_compressed_size for group in range(metadata.num_row_groups)) for i in range(COLUMNS)]


def received_bytes(node):
    with node.api() as api:
        return api.call("cluster.status")["received_bytes"]


def parquet_column(bench):
    """one column of twenty from a Parquet file of 2 GiB, through a mount and through fsspec (needs pyarrow)"""
    import pyarrow.parquet

    def mounted(cache, column, **options):
        pyarrow.parquet.read_table(os.path.join(peers.top, "table.parquet"), columns=[column], **options)

    def mapped(cache, column):
        mounted(cache, column, memory_map=True)

    def through_fsspec(cache, column):
        subprocess.run([sys.executable, "-c", "import os, pyarrow.parquet, remora.fsspec\n"
                        "files = remora.fsspec.RemoraFileSystem()\n"
                        f"pyarrow.parquet.read_table('v/table.parquet', columns=['{column}'], filesystem=files)\n"
                        "os._exit(0)"],  # pyarrow's threads can abort an interpreter that shuts down.
                       env={**os.environ, "REMORA_SOCKET": cache.socket, "PYTHONPATH": PACKAGE}, cwd="/", check=True)

    with peers_on_disk(bench) as peers:
        source = os.path.join(peers.directory, "table.parquet")
        sizes = write_parquet(source, bench.scaled(2 << 30))
        peers.voter.cli("put", "v", source, "/table.parquet")
        os.unlink(source)
        for name, read in ("a mount", mounted), ("mmap", mapped), ("fsspec", through_fsspec):
            ratios = []
            for column in 0, COLUMNS // 2:  # The first column begins like a sequential read.
                with peers.empty_cache(0, "--read-only") as cache:
                    before = received_bytes(cache)
                    read(cache, f"c{column}")
                    settle(cache)
                    ratios.append((received_bytes(cache) - before) / sizes[column])
            bench.add({"work": f"bytes fetched for a Parquet column, {name}", "measured": ", ".join(f"{ratio:.2f}×" for ratio in ratios),
                       "goal": "≤ 3×", "met": max(ratios) <= 3})


ROWS = {"epoch": epoch, "epoch-far": epoch_far, "warm-small": warm_small, "parquet-column": parquet_column}
