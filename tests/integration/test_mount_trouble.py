"""Mounts of nodes in trouble: every call there ends, and whoever wants to be rid of a mount is."""
import contextlib
import errno
import os
import re
import subprocess
import sys
import tempfile
import time
import unittest

from disks import REFUSED, Disk
from file_calls import read, write
from mounting import FUSE, alone, mounted
from remora import LONG, REMORA, Alone, Cluster, Node, Threads, free_ports, scratch, wait_for


class Trouble(unittest.TestCase):
    def write_all_the_time(self, top):
        """Functions for Threads; they go on whatever is said to them."""
        def work(i):
            def run(stop):
                n = 0
                while not stop.is_set():
                    n += 1
                    try:
                        write(os.path.join(top, f"{i}-{n % 20}"), b"%d" % n * 5000)
                        os.listdir(top)
                    except OSError:
                        time.sleep(0.01)
            return run

        return [work(i) for i in range(4)]

    def test_a_mount_goes_though_its_node_is_stopped(self):
        with alone() as (node, top):
            write(os.path.join(top, "f"), b"kept")
            # The command's process starts first. Later it would inherit the writers' files, and closing those waits for the node.
            command = ["sh", "-c", 'cat; exec "$@"', "sh", REMORA, "umount", top, "--timeout", "1", "--socket", node.socket]
            with subprocess.Popen(command, stdin=subprocess.PIPE, stderr=subprocess.PIPE) as umount, Threads(*self.write_all_the_time(top)):
                node.pause()
                try:
                    self.assertIn(b"does not answer", umount.communicate()[1])
                    self.assertEqual(umount.returncode, 0)
                finally:
                    node.resume()
            wait_for("its files are closed", lambda: node.cli("mount", "v", top, check=None).returncode == 0)
            self.assertEqual(read(os.path.join(top, "f")), b"kept")
            node.cli("umount", top)
            self.assertFalse(os.path.ismount(top))

    def test_only_children_of_umount_call_into_the_mount(self):
        """The node may stall before any such call, and the command must still end."""
        with alone() as (node, top):
            traced = subprocess.run(["strace", "-e", "trace=%file", REMORA, "umount", top, "--socket", node.socket],
                                    env={**os.environ, "ASAN_OPTIONS": "detect_leaks=0"}, capture_output=True, text=True, check=True)
            self.assertIn("/proc/self/mountinfo", traced.stderr)
            self.assertEqual([line for line in traced.stderr.splitlines() if top in line and not line.startswith("execve")], [])

    def test_a_node_is_killed_under_load(self):
        """Its mount expires each time, and is replaced."""
        with Alone("--mount-timeout", "0") as node:
            node.cli("volume", "create", "v")
            top = self.enterContext(mounted(node, "v"))
            with Threads(*self.write_all_the_time(top)):
                for _ in range(3):
                    wait_for("they write", lambda: len(os.listdir(top)) > 20)
                    node.kill()
                    node.start()
                    node.cli("wait", "--mount", top)
                node.kill()
                node.cli("umount", top)
            self.assertFalse(os.path.ismount(top))

    @unittest.skipIf(REFUSED, REFUSED)
    def test_a_full_disk(self):
        with contextlib.ExitStack() as stack:
            directory = stack.enter_context(tempfile.TemporaryDirectory(prefix="remora-disk-"))
            disk = Disk(directory, "disk", 64)
            stack.callback(disk.close)
            node = Node(stack.enter_context(scratch()), "n", free_ports(1)[0], [])
            node.data = os.path.join(disk.path, "data")
            node.start().wait_cluster()
            node.cli("volume", "create", "v")
            top = stack.enter_context(mounted(node, "v"))
            write(os.path.join(top, "before"), b"x" * 100_000)
            disk.fill()
            with self.assertRaises(OSError) as raised:
                write(os.path.join(top, "large"), bytes(range(256)) * 10_000)
            self.assertEqual(errno.errorcode[raised.exception.errno], "ENOSPC")
            self.assertEqual(read(os.path.join(top, "before")), b"x" * 100_000)
            node.cli("umount", top, check=None)  # the last commit may find no room
            self.assertFalse(os.path.ismount(top))
            disk.empty()
            wait_for("there is room", lambda: node.cli("mount", "v", top))
            self.assertEqual(read(os.path.join(top, "before")), b"x" * 100_000)
            write(os.path.join(top, "after"), b"y")

    def test_without_a_majority(self):
        """Who unmounts learns what waits, and who gives up a mount has none later."""
        with Cluster(3) as cluster:
            node, others = cluster[1], (cluster[2], cluster[3])
            node.cli("volume", "create", "v")
            with mounted(node, "v") as top, contextlib.ExitStack() as stack:
                for other in others:
                    other.pause()
                    stack.callback(other.resume)
                write(os.path.join(top, "late"), b"kept")
                # This command cannot be repeated, and it tolerates a stall of a tenth of its timeout.
                self.assertIn(b"unmounted, and 1 path waits for a majority", node.cli("umount", top, check=3).stderr)
                self.assertFalse(os.path.ismount(top))
                self.assertRegex(node.cli("discard").stdout, rb" 1 path .*mount:")
                new = os.path.join(node.directory, "new")
                os.mkdir(new)
                for path in top, new:
                    with node.api() as api:
                        api.send("mount.create", volume="v", path=path)
                    wait_for("that caller has gone", lambda path=path: b"there already" not in node.cli(
                        "mount", "v", path, "--timeout", "2", check=None).stderr)
                    self.assertIn(b"no majority", node.cli_answered("mount", "v", path, "--timeout", "2", check=3).stderr)
                stack.close()
                node.cli("mount", "v", top)
                self.assertEqual(read(os.path.join(top, "late")), b"kept")
                self.assertFalse(os.path.ismount(new))
                node.cli("umount", top)

    def has_open(self, pid, path):
        directory = f"/proc/{pid}/fd"
        return path in [os.readlink(os.path.join(directory, fd)) for fd in os.listdir(directory)]

    def test_a_peer_that_never_answers(self):
        with Cluster(1) as cluster:
            writer, reader = cluster[1], cluster.add("reader").start()
            reader.wait_cluster()
            writer.cli("volume", "create", "v")
            data = os.urandom(3_000_000)
            writer.cli("put", "v", "-", "/f", input=data)
            with mounted(reader, "v", "--read-only", "--timeout", "30") as top:
                writer.pause()
                try:
                    with subprocess.Popen(["cat", os.path.join(top, "f")], stdout=subprocess.PIPE, stderr=subprocess.PIPE) as waiting:
                        if LONG:
                            self.assertIn(b"timed out", waiting.communicate()[1])
                        wait_for("it is open", lambda: LONG or self.has_open(waiting.pid, os.path.join(top, "f")))
                        reader.cli("umount", top)
                        self.assertFalse(os.path.ismount(top))
                        writer.resume()
                        if not LONG:
                            self.assertEqual(waiting.communicate()[0], data)
                finally:
                    writer.resume()

    def test_a_node_ends_while_programs_wait_for_bytes_of_a_file_that_an_app_changes(self):
        """The kernel does not take the news before they are answered, and nobody may wait for that."""
        with Cluster(1) as cluster:
            writer, reader = cluster[1], cluster.add("reader", "--shutdown-timeout", "1").start()
            reader.wait_cluster()
            writer.cli("volume", "create", "v")
            writer.cli("put", "v", "-", "/f", input=os.urandom(3_000_000))
            kept = 2 << 20  # The truncation keeps the chunks that the program waits for. Otherwise its read would end after a few seconds.
            with mounted(reader, "v", "--commit", "manual") as top, reader.api() as api:
                view = api.call("mount.list")["mounts"][0]["view"]
                writer.pause()
                try:
                    with subprocess.Popen(["cat", os.path.join(top, "f")], stdout=subprocess.DEVNULL, stderr=subprocess.PIPE) as waiting:
                        wait_for("it is open", lambda: self.has_open(waiting.pid, os.path.join(top, "f")))
                        wait_for("it waits", lambda: self.asks_the_node(waiting.pid))
                        api.call("fs.set", view=view, path="f", mode=0o600)
                        self.assertEqual(os.stat(os.path.join(top, "f")).st_mode & 0o7777, 0o600)
                        api.call("fs.set", view=view, path="f", size=kept)
                        wait_for("the kernel is told", lambda: any(map(self.asks_the_node, reader.children())))
                        for size in range(kept + 1, kept + 7):  # However often it changes, one thread tells the kernel, and no other call waits.
                            api.call("fs.set", view=view, path="f", size=size)
                        waiting_threads = sum(map(self.count_waiting, [reader.process.pid, *reader.children()]))
                        reader.stop()
                        self.assertNotEqual(waiting.communicate()[1], b"")
                    self.assertLess(waiting_threads, 4)  # as many as do what apps ask for; a reader may be among them
                finally:
                    writer.resume()

    def asks_the_node(self, pid):
        return self.count_waiting(pid) > 0

    def count_waiting(self, pid):
        """Threads of that process that wait in the kernel for a page, or for an answer, of a mount."""
        def place(thread):
            try:
                with open(f"/proc/{pid}/task/{thread}/stack") as file:
                    return file.read()
            except OSError:
                return ""
        functions = "folio_wait|folio_lock|fuse_wait|request_wait"  # Some kernels have folio_wait_bit_common inlined into __folio_lock.
        return sum(re.search(functions, place(thread)) is not None for thread in os.listdir(f"/proc/{pid}/task"))


if __name__ == "__main__":
    if not FUSE:
        print("skipped: needs libfuse3 in the build, /dev/fuse and root")
        sys.exit(77)
    unittest.main()
