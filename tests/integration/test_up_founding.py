"""A bare `remora up` begins an empty cluster only if nothing on the machine points to an existing one."""
import os
import re
import subprocess
import unittest

import machines
from machines import HOME, USER, Machine
from up_fleet import PATIENT, Fleet, advice

ROOT = 0


class Departure(Fleet):
    def test_a_node_that_has_left_returns_only_on_request(self) -> None:
        self.first.sh("remora up; remora volume create runs")
        second = self.add("second")
        second.sh(self.invite(self.first, "--storage"))
        leave = f"remora cluster leave {PATIENT}; remora down"

        second.sh(leave)
        said = second.sh("remora up", check=2)
        self.assertIn("has left its cluster", said)
        second.sh(f"{advice(said, 'to return')} {PATIENT}; remora down; remora up {PATIENT}; remora ls runs")

        second.sh(leave)
        second.sh(advice(said, "empty cluster"))
        self.assertEqual(second.sh("remora volume list"), "")


class Images(Fleet):
    def boot_image(self, machine: Machine, name: str) -> Machine:
        """Another machine with a copy of this one's disk."""
        machine.sh("remora down")
        copy = self.add(name)
        subprocess.run(["cp", "-a", f"{machine.directory}/home", f"{machine.directory}/lib", copy.directory], check=True)
        return copy

    def setUp(self) -> None:
        super().setUp()
        self.first.sh("remora up; remora volume create runs")
        self.line = self.invite(self.first)
        self.cache = self.add("cache")
        self.cache.sh(f"{self.line} --name original --cache-size 1G")

    def assert_is_new_cache(self, copy: Machine) -> None:
        copy.sh(f"echo saved | remora put runs - {copy.name}")
        self.assertEqual(self.first.sh(f"remora cat runs {copy.name}"), "saved\n")
        self.assertNotEqual(copy.json("remora wait")["store"], self.cache.json("remora up; remora wait")["store"])

    def test_the_image_of_a_cache_joins_as_a_new_node_and_so_does_the_image_of_that(self) -> None:
        copy = self.boot_image(self.cache, "copy")
        copy.sh(f"remora up {PATIENT}")

        self.assert_is_new_cache(copy)
        self.assertEqual(copy.json("remora status")["name"], "copy")
        self.assertIn("--cache-size=1G", copy.sh("cat .local/state/remora/copy-*/options"))

        third = self.boot_image(copy, "third")
        self.assertNotIn("copy", third.json(f"remora up {PATIENT}")["data"])
        self.assert_is_new_cache(third)

    def test_an_image_that_repeats_its_join_at_each_boot_gets_one_new_store(self) -> None:
        copy = self.boot_image(self.cache, "copy")
        data = copy.json(self.line)["data"]

        self.assert_is_new_cache(copy)
        self.assertEqual(copy.json(f"remora down; {self.line}")["data"], data)

    def test_the_image_of_a_storage_node_stops(self) -> None:
        copy = self.boot_image(self.first, "copy")
        self.assertIn("storage node of first-", copy.sh("remora up", check=2))

        self.assertEqual(copy.json(advice(copy.sh("remora up", check=2), "empty cluster"))["action"], "started")
        self.assertEqual(copy.sh("remora volume list"), "")

    def test_a_renamed_cache_can_get_its_store_back(self) -> None:
        store = self.cache.json("remora wait")["store"]
        self.cache.power_off()
        self.cache.name = "renamed"
        self.cache.boot()

        way_back = re.search("back with: (.*)", self.cache.sh(f"remora up {PATIENT}"))[1]
        self.assertIn(way_back, self.cache.sh("remora status", check=None))

        self.cache.sh(way_back)
        self.assertEqual(self.cache.json("remora wait")["store"], store)
        self.assertNotIn("earlier store", self.cache.sh("remora status", check=None))

    def test_a_restart_of_a_renamed_machine_is_no_new_boot(self) -> None:
        for machine in self.first, self.cache:
            before = machine.json("remora wait")
            machine.rename(f"renamed-{machine.name}")

            self.assertEqual(machine.json(f"remora up --restart {PATIENT}")["action"], "restarted")
            machine.sh(f"kill -KILL {machine.json('remora wait')['pid']}; remora up {PATIENT}")
            self.assertEqual(machine.json("remora wait")["store"], before["store"])

            # The printed command keeps the store at the next boot too.
            machine.sh(re.search("To keep it, run: (.*)", machine.sh("remora status", check=None))[1])
            machine.power_off()
            machine.boot()
            self.assertEqual(machine.json(f"remora up {PATIENT}; remora wait")["store"], before["store"])
            self.assertNotIn("host name", machine.sh("remora status", check=None))

    def test_a_joined_store_counts_without_its_options(self) -> None:
        store = self.cache.json("remora wait")["store"]

        self.assertIn("has joined", self.cache.sh("remora down; rm -r .local/state; remora up", check=2))
        self.assertEqual(self.cache.json(f"{self.line}; remora wait")["store"], store)


class ImagesOfRoot(Images):
    """Root's stores are outside of the home directory, and have the same path on all machines."""
    user = ROOT


