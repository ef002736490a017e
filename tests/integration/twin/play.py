"""One seed: it draws a kind of mount and some jobs, interleaves their steps, and disturbs them."""
import collections
import contextlib
import os
import pathlib
import random
import signal
import time

import remora

from .history import Fault, History, Step
from .jobs import JOBS
from .oracle import Oracle
from .places import Place
from .power_cut import PowerCut
from .program import APPEND, Program
from .trees import DIRECTORY, Reader

MOUNT, MOUNT_SHARED = "mount", "mount --shared"
RUN_AUTO, RUN_SHARED, RUN_SUCCESS = "run :commit=auto", "run :shared", "run :commit=success"
MODES = [MOUNT] * 4 + [RUN_AUTO] * 3 + [MOUNT_SHARED, RUN_SHARED, RUN_SUCCESS]

WITNESS = "witness.log"
INTERVALS = 2
EVENTS_MAX = 7  # Most events wait for the timer.
POLL_S = 0.1

# All programs stand still during a wait, with their files open. A change that waits for one of them therefore misses
# any deadline, however generous.
ARRIVAL_S = 60 * remora.SLOW


class PowerIsCut(Exception):
    pass


class Play:
    def __init__(self, seed, voter, machine, tell):
        self.draw = random.Random(f"twin {seed}")
        self.voter, self.machine, self.node, self.say = voter, machine, machine.node, tell
        self.volume = f"seed{seed}"
        self.twin, self.mount = f"{voter.directory}/{self.volume}-twin", f"{voter.directory}/{self.volume}"

        self.mode = self.draw.choice(MODES)
        self.is_shared = self.mode in (MOUNT_SHARED, RUN_SHARED)
        self.programs = 0
        self.witness = None
        self.events = collections.Counter()

    def tell(self, text):
        self.say(f"{self.history.now + 1:4} {text}")

    def run(self):
        with contextlib.ExitStack() as stack:
            jobs = self.prepare(stack)
            try:
                self.interleave(jobs)
                self.end()
            except PowerIsCut:
                self.recover()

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

        # The witness keeps the mount dirty, which could hide a fault, so some seeds go without it.
        if self.mode in (MOUNT, RUN_AUTO) and self.draw.random() < 0.7:
            self.witness = self.start_program()
            self.witness_log = self.witness.open_log(WITNESS, APPEND)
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

        prefix = [remora.REMORA, "run", "-v", f"{self.volume}:{self.mount}{options[0]}", "--"]
        return Place(self.mount, prefix, {**os.environ, "REMORA_SOCKET": self.node.socket})

    def start_program(self):
        self.programs += 1
        return Program(f"program {self.programs}", self.places, self.history, self.is_shared, self.tell)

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
                    self.wait_until_published(is_patient=False)
                if self.events.total() < EVENTS_MAX and self.draw.random() < (0.4 if is_delicate else 0.03):
                    self.disturb(job)
                    break

        if self.loses_power:
            self.cut_power()

    def disturb(self, job):
        event = self.draw.choices(["check", "kill", "crash", "restart", "power"], [10, 5, 1, 1, 5 * self.loses_power])[0]
        if event == "power":
            self.cut_power()

        self.events[event] += 1
        if event == "kill":
            self.kill(job)
        elif event == "crash":
            self.tell("the node gets SIGKILL, and starts again")
            self.machine.crash_node()
        elif event == "restart":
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
        raise PowerIsCut

    # Comparing

    def read_commits(self, judge):
        for tree in self.reader.read_new_commits():
            judge.accept(tree)
            self.say(f"     commit {self.reader.seen}" + (f" shows step {judge.instant}" if judge is self.oracle else ""))

    def wait(self, find_missing):
        deadline = time.monotonic() + ARRIVAL_S
        while True:
            is_late = time.monotonic() > deadline
            self.read_commits(self.oracle)
            missing = find_missing()
            if not missing:
                return
            if is_late:
                raise Fault("a finished change is not published", "; ".join(missing))
            time.sleep(POLL_S / 10 if self.is_shared else POLL_S)

    def wait_until_published(self, is_patient):
        self.wait(lambda: self.oracle.find_unpublished(is_patient))

    def check(self):
        if self.mode == RUN_SUCCESS:
            return

        is_patient = self.draw.random() < 0.15
        self.tell("another node looks" + (", also for the logs" if is_patient else ""))
        if self.witness is not None:
            self.count_intervals()
        self.wait_until_published(is_patient)

    def count_intervals(self):
        """A commit with a new line of the witness has begun after all other steps. Counting such commits measures
        the deadline, however slow the machine is."""
        for _ in range(INTERVALS):
            self.witness.write(self.witness_log, b"tick\n")
            written = self.history.entries[WITNESS].value
            self.wait(lambda: [] if self.oracle.published.get(WITNESS) == written else ["no commit has the witness's line"])

            missing = self.oracle.find_unpublished(is_patient=False)
            if not missing:
                return
        raise Fault("a finished change is not published", f"after {INTERVALS} intervals, " + "; ".join(missing))

    # The end

    def find_killed_saves(self):
        return {path: entry for path, entry in self.history.entries.items()
                if entry.role.is_unfinished and entry.role.killed_by is not None}

    def end(self):
        if self.witness is not None:
            self.witness.exit()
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
            self.wait_until_published(is_patient=True)
        else:
            self.read_commits(self.oracle)
            if self.reader.seen != 1:
                raise Fault("a failed run has published files", f"in {self.reader.seen - 1} commits")

        # A shared mount has set these files aside long ago.
        torn = [path for path, entry in killed.items() if entry.value]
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

        # A job that succeeds means all its files.
        if seen == 0 and not self.is_shared:
            for entry in killed.values():
                self.history.declare(entry.inode, was_meant=True, is_unfinished=not entry.value)
            self.history.record(Step.CHANGE)
        return said, seen == 0 or self.mode != RUN_SUCCESS

    def find_exit_codes(self, code, killed):
        """A run fails if SIGKILL has torn a replacement. If other nodes never had the replaced file, it may fail."""
        if code != 0:
            return [code]

        torn = {path: entry for path, entry in killed.items() if entry.role.killed_by == signal.SIGKILL}
        if not self.is_shared and any(self.oracle.published.get(path) for path in torn):
            return [1]

        # A shared mount has set aside the files of earlier kills too, although the twin has replaced them since.
        if self.is_shared and any(entry.role.killed_by for state in self.history.states for entry in state.entries.values()):
            return [0, 1]
        has_replaced = any(any(self.history.versions(path, entry.inode, 0, entry.role.began - 1)) for path, entry in torn.items())
        return [0, 1] if has_replaced else [0]

    def recover(self):
        self.places[1].kill()
        self.machine.release_disk()
        self.read_commits(self.oracle)
        self.machine.boot()

        def has_settled():
            with self.node.api() as api:
                return not any(view["dirty"] or view["pending"] for view in api.call("view.list", volume=self.volume)["views"])

        remora.wait_for("the node keeps uncommitted changes after a power cut", has_settled)
        status = self.node.cli("status", check=None).stdout.decode()
        self.node.cli("umount", self.mount, check=None)
        self.voter.cli("ls", self.volume)  # It has applied every commit then.

        if self.is_shared:
            self.wait_until_published(is_patient=False)
        else:
            judge = PowerCut(self.oracle)
            self.read_commits(judge)
            judge.check_result(status)
