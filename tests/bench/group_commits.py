"""Rows of group commits."""
import contextlib
import time

import remora
from measure import Latency
from three_nodes import on_disk

WAITING_S = 0.05  # between the arrival of the other members and that of the last one


def group_commit(bench, size):
    """Each member is on a node of its own, and the first three nodes are the voters. The members take turns at being the last one, and
    that member also makes the single commit. The time ends when all members have their answer, which includes their reload."""
    with on_disk(bench), remora.Cluster(3) as cluster, contextlib.ExitStack() as stack:
        for i in range(3, size):
            cluster.add(f"n{i + 1}").start().wait_cluster()
        cluster[1].cli("volume", "create", "v")
        members = [(api, api.view("v")) for api in [stack.enter_context(node.api()) for node in cluster.nodes]]

        def arrive(rank, step):
            api, view = members[rank]
            return api, api.send("view.group_commit", view=view, group=f"step-{step}", size=size, rank=rank)

        with bench.work(f"group commit of {size} members, on disk", Latency(5), pairs=bench.scaled(8 * size)) as work:
            for step in work.pairs():
                last = step % size
                for rank, (api, view) in enumerate(members):
                    api.write(view, f"step-{step}/{rank}", b"%100d" % step)
                calls = [arrive(rank, step) for rank in range(size) if rank != last]
                time.sleep(WAITING_S)
                with work.ours(*cluster.nodes):
                    results = [api.wait(call) for api, call in [*calls, arrive(last, step)]]
                assert {result["paths"] for result in results} == {size + 1}
                api, view = members[last]
                api.write(view, f"single-{step}/file", b"%100d" % step)
                time.sleep(WAITING_S)
                with work.yardstick("a single commit", *cluster.nodes):
                    api.commit(view)


def group_commits(bench):
    """a group commit of one small file per member from the last member's arrival, beside a single commit; 3 and 8 members"""
    for size in (3, 8):
        group_commit(bench, size)


ROWS = {"group-commit": group_commits}
