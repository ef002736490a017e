"""A row is a positive number. A database is a file with its journals, and the end of its name tells its kind:

    .db       SQLite
    .duckdb   has each row in a slot of its own. Like DuckDB, it appends new rows to a .wal, until a checkpoint
    .table    has such slots, and no journal"""
import struct

from .. import trees
from ..history import Fault

SLOT = struct.Struct("q")
SLOTS = 1024  # A database consists of whole pages.
JOURNALS = *trees.JOURNALS, ".wal"
KINDS = ".db", ".duckdb", ".table"


def is_part(path: str) -> bool:
    return path.endswith((*KINDS, *JOURNALS, "-shm"))


def unpack(data: bytes | None) -> list[int]:
    return [row for row, in SLOT.iter_unpack(data or b"") if row != 0]


def read_rows(files: dict[str, bytes], path: str) -> set[int]:
    if not path.endswith(".db"):
        return {*unpack(files.get(path)), *unpack(files.get(path + ".wal"))}

    rows = trees.read_rows(files.get(path), *(files.get(path + suffix) for suffix in trees.JOURNALS))
    if isinstance(rows, str):
        raise Fault("the volume has a damaged database", f"{path} is {rows}")
    return set(rows)
