"""One object is one thing, whichever volumes show it: commands, refreshes, expiry, and the reuse of data."""
import os
import unittest

import remora
from mounting import mounted
from origin_urls import UrlCase
from queries import ask
from releases import restart
from shared_mounts import read

MIB = 1 << 20


class Case(UrlCase):
    def volumes(self) -> dict[str, str]:
        """The names of this test's live volumes, by their paths below its prefix."""
        with self.voter.api() as api:
            origins = {volume["origin"]["url"]: volume["name"] for volume in api.call("volume.list")["volumes"]}
        return {url.removeprefix(self.url).lstrip("/"): name for url, name in origins.items() if url.startswith(self.url)}

    def downloads(self) -> list[str]:
        """The keys that were read. A first listing tests its permission with a single byte."""
        requests = [request for request in self.bucket.requests if request.headers["Range"] not in (None, "bytes=0-0")]
        return [request.target.removeprefix(f"/bucket/{self.prefix}/") for request in requests if self.prefix in request.target]

    def set_period(self, ms: str) -> None:
        """Commands that run with a short period could stall for longer than that."""
        self.voter.environment["REMORA_TEST_IDLE_MS"] = ms
        restart(self.voter, remora.REMORA)

    def log_of(self, node: remora.Node) -> str:
        return node.tail(1 << 20)


class Commands(Case):
    def test_an_operators_commands_accept_a_new_url_and_see_it_as_it_is_now(self) -> None:
        target = f"{self.cluster.directory}/got"
        commands = {"ls": lambda url: self.voter.cli("ls", url).stdout.count(b"\n"),
                    "cat": lambda url: int(self.voter.cli("cat", f"{url}/count").stdout),
                    "warm": lambda url: ask(self.voter, "warm", url, "--wait")["files"],
                    "get": lambda url: self.voter.cli("get", url, target, "--force") and len(os.listdir(f"{target}/get"))}
        os.mkdir(target)
        for name, count_files in commands.items():
            for n in 1, 2:
                self.put({"cat/count": b"%d" % n} if name == "cat" else {f"{name}/{n}": b"x"})
                self.assertEqual(count_files(f"{self.url}/{name}"), n, name)
        self.assertEqual(set(self.volumes()), set(commands))

    def test_a_mistyped_url_leaves_no_volume(self) -> None:
        self.assertIn(b"contains no files", self.voter.cli("ls", self.url, check=1).stderr)
        self.assertEqual(self.volumes(), {})

    def test_a_mistyped_scheme_gets_the_forms_of_urls(self) -> None:
        for url in "s3:/bucket/p", "S3://bucket/p", "s3a://bucket/p", "http://host.test/p", "https://host.test/p?sig=secret":
            message = self.voter.cli("ls", url, check=1).stderr
            self.assertIn(b"s3://BUCKET/PREFIX", message, url)
            self.assertNotIn(b"secret", message)

    def test_a_volume_may_be_named_https(self) -> None:
        self.voter.cli("volume", "create", "https")
        self.addCleanup(self.voter.cli, "volume", "delete", "https", "-y")
        top = f"{self.cluster.directory}/web"

        self.voter.cli("run", "-v", f"https:/{top}", "sh", "-c", f"echo 1 >{top}/f")
        self.assertEqual(self.voter.cli("cat", "https://f").stdout, b"1\n")

    def test_a_directory_becomes_an_object_and_a_directory_again(self) -> None:
        url = f"{self.url}/a"
        self.put({"a/f": b"1"})
        self.voter.cli("ls", url)
        name = self.volumes()["a"]
        self.voter.cli("tag", name, "kept")

        del self.bucket.objects[f"{self.prefix}/a/f"]
        for data in b"2", b"33":
            self.put({"a": data})
            result = self.voter.cli("cat", url)
            self.assertEqual((result.stdout, b"warning" in result.stderr), (data, False))
        self.assertIn(b"not a single object", self.job("true", url, check=1).stderr)
        self.assertEqual(self.voter.cli("ls", name).stdout, b"")
        self.assertEqual(self.voter.cli("ls", f"{name}@kept").stdout, b"f\n")
        self.voter.cli("ls", self.url)
        self.assertNotIn(b"warning", self.voter.cli("refresh", self.url).stderr)
        self.assertNotIn(name.encode(), self.voter.cli("doctor", check=None).stdout)

        del self.bucket.objects[f"{self.prefix}/a"]
        self.put({"a/g": b"4"})
        self.assertEqual(self.job("cat g", url).stdout, b"4")

    def test_a_directory_of_a_repository_becomes_a_file(self) -> None:
        self.cluster.hub.publish("o/turns", {"a/f": b"1"})
        self.voter.cli("ls", "hf://o/turns/a")

        self.cluster.hub.publish("o/turns", {"a": b"2"})
        for _ in range(2):
            self.assertEqual(self.voter.cli("cat", "hf://o/turns/a").stdout, b"2")

    def test_a_refresh_covers_the_implicit_volumes_above_and_below_it(self) -> None:
        paths = "m/llama", "m", "mm", ""
        self.put({"m/llama/w": b"1", "m/named/w": b"1", "m/purged/w": b"1", "m/purged/x": b"1", "mm/w": b"1"})
        self.cluster.create(self.prefix, url=f"{self.url}/m/named")
        for path in "m/purged", *paths:
            self.voter.cli("ls", f"{self.url}/{path}")
        self.voter.cli("purge", f"{self.url}/m/purged/w", "--force", check=None)
        self.put({"m/llama/w": b"22", "m/named/w": b"22", "mm/w": b"22"})

        self.assertEqual(self.cluster.refresh(f"{self.url}/m")["covered"], 3)

        names = self.volumes()
        for volume, path, size in ("m/llama", "w", 2), ("", "m/llama/w", 2), ("", "mm/w", 1), ("mm", "w", 1), ("m/named", "w", 1):
            self.assertEqual(ask(self.voter, "stat", names[volume], path)["size"], size, (volume, path))
        self.assertEqual(self.voter.cli("ls", names["m/purged"]).stdout, b"x\n")


