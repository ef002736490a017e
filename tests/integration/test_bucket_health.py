"""What an operator learns about a bucket: which storage nodes cannot reach it, and what holds its space."""
import json
import os
import unittest

import bucket_cluster
import remora

MIB = 1 << 20


def ask(node, *arguments):
    return json.loads(node.cli(*arguments, "--json", check=None).stdout)


def findings(node):
    return [f"{one['text']}; {one['advice']}" for one in ask(node, "doctor")["findings"] if one["check"] == "buckets" and one["state"] == "wrong"]


class Access(unittest.TestCase):
    def test_a_new_storage_node_counts_only_once_it_can_reach_the_bucket(self):
        with bucket_cluster.BucketCluster(1) as cluster:
            cluster.create("v")
            cache = cluster.add_cache("cache")
            cluster.add_voter("good")
            lacking = cluster.add_cache("lacking", "--vote")

            remora.wait_for("the problem", lambda: any("storage node lacking" in line for line in ask(cache, "status")["problems"]))
            status = ask(cache, "status")
            self.assertEqual(status["survives"], 0)
            self.assertRegex(status["problems"][0], r"^storage node lacking cannot reach the bucket s3://bucket/v of volume v: .*credentials.*; restart that node")
            self.assertEqual(findings(cache), status["problems"])

            # The node that lacks the login knows that without asking, so the survey of the fleet has it too.
            fleet = ask(cluster[1], "status", "--cluster")
            self.assertEqual([(one["code"], one["nodes"]) for one in fleet["problems"]], [("bucket_unreachable", ["lacking"])])
            self.assertEqual([one["code"] for one in ask(lacking, "status")["health"]], ["bucket_unreachable"])

            lacking.stop()
            lacking.environment = cluster.server.environment(None)
            lacking.start().wait_cluster()
            remora.wait_for("the remedy", lambda: ask(cache, "status")["survives"] == 1)
            self.assertEqual((ask(cache, "status")["problems"], findings(cache)), ([], []))


class Space(unittest.TestCase):
    def test_each_byte_of_a_bucket_has_a_reason_and_a_holder(self):
        with bucket_cluster.BucketCluster(1) as cluster:
            voter, cache = cluster[1], cluster.add_cache("cache")
            cluster.create("v")

            def put(data):
                cache.cli("put", "v", "-", "/f", "-f", input=data)
                voter.cli("volume", "bucket", "v", "--wait")

            def megabytes(place):
                return {reason: round(n / MIB) for reason, n in place["reasons"].items() if round(n / MIB)}

            put(os.urandom(2 * MIB))
            voter.cli("tag", "v", "forgotten")
            put(os.urandom(3 * MIB))
            with cache.api() as reader:
                reader.view("v", label="server")
                put(os.urandom(5 * MIB))
                with cache.api() as writer:
                    edit = writer.view("v")
                    writer.call("fs.write", view=edit, path="f", offset=2 * MIB, data=os.urandom(MIB))
                    writer.commit(edit)
                voter.cli("volume", "bucket", "v", "--wait")

                # The chunks that the last two versions share count once, for the current file.
                bucket = ask(voter, "volume", "info", "v", "--space")["bucket"]
                self.assertEqual(megabytes(bucket), {"tags": 2, "views": 3, "history": 1, "files": 5})
                self.assertEqual([(one["tag"], one["node"], one["view"]) for one in bucket["holders"]], [("forgotten", None, None), (None, "cache", "server")])
                self.assertEqual(bucket["total"], sum(cluster.objects("v/data/").values()))
                self.assertEqual(bucket["total"], sum(bucket["reasons"].values()))

            self.assertRegex(voter.cli("volume", "info", "v", "--space").stdout, rb"(?s)in the bucket s3://bucket/v\n.*2.0 MiB  tag forgotten\n")
            self.assertRegex(voter.cli("volume", "info", "--space").stdout, rb"(?s)in the bucket s3://bucket/v\n.*2.0 MiB  tag forgotten\n")
            self.assertIn(b"bucket is left out", cache.cli("volume", "info", "v", "--space").stdout)

            voter.cli("tag", "v", "forgotten", "--delete")
            remora.wait_for("the tag's data is history", lambda: megabytes(ask(voter, "volume", "info", "--space")["buckets"][0]) == {"history": 6, "files": 5})


if __name__ == "__main__":
    unittest.main()
