"""A file that is open or mapped stays readable: the voters keep its data, and its reads wait through an outage."""
import json
import os
import signal
import subprocess
import sys
import time
import unittest

import remora
from file_calls import read
from mounting import FUSE, mounted
from processes import paused

SIZE = 6 << 20

# It maps a file, and prints its last page after a line on its standard input.
SERVER = """
import mmap, os, sys
memory = mmap.mmap(os.open(sys.argv[1], os.O_RDONLY), 0, prot=mmap.PROT_READ)
memory.madvise(int(sys.argv[2]))
print(flush=True)
sys.stdin.readline()
os.write(1, memory[-4096:])
"""
MADV_NORMAL, MADV_RANDOM = 0, 1


class Case(unittest.TestCase):
    VOTER = ()

    def setUp(self):
        self.cluster = self.enterContext(remora.Cluster(1, arguments=self.VOTER))
        self.voter = self.cluster[1]
        self.voter.cli("volume", "create", "v")
        self.data = os.urandom(SIZE)
        self.put(self.data)
        self.path = os.path.join(self.cluster.directory, "mnt")

    def add_cache(self, *arguments, prefix=()):
        self.cache = self.cluster.add("server", "--no-prefetch", *arguments).start(prefix=prefix)
        self.cache.wait_cluster()

    def put(self, data, name="/model", **options):
        return self.voter.cli("put", "-f", "v", "-", name, input=data, **options)

    def free_history(self):
        return json.loads(self.voter.cli("volume", "gc", "--history", "v", "--json").stdout)["voters"][0]

    def serve(self, *prefix, advice=MADV_NORMAL):
        process = self.enterContext(subprocess.Popen([*prefix, sys.executable, "-c", SERVER, f"{self.path}/model", str(advice)],
                                                     stdin=subprocess.PIPE, stdout=subprocess.PIPE, bufsize=0))
        self.addCleanup(process.kill)
        self.assertEqual(process.stdout.readline(), b"\n")
        return process

    def expect_served(self, process):
        self.assertEqual((process.communicate(b"\n", timeout=remora.READY_S)[0], process.returncode), (self.data[-4096:], 0))

    def expect_logged(self, text):
        remora.wait_for(f"the node logs {text}", lambda: text in self.cache.tail(1 << 20))


class Handles(Case):
    def test_a_held_file_keeps_its_version_until_it_is_released(self):
        self.add_cache()
        with self.cache.api() as api, self.cache.api() as other:
            view = api.view("v")
            handle = api.call("fs.hold", view=view, path="model")["handle"]
            self.put(b"new")
            api.reload(view)
            self.assertEqual(self.free_history()["leased"], SIZE)
            self.assertEqual(api.call("fs.read", view=view, path="model", handle=handle, offset=SIZE - 10, length=100)["data"], self.data[-10:])
            self.assertNotIn("handle", api.call("fs.hold", view=view, path="model"))
            with self.assertRaisesRegex(remora.ApiError, "INVALID"):
                api.call("fs.read", view=view, path="other", handle=handle, offset=0, length=1)
            with self.assertRaisesRegex(remora.ApiError, "NOTFOUND"):
                other.call("fs.release", handle=handle)
            api.call("fs.release", handle=handle)
            self.assertEqual(self.free_history()["bytes"], SIZE)

    def test_cat_holds_its_file(self):
        self.add_cache()
        with subprocess.Popen([remora.REMORA, "--socket", self.cache.socket, "cat", "v", "model"], stdout=subprocess.PIPE) as cat:
            begun = cat.stdout.read(1)
            self.put(b"new")
            self.assertEqual(self.free_history()["leased"], SIZE)
            self.assertEqual(begun + cat.stdout.read(), self.data)


@unittest.skipUnless(FUSE, "needs libfuse3 in the build, /dev/fuse and root")
class Leases(Case):
    VOTER = ("--capacity", "16M")

    def deploy(self):
        self.put(b"new")
        self.cache.cli("reload", self.path)

    def test_a_mapped_model_survives_a_deployment(self):
        self.add_cache()
        self.voter.cli("tag", "v", "production")
        self.enterContext(mounted(self.cache, "v@production"))
        server = self.serve()
        self.put(b"new")
        self.voter.cli("tag", "v", "production", "--force")
        self.cache.cli("reload", self.path)
        kept = self.free_history()
        self.assertEqual((kept["bytes"], kept["leased"], kept["reader"], kept["leased_path"]), (0, SIZE, "server", "/model"))
        self.expect_served(server)
        remora.wait_for("the data is freed", lambda: self.free_history()["bytes"] == SIZE)

    def test_the_lease_and_the_timeout_outlast_a_crash_of_the_node(self):
        self.add_cache()
        self.enterContext(mounted(self.cache, "v", "--timeout", "700"))
        server = self.serve()
        self.deploy()
        self.assertEqual(self.free_history()["leased"], SIZE)
        self.cache.process.kill()  # Its helper keeps the mount.
        self.cache.process.wait()
        self.cache.start().wait_cluster()
        self.assertEqual(self.free_history()["leased"], SIZE)
        self.expect_served(server)
        self.assertEqual(json.loads(self.cache.cli("mounts", "--json").stdout)["mounts"][0]["read_timeout_ms"], 700000)

    def test_a_refused_commit_names_the_lease_and_an_operator_breaks_it(self):
        self.add_cache()
        self.enterContext(mounted(self.cache, "v"))
        server = self.serve()
        self.deploy()
        large = os.urandom(2 * SIZE)
        refusal = self.put(large, "/large", check=5).stderr
        self.assertIn(b"/model in volume v on node server: close them, or run `remora volume break-lease v server`", refusal)
        self.assertIn(b"holds no lease", self.voter.cli("volume", "break-lease", "v", "nobody", check=1).stderr)
        self.voter.cli("volume", "break-lease", "v", "server")
        remora.wait_for("the commit fits", lambda: self.put(large, "/large"))
        server.communicate(b"\n", timeout=remora.READY_S)
        self.assertEqual(server.returncode, -signal.SIGBUS)
        self.expect_logged("read_failed volume=v")


