"""`remora purge`: afterwards no file of any store has the data."""
# Labels: slow-disk
import concurrent.futures
import glob
import json
import os
import shutil
import threading
import unittest

import guides
import remora
from purges import MIB, answer, found, put, states, wait_complete
from releases import PREVIOUS, needs_previous

FUSE = os.environ.get("REMORA_FUSE") == "1"
SIZES = (100, 5000, remora.scale(3 * MIB, 100 * MIB))  # in the entry, in the delta and a pack, in a file of its own


class InCluster(unittest.TestCase):
    def test_voters_caches_and_nodes_that_were_away(self):
        cluster = remora.Cluster(3)
        cache, away, idle = cluster.add("cache"), cluster.add("away"), cluster.add("idle")
        with cluster, cache.api() as api:
            voter, holders = cluster[1], (cluster[1], cluster[2], cluster[3], cache, away)
            voter.cli("volume", "create", "v")
            old, secrets = put(voter, "/other", 5000), []
            for size in SIZES:
                secrets.append(put(cache, "/d/secret", size))
                for node in holders:
                    self.assertEqual(node.cli("cat", "v", "/d/secret").stdout, secrets[-1])
                    remora.wait_for("the file is written", lambda: found(node, secrets[-1]))
            view = api.view("v")
            put(voter, "/other", 100)
            commits = [one["commit"] for one in answer(voter, "log", "v")["commits"]]
            for node in (cluster[3], away):
                self.assertEqual(node.stop(), 0)

            result = answer(voter, "purge", "v", "/d/secret", check=4)
            self.assertEqual((result["versions"], result["bytes"], result["shared"]), (3, sum(SIZES), []))
            self.assertEqual(states(result), {"n1": "confirmed", "n2": "confirmed", "n3": "offline", "cache": "confirmed", "away": "offline",
                                              "idle": "unused"})
            for node in (voter, cluster[2], cache):
                self.assertEqual(found(node, *secrets), [])
            self.assertRaisesRegex(remora.ApiError, "NOTFOUND", api.read, view, "d/secret")
            self.assertEqual(api.read(view, "other"), old)

            for node in (cluster[3], away):
                node.start().wait_cluster()
            wait_complete(voter)  # Until n3 has truncated its log, it could give the whole history to idle.
            wait_complete(idle)
            for node in (*holders, idle):
                self.assertEqual(node.cli("cat", f"v@{commits[1]}", "/other").stdout, old)
                node.cli("cat", f"v@{commits[1]}", "/d/secret", check=1)
                self.assertTrue(answer(node, "volume", "fsck", "v")["fits"])
                self.assertEqual(found(node, *secrets), [])
            self.assertEqual([one["commit"] for one in answer(voter, "log", "v")["commits"]][1:], commits)
            voter.cli("restore", "v", "/d/secret", check=1)

            # This node got an image, so it shows the old commit through a layer.
            self.assertIn(b"purge on one of its storage nodes", idle.cli("purge", "v", "/other", check=2).stderr)
            idle.cli("pin", f"v@{commits[1]}")
            voter.cli("purge", "v", "/other")
            self.assertEqual(found(idle, old), [])

    @unittest.skipUnless(FUSE, "REMORA_FUSE=1 says that FUSE is available")
    def test_one_purge_suffices_while_others_tag_copy_and_clone(self):
        self.race(remora.Cluster(3))

    @needs_previous
    def test_one_purge_suffices_with_a_voter_of_the_previous_release(self):
        cluster = remora.Cluster(3)
        cluster[3].program = PREVIOUS
        self.race(cluster)

    @staticmethod
    def stall_purges(node, fault):
        """Returns the path at which the node stalls (faulty.c)."""
        stall = f"{node.directory}/stall"
        node.program = remora.FAULTY
        node.environment = {"REMORA_FAULT": fault, "REMORA_STALL": stall}
        os.mkfifo(stall)
        return stall

    def test_a_write_that_loses_against_the_deletion_of_a_copy_is_reported(self):
        cluster = remora.Cluster(3)
        stall = self.stall_purges(cluster[1], "purge-commit")
        with cluster, cluster[2].api() as api, concurrent.futures.ThreadPoolExecutor(1) as pool:
            cluster[2].cli("volume", "create", "v")
            view, secret = api.view("v"), os.urandom(5000)
            for path in "secret", "written", "untouched":
                api.write(view, path, secret)
            api.commit(view)

            purge = pool.submit(cluster[1].cli, "purge", "v", "secret", "--force", "--no-wait", "--json")
            with open(stall, "wb"):  # The purge has planned to delete both copies.
                os.unlink(stall)
                api.write(view, "written", b"new")
                self.assertEqual(api.commit(view)["lost"], [])

            self.assertEqual([one["path"] for one in json.loads(purge.result().stdout)["lost"]], ["written"])
            self.assertIn(b"was written while the purge", purge.result().stderr)

    def test_a_file_that_is_copied_to_the_path_during_the_purge_needs_force(self):
        cluster = remora.Cluster(3)
        stall = self.stall_purges(cluster[1], "purge-barrier")
        with cluster, concurrent.futures.ThreadPoolExecutor(1) as pool, cluster[1].api() as api:
            voter = cluster[1]
            voter.cli("volume", "create", "v")
            template = put(voter, "/template", 5000)
            put(voter, "/secret", 5000)
            purge = pool.submit(voter.cli, "purge", "v", "/secret", "--no-wait", "--json", check=None)
            remora.wait_for("the purge is committed", lambda: "purge_committed" in voter.tail())
            view = api.view("v")
            api.write(view, "secret", template)
            api.commit(view)
            os.unlink(stall)

            shared = [(one["path"], one["stays"]) for one in json.loads(purge.result().stdout)["shared"]]
            self.assertEqual(voter.cli("cat", "v", "/template").stdout, template)
            self.assertEqual((shared, purge.result().returncode), ([("template", True)], 4))

    def race(self, cluster):
        with cluster:
            voter, racer = cluster[1], cluster[2]
            for volume in ("v", "w"):
                voter.cli("volume", "create", volume)
            put(voter, "/d/other", 100)
            secret = put(voter, "/d/secret", 200)
            racer.cli("tag", "v", "old")
            stop, results = threading.Event(), {}

            def repeat(*words):
                while not stop.is_set():
                    done = results.setdefault(words, [])
                    done.append(racer.cli(*(word.format(len(done)) for word in words), check=None))

            commands = (("tag", "v", "t{}"), ("cp", "-r", "v@old:/d", "v:/restored{}"), ("cp", "-r", "v:/d", "w:/copy{}"),
                        ("volume", "clone", "v@old", "clone{}"))
            threads = [threading.Thread(target=repeat, args=words) for words in commands]
            for thread in threads:
                thread.start()
            try:
                remora.wait_for("each command has run", lambda: all(results.get(words) for words in commands))
                purged = answer(voter, "purge", "v", "/d/secret", "--force", "--no-wait")["volumes"]
            finally:
                stop.set()
                for thread in threads:
                    thread.join()
            self.assertEqual([one.stderr for done in results.values() for one in done if one.returncode != 0], [])
            for volume in purged:
                wait_complete(voter, volume)
            for node in (cluster[1], cluster[2], cluster[3]):
                self.assertEqual(found(node, secret), [])

    def test_an_append_on_a_node_that_was_away_does_not_bring_the_file_back(self):
        cluster = remora.Cluster(1)
        cache = cluster.add("cache")
        with cluster:
            voter, at = cluster[1], f"{cluster.directory}/mounted"
            voter.cli("volume", "create", "v")
            secrets = [put(voter, f"/d/{size}", size) for size in (*SIZES, 99999)]
            cache.cli("mount", "v", at, "--commit", "manual")
            for data in secrets:
                with open(f"{at}/d/{len(data)}", "ab") as file:
                    file.write(b"more")
            cache.kill()
            voter.cli("purge", "v", "/d", "-r", "--no-wait")
            cache.start().wait_cluster()
            remora.wait_for("the mount commits", lambda: cache.cli("commit", "v", check=None).returncode == 0)
            wait_complete(voter)
            self.assertEqual((answer(voter, "volume", "info", "v")["files"], found(voter, *secrets), found(cache, *secrets)), (0, [], []))

    def test_restarted_voters_wait_for_exactly_the_readers_until_they_are_forgotten(self):
        cluster = remora.Cluster(3)
        cache, sidecar, stranger = cluster.add("cache"), cluster.add("sidecar", "--ephemeral"), cluster.add("stranger")
        with cluster:
            voter = cluster[1]
            voter.cli("volume", "create", "v")
            secret = put(voter, "/secret", 100)
            for node in cache, sidecar:
                self.assertEqual(node.cli("cat", "v", "/secret").stdout, secret)
            self.assertIn(b"cache is online", voter.cli("cluster", "forget", "cache", check=2).stderr)
            for node in cache, sidecar, stranger:
                self.assertEqual(node.stop(), 0)
            voter.cli("purge", "v", "/secret", "--no-wait")

            def awaits_only_the_cache():
                return states(answer(voter, "purge", "v", "--status", check=4)) == {
                    "n1": "confirmed", "n2": "confirmed", "n3": "confirmed", "cache": "offline"}

            remora.wait_for("the voters confirm", awaits_only_the_cache, 120 * remora.SLOW)
            for i in 1, 2, 3:
                cluster[i].kill()
            for i in 1, 2, 3:
                cluster[i].start()
            voter.wait_cluster()
            remora.wait_for("the restarted voters confirm", awaits_only_the_cache, 120 * remora.SLOW)

            for words in [], ["--dead-for", "soon"], ["--dead-for", "30"]:
                voter.cli("cluster", "forget", *words, check=2)
            self.assertEqual(answer(voter, "cluster", "forget", "nobody", "--dead-for", "30d", check=1),
                             {"forgotten": [], "online": [], "unknown": ["nobody"], "unreached": []})
            self.assertEqual(voter.cli("cluster", "forget", "cache").stdout, b"forgot cache\n")
            wait_complete(voter)
            self.assertTrue(found(cache, secret))
            cache.start()
            remora.wait_for("the cache erases the file", lambda: states(answer(voter, "purge", "v", "--status", check=None)).get("cache") == "confirmed",
                            120 * remora.SLOW)
            self.assertEqual(found(cache, secret), [])

    def test_without_a_majority(self):
        cluster = remora.Cluster(3)
        known, fresh = cluster.add("known"), cluster.add("fresh")
        with cluster:
            voter = cluster[1]
            for volume in "v", "unread", "empty", "solo":
                voter.cli("volume", "create", volume)
            voter.cli("volume", "voters", "solo", "--set", "n1")
            for volume in "v", "unread", "solo":
                data = put(voter, "/a", 100, volume)
            voter.cli("tag", "solo", "first")
            remora.wait_for("one voter is left", lambda: b"voters        n1\n" in voter.cli("volume", "info", "solo").stdout)
            self.assertEqual(known.cli("cat", "solo", "/a", "--local").stdout, data)  # A first read asks the voters.
            known.cli("ls", "empty")
            self.assertIn(b"node nosuch is unknown", voter.cli("volume", "break-lease", "v", "nosuch", check=1).stderr)
            self.assertEqual(cluster[3].stop(), 0)
            remora.wait_for("the voter is forgotten", lambda: voter.cli("cluster", "forget", "n3", check=None).returncode == 0)
            self.assertIn(b"still stores the volume; replace it", voter.cli("purge", "v", "/a", check=4).stdout)
            self.assertEqual(cluster[2].stop(), 0)

            def is_refused(*words):
                result = fresh.cli(*words, "--local", "--timeout", "1", check=3)
                return b"its first read needs a majority" in result.stderr

            for words in ("ls", "unread"), ("cat", "unread", "/a"), ("log", "unread"):
                remora.wait_for("the reason is named", lambda words=words: is_refused(*words))
            for node in known, voter:
                self.assertEqual(node.cli("ls", "empty", "--local").stdout, b"")
            voter.cli("tag", "solo", "second")  # It needs no majority of the control log.

    def test_the_guide(self):
        session = guides.session("guides/purge.md", "Erasing a file")
        self.assertEqual(len(session), 3)
        with remora.Cluster(3) as cluster:
            node = cluster[1]
            node.cli("volume", "create", "scans")
            kept = put(node, "/patients/4712.dcm", 5000, "scans")
            secrets = [put(node, "/patients/4711.dcm", MIB, "scans") for _ in range(2)]
            node.cli("tag", "scans", "v1")
            node.cli("volume", "clone", "scans", "study")
            for command, output in session:
                printed = guides.run(node, command, check=2 if "nothing was purged" in output else 0)
                self.assertCountEqual(printed.splitlines(), output.splitlines())
            for i, name in enumerate(("scans", "scans@v1", "study"), 1):
                self.assertEqual(found(cluster[i], *secrets), [])
                self.assertEqual(node.cli("ls", name, "/patients").stdout, b"patients/4712.dcm\n")
                self.assertEqual(node.cli("cat", name, "/patients/4712.dcm").stdout, kept)


