"""The HTTP and S3 clients against mocks on loopback: signatures beside botocore's, responses that no healthy server sends, and each source of
credentials."""
# Labels: slice mounts-nothing
import datetime
import hashlib
import json
import os
import socket
import subprocess
import threading
import time
import unittest
import urllib.parse

import botocore.auth
import botocore.awsrequest
import botocore.credentials

import buckets
import remora
from buckets import KEY_ID, SECRET, Client, environment, read, source
from http_servers import Mock, make_certificate

OK = (200, {"ETag": '"1"'}, b"")
EMPTY_PAGE = b"<ListBucketResult><IsTruncated>false</IsTruncated></ListBucketResult>"
KEYLESS = {"AWS_ACCESS_KEY_ID": None, "AWS_SECRET_ACCESS_KEY": None}


def error(status, code, more="", **headers):
    return status, {name.replace("_", "-"): value for name, value in headers.items()}, f"<Error><Code>{code}</Code>{more}</Error>".encode()


def succeed(request):
    if "list-type" in request.target:
        return 200, {}, EMPTY_PAGE
    if "x-amz-copy-source" in request.headers:
        return 200, {}, b'<CopyObjectResult><ETag>"2"</ETag></CopyObjectResult>'
    return (200, {}, b"<DeleteResult/>") if request.method == "POST" else OK


def in_turn(*responses):
    """Responds with each of these once, and then always with the last."""
    left = list(responses)
    return lambda _: left.pop(0) if len(left) > 1 else left[0]


def scope_of(request):
    """The key id and the region that signed a request."""
    key_id, _, region, *_ = request.headers["Authorization"].split("Credential=")[1].split("/")
    return key_id, region


class MockTest(unittest.TestCase):
    def setUp(self):
        self.at = self.enterContext(remora.scratch())
        self.sink = f"{self.at}/sink"
        self.server = self.mock(succeed)

    def mock(self, respond, certificate=None):
        return self.enterContext(Mock(respond, certificate))

    def client(self, options=None, **variables):
        return self.enterContext(Client(environment(self.server.url, **variables), **options or {}))

    def write(self, name, text):
        return source(self.at, text if isinstance(text, bytes) else text.encode(), name)["file"]


