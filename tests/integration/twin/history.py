"""The states of the twin, one for each step. An instant is the number of a state."""
import dataclasses
import enum
import itertools
import os

from .trees import DIRECTORY, read_directory


class Fault(Exception):
    """The mount was worse than the twin. Faults of one kind have the same first argument."""

    def __str__(self):
        return ": ".join(self.args)


class Step(enum.Enum):
    CHANGE = "a finished change, or a call that could be taken for one"
    REMOVAL = "the removal of a file or a directory"
    MKDIR = "a new directory, which may turn out to belong to a save"
    OTHER = "a part of a save, a record in a log, or no change at all"


@dataclasses.dataclass(frozen=True)
class Role:
    """What a program has declared about a file."""

    began: int | None = None  # the instant of its creation or truncation, until it is closed
    is_log: bool = False
    is_unfinished: bool = False  # It is being saved, or its writer was killed.
    killed_by: int | None = None
    previous: bytes | None = None  # the complete data that the truncation has destroyed
    was_meant: bool = False  # A program has asked for a commit that may take it unfinished.
    may_stay: bool = False  # Its writer was killed after a step that could be taken for a finished change.
    may_lag: bool = False  # The manual allows this open file more time than two intervals.
    synced: bytes | None = None


@dataclasses.dataclass(frozen=True)
class Entry:
    inode: int
    value: object
    role: Role


@dataclasses.dataclass
class State:
    step: Step
    entries: dict[str, Entry]
    has_synced: bool = False  # This step was an fsync.

    def __post_init__(self):
        entries = self.entries.items()
        self.unfinished = {path for path, entry in entries if entry.role.is_unfinished}
        self.logs = {path for path, entry in entries if entry.role.is_log}

        # A save's own directories contain nothing else.
        files = {path for path, entry in entries if entry.value != DIRECTORY}
        self.own_directories = ancestors(self.unfinished) - ancestors(files - self.unfinished)

        others = self.unfinished | self.logs | self.own_directories
        self.finished = {path: entry.value for path, entry in entries if path not in others}


def ancestors(paths):
    return {path[:end] for path in paths for end, letter in enumerate(path) if letter == "/"}


class History:
    def __init__(self, directory):
        self.directory = directory
        self.states = []
        self.roles = {}  # by inode
        self.references = {}  # by inode: a descriptor keeps the file system from reusing the number
        self.record(Step.CHANGE)

    def close(self):
        for fd in self.references.values():
            os.close(fd)

    @property
    def now(self):
        return len(self.states) - 1

    @property
    def entries(self):
        return self.states[-1].entries

    def find_inode(self, path):
        inode = os.stat(f"{self.directory}/{path}").st_ino
        if inode not in self.references:
            self.references[inode] = os.open(f"{self.directory}/{path}", os.O_PATH)
        return inode

    def role(self, inode):
        return self.roles.get(inode, Role())

    def declare(self, inode, **fields):
        """The declaration holds from the next state on."""
        self.roles[inode] = dataclasses.replace(self.role(inode), **fields)

    def record(self, step, has_synced=False):
        before = self.entries if self.states else {}
        entries = {}
        for path, value in read_directory(self.directory).items():
            inode = self.find_inode(path)
            entry = Entry(inode, value, self.role(inode))
            entries[path] = before[path] if before.get(path) == entry else entry  # The states share their data.
        self.states.append(State(step, entries, has_synced))

    def has_changed_since(self, instant):
        """Returns whether anything but logs and unfinished files may have changed."""
        pairs = itertools.pairwise(self.states[instant:])
        return any(after.step != Step.OTHER or before.entries.keys() - after.entries.keys() for before, after in pairs)

    def has_finished_since(self, instant):
        """Returns whether a program has certainly finished or removed a file."""
        pairs = itertools.pairwise(self.states[instant:])
        return any(after.step == Step.REMOVAL or {*after.finished.values()} - {*before.finished.values(), DIRECTORY} for before, after in pairs)

    def versions(self, path, inode, first, last):
        """Yields the names and entries that this path or this file had from one instant to another."""
        for state in self.states[first:last + 1]:
            for name, entry in state.entries.items():
                if name == path or entry.inode == inode:
                    yield name, entry
