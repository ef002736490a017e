"""Files that a program writes through fsspec's `simplecache::` and `filecache::`.

These layers collect the data in a local file, and upload it with `put`, which does not get the file's mode. An append or an
exclusive creation would then replace the existing file."""

from __future__ import annotations

import os
import shutil
import tempfile
from typing import IO, Any

from .errors import Invalid
from .wrappers import callers

_BLOCK = 1 << 20


def _find_cached_file(local: str) -> Any:
    """Returns fsspec's LocalTempFile with that path if it is the caller of `put`, and otherwise None."""
    for frame in callers():
        if frame.f_globals.get("__name__") == "fsspec.implementations.cached":
            for file in [frame.f_locals.get("self"), *frame.f_locals.get("open_files", ())]:
                if type(file).__name__ == "LocalTempFile" and os.path.abspath(file.fn) == os.path.abspath(local):
                    return file
    return None


def _starts_with(file: IO[bytes], start: IO[bytes]) -> bool:
    return all(file.read(len(block)) == block for block in iter(lambda: start.read(_BLOCK), b""))


def upload(fs: Any, local: str, remote: str) -> bool:
    """Uploads a file that a cache has opened in mode `a` or `x`. Returns False if `put` should replace `remote` as usual."""
    cached = _find_cached_file(local)
    if cached is None or not {"a", "x"} & set(cached.mode):
        return False
    uploaded = vars(cached).get("_remora_uploaded")  # `open_files` uploads each file twice, first without flushing it.
    with open(local, "rb") as file:
        # Old versions of fsspec start with an empty temporary file. Newer ones use the cache's copy, which may be stale.
        is_copy = os.path.dirname(local) != tempfile.gettempdir() or not os.path.basename(local).startswith("tmp")
        if uploaded is not None:
            file.seek(uploaded)
        elif "a" in cached.mode and is_copy and fs.exists(remote):
            with fs.open(remote, "rb") as existing:
                if not _starts_with(file, existing):
                    raise Invalid(f"cannot append to {remote}, because fsspec's cache lacks its data; open it without the cache")
        with fs.open(remote, "xb" if "x" in cached.mode and uploaded is None else "ab") as target:
            shutil.copyfileobj(file, target, _BLOCK)
        cached._remora_uploaded = file.tell()
    return True
