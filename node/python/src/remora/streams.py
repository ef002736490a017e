"""Unbuffered access to the files of a volume, and the file objects for reading. writers.py has those for writing.

A file that is only read is a descriptor of the node's own copy, so mmap, numpy.memmap and safetensors use it without a
copy. A file that is modified in place, or only partly cached, is accessed through requests to the node.
"""

from __future__ import annotations

import contextlib
import errno
import io
import os
import tempfile
import weakref
from collections.abc import Iterator
from typing import Any

from .connection import Connection
from .errors import Error, Invalid
from .view import View, outlast_reopening

CHUNK = 1 << 20  # The maximum size of one read or write request.
_TAIL = 4096  # The number of bytes by which a log is recognized after another writer has appended to it.


def open_unnamed(in_memory: bool) -> int:
    """Creates a temporary file. On disk, large data takes no memory, but it may be stored unencrypted."""
    if in_memory and hasattr(os, "memfd_create"):
        return os.memfd_create("remora")
    descriptor, name = tempfile.mkstemp(prefix="remora-", dir="/dev/shm" if in_memory else None)
    os.unlink(name)
    return descriptor


def reader_of(descriptor: int) -> int:
    """Reopens a file read-only. The node reads a file fastest if no process has it open for writing."""
    return os.open(f"/proc/self/fd/{descriptor}", os.O_RDONLY | os.O_CLOEXEC)


def open_local(view: View, path: str, if_ready: bool = False) -> io.FileIO:
    """Fetches a whole file and opens the node's copy. Its `name` is a local path while the file is open."""
    result, descriptor = view.call("fs.open", path=path, if_ready=if_ready)
    if descriptor < 0:  # The node stores a small file inline.
        descriptor = open_unnamed(in_memory=True)
        os.write(descriptor, result["data"])
        os.lseek(descriptor, 0, os.SEEK_SET)
    file = io.FileIO(descriptor, "rb")
    file.name = f"/proc/self/fd/{descriptor}"
    return file


class InPlace(io.RawIOBase):
    """A file that is read and written on the node. Only the parts that are read are fetched from other nodes."""

    def __init__(self, view: View, path: str, can_write: bool, append: bool = False) -> None:
        super().__init__()
        self.name = path
        self._view = view
        self._can_write = can_write
        self._append = append
        self._at = self.size if append else 0

    def readable(self) -> bool:
        return True

    def writable(self) -> bool:
        return self._can_write

    def seekable(self) -> bool:
        return True

    @property
    def size(self) -> int:
        return int(self._view.call("fs.stat", path=self.name, follow=True)[0]["size"])

    def seek(self, offset: int, whence: int = os.SEEK_SET) -> int:
        start = {os.SEEK_SET: 0, os.SEEK_CUR: self._at}.get(whence)
        at = offset + (self.size if start is None else start)
        if at < 0:
            raise Invalid(f"{self.name}: cannot seek to a position before the start of the file")
        self._at = at
        return at

    def tell(self) -> int:
        return self._at

    def readinto(self, buffer: Any) -> int:
        return self._read_into(buffer, path=self.name)

    def _read_into(self, buffer: Any, **file: Any) -> int:
        memory = memoryview(buffer).cast("B")
        result, _ = self._view.call("fs.read", **file, offset=self._at, length=min(len(memory), CHUNK))
        data = result["data"]
        memory[: len(data)] = data
        self._at += len(data)
        return len(data)

    def readall(self) -> bytes:
        """The inherited method would send one request per 8 KiB."""
        return b"".join(iter(lambda: self.read(CHUNK) or b"", b""))

    def write(self, data: Any) -> int:
        piece = bytes(memoryview(data).cast("B")[:CHUNK])
        if self._append:
            self._at = self.size
        self._view.call("fs.write", writes=True, path=self.name, offset=self._at, data=piece, append=self._append)
        self._at += len(piece)
        return len(piece)

    def truncate(self, size: int | None = None) -> int:
        size = self._at if size is None else size
        self._view.call("fs.set", writes=True, path=self.name, size=size)
        return size


