"""What every type of origin must do alike. test_origin_differential.py has the random tests of all types."""
# Labels: gate
import functools
import json
import os
import pathlib
import subprocess
import sys
import unittest

import origin_types
import remora
from csi import NEEDS, Failure, Machine
from mounting import mounts
from origin_types import TypedCluster, tree_of
from releases import PREVIOUS, needs_previous, restart
from shared_mounts import at_once

MIB = 1 << 20
PACKAGE = pathlib.Path(__file__).resolve().parents[2] / "node/python/src"
FILES = {
    "config.json": b"{}",
    "empty": b"",
    "d/a b+%é": os.urandom(70000),
    "d/e/weights.bin": os.urandom(5 * MIB + 9),
}

PYTHON_READER = """
import sys, remora, remora.fsspec
url = sys.argv[1]
print(b"".join(remora.Volume.from_name(url, create_if_missing=True).read_file("config.json")).decode())
print(len(remora.fsspec.RemoraFileSystem().cat_file(f"remora://{url}/d/e/weights.bin", -9)))
"""


class Suite:
    """A voter that can read the origin, and a cache that cannot."""
    kind: type[origin_types.Origin]

    @classmethod
    def setUpClass(cls) -> None:
        cls.origin = cls.enterClassContext(cls.kind())
        cls.cluster = cls.enterClassContext(TypedCluster(cls.origin))
        cls.voter, cls.cache = cls.cluster[1], cls.cluster.add_cache("cache")
        cls.top = f"{cls.cluster.directory}/top"

    def fill(self, name: str, files: dict[str, bytes] = FILES) -> str:
        self.origin.put({f"{name}/{path}": data for path, data in files.items()})
        return self.origin.url(name)

    def mounted_tree(self, node: remora.Node, url: str) -> dict[str, bytes]:
        self.assertNotIn(b"warning", node.cli("mount", url, self.top).stderr)
        try:
            return tree_of(self.top)
        finally:
            node.cli("umount", self.top)

    @mounts
    def test_a_node_without_access_mounts_it_through_its_peers(self) -> None:
        url = self.fill("relayed")
        self.assertTrue(self.mounted_tree(self.cache, url) == FILES)
        self.assertEqual(list(self.mounted_tree(self.cache, f"{url}/d/e/")), ["weights.bin"])

    @mounts
    def test_a_new_mount_shows_it_as_it_is_now(self) -> None:
        url = self.fill("fresh", {"changed": b"old", "removed": b"old"})
        self.mounted_tree(self.voter, url)
        self.origin.put({"fresh/changed": b"new", "fresh/removed": None, "fresh/d/added": b"new"})
        self.assertEqual(self.mounted_tree(self.cache, f"{url}/d"), {"added": b"new"})
        self.assertEqual(self.mounted_tree(self.voter, url), {"changed": b"new", "d/added": b"new"})

    @mounts
    def test_a_missing_path_is_an_error(self) -> None:
        url = self.fill("present", {"f": b"1"})
        self.voter.cli("mount", self.origin.url("absent"), self.top, check=1)
        self.assertIn(b"contains no files", self.voter.cli("mount", f"{url}/typo", self.top, check=1).stderr)

    def test_a_read_never_gives_another_version(self) -> None:
        url = self.fill("stale", {"changed": b"old", "removed": b"old"})
        self.cluster.create("stale")
        self.origin.put({"stale/changed": b"new", "stale/removed": None})

        for node in self.voter, self.cache:
            for name in "changed", "removed":
                result = node.cli("cat", "stale", name, check=None)
                if self.origin.keeps_versions:
                    self.assertEqual(result.stdout, b"old")
                else:
                    self.assertEqual(result.stdout, b"")
                    self.assertRegex(
                        result.stderr.decode(), f"{url}/{name}: .*(changed|deleted).*remora refresh"
                    )

        counts = self.cluster.refresh("stale")
        self.assertEqual((counts["changed"], counts["removed"]), (1, 1))
        self.assertEqual(self.cache.cli("cat", "stale", "changed").stdout, b"new")

    def test_a_range_at_the_end_of_a_shortened_object_is_a_change(self) -> None:
        size = 1 << 20
        self.fill("short", {"file": bytes(size) + b"!"})
        self.cluster.create("short")
        self.origin.put({"short/file": bytes(size)})

        for node in self.voter, self.cache:
            with node.api() as api:
                arguments = {"view": api.view("short", read_only=True), "path": "file", "offset": size, "length": 1}
                if self.origin.keeps_versions:
                    self.assertEqual(api.call("fs.read", **arguments)["data"], b"!")
                else:
                    self.assertRaisesRegex(remora.ApiError, "^CHANGED", api.call, "fs.read", **arguments)

    @mounts
    def test_an_unchanged_listing_commits_nothing(self) -> None:
        url = self.fill("same", {"f": b"1"})
        for node in self.voter, self.cache, self.voter:
            self.assertEqual(self.mounted_tree(node, url), {"f": b"1"})
        self.assertEqual(len(json.loads(self.voter.cli("log", "--json", url).stdout)["commits"]), 1)

    def test_what_one_node_has_read_is_not_downloaded_again(self) -> None:
        data = os.urandom(16 * MIB)
        self.fill("shared", {"weights.bin": data})
        self.cluster.create("shared")
        readers = [self.voter, self.cache, self.cluster.add_cache("direct", credentials=True)]
        self.addCleanup(readers[-1].stop)

        self.assertTrue(readers[0].cli("cat", "shared", "weights.bin").stdout == data)
        self.origin.put({"shared/weights.bin": None})
        self.assertEqual(
            set(at_once(lambda node: node.cli("cat", "shared", "weights.bin").stdout, readers)), {data}
        )

    def test_a_scoped_credential_adds_no_origin(self) -> None:
        self.fill("granted", {"f": b"1"})
        self.cluster.create("granted")
        key = f"{self.cluster.directory}/scoped.key"
        remora.run(
            "keygen", key, "--from", self.cluster.key, "--role", "cache", "--volume", "granted:ro", check=True
        )
        scoped = self.cluster.add_cache("scoped", key=key, credentials=True)
        self.addCleanup(scoped.stop)

        self.assertEqual(scoped.cli("cat", self.origin.url("granted/f")).stdout, b"1")
        scoped.cli("mount", self.fill("secret", {"f": b"2"}), self.top, check=7)

    def test_import_copies_it_and_then_only_its_changes(self) -> None:
        url = self.fill("imported")
        self.voter.cli("volume", "create", "copy")

        def imports() -> int:
            result = self.cache.cli("import", "--json", "copy", url, "/model", env=self.origin.variables())
            return json.loads(result.stdout)["downloaded"]

        self.assertEqual(imports(), sum(map(len, FILES.values())))
        self.origin.put({"imported/config.json": b"[1]"})
        self.assertEqual(imports(), 3)
        self.voter.cli("get", "copy", "/model", self.cluster.directory)
        self.assertTrue(tree_of(f"{self.cluster.directory}/model") == FILES | {"config.json": b"[1]"})

    def test_python_reads_it(self) -> None:
        variables = {**os.environ, "PYTHONPATH": str(PACKAGE), "REMORA_SOCKET": self.cache.socket}
        printed = subprocess.check_output(
            [sys.executable, "-c", PYTHON_READER, self.fill("python")], env=variables, cwd="/"
        )
        self.assertEqual(printed, b"{}\n9\n")

    @NEEDS
    def test_only_a_persistent_volume_mounts_it_in_a_pod(self) -> None:
        url = self.fill("pods")
        machine = self.enterContext(
            Machine("--allow=team=*", make_cluster=functools.partial(TypedCluster, self.origin))
        )
        self.assertRaisesRegex(
            Failure, "PERMISSION_DENIED: an inline volume", machine.publish, volume=url, inline="team"
        )

        target = machine.publish(volume=url)
        self.assertTrue(tree_of(target) == FILES)
        machine.unpublish(target)
        machine.wait_clean()

    @needs_previous
    def test_a_node_of_the_previous_release_reads_it(self) -> None:
        self.fill("mixed", {"f": b"1"})
        self.cluster.create("mixed")
        old = self.cluster.add("old")
        old.program, old.environment = PREVIOUS, self.origin.variables(has_access=False)
        old.start().wait_cluster()
        self.addCleanup(old.stop)

        self.assertEqual(old.cli("cat", "mixed", "f").stdout, b"1")
        for program in remora.REMORA, PREVIOUS:
            restart(old, program)
            self.assertEqual(old.cli("cat", "mixed", "f").stdout, b"1")


class S3(Suite, unittest.TestCase):
    kind = origin_types.S3


class Hub(Suite, unittest.TestCase):
    kind = origin_types.Hub


class Google(Suite, unittest.TestCase):
    kind = origin_types.Google


class Azure(Suite, unittest.TestCase):
    kind = origin_types.Azure


class Directory(Suite, unittest.TestCase):
    kind = origin_types.Directory


if __name__ == "__main__":
    unittest.main()
