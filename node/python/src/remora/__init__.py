"""Remora: volumes that are written on one machine and read on a thousand.

    import remora

    volume = remora.Volume.from_name("weights", create_if_missing=True)
    with volume.open("notes.txt", "w") as notes:
        notes.write("seen by everybody after the commit")
    volume.commit()

A node must run on the same machine (`remora up`). docs/reference/python.md is the manual.
"""

import typing as _typing

from . import modal_names as _modal_names
from .blocks import Mount
from .buckets import BucketStatus
from .changes import Change, ChangedPaths, ChangeType, Watch
from .endpoints import S3Endpoint, s3
from .entries import BucketSpace, Commit, FileEntry, FileEntryType, LogEntry, Pin, Space, SpaceHolder, Tag, VolumeInfo, Warmth
from .errors import Conflict, Error, Indeterminate, Invalid, Unavailable
from .imports import ImportResult
from .mounting import mount
from .origins import Refresh
from .pools import PoolNode, PoolPin, wait_for_pins
from .purges import Purge, PurgeStatus
from .recovery import Drill
from .show import CommitChange, CommitDetails
from .starting import up
from .trees import Difference
from .volume import Volume

if not _typing.TYPE_CHECKING:  # A type checker would accept every name.
    __getattr__ = _modal_names.refuse

__version__ = "0.8.0"
__all__ = [
    "BucketSpace",
    "BucketStatus",
    "Change",
    "ChangeType",
    "ChangedPaths",
    "Commit",
    "CommitChange",
    "CommitDetails",
    "Conflict",
    "Difference",
    "Drill",
    "Error",
    "FileEntry",
    "FileEntryType",
    "ImportResult",
    "Indeterminate",
    "Invalid",
    "LogEntry",
    "Mount",
    "Pin",
    "PoolNode",
    "PoolPin",
    "Purge",
    "PurgeStatus",
    "Refresh",
    "S3Endpoint",
    "Space",
    "SpaceHolder",
    "Tag",
    "Unavailable",
    "Volume",
    "VolumeInfo",
    "Warmth",
    "Watch",
    "__version__",
    "mount",
    "s3",
    "up",
    "wait_for_pins",
]
