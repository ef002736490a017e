"""Finds the objects that a program has put around a file, such as io.BufferedWriter, GzipFile or ZipFile.

A wrapper buffers data or writes a trailer when it is closed, so a file that the program has left open is complete only
after its wrappers have been closed. A file does not know its wrappers; only the references to it show them. The
functions here pass weak references, because they count the strong ones.
"""

from __future__ import annotations

import gc
import inspect
import io
import logging
import sys
import tarfile
import threading
import types
import weakref
import zipfile
from collections.abc import Callable, Iterator
from typing import Any

_CLOSABLE = (io.IOBase, zipfile.ZipFile, tarfile.TarFile)  # Closing these completes what they have written.
_UNBUFFERED = (logging.StreamHandler, types.GeneratorType, types.CoroutineType)  # These hold no data for the file.
CLOSER = "remora-close"  # The name of a thread that closes a file or a view for the garbage collector.


class UnknownWrapper(Exception):
    """An object that cannot be closed safely may still be writing the file."""

    def __init__(self, name: str, has_finalizer: bool = False) -> None:
        super().__init__(f"{name} may still be writing it")
        self.has_finalizer = has_finalizer  # The object holds the file itself, and may close it when it is dropped.


def callers() -> Iterator[types.FrameType]:
    frame: types.FrameType | None = sys._getframe(1)
    while frame is not None:
        yield frame
        frame = frame.f_back


def _has_hidden_holder(target: weakref.ref[Any]) -> bool:
    """Whether there are references other than those of containers, objects and the variables of this thread."""
    visible = sum(held is target() for held in gc.get_referents(*gc.get_referrers(target())))
    hidden = sys.getrefcount(target()) - 1 - visible
    for frame in callers():
        code = frame.f_code
        if hidden > 0 and code.co_flags & inspect.CO_OPTIMIZED:  # Other frames keep their variables in a dictionary.
            hidden -= sum(frame.f_locals.get(name) is target() for name in {*code.co_varnames} - {*code.co_cellvars})
    return hidden > 0


def _is_wrapper(holder: Any) -> bool:
    kind = type(holder)
    is_part_of_gzip = kind.__name__ == "_WriteBufferStream"  # Since Python 3.12, it refers back to its GzipFile.
    return hasattr(kind, "close") and not issubclass(kind, _UNBUFFERED) and not is_part_of_gzip


def _direct_wrappers(target: weakref.ref[Any], is_file: bool) -> list[weakref.ref[Any]]:
    holders = gc.get_referrers(target())
    dictionaries = {id(holder): holder for holder in holders if type(holder) is dict}
    for owner in gc.get_referrers(*dictionaries.values()) if dictionaries else ():
        if _is_wrapper(owner) and id(getattr(owner, "__dict__", None)) in dictionaries:
            holders.append(owner)
    wrappers = [holder for holder in holders if _is_wrapper(holder)]
    for wrapper in wrappers:
        if not isinstance(wrapper, _CLOSABLE):
            raise UnknownWrapper(f"a {type(wrapper).__name__} object", is_file and hasattr(wrapper, "__del__"))
    return [weakref.ref(wrapper) for wrapper in wrappers]


def wrappers_of(file: weakref.ref[Any]) -> list[weakref.ref[Any]]:
    """Returns the wrappers in the order in which they must be closed, outermost first. Raises UnknownWrapper."""
    seen: set[int] = set()
    ordered = []

    def visit(target: weakref.ref[Any]) -> None:
        if target() is None or id(target()) in seen:
            return
        seen.add(id(target()))
        wrappers = _direct_wrappers(target, target is file)
        if _has_hidden_holder(target):
            raise UnknownWrapper("an extension module or another thread")
        for wrapper in wrappers:
            visit(wrapper)
        ordered.append(target)

    visit(file)
    return ordered[:-1]


def interrupts_request() -> bool:
    """Whether the garbage collector has interrupted a request of this thread, so that another one would deadlock."""
    modules_with_locks = (f"{__package__}.connection", f"{__package__}.view")
    frames = (frame for frame in callers() if frame.f_code.co_name != "__del__")  # A view's finalizer asks, too.
    return any(frame.f_globals.get("__name__") in modules_with_locks for frame in frames)


def close_for_finalizer(close: Callable[[], None]) -> None:
    """Calls a function that sends requests, in another thread if this one is in the middle of a request."""
    if interrupts_request():
        threading.Thread(target=close, name=CLOSER, daemon=False).start()
    else:
        close()
