"""A cache whose store is on a disk of its own. It needs a mount namespace that no other test uses."""
import contextlib
import ctypes
import os
import pathlib
import signal
import subprocess
import uuid

import loop_disks
import remora

from . import timer

PR_SET_CHILD_SUBREAPER = 36
BOOT_ID = "/proc/sys/kernel/random/boot_id"
DISK_SIZE = 2 << 30  # The image is sparse.


class Machine:
    def __init__(self, cluster):
        top = pathlib.Path(cluster.directory)
        self.disk, self.image, self.boot_id = top / "disk", top / "disk.image", top / "boot_id"
        self.node = cluster.add("cache", *timer.STOPPED, "--keep-mounts", "--mount-timeout", "600")
        self.node.data = f"{self.disk}/store"

    def __enter__(self):
        # A keeper outlives its node. It then becomes a child of this process, which can find and end it.
        ctypes.CDLL(None).prctl(PR_SET_CHILD_SUBREAPER, 1, 0, 0, 0)

        # A node tells a power failure from a crash by the boot id.
        self.boot_id.touch()
        subprocess.run(["mount", "--bind", self.boot_id, BOOT_ID], check=True)

        self.disk.mkdir()
        with open(self.image, "wb") as image:
            image.truncate(DISK_SIZE)
        subprocess.run(["mkfs.ext4", "-qF", "-E", "lazy_journal_init=1", self.image], check=True)
        self.boot()
        return self

    def __exit__(self, *_):
        self._end_node()
        self.release_disk()
        subprocess.run(["umount", BOOT_ID], check=True)

    def boot(self):
        self.boot_id.write_text(f"{uuid.uuid4()}\n")
        subprocess.run(["mount", "-o", "loop,noinit_itable", self.image, self.disk], check=True)
        self.node.start().wait_cluster()

    def restart_node(self):
        assert self.node.stop() == 0, self.node.tail()
        self.node.start().wait_cluster()

    def cut_power(self):
        loop_disks.shut_down(self.image, self.disk)
        self._end_node()

    def _end_node(self):
        self.node.kill()
        self._end_keepers()
        remora.unmount_below(self.node.directory)

    def release_disk(self):
        """All programs must have ended, because the namespace of a `remora run` has a copy of the disk's mount."""
        def is_released():
            self._end_keepers()
            if f" {self.disk} " in pathlib.Path("/proc/self/mounts").read_text():
                subprocess.run(["umount", self.disk], capture_output=True, check=False)
            return not loop_disks.find_devices(self.image)

        remora.wait_for("the disk stays busy", is_released)

    @staticmethod
    def _end_keepers():
        for children in pathlib.Path("/proc/self/task").glob("*/children"):
            for pid in map(int, children.read_text().split()):
                with contextlib.suppress(FileNotFoundError):
                    if pathlib.Path(f"/proc/{pid}/comm").read_text() == "remora-keeper\n":
                        os.kill(pid, signal.SIGKILL)
                        os.waitpid(pid, 0)
