"""Whether this machine can mount a volume, and mounts that end with their test."""
import contextlib
import ctypes
import os
import subprocess
import unittest

from disks import REFUSED
from remora import Alone

FUSE = os.environ.get("REMORA_FUSE", "1") == "1" and not REFUSED and os.access("/dev/fuse", os.R_OK | os.W_OK)
KERNEL = tuple(int(part) for part in os.uname().release.split(".")[:2])
DEVICES = "mount -t tmpfs none /dev && mknod -m 666 /dev/null c 1 3 && mknod -m 666 /dev/urandom c 1 9"  # and no /dev/fuse
mounts = unittest.skipUnless(FUSE, "needs /dev/fuse and root")
needs_fuse = unittest.skipUnless(os.environ.get("REMORA_FUSE") == "1" and os.access("/dev/fuse", os.R_OK | os.W_OK), "no FUSE")
needs_passthrough = unittest.skipIf(KERNEL < (6, 9), "passthrough needs Linux 6.9")


def cached_pages(fd):
    """Counts the file's pages in the mount's own page cache, with cachestat(2)."""
    counts = (ctypes.c_uint64 * 5)()
    assert ctypes.CDLL(None).syscall(451, fd, (ctypes.c_uint64 * 2)(), counts, 0) == 0
    return counts[0]


@contextlib.contextmanager
def mounted(node, volume, *options, name="mnt"):
    """A volume mounted in the node's own directory; it is gone afterwards, whatever became of the node."""
    path = os.path.join(node.directory, name)
    node.cli("mount", volume, path, *options)
    try:
        yield path
    finally:
        while subprocess.run(["umount", "--lazy", "--no-canonicalize", path], capture_output=True).returncode == 0:
            pass


@contextlib.contextmanager
def alone():
    with Alone() as node:
        node.cli("volume", "create", "v")
        with mounted(node, "v") as path:
            yield node, path
