"""Large files in read-only mounts: passthrough beside deploys and beneath overlays, preloading, and direct I/O."""
import concurrent.futures
import contextlib
import ctypes
import json
import mmap
import os
import pathlib
import random
import shutil
import signal
import subprocess
import sys
import tempfile
import unittest
import unittest.mock

import remora
from file_calls import read
from mounting import FUSE, cached_pages, mounted, needs_passthrough
from processes import paused
from releases import PREVIOUS, needs_previous

MIB = 1 << 20
LARGE = 16 * MIB
SHARDS = [f"model-{i}.safetensors" for i in range(4)]


@unittest.skipUnless(FUSE, "needs libfuse3 in the build, /dev/fuse and root")
class Case(unittest.TestCase):
    @classmethod
    def setUpClass(cls):
        memory = "/dev/shm" if shutil.disk_usage("/dev/shm").free > 512 * MIB else None  # A busy disk could end a preload.
        with unittest.mock.patch("tempfile.tempdir", memory):
            cls.cluster = cls.enterClassContext(remora.Cluster(1))
        cls.voter = cls.cluster[1]
        cls.voter.cli("volume", "create", "v")
        cls.data = {name: os.urandom(LARGE) for name in [*SHARDS, "table"]}
        for name, data in cls.data.items():
            cls.voter.cli("put", "v", "-", name, input=data)
        cls.voter.cli("tag", "v", "live")
        cls.caches = 0

    def mount(self, *options, volume="v@live", settings=(), prefix=(), program=remora.REMORA):
        type(self).caches += 1
        self.cache = self.cluster.add(f"cache{self.caches}", *settings)
        self.cache.program = program
        self.cache.start(prefix=list(prefix))
        self.addCleanup(shutil.rmtree, self.cache.data)
        self.addCleanup(self.cache.kill)
        self.cache.wait_cluster()
        self.top = self.enterContext(mounted(self.cache, volume, *options))

    def open(self, name):
        return self.enterContext(open(os.path.join(self.top, name), "rb", buffering=0))

    def restart(self, number=signal.SIGKILL):
        self.cache.process.send_signal(number)
        self.cache.process.wait()
        self.cache.start()

    def is_local(self, name):
        with self.cache.api() as api:
            return api.call("fs.stat", view=api.view("v"), path=name)["complete"]

    def has_passthrough(self, file, data):
        """Without passthrough, a mapping always fills the mount's page cache."""
        with mmap.mmap(file.fileno(), 0, prot=mmap.PROT_READ) as mapped:
            self.assertTrue(mapped[:] == data)
            return cached_pages(file.fileno()) == 0


@needs_passthrough
class Deploys(Case):
    """It has its own cluster, because `tag --wait` would wait for the nodes that other tests have killed."""

    def test_in_a_followed_tag_a_large_file_has_passthrough_and_a_smaller_one_grows(self):
        def deploy(tail):
            for name, data in files.items():
                self.voter.cli("put", "-f", "logs", "-", name, input=data + tail)
            self.voter.cli("tag", "logs", "live", "--force", "--wait")

        files = {"large": self.data["table"], "smaller": self.data[SHARDS[0]][1:]}
        self.voter.cli("volume", "create", "logs")
        deploy(b"")
        self.mount("--follow=warm", volume="logs@live")
        self.cache.cli("warm", "logs", "--wait")
        latest = self.enterContext(mounted(self.cache, "logs", "--follow", "--read-only", name="latest"))
        large, smaller, log = self.open("large"), self.open("smaller"), self.open(f"{latest}/large")
        self.assertTrue(self.has_passthrough(large, files["large"]))
        deploy(b"more")
        for file, size in (smaller, LARGE - 1), (log, LARGE):
            remora.wait_for("the file grows", lambda: os.pread(file.fileno(), 9, size) == b"more")
        self.assertEqual(os.fstat(large.fileno()).st_size, LARGE)
        self.assertFalse(os.path.sameopenfile(large.fileno(), self.open("large").fileno()))
        self.assertTrue(read(f"{self.top}/large") == files["large"] + b"more")


