"""Mounts that have lost their path, but in which this process still writes to open files.

The node serves such a mount until its last file is closed, and commits it in the background and at its end. The mount
table no longer lists it, so this module remembers it for the commits that a program waits for.
"""

from __future__ import annotations

import atexit
import contextlib
import logging
import os

from .commits import warn_of_commit
from .view import call, list_views

_log = logging.getLogger("remora")
_views: dict[bytes, tuple[str, str]] = {}  # The socket and the volume of each view.
os.register_at_fork(after_in_child=_views.clear)


def remember(socket: str, volume: str, view: bytes) -> None:
    _views[view] = (socket, volume)


def find(socket: str, volume: str, only_automatic: bool = False) -> list[bytes]:
    """Returns the views that still exist, and forgets those that the node has closed."""
    known = [view for view, source in _views.copy().items() if source == (socket, volume)]
    listed = {one["view"]: one for one in list_views(socket, volume)} if known else {}

    found = []
    for view in known:
        if view not in listed:
            _views.pop(view, None)
        elif not only_automatic or (listed[view]["auto"] and not listed[view]["held"]):
            found.append(view)
    return found


def commit(socket: str, volume: str) -> None:
    """Commits as the end of a block does, which leaves out the files that are being saved."""
    for view in find(socket, volume, only_automatic=True):
        with contextlib.suppress(FileNotFoundError):  # The last file has just been closed.
            if call(socket, "view.group_state", view=view)["fragment"]:
                continue  # The changes of a failed group commit or conditional commit need an explicit one.
            warn_of_commit(volume, call(socket, "view.commit", view=view, automatic=True))


@atexit.register
def _commit_all() -> None:
    for socket, volume in set(_views.values()):
        # A program that has stopped its node would otherwise wait for a new one.
        if not os.path.exists(socket):
            continue
        try:
            commit(socket, volume)
        except OSError as problem:
            _log.error("the final commit has failed, and the node keeps the changes: %s", problem)
