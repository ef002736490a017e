"""Cached data is evicted for writes, for other reads, and for other programs that fill the disk. Small disks need root."""
# Labels: gate
import contextlib
import errno
import os
import random
import shutil
import subprocess
import sys
import unittest

import remora
from disks import MIB
from mounting import mounted
from space_case import SpaceTest, needs_disks, needs_fuse

rare = remora.full("a rarer case, which needs a cluster of its own")


def write(path, data):
    with open(path, "wb") as file:
        file.write(data)
        os.fsync(file.fileno())


def read(path):
    with open(path, "rb") as file:
        return file.read()


@needs_disks
class Writes(SpaceTest):
    """A data set of 70 MiB was read on a disk of 100 MiB. Then a checkpoint of 30 MiB is written."""

    def setUp(self):
        self.start({f"f{i}": 7 * MIB for i in range(10)}, disk_mib=100)
        self.checkpoint = random.Random(0).randbytes(30 * MIB)
        self.read_all()
        self.assertLess(self.disk.free(), len(self.checkpoint))

    @needs_fuse
    def test_through_a_mount(self):
        with mounted(self.cache, "v", "--commit", "manual") as top:
            write(f"{top}/checkpoint", self.checkpoint)
            self.cache.cli("commit", top)
            self.assert_committed("/checkpoint", self.checkpoint)
            self.read_all()
            remora.wait_for("df counts cached data as free", lambda: shutil.disk_usage(top).free > 80 * MIB)
            with open(f"{top}/allocated", "wb") as file:
                os.posix_fallocate(file.fileno(), 0, 60 * MIB)
            os.remove(f"{top}/allocated")
            write(f"{top}/next", self.checkpoint * 2)  # It needs the space of the removed file.

    def test_through_the_api(self):
        with self.cache.api() as api:
            view = api.view("v")
            for at in range(0, len(self.checkpoint), MIB):
                api.call("fs.write", view=view, path="checkpoint", offset=at, data=self.checkpoint[at : at + MIB], create=True)
            api.commit(view)
        self.assert_committed("/checkpoint", self.checkpoint)

    @rare
    def test_by_put(self):
        self.cache.cli("put", "v", self.tree("new", {"checkpoint": self.checkpoint}), "/new")
        self.assert_committed("/new/checkpoint", self.checkpoint)

    @rare
    def test_a_put_that_exceeds_the_disk_names_the_disk(self):
        """Nothing is evicted for a file that cannot fit."""
        source = self.tree("new", {str(i): random.Random(i).randbytes(25 * MIB) for i in range(4)})
        write(f"{self.directory}/large", self.checkpoint * 4)
        error = self.cache.cli("put", "v", f"{self.directory}/large", "/large", check=5).stderr.decode()
        self.assertIn("disk", error)
        self.assertNotIn("--cache-size", error)
        self.assertGreater(self.status()["contents"]["bytes"], 60 * MIB)
        error = self.cache.cli("put", "v", source, "/new", check=5).stderr.decode()
        self.assertRegex(error, "disk.*75 MiB.*not committed.*smaller parts")
        self.assertNotIn("--cache-size", error)
        for i in range(4):
            self.cache.cli("put", "v", f"{source}/{i}", f"/new/{i}")

    @remora.full("garbage is collected after two scans, ten seconds apart")
    def test_a_put_waits_until_the_data_of_a_failed_put_is_collected(self):
        source = self.tree("new", {str(i): random.Random(i).randbytes(25 * MIB) for i in range(4)})
        self.cache.cli("put", "v", source, "/new", check=5)
        self.cache.cli("put", "v", self.tree("other", {"checkpoint": self.checkpoint}), "/other")
        self.assert_committed("/other/checkpoint", self.checkpoint)

    @rare
    def test_another_program_fills_the_disk(self):
        """First it gets space although the node is idle. Then it takes the last block, and the node can still write."""
        with open(os.path.join(self.disk.path, "other"), "wb", 0) as other:
            while other.tell() < 40 * MIB:
                remora.wait_for("the cache shrinks", lambda: self.disk.free() > 5 * MIB)
                other.write(b"y" * (self.disk.free() - MIB))
        self.cache.cli("mkdir", "v", "/d")
        remora.wait_for("the node has its reserve", lambda: os.path.getsize(f"{self.cache.data}/RESERVE") > 6 * MIB)
        self.disk.fill_between_writes(self.cache)
        self.cache.cli("put", "v", "-", "/checkpoint", input=self.checkpoint[: 10 * MIB])
        self.assert_committed("/checkpoint", self.checkpoint[: 10 * MIB])
        self.assertNotIn("store_failed", self.cache.tail())

    @rare
    def test_another_program_takes_the_released_reserve_too(self):
        """The store fails before it could evict anything, and recovers although the other program keeps its data."""
        self.disk.fill_until_fails(self.cache)
        remora.wait_for(self.cache.tail, lambda: self.cache.cli("put", "v", "-", "/checkpoint", input=self.checkpoint[:MIB]))
        self.assert_committed("/checkpoint", self.checkpoint[:MIB])

    @needs_fuse
    def test_a_read_in_a_mount_waits_while_the_failed_store_evicts(self):
        """The other program takes the whole reserve, and never frees anything."""
        self.voter.cli("put", "v", "-", "/new", input=self.checkpoint[:4 * MIB])
        with mounted(self.cache, "v", "--read-only") as top, open(f"{top}/new", "rb") as file:
            self.disk.fill_with_next_write_failing(self.cache)
            self.assert_same(file.read(), self.checkpoint[:4 * MIB])


