"""The kernel answers what cannot change, and no change to the view leaves it with a stale answer."""
import ctypes
import os
import signal
import struct
import threading
import unittest

from file_calls import read, write
from fuse_requests import count_requests, counts_requests
from mounting import KERNEL, mounted, mounts
from remora import Alone, Threads, wait_for
from restarts import ServiceTest

caches_missing_names = unittest.skipIf((6, 19) <= KERNEL < (7, 2), "this kernel cannot invalidate missing names")


def view_of(top: str) -> bytes:
    return bytes.fromhex(os.getxattr(top, "user.remora.view").decode())


def read_some_names(fd: int) -> list[str]:
    """One getdents64(2), with space for a few names."""
    buffer, names = ctypes.create_string_buffer(128), []
    n = ctypes.CDLL(None).getdents64(fd, buffer, len(buffer))
    assert n >= 0
    entries = buffer.raw[:n]
    while entries:
        names.append(entries[19:].split(b"\0")[0].decode())
        entries = entries[struct.unpack_from("H", entries, 16)[0]:]
    return names


class Changes(ServiceTest):
    def put(self, path: str) -> None:
        """Commits a file from outside the mount."""
        self.node.cli("put", "v", "-", path, "-f", input=path.encode())

    def assert_missing(self, *paths: str) -> None:
        """Asks twice, so that the kernel has both answers if it may."""
        for path in paths * 2:
            directory, name = os.path.split(f"{self.top}/{path}")
            self.assertFalse(os.path.lexists(f"{self.top}/{path}"), path)
            self.assertNotIn(name, os.listdir(directory) if os.path.isdir(directory) else [])

    def assert_present(self, *paths: str) -> None:
        for path in paths:
            self.assertTrue(os.path.lexists(f"{self.top}/{path}"), path)  # before a listing could tell the kernel
        for path in paths:
            directory, name = os.path.split(f"{self.top}/{path}")
            self.assertIn(name, os.listdir(directory))


@mounts
class Names(Changes):
    def test_a_reload_brings_names(self) -> None:
        for options in (), ("--read-only",):
            self.begin(*options)
            self.put("d/old")
            self.node.cli("reload", self.top)
            paths = "f", "d/f", "e/deep/f"
            self.assert_missing(*paths)
            for path in paths:
                self.put(path)
            self.assert_missing(*paths)
            self.node.cli("reload", self.top)
            self.assert_present(*paths)

    def test_following_brings_and_removes_names(self) -> None:
        self.begin("--read-only", "--follow")
        for _ in range(2):
            self.assert_missing("f")
            self.put("f")
            wait_for("the name has come", lambda: os.path.exists(f"{self.top}/f"), seconds=30)  # The kernel alone takes 60.
            self.assert_present("f")
            self.node.cli("rm", "v", "f")
            wait_for("the name has gone", lambda: not os.path.exists(f"{self.top}/f"))

    def test_the_move_of_a_tag_brings_names(self) -> None:
        self.begin()
        self.put("d/old")
        self.node.cli("tag", "v", "live")
        self.top = self.enterContext(mounted(self.node, "v@live", name="tag"))
        self.assert_missing("f", "d/f", "@current/d/f")
        self.put("f")
        self.put("d/f")
        self.node.cli("tag", "v", "live", "-f")
        self.node.cli("reload", self.top)
        self.assert_present("f", "d/f", "@current/d/f")

    def test_a_purged_name_goes_and_can_come_again(self) -> None:
        self.begin("--read-only")
        self.put("d/old")
        self.put("d/secret")
        self.node.cli("reload", self.top)
        self.assert_present("d/secret", "d/secret")
        self.node.cli("purge", "v", "d/secret")
        self.assert_missing("d/secret")
        self.put("d/secret")
        self.node.cli("reload", self.top)
        self.assert_present("d/secret")

    def test_each_edit_of_the_api_brings_its_name(self) -> None:
        self.begin("--commit", "manual")
        os.makedirs(f"{self.top}/tree/sub")
        os.mkdir(f"{self.top}/empty")
        write(f"{self.top}/tree/sub/f", b"data")
        edits = {"written": ("fs.put", {"entries": [{"path": "written", "kind": "file", "data": b"data"}]}),
                 "made/deep": ("fs.mkdir", {"path": "made/deep", "parents": True}),
                 "linked": ("fs.link", {"from": "written", "to": "linked"}),
                 "tree/renamed": ("fs.rename", {"from": "written", "to": "tree/renamed"}),
                 "copied/sub/f": ("fs.copy", {"from": "tree", "to": "copied", "recursive": True}),
                 "moved/sub/f": ("fs.rename", {"from": "tree", "to": "moved"}),
                 "empty/sub": ("fs.rename", {"from": "copied", "to": "empty"})}
        with self.node.api() as api:
            for path, (method, parameters) in edits.items():
                self.assert_missing(path)
                api.call(method, view=view_of(self.top), **parameters)
                self.assert_present(path)

    def test_a_renamed_directory_takes_its_missing_names_along(self) -> None:
        self.begin()
        os.mkdir(f"{self.top}/a")
        self.assert_missing("a/f")
        os.rename(f"{self.top}/a", f"{self.top}/b")
        self.node.cli("commit", self.top)
        self.put("b/f")
        self.node.cli("reload", self.top)
        self.assert_present("b/f")

    def test_the_next_node_knows_what_the_kernel_has_cached(self) -> None:
        self.begin()
        os.mkdir(f"{self.top}/d")
        for stop in signal.SIGKILL, signal.SIGTERM:
            reloaded, written = f"d/reloaded-{stop}", f"written-{stop}"
            self.assert_missing(reloaded, written)
            self.service.restart(stop)
            self.service.restart(stop)
            self.put(reloaded)
            self.node.cli("reload", self.top)
            with self.node.api() as api:
                api.write(view_of(self.top), written, b"data")
            self.assert_present(reloaded, written)

    def test_a_name_that_is_polled_is_there_when_its_edit_returns(self) -> None:
        """A reply that the name is missing may be under way during the edit."""
        self.begin("--commit", "manual")
        awaited = 0

        def poll(stop: threading.Event) -> None:
            while not stop.is_set():
                os.path.exists(f"{self.top}/{awaited}")
                os.listdir(self.top)

        with self.node.api() as api, Threads(poll, poll):
            view = view_of(self.top)
            for awaited in range(150):
                api.write(view, str(awaited), b"data")
                self.assertEqual(read(f"{self.top}/{awaited}"), b"data")
                self.assert_present(str(awaited))
                api.call("fs.remove", view=view, path=str(awaited))
                self.assert_missing(str(awaited))


