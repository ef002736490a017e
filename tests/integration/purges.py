"""Writes random files, follows their purge, and searches a store for their bytes."""
import json
import os

import marks
import remora

MIB = 1 << 20


def put(node, path, size, volume="v"):
    data = os.urandom(size)
    node.cli("put", volume, "-", path, "-f", input=data)
    return data


def answer(node, *words, check=0):
    return json.loads(node.cli(*words, "--json", check=check).stdout)


def found(node, *files):
    return marks.find_in_store(node.data, [data[at:at + 32] for data in files for at in (0, len(data) // 2, len(data) - 32)])


def states(status):
    return {one["node"]: one["state"] for one in status["status"]["v"]["nodes"]}


def wait_complete(node, volume="v"):
    remora.wait_for("the purge is complete", lambda: node.cli("purge", volume, "--status", check=None).returncode == 0, 120 * remora.SLOW)
