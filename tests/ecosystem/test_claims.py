"""The chart's CSI driver in a real cluster, after one `helm install`. All workloads run in namespaces that enforce the level `restricted`."""
import base64
import contextlib
import http.client
import os
import signal

import chart
import kube
import nodes
import pytest
import yaml
from chart_cluster import (CURRENT, HOME, NEXT, VALUES, Namespace, call, claim, example, inline, installed,
                           needs_cluster, parts, remora, wait_ready)

WAIT = "trap exit TERM; sleep infinity & wait"

pytestmark = needs_cluster


@pytest.fixture(scope="module")
def cluster(engine, tmp_path_factory):
    with installed(engine, tmp_path_factory.mktemp("provisioner"), chart.CHART) as one:
        yield one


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
    def has_failed():
        return space.pods()["writer"]["status"]["phase"] == "Failed"

    def wait_for_progress():
        before = len(space.wait_for(lambda: space.logs("writer")))
        space.wait_for(lambda: len(space.logs("writer")) > before + 10 or has_failed())
        assert not has_failed(), space.logs("writer")[-1000:]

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
