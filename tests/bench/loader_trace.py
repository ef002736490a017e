"""The format of loaders/*.trace, which record what a real loader has read.

A line is a comment, or consists of words that one space separates:

    file PATH SIZE                    declares the next file; the first one has the number 0
    THREAD open FILE                  also `close`
    THREAD read FILE OFFSET LENGTH    one `read` or `pread`
    THREAD direct FILE OFFSET LENGTH  submits a read with O_DIRECT, which ends before the next `wait`
    THREAD map FILE OFFSET LENGTH     `mmap`; `populate` is the same with MAP_POPULATE
    THREAD touch FILE OFFSET LENGTH   page faults in the mapping, one page after the other
    THREAD fadvise-ADVICE FILE OFFSET LENGTH   also `madvise-ADVICE`: random, sequential or willneed
    wait                              all threads finish the lines above before any continues

The threads run concurrently, each through its own lines. A thread uses its own descriptor and mapping of a
file if it has one, and otherwise the newest. Only one thread submits direct reads. The time that the loader
spent computing is not recorded."""
import pathlib
from typing import NamedTuple

DIRECTORY = pathlib.Path(__file__).with_name("loaders")
READS = ("read", "direct", "populate", "touch")


class Step(NamedTuple):
    thread: int
    action: str
    file: int
    offset: int = 0
    length: int = 0

    def __str__(self) -> str:
        words = self[:3] if self.action in ("open", "close") else self
        return " ".join(map(str, words))


class Trace(NamedTuple):
    files: dict[str, int]  # path → size
    phases: list[list[Step]]  # A `wait` separates them.

    def bytes_read(self) -> int:
        """A byte that is read twice counts once."""
        reads = sorted((step.file, step.offset, step.offset + step.length)
                       for phase in self.phases for step in phase if step.action in READS)
        total, counted_to = 0, [0] * len(self.files)
        for file, start, end in reads:
            total += max(0, end - max(start, counted_to[file]))
            counted_to[file] = max(counted_to[file], end)
        return total


def names() -> list[str]:
    return sorted(path.stem for path in DIRECTORY.glob("*.trace"))


def load(name: str) -> Trace:
    trace = Trace({}, [[]])
    for line in (DIRECTORY / f"{name}.trace").read_text().splitlines():
        match line.split():
            case ["#", *_]:
                pass
            case ["file", path, size]:
                trace.files[path] = int(size)
            case ["wait"]:
                trace.phases.append([])
            case [thread, action, *numbers]:
                trace.phases[-1].append(Step(int(thread), action, *map(int, numbers)))
    return trace


def save(name: str, comments: list[str], trace: Trace) -> None:
    head = [f"# {comment}\n" for comment in comments]
    files = [f"file {path} {size}\n" for path, size in trace.files.items()]
    phases = ["".join(f"{step}\n" for step in phase) for phase in trace.phases]
    (DIRECTORY / f"{name}.trace").write_text("".join(head + files) + "wait\n".join(phases))
