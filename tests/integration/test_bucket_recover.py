"""`volume recover`, and reading a bucket without Remora."""
# Labels: profiles clouds
import contextlib
import json
import os
import random
import subprocess
import sys
import unittest

import bucket_cluster
import buckets
import remora
from checkout import PACKAGE
from committing import time_after, write
from http_servers import Proxy
from queries import cat, info

MIB = 1 << 20
URL = f"{buckets.ROOT}/v"
LARGE = random.Random(1).randbytes(5 * MIB + 7) + bytes(3 * MIB) + b"end"  # Its writer uploads it, and it has a hole.


def log(node, volume):
    return [{key: commit[key] for key in ("commit", "time_ms", "uid", "user", "message", "paths", "bytes", "tag")}
            for commit in json.loads(node.cli("log", volume, "--json").stdout)["commits"]]


def tree(directory):
    found = {}
    for parent, directories, files in os.walk(directory):
        for path in (os.path.join(parent, name) for name in directories + files):
            data = os.readlink(path) if os.path.islink(path) else None if os.path.isdir(path) else buckets.read(path)
            found[os.path.relpath(path, directory)] = os.lstat(path).st_mode, data
    return found


class CopyGate(Proxy):
    """Until it is opened, requests to copy an object get no answer."""
    is_open = False

    def serve(self, handler):
        if self.is_open or not any(name.endswith("-copy-source") for name in handler.headers):
            super().serve(handler)
        else:
            self.closing.wait()
            handler.close_connection = True


class DataListingDenied(Proxy):
    def serve(self, handler):
        if "prefix=v%2Fdata" in handler.path:
            handler.send_head(403, [("Content-Length", 0)])
        else:
            super().serve(handler)


