"""A Kubernetes cluster in one sandbox: etcd, the API server, the controllers, the scheduler and a kubelet."""
import contextlib
import http.client
import json
import os
import shutil
import signal
import socket
import ssl
import struct
import subprocess
import time
import urllib.parse

import kubelet
import nodes
import yaml
from sandbox import API, DNS, MACHINE, WAIT_S, Sandbox, namespaces

ZONE = "north-1a"
PROGRAMS = ("dbus-daemon", "etcd", "kube-apiserver", "kube-controller-manager", "kube-scheduler", "kubelet", "containerd", "podman", "helm", "/usr/lib/cni/bridge")
CONTROLLERS = ("daemonset,deployment,replicaset,statefulset,job,endpoint,garbagecollector,serviceaccount,root-ca-cert-publisher,"
               "persistentvolume-binder,pvc-protection,pv-protection,resourcequota")
NETWORK = {"cniVersion": "0.4.0", "name": "pods", "type": "bridge", "isDefaultGateway": True, "ipam": {"type": "host-local", "subnet": "10.88.0.0/16"}}


def is_available():
    return os.geteuid() == 0 and os.path.exists("/dev/fuse") and all(map(shutil.which, PROGRAMS))


class Cluster(Sandbox):
    def __init__(self, directory, holder):
        super().__init__(directory, holder)
        self.context = ssl.create_default_context()
        self.context.check_hostname, self.context.verify_mode = False, ssl.CERT_NONE  # It has made its certificate itself.
        self.environment["KUBECONFIG"] = f"{directory}/config"
        self.environment["DBUS_SYSTEM_BUS_ADDRESS"] = f"unix:path={directory}/bus"
        self.logind = self.kubelet = None

    def boot(self):
        program = os.path.join(os.path.dirname(os.path.abspath(__file__)), "logind.py")
        self.logind = subprocess.Popen(self.inside("/usr/bin/python3", program, self.environment["DBUS_SYSTEM_BUS_ADDRESS"]), stdout=subprocess.PIPE)
        assert self.logind.stdout.readline() == b"ready\n"
        self.kubelet = self.start("kubelet", f"--kubeconfig={self.directory}/config", f"--config={self.directory}/kubelet.yaml", "--hostname-override=here",
                                  f"--node-ip={MACHINE}", f"--node-labels=topology.kubernetes.io/zone={ZONE}")

    def shut_down(self):
        """The kubelet stops its pods as it does before a power-off. The control plane keeps running."""
        for nsenter, number in (self.logind, signal.SIGUSR1), (self.kubelet, signal.SIGKILL):
            os.kill(int(subprocess.check_output(["ps", "-o", "pid=", "--ppid", str(nsenter.pid)])), number)
            nsenter.wait(WAIT_S)

    def request(self, method, path, body=None):
        with contextlib.closing(http.client.HTTPSConnection(API, context=self.context, timeout=60)) as connection:
            kind = "application/merge-patch+json" if method == "PATCH" else "application/json"
            connection.request(method, path, body and json.dumps(body), {"Authorization": "Bearer token", "Content-Type": kind})
            response = connection.getresponse()
            text = response.read().decode()
        assert response.status < 300, text
        return json.loads(text) if response.getheader("Content-Type") == "application/json" else text

    def apply(self, namespace, *objects):
        self.run("kubectl", "create", "--namespace", namespace, "-f", "-", input=yaml.safe_dump_all(objects))

    def items(self, namespace, kind, selector=""):
        return self.request("GET", f"/api/v1/namespaces/{namespace}/{kind}?labelSelector={urllib.parse.quote(selector)}")["items"]

    def events(self, namespace):
        return "\n".join(f"{one['involvedObject']['name']}: {one['message']}" for one in self.items(namespace, "events"))

    def logs(self, namespace, name):
        return self.request("GET", f"/api/v1/namespaces/{namespace}/pods/{name}/log")

    def wait_for(self, namespace, condition):
        """It asks less often than nodes.wait_for, because each request costs the API server CPU time."""
        def ask():
            time.sleep(0.5)
            return condition()

        return nodes.wait_for(lambda: self.events(namespace)[-6000:], ask, WAIT_S)

    def signal(self, pod, number):
        """To the pod's first container."""
        self.ctr("tasks", "kill", f"--signal={int(number)}", pod["status"]["containerStatuses"][0]["containerID"].removeprefix("containerd://"))

    def resolve(self, name):
        """The addresses of [HOST.]SERVICE.NAMESPACE.svc.cluster.local."""
        *labels, namespace = name.removesuffix(".svc.cluster.local").split(".")
        with contextlib.suppress(AssertionError, IndexError, OSError):
            subsets = self.request("GET", f"/api/v1/namespaces/{namespace}/endpoints/{labels[-1]}").get("subsets", [])
            return [one["ip"] for subset in subsets for one in subset.get("addresses", []) if labels[:-1] in ([], [one.get("hostname")])]
        return []

    def serve_dns(self, stop):
        with socket.socket(type=socket.SOCK_DGRAM) as server:
            server.bind((DNS, 53))
            server.settimeout(0.5)
            while not stop.is_set():
                with contextlib.suppress(TimeoutError):
                    query, client = server.recvfrom(512)
                    server.sendto(self.answer_dns(query), client)

    def answer_dns(self, query):
        labels, at = [], 12
        while query[at] > 0:
            labels.append(query[at + 1 : at + 1 + query[at]].decode())
            at += 1 + query[at]
        is_wanted = query[at + 1 : at + 3] == b"\0\1" and labels[-3:] == ["svc", "cluster", "local"] and labels.count("svc") == 1
        addresses = self.resolve(".".join(labels)) if is_wanted else []
        records = b"".join(struct.pack(">HHHIH", 0xC00C, 1, 1, 0, 4) + socket.inet_aton(address) for address in addresses)
        return query[:2] + struct.pack(">5H", 0x8580, 1, len(addresses), 0, 0) + query[12 : at + 5] + records


