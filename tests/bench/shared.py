"""Shared mounts on two caches of a volume in a bucket, beside two JuiceFS clients on the same MinIO. bucket.py says what they need."""
import compileall
import concurrent.futures
import contextlib
import os
import shutil
import subprocess
import sys
import sysconfig

import remora
from bucket import JuiceFs, bucket_cluster, can_run_juicefs, remora_mounts
from measure import GIB, Latency, Speed
from mounted import read_blocks
from yardsticks import make_file

SMALL = 4 << 10
DIRECTORIES = 16
PACKAGES = ["asyncio", "concurrent", "email", "http", "json", "logging", "urllib"]  # of the standard library
IMPORTS = "asyncio, email.message, http.client, json, logging.handlers, urllib.request"


class Sides:
    """`ours` and `theirs` each have two mounts: the writer's and the reader's."""

    def __init__(self, stack, server, *options):
        cluster = stack.enter_context(bucket_cluster(server))
        caches, self.ours = stack.enter_context(remora_mounts(cluster, 2, "--shared", *options))
        juicefs = JuiceFs(stack, server, cluster.directory)
        self.theirs = [stack.enter_context(juicefs.mounted()) for _ in range(2)]
        self.nodes = [cluster[1], *caches]

    def compare(self, work, prepare):
        """prepare(writer, reader, i) is a context manager that gives the function to measure."""
        for i in work.pairs():
            with prepare(*self.ours, i) as act, work.ours(*self.nodes):
                act()
            with prepare(*self.theirs, i) as act, work.yardstick("JuiceFS"):
                act()


def close_to_readable(bench, sides, size, what):
    @contextlib.contextmanager
    def prepare(writer, reader, i):
        def close_and_read():
            file.close()
            with open(f"{reader}/{size}-{i}", "rb") as copy:
                assert copy.read() == data

        data = os.urandom(size)
        with open(f"{writer}/{size}-{i}", "wb", buffering=0) as file:
            file.write(data)
            yield close_and_read

    with bench.work(f"shared: close to readable elsewhere, {what}", Speed(1), pairs=bench.scaled(100)) as work:
        sides.compare(work, prepare)


def create_small(bench, sides, threads, count, goal):
    def fill(directory):
        for n in range(count):
            with open(f"{directory}/{n}", "wb", buffering=0) as file:
                file.write(os.urandom(SMALL))

    @contextlib.contextmanager
    def prepare(writer, reader, i):
        names = [f"small-{threads}-{i}-{thread}" for thread in range(threads)]
        for name in names:
            os.mkdir(f"{writer}/{name}")
        with concurrent.futures.ThreadPoolExecutor(threads) as pool:
            yield lambda: list(pool.map(fill, [f"{writer}/{name}" for name in names]))
        assert all(len(os.listdir(f"{reader}/{name}")) == count for name in names)

    where = "one thread" if threads == 1 else f"{threads} directories"
    with bench.work(f"shared: {threads * count} files of 4 KiB, {where}", goal, count=threads * count) as work:
        sides.compare(work, prepare)


def stat_deep(bench, sides, goal=None):
    """JuiceFS answers from the kernel's cache for a second by default, whereas a shared mount does so only with a cache time."""
    count, name = bench.scaled(200), "a/b/c/file"
    for writer, _ in sides.ours, sides.theirs:
        os.makedirs(os.path.dirname(f"{writer}/{name}"))
        make_file(f"{writer}/{name}", SMALL)
    with bench.work(f"shared: {count} × stat, four components", goal, count=count) as work:
        sides.compare(work, lambda _, reader, i: contextlib.nullcontext(lambda: [os.stat(f"{reader}/{name}") for _ in range(count)]))


def import_packages(bench, sides, goal=None):
    def run(_writer, reader, _i):
        program = f"import sys; sys.path.insert(0, sys.argv[1]); import {IMPORTS}; assert json.__file__.startswith(sys.argv[1])"
        return contextlib.nullcontext(lambda: subprocess.run([sys.executable, "-I", "-S", "-B", "-c", program, f"{reader}/lib"], check=True))

    for writer, _ in sides.ours, sides.theirs:
        for package in PACKAGES:
            shutil.copytree(f"{sysconfig.get_path('stdlib')}/{package}", f"{writer}/lib/{package}", ignore=shutil.ignore_patterns("__pycache__"))
        compileall.compile_dir(f"{writer}/lib", quiet=1)
    with bench.work("shared: a Python import of seven packages", goal) as work:
        sides.compare(work, run)


def juicefs_shared(bench):
    """shared mounts beside JuiceFS on the same MinIO: from close to readable elsewhere, small files, stat, and a Python import"""
    import buckets
    if not can_run_juicefs():
        return
    with buckets.Minio() as server, contextlib.ExitStack() as stack:
        sides = Sides(stack, server)
        close_to_readable(bench, sides, SMALL, "4 KiB")
        close_to_readable(bench, sides, 1 << 20, "1 MiB")
        create_small(bench, sides, 1, bench.scaled(200), Speed(1))
        create_small(bench, sides, DIRECTORIES, bench.scaled(40), Speed(2))
        stat_deep(bench, sides)
        import_packages(bench, sides)


def juicefs_cached(bench):
    """shared mounts with a cache time of 1 s beside JuiceFS, which has the same: stat, and a Python import"""
    import buckets
    if not can_run_juicefs():
        return
    with buckets.Minio() as server, contextlib.ExitStack() as stack:
        sides = Sides(stack, server, "--cache-time", "1s")
        stat_deep(bench, sides, Latency(1.2))
        import_packages(bench, sides, Latency(1.2))


def read_shared(bench):
    """a cached file of 1 GiB in a shared mount, beside another writable mount"""
    size = bench.scaled(GIB)
    with remora.Alone() as node, contextlib.ExitStack() as stack:
        node.cli("volume", "create", "v")
        node.cli("put", "v", make_file(f"{node.directory}/f", size), "/f")
        shared, other = f"{node.directory}/shared", f"{node.directory}/other"
        for top, options in (shared, ["--shared"]), (other, []):
            node.cli("mount", "v", top, *options)
            stack.callback(subprocess.run, ["umount", "-l", top], check=False)
            read_blocks(f"{top}/f")
        with bench.work("shared: read of a large cached file", Speed(0.95), size=size) as work:
            for _ in work.pairs():
                with work.ours(node):
                    read_blocks(f"{shared}/f")
                with work.yardstick("a default mount", node):
                    read_blocks(f"{other}/f")


ROWS = {"juicefs-shared": juicefs_shared, "juicefs-cached": juicefs_cached, "read-shared": read_shared}
