"""What small files cost in a mount, in FUSE requests and in files of the store, and that the savings lose nothing."""
import contextlib
import os
import unittest

from file_calls import write
from fuse_requests import count_requests, counts_requests
from mounting import FUSE, mounted
from remora import Alone, wait_for

FILES = 50


def text(i):
    return b"%4d\n" % i * (20 * i + 1)


@contextlib.contextmanager
def alone():
    """A background commit would turn the drafts into committed files."""
    with Alone() as node:
        node.cli("volume", "create", "v")
        with mounted(node, "v", "--commit", "manual") as top:
            yield node, top


def create_files(top):
    for i in range(FILES):
        fd = os.open(f"{top}/{i}", os.O_WRONLY | os.O_CREAT | os.O_EXCL, 0o600)
        os.write(fd, text(i))
        os.utime(fd, (i, i))
        os.close(fd)


@counts_requests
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
