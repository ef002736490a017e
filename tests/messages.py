#!/usr/bin/python3
"""Checks that each type of message between nodes has a reference encoding, in a test called test_*_encodings.c.

The types are the members of each enum from which the code sends a message. A test has a reference for a type if it names the constant."""
import pathlib
import re
import sys

ROOT = pathlib.Path(__file__).resolve().parent.parent
CONSTANT = r"([A-Z][A-Z0-9_]+)\b"
# A type follows its module, in a send, a handler's row or an RPC kind.
AFTER_MODULE = re.compile(r"_MODULE_[A-Z_]+,\s*(?:\.type = |\(uint8_t\))?" + CONSTANT)
# These modules send through functions of their own, so one type of each is listed here.
KNOWN_TYPES = {"MEMBER_PING", "CONTROL_PULL", "MESSAGE_DIGEST", "MESSAGE_IMAGE_OFFER", "MESSAGE_SUBSCRIBE", "QUORUM_PREPARE", "SWARM_CONNECT",
               "QUORUM_SLICE_ASK", "BUCKET_METHOD_READ_URLS", "OVERVIEW_ASK", "BENCH_MESSAGE_ASK"}
LIMITS = re.compile(r"_(N|MAX|END|TYPES|METHODS)$")


def read_code(paths: list[pathlib.Path]) -> str:
    return re.sub(r"/\*.*?\*/", "", "\n".join(path.read_text() for path in paths), flags=re.S)


def find_types(code: str) -> set[str]:
    sent = KNOWN_TYPES | set(AFTER_MODULE.findall(code))
    enums = [set(re.findall(r"(?:^|,)\s*" + CONSTANT, body)) for body in re.findall(r"\benum\b[\w\s]*\{(.*?)\}", code, re.S)]
    types = {name for members in enums if members & sent for name in members if "_MODULE_" not in name and not LIMITS.search(name)}
    assert KNOWN_TYPES <= types, f"these are no longer in an enum: {KNOWN_TYPES - types}"
    return types


def main() -> int:
    types = find_types(read_code([path for top in ("gossip", "node/src") for path in sorted((ROOT / top).rglob("*.[ch]"))]))
    tested = set(re.findall(CONSTANT, read_code(sorted((ROOT / "tests").rglob("test_*_encodings.c")))))
    for name in sorted(types - tested):
        print(f"{name} has no reference encoding: add one to a file tests/**/test_*_encodings.c, and name the constant there")
    return 1 if types - tested else 0


if __name__ == "__main__":
    sys.exit(main())
