"""--timeout limits the time without progress: a command outlasts it while data arrives, and waits for a node that is still joining."""
import os
import subprocess
import unittest

import remora
from test_mount import FUSE

TIMEOUT = ("--timeout", str(3 * remora.SLOW))
SLOW_MIB = round(6 * remora.SLOW)  # At 1 MiB/s, this takes twice the timeout.


class Case(unittest.TestCase):
    def setUp(self):
        self.cluster = self.enterContext(remora.Cluster(1))
        self.voter = self.cluster[1]
        self.voter.cli("volume", "create", "v", "--voters", "1")

    def add(self, name, *arguments):
        node = self.cluster.add(name, *arguments).start()
        node.wait_cluster()
        return node

    def begin(self, node, *arguments):
        command = [remora.REMORA, "--socket", node.socket, *arguments]
        process = self.enterContext(subprocess.Popen(command, stdout=subprocess.PIPE, stderr=subprocess.PIPE))
        self.addCleanup(process.kill)
        return process

    def finish(self, process):
        output, errors = process.communicate(timeout=remora.READY_S)
        self.assertEqual(process.returncode, 0, (process.args, errors))
        return output

    def mount_point(self, name):
        path = os.path.join(self.cluster.directory, name)
        self.addCleanup(subprocess.run, ["umount", "-cl", path], capture_output=True, check=False)
        return path


class SlowLink(Case):
    def test_readers_outlast_the_timeout_while_one_large_commit_arrives(self):
        source = os.path.join(self.cluster.directory, "links")
        os.mkdir(source)
        for i in range(SLOW_MIB * 270):
            os.symlink(os.urandom(1900).hex(), os.path.join(source, str(i)))
        self.voter.cli("put", "v", source, "/links")
        cache = self.add("cache", "--download-limit", "1M")
        commands = [("ls", "v"), ("log", "v"), ("tag", "v"), ("du", "v"), ("volume", "info", "v")]
        if FUSE:
            commands.append(("mount", "v", self.mount_point("mount")))
        for process in [self.begin(cache, *TIMEOUT, *command) for command in commands]:
            self.finish(process)

    @unittest.skipUnless(FUSE, "needs libfuse3 in the build, /dev/fuse and root")
    def test_umount_outlasts_the_timeout_while_it_uploads(self):
        cache = self.add("cache", "--upload-limit", "1M")
        path, data = self.mount_point("mount"), os.urandom(SLOW_MIB << 20)
        cache.cli("mount", "v", path)
        with open(os.path.join(path, "file"), "wb") as file:
            file.write(data)
        cache.cli("umount", path, *TIMEOUT)
        self.assertEqual(self.voter.cli("cat", "v", "file").stdout, data)


class Waiting(Case):
    def test_commands_wait_for_their_node_to_join(self):
        self.voter.cli("put", "v", "-", "/file", input=b"data")
        self.voter.cli("tag", "v", "good")
        self.voter.pause()
        cache = self.cluster.add("cache").start()
        expected = {("cat", "v", "file"): b"data", ("cat", "v@good", "file"): b"data", ("tag", "v"): b"good\n", ("mkdir", "v", "d"): b"",
                    ("volume", "list"): b"v\n", ("volume", "voters", "v"): b"n1\n", ("volume", "create", "v", "--if-missing"): b""}
        processes = {command: self.begin(cache, *command) for command in expected}
        self.assertIn(b"not part of a cluster yet", cache.cli("ls", "v", "--timeout", "1", check=3).stderr)
        self.voter.resume()
        self.assertEqual({command: self.finish(process) for command, process in processes.items()}, expected)

    def test_a_change_of_voters_is_not_awaited_while_the_new_voter_is_offline(self):
        self.voter.cli("put", "v", "-", "/file", input=os.urandom(SLOW_MIB << 20))
        other = self.add("other", "--vote", "--download-limit", "1M")
        process = self.begin(self.voter, "volume", "voters", "v", "--set", "other", *TIMEOUT)
        self.assertIn(b"changing to other", process.stderr.readline())
        other.kill()
        self.assertIn(b"the change is stalled", process.communicate(timeout=remora.READY_S)[1])
        self.assertEqual(process.returncode, 3)


if __name__ == "__main__":
    unittest.main()
