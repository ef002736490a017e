"""One seed: it draws a kind of mount and some jobs, interleaves their steps, and disturbs them."""
import collections
import contextlib
import os
import pathlib
import random
import shutil
import signal
import time

import remora

from . import timer
from .history import Fault, History, Step
from .jobs import JOBS
from .oracle import Oracle
from .places import Place
from .power_cut import PowerCut
from .program import APPEND, Program
from .trees import DIRECTORY, Reader

MOUNT, MOUNT_SHARED = "mount", "mount --shared"
RUN, RUN_SHARED, RUN_SUCCESS = "run", "run :shared", "run :commit=success"
MODES = [MOUNT] * 4 + [RUN] * 3 + [MOUNT_SHARED, RUN_SHARED, RUN_SUCCESS]

EVENTS_MAX = 7
LOG_BYTES = 2000
POLL_S = 0.01

# A finished change is published within two intervals of the timer, and the shortest interval is a second.
INTERVALS = 2
INTERVAL_S = 1

# A log that was not opened with O_APPEND may lag for longer. All programs stand still during a wait, with their files
# open. A change that waits for one of them therefore misses any deadline, however generous.
ARRIVAL_S = 60 * remora.SLOW


class PowerIsCut(Exception):
    pass


class Play:
    def __init__(self, seed, stage, tell):
        voter, machine = stage
        self.draw = random.Random(f"twin {seed}")
        self.voter, self.machine, self.node, self.say = voter, machine, machine.node, tell
        self.volume = f"seed{seed}"
        self.twin, self.mount = f"{voter.directory}/{self.volume}-twin", f"{voter.directory}/{self.volume}"

        self.mode = self.draw.choice(MODES)
        self.is_shared = self.mode in (MOUNT_SHARED, RUN_SHARED)
        self.programs = 0
        self.slow_commit = None
        self.events = collections.Counter()

    def tell(self, text):
        self.say(f"{self.history.now + 1:4} {text}")

    def run(self):
        """Returns the counts of what has happened."""
        with contextlib.ExitStack() as stack:
            jobs = self.prepare(stack)
            stack.callback(self.voter.resume)
            try:
                self.interleave(jobs)
                self.end()
            except PowerIsCut:
                self.recover()

        assert self.node.problem() is None, self.node.problem()
        shutil.rmtree(self.twin)
        return {"steps": self.history.now, "commits": self.reader.seen, **self.events}

    def read_logs(self):
        return self.node.tail(LOG_BYTES)

    # The beginning

    def prepare(self, stack):
        kinds = self.draw.choices(JOBS, k=self.draw.randint(2, 3))
        prefixes = [letter + self.draw.choice("--/") for letter in "abc"]
        self.say(f"{self.mode}, with " + ", ".join(f"{kind.__name__} in {prefix}*" for kind, prefix in zip(kinds, prefixes)))

        for kind, prefix in zip(kinds, prefixes):
            for name in kind.FIRST_FILES:
                path = pathlib.Path(self.twin, prefix + name)
                path.parent.mkdir(parents=True, exist_ok=True)
                path.write_bytes(b"\0" + self.draw.randbytes(self.draw.choice([700, 90_000])))
        self.history = stack.enter_context(contextlib.closing(History(self.twin)))
        self.oracle = Oracle(self.history, self.is_shared)

        api = stack.enter_context(self.voter.api())
        self.create_volume(api)
        self.reader = Reader(api, self.volume)
        self.places = [stack.enter_context(contextlib.closing(Place(self.twin)))]
        self.places.append(stack.enter_context(contextlib.closing(self.make_mount())))
        return [kind(random.Random(self.draw.random()), prefix, self.history, self.start_program) for kind, prefix in zip(kinds, prefixes)]

    def create_volume(self, api):
        self.node.cli("volume", "create", self.volume)
        view = api.view(self.volume)
        for path, entry in self.history.entries.items():
            if entry.value != DIRECTORY:
                api.write(view, path, entry.value)
        api.commit(view)
        api.call("view.close", view=view)

    def make_mount(self):
        command, *options = self.mode.split()
        if command == "mount":
            self.node.cli("mount", self.volume, self.mount, *options)
            return Place(self.mount)

        prefix = [remora.REMORA, "run", "-v", f"{self.volume}:{self.mount}{''.join(options)}", "--"]
        return Place(self.mount, prefix, {**os.environ, "REMORA_SOCKET": self.node.socket})

    def start_program(self):
        self.programs += 1
        return Program(f"program {self.programs}", self.places, self.history, self.is_shared, self.tell,
                       before_remote_call=self.finish_slow_commit)

    # The middle

    def interleave(self, jobs):
        self.running = {job: job.run() for job in jobs}
        self.loses_power = self.mode != RUN_SUCCESS and self.draw.random() < 0.3

        while self.running:
            job = self.draw.choice(list(self.running))
            for _ in range(self.draw.randint(1, 8)):
                try:
                    is_delicate = next(self.running[job])
                except StopIteration:
                    del self.running[job]
                    break

                # A shared mount has committed each change before its call returns.
                if self.is_shared:
                    self.wait_until_published()
                else:
                    self.draw_commit(is_delicate)

                if self.events.total() < EVENTS_MAX and self.draw.random() < (0.4 if is_delicate else 0.03):
                    self.disturb(job)
                    break

        if self.loses_power:
            self.cut_power()

    def draw_commit(self, is_delicate):
        if self.draw.random() < (0.4 if is_delicate else 0.15):
            if self.slow_commit is not None:
                self.finish_slow_commit()
            elif self.draw.random() < 0.3:
                self.begin_slow_commit()
            else:
                self.commit()

    def disturb(self, job):
        event = self.draw.choices(["check", "kill", "crash", "restart", "power"], [10, 5, 1, 1, 5 * self.loses_power])[0]
        if event == "power":
            self.cut_power()

        self.events[event] += 1
        if event == "kill":
            self.kill(job)
        elif event == "crash":
            self.tell("the node gets SIGKILL, and starts again")
            self.node.kill()
            self.abandon_slow_commit()
            self.node.start().wait_cluster()
        elif event == "restart":
            self.finish_slow_commit()
            self.tell("the node restarts")
            self.machine.restart_node()

        if event == "check" or self.draw.random() < 0.5:
            self.check()

    def kill(self, job):
        job.program.kill(self.draw.choice([signal.SIGKILL, signal.SIGKILL, signal.SIGTERM]))
        del self.running[job]
        if self.draw.random() < 0.4:
            self.running[job] = job.run()

    def cut_power(self):
        # Without a later fsync, the disk would forget the last steps altogether.
        if self.draw.random() < 0.7:
            program = self.start_program()
            log = program.open_log("synced.log", APPEND)
            program.write(log, b"saved\n")
            program.fsync(log)

        self.tell("the power is cut")
        self.events["power"] += 1
        self.machine.cut_power()
        self.abandon_slow_commit()
        raise PowerIsCut

    # Background commits

    def commit(self):
        self.finish_slow_commit()
        self.tell("the timer fires")
        self.places[1].wait_until_idle()
        self.finish_commit(timer.Commit(self.node, self.volume))

    def finish_commit(self, commit):
        commit.finish()
        self.reader.catch_up()
        self.read_commits(self.oracle)

    def begin_slow_commit(self):
        """The programs go on while this commit waits for the voter."""
        self.tell("the timer fires, and the voter stalls")
        self.places[1].wait_until_idle()
        self.voter.pause()
        self.slow_commit = timer.Commit(self.node, self.volume)
        self.slow_commit.wait_until_captured()

    def finish_slow_commit(self):
        if self.slow_commit is not None:
            self.tell("the voter continues")
            self.voter.resume()
            self.finish_commit(self.slow_commit)
            self.slow_commit = None

    def abandon_slow_commit(self):
        if self.slow_commit is not None:
            self.voter.resume()
            self.slow_commit.api.close()
            self.slow_commit = None

    # Comparing

    def read_commits(self, judge):
        for tree in self.reader.read_new_commits():
            judge.accept(tree)
            self.say(f"     commit {self.reader.seen}" + (f" shows step {judge.instant}" if judge is self.oracle else ""))

    def wait_until_published(self):
        """Waits for commits that need no timer."""
        deadline = time.monotonic() + ARRIVAL_S
        while True:
            is_late = time.monotonic() > deadline
            self.read_commits(self.oracle)
            missing = self.oracle.find_unpublished(is_patient=False)
            if not missing:
                return
            if is_late:
                raise Fault("a finished change is not published", "; ".join(missing))
            time.sleep(POLL_S)

    def commit_until_published(self, intervals, is_patient):
        """The first commit may follow the last step at once, and so has no interval before it."""
        for interval in range(intervals):
            if interval > 0:
                time.sleep(INTERVAL_S)
            self.commit()
            missing = self.oracle.find_unpublished(is_patient)
            if not missing:
                return
        raise Fault("a finished change is not published", f"after {intervals} intervals, " + "; ".join(missing))

    def check(self):
        if self.mode == RUN_SUCCESS:
            return

        is_patient = self.draw.random() < 0.15
        self.tell("another node looks" + (", also for the logs" if is_patient else ""))
        if not self.is_shared:
            self.commit_until_published(INTERVALS, is_patient=False)
        if is_patient:
            self.commit_until_published(ARRIVAL_S // INTERVAL_S, is_patient=True)
        elif self.is_shared:
            self.wait_until_published()

    # The end

    def find_killed_saves(self):
        return {path: entry for path, entry in self.history.entries.items()
                if entry.role.is_unfinished and entry.role.killed_by is not None}

    def end(self):
        self.finish_slow_commit()
        self.read_commits(self.oracle)
        killed = self.find_killed_saves()

        if self.mode in (MOUNT, MOUNT_SHARED):
            self.tell("remora umount")
            self.places[1].end(0)
            said = self.node.cli("umount", self.mount, check=None).stderr.decode()
            is_published = True
        else:
            said, is_published = self.end_run(killed)

        if is_published:
            self.commit_until_published(ARRIVAL_S // INTERVAL_S, is_patient=True)
        else:
            self.read_commits(self.oracle)
            if self.reader.seen != 1:
                raise Fault("a failed run has published files", f"in {self.reader.seen - 1} commits")

        # A shared mount has set these files aside long ago.
        torn = [path for path, entry in killed.items() if entry.value not in (b"", self.oracle.published.get(path))]
        if torn and is_published and not self.is_shared and not any(path in said for path in killed):
            raise Fault("a killed writer's file is not named", f"{torn[0]} is not in {said!r}")

    def end_run(self, killed):
        """Returns the output of `remora run`, and whether the run is to publish its files."""
        code = self.draw.choice([0, 0, 0, 3])
        self.tell(f"the launcher exits with {code}")
        seen, said = self.places[1].end(code)
        self.say(f"     remora run exits with {seen}: {said!r}")

        if seen not in self.find_exit_codes(code, killed):
            raise Fault("remora run has the wrong exit code", f"{seen}, with the killed saves {sorted(killed)}")

        # A job that succeeds means its new files, but never replaces a file by an unfinished one.
        if seen == 0 and not self.is_shared:
            for entry in killed.values():
                self.history.declare(entry.inode, was_meant=True, is_unfinished=not entry.value)
            self.history.record(Step.CHANGE)
        return said, seen == 0 or self.mode != RUN_SUCCESS

    def find_exit_codes(self, code, killed):
        """A run fails if a signal has torn a replacement. If other nodes never had the replaced file, it may fail."""
        if code != 0:
            return [code]

        if not self.is_shared and any(self.oracle.published.get(path) for path in killed):
            return [1]

        # A shared mount has set aside the files of earlier kills too, although the twin has replaced them since.
        if self.is_shared and any(entry.role.killed_by for state in self.history.states for entry in state.entries.values()):
            return [0, 1]
        has_replaced = any(any(self.history.versions(path, entry.inode, 0, entry.role.began - 1)) for path, entry in killed.items())
        return [0, 1] if has_replaced else [0]

    def recover(self):
        self.places[1].kill()
        self.machine.release_disk()
        self.read_commits(self.oracle)
        self.machine.boot()

        def has_settled():
            timer.Commit(self.node, self.volume).finish()
            with self.node.api() as api:
                return not any(view["dirty"] or view["pending"] for view in api.call("view.list", volume=self.volume)["views"])

        remora.wait_for("the node keeps uncommitted changes after a power cut", has_settled)
        status = self.node.cli("status", check=None).stdout.decode()
        self.node.cli("umount", self.mount, check=None)
        self.reader.catch_up()

        if self.is_shared:
            self.wait_until_published()
        else:
            judge = PowerCut(self.oracle)
            self.read_commits(judge)
            judge.check_result(status)
