"""A mount keeps its options when its node restarts, also between this release and the previous one."""
import json
import os
import subprocess
import unittest

import remora
from releases import PREVIOUS, needs_previous
from remora import wait_for

KEYS = "read_only", "commit", "shared", "cache_time_ms", "follow", "verify", "preload", "read_timeout_ms", "uid", "gid"

# The flags of each mount, and what its label has before the path.
MOUNTS = {
    "plain": ([], ""),
    "manual": (["--commit", "manual", "--follow=warm", "--gid", "8", "--timeout", "70"], ":8:"),
    "shared": (["--shared", "--cache-time", "1.5s", "--uid", "7", "--verify"], "1500ms:7::"),
    "model": (["--read-only", "--preload", "--follow", "--uid", "7", "--gid", "8"], "preload:7:8:"),
}


def options_of(node: remora.Node) -> dict[str, dict[str, object]]:
    mounts = json.loads(node.cli("mounts", "--json").stdout)["mounts"]
    options = {os.path.basename(mount["path"]): {key: mount.get(key) for key in KEYS} for mount in mounts}
    for mount in options.values():
        if mount["read_only"]:
            del mount["commit"]  # It has no effect, and release 0.4 does not keep it.
    return options


@unittest.skipUnless(os.environ.get("REMORA_FUSE", "1") == "1" and os.geteuid() == 0, "needs FUSE and root")
class Stored(unittest.TestCase):
    def start(self, program: str, *arguments: str) -> remora.Node:
        node = remora.Node(self.enterContext(remora.scratch()), "n1", remora.free_ports(1)[0], list(arguments))
        node.program = program
        node.start().wait_cluster()
        node.cli("volume", "create", "v")
        return node

    def mount(self, node: remora.Node, name: str, *flags: str) -> str:
        path = f"{node.directory}/{name}"
        node.cli("mount", "v", path, *flags)
        self.addCleanup(subprocess.run, ["umount", "-lc", path], capture_output=True)
        os.listdir(path)  # A mount can be resumed only after INIT.
        return path

    def restart(self, node: remora.Node, program: str) -> None:
        before = options_of(node)
        node.stop()
        node.program = program
        node.start()
        wait_for("the mounts do not return", lambda: options_of(node).keys() == before.keys())
        self.assertEqual(options_of(node), before)

    def test_labels_stay_and_options_return_exactly(self) -> None:
        node = self.start(remora.REMORA)
        labels = [f"mount:{prefix}{self.mount(node, name, *flags)}" for name, (flags, prefix) in MOUNTS.items()]
        with node.api() as api:
            self.assertCountEqual([view["label"] for view in api.call("view.list")["views"]], labels)

        self.mount(node, "fraction", "--timeout", "60.5")  # A view's flags have only whole seconds.
        self.restart(node, remora.REMORA)

    def test_a_mount_that_continues_changes_keeps_its_own_options(self) -> None:
        node = self.start(remora.REMORA)
        path = self.mount(node, "m", "--commit", "manual", "--uid", "7")
        with open(f"{path}/f", "wb"):
            pass
        node.cli("umount", path)

        self.assertIn(b"with other options", node.cli("mount", "v", path, check=None).stderr)
        self.mount(node, "m", "--commit", "manual", "--uid", "9")
        self.restart(node, remora.REMORA)
        self.assertEqual(os.stat(f"{path}/f").st_uid, 9)

    @needs_previous
    def test_mounts_are_made_again_or_resumed_across_releases(self) -> None:
        for arguments in [], ["--keep-mounts"]:
            node = self.start(PREVIOUS, *arguments)
            for name, (flags, _) in MOUNTS.items():
                self.mount(node, name, *flags)
            for program in remora.REMORA, remora.REMORA, PREVIOUS:
                self.restart(node, program)
            self.assertNotIn("cannot be resumed", node.tail(1 << 20))


if __name__ == "__main__":
    unittest.main()
