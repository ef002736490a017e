"""The S3 client and `remora bucket check` against real servers: MinIO, and in the long runs SeaweedFS and Garage."""
# Labels: mounts-nothing
import io
import os
import signal
import subprocess
import sys
import tarfile
import time
import unittest

import buckets
import remora
from buckets import Client, read, source
from http_servers import Proxy, make_certificate

MIB = 1 << 20
PROBES = ["list", "put", "ranged_get", "presigned_put", "presigned_get", "delete",
          "whole_get", "head", "copy", "empty_put", "paged_list", "large_put", "missing_object"]
PERMISSIONS = ["s3:ListBucket", "s3:PutObject", "s3:GetObject", "s3:DeleteObject"]


class NarrowProxy(Proxy):
    """Like nginx, it refuses a large upload by its header, and then discards the body."""

    def __init__(self, upstream, size_max):
        super().__init__(upstream)
        self.size_max = size_max

    def serve(self, handler):
        size = int(handler.headers.get("Content-Length", 0))
        if size <= self.size_max:
            super().serve(handler)
            return

        page = b"<html><body><h1>413 Request Entity Too Large</h1></body></html>"
        handler.send_head(413, [("Content-Length", len(page)), ("Connection", "close")])
        handler.wfile.write(page)
        handler.rfile.read(size)


def statuses(report):
    """Those of the basic probes. test_bucket_check_faults.py makes the others fail."""
    basic = PROBES.index("delete") + 1
    assert all(probe["status"] != "failed" for probe in report["probes"][basic:]), report
    return " ".join(probe.get("cause", probe["status"]) for probe in report["probes"][:basic])


