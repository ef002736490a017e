"""Commits the files that are written through fsspec: each file when it is closed, or all files of a transaction."""

from __future__ import annotations

import atexit
import contextlib
import errno
import logging
import os
import sys
import weakref
from typing import Any

from fsspec.core import OpenFile  # type: ignore
from fsspec.transaction import Transaction  # type: ignore

from .edits import Edits, Place
from .errors import Error
from .view import View
from .writers import BinaryWriter, Destination, Mode, callers, open_writer, wait_for_dropped_files

_log = logging.getLogger("remora")


class Publication:
    """Files that are committed together, with one commit per volume. fsspec calls `commit` or `discard`."""

    def __init__(self, socket: str, autocommit: bool) -> None:
        self.edits = Edits(socket)
        self.autocommit = autocommit
        self.files: weakref.WeakSet[Any] = weakref.WeakSet()  # Weak, so that a file is closed when it is dropped.
        self.failure = ""  # The reason why the files must not be committed.
        self._has_ended = False
        _unfinished.add(self)

    def open(self, place: Place, mode: Mode) -> BinaryWriter:
        view = self.edits.view(place.volume)
        view.refresh()
        file = open_writer(PublishedFile(self, view, place.path, mode))
        self.files.add(file)
        return file

    def _open_files(self) -> list[Any]:
        return [file for file in self.files if file.is_outermost and not file.closed]

    def commit(self) -> None:
        if self._has_ended:
            return
        self._has_ended = True
        try:
            for file in self._open_files():
                file.force_close()
            if not self.autocommit:
                wait_for_dropped_files()
            if self.failure:
                raise Error(errno.ECANCELED, f"{self.failure}, so nothing that the transaction wrote is published")
            self.edits.commit()
        finally:
            self.discard()

    def discard(self) -> None:
        self._has_ended = True
        _unfinished.discard(self)
        for file in self._open_files():
            file.abandon()
        self.edits.close()

    def end_at_exit(self) -> None:
        has_crashed = hasattr(sys, "last_value") and not hasattr(sys, "ps1")
        for file in self._open_files():
            if file.binary.pid != os.getpid():
                file.disown()
            elif self.autocommit and not has_crashed:
                file.force_close()
            else:
                _log.warning("%s is not published: the program ended before closing it", file.binary.destination)
                file.disown()


_unfinished: weakref.WeakSet[Publication] = weakref.WeakSet()


@atexit.register
def _end_all() -> None:
    """Finalizers run too late for this: by then the connection to the node may be gone."""
    with contextlib.ExitStack() as each:  # One failure does not stop the others.
        for publication in list(_unfinished):
            each.callback(publication.end_at_exit)


class PublishedFile(Destination):
    """A file of a Publication."""

    def __init__(self, publication: Publication, view: View, path: str, mode: Mode) -> None:
        super().__init__(view, path, mode)
        self.publication = publication

    def __str__(self) -> str:
        return f"remora://{self.view.options['volume']}/{self.path}"

    def put(self, descriptor: int | None = None) -> None:
        if self.mode.letter == "w":
            self.view.refresh()  # The file replaces the version that is the latest when it is closed.
        super().put(descriptor)

    def is_wanted(self) -> bool:
        """`with fsspec.open(...)` calls close() even if its block raised. Only the call stack shows that."""
        for frame in callers():
            if frame.f_code is OpenFile.__exit__.__code__:
                opened, problem = frame.f_locals["self"].fobjects, frame.f_locals.get("args", ())
                if any(problem[:1]) and any(getattr(file, "destination", None) is self for file in opened):
                    return False
        return True

    def closed(self) -> None:
        if self.publication.autocommit:
            self.publication.commit()

    def abandoned(self, failed: bool) -> None:
        if self.publication.autocommit:
            self.publication.discard()
        elif failed or self.mode.in_place:  # A transaction can continue without a new file that its program gave up.
            self.publication.failure = f"{self}: writing the file failed halfway"

    def end(self, commits: bool) -> None:
        (self.publication.commit if commits else self.publication.discard)()


class RemoraTransaction(Transaction):  # type: ignore[misc]  # fsspec has no types
    """Unlike fsspec's class, it can be nested, and it ends even if the commit fails.

    With fsspec's class, a nested transaction forgets the files of the outer one, and some versions stay in the
    transaction after a failed commit, so that no later file is ever published."""

    def __init__(self, fs: Any, socket: str) -> None:
        super().__init__(fs)
        self.publication = Publication(socket, autocommit=False)
        self._depth = 0

    def __enter__(self) -> RemoraTransaction:
        self.start()
        return self

    def __exit__(self, kind: Any, *_problem: Any) -> None:
        self.complete(commit=kind is None)

    def start(self) -> None:
        if self._depth == 0:
            self.files: list[Any] = []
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
        self.publication = Publication(self.publication.edits.socket, autocommit=False)
        self.files, self._depth, self.fs._intrans = [], 0, False
        with contextlib.ExitStack() as uncommitted:
            for one in ending:
                uncommitted.callback(one.discard)  # It has no effect after a commit.
            for one in ending if commit else ():
                one.commit()