class Expiry(Case):
    def call_by_url(self, path: str, method: str, **params: object) -> None:
        """As a program that would create the volume again."""
        with self.voter.api() as api:
            api.call(method, name=api.call("volume.resolve", url=f"{self.url}/{path}", create=True)["name"], **params)

    def test_only_an_unused_volume_expires_and_its_url_keeps_working(self) -> None:
        paths = "unused", "unpinned", "mounted", "tagged", "pinned", "named", "purged"
        self.put({f"{path}/{file}": b"1" for path in paths for file in ("f", "g")})
        for path in paths:
            self.voter.cli("ls", f"{self.url}/{path}")

        # None of these keeps the volume.
        unused = f"{self.url}/unused"
        self.job("cat f", unused)
        for words in ("cat", f"{unused}/f"), ("warm", unused), ("get", unused, self.cluster.directory), ("volume", "info", unused), ("cluster", "status"):
            self.voter.cli(*words)

        for path in "unpinned", "mounted", "pinned":
            self.call_by_url(path, "volume.pin")
        self.call_by_url("tagged", "tag.create", tag="t")
        self.voter.cli("ls", self.volumes()["named"])
        self.voter.cli("purge", f"{self.url}/purged/g", "--force")
        self.assertEqual({path for path, name in self.volumes().items() if b"expires" not in self.voter.cli("volume", "info", name).stdout},
                         {"named", "purged"})

        self.set_period("2000")
        with mounted(self.voter, f"{self.url}/mounted"):
            for path in "mounted", "unpinned":
                self.call_by_url(path, "volume.unpin")
            remora.wait_for("the unused volumes stay", lambda: not {"unused", "unpinned"} & set(self.volumes()))
            self.assertEqual(set(self.volumes()), {"mounted", "tagged", "pinned", "named", "purged"})
        remora.wait_for("the unmounted volume stays", lambda: "mounted" not in self.volumes())

        self.set_period("")
        self.assertIn("volume_expired", self.log_of(self.voter))
        self.assertEqual(self.job("cat f", unused).stdout, b"1")


class Reuse(Case):
    def test_overlapping_prefixes_download_an_object_once(self) -> None:
        files = {"m/large": os.urandom(2 * MIB + 1), "m/small": os.urandom(100)}
        self.put(files)
        self.assertEqual(self.job("cat large small", f"{self.url}/m").stdout, b"".join(files.values()))
        before = self.downloads()
        self.voter.cli("warm", f"{self.url}/m", "--wait")  # Only data on the disk is reused.

        self.assertEqual(self.job("cat m/large m/small").stdout, b"".join(files.values()))
        self.assertEqual(self.downloads(), before)

    def test_revisions_and_their_directories_download_a_file_once(self) -> None:
        files = {"d/once.safetensors": os.urandom(2 * MIB + 1), "d/once.json": os.urandom(100)}
        hub = self.cluster.hub

        def read_new_revision(directory: str = "") -> bool:
            """Returns whether it needed no download. A file is reused only after its check has ended."""
            commit = hub.publish("o/once", {**files, "README.md": os.urandom(8)})
            before = sum(hub.sent[name] for name in files)
            names = " ".join(name.removeprefix(directory) for name in files)
            self.assertEqual(self.job(f"cat {names}", f"hf://o/once@{commit}/{directory}").stdout, b"".join(files.values()))
            return sum(hub.sent[name] for name in files) - before <= 1  # the test of the permission

        self.assertFalse(read_new_revision())
        remora.wait_for("each revision is downloaded", read_new_revision)
        self.assertTrue(read_new_revision("d/"))

    def test_a_hub_file_with_another_checksum_is_dropped_and_reported(self) -> None:
        data = os.urandom(2 * MIB)
        hub = self.cluster.hub
        hub.publish("o/bad", {"bad.safetensors": data})
        self.addCleanup(setattr, hub, "filter", hub.filter)
        honest, hub.filter = hub.filter, lambda path, offset, piece: bytes(len(piece))

        with mounted(self.voter, "hf://o/bad") as top:
            self.voter.cli("warm", "hf://o/bad", "--wait", check=None)
            remora.wait_for("the mismatch is not reported", lambda: "origin_mismatch" in self.log_of(self.voter))
            self.assertIn('key="bad.safetensors"', self.log_of(self.voter))

            hub.filter = honest
            remora.wait_for("the wrong bytes stay", lambda: read(f"{top}/bad.safetensors") == data)


if __name__ == "__main__":
    unittest.main()
