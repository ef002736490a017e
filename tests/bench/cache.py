"""Rows of the eviction policy. They count fetched bytes, not time."""
import contextlib
import shutil

import remora
from cache_workloads import MIB, Reader, epochs, hot_set, put_files

SIZE = 256 * MIB


def report(bench, name, percent, most):
    bench.add({"work": name, "measured": f"{percent:.1f} % fetched", "goal": f"≤ {most} %", "met": percent <= most})


@contextlib.contextmanager
def reading(cluster, size, way):
    reader = Reader(cluster, size, way)
    try:
        yield reader
    finally:
        reader.stop()
        shutil.rmtree(reader.node.data)


def cache_hot_set(bench):
    """96 MiB are read again and again in a cache of 256 MiB, with 64, 160 and 512 MiB of other files in between."""
    size = bench.scaled(SIZE)
    with remora.Cluster(1) as cluster:
        cluster[1].cli("volume", "create", "v")
        hot = put_files(cluster, "hot", size * 3 // 8, size // 64)
        scans = [put_files(cluster, f"scan{eighths}", size * eighths // 8, size // 64) for eighths in (2, 5, 16)]
        for way in "read", "descriptor", "mount":
            with reading(cluster, size, way) as reader:
                report(bench, f"hot set, by {way}", hot_set(reader, hot, scans), 2)


def cache_epochs(bench):
    """Four shuffled epochs over 512 MiB in a cache of 256 MiB, then three over another 192 MiB."""
    size = bench.scaled(SIZE)
    for file_size, way in (100_000, "read"), (100_000, "mount"), (MIB, "mount"), (4 * MIB, "descriptor"), (4 * MIB, "mount"):
        with remora.Cluster(1) as cluster:
            cluster[1].cli("volume", "create", "v")
            large, other = put_files(cluster, "large", 2 * size, file_size), put_files(cluster, "other", size * 3 // 4, file_size)
            with reading(cluster, size, way) as reader:
                name = f"{file_size // 1000} KB files by {way}"
                report(bench, f"worst later epoch, {name}", max(epochs(reader, large, 4)[1:]), 60)
                report(bench, f"after the switch, {name}", epochs(reader, other, 3)[2], 5)


ROWS = {"cache-hot-set": cache_hot_set, "cache-epochs": cache_epochs}
