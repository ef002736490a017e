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


def _end_files(view: View) -> bool:
    """Deals with the files that the program has left open. Returns whether the view may be committed."""
    unclosed = [(weakref.ref(file), file.binary.destination) for file in _files[view] if _is_open_here(file)]

    for reference, destination in unclosed:
        # A new file is not in the view yet. A signal handler may have ended the program in the middle of it.
        if not destination.mode.in_place:
            _log.warning("%s is not published: the program ended before closing it", destination)
            continue

        # The view already has some of this file's writes, so it needs the buffered ones too.
        try:
            force_close(reference)
        except (UnknownWrapper, OSError) as problem:
            _log.warning("%s cannot be closed: %s", destination, problem)
            return False
    return True


def _end_all(has_crashed: bool) -> None:
    wait_for_dropped_files()

    # After an uncaught exception, the files may be only a part of the program's result.
    for view in list(_files):
        view.end_drafts(commits=not has_crashed and _end_files(view))
