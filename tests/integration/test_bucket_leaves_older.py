"""Nodes of 0.5 read, collect, purge and recover objects that have leaf ids, and write objects without."""
# Labels: gate
import concurrent.futures
import contextlib
import os
import pathlib
import threading
import unittest

import buckets
import releases
import remora
from bucket_cluster import BucketCluster
from bucket_leaves import (MIB, OFFSETS, add_cache, download_leaves, file_data, index_of, leaf_ids, pages_of,
                           read_pages, store_only_in_bucket, upload)
from http_servers import Proxy
from metrics import metric

SHORT = ("--bucket-gc-grace", "8", "--bucket-url-lifetime", "6")
KEPT, GONE = file_data(1), file_data(2)


class UploadGate(Proxy):
    """Holds back the uploads of file data until it is opened."""

    def __init__(self, upstream):
        super().__init__(upstream)
        self.arrived, self.opened, self.stored = (threading.Event() for _ in range(3))

    def serve(self, handler):
        is_upload = handler.command == "PUT" and "/v/data/" in handler.path
        if is_upload:
            self.arrived.set()
            self.opened.wait(remora.READY_S)
        super().serve(handler)
        if is_upload:
            self.stored.set()


@releases.needs_0_5
class RollbackDuringUpload(unittest.TestCase):
    def test_the_writer_repeats_its_object_without_leaf_ids(self):
        data = KEPT[:5 * MIB]
        server = self.enterContext(buckets.server())
        gate = self.enterContext(UploadGate(server.url))
        cluster = self.enterContext(BucketCluster(1, server=server, endpoint=gate.url))
        cluster.create("v")
        voter, writer = cluster[1], add_cache(cluster)

        # The writer asks for the registration while the voter is down, so it cannot know of the rollback.
        put = self.enterContext(concurrent.futures.ThreadPoolExecutor()).submit(
            writer.cli, "put", "v", "-", "/f", input=data)
        self.assertTrue(gate.arrived.wait(remora.READY_S))
        self.assertEqual(voter.stop(), 0)
        gate.opened.set()
        self.assertTrue(gate.stored.wait(remora.READY_S))
        voter.program = releases.RELEASE_0_5
        voter.start().wait_cluster()
        put.result()

        self.assertEqual(sorted(index_of(body)[1] for _, body in cluster.bodies("v/data/")), [1, 3])
        self.assertGreater(metric(writer, "remora_bucket_sent_bytes_total"), 2 * len(data))
        store_only_in_bucket(cluster, writer, "v")
        self.assertTrue(voter.cli("cat", "v", "/f").stdout == data)


