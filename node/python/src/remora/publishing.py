"""Commits the files that are written through fsspec: each file when it is closed, or all files of a transaction."""

from __future__ import annotations

import contextlib
import errno
import inspect
import itertools
import logging
import os
import posixpath
import sys
import weakref
from collections.abc import Iterable, Iterator
from types import FrameType
from typing import Any

from fsspec.core import OpenFile  # type: ignore
from fsspec.transaction import Transaction  # type: ignore

from . import ending
from .edits import Edits, Place
from .errors import Conflict, Error
from .view import View
from .wrappers import UnknownWrapper, callers
from .writers import BinaryWriter, Destination, Mode, force_close, open_writer, wait_for_dropped_files, warn_if_silent

_log = logging.getLogger("remora")
_closings = itertools.count(1)


class Publication:
    """Files that are committed together, with one commit per volume. fsspec calls `commit` or `discard`."""

    def __init__(self, socket: str, autocommit: bool) -> None:
        self.edits = Edits(socket)
        self.autocommit = autocommit
        self.files: weakref.WeakSet[Any] = weakref.WeakSet()  # Weak, so that a file is closed when it is dropped.
        self.vacated: set[Place] = set()  # The paths that `move` has freed, and which the volume may still have.
        self.failure = ""  # The reason why the files must not be committed.
        self.pid = os.getpid()
        self.has_ended = False
        _unfinished.add(self)

    def open(self, place: Place, mode: Mode) -> BinaryWriter:
        ending.register(_end_all)
        view = self.edits.view(place.volume)
        _refresh(view)
        file = open_writer(PublishedFile(self, view, place.path, mode))
        self.files.add(file)
        return file

    def _open_files(self, only: PublishedFile | None = None) -> list[weakref.ref[Any]]:
        files = [file for file in self.files if file.is_outermost and not file.closed]
        return [weakref.ref(file) for file in files if only in (None, file.binary.destination)]

    def _close_files(self, only: PublishedFile | None = None) -> None:
        for file in self._open_files(only):
            try:
                force_close(file)
            except UnknownWrapper as reason:
                message = f"{_name(file)} is still open and {reason}, so nothing is published; close the file first"
                raise Error(errno.ECANCELED, message) from None

    def _abandon_files(self, only: PublishedFile | None = None) -> None:
        for reference in self._open_files(only):
            if (file := reference()) is not None:
                file.abandon()

    def commit(self) -> None:
        if self.has_ended:
            return
        self.has_ended = True
        try:
            self._close_files()
            if not self.autocommit:
                wait_for_dropped_files()
            if self.failure:
                raise Error(errno.ECANCELED, f"{self.failure}, so nothing that the transaction wrote is published")
            self._commit_edits()
        finally:
            self.discard()

    def _commit_edits(self) -> None:
        self.edits.commit()

    def discard(self) -> None:
        self.has_ended = True
        _unfinished.discard(self)
        self._abandon_files()
        self.edits.close()

    def file_closed(self, file: PublishedFile) -> None:
        if self.autocommit:
            self.commit()

    def end_file(self, file: PublishedFile, commits: bool) -> None:
        """The program has called `commit` or `discard` on the file."""
        if not commits:
            self.discard()
        elif not self.has_ended:
            self._close_files()
            self.commit()

    def end_at_exit(self, has_crashed: bool) -> None:
        for reference in self._open_files():
            reason = "the program ended before closing it"
            if self.pid == os.getpid() and self.autocommit and not has_crashed:
                try:
                    force_close(reference)
                    continue
                except UnknownWrapper as unknown:
                    reason += f", and {unknown}"
                    if unknown.has_finalizer:
                        _log.warning("%s is published only if a finalizer closes it: %s", _name(reference), reason)
                        continue
            if (file := reference()) is not None:
                if file.binary.pid == os.getpid():
                    _log.warning("%s is not published: %s", _name(reference), reason)
                file.disown()


