"""Turns the keyword arguments of `Volume.mount` into parameters of mount.create."""

from __future__ import annotations

from collections.abc import Iterable
from typing import Any, Callable, NamedTuple

from .errors import Invalid


def _cache_time_ms(seconds: float) -> int:
    if not 0 <= seconds <= 3600:
        raise Invalid(f"`cache_time` must be between 0 and 3600 seconds, not {seconds}")
    return round(seconds * 1000)


def _timeout_ms(seconds: float | None) -> int:
    if seconds is None:
        return 0
    if not 0 < seconds <= 12 * 3600:
        raise Invalid(f"`timeout` must be more than 0 seconds and at most 12 hours, not {seconds}")
    return max(1, round(seconds * 1000))


def _follow_mode(follow: bool | str) -> str:
    if follow is False:
        return ""
    if follow not in (True, "warm"):
        raise Invalid(f'follow must be True, False or "warm", not {follow!r}')
    return "warm" if follow == "warm" else "on"


class _Option(NamedTuple):
    key: str
    convert: Callable[[Any], object]  # Its result is false for the default.


_OPTIONS = {
    "shared": _Option("shared", bool),
    "cache_time": _Option("cache_time_ms", _cache_time_ms),
    "follow": _Option("follow", _follow_mode),
    "preload": _Option("preload", bool),
    "verify": _Option("verify", bool),
    "scratch": _Option("scratch", bool),
    "timeout": _Option("read_timeout_ms", _timeout_ms),
}


def check_names(names: Iterable[str]) -> None:
    for name in names:
        if name not in _OPTIONS:
            raise TypeError(
                f"mount() has no option {name!r}; it takes {', '.join(_OPTIONS)}, and "
                "Volume.with_mount_options() takes read_only, sub_path and commit"
            )


def mount_parameters(**arguments: object) -> dict[str, object]:
    """Raises Invalid for a bad value."""
    values = {_OPTIONS[name]: _OPTIONS[name].convert(argument) for name, argument in arguments.items()}
    return {option.key: value for option, value in values.items() if value}
