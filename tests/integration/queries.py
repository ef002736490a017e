"""Commands that ask a node a question, with their answers decoded."""
import json


def ask(node, *arguments):
    return json.loads(node.cli(*arguments, "--json").stdout)


def origins_of(node):
    return sorted(volume["origin"]["url"] for volume in ask(node, "volume", "list")["volumes"] if volume["origin"])


def info(node, volume):
    return json.loads(node.cli("volume", "info", volume, "--json").stdout)


def cat(node, *arguments):
    return node.cli("cat", *arguments).stdout
