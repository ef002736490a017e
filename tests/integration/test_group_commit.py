"""Group commits through the API and the command line: all or nothing, and bad input changes nothing."""
# Labels: slow-disk
import json
import mmap
import os
import signal
import subprocess
import unittest

import remora
from mounting import FUSE, mounted
from terminal import Terminal


class Rank:
    """A connection with a view of its own, in which it has written one shard."""

    def __init__(self, test, node, number, **options):
        self.api, self.number = test.enterContext(node.api()), number
        self.view = self.api.view(test.volume, **options)
        self.api.write(self.view, f"step/{number}", b"shard %d" % number)
        self.call = None

    def arrive(self, size, **params):
        self.call = self.api.send("view.group_commit", **{"view": self.view, "group": "g", "size": size, "rank": self.number, **params})
        return self

    def wait_arrived(self, count):
        """Reads progress notifications until they report this number of ranks."""
        while True:
            for message in self.api.unpacker:
                assert message[0] == 2, f"the call has ended: {message}"
                if message[2][1].get("arrived") == count:
                    return self
            self.api._receive()

    def result(self):
        return self.api.wait(self.call)

    def names(self):
        return [entry["name"] for entry in self.api.call("fs.list", view=self.view, path="step")["entries"]]


def setUpModule():
    cluster = unittest.enterModuleContext(remora.Cluster(1))
    for name in ("n2", "n3"):
        cluster.add(name).start().wait_cluster()
    GroupTest.nodes = cluster.nodes


class GroupTest(unittest.TestCase):
    """A voter and two caches, with a new volume for each test."""

    def setUp(self):
        self.volume = f"v{abs(hash(self.id()))}"
        self.nodes[0].cli("volume", "create", self.volume)

    def ranks(self, count, **options):
        return [Rank(self, self.nodes[number % 3], number, **options) for number in range(count)]

    def commits(self):
        return json.loads(self.nodes[0].cli("log", self.volume, "--json").stdout)["commits"]

    def assert_publishes(self, ranks):
        """The ranks have kept their shards, and nothing else was published."""
        results = [rank.result() for rank in [rank.arrive(len(ranks)) for rank in ranks]]
        self.assertEqual([result["commit"] for result in results], [commit["commit"] for commit in self.commits()] * len(ranks))
        self.assertEqual([rank.names() for rank in ranks], [[str(rank.number) for rank in ranks]] * len(ranks))
        return results

    def start(self, node, *arguments, **environment):
        process = subprocess.Popen([remora.REMORA, "commit", *arguments, "--socket", node.socket], stdout=subprocess.PIPE,
                                   stderr=subprocess.PIPE, text=True, env={**os.environ, **environment})
        self.enterContext(process)
        self.addCleanup(process.kill)
        return process

    def finish(self, process, code):
        output, errors = process.communicate(timeout=remora.READY_S)
        self.assertEqual(process.returncode, code, errors)
        return output, errors


