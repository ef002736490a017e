"""A fleet of real caches writes through automatic mounts, while one of the three voters is killed and returns.

REMORA_FLEET_NODES and REMORA_FLEET_SECONDS set the number of caches and the duration."""
# Labels: gate long alone hours
import contextlib
import functools
import os
import pathlib
import random
import time
import unittest

import crowds
import remora
from mounting import mounted, mounts

CACHES = int(os.environ.get("REMORA_FLEET_NODES", 150 // remora.SLOW))
SECONDS = int(os.environ.get("REMORA_FLEET_SECONDS", 300))
INTERVAL_S = 30  # between two files of one cache
FILE_SIZE = 64 << 10
IDLE_S = 10  # in which the voters' CPU time without commits is measured
CONNECTIONS_MAX = 100
CLOSED_S = 300 * remora.SLOW  # The connections of the start close after two idle minutes.


def data_of(name):
    return random.Random(name).randbytes(FILE_SIZE)


def write_files(cache, mount, first_s, written, stop):
    """An OSError fails the test."""
    began = time.monotonic()
    for due_s in range(0, SECONDS, INTERVAL_S):
        if stop.wait(began + first_s + due_s - time.monotonic()):
            return
        name = f"{cache.name}-{due_s}"
        pathlib.Path(mount, name).write_bytes(data_of(name))
        written.append(name)


def wait_arrived(voter, names):
    """A slow machine builds up a backlog of minutes, which the caches commit in any order. So a file is only overdue
    if no other has arrived either."""
    with voter.api() as api:
        view = api.view("v", read_only=True)

        def has_arrived(name):
            try:
                return api.read(view, name) == data_of(name)
            except remora.ApiError:
                return False

        def reload_and_read(name):
            api.reload(view)
            return has_arrived(name)

        while names:
            # This waits for one file only, because many questions would add to the voter's measured CPU time.
            with contextlib.suppress(AssertionError):
                remora.wait_for("", functools.partial(reload_and_read, names[0]))

            missing = [name for name in names if not has_arrived(name)]
            assert missing != names, f"{missing} have not arrived at {voter.name}"
            names = missing


def count_commits(voter):
    """The last `seq` may be higher, because a commit that was also given to a second coordinator takes two numbers."""
    with voter.api() as api:
        commits = page = api.call("volume.log", name="v", limit=1000)["commits"]
        while page:
            page = api.call("volume.log", name="v", limit=1000, before=page[-1]["seq"])["commits"]
            commits = commits + page
    return len(commits)


def idle_cores(nodes):
    spent_s, began = crowds.cpu_s(nodes), time.monotonic()
    time.sleep(IDLE_S)
    return (crowds.cpu_s(nodes) - spent_s) / (time.monotonic() - began)


def kill_and_restart(voter):
    """The voter is away for the second third of the run. Returns the CPU time of its first life."""
    time.sleep(SECONDS / 3)
    spent_s = crowds.cpu_s([voter])
    voter.kill()

    time.sleep(SECONDS / 3)
    voter.start()
    return spent_s


@mounts
class FleetWrites(unittest.TestCase):
    def test_every_file_arrives_while_a_voter_is_killed_and_returns(self):
        with remora.Cluster(3) as cluster, contextlib.ExitStack() as stack:
            voters = list(cluster.nodes)
            voters[0].cli("volume", "create", "v")
            caches = crowds.start_caches(cluster, CACHES)
            crowds.wait_settled(cluster.nodes)
            paths = [stack.enter_context(mounted(cache, "v", "--commit", "auto", name=f"{cache.name}.mnt"))
                     for cache in caches]
            crowds.lower_priority(caches)
            idle = idle_cores(voters)

            # The writers are spread over the interval, as those of independent jobs are.
            written = []
            writers = [functools.partial(write_files, cache, path, INTERVAL_S * number / CACHES, written)
                       for number, (cache, path) in enumerate(zip(caches, paths))]
            before_s, began = crowds.cpu_s(voters), time.monotonic()
            with remora.Threads(*writers) as threads:
                first_life_s = kill_and_restart(voters[0])
                for thread in threads.threads:
                    thread.join()
            self.assertEqual(len(written), CACHES * len(range(0, SECONDS, INTERVAL_S)))

            # The measurement ends before the test's own reads, but for each cache's last file.
            wait_arrived(voters[1], written[-CACHES:])
            spent_s, took_s = first_life_s + crowds.cpu_s(voters) - before_s, time.monotonic() - began
            commits = count_commits(voters[1])
            print(f"\n{CACHES} caches wrote {len(written)} files in {commits} commits and {took_s:.0f} s. The three voters "
                  f"together took {spent_s:.1f} s of CPU time: {1000 * spent_s / commits:.1f} ms for each commit, or "
                  f"{1000 * (spent_s - idle * took_s) / commits:.1f} ms without their idle load of {idle:.3f} cores.")

            for voter in voters:
                wait_arrived(voter, written)
            for cache in caches:
                self.assertNotRegex(pathlib.Path(cache.log).read_text(), "history_(diverged|rescued)")

            remora.wait_for(lambda: f"the caches have {crowds.count_connections(caches)} connections",
                            lambda: max(crowds.count_connections(caches)) <= CONNECTIONS_MAX, CLOSED_S)
            print(f"A cache has at most {max(crowds.count_connections(caches))} connections.")


if __name__ == "__main__":
    unittest.main()
