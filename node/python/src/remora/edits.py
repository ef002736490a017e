"""Writes, copies, moves and removes files for fsspec. All changes of one call to one volume are a single commit, so a
call that fails changes nothing."""

from __future__ import annotations

import contextlib
import errno
import io
import logging
import os
import posixpath
from collections.abc import Container, Iterable
from typing import Any, NamedTuple

from .commits import warn_of_lost
from .errors import Conflict, Invalid
from .merges import Source, Targets
from .staging import spool
from .streams import open_reader
from .upload import Sender
from .view import View

_log = logging.getLogger("remora")
_CONDITIONS_MAX = 48 * 1024  # The size of a commit's conditions, each of which has a path and a header.
_CONDITION_BYTES = 8


class Place(NamedTuple):
    """A canonical path in a volume. The root has the path ""."""

    volume: str
    path: str

    def __str__(self) -> str:
        return f"{self.volume}/{self.path}".rstrip("/")

    def parents(self) -> list[Place]:
        names = self.path.split("/") if self.path else []
        return [Place(self.volume, "/".join(names[:count])) for count in range(len(names))]


def error_at(number: int, place: Place) -> OSError:
    return OSError(number, os.strerror(number), str(place))


class Edits:
    """Private views of the volumes that are being changed. As a context manager it commits them, unless the block
    raises."""

    def __init__(self, socket: str) -> None:
        self.socket = socket
        self._views: dict[str, View] = {}
        self.exclusive: set[Place] = set()  # The files that no other writer may have created by the time of the commit.
        self.sources: set[Place] = set()  # What has been copied, moved or removed, without symbolic links.
        self._targets = Targets()
        self._crossings: set[tuple[str, str]] = set()  # The source and target volumes of the moves between volumes.
        self._is_part = False  # of a transaction, which alone may commit the views

    def view(self, volume: str) -> View:
        if not volume:
            raise IsADirectoryError(errno.EISDIR, "the URL names no volume; use remora://VOLUME/PATH")
        return self._views.setdefault(volume, View(self.socket, volume=volume))

    def for_one_call(self) -> Edits:
        """Returns edits of the same views. Only the sources and targets of one call may collide."""
        call = Edits(self.socket)
        call._views, call._crossings = self._views, self._crossings
        call._is_part = True
        return call

    def commit(self, only: str | None = None) -> None:
        """`only` selects one volume."""
        # The copies of a move between volumes must be durable before their originals are removed.
        losing = {source for source, _ in self._crossings}
        for volume in sorted(self._views, key=losing.__contains__):
            if self._views[volume].has_drafts and only in (None, volume):
                warn_of_lost(volume, self._commit_view(volume))

    def _commit_view(self, volume: str) -> dict[str, Any]:
        view, paths = self._views[volume], sorted(place.path for place in self.exclusive if place.volume == volume)
        if not paths:
            return view.commit()
        is_long = sum(len(os.fsencode(path)) + _CONDITION_BYTES for path in paths) > _CONDITIONS_MAX
        conditions: dict[str, Any] = {"unchanged": True} if is_long else {"absent": paths}
        try:
            answer = view.commit("view.commit_if", **conditions)
        except Conflict as problem:
            if problem.symbol == "CONFLICT" and len(paths) == 1:
                raise error_at(errno.EEXIST, Place(volume, paths[0])) from None
            if problem.symbol == "CONFLICT":
                raise OSError(errno.EEXIST, problem.strerror) from None
            raise
        self._forget_exclusive(volume)
        return answer

    def _forget_exclusive(self, volume: str) -> None:
        self.exclusive = {place for place in self.exclusive if place.volume != volume}

    def drop(self, volume: str) -> None:
        """Discards the changes to one volume."""
        self._forget_exclusive(volume)
        self._views.pop(volume).close()

    def close(self) -> None:
        while self._views:
            self._views.popitem()[1].close()

    def __enter__(self) -> Edits:
        return self

    def __exit__(self, kind: Any, *_problem: Any) -> None:
        with contextlib.closing(self):
            if kind is None:
                self.commit()

    def locate(self, place: Place, follow: bool = False) -> tuple[Place, dict[str, Any] | None]:
        path, entry = self.view(place.volume).locate(place.path, follow)
        return Place(place.volume, path), entry

    def _find(self, place: Place, follow: bool = False) -> tuple[Place, dict[str, Any]]:
        found, entry = self.locate(place, follow)
        if entry is None:
            raise error_at(errno.ENOENT, place)
        self.sources.add(found)
        return found, entry

    def _change(self, place: Place, method: str, **params: Any) -> None:
        self.view(place.volume).call(method, writes=True, **params)

    def make_directory(self, place: Place, exist_ok: bool = True, parents: bool = True) -> None:
        if not exist_ok and self.locate(place)[1] is not None:
            raise error_at(errno.EEXIST, place)
        place, entry = self.locate(place, follow=True)
        if entry is None or entry["kind"] != "directory":
            self._change(place, "fs.mkdir", path=place.path, parents=parents)

    def remove(self, places: Iterable[Place], recursive: bool = False, directory: bool | None = None) -> None:
        """`directory` says whether each path must be a directory or must not be one."""
        for place, entry in sorted(dict(self._find(place) for place in places).items(), reverse=True):
            if directory is not None and directory != (entry["kind"] == "directory"):
                raise error_at(errno.ENOTDIR if directory else errno.EISDIR, place)
            self._change(place, "fs.remove", path=place.path, recursive=recursive)

    def copy(self, source: Place, target: Place, follow: bool) -> str:
        """Copies one entry; a directory is created empty. Without `follow` a symbolic link is copied as a link.
        Returns the kind of the entry."""
        source, entry = self._find(source, follow)
        if entry["kind"] == "directory":
            self.make_directory(target)
            return "directory"
        target, _ = self.locate(target)
        self._targets.add(str(target), Source(self.view(source.volume), source.path, entry))
        self.make_directory(Place(target.volume, posixpath.dirname(target.path)))
        if source.volume == target.volume:  # No data is transferred.
            self._change(target, "fs.copy", **{"from": source.path, "to": target.path})
        else:
            self._transfer(self, source, entry, target)
        return str(entry["kind"])

    def adopt(self, other: Edits, place: Place) -> None:
        """Copies a file that `other` has written and not committed."""
        self.make_directory(Place(place.volume, posixpath.dirname(place.path)))
        self._transfer(other, *other._find(place), place)
        self.exclusive |= other.exclusive & {place}

    def _transfer(self, origin: Edits, source: Place, entry: dict[str, Any], target: Place) -> None:
        copy = {key: entry[key] for key in ("kind", "mode", "mtime_ns", "target", "major", "minor") if key in entry}
        copy["path"] = target.path
        if entry["kind"] != "file":
            self._change(target, "fs.put", entries=[copy])
            return
        in_memory = origin.view(source.volume).requires_encryption()
        with open_reader(origin.view(source.volume), source.path, whole=entry["complete"]) as reader:
            descriptor = spool(self.view(target.volume), target.path, b"", reader, in_memory)
        try:
            self.view(target.volume).call("fs.put", [descriptor], writes=True, entries=[{**copy, "fd": 0}])
        finally:
            os.close(descriptor)

    def rename(self, source: Place, target: Place) -> None:
        self.make_directory(Place(target.volume, posixpath.dirname(target.path)))
        self._change(source, "fs.rename", **{"from": source.path, "to": target.path})

    def move(self, pairs: Iterable[tuple[Place, Place]], listed: Container[Place], whole: bool) -> None:
        """Moves each source to its target; a directory must precede its entries. With `whole` a directory can be
        renamed with all its entries. Only what has arrived at its target is removed. A directory that is moved to
        itself keeps its entries, except those that the caller has `listed`."""
        done: set[Place] = set()  # Sources that need no further work, with everything below them.
        staying: set[Place] = set()
        moves = []
        pairs = list(pairs)
        receiving = {target for _, target in pairs}  # A rename of such a directory would take its new entries along.
        for named, target in pairs:
            if named not in listed and not staying.isdisjoint(named.parents()[-1:]):
                staying.add(named)
            elif done.isdisjoint(named.parents()):
                (source, entry), (target, existing) = self._find(named), self.locate(target)
                moves_whole = whole and not existing and named not in receiving
                renames = source.volume == target.volume and (entry["kind"] != "directory" or moves_whole)
                if renames or entry["kind"] != "directory":
                    done.add(named)
                if source == target:
                    staying.add(named)
                else:
                    moves.append(_Move(source, target, renames, entry["kind"] == "directory"))
        _check_moves(moves)

        crossings = {(move.source.volume, move.target.volume) for move in moves if move.source.volume != move.target.volume}
        is_exchange = _is_exchange(self._crossings | crossings)
        if not is_exchange:
            self._crossings |= crossings
        elif self._is_part:
            raise Invalid("a transaction cannot move files both from and to a volume; move some of them afterwards")

        for move in moves:
            if move.renames:
                self.rename(move.source, move.target)
            else:
                self.copy(move.source, move.target, follow=False)
        if is_exchange:
            self.commit()  # No order of the volumes would put all copies before the removals.
        targets = {move.target for move in moves}
        for move in sorted(moves, reverse=True):
            if not move.renames and move.source.path and move.source not in targets:
                self._remove_unless_occupied(move.source)

    def _remove_unless_occupied(self, place: Place) -> None:
        try:
            self._change(place, "fs.remove", path=place.path)
        except OSError as problem:
            if problem.errno != errno.ENOTEMPTY:  # A directory keeps the entries that were not selected.
                raise


