"""What a node offers of a directory. test_origin_types.py has what file:// shares with the other types."""
import json
import os
import pathlib
import re
import shlex
import subprocess
import unittest

import guides
import remora
from mountd import OTHER, USER, as_user, install_programs
from mounting import mounts
from origin_types import Directory, TypedCluster, tree_of

MIB = 1 << 20
needs_root = unittest.skipUnless(os.geteuid() == 0, "only root can act for other users")


class Directories(unittest.TestCase):
    """One node that other users can reach, because it has a key. `outside` is a file beyond its root."""

    @classmethod
    def setUpClass(cls) -> None:
        cls.origin = cls.enterClassContext(Directory())
        cls.cluster = cls.enterClassContext(TypedCluster(cls.origin))
        cls.node, cls.root, cls.put = cls.cluster[1], cls.origin.root, cls.origin.put
        cls.outside = cls.origin.home / "files-outside/f"
        cls.outside.parent.mkdir()
        cls.outside.write_bytes(b"outside")

    def link(self, targets: dict[str, str | pathlib.Path]) -> None:
        for name, target in targets.items():
            (self.root / name).parent.mkdir(parents=True, exist_ok=True)
            (self.root / name).symlink_to(target)

    def create(self, name: str, path: str | None = None, check: int = 0) -> str:
        """Returns the warnings and errors."""
        url = self.origin.url(path or name)
        return self.node.cli("volume", "create", name, "--origin", url, check=check).stderr.decode()

    def files_of(self, volume: str, node: remora.Node | None = None) -> dict[str, bytes]:
        with remora.scratch() as at:
            (node or self.node).cli("get", volume, "/", f"{at}/copy")
            return tree_of(f"{at}/copy")

    def start_alone(self, *arguments: str, prefix: list[str] | None = None) -> remora.Node:
        directory = self.enterContext(remora.scratch())
        node = remora.Node(directory, "alone", remora.free_ports(1)[0], list(arguments))
        if prefix:
            os.chown(directory, USER, USER)
            node.program = install_programs(directory)
        node.start(prefix=prefix or ()).wait_cluster()
        return node


class Roots(Directories):
    def test_the_error_without_a_root_has_its_remedy(self) -> None:
        self.put({"a model/f": b"1"})
        node, words = self.start_alone(), ("cat", self.origin.url("a model/f"))
        create = "volume", "create", "m", "--origin", self.origin.url("a model")

        remedy = re.search("restart it with `(.*?)`", node.cli(*create, check=7).stderr.decode())[1]
        node.stop()
        node.arguments = shlex.split(remedy)
        node.start().wait_cluster()
        node.cli(*create)
        self.assertEqual(node.cli(*words).stdout, b"1")

    def test_no_url_reaches_beyond_the_root(self) -> None:
        self.link({"escape": self.outside.parent, "climb": "../files-outside", "parent": ".."})
        for url in (
            f"file://{self.outside.parent}",
            f"file://{self.origin.home}",
            *map(self.origin.url, ("escape", "climb", "parent")),
        ):
            with self.subTest(url):
                self.assertIn(
                    b"--origin-roots", self.node.cli("volume", "create", "v", "--origin", url, check=7).stderr
                )
        for url in (
            self.origin.url("../files-outside"),
            "file://host/path",
            "file://relative",
            "file://",
            "file:///",
        ):
            with self.subTest(url):
                self.node.cli("volume", "create", "v", "--origin", url, check=2)

    def test_the_url_may_pass_through_links_within_the_roots(self) -> None:
        self.put({"releases/1/f": b"1", "releases/2/f": b"2"})
        self.link({"latest": "releases/1"})
        self.create("latest")
        self.assertEqual(self.files_of("latest"), {"f": b"1"})

        (self.root / "latest").unlink()
        self.link({"latest": self.root / "releases/2"})
        self.cluster.refresh("latest")
        self.assertEqual(self.files_of("latest"), {"f": b"2"})

    def test_a_link_to_its_own_directory_is_that_directory(self) -> None:
        self.put({"itself/f": b"1"})
        self.link({"itself/dot": ".", "itself/slash": "./"})

        for name in "dot", "slash":
            self.create(name, f"itself/{name}")
            self.assertEqual(self.files_of(name), {"f": b"1"})

    @needs_root
    def test_only_a_trusted_link_may_lead_to_the_root(self) -> None:
        self.put({"aliased/f": b"1"})
        alias = self.origin.home / "alias"
        alias.symlink_to("files")
        self.link({"aliased/g": alias / "aliased/f"})
        node = self.start_alone("--origin-roots", f"/nonexistent, {alias}/")
        node.cli("volume", "create", "v", "--origin", f"file://{alias}/aliased")
        self.assertEqual(self.files_of("v", node), {"f": b"1", "g": b"1"})

        os.lchown(alias, OTHER, OTHER)
        self.assertIn(b"belongs to another user", node.cli("refresh", "v", check=7).stderr)

    def test_a_mistaken_root_is_refused_at_the_start(self) -> None:
        for root in "relative", "/a/../b", "/a//b", ",".join([f"/{'x' * 200}"] * 30):
            result = remora.run("node", "--data", "/nonexistent/data", "--origin-roots", root)
            self.assertEqual(result.returncode, 2)
            self.assertIn(b"origin-roots: ", result.stderr)

    @mounts
    def test_the_guide(self) -> None:
        self.put({"llama/config.json": b"{}"})
        replace = {"/lustre/models": str(self.root), ":/model": f":{self.origin.home}/model",
                   "python serve.py /model": f"cat {self.origin.home}/model/config.json"}
        start, command = guides.commands("guides/directories.md", "The first mount", replace)
        node = self.start_alone(*shlex.split(start)[2:])
        self.assertEqual(guides.run(node, command), "{}")


