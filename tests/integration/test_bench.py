"""`remora bench`: what it measures, what it says when it cannot, and the bounds on what it uses.

    receive, send        Test data crosses the bulk channel with the connections, encryption and rate limits of a transfer. The
                         receiver counts it after a warm-up. The round trip is the median of 15 control messages.
    hashing, encryption  The code of transfers runs on one core, and then on all CPUs that the node may use.
    mount                Data passes through a file in memory, as an estimate for a mount without passthrough.
    disk write           4 to 16 threads each write a nameless file in the store's file system, and sync it. Together they take at
                         most 16 GiB (64 MiB on tmpfs), a quarter of the usable free space, and a quarter of the node's size limit.
    disk read            The threads read their files back without the page cache. Caches in the device still apply.
"""
# Labels: gate
import contextlib
import json
import os
import signal
import subprocess
import sys
import unittest

import disks
import links
import metrics
import remora

MIB = 1 << 20
SMALL = ["--capacity", "256M"]  # The disk test uses a quarter of it.
BRIEF = ["--seconds", "0.1"]
DIRECTIONS = ("receive", "send")
MODULE = "65"


def bench(node, *arguments, check=0):
    return json.loads(node.cli("bench", "--json", *BRIEF, *arguments, check=check).stdout)


def proc_entries(node, directory, read):
    """What `read` returns for each entry of a directory of the node in /proc."""
    found = []
    for name in os.listdir(f"/proc/{node.process.pid}/{directory}"):
        with contextlib.suppress(OSError):  # Entries come and go.
            found.append(read(f"/proc/{node.process.pid}/{directory}/{name}"))
    return found


def bench_threads(node):
    def name_of(task):
        with open(f"{task}/comm") as comm:
            return comm.read()
    return proc_entries(node, "task", name_of).count("bench\n")


def temporary_files(node):
    return [path for path in proc_entries(node, "fd", os.readlink) if "/contents/tmp/" in path]


def bulk_bytes(node, direction):
    return metrics.parse(metrics.get(node.metrics_port)[1])[f"remora_bulk_{direction}_bytes_total"]


def member_states(node):
    with node.api() as api:
        return {member["name"]: member["state"] for member in api.call("cluster.members")["members"]}


def wait_acquainted(nodes):
    alive = {node.name: "alive" for node in nodes}
    remora.wait_for("the nodes do not know each other", lambda: all(member_states(node) == alive for node in nodes))


def when_free(node, **params):
    """A brief benchmark, as soon as the previous one has ended."""
    with node.api() as api:
        return remora.wait_for("the node stays busy", lambda: api.call("node.bench", duration_ms=100, **params))


