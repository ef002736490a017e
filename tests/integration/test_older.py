"""Nodes of an earlier release and of this one work together, in either role."""
import json
import os
import unittest

import remora
from hub_server import Hub

OLDER = os.environ.get("REMORA_OLDER")


@unittest.skipIf(OLDER is None, "REMORA_OLDER names the program of an earlier release")
class Older(unittest.TestCase):
    def exchange(self, writer, reader):
        data = os.urandom(3 << 20)
        writer.cli("put", "v", "-", f"/{writer.name}", input=data)
        self.assertTrue(reader.cli("cat", "v", f"/{writer.name}").stdout == data)

    def check(self, older_voters):
        cluster = remora.Cluster(3)
        for number in older_voters:
            cluster[number].program = OLDER
        with cluster, Hub() as hub:
            cluster[1].cli("volume", "create", "v")
            key = f"{cluster.directory}/scoped"
            remora.run("keygen", key, "--from", f"{cluster.directory}/key", "--role", "cache", "--volume", "v", check=True)
            old, new = cluster.add("old", key=key), cluster.add("new", key=key)
            old.program = OLDER
            for cache in old, new:
                cache.start().wait_cluster()
            self.exchange(old, new)
            self.exchange(new, old)
            commits = json.loads(new.cli("log", "v", "--json").stdout)["commits"]
            self.assertEqual([commit["uid"] for commit in commits], [None if older_voters else os.geteuid(), None])
            new.cli("rm", "v", "/old")
            new.cli("restore", "v", "/old")  # Its default message needs no feature.
            self.assertEqual(old.cli("ls", "v").stdout, b"new\nold\n")
            hub.publish("o/m", {"model.bin": b"weights"})
            result = remora.run("import", "v", "hf://o/m", socket_path=new.socket, env={"HF_ENDPOINT": hub.url, "HOME": cluster.directory})
            self.assertEqual(result.returncode, 2 if older_voters else 0, result.stderr)
            if older_voters:  # The commit's message needs the feature `versions`.
                self.assertRegex(result.stderr, rb"upgrade n\d first")
            else:
                self.assertEqual(old.cli("cat", "v", "/model.bin").stdout, b"weights")

    def test_older_voters(self):
        self.check([1, 2, 3])

    def test_mixed_voters(self):
        self.check([2])

    def test_current_voters(self):
        self.check([])


if __name__ == "__main__":
    unittest.main()
