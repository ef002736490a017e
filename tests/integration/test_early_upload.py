"""The data of a large file leaves its node while the file is written, and the commit sends only the rest."""
import os
import subprocess
import tempfile
import unittest

import bucket_cluster
import remora
from mounting import FUSE, mounted
from purges import MIB, found, put, wait_complete

SPAN = 8 * MIB


def temporaries(node: remora.Node) -> list[os.stat_result]:
    return [entry.stat() for entry in os.scandir(f"{node.data}/contents/tmp")]


def wait_for_copy(node: remora.Node, size: int) -> int:
    """Returns its inode."""
    return remora.wait_for(f"early data on {node.name}", lambda: [one.st_ino for one in temporaries(node) if one.st_blocks * 512 >= size])[0]


def start_put(node: remora.Node, volume: str, data: bytes) -> subprocess.Popen[bytes]:
    process = subprocess.Popen([node.program, "--socket", node.socket, "put", "-qf", volume, "-", "/f"], stdin=subprocess.PIPE)
    process.stdin.write(data)
    process.stdin.flush()
    return process


class ToVoters(unittest.TestCase):
    def start(self) -> None:
        cluster = remora.Cluster(3)
        self.voters, self.writer = list(cluster.nodes), cluster.add("writer")
        self.enterContext(cluster)
        self.writer.cli("volume", "create", "v")

    @unittest.skipUnless(FUSE, "needs FUSE")
    def test_the_copies_become_the_data_files(self) -> None:
        self.start()
        data = os.urandom(2 * SPAN + 1000)
        with mounted(self.writer, "v") as top:
            self.writer.cli("hold", top)
            with open(f"{top}/temporary", "wb", buffering=0) as file:
                file.write(data)
                inodes = [wait_for_copy(voter, 2 * SPAN) for voter in self.voters]
                self.assertEqual(self.voters[0].cli("ls", "v").stdout, b"")
                os.pwrite(file.fileno(), b"header", 0)
            os.rename(f"{top}/temporary", f"{top}/f")
            self.writer.cli("commit", top)
        for voter, inode in zip(self.voters, inodes):
            self.assertTrue(voter.cli("cat", "v", "/f").stdout == b"header" + data[6:])
            voter.cli("warm", "v", "--wait")  # A read does not wait for the disk.
            self.assertIn(inode, [entry.inode() for entry in os.scandir(f"{voter.data}/contents/data/0")])

    def test_all_pages_of_a_huge_file_inherit(self) -> None:
        self.start()
        data, offsets = os.urandom(2 * SPAN), (0, 3 << 30)
        with self.writer.api() as api, tempfile.TemporaryFile() as file:
            view = api.view("v")
            for offset in offsets:
                os.pwrite(file.fileno(), data, offset)
            api.call("fs.stage", [file.fileno()], view=view, path="f", fd=0)
            inode = wait_for_copy(self.voters[0], 2 * len(data))
            os.pwrite(file.fileno(), b"late", 1 << 30)
            api.call("fs.put", [file.fileno()], view=view, entries=[{"path": "f", "kind": "file", "fd": 0}])
            api.commit(view)
        remora.wait_for("the inheritance", lambda: inode in [entry.inode() for entry in os.scandir(f"{self.voters[0].data}/contents/data/0")])
        with self.voters[0].api() as api:
            for offset, expected in zip([*offsets, 1 << 30], [data[:4], data[:4], b"late"]):
                self.assertEqual(api.call("fs.read", view=api.view("v"), path="f", offset=offset, length=4)["data"], expected)

    @remora.full("A purge waits for unreferenced data.")
    def test_a_purge_erases_the_copies(self) -> None:
        self.start()
        put(self.writer, "/f", 100)
        data = os.urandom(SPAN)
        with start_put(self.writer, "v", data) as process:
            for voter in self.voters:
                wait_for_copy(voter, SPAN)
            self.voters[0].cli("purge", "v", "/f", check=None)
            wait_complete(self.voters[0])
            self.assertFalse(any(found(voter, data) for voter in self.voters))
            process.kill()


