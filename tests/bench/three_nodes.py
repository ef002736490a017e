"""Rows of three voters on one machine, and of what goes from node to node."""
import contextlib
import os
import shutil
import subprocess
import sys
import tempfile
import time

import gluster
import remora
from measure import CORES, GIB, Latency, Rate, Speed, SpeedAndCost, Within, process_s
from one_node import fill
from warm_memory import WarmMemory
from yardsticks import append_and_sync, cool, copy, hash_on_one_core, make_file, make_files, remove

PROGRAMS = os.path.join(os.path.dirname(os.environ["REMORA"]), "..", "tests")
COMMITTERS = 200
SETTLE_S = 15  # after the last commit, until its syncs and news have passed
IDLE_S = 60
IDLE_PERCENT = 0.2


def program(name, *arguments):
    """One of tests/bench/*.c. Returns its output."""
    return subprocess.check_output([os.path.join(PROGRAMS, name), *map(str, arguments)])


@contextlib.contextmanager
def on_disk(bench):
    before, tempfile.tempdir = tempfile.tempdir, bench.options.disk
    try:
        yield
    finally:
        tempfile.tempdir = before


def get_far(bench, name, goal, *arguments):
    """A cache that was empty gets one file from the only node that has it."""
    size = bench.scaled(GIB)
    plain = "--data-plain" in arguments
    with remora.Cluster(1, arguments=arguments) as cluster, bench.work(name, goal, size=size) as work:
        cluster[1].cli("volume", "create", "v")
        source = make_file(os.path.join(cluster.directory, "source"), size)
        cluster[1].cli("put", "v", source, "/file")  # once: a version for each pair would not fit into memory at 4 GiB
        for i in work.pairs():
            cache = cluster.add(f"cache{i}", *arguments).start()
            cache.wait_cluster()
            with cache.api() as api:
                view = api.view("v")
                cool(0)
                with contextlib.closing(WarmMemory(size, cluster.directory)), work.ours(cluster[1], cache):
                    api.call("fs.fetch", view=view, path="file")
            with work.yardstick("a pair of sockets" if plain else "a pair of CURVE sockets"):
                program("bench_socket_pair", size >> 20, *([] if plain else ["curve"]))
            if plain:
                with work.yardstick("SHA-256"):
                    hash_on_one_core(source)
            cache.stop()
            shutil.rmtree(cache.data)


def get_far_curve(bench):
    """a file of 1 GiB from another node into a cache, encrypted"""
    get_far(bench, "get of a large file from another node", Speed(1.0))


def get_far_plain(bench):
    """the same with --data-plain"""
    get_far(bench, "get of a large file from another node, plain", Speed(0.4), "--data-plain")