class Api(GroupTest):
    def test_three_nodes_publish_one_commit_and_each_sees_all_of_it(self):
        results = self.assert_publishes(self.ranks(3))
        self.assertEqual({(result["paths"], result["bytes"]) for result in results}, {(4, 21)})

    def test_a_rank_without_changes_takes_part_and_a_name_can_be_used_again(self):
        ranks = self.ranks(2)
        self.assert_publishes(ranks)
        ranks[0].api.call("fs.rename", view=ranks[0].view, **{"from": "step", "to": "done"})
        self.assertEqual([rank.result()["unseen"] for rank in [rank.arrive(2) for rank in ranks]], [[], []])
        self.assertEqual(ranks[1].api.read(ranks[1].view, "done/1"), b"shard 1")
        self.assertEqual([rank.result()["paths"] for rank in [rank.arrive(2) for rank in ranks]], [0, 0])

    def test_a_missing_rank_is_reported_with_the_nodes_that_came(self):
        ranks = self.ranks(3)
        ranks[0].arrive(3).wait_arrived(1)
        with self.assertRaisesRegex(remora.ApiError, "UNAVAILABLE.*2 of 3") as caught:
            ranks[1].arrive(3, timeout_ms=200).result()
        self.assertEqual([name in caught.exception.message for name in ("n1", "n2", "n3")], [True, True, False])
        self.assertRaisesRegex(remora.ApiError, "UNAVAILABLE.*2 of 3", ranks[0].result)
        self.assert_publishes(ranks)

    def test_another_size_and_a_repeated_rank_are_refused_and_the_group_goes_on(self):
        first, second, third = self.ranks(3)
        first.arrive(2).wait_arrived(1)
        self.assertRaisesRegex(remora.ApiError, "INVALID.*size", third.arrive(3).result)
        self.assertRaisesRegex(remora.ApiError, "EXISTS.*[Rr]ank 0", third.arrive(2, rank=0).result)
        self.assertEqual(self.commits(), [])
        self.assertEqual(second.arrive(2).result()["commit"], first.result()["commit"])
        self.assertEqual(first.names(), ["0", "1"])

    def test_one_path_may_be_written_twice_only_with_the_same_data(self):
        ranks = self.ranks(2)
        for rank in ranks:
            rank.api.write(rank.view, "config", b"of rank %d" % rank.number)
        for rank in [rank.arrive(2) for rank in ranks]:
            self.assertRaisesRegex(remora.ApiError, "EXISTS.*config", rank.result)
        ranks[1].api.write(ranks[1].view, "config", b"of rank 0")
        self.assert_publishes(ranks)

    def test_a_write_below_a_directory_that_another_rank_renames_is_refused(self):
        ranks = self.ranks(2)
        self.assert_publishes(ranks)
        ranks[0].api.call("fs.rename", view=ranks[0].view, **{"from": "step", "to": "done"})
        ranks[1].api.write(ranks[1].view, "step/deep/late", b"late")
        for rank in [rank.arrive(2) for rank in ranks]:
            self.assertRaisesRegex(remora.ApiError, "EXISTS.*/step.*after the group commit", rank.result)
        self.assertEqual(len(self.commits()), 1)
        ranks[0].api.call("fs.rename", view=ranks[0].view, **{"from": "done", "to": "step"})
        self.assertEqual([rank.result()["unseen"] for rank in [rank.arrive(2) for rank in ranks]], [[], []])
        self.assertEqual(ranks[0].api.read(ranks[0].view, "step/deep/late"), b"late")

    def test_bad_parameters(self):
        rank, = self.ranks(1)
        for params, text in (({"size": 0}, "from 1 to 32768"), ({"size": 32769}, "from 1 to 32768"), ({"size": 1 << 32 | 1}, "from 1 to"),
                             ({"rank": 1}, "ranks 0 to 0"), ({"rank": -1}, "rank"), ({"rank": None}, "rank"), ({"group": ""}, "printable"),
                             ({"group": "a\nb"}, "printable"), ({"group": "g" * 129}, "group"), ({"group": None}, "group")):
            with self.subTest(params):
                self.assertRaisesRegex(remora.ApiError, f"INVALID.*{text}", rank.arrive(**{"size": 1, **params}).result)
        self.assertRaisesRegex(remora.ApiError, "READONLY", rank.arrive(1, view=rank.api.view(self.volume, read_only=True)).result)
        self.assertRaisesRegex(remora.ApiError, "REFUSED.*manual", rank.arrive(1, view=rank.api.view(self.volume, label="a", auto=True)).result)
        self.assert_publishes([rank])

    def test_a_rank_that_disconnects_no_longer_counts(self):
        ranks = self.ranks(3, label="job")
        ranks[0].arrive(3)
        ranks[1].arrive(3)
        ranks[0].wait_arrived(2)
        ranks[1].api.close()
        ranks[0].wait_arrived(1)
        ranks[2].arrive(3)
        self.assertEqual(Rank(self, self.nodes[1], 1, label="job").arrive(3).result()["commit"], ranks[0].result()["commit"])

    def test_a_view_is_not_published_alone_while_its_rank_waits(self):
        first, second = self.ranks(2, label="job")
        first.arrive(2).wait_arrived(1)
        self.nodes[0].cli("commit", self.volume, check=6)
        self.nodes[0].cli("discard", self.volume, "-y", check=6)
        self.assertEqual(self.commits(), [])
        self.assertEqual(second.arrive(2).result()["commit"], first.result()["commit"])

    def test_a_node_that_stops_withdraws_its_rank_and_keeps_its_changes(self):
        first, second = self.ranks(2, label="job")
        second.arrive(2).wait_arrived(1)
        self.assertEqual(self.nodes[1].stop(), 0)
        self.nodes[1].start().wait_cluster()
        self.assertRaisesRegex(remora.ApiError, "the node is stopping, so rank 1 has left", second.result)
        second.api = self.enterContext(self.nodes[1].api())
        self.assert_publishes([first, second])

    def test_a_resumed_rank_learns_of_a_published_group_and_does_not_join_the_next(self):
        first, second = self.ranks(2, label="job")
        commit = self.assert_publishes([first, second])[0]["commit"]
        self.nodes[1].kill()
        self.nodes[1].start().wait_cluster()
        second.api = self.enterContext(self.nodes[1].api())
        self.assertEqual(second.arrive(2, published=0, resume=True).result()["commit"], commit)
        self.assertEqual(second.api.call("view.group_state", view=second.view), {"published": 1, "fragment": False})
        self.assertRaisesRegex(remora.ApiError, "INDETERMINATE", second.arrive(2, published=1, resume=True).result)
        self.assertRaisesRegex(remora.ApiError, "needs `published`", second.arrive(2, resume=True).result)

    @remora.full("400,000 files")
    def test_more_than_one_commit_holds_is_refused_before_anything_is_published(self):
        ranks = self.ranks(2)
        for rank in ranks:
            for directory in range(200):
                rank.api.call("fs.put", view=rank.view, parents=True, entries=[
                    {"path": f"rank{rank.number}/{directory:03}/{name:0100}", "kind": "file", "data": b"x" * 50} for name in range(1000)])
        for rank in [rank.arrive(2) for rank in ranks]:
            self.assertRaisesRegex(remora.ApiError, "TOOBIG", rank.result)
        self.assertEqual(self.commits(), [])
        # Each half fits into a commit of its own, and is still there.
        self.assertEqual([rank.api.commit(rank.view)["paths"] for rank in ranks], [200_203] * 2)
        self.assertEqual(len(self.commits()), 2)


