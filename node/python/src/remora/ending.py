"""Runs functions at the very end of a program, and tells them whether an uncaught exception has ended it."""

from __future__ import annotations

import atexit
import contextlib
import os
import sys
import threading
from collections.abc import Callable

from .wrappers import callers

_functions: set[Callable[[bool], None]] = set()
_worker_pid = 0  # The process of `multiprocessing` in which _end_worker is registered.


def register(function: Callable[[bool], None]) -> None:
    """Call this in each process that needs it. The function runs once, however often it is registered."""
    global _worker_pid
    _functions.add(function)

    # A forked child of `multiprocessing` runs no exit handlers, but it runs the finalizers of that package.
    multiprocessing = sys.modules.get("multiprocessing")
    if _worker_pid != os.getpid() and multiprocessing is not None and multiprocessing.parent_process() is not None:
        _worker_pid = os.getpid()
        sys.modules["multiprocessing.util"].Finalize(None, _end_worker, exitpriority=-sys.maxsize)


def _end_all(has_crashed: bool) -> None:
    with contextlib.ExitStack() as each:  # One failure does not stop the others.
        while _functions:
            each.callback(_functions.pop(), has_crashed)


class _Exit:
    """Runs after all exit handlers, because a handler of the program may still write, close and commit files.
    `atexit` releases its handlers when the last one has run. The finalizers of the files themselves run too late: by
    then the connection to the node may be gone."""

    is_exiting = False

    def __call__(self) -> None:
        self.is_exiting = True

    def __del__(self) -> None:
        if self.is_exiting:
            # An interactive session has gone on after its last uncaught exception.
            _end_all(has_crashed=hasattr(sys, "last_value") and not hasattr(sys, "ps1"))


atexit.register(_Exit())


def _end_worker() -> None:
    """The finalizers run before the process waits for its threads, which may still be writing."""
    problem = sys.exc_info()[1]
    has_crashed = problem is not None and not isinstance(problem, SystemExit)
    if caller := next((frame for frame in callers() if frame.f_code.co_name in ("_bootstrap", "_launch")), None):
        # Newer versions of Python run the finalizers when the exception has become an exit code.
        has_crashed |= caller.f_code.co_name == "_launch" and caller.f_locals.get("code") != 0

    def others() -> list[threading.Thread]:
        threads = [thread for thread in threading.enumerate() if thread.is_alive() and not thread.daemon]
        return [thread for thread in threads if thread is not threading.current_thread()]

    def end() -> None:
        while threads := others():
            threads[0].join()
        _end_all(has_crashed)

    if others():
        threading.Thread(target=end, daemon=False).start()
    else:
        end()