class AnyServer:
    """What every server must pass."""

    @classmethod
    def setUpClass(cls):
        cls.server = cls.enterClassContext(cls.SERVER())

    def setUp(self):
        self.at = self.enterContext(remora.scratch())
        self.prefix = self.id().split(".")[-1] + "/"
        self.key = self.prefix + "object"
        self.sink = f"{self.at}/sink"
        self.client = self.enterContext(Client(self.server.environment(), connections=8, threads=2))

    def stored(self, key):
        return self.server.s3.get_object(Bucket="bucket", Key=key)["Body"].read()

    def stored_keys(self):
        return [entry["Key"] for entry in self.server.s3.list_objects_v2(Bucket="bucket", Prefix=self.prefix).get("Contents", [])]

    def check(self, env, *options):
        return buckets.check(f"s3://bucket/{self.prefix}", env, *options)

    def test_parts_of_a_file_go_up_and_come_back_concurrently_over_few_connections(self):
        part, n = remora.scale(MIB, 8 * MIB), 24
        data = os.urandom(part * n)
        file = source(self.at, data)["file"]
        self.client.all([{"op": "put", "key": f"{self.key}{i}", "file": file, "at": i * part, "size": part, "memory": i % 2 == 0} for i in range(n)])
        self.assertEqual(self.stored(f"{self.key}5"), data[5 * part : 6 * part])
        source(self.at, bytes(len(data)), "sink")
        results = self.client.all([{"op": "get", "key": f"{self.key}{i // 2}", "offset": i % 2 * part // 2, "file": self.sink, "at": i * part // 2,
                                    "size": part // 2, "memory": i % 3 == 0} for i in range(2 * n)])
        self.assertTrue(read(self.sink) == data)
        self.assertEqual({(result["size"], result["object_size"]) for result in results}, {(part // 2, part)})
        counters = self.client.counters
        self.assertEqual([counters[name] for name in ("operations", "requests", "errors", "sent", "received")], [3 * n, 3 * n, 0, len(data), len(data)])
        self.assertLessEqual(counters["connections"], 16)

    def test_ranges_end_where_the_object_ends(self):
        for data in (b"0123456789", b""):
            self.client("put", self.key, **source(self.at, data))
            self.assertEqual(self.client("head", self.key)["object_size"], len(data))
            self.assertEqual(self.client("get", self.key, file=self.sink, size=10)["size"], len(data))
            for offset, size in ((0, 10), (0, 11), (9, 1), (7, 100), (10, 1), (50, 1)):
                result = self.client("get", self.key, file=self.sink, offset=offset, size=size)
                self.assertEqual(read(self.sink)[: result["size"]], data[offset : offset + size], (offset, size))

    def test_awkward_keys_are_written_listed_copied_and_deleted(self):
        keys = sorted(self.prefix + key for key in buckets.AWKWARD_KEYS)
        self.client.all([{"op": "put", "key": key, **source(self.at, key.encode(), str(i))} for i, key in enumerate(keys)])
        self.assertEqual(sorted(self.stored_keys()), keys)
        entries = self.client.list(self.prefix, page_size=3)
        self.assertEqual(sorted((entry["key"], entry["size"]) for entry in entries), [(key, len(key.encode())) for key in keys])
        for entry in entries:
            self.assertEqual(self.client("head", entry["key"], if_match=entry["etag"])["etag"], entry["etag"])
            self.assertAlmostEqual(entry["modified_ms"] / 1000, time.time(), delta=3600)
            self.client("copy", entry["key"] + " copy", source_key=entry["key"])
            self.assertEqual(self.stored(entry["key"] + " copy"), entry["key"].encode())
        directories = [entry["key"] for entry in self.client.list(self.prefix, delimiter="/") if entry["is_prefix"]]
        self.assertEqual(sorted(directories), [self.prefix + name for name in ("100%/", "a b/", "é/")])
        self.assertEqual([entry["key"] for entry in self.client.list(self.prefix + "pl", start_after=self.prefix + "plain")], [self.prefix + "plain copy"])
        self.client.all([{"op": "delete", "key": key + " copy"} for key in [*keys, self.prefix + "never written"]])
        self.client("delete_batch", keys=[*keys, self.prefix + "never written"])
        self.assertEqual(self.stored_keys(), [])

    def test_a_client_without_credentials_uses_presigned_urls_for_exactly_the_signed_body(self):
        key, body = self.prefix + "a+b é", source(self.at, b"the signed body")
        put, get = self.client("presign_put", key, valid_s=600, **body), self.client("presign_get", key, valid_s=600)
        self.assertAlmostEqual(put["expires_ms"] / 1000, time.time() + 600, delta=300)
        keyless = {"AWS_ACCESS_KEY_ID": None, "AWS_SECRET_ACCESS_KEY": None}
        with Client(self.server.environment(**keyless)) as client, Proxy(self.server.url) as proxy:
            client("head", key, "no_credentials")
            client("put", url=put["url"], **body)
            for other in (b"the forged body", b"longer than the signed body"):
                client("put", None, "wrong_credentials", url=put["url"], **source(self.at, other, "other"))
            with Client(self.server.environment(http_proxy=proxy.url, AWS_MAX_ATTEMPTS="1", **keyless)) as forger:
                proxy.inject("PUT", "wrong_request")  # the signed headers with another body
                forger("put", None, "corrupt", url=put["url"], **body)
            client("get", url=get["url"], file=self.sink, offset=4, size=6)
            self.assertEqual((read(self.sink), self.stored(key)), (b"signed", b"the signed body"))

    def test_further_headers_do_not_make_a_presigned_put_read_or_write_another_object(self):
        other, archive = self.prefix + "other", io.BytesIO()
        self.server.s3.put_object(Bucket="bucket", Key=other, Body=b"secret")
        with tarfile.open(fileobj=archive, mode="w") as tar:
            tar.addfile(tarfile.TarInfo(other))
        body = archive.getvalue()
        url = self.client("presign_put", self.key, valid_s=600, **source(self.at, body))["url"]
        signed = {name: value for name, value in buckets.upload_headers(body).items() if name in url}
        self.assertEqual(self.server.send("PUT", url, body, signed), 200)
        for name, value in (("x-amz-meta-snowball-auto-extract", "true"), ("X-Amz-Meta-Snowball-Auto-Extract", "true"), ("x-amz-copy-source", "/bucket/" + other)):
            with self.subTest(name):
                self.server.send("PUT", url, body, {**signed, name: value})
                self.assertTrue((self.stored(self.key), self.stored(other)) == (body, b"secret"))

    @buckets.moves_clock
    def test_an_expired_url_is_named(self):
        with Client(self.server.environment(**remora.faketime(-600))) as earlier:
            url = earlier("presign_get", self.key, valid_s=60)["url"]
        self.assertIn("presigned URL has expired", self.client("get", None, "expired", url=url, file=self.sink, size=100)["message"])

    def test_a_missing_or_replaced_object_is_named(self):
        self.client("get", self.key, "no_object", file=self.sink, size=1)
        self.client("head", self.key, "no_object")
        etag = self.client("put", self.key, **source(self.at, b"first"))["etag"]
        self.client("get", self.key, file=self.sink, offset=1, size=2, if_match=etag)
        self.client("put", self.key, **source(self.at, b"second"))
        self.client("get", self.key, "changed", file=self.sink, offset=1, size=2, if_match=etag)
        self.assertEqual(self.client.counters["causes"], {"no_object": 2, "changed": 1})

    def test_faults_on_the_way_are_retried_until_the_bytes_are_right(self):
        data = os.urandom(2 * MIB)
        with Proxy(self.server.url, latency_s=0.002, connection_rate=200e6) as proxy, Client(self.server.environment(proxy.url)) as client:
            proxy.inject("PUT", "503", "cut_request", "wrong_request")
            client("put", self.key, **source(self.at, data))
            proxy.inject("GET", "503", "cut_response", "cut_response", None, "cut_response")
            client("get", self.key, file=self.sink, offset=5, size=len(data) - 5)
            self.assertEqual(len(client.list(self.prefix)), 1)
            self.assertTrue(self.stored(self.key) == data and read(self.sink) == data[5:])
            self.assertEqual(len(proxy.requests), 10)

    def test_check_passes_and_leaves_nothing(self):
        code, report, errors = self.check(self.server.environment())
        self.assertEqual((code, errors), (0, ""))
        self.assertEqual([(probe["name"], probe["status"]) for probe in report.pop("probes")], [(name, "ok") for name in PROBES])
        self.assertEqual(report, {"ok": True, "bucket": "bucket", "prefix": self.prefix, "endpoint": self.server.url, "addressing_style": "path",
                                  "region": self.server.region, "credentials": "environment", "left_behind": []})
        self.assertEqual(self.stored_keys(), [])

    def test_check_finds_the_region(self):
        code, report, errors = self.check(self.server.environment(AWS_REGION="ap-wrong-1"))
        self.assertEqual((code, errors), (0, ""))
        self.assertEqual(report["region"], "ap-wrong-1" if self.SERVER is buckets.SeaweedFs else self.server.region)  # it accepts any

    def test_check_names_wrong_credentials_and_a_missing_bucket(self):
        for bucket, variables, code, cause, words in (
                ("bucket", {"AWS_SECRET_ACCESS_KEY": "wrong"}, 7, "wrong_credentials", "rejects the credentials from the environment variables"),
                ("bucket", {"AWS_ACCESS_KEY_ID": "GK" + "f" * 24}, 7, "wrong_credentials", "check the access key"),
                ("missing", {}, 1, "no_bucket", "the bucket does not exist")):
            with self.subTest(cause):
                result = buckets.check(f"s3://{bucket}", self.server.environment(**variables))
                self.assertEqual((result[0], statuses(result[1])), (code, cause + " skipped" * 5), result[2])
                self.assertIn(words, result[2])

    @buckets.moves_clock
    def test_check_names_a_skewed_clock(self):
        code, report, errors = self.check(self.server.environment(**remora.faketime(-2 * 86400)))
        self.assertEqual((code, statuses(report)), (1, "clock_skew" + " skipped" * 5), errors)
        self.assertRegex(errors, r"clock is 28\d\d min behind")

    def test_check_names_a_full_bucket(self):
        if not hasattr(self.server, "create_with_quota"):
            self.skipTest("the tests cannot set a quota on this server")
        self.server.create_with_quota("full", 1000)
        code, report, errors = buckets.check("s3://full", self.server.environment())
        self.assertEqual((code, statuses(report)), (5, "ok full" + " skipped" * 4), errors)


class Minio(AnyServer, unittest.TestCase):
    SERVER = buckets.Minio

    def test_check_names_mistakes_in_the_endpoint(self):
        for endpoint, advice in ((self.server.url + "/bucket", "must not include the bucket"),
                                 (self.server.url.replace("http:", "https:"), "needs an http:// URL")):
            with self.subTest(endpoint):
                code, _, errors = self.check(self.server.environment(AWS_ENDPOINT_URL=endpoint, AWS_MAX_ATTEMPTS="1"))
                self.assertNotEqual(code, 0)
                self.assertIn(advice, errors)

    def test_check_names_each_missing_permission(self):
        for missing, expected in ((None, "ok ok ok ok ok ok"), ("s3:ListBucket", "no_permission ok ok ok ok ok"),
                                  ("s3:PutObject", "ok no_permission skipped no_permission skipped skipped"),
                                  ("s3:GetObject", "ok ok no_permission ok no_permission ok"), ("s3:DeleteObject", "ok ok ok ok ok no_permission")):
            with self.subTest(missing):
                session = self.server.session_with(set(PERMISSIONS) - {missing}, self.prefix)
                code, report, errors = self.check(self.server.environment(**session))
                self.assertEqual((code, statuses(report)), (7 if missing else 0, expected), errors)
                self.assertEqual([name for name in PERMISSIONS if name in errors], [missing] if missing else [])
                self.assertEqual(sorted(report["left_behind"]), self.stored_keys())
                self.assertNotIn(session["AWS_SESSION_TOKEN"], errors)
        with Client(self.server.environment(**session)) as client:
            client("delete_batch", None, "no_permission", keys=report["left_behind"])

    def test_a_refused_head_and_a_refused_large_upload_name_their_cause(self):
        with Client(self.server.environment(AWS_SECRET_ACCESS_KEY="wrong")) as client:
            client("head", self.key, "wrong_credentials")
            client("put", self.key, "wrong_credentials", **source(self.at, bytes(16 * MIB)))

    def test_check_prints_a_table(self):
        result = remora.run("bucket", "check", "s3://bucket", env=self.server.environment(AWS_REGION=None))
        self.assertEqual([" ".join(line.split()) for line in result.stdout.decode().splitlines()], [
            f"endpoint {self.server.url} (path style)", "region eu-test-1 (reported by the server, instead of us-east-1)",
            "credentials the environment variables", *(f"{name} ok" for name in PROBES),
            "settings this shell's; each storage node needs them in its own environment"])
        self.assertEqual(remora.run("bucket", "check", "-q", "s3://bucket", env=self.server.environment()).stdout, b"")

    def test_check_notices_wrong_bytes_and_still_cleans_up(self):
        with Proxy(self.server.url) as proxy:
            proxy.inject("GET", None, "wrong_response")
            code, report, _ = self.check(self.server.environment(proxy.url))
        self.assertEqual((code, statuses(report), self.stored_keys()), (1, "ok ok corrupt skipped skipped ok", []))

    def test_check_notices_a_proxy_that_is_too_narrow_for_a_volumes_objects(self):
        """An object is a little larger than its file data, so a limit of exactly that size is too low."""
        with NarrowProxy(self.server.url, 16 * MIB) as proxy:
            code, report, errors = self.check(self.server.environment(proxy.url))
            failed = [probe["name"] for probe in report["probes"] if probe["status"] == "failed"]
            self.assertEqual((code, failed, self.stored_keys()), (1, ["large_put"], []))
            self.assertIn("limits the size of uploads", errors)

            self.assertEqual(self.check(self.server.environment(proxy.url), "--bucket-object-size", "15M")[0], 0)

    def test_an_interrupted_check_cleans_up(self):
        for number in signal.SIGINT, signal.SIGHUP:
            with Proxy(self.server.url) as proxy:
                proxy.inject("GET", None, *["503"] * 99)  # holds the check at its ranged get
                with subprocess.Popen([remora.REMORA, "bucket", "check", f"s3://bucket/{self.prefix}"], stdout=subprocess.DEVNULL, stderr=subprocess.PIPE,
                                      env=self.server.environment(proxy.url, AWS_MAX_ATTEMPTS="100"),
                                      preexec_fn=lambda: signal.signal(signal.SIGHUP, signal.SIG_DFL)) as process:
                    remora.wait_for("the ranged get", lambda: len(proxy.requests) >= 3)
                    process.send_signal(number)
                    self.assertEqual((process.stderr.read(), process.wait()), (b"remora: interrupted\n", 130))
            self.assertEqual(self.stored_keys(), [])

    def test_virtual_host_style_through_a_proxy(self):
        port = self.server.ports[0]
        for variable in ("http_proxy", "HTTP_PROXY"):
            with Proxy(self.server.url) as proxy:
                code, report, errors = self.check(self.server.environment(f"http://localhost:{port}", AWS_S3_ADDRESSING_STYLE="virtual", **{variable: proxy.url}))
                self.assertEqual((code, report["addressing_style"]), (0, "virtual"), errors)
                self.assertEqual({request.target.split("/")[2] for request in proxy.requests}, {f"bucket.localhost:{port}"})
        with Proxy(self.server.url) as proxy:
            for entry in "127.0.0.1", f"127.0.0.1:{port}":
                self.assertEqual((self.check(self.server.environment(HTTP_PROXY=proxy.url, NO_PROXY=entry))[0], proxy.requests), (0, []))

    def test_tls_trusts_only_the_given_ca(self):
        ours, other = make_certificate(self.at, "ours"), make_certificate(self.at, "other")
        with Proxy(self.server.url, certificate=ours) as front, Proxy(front.url) as tunnel:
            for endpoint, bundle in ((front.url, None), (front.url, other[0]), (f"https://localhost:{front.server_port}", ours[0])):
                code, report, errors = self.check(self.server.environment(endpoint, AWS_CA_BUNDLE=bundle, https_proxy=tunnel.url))
                self.assertEqual((code, report["probes"][0]["cause"], front.requests), (1, "tls", []), errors)
                self.assertIn("AWS_CA_BUNDLE", errors)
            self.assertEqual(self.check(self.server.environment(front.url, AWS_CA_BUNDLE=ours[0]))[0], 0)
            self.assertEqual(self.check(self.server.environment(front.url, AWS_CA_BUNDLE=ours[0], HTTPS_PROXY=tunnel.url))[0], 0)
            self.assertEqual([request.method for request in tunnel.requests], ["CONNECT"] * 4)


@remora.full("another server")
class SeaweedFs(AnyServer, unittest.TestCase):
    SERVER = buckets.SeaweedFs


@remora.full("another server")
class Garage(AnyServer, unittest.TestCase):
    SERVER = buckets.Garage


if __name__ == "__main__":
    try:
        buckets.program("minio")
    except unittest.SkipTest as reason:
        print(f"skipped: {reason}")
        sys.exit(77)
    unittest.main(verbosity=2)
