"""`remora doctor`: what is wrong is named with what to do, whether the node runs or not; and nothing is changed by looking."""
import json
import os
import re
import shutil
import time
import unittest

import remora


def findings(node, *arguments, code=0):
    """check → (state, text) of all that it says; the exit code is checked."""
    told = json.loads(node.cli("doctor", "--json", *arguments, check=code).stdout)["findings"]
    for finding in told:
        assert (finding["state"] == "well") == (finding["advice"] == ""), finding
    return {finding["check"]: (finding["state"], finding["text"]) for finding in told}


class Running(unittest.TestCase):
    def test_a_cluster_that_loses_its_voters(self):
        with remora.Cluster(3) as cluster:
            cluster[1].cli("volume", "create", "v")
            cluster[1].cli("put", "v", "-", "/f", input=b"x" * 1000)
            told = findings(cluster[1])
            for check in ("writes", "cluster", "version", "voters", "clocks", "key", "store", "disk", "address", "peers"):
                self.assertEqual(told[check][0], "well", told[check])
            lines = cluster[1].cli("doctor").stdout.decode()
            self.assertIn("well     voters       all storage nodes of all volumes are alive\n", lines)
            self.assertNotIn("well ", cluster[1].cli("doctor", "-q").stdout.decode())
            cluster[3].kill()
            remora.wait_for("n3 is missed", lambda: findings(cluster[1], code=None)["voters"] == (
                "warning", "storage node n3 is offline, so one more failure stops all commits and reloads of volume v"))
            cluster[2].kill()
            remora.wait_for("n2 is missed", lambda: findings(cluster[1], code=None)["voters"][0] == "wrong")
            self.assertIn("a majority of the storage nodes is offline for v", findings(cluster[1], code=1)["voters"][1])
            remora.wait_for("the log has no leader", lambda: findings(cluster[1], code=1)["cluster"][0] == "wrong")

    def test_an_address_that_leads_nowhere_and_a_clock_of_its_own(self):
        port = remora.free_ports(1)[0]
        with remora.Cluster(1) as cluster:
            cluster[1].cli("volume", "create", "v")
            # At its own address, a peer that has already learned its bulk port would find that one open.
            lost = cluster.add("lost", "--vote", "--advertise", f"tcp://127.0.0.2:{port}")
            lost.environment = remora.faketime(3600) if remora.SLOW == 1 else {}  # a sanitizer does not bear it
            lost.start()
            state, text = findings(lost, code=1)["address"]
            self.assertEqual(state, "wrong")
            self.assertIn(f"all ports of tcp://127.0.0.2:{port}: Connection refused", text)
            lost.stop()
            lost.arguments = lost.arguments[:-3]
            lost.start().wait_cluster()
            lost.cli("put", "v", "-", "/f", input=b"x")
            if lost.environment:
                state, text = findings(lost, code=1)["clocks"]
                self.assertEqual(state, "wrong")
                self.assertRegex(text, r"this node's clock is 3[56]\d\d\.\d s ahead of those of the storage nodes")  # give or take how long they take to answer

    @unittest.skipIf(remora.SLOW > 1, "libfaketime cannot be loaded before a sanitizer")
    def test_every_voter_names_the_one_whose_clock_is_wrong(self):
        with remora.Cluster(3, environments={3: remora.faketime(30 * 86400)}) as cluster:
            cluster[1].cli("volume", "create", "v")

            def says(node, text):
                node.cli("put", "--force", "v", "-", "/f", input=os.urandom(8))
                told = json.loads(node.cli("doctor", "--json", check=None).stdout)["findings"]
                clocks = [f"{one['text']} -> {one['advice']}" for one in told if one["check"] == "clocks"]
                return len(clocks) == 1 and re.fullmatch(text, clocks[0])

            for node in (cluster[1], cluster[2]):
                remora.wait_for("n3 is named", lambda: says(node, r"the clock of storage node n3 is 259\d{4}\.\d s ahead of .* NTP client on n3;.*"))
            remora.wait_for("n3 names itself", lambda: says(cluster[3], r"this node's clock is 259\d{4}\.\d s ahead of .* on this machine"))

    @unittest.skipIf(remora.SLOW > 1, "libfaketime cannot be loaded before a sanitizer")
    def test_stamps_that_a_corrected_clock_has_left_in_the_future(self):
        with remora.Alone() as node:
            node.cli("volume", "create", "v")
            self.assertNotIn("stamps", findings(node))
            for offset_s in (30 * 86400, 60):
                node.stop()
                node.environment = remora.faketime(offset_s)
                node.start().cli("put", "--force", "v", "-", "/f", input=b"%d" % offset_s)
            self.assertRegex(findings(node)["stamps"][1], r"1 volume has commits that are stamped in the future; those of v are 259\d{4} s")
            now = time.strftime("%Y%m%dT%H%M%SZ", time.gmtime(time.time() + 30))
            self.assertIn(b"could show the wrong version", node.cli("cat", f"v@{now}", "/f", check=2).stderr)

    def test_a_store_that_began_a_cluster_of_its_own_first(self):
        """Who tries a node alone, and then gives the same directory a key and --join, is told that it is in no other's cluster."""
        with remora.Cluster(1) as cluster:
            late = cluster.add("late")
            joining, late.arguments = late.arguments, []
            late.start().wait_cluster()
            late.stop()
            late.arguments = joining
            late.start()
            said = f"{cluster[1].endpoint} refuses this node: another cluster, its cluster is "
            remora.wait_for("it is refused", lambda: said in late.cli("cluster", "status").stdout.decode())
            waited = late.cli_answered("cluster", "status", "--wait", "--timeout", "1", check=3)
            self.assertIn(said, waited.stderr.decode())
            state, text = findings(late, code=1)["join"]
            self.assertEqual(state, "wrong")
            self.assertIn(said, text)
            self.assertNotIn("join", findings(cluster[1]))

    def test_founders_that_have_all_lost_their_disks(self):
        """They begin another cluster, since nobody can tell them of the first; whoever knows that one keeps what it has, and both sides say it."""
        with remora.Cluster(3) as cluster:
            cache, founders = cluster.add("cache").start(), cluster.nodes[:3]
            cache.wait_cluster()
            cluster[1].cli("volume", "create", "v")
            cluster[1].cli("put", "v", "-", "/f", input=b"x" * 1000)
            cache.cli("cat", "v", "/f")
            cache.pause()  # it comes too late to keep them from it
            for founder in founders:
                founder.kill()
                shutil.rmtree(founder.data)
            for founder in founders:
                founder.start(wait=False)
            for founder in founders:
                founder.wait_ready()
                founder.wait_cluster()
            cache.resume()

            def told():
                state, text = findings(cache, code=1).get("clusters", ("", ""))
                return state == "wrong" and "was a member of this node's cluster, has lost its store" in text

            remora.wait_for("the cache says what happened", told)
            said = [findings(founder, code=None).get("clusters", ("", "")) for founder in founders]
            self.assertTrue(any(state == "warning" and f"{cache.endpoint} has this cluster's key, belongs to another" in text for state, text in said), said)
            self.assertEqual(cache.cli("cat", "--local", "v", "/f").stdout, b"x" * 1000)

    def test_whom_it_looks_at_need_not_know(self):
        with remora.Cluster(1) as cluster:
            cache = cluster.add("cache").start()
            cache.wait_cluster()
            for _ in range(3):
                self.assertEqual(findings(cache)["peers"][0], "well")
            self.assertNotIn("was refused", cluster[1].tail(1 << 20))

    def test_another_key(self):
        with remora.Cluster(1) as cluster:
            key = os.path.join(cluster.directory, "another")
            remora.run("keygen", key, check=True)
            stranger = cluster.add("stranger", key=key).start()
            remora.wait_for("it is told of", lambda: "another cluster key" in findings(stranger, code=1).get("join", ("", ""))[1])
            self.assertIn(f"{cluster[1].endpoint} has not answered", stranger.cli("cluster", "status").stdout.decode())

    def test_programs_may_ask_too(self):
        with remora.Alone() as node, node.api() as api:
            self.assertGreater(len(api.call("node.doctor")["findings"]), 8)


