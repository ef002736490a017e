"""Reads the audit log of a node, and makes keys whose use it records."""
import json

import remora


def records(node, **fields):
    return [record for record in map(json.loads, node.cli("audit", "--json").stdout.splitlines()) if fields.items() <= record.items()]


def scoped_key(cluster, name, *volumes):
    """Returns the key file and the credential's id."""
    key = f"{cluster.directory}/{name}.key"
    remora.run("keygen", key, "--from", cluster.key, "--role", "cache", *(f"--volume={volume}" for volume in volumes), check=True)
    return key, json.loads(remora.run("key", "list", key, "--json").stdout)["keys"][-1]["id"]
