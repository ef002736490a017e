"""Compares the volume with the plain directory after each commit:

1. Once the last write of a path is committed, the volume has its data, whatever is committed later.
2. A log has each committed line once, and the lines of each writer in their order.
3. A database never loses a row. A committed row is in the database, or after a conflict in a copy in lost+found.
4. Whatever has lost is still in the volume, and the users have been told."""
import collections

import remora

from .. import trees
from ..history import Fault
from . import databases
from .machines import Machine, Mount
from .plain import Changes, Plain, folder_of

CONFLICT = 6  # the exit code


def is_log(path: str) -> bool:
    return path.endswith(".csv")


def drop_directories(tree: dict[str, bytes | str]) -> dict[str, bytes]:
    return {path: data for path, data in tree.items() if isinstance(data, bytes)}


class Judge:
    def __init__(self, plain: Plain, api: remora.Api, volume: str) -> None:
        self.plain, self.api, self.volume = plain, api, volume
        self.reader = trees.Reader(api, volume)
        self.files = drop_directories(self.reader.read_files(volume))

        # By mount: the databases of which another mount has committed a version that it has not seen.
        self.outdated: dict[Mount, set[str]] = collections.defaultdict(set)
        self.may_conflict: dict[Mount, set[str]] = collections.defaultdict(set)
        self.has_conflict: set[Mount] = set()

        # The words that a machine must say, or any machine for None, and what they have said.
        self.owed: dict[Machine | None, set[str]] = collections.defaultdict(set)
        self.said: dict[Machine, str] = collections.defaultdict(str)
        self.counts: collections.Counter[str] = collections.Counter()

    def accept(self, mounts: list[Mount]) -> None:
        """The commits of these mounts have ended."""
        commits = {mount: self.plain.committing.pop(mount) for mount in mounts}
        before, self.files = self.files, drop_directories(self.reader.read_files(self.volume))

        self._note_rival_databases(commits)
        self._compare_files()
        self._compare_modes()
        for path in self.plain.rows:
            self._compare_rows(path, before)
        for mount, changes in commits.items():
            self._find_losers(mount, changes, before)

    def note_reload(self, mount: Mount, shown: dict[str, bytes]) -> None:
        """A mount's own changes stay on top, and even a chmod keeps the old data there."""
        old = {path for path in self.outdated[mount] if shown.get(path) != self.files.get(path)}
        self.outdated[mount] &= old | self.plain.waiting[mount].databases | self.may_conflict[mount]

    # Files

    def _compare_files(self) -> None:
        expected = drop_directories(trees.read_files(str(self.plain.top)))

        for path in sorted(expected.keys() | self.files.keys()):
            data, wanted = self.files.get(path), expected.get(path)
            if path.startswith(trees.SET_ASIDE) or databases.is_part(path):
                continue

            if is_log(path):
                self._compare_lines(path, data or b"", wanted or b"")
            elif self.plain.is_committed(path) and data != wanted and data not in self.plain.alternatives[path]:
                raise Fault("the volume differs from the plain directory", f"{path} has {trees.describe(data)} instead of {trees.describe(wanted)}")

    def _compare_lines(self, path: str, data: bytes, wanted: bytes) -> None:
        uncommitted = self.plain.find_uncommitted_records()

        def sort_by_writer(text: bytes) -> list[bytes]:
            lines = [line for line in text.splitlines(keepends=True) if line not in uncommitted]
            return sorted(lines, key=lambda line: line.partition(b" ")[0])

        if data != wanted and sort_by_writer(data) != sort_by_writer(wanted):
            raise Fault("a log lacks a line, or has a wrong one", f"{path} ends with {data[-120:]!r} instead of {wanted[-120:]!r}")

    def _compare_modes(self) -> None:
        view = self.api.view(self.volume, read_only=True)
        uncommitted = {(mount, folder) for mount, changes in self.plain.list_uncommitted() for folder in changes.folders}

        for path, (mount, wanted) in self.plain.modes.items():
            if (mount, folder_of(path)) not in uncommitted and not databases.is_part(path):
                mode = self.api.call("fs.stat", view=view, path=path)["mode"]
                if mode != wanted:
                    raise Fault("a chmod without a rival is lost", f"{path} has {mode:o} instead of {wanted:o}")
        self.api.call("view.close", view=view)

    def _find_copies(self, path: str) -> list[str]:
        return [name for name in self.files if name.startswith(trees.SET_ASIDE) and name.endswith(f"/{path}")]

    def _find_losers(self, mount: Mount, changes: Changes, before: dict[str, bytes]) -> None:
        for path, data in changes.saves.items():
            old, new = before.get(path), self.files.get(path)
            if data is not None and new != data and new not in self.plain.alternatives[path]:
                self.counts["lost"] += 1
                self.owed[mount.machine].add(self._find_version(path, data))
            elif old and old not in (changes.seen[path], new, *self.plain.saved[mount, path]):
                self.counts["replaced"] += 1
                self.owed[None].add(self._find_version(path, old))

    def _find_version(self, path: str, data: bytes) -> str:
        """Returns the path that leads a user to this data."""
        view = self.api.view(self.volume, read_only=True)
        versions = self.api.call("volume.history", name=self.volume, path=path, limit=1000)["versions"]
        in_history = any(self.api.call("fs.read", view=view, path=path, at=version["commit"], offset=0, length=1 << 20)["data"] == data
                         for version in versions if version["size"] == len(data) and not version["deleted"])
        self.api.call("view.close", view=view)

        # A hard link that its program has made may have it too.
        if in_history or any(kept == data for name, kept in self.files.items() if folder_of(name) == folder_of(path)):
            return path

        # The copy of a hard-linked file may have any of its names.
        for copy, kept in self.files.items():
            if copy.startswith(trees.SET_ASIDE) and kept == data:
                return copy
        raise Fault("a version that has lost is not kept", f"{path} with {trees.describe(data)}")

    # Databases

    def _note_rival_databases(self, commits: dict[Mount, Changes]) -> None:
        for mount, changes in commits.items():
            for other in self.plain.waiting:
                if other is not mount:
                    self.outdated[other] |= changes.databases

        for mount, changes in commits.items():
            self.may_conflict[mount] |= changes.databases & self.outdated[mount]

    def _compare_rows(self, path: str, before: dict[str, bytes]) -> None:
        rows = databases.read_rows(self.files, path)
        if missing := databases.read_rows(before, path) - rows:
            raise Fault("a database has lost rows", f"{path} lacks {sorted(missing)}")

        uncommitted = self.plain.find_uncommitted_records()
        for row, mount in self.plain.rows[path].items():
            if row in rows or row in uncommitted:
                continue

            copies = [copy for copy in self._find_copies(path) if row in databases.read_rows(self.files, copy)]
            if not copies:
                raise Fault("a committed row is nowhere in the volume", f"{row} of {path}")
            if path not in self.may_conflict[mount]:
                raise Fault("a database is set aside without a conflict", f"{row} is only in {copies[0]}")

            self.counts["set_aside"] += mount not in self.has_conflict
            self.has_conflict.add(mount)
            self.owed[mount.machine] |= {path, trees.SET_ASIDE}

    # What users are told

    def check_exit(self, mount: Mount, code: int, said: str) -> None:
        allowed = {0, CONFLICT} if self.may_conflict[mount] else {0}
        if mount.is_run and mount in self.has_conflict:
            allowed = {CONFLICT}
        if code not in allowed:
            raise Fault("a mount ends with the wrong exit code", f"{mount.name} with {code}: {said!r}")

    def find_unsaid(self, machine: Machine | None) -> list[str]:
        said = "".join(self.said.values()) if machine is None else self.said[machine]
        return sorted(word for word in self.owed[machine] if word not in said)
