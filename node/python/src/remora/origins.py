"""Volumes that show a bucket or a Hub repository in place (docs/guides/in-place.md)."""

from __future__ import annotations

import contextlib
from collections.abc import Sequence
from dataclasses import dataclass
from datetime import timedelta
from typing import TYPE_CHECKING, Any

from .errors import Conflict, Indeterminate, Invalid, Unavailable
from .tags import volume_of
from .view import call

if TYPE_CHECKING:
    from .volume import Volume


@dataclass(frozen=True)
class Refresh:
    objects: int
    added: int
    changed: int
    removed: int
    skipped: int  # keys that cannot be files


def is_url(name: str) -> bool:
    return name.startswith(("s3://", "hf://"))


def _require_feature(socket: str) -> None:
    if "origins" not in call(socket, "node.info").get("features", ()):
        raise Conflict("the node runs a version of Remora that has no volumes with an origin; upgrade it first")


def parameters(socket: str, interval: timedelta | None, include: Sequence[str] = (), **others: Any) -> dict[str, Any]:
    """Returns the parameters of volume.create and volume.set. Fails if the node would ignore them."""
    found = {key: value for key, value in others.items() if value not in (None, False)}
    if include:
        found["include"] = [include] if isinstance(include, str) else list(include)
    if interval is not None:
        if not isinstance(interval, timedelta) or (interval and interval < timedelta(seconds=1)):
            raise Invalid(f"refresh must be a timedelta of at least one second, or of 0 for none, not {interval!r}")
        found["refresh_ms"] = interval // timedelta(milliseconds=1)
    if found:
        _require_feature(socket)
    return found


def await_listing(socket: str, name: str, is_new: bool) -> None:
    """Deletes a new volume whose origin cannot be listed, because it would block an attempt with other options."""
    try:
        call(socket, "volume.refresh", name=name, if_missing=True)
    except OSError as problem:
        if is_new and not isinstance(problem, (Unavailable, Indeterminate)):
            with contextlib.suppress(OSError):
                call(socket, "volume.delete", name=name)
        raise


def resolve(socket: str, url: str, create: bool = False) -> tuple[str, str]:
    """Returns the volume's name, and the path in it."""
    try:
        found = call(socket, "volume.resolve", url=url, create=create)
    except Invalid:
        _require_feature(socket)
        raise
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