class JustWritten(remora.AloneTest):
    def test_the_draft_is_gone_when_the_purge_is_confirmed(self):
        self.node.cli("volume", "create", "v")
        for path in "/first", "/second":
            secret = put(self.node, path, 2 * MIB)
            self.node.cli("purge", "v", path, "--force")
            self.assertEqual(found(self.node, secret), [])


class OnOneNode(remora.AloneTest):
    def setUp(self):
        super().setUp()
        self.node.cli("volume", "create", "v")

    def test_a_directory_with_sharers_and_a_long_op_list(self):
        node, tree = self.node, self.at
        files = {f"{'gone' if i < 1100 else 'stays'}/{i}": os.urandom(200) for i in range(1110)}  # more digests than one record has
        for name, data in files.items():
            os.makedirs(os.path.dirname(f"{tree}/{name}"), exist_ok=True)
            with open(f"{tree}/{name}", "wb") as file:
                file.write(data)
        os.link(f"{tree}/gone/0", f"{tree}/link")
        node.cli("put", "v", tree, "/t")
        node.cli("mv", "v", "/t/gone/1", "/moved")
        node.cli("cp", "v", "/t/gone/2", "/copy")
        newer = put(node, "/copy", 100)
        node.cli("purge", "v", "/t/gone", check=2)
        for option, code in (("--dry-run", 0), ("--no-wait", 2)):
            shared = answer(node, "purge", "v", "/t/gone", "-r", option, check=code)["shared"]
            self.assertEqual({one["path"]: one["current"] for one in shared}, {"t/link": True, "moved": True, "copy": False})
        self.assertIn(b"nothing has been purged", node.cli("purge", "v", "--status").stdout)

        node.cli("purge", "v:/t/gone", "-rf", "--no-wait")
        node.kill()
        node.start().wait_cluster()
        wait_complete(node)
        self.assertEqual(found(node, *(files[f"gone/{i}"] for i in (0, 1, 2, 500, 1099))), [])
        self.assertEqual(node.cli("cat", "v", "/copy", "/t/stays/1100").stdout, newer + files["stays/1100"])
        self.assertEqual(answer(node, "volume", "info", "v")["files"], 11)

        self.assertEqual(node.stop(), 0)
        shutil.rmtree(f"{node.data}/map")
        node.start().wait_cluster()
        remora.wait_for("the map is rebuilt", lambda: node.cli("cat", "v", "/copy", check=None).stdout == newer)
        self.assertTrue(answer(node, "volume", "fsck", "v")["fits"])

    @unittest.skipUnless(FUSE, "REMORA_FUSE=1 says that FUSE is available")
    def test_a_mount_loses_the_file_without_a_reload(self):
        node, at = self.node, self.enterContext(remora.scratch())
        secrets = [os.urandom(size) for size in (*SIZES, *SIZES)]
        node.cli("mount", "v", at, "--commit", "manual")
        os.mkdir(f"{at}/d")
        for i, data in enumerate(secrets):
            with open(f"{at}/d/{i}", "wb") as file:
                file.write(data)
        node.cli("commit", at)
        os.rename(f"{at}/d/0", f"{at}/renamed")
        os.chmod(f"{at}/d/1", 0o600)
        for i in (3, 4, 5):
            with open(f"{at}/d/{i}", "ab") as file:
                file.write(b"more")
        os.mkdir(f"{at}/kept")
        with open(f"{at}/d/2", "rb") as file:
            self.assertEqual(file.read(), secrets[2])
            node.cli("purge", "v", "/d", "-r", "--timeout", str(120 * remora.SLOW))
        self.assertEqual(found(node, *secrets), [])
        self.assertIn("purge_discarded", node.tail(MIB))
        remora.wait_for("the kernel forgets the files", lambda: not any(os.path.exists(f"{at}/{name}") for name in ("renamed", "d/1", "d/2")))
        node.cli("commit", at)
        self.assertEqual((answer(node, "volume", "info", "v")["files"], found(node, *secrets)), (0, []))
        node.cli("stat", "v", "/kept")
        node.cli("umount", at)

    def test_what_was_set_aside(self):
        node, edits = self.node, {name: os.urandom(100) for name in ("secret", "other")}
        tiny = put(node, "/secret", 100)
        for name in edits:
            put(node, name, 3 * MIB)
        with node.api() as api:
            view = api.view("v", label="work", auto=False)
            for name, data in edits.items():
                api.call("fs.write", view=view, path=name, offset=0, data=data)
        self.assertEqual(node.stop(), 0)
        records = glob.glob(f"{node.data}/contents/draft/*.base")
        if not records:
            self.skipTest("this file system clones the base of a draft")
        for path in records:
            os.truncate(path, 0)
        shutil.copytree(f"{node.data}/map", f"{node.data}/map.damaged-1")
        node.start().wait_cluster()
        self.assertIn("/quarantine/", found(node, edits["secret"])[0])
        self.assertIn(b"quarantine", node.cli("purge", "-q", "v", "/secret").stdout)
        self.assertEqual(found(node, tiny, edits["secret"]), [])
        self.assertTrue(found(node, edits["other"]))
        self.assertIn(b"quarantine", node.cli("purge", "v", "--status").stdout)

    def test_files_that_are_only_equal_stay(self):
        node = self.node
        node.cli("volume", "create", "tenant", "--audit")
        small, large = put(node, "/d/small", 100), put(node, "/d/large", 5000)
        for volume, path, data in (("v", "/same", small), ("tenant", "/small", small), ("tenant", "/large", large)):
            node.cli("put", volume, "-", path, input=data)
        result = answer(node, "purge", "v", "/d", "-rf", check=4)
        self.assertEqual((result["staying"], result["volumes"], list(states(result).values())), (3, ["v"], ["copies"]))
        self.assertEqual(node.cli("cat", "tenant", "/small", "/large").stdout, small + large)
        node.cli("purge", "tenant", "/large")
        node.cli("purge", "v", "/same", "--force", "--equal")
        self.assertEqual(found(node, small, large), [])
        records = map(json.loads, node.cli("audit", "--json").stdout.splitlines())
        self.assertIn(("tenant", "/small", False), [(one["volume"], one["path"], one["dry_run"]) for one in records if one["event"] == "volume.purge"])

        original = put(node, "/edited", 5000)
        node.cli("volume", "clone", "v", "clone")
        node.cli("put", "clone", "-", "/edited", "-f", input=original + b"more")
        self.assertIn(b"may be a copy: clone:/edited", node.cli("purge", "v", "/edited", "-f", "--no-wait", check=4).stdout)

        put(node, "/f", 100)
        node.cli("volume", "delete", "tenant", "-y")
        self.assertIn(b"tenant was not fully searched", node.cli("purge", "v", "/f", "--no-wait", check=4).stderr)

    def test_a_clone_loses_the_same_copies_as_its_source(self):
        """A record names the data and not the copy, so a volume cannot keep one of two equal files."""
        node = self.node
        secret = put(node, "/secret", 5000)
        for path in ("/a", "/z"):  # before and after the file, and with other mtimes
            node.cli("put", "v", "-", path, input=secret)
        node.cli("volume", "clone", "v", "clone")
        newer = put(node, "/z", 100, "clone")
        shared = answer(node, "purge", "v", "/secret", "--dry-run")["shared"]
        self.assertEqual({one["path"]: one["stays"] for one in shared if one["volume"] == "clone"}, {"a": False, "secret": False, "z": False})
        node.cli("purge", "v", "/secret", "--force")
        self.assertEqual((found(node, secret), node.cli("cat", "clone", "/z").stdout), ([], newer))

    def test_mistakes_purge_nothing(self):
        data = put(self.node, "/f", 100)
        self.node.cli("tag", "v", "t")
        for code, text, *words in ((1, "neither in volume v nor in its history", "v", "/typo", "-f"), (2, "cannot be purged", "v", "/", "-rf"),
                                   (2, "PATH is missing", "v"), (2, "takes no PATH", "v", "/f", "--status"), (1, "no volume", "w", "/f"),
                                   (2, "v@t", "v@t", "/f", "-f")):
            self.assertIn(text, self.node.cli("purge", *words, check=code).stderr.decode())
        self.assertEqual(self.node.cli("cat", "v", "/f").stdout, data)


if __name__ == "__main__":
    unittest.main()
