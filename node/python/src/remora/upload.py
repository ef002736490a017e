"""Uploads many files as one commit."""

from __future__ import annotations

import io
import os
import resource
import stat
from collections import deque
from collections.abc import Iterator
from pathlib import PurePosixPath
from types import TracebackType
from typing import IO, Any, Callable, Union

from .connection import Call, Connection
from .errors import Conflict, Invalid
from .staging import spool
from .streams import CHUNK, open_unnamed, reader_of
from .twin import Call as Twin
from .view import View
from .wire import DESCRIPTORS_MAX

INLINE_MAX = 64 << 10  # a smaller file goes as words, which costs less than a descriptor
_GROUP_BYTES = 2 << 20  # of one message, which may have 4 MiB
_GROUP_ENTRIES = 1000
_GROUPS_UNDER_WAY = 4  # the node syncs one while it reads the next

Source = Union[str, "os.PathLike[str]", IO[bytes]]


class Sender:
    """Puts entries into a view, with several requests in flight."""

    def __init__(self, view: View, replace: bool) -> None:
        self._view = view
        self._replace = replace
        self._entries: list[dict[str, Any]] = []
        self._descriptors: list[int] = []
        self._bytes = 0
        self._sent: deque[tuple[Connection, Call]] = deque()

        # The kernel also counts the descriptors that the node has not received yet against the process's limit.
        share = resource.getrlimit(resource.RLIMIT_NOFILE)[0] // (2 * _GROUPS_UNDER_WAY)
        self._descriptors_max = max(1, min(DESCRIPTORS_MAX, share))

    def add_bytes(self, entry: dict[str, Any], data: memoryview) -> None:
        if data.nbytes <= CHUNK:
            self.add({**entry, "data": bytes(data)})
            return

        with open(open_unnamed(self._view.requires_encryption()), "wb") as copy:
            copy.write(data)
            descriptor = reader_of(copy.fileno())
        self.add(entry, descriptor)

    def add_file(self, entry: dict[str, Any], file: io.BufferedReader) -> None:
        """Unlike a descriptor in `add`, the file may change meanwhile, as the log of a running job does."""
        begun = file.read(CHUNK + 1)
        if len(begun) <= CHUNK:
            self.add({**entry, "data": begun})
            return

        try:
            self._view.call("fs.put", [file.fileno()], writes=True, entries=[{**entry, "fd": 0}], parents=True,
                            replace=self._replace)
        except Conflict:
            self.add_stream(entry, begun, file)

    def add_stream(self, entry: dict[str, Any], begun: bytes, source: IO[bytes]) -> None:
        self.add(entry, spool(self._view, entry["path"], begun, source))

    def add(self, entry: dict[str, Any], descriptor: int = -1) -> None:
        """Takes ownership of the descriptor."""
        if descriptor >= 0:
            entry["fd"] = len(self._descriptors)
            self._descriptors.append(descriptor)
        self._entries.append(entry)
        self._bytes += len(entry.get("data", b"")) + len(entry["path"]) + 100
        if (
            len(self._descriptors) == self._descriptors_max
            or self._bytes > _GROUP_BYTES
            or len(self._entries) == _GROUP_ENTRIES
        ):
            self._send()

    def _send(self) -> None:
        connection, view = self._view.attach()
        self._view.count_write()
        params = {"view": view, "entries": self._entries, "parents": True, "replace": self._replace}
        try:
            self._sent.append((connection, connection.begin("fs.put", params, self._descriptors)))
        finally:
            self._drop()
        while len(self._sent) >= _GROUPS_UNDER_WAY:
            self._end_oldest()

    def _end_oldest(self) -> None:
        connection, call = self._sent.popleft()
        connection.end(call)

    def _drop(self) -> None:
        for descriptor in self._descriptors:
            os.close(descriptor)
        self._entries, self._descriptors, self._bytes = [], [], 0

    def make_directory(self, path: str) -> None:
        """Unlike an entry, this keeps the attributes of an existing directory."""
        self.finish()
        self._view.call("fs.mkdir", writes=True, path=path, parents=True)

    def restore_mtimes(self, directories: list[dict[str, Any]]) -> None:
        """Puts these entries once more, after all the files that change their mtimes."""
        if directories:
            self.finish()
        for entry in directories:
            self.add(entry)

    def finish(self) -> None:
        if self._entries:
            self._send()
        while self._sent:
            self._end_oldest()

    def abandon(self) -> None:
        self._drop()
        while self._sent:
            connection, call = self._sent.pop()
            connection.ignore(call)