def write_settings(sandbox):
    directory = sandbox.directory
    machine = kubelet.kubelet_settings(directory)
    machine.update(clusterDNS=[DNS], clusterDomain="cluster.local", syncFrequency="10s",
                   volumeStatsAggPeriod="10s", crashLoopBackOff={"maxContainerRestartPeriod": "2s"},
                   featureGates={"KubeletCrashLoopBackOffMax": True},
                   shutdownGracePeriod="90s", shutdownGracePeriodCriticalPods="30s")
    client = {"apiVersion": "v1", "kind": "Config", "current-context": "test", "users": [{"name": "test", "user": {"token": "token"}}],
              "clusters": [{"name": "test", "cluster": {"server": f"https://{API}", "insecure-skip-tls-verify": True}}],
              "contexts": [{"name": "test", "context": {"cluster": "test", "user": "test"}}]}

    sandbox.write("kubelet.yaml", yaml.safe_dump(machine))
    sandbox.write("config", yaml.safe_dump(client))
    sandbox.write("tokens", "token,admin,1,system:masters\n")
    sandbox.write("network/pods.conf", json.dumps(NETWORK))
    subprocess.run(["openssl", "genrsa", "-out", f"{directory}/key", "2048"], check=True, stderr=subprocess.DEVNULL)


@contextlib.contextmanager
def cluster(podman, images):
    """podman has the images."""
    with namespaces() as (directory, holder), contextlib.ExitStack() as stack:
        one = Cluster(directory, holder)
        write_settings(one)

        start = one.start
        start("dbus-daemon", "--session", f"--address={one.environment['DBUS_SYSTEM_BUS_ADDRESS']}")
        start("etcd", f"--data-dir={directory}/etcd", "--unsafe-no-fsync", "--heartbeat-interval=500", "--election-timeout=2500")
        start("kube-apiserver", "--etcd-servers=http://127.0.0.1:2379", f"--bind-address={API}", "--secure-port=443", f"--advertise-address={MACHINE}",
              "--endpoint-reconciler-type=none", f"--cert-dir={directory}/certificates", f"--token-auth-file={directory}/tokens",
              "--service-account-issuer=https://localhost", f"--service-account-key-file={directory}/key", "--authorization-mode=RBAC",
              f"--service-account-signing-key-file={directory}/key", "--service-cluster-ip-range=10.96.0.0/16", "--allow-privileged",
              "--kubelet-preferred-address-types=InternalIP", "--disable-admission-plugins=TaintNodesByCondition")
        one.start_containerd(podman, images)
        nodes.wait_for("the API server is not ready", lambda: one.request("GET", "/readyz") == "ok", WAIT_S)
        client = f"--kubeconfig={directory}/config"
        start("kube-controller-manager", client, "--secure-port=0", "--leader-elect=false", f"--controllers={CONTROLLERS}",
              f"--root-ca-file={directory}/certificates/apiserver.crt")
        start("kube-scheduler", client, "--secure-port=0", "--leader-elect=false")
        one.boot()
        stack.enter_context(nodes.Threads(one.serve_dns))
        one.wait_for("default", lambda: one.request("GET", "/apis/storage.k8s.io/v1/csinodes/here") and one.items("default", "serviceaccounts"))
        yield one
