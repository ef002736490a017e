"""Rows of checkpoint rotation on voters that are full of history."""
import os
import statistics
import time

import remora
import rotation

SIZE = 30 << 20
SLOWEST_MAX = 3  # times the median


def rotate(bench, way, has_idle_mount):
    """The writer is a cache. A refusal ends the benchmark with an error."""
    cluster = remora.Cluster(3, arguments=["--capacity", "250M"])
    trainer, server = cluster.add("trainer", "--cache-size", "250M"), cluster.add("server")
    with cluster:
        trainer.cli("volume", "create", "v")
        saver = way(trainer, cluster.directory)
        took = []
        for step in range(max(10, bench.scaled(100))):
            saver.prepare(SIZE)
            began = time.monotonic()
            saver.save(step)
            took.append(time.monotonic() - began)
            if step == 0 and has_idle_mount:
                os.mkdir(idle := os.path.join(cluster.directory, "idle"))
                server.cli("mount", "v", idle)
        median, with_space = statistics.median(took), statistics.median(took[rotation.KEEP:8])
        bench.add({"work": f"rotation by {'mount' if way is rotation.ByMount else 'put'}{', an idle mount' if has_idle_mount else ''}",
                   "measured": f"slowest {max(took) / median:.1f} × the median of {median * 1000:.0f} ms; "
                               f"{with_space * 1000:.0f} ms before the voters were full",
                   "goal": f"≤ {SLOWEST_MAX} ×", "met": max(took) <= SLOWEST_MAX * median})


def by_put(bench):
    """100 checkpoints of 30 MiB, of which three are kept, on voters with --capacity 250M: put and rm"""
    rotate(bench, rotation.ByPut, False)


def by_put_beside_idle_mount(bench):
    """the same, while an idle mount on another node shows the first checkpoint"""
    rotate(bench, rotation.ByPut, True)


def by_mount(bench):
    """the same rotation through a mount that is never reloaded"""
    rotate(bench, rotation.ByMount, False)


def by_mount_beside_idle_mount(bench):
    """the same, while an idle mount on another node shows the first checkpoint"""
    rotate(bench, rotation.ByMount, True)


ROWS = {"rotation-put": by_put, "rotation-put-idle": by_put_beside_idle_mount,
        "rotation-mount": by_mount, "rotation-mount-idle": by_mount_beside_idle_mount}
