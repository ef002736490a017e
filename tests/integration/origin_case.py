"""A test case for origin volumes, with a bucket in memory whose responses a test can replace."""
import hashlib
import os
import random
import unittest
import urllib.parse

import http_servers
import remora
from disks import REFUSED
from origins import OriginCluster

MIB = 1 << 20
needs_fuse = unittest.skipUnless(os.environ.get("REMORA_FUSE", "1") == "1" and not REFUSED and os.access("/dev/fuse", os.R_OK | os.W_OK), "no FUSE")
noise = random.Random(1).randbytes


class Huge:
    """An object of 10 GiB that takes no memory."""

    def __len__(self):
        return 10 << 30

    def __getitem__(self, part):
        return b"x" * (part.stop - part.start)


def etag_of(data):
    return '"%s"' % ("huge" if isinstance(data, Huge) else hashlib.md5(data).hexdigest())


def refusal(status, code):
    return status, {}, f"<Error><Code>{code}</Code></Error>".encode()


class Bucket(http_servers.Mock):
    """A private bucket that ignores If-Match. fault(request, response) may replace the response to a GET of an object."""

    def __init__(self):
        super().__init__(self.answer)
        self.objects, self.sizes, self.fault = {}, [], None

    def put(self, key, data):
        self.objects[key] = data, etag_of(data)

    def answer(self, request):
        url = urllib.parse.urlsplit(request.target)
        if "Authorization" not in request.headers:
            return refusal(403, "AccessDenied")
        if "list-type" in url.query:
            return self.list(dict(urllib.parse.parse_qsl(url.query)))
        response = self.get(urllib.parse.unquote(url.path).removeprefix("/bucket/"), request.headers["Range"])
        return self.fault(request, response) if self.fault else response

    def list(self, query):
        rows = [f"<Contents><Key>{key}</Key><Size>{len(data)}</Size><ETag>{etag}</ETag><LastModified>2026-01-01T00:00:00.000Z</LastModified></Contents>"
                for key, (data, etag) in sorted(self.objects.items()) if key.startswith(query.get("prefix", "")) and key > query.get("start-after", "")]
        return 200, {}, f"<ListBucketResult><IsTruncated>false</IsTruncated>{''.join(rows)}</ListBucketResult>".encode()

    def get(self, key, wanted):
        if key not in self.objects:
            return refusal(404, "NoSuchKey")
        data, etag = self.objects[key]
        first, last = map(int, wanted.removeprefix("bytes=").split("-"))
        end = min(last + 1, len(data))
        if first >= end:
            return refusal(416, "InvalidRange")
        self.sizes.append(end - first)
        return 206, {"ETag": etag, "Content-Range": f"bytes {first}-{end - 1}/{len(data)}"}, data[first:end]


class Case(unittest.TestCase):
    """Each test has a volume of its own in a cluster with one voter."""
    arguments = ()

    @classmethod
    def setUpClass(cls):
        cls.bucket = cls.enterClassContext(Bucket())
        cls.cluster = cls.enterClassContext(OriginCluster(1, cls.arguments, endpoint=cls.bucket.url))
        cls.voter = cls.cluster[1]

    def setUp(self):
        self.volume = "v" + hashlib.md5(self.id().encode()).hexdigest()[:8]
        self.bucket.fault, self.bucket.sizes = None, []

    def put(self, files):
        for name, data in files.items():
            self.bucket.put(f"{self.volume}/{name}", data)

    def create(self, **files):
        self.put(files)
        self.cluster.create(self.volume)
        self.bucket.sizes = []  # The first listing has read one byte.
        return files

    def check(self, node, files):
        with node.api() as api:
            view = api.view(self.volume, read_only=True)
            for name, data in files.items():
                self.assertTrue(api.read(view, name) == data, f"{node.name}: {name}")

    def fails(self, node, name, symbol, cause, offset=0):
        with node.api() as api, self.assertRaises(remora.ApiError) as caught:
            api.call("fs.read", view=api.view(self.volume, read_only=True), path=name, offset=offset, length=1)
        self.assertEqual(caught.exception.symbol, symbol, caught.exception)
        self.assertRegex(str(caught.exception), f"//.*{self.volume}(@main)?/{name}: .*{cause}")

    def copies(self, files):
        return sum(self.bucket.sizes) / sum(map(len, files.values()))

    def mount(self, node):
        at = os.path.join(self.cluster.directory, self.volume)
        os.mkdir(at)
        node.cli("mount", self.volume, at)
        self.addCleanup(node.cli, "umount", at)
        return at
