"""The values that the calls of a volume return."""

from __future__ import annotations

import enum
from dataclasses import dataclass, field
from datetime import datetime, timedelta, timezone
from typing import Any


class FileEntryType(enum.IntEnum):
    UNSPECIFIED = 0
    FILE = 1
    DIRECTORY = 2
    SYMLINK = 3
    FIFO = 4
    SOCKET = 5
    DEVICE = 6


_TYPES = {
    "file": FileEntryType.FILE,
    "directory": FileEntryType.DIRECTORY,
    "symlink": FileEntryType.SYMLINK,
    "fifo": FileEntryType.FIFO,
    "socket": FileEntryType.SOCKET,
    "char": FileEntryType.DEVICE,
    "block": FileEntryType.DEVICE,
}


@dataclass(frozen=True)
class FileEntry:
    """A file or directory. `path` is relative to the volume's root and has no leading slash."""

    path: str
    type: FileEntryType
    mtime: int  # seconds since 1970
    size: int
    mode: int = 0
    mtime_ns: int = 0

    @classmethod
    def of(cls, directory: str, entry: dict[str, Any]) -> FileEntry:
        name = entry.get("name", "")
        return cls(
            path=f"{directory}/{name}" if directory and name else directory or name,
            type=_TYPES.get(entry["kind"], FileEntryType.UNSPECIFIED),
            mtime=entry["mtime_ns"] // 1_000_000_000,
            size=entry["size"],
            mode=entry["mode"],
            mtime_ns=entry["mtime_ns"],
        )


def _time_of(milliseconds: int) -> datetime:
    return datetime.fromtimestamp(milliseconds / 1000, timezone.utc)


@dataclass(frozen=True)
class VolumeInfo:
    name: str
    version: int
    created_at: datetime
    created_by: str  # a node's name
    size: int  # bytes of its files
    files: int
    voters: list[str]  # the nodes that keep it
    warnings: list[str]
    history: timedelta | None = None  # the retention of earlier versions; None: each node's default
    free_history: bool = False  # full voters free the oldest history before they refuse a commit
    features: list[str] = field(default_factory=list)  # what the volume's voters must support
    bucket: str | None = None  # s3://BUCKET/PREFIX
    require_encryption: bool = False  # only nodes with encrypted storage may use it
    audit: bool = False  # nodes record accesses in their audit logs
    shared_tags: bool = False  # a new tag stores only what has changed
    origin: str | None = None  # the s3:// or hf:// URL that it shows in place
    listed_at: datetime | None = None  # when that was last listed
    quota: int | None = None  # in bytes; None: it has none
    quota_used: int | None = None  # the bytes that count toward the quota

    @classmethod
    def of(cls, volume: dict[str, Any]) -> VolumeInfo:
        return cls(
            name=volume["name"],
            version=volume["version"],
            created_at=_time_of(volume["created_ms"]),
            created_by=volume["creator"],
            size=volume.get("size", 0),
            files=volume.get("files", 0),
            voters=list(volume["voters"]),
            warnings=list(volume.get("warnings", ())),
            history=None if volume.get("history_ms") is None else timedelta(milliseconds=volume["history_ms"]),
            free_history=volume.get("free_history", False),
            require_encryption=volume.get("require_encryption", False),
            audit=volume.get("audit", False),
            shared_tags=volume.get("shared_tags", False),
            features=list(volume.get("features", ())),
            bucket=(volume.get("bucket") or {}).get("url"),
            origin=(volume.get("origin") or {}).get("url"),
            listed_at=_time_of(volume["listing"]["time_ms"]) if volume.get("listing") else None,
            quota=volume.get("quota"),
            quota_used=volume.get("quota_used"),
        )


@dataclass(frozen=True)
class SpaceHolder:
    """A tag, a view or a pending commit that keeps bytes on this node."""

    reason: str  # a key of Space.reasons
    size: int
    tag: str | None
    node: str | None  # of a view, or the writer of a commit
    mount: str | None
    view: str | None  # the label of a view that is not a mount's
    file: str | None  # the former path of an open file; empty if it is not known


