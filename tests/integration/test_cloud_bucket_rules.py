"""What differs between S3 and the buckets of Google Cloud and Azure: who may do what, checksums, listings, exports and errors."""
# Labels: gate mounts-nothing
import base64
import contextlib
import datetime
import http.client
import json
import os
import tempfile
import unittest
import urllib.parse

import azure_cloud
import buckets
import cloud_buckets
import clouds
import google_cloud
import google_writes
import http_servers
import remora
from bucket_cluster import BucketCluster

DATA = os.urandom(3_000_000)
SMALL = ("--bucket-direct-size", "64K", "--bucket-object-size", "1M")

GOOGLE_UPLOADS = """
import io, os, tempfile
from google.api_core import exceptions
from google.cloud import storage
from google.cloud.storage import transfer_manager
import requests

bucket = storage.Client("project").bucket("bucket")
bucket.blob("chunks", chunk_size=1 << 18).upload_from_file(io.BytesIO(b"c" * 600_000), checksum="crc32c")
session = bucket.blob("session").create_resumable_upload_session(size=3, if_generation_match=0)
with tempfile.NamedTemporaryFile() as file:
    file.write(b"p" * 2500)
    file.flush()
    transfer_manager.upload_chunks_concurrently(file.name, bucket.blob("parts"), chunk_size=1000, worker_type="thread")
result = requests.put(session, b"abc").status_code
"""


def status_of(method, url, body):
    """A server that refuses a request may answer and close the connection before it has read the body."""
    parts = urllib.parse.urlsplit(url)

    with contextlib.closing(http.client.HTTPConnection(parts.netloc)) as connection:
        with contextlib.suppress(BrokenPipeError, ConnectionResetError):
            connection.request(method, f"{parts.path}?{parts.query}", body, {"x-ms-blob-type": "BlockBlob"})
        return connection.getresponse().status


def check_bucket(server, **variables):
    """The exit code of `remora bucket check`, the status of each probe, and its messages."""
    result = remora.run("bucket", "check", f"{server.root}/checked", "--json", env=server.environment(**variables))
    assert clouds.SECRET.encode() not in result.stdout + result.stderr and b"sig=" not in result.stdout + result.stderr
    probes = {probe["name"]: probe["status"] for probe in json.loads(result.stdout)["probes"]}
    return result.returncode, probes, result.stderr.decode()


