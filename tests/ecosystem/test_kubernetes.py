"""The manifests in docs/examples/containers/kubernetes and the Helm chart, as a Kubernetes API server reads them."""
import glob
import json
import os
import re
import shutil
import subprocess

import chart
import hook_runner
import nodes
import pytest
import yaml

MANIFESTS = sorted(glob.glob(os.path.join(os.path.dirname(os.path.abspath(__file__)), "../../docs/examples/containers/kubernetes/*.yaml")))
MANIFESTS = [path for path in MANIFESTS if not path.endswith(".patch.yaml")]
EVERYTHING = ("bucket.url=s3://b/p,bucket.region=r,bucket.endpoint=http://s3,bucket.secret=s,encryption.secret=disk,hub.enabled=true,metrics.enabled=true,"
              "voters.replicas=5,voters.storageClass=fast,voters.settings.capacity=90G,mountd.users={1000000},imagePullSecrets[0].name=s")

pytestmark = pytest.mark.skipif(not shutil.which("kube-apiserver"), reason="needs kube-apiserver, etcd and kubectl")


@pytest.fixture(scope="module")
def kubectl():
    """Speaks to a server of its own, which has no machines: what it accepts is looked at, and never runs."""
    with nodes.scratch() as directory, pytest.MonkeyPatch.context() as patch:
        etcd, peers, api = (f"127.0.0.1:{port}" for port in nodes.free_ports(3))
        key = f"{directory}/key"
        subprocess.run(["openssl", "genrsa", "-out", key, "2048"], check=True, stderr=subprocess.DEVNULL)
        with open(f"{directory}/tokens", "w") as tokens:
            tokens.write("token,admin,1,system:masters\n")
        commands = [
            ["etcd", "--data-dir", f"{directory}/etcd", "--listen-client-urls", f"http://{etcd}", "--advertise-client-urls", f"http://{etcd}",
             "--listen-peer-urls", f"http://{peers}", "--initial-advertise-peer-urls", f"http://{peers}", "--initial-cluster", f"default=http://{peers}"],
            ["kube-apiserver", "--etcd-servers", f"http://{etcd}", "--bind-address=127.0.0.1", f"--secure-port={api.rpartition(':')[2]}",
             "--advertise-address=127.0.0.1", "--endpoint-reconciler-type=none", "--cert-dir", f"{directory}/certificates", "--token-auth-file",
             f"{directory}/tokens", "--service-account-issuer=https://localhost", "--service-account-key-file", key, "--service-account-signing-key-file",
             key, "--authorization-mode=RBAC", "--service-cluster-ip-range=10.96.0.0/16", "--allow-privileged",
             "--disable-admission-plugins=ServiceAccount"],
        ]
        with open(f"{directory}/config", "w") as config:
            yaml.safe_dump({"apiVersion": "v1", "kind": "Config", "current-context": "test",
                            "clusters": [{"name": "test", "cluster": {"server": f"https://{api}", "insecure-skip-tls-verify": True}}],
                            "users": [{"name": "test", "user": {"token": "token"}}],
                            "contexts": [{"name": "test", "context": {"cluster": "test", "user": "test"}}]}, config)
        patch.setenv("KUBECONFIG", config.name)
        patch.setenv("KUBECACHEDIR", f"{directory}/cache")

        def run(*words, **options):
            return subprocess.run(["kubectl", *words], stdout=subprocess.PIPE, stderr=subprocess.STDOUT, text=True, check=False, **options)

        with open(f"{directory}/log", "w+") as log:
            servers = [subprocess.Popen(command, stdout=log, stderr=log) for command in commands]
            try:
                nodes.wait_for(lambda: open(log.name).read()[-4000:], lambda: run("get", "--raw", "/readyz").stdout == "ok")
                assert run("create", "namespace", "serving").returncode == 0  # for claim-serving.yaml
                yield run
            finally:
                for server in reversed(servers):
                    server.terminate()
                    server.wait()


@pytest.fixture
def hooks(kubectl):
    """Helm waits for the Job that derives the credentials."""
    server = kubectl("config", "view", "-o", "jsonpath={.clusters[0].cluster.server}").stdout
    with hook_runner.running(server, f"{os.path.dirname(os.environ['KUBECONFIG'])}/certificates/apiserver.crt"):
        yield


def apply(kubectl, *words, **options):
    return kubectl("apply", "--dry-run=server", "--validate=strict", "-f", *words, **options)


@pytest.mark.parametrize("path", MANIFESTS, ids=os.path.basename)
def test_manifest(kubectl, path):
    done = apply(kubectl, path)
    assert done.returncode == 0, done.stdout


def test_a_misspelt_field_is_found(kubectl):
    with open(next(path for path in MANIFESTS if path.endswith("founders.yaml")), encoding="utf-8") as manifest:
        done = apply(kubectl, "-", input=manifest.read().replace("serviceName:", "servceName:"))
    assert done.returncode != 0
    assert "servceName" in done.stdout


