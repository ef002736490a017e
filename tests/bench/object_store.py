"""The S3 client beside s5cmd, on MinIO behind a link like that to a cloud's object store. It needs `sh tests/s3_servers.sh full`."""
import filecmp
import os
import subprocess
import sys
import unittest

import remora
from measure import Speed

PART = 8 << 20
PARTS = 32
CONNECTIONS = 16  # for both; seven would fill the link
LINK = {"latency_s": 0.03, "connection_rate": 20e6, "total_rate": 125e6}


def s3_large(bench):
    """PUT and ranged GET of 256 MiB in parts of 8 MiB, beside s5cmd; 30 ms latency, 20 MB/s per connection, 1 Gbit/s in all"""
    import buckets  # only this row needs botocore
    from http_servers import Proxy
    try:
        s5cmd = buckets.program("s5cmd")
    except unittest.SkipTest as reason:
        print(f"s3-large is skipped: {reason}", file=sys.stderr)
        return
    parts = bench.scaled(PARTS)
    with remora.scratch() as at, buckets.Minio() as server, Proxy(server.url, **LINK) as proxy:
        env, copy = server.environment(proxy.url), f"{at}/copy"
        file = buckets.source(at, os.urandom(parts * PART))["file"]

        def ours(requests):
            with buckets.Client(env, connections=CONNECTIONS) as client:
                client.all([{"at": i * PART, "size": PART, **requests(i)} for i in range(parts)])

        def theirs(source, target):
            subprocess.run([s5cmd, "--endpoint-url", proxy.url, "cp", "--concurrency", str(CONNECTIONS), "--part-size", str(PART >> 20), source, target],
                           env=env, check=True, stdout=subprocess.DEVNULL)

        with bench.work("S3: PUT, one object per part", Speed(0.9), size=parts * PART) as work:
            for _ in work.pairs():
                with work.ours():
                    ours(lambda i: {"op": "put", "key": f"part{i}", "file": file})
                with work.yardstick("s5cmd"):
                    theirs(file, "s3://bucket/whole")
        with bench.work("S3: ranged GET of one object", Speed(0.9), size=parts * PART) as work:
            for _ in work.pairs():
                with work.ours():
                    ours(lambda i: {"op": "get", "key": "whole", "offset": i * PART, "file": copy})
                assert filecmp.cmp(file, copy, shallow=False)
                os.remove(copy)
                with work.yardstick("s5cmd"):
                    theirs("s3://bucket/whole", copy)
                os.remove(copy)


ROWS = {"s3-large": s3_large}
