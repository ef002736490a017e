"""Reads the values of constants from the C sources."""
import functools
import pathlib
import re

ROOT = pathlib.Path(__file__).resolve().parents[2]


@functools.cache
def sources() -> list[tuple[str, str]]:
    """The stem and the text of each C source, without comments and line continuations."""
    return [(path.stem, re.sub(r"/\*.*?\*/|\\\n", "", path.read_text(encoding="utf-8"), flags=re.S))
            for folder in ("replica", "gossip", "node") for path in (ROOT / folder).rglob("*.[ch]")]


@functools.cache
def constant(reference: str, near: str = ""):
    """The value of NAME or FILE.NAME, which is a macro, or the default of an option if it is in lower case.

    Definitions in the file `near` and in the header of its module have priority."""
    stem, _, name = reference.rpartition(".")
    pattern = rf"#define {name} +(.+)" if name.isupper() else rf"[.>]{name} = ([^,;}}]+)"
    found = [(file, body) for file, text in sources() if stem in ("", file) and name in text for body in re.findall(pattern, text)]
    found = [(file, body) for file, body in found if near.startswith(file)] or found
    assert len(found) == 1, f"{reference} must have one definition, but has {found}"
    file, body = found[0]
    body = re.sub(r"\(\w+_t\)|U?INT64_C|(?<=\d)u(ll)?\b", "", body)
    body = re.sub(r"sizeof (\w+)", r"(len(\1) + 1)", body).replace(" / ", " // ")
    return eval(re.sub(r"\b[A-Z]\w+", lambda macro: repr(constant(macro[0], file)), body))