class OneMachine(Fleet):
    def test_a_late_disk_is_not_replaced_by_an_empty_store(self) -> None:
        self.first.sh("mkdir disk; remora up --data disk/store --socket s; remora volume create v --socket s")
        self.first.sh("remora down; mv disk away; mkdir disk")
        for command in "up", "up --cache-size 1G", "up --restart", "up --socket s":
            self.assertIn("is its disk mounted?", self.first.sh(f"remora {command}", check=2))

        self.first.sh("rmdir disk; mv away disk; remora up; remora ls v --socket s; remora down; rm -r disk/store")
        self.assertIn("empty store", self.first.sh(advice(self.first.sh("remora up", check=2), "new cluster")))

    @unittest.skipUnless(os.path.exists("/etc/machine-id"), "needs a machine id")
    def test_a_renamed_private_node_is_not_replaced_by_an_empty_one(self) -> None:
        self.first.set_id("1")
        self.first.sh("remora up; remora volume create v; remora down")
        self.first.power_off()
        self.first.name = "renamed"
        self.first.boot()
        self.first.set_id("1")

        self.first.sh(re.search("back with: (.*)", self.first.sh("remora up", check=2))[1])
        self.first.sh("remora ls v")

    def test_a_user_who_cannot_see_the_first_process_keeps_a_renamed_node(self) -> None:
        self.first.hide_processes()
        self.first.sh("[ ! -e /proc/1 ]; remora up; remora volume create v")
        self.first.rename("renamed")

        self.assertEqual(self.first.json("remora up --restart")["action"], "restarted")
        self.first.sh("remora ls v")

    def test_a_failed_join_is_not_followed_by_a_private_cluster(self) -> None:
        token = self.first.json("remora up; remora invite")["token"]
        late = self.add("late")
        self.first.sh("remora down")
        late.sh(f"remora up --join {token} --timeout 5", check=3)

        self.first.sh("remora up; remora volume create v")
        late.sh(advice(late.sh("remora up", check=2), "try again") + f" {PATIENT}; remora ls v")

    def test_a_machine_that_shares_the_home_of_a_running_member_keeps_its_own_node(self) -> None:
        self.first.sh("remora up; remora volume create v; remora invite")
        second = Machine(str(self.first.directory), "second", USER)
        self.addCleanup(second.power_off)

        self.assertIn("shares this home directory", second.sh("remora up"))
        self.assertEqual(second.sh("remora volume list"), "")


class SystemNode(machines.MachineTest):
    def as_root(self, script: str) -> None:
        self.machine.user = ROOT
        self.sh(f"cd /; export HOME=/var/lib/root; {script}")
        self.machine.user = USER

    def test_a_user_gets_no_private_cluster_beside_a_stopped_node_of_root(self) -> None:
        self.as_root("remora up; remora down")
        self.machine.power_off()
        self.machine.boot()

        said = self.sh("remora up", check=2)
        self.assertIn("`sudo remora up`", said)

        self.sh(advice(said, "empty cluster"))
        self.assertIn(HOME, self.json("remora down; remora up")["data"])

    def test_that_holds_too_if_root_has_its_store_elsewhere(self) -> None:
        self.as_root("remora up --data /var/lib/disk/store; remora down; rm -r /run/remora /var/lib/disk")

        self.assertIn("node of the system", self.sh("remora up", check=2))

    def test_a_user_whom_the_running_node_of_root_does_not_admit_is_told_so(self) -> None:
        self.as_root("remora up")

        self.assertRegex(self.sh("remora up", check=2), f"`sudo remora up .*--allow 'uid:{USER}=")
        self.assertIn(HOME, self.json(advice(self.sh("remora up", check=2), "empty cluster"))["data"])

    def test_a_private_node_that_exists_keeps_starting(self) -> None:
        self.sh("remora up; remora volume create mine; remora down")
        self.as_root("remora up --data /var/lib/remora")

        self.sh("remora up; remora ls mine")


class OtherUsers(machines.MachineTest):
    def as_user(self, user: int, script: str, check: int = 0) -> str:
        self.machine.user = user
        said = self.sh(f"export HOME=/var/tmp/{user}; mkdir -p $HOME; cd; {script}", check=check, cron=True)
        self.machine.user = USER
        return said

    def test_nobody_gets_an_empty_cluster_beside_a_running_node_by_mistake(self) -> None:
        self.sh("remora up; remora volume create v")

        for user in USER + 1, ROOT:
            said = self.as_user(user, "remora up --cache-size 1G", check=2)
            self.assertIn("--system --from-user u", advice(said, "service"))
            self.assertIn("the user u has a node", self.as_user(user, "remora status", check=3))

            self.assertEqual(self.as_user(user, f"{advice(said, 'empty cluster')} -q; remora volume list"), "")
            self.as_user(user, "remora down; remora up; remora down")

    def test_root_also_finds_a_stopped_node(self) -> None:
        self.sh("remora up; remora down")
        self.machine.power_off()
        self.machine.boot()

        self.assertIn("the user u has a node", self.as_user(ROOT, "remora up", check=2))

        self.sh("rm -r .local")
        self.as_user(ROOT, "remora up")


if __name__ == "__main__":
    unittest.main()
