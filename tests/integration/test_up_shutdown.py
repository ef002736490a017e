"""A shutdown signals a background node and its jobs in any order, and their last checkpoints survive it."""
import os
import unittest

import machines
import networks
import remora

FUSE = os.environ.get("REMORA_FUSE") == "1" and os.path.exists("/dev/fuse")
PATIENT = f"--timeout {remora.READY_S}"

# The job saves its last checkpoint only when the test allows it, and exits with its argument.
JOB = """
save() { echo $1 >m/new; mv m/new m/checkpoint; }
trap 'trap "" TERM; cat gate; save last; exit $1' TERM
save early
: >ready
while :; do sleep 1 & wait; done
"""


@unittest.skipUnless(FUSE, "needs FUSE")
class Shutdown(unittest.TestCase):
    def setUp(self) -> None:
        self.network = self.enterContext(networks.Network())
        self.storage, self.spot = self.add("storage"), self.add("spot")

        # No timer expires during a test, so only the signal causes commits, and only a job's end the stop.
        self.storage.sh("remora up; remora volume create runs")
        join = self.storage.sh(f"remora invite {PATIENT} 2>/dev/null").strip()
        self.spot.sh(f"{join} {PATIENT} --background-commit 1h --shutdown-timeout 1h")
        self.spot.sh(f"mkdir m; mkfifo gate; cat >job <<'END'{JOB}END")
        self.node = self.spot.json("remora status", check=None)

    def add(self, name: str) -> machines.Machine:
        directory = self.enterContext(machines.disk(machines.USER))
        machine = machines.Machine(str(directory), name, machines.USER, self.network.host(name).pid)
        self.addCleanup(machine.power_off)
        return machine

    def start(self, command: str) -> None:
        self.spot.sh(f"nohup {command} >output 2>&1 &")
        self.spot.wait_for("test -e ready")

    def shut_down(self, node_first: bool) -> None:
        """Signals as systemd does. The machine has its own process ids, and only this test's processes."""
        listed = self.spot.sh('cd /proc; for p in [0-9]*; do [ ! -O $p ] || [ $p = $$ ] || echo $p; done')
        pids = " ".join(sorted(listed.split(), key=int, reverse=not node_first))

        self.spot.sh(f"set +e; for name in TERM HUP; do kill -$name {pids}; done", check=None)
        self.wait_for_log("shutdown_grace|stopped")

    def wait_for_log(self, events: str) -> None:
        self.spot.wait_for(f"grep -wE '{events}' {self.node['log']}")

    def wait_for_checkpoint(self, text: str) -> None:
        self.storage.wait_for(f"remora cat runs checkpoint | grep -x {text}")

    def finish_job(self) -> None:
        self.spot.sh("echo >gate")
        self.wait_for_log("stopped")
        self.spot.power_off()
        self.assertEqual(self.storage.sh(f"remora cat runs checkpoint {PATIENT}"), "last\n")

    def check_automatic_commits(self, node_first: bool) -> None:
        self.start("remora run -v runs:m -- sh job 143")
        self.shut_down(node_first)
        self.wait_for_checkpoint("early")
        self.finish_job()

    def test_the_node_gets_the_signal_first(self) -> None:
        self.check_automatic_commits(node_first=True)

    def test_the_job_gets_the_signal_first(self) -> None:
        self.check_automatic_commits(node_first=False)

    def test_a_run_that_succeeds_publishes_despite_a_second_signal(self) -> None:
        self.start("remora run -v runs:m:commit=success -- sh job 0")
        self.shut_down(node_first=True)
        self.spot.sh(f"kill {self.node['pid']}; remora ls runs {PATIENT}")
        self.finish_job()

    def test_a_plain_mount_is_served_until_down(self) -> None:
        self.spot.sh("remora mount runs m")
        self.start("sh job 0")
        self.shut_down(node_first=True)

        self.spot.sh("echo >gate")
        self.wait_for_checkpoint("last")
        self.assertNotIn("quorum", self.spot.sh("remora down"))

    def test_a_sighup_that_overtakes_the_sigterm_reloads_no_keys(self) -> None:
        reloads = f"grep -c 'key file was reloaded' {self.node['log']} || true"
        before = self.spot.sh(reloads)

        self.spot.sh(f"for name in STOP TERM HUP CONT; do kill -$name {self.node['pid']}; done")
        self.wait_for_log("stopped")
        self.assertEqual(self.spot.sh(reloads), before)

    def test_up_replaces_a_node_that_waits_and_the_timeout_ends_the_wait(self) -> None:
        self.spot.sh(f"remora mount runs m; kill {self.node['pid']}")
        self.wait_for_log("shutdown_grace")
        self.assertIn("has restarted", self.spot.sh(f"exec 3>m/f; remora up {PATIENT}; echo 1 >&3"))

        pid = self.spot.json(f"remora up --shutdown-timeout 1 {PATIENT}")["pid"]
        self.spot.sh(f"kill {pid}")
        self.spot.wait_for(f"! grep {machines.HOME}/m /proc/mounts")


if __name__ == "__main__":
    unittest.main()
