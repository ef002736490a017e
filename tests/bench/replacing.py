"""Rows of replacing a voter."""
import time

import remora

FEW, MANY = 100, 1000
PROBE_LIMIT_S = 3  # of the chart's readiness probe


def replace_voter(volumes):
    """Returns the seconds until a voter has left, and the seconds of the slowest of three readiness probes afterwards."""
    cluster = remora.Cluster(3)
    with cluster:
        with cluster[1].api() as api:
            for i in range(volumes):
                api.call("volume.create", name=f"v{i}")
                view = api.view(f"v{i}")
                api.write(view, "file", b"%1000d" % i)
                api.commit(view)
                api.call("view.close", view=view)
        spare = cluster.add("spare", "--vote")
        spare.start().wait_cluster()
        time.sleep(12)  # A storage node gets replicas only after 10 s.
        began = time.monotonic()
        cluster[3].cli("cluster", "leave", "--timeout", "600", timeout=3600)
        replaced_s = time.monotonic() - began
        spare.cli("wait", "--redundant")
        probes = []
        for _ in range(3):
            began = time.monotonic()
            spare.cli("wait", "--redundant")
            probes.append(time.monotonic() - began)
    return replaced_s, max(probes)


def replace(bench):
    """a voter of 100 and of 1,000 volumes with one small file each leaves the cluster; then the readiness probe of the Helm chart"""
    few, many = bench.scaled(FEW), bench.scaled(MANY)
    few_s, _ = replace_voter(few)
    many_s, probe_s = replace_voter(many)
    bench.add({"work": f"replacing a voter of {many:,} volumes, against {few:,}", "goal": "≤ 12 ×", "met": many_s <= 12 * few_s,
               "measured": f"{many_s:.0f} s / {few_s:.0f} s = {many_s / few_s:.1f} ×"})
    bench.add({"work": f"readiness probe with {many:,} volumes", "measured": f"{probe_s:.2f} s", "goal": f"≤ {PROBE_LIMIT_S / 3:.0f} s",
               "met": probe_s <= PROBE_LIMIT_S / 3})


ROWS = {"replace-voter": replace}
