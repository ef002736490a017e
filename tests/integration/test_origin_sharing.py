"""A URL gives the other nodes, and the other users of a machine, only what was named."""
import json
import os
import re
import subprocess
import unittest

import remora
from mounting import mounted, mounts
from origin_case import Bucket
from origins import TOKEN, OriginCluster
from queries import ask, origins_of
from releases import PREVIOUS, needs_previous, restart

OTHER, THIRD = 54321, 54322
NOTICE = b"the nodes of this cluster can now read "
needs_root = unittest.skipUnless(os.geteuid() == 0, "needs root")


class Case(unittest.TestCase):
    """The voter has the login of a private bucket, and the cache has none."""

    def start(self, program: str = remora.REMORA) -> None:
        self.bucket = self.enterContext(Bucket())
        for key in "README.md", "LICENSE", "hr/pay.csv", "models/a/w", "models/b/w":
            self.bucket.put(key, key.encode())
        self.cluster = OriginCluster(1, endpoint=self.bucket.url)
        self.voter = self.cluster[1]
        self.voter.program = program
        self.enterContext(self.cluster)
        self.cache = self.cluster.add_cache("cache", key=self.cluster.derive_cache_key("cache"))

    def shared(self) -> set[str]:
        """All that the cache can read by the names of volumes. Each object has its key as its data."""
        keys = set()
        for volume in ask(self.cache, "volume", "list")["volumes"]:
            for entry in ask(self.cache, "ls", "-R", volume["name"])["entries"]:
                if entry["kind"] == "file":
                    keys.add(self.cache.cli("cat", volume["name"], entry["path"]).stdout.decode())
        return keys

    def expect_shared(self, *keys: str) -> None:
        names = {volume["name"] for volume in ask(self.voter, "volume", "list")["volumes"]}
        remora.wait_for("the cache has another registry", lambda: {volume["name"] for volume in ask(self.cache, "volume", "list")["volumes"]} == names)
        self.assertEqual(self.shared(), set(keys))


class Cluster(Case):
    def setUp(self) -> None:
        self.start()

    def test_an_object_is_shared_without_its_neighbours(self) -> None:
        url = "s3://bucket/README.md"
        first, second = self.voter.cli("cat", url), self.voter.cli("cat", url)
        self.assertEqual((first.stdout, first.stderr.count(NOTICE + url.encode() + b";"), second.stderr), (b"README.md", 1, b""))
        self.voter.cli("get", "s3://bucket/models/a/w", self.cluster.directory)
        self.voter.cli("stat", "s3://bucket/LICENSE", "s3://bucket/README.md")

        self.expect_shared("README.md", "LICENSE", "models/a/w")
        self.assertEqual(self.cache.cli("cat", url).stdout, b"README.md")
        self.cache.cli("cat", "s3://bucket/hr/pay.csv", check=1)
        self.assertFalse([request for request in self.bucket.requests if "list-type" in request.target and not re.search("prefix=[^&]", request.target)])

        self.bucket.put("README.md", b"new")
        self.assertEqual(self.cache.cli("cat", url).stdout, b"new")

    def test_a_name_is_no_pattern(self) -> None:
        for key in "*", "[A-Z]*", "!x", "back\\slash":
            self.bucket.put(key, key.encode())
            self.assertEqual(self.voter.cli("cat", f"s3://bucket/{key}").stdout, key.encode())
        self.expect_shared("*", "[A-Z]*", "!x", "back\\slash")

    def test_the_top_level_of_a_bucket_is_listed_without_a_volume(self) -> None:
        self.assertEqual(self.voter.cli("ls", "s3://bucket").stdout, b"LICENSE\nREADME.md\nhr\nmodels\n")
        entries = ask(self.voter, "ls", "s3://bucket/")["entries"]
        self.assertEqual([(entry["kind"], entry["size"]) for entry in entries], [("file", 7), ("file", 9), ("directory", 0), ("directory", 0)])
        for command in "cat", "stat":
            self.assertIn(b"is a directory", self.voter.cli(command, "s3://bucket", check=2).stderr)
        self.assertEqual(origins_of(self.voter), [])

    def test_a_prefix_is_shared_and_only_a_private_one_is_announced(self) -> None:
        self.cluster.hub.publish("o/public", {"f": b"public"})
        self.cluster.hub.publish("o/gated", {"f": b"gated"}, gated=True, tokens=[TOKEN])

        notices = [self.voter.cli("ls", url).stderr.count(NOTICE) for url in ("s3://bucket/models", "s3://bucket/models", "hf://o/public", "hf://o/gated")]
        self.assertEqual(notices, [1, 0, 0, 1])
        self.expect_shared("models/a/w", "models/b/w", "public", "gated")

        self.voter.cli("ls", "-R", "s3://bucket")
        self.assertNotIn(b"volume delete", self.voter.cli("doctor", check=None).stdout)


