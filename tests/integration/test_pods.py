"""The commands of training.yaml and inference.yaml, run by the rules that Kubernetes documents. tests/ecosystem runs them in a kubelet."""
import os
import pathlib
import re
import shutil
import subprocess
import unittest

import yaml
from checkout import CONTAINERS
from guides import environment
from hub_server import Hub
from mountd import USER, Helper, as_user, install_programs, mounts_below, owned_directory, unmount_below
from mounting import FUSE
from remora import READY_S, Alone, ApiError, Cluster, wait_for

# Writes a checkpoint and does not commit it. With PREEMPTED in the environment, it does so when it gets SIGTERM.
TRAINER = """
import os, signal, sys
if "PREEMPTED" in os.environ:
    signal.pthread_sigmask(signal.SIG_BLOCK, [signal.SIGTERM])
    print("training", flush=True)
    signal.sigwait([signal.SIGTERM])
with open(sys.argv[1] + "/checkpoint", "w") as file:
    file.write("weights")
sys.exit(int(os.environ.get("STATUS", 0)))
""".lstrip()


def pod_of(name):
    with open(os.path.join(CONTAINERS, "kubernetes", name), encoding="utf-8") as file:
        return yaml.safe_load(file)["spec"]["template"]["spec"]


@unittest.skipUnless(FUSE, "needs /dev/fuse and root")
class Training(unittest.TestCase):
    """The trainer's exit code alone decides whether the Job succeeds, and the sidecar's disk is deleted with the pod."""

    def setUp(self):
        self.pod = pod_of("training.yaml")
        cluster = self.enterContext(Cluster(1))
        self.founder, self.directory = cluster[1], cluster.directory
        self.founder.cli("volume", "create", "runs")
        self.empty_dirs = f"{self.directory}/pods/uid/volumes/kubernetes.io~empty-dir"
        for volume in self.pod["volumes"]:
            if "emptyDir" in volume:
                os.makedirs(f"{self.empty_dirs}/{volume['name']}")
        self.volumes = f"{self.empty_dirs}/remora-volumes"
        for path in self.directory, cluster.key, self.volumes:
            os.chown(path, USER, USER)
        self.helper = self.enterContext(Helper(self.directory, "--pods", f"{self.directory}/pods"))
        with open(f"{self.directory}/train.py", "w", encoding="ascii") as file:
            file.write(TRAINER)
        self.sidecar = cluster.add("sidecar", "--mount", f"runs:{self.volumes}/runs", "--background-commit", "3600",
                                   "--shutdown-timeout", "0", "--mountd", self.helper.socket, "--keep-mounts")
        self.sidecar.program = install_programs(self.directory)
        self.sidecar.start(prefix=as_user())
        self.addCleanup(unmount_below, self.directory)
        self.sidecar.cli("wait", "--mount", f"{self.volumes}/runs", "--timeout", str(READY_S))

    def start_trainer(self, timeout_s=READY_S, **variables):
        (container,) = self.pod["containers"]
        command = [re.sub(r"--timeout \d+", f"--timeout {timeout_s}", word).replace("/volumes", self.volumes) for word in container["command"]]
        mount = next(mount for mount in container["volumeMounts"] if mount["name"] == "remora-volumes")
        mode = "ro" if mount.get("readOnly") else "rw"  # As in a container, it does not apply to mounts below.
        enter = f'mount --rbind "$0" "$0" && mount -o remount,bind,{mode} "$0" && exec "$@"'
        trainer = subprocess.Popen(["unshare", "--mount", "sh", "-c", enter, self.volumes, *command], cwd=self.directory,
                                   env={**environment(self.sidecar), **variables}, stdout=subprocess.PIPE, stderr=subprocess.STDOUT, text=True)
        self.addCleanup(trainer.kill)
        return trainer

    def finish(self, trainer):
        output, _ = trainer.communicate(timeout=2 * READY_S)
        return trainer.returncode, output

    def assert_committed(self):
        self.sidecar.kill()
        self.assertEqual(self.founder.cli("cat", "runs", "/checkpoint").stdout, b"weights")

    def test_the_job_succeeds_only_when_its_checkpoint_is_committed(self):
        self.founder.stop()
        self.assertNotEqual(self.finish(self.start_trainer(timeout_s=1))[0], 0)
        self.founder.start()
        status, output = self.finish(self.start_trainer())  # restartPolicy: OnFailure
        self.assertEqual(status, 0, output)
        self.assert_committed()

    def test_a_failed_trainer_fails_the_job(self):
        self.assertEqual(self.finish(self.start_trainer(STATUS="9"))[0], 9)

    def test_a_preempted_trainer_commits_and_does_not_complete_the_job(self):
        trainer = self.start_trainer(PREEMPTED="1")
        self.assertEqual(trainer.stdout.readline(), "training\n")
        trainer.terminate()
        self.assertEqual(self.finish(trainer)[0], 143)
        self.assert_committed()

    def test_the_trainer_waits_while_the_sidecar_restarts(self):
        self.sidecar.stop()
        trainer = self.start_trainer()
        self.sidecar.start(prefix=as_user())
        status, output = self.finish(trainer)
        self.assertEqual(status, 0, output)
        self.assert_committed()

    def test_the_mount_ends_when_the_kubelet_deletes_the_pods_volumes(self):
        self.sidecar.stop()
        self.assertEqual(mounts_below(self.volumes), [f"{self.volumes}/runs"])
        os.rmdir(f"{self.empty_dirs}/remora-socket")
        wait_for("the mount stays", lambda: not mounts_below(self.volumes))
        shutil.rmtree(self.volumes)
        self.helper.wait_holding(0)

    def test_the_helper_mounts_nowhere_else(self):
        with self.sidecar.api() as api, self.assertRaisesRegex(ApiError, "emptyDir remora-volumes"):
            api.call("mount.create", volume="runs", path=owned_directory(f"{self.directory}/host"))

    def test_writes_fail_while_nothing_is_mounted(self):
        self.sidecar.cli("umount", f"{self.volumes}/runs")
        status, output = self.finish(self.start_trainer())
        self.assertNotEqual(status, 0)
        self.assertIn("Read-only file system", output)