def _attributes(status: os.stat_result) -> dict[str, Any]:
    mtime_ns = max(-(2**63), min(status.st_mtime_ns, 2**63 - 1))  # A volume stores the years 1677 to 2262.
    attributes = {"mode": stat.S_IMODE(status.st_mode), "mtime_ns": mtime_ns}
    if os.geteuid() == 0:  # others cannot keep owners either
        attributes.update(uid=status.st_uid, gid=status.st_gid)
    return attributes


def _send_path(sender: Sender, local: str, remote: str, mode: int | None, follow: bool) -> None:
    status = os.stat(local, follow_symlinks=follow)
    entry: dict[str, Any] = {"path": remote, **_attributes(status)}
    if mode is not None:
        entry["mode"] = mode
    if stat.S_ISLNK(status.st_mode):
        sender.add({**entry, "kind": "symlink", "target": os.readlink(local)})
        return
    if not stat.S_ISREG(status.st_mode):
        raise Invalid(f"{local} is neither a file nor a directory; `remora put` takes special files, too")
    entry["kind"] = "file"
    file = os.open(local, os.O_RDONLY | os.O_CLOEXEC)
    if status.st_size <= INLINE_MAX:
        data = os.read(file, INLINE_MAX + 1)
        after = os.fstat(file)
        if (after.st_mtime_ns, after.st_size) == (status.st_mtime_ns, len(data)):
            os.close(file)
            sender.add({**entry, "data": data})
            return
    sender.add(entry, file)  # the node takes care that it has not changed meanwhile


def _is_seekable(source: IO[bytes]) -> bool:
    """In older versions of Python, mmap and SpooledTemporaryFile have no `seekable`."""
    return source.seekable() if hasattr(source, "seekable") else hasattr(source, "seek")


def _send_stream(sender: Sender, source: IO[bytes], remote: str, mode: int | None) -> None:
    """Uploads from the current position, or from the start if the position is the end: a buffer that has just been
    written is positioned there. Small data is sent inline, and larger data through a temporary file."""
    entry: dict[str, Any] = {"path": remote, "kind": "file", "mode": 0o644 if mode is None else mode}
    data = source.read(INLINE_MAX + 1)
    if not data and _is_seekable(source):
        source.seek(0)
        data = source.read(INLINE_MAX + 1)
    while len(data) <= INLINE_MAX:  # A pipe can return less than was requested.
        more = data and source.read(INLINE_MAX + 1 - len(data))
        if not more:
            sender.add({**entry, "data": data})
            return
        data += more
    sender.add_stream(entry, data, source)


def _leads_out(directory: str, path: str) -> bool:
    """Whether a link would refer to another file, or to none, in a copy of the directory."""
    target = os.readlink(os.path.join(directory, path))
    beside = os.path.normpath(os.path.join(os.path.dirname(path), target))
    inside = os.path.realpath(directory) + "/"
    return beside.startswith(("/", "../")) or not os.path.realpath(os.path.join(directory, path)).startswith(inside)


