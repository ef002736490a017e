"""The uncommitted changes in this node's mounts, for calls that read the latest state of a volume."""

from __future__ import annotations

import logging
import posixpath
from collections.abc import Iterable
from typing import Any

from .view import call

_log = logging.getLogger("remora")

_MOUNTS_NAMED_MAX = 3  # A machine may run dozens of jobs on one volume.
_mentioned: set[str] = set()  # A function that mounts in a loop gets one warning for each volume.


def _warn(socket_path: str, method: str, what: str, **params: Any) -> bool:
    """Returns whether there are such changes."""
    mounts = call(socket_path, method, **params)["mounts"]
    for mount in mounts[:_MOUNTS_NAMED_MAX]:
        _log.warning("%s lacks %s", what, mount["text"])
    if len(mounts) > _MOUNTS_NAMED_MAX:
        _log.warning("%s also lacks the changes in %d more; `remora mounts` lists them", what, len(mounts) - _MOUNTS_NAMED_MAX)
    return bool(mounts)


def publish(socket_path: str, volume: str, what: str, path: str = "") -> None:
    """Commits the finished changes of automatic mounts before a snapshot, and warns of what `what` will still lack."""
    _warn(socket_path, "mount.publish", what, volume=volume, path=path)


def publish_paths(socket_path: str, volume: str, what: str, root: str, paths: Iterable[str]) -> None:
    """The same for these paths below `root`."""
    for path in paths:
        publish(socket_path, volume, what, posixpath.normpath(f"/{root}/{path}").lstrip("/"))


def mention(socket_path: str, volume: str, path: str, own_view: bytes) -> None:
    """Says that other mounts have uncommitted changes. It never waits."""
    params = {"volume": volume, "path": path, "except": own_view}
    if volume not in _mentioned and _warn(socket_path, "mount.pending", f"the latest commit of {volume}", **params):
        _mentioned.add(volume)
