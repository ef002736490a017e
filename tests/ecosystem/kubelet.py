"""A machine of a Kubernetes cluster without the cluster: a kubelet that runs the pods of a directory, in containers that containerd makes. Pods
share the machine's loopback, and no image comes from anywhere but here."""
import contextlib
import json
import os
import ssl
import subprocess
import urllib.request

import nodes
import yaml

PAUSE = "localhost/pause"
IDLE = "#include <unistd.h>\nint main(void) { for (;;) pause(); }\n"  # what keeps a pod's namespaces
NOWHERE = "http://127.0.0.1:1"


def containerd_settings(directory):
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


def kubelet_settings(directory, port):
    return {
        "apiVersion": "kubelet.config.k8s.io/v1beta1", "kind": "KubeletConfiguration",
        "staticPodPath": f"{directory}/pods", "podLogsDir": f"{directory}/logs", "fileCheckFrequency": "1s", "syncFrequency": "1s",
        "containerRuntimeEndpoint": f"unix://{directory}/containerd.sock",
        "address": "127.0.0.1", "port": port, "healthzPort": 0, "readOnlyPort": 0,
        "authentication": {"anonymous": {"enabled": True}, "webhook": {"enabled": False}}, "authorization": {"mode": "AlwaysAllow"},
        "cgroupDriver": "cgroupfs", "cgroupsPerQOS": False, "enforceNodeAllocatable": [], "failSwapOn": False, "failCgroupV1": False,
        "evictionHard": {"memory.available": "1Mi", "nodefs.available": "0%", "nodefs.inodesFree": "0%", "imagefs.available": "0%"},
    }


class Kubelet:
    def __init__(self, directory, port):
        self.directory = directory
        self.url = f"https://127.0.0.1:{port}"
        self.context = ssl.create_default_context()
        self.context.check_hostname, self.context.verify_mode = False, ssl.CERT_NONE  # it made its certificate itself

    def get(self, path):
        with urllib.request.urlopen(self.url + path, context=self.context, timeout=30) as answer:
            return answer.read().decode()

    def pods(self):
        return {pod["metadata"]["name"]: pod["status"] for pod in json.loads(self.get("/pods"))["items"] or []}

    def status(self, name):
        return self.pods().get(f"{name}-here", {})

    def container(self, name, container):
        status = self.status(name)
        return next((one for one in status.get("initContainerStatuses", []) + status.get("containerStatuses", []) if one["name"] == container), {})

    def pid(self, name, container):
        task = self.container(name, container)["containerID"].removeprefix("containerd://")
        with open(f"{self.directory}/run/io.containerd.runtime.v2.task/k8s.io/{task}/init.pid", encoding="ascii") as file:
            return int(file.read())

    def restart(self, name, container, signal):
        """Ends a container, and waits until the kubelet has started it again."""
        pid = self.pid(name, container)
        os.kill(pid, signal)
        nodes.wait_for(lambda: f"{self.status(name)}", lambda: self.pid(name, container) != pid)

    def logs(self, name, container):
        return self.get(f"/containerLogs/default/{name}-here/{container}")

    @contextlib.contextmanager
    def run(self, name, spec):
        path = f"{self.directory}/pods/{name}.yaml"
        with open(path, "w", encoding="utf-8") as file:
            yaml.safe_dump({"apiVersion": "v1", "kind": "Pod", "metadata": {"name": name}, "spec": spec}, file)
        try:
            yield
        finally:
            os.remove(path)
            nodes.wait_for(f"the pod {name} does not end", lambda: f"{name}-here" not in self.pods())


def make_pause(podman, directory):
    """The image as an archive."""
    with open(f"{directory}/pause.c", "w", encoding="utf-8") as source:
        source.write(IDLE)
    subprocess.run(["gcc", "-static", "-o", "pause", "pause.c"], cwd=directory, check=True)
    subprocess.run(["tar", "-cf", "pause.tar", "pause"], cwd=directory, check=True)
    podman("import", "--change", 'ENTRYPOINT ["/pause"]', f"{directory}/pause.tar", PAUSE)


@contextlib.contextmanager
def kubelet(podman, images):
    """podman: who has the images."""
    with nodes.scratch() as directory, contextlib.ExitStack() as stack:
        os.chmod(directory, 0o755)
        subprocess.run(["mount", "--bind", directory, directory], check=True)  # what a pod mounts is to be seen by its neighbours
        stack.callback(subprocess.run, ["umount", "--recursive", "--lazy", directory], check=True)
        subprocess.run(["mount", "--make-shared", directory], check=True)
        os.makedirs(f"{directory}/pods")
        os.makedirs(f"{directory}/registries/_default")
        with open(f"{directory}/registries/_default/hosts.toml", "w", encoding="utf-8") as file:
            file.write(f'server = "{NOWHERE}"\n[host."{NOWHERE}"]\n')
        with open(f"{directory}/containerd.toml", "w", encoding="utf-8") as file:
            file.write(containerd_settings(directory))
        port = nodes.free_ports(1)[0]
        with open(f"{directory}/kubelet.yaml", "w", encoding="utf-8") as file:
            yaml.safe_dump(kubelet_settings(directory, port), file)

        log = stack.enter_context(open(f"{directory}/log", "w", encoding="utf-8"))

        def start(*command):
            process = subprocess.Popen(command, stdout=log, stderr=log)
            stack.callback(process.wait)
            stack.callback(process.terminate)

        start("containerd", "--config", f"{directory}/containerd.toml")
        ctr = ["ctr", "--address", f"{directory}/containerd.sock", "--namespace", "k8s.io"]
        nodes.wait_for("containerd does not answer", lambda: subprocess.run([*ctr, "version"], capture_output=True, check=False).returncode == 0)

        def end_tasks():  # the kubelet leaves a pod's namespaces for later
            for task in subprocess.run([*ctr, "tasks", "ls", "--quiet"], check=True, stdout=subprocess.PIPE, text=True).stdout.split():
                subprocess.run([*ctr, "tasks", "delete", "--force", task], check=False, stdout=subprocess.DEVNULL)

        stack.callback(end_tasks)
        make_pause(podman, directory)
        for image in (PAUSE, *images):
            podman("save", "--quiet", "--output", f"{directory}/image.tar", image)
            subprocess.run([*ctr, "images", "import", f"{directory}/image.tar"], check=True, stdout=subprocess.DEVNULL)
            os.remove(f"{directory}/image.tar")
        start("kubelet", "--config", f"{directory}/kubelet.yaml", "--root-dir", f"{directory}/kubelet", "--cert-dir", f"{directory}/certificates",
              "--hostname-override=here")
        machine = Kubelet(directory, port)

        def tell():
            with open(log.name, encoding="utf-8", errors="replace") as file:
                return file.read()[-4000:]

        nodes.wait_for(tell, lambda: machine.get("/healthz") == "ok")
        yield machine
