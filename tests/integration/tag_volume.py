"""The volume on which the tests of tags work: its two versions, and what a node shows of them."""
import json

LARGE = 200_000  # bytes: more than a commit's record carries


def data_of(word):
    return (word.encode() * LARGE)[:LARGE]


def put(node, path, data, volume="v"):
    node.cli("put", "-f", volume, "-", path, input=data)


def answer(node, *arguments):
    return json.loads(node.cli(*arguments, "--json").stdout)


def tree(node, version):
    """Returns every path of a version with its attributes and data."""
    found = {}
    with node.api() as api:
        view, waiting = api.view(version, read_only=True), [""]
        while waiting:
            directory = waiting.pop()
            for entry in api.call("fs.list", view=view, path=directory)["entries"]:
                path = f"{directory}/{entry['name']}"
                data = api.read(view, path) if entry["kind"] == "file" else entry.get("target")
                found[path] = (entry["kind"], entry["mode"], entry["mtime_ns"], entry["links"], data)
                if entry["kind"] == "directory":
                    waiting.append(path)
    return found


def fill(node, *options):
    node.cli("volume", "create", "v", *options)
    with node.api() as api:
        view = api.view("v")
        api.write(view, "model/weights", data_of("one"))
        api.write(view, "model/same", data_of("same"))
        api.write(view, "config", b"first")
        api.call("fs.mkdir", view=view, path="empty")
        api.call("fs.link", view=view, **{"from": "model/weights", "to": "linked"})
        api.call("fs.put", view=view, entries=[{"path": "latest", "kind": "symlink", "target": "model"}])
        api.commit(view)


def change(node):
    with node.api() as api:
        view = api.view("v")
        api.call("fs.write", view=view, path="model/weights", offset=0, data=data_of("two"))
        api.call("fs.remove", view=view, path="config")
        api.write(view, "new", b"second")
        api.commit(view)
