"""Ranks on several nodes publish checkpoints while ranks, nodes and voters are killed. A reader that reloads in a loop never sees a
partial checkpoint, and never misses an acknowledged one."""
import collections
import contextlib
import os
import random
import socket
import sys
import time
import unittest
from concurrent.futures import ThreadPoolExecutor

import remora

RANKS, STEPS = remora.scale((4, 9), (8, 200))  # The first three ranks run on the voters.
KEEP = 3
ATTEMPTS_MAX = 10  # of one step; only the first has a kill
SEED = int(os.environ.get("REMORA_SEED", "1"))
# What a call may answer while a node is down, or while an earlier attempt is being decided.
TRANSIENT = {"UNAVAILABLE", "INDETERMINATE", "BUSY", "STALE"}


def shard(step, attempt, rank):
    """Odd ranks write more than travels inside a commit's record."""
    return b"%d %d %d\n" % (step, attempt, rank) * (20_000 if rank % 2 else 20)


class Reader:
    def __init__(self, node):
        self.node = node
        self.acknowledged = (0, 0)  # step and attempt
        self.seen = set()

    def check(self, api, view):
        acknowledged = self.acknowledged
        api.reload(view)
        steps = sorted(int(entry["name"]) for entry in api.call("fs.list", view=view, path="")["entries"])
        newest = (0, 0)
        for step in steps:
            names = [entry["name"] for entry in api.call("fs.list", view=view, path=str(step))["entries"]]
            assert sorted(map(int, names)) == list(range(RANKS)), f"step {step} has only the shards {names}"
            shards = [api.read(view, f"{step}/{rank}") for rank in range(RANKS)]
            newest = step, int(shards[0].split()[1])
            assert shards == [shard(*newest, rank) for rank in range(RANKS)], f"mixed shards: {[data[:12] for data in shards]}"
        assert steps == list(range(1, newest[0] + 1))[-KEEP:], f"the rotation was not atomic: {steps}"
        assert newest >= acknowledged, f"{acknowledged} was acknowledged, but the newest is {newest}"
        self.seen.add(newest)

    def __call__(self, stop):
        with self.node.api() as api:
            view = api.view("v", read_only=True)
            while not stop.wait(0.002):
                try:
                    self.check(api, view)
                except remora.ApiError as error:
                    if error.symbol != "UNAVAILABLE":
                        raise


def write_shard(api, step, attempt, rank):
    """The view has a label, so a retry finds the changes of earlier attempts in it."""
    view = api.view("v", label="job")
    api.write(view, f"{step}/{rank}", shard(step, attempt, rank))
    if rank == 0:
        api.reload(view)
        for entry in api.call("fs.list", view=view, path="")["entries"]:
            if int(entry["name"]) <= step - KEEP:
                api.call("fs.remove", view=view, path=entry["name"], recursive=True)
    return view


def commit(api, view, step, attempt, rank):
    """Returns the commit's id, or the symbol of a transient error."""
    try:
        result = api.call("view.group_commit", view=view, group=f"step-{step}", size=RANKS, rank=rank, timeout_ms=1000 * attempt * remora.SLOW)
        assert len(api.call("fs.list", view=view, path=str(step))["entries"]) == RANKS, f"rank {rank} does not see all of step {step}"
        return result["commit"]
    except OSError:
        return "KILLED"
    except remora.ApiError as error:
        if error.symbol not in TRANSIENT:
            raise
        return error.symbol


class Kills(unittest.TestCase):
    def attempt(self, step, attempt, victim):
        """Returns what the ranks were answered. The victim is killed at a random moment of the commit."""
        members = self.cluster.nodes[:RANKS]
        with contextlib.ExitStack() as stack:
            apis = [stack.enter_context(node.api()) for node in members]
            views = [write_shard(api, step, attempt, rank) for rank, api in enumerate(apis)]
            began = time.monotonic()
            calls = [self.pool.submit(commit, apis[rank], views[rank], step, attempt, rank) for rank in range(RANKS)]
            if victim is not None:
                rank = self.random.choice({"rank": range(RANKS), "voter": range(3), "node": range(3, RANKS)}[victim])
                time.sleep(self.random.random() * self.commit_s)
                if victim == "rank":
                    apis[rank].socket.shutdown(socket.SHUT_RDWR)
                else:
                    members[rank].kill()
                    time.sleep(self.random.choice([0, 1.5]))  # It is back before or after the timeout of the others.
                    members[rank].start().wait_cluster()
            answers = [call.result() for call in calls]
        if victim is None and attempt == 1:
            self.commit_s = min(time.monotonic() - began, 0.2)
        return answers

    def publish(self, step, victim):
        """Repeats the step until a rank has an acknowledgement, and returns the number of that attempt."""
        for attempt in range(1, ATTEMPTS_MAX + 1):
            answers = self.attempt(step, attempt, victim if attempt == 1 else None)
            commits = {answer for answer in answers if answer not in TRANSIENT | {"KILLED"}}
            self.assertLessEqual(len(commits), 1, answers)
            self.outcomes[victim if attempt == 1 else "retry", "published" if commits else "failed"] += 1
            if commits:
                return attempt
        self.fail(f"seed {SEED}: step {step} was not published in {ATTEMPTS_MAX} attempts: {answers}")

    def test_checkpoints_are_whole_and_none_is_lost(self):
        self.random, self.outcomes, self.commit_s = random.Random(SEED), collections.Counter(), 0.02
        with remora.Cluster(3) as self.cluster, ThreadPoolExecutor(RANKS) as self.pool:
            for node in [self.cluster.add(f"n{i + 1}").start(wait=False) for i in range(3, RANKS + 1)]:
                node.wait_ready()
                node.wait_cluster()
            self.cluster[1].cli("volume", "create", "v")
            reader = Reader(self.cluster.nodes[RANKS])
            with remora.Threads(reader) as threads:
                for step in range(1, STEPS + 1):
                    victim = ("rank", "node", "voter")[step // 3 % 3] if step % 3 == 0 else None
                    reader.acknowledged = step, self.publish(step, victim)
                    self.assertEqual(threads.problems, [], f"seed {SEED}")
                remora.wait_for("the reader does not see the last step", lambda: threads.problems or reader.acknowledged in reader.seen)
        print(f"seed {SEED}: {dict(self.outcomes)}; the reader saw {len(reader.seen)} states", file=sys.stderr)


if __name__ == "__main__":
    unittest.main()
