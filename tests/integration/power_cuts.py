"""Machines that really lose power: their file systems drop whatever they have not written to the disk.

A killed process leaves its data in the page cache, so only this shows whether a node syncs what it acknowledges. It needs
root, and a mount namespace that no other test uses."""
import contextlib
import hashlib
import os
import pathlib
import signal
import subprocess
import uuid

import judges
import loop_disks
import remora

BOOT_ID = "/proc/sys/kernel/random/boot_id"
DISK_SIZE = 2 << 30  # The image is sparse.
FORMAT_OPTIONS = {"ext4": ["-qF", "-O", "encrypt", "-E", "lazy_journal_init=1"], "xfs": ["-q"]}
MOUNT_OPTIONS = {"ext4": "loop,noinit_itable", "xfs": "loop"}


class Loss(AssertionError):
    """Something that was acknowledged has not survived."""


@contextlib.contextmanager
def own_boot_id(directory):
    """A node tells a power failure from a crash by the boot id. Yields a function that changes it."""
    path = pathlib.Path(directory, "boot_id")

    def change():
        with open(path, "r+", encoding="ascii") as file:  # A running node must never find it empty.
            file.write(f"{uuid.uuid4()}\n")

    path.touch()
    change()
    subprocess.run(["mount", "--bind", path, BOOT_ID], check=True)
    try:
        yield change
    finally:
        subprocess.run(["umount", BOOT_ID], check=True)


class Machine:
    """A node whose store is on a disk of its own. The disk is attached within a `with` block."""

    def __init__(self, node, file_system):
        self.node, self.file_system = node, file_system
        self.disk, self.image, self.mount = (f"{node.directory}/{node.name}.{name}" for name in ("disk", "image", "mount"))
        node.data = f"{self.disk}/store"

    def __enter__(self):
        os.mkdir(self.disk)
        with open(self.image, "wb") as image:
            image.truncate(DISK_SIZE)
        subprocess.run([judges.program(f"mkfs.{self.file_system}"), *FORMAT_OPTIONS[self.file_system], self.image], check=True)
        self.attach()
        return self

    def __exit__(self, *_):
        self.end_processes()
        self.detach()

    def attach(self):
        subprocess.run(["mount", "-o", MOUNT_OPTIONS[self.file_system], self.image, self.disk], check=True)

    def shut_down_disk(self):
        loop_disks.shut_down(self.image, self.disk)

    def end_processes(self):
        """The programs that wait in the mount then get an error."""
        children = self.node.children() if self.node.process is not None and self.node.process.poll() is None else []
        for child in children:  # The keeper would outlive its node, and save the journals of the mounts.
            with contextlib.suppress(ProcessLookupError):
                os.kill(child, signal.SIGKILL)
        self.node.kill()
        subprocess.run(["umount", "--force", "--lazy", "--no-canonicalize", self.mount], capture_output=True, check=False)

    def detach(self):
        def is_detached():
            subprocess.run(["umount", self.disk], capture_output=True, check=False)
            return not subprocess.check_output([judges.program("losetup"), "--associated", self.image])

        remora.wait_for(f"the disk of {self.node.name} stays busy", is_detached)


def digest(data):
    return hashlib.sha256(data).digest()


class Ledger:
    """What each path may contain: its last acknowledged version, or any later attempt. One writer owns the paths."""

    def __init__(self):
        self.allowed, self.acknowledged, self.acknowledgements = {}, set(), 0
        self.attempts = {}  # For each path, the digests and sizes in their order. They explain a failure.

    def attempt(self, path, data):
        self.attempts.setdefault(path, {})[digest(data)] = f"{len(data)} bytes"
        self.allowed.setdefault(path, set()).add(digest(data))

    def acknowledge(self, path, data):
        self.allowed[path] = {digest(data)}
        self.attempts[path][digest(data)] += ", acknowledged"
        self.acknowledged.add(path)
        self.acknowledgements += 1

    def check(self, where, read):
        for path in sorted(self.acknowledged):
            try:
                data = read(path)
            except (OSError, remora.ApiError) as problem:
                raise Loss(f"{path} cannot be read {where}: {problem}") from problem
            if digest(data) not in self.allowed[path]:
                attempts = self.attempts[path]
                found = "an earlier version" if digest(data) in attempts else "bytes that nobody wrote"
                raise Loss(f"{path} has {found} {where} ({len(data)} bytes). The attempts: {'; '.join(attempts.values())}")
