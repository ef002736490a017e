"""Draws a training job: how it gets its volume, what it saves, what happens meanwhile, and how it ends."""
import os
import random
import signal
import time

from . import advice
from .fleet import Fleet
from .job import CLASS, DAEMON, DIRECT, FUNCTION, IN_MOUNT, MOUNT, RUN_AUTO, RUN_SHARED, RUN_SUCCESS, RUNS, SAVE_FLAGS, SCRIPT, Job
from .ledger import Ledger, Log, Save, Writer
from .oracle import Oracle

MODES = RUN_AUTO, RUN_AUTO, RUN_SUCCESS, RUN_SHARED, MOUNT, FUNCTION, CLASS
LOGS = {"events.out.tfevents.1": SAVE_FLAGS, "run-1.wandb": SAVE_FLAGS, "train.txt": os.O_WRONLY | os.O_CREAT | os.O_APPEND}

# A pause is no deadline. It gives a wrong commit the time to happen.
PAUSES_S = 0, 1.5, 7
STALL_S = 7


class Training:
    def __init__(self, fleet: Fleet, draw: random.Random, ledger: Ledger) -> None:
        self.fleet, self.draw, self.ledger = fleet, draw, ledger
        self.oracle = Oracle(fleet)
        self.machine = draw.choice(fleet.members)

        mode = draw.choice(MODES)
        launcher = draw.choice([DIRECT, SCRIPT, DAEMON]) if mode in RUNS else DIRECT
        self.job = Job(draw, ledger, self.machine, mode, launcher)
        self.commits_by_itself = mode != RUN_SUCCESS
        self.log: Log | None = None
        self.misplaced: str | None = None  # a file beneath the mount point

    def run(self) -> None:
        self.put_first_checkpoint()
        assert self.job.start(), "the job does not start"
        self.load(self.job)
        if self.draw.random() < 0.6:
            self.log = self.job.open_log(*self.draw.choice(list(LOGS.items())))

        steps = [self.save, self.save, self.save_beside_another, self.rotate]
        if self.job.mode in (FUNCTION, CLASS):
            steps += [self.call_again] * 3
        for _ in range(self.draw.randint(1, 3)):
            self.draw.choice(steps)()
            if self.log is not None:
                self.job.append(self.log)

        endings = [self.succeed, self.fail, self.get_killed, self.get_killed, self.die_with_node, self.lose_power, self.shut_down]
        if self.job.mode == MOUNT:
            endings += [self.outlive_node, self.continue_download] * 2
        if self.job.mode in RUNS and self.job.launcher != DAEMON:
            endings += [self.die_with_launcher] * 2
        self.draw.choice(endings)()

        self.job.unmount()
        self.oracle.check_all(self.ledger)
        if self.misplaced is not None:
            assert "delete them" in self.machine.expect_problem("files_hidden")
            self.machine.run(f"rm {self.misplaced}")
            self.machine.expect_remedied("files_hidden")
        if self.job.launcher == DAEMON:
            assert "process" in self.job.said(), "`remora run` has not said that it leaves a process behind"

    def put_first_checkpoint(self) -> None:
        """The job has a good checkpoint to destroy, which its node must fetch."""
        other = self.draw.choice(self.fleet.others(self.machine))
        data = self.job.new_save("last.pt").data
        (self.fleet.shared / "first.pt").write_bytes(data)

        other.run(f"remora volume create {self.ledger.volume}")
        other.run(f"remora put {self.ledger.volume} /mnt/shared/first.pt /last.pt")
        self.ledger.saves.append(Save(Writer(other, "", is_promised=True), "last.pt", data, len(data), is_finished=True))

    def load(self, job: Job) -> None:
        data = job.call("read", "last.pt")
        assert data in [save.data for save in self.ledger.versions("last.pt")], f"{job.name} loads a torn last.pt of {len(data)} bytes"

    # Steps

    def draw_path(self) -> str:
        return self.draw.choice(["last.pt", "last.pt", "last.pt.tmp", f"step-{len(self.ledger.saves)}.pt"])

    def check_arrival(self, entry: Save | Log | None) -> None:
        if entry is not None and self.commits_by_itself:
            self.oracle.check_arrival(self.ledger, entry)

    def save(self) -> None:
        save = self.job.begin_save(self.draw_path())
        self.disturb(save)
        self.job.finish_save(save)

        if self.draw.random() < 0.5:
            self.check_arrival(save)
            self.check_arrival(self.log)

    def save_beside_another(self) -> None:
        slow = self.job.begin_save(f"optimizer-{len(self.ledger.saves)}.pt")
        self.check_arrival(self.job.save(self.draw_path()))
        self.job.finish_save(slow)

    def begin_rotation(self) -> Save:
        """Removes the previous checkpoint before it saves the next, or in the middle of that save."""
        old = self.job.save(f"step-{len(self.ledger.saves)}.pt")
        self.check_arrival(old)
        path = f"step-{len(self.ledger.saves)}.pt"

        if self.draw.random() < 0.5:
            self.job.remove(old)
            return self.job.begin_save(path)

        new = self.job.begin_save(path)
        removal = self.job.remove(old)
        new.is_passed = True
        if self.commits_by_itself and self.draw.random() < 0.5:
            self.oracle.check_removal(self.ledger, removal)
        return new

    def rotate(self) -> None:
        save = self.begin_rotation()
        self.disturb(save)
        self.check_arrival(self.job.finish_save(save))

    def call_again(self) -> None:
        """One call loads the model, and the next one uses it. The log stays open too."""
        model = self.job.save(f"model-{len(self.ledger.saves)}.pt")
        self.job.call("map", model.path)
        self.job.call("return")
        assert self.job.call("read_mapping", model.path) == model.data, "the model has changed between two calls"

    # What happens in the middle of a save

    def disturb(self, save: Save) -> None:
        if self.machine is self.fleet.slow_machine and self.draw.random() < 0.5:
            self.stall_disk(save)
        else:
            self.disturb_node()

    def disturb_node(self) -> None:
        self.draw.choice([self.pause, self.pause, self.pause, self.crash_node, self.restart_node])()

    def pause(self) -> None:
        seconds = self.draw.choice(PAUSES_S)
        self.fleet.story.tell(self.job.name, f"pauses for {seconds} s")
        time.sleep(seconds)

    def crash_node(self) -> None:
        self.machine.wait_for_exit(self.machine.signal_node("KILL"))
        self.machine.run("remora up")

    def restart_node(self) -> None:
        self.machine.run("remora up --restart")

    def stall_disk(self, save: Save) -> None:
        stall = self.fleet.stall_slow_disk(STALL_S)
        try:
            self.job.write_more(save, 100)
        finally:
            stall.join()

    # Endings

    def succeed(self) -> None:
        self.job.succeed()

    def fail(self) -> None:
        self.job.fail()

    def begin_last_save(self) -> None:
        if self.draw.random() < 0.25:
            self.begin_rotation()
        else:
            self.job.begin_save(self.draw_path())
        self.pause()

    def kill(self) -> None:
        self.job.signal(self.draw.choice([signal.SIGKILL, signal.SIGTERM]))
        self.job.wait()

    def get_killed(self) -> None:
        self.begin_last_save()
        self.kill()
        if self.job.mode == MOUNT:  # It still has the unfinished file.
            self.disturb_node()

        self.oracle.check_published(self.ledger, self.machine)
        self.retry()

    def die_with_launcher(self) -> None:
        """A scheduler kills all processes of the job."""
        self.begin_last_save()
        self.job.kill_launcher()
        self.job.signal(signal.SIGKILL)
        self.job.wait()

        self.oracle.check_published(self.ledger, self.machine)
        self.retry()

    def die_with_node(self) -> None:
        """The machine is out of memory, and the kernel kills the node and then the job."""
        self.begin_last_save()
        self.machine.wait_for_exit(self.machine.signal_node("KILL"))
        self.job.signal(signal.SIGKILL)
        self.machine.run("remora up")
        self.job.wait()

        self.fleet.wait_until_healthy(but=self.machine)
        self.oracle.check_published(self.ledger, self.machine)
        self.retry()

    def continue_download(self) -> None:
        """A second program appends the rest of the killed one's file, as `curl -C -` does."""
        save = self.job.begin_save("download.bin")
        self.kill()
        self.pause()

        second = Job(self.draw, self.ledger, self.machine, IN_MOUNT)
        assert second.start(), "the second download does not start"
        assert second.call("read", save.path) == save.returned(), "the partial file is not readable in its own mount"
        second.call("open", save.path, os.O_WRONLY | os.O_APPEND)
        self.check_arrival(second.finish_save(save))
        second.succeed()

    def lose_power(self) -> None:
        self.fleet.wait_until_redundant()
        self.begin_last_save()
        self.machine.power_off()
        self.ledger.has_lost_power = True
        self.job.wait()
        self.come_back()

    def shut_down(self) -> None:
        """A shutdown sends SIGTERM to the job and to the node at once."""
        self.fleet.wait_until_redundant()
        self.begin_last_save()
        self.job.signal(signal.SIGTERM)
        self.machine.wait_for_exit(self.machine.signal_node("TERM"))
        self.job.wait()
        self.machine.power_off()
        self.come_back()

    def come_back(self) -> None:
        """The retry does not wait for the machine, unless no other machine stores the volume."""
        if not self.fleet.is_only_storage_node(self.machine) and self.draw.random() < 0.7:
            self.ledger.was_overtaken = True
            self.retry()

        self.machine.boot()
        self.machine.run("remora up")
        self.fleet.wait_until_healthy()

    def retry(self) -> None:
        retry = Job(self.draw, self.ledger, self.draw.choice(self.fleet.others(self.machine)), RUN_AUTO)
        assert retry.start(), "the retry does not start"
        self.load(retry)
        retry.save("last.pt")
        retry.succeed()

    def outlive_node(self) -> None:
        """The program saves while its node is down. That must fail, or `status` must report the hidden file."""
        if self.log is not None:
            self.job.call("close", self.log.path)
        advice.stop_node(self.machine)

        save = self.job.new_save("late.pt")
        save.writer = Writer(self.machine, self.job.writer.directory, is_promised=False)
        error, _ = self.job.attempt("open", save.path, SAVE_FLAGS)
        if error == 0:
            self.ledger.saves.append(save)
            self.job.finish_save(save)
            self.misplaced = f"{save.writer.directory}/{save.path}"
        self.job.succeed()

        self.machine.run("remora up")
        self.fleet.wait_until_healthy(but=self.machine)
        self.oracle.check_all(self.ledger)
