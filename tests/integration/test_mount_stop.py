"""A node that stops without --keep-mounts, while programs write into its mounts."""
import contextlib
import itertools
import os
import pathlib
import unittest

from mounting import FUSE, mounted
from remora import Alone, Cluster, Threads, scale, wait_for


@unittest.skipUnless(FUSE, "needs /dev/fuse and root")
class Stopping(unittest.TestCase):
    def test_every_accepted_write_is_committed(self):
        """The writers use descriptors, which still lead into the mount after it has been detached."""
        def create(_):
            with contextlib.suppress(OSError):
                for i in itertools.count():
                    with open(os.open(f"{turn}-{i}", os.O_WRONLY | os.O_CREAT, dir_fd=directory), "wb", buffering=0) as file:
                        file.write(b"data")
                        created.append(f"{turn}-{i}")

        def append(_):
            with contextlib.suppress(OSError), open(f"{path}/log{turn}", "ab", buffering=0) as file:
                while True:
                    appended.append(file.write(b"x"))

        with Cluster(1) as cluster:
            cluster[1].cli("volume", "create", "v")
            node = cluster.add("cache")
            for turn in range(scale(3, 30)):
                created, appended = [], []
                node.start().cli("wait", "--volume", "v")
                with mounted(node, "v") as path:
                    directory = os.open(path, os.O_PATH)
                    with Threads(create, append):
                        wait_for("nothing is written", lambda: len(created) > 10 and appended)
                        status = node.stop()
                    os.close(directory)
                    self.assertEqual((status, os.listdir(path)), (0, []), node.tail())
                with cluster[1].api() as api:
                    view = api.view("v", read_only=True)
                    self.assertEqual({api.read(view, name) for name in created}, {b"data"})
                    self.assertIn(len(api.read(view, f"log{turn}")) - len(appended), (0, 1))  # The failed write may be there.

    def test_files_beneath_a_mount_point_are_reported(self):
        def doctor():
            return node.cli("doctor", "--", "--data", node.data, check=None).stdout.decode()

        with Alone() as node:
            node.cli("volume", "create", "v")
            node.cli("put", "v", "-", "/inner/covered", input=b"in the outer volume")
            with mounted(node, "v") as path, mounted(node, "v", name="mnt/inner") as inner:
                node.stop()
                stray = pathlib.Path(path, "run/checkpoint")
                stray.parent.mkdir()
                self.assertNotIn("beneath", doctor())
                stray.write_text("weights")
                finding = f"1 file is beneath the mount point {path}, and not in the volume: run/checkpoint"
                self.assertIn(finding, doctor())
                node.start()
                wait_for(node.tail, lambda: inner in node.cli("mounts").stdout.decode())
                for text in doctor(), node.tail(1 << 20):
                    self.assertIn(finding, text)
                    self.assertEqual(text.count("beneath"), 1, text)
                node.cli("umount", inner)
                node.cli("umount", path)
                stray.unlink()
                node.cli("mount", "v", path)
                self.assertNotIn("beneath", doctor())


if __name__ == "__main__":
    unittest.main()
