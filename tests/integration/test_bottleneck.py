"""`remora top` and `doctor` name the limit that a real load has hit."""
import json
import os
import subprocess
import unittest

import remora
from bucket_cluster import BucketCluster
from buckets import Minio
from http_servers import Proxy
from slow_disk import SlowDisk

MIB = 1 << 20


class Bottleneck(unittest.TestCase):
    def expect(self, voter, cache, limit, text):
        """The cache fetches the volume again and again, until both tools have named the limit."""
        def load(stop):
            while not stop.is_set():
                with subprocess.Popen([cache.program, "--socket", cache.socket, "warm", "-q", "v", "--wait"]) as warm:
                    while warm.poll() is None and not stop.wait(0.05):
                        pass
                    warm.kill()
                cache.cli("evict", "v", check=None)

        def top_names_it():
            return any(line.startswith("cache ") and line.split()[-1] == limit for line in voter.cli("top", "--once").stdout.decode().splitlines())

        with remora.Threads(load):
            remora.wait_for(f"top shows {limit}", top_names_it)
            remora.wait_for(f"doctor says {text}", lambda: f"load was limited by {text}".encode() in cache.cli("doctor", check=None).stdout)

    def test_a_rate_limit(self):
        with remora.Cluster(1) as cluster:
            cluster[1].cli("volume", "create", "v")
            cluster[1].cli("put", "v", "-", "/f", input=os.urandom(16 * MIB))
            cache = cluster.add("cache", "--download-limit", "2M")
            cache.start().wait_cluster()
            self.assertEqual({node["limit"] for node in json.loads(cache.cli("cluster", "transfers", "--json").stdout)["nodes"]}, {""})
            self.expect(cluster[1], cache, "rate_limit", "--download-limit")

    @remora.full("a large transfer")
    def test_the_window_of_a_distant_bucket(self):
        with Minio() as server, Proxy(server.url, latency_s=0.5) as proxy, BucketCluster(1, server=server, endpoint=proxy.url) as cluster:
            cluster.create("v")
            cluster.add_cache("writer").cli("put", "v", "-", "/f", input=os.urandom(96 * MIB))
            cluster.nodes[-1].cli("evict", "v")
            self.expect(cluster[1], cluster.add_cache("cache", "--bucket-requests", "2"), "window", "the number of concurrent requests")

    @remora.full("a large transfer")
    def test_a_slow_disk(self):
        with remora.scratch() as directory, SlowDisk(directory, "disk", 1024, 5) as disk, remora.Cluster(1) as cluster:
            cluster[1].cli("volume", "create", "v")
            cluster[1].cli("put", "v", "-", "/f", input=os.urandom(192 * MIB))
            cache = cluster.add("cache", "--data", f"{disk.path}/data", "--free-space", "16M")
            cache.start().wait_cluster()
            self.expect(cluster[1], cache, "disk", "the node's disk")
            disk.set_rate(float("inf"))


if __name__ == "__main__":
    unittest.main()
