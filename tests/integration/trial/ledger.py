"""Every write and removal in one volume that has returned. The ledger records, and the oracle judges."""
import dataclasses

from .machine import Machine


@dataclasses.dataclass
class Writer:
    """One job. Remora has promised to publish its files if its mount commits by itself, or if it has succeeded."""

    machine: Machine
    directory: str
    is_promised: bool
    was_told: bool = False  # by its exit code, or by `status`


@dataclasses.dataclass
class Save:
    """One version of a checkpoint. `path` is where it is now, so it changes with a rename."""

    writer: Writer
    path: str
    data: bytes
    written: int = 0
    is_finished: bool = False
    is_passed: bool = False  # It is a new file, and its job has removed another one during the save.

    def returned(self) -> bytes:
        return self.data[:self.written]


@dataclasses.dataclass
class Log:
    writer: Writer
    path: str
    data: bytes = b""


@dataclasses.dataclass
class Removal:
    """The removal of a checkpoint. The trial never uses its path again."""

    writer: Writer
    path: str
    finished_later: list[Save] = dataclasses.field(default_factory=list)  # by the same job
    precedes_save: bool = False  # The job has begun a save since.


@dataclasses.dataclass
class Ledger:
    volume: str
    saves: list[Save] = dataclasses.field(default_factory=list)
    logs: list[Log] = dataclasses.field(default_factory=list)
    removals: list[Removal] = dataclasses.field(default_factory=list)

    # A job went on elsewhere before the first machine had published its files. They may all end in lost+found.
    was_overtaken: bool = False

    # A machine went off with changes that it had not published. Their removals may be undone.
    has_lost_power: bool = False

    def versions(self, path: str) -> list[Save]:
        """Returns the finished versions of a path, oldest first."""
        return [save for save in self.saves if save.path == path and save.is_finished]

    def removals_by(self, writer: Writer) -> list[Removal]:
        return [removal for removal in self.removals if removal.writer is writer]

    def writers(self) -> list[Writer]:
        return [entry.writer for entry in (*self.saves, *self.logs)]
