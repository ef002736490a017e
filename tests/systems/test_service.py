"""`remora up --system` with real systemd, logind and cloud-init, on a machine that runs Debian 12.

    storage --+-- machine

The user data and the job's unit come from machines.md. The machine downloads the archive of release_files.py."""
import functools
import http.server
import json
import pathlib
import re
import shutil
import subprocess
import tempfile
import threading
import unittest

import roots
import booted
import guides
import networks
import release_files
import remora

GUIDE = "guides/machines.md"
ARCHIVE_URL = "https://files.example.com/remora.tar.gz"
HOME = f"/home/{roots.USER}"
UNPACKED = "/opt/remora-*/bin/remora"
AWKWARD_PATH = '/srv/a b%n$HOME"\\é'  # Units have their own syntax for each of these.

[TRAIN] = guides.commands("../README.md", "Train, and lose the machine")

# Like a real job, it needs some time after SIGTERM. The file `saved` is on the machine's own disk.
TRAIN_PY = """
import os, pathlib, signal, time

def save(step):
    with open("/runs/last.pt.tmp", "w") as file:
        file.write(f"{step}\\n" * 10_000)
    os.replace("/runs/last.pt.tmp", "/runs/last.pt")

signal.pthread_sigmask(signal.SIG_BLOCK, [signal.SIGTERM])
last = pathlib.Path("/runs/last.pt")
step = int(last.read_text().split()[0]) if last.exists() else 0
pathlib.Path("resumed").write_text(str(step))

while signal.sigtimedwait([signal.SIGTERM], 0.5) is None:
    step += 1
    save(step)

time.sleep(3)
save(step + 1)
pathlib.Path("saved").write_text(str(step + 1))
"""

# It closes a duplicate during its save, as NumPy does.
KILLED_PY = r"""
import os
file = os.open("/runs/last.pt", os.O_WRONLY | os.O_TRUNC)
os.write(file, b"8 \0")
os.close(os.dup(file))
os.kill(os.getpid(), 9)
"""


def example(heading, language, replace=None):
    """The section's block in that language."""
    blocks = guides.BLOCK.findall(guides.section(GUIDE, heading))
    [text] = [fenced for name, fenced, _ in blocks if name == language]
    return guides.substitute(text, replace)


class QuietFiles(http.server.SimpleHTTPRequestHandler):
    def log_message(self, *_):
        pass