class NewFiles:
    """Adds whole files to the edits, many with each request. They are in the views at the end of a `with` block."""

    def __init__(self, edits: Edits, exclusive: bool) -> None:
        self._edits, self._exclusive = edits, exclusive
        self._senders: dict[str, Sender] = {}  # by volume
        self._directories: dict[Place, Place] = {}  # Each has the path to which its symbolic links lead.

    def __enter__(self) -> NewFiles:
        return self

    def __exit__(self, kind: Any, *_problem: Any) -> None:
        with contextlib.ExitStack() as unfinished:
            for sender in self._senders.values():
                unfinished.callback(sender.abandon)
            for sender in self._senders.values() if kind is None else ():
                sender.finish()

    def add_bytes(self, place: Place, data: memoryview) -> None:
        self._sender(place).add_bytes(self._entry(place), data)

    def add_file(self, place: Place, file: io.BufferedReader) -> None:
        self._sender(place).add_file(self._entry(place), file)

    def _sender(self, place: Place) -> Sender:
        if place.volume not in self._senders:
            view = self._edits.view(place.volume)
            view.require_writable()
            self._senders[place.volume] = Sender(view, replace=not self._exclusive)
        return self._senders[place.volume]

    def _entry(self, place: Place) -> dict[str, Any]:
        """Follows the links among the parent directories. A link at the end is replaced, like any other file."""
        if not place.path:
            raise error_at(errno.EISDIR, place)

        directory, name = posixpath.split(place.path)
        parent = Place(place.volume, directory)
        if parent not in self._directories:
            self._directories[parent] = self._edits.locate(parent, follow=True)[0]

        path = posixpath.join(self._directories[parent].path, name)
        if self._exclusive:
            self._edits.exclusive.add(Place(place.volume, path))
        return {"path": path, "kind": "file", "mode": 0o644}


class _Move(NamedTuple):
    source: Place
    target: Place
    renames: bool  # Otherwise the source is copied and then removed.
    is_directory: bool


def _is_exchange(crossings: set[tuple[str, str]]) -> bool:
    """Whether a volume both loses and receives files."""
    return not {source for source, _ in crossings}.isdisjoint(target for _, target in crossings)


def _check_moves(moves: list[_Move]) -> None:
    """Refuses moves that would overwrite each other's data."""
    if len({move.source for move in moves}) < len(moves):
        raise Invalid("cannot move a path twice in one call; remove the duplicate source")
    taken = {move.source for move in moves if move.renames or not move.is_directory}
    for source, target, renames, is_directory in moves:
        if is_directory and source in target.parents():
            raise Invalid(f"cannot move {source} into itself, to {target}")
        if renames or not is_directory:
            if target in taken:
                raise Invalid(f"cannot move {source} to {target}: this call also moves another file to or from there")
            taken.add(target)