class Entries(Directories):
    def test_links_are_followed_only_within_the_directory(self) -> None:
        self.put({"links/d/f": b"1", "sibling/f": b"2"})
        followed = {"near": "d/f", "d/up": "../d/./f", "absolute": self.root / "links/d/f", "chain": "near"}
        skipped = {
            "other": "../sibling/f",
            "far": self.outside,
            "broken": "missing",
            "loop": "loop",
            "d/top": "..",
        }
        self.link({f"links/{name}": target for name, target in (followed | skipped | {"twin": "d"}).items()})
        os.mkfifo(self.root / "links/pipe")

        warnings = self.create("links")
        self.assertEqual(self.files_of("links"), dict.fromkeys([*followed, "d/f", "twin/f", "twin/up"], b"1"))
        for name in *skipped, "pipe":
            self.assertIn(f'"{name}" is a ', warnings)

    def test_a_snapshot_reaches_the_blobs_of_its_own_repository(self) -> None:
        repository = "hub/models--owner--name"
        self.put(
            {f"{repository}/blobs/1": b"1", "hub/models--owner--other/blobs/2": b"2", "plain/blobs/3": b"3"}
        )
        self.link({f"{repository}/snapshots/abc/config.json": "../../blobs/1",
                   f"{repository}/snapshots/abc/vae/config.json": "../../../blobs/1",
                   f"{repository}/snapshots/abc/other": "../../../models--owner--other/blobs/2",
                   "plain/snapshots/abc/f": "../../blobs/3"})

        for name, path, files in (
            ("snapshot", f"{repository}/snapshots/abc", ["config.json", "vae/config.json"]),
            ("part", f"{repository}/snapshots/abc/vae", ["config.json"]),
            ("plain", "plain/snapshots/abc", []),
        ):
            self.create(name, path)
            self.assertEqual(self.files_of(name), dict.fromkeys(files, b"1"))

    def test_a_repository_reaches_the_files_that_it_shares_with_others(self) -> None:
        """huggingface_hub keeps large files in one store for the whole cache: utils/_shared_blobs.py."""
        repository, blob = "cache/models--owner--name", f"blobs/ab/{'ab' * 32}"
        self.put({f"cache/{blob}": b"1", f"cache/{blob}.refs": b"2", f"cache2/{blob}": b"3"})
        self.link({f"{repository}/blobs/1": f"../../{blob}",
                   f"{repository}/snapshots/abc/weights": "../../blobs/1",
                   f"{repository}/snapshots/abc/store": "../../../blobs/ab",
                   f"{repository}/snapshots/abc/manifest": f"../../../{blob}.refs",
                   f"{repository}/snapshots/abc/foreign": f"../../../../cache2/{blob}",
                   "cache/plain/f": f"../{blob}"})

        for name, path, files in (
            ("shared-snapshot", f"{repository}/snapshots/abc", ["weights"]),
            ("shared-repository", repository, ["blobs/1", "snapshots/abc/weights"]),
            ("shared-plain", "cache/plain", []),
        ):
            self.create(name, path)
            self.assertEqual(self.files_of(name), dict.fromkeys(files, b"1"))

    def test_a_link_to_its_own_directory_can_end_the_url(self) -> None:
        self.put({"itself/f": b"1"})
        self.link({"itself/latest": "."})
        self.assertIn('"latest" is a link that forms a loop', self.create("itself", "itself/latest"))
        self.assertEqual(self.files_of("itself"), {"f": b"1"})

    def test_a_link_that_replaces_a_listed_name_is_not_followed_out(self) -> None:
        self.put({"swapped/f": b"inside!", "swapped/d/f": b"inside!"})
        self.create("swapped")
        (self.root / "swapped").rename(self.origin.home / "moved")
        self.link({"swapped/f": self.origin.home / "moved/f", "swapped/d": self.origin.home / "moved/d"})

        for name in "f", "d/f":  # These are the very files that were listed, but they have left the root.
            self.assertEqual(self.node.cli("cat", "swapped", name, check=1).stdout, b"")

    @mounts
    def test_scripts_stay_executable(self) -> None:
        self.put({"tools/run": b"#!/bin/sh\necho ran", "tools/empty": b"", "tools/data": b"1"})
        top = f"{self.origin.home}/top"

        def executables() -> bytes:
            words = "find", top, "-type", "f", "-perm", "755", "-printf", "%f\\n"
            return sorted(
                self.node.cli("run", "-v", f"{self.origin.url('tools')}:{top}", "--", *words).stdout.split()
            )

        self.assertEqual(executables(), [])
        for name in "run", "empty":
            (self.root / "tools" / name).chmod(0o755)
        self.assertEqual(executables(), [b"empty", b"run"])
        self.assertEqual(
            self.node.cli("run", "-v", f"{self.origin.url('tools')}:{top}", f"{top}/run").stdout, b"ran\n"
        )

    def test_a_change_that_keeps_the_size_and_the_time_fails_the_read(self) -> None:
        self.put({"edited/f": b"old"})
        self.create("edited")
        path = self.root / "edited/f"
        before = path.stat()
        path.write_bytes(b"new")
        os.utime(path, ns=(before.st_atime_ns, before.st_mtime_ns))
        self.assertIn(b"changed after it was listed", self.node.cli("cat", "edited", "f", check=1).stderr)

    def test_a_directory_that_was_emptied_is_empty(self) -> None:
        self.put({"emptied/f": b"1"})
        self.create("emptied")
        (self.root / "emptied/f").unlink()
        self.assertEqual(self.cluster.refresh("emptied")["removed"], 1)

    def test_import_reads_as_its_user_and_omits_nothing_silently(self) -> None:
        source = self.origin.home / "private"
        source.mkdir(0o700)
        for name, data in {"small": b"1", "large": bytes(5 * MIB), "data": b"2"}.items():
            (source / name).write_bytes(data)
            (source / name).chmod(0o600 if name == "data" else 0o700)
        (source / "far").symlink_to(self.outside)
        self.node.cli("volume", "create", "copy")

        self.assertIn(b"leads out of", self.node.cli("import", "copy", f"file://{source}", check=2).stderr)
        self.node.cli("import", "copy", f"file://{source}", "--exclude", "far")
        self.node.cli("import", "copy", f"file://{source}/small", "/single")
        with self.node.api() as api:
            view = api.view("copy", read_only=True)
            modes = [
                api.call("fs.stat", view=view, path=name)["mode"]
                for name in ("small", "large", "single", "data")
            ]
        self.assertEqual(modes, [0o755, 0o755, 0o755, 0o644])


