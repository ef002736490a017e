"""A cache on a disk that is far slower than the network."""
# Labels: gate
import json
import mmap
import os
import pathlib
import random
import re
import unittest
import urllib.request

import remora
from mounting import FUSE
from slow_disk import SlowDisk

MIB = 1 << 20
BUFFER = 32 * MIB  # an eighth of the cache
DATA = random.Random(1).randbytes(4 * BUFFER)


@unittest.skipUnless(FUSE, "needs FUSE")
class SlowCache(unittest.TestCase):
    def begin(self, buffer=BUFFER):
        directory = self.enterContext(remora.scratch())
        self.disk = self.enterContext(SlowDisk(directory, "disk", 2048, float("inf")))
        cluster = self.enterContext(remora.Cluster(1))
        self.voter, self.port = cluster[1], remora.free_ports(1)[0]
        self.voter.cli("volume", "create", "v")
        pathlib.Path(directory, "source").write_bytes(DATA)
        self.voter.cli("put", "v", f"{directory}/source", "/f")
        self.cache = cluster.add("cache", "--cache-size", str(8 * buffer), "--metrics", f"127.0.0.1:{self.port}")
        self.cache.data = f"{self.disk.path}/data"
        self.cache.start().wait_cluster()
        self.file = pathlib.Path(cluster.directory, "top", "f")
        self.cache.cli("mount", "v", str(self.file.parent), "--read-only")
        self.disk.set_rate(1)
        self.addCleanup(self.disk.set_rate, float("inf"))

    def metric(self, name):
        with urllib.request.urlopen(f"http://127.0.0.1:{self.port}/metrics") as page:
            return int(re.search(rf"^remora_write_behind_{name} (\d+)", page.read().decode(), re.MULTILINE)[1])

    def test_a_reader_passes_the_disk_and_a_warm_fills_it(self):
        self.begin()
        with remora.Largest(lambda: self.metric("bytes"), 0.1) as buffered:
            self.assertTrue(self.file.read_bytes() == DATA)
        self.assertLessEqual(buffered.value, BUFFER)
        self.assertGreater(self.metric("dropped_bytes_total"), 0)
        self.disk.set_rate(100)
        self.cache.cli("warm", "v", "/f", "--wait")
        self.assertTrue(any(path.read_bytes() == DATA for path in pathlib.Path(self.cache.data).glob("**/data/*/*")))

    def test_evict_frees_what_was_just_read(self):
        """The files are partly in the buffer, partly unsynced, and the fetch of the large one outlasts its reader."""
        self.begin()
        self.disk.set_rate(float("inf"))
        for i in range(16):
            self.voter.cli("put", "v", "-", f"/small/{i}", input=DATA[i:i + MIB // 2])
        self.disk.set_rate(4)
        for paths in (["/f", "/small"], []):
            with open(self.file, "rb") as file:
                os.posix_fadvise(file.fileno(), 0, 0, os.POSIX_FADV_DONTNEED)
                file.read(16 * MIB)
            for i in range(16):
                self.cache.cli("cat", "v", f"/small/{i}")
            evicted = json.loads(self.cache.cli("evict", "v", *paths, "--json").stdout)
            self.assertEqual((evicted["contents"], evicted["used"]), (17, 0))
            self.assertEqual(self.metric("bytes"), 0)

    def test_small_files_pass_the_disk_and_stay_readable_when_they_are_dropped(self):
        self.begin()
        self.disk.set_rate(float("inf"))
        source, size, count = pathlib.Path(self.enterContext(remora.scratch())), MIB // 2, 4 * BUFFER // MIB
        files = {f"{i:03}": DATA[i:i + size] for i in range(count)}
        for name, data in files.items():
            (source / name).write_bytes(data)
        self.voter.cli("put", "v", str(source), "/small")
        top = self.file.parent.with_name("newer")
        self.cache.cli("mount", "v", str(top))
        api = self.enterContext(self.cache.api())
        view = api.view("v")
        api.reload(view)
        self.disk.set_rate(2)
        before = self.disk.written()
        opened = {name: self.enterContext(open(top / "small" / name, "rb", 0)) for name in files}
        with remora.Largest(lambda: self.metric("bytes"), 0.1) as buffered:
            for name, file in opened.items():
                self.assertTrue(file.read() == files[name])
            for name, file in opened.items():
                os.posix_fadvise(file.fileno(), 0, 0, os.POSIX_FADV_DONTNEED)
                with mmap.mmap(file.fileno(), 0, mmap.MAP_PRIVATE) as mapped:
                    self.assertTrue(mapped[:] == files[name])
        self.assertLessEqual(buffered.value, BUFFER)
        self.assertGreater(self.metric("dropped_bytes_total"), 0)
        unsynced = self.metric("written_bytes_total") - (self.disk.written() - before)
        self.assertLess(unsynced, 10 * MIB, "a commit would have to sync this")
        for name in list(files)[:-64:-16]:
            self.assertEqual(api.call("fs.open", view=view, path=f"/small/{name}")["size"], size)
            with open(top / "small" / name, "ab") as file:
                file.write(b"more")
            files[name] += b"more"
        self.disk.set_rate(100)
        self.cache.cli("commit", str(top))
        self.cache.cli("warm", "v", "/small", "--wait")
        self.cache.cli("get", "v", "/small", str(source / "copy"))
        self.assertTrue({path.name: path.read_bytes() for path in (source / "copy").iterdir()} == files)

    @remora.full("it takes as long as the first case")
    def test_a_preload_does_not_wait_for_the_disk(self):
        self.begin()
        self.disk.set_rate(float("inf"))
        self.cache.cli("umount", str(self.file.parent))
        self.cache.cli("mount", "v", str(self.file.parent), "--read-only", "--preload")
        self.disk.set_rate(1)
        self.assertTrue(self.file.read_bytes() == DATA)
        self.assertGreater(self.metric("dropped_bytes_total"), 0)

    @remora.full("it outlasts a timeout")
    def test_an_open_does_not_time_out_behind_another_buffered_file(self):
        self.begin(4 * len(DATA))
        self.disk.set_rate(4 / remora.SLOW)
        self.voter.cli("put", "v", "-", "/g", input=DATA[1:][:2 * MIB])
        with self.cache.api() as api:
            view = api.view("v")
            api.reload(view)
            self.file.read_bytes()
            api.send("fs.open", view=view, path="/f")
            remora.wait_for("the buffer drains", lambda: self.metric("written_bytes_total") > 0)
            self.assertEqual(api.call("fs.open", view=view, path="/g", timeout_ms=10000 * remora.SLOW)["size"], 2 * MIB)


if __name__ == "__main__":
    unittest.main()
