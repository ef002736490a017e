"""A scattered read from a volume's own bucket downloads one leaf of 64 KiB, and verifies it."""
# Labels: profiles clouds
import json
import os
import pathlib
import unittest

import remora
from bucket_cluster import BucketCluster
from bucket_leaves import (LEAF, MIB, OFFSETS, PAGE, SIZE, add_cache, download_leaves, file_data, index_of,
                           leaf_ids, pages_of, read_pages, store_only_in_bucket, upload)

DATA = file_data(1)
IDS_MAX = LEAF  # what the chunk ids and the heads of all objects of DATA may take


class Leaves(unittest.TestCase):
    @classmethod
    def setUpClass(cls):
        cls.key = os.path.join(cls.enterClassContext(remora.scratch()), "bucket.key")
        remora.run("keygen", "--encryption", cls.key, check=True)
        cls.cluster = cls.enterClassContext(BucketCluster(1, ["--bucket-key", cls.key]))

    def damage(self, volume, find):
        """Flips a bit of the first occurrence of those bytes."""
        key, body = next((key, body) for key, body in self.cluster.bodies(f"{volume}/data/") if find in body)
        at = body.index(find)
        damaged = body[:at] + bytes([body[at] ^ 1]) + body[at + 1:]
        self.cluster.server.s3.put_object(Bucket="bucket", Key=key, Body=damaged)

    def assert_all_chunks_have_leaf_ids(self, volume):
        heads = b""
        for _, body in self.cluster.bodies(f"{volume}/data/"):
            _, version, _, *head_size = index_of(body)
            heads += body[:head_size[0]] if version == 3 else b""
        for at in range(0, SIZE, MIB):
            self.assertTrue(leaf_ids(DATA[at:at + MIB]) in heads, at)

    def test_caches_with_and_without_credentials_download_one_leaf_for_each_read(self):
        self.cluster.create("plain")
        upload(self.cluster, "plain", "/f", DATA)

        self.assert_all_chunks_have_leaf_ids("plain")
        for has_credentials in False, True:
            received = download_leaves(self.cluster, "plain", "f", pages_of(DATA), OFFSETS, has_credentials)
            self.assertLess(received, len(OFFSETS) * LEAF + IDS_MAX)

    def test_an_encrypted_bucket_sends_one_segment_for_each_leaf(self):
        self.cluster.create("secret", "--encrypt")
        upload(self.cluster, "secret", "/f", DATA)

        # The head of each object is one more segment, and so are the chunk ids.
        objects = len(self.cluster.objects("secret/data/"))
        received = download_leaves(self.cluster, "secret", "f", pages_of(DATA))
        self.assertLess(received, (len(OFFSETS) + objects + 1) * (LEAF + 100))

    def test_further_files_of_an_encrypted_object_cost_at_most_two_segments_for_each_leaf(self):
        files = {f"{i}": DATA[i * 5 * MIB:(i + 1) * 5 * MIB - 1000] for i in range(2)}
        tree = pathlib.Path(self.cluster.directory, "shards")
        tree.mkdir()
        for name, data in files.items():
            (tree / name).write_bytes(data)
        self.cluster.create("shards", "--encrypt")
        writer = add_cache(self.cluster)
        writer.cli("put", "shards", str(tree), "/d")
        store_only_in_bucket(self.cluster, writer, "shards")

        # Each reader also needs a segment for the head, and up to two for the chunk ids.
        offsets = [2 * MIB + 5 * LEAF, 9 * LEAF, MIB + 3 * LEAF + PAGE]
        segments = sorted(download_leaves(self.cluster, "shards", f"d/{name}", pages_of(data), offsets) // LEAF
                          for name, data in files.items())
        self.assertLessEqual(segments[0], len(offsets) + 3)
        self.assertGreaterEqual(segments[1], 2 * len(offsets), "no file lies behind another one")
        self.assertLessEqual(segments[1], 2 * len(offsets) + 3)

    def test_a_voter_adds_leaf_ids_to_data_that_it_has_not_written(self):
        self.cluster[1].cli("volume", "create", "later")
        writer = add_cache(self.cluster)
        writer.cli("put", "later", "-", "/f", input=DATA)
        self.cluster[1].cli("volume", "bucket", "later", f"{self.cluster.server.root}/later", "--wait")
        store_only_in_bucket(self.cluster, writer, "later")

        self.assert_all_chunks_have_leaf_ids("later")
        download_leaves(self.cluster, "later", "f", pages_of(DATA))

    def test_a_sparse_file_of_several_gibibytes(self):
        starts = [(1 << 30) + 7 * MIB, 3 * MIB, (2 << 30) + 500 * MIB]
        self.cluster.create("sparse")
        with open(os.path.join(self.cluster.directory, "sparse"), "w+b") as file:
            file.truncate(3 << 30)
            for i, start in enumerate(starts):
                os.pwrite(file.fileno(), DATA[i * MIB:(i + 1) * MIB], start)
            writer = add_cache(self.cluster)
            writer.cli("put", "sparse", file.name, "/f")
            store_only_in_bucket(self.cluster, writer, "sparse")

            def expected(offset):
                return os.pread(file.fileno(), PAGE, offset)

            download_leaves(self.cluster, "sparse", "f", expected, [start + 3 * LEAF for start in starts])
            read_pages(add_cache(self.cluster), "sparse", "f", expected, [100 * MIB + LEAF, starts[0] + LEAF])

    def test_a_cache_that_reads_only_a_tag_needs_no_more_of_the_catalog_than_locations(self):
        self.cluster.create("tagged")
        tree = pathlib.Path(self.cluster.directory, "tree")
        tree.mkdir()
        for i in range(2100):  # A cache fetches all metadata of a smaller volume.
            (tree / str(i)).touch()
        self.cluster[1].cli("put", "tagged", str(tree), "/tree")
        upload(self.cluster, "tagged", "/f", DATA)
        self.cluster[1].cli("tag", "tagged", "t")

        # The first read fetches a chunk, and with it the file's locations.
        download_leaves(self.cluster, "tagged@t", "f", pages_of(DATA), chunk_reads=1)

    def test_verify_replaces_an_object_with_damaged_leaf_ids(self):
        data = file_data(3)[:5 * MIB]
        self.cluster.create("checked")
        upload(self.cluster, "checked", "/f", data)

        def count_bad_objects():
            return json.loads(self.cluster[1].cli("volume", "verify", "checked", "--json").stdout)["bucket"]["bad_objects"]

        self.assertEqual(count_bad_objects(), 0)
        self.damage("checked", leaf_ids(data[2 * MIB:3 * MIB]))
        self.assertEqual(count_bad_objects(), 1)
        self.assertEqual(count_bad_objects(), 0)

        store_only_in_bucket(self.cluster, add_cache(self.cluster), "checked")
        download_leaves(self.cluster, "checked", "f", pages_of(data), [2 * MIB + 5 * LEAF])

    def test_damage_never_gives_wrong_bytes(self):
        data, (with_bad_ids, with_bad_leaf) = file_data(2), OFFSETS[:2]
        self.cluster.create("damaged")
        upload(self.cluster, "damaged", "/f", data)
        chunk_start = with_bad_ids // MIB * MIB
        self.damage("damaged", leaf_ids(data[chunk_start:chunk_start + MIB]))
        self.damage("damaged", data[with_bad_leaf:with_bad_leaf + 32])

        reader = add_cache(self.cluster)
        read_pages(reader, "damaged", "f", pages_of(data), [with_bad_ids])
        with self.assertRaises(remora.ApiError):
            read_pages(reader, "damaged", "f", pages_of(data), [with_bad_leaf])


if __name__ == "__main__":
    unittest.main(verbosity=2)
