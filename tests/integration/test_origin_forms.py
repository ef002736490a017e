"""What a URL can name beside a prefix or a repository: one object, a directory on the Hub, and a bucket there."""
import json
import os
import random
import unittest

from mounting import mounts
from origins import TOKEN, MemoryBucket, OriginCluster
from shared_mounts import at_once

MIB = 1 << 20
noise = random.Random(1).randbytes


class Case(unittest.TestCase):
    @classmethod
    def setUpClass(cls) -> None:
        cls.bucket = cls.enterClassContext(MemoryBucket())
        cls.cluster = cls.enterClassContext(OriginCluster(1, endpoint=cls.bucket.url))
        cls.node, cls.hub = cls.cluster[1], cls.cluster.hub

    def origins(self, part: str) -> list[str]:
        volumes = json.loads(self.node.cli("volume", "list", "--json").stdout)["volumes"]
        urls = [volume["origin"]["object"] or volume["origin"]["url"] for volume in volumes if volume["origin"]]
        return sorted(url for url in urls if part in url)


class Forms(Case):
    def test_single_objects_get_volumes_of_their_own(self) -> None:
        self.bucket.objects.update({"single/d/x": b"1", "single/d/y": b"2", "single/other": b"3"})
        self.hub.publish("o/single", {"config.json": b"{}", "d/x": b"1"})
        self.assertEqual(self.node.cli("cat", "s3://bucket/single/d/x", "s3://bucket/single/d/y").stdout, b"12")
        self.assertEqual(self.node.cli("cat", "hf://o/single/d/x").stdout, b"1")
        self.assertEqual(self.origins("single"), ["hf://o/single@main/d/x", "s3://bucket/single/d/x", "s3://bucket/single/d/y"])
        self.assertEqual(self.node.cli("cat", "hf://o/single/config.json").stdout, b"{}")

    def test_commands_that_start_together_read_one_object(self) -> None:
        self.bucket.objects["together/x"] = b"1"
        self.assertEqual(at_once(lambda _: self.node.cli("cat", "s3://bucket/together/x").stdout, range(4)), [b"1"] * 4)
        self.assertEqual(self.origins("together"), ["s3://bucket/together/x"])

    def test_objects_of_two_volumes_are_read_by_one_command(self) -> None:
        self.bucket.objects.update({"apart/a/x": b"1", "apart/b/x": b"2"})
        self.node.cli("ls", "s3://bucket/apart/a")
        self.assertEqual(self.node.cli("cat", *(f"s3://bucket/apart/{name}/x" for name in "aaba")).stdout, b"1121")

    @mounts
    def test_an_object_within_a_volume_is_not_mounted(self) -> None:
        self.bucket.objects["within/x"] = b"1"
        self.node.cli("ls", "s3://bucket/within")
        error = self.node.cli("mount", "s3://bucket/within/x", f"{self.node.data}.top", check=1).stderr
        self.assertRegex(error, b"s3://bucket/within/x: .*not a single object; mount its directory")

    def test_a_misspelled_object_gets_no_volume(self) -> None:
        self.bucket.objects["spelling/xy"] = b"1"
        self.assertIn(b"check its spelling", self.node.cli("cat", "s3://bucket/spelling/x", check=1).stderr)
        self.assertEqual(self.origins("spelling"), [])

    def test_a_prefix_is_no_object_and_ends_with_its_last_key(self) -> None:
        self.bucket.objects["emptied/x"] = b"1"
        self.assertIn(b"is a directory", self.node.cli("cat", "s3://bucket/emptied", check=2).stderr)

        del self.bucket.objects["emptied/x"]
        for words in ("ls",), ("get", f"{self.node.data}.copy"):
            result = self.node.cli(words[0], "s3://bucket/emptied", *words[1:], check=1)
            self.assertIn(b"contains no files", result.stderr)

    def test_a_mistyped_prefix_gets_only_advice_that_fits_a_url(self) -> None:
        error = self.node.cli("ls", "s3://bucket/mistyped", check=1).stderr.decode()
        self.assertIn("check its spelling", error)
        self.assertNotIn("--refresh", error)

    def test_a_missing_branch_is_not_blamed_on_the_token(self) -> None:
        self.hub.publish("o/branches", {"a": b"1"}, branch="feature/x")
        error = self.node.cli("cat", "hf://o/branches@feature/x/a", check=1).stderr
        self.assertIn(b"%2F", error)
        self.assertNotIn(b"HF_TOKEN", error)
        self.assertEqual(self.node.cli("cat", "hf://o/branches@feature%2Fx/a").stdout, b"1")

    def test_a_directory_of_a_repository_is_listed_alone(self) -> None:
        self.hub.publish("datasets/o/parts", {"a": b"root", "sample/a": b"part", "sample/d/b.bin": b"2", "sample2/c": b"3"})
        url = "hf://datasets/o/parts/sample"
        self.assertEqual(self.node.cli("ls", url).stdout, b"a\nd\n")
        self.assertEqual(self.node.cli("cat", f"{url}/a", f"{url}/d/b.bin").stdout, b"part2")
        trees = [request.target for request in self.hub.requests if "/parts/tree/" in request.target]
        self.assertEqual([target.rpartition("/")[2] for target in trees], ["sample?recursive=true"])

        self.hub.publish("datasets/o/parts", {"sample/a": b"next"})
        self.assertEqual(self.node.cli("cat", f"{url}/a").stdout, b"next")

    def test_a_bucket_on_the_hub_is_read_at_the_listed_version(self) -> None:
        files = {"d/large": noise(9 * MIB), "d/e f/small": b"1", "d/changed": b"old", "d2/sibling": b"2"}
        self.hub.fill_bucket("ann/data", files, private=True, tokens=(TOKEN,))
        self.cluster.create("hub-bucket", url="hf://buckets/ann/data/d")
        self.hub.fill_bucket("ann/data", {**files, "d/changed": b"new"})

        self.assertEqual(self.node.cli("ls", "hub-bucket").stdout, b"changed\ne f\nlarge\n")
        self.assertTrue(self.node.cli("cat", "hub-bucket", "large", "e f/small").stdout == files["d/large"] + b"1")
        self.assertIn(b"was changed", self.node.cli("cat", "hub-bucket", "changed", check=1).stderr)
        self.assertIn(b"the bucket does not exist", self.node.cli("ls", "hf://buckets/ann/missing", check=1).stderr)

    def test_a_type_without_a_source_of_its_own_is_imported(self) -> None:
        files = {"d/large": noise(9 * MIB), "d/e/small": b"1", "d/empty": b"", "d2": b"2"}
        self.hub.fill_bucket("ann/imported", files)
        self.node.cli("volume", "create", "copy")
        for words in ("hf://buckets/ann/imported/d", "/d"), ("hf://buckets/ann/imported/d2",):
            self.node.cli("import", "copy", *words, env={**os.environ, **self.cluster.environment()})

        self.assertTrue(self.node.cli("cat", "copy", *files).stdout == b"".join(files.values()))
        self.assertEqual(sum("imported/resolve/d%2Flarge" in request.target for request in self.hub.requests), 1)

    def test_unsupported_names_of_buckets_are_explained(self) -> None:
        for url, cause in ("s3://arn:aws:s3:us-east-1:123456789012:accesspoint/point/p", b"alias"), ("s3://tenant:bucket/p", b"Ceph"):
            for words in ("ls", url), ("run", "-v", f"{url}:/m:ro", "true"), ("import", "v", url):
                self.assertIn(cause, self.node.cli(*words, check=2, env=self.cluster.environment()).stderr)


if __name__ == "__main__":
    unittest.main()
