"""The directory beneath a mount that the node will make again: programs cannot write there, or the user is told."""
import contextlib
import json
import os
import pathlib
import shutil
import stat
import subprocess
import unittest

import machines
from mountd import OPEN_FUSE, USER, as_user, install_programs, owned_directory, unmount_below, unprivileged_node
from mounting import FUSE
from releases import PREVIOUS, needs_previous
from remora import Alone, Node, free_ports, scratch, wait_for

MODE = 0o2775  # with a bit that the seal must leave alone, and one that it must bring back


def place_in(node, name="mnt"):
    path = owned_directory(f"{node.directory}/{name}")
    os.chmod(path, MODE)
    return path


def can_save(path):
    return subprocess.run([*as_user(), "sh", "-c", 'mkdir -p "$0/run" || : >"$0/file"', path], capture_output=True).returncode == 0


def state_of(path):
    return stat.S_IMODE(os.stat(path).st_mode), os.listxattr(path)


def is_mounted(node, path):
    return path in node.cli("mounts").stdout.decode()


@contextlib.contextmanager
def root_node():
    with Alone() as node:
        os.chmod(node.directory, 0o755)
        node.cli("volume", "create", "v")
        try:
            yield node
        finally:
            unmount_below(node.directory)


@contextlib.contextmanager
def fusermount_node():
    """Yields a node of USER without a helper, and the function that starts it in a new mount namespace, as after a reboot."""
    def start():
        node.start(prefix=["unshare", "--mount", "sh", "-c", f"rm -f $0/fuse; {OPEN_FUSE}", outer,
                           "setpriv", f"--reuid={USER}", f"--regid={USER}", "--clear-groups"]).wait_cluster()

    with scratch() as outer, scratch() as directory:
        os.chmod(outer, 0o755)
        os.chown(directory, USER, USER)
        node = Node(directory, "n1", free_ports(1)[0], [])
        node.program = install_programs(outer)
        start()
        node.cli("volume", "create", "v")
        yield node, start


def mount_in_namespace(node, path):
    """`remora mount` would mount in the test's namespace, where root sees no mount of that node."""
    with node.api() as api:
        api.call("mount.create", volume="v", path=path)


