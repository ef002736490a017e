"""A Kubernetes cluster in which the chart is installed, and the namespaces, pods and claims of its tests."""
import contextlib
import os
import shutil
import subprocess

import kube
import nodes
import pytest
import yaml
from podman import TOP

IMAGE, NEXT, PROVISIONER = "localhost/remora:latest", "localhost/remora:next", "localhost/provisioner:1"
CURRENT = "localhost/remora:current"  # The kubelet would pull the tag "latest".
HOME = "default"
VALUES = [f"--set=image={CURRENT},csi.provisionerImage={PROVISIONER},voters.topologyKey=,voters.storage=1Gi,metrics.enabled=true",
          "--set=csi.namespaces.inline={data,weights:ro},csi.namespaces.crowd={data},voters.resources.requests.cpu=10m"]
needs_cluster = pytest.mark.skipif(not kube.is_available() or not shutil.which("csi-provisioner"),
                                   reason=f"needs root, /dev/fuse, csi-provisioner, {', '.join(kube.PROGRAMS)}")


def parts(cluster, component):
    return cluster.items(HOME, "pods", f"app.kubernetes.io/component={component}")


def is_running(pod):
    statuses = pod["status"].get("containerStatuses", [])
    return statuses and all("running" in one["state"] for one in statuses) and "deletionTimestamp" not in pod["metadata"]


def is_ready(pod):
    return is_running(pod) and all(one["ready"] for one in pod["status"]["containerStatuses"])


def wait_ready(cluster, component, n=1):
    return cluster.wait_for(HOME, lambda: len(ready := list(filter(is_ready, parts(cluster, component)))) == n and ready)[0]


def remora(cluster, *words, **options):
    """On the machine's cache node."""
    result = nodes.run(*words, socket_path=f"{cluster.directory}/lib/remora-csi/remora.csi/run/remora.sock", **options)
    assert result.returncode == 0, result.stderr
    return result.stdout.decode()


def call(cluster, method):
    with nodes.Api(f"{cluster.directory}/lib/remora-csi/remora.csi/run/remora.sock") as api:
        return api.call(method)


def voter_disk(cluster, i):
    os.mkdir(path := f"{cluster.directory}/disk-{i}")
    os.chown(path, 7410, 7410)
    return {"apiVersion": "v1", "kind": "PersistentVolume", "metadata": {"name": f"disk-{i}"},
            "spec": {"accessModes": ["ReadWriteOnce"], "capacity": {"storage": "1Gi"}, "hostPath": {"path": path}}}


@contextlib.contextmanager
def installed(engine, directory, source, *values, images=()):
    """A new cluster with the chart at `source`."""
    subprocess.run(["tar", "-cf", directory / "image.tar", "-C", os.path.dirname(shutil.which("csi-provisioner")), "csi-provisioner"], check=True)
    engine("import", "--change", 'ENTRYPOINT ["/csi-provisioner"]', directory / "image.tar", PROVISIONER)
    with kube.cluster(engine, [IMAGE, PROVISIONER, *images]) as one:
        one.ctr("images", "tag", IMAGE, CURRENT, NEXT)
        one.apply(HOME, *(voter_disk(one, i) for i in range(3)))
        one.run("helm", "install", "remora", source, *VALUES, *values)
        for component, n in ("voter", 3), ("mountd", 1), ("cache", 1), ("csi", 1), ("provisioner", 1):
            wait_ready(one, component, n)
        for volume in "data", "weights":
            remora(one, "volume", "create", volume)
        yield one


class Namespace:
    def __init__(self, cluster, name):
        self.cluster, self.name = cluster, name
        cluster.request("POST", "/api/v1/namespaces", {"metadata": {"name": name, "labels": {"pod-security.kubernetes.io/enforce": "restricted"}}})
        self.wait_for(lambda: cluster.items(name, "serviceaccounts"))

    def wait_for(self, condition):
        return self.cluster.wait_for(self.name, condition)

    def wait_event(self, text):
        self.wait_for(lambda: text in self.cluster.events(self.name))

    def pods(self):
        return {pod["metadata"]["name"]: pod for pod in self.cluster.items(self.name, "pods")}

    def logs(self, pod):
        return self.cluster.logs(self.name, pod)

    def start(self, name, script, *volumes, mount=None, image=CURRENT, **security):
        """The volumes are at /0, /1 and so on."""
        spec = example("claim-training.yaml", script)[-1]["spec"]["template"]["spec"]
        spec.update(restartPolicy="Never", volumes=[{"name": f"v{i}", **volume} for i, volume in enumerate(volumes)])
        spec["securityContext"].update(security)
        spec["containers"][0]["image"] = image
        spec["containers"][0]["volumeMounts"] = [{"name": f"v{i}", "mountPath": f"/{i}", **(mount or {})} for i in range(len(volumes))]
        self.cluster.request("POST", f"/api/v1/namespaces/{self.name}/pods", {"metadata": {"name": name}, "spec": spec})

    def output(self, name):
        self.wait_for(lambda: self.pods()[name]["status"]["phase"] in ("Succeeded", "Failed"))
        assert self.pods()[name]["status"]["phase"] == "Succeeded", self.logs(name)
        return self.logs(name)

    def delete(self, path):
        self.cluster.request("DELETE", f"/api/v1/namespaces/{self.name}/{path}")

    def end(self):
        """Deletes all pods, which must leave nothing behind."""
        self.delete("pods")
        self.wait_for(lambda: not self.pods())
        self.wait_for(lambda: " fuse.remora " not in self.cluster.run("cat", "/proc/self/mounts"))
        self.wait_for(lambda: not call(self.cluster, "view.list")["views"])


def example(name, script=None):
    """The objects of an example. Its own program, which is not in the image, is replaced with the script."""
    with open(os.path.join(TOP, "docs/examples/containers/kubernetes", name), encoding="utf-8") as file:
        objects = list(yaml.safe_load_all(file))
    objects[-1]["spec"]["template"]["spec"]["containers"][0].update(image=CURRENT, command=["sh", "-ec", script])
    return objects


def inline(secret=None, read_only=False, **attributes):
    return {"csi": {"driver": "remora.csi", "readOnly": read_only, "volumeAttributes": attributes, "nodePublishSecretRef": secret and {"name": secret}}}


def claim(cluster, namespace, mode, **parameters):
    wanted = example("claim-training.yaml")[0]
    if parameters:
        cluster.request("POST", "/apis/storage.k8s.io/v1/storageclasses", {"metadata": {"name": namespace}, "provisioner": "remora.csi", "parameters": parameters})
        wanted["spec"]["storageClassName"] = namespace
    wanted["spec"]["accessModes"] = [mode]
    cluster.request("POST", f"/api/v1/namespaces/{namespace}/persistentvolumeclaims", wanted)
    bound = cluster.wait_for(namespace, lambda: cluster.items(namespace, "persistentvolumeclaims")[0]["spec"].get("volumeName"))
    return {"persistentVolumeClaim": {"claimName": "runs"}}, bound