class Command(GroupTest):
    def test_size_and_rank_come_from_options_or_from_the_environment(self):
        self.ranks(2, label="job")
        commands = [self.start(self.nodes[0], self.volume, "--group", "g", "--json", "-m", "step 1", WORLD_SIZE="2", RANK="0"),
                    self.start(self.nodes[1], self.volume, "--group", "g", "--json", "--size", "2", "--rank", "1", WORLD_SIZE="9", RANK="8")]
        self.assertEqual([json.loads(self.finish(command, 0)[0])["commit"] for command in commands], [self.commits()[0]["commit"]] * 2)
        self.assertEqual(self.commits()[0]["message"], "step 1")

    def test_a_waiting_rank_survives_a_stop_and_a_crash_of_its_node(self):
        first, second, third = self.ranks(3, label="job")
        command = self.start(self.nodes[1], self.volume, "--group", "g", "--size", "3", "--rank", "1")
        first.arrive(3).wait_arrived(2)
        for end in self.nodes[1].stop, self.nodes[1].kill:
            end()
            self.assertIn("rank 1 waits for it to restart", command.stderr.readline())
            first.wait_arrived(1)
            self.nodes[1].start().wait_cluster()
            first.wait_arrived(2)
        self.assertEqual(third.arrive(3).result()["commit"], first.result()["commit"])
        self.finish(command, 0)
        self.assertEqual(first.names(), ["0", "1", "2"])

    def test_bad_options_and_a_timeout(self):
        self.ranks(1, label="job")
        for arguments, environment, code, text in (
                (["--rank", "0"], {}, 2, "need --group"), (["--group", "g"], {"WORLD_SIZE": ""}, 2, "WORLD_SIZE"),
                (["--group", "g", "--size", "1"], {"RANK": "-1"}, 2, "RANK: -1"),
                (["--group", "g", "--size", "4294967297", "--rank", "0"], {}, 2, "--size"),
                (["--group", "g", "--size", "2", "--rank", "2"], {}, 2, "ranks 0 to 1"),
                (["--group", "g", "--size", "2", "--rank", "0", "--timeout", "3"], {}, 3, "of 2")):
            with self.subTest(arguments):
                self.assertIn(text, self.finish(self.start(self.nodes[0], self.volume, *arguments, **environment), code)[1])
        self.assertEqual(self.commits(), [])

    def test_a_terminal_shows_the_ranks_and_an_interrupt_withdraws_one(self):
        ranks = self.ranks(3, label="job")
        ranks[0].arrive(3)
        with Terminal([remora.REMORA, "commit", self.volume, "--group", "g", "--size", "3", "--rank", "1", "--socket", self.nodes[1].socket],
                      columns=200) as terminal:
            terminal.wait("2 of 3 ranks")
            ranks[0].wait_arrived(2)
            os.kill(terminal.pid, signal.SIGINT)
            self.assertEqual(terminal.end(), 130)
            terminal.wait("interrupted: rank 1 has left group g")
        ranks[0].wait_arrived(1)
        self.assertEqual({rank.result()["paths"] for rank in [ranks[0], ranks[1].arrive(3), ranks[2].arrive(3)]}, {4})


