"""The table of parties in docs/reference/security.md: every party tries every API method and every endpoint.

The methods come from the node's own table. A new method fails here until NEEDS says who may call it. NEEDS is written from the manual,
and so does not repeat the permissions in that table."""
import contextlib
import dataclasses
import enum
import http.client
import os
import re
import shutil
import subprocess
import unittest
from collections.abc import Iterator
from typing import Any

import guides
import remora
from remora import Api, ApiError, Node

SOURCES = guides.DOCS.parent / "node/src/services"
METHODS = re.findall(r'{"(\w+\.\w+)",', (SOURCES / "api/methods.c").read_text(encoding="utf-8"))
DASHBOARD_PATHS = set(re.findall(r'strcmp\(path, "(/\w+)"\)', (SOURCES / "dashboard/serve.c").read_text(encoding="utf-8")))

STRANGER, READER, WRITER = 54321, 54322, 54323
DATA = b"the salaries"
RULES = f"uid:{READER}=shared:ro uid:{WRITER}=shared"


class Need(enum.Enum):
    ADMISSION = "The answer has only what the caller may see."
    NODE = "It concerns the node itself, and is for the node's user."
    FLEET = "It shows the state of all nodes, and is for those who may read all volumes."
    CLUSTER = "It is for the user of a node with a full credential."
    READ = "It reads the volume."
    WRITE = "It changes the volume's files, which the history can undo."
    FOLLOW_UP = "It serves a writer but changes no file, so it needs a rule for writing, and only a credential for reading."
    CACHE = "It manages the node's copy of the volume, and is for the node's user."
    MANAGE = "It changes the volume itself, and is for the user of a node that may write."
    DESTROY = "It ends the chance of recovery."


# The methods are called in this order, so those that end a view or a volume come last.
NEEDS = {method: need for need, methods in (
    (Need.ADMISSION, """node.info node.health node.conflicts node.losses cluster.members cluster.status volume.list volume.pins volume.resolve view.list
                        mount.list mount.remove mount.open_covered mount.pending mount.publish fs.release"""),
    (Need.NODE, """node.doctor node.report node.bench node.space node.gc node.commit_now node.await_pins cluster.ready key.check key.list key.record
                   audit.info audit.heads audit.nodes cluster.leave cluster.recover key.revoke"""),
    (Need.FLEET, "cluster.health"),
    (Need.CLUSTER, "cluster.init cluster.forget volume.recover volume.recover_drill"),
    (Need.READ, """cluster.transfers dashboard.link volume.info volume.space volume.check volume.check_bucket volume.voters
                   volume.voters_progress volume.bucket volume.purge_status volume.log volume.changes volume.show volume.watch
                   volume.history volume.nodes volume.warm pool.status tag.list lease.query mount.create view.open view.reload
                   view.attach view.limits view.times fs.stat fs.list fs.diff fs.read fs.open fs.hold fs.verify fs.fetch view.hold"""),
    (Need.WRITE, """volume.create volume.clone tag.create tag.move tag.delete tag.collect lease.acquire lease.release
                    fs.put fs.stage fs.mkdir fs.link fs.copy fs.write fs.set fs.rename fs.remove fs.restore view.copy view.commit
                    view.commit_if view.group_commit"""),
    (Need.FOLLOW_UP, "volume.refresh volume.followers tag.followers view.keep view.group_state view.group_leave view.cancel view.report"),
    (Need.CACHE, "volume.pin volume.unpin volume.evict"),
    (Need.CLUSTER, "pool.pin pool.unpin"),
    (Need.DESTROY, "volume.free_history volume.set volume.purge"),
    (Need.READ, "view.close"),
    (Need.MANAGE, "volume.gc volume.break_lease volume.rename volume.delete"),
    (Need.DESTROY, "volume.free_deleted"),
    (Need.MANAGE, "volume.undelete"),
) for method in methods.split()}

# These would take the node out of the test, or keep it busy. They are called only where they must be refused.
DISRUPTIVE = {"node.bench", "cluster.leave", "cluster.recover", "volume.recover", "volume.recover_drill"}