class Signing(MockTest):
    """botocore is the original: it must build the same URL, and compute the same signature for what Remora sent."""
    KEYS = buckets.AWKWARD_KEYS + buckets.NOT_PATHS + ["".join(map(chr, range(1, 256))), "x" * 1024]
    TOKEN = "to+ken/with=  spaces"

    def signature(self, auth, method, url, headers, timestamp):
        request = botocore.awsrequest.AWSRequest(method, url, headers)
        request.context["timestamp"] = timestamp
        return auth.signature(auth.string_to_sign(request, auth.canonical_request(request)), request)

    def assert_signed(self, request):
        fields = dict(field.split("=", 1) for field in request.headers["Authorization"].split(" ", 1)[1].split(", "))
        names = fields["SignedHeaders"].split(";")
        self.assertLessEqual({name.lower() for name in request.headers if name.lower().startswith(("x-amz-", "content-md5", "host", "if-"))}, set(names))
        self.assertEqual(request.headers["x-amz-content-sha256"], hashlib.sha256(request.body).hexdigest())
        auth = botocore.auth.S3SigV4Auth(botocore.credentials.Credentials(KEY_ID, SECRET), "s3", "eu-west-3")
        self.assertEqual(fields["Signature"], self.signature(auth, request.method, self.server.url + request.target,
                                                             {name: request.headers[name] for name in names}, request.headers["x-amz-date"]))

    def test_requests(self):
        original = buckets.original("s3", self.server.url + "/base", "eu-west-3")
        self.addCleanup(original.close)
        client = self.client(AWS_ENDPOINT_URL=self.server.url + "/base/", AWS_REGION="eu-west-3", AWS_SESSION_TOKEN=self.TOKEN)
        body = source(self.at, b"body")
        for key in self.KEYS:
            for ours, theirs, parameters in (
                    ({"op": "put", **body}, original.put_object, {"Key": key, "Body": b"body"}),
                    ({"op": "head", "if_match": '"a  b"'}, original.head_object, {"Key": key, "IfMatch": '"a  b"'}),
                    ({"op": "copy", "source_bucket": "other", "source_key": key}, original.copy_object, {"Key": key, "CopySource": {"Bucket": "other", "Key": key}}),
                    ({"op": "list", "token": key, "start_after": key, "delimiter": "/", "page_size": 7}, original.list_objects_v2,
                     {"Prefix": key, "ContinuationToken": key, "StartAfter": key, "Delimiter": "/", "MaxKeys": 7})):
                with self.subTest(op=ours["op"], key=key[:20]):
                    client(key=key, **ours)
                    theirs(Bucket="bucket", **parameters)
                    sent, expected = self.server.requests[-2:]
                    self.assertEqual(*[(request.method, sorted(request.target.replace("?", "&").split("&")), request.headers["x-amz-copy-source"])
                                       for request in (sent, expected)])
                    self.assert_signed(sent)
        client("delete_batch", keys=["a"])
        self.assert_signed(self.server.requests[-1])

    def test_presigned_urls(self):
        client = self.client(AWS_REGION="eu-west-3", AWS_SESSION_TOKEN=self.TOKEN)
        auth = botocore.auth.S3SigV4QueryAuth(botocore.credentials.Credentials(KEY_ID, SECRET, self.TOKEN), "s3", "eu-west-3", expires=90)
        body = source(self.at, b"body")
        bound = {"content-length": "4", "content-md5": "hBotaJrYa9FhFEdFPCLG/A==", "x-amz-checksum-sha256": "Iw2DWNyOiJC0xY3utikS7i8gNXrpKlzIYbmOaP4xrLU=",
                 **buckets.GUARDS}
        for key in self.KEYS:
            for method, headers in (("GET", {}), ("PUT", bound)):
                ours = urllib.parse.urlsplit(client(f"presign_{method.lower()}", key, valid_s=90, **body)["url"])
                theirs = botocore.awsrequest.AWSRequest(method, f"{self.server.url}/bucket/{urllib.parse.quote(key, safe='/~')}", headers)
                theirs.context["timestamp"] = urllib.parse.parse_qs(ours.query)["X-Amz-Date"][0]
                auth._modify_request_before_signing(theirs)  # add_auth, but with our time
                signature = self.signature(auth, method, theirs.url, headers, theirs.context["timestamp"])
                self.assertEqual(*[sorted(url.replace("?", "&").split("&")) for url in (ours.geturl(), f"{theirs.url}&X-Amz-Signature={signature}")])
        self.assertEqual(self.server.requests, [])

    def test_anonymous_requests_have_no_signature(self):
        self.client({"anonymous": True}, **KEYLESS)("list")
        self.assertNotIn("Authorization", self.server.requests[0].headers)


