"""Reading from a real bucket: how much it sends for many readers, relaying by voters, and the errors that programs get."""
# Labels: gate profiles timed clouds
import concurrent.futures
import json
import os
import re
import shutil
import tempfile
import threading
import unittest
import urllib.parse

import bucket_cluster
import buckets
import http_servers
import remora
from mounting import FUSE, mounted

MIB = 1 << 20


class Gate(http_servers.Proxy):
    """A proxy that can refuse presigned requests, as a firewall does for caches, and hold downloads back."""

    def __init__(self, server):
        super().__init__(server.url)
        self.is_from_cache = server.is_from_cache
        self.refuses_presigned = False
        self.passes = {}  # for a volume: a semaphore of the caches' downloads that pass before the others wait for `released`
        self.released = threading.Event()

    def serve(self, handler):
        path = urllib.parse.unquote(handler.path)
        if self.refuses_presigned and self.is_from_cache(handler.path, handler.headers):
            handler.send_head(403, [("Content-Length", 0)])
            return
        for volume, passes in list(self.passes.items()):
            if f"/{volume}/data/" in path and self.is_from_cache(handler.path, handler.headers) and not passes.acquire(blocking=False):
                self.released.wait(remora.READY_S)
        super().serve(handler)


def range_of(headers):
    match = re.fullmatch(r"bytes=(\d+)-(\d+)", headers.get("Range", ""))
    return range(int(match[1]), int(match[2]) + 1) if match else range(0)


