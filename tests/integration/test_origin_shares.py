"""Directories on shares that hang, fail, change during a read, or that some nodes lack.

If a FUSE server hangs in the middle of a request, Linux keeps a stopped node's process until that server answers or is killed."""
# Labels: gate
import concurrent.futures
import contextlib
import errno
import os
import pathlib
import subprocess
import threading
import unittest

import file_share
import remora
from mounting import mounts
from origin_types import Directory, Share, TypedCluster
from queries import ask
from shared_mounts import at_once

MIB = 1 << 20
LANE_THREADS = 16


def pool_threads(node: remora.Node) -> int:
    names = []
    for path in pathlib.Path(f"/proc/{node.process.pid}/task").glob("*/comm"):
        with contextlib.suppress(OSError):  # Threads come and go.
            names.append(path.read_text())
    return names.count("directory\n")


@mounts
class OneShare(unittest.TestCase):
    """The node's root has the share, and a local directory beside it."""

    def setUp(self) -> None:
        self.origin = self.enterContext(Share())
        self.origin.put({"v/f": b"1", "v/d/g": b"2"})
        self.cluster = self.enterContext(
            TypedCluster(self.origin, arguments=("--origin-roots", str(self.origin.home)))
        )
        self.node = self.cluster[1]
        self.background = self.enterContext(concurrent.futures.ThreadPoolExecutor(1))

    def restart_without_leak_check(self) -> None:
        """At the exit, LeakSanitizer stops all threads, so it would wait for those that the share holds."""
        self.node.stop()
        self.node.environment["ASAN_OPTIONS"] = "detect_leaks=0"
        self.node.start().wait_cluster()

    def wait_hung(self, threads: int = 1) -> None:
        remora.wait_for("no thread waits for the share", lambda: pool_threads(self.node) >= threads)

    def test_a_hung_share_blocks_no_other_volume_and_its_readers_continue_later(self) -> None:
        files = {f"v/{i}": os.urandom(100000) for i in range(2 * LANE_THREADS)}
        self.origin.put(files | {"local/f": (local := os.urandom(9 * MIB))})
        self.cluster.create("v")
        with self.origin.share.frozen():
            warming = self.background.submit(
                self.node.cli, "warm", "v", "--wait", "--timeout", str(remora.READY_S), check=None
            )
            self.wait_hung(2)

            self.node.cli("volume", "create", "local", "--origin", f"file://{self.origin.source}/local")
            self.assertTrue(self.node.cli("cat", "local", "f").stdout == local)
            self.node.cli("volume", "create", "plain")
            self.node.cli("put", "plain", "-", "/f", input=b"3")
            remora.wait_for("the log does not name the cause", lambda: "has not answered" in self.node.tail())
            self.assertLessEqual(pool_threads(self.node), LANE_THREADS)

        warming.result()
        remora.wait_for(
            "the share is not used again", lambda: self.node.cli("cat", "v", "0").stdout == files["v/0"]
        )

    def test_a_url_on_a_hung_share_shows_its_last_listing(self) -> None:
        top = f"{self.cluster.directory}/top"
        words = "run", "-v", f"{self.origin.url('v')}:{top}", "cat", f"{top}/f"
        self.node.cli(*words)
        with self.origin.share.frozen():
            result = self.node.cli(*words)
        self.assertEqual(result.stdout, b"1")
        self.assertIn(b"is shown as it was listed", result.stderr)

    def test_a_hung_share_does_not_block_the_stop(self) -> None:
        self.restart_without_leak_check()
        self.cluster.create("v")
        for at, words in (
            (None, ("refresh", "v")),
            (None, ("cat", "v", "f")),
            (file_share.OPEN, ("cat", "v", "f")),
        ):
            with self.subTest(words, at=at), self.origin.share.frozen(at):
                command = self.background.submit(self.node.cli, *words, check=None)
                remora.wait_for("the share is not used", lambda: self.origin.share.is_frozen)
                self.wait_hung()
                self.assertEqual(self.node.stop(), 0)
                self.assertNotEqual(command.result().returncode, 0)
            self.node.start().wait_cluster()

    def test_a_node_can_be_replaced_while_a_fuse_server_keeps_its_request(self) -> None:
        """Not even a fatal signal ends that wait, so the old process stays."""
        taken, released = threading.Event(), threading.Event()

        def keep(kind: int, _: str) -> None:
            if kind == file_share.READ:
                taken.set()
                released.wait()

        self.restart_without_leak_check()
        self.cluster.create("v")
        self.addCleanup(self.node.process.wait)
        self.addCleanup(released.set)
        self.origin.share.before = keep
        reader = self.background.submit(self.node.cli, "cat", "v", "f", check=None)
        self.assertTrue(taken.wait(remora.READY_S))

        self.node.process.terminate()
        main_thread = pathlib.Path(f"/proc/{self.node.process.pid}/stat")
        remora.wait_for("the node does not stop", lambda: ") Z " in main_thread.read_text())
        self.assertNotEqual(reader.result().returncode, 0)
        self.node.start().wait_cluster()
        self.assertEqual(self.node.cli("ls", "v").stdout, b"d\nf\n")

    def test_an_unmounted_share_does_not_look_empty(self) -> None:
        self.cluster.create("v")
        self.origin.unmount()

        for stray in None, "v", "v/d":  # Jobs create their directories in the bare mount point.
            if stray is not None:
                (self.origin.root / stray).mkdir()
            self.assertIn(b"mount the share", self.node.cli("refresh", "v", check=7).stderr)
        self.node.stop()
        self.node.start().wait_cluster()
        self.assertIn(b"mount the share", self.node.cli("refresh", "v", check=7).stderr)
        self.assertIn(b"mount the share", self.node.cli("cat", "v", "f", check=3).stderr)

        self.origin.mount()
        counts = self.cluster.refresh("v")
        self.assertEqual((counts["objects"], counts["added"], counts["changed"]), (2, 0, 0))
        self.assertEqual(self.node.cli("cat", "v", "f", "d/g").stdout, b"12")

    def test_a_bind_mount_counts_as_a_share(self) -> None:
        point = self.origin.home / "bound"
        point.mkdir()
        if point.stat().st_dev != os.stat("/").st_dev:
            self.skipTest("the temporary directory is not on the root file system")

        subprocess.run(["mount", "--bind", self.origin.source, point], check=True)
        try:
            self.node.cli("volume", "create", "v", "--origin", f"file://{point}/v")
        finally:
            subprocess.run(["umount", "--lazy", point], check=True)
        self.assertIn(b"mount the share", self.node.cli("refresh", "v", check=7).stderr)

    def test_an_error_of_the_share_removes_no_files(self) -> None:
        def fail(_: int, path: str) -> None:
            if path.endswith("/v/d"):
                raise OSError(errno.EIO, "")

        self.cluster.create("v")
        self.origin.share.before = fail
        self.assertIn(b"Input/output error", self.node.cli("refresh", "v", check=3).stderr)
        self.assertEqual(self.node.cli("ls", "v", "d").stdout, b"d/g\n")

    def test_a_file_that_is_overwritten_during_a_read_gives_no_new_bytes(self) -> None:
        def overwrite(kind: int, path: str) -> None:
            if kind == file_share.READ:
                pathlib.Path(path).write_bytes(b"x")

        self.cluster.create("v")
        self.origin.share.before = overwrite
        result = self.node.cli("cat", "v", "f", check=1)
        self.assertEqual(result.stdout, b"")
        self.assertIn(b"changed after it was listed", result.stderr)

    def test_a_directory_that_becomes_a_link_at_any_moment_is_not_followed_out(self) -> None:
        """The share swaps the two before its nth request. The link leads to a name that nobody may see."""
        outside = self.enterContext(Directory())
        outside.put({"secret": b"outside", "g": b"outside"})
        directory, link, spare = (self.origin.source / name for name in ("v/d", "link", "spare"))
        link.symlink_to(outside.root)
        self.cluster.create("v")

        def swap() -> None:
            directory.rename(spare)
            link.rename(directory)
            spare.rename(link)

        def count_down(*_: object) -> None:
            nonlocal remaining
            remaining -= 1
            if remaining == 0:
                swap()

        self.origin.share.before = count_down
        for moment in range(1, 1000):
            remaining = moment
            self.node.cli("refresh", "v", check=None)
            self.assertNotIn(b"secret", self.node.cli("ls", "-r", "v").stdout)
            if remaining > 0:
                break
            swap()
        self.assertGreater(moment, 10)


