"""Three voters and a model server in the life of a fleet: sidecars with ephemeral disks come and go, and a third are killed. Nothing grows
from the first half to the second, and the server can read every file that it has open.

REMORA_AGEING_SECONDS and REMORA_AGEING_SIDECARS say how long and how many: an hour and 600. Leases last 15 minutes, so growth is judged
only in runs of 50 minutes or more."""
# Labels: hours
import collections
import contextlib
import itertools
import os
import random
import shutil
import statistics
import threading
import time
import unittest

import remora
import soak
from mounting import FUSE, mounted

SECONDS = int(os.environ.get("REMORA_AGEING_SECONDS", 3600))
SIDECARS = int(os.environ.get("REMORA_AGEING_SIDECARS", SECONDS // 6))
FLAT_FROM_S = 3000
ROUNDS = 12 if SECONDS >= FLAT_FROM_S else 4  # Each ends with a pause, in which idle CPU time is measured.
PAUSE_S = 20
AT_ONCE = 3
KILL_S_MAX = 0.15  # after the start of a step
CHECKPOINTS_KEPT = 10
DEPLOY_EVERY_S = 15
HOLD_S = min(300, SECONDS / 3)  # for which the server has a model open before it reads; history lasts about two minutes
MODEL_BYTES = 2 * soak.MIB
# Each figure may grow by a factor, and by as much more (MiB, or a count).
GROWTH_MAX = {"memory": (1.1, 4), "descriptors": (1.1, 8), "threads": (1, 4), "disk": (1.2, 24)}
IDLE_GROWTH_MAX = (1.3, 2)  # ms of CPU time in each second


class Fleet:
    """Each sidecar reads the model, writes a checkpoint, removes old ones, commits and stops."""

    def __init__(self, cluster):
        self.cluster = cluster
        self.lock = threading.Lock()
        self.numbers = itertools.count()
        self.counts = collections.Counter()

    def run(self, n, seconds):
        """Starts n sidecars, spread over that time, and returns when all have gone."""
        began = time.monotonic()
        due = collections.deque(began + seconds * i / n for i in range(n))

        def slot(_):
            while not threads.problems:
                with self.lock:
                    if not due:
                        return
                    at = due.popleft()
                time.sleep(max(0, at - time.monotonic()))
                self.live()

        threads = remora.Threads(*[slot] * AT_ONCE)
        with threads:
            remora.wait_for("the sidecars start", lambda: not due or threads.problems, seconds + n * remora.READY_S)

    def live(self):
        with self.lock:
            number = next(self.numbers)
            node = self.cluster.add(f"sidecar{number}", "--ephemeral")
        rng = random.Random(number)
        steps = [self.join, self.read_model, self.write, self.commit]
        fatal = rng.choices(steps, [1, 1, 1, 5])[0] if number % 3 == 0 else None
        killer = threading.Timer(rng.uniform(0, KILL_S_MAX), node.kill)
        node.start()
        with node.api() as api:
            try:
                for step in steps:
                    if step == fatal:
                        killer.start()
                    step(node, api, number)
            except OSError:
                if killer.ident is None:
                    raise
        if fatal:
            killer.join()
        else:
            assert node.stop() == 0, node.tail()
        shutil.rmtree(node.data)
        with self.lock:
            self.counts["killed" if fatal else "stopped"] += 1

    @staticmethod
    def join(node, *_):
        node.wait_cluster()

    @staticmethod
    def read_model(node, api, _):
        node.view = api.view("v")
        assert len(api.read(node.view, "model")) == MODEL_BYTES

    @staticmethod
    def write(node, api, number):
        for i in range(number % 4 + 1):
            api.write(node.view, f"runs/{number}/{i}", os.urandom(512 << 10))
        for entry in api.call("fs.list", view=node.view, path="runs")["entries"]:
            if int(entry["name"]) < number - CHECKPOINTS_KEPT:
                api.call("fs.remove", view=node.view, path=f"runs/{entry['name']}", recursive=True)

    @staticmethod
    def commit(node, api, _):
        api.commit(node.view)


class Server:
    """Deploys one model after the other, and opens each in a mount that follows a tag. It reads a model only after the tag has moved on and
    the history was freed."""

    def __init__(self, voter):
        self.voter = voter
        self.top = None
        self.version = self.reads = 0

    @staticmethod
    def model(version):
        return random.Random(version).randbytes(MODEL_BYTES)

    def deploy(self):
        self.version += 1
        self.voter.cli("put", "--force", "v", "-", "/model", input=self.model(self.version))
        self.voter.cli("put", "--force", "v", "-", f"/version{self.version}", input=b"")
        if self.version > 1:
            self.voter.cli("rm", "v", f"/version{self.version - 1}")
        self.voter.cli("tag", "v", "production", "--force")

    def __call__(self, stop):
        held = collections.deque()
        with contextlib.ExitStack() as stack:
            stack.callback(lambda: [file.close() for _, _, file in held])
            while not stop.wait(DEPLOY_EVERY_S):
                remora.wait_for("the mount follows the tag", lambda: os.path.exists(f"{self.top}/version{self.version}"))
                held.append((time.monotonic(), self.version, open(f"{self.top}/model", "rb")))
                self.deploy()
                if self.version % 4 == 0:
                    self.voter.cli("volume", "gc", "--history", "v")
                while held and time.monotonic() > held[0][0] + HOLD_S:
                    _, version, file = held.popleft()
                    with file:
                        assert file.read() == self.model(version), f"model {version} has other bytes"
                    self.reads += 1


def cpu_s(node):
    return time.clock_gettime(~node.process.pid << 3 | 2)  # The id of the process's CPU clock, as clock_getcpuclockid makes it.


def measure_idle(nodes):
    """The ms of CPU time that each node takes in a second; the median leaves out the seconds with a deployment."""
    samples = []
    for _ in range(PAUSE_S):
        began, before = time.monotonic(), [cpu_s(node) for node in nodes]
        time.sleep(1)
        samples.append([1000 * (cpu_s(node) - used) / (time.monotonic() - began) for node, used in zip(nodes, before)])
    return [statistics.median(column) for column in zip(*samples)]


def idle_growth(nodes, rounds):
    problems = []
    for node, column in zip(nodes, zip(*rounds)):
        before, after = statistics.median(column[: ROUNDS // 2]), statistics.median(column[ROUNDS // 2 :])
        line = f"{node.name}: idle CPU {before:.1f} → {after:.1f} ms/s"
        print(line, flush=True)
        if after > before * IDLE_GROWTH_MAX[0] + IDLE_GROWTH_MAX[1]:
            problems.append(line)
    return problems


@unittest.skipUnless(remora.LONG or "REMORA_AGEING_SECONDS" in os.environ, "it takes an hour: sh tests/run.sh full")
@unittest.skipUnless(FUSE, "no FUSE here")
class Ageing(unittest.TestCase):
    def test_nothing_grows_and_open_files_stay_readable(self):
        founders = remora.Cluster(3, arguments=["--history", "0"])
        for node in founders.nodes:
            soak.observed(node)
        with founders as cluster:
            host = soak.observed(cluster.add("server", "--history", "0", "--cache-size", "32M")).start()
            host.wait_cluster()
            cluster[1].cli("volume", "create", "v")
            server = Server(cluster[1])
            server.deploy()
            with mounted(host, "v@production", "--follow") as server.top:
                self.age(cluster, server)
            cluster[1].cli("volume", "fsck", "v")

    def age(self, cluster, server):
        residents = list(cluster.nodes)
        fleet, figures, idle = Fleet(cluster), soak.Figures(residents, GROWTH_MAX), []
        with remora.Threads(server, figures) as threads:
            while len(idle) < ROUNDS and not threads.problems:
                fleet.run(-(-SIDECARS // ROUNDS), max(0, SECONDS / ROUNDS - PAUSE_S))
                idle.append(measure_idle(residents))
                print(f"round {len(idle)}: {dict(fleet.counts)}, {server.reads} open files read", flush=True)
        problems = figures.grown() + idle_growth(residents, idle)
        self.assertGreater(server.reads, 0)
        for node in residents:
            self.assertEqual(soak.alarms(node), [], node.name)
        if SECONDS >= FLAT_FROM_S:
            self.assertEqual(problems, [])


if __name__ == "__main__":
    unittest.main(verbosity=2)
