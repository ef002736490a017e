"""`remora up`, `down` and `status`, for an ordinary user who sets no option."""
import json
import os
import unittest

import remora
from machines import HOME, RUNTIME, USER, MachineTest

FUSE = os.environ.get("REMORA_FUSE") == "1" and os.path.exists("/dev/fuse")
STORE = f"{HOME}/.local/share/remora"
STATE = ".local/state/remora/first-*"
LOG_SIZE_MAX = 4 << 20


class Up(MachineTest):
    def test_a_first_session(self) -> None:
        for command in "status", "ls v --timeout 0.1":
            self.assertIn("`remora up`", self.sh(f"remora {command}", check=3))

        node = self.json("remora up")
        self.assertEqual((node["action"], node["data"], node["waiting"]), ("started", STORE, ""))
        self.assertEqual(node["socket"], f"{RUNTIME}/remora/remora.sock")
        self.assertEqual(self.json("remora up"), {**node, "action": "none"})

        screen = self.sh("remora volume create -q v; echo hello | remora put -q v - f; remora status")
        for text in "first is working", "only here  volume v (6 B)", "0 node failures", node["log"]:
            self.assertIn(text, screen)
        self.assertIn("needs three storage nodes; `remora invite --storage`", screen)

        self.assertEqual(self.json("remora down"), {"stopped": True})
        self.assertEqual(self.json("remora down"), {"stopped": False})
        self.assertEqual(self.sh("remora up -q; remora cat v f"), "hello\n")

    def test_concurrent_calls_start_one_node(self) -> None:
        output = self.sh("for i in 1 2 3 4; do remora up --json & done; wait")

        results = [json.loads(line) for line in output.splitlines()]
        self.assertEqual(sorted(result["action"] for result in results), ["none", "none", "none", "started"])
        self.assertEqual(len({result["pid"] for result in results}), 1)

    def test_flags_and_variables_are_remembered_until_they_are_unset(self) -> None:
        store = "it's #1 = " + "long" * 20
        self.sh(f'REMORA_NAME=mine remora up --data "{store}" --socket s --no-prefetch')
        self.machine.power_off()
        self.machine.boot()

        status = self.json("cd /; remora up; remora status", cron=True)
        self.assertEqual((status["name"], status["data"]), ("mine", f"{HOME}/{store}"))
        self.assertEqual(status["socket"], f"{HOME}/s")
        self.assertEqual(self.json("remora up --no-prefetch --name=mine")["action"], "none")
        self.assertEqual(self.json("remora up --no-prefetch=false")["action"], "restarted")
        self.assertEqual(self.json("remora up --unset name --unset socket; remora wait")["name"], "first")

    def test_a_restart_takes_the_callers_secrets_and_saves_none(self) -> None:
        self.sh("HF_TOKEN=old-secret remora up")
        node = self.json("AWS_SECRET_ACCESS_KEY=new-secret remora up --restart")

        self.assertEqual(self.sh(f"grep -ao '...-secret' /proc/{node['pid']}/environ"), "new-secret\n")
        self.assertEqual(self.sh("remora down -q; grep -rl -e -secret . /tmp", check=1), "")

    def test_only_a_requested_restart_changes_the_environment(self) -> None:
        self.sh("HF_TOKEN=old-secret remora up")

        self.assertIn("your AWS_PROFILE", self.sh("AWS_PROFILE=new-secret remora up --cache-size 1G"))
        for command in "up --data other", "invite":
            pid = self.json(f"remora {command}; remora status")["pid"]
            self.assertEqual(self.sh(f"grep -ao '...-secret' /proc/{pid}/environ"), "old-secret\n")

        said = self.sh("remora up --restart")
        self.assertIn("no longer has HF_TOKEN", said)
        self.assertNotIn("secret", said)

    def test_the_variables_of_the_nodes_own_endpoints_do_not_reach_it(self) -> None:
        def variables_after(command: str) -> list[str]:
            pid = self.json(f"{command}; remora status")["pid"]
            return sorted(self.sh(f"tr '\\0' '\\n' </proc/{pid}/environ | grep -e ENDPOINT -e _KEY || true").split())

        real = ["AWS_ACCESS_KEY_ID=real", "AWS_ENDPOINT_URL=http://127.0.0.1:9000", "AWS_SECRET_ACCESS_KEY=real"]
        own = ("AWS_ENDPOINT_URL=http://127.0.0.1:7416 AWS_ENDPOINT_URL_S3=http://localhost:7416/ "
               "AWS_ACCESS_KEY_ID=remora AWS_SECRET_ACCESS_KEY=own HF_ENDPOINT=http://127.0.0.1:7415")
        self.sh(f"umask 077; echo {'0' * 40} >secret")

        self.assertEqual(variables_after(f"{' '.join(real)} remora up --s3 7416 --s3-secret secret --s3-source v --hub 7415"), real)
        self.assertNotIn("--restart", self.sh(f"{own} remora up"))
        self.assertEqual(variables_after(f"{own} remora up --restart"), real)

        self.assertIn("own endpoint", self.sh(f"remora down; {own} remora up"))
        self.assertEqual(variables_after("true"), [])

    def test_relative_paths_in_variables_keep_their_meaning(self) -> None:
        variables = "AWS_CONFIG_FILE=a:b.ini HF_HOME='~/hub' SSL_CERT_FILE= PATH=venv/bin:$PATH"
        pid = self.json(f"mkdir project; cd project; {variables} remora up")["pid"]

        environment = self.sh(f"cat /proc/{pid}/environ").split("\0")
        for entry in f"AWS_CONFIG_FILE={HOME}/project/a:b.ini", "HF_HOME=~/hub", "SSL_CERT_FILE=":
            self.assertIn(entry, environment)
        self.assertIn(f"PATH={HOME}/project/venv/bin:/mnt/bin:", "".join(environment))
        self.assertNotIn("warning", self.sh(f"cd project; {variables} remora up"))

    def test_a_relative_path_in_a_credential_file_means_the_callers_directory(self) -> None:
        self.sh("""mkdir project; cd project
            printf '[default]\\ncredential_process = sh login.sh\\n' >config; echo 'touch ran' >login.sh
            AWS_CONFIG_FILE=config AWS_ENDPOINT_URL=http://127.0.0.1:1 remora up""")

        self.sh("remora ls s3://bucket --timeout 1", check=None)
        self.machine.wait_for("[ -e project/ran ]")

    def test_cloud_variables_that_the_running_node_lacks_are_named(self) -> None:
        said = self.sh("export AWS_REGION=same; HF_TOKEN=old-secret remora up; HF_TOKEN=new-secret remora up")

        self.assertIn("HF_TOKEN; `remora up --restart`", said)
        self.assertNotRegex(said, "secret|AWS_")

    def test_the_node_holds_no_descriptor_of_its_caller(self) -> None:
        self.sh("flock lock remora up; flock --nonblock lock true")

    def test_an_invalid_option_leaves_the_node_alone(self) -> None:
        pid = self.json("remora up")["pid"]

        for options, cause in (("--cache-size much", "is not a size"), ("--cache-siz 1G", "--cache-size?"),
                               ("--unset zon", "zone?"), ("--join localhost", "key"),
                               ("--data 'a\nb'", "line break"), ("now", "unexpected argument")):
            self.assertIn(cause, self.sh(f"remora up {options}", check=2))
        self.assertEqual(self.json("remora up")["pid"], pid)

    def test_a_failed_start_shows_its_cause_and_is_not_remembered(self) -> None:
        self.assertIn("is not a store", self.sh("mkdir -p used/x; remora up --data used", check=1))
        self.assertEqual(self.json("remora up")["data"], STORE)

    def test_a_join_without_an_answer_leaves_no_node(self) -> None:
        self.sh("remora keygen key; remora up --key key --join 127.0.0.1:9000 --timeout 5", check=3)
        self.assertEqual(self.json("remora down"), {"stopped": False})

    def test_a_damaged_options_file_is_named(self) -> None:
        self.sh(f"remora up; remora down; cd {STATE}; head -c 20 /dev/zero >options")
        self.assertIn("options:1: ", self.sh("remora up", check=1))

    def test_the_log_is_bounded(self) -> None:
        log = self.json("remora up")["log"]
        self.sh(f"truncate --size {LOG_SIZE_MAX} {log}; remora down")

        self.assertIn("stopped", self.sh(f"cat {log}"))
        self.assertLess(int(self.sh(f"stat --format %s {log}")), LOG_SIZE_MAX)
        self.assertEqual(self.sh(f"ls {log}.*"), f"{log}.1\n")

    def test_only_force_ends_a_node_that_hangs(self) -> None:
        pid = self.json("remora up")["pid"]
        self.sh(f"kill -STOP {pid}")
        self.machine.wait_for(f"grep stopped /proc/{pid}/status")

        self.assertIn("--force", self.sh("remora down --timeout 2", check=3))
        self.sh("remora down --force --timeout 5")
        self.assertEqual(self.json("remora up")["action"], "started")