class TopOfMinio(unittest.TestCase):
    def test_the_server_rolls_the_directories_up(self) -> None:
        cluster = self.enterContext(OriginCluster(1))
        cluster.put({"a.txt": b"1", "a/b/c": b"2", "a/d": b"3", "e f/g": b"4"})

        self.assertEqual(cluster[1].cli("ls", "s3://bucket").stdout, b"a\na.txt\ne f\n")
        self.assertEqual(["delimiter=" in request.target for request in cluster.lists()], [True])


@needs_previous
class Earlier(Case):
    def setUp(self) -> None:
        self.start(PREVIOUS)

    def test_doctor_names_a_volume_that_is_too_wide(self) -> None:
        subprocess.run([PREVIOUS, "--socket", self.voter.socket, "cat", "s3://bucket/README.md"], capture_output=True, check=True)
        restart(self.voter, remora.REMORA)

        report = self.voter.cli("doctor", check=None).stdout.decode()
        self.assertIn("lets the cluster read all of s3://bucket,", report)
        self.voter.cli("volume", "delete", re.search(r"`remora\s+volume\s+delete\s+(\S+)`", report)[1], "-y")

        self.voter.cli("cat", "s3://bucket/README.md")
        self.expect_shared("README.md")
        self.assertNotIn(b"lets the cluster read", self.voter.cli("doctor", check=None).stdout)

    def test_a_voter_of_the_previous_release_lists_only_the_object(self) -> None:
        restart(self.voter, remora.REMORA)
        self.voter.cli("cat", "s3://bucket/README.md")
        restart(self.voter, PREVIOUS)

        self.bucket.put("later", b"later")
        self.cache.cli("refresh", "s3://bucket/README.md")
        self.expect_shared("README.md")


@mounts
@needs_root
class Machine(Case):
    def setUp(self) -> None:
        self.start()
        os.chmod(self.cluster.directory, 0o755)

    def readers(self, path: str) -> set[int]:
        return {user for user in (0, OTHER, THIRD)
                if subprocess.run(["cat", path], user=user, group=user, extra_groups=[], capture_output=True, check=False).returncode == 0}

    def test_the_mount_of_a_private_source_is_its_creators(self) -> None:
        self.cluster.hub.publish("o/public", {"w": b"1"})
        self.cluster.hub.publish("o/private", {"w": b"1"}, private=True, tokens=[TOKEN])
        everyone = {0, OTHER, THIRD}

        for node in self.voter, self.cache:
            for i, (words, expected) in enumerate(((["s3://bucket/models/a"], {0}),
                                                   (["s3://bucket/models/a", "--scratch"], {0}),
                                                   (["s3://bucket/models/a", "--all-users"], everyone),
                                                   (["s3://bucket/models/a", "--uid", str(OTHER)], {0, OTHER}),
                                                   (["hf://o/private"], {0}),
                                                   (["hf://o/public"], everyone))):
                with self.subTest(node=node.name, words=words), mounted(node, *words, name=f"{node.name}{i}") as top:
                    self.assertEqual(self.readers(f"{top}/w"), expected)

    def test_it_names_the_remedy_and_stays_private_across_a_restart(self) -> None:
        top = f"{self.cluster.directory}/top"
        self.assertIn(b"--all-users", self.voter.cli("mount", "s3://bucket/models", top).stderr)
        self.addCleanup(self.voter.cli, "umount", top, check=None)

        restart(self.voter, remora.REMORA)
        remora.wait_for("the mount does not return", lambda: os.path.exists(f"{top}/a/w"))
        self.assertEqual(self.readers(f"{top}/a/w"), {0})
        self.assertEqual([mount["private"] for mount in json.loads(self.voter.cli("mounts", "--json").stdout)["mounts"]], [True])

    @needs_previous
    def test_a_mount_of_the_previous_release_stays_open_and_can_be_repeated(self) -> None:
        top = f"{self.cluster.directory}/top"
        restart(self.voter, PREVIOUS)
        subprocess.run([PREVIOUS, "--socket", self.voter.socket, "mount", "s3://bucket/models", top], capture_output=True, check=True)
        self.addCleanup(self.voter.cli, "umount", top, check=None)

        restart(self.voter, remora.REMORA)
        remora.wait_for("the mount does not return", lambda: os.path.exists(f"{top}/a/w"))
        self.assertNotIn(b"--all-users", self.voter.cli("mount", "s3://bucket/models", top).stderr)
        self.assertEqual(self.readers(f"{top}/a/w"), {0, OTHER, THIRD})

    def test_the_setting_mount_and_the_programs_of_a_run_admit_other_users(self) -> None:
        top = f"{self.cluster.directory}/top"
        drop = "setpriv", f"--reuid={OTHER}", f"--regid={OTHER}", "--clear-groups"
        self.assertEqual(self.voter.cli("run", "-v", f"s3://bucket/hr:{top}", "--", *drop, "cat", f"{top}/pay.csv").stdout, b"hr/pay.csv")

        os.makedirs(top, exist_ok=True)
        self.cluster.add_cache("mounter", "--mount", f"s3://bucket/hr:{top}")
        remora.wait_for("the other users are kept out", lambda: self.readers(f"{top}/pay.csv") == {0, OTHER, THIRD})


if __name__ == "__main__":
    unittest.main()
