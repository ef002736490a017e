"""What a fleet's operator is told when storage nodes come and go. Each test runs the printed command."""
# Labels: gate long
import concurrent.futures
import pathlib
import shutil
import unittest

import remora
from machines import Machine
from releases import PREVIOUS, needs_previous
from up_fleet import PATIENT, Fleet, advice


def line_of(said: str) -> str:
    return f"{said.splitlines()[-1]} {PATIENT}"


class Growing(Fleet):
    def setUp(self) -> None:
        super().setUp()
        self.first.sh("remora up; remora volume create v")

    def grow(self) -> list[Machine]:
        """Adds two storage nodes, and waits until they are voters."""
        self.storage_line = self.invite(self.first, "--storage --name disks")
        added = [self.add(name) for name in ("second", "third")]
        for machine in added:
            machine.sh(self.storage_line)
        remora.wait_for("three voters", lambda: self.first.json("remora status")["survives"] == 1)
        return added


class Tokens(Growing):
    def test_a_renewed_token_outlives_the_first_machine_and_keeps_its_id(self) -> None:
        issued = self.first.json("remora invite --name gpus")
        revoked = self.first.json("remora invite --name ended")
        self.first.sh(f"remora key revoke {revoked['id']}")
        self.assertEqual(self.first.json("remora status")["stale_tokens"], 0)
        second, _ = self.grow()

        said = self.first.sh("remora status")
        self.assertNotIn("ended", said)
        renewed = self.first.json(advice(said, "gpus depends on one storage node"))
        self.assertEqual((renewed["id"], len(renewed["endpoints"])), (issued["id"], 3))
        self.assertNotIn("gpus", self.first.sh("remora status"))
        self.first.sh(f"remora invite --renew {revoked['id']}", check=7)

        self.first.power_off()
        cache = self.add("cache")
        command = advice(cache.sh(f"remora up --join {issued['token']}", check=3), "is gone")
        cache.sh(f"remora up --join {renewed['token']} {PATIENT}; remora ls v")
        self.assertEqual(second.json(command.replace("TOKEN", issued["token"]))["id"], issued["id"])

    def test_a_renewal_changes_nothing_else(self) -> None:
        token = self.first.json("remora invite")["token"]
        other = self.add("other")

        self.assertIn("leave out --storage", self.first.sh(f"remora invite --renew {token} --storage", check=2))
        self.assertIn("no token with that id", self.first.sh("remora invite --renew 12345678", check=2))
        self.assertIn("--renew: cannot open", self.first.sh("remora invite --renew ./missing", check=2))
        self.assertIn("no cluster", other.sh(f"remora up; remora invite --renew {token}", check=2))
        self.assertIn("another cluster", other.sh(f"remora invite; remora invite --renew {token}", check=2))
        self.assertEqual(self.first.sh("stat --format %a .local/state/remora/*/tokens"), "600\n")

    def test_the_first_machine_finds_a_second_storage_node_from_a_new_address(self) -> None:
        """The second one is not in the control log, and the first has no --join."""
        self.add("second").sh(self.invite(self.first, "--storage"))
        remora.wait_for("the second node", lambda: "2 nodes online" in self.first.sh("remora status"))
        self.first.sh("remora volume create synced")
        self.first.power_off()
        self.network.renumber(self.network.hosts["first"])
        self.first.boot()
        self.first.sh("remora up")

        remora.wait_for("the reunion", lambda: "2 nodes online" in self.first.sh("remora status", check=None))

    def test_a_new_address_of_the_only_storage_node_has_a_way_out(self) -> None:
        cache = self.add("cache")
        store = cache.json(f"{self.invite(self.first)}; remora wait")["store"]
        self.first.sh("remora down")
        self.network.renumber(self.network.hosts["first"])
        self.first.sh("remora up")

        remora.wait_for("the loss", lambda: "has a new address" in cache.sh("remora status", check=None))
        self.assertNotIn("firewall", cache.sh("remora doctor -q", check=1))

        cache.sh(line_of(self.first.sh(advice(self.first.sh("remora status"), "leads to no storage node"))))
        self.assertEqual(cache.json("remora volume create again; remora wait")["store"], store)
        for machine in self.first, cache:
            self.assertEqual(machine.json("remora status")["stale_tokens"], 0)

    def test_a_cache_without_its_store_is_told_that_its_token_may_be_outdated(self) -> None:
        cache = self.add("cache")
        data = cache.json(self.invite(self.first))["data"]
        cache.sh(f"remora down; rm -r {data}")
        self.first.sh("remora down")
        self.network.renumber(self.network.hosts["first"])
        self.first.sh("remora up")

        self.assertEqual(advice(cache.sh("remora up"), "has a new address"), "remora invite")
        self.assertEqual(advice(cache.sh("remora status", check=1), "has a new address"), "remora invite")

        # With another machine id, it is a copy of that cache, and has the same token.
        cache.sh("remora down")
        cache.set_id("f")
        self.assertEqual(advice(cache.sh("remora up", check=3), "has a new address"), "remora invite")
        cache.sh(f"{self.invite(self.first)}; remora ls v")

    @needs_previous
    def test_the_options_and_the_token_of_the_previous_release_keep_working(self) -> None:
        cache = self.add("cache")
        shutil.copytree(pathlib.Path(PREVIOUS).resolve().parent, f"{cache.directory}/old",
                        ignore=lambda _, names: [name for name in names if name not in ("remora", "remora-node")])
        issued = self.first.json("remora invite --name gpus")
        store = cache.json(f"/mnt/old/remora up --join {issued['token']} {PATIENT}; remora wait")["store"]
        self.grow()

        self.assertIn("the node still runs", cache.sh("remora status", check=None))
        self.assertEqual(cache.json("remora up")["action"], "restarted")
        self.assertNotIn("the node still runs", cache.sh("remora status", check=None))
        remora.wait_for("the warning", lambda: "gpus depends" in cache.sh("remora status", check=None))
        line = line_of(cache.sh(advice(cache.sh("remora status"), "gpus depends")))
        rollback = line.replace("remora up", "/mnt/old/remora up")
        self.assertEqual(cache.json(f"{rollback} --downgrade; remora ls v; remora wait")["store"], store)


