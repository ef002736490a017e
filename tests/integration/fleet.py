"""Kubernetes machines that share a cluster, and that can crash, shut down, return or be replaced."""
import ast
import contextlib
import os
import shutil
import signal
import subprocess
import sys

from csi import Machine
from mountd import USER, Helper, install_programs
from remora import Cluster, unmount_below


class Program:
    """Runs pod_program.py."""

    def __init__(self, *arguments):
        self.process = subprocess.Popen([sys.executable, "-IS", f"{os.path.dirname(os.path.abspath(__file__))}/pod_program.py", *arguments],
                                        text=True, stdin=subprocess.PIPE, stdout=subprocess.PIPE)

    def __call__(self, function, *arguments):
        print(f"{function}(*{arguments})", file=self.process.stdin, flush=True)
        has_succeeded, result = ast.literal_eval(self.process.stdout.readline())
        assert has_succeeded, f"{function}{arguments}: {result}"
        return result

    def kill(self):
        with self.process:
            self.process.kill()


class FleetMachine(Machine):
    def __init__(self, cluster, name, program, options):
        super().__init__()
        self.cluster, self.name, self.program, self.options = cluster, name, program, options
        self.directory = f"{cluster.directory}/{name}"
        self.pods, self.socket = f"{self.directory}/pods", f"{self.directory}/csi.sock"
        os.mkdir(self.directory)
        self.helper = Helper(self.directory, "--user=0", f"--pods={self.pods}")
        self.is_up = False
        self.install()

    def install(self):
        os.mkdir(self.pods, 0o750)
        self.node = self.cluster.add(f"{self.name}-{len(self.cluster.nodes)}", "--mountd", self.helper.socket, "--keep-mounts", *self.options)
        self.node.program = self.program

    def boot(self):
        unmount_below(self.pods)
        self.helper.start(start_new_session=True)
        self.start_node()
        self.start_driver()
        self.is_up = True

    def crash(self):
        """Unsynced data survives this, unlike a power failure."""
        self.is_up = False
        self.node.kill()
        if self.helper.process is not None and self.helper.process.poll() is None:
            os.killpg(self.helper.process.pid, signal.SIGKILL)
            self.helper.process.wait()
        if self.driver is not None:
            self.driver.kill()
            self.driver.wait()
        unmount_below(self.pods)

    def shut_down(self):
        self.is_up = False
        self.stop_driver()
        assert self.node.stop() == 0, self.node.tail()
        self.helper.stop()
        unmount_below(self.pods)

    def replace(self):
        """The machine is down, and its disk is gone."""
        shutil.rmtree(self.pods)
        shutil.rmtree(self.node.data)
        self.install()


@contextlib.contextmanager
def fleet(n, *options, voters=3):
    """Yields n running machines. options: of their cache nodes."""
    with Cluster(voters) as cluster, contextlib.ExitStack() as stack:
        os.chown(cluster.directory, USER, USER)
        os.chmod(cluster.directory, 0o775)
        os.chown(cluster.key, USER, USER)
        program = install_programs(cluster.directory)
        machines = [FleetMachine(cluster, f"m{i + 1}", program, options) for i in range(n)]
        for machine in machines:
            stack.callback(machine.crash)
            machine.boot()
        yield machines
