"""Mounts that follow a volume or a tag, the open files that grow in them, and `remora mounts`."""
import contextlib
import ctypes
import json
import mmap
import os
import random
import shutil
import signal
import subprocess
import time
import unittest
from concurrent.futures import ThreadPoolExecutor

import metrics
from disks import MIB
from file_calls import read
from follow_case import Following, read_or_none
from mounting import FUSE, KERNEL, mounted
from processes import paused
from remora import REMORA, ApiError, Node, Threads, free_ports, full, run, scale, scratch, wait_for


def is_first_page_cached(file):
    cached = ctypes.c_ubyte()
    with mmap.mmap(file.fileno(), 1, flags=mmap.MAP_PRIVATE) as mapping:
        ctypes.CDLL(None).mincore(ctypes.byref(ctypes.c_char.from_buffer(mapping)), ctypes.c_size_t(1), ctypes.byref(cached))
    return cached.value & 1 == 1


@unittest.skipUnless(FUSE, "needs /dev/fuse")
class Mounts(Following):
    def test_a_deploy_waits_for_its_followers_and_names_those_that_cannot_switch(self):
        self.begin("--cache-size", "16M")
        deploy = "tag", self.v, "production", "--force", "--wait"
        self.publish("w", b"1")
        self.assertIn(b"no mount on a live node", self.voter.cli(*deploy).stderr)
        top = self.mount("--follow=warm", volume=f"{self.v}@production")
        self.mount(volume=f"{self.v}@production", name="fixed")
        self.publish("w", b"2" * MIB)
        result = json.loads(self.voter.cli(*deploy, "--json").stdout)
        self.assertEqual((result["switched"], result["nodes"], read(f"{top}/w")), (1, [], b"2" * MIB))
        self.cache.cli("hold", top)
        self.publish("w", b"3")
        self.assertIn(f"cache:{top} is held".encode(), self.voter.cli(*deploy, "--timeout", "3", check=3).stderr)
        self.cache.cli("hold", top, "--release")
        self.publish("w", os.urandom(24 * MIB))
        self.assertIn(f"cache:{top} is stalled: ".encode(), self.voter.cli(*deploy, check=1).stderr)
        self.cache.stop()
        self.assertIn(b"1 offline node was not asked", self.voter.cli(*deploy).stderr)
        self.cache.start().wait_cluster()
        self.voter.cli("tag", self.v, "production", "--delete", "--wait", check=2)

    def test_a_writable_mount_follows_and_keeps_its_changes(self):
        self.begin()
        top, plain = self.mount("--follow", "--commit", "manual"), self.mount("--ro", name="plain")
        with open(f"{top}/own", "wb") as file:
            file.write(b"own")
        for i in range(100):
            self.publish("step", b"%d" % i)
        self.expect(top, "step", b"99")
        self.assertEqual((sorted(os.listdir(top)), os.listdir(plain)), (["own", "step"], []))
        self.await_state(top, "current")
        lines = [line.split() for line in self.cache.cli("mounts").stdout.decode().splitlines()]
        self.assertEqual(lines[0], ["DIRECTORY", "VOLUME", "VERSION", "MODE", "FOLLOW", "UNCOMMITTED"])
        self.assertCountEqual([line for line in lines if self.v in line], [[top, self.v, "latest", "rw,", "manual", "on,", "current", str(self.listed(top)["dirty"])],
                                          [plain, self.v, "100", "behind", "ro", "off", "0"]])
        self.cache.cli("hold", top)
        self.publish("step", b"held")
        wait_for("the cache has the commit", lambda: self.listed(top)["behind"] == 1)
        self.assertEqual((self.listed(top)["follow_state"], read(f"{top}/step")), ("held", b"99"))
        self.cache.cli("hold", top, "--release")
        self.expect(top, "step", b"held")
        self.cache.cli("commit", top)
        self.assertEqual(self.voter.cli("cat", self.v, "/own").stdout, b"own")

    def test_the_list_shows_a_moved_tag_and_no_own_commits_and_discard_skips_versions(self):
        self.begin()
        self.voter.cli("tag", self.v, "production")
        top = self.mount("--commit", "manual")
        tagged = os.path.join(self.cache.directory, f"tagged-{self.v}")
        os.mkdir(tagged)
        self.cache.cli("mount", f"{self.v}@production", tagged)
        self.stack.callback(self.cache.cli, "umount", tagged)
        os.mkdir(f"{top}/own")
        self.cache.cli("commit", top)
        wait_for("the cache has the commit", lambda: self.listed(tagged)["behind"] == 1)
        self.assertEqual((self.listed(top)["behind"], self.listed(tagged)["tag_moved"]), (0, False))
        self.voter.cli("tag", self.v, "production", "--force")
        wait_for("the tag has moved", lambda: b"@production (moved)" in self.cache.cli("mounts").stdout)
        self.assertGreater(self.listed(top)["behind"], 0)
        self.assertIn(f"mounted at {top}", self.cache.cli("discard", self.v, "-y", check=6).stderr.decode())
        self.assertIn(b"following", self.cache.cli("hold", top).stderr)

    def test_following_survives_restarts(self):
        """The second mount takes over the changes of one that did not follow."""
        self.begin(alone=True)
        top = self.mount("--commit", "manual")
        with open(f"{top}/own", "wb") as file:
            file.write(b"own")
        self.cache.cli("umount", top)
        self.mount("--commit", "manual", "--follow=warm")
        configured = os.path.join(self.cache.directory, "configured")
        self.cache.arguments += ["--mount", f"{self.v}:{configured}:ro:follow"]
        self.stack.callback(subprocess.run, ["umount", "-l", configured], capture_output=True)
        for i, end in enumerate((self.cache.stop, self.cache.kill)):
            end()
            self.publish("step", b"missed %d" % i)
            self.cache.start().wait_cluster()
            for place in (top, configured):
                wait_for("it is mounted again", lambda: os.path.exists(f"{place}/step"))
                self.expect(place, "step", b"missed %d" % i)
            self.publish("step", b"later")
            self.expect(top, "step", b"later")
            self.assertEqual((self.listed(top)["follow"], read(f"{top}/own")), ("warm", b"own"))

    def test_run_follows(self):
        self.begin()
        place = os.path.join(self.cache.directory, f"place-{self.v}")
        script = f"echo new | {REMORA} put --socket {self.voter.socket} {self.v} - /f && until [ -e {place}/f ]; do sleep 0.01; done && cat {place}/f"
        self.assertEqual(self.cache.cli("run", "-v", f"{self.v}:{place}:ro:follow", "--", "sh", "-c", script, timeout=60).stdout, b"new\n")

    def test_a_mount_follows_its_tag(self):
        self.begin()
        self.publish("same", random.randbytes(100000))
        self.publish("model", b"one")
        self.voter.cli("tag", self.v, "production")
        top = self.mount("--follow", volume=f"{self.v}@production")
        same, inode = read(f"{top}/same"), os.stat(f"{top}/same").st_ino
        with open(f"{top}/model", "rb") as old:
            self.publish("model", b"second")
            self.voter.cli("tag", self.v, "production", "--force")
            self.expect(top, "model", b"second")
            self.assertEqual(old.read(), b"one")
        hits = metrics.parse(metrics.get(self.port)[1])["remora_cache_hits_total"]
        self.assertEqual((os.stat(f"{top}/same").st_ino, read(f"{top}/same")), (inode, same))
        self.assertEqual(metrics.parse(metrics.get(self.port)[1])["remora_cache_hits_total"], hits)  # The page cache served it.
        self.publish("model", b"third")
        self.voter.cli("tag", self.v, "production", "--delete")
        self.await_state(top, "stalled")
        self.assertIn(b"the tag production was deleted", self.cache.cli("mounts").stdout)
        self.assertIn(b"is stalled: the tag production was deleted", self.cache.cli("doctor", check=None).stdout)
        self.assertEqual(read(f"{top}/model"), b"second")
        self.voter.cli("tag", self.v, "production")
        self.expect(top, "model", b"third")
        self.await_state(top, "current")

    def test_bad_input_mounts_nothing(self):
        self.begin()
        self.publish("f", b"f")
        commit = json.loads(self.voter.cli("log", self.v, "--json").stdout)["commits"][0]["commit"]
        place = os.path.join(self.cache.directory, f"place-{self.v}")
        for words, said in (
            (["mount", f"{self.v}@{commit}", place, "--follow"], b"fixed version"),
            (["mount", f"{self.v}@20270131T120000Z", place, "--follow=warm"], b"fixed version"),
            (["mount", self.v, place, "--follow=hot"], b"--follow takes"),
            (["run", "-v", f"{self.v}@{commit}:{place}:follow", "true"], b"fixed version"),
            (["run", "-v", f"{self.v}:{place}:follow=hot", "true"], b"expected follow or follow=warm"),
        ):
            self.assertIn(said, self.cache.cli(*words, check=2).stderr)
        with self.cache.api() as api, self.assertRaisesRegex(ApiError, "`follow` must be"):
            api.call("mount.create", volume=self.v, path=place, follow="yes")
        self.assertNotIn(place.encode(), self.cache.cli("mounts").stdout)
        self.assertFalse(os.path.exists(place))


