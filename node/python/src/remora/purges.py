"""Volume.purge and Volume.purge_status."""

from __future__ import annotations

import logging
import time
from dataclasses import dataclass, field
from pathlib import PurePosixPath
from typing import TYPE_CHECKING

from .tags import volume_of
from .view import call

if TYPE_CHECKING:
    from .volume import Volume

POLL_S = 1.0  # Each poll asks all nodes.

_log = logging.getLogger("remora")


@dataclass(frozen=True)
class Purge:
    versions: int
    size: int  # bytes of distinct file data
    shared: list[str]  # the first 1,000 other names of the data, as VOLUME:/PATH or VOLUME@TAG:/PATH
    staying: list[str]  # possible copies that are not purged
    unsearched: dict[str, str]  # the volumes that were not fully searched, with the reasons
    volumes: list[str]  # in which a purge was committed
    lost: list[str] = field(default_factory=list)  # copies whose deletion has replaced a concurrent write


@dataclass(frozen=True)
class PurgeStatus:
    complete: bool  # all nodes have confirmed, and the bucket is clean
    confirmed: list[str]
    pending: dict[str, str]  # the nodes that may still have the data, with the reasons
    bucket_clean: bool | None  # None if the volume has no bucket


def _name(shared: dict[str, str]) -> str:
    return f"{shared['volume']}{'@' if shared['tag'] else ''}{shared['tag']}:/{shared['path']}"


def purge(
    self: Volume, path: str | PurePosixPath, *, recursive: bool = False, force: bool = False,
    equal: bool = False, missing: bool = False, dry_run: bool = False,
) -> Purge:
    """[Erases](../guides/purge.md) a file with all its versions, which cannot be undone. If tags, other volumes or other paths
    share the data, it raises FileExistsError, or with `force` purges them too. The result has `versions`, `size`,
    `shared`, `staying` (possible copies that are not purged), `lost` (concurrent writes to deleted copies), `unsearched` and `volumes`.
    The options are those of `remora purge`. The nodes erase the data in the background; see `purge_status`.

        print(volume.purge("patients/4711.dcm", dry_run=True).shared)
    """
    answer = call(
        self._socket, "volume.purge", name=self.name, path=self._in_volume(path), recursive=recursive, force=force,
        equal=equal, missing=missing, dry_run=dry_run,
    )
    return Purge(
        versions=answer["versions"],
        size=answer["bytes"],
        shared=[_name(one) for one in answer["shared"] if not one["stays"]],
        staying=[_name(one) for one in answer["shared"] if one["stays"]],
        unsearched={one["volume"]: one["reason"] for one in answer["unsearched"]},
        volumes=answer["volumes"],
        lost=[f"{one['volume']}:/{one['path']}" for one in answer.get("lost", ())],
    )


def purge_status(self: Volume, *, timeout: float = 0) -> PurgeStatus:
    """Returns how far the volume's purges are: `complete`, the `confirmed` and `pending` nodes, and `bucket_clean`.
    It first waits up to `timeout` seconds for the running nodes and the bucket.

        assert volume.purge_status(timeout=600).complete
    """
    deadline = time.monotonic() + timeout
    while True:
        status = call(self._socket, "volume.purge_status", name=volume_of(self.name))
        if not status["running"] or time.monotonic() >= deadline:
            break
        time.sleep(POLL_S)

    for one in status["nodes"]:
        if one["state"] == "confirmed" and one["reason"]:
            _log.warning("%s: node %s has confirmed the purge, %s", self.name, one["node"], one["reason"])
    return PurgeStatus(
        complete=status["complete"],
        confirmed=[one["node"] for one in status["nodes"] if one["state"] == "confirmed"],
        pending={one["node"]: one["reason"] for one in status["nodes"] if one["state"] not in ("confirmed", "unused")},
        bucket_clean=None if status["bucket"] is None else status["bucket"]["clean"],
    )