class Local(unittest.TestCase):
    def setUp(self):
        self.node = remora.Node(self.enterContext(remora.scratch()), "n1", remora.free_ports(1)[0], list(SMALL))

    def test_a_single_node_measures_itself_and_skips_the_link(self):
        self.node.start(prefix=["taskset", "--cpu-list", str(min(os.sched_getaffinity(0)))])
        result = bench(self.node)
        self.assertEqual(set(result), {"cpus", "encrypts", "disk", "hashing", "encryption", "mount", "link", "receive", "send", "mount_read", "bucket_read", "bucket_write"})
        self.assertTrue(0 < result["mount_read"]["rate"] <= result["mount"]["core"])
        self.assertTrue(0 < result["bucket_write"]["rate"] < result["hashing"]["all"] / 2)
        self.assertEqual((result["cpus"], result["link"], result["disk"]["problem"]), (1, None, ""))
        self.assertTrue(0 < result["disk"]["bytes"] <= 64 * MIB, result)
        self.assertLess(result["receive"]["rate"], min(result["hashing"]["all"], result["encryption"]["all"]))
        self.assertLessEqual(result["receive"]["rate"], result["disk"]["write"])
        self.assertLessEqual(result["send"]["rate"], result["disk"]["read"])
        self.assertEqual((temporary_files(self.node), bench_threads(self.node)), ([], 0))
        text = self.node.cli("bench", *BRIEF).stdout.decode()
        self.assertRegex(text, r"link +skipped: no other node is online\n")
        self.assertRegex(text, r"Receiving from a peer is limited to .*bit/s\) by this node's (CPU|disk), unless the link is slower.\n  -> ")

    def test_invalid_arguments_are_explained(self):
        self.node.start()
        for arguments, text in ((["--seconds", "31"], "between 0.1 and 30 seconds"), (["--seconds", "0.099"], "between 0.1 and 30 seconds"),
                                (["n9"], 'there is no node "n9"'), (["n1"], "n1 is this node")):
            result = self.node.cli("bench", *arguments, check=2)
            self.assertIn(text, result.stderr.decode())
            self.assertEqual(result.stdout, b"")

    def test_one_runs_at_a_time_and_ends_when_its_caller_goes(self):
        self.node.start()
        with subprocess.Popen([remora.REMORA, "bench", "--socket", self.node.socket, "--seconds", "30"], stderr=subprocess.PIPE) as first:
            remora.wait_for("it does not start", lambda: bench_threads(self.node) > 0)
            self.assertIn(b"another benchmark is running", self.node.cli("bench", check=6).stderr)
            first.send_signal(signal.SIGINT)
            self.assertEqual(first.wait(), 130)
        remora.wait_for("it goes on", lambda: bench_threads(self.node) == 0, seconds=30)  # Its CPU parts alone would take 60 s.
        when_free(self.node)

    def test_it_reports_progress_and_does_not_delay_a_stop(self):
        self.node.start()
        with self.node.api() as api:
            api.send("node.bench", duration_ms=30000)
            seen = []
            while len(seen) < 2:
                api.unpacker.feed(api.socket.recv(4096))
                seen += [message[2][1] for message in api.unpacker]
            self.assertTrue(seen[0]["bytes"] < seen[1]["bytes"] < seen[1]["total"], seen)
            self.assertEqual(self.node.stop(timeout=60), 0)  # The benchmark would take longer.

    def test_a_node_that_is_killed_leaves_no_file(self):
        self.node.start()

        def repeat(stop):
            with contextlib.suppress(OSError), self.node.api() as api:
                while not stop.is_set():
                    api.call("node.bench", duration_ms=100)

        def pause_within_the_disk_test():
            self.node.pause()
            if temporary_files(self.node):
                return True
            self.node.resume()
            return False
        with remora.Threads(repeat):
            remora.wait_for("no file is opened", pause_within_the_disk_test)
            self.node.kill()
        self.assertEqual(os.listdir(os.path.join(self.node.data, "contents", "tmp")), [])

    @unittest.skipIf(disks.REFUSED, disks.REFUSED)
    def test_a_small_disk_is_not_filled_and_memory_is_not_called_a_disk(self):
        disk = disks.Disk(self.node.directory, "disk", 128)
        self.addCleanup(subprocess.run, ["umount", "--lazy", disk.path], check=True)
        self.node.data = os.path.join(disk.path, "store")
        self.node.start()
        free = disk.free()
        result = bench(self.node)["disk"]
        self.assertTrue(0 < result["bytes"] <= free / 4, result)
        self.assertTrue(result["cached"])
        disk.resize(48)
        result = bench(self.node, check=1)
        self.assertEqual((result["disk"]["write"], result["disk"]["read"], result["disk"]["bytes"]), (None, None, 0))
        self.assertIn("needs 64 MiB of free space", result["disk"]["problem"])
        self.assertIn("unless the link or the disk is slower", result["receive"]["text"])


