"""The plain directory, in which all programs work in the order of their steps.

A mount shows an old snapshot, so a step may mean something else there. The plain directory then does the following:

    the mount                                   the plain directory
    saves or removes a file                     the same, whatever the path has
    creates a file, and writes nothing          creates it only if the path has none
    renames a file back to its old path         keeps a file that has taken that path meanwhile
    appends binary data                         saves the mount's whole file
    links or renames a file that has changed    saves the mount's version under the new name, and keeps the old path

It also records which steps each mount has not committed yet."""
import collections
import dataclasses
import pathlib

from .machines import Mount


@dataclasses.dataclass
class Changes:
    """What one commit takes from one mount."""

    saves: dict[str, bytes | None] = dataclasses.field(default_factory=dict)  # None is a removal.
    seen: dict[str, bytes | None] = dataclasses.field(default_factory=dict)  # what a path had before these changes
    vacated: set[str] = dataclasses.field(default_factory=set)  # the old paths of renames
    filled: set[str] = dataclasses.field(default_factory=set)  # vacant paths that have got a file without a save
    returned: dict[str, bytes] = dataclasses.field(default_factory=dict)  # files that were renamed back to a path that was taken
    records: set[bytes | int] = dataclasses.field(default_factory=set)  # lines and rows
    databases: set[str] = dataclasses.field(default_factory=set)
    folders: set[str] = dataclasses.field(default_factory=set)  # of all steps


def folder_of(path: str) -> str:
    return path.partition("/")[0]