@unittest.skipUnless(FUSE, "needs /dev/fuse and root")
class Seals(unittest.TestCase):
    def setUp(self):
        with scratch() as directory:
            try:
                os.setxattr(directory, "user.test", b"")
            except OSError:
                self.skipTest("needs a file system with extended attributes")

    def test_writes_fail_from_a_stop_until_the_mount_is_back(self):
        with unprivileged_node() as (node, _):
            path = place_in(node)
            node.cli("mount", "v", path)
            for _ in range(2):
                node.stop()
                self.assertFalse(can_save(path))
                node.start(prefix=as_user())
                wait_for(node.tail, lambda: is_mounted(node, path))
                self.assertTrue(can_save(path))

            node.cli("umount", path)
            self.assertEqual((state_of(path), os.listdir(path)), ((MODE, []), []))

    def test_writes_fail_after_a_power_loss(self):
        """The node gets no notice, and its mount vanishes."""
        with root_node() as node:
            path = place_in(node)
            node.cli("mount", "v", path)
            node.kill()
            unmount_below(node.directory)
            self.assertFalse(can_save(path))

            # This node does not make the mount again, so it gives the directory back.
            node.start()
            wait_for("the seal stays", lambda: state_of(path) == (MODE, []))

    def test_every_kind_of_umount_restores_the_directory(self):
        with root_node() as node:
            by_system, without_node, removed = (place_in(node, name) for name in ("system", "without", "removed"))
            for path in by_system, without_node, removed:
                node.cli("mount", "v", path)

            subprocess.run(["umount", "--lazy", by_system], check=True)
            wait_for("the seal stays", lambda: state_of(by_system) == (MODE, []))

            node.stop()
            node.cli("umount", without_node)
            self.assertEqual(state_of(without_node)[0], MODE)
            os.chown(node.directory, USER, USER)
            subprocess.run([*as_user(), "rm", "-r", removed], check=True)
            os.chown(node.directory, 0, 0)

            node.start()
            wait_for("the mark stays", lambda: state_of(without_node) == (MODE, []))
            self.assertEqual(json.loads(node.cli("mounts", "--json").stdout)["mounts"], [])

    def test_status_reports_what_root_has_written(self):
        with root_node() as node:
            path, used = place_in(node), place_in(node, "used")
            pathlib.Path(used, ".gitkeep").touch()
            self.assertNotIn(b"hides", node.cli("mount", "v", path).stderr)
            self.assertIn(f"the mount hides the files in {used}".encode(), node.cli("mount", "v", used).stderr)
            self.assertRegex(node.cli("status").stdout.decode(), r"only here +1 file is beneath .*/used, .*\.gitkeep")

            node.stop()
            self.assertEqual(state_of(used), (MODE, []))
            pathlib.Path(path, "last.pt").touch()
            for _ in range(2):
                node.start()
                wait_for(node.tail, lambda: is_mounted(node, path))
                problems = json.loads(node.cli("status", "--json", check=1).stdout)["problems"]
                self.assertEqual(problems, [f"1 file is beneath the mount point {path}, and not in the volume: last.pt; "
                                            "while the volume is unmounted, move them elsewhere; then copy them into the mount or delete them"])
                node.stop()

            node.start()
            wait_for(node.tail, lambda: is_mounted(node, path))
            node.cli("umount", path)
            self.assertEqual((state_of(path), os.listdir(path)), ((MODE, []), ["last.pt"]))
            self.assertIn(b"last.pt", node.cli("status", check=1).stdout)

            # The seal is gone, and the next mount must not take the file for one that was always there.
            node.cli("mount", "v", path)
            self.assertIn(b"last.pt", node.cli("status", check=1).stdout)
            node.cli("umount", path)
            os.unlink(f"{path}/last.pt")
            node.cli("status")

    def test_files_are_reported_although_the_mount_is_not_made_again(self):
        with root_node() as node:
            path = place_in(node)
            with node.api() as api:
                api.call("mount.create", volume="v", path=path, temporary=True)
                node.stop()
                os.close(api.fds.pop())  # The program ends, and with it the reference to the mount.
            pathlib.Path(path, "last.pt").touch()

            node.start()
            wait_for("the seal stays", lambda: state_of(path) == (MODE, []) and not is_mounted(node, path))
            self.assertEqual(len(json.loads(node.cli("status", "--json", check=1).stdout)["problems"]), 1)
            self.assertIn(b"last.pt", node.cli("doctor", check=1).stdout)

            os.unlink(f"{path}/last.pt")
            node.cli("status")

    @unittest.skipUnless(shutil.which("fusermount3"), "needs fusermount3")
    def test_status_reports_the_files_beneath_a_mount_of_fusermount3(self):
        with fusermount_node() as (node, start):
            path = place_in(node)
            mount_in_namespace(node, path)
            node.stop()
            subprocess.run([*as_user(), "touch", f"{path}/last.pt"], check=True)

            start()
            wait_for(node.tail, lambda: is_mounted(node, path))
            self.assertIn(f"beneath the mount point {path}".encode(), node.cli("status", check=1).stdout)

    @needs_previous
    @unittest.skipUnless(shutil.which("fusermount3"), "needs fusermount3")
    def test_the_last_release_makes_the_mounts_again(self):
        def roll_back(node, start):
            path = place_in(node)
            mount_in_namespace(node, path)
            node.stop()

            os.mkdir(f"{node.directory}/old")
            for name in "remora", "remora-node":  # where every user can run them
                shutil.copy(os.path.join(os.path.dirname(PREVIOUS), name), f"{node.directory}/old")
            node.program = f"{node.directory}/old/remora"
            start()
            wait_for(node.tail, lambda: is_mounted(node, path))

        with root_node() as node:
            roll_back(node, node.start)
        with unprivileged_node() as (node, _):
            roll_back(node, lambda: node.start(prefix=as_user()))
        with fusermount_node() as (node, start):
            roll_back(node, start)


@unittest.skipUnless(FUSE, "needs /dev/fuse and root")
class BackgroundNode(machines.MachineTest):
    user = 0

    def test_status_reports_the_files_before_and_after_the_next_up(self):
        machine = self.machine
        machine.sh("remora up; remora volume create v; remora mount v m")
        machine.power_off()
        machine.boot()

        machine.sh("touch m/last.pt")
        self.assertRegex(machine.sh("remora status 2>&1", check=3), "beneath the mount point.*last.pt")
        self.assertRegex(machine.sh("remora up -q; remora status", check=1), "problems +1 file is beneath")


if __name__ == "__main__":
    unittest.main()
