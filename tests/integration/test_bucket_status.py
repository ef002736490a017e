"""What users see of a volume's bucket, and what they do not see of its catalog."""
# Labels: profiles
import json
import os
import subprocess
import sys
import time
import unittest

import bucket_cluster
import buckets
import guides
import http_servers
import metrics
import remora

SIZE = 3 << 20
PACKAGE = os.path.join(os.path.dirname(os.path.abspath(__file__)), "..", "..", "node", "python", "src")


def ask(node, *arguments, **options):
    return json.loads(node.cli(*arguments, "--json", **options).stdout)


def findings(node):
    return [(one["state"], one["text"]) for one in ask(node, "doctor", check=None)["findings"] if one["check"] == "buckets"]


class Status(unittest.TestCase):
    @classmethod
    def setUpClass(cls):
        server = cls.enterClassContext(buckets.Minio())
        cls.proxy = cls.enterClassContext(http_servers.Proxy(server.url))
        cls.port = remora.free_ports(1)[0]
        cls.cluster = cls.enterClassContext(bucket_cluster.BucketCluster(
            1, ["--metrics", f"127.0.0.1:{cls.port}"], server, cls.proxy.url, {1: {"AWS_MAX_ATTEMPTS": "2"}}))  # R2 throttles a repeated claim.
        cls.voter, cls.sidecar = cls.cluster[1], cls.cluster.add_cache("sidecar")

    def gauge(self, name, volume):
        return metrics.parse(metrics.get(self.port)[1])[f'remora_volume_bucket_{name}{{volume="{volume}"}}']

    def test_an_existing_volume_gets_a_bucket(self):
        self.sidecar.cli("volume", "create", "old", "--version", "1")
        self.sidecar.cli("put", "old", "-", "/d/f", "-m", "the only commit", input=os.urandom(SIZE))
        self.assertIn(b"no bucket", self.sidecar.cli("volume", "bucket", "old", check=2).stderr)
        before = ask(self.sidecar, "volume", "info", "old")
        with self.sidecar.api() as api:
            cursor = api.call("volume.watch", name="old", wait_ms=0)["cursor"]

        status = ask(self.sidecar, "volume", "bucket", "old", "s3://bucket/old", "--wait")
        stored = self.cluster.objects("old/data/")
        self.assertGreater(sum(stored.values()), SIZE)
        self.assertEqual([status[key] for key in ("objects", "size", "backlog", "lag_commits", "lag_ms", "error", "archiver")],
                         [len(stored), sum(stored.values()), 0, 0, 0, None, "n1"])
        self.assertEqual(self.gauge("size_bytes", "old"), status["size"])
        self.assertRegex(self.voter.cli("volume", "info", "old").stdout.decode(), r"bucket lag +none\n(.*\n)*requests +[1-9]")
        self.assertIn(b"already has", self.sidecar.cli("volume", "bucket", "old", "s3://bucket/new", check=2).stderr)

        # The commits of the catalog are invisible.
        after = ask(self.sidecar, "volume", "info", "old")
        self.assertGreater(after["log_commits"], before["log_commits"])
        for key in ("files", "directories", "inodes", "size", "last_commit_ms"):
            self.assertEqual(after[key], before[key], key)
        with self.sidecar.api() as api:
            log = api.call("volume.log", name="old", limit=1)
            self.assertEqual(([commit["message"] for commit in log["commits"]], log["more"]), (["the only commit"], False))
            self.assertEqual(api.call("volume.watch", name="old", cursor=cursor, wait_ms=0)["changes"], [])
            seen = next(volume for volume in api.call("cluster.status")["volumes"] if volume["name"] == "old")
            self.assertEqual(seen["last_commit_seq"], log["commits"][0]["seq"])
        second = int(time.time()) + 1
        remora.wait_for("a whole second that is later than all commits", lambda: time.time() > second)
        now = time.strftime("%Y%m%dT%H%M%SZ", time.gmtime(second))
        self.assertEqual(ask(self.sidecar, "show", "old", now)["message"], "the only commit")

    def test_the_guide(self):
        def follow(heading, replace=None, page="guides/buckets.md"):
            return guides.run(self.voter, *guides.commands(page, heading, replace))

        def labels(table):
            return [line.split("  ")[0] for line in table.splitlines()]

        follow("Creating a volume", {"acme-remora/team": "bucket/first"})
        self.assertEqual(ask(self.voter, "volume", "bucket", "models")["url"], "s3://bucket/first/models")
        self.voter.cli("volume", "delete", "models", "--yes")

        data = os.urandom(5000)
        self.voter.cli("volume", "create", "models")
        self.voter.cli("put", "models", "-", "/llama/shard-3", input=data)
        follow("An existing volume", {"acme-remora/team": "bucket"})
        [(status, shown)] = guides.session("guides/buckets.md", "Status and lag")
        self.assertLessEqual(set(labels(shown)), set(labels(guides.run(self.voter, status))))

        for key in self.cluster.objects("models/data/"):
            self.cluster.server.s3.delete_object(Bucket="bucket", Key=key)
        self.assertIn("1 file repaired, 0 not repaired", follow("Checking and repairing", page="guides/damage.md"))
        self.assertRegex(follow("Garbage collection"), r"(?s)freed .* on n1.*deleted 0 objects")  # The grace period applies.

        self.voter.cli("volume", "bucket", "models", "--wait")
        follow("A restore drill", {"s3://models/weights": "s3://bucket/models"}, "guides/backup.md")
        self.voter.cli("volume", "delete", "models", "--yes")
        follow("Recovering a volume", {"s3://models/weights": "s3://bucket/models"}, "guides/backup.md")
        self.assertEqual(self.sidecar.cli("cat", "weights", "/llama/shard-3").stdout, data)

    def test_an_outage_is_reported(self):
        self.cluster.create("late")
        self.sidecar.cli("volume", "bucket", "late", "--wait")
        self.proxy.inject("PUT", *["503"] * 10000)
        try:
            self.sidecar.cli("put", "late", "-", "/f", input=os.urandom(100_000))
            self.assertIn(b"503", self.sidecar.cli("volume", "bucket", "late", "--wait", check=3).stderr)
            remora.wait_for("the error", lambda: any("cannot archive volume late" in text for _, text in findings(self.sidecar)))
            self.assertEqual(ask(self.sidecar, "volume", "bucket", "late")["lag_commits"], 1)
            self.assertEqual(self.gauge("lag_commits", "late"), 1)
        finally:
            self.proxy.faults.clear()
        remora.wait_for("the bucket to catch up", lambda: self.sidecar.cli("volume", "bucket", "late", "--wait", check=None).returncode == 0)
        remora.wait_for(lambda: findings(self.sidecar), lambda: [state for state, _ in findings(self.sidecar)] == ["well"])

    def test_python(self):
        program = """if True:
            import os, remora
            volume = remora.Volume.from_name("python", create_if_missing=True, bucket="s3://bucket/python")
            with volume.open("f", "wb") as file:
                file.write(b"x" * 100_000)
            volume.commit()
            status = volume.bucket(wait=True)
            assert (status.url, status.lag_commits, status.error) == ("s3://bucket/python", 0, None) and status.size > 100_000, status
            assert status.recovery_point is not None
            drill = remora.Volume.recover_drill(status.url, socket=os.environ["VOTER"])
            assert (drill.complete, drill.files, drill.unreadable, status.lost_files) == (True, 1, (), 0), drill
            assert volume.info().bucket == status.url
            remora.Volume.objects.create("python-plain", bucket=False)
            assert remora.Volume.from_name("python-plain").clone("python-clone", bucket="s3://bucket/clone").info().bucket == "s3://bucket/clone"
            try:
                remora.Volume.objects.create("python-nested", bucket="s3://bucket/python/nested")
                raise SystemExit("a nested prefix was accepted")
            except remora.Conflict:
                pass
        """
        subprocess.run([sys.executable, "-c", program], env={**os.environ, "PYTHONPATH": PACKAGE, "REMORA_SOCKET": self.sidecar.socket, "VOTER": self.cluster[1].socket}, cwd=self.cluster.directory, check=True)


if __name__ == "__main__":
    unittest.main()