class Down(unittest.TestCase):
    def test_what_keeps_it_from_starting(self):
        with remora.Alone() as node:
            with open(os.path.join(node.directory, "key"), "w") as f:
                f.write("remora-cluster-key-1 nonsense\n")
            options = ["--", "--data", node.data]
            used = remora.run("doctor", "--json", "--socket", node.socket + "x", *options)  # it runs, elsewhere
            self.assertIn(f"{node.data} is in use by a node", used.stdout.decode())
            self.assertEqual(node.stop(), 0)
            told = findings(node, *options, code=1)
            self.assertEqual(told["node"][0], "wrong")
            self.assertIn("the node does not answer", told["node"][1])
            self.assertEqual(told["store"], ("well", f"{node.data} has a supported format and a valid identity; the log is checked when the node starts"))
            told = findings(node, *options, "--key", os.path.join(node.directory, "key"), code=1)
            self.assertEqual(told["key"][0], "wrong")
            with open(os.path.join(node.data, "FORMAT")) as f:
                before = f.read()
            with open(os.path.join(node.data, "FORMAT"), "w") as f:
                f.write("remora store 99\n")
            self.assertIn("was written by a newer version (format 99", findings(node, *options, code=1)["store"][1])
            with open(os.path.join(node.data, "FORMAT"), "w") as f:
                f.write(before)
            with open(os.path.join(node.data, "IDENTITY"), "r+b") as f:
                f.write(b"?")
            self.assertIn("IDENTITY is damaged", findings(node, *options, code=1)["store"][1])
            with open(os.path.join(node.data, "IDENTITY"), "r+b") as f:
                f.write(b"\x01")
            node.start()  # nothing was changed by looking
            node.wait_cluster()

    def test_bad_words(self):
        result = remora.run("doctor", "--", "--listen", "here")
        self.assertEqual(result.returncode, 2)
        self.assertIn(b'listen: "here" is not an address', result.stderr)
        with remora.scratch() as directory:
            told = json.loads(remora.run("doctor", "--json", "--socket", directory + "/s", "--", "--data", directory + "/new").stdout)["findings"]
            self.assertIn(f"{directory}/new does not exist yet", {finding["check"]: finding["text"] for finding in told}["store"])
            self.assertEqual(os.listdir(directory), [])


if __name__ == "__main__":
    unittest.main(verbosity=2)
