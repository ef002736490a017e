"""Objects at each type of origin are overwritten, deleted and added at random, while nodes refresh, read and evict.

A read must return the version that its view lists, or fail with CHANGED and the key. It may fail only if that version is gone.
Two versions of a key often have the same size, so that only the ETag tells them apart.

NewMounts never refreshes. It mounts random nested URLs and branches, each of which must equal the origin.

    REMORA_DIFFERENTIAL_SECONDS=120  runs for that long in all, with a fresh seed unless REMORA_SEED is set"""
# Labels: differential slow-disk
import collections
import functools
import os
import pathlib
import random
import threading
import time
import unittest
from collections.abc import Iterator

import botocore.handlers

import buckets
import origin_types
import remora
from mounting import mounts
from origin_types import TypedCluster
from origins import MemoryBucket, OriginCluster

MIB = 1 << 20
SIZES = {"tiny": 9, "d/small": 70000, "d/a b+%é": 300000, "chunk": MIB, "d/e/two": MIB + 9, "large": 6 * MIB + 100}
SECONDS = float(os.environ.get("REMORA_DIFFERENTIAL_SECONDS", 0))
RUNS = 15  # that share the time
SEED = int(os.environ.get("REMORA_SEED", random.randrange(1 << 30) if SECONDS else 1))
OUTCOMES_MIN = remora.scale(8, 30)  # listings, reads and failures

with_time = unittest.skipUnless(SECONDS or remora.LONG, "it starts a server and a cluster for each type: sh tests/run.sh gate differential")


