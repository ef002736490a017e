"""The methods of Volume that compare or copy whole trees."""

from __future__ import annotations

import contextlib
import errno
import logging
import os
from collections.abc import Iterator, Sequence
from dataclasses import dataclass
from pathlib import PurePosixPath
from typing import TYPE_CHECKING, Any

from . import buckets, commits, entries, merges, origins, pending, writers
from .errors import Gone, Indeterminate, Invalid
from .view import View, call

if TYPE_CHECKING:
    from .volume import Path, Volume

_log = logging.getLogger("remora")


@dataclass(frozen=True)
class Difference:
    """A path at which two trees differ. `change` is "added", "removed", "modified" (data or type) or "attributes"."""

    path: str
    change: str
    before: entries.FileEntry | None
    after: entries.FileEntry | None

    @classmethod
    def of(cls, answer: dict[str, Any]) -> Difference:
        before, after = (side and entries.FileEntry.of(answer["path"], side) for side in (answer["before"], answer["after"]))
        return cls(answer["path"], answer["change"], before, after)


@contextlib.contextmanager
def _source(user: Volume, other: Volume | str, copied: Sequence[str] = ()) -> Iterator[View]:
    """Yields a view of `other` on the node of `user`: the view of a handle inside `hold()`, or else a new one. A new one
    has the finished changes that the node's mounts have made to the `copied` paths."""
    if not isinstance(other, str) and other._view.held and other._socket == user._socket:
        yield other._view
        return
    name, root = (other, "") if isinstance(other, str) else (other.name, other._root)
    if origins.is_url(name):
        name, root = origins.resolve(user._socket, name)
        origins.open_path(user._socket, name, root, required=False)
    pending.publish_paths(user._socket, name, "the copy", root, copied)
    with contextlib.closing(View(user._socket, volume=name, sub=root, read_only=True)) as view:
        yield view


def _copy(target: View, source: View, paths: Sequence[tuple[str, str]], merge: bool, message: str, default: str = "") -> entries.Commit:
    target.require_writable()
    source_id = source.attach()[1]
    with target.committing():
        answer, _ = target.call("view.copy", source=source_id, paths=paths, merge=merge, message=message, default_message=default)
    return commits.combine([answer])


def diff(self: Volume, other: Volume | str, path: Path = "/") -> Iterator[Difference]:
    """Yields the differences that lead from this volume or version to `other`, at and below `path`. `other` is a
    handle, or a name such as "weights@v2". Each `Difference` has `path`, `change` ("added", "removed", "modified" or
    "attributes"), and the entries `before` and `after`. No file data is read.

        for difference in remora.Volume.from_name("weights@v1").diff("weights"):
            print(difference.change, difference.path)
    """
    with _source(self, self) as before, _source(self, other) as after:
        position = ""
        while position is not None:
            page, _ = after.call("fs.diff", source=before.attach()[1], path=str(path), after=position)
            yield from map(Difference.of, page["changes"])
            position = page["next"]


def _exists(view: View, path: Path) -> bool:
    try:
        view.call("fs.stat", path=str(path))
    except (FileNotFoundError, NotADirectoryError):
        return False
    return True


def _refuse_target_drafts(volume: Volume, source: View, paths: Sequence[tuple[str, str]], merge: bool) -> None:
    """The handle's next commit would replace the copied files by its own earlier ones."""
    for path, to in paths:
        target = PurePosixPath("/", to.lstrip("/"))
        for draft in volume._view.find_drafts([to]):
            changed = PurePosixPath("/", draft)

            # A merge leaves the entries alone that the source does not have.
            if merge and target in changed.parents and not _exists(source, f"{path}/{changed.relative_to(target)}"):
                continue
            raise Invalid(f"{draft} has uncommitted changes, which would replace the result; call commit() or discard() first")


