"""A test case with one voter and a bucket in memory, in which each test has a prefix of its own."""
import os
import subprocess
import unittest

import remora
from mounting import mounts
from origins import MemoryBucket, OriginCluster


@mounts
class UrlCase(unittest.TestCase):
    @classmethod
    def setUpClass(cls) -> None:
        cls.bucket = cls.enterClassContext(MemoryBucket())
        cls.cluster = OriginCluster(1, endpoint=cls.bucket.url)
        cls.voter = cls.cluster[1]
        cls.prepare()
        cls.enterClassContext(cls.cluster)

    @classmethod
    def prepare(cls) -> None:
        pass

    def setUp(self) -> None:
        self.prefix = "p" + os.urandom(4).hex()
        self.url = f"s3://bucket/{self.prefix}"

    def put(self, files: dict[str, bytes]) -> None:
        self.bucket.objects.update({f"{self.prefix}/{name}": data for name, data in files.items()})

    def job(self, script: str, url: str | None = None, node: remora.Node | None = None, check: int = 0) -> subprocess.CompletedProcess:
        node = node or self.voter
        top = f"{node.data}.top"
        return node.cli("run", "-v", f"{url or self.url}:{top}", "sh", "-c", f"cd {top} && {script}", check=check)

    def name(self) -> str:
        with self.voter.api() as api:
            return api.call("volume.resolve", url=self.url)["name"]
