"""What small files cost in a mount, in FUSE requests and in files of the store, and that the savings lose nothing."""
import collections
import contextlib
import os
import re
import shutil
import subprocess
import unittest

from file_calls import read, write
from mounting import FUSE, mounted
from processes import threads_of
from remora import Alone, wait_for

FILES = 50
OPCODES = {1: "lookup", 3: "getattr", 4: "setattr", 14: "open", 15: "read", 16: "write", 22: "getxattr", 25: "flush", 35: "create"}
ASYNCHRONOUS = {2, 18, 42}  # FORGET, RELEASE, BATCH_FORGET


def text(i):
    return b"%4d\n" % i * (20 * i + 1)


@contextlib.contextmanager
def alone():
    """A background commit would turn the drafts into committed files."""
    with Alone() as node:
        node.cli("volume", "create", "v")
        with mounted(node, "v", "--commit", "manual") as top:
            yield node, top


@contextlib.contextmanager
def count_requests(node):
    """Yields a counter, which afterwards holds the requests that programs have waited for."""
    counts, trace = collections.Counter(), os.path.join(node.directory, "trace")
    command = ["strace", "-f", "-qq", "-xx", "-s8", "-e", "trace=read,readv", "-P", "/dev/fuse", "-o", trace]

    def is_traced():
        """The watcher is traced, and so are the threads that it starts. None is left from before."""
        tasks = {name: task for task, name in threads_of(node.process.pid)}
        return b"mount\n" not in tasks and b"TracerPid:\t0\n" not in read(tasks[b"mount-watcher\n"] + "/status")

    with subprocess.Popen([*command, f"-p{node.process.pid}"]) as strace:
        try:
            wait_for("strace to attach", is_traced)
            yield counts
        finally:
            strace.terminate()
    opcodes = [int(byte, 16) for byte in re.findall(rb'(?m)^[^"]*"(?:\\x..){4}\\x(..)', read(trace))]
    os.unlink(trace)
    counts.update(OPCODES.get(opcode, opcode) for opcode in opcodes if opcode not in ASYNCHRONOUS)


def create_files(top):
    for i in range(FILES):
        fd = os.open(f"{top}/{i}", os.O_WRONLY | os.O_CREAT | os.O_EXCL, 0o600)
        os.write(fd, text(i))
        os.utime(fd, (i, i))
        os.close(fd)


@unittest.skipUnless(FUSE and os.geteuid() == 0 and shutil.which("strace"), "needs FUSE, root and strace")
class Requests(unittest.TestCase):
    def assert_per_file(self, counts, **bounds):
        """The margin is for pages and names that the kernel evicts."""
        for name, count in counts.items():
            self.assertLessEqual(count, (bounds.get(name, 0) + 0.2) * FILES, counts)

    def test_creating_reading_and_linking(self):
        with alone() as (node, top):
            with count_requests(node) as counts:
                create_files(top)
            self.assertEqual(counts["create"], FILES)
            # Older kernels ask for the directory's attributes after each new name.
            self.assert_per_file(counts, lookup=1, create=1, getxattr=1, write=1, setattr=1, flush=1, getattr=1)

            with count_requests(node) as counts:
                for i in range(FILES):
                    fd = os.open(f"{top}/{i}", os.O_RDONLY)
                    self.assertEqual(os.read(fd, len(text(i))), text(i))
                    os.close(fd)
            self.assertEqual(counts["open"], FILES)
            self.assert_per_file(counts, open=1, flush=1)

            for i in range(FILES):
                os.link(f"{top}/{i}", f"{top}/link{i}")
                os.stat(f"{top}/{i}")
            with count_requests(node) as counts:
                self.assertEqual([os.stat(f"{top}/{i}").st_nlink for i in range(FILES)], [2] * FILES)
            self.assert_per_file(counts)


@unittest.skipUnless(FUSE, "needs FUSE")
class SmallFiles(unittest.TestCase):
    def test_they_share_one_draft_file_and_survive_a_kill(self):
        with alone() as (node, top):
            drafts = os.path.join(node.data, "contents/draft")
            create_files(top)
            self.assertEqual(len(os.listdir(drafts)), 1)
            node.kill()
            node.start()
            node.cli("wait", "--mount", top)
            self.assertEqual([os.stat(f"{top}/{i}").st_mtime for i in range(FILES)], list(range(FILES)))
            with open(f"{top}/0", "ab") as file:
                file.write(b"more")
            node.cli("commit", top)
            with node.api() as api:
                view = api.view("v")
                self.assertEqual([api.read(view, str(i)) for i in range(FILES)], [text(0) + b"more", *map(text, range(1, FILES))])
            wait_for("the drafts to be deleted", lambda: not os.listdir(drafts))

    def test_a_reload_updates_the_cached_link_count(self):
        with alone() as (node, top):
            write(f"{top}/one", b"old")
            os.link(f"{top}/one", f"{top}/other")
            node.cli("commit", top)
            node.cli("umount", top)  # The new mount does not know the other name.
            node.cli("mount", "v", top, "--commit", "manual")
            write(f"{top}/one", b"new")
            self.assertEqual(os.stat(f"{top}/one").st_nlink, 2)
            node.cli("rm", "v", "/other")
            node.cli("reload", top)
            self.assertEqual(os.stat(f"{top}/one").st_nlink, 1)


if __name__ == "__main__":
    unittest.main()