def warm(size, directory):
    """Half a second's worth is freed ahead, because the thread that frees memory competes with the transfer for a CPU."""
    return contextlib.closing(WarmMemory(size, directory, ahead=GIB // 2))


def transfer(bench):
    """a file of 2 GiB from one node to another until it is durable, beside the bare pipeline"""
    size = bench.scaled(2 * GIB)
    with remora.Cluster(1) as cluster, bench.work("transfer of a large file", SpeedAndCost(0.85, 1.2), size=size) as work:
        cluster[1].cli("volume", "create", "v")
        source, target = make_file(os.path.join(cluster.directory, "source"), size), os.path.join(cluster.directory, "target")
        cluster[1].cli("put", "v", source, "/file")
        for i in work.pairs():
            cache = cluster.add(f"cache{i}").start()
            cache.wait_cluster()
            with cache.api() as api:
                view = api.view("v")
                with warm(size, cluster.directory), work.ours(cluster[1], cache):
                    api.call("fs.fetch", view=view, path="file")  # It returns once the data is synced.
            cache.stop()
            shutil.rmtree(cache.data)
            with warm(size, cluster.directory), work.yardstick("the bare pipeline"):
                program("bench_pipeline", CORES, source, target)
            os.remove(target)


def replicate(bench):
    """a put of 1 GiB on a cache until all three voters have it, beside a local copy and three bare pipelines"""
    size = bench.scaled(GIB)
    with remora.scratch() as directory, bench.work("put of a large file, three voters", SpeedAndCost(0.85, 1.2), size=size) as work:
        source = make_file(os.path.join(directory, "source"), size)
        copy_path, *targets = (os.path.join(directory, f"target{i}") for i in range(4))
        for _ in work.pairs():
            with remora.Cluster(3) as cluster:
                voters, writer = list(cluster.nodes), cluster.add("writer").start()
                writer.wait_cluster()
                writer.cli("volume", "create", "v")
                with warm(4 * size, directory), work.ours(*cluster.nodes):
                    writer.cli("put", "v", source, "/file")
                    for voter in voters:
                        with voter.api() as api:
                            api.call("fs.fetch", view=api.view("v"), path="file")
            with warm(4 * size, directory), work.yardstick("a copy and three bare pipelines"):
                program("bench_pipeline", "--copy", CORES, source, copy_path)
                program("bench_pipeline", CORES, copy_path, *targets)
            remove(copy_path, *targets)


def commit_small(bench):
    """a small file committed through the API by one of three voters, on the disk"""
    with on_disk(bench), remora.Cluster(3) as cluster, cluster[1].api() as api:
        api.call("volume.create", name="v")
        view = api.view("v")
        with bench.work("small commit, three voters, on disk", Latency(8, 40), pairs=bench.scaled(1000)) as work:
            for i in work.pairs():
                api.write(view, f"f{i % 100}", b"x" * 100)
                with work.ours(*cluster.nodes):
                    api.commit(view)
                with work.yardstick("append 4 KiB, fdatasync"):
                    append_and_sync(os.path.join(cluster.directory, "raw"))


def commit_many(bench):
    """200 programs that put and commit small files at the same time, over three voters"""
    count = bench.scaled(20_000)
    with remora.Cluster(3) as cluster:
        cluster[1].cli("volume", "create", "v")
        with bench.work(f"small commits by {COMMITTERS} programs, three voters", Rate(2000), count=count) as work:
            for _ in work.pairs():
                with work.ours(*cluster.nodes):
                    program("bench_committers", count, COMMITTERS, "v", *(node.socket for node in cluster.nodes))


def reload(bench):
    """from the beginning of a commit until a reload on another node shows it"""
    with remora.Cluster(3) as cluster, cluster[1].api() as writer, cluster[3].api() as reader:
        writer.call("volume.create", name="v")
        writes, reads = writer.view("v"), reader.view("v")
        with bench.work("commit to visible on another node", Within(0.01), pairs=bench.scaled(1000)) as work:
            for i in work.pairs():
                writer.write(writes, "f", b"%d" % i)
                with work.ours(*cluster.nodes):
                    writer.commit(writes)
                    reader.reload(reads)
                assert reader.read(reads, "f") == b"%d" % i


def put_small(bench):
    """100,000 files of 4 KiB into three voters"""
    count = bench.scaled(100_000)
    with remora.scratch() as directory, bench.work("put of files of 4 KiB, three voters", Rate(3000), count=count) as work:
        source = make_files(os.path.join(directory, "source"), count, 4096)
        for i in work.pairs():
            with remora.Cluster(3) as cluster:
                cluster[1].cli("volume", "create", "v")
                with work.ours(*cluster.nodes):
                    cluster[1].cli("put", "v", source, "/t")
            with work.yardstick("cp -r"):
                copy(source, os.path.join(directory, f"copy{i}"))


def beside_gluster(bench, name, goal, make, synced, **unit):
    """Each time something new, into three voters and into a mounted volume of three replicas, all on one disk."""
    if not gluster.is_installed():
        print(f"{name}: left out, as GlusterFS is not installed, or this is not root", file=sys.stderr)
        return
    with on_disk(bench), remora.Cluster(3) as cluster, gluster.mounted(os.path.join(cluster.directory, "gluster")) as mount:
        cluster[1].cli("volume", "create", "v")
        with bench.work(name, goal, **unit) as work:
            for i in work.pairs():
                source = make(os.path.join(cluster.directory, f"source{i}"))
                os.sync()
                with work.ours(*cluster.nodes):
                    cluster[1].cli("put", "v", source, f"/t{i}")
                os.sync()
                with work.yardstick("GlusterFS", servers_s=gluster.servers_s):
                    copy(source, os.path.join(mount, f"t{i}"))
                    if synced:
                        subprocess.run(["sync", os.path.join(mount, f"t{i}")], check=True)


def large_beside_gluster(bench):
    """a file of 1 GiB into three voters on one disk, beside GlusterFS with as many replicas"""
    size = bench.scaled(GIB)
    beside_gluster(bench, "put of a large file, three voters, on disk", Speed(1), lambda path: make_file(path, size), True, size=size)


def small_beside_gluster(bench):
    """1,000 files of 4 KiB likewise; ours are synced, those of GlusterFS are not"""
    count = bench.scaled(1000)
    beside_gluster(bench, "put of some files of 4 KiB, three voters, on disk", Speed(5), lambda path: make_files(path, count, 4096), False,
                   count=count)


def newcomer(bench):
    """a node that joins has all metadata of 1,000,000 files"""
    with remora.Cluster(3) as cluster:
        fill(cluster[1], "v", bench.scaled(1_000_000))
        with bench.work("metadata of many files, to a node that joins", Within(20)) as work:
            for i in work.pairs():
                node = cluster.add(f"new{i}").start()
                node.wait_cluster()
                with work.ours(*cluster.nodes), node.api(timeout=600) as api:
                    api.call("volume.info", name="v", reload=True)
        bench.memory("memory of who joined last", node, 300)


def idle(bench):
    """CPU time of three founders with five volumes, and of a cache, while they are idle"""
    with remora.Cluster(3) as cluster:
        nodes = {f"founder {i}": cluster[i] for i in (1, 2, 3)} | {"cache": cluster.add("cache").start()}
        nodes["cache"].wait_cluster()
        for i in range(5):
            cluster[1].cli("volume", "create", f"v{i}")
            cluster[1].cli("put", f"v{i}", "-", "/file", input=bytes([i]) * (2 << 20))
            nodes["cache"].cli("warm", f"v{i}", "--wait")
        time.sleep(SETTLE_S)
        before, began = {name: process_s(node) for name, node in nodes.items()}, time.perf_counter()
        time.sleep(bench.scaled(IDLE_S))
        for name, node in nodes.items():
            percent = 100 * (process_s(node) - before[name]) / (time.perf_counter() - began)
            bench.add({"work": f"idle: {name}", "measured": f"{percent:.2f} % of a core", "goal": f"≤ {IDLE_PERCENT} %",
                       "met": percent <= IDLE_PERCENT})


ROWS = {"get-far": get_far_curve, "get-far-plain": get_far_plain, "transfer": transfer, "replicate": replicate,
        "commit-small": commit_small, "commit-many": commit_many,
        "reload": reload, "put-small-three": put_small, "gluster-large": large_beside_gluster, "gluster-small": small_beside_gluster,
        "newcomer": newcomer, "idle": idle}
