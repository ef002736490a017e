"""A deploy touches only what has changed: times, the page cache, and what a server receives."""
# Labels: timed
import os
import pathlib
import random
import shutil
import unittest

import metrics
import remora
from file_calls import read
from follow_case import Following
from mounting import FUSE, mounted
from processes import paused

LAYERED = 2500  # A cache reads the tag of so many files from a partial layer.
SIZE = 100_000


def stats(top):
    return {str(path.relative_to(top)): path.lstat() for path in pathlib.Path(top).rglob("*")}


def times(top):
    return {path: (status.st_mtime_ns, status.st_ctime_ns) for path, status in stats(top).items()}


@unittest.skipUnless(FUSE, "needs /dev/fuse")
class Deploys(Following):
    def create(self, sharing="on", files=0):
        self.begin()
        self.v += sharing
        self.voter.cli("volume", "create", self.v, f"--shared-tags={sharing}")
        self.view = self.api.view(self.v)
        for at in range(0, files, 500):
            entries = [{"path": f"data/{i // 1000}/{i}", "kind": "file", "data": b"%d" % i} for i in range(at, at + 500)]
            self.api.call("fs.put", view=self.view, entries=entries, parents=True)
        self.api.commit(self.view)

    def deploy(self, source=""):
        self.voter.cli("tag", self.v + source, "production", "--force", "--wait", timeout=600)

    def serve(self, *options, sub=""):
        self.deploy()
        return self.mount(*options, volume=f"{self.v}@production{sub}")

    def link(self, kind, path, target):
        if kind == "hard":
            self.api.call("fs.link", view=self.view, **{"from": target, "to": path})
        else:
            self.api.call("fs.put", view=self.view, entries=[{"path": path, "kind": "symlink", "target": target}], overwrite=True, parents=True)
        self.api.commit(self.view)

    def metric(self, name):
        return int(metrics.parse(metrics.get(self.port)[1])[f"remora_{name}_total"])

    def check_times(self, *options):
        """The inodes below @current are new with each deploy, like those that the kernel has forgotten."""
        for path in ("ranker/1/model", "embedder/1/model", "embedder/1/config", "old/model"):
            self.publish(f"models/{path}", path.encode())
        self.link("hard", "models/embedder/linked", "models/embedder/1/model")
        self.voter.cli("tag", self.v, "first")
        top = self.serve(*options, sub=":models")

        def expect(source, changed):
            before = {place: times(place) for place in (top, f"{top}/@current/")}
            self.deploy(source)
            self.cache.cli("reload", top)
            for place, old in before.items():
                new = times(place)
                self.assertEqual({path for path in new if new[path] != old.get(path)}, changed, place)
                self.assertEqual([path for path in changed & old.keys() if new[path][1] <= old[path][1]], [])

        self.publish("models/ranker/1/model", b"second")
        expect("", {"ranker/1", "ranker/1/model"})
        self.voter.cli("rm", self.v, "/models/old/model")
        expect("", {"old"})
        expect("", set())
        expect("@first", {"ranker/1", "ranker/1/model", "old", "old/model"})
        self.link("hard", "models/third", "models/embedder/linked")
        expect("", {"ranker/1", "ranker/1/model", "old", "third", "embedder/linked", "embedder/1/model"})

    def test_only_changed_paths_get_new_times(self):
        self.create()
        self.check_times("--follow=warm")

    def test_the_same_holds_for_the_reload_of_a_copied_tag_on_a_layer(self):
        self.create("off", LAYERED)
        self.check_times()

    def test_releases_share_the_inodes_of_unchanged_files(self):
        """The page cache belongs to the inode."""
        self.create()
        for name in ("same", "linked", "changed"):
            self.publish(name, name[:1].encode() * SIZE)
        self.link("hard", "alias", "linked")
        top = self.serve("--follow")
        first = os.path.realpath(f"{top}/@current")
        self.publish("changed", b"2" * SIZE)
        self.deploy()
        self.assertEqual([name for name in sorted(os.listdir(top)) if os.path.samefile(f"{first}/{name}", f"{top}/@current/{name}")],
                         ["alias", "linked", "same"])
        self.assertEqual((read(f"{first}/changed"), read(f"{top}/@current/changed")), (b"c" * SIZE, b"2" * SIZE))

    def test_a_rollback_advances_the_ctime_of_a_reused_inode(self):
        self.create()
        for name in ("same", "changed"):
            self.publish(name, b"1" * SIZE)
        self.voter.cli("tag", self.v, "first")
        current = self.serve("--follow") + "/@current/"
        with open(f"{current}changed", "rb") as file:
            first = times(current)
            self.publish("changed", b"2" * SIZE)
            self.deploy()
            second = times(current)
            self.assertEqual(os.fstat(file.fileno()).st_ctime_ns, first["changed"][1])
            self.deploy("@first")
            self.assertGreater(times(current)["changed"][1], second["changed"][1])
            self.assertEqual(times(current)["same"], first["same"])

    def check_linked_sub_path(self, follow):
        def move_link(target):
            self.link("symbolic", "latest", target)
            self.voter.cli("tag", self.v, "production", "--force")

        for name in ("s1", "s2"):
            self.publish(f"{name}/f", name.encode())
        self.link("symbolic", "latest", "s1")
        head = self.serve(follow, sub=":latest")
        first = os.readlink(f"{head}/@current")
        self.voter.cli("rm", "-r", self.v, "/s1")
        move_link("s2")
        self.await_state(head, "stalled")
        self.assertIn(b"mount its parent", self.cache.cli("reload", head, check=None).stderr)
        worker = self.mount(volume=f"{self.v}@production:latest", name="worker")
        self.assertEqual((read(f"{head}/@current/f"), read(f"{worker}/@current/f")), (b"s1", b"s2"))
        self.assertRaises(FileNotFoundError, os.stat, f"{worker}/{first}")
        self.assertRaises(FileNotFoundError, os.stat, f"{head}/" + os.readlink(f"{worker}/@current"))
        self.api.reload(self.view)
        self.publish("s1/f", b"new")
        move_link("s1")
        self.expect(head, "f", b"new")
        self.assertEqual(read(self.mount(volume=f"{self.v}@production:latest", name="late") + f"/{first}/f"), b"s1")

    def test_a_mount_refuses_releases_in_which_its_sub_path_leads_elsewhere(self):
        self.create()
        self.check_linked_sub_path("--follow")

    def test_a_warming_mount_on_a_layer_refuses_them_too(self):
        self.create("off", LAYERED)
        self.check_linked_sub_path("--follow=warm")

    def test_warming_follows_new_links_to_files_that_the_server_lacks(self):
        self.create()
        data = {path: random.randbytes(SIZE) for path in ("v1/weights", "blobs/nested", "blobs/direct", "v2/weights")}
        for path, content in {**data, "blobs/unused": random.randbytes(10 * SIZE)}.items():
            self.publish(path, content)
        for path, target in {"latest": "v2", "v1/nested": "../blobs/nested", "v1/cycle": ".", "v1/loop": "loop", "v1/out": "/", "v1/none": "x"}.items():
            self.link("symbolic", path, target)
        top = self.serve("--follow=warm")
        self.await_state(top, "current")
        self.cache.cli("evict", self.v)
        before = self.received()
        self.link("symbolic", "latest", "v1")
        self.link("symbolic", "direct", "blobs/direct")
        self.deploy()
        with paused(self.voter):
            self.assertTrue([read(f"{top}/{path}") for path in ("latest/weights", "latest/nested", "direct")] == list(data.values())[:3])
        self.assertLess(self.received() - before, 10 * SIZE)

    def check_traffic(self, sharing, files):
        self.create(sharing, files)
        self.voter.cli("tag", self.v, "first", timeout=600)
        top = self.serve("--follow=warm")
        self.deploy()  # The server has all names afterwards.
        for source, data in (("", random.randbytes(SIZE)), ("@first", b"1500")):
            before = self.metric("transport_received_bytes")
            if not source:
                self.publish("data/1/1500", data)
            self.deploy(source)
            beyond = self.metric("transport_received_bytes") - before - len(data)
            print(f"{files} files, sharing {sharing}: {beyond} bytes beyond the file")
            self.assertLess(beyond, 100_000)
            self.assertTrue(read(f"{top}/data/1/1500") == data)
        self.assertEqual(sum(len(names) for _, _, names in os.walk(top)), files)

    @remora.full("a voter that stalls for seconds sends the whole tree")
    def test_a_server_receives_only_the_change(self):
        self.check_traffic("on", LAYERED)

    @remora.full("it has 100,000 files")
    def test_one_file_of_100000(self):
        for sharing in ("on", "off"):
            self.check_traffic(sharing, 100_000)

    @remora.full("its changes are random")
    def test_a_server_shows_what_the_voter_shows_after_any_changes(self):
        def describe(top):
            return {path: (one.st_mode, one.st_nlink, one.st_size) for path, one in stats(top).items()}

        for sharing in ("on", "off"):
            self.create(sharing, LAYERED)
            top = self.serve("--follow")
            source = pathlib.Path(self.stack.enter_context(mounted(self.voter, self.v, "--commit", "manual", name=self.v)))
            for turn in range(6):
                for path in random.sample([path for path in source.rglob("*") if path.is_file()], random.choice((1, 20, 300))):
                    random.choice((path.unlink, lambda: path.chmod(0o600), lambda: path.write_bytes(b"x" * turn), lambda: os.link(path, f"{path}-{turn}")))()
                shutil.move(random.choice(list((source / "data").iterdir())), source / f"data/{random.random()}")
                self.voter.cli("commit", str(source))
                self.deploy()
                self.assertEqual(describe(top), describe(source))


if __name__ == "__main__":
    unittest.main()
