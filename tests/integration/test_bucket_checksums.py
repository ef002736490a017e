"""Which checksums an upload carries (node/src/backends/bucket/checksums.h)."""
import glob
import os
import threading
import unittest
from typing import Any

import buckets
import remora
from bucket_cluster import BucketCluster
from http_servers import Mock, Proxy, Request
from mounting import FUSE, mounted
from order_shells import DIGEST, MIB, PRESIGN_PUT, PUT, Shell, WithShells, presigned

LARGE_MIB = 8  # An upload of this size starts the trial.
BOTH = {"md5", "sha256"}
CRC_HEADER = "x-amz-checksum-crc32c"
NO_DIGEST = bytes(48)


def checksums(request: Request) -> set[str]:
    headers = request.headers
    signs_body = headers["x-amz-content-sha256"] not in (None, "UNSIGNED-PAYLOAD")
    carried = {"crc32c": CRC_HEADER in headers, "md5": "content-md5" in headers,
               "sha256": signs_body or "x-amz-checksum-sha256" in headers}
    return {name for name, is_carried in carried.items() if is_carried}


def is_trial(request: Request) -> bool:
    return ".remora-check-" in request.target


def uploads(server: Mock | Proxy) -> list[Request]:
    return [request for request in server.requests if request.method == "PUT" and not is_trial(request)]


def refusal(status: int, code: str) -> tuple[int, dict[str, str], bytes]:
    return status, {}, f"<Error><Code>{code}</Code></Error>".encode()


class Mocks(WithShells, unittest.TestCase):
    """The server returns the CRC of a request, whether or not it has verified it."""

    def setUp(self) -> None:
        super().setUp()
        self.verified = {"crc32c", *BOTH}
        self.responses: dict[str, Any] = {}  # to all requests with only that checksum
        self.mock = self.enterContext(Mock(self.respond))
        self.data = os.urandom(MIB)
        self.voter = self.node("voter")

    def respond(self, request: Request) -> Any:
        if request.method != "PUT":
            return 200, {}, b"<ListBucketResult><IsTruncated>false</IsTruncated></ListBucketResult>"
        for name, response in self.responses.items():
            if checksums(request) == {name}:
                return response
        if is_trial(request) and checksums(request) & self.verified:
            return refusal(400, "BadDigest")
        return 200, {"ETag": "e", CRC_HEADER: request.headers.get(CRC_HEADER, "")}, b""

    def node(self, name: str, endpoint: str | None = None, **variables: str | None) -> Shell:
        shell = self.start(name, buckets.environment(endpoint or self.mock.url, **variables))
        self.extents = shell.pack([self.data])[0]
        return shell

    def put(self, writer: Shell, mib: int = 1, code: str = "OK", signer: Shell | None = None) -> set[str]:
        """Gives the orders that the core would give, and returns the checksums of the last upload."""
        fields = {"extents": self.extents * mib}
        if writer is not self.voter:
            self.digest = writer(DIGEST, **fields)
            grant = (signer or self.voter)(PRESIGN_PUT, "data/1", size=mib * MIB, digest=self.digest)
            fields |= {"digest": self.digest, "url": presigned(grant)[0]}

        writer(PUT, "data/1", code, **fields)
        return checksums(uploads(self.mock)[-1])

    def settle_on(self, writer: Shell, checksum: str) -> None:
        self.put(writer, LARGE_MIB)
        remora.wait_for("the end of the trial", lambda: self.put(writer) != BOTH)
        self.assertEqual(self.put(writer), {checksum})

    def trial(self) -> list[str]:
        return [request.method for request in self.mock.requests if is_trial(request)]

    def test_file_data_gets_a_proven_crc_and_metadata_keeps_its_hashes(self) -> None:
        self.assertEqual(self.put(self.voter, LARGE_MIB - 1), BOTH)
        self.assertEqual(self.trial(), [])

        self.settle_on(self.voter, "crc32c")
        self.assertEqual(self.trial(), ["PUT"])
        self.assertEqual(self.voter.counters["errors"], 0)

        self.voter(PUT, "point", bytes=b"metadata")
        self.assertEqual(checksums(uploads(self.mock)[-1]), BOTH)

    def test_a_checksum_that_the_server_ignores_is_not_used(self) -> None:
        self.verified = {"md5"}
        self.settle_on(self.voter, "md5")
        self.assertEqual(self.trial(), ["PUT", "PUT", "PUT", "DELETE"])

    def test_a_refused_header_is_no_proof(self) -> None:
        self.responses["crc32c"] = refusal(400, "InvalidRequest")
        self.settle_on(self.voter, "sha256")

    def test_without_a_proof_both_hashes_stay(self) -> None:
        self.verified = set()
        self.put(self.voter, LARGE_MIB)
        remora.wait_for("the end of the trial", lambda: self.put(self.voter) and "DELETE" in self.trial())

        self.assertEqual(self.put(self.voter, LARGE_MIB), BOTH)
        self.assertEqual(self.trial(), ["PUT", "PUT", "PUT", "DELETE"])

    def test_an_unanswered_trial_holds_up_neither_uploads_nor_the_stop(self) -> None:
        self.responses["crc32c"] = None
        self.assertEqual(self.put(self.voter, LARGE_MIB), BOTH)

    def test_an_upload_is_repeated_if_the_server_stops_confirming_the_crc(self) -> None:
        self.settle_on(self.voter, "crc32c")
        self.responses["crc32c"] = 200, {"ETag": "e"}, b""

        self.put(self.voter, code="MISMATCH")
        self.assertEqual(self.put(self.voter), BOTH)

    def test_a_server_that_begins_to_fail_on_the_crc_gets_both_hashes(self) -> None:
        self.settle_on(self.voter, "crc32c")
        self.responses["crc32c"] = refusal(500, "InternalError")

        self.put(self.voter, code="UNAVAILABLE")
        self.assertEqual(self.put(self.voter), BOTH)

    def test_a_cache_with_the_same_key_signs_for_itself_until_it_is_denied(self) -> None:
        cache = self.node("cache")
        self.settle_on(cache, "crc32c")
        self.assertEqual(self.digest, NO_DIGEST)
        self.assertNotIn("X-Amz-Signature", uploads(self.mock)[-1].target)

        self.responses["crc32c"] = refusal(403, "AccessDenied")
        self.put(cache, code="MISMATCH")
        self.assertEqual(self.put(cache), BOTH)
        self.assertIn("X-Amz-Signature", uploads(self.mock)[-1].target)

    def test_a_url_of_another_key_makes_a_cache_return_to_urls(self) -> None:
        cache = self.node("cache")
        self.settle_on(cache, "crc32c")

        self.put(cache, code="MISMATCH", signer=self.node("other", AWS_ACCESS_KEY_ID="other"))
        self.assertEqual(self.put(cache), BOTH)

    def test_a_cache_with_other_settings_signs_nothing(self) -> None:
        elsewhere = self.enterContext(Mock(self.respond))
        caches = [self.node("keyless", AWS_ACCESS_KEY_ID=None, AWS_SECRET_ACCESS_KEY=None),
                  self.node("key", AWS_ACCESS_KEY_ID=buckets.KEY_ID[:-1]),
                  self.node("encryption", AWS_SERVER_SIDE_ENCRYPTION="AES256"),
                  self.node("server", elsewhere.url)]

        for cache in caches:
            self.assertEqual(self.put(cache, LARGE_MIB), BOTH)
        self.assertEqual(self.trial(), [])
        self.assertEqual(elsewhere.requests, [])


