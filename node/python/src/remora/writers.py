"""File objects for writing.

A new file (modes w and x) is collected in a temporary file and enters the view when it is closed. A file that is
modified in place (modes a and r+) is written to the view directly.

A writer is a stack of layers: text, compression, binary. It ends exactly once, in one of two ways:

    closed      by close(), by the end of a `with` block, or when the last reference is dropped
    abandoned   when a `with` block raises, or when buffered data cannot be written

The binary layer reports the outcome to its Destination. A forked child that drops an inherited file leaves it to the
parent.
"""

from __future__ import annotations

import contextlib
import errno
import gc
import io
import logging
import os
import sys
import threading
import weakref
from collections.abc import Iterator
from typing import Any, NamedTuple

from .staging import Staged
from .streams import CHUNK, Modified, reader_of, size_of
from .view import View
from .wrappers import CLOSER, close_for_finalizer, wrappers_of

_log = logging.getLogger("remora")

# The destinations of open files. Without this reference, the garbage collector would close the view of a dropped file
# before it closes the file.
_in_use: set[Destination] = set()


class Mode(NamedTuple):
    """A mode of `open`."""

    letter: str  # r, w, x or a
    updates: bool
    binary: bool

    @classmethod
    def parse(cls, mode: str) -> Mode:
        letter = mode.replace("b", "").replace("t", "").replace("+", "")
        if letter not in ("r", "w", "x", "a") or ("b" in mode and "t" in mode) or len(set(mode)) != len(mode):
            raise ValueError(f"invalid mode: {mode!r}")
        return cls(letter, "+" in mode, "b" in mode)

    @property
    def writes(self) -> bool:
        return self.letter != "r" or self.updates

    @property
    def in_place(self) -> bool:
        return self.letter in "ar"


class Destination:
    """A path that a writer writes to. The result is a draft in the view; subclasses also commit it."""

    def __init__(self, view: View, path: str, mode: Mode) -> None:
        self.view = view
        self.mode = mode
        self.pid = os.getpid()
        with view.probe() as probe:
            probe.require_writable()
            # A new file replaces a symbolic link, as it replaces any other file.
            self.path, self.entry = probe.locate(path, follow=mode.in_place)

    def __str__(self) -> str:
        return f"remora://{self.view.options['volume']}/{self.path}"

    @property
    def keeps_writes(self) -> bool:
        """Whether the data remains if the file is abandoned."""
        return self.mode.in_place

    def put(self, descriptor: int | None = None) -> None:
        """Creates the file with the data of a descriptor, or empty, and creates its parent directories."""
        descriptors = [] if descriptor is None else [descriptor]
        entry = {"path": self.path, "kind": "file", "mode": 0o644, "fd" if descriptors else "size": 0}
        replace = self.mode.letter == "w"
        if self.mode.letter == "x":
            self.refresh()  # Another writer may have created the file since it was opened.
        self.view.call("fs.put", descriptors, writes=True, entries=[entry], parents=True, replace=replace)
        with self.view.excluding_reloads():
            for file in list(self.view.files):
                file.is_stale |= replace and file.name == self.path

    def refresh(self) -> None:
        self.view.refresh()

    def is_wanted(self) -> bool:
        """The writer asks this when it is closed, and abandons the file if the result is False."""
        return True

    def closed(self) -> None:
        """All data is in the view."""

    def abandoned(self, failed: bool) -> None:
        """The file is incomplete. With `failed`, the program wanted the file, but closing it failed."""

    def end(self, commits: bool) -> None:
        raise io.UnsupportedOperation("only a file that fsspec has opened has its own commit; call Volume.commit()")


def warn_if_silent(kind: type[BaseException], what: object) -> None:
    """Warns if a block has ended with one of the exceptions for which Python prints no traceback."""
    if issubclass(kind, (SystemExit, GeneratorExit)):
        _log.warning("%s is discarded: %s ended its `with` block; leave the block first", what, kind.__name__)


def wait_for_dropped_files() -> None:
    """Waits until the files that the garbage collector is closing are in their views."""
    for thread in threading.enumerate():
        if thread.name == CLOSER and thread.is_alive():
            thread.join()


def open_paths(view: View) -> list[str]:
    """Returns the paths that this process has open for writing in a view."""
    return sorted(one.path for one in _in_use.copy() if one.view is view and one.pid == os.getpid())


def force_close(file: weakref.ref[Any]) -> None:
    """Closes a file that the program has left open, after the program's wrappers. If a wrapper fails, the file is
    abandoned. UnknownWrapper leaves the file open."""
    wrappers = wrappers_of(file)
    layer = file()
    if layer is None:
        return
    with layer:
        layer.binary.ignores_close = True  # Some wrappers close the file even if they could not write their data.
        try:
            for reference in wrappers:
                if (wrapper := reference()) is not None:
                    wrapper.close()
        finally:
            layer.binary.ignores_close = False


class _Collection:
    """The garbage collector finalizes the objects of a cycle in any order. A file in a cycle is therefore closed at
    the end of the collection, when the finalizers of the program's wrappers have written their data."""

    def __init__(self) -> None:
        self.thread: int | None = None
        self.dropped: list[_Layer] = []
        self._current_thread = threading.get_ident  # The last collections run after the modules have been cleared.

    def __call__(self, phase: str, _details: Any) -> None:
        self.thread = self._current_thread() if phase == "start" else None
        while self.dropped:
            file = self.dropped.pop()
            try:
                close_for_finalizer(file.close)
            except Exception:
                _log.exception("%s is not published", file.binary.destination)


_collection: Any = _Collection()


