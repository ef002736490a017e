"""A voter with a data set, and the members of a cache group that read it in shuffled epochs. The benchmark uses it too."""
import concurrent.futures
import os
import random
import shutil
import zlib

import metrics
import remora

MIB = 1 << 20


class Group:
    """`files` maps names to sizes. Each member's cache holds a third of the data set."""

    def __init__(self, cluster, files):
        self.cluster, self.files, self.members, self.ports = cluster, files, [], {}
        self.size = sum(files.values())
        self.sums = {}
        self.random = random.Random(1)
        voter = cluster[1]
        self.ports[voter] = remora.free_ports(1)[0]
        voter.arguments += ["--metrics", f"127.0.0.1:{self.ports[voter]}"]
        cluster.start()
        source = os.path.join(cluster.directory, "source")
        os.mkdir(source)
        for name, size in files.items():
            with open(os.path.join(source, name), "wb") as file:
                for offset in range(0, size, MIB):
                    data = self.random.randbytes(min(MIB, size - offset))
                    self.sums[name, offset] = zlib.crc32(data)
                    file.write(data)
        voter.cli("volume", "create", "v")
        voter.cli("put", "v", source, "/data")
        shutil.rmtree(source)

    def add(self, *names, group="train"):
        """Starts members, and waits until all of them know each other."""
        for name in names:
            port = remora.free_ports(1)[0]
            node = self.cluster.add(name, "--cache-size", str(self.size // 3), "--metrics", f"127.0.0.1:{port}")
            if group:
                node.environment["REMORA_CACHE_GROUP"] = group
            self.ports[node] = port
            self.members.append(node.start(wait=False))
        for node in self.members[-len(names):]:
            node.wait_ready()
            node.wait_cluster()
            node.cli("log", "v")  # It waits for all metadata, without which a member serves nothing.
        if group:
            self.wait_for_members()

    def wait_for_members(self):
        remora.wait_for("the members know each other", lambda: all(self.metric(node, "group_members") == len(self.members) for node in self.members))

    def metric(self, node, name):
        return metrics.parse(metrics.get(self.ports[node])[1])["remora_" + name]

    def timeouts(self):
        return sum(self.metric(node, "group_timeouts_total") for node in self.members)

    def read(self, node, samples):
        with node.api() as api:
            view = api.view("v", read_only=True)
            for sample in samples:
                for name, offset in sample:
                    data = api.call("fs.read", view=view, path="data/" + name, offset=offset, length=MIB)["data"]
                    assert zlib.crc32(data) == self.sums[name, offset], (node.name, name, offset)

    def epoch(self, by_file=True, sharded=True, read=None):
        """Reads shuffled files, or shuffled MiB of them: each on one member, or on all. Returns what the voter sent, in data sets."""
        samples = [[(name, offset) for offset in range(0, size, MIB)] for name, size in self.files.items()] if by_file else [[key] for key in self.sums]
        n = len(self.members)
        self.random.shuffle(samples)
        shares = [samples[i::n] if sharded else self.random.sample(samples, len(samples)) for i in range(n)]
        before = self.metric(self.cluster[1], "contents_sent_bytes_total")
        with concurrent.futures.ThreadPoolExecutor(n) as pool:
            list(pool.map(read or self.read, self.members, shares))
        return (self.metric(self.cluster[1], "contents_sent_bytes_total") - before) / self.size