class Http(MockTest):
    def get(self, client, url, cause="ok", **fields):
        return client("http", None, cause, url=url, **fields)

    def test_a_redirect_to_another_origin_drops_the_headers_for_good(self):
        other = self.mock(lambda _: (302, {"Location": self.server.url + "/end"}, b""))
        self.server.respond = lambda request: {"/": (307, {"Location": "/same?x=1"}, b""), "/same?x=1": (302, {"Location": other.url}, b"moved"),
                                               "/end": (200, {}, b"found")}[request.target]
        client, headers = self.client(), {"Authorization": "Bearer secret", "X-Token": "secret"}
        self.assertEqual(self.get(client, self.server.url, headers=headers, redirects_max=3)["body"], "found")
        self.assertEqual([sum(name in request.headers for name in headers) for request in self.server.requests + other.requests], [2, 2, 0, 0])
        self.assertIn("too many times", self.get(client, self.server.url, "protocol", redirects_max=2)["message"])
        self.assertEqual(self.get(client, self.server.url)["status"], 307)

    def test_only_plain_http_and_https_urls_are_followed(self):
        certificate, file = make_certificate(self.at, "server"), "file://" + self.write("local", "text")
        client = self.client(AWS_CA_BUNDLE=certificate[0])
        with_password = self.server.url.replace("//", "//user:password@")
        for url in (file, with_password, self.server.url.replace("http", "ftp"), self.server.url[7:], self.server.url + "/a b"):
            self.assertNotIn("password", self.get(client, url, "invalid")["message"])
        self.get(client, self.server.url, "invalid", headers={"X-Token": "a\r\nX-Other: b"})
        for target, tls in ((file, None), (with_password, None), (self.server.url, certificate)):
            self.get(client, self.mock(in_turn((302, {"Location": target}, b"")), tls).url, "protocol", redirects_max=1)
        self.assertEqual(self.server.requests, [])

    def test_bodies_and_headers_are_bounded(self):
        client = self.client()
        self.server.respond = in_turn((200, {}, b"x" * 100), (200, {}, b"x" * 101), (200, {f"X-{i}": "x" * 1000 for i in range(70)}, b""), (404, {}, b"x" * 1000000))
        for cause in ("ok", "protocol", "protocol"):
            self.get(client, self.server.url, cause, body_max=100)
        result = self.get(client, self.server.url)
        self.assertEqual(result["status"], 404)
        self.assertLessEqual(len(result["body"]), 65536)

    def test_retries_end_and_respect_retry_after(self):
        client = self.client(AWS_MAX_ATTEMPTS="3")
        for status, headers, attempts in ((503, {}, 3), (429, {}, 3), (500, {}, 3), (404, {}, 1), (501, {}, 1), (429, {"Retry-After": "61"}, 1)):
            server = self.mock(in_turn((status, headers, b"")))
            self.assertEqual((self.get(client, server.url)["status"], len(server.requests)), (status, attempts))
        began = time.monotonic()
        self.assertEqual(self.get(client, self.mock(in_turn((429, {"Retry-After": "1"}, b""), OK)).url)["status"], 200)
        self.assertGreater(time.monotonic() - began, 0.99)

    def test_a_silent_or_absent_server_is_unavailable(self):
        self.server.respond = in_turn(None)
        with socket.socket() as closed:
            closed.bind(("127.0.0.1", 0))
            nowhere = f"127.0.0.1:{closed.getsockname()[1]}"
            for variables, timeout, words in (({}, "0.1", "did not respond for 0.1 s; gave up after 2 attempts"),
                                              ({"AWS_ENDPOINT_URL": f"http://{nowhere}"}, "30", "Connection refused"),
                                              ({"http_proxy": f"http://user:{SECRET}@{nowhere}"}, "30", "or its proxy")):
                code, report, errors = buckets.check("s3://bucket", environment(self.server.url, AWS_MAX_ATTEMPTS="2", **variables), "--timeout", timeout)
                self.assertEqual((code, report["probes"][0]["cause"]), (3, "unavailable"))
                self.assertIn(words, errors)

    def test_a_refusal_without_a_reason_names_the_proxy(self):
        proxy = self.mock(in_turn((403, {}, b"<html>Forbidden</html>")))
        _, _, errors = buckets.check("s3://bucket", environment(self.server.url, http_proxy=proxy.url))
        self.assertIn("the proxy may have refused", errors)

    def test_requests_are_cancelled_in_every_stage(self):
        client, body = self.client({"connections": 3}), source(self.at, bytes(1 << 20))
        client.all([{"op": "head", "key": "waiting", "cancel": True}, {"op": "put", "key": "hashing", "cancel": True, **body}], "cancelled")

        # Requests keep their order only once the client has credentials: one that finds them overtakes those that still wait.
        client("head", "before")
        self.server.respond = lambda request: (503, {"Retry-After": "60"}, b"") if "delayed" in request.target else None
        client.submit([{"op": "head", "key": key} for key in ("delayed", "running", "running", "queued")])
        remora.wait_for("three more requests", lambda: len(self.server.requests) == 4)
        client.cancel()
        self.assertEqual([result["cause"] for result in client.results()], ["cancelled"] * 4)
        self.server.respond = succeed
        client("head", "afterwards")
        self.assertEqual(sorted(request.target[8:] for request in self.server.requests), ["afterwards", "before", "delayed", "running", "running"])


