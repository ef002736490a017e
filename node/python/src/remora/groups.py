"""Group commits: the views of several ranks are published as one commit."""

from __future__ import annotations

import contextlib
import errno
import math
import os
import time
from typing import Any

from . import mounts, writers
from .commits import warn_of_commit
from .connection import Connection
from .errors import Error, Gone, Indeterminate, Invalid, Unavailable
from .view import View, call, connection_to, list_views

TIMEOUT_MS = 600_000  # The node's default.
TIMEOUT_S_MAX = 1_000_000  # The command line has the same limit.


def _number(name: str, given: int | None, variable: str) -> int:
    text = os.environ.get(variable, "") if given is None else str(given)
    if not text:
        raise Invalid(f"a group commit needs `{name}`, or the environment variable {variable}")
    if not (text.isascii() and text.isdigit() and len(text) < 10):
        raise Invalid(f"{variable if given is None else name} must be a whole number, not {text!r}")
    return int(text)


def parameters(group: str | None, size: int | None, rank: int | None, timeout: float | None) -> dict[str, Any] | None:
    """Returns the parameters of view.group_commit, or None for an ordinary commit."""
    if group is None:
        if (size, rank, timeout) != (None, None, None):
            raise Invalid("`size`, `rank` and `timeout` need `group`")
        return None
    params = {"group": group, "size": _number("size", size, "WORLD_SIZE"), "rank": _number("rank", rank, "RANK")}
    if timeout is not None:
        if not 0 < timeout <= TIMEOUT_S_MAX:
            raise Invalid(f"`timeout` must be more than 0 and at most {TIMEOUT_S_MAX} seconds, not {timeout}")
        params["timeout_ms"] = math.ceil(timeout * 1000)
    return params


def _arrive(connection: Connection, view: bytes, params: dict[str, Any]) -> dict[str, Any]:
    try:
        return dict(connection.end(connection.begin("view.group_commit", {"view": view, **params}))[0])
    except OSError:
        raise
    except BaseException:  # After an interrupt the connection stays open, and the rank would still count.
        with contextlib.suppress(OSError):
            leaving = {"view": view, "group": params["group"], "rank": params["rank"]}
            connection.end(connection.begin("view.group_leave", leaving))
        raise


def _commit_mount(socket_path: str, view: bytes, params: dict[str, Any]) -> dict[str, Any]:
    """A mount's view survives a restart of the node, so its rank resumes the call until the group's timeout."""
    params = {**params, "published": call(socket_path, "view.group_state", view=view)["published"]}
    deadline = time.monotonic() + params.get("timeout_ms", TIMEOUT_MS) / 1000
    connection = connection_to(socket_path)
    while True:
        try:
            return _arrive(connection, view, params)
        except Error as problem:
            if not isinstance(problem, Gone) and problem.symbol != "AGAIN":
                raise
        connection = _await_restart(socket_path, connection, deadline)
        params = {**params, "resume": True, "timeout_ms": max(1, math.ceil((deadline - time.monotonic()) * 1000))}


def _await_restart(socket_path: str, old: Connection, deadline: float) -> Connection:
    """Returns a connection to the next node."""
    while time.monotonic() < deadline:
        with contextlib.suppress(Unavailable):
            if old.is_lost():
                return connection_to(socket_path)
        time.sleep(0.1)
    raise Gone("the node has not restarted")


def _commit_own(own: View, params: dict[str, Any]) -> dict[str, Any]:
    """The handle reloads its view itself, because it must tell its open files."""
    own.require_writable()
    own.is_rank = True
    own.update_withholding()
    with own.committing() as (connection, view):
        answer = _arrive(connection, view, {**params, "reload": False})
    try:
        own.reload(mode="at-least", token=answer["token"])
    except OSError as problem:
        raise Error(
            errno.ESTALE,
            f"group {params['group']} was published as commit {answer['commit']}, but this handle does not show it "
            f"yet ({problem}); reload it, and do not repeat the commit",
        ) from problem
    return answer


def _choose_mount(own: View, volume: str) -> bytes | None:
    """A rank has one view. Returns the mount that is this rank's, or None if the handle's own view is."""
    views = mounts.views_seen(own.socket_path, volume, writable=True)
    if len(views) + own.has_drafts > 1:
        changed = {view["view"] for view in list_views(own.socket_path, volume) if view["dirty"]}
        views = [view for view in views if view in changed] or ([] if own.has_drafts else views[:1])
    if len(views) + own.has_drafts > 1:
        raise Invalid(
            f"{volume}: a rank commits one view, but there are changes in several; write the rank's files either "
            "through one mount or with `Volume.open`"
        )
    return views[0] if views else None


def commit(own: View, volume: str, params: dict[str, Any]) -> dict[str, Any]:
    """Returns the result of view.group_commit. `own` is the view of the calling handle."""
    if unclosed := writers.open_paths(own):
        raise Error(
            errno.EBUSY,
            f"remora://{volume}/{unclosed[0]} is still open for writing, so the group commit would not publish all of "
            "it; close the file and commit again",
        )
    mounted = _choose_mount(own, volume)
    try:
        if mounted is None:
            answer = _commit_own(own, params)
        else:
            answer = _commit_mount(own.socket_path, mounted, params)
    except Gone:
        raise Indeterminate("the node stopped during a commit; `Volume.log` shows whether it was published") from None
    warn_of_commit(volume, answer, in_group=True)
    return answer
