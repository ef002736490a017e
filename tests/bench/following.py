"""Rows of mounts that follow, and of watches."""
import os
import subprocess
import time

import remora
from measure import Within
from three_nodes import on_disk

POLL_S = 0.0002
PAUSE_S = 0.03  # between commits, so that each one finds the mount at rest


def wait_until(condition):
    deadline = time.monotonic() + 10
    while not condition():
        assert time.monotonic() < deadline, "the commit does not appear"
        time.sleep(POLL_S)


def follow(bench):
    """from the start of a small commit until a following mount on a cache shows it, an open file there has grown, and a watch reports it"""
    with on_disk(bench), remora.Cluster(3) as cluster:
        cache = cluster.add("cache").start()
        cache.wait_cluster()
        cluster[1].cli("volume", "create", "v")
        cluster[1].cli("put", "v", "-", "/log", input=b"")
        top = os.path.join(cluster.directory, "mounted")
        cache.cli("mount", "v", top, "--follow")
        try:
            with cluster[1].api() as writer, cache.api() as watcher, open(f"{top}/log", "rb", buffering=0) as log:
                view = writer.view("v")

                def measure(name, change, shown):
                    with bench.work(name, Within(0.05), pairs=bench.scaled(40)) as work:
                        for i in work.pairs():
                            writer.write(view, *change(i), overwrite=True)
                            time.sleep(PAUSE_S)
                            with work.ours(cache):
                                writer.commit(view)
                                shown(i)
                            writer.write(view, "other", b"%d" % i, overwrite=True)
                            time.sleep(PAUSE_S)
                            with work.yardstick("the commit alone", cache):
                                writer.commit(view)

                def watch(_):
                    reply = watcher.call("volume.watch", name="v", path="watched", cursor=cursors[-1])
                    assert reply["changes"]
                    cursors.append(reply["cursor"])

                measure("commit until a following mount shows it", lambda i: (f"file-{i}", b"%100d" % i),
                        lambda i: wait_until(lambda: os.path.exists(f"{top}/file-{i}")))
                measure("commit until an open file has grown", lambda i: ("log", b"x" * 100 * (i + 1)), lambda _: wait_until(log.read))
                cursors = [watcher.call("volume.watch", name="v", path="watched")["cursor"]]
                measure("commit until a watch reports it", lambda i: ("watched", b"%100d" % i), watch)
        finally:
            subprocess.run(["umount", "-l", top], check=False)


ROWS = {"follow": follow}
