"""Rows of programs that read small parts of large objects in place, over a link of 600 Mbit/s.

The baseline fetches whole chunks. It is the program that REMORA_BASELINE names, or else this one with a --download-limit that it never reaches."""
import contextlib
import os
import pathlib
import shutil
import statistics
import subprocess
import sys
import time
import unittest.mock
import urllib.parse
from collections.abc import Iterator
from typing import TYPE_CHECKING, NamedTuple

import http_servers
import remora
import scattered_readers
from in_place import cluster_of, mount

if TYPE_CHECKING:
    from bench import Bench

MIB, RATE, LATENCY_S = 1 << 20, 75e6, 0.030


class Cost(NamedTuple):
    mib: float
    seconds: float


class Link(http_servers.Pace):
    BURST_S = 0.001  # More credit would let a whole chunk pass at once.


class Bucket(http_servers.Mock):
    """Serves the files of a directory as s3://bucket."""
    request_queue_size = 256

    def __init__(self, top: str, latency_s: float) -> None:
        super().__init__(self.answer)
        self.top, self.latency_s, self.link = pathlib.Path(top), latency_s, Link(RATE)
        self.sizes: list[int] = []

    def answer(self, request: http_servers.Request) -> tuple[int, dict[str, str], bytes]:
        url = urllib.parse.urlsplit(request.target)
        if "list-type" in url.query:
            rows = [f'<Contents><Key>{path.relative_to(self.top)}</Key><Size>{path.stat().st_size}</Size><ETag>"0"</ETag></Contents>'
                    for path in sorted(self.top.rglob("*"), key=str) if path.is_file()]
            return 200, {}, f"<ListBucketResult><IsTruncated>false</IsTruncated>{''.join(rows)}</ListBucketResult>".encode()

        path = self.top / urllib.parse.unquote(url.path).removeprefix("/bucket/")
        first, last = map(int, request.headers["Range"].removeprefix("bytes=").split("-"))
        with path.open("rb") as file:
            data = os.pread(file.fileno(), last + 1 - first, first)
        self.sizes.append(len(data))

        self.closing.wait(self.latency_s)
        self.closing.wait(self.link.due(len(data)) - time.monotonic())
        return 206, {"ETag": '"0"', "Content-Range": f"bytes {first}-{first + len(data) - 1}/{path.stat().st_size}"}, data


@contextlib.contextmanager
def new_bucket(latency_s: float) -> Iterator[Bucket]:
    with remora.scratch() as top, Bucket(top, latency_s) as bucket:
        os.mkdir(f"{top}/p")
        yield bucket


def run_reader(reader: str, top: str) -> float:
    return float(subprocess.check_output([sys.executable, scattered_readers.__file__, reader, top]))


def read_cold(bucket: Bucket, reader: str, *arguments: str) -> Cost:
    import origins  # needs botocore
    with origins.OriginCluster(1, arguments, endpoint=bucket.url) as cluster, mount(cluster[1]) as top:
        os.listdir(top)
        bucket.sizes.clear()
        seconds = run_reader(reader, top)
    return Cost(sum(bucket.sizes) / MIB, seconds)


def read_in_chunks(bucket: Bucket, reader: str) -> Cost:
    if "REMORA_BASELINE" not in os.environ:
        return read_cold(bucket, reader, "--download-limit", "1000G")
    with unittest.mock.patch.object(remora, "REMORA", os.environ["REMORA_BASELINE"]):
        return read_cold(bucket, reader)


def compare(bench: "Bench", bucket: Bucket, reader: str) -> list[Cost]:
    """The medians of ours and of the baseline."""
    pairs = [(read_cold(bucket, reader), read_in_chunks(bucket, reader)) for _ in range(bench.options.pairs)]
    return [Cost(*map(statistics.median, zip(*runs))) for runs in zip(*pairs)]


def report(bench: "Bench", reader: str, ours: Cost, chunks: Cost, goal: Cost) -> None:
    bench.add({"work": f"{reader} in place", "met": ours.mib <= goal.mib and ours.seconds <= goal.seconds,
               "measured": f"{ours.mib:.1f} MiB in {ours.seconds:.2f} s; in chunks {chunks.mib:.1f} MiB in {chunks.seconds:.2f} s",
               "goal": f"≤ {goal.mib:.1f} MiB, ≤ {goal.seconds:.2f} s"})


