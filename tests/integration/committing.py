"""Makes commits through the API, and names a time between two commits."""
import datetime

import remora

MIB = 1 << 20


def write(node, volume, files):
    """Commits {path: data}; None removes the path."""
    with node.api() as api:
        view = api.view(volume)
        for path, data in files.items():
            if data is None:
                api.call("fs.remove", view=view, path=path, recursive=True)
            elif len(data) > MIB:
                node.cli("put", "-f", volume, "-", path, input=data)
            else:
                api.write(view, path, data, force=True)
        api.commit(view)


def fill(node, volume, n, name="file", data=lambda i: b"%d" % i):
    """n files, a hundred in each directory."""
    with node.api() as api:
        view = api.view(volume)
        for first in range(0, n, 1000):
            entries = [{"path": f"d{i // 100}/{name}{i}", "kind": "file", "data": data(i)} for i in range(first, min(n, first + 1000))]
            api.call("fs.put", view=view, entries=entries, parents=True)
        api.commit(view, timeout_ms=600000)
    catch_up(node, volume)


def catch_up(node, volume):
    """Waits until the node has applied all commits. On a busy machine, a very large one exceeds the default timeout."""
    node.cli("ls", volume, "--timeout", "600")


def increment(node, volume):
    """Adds 1 to a counter, and repeats that after each conflict."""
    with node.api() as api:
        while True:
            view = api.view(volume)
            api.write(view, "counter", b"%d" % (int(api.read(view, "counter")) + 1))
            try:
                return api.call("view.commit_if", view=view, unchanged=True)
            except remora.ApiError as problem:
                if problem.symbol != "CONFLICT":
                    raise
            api.call("view.close", view=view)


def time_after():
    """A time after all commits so far, and before the next one."""
    now = datetime.datetime.now(datetime.timezone.utc)
    text = f"{now:%Y%m%dT%H%M%S}.{now.microsecond // 1000:03}Z"
    remora.wait_for("the next millisecond", lambda: datetime.datetime.now(datetime.timezone.utc) - now > datetime.timedelta(milliseconds=2))
    return text
