"""What the host forbids or lacks: user namespaces, /dev/fuse, a local disk, new system calls. strace imitates what cannot be had here."""
import json
import os
import shutil
import socket
import subprocess
import sys
import unittest

import remora
from mounting import FUSE

USER = ["setpriv", "--reuid=1000", "--regid=1000", "--clear-groups"]
# Under Ubuntu's rule, the user namespace is created, but gives no capabilities.
APPARMOR = """mknod -m 666 fuse c 10 229; mount --bind fuse /dev/fuse
    mount -t tmpfs none /proc/sys/kernel; echo 1 >/proc/sys/kernel/apparmor_restrict_unprivileged_userns
    set -- strace -f -qq -o /dev/null -e trace=mount -e inject=mount:error=EACCES "$@" """
# The limit applies only within a namespace of the test. The first four words become the user.
NO_NAMESPACES = """shift 4; set -- setpriv --reuid=1000 --regid=1000 --clear-groups unshare -Ur \\
    sh -c 'echo 0 >/proc/sys/user/max_user_namespaces; exec setpriv --bounding-set=-all "$@"' sh "$@" """
CLOSED_DEVICE = "mknod -m 600 fuse c 10 229; mount --bind fuse /dev/fuse"
NO_DEVICE = "mount -t tmpfs none /dev; mknod -m 666 /dev/null c 1 3"
OPEN_DEVICE = "mknod -m 666 fuse c 10 229; mount --bind fuse /dev/fuse"

traced = unittest.skipIf(remora.SLOW > 1, "a sanitizer does not work under strace")


@traced
@unittest.skipUnless(FUSE, "needs libfuse3 in the build, /dev/fuse and root")
class Mounts(unittest.TestCase):
    def setUp(self):
        self.directory = self.enterContext(remora.scratch())
        os.chmod(self.directory, 0o777)
        for name in "remora", "remora-node":  # The build directory may be closed to the user.
            shutil.copy(os.path.join(os.path.dirname(remora.REMORA), name), self.directory)
        self.node = remora.Node(self.directory, "n1", remora.free_ports(1)[0], [])
        self.node.program = f"{self.directory}/remora"
        self.node.start(prefix=USER).wait_cluster()
        self.node.cli("volume", "create", "v")
        self.node.cli("put", "v", "-", "/f", input=b"data")

    def cli(self, host, *arguments):
        """Runs a command as the user, on a host that the script has changed."""
        return subprocess.run(["unshare", "-m", "sh", "-ec", f'rm -f fuse; {host}\nexec "$@"', "sh", *USER, self.node.program, *arguments],
                              cwd=self.directory, env={**os.environ, "REMORA_SOCKET": self.node.socket}, capture_output=True, text=True,
                              timeout=remora.READY_S, check=False)

    def finding(self, host):
        result = self.cli(host, "doctor", "--json")
        self.assertEqual(result.returncode, 0, result)
        (finding,) = (finding for finding in json.loads(result.stdout)["findings"] if finding["check"] == "run")
        return finding

    def check_refusal(self, host, code, cause, advice):
        """`run` and `doctor` give the same explanation, and the alternative that they name works."""
        finding = self.finding(host)
        self.assertEqual(finding["state"], "warning")
        self.assertIn(cause, finding["text"])
        self.assertRegex(finding["advice"], advice)
        result = self.cli(host, "run", "-v", "v:models", "--", "touch", "ran")
        self.assertEqual(result.returncode, code, result)
        self.assertIn(f"{finding['text']}; {finding['advice']}", result.stderr)
        self.assertFalse(os.path.exists(f"{self.directory}/ran"))
        self.assertIn("`remora checkout`", finding["advice"])
        self.assertEqual(self.cli(host, "checkout", "v", "copy").returncode, 0)
        with open(f"{self.directory}/copy/f") as file:
            self.assertEqual(file.read(), "data")

    def test_a_usual_host_allows_them(self):
        self.assertEqual(self.finding(OPEN_DEVICE)["state"], "well")
        self.assertEqual(self.cli(OPEN_DEVICE, "run", "-v", "v:models", "--", "cat", "models/f").stdout, "data")

    def test_apparmor_restricts_user_namespaces(self):
        self.check_refusal(APPARMOR, 7, "kernel.apparmor_restrict_unprivileged_userns is 1", "AppArmor profile.*`remora mount")

    def test_user_namespaces_are_disabled(self):
        self.check_refusal(NO_NAMESPACES, 7, "user.max_user_namespaces is 0", "sysctl")

    def test_the_device_is_closed(self):
        self.check_refusal(CLOSED_DEVICE, 7, "may not open /dev/fuse", "0666")

    def test_the_device_is_missing(self):
        self.check_refusal(NO_DEVICE, 1, "/dev/fuse: No such file", "modprobe fuse")