@pytest.mark.parametrize("part", ["voters", "csi", "sidecar"])
def test_a_misspelt_setting_is_found(part, capfd):
    chart.render(f"{part}.settings.free-space=2G")
    with pytest.raises(subprocess.CalledProcessError):
        chart.render(f"{part}.settings.free-spcae=2G")
    assert "free-spcae" in capfd.readouterr().err


@pytest.mark.parametrize("values", [EVERYTHING, "voters.replicas=1,voters.topologyKey=,mountd.enabled=false", "voters.enabled=false"],
                         ids=["everything", "trial", "helper"])
def test_the_chart(kubectl, values):
    text = yaml.safe_dump_all(chart.render(values).values())
    done = apply(kubectl, "-", input=text)
    assert done.returncode == 0, done.stdout
    assert set(re.findall(r"REMORA_\w+", text)) <= set(re.findall(r"REMORA_\w+", nodes.run("node", "--help").stdout.decode()))


@pytest.mark.parametrize("value", ["image=", "voters.replicas=2", "sidecar.user=0", "hub.enable=true", "bucket.url=b",
                                   "csi.cacheSize=lots", "csi.storageClass.parameters.volume=x", "azureWorkloadIdentity=true"])
def test_the_chart_rejects_wrong_values(value):
    with pytest.raises(subprocess.CalledProcessError):
        chart.render(value)


def test_a_release_without_the_helper_stays_in_its_namespace_unless_it_asks_for_the_driver():
    hook = {f"{kind} for credentials" for kind in ("ServiceAccount", "Role", "RoleBinding", "Job")}
    assert set(chart.render("mountd.enabled=false")) == {"Service", "PodDisruptionBudget", "StatefulSet", "ConfigMap", "Job", *hook}
    assert "CSIDriver" in chart.render("mountd.enabled=false,csi.enabled=true")


@pytest.mark.parametrize("name", ["DaemonSet", "remora-cache", "remora-csi"])
def test_the_parts_of_a_machine_outlive_its_workloads(name):
    pod = chart.render("metrics.enabled=true")[name]["spec"]["template"]
    assert (pod["spec"]["priorityClassName"], pod["spec"]["tolerations"]) == ("system-node-critical", [{"operator": "Exists"}])
    assert pod["metadata"]["annotations"]["cluster-autoscaler.kubernetes.io/enable-ds-eviction"] == "false"
    assert chart.render("mountd.priorityClass=mine")[name]["spec"]["template"]["spec"]["priorityClassName"] == "mine"


@pytest.mark.parametrize("value, account", [("bucket.url=", "remora-node"), ("bucket.url=s3://b/p", "default"), ("voters.serviceAccount=mine", "mine")])
def test_the_voters_read_their_zone_with_the_account_that_has_their_bucket(value, account):
    objects = chart.render(value)
    assert objects["StatefulSet"]["spec"]["template"]["spec"]["serviceAccountName"] == account
    assert {one["name"] for one in objects["ClusterRoleBinding for zones"]["subjects"]} == {"remora-node", account}


@pytest.mark.parametrize("values, accounts, labels", [
    ("azureWorkloadIdentity=true", ["voter", "remora-node"], ["true", None]),
    ("azureWorkloadIdentity=true,csi.serviceAccount=cache", ["voter", "cache"], ["true", "true"]),
    ("csi.serviceAccount=cache", ["voter", "cache"], [None, None])])
def test_only_the_nodes_with_an_account_get_a_workload_identity(values, accounts, labels):
    objects = chart.render("voters.serviceAccount=voter", values)
    pods = [objects[name]["spec"]["template"] for name in ("StatefulSet", "remora-cache")]
    assert [pod["spec"]["serviceAccountName"] for pod in pods] == accounts
    assert [pod["metadata"]["labels"].get("azure.workload.identity/use") for pod in pods] == labels
    assert objects["StatefulSet"]["spec"]["selector"]["matchLabels"].items() <= pods[0]["metadata"]["labels"].items()
    assert {one["name"] for one in objects["ClusterRoleBinding for zones"]["subjects"]} == {"remora-node", *accounts}


def test_the_voters_mount_their_roots_without_changing_them():
    pod = chart.render("voters.originRoots./models.persistentVolumeClaim.claimName=lustre")["StatefulSet"]["spec"]["template"]["spec"]
    assert {"name": "origin-0", "persistentVolumeClaim": {"claimName": "lustre", "readOnly": True}} in pod["volumes"]
    assert {"name": "origin-0", "mountPath": "/models", "readOnly": True} in pod["containers"][0]["volumeMounts"]
    assert {"name": "REMORA_ORIGIN_ROOTS", "value": "/models"} in pod["containers"][0]["env"]


def test_the_driver_of_a_remote_cluster_needs_only_its_own_secret():
    text = yaml.safe_dump_all(chart.render("voters.enabled=false,csi.join=tcp://far:7410,csi.keySecret=mine,sidecar.keySecret=mine").values())
    assert set(re.findall(r"secretName: (\w\S*)", text)) == {"mine"}