class Responses(MockTest):
    def test_only_the_requested_range_is_accepted_and_nothing_is_written_beyond_it(self):
        client = self.client(AWS_MAX_ATTEMPTS="1")
        for offset, response, cause in (
                (2, (206, {"Content-Range": "bytes 2-5/10"}, b"2345"), "ok"), (0, (200, {}, b"0123"), "ok"),
                (2, (200, {}, b"0123"), "protocol"), (0, (200, {}, b"0123456789"), "protocol"), (2, (206, {}, b"2345"), "protocol"),
                (2, (206, {"Content-Range": "bytes 3-6/10"}, b"3456"), "protocol"), (2, (206, {"Content-Range": "bytes 2-3/10"}, b"23"), "protocol"),
                (2, (206, {"Content-Range": "bytes 2-5/10"}, b"23456"), "protocol"), (0, (204, {}, b""), "protocol"),
                (2, b"HTTP/1.1 206 OK\r\nContent-Range: bytes 2-5/10\r\n\r\n23", "unavailable"), (2, b"HTTP/1.1 206 OK\r\nContent-Ra", "unavailable"),
                (2, b"SSH-2.0-OpenSSH\r\n", "protocol")):
            with self.subTest(response):
                self.server.respond = in_turn(response)
                client("get", "key", cause, file=self.write("sink", "......"), at=1, offset=offset, size=4)
                self.assertRegex(read(self.sink), rb"^\..{4}\.$")

    def test_an_object_of_unknown_length_is_refused_because_a_cut_would_not_show(self):
        self.server.respond = in_turn(b"HTTP/1.1 200 OK\r\n\r\n01", b"HTTP/1.1 200 OK\r\nTransfer-Encoding: chunked\r\n\r\n2\r\n01\r\n0\r\n\r\n")
        client = self.client()
        client("get", "key", "protocol", file=self.sink, size=4)
        self.assertEqual(client("get", "key", file=self.sink, size=4)["size"], 2)

    def test_an_error_in_a_200_is_retried(self):
        self.server.respond = in_turn((200, {}, b"  \n<?xml version='1.0'?><Error><Code>InternalError</Code></Error>"), (200, {}, b"  "),
                                      (200, {}, b"<CopyObjectResult><ETag>x</ETag></CopyObjectResult>"),
                                      (200, {}, b"<DeleteResult><Error><Key>a</Key><Code>SlowDown</Code></Error></DeleteResult>"), (200, {}, b"<DeleteResult/>"))
        client = self.client()
        self.assertEqual(client("copy", "key", source_key="source")["etag"], "x")
        client("delete_batch", keys=["a"])
        self.assertEqual(client.counters["retries"], 3)

    def test_a_server_that_is_not_s3_is_named(self):
        self.server.respond = in_turn((200, {}, b"<html><body>Sign in</body></html>"))
        client = self.client()
        self.assertIn("not valid S3", client("list", None, "protocol")["message"])
        client("put", "key", "protocol", **source(self.at, b"1"))
        client("delete_batch", None, "protocol", keys=["a"])
        self.server.respond = in_turn((200, {}, b"<ListBucketResult><IsTruncated>true</IsTruncated><NextContinuationToken>t</NextContinuationToken></ListBucketResult>"))
        client("list", None, "protocol", token="t")

    def test_the_region_is_discovered_once(self):
        client = self.client()
        for i, refusal in enumerate((error(301, "PermanentRedirect", x_amz_bucket_region="eu-north-1"), error(400, "AuthorizationHeaderMalformed", "<Region>eu-north-1</Region>"))):
            self.server.requests.clear()
            self.server.respond = lambda request, refusal=refusal: succeed(request) if scope_of(request)[1] == "eu-north-1" else refusal
            for _ in range(2):
                client("list", bucket=f"bucket{i}")
            self.assertEqual([scope_of(request)[1] for request in self.server.requests], ["us-east-1", "eu-north-1", "eu-north-1"])
        for hint in ("eu-north-1", "not.a/region"):
            self.server.respond = in_turn(error(301, "PermanentRedirect", x_amz_bucket_region=hint))
            self.assertIn("another region", client("list", None, "wrong_region")["message"])

    def test_what_a_server_quotes_reaches_no_error(self):
        self.server.respond = lambda request: error(400, "Odd\u001bCode", f"<Message>{request.headers['x-amz-security-token']}</Message>")
        client = self.client(AWS_SESSION_TOKEN="the-token")
        self.assertEqual(client("list", "p", "other")["message"], "cannot list s3://bucket/p: the server refused the request (HTTP 400)")
        self.server.respond = lambda request: error(400, "Odd", f"<Message>{request.target.replace('&', ' ')}</Message>")
        result = client("get", None, "other", url=client("presign_get", "key", valid_s=60)["url"], file=self.sink, size=1)
        self.assertEqual(result["message"], "cannot read through a presigned URL: the server refused the request (HTTP 400 Odd)")

    def test_bad_keys_and_files_fail_locally(self):
        client = self.client()
        client.all([{"op": "delete", "key": ""}, {"op": "head", "key": "x" * 1025}, {"op": "delete_batch", "keys": ["a", "\1"]}], "invalid")
        self.assertIn("shorter than expected", client("put", "key", "local", file=self.write("short", "1"), size=2)["message"])
        self.assertEqual(self.server.requests, [])
        self.server.respond = in_turn((200, {}, b"1"))
        self.assertIn("No space left", client("get", "key", "local", file="/dev/full", size=1)["message"])

    def test_bad_usage_of_the_command(self):
        for url, variables, words in ((f"https://user:{SECRET}@host/bucket", {}, "s3://BUCKET/PREFIX"), ("s3://", {}, "bucket name"), ("s3://host:9000/bucket", {}, "AWS_ENDPOINT_URL"),
                                      ("s3://bucket/" + "p" * 1000, {}, "prefix is longer"), ("s3://bucket", {"AWS_ENDPOINT_URL": self.server.url[7:]}, "http://HOST"),
                                      ("s3://bucket", {"AWS_PROFILE": "absent"}, "profile absent is in neither"), ("s3://bucket", {"AWS_CA_BUNDLE": f"{self.at}/absent"}, "cannot read")):
            code, report, errors = buckets.check(url, environment(self.server.url, **variables))
            self.assertEqual((code, report, self.server.requests), (2, None, []))
            self.assertIn(words, errors)

    def test_other_commands_do_not_load_libcurl(self):
        self.assertNotIn(b"libcurl", subprocess.run(["ldd", remora.REMORA], capture_output=True, check=True).stdout)