@releases.needs_0_5
class Older(unittest.TestCase):
    def setUp(self):
        self.server = self.enterContext(buckets.server())
        self.stack = self.enterContext(contextlib.ExitStack())
        self.cluster = self.stack.enter_context(BucketCluster(1, SHORT, self.server))
        self.cluster.create("v")

    def add_older_cache(self, name):
        node = self.cluster.add(name)
        node.program, node.environment = releases.RELEASE_0_5, self.server.cache_environment()
        node.start().wait_cluster()
        return node

    def versions(self):
        return {index_of(body)[1] for _, body in self.cluster.bodies("v/data/")}

    def has_trace(self, data):
        """Whether an object has bytes or leaf ids of that file."""
        marks = [mark for at in range(0, len(data), 4 * MIB)
                 for mark in (data[at:at + 32], leaf_ids(data[at:at + MIB])[:32])]
        return any(mark in body for _, body in self.cluster.bodies("v/") for mark in marks)

    def roll_back_with_two_files(self):
        """Returns the objects of the file that is to stay."""
        upload(self.cluster, "v", "/kept", KEPT)
        kept = self.cluster.objects("v/data/")
        upload(self.cluster, "v", "/gone", GONE)
        self.assertIn(3, self.versions())

        releases.restart(self.cluster[1], releases.RELEASE_0_5)
        return kept

    def assert_only_kept_file_is_left(self, kept):
        """Its objects must be the same ones, because repacking them would drop their leaf ids."""
        self.assertFalse(self.has_trace(GONE))
        self.assertEqual(self.cluster.objects("v/data/"), kept)
        self.cluster[1].cli("volume", "verify", "v")
        download_leaves(self.cluster, "v", "kept", pages_of(KEPT))

    def test_an_older_cache_reads_large_files_and_the_small_ones_beside_them(self):
        files = {f"{i:03}": os.urandom(5 * MIB if i == 50 else 20_000) for i in range(100)}
        tree = pathlib.Path(self.cluster.directory, "tree")
        tree.mkdir()
        for name, data in files.items():
            (tree / name).write_bytes(data)
        writer = add_cache(self.cluster)
        writer.cli("put", "v", str(tree), "/tree")
        store_only_in_bucket(self.cluster, writer, "v")

        # The older cache downloads small files together only if it can read the index of their object.
        indexes = [index_of(body) for _, body in self.cluster.bodies("v/data/")]
        self.assertEqual(sorted((index[1], len(index[2])) for index in indexes), [(1, 99), (3, 1)])

        copy = tree.with_name("copy")
        self.add_older_cache("older").cli("get", "v", "/tree", str(copy))
        self.assertTrue({path.name: path.read_bytes() for path in copy.iterdir()} == files)

    def test_objects_of_an_older_cache_are_read_in_chunks(self):
        older = self.add_older_cache("older")
        older.cli("put", "v", "-", "/old", input=KEPT)
        store_only_in_bucket(self.cluster, older, "v")

        self.assertEqual(self.versions(), {1})
        read_pages(add_cache(self.cluster), "v", "old", pages_of(KEPT), OFFSETS)

    def test_an_older_voter_gets_objects_without_leaf_ids(self):
        releases.restart(self.cluster[1], releases.RELEASE_0_5)
        upload(self.cluster, "v", "/f", KEPT)

        self.assertEqual(self.versions(), {1})
        read_pages(add_cache(self.cluster), "v", "f", pages_of(KEPT), OFFSETS)

    def test_a_cache_that_has_written_and_read_leaves_is_rolled_back(self):
        upload(self.cluster, "v", "/read", KEPT)
        cache = add_cache(self.cluster)
        read_pages(cache, "v", "read", pages_of(KEPT), OFFSETS)
        self.assertGreater(metric(cache, "remora_scattered_bytes_total"), 0)
        cache.cli("put", "v", "-", "/written", input=GONE)
        self.assertEqual(self.versions(), {3})

        for node in cache, self.cluster[1]:
            releases.restart(node, releases.RELEASE_0_5)
        releases.assert_files([cache, self.cluster[1]], "v", {"/read": KEPT, "/written": GONE})
        cache.cli("volume", "verify", "v")

    def test_garbage_collection_after_a_rollback(self):
        kept, voter = self.roll_back_with_two_files(), self.cluster[1]
        voter.cli("rm", "v", "/gone")
        voter.cli("volume", "gc", "--history", "v")

        def is_collected():
            voter.cli("volume", "gc", "v")
            return self.cluster.objects("v/data/").keys() <= kept.keys()

        remora.wait_for("the objects are deleted", is_collected, 120 * remora.SLOW)
        self.assert_only_kept_file_is_left(kept)

    def test_a_purge_after_a_rollback(self):
        kept, voter = self.roll_back_with_two_files(), self.cluster[1]
        voter.cli("purge", "v", "/gone", "--force", "--no-wait")

        remora.wait_for("the bucket is wiped", lambda: self.cluster.objects("v/data/").keys() <= kept.keys(),
                        120 * remora.SLOW)
        self.assert_only_kept_file_is_left(kept)

    def test_an_older_node_recovers_the_volume(self):
        upload(self.cluster, "v", "/f", KEPT)
        self.stack.close()

        heir = BucketCluster(1, server=self.server)
        heir[1].program = releases.RELEASE_0_5
        with heir:
            heir[1].cli("volume", "recover", "v", "--from", f"{self.server.root}/v", "--force")
            heir[1].cli("volume", "verify", "v")
            download_leaves(heir, "v", "f", pages_of(KEPT))
            self.assertTrue(heir[1].cli("cat", "v", "/f").stdout == KEPT)


if __name__ == "__main__":
    unittest.main(verbosity=2)
