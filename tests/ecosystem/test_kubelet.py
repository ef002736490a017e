"""The pods of docs/examples/containers/kubernetes and of the chart as a kubelet runs them: sidecars, probes, users and volumes are those of the manifests. What
belongs to a cluster is put in their place: its network, its secrets, and the images' registry."""
import contextlib
import glob
import importlib
import os
import shutil
import signal
import sys
import urllib.request

import chart
import kubelet
import nodes
import pytest
from container_examples import read

IMAGE = "localhost/remora:latest"
KEY = 7410  # the group that may read the secret
VOTERS = {"remora-0": "127.0.2.1", "remora-1": "127.0.2.2", "remora-2": "127.0.2.3"}

pytestmark = pytest.mark.skipif(os.geteuid() != 0 or not all(map(shutil.which, ("kubelet", "containerd", "podman"))),
                                reason="needs root, kubelet, containerd and podman")


@pytest.fixture(scope="module")
def machine(engine):
    with kubelet.kubelet(engine, [IMAGE]) as one:
        yield one


@pytest.fixture
def founder(machine):
    """What the pods find by the name of a service. It runs in the machine's network."""
    with nodes.Cluster(1) as cluster:
        os.chmod(cluster.directory, 0o755)
        secret = os.path.join(cluster.directory, "secret")
        os.mkdir(secret)
        shutil.copy(cluster.key, f"{secret}/cluster.key")
        os.chmod(f"{secret}/cluster.key", 0o440)
        os.chown(f"{secret}/cluster.key", 0, KEY)
        yield cluster[1]


def pod_of(workload, founder, **commands):
    """commands: what containers run that are a user's own."""
    spec = workload["spec"]["template"]["spec"]
    spec["hostNetwork"] = True
    port = nodes.free_ports(1)[0]
    ours = {"REMORA_LISTEN": f"tcp://127.0.0.1:{port}", "REMORA_ADVERTISE": f"tcp://127.0.0.1:{port}", "REMORA_JOIN": founder.endpoint}
    for container in [*spec.get("initContainers", []), *spec["containers"]]:
        container.update(image=IMAGE, imagePullPolicy="Never")
        for setting in container.get("env", []):
            if setting["name"] in ours:
                setting["value"] = ours[setting["name"]]
        if container["name"] in commands:
            container.update(command=["sh", "-c", commands[container["name"]]], args=[])
            container.pop("readinessProbe", None)
    for volume in spec["volumes"]:
        if volume.pop("ephemeral", None):  # A claim needs a cluster.
            volume["emptyDir"] = {}
        if "secret" in volume:
            del volume["secret"]
            volume["hostPath"] = {"path": os.path.join(os.path.dirname(founder.data), "secret")}
    return spec


def wait_for_deletion(machine):
    nodes.wait_for("the kubelet cannot delete a pod's volumes", lambda: not glob.glob(f"{machine.directory}/lib/kubelet/pods/*/volumes/*/remora-volumes"))


@pytest.fixture
def helper(machine, founder):
    if not os.path.exists("/dev/fuse"):
        pytest.skip("needs /dev/fuse")
    with machine.run("helper", pod_of(chart.render()["DaemonSet"], founder)):
        nodes.wait_for(tell(machine, "helper"), lambda: "listening" in machine.logs("helper", "mountd"))
        yield
        wait_for_deletion(machine)


def tell(machine, name):
    return lambda: f"{machine.status(name)}"


def test_a_server_begins_once_its_model_is_here(machine, founder):
    founder.cli("volume", "create", "weights")
    serve = "id -u; cat /volumes/weights/$FILE; trap exit TERM; sleep infinity & wait"
    pod = pod_of(read("kubernetes/inference.yaml")[0], founder, server=serve)
    importer = pod["initContainers"][1]
    del importer["envFrom"]  # A secret needs a cluster.
    model, file = (setting["value"] for setting in importer["env"])
    importer["env"] = [*importer["env"], {"name": "HF_ENDPOINT", "value": "http://127.0.0.1:1"}]  # test_pods.py covers the import.
    founder.cli("put", "weights", "-", f"/{model}/{file.removesuffix('.gguf')}/{file}", input=b"a model\n")
    with machine.run("inference", pod):
        nodes.wait_for(tell(machine, "inference"), lambda: machine.logs("inference", "server") == "7410\na model\n")


def test_a_job_works_in_a_mounted_volume_and_ends(machine, founder, helper):
    founder.cli("volume", "create", "runs")
    script = next(iter(read("kubernetes/training.yaml")))["spec"]["template"]["spec"]["containers"][0]["command"][-1]
    train = script.replace("python3 train.py /volumes/runs", "echo weights > /volumes/runs/checkpoint")
    with machine.run("training", pod_of(read("kubernetes/training.yaml")[0], founder, trainer=train)):
        nodes.wait_for(tell(machine, "training"), lambda: machine.status("training")["phase"] == "Succeeded")
    assert founder.cli("cat", "runs", "/checkpoint").stdout == b"weights\n"


