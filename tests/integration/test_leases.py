"""Advisory leases through the API of several nodes."""
import unittest

import remora
from lease_calls import ask


class Leases(unittest.TestCase):
    def setUp(self):
        self.cluster = self.enterContext(remora.Cluster(3))
        self.cluster[1].cli("volume", "create", "v")

    def add_cache(self, name, key=None):
        node = self.cluster.add(name, key=key).start()
        node.wait_cluster()
        return node

    def test_one_owner_at_a_time_and_readers_only_query(self):
        n1, n2, n3 = self.cluster.nodes
        self.assertEqual(ask(n3, "query"), ("free", None, b""))
        self.assertEqual(ask(n1, "acquire", note=b"half"), ("granted", "n1", b"half"))
        self.assertEqual(ask(n1, "acquire", owner="b"), ("held", "n1", b"half"))
        self.assertEqual(ask(n2, "acquire"), ("held", "n1", b"half"))
        self.assertEqual(ask(n2, "acquire", lease="another")[0], "granted")
        ask(n1, "release", note=b"done")
        self.assertEqual(ask(n3, "query"), ("free", "n1", b"done"))
        self.assertEqual(ask(n2, "acquire", ttl_ms=100)[0], "granted")
        remora.wait_for("the lease to expire", lambda: ask(n3, "acquire")[0] == "granted")
        self.assertRaisesRegex(remora.ApiError, "at most 1024 bytes", ask, n1, "acquire", note=bytes(1025))

        key = f"{self.cluster.directory}/reader.key"
        remora.run("keygen", key, "--from", self.cluster.key, "--role", "cache", "--volume", "v:ro", check=True)
        reader = self.add_cache("reader", key)
        self.assertRaisesRegex(remora.ApiError, "DENIED", ask, reader, "acquire", lease="third")
        remora.wait_for("the reader to see the lease", lambda: ask(reader, "query")[0] == "held")

    def test_a_lease_outlives_its_arbiter_and_a_node_without_voters_decides_alone(self):
        cache = self.add_cache("cache")
        with cache.api() as api:
            order = api.call("volume.info", name="v")["voters"]
        first, *others = (self.cluster[int(name[1:])] for name in order)
        remora.wait_for("the voters to know the lease", lambda: ask(cache, "acquire") and ask(first, "query")[0] == "held")
        first.kill()
        self.assertEqual(ask(others[1], "acquire")[:2], ("held", "cache"))
        for voter in others:
            voter.kill()
        self.assertEqual(ask(cache, "acquire", lease="another")[0], "granted")
        self.assertEqual(ask(cache, "acquire", lease="another", owner="b")[0], "held")


if __name__ == "__main__":
    unittest.main()
