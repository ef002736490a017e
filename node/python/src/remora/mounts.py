"""Finds the mounts of a volume that this process sees: those of the node, and those of `remora run`.

A mount is identified by an extended attribute, because gVisor reports every FUSE mount with the type "fuse" and the
source "none". Reading an attribute blocks for as long as the file system's server is stalled. Mounts are therefore
probed concurrently, only while the node has a view that has not been found yet, and with a timeout unless the mount
table attributes them to the volume. FUSE mounts with the subtype of another program are never touched.
"""

from __future__ import annotations

import logging
import os
import re
import subprocess
import sys
import threading
from collections.abc import Iterator
from concurrent.futures import FIRST_COMPLETED, Future, wait
from typing import NamedTuple

from .view import list_views

PROBE_S = 5.0  # How long a mount that may be unrelated has to answer.
_TYPE = "fuse.remora"
_VIEW_XATTR = "user.remora.view"  # The id of the view that a mount shows, as 32 hex digits.
_PROBE = "import os, sys; os.write(1, os.getxattr(sys.argv[1], sys.argv[2]))"

_log = logging.getLogger("remora")


class _Mount(NamedTuple):
    id: str
    path: str
    type: str
    source: str
    is_writable: bool


# Probes that have timed out. A blocked probe keeps its mount alive, so the kernel cannot reuse the mount's id.
_stalled: dict[_Mount, Future[bytes]] = {}
os.register_at_fork(after_in_child=_stalled.clear)


def _unescape(text: str) -> str:
    return re.sub(r"\\([0-7]{3})", lambda digits: chr(int(digits[1], 8)), text)


def _candidates() -> Iterator[_Mount]:
    with open("/proc/self/mountinfo", encoding="utf-8", errors="surrogateescape") as table:
        for line in table:
            first, _, second = line.partition(" - ")
            fields, (kind, source, *_) = first.split(" "), second.split(" ")
            if kind in (_TYPE, "fuse"):
                yield _Mount(fields[0], _unescape(fields[4]), kind, source, "rw" in fields[5].split(","))


def device_at(path: str) -> int:
    """Returns the st_dev of the topmost mount at the path, or 0. A stat would wait until the mount is served."""
    device = 0
    with open("/proc/self/mountinfo", encoding="utf-8", errors="surrogateescape") as table:
        for line in table:
            fields = line.split(" ")
            if _unescape(fields[4]) == path:
                device = os.makedev(*map(int, fields[2].split(":")))
    return device


def view_at(path: str) -> bytes:
    """Returns the id of the view that this process sees at the path. It is empty outside a mount."""
    try:
        return bytes.fromhex(os.getxattr(path, _VIEW_XATTR).decode())
    except (OSError, ValueError):
        return b""


def _read_view(mount: _Mount, is_known: bool) -> bytes:
    if is_known or mount.type == _TYPE or not sys.executable or hasattr(sys, "frozen"):
        return os.getxattr(mount.path, _VIEW_XATTR)
    # If a foreign server accepts a request and never answers, the process that sent it cannot even exit.
    command = [sys.executable, "-I", "-S", "-c", _PROBE, mount.path, _VIEW_XATTR]
    quiet = subprocess.DEVNULL
    return subprocess.run(command, stdin=quiet, stdout=subprocess.PIPE, stderr=quiet, timeout=PROBE_S, cwd="/").stdout


def _probe(mount: _Mount, is_known: bool) -> Future[bytes]:
    """The result is the id of the mount's view, or empty."""
    result: Future[bytes] = Future()

    def run() -> None:
        try:
            result.set_result(bytes.fromhex(_read_view(mount, is_known).decode()))
        except (OSError, ValueError):  # The mount is foreign, or it is gone, or its node is.
            result.set_result(b"")
        except BaseException as problem:
            result.set_exception(problem)

    threading.Thread(target=run, name="remora-probe", daemon=True).start()
    return result


def _mountable_views(socket_path: str, volume: str, writable: bool) -> set[bytes]:
    """A view without a label belongs to one connection, and this package never mounts its own views."""
    views = [view for view in list_views(socket_path, volume) if bool(view.get("at")) == ("@" in volume)]
    return {view["view"] for view in views if view["label"] and not (writable and view["read_only"])}


def _find(mounts: list[_Mount], missing: set[bytes], is_known: bool) -> Iterator[bytes]:
    """Yields the views in `missing` that the mounts show, and removes them from the set."""
    waiting = {}
    for mount in mounts if missing else ():
        if mount not in _stalled or _stalled[mount].done():
            _stalled.pop(mount, None)
            waiting[_probe(mount, is_known)] = mount
    silent = [mount for mount in mounts if mount not in waiting.values()]
    while waiting and missing:
        answered, _ = wait(waiting, None if is_known else PROBE_S, FIRST_COMPLETED)
        if not answered:
            _stalled.update({mount: probe for probe, mount in waiting.items()})
            silent += waiting.values()
            break
        for probe in answered:
            mount = waiting.pop(probe)
            if isinstance(probe.exception(), subprocess.TimeoutExpired):
                silent.append(mount)
            elif probe.result() in missing:
                missing.remove(probe.result())
                yield probe.result()
    for mount in silent if missing else ():
        _log.warning(
            "the FUSE mount %s does not answer and is skipped; if it is a Remora volume, repeat the call later",
            mount.path,
        )


def views_seen(socket_path: str, volume: str, writable: bool = False) -> list[bytes]:
    """Returns the views of a volume that are mounted in this process's mount namespace."""
    mounts = [mount for mount in _candidates() if mount.is_writable or not writable]
    if not mounts:
        return []
    missing = _mountable_views(socket_path, volume, writable)
    known = [one for one in mounts if one.source == f"remora:{volume}" or (one.type, one.source) == (_TYPE, volume)]
    others = [one for one in mounts if one not in known]
    return [*_find(known, missing, True), *_find(others, missing, False)]
