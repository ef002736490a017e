"""A directory's mtime behaves as on a local disk, and is the same on every node."""
import itertools
import json
import os
import random
import subprocess
import sys
import time
import unittest
from collections.abc import Callable
from pathlib import Path

from mounting import FUSE, mounted
from releases import PREVIOUS, needs_previous
from remora import Cluster, Node, scale, wait_for

OLD_NS = 10**18
Times = dict[str, int]


def mtimes(top: Path) -> Times:
    return {os.path.relpath(path, top): os.stat(path).st_mtime_ns for path, _, _ in os.walk(top)}


def evict(top: Path) -> None:
    """Makes the kernel forget the unused inodes of one mount."""
    subprocess.run(["mount", "-i", "-o", "remount", top], check=True, env={**os.environ, "LIBMOUNT_FORCE_MOUNT2": "always"})


def draw_call(draw: random.Random, local: Path, name: str) -> Callable[[Path], object]:
    """Returns a call that succeeds below `local`, and takes the top directory."""
    directories = sorted(mtimes(local))
    files = sorted(str(path.relative_to(local)) for path in local.rglob("*") if path.is_file())
    here, there = draw.choice(directories), draw.choice(directories)
    new, set_ns = f"{here}/{name}", OLD_NS + draw.randrange(2)
    calls: list[Callable[[Path], object]] = [
        lambda top: (top / new).mkdir(),
        lambda top: (top / new).write_text("new"),
        lambda top: (top / here).chmod(0o750),
        lambda top: os.utime(top / here, ns=(set_ns, set_ns)),
    ]
    if files:
        file, other = draw.choice(files), draw.choice(files)
        calls += [lambda top: (top / file).write_text("changed"), lambda top: (top / file).unlink(), lambda top: (top / file).rename(top / new),
                  lambda top: (top / file).rename(top / other), lambda top: os.link(top / file, top / new)]
    if there != "." and not (local / here).is_relative_to(local / there):
        calls.append(lambda top: (top / there).rename(top / new))
    if there != "." and not os.listdir(local / there):
        calls.append(lambda top: (top / there).rmdir())
    return draw.choice(calls)


