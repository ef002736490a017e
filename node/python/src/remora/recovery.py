"""Recovery of a volume from its bucket."""

from __future__ import annotations

import warnings
from datetime import datetime

from .connection import default_socket
from .tags import format_time
from .view import call


def recover(
    name: str, bucket: str, *, at: datetime | str | None = None, force: bool = False, allow_unencrypted: bool = False,
    socket: str | None = None,
) -> None:
    """Creates a volume, with its tags and history, from the newest recovery point under `bucket`
    ("s3://BUCKET/PREFIX"). The node must be able to vote, and needs the bucket's credentials. With `at`, a datetime
    with a time zone or a text such as "20270131T120000Z", later commits are discarded. Raises Conflict while the former
    owner is alive, unless `force` is true; then it warns that the volume may be a fork. A node with a
    `--bucket-key` refuses an unencrypted bucket, unless `allow_unencrypted` is true.

        remora.Volume.recover("weights", "s3://models/weights")
    """
    time = format_time(at) if isinstance(at, datetime) else at
    source = {"from": bucket, "allow_unencrypted": allow_unencrypted}
    answer = call(socket or default_socket(), "volume.recover", name=name, at=time, force=force, **source)
    if answer["forked"]:
        warnings.warn(f"the former owner of {bucket} was alive, so volume {name} may be a fork", stacklevel=2)
    if answer.get("missing_objects"):
        warnings.warn(
            f"data objects are missing or damaged in {bucket}; `remora volume fsck {name}` lists the affected files",
            stacklevel=2,
        )
    elif not answer.get("data_listed"):
        warnings.warn(f"the data in {bucket} could not be listed; run `remora volume fsck {name}`", stacklevel=2)
