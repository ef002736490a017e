"""Describes a directory tree, so that a test can compare it with another."""
import hashlib
import os
import stat

from file_calls import read


def describe(path):
    status = os.lstat(path)
    if stat.S_ISDIR(status.st_mode):
        return status.st_mode, sorted(os.listdir(path))
    if stat.S_ISLNK(status.st_mode):
        return os.readlink(path)
    attributes = {name: os.getxattr(path, name) for name in os.listxattr(path)}
    return status.st_mode, status.st_size, status.st_nlink, attributes, hashlib.sha1(read(path)).hexdigest()


def survey(top):
    """Describes each name, and says which names are one file."""
    paths = [os.path.join(parent, name) for parent, directories, files in os.walk(top) for name in directories + files]
    names = {}
    for path in sorted(paths):
        names.setdefault(os.lstat(path).st_ino, []).append(os.path.relpath(path, top))
    return {tuple(same): describe(f"{top}/{same[0]}") for same in names.values()}