class Privacy(Directories):
    PRIVATE = {"own": 0o600, "not-for-group": 0o604, "closed": 0o700, "unlisted": 0o711}

    def fill(self, name: str) -> dict[str, bytes]:
        files = dict.fromkeys(["public", "own", "not-for-group", "closed/f", "unlisted/f"], b"1")
        self.put({f"{name}/{path}": data for path, data in files.items()})
        self.link({f"{name}/link": "closed/f"})
        for path, mode in self.PRIVATE.items():
            (self.root / name / path).chmod(mode)
        return files | {"link": b"1"}

    def test_only_files_that_all_users_may_read_are_offered(self) -> None:
        self.fill("mixed")
        warnings = self.create("mixed")
        self.assertEqual(self.files_of("mixed"), {"public": b"1"})
        self.assertEqual(warnings.count("--origin-private"), len(self.PRIVATE) + 1)
        self.assertIn("--origin-private", self.create("closed", "mixed/closed", check=7))

    @mounts
    def test_a_mount_names_the_files_that_it_lacks(self) -> None:
        self.fill("warned")
        result = self.node.cli("run", "-v", f"{self.origin.url('warned')}:{self.origin.home}/top", "true")
        self.assertEqual(result.stderr.count(b"is not readable by all users"), len(self.PRIVATE) + 1)

        result = self.node.cli("mount", self.origin.url("warned/closed"), f"{self.origin.home}/top", check=1)
        self.assertIn(b'"closed" is not readable by all users', result.stderr)

    def test_a_directory_with_only_private_files_is_an_error(self) -> None:
        self.put({"secrets/f": b"1"})
        (self.root / "secrets/f").chmod(0o640)
        self.assertRegex(self.create("secrets", check=7), "secrets/f; .*--origin-private")

    def test_a_read_checks_all_directories_above_the_file_again(self) -> None:
        self.put({"later/d/f": b"1"})
        self.create("later")
        for directory in self.root / "later/d", self.origin.home:
            directory.chmod(0o750)
            try:
                result = self.node.cli("cat", "later", "d/f", check=None)
            finally:
                directory.chmod(0o755)
            self.assertEqual(result.stdout, b"")
            self.assertIn(f"not all users may read {directory};", result.stderr.decode())

    def test_the_operator_can_allow_more(self) -> None:
        files = self.fill("allowed")
        node = self.start_alone(
            "--origin-roots", str(self.root), "--origin-private", "--allow", f"uid:{OTHER}=*"
        )
        node.cli("volume", "create", "v", "--origin", self.origin.url("allowed"))
        self.assertEqual(self.files_of("v", node), files)

    @needs_root
    def test_a_node_that_serves_only_its_user_offers_that_users_files(self) -> None:
        files = self.fill("personal")
        subprocess.run(["chown", "-R", f"{USER}:{USER}", self.root / "personal"], check=True)

        for prefix, arguments, expected in (
            (as_user(), (), len(files)),
            (as_user(), ("--allow", f"uid:{OTHER}=*"), 1),
            (None, (), 1),
        ):  # The mounts of root are open to all users.
            node = self.start_alone("--origin-roots", str(self.root), *arguments, prefix=prefix)
            node.cli("volume", "create", "v", "--origin", self.origin.url("personal"))
            self.assertEqual(json.loads(node.cli("refresh", "v", "--json").stdout)["objects"], expected)
            self.assertEqual(os.stat(node.socket).st_mode & 0o077 == 0, not arguments)


if __name__ == "__main__":
    unittest.main()