@mounts
class Listings(Changes):
    def open_directory(self) -> int:
        fd = os.open(f"{self.top}/d", os.O_RDONLY)
        self.addCleanup(os.close, fd)
        return fd

    def commit(self, added: list[str], removed: list[str]) -> None:
        with self.node.api() as api:
            view = api.view("v")
            api.call("fs.put", view=view, parents=True, entries=[{"path": f"d/{name}", "kind": "file", "data": b""} for name in added])
            for name in removed:
                api.call("fs.remove", view=view, path=f"d/{name}")
            api.commit(view)
        self.node.cli("reload", self.top)

    def test_an_open_directory_shows_each_reload_when_it_is_rewound(self) -> None:
        self.begin("--read-only")
        self.commit(["0"], [])
        fd = self.open_directory()
        for turn, stop in enumerate((None, signal.SIGKILL, None)):
            for directory in fd, fd, f"{self.top}/d":
                self.assertEqual(os.listdir(directory), [str(turn)])
            if stop is not None:
                self.service.restart(stop)
            self.commit([str(turn + 1)], [str(turn)])

    def test_a_reload_during_a_listing_neither_skips_nor_repeats_a_name(self) -> None:
        for n, stop in (40, None), (40, signal.SIGKILL), (600, None):  # 600 are too many for the cache.
            self.begin("--read-only")
            names = [f"{i:03}" for i in range(n)]
            self.commit(names, [])
            self.assertEqual(os.listdir(f"{self.top}/d"), names)

            os.statvfs(self.top)  # The release of that handle comes first.
            fds = self.open_directory(), self.open_directory()
            seen = [read_some_names(fd) + read_some_names(fd) for fd in fds]
            if stop is not None:
                self.service.restart(stop)
            self.commit(["new"], names[:8])
            self.assertEqual(os.listdir(f"{self.top}/d"), [*names[8:], "new"])

            for fd, listing in zip(fds, seen):
                while more := read_some_names(fd):
                    listing += more
                self.assertEqual(listing, [".", "..", *names, "new"])


@counts_requests
class Requests(unittest.TestCase):
    @caches_missing_names
    def test_a_missing_name_costs_one_lookup_even_if_other_names_change(self) -> None:
        with Alone() as node:
            node.cli("volume", "create", "v")
            with mounted(node, "v") as top, count_requests(node) as counts:
                for turn in range(5):
                    self.assertFalse(any(os.path.exists(f"{top}/missing-{i}") for i in range(50)))
                    node.cli("put", "v", "-", f"other-{turn}", input=b"data")
                    node.cli("reload", top)
            self.assertIn(counts["lookup"], range(50, 100))  # The kernel may evict some.

    def test_a_read_only_mount_lists_a_directory_once(self) -> None:
        with Alone() as node:
            node.cli("volume", "create", "v")
            node.cli("mkdir", "v", *(f"d{i}" for i in range(20)))
            with mounted(node, "v", "--read-only") as top, count_requests(node) as counts:
                for _ in range(10):
                    self.assertEqual([os.listdir(f"{top}/d{i}") for i in range(20)], [[]] * 20)
            self.assertEqual(counts["opendir"], 200)
            self.assertIn(counts["readdir"], range(40, 100))  # A handle that meets an unreleased one asks the node.


if __name__ == "__main__":
    unittest.main()