PYTHON_READER = """
import sys, remora
volume = remora.Volume.from_name("v")
pieces = volume.read_file("t/f3")
first = next(pieces)
print("begun", flush=True)
sys.stdin.readline()
sys.stdout.buffer.write(b"".join([*volume.read_file("new"), first, *pieces]))
"""


@needs_disks
class DefaultFreeSpace(SpaceTest):
    def setUp(self):
        self.start({f"f{i}": 6 * MIB for i in range(13)}, disk_mib=100, has_free_space=False)

    def test_a_fifth_stays_free_but_a_pin_may_take_it(self):
        self.read_all()
        remora.wait_for("a fifth is free", lambda: self.disk.free() >= 20 * MIB)
        self.assertGreater(self.cache.taken("contents"), 60 * MIB)

        self.cache.cli("pin", "v", "/t", "--wait")
        self.assertLess(self.disk.free(), 20 * MIB)
        self.cache.cli("unpin", "v", "/t")
        remora.wait_for("a fifth is free again", lambda: self.disk.free() >= 20 * MIB)

    def test_a_cache_on_a_fuller_disk_keeps_a_working_minimum(self):
        write(f"{self.disk.path}/other", bytes(72 * MIB))
        self.read_all()
        self.wait_until_within(9 * MIB)
        self.assertGreater(self.cache.taken("contents"), 4 * MIB)

        self.cache.cli("put", "v", "-", "/checkpoint", input=(checkpoint := os.urandom(12 * MIB)))
        self.assert_committed("/checkpoint", checkpoint)


