"""copy_file_range(2) within a mount: it gives the result of a local disk, and a whole file moves no data."""
import errno
import os
import random
import signal
import subprocess
import unittest

from file_calls import read, write
from metrics import metric
from mounting import mounted, mounts
from remora import Cluster, free_ports, scratch
from restarts import ServiceTest

MIB = 1 << 20
DATA = random.Random(1).randbytes(8 * MIB + 123)


def copy(source: str, target: str, step: int = 1 << 30) -> None:
    with open(source, "rb") as reader, open(target, "wb") as writer:
        while os.copy_file_range(reader.fileno(), writer.fileno(), step) > 0:
            pass


def written_bytes(pid: int) -> int:
    """What the process has passed to write(2), which includes its replies to the kernel's reads."""
    return int(read(f"/proc/{pid}/io").split(b"wchar:")[1].split()[0])


@mounts
class Copies(ServiceTest):
    def assert_files(self, files: dict[str, bytes]) -> None:
        """Both in the mount, and in the volume after a commit."""
        for name, data in files.items():
            self.assertTrue(read(f"{self.top}/{name}") == data, name)
        self.node.cli("commit", self.top)
        for name, data in files.items():
            self.assertTrue(self.node.cli("cat", "v", name).stdout == data, name)

    def test_a_copy_and_its_commit_move_no_data(self) -> None:
        self.begin("--commit", "manual")
        for is_committed in False, True:
            data = DATA[is_committed:][:8 * MIB]  # cp takes a file of whole blocks for sparse if it lacks one.
            write(f"{self.top}/source", data)
            if is_committed:
                self.node.cli("commit", self.top)

            before = written_bytes(self.service.pid())
            subprocess.run(["cp", "source", "plain"], cwd=self.top, check=True)
            subprocess.run(["cp", "-p", "plain", "dated"], cwd=self.top, check=True)
            copy(f"{self.top}/source", f"{self.top}/in-steps", step=3 * MIB + 1)
            self.node.cli("commit", self.top)
            self.assertLess(written_bytes(self.service.pid()) - before, MIB)

            self.assert_files(dict.fromkeys(("source", "plain", "dated", "in-steps"), data))
            source, plain, dated = (os.stat(f"{self.top}/{name}").st_mtime_ns for name in ("source", "plain", "dated"))
            self.assertLess(source, plain)
            self.assertEqual(plain, dated)

    def test_a_copy_that_skips_holes_moves_no_data(self) -> None:
        self.begin("--commit", "manual")
        source, target = self.open("source", "w+b").fileno(), self.open("copy", "wb").fileno()
        for offset in 0, 6 * MIB:
            os.pwrite(source, DATA[:3 * MIB], offset)

        before = written_bytes(self.service.pid())
        for offset in 0, 6 * MIB:
            self.assertEqual(os.copy_file_range(source, target, 3 * MIB, offset, offset), 3 * MIB)
        self.assertLess(written_bytes(self.service.pid()) - before, MIB)
        self.assert_files({"copy": DATA[:3 * MIB] + bytes(3 * MIB) + DATA[:3 * MIB]})

    def test_the_two_files_are_independent_also_after_a_crash(self) -> None:
        self.begin("--commit", "manual")
        source = self.open("source", "w+b")
        source.write(DATA)
        for name in "changed", "kept":
            copy(source.name, f"{self.top}/{name}")
        os.pwrite(source.fileno(), b"one", 5)
        os.pwrite(self.open("changed").fileno(), b"two", MIB)
        self.service.restart(signal.SIGKILL)
        self.assertTrue(read(source.name) == DATA[:5] + b"one" + DATA[8:])

        source.close()
        os.unlink(source.name)
        self.assert_files({"changed": DATA[:MIB] + b"two" + DATA[MIB + 3:], "kept": DATA})

    def test_a_long_chain_of_copies(self) -> None:
        self.begin("--commit", "manual")
        write(f"{self.top}/0", DATA[:2 * MIB])
        for i in range(20):
            copy(f"{self.top}/{i}", f"{self.top}/{i + 1}")
        self.assert_files({"20": DATA[:2 * MIB]})

    def test_random_ranges_give_the_result_of_a_local_disk(self) -> None:
        self.begin("--commit", "manual")
        draw, places = random.Random(2), (self.top, self.enterContext(scratch()))
        files = {name: [self.enterContext(open(f"{place}/{name}", "w+b", buffering=0)).fileno() for place in places] for name in "abc"}
        for step in range(120):
            source, target = draw.sample(sorted(files), 2)
            size = os.fstat(files[target][1]).st_size
            offset = draw.choice((0, 0, size, size, size + MIB, draw.randrange(3 * MIB)))
            source_offset = draw.choice((offset, offset, offset, 17))
            n = draw.choice((100, MIB, 2 * MIB + 5, 1 << 30))
            action = draw.choice(("copy", "copy", "copy", "write", "truncate"))
            for source_fd, target_fd in zip(files[source], files[target]):
                if action == "copy":
                    os.copy_file_range(source_fd, target_fd, n, source_offset, offset)
                elif action == "write":
                    os.pwrite(target_fd, DATA[step:step + min(n, 3 * MIB)], offset % (4 * MIB))
                else:
                    os.ftruncate(target_fd, offset % (4 * MIB))

            if step % 20 == 19:
                self.assert_files({name: read(f"{places[1]}/{name}") for name in files})

    def test_a_copy_counts_against_the_quota(self) -> None:
        self.begin("--commit", "manual")
        self.node.cli("volume", "set", "v", "--quota", "12M")
        write(f"{self.top}/source", DATA)
        with self.assertRaises(OSError) as refusal:
            copy(f"{self.top}/source", f"{self.top}/copy")
        self.assertEqual(refusal.exception.errno, errno.EDQUOT)


@mounts
class OnACache(unittest.TestCase):
    def test_a_file_that_is_not_cached_is_not_fetched(self) -> None:
        cluster = Cluster(1)
        cache = cluster.add("cache", "--metrics", f"127.0.0.1:{free_ports(1)[0]}")
        with cluster:
            cluster[1].cli("volume", "create", "v")
            cluster[1].cli("put", "v", "-", "source", input=DATA)
            with mounted(cache, "v", "--commit", "manual") as top:
                subprocess.run(["cp", "source", "copy"], cwd=top, check=True)
                os.unlink(f"{top}/source")
                cache.cli("commit", top)
                # The ids of the chunks arrive with the last one.
                self.assertLess(metric(cache, "remora_contents_received_bytes_total"), MIB)
                self.assertTrue(cluster[1].cli("cat", "v", "copy").stdout == DATA == read(f"{top}/copy"))

                with open(f"{top}/copy", "ab") as file:
                    file.write(b"more")
                cache.cli("commit", top)
                self.assertTrue(cluster[1].cli("cat", "v", "copy").stdout == DATA + b"more")


if __name__ == "__main__":
    unittest.main()