@needs_passthrough
class Passthrough(Case):
    def overlay(self):
        """Returns an overlay whose lower layer is the mount. It fails with ESTALE if a file's node id changes."""
        upper, work, top = (self.enterContext(tempfile.TemporaryDirectory(dir=self.cluster.directory)) for _ in range(3))
        subprocess.run(["mount", "-t", "overlay", "-o", f"lowerdir={self.top},upperdir={upper},workdir={work}", "none", top], check=True)
        self.addCleanup(subprocess.run, ["umount", top], check=True)
        return top

    def test_a_file_keeps_its_node_id_while_it_arrives_beneath_a_cold_descriptor(self):
        self.mount("--follow")
        data, paths = self.data["table"], [f"{self.top}/table", f"{self.overlay()}/table"]
        with self.open(paths[0]) as cold, self.open(paths[1]):
            self.cache.cli("warm", "v", "table", "--wait")
            self.assertTrue([read(path) for path in paths] == [data] * 2)
            self.assertEqual(os.readlink(f"/proc/self/fd/{cold.fileno()}"), paths[0])

        def reopens_with_passthrough():
            with self.open("table") as file:
                return self.has_passthrough(file, data)
        remora.wait_for("passthrough after the last cold descriptor", reopens_with_passthrough)

    def test_a_file_keeps_its_node_id_when_its_check_expires_beneath_a_descriptor_with_passthrough(self):
        self.mount()
        self.cache.cli("warm", "v", "table", "--wait")
        path = f"{self.overlay()}/table"
        self.open(path)
        self.restart()  # A start ends the checks on which passthrough rests.
        self.assertTrue(read(path) == self.data["table"])
        self.assertTrue(self.has_passthrough(self.open("table"), self.data["table"]))

    @needs_previous
    def test_both_ids_that_the_previous_release_has_given_a_file_outlast_the_upgrade(self):
        self.mount(settings=["--keep-mounts"], program=PREVIOUS)
        data, cold = self.data["table"], self.open("table")
        self.cache.cli("warm", "v", "table", "--wait")
        later = self.open("table")
        self.assertTrue(self.has_passthrough(later, data))

        self.cache.program = remora.REMORA
        self.restart(signal.SIGTERM)
        paths = [f"/proc/self/fd/{cold.fileno()}", f"/proc/self/fd/{later.fileno()}", "table"]
        self.assertEqual([self.has_passthrough(self.open(path), data) for path in paths], [False, True, False])

    @remora.full("it waits for releases to expire")
    def test_a_mapping_without_a_descriptor_keeps_its_release(self):
        def deploy():
            release = os.path.realpath(f"{self.top}/@current")
            self.voter.cli("put", "-f", "v", "-", "stamp", input=release.encode())
            self.voter.cli("tag", "v", "moving", "--force", "--wait")
            return release

        libc = ctypes.CDLL(None)  # Python's own mappings keep a descriptor.
        libc.mmap.restype = ctypes.c_void_p
        self.voter.cli("tag", "v", "moving")
        self.mount("--follow", "--preload", volume="v@moving", settings=("--deploy-grace", "0"))
        with self.open("@current/table") as file:
            address = libc.mmap(None, LARGE, mmap.PROT_READ, mmap.MAP_PRIVATE, file.fileno(), ctypes.c_long(0))
        used = deploy()
        for _ in range(3):
            unused = deploy()
            remora.wait_for("an unused release expires", lambda: not os.path.exists(f"{unused}/table"))
            self.assertTrue(os.path.exists(f"{used}/table"))
        libc.munmap(ctypes.c_void_p(address), LARGE)
        remora.wait_for("the release expires", lambda: not os.path.exists(f"{used}/table"))

    def test_concurrent_opens_never_mix_modes_while_the_file_arrives(self):
        """The kernel would fail such an open with EIO."""
        def load(stop):
            while not stop.is_set():
                at = random.randrange(LARGE)
                with open(f"{self.top}/{name}", "rb", buffering=0) as file, mmap.mmap(file.fileno(), 0, prot=mmap.PROT_READ) as mapped:
                    self.assertTrue(os.pread(file.fileno(), MIB, at) == self.data[name][at:at + MIB] == mapped[at:at + MIB])

        self.mount("--follow")
        name = SHARDS[0]
        for _ in range(remora.scale(2, 30)):
            remora.wait_for("the eviction", lambda: self.cache.cli("evict", "v", check=None) and not self.is_local(name))
            with remora.Threads(*[load] * 4):
                self.cache.cli("evict", "v", check=None)
                remora.wait_for("the whole file", lambda: self.is_local(name))

    def test_cold_reads_of_a_model_file_bypass_the_page_cache(self):
        self.mount()
        for name, bypasses in (SHARDS[0], True), ("table", False):
            file = self.open(name)
            self.assertTrue(os.pread(file.fileno(), 3 * MIB, MIB + 7) == self.data[name][MIB + 7:][:3 * MIB])
            self.assertTrue(file.read() == self.data[name])
            self.assertEqual(cached_pages(file.fileno()) == 0, bypasses)
            self.assertFalse(self.has_passthrough(file, self.data[name]))

    def test_a_program_in_another_pid_namespace_reads_through_the_page_cache(self):
        """The node cannot see its signals, so a harmless one would end a stalled direct read with EINTR."""
        self.mount(prefix=["unshare", "--pid", "--fork", "--kill-child"])
        file = self.open(SHARDS[0])
        self.assertTrue(file.read() == self.data[SHARDS[0]])
        self.assertGreater(cached_pages(file.fileno()), 0)


