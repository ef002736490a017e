"""Draws how a job runs out of space: its volume reaches its quota, or another team's volume fills the storage nodes.

The job must be told, and an operator gets it going with the commands that Remora names. No checkpoint is lost meanwhile."""
import errno
import random
import re

import remora

from . import advice
from .fleet import Fleet
from .job import RUN_AUTO, SAVE_FLAGS, Job
from .ledger import Ledger, Save
from .machine import SHARED
from .oracle import Oracle

MIB = 1 << 20
CAPACITY_MIB, HOG_MIB, CHECKPOINT_MIB = 12, 10, 4
HOG = "hog"  # the other team's volume
NO_SPACE = 5
FULL = "node_full", "storage_full"  # the problem on a storage node, and on the others


def find_command(output: str, words: str) -> str:
    """Returns the advised command that begins with these words."""
    commands = [command for line in output.splitlines() for command in advice.find(line, "") if command.startswith(words)]
    assert commands, f"the advice has no `{words}`:\n{output}"
    return commands[0]


class Storage:
    def __init__(self, fleet: Fleet, draw: random.Random, ledger: Ledger) -> None:
        self.fleet, self.draw, self.ledger = fleet, draw, ledger
        self.machine = draw.choice(fleet.members)
        self.storage_nodes = [machine for machine in fleet.members if machine.is_storage]
        self.operator = draw.choice(self.storage_nodes)

    def run(self) -> None:
        scene = self.draw.choice([self.fill_storage_nodes, self.fill_storage_nodes, self.write_beyond_quota, self.lower_quota])
        self.fleet.story.tell("trial", scene.__name__.replace("_", " "))
        scene()
        Oracle(self.fleet).check_all(self.ledger)

    def start_job(self) -> tuple[Job, Save]:
        """Returns a job that has opened its checkpoint."""
        job = Job(self.draw, self.ledger, self.machine, RUN_AUTO)
        assert job.start(), "the job does not start"

        save = Save(job.writer, "last.pt", b"\0" + self.draw.randbytes(CHECKPOINT_MIB * MIB))
        job.call("open", save.path, SAVE_FLAGS)
        self.ledger.saves.append(save)
        return job, save

    # Quotas

    def raise_quota(self, error: str) -> None:
        self.operator.run(find_command(error, "remora volume set").replace("SIZE", f"{2 * CHECKPOINT_MIB}M"))

    def write_beyond_quota(self) -> None:
        """A write has only an errno, so the user asks why by putting the same file."""
        self.operator.run(f"remora volume create {self.ledger.volume} --quota {CHECKPOINT_MIB // 2}M")
        job = Job(self.draw, self.ledger, self.machine, RUN_AUTO)
        assert job.start(), "the job does not start"
        job.save("small.pt")

        large = self.draw.randbytes(CHECKPOINT_MIB * MIB)
        job.call("open", "large.bin", SAVE_FLAGS)
        assert job.attempt("write", "large.bin", large)[0] == errno.EDQUOT, "a write beyond the quota does not fail"
        assert "remove files" in self.machine.expect_problem("mount_at_quota")
        job.call("remove", "large.bin")
        job.call("close", "large.bin")
        job.succeed()

        (self.fleet.shared / "large.bin").write_bytes(large)
        refused = self.machine.attempt(f"remora put {self.ledger.volume} {SHARED}/large.bin /large.bin")
        assert refused.code == NO_SPACE, "a put beyond the quota does not fail"
        self.raise_quota(refused.output)

        retry, save = self.start_job()
        retry.finish_save(save)
        retry.succeed()
        self.machine.expect_remedied("mount_at_quota")

    def lower_quota(self) -> None:
        """The writes have returned, so only the commit can be refused, and it must keep them."""
        self.operator.run(f"remora volume create {self.ledger.volume} --quota {2 * CHECKPOINT_MIB}M")
        job, save = self.start_job()
        job.write_more(save, len(save.data))
        self.operator.run(f"remora volume set {self.ledger.volume} --quota {CHECKPOINT_MIB // 2}M")

        job.finish_save(save)
        job.call("exit")
        assert job.wait() == NO_SPACE, "the job does not learn that its volume is over the quota"
        reported = self.machine.expect_problem("commit_fails")
        assert find_command(reported, "remora volume set") == find_command(job.said(), "remora volume set")
        self.raise_quota(reported)
        self.machine.expect_remedied("commit_fails")

    # Full storage nodes

    def restart_storage_nodes(self, option: str) -> None:
        for machine in self.storage_nodes:
            machine.run(f"remora up {option}")
            self.fleet.wait_until_healthy()

    def fill_storage_nodes(self) -> None:
        self.operator.run(f"remora volume create {self.ledger.volume} && remora volume create {HOG} --free-history off")
        self.fleet.wait_until_redundant()
        self.restart_storage_nodes(f"--capacity {CAPACITY_MIB}M")
        (self.fleet.shared / HOG).write_bytes(self.draw.randbytes(HOG_MIB * MIB))
        self.operator.run(f"remora put {HOG} {SHARED}/{HOG} /data")

        # The other team believes that it has cleaned up.
        cleanup, free = self.draw.choice([(f"remora volume delete -y {HOG}", self.free_deleted),
                                          (f"remora volume delete -y {HOG}", self.free_by_listing),
                                          (f"remora rm {HOG} /data", self.free_by_listing),
                                          (f"remora tag {HOG} v1 && remora rm {HOG} /data", self.free_by_listing)])
        self.operator.run(cleanup)

        job, save = self.start_job()
        job.finish_save(save)
        job.call("exit")
        assert job.wait() == NO_SPACE, "the job does not learn that the storage nodes are full"
        reported = self.machine.expect_problem(*FULL)
        assert find_command(reported, "remora volume info --space") == find_command(job.said(), "remora volume info --space")

        free(job.said())
        Oracle(self.fleet).check_published(self.ledger, self.machine)
        self.machine.expect_remedied(*FULL)
        self.fleet.wait_until_healthy()
        self.restart_storage_nodes("--unset capacity")

    def free_deleted(self, error: str) -> None:
        self.operator.run(find_command(error, "remora volume gc --deleted") + " -y")

    def free_by_listing(self, error: str) -> None:
        """Runs the first command in the listing of the disk, until the other team's volume has left that listing."""
        def is_freed() -> bool:
            listing = self.operator.run(find_command(error, "remora volume info --space"))
            if not re.search(f"^{HOG} ", listing, re.MULTILINE):
                return True

            command = find_command(listing, "remora")
            if tag := re.search(r"  tag (\S+)$", listing, re.MULTILINE):
                command = command.replace("TAG", tag[1])
            self.operator.run(command + (" -y" if "--deleted" in command else ""))
            return False

        remora.wait_for(f"the advised commands do not free the volume {HOG}", is_freed)
