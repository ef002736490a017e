"""The bucket of a volume: the parameter `bucket` of new volumes, and Volume.bucket."""

from __future__ import annotations

from dataclasses import dataclass
from datetime import datetime, timedelta, timezone
from typing import TYPE_CHECKING, Any, Literal, Union

from .errors import Invalid
from .tags import volume_of
from .view import call

if TYPE_CHECKING:
    from .volume import Volume

Choice = Union[str, Literal[False], None]


@dataclass(frozen=True)
class BucketStatus:
    url: str
    size: int  # bytes of the objects with file data
    objects: int
    backlog: int  # bytes of file data that are not in the bucket yet
    lag: timedelta  # the age of the oldest commit that cannot be recovered from the bucket yet
    lag_commits: int
    recovery_point: datetime | None  # the time of the newest state that can be recovered
    fenced: bool  # another volume has taken over the prefix, so this one is read-only
    error: str | None  # why the voters cannot write to the bucket
    encrypted: bool = False
    lost_files: int = 0  # files and earlier versions whose data could not be repaired


def parameters(choice: Choice, encrypt: bool) -> dict[str, Any]:
    """Returns the parameters of volume.create and volume.clone."""
    if choice is None:
        return {"encrypt": bool(encrypt)}
    if choice is not False and not isinstance(choice, str):
        raise Invalid(f"bucket must be a URL such as s3://BUCKET/PREFIX, or False, not {choice!r}")
    return {"bucket": choice, "encrypt": bool(encrypt)}


def bucket(self: Volume, url: str | None = None, *, wait: bool = False, encrypt: bool = False) -> BucketStatus:
    """Returns the status of the volume's [bucket](../guides/buckets.md): `url`, `size`, `objects`, `backlog`, `lag`,
    `lag_commits`, `recovery_point`, `fenced`, `encrypted`, `lost_files` and `error`. With `url`, it first gives the volume that
    bucket, which is [encrypted](../guides/buckets.md#encryption) if `encrypt` is true. With
    `wait`, it returns once every earlier commit can be recovered from the bucket. Raises Invalid if there is no bucket.

        volume.bucket("s3://acme-remora/weights", wait=True)
    """
    status = call(self._socket, "volume.bucket", name=volume_of(self.name), url=url, wait=wait, encrypt=bool(encrypt))
    point_ms = status["recovery_point_ms"]
    return BucketStatus(
        url=status["url"],
        size=status["size"],
        objects=status["objects"],
        backlog=status["backlog"],
        lag=timedelta(milliseconds=status["lag_ms"]),
        lag_commits=status["lag_commits"],
        recovery_point=None if point_ms is None else datetime.fromtimestamp(point_ms / 1000, timezone.utc),
        fenced=status["fenced"],
        error=status["error"],
        encrypted=status["encrypted"],
        lost_files=status["lost_files"],
    )