class Preload(Case):
    @contextlib.contextmanager
    def waiting_open(self):
        """Yields a program that waits in its open, while the only source is paused."""
        program = "import os, sys; print(flush=True); os.open(sys.argv[1], os.O_RDONLY); print('open', flush=True); input()"
        os.stat(f"{self.top}/table")
        with paused(self.voter):
            process = self.enterContext(subprocess.Popen([sys.executable, "-c", program, f"{self.top}/table"], stdin=subprocess.PIPE,
                                                         stdout=subprocess.PIPE, stderr=subprocess.DEVNULL))
            self.addCleanup(process.kill)
            process.stdout.readline()
            remora.wait_for("the open waits", lambda: read(f"/proc/{process.pid}/wchan") == b"request_wait_answer")
            yield process

    def preloads(self, *prefix):
        return [mount["preload"] for mount in json.loads(self.cache.cli(*prefix, "mounts", "--json").stdout)["mounts"]]

    @needs_passthrough
    def test_all_ranks_get_passthrough_and_the_next_shards_arrive(self):
        self.mount("--preload", "--follow")
        with concurrent.futures.ThreadPoolExecutor(4) as ranks:
            for file in ranks.map(self.open, [f"@current/{SHARDS[0]}"] * 4):
                self.assertTrue(self.has_passthrough(file, self.data[SHARDS[0]]))
        remora.wait_for("two more shards", lambda: all(map(self.is_local, SHARDS[:3])))
        self.assertFalse(self.is_local(SHARDS[3]))
        self.open(SHARDS[2])
        remora.wait_for("the last shard", lambda: self.is_local(SHARDS[3]))
        self.assertFalse(self.is_local("table"))

    def test_a_model_that_exceeds_the_cache_is_read_on_demand(self):
        self.mount("--preload", settings=("--cache-size", "64M"))
        files = [self.open(name) for name in SHARDS]
        self.assertFalse(any(map(self.is_local, SHARDS)))
        remora.wait_for("the warning", lambda: "preload_skipped" in self.cache.tail())
        self.assertRegex(self.cache.tail(), f"preload_skipped .*{SHARDS[0]}.*--cache-size")
        self.assertTrue([file.read() for file in files] == [self.data[name] for name in SHARDS])

    def test_shards_count_however_far_apart_their_names_are(self):
        self.voter.cli("volume", "create", "long")
        with tempfile.TemporaryDirectory() as source:
            for name, data in {**self.data, **{f"model-1.{i}": b"" for i in range(600)}}.items():
                pathlib.Path(source, name).write_bytes(data)
            self.voter.cli("put", "long", ".", "/", cwd=source)
        self.mount("--preload", "--read-only", volume="long", settings=("--cache-size", "64M"))
        os.listdir(self.top)
        self.open(SHARDS[0])
        self.assertFalse(self.is_local(SHARDS[0]))

    def test_a_shared_shard_prefetches_the_directory_and_version_that_was_opened(self):
        self.voter.cli("volume", "create", "steps")
        for path, shard in ("a/part-0", 0), ("a/part-1", 1), ("b/part-0", 0), ("b/part-1", 2):
            self.voter.cli("put", "steps", "-", path, input=self.data[SHARDS[shard]])
        self.voter.cli("tag", "steps", "live")
        self.voter.cli("put", "-f", "steps", "-", "b/part-1", input=self.data[SHARDS[3]])
        self.mount("--preload", volume="steps@live")
        os.stat(f"{self.top}/a/part-0")
        self.open("b/part-0")
        remora.wait_for("the next shard", lambda: self.is_local(SHARDS[2]))
        self.assertEqual(list(map(self.is_local, SHARDS)), [True, False, True, False])

    def test_a_signal_ends_the_wait(self):
        self.mount("--preload")
        for number in signal.SIGKILL, signal.SIGINT:
            with self.waiting_open() as process:
                process.send_signal(number)
                self.assertEqual(process.wait(remora.READY_S), -number)

    @remora.full("it waits for a timeout")
    def test_the_open_succeeds_after_the_timeout(self):
        self.mount("--preload", "--timeout", str(2 * remora.SLOW))
        os.stat(f"{self.top}/table")
        with paused(self.voter):
            self.open("table")

    @needs_passthrough
    def test_a_waiting_open_outlasts_restarts(self):
        self.mount("--preload", settings=("--keep-mounts",))
        with self.waiting_open() as process:
            self.restart(signal.SIGTERM)
            self.restart()
        self.assertEqual(process.stdout.readline(), b"open\n")
        self.assertTrue(self.has_passthrough(self.open(f"/proc/{process.pid}/fd/3"), self.data["table"]))

    def test_every_way_to_mount_has_the_option_and_keeps_it(self):
        other = os.path.join(self.cluster.directory, "other")
        self.mount("--preload", "--uid", "7", settings=("--mount", f"v:{other}:ro:preload"))
        self.restart(signal.SIGTERM)
        remora.wait_for("both mounts are made again", lambda: self.preloads() == [True] * 2)
        self.assertEqual(os.stat(self.top).st_uid, 7)
        self.cache.cli("umount", other)
        self.assertEqual(self.preloads("run", "-v", f"v@live:{other}:preload", "--", remora.REMORA), [True] * 2)
        for command in ["mount", "v", other, "--preload"], ["run", "-v", f"v:{other}:ro:shared:preload", "true"]:
            self.assertIn(b"preload needs a read-only mount", self.cache.cli(*command, check=2).stderr)


