"""A file is open in one shared mount while another node renames, replaces or removes it."""
import errno
import fcntl
import os
import sys
import unittest

from mounting import FUSE
from remora import wait_for
from shared_mounts import SharedMounts, errno_of, read, write

APPEND = os.O_WRONLY | os.O_APPEND


class OpenFiles(SharedMounts):
    def tree(self):
        return {os.path.relpath(f"{parent}/{name}", self.c): None if name in directories else read(f"{parent}/{name}")
                for parent, directories, files in os.walk(self.c) for name in directories + files}

    def assert_stale(self, fd, data=b"A"):
        """The write fails if the mount knows of the change already, and otherwise the close."""
        self.assertIn(errno.ESTALE, (errno_of(os.write, fd, data), errno_of(os.close, fd)))

    def test_a_logger_follows_a_rotation(self):
        write(f"{self.a}/log", b"old ")
        held = self.open(f"{self.a}/log", APPEND)
        os.rename(f"{self.b}/log", f"{self.b}/log.1")
        write(f"{self.b}/log", b"fresh")
        os.write(held, b"new ")
        os.fsync(held)
        self.assertEqual(self.tree(), {"log": b"fresh", "log.1": b"old new "})
        os.write(held, b"more")
        self.assertEqual(os.fstat(held).st_ino, os.stat(f"{self.a}/log.1").st_ino)
        os.close(held)
        self.assertEqual(self.tree(), {"log": b"fresh", "log.1": b"old new more"})
        self.assertEqual(read(f"{self.a}/log"), b"fresh")

    def test_a_file_that_was_linked_while_open_has_one_inode_afterwards(self):
        write(f"{self.a}/f", b"data")
        with open(f"{self.a}/f", "r+b", buffering=0) as file:
            file.write(b"D")
            os.link(f"{self.b}/f", f"{self.b}/g")
            for name in "gf":
                os.stat(f"{self.a}/{name}")
        wait_for("the release", lambda: os.path.samefile(f"{self.a}/f", f"{self.a}/g"))

    def test_uncommitted_appends_merge_at_the_new_path(self):
        for size in 1, 100000:
            write(f"{self.a}/log", b"0" * size)
            held = self.open(f"{self.a}/log", APPEND)
            os.write(held, b"A")
            write(f"{self.b}/log", b"B", "ab")
            os.rename(f"{self.b}/log", f"{self.b}/between")
            os.rename(f"{self.b}/between", f"{self.b}/log.1")
            os.stat(f"{self.a}/log.1")
            os.close(held)
            self.assertIn(self.tree(), [{"log.1": b"0" * size + tail} for tail in (b"BA", b"AB")])

    def test_an_overwrite_follows_a_rename(self):
        write(f"{self.a}/f", b"." * 100000)
        held = self.open(f"{self.a}/f", os.O_WRONLY)
        os.write(held, b"A")
        os.rename(f"{self.b}/f", f"{self.b}/g")
        os.close(held)
        self.assertTrue(self.tree() == {"g": b"A" + b"." * 99999})

    def test_a_write_does_not_undo_a_replacement(self):
        for flags, is_dirty in (os.O_WRONLY, False), (APPEND, False), (APPEND, True):
            write(f"{self.a}/f", b"old")
            held = self.open(f"{self.a}/f", flags)
            if is_dirty:
                os.write(held, b"A")
            write(f"{self.b}/new", b"NEW")
            os.rename(f"{self.b}/new", f"{self.b}/f")
            self.assert_stale(held)
            self.assertEqual((self.tree(), read(f"{self.a}/f")), ({"f": b"NEW"}, b"NEW"))
        self.assertIn("write_stale", self.cluster[1].tail())

    def test_a_write_does_not_revive_a_removed_file_or_its_directory(self):
        os.mkdir(f"{self.a}/d")
        for name in "f", "d/f":
            write(f"{self.a}/{name}", b"old")
        held = [self.open(f"{self.a}/{name}", APPEND) for name in ("f", "d/f")]
        for name in "f", "d/f":
            os.unlink(f"{self.b}/{name}")
        os.rmdir(f"{self.b}/d")
        for fd in reversed(held):
            self.assert_stale(fd)
        self.assertEqual((self.tree(), os.listdir(self.a)), ({}, []))

    def test_a_close_reports_writes_that_an_earlier_commit_has_discarded(self):
        write(f"{self.a}/f", b"old")
        held = self.open(f"{self.a}/f", APPEND)
        os.write(held, b"A")
        os.unlink(f"{self.b}/f")
        self.assertEqual([errno_of(os.fsync, held), errno_of(os.write, held, b"A"), errno_of(os.close, held)], [errno.ESTALE] * 3)
        write(f"{self.a}/f", b"again")
        self.assertEqual(self.tree(), {"f": b"again"})

    def test_a_removed_file_does_not_cost_the_mount_its_locks(self):
        write(f"{self.a}/f", b"old")
        lock, held = self.open(f"{self.a}/lock", os.O_CREAT | os.O_RDWR), self.open(f"{self.a}/f", APPEND)
        fcntl.flock(lock, fcntl.LOCK_EX)
        os.write(held, b"A")
        os.unlink(f"{self.b}/f")
        fcntl.flock(lock, fcntl.LOCK_UN)
        self.assertEqual(errno_of(os.close, held), errno.ESTALE)
        self.assertEqual(self.tree(), {"lock": b""})
        self.assertNotIn("locks_lost", self.cluster[1].tail())

    def test_a_creation_does_not_undo_a_mkdir(self):
        held = self.open(f"{self.a}/x", os.O_CREAT | os.O_WRONLY)
        os.mkdir(f"{self.b}/x")
        self.assertEqual(errno_of(os.close, held), errno.ESTALE)
        self.assertEqual((self.tree(), os.listdir(f"{self.a}/x")), ({"x": None}, []))

    def test_a_lock_file_that_another_node_has_removed_takes_a_chmod(self):
        for flags in os.O_RDWR, os.O_RDWR | os.O_TRUNC:
            write(f"{self.a}/lock", b"")
            held = self.open(f"{self.a}/lock", flags)
            os.unlink(f"{self.b}/lock")
            os.fchmod(held, 0o640)
            self.assertEqual(os.fstat(held).st_mode & 0o777, 0o640)
            os.close(held)
            self.assertEqual(self.tree(), {})


if __name__ == "__main__":
    if not FUSE:
        print("skipped: needs libfuse3 in the build, /dev/fuse and root")
        sys.exit(77)
    unittest.main()
