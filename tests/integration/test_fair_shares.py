"""A program that takes all it can get of a node's table leaves a part for other programs."""
import itertools
import os
import resource
import select
import socket
import subprocess
import unittest

from mountd import in_group
from mounting import FUSE, KERNEL
from remora import ApiError, Cluster, Node, free_ports, scratch, wait_for

NOBODY = 65534


def setUpModule():
    resource.setrlimit(resource.RLIMIT_NOFILE, (resource.getrlimit(resource.RLIMIT_NOFILE)[1],) * 2)


class Shares(unittest.TestCase):
    def start(self, *prefix, arguments=()):
        node = Node(self.enterContext(scratch()), "n", free_ports(1)[0], list(arguments)).start(prefix=prefix)
        node.cli("volume", "create", "v")
        return node

    def take_connections(self, node):
        with self.assertRaises((ApiError, ConnectionError)):
            for n in itertools.count():
                self.enterContext(node.api()).call("node.info")
        node.cli("put", "v", "-", "/f", input=b"x" * 100_000)
        return n

    def test_connections(self):
        self.assertEqual(self.take_connections(self.start()), 900)

    def test_connections_with_few_descriptors(self):
        self.take_connections(self.start("prlimit", "--nofile=256"))

    def test_connections_to_the_hub_endpoint(self):
        port, unused = free_ports(2)
        node = self.start("prlimit", "--nofile=256", arguments=["--hub", f"127.0.0.1:{port}", "--hub-upstream", f"http://127.0.0.1:{unused}"])
        clients = [self.enterContext(socket.create_connection(("127.0.0.1", port))) for _ in range(250)]
        wait_for("all but 16 are closed", lambda: len(select.select(clients, [], [], 0)[0]) == 250 - 16)
        self.take_connections(node)

    def test_connections_from_another_pid_namespace(self):
        prefix = ["unshare", "--pid", "--mount-proc", "--kill-child"]
        if KERNEL < (6, 9) or subprocess.run([*prefix, "true"], capture_output=True, check=False).returncode != 0:
            self.skipTest("needs Linux 6.9 and PID namespaces")
        self.assertEqual(self.take_connections(self.start(*prefix)), 900)

    def test_views_of_all_connections_count_with_and_without_a_label(self):
        node = self.start()
        with node.api() as first, node.api() as second:
            labelled = first.call("view.open", volume="v", label="one")["view"]
            with self.assertRaisesRegex(ApiError, "NOSPACE: this program has 3072 views"):
                while True:
                    second.call("view.open", volume="v", local=True)
            first.call("view.close", view=labelled)
            second.view("v")
            node.cli("put", "v", "-", "/f", input=b"x")

    def test_calls_that_wait_for_a_voter(self):
        cluster = self.enterContext(Cluster(1))
        cache = cluster.add("cache").start()
        cache.wait_cluster()
        apis = {api.socket: api for api in (self.enterContext(cache.api()) for _ in range(32))}
        cache.cli("volume", "create", "v")
        writer = self.enterContext(cache.api())
        view = writer.call("view.open", volume="v")["view"]
        writer.call("view.keep", view=view)  # The view has a label now, but is still private.
        cluster[1].kill()
        for i, api in enumerate(list(apis.values()) * 32):
            api.send("volume.create", name=f"v{i}")
        refused = wait_for("a reply", lambda: select.select(list(apis), [], [], 0)[0])[0]
        self.assertIn(b"its share of the node's calls", refused.recv(4096))
        with self.assertRaisesRegex(ApiError, "NOTFOUND"):  # It is admitted, and finds no commit.
            writer.call("view.cancel", view=view)
        self.assertIn(cache.cli("volume", "create", "other", "--timeout", "0.5", check=None).returncode, (3, 4))  # It is not BUSY.

    @unittest.skipUnless(FUSE, "needs /dev/fuse")
    def test_mounts_of_a_user(self):
        service = in_group(self.enterContext(scratch()), "remora", os.getegid())
        node = self.start(*service, "prlimit", "--nofile=256")  # It allows 16 mounts.
        os.chmod(node.directory, 0o755)
        os.seteuid(NOBODY)  # The user is in the service's group.
        try:
            api = self.enterContext(node.api())
        finally:
            os.seteuid(0)
        with self.assertRaisesRegex(ApiError, "NOSPACE: .*/12: this user has its share"):
            for path in (f"{node.directory}/{i}" for i in itertools.count()):
                os.mkdir(path)
                os.chown(path, NOBODY, NOBODY)
                api.call("mount.create", volume="v", path=path)
        node.cli("mount", "v", path)


if __name__ == "__main__":
    unittest.main()
