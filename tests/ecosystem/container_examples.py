"""Reads the manifests in docs/examples/containers."""
import os

import podman
import yaml

CONTAINERS = os.path.join(podman.TOP, "docs/examples/containers")


def read(name):
    with open(os.path.join(CONTAINERS, name), encoding="utf-8") as file:
        return list(yaml.safe_load_all(file))
