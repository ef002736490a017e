"""Stand-ins for cloud services: proxies that add a service's rules to MinIO, which still checks signatures and stores the data.

The rules come from the documents and reports that they cite. None was observed at the service itself.
With REMORA_S3_PROFILE=aws, r2 or gcs, every buckets.Minio runs behind that stand-in."""
import calendar
import time
import urllib.parse

import http_servers

KMS_KEY = "test-key"
ROLE = "User: arn:aws:sts::111122223333:assumed-role/remora/session"


class Request:
    def __init__(self, handler):
        self.method, self.headers = handler.command, handler.headers
        self.path, _, query = handler.path.partition("?")
        self.query = dict(urllib.parse.parse_qsl(query, keep_blank_values=True))
        self.is_signed = "Authorization" in self.headers or "X-Amz-Signature" in self.query
        self.checksums = [name for name in self.headers if name.lower().startswith("x-amz-checksum-")]
        self.creates_object = (self.method == "PUT" and "partNumber" not in self.query) or (self.method == "POST" and "uploads" in self.query)
        self.reads_object = self.method == "GET" and "list-type" not in self.query


class Service(http_servers.Proxy):
    """refusals(request) yields (status, code, message) for each rule that the request breaks."""
    variables = {}  # that a client with credentials needs

    def serve(self, handler):
        for status, code, message in self.refusals(Request(handler)):
            handler.refuse(status, code, message)
            return
        super().serve(handler)


class Aws(Service):
    """A requester-pays bucket whose policy requires one KMS key. The anonymous requests of a public bucket need no payer."""
    variables = {"AWS_REQUEST_PAYER": "true", "AWS_SERVER_SIDE_ENCRYPTION": "aws:kms", "AWS_SSE_KMS_KEY_ID": KMS_KEY}
    archived = ()  # paths
    denied_kms_action = None
    is_key_disabled = False

    def refusals(self, request):
        # Amazon S3 User Guide, "Downloading objects in Requester Pays buckets"
        if request.is_signed and "requester" not in (request.headers["x-amz-request-payer"], request.query.get("x-amz-request-payer")):
            yield 403, "AccessDenied", "Access Denied"
        # Amazon S3 User Guide, "Requiring server-side encryption". The query does not count: github.com/aws/aws-sdk-js-v3/pull/1701
        encryption = request.headers["x-amz-server-side-encryption"], request.headers["x-amz-server-side-encryption-aws-kms-key-id"]
        if request.creates_object and encryption != ("aws:kms", KMS_KEY):
            yield 403, "AccessDenied", f"{ROLE} is not authorized to perform: s3:PutObject with an explicit deny in a resource-based policy"
        # The same page names the permissions, and github.com/buildkite/docs/pull/2344 has the response.
        action = "kms:GenerateDataKey" if request.creates_object else "kms:Decrypt" if request.reads_object else ""
        if action == self.denied_kms_action:
            yield 403, "AccessDenied", f"{ROLE} is not authorized to perform: {action} on this resource"
        # github.com/localstack/localstack/issues/8422
        if action and self.is_key_disabled:
            yield 400, "KMS.DisabledException", ""
        # GetObject in botocore's model of the S3 API
        if request.reads_object and request.path in self.archived:
            yield 403, "InvalidObjectState", ""


class R2(Service):
    def __init__(self, upstream):
        super().__init__(upstream)
        self.written = {}  # path: time

    def refusals(self, request):
        # github.com/vectordotdev/vector/issues/23029 has the error; that an MD5 with a SHA-256 causes it is inferred.
        # One SHA-256 alone is verified: github.com/Alos-no/Cloudflare.NET/pull/43
        if len(request.checksums) + ("Content-MD5" in request.headers) > 1:
            yield 400, "InvalidRequest", "You can only specify one non-default checksum at a time."
        # Cloudflare R2 docs, "Error codes", 10018
        if "X-Amz-Expires" in request.query:
            signed = calendar.timegm(time.strptime(request.query["X-Amz-Date"], "%Y%m%dT%H%M%SZ"))
            if time.time() > signed + int(request.query["X-Amz-Expires"]):
                yield 400, "ExpiredRequest", ""
        # The same page, 10058: one write per key and second. The retry passes here, so that no test depends on a random pause.
        if request.creates_object and time.time() < self.written.pop(request.path, 0) + 1:
            yield 429, "TooManyRequests", ""

    def serve(self, handler):
        super().serve(handler)
        request = Request(handler)
        if request.creates_object and handler.status == 200:
            self.written[request.path] = time.time()


class Gcs(Service):
    def refusals(self, request):
        # github.com/milvus-io/milvus-storage/pull/480 is about the SDK's default CRC. That it applies to the SHA-256 is inferred.
        if request.method == "PUT" and request.checksums:
            yield 400, "ExcessHeaderValues", ""
        # github.com/supabase/storage/issues/898, github.com/minio/mc/issues/4778
        if request.method == "POST" and "delete" in request.query:
            yield 400, "NotImplemented", ""


PROFILES = {"aws": Aws, "r2": R2, "gcs": Gcs}
