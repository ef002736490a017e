"""Commits the files of `Volume.open` when their program exits, as Modal does when a container shuts down."""

from __future__ import annotations

import logging
import os
import weakref
from typing import Any

from . import ending
from .view import View
from .wrappers import UnknownWrapper
from .writers import force_close, wait_for_dropped_files

_log = logging.getLogger("remora")
_files: weakref.WeakKeyDictionary[View, weakref.WeakSet[Any]] = weakref.WeakKeyDictionary()


def watch(view: View, file: Any) -> None:
    """`file` is the outermost layer of a writer in that view."""
    _files.setdefault(view, weakref.WeakSet()).add(file)
    ending.register(_end_all)


def _is_open_here(file: Any) -> bool:
    return bool(file.is_outermost and not file.closed and file.binary.pid == os.getpid())


def _end_files(view: View, has_crashed: bool) -> None:
    """Closes the files that the program has left open, as Python does with local files."""
    unclosed = [(weakref.ref(file), file.binary.destination) for file in _files[view] if _is_open_here(file)]

    for reference, destination in unclosed:
        # The exception may have interrupted a save. A file that is modified in place has some of its writes in the view
        # already, so it needs the buffered ones too.
        if has_crashed and not destination.mode.in_place:
            _log.warning("%s is not published: the program failed before closing it", destination)
            continue

        try:
            force_close(reference)
        except (UnknownWrapper, OSError) as problem:
            result = "lacks its last writes" if destination.mode.in_place else "is not published"
            _log.warning("%s %s, because it cannot be closed: %s", destination, result, problem)


def _end_all(has_crashed: bool) -> None:
    wait_for_dropped_files()

    for view in list(_files):
        _end_files(view, has_crashed)
        view.end_drafts(commits=True, has_crashed=has_crashed)
