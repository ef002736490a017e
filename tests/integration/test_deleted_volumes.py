"""A deleted volume can be restored for a day, or freed at once. Users learn of both where it matters."""
import os
import re
import subprocess
import sys
import unittest

import guides
import remora
from mounting import mounted, mounts
from queries import ask, cat
from releases import PREVIOUS, needs_previous

MIB = 1 << 20
PACKAGE = str(guides.DOCS.parent / "node/python/src")


def put(node, volume, data, check=0):
    return node.cli("put", "-f", volume, "-", "/f", input=data, check=check)


def advised(result):
    """The commands that a message names, as lists of words."""
    return [command.split() for command in re.findall("`remora (.*?)`", result.stderr.decode())]


def deleted(node):
    return [volume["name"] for volume in ask(node, "volume", "list", "--deleted")["volumes"] if volume["deleted"]]


def stored(node):
    return ask(node, "cluster", "status")["contents"]["bytes"]


class Freeing(unittest.TestCase):
    def fill(self, cluster):
        """The volume `old` takes 12 of the voters' 16 MiB."""
        for volume in "old", "runs":
            cluster[1].cli("volume", "create", volume)
        put(cluster[1], "old", os.urandom(12 * MIB))

    def free_as_advised(self, writer):
        """The commit succeeds right after the command, without a wait."""
        step = os.urandom(8 * MIB)
        [command] = (words for words in advised(put(writer, "runs", step, check=5)) if words[:2] == ["volume", "gc"])

        self.assertIn(b"old, deleted", writer.cli(*command, stdin=subprocess.DEVNULL, check=2).stderr)
        self.assertEqual(deleted(writer), ["old"])

        writer.cli(*command, "-y")
        put(writer, "runs", step)
        self.assertEqual(cat(writer, "runs", "/f"), step)

    def test_the_error_on_a_cache_names_the_command_that_frees_all_voters(self):
        cluster = remora.Cluster(3, arguments=["--capacity", "16M"])
        cache = cluster.add("cache")
        with cluster:
            self.fill(cluster)
            self.assertIn(["volume", "gc", "--deleted", "old"], advised(cache.cli("volume", "delete", "-y", "old")))
            self.free_as_advised(cache)

            for number in 1, 2, 3:
                remora.wait_for("the voter has only the new file", lambda: stored(cluster[number]) == 8 * MIB)
            self.assertEqual(deleted(cache), [])
            cache.cli("volume", "undelete", "old", check=1)
            self.assertNotIn(b"undelete", cache.cli("ls", "old", check=1).stderr)

    @mounts
    def test_a_mount_on_the_voter_does_not_keep_it_full(self):
        with remora.Cluster(1, arguments=["--capacity", "16M"]) as cluster:
            voter = cluster[1]
            self.fill(cluster)
            with mounted(voter, "old") as path:
                voter.cli("volume", "delete", "-y", "old")
                self.assertIn(f"{path} cannot be committed, because its volume was deleted", voter.cli("status", check=1).stdout.decode())
                self.free_as_advised(voter)

    def test_a_name_selects_only_the_deleted_volumes_of_that_name(self):
        with remora.Alone() as node:
            for volume in "other", "v", "v":
                node.cli("volume", "create", volume)
                put(node, volume, os.urandom(MIB))
                node.cli("volume", "delete", "-y", volume)
            node.cli("volume", "create", "v")
            put(node, "v", b"live")

            [command] = guides.commands("guides/space.md", "Deleted volumes", {"NAME": "v"})
            self.assertEqual(ask(node, *command.split()[1:], "-y"), {"freed": 2})
            remora.wait_for("the data is deleted", lambda: stored(node) == MIB)

            node.cli("volume", "gc", "--deleted", "v", "-y", check=1)
            node.cli("volume", "gc", "--deleted", "--dry-run", "-y", check=2)
            self.assertEqual(cat(node, "v", "/f"), b"live")
            node.cli("volume", "undelete", "other")
            self.assertEqual(len(cat(node, "other", "/f")), MIB)

    def test_a_cache_frees_nothing(self):
        with remora.Cluster(1) as cluster:
            key = os.path.join(cluster.directory, "team.key")
            remora.run("keygen", "--from", cluster.key, "--role", "cache", "--volume", "ours", "--volume", "models:ro", key, check=True)
            for volume in "ours", "models", "theirs":
                cluster[1].cli("volume", "create", volume)
                cluster[1].cli("volume", "delete", "-y", volume)
            team = cluster.add("team", key=key).start()
            team.wait_cluster()
            remora.wait_for("the cache has the registry", lambda: deleted(team) == ["models", "ours"])

            self.assertIn(b"run the command on a storage node", team.cli("volume", "gc", "--deleted", "-y", check=7).stderr)
            self.assertEqual(deleted(cluster[1]), ["models", "ours", "theirs"])

    @needs_previous
    def test_the_previous_release_frees_a_volume_too(self):
        cluster = remora.Cluster(3, arguments=["--capacity", "16M"])
        cache = cluster.add("cache")
        cache.program = cluster[3].program = PREVIOUS
        with cluster:
            self.fill(cluster)
            cat(cache, "old", "/f")
            cluster[1].cli("volume", "delete", "-y", "old")
            put(cache, "runs", os.urandom(8 * MIB), check=5)
            cluster[1].cli("volume", "gc", "--deleted", "-y")
            put(cache, "runs", os.urandom(8 * MIB))
            cache.cli("volume", "undelete", "old", check=1)


class Creating(unittest.TestCase):
    """Each way to create a missing volume names the deleted one, once, with commands that restore it."""

    def check(self, create):
        with remora.Alone() as node:
            self.assertEqual(advised(create(node)), [])
            put(node, "runs", b"step 100")
            node.cli("volume", "delete", "-y", "runs")

            rename, undelete = advised(create(node))
            self.assertEqual(advised(create(node)), [])
            node.cli(*rename, "-y")
            node.cli(*undelete)
            self.assertEqual(cat(node, "runs", "/f"), b"step 100")

    def test_the_command(self):
        self.check(lambda node: node.cli("volume", "create", "runs", "--if-missing"))

    @mounts
    def test_a_job(self):
        self.check(lambda node: node.cli("run", "--quiet", "-v", f"runs:{node.directory}/runs:create", "--", "true"))

    def test_python(self):
        script = "import remora; remora.Volume.from_name('runs', create_if_missing=True)"
        self.check(lambda node: subprocess.run([sys.executable, "-c", script], cwd=node.directory, capture_output=True, check=True,
                                               env={**guides.environment(node), "PYTHONPATH": PACKAGE}))


if __name__ == "__main__":
    unittest.main()
