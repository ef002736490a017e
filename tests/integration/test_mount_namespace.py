"""`remora mount` with a node that sees other paths than the caller, as with systemd's PrivateTmp or in a container."""
import os
import subprocess
import unittest

from mounting import DEVICES, FUSE, mounted
from remora import Node, free_ports, scratch

USER = {"user": 1000, "group": 1000, "extra_groups": []}


@unittest.skipUnless(FUSE, "needs libfuse3 in the build, /dev/fuse and root")
class OtherNamespace(unittest.TestCase):
    def start(self, setup="true", become="", propagation="private"):
        """Starts a node for which the directory tmp is another one."""
        directory = self.directory = self.enterContext(scratch())
        os.chown(directory, 1000, 1000)
        os.chmod(directory, 0o755)
        os.mkdir(f"{directory}/tmp")
        os.chmod(f"{directory}/tmp", 0o1777)
        if propagation == "shared":
            subprocess.run(["mount", "--bind", "--make-shared", directory, directory], check=True)
            self.addCleanup(subprocess.run, ["umount", "--lazy", directory], check=True)
        else:
            setup = f"mount -t tmpfs none {directory}/tmp && {setup}"
        node = Node(directory, "n", free_ports(1)[0], [])
        node.start(prefix=["unshare", "--mount", "--propagation", "unchanged" if propagation == "shared" else "private", "sh", "-c",
                           f'cd {directory} && {setup} && exec {become} "$0" "$@"'])
        node.wait_cluster()
        node.cli("volume", "create", "v")
        return node

    def start_unprivileged(self, setup="true"):
        return self.start(f"{DEVICES} && mknod -m 666 /dev/fuse c 10 229 && {setup}", "setpriv --reuid 1000 --regid 1000 --clear-groups")

    def assert_root_can_mount(self, node):
        with mounted(node, "v", name="tmp/x") as path:
            with open(f"{path}/f", "wb") as file:
                file.write(b"data")
            node.cli("umount", path)
            self.assertEqual(os.listdir(path), [])
        self.assertEqual(node.cli("cat", "v", "/f").stdout, b"data")
        with open(f"/proc/{node.process.pid}/mounts", encoding="utf-8") as mounts:
            self.assertNotIn(path, mounts.read())

    def test_the_directory_is_missing_for_the_node(self):
        node = self.start_unprivileged()
        self.assertIn(b'no volume "w"', node.cli("mount", "w", f"{self.directory}/tmp/x", check=1).stderr)
        self.assertIn(b"another mount namespace", node.cli("mount", "v", f"{self.directory}/tmp/x", check=1, **USER).stderr)
        self.assert_root_can_mount(node)

    def test_the_node_has_another_directory_of_that_name(self):
        self.assert_root_can_mount(self.start("mkdir tmp/x"))

    def test_the_node_has_a_file_of_that_name(self):
        self.assert_root_can_mount(self.start("touch tmp/x"))

    def test_a_user_is_warned_of_a_mount_that_only_the_node_sees(self):
        node = self.start_unprivileged("install -d -o 1000 tmp/x")
        self.assertIn(b"do not reach the volume", node.cli("mount", "v", f"{self.directory}/tmp/x", **USER).stderr)

    def test_a_mount_that_propagates_to_the_caller_stays_the_node_s_own(self):
        node = self.start(propagation="shared")
        with mounted(node, "v", name="tmp/x") as path:
            node.stop()
            node.start().cli("wait", "--mount", path)  # A node restores only the mounts that it made itself.
            node.cli("umount", path)


if __name__ == "__main__":
    unittest.main()
