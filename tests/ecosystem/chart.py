"""The Helm chart, rendered with the values of docs/guides/kubernetes.md."""
import os
import re
import subprocess

import yaml
from podman import TOP

CHART = os.path.join(TOP, "node/helm")
JOB = """
apiVersion: batch/v1
kind: Job
metadata: { name: job }
spec:
  template:
    spec:
      restartPolicy: Never
      containers: [{ name: trainer, image: registry.example/trainer }]
"""


def guide(language):
    """The guide's code blocks in that language."""
    with open(os.path.join(TOP, "docs/guides/kubernetes.md"), encoding="utf-8") as page:
        return "".join(re.findall(rf"```{language}\n(.*?)```", page.read(), re.DOTALL))


def name_of(one):
    """An object's kind. "DaemonSet" is the helper, so the two others go by their names."""
    component = one["metadata"].get("labels", {}).get("app.kubernetes.io/component")
    if component == "zone":
        return f"{one['kind']} for zones"
    if component == "credentials":
        return f"{one['kind']} for credentials"
    return one["metadata"]["name"] if one["metadata"]["name"] in ("remora-cache", "remora-csi") else one["kind"]


def render(*values):
    """The chart's objects by their kinds, and a Job with its sidecar."""
    def output(*command, given):
        return subprocess.run([*command, "--kubeconfig=/dev/null"], input=given, stdout=subprocess.PIPE, text=True, check=True).stdout

    text = output("helm", "template", "remora", CHART, "-f", "-", *(f"--set={value}" for value in values), given=guide("yaml"))
    objects = {name_of(one): one for one in yaml.safe_load_all(text) if one}
    job = output("kubectl", "patch", "--local", "-f", "-", "-o", "yaml", "--patch", objects["ConfigMap"]["data"]["patch"], given=JOB)
    return {**objects, "Job": yaml.safe_load(job)}
