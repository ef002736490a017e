"""The stores and buckets of every format open whole. Old programs have written them, as old_formats.py describes."""
import glob
import hashlib
import json
import os
import pathlib
import stat
import subprocess
import tarfile
import unittest

import msgpack

import buckets
import remora
from bucket_cluster import BucketCluster
from mounting import mounted, needs_fuse
from old_formats import (BASE_3, BUCKET_VOLUMES, CLUSTERS, FILES, KEEP_HISTORY, MIB, MOUNT_3, QUOTA, STORE_2, STORE_3, STORE_4, STORE_5,
                         data, new_cluster, versions_4, write_tree)
from purges import answer, found, wait_complete


def describe(top):
    """Returns the entries below a local directory, by their paths."""
    entries = {}
    for path in top.rglob("*"):
        status, name = path.lstat(), str(path.relative_to(top))
        if path.is_symlink():
            entries[name] = "link", os.readlink(path)
        elif path.is_dir():
            entries[name] = "directory",
        else:
            attributes = {key: os.getxattr(path, key) for key in os.listxattr(path)}
            digest = hashlib.sha256(path.read_bytes()).hexdigest()
            entries[name] = "file", stat.S_IMODE(status.st_mode), status.st_mtime_ns, attributes, digest
    return entries


def upload(directory, server):
    for path in filter(pathlib.Path.is_file, directory.rglob("*")):
        key, body = str(path.relative_to(directory)), path.read_bytes()
        if body:
            server.s3.put_object(Bucket="bucket", Key=key, Body=body)
        else:  # After an empty body with "Expect: 100-continue", the next request to MinIO stalls for 30 s.
            server.s3.put_object(Bucket="bucket", Key=key)


def object_format(path):
    """A data object begins with its index, which is ["remora object", format, …]."""
    with open(path, "rb") as file:
        return msgpack.Unpacker(file).unpack()[1]


class Case(unittest.TestCase):
    def check_filled(self, node):
        """The node has all that `fill` wrote, and accepts commits."""
        for name, size in FILES.items():
            self.assertEqual(node.cli("cat", "v", f"/d/{name}").stdout, b"second" if name == "tiny" else data(name, size))
        self.assertEqual(node.cli("ls", "-r", "v").stdout.split(), [b"d", b"d/packed", b"d/tiny", b"d/whole", b"empty", b"linked"])
        self.assertEqual(json.loads(node.cli("stat", "v", "/linked", "--json").stdout)["links"], 2)
        commits = json.loads(node.cli("log", "v", "--json").stdout)["commits"]
        self.assertEqual(len(commits), 3)
        self.assertEqual(node.cli("cat", "v", "/d/tiny", "--at", commits[-1]["commit"]).stdout, data("tiny", FILES["tiny"]))
        self.assertEqual(json.loads(node.cli("volume", "info", "old", "--json").stdout)["version"], 1)
        node.cli("commit", "v", "--label", "work")
        self.assertEqual(node.cli("cat", "v", "/draft").stdout, b"not committed")
        node.cli("volume", "fsck", "v")
        node.cli("put", "v", "-", "/new", input=b"by this version")

    def check_bucket_volume(self, node, volume):
        for version, is_tagged in (volume, False), (f"{volume}@t", True):
            scratch = pathlib.Path(self.enterContext(remora.scratch()))
            write_tree(scratch / "expected", volume, is_tagged)
            node.cli("get", version, "/", str(scratch / "found"))
            self.assertEqual(describe(scratch / "found"), describe(scratch / "expected"), f"{version} on {node.name}")

    def start_cluster(self, fixture):
        server = self.enterContext(fixture.server())
        cluster = new_cluster(server)
        self.addCleanup(cluster.close)
        top = pathlib.Path(cluster.directory)
        with tarfile.open(fixture.path) as archive:
            archive.extractall(top)
        upload(top / "bucket", server)

        for node in cluster.nodes:
            self.assertEqual(pathlib.Path(node.data, "FORMAT").read_bytes().split()[2], b"%d" % fixture.store)
        return cluster.start()


