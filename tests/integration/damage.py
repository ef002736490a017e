"""Files whose bytes can be found on a node's disk, and damaged there."""
import glob
import os
import random

import remora

MIB = 1 << 20
FILES = {"whole": 3 * MIB + 77, "packed": 5000, "tiny": 100}


def make_source(directory, seed=1):
    source = os.path.join(directory, "source")
    os.makedirs(source)
    rng = random.Random(seed)
    for name, size in FILES.items():
        with open(os.path.join(source, name), "wb") as f:
            f.write(rng.randbytes(size))
    return source


def put_source(cluster):
    """FILES below /t of a new volume v, put through the first node. Returns the directory that they came from."""
    source = make_source(cluster.directory)
    cluster[1].cli("volume", "create", "v")
    cluster[1].cli("put", "v", source, "/t")
    return source


def content(source, name):
    with open(os.path.join(source, name), "rb") as f:
        return f.read()


def complete(node):
    """The files of complete contents."""
    return glob.glob(os.path.join(node.data, "contents", "data", "*", "*"))


def rot(node, data, at=-1):
    """Flips a bit of what holds data in that node's contents, and leaves the times alone, as a disk would. Returns the path."""
    for path in complete(node):
        with open(path, "rb") as f:
            where = f.read().find(data)
        if where < 0:
            continue
        status = os.stat(path)
        os.chmod(path, 0o600)
        with open(path, "r+b") as f:
            f.seek(where + at % len(data))
            f.write(bytes([data[at] ^ 8]))
        os.chmod(path, status.st_mode & 0o777)
        os.utime(path, ns=(status.st_atime_ns, status.st_mtime_ns))
        return path
    raise AssertionError(f"{node.name} does not hold these {len(data)} bytes")


def holds(node, data):
    for path in complete(node):
        with open(path, "rb") as f:
            if data in f.read():
                return True
    return False


def wait_held(node, source, *names):
    for name in names:
        remora.wait_for(f"{node.name} holds {name}", lambda data=content(source, name): holds(node, data))
