"""Rows of small calls in a shared mount during a slow upload. They need root, and MinIO: `sh tests/s3_servers.sh`."""
import contextlib
import os
import sys
import time
import unittest.mock
from collections.abc import Iterator
from concurrent.futures import ThreadPoolExecutor
from typing import Any

import remora

MIB = 1 << 20
RATE = 2 * MIB  # bytes per second
PIECE = 16 << 10  # Connections take turns with this much, as under --upload-limit. The proxy's default would queue for a second.
UPLOAD_S = 30
GOAL_S = 1
LOGS = {"0": 0, "100 kB": 100_000, "5 MB": 5_000_000}  # Each size travels in another way.


def write(path: str, size: int, mode: str = "wb") -> None:
    with open(path, mode) as file:
        file.write(os.urandom(size))


def medium_files(path: str, size: int) -> None:
    with ThreadPoolExecutor(4) as pool:
        list(pool.map(lambda i: write(f"{path}-{i}", 2 * MIB), range(size // (2 * MIB))))


def growing_file(path: str, size: int) -> None:
    with open(path, "ab", buffering=0) as file:
        for _ in range(size // MIB):
            file.write(os.urandom(MIB))
            time.sleep(MIB / RATE / 1.5)


def renamed_file(path: str, size: int) -> None:
    with open(f"{path}.tmp", "wb", buffering=0) as file:
        file.write(os.urandom(size))
        os.rename(file.name, path)


SAVES = {"one file": write, "files of 2 MiB": medium_files, "a growing file": growing_file, "an open file that is renamed": renamed_file}


@contextlib.contextmanager
def slow_to_voters() -> Iterator[Any]:
    with remora.Cluster(3) as cluster:
        cluster[1].cli("volume", "create", "v")
        writer = cluster.add("writer", "--upload-limit", str(RATE)).start()
        writer.wait_cluster()
        yield writer


@contextlib.contextmanager
def slow_to_bucket() -> Iterator[Any]:
    import bucket_cluster  # only these rows need botocore
    import buckets
    import http_servers
    with unittest.mock.patch.object(http_servers, "PIECE", PIECE), buckets.Minio() as server, \
            http_servers.Proxy(server.url, total_rate=RATE) as proxy, \
            bucket_cluster.BucketCluster(arguments=["--bucket-archive-interval", "5", "--bucket-owner-interval", "60"], server=server,
                                         endpoint=proxy.url) as cluster:
        cluster.create("v")
        yield cluster.add_cache("writer", "--upload-limit", str(RATE))


def measure(bench: Any, target: str, writer: Any) -> None:
    top = f"{writer.directory}/mount"
    writer.cli("mount", "--shared", "v", top)
    os.mkdir(f"{top}/saved")
    for log, size in LOGS.items():
        write(f"{top}/{log}", size)
    for name, save in SAVES.items():
        began, longest = time.monotonic(), dict.fromkeys(LOGS, 0.0)
        with ThreadPoolExecutor(1) as pool:
            saving = pool.submit(save, f"{top}/saved/{name}", bench.scaled(UPLOAD_S) * RATE)
            while not saving.done():
                for log in LOGS:
                    time.sleep(0.2)
                    before = time.monotonic()
                    write(f"{top}/{log}", 100, "ab")
                    longest[log] = max(longest[log], time.monotonic() - before)
            saving.result()
        bench.add({"work": f"{name} to {target}, {time.monotonic() - began:.0f} s",
                   "measured": ", ".join(f"log of {log}: {s:.2f} s" for log, s in longest.items()),
                   "goal": f"≤ {GOAL_S} s", "met": max(longest.values()) <= GOAL_S})


def to_voters(bench: Any) -> None:
    """the slowest append and close of a log in a shared mount, during an upload of 30 s to the voters"""
    with slow_to_voters() as writer:
        measure(bench, "the voters", writer)


def to_bucket(bench: Any) -> None:
    """the same during an upload to a bucket"""
    try:
        with slow_to_bucket() as writer:
            measure(bench, "a bucket", writer)
    except unittest.SkipTest as reason:
        print(f"the bucket is skipped: {reason}", file=sys.stderr)


ROWS = {"shared-upload": to_voters, "shared-upload-bucket": to_bucket}
