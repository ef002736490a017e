"""Without any option, no program gets bytes that the disk has damaged before the node's start, or more than a day before the open."""
import mmap
import os
import pathlib
import random
import unittest

import remora
import s3_endpoint
from damage import MIB, rot
from file_calls import read
from hub_endpoint import endpoints, resolve
from hub_server import Hub
from mounting import cached_pages, mounted, mounts, needs_passthrough
from releases import PREVIOUS, needs_previous

NAME = "model.safetensors"
DATA = random.Random(1).randbytes(20 * MIB + 77)  # too large for an open to check it
AT = -2 * MIB
DAY_S = 24 * 3600


def mapped(path):
    with open(path, "rb") as file, mmap.mmap(file.fileno(), 0, prot=mmap.PROT_READ) as mapping:
        return mapping[:]


def has_passthrough(path):
    """Without passthrough, a mapping always fills the mount's page cache."""
    with open(path, "rb") as file, mmap.mmap(file.fileno(), 0, prot=mmap.PROT_READ) as mapping:
        return mapping[:1] != b"" and cached_pages(file.fileno()) == 0


class Case(unittest.TestCase):
    data = DATA

    def setUp(self):
        self.cluster = self.enterContext(remora.Cluster(1))
        self.voter = self.cluster[1]
        self.voter.cli("volume", "create", "v")
        self.voter.cli("put", "v", "-", NAME, input=self.data)
        self.cache = self.cluster.add("cache", "--scrub", "0")

    def start(self):
        self.cache.start().cli("wait", "--volume", "v")

    def warm(self):
        self.cache.cli("warm", "v", "--wait")

    def damage_while_stopped(self):
        self.warm()
        self.cache.kill()
        rot(self.cache, self.data, AT)
        self.start()

    def mount(self, *options):
        return os.path.join(self.enterContext(mounted(self.cache, "v", *options, name="mount" + "".join(options))), NAME)

    def knows_damage(self):
        with self.cache.api() as api:
            return api.call("fs.stat", view=api.view("v"), path=NAME)["damaged"]


class Descriptors(Case):
    def test_fs_open(self):
        self.start()
        self.damage_while_stopped()
        with self.cache.api() as api:
            view = api.view("v")
            self.assertRaisesRegex(remora.ApiError, "BUSY", api.call, "fs.open", view=view, path=NAME, if_ready=True)
            api.call("fs.open", view=view, path=NAME)
            with open(api.fds.pop(), "rb") as file:
                self.assertTrue(file.read() == DATA)

    def test_a_checkout_with_hard_links(self):
        self.start()
        self.damage_while_stopped()
        target = pathlib.Path(self.cache.directory, "checkout")
        self.cache.cli("checkout", "v", str(target), "--hardlink")
        self.assertEqual((target / NAME).stat().st_nlink, 2)
        self.assertTrue((target / NAME).read_bytes() == DATA)

    def test_the_s3_endpoint(self):
        self.start()
        self.damage_while_stopped()
        with s3_endpoint.serve(self.cache, "v") as client:
            self.assertEqual(client.get(f"/v/{NAME}", Range="bytes=0-9").body, DATA[:10])
            self.assertFalse(self.knows_damage(), "a small read has checked the whole file")
            self.assertTrue(client.get(f"/v/{NAME}").body == DATA)

    @needs_previous
    def test_a_file_that_the_previous_release_has_stored(self):
        self.cache.program = PREVIOUS
        self.start()
        self.cache.program = remora.REMORA
        self.damage_while_stopped()
        self.cache.cli("checkout", "v", target := f"{self.cache.directory}/checkout", "--hardlink")
        self.assertTrue(read(f"{target}/{NAME}") == DATA)

        self.cache.kill()
        self.cache.program = PREVIOUS
        self.start()
        self.cache.cli("volume", "fsck", "v")


class HubEndpoint(unittest.TestCase):
    def test_a_whole_file_is_repaired_before_it_is_sent(self):
        hub = self.enterContext(Hub())
        commit = hub.publish("o/m", {"model.bin": DATA})
        *_, endpoint = self.enterContext(endpoints(hub, caches=1))
        endpoint.get(resolve("o/m"))
        remora.wait_for("the blob", lambda: endpoint.has(f"models--o--m/snapshots/{commit}/model.bin"))
        endpoint.node.cli("warm", "hub", "--wait")
        endpoint.node.stop()
        rot(endpoint.node, DATA, AT)
        endpoint.node.start().cli("wait", "--volume", "hub")
        self.assertTrue(endpoint.get(resolve("o/m")) == DATA)