class SharedPublication(Publication):
    """The files and removals of a transaction. One file can leave it, by its own `commit` or `discard`.

    A view cannot drop one of its drafts. If a draft must not be committed, the other files of its volume are copied to
    a new view."""

    def __init__(self, socket: str) -> None:
        super().__init__(socket, autocommit=False)
        self.written: list[PublishedFile] = []  # The files that have drafts, in the order in which they were closed.
        self._withdrawn: list[PublishedFile] = []  # The files that have left, and whose drafts are still in a view.
        self._moved: set[str] = set()  # The volumes whose views have other changes than written files.
        self.joined: set[str] = set()  # The volumes in which all calls act on the transaction's view.

    def file_closed(self, file: PublishedFile) -> None:
        if self.pid != os.getpid():
            _log.warning("%s belongs to the transaction of the parent process; this process cannot publish it", file)
        self.written.append(file)

    def _open_destinations(self) -> list[PublishedFile]:
        return [file.binary.destination for file in self.files if file.is_outermost and not file.closed]

    def end_file(self, file: PublishedFile, commits: bool) -> None:
        if self.has_ended or self.pid != os.getpid():
            return
        failure = self.failure
        if commits:
            self._close_files(file)
        elif file in self._open_destinations():
            self._abandon_files(file)
            self.failure = failure  # The writes of a file that was modified in place are withdrawn below.
            if file.mode.in_place:
                self.written.append(file)
        if file not in self.written:
            return
        volume = file.place.volume
        files = [*self.written, *self._withdrawn, *self._open_destinations()]
        if not failure and volume not in self._moved and [one for one in files if one.view is file.view] == [file]:
            if commits:
                self.edits.commit(only=volume)
            self.edits.drop(volume)
        else:
            if commits:
                if file.mode.in_place or file.place in [one.place for one in files if one is not file]:
                    return  # A copy would not be this file's own change. The end of the transaction commits it.
                with Edits(self.edits.socket) as alone:
                    alone.adopt(self.edits, file.place)
            self._withdrawn.append(file)
        self.written.remove(file)

    def _commit_edits(self) -> None:
        with Edits(self.edits.socket) as copies:
            for volume, gone in {file.place.volume: file for file in self._withdrawn}.items():
                kept = {file.place: file for file in self.written if file.place.volume == volume}
                is_mixed = any(kept.get(file.place, file).closed_at < file.closed_at for file in self._withdrawn)
                if is_mixed or volume in self._moved or any(file.mode.in_place for file in kept.values()):
                    raise Error(
                        errno.ECANCELED,
                        f"{gone} was committed or discarded alone, but cannot be separated from the other changes, "
                        "so they are not published; write that file outside the transaction",
                    )
                for place in kept:
                    copies.adopt(self.edits, place)
                self.edits.drop(volume)
            self.edits.commit()

    def discard(self) -> None:
        super().discard()
        self.written, self._withdrawn = [], []

    def view(self, volume: str) -> View:
        """Returns the latest commit with the transaction's changes on top."""
        view = self.edits.view(volume)
        _refresh(view)
        return view

    @contextlib.contextmanager
    def joining(self, volumes: Iterable[str]) -> Iterator[Edits]:
        """Makes one call part of the transaction. The later calls in these volumes must see its result, so they join too."""
        for volume in volumes:
            self.view(volume)
            self.joined.add(volume)
            self._moved.add(volume)

        edits = self.edits.for_one_call()
        try:
            yield edits
        finally:
            self.vacated |= edits.sources

    def places(self) -> list[Place]:
        """Returns the paths of the transaction's files."""
        return [file.place for file in (*self.written, *self._open_destinations())]

    def files_at(self, place: Place) -> list[PublishedFile]:
        """Returns the transaction's files at or below a path."""
        files = [*self.written, *self._open_destinations()]
        files = [file for file in files if file.place.path.startswith(place.path)]  # This test is the cheaper one.
        return [file for file in files if place == file.place or place in file.place.parents()]

    def move(self, source: Place, target: Place, into: bool) -> None:
        """Renames a path inside the transaction. With `into`, or if it is a directory, the target is the new parent."""
        entry = self.edits.view(target.volume).locate(target.path, follow=True)[1]
        if source != target and (into or (entry is not None and entry["kind"] == "directory")):
            target = Place(target.volume, posixpath.join(target.path, posixpath.basename(source.path)))
        files = self.files_at(source)
        if still_open := {*files, *self.files_at(target)}.intersection(self._open_destinations()):
            raise Conflict(errno.EBUSY, f"cannot move {source}: {still_open.pop()} is still open; close it first")
        if source != target:
            self.edits.rename(source, target)
            self._moved.add(source.volume)
            self.vacated.add(source)
            for file in files:
                file.path = target.path + file.path[len(source.path) :]


def _name(reference: weakref.ref[Any]) -> str:
    file = reference()
    return "a file" if file is None else str(file.binary.destination)


def _refresh(view: View) -> None:
    """A view with a file that is open for modification keeps its snapshot, so that the file does not become stale."""
    if not view.files:
        view.refresh()


_unfinished: weakref.WeakSet[Publication] = weakref.WeakSet()