class Sessions(MachineTest):
    """The control groups have the names that systemd gives them."""
    user = 0

    def test_a_restart_from_a_login_session_leaves_the_node_outside_of_it(self) -> None:
        self.sh("mount -t cgroup2 none /sys/fs/cgroup")
        top = self.sh("mktemp -d /sys/fs/cgroup$(sed -n s/^0:://p /proc/self/cgroup)/remora-test-XXXXXX").strip()
        self.addCleanup(self.machine.wait_for, f"remora down; find {top} -depth -type d -delete")

        def run_in(group: str, command: str) -> str:
            """Returns the group that the node is in afterwards."""
            pid = self.json(f"mkdir -p {top}/{group}; echo $$ >{top}/{group}/cgroup.procs; remora {command}")["pid"]
            return self.sh(f"grep ^0:: /proc/{pid}/cgroup").strip().rpartition("/")[2]

        self.assertEqual(run_in("session-1.scope", "up"), "session-1.scope")
        self.assertEqual(run_in("run-1.scope", "up --restart"), "run-1.scope")
        for command in "up --cache-size 1G", "up --restart", "invite; remora status":
            self.assertEqual(run_in("session-2.scope", command), "run-1.scope")


class Finding(MachineTest):
    def test_a_node_is_found_from_cron_and_after_a_logout(self) -> None:
        pid = self.json("remora up")["pid"]
        self.assertEqual(self.json("remora wait", cron=True)["pid"], pid)

        self.machine.log_out()
        self.assertEqual(self.json("remora up", cron=True)["pid"], pid)
        self.machine.log_in()
        self.assertEqual(self.json("remora status")["pid"], pid)

        # Programs of earlier releases try only one of the two paths.
        self.machine.wait_for(f"remora wait --socket {RUNTIME}/remora/remora.sock")
        self.sh(f"mv /tmp/remora-{USER} /tmp/removed")
        self.machine.wait_for(f"remora wait --socket /tmp/remora-{USER}/remora.sock")
        self.assertEqual(self.sh(f"stat --format %a /tmp/remora-{USER}/remora.sock"), "600\n")

    def test_a_node_can_open_its_store_without_its_runtime_directory(self) -> None:
        """A node that reopens its store after a logout still has the socket of that login."""
        self.machine.log_out()
        self.sh(f"remora node --socket {RUNTIME}/remora/remora.sock >log 2>&1 &")
        self.machine.wait_for("remora wait")

    def test_a_node_from_cron_also_listens_in_the_runtime_directory(self) -> None:
        pid = self.json("remora up", cron=True)["pid"]

        self.assertEqual(self.json(f"remora wait --socket {RUNTIME}/remora/remora.sock")["pid"], pid)
        self.assertEqual(self.json("remora up")["action"], "none")

    def test_machines_that_share_a_home_directory_keep_their_own_nodes(self) -> None:
        second = self.add_machine("second")
        second.set_id("2")
        self.sh("remora up --name mine; remora volume create v; remora down")

        self.assertNotEqual(second.json("remora up")["data"], STORE)
        self.assertEqual(self.json("remora up; remora ls v; remora status")["name"], "mine")
        self.sh("remora down")
        self.assertEqual(second.json("remora status")["name"], "second")

    def test_up_takes_over_the_store_of_a_foreground_node_once_that_has_stopped(self) -> None:
        self.sh(f"remora node >log 2>&1 & remora volume create v --timeout {remora.READY_S}")

        self.assertNotEqual(self.add_machine("second").json("remora up")["data"], STORE)
        self.assertEqual(self.json("remora up")["action"], "none")
        self.assertIn("not started by `remora up`", self.sh("remora up --restart", check=6))
        self.sh("remora down; remora up; remora ls v")

    def test_down_at_another_socket_spares_the_node(self) -> None:
        self.assertEqual(self.json("remora up; remora down --force --socket other"), {"stopped": False})
        self.sh("remora status")