@roots.needs_root
class Service(unittest.TestCase):
    @classmethod
    def setUpClass(cls):
        cls.image = cls.enterClassContext(roots.fresh(12))
        cls.image.install(*booted.PACKAGES, *release_files.PACKAGES)
        (cls.image.path / "usr/local/bin/python").symlink_to("/usr/bin/python3")

    def setUp(self):
        root = roots.Root(pathlib.Path(self.enterContext(tempfile.TemporaryDirectory(prefix="remora-root-")), "machine"))
        subprocess.run(["cp", "-a", "--reflink=auto", self.image.path, root.path], check=True)

        self.network = self.enterContext(networks.Network())
        [self.storage] = self.network.voters(1)
        self.url = self.serve_archive()

        self.machine = self.enterContext(booted.Machine(root, self.network.host("machine")))
        self.machine.write(f"{HOME}/train.py", TRAIN_PY)

    def serve_archive(self):
        directory = pathlib.Path(self.enterContext(remora.scratch()))
        release_files.provide_archive(directory).rename(directory / "remora.tar.gz")

        with self.storage.host.inside():
            server = http.server.HTTPServer((self.storage.host.address, 0), functools.partial(QuietFiles, directory=directory))
        threading.Thread(target=server.serve_forever, daemon=True).start()
        self.addCleanup(server.server_close)
        self.addCleanup(server.shutdown)
        return f"http://{self.storage.host.address}:{server.server_port}/remora.tar.gz"

    def invite(self, *options):
        return json.loads(self.storage.cli("invite", "--json", *options).stdout)["token"]

    def launch_with_user_data(self, name, token):
        self.machine.launch(name, example("Joining at the first boot", "yaml", {"TOKEN": token, ARCHIVE_URL: self.url}))
        self.assertIn("this machine is in the cluster", self.machine.read("var/log/cloud-init-output.log"))

    def launch_with_archive(self, name):
        self.machine.launch(name)
        self.machine.run(f"curl -fsS {self.url} | tar -xz -C /opt")

    def published_step(self):
        result = self.storage.cli("cat", "runs", "/last.pt", check=None)
        return int(result.stdout.split()[0]) if result.returncode == 0 else 0

    def await_next_checkpoint(self):
        before = self.published_step()
        remora.wait_for(lambda: f"no checkpoint follows step {before}:\n{self.machine.run('journalctl -n 50; cat /home/*/*.log || true')}",
                        lambda: self.published_step() > before, booted.TIMEOUT_S / 5)

    def status(self):
        return json.loads(self.machine.run("remora status --json"))

    def main_pid(self, unit="remora"):
        return int(self.machine.run(f"systemctl show -P MainPID {unit}"))

    def crash_node(self):
        killed = self.main_pid()
        self.machine.run(f"kill -KILL {killed}")
        remora.wait_for("the node has not restarted", lambda: self.main_pid() not in (0, killed))

    def identity(self):
        """The id of the store, as the storage node lists it."""
        name = self.status()["name"]

        def find():
            members = json.loads(self.storage.cli("cluster", "members", "--json").stdout)["members"]
            return [one["store"] for one in members if one["name"] == name and one["state"] == "alive"]

        [store] = remora.wait_for(f"{name} is no member", find)
        return store

    def test_a_job_outlives_a_crash_and_a_shutdown_without_a_command(self):
        self.launch_with_user_data("gpu1", self.invite())
        self.assertIn("who may use it: root, the group remora, and all=*", self.machine.read("var/log/cloud-init-output.log"))
        identity = self.identity()

        self.assertIn("root manages", self.machine.log_in("remora up"))
        self.machine.log_in(f'[ -n "$XDG_SESSION_ID" ]; nohup {TRAIN} >train.log 2>&1 </dev/null &')
        self.await_next_checkpoint()

        self.crash_node()
        self.await_next_checkpoint()
        self.await_next_checkpoint()  # The first one may have been saved before the crash.

        self.machine.write("etc/systemd/system/train.service", example("Jobs that start at boot", "ini"))
        self.machine.run("systemctl enable train")
        self.machine.shut_down()
        last = int(self.machine.read(f"{HOME}/saved"))
        self.assertEqual(self.published_step(), last)

        self.machine.boot()
        self.await_next_checkpoint()
        self.assertEqual(int(self.machine.read(f"{HOME}/resumed")), last)
        self.assertEqual(self.identity(), identity)

    def test_a_user_s_killed_job_keeps_its_checkpoint(self):
        """The service sees no process of another user, so only its helper can tell the kill from a close."""
        self.launch_with_user_data("gpu1", self.invite())
        self.machine.write(f"{HOME}/killed.py", KILLED_PY)
        self.storage.cli("volume", "create", "runs")
        self.storage.cli("put", "runs", "-", "/last.pt", input=b"7")

        self.machine.log_in("remora run -v runs:/runs -- python killed.py", check=137)
        self.assertEqual(self.published_step(), 7)
        self.assertIn(b"lost+found-", self.storage.cli("ls", "runs").stdout)

    def test_a_mount_of_a_user_lives_through_options_and_upgrades_until_the_service_is_removed(self):
        self.launch_with_archive("gpu1")
        self.machine.write("root/token", self.invite())
        self.assertIn("only root and the group remora", self.machine.run(f"umask 077; {UNPACKED} up --system --join token"))

        # A user who is not admitted gets no private cluster, and the printed command admits the user.
        self.assertNotIn("is running", self.machine.log_in("remora up", check=2))
        advice = re.search("`sudo ([^`]*)`", self.machine.log_in("remora volume list", check=7))[1]
        self.machine.run(advice)

        self.machine.log_in("remora volume create notes; remora mount notes notes; echo one >notes/file")
        self.machine.log_in("remora commit notes/; remora status")
        self.assertIn("keeps running", self.machine.log_in("remora down"))

        self.assertIn("is already running", self.machine.run("remora up"))
        self.machine.run(f"remora up --origin-roots '{AWKWARD_PATH}'")
        self.assertIn(f"--origin-roots={AWKWARD_PATH}\0", self.machine.run(f"cat /proc/{self.main_pid()}/cmdline"))
        self.crash_node()
        self.machine.log_in("echo two >>notes/file")

        failure = self.machine.run("remora up --listen tcp://192.0.2.1:7410", check=1)
        self.assertIn("192.0.2.1", failure)
        self.assertIn("previous options again", failure)
        self.assertIn("cannot see", self.machine.run("remora up --data /home/data", check=2))
        self.assertIn("has other files", self.machine.run("remora up --data /etc", check=2))

        # Bytes behind its end make the program another release.
        helper = self.main_pid("remora-mountd")
        self.assertIn("has restarted", self.machine.run(f"echo | tee -a /opt/remora-*/libexec/remora/remora-node; {UNPACKED} up"))
        self.machine.run(f"cmp /proc/{self.main_pid()}/exe /opt/remora-*/libexec/remora/remora-node")
        self.machine.run("diff -r /opt/remora-*/libexec /usr/local/lib/remora/libexec")
        self.assertNotEqual(self.main_pid("remora-mountd"), helper)

        self.machine.log_in("echo three >>notes/file; remora umount notes; [ ! -e notes/file ]")
        self.assertEqual(self.storage.cli("cat", "notes", "/file").stdout, b"one\ntwo\nthree\n")

        self.machine.run("remora down; [ $(systemctl is-active remora) = inactive ]")
        self.assertIn("`sudo remora up`", self.machine.log_in("remora up", check=2))
        self.machine.run("remora up")

        data = self.status()["data"]
        self.assertIn(data, self.machine.run("remora down --uninstall"))
        self.assertEqual(self.machine.run("find /etc/systemd /usr/local -name '*remora*'"), "")
        self.machine.run(f"{UNPACKED} up --system; remora cat notes /file")

    def test_the_image_of_a_cache_joins_as_a_new_node(self):
        self.launch_with_user_data("gpu1", self.invite())
        original, data = self.identity(), self.status()["data"]
        self.machine.shut_down()

        self.machine.launch("gpu2")
        self.assertNotEqual(self.identity(), original)
        self.assertNotEqual(self.status()["data"], data)
        self.machine.log_in("remora run -v runs:/runs:create -- sh -c 'echo 7 >/runs/last.pt'")
        self.assertEqual(self.published_step(), 7)

    def test_a_renamed_cache_keeps_its_store_and_its_mounts_across_a_crash(self):
        self.launch_with_user_data("gpu1", self.invite())
        self.machine.log_in("remora volume create runs; remora mount runs runs --commit manual; echo work >runs/last.pt")
        data = self.status()["data"]

        self.machine.run("hostnamectl set-hostname gpu7")
        self.crash_node()
        self.assertEqual(self.machine.log_in("cat runs/last.pt"), "work\n")
        self.assertEqual(self.status()["data"], data)
        self.assertIn("the host name has changed", self.machine.run("remora status"))

    def test_the_image_of_a_storage_node_stops_until_it_gets_a_token(self):
        self.launch_with_user_data("store2", self.invite("--storage"))
        original = self.identity()
        self.machine.shut_down()

        self.machine.launch("store3")
        self.assertEqual(self.main_pid(), 0)
        self.assertIn("a copy must not take that node's place", self.machine.run("remora status", check=3))
        self.machine.log_in("remora up", check=2)

        self.machine.run(f"remora up --join {self.invite('--storage')}")
        self.assertNotEqual(self.identity(), original)

    def test_the_service_takes_over_the_first_machine_and_waits_for_its_disk(self):
        self.launch_with_archive("first")
        self.machine.run(f"{UNPACKED} up --data /srv/remora; {UNPACKED} volume create old")
        token = json.loads(self.machine.run(f"{UNPACKED} invite --json"))
        self.assertIn("`remora down`", self.machine.run(f"{UNPACKED} up --system", check=6))

        # After a failed installation, root's node still starts, and writes files that the service will need.
        self.machine.run(f"{UNPACKED} down; {UNPACKED} up --system --metrics 192.0.2.1:7414", check=1)
        self.machine.run(f"{UNPACKED} up; {UNPACKED} down; {UNPACKED} up --system")
        self.machine.run("remora volume info old; remora invite --advertise $(hostname)")
        self.machine.run(f"remora invite --renew {token['id']}")

        self.machine.run("remora down; mv /srv/remora /srv/late")
        self.machine.shut_down()
        self.machine.boot()
        self.assertIn("is its disk mounted?", self.machine.run("remora status", check=3))

        self.machine.run("mv -T /srv/late /srv/remora; remora wait --timeout 120; remora volume info old")

    def test_a_cache_returns_with_its_mounts_after_its_disk_was_wiped(self):
        self.storage.cli("volume", "create", "weights")
        self.storage.cli("put", "weights", __file__, "/model")
        self.launch_with_archive("gpu1")
        self.machine.run(f"mkdir /srv/disk; {UNPACKED} up --system --join {self.invite()} --data /srv/disk/remora")
        self.machine.run("install -d -o remora /models; remora up --mount weights:/models:ro")

        self.machine.shut_down()
        shutil.rmtree(self.machine.root.path / "srv/disk/remora")
        self.machine.boot()
        self.machine.run("remora wait --mount /models --timeout 120")
        self.machine.log_in("[ -s /models/model ]")

    def test_a_user_keeps_a_node_of_their_own_beside_the_service(self):
        self.launch_with_user_data("gpu1", self.invite())
        self.machine.log_in("remora volume create shared")

        self.machine.log_in("remora up --data own; remora volume create private")
        self.assertNotIn("shared", self.machine.log_in("remora volume list"))

        self.machine.log_in("remora down")
        self.machine.log_in("remora volume list --timeout 1", check=3)
        self.assertIn("private", self.machine.log_in("remora up; remora volume list"))

    def test_a_failed_join_installs_nothing(self):
        self.launch_with_archive("gpu1")
        token = self.invite()

        with self.network.isolate(self.machine.host):
            self.assertIn("was not installed", self.machine.run(f"{UNPACKED} up --system --join {token} --timeout 2", check=3))
        self.assertEqual(self.machine.run("find /etc/systemd /usr/local -name '*remora*'"), "")
        self.machine.log_in(f"{UNPACKED} up", check=2)

        self.machine.run(f"{UNPACKED} up --system --join {token} --timeout 120")

    def test_a_storage_node_retires_as_the_guide_says(self):
        self.launch_with_user_data("store2", self.invite("--storage"))

        self.machine.run(guides.inline(GUIDE, "Replacing and retiring a storage node", "remora cluster leave"))
        [uninstall] = guides.commands(GUIDE, "Uninstalling")
        self.assertIn("/etc/remora/up", self.machine.run(uninstall))

        self.machine.shut_down()
        self.machine.boot()
        self.assertEqual(self.machine.run("find /run -name 'remora*'"), "")


if __name__ == "__main__":
    unittest.main()
