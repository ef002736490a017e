"""A machine for a kubelet: containerd in new network, mount and PID namespaces.

Its pods can reach only the test's own servers, and no registry. The chart's default ports and paths are free,
the host's kernel settings stay unchanged, and no process outlives the sandbox."""
import contextlib
import ctypes
import glob
import os
import pathlib
import subprocess
from collections.abc import Iterable, Iterator
from typing import Any

import nodes
from podman import Podman

API, MACHINE, DNS = "10.96.0.1", "10.96.0.2", "10.96.0.10"
WAIT_S = 5 * nodes.READY_S
PAUSE = "localhost/pause"
IDLE = "#include <unistd.h>\nint main(void) { for (;;) pause(); }\n"  # what keeps a pod's namespaces
NOWHERE = "http://127.0.0.1:1"
# The kubelet would set these for the whole kernel.
SYSCTLS = {"vm/overcommit_memory": 1, "vm/panic_on_oom": 0, "kernel/panic": 10, "kernel/panic_on_oops": 1,
           "kernel/keys/root_maxkeys": 1000000, "kernel/keys/root_maxbytes": 25000000}
SETUP = f"""
# These copies would keep the mounts of other tests alive.
for path in $(awk '$3 == "fuse.remora" {{ print $2 }}' /proc/self/mounts); do
    umount --lazy --no-canonicalize $path || true
done
mkdir lib log
mount --bind lib /var/lib
mount --bind log /var/log
mount -t tmpfs none /run
for setting in {' '.join(f'{name}={value}' for name, value in SYSCTLS.items())}; do
    file=$(mktemp -p /run) && echo ${{setting#*=}} > $file && mount --bind $file /proc/sys/${{setting%=*}}
done
mount --make-rshared /
ip link set lo up
for address in {API} {MACHINE} {DNS}; do ip address add $address/32 dev lo; done
echo ready
while :; do sleep 1d & wait; done
"""


class Sandbox:
    def __init__(self, directory: str, holder: int) -> None:
        """`holder` is the id of the process that keeps the namespaces."""
        self.directory, self.holder = directory, holder
        self.environment = {"PATH": os.environ["PATH"], "HOME": directory}

    def write(self, name: str, text: str) -> None:
        path = pathlib.Path(self.directory, name)
        path.parent.mkdir(parents=True, exist_ok=True)
        path.write_text(text, encoding="utf-8")

    def inside(self, *command: str) -> list[str]:
        processes = f"/proc/{self.holder}/ns/pid_for_children"
        return ["nsenter", f"--target={self.holder}", "--net", "--mount", f"--pid={processes}", *command]

    def start(self, *command: str) -> subprocess.Popen[bytes]:
        with open(f"{self.directory}/{command[0]}.log", "ab") as log:
            return subprocess.Popen(self.inside(*command), env=self.environment, stdout=log, stderr=log)

    def run(self, *command: str, **options: Any) -> str:
        done = subprocess.run(self.inside(*command), env=self.environment, capture_output=True, text=True,
                              check=False, timeout=WAIT_S, **options)
        assert done.returncode == 0, f"{' '.join(command)}: {done.stdout}{done.stderr}"
        return done.stdout

    def ctr(self, *words: str) -> str:
        return self.run("ctr", f"--address={self.directory}/containerd.sock", "--namespace=k8s.io", *words)

    def start_containerd(self, podman: Podman, images: Iterable[str]) -> None:
        """Starts containerd, and copies the images to it from podman."""
        self.write("containerd.toml", containerd_settings(self.directory))
        self.write("registries/_default/hosts.toml", f'server = "{NOWHERE}"\n[host."{NOWHERE}"]\n')
        self.start("containerd", "--config", f"{self.directory}/containerd.toml")
        nodes.wait_for("containerd does not answer", lambda: self.ctr("version"))

        make_pause(podman, self.directory)
        archive = f"{self.directory}/image.tar"
        for image in (PAUSE, *images):
            podman("save", "--quiet", "--output", archive, image)
            self.ctr("images", "import", archive)
            os.remove(archive)


def containerd_settings(directory: str) -> str:
    return f"""version = 2
root = "{directory}/containerd"
state = "{directory}/run"
[grpc]
  address = "{directory}/containerd.sock"
[plugins."io.containerd.grpc.v1.cri"]
  sandbox_image = "{PAUSE}:latest"
  stream_server_address = "127.0.0.1"
  restrict_oom_score_adj = true
  [plugins."io.containerd.grpc.v1.cri".cni]
    bin_dir = "/usr/lib/cni"
    conf_dir = "{directory}/network"
  [plugins."io.containerd.grpc.v1.cri".registry]
    config_path = "{directory}/registries"
"""


def make_pause(podman: Podman, directory: str) -> None:
    with open(f"{directory}/pause.c", "w", encoding="utf-8") as source:
        source.write(IDLE)
    subprocess.run(["gcc", "-static", "-o", "pause", "pause.c"], cwd=directory, check=True)
    subprocess.run(["tar", "-cf", "pause.tar", "pause"], cwd=directory, check=True)
    podman("import", "--change", 'ENTRYPOINT ["/pause"]', f"{directory}/pause.tar", PAUSE)


@contextlib.contextmanager
def in_network_of(pid: int) -> Iterator[None]:
    """For this thread, and the threads that it starts."""
    def enter(file: Any) -> None:
        assert ctypes.CDLL(None).setns(file.fileno(), 0) == 0

    with open("/proc/thread-self/ns/net", "rb") as own, open(f"/proc/{pid}/ns/net", "rb") as other:
        enter(other)
        try:
            yield
        finally:
            enter(own)


def remove_control_groups(directory: str) -> None:
    for task in glob.glob(f"{directory}/run/io.containerd.runtime.v2.task/k8s.io/*"):
        for group in glob.glob(f"/sys/fs/cgroup/**/k8s.io/{os.path.basename(task)}", recursive=True):
            nodes.wait_for(f"{group} is in use", lambda: not os.path.exists(group) or os.rmdir(group))


@contextlib.contextmanager
def namespaces() -> Iterator[tuple[str, int]]:
    """Yields the arguments of a Sandbox. Meanwhile, the calling thread is in the sandbox's network."""
    command = ["unshare", "--net", "--mount-proc", "--pid", "--kill-child", "sh", "-ec", SETUP]
    with nodes.scratch() as directory, contextlib.ExitStack() as stack:
        stack.callback(remove_control_groups, directory)
        holder = stack.enter_context(subprocess.Popen(command, cwd=directory, stdout=subprocess.PIPE))
        stack.callback(holder.kill)
        assert holder.stdout.readline() == b"ready\n"

        with in_network_of(holder.pid):
            yield directory, holder.pid