def _end_all(has_crashed: bool) -> None:
    with contextlib.ExitStack() as each:  # One failure does not stop the others.
        for publication in list(_unfinished):
            each.callback(publication.end_at_exit, has_crashed)


def _exception_passed_to(frame: FrameType) -> type[BaseException] | None:
    """Returns the class of the exception that an `__exit__` method was called with. If the frame does not show its
    arguments, any exception that is being handled counts."""
    names = inspect.getargvalues(frame)
    arguments = [names.locals[name] for name in names.args[1:2] if name in names.locals]
    arguments += names.locals.get(names.varargs or "", ())
    if arguments:
        return arguments[0]  # type: ignore[no-any-return]
    kind = sys.exc_info()[0]
    if kind is not None:
        _log.warning("a file of fsspec.open is discarded, because it was closed while %s was handled", kind.__name__)
    return kind


class PublishedFile(Destination):
    """A file of a Publication."""

    def __init__(self, publication: Publication, view: View, path: str, mode: Mode) -> None:
        super().__init__(view, path, mode)
        self.publication = publication
        self.closed_at = 0  # Orders the files by the time at which they were closed.

    @property
    def place(self) -> Place:
        return Place(self.view.options["volume"], self.path)

    @property
    def keeps_writes(self) -> bool:
        return False

    def refresh(self) -> None:
        _refresh(self.view)

    def put(self, descriptor: int | None = None) -> None:
        if self.mode.letter == "w":
            self.refresh()  # The file replaces the version that is the latest when it is closed.
        super().put(descriptor)
        if self.mode.letter == "x" and self.publication.vacated.isdisjoint([self.place, *self.place.parents()]):
            self.publication.edits.exclusive.add(self.place)

    def is_wanted(self) -> bool:
        """`with fsspec.open(...)` calls close() even if its block raised. Only the call stack shows that."""
        for frame in callers():
            if frame.f_code is OpenFile.__exit__.__code__:
                opened = getattr(frame.f_locals.get(frame.f_code.co_varnames[0]), "fobjects", None)
                if opened is None or any(getattr(file, "destination", None) is self for file in opened):
                    if (kind := _exception_passed_to(frame)) is not None:
                        warn_if_silent(kind, self)
                        return False
        return True

    def closed(self) -> None:
        self.closed_at = next(_closings)
        self.publication.file_closed(self)

    def abandoned(self, failed: bool) -> None:
        self.closed_at = next(_closings)
        if self.publication.autocommit:
            self.publication.discard()
        elif failed or self.mode.in_place:  # A transaction can continue without a new file that its program gave up.
            self.publication.failure = f"{self}: writing the file failed halfway"

    def end(self, commits: bool) -> None:
        self.publication.end_file(self, commits)


class RemoraTransaction(Transaction):  # type: ignore[misc]  # fsspec has no types
    """Unlike fsspec's class, it can be nested, and it ends even if the commit fails.

    With fsspec's class, a nested transaction forgets the files of the outer one, and some versions stay in the
    transaction after a failed commit, so that no later file is ever published."""

    def __init__(self, fs: Any, socket: str) -> None:
        super().__init__(fs)
        self._socket = socket
        self.publication = SharedPublication(socket)
        self._depth = 0
        _transactions.add(self)

    def reset(self) -> None:
        self.publication = SharedPublication(self._socket)
        self.files: list[Any] = []
        self._depth, self.fs._intrans = 0, False

    def __enter__(self) -> RemoraTransaction:
        self.start()
        return self

    def __exit__(self, kind: Any, *_problem: Any) -> None:
        if kind is not None and (self.publication.written or self.publication.joined):
            warn_if_silent(kind, "a transaction")
        self.complete(commit=kind is None)

    def start(self) -> None:
        if self._depth == 0:
            self.files = []
            self.fs._transaction = self
            self.fs._intrans = True
        self._depth += 1

    def complete(self, commit: bool = True) -> None:
        if self._depth > 1:
            self._depth -= 1
            if not commit:
                self.publication.failure = "a nested transaction failed"
            return
        ending = [self.publication, *self.files]
        self.reset()
        with contextlib.ExitStack() as uncommitted:
            for one in ending:
                uncommitted.callback(one.discard)  # It has no effect after a commit.
            for one in ending if commit else ():
                one.commit()


_transactions: weakref.WeakSet[RemoraTransaction] = weakref.WeakSet()


def _leave_transactions() -> None:
    """A transaction belongs to the process that started it. A forked child publishes each file by itself."""
    for transaction in list(_transactions):
        transaction.reset()


os.register_at_fork(after_in_child=_leave_transactions)
