"""Every kind of file in a data directory (docs/internals/storage-format.md), damaged in every way while its node is down: cut off, emptied, a bit flipped,
removed, or swapped for an older one. The node names it and does not start, or everybody goes on reading the right bytes."""
# Labels: slow-disk long
import contextlib
import glob
import os
import shutil
import subprocess
import time
import unittest

import remora
from damage import FILES, content, find, make_source

MARKS = ("content_damaged", "contents_lost", "map_damaged", "map_behind", "draft_lost")  # of what is mended, in the log


def cut(path, _):
    os.truncate(path, os.path.getsize(path) * 2 // 3)


def cut_start(path, _):
    """Cuts the second record of a MANIFEST, which the last start wrote. The record of a later compaction is not needed while its input tables exist."""
    with open(path, "r+b") as f:
        header = f.read(7)  # checksum, length, type
        f.truncate(2 * len(header) + int.from_bytes(header[4:6], "little"))


def empty(path, _):
    os.truncate(path, 0)


def flip(path, _):
    with open(path, "r+b") as f:
        f.seek(os.path.getsize(path) // 2)
        byte = f.read(1)
        f.seek(-1, os.SEEK_CUR)
        f.write(bytes([byte[0] ^ 16]))


def remove(path, _):
    shutil.rmtree(path) if os.path.isdir(path) else os.unlink(path)


def older(path, before):
    remove(path, None)
    shutil.copytree(before, path) if os.path.isdir(before) else shutil.copy2(before, path)


ALL = (cut, empty, flip, remove, older)
# What can be had again, from others or from what else is here: the node starts, and all reads are right.
MENDED = {
    "LOCK": ALL,
    "RESERVE": (cut, empty, remove),
    "map": (remove, older),
    "map/CURRENT": ALL,
    "map/MANIFEST-*": ALL,
    "map/*.log": ALL,
    "map/*.ldb": ALL,
    "contents": (remove, older),
    "contents: whole": (cut, empty, flip, remove),  # the data file or the pack that has this file of the source
    "contents: packed": (cut, empty, flip, remove),
    "log/LOG": ALL,
}
# What the node is: named on standard error, and nothing else is touched.
REFUSED = {
    "FORMAT": (cut, empty, flip, remove),
    "IDENTITY": (cut, empty, flip, remove),
    "GENERATION": (cut, empty, flip, remove),
    "log": (remove, older),
    "log/CURRENT": ALL,
    "log/MANIFEST-*": (cut_start, empty, flip, remove, older),
    "log/*.log": ALL,
    "log/*.ldb": (cut, empty, remove, older),  # a flipped bit is found when its block is read, which need not be at the start
}


class Log(unittest.TestCase):
    def test_a_block_that_is_not_read_at_the_start(self):
        """Of the log: found at the latest when somebody reads it; nobody is told anything from it, nor that all is well."""
        written = [os.urandom(240) for _ in range(1500)]
        with remora.Alone() as node:
            node.cli("volume", "create", "v")
            with node.api() as api:
                view = api.view("v")
                for i, data in enumerate(written):
                    api.write(view, f"{i}", data)
                    api.commit(view)
            self.assertEqual(node.stop(), 0)
            node.start()  # which writes the log out as a table
            self.assertEqual(node.stop(), 0)
            places = 0  # in its commit, and in what the view had, which nobody reads; there may be several tables
            for path in glob.glob(node.data + "/log/*.ldb"):
                with open(path, "r+b") as table:
                    data = table.read()
                    places += data.count(written[750][:32])
                    table.seek(0)
                    table.write(data.replace(written[750][:32], b"damage" + written[750][6:32]))
            self.assertGreater(places, 0)
            node.start(wait=False)
            with contextlib.suppress(subprocess.TimeoutExpired):
                self.assertEqual(node.process.wait(2), 1)
            self.assertNotEqual(node.cli("volume", "fsck", "v", check=None).returncode, 0)
            self.assertRegex(node.tail(1 << 20), "error=CORRUPT|is damaged")


    def test_what_was_torn_with_the_power(self):
        """A lone node starts without what it was just writing, says so, and has all that it had acknowledged."""
        with remora.Alone() as node:
            node.cli("volume", "create", "v")
            with node.api() as api:
                view = api.view("v")
                api.write(view, "kept", b"k" * 200)
                api.commit(view)
            node.kill()
            newest = max(glob.glob(node.data + "/log/*.log"))
            with open(newest, "ab") as log:  # pages of which one never came to the disk
                log.write(bytes(4096) + os.urandom(100))
            node.start()
            self.assertRegex(node.tail(1 << 20), f"log_torn.*{newest}.*dropped_bytes=")
            self.assertEqual(node.cli("cat", "v", "/kept").stdout, b"k" * 200)


class UncommittedFile(unittest.TestCase):
    def test_missing_data_is_reported(self):
        with remora.Alone() as node:
            node.cli("volume", "create", "v")
            lost = os.urandom(500_000)
            with node.api() as api:
                view = api.view("v", label="work", auto=False)
                api.write(view, "lost", lost)
                api.write(view, "kept", b"k" * 200)
            self.assertEqual(node.stop(), 0)
            os.unlink(find(node, lost)[0])
            node.start()
            remora.wait_for("the missing file is noticed", lambda: "content_damaged" in node.tail(1 << 20))
            self.assertEqual(node.stop(), 0)
            node.start()
            self.assertRegex(node.tail(1 << 20), 'write_lost.*path="?lost')
            with node.api() as api:
                view = api.view("v", label="work")
                self.assertRaisesRegex(remora.ApiError, "NOTFOUND", api.read, view, "lost")
                api.commit(view)
            self.assertEqual(node.cli("cat", "v", "/kept").stdout, b"k" * 200)


class StoreDamage(unittest.TestCase):
    def setUp(self):
        self.cluster = self.enterContext(remora.Cluster(3))
        self.node = self.cluster[3]
        self.source = make_source(self.cluster.directory)
        self.before = self.node.data + ".before"
        self.put("t", self.source)
        self.wait_whole()  # a majority may have been others
        self.restart()  # what is written out as a table at a start is there, too
        self.put("again", self.source)
        self.copy(self.node.data, self.before)
        self.restart()
        for i in range(20):
            self.put(f"n/{i}", os.path.join(self.source, "packed"))
        self.wait_whole()

    def put(self, path, source):
        if path == "t":
            self.cluster[1].cli("volume", "create", "v")
        self.cluster[1].cli("put", "v", source, "/" + path)

    def copy(self, source, target):
        self.assertEqual(self.node.stop(), 0)
        shutil.copytree(source, target, ignore=shutil.ignore_patterns("RESERVE"))
        self.node.start()

    def restart(self):
        self.assertEqual(self.node.stop(), 0)
        self.node.start()

    def wait_whole(self):
        """The node has all that the others have, metadata and bytes."""
        deadline = time.monotonic() + remora.READY_S
        with self.cluster[1].api() as api:
            state = api.call("volume.info", name="v")["state_hash"]
        while time.monotonic() < deadline:
            with contextlib.suppress(remora.ApiError, OSError), self.node.api() as api:
                view = api.view("v", read_only=True)
                if (api.call("volume.info", name="v")["state_hash"] == state
                        and all(api.call("fs.stat", view=view, path="t/" + name)["complete"] for name in FILES)):
                    return
            self.assertIsNone(self.node.process.poll(), self.node.tail())
            time.sleep(0.05)
        self.fail(f"it is not whole again:\n{self.node.tail()}")

    def find(self, kind):
        """The newest file of that kind, and one of its kind from before. The node is down."""
        if kind.startswith("contents: "):
            return find(self.node, content(self.source, kind.split()[1]))[0], None
        while not glob.glob(os.path.join(self.node.data, kind)):  # a start writes the map's log out as a table
            self.node.start()
            self.assertEqual(self.node.stop(), 0)
        now, before = (sorted(glob.glob(os.path.join(root, kind)), key=os.path.getmtime) for root in (self.node.data, self.before))
        return now[-1], before[-1] if before else None

    def check_reads(self):
        out = os.path.join(self.cluster.directory, "out")
        shutil.rmtree(out, ignore_errors=True)
        self.node.cli("get", "v", "/t", out)
        for name in FILES:
            self.assertEqual(content(out, name), content(self.source, name), name)
        self.assertEqual(len(self.node.cli("ls", "v", "/n").stdout.split()), 20)

    def test_what_can_be_had_again(self):
        for kind, damages in MENDED.items():
            for damage in damages:
                with self.subTest(kind=kind, damage=damage.__name__):
                    self.assertEqual(self.node.stop(), 0)
                    damage(*self.find(kind))
                    said = len(self.node.tail(1 << 30))
                    self.node.start()
                    self.check_reads()
                    self.wait_whole()
                    if kind.startswith("contents") and damage is not older:
                        self.assertTrue(any(mark in self.node.tail(1 << 30)[said:] for mark in MARKS), self.node.tail())

    def test_what_the_node_is(self):
        self.assertEqual(self.node.stop(), 0)
        kept = self.node.data + ".kept"
        shutil.copytree(self.node.data, kept, ignore=shutil.ignore_patterns("RESERVE"))
        for kind, damages in REFUSED.items():
            for damage in damages:
                shutil.rmtree(self.node.data)
                shutil.copytree(kept, self.node.data)
                with self.subTest(kind=kind, damage=damage.__name__):
                    path, before = self.find(kind)
                    self.assertTrue(damage is not older or before, "there is no older one")
                    damage(path, before)
                    said = len(self.node.tail(1 << 30))
                    self.node.start(wait=False)
                    self.assertEqual(self.node.process.wait(remora.READY_S), 1)
                    self.assertRegex(self.node.tail(1 << 30)[said:], f"{self.node.data}.*({kind.split('/')[0]}|is not a store)")
        shutil.rmtree(self.node.data)
        shutil.copytree(kept, self.node.data)
        self.node.start()
        self.check_reads()
        self.wait_whole()

    def test_drafts(self):
        """What is only here can only be named; the file is as it was before, and the view goes on."""
        with self.node.api() as api:
            view = api.view("v", label="work", auto=False)
            for name in ("packed", "new"):
                api.call("fs.write", view=view, path="t/" + name, offset=0, data=b"w" * 70000, create=True)
            api.call("fs.write", view=view, path="t/tiny", offset=0, data=b"kept")
        self.assertEqual(self.node.stop(), 0)
        for path in glob.glob(os.path.join(self.node.data, "contents/draft/*")):
            if os.path.getsize(path) == 70000:
                os.unlink(path)
        self.node.start()
        self.assertEqual(self.node.tail(1 << 30).count("draft_lost"), 2)
        with self.node.api() as api:
            view = api.view("v", label="work")
            self.assertEqual(api.read(view, "t/packed"), content(self.source, "packed"))
            self.assertEqual(api.read(view, "t/tiny"), b"kept" + content(self.source, "tiny")[4:])
            self.assertRaisesRegex(remora.ApiError, "NOTFOUND", api.read, view, "t/new")
            api.commit(view)


if __name__ == "__main__":
    unittest.main(verbosity=2)