class Plain:
    def __init__(self, top: str) -> None:
        self.top = pathlib.Path(top)
        self.waiting: dict[Mount, Changes] = {}
        self.committing: dict[Mount, Changes] = {}

        self.saved: dict[tuple[Mount, str], set[bytes | None]] = collections.defaultdict(set)
        self.last_writers: dict[str, Mount | None] = {}
        self.rows: dict[str, dict[int, Mount]] = collections.defaultdict(dict)  # by database, with their writers
        self.modes: dict[str, tuple[Mount, int]] = {}  # that no other mount can have disturbed
        self.editors: dict[str, set[Mount]] = collections.defaultdict(set)  # by folder: who has called chmod or link

        # Where the two orders of concurrent steps differ, a path may have the result of either.
        self.alternatives: dict[str, set[bytes | None]] = collections.defaultdict(set)
        self.contested: set[str] = set()  # vacant paths from which several mounts have renamed a file
        self.links: dict[str, list[str]] = collections.defaultdict(list)
        self.overwrites: dict[str, set[bytes]] = collections.defaultdict(set)

    def add_mount(self, mount: Mount) -> None:
        self.waiting[mount] = Changes()

    def read(self, path: str) -> bytes | None:
        file = self.top / path
        return file.read_bytes() if file.exists() else None

    def write(self, path: str, data: bytes | None, writer: Mount | None = None) -> None:
        """Without a writer, the data is in the volume at once."""
        file = self.top / path
        if data is None:
            file.unlink(missing_ok=True)
        else:
            file.parent.mkdir(parents=True, exist_ok=True)
            file.write_bytes(data)

        self.last_writers[path] = writer
        self.alternatives.pop(path, None)
        self.contested.discard(path)
        self.modes.pop(path, None)

        # A file that has not committed its return yet can still get the path, as though it had been renamed back only now.
        if data is None:
            self.alternatives[path] = {changes.returned[path] for _, changes in self.list_uncommitted() if path in changes.returned}

    # Steps

    def _begin_step(self, mount: Mount, path: str) -> Changes:
        folder = folder_of(path)
        self.modes = {name: setting for name, setting in self.modes.items() if setting[0] is mount or folder_of(name) != folder}
        self.waiting[mount].folders.add(folder)
        return self.waiting[mount]

    def save(self, mount: Mount, path: str, seen: bytes | None, data: bytes | None) -> None:
        changes = self._begin_step(mount, path)
        changes.seen.setdefault(path, seen)
        changes.saves[path] = data
        self.saved[mount, path].add(data)
        self.write(path, data, mount)

    def overwrite(self, mount: Mount, path: str, seen: bytes | None, data: bytes) -> None:
        """The file's other names change too, if their links have come first."""
        self.save(mount, path, seen, data)
        self.overwrites[path].add(data)
        for name in self.links[path]:
            self.alternatives[name].add(data)

            # The mount's own uncommitted link is the same file, so an explicit commit saves the new data there.
            if seen is not None and self.waiting[mount].saves.get(name) == seen:
                self.waiting[mount].saves[name] = data
                self.saved[mount, name].add(data)

    def link(self, mount: Mount, old: str, new: str, data: bytes) -> None:
        self.save(mount, new, None, data)
        self.alternatives[new] |= self._find_rival_saves(mount, old)

        # A file with several names is one file on all machines. A further name shows whatever has been written into it.
        if self.links[old]:
            self.alternatives[new] |= self.overwrites[old]
        self.links[old].append(new)
        self.editors[folder_of(old)].add(mount)

    def vacate(self, mount: Mount, path: str, seen: bytes) -> None:
        """A rename has taken the file away. That is no write, so it does not make another mount's save lose."""
        changes = self._begin_step(mount, path)
        changes.seen.setdefault(path, seen)
        changes.saves.pop(path, None)
        changes.vacated.add(path)

        if self.read(path) == seen:
            self.write(path, None, mount)
            self.alternatives[path] |= self._find_rival_saves(mount, path)
        elif self.read(path) is None and self.last_writers.get(path) is not mount:
            # Another mount has renamed the file too. If it renames the file back, this rename may count as the later step.
            self.contested.add(path)

    def fill(self, mount: Mount, path: str, data: bytes) -> None:
        """The step has put a file at a vacant path, but has written nothing. So it replaces nothing."""
        changes = self._begin_step(mount, path)
        if self.read(path) is not None:
            return

        # Another mount's removal or rename may count as the later step.
        has_rival = self.last_writers.get(path, mount) is not mount or path in self.contested
        alternatives = self.alternatives[path] | ({None} if has_rival else set())

        # Until another mount has committed its rename, the volume still has the file that this rename has taken away.
        alternatives |= {rival.seen[path] for other, rival in self.list_uncommitted() if other is not mount and path in rival.vacated}
        changes.filled.add(path)
        self.write(path, data, mount)
        self.alternatives[path] = alternatives

    def bring_back(self, mount: Mount, path: str, data: bytes) -> None:
        if self.read(path) is not None:
            self.waiting[mount].returned[path] = data
        self.fill(mount, path, data)

    def chmod(self, mount: Mount, path: str, seen: bytes, mode: int) -> None:
        self._begin_step(mount, path)
        is_alone = not any(folder_of(path) in changes.folders for other, changes in self.list_uncommitted() if other is not mount)

        # Another mount's chmod or link makes a new version with the same data, for which this chmod may be dropped.
        editors = self.editors[folder_of(path)]
        editors.add(mount)

        self.modes.pop(path, None)
        if is_alone and editors == {mount} and self.read(path) == seen:
            self.modes[path] = mount, mode

    def touch(self, mount: Mount, path: str) -> None:
        self._begin_step(mount, path)

    def append(self, mount: Mount, path: str, line: bytes) -> None:
        self._begin_step(mount, path).records.add(line)
        self.write(path, (self.read(path) or b"") + line)

    def change_database(self, mount: Mount, path: str, row: int | None) -> None:
        changes = self._begin_step(mount, path)
        changes.databases.add(path)
        if row is not None:
            changes.records.add(row)
            self.rows[path][row] = mount

    # Commits

    def begin_commit(self, mount: Mount) -> None:
        taken, left = self.waiting[mount], Changes()

        # A file that is being saved keeps its previous version, and removals may wait for it.
        for path, data in list(taken.saves.items()):
            if path in mount.held_paths or (mount.held_paths and data is None):
                left.saves[path], left.seen[path] = taken.saves.pop(path), taken.seen[path]
                left.folders.add(folder_of(path))

        # The same holds if a rename has taken that version away before the save began.
        for path in taken.vacated & mount.held_paths:
            taken.vacated.remove(path)
            left.vacated.add(path)
            left.seen[path] = taken.seen[path]
            left.folders.add(folder_of(path))

        # An empty file that is overwritten before its first commit is no version of its own, so it appears with that save.
        for path in taken.filled & mount.held_paths:
            if self.read(path) == b"":
                taken.filled.remove(path)
                left.filled.add(path)
                left.folders.add(folder_of(path))

        assert mount not in self.committing
        self.committing[mount], self.waiting[mount] = taken, left

    def cancel_commit(self, mount: Mount) -> None:
        """Its changes wait again, together with the later ones."""
        earlier, later = self.committing.pop(mount), self.waiting[mount]
        saves = {path: data for path, data in earlier.saves.items() if path not in later.vacated}

        self.waiting[mount] = Changes(saves | later.saves, later.seen | earlier.seen, earlier.vacated | later.vacated,
                                      earlier.filled | later.filled, earlier.returned | later.returned, earlier.records | later.records,
                                      earlier.databases | later.databases, earlier.folders | later.folders)

    def override(self, mount: Mount) -> None:
        """An explicit commit makes its saves again."""
        for path, data in self.waiting[mount].saves.items():
            self.write(path, data, mount)

    # Questions

    def list_uncommitted(self) -> list[tuple[Mount, Changes]]:
        return [*self.waiting.items(), *self.committing.items()]

    def _find_rival_saves(self, mount: Mount, path: str) -> set[bytes]:
        saves = [changes.saves.get(path) for other, changes in self.list_uncommitted() if other is not mount]
        return {data for data in saves if data is not None}

    def is_committed(self, path: str) -> bool:
        """Returns whether the last step that changed the path has been committed."""
        own = [changes for mount, changes in self.list_uncommitted() if mount is self.last_writers.get(path)]
        return not any(path in {*changes.saves, *changes.vacated, *changes.filled} for changes in own)

    def find_uncommitted_records(self) -> set[bytes | int]:
        return {record for _, changes in self.list_uncommitted() for record in changes.records}
