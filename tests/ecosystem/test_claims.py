"""The chart's CSI driver in a real cluster, after one `helm install`. All workloads run in namespaces that enforce the level `restricted`."""
import base64
import contextlib
import http.client
import os
import shutil
import signal
import subprocess

import chart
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
WAIT = "trap exit TERM; sleep infinity & wait"

pytestmark = pytest.mark.skipif(not kube.is_available() or not shutil.which("csi-provisioner"),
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


@pytest.fixture(scope="module")
def cluster(engine, tmp_path_factory):
    with installed(engine, tmp_path_factory.mktemp("provisioner"), chart.CHART) as one:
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


def cluster_key(cluster):
    return base64.b64decode(cluster.request("GET", f"/api/v1/namespaces/{HOME}/secrets/remora-key")["data"]["cluster.key"])


def test_the_ranks_of_a_job_share_a_claim_and_a_later_pod_reads_it(cluster):
    space = Namespace(cluster, "training")
    ranks = """until getent hosts train-0.train; do sleep 1; done
               echo $JOB_COMPLETION_INDEX > /runs/tmp-$JOB_COMPLETION_INDEX; mv /runs/tmp-$JOB_COMPLETION_INDEX /runs/rank-$JOB_COMPLETION_INDEX
               until cat /runs/rank-0 /runs/rank-1; do sleep 1; done"""
    cluster.apply(space.name, *example("claim-training.yaml", ranks))
    space.wait_for(lambda: cluster.request("GET", "/apis/batch/v1/namespaces/training/jobs/train")["status"].get("succeeded") == 2)
    space.start("reader", f"cat /0/rank-*; {WAIT}", {"persistentVolumeClaim": {"claimName": "runs"}}, runAsUser=2000)
    space.wait_for(lambda: space.logs("reader") == "0\n1\n")
    space.wait_for(lambda: 'kubelet_volume_stats_used_bytes{namespace="training",persistentvolumeclaim="runs"} 4\n'
                   in cluster.request("GET", "/api/v1/nodes/here/proxy/metrics"))
    volume = cluster.items(space.name, "persistentvolumeclaims")[0]["spec"]["volumeName"]
    assert volume in remora(cluster, "volume", "list")
    cluster.request("DELETE", "/apis/batch/v1/namespaces/training/jobs/train?propagationPolicy=Background")
    space.end()
    space.delete("persistentvolumeclaims/runs")
    space.wait_for(lambda: volume not in remora(cluster, "volume", "list"))


def test_the_nodes_have_the_zone_of_their_machine(cluster):
    zones = {one["name"]: one["zone"] for one in call(cluster, "cluster.members")["members"]}
    assert {zones[name] for name in ("here", "remora-0", "remora-1", "remora-2")} == {kube.ZONE}


def test_servers_follow_a_tag(cluster):
    def deploy(text):
        remora(cluster, "put", "-f", "weights", "-", "/model", input=text.encode())
        remora(cluster, "tag", "weights", "production", "--force")

    space = Namespace(cluster, "serving")
    deploy("first\n")
    cluster.apply(space.name, *example("claim-serving.yaml", "trap exit TERM; while :; do cat /model/model; sleep 1; done"))
    space.wait_for(lambda: [space.logs(pod)[:6] for pod in space.pods()] == ["first\n"] * 2)
    deploy("second\n")
    space.wait_for(lambda: [space.logs(pod)[-7:] for pod in space.pods()] == ["second\n"] * 2)
    cluster.request("DELETE", "/apis/apps/v1/namespaces/serving/deployments/server?propagationPolicy=Background")
    space.end()


def test_inline_volumes_are_authorized_and_errors_become_events(cluster, tmp_path):
    space = Namespace(cluster, "inline")
    remora(cluster, "volume", "create", "private")
    (tmp_path / "cluster.key").write_bytes(cluster_key(cluster))
    (tmp_path / "cluster.key").chmod(0o600)
    nodes.run("keygen", str(tmp_path / "team.key"), "--from", str(tmp_path / "cluster.key"), "--role=cache", "--volume=private", check=True)
    cluster.request("POST", "/api/v1/namespaces/inline/secrets", {"metadata": {"name": "team"}, "stringData": {"cluster.key": (tmp_path / "team.key").read_text()}})
    remora(cluster, "put", "data", "-", "/owned", input=b"")
    spoofed = {"csi.storage.k8s.io/ephemeral": "false", "csi.storage.k8s.io/pod.namespace": "crowd"}
    space.start("denied", "true", inline(volume="private", **spoofed), inline(volume="weights"), inline(volume="data", folow="warm"))
    space.start("allowed", "echo x > /0/f; stat -c %g /1/owned", inline("team", volume="private", uid="1000"), inline(volume="data"), fsGroup=3000)
    for text in "the namespace inline may not mount the volume private", "may only read the volume weights", 'the attribute "folow" is unknown':
        space.wait_event(text)
    assert space.output("allowed") == "3000\n"
    space.end()
    assert remora(cluster, "cat", "private", "/f") == "x\n"
    assert yaml.safe_load(remora(cluster, "stat", "data", "/owned", "--json"))["gid"] != 3000  # fsGroup has changed no file.


def test_a_pod_ends_after_a_reload_has_deleted_its_sub_path(cluster):
    space = Namespace(cluster, "subpath")
    volume, name = claim(cluster, space.name, "ReadWriteOnce", shared="false")
    remora(cluster, "put", name, "-", "/part/f", input=b"here\n")
    space.start("reader", f"cat /0/f; while test -e /0/f; do sleep 1; done; echo gone; {WAIT}", volume, mount={"subPath": "part"})
    space.wait_for(lambda: space.logs("reader") == "here\n")
    remora(cluster, "rm", "-r", name, "/part")
    remora(cluster, "reload", name)
    space.wait_for(lambda: space.logs("reader") == "here\ngone\n")
    space.end()


def test_a_pod_stays_until_its_changes_are_committed(cluster):
    def stranded():
        with contextlib.closing(http.client.HTTPConnection(parts(cluster, "cache")[0]["status"]["podIP"], 7414)) as connection:
            connection.request("GET", "/metrics")
            return b"\nremora_unmounted_uncommitted_views 1\n" in connection.getresponse().read()

    space = Namespace(cluster, "quorum")
    volume, name = claim(cluster, space.name, "ReadWriteOnce", shared="false")
    space.start("writer", "trap 'echo last > /0/f; exit' TERM; echo ready; sleep infinity & wait", volume)
    space.wait_for(lambda: space.logs("writer") == "ready\n")
    majority = parts(cluster, "voter")[:2]
    try:
        for voter in majority:
            cluster.signal(voter, signal.SIGSTOP)
        space.delete("pods/writer")
        space.wait_for(lambda: "are not committed, and exist only on here" in cluster.logs(HOME, parts(cluster, "csi")[0]["metadata"]["name"]))
        assert stranded() and "writer" in space.pods()
    finally:
        for voter in majority:
            cluster.signal(voter, signal.SIGCONT)
    space.end()
    assert (remora(cluster, "cat", name, "/f"), stranded()) == ("last\n", False)


def test_a_pod_that_starts_before_the_driver_waits_for_it(cluster):
    def place_driver(label):
        cluster.request("PATCH", f"/apis/apps/v1/namespaces/{HOME}/daemonsets/remora-csi", {"spec": {"template": {"spec": {"nodeSelector": {"absent": label}}}}})

    space = Namespace(cluster, "early")
    volume, _ = claim(cluster, space.name, "ReadWriteOnce")
    place_driver("true")
    space.wait_for(lambda: not parts(cluster, "csi"))
    space.start("early", "cat /sys/class/bdi/$(stat -c %Hd:%Ld /0)/read_ahead_kb", volume)
    space.wait_event("not found in the list of registered CSI drivers")
    place_driver(None)
    assert space.output("early") == "1024\n"  # as the helper sets it for a mount
    space.end()


def test_a_hundred_mounts_fit_into_the_memory_limits(cluster):
    def containers():
        return [one["containerID"] for component in ("cache", "csi") for one in parts(cluster, component)[0]["status"]["containerStatuses"]]

    space, before = Namespace(cluster, "crowd"), containers()
    space.start("crowd", "for i in $(seq 0 99); do head -c 1M /dev/urandom > /$i/crowd-$i; done", *[inline(volume="data", uid="1000", gid=str(i)) for i in range(100)])
    space.output("crowd")
    space.end()
    assert remora(cluster, "ls", "data").count("crowd-") == 100
    assert containers() == before


@pytest.mark.skipif(tuple(map(int, os.uname().release.split(".")[:2])) < (6, 9), reason="needs Linux 6.9")
def test_a_pod_sees_no_error_while_the_parts_are_killed_and_upgraded(cluster):
    def wait_for_progress():
        before = len(space.wait_for(lambda: space.logs("writer")))
        space.wait_for(lambda: len(space.logs("writer")) > before + 10)

    def replace(component, act):
        """The next part may stop only when the helper holds the mounts again."""
        old = wait_ready(cluster, component)
        act(old)
        space.wait_for(lambda: wait_ready(cluster, component)["status"]["containerStatuses"][0]["containerID"] != old["status"]["containerStatuses"][0]["containerID"])
        space.wait_for(lambda: "/fuse\n" in cluster.run("sh", "-c", "ls -l /proc/$(pidof remora-mountd)/fd"))
        wait_for_progress()

    space, key = Namespace(cluster, "restarts"), cluster_key(cluster)
    volume, name = claim(cluster, space.name, "ReadWriteOnce")
    space.start("writer", "exec 3>/0/log; trap 'echo end >&3; exit' TERM; for i in $(seq 99999); do echo $i >&3; echo $i; sleep 0.2; done", volume)
    wait_for_progress()
    for component in "csi", "cache", "mountd":
        replace(component, lambda pod: cluster.signal(pod, signal.SIGKILL))
    replace("cache", lambda _: cluster.run("helm", "upgrade", "remora", chart.CHART, *VALUES, f"--set=image={NEXT}"))
    assert parts(cluster, "mountd")[0]["spec"]["containers"][0]["image"] == CURRENT
    replace("mountd", lambda pod: cluster.request("DELETE", f"/api/v1/namespaces/{HOME}/pods/{pod['metadata']['name']}"))
    space.wait_for(lambda: {pod["spec"]["containers"][-1]["image"] for pod in cluster.items(HOME, "pods")} == {NEXT})
    wait_for_progress()
    space.end()
    space.start("reader", "cat /0/log", volume)
    *numbers, last = space.output("reader").split()
    assert (numbers, last, cluster_key(cluster)) == ([str(i + 1) for i in range(len(numbers))], "end", key)
    space.end()