def parameters(method: str, volume: dict[str, Any], view: bytes) -> dict[str, Any]:
    """A method ignores the keys that it does not know, so most methods share one set."""
    name = volume["name"]
    common = {"name": name, "volume": name, "view": view, "source": view, "path": "file", "tag": "best", "lease": "l", "owner": "o",
              "pool": "gpu", "timeout_ms": 5000}
    own: dict[str, dict[str, Any]] = {
        "volume.create": {"if_missing": True},
        "volume.resolve": {"url": "s3://bucket/prefix"},
        "volume.recover": {"name": "recovered", "from": "s3://bucket/prefix"},
        "volume.recover_drill": {"name": "recovered", "from": "s3://bucket/prefix"},
        "volume.set": {"history_ms": 0},
        "volume.rename": {"new_name": name},
        "volume.free_deleted": {"id": volume["id"]},
        "volume.break_lease": {"node": "n1"},
        "volume.changes": {"seq": 1},
        "volume.purge": {"force": True},
        "cluster.forget": {"nodes": ["nobody"]},
        "view.open": {"read_only": True},
        "view.group_commit": {"group": "g", "size": 1, "rank": 0},
        "view.group_leave": {"group": "g", "rank": 0},
        "view.list": {"volume": None},
        "view.commit_if": {"unchanged": True},
        "tag.move": {"if_at": "0" * 32},
        "lease.acquire": {"ttl_ms": 1000},
        "mount.create": {"path": "/nonexistent/place", "read_only": True},
        "fs.read": {"offset": 0, "length": 100},
        "fs.write": {"offset": 0, "data": b"x"},
        "fs.put": {"entries": [{"path": "new", "kind": "file", "data": b"x"}]},
    }
    return {**common, **own.get(method, {})}


@contextlib.contextmanager
def as_user(user: int, group: int) -> Iterator[None]:
    """The kernel tells the node who has connected, whoever uses the connection later."""
    groups, own_group = os.getgroups(), os.getegid()
    os.setgroups([])
    os.setegid(group)
    os.seteuid(user)
    try:
        yield
    finally:
        os.seteuid(0)
        os.setegid(own_group)
        os.setgroups(groups)


@dataclasses.dataclass
class Party:
    node: Node
    on_node: set[Need]
    on_shared: set[Need]  # on the volume "shared", which rules and scopes name
    on_others: set[Need]
    user: int = 0

    def connect(self) -> Api:
        with as_user(self.user, self.user):
            return self.node.api()


NOTHING: set[Need] = set()
GUEST = {Need.ADMISSION}
OWNER = {Need.ADMISSION, Need.NODE}
READS = {Need.READ}
WRITES = {Need.READ, Need.WRITE, Need.FOLLOW_UP}
CACHES = {Need.READ, Need.FOLLOW_UP, Need.CACHE}
MANAGES = WRITES | CACHES | {Need.MANAGE}


class Methods(unittest.TestCase):
    def test_each_method_has_a_need(self) -> None:
        self.assertEqual(set(NEEDS), set(METHODS))


