"""Repeats a trace, and prints the seconds that it took: `loader_replay.py NAME DIRECTORY ORIGINAL`.

Everything that it reads below DIRECTORY is compared with the same file below ORIGINAL. Mapped pages are
touched through ctypes, because Python's mmap holds the interpreter's lock during a page fault, which would
stop the other threads."""
import collections
import concurrent.futures
import ctypes
import functools
import io
import mmap
import os
import sys
import time
from typing import TypeVar

import direct_reads
import loader_trace
from loader_trace import Step

Resource = TypeVar("Resource")

libc = ctypes.CDLL(None, use_errno=True)
libc.mmap.argtypes = [ctypes.c_void_p, ctypes.c_size_t, *[ctypes.c_int] * 3, ctypes.c_long]
libc.mmap.restype = ctypes.c_ssize_t
libc.madvise.argtypes = [ctypes.c_void_p, ctypes.c_size_t, ctypes.c_int]
libc.memcmp.argtypes = [ctypes.c_void_p, ctypes.c_void_p, ctypes.c_size_t]


def map_file(file: io.FileIO, offset: int, length: int, flags: int = 0) -> int:
    """Returns the address that the file's first byte would have."""
    address = libc.mmap(None, length, mmap.PROT_READ, mmap.MAP_SHARED | flags, file.fileno(), offset)
    assert address != -1, os.strerror(ctypes.get_errno())
    return address - offset


def own_or_newest(by_thread: dict[int, Resource], thread: int) -> Resource:
    return by_thread[thread] if thread in by_thread else list(by_thread.values())[-1]


class File:
    """A descriptor is closed when its last reference goes, so no thread closes it under another's read."""

    def __init__(self, path: str, original: str, size: int) -> None:
        self.path, self.size = path, size
        self.descriptors: dict[int, io.FileIO] = {}  # by thread
        self.mappings: dict[int, int] = {}
        with io.FileIO(original) as file:
            self.original = map_file(file, 0, size, mmap.MAP_POPULATE)

    def descriptor(self, thread: int) -> io.FileIO:
        try:
            return own_or_newest(self.descriptors, thread)
        except IndexError:  # The thread is ahead of another thread's open, or behind its close.
            return self.descriptors.setdefault(thread, io.FileIO(self.path))

    def length_of(self, step: Step) -> int:
        """Pages and direct reads may reach beyond the end of the file."""
        return max(0, min(step.length, self.size - step.offset))

    def compare(self, data: int | bytes, step: Step) -> None:
        length = self.length_of(step)
        assert libc.memcmp(data, self.original + step.offset, length) == 0, f"wrong bytes in `{step}`"

    def perform(self, step: Step) -> None:
        thread, action, _, offset, length = step
        match action.split("-"):
            case ["open"]:
                self.descriptors[thread] = io.FileIO(self.path)
            case ["close"]:
                if self.descriptors.pop(thread, None) is None and self.descriptors:
                    self.descriptors.popitem()
            case ["read"]:
                file = self.descriptor(thread)
                data = os.pread(file.fileno(), length, offset)
                assert len(data) == length, f"`{step}` is short"
                self.compare(data, step)
            case ["map"]:
                self.mappings[thread] = map_file(self.descriptor(thread), offset, length)
            case ["populate"]:
                self.mappings[thread] = map_file(self.descriptor(thread), offset, length, mmap.MAP_POPULATE)
                self.compare(self.mappings[thread] + offset, step)  # MAP_POPULATE reports no errors.
            case ["touch"]:
                self.compare(own_or_newest(self.mappings, thread) + offset, step)
            case ["fadvise", advice]:
                file = self.descriptor(thread)
                os.posix_fadvise(file.fileno(), offset, length, getattr(os, f"POSIX_FADV_{advice.upper()}"))
            case ["madvise", advice]:
                address = own_or_newest(self.mappings, thread) + offset
                assert libc.madvise(address, length, getattr(mmap, f"MADV_{advice.upper()}")) == 0
            case _:
                raise ValueError(f"unknown action in `{step}`")


def run_thread(files: list[File], queue: direct_reads.Queue, steps: list[Step]) -> None:
    submitted = []
    for step in steps:
        if step.action == "direct":
            queue.submit(len(submitted), files[step.file].path, step.offset, step.length)
            submitted.append(step)
        else:
            files[step.file].perform(step)

    for _ in submitted:
        tag, data = queue.next_completed()
        step = submitted[tag]
        assert len(data) == files[step.file].length_of(step), f"`{step}` is short"
        if data:  # A read can begin at the end of the file.
            files[step.file].compare(direct_reads.address_of(data), step)


def replay(trace: loader_trace.Trace, top: str, original: str) -> float:
    files = [File(f"{top}/{path}", f"{original}/{path}", size) for path, size in trace.files.items()]
    threads = {step.thread for phase in trace.phases for step in phase}
    queue = direct_reads.Queue()

    with concurrent.futures.ThreadPoolExecutor(len(threads)) as pool:
        began = time.monotonic()
        for phase in trace.phases:
            by_thread = collections.defaultdict(list)
            for step in phase:
                by_thread[step.thread].append(step)
            list(pool.map(functools.partial(run_thread, files, queue), by_thread.values()))
        return time.monotonic() - began


if __name__ == "__main__":
    print(replay(loader_trace.load(sys.argv[1]), *sys.argv[2:]))
