"""One use of a mount by this process.

The node keeps a temporary mount while any process holds a reference to it, which is a locked descriptor
(docs/reference/api.md). It commits and unmounts by itself after the last one, however the processes end.

Each operation has its own connection, because signal handlers and the finalizers of generators run them in
the middle of other requests.
"""

from __future__ import annotations

import contextlib
import errno
import fcntl
import io
import logging
import os
import shlex
import struct
import time
from collections.abc import Sequence
from typing import Any

from . import dependents, detached, fusermount, pending
from .commits import describe_conflict, warn_of_commit
from .connection import Connection
from .errors import Conflict, Error
from .mounts import device_at, view_at
from .view import list_views

RETRY_S = 0.01
BUSY_S = 600.0  # How long another worker may take to mount or unmount, apart from its commit.
_UNLOCK_ALL = struct.pack("hhqqi4x", fcntl.F_UNLCK, os.SEEK_SET, 0, 0, 0)  # struct flock
_KEEP_MOUNTED = "keep the mount with remora.mount(...).start(), or decorate the class or an outer function"

_log = logging.getLogger("remora")
_held: dict[Reference, None] = {}  # The references of this process, oldest first.
_warned: set[str] = set()  # A function that is called in a loop gets one warning for each directory.
os.register_at_fork(after_in_child=_held.clear)


def _call(node: Connection, method: str, **params: Any) -> Any:
    return node.end(node.begin(method, params))[0]


def _is_committing(socket: str, volume: str) -> bool:
    return any(view["pending"] for view in list_views(socket, volume))


def _call_when_settled(
    node: Connection, source: str, method: str, descriptors: Sequence[int] = (), **params: Any
) -> tuple[Any, int]:
    """Waits while the node mounts or unmounts the directory for another worker. `source` is the volume."""
    deadline = time.monotonic() + BUSY_S
    while True:
        try:
            return node.end(node.begin(method, params, descriptors))
        except Conflict as problem:
            if problem.symbol != "BUSY":
                raise

            # A commit may take any time. Without progress it fails by itself, which frees the directory.
            if time.monotonic() > deadline:
                if not _is_committing(node.path, source):
                    raise
                deadline = time.monotonic() + BUSY_S
        time.sleep(RETRY_S)


