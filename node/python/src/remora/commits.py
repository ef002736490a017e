"""The results of commits."""

from __future__ import annotations

import logging
from collections.abc import Sequence
from typing import Any

from . import entries

_log = logging.getLogger("remora")


def warn_of_commit(volume: str, answer: dict[str, Any], in_group: bool = False) -> None:
    """`answer` is the result of view.commit."""
    for path in answer.get("partial", ()):
        _log.warning("remora://%s/%s is published as far as it was written, although its save was cut short", volume, path)
    for path in answer.get("omitted", ()):
        _log.warning("remora://%s/%s is not published, because its save was cut short", volume, path)

    advice = (
        "rename or remove a shared directory after the commit, not before it"
        if in_group
        else "reload before you rename or remove a shared directory, or do that after a group commit"
    )
    for directory in answer.get("unseen", ()):
        _log.warning(
            "remora://%s/%s was renamed or removed by a writer that had not seen another writer's files in it, "
            "and those stay there; %s",
            *(volume, directory, advice),
        )


def describe_conflict(volume: str, conflict: dict[str, Any]) -> str:
    """`conflict` is an item of the list `conflicts` of a view."""
    return f"remora://{volume}/{conflict['path']} keeps another writer's version; this program's is /{conflict['copy']}"


def warn_of_lost(volume: str, answer: dict[str, Any]) -> None:
    """For a commit whose result no program gets."""
    for conflict in answer.get("conflicts", ()):
        _log.warning("%s", describe_conflict(volume, conflict))
    for path in answer["lost"]:
        _log.warning(
            "remora://%s/%s was changed by another writer at the same time, and only the newer version is "
            "visible; `remora log %s --lost` lists the other version",
            *(volume, path, volume),
        )


def combine(answers: Sequence[dict[str, Any]]) -> entries.Commit:
    """Adds up the results of several views' commits."""
    return entries.Commit(
        id=next((answer["commit"] for answer in reversed(answers) if answer["commit"]), ""),
        paths=sum(answer["paths"] for answer in answers),
        size=sum(answer["bytes"] for answer in answers),
        lost=[path for answer in answers for path in answer["lost"]],
        unseen=[path for answer in answers for path in answer.get("unseen", ())],
        saved_bytes=sum(answer.get("saved_bytes", 0) for answer in answers),
        whole_files=sum(answer.get("whole_files", 0) for answer in answers),
        whole_reason=next((answer["whole_reason"] for answer in answers if answer.get("whole_files")), ""),
    )