def test_only_the_helpers_socket_exceeds_the_restricted_level(kubectl):
    def warnings(workload):
        done = apply(kubectl, "-", "--namespace=restricted", input=yaml.safe_dump(workload))
        assert done.returncode == 0, done.stdout
        return re.findall(r'"restricted:latest": (.*)', done.stdout)

    kubectl("create", "namespace", "restricted")
    kubectl("label", "namespace", "restricted", "pod-security.kubernetes.io/warn=restricted")
    assert warnings(chart.render()["StatefulSet"]) == warnings(chart.render("sidecar.mounts=null")["Job"]) == []
    assert warnings(chart.render()["Job for credentials"]) == []
    assert warnings(chart.render()["Job"]) == ['restricted volume types (volume "remora-mountd" uses restricted volume type "hostPath")']


def test_the_commands_of_the_guide(kubectl, hooks, tmp_path):
    def shell(script):
        return subprocess.run(["bash", "-eo", "pipefail", "-c", script], cwd=tmp_path, capture_output=True, text=True, check=False,
                              env={**os.environ, "PATH": f"{os.path.dirname(nodes.REMORA)}:{os.environ['PATH']}"})

    shutil.copytree(chart.CHART, tmp_path / "node/helm")
    (tmp_path / "values.yaml").write_text(chart.guide("yaml"))
    (tmp_path / "job.yaml").write_text(chart.JOB)
    upgrade = "helm upgrade remora node/helm -f values.yaml --set "
    done = shell(chart.guide("sh") + upgrade + "metrics.enabled=true")
    assert done.returncode == 0, done.stderr
    assert "runs:/volumes/runs" in kubectl("get", "job/job", "-o", "yaml").stdout
    assert "cannot be changed" in shell(upgrade + "voters.replicas=5").stderr
    assert shell("helm uninstall remora; kubectl delete job/job").returncode == 0


def test_the_key_is_created_once_and_only_in_a_cluster(kubectl, hooks):
    def helm(*words):
        subprocess.run(["helm", *words, "--namespace=keys"], check=True, stdout=subprocess.DEVNULL)

    def keys():
        return hook_runner.read_key("keys", "remora-key")

    assert "Secret" not in chart.render()
    release = ["keyed", chart.CHART, "--set=image=i"]
    with pytest.raises(subprocess.CalledProcessError):  # The hook finds no such Secret.
        helm("install", *release, "--create-namespace", "--set=voters.keySecret=mine")
    helm("uninstall", "keyed")
    assert keys() == b""
    helm("install", *release)
    key = keys()
    helm("upgrade", *release)
    helm("uninstall", "keyed")
    helm("install", *release)
    assert key.startswith(b"remora-cluster-key") and keys() == key


def test_only_the_voters_and_the_hook_mount_the_cluster_key():
    holders = {name for name, one in chart.render(EVERYTHING).items() if re.search(r"secretName: \W?remora-key", yaml.safe_dump(one))}
    assert holders == {"StatefulSet", "Job for credentials"}


def test_the_hook_derives_the_least_that_each_pod_needs(kubectl, hooks, tmp_path):
    def helm(verb, *values):
        subprocess.run(["helm", verb, "least", chart.CHART, "--namespace=least", "--create-namespace", "--set=image=i",
                        *(f"--set={value}" for value in values)], check=True, stdout=subprocess.DEVNULL)

    def credentials(kind):
        """The comments that `remora keygen` has written, and the keys."""
        lines = hook_runner.read_key("least", f"least-{kind}-key").decode().splitlines()
        return [line.removeprefix("# Remora credential: ").removesuffix(". Keep it secret.") for line in lines[::2]], lines[1::2]

    mounts = "sidecar.mounts.runs.volume=runs,sidecar.mounts.model.volume=weights@production,sidecar.mounts.model.options={ro}"
    helm("install", mounts)
    assert [credentials(kind)[0] for kind in ("cache", "provisioner", "sidecar")] == [["cache"], ["cache"], ["cache, volumes weights:ro runs"]]
    assert kubectl("get", "serviceaccount", "least-credentials", "--namespace=least").returncode != 0

    # An upgrade replaces only the credentials whose needs have changed.
    cache = credentials("cache")
    helm("upgrade", mounts, "bucket.url=s3://b/p", "sidecar.volumes={*}")
    assert [credentials("cache"), credentials("provisioner")[0], credentials("sidecar")[0]] == [cache, ["voter"], ["cache"]]

    # During a rotation, the pods get a credential from each key.
    nodes.run("keygen", str(tmp_path / "new.key"), check=True)
    both = hook_runner.read_key("least", "remora-key").decode() + (tmp_path / "new.key").read_text()
    kubectl("patch", "secret", "remora-key", "--namespace=least", "-p", json.dumps({"stringData": {"cluster.key": both}}))
    helm("upgrade")
    assert credentials("cache")[0] == ["cache", "cache"]
    subprocess.run(["helm", "uninstall", "least", "--namespace=least"], check=True, stdout=subprocess.DEVNULL)
