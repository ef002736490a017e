"""Rows of what a read-only mount costs a program that loads weights or small files."""
import contextlib
import ctypes
import json
import os
import pathlib
import random
import shutil
import statistics
import struct
import subprocess
import sys
import time

import remora
from measure import CORES, GIB, Speed, children_s, process_s
from mounted import read_blocks, touch_memory
from mounting import mounted
from three_nodes import PROGRAMS, on_disk, program
from yardsticks import make_file

TENSOR = 8 << 20
MODEL = "model.safetensors"

# For each path on its input, it copies all tensors into one buffer, as for an upload to a GPU, and prints its CPU time.
LOADER = f"""
import sys, time, safetensors, torch
torch.set_num_threads(1)
buffer = torch.ones({TENSOR}, dtype=torch.uint8)
for line in sys.stdin:
    began = time.process_time()
    with safetensors.safe_open(line.strip(), "pt") as model:
        for name in model.keys():
            buffer.copy_(model.get_tensor(name))
    del model
    print(time.process_time() - began, flush=True)
"""


def make_model(path, size):
    """It is written in blocks of 1 MiB, as a node writes, so that both copies get the same size of folios."""
    tensors = {f"layer{i:05}": {"dtype": "U8", "shape": [TENSOR], "data_offsets": [i * TENSOR, (i + 1) * TENSOR]} for i in range(size // TENSOR)}
    header = json.dumps(tensors).encode()
    header += b" " * (-len(header) % 8)
    with open(path, "wb", buffering=0) as file:
        for left in range(8 + len(header) + len(tensors) * TENSOR, 0, -(1 << 20)):
            file.write(os.urandom(min(left, 1 << 20)))
        os.pwrite(file.fileno(), struct.pack("<Q", len(header)) + header, 0)
        os.fsync(file.fileno())
    return path


@contextlib.contextmanager
def published_model(bench, size):
    with on_disk(bench), remora.Cluster(1) as cluster:
        source = make_model(os.path.join(cluster.directory, MODEL), size)
        cluster[1].cli("volume", "create", "v")
        for name in MODEL, "other":
            cluster[1].cli("put", "v", source, name)
        cluster[1].cli("tag", "v", "live")
        yield cluster, source


@contextlib.contextmanager
def empty_cache(cluster, *options):
    cache = cluster.add(f"cache{time.monotonic_ns()}").start()
    cache.wait_cluster()
    with mounted(cache, "v@live", *options) as top:
        touch_memory(cluster.directory, os.path.getsize(f"{top}/{MODEL}"))
        yield cache, top
    cache.stop()
    shutil.rmtree(cache.data)


def cached_bytes(file):
    counts = (ctypes.c_uint64 * 5)()
    ctypes.CDLL(None).syscall(451, file.fileno(), (ctypes.c_uint64 * 2)(), counts, 0)  # cachestat(2)
    return counts[0] * os.sysconf("SC_PAGESIZE")


def add_ratio(bench, name, ratios, goal):
    ratio = statistics.median(ratios)
    bench.add({"work": name, "measured": f"{ratio:.2f}×", "goal": f"≤ {goal:g}×", "met": ratio <= goal})


def load_safetensors(bench):
    """the CPU time of the safetensors loader for 1 GiB, beside a local file; REMORA_TORCH names a Python with torch and safetensors"""
    def load(path):
        print(path, file=loader.stdin, flush=True)
        return float(loader.stdout.readline())

    python, size = os.environ.get("REMORA_TORCH"), bench.scaled(GIB)
    if python is None:
        print("load-safetensors is skipped: set REMORA_TORCH", file=sys.stderr)
        return
    with published_model(bench, size) as (cluster, source), \
            subprocess.Popen([python, "-c", LOADER], stdin=subprocess.PIPE, stdout=subprocess.PIPE, text=True) as loader:
        for name, option in ("in a following mount", "--follow=warm"), ("cold with --preload", "--preload"):
            ratios, copies = [], []
            load(source)
            for _ in range(bench.options.pairs):
                with empty_cache(cluster, option) as (cache, top):
                    path = f"{top}/@current/{MODEL}"
                    if option != "--preload":
                        cache.cli("warm", "v@live", "--wait")
                    with open(path, "rb") as shown:  # A later open could drop the pages before they are counted.
                        ours = load(path)
                        with open(max(pathlib.Path(cache.data, "contents").rglob("*"), key=os.path.getsize), "rb") as stored:
                            copies.append((cached_bytes(shown) + cached_bytes(stored)) / size)
                load(source)
                ratios.append(ours / load(source))
            add_ratio(bench, f"safetensors {name}, CPU time", ratios, 1.2)
            add_ratio(bench, "its copies in the page cache", copies, 1.05)


def read_s(path):
    began = time.thread_time()
    read_blocks(path)
    return time.thread_time() - began


def bare_s(source):
    """The CPU time of the bare pipeline's receiving side, and of a read of the result."""
    target = f"{source}.received"
    touch_memory(os.path.dirname(source), os.path.getsize(source))
    began = children_s()
    senders = float(program("bench_pipeline", CORES, source, target))
    spent = children_s() - began - senders + read_s(target)
    os.remove(target)
    return spent


def cold_read_cost(bench):
    """the CPU time of a program and its node for a cold read of 1 GiB from a peer, beside the bare pipeline and a local read"""
    cases = [("a model, --preload", MODEL, ["--preload"], 1.2), ("a model", MODEL, [], 1.4), ("another file", "other", [], 1.4)]
    ratios = {case[0]: [] for case in cases}
    with published_model(bench, bench.scaled(GIB)) as (cluster, source):
        for _ in range(bench.options.pairs):
            bare = bare_s(source)
            for name, file, options, _ in cases:
                with empty_cache(cluster, *options) as (cache, top):
                    began = process_s(cache)
                    spent = read_s(f"{top}/{file}")
                    cache.cli("warm", "v@live", "--wait")  # The baseline includes the sync too.
                    ratios[name].append((spent + process_s(cache) - began) / bare)
    for name, _, _, goal in cases:
        add_ratio(bench, f"cold read of {name}, CPU time", ratios[name], goal)


@contextlib.contextmanager
def minimal_fuse(path):
    os.mkdir(path)
    with subprocess.Popen([os.path.join(PROGRAMS, "bench_minimal_fuse"), path, str(min(max(CORES, 2), 8))]):  # as many threads as a mount
        try:
            remora.wait_for("the minimal server", lambda: os.path.ismount(path))
            yield path
        finally:
            subprocess.run(["umount", "-l", path], check=False)


def cached_small_files(bench):
    """20,000 files of 4 KiB that the kernel has cached, in a read-only mount, beside a minimal FUSE server"""
    def scan(directory):
        for name in names:
            fd = os.open(f"{directory}/{name}", os.O_RDONLY)
            assert os.fstat(fd).st_size == len(os.read(fd, 65536)) == 4096
            os.close(fd)

    count = bench.scaled(20_000)
    names = random.Random(1).sample(range(count), count)
    with on_disk(bench), remora.Alone() as node, minimal_fuse(f"{node.directory}/minimal") as minimal:
        os.mkdir(source := f"{node.directory}/files")
        for name in names:
            make_file(f"{source}/{name}", 4096)
        node.cli("volume", "create", "v")
        node.cli("put", "v", source, "/files")
        with mounted(node, "v:files", "--read-only") as top, bench.work("cached files of 4 KiB, read-only", Speed(0.8), count=count) as work:
            for directory in [top, minimal] * 2:
                scan(directory)
            for _ in work.pairs():
                with work.ours(node):
                    scan(top)
                with work.yardstick("a minimal FUSE server"):
                    scan(minimal)


ROWS = {"load-safetensors": load_safetensors, "cold-read-cost": cold_read_cost, "cached-small-files": cached_small_files}