class Rules:
    """The cases for both clouds."""

    def setUp(self):
        self.server = self.enterContext(self.SERVER())
        self.proxy = self.enterContext(http_servers.Proxy(self.server.url))

    def cluster(self, **options):
        return self.enterContext(BucketCluster(1, SMALL, self.server, **options))

    def uploads(self):
        """The requests with file data that have passed the proxy."""
        return [request for request in self.proxy.requests
                if request.method == "PUT" and "v/data/" in urllib.parse.unquote(request.target)]

    def test_a_damaged_upload_is_refused_and_repeated(self):
        cluster = self.cluster(endpoint=self.proxy.url)
        cluster.create("v")
        for writer in cluster[1], cluster.add_cache("cache", *SMALL):
            self.proxy.inject("PUT", "wrong_request", "cut_request", "503", "cut_response")
            writer.cli("put", "v", "-", writer.name, input=os.urandom(len(DATA)))
            self.assertFalse(self.proxy.faults["PUT"])
        cluster[1].cli("volume", "bucket", "v", "--wait")
        self.assertTrue(all(request.headers["Content-MD5"] or request.headers["x-goog-hash"] for request in self.uploads()))

        for node in cluster.nodes:
            node.kill()
        heir = self.cluster()[1]
        heir.cli("volume", "recover", "v", "--from", f"{self.server.root}/v", "--force")
        heir.cli("volume", "verify", "v")

    def test_the_url_of_an_upload_can_neither_replace_nor_delete(self):
        cluster = self.cluster(endpoint=self.proxy.url)
        cluster.create("v")
        cluster.add_cache("cache", *SMALL).cli("put", "v", "-", "a", input=DATA)
        before = dict(cluster.bodies("v/data/"))

        self.assertTrue(self.uploads())
        for upload in self.uploads():
            self.assertIsNone(upload.headers["Authorization"])
            status_of("PUT", self.server.url + upload.target, bytes(int(upload.headers["Content-Length"])))
            status_of("DELETE", self.server.url + upload.target, None)
        self.assertTrue(dict(cluster.bodies("v/data/")) == before)

    def test_a_clone_is_copied_by_the_server(self):
        cluster = self.cluster(endpoint=self.proxy.url)
        cluster.create("source")
        cluster[1].cli("put", "source", "-", "a", input=DATA)
        cluster[1].cli("volume", "clone", "source", "v")  # Its prefix is beside that of the source.
        cluster[1].cli("volume", "bucket", "v", "--wait")

        copies = [request for request in self.proxy.requests if any(name.endswith("-copy-source") for name in request.headers)]
        self.assertTrue(copies)
        self.assertEqual([request for request in self.proxy.requests if request.method == "PUT" and
                          "/source/" not in request.target and int(request.headers["Content-Length"]) > 100_000], [])

    def test_a_volume_that_fills_its_bucket_has_no_room_for_a_clone(self):
        node = self.cluster()[1]
        node.cli("volume", "create", "v", "--bucket", self.server.root)
        self.assertIn(b"needs another bucket", node.cli("volume", "clone", "v", "clone", check=2).stderr)

    def test_a_clone_in_another_cloud_is_uploaded(self):
        with buckets.Minio() as s3, BucketCluster(1, SMALL, self.server, environments={1: s3.environment()}) as cluster:
            cluster[1].cli("volume", "create", "source", "--bucket", f"{s3.root}/source")
            cluster[1].cli("put", "source", "-", "a", input=DATA)
            cluster[1].cli("volume", "clone", "source", "v", "--bucket", f"{self.server.root}/v")
            cluster[1].cli("volume", "bucket", "v", "--wait")
            self.assertGreater(sum(cluster.objects("v/data/").values()), len(DATA))

    def test_a_listing_continues_across_pages_and_skips_directories(self):
        cluster = self.cluster()
        self.server.put({"v/": b"", "v/data/": b""})
        self.server.put({f"v/.remora-check-{i:04}": b"" for i in range(self.use_small_pages())})
        self.server.put({"v/notes": b"foreign"})
        self.assertIn(b"is not empty", cluster[1].cli("volume", "create", "v", "--bucket", f"{self.server.root}/v", check=2).stderr)

        self.server.put({"v/notes": None})
        cluster.create("v")

    def test_an_export_writes_parts_and_skips_what_is_unchanged(self):
        node = self.cluster()[1]
        files = {"large": os.urandom(9 << 20), "a b/é+%41?#": b"odd", "empty": b""}
        node.cli("volume", "create", "plain")
        for name, data in files.items():
            node.cli("put", "plain", "-", name, input=data)

        for written in len(files), 0:
            result = node.cli("export", "plain", f"{self.server.root}/out", "--json", env=self.server.environment())
            self.assertEqual(json.loads(result.stdout)["files"], written)
        self.assertTrue({key.removeprefix("out/"): self.server.read(key) for key in self.server.sizes("out/")} == files)

    def test_a_mistake_fails_at_creation_with_its_cause(self):
        node = self.cluster()[1]
        for url, cause in self.MISTAKES.items():
            with self.subTest(url):
                result = node.cli("volume", "create", "v", "--bucket", url, check=None)
                self.assertNotEqual(result.returncode, 0)
                self.assertIn(cause, result.stderr.decode())

        reader = self.cluster(environments={1: self.server.reader_variables()})[1]
        self.assertIn(self.ROLE, reader.cli("volume", "create", "v", "--bucket", f"{self.server.root}/v", check=7).stderr.decode())
        self.assertEqual(node.cli("volume", "list").stdout + reader.cli("volume", "list").stdout, b"")

    def assert_relayed(self, cluster):
        """A cache without an identity writes and reads, and `doctor` tells how."""
        cluster[1].cli("put", "v", "-", "old", input=DATA)
        cluster[1].cli("volume", "bucket", "v", "--wait")
        remora.wait_for("the eviction", lambda: cluster[1].cli("evict", "v") and b"incomplete" in cluster[1].cli("stat", "v", "old").stdout)

        cache = cluster.add("bare", *SMALL)
        cache.environment = self.server.variables(credentials=False)
        cache.start().wait_cluster()
        self.assertTrue(cache.cli("cat", "v", "old").stdout == DATA)
        cache.cli("put", "v", "-", "new", input=DATA[::-1])
        self.assertTrue(cluster[1].cli("cat", "v", "new").stdout == DATA[::-1])
        self.assertRegex(cache.cli("doctor", check=None).stdout.decode(), r"passes\s+through\s+other\s+nodes")