@unittest.skipUnless(FUSE, "needs /dev/fuse")
class Warming(Following):
    def test_the_mount_switches_once_the_files_are_local(self):
        """Files that are too large stall it, until a later commit replaces them."""
        self.begin("--cache-size", "16M")
        self.publish("outside", random.randbytes(8 * MIB))
        top = self.mount("--follow=warm", "--ro", volume=f"{self.v}:models")
        self.publish("outside", random.randbytes(8 * MIB))
        self.publish("models/weights", bytes([1]) * 24 * MIB)
        self.await_state(top, "stalled")
        self.assertIn("do not fit", self.listed(top)["follow_problem"])
        self.assertRegex(self.cache.tail(), "follow_stalled .*do not fit")
        self.assertEqual(os.listdir(top), [])
        weights = random.randbytes(4 * MIB)
        self.publish("models/weights", weights)
        wait_for("the file appears", lambda: os.listdir(top))
        with paused(self.voter):
            self.assertTrue(read(f"{top}/weights") == weights)
        self.assertLess(self.received(), 5 * MIB)
        wait_for("the problem to be cleared", lambda: self.listed(top)["follow_problem"] == "")

    def test_a_wait_counts_a_new_mount_once_it_has_its_first_version(self):
        self.begin("--download-limit", "8M")
        weights = random.randbytes(8 * MIB)
        self.publish("weights", weights)
        self.voter.cli("tag", self.v, "production")
        top = self.mount("--follow=warm", volume=f"{self.v}@production")

        self.publish("config", b"{}")
        self.voter.cli("tag", self.v, "production", "--force", "--min-mounts", "1")

        with paused(self.voter):
            self.assertTrue(read(f"{top}/weights") == weights)

    def test_a_mount_whose_first_version_does_not_fit_follows_but_is_not_counted(self):
        self.begin("--cache-size", "16M")
        self.publish("weights", random.randbytes(24 * MIB))
        self.voter.cli("tag", self.v, "production")
        top = self.mount("--follow=warm", volume=f"{self.v}@production")
        self.await_state(top, "stalled")
        deploy = "tag", self.v, "production", "--force", "--min-mounts", "1"

        self.publish("config", b"{}")
        self.assertIn(b"do not fit", self.voter.cli(*deploy, check=1).stderr)
        self.expect(top, "config", b"{}")

        self.publish("weights", b"distilled")
        self.voter.cli(*deploy)

    def test_files_that_cannot_be_fetched_stall_it(self):
        self.begin(alone=True)
        top = self.mount("--follow=warm", "--ro")
        self.cache.cli("hold", top)
        self.publish("weights", random.randbytes(2 * MIB))
        wait_for("the cache has the commit", lambda: self.listed(top)["behind"] == 1)
        self.voter.stop()
        self.cache.cli("hold", top, "--release")
        self.await_state(top, "stalled")
        self.assertIn("/weights cannot be fetched", self.listed(top)["follow_problem"])
        self.assertEqual(os.listdir(top), [])
        self.voter.start().wait_cluster()
        wait_for("the file appears", lambda: os.listdir(top))

    def test_a_stream_of_commits_does_not_starve_it(self):
        """Each commit replaces the file, and the cache needs longer to fetch one than the voter to commit it."""
        self.begin("--download-limit", "2M")
        top = self.mount("--follow=warm", "--ro")

        def commit_for_ever(stop):
            while not stop.wait(0.02):
                self.publish("weights", random.randbytes(MIB // 2))

        seen = set()
        with Threads(commit_for_ever):
            wait_for("the mount has switched three times", lambda: seen.add(read_or_none(f"{top}/weights")) or len(seen - {None}) >= 3)


@unittest.skipUnless(FUSE, "needs /dev/fuse")
class Growing(Following):
    def await_size(self, file, size):
        wait_for(lambda: f"the size is {os.fstat(file.fileno()).st_size}, not {size}", lambda: os.fstat(file.fileno()).st_size == size)

    def test_an_open_file_grows(self):
        """From empty to inline, to a content, and across pages and chunks. A plain read-only mount would use passthrough for
        the last sizes, because the file is local before it is opened."""
        self.begin()
        data = random.randbytes(3 * MIB + 5)
        top = self.mount("--follow", "--ro")
        for name, sizes in (("tiny", (0, 1, 256, 257, 4096, 5000, 70000, MIB, MIB + 1)), ("large", (2 * MIB - 7, 2 * MIB, len(data)))):
            self.publish(name, data[:sizes[0]])
            self.cache.cli("warm", self.v, f"/{name}", "--wait")
            self.expect(top, name, data[:sizes[0]])
            with open(f"{top}/{name}", "rb", buffering=0) as file:
                got, inode = file.read(), os.fstat(file.fileno()).st_ino
                mapping = mmap.mmap(file.fileno(), 0, prot=mmap.PROT_READ) if got else contextlib.nullcontext(b"")
                with mapping as mapped:
                    for size in sizes[1:]:
                        self.publish(name, data[:size])
                        self.await_size(file, size)
                        got += file.read()
                        self.assertTrue(got == data[:size], f"{name} at {size} bytes")
                        self.assertEqual(os.stat(f"{top}/{name}").st_ino, inode)
                    self.assertTrue(mapped[:] == data[:sizes[0]])

    def test_a_file_grows_beyond_a_page_of_chunk_ids(self):
        self.begin()
        source = self.stack.enter_context(mounted(self.voter, self.v, "--commit", "manual", name="source"))
        top, end = self.mount("--follow", "--ro"), (1 << 30) + MIB + 10

        def write(offset, data):
            with open(f"{source}/f", "r+b") as file:
                os.pwrite(file.fileno(), data, offset)
            self.voter.cli("commit", source)

        open(f"{source}/f", "wb").close()
        write(end - 1, b"a")
        wait_for("the file appears", lambda: os.path.exists(f"{top}/f"))
        with open(f"{top}/f", "rb", buffering=0) as file:
            write(end, b"b")
            self.await_size(file, end + 1)
            self.assertEqual(os.pread(file.fileno(), 9, end - 1), b"ab")
            self.cache.cli("hold", top)
            write(5, b"x")
            write(end + 1, b"c")
            wait_for("the cache has the commits", lambda: self.listed(top)["behind"] == 2)
            self.cache.cli("hold", top, "--release")
            wait_for("the name has the new version", lambda: os.stat(f"{top}/f").st_size == end + 2)
            self.assertEqual(os.pread(file.fileno(), 9, end - 1), b"ab")

    def test_a_rewritten_file_keeps_its_version(self):
        """It is longer, and one of its old bytes differs: in an inline file, in the last chunk, and in an earlier one."""
        self.begin()
        top = self.mount("--follow")
        for size, changed in ((100, 99), (5000, 0), (MIB + 100, MIB + 99), (MIB + 100, 7)):
            name, old = f"{size}-{changed}", random.randbytes(size)
            new = old[:changed] + bytes([old[changed] ^ 1]) + old[changed + 1:] + b"more"
            self.publish(name, old)
            self.expect(top, name, old)
            with open(f"{top}/{name}", "rb", buffering=0) as file:
                for version in (new, old + b"later"):
                    self.publish(name, version)
                    self.expect(top, name, version)
                    os.posix_fadvise(file.fileno(), 0, 0, os.POSIX_FADV_DONTNEED)
                    self.assertTrue(os.pread(file.fileno(), 2 * size, 0) == old, name)

    def test_tail_and_pollers_get_every_byte_once(self):
        """The pollers start while commits arrive, so some open the file in the middle of a reload."""
        self.begin()
        top, lines = self.mount("--follow"), [b"line %d %s\n" % (i, b"x" * (i % 700)) for i in range(scale(150, 3000))]
        data = b"".join(lines)
        self.publish("log", lines[0])
        self.expect(top, "log", lines[0])
        outputs = [os.path.join(self.cache.directory, f"tail{option}") for option in ("-f", "-F")]
        for output in outputs:
            with open(output, "wb") as file:
                tail = subprocess.Popen(["tail", output[-2:], "-n", "+1", "-s", "0.01", f"{top}/log"], stdout=file)
            self.stack.callback(tail.wait)
            self.stack.callback(tail.kill)
            wait_for("tail has begun", lambda: read(output) == lines[0])
        pollers = {}

        def poll():
            for file, got in pollers.items():
                got += file.read()
                self.assertTrue(data.startswith(got), f"wrong data at or before {len(got)}, which ends with {got[-100:]}")
            return all(len(got) == len(data) for got in pollers.values())

        for i in range(1, len(lines)):
            self.publish("log", b"".join(lines[:i + 1]))
            if i % 5 == 0:
                pollers[self.stack.enter_context(open(f"{top}/log", "rb", buffering=0))] = bytearray()
            poll()
        wait_for("the pollers have all lines", poll)
        for output in outputs:
            wait_for(f"{output} has all lines", lambda: read(output) == data)

    def test_no_program_changes_the_size_that_the_kernel_has(self):
        """A program's thread that takes a new size from a reply zeroes the last page after any delay, and then drops all pages."""
        self.begin()
        data = random.randbytes(3 * mmap.PAGESIZE)
        top = self.mount("--follow")
        self.publish("log", data[:-300])
        self.expect(top, "log", data[:-300])
        probes = (lambda: os.fstat(file.fileno()).st_size, lambda: os.stat(f"{top}/log").st_size,
                  lambda: list(os.scandir(top))[0].stat().st_size)
        with open(f"{top}/log", "rb", buffering=0) as file:
            for size, probe in zip(range(len(data) - 200, len(data) + 1, 100), probes):
                self.publish("log", data[:size])
                wait_for("the file does not grow", lambda: probe() == size)
                self.assertTrue(is_first_page_cached(file))
                self.assertEqual(os.pread(file.fileno(), len(data), 0), data[:size])

    def test_a_file_that_grows_and_gets_a_new_mode_obeys_it(self):
        self.begin()
        source = self.stack.enter_context(mounted(self.voter, self.v, "--commit", "manual", name="source"))
        top = self.mount("--follow")
        with open(f"{source}/log", "ab", buffering=0) as log:
            log.write(b"1")
            self.voter.cli("commit", source)
            self.expect(top, "log", b"1")
            with open(f"{top}/log", "rb", buffering=0) as file:
                log.write(b"2")
                os.fchmod(log.fileno(), 0o755)
                os.mkdir(f"{source}/marker")
                self.voter.cli("commit", source)
                wait_for("the mount does not follow", lambda: os.path.exists(f"{top}/marker"))

                # The kernel may be told of the new name before it is told of the file's attributes.
                wait_for("the mode stays", lambda: os.access(f"/proc/self/fd/{file.fileno()}", os.X_OK))
                self.assertEqual(file.read(), b"12")

                # A reply has changed the size, so further growth could show zeros.
                log.write(b"3")
                self.voter.cli("commit", source)
                self.expect(top, "log", b"123")
                self.assertEqual(file.read(), b"")

    def test_no_program_changes_the_size_of_a_file_with_an_earlier_mode_change_or_rewrite(self) -> None:
        self.begin()
        source = self.stack.enter_context(mounted(self.voter, self.v, "--commit", "manual", name="source"))
        data = random.randbytes(3 * mmap.PAGESIZE)
        self.publish("log", b"old")
        top = self.mount("--follow")
        self.expect(top, "log", b"old")
        with open(f"{top}/log", "wb") as file:
            file.write(data[:-300])
        self.cache.cli("commit", top)
        self.voter.cli("reload", source)

        with open(f"{top}/log", "rb", buffering=0) as file, open(f"{source}/log", "ab", buffering=0) as log:
            self.assertEqual(file.read(), data[:-300])
            for size, mode in (len(data) - 200, 0o644), (len(data) - 100, 0o755), (len(data), 0o600):
                os.fchmod(log.fileno(), mode)
                self.voter.cli("commit", source)
                self.cache.cli("reload", top)
                self.assertEqual(os.fstat(file.fileno()).st_mode & 0o777, mode)
                log.write(data[size - 100:size])
                self.voter.cli("commit", source)
                self.cache.cli("reload", top)

                status = os.fstat(file.fileno())
                self.assertEqual((status.st_size, status.st_mode & 0o777), (size, mode))
                self.assertEqual(os.access(f"/proc/self/fd/{file.fileno()}", os.X_OK), mode == 0o755)
                self.assertTrue(is_first_page_cached(file))
                self.assertEqual(os.pread(file.fileno(), len(data), 0), data[:size])

    def test_a_file_that_was_truncated_by_its_path_is_replaced_by_an_append(self) -> None:
        self.begin()
        self.publish("log", b"123")
        top = self.mount("--follow")
        self.expect(top, "log", b"123")
        os.truncate(f"{top}/log", 2)
        self.cache.cli("commit", top)

        with open(f"{top}/log", "rb", buffering=0) as file:
            self.publish("log", b"12ab")
            self.expect(top, "log", b"12ab")
            self.cache.cli("reload", top)
            self.assertEqual(file.read(), b"12")

    @full("it needs thousands of reloads to meet the race")
    def test_a_size_that_arrives_during_the_next_reload_leaves_no_zeros(self):
        """Reads within the known size refill the last page, and only now and then does the reader ask for the size."""
        self.begin()
        top = self.mount("--follow")
        self.publish("log", b"x")
        self.expect(top, "log", b"x")
        with open(f"{top}/log", "rb", buffering=0) as file, ThreadPoolExecutor(1) as pool:
            writer = pool.submit(lambda: [self.publish("log", b"x" * size) for size in range(2, 2000)])
            while not writer.done():
                time.sleep(random.random() / 50)
                os.pread(file.fileno(), 1, 0)
                for _ in range(20):
                    self.assertEqual(os.pread(file.fileno(), 4096, 0).count(0), 0)
            writer.result()

    @unittest.skipIf(KERNEL < (6, 9), "needs Linux 6.9")
    def test_a_file_grows_after_the_node_has_reopened_its_store(self):
        """A key that takes away its vote, or gives it back, makes a node hand its mounts to a successor in the same process."""
        directory = self.enterContext(scratch())
        key, voter_key, cache_key = (os.path.join(directory, name) for name in ("key", "voter", "cache"))
        run("keygen", voter_key, check=True)
        run("keygen", cache_key, "--from", voter_key, "--role", "cache", check=True)
        shutil.copy(voter_key, key)
        node = Node(directory, "n", free_ports(1)[0], ["--key", key]).start()
        node.cli("cluster", "init")
        node.wait_cluster()
        node.cli("volume", "create", "v")
        node.cli("put", "v", "-", "/log", input=b"0")
        with mounted(node, "v", "--follow", "--ro") as top, open(f"{top}/log", "rb", buffering=0) as file:
            node.cli("put", "v", "-", "/log", "--force", input=b"01")
            self.await_size(file, 2)
            # fstat can report a size that the kernel has not stored yet (docs/guides/deploying.md, "Files that grow").
            wait_for("the new data can be read", lambda: os.pread(file.fileno(), 9, 0) == b"01")
            for turn, source in enumerate((cache_key, voter_key), 1):
                os.replace(shutil.copy(source, f"{key}.new"), key)
                node.process.send_signal(signal.SIGHUP)
                # The successor reads the key file again, so the next swap must wait until it has started.
                wait_for("the node reopens its store", lambda: node.tail(1 << 20).count(" start version=") == turn + 1)
                self.assertEqual(node.tail(1 << 20).count("restarts with the new keys"), turn)
                self.assertEqual(os.pread(file.fileno(), 9, 0), b"01")
            wait_for("the node commits again", lambda: node.cli("put", "v", "-", "/log", "--force", input=b"012"))
            self.await_size(file, 3)
            self.assertEqual(file.read(), b"012")

    def test_a_file_that_missed_a_reload_grows_later(self):
        """The proof needs a chunk that only the stopped voter has."""
        self.begin()
        data = random.randbytes(2 * MIB)
        top = self.mount("--follow", "--ro")
        self.publish("log", data[:1000])
        self.expect(top, "log", data[:1000])
        with open(f"{top}/log", "rb", buffering=0) as file:
            self.assertEqual(file.read(), data[:1000])
            self.cache.cli("hold", top)
            self.publish("log", data)
            wait_for("the cache has the commit", lambda: self.listed(top)["behind"] == 1)
            with paused(self.voter):
                self.cache.cli("hold", top, "--release")
                wait_for("the name has the new version", lambda: os.stat(f"{top}/log").st_size == len(data))
                self.assertEqual(file.read(), b"")
            self.await_size(file, len(data))
            self.assertTrue(file.read() == data[1000:])


if __name__ == "__main__":
    unittest.main()