def temporary(key_id, life_s=3600):
    expiry = datetime.datetime.now(datetime.timezone.utc) + datetime.timedelta(seconds=life_s)
    return {"AccessKeyId": key_id, "SecretAccessKey": SECRET, "Token": f"token-of-{key_id}", "Expiration": expiry.strftime("%Y-%m-%dT%H:%M:%SZ")}


def served(document):
    return 200, {}, json.dumps(document).encode()


class Credentials(MockTest):
    def used(self, client):
        """The key id of the next request."""
        client("list")
        request = self.server.requests[-1]
        self.assertIn(request.headers["x-amz-security-token"], (None, f"token-of-{scope_of(request)[0]}"))
        return scope_of(request)[0]

    def check(self, **variables):
        """The exit code, the source of credentials, and the errors."""
        code, report, errors = buckets.check("s3://bucket", environment(self.server.url, **KEYLESS, **variables))
        return code, report["credentials"], errors

    def test_without_any_source_the_error_says_what_to_set(self):
        self.assertEqual(self.check(), (7, "none", "remora: no credentials were found; set AWS_ACCESS_KEY_ID and AWS_SECRET_ACCESS_KEY, or AWS_PROFILE\n"))

    def test_web_identity_reads_its_token_again_for_each_renewal(self):
        def respond(request):
            form = dict(urllib.parse.parse_qsl(request.body.decode()))
            key_id = {"first+/=": "A", "second": "B"}.get(form.pop("WebIdentityToken"))
            if key_id is None or form != {"Action": "AssumeRoleWithWebIdentity", "Version": "2011-06-15", "RoleArn": "arn:aws:iam::1:role/r", "RoleSessionName": "remora"}:
                return 400, {}, f"<ErrorResponse><Error><Code>InvalidIdentityToken</Code><Message>{SECRET}</Message></Error></ErrorResponse>".encode()
            fields = "".join(f"<{name}>{value}</{name}>".replace("Token>", "SessionToken>") for name, value in temporary(key_id).items())
            return 200, {}, (f'<AssumeRoleWithWebIdentityResponse xmlns="https://sts.amazonaws.com/doc/2011-06-15/"><AssumeRoleWithWebIdentityResult><Credentials>{fields}'
                             "</Credentials></AssumeRoleWithWebIdentityResult></AssumeRoleWithWebIdentityResponse>").encode()

        sts = self.mock(respond)
        variables = {"AWS_ENDPOINT_URL_STS": sts.url, "AWS_ROLE_ARN": "arn:aws:iam::1:role/r", "AWS_WEB_IDENTITY_TOKEN_FILE": self.write("token", "first+/=\n")}
        client = self.client(**KEYLESS, **variables)
        self.assertEqual(self.used(client), "A")
        self.assertLess(client("presign_get", "key", valid_s=86400)["expires_ms"] / 1000, time.time() + 3601)
        self.write("token", "second")
        self.server.respond = lambda request: error(400, "ExpiredToken") if scope_of(request)[0] == "A" else succeed(request)
        client.all([{"op": "head", "key": "key"}] * 20)
        self.assertEqual((self.used(client), len(sts.requests)), ("B", 2))
        self.write("token", "revoked")
        code, kind, errors = self.check(**variables)
        self.assertEqual((code, kind), (7, "web_identity"))
        self.assertIn("HTTP 400 InvalidIdentityToken", errors)

    def test_container_credentials_bypass_proxies(self):
        agent = self.mock(lambda request: served(temporary("C")) if (request.target, request.headers["Authorization"]) == ("/v1/secret-path", "right") else (401, {}, b""))
        variables = {"AWS_CONTAINER_CREDENTIALS_FULL_URI": agent.url + "/v1/secret-path", "http_proxy": self.server.url}
        self.assertEqual(self.used(self.client(**KEYLESS, **variables, AWS_CONTAINER_AUTHORIZATION_TOKEN="right")), "C")
        self.assertEqual(self.used(self.client(**KEYLESS, **variables, AWS_CONTAINER_AUTHORIZATION_TOKEN="old", AWS_CONTAINER_AUTHORIZATION_TOKEN_FILE=self.write("token", "right\n"))), "C")
        code, kind, errors = self.check(**variables)
        self.assertEqual((code, kind, "HTTP 401" in errors, "secret-path" in errors), (7, "container", True, False))

    def test_instance_credentials_use_a_session(self):
        def respond(request):
            if request.method == "PUT" and request.target == "/latest/api/token" and "X-aws-ec2-metadata-token-ttl-seconds" in request.headers:
                return 200, {}, b"session=="
            if request.headers["X-aws-ec2-metadata-token"] != "session==":
                return 401, {}, b""
            return {"": (200, {}, b"a+role"), "a+role": served({"Code": "Success", **temporary("I")})}[request.target.removeprefix("/latest/meta-data/iam/security-credentials/")]

        metadata = self.mock(respond)
        variables = {"AWS_EC2_METADATA_SERVICE_ENDPOINT": metadata.url + "/", "AWS_METADATA_SERVICE_TIMEOUT": "100", "http_proxy": self.server.url}
        self.assertEqual((self.check(**variables)[:2], metadata.requests), ((7, "none"), []))
        self.assertEqual(self.used(self.client(**KEYLESS, **variables, AWS_EC2_METADATA_DISABLED="false")), "I")
        metadata.respond = in_turn((200, {}, b"session=="), (404, {}, b""))
        code, kind, errors = self.check(**variables, AWS_EC2_METADATA_DISABLED="false")
        self.assertEqual((code, kind), (7, "instance"))
        self.assertIn("no credentials were found", errors)

    def test_credential_process(self):
        document = self.write("my keys", json.dumps({"Version": 1, "AccessKeyId": "P", "SecretAccessKey": SECRET, "SessionToken": "token-of-P"}))
        config = self.write("config", f'[profile p]\ncredential_process = cat "{document}"\n[profile fails]\ncredential_process = sh -c "echo {SECRET} >&2; exit 3"\n'
                                      f"[profile garbage]\ncredential_process = echo {SECRET}\n[profile endless]\ncredential_process = yes\n"
                                      "[profile slow]\ncredential_process = sleep 3600\n")
        self.assertEqual(self.used(self.client(**KEYLESS, AWS_CONFIG_FILE=config, AWS_PROFILE="p")), "P")
        for profile, words in (("fails", "exited with code 3"), ("garbage", "incomplete or malformed"), ("endless", "printed too much")):
            code, kind, errors = self.check(AWS_CONFIG_FILE=config, AWS_PROFILE=profile)
            self.assertEqual((code, kind), (7, "process"))
            self.assertIn(words, errors)
        with remora.within(10), Client(environment(self.server.url, **KEYLESS, AWS_CONFIG_FILE=config, AWS_PROFILE="slow")) as client:
            client("list", None, "cancelled", cancel=True)

    def test_a_rotated_file_is_read_again(self):
        client = self.client(**KEYLESS, AWS_SHARED_CREDENTIALS_FILE=self.write("credentials", "[default]\naws_access_key_id=A\naws_secret_access_key=a\n"))
        self.assertEqual(self.used(client), "A")
        self.server.respond = lambda request: error(403, "InvalidAccessKeyId") if scope_of(request)[0] == "A" else succeed(request)
        self.assertIn(f"profile default in {self.at}/credentials", client("list", None, "wrong_credentials")["message"])
        self.write("credentials", "[default]\naws_access_key_id=B\naws_secret_access_key=b\n")
        self.assertEqual(self.used(client), "B")

    @buckets.moves_clock
    def test_a_rotated_file_is_read_again_after_a_minute_without_any_rejection(self):
        client = self.client(**KEYLESS, **{**remora.faketime(0), "FAKETIME": None}, FAKETIME_TIMESTAMP_FILE=self.write("clock", "+0m"), FAKETIME_NO_CACHE="1",
                             AWS_SHARED_CREDENTIALS_FILE=self.write("credentials", "[default]\naws_access_key_id=A\naws_secret_access_key=a\n"))
        self.assertEqual(self.used(client), "A")
        self.write("credentials", "[default]\naws_access_key_id=B\naws_secret_access_key=b\n")
        os.replace(self.write("next", "+2m"), f"{self.at}/clock")
        remora.wait_for("the new key", lambda: self.used(client) == "B")

    @buckets.moves_clock
    def test_renewal_starts_15_minutes_early_and_delays_no_request(self):
        def move_clock(minutes):
            os.replace(self.write("next", f"+{minutes}m"), f"{self.at}/clock")

        move_clock(0)
        gate, turns = threading.Event(), in_turn(served(temporary("A")), (403, {}, b""), served(temporary("B", 7200)), (403, {}, b""))
        agent = self.mock(lambda request: (len(agent.requests) == 1 or gate.wait()) and turns(request))
        self.addCleanup(gate.set)
        client = self.client(**KEYLESS, **{**remora.faketime(0), "FAKETIME": None}, FAKETIME_TIMESTAMP_FILE=f"{self.at}/clock", FAKETIME_NO_CACHE="1",
                             AWS_CONTAINER_CREDENTIALS_FULL_URI=agent.url)
        self.assertEqual(self.used(client), "A")
        move_clock(40)
        self.assertEqual((self.used(client), self.used(client), len(agent.requests)), ("A", "A", 1))
        move_clock(46)
        self.assertEqual(self.used(client), "A")
        remora.wait_for("a renewal", lambda: len(agent.requests) == 2)
        self.assertEqual(self.used(client), "A")  # while it hangs
        gate.set()  # it fails, and is repeated 10 s later
        for minutes in range(46, 55):
            move_clock(minutes)
            self.assertIn(self.used(client), "AB")
        remora.wait_for("the new key", lambda: self.used(client) == "B")
        move_clock(121)
        client("list", None, "no_credentials")


if __name__ == "__main__":
    unittest.main(verbosity=2)
