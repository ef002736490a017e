"""A machine without the share concludes nothing from its bare mount point, which has the share's type of file system."""
import os
import shutil
import unittest

import remora
from origin_types import Directory, TypedCluster
from queries import ask


@unittest.skipUnless(os.geteuid() == 0, "needs root for bind mounts")
class AbsentShare(unittest.TestCase):
    def setUp(self) -> None:
        self.origin = self.enterContext(Directory())
        self.origin.put({"v/f": b"1", "v/g": b"2", "v/h": b"3"})

    def restart(self, node: remora.Node, shown: os.PathLike[str]) -> None:
        """The node then finds that directory at the root's path."""
        script = 'mount --bind "$0" "$1" && shift && exec "$@"'
        node.stop()
        node.start(prefix=["unshare", "--mount", "sh", "-c", script, str(shown), str(self.origin.root)])
        node.wait_cluster()

    def test_the_first_voter_removes_no_files_and_reads_through_the_others(self) -> None:
        bare = self.origin.home / "bare"
        bare.mkdir()
        cluster = self.enterContext(TypedCluster(self.origin, 3))
        for node in cluster.nodes:
            self.restart(node, self.origin.source)
        cluster.create("v")
        first = next(node for node in cluster.nodes if node.name == ask(node, "volume", "info", "v")["voters"][0])
        self.restart(first, bare)

        for stray, name in (None, "f"), ("other", "g"), ("v", "h"):  # Jobs create their directories there.
            with self.subTest(stray):
                if stray is not None:
                    (bare / stray).mkdir()
                counts = cluster.refresh("v", first)
                self.assertEqual((counts["objects"], counts["removed"]), (3, 0))
                self.assertEqual(first.cli("cat", "v", name).stdout, (self.origin.source / "v" / name).read_bytes())

        # A voter that has the share still tells that the files are really gone.
        shutil.rmtree(self.origin.source / "v")
        self.assertEqual(cluster.refresh("v", first)["removed"], 3)

    def test_a_changed_file_on_another_mount_is_not_taken_for_an_absent_share(self) -> None:
        cluster = self.enterContext(TypedCluster(self.origin))
        self.origin.put({"v/large": os.urandom(100000)})
        self.restart(cluster[1], self.origin.source)
        cluster.create("v")

        moved = shutil.copytree(self.origin.source, self.origin.home / "moved")
        (moved / "v/large").write_bytes(b"other")
        self.restart(cluster[1], moved)
        errors = cluster[1].cli("cat", "v", "large", check=None).stderr
        self.assertIn(b"changed", errors)
        self.assertNotIn(b"mount the share", errors)

    def test_other_files_prove_that_another_mount_shows_the_share(self) -> None:
        cluster = self.enterContext(TypedCluster(self.origin))
        self.origin.put({"v/d/file": b"1"})
        self.restart(cluster[1], self.origin.source)
        cluster[1].cli("ls", self.origin.url("v"))

        moved = shutil.copytree(self.origin.source, self.origin.home / "moved")
        shutil.rmtree(moved / "v/d")
        self.restart(cluster[1], moved)
        self.assertIn(b"No such file or directory", cluster[1].cli("ls", self.origin.url("v/d"), check=None).stderr)


if __name__ == "__main__":
    unittest.main()
