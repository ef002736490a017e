"""Makes the final commits of the mounts that are still in use when the process exits or gets SIGTERM.

The node commits them too, but only after the process has ended, and a scheduler may then remove the machine.
"""

from __future__ import annotations

import atexit
import contextlib
import logging
import os
import signal
from collections.abc import Callable, Iterator

_log = logging.getLogger("remora")
_commits: set[Callable[[], None]] = set()


@contextlib.contextmanager
def committing_at_exit(commit: Callable[[], None]) -> Iterator[None]:
    _commits.add(commit)
    try:
        yield
    finally:
        _commits.discard(commit)


@atexit.register
def _commit_all() -> None:
    for commit in list(_commits):
        try:
            commit()
        except OSError as problem:
            _log.error("the final commit has failed, and the node keeps the changes: %s", problem)


def _on_sigterm(_number: int, _frame: object) -> None:
    # A framework that has taken the signal over may call the former handler before it saves a checkpoint.
    if signal.getsignal(signal.SIGTERM) is not _on_sigterm:
        return

    signal.signal(signal.SIGTERM, signal.SIG_DFL)
    try:
        _commit_all()
    finally:
        signal.raise_signal(signal.SIGTERM)
        os._exit(128 + signal.SIGTERM)  # The first process of a container ignores the signal.


def _program_handles_sigterm() -> bool:
    return signal.getsignal(signal.SIGTERM) not in (signal.SIG_DFL, _on_sigterm)


def update_handler() -> None:
    """Handles SIGTERM while there are mounts, unless the program does."""
    if not _program_handles_sigterm():
        with contextlib.suppress(ValueError):  # Only the main thread can set a handler.
            signal.signal(signal.SIGTERM, _on_sigterm if _commits else signal.SIG_DFL)


def _leave_to_parent() -> None:
    _commits.clear()
    if signal.getsignal(signal.SIGTERM) is _on_sigterm:
        update_handler()


os.register_at_fork(after_in_child=_leave_to_parent)