@unittest.skipUnless(FUSE, "needs /dev/fuse and root")
class Mounts(GroupTest):
    def mount(self, node, *options):
        return self.enterContext(mounted(node, self.volume, *options, name=f"{node.name}-{self.volume}"))

    def commit(self, node, top, size, rank):
        return self.start(node, top, "--group", "g", "--size", str(size), "--rank", str(rank))

    def test_ranks_that_share_a_mount_count_once_each(self):
        """The last rank of the mount writes after the first has arrived, and through a mapping that it does not sync."""
        other = Rank(self, self.nodes[0], 0).arrive(3)
        top = self.mount(self.nodes[1], "--commit", "manual")
        os.mkdir(f"{top}/step")
        with open(f"{top}/step/1", "wb") as file:
            file.write(b"shard 1")
        self.assertFalse(os.path.exists(f"{top}/step/0"))  # The kernel caches this answer.
        commands = [self.commit(self.nodes[1], top, 3, 1)]
        other.wait_arrived(2)
        self.assertIn(b"rank 1 waits there", self.nodes[1].cli("umount", top, check=6).stderr)
        with open(f"{top}/step/2", "w+b") as file:
            file.truncate(7)
            with mmap.mmap(file.fileno(), 7) as mapping:
                mapping[:] = b"shard 2"
                commands.append(self.commit(self.nodes[1], top, 3, 2))
                for command in commands:
                    self.finish(command, 0)
        self.assertEqual([other.result()["commit"]], [commit["commit"] for commit in self.commits()])
        self.assertEqual(other.api.read(other.view, "step/2"), b"shard 2")
        with open(f"{top}/step/0", "rb") as file:
            self.assertEqual(file.read(), b"shard 0")

    def test_a_run_publishes_what_a_failed_group_left_only_after_an_explicit_commit(self):
        node, top = self.nodes[1], os.path.join(self.nodes[1].directory, self.volume)
        commit = f"{remora.REMORA} commit {top}"
        fail = f"echo 0 >{top}/shard; {commit} --group g --size 2 --rank 0 --timeout 3"
        result = node.cli("run", "-v", f"{self.volume}:{top}:commit=success", "--label", "job", "--", "sh", "-c", f"{fail}; exit 0", check=1)
        self.assertIn(b"may be an incomplete checkpoint", result.stderr)
        node.cli("run", "-v", f"{self.volume}:{top}:commit=success", "--label", "job", "--", "true", check=1)
        self.assertEqual(self.commits(), [])
        node.cli("run", "-v", f"{self.volume}:{top}:commit=success", "--label", "job", "--", "sh", "-c", f"{fail}; {commit}; echo >{top}/log")
        self.assertEqual(len(self.commits()), 2)

    def test_a_reload_keeps_the_order_of_directories_by_mtime(self):
        top, other = self.mount(self.nodes[1], "--commit", "manual"), Rank(self, self.nodes[0], 0)
        os.mkdir(f"{top}/old")
        self.nodes[1].cli("commit", top)
        other.api.reload(other.view)
        other.api.write(other.view, "old/rng", b"state")
        other.api.commit(other.view)
        os.mkdir(f"{top}/new")
        before = os.stat(f"{top}/old").st_mtime
        self.nodes[1].cli("reload", top)
        self.assertLess(before, os.stat(f"{top}/old").st_mtime)
        self.assertLess(os.stat(f"{top}/old").st_mtime, os.stat(f"{top}/new").st_mtime)

    def test_a_mount_with_background_commits_must_be_held(self):
        top = self.mount(self.nodes[1])
        self.assertIn("--commit manual", self.finish(self.commit(self.nodes[1], top, 2, 1), 2)[1])
        self.nodes[1].cli("hold", top)
        os.mkdir(f"{top}/held")
        command = self.commit(self.nodes[1], top, 2, 1)
        self.assertEqual(Rank(self, self.nodes[0], 0).arrive(2).result()["paths"], 3)
        self.finish(command, 0)
        self.assertEqual(sorted(os.listdir(top)), ["held", "step"])


if __name__ == "__main__":
    unittest.main()
