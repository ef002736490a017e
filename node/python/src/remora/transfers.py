"""The local side of fsspec's `get` and `put`: their files, and the callbacks that follow their progress."""

from __future__ import annotations

import os
from collections.abc import Iterator
from typing import Any, NamedTuple

from fsspec.callbacks import NoOpCallback  # type: ignore

from .downloads import Download
from .edits import NewFiles, Place


class Transfer(NamedTuple):
    source: Any
    target: Any
    progress: Any  # the callback for the bytes of this file


def report_each(pairs: list[tuple[Any, Any]], callback: Any) -> Iterator[Transfer]:
    """Yields the sources with their targets, and tells the callback of the whole call about each."""
    callback = callback or NoOpCallback()
    callback.set_size(len(pairs))

    for source, target in callback.wrap(pairs):
        # An old NoOpCallback has every attribute, so its class is asked.
        if hasattr(type(callback), "branched"):
            with callback.branched(source, target) as child:
                yield Transfer(source, target, child)
        else:
            options: dict[str, Any] = {}
            callback.branch(source, target, options)
            yield Transfer(source, target, options.get("callback") or NoOpCallback())


def save(download: Download, transfer: Transfer) -> None:
    """Creates the local file, or an empty directory. A missing source leaves the target as it is."""
    if isinstance(download.failure, IsADirectoryError):
        os.makedirs(transfer.target, exist_ok=True)
        return

    # fsspec's own file systems create the directory before they look for the source.
    os.makedirs(os.path.dirname(transfer.target) or ".", exist_ok=True)
    if download.failure is not None:
        raise download.failure

    transfer.progress.set_size(download.size)
    with open(transfer.target, "wb") as file:
        for piece in download.pieces():
            transfer.progress.relative_update(file.write(piece))


def load(files: NewFiles, place: Place, transfer: Transfer) -> None:
    """Adds the local file to the new files of a commit."""
    with open(transfer.source, "rb") as file:
        size = os.fstat(file.fileno()).st_size
        transfer.progress.set_size(size)
        files.add_file(place, file)
        transfer.progress.relative_update(size)