def restore(self: Volume, version: str, path: Path = "/", *, message: str = "") -> entries.Commit:
    """Makes the volume, or `path`, equal to a version in one commit. `version` is a tag, a commit id or a time. Files
    that the version does not have are deleted. The call raises Invalid if this handle has uncommitted changes there.

        volume.restore("v1", message="roll back")
    """
    paths = [(str(path), str(path))]
    writers.wait_for_dropped_files()
    pending.publish_paths(self._socket, self.name, "the state that the restore replaces", self._root, [str(path)])

    with _source(self, self.at(version)) as source, contextlib.closing(self._open_view()) as target:
        _refuse_target_drafts(self, source, paths, merge=False)
        if not _exists(source, path) and _exists(target, path):
            _log.warning("%s does not exist in @%s, so restoring that version deletes it", path, version)
        default = f"restore /{str(path).lstrip('/')} from @{version}"
        return _copy(target, source, paths, merge=False, message=message, default=default)


def clone(self: Volume, name: str, *, bucket: buckets.Choice = None, encrypt: bool = False) -> Volume:
    """Creates a volume with the files of this volume or version, and returns it. The clone gets the same storage nodes if
    they are online, so no file data is transferred. It has neither the history nor the tags of its source. If the
    source has a bucket, the clone gets a prefix beside it, unless `bucket` is a URL or False. The clone's bucket
    is encrypted if that of the source is, or if `encrypt` is true.

        experiment = remora.Volume.from_name("weights@v1").clone("experiment")
    """
    if not self._view.held:  # A hold clones its own commit.
        pending.publish(self._socket, self.name, "the clone", self._root)
    with _source(self, self) as source:
        source_id = source.attach()[1]
        try:
            call(self._socket, "volume.clone", source=source_id, name=name, **buckets.parameters(bucket, encrypt))
        except Gone:
            raise Indeterminate(f"the node stopped while it cloned to {name}; it deletes an incomplete clone when it restarts") from None
    return type(self)(name, self._socket)


def _means_contents(path: str) -> bool:
    return path.rstrip("/").rpartition("/")[2] == "."


def _refuse_source_drafts(source: Volume, paths: Sequence[str]) -> None:
    if drafts := source._view.find_drafts(paths):
        raise Invalid(f"{drafts[0]} has uncommitted changes; call commit() first, or pass {source.name!r} to copy the committed version")


def copy_from(
    self: Volume, source: Volume | str, src_paths: Path | Sequence[Path], dst_path: Path, recursive: bool = False, *,
    delete: bool = False, message: str = "",
) -> entries.Commit:
    """Copies one path or several from another volume or version in one commit. As with `cp`, a source goes inside
    `dst_path` if that is a directory, and "dir/." means all entries of a directory. The storage nodes of this volume fetch
    only the file data that they do not have.

    The call copies what the source's `hold` shows, or else its latest commit, which includes the finished changes in this node's
    automatic mounts. It raises Invalid if a handle has uncommitted changes in the files that it would copy or replace.

    With `delete`, `dst_path` becomes equal to the one source, and entries that the source lacks are deleted. The source's
    name is then appended only if `dst_path` ends in "/".

        release.copy_from("runs@best", "/model", "/model", recursive=True, delete=True)
    """
    sources = [str(src_paths)] if isinstance(src_paths, (str, os.PathLike)) else [str(path) for path in src_paths]
    if delete and len(sources) != 1:
        raise Invalid(f"`delete` makes the target equal to one source, but {len(sources)} were given")
    writers.wait_for_dropped_files()

    with _source(self, source, sources) as origin, contextlib.closing(self._open_view()) as target:
        # Only the handle's own view shows its uncommitted files.
        if not isinstance(source, str) and origin is not source._view:
            _refuse_source_drafts(source, sources)

        to = str(dst_path)
        goes_inside = len(sources) > 1 or to.endswith("/") or (not delete and self._is_directory(target, to))
        paths = []
        for path in sources:
            # This raises for a missing source, for which view.copy without `merge` would delete the target.
            is_directory = origin.call("fs.stat", path=path)[0]["kind"] == "directory"
            if is_directory and not recursive:
                raise IsADirectoryError(errno.EISDIR, "pass recursive=True to copy a directory", path)
            if _means_contents(path) and not is_directory:
                raise NotADirectoryError(errno.ENOTDIR, os.strerror(errno.ENOTDIR), path)
            paths.append((path, f"{to}/{PurePosixPath(path).name}" if goes_inside and not _means_contents(path) else to))
        merges.check_pairs(origin, paths, recursive)
        _refuse_target_drafts(self, origin, paths, merge=not delete)
        return _copy(target, origin, paths, merge=not delete, message=message)
