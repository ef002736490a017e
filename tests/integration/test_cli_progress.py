"""--timeout limits the time without progress: a command outlasts it while data arrives, and waits for a node that is still joining."""
# Labels: gate
import os
import subprocess
import sys
import unittest

import remora
from mounting import FUSE

TIMEOUT = ("--timeout", str(3 * remora.SLOW))
SLOW_MIB = round(6 * remora.SLOW)  # At 1 MiB/s, this takes twice the timeout.


def make_links(parent, n):
    """Returns a directory with 3,800 bytes of metadata in each of n entries."""
    directory = os.path.join(parent, "links")
    os.mkdir(directory)
    for i in range(n):
        os.symlink(os.urandom(1900).hex(), os.path.join(directory, str(i)))
    return directory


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
        self.voter.cli("put", "v", make_links(self.cluster.directory, SLOW_MIB * 270), "/links")
        cache = self.add("cache", "--download-limit", "1M")
        commands = [("ls", "v"), ("log", "v"), ("tag", "v"), ("du", "v"), ("volume", "info", "v")]
        if FUSE:
            commands.append(("mount", "v", self.mount_point("mount")))
        for process in [self.begin(cache, *TIMEOUT, *command) for command in commands]:
            self.finish(process)

    def test_wait_keeps_its_deadline_while_metadata_arrives(self):
        self.voter.cli("put", "v", make_links(self.cluster.directory, 4 * 270), "/links")
        cache = self.add("cache", "--download-limit", "256K")
        self.assertIn(b"not ready after 2 s", cache.cli("wait", "--volume", "v", "--timeout", "2", check=3).stderr)

    def test_a_change_of_voters_outlasts_the_timeout_while_the_new_voter_copies(self):
        self.voter.cli("put", "v", "-", "/file", input=os.urandom(SLOW_MIB << 20))
        self.add("other", "--vote", "--download-limit", "1M")
        self.assertEqual(self.voter.cli("volume", "voters", "v", "--set", "other", *TIMEOUT).stdout, b"other\n")

    @unittest.skipUnless(FUSE, "needs libfuse3 in the build, /dev/fuse and root")
    def test_umount_outlasts_the_timeout_while_it_uploads(self):
        cache = self.add("cache", "--upload-limit", "1M")
        path, data = self.mount_point("mount"), os.urandom(SLOW_MIB << 20)
        cache.cli("mount", "v", path)
        with open(os.path.join(path, "file"), "wb") as file:
            file.write(data)
        cache.cli("umount", path, *TIMEOUT)
        self.assertEqual(self.voter.cli("cat", "v", "file").stdout, data)


@remora.full("it waits for a slow link")
class ShapedLink(unittest.TestCase):
    def test_repeated_requests_do_not_fill_a_link_with_duplicates(self):
        """One batch of commits takes longer on this link than a node at first waits for it."""
        shape = "tc qdisc add dev lo root tbf rate 1500kbit burst 20k latency 300ms"
        if "REMORA_OWN_NETWORK" not in os.environ:
            if subprocess.run(f"unshare --net {shape}", shell=True, capture_output=True, check=False).returncode != 0:
                self.skipTest("needs a network namespace, and tc with tbf")
            subprocess.run(["unshare", "--net", sys.executable, __file__, "ShapedLink"], env={**os.environ, "REMORA_OWN_NETWORK": "1"}, check=True)
            return
        subprocess.run("ip link set lo up mtu 1500".split(), check=True)
        with remora.Cluster(1) as cluster:
            cluster[1].cli("volume", "create", "v")
            source = make_links(cluster.directory, 32)
            for i in range(12):
                cluster[1].cli("put", "v", source, f"/{i}")
            cache = cluster.add("cache").start()
            cache.wait_cluster()
            subprocess.run(shape.split(), check=True)
            self.assertEqual(len(cache.cli("ls", "v").stdout.split()), 12)
            with cache.api() as api:
                status = api.call("cluster.status")
            self.assertLess(status["received_bytes"], 2 * status["volumes"][0]["log_size"])


class Waiting(Case):
    def test_commands_wait_for_their_node_to_join(self):
        self.voter.cli("put", "v", "-", "/file", input=b"data")
        self.voter.cli("tag", "v", "good")
        self.voter.pause()
        cache = self.cluster.add("cache").start()
        expected = {("cat", "v", "file"): b"data", ("cat", "v@good", "file"): b"data", ("tag", "v"): b"good\n", ("mkdir", "v", "d"): b"",
                    ("volume", "list"): b"v\n", ("volume", "voters", "v"): b"n1\n", ("volume", "create", "v", "--if-missing"): b""}
        processes = {command: self.begin(cache, *command) for command in expected}
        impatient = cache.cli_answered("ls", "v", "--timeout", "1", check=3)
        self.assertIn(b"not part of a cluster yet", impatient.stderr)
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

    def test_a_change_of_voters_is_not_awaited_while_the_new_voter_copies_nothing(self):
        self.voter.cli("put", "v", "-", "/file", input=os.urandom(8 << 20))
        self.add("other", "--vote", "--capacity", "4M")
        timeout = remora.scale(TIMEOUT, ("--timeout", "15"))  # The new voter tries again every ten seconds.
        self.assertIn(b"the change is stalled", self.voter.cli("volume", "voters", "v", "--set", "other", *timeout, check=3).stderr)

    @remora.full("a restarted voter pauses for ten seconds")
    def test_freeing_history_waits_for_a_voter_that_has_only_just_started(self):
        for _ in range(2):
            self.voter.cli("put", "-f", "v", "-", "/file", input=os.urandom(100000))
        self.voter.stop()
        self.voter.start()
        self.assertIn(b"freed 97.7 KiB", self.voter.cli("volume", "gc", "--history", "v", *TIMEOUT).stdout)


if __name__ == "__main__":
    unittest.main()