class Google(Rules, unittest.TestCase):
    SERVER = cloud_buckets.Google
    MISTAKES = {"gs://Bucket/v": "lower case", "gs://missing/v": "the bucket does not exist", "gs:/bucket/v": "gs://BUCKET/PREFIX"}
    ROLE = "roles/storage.objectUser"

    def use_small_pages(self):
        """Returns a number of objects that fill several pages."""
        self.server.page_size = 1
        return 3

    def test_googles_client_passes_the_uploads_of_the_stand_in(self):
        # The client ignores the token_uri of a user's login, so it logs in as the service account.
        self.server.roles[google_cloud.ROBOT] = google_writes.OBJECT_USER
        self.assertEqual(clouds.run_original(GOOGLE_UPLOADS, self.server.cache_environment()), 200)
        self.assertTrue({key: self.server.read(key) for key in self.server.live} ==
                        {"chunks": b"c" * 600_000, "session": b"abc", "parts": b"p" * 2500})

    def test_a_cache_without_an_identity_reads_through_the_voters(self):
        cluster = self.cluster()
        cluster.create("v")
        self.assert_relayed(cluster)

    def test_the_check_names_a_missing_permission(self):
        code, probes, _ = check_bucket(self.server)
        self.assertEqual((code, probes["presigned_put"], probes["presigned_get"], self.server.live), (0, "ok", "skipped", {}))

        self.server.roles["user"] = google_writes.OBJECT_USER - {"storage.objects.delete"}
        code, probes, messages = check_bucket(self.server)
        self.assertEqual((code, probes["delete"]), (7, "failed"))
        self.assertIn("storage.objects.delete", messages)


class Azure(Rules, unittest.TestCase):
    SERVER = cloud_buckets.Azure
    MISTAKES = {"az://container": "az://ACCOUNT/CONTAINER/PREFIX", "az://account/Container/v": "az://ACCOUNT/CONTAINER/PREFIX",
                "az://account/missing/v": "the container does not exist"}
    ROLE = "Storage Blob Data Contributor"

    def use_small_pages(self):
        return 1001

    def test_signatures_obey_an_expiration_policy_of_an_hour(self):
        """Azure's "Configure an expiration policy for shared access signatures": it also needs the start."""
        self.assertEqual(check_bucket(self.server, **self.server.variables(self.proxy.url))[0], 0)
        cluster = self.cluster(endpoint=self.proxy.url)
        cluster.create("v")
        cluster.add_cache("cache", *SMALL).cli("put", "v", "-", "a", input=DATA)

        urls = [url for request in self.proxy.requests for url in (request.target, request.headers.get("x-ms-copy-source", ""))]
        signatures = [urllib.parse.parse_qs(url.partition("?")[2]) for url in urls if "sig=" in url]
        self.assertEqual({signature["sp"][0] for signature in signatures}, {"r", "c"})
        for signature in signatures:
            start, end = (datetime.datetime.fromisoformat(signature[name][0]) for name in ("st", "se"))
            self.assertLessEqual(end - start, datetime.timedelta(hours=1))

    def test_an_export_replaces_the_uncommitted_blocks_of_other_tools(self):
        data, id_sizes = os.urandom(9 << 20), (6, 48, 64)
        node = self.cluster()[1]
        node.cli("volume", "create", "plain")
        for size in id_sizes:
            node.cli("put", "plain", "-", str(size), input=data)
            self.server.send("PUT", f"out/{size}", {"comp": "block", "blockid": base64.b64encode(b"x" * size).decode()}, body=b"part")

        node.cli("export", "plain", f"{self.server.root}/out", env=self.server.environment())
        self.assertTrue(all(self.server.read(f"out/{size}") == data for size in id_sizes))

    def test_a_leased_blob_is_named_and_delays_no_other_garbage(self):
        cluster = self.enterContext(BucketCluster(1, (*SMALL, "--bucket-gc-grace", "2", "--bucket-url-lifetime", "1"), self.server))
        cluster.create("v")
        cluster[1].cli("put", "v", "-", "a", input=DATA)
        cluster[1].cli("volume", "bucket", "v", "--wait")
        leased, *others = cluster.objects("v/data/")
        self.assertTrue(others)
        self.server.send("PUT", leased, {"comp": "lease"}, {"x-ms-lease-action": "acquire", "x-ms-lease-duration": "-1"})
        cluster[1].cli("rm", "v", "a")
        cluster[1].cli("volume", "gc", "--history", "v")

        def collect():
            return cluster[1].cli("volume", "gc", "v", check=None).stderr.decode()

        remora.wait_for("the collection", lambda: f"{leased}: another program holds a lease" in collect() and list(cluster.objects("v/data/")) == [leased])
        self.server.send("PUT", leased, {"comp": "lease"}, {"x-ms-lease-action": "break"})
        self.assertEqual((collect(), cluster.objects("v/data/")), ("", {}))

    def test_voters_with_a_signature_do_not_pass_it_on(self):
        variables = self.server.signature_variables("rcwdl")
        code, probes, _ = check_bucket(self.server, **variables)
        self.assertEqual((code, probes["put"], probes["presigned_put"], probes["presigned_get"]), (0, "ok", "skipped", "skipped"))

        cluster = self.cluster(environments={1: variables})
        cluster.create("v")
        self.assert_relayed(cluster)

        cache = cluster.add("creator", *SMALL)
        cache.environment = {**self.server.signature_variables("rc"), **self.server.variables(self.proxy.url, credentials=False)}
        cache.start().wait_cluster()
        cache.cli("put", "v", "-", "own", input=os.urandom(len(DATA)))
        self.assertEqual({clouds.split(upload)[1]["sp"] for upload in self.uploads()}, {"rc"})


