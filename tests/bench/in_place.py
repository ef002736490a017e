"""Plain objects through a mount of an origin volume, beside `rclone mount` and s5cmd. cold_start.sh has the case of many nodes."""
import concurrent.futures
import contextlib
import os
import random
import shutil
import subprocess
import sys
import time
import unittest

import remora
from measure import GIB, Latency, Speed, Within
from object_store import LINK

MIB = 1 << 20
READERS = 16
RCLONE = ["--read-only", "--no-modtime", "--no-checksum", "--vfs-fast-fingerprint", "--dir-cache-time", "1h", "--attr-timeout", "1h", "--vfs-cache-mode", "full"]
# Each row of large objects tries both, and the faster one counts.
RCLONE_STREAMS = {"one stream": ["--vfs-read-ahead", "256M"],
                  "16 streams": ["--vfs-read-ahead", "256M", "--vfs-read-chunk-streams", "16", "--vfs-read-chunk-size", "4M"]}


def rclone_command(endpoint, prefix, directory, options):
    return ["rclone", "mount", f":s3:bucket/{prefix}", directory, "--config", os.devnull, "--s3-provider", "Minio", "--s3-env-auth", "--s3-endpoint", endpoint,
            "--s3-region", "eu-test-1", "--cache-dir", f"{directory}.cache", *RCLONE, *options]


@contextlib.contextmanager
def rclone_mount(server, endpoint, options):
    with remora.scratch() as at:
        os.mkdir(top := f"{at}/m")
        with subprocess.Popen(rclone_command(endpoint, "p", top, options), env=server.environment(endpoint), stderr=subprocess.DEVNULL) as process:
            try:
                remora.wait_for("rclone", lambda: os.path.ismount(top))
                os.listdir(top)
                yield top
            finally:
                subprocess.run(["fusermount3", "-uz", top], check=False)
                process.terminate()


@contextlib.contextmanager
def mount(node):
    node.cli("mount", "s3://bucket/p", top := f"{node.data}.m")
    try:
        yield top
    finally:
        node.cli("umount", top)


def cluster_of(server, endpoint):
    import origins  # needs botocore
    return origins.OriginCluster(1, server=server, endpoint=endpoint)


def has_programs():
    import buckets
    with contextlib.suppress(unittest.SkipTest):
        if buckets.program("minio") and buckets.program("s5cmd") and shutil.which("rclone"):
            return True
    print("the row is skipped: it needs rclone in PATH, and `sh tests/s3_servers.sh full`", file=sys.stderr)
    return False


def fill(server, count, size):
    """MinIO keeps an object in a directory that does not depend on its name, so hard links replace all uploads but the first."""
    server.s3.put_object(Bucket="bucket", Key="p/0", Body=os.urandom(size))
    for i in range(1, count):
        top = f"{server.directory}/data/bucket/p"
        os.mkdir(f"{top}/{i}")
        (os.link if i % 10000 else shutil.copy)(f"{top}/{i - 1}/xl.meta", f"{top}/{i}/xl.meta")