class _Layer:
    """The behavior that all layers share."""

    binary: BinaryWriter
    closed: bool
    is_outermost = True

    def close(self) -> None:
        raise NotImplementedError

    def commit(self) -> None:
        """Publishes a file that fsspec has opened with autocommit=False."""
        self.binary.destination.end(True)

    def discard(self) -> None:
        self.binary.destination.end(False)

    def abandon(self) -> None:
        """Closes the file without creating it."""
        self.binary.is_abandoned = True
        with contextlib.suppress(OSError):  # It would hide the reason for abandoning the file.
            self.close()

    def disown(self) -> None:
        """Closes the file without flushing it or sending a request, for a forked child or an exiting interpreter."""
        self.binary.raw.close()

    def __exit__(self, kind: Any, *_problem: Any) -> None:
        if kind is None:
            self.close()
        else:
            if not self.closed and not self.binary.destination.keeps_writes and self.binary.pid == os.getpid():
                warn_if_silent(kind, self.binary.destination)
            self.abandon()

    def __del__(self) -> None:
        # The garbage collector finalizes the objects of a cycle in any order. If an inner layer closed itself, the
        # file would lack the data that the outer layers have buffered.
        if not self.is_outermost or not hasattr(self, "binary") or self.closed:
            return
        if self.binary.pid != os.getpid() or sys.is_finalizing():
            self.disown()
        elif _collection.thread == threading.get_ident():
            _collection.dropped.append(self)
        else:
            close_for_finalizer(self.close)


class BinaryWriter(_Layer, io.BufferedRandom):  # type: ignore[misc]  # `closed` is a property there
    def __init__(self, destination: Destination) -> None:
        mode = destination.mode
        if mode.in_place:
            raw = Modified(destination.view, destination.path, mode.letter == "a")
            io.BufferedRandom.__init__(self, raw, CHUNK)
        else:
            io.BufferedRandom.__init__(self, Staged(destination.view, destination.path))
        self.destination = destination
        self.pid = os.getpid()
        self.is_abandoned = False
        self.ignores_close = False
        _in_use.add(destination)
        if _collection not in gc.callbacks:
            gc.callbacks.append(_collection)

    @property
    def binary(self) -> BinaryWriter:  # type: ignore[override]  # An attribute would be a reference cycle.
        if not hasattr(self, "pid"):
            raise AttributeError("binary")
        return self

    @property
    def mode(self) -> str:
        return f"{self.destination.mode.letter}b{'+' if self.destination.mode.updates else ''}"

    @property
    def size(self) -> int:
        self.flush()
        return size_of(self.raw)

    def close(self) -> None:
        if self.closed or self.ignores_close:
            return
        _in_use.discard(self.destination)
        is_wanted = not self.is_abandoned and self.destination.is_wanted()
        try:
            if is_wanted:
                self._store()
            else:
                io.BufferedRandom.close(self)
        except BaseException:
            self.raw.close()
            self._give_up(failed=is_wanted)
            raise
        if is_wanted:
            self.destination.closed()
        else:
            self._give_up(failed=False)

    def _give_up(self, failed: bool) -> None:
        if isinstance(self.raw, Staged):
            self.raw.withdraw()
        self.destination.abandoned(failed=failed)

    def _store(self) -> None:
        if self.destination.mode.in_place:
            io.BufferedRandom.close(self)
            return
        reader = reader_of(self.fileno())
        try:
            io.BufferedRandom.close(self)
            self.destination.put(reader)
        finally:
            os.close(reader)


class CompressingWriter(_Layer, io.BufferedIOBase):
    """Wraps a compressor such as GzipFile, which does not close the file below it."""

    def __init__(self, below: BinaryWriter, compressor: Any) -> None:
        self._compressor = compressor
        self.binary = below
        below.is_outermost = False

    @property
    def closed(self) -> bool:  # type: ignore[override]
        return self.binary.closed

    def writable(self) -> bool:
        return True

    def write(self, data: Any) -> int:
        return int(self._compressor.write(data))

    def tell(self) -> int:
        return int(self._compressor.tell())

    def flush(self) -> None:
        self._compressor.flush()

    def close(self) -> None:
        if not self.closed:
            with self.binary:
                self._compressor.close()


class TextWriter(_Layer, io.TextIOWrapper):  # type: ignore[misc]  # `closed` is a property there
    def __init__(self, below: BinaryWriter | CompressingWriter, **options: Any) -> None:
        io.TextIOWrapper.__init__(self, below, **options)  # type: ignore[arg-type]
        self.binary = below.binary
        below.is_outermost = False

    def close(self) -> None:
        if not self.closed:
            with self.buffer:
                self.flush()

    def detach(self) -> Any:
        below: Any = io.TextIOWrapper.detach(self)
        self.is_outermost, below.is_outermost = False, True
        return below


def open_writer(destination: Destination) -> BinaryWriter:
    """Raises the same errors as Python's `open`."""
    letter, entry, number = destination.mode.letter, destination.entry, 0
    if entry is None and letter == "r":
        number = errno.ENOENT
    elif entry is not None and letter == "x":
        number = errno.EEXIST
    elif entry is not None and entry["kind"] == "directory":
        number = errno.EISDIR
    if number != 0:
        raise OSError(number, os.strerror(number), destination.path)
    if entry is None and letter == "a":
        with contextlib.suppress(FileExistsError):  # Another thread has just created it.
            destination.put()
    return BinaryWriter(destination)


@contextlib.contextmanager
def abandoning(file: BinaryWriter | CompressingWriter) -> Iterator[None]:
    """Surrounds the construction of a further layer. An unknown encoding must not leave an empty file behind."""
    try:
        yield
    except BaseException:
        file.abandon()
        raise