class Reference:
    """`options` are parameters of mount.create."""

    def __init__(self, socket: str, volume: str, path: str, options: dict[str, Any]) -> None:
        self.path = os.path.realpath(os.path.expanduser(path))
        self._socket = socket
        self._volume = volume
        self._options = options
        self._pid = os.getpid()
        self._view = b""
        self._device: int | None = None  # The st_dev at which the view was last seen.
        self._lock: io.FileIO | None = None  # A borrowed mount has none.
        self._is_borrowed = False  # The mount is not temporary, and stays.
        self._is_users = False  # The node may be unable to mount and unmount the directory, so this process does.
        self._before = dependents.Activities.current()
        self._earlier_conflicts: list[dict[str, Any]] = []  # of a mount that this use has joined

    # Beginning

    def acquire(self) -> None:
        """Mounts the volume, or joins its mount. The caller must call `release`, also after an error."""
        # A block must see what the program has written to the files of earlier blocks.
        detached.commit(self._socket, self._volume)

        with contextlib.closing(Connection(self._socket)) as node:
            self._is_borrowed = self._borrow(_call(node, "mount.list")["mounts"])
            has_joined = self._is_borrowed or self._create(node)
            if has_joined:
                self._reload(node)
                self._earlier_conflicts = self._list_conflicts(node)

        _held[self] = None
        self._check_working_directory()
        if not has_joined:
            pending.mention(self._socket, self._volume, self._options.get("sub", ""), self._view)

    def _borrow(self, mounts: list[dict[str, Any]]) -> bool:
        """Uses the mount that `remora run` or `remora mount` has made at the path, if there is one."""
        views = {one["view"]: one for one in mounts if one["path"] == self.path and not one["temporary"]}
        mount = views.get(view_at(self.path)) if views else None
        if mount is None:
            return False

        name, _, version = self._volume.partition("@")
        wanted: dict[str, Any] = {"volume": name, "at": version, "scratch": False, **self._options}
        wanted["requested_sub"] = wanted.pop("sub").strip("/")
        if any(mount[key] != value for key, value in wanted.items()):
            raise self._occupied()

        self._view = mount["view"]
        return True

    def _create(self, node: Connection) -> bool:
        """Returns whether the mount had other references."""
        self._make_directory()
        params: dict[str, Any] = {"volume": self._volume, "path": self.path, "temporary": True, **self._options}
        self._is_users = node.is_shared() and fusermount.is_own(self.path)
        try:
            if self._is_users:
                answer, descriptor = self._create_as_user(node, params)
            else:
                answer, descriptor = _call_when_settled(node, self._volume, "mount.create", **params)
        except FileExistsError:
            raise self._occupied() from None
        except OSError as problem:
            if self._is_users or os.access(self.path, os.W_OK) or problem.errno not in (errno.EACCES, errno.EIO):
                raise
            raise self._with_remedy(problem, "mount on") from problem

        if descriptor >= 0:
            self._lock = io.FileIO(descriptor)
        self._view = answer["view"]

        # The program would otherwise write to the plain directory.
        if view_at(self.path) != self._view:
            raise Error(
                errno.EXDEV,
                f"this program cannot see the node's mount at {self.path}, because the node runs as another "
                f"user or in another mount namespace; start the program with {self._run_command()}",
            )
        return bool(answer.get("joined"))

    def _create_as_user(self, node: Connection, params: dict[str, Any]) -> tuple[Any, int]:
        # The files would otherwise belong to the node's user, and this process could not write.
        params = {"uid": os.geteuid(), "gid": os.getegid(), **params}

        with fusermount.taking_turns(self.path):
            fusermount.watch(self.path)

            # This joins the mount of another worker. Otherwise the node usually may not mount here, or lacks the path.
            with contextlib.suppress(PermissionError, FileNotFoundError):
                return _call_when_settled(node, self._volume, "mount.create", **params)

            self._detach_ended(node)
            if os.path.ismount(self.path) and view_at(self.path):
                raise FileExistsError

            with contextlib.ExitStack() as undo:
                session = self._attach()
                undo.callback(fusermount.detach, self.path)
                try:
                    params.update(fd=0, device=device_at(self.path))
                    created = _call_when_settled(node, self._volume, "mount.create", [session], **params)
                finally:
                    os.close(session)
                undo.pop_all()
            return created

    def _attach(self) -> int:
        try:
            return fusermount.attach(self.path, self._volume, bool(self._options.get("read_only")))
        except PermissionError as problem:
            remedy = f"start the program with {self._run_command()}"
            if not os.access(self.path, os.W_OK):
                remedy = f"if it is left from a `remora mount`, run `remora umount {shlex.quote(self.path)}`"
            raise PermissionError(errno.EACCES, f"cannot mount on {self.path}: {problem.strerror}; {remedy}") from None

    def _detach_ended(self, node: Connection) -> None:
        """Unmounts a mount that the node has ended. It is dead, or serves only the files that are still open."""
        view = view_at(self.path) if os.path.ismount(self.path) else b""
        if any(mount["view"] == view for mount in _call(node, "mount.list")["mounts"]):
            return

        # A live mount of another node must stay.
        is_ours = any(one["view"] == view for one in list_views(self._socket, self._volume))
        if is_ours or fusermount.is_dead(self.path):
            fusermount.detach(self.path)

    def _make_directory(self) -> None:
        try:
            os.makedirs(self.path)
        except FileExistsError:  # A stat can fail while another worker's mount ends.
            if os.path.isfile(self.path):
                raise
        except OSError as problem:
            if problem.errno not in (errno.EACCES, errno.EPERM, errno.EROFS):
                raise
            raise self._with_remedy(problem, "create") from None

    def _reload(self, node: Connection) -> None:
        """A block starts from the latest commit, whether or not another worker has mounted before it."""
        mount = self._describe(node)
        reloads_itself = mount["shared"] or mount["follow"] != "off"
        can_advance = not mount["at"] or (mount["tag_moved"] and not mount["scratch"])
        if can_advance and not reloads_itself and not mount["held"]:
            _call(node, "view.reload", view=self._view)

    def _check_working_directory(self) -> None:
        with contextlib.suppress(FileNotFoundError):  # The working directory has been deleted.
            if f"{os.getcwd()}/".startswith(f"{self.path}/") and not view_at("."):
                _log.warning(
                    "the mount at %s hides the working directory, so relative paths still lead to the local "
                    "disk; call os.chdir() after mounting",
                    self.path,
                )

    def is_mounted(self) -> bool:
        """Whether the path still leads to the view. A stopped node leaves the plain directory, where root can write."""
        try:
            device = os.stat(self.path).st_dev
        except OSError:
            return False

        # Every method call of a class asks, and the kernel caches a stat but not an extended attribute.
        if device != self._device and view_at(self.path) == self._view:
            self._device = device
        return device == self._device

    # Ending

    def commit(self) -> None:
        """Makes the final commit, but leaves the mount to threads that may still write."""
        if self._view and self._pid == os.getpid():
            with contextlib.closing(Connection(self._socket)) as node:
                self._commit(node)

    def release(self) -> None:
        """Makes the final commit, and unmounts unless the mount has other references."""
        if not self._view or self._pid != os.getpid():  # A forked child shares its parent's lock.
            if self._lock is not None:
                self._lock.close()
            return

        with contextlib.ExitStack() as cleanup:
            cleanup.callback(self._unlock)
            is_last = self._leave_process()
            node = cleanup.enter_context(contextlib.closing(Connection(self._socket)))

            if is_last:
                self._warn_of_dependents()
            if is_last and not self._options.get("scratch") and dependents.can_write(self.path):
                cleanup.callback(self._remember_detached)

            try:
                self._commit(node)
                detached.commit(self._socket, self._volume)
                self._check_conflicts(node)
            except OSError:
                with contextlib.suppress(OSError):  # The commit of the unmount need not wait again.
                    self._unmount(node, timeout_ms=1)
                raise
            self._unmount(node)

    def _leave_process(self) -> bool:
        """Returns whether this process now stops keeping the mount at its path."""
        if self not in _held:
            return False
        del _held[self]

        others = [other for other in _held.copy() if other._view == self._view]
        if others:
            # The last block answers for all that was started while the process had the mount.
            others[0]._before = others[0]._before.common_with(self._before)
        return not others and not self._is_borrowed

    def _warn_of_dependents(self) -> None:
        if self.path in _warned:
            return

        if found := dependents.needing_path(self.path, self._before):
            _warned.add(self.path)
            _log.warning(
                "%s is unmounted at the end of this call or block, but may still be needed by %s. Files that "
                "are opened there later are on the local disk, and not in the volume; %s",
                *(self.path, ", ".join(found), _KEEP_MOUNTED),
            )

    def _remember_detached(self) -> None:
        detached.remember(self._socket, self._volume, self._view)
        if self._options.get("commit") == "manual":
            _log.warning(
                "files in %s are still open, so the next mount there will not show this one's uncommitted "
                "changes; call Volume.commit() first, or %s",
                *(self.path, _KEEP_MOUNTED),
            )

    def _commit(self, node: Connection) -> None:
        mount = self._describe(node)
        has_changes = mount["dirty"] > 0 or mount["committing"] > 0
        if not has_changes or mount["held"] or mount["shared"] or self._options.get("commit") == "manual":
            return
        if _call(node, "view.group_state", view=self._view)["fragment"]:
            return  # The changes of a failed group commit or conditional commit need an explicit one.

        # An automatic commit leaves out the files that are being saved. The kernel reports a close
        # asynchronously, but before a later request such as this one.
        view_at(self.path)
        result = _call(node, "view.commit", view=self._view, automatic=True)
        warn_of_commit(self._volume, result)

    def _list_conflicts(self, node: Connection) -> list[dict[str, Any]]:
        if self._options.get("read_only"):
            return []

        # The list begins after the given id. The volume may have another name by now.
        before = (int.from_bytes(self._view, "big") - 1).to_bytes(len(self._view), "big")
        views = _call(node, "view.list", after=before)["views"]
        return [conflict for view in views if view["view"] == self._view for conflict in view.get("conflicts", ())]

    def _check_conflicts(self, node: Connection) -> None:
        """As `remora run` does, a block fails if the volume lacks its changes to a database."""
        conflicts = [one for one in self._list_conflicts(node) if one not in self._earlier_conflicts]
        for conflict in conflicts:
            _log.warning("%s", describe_conflict(self._volume, conflict))
        for conflict in conflicts:
            if conflict["in_place"]:
                raise Conflict(errno.EBUSY, describe_conflict(self._volume, conflict))

    def _unlock(self) -> None:
        if self._lock is not None and not self._lock.closed:
            with self._lock:  # Forked children have copies, so closing is not enough.
                fcntl.fcntl(self._lock, fcntl.F_OFD_SETLK, _UNLOCK_ALL)

    def _unmount(self, node: Connection, **params: Any) -> None:
        self._unlock()
        if self._is_borrowed:
            return

        with contextlib.ExitStack() as cleanup:
            if self._is_users:
                cleanup.enter_context(fusermount.taking_turns(self.path))
                cleanup.callback(self._detach_ended, node)

            with contextlib.suppress(FileNotFoundError):  # The node or another worker was faster.
                _call_when_settled(node, self._volume, "mount.remove", path=self.path, if_unused=True, **params)

    def _describe(self, node: Connection) -> dict[str, Any]:
        for mount in _call(node, "mount.list")["mounts"]:
            if mount["view"] == self._view:
                return dict(mount)
        raise FileNotFoundError(
            errno.ENOENT, f"{self.path} was unmounted while in use; later files are on the local disk"
        )

    # Errors

    def _run_command(self) -> str:
        words = [self._volume, self.path]
        if sub := self._options["sub"].strip("/"):
            words.append(f"sub={sub}")
        if self._options.get("read_only"):
            words.append("ro")
        elif self._options.get("commit") == "manual":
            words.append("commit=manual")
        words += [name for name in ("shared", "scratch", "preload", "verify") if self._options.get(name)]

        return f"`remora run -v {shlex.quote(':'.join(words))} -- python ...`"

    def _with_remedy(self, problem: OSError, action: str) -> OSError:
        reason = os.strerror(problem.errno or errno.EACCES)
        return OSError(
            problem.errno,
            f"cannot {action} the directory {self.path} ({reason}); choose a directory in your "
            f"home, or run `sudo install -d -o {os.geteuid()} {shlex.quote(self.path)}` once, or start the "
            f"program with {self._run_command()}, which needs no permissions",
        )

    def _occupied(self) -> OSError:
        return FileExistsError(
            errno.EEXIST,
            f"{self.path} already has a mount that {self._volume} cannot share; sharing needs the same "
            "volume, options and user. `remora mounts` lists the mounts",
        )


class Use(contextlib.ExitStack):
    """The mounts of one block. Closing it releases them."""

    def __init__(self) -> None:
        super().__init__()
        self.references: list[Reference] = []

    def is_mounted(self) -> bool:
        return all(reference.is_mounted() for reference in self.references)
