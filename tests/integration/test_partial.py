"""A new node reads before it has a volume's map, and a reader of a tag gets only that tag (docs/internals/protocol-partial.md)."""
# Labels: gate
import concurrent.futures
import contextlib
import errno
import itertools
import json
import os
import pathlib
import unittest
from collections.abc import Iterator

import remora
from audit_log import records, scoped_key
from bucket_cluster import BucketCluster
from mounting import FUSE, mounted
from purges import found, put, states, wait_complete
from restarts import Service, needs_resend

NAMES = [f"{number:05}" for number in range(2500)]  # Smaller volumes are not read in slices.
LAST = f"data/{NAMES[-1]}"
WEIGHTS = os.urandom(3 << 20)
needs_fuse = unittest.skipUnless(FUSE, "no FUSE")


def data_of(name: str) -> bytes:
    return name[-5:].encode() * 20


def fill(node: remora.Node, volume: str) -> None:
    with node.api() as api:
        view = api.view(volume)
        for at in range(0, len(NAMES), 500):
            entries = [{"path": f"data/{name}", "kind": "file", "data": data_of(name)} for name in NAMES[at:at + 500]]
            api.call("fs.put", view=view, entries=entries, parents=True)
        api.write(view, "model/config", b"first")
        api.call("fs.link", view=view, **{"from": "model/config", "to": "linked"})
        api.call("fs.put", view=view, entries=[{"path": "latest", "kind": "symlink", "target": "model"}])
        api.commit(view)
    node.cli("put", volume, "-", "/model/weights", input=WEIGHTS)
    node.cli("tag", volume, "t")


def read(*parts: str) -> bytes:
    return pathlib.Path(*parts).read_bytes()


def has_map(node: remora.Node, volume: str) -> bool:
    with node.api() as api:
        return bool(api.call("volume.info", name=volume, reload=False)["inodes"] >= len(NAMES))


