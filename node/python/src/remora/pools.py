"""Pins for pools of nodes, and waiting for pinned data (docs/guides/deploying.md)."""

from __future__ import annotations

import errno
import time
from dataclasses import dataclass
from typing import TYPE_CHECKING, Any

from .connection import default_socket
from .errors import Error, Invalid
from .view import call

if TYPE_CHECKING:
    from .volume import Path, Volume

NAMED_MAX = 10  # nodes in the text of an exception


@dataclass(frozen=True)
class PoolPin:
    """A path that the nodes of a pool keep cached."""

    pool: str
    path: str


@dataclass(frozen=True)
class PoolNode:
    """A node of a pool. Its `state` is "ready", "fetching", "behind", "stalled", "full", "refused", "silent" or
    "offline". A node of a release without pools has "too_old". `present` is the part of `size` that it has cached."""

    name: str
    state: str
    size: int
    present: int
    problem: str


def _nodes_of(poll: dict[str, Any]) -> list[PoolNode]:
    return [PoolNode(node["name"], node["state"], node["bytes"], node["present"], node["problem"]) for node in poll["nodes"]]


def _describe(pool: str, poll: dict[str, Any], live: int, min_nodes: int | None) -> str:
    summary = f"{poll['counts']['ready']} of {live} nodes of pool {pool} are ready"
    if live == 0:
        summary = f"no live node was started with --pool {pool}"
    elif min_nodes is not None:
        summary += f", but min_nodes is {min_nodes}"

    others = [f"{node.name} is {node.state}: {node.problem}".rstrip(": ") for node in _nodes_of(poll) if node.state != "ready"]
    return "; ".join([summary, *others[:NAMED_MAX]])


def _wait(socket_path: str, params: dict[str, Any], min_nodes: int | None, timeout: float) -> dict[str, Any]:
    """Returns the last answer of pool.status. `remora pin --pool --wait` has the same rules."""
    delay, ready, progress = 0.1, 0, time.monotonic()
    while True:
        poll: dict[str, Any] = call(socket_path, "pool.status", **params)
        counts, now = poll["counts"], time.monotonic()
        if counts["ready"] > ready or counts["fetching"] > 0:
            progress = now

        ready, busy, hopeless = counts["ready"], counts["fetching"] + counts["behind"], counts["full"] + counts["refused"]
        live = ready + busy + hopeless + counts["stalled"] + counts["silent"]
        wanted = max(live, 1) if min_nodes is None else min_nodes
        is_late = now >= progress + timeout
        if ready >= wanted and (busy == 0 or is_late):
            return poll

        if is_late or (min_nodes is None and hopeless > 0 and busy == 0):
            text = _describe(params["pool"], poll, live, min_nodes)
            raise Error(errno.EIO, text) if hopeless + counts["stalled"] > 0 else TimeoutError(errno.ETIMEDOUT, text)

        time.sleep(delay)
        delay = min(2 * delay, 1)


def pin_pool(
    self: Volume, pool: str, *paths: Path, wait: bool = False, min_nodes: int | None = None, timeout: float = 30
) -> list[PoolNode]:
    """Pins the paths, or the whole volume, on all nodes that were started with `--pool`, also on those that join later,
    and returns the nodes. It needs a full credential. With `wait`, it returns when all live nodes have the data.
    `min_nodes` implies `wait`, and lets the other nodes fail. Raises Error if a node is full, refused or stalled, and
    TimeoutError if too few are ready and none has been fetching for `timeout` seconds. The pin stays in either case.

        volume.at("next").pin_pool("gpu", "/llama", min_nodes=64)
    """
    if min_nodes is not None and (not isinstance(min_nodes, int) or min_nodes < 0):
        raise Invalid(f"`min_nodes` must be an integer of at least 0, not {min_nodes!r}")
    if not isinstance(timeout, (int, float)) or not timeout >= 0:
        raise Invalid(f"`timeout` must be at least 0 seconds, not {timeout!r}")

    params = {"name": self.name, "pool": pool, **self._at(paths)}
    call(self._socket, "pool.pin", **params)
    if wait or min_nodes is not None:
        return _nodes_of(_wait(self._socket, params, min_nodes, timeout))
    return _nodes_of(call(self._socket, "pool.status", **params))


def pool_pins(self: Volume) -> list[PoolPin]:
    """Returns the pins that pools have of this volume or tag.

        pools = {pin.pool for pin in volume.at("next").pool_pins()}
    """
    return [
        PoolPin(pool=pin["pool"], path=pin["path"])
        for pin in call(self._socket, "volume.pins").get("pool_pins", [])
        if (pin["volume"], pin["at"]) == self.name.partition("@")[::2]
    ]


def unpin_pool(self: Volume, pool: str, *paths: Path) -> None:
    """Removes the pool's pins at and below the paths, or all of them if no path is given. Raises FileNotFoundError if
    there are none.

        volume.at("next").unpin_pool("gpu")
    """
    call(self._socket, "pool.unpin", name=self.name, pool=pool, **self._at(paths))


def wait_for_pins(*, socket: str | None = None) -> None:
    """Waits until this machine has all data of its own pins, and of those of its pools. Raises OSError with ENOSPC if a
    pin does not fit, and Unavailable if one is stalled for 30 seconds.

        remora.wait_for_pins()
    """
    call(socket or default_socket(), "node.await_pins")
