"""The two nodes, their mounts, and the local directories that one program runs on."""
import contextlib
import os
import shutil
import subprocess
import tempfile

from remora import Node, run

from .calls import GENERATIONS, checked, libc

MS_NOSUID, MS_NODEV, MS_REMOUNT, MS_BIND, MS_PRIVATE = 2, 4, 32, 1 << 12, 1 << 18
MNT_DETACH = 2


def mount(source: str, target: str, kind: str = "", flags: int = 0) -> None:
    checked(libc.mount(source.encode(), target.encode(), kind.encode(), flags, None))


def unmount(path: str) -> None:
    """Detaches a mount with everything that is mounted inside it."""
    checked(libc.umount2(path.encode(), MNT_DETACH))


class Mount:
    """A mounted volume, and a connection to its node."""

    def __init__(self, stack: contextlib.ExitStack, node: Node, volume: str, path: str, commit: str) -> None:
        self.path = path
        self.api = stack.enter_context(node.api())
        os.mkdir(path)
        self.view = self.api.call("mount.create", volume=volume, path=path, commit=commit)["view"]
        stack.callback(run, "umount", path, socket_path=node.socket)
        stack.callback(unmount, path)
        mount("", path, flags=MS_PRIVATE)

    def commit(self) -> None:
        self.api.commit(self.view)

    def reload(self) -> None:
        self.api.reload(self.view)

    def hold(self, hold: bool) -> None:
        self.api.call("view.hold", view=self.view, hold=hold)

    def published_mtime_ns(self, path: str) -> int:
        return int(self.api.call("fs.stat", view=self.view, path=path)["mtime_ns"])

    def drop_dentries(self) -> None:
        """A remount evicts the unused dentries and inodes of this file system alone, unlike /proc/sys/vm/drop_caches."""
        mount("", self.path, flags=MS_REMOUNT | MS_NOSUID | MS_NODEV)


class Stage:
    """Everything is removed when `stack` is closed."""

    def __init__(self, stack: contextlib.ExitStack, node: Node, other_node: Node, volume: str) -> None:
        top = tempfile.mkdtemp(dir=node.directory)
        stack.callback(shutil.rmtree, top, ignore_errors=True)
        self.volume = volume
        self.bare = f"{top}/bare"  # The local tree.
        self.local = f"{top}/local"  # The same tree as programs see it, with the file systems that they mount inside.
        self.copy = f"{top}/copy"  # A copy of the local tree, for the other node's changes.
        self.locks = f"{top}/locks"  # See model.File.locks.
        for directory in (self.bare, self.local, self.copy, self.locks):
            os.mkdir(directory)
        mount(self.bare, self.local, flags=MS_BIND)
        stack.callback(unmount, self.local)
        mount("", self.local, flags=MS_PRIVATE)

        node.cli("volume", "create", volume)
        stack.callback(stack.enter_context(node.api()).call, "volume.delete", name=volume)
        self.mount = Mount(stack, node, volume, f"{top}/mount", "auto")
        for root in (self.mount.path, self.bare):
            os.chmod(root, 0o755)
            os.mkdir(f"{root}/{GENERATIONS}")
        self.mount.commit()
        self.other = Mount(stack, other_node, volume, f"{top}/other", "manual")
        self.other_api = stack.enter_context(other_node.api())  # For a second writer on that node.

    def copy_local_tree(self) -> None:
        for entry in list(os.scandir(self.copy)):
            if entry.is_dir(follow_symlinks=False):
                shutil.rmtree(entry.path)
            else:
                os.unlink(entry.path)
        for name in os.listxattr(self.copy):
            if name.startswith("user."):
                os.removexattr(self.copy, name)
        subprocess.run(["cp", "-a", f"{self.bare}/.", self.copy], check=True)
