"""Large transfers without a link limit, where CPU time decides. bucket.py says what they need."""
import contextlib
import os
from typing import Any

from bucket import JuiceFs, bucket_cluster, can_run_juicefs, remora_mounts, warm
from measure import GIB, SpeedAndCost, Work

MIB = 1 << 20
UPLOAD_GOAL = SpeedAndCost(1 / 1.15, 1.7)  # Remora also keeps a copy of the file.


def write_durably(top: str, blocks: list[bytes]) -> None:
    """JuiceFS uploads before the close returns. Remora commits at the fsync of the mount's root."""
    with open(f"{top}/f", "wb") as file:
        file.writelines(blocks)

    root = os.open(top, os.O_RDONLY)
    os.fsync(root)
    os.close(root)


def upload_once(work: Work, blocks: list[bytes], has_credentials: bool) -> None:
    """The cluster is new, because one that knows the data would not upload it again."""
    import buckets
    with buckets.Minio() as server, bucket_cluster(server) as cluster, contextlib.ExitStack() as stack:
        with remora_mounts(cluster, 1, "--commit=auto", has_credentials=has_credentials) as ([node], [top]):
            with warm(cluster, 2 * work.size), work.ours(cluster[1], node):
                write_durably(top, blocks)
            assert sum(cluster.objects("v/data/").values()) >= work.size

        juicefs = JuiceFs(stack, server, cluster.directory)
        with juicefs.mounted() as top, warm(cluster, 2 * work.size):
            with work.yardstick("JuiceFS", servers_s=juicefs.cpu_s):
                write_durably(top, blocks)


def juicefs_upload(bench: Any) -> None:
    """1 GiB to a bucket, beside JuiceFS: from a cache with the bucket's access key, and from one without"""
    if not can_run_juicefs():
        return

    blocks = [os.urandom(MIB) for _ in range(bench.scaled(GIB // MIB))]
    for way, has_credentials, goal in ("own signature", True, UPLOAD_GOAL), ("presigned", False, None):
        with bench.work(f"upload: {way}", goal, size=len(blocks) * MIB) as work:
            for _ in work.pairs():
                upload_once(work, blocks, has_credentials)


ROWS = {"juicefs-upload": juicefs_upload}
