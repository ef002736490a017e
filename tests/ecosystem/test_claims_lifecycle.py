"""Claims through the life of a cluster: an upgrade from the previous release, rolling updates, Jobs in a row, and the machine's shutdown.
Each test continues with the cluster that the last one has left."""
import json
import pathlib
import re
import shutil
import subprocess

import chart
import pytest
from chart_cluster import (CURRENT, HOME, IMAGE, VALUES, Namespace, call, claim, example, inline, installed,
                           is_ready, needs_cluster, parts, remora, wait_ready)
from podman import TOP

PREVIOUS_RELEASE = re.findall(r"^LAST_RELEASE=(\w+)", pathlib.Path(TOP, "tests/part.sh").read_text("utf-8"), re.MULTILINE)[0]
PREVIOUS, SQLITE = f"localhost/remora:{PREVIOUS_RELEASE}", "localhost/sqlite:1"
INSERTS = """trap exit TERM
             for i in $(seq 99999); do
                 sqlite3 -cmd '.timeout 60000' /runs/db "create table if not exists t(pod, n); insert into t values('$HOSTNAME', $i)"
                 echo $i; sleep 0.3
             done"""

pytestmark = needs_cluster


@pytest.fixture(scope="module")
def cluster(engine, tmp_path_factory):
    tree = tmp_path_factory.mktemp("previous")
    subprocess.run(["tar", "-x", "-C", tree], input=subprocess.check_output(["git", "archive", PREVIOUS_RELEASE], cwd=TOP), check=True)
    (tree / "sqlite").write_text(f"FROM {IMAGE}\nUSER 0\nRUN apt-get update -q && apt-get install -y -q sqlite3\n")
    for image, file in (PREVIOUS, "docs/examples/containers/Dockerfile"), (SQLITE, "sqlite"):
        if not engine("images", "--quiet", image):
            engine.build(tree / file, image, tree)
    with installed(engine, tree, str(tree / "node/helm"), f"--set=image={PREVIOUS}", images=(PREVIOUS, SQLITE)) as one:
        yield one


class Database(Namespace):
    """A Deployment whose pod keeps adding rows to an SQLite database in a ReadWriteOnce claim."""

    def __init__(self, cluster, name):
        super().__init__(cluster, name)
        self.claim, self.volume = claim(cluster, name, "ReadWriteOnce")
        self.path, self.counts = f"/apis/apps/v1/namespaces/{name}/deployments", {}
        template, labels = example("claim-training.yaml", INSERTS)[-1]["spec"]["template"], {"app": "db"}
        template["metadata"] = {"labels": labels}
        template["spec"].update(restartPolicy="Always")
        template["spec"]["containers"][0].update(image=SQLITE)
        cluster.request("POST", self.path, {"metadata": {"name": "db"}, "spec": {"minReadySeconds": 5, "selector": {"matchLabels": labels}, "template": template}})
        self.wait_for_rows()

    def wait_for_rows(self):
        """Waits until one pod is left, which adds rows and has never failed."""
        (pod,) = self.wait_for(lambda: len(pods := self.pods()) == 1 and pods)
        self.counts[pod] = len(self.wait_for(lambda: self.logs(pod).split())) + 3
        self.wait_for(lambda: len(self.logs(pod).split()) >= self.counts[pod])
        assert self.pods()[pod]["status"]["containerStatuses"][0]["restartCount"] == 0

    def update(self):
        self.cluster.request("PATCH", f"{self.path}/db", {"spec": {"template": {"metadata": {"labels": {"version": "2"}}}}})
        self.wait_for(lambda: set(self.pods()) - set(self.counts))

    def check(self):
        """No row of either pod is missing, and the rows show that they have overlapped."""
        self.wait_for_rows()
        self.cluster.request("DELETE", f"{self.path}/db?propagationPolicy=Foreground")
        self.wait_for(lambda: not self.pods())
        self.start("reader", "sqlite3 -json /0/db 'select * from t'", self.claim, image=SQLITE)
        rows = json.loads(self.output("reader"))
        for pod, count in self.counts.items():
            numbers = [row["n"] for row in rows if row["pod"] == pod]
            assert len(numbers) >= count and numbers == list(range(1, len(numbers) + 1))
        assert sum(one["pod"] != other["pod"] for one, other in zip(rows, rows[1:])) > 1
        self.end()


def test_an_upgrade_keeps_running_pods_and_their_data(cluster):
    def images():
        return [pod["spec"]["containers"][-1]["image"] for pod in cluster.items(HOME, "pods") if is_ready(pod)]

    database = Database(cluster, "upgrade")
    cluster.run("helm", "upgrade", "remora", chart.CHART, *VALUES)
    cluster.wait_for(HOME, lambda: images().count(CURRENT) == 6)  # all but the helper
    database.wait_for_rows()
    database.update()
    database.check()
    cluster.request("DELETE", f"/api/v1/namespaces/{HOME}/pods/{parts(cluster, 'mountd')[0]['metadata']['name']}")
    cluster.wait_for(HOME, lambda: images().count(CURRENT) == 7)
    assert wait_ready(cluster, "mountd")["spec"]["containers"][0]["image"] == CURRENT


def test_a_rolling_update_keeps_all_rows(cluster):
    database = Database(cluster, "rolling")
    assert [(one["shared"], one["cache_time_ms"]) for one in call(cluster, "mount.list")["mounts"]] == [(True, 1000)]
    database.update()
    database.check()


def test_two_jobs_in_a_row_use_a_sub_path_as_different_users(cluster):
    space = Namespace(cluster, "jobs")
    _, volume = claim(cluster, space.name, "ReadWriteOnce")
    for user, script in (1000, "mkdir /runs/d; echo first > /runs/d/f"), (1001, "echo second >> /runs/d/f; mv /runs/d/f /runs/d/g"):
        template = example("claim-training.yaml", script)[-1]["spec"]["template"]
        template["spec"]["securityContext"].update(runAsUser=user, runAsGroup=user, fsGroup=2000)
        template["spec"]["containers"][0]["volumeMounts"][0]["subPath"] = "out"
        template["spec"]["restartPolicy"] = "Never"
        jobs = "/apis/batch/v1/namespaces/jobs/jobs"
        cluster.request("POST", jobs, {"metadata": {"name": f"job-{user}"}, "spec": {"backoffLimit": 0, "template": template}})
        space.wait_for(lambda: cluster.request("GET", f"{jobs}/job-{user}")["status"].get("succeeded"))
    assert remora(cluster, "cat", volume, "/out/d/g") == "first\nsecond\n"
    space.end()


def test_a_pod_saves_on_sigterm_while_the_machine_shuts_down(cluster):
    """Only the driver commits the second volume. The machine's cache is lost, as on a spot machine."""
    space = Namespace(cluster, "inline")
    volume, name = claim(cluster, space.name, "ReadWriteOnce")
    space.start("trainer", "trap 'sleep 5; seq 300000 | tee /0/last > /1/last; exit' TERM; echo ready; sleep infinity & wait",
                volume, inline(volume="data", uid="1000", commit="manual"))
    space.wait_for(lambda: space.logs("trainer") == "ready\n")
    cluster.shut_down()
    assert "remora" not in cluster.run("ps", "-eo", "comm")
    shutil.rmtree(f"{cluster.directory}/lib/remora-csi/remora.csi/data")
    cluster.boot()
    for one in name, "data":
        assert cluster.wait_for(HOME, lambda: remora(cluster, "cat", one, "/last")).split() == [str(i + 1) for i in range(300000)]
