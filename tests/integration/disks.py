"""Real file systems of a fixed size, to be filled by somebody else than the node on them. Mounting needs root."""
import contextlib
import itertools
import os
import pathlib
import shutil
import subprocess
import tempfile
import unittest

import remora

MIB = 1 << 20
RECORD_MIN = 100  # An eviction writes more bytes to the log.


def may_mount():
    if os.geteuid() != 0:
        return "needs root, to mount small file systems"
    directory = tempfile.mkdtemp(prefix="remora-disk-")
    try:
        tried = subprocess.run(["mount", "-t", "tmpfs", "-o", "size=1m", "none", directory], capture_output=True)
        if tried.returncode == 0:
            subprocess.run(["umount", directory], check=True)
    finally:
        os.rmdir(directory)
    return None if tried.returncode == 0 else "may not mount a file system: " + tried.stderr.decode().strip()


REFUSED = may_mount()


def pause_if_idle(node):
    """Returns whether the node is now stopped, with every thread in the system call in which it waits for work. An idle loop is not
    enough: the sync thread may still have a write to do, for which the loop has already checked the free space."""
    def read(name):
        return {task.name: (task / name).read_text() for task in pathlib.Path(f"/proc/{node.process.pid}/task").iterdir()}

    waiting = read("syscall")
    if "poll" not in read("wchan")[str(node.process.pid)] or not all("S (sleeping)" in status for status in read("status").values()):
        return False
    with contextlib.ExitStack() as undo:
        node.pause()
        undo.callback(node.resume)
        remora.wait_for("the node stops", lambda: all("T (stopped)" in status for status in read("status").values()))
        if waiting != read("syscall") or "running\n" in waiting.values():
            return False
        undo.pop_all()
    return True


class Disk:
    """A file system of that many MiB, and a file in it that somebody else fills it with."""

    def __init__(self, parent, name, mib):
        self.path = os.path.join(parent, name)
        self.filler = None
        os.makedirs(self.path)
        subprocess.run(["mount", "-t", "tmpfs", "-o", f"size={mib}m", "none", self.path], check=True)

    def resize(self, mib):
        subprocess.run(["mount", "-o", f"remount,size={mib}m", self.path], check=True)

    def leave_inodes(self, n):
        """Limits the inodes, so that n are free."""
        status = os.statvfs(self.path)
        subprocess.run(["mount", "-o", f"remount,nr_inodes={status.f_files - status.f_ffree + n}", self.path], check=True)

    def free(self):
        status = os.statvfs(self.path)
        return status.f_bavail * status.f_frsize

    def used(self):
        status = os.statvfs(self.path)
        return (status.f_blocks - status.f_bfree) * status.f_frsize

    def fill(self):
        """To the last block."""
        if self.filler is None:
            self.filler = open(os.path.join(self.path, "filler"), "wb", 0)
        for size in (1 << 16, 1 << 12):
            try:
                while True:
                    self.filler.write(b"y" * size)
            except OSError:
                pass

    def fill_between_writes(self, node):
        """The node keeps its reserve. A running node would release it to the filler, and one that is paused between its check
        of the free space and a write would fail that write."""
        remora.wait_for("the node is idle", lambda: pause_if_idle(node))
        self.fill()
        node.resume()

    def fill_until_fails(self, node):
        """The node on it finds no room even for its log."""

        def has_failed():
            self.fill()
            node.cli("ls", "v", check=None)
            return "store_failed" in node.tail()

        remora.wait_for(node.tail, has_failed)

    def fill_with_next_write_failing(self, node):
        """Takes the reserve too. The log's last block is left so full that the node cannot even record an eviction."""
        def pause_at_end_of_block():
            remora.wait_for("the node is idle", lambda: pause_if_idle(node))
            left = -max(pathlib.Path(node.data, "log").glob("*.log")).stat().st_size % os.statvfs(self.path).f_frsize
            if left >= RECORD_MIN:
                node.resume()
            return left < RECORD_MIN

        with node.api() as api:
            view, names = api.view("v", label="padding"), itertools.count()
            while not pause_at_end_of_block():
                api.call("fs.mkdir", view=view, path=str(next(names)))
            os.unlink(os.path.join(node.data, "RESERVE"))
            self.fill()
            node.resume()

        # An idle node may write only small records, which still fit. Opening a view writes a larger one.
        self.fill_until_fails(node)

    def leave(self, mib):
        """So much is free again, but for what the node takes meanwhile."""
        size = os.fstat(self.filler.fileno()).st_size
        self.filler.truncate(size - max(0, mib * MIB - self.free()))

    def empty(self):
        self.filler.close()
        os.unlink(self.filler.name)
        self.filler = None

    def close(self):
        if self.filler is not None:
            self.filler.close()
        subprocess.run(["umount", "-l", self.path], check=True)


class Image:
    """An ext4 file system in a file, mounted at `path` within a `with` block. It skips the test where the machine cannot provide one."""

    def __init__(self, parent, name, mib, fscrypt=True):
        self.path = os.path.join(parent, name)
        self.file = self.path + ".image"
        if REFUSED or shutil.which("mkfs.ext4") is None:
            raise unittest.SkipTest(REFUSED or "needs mkfs.ext4")
        os.makedirs(self.path)
        with open(self.file, "wb") as file:
            file.truncate(mib * MIB)
        subprocess.run(["mkfs.ext4", "-qF", "-b", "4096", "-O", "encrypt" if fscrypt else "^encrypt", self.file], check=True)

    def __enter__(self):
        tried = subprocess.run(["mount", "-o", "loop", self.file, self.path], capture_output=True, text=True, check=False)
        if tried.returncode != 0:
            raise unittest.SkipTest("may not mount an image: " + tried.stderr)
        if not os.path.exists("/sys/fs/ext4/features/encryption"):
            self.__exit__()
            raise unittest.SkipTest("the kernel has no fscrypt")
        return self

    def __exit__(self, *_):
        subprocess.run(["umount", "--lazy", self.path], check=True)

    def device(self):
        return subprocess.check_output(["findmnt", "-no", "SOURCE", self.path], text=True).strip()

    def find(self, marks):
        """Returns the marks that occur anywhere in the raw image, including its journal and its free blocks."""
        subprocess.run(["sync", "--file-system", self.path], check=True)
        with open(self.file, "rb") as file:
            raw = file.read()
        return {mark for mark in marks if mark.encode() in raw}
