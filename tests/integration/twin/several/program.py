"""A program works in a mount. Each of its methods is one step, which it repeats in the plain directory."""
import contextlib
import dataclasses
import os
from collections.abc import Callable, Iterator

from .. import trees
from ..program import APPEND, CREATE
from . import databases
from .machines import Mount
from .plain import Changes, Plain


@dataclasses.dataclass
class File:
    path: str
    fd: int
    seen: bytes | None  # what the mount had at the path before the last step
    data: bytes = b""


class Program:
    def __init__(self, mount: Mount, plain: Plain, tell: Callable[[str], None]) -> None:
        self.mount, self.plain = mount, plain
        self.tell = lambda text: tell(f"{mount.name}: {text}")
        self.puppet = mount.place.start_puppet()

    def exit(self) -> None:
        self.puppet.send(("exit", 0))
        self.puppet.process.wait()

    def list_files(self, directory: str) -> dict[str, bytes]:
        files = trees.read_files(f"{self.mount.place.top}/{directory}")
        return {f"{directory}/{name}": data for name, data in sorted(files.items()) if data != trees.DIRECTORY}

    def _list_uncommitted(self) -> list[Changes]:
        return [changes for mount, changes in self.plain.list_uncommitted() if mount is self.mount]

    def has_saved(self, path: str) -> bool:
        """Returns whether the mount has an uncommitted save at the path."""
        return any(path in changes.saves for changes in self._list_uncommitted())

    def has_created(self, path: str) -> bool:
        """Returns whether the file is new and uncommitted."""
        return any(changes.seen.get(path, b"") is None for changes in self._list_uncommitted())

    def _open(self, path: str, flags: int) -> File:
        seen = self.mount.read(path)
        self.mount.open_files += 1
        return File(path, self.puppet.call("open", path, flags), seen)

    def close(self, file: File) -> None:
        self.puppet.call("close", file.fd)
        self.mount.open_files -= 1

    # Saves

    def begin_save(self, path: str, data: bytes) -> File:
        self.tell(f"begins to save {path}")
        os.makedirs(os.path.dirname(f"{self.mount.place.top}/{path}"), exist_ok=True)
        file = self._open(path, CREATE)
        self.mount.held_paths.add(path)

        self.puppet.call("write", file.fd, data)
        file.data = data
        return file

    def continue_save(self, file: File, data: bytes, then: str | None) -> None:
        """`then` is "close", "fsync", or None for a file that has been synced before."""
        file.data += data
        self.tell(f"has written {trees.describe(file.data)} to {file.path}" + (f", and calls {then}" if then else ""))
        self.puppet.call("write", file.fd, data)
        if then == "close":
            self.close(file)
        elif then == "fsync":
            self.puppet.call("fsync", file.fd)

        self.mount.held_paths.discard(file.path)
        self.plain.overwrite(self.mount, file.path, file.seen, file.data)
        file.seen = file.data

    def append_binary(self, path: str, data: bytes) -> None:
        self.tell(f"appends to {path}")
        file = self._open(path, APPEND)
        file.data = file.seen or b""
        self.continue_save(file, data, "close")

    def create(self, path: str, flags: int) -> None:
        """As touch and flock do."""
        self.tell(f"creates {path} unless it exists")
        file = self._open(path, flags | os.O_CREAT)
        self.close(file)
        if file.seen is None:
            self.plain.fill(self.mount, path, b"")

    def remove(self, path: str) -> None:
        self.tell(f"removes {path}")
        self.plain.save(self.mount, path, self.mount.read(path), None)
        self.puppet.call("remove", path)

    # Names and attributes

    def _move(self, old: str, new: str, data: bytes) -> None:
        self.plain.save(self.mount, new, self.mount.read(new), data)
        self.plain.vacate(self.mount, old, data)

    def rename(self, old: str, new: str) -> None:
        data = self.mount.read(old)
        assert data is not None
        self.tell(f"renames {old}, with {trees.describe(data)}, to {new}")
        self._move(old, new, data)
        self.puppet.call("rename", old, new)

    @contextlib.contextmanager
    def move_aside(self, path: str, aside: str) -> Iterator[None]:
        """Renames a file, and renames it back. A reload in between would show what the second rename replaces."""
        data = self.mount.read(path)
        assert data is not None
        self.rename(path, aside)
        self.mount.open_files += 1
        yield

        self.tell(f"renames {aside} back to {path}")
        self.puppet.call("rename", aside, path)
        self.plain.vacate(self.mount, aside, data)
        self.plain.bring_back(self.mount, path, data)
        self.mount.open_files -= 1

    def rename_directory_back_and_forth(self, path: str, aside: str) -> None:
        self.tell(f"renames {path} to {aside}, and back")
        self.puppet.call("rename", path, aside)
        self.puppet.call("rename", aside, path)
        self.plain.touch(self.mount, path)

    def rename_directory(self, old: str, new: str) -> None:
        self.tell(f"renames {old} to {new}")
        for path, data in self.list_files(old).items():
            self._move(path, new + path.removeprefix(old), data)
        self.puppet.call("rename", old, new)

    def link(self, old: str, new: str) -> None:
        data = self.mount.read(old)
        assert data is not None
        self.tell(f"links {old}, with {trees.describe(data)}, to {new}")
        self.plain.link(self.mount, old, new, data)
        self.puppet.call("link", old, new)

    def chmod_all(self, folder: str, mode: int) -> None:
        self.tell(f"chmod -R {mode:o} {folder}")
        self.puppet.call("chmod", folder, mode | 0o700)
        for path, data in self.list_files(folder).items():
            self.plain.chmod(self.mount, path, data, mode)
            self.puppet.call("chmod", path, mode)

    def touch_all(self, folder: str, times: tuple[int, int] | None) -> None:
        self.tell(f"touches the files in {folder}, with {times or 'the present time'}")
        for path in self.list_files(folder):
            self.plain.touch(self.mount, path)
            self.puppet.call("utime", path, times)

    # Logs

    def open_log(self, path: str) -> File:
        self.tell(f"opens >>{path}")
        return self._open(path, APPEND)

    def append(self, file: File, text: str) -> None:
        line = f"{self.mount.name} {text}\n".encode()
        self.tell(f"appends {line!r} to {file.path}")
        self.puppet.call("write", file.fd, line)
        self.plain.append(self.mount, file.path, line)

    # Databases

    @contextlib.contextmanager
    def _use_database(self, path: str, text: str, row: int | None = None) -> Iterator[None]:
        """A reader may change the files too, because its last close makes a checkpoint."""
        def read_parts() -> list[bytes]:
            return [self.mount.read(path + suffix) or b"" for suffix in ("", *databases.JOURNALS)]

        self.tell(f"{text} {path}")
        before = read_parts()
        yield
        if read_parts() != before:
            self.plain.change_database(self.mount, path, row)

    @contextlib.contextmanager
    def connect(self, path: str) -> Iterator[None]:
        """SQLite opens the database for the first statement in this block."""
        self.mount.open_files += 1
        yield
        with self._use_database(path, "closes"):
            self.puppet.call("disconnect")
        self.mount.open_files -= 1

    def insert(self, path: str, journal_mode: str, row: int) -> None:
        with self._use_database(path, f"inserts the row {row}, in the mode {journal_mode}, into", row):
            self.puppet.call("transact", path, journal_mode, row)

    def select(self, path: str) -> None:
        with self._use_database(path, "selects from"):
            self.puppet.call("select", path)

    def _fill_slots(self, path: str, rows: list[int]) -> None:
        file = self._open(path, os.O_RDWR)
        for row in rows:
            self.puppet.call("pwrite", file.fd, databases.SLOT.pack(row), row * databases.SLOT.size)
        self.close(file)

    def fill_slot(self, path: str, row: int) -> None:
        with self._use_database(path, f"writes the row {row} into", row):
            self._fill_slots(path, [row])

    def log_row(self, path: str, row: int) -> None:
        with self._use_database(path, f"appends the row {row} to the log of", row):
            file = self._open(path + ".wal", APPEND)
            self.puppet.call("write", file.fd, databases.SLOT.pack(row))
            self.close(file)

    def checkpoint(self, path: str) -> None:
        with self._use_database(path, "makes a checkpoint of"):
            self._fill_slots(path, databases.unpack(self.mount.read(path + ".wal")))
            self.puppet.call("remove", path + ".wal")
