"""`remora up`, `down` and `status` on a node whose cluster loses its voters."""
import os
import shlex
import unittest

import bucket_cluster
import buckets
import remora
from machines import MachineTest

FUSE = os.environ.get("REMORA_FUSE") == "1" and os.path.exists("/dev/fuse")
FOUNDERS = "127.0.0.1,127.0.0.1:7420,localhost:7430"


class Cluster(MachineTest):
    def test_up_returns_while_its_node_waits_for_cluster_init(self) -> None:
        self.assertIn("cluster init", self.sh("remora keygen key; remora up --key key"))
        self.assertIn("cluster init", self.sh("remora status", check=1))
        self.sh("remora down; remora up; remora cluster init; remora volume create v; remora status")

    def wait_for_status(self, working: bool, survives: int, options: str = "") -> None:
        def is_shown() -> bool:
            status = self.json(f"remora status {options}", check=None)
            return (status["working"], status["survives"], status["local_volumes"]) == (working, survives, 0)

        remora.wait_for(lambda: self.sh(f"remora status {options}", check=None), is_shown)

    @unittest.skipUnless(FUSE, "needs FUSE")
    def test_status_counts_the_spare_voters_and_down_needs_a_quorum(self) -> None:
        self.sh(f"""remora keygen key
            for port in 7410 7420 7430; do
                remora node --key key --data d$port --socket s$port --listen tcp://127.0.0.1:$port \\
                    --expect 3 --join {FOUNDERS} >log$port 2>&1 &
            done
            remora volume create v --voters 3 --socket s7410 --timeout {remora.READY_S}
            remora up --key key --join 127.0.0.1 --listen tcp://127.0.0.1:7440 --timeout {remora.READY_S}
            remora mount v m""")
        self.wait_for_status(working=True, survives=1)

        self.wait_for_status(working=True, survives=1, options="--socket s7430")
        self.assertNotIn("quorum", self.sh("remora down --socket s7430"))
        self.wait_for_status(working=True, survives=0)

        self.wait_for_status(working=True, survives=0, options="--socket s7420")
        self.assertIn("1 volume has no quorum", self.sh("remora down --socket s7420; mkdir m/d"))
        self.wait_for_status(working=False, survives=0)
        self.assertIn("the node keeps running", self.sh("remora down --timeout 1", check=None))
        self.assertIn("uncommitted", self.sh("remora status", check=1))


class Bucket(unittest.TestCase):
    def test_the_commits_of_a_single_voter_exist_only_here_until_they_are_in_the_bucket(self) -> None:
        cluster = self.enterContext(bucket_cluster.BucketCluster(1, ["--bucket-archive-interval", "1h"]))
        node = cluster[1]
        cluster.create("v")
        node.cli("volume", "bucket", "v", "--wait")

        def read_status() -> bytes:
            return node.cli("status", env={"HOME": cluster.directory}).stdout

        def lags_after_a_commit() -> bool:
            """A recovery point that was due already may take the first commit."""
            node.cli("mkdir", "v", os.urandom(8).hex())
            return b"only here  the latest commits to v" in read_status()

        remora.wait_for(read_status, lags_after_a_commit)

        node.cli("volume", "bucket", "v", "--wait")
        remora.wait_for(read_status, lambda: b"only here  nothing" in read_status())
        self.assertIn(b"1 volume can be recovered from a bucket", read_status())


@buckets.needs_s3
class DeletedBucket(MachineTest):
    def create_bucket(self) -> None:
        self.server = self.enterContext(buckets.server())
        self.server.s3.create_bucket(Bucket="doomed")

    def delete_bucket(self) -> None:
        """A running node can write an object after the bucket has been emptied."""
        s3 = self.server.s3

        def is_deleted() -> bool:
            for item in s3.list_objects_v2(Bucket="doomed").get("Contents", []):
                s3.delete_object(Bucket="doomed", Key=item["Key"])
            try:
                s3.delete_bucket(Bucket="doomed")
            except s3.exceptions.ClientError as error:
                self.assertEqual(error.response["Error"]["Code"], "BucketNotEmpty")
                return False
            return True

        remora.wait_for("the bucket is deleted", is_deleted)

    def test_down_fails_if_the_bucket_lacks_commits(self) -> None:
        """A restart still succeeds, and the warning of an earlier stop does not count."""
        self.create_bucket()
        self.machine.power_off()
        self.machine.network = os.getpid()  # The server listens on the test's loopback.
        self.machine.boot()
        variables = shlex.join(f"{name}={value}" for name, value in self.server.environment().items() if name.startswith(("AWS_", "BOTO_")))
        up = (f"env {variables} remora up --listen tcp://127.0.0.1:{remora.free_ports(1)[0]} "
              "--bucket-archive-interval 1h --bucket-owner-interval 1h")
        self.sh(f"{up}; remora volume create v --bucket s3://doomed/v; remora volume bucket v --wait; remora down; {up}")
        self.sh("remora volume bucket v --wait")
        self.delete_bucket()

        self.sh("remora mkdir v d")
        self.assertRegex(self.sh("remora down", check=1), "(?s)shutdown_bucket volume=v .*NoSuchBucket.*keep this node's disk")
        self.sh(f"{up}; {up} --restart --log-json")
        self.assertIn('"event":"shutdown_bucket"', self.sh("remora down", check=1))

        self.sh(f"{up}; remora volume delete v --yes")
        self.assertNotIn("shutdown_bucket", self.sh("remora down"))

    def test_status_does_not_count_a_volume_whose_bucket_has_an_error(self) -> None:
        self.create_bucket()
        cluster = self.enterContext(bucket_cluster.BucketCluster(3, server=self.server))
        node = cluster[1]
        cluster.create("kept")
        node.cli("volume", "create", "lost", "--bucket", "s3://doomed/v", "--voters", "3")
        node.cli("volume", "bucket", "lost", "--wait")

        def read_status() -> bytes:
            return node.cli("status", env={"HOME": cluster.directory}, check=None).stdout

        self.assertIn(b"2 volumes can be recovered", read_status())

        self.delete_bucket()
        node.cli("mkdir", "lost", "d")
        remora.wait_for(read_status, lambda: b"cannot archive volume lost" in read_status())
        self.assertIn(b"1 volume can be recovered", read_status())


if __name__ == "__main__":
    unittest.main()