@mounts
class Mounts(Case):
    def test_every_kind_of_mount_repairs_the_damage(self):
        self.start()
        for options, load in [([], read), (["--read-only"], read), (["--read-only", "--preload"], mapped),
                              (["--follow"], mapped), (["--shared"], read)]:
            self.damage_while_stopped()
            with mounted(self.cache, "v", *options) as top:
                self.assertTrue(load(f"{top}/{NAME}") == DATA, options)

    def test_the_read_fails_if_no_peer_has_the_data(self):
        self.voter.stop()
        rot(self.voter, DATA, AT)
        self.voter.start().cli("wait", "--volume", "v")
        with mounted(self.voter, "v", "--read-only") as top:
            self.assertRaises(OSError, read, f"{top}/{NAME}")

    def test_a_small_read_does_not_wait_for_the_rest_of_the_file(self):
        self.start()
        self.damage_while_stopped()
        with open(self.mount("--read-only"), "rb", buffering=0) as file:
            self.assertEqual(file.read(8), DATA[:8])
        self.assertFalse(self.knows_damage())

    @needs_passthrough
    def test_a_file_has_passthrough_once_it_is_checked(self):
        self.start()
        self.warm()
        self.assertTrue(has_passthrough(path := self.mount("--read-only")))

        self.cache.kill()
        self.start()
        with open(path, "rb") as first:
            self.assertFalse(has_passthrough(path))
            self.assertTrue(first.read(16 * MIB) == DATA[:16 * MIB])
        remora.wait_for("an open checks a short rest itself", lambda: has_passthrough(path))

        self.cache.kill()
        self.start()
        self.assertTrue(has_passthrough(self.mount("--read-only", "--preload")))

    @needs_passthrough
    def test_a_new_open_does_not_inherit_the_passthrough_of_an_older_one(self):
        self.start()
        self.warm()
        with open(path := self.mount("--read-only"), "rb"):
            self.damage_while_stopped()
            self.assertTrue(mapped(path) == DATA)

    @needs_passthrough
    def test_an_open_without_a_lookup_waits_for_the_check(self):
        """A bind mount of a file reaches its inode in the same way."""
        self.start()
        self.warm()
        with open(self.mount("--read-only"), "rb") as server:
            path = f"/proc/self/fd/{server.fileno()}"
            self.cache.kill()
            self.start()
            self.assertTrue(mapped(path) == DATA)
            self.damage_while_stopped()
            self.assertRaises(OSError, mapped, path)

    def set_clock(self, days):
        path = pathlib.Path(self.cluster.directory, "next-clock")
        path.write_text(f"+{days * (DAY_S + 60)}")
        return path.replace(path.with_name("clock"))

    def start_with_clock(self):
        clock = self.set_clock(0)
        self.cache.environment = {**remora.faketime(0), "FAKETIME_TIMESTAMP_FILE": str(clock), "FAKETIME_NO_CACHE": "1"}
        del self.cache.environment["FAKETIME"]
        self.start()

    def test_a_check_expires_after_a_day_and_so_do_cached_pages(self):
        self.start_with_clock()
        paths = [self.mount(), self.mount("--read-only")]

        for days, path in enumerate(paths, 1):
            self.warm()
            rot(self.cache, DATA, AT)
            self.assertFalse(read(path) == DATA)
            self.set_clock(days)
            self.assertTrue(read(path) == DATA)

    def test_a_file_that_has_stayed_open_since_it_was_written(self):
        self.start_with_clock()
        path, data = self.mount("--commit", "manual") + ".new", DATA[1:3 * MIB]
        with open(path, "wb", buffering=0) as file:
            file.write(data)
            self.cache.cli("commit", os.path.dirname(path))
            self.cache.cli("warm", "v", os.path.basename(path), "--wait")
            rot(self.cache, data, AT)
            self.set_clock(1)
            os.posix_fadvise(file.fileno(), 0, 0, os.POSIX_FADV_DONTNEED)
            self.assertRaises(OSError, read, path)
        self.assertTrue(read(path) == data)


@mounts
class LongLoads(Case):
    data = DATA + DATA[1:12 * MIB]

    def test_the_node_checks_ahead_of_a_reader(self):
        self.start()
        self.damage_while_stopped()
        with open(self.mount("--read-only"), "rb") as file:
            self.assertTrue(file.read(9 * MIB) == self.data[:9 * MIB])
            remora.wait_for("the damage is found", lambda: "content_damaged" in self.cache.tail())
            self.assertTrue(file.read() == self.data[9 * MIB:])


@mounts
@needs_passthrough
class SmallFiles(Case):
    data = DATA[-3 * MIB:]

    def test_an_open_checks_the_file_and_keeps_passthrough(self):
        self.start()
        self.warm()
        self.cache.kill()
        self.start()
        self.assertTrue(has_passthrough(path := self.mount("--read-only")))

        self.damage_while_stopped()
        self.assertTrue(mapped(path) == self.data)

    def test_a_second_open_gets_the_repaired_file(self):
        self.start()
        self.warm()
        with open(path := self.mount("--read-only"), "rb"):
            self.damage_while_stopped()
            self.assertTrue(mapped(path) == self.data)


if __name__ == "__main__":
    unittest.main()
