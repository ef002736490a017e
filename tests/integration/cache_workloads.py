"""Workloads for the eviction policy, shared by test_eviction.py and tests/bench/cache.py. Each returns how much it fetched, as a
percentage of the bytes that it read."""
import hashlib
import os
import random
import shutil

import metrics
import remora

MIB = 1 << 20


def file_data(path, size):
    """No two files are similar, because a node would fetch only their differences, and a miss would then look like a hit."""
    return hashlib.shake_128(path.encode()).digest(size)


class Reader:
    """A cache of that size beside the cluster's first node. way: "read" (fs.read), "descriptor" (fs.open) or "mount"."""

    def __init__(self, cluster, size, way="read", arguments=()):
        self.cluster, self.size, self.way = cluster, size, way
        self.port = remora.free_ports(1)[0]
        self.node = cluster.add(f"cache{len(cluster.nodes)}", "--cache-size", str(size), "--metrics", f"127.0.0.1:{self.port}", *arguments)
        self.place = os.path.join(cluster.directory, f"mount{len(cluster.nodes)}")
        self.random = random.Random(1)
        self.start()

    def start(self):
        self.node.start().wait_cluster()
        self.api = self.node.api()
        self.view = self.api.view("v")
        if self.way == "mount":
            self.node.cli("mount", "v", self.place, "--read-only")

    def stop(self):
        self.api.close()
        if self.way == "mount":
            self.node.cli("umount", self.place)
        assert self.node.stop() == 0

    def metric(self, name):
        return int(metrics.parse(metrics.get(self.port)[1])[f"remora_{name}"])

    def open(self, path):
        self.api.call("fs.open", view=self.view, path=path)
        return open(self.api.fds.pop(), "rb")

    def read(self, path):
        if self.way == "read":
            return self.api.read(self.view, path)
        with self.open(path) if self.way == "descriptor" else open(f"{self.place}/{path}", "rb") as file:
            data = file.read()
            os.posix_fadvise(file.fileno(), 0, 0, os.POSIX_FADV_DONTNEED)  # The page cache would hide evictions.
            return data

    def wait_for_disk(self) -> None:
        """A reader that outruns the disk makes the node drop data, whatever the policy says."""
        remora.wait_for("the data is written", lambda: self.metric("write_behind_bytes") == 0)

    def read_all(self, files, shuffled=False):
        """files: path → size."""
        before = self.metric("contents_received_bytes_total")
        for path in self.random.sample(list(files), len(files)) if shuffled else files:
            assert self.read(path) == file_data(path, files[path]), path
            self.wait_for_disk()
        return 100 * (self.metric("contents_received_bytes_total") - before) / sum(files.values())


def put_files(cluster, directory, size, file_size):
    """Commits files of `size` bytes in all to volume v, and returns their paths and sizes."""
    source = os.path.join(cluster.directory, "source")
    os.mkdir(source)
    files = {f"{directory}/f{i:05}": file_size for i in range(size // file_size)}
    for path in files:
        with open(os.path.join(source, os.path.basename(path)), "wb") as file:
            file.write(file_data(path, file_size))
    cluster[1].cli("put", "v", source, f"/{directory}")
    shutil.rmtree(source)
    return files


def hot_set(reader, hot, scans):
    """Reads the hot set twice, and then again after each scan. Returns the mean of those later reads."""
    reader.read_all(hot)
    reader.read_all(hot)
    later = []
    for scan in scans:
        reader.read_all(scan)
        later.append(reader.read_all(hot))
    return sum(later) / len(later)


def epochs(reader, files, n):
    """Returns the result of each of n shuffled epochs."""
    return [reader.read_all(files, shuffled=True) for _ in range(n)]