def _walk(directory: str, recursive: bool) -> Iterator[tuple[str, bool]]:
    """Yields the relative path of each entry of a directory, and whether the entry is a directory."""
    waiting = [""]
    while waiting:
        below = waiting.pop()
        with os.scandir(os.path.join(directory, below)) as entries:
            for entry in sorted(entries, key=lambda one: one.name):
                path = os.path.join(below, entry.name)
                is_directory = entry.is_dir(follow_symlinks=False)
                if is_directory and recursive:
                    waiting.append(path)
                if recursive or not is_directory:
                    yield path, is_directory


class BatchUpload:
    """The context manager that `Volume.batch_upload` returns. The block names the files, and its end uploads and
    commits them. If the block raises or a file cannot be read, the volume does not change."""

    def __init__(self, open_view: Callable[[], View], force: bool, **commit_params: Any) -> None:
        self._open_view = open_view
        self._commit_params = commit_params
        self._force = force
        self._steps: list[Callable[[Sender], None]] = []
        self._has_ended = False

    def _add(self, step: Callable[[Sender], None]) -> None:
        if self._has_ended:
            raise Invalid("this batch has ended and uploads nothing more; add files inside its `with` block")
        self._steps.append(step)

    def put_file(self, local_file: Source, remote_path: str | PurePosixPath, mode: int | None = None) -> None:
        """Adds a local path or a binary file object. A file object is read from its current position, or from the
        start if it is seekable and positioned at its end. If the remote path ends with a slash, the name of the
        local path is appended. `mode` defaults to the mode of the local path, or 0o644 for a file object."""
        remote = str(remote_path)
        mode = None if mode is None else stat.S_IMODE(mode)
        if isinstance(local_file, (str, os.PathLike)):
            local = os.fspath(local_file)
            if os.path.isdir(local):
                raise IsADirectoryError(21, os.strerror(21), local)
            if remote.endswith("/"):
                remote += os.path.basename(local)
            self._add(lambda sender: _send_path(sender, local, remote, mode, True))
        else:
            source = local_file
            self._add(lambda sender: _send_stream(sender, source, remote, mode))

    def put_directory(
        self, local_path: str | os.PathLike[str], remote_path: str | PurePosixPath, recursive: bool = True
    ) -> None:
        """Adds the entries of a local directory to the remote directory, which is created if it is missing. A
        symbolic link to a file outside the directory is uploaded as that file, so a snapshot in Hugging Face's cache
        can be passed directly. All other links stay links."""
        local, remote = os.fspath(local_path), str(remote_path).rstrip("/")
        if not os.path.isdir(local):
            raise NotADirectoryError(20, os.strerror(20), local)

        def send(sender: Sender) -> None:
            is_empty = True
            directories = []
            for path, is_directory in _walk(local, recursive):
                is_empty = False
                source, target = os.path.join(local, path), f"{remote}/{path}"
                if is_directory:
                    directories.append({"path": target, "kind": "directory", **_attributes(os.stat(source))})
                    sender.add(directories[-1])
                else:
                    follow = os.path.islink(source) and os.path.isfile(source) and _leads_out(local, path)
                    _send_path(sender, source, target, None, follow)
            if is_empty:
                sender.make_directory(remote)
            sender.restore_mtimes(directories)

        self._add(send)

    def _upload(self) -> None:
        view = self._open_view()
        sender = Sender(view, self._force)
        try:
            view.require_writable()
            for step in self._steps:
                step(sender)
            sender.finish()
            view.commit(**self._commit_params)
        finally:
            sender.abandon()
            view.close()

    def __enter__(self) -> BatchUpload:
        self._has_ended = False
        return self

    def __exit__(
        self, kind: type[BaseException] | None, _problem: BaseException | None, _trace: TracebackType | None
    ) -> None:
        self._has_ended = True
        if kind is None:
            self._upload()

    async def __aenter__(self) -> BatchUpload:
        self._has_ended = False
        return self

    async def __aexit__(
        self, kind: type[BaseException] | None, _problem: BaseException | None, _trace: TracebackType | None
    ) -> None:
        self._has_ended = True
        if kind is None:
            await Twin(self._upload).aio()