@unittest.skipUnless(FUSE, "no FUSE")
class DirectoryTimes(unittest.TestCase):
    cluster: Cluster
    voter: Node
    cache: Node
    numbers = itertools.count()

    @classmethod
    def setUpClass(cls) -> None:
        cls.cluster = cls.enterClassContext(Cluster(1))
        cls.voter, cls.cache = cls.cluster[1], cls.cluster.add("cache").start()
        cls.cache.wait_cluster()

    def setUp(self) -> None:
        self.volume = f"v{next(self.numbers)}"
        self.voter.cli("volume", "create", self.volume)

    def mount(self, node: Node, *options: str) -> Path:
        return Path(self.enterContext(mounted(node, self.volume, *options, name=f"m{next(self.numbers)}")))

    def add_cache(self, program: str | None = None) -> Node:
        cache: Node = self.cluster.add(f"c{next(self.numbers)}")
        cache.program = program or cache.program
        self.addCleanup(cache.start().stop)
        cache.wait_cluster()
        return cache

    def stat_ns(self, node: Node, path: str) -> int:
        return int(json.loads(node.cli("stat", "--json", self.volume, path).stdout)["mtime_ns"])

    def run_beside_a_local_directory(self, top: Path, publish: Callable[[], None]) -> None:
        """After each call, a directory has the mtime that was set, the call's time, or the time that it had, as the local one does."""
        local = Path(self.voter.directory, f"local-{self.volume}")
        local.mkdir()
        draw = random.Random(1)
        for root in local, top:
            os.utime(root, ns=(OLD_NS, OLD_NS))

        shown: dict[int, int] = {}  # by the local inode
        for step in range(scale(150, 3000)):
            # The local clock is coarse, so an impossible mtime reveals each change.
            for path in mtimes(local):
                os.utime(local / path, ns=(0, 0))
            call = draw_call(draw, local, f"n{step}")
            call(local)
            begun_ns = time.time_ns()
            call(top)
            ended_ns = time.time_ns()
            if step % 7 == 0:
                evict(top)

            actual = mtimes(top)
            for path, local_ns in mtimes(local).items():
                inode, what = os.stat(local / path).st_ino, f"step {step}: {path}"
                if local_ns == 0:
                    self.assertEqual(actual[path], shown.get(inode, OLD_NS), what)
                elif local_ns <= OLD_NS + 1:
                    self.assertEqual(actual[path], local_ns, what)
                else:
                    self.assertTrue(begun_ns <= actual[path] <= ended_ns, what)
                shown[inode] = actual[path]
            if draw.random() < 0.1:
                publish()

    def assert_same_in_new_mounts(self, top: Path) -> None:
        expected = mtimes(top)
        self.assertEqual(mtimes(self.mount(self.voter)), expected)
        self.assertEqual({path: self.stat_ns(self.voter, path) for path in expected}, expected)

    def test_a_mount_behaves_as_a_local_directory(self) -> None:
        top = self.mount(self.cache, "--commit", "manual")

        def publish() -> None:
            self.cache.cli("commit", str(top))
            self.cache.cli("reload", str(top))
        self.run_beside_a_local_directory(top, publish)

    def test_a_shared_mount_behaves_as_a_local_directory(self) -> None:
        top = self.mount(self.cache, "--shared")
        self.run_beside_a_local_directory(top, lambda: None)
        self.assert_same_in_new_mounts(top)

    def test_a_shared_mount_keeps_the_time_of_a_directory_that_it_renames(self) -> None:
        """A node applies a large commit in several steps, so the mount's snapshot gets this rename only after it has returned."""
        with self.voter.api() as api:
            view = api.view(self.volume)
            for part in range(5):
                api.call("fs.put", view=view, parents=True, entries=[{"path": f"run/{part}-{i}", "kind": "file", "data": b""} for i in range(1000)])
            api.commit(view)
        top = self.mount(self.cache, "--shared")
        os.utime(top / "run", ns=(OLD_NS, OLD_NS))

        (top / "run").rename(top / "done")
        (top / "later").mkdir()
        self.assertEqual(mtimes(top)["done"], OLD_NS)

    def test_all_mounts_show_the_writers_times(self) -> None:
        top = self.mount(self.cache, "--commit", "manual")
        readers = [self.mount(self.voter, "--follow"), self.mount(self.voter, "--shared")]
        changes: list[Callable[[], object]] = [
            lambda: (top / "run/sub").mkdir(parents=True),
            lambda: (top / "run/sub/a").write_text("a"),
            lambda: (top / "run/sub/a").write_text("overwritten"),
            lambda: ((top / "run/sub/b").write_text("b"), (top / "run/sub/b").rename(top / "run/sub/a")),
            lambda: ((top / "run/c").write_text("c"), os.utime(top / "run", ns=(OLD_NS, OLD_NS))),
            lambda: (top / "run").rename(top / "done"),
            lambda: (top / "done/sub/a").unlink(),
        ]
        for change in changes:
            change()
            expected = mtimes(top)
            self.cache.cli("commit", str(top))
            for reader in readers:
                wait_for(lambda: f"{reader} shows {mtimes(reader)}, not {expected}", lambda: mtimes(reader) == expected)
        self.assert_same_in_new_mounts(top)

    def test_uncommitted_times_survive_a_restart(self) -> None:
        node = self.add_cache()
        with node.api() as api:
            view = api.view(self.volume, label="kept")
            begun_ns = time.time_ns()
            api.write(view, "d/f", b"data")
            expected = api.call("fs.stat", view=view, path="d")["mtime_ns"]
        self.assertGreater(expected, begun_ns)

        node.stop()
        node.start().wait_cluster()
        with node.api() as api:
            view = api.view(self.volume, label="kept")
            self.assertEqual(api.call("fs.list", view=view, path="")["entries"][0]["mtime_ns"], expected)
            api.commit(view)
        self.assertEqual(self.stat_ns(self.voter, "d"), expected)

    def test_writers_in_one_directory_do_not_conflict(self) -> None:
        """The earlier name is committed last. The mtime stays the later one, but a program that has seen it must list again."""
        self.voter.cli("put", self.volume, "-", "/d/first", input=b"")
        early, late = (self.mount(node, "--commit", "manual") for node in (self.cache, self.voter))
        (early / "d/early").write_text("")
        (late / "d/late").write_text("")
        (late / "d").chmod(0o700)
        latest_ns = mtimes(late)["d"]
        self.voter.cli("commit", str(late))
        self.assertEqual(self.cache.cli("commit", "-q", str(early)).stderr, b"")

        self.assertEqual(self.stat_ns(self.cache, "d"), latest_ns)
        self.voter.cli("reload", str(late))
        self.assertEqual((late / "d").stat().st_mode & 0o777, 0o700)
        self.assertGreater(mtimes(late)["d"], latest_ns)

    def fill(self, node: Node) -> None:
        """Makes the volume large enough for slices, with enough commits for an image."""
        with node.api() as api:
            view = api.view(self.volume)
            for number in range(300):
                api.call("fs.put", view=view, parents=True, entries=[{"path": f"d{number % 3}/{number}-{i}", "kind": "file", "data": b""} for i in range(8)])
                api.commit(view)

    def test_a_new_cache_gets_the_times_with_the_metadata(self) -> None:
        self.fill(self.voter)
        expected = mtimes(self.mount(self.voter))

        cache = self.add_cache()
        self.assertEqual(mtimes(self.mount(cache, "--read-only")), expected)
        self.assertEqual(mtimes(self.mount(cache, "--shared")), expected)

    def test_copies_keep_the_times_of_their_source(self) -> None:
        source = Path(self.voter.directory, "source")
        (source / "sub").mkdir(parents=True)
        (source / "sub/f").write_text("f")
        for path in source, source / "sub":
            os.utime(path, ns=(OLD_NS, OLD_NS))
        self.voter.cli("put", self.volume, str(source), "/put")
        self.voter.cli("cp", "-r", self.volume, "/put", "/copied")

        top = self.mount(self.cache)
        subprocess.run(f"tar -C {source.parent} -c --format=posix source | tar -C {top} -x", shell=True, check=True)
        self.cache.cli("commit", str(top))
        other = self.mount(self.voter)
        for name in "put", "copied", "source":
            self.assertEqual(mtimes(other / name), mtimes(source), name)

        (other / "put/sub/later").write_text("")
        self.voter.cli("commit", str(other))
        expected = mtimes(other / "put")
        self.voter.cli("volume", "clone", self.volume, f"{self.volume}-clone")
        self.volume += "-clone"
        self.assertEqual(mtimes(self.mount(self.cache) / "put"), expected)

    @needs_previous
    def test_a_node_of_the_previous_release_writes_and_reads(self) -> None:
        self.fill(self.voter)
        self.voter.cli("put", self.volume, "-", "/d/new", input=b"new")
        old = self.add_cache(PREVIOUS)
        self.assertEqual(old.cli("cat", self.volume, "/d/new").stdout, b"new")

        before_ns = self.stat_ns(self.voter, "d")
        old.cli("put", self.volume, "-", "/d/old", input=b"old")
        self.assertGreater(self.stat_ns(self.cache, "d"), before_ns)

    @needs_previous
    def test_a_new_cache_estimates_the_times_in_an_image_of_the_previous_release(self) -> None:
        cluster = Cluster(1)
        cluster[1].program = PREVIOUS
        with cluster:
            cluster[1].cli("volume", "create", self.volume)
            self.fill(cluster[1])
            before_ns = time.time_ns() - 10**6  # A commit's time has milliseconds.
            cluster[1].cli("put", self.volume, "-", "/d0/last", input=b"")

            cache = cluster.add("cache").start()
            cache.wait_cluster()
            with mounted(cache, self.volume, "--shared") as top:
                shown = mtimes(Path(top))
        self.assertTrue(shown["d1"] < shown["d0"] and before_ns < shown["d0"], shown)


if __name__ == "__main__":
    sys.exit(unittest.main())