class NewNode(unittest.TestCase):
    """Each test has a new cache. Those that change a volume have their own."""
    cluster: remora.Cluster
    numbers = itertools.count()

    @classmethod
    def setUpClass(cls) -> None:
        cls.cluster = cls.enterClassContext(remora.Cluster(3))
        cls.cluster[1].cli("volume", "create", "same", "--shared-tags")
        fill(cls.cluster[1], "same")

    def setUp(self) -> None:
        self.voter = self.cluster[1]

    def create(self, *options: str, name: str = "") -> str:
        name = name or f"v{next(self.numbers)}"
        self.voter.cli("volume", "create", name, *options)
        fill(self.voter, name)
        return name

    def add_cache(self, key: str | None = None) -> remora.Node:
        cache: remora.Node = self.cluster.add(f"c{next(self.numbers)}", key=key).start()
        self.addCleanup(cache.stop)
        cache.wait_cluster()
        return cache

    def mount(self, node: remora.Node, version: str, *options: str) -> str:
        return str(self.enterContext(mounted(node, version, *options, name=f"m{next(self.numbers)}")))

    @contextlib.contextmanager
    def paused(self, *numbers: int) -> Iterator[None]:
        with contextlib.ExitStack() as stack:
            for number in numbers:
                self.cluster[number].pause()
                stack.callback(self.cluster[number].resume)
            yield

    def test_commands_read_a_tag_without_the_map(self) -> None:
        cache = self.add_cache()
        self.assertEqual(cache.cli("cat", "same@t", "/latest/config").stdout, b"first")
        self.assertEqual(cache.cli("cat", "same@t", LAST).stdout, data_of(LAST))
        cache.cli("cat", "same@t", "/data/01500x", check=1)
        self.assertIn(b"no tag", cache.cli("cat", "same@u", "/linked", check=None).stderr)
        self.assertEqual(cache.cli("ls", "same@t", "/data").stdout, self.voter.cli("ls", "same@t", "/data").stdout)
        cache.cli("get", "same@t", "/model", f"{cache.data}.got")
        self.assertTrue(read(f"{cache.data}.got", "weights") == WEIGHTS)
        self.assertFalse(has_map(cache, "same"))
        with self.paused(1, 2, 3):
            self.assertTrue(cache.cli("cat", "same@t", "/model/weights", "--local").stdout == WEIGHTS)

    def test_a_view_keeps_its_snapshot_while_the_map_arrives(self) -> None:
        volume, cache = self.create(), self.add_cache()
        with cache.api() as api:
            opened = api.call("view.open", volume=volume)
            view = opened["view"]
            self.assertEqual(opened["snapshot"], 0)
            self.voter.cli("rm", volume, LAST)
            self.voter.cli("put", volume, "-", "/data/01000x", input=b"later")
            for _ in range(2):
                self.assertEqual(api.read(view, LAST), data_of(LAST))
                self.assertRaisesRegex(remora.ApiError, "NOTFOUND", api.read, view, "data/01000x")
                self.assertEqual(api.call("fs.stat", view=view, path="linked")["links"], 2)
                remora.wait_for("the map arrives", lambda: has_map(cache, volume))
            api.reload(view)
            self.assertEqual(api.read(view, "data/01000x"), b"later")

    def test_writes_wait_for_the_map(self) -> None:
        volume, cache = self.create(), self.add_cache()
        with cache.api() as api:
            view = api.view(volume)
            self.assertRaisesRegex(remora.ApiError, "NOTEMPTY", api.call, "fs.remove", view=view, path="data")
            api.call("fs.write", view=view, path="linked", offset=0, data=b"F")
            api.commit(view)
        self.assertEqual(self.voter.cli("cat", volume, "/model/config").stdout, b"First")

    def test_a_reload_lists_what_differs_in_a_moved_tag(self) -> None:
        volume = self.create("--shared-tags")
        with self.add_cache().api() as api:
            view = api.view(f"{volume}@t", sub="model", read_only=True)
            api.call("fs.list", view=view, path="")
            self.voter.cli("put", volume, "-", "/model/new", input=b"second")
            self.voter.cli("tag", volume, "t", "--force")
            reloaded = api.reload(view)
            self.assertEqual((reloaded["changed"], reloaded["more"]), (["new"], False))

    def test_local_reads_notice_what_happens_to_a_tag(self) -> None:
        volume, cache = self.create("--shared-tags"), self.add_cache()
        self.voter.cli("tag", f"{volume}@t", "twin")
        for tag in ("twin", "t"):
            cache.cli("cat", f"{volume}@{tag}", "/linked")
        local = ("cat", f"{volume}@twin", "/linked", "--local")
        with self.paused(1, 2, 3):
            self.assertEqual(cache.cli(*local).stdout, b"first")
        self.voter.cli("tag", volume, "--delete", "twin")
        remora.wait_for("the tag is gone", lambda: b"no tag" in cache.cli(*local, check=None).stderr)
        self.assertFalse(has_map(cache, volume))

    def test_a_cache_with_the_map_gets_no_other_tags(self) -> None:
        volume = self.create()
        with self.add_cache().api() as api:
            inodes = api.call("volume.info", name=volume)["inodes"]
            self.assertRaisesRegex(remora.ApiError, "no tag", api.view, f"{volume}@mistyped", read_only=True)
            self.assertEqual(api.read(api.view(f"{volume}@t", read_only=True, local=True), LAST), data_of(LAST))
            self.assertEqual(api.call("volume.info", name=volume)["inodes"], inodes)

    def test_a_tag_is_warmed_and_evicted_without_the_map(self) -> None:
        cache = self.add_cache()
        cache.cli("warm", "same@t", "/none", "--wait", check=1)
        for paths in (["/latest"], []):
            cache.cli("warm", "same@t", *paths, "--wait")
            self.assertTrue(found(cache, WEIGHTS))
            cache.cli("evict", "same")
            remora.wait_for("the data is gone", lambda: not found(cache, WEIGHTS))
        self.assertFalse(has_map(cache, "same"))
        cache.cli("evict", "same", "/model/weights")

    def test_sub_paths(self) -> None:
        with self.add_cache().api() as api:
            for version in ("same@t", "same"):
                self.assertEqual(api.read(api.view(version, sub="latest", read_only=True), "config"), b"first")
                self.assertEqual(api.read(api.view(version, sub="data", read_only=True), NAMES[-1]), data_of(LAST))

    @needs_fuse
    def test_mounts(self) -> None:
        volume, cache = self.create(), self.add_cache()
        for version in (f"{volume}@t", volume):
            self.assertFalse(has_map(cache, volume))
            top = self.mount(cache, version)
            self.assertEqual(read(top, LAST), data_of(LAST))
            self.assertFalse(os.path.exists(f"{top}/data/01500x"))
            self.assertTrue(os.path.samefile(f"{top}/linked", f"{top}/latest/config"))
            self.assertEqual(os.stat(f"{top}/linked").st_nlink, 2)
            self.assertGreater(os.statvfs(top).f_files - os.statvfs(top).f_ffree, len(NAMES))
            self.assertEqual(sorted(os.listdir(f"{top}/data")), NAMES)
            self.assertTrue(read(top, "model/weights") == WEIGHTS)
        os.rename(f"{top}/model", f"{top}/moved")
        cache.cli("commit", top)
        self.assertEqual(self.voter.cli("cat", volume, "/moved/config").stdout, b"first")

    @needs_fuse
    def test_a_scratch_mount_changes_a_tag_without_the_map(self) -> None:
        cache = self.add_cache()
        top = self.mount(cache, "same@t", "--scratch")
        os.rename(f"{top}/data", f"{top}/moved")
        pathlib.Path(top, "linked").write_bytes(b"second")
        self.assertEqual(sorted(os.listdir(f"{top}/moved")), NAMES)
        self.assertEqual((read(top, f"moved/{NAMES[-1]}"), read(top, "latest/config")), (data_of(LAST), b"second"))
        self.assertFalse(has_map(cache, "same"))

    @needs_fuse
    def test_a_mount_reloads_from_its_layer(self) -> None:
        volume = self.create("--shared-tags")
        for version, data in ((f"{volume}@t", b"second"), (volume, b"third")):
            cache = self.add_cache()
            top = self.mount(cache, version)
            self.assertNotEqual(read(top, LAST), data)
            self.assertFalse(os.path.exists(f"{top}/{data.decode()}"))
            for path in (LAST, data.decode()):
                self.voter.cli("put", "-f", volume, "-", path, input=data)
            self.voter.cli("tag", volume, "t", "--force")
            cache.cli("reload", top)
            self.assertEqual((read(top, LAST), read(top, data.decode())), (data, data))

    @needs_fuse
    def test_run(self) -> None:
        cache = self.add_cache()
        top = f"{cache.data}.run"
        os.mkdir(top)
        self.assertEqual(cache.cli("run", "-v", f"same@t:{top}", "--", "cat", f"{top}/{LAST}").stdout, data_of(LAST))
        self.assertFalse(has_map(cache, "same"))

    @needs_fuse
    @needs_resend
    def test_calls_wait_for_silent_voters_across_a_restart(self) -> None:
        service = Service(self.cluster.add("service"))
        self.addCleanup(service.node.kill)
        top = self.mount(service.node, "same")
        with open(f"{top}/linked", "rb") as file, concurrent.futures.ThreadPoolExecutor() as pool:
            with self.paused(1, 2, 3):
                data, names = pool.submit(read, top, LAST), pool.submit(os.listdir, f"{top}/data")
                service.restart()
            self.assertEqual((file.read(), data.result(), sorted(names.result())), (b"first", data_of(LAST), NAMES))

    @needs_fuse
    @remora.full("it waits for a timeout")
    def test_the_kernel_does_not_remember_a_missing_slice(self) -> None:
        top = self.mount(self.add_cache(), "same")
        with self.paused(1, 2, 3), self.assertRaises(OSError) as caught:
            os.stat(f"{top}/{LAST}")
        self.assertNotEqual(caught.exception.errno, errno.ENOENT)
        self.assertEqual(read(top, LAST), data_of(LAST))

    def test_a_purge_reaches_the_reader_of_a_tag(self) -> None:
        self.create(name="v")
        secrets = [put(self.voter, f"/secret/{size}", size) for size in (100, 200_000)]
        self.voter.cli("tag", "v", "secret")
        cache = self.add_cache()
        for secret in secrets:
            self.assertEqual(cache.cli("cat", "v@secret", f"/secret/{len(secret)}").stdout, secret)
            remora.wait_for("the file is written", lambda: found(cache, secret))
        cache.stop()
        status = json.loads(self.voter.cli("purge", "v", "/secret", "-r", "--force", "--json", check=4).stdout)
        self.assertEqual(states(status)[cache.name], "offline")
        cache.start().wait_cluster()
        wait_complete(self.voter)
        self.assertEqual(found(cache, *secrets), [])
        cache.cli("cat", "v@secret", "/secret/100", "--local", check=1)
        self.assertEqual(cache.cli("cat", "v@secret", LAST).stdout, data_of(LAST))

    def test_a_scoped_reader_is_audited(self) -> None:
        volume = self.create("--audit")
        cache = self.add_cache(scoped_key(self.cluster, "scoped", f"{volume}:ro")[0])
        self.assertTrue(cache.cli("cat", f"{volume}@t", "/model/weights").stdout == WEIGHTS)
        self.assertNotEqual(cache.cli("cat", "same@t", "/linked", check=None).returncode, 0)
        self.assertIn("model/weights", str(records(cache, volume=volume)))
        self.assertIn(cache.name, str([records(voter, volume=volume) for voter in self.cluster.nodes[:3]]))
        self.assertFalse(has_map(cache, volume))


class OtherClusters(unittest.TestCase):
    def test_data_comes_from_the_bucket(self) -> None:
        with BucketCluster(1) as cluster:
            cluster.create("v")
            fill(cluster[1], "v")
            cluster[1].cli("volume", "bucket", "v", "--wait")
            cache = cluster.add_cache("cache")
            self.assertTrue(cache.cli("cat", "v@t", "/model/weights").stdout == WEIGHTS)
            self.assertFalse(has_map(cache, "v"))


if __name__ == "__main__":
    unittest.main()
