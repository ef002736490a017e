"""A node judges its health once: all interfaces show the same problem, and its remedy ends it. The trial checks this for its faults too."""
# Labels: gate
import json
import os
import pathlib
import re
import signal
import unittest

import remora
from diagnosis import Examiner
from metrics import get, parse
from mounting import FUSE

ROOT = pathlib.Path(__file__).resolve().parents[2]
MIB = 1 << 20


def observe(node: remora.Node) -> Examiner:
    """Gives a node that has not started a dashboard and metrics."""
    page_port, node.metrics_port = remora.free_ports(2)
    node.arguments = [*node.arguments, "--http", f"127.0.0.1:{page_port}", "--metrics", f"127.0.0.1:{node.metrics_port}"]
    return Examiner(lambda words: node.cli(*words.split(), check=None).stdout.decode(), page_port)


def gauges(node: remora.Node) -> dict[tuple[str, str], float]:
    """The values of `remora_problems`, by code and severity."""
    series = parse(get(node.metrics_port)[1]).items()
    return {found.groups(): n for name, n in series if (found := re.fullmatch(r'remora_problems\{code="(.*)",severity="(.*)"\}', name))}


def alerts(node: remora.Node) -> set[str]:
    return {code for (code, _), n in gauges(node).items() if n > 0}


def follow(node: remora.Node, advice: str, words: str, **values: str) -> None:
    """Runs the advised command that begins with these words."""
    command = re.search(f"`remora ({words}[^`]*)`", advice)[1]
    node.cli(*(values.get(word, word) for word in command.split()))


