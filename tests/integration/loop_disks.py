"""Shuts down a test's own file system, as a power cut would."""
import fcntl
import os
import shutil
import struct
import subprocess

import namespaces

FS_IOC_SHUTDOWN, WITHOUT_FLUSH = 0x8004587D, 2  # as `xfs_io -x -c shutdown` sends it


def can_cut_power() -> bool:
    if not os.access("/dev/loop-control", os.W_OK) or shutil.which("mkfs.ext4", path=namespaces.PATH) is None:
        return False
    return subprocess.run(["unshare", "--mount", "true"], capture_output=True, check=False).returncode == 0


def find_devices(image):
    return subprocess.check_output(["losetup", "--noheadings", "--output", "NAME", "--associated", image], text=True).split()


def shut_down(image, directory):
    """The file system drops all that it has not written to the image, including the end of its journal."""
    disk = os.open(directory, os.O_RDONLY)
    try:
        # If the image were not mounted, the call would shut down the file system of the machine that runs the test.
        if os.fstat(disk).st_dev not in (os.stat(device).st_rdev for device in find_devices(image)):
            raise RuntimeError(f"{image} is not mounted at {directory}")
        fcntl.ioctl(disk, FS_IOC_SHUTDOWN, struct.pack("I", WITHOUT_FLUSH))
    finally:
        os.close(disk)