def _holders_of(place: dict[str, Any]) -> list[SpaceHolder]:
    return [SpaceHolder(one["reason"], one["bytes"], one["tag"], one["node"], one["mount"], one["view"], one["file"]) for one in place["holders"]]


@dataclass(frozen=True)
class BucketSpace:
    """The bytes in a volume's bucket, by the reason for which they stay."""

    url: str
    total: int
    reasons: dict[str, int]
    holders: list[SpaceHolder]


@dataclass(frozen=True)
class Space:
    """The bytes on this machine's node, by the reason for which they stay. The values of `reasons` add up to `total`."""

    node: str
    total: int
    reasons: dict[str, int]
    holders: list[SpaceHolder]
    warnings: list[str]
    bucket: BucketSpace | None = None  # only on the volume's storage nodes

    @classmethod
    def of(cls, space: dict[str, Any]) -> Space:
        bucket = None
        if place := space["bucket"]:
            bucket = BucketSpace(place["url"], place["total"], dict(place["reasons"]), _holders_of(place))
        return cls(space["node"], space["total"], dict(space["reasons"]), _holders_of(space), list(space["warnings"]), bucket)


@dataclass(frozen=True)
class Warmth:
    """The files of a prefetch. `missing` is the number of bytes that were not on this node when it started."""

    files: int
    size: int
    missing: int


@dataclass(frozen=True)
class Pin:
    """A path that is protected from eviction on this machine. `present` is the number of its bytes that are cached."""

    path: str
    files: int
    size: int
    present: int


@dataclass(frozen=True)
class Tag:
    """A tag. `source` is the version that was tagged: a commit id, a time or another tag's name, or "" if it is unknown.
    `log_entry`, `time` and `node` describe the commit that created or last moved the tag. That commit does not name the
    tagged files: read them with `volume.at(tag.name)`."""

    name: str
    source: str
    log_entry: str
    time: datetime
    node: str
    files: int
    size: int
    shared: bool = False  # it shares its metadata with other tags

    @classmethod
    def of(cls, tag: dict[str, Any]) -> Tag:
        return cls(
            tag["tag"], tag["source"], tag["log_entry"], _time_of(tag["time_ms"]), tag["node"], tag["files"], tag["size"],
            tag.get("shared", False),
        )


@dataclass(frozen=True)
class Commit:
    """The result of a commit. `lost` lists the paths that another writer committed concurrently. The older of the
    two versions is kept in the volume's history (`remora log VOL PATH`). `unseen` lists the directories that one writer
    renamed or removed without seeing another writer's files in them; those files stay at their old paths."""

    id: str
    paths: int
    size: int
    lost: list[str]
    unseen: list[str] = field(default_factory=list)
    saved_bytes: int = 0  # network traffic that the node saved by sending differences
    whole_files: int = 0  # large files that it sent whole although they had a likely base
    whole_reason: str = ""  # why it did so, such as "sender_lacks_base"


@dataclass(frozen=True)
class LogEntry:
    """A commit in the volume's log."""

    id: str
    time: datetime
    node: str
    paths: int
    size: int
    pending: bool
    message: str = ""
    tag: str = ""  # the tag that the commit changes
    tag_action: str = ""  # "create", "move", "delete", or "part" for a further commit of a large tag
    user: str = ""  # the name on the writer's machine, or else the uid; empty if the commit has no user
    uid: int | None = None

    @classmethod
    def of(cls, commit: dict[str, Any]) -> LogEntry:
        return cls(
            id=commit["commit"],
            time=_time_of(commit["time_ms"]),
            node=commit["node"],
            paths=commit["paths"],
            size=commit["bytes"],
            pending=commit["state"] == "pending",
            message=commit.get("message", ""),
            tag=commit.get("tag", ""),
            tag_action=commit.get("tag_action", ""),
            user=commit.get("user", ""),
            uid=commit.get("uid"),
        )
