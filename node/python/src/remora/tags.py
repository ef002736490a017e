"""The methods of `Volume` for tags and versions (docs/guides/versions.md)."""

from __future__ import annotations

from datetime import datetime, timezone
from typing import TYPE_CHECKING

from . import pending
from .entries import Tag
from .errors import Invalid
from .view import View, call

if TYPE_CHECKING:
    from .volume import Volume


def volume_of(name: str) -> str:
    """Returns the VOL of "VOL" or "VOL@X"."""
    return name.partition("@")[0]


def check_version(socket_path: str, name: str) -> None:
    """Raises the node's error if `name` is a version that does not exist."""
    if "@" in name:
        view = View(socket_path, volume=name)
        view.attach()
        view.close()


def format_time(time: datetime) -> str:
    if time.utcoffset() is None:
        raise Invalid(f"the time {time} has no time zone; use `astimezone()` if it is a local time")
    utc = time.astimezone(timezone.utc)
    return f"{utc:%Y%m%dT%H%M%S}.{utc.microsecond // 1000:03}Z"


def at(self: Volume, version: str | datetime) -> Volume:
    """Returns a read-only handle to a version of the volume: a tag, a commit id, or a time such as
    "20270131T120000Z" or a datetime with a time zone. `Volume.from_name("models@production")` does the same. A handle
    to a tag follows the tag when it moves, except inside `hold()`. For an entry of `log()`, pass its `id`: its `time`
    is when the commit began, so that version lacks the commit. Raises FileNotFoundError if there is no such version.

        with volume.at("production").open("config.json") as file:
            config = json.load(file)
    """
    name = f"{volume_of(self.name)}@{format_time(version) if isinstance(version, datetime) else version}"
    check_version(self._socket, name)
    return type(self)(name, self._socket, self._mount_options, self._root)


def tag(self: Volume, name: str, *, force: bool = False, if_at: str | None = None) -> None:
    """Saves the latest commit, or this handle's version, under a name. The tag copies no file data. The finished
    changes in this node's automatic mounts are committed first, and a warning names what the tag still lacks. Raises
    FileExistsError if the tag exists, unless `force` moves it. With `if_at`, the tag moves only if its `source` or
    `log_entry` is still that; otherwise the call raises Conflict.

        volume.tag("v7")
        volume.at("v7").tag("production", force=True)
        volume.at("v8").tag("production", force=True, if_at="v7")
    """
    if if_at is not None and not force:
        raise ValueError("`if_at` is for moving a tag, and needs `force=True`")

    pending.publish(self._socket, self.name, "the tag")
    if if_at is None:
        call(self._socket, "tag.create", name=self.name, tag=name, force=force)
    else:
        call(self._socket, "tag.move", name=self.name, tag=name, if_at=if_at)


def tags(self: Volume) -> list[Tag]:
    """Returns the volume's tags, sorted by name.

        names = [tag.name for tag in volume.tags()]
    """
    found: list[Tag] = []
    while True:
        answer = call(self._socket, "tag.list", name=volume_of(self.name), after=found[-1].name if found else "")
        found += map(Tag.of, answer["tags"])
        if not answer["more"] or not answer["tags"]:
            return found


def delete_tag(self: Volume, name: str) -> None:
    """Deletes a tag. Raises FileNotFoundError if it does not exist.

        volume.delete_tag("v6")
    """
    call(self._socket, "tag.delete", name=volume_of(self.name), tag=name)
