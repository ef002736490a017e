"""A cache keeps within its size, and its node within its memory, whatever goes through it: it lets go of what the voters have, and reads
on; who finds it full of what others are reading waits for them."""
# Labels: gate hours large
import errno
import hashlib
import mmap
import os
import random
import re
import unittest

import remora
from damage import find
from memory_group import MemoryGroup
from mounting import FUSE

MIB = 1 << 20
MEMORY_MAX = 300 * MIB  # what the project promises of a node with a cache of 1 GiB
CONTAINER = remora.scale(128 * MIB, 512 * MIB)  # of memory, in which it must do


class Cache(unittest.TestCase):
    def begin(self, voters, size, files, file_size, prefix=()):
        """A volume with that many files under /t, and a cache of that size beside it."""
        cluster = self.enterContext(remora.Cluster(voters))
        cluster[1].cli("volume", "create", "v")
        source = os.path.join(cluster.directory, "source")
        for i in range(files):
            with open(source, "wb") as f:
                for n in range(0, file_size, MIB):
                    f.write(random.Random(i << 32 | n).randbytes(min(MIB, file_size - n)))
            cluster[1].cli("put", "v", source, f"/t/f{i}")
        cache = cluster.add("cache", "--cache-size", str(size)).start(prefix=prefix)
        cache.wait_cluster()
        return cluster, cache

    def check(self, data, i):
        self.assertEqual(data[:MIB], random.Random(i << 32).randbytes(min(MIB, len(data))), f"f{i}")

    def held(self, node):
        with node.api() as api:
            return api.call("cluster.status")["contents"]["bytes"]

    @remora.full("a large transfer")
    def test_more_goes_through_a_cache_than_it_holds(self):
        size, files = 40 * MIB, 24
        cluster, cache = self.begin(3, size, files, 5 * MIB)
        for i in range(files):
            data = cache.cli("cat", "v", f"/t/f{i}").stdout
            self.assertEqual(len(data), 5 * MIB)
            self.check(data, i)
            self.assertLessEqual(self.held(cache), size)
        remora.wait_for("a voter let go of what it must keep", lambda: self.held(cluster[1]) >= files * 5 * MIB)
        self.assertEqual(cache.stop(), 0)
        cache.arguments[cache.arguments.index("--cache-size") + 1] = str(size // 2)
        cache.start()
        remora.wait_for("a smaller cache keeps what it had", lambda: self.held(cache) <= size // 2)

    @remora.full("a large transfer")
    def test_more_is_read_at_once_than_a_cache_holds(self):
        size, files = 64 * MIB, 8
        cluster, cache = self.begin(1, size, files, 20 * MIB)
        out = os.path.join(cluster.directory, "out")
        with remora.Largest(lambda: self.held(cache)) as largest:
            for read in (lambda i: self.check(cache.cli("cat", "v", f"/t/f{i}").stdout, i),
                         lambda i: cache.cli("get", "v", f"/t/f{i}", f"{out}{i}")):
                with remora.Threads(*(lambda _, i=i, read=read: read(i) for i in range(files))):
                    pass
            cache.cli("get", "v", "/t", out)
            cache.cli("checkout", "v:t", out + "-checkout")
        for i in range(files):
            for path in (f"{out}{i}", f"{out}/f{i}", f"{out}-checkout/f{i}"):
                with open(path, "rb") as f:
                    self.check(f.read(), i)
        self.assertLessEqual(largest.value, size)

    def piece(self, i, at, n=MIB):
        """Of a file that `begin` made, within one MiB of it."""
        return random.Random(i << 32 | at // MIB * MIB).randbytes(MIB)[at % MIB :][:n]

    def digest(self, i, size):
        data = hashlib.sha256()
        for at in range(0, size, MIB):
            data.update(self.piece(i, at, size - at))
        return data.hexdigest()

    def begin_larger(self):
        """A file of several times the cache beside it, and a small one."""
        self.size, self.length = remora.scale((24 * MIB, 56 * MIB), (256 * MIB, 1024 * MIB))
        cluster, cache = self.begin(1, self.size, 1, self.length)
        cluster[1].cli("put", "v", "-", "/t/small", input=b"small")
        return cluster, cache

    def test_a_file_larger_than_a_cache_is_read_through_it(self):
        cluster, cache = self.begin_larger()
        out = os.path.join(cluster.directory, "out")
        with remora.Largest(lambda: self.held(cache)) as largest:
            self.assertEqual(hashlib.sha256(cache.cli("cat", "v", "/t/f0").stdout).hexdigest(), self.digest(0, self.length))
            cache.cli("get", "v", "/t/f0", out)
            cache.cli("get", "v", "/t", out + "-tree")
            self.assertEqual(cache.cli("cat", "v", "/t/small").stdout, b"small")
        for path in out, out + "-tree/f0":
            with open(path, "rb") as got:
                self.assertEqual(hashlib.file_digest(got, "sha256").hexdigest(), self.digest(0, self.length), path)
        self.assertLessEqual(largest.value, self.size)
        self.assertLessEqual(cache.taken("contents"), self.size + MIB)

    @remora.full("a large transfer")
    def test_many_read_a_file_larger_than_their_cache(self):
        """At different places, here and there, and across a kill."""
        _, cache = self.begin_larger()

        def read(i):
            at = random.Random(i)
            with cache.api() as api:
                view = api.view("v", read_only=True)
                for n in range(20):
                    offset = i * self.length // 3 + n * MIB if i < 3 else at.randrange(self.length - MIB)
                    offset = min(offset, self.length - MIB)
                    data = api.call("fs.read", view=view, path="t/f0", offset=offset, length=MIB)["data"]
                    first = self.piece(0, offset)
                    self.assertEqual(data, first + self.piece(0, offset + len(first), MIB - len(first)), offset)

        for _ in range(2):
            with remora.Threads(*(lambda _, i=i: read(i) for i in range(5))):
                pass
            self.assertLessEqual(self.held(cache), self.size)
            cache.kill()
            cache.start()
            cache.wait_cluster()

    def test_all_of_a_file_larger_than_a_cache_is_refused(self):
        """Whoever needs it whole is told why he cannot have it, also while others read it."""
        _, cache = self.begin_larger()
        with cache.api() as api:
            view = api.view("v", read_only=True)
            api.call("fs.read", view=view, path="t/f0", offset=0, length=100)
            for method in ("fs.open", "fs.fetch"):
                with self.assertRaisesRegex(remora.ApiError, "NOSPACE: .*--cache-size"):
                    api.call(method, view=view, path="t/f0")
        self.assertIn("--cache-size", cache.cli("warm", "v", "/t/f0", "--wait", check=5).stderr.decode())

    @unittest.skipUnless(FUSE, "needs libfuse3 in the build, /dev/fuse and root")
    def test_a_mount_shows_a_file_larger_than_its_cache(self):
        _, cache = self.begin_larger()
        place = os.path.join(cache.directory, "mnt")
        for options in ["--read-only"], []:
            cache.cli("mount", "v", place, *options)
            with open(f"{place}/t/f0", "rb") as file:
                self.assertEqual(hashlib.file_digest(file, "sha256").hexdigest(), self.digest(0, self.length))
                with mmap.mmap(file.fileno(), 0, access=mmap.ACCESS_READ) as memory:
                    for at in random.Random(1).sample(range(0, self.length, MIB), 20):
                        self.assertEqual(memory[at : at + 100], self.piece(0, at, 100), at)
            self.assertLessEqual(self.held(cache), self.size)
            cache.cli("umount", place)

    @unittest.skipUnless(FUSE, "needs libfuse3 in the build, /dev/fuse and root")
    def test_the_file_of_a_partly_cached_content_is_truncated_or_deleted(self):
        _, cache = self.begin(1, 256 * MIB, 2, 24 * MIB)
        place = os.path.join(cache.directory, "mnt")
        cache.cli("mount", "v", place)
        self.addCleanup(cache.cli, "umount", place)

        def read(i, at):
            with open(f"{place}/t/f{i}", "rb", 0) as file:
                os.posix_fadvise(file.fileno(), 0, 0, os.POSIX_FADV_DONTNEED)
                self.assertTrue(os.pread(file.fileno(), MIB // 2, at) == random.Random(i << 32 | at).randbytes(MIB)[:MIB // 2], (i, at))

        for i, (damage, later) in enumerate([(lambda path: os.truncate(path, 0), [20 * MIB]), (os.unlink, [])]):
            read(i, 5 * MIB)
            damage(find(cache, random.Random(i << 32 | 5 * MIB).randbytes(MIB))[0])
            for at in later + [5 * MIB]:
                read(i, at)

    def test_who_finds_no_room_is_told_why(self):
        """At once where waiting cannot help, however patient the caller is; in the node's log, too, as a mount can say no more than ENOSPC."""
        _, cache = self.begin(1, 12 * MIB + MIB // 2, 2, 12 * MIB)  # The pin leaves less than a chunk.
        cache.cli("pin", "v", "/t/f0", "--wait")
        with cache.api() as api:
            view = api.view("v", read_only=True)
            for method in ("fs.read", "fs.open", "fs.fetch"):
                with self.assertRaises(remora.ApiError) as refusal:
                    api.call(method, view=view, path="t/f1", timeout_ms=3_600_000, **({"offset": 0, "length": 100} if method == "fs.read" else {}))
                self.assertEqual(refusal.exception.symbol, "NOSPACE")
                self.assertIn("remora unpin", str(refusal.exception))
        self.assertIn("remora unpin", cache.cli("get", "v", "/t/f1", "-", check=5).stderr.decode())
        log = cache.tail()
        self.assertIn('read_refused volume=v path="/t/f1"', log)
        self.assertIn("--cache-size", log)
        self.assertIn("pinned: v /t/f0", log)
        self.assertIn("pinned: v /t/f0", cache.cli("doctor", check=1).stdout.decode())
        cache.cli("unpin", "v", "/t/f0")
        self.check(cache.cli("cat", "v", "/t/f1").stdout, 1)

    @unittest.skipUnless(FUSE, "needs libfuse3 in the build, /dev/fuse and root")
    def test_a_commit_succeeds_although_pins_and_open_files_fill_the_cache(self):
        size = 24 * MIB
        cluster, cache = self.begin(1, size, 2, 10 * MIB)
        place = os.path.join(cache.directory, "mnt")
        data = random.randbytes(9 * MIB)
        cache.cli("pin", "v", "/t/f0", "--wait")
        cache.cli("mount", "v", place, "--read-only")
        with cache.api() as api, open(f"{place}/t/f1", "rb") as read:
            view = api.view("v")
            for at in range(0, len(data), MIB):
                api.call("fs.write", view=view, path="new", offset=at, data=data[at : at + MIB], create=True)
            self.check(read.read(), 1)
            api.commit(view)
            self.assertEqual(cluster[1].cli("cat", "v", "/new").stdout, data)
            remora.wait_for("eviction restores the limit", lambda: self.held(cache) <= size)
        cache.cli("umount", place)

    @unittest.skipUnless(FUSE, "needs libfuse3 in the build, /dev/fuse and root")
    def test_a_file_that_cannot_be_committed_is_named(self):
        """By whatever tells of it. Nothing else of that mount is published until it goes: a commit appears in one piece."""
        cluster = self.enterContext(remora.Cluster(1, arguments=["--capacity", "24M"]))
        node = cluster[1]
        node.cli("volume", "create", "v")
        node.cli("put", "v", "-", "/kept", input=random.randbytes(12 * MIB))
        place = os.path.join(node.directory, "mnt")
        node.cli("mount", "v", place)
        for name, size in ("large", 20 * MIB), ("small", 1000):  # in the other order a commit could come between them
            with open(f"{place}/{name}", "wb") as file:
                file.write(random.randbytes(size))
        self.assertRegex(node.cli("commit", place, check=5).stderr.decode(), "/large.*20 MiB.*remora pin.*--capacity")
        fd = os.open(place, os.O_RDONLY)
        with self.assertRaises(OSError) as error:
            os.fsync(fd)
        os.close(fd)
        self.assertEqual(error.exception.errno, errno.ENOSPC)
        remora.wait_for("the log names it", lambda: re.search("background_commit.*/large.*--capacity", node.tail()))
        self.assertRegex(node.tail(), "sync_failed.*/large")
        self.assertRegex(node.cli("doctor", check=1).stdout.decode(), f"{place}.*/large")
        self.assertRegex(node.cli("cluster", "status").stdout.decode(), f"{place}.*/large")
        self.assertNotIn(b"small", node.cli("ls", "v").stdout)
        os.remove(f"{place}/large")
        node.cli("commit", place)
        self.assertIn(b"small", node.cli("ls", "v").stdout)
        remora.wait_for("all is well again", lambda: b"/large" not in node.cli("cluster", "status").stdout)
        node.cli("umount", place)

    @unittest.skipUnless(FUSE, "needs libfuse3 in the build, /dev/fuse and root")
    def test_files_larger_than_a_cache_are_committed_from_it(self):
        """Nothing that is cached goes for them, and they go themselves once the voters have them."""
        size = 16 * MIB
        cluster, cache = self.begin(1, size, 3, 4 * MIB)
        place = os.path.join(cache.directory, "mnt")
        cache.cli("mount", "v", place)
        cache.cli("warm", "v", "/t", "--wait")
        warm = self.held(cache)
        written = {f"checkpoint-{i}": random.Random(i).randbytes((40 + i) * MIB) for i in range(2)}
        for name, data in written.items():
            with open(f"{place}/{name}.new", "wb") as file:
                file.write(data)
            os.rename(f"{place}/{name}.new", f"{place}/{name}")
        cache.cli("commit", place)
        source = os.path.join(cluster.directory, "larger")
        written["put"] = random.Random(9).randbytes(30 * MIB)
        with open(source, "wb") as file:
            file.write(written["put"])
        cache.cli("put", "v", source, "/put")
        cache.cli("reload", place)
        for name, data in written.items():
            self.assertEqual(cluster[1].cli("cat", "v", f"/{name}").stdout, data)
        remora.wait_for("the cache is as it was", lambda: self.held(cache) <= size)
        self.assertGreaterEqual(self.held(cache), warm)
        for name, data in written.items():  # piece by piece, now
            with open(f"{place}/{name}", "rb") as file:
                self.assertEqual(file.read(), data)
        remora.wait_for("they take no more than there is", lambda: self.held(cache) <= size)
        cache.cli("umount", place)

    @unittest.skipUnless(FUSE, "needs libfuse3 in the build, /dev/fuse and root")
    def test_files_that_are_together_larger_than_a_cache_are_committed_from_it(self):
        """Each would fit alone, were nothing pinned. Also many small ones, of which none is worth a place of its own."""
        size = 20 * MIB
        cluster, cache = self.begin(1, size, 1, 4 * MIB)
        place = os.path.join(cache.directory, "mnt")
        cache.cli("pin", "v", "/t/f0", "--wait")
        cache.cli("mount", "v", place, "--commit", "manual")
        written = {f"shard-{i}": random.Random(i).randbytes(12 * MIB) for i in range(3)}
        written |= {f"small-{i}": random.Random(i).randbytes(200_000) for i in range(100)}
        for name, data in written.items():
            with open(f"{place}/{name}", "wb") as file:
                file.write(data)
        cache.cli("commit", place)
        for name in "shard-0", "shard-1", "shard-2", "small-0", "small-99":
            self.assertEqual(cluster[1].cli("cat", "v", f"/{name}").stdout, written[name])
        remora.wait_for("the cache is as large as it was", lambda: self.held(cache) <= size)
        cache.cli("umount", place)

    @unittest.skipUnless(FUSE, "needs libfuse3 in the build, /dev/fuse and root")
    def test_what_waits_for_its_commit_since_before_a_start_takes_nobodys_room(self):
        size = 20 * MIB
        cluster, cache = self.begin(1, size, 1, MIB)
        written = {"before": random.randbytes(30 * MIB), "after": random.randbytes(12 * MIB)}
        places = {name: os.path.join(cache.directory, name) for name in written}
        for name, data in written.items():
            cache.cli("mount", "v", places[name], "--commit", "manual")
            with open(f"{places[name]}/{name}", "wb") as file:
                file.write(data)
        cluster[1].stop()
        with remora.Threads(lambda _: cache.cli("commit", places["before"], check=None)):
            remora.wait_for("the first is hashed", lambda: self.held(cache) >= 30 * MIB)
            cache.kill()
        cache.start()
        cache.cli("wait", "--mount", places["after"])
        with remora.Threads(lambda _: cache.cli("commit", places["after"])):
            remora.wait_for("so is the second", lambda: self.held(cache) >= 42 * MIB)
            cluster[1].start()
        cache.cli("commit", places["before"])
        for name, data in written.items():
            self.assertEqual(cluster[1].cli("cat", "v", f"/{name}").stdout, data)
        remora.wait_for("the cache is as large as it was", lambda: self.held(cache) <= size)
        for place in places.values():
            cache.cli("umount", place)

    @unittest.skipUnless(FUSE, "needs libfuse3 in the build, /dev/fuse and root")
    def test_who_reads_at_once_what_was_larger_than_the_cache(self):
        """He never pauses, so that he reads on at the very moment when the file is let go of. Then he gets it piece by piece."""
        size = 20 * MIB
        _, cache = self.begin(1, size, 1, MIB)
        place = os.path.join(cache.directory, "mnt")
        data = random.randbytes(40 * MIB)
        cache.cli("mount", "v", place, "--commit", "manual")
        with open(f"{place}/large", "wb") as file:
            file.write(data)
        cache.cli("commit", place)

        passes = []

        def read(stop):
            with cache.api() as api:
                view = api.view("v", read_only=True)
                while not stop.is_set():
                    self.assertEqual(api.read(view, "large"), data)
                    passes.append(self.held(cache))

        with remora.Threads(read):
            remora.wait_for("the cache is as large as it was", lambda: self.held(cache) <= size)
            begun = len(passes)
            remora.wait_for("he reads on", lambda: len(passes) >= begun + 3)
        self.assertLessEqual(max(passes[begun:]), size)
        cache.cli("umount", place)

    def test_a_file_that_is_put_together_finds_room(self):
        """Of a change only the new chunk was stored. Who wants a descriptor has all of the file put into one, in place of what others read."""
        size = 31 * MIB
        _, cache = self.begin(1, size, 3, 8 * MIB)
        with cache.api() as api:
            view = api.view("v")
            api.call("fs.write", view=view, path="t/f0", offset=3 * MIB, data=b"changed")
            api.commit(view)
            for i in 1, 2:
                self.check(cache.cli("cat", "v", f"/t/f{i}").stdout, i)
            api.call("fs.open", view=view, path="t/f0")
            self.assertEqual(os.pread(api.fds[0], 7, 3 * MIB), b"changed")
            os.close(api.fds.pop())
        self.assertLessEqual(self.held(cache), size)

    def test_a_change_finds_the_former_version_in_a_full_cache(self):
        """Both do not fit, but what is new does: only that comes, in place of what else was read."""
        size = 32 * MIB
        cluster, cache = self.begin(1, size, 4, 20 * MIB)
        with cache.api() as api, cluster[1].api() as writer:
            view, theirs = api.view("v", read_only=True), writer.view("v")
            for i in 1, 2, 0:
                cache.cli("warm", "v", f"/t/f{i}", "--wait")
            writer.call("fs.write", view=theirs, path="t/f0", offset=3 * MIB, data=b"changed")
            writer.commit(theirs)
            api.call("view.reload", view=view)
            before = api.call("cluster.status")["received_bytes"]
            changed = api.read(view, "t/f0")
            self.assertEqual(changed[3 * MIB : 4 * MIB], b"changed" + self.piece(0, 3 * MIB + 7))
            self.check(changed, 0)
            self.assertLess(api.call("cluster.status")["received_bytes"] - before, 4 * MIB)
        self.assertLessEqual(self.held(cache), size)

    def test_a_new_version_takes_the_place_of_the_former(self):
        """What is new does not fit beside the former version, whether that is all of it, most of it, or the smaller part."""
        size = 28 * MIB
        cluster, cache = self.begin(1, size, 1, 24 * MIB)
        data = cache.cli("cat", "v", "/t/f0").stdout
        for new in 24, 16, 8:
            with self.subTest(new=new):
                data = random.Random(new).randbytes(new * MIB) + data[new * MIB :]
                cluster[1].cli("put", "v", "-f", "-", "/t/f0", input=data)
                self.assertTrue(cache.cli("cat", "v", "/t/f0").stdout == data)
                self.assertLessEqual(self.held(cache), size)

    def test_small_files_that_all_came_in_lately(self):
        """Fewer than are spared at first, and together more than fits."""
        cluster, cache = self.begin(1, 8 * MIB, 1, 100)
        source = os.path.join(cluster.directory, "many")
        os.makedirs(source)
        for i in range(200):
            with open(os.path.join(source, str(i)), "wb") as f:
                f.write(random.Random(i).randbytes(100_000))
        cluster[1].cli("put", "v", source, "/many")
        with cache.api() as api:
            view = api.view("v")
            for i in range(200):
                self.assertEqual(api.read(view, f"many/{i}"), random.Random(i).randbytes(100_000))
        self.assertLessEqual(self.held(cache), 8 * MIB)

    @remora.full("a large transfer")
    def test_memory(self):
        """Ten times the cache goes through it, in a small container."""
        file_size, files, size = remora.scale((24 * MIB, 20, 48 * MIB), (256 * MIB, 40, 1024 * MIB))
        container = MemoryGroup(CONTAINER) if remora.SLOW == 1 else None
        if container is not None:
            self.addCleanup(container.close)  # after the node in it
        cluster, cache = self.begin(1, size, files, file_size, container.prefix if container is not None else [])
        with remora.Largest(cache.anonymous, 0.05) as largest:
            for i in range(files):
                cache.cli("get", "v", f"/t/f{i}", os.path.join(cluster.directory, "out"), "--force")
                self.assertLessEqual(self.held(cache), size)
                # What was let go of is given back after the next sync; the file system adds something to each file.
                remora.wait_for("the cache takes more of the disk than its size", lambda: cache.taken("contents") <= size + MIB)
        print(f"{files} files of {file_size // MIB} MiB through a cache of {size // MIB} MiB: {largest.value // MIB} MiB of anonymous memory; "
              f"{container}")
        self.assertGreater(largest.value, 0)
        if remora.SLOW == 1:
            self.assertLessEqual(largest.value, MEMORY_MAX)

    def test_writes_make_room(self):
        """A cache is full of what was read: what is written through it takes the place of that, whatever its size."""
        size = 16 * MIB
        cluster, cache = self.begin(1, size, files=8, file_size=4 * MIB)
        written = os.path.join(cluster.directory, "written")
        with cache.api() as api:
            view = api.view("v")
            for n in (1, 4, 12):
                data = random.randbytes(n * MIB)
                with open(written, "wb") as f:
                    f.write(data)
                for i in range(8):
                    cache.cli("cat", "v", f"/t/f{i}")
                cache.cli("put", "v", written, f"/put{n}")
                for i in range(8):
                    cache.cli("cat", "v", f"/t/f{i}")
                for at in range(0, len(data), MIB):
                    api.call("fs.write", view=view, path=f"written{n}", offset=at, data=data[at : at + MIB], create=True)
                api.commit(view)
                remora.wait_for("eviction restores the limit", lambda: self.held(cache) <= size)
                for name in ("put", "written"):
                    self.assertEqual(cluster[1].cli("cat", "v", f"/{name}{n}").stdout, data)

    def test_who_writes_for_days_and_never_reloads(self):
        """What he has committed is the voters' to keep, and makes room here for what he writes next. He still reads all of it."""
        size = 16 * MIB
        cluster, cache = self.begin(1, size, files=1, file_size=4 * MIB)
        written = {}
        with cache.api() as api:
            view = api.view("v")
            for i in range(12):
                name = "best" if i % 2 == 0 else f"checkpoint{i}"
                written[name] = random.Random(i).randbytes(4 * MIB)
                for at in range(0, 4 * MIB, MIB):
                    api.call("fs.write", view=view, path=name, offset=at, data=written[name][at : at + MIB], create=True)
                api.commit(view)
                remora.wait_for("eviction restores the limit", lambda: self.held(cache) <= size)
            for name, data in written.items():
                self.assertEqual(api.read(view, name), data, name)
                self.assertEqual(cluster[1].cli("cat", "v", f"/{name}").stdout, data, name)
            api.call("fs.write", view=view, path="checkpoint1", offset=MIB, data=b"changed")  # of which only that may be here
            api.commit(view)
        changed = written["checkpoint1"][:MIB] + b"changed" + written["checkpoint1"][MIB + 7 :]
        self.assertEqual(cluster[1].cli("cat", "v", "/checkpoint1").stdout, changed)


if __name__ == "__main__":
    unittest.main(verbosity=2)