class Reads(unittest.TestCase):
    """The voters have space for less than any of the large files. Each test has a volume and readers of its own."""

    @classmethod
    def setUpClass(cls):
        server = cls.enterClassContext(buckets.server())
        cls.proxy = cls.enterClassContext(Gate(server))
        cls.cluster = cls.enterClassContext(bucket_cluster.BucketCluster(arguments=["--capacity", "16M"], server=server, endpoint=cls.proxy.url))

    def setUp(self):
        self.volume = f"v{len(self.cluster.nodes)}"
        self.directory = self.enterContext(tempfile.TemporaryDirectory(dir=self.cluster.directory))
        self.cluster.create(self.volume)

    def add_cache(self, *arguments):
        node = self.cluster.add_cache(f"c{len(self.cluster.nodes)}", *arguments)
        self.addCleanup(shutil.rmtree, node.data)
        self.addCleanup(node.stop)
        return node

    def publish(self, files):
        """Afterwards only the bucket has the files."""
        source = os.path.join(self.directory, "source")
        os.mkdir(source)
        for name, data in files.items():
            with open(os.path.join(source, name), "wb") as file:
                file.write(data)
        writer = self.cluster.add_cache(f"w{len(self.cluster.nodes)}", "--bucket-direct-size", "1K")
        writer.cli("put", self.volume, source, "/tree")
        writer.stop()
        shutil.rmtree(writer.data)
        shutil.rmtree(source)

    def downloads(self):
        """The sizes of the ranges that were requested of the volume's objects."""
        return [len(range_of(request.headers)) for request in list(self.proxy.requests)
                if request.method == "GET" and f"/{self.volume}/data/" in urllib.parse.unquote(request.target)]

    def cat(self, node, name, *options, **more):
        return node.cli("cat", self.volume, f"/tree/{name}", *options, **more)

    def expect_once(self, size):
        """A node that stalls for seconds loses its leases, so the upper bounds need a quiet machine. tests/sim/test_bucket_read.c
        asserts them in every run."""
        self.assertGreaterEqual(sum(self.downloads()), size)
        if remora.LONG:
            self.assertLessEqual(sum(self.downloads()), 1.1 * size)

    def on_all(self, function):
        readers = [self.add_cache() for _ in range(remora.scale(4, 16))]
        with concurrent.futures.ThreadPoolExecutor(len(readers)) as pool:
            list(pool.map(function, readers))

    def test_readers_of_one_file_download_it_once(self):
        data = os.urandom(remora.scale(20, 128) * MIB)
        self.publish({"a": data})
        self.on_all(lambda node: self.assertTrue(self.cat(node, "a").stdout == data))
        self.expect_once(len(data))
        print(f"one file: {sum(self.downloads()) / len(data):.3f} times the data")

    def test_readers_of_a_tree_download_its_packs_once(self):
        files = {f"f{i:05}": os.urandom(8 << 10) for i in range(remora.scale(1000, 10000))}
        size = sum(map(len, files.values()))
        self.publish(files)
        self.assertEqual(self.cat(self.add_cache(), "f00777").stdout, files["f00777"])
        self.assertEqual(self.downloads(), [len(files["f00777"])])

        def read(node):
            node.cli("volume", "warm", self.volume, "--wait")
            with node.api() as api:
                view = api.view(self.volume)
                for name in list(files)[::97]:
                    self.assertEqual(api.read(view, f"tree/{name}"), files[name])

        self.on_all(read)
        self.expect_once(size)
        if remora.LONG:
            self.assertLessEqual(len(self.downloads()), len(files) // 50)
        print(f"{len(files)} files: {sum(self.downloads()) / size:.3f} times the data in {len(self.downloads())} requests")

    def test_a_file_passes_through_a_smaller_cache(self):
        data = os.urandom(40 * MIB)
        self.publish({"a": data})
        self.assertTrue(self.cat(self.add_cache("--cache-size", "16M"), "a").stdout == data)
        self.expect_once(len(data))

    def test_a_cache_without_access_reads_through_the_voters(self):
        files = {"large": os.urandom(remora.scale(56, 512) * MIB), "small": os.urandom(100 << 10)}
        self.publish(files)
        self.proxy.refuses_presigned = True
        self.addCleanup(setattr, self.proxy, "refuses_presigned", False)
        reader = self.add_cache()
        for name, data in files.items():
            self.assertTrue(self.cat(reader, name).stdout == data)

    def test_a_changed_or_missing_object_is_an_error_that_names_it(self):
        self.publish({"a": os.urandom(3 * MIB)})
        (key,), s3, reader = self.cluster.objects(f"{self.volume}/data/"), self.cluster.server.s3, self.add_cache()
        body = bytearray(s3.get_object(Bucket="bucket", Key=key)["Body"].read())
        body[-1] ^= 1
        s3.put_object(Bucket="bucket", Key=key, Body=bytes(body))
        self.assertIn(f"{buckets.ROOT}/{key}", self.cat(reader, "a", check=None).stderr.decode())
        s3.delete_object(Bucket="bucket", Key=key)
        for command in [["volume", "warm", self.volume, "--wait"], *remora.scale([], [["get", self.volume, "/tree", self.directory]])]:
            result = reader.cli(*command, check=None)
            self.assertNotEqual(result.returncode, 0)
            self.assertIn(f"{buckets.ROOT}/{key}", result.stderr.decode())
        if FUSE and remora.LONG:
            with mounted(reader, self.volume) as path, self.assertRaises(OSError), open(f"{path}/tree/a", "rb") as file:
                file.read()
        self.assertRegex(reader.tail(100000), f"read_failed.*{buckets.ROOT}/{key}")

    def test_transfers_name_the_bucket(self):
        self.publish({"a": os.urandom(12 * MIB)})
        reader = self.add_cache()
        self.proxy.passes[self.volume] = threading.Semaphore(2)

        def sources():
            transfers = json.loads(self.cluster[1].cli("cluster", "transfers", "--json").stdout)["transfers"]
            return [source["node"] for transfer in transfers for source in transfer["from"]]

        with concurrent.futures.ThreadPoolExecutor() as pool:
            warming = pool.submit(reader.cli, "volume", "warm", self.volume, "--wait")
            try:
                remora.wait_for("the bucket among the sources", lambda: f"{buckets.ROOT}/{self.volume}" in sources())
                remora.wait_for("the bucket as the source of the remaining chunks",
                                lambda: b"the bucket or origin has the chunks" in self.cluster[1].cli("cluster", "transfers").stdout)
            finally:
                self.proxy.released.set()
            warming.result()


if __name__ == "__main__":
    unittest.main()