class Model:
    """The bucket does not change during a refresh, so the model knows each listing. The size of the object `listing` is its number."""

    def __init__(self, cluster, url):
        self.cluster, self.url, self.random = cluster, url, random.Random(SEED)
        self.current, self.listings = {}, []  # A version is (seed, size).
        self.outcomes, self.lock = collections.Counter(), threading.Lock()

    @staticmethod
    @functools.lru_cache(32)
    def data(version):
        return random.Random(version[0]).randbytes(version[1])

    def change(self):
        name = self.random.choice(list(SIZES))
        size = self.random.choice([SIZES[name]] * 4 + [0, SIZES[name] + 1, SIZES[name] // 2 + 8, None])
        version = None if size is None else (self.random.random(), size)
        self.current[name] = version
        self.cluster.put({f"v/{name}": version and self.data(version)})

    def note_listing(self):
        self.cluster.put({"v/listing": bytes(len(self.listings))})
        self.listings.append(dict(self.current))

    def refresh(self):
        self.note_listing()
        self.cluster.refresh("v", self.random.choice(self.cluster.nodes))

    def read(self, api, view, name, version, draw):
        for _ in range(3):
            offset, length = draw.choice([0, draw.randrange(SIZES[name])]), draw.choice([4096, MIB])
            try:
                found = api.call("fs.read", view=view, path=name, offset=offset, length=length)["data"]
            except remora.ApiError as error:
                if version is None and error.symbol == "NOTFOUND":
                    return "absent"
                assert error.symbol == "CHANGED" and f"{self.url}/{name}: " in str(error), f"seed {SEED}: {error}"
                assert self.current[name] != version, f"seed {SEED}: the version still exists: {error}"
                return "failed"
            assert found == self.data(version)[offset:offset + length], f"seed {SEED}: {name} has other bytes at {offset}"
        return "read"

    def read_listing(self, node, draw):
        with node.api() as api:
            view = api.view("v", read_only=True)
            listing = self.listings[api.call("fs.stat", view=view, path="listing")["size"]]
            for name in draw.sample(list(SIZES), len(SIZES)):
                outcome = self.read(api, view, name, listing.get(name), draw)
                with self.lock:
                    self.outcomes[outcome] += 1

    def keep_reading(self, node, stop):
        draw = random.Random(f"{SEED} {node.name}")
        while not stop.is_set():
            self.read_listing(node, draw)
            if draw.random() < 0.5:
                node.cli("evict", "v")


class Differential(unittest.TestCase):
    def compare_bucket(self, cluster, *options):
        # botocore stalls for a minute after an empty upload that has an Expect header.
        cluster.server.s3.meta.events.unregister("before-call.s3", botocore.handlers.add_expect_header)
        self.compare(cluster, "s3://bucket/v", options)

    def compare_type(self, kind):
        with kind() as origin, TypedCluster(origin) as cluster:
            self.compare(cluster, origin.url("v"), outcomes=("read",) if origin.keeps_versions else ("read", "failed"))

    def compare(self, cluster, url, options=(), outcomes=("read", "failed")):
        cluster.add_cache("direct", credentials=True)
        cluster.add_cache("keyless")
        model = Model(cluster, url)
        for _ in range(10):
            model.change()
        model.note_listing()
        cluster.create("v", *options)
        end = time.monotonic() + SECONDS / RUNS
        with remora.Threads(*[functools.partial(model.keep_reading, node) for node in cluster.nodes]) as readers:
            while not readers.problems and (time.monotonic() < end or min(len(model.listings), *(model.outcomes[one] for one in outcomes)) < OUTCOMES_MIN):
                (model.refresh if model.random.random() < 0.25 else model.change)()
        model.refresh()
        for node in cluster.nodes:
            model.read_listing(node, model.random)
        print(f"seed {SEED}: {len(model.listings)} listings, {dict(model.outcomes)}")

    def test_a_server_that_ignores_if_match(self):
        """The requests are anonymous, because a signature would cover the header that the proxy removes."""
        with buckets.Minio(None) as server, OriginCluster(1, server=server) as cluster:
            def serve(handler, forward=cluster.proxy.serve):
                del handler.headers["If-Match"]
                forward(handler)

            cluster.proxy.serve = serve
            cluster.make_public()
            self.compare_bucket(cluster, "--anonymous")
            self.assertFalse([request for request in cluster.gets() if "Authorization" in request.headers])

    @remora.full("it starts four servers and clusters")
    def test_each_service(self):
        for profile in (None, "aws", "r2", "gcs"):
            with self.subTest(profile), buckets.Minio(profile) as server, OriginCluster(server=server) as cluster:
                self.compare_bucket(cluster)

    def test_a_directory(self):
        self.compare_type(origin_types.Directory)

    @with_time
    def test_each_type(self):
        for kind in origin_types.TYPES:
            with self.subTest(kind.scheme):
                self.compare_type(kind)


class RandomTrees(unittest.TestCase):
    """Names are prefixes of each other, and a path is a file at one time and a directory at another."""
    NAMES = "a", "a.b", "b"

    def start(self, cluster: remora.Cluster) -> None:
        self.cluster = cluster
        self.random = random.Random(SEED)
        self.top = pathlib.Path(self.cluster.directory, "top")

    def draw_path(self, depth_min: int, depth_max: int) -> str:
        return "/".join(self.random.choices(self.NAMES, k=self.random.randint(depth_min, depth_max)))

    def change(self, files: dict[str, bytes]) -> None:
        path = self.draw_path(1, 3)
        for other in [one for one in files if f"{one}/".startswith(f"{path}/") or path.startswith(f"{one}/")]:
            del files[other]
        if self.random.random() < 0.8:
            files[path] = self.random.randbytes(self.random.choice([0, 4, 4, 4]))

    def check(self, url: str, files: dict[str, bytes], path: str) -> None:
        below = f"{path}/".lstrip("/")
        expected = {name.removeprefix(below): data for name, data in files.items() if name.startswith(below)}
        url = f"{url}/{path}"
        result = self.cluster[1].cli("mount", url, str(self.top), check=None)
        if result.returncode != 0:
            self.assertEqual(expected, {}, f"seed {SEED}: {url}: {result.stderr}")
        else:
            try:
                shown = {str(one.relative_to(self.top)): one.read_bytes() if one.is_file() else None for one in self.top.rglob("*")}
            finally:
                self.cluster[1].cli("umount", str(self.top))
            directories = {str(parent): None for name in expected for parent in pathlib.Path(name).parents[:-1]}
            self.assertEqual(shown, expected | directories, f"seed {SEED}: {url}")
            self.assertTrue(shown, f"seed {SEED}: {url} is missing, but was mounted")
            self.assertNotIn(b"warning", result.stderr)

    def rounds(self) -> Iterator[None]:
        end = time.monotonic() + SECONDS / RUNS
        for _ in range(remora.scale(40, 150)):
            yield
        while time.monotonic() < end:
            yield


@mounts
class NewMounts(RandomTrees):
    def setUp(self) -> None:
        self.bucket = self.enterContext(MemoryBucket())
        self.start(self.enterContext(OriginCluster(1, endpoint=self.bucket.url)))

    def test_prefixes(self) -> None:
        files: dict[str, bytes] = {}
        for _ in self.rounds():
            for _ in range(3):
                self.change(files)
            self.bucket.objects = {f"p/{name}": data for name, data in files.items()}
            self.check("s3://bucket/p", files, self.draw_path(0, 2))

            name = self.draw_path(1, 3)
            result = self.cluster[1].cli("cat", f"s3://bucket/p/{name}", check=None)
            if result.returncode == 0:
                self.assertEqual(result.stdout, files.get(name), f"seed {SEED}: {name}")
            else:
                self.assertNotIn(name, files, f"seed {SEED}: {result.stderr}")

    def test_branches(self) -> None:
        branches = {name: {"README.md": name.encode()} for name in ("main", "next")}
        for name, files in branches.items():
            self.cluster.hub.publish("o/n", dict(files), name)
        for _ in self.rounds():
            name = self.random.choice(list(branches))
            self.change(branches[name])
            self.cluster.hub.publish("o/n", dict(branches[name]), name)
            name = self.random.choice(list(branches))
            self.check(f"hf://o/n@{name}", branches[name], self.draw_path(0, 1))


@mounts
@with_time
class NewMountsOfEachType(RandomTrees):
    def test_nested_urls(self) -> None:
        for kind in origin_types.TYPES:
            with self.subTest(kind.scheme), kind() as origin, TypedCluster(origin) as cluster:
                self.start(cluster)
                files = {"README.md": b"It keeps the repository from being empty."}
                origin.put({f"p/{name}": data for name, data in files.items()})
                for _ in self.rounds():
                    before = dict(files)
                    for _ in range(3):
                        self.change(files)
                    origin.put({f"p/{name}": None for name in before.keys() - files.keys()})
                    origin.put({f"p/{name}": data for name, data in files.items() - before.items()})
                    self.check(origin.url("p"), files, self.draw_path(0, 2))


if __name__ == "__main__":
    unittest.main()
