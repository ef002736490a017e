"""Cache groups with real nodes: a data set that fits no single cache is read from the voter once."""
# Labels: timed
import json
import os
import unittest
import zlib

import remora
from cache_group import MIB, Group

FILES = {f"{i}": 80_000 for i in range(remora.scale(900, 5000))}


class CacheGroup(unittest.TestCase):
    def group(self, files):
        cluster = remora.Cluster(1)
        self.addCleanup(cluster.close)
        return Group(cluster, files)

    @remora.full("eight epochs on five members")
    def test_epochs_a_join_and_a_kill(self):
        group = self.group(FILES)
        group.add("a", "b", "c", "d")
        self.assertLessEqual(sum(group.epoch() for _ in range(5)), 1.2)
        status = json.loads(group.members[0].cli("cluster", "status", "--json").stdout)["cache_group"]
        self.assertEqual((status["name"], status["members"], status["fallbacks"]), ("train", 4, 0))
        self.assertGreater(status["received_bytes"], group.size / 2)

        group.add("e")  # It owns a fifth, and finds most of that at the previous owners.
        self.assertLessEqual(group.epoch(), 0.1)
        self.assertGreater(group.metric(group.members[-1], "group_relayed_bytes_total"), 0)

        group.members.pop(0).kill()
        group.epoch()  # Reads succeed before anybody knows of the death.
        group.wait_for_members()
        self.assertLessEqual(group.epoch(), 0.35)  # The dead member owned a fifth.

    @remora.full("six members read a large file")
    def test_a_file_that_is_larger_than_any_cache_is_divided(self):
        group = self.group({"large": remora.scale(180, 2048) * MIB})
        group.add("a", "b", "c", "d", "e", "f")  # With so few stripes, the shares of four members may exceed a third.
        self.assertLessEqual(sum(group.epoch(by_file=False) for _ in range(remora.scale(2, 5))), 1.2)

    def test_a_divided_file_is_handed_out_as_a_copy(self):
        """The store's own file would be evicted whole, with the member's stripes. Each file is divided with a probability of a half."""
        group = self.group({f"{i}": 5 * MIB for i in range(20)})
        group.add("a", "b")
        copies = 0
        with group.members[0].api() as api:
            view = api.view("v", read_only=True)
            for name in reversed(group.files):  # Files that are read in order would be prefetched.
                api.call("fs.open", view=view, path="data/" + name)
                with open(api.fds.pop(), "rb") as file:
                    copies += os.path.dirname(os.readlink(f"/proc/self/fd/{file.fileno()}")) == os.path.realpath(group.members[0].data)
                    self.assertEqual([zlib.crc32(file.read(MIB)) for _ in range(5)], [group.sums[name, i * MIB] for i in range(5)])
                    self.assertRaises(OSError, os.write, file.fileno(), b"x")
        self.assertTrue(0 < copies < 20, copies)

    def test_settings_listings_and_warm(self):
        group = self.group({f"{i}": 2 * MIB for i in range(30)})
        voter = group.cluster[1]
        refused = remora.run("node", "--data", os.path.join(group.cluster.directory, "x"), "--socket", os.path.join(group.cluster.directory, "x.sock"),
                             "--cache-group", "a b")
        self.assertEqual(refused.returncode, 2)
        self.assertIn(b'cache-group: "a b" is not a name', refused.stderr)
        self.assertIsNone(json.loads(voter.cli("cluster", "status", "--json").stdout)["cache_group"])

        group.add("a")
        node = group.members[0]
        self.assertIn(b"only live member of cache group train", node.cli("doctor", check=None).stdout)
        group.add("b")
        self.assertIn(b"cache group train has 2 live members", node.cli("doctor", check=None).stdout)
        self.assertIn(b"cache group train: 2 members, 40", node.cli("cluster", "status").stdout)
        self.assertEqual(node.cli("cluster", "members").stdout.count(b"cache-group=train"), 2)

        names = [f"data/{i}" for i in range(8)]
        node.cli("warm", "v", *names, "--wait")
        voter.kill()
        group.members[1].kill()
        for name in names:
            self.assertEqual(len(node.cli("cat", "--local", "v", name).stdout), 2 * MIB)


if __name__ == "__main__":
    unittest.main()
