"""A view of a volume: the snapshot and the drafts that the node keeps for one handle.

A view ends with its connection. After a restart of the node, or in a forked child, the next call opens a new view. A
restart takes the uncommitted changes from the handle, and the next call reports that once.

The drafts of a watched view are committed when the view is dropped or its program exits (drafts.py). If the connection
ends before that, as when the program is killed, the node publishes them (view.keep). Drafts that are only
valid together are *withheld*: after a kill or an uncaught exception they wait for an explicit commit.
"""

from __future__ import annotations

import contextlib
import errno
import logging
import os
import posixpath
import sys
import threading
import time
import weakref
from collections.abc import Callable, Iterable, Iterator, Sequence
from typing import Any, TypeVar

from .commits import warn_of_commit, warn_of_lost
from .changes import Collector
from .connection import Connection
from .errors import Gone, Indeterminate, Reopening, Unavailable
from .wrappers import close_for_finalizer

LIST_MAX = 1000  # The maximum number of entries in one reply.
REOPENING_S = 30.0  # A read is repeated for this long while the node keeps reopening its store.
_REPEATABLE = frozenset({"fs.stat", "fs.list", "fs.read", "fs.open", "view.reload"})

_T = TypeVar("_T")

_log = logging.getLogger("remora")
_connections: dict[str, Connection] = {}
_lock = threading.Lock()
_mentioned: set[tuple[str, str]] = set()  # The sockets and volumes whose kept changes have been logged.


def _forget() -> None:
    """Runs in a forked child. The parent keeps its connections, and another of its threads may have held the lock."""
    global _lock
    _lock = threading.Lock()
    for connection in _connections.values():
        connection.close()
    _connections.clear()


os.register_at_fork(after_in_child=_forget)


def connection_to(socket_path: str) -> Connection:
    with _lock:
        known = _connections.get(socket_path)
        if known is None or known.is_lost():
            known = _connections[socket_path] = Connection(socket_path)
        return known


def outlast_reopening(read: Callable[[], _T]) -> _T:
    """Repeats a read that the node has cut off to reopen its store. The next connection waits for the node."""
    deadline = None
    while True:
        try:
            return read()
        except Reopening:
            deadline = deadline or time.monotonic() + REOPENING_S
            if time.monotonic() >= deadline:
                raise


def call(socket_path: str, method: str, **params: Any) -> Any:
    """Sends a request that needs no view. It reconnects if the node was restarted since the last request."""
    connection = connection_to(socket_path)
    return connection.end(connection.begin(method, params))[0]


def list_volumes(socket_path: str) -> list[dict[str, Any]]:
    """Returns all volumes, sorted by name."""
    volumes: list[dict[str, Any]] = []
    while True:
        after = volumes[-1]["name"] if volumes else ""
        answer = call(socket_path, "volume.list", after=after)
        volumes += answer["volumes"]
        if not answer["more"] or not answer["volumes"]:
            return volumes


def list_views(socket_path: str, volume: str, **params: Any) -> list[dict[str, Any]]:
    """Returns all pages of view.list."""
    views: list[dict[str, Any]] = []
    while True:
        answer = call(socket_path, "view.list", volume=volume, **params, **({"after": views[-1]["view"]} if views else {}))
        views += answer["views"]
        if not answer.get("more") or not answer["views"]:
            return views


def publish_leftovers(socket_path: str, volume: str) -> bool:
    """Awaits the commits that the node would make in the background for programs that have ended. Returns whether it
    keeps other changes, which need an explicit commit."""
    kept = [view for view in list_views(socket_path, volume, await_kept=True) if view["kept"] and (view["dirty"] or view["pending"])]

    for view in filter(lambda view: view["auto"], kept):
        try:
            answer = call(socket_path, "view.commit", view=view["view"], automatic=True)
        except FileNotFoundError:  # The node has just published and closed it.
            continue
        except OSError as problem:  # Another program's files must not block this program for good.
            _log.warning("%s: the files of a program that has ended are not published yet: %s", volume, problem)
            continue

        # After a restart of the node, a conflict sets all files of the view aside.
        warn_of_lost(volume, answer)
        if directory := answer.get("set_aside") or answer.get("logs_set_aside"):
            _log.warning("%s: files of a program that has ended conflict with newer work, and are in /%s", volume, directory)

    return not all(view["auto"] for view in kept)


def _as_prefix(path: str) -> str:
    return "".join(f"{name}/" for name in path.split("/") if name not in ("", "."))


