"""Records loaders/*.trace again from the real loaders of loader_programs.py. It needs root, strace and perf.

    build/ecosystem/bin/python tests/bench/record_loaders.py [NAME...]

tests/ecosystem/run.sh makes that environment, which also needs `pip install pylance runai-model-streamer`.

strace records the system calls, and delays each read: a pool of threads shows its concurrency only when reads
block. perf records the page faults, and the direct reads, which io_uring makes without a system call. The
files lie on a loop device without read-ahead, so that the first touch of every page is a major fault, and the
trace holds the program's accesses rather than the kernel's."""
import contextlib
import dataclasses
import importlib.metadata
import mmap
import os
import pathlib
import re
import subprocess
import sys
import tempfile
import time
from collections.abc import Iterator

import loader_programs
import loader_trace

READ_DELAY = "10ms"
CALLS = "openat,close,read,pread64,readv,preadv,preadv2,lseek,mmap,fadvise64"
FAULT, MADVISE = "major-faults", "syscalls:sys_enter_madvise"
DIRECT_READ = ["io_uring:io_uring_submit_req", "iomap:iomap_dio_rw_begin", "io_uring:io_uring_complete"]
MADVICE = {mmap.MADV_RANDOM: "random", mmap.MADV_SEQUENTIAL: "sequential", mmap.MADV_WILLNEED: "willneed"}
# Copies and matrix products work on several nearby pages at once, and so touch them slightly out of order.
TOUCH_SLACK = 16 * mmap.PAGESIZE


@dataclasses.dataclass
class Event:
    began: float
    ended: float
    thread: int
    action: str
    path: str
    offset: int = 0
    length: int = 0
    address: int = 0  # of a new mapping


def run(*command: str | pathlib.Path) -> str:
    environment = os.environ | {"HF_HUB_OFFLINE": "1", "HF_HUB_DISABLE_TELEMETRY": "1"}
    return subprocess.run(command, env=environment, stdout=subprocess.PIPE, text=True, check=True).stdout


@contextlib.contextmanager
def disk_without_read_ahead(files: pathlib.Path) -> Iterator[pathlib.Path]:
    """Mounts a copy of the directory, of which nothing is in the page cache."""
    image, top = files.with_name("image"), files.with_name("disk")
    top.mkdir()
    run("mke2fs", "-q", "-t", "ext4", "-b", "4096", "-d", files, image, "512M")
    run("mount", "-o", "loop", image, top)
    try:
        run("blockdev", "--setra", "0", run("findmnt", "-no", "SOURCE", top).strip())
        yield top
    finally:
        run("umount", top)


def whole_calls(log: str) -> Iterator[tuple[int, float, str]]:
    """Yields the thread, the start and the text. strace splits a call that another thread interrupts."""
    unfinished: dict[str, tuple[str, str]] = {}
    for line in log.splitlines():
        thread, began, text = line.split(maxsplit=2)
        if text.endswith("<unfinished ...>"):
            unfinished[thread] = began, text.removesuffix(" <unfinished ...>")
            continue
        if text.startswith("<..."):
            began, start = unfinished.pop(thread)
            text = start + text.partition("resumed>")[2]
        yield int(thread), float(began), text


def parse_calls(log: str) -> Iterator[Event]:
    positions: dict[tuple[int, str], int] = {}  # by thread and descriptor
    for thread, began, text in whole_calls(log):
        match = re.fullmatch(r"(\w+)\((.*)\) += (\w+)(\S*).* <([\d.]+)>", text)
        if match is None:  # The call has failed.
            continue
        call, arguments, result = match[1], match[2].split(", "), int(match[3], 0)
        descriptor = {"openat": match[3] + match[4], "mmap": arguments[-2:][0]}.get(call, arguments[0])
        event = Event(began, began + float(match[5]), thread, "read", descriptor.partition("<")[2][:-1])

        if call == "openat":
            positions[thread, descriptor] = 0
            event.action = "open"
        elif call == "close":
            event.action = "close"
        elif call == "lseek":
            positions[thread, descriptor] = result
            continue
        elif call == "read":
            event.offset, event.length = positions[thread, descriptor], result
            positions[thread, descriptor] += result
        elif call == "pread64":
            event.offset, event.length = int(arguments[-1]), result
        elif call == "mmap":
            event.action = "populate" if "MAP_POPULATE" in arguments[3] else "map"
            event.offset, event.length, event.address = int(arguments[5], 0), int(arguments[1]), result
        elif call == "fadvise64":
            event.action = "fadvise-" + arguments[3].removeprefix("POSIX_FADV_").lower()
            event.offset, event.length = int(arguments[1]), int(arguments[2])
        else:
            raise NotImplementedError(f"a trace cannot hold this call: {text}")

        if event.action != "read" or event.length > 0:
            yield event


def perf_events(log: str, *kinds: str) -> Iterator[tuple[int, float, list[str]]]:
    """Yields the thread, the time and the remaining words."""
    boot_time = time.time() - time.monotonic()  # strace has the wall clock, and perf the monotonic one.
    for line in log.splitlines():
        thread, stamp, kind, *words = line.replace(",", "").split()
        if kind.rstrip(":") in kinds:
            yield int(thread), boot_time + float(stamp.rstrip(":")), words


