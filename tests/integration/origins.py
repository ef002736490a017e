"""A cluster for origin volumes, with a MinIO server and a Hub on loopback.

    with OriginCluster() as cluster:
        cluster.put({"v/a": b"1"})                       # objects in s3://bucket
        cluster.create("v")                              # mirrors s3://bucket/v, and lists it
        cluster.hub.publish("owner/name", {"a": b"1"})
        cluster.create("m", url="hf://owner/name")
        cache = cluster.add_cache("c1")                  # without credentials
        cluster.gets(), cluster.lists()                  # the requests that have reached the bucket
"""
import concurrent.futures
import contextlib
import hashlib
import json
import os
import urllib.parse

import buckets
import http_servers
import hub_server
import remora

TOKEN = "hf_operator"

# No test may find the user's own token or Hub.
for inherited in [name for name in os.environ if name.startswith(("HF_", "HUGGING_FACE_"))]:
    del os.environ[inherited]


class MemoryBucket(http_servers.Mock):
    """A bucket for an OriginCluster's `endpoint`. `objects` maps keys to bytes. While `status` is set, it refuses every request."""

    def __init__(self) -> None:
        super().__init__(self.answer)
        self.objects: dict[str, bytes] = {}
        self.status: int | None = None

    def answer(self, request: http_servers.Request) -> tuple[int, dict[str, str], bytes]:
        url = urllib.parse.urlsplit(request.target)
        if self.status is not None:
            return self.status, {}, b""
        if "list-type" in url.query:
            return self.list(dict(urllib.parse.parse_qsl(url.query)))

        data = self.objects.get(urllib.parse.unquote(url.path).removeprefix("/bucket/"))
        if data is None:
            return 404, {}, b"<Error><Code>NoSuchKey</Code></Error>"
        first, last = map(int, request.headers["Range"].removeprefix("bytes=").split("-"))
        part = data[first:last + 1]
        return 206, {"ETag": self.etag(data), "Content-Range": f"bytes {first}-{first + len(part) - 1}/{len(data)}"}, part

    def list(self, query: dict[str, str]) -> tuple[int, dict[str, str], bytes]:
        objects = dict(self.objects)
        keys = sorted(key for key in objects if key.startswith(query.get("prefix", "")) and key > query.get("continuation-token", ""))
        body = "".join(f"<Contents><Key>{key}</Key><Size>{len(objects[key])}</Size><ETag>{self.etag(objects[key])}</ETag></Contents>" for key in keys[:1000])
        if len(keys) > 1000:
            body += f"<IsTruncated>true</IsTruncated><NextContinuationToken>{keys[999]}</NextContinuationToken>"
        else:
            body += "<IsTruncated>false</IsTruncated>"
        return 200, {}, f"<ListBucketResult>{body}</ListBucketResult>".encode()

    @staticmethod
    def etag(data: bytes) -> str:
        return f'"{hashlib.md5(data).hexdigest()}"'


class OriginCluster(remora.Cluster):
    """It runs within a `with` block. Its nodes reach the server through `proxy`, and the voters have its credentials and TOKEN.

    server: a running buckets.Server that outlives the cluster; by default, the cluster starts its own MinIO.
    endpoint: a URL that replaces the proxy, such as that of a mock. The cluster then starts no server.
    environments: variables for single voters, by their number from 1. An empty text hides a variable."""

    def __init__(self, n=3, arguments=(), server=None, endpoint=None, environments=None):
        super().__init__(n, environments, arguments)
        self.server, self.endpoint, self.proxy, self.hub = server, endpoint, None, None
        self.stack = contextlib.ExitStack()

    def start(self):
        self.hub = self.stack.enter_context(hub_server.Hub())
        if self.endpoint is None:
            self.server = self.server or self.stack.enter_context(buckets.Minio())
            self.proxy = self.stack.enter_context(http_servers.Proxy(self.server.url))
            self.endpoint = self.proxy.url
        for node in self.nodes:
            node.environment = {**self.environment(), **node.environment}
        return super().start()

    def close(self):
        with self.stack:
            super().close()

    def environment(self, credentials=True):
        secrets = {"HF_TOKEN": TOKEN} if credentials else {"AWS_ACCESS_KEY_ID": None, "AWS_SECRET_ACCESS_KEY": None}
        return (self.server or buckets).environment(self.endpoint, HF_ENDPOINT=self.hub.url, HF_HOME="/nonexistent", **secrets)

    def add_cache(self, name, *arguments, key=None, credentials=False):
        node = self.add(name, *arguments, key=key)
        node.environment = self.environment(credentials)
        node.start().wait_cluster()
        return node

    def derive_cache_key(self, name, *options):
        """Without one, a cache has the cluster key."""
        path = f"{self.directory}/{name}.key"
        remora.run("keygen", path, "--from", self.key, "--role", "cache", *options, check=True)
        return path

    def put(self, objects):
        """Writes {key: bytes}. None deletes an object."""
        def write(key, data):
            if data is None:
                self.server.s3.delete_object(Bucket="bucket", Key=key)
            else:
                self.server.s3.put_object(Bucket="bucket", Key=key, Body=data)

        with concurrent.futures.ThreadPoolExecutor(4) as pool:
            list(pool.map(write, objects, objects.values()))

    def make_public(self):
        statement = {"Effect": "Allow", "Principal": "*", "Action": ["s3:GetObject", "s3:ListBucket"], "Resource": ["arn:aws:s3:::bucket", "arn:aws:s3:::bucket/*"]}
        self.server.s3.put_bucket_policy(Bucket="bucket", Policy=json.dumps({"Version": "2012-10-17", "Statement": [statement]}))

    def create(self, name, *options, url=None):
        """Creates a volume that mirrors the URL, or the prefix of the same name."""
        self[1].cli("volume", "create", name, "--origin", url or f"s3://bucket/{name}", *options)

    def refresh(self, name, node=None):
        return json.loads((node or self[1]).cli("refresh", name, "--json").stdout)

    def lists(self):
        return [request for request in self.proxy.requests if "list-type=" in request.target]

    def gets(self):
        return [request for request in self.proxy.requests if request.method == "GET" and "list-type=" not in request.target]