class Health(unittest.TestCase):
    def test_lost_redundancy_and_a_lost_quorum(self) -> None:
        cluster = remora.Cluster(3)
        node, examiner = cluster[1], observe(cluster[1])
        with cluster:
            node.cli("volume", "create", "v", "--voters", "3")
            node.cli("wait", "--redundant")
            self.assertEqual((json.loads(node.cli("status", "--json").stdout)["health"], alerts(node)), ([], set()))

            cluster[3].stop()
            self.assertRegex(examiner.expect("storage_offline"), "n3 is offline, so one more failure stops .* volume v; start n3, or add")
            node.cli("status")  # A warning is no failure.

            cluster[2].stop()
            self.assertRegex(examiner.expect("no_quorum"), "offline for v, so commits.* fail.*; start n[23], n[23]")
            self.assertEqual(alerts(node), {"no_quorum", "control_no_quorum"})
            self.assertIn(b"1 of 2 problems: the cluster has no quorum", node.cli("top", "--once").stdout)
            self.assertIn(b"offline for v, so commits", node.cli("wait", "--redundant", "--timeout", "0.5", check=3).stderr)

            cluster[2].start()
            examiner.expect_gone("no_quorum", "control_no_quorum", "no_leader")
            cluster.add("spare", "--vote").start().wait_cluster()
            follow(node, remora.wait_for("the command", lambda: "--set" in (said := examiner.expect("storage_offline")) and said), "volume voters")
            examiner.expect_gone("storage_offline")

    def test_a_full_storage_node_and_a_full_quota(self) -> None:
        cluster = remora.Cluster(1)
        voter, cache = cluster[1], cluster.add("cache")
        of_voter, of_cache = observe(voter), observe(cache)
        with cluster:
            voter.cli("volume", "create", "v", "--quota", "1M")
            voter.cli("put", "v", "-", "/f", input=os.urandom(MIB - 4096))
            self.assertEqual(alerts(voter), set())

            voter.cli("put", "v", "-", "/last", input=b"x")
            advice = of_voter.expect("volume_at_quota")
            self.assertIn("volume v uses 100 % of its quota", advice)
            follow(voter, advice, "volume set", SIZE="2M")
            of_voter.expect_gone("volume_at_quota")

            arguments = voter.arguments
            voter.stop()
            voter.arguments = [*arguments, "--capacity", "512K"]
            voter.start()
            self.assertIn("raise --capacity", of_voter.expect("node_full"))
            self.assertRegex(of_cache.expect("storage_full"), "storage node n1 is full.* raise its --capacity")

            voter.stop()
            voter.arguments = arguments
            voter.start()
            remora.wait_for("the remedy", lambda: alerts(voter) == alerts(cache) == set())
            cache.cli("put", "v", "-", "/more", input=os.urandom(MIB // 2))

    def test_a_credential_warns_in_its_last_week(self) -> None:
        cluster = remora.Cluster(1)
        keys = {days: os.path.join(cluster.directory, f"{days}.key") for days in (6, 8)}
        for days, path in keys.items():
            remora.run("keygen", path, "--from", cluster.key, "--role", "cache", "--expires", f"{24 * days}h", check=True)
        guest = cluster.add("guest", key=keys[6])
        examiner = observe(guest)
        with cluster:
            self.assertRegex(examiner.expect("credential_expires"), r"expires in 14[34] h \d+ min.* a new key file and send it SIGHUP")
            guest.cli("status")
            self.assertNotIn(b"expires", cluster[1].cli("status").stdout)

            os.replace(keys[8], keys[6])
            guest.signal(signal.SIGHUP)
            examiner.expect_gone("credential_expires")

    @unittest.skipUnless(FUSE, "needs FUSE")
    def test_a_missing_mount_and_the_changes_of_a_failed_run(self) -> None:
        cluster = remora.Cluster(1)
        node, examiner = cluster[1], observe(cluster[1])
        node.arguments += ["--mount", f"v:{cluster.directory}/m"]
        with cluster:
            remora.wait_for("the cause", lambda: "there is no volume v yet" in examiner.expect("mount_missing"))
            node.cli("volume", "create", "v")
            examiner.expect_gone("mount_missing")

            with node.api() as program:
                program.call("fs.write", view=(view := program.view("v", label="open")), path="g", offset=0, data=b"x", create=True)
                self.assertEqual(alerts(node), set())
                program.commit(view)

            work = os.path.join(cluster.directory, "work")
            node.cli("run", "-v", f"v:{work}:commit=success", "--", "sh", "-c", f"echo x >{work}/f; exit 1", check=1)
            advice = examiner.expect("changes_left")
            follow(node, advice, "commit", VOL="v", LABEL=re.search(r"such as v --label (\S+);", advice)[1])
            self.assertEqual((node.cli("cat", "v", "/f").stdout, alerts(node)), (b"x\n", set()))

    @unittest.skipUnless(os.geteuid() == 0, "needs root, to act as another user")
    def test_a_user_sees_only_the_problems_of_the_volumes_that_it_may_read(self) -> None:
        with remora.Alone("--allow", "uid:1234=open") as node:
            os.chmod(node.directory, 0o755)
            for volume in "open", "secret":
                node.cli("volume", "create", volume, "--quota", "4K")
                node.cli("put", volume, "-", "/f", input=b"x")

            os.seteuid(1234)
            try:
                stranger = node.api()
            finally:
                os.seteuid(0)

            with stranger, node.api() as operator:
                self.assertEqual(len(operator.call("node.health")["problems"]), 2)
                self.assertEqual([one["text"].split()[1] for one in stranger.call("node.health")["problems"]], ["open"])

    def test_the_manual_has_every_code_under_its_severity(self) -> None:
        section = (ROOT / "docs/reference/monitoring.md").read_text().split("## Problems\n")[1].split("\n## ")[0]
        tables = re.findall(r"^\| (error|warning) \|.*\n((?:\|.*\n)+)", section, re.MULTILINE)
        listed = {(code, severity) for severity, rows in tables for row in rows.splitlines() for code in re.findall("`(.*?)`", row.split("|")[1])}

        cluster = remora.Cluster(1)
        observe(cluster[1])
        with cluster:
            self.assertEqual(listed, set(gauges(cluster[1])))


if __name__ == "__main__":
    unittest.main()