@unittest.skipUnless(os.geteuid() == 0, "only root can become another user")
class Parties(unittest.TestCase):
    def start(self, *arguments: str) -> Node:
        """The storage node has the volumes "shared" and "private"."""
        self.cluster = remora.Cluster(1, arguments=list(arguments))
        self.addCleanup(self.cluster.close)
        voter = self.cluster[1]
        voter.environment = {"AWS_ENDPOINT_URL": f"http://127.0.0.1:{remora.free_ports(1)[0]}", "AWS_EC2_METADATA_DISABLED": "true",
                             "AWS_ACCESS_KEY_ID": "id", "AWS_SECRET_ACCESS_KEY": "a-secret"}
        self.cluster.start()
        os.chmod(self.cluster.directory, 0o755)

        with voter.api() as api:
            self.volumes = {name: api.call("volume.create", name=name) for name in ("shared", "private")}
        for name in self.volumes:
            voter.cli("put", name, "-", "/file", input=DATA)
        return voter

    def start_cache(self, *scope: str) -> Node:
        key = f"{self.cluster.directory}/cache.key"
        remora.run("keygen", key, "--from", self.cluster.key, "--role", "cache", *scope, check=True)
        cache = self.cluster.add("cache", key=key)
        cache.environment = self.cluster[1].environment
        cache.start().wait_cluster()
        cache.cli("wait", "--volume", "shared")
        return cache

    def open_view(self, api: Api, name: str) -> bytes:
        """Returns the most powerful view that the party gets, or else one that the storage node's user has opened."""
        for read_only in False, True:
            with contextlib.suppress(ApiError):
                return bytes(api.view(name, read_only=read_only))
        return bytes(self.enterContext(self.cluster[1].api()).view(name, label="work"))

    def play_on(self, party: Party, name: str, allowed: set[Need]) -> None:
        api = self.enterContext(party.connect())
        view = self.open_view(api, name)

        for method, need in NEEDS.items():
            if need in allowed and method in DISRUPTIVE:
                continue
            try:
                symbol, answer = "OK", repr(api.call(method, **parameters(method, self.volumes[name], view)))
            except ApiError as error:
                symbol, answer = error.symbol, str(error)

            with self.subTest(volume=name, method=method):
                if need in allowed:
                    self.assertNotEqual(symbol, "DENIED", answer)
                else:
                    self.assertTrue(self.is_refusal(method, symbol, answer, allowed), answer)
                if need is Need.ADMISSION and name == "shared" and Need.READ not in party.on_others:
                    self.assertNotIn("private", answer)

    def is_refusal(self, method: str, symbol: str, answer: str, allowed: set[Need]) -> bool:
        """Another error would only show that the parameters are wrong."""
        if symbol == "NOTFOUND":  # The views of others are hidden.
            return Need.READ not in allowed and "view" in answer
        if method == "volume.gc" and "has no bucket" in answer:  # The node says that before it asks the voters.
            return Need.READ in allowed
        return symbol in ("DENIED", "READONLY")

    def play(self, party: Party) -> None:
        self.play_on(party, "private", party.on_node | party.on_others)
        self.play_on(party, "shared", party.on_node | party.on_shared)

        # Whatever the party has done, the first version can be restored.
        with self.cluster[1].api() as api:
            for name in self.volumes:
                first = api.call("volume.history", name=name, path="file")["versions"][-1]["commit"]
                self.assertEqual(self.cluster[1].cli("cat", f"{name}@{first}", "/file").stdout, DATA)

    def test_another_user_and_a_member_of_the_group(self) -> None:
        voter = self.start()
        for group in STRANGER, os.getegid():
            with as_user(STRANGER, group), self.assertRaises(PermissionError):
                voter.api()

    def test_another_user_learns_that_down_was_refused(self) -> None:
        voter = self.start()
        os.mkdir(home := f"{self.cluster.directory}/home")
        os.chown(home, STRANGER, STRANGER)

        result = subprocess.run([shutil.copy(remora.REMORA, home), "down"], env={"HOME": home, "REMORA_SOCKET": voter.socket}, cwd="/",
                                user=STRANGER, group=STRANGER, extra_groups=[], capture_output=True, check=False)
        self.assertEqual(result.returncode, 7, result.stderr)
        self.assertIn(b"may not use the socket", result.stderr)

    def test_they_get_nothing_where_a_rule_for_others_opens_the_socket(self) -> None:
        voter = self.start("--allow", RULES)
        for group in STRANGER, os.getegid():
            for method in METHODS:
                with as_user(STRANGER, group):
                    api = voter.api()
                with api, self.assertRaises((ApiError, ConnectionError)) as refusal:
                    api.call(method, **parameters(method, self.volumes["private"], bytes(16)))
                self.assertEqual(getattr(refusal.exception, "symbol", "DENIED"), "DENIED", method)

    def test_a_user_who_may_read(self) -> None:
        self.play(Party(self.start("--allow", RULES), GUEST, READS, NOTHING, READER))

    def test_a_user_who_may_write(self) -> None:
        self.play(Party(self.start("--allow", RULES), GUEST, WRITES, NOTHING, WRITER))

    def test_a_cache(self) -> None:
        self.start()
        cache = self.start_cache()
        self.play(Party(cache, OWNER | {Need.FLEET}, MANAGES, MANAGES))

        # The default keeps versions for up to seven days.
        self.assertIn(b"run the command on a storage node", cache.cli("volume", "set", "shared", "--history", "6d", check=7).stderr)
        cache.cli("volume", "set", "shared", "--history", "7d")

    def test_a_scoped_cache(self) -> None:
        self.start()
        self.play(Party(self.start_cache("--volume", "shared:ro"), OWNER, CACHES, NOTHING))

    def test_a_pod_with_a_sidecar(self) -> None:
        """It runs as the sidecar's user, and the chart limits that node's credential to the pod's mounts."""
        self.start()
        self.play(Party(self.start_cache("--volume", "shared"), OWNER, MANAGES, NOTHING))

    def test_the_user_of_a_storage_node_is_refused_nothing(self) -> None:
        """This is the control: the calls that the other parties are refused do destroy the volume."""
        voter = self.start()
        self.play_on(Party(voter, set(Need), set(Need), set(Need)), "shared", set(Need))
        voter.cli("volume", "undelete", "shared", check=1)

    # Visitors of the ports

    def visit(self, port: int, path: str, method: str = "GET", **headers: str) -> tuple[int, bytes]:
        with contextlib.closing(http.client.HTTPConnection("127.0.0.1", port, timeout=60)) as connection:
            connection.request(method, path, headers=headers)
            response = connection.getresponse()
            body = response.read()
        self.assertNotIn(DATA, body, path)
        return response.status, body

    def test_a_visitor_of_the_dashboard(self) -> None:
        port = remora.free_ports(1)[0]
        self.start("--http", f"127.0.0.1:{port}")
        origin = f"http://127.0.0.1:{port}"

        self.assertEqual(self.visit(port, "/metrics")[0], 200)
        for verb in "GET", "POST":
            self.assertEqual(self.visit(port, "/session", verb, Origin=origin, Authorization=f"Bearer {'0' * 64}")[1], b'{"result": null}')
        for path in *(DASHBOARD_PATHS - {"/metrics", "/session"}), *(f"/api/{method}" for method in METHODS):
            for verb in "GET", "POST":
                status, body = self.visit(port, f"{path}?volume=private&name=private&path=file", verb, Origin=origin)
                self.assertEqual(status, 401, (verb, path, body))

    def test_a_visitor_of_the_metrics_the_hub_endpoint_and_the_s3_endpoint(self) -> None:
        metrics, hub, s3, upstream = remora.free_ports(4)
        with open(secret := f"{self.enterContext(remora.scratch())}/secret", "w", encoding="utf-8", opener=lambda path, flags: os.open(path, flags, 0o600)) as file:
            file.write("a-secret-of-the-endpoint")
        voter = self.start("--metrics", f"127.0.0.1:{metrics}", "--hub", f"127.0.0.1:{hub}", "--hub-upstream", f"http://127.0.0.1:{upstream}",
                           "--s3", f"127.0.0.1:{s3}", "--s3-secret", secret, "--s3-source", "private")

        self.assertIn(b"private", self.visit(metrics, "/metrics")[1])
        paths = ["/private/file", "/private?list-type=2", "/org/private/resolve/main/file", "/file?volume=private&path=file"]
        for port in metrics, hub, s3:
            for path in paths:
                for verb in "GET", "PUT", "POST", "DELETE":
                    self.assertGreaterEqual(self.visit(port, path, verb)[0], 400, (port, verb, path))
            for method in METHODS:
                self.assertGreaterEqual(self.visit(port, f"/api/{method}?name=private")[0], 400, (port, method))
        self.assertEqual(voter.cli("cat", "private", "/file").stdout, DATA)

    def test_a_visitor_of_the_ports_between_nodes(self) -> None:
        voter = self.start()
        remora.run("keygen", key := f"{self.cluster.directory}/other.key", check=True)
        visitor = self.cluster.add("visitor", key=key).start()

        remora.wait_for("the visitor is refused", lambda: "without the cluster's key was refused" in voter.tail())
        with visitor.api() as api:
            self.assertIsNone(api.call("node.info")["cluster"])
        self.assertNotIn(b"visitor", voter.cli("cluster", "members").stdout)


if __name__ == "__main__":
    unittest.main(verbosity=2)