class Limits(unittest.TestCase):
    def test_the_sidecar_of_the_job_uses_its_grace_period_and_has_no_size_limit(self):
        pod = pod_of("training.yaml")
        settings = {one["name"]: one.get("value") for one in pod["initContainers"][0]["env"]}
        self.assertIn(pod["terminationGracePeriodSeconds"] - int(settings["REMORA_SHUTDOWN_TIMEOUT"]), range(5, 30))
        self.assertNotIn("emptyDir", next(volume for volume in pod["volumes"] if volume["name"] == "data"))

    def test_a_server_pod_stores_one_model_and_only_the_first_pod_needs_the_hub(self):
        container = next(one for one in pod_of("inference.yaml")["initContainers"] if one["name"] == "weights")
        self.assertNotIn("restartPolicy", container)  # It runs to completion, and again after a reboot.
        settings = {one["name"]: one["value"] for one in container["env"]}

        def start_pod(name, **changes):
            """The contents of all model files in the pod."""
            volumes = pathlib.Path(node.directory, name)
            volumes.mkdir(exist_ok=True)
            subprocess.run([word.replace("/volumes", str(volumes)) for word in container["command"]], check=True, timeout=READY_S,
                           env={**environment(node), "HF_ENDPOINT": hub.url, "HF_TOKEN": "none", **settings, **changes})
            self.assertTrue((volumes / "weights" / settings["FILE"]).exists())
            return [pathlib.Path(top, file).read_bytes() for top, _, files in os.walk(volumes) for file in files if file.endswith(".gguf")]

        with Alone() as node, Hub() as hub:
            node.cli("volume", "create", "weights")
            hub.publish(settings["MODEL"], {settings["FILE"]: b"first", "larger.gguf": b"unwanted"})
            hub.publish("lab/next", {settings["FILE"]: b"second"}, branch="v2")
            self.assertEqual(start_pod("a"), [b"first"])
            self.assertEqual(start_pod("b", MODEL="lab/next@v2"), [b"second"])
            self.assertEqual(start_pod("a", MODEL="lab/next@v2"), [b"first"])
            hub.down = True
            self.assertEqual(start_pod("c"), [b"first"])


if __name__ == "__main__":
    unittest.main()