class Reopening(Case):
    """A read-only mount opens a file again without a lookup in its view."""

    def test_a_cached_file_follows_a_reload_and_a_purge(self):
        def opens(name):
            with contextlib.suppress(OSError), self.open(name):
                return True

        self.voter.cli("volume", "create", "small")
        for name in "changed", "purged", "kept":
            self.voter.cli("put", "small", "-", name, input=name.encode() * 1000)
        self.voter.cli("tag", "small", "live")
        self.mount(volume="small@live")
        release = os.readlink(f"{self.top}/@current")
        self.assertEqual(read(f"{self.top}/changed"), b"changed" * 1000)
        self.voter.cli("put", "-f", "small", "-", "changed", input=b"new" * 1000)
        self.voter.cli("tag", "small", "live", "--force")
        self.cache.cli("reload", self.top)
        self.assertEqual(read(f"{self.top}/changed"), b"new" * 1000)
        names = ["purged", f"{release}/purged"]
        self.assertTrue(all(read(f"{self.top}/{name}") for name in names * 2))
        self.voter.cli("purge", "small", "purged", "--force", "--timeout", str(120 * remora.SLOW))
        self.assertTrue(opens("kept"))
        self.assertFalse(any(map(opens, names)))


if __name__ == "__main__":
    unittest.main()
