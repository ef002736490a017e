"""Conditional commits on real nodes (docs/reference/merging.md, "Conditional commits")."""
import concurrent.futures
import json
import os
import pathlib
import unittest

import remora
from committing import increment
from mounting import needs_fuse


def race(function, rivals):
    with concurrent.futures.ThreadPoolExecutor(len(rivals)) as pool:
        return list(pool.map(function, rivals))


def put(node, volume, path, data):
    node.cli("put", "-f", volume, "-", path, input=data)


def sources(node, volume):
    return {tag["tag"]: tag for tag in json.loads(node.cli("tag", volume, "--list", "--json").stdout)["tags"]}


class Conditional(unittest.TestCase):
    @classmethod
    def setUpClass(cls):
        cls.cluster = remora.Cluster(3)
        cls.cache = cls.cluster.add("cache")
        cls.enterClassContext(cls.cluster)
        cls.nodes = cls.cluster.nodes

    def setUp(self):
        self.volume = self.id()[-40:]
        self.nodes[0].cli("volume", "create", self.volume)

    def refusal(self, api, method, **params):
        with self.assertRaises(remora.ApiError) as raised:
            api.call(method, **params)
        return raised.exception

    def test_no_increment_is_lost(self):
        put(self.cache, self.volume, "counter", b"0")
        race(lambda node: [increment(node, self.volume) for _ in range(5)], self.nodes)
        self.assertEqual(self.cache.cli("cat", self.volume, "counter").stdout, b"20")

    def test_a_loser_keeps_its_changes_and_its_node_has_the_winner(self):
        with self.cache.api() as api:
            view = api.view(self.volume, label="work")
            api.write(view, "file", b"mine")
            put(self.nodes[0], self.volume, "file", b"theirs")
            said = self.cache.cli("commit", self.volume, "--if-unchanged", check=6).stderr
            self.assertIn(b"another commit has changed /file", said)
            self.assertEqual(self.cache.cli("cat", self.volume, "file", "--local").stdout, b"theirs")
            self.assertEqual(api.read(view, "file"), b"mine")
            api.reload(view)
            self.assertIn("/file", json.loads(self.cache.cli("commit", self.volume, "--if-unchanged", "--json", check=6).stdout)["conflict"])
            self.cache.cli("commit", self.volume)
            api.write(view, "file", b"again")  # It builds on the view's own commit.
            self.cache.cli("commit", self.volume, "--if-unchanged", "-m", "why")
        self.assertEqual(self.nodes[0].cli("cat", self.volume, "file").stdout, b"again")

    def test_absent_paths_are_relative_to_the_view(self):
        put(self.cache, self.volume, "sub/old", b"")
        with self.cache.api() as api:
            view = api.view(self.volume, sub="sub")
            api.write(view, "new", b"")
            self.assertEqual(self.refusal(api, "view.commit_if", view=view, absent=["new", "/old"]).symbol, "CONFLICT")
            for params in {}, {"absent": []}, {"absent": [1]}, {"absent": "new"}, {"absent": ["../x"]}:
                self.assertEqual(self.refusal(api, "view.commit_if", view=view, **params).symbol, "INVALID", params)
            self.assertEqual(self.refusal(api, "view.commit_if", view=view, absent=["x" * 200] * 300).symbol, "TOOBIG")
            self.assertEqual(api.call("view.commit_if", view=view, absent=["new", "sub"])["paths"], 1)

    @needs_fuse
    def test_mounts(self):
        place = pathlib.Path(self.cache.directory, "mounted")
        self.cache.cli("mount", self.volume, str(place))
        self.assertIn(b"--commit manual", self.cache.cli("commit", str(place), "--if-unchanged", check=2).stderr)
        self.cache.cli("umount", str(place))
        self.cache.cli("mount", self.volume, str(place), "--commit", "manual")
        (place / "one").write_bytes(b"mine")
        put(self.nodes[0], self.volume, "other", b"theirs")
        self.cache.cli("commit", str(place), "--if-unchanged")
        (place / "other").write_bytes(b"mine")
        self.assertIn(b"remora discard", self.cache.cli("commit", str(place), "--if-unchanged", check=6).stderr)
        self.cache.cli("umount", str(place))
        self.cache.cli("discard", self.volume, "-y")
        self.assertEqual(self.cache.cli("cat", self.volume, "other").stdout, b"theirs")

    @needs_fuse
    def test_a_held_mount_does_not_publish_a_loser(self):
        place = pathlib.Path(self.cache.directory, "held")
        self.cache.cli("mount", self.volume, str(place))
        self.cache.cli("hold", str(place))
        (place / "n").write_bytes(b"loser")
        put(self.nodes[0], self.volume, "n", b"winner")
        self.cache.cli("commit", str(place), "--if-unchanged", check=6)
        for _ in range(2):
            self.assertIn(b"stays held", self.cache.cli("hold", str(place), "--release", check=2).stderr)
            self.assertIn(b"not committed", self.cache.cli("umount", str(place)).stderr)
            self.cache.cli("mount", self.volume, str(place))
            self.assertEqual((place / "n").read_bytes(), b"loser")
        self.cache.cli("umount", str(place))
        self.cache.cli("discard", self.volume, "-y")
        self.assertEqual(self.cache.cli("cat", self.volume, "n").stdout, b"winner")

    @needs_fuse
    def test_run_does_not_publish_a_loser(self):
        place = os.path.join(self.cache.directory, "run")
        script = 'echo loser >"$1/n"; echo winner | "$0" put -f "$2" - /n --socket "$3"; "$0" commit "$1" --if-unchanged --socket "$3"; echo $?'
        result = self.cache.cli("run", "-v", f"{self.volume}:{place}:commit=manual", "--", "sh", "-c", script,
                                os.environ["REMORA"], place, self.volume, self.cache.socket, check=1)
        self.assertEqual(result.stdout.split()[-1], b"6")
        self.assertIn(b"conditional commit has failed", result.stderr)
        self.assertEqual(self.cache.cli("cat", self.volume, "n").stdout, b"winner\n")

    def test_one_rival_creates_a_tag_and_one_moves_it(self):
        volume = self.volume
        for node in self.nodes:
            put(node, volume, "file", node.name.encode())
            node.cli("tag", volume, f"by-{node.name}")
        codes = race(lambda node: node.cli("tag", volume, "first", check=None).returncode, self.nodes)
        self.assertEqual(sorted(codes), [0, 2, 2, 2])
        self.cache.cli("tag", f"{volume}@first", "live")
        codes = race(lambda node: node.cli("tag", f"{volume}@by-{node.name}", "live", "--force", "--if-at", "first",
                                           check=None).returncode, self.nodes)
        self.assertEqual(sorted(codes), [0, 6, 6, 6])
        winner = self.nodes[codes.index(0)].name
        for node in self.nodes:
            self.assertEqual(node.cli("cat", f"{volume}@live", "file").stdout, winner.encode())
        self.assertIn(f"is at by-{winner}, not at first".encode(),
                      self.cache.cli("tag", volume, "live", "--force", "--if-at", "first", check=6).stderr)
        for spelling in f"@by-{winner}", f"{volume}@by-{winner}":
            self.cache.cli("tag", f"{volume}@first", "live", "--force", "--if-at", spelling)
            self.cache.cli("tag", f"{volume}@by-{winner}", "live", "--force")
        for impossible in "a b", "@", f"other@by-{winner}":
            self.cache.cli("tag", volume, "live", "--force", "--if-at", impossible, check=2)
        for key in "log_entry", "source":  # The second move finds a commit id as the source.
            self.cache.cli("tag", volume, "live", "--force", "--if-at", sources(self.cache, volume)["live"][key][:8])
        lost = self.cache.cli("tag", volume, "missing", "--force", "--if-at", "first", "--json", check=6)
        self.assertIn("does not exist", json.loads(lost.stdout)["conflict"])
        self.cache.cli("tag", volume, "live", "--if-at", "first", check=2)
        self.cache.cli("tag", volume, "live", "--force", "--if-at", "", check=2)

    def test_a_condition_that_would_admit_every_rival_is_refused(self):
        promote = "tag", f"{self.volume}@staging", "live", "--force"
        self.cache.cli("tag", self.volume, "staging")
        self.cache.cli(*promote)
        position = sources(self.cache, self.volume)["live"]["log_entry"]
        self.assertIn(position.encode(), self.cache.cli(*promote, "--if-at", "staging", check=2).stderr)
        self.assertEqual([self.cache.cli(*promote, "--if-at", position, check=None).returncode for _ in range(2)], [0, 6])


class Faults(unittest.TestCase):
    @remora.full("waits for three failovers")
    def test_each_voter_is_killed_in_turn(self):
        cluster = remora.Cluster(3)
        writers = cluster.add("a"), cluster.add("b")
        with cluster:
            cluster[1].cli("volume", "create", "v")
            put(cluster[1], "v", "counter", b"0")
            done = []

            def count(node):
                return lambda stop: [done.append(increment(node, "v")) for _ in iter(stop.is_set, True)]

            with remora.Threads(*map(count, writers)):
                for _ in range(3):
                    first = json.loads(writers[0].cli("volume", "voters", "v", "--json").stdout)["voters"][0]
                    sequencer = next(node for node in cluster.nodes if node.name == first)
                    sequencer.kill()
                    before = len(done)
                    remora.wait_for("the counter grows again", lambda before=before: len(done) > before + 10)
                    sequencer.start().wait_cluster()
            self.assertEqual(int(cluster[1].cli("cat", "v", "counter").stdout), len(done))


if __name__ == "__main__":
    unittest.main()