class WithoutSpace(unittest.TestCase):
    def setUp(self) -> None:
        self.cluster = self.enterContext(remora.Cluster(1, arguments=["--capacity", "9M"]))
        self.cluster[1].cli("volume", "create", "v")

    def test_a_refused_file_leaves_its_space_to_the_next_commit(self) -> None:
        writer = self.cluster.add("writer").start()
        writer.wait_cluster()
        with start_put(writer, "v", os.urandom(2 * SPAN + MIB)) as refused:
            wait_for_copy(self.cluster[1], SPAN)
        self.assertEqual(refused.returncode, 5)
        writer.cli("put", "v", "-", "/small", input=os.urandom(2 * MIB))

    def test_a_staged_file_cannot_outgrow_the_capacity(self) -> None:
        with self.cluster[1].api() as api, tempfile.TemporaryFile(buffering=0) as file:
            view = api.view("v")
            for fits in (True, False):
                file.write(os.urandom(6 * MIB))
                self.assertEqual(api.call("fs.stage", [file.fileno()], view=view, path="f", fd=0), {"staged": fits})


class ToBucket(unittest.TestCase):
    """The buckets are encrypted. Each test has a volume of its own."""

    @classmethod
    def setUpClass(cls) -> None:
        key = f"{cls.enterClassContext(remora.scratch())}/key"
        remora.run("keygen", "--encryption", key, check=True)
        cls.cluster = cls.enterClassContext(bucket_cluster.BucketCluster(1, ["--bucket-key", key]))
        cls.writer = cls.cluster.add_cache("writer")

    def setUp(self) -> None:
        self.volume = self._testMethodName[:40]
        self.cluster.create(self.volume, "--encrypt")

    def stored_mib(self) -> int:
        return sum(self.cluster.objects(f"{self.volume}/data/").values()) // MIB

    def expect(self, data: bytes, stored_mib: int) -> None:
        self.assertEqual(self.stored_mib(), stored_mib)
        self.cluster[1].cli("volume", "verify", self.volume)
        self.assertTrue(self.cluster[1].cli("cat", self.volume, "/f").stdout == data)

    def test_a_pipe_uploads_each_chunk_once(self) -> None:
        data = os.urandom(2 * SPAN + MIB)
        with start_put(self.writer, self.volume, data):
            remora.wait_for("two spans in the bucket", lambda: self.stored_mib() == 16)
        self.expect(data, 17)
        self.writer.cli("put", self.volume, "-", "/other/directory/copy", input=data)
        self.writer.cli("put", "-f", self.volume, "-", "/f", input=b"header" + data[6:])
        self.expect(b"header" + data[6:], 18)

    @remora.full("Only a large file has a stream.")
    def test_the_put_of_a_large_file_uploads_each_chunk_once(self) -> None:
        data = os.urandom(100 * MIB)
        with tempfile.NamedTemporaryFile(buffering=0) as file:
            file.write(data)
            self.writer.cli("put", self.volume, file.name, "/f")
        self.expect(data, 100)

    def test_a_staged_file_may_still_change(self) -> None:
        with self.writer.api() as api, tempfile.TemporaryFile(buffering=0) as file:
            view = api.view(self.volume)
            file.write(os.urandom(SPAN + 100))
            self.assertEqual(api.call("fs.stage", [file.fileno()], view=view, path="f", fd=0), {"staged": True})
            remora.wait_for("a span in the bucket", lambda: self.stored_mib() == 8)
            os.pwrite(file.fileno(), b"header" + bytes(2 * MIB), 0)
            api.call("fs.put", [file.fileno()], view=view, entries=[{"path": "f", "kind": "file", "fd": 0}])
            data = os.pread(file.fileno(), 2 * SPAN, 0)
            self.assertTrue(api.read(view, "f") == data)
            api.commit(view)
        self.expect(data, 10)

    def test_a_staged_file_goes_with_its_connection(self) -> None:
        with self.writer.api() as api, tempfile.TemporaryFile(buffering=0) as file, open(os.devnull, "rb") as device:
            view = api.view(self.volume)
            file.write(os.urandom(MIB))
            self.assertRaises(remora.ApiError, api.call, "fs.stage", view=view, path="f", fd=0)
            self.assertEqual(api.call("fs.stage", [device.fileno()], view=view, path="f", fd=0), {"staged": False})
            api.call("fs.stage", [file.fileno()], view=view, path="f", fd=0)
            self.assertTrue(temporaries(self.writer))
        remora.wait_for("the copy is removed", lambda: not temporaries(self.writer))


if __name__ == "__main__":
    unittest.main()
