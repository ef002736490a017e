"""Makes each call on a mount and on the local file system, and compares the results."""
import collections
import os
import stat
import time
from collections.abc import Callable
from dataclasses import dataclass
from typing import Any

from remora import wait_for

from .calls import Call, Failed, Process
from .model import File, Model
from .survey import Inode, Tree, inode_of

SET_TIMES_END_NS = 1_500_000_000 * 10**9  # Programs set earlier times than this, so a later time comes from the clock.
TICK_NS = 20_000_000  # The kernel's coarse clock, which file times may come from, is at most this far behind.
STEPS_SHOWN = 60
NAME_CHANGES = {"open", "mkdir", "mkfifo", "symlink", "link", "unlink", "rmdir", "rename"}

Statuses = dict[str, tuple[os.stat_result, os.stat_result]]  # Actual and expected, by a description of the name or descriptor.


@dataclass(eq=False)
class Pair:
    """One process of a program, on both sides."""

    name: str
    actual: Process
    expected: Process
    model: Model  # Of the tree that `expected` works in.


def brief(value: Any) -> str:
    if isinstance(value, bytes) and len(value) > 12:
        return f"<{len(value)} bytes>"
    if isinstance(value, dict):
        return str({key: brief(item) for key, item in value.items()})
    if isinstance(value, os.stat_result):
        return f"<{stat.filemode(value.st_mode)}, {value.st_size} bytes, st_nlink {value.st_nlink}>"
    return repr(value)


def describe(pair: Pair, call: Call) -> str:
    return f"{pair.name}: {call[0]}({', '.join(map(brief, call[1:]))})"


def require_equal(what: str, actual: Any, expected: Any) -> None:
    if actual == expected:
        return
    where = ""
    if isinstance(actual, bytes) and isinstance(expected, bytes):
        at = len(os.path.commonprefix([actual, expected]))
        where = f"; at offset {at} it has [{actual[at:at + 8].hex(' ')}], expected [{expected[at:at + 8].hex(' ')}]"
    raise AssertionError(f"{what}: the mount has {brief(actual)}, expected {brief(expected)}{where}")


def compare_attributes(what: str, actual: os.stat_result, expected: os.stat_result, file: File | None) -> None:
    require_equal(f"mode of {what}", stat.filemode(actual.st_mode), stat.filemode(expected.st_mode))
    require_equal(f"owner of {what}", (actual.st_uid, actual.st_gid), (expected.st_uid, expected.st_gid))
    if stat.S_ISDIR(expected.st_mode):
        return
    require_equal(f"size of {what}", actual.st_size, expected.st_size)
    if file is None or not file.is_stale:
        require_equal(f"link count of {what}", actual.st_nlink, expected.st_nlink)


def compare_mtime(what: str, actual_ns: int, expected_ns: int, file: File | None) -> None:
    if file is not None and file.has_exact_times:
        require_equal(f"mtime of {what}", *(ns if ns < SET_TIMES_END_NS else "a time from the clock" for ns in (actual_ns, expected_ns)))


def compare_ctime(what: str, actual_ns: int, expected_ns: int, file: File) -> None:
    """The ctime never goes back. If the local file's ctime has moved, the mount's is not earlier than that change."""
    last_actual_ns, last_expected_ns = file.ctimes_ns or (0, 0)
    assert actual_ns >= last_actual_ns, f"ctime of {what} went back from {last_actual_ns} to {actual_ns}"
    if expected_ns != last_expected_ns and file.has_exact_times and not file.is_stale:
        assert actual_ns >= file.unchanged_at_ns - TICK_NS, f"ctime of {what} is {actual_ns}, but it changed after {file.unchanged_at_ns}"
    file.ctimes_ns = actual_ns, expected_ns
    file.unchanged_at_ns = time.time_ns()


def compare_identities(statuses: Statuses) -> None:
    """Two names or descriptors are the same inode on the mount exactly if they are on the local file system."""
    actual: dict[Inode, list[str]] = collections.defaultdict(list)
    expected: dict[Inode, list[str]] = collections.defaultdict(list)
    for what, (ours, theirs) in statuses.items():
        actual[inode_of(ours)].append(what)
        expected[inode_of(theirs)].append(what)
    for what, (ours, theirs) in statuses.items():
        require_equal(f"same inode as {what}", actual[inode_of(ours)], expected[inode_of(theirs)])