def random_pages(bench: "Bench") -> None:
    """100 random pages of an object of 1 GiB, by `pread` and through a mapping"""
    with new_bucket(0) as bucket:
        scattered_readers.make_tokens(f"{bucket.top}/p", bench.scaled(1024))
        for reader in "pages", "mapped pages":
            ours, chunks = compare(bench, bucket, reader)
            report(bench, reader, ours, chunks, Cost(10, chunks.seconds / 2))


@contextlib.contextmanager
def juicefs_mount(metadata: str, endpoint: str, environment: dict[str, str]) -> Iterator[str]:
    with remora.scratch() as at:
        command = ["juicefs", "mount", "--no-usage-report", "--no-agent", "--no-syslog", "--backup-meta", "0", "--cache-dir", f"{at}/cache",
                   "--log", f"{at}/log", "--bucket", f"{endpoint}/bucket", metadata, top := f"{at}/m"]
        with subprocess.Popen(command, env=environment, stderr=subprocess.DEVNULL) as process:
            try:
                remora.wait_for("juicefs mount", lambda: os.path.ismount(top))
                yield top
            finally:
                if subprocess.run(["umount", top], check=False).returncode != 0:
                    process.terminate()


def random_pages_juicefs(bench: "Bench") -> None:
    """the same pages from MinIO, beside JuiceFS (needs juicefs and redis-server in PATH)"""
    import buckets
    if not (shutil.which("juicefs") and shutil.which("redis-server")):
        print("the row is skipped: it needs juicefs and redis-server in PATH", file=sys.stderr)
        return

    with contextlib.ExitStack() as stack:
        at, server = stack.enter_context(remora.scratch()), stack.enter_context(buckets.Minio())
        proxy = stack.enter_context(http_servers.Proxy(server.url))
        proxy.total = Link(RATE)
        port = remora.free_ports(1)[0]
        redis = stack.enter_context(subprocess.Popen(["redis-server", "--bind", "127.0.0.1", "--port", str(port), "--dir", at], stdout=subprocess.DEVNULL))
        stack.callback(redis.terminate)

        metadata = f"redis://127.0.0.1:{port}/1"
        environment = server.environment(server.url) | {"ACCESS_KEY": buckets.KEY_ID, "SECRET_KEY": buckets.SECRET, "MINIO_REGION": server.region}
        create = ["juicefs", "format", "--no-agent", "--storage", "minio", "--bucket", f"{server.url}/bucket", metadata, "juicefs"]
        remora.wait_for("juicefs format", lambda: subprocess.run(create, env=environment, capture_output=True, check=False).returncode == 0)

        scattered_readers.make_tokens(at, bench.scaled(1024))
        with open(f"{at}/tokens.bin", "rb") as file, juicefs_mount(metadata, server.url, environment) as top:
            server.s3.put_object(Bucket="bucket", Key="p/tokens.bin", Body=file)
            shutil.copy(file.name, top)

        ours, theirs = [], []
        for _ in range(bench.options.pairs):
            with cluster_of(server, proxy.url) as cluster, mount(cluster[1]) as top:
                ours.append(run_reader("pages", top))
            with juicefs_mount(metadata, proxy.url, environment) as top:
                theirs.append(run_reader("pages", top))

    our_ms, their_ms = (statistics.median(runs) * 1000 / scattered_readers.PAGES for runs in (ours, theirs))
    bench.add({"work": "a random page", "measured": f"{our_ms:.1f} ms; JuiceFS {their_ms:.1f} ms", "goal": "≤ half", "met": our_ms <= their_ms / 2})


def shuffled_file(bench: "Bench") -> None:
    """all records of 32 KiB of an object of 256 MiB in random order, at 30 ms"""
    with new_bucket(LATENCY_S) as bucket:
        scattered_readers.make_tokens(f"{bucket.top}/p", mib := bench.scaled(256))
        for reader in "epoch", "mapped epoch":
            ours, chunks = compare(bench, bucket, reader)
            report(bench, reader, ours, chunks, Cost(mib * 1.2, chunks.seconds * 1.15))


ROWS = {"random-pages": random_pages, "random-pages-juicefs": random_pages_juicefs, "shuffled-file": shuffled_file}
