"""Rows of `volume recover`. They need MinIO: `sh tests/s3_servers.sh`."""
import sys
import unittest

import remora
from measure import Within

FILES = 1_000_000
COMMIT_FILES = 100_000
LARGE = b"0123456789abcdef" * (1 << 16)


def fill(node, n, size):
    with node.api(timeout=600) as api:
        view = api.view("v")
        for first in range(0, n, 1000):
            entries = [{"path": f"d{i // 100}/file{i}", "kind": "file", "data": b"%*d" % (size, i)} for i in range(first, min(n, first + 1000))]
            api.call("fs.put", view=view, entries=entries, parents=True)
            if (first + 1000) % COMMIT_FILES == 0 or first + 1000 >= n:
                api.commit(view, timeout_ms=600000)


def measure(bench, size):
    import bucket_cluster  # only these rows need botocore
    import buckets
    try:
        buckets.program("minio")
    except unittest.SkipTest as reason:
        print(f"the recovery is skipped: {reason}", file=sys.stderr)
        return
    n = bench.scaled(FILES)
    with buckets.Minio() as server:
        with bucket_cluster.BucketCluster(1, ["--bucket-archive-interval", "5"], server=server) as cluster:
            cluster.create("v")
            fill(cluster[1], n, size)
            cluster[1].cli("put", "--timeout", "600", "v", "-", "large", input=LARGE)
            cluster[1].cli("volume", "bucket", "v", "--wait")
        with remora.scratch() as at:
            node = remora.Node(at, "new", remora.free_ports(1)[0], [], server.environment()).start()
            node.wait_cluster()
            with bench.work(f"recovery of {n:,} files of {size} bytes, until the first read", Within(30), count=n, pairs=1) as work:
                with remora.Largest(node.anonymous) as memory, work.ours(node):
                    node.cli("volume", "recover", "v", "--from", "s3://bucket/v", "--force")
                    assert node.cli("cat", "v", "large").stdout == LARGE
            assert node.cli("cat", "v", f"d{(n - 1) // 100}/file{n - 1}").stdout == b"%*d" % (size, n - 1)
            mb = memory.value >> 20
            bench.add({"work": "most memory meanwhile", "measured": f"{mb} MB", "goal": "≤ 300 MB", "met": mb <= 300})


def recover(bench):
    """`volume recover` of 1,000,000 files on a new single node, and a first read; the files are so small that they lie in their entries"""
    measure(bench, 100)


def recover_packed(bench):
    """the same with files that lie in objects, so that each has a location in the catalog too"""
    measure(bench, 300)


ROWS = {"recover": recover, "recover-packed": recover_packed}
