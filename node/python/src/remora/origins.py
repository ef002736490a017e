"""Volumes that show a bucket or a Hub repository in place (docs/guides/in-place.md)."""

from __future__ import annotations

import contextlib
import logging
import posixpath
import re
import time
from collections.abc import Sequence
from dataclasses import dataclass
from datetime import timedelta
from typing import TYPE_CHECKING, Any

from .errors import Indeterminate, Invalid, Unavailable
from .tags import volume_of
from .view import call

if TYPE_CHECKING:
    from .volume import Volume

# In a fleet, each listing waits for up to a second, which a loader cannot afford for each file.
READS_APART_MAX = 16
SERIES_S = 10

_log = logging.getLogger("remora")
_warned: set[tuple[str, int]] = set()  # volumes and the times of their old listings


@dataclass(frozen=True)
class Refresh:
    objects: int
    added: int
    changed: int
    removed: int
    skipped: int  # keys that cannot be files


def is_url(name: str) -> bool:
    """Whether the name has a scheme. The node knows which ones it can read."""
    return re.match(r"(?!remora:)[a-z][a-z0-9]*://", name) is not None


def parameters(interval: timedelta | None, include: Sequence[str] = (), **others: Any) -> dict[str, Any]:
    """Returns the parameters of volume.create and volume.set."""
    found = {key: value for key, value in others.items() if value not in (None, False)}
    if include:
        found["include"] = [include] if isinstance(include, str) else list(include)
    if interval is not None:
        if not isinstance(interval, timedelta) or (interval and interval < timedelta(seconds=1)):
            raise Invalid(f"refresh must be a timedelta of at least one second, or of 0 for none, not {interval!r}")
        found["refresh_ms"] = interval // timedelta(milliseconds=1)
    return found


def await_listing(socket: str, name: str, is_new: bool) -> None:
    """Deletes a new volume whose origin cannot be listed, because it would block an attempt with other options."""
    try:
        listing = call(socket, "volume.refresh", name=name, if_missing=True)
    except OSError as problem:
        if is_new and not isinstance(problem, (Unavailable, Indeterminate)):
            with contextlib.suppress(OSError):
                call(socket, "volume.delete", name=name)
        raise

    if is_new and not listing.get("public"):
        _log.warning("the nodes of this cluster can now read the origin of volume %s; `remora volume delete %s` ends that", name, name)


def open_path(socket: str, name: str, path: str, required: bool) -> None:
    """Brings the path of an implicit volume up to date. An old listing is logged once, because fsspec opens a URL for each read."""
    answer = call(socket, "volume.refresh", name=name, if_missing=True, path=path, required=required)
    listing = name, answer["listed_ms"]
    if answer.get("warning") and (required or listing not in _warned):
        _warned.add(listing)
        _log.warning("%s", answer["warning"])


@dataclass
class _Series:
    """The reads of one volume that have followed each other without a pause."""
    scope: str  # the common directory of their paths
    count: int = 0
    read_at: float = 0
    listed_at: float | None = None  # of that scope


_series: dict[tuple[str, str], _Series] = {}


def open_for_read(socket: str, name: str, path: str) -> bool:
    """Opens the path, unless a loader is reading many: those share a listing of their common directory. Returns False if the path was not listed now."""
    now = time.monotonic()
    series = _series.get((socket, name))
    if series is None or now - series.read_at > SERIES_S:
        series = _series[socket, name] = _Series(path)

    scope = posixpath.commonpath([series.scope, path])
    if scope != series.scope:
        series.scope, series.listed_at = scope, None
    series.count += 1
    series.read_at = now

    if series.count <= READS_APART_MAX:
        open_path(socket, name, path, required=False)
        return True
    if series.listed_at is not None and now - series.listed_at < SERIES_S:
        return False

    open_path(socket, name, scope, required=False)
    series.read_at = time.monotonic()
    if series.scope == scope:  # Another thread may have widened it.
        series.listed_at = series.read_at
    return scope == path


def resolve(socket: str, url: str, create: bool = False) -> tuple[str, str]:
    """Returns the volume's name, and the path in it."""
    found = call(socket, "volume.resolve", url=url, create=create)
    if create:
        await_listing(socket, found["name"], found["created"])
    return found["name"], found["path"]


def refresh(self: Volume) -> Refresh:
    """Lists the volume's [origin](../guides/in-place.md) again, and commits the differences. Returns the numbers
    `objects`, `added`, `changed`, `removed` and `skipped`. Mounts need a `reload()` afterwards, unless they follow.

        print(remora.Volume.from_name("s3://models/llama").refresh().changed)
    """
    answer = call(self._socket, "volume.refresh", name=volume_of(self.name))
    return Refresh(answer["objects"], answer["added"], answer["changed"], answer["removed"], answer["skipped"])
