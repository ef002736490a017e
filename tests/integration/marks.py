"""Finds marked bytes in the files of a store. A plain search would miss what LevelDB has compressed, or split between two blocks
of a log file; its doc/table_format.md and doc/log_format.md have the formats."""

import os
import pathlib

LOG_BLOCK = 32768
LOG_HEADER = 7
TABLE_FOOTER = 48
TABLE_MAGIC = (0xDB4775248B80FB57).to_bytes(8, "little")


def varints(data, at, count):
    """Returns that many numbers, followed by the offset after them."""
    numbers = []
    for _ in range(count):
        end = next(i for i in range(at, len(data)) if data[i] < 0x80) + 1
        numbers.append(sum((byte & 0x7F) << 7 * i for i, byte in enumerate(data[at:end])))
        at = end
    return *numbers, at


def uncompress(data):
    """Decodes Snappy's raw format."""
    size, at = varints(data, 0, 1)
    out = bytearray()
    while at < len(data):
        kind, value = data[at] & 3, data[at] >> 2
        extra = (max(value - 59, 0), 1, 2, 4)[kind]
        number = int.from_bytes(data[at + 1:at + 1 + extra], "little")
        at += 1 + extra
        if kind == 0:
            length = (number if extra else value) + 1
            out += data[at:at + length]
            at += length
        else:
            length, distance = ((value & 7) + 4, value >> 3 << 8 | number) if kind == 1 else (value + 1, number)
            out += (out[-distance:][:length] * (length // distance + 1))[:length]
    assert len(out) == size
    return bytes(out)


def block_records(table, handle):
    offset, size, _ = varints(handle, 0, 2)
    block = table[offset:offset + size]
    if table[offset + size]:
        block = uncompress(block)
    at, key, end = 0, b"", len(block) - 4 * (int.from_bytes(block[-4:], "little") + 1)
    while at < end:
        shared, unshared, length, at = varints(block, at, 3)
        key = key[:shared] + block[at:at + unshared]
        at += unshared + length
        yield key, block[at - length:at]


def decode(path):
    data = path.read_bytes()
    if path.suffix == ".ldb" and data.endswith(TABLE_MAGIC):
        *_, index = varints(data, len(data) - TABLE_FOOTER, 2)
        return b"".join(key + value for _, handle in block_records(data, data[index:]) for key, value in block_records(data, handle))
    if path.suffix == ".log":
        return data + b"".join(data[at + LOG_HEADER:at + LOG_BLOCK] for at in range(0, len(data), LOG_BLOCK))
    return data


def find_in_store(directory, marks):
    """Returns the paths of the files below the directory that have any of the marks. The node may be running."""
    while True:
        paths = [pathlib.Path(parent, name) for parent, _, names in os.walk(directory) for name in names if name != "RESERVE"]
        try:
            files = ((path, decode(path)) for path in paths if not path.is_socket() and not path.is_symlink())
            return sorted(str(path) for path, data in files if any(mark in data for mark in marks))
        except FileNotFoundError:
            continue  # A compaction has moved the records to a file that was not listed.