class Held(InPlace):
    """A file that is only read, in parts. The node keeps it open, so it keeps its version and its data through reloads and
    the expiry of history."""

    def __init__(self, view: View, path: str, trust_disk: bool = False) -> None:
        super().__init__(view, path, False)
        self._trust_disk = trust_disk
        self._connection: Connection | None = None
        self._view_id = b""
        self._entry: dict[str, Any] = {}  # It is empty if the file has no handle.
        self._forgetter: Any = None
        outlast_reopening(self._hold)

    def _hold(self) -> None:
        """Opens the file again after a fork or a restart of the node."""
        connection, view_id = self._view.attach()
        if view_id == self._view_id:
            return
        entry = self._view.call("fs.hold", path=self.name)[0]
        if self._entry and entry.get("content") != self._entry["content"]:
            if "handle" in entry:
                connection.forget_file(entry["handle"])
            raise Error(errno.ESTALE, f"{self.name} was changed while the node restarted; open it again")
        self._view_id = view_id
        if "handle" in entry:
            if self._forgetter is not None:
                self._forgetter.detach()
            self._connection, self._entry = connection, entry
            self._forgetter = weakref.finalize(self, connection.forget_file, entry["handle"])
            self._forgetter.atexit = False

    @property
    def size(self) -> int:
        return int(self._entry["size"]) if self._entry else super().size

    def readinto(self, buffer: Any) -> int:
        return outlast_reopening(lambda: self._read_held(buffer))

    def _read_held(self, buffer: Any) -> int:
        self._hold()
        return self._read_into(buffer, **self.read_params())

    def read_params(self) -> dict[str, Any]:
        """The parameters by which fs.read names this file."""
        if not self._entry:
            return {"path": self.name}
        return {"path": self._entry["path"], "handle": self._entry["handle"], "trust_disk": self._trust_disk}

    def close(self) -> None:
        """The garbage collector may call this within another request, so the release is not awaited."""
        if self._connection is not None and self._forgetter.alive:
            self._forgetter()
            self._connection.send_forgotten()
        super().close()


class Modified(InPlace):
    """A file that is open for writing in place.

    Requests address a path, and a reload can put another writer's file there. This object is then stale, and every
    access fails. A file with uncommitted writes never becomes stale by a reload: the view keeps the draft, and the
    commit reports the conflict."""

    def __init__(self, view: View, path: str, append: bool) -> None:
        self.is_stale = False
        self.must_verify = False
        self._version: tuple[Any, ...] = ()
        self._tail: bytes | None = None
        with view.excluding_reloads():
            self._view_id = view.attach()[1]
            super().__init__(view, path, True, append)
            self._version = self._current_version()
            view.files.add(self)

    def __del__(self) -> None:
        """The layer above closes this file."""

    def close(self) -> None:
        with self._view.excluding_reloads():
            self._view.files.discard(self)
        super().close()

    def _current_version(self) -> tuple[Any, ...]:
        """The stamp is not part of the version, because a commit of this file's own writes changes it."""
        try:
            entry = self._view.call("fs.stat", path=self.name)[0]
        except (FileNotFoundError, NotADirectoryError):
            return ()
        return (entry["size"], entry["mtime_ns"]) if entry["kind"] == "file" else ()

    def _read_tail(self) -> bytes:
        start = max(0, self._version[0] - _TAIL)
        result, _ = self._view.call("fs.read", path=self.name, offset=start, length=self._version[0] - start)
        return bytes(result["data"])

    def remember_version(self) -> None:
        self._verify()
        if not self.is_stale:
            version = self._current_version()
            if version != self._version:
                self._version, self._tail = version, None
            if self._append and version and self._tail is None:
                with contextlib.suppress(OSError):  # The reload does not depend on this file's data.
                    self._tail = self._read_tail()

    def _verify(self) -> None:
        view_id = self._view.attach()[1]  # A restart of the node or a fork opens a new view of the latest commit.
        if not self.is_stale and (self.must_verify or view_id != self._view_id):
            version = self._current_version()
            if version != self._version:
                self.is_stale = not version or self._tail is None or self._tail != self._read_tail()
        self.must_verify, self._view_id = False, view_id

    @contextlib.contextmanager
    def _accessing(self) -> Iterator[None]:
        with self._view.excluding_reloads():
            self._verify()
            if self.is_stale:
                raise Error(errno.ESTALE, f"{self.name} was changed or replaced while it was open; open it again")
            yield

    @property
    def size(self) -> int:
        with self._accessing():
            return super().size

    def readinto(self, buffer: Any) -> int:
        with self._accessing():
            return super().readinto(buffer)

    def write(self, data: Any) -> int:
        with self._accessing():
            return super().write(data)

    def truncate(self, size: int | None = None) -> int:
        with self._accessing():
            return super().truncate(size)


def size_of(raw: Any) -> int:
    return raw.size if isinstance(raw, InPlace) else os.fstat(raw.fileno()).st_size


class Reader(io.BufferedReader):
    """A binary file for reading, with the `size` attribute that users of fsspec expect."""

    def __init__(self, raw: io.RawIOBase) -> None:
        super().__init__(raw, CHUNK if isinstance(raw, InPlace) else io.DEFAULT_BUFFER_SIZE)

    @property
    def size(self) -> int:
        return size_of(self.raw)


def open_complete(view: View, path: str) -> io.RawIOBase:
    """Opens a file that is on the node. A descriptor may need a pass over all data first, which a read of a footer must not await."""
    try:
        return open_local(view, path, if_ready=True)
    except OSError as problem:
        if problem.errno != errno.EBUSY:
            raise
    return Held(view, path, trust_disk=True)


def open_reader(view: View, path: str, whole: bool) -> Reader:
    """With `whole` the file is fetched first. Otherwise it is fetched on demand."""
    return Reader(open_local(view, path) if whole else Held(view, path))
