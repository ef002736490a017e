"""Random operations on a file, which are checked against a model in memory."""
import ctypes
import mmap
import os

from file_calls import libc

SIZE_MAX = 300_000  # more than one chunk
KEEP_SIZE, PUNCH_HOLE, ZERO_RANGE = 1, 2, 16
libc.fallocate.argtypes = ctypes.c_int, ctypes.c_int, ctypes.c_int64, ctypes.c_int64


class File:
    """Each step does the same to the file and to the model, or compares them."""

    def __init__(self, path, draw):
        self.path, self.draw, self.model, self.last = path, draw, bytearray(), []
        self.fd = os.open(path, os.O_CREAT | os.O_RDWR)

    def range_within(self, end):
        first = self.draw.randrange(end)
        return first, min(end - first, self.draw.randrange(1, 70_000))

    def fill(self, first, data):
        if first > len(self.model):
            self.model += bytes(first - len(self.model))
        self.model[first : first + len(data)] = data

    def compare(self, data, first, n):
        expected = self.model[first : first + n]
        if data == expected:
            return
        wrong = next((i for i, pair in enumerate(zip(data, expected)) if pair[0] != pair[1]), min(len(data), len(expected)))
        raise AssertionError(f"{self.path}: {len(data)} of {len(expected)} bytes at {first}, wrong from {first + wrong} on; last steps: {self.last}")

    def write(self):
        first, n = self.range_within(SIZE_MAX)
        data = self.draw.randbytes(n)
        assert os.pwrite(self.fd, data, first) == n
        self.fill(first, data)
        return first, n

    def read(self):
        first, n = self.range_within(SIZE_MAX)
        self.compare(os.pread(self.fd, n, first), first, n)
        return first, n

    def write_mapped(self):
        first, n = self.range_within(SIZE_MAX)
        if first + n > len(self.model):
            os.ftruncate(self.fd, first + n)
            self.fill(first + n, b"")
        data = self.draw.randbytes(n)
        with mmap.mmap(self.fd, first + n) as memory:
            memory[first:] = data
            if self.draw.random() < 0.5:
                memory.flush()
        self.fill(first, data)
        return first, n

    def read_mapped(self):
        if len(self.model) == 0:
            return ()
        first, n = self.range_within(len(self.model))
        with mmap.mmap(self.fd, first + n, prot=mmap.PROT_READ) as memory:
            self.compare(memory[first:], first, n)
        return first, n

    def cut(self):
        n = self.draw.randrange(SIZE_MAX)
        os.ftruncate(self.fd, n)
        self.fill(n, b"")
        del self.model[n:]
        return (n,)

    def clear(self):
        first, n = self.range_within(SIZE_MAX)
        mode = self.draw.choice((PUNCH_HOLE | KEEP_SIZE, ZERO_RANGE, ZERO_RANGE | KEEP_SIZE, 0))
        if libc.fallocate(self.fd, mode, first, n) != 0:
            raise OSError(ctypes.get_errno(), f"fallocate {mode}")
        if not mode & KEEP_SIZE:
            self.fill(max(len(self.model), first + n), b"")
        if mode != 0:
            end = min(len(self.model), first + n)
            self.model[first:end] = bytes(max(0, end - first))
        return mode, first, n

    def open_again(self):
        os.close(self.fd)
        self.fd = os.open(self.path, os.O_RDWR)
        return ()

    def sync(self):
        os.fsync(self.fd)
        return ()

    def measure(self):
        assert os.fstat(self.fd).st_size == len(self.model), (os.fstat(self.fd).st_size, len(self.model), self.last)
        return ()

    def step(self):
        calls = {self.write: 20, self.read: 20, self.write_mapped: 15, self.read_mapped: 15, self.cut: 8, self.clear: 8, self.open_again: 5,
                 self.sync: 1, self.measure: 8}
        call = self.draw.choices(list(calls), list(calls.values()))[0]
        self.last = [*self.last[-12:], call.__name__]
        self.last[-1] = (call.__name__, *call())
