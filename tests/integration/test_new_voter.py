"""A voter that joins later shares chunks between the versions of a file, as the other voters do."""
import json
import random
import unittest

import remora

KIB, MIB = 1 << 10, 1 << 20
SIZE, APPENDED, VERSIONS = 8 * MIB, 2 * KIB, 30


def status(node):
    with node.api() as api:
        return api.call("cluster.status")


def votes(node):
    volume = json.loads(node.cli("volume", "voters", "v", "--json").stdout)
    return volume["phase"] == "final" and len(volume["voters"]) == 3


class NewVoter(unittest.TestCase):
    def test_the_history_of_a_log_is_fetched_and_stored_once(self):
        with remora.Cluster(1) as cluster:
            data = random.Random(1).randbytes(SIZE + VERSIONS * APPENDED)
            cluster[1].cli("volume", "create", "v")
            cluster[1].cli("put", "v", "-", "/log", input=data[:SIZE])
            with cluster[1].api() as api:
                view = api.view("v")
                for at in range(SIZE, len(data), APPENDED):
                    api.call("fs.write", view=view, path="log", offset=at, data=data[at : at + APPENDED])
                    api.commit(view)
            tails = sum(range(APPENDED, len(data) - SIZE + 1, APPENDED))
            joined = [cluster.add(name, "--vote") for name in ("n2", "n3")]
            for node in joined:
                node.start()
            remora.wait_for("the volume has three voters", lambda: votes(cluster[1]))
            for node in joined:
                remora.wait_for("it has fetched what it keeps", lambda: status(node)["fetches"]["active"] == 0)
                self.assertEqual(node.cli("cat", "v", "/log").stdout, data)
                self.assertLess(node.taken("contents/data"), SIZE + tails + MIB)
                self.assertLess(status(node)["received_bytes"], SIZE + tails + MIB)


if __name__ == "__main__":
    unittest.main(verbosity=2)
