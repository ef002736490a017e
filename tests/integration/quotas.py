"""What the tests of quotas share."""
import json
import os

KIB, MIB = 1 << 10, 1 << 20
ENTRY = 4 * KIB
FULL, DENIED = 5, 7  # exit codes


def info(node, volume="v"):
    return json.loads(node.cli("volume", "info", volume, "--json").stdout)


def names(node, volume="v"):
    return node.cli("ls", volume).stdout.decode().split()


def write_until_refused(path, block=256 * KIB):
    """Returns the error, and the size of the file."""
    with open(path, "wb", buffering=0) as file:
        for _ in range(1000):
            try:
                file.write(os.urandom(block))
            except OSError as error:
                return error.errno, os.path.getsize(path)
    raise AssertionError("no write was refused")