class Booting(Growing):
    def test_a_join_waits_for_a_cluster_that_starts_later(self) -> None:
        token = self.first.json("remora invite")["token"]
        cache = self.add("cache")
        self.first.sh("remora down")
        self.assertIn("--timeout", cache.sh(f"remora up --join {token}", check=3))
        self.assertIn(f"`remora up --join {cache.sh('ls $PWD/.local/state/remora/*/token-*').strip()}`",
                      cache.sh("remora status", check=3))

        with concurrent.futures.ThreadPoolExecutor() as pool:
            joining = pool.submit(cache.sh, f"remora up --join {token} {PATIENT}; remora ls v")
            remora.wait_for("the node", lambda: "problems" in cache.sh("remora status", check=None))
            self.first.sh("remora up")
            joining.result()

    def test_a_node_that_starts_before_the_network_takes_its_address_later(self) -> None:
        host = self.network.hosts["first"]
        self.first.sh("remora invite; remora down")
        host.ip("link set eth0 down")
        self.assertIn("127.0.0.1", self.first.json("remora up")["endpoint"])

        host.ip("link set eth0 up")
        remora.wait_for("the address", lambda: host.address in self.first.sh("remora status", check=None))
        self.first.sh("remora ls v")


class Replacing(Growing):
    def test_a_replacement_with_the_same_name_takes_over_by_the_printed_command(self) -> None:
        _, third = self.grow()
        third.power_off()
        remora.wait_for("the loss", lambda: "invite --storage" in self.first.sh("remora status"))

        self.add("fourth").sh(f"{self.storage_line} --name third")
        remora.wait_for("the advice", lambda: "volume voters" in self.first.sh("remora status"))
        self.first.sh(advice(self.first.sh("remora status"), "to replace it") + f" {PATIENT}")

        voters = self.first.json("remora cluster status")["volumes"][0]["voters"]
        self.assertEqual([voter["state"] for voter in voters], ["alive"] * 3)
        self.assertIn("control log's offline member", self.first.sh("remora status"))

    def test_a_cache_that_missed_the_replacement_of_its_only_storage_node_rejoins_without_a_false_alarm(self) -> None:
        caches = [self.add(name) for name in ("hasty", "patient")]
        for cache in caches:
            cache.sh(f"{self.invite(self.first)}; remora ls v; remora down")
        second = self.add("second")
        second.sh(self.invite(self.first, "--storage"))
        self.first.sh(f"remora cluster leave {PATIENT}; remora down")

        line = self.invite(second)
        with concurrent.futures.ThreadPoolExecutor() as pool:
            results = list(pool.map(Machine.sh, caches, [line.replace(PATIENT, ""), line]))

        self.assertNotIn("most storage nodes", "".join(results))
        self.assertNotIn("warning", results[1])
        for cache in caches:
            cache.sh(f"remora ls v {PATIENT}")


class OneNode(Growing):
    def test_the_dashboard_is_turned_on_by_the_printed_command(self) -> None:
        self.first.sh(advice(self.first.sh("remora dashboard", check=2), "is off"))
        self.assertIn("http://127.0.0.1:7413", self.first.sh("remora dashboard"))

    def test_doctor_knows_the_remembered_socket_and_options(self) -> None:
        self.first.sh("remora down; mkdir disk; remora up --data disk/store --socket own.sock")
        self.assertIn("1 node is alive", self.first.sh("remora doctor", check=None))

        self.assertIn("disk/store", self.first.sh("remora down; remora doctor", check=1))
        said = self.first.sh("mv disk away; remora doctor", check=1)
        self.assertIn("is its disk mounted?", said)
        self.assertNotIn("start one with", said)

    def test_destroyed_caches_do_not_bury_the_living_ones(self) -> None:
        line = self.invite(self.first)
        for name in "gone1", "gone2", "gone3":
            self.add(name).sh(f"{line}; remora down")
        self.add("living").sh(line)

        def names() -> list[str]:
            return [row.split()[0] for row in self.first.sh("remora cluster members").splitlines()]

        remora.wait_for("the living first", lambda: sorted(names()[:2]) == ["first", "living"] and len(names()) == 5)
        self.first.wait_for("script -qc 'remora cluster members' /dev/null | grep 'and 3 offline caches'")
        self.assertNotIn("gone", self.first.sh("script -qc 'remora cluster members' /dev/null"))
        self.assertIn("gone2", self.first.sh("script -qc 'remora cluster members --all' /dev/null"))


if __name__ == "__main__":
    unittest.main()