def test_an_open_file_survives_restarts_and_is_committed_when_the_pod_is_deleted(machine, founder, helper):
    def lines():
        return machine.logs("job", "trainer").splitlines()

    def wait_for_progress():
        before = len(nodes.wait_for(tell(machine, "job"), lines))
        nodes.wait_for(lambda: f"{lines()[-3:]} {machine.logs('job', 'remora')}", lambda: len(lines()) > before + 3)

    founder.cli("volume", "create", "runs")
    train = "set -e; exec 3>/volumes/runs/log; trap 'echo end >&3; exit' TERM; for i in $(seq 99999); do echo $i >&3; echo $i; sleep 0.2; done"
    job = chart.render("sidecar.settings.background-commit=3600")["Job"]
    with machine.run("job", pod_of(job, founder, trainer=train)):
        wait_for_progress()
        for container in "remora", "trainer":
            with open(f"{machine.process('job', container)}/status", encoding="ascii") as status:
                assert {"Uid:\t7410\t7410\t7410\t7410\n", "CapBnd:\t0000000000000000\n"} <= set(status)
        machine.restart("job", "remora", signal.SIGTERM)
        wait_for_progress()
        machine.restart("helper", "mountd", signal.SIGKILL)
        nodes.wait_for(tell(machine, "helper"), lambda: "holds the mounts again" in machine.logs("job", "remora"))
        machine.restart("job", "remora", signal.SIGKILL)
        wait_for_progress()
    wait_for_deletion(machine)
    *numbers, last = founder.cli("cat", "runs", "/log").stdout.decode().split()
    assert (numbers, last) == ([str(i + 1) for i in range(len(numbers))], "end")


def test_a_voter_of_the_chart_becomes_ready(machine, founder):
    stateful_set = chart.render("voters.replicas=1,zoneLabel=")["StatefulSet"]
    pod = pod_of(stateful_set, founder)
    pod["volumes"].append({"name": "data", "emptyDir": {}})
    settings = {one["name"]: one for one in pod["containers"][0]["env"]}
    settings["REMORA_JOIN"]["value"] = settings["REMORA_ADVERTISE"]["value"]
    with machine.run("voter", pod):
        nodes.wait_for(tell(machine, "voter"), lambda: machine.container("voter", "remora").get("ready"))


def at_address(workload, founder, address, **commands):
    """A pod with a loopback address of its own, which finds the chart's voters by their DNS names."""
    spec = workload["spec"]["template"]["spec"]
    node = spec.get("initContainers", spec["containers"])[0]
    environment = [dict(one, value=one["value"].replace("*:", f"{address}:").replace("$(POD_IP)", address)) if "value" in one else one
                   for one in node["env"]]
    pod = pod_of(workload, founder, **commands)
    node.update(env=[*environment, {"name": "AWS_EC2_METADATA_DISABLED", "value": "true"}], ports=[])
    pod["hostAliases"] = [{"ip": ip, "hostnames": [f"{name}.remora.default.svc", "remora.default.svc"]} for name, ip in VOTERS.items()]
    return pod


def fetch(url):
    with urllib.request.urlopen(url, timeout=120) as response:
        return response.read()


def test_three_voters_and_a_sidecar_use_a_bucket_the_hub_and_metrics(machine, founder, helper, monkeypatch):
    monkeypatch.syspath_prepend(os.path.dirname(nodes.__file__))
    monkeypatch.setitem(sys.modules, "remora", nodes)
    buckets = importlib.import_module("buckets")
    hub_port = nodes.free_ports(1)[0]
    with buckets.Minio() as server, importlib.import_module("hub_server").Hub() as hub, contextlib.ExitStack() as pods:
        hub.publish("owner/model", {"config.json": b"{}"})
        values = ["voters.topologyKey=,zoneLabel=", "metrics.enabled=true", "hub.enabled=true", f"hub.port={hub_port}", f"hub.upstream={hub.url}",
                  "bucket.url=s3://bucket/volumes", f"bucket.region={server.region}", f"bucket.endpoint={server.url}"]
        for name, address in VOTERS.items():
            pod = at_address(chart.render(*values)["StatefulSet"], founder, address)
            pod["volumes"].append({"name": "data", "emptyDir": {}})
            # A secret needs a cluster, and a static pod's name has a suffix.
            given = {"POD_NAME": name, "AWS_ACCESS_KEY_ID": buckets.KEY_ID, "AWS_SECRET_ACCESS_KEY": buckets.SECRET}
            pod["containers"][0]["env"][:1] = [{"name": key, "value": value} for key, value in given.items()]
            pods.enter_context(machine.run(name, pod))
        for name in VOTERS:
            nodes.wait_for(lambda: machine.logs(name, "remora"), lambda: machine.container(name, "remora").get("ready"))

        def on_voter(*words):
            socket = f"{machine.process('remora-0', 'remora')}/root/run/remora/remora.sock"
            result = nodes.run(*words, socket_path=socket)
            assert result.returncode == 0, result.stderr
            return result.stdout

        on_voter("volume", "create", "runs")
        train = "set -e; seq 500000 >/volumes/runs/shard; remora commit /volumes/runs; echo $HF_ENDPOINT; trap exit TERM; sleep infinity & wait"
        pods.enter_context(machine.run("job", at_address(chart.render(*values)["Job"], founder, "127.0.2.4", trainer=train)))
        nodes.wait_for(tell(machine, "job"), lambda: f"http://127.0.0.1:{hub_port}" in machine.logs("job", "trainer"))
        shard = on_voter("cat", "runs", "/shard")
        assert shard.split() == [b"%d" % (i + 1) for i in range(500000)]
        on_voter("volume", "bucket", "runs", "--wait")  # The voters upload a commit of this size in the background.
        assert sum(one["Size"] for one in server.s3.list_objects_v2(Bucket="bucket", Prefix="volumes/")["Contents"]) > len(shard)
        assert fetch(f"http://127.0.0.1:{hub_port}/owner/model/resolve/main/config.json") == b"{}"
        for address in (*VOTERS.values(), "127.0.2.4"):
            assert b"remora_build_info" in fetch(f"http://{address}:7414/metrics")
