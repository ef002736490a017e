"""A new user follows the README with the wheel, without root, on two machines that run Debian 13.

    bucket --+-- first
             +-- NAT -- rented

The commands come from the README itself. REMORA_PORTABLE is the wheel's directory."""
import contextlib
import hashlib
import os
import select
import subprocess
import unittest
from collections.abc import Iterator

import roots
import buckets
import containers
import guides
import network_bucket
import networks
import remora

README = "../README.md"
UP, SERVE, _ = guides.commands(README, "Mount your model")
INVITE, JOIN, SERVE_AGAIN = guides.commands(README, "Serve it on more machines")
[TRAIN] = guides.commands(README, "Train, and lose the machine")
assert SERVE_AGAIN == SERVE, "both machines serve the model with one command"

PROFILE = """. env/bin/activate
export AWS_EC2_METADATA_DISABLED=true HF_HUB_OFFLINE=1
"""

SERVE_PY = """
import hashlib, pathlib, sys

print(hashlib.sha256(pathlib.Path(sys.argv[1], "weights").read_bytes()).hexdigest())
"""

# The job trains one step for each line of its input, so that the test decides when it saves.
TRAIN_PY = """
import os, pathlib, signal, sys

def checkpoint(step):
    return f"{step}\\n" * 100_000

def save(step):
    with open("/runs/last.pt.tmp", "w") as file:
        file.write(checkpoint(step))
        file.flush()
        os.fsync(file)
    os.replace("/runs/last.pt.tmp", "/runs/last.pt")
    print("saved", step, flush=True)

signal.pthread_sigmask(signal.SIG_BLOCK, [signal.SIGTERM])
last = pathlib.Path("/runs/last.pt")
state = last.read_text() if last.exists() else checkpoint(0)
step = int(state.split()[0])
assert state == checkpoint(step), "the checkpoint is torn"
print("resumed", step, flush=True)

for step, line in enumerate(sys.stdin, step + 1):
    if line == "train until SIGTERM\\n":
        signal.sigwait([signal.SIGTERM])
        save(step)
        sys.exit(143)
    save(step)
"""


class Job:
    """The README's training command while it runs."""

    def __init__(self, process: "subprocess.Popen[str]") -> None:
        self.process = process

    def send(self, line: str) -> None:
        print(line, file=self.process.stdin, flush=True)

    def expect(self, expected: str) -> None:
        assert self.process.stdout is not None
        readable, _, _ = select.select([self.process.stdout], [], [], containers.COMMAND_TIMEOUT_S)
        assert readable, f"the job has not printed {expected!r}"

        line = self.process.stdout.readline()
        assert line == f"{expected}\n", f"the job has printed {line!r} instead of {expected!r}"

    def train(self, *steps: int) -> None:
        for step in steps:
            self.send("train")
            self.expect(f"saved {step}")

    def wait(self) -> int:
        self.process.communicate(timeout=containers.COMMAND_TIMEOUT_S)
        return self.process.returncode


@contextlib.contextmanager
def training(machine: containers.Machine, resumes_from: int) -> Iterator[Job]:
    command = machine.command(f"echo $$ >job.pid; exec {TRAIN}")
    with subprocess.Popen(command, stdin=subprocess.PIPE, stdout=subprocess.PIPE, text=True) as process:
        job = Job(process)
        try:
            job.expect(f"resumed {resumes_from}")
            yield job
        finally:
            if process.poll() is None:  # The test has failed, and must not wait for the job.
                process.kill()


def published_step(machine: containers.Machine) -> int:
    return int(machine.run("remora cat runs /last.pt").split()[-1])


@roots.needs_root
class NewUser(unittest.TestCase):
    def test_from_the_installation_to_the_return_of_a_preempted_machine(self) -> None:
        self.first.run(UP)
        self.upload_and_serve(self.first)
        self.upload_and_serve(self.first)  # The second model replaces the first.

        self.add_rented_machine()
        self.upload_and_serve(self.rented)

        self.preempt_by_sigterm()
        self.resume(self.first, from_step=2, to_step=3)

        self.preempt_by_killing_the_machine()
        self.resume(self.first, from_step=4, to_step=7)

        self.bring_rented_machine_back()
        self.resume(self.rented, from_step=7, to_step=8)

        self.rented.run("remora down")
        self.assertEqual(published_step(self.first), 8)
        self.first.run("remora down")

    def setUp(self) -> None:
        # The systems come first, because a host does not see what is mounted after its creation.
        first, rented = (self.enterContext(roots.fresh(13)) for _ in range(2))
        self.network = self.enterContext(networks.Network())
        self.server = self.enterContext(network_bucket.Minio(self.network))
        with self.server.host.inside():
            self.server.s3.create_bucket(Bucket="models")

        self.first = self.install(first, self.network.host("first"))
        self.rented = self.install(rented, self.network.site().host("rented"))

    def install(self, root: roots.Root, host: networks.Host) -> containers.Machine:
        root.install_wheel(as_user=True)
        machine = containers.Machine(root, host)

        files = {
            ".profile": PROFILE,
            ".aws/config": f"[default]\nregion = {self.server.region}\nendpoint_url = {self.server.url}\n",
            ".aws/credentials": f"[default]\naws_access_key_id = {buckets.KEY_ID}\n"
                                f"aws_secret_access_key = {buckets.SECRET}\n",
            "serve.py": SERVE_PY,
            "train.py": TRAIN_PY,
        }
        (machine.home / ".aws").mkdir()
        for name, text in files.items():
            (machine.home / name).write_text(text, encoding="ascii")
        return self.enterContext(machine)

    def upload_and_serve(self, machine: containers.Machine) -> None:
        weights = os.urandom(3 << 20)
        with self.server.host.inside():
            self.server.s3.put_object(Bucket="models", Key="llama/weights", Body=weights)

        self.assertIn(hashlib.sha256(weights).hexdigest(), machine.run(SERVE))

    def add_rented_machine(self) -> None:
        token = self.first.run(INVITE).splitlines()[-1].split()[1]
        self.assertIn("this machine is in the cluster", self.rented.run(JOIN.replace("TOKEN", token)))

    def resume(self, machine: containers.Machine, from_step: int, to_step: int) -> None:
        with training(machine, resumes_from=from_step) as job:
            job.train(*range(from_step + 1, to_step + 1))
            self.assertEqual(job.wait(), 0)

    def preempt_by_sigterm(self) -> None:
        """The job saves step 2 after `remora run` has got the signal."""
        with training(self.rented, resumes_from=0) as job:
            job.train(1)

            job.send("train until SIGTERM")
            self.rented.run("kill -TERM $(cat job.pid)")
            job.expect("saved 2")
            self.assertEqual(job.wait(), 143)

    def preempt_by_killing_the_machine(self) -> None:
        """Step 4 is committed in the background. The link fails first, so steps 5 and 6 never are."""
        with training(self.rented, resumes_from=3) as job:
            job.train(4)
            remora.wait_for("step 4 is not committed", lambda: published_step(self.first) == 4)

            self.outage = self.network.isolate(self.rented.host)
            job.train(5, 6)
            self.rented.kill()
            self.assertNotEqual(job.wait(), 0)

    def bring_rented_machine_back(self) -> None:
        """The machine needs no token. Its outdated checkpoint is kept, and does not replace the newer one."""
        self.outage.lift()
        self.rented.boot()
        self.rented.run(UP)

        remora.wait_for("nothing is set aside", lambda: "lost+found-" in self.first.run("remora ls runs"))
        self.assertEqual(published_step(self.first), 7)


if __name__ == "__main__":
    unittest.main()
