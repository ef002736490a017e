"""A kubelet without a cluster, which runs the pods of a directory. They share the sandbox's loopback."""
import contextlib
import json
import os
import pathlib
import ssl
import urllib.request

import nodes
import yaml
from sandbox import MACHINE, Sandbox, namespaces

PORT = 10250


def kubelet_settings(directory):
    return {
        "apiVersion": "kubelet.config.k8s.io/v1beta1", "kind": "KubeletConfiguration",
        "podLogsDir": f"{directory}/logs", "volumePluginDir": f"{directory}/plugins",
        "resolvConf": "", "makeIPTablesUtilChains": False, "imageGCHighThresholdPercent": 100,
        "containerRuntimeEndpoint": f"unix://{directory}/containerd.sock",
        "address": MACHINE, "port": PORT, "healthzPort": 0, "readOnlyPort": 0,
        "authentication": {"anonymous": {"enabled": True}, "webhook": {"enabled": False}}, "authorization": {"mode": "AlwaysAllow"},
        "cgroupDriver": "cgroupfs", "cgroupsPerQOS": False, "enforceNodeAllocatable": [], "failSwapOn": False, "failCgroupV1": False,
        "evictionHard": {"memory.available": "1Mi", "nodefs.available": "0%", "nodefs.inodesFree": "0%", "imagefs.available": "0%"},
    }


class Kubelet:
    def __init__(self, sandbox):
        self.sandbox, self.directory = sandbox, sandbox.directory
        self.url = f"https://{MACHINE}:{PORT}"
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

    def task(self, name, container):
        return self.container(name, container)["containerID"].removeprefix("containerd://")

    def process(self, name, container):
        """Returns the directory in /proc of the container's first process."""
        tasks = pathlib.Path(self.directory, "run/io.containerd.runtime.v2.task/k8s.io")
        pid = int((tasks / self.task(name, container) / "init.pid").read_text())
        return f"/proc/{self.sandbox.holder}/root/proc/{pid}"

    def restart(self, name, container, signal):
        """Ends a container, and waits until the kubelet has started it again."""
        process = self.process(name, container)
        self.sandbox.ctr("tasks", "kill", f"--signal={int(signal)}", self.task(name, container))
        nodes.wait_for(lambda: f"{self.status(name)}", lambda: self.process(name, container) != process)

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


@contextlib.contextmanager
def kubelet(podman, images):
    """podman has the images."""
    with namespaces() as (directory, holder):
        sandbox = Sandbox(directory, holder)
        sandbox.start_containerd(podman, images)

        os.mkdir(f"{directory}/pods")
        settings = kubelet_settings(directory)
        settings.update(staticPodPath=f"{directory}/pods", fileCheckFrequency="1s", syncFrequency="1s")
        sandbox.write("kubelet.yaml", yaml.safe_dump(settings))
        sandbox.start("kubelet", f"--config={directory}/kubelet.yaml", "--hostname-override=here",
                      f"--node-ip={MACHINE}")

        machine = Kubelet(sandbox)
        log = pathlib.Path(directory, "kubelet.log")
        nodes.wait_for(lambda: log.read_text(errors="replace")[-4000:],
                       lambda: machine.get("/healthz") == "ok")
        yield machine
