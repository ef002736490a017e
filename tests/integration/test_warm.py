"""What lies on a node that only caches is its users' to say: files come before they are needed (warm), stay although others want the room, also
after later commits and restarts (pin), and go when they are told to (evict). What a voter keeps, and the only copy of anything, stays."""
# Labels: gate long
import concurrent.futures
import json
import os
import pathlib
import random
import unittest

import damage
import remora

MIB = 1 << 20
NO_LINKS = {"broken_links": 0, "warning": ""}


def content(name, size=5 * MIB):
    return random.Random(name).randbytes(size)


class Warm(unittest.TestCase):
    def begin(self, *files, size=40 * MIB, voters=1):
        """A volume with these files, and a cache of that size beside its voters."""
        self.cluster = self.enterContext(remora.Cluster(voters))
        self.cluster[1].cli("volume", "create", "v")
        for name in files:
            self.put(name)
        self.cache = self.cluster.add("cache", "--cache-size", str(size)).start()
        self.cache.wait_cluster()
        return self.cache

    def put(self, name, data=None):
        self.cluster[1].cli("put", "v", "-f", "-", f"/{name}", input=content(name) if data is None else data)

    def json(self, *words, node=None):
        return json.loads((node or self.cache).cli(*words, "--json").stdout)

    def refuse(self, code, *words, node=None):
        result = (node or self.cache).cli(*words, check=None)
        self.assertEqual(result.returncode, code, result.stderr)
        return result.stderr.decode()

    def here(self, path):
        """Whether all bytes of a file are on the cache."""
        return self.json("stat", "v", path, "--local")["complete"]

    def held(self):
        with self.cache.api() as api:
            return api.call("cluster.status")["contents"]["bytes"]

    def wanted(self):
        """The files that are on their way to the cache."""
        return sorted(transfer["path"] for transfer in self.json("cluster", "transfers")["transfers"])

    def state(self, name):
        return next(member["state"] for member in self.json("cluster", "members")["members"] if member["name"] == name)

    def crowd(self, n=10):
        """More than the cache holds goes through it."""
        for i in range(n):
            self.put(f"other/{i}")
            with remora.scratch() as target:  # Unlike `cat`, `get` stores the whole file on a busy disk too.
                self.cache.cli("get", "v", f"/other/{i}", target)

    def test_what_is_warm_is_read_without_its_voters(self):
        self.begin("models/a", "models/b", "rest")
        self.assertEqual(self.json("warm", "v", "/models", "--wait"), {"files": 2, "bytes": 10 * MIB, "missing": 10 * MIB, "fetched": 10 * MIB, **NO_LINKS})
        self.assertEqual(self.json("warm", "v", "/models", "--wait")["missing"], 0)
        self.assertFalse(self.here("/rest"))
        self.cluster[1].kill()
        for name in ("models/a", "models/b"):
            self.assertEqual(self.cache.cli("cat", "v", f"/{name}", "--local").stdout, content(name))
        self.cluster[1].start()

    def test_it_reports_only_the_bytes_that_were_transferred(self):
        """Chunks that an earlier version shares are taken from the local disk."""
        self.begin()
        self.put("model", content("model", 12 * MIB))
        self.cache.cli("warm", "v", "--wait")
        self.put("model", content("model", 12 * MIB)[:10 * MIB] + content("tuned", 2 * MIB))
        self.assertIn(b"12.0 MiB: all local; 2.0 MiB fetched", self.cache.cli("warm", "v", "--wait").stderr)
        self.put("small", content("small", 100_000))
        self.assertEqual(self.json("warm", "v", "--wait")["fetched"], 100_000)

    def test_it_goes_on_without_its_caller(self):
        self.begin("a", "b")
        told = self.cache.cli("warm", "v").stderr.decode()
        self.assertIn("--wait", told)
        remora.wait_for("a warm that nobody waited for has not come to its end", lambda: self.here("/a") and self.here("/b"))
        before = self.cache.descriptors()
        for _ in range(20):
            self.cache.cli("warm", "v")
        remora.wait_for("their connections stay", lambda: self.cache.descriptors() < before + 10)

    def test_who_may_only_ask_leaves_room_for_others(self):
        """Calls that nobody waits for are few, and pins that last have their own room."""
        self.begin("a")
        self.cache.cli("ls", "v")
        self.cluster[1].pause()  # they take as long as it does
        try:
            with self.cache.api() as api:
                for _ in range(8):
                    self.assertEqual(api.call("volume.warm", name="v", local=True, wait=False)["missing"], 5 * MIB)
                with self.assertRaises(remora.ApiError) as refusal:
                    api.call("volume.warm", name="v", local=True, wait=False)
                self.assertEqual(refusal.exception.symbol, "BUSY")
                self.assertIn("--wait", str(refusal.exception))
                api.call("volume.pin", name="v", local=True, wait=False)
        finally:
            self.cluster[1].resume()
        remora.wait_for("all come to their end", lambda: self.here("/a"))
        self.cache.cli("warm", "v")

    def test_what_is_being_warmed_takes_no_room_from_pins(self):
        self.begin("a")
        with self.cluster[1].api() as api:
            view = api.view("v")
            for i in range(99):
                api.write(view, f"small/{i}", b"")
            api.commit(view)
        self.cache.cli("ls", "v")
        paths = ["a", *(f"small/{i}" for i in range(99))]
        self.cluster[1].pause()
        try:
            with self.cache.api() as api:
                for _ in range(10):
                    api.send("volume.warm", name="v", paths=paths, local=True)
                with self.assertRaises(remora.ApiError) as refusal:
                    api.call("volume.warm", name="v", paths=["a"], local=True)
                self.assertEqual(refusal.exception.symbol, "BUSY")
                api.call("volume.pin", name="v", paths=["a"], local=True, wait=False)
        finally:
            self.cluster[1].resume()
        self.cache.cli("warm", "v", "--wait")  # who has gone holds nothing

    def test_bytes_of_several_names_come_once(self):
        self.begin("a", size=12 * MIB)
        for i in range(4):
            self.cluster[1].cli("cp", "v", "/a", f"/copy{i}")
        self.assertEqual(self.json("warm", "v", "--wait"), {"files": 5, "bytes": 25 * MIB, "missing": 5 * MIB, "fetched": 5 * MIB, **NO_LINKS})

    def test_pins_right_behind_each_other_are_all_kept(self):
        self.begin("a", "b", "c")
        for name in ("a", "b", "c"):
            self.cache.cli("pin", "v", f"/{name}")
        remora.wait_for("all are here", lambda: [pin["present"] for pin in self.json("pin")["pins"]] == 3 * [5 * MIB], 60 * remora.SLOW)

    def test_too_little_room_is_said_before_it_begins(self):
        self.begin(*(f"t/{i}" for i in range(5)), size=16 * MIB)
        for verb in ("warm", "pin"):
            told = self.refuse(5, verb, "v", "--wait")
            self.assertIn("25 MiB", told)
            self.assertIn("--cache-size", told)
        self.assertEqual(self.held(), 0)
        self.assertEqual(self.json("pin")["pins"], [])
        self.cache.cli("warm", "v", "/t/0", "/t/1", "--wait")
        self.cache.cli("warm", "v", "/t/2", "/t/3", "--wait")  # in their place
        self.assertTrue(self.here("/t/2") and self.here("/t/3"))

    def test_what_nobody_has_is_named_and_the_rest_comes(self):
        self.begin("a", "b")
        self.cluster[1].stop()
        os.remove(damage.rot(self.cluster[1], content("a")))
        self.cluster[1].start()
        told = self.refuse(1, "warm", "v", "--wait")
        self.assertIn("/a", told)
        self.assertTrue(self.here("/b"))

    def test_it_waits_for_a_holder_as_long_as_it_was_told(self):
        """A reader who begins later, and does not say how long he waits, gives up first. Then the holder comes back."""
        self.begin("a", "b", "c", "d/e")
        self.cache.cli("ls", "v")
        self.cluster[1].kill()
        with self.cache.api() as api:
            view = api.view("v", read_only=True, local=True)
            for method, params in (("volume.warm", {"name": "v", "local": True}), ("fs.fetch", {"view": view, "path": "a"}),
                                   ("fs.open", {"view": view, "path": "a"})):
                with self.assertRaises(remora.ApiError) as refusal:
                    api.call(method, timeout_ms=1000, **params)
                self.assertEqual(refusal.exception.symbol, "UNAVAILABLE")
        patient = "--local", "--timeout", str(remora.READY_S)
        with concurrent.futures.ThreadPoolExecutor(4) as pool:
            warm = pool.submit(self.json, "warm", "v", "/a", "--wait", *patient)
            cat = pool.submit(self.cache.cli, "cat", "v", "/b", *patient)
            get = pool.submit(self.cache.cli, "get", "v", "/c", f"{self.cluster.directory}/c", *patient)
            checkout = pool.submit(self.cache.cli, "checkout", "v:/d", f"{self.cluster.directory}/d", *patient)
            for _ in range(2):
                self.refuse(3, "cat", "v", "/a", "--local")
            self.assertEqual([verb.done() for verb in (warm, cat, get, checkout)], 4 * [False])
            self.cluster[1].start()
            self.assertEqual(warm.result()["missing"], 5 * MIB)
            self.assertEqual(cat.result().stdout, content("b"))
            for verb, name in (get, "c"), (checkout, "d/e"):
                verb.result()
                self.assertEqual(pathlib.Path(self.cluster.directory, name).read_bytes(), content(name))
        self.assertTrue(self.here("/a"))

    def test_what_is_partly_here_counts_for_what_it_is(self):
        """The file takes more than half of the cache, so there would be no space for it if it counted twice."""
        self.begin()
        self.put("a", content("a", 25 * MIB + 1))
        self.cache.cli("cat", "v", "/a", "--offset", str(25 * MIB))  # its last chunk, of one byte
        self.cluster[1].kill()
        remora.wait_for("the chunk is written",
                        lambda: self.json("pin", "v", "/a", "--local")["missing"] == 25 * MIB)
        self.assertEqual(self.json("pin")["pins"][0]["present"], 1)
        self.cluster[1].start()
        self.cache.cli("warm", "v", "--wait")
        self.assertEqual(self.json("pin")["pins"][0]["present"], 25 * MIB + 1)

    def test_what_a_restart_has_interrupted_goes_on(self):
        """Again the file takes more than half of the cache. Of what the first life left only the space is known."""
        self.begin()
        self.put("a", content("a", 25 * MIB))
        for chunk in range(23, 3, -1):  # backwards, so that nothing is read ahead
            self.cache.cli("cat", "v", "/a", "--offset", str(chunk * MIB), "--length", str(MIB // 2))
        self.cache.kill()
        self.cache.start()
        self.cache.cli("warm", "v", "--wait")
        self.assertEqual(self.cache.cli("cat", "v", "/a").stdout, content("a", 25 * MIB))

    def test_what_is_partly_here_makes_no_room_for_itself(self):
        self.begin()
        self.put("a", content("a", 20 * MIB))
        self.put("b", content("b", 12 * MIB))
        self.put("c", content("c", 9 * MIB))
        self.cache.cli("pin", "v", "/a", "--wait")
        for chunk in range(10, 2, -1):
            self.cache.cli("cat", "v", "/b", "--offset", str(chunk * MIB), "--length", str(MIB // 2))
        self.cache.kill()  # so that nobody fetches it any more
        self.cache.start()
        self.assertIn(b"has room for 20 MiB", self.cache.cli("pin", "v", "/b", "/c", check=5).stderr)

    def test_a_pin_follows_a_file_of_which_one_version_fits(self):
        self.begin()
        for version in "first", "second":
            self.put("a", content(version, 25 * MIB))
            self.cache.cli("pin", "v", "/a")
            remora.wait_for(f"the {version} version comes", lambda: self.here("/a"))

    def test_what_is_unpinned_is_fetched_no_further(self):
        """Both files would take minutes."""
        self.begin()
        for name in "a", "b":
            self.put(name, content(name, 48 * MIB))
        self.cache = self.cluster.add("slow", "--download-limit", "256K").start()
        self.cache.wait_cluster()
        self.cache.cli("pin", "v", "/a", "/b")
        remora.wait_for("both are asked for", lambda: self.wanted() == ["a", "b"])
        self.cache.cli("unpin", "v", "/a")
        remora.wait_for("only what is still pinned is asked for", lambda: self.wanted() == ["b"])

    def test_a_pin_follows_commits_after_a_long_fetch(self):
        """The node rests between its searches for ten times as long as they take. If the fetch counted, that would be 160 s."""
        self.begin()
        self.put("pinned/a", content("a", 16 * MIB))
        cache = self.cluster.add("slow", "--download-limit", "1M").start()
        cache.wait_cluster()
        cache.cli("pin", "v", "/pinned")
        remora.wait_for("what is pinned comes", lambda: self.json("stat", "v", "/pinned/a", node=cache)["complete"])
        self.put("pinned/b", content("b", MIB))
        remora.wait_for("what a later commit put there comes", lambda: self.json("stat", "v", "/pinned/b", node=cache)["complete"])

    def test_a_pin_keeps_what_others_would_push_out(self):
        self.begin("keep/a", "keep/b")
        self.cache.cli("pin", "v", "/keep", "--wait")
        self.crowd()
        self.assertTrue(self.here("/keep/a") and self.here("/keep/b"))
        self.assertEqual(self.json("pin")["pins"],
                         [{"volume": "v", "at": "", "path": "keep", "files": 2, "bytes": 10 * MIB, "present": 10 * MIB}])
        self.assertIn("v:/keep", self.cache.cli("pin").stdout.decode())
        self.assertEqual(self.json("unpin", "v"), {"count": 1})
        self.assertEqual(self.json("pin")["pins"], [])
        self.crowd()
        self.assertFalse(self.here("/keep/a") and self.here("/keep/b"))

    def test_more_than_the_cache_holds_can_be_read_but_not_warmed(self):
        self.begin("more", size=4 * MIB)
        out = os.path.join(self.cluster.directory, "more")
        self.cache.cli("get", "v", "/more", out)
        with open(out, "rb") as file:
            self.assertEqual(file.read(), content("more"))
        told = self.refuse(5, "warm", "v", "/more")
        self.assertIn("--cache-size", told)
        self.assertIn("may store 4 MiB", told)

    def test_a_pin_is_of_names_and_lasts(self):
        """A later commit's bytes come by themselves, what they replace may go, and a restart changes nothing."""
        self.begin("keep/a")
        self.cache.cli("pin", "v", "/keep/", "--wait")
        self.put("keep/a", content("second"))
        self.put("keep/b")
        remora.wait_for("what was committed later is here", lambda: self.here("/keep/a") and self.here("/keep/b"))
        self.assertEqual(self.cache.stop(), 0)
        self.put("keep/c")
        self.cache.start().wait_cluster()
        remora.wait_for("what was committed meanwhile is here", lambda: self.here("/keep/c"))
        self.crowd()
        for name in ("keep/a", "keep/b", "keep/c"):
            self.assertTrue(self.here(f"/{name}"), name)
        self.assertEqual(self.cache.cli("cat", "v", "/keep/a").stdout, content("second"))

    def test_pins_rest_while_their_volume_is_deleted(self):
        """Nobody could end them then: so they take no room from others, and count again once the volume is back."""
        self.begin("keep", size=5 * MIB + MIB // 2)  # The pin leaves less than a chunk.
        self.cache.cli("pin", "v", "/keep", "--wait")
        self.cluster[1].cli("volume", "create", "w")
        self.cluster[1].cli("put", "w", "-", "/f", input=content("f"))
        self.assertIn("remora unpin", self.refuse(5, "cat", "w", "/f"))
        self.cluster[1].cli("volume", "delete", "v", "-y")
        remora.wait_for("the cache has heard of it", lambda: self.json("pin")["pins"] == [])
        self.assertEqual(self.cache.cli("cat", "w", "/f").stdout, content("f"))
        self.cluster[1].cli("volume", "undelete", "v")
        remora.wait_for("what is pinned again is here", lambda: [pin["present"] for pin in self.json("pin")["pins"]] == [5 * MIB])
        self.assertIn("remora unpin", self.refuse(5, "cat", "w", "/f"))

    def test_unpinning_names_what_is_pinned(self):
        self.begin("d/a", "d/b")
        self.cache.cli("pin", "v", "/d")
        self.assertIn("/d: unpin that", self.refuse(1, "unpin", "v", "/d/a"))
        self.assertIn("remora pin", self.refuse(1, "unpin", "v", "/elsewhere"))
        self.assertIn("nowhere", self.refuse(1, "pin", "v", "/nowhere"))

    def test_evict(self):
        self.begin("a", "b", "d/c")
        self.cache.cli("warm", "v", "--wait")
        self.cache.cli("pin", "v", "/b")
        self.assertEqual(self.json("evict", "v", "/d"), {"contents": 1, "bytes": 5 * MIB, "voted": 0, "pinned": 0, "used": 0, "alone": 0})
        self.assertEqual(self.json("evict", "v"), {"contents": 1, "bytes": 5 * MIB, "voted": 0, "pinned": 5 * MIB, "used": 0, "alone": 0})
        self.assertEqual(self.held(), 5 * MIB)
        self.assertEqual(self.cache.cli("cat", "v", "/d/c").stdout, content("d/c"))
        self.assertIn("this storage node keeps all data", self.cluster[1].cli("evict", "v").stderr.decode())
        self.assertEqual(self.json("evict", "v", "/a", node=self.cluster[1])["contents"], 0)

    def test_the_only_copy_stays(self):
        """Also what is not committed yet."""
        self.begin("a")
        self.cache.cli("warm", "v", "--wait")
        with self.cache.api() as api:
            view = api.view("v", label="work")
            api.write(view, "draft", content("draft", MIB))
            self.cache.cli("evict", "v")
            self.assertEqual(api.read(view, "draft"), content("draft", MIB))
        self.cache.cli("warm", "v", "--wait")
        self.cluster[1].kill()
        remora.wait_for("a node that was killed does not count as dead", lambda: self.state("n1") == "dead")
        self.assertIn("only copy", self.refuse(3, "evict", "v"))
        self.assertEqual(json.loads(self.cache.cli("volume", "gc", "--json").stdout), {"contents": 0, "bytes": 0, "alone": 5 * MIB})
        self.assertIn("5.0 MiB kept: a majority of the storage nodes", self.cache.cli("volume", "gc").stderr.decode())
        self.assertTrue(self.here("/a"))
        self.cluster[1].start()


if __name__ == "__main__":
    unittest.main(verbosity=2)