class Minio(WithShells, unittest.TestCase):
    SERVER: type[buckets.Server] = buckets.Minio

    def test_the_proven_checksum_stops_an_upload_that_is_damaged_in_transit(self) -> None:
        server = self.enterContext(self.SERVER())
        proxy = self.enterContext(Proxy(server.url))
        voter = self.start("voter", server.environment(proxy.url))
        data = os.urandom(MIB - 3)
        extents = voter.pack([data])[0]

        def sends_one_checksum() -> bool:
            voter(PUT, "small", extents=extents)
            return len(checksums(uploads(proxy)[-1])) == 1

        voter(PUT, "large", extents=extents * (LARGE_MIB + 1))
        remora.wait_for("the end of the trial", sends_one_checksum)

        proxy.inject("PUT", "wrong_request")
        self.assertTrue(sends_one_checksum())
        stored = server.s3.get_object(Bucket="bucket", Key=f"{self.prefix}/small")["Body"].read()
        self.assertTrue(stored == data)
        self.assertEqual(len(server.s3.list_objects_v2(Bucket="bucket")["Contents"]), 2)


@remora.full("another server")
class SeaweedFs(Minio):
    SERVER = buckets.SeaweedFs


@remora.full("another server")
class Garage(Minio):
    SERVER = buckets.Garage


