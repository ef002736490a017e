"""Commit messages, and one commit with the paths that it changed."""

from __future__ import annotations

from dataclasses import dataclass
from datetime import datetime
from typing import Any, Literal

from .entries import LogEntry
from .errors import Invalid
from .view import call

MESSAGE_MAX = 1024  # bytes


@dataclass(frozen=True)
class CommitChange:
    """A path that a commit wrote. `kind` is "tag" for a tag, whose name is then `path`, and empty for a removed file."""

    path: str
    change: Literal["added", "changed", "removed"]
    kind: str
    size: int

    @classmethod
    def of(cls, item: dict[str, Any]) -> CommitChange:
        change: Any = "removed" if item["deleted"] else "changed" if item["replaced"] else "added"
        return cls(path=item["path"], change=change, kind=item["kind"], size=item["size"])


@dataclass(frozen=True)
class CommitDetails:
    """The result of `Volume.show`."""

    id: str
    time: datetime
    node: str
    message: str
    changes: list[CommitChange]
    user: str = ""
    uid: int | None = None


def message_parameters(message: str) -> dict[str, Any]:
    """Returns the parameters that give a commit this message. Fails if the node would refuse it."""
    if not isinstance(message, str) or len(message.encode(errors="replace")) > MESSAGE_MAX:
        raise Invalid(f"a commit message must be a str of at most {MESSAGE_MAX} bytes in UTF-8")
    return {"message": message} if message else {}


def details(socket: str, volume: str, commit: str) -> CommitDetails:
    page = call(socket, "volume.show", name=f"{volume}@{commit}")
    entry = LogEntry.of({**page, "state": "committed"})
    changes = [CommitChange.of(item) for item in page["changes"]]
    while page["next"] is not None:
        page = call(socket, "volume.show", name=f"{volume}@{entry.id}", after=page["next"])
        changes += map(CommitChange.of, page["changes"])
    return CommitDetails(entry.id, entry.time, entry.node, entry.message, changes, entry.user, entry.uid)