@needs_disks
class Reopening(SpaceTest):
    """Another program takes the whole disk with the reserve, and never frees anything. So the store fails, evicts, and is
    reopened, which ends all connections."""

    def setUp(self):
        self.start({f"f{i}": 7 * MIB for i in range(4)}, disk_mib=50)
        self.read_all()
        self.data = random.Random(0).randbytes(4 * MIB)
        self.voter.cli("put", "v", "-", "/new", input=self.data)
        self.cache.cli("ls", "v")

    def spawn(self, *command):
        package = os.path.join(os.path.dirname(__file__), "..", "..", "node", "python", "src")
        environment = {**os.environ, "REMORA_SOCKET": self.cache.socket, "PYTHONPATH": package}
        process = self.enterContext(subprocess.Popen(
            command, env=environment, cwd=self.directory, bufsize=0, stdin=subprocess.PIPE, stdout=subprocess.PIPE, stderr=subprocess.PIPE))
        self.addCleanup(process.kill)
        return process

    def assert_prints(self, process, expected):
        output, errors = process.communicate(timeout=120)
        self.assertEqual((process.returncode, errors), (0, b""))
        self.assert_same(output, expected, process.args)

    def test_commands_and_python_wait_for_the_reopening(self):
        """With --local, a command gets its view from the failed store, and is cut off when it needs data."""
        self.cache.cli("evict", "v", "/t/f3")
        reader = self.spawn(sys.executable, "-c", PYTHON_READER)
        self.assertEqual(reader.stdout.readline(), b"begun\n")
        self.disk.fill_with_next_write_failing(self.cache)

        cat = self.spawn(remora.REMORA, "cat", "v", "/new")
        get = self.spawn(remora.REMORA, "get", "-q", "v", "/new", "got")
        local_cat = self.spawn(remora.REMORA, "cat", "--local", "v", "/new")
        local_get = self.spawn(remora.REMORA, "get", "-q", "--local", "v", "/", "tree", "--exclude", "t")
        reader.stdin.write(b"\n")

        for process in cat, local_cat:
            self.assert_prints(process, self.data)
        self.assert_prints(reader, self.data + self.files["f3"])
        for process, path in (get, "got"), (local_get, "tree/new"):
            self.assert_prints(process, b"")
            self.assert_same(read(f"{self.directory}/{path}"), self.data, path)

    def test_cat_continues_only_with_the_same_file(self):
        """Each cat is blocked in the output of its first piece."""
        same, changed = (self.spawn(remora.REMORA, "cat", "v", path) for path in ("/new", "/t/f0"))
        for process in same, changed:
            self.assertEqual(len(process.stdout.read(1)), 1)
        self.voter.cli("put", "--force", "v", "-", "/t/f0", input=self.data)
        self.disk.fill_with_next_write_failing(self.cache)
        remora.wait_for(self.cache.tail, lambda: "store_reopens" in self.cache.tail())

        self.assert_prints(same, self.data[1:])
        output, errors = changed.communicate(timeout=120)
        self.assertNotEqual(changed.returncode, 0)
        self.assertIn(b"was changed", errors)
        self.assert_same(output, self.files["f0"][1:MIB])