class View:
    """`options` are the parameters of view.open (docs/reference/api.md). The node keeps the view until this object is closed
    or garbage-collected."""

    def __init__(self, socket_path: str, **options: Any) -> None:
        self.socket_path = socket_path
        self.held = False
        self.is_rank = False  # It has made a group commit, so its drafts are only a part of the next one.
        self._is_withheld = False  # The node has been told so (view.hold).
        self.serves_one_file = False  # Its reader checks the file in a new view, so a reopening need not end the hold.
        self.options = options
        self._lock = threading.RLock()
        self.files: weakref.WeakSet[Any] = weakref.WeakSet()  # The open files that are modified in place.
        self._files_lock = threading.RLock()
        self._pid = os.getpid()
        self._connection: Connection | None = None  # None: the node has no view for us
        self._id = b""
        self._is_kept = False  # The program has been told so, and the view must end with its connection.
        self._requires_encryption = False
        self._refusal: PermissionError | None = None  # of an open view: why it is read-only, though nobody asked for that
        self.changed = Collector()  # by the reloads since its last `take`
        self._writes = 0  # that were answered
        self._writes_committed = 0
        self._drafts: dict[str, int] = {}  # For each written path of a watched view, the number of its last write.
        self._is_watched = False
        self._label: str | None = None  # under which the node would keep the drafts; None: it has not been asked

    def __del__(self) -> None:
        if self._has_unreported_drafts() and not sys.is_finalizing():
            close_for_finalizer(self._commit_and_release)
        else:
            self.end_drafts(commits=False)  # An exiting interpreter can no longer wait for a request.
            self._release()

    def _commit_and_release(self) -> None:
        self.end_drafts(commits=True)
        self._release()

    def _release(self) -> None:
        if self._connection is not None and not self._is_kept:
            self._connection.forget_view(self._id)

    def watch_drafts(self, is_watched: bool = True) -> None:
        """Sets whether uncommitted changes are committed or kept if this object or the program ends."""
        self._is_watched = is_watched

    def _is_open(self) -> bool:
        return self._connection is not None and not self._connection.is_lost()

    def _leave_to_parent(self) -> None:
        if self._pid != os.getpid():
            self._pid, self._lock, self._files_lock = os.getpid(), threading.RLock(), threading.RLock()
            self._connection, self.held, self._writes_committed = None, False, self._writes

    def _forget(self) -> None:
        self._connection, self.held, self._writes_committed = None, False, self._writes

    def close(self) -> None:
        self._leave_to_parent()
        with self._lock:
            connection, view = self._connection, self._id
            is_open = self._is_open()
            self._forget()
            if is_open and connection is not None:
                connection.end(connection.begin("view.close", {"view": view}))

    def discard(self) -> None:
        """Drops the uncommitted changes, and with them the snapshot on which the open files build."""
        with self.excluding_reloads():
            for file in list(self.files):
                file.is_stale = True
            self.close()

    def attach(self) -> tuple[Connection, bytes]:
        """Returns the connection and the view's id, and opens the view if necessary."""
        return outlast_reopening(self._attach)

    def _attach(self) -> tuple[Connection, bytes]:
        self._leave_to_parent()
        with self._lock:
            if self._connection is not None and self._is_open():
                return self._connection, self._id
            was_held, had_drafts = self.held, self.has_drafts
            if self.serves_one_file and self._connection is not None and self._connection.is_reopening:
                was_held = False
            self._forget()
            if had_drafts or was_held:
                what = "this handle's uncommitted changes were lost" if had_drafts else "this handle is no longer held"
                kept = f"; the node keeps those that it had stored: {self._advice()}" if had_drafts and self._label else ""
                raise Unavailable(f"{self.options['volume']}: the node was restarted, and {what}{kept}")
            connection = connection_to(self.socket_path)
            self.changed.truncated |= self._id != b""  # A new view does not know what the last one showed.
            self._id, self._label, self._is_withheld = self._open(connection), None, False
            self._connection = connection
            return connection, self._id

    def _open(self, connection: Connection) -> bytes:
        """Falls back to a read-only view if the user may not write."""
        refusal = None
        try:
            opened, _ = connection.end(connection.begin("view.open", self.options))
        except PermissionError as problem:
            refusal = problem
            opened, _ = connection.end(connection.begin("view.open", {**self.options, "read_only": True}))
        self._refusal = refusal
        self._requires_encryption = opened.get("require_encryption", False)
        if self._is_watched and opened.get("kept"):
            self._inherit(connection, opened["view"])
        return bytes(opened["view"])

    def _inherit(self, connection: Connection, view: bytes) -> None:
        """A retry must find the checkpoint that its killed predecessor had closed."""
        volume = self.options["volume"]
        has_others = publish_leftovers(self.socket_path, volume)
        connection.end(connection.begin("view.reload", {"view": view, "mode": "local"}))

        if has_others and (self.socket_path, volume) not in _mentioned:
            _mentioned.add((self.socket_path, volume))
            _log.warning("%s: this node keeps unpublished files of earlier programs, which this program does not see; "
                         "`remora discard` lists them", volume)

    def _ask_to_keep(self, connection: Connection, view: bytes) -> None:
        # An ephemeral volume ends with its program, in whichever process the handle is.
        if self._label is None and self._is_watched and not self.options["volume"].startswith("ephemeral-"):
            self._label = connection.end(connection.begin("view.keep", {"view": view}))[0]["label"]
            if not self._label:
                _log.warning("%s: the node will not keep this program's uncommitted files if it fails, because it keeps too "
                             "many others; `remora discard` lists them", self.options["volume"])

    def update_withholding(self) -> None:
        """Tells the node whether it may publish the drafts if this program fails."""
        self._leave_to_parent()
        with self._lock:
            withholds = self.held or self.is_rank
            if self._connection is not None and self._is_open() and self._label and withholds != self._is_withheld:
                self._connection.end(self._connection.begin("view.hold", {"view": self._id, "hold": withholds}))
                self._is_withheld = withholds

    def requires_encryption(self) -> bool:
        """Whether the volume required encrypted storage when the view was opened."""
        self.attach()
        return self._requires_encryption

    def require_writable(self) -> None:
        """Raises PermissionError with the node's reason if the user may only read, before anything is written."""
        self.attach()
        self._check_refusal()

    @contextlib.contextmanager
    def probe(self) -> Iterator[View]:
        """Yields this view if it is open, and otherwise a temporary one. This view then stays closed, so that a later
        write is based on the commit that is the latest at that time."""
        self._leave_to_parent()
        if self._is_open():
            yield self
        else:
            with contextlib.closing(View(self.socket_path, **self.options)) as temporary:
                yield temporary

    def _check_refusal(self) -> None:
        if "@" in self.options["volume"]:
            raise OSError(errno.EROFS, f"{self.options['volume']} is a version, and versions are read-only")
        if self._refusal is not None:
            raise PermissionError(*self._refusal.args)

    def call(
        self, method: str, descriptors: Sequence[int] = (), writes: bool = False, **params: Any
    ) -> tuple[Any, int]:
        # A handle ends with its connection, and a file that is modified in place must check a new view first.
        if method in _REPEATABLE and "handle" not in params and not self.files:
            return outlast_reopening(lambda: self._call(method, descriptors, writes, params))
        return self._call(method, descriptors, writes, params)

    def _call(self, method: str, descriptors: Sequence[int], writes: bool, params: dict[str, Any]) -> tuple[Any, int]:
        connection, view = self.attach()
        if writes:
            self._check_refusal()
            self._ask_to_keep(connection, view)
            self.update_withholding()
        paths = [one[key] for one in params.get("entries", [params]) for key in ("path", "to") if key in one] if writes else []
        try:
            return connection.end(connection.begin(method, {"view": view, **params}, descriptors))
        except OSError:
            paths = []  # A refused write leaves no draft that later calls would have to follow.
            raise
        finally:
            if writes:
                self.count_write(paths)

    def locate(self, path: str, follow: bool) -> tuple[str, dict[str, Any] | None]:
        """Returns the path without symbolic links, and its entry, or None if the path does not exist. Links among the
        parent directories are always followed, and a link at the end only with `follow`."""
        self.attach()  # A missing volume is an error, not a missing path.
        try:
            entry = self.call("fs.stat", path=path, follow=follow)[0]
            return entry["path"], entry
        except FileNotFoundError:
            path, entry = self.locate(path, False) if follow else (path, None)
            if entry is not None:  # The link is dangling, and the node's message names its target.
                raise
            return path, None
        except NotADirectoryError:
            directory, name = posixpath.split(path.rstrip("/"))
            resolved = directory if follow else self.locate(directory, True)[0]
            if resolved == directory:
                raise
        return self.locate(posixpath.join(resolved, name), False)

    def entries(self, directory: str) -> Iterator[dict[str, Any]]:
        after: dict[str, Any] = {}
        while True:
            answer, _ = self.call("fs.list", path=directory, limit=LIST_MAX, **after)
            yield from answer["entries"]
            if not answer["more"]:
                return
            after = {"after": answer["entries"][-1]["name"]}

    def count_write(self, paths: Iterable[str] = ()) -> None:
        """From now until the next commit, a restart of the node is an error, because it discards the view's changes."""
        with self._lock:
            if not self.has_drafts:
                self._drafts.clear()
            self._writes += 1
            if self._is_watched:
                self._drafts.update((_as_prefix(path), self._writes) for path in paths)

    @property
    def has_drafts(self) -> bool:
        return self._writes > self._writes_committed

    def _has_unreported_drafts(self) -> bool:
        return self._is_watched and self.has_drafts and self._pid == os.getpid()

    def _advice(self) -> str:
        if not self._is_withheld:
            return "it publishes them as soon as it can, unless they would replace newer work"
        which = f"{self.options['volume']} --label {self._label}"
        return f"`remora commit {which}` publishes them, and `remora discard {which}` drops them"

    def end_drafts(self, commits: bool, has_crashed: bool = False) -> None:
        """The program can no longer commit. If this call does not either, it says what becomes of the drafts."""
        if not self._has_unreported_drafts():
            return
        volume = self.options["volume"]
        self._is_watched, self._is_kept = False, bool(self._label)

        try:
            if commits and self._commit_last(has_crashed):
                self._is_kept = False
                return
        except OSError as problem:
            _log.error("%s: the final commit has failed: %s", volume, problem)

        if self._label:
            _log.warning("%s: the node keeps the files that were written since the last commit(): %s", volume, self._advice())
        else:
            _log.warning("%s: files that were written since the last commit() are discarded", volume)

    def _commit_last(self, has_crashed: bool) -> bool:
        """Returns whether no drafts remain."""
        if not self._is_open():  # A restart of the node has taken them.
            return False

        # The drafts of a failed group or conditional commit need an explicit one, however the program ends.
        is_fragment = self.call("view.group_state")[0]["fragment"]
        self._is_withheld |= is_fragment
        if is_fragment or (has_crashed and self._is_withheld):
            return not self._has_changes()

        # Nobody has asked for this commit, so it overrides no newer work, and nobody reads its result.
        warn_of_lost(self.options["volume"], self.commit(automatic=True))
        return True

    def _has_changes(self) -> bool:
        """`has_drafts` also counts the writes that the node has refused."""
        views = list_views(self.socket_path, self.options["volume"])
        return any(view["view"] == self._id and (view["dirty"] or view["pending"]) for view in views)

    def find_drafts(self, paths: Iterable[str]) -> list[str]:
        """Returns the paths with an uncommitted change that are among these paths, or lie below or above one."""
        self._leave_to_parent()
        prefixes = tuple(map(_as_prefix, paths))
        with self._lock:
            drafts = (path for path, write in self._drafts.items() if write > self._writes_committed)
            return [path[:-1] for path in drafts if any(path.startswith(one) or one.startswith(path) for one in prefixes)]

    @contextlib.contextmanager
    def committing(self) -> Iterator[tuple[Connection, bytes]]:
        """Yields the connection and the view's id for a commit of all that has been written so far."""
        attached = self.attach()
        covered = self._writes
        try:
            yield attached
        except Gone:
            self._writes_committed = covered
            raise Indeterminate("the node stopped during a commit; `Volume.log` shows whether it was published") from None
        self._writes_committed = max(self._writes_committed, covered)

    def commit(self, method: str = "view.commit", **params: Any) -> dict[str, Any]:
        """Commits the drafts. If another thread is committing, the call also waits for that commit."""
        with self.committing() as (connection, view):
            result, _ = connection.end(connection.begin(method, {"view": view, **params}))
        warn_of_commit(self.options["volume"], result)
        return dict(result)

    def commit_if_used(self, method: str = "view.commit", **params: Any) -> dict[str, Any] | None:
        """Returns None if the view was never opened, and so has no drafts."""
        self._leave_to_parent()
        return None if self._connection is None else self.commit(method, **params)

    def refresh(self) -> None:
        """Moves to the latest commit, unless the view is held."""
        self._leave_to_parent()
        if not self._is_open():
            self.attach()  # which begins with the latest commit
        elif not self.held:
            self.reload()

    def excluding_reloads(self) -> contextlib.AbstractContextManager[Any]:
        self._leave_to_parent()
        return self._files_lock

    def reload(self, **params: Any) -> None:
        """Moves to the latest commit, or as the parameters of view.reload say. An open file becomes stale if its path
        then leads to other data."""
        with self.excluding_reloads():
            for file in list(self.files):
                file.remember_version()
            try:
                self.changed.add(self.call("view.reload", **params)[0])
            finally:
                for file in list(self.files):
                    file.must_verify = True
