"""docs/examples/containers: the image is built, and what runs it works together."""
import contextlib
import json
import os
import shutil
import subprocess

import nodes
import podman
import pytest
from container_examples import read

pytestmark = pytest.mark.skipif(os.geteuid() != 0 or not shutil.which("podman"), reason="needs podman and root")


def test_the_services_of_compose(engine):
    (compose,) = read("compose.yaml")
    with podman.Composition(engine, compose["name"], compose["services"]) as services:

        def publish(text, by):
            services.run_in(by, "remora", "put", "-f", "models", "-", "/greeting", input=text)
            nodes.wait_for(lambda: f"the application has not read {text}:\n{services.logs('application')}\n{services.logs('models')}",
                           lambda: text in services.logs("application").splitlines())

        for name in ("founder-1", "founder-2", "founder-3", "cache"):
            services.wait_healthy(name)
        services.run_in("founder-1", "remora", "wait", "--volume", "models")  # a service makes it
        publish("hello", by="founder-1")
        nodes.wait_for("the volume has no three voters",
                       lambda: len(json.loads(services.run_in("cache", "remora", "volume", "info", "models", "--json"))["voters"]) == 3)
        engine("kill", services.name_of("founder-2"))
        publish("hello again", by="founder-3")
        engine("stop", "--time=40", services.name_of("cache"))
        assert engine("inspect", "--format={{.State.ExitCode}}", services.name_of("cache")).strip() == "0", services.logs("cache")


def pods_of(stateful_set, key):
    """As services: the settings that each pod has, but for its address."""
    (container,) = stateful_set["spec"]["template"]["spec"]["containers"]
    pods = {}
    for i in range(stateful_set["spec"]["replicas"]):
        name = f"{stateful_set['metadata']['name']}-{i}"
        settings = {one["name"]: one.get("value", name) for one in container["env"]}
        for setting, value in settings.items():
            settings[setting] = value.replace("$(REMORA_NAME)", name).replace("//*:", f"//{podman.address_of(i)}:")
        pods[f"{name}.{stateful_set['spec']['serviceName']}"] = {"image": "remora", "environment": settings, "volumes": [f"{key}:/etc/remora:ro"]}
    return pods


def test_the_founders_of_kubernetes(engine):
    """They find each other by name, and take the key from a secret's file, which is root's."""
    *_, stateful_set = read("kubernetes/founders.yaml")
    group = stateful_set["spec"]["template"]["spec"]["securityContext"]["fsGroup"]
    with nodes.scratch() as directory:
        os.chmod(directory, 0o755)
        nodes.run("keygen", f"{directory}/cluster.key", check=True)
        os.chmod(f"{directory}/cluster.key", 0o440)
        os.chown(f"{directory}/cluster.key", 0, group)
        with podman.Composition(engine, "kubernetes", pods_of(stateful_set, directory)) as pods:
            for name in pods.services:
                pods.wait_healthy(name)
            first, second, third = pods.services
            pods.run_in(first, "remora", "volume", "create", "v")
            pods.run_in(second, "remora", "put", "v", "-", "/greeting", input="hello")
            assert pods.run_in(third, "remora", "cat", "v", "greeting") == "hello"


@pytest.mark.skipif(not os.path.exists("/dev/fuse"), reason="needs /dev/fuse")
def test_a_sidecar_mounts_for_its_neighbours(engine):
    """Without the helper, the node is root's and privileged, who works in the volume is not."""
    pod = next(iter(read("kubernetes/training.yaml")))["spec"]["template"]["spec"]
    settings = {one["name"]: one.get("value") for one in pod["initContainers"][0]["env"]}
    volume, _, path = settings["REMORA_MOUNT"].partition(":")
    with nodes.scratch() as directory, contextlib.ExitStack() as stack:
        shared, socket = f"{directory}/volumes", f"{directory}/socket"
        os.chmod(directory, 0o755)
        for made in (shared, socket):
            os.mkdir(made)
        subprocess.run(["mount", "--bind", shared, shared], check=True)
        stack.callback(subprocess.run, ["umount", "--recursive", shared], check=True)
        subprocess.run(["mount", "--make-shared", shared], check=True)
        options = [*podman.LIMITS, "--network=host", "--no-healthcheck", f"--volume={socket}:/run/remora"]
        engine("run", "--detach", "--name=sidecar", *options, "--privileged", "--user=0:0", f"--env=REMORA_MOUNT={settings['REMORA_MOUNT']}",
               f"--volume={shared}:/volumes:rshared", "remora")
        stack.callback(engine, "rm", "--force", "--time=30", "sidecar")
        engine("exec", "sidecar", "remora", "volume", "create", volume)
        engine("exec", "sidecar", "remora", "wait", "--mount", path)
        neighbour = ["run", "--rm", *options, "--entrypoint=sh", f"--volume={shared}:/volumes:rslave"]
        engine(*neighbour, "--user=0:0", "remora", "-c", f"echo weights > {path}/a && remora commit {path}")
        assert engine(*neighbour, "remora", "-c", f"cat {path}/a") == "weights\n"
        assert engine("exec", "sidecar", "remora", "cat", volume, "a") == "weights\n"
