"""Draws what happens to a fleet's machines.

Afterwards, a user does what the README says, or what Remora advises instead, and trains on that machine. The job must
succeed, and the fleet must have its checkpoint. So a private cluster fails, and so does advice that does not help."""
import random
import re
import secrets

import remora

from . import advice
from .fleet import SCALED, Fleet, invitation
from .job import RUN_AUTO, Job
from .ledger import Ledger
from .machine import ADA, ROOT, Machine, Result, User, renew_machine_id
from .oracle import Oracle


class Operation:
    def __init__(self, fleet: Fleet, draw: random.Random, ledger: Ledger) -> None:
        self.fleet, self.draw, self.ledger = fleet, draw, ledger
        self.machine = draw.choice(fleet.members)

    def run(self, is_last: bool) -> None:
        operations = [self.reboot, self.boot_image, self.rename, self.mount_disk_late, self.change_address]
        if self.fleet.owner is ROOT:
            operations += [self.log_in] * 2

        # The control log replaces a lost node only after ten minutes, and survives no further outage until then.
        if is_last and self.fleet.has_three_storage_nodes:
            operations += [self.lose_storage_node] * 5

        operation = self.draw.choice(operations)
        self.fleet.story.tell("trial", operation.__name__.replace("_", " "))
        operation()

    def train(self, machine: Machine, user: User | None = None) -> None:
        job = Job(self.draw, self.ledger, machine, RUN_AUTO, user=user)
        assert job.start(), f"the README's job does not start on {machine.name}"
        job.save(f"{job.name}.pt.tmp")
        job.succeed()
        Oracle(self.fleet).check_published(self.ledger, machine)

    def switch_off(self, machine: Machine) -> None:
        if self.draw.random() < 0.5:
            advice.stop_node(machine)
        machine.power_off()

    def attempt_up(self, machine: Machine, user: User | None = None) -> Result:
        """A cache with a new store has only its token, whose address an earlier operation may have changed."""
        result = machine.attempt("remora up", user)
        if not advice.find(result.output, "new address"):
            return result

        advice.follow(self.fleet, machine, result.output, "new address", user)
        return machine.attempt("remora up", user)

    def start_node(self, machine: Machine, case: str, user: User | None = None) -> None:
        """Runs `remora up` as the README says, and follows the advice for this case if it refuses."""
        result = self.attempt_up(machine, user)
        if result.code != 0:
            advice.follow(self.fleet, machine, result.output, case, user)

    def come_back(self, machine: Machine) -> None:
        machine.boot()
        machine.run("remora up")
        self.fleet.wait_until_healthy()

    # Operations

    def reboot(self) -> None:
        """The other operations end before the outage is noticed."""
        witness = self.fleet.others(self.machine)[0]
        self.fleet.wait_until_redundant()
        self.switch_off(self.machine)
        if self.machine.is_storage:
            reported = witness.expect_problem("storage_offline" if self.fleet.has_three_storage_nodes else "no_quorum")
            assert re.search(f"start {self.machine.name}|Start one", reported), "the remedy is not to start the machine"

        self.come_back(self.machine)
        witness.expect_remedied("storage_offline", "no_quorum")
        self.train(self.machine)

    def log_in(self) -> None:
        """Root has joined the machine, and another user follows the README."""
        self.start_node(self.machine, "--allow", ADA)
        self.train(self.machine, ADA)

    def boot_image(self) -> None:
        self.switch_off(self.machine)
        copy = self.fleet.copy_machine(self.machine)
        if self.draw.random() < 0.7:  # Some images keep their machine id.
            renew_machine_id(copy.disk)
        self.come_back(self.machine)

        copy.boot()
        self.start_node(copy, "is a copy")
        self.train(copy)

        # The copy has not taken the original's place.
        self.train(self.machine)
        copy.power_off()

    def rename(self) -> None:
        self.switch_off(self.machine)
        self.machine.name += "r"
        self.machine.boot()

        # A cache may join as a new node, and only offer the way back.
        result = self.attempt_up(self.machine)
        takes_offer = self.draw.random() < 0.5
        if result.code != 0 or (takes_offer and advice.find(result.output, "renamed")):
            advice.follow(self.fleet, self.machine, result.output, "renamed")
        self.train(self.machine)

    def mount_disk_late(self) -> None:
        self.switch_off(self.machine)
        self.machine.boot()
        with self.machine.without_data_disk():
            result = self.attempt_up(self.machine)
            if result.code == 0:
                self.train(self.machine)
                advice.stop_node(self.machine)

        if result.code == 0:
            self.machine.run("remora up")
        else:
            advice.follow(self.fleet, self.machine, result.output, "disk")
        self.fleet.wait_until_healthy()
        self.train(self.machine)

    def change_address(self) -> None:
        self.switch_off(self.machine)
        self.fleet.network.renumber(self.machine.host)
        self.machine.boot()
        self.machine.run("remora up")

        # Other storage nodes pass the address on. Without them, each cache needs the operator.
        if self.fleet.is_only_storage_node(self.machine):
            for cache in self.fleet.others(self.machine):
                self.rejoin(cache)
        self.fleet.wait_until_healthy()
        self.train(self.machine)

    def rejoin(self, cache: Machine) -> None:
        def find_way_back() -> bool:
            status = cache.status()
            if advice.find(status, "new address"):
                cache.story.quote(status)
                advice.follow(self.fleet, cache, status, "new address")
                return True

            # An earlier probe may have created its volume, even if it has timed out.
            return cache.attempt(f"remora volume create probe-{secrets.token_hex(4)} --timeout 2", is_told=False).code == 0

        remora.wait_for(lambda: f"{cache.name} is cut off, and names no remedy:\n{cache.status()}", find_way_back)

    def lose_storage_node(self) -> None:
        lost = self.draw.choice([self.fleet.members[0], self.machine])  # The first token knows only the first machine.
        self.fleet.wait_until_redundant()
        lost.power_off()
        self.fleet.members.remove(lost)
        self.train(self.join_with_first_token())
        self.replace_storage_node()

    def join_with_first_token(self) -> Machine:
        """The fleet's launch template still has the token from when there was one storage node."""
        cache = self.fleet.add_machine()
        result = cache.attempt(f"{self.fleet.line_for_caches} {SCALED}")
        if result.code == 0:
            return cache

        commands = advice.find(result.output, "is gone")
        assert commands, f"the token admits nobody, and no command is named:\n{result.output}"
        token = self.fleet.line_for_caches.split()[1]
        renewed = self.fleet.members[0].run(commands[0].replace("TOKEN", token))
        cache.run(f"{invitation(renewed)} {SCALED}")
        return cache

    def replace_storage_node(self) -> None:
        survivor = self.fleet.members[0]
        remora.wait_for(lambda: f"the loss goes unnoticed:\n{survivor.status()}", lambda: re.search(r"survives +0 ", survivor.status()))

        invite = advice.find(survivor.expect_problem("storage_offline"), "add a replacement")[0]

        replacement = self.fleet.add_machine()
        replacement.run(f"{invitation(survivor.run(invite))} {SCALED}")
        replacement.is_storage = True
        self.fleet.members.append(replacement)

        # `status` names one volume at a time. A command that has worked is not advised again.
        done: set[str] = set()

        def is_replaced() -> bool:
            status = survivor.status()
            commands = advice.find(status, "replace it in")
            if commands and commands[0] not in done:
                done.add(commands[0])
                advice.follow(self.fleet, survivor, status, "replace it in")
            return not commands and re.search(r"survives +(1 |0 .*control log)", status) is not None

        remora.wait_for(lambda: f"the replacement does not take over:\n{survivor.status()}", is_replaced)
        survivor.expect_remedied("storage_offline")
        self.train(replacement)