def read(path):
    buffer, total = bytearray(MIB // 8), 0
    with open(path, "rb", buffering=0) as file:
        while n := file.readinto(buffer):
            total += n
    return total


def race(bench, name, server, endpoint, count, size, readers):
    """Both have listed the prefix, and have nothing cached."""
    def read_all(top):
        with concurrent.futures.ThreadPoolExecutor(readers) as pool:
            assert sum(pool.map(read, [f"{top}/{i}" for i in random.Random(1).sample(range(count), count)])) == count * size

    with bench.work(name, Speed(1), size=count * size) as work:
        for _ in work.pairs():
            with cluster_of(server, endpoint) as cluster, mount(cluster[1]) as top:
                os.listdir(top)
                with work.ours(cluster[1]):
                    read_all(top)
            for label, options in RCLONE_STREAMS.items() if count == 1 else [("one stream", [])]:
                with rclone_mount(server, endpoint, options) as top, work.yardstick(f"rclone, {label}"):
                    read_all(top)
        work.yardsticks = dict([min(work.yardsticks.items(), key=lambda item: sum(item[1]))])


def origin_large(bench):
    """one object of 512 MiB in place, beside `rclone mount`; on loopback, and over the link of s3-large"""
    import buckets
    from http_servers import Proxy
    if has_programs():
        with buckets.Minio() as server, Proxy(server.url, **LINK) as proxy:
            fill(server, 1, size := bench.scaled(512) * MIB)
            race(bench, "a large object in place, loopback", server, server.url, 1, size, 1)
            race(bench, "a large object in place, 30 ms", server, proxy.url, 1, size, 1)


def origin_small(bench):
    """5,000 objects of 100 KB in place and in random order, beside `rclone mount`; on loopback, and over the link of s3-large"""
    import buckets
    from http_servers import Proxy
    if has_programs():
        with buckets.Minio() as server, Proxy(server.url, **LINK) as proxy, remora.scratch() as at:
            for i in range(count := bench.scaled(5000)):
                buckets.source(at, os.urandom(100000), str(i))
            subprocess.run([buckets.program("s5cmd"), "--endpoint-url", server.url, "cp", f"{at}/", "s3://bucket/p/"], env=server.environment(), check=True, capture_output=True)
            race(bench, "small objects in place, loopback, 1 reader", server, server.url, count, 100000, 1)
            race(bench, f"small objects in place, 30 ms, {READERS} readers", server, proxy.url, count, 100000, READERS)


class Traffic:
    """The origin sends at most so many bytes in any run."""

    def __init__(self, limit):
        self.limit, self.sent = limit, []

    def __str__(self):
        return f"≤ {self.limit // MIB} MiB"

    def judge(self, _):
        return f"{max(self.sent) / MIB:.1f} MiB", max(self.sent) <= self.limit


def origin_tail(bench):
    """the bytes that a mock of a bucket sends for the last 64 KiB of an object of 10 GiB"""
    from http_servers import Mock
    from hub_server import requested_range
    size, goal = 10 * GIB, Traffic(8 * MIB)

    def respond(request):
        if "list-type" in request.target:
            return 200, {}, b"<ListBucketResult><IsTruncated>false</IsTruncated><Contents><Key>p/0</Key><Size>%d</Size><ETag>e</ETag></Contents></ListBucketResult>" % size
        first, end = requested_range(request.headers["Range"], size)
        goal.sent[-1] += end - first
        return 206, {"ETag": '"e"', "Content-Range": f"bytes {first}-{end - 1}/{size}"}, b"x" * (end - first)

    with Mock(respond) as server, bench.work("the last 64 KiB of 10 GiB in place", goal) as work:
        for _ in work.pairs():
            goal.sent.append(0)
            with cluster_of(None, server.url) as cluster, mount(cluster[1]) as top, open(f"{top}/0", "rb") as file:
                with work.ours(cluster[1]):
                    assert os.pread(file.fileno(), 65536, size - 65536) == b"x" * 65536
                time.sleep(1)  # Prefetching counts too.


def origin_first_byte(bench):
    """from `remora mount s3://…` to the first byte, with 100,000 objects, beside `s5cmd ls`; then on a further node"""
    def time_first_byte(work, node):
        with contextlib.ExitStack() as stack, work.ours(node):
            assert read(f"{stack.enter_context(mount(node))}/{random.randrange(count)}") == 1000

    import buckets
    if not has_programs():
        return
    with buckets.Minio() as server, bench.work("first byte in place, a further node", Within(1)) as further, bench.work("first byte in place", Latency(1.5)) as first:
        fill(server, count := bench.scaled(100000), 1000)
        for _ in first.pairs():
            with first.yardstick("s5cmd ls"):
                listed = subprocess.check_output([buckets.program("s5cmd"), "--endpoint-url", server.url, "ls", "s3://bucket/p/*"], env=server.environment())
            assert listed.count(b"\n") == count
            with cluster_of(server, server.url) as cluster:
                time_first_byte(first, cluster[1])
                time_first_byte(further, cluster.add_cache("c1", credentials=True))


ROWS = {"origin-large": origin_large, "origin-small": origin_small, "origin-tail": origin_tail, "origin-first-byte": origin_first_byte}