class Nodes(unittest.TestCase):
    def test_other_nodes_read_what_a_cache_has_signed_itself(self) -> None:
        key = f"{self.enterContext(remora.scratch())}/key"
        remora.run("keygen", "--encryption", key, check=True)
        server = self.enterContext(buckets.Minio())
        proxy = self.enterContext(Proxy(server.url))
        cluster = self.enterContext(BucketCluster(1, ["--bucket-key", key], server, proxy.url))
        writer = cluster.add_cache("writer", has_credentials=True)
        files = {}

        def puts_with_crc(volume: str) -> bool:
            files[volume] = os.urandom((LARGE_MIB + 1) * MIB)
            proxy.requests.clear()
            writer.cli("put", "-f", volume, "-", "f", input=files[volume])
            return any(checksums(request) == {"crc32c"} for request in uploads(proxy))

        cluster.create("plain")
        cluster.create("encrypted", "--encrypt")
        remora.wait_for("an upload with the CRC", lambda: puts_with_crc("plain"))
        remora.wait_for("an encrypted upload with the CRC", lambda: puts_with_crc("encrypted"))
        writer.kill()

        reader = cluster.add_cache("reader")
        self.assertTrue({volume: reader.cli("cat", volume, "f").stdout for volume in files} == files)


class GatedProxy(Proxy):
    """While the gate is shut, it reads no object of a volume."""

    def __init__(self, upstream: str) -> None:
        super().__init__(upstream)
        self.gate, self.has_waiter = threading.Event(), threading.Event()
        self.gate.set()

    def serve(self, handler: Any) -> None:
        if handler.command == "PUT" and "/data/" in handler.path and not self.gate.is_set():
            self.has_waiter.set()
            self.gate.wait()
        super().serve(handler)


@unittest.skipUnless(FUSE, "needs FUSE")
class KeptCrcs(unittest.TestCase):
    """The store computes the CRCs of a mount's chunks together with their ids."""

    def setUp(self) -> None:
        server = self.enterContext(buckets.Minio())
        self.proxy = self.enterContext(GatedProxy(server.url))
        self.cluster = self.enterContext(BucketCluster(1, [], server, self.proxy.url))
        self.writer = self.cluster.add_cache("writer", has_credentials=True)
        self.cluster.create("v")

        def puts_with_crc() -> bool:
            self.writer.cli("put", "-f", "v", "-", "first", input=os.urandom((LARGE_MIB + 1) * MIB))
            return any(checksums(request) == {"crc32c"} for request in uploads(self.proxy))

        remora.wait_for("an upload with the CRC", puts_with_crc)
        self.top = self.enterContext(mounted(self.writer, "v"))
        self.writer.cli("hold", self.top)
        self.addCleanup(self.proxy.gate.set)

    def bytes_read(self) -> int:
        with open(f"/proc/{self.writer.process.pid}/io") as counters:
            return int(counters.readline().removeprefix("rchar:"))

    def stored(self) -> int:
        return sum(self.cluster.objects("v/data/").values())

    def test_an_upload_reads_a_chunk_only_to_send_it(self) -> None:
        data = os.urandom(2 * LARGE_MIB * MIB)
        stored, bytes_read = self.stored(), self.bytes_read()
        with open(f"{self.top}/f", "wb") as file:
            file.write(data)
            remora.wait_for("the early upload", lambda: self.stored() >= stored + len(data))

        # The node reads the request from FUSE, and its file once for the ids and once for the socket.
        # After a wrong CRC, it would send the data again.
        self.assertLess(self.bytes_read() - bytes_read, 3.5 * len(data))

        self.writer.cli("commit", self.top)
        self.assertTrue(self.cluster.add_cache("reader").cli("cat", "v", "f").stdout == data)

    @remora.full("The upload and the commit each keep trying for a while.")
    def test_a_chunk_that_the_disk_damages_after_its_hashing_is_never_stored(self) -> None:
        damage = b"damaged by the disk"
        self.proxy.gate.clear()
        with open(f"{self.top}/f", "wb") as file:
            file.write(os.urandom(LARGE_MIB * MIB))
        remora.wait_for("the early upload", self.proxy.has_waiter.is_set)

        # The sockets' buffers are too small for the node to have read this far.
        [draft] = [path for path in glob.glob(f"{self.writer.data}/contents/draft/*") if os.path.getsize(path) == LARGE_MIB * MIB]
        with open(draft, "r+b") as file:
            os.pwrite(file.fileno(), damage, LARGE_MIB * MIB - len(damage))
        self.proxy.gate.set()

        self.assertNotEqual(self.writer.cli("commit", self.top, check=None).returncode, 0)
        self.assertFalse(any(damage in body for _, body in self.cluster.bodies("v/data/")))

        # The node has not blamed the server for it.
        self.proxy.requests.clear()
        self.writer.cli("put", "v", "-", "next", input=os.urandom((LARGE_MIB + 1) * MIB))
        self.assertEqual({name for request in uploads(self.proxy) if "/data/" in request.target for name in checksums(request)}, {"crc32c"})


if __name__ == "__main__":
    unittest.main(verbosity=2)
