#!/usr/bin/python3
"""One writer, and then one reader, of a large file in a mount, with a bucket that gives each request 90 MB/s after a latency.

The bucket and the nodes' clocks run --scale times slower, and the rates are multiplied by that factor. The result is thus what the window of
requests allows, and says nothing about CPUs or disks. The steady rate is that between half of the data and four fifths. It needs root and cc."""
import argparse
import bisect
import contextlib
import os
import pathlib
import random
import re
import struct
import subprocess
import sys
import tempfile
import time

HERE = pathlib.Path(__file__).resolve().parent
sys.path.insert(0, str(HERE.parent / "integration"))
import bucket_cluster
import buckets
import http_servers
from slow_clock import SlowClock

MIB = 1 << 20
REQUEST_RATE, GOAL = 90e6, 7e9
NOISE = random.Random(1).randbytes(MIB - 8)  # Each chunk is its number and this, so the bucket needs no space.


def split(body: bytes) -> list[bytes]:
    parts, at = [], 0
    while (found := body.find(NOISE[:16], at)) >= 0 and body.startswith(NOISE, found):
        parts += [body[at:found], NOISE]
        at = found + len(NOISE)
    return [*parts, body[at:]]


class FarBucket(http_servers.Proxy):
    """Serves the objects with file data itself, at little cost, and passes all other requests on."""
    request_queue_size = 1024

    def __init__(self, upstream: str, latency_s: float, rate: float, address: str = "127.0.0.1") -> None:
        super().__init__(upstream, address=address)
        self.first_byte_s, self.rate = latency_s, rate
        self.objects: dict[str, list[bytes]] = {}
        self.transfers: list[tuple[float, float, int]] = []  # of caches: the start, the end and the bytes

    def serve(self, handler: http_servers.Handler) -> None:
        key, began = handler.path.split("?")[0], time.monotonic()
        if "/data/" not in key or (handler.command != "PUT" and key not in self.objects):
            super().serve(handler)
            return
        size = int(handler.headers.get("Content-Length", 0))
        if handler.command == "PUT":
            self.objects[key] = split(handler.rfile.read(size))
        due = began + self.first_byte_s * random.uniform(0.5, 1.5) + size / self.rate
        self.closing.wait(due - time.monotonic())
        if handler.command == "GET":
            size = self.send_range(handler, self.objects[key], due)
        else:
            handler.send_head(200, [("Content-Length", 0 if size else sum(map(len, self.objects[key]))), ("ETag", '"0"')])
        if "X-Amz-Signature" in handler.path:
            self.transfers.append((began, time.monotonic(), size))

    def send_range(self, handler: http_servers.Handler, parts: list[bytes], began: float) -> int:
        first, last = map(int, re.findall(r"\d+", handler.headers["Range"]))
        total, at = sum(map(len, parts)), 0
        end = min(last + 1, total)
        handler.send_head(206, [("Content-Length", end - first), ("Content-Range", f"bytes {first}-{end - 1}/{total}"), ("ETag", '"0"')])
        for part in parts:
            piece = memoryview(part)[max(0, first - at):max(0, end - at)]
            at += len(part)
            if piece:
                self.closing.wait(began + (min(at, end) - first) / self.rate - time.monotonic())
                handler.wfile.write(piece)
        return end - first


def report(name: str, transfers: list[tuple[float, float, int]], scale: int) -> bool:
    """A request's bytes are spread over its whole duration, so that requests which end together do not inflate the rate."""
    def moved(ms: int) -> float:
        return sum(size * min(1, max(0, (ms / 1000 - start) / (end - start))) for start, end, size in transfers)

    starts, ends, sizes = (sorted(column) for column in zip(*transfers))
    half, most = (bisect.bisect(range(int(ends[-1] * 1000)), sum(sizes) * part, key=moved) for part in (0.5, 0.8))
    steady = (moved(most) - moved(half)) / (most - half) * 1000 * scale
    peak = max(i + 1 - bisect.bisect(ends, start) for i, start in enumerate(starts))
    print(f"{name}: steady {steady / 1e9:.2f} GB/s = {steady / REQUEST_RATE:.0f} connections; overall {sum(sizes) / (ends[-1] - starts[0]) * scale / 1e9:.2f} GB/s; "
          f"{len(sizes)} requests for {sum(sizes) >> 20} MiB, at most {peak} at once", flush=True)
    transfers.clear()
    return steady >= GOAL


def measure(options: argparse.Namespace, stack: contextlib.ExitStack) -> bool:
    top = stack.enter_context(tempfile.TemporaryDirectory())
    clock = SlowClock(top, options.scale)
    server = stack.enter_context(buckets.Minio())
    bucket = stack.enter_context(FarBucket(server.url, options.latency / 1000 * options.scale, REQUEST_RATE / options.scale))
    cluster = stack.enter_context(bucket_cluster.BucketCluster(1, server=server, endpoint=bucket.url, environments={1: clock.environment}))
    cluster.create("v")
    writer, reader = nodes = [cluster.add(name, "--zone", name, *options.settings) for name in ("writer", "reader")]
    for node in nodes:  # In a zone of its own, the reader prefers the bucket to the writer.
        node.environment = {"AWS_ENDPOINT_URL": bucket.url, **clock.environment}
        node.start().wait_cluster()
        node.cli("mount", "v", f"{top}/{node.name}")
        stack.callback(subprocess.run, ["umount", "-l", f"{top}/{node.name}"], check=False)
    for node in cluster.nodes:
        stack.callback(node.kill)
    clock.begin()

    with open(f"{top}/writer/model", "wb", buffering=0) as file:
        file.writelines(struct.pack("q", i) + NOISE for i in range(options.size))
    subprocess.run([writer.program, "--socket", writer.socket, "commit", "--timeout", "1h", f"{top}/writer"], check=True, stdout=subprocess.DEVNULL)
    is_met = report("writer", bucket.transfers, options.scale)
    reader.cli("reload", f"{top}/reader")
    with open(f"{top}/reader/model", "rb", buffering=0) as file:
        chunk = bytearray(MIB)
        for i in range(options.size):
            assert file.readinto(chunk) == MIB and chunk.startswith(struct.pack("q", i)) and chunk.endswith(NOISE)
            if i % 64 == 63:
                os.posix_fadvise(file.fileno(), 0, i * MIB, os.POSIX_FADV_DONTNEED)
    return report("reader", bucket.transfers, options.scale) and is_met


def main() -> int:
    parser = argparse.ArgumentParser(description=__doc__)
    parser.add_argument("--latency", type=int, default=30, metavar="MS", help="the mean time to the first byte")
    parser.add_argument("--size", type=int, default=8192, metavar="MIB", help="the window needs 2 to 4 GiB to open")
    parser.add_argument("--scale", type=int, default=40)
    parser.add_argument("settings", nargs="*", help="of the two caches, after --")
    options = parser.parse_args()
    with contextlib.ExitStack() as stack:
        return int(not measure(options, stack))


if __name__ == "__main__":
    sys.exit(main())