@traced
class DataDirectory(unittest.TestCase):
    def test_a_network_file_system_gets_a_warning_that_names_a_local_directory(self):
        for name, magic in ("NFS", 0x6969), ("Lustre", 0x0BD00BD0):
            with self.subTest(name), remora.scratch() as directory:
                node = remora.Node(directory, "n1", remora.free_ports(1)[0], [])
                os.mkdir(node.data)
                node.start(prefix=["strace", "-f", "-qq", "-o", "/dev/null", "-P", node.data, "-e", "trace=statfs",
                                   "-e", f"inject=statfs:poke_exit=@arg2={magic.to_bytes(8, 'little').hex()}"])
                findings = json.loads(node.cli("doctor", "--json", check=None).stdout)["findings"]
                (finding,) = (finding for finding in findings if finding["check"] == "file system")
                self.assertEqual(finding["state"], "warning")
                self.assertIn(f"is on {name}", finding["text"])
                self.assertRegex(node.tail(1 << 20), f"warning data_remote .*is on {name}.*set --data")
                if subprocess.check_output(["stat", "-f", "-c", "%T", "/var/tmp"], text=True).strip() in ("ext2/ext3", "xfs", "btrfs"):
                    self.assertRegex(finding["advice"], rf"such as /\S+/remora-data-{os.geteuid()} ")

    def test_a_local_disk_gets_none(self):
        with remora.Alone() as node:
            self.assertNotIn("data_remote", node.tail(1 << 20))


@unittest.skipUnless(os.geteuid() == 0, "needs root, to become another user")
class Socket(unittest.TestCase):
    def test_a_runtime_directory_of_another_machine_is_ignored(self):
        """The job has a /tmp of its own, as under many batch systems."""
        script = f"""trap 'kill $!; wait' EXIT
            ./remora node --data /tmp/data --listen tcp://127.0.0.1:{remora.free_ports(1)[0]} >/tmp/log 2>&1 &
            ./remora wait --timeout {remora.READY_S}
            {sys.executable} -c 'import remora.connection; print(remora.connection.default_socket())'; head -n 5 /tmp/log"""
        with remora.scratch() as directory:
            os.chmod(directory, 0o755)
            os.mkdir(f"{directory}/python")
            for name in "remora", "remora-node":
                shutil.copy(os.path.join(os.path.dirname(remora.REMORA), name), directory)
            shutil.copytree(os.path.join(os.path.dirname(__file__), "../../node/python/src/remora"), f"{directory}/python/remora")
            output = subprocess.check_output(["unshare", "-m", "sh", "-ec", 'mount -t tmpfs none /tmp; mkdir /tmp/job; mount -c --bind . /tmp/job; cd /tmp/job; exec "$@"',
                                              "sh", *USER, "sh", "-ec", script], cwd=directory, text=True,
                                             env={"PATH": os.environ["PATH"], "XDG_RUNTIME_DIR": "/run/user/missing", "PYTHONPATH": "python"})
        self.assertEqual(output.splitlines()[0], "/tmp/remora-1000/remora.sock")
        self.assertIn("ready: socket /tmp/remora-1000/remora.sock ", output)


class Processes(unittest.TestCase):
    def test_a_supervisor_hears_of_the_start_and_the_stop(self):
        with remora.scratch() as directory:
            for i, name in enumerate([f"{directory}/notify", f"@{directory}"]):
                with socket.socket(socket.AF_UNIX, socket.SOCK_DGRAM) as supervisor:
                    supervisor.bind(name.replace("@", "\0"))
                    supervisor.settimeout(remora.READY_S)
                    node = remora.Node(directory, f"n{i}", remora.free_ports(1)[0], [], {"NOTIFY_SOCKET": name}).start()
                    self.assertEqual(supervisor.recv(4096).decode(), f"READY=1\nSTATUS=socket {node.socket} endpoint {node.endpoint}")
                    node.stop()
                    self.assertEqual(supervisor.recv(4096), b"STOPPING=1")

    @traced
    def test_a_credential_process_inherits_no_descriptors_with_and_without_close_range(self):
        for prefix in [], ["strace", "-f", "-qq", "--seccomp-bpf", "-o", "/dev/null", "-e", "trace=close_range", "-e", "inject=close_range:error=ENOSYS"]:
            with self.subTest(prefix), remora.scratch() as directory, open(f"{directory}/config", "w") as config:
                print(f"[default]\ncredential_process = sh -c 'ls -l /proc/self/fd >{directory}/listing; exit 3'", file=config, flush=True)
                environment = {"PATH": os.environ["PATH"], "HOME": directory, "AWS_CONFIG_FILE": config.name, "AWS_REGION": "us-east-1",
                               "AWS_EC2_METADATA_DISABLED": "true", "AWS_ENDPOINT_URL": f"http://127.0.0.1:{remora.free_ports(1)[0]}"}
                result = subprocess.run([*prefix, remora.REMORA, "bucket", "check", "s3://bucket"], env=environment, pass_fds=[config.fileno()],
                                        capture_output=True, text=True, timeout=remora.READY_S, check=False)
                self.assertIn("exited with code 3", result.stderr)
                with open(f"{directory}/listing") as listing:
                    self.assertNotIn(config.name, listing.read())


if __name__ == "__main__":
    unittest.main()
