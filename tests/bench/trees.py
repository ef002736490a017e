"""Rows of commands on whole trees."""
import os
import subprocess

import remora
from committing import fill, write
from measure import Within

FILES = 100000
SIZE = 300  # of a file: too large to be stored in its entry


def make_local_tree(directory, n):
    for i in range(n):
        if i % 100 == 0:
            os.makedirs(f"{directory}/d{i // 100}")
        with open(f"{directory}/d{i // 100}/file{i}", "wb") as file:
            file.write(b"%*d" % (SIZE, i))


def trees(bench):
    """`volume clone`, `tag`, and `diff` of one change between two tags: 100,000 files, three voters; beside `cp -al` and `find`"""
    n = bench.scaled(FILES)
    with remora.Cluster(3) as cluster:
        node, local = cluster[1], os.path.join(cluster.directory, "local")
        node.cli("volume", "create", "v")
        fill(node, "v", n, data=lambda i: b"%*d" % (SIZE, i))
        make_local_tree(local, n)
        for name, command in (("volume clone", ("volume", "clone", "v")), ("tag", ("tag", "v"))):
            with bench.work(f"{name} of {n:,} files, three voters", Within(2), count=n) as work:
                for i in work.pairs():
                    write(node, "v", {"d0/changed": b"%d" % i})
                    for other in cluster.nodes:  # The nodes have applied the previous commit.
                        other.cli("volume", "info", "v")
                    with work.ours(*cluster.nodes):
                        node.cli(*command, f"copy{i}")
                    with work.yardstick("cp -al"):
                        subprocess.run(["cp", "-al", local, f"{local}-{command[0]}{i}"], check=True)
        write(node, "v", {"d0/changed": b"last"})
        node.cli("tag", "v", "last")
        with bench.work(f"diff of one change among {n:,} files", Within(0.2), count=n) as work:
            for _ in work.pairs():
                with work.ours(node):
                    assert node.cli("diff", "v@copy0", "v@last").stdout == b"M d0/changed\n"
                with work.yardstick("find"):
                    subprocess.run(["find", local, f"{local}-tag0", "-size", "0"], check=True)


ROWS = {"trees": trees}
