"""What a write through a mount to a bucket costs, beside its bare pipeline (write_pipeline.c) and JuiceFS. bucket.py says what they need.

With REMORA_TEST_HIDE_CPU=sha and OPENSSL_ia32cap=:~0x20000000, Remora and the pipeline do without SHA extensions."""
import contextlib
import json
import os
import subprocess
from collections.abc import Callable, Iterator
from statistics import median
from typing import Any

import remora
from bucket import JuiceFs, bucket_cluster, can_run_juicefs, remora_mounts
from measure import GIB, Work, pid_s, seconds
from three_nodes import PROGRAMS
from unlimited import write_durably
from warm_memory import WarmMemory

MIB = 1 << 20
PIPELINE, JUICEFS = "bare pipeline", "JuiceFS"
TIME_MAX = 1.15  # times that of JuiceFS
CPU_TIME_MAX = 1.2  # times that of the pipeline
FREE_AHEAD = 256 * MIB  # The writer and MinIO together fill more than 1 GB of memory in a second.


class WriteGoal:
    """Compares the time with that of JuiceFS, and the CPU time with that of the pipeline. Each pair runs the pipeline first."""

    def __str__(self) -> str:
        return f"≤ {TIME_MAX:g}× and ≤ {CPU_TIME_MAX:g}×"

    def judge(self, work: Work) -> tuple[str, bool]:
        pipeline_s, juicefs_s = work.yardstick_cpu_times[0::2], work.yardstick_cpu_times[1::2]
        time_ratio = median(ours / theirs for ours, theirs in zip(work.times, work.yardsticks[JUICEFS]))
        cpu_ratio = median(ours / theirs for ours, theirs in zip(work.cpu_times, pipeline_s))

        costs = ", ".join(seconds(median(times) * GIB / work.size) for times in (work.cpu_times, pipeline_s, juicefs_s))
        text = f"CPU time per GiB: {costs}; {time_ratio:.2f}× JuiceFS's time, {cpu_ratio:.2f}× the pipeline's CPU time"
        return text, time_ratio <= TIME_MAX and cpu_ratio <= CPU_TIME_MAX


def warm(directory: str, size: int) -> contextlib.closing[WarmMemory]:
    """Memory for the local copy and for MinIO's."""
    return contextlib.closing(WarmMemory(2 * size, directory, FREE_AHEAD))


def remove_objects(server: Any, prefix: str) -> int:
    """Returns their size. The next system can then reuse their memory, which is faster to warm."""
    pages = server.s3.get_paginator("list_objects_v2").paginate(Bucket="bucket", Prefix=prefix)
    entries = [entry for page in pages for entry in page.get("Contents", [])]
    for entry in entries:
        server.s3.delete_object(Bucket="bucket", Key=entry["Key"])
    return sum(entry["Size"] for entry in entries)


@contextlib.contextmanager
def pipeline_mounted(server: Any, directory: str) -> Iterator[tuple[str, Callable[[], float]]]:
    """Yields the mount, and a function that returns its CPU time. A signature is no cost per byte, so the pipeline needs none."""
    grant = {"Effect": "Allow", "Principal": "*", "Action": "s3:PutObject", "Resource": "arn:aws:s3:::bucket/pipeline/*"}
    server.s3.put_bucket_policy(Bucket="bucket", Policy=json.dumps({"Version": "2012-10-17", "Statement": [grant]}))

    top, copy = f"{directory}/pipeline", f"{directory}/pipeline-copy"
    os.mkdir(top)
    with subprocess.Popen([os.path.join(PROGRAMS, "bench_write_pipeline"), top, copy, str(server.ports[0]), "/bucket/pipeline/"]) as process:
        try:
            remora.wait_for("the pipeline's mount", lambda: os.path.ismount(top))
            yield top, lambda: pid_s(process.pid)
        finally:
            subprocess.run(["umount", "-l", top], check=False)
            process.kill()
    os.remove(copy)


def write_with_each(work: Work, blocks: list[bytes]) -> None:
    """The cluster is new, because one that knows the data would not upload it again."""
    import buckets
    with buckets.Minio() as server, remora.scratch() as directory, contextlib.ExitStack() as stack:
        with bucket_cluster(server) as cluster, remora_mounts(cluster, 1, "--commit=auto") as ([node], [top]):
            with warm(directory, work.size), work.ours(cluster[1], node):
                write_durably(top, blocks)
        assert remove_objects(server, "v/data/") >= work.size

        with pipeline_mounted(server, directory) as (top, cpu_s):
            with warm(directory, work.size), work.yardstick(PIPELINE, servers_s=cpu_s):
                write_durably(top, blocks)
        assert remove_objects(server, "pipeline/") == work.size

        juicefs = JuiceFs(stack, server, directory)
        with juicefs.mounted() as top:
            with warm(directory, work.size), work.yardstick(JUICEFS, servers_s=juicefs.cpu_s):
                write_durably(top, blocks)
        assert remove_objects(server, "juicefs/") >= work.size


def write_cost(bench: Any) -> None:
    """1 GiB through a mount to a bucket without a link limit, beside the bare pipeline and JuiceFS"""
    if not can_run_juicefs():
        return

    blocks = [os.urandom(MIB) for _ in range(bench.scaled(GIB // MIB))]
    with bench.work("write to a bucket", WriteGoal(), size=len(blocks) * MIB) as work:
        for _ in work.pairs():
            write_with_each(work, blocks)


ROWS = {"write-cost": write_cost}