def compare_contents(where: str, actual: Tree, expected: Tree) -> Statuses:
    """Compares names, bytes and extended attributes, and returns the statuses for the caller to compare."""
    require_equal(f"names {where} that only one side has", sorted(actual.keys() - expected.keys()), sorted(expected.keys() - actual.keys()))
    for path, entry in expected.items():
        require_equal(f"data of '{path}' {where}", actual[path].data, entry.data)
        require_equal(f"extended attributes of '{path}' {where}", actual[path].xattrs, entry.xattrs)
    return {f"'{path}' {where}": (actual[path].status, entry.status) for path, entry in expected.items()}


class Oracle:
    def __init__(self, model: Model) -> None:
        self.model = model
        self.steps: collections.deque[str] = collections.deque(maxlen=STEPS_SHOWN)

    def note(self, step: str) -> None:
        self.steps.append(step)

    def call(self, pair: Pair, *call: Any) -> Any:
        """Returns the expected result."""
        return self.concurrently({pair: [call]})[pair][0]

    def concurrently(self, work: dict[Pair, list[Call]]) -> dict[Pair, list[Any]]:
        """Each process makes its calls in order. The results must not depend on how the processes interleave."""
        for pair, calls in work.items():
            pair.actual.start(calls)
        expected = {}
        for pair, calls in work.items():
            pair.expected.start(calls)
            expected[pair] = pair.expected.results()
            for call, result in zip(calls, expected[pair]):
                self.note(f"{'concurrently, ' * (len(work) > 1)}{describe(pair, call)} = {brief(result)}")
        actual = {pair: pair.actual.results() for pair in work}
        for pair, calls in work.items():
            if any(call[0] in NAME_CHANGES for call in calls):
                pair.model.scan()
            for call, ours, theirs in zip(calls, actual[pair], expected[pair]):
                if isinstance(ours, os.stat_result) and isinstance(theirs, os.stat_result):
                    self.compare_status(describe(pair, call), ours, theirs)
                else:
                    require_equal(describe(pair, call), ours, theirs)
        return expected

    def refused(self, pair: Pair, errnos: tuple[str, ...], *call: Any) -> None:
        """Makes a call on the mount alone, where it must fail."""
        self.note(f"{describe(pair, call)} must fail")
        result = pair.actual.call(*call)
        assert result in map(Failed, errnos), f"{describe(pair, call)}: the mount has {brief(result)}, expected {' or '.join(errnos)}"

    def eventually(self, pair: Pair, *call: Any) -> None:
        """Repeats a call that changes nothing until the mount gives the expected result."""
        expected = pair.expected.call(*call)
        wait_for(f"{describe(pair, call)} never gives the expected result", lambda: pair.actual.call(*call) == expected)

    def compare_status(self, what: str, actual: os.stat_result, expected: os.stat_result) -> None:
        file = self.model.file_of(expected)
        compare_attributes(what, actual, expected, file)
        compare_mtime(what, actual.st_mtime_ns, expected.st_mtime_ns, file)
        if file is not None:
            compare_ctime(what, actual.st_ctime_ns, expected.st_ctime_ns, file)

    def compare_statuses(self, statuses: Statuses) -> None:
        for what, (actual, expected) in statuses.items():
            self.compare_status(what, actual, expected)
        compare_identities(statuses)

    def compare_published(self, actual: Tree, expected: Tree, published_mtime_ns: Callable[[str], int]) -> None:
        """Change times are not published. A reload may advance a directory's mtime by a microsecond, so `published_mtime_ns` reads it
        from the volume."""
        statuses = compare_contents("on the other node", actual, expected)
        for what, (ours, theirs) in statuses.items():
            file = self.model.file_of(theirs)
            compare_attributes(what, ours, theirs, file)
            if not stat.S_ISDIR(theirs.st_mode):
                compare_mtime(what, ours.st_mtime_ns, theirs.st_mtime_ns, file)
        for path, entry in expected.items():
            if entry.kind == stat.S_IFDIR and entry.status.st_mtime_ns < SET_TIMES_END_NS:
                compare_mtime(f"'{path}' in the volume", published_mtime_ns(path), entry.status.st_mtime_ns, self.model.file_of(entry.status))
        compare_identities(statuses)