class AzureIdentity(unittest.TestCase):
    def setUp(self):
        directory = self.enterContext(tempfile.TemporaryDirectory())
        certificate = http_servers.make_certificate(directory, "azure")
        self.server = self.enterContext(cloud_buckets.Azure(certificate))
        self.tokens = self.enterContext(azure_cloud.Tokens(certificate))
        self.identity = {**self.server.variables(credentials=False), **self.tokens.application_variables(),
                         "AZURE_CLIENT_SECRET": azure_cloud.CLIENT_SECRET}
        self.certificate = certificate

    def test_an_identity_signs_with_a_delegation_key(self):
        code, probes, messages = check_bucket(self.server, **self.identity)
        self.assertEqual((code, set(probes.values())), (0, {"ok"}), messages)

        with BucketCluster(1, SMALL, self.server, environments={1: self.identity}) as cluster:
            cluster.create("v")
            writer = cluster.add_cache("writer", *SMALL)
            writer.cli("put", "v", "-", "a", input=DATA)
            self.assertNotIn(b"bucket_failed", writer.tail(100_000).encode())
            self.assertGreater(sum(cluster.objects("v/data/").values()), len(DATA))

    def test_a_refused_delegation_key_is_no_failure_and_names_the_role(self):
        def respond(request):
            if clouds.split(request)[1].get("comp") == "userdelegationkey":
                return 403, {"x-ms-error-code": "AuthorizationPermissionMismatch"}, b""
            with contextlib.closing(self.server.connect()) as connection:
                connection.request(request.method, request.target, request.body, dict(request.headers))
                response = connection.getresponse()
                headers = {name.title(): value for name, value in response.getheaders() if name.lower() != "transfer-encoding"}
                return response.status, headers, response.read()

        with http_servers.Mock(respond, self.certificate) as mock:
            variables = {**os.environ, **self.identity, **self.server.variables(mock.url, credentials=False)}
            result = remora.run("bucket", "check", f"{self.server.root}/v", env=variables)
        self.assertEqual(result.returncode, 0, result.stderr)
        self.assertEqual(result.stdout.count(b"Storage Blob Delegator"), 2)
        self.assertEqual(sum(request.method == "POST" for request in mock.requests), 1)


if __name__ == "__main__":
    unittest.main()
