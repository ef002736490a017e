#!/usr/bin/python3
"""Replays the recorded loaders through a cold mount, alternately on this build and on an earlier release.

One new node with default settings reads the files in place, from a stand-in for S3. This build is
build/release/node/remora, or the program that REMORA names. The figures are medians. The exit status is 1 if
a loader takes 10 % more time or bytes than on the baseline. record_loaders.py makes the traces."""
import argparse
import os
import pathlib
import statistics
import subprocess
import sys
import tempfile
import time
import unittest.mock
from typing import NamedTuple

HERE = pathlib.Path(__file__).resolve().parent
sys.path.insert(0, str(HERE.parent / "integration"))
os.environ.setdefault("REMORA", str(HERE.parent.parent / "build/release/node/remora"))
import loader_replay
import loader_trace
import origins
import remora
from in_place import MIB, mount
from scattered import Bucket, new_bucket

TOLERANCE = 1.1
IDLE_S = 0.1  # Prefetching has ended when the link has been idle for this long.


class Cost(NamedTuple):
    seconds: float
    mib: float
    requests: float

    def __str__(self) -> str:
        return f"{self.seconds:5.2f} s {self.mib:6.1f} MiB {self.requests:4.0f} GETs"


def fill(top: pathlib.Path, files: dict[str, int]) -> None:
    for name, size in files.items():
        (top / name).parent.mkdir(parents=True, exist_ok=True)
        (top / name).write_bytes(os.urandom(size))


def replay_cold(program: str, name: str, bucket: Bucket) -> Cost:
    with (unittest.mock.patch.object(remora, "REMORA", program),
          origins.OriginCluster(1, endpoint=bucket.url) as cluster, mount(cluster[1]) as top):
        os.listdir(top)
        bucket.sizes.clear()
        command = [sys.executable, loader_replay.__file__, name, top, f"{bucket.top}/p"]
        seconds = float(subprocess.check_output(command))

        # What is prefetched after the last read counts too.
        remora.wait_for("an idle link", lambda: time.monotonic() > bucket.link.free_at + IDLE_S)
        return Cost(seconds, sum(bucket.sizes) / MIB, len(bucket.sizes))


def compare(name: str, options: argparse.Namespace) -> bool:
    """Prints a row, and returns whether this build is within the tolerance of each baseline."""
    programs = [remora.REMORA, *options.baseline]
    with new_bucket(options.latency / 1000) as bucket:
        bucket.link.rate = options.rate * 1e6 / 8
        fill(bucket.top / "p", loader_trace.load(name).files)
        rounds = [[replay_cold(program, name, bucket) for program in programs] for _ in range(options.runs)]
    ours, *baselines = (Cost(*map(statistics.median, zip(*runs))) for runs in zip(*rounds))

    is_met = True
    row = f"{name:18} {ours}"
    for baseline in baselines:
        time_ratio, bytes_ratio = ours.seconds / baseline.seconds, ours.mib / baseline.mib
        row += f" | {baseline}, time {time_ratio:.2f}×, bytes {bytes_ratio:.2f}×"
        if max(time_ratio, bytes_ratio) >= TOLERANCE:
            row += " MISSED"
            is_met = False
    print(row, flush=True)
    return is_met


def main() -> int:
    parser = argparse.ArgumentParser(description=__doc__,
                                     formatter_class=argparse.RawDescriptionHelpFormatter)
    parser.add_argument("names", nargs="*", metavar="NAME", help=f"{', '.join(loader_trace.names())} (all)")
    parser.add_argument("--baseline", nargs="*", metavar="PROGRAM", help="what to compare with (REMORA_PREVIOUS)")
    parser.add_argument("--runs", type=int, default=3, help="of each program (3)")
    parser.add_argument("--rate", type=int, default=1000, help="of the link to the origin, in Mbit/s (1000)")
    parser.add_argument("--latency", type=int, default=30, help="of each request, in ms (30)")
    options = parser.parse_args()
    if unknown := set(options.names) - set(loader_trace.names()):
        parser.error(f"no such trace: {', '.join(unknown)}")
    if options.baseline is None:
        if "REMORA_PREVIOUS" not in os.environ:
            parser.error("set REMORA_PREVIOUS to the program of the previous release, or pass --baseline")
        options.baseline = [os.environ["REMORA_PREVIOUS"]]

    tempfile.tempdir = "/dev/shm"
    print(f"{'':18} {'this build':28}", *options.baseline, sep=" | ")
    results = [compare(name, options) for name in options.names or loader_trace.names()]
    return int(not all(results))


if __name__ == "__main__":
    sys.exit(main())
