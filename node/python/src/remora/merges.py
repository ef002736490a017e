"""Keeps the sources of one copy from overwriting each other."""

from __future__ import annotations

import posixpath
from collections.abc import Sequence
from typing import Any, NamedTuple

from .errors import Invalid
from .view import View


class Source(NamedTuple):
    view: View
    path: str
    entry: dict[str, Any]

    def data(self) -> tuple[str, Any]:
        """Identifies what a copy of this entry would contain."""
        kind, size = self.entry["kind"], self.entry["size"]
        if kind == "file" and size > 0 and self.entry["content"] is None:  # The data is inline.
            return kind, self.view.call("fs.read", path=self.path, offset=0, length=size)[0]["data"]
        return kind, self.entry["content"] or self.entry.get("target")


class Targets:
    """The paths that a copy writes. Several sources may have one target if they are directories, or have the same data."""

    def __init__(self) -> None:
        self._sources: dict[str, Source] = {}

    def add(self, target: str, source: Source) -> None:
        first = self._sources.setdefault(target, source)
        if first is not source and first.data() != source.data():
            raise Invalid(f"/{first.path} and /{source.path} would be copied to the same path; copy them separately")


def _canonical(path: str) -> str:
    return "/".join(name for name in path.split("/") if name not in ("", "."))


def check_pairs(view: View, pairs: Sequence[tuple[str, str]], recursive: bool) -> None:
    """Raises Invalid if the sources in `view`, or the entries below them, collide at their targets."""
    pending = [(_canonical(source), _canonical(target)) for source, target in reversed(pairs)]
    roots = {target for _, target in pending}
    if len(roots) == len(pending) and not any(root and posixpath.dirname(root) in roots for root in roots):
        return
    targets = Targets()
    stack = [(Source(view, path, view.call("fs.stat", path=path)[0]), target) for path, target in pending]
    while stack:
        source, target = stack.pop()
        targets.add(target, source)
        for entry in view.entries(source.path) if recursive and source.entry["kind"] == "directory" else ():
            name = entry["name"]
            stack.append((Source(view, posixpath.join(source.path, name), entry), posixpath.join(target, name)))
