"""Temporary files that the node copies and uploads while they are still being written."""

from __future__ import annotations

import contextlib
import io
import os
import shutil
from typing import IO, Any

from .streams import CHUNK, open_unnamed, reader_of
from .view import View
from .wrappers import interrupts_request

_STEP = 8 << 20  # The node uploads no less at a time.


class Staged(io.FileIO):
    """The data of a file that will be put at `path`. Staging only saves time, so its errors are left to that put."""

    def __init__(self, view: View, path: str, in_memory: bool = False) -> None:
        super().__init__(open_unnamed(in_memory or view.requires_encryption()), "w+b")
        self._view, self._path, self._pid = view, path, os.getpid()
        self._written = 0
        self._is_staged: bool | None = None  # False: the node has refused, and is not asked again.

    def write(self, data: Any) -> int:
        written = super().write(data)
        self._written += written
        if self._written >= _STEP and self._is_staged is not False and not interrupts_request():
            self._written %= _STEP
            self._stage([self.fileno()], fd=0)
        return written

    def withdraw(self) -> None:
        """Frees the node's copy, because the file will not be put."""
        if self._is_staged:
            self._stage([])

    def _stage(self, descriptors: list[int], **params: Any) -> None:
        self._is_staged = False
        if self._pid == os.getpid():
            with contextlib.suppress(OSError):
                self._is_staged = self._view.call("fs.stage", descriptors, path=self._path, **params)[0]["staged"]

    def __del__(self) -> None:
        """The layer above closes this file."""


def spool(view: View, path: str, begun: bytes, source: IO[bytes], in_memory: bool = False) -> int:
    """Returns a descriptor of a temporary file that contains `begun` and the rest of `source`."""
    staged = Staged(view, path, in_memory)
    try:
        with io.BufferedWriter(staged) as copy:
            copy.write(begun)
            shutil.copyfileobj(source, copy, CHUNK)
            copy.flush()
            return reader_of(copy.fileno())
    except BaseException:
        staged.withdraw()
        raise