@needs_disks
class FullDisk(SpaceTest):
    def test_a_read_names_the_disk_and_does_not_fetch_in_a_loop(self):
        self.start({"f": 20 * MIB}, "--cache-size", "64M", disk_mib=100)
        self.cache.cli("ls", "v")
        with open(os.path.join(self.disk.path, "other"), "wb") as other:
            os.posix_fallocate(other.fileno(), 0, self.disk.free() - 4 * MIB)
        for command in ["cat", "v", "/t/f"], ["get", "v", "/t/f", f"{self.directory}/out"], ["warm", "v", "/t/f", "--wait"]:
            error = self.cache.cli(*command, check=5).stderr.decode()
            self.assertIn("disk", error)
            self.assertNotIn("--cache-size", error)
        self.assertNotIn("--cache-size", self.cache.cli("doctor", check=1).stdout.decode())
        self.assertLess(self.status()["received_bytes"], 20 * MIB)
        os.remove(other.name)
        self.read_all()

    @needs_fuse
    @rare
    def test_a_write_fails_once_nothing_is_cached(self):
        self.start({f"f{i}": 7 * MIB for i in range(4)}, disk_mib=64)
        self.read_all()
        with mounted(self.cache, "v", "--commit", "manual") as top:
            with self.assertRaises(OSError) as error:
                write(f"{top}/large", b"x" * (64 * MIB))
            self.assertEqual(error.exception.errno, errno.ENOSPC)
            self.assertGreater(os.path.getsize(f"{top}/large"), 50 * MIB)
            os.remove(f"{top}/large")
            self.read_all()

    @rare
    def test_a_put_gives_up_when_a_reader_keeps_refilling_what_is_evicted(self):
        """A pin leaves space for the reader, but not for the put."""
        self.start({"pinned": 30 * MIB, "f": 40 * MIB}, disk_mib=64)
        self.cache.cli("pin", "v", "/t/pinned", "--wait")
        write(f"{self.directory}/new", random.randbytes(35 * MIB))

        def read_on(stop):
            while not stop.is_set():
                self.read_all()

        with remora.Threads(read_on), self.cache.api() as api, open(f"{self.directory}/new", "rb") as new:
            with self.assertRaisesRegex(remora.ApiError, "NOSPACE: .*disk.*remora unpin"):
                api.call("fs.put", fds=[new.fileno()], view=api.view("v"), entries=[{"path": "new", "kind": "file", "fd": 0}],
                         timeout_ms=2000)

    @needs_fuse
    @rare
    def test_a_node_stops_while_writes_wait_for_space(self):
        self.start({"f": MIB}, disk_mib=32)
        refused = set()

        def write_mount(stop):
            with contextlib.suppress(OSError), open(f"{top}/large", "wb", 0) as file:
                while not stop.is_set():
                    try:
                        file.write(b"x" * MIB)
                    except OSError as error:
                        if error.errno != errno.ENOSPC:
                            return
                        refused.add("mount")

        def write_api(stop):
            with contextlib.suppress(OSError), self.cache.api() as api:
                view, at = api.view("v"), 0
                while not stop.is_set():
                    try:
                        api.call("fs.write", view=view, path="other", offset=at, data=b"x" * MIB, create=True)
                        at += MIB
                    except remora.ApiError:
                        refused.add("api")

        with mounted(self.cache, "v", "--commit", "manual") as top, remora.Threads(write_mount, write_api):
            remora.wait_for("the disk is full", lambda: len(refused) == 2)
            self.assertEqual(self.cache.stop(), 0)


@needs_disks
class Inodes(SpaceTest):
    def test_cached_files_are_evicted_for_inodes(self):
        self.start({f"f{i}": MIB + 1 for i in range(40)}, disk_mib=200)
        self.disk.leave_inodes(30)
        self.read_all()
        self.assertEqual(self.cache.stop(), 0)
        self.cache.start().wait_cluster()
        self.assert_same(self.cache.cli("cat", "v", "/t/f0").stdout, self.files["f0"])

    @rare
    def test_a_write_succeeds_when_no_inode_is_free(self):
        self.start({f"f{i}": MIB + 1 for i in range(40)}, disk_mib=200)
        self.cache.cli("warm", "v", "--wait")
        self.cache.pause()
        self.disk.leave_inodes(0)
        self.cache.resume()
        self.cache.cli("put", "v", "-", "/new", input=self.files["f0"] * 2)
        self.assert_committed("/new", self.files["f0"] * 2)


class Messages(SpaceTest):
    def test_a_cache_size_without_a_unit(self):
        self.start({"f": 100_000}, "--cache-size", "500")
        self.assertRegex(self.cache.tail(1 << 20), "warning cache_too_small .*only 500 bytes")
        error = self.cache.cli("cat", "v", "/t/f", check=5).stderr.decode()
        for text in error, self.cache.cli("doctor", check=1).stdout.decode():
            self.assertIn("--cache-size is only 500 bytes", text)
            self.assertNotIn("than 0 MiB", text)

    def test_a_pin_that_outgrows_the_cache(self):
        self.start({"f": 2 * MIB}, "--cache-size", "4M")
        self.cache.cli("pin", "v", "/t", "--wait")
        self.voter.cli("put", "v", "-", "/t/new", input=random.randbytes(5 * MIB))
        self.cache.cli("ls", "v")
        remora.wait_for("pin gives the reason", lambda: b"do not fit" in self.cache.cli("pin").stderr)
        self.assertRegex(self.cache.cli("doctor", check=1).stdout.decode(), "volume v do not fit.*--cache-size.*pinned: v /t")
        self.assertRegex(self.cache.cli("warm", "v", "--wait", check=5).stderr.decode(), "7 MiB in total.* 5 MiB.* 2 MiB more")
        self.cache.cli("unpin", "v", "/t")
        self.assertNotIn(b"do not fit", self.cache.cli("doctor", check=None).stdout)
        self.assertIn(b"evicted 1 file and freed 2.0 MiB", self.cache.cli("evict", "v", "/t/f").stderr)

    @needs_disks
    def test_a_stream_that_exceeds_the_disk_counts_as_uncommitted(self):
        self.start({"f": 1}, disk_mib=32)
        error = self.cache.cli("put", "v", "-", "/huge", input=random.randbytes(40 * MIB), check=5).stderr.decode()
        self.assertRegex(error, r"at least 2\d MiB on it are not committed")


