"""`remora import` of one URL, from servers with and without ranges, validators and lengths."""
import base64
import hashlib
import itertools
import os
import unittest

import damage
import http_servers
import hub_server
import remora
from imports import RANGE, ImportTest

DATA = os.urandom(RANGE + 5)
SHA256 = hashlib.sha256(DATA)
TIME = {"Last-Modified": "Thu, 01 Jan 2026 00:00:00 GMT"}


def with_ranges(request, headers, data=DATA):
    if "Range" not in request.headers:
        return 200, headers, data
    first, end = hub_server.requested_range(request.headers["Range"], len(data))
    return 206, {**headers, "Content-Range": f"bytes {first}-{end - 1}/{len(data)}"}, data[first:end]


class Url(ImportTest):
    def serve(self, respond, certificate=None):
        self.server = self.enterContext(http_servers.Mock(respond, certificate))
        return self.server.url

    def test_ranges_over_tls_and_the_query_stays_secret(self):
        certificate = http_servers.make_certificate(self.enterContext(remora.scratch()), "web")
        url = self.serve(lambda request: with_ranges(request, {"ETag": '"1"'}), certificate) + "/dir/a+b%20é.bin?signature=secret"
        self.assertNotIn("secret", self.fails(1, "SSL_CERT_FILE", url))
        self.env.update(SSL_CERT_FILE=certificate[0], HF_TOKEN="hf_secret")
        self.assertEqual(self.imports(url)["unverified"], 1)
        self.assertEqual([request.headers["Authorization"] for request in self.server.requests], [None] * 3)
        self.assertIsNone(self.imports(url)["commit"])
        self.assertNotIn("secret", self.log())
        self.assert_tree({"a+b é.bin": DATA})

    def test_ranges_of_two_versions_are_never_joined(self):
        versions = itertools.count()
        self.fails(6, "changed at the source", self.serve(lambda request: with_ranges(request, {"ETag": f'"{next(versions)}"'})), "/f")
        url = self.serve(lambda request: with_ranges(request, {}))
        for _ in range(2):
            self.assertEqual(self.imports(url, "/f")["downloaded"], len(DATA))
            self.assertNotIn("Range", self.server.requests[-1].headers)

    def test_a_weak_etag_and_an_ignored_checksum_join_no_versions(self):
        versions = itertools.count()
        self.fails(6, "changed at the source", self.serve(lambda request: with_ranges(request, {"ETag": f'W/"{next(versions)}"', **TIME})), "/f")
        url = self.serve(lambda request: with_ranges(request, {"Repr-Digest": f"sha-256=:{base64.b64encode(SHA256.digest()).decode()}:"}))
        self.imports(url, "/f", "--no-checksum")
        self.assertNotIn("Range", self.server.requests[-1].headers)

    def test_a_redirect_that_moves_joins_no_files_and_is_not_up_to_date(self):
        signatures, files = itertools.count(), {"/a": DATA, "/b": DATA[::-1]}

        def respond(request):
            if request.target == "/latest":
                return 302, {"Location": f"{next(targets)}?signature={next(signatures)}"}, b""
            return with_ranges(request, TIME, files[request.target[:2]])

        url, targets = self.serve(respond) + "/latest", itertools.chain(["/a", "/a"], itertools.repeat("/b"))
        for data in files.values():
            self.imports(url, "/f")
            self.assert_tree({"f": data})
        self.assertIsNone(self.imports(url, "/f")["commit"])

    def test_a_new_weak_etag_is_not_up_to_date(self):
        url = self.serve(lambda request: with_ranges(request, {"ETag": f'W/"{version}"', **TIME}, b"data"))
        for version, downloaded in (1, 4), (1, 0), (2, 4):
            self.assertEqual(self.imports(url, "/f")["downloaded"], downloaded)

    def test_encoded_bytes_are_refused_or_reported(self):
        for validator in {}, {"ETag": '"1"'}:
            url = self.serve(lambda request: with_ranges(request, {"Content-Encoding": "gzip", **validator}))
            self.fails(1, "f.csv with Content-Encoding gzip", url, "/f.csv")
        for words in ["/a", "--no-checksum"], ["/b", "--sha256", SHA256.hexdigest()], ["/c.tar.gz"]:
            self.assertIn(b"are not decoded", self.node.cli("import", self.volume, url, *words, "--json", env=self.env).stderr)
        self.assert_tree(dict.fromkeys(["a", "b", "c.tar.gz"], DATA))

    def test_a_damaged_file_is_neither_up_to_date_nor_copied(self):
        data = os.urandom(100_000)
        url, checksum = self.serve(lambda _: (200, {}, data)), ("--sha256", hashlib.sha256(data).hexdigest())
        self.imports(url, "/f", *checksum)
        for path in "/f", "/renamed":
            damage.rot(self.node, data)
            self.node.cli("volume", "verify", self.volume, check=1)
            self.assertEqual(self.imports(url, path, *checksum)["downloaded"], len(data))
            self.assertIsNone(self.imports(url, path, *checksum)["commit"])
        self.assert_tree({"f": data, "renamed": data})

    def test_a_cache_imports_a_file_again_that_the_voters_have_lost(self):
        data = os.urandom(100_000)
        words = self.serve(lambda _: (200, {}, data)), "/f", "--sha256", hashlib.sha256(data).hexdigest()
        with remora.Cluster(1) as cluster:
            voter, self.node = cluster[1], cluster.add("cache").start()
            self.node.cli("volume", "create", self.volume)
            voter.cli("import", self.volume, *words, env=self.env)
            self.assertIsNone(self.imports(*words)["commit"])
            damage.rot(voter, data)
            voter.cli("volume", "verify", self.volume, check=1)
            remora.wait_for("an answer of the voter", lambda: self.imports(*words)["downloaded"] == len(data))
            self.node.stop()
            self.assertEqual(voter.cli("cat", self.volume, "/f").stdout, data)

    def test_checksums(self):
        url = self.serve(lambda request: with_ranges(request, {"Repr-Digest": f"sha-256=:{base64.b64encode(SHA256.digest()).decode()}:"}))
        self.fails(1, "does not match", url, "/f", "--sha256", "0" * 64)
        self.fails(2, "64 hex digits", url, "/f", "--sha256", "abc")
        self.assertEqual(self.imports(url, "/f")["unverified"], 0)

    def test_a_stream_starts_again_after_a_cut(self):
        chunked = b"HTTP/1.1 200 OK\r\nTransfer-Encoding: chunked\r\n\r\n%x\r\n%s\r\n0\r\n\r\n" % (len(DATA), DATA)
        responses = iter([chunked, chunked[:100000], chunked])
        self.assertEqual(self.imports(self.serve(lambda _: next(responses)), "/f", "--sha256", SHA256.hexdigest().upper())["bytes"], len(DATA))
        self.imports(self.serve(lambda _: (200, {}, b"")) + "/empty")
        self.assert_tree({"f": DATA, "empty": b""})

    def test_errors(self):
        self.fails(1, "states no length", self.serve(lambda _: b"HTTP/1.0 200 OK\r\n\r\ndata"), "/f")
        for path in "/", "/..", "/..%2Fup":
            self.fails(2, "give one as PATH", self.server.url + path, "/d/")
        self.fails(1, "a part of the file", self.serve(lambda _: (200, {"Content-Range": "bytes 0-3/9"}, b"data")), "/f")
        self.fails(1, "HTTP 202", self.serve(lambda _: (202, {}, b"later")), "/f")
        self.fails(1, "ignores range requests", self.serve(
            lambda request: with_ranges(request, {"ETag": '"1"'}) if request.headers["Range"] == "bytes=0-0" else (200, {}, DATA)), "/f")
        self.fails(1, "HTTP 404", self.serve(lambda _: (404, {}, b"")), "/f")
        self.fails(7, "denies access", self.serve(lambda _: (403, {}, b"")), "/f")
        self.assertNotIn("secret", self.fails(2, "password", self.server.url.replace("//", "//me:secret@")))


if __name__ == "__main__":
    unittest.main()