@unittest.skipUnless(FUSE, "needs FUSE")
class Mounts(MachineTest):
    def setUp(self) -> None:
        super().setUp()
        self.sh("remora up; remora volume create v; remora mount v m")

    def test_an_open_file_outlasts_each_kind_of_restart(self) -> None:
        self.sh("mkdir next; cp /mnt/bin/remora /mnt/bin/remora-node next")
        self.assertEqual(self.json("next/remora up")["action"], "none")

        output = self.sh("""cd m; exec 3>f
            remora up --restart; echo 1 >&3
            remora up --zone z; echo 2 >&3
            remora up --key ~/missing || echo 3 >&3
            echo >>~/next/remora-node; ~/next/remora up; echo 4 >&3""")
        self.assertEqual(output.count("has restarted"), 3, output)
        self.assertIn("previous options", output)
        self.assertEqual(self.sh("remora commit -q v; remora cat v f"), "1\n2\n3\n4\n")

    def test_a_failed_restart_is_rolled_back_although_its_streams_are_in_a_mount(self) -> None:
        log = self.sh("touch m/in; remora up --key ~/missing <m/in >m/log 2>&1 || cat m/log")
        self.assertRegex(log, "(?s)did not start.*previous options")

    def test_a_shell_with_an_open_file_can_replace_a_node_that_has_crashed(self) -> None:
        pid = self.json("remora status")["pid"]
        self.assertEqual(self.sh(f"exec 3>m/f; kill -KILL {pid}; remora up -q; echo 1 >&3; cat m/f"), "1\n")

    def test_down_commits_and_up_mounts_again(self) -> None:
        self.assertEqual(self.sh("echo 1 >m/f; remora down -q; ls m"), "")
        self.assertEqual(self.sh("remora up -q; remora cat v f; cat m/f"), "1\n1\n")

        self.machine.power_off()
        self.machine.boot()
        self.assertEqual(self.sh("remora up -q; cat m/f"), "1\n")

    def test_mounts_return_after_a_power_loss_and_after_a_reboot(self) -> None:
        self.sh("""echo 1 >m/f; remora commit v; remora mount v ro --read-only
            remora mount v gone; remora umount gone""")

        for is_graceful in False, True, False:
            if is_graceful:
                node = self.json("remora status")
                self.sh(f"kill {node['pid']}")
                self.machine.wait_for(f"grep -w stopped {node['log']}")
            self.machine.power_off()
            self.machine.boot()
            self.assertEqual(self.sh("remora up -q --shutdown-timeout 1; cat m/f ro/f; ls gone"), "1\n1\n")

    def test_down_refuses_while_a_program_uses_a_mount(self) -> None:
        for script in ("cd m; remora down; true", "exec 3>m/f; remora down; true",
                       "remora run -v v:private -- remora down", "cd m; remora up --data ~/other; true"):
            self.assertIn("is in use by", self.sh(script, check=6))
        self.sh("cd m; remora down --force; true")

    def test_down_refuses_to_strand_changes_and_force_keeps_them(self) -> None:
        self.sh("remora mount v manual --commit manual; echo 1 >manual/a")
        self.sh("remora run --label failed -v v:private:commit=success -- sh -c 'echo 2 >private/b; false'", check=1)

        refusal = self.sh("remora down", check=6)
        self.assertIn(f"`remora commit {HOME}/manual`", refusal)
        self.assertIn("`remora commit v --label failed`", refusal)
        self.assertGreaterEqual(self.json("remora status")["uncommitted"], 2)

        self.sh("remora down --force; remora up; remora commit ./manual; remora commit v --label failed")
        self.assertEqual(self.sh("remora cat v a b; remora down -q"), "1\n2\n")

    def test_a_program_under_run_cannot_move_the_node_into_its_namespace(self) -> None:
        self.sh("remora run -v v:private -- remora up")
        self.assertIn("outside", self.sh("remora run -v v:private -- remora up --restart", check=7))

    def test_a_mount_option_that_fails_is_reported(self) -> None:
        for output in (self.sh("remora up --mount v:~/good/ --mount v:/dev/null/bad"),
                       self.sh("remora status", check=1)):
            self.assertIn("v:/dev/null/bad is not mounted", output)
            self.assertEqual(output.count("is not mounted"), 1, output)

    def test_status_shortens_its_lists(self) -> None:
        screen = self.sh("for i in 1 2 3 4; do remora volume create -q v$i; remora mount -q v$i m$i; done;"
                         "remora status")
        self.assertEqual(screen.count("and 2 more"), 2, screen)


class MountsOfRoot(Mounts):
    user = 0


if __name__ == "__main__":
    unittest.main()
