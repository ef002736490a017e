"""What a cluster spends on many small volumes."""
import remora
from measure import process_s

FEW, MANY = 200, 2000
GROWTH_MAX = 12
VOLUME_BYTES = 50_000  # docs/reference/limits.md


def cpu_s(cluster):
    return sum(process_s(node) for node in cluster.nodes)


def measure_volumes(volumes):
    """Returns the CPU seconds of three voters for creating the volumes and for a restart, and the bytes of memory per volume."""
    with remora.Cluster(3) as cluster:
        before_s, before_bytes = cpu_s(cluster), cluster[2].anonymous()
        with cluster[1].api() as api:
            for i in range(volumes):
                api.call("volume.create", name=f"v{i}")
                view = api.view(f"v{i}")
                api.write(view, "file", b"%1000d" % i)
                api.commit(view)
                api.call("view.close", view=view)
        creating_s, grown_bytes = cpu_s(cluster) - before_s, cluster[2].anonymous() - before_bytes
        for node in cluster.nodes:
            node.stop()
        cluster.start()
        cluster[1].cli("wait", "--redundant", "--timeout", "600")
        return creating_s, cpu_s(cluster), max(grown_bytes, cluster[2].anonymous() - before_bytes) / volumes


def many_volumes(bench):
    """three voters get 200 and 2,000 volumes with one commit each, and restart together"""
    few, many = bench.scaled(FEW), bench.scaled(MANY)
    *few_times, _ = measure_volumes(few)
    *many_times, volume_bytes = measure_volumes(many)
    for work, few_s, many_s in zip(("creating", "restarting with"), few_times, many_times):
        bench.add({"work": f"CPU time for {work} {many:,} volumes, against {few:,}", "goal": f"≤ {GROWTH_MAX} ×",
                   "met": many_s <= GROWTH_MAX * few_s, "measured": f"{many_s:.2f} s / {few_s:.2f} s = {many_s / few_s:.1f} ×"})
    bench.add({"work": "memory of a voter per volume", "measured": f"{volume_bytes / 1000:.0f} KB", "goal": f"≤ {VOLUME_BYTES // 1000} KB",
               "met": volume_bytes <= VOLUME_BYTES})


ROWS = {"many-volumes": many_volumes}
