"""Work that must not be repeated for each mount of a node. strace counts it at two sizes; tests/bench/many_mounts.py has the times."""
import os
import pathlib
import re
import signal
import subprocess
import unittest

from fuse_requests import counts_requests
from remora import Node, free_ports, scratch, wait_for

FEW, MANY = 3, 30  # mounts
FILES = 3000  # The changes of such a commit are stored in a file, so strace sees who reads them.


@counts_requests
class Growth(unittest.TestCase):
    def start_node(self, mounts: int) -> tuple[Node, list[str]]:
        node = Node(self.enterContext(scratch()), "n", free_ports(1)[0], ["--keep-mounts"]).start()
        node.wait_cluster()
        node.cli("volume", "create", "v")

        tops = [f"{node.directory}/m{i}" for i in range(mounts)]
        for top in tops:
            node.cli("mount", "v", top, "--follow")
        return node, tops

    def count_scans(self, mounts: int) -> dict[str, int]:
        """How often each operation reads its own mount table, or lists the processes."""
        node, _ = self.start_node(mounts)
        trace = pathlib.Path(node.directory, "trace")
        strace = ["strace", "-qq", "-e", "trace=openat", "-o", str(trace)]
        counts = {}

        def count() -> int:
            return len(re.findall(r'"/proc(/self/mountinfo)?"', trace.read_text()))

        node.cli("status", prefix=strace)
        counts["status"] = count()

        node.stop()
        node.cli("doctor", env={"REMORA_DATA": node.data}, prefix=[*strace, "-f"], check=None)
        counts["doctor"] = count()

        node.start(prefix=[*strace, "-D"])
        counts["restart"] = count()

        trace = trace.with_name("down")
        node.cli("down", prefix=[*strace[:-1], str(trace)])
        counts["down"] = count()
        return counts

    def test_commands_and_restarts_do_not_scan_proc_for_each_mount(self) -> None:
        few, many = self.count_scans(FEW), self.count_scans(MANY)

        for operation in few:
            with self.subTest(operation):
                self.assertGreater(few[operation], 0)
                self.assertLess(many[operation] - few[operation], (MANY - FEW) / 2)

    def test_one_scan_names_the_user_of_each_mount(self) -> None:
        node, tops = self.start_node(FEW)
        users = {top: self.enterContext(subprocess.Popen(["cat"], stdin=subprocess.PIPE, cwd=top)) for top in tops[::2]}

        refusal = node.cli("down", check=None).stderr.decode()

        named = dict(re.findall(r"at (\S+) is in use by cat \(process (\d+)\)", refusal))
        self.assertEqual(named, {top: str(user.pid) for top, user in users.items()})

    def list_reads(self, mounts: int) -> list[int]:
        """The bytes that each step of the event loop reads while all mounts follow a commit."""
        node, tops = self.start_node(mounts)
        trace = pathlib.Path(node.directory, "trace")
        status = pathlib.Path(f"/proc/{node.process.pid}/status")

        with node.api() as api:
            view = api.view("v")
            for first in range(0, FILES, 1000):
                entries = [{"path": f"d/{i}", "kind": "file", "data": b"x" * 100} for i in range(first, first + 1000)]
                api.call("fs.put", view=view, entries=entries, parents=True)

            command = ["strace", "-qq", "-s0", "-e", "trace=/^epoll_p?wait$,pread64", "-o", str(trace), f"-p{node.process.pid}"]
            with subprocess.Popen(command) as strace:
                try:
                    wait_for("strace to attach", lambda: "TracerPid:\t0\n" not in status.read_text())
                    api.commit(view)
                    wait_for("all mounts to follow", lambda: all(os.path.exists(f"{top}/d") for top in tops))
                finally:
                    strace.send_signal(signal.SIGTERM)

        steps = trace.read_text().split("epoll_")
        return [sum(map(int, re.findall(r"(?m)^pread64.* = (\d+)$", step))) for step in steps]

    def test_following_mounts_read_a_commit_in_separate_steps(self) -> None:
        """A mount reads the commit twice. Only the first reads take turns, so a few of the second ones can share a step."""
        steps = [size for size in self.list_reads(MANY) if size > FILES * 100]

        self.assertGreaterEqual(len(steps), MANY)
        self.assertLessEqual(round(max(steps) / min(steps)), 2 * FEW)


if __name__ == "__main__":
    unittest.main()
