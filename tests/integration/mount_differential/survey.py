"""Reads a directory tree into memory."""
import os
import stat
from collections.abc import Iterator
from dataclasses import dataclass

from .calls import GENERATIONS

Inode = tuple[int, int]  # st_dev and st_ino


def inode_of(status: os.stat_result) -> Inode:
    return status.st_dev, status.st_ino


@dataclass
class Entry:
    status: os.stat_result
    data: bytes  # The bytes of a file, or the target of a symbolic link.
    xattrs: dict[str, bytes]

    @property
    def kind(self) -> int:
        return stat.S_IFMT(self.status.st_mode)

    @property
    def inode(self) -> Inode:
        return inode_of(self.status)


Tree = dict[str, Entry]  # By path, parents first. The root is "", and every other path starts with a slash.


def walk(root: str, path: str = "") -> Iterator[tuple[str, os.stat_result]]:
    """Every path with its status, in a fixed order."""
    status = os.lstat(root + path)
    yield path, status
    if stat.S_ISDIR(status.st_mode):
        for name in sorted(os.listdir(root + path)):
            if name != GENERATIONS:
                yield from walk(root, f"{path}/{name}")


def read_xattrs(path: str) -> dict[str, bytes]:
    return {name: os.getxattr(path, name) for name in os.listxattr(path, follow_symlinks=False) if name.startswith("user.")}


def read_entry(path: str, status: os.stat_result) -> Entry:
    data = b""
    if stat.S_ISREG(status.st_mode):
        with open(path, "rb") as file:
            data = file.read()
    elif stat.S_ISLNK(status.st_mode):
        data = os.fsencode(os.readlink(path))
    return Entry(status, data, read_xattrs(path))


def survey(root: str) -> Tree:
    return {path: read_entry(root + path, status) for path, status in walk(root)}


def ancestors(path: str) -> list[str]:
    """The directories above a path, without the root."""
    return [path[:i] for i in range(1, len(path)) if path[i] == "/"]