class SmallCache(SpaceTest):
    @needs_fuse
    def test_open_files_that_together_exceed_the_cache(self):
        size = 32 * MIB
        self.start({f"f{i}": 20 * MIB for i in range(4)}, "--cache-size", str(size))
        for options in ["--read-only"], []:
            with mounted(self.cache, "v", *options) as top, contextlib.ExitStack() as stack:
                opened = {name: stack.enter_context(open(f"{top}/t/{name}", "rb", 0)) for name in self.files}
                for at in 10 * MIB, 0:
                    for name, file in opened.items():
                        self.assert_same(os.pread(file.fileno(), 10 * MIB, at), self.files[name][at : at + 10 * MIB], name)
                self.wait_until_within(size)
                stack.close()
                self.cache.cli("umount", top)

    @needs_fuse
    @rare
    def test_readers_and_a_writer_ask_for_more_than_the_cache_at_once(self):
        size = 2 * MIB
        self.start({f"f{i}": 6 * MIB + i for i in range(6)} | {"changed": 12 * MIB}, "--cache-size", str(size))
        changed = bytearray(self.files.pop("changed"))
        with mounted(self.cache, "v", "--commit", "manual") as top:
            readers = [lambda _, name=name: self.assert_same(read(f"{top}/t/{name}"), self.files[name], name) for name in self.files]
            with remora.Threads(*readers, lambda _: self.read_all()), open(f"{top}/t/changed", "r+b", 0) as file:
                for at in 7 * MIB - 10, 100, 11 * MIB + 5:
                    self.assertEqual(os.pwrite(file.fileno(), b"x" * 1000, at), 1000)
                    changed[at : at + 1000] = b"x" * 1000
                os.posix_fadvise(file.fileno(), 0, 0, os.POSIX_FADV_DONTNEED)
                self.assert_same(read(f"{top}/t/changed"), changed)
                self.cache.cli("commit", top)
        self.assert_committed("/t/changed", changed)
        self.wait_until_within(size)

    @rare
    def test_a_descriptor_for_a_new_version_that_does_not_fit_beside_the_old_one(self):
        size = 12 * MIB
        self.start({"f": 9 * MIB}, "--cache-size", str(size))
        self.read_all()
        changed = b"changed" + self.files["f"][7:]
        self.voter.cli("put", "-f", "v", "-", "/t/f", input=changed)
        with self.cache.api() as api:
            api.call("fs.open", view=api.view("v", read_only=True), path="t/f")
            with open(api.fds.pop(), "rb") as file:
                self.wait_until_within(size)
                self.assert_same(file.read(), changed)
        self.assertLess(self.status()["received_bytes"], 11 * MIB)

    def open_new_version(self, pin):
        """The cache has 12 MiB. It holds /t/f of 5 MiB and /t/g of 4 MiB, and /new shares 4 MiB with /t/f."""
        size = 12 * MIB
        self.start({"f": 5 * MIB, "g": 4 * MIB}, "--cache-size", str(size))
        changed = b"changed" + self.files["f"][7:]
        self.voter.cli("put", "v", "-", "/new", input=changed)
        self.cache.cli("pin", "v", pin, "--wait")
        self.read_all()
        with self.cache.api() as api:
            api.call("fs.open", view=api.view("v", read_only=True), path="new", timeout_ms=5000)
            with open(api.fds.pop(), "rb") as file:
                self.wait_until_within(size)
                self.assert_same(file.read(), changed)
        self.assertLess(self.status()["received_bytes"], 11 * MIB)

    def test_a_descriptor_for_a_new_version_that_fits_beside_a_pin_only_once(self):
        self.open_new_version(pin="/t/g")

    @rare
    def test_a_descriptor_for_a_new_version_of_a_pinned_file(self):
        self.open_new_version(pin="/t")

    def test_a_pin_of_a_partly_cached_file_while_another_file_is_being_fetched(self):
        """The cached part counts once, and the other file can be evicted. The paused voter keeps the fetch from ending."""
        self.start({"f": 14 * MIB, "other": 17 * MIB}, "--cache-size", "16M")
        with self.cache.api() as api:
            view = api.view("v", read_only=True)
            for path in "t/f", "t/other":
                for chunk in 6, 4, 2:
                    api.call("fs.read", view=view, path=path, offset=chunk * MIB, length=MIB)
        self.assertEqual(self.cache.stop(), 0)  # This ends all fetches.
        self.cache.start().wait_cluster()
        with self.cache.api() as api:
            view = api.view("v", read_only=True)
            self.voter.pause()
            self.addCleanup(self.voter.resume)
            api.send("fs.read", view=view, path="t/other", offset=16 * MIB, length=MIB)
            with self.assertRaisesRegex(remora.ApiError, "NOSPACE"):
                api.call("volume.pin", name="v", paths=["t/other"], local=True, wait=False)
            api.call("volume.pin", name="v", paths=["t/f"], local=True, wait=False)
            self.voter.resume()
        self.cache.cli("pin", "v", "/t/f", "--wait")

    @remora.full("it samples the disk while 1 GiB is read")
    def test_the_directory_stays_near_the_size_while_files_are_read(self):
        """Evicted data leaves the disk in batches."""
        size = 32 * MIB
        self.start({f"f{i}": (3 + 5 * i) * MIB for i in range(10)}, "--cache-size", str(size))
        with remora.Largest(lambda: self.cache.taken("contents")) as largest, remora.Threads(*[lambda _: self.read_all()] * 4):
            pass
        print(f"at most {largest.value // MIB} MiB")
        self.assertLessEqual(largest.value, size + size // 4)

    def test_put_of_more_than_the_cache_holds(self):
        size = 8 * MIB
        self.start({"f": 4 * MIB}, "--cache-size", str(size))
        files = {f"large-{i}": random.Random(i).randbytes(6 * MIB) for i in range(4)}
        files |= {f"small-{i}": random.Random(i).randbytes(40_000) for i in range(300)}
        source = self.tree("new", files)
        write(f"{self.directory}/one", b"".join(files.values()))
        self.cache.cli("put", "v", source, "/new")
        self.cache.cli("put", "v", f"{self.directory}/one", "/one")
        for name in "large-0", "large-3", "small-0", "small-299":
            self.assert_committed(f"/new/{name}", files[name])
        self.assert_committed("/one", b"".join(files.values()))
        self.wait_until_within(size)

    @rare
    def test_uncommitted_data_does_not_take_the_cache_from_readers(self):
        size = 8 * MIB
        self.start({"cached": 4 * MIB, "other": 3 * MIB}, "--cache-size", str(size))
        self.cache.cli("cat", "v", "/t/cached")
        write(f"{self.directory}/large", random.randbytes(20 * MIB))
        with self.cache.api() as api, open(f"{self.directory}/large", "rb") as large:
            view = api.view("v")
            api.call("fs.put", fds=[large.fileno()], view=view, entries=[{"path": "large", "kind": "file", "fd": 0}])
            self.read_all()
            self.assertLess(self.status()["received_bytes"], 8 * MIB)
            api.commit(view)
        self.wait_until_within(size)


if __name__ == "__main__":
    unittest.main(verbosity=2)
