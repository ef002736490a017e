"""The versions of an origin volume: tags, followers, purges, and interrupted refreshes."""
import concurrent.futures
import json
import os
import unittest
from unittest import mock

import remora
from origin_case import MIB, Case, needs_fuse, noise, refusal


class Versions(Case):
    @classmethod
    def setUpClass(cls):
        super().setUpClass()
        cls.cache = cls.cluster.add_cache("c1")

    def follow(self):
        at = os.path.join(self.cluster.directory, self.volume)
        os.mkdir(at)
        self.cache.cli("mount", self.volume, at, "--follow")
        self.addCleanup(self.cache.cli, "umount", at)
        return at

    def names(self, node, suffix=""):
        return node.cli("ls", self.volume + suffix).stdout.decode().split()

    def test_tags_keep_listings_and_a_purge_erases_them(self):
        self.create(kept=b"1", changed=b"2", empty=b"")
        with self.voter.api() as api:
            info = api.call("volume.info", name=self.volume)
        self.assertEqual((info["files"], info["inodes"], info["size"]), (3, 3, 2))
        self.voter.cli("tag", self.volume, "t")
        self.voter.cli("pin", f"{self.volume}@t", "changed", "--wait")
        self.put({"changed": b"3"})
        self.cluster.refresh(self.volume)
        self.voter.cli("evict", self.volume)
        self.assertEqual(self.cache.cli("cat", f"{self.volume}@t", "changed").stdout, b"2")
        self.assertEqual(self.cache.cli("cat", f"{self.volume}@t", "kept").stdout, b"1")
        self.check(self.cache, {"changed": b"3"})
        self.cache.cli("tag", self.volume, "u")
        self.voter.cli("purge", self.volume, "changed", "--force")
        for suffix in ("", "@t", "@u"):
            self.assertEqual(self.names(self.cache, suffix), ["empty", "kept"])
        self.cache.cli("tag", self.volume, "t", "--delete")
        self.assertEqual(self.cluster.refresh(self.volume)["added"], 1)
        self.check(self.cache, {"changed": b"3"})

    def test_a_voter_warms_and_evicts(self):
        files = self.create(large=noise(2 * MIB), small=b"1")
        self.assertEqual(self.copies(files), 0)
        self.voter.cli("warm", self.volume, "--wait")
        self.assertEqual(self.copies(files), 1)
        remora.wait_for("the eviction", lambda: json.loads(self.voter.cli("evict", self.volume, "--json").stdout)["bytes"] >= 2 * MIB)
        self.check(self.voter, files)
        self.assertGreater(self.copies(files), 1.9)

    @needs_fuse
    def test_a_follower_shows_each_refresh_but_not_the_attribute(self):
        self.create(a=b"1")
        at = self.follow()
        self.assertEqual(os.listxattr(f"{at}/a"), [])
        self.assertRaises(OSError, os.getxattr, f"{at}/a", "remora.origin")
        self.assertNotIn(b"remora.origin", self.cache.cli("stat", self.volume, "a", "--json").stdout)
        self.put({"b": b"2"})
        self.cluster.refresh(self.volume)
        remora.wait_for("the refresh", lambda: sorted(os.listdir(at)) == ["a", "b"])

    @needs_fuse
    @remora.full("a refresh of several commits has over 100 MB of metadata")
    def test_nothing_shows_an_interrupted_refresh(self):
        self.create(a=b"1")
        at, before = self.follow(), dict(self.bucket.objects)
        with self.voter.api() as api:
            cursor = api.call("volume.watch", name=self.volume)["cursor"]
        self.put({("d" * 250 + "/") * 4 + str(i): b"1" for i in range(70000)})
        keys = sorted(key for key in self.bucket.objects if key.startswith(self.volume))

        def list_page(query):
            first = int(query.get("continuation-token", 0))
            rows = "".join(f"<Contents><Key>{key}</Key><Size>1</Size><ETag>{self.bucket.objects[key][1]}</ETag></Contents>" for key in keys[first:first + 1000])
            end = f"<IsTruncated>{str(first + 1000 < len(keys)).lower()}</IsTruncated><NextContinuationToken>{first + 1000}</NextContinuationToken>"
            return 200, {}, f"<ListBucketResult>{rows}{end}</ListBucketResult>".encode()

        with mock.patch.object(self.bucket, "list", list_page), concurrent.futures.ThreadPoolExecutor(1) as pool, self.voter.api() as api:
            pool.submit(self.voter.cli, "refresh", self.volume, check=None)
            remora.wait_for("a part", lambda: api.call("volume.info", name=self.volume)["files"] > 1, 300)
            self.voter.kill()
        with mock.patch.object(self.bucket, "list", lambda query: refusal(403, "AccessDenied")):
            self.voter.start().wait_cluster()
            self.voter.cli("tag", self.volume, "t")
            self.assertEqual(self.names(self.voter), ["a"])
            self.assertEqual(self.names(self.voter, "@t"), ["a"])
            with self.voter.api() as api:
                self.assertEqual(api.call("volume.watch", name=self.volume, cursor=cursor, wait_ms=0)["changes"], [])
            self.cache.cli("log", self.volume)
            self.cache.cli("reload", at, "--local", check=None)  # It fails if the cache has taken an image.
            self.assertEqual(os.listdir(at), ["a"])
        self.bucket.objects = before
        self.put({"b": b"2"})
        self.cluster.refresh(self.volume)
        remora.wait_for("the refresh", lambda: sorted(os.listdir(at)) == ["a", "b"], 300)


if __name__ == "__main__":
    unittest.main()
