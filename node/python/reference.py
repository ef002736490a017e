"""Regenerates the reference in docs/reference/python.md from the docstrings: python3 node/python/reference.py"""

from __future__ import annotations

import functools
import inspect
import os
import sys
import textwrap
from typing import Any

HERE = os.path.dirname(os.path.abspath(__file__))
PAGE = os.path.join(HERE, "../../docs/reference/python.md")
BEGIN = "<!-- From here on reference.py writes this page. -->\n"
sys.path.insert(0, os.path.join(HERE, "src"))


def _signature(name: str, function: Any) -> str:
    """Returns the signature without annotations."""
    parameters = [
        parameter.replace(annotation=inspect.Parameter.empty)
        for parameter in inspect.signature(function).parameters.values()
        if parameter.name not in ("self", "socket")
    ]
    return f"{name}{inspect.Signature(parameters)}"


def _described(name: str, thing: Any) -> list[str]:
    function = thing
    while hasattr(function, "__wrapped__") or isinstance(function, (functools.partial, staticmethod)):
        function = function.__wrapped__ if hasattr(function, "__wrapped__") else function.func
    text = inspect.getdoc(function)
    assert text, f"{name} has no docstring"  # which ends with an example
    has_twin = hasattr(thing, "aio") or type(thing).__name__ in ("method", "iterator_method")
    words, _, example = text.rpartition("\n\n")
    text = f"{words}\n\n```python\n{textwrap.dedent(example)}\n```"
    return [f"### {_signature(name, function)}", *(["*asyncio variant: `.aio`.*", ""] if has_twin else [""]), text, ""]


def reference() -> str:
    import remora

    lines = [BEGIN, "## Functions", ""]
    for name in ("mount", "s3", "up", "wait_for_pins"):
        lines += _described(f"remora.{name}", getattr(remora, name))
    lines += ["## Volume", "", str(inspect.getdoc(remora.Volume)).split("\n\n")[0], ""]
    for name, thing in vars(remora.Volume).items():
        if not name.startswith("_") and name != "objects":
            lines += _described(name, thing)
    for name, thing in vars(type(remora.Volume.objects)).items():
        if not name.startswith("_"):
            lines += _described(f"objects.{name}", thing)
    lines += ["## Errors", "", str(inspect.getdoc(sys.modules["remora.errors"])), ""]
    for error in (remora.Unavailable, remora.Indeterminate, remora.Conflict, remora.Invalid, remora.Error):
        lines += [f"- `{error.__name__}`: {' '.join(str(inspect.getdoc(error)).split())}"]
    return "\n".join(lines) + "\n"


def page() -> str:
    with open(PAGE, encoding="utf-8") as file:
        return file.read().partition(BEGIN)[0] + reference()


if __name__ == "__main__":
    text = page()
    with open(PAGE, "w", encoding="utf-8") as file:
        file.write(text)