class Fleet(unittest.TestCase):
    def test_one_voter_with_the_share_suffices(self) -> None:
        """The first voter has no root, and the second has one on which nothing is mounted."""
        origin = self.enterContext(Directory())
        origin.put({"v/small": b"1", "v/large": (large := os.urandom(12 * MIB))})
        cluster = self.enterContext(TypedCluster(origin, 3))
        cache = cluster.add_cache("cache")
        cluster.create("v")

        named = {node.name: node for node in cluster.nodes}
        first, second, _ = (named[name] for name in ask(cache, "volume", "info", "v")["voters"])
        first.environment = origin.variables(has_access=False)
        hide = [
            "unshare",
            "--mount",
            "sh",
            "-c",
            'mount -t tmpfs -o mode=755 none "$0" && exec "$@"',
            str(origin.root),
        ]
        if os.geteuid() != 0:
            second.environment, hide = first.environment, []
        for node, prefix in (first, []), (second, hide):
            node.stop()
            node.start(prefix=prefix).wait_cluster()

        names = [f"new-{number}" for number in range(100)]
        origin.put({f"v/{name}": name.encode() for name in names})
        self.assertEqual(cluster.refresh("v", cache)["added"], len(names))
        self.assertTrue(cache.cli("cat", "v", "small", "large").stdout == b"1" + large)

        # The third voter may be referred to one of these, whose request for a relay then crosses its own.
        for name in names:
            read = at_once(lambda node: node.cli("cat", "v", name).stdout, [first, second])
            self.assertEqual(read, [name.encode()] * 2)

    def test_the_node_that_adds_a_directory_is_among_its_voters(self) -> None:
        origin = self.enterContext(Directory())
        cluster = TypedCluster(origin, 3)
        for node in cluster.nodes[:2]:
            node.environment = origin.variables(has_access=False)
        self.enterContext(cluster)

        for name in "abcdef":
            origin.put({f"{name}/f": b"1"})
            cluster[3].cli("volume", "create", name, "--origin", origin.url(name), "--voters", "1")
            self.assertEqual(cluster[1].cli("cat", name, "f").stdout, b"1")


if __name__ == "__main__":
    unittest.main()