@unittest.skipUnless(FUSE, "needs libfuse3 in the build, /dev/fuse and root")
class Timeouts(Case):
    def timeouts(self):
        return [mount["read_timeout_ms"] for mount in json.loads(self.cache.cli("mounts", "--json").stdout)["mounts"]]

    def begin_fault(self, server):
        server.stdin.write(b"\n")
        # The kernel shows -1 for a thread that is blocked outside a system call.
        remora.wait_for("the page fault waits", lambda: read(f"/proc/{server.pid}/syscall").startswith(b"-1 "))

    def test_every_way_to_mount_sets_the_timeout(self):
        self.add_cache("--mount", f"v:{self.path}:timeout=10m")
        self.cache.cli("wait", "--mount", self.path)
        self.assertEqual(self.timeouts(), [600000])
        self.cache.cli("umount", self.path)
        for options, expected in (((), 30000), (("--read-only",), 600000), (("--timeout", "90"), 90000)):
            with mounted(self.cache, "v", *options):
                self.assertEqual(self.timeouts(), [expected])
                self.cache.cli("umount", self.path)
        listing = ("--", remora.REMORA, "mounts", "--json")
        for words, expected in (("", 80000), (":timeout=70", 70000)):
            mounts = json.loads(self.cache.cli("run", "--timeout", "80", "-v", f"v:{self.path}{words}", *listing).stdout)["mounts"]
            self.assertEqual([mount["read_timeout_ms"] for mount in mounts], [expected])
        self.assertIn(b"at most 12h", self.cache.cli("run", "-v", f"v:{self.path}:timeout=13h", "true", check=2).stderr)

    def test_a_mount_that_the_node_makes_again_keeps_its_timeout(self):
        self.add_cache()
        self.enterContext(mounted(self.cache, "v", "--timeout", "90"))
        self.cache.stop()
        self.cache.start().wait_cluster()
        remora.wait_for("the volume is mounted again", lambda: self.timeouts() == [90000])

    def test_a_read_fails_after_the_timeout_and_the_log_says_why(self):
        self.add_cache()
        self.enterContext(mounted(self.cache, "v", "--timeout", str(2 * remora.SLOW)))
        server = self.serve()
        with paused(self.voter):
            server.communicate(b"\n", timeout=25 * remora.SLOW)  # less than the default timeout
        self.assertEqual(server.returncode, -signal.SIGBUS)
        self.expect_logged('read_failed volume=v path="/model" text="no peer with the file\'s data has answered')

    def kill_during_faults(self):
        self.enterContext(mounted(self.cache, "v", "--timeout", "1h"))
        servers = [self.serve(advice=advice) for advice in (MADV_RANDOM, MADV_NORMAL)]
        with paused(self.voter):
            for server in servers:
                self.begin_fault(server)
            for server in servers:
                server.kill()
            self.assertEqual([server.wait(remora.READY_S) for server in servers], [-signal.SIGKILL] * 2)

    def test_a_program_is_killed_while_its_page_fault_waits(self):
        self.add_cache()
        self.kill_during_faults()

    @remora.full("the node waits for ten seconds")
    def test_a_program_that_the_node_cannot_see_is_killed_too(self):
        self.add_cache(prefix=["unshare", "--pid", "--fork"])
        self.kill_during_faults()

    @remora.full("the outage outlasts the default timeout")
    def test_a_mapped_reader_waits_through_an_outage(self):
        self.add_cache()
        self.enterContext(mounted(self.cache, "v", "--timeout", "600"))
        server = self.serve()
        with paused(self.voter):
            self.begin_fault(server)
            time.sleep(65)  # The kernel repeats a failed fault once.
        self.expect_served(server)


if __name__ == "__main__":
    unittest.main()
