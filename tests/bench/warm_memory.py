"""Memory that was touched before, for a tmpfs that fills over many seconds.

The host of a virtual machine takes back what has been free for some seconds, and its next use costs a fifth of all processor time in a
fan-out, for Remora and its yardstick alike. So the memory is touched beforehand and kept, and given up just ahead of what the tmpfs takes."""
import contextlib
import mmap
import shutil
import threading

AHEAD = 64 << 20  # a period's worth at the rates that two processors carry; more would lie free, and be taken back
STEP = 2 << 20  # a large page, which costs next to nothing to give up
PERIOD_S = 0.05


class WarmMemory:
    """`size` bytes for the tmpfs at `directory`, until close(). `ahead` bytes are freed before it needs them."""

    def __init__(self, size: int, directory: str, ahead: int = AHEAD) -> None:
        self.ahead = ahead
        self.directory = directory
        self.kept = mmap.mmap(-1, size + ahead, flags=mmap.MAP_PRIVATE | mmap.MAP_ANONYMOUS)
        with contextlib.suppress(OSError):  # a kernel without large pages
            self.kept.madvise(mmap.MADV_HUGEPAGE)
        for at in range(0, len(self.kept), mmap.PAGESIZE):
            self.kept[at] = 1
        self.used_before = shutil.disk_usage(directory).used
        self.ended = threading.Event()
        self.thread = threading.Thread(target=self._follow, daemon=True)
        self.thread.start()

    def _follow(self) -> None:
        given = 0
        while given < len(self.kept) and not self.ended.is_set():
            due = (shutil.disk_usage(self.directory).used - self.used_before + self.ahead) // STEP * STEP
            if due > given:
                self.kept.madvise(mmap.MADV_DONTNEED, given, due - given)
                given = due
            self.ended.wait(PERIOD_S)

    def close(self) -> None:
        self.ended.set()
        self.thread.join()
        self.kept.close()
