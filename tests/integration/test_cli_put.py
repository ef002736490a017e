"""put: goes on where an interrupted one ended, and says what it could not read in peace."""
import json
import contextlib
import os
import pathlib
import signal
import subprocess
import tempfile
import threading
import time
import unittest

import remora

MIB = 1 << 20


class Put(unittest.TestCase):
    @remora.full("a large upload")
    def test_what_had_been_sent_is_not_sent_again(self):
        files, size = 12, 16 * MIB
        with remora.Cluster(3) as cluster:
            node = cluster[1]
            node.cli("volume", "create", "v")
            source = os.path.join(cluster.directory, "source")
            os.mkdir(source)
            for i in range(files):
                with open(os.path.join(source, f"f{i:02}"), "wb") as f:
                    f.write(os.urandom(size))

            def received():
                """By the two other voters: a source may send a byte once, for them to pass on, or to each of them."""
                return sum(json.loads(other.cli("cluster", "status", "--json").stdout)["received_bytes"] for other in cluster.nodes[1:])

            before = received()
            process = subprocess.Popen([remora.REMORA, "put", "v", source, "/d"], env={**os.environ, "REMORA_SOCKET": node.socket},
                                       stderr=subprocess.PIPE, text=True)
            while process.poll() is None and received() - before < files * size // 8:  # long before it has all and commits
                time.sleep(0.02)
            process.send_signal(signal.SIGINT)
            _, error = process.communicate(timeout=60 * remora.SLOW)
            self.assertEqual(process.returncode, 130, error)
            self.assertIn("repeating the command resumes the upload", error)
            self.assertEqual(node.cli("ls", "v").stdout, b"")
            first = self.settled(received)
            node.cli("put", "v", source, "/d")
            second = self.settled(received) - first
            first -= before
            self.assertGreater(first, files * size // 8)
            self.assertLess(second, 2 * files * size - first // 2)
            node.cli("get", "v", "d", os.path.join(cluster.directory, "got"))
            subprocess.run(["diff", "-r", source, os.path.join(cluster.directory, "got")], check=True)

    def settled(self, received):
        """What has been received, once nothing more comes in."""
        last, deadline = -1, time.monotonic() + 30 * remora.SLOW
        while time.monotonic() < deadline:
            now = received()
            if now - last < MIB and last >= 0:
                return now
            last = now
            time.sleep(1)
        self.fail("a node goes on receiving")

    def test_a_file_that_changes_is_read_again_until_it_holds_still(self):
        with remora.Alone() as node:
            node.cli("volume", "create", "v")
            path = os.path.join(self.enterContext(tempfile.TemporaryDirectory(dir="/dev/shm")), "log")
            ending = threading.Event()

            with open(path, "wb") as f:
                f.truncate(64 * MIB)  # takes longer to read than a change takes

            def change():
                """Appends every millisecond. Neither a busy CPU nor a busy disk may pause the writer for a whole read."""
                with contextlib.suppress(PermissionError):
                    os.sched_setscheduler(0, os.SCHED_FIFO, os.sched_param(1))
                with open(path, "ab", buffering=0) as f:
                    while not ending.wait(0.001):
                        f.write(b"x")

            writer = threading.Thread(target=change)
            writer.start()
            try:
                error = node.cli("put", "v", path, "/log", check=6).stderr.decode()
                self.assertIn(f"{path}: the file kept changing while it was being read", error)
                self.assertEqual(node.cli("ls", "v").stdout, b"")
            finally:
                ending.set()
                writer.join()
            node.cli("put", "v", path, "/log")
            with open(path, "rb") as f:
                self.assertEqual(node.cli("cat", "v", "log").stdout, f.read())

    def test_a_tree_needs_few_descriptors(self):
        """Files over 64 KiB travel as descriptors, in both directions."""
        files = {str(i): os.urandom((64 << 10) + 1) for i in range(150)}
        with remora.Alone() as node:
            source, copy = pathlib.Path(node.directory, "source"), pathlib.Path(node.directory, "copy")
            source.mkdir()
            for name, data in files.items():
                (source / name).write_bytes(data)

            node.cli("volume", "create", "v")
            for limit in 128, 32:
                prefix = ["prlimit", f"--nofile={limit}"]
                node.cli("put", "v", str(source), f"/{limit}", prefix=prefix)
                node.cli("get", "v", f"/{limit}", f"{copy}{limit}", prefix=prefix)
                self.assertTrue({path.name: path.read_bytes() for path in pathlib.Path(f"{copy}{limit}").iterdir()} == files)

    def test_a_file_that_is_made_up_while_it_is_read(self):
        """The kernel's files have another size than they say, or none; they are put as `cp` copies them."""
        with remora.Alone() as node:
            node.cli("volume", "create", "v")
            for path in "/proc/version", "/proc/net/dev_mcast", "/sys/kernel/mm/transparent_hugepage/enabled", "/proc/kallsyms":
                if not os.path.exists(path):
                    continue
                with open(path, "rb") as f:
                    content = f.read()
                node.cli("put", "-f", "v", path, "/file")
                self.assertEqual(node.cli("cat", "v", "file").stdout, content)
                self.assertEqual(json.loads(node.cli("stat", "v", "file", "--json").stdout)["mode"], os.stat(path).st_mode & 0o7777)
            error = node.cli("put", "v", f"/proc/{os.getpid()}/pagemap", "/endless", check=5).stderr.decode()
            self.assertIn("pagemap: File too large; `cat` it into `remora put VOL - PATH`", error)


if __name__ == "__main__":
    unittest.main(verbosity=2)
