"""Reads ranges of files with many requests in flight, so that a node fetches them from its peers in parallel."""

from __future__ import annotations

import contextlib
import io
import os
from collections import deque
from collections.abc import Callable, Iterable, Iterator
from typing import Any

from .connection import Call
from .errors import Unavailable
from .streams import CHUNK, Held, open_complete
from .view import View

WINDOW = 32  # The node serves this many requests of one connection at once.
_PREAD_MAX = 1 << 30  # Linux returns less than 2 GiB from one read.

Found = tuple[View, str, dict[str, Any]]  # a view, the path of a file without symbolic links, and its entry


class Download:
    """One range of a file. `start` and `end` have the same meaning as in a slice.

    Its requests can be sent before its data is needed. An error is raised only when the data is read."""

    def __init__(self, find: Callable[[], Found], start: int | None = None, end: int | None = None) -> None:
        self.size = 0
        self.failure: OSError | None = None
        self.calls: deque[Call] = deque()  # in flight, in the order of their offsets
        self._file: io.RawIOBase | None = None  # only for a range that takes several requests
        self._offsets: deque[int] = deque()  # of the requests that have not been sent
        try:
            self._open(*find(), slice(start, end))
        except OSError as problem:
            self.failure = problem

    def _open(self, view: View, path: str, entry: dict[str, Any], wanted: slice) -> None:
        # All requests use this connection, so a restart of the node cannot give them another version of the file.
        self._view = view
        self._connection, view_id = view.attach()
        self._params: dict[str, Any] = {"view": view_id, "path": path, "trust_disk": True}

        self._start, end, _ = wanted.indices(entry["size"])
        self.size = max(0, end - self._start)
        self._end = self._start + self.size

        if self.size > CHUNK:
            self._file = open_complete(view, path) if entry["complete"] else Held(view, path, trust_disk=True)
        if isinstance(self._file, Held):
            self._params.update(self._file.read_params())

        # An empty range takes a request too, which the node audits, and refuses for a special file.
        if not isinstance(self._file, io.FileIO):
            self._offsets.extend(range(self._start, self._end, CHUNK) or [self._start])

    def request(self, calls_max: int) -> None:
        while self._offsets and len(self.calls) < calls_max:
            offset = self._offsets.popleft()
            params = {**self._params, "offset": offset, "length": min(CHUNK, self._end - offset)}
            self.calls.append(self._connection.begin("fs.read", params))

    def lets_next_start(self) -> bool:
        """The next range must wait behind one that has more to request or holds a descriptor. In an outage it
        would only add its own timeout."""
        return not (self._offsets or isinstance(self._file, io.FileIO) or isinstance(self.failure, Unavailable))

    def pieces(self, local_size: int = CHUNK) -> Iterator[bytes]:
        """Yields the data. `local_size` is the size of a piece that is read from the node's own file."""
        if self.failure is not None:
            raise self.failure

        if isinstance(self._file, io.FileIO):
            for offset in range(self._start, self._end, local_size):
                yield os.pread(self._file.fileno(), min(local_size, self._end - offset), offset)

        while self._offsets or self.calls:
            self.request(WINDOW)
            yield self._connection.end(self.calls.popleft())[0]["data"]

    def read(self) -> bytes:
        if self.size <= CHUNK or isinstance(self._file, io.FileIO):
            return b"".join(self.pieces(_PREAD_MAX))  # A single piece is not copied.

        # A join would keep all pieces beside their copy. `getvalue` returns the buffer itself.
        whole = io.BytesIO()
        whole.writelines(self.pieces())
        return whole.getvalue()

    def close(self) -> None:
        while self.calls:
            self._connection.ignore(self.calls.pop())
        if self._file is not None:
            self._file.close()


@contextlib.contextmanager
def in_turn(downloads: Iterable[Download]) -> Iterator[Iterator[Download]]:
    """Gives an iterator over the downloads, which has started the next ones whenever it yields one. It closes them."""
    started: deque[Download] = deque()
    pending = iter(downloads)

    def start_more() -> None:
        room = WINDOW - sum(len(download.calls) for download in started)
        while room > 0 and len(started) < WINDOW and (not started or started[-1].lets_next_start()):
            download = next(pending, None)
            if download is None:
                return
            started.append(download)
            download.request(room)
            room -= len(download.calls)

    def each() -> Iterator[Download]:
        start_more()
        while started:
            yield started[0]
            started.popleft().close()
            start_more()

    try:
        yield each()
    finally:
        for download in started:
            download.close()