class Link(unittest.TestCase):
    def pair(self, first=(), second=(), program=None, environment=None, serves_metrics=True):
        """A voter n1, which may be another program, and a cache n2."""
        cluster = remora.Cluster(1, arguments=[*SMALL, *first])
        self.addCleanup(cluster.close)
        cluster.add("n2", "--cache-size", "256M", *second)
        for node, port in zip(cluster.nodes, remora.free_ports(2) if serves_metrics else []):
            node.metrics_port = port
            node.arguments += ["--metrics", f"127.0.0.1:{port}"]
        cluster[1].program = program or remora.REMORA
        cluster[1].environment = environment or {}
        cluster.start()
        wait_acquainted(cluster.nodes)
        return cluster

    def test_both_directions_use_the_bulk_channel_and_store_nothing(self):
        for arguments in ([], ["--data-plain"]):
            with self.subTest(arguments):
                voter, cache = self.pair(arguments, arguments).nodes
                result = bench(cache)
                link = result["link"]
                self.assertEqual((link["peer"], result["encrypts"]), ("n1", not arguments))
                self.assertGreater(link["round_trip_us"], 0)
                for direction in DIRECTIONS:
                    self.assertEqual(link[direction]["problem"], "")
                    self.assertGreaterEqual(link[direction]["connections"], 1)
                    self.assertLessEqual(result[direction]["rate"], link[direction]["rate"])
                for node in (voter, cache):
                    self.assertGreaterEqual(bulk_bytes(node, "received"), 5 * 16384)  # The smallest reading.
                    self.assertEqual(node.taken("contents/tmp") + node.taken("contents/data"), 0)
                    self.assertNotRegex(node.tail(), r"(?i)malformed|bad_piece")
                self.assertIn("a peer measures its link to this node", voter.tail())
                self.assertRegex(voter.cli("bench", "n2", *BRIEF).stdout.decode(), r"\nsend +[\d.]+ .iB/s \(.*\) +to n2, \d+ connections?\n")

    def test_rate_limits_are_obeyed_and_named(self):
        cache = self.pair(["--upload-limit", "1M"], ["--upload-limit", "2M"])[2]
        result = bench(cache, "--seconds", "0.5")
        self.assertEqual([(result["link"][d]["own_limit"], result["link"][d]["peer_limit"]) for d in DIRECTIONS], [(None, MIB), (2 * MIB, None)])
        self.assertLessEqual(result["receive"]["rate"], MIB)
        self.assertLessEqual(result["send"]["rate"], 2 * MIB)
        if remora.LONG:  # A busy machine may be slower than the limits.
            self.assertIn("by the --upload-limit of n1.", result["receive"]["text"])
            self.assertIn("by the --upload-limit of this node.", result["send"]["text"])
        self.assertIn("the --upload-limit of n1 is 1.00 MiB/s (8.39 Mbit/s)", cache.cli("bench", *BRIEF).stdout.decode())

    def test_a_peer_serves_one_test_at_a_time_and_only_within_its_budget(self):
        """The budget is 60 s. An interrupted test is charged in full."""
        cluster = self.pair(["--upload-limit", "1M"])
        voter, cache = cluster.nodes
        other = cluster.add("n3", "--cache-size", "256M").start()
        wait_acquainted(cluster.nodes)
        for tests in (1, 2):
            with cache.api() as api:
                api.send("node.bench", peer="n1", duration_ms=30000)
                remora.wait_for("n1 does not send", lambda: voter.tail().count("measures its link") == tests)
                if tests == 1:
                    self.assertIn("n1 is busy with another link test", bench(other, "n1", check=1)["link"]["send"]["problem"])
                    self.assertIn(b"a peer is measuring its link", voter.cli("bench", check=6).stderr)
            when_free(cache, peer="n3")
        with cache.api() as api:
            before = bulk_bytes(cache, "sent")
            api.send("node.bench", peer="n1", duration_ms=30000)
            remora.wait_for("the test does not reach its second direction", lambda: bulk_bytes(cache, "sent") > before + MIB)
        self.assertEqual(voter.tail().count("measures its link"), 2)

    def test_an_offline_peer_is_refused_and_not_picked(self):
        voter, cache = self.pair().nodes
        cache.stop()
        remora.wait_for("n2 stays alive", lambda: set(member_states(voter).values()) & {"dead", "left"})
        self.assertIn(b"n2 is offline", voter.cli("bench", "n2", check=3).stderr)
        self.assertIsNone(bench(voter)["link"])

    @remora.full("it waits for a timeout")
    def test_one_open_bulk_port_serves_both_directions(self):
        voter, cache = self.pair(serves_metrics=False).nodes
        links.block_bulk_port(voter)

        link = bench(cache)["link"]
        for direction in DIRECTIONS:
            self.assertGreater(link[direction]["rate"], 0)

    @remora.full("it waits for timeouts")
    def test_a_silent_peer_and_blocked_ports_give_reasons_instead_of_figures(self):
        """Each takes a timeout, so they run at the same time."""
        silent = self.pair(program=os.environ["REMORA_NEXT"], environment={"REMORA_WITHOUT": MODULE})
        blocked = self.pair(serves_metrics=False)
        for node in blocked.nodes:
            links.block_bulk_port(node)
        results = {}
        with remora.Threads(lambda _: results.update(silent=bench(silent[2], check=1)),
                            lambda _: results.update(blocked=bench(blocked[2], check=1))):
            pass
        for direction in DIRECTIONS:
            self.assertIsNone(results["silent"]["link"][direction]["rate"])
            self.assertIn("does not answer the test", results["silent"]["link"][direction]["problem"])
            self.assertIn("unless the link is slower", results["silent"][direction]["text"])
        link = results["blocked"]["link"]
        self.assertEqual([link[direction]["rate"] for direction in DIRECTIONS], [None, None])
        self.assertIn("n1 cannot connect to the bulk port of this node", link["receive"]["problem"])
        self.assertIn("this node cannot connect to the bulk port of n1", link["send"]["problem"])

    @remora.full("it waits for a timeout")
    def test_a_peer_that_dies_during_the_test_gives_no_figure(self):
        voter, cache = self.pair(["--upload-limit", "1M"]).nodes
        with cache.api() as api:
            call = api.send("node.bench", duration_ms=2000)
            remora.wait_for("n1 does not send", lambda: bulk_bytes(cache, "received") > 0)
            voter.kill()
            link = api.wait(call)["link"]
        for direction in DIRECTIONS:
            self.assertIsNone(link[direction]["rate"])
            self.assertIn("n1 has stopped responding", link[direction]["problem"])

    @remora.full("it measures rates")
    @unittest.skipUnless(os.geteuid() == 0, "needs root, to shape a link")
    def test_a_shaped_link_is_found_to_be_the_limit(self):
        """The test runs itself again in a network namespace whose loopback carries 200 Mbit/s."""
        if "REMORA_TEST_SHAPED" not in os.environ:
            shape = 'ip link set lo mtu 9000 up && tc qdisc add dev lo root tbf rate 200mbit burst 128k latency 50ms && exec "$@"'
            subprocess.run(["unshare", "--net", "sh", "-c", shape, "sh", sys.executable, __file__, self.id().split(".", 1)[1]],
                           env={**os.environ, "REMORA_TEST_SHAPED": "1"}, check=True)
            return
        result = bench(self.pair()[2], "--seconds", "2")
        for direction in DIRECTIONS:
            self.assertEqual(result[direction]["limit"], "link", result)
            self.assertAlmostEqual(result[direction]["rate"] * 8, 200e6, delta=20e6)


if __name__ == "__main__":
    unittest.main(verbosity=2)
