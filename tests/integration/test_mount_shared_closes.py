"""The close of a rewritten file commits it, unless the process has a duplicate of that very descriptor."""
import os
import sys
import unittest

from mounting import FUSE, mounted
from restarts import ServiceTest
from shared_mounts import UnderRun, read, write


class ClosesUnderRun(UnderRun):
    def test_a_close_commits_while_another_file_with_that_name_is_open(self) -> None:
        sizes = self.run_program("""
            import os
            local = open("f", "wb")
            for size in 5, 3, 7:
                with open("ours/f", "wb") as file:
                    file.write(bytes(size))
                print(os.path.getsize("theirs/f"))""")
        self.assertEqual(sizes, [b"5", b"3", b"7"])

    def test_only_a_descriptor_of_the_same_file_and_mount_is_a_duplicate(self) -> None:
        """The kernel does not allow root into the program's mounts."""
        program = """
            import os
            os.mkdir("ours/d")
            with open("ours/f", "wb") as file:
                file.write(bytes(5))
            others = open("theirs/f", "r+b"), open("ours/d/f", "wb")
            with open("ours/f", "wb", buffering=0) as file:
                file.write(bytes(3))
                os.close(os.dup(file.fileno()))
                print(os.path.getsize("theirs/f"))
            print(os.path.getsize("theirs/f"))"""

        for is_node_root in False, True:
            with self.subTest(is_node_root=is_node_root):
                self.assertEqual(self.run_program(program, is_node_root), [b"5", b"3"])

    def test_another_open_by_the_same_program_is_no_duplicate(self) -> None:
        """That open may hold a lock, or be the one that mkstemp has left."""
        program = """
            import concurrent.futures, os
            with open("ours/f", "wb") as file:
                file.write(bytes(5))
            pool = concurrent.futures.ThreadPoolExecutor()
            others = open("ours/f", "ab"), pool.submit(open, "ours/f", "ab").result()
            os.system("true")  # The child closes its copies of them.
            with open("ours/f", "wb", buffering=0) as file:
                file.write(bytes(3))
                os.close(os.dup(file.fileno()))
                print(os.path.getsize("theirs/f"))
            print(os.path.getsize("theirs/f"))
            open("ours/f", "wb").close()
            print(os.path.getsize("theirs/f"))"""

        for is_node_root in False, True:
            with self.subTest(is_node_root=is_node_root):
                self.assertEqual(self.run_program(program, is_node_root), [b"5", b"3", b"0"])


class Restarts(ServiceTest):
    def test_the_next_node_still_recognizes_a_duplicate(self) -> None:
        self.begin("--shared")
        theirs = self.enterContext(mounted(self.node, "v", "--shared", name="theirs")) + "/f"
        write(theirs, b"\0old")
        self.service.restart()

        with open(theirs, "r+b"):
            with self.open("f", "wb") as file:
                file.write(b"\0new")
                os.close(os.dup(file.fileno()))
                self.assertEqual(read(theirs), b"\0old")
            self.assertEqual(read(theirs), b"\0new")


if __name__ == "__main__":
    if not FUSE:
        print("skipped: needs libfuse3 in the build, /dev/fuse and root")
        sys.exit(77)
    unittest.main()