class Recovery(unittest.TestCase):
    def setUp(self):
        self.stack = contextlib.ExitStack()
        self.addCleanup(self.stack.close)
        self.server = self.stack.enter_context(buckets.server())

    def cluster(self, n):
        return bucket_cluster.BucketCluster(n, server=self.server)

    def new_node(self, endpoint=None):
        """A node without any configuration but AWS's variables."""
        directory = self.stack.enter_context(remora.scratch())
        node = remora.Node(directory, "new", remora.free_ports(1)[0], [], self.server.environment(endpoint)).start()
        node.wait_cluster()
        return node

    def recover(self, node, name, url=URL, *options):
        """The sign of life of a cluster that was killed has to expire first."""
        def succeeds():
            result = node.cli("volume", "recover", name, "--from", url, *options, check=None)
            assert result.returncode == 0 or b"is alive" in result.stderr, result.stderr
            return result.returncode == 0
        remora.wait_for("the recovery", succeeds)

    def lose(self, cluster, *volumes):
        for volume in volumes:
            cluster[1].cli("volume", "bucket", volume, "--wait")
        for node in cluster.nodes:
            node.kill()

    def test_a_last_commit_without_changes_is_no_obstacle(self):
        """An explicit commit that follows a background commit has no ops, and the bucket does not keep it."""
        with self.cluster(1) as cluster:
            cluster.create("v")
            with cluster[1].api() as api:
                view = api.view("v", label="work", auto=True)
                api.write(view, "note", b"saved" * 100)
                api.commit(view, automatic=True)
                api.commit(view)
            self.assertEqual([commit["paths"] for commit in log(cluster[1], "v")], [0, 1])
            self.lose(cluster, "v")

        node = self.new_node()
        self.recover(node, "w")
        self.assertEqual(cat(node, "w", "note"), b"saved" * 100)

    def test_everything_comes_back_twice(self):
        with self.cluster(1) as cluster:
            node = cluster[1]
            cluster.create("v", "--history", "2d")
            write(cluster.add_cache("c1"), "v", {"large": LARGE, "note": b"first" * 100})
            first, then = log(node, "v")[0]["commit"], time_after()
            node.cli("tag", "v", "release")
            node.cli("put", "-f", "-m", "why", "v", "-", "note", input=b"second" * 100)
            node.cli("volume", "clone", "v", "copy")
            copy_url, commits, before = info(node, "copy")["bucket"]["url"], log(node, "v"), info(node, "v")
            self.lose(cluster, "v", "copy")

        with self.cluster(3) as cluster:
            self.recover(cluster[2], "w")
            remora.wait_for("three voters", lambda: len(info(cluster[2], "w")["voters"]) == 3)
            for node in cluster.nodes:
                self.assertEqual(log(node, "w"), commits)
                self.assertEqual(cat(node, f"w@{first}", "note"), b"first" * 100)
            after = info(cluster[1], "w")
            self.assertNotEqual(after["id"], before["id"])
            for key in ("size", "files", "history_ms", "free_history", "version"):
                self.assertEqual(after[key], before[key])
            cluster[3].cli("mv", "w", "large", "moved")
            cluster[1].cli("tag", "w", "later")
            commits = log(cluster[2], "w")
            self.lose(cluster, "w")

        node = self.new_node()
        self.recover(node, "v")
        self.assertEqual(log(node, "v"), commits)
        self.assertEqual(cat(node, "v@later", "moved"), LARGE)
        for source in (("v@release",), (f"v@{first}",), (f"v@{then}",), ("--at", first, "v")):
            self.assertEqual(cat(node, *source, "note"), b"first" * 100)
        self.assertIn(b"before the volume was created", node.cli("ls", "v@20000101T000000Z", check=2).stderr)
        node.cli("restore", "v@release")
        self.assertEqual(cat(node, "v", "large"), LARGE)
        self.recover(node, "copy", copy_url)
        self.assertEqual(cat(node, "copy", "large"), LARGE)

    def test_force_and_an_earlier_time(self):
        with self.cluster(1) as cluster:
            cluster.create("v")
            write(cluster[1], "v", {"note": b"first" * 100})
            then = time_after()
            write(cluster[1], "v", {"note": b"second" * 100})
            cluster[1].cli("volume", "bucket", "v", "--wait")
            node, claims = self.new_node(), cluster.objects("v/owners/")
            for options, code, words in (
                (("--from", URL), 2, "is alive"),
                (("--from", URL, "--force", "--at", "20000101T000000Z"), 2, "before the first commit"),
                (("--from", URL, "--force", "--at", "yesterday"), 2, "is not a time"),
                (("--from", f"{buckets.ROOT}/other"), 1, "has no recovery point"),
                (("--from", "bucket/v"), 2, "s3://BUCKET/PREFIX"),
                ((), 2, "--from is missing"),
            ):
                self.assertIn(words, node.cli("volume", "recover", "v", *options, check=code).stderr.decode())
            self.assertEqual(cluster.objects("v/owners/"), claims)
            result = node.cli("volume", "recover", "v", "--from", URL, "--force", "--at", then, "--json")
            self.assertIn(b"may be a fork", result.stderr)
            self.assertEqual(json.loads(result.stdout)["bucket_epoch"], 2)
            self.assertEqual(json.loads(result.stdout)["missing_objects"], 0)
            self.assertEqual(cat(node, "v", "note"), b"first" * 100)
            node.cli("volume", "bucket", "v", "--wait")
            program = f"import remora; remora.Volume.recover('w', {URL!r}, force=True, socket={node.socket!r})"
            result = subprocess.run([sys.executable, "-c", program], cwd=PACKAGE, capture_output=True, check=True)
            self.assertIn(b"may be a fork", result.stderr)
            self.assertEqual(cat(node, "w", "note"), b"first" * 100)

    def test_missing_objects_are_reported_and_writing_the_files_again_repairs_them(self):
        files = {"large": LARGE, "small": b"small" * 1000}
        with self.cluster(1) as cluster:
            cluster.create("v")
            for name, data in files.items():
                cluster[1].cli("put", "v", "-", name, input=data)
            self.lose(cluster, "v")
            keys = cluster.objects("v/data/")
        for key in keys:
            self.server.s3.delete_object(Bucket="bucket", Key=key)
        node = self.new_node()
        result = node.cli("volume", "recover", "v", "--from", URL, "--force")
        self.assertIn(f"{len(keys)} data objects are missing", result.stderr.decode())
        for name, data in files.items():
            node.cli("put", "-f", "v", "-", name, input=data)
        node.cli("volume", "bucket", "v", "--wait")
        node.kill()
        heir = self.new_node()
        self.assertNotIn(b"missing", heir.cli("volume", "recover", "v", "--from", URL, "--force").stderr)
        self.assertTrue({name: cat(heir, "v", name) for name in files} == files)
        heir.kill()
        heir = self.new_node(self.stack.enter_context(DataListingDenied(self.server.url)).url)
        self.assertIn(b"could not be listed", heir.cli("volume", "recover", "v", "--from", URL, "--force").stderr)

    def test_an_interrupted_clone_can_be_repeated_in_the_same_prefix(self):
        clone = ("volume", "clone", "source", "v", "--bucket", URL)
        with CopyGate(self.server.url) as gate, bucket_cluster.BucketCluster(server=self.server, endpoint=gate.url) as cluster:
            node = cluster[1]
            cluster.create("source")
            write(node, "source", {"large": LARGE})
            with subprocess.Popen([remora.REMORA, "--socket", node.socket, *clone]) as command:
                remora.wait_for("the clone's first recovery point", lambda: cluster.objects("v/points/"))
                command.kill()
            remora.wait_for("the clone is deleted", lambda: node.cli("volume", "list").stdout == b"source\n")
            gate.is_open = True
            remora.wait_for("all voters know of the deletion", lambda: node.cli(*clone, check=None).returncode == 0)
            remora.wait_for("three voters", lambda: len(info(node, "v")["voters"]) == 3)
            self.lose(cluster, "v")
        heir = self.new_node()
        self.recover(heir, "v")
        self.assertTrue(cat(heir, "v", "large") == LARGE)

    def test_a_script_extracts_the_files(self):
        """The second commit replaces and removes some of what the first one wrote."""
        with self.cluster(1) as cluster:
            node, at = cluster[1], cluster.directory
            cluster.create("v")
            os.makedirs(f"{at}/local/empty")
            for name, data in {"large": LARGE, "none": b"", "gone": b"x", os.fsdecode(b"\xff"): b"y" * 300}.items():
                with open(f"{at}/local/{name}", "wb") as file:
                    file.write(data)
            os.chmod(f"{at}/local/large", 0o700)
            os.symlink("large", f"{at}/local/link")
            node.cli("put", "v", f"{at}/local", "/dir")
            node.cli("tag", "v", "release")
            write(node, "v", {"dir/gone": None, "dir/none": b"z" * 70000, "dir/link": None})
            node.cli("volume", "bucket", "v", "--wait")
            for version, name in (("v", "newest"), ("v@release", "release")):
                node.cli("get", version, "/dir", f"{at}/{name}")
            node.stop()
            for key, body in cluster.bodies("v/"):
                os.makedirs(os.path.dirname(f"{at}/{key}"), exist_ok=True)
                with open(f"{at}/{key}", "wb") as file:
                    file.write(body)
            script = os.path.join(os.path.dirname(__file__), "extract_bucket.py")
            for name, tag in (("newest", ()), ("release", ("release",))):
                subprocess.run([sys.executable, script, f"{at}/v", f"{at}/{name}-extracted", *tag], check=True)
                self.assertEqual(os.listdir(f"{at}/{name}-extracted"), ["dir"])
                self.assertEqual(tree(f"{at}/{name}-extracted/dir"), tree(f"{at}/{name}"))
                self.assertEqual(buckets.read(f"{at}/{name}-extracted/dir/large"), LARGE)


if __name__ == "__main__":
    unittest.main()
