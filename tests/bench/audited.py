"""The cost of the audit log: the same work on two clusters, of which one audits its volume."""
import contextlib
import os
import subprocess

import remora
from measure import Speed
from three_nodes import on_disk
from yardsticks import make_files

SIZE = 4096
GOAL = Speed(1 / 1.1)


def read_all(top, count):
    for i in range(count):
        fd = os.open(f"{top}/d{i // 1000}/f{i}", os.O_RDONLY)
        os.read(fd, SIZE)
        os.close(fd)


def start_cluster(stack, *options):
    cluster = remora.Cluster(1)
    cluster.add("cache")
    stack.enter_context(cluster)[1].cli("volume", "create", "v", *options)
    return cluster


def audit(bench):
    """10,000 files of 4 KiB on the disk, with and without the audit log"""
    count = bench.scaled(10_000)

    def compare(name, act):
        with bench.work(f"audited: {name}", GOAL, count=count) as work:
            for i in work.pairs():
                for cluster in (audited, plain) if i % 2 else (plain, audited):
                    os.sync()
                    with work.ours(*cluster.nodes) if cluster is audited else work.yardstick("not audited", *cluster.nodes):
                        act(cluster, i)

    with on_disk(bench), contextlib.ExitStack() as stack:
        audited, plain = start_cluster(stack, "--audit"), start_cluster(stack)
        sources = [make_files(f"{plain.directory}/source{i}", count, SIZE) for i in range(bench.options.pairs)]
        compare("put", lambda cluster, i: cluster[1].cli("put", "v", sources[i], f"/{i}"))
        compare("get", lambda cluster, i: cluster[1].cli("get", "v", f"/{i}", f"{cluster.directory}/got{i}"))
        for cluster in audited, plain:
            cluster[2].cli("ls", "v")
            for name, *options in ("rw", "--commit", "manual"), ("ro", "--read-only"):
                cluster[1].cli("mount", "v", f"{cluster.directory}/{name}", *options)
                stack.callback(subprocess.run, ["umount", "-l", f"{cluster.directory}/{name}"])
        compare("warm from a peer", lambda cluster, i: cluster[2].cli("warm", "v", f"/{i}", "--wait"))
        for name in "first read in a read-only mount", "cached read in a read-only mount":
            compare(name, lambda cluster, i: read_all(f"{cluster.directory}/ro/{i}", count))
        compare("create in a mount", lambda cluster, i: make_files(f"{cluster.directory}/rw/new{i}", count, SIZE))


ROWS = {"audit": audit}
