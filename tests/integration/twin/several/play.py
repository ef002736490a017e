"""One seed: it draws mounts and scenes, interleaves the steps of their jobs, and disturbs the machines."""
import collections
import contextlib
import itertools
import random
import shutil
from collections.abc import Callable, Iterator

from .. import timer, trees
from ..history import Fault
from . import databases
from .jobs import SCENES, Checkpoint, Scene
from .judge import Judge, drop_directories, is_log
from .machines import Fleet, Machine, Mount
from .plain import Plain
from .program import Program

LAYOUTS = "ab", "ab", "abc", "abc", "abc", "aa", "aab"  # the machine of each mount
TURNS = 30
TURN_S = 2
ABSENCE_S = 120
UPLOADED_BYTES_MIN = 70_000  # A commit carries smaller files itself.
LOG_BYTES = 1500


class Play:
    def __init__(self, seed: int, fleet: Fleet, say: Callable[[str], None]) -> None:
        self.draw = random.Random(f"several {seed}")
        self.seed, self.fleet, self.tell = seed, fleet, lambda text: say(f"     {text}")
        self.volume = f"seed{seed}"

        self.mode = self.draw.choice(LAYOUTS)
        self.machines = [machine for machine in fleet.machines if machine.name in self.mode]
        self.mounts: list[Mount] = []
        self.numbers = itertools.count(1)
        self.jobs: dict[tuple[Mount, Scene], Iterator[None]] = {}
        self.slow_commits: dict[Machine, timer.Commit] = {}
        self.events: collections.Counter[str] = collections.Counter()

    def run(self) -> dict[str, int]:
        """Returns the counts of what has happened."""
        with contextlib.ExitStack() as self.stack:
            self.prepare()
            try:
                for _ in range(TURNS):
                    self.take_turn(self.draw.choice(self.mounts))
                self.end()
            finally:
                for machine in self.machines:
                    machine.come_back()

        for node in self.fleet.voter, *(machine.node for machine in self.machines):
            assert node.problem() is None, node.problem()
        shutil.rmtree(self.plain.top)
        return {**self.events, **self.judge.counts}

    def read_logs(self) -> str:
        return "".join(f"--- {machine.name}\n{machine.node.tail(LOG_BYTES)}" for machine in self.machines)

    # The beginning

    def prepare(self) -> None:
        # The timer starts the commits of one machine's mounts together, and so either of two saves may win there.
        has_neighbours = len(self.machines) < len(self.mode)
        kinds = self.draw.choices([kind for kind in SCENES if not (has_neighbours and kind.HAS_SAVES)], k=2)

        # `remora status` also reports earlier seeds, so each folder has the seed in its name.
        self.scenes = [kind(random.Random(self.draw.random()), f"{kind.__name__.lower()}{self.seed}{letter}", self.numbers)
                       for kind, letter in zip(kinds, "xy")]
        self.plain = Plain(f"{self.fleet.voter.directory}/{self.volume}-plain")
        self.api = self.stack.enter_context(self.fleet.voter.api())
        self.api.call("volume.create", name=self.volume)
        self.put_first_files()

        self.judge = Judge(self.plain, self.api, self.volume)
        for name in self.mode:
            self.add_mount(next(machine for machine in self.machines if machine.name == name))

    def put_first_files(self) -> None:
        self.first_files = {path: data for scene in self.scenes for path, data in scene.draw_first_files().items()}
        view = self.api.view(self.volume)
        for path, data in self.first_files.items():
            self.api.write(view, path, data)
            self.plain.write(path, data)
        self.first_commit = self.api.commit(view)["commit"]
        self.api.call("view.close", view=view)

    def add_mount(self, machine: Machine) -> None:
        mount = Mount(machine, f"{machine.name}{next(self.numbers)}", self.volume, is_run=self.draw.random() < 0.5)
        self.stack.callback(mount.place.close)
        self.tell(f"{mount.name} is a new `remora {'run' if mount.is_run else 'mount'}` on {machine.name}")
        self.mounts.append(mount)
        self.plain.add_mount(mount)
        self.read_mount(mount)

    def read_mount(self, mount: Mount) -> dict[str, bytes]:
        """This also caches the data, so that programs can go on while their machine is cut off."""
        return drop_directories(trees.read_files(mount.place.top))

    # Turns

    def take_turn(self, mount: Mount) -> None:
        machine = mount.machine
        self.fleet.clock.jump(TURN_S)
        if machine.absence is not None and self.draw.random() < 0.35:
            self.come_back(machine)
        if machine.is_asleep:
            return

        if machine.absence is None and mount.open_files == 0 and self.draw.random() < 0.25:
            self.reload(mount)
        for _ in range(self.draw.randint(1, 2)):
            self.take_step(mount, self.draw.choice(self.scenes))

        if machine.absence is None:
            events = {self.commit: 30, self.sync: 5, self.commit_explicitly: 4, self.replace_mount: 2, self.use_command: 3,
                      self.sleep: 5, self.cut_off: 5, self.upload_slowly: 10, None: 36}
            if event := self.draw.choices(list(events), list(events.values()))[0]:
                event(mount)

    def take_step(self, mount: Mount, scene: Scene) -> None:
        if (mount, scene) not in self.jobs:
            self.jobs[mount, scene] = self.run_job(mount, scene)
        self.events["steps"] += 1
        if next(self.jobs[mount, scene], "ended") == "ended":
            del self.jobs[mount, scene]

    def run_job(self, mount: Mount, scene: Scene) -> Iterator[None]:
        program = Program(mount, self.plain, self.tell)
        yield from self.draw.choice(scene.list_jobs())(program)
        program.exit()

    def finish_jobs(self, mount: Mount) -> None:
        for scene in self.scenes:
            while (mount, scene) in self.jobs:
                self.take_step(mount, scene)

    def reload(self, mount: Mount) -> None:
        self.tell(f"{mount.name} reloads")
        mount.place.wait_until_idle()
        mount.machine.api.reload(mount.view)
        self.judge.note_reload(mount, self.read_mount(mount))

    # Commits

    def find_mounts(self, machine: Machine) -> list[Mount]:
        return [mount for mount in self.mounts if mount.machine is machine]

    def begin_commits(self, mounts: list[Mount]) -> None:
        for mount in mounts:
            mount.place.wait_until_idle()
            self.plain.begin_commit(mount)

    def end_commits(self, mounts: list[Mount]) -> None:
        self.events["commits"] += 1
        self.judge.accept(mounts)
        for machine in self.machines:
            if machine.absence is None:
                machine.catch_up(self.volume)

        for mount in mounts:
            self.listen(mount.machine)

    def listen(self, machine: Machine) -> None:
        """`remora status` has only the latest conflict of each path, so it is read after each loss."""
        if self.judge.find_unsaid(machine) or self.judge.find_unsaid(None):
            self.judge.said[machine] += machine.read_status()

    @contextlib.contextmanager
    def committing(self, mounts: list[Mount]) -> Iterator[None]:
        """A commit must not change a log or a database under its writer."""
        def read_records() -> list[dict[str, bytes]]:
            return [{path: data for path, data in self.read_mount(mount).items()
                     if (is_log(path) or databases.is_part(path)) and not path.startswith(trees.SET_ASIDE)} for mount in mounts]

        before = read_records()
        self.begin_commits(mounts)
        yield
        self.end_commits(mounts)

        for mount, old, new in zip(mounts, before, read_records()):
            if changed := sorted(path for path in old.keys() | new.keys() if old.get(path) != new.get(path)):
                raise Fault("a commit changes its own mount", f"{changed[0]} in {mount.name}")

    def commit(self, mount: Mount) -> None:
        if not mount.machine.has_timer:
            self.sync(mount)
            return

        self.tell(f"the timer of {mount.machine.name} fires")
        with self.committing(self.find_mounts(mount.machine)):
            timer.Commit(mount.machine.node, self.volume).finish()

    def sync(self, mount: Mount) -> None:
        if not mount.held_paths:
            self.tell(f"{mount.name}: sync DIR")
            with self.committing([mount]):
                mount.sync()

    def commit_explicitly(self, mount: Mount) -> None:
        """It overrides the writes that are committed. The other mounts commit first, so that all of them are."""
        if any(other.held_paths or other.machine.absence is not None for other in self.mounts):
            return

        for other in self.mounts:
            if other is not mount:
                self.sync(other)

        self.tell(f"{mount.name}: remora commit")
        self.events["explicit"] += 1
        self.plain.override(mount)
        with self.committing([mount]):
            has_conflict, said = mount.commit()

        self.judge.said[mount.machine] += said
        if has_conflict and not self.judge.may_conflict[mount]:
            raise Fault("a commit fails without a conflict", said)

    def use_command(self, _: Mount) -> None:
        """`put --force` and `restore` are new writes. A file that has the data already is not restored."""
        scene = self.draw.choice(self.scenes)
        if type(scene) is not Checkpoint:
            return

        if self.draw.random() < 0.5 and self.judge.files.get(scene.path) != self.first_files[scene.path]:
            data = self.first_files[scene.path]
            self.tell(f"remora restore {scene.path}, with {trees.describe(data)}")
            self.fleet.voter.cli("restore", self.volume, scene.path, "--at", self.first_commit)
        else:
            data = scene.draw_data()
            self.tell(f"remora put --force {scene.path}, with {trees.describe(data)}")
            self.fleet.voter.cli("put", "--force", self.volume, "-", scene.path, input=data)

        self.events["commands"] += 1
        self.plain.write(scene.path, data)
        self.end_commits([])

    # Absences

    def sleep(self, mount: Mount) -> None:
        self.tell(f"{mount.machine.name} falls asleep")
        self.events["sleep"] += 1
        for own in self.find_mounts(mount.machine):
            own.place.wait_until_idle()
        mount.machine.sleep()

    def cut_off(self, mount: Mount) -> None:
        self.tell(f"{mount.machine.name} is cut off")
        self.events["cut"] += 1
        mount.machine.cut_off()
        if self.draw.random() < 0.5:
            self.begin_slow_commit(mount.machine)

    def upload_slowly(self, mount: Mount) -> None:
        """Only a commit with new data waits for an upload."""
        saves = self.plain.waiting[mount].saves
        known = self.judge.reader.versions.values()
        if any(len(data or b"") >= UPLOADED_BYTES_MIN and data not in known and path not in mount.held_paths
               for path, data in saves.items()):
            self.tell(f"the uploads of {mount.machine.name} stall")
            self.events["upload"] += 1
            mount.machine.stall_uploads()
            self.begin_slow_commit(mount.machine)

    def begin_slow_commit(self, machine: Machine) -> None:
        if machine.has_timer:
            self.tell(f"the timer of {machine.name} fires")
            self.begin_commits(self.find_mounts(machine))
            self.slow_commits[machine] = timer.Commit(machine.node, self.volume)
            self.slow_commits[machine].wait_until_captured()

    def finish_slow_commit(self, machine: Machine) -> None:
        """A commit that has to begin again also takes the later changes. A second commit makes sure that it has."""
        mounts = self.find_mounts(machine)
        self.slow_commits.pop(machine).finish()
        for mount in mounts:
            self.plain.cancel_commit(mount)
        self.commit(mounts[0])

    def come_back(self, machine: Machine) -> None:
        """The timer may fire before the node has heard of any commit that it has missed."""
        self.tell(f"{machine.name} returns")
        if any(self.plain.committing[mount].saves for mount in self.find_mounts(machine) if machine in self.slow_commits):
            assert not self.slow_commits[machine].has_ended(), "the absence has not delayed the commit"

        self.fleet.clock.jump(ABSENCE_S)
        machine.come_back()

        if machine in self.slow_commits:
            self.finish_slow_commit(machine)
        elif self.draw.random() < 0.7:
            self.commit(self.find_mounts(machine)[0])
        machine.catch_up(self.volume)

    # The end

    def end_mount(self, mount: Mount) -> None:
        self.finish_jobs(mount)
        self.begin_commits([mount])
        code, said = mount.end()
        self.tell(f"{mount.name} ends with {code}: {said!r}")
        self.mounts.remove(mount)
        self.judge.said[mount.machine] += said
        self.end_commits([mount])
        self.judge.check_exit(mount, code, said)

    def replace_mount(self, mount: Mount) -> None:
        self.end_mount(mount)
        self.add_mount(mount.machine)

    def end(self) -> None:
        for machine in self.draw.sample(self.machines, len(self.machines)):
            if machine.absence is not None:
                self.come_back(machine)
        for mount in self.draw.sample(self.mounts, len(self.mounts)):
            self.fleet.clock.jump(TURN_S)
            self.end_mount(mount)

        for machine in self.machines:
            self.listen(machine)
        for teller in None, *self.machines:
            if unsaid := self.judge.find_unsaid(teller):
                raise Fault("a loss is not reported", f"{'nobody' if teller is None else teller.name + ' never'} names {unsaid[0]}")
        self.api.call("volume.delete", name=self.volume)
