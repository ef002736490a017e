"""Random reads, writes, commits, open files, descriptors and pins on a cache with a small disk, which another program fills and frees.

A model knows the bytes of every file, and how much of the disk cannot be evicted. An operation is run only if the model has space for it,
so every error is wrong. REMORA_SEED repeats the operations of a run, though not the timing of its background reader."""
# Labels: differential
import contextlib
import os
import random
import unittest

import remora
from disks import MIB
from mounting import mounted
from space_case import SpaceTest, needs_disks, needs_fuse

DISK_MIB = 128
# The reserve, twice the reserve to leave the state disk_full, the databases, and chunks in flight
OVERHEAD = (8 + 16 + 8 + 8) * MIB
IN_FLIGHT = 4 * MIB  # of --cache-size, which pins leave free
SIZES = [100, 30_000, 50_000, 700_000, MIB, 3 * MIB + 1, 5 * MIB, 9 * MIB - 1, 12 * MIB, 20 * MIB, 30 * MIB, 50 * MIB]
OPEN_MAX = 6


class Mix:
    """/t never changes. /w starts as a copy of it, and is changed through the mount."""

    def __init__(self, test, seed, cache_size, stack):
        self.test, self.cache, self.cache_size = test, test.cache, cache_size
        self.rng = random.Random(seed)
        self.fixed = test.files
        self.working = {name: bytearray(data) for name, data in test.files.items()}
        self.dirty = {}  # name → its chunks that were written since the last commit
        self.pins = set()
        self.opened = []  # (descriptor, its bytes, how much of the disk it may keep)
        self.top = stack.enter_context(mounted(self.cache, "v", "--commit", "manual"))
        self.read_only = stack.enter_context(mounted(self.cache, "v", "--read-only", name="read-only"))
        self.api = stack.enter_context(self.cache.api())
        self.view = self.api.view("v", read_only=True)
        self.filler = stack.enter_context(open(os.path.join(test.disk.path, "other"), "wb", 0))
        stack.callback(lambda: [os.close(fd) for fd, _, _ in self.opened])

    # The model of space

    def pinned(self):
        return sum(len(self.fixed[name]) for name in self.pins)

    def uncommitted(self):
        """A commit may copy the changed chunks once."""
        return 2 * MIB * sum(map(len, self.dirty.values()))

    def spare(self):
        kept_open = sum(kept for _, _, kept in self.opened)
        return DISK_MIB * MIB - OVERHEAD - self.pinned() - self.uncommitted() - kept_open - self.filler.tell()

    def pick_that_fits_whole(self):
        most = min(self.spare(), self.cache_size - IN_FLIGHT - self.pinned() if self.cache_size else self.spare())
        names = [name for name, data in self.fixed.items() if len(data) <= most]
        return self.rng.choice(names) if names else None

    # Operations

    def check_range(self, fd, expected, rng):
        offset, n = rng.randrange(len(expected)), rng.choice([100, 200_000, 3 * MIB, 16 * MIB])
        os.posix_fadvise(fd, 0, 0, os.POSIX_FADV_DONTNEED)
        self.test.assert_same(os.pread(fd, n, offset), expected[offset : offset + n], (offset, n))

    def read(self):
        name = self.rng.choice(list(self.working))
        with open(f"{self.top}/w/{name}", "rb", 0) as file:
            self.check_range(file.fileno(), self.working[name], self.rng)

    def cat(self):
        """It may keep a whole file open while it runs, but needs no other space then."""
        name = self.rng.choice(list(self.fixed))
        self.test.assert_same(self.cache.cli("cat", "v", f"/t/{name}").stdout, self.fixed[name], name)

    def open_file(self):
        """With passthrough, an open file keeps its blocks after it was evicted."""
        name = self.rng.choice(list(self.fixed))
        data = self.fixed[name]
        if len(self.opened) < OPEN_MAX and len(data) <= self.spare():
            self.opened.append((os.open(f"{self.rng.choice([self.top, self.read_only])}/t/{name}", os.O_RDONLY), data, len(data)))
            self.check_range(self.opened[-1][0], data, self.rng)

    def open_descriptor(self):
        name = self.pick_that_fits_whole()
        if name is not None and len(self.opened) < OPEN_MAX:
            result = self.api.call("fs.open", view=self.view, path=f"t/{name}")
            if "fd" in result:
                self.opened.append((self.api.fds.pop(), self.fixed[name], len(self.fixed[name])))
            else:
                self.test.assert_same(result["data"], self.fixed[name], name)

    def read_opened(self):
        if self.opened:
            fd, data, _ = self.rng.choice(self.opened)
            self.check_range(fd, data, self.rng)

    def close(self):
        if self.opened:
            fd, data, _ = self.opened.pop(self.rng.randrange(len(self.opened)))
            self.check_range(fd, data, self.rng)
            os.close(fd)

    def write(self):
        name = self.rng.choice(list(self.working))
        data = self.working[name]
        offset, n = self.rng.randint(0, min(len(data), max(SIZES))), self.rng.choice([10, 300_000, 2 * MIB, 14 * MIB])
        chunks = range(offset // MIB, (offset + n) // MIB + 1)
        if 2 * MIB * len(chunks) > self.spare():
            return
        data[offset : offset + n] = self.rng.randbytes(n)
        self.dirty.setdefault(name, set()).update(chunks)
        with open(f"{self.top}/w/{name}", "r+b") as file:
            file.seek(offset)
            file.write(data[offset : offset + n])

    def commit(self):
        self.cache.cli("commit", self.top)
        for name in self.dirty:
            self.test.assert_committed(f"/w/{name}", self.working[name])
        self.dirty.clear()
        if self.cache_size:
            self.test.wait_until_within(self.cache_size)

    def put(self):
        if self.spare() <= 0:
            return
        data = self.rng.randbytes(self.rng.randint(1, min(self.spare(), 40 * MIB)))
        source = os.path.join(self.test.directory, "put")
        with open(source, "wb") as file:
            file.write(data)
        self.cache.cli("put", "-f", "v", source, "/put")
        self.test.assert_committed("/put", data)

    def pin(self):
        name = self.pick_that_fits_whole()
        if name is not None:
            self.pins.add(name)
            self.cache.cli("pin", "v", f"/t/{name}", "--wait")

    def unpin(self):
        if self.pins:
            name = self.rng.choice(sorted(self.pins))
            self.cache.cli("unpin", "v", f"/t/{name}")
            self.pins.remove(name)

    def fill(self):
        """The other program takes the space as the cache frees it, and leaves 2 MiB for the node's log."""
        end = self.filler.tell() + min(int(self.rng.uniform(0.3, 1) * self.spare()), 30 * MIB)
        while self.filler.tell() < end:
            remora.wait_for("the cache shrinks for another program", lambda: self.test.disk.free() > 4 * MIB)
            self.filler.write(b"y" * min(end - self.filler.tell(), MIB))

    def free(self):
        self.filler.seek(self.rng.randint(0, self.filler.tell() // 2))
        self.filler.truncate()

    def step(self):
        weights = {self.read: 6, self.cat: 2, self.open_file: 2, self.open_descriptor: 2, self.read_opened: 3, self.close: 3,
                   self.write: 5, self.commit: 2, self.put: 1, self.pin: 1, self.unpin: 1, self.fill: 1, self.free: 1}
        operation, = self.rng.choices(list(weights), weights.values())
        operation()

    def read_in_background(self, stop):
        rng = random.Random(0)
        with self.cache.api() as api:
            view = api.view("v", read_only=True)
            while not stop.wait(0.01):
                name, data = rng.choice(list(self.fixed.items()))
                offset = rng.randrange(len(data))
                result = api.call("fs.read", view=view, path=f"t/{name}", offset=offset, length=MIB)
                self.test.assert_same(result["data"], data[offset : offset + MIB], name)


@needs_fuse
@needs_disks
class RandomMixes(SpaceTest):
    def run_mix(self, cache_size, seed=None):
        seed = seed or int(os.environ.get("REMORA_SEED", remora.scale(1, random.randrange(1 << 32))))
        print(f"REMORA_SEED={seed}")
        self.start({f"f{i}": size for i, size in enumerate(SIZES)}, "--cache-size", str(cache_size), disk_mib=DISK_MIB)
        self.voter.cli("cp", "-r", "v", "/t", "/w")
        with contextlib.ExitStack() as stack:
            mix = Mix(self, seed, cache_size, stack)
            stack.enter_context(remora.Threads(mix.read_in_background))
            for _ in range(int(os.environ.get("REMORA_TEST_STEPS", remora.scale(60, 1000)))):
                mix.step()
            mix.commit()
        self.assertNotIn("store_failed", self.cache.tail(1 << 30))

    def test_the_disk_is_the_limit(self):
        self.run_mix(0)

    @remora.full("it needs hundreds of steps")
    def test_commits_that_copy_more_than_the_free_space(self):
        self.run_mix(0, seed=1087110194)

    @remora.full("a second mix")
    def test_a_cache_of_a_third_of_the_disk(self):
        self.run_mix(40 * MIB)

    @remora.full("a third mix")
    def test_a_cache_of_a_few_chunks(self):
        self.run_mix(5 * MIB)


if __name__ == "__main__":
    unittest.main(verbosity=2)
