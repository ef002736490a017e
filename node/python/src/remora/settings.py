"""The settings of a volume, as parameters of volume.create and volume.set."""

from __future__ import annotations

from datetime import timedelta
from typing import Any, Literal, Union

from .errors import Invalid

History = Union[timedelta, Literal["default"], None]
Quota = Union[int, Literal["none"], None]

HISTORY_MAX = timedelta(days=36500)
QUOTA_MIN, QUOTA_MAX = 4096, 1 << 60


def _quota_bytes(quota: Quota) -> int:
    if quota == "none":
        return 0
    if not isinstance(quota, int) or not QUOTA_MIN <= quota <= QUOTA_MAX:
        raise Invalid(f'quota must be a number of bytes from 4 KiB to 1 EiB, or "none", not {quota!r}')
    return quota


def parameters(history: History, free_history: bool | None, quota: Quota, **switches: bool | None) -> dict[str, Any]:
    """Returns the parameters for the settings that are not None."""
    found: dict[str, Any] = {}
    if isinstance(history, timedelta) and timedelta(0) <= history <= HISTORY_MAX:
        found["history_ms"] = history // timedelta(milliseconds=1)
    elif history == "default":
        found["history_ms"] = history
    elif history is not None:
        raise Invalid(f'history must be a timedelta of 0 to {HISTORY_MAX.days} days, or "default", not {history!r}')
    if free_history is not None:
        found["free_history"] = free_history
    found.update({key: value for key, value in switches.items() if value is not None})
    if quota is not None:
        found["quota"] = _quota_bytes(quota)
    return found
