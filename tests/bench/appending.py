"""Rows of a growing log. They need root for the mount, and MinIO: `sh tests/s3_servers.sh`.

With REMORA_REAL_TIME=1 the mount commits in the background, and each log takes an hour."""
import os
import sys
import time
import unittest
from typing import Any

COMMITS = 720
RATE = 200  # bytes per second
PERIOD_S = 5  # of background commits
FOLD_S = 5  # Nodes fold every 2 s.
GOAL = 10


def sizes(cluster: Any) -> dict[str, list[int]]:
    voters = cluster.nodes[:3]
    return {"the bucket's data": [sum(cluster.objects("v/data/").values())],
            "a voter's file data": [voter.taken("contents") for voter in voters],
            "a voter, with metadata": [sum(map(voter.taken, ("contents", "log", "map"))) for voter in voters]}


def measure(bench: Any, start: int, is_real_time: bool) -> None:
    import bucket_cluster  # only these rows need botocore
    import buckets
    try:
        buckets.program("minio")
    except unittest.SkipTest as reason:
        print(f"the log is skipped: {reason}", file=sys.stderr)
        return
    commits = bench.scaled(COMMITS)
    with bucket_cluster.BucketCluster(arguments=["--bucket-archive-interval", "5", "--bucket-owner-interval", "60"]) as cluster:
        cluster.create("v")
        writer, top = cluster.add_cache("writer"), os.path.join(cluster.directory, "mount")
        writer.cli("mount", "v", top)

        def publish() -> None:
            writer.cli("commit", top)
            writer.cli("volume", "bucket", "v", "--wait")

        data = bytearray(os.urandom(start))
        with open(f"{top}/log", "ab", buffering=0) as log:
            log.write(data)
            publish()
            before = sizes(cluster)
            for second in range(1, commits * PERIOD_S + 1):
                data += os.urandom(RATE)
                log.write(data[-RATE:])
                if is_real_time:
                    time.sleep(1)
                elif second % PERIOD_S == 0:
                    publish()
        publish()
        time.sleep(FOLD_S)
        for what, after in sizes(cluster).items():
            ratio = max(new - old for old, new in zip(before[what], after)) / (len(data) - start)
            bench.add({"work": f"log from {start >> 20} MiB: {what}", "measured": f"grows by {ratio:.1f} × the appended bytes",
                       "goal": f"≤ {GOAL} ×", "met": ratio <= GOAL})
        writer.stop()
        assert cluster.add_cache("reader").cli("cat", "v", "log").stdout == data


def growing_log(bench: Any) -> None:
    """a log at 200 B/s with 720 commits, from 0, 3 and 20 MiB; each commit reaches the bucket, but the 5 s between them are skipped"""
    for mib in 0, 3, 20:
        measure(bench, mib << 20, is_real_time=os.environ.get("REMORA_REAL_TIME") == "1")


ROWS = {"log": growing_log}