def parse_direct_reads(log: str, paths: list[pathlib.Path]) -> Iterator[Event]:
    """Only the number in flight matters, so the nth read gets the nth submission and the nth completion."""
    by_inode = {path.stat().st_ino: str(path) for path in paths}
    reads = zip(*(perf_events(log, kind) for kind in DIRECT_READ), strict=True)
    for (thread, began, _), (_, _, words), (_, ended, _) in reads:
        inode, offset, length = (int(words[words.index(key) + 1], 16) for key in ("ino", "offset", "length"))
        yield Event(began, ended, thread, "direct", by_inode[inode], offset, length)


def parse_faults(log: str, calls: list[Event]) -> Iterator[Event]:
    """strace cannot select madvise by its file, so perf records that call too."""
    mappings = [call for call in reversed(calls) if call.address != 0]
    for thread, now, words in perf_events(log, FAULT, MADVISE):
        if "behavior:" in words:
            address, length, advice = (int(word, 16) for word in words if word.startswith("0x"))
            action = f"madvise-{MADVICE[advice]}"
        else:
            address, length, action = int(words[0], 16) & -mmap.PAGESIZE, mmap.PAGESIZE, "touch"

        for mapping in mappings:
            if mapping.began < now and 0 <= address - mapping.address < mapping.length:
                offset = mapping.offset + address - mapping.address
                yield Event(now, now, thread, action, mapping.path, offset, length)
                break


def join_touches(events: list[Event]) -> list[Event]:
    """Makes one range of the nearby pages that a thread touches in a row."""
    joined: list[Event] = []
    latest: dict[int, Event] = {}
    for event in events:
        last = latest.get(event.thread)
        if last is not None and last.action == event.action == "touch" and last.path == event.path:
            end = last.offset + last.length
            if last.offset <= event.offset <= end + TOUCH_SLACK:
                last.length = max(end, event.offset + event.length) - last.offset
                last.ended = event.ended
                continue
        joined.append(event)
        latest[event.thread] = event
    return joined


def make_trace(events: list[Event], top: pathlib.Path, paths: list[pathlib.Path],
               has_free_workers: bool) -> loader_trace.Trace:
    trace = loader_trace.Trace({str(path.relative_to(top)): path.stat().st_size for path in paths}, [[]])
    files = {str(path): number for number, path in enumerate(paths)}
    threads: dict[int, int] = {}
    last_events = {event.thread: event for event in events}

    busy_until, previous, has_direct_reads = 0.0, events[0], False
    for event in events:
        # A thread that begins while all others are idle has probably waited for their results. Free workers
        # are idle together only by chance, and wait only for the thread that has prepared their work.
        # The submitter of direct reads waits for them in the same way.
        awaits_other = event.thread != previous.thread or has_direct_reads
        takes_over = event.began > busy_until and awaits_other
        if takes_over and (not has_free_workers or previous is last_events[events[0].thread]):
            trace.phases.append([])
            has_direct_reads = False
        has_direct_reads |= event.action == "direct"

        thread = threads.setdefault(event.thread, len(threads))
        step = loader_trace.Step(thread, event.action, files[event.path], event.offset, event.length)
        trace.phases[-1].append(step)
        busy_until, previous = max(busy_until, event.ended), event
    return trace


def version_of(package: str) -> str:
    if package == "llama.cpp":  # It is no Python package.
        return next(pathlib.Path(sys.prefix).glob("conda-meta/llama.cpp-*")).name.split("-")[1]
    return importlib.metadata.version(package)


def perf_command(output: pathlib.Path) -> list[str]:
    advice = " || ".join(f"behavior == {number}" for number in MADVICE)
    return ["perf", "record", "--quiet", "--no-buildid", "--clockid=monotonic", "--data", "--count=1",
            "--mmap-pages=32M", f"--output={output}", f"--event={','.join([FAULT, *DIRECT_READ])}",
            f"--event={MADVISE}", f"--filter={advice}"]


def strace_command(output: pathlib.Path, paths: list[pathlib.Path]) -> list[str]:
    return ["strace", "--follow-forks", "--seccomp-bpf", "-qq", "-ttt", "-T", "-y", "-s0", "--signal=none",
            f"--output={output}", f"--trace={CALLS}", f"--inject=read,pread64:delay_enter={READ_DELAY}",
            *(f"--trace-path={path}" for path in paths)]


def record(name: str, scratch: pathlib.Path) -> None:
    loader, program = loader_programs.LOADERS[name], [sys.executable, loader_programs.__file__]
    (scratch / "files").mkdir()
    run(*program, "make", name, scratch / "files")

    with disk_without_read_ahead(scratch / "files") as top:
        paths = sorted(path for path in top.rglob("*") if path.is_file())
        recorders = perf_command(scratch / "faults") + strace_command(scratch / "calls", paths)
        run(*recorders, *program, "load", name, top)

        calls = list(parse_calls((scratch / "calls").read_text()))
        log = run("perf", "script", "--input", scratch / "faults", "--fields", "sw:tid,time,event,addr",
                  "--fields", "trace:tid,time,event,trace")
        events = [*calls, *parse_faults(log, calls), *parse_direct_reads(log, paths)]
        events.sort(key=lambda event: event.began)
        trace = make_trace(join_touches(events), top, paths, loader.has_free_workers)

    versions = ", ".join(f"{package} {version_of(package)}" for package in loader.packages)
    loader_trace.save(name, [str(loader.load.__doc__), f"Recorded from {versions}."], trace)


if __name__ == "__main__":
    for chosen in sys.argv[1:] or loader_programs.LOADERS:
        with tempfile.TemporaryDirectory() as directory:
            record(chosen, pathlib.Path(directory).resolve())
        print(f"recorded {chosen}", flush=True)