class Store(Case):
    def start(self, directory, store):
        with tarfile.open(store) as archive:
            archive.extractall(directory)
        inodes = {os.stat(path).st_ino for path in glob.glob(f"{directory}/store/contents/whole/*/*")}
        node = remora.Node(directory, "store", remora.free_ports(1)[0], list(KEEP_HISTORY)).start()
        node.wait_cluster()
        with open(os.path.join(node.data, "FORMAT"), "rb") as file:
            self.assertEqual(file.readline(), b"remora store 9\n")
        if store != STORE_5:  # Its contents need no conversion.
            self.assertRegex(node.tail(1 << 20), "(?s)store_migrating .* store_migrated ")
        self.assertNotIn("contents_lost", node.tail(1 << 20))
        self.assertEqual(sorted(os.listdir(f"{node.data}/contents")), ["data", "draft", "quarantine", "tmp"])
        self.assertLessEqual(inodes, {os.stat(path).st_ino for path in glob.glob(f"{node.data}/contents/data/*/*")})  # Nothing was copied.
        return node

    def test_format_4_opens_with_shared_chunks_and_an_uncommitted_put(self):
        self.check_versions(STORE_4)

    def test_format_5_opens_with_shared_chunks_and_an_uncommitted_put(self):
        self.check_versions(STORE_5)

    def check_versions(self, store):
        with remora.scratch() as directory:
            node = self.start(directory, store)
            self.check_filled(node)
            commits = json.loads(node.cli("log", "m", "--json").stdout)["commits"]
            for commit, expected in zip(reversed(commits), versions_4(), strict=True):
                self.assertTrue(node.cli("cat", "m", "/file", "--at", commit["commit"]).stdout == expected)
            node.cli("commit", "m", "--label", "work")
            node.kill()
            said = len(node.tail(1 << 20))
            node.start().wait_cluster()
            self.assertNotIn("store_migrat", node.tail(1 << 20)[said:])
            self.assertTrue(node.cli("cat", "m", "/put").stdout == data("put", 1_500_000))
            node.cli("volume", "fsck", "m")

    def test_format_3_opens_with_its_pin_and_the_drafts_of_a_mount(self):
        with remora.scratch() as directory:
            node = self.start(directory, STORE_3)
            self.assertEqual(len(glob.glob(os.path.join(node.data, "contents/draft/*.base"))), 1)
            self.check_filled(node)
            self.assertEqual([(pin["volume"], pin["path"]) for pin in json.loads(node.cli("pin", "--json").stdout)["pins"]], [("v", "d")])
            expected = bytearray(data("base", BASE_3))
            self.assertTrue(node.cli("cat", "m", "/base").stdout == expected)
            node.cli("commit", "m", "--label", f"mount:{MOUNT_3}")
            expected[BASE_3 // 2:BASE_3 // 2 + 7] = b"changed"
            self.assertTrue(node.cli("cat", "m", "/base").stdout == expected)
            self.assertEqual(node.cli("cat", "m", "/new").stdout, data("new", 5000))
            node.cli("volume", "fsck", "m")
            self.assertNotIn("draft_lost", node.tail(1 << 20))

    def test_format_2_opens_and_a_later_format_is_refused(self):
        with remora.scratch() as directory:
            node = self.start(directory, STORE_2)
            self.check_filled(node)
            node.cli("pin", "v", "/d", "--wait")
            self.assertEqual(node.stop(), 0)
            with open(os.path.join(node.data, "FORMAT"), "w") as f:
                f.write("remora store 99\n")
            node.start(wait=False)  # and back: what a later version has written is refused, and left alone
            self.assertEqual(node.process.wait(remora.READY_S), 1)
            self.assertIn("was written by a newer version (format 99", node.tail())


class Cluster(Case):
    def check(self, fixture):
        """Returns the cluster, which has all of the fixture and accepts commits."""
        cluster = self.start_cluster(fixture)
        voter, cache = cluster.nodes

        self.check_filled(voter)
        self.assertEqual([(pin["volume"], pin["path"]) for pin in answer(cache, "pin")["pins"]], [("v", "d")])
        for volume in BUCKET_VOLUMES:
            for node in cluster.nodes:
                self.check_bucket_volume(node, volume)
            cache.cli("tag", volume, "t", check=2)

        cache.cli("commit", "plain", "--label", "work")
        self.assertEqual(voter.cli("cat", "plain", "/draft").stdout, data("draft", 5000))
        for volume in BUCKET_VOLUMES:
            voter.cli("volume", "bucket", volume, "--wait")
            voter.cli("volume", "verify", volume)

        for node in cluster.nodes:
            self.assertNotRegex(node.tail(1 << 20), "contents_lost|draft_lost|error=MALFORMED")
        return cluster

    def test_format_6_opens_and_a_purge_knows_that_its_readers_are_unrecorded(self):
        voter, cache = self.check(CLUSTERS[6]).nodes

        purge = voter.cli("purge", "v", "/d/whole", "--force", check=4)
        self.assertIn(b"unrecorded-readers: offline", purge.stdout)

        voter.cli("cluster", "forget", "unrecorded-readers")
        wait_complete(voter)
        self.assertEqual([path for node in (voter, cache) for path in found(node, data("whole", FILES["whole"]))], [])

    def test_format_7_opens_with_its_records_of_readers(self):
        voter, cache = self.check(CLUSTERS[7]).nodes

        voter.cli("purge", "v", "/d/whole", "--force")
        self.assertEqual([path for node in (voter, cache) for path in found(node, data("whole", FILES["whole"]))], [])

    def test_format_8_opens_with_its_bucket_on_google_cloud(self):
        voter = self.check(CLUSTERS[8])[1]

        self.assertEqual(answer(voter, "volume", "bucket", "plain")["url"], "gs://bucket/plain")

    def test_format_9_opens_with_its_quota_and_its_freed_volume(self):
        voter, cache = self.check(CLUSTERS[9]).nodes

        self.assertEqual(answer(voter, "volume", "info", "plain")["quota"], QUOTA)
        cache.cli("put", "plain", "-", "/excess", input=data("excess", QUOTA // 2), check=5)
        voter.cli("volume", "undelete", "freed", check=1)


class FalseHole(Case):
    """The fixture of 0.6 has a file whose only chunk that release has stored as zeros."""

    def setUp(self):
        self.node = self.start_cluster(CLUSTERS[8])[1]

    def test_a_read_fails_until_a_new_upload_repairs_the_file(self):
        result = self.node.cli("cat", "hole", "/f", check=1)
        self.assertEqual(result.stdout, b"")
        self.assertIn(b"damaged", result.stderr)

        self.node.cli("put", "-f", "hole", "-", "/f", input=data("hole", MIB))
        for version in "hole", "hole@t":
            self.assertTrue(self.node.cli("cat", version, "/f").stdout == data("hole", MIB))
        self.node.cli("volume", "verify", "hole")

    def test_a_verification_names_the_file(self):
        verification = self.node.cli("volume", "verify", "hole", check=1)
        self.assertRegex(verification.stdout + verification.stderr, rb"\bf\b.*damaged")

    @needs_fuse
    def test_a_sparse_copy_fails(self):
        with mounted(self.node, "hole") as top:
            copy = subprocess.run(["cp", "--sparse=always", f"{top}/f", self.node.directory], capture_output=True, check=False)
        self.assertIn(b"Input/output error", copy.stderr)


class Bucket(Case):
    def recover(self, fixture):
        """A new cluster has nothing but the objects and their key."""
        top = pathlib.Path(self.enterContext(remora.scratch()))
        with tarfile.open(fixture.path) as archive:
            archive.extractall(top)
        self.assertEqual(max(map(object_format, top.glob("bucket/plain/data/*"))), fixture.bucket)

        server = self.enterContext(buckets.Minio())
        upload(top / "bucket", server)
        node = self.enterContext(BucketCluster(1, ["--bucket-key", str(top / "bucket-key")], server))[1]

        for volume, options in ("plain", ["--allow-unencrypted"]), ("encrypted", []):
            node.cli("volume", "recover", volume, "--from", f"s3://bucket/{volume}", "--force", *options)
            self.check_bucket_volume(node, volume)
            node.cli("put", volume, "-", "/new", input=data("new", 5000))
            node.cli("volume", "bucket", volume, "--wait")
            node.cli("volume", "verify", volume)

    def test_format_1_is_recovered(self):
        self.recover(CLUSTERS[6])

    def test_format_2_is_recovered_with_its_appends(self):
        self.recover(CLUSTERS[7])

    def test_format_3_is_recovered_with_its_leaf_ids(self):
        self.recover(CLUSTERS[8])


if __name__ == "__main__":
    unittest.main(verbosity=2)
