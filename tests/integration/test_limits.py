"""At the limits of what others may take of a node, and beyond: descriptors, peers, apps. It says so, nobody who was served before is
hurt, and it recovers."""
# Labels: timed long
import contextlib
import os
import resource
import select
import socket
import subprocess
import time
import unittest
import unittest.mock

import msgpack

import remora

MIB = 1 << 20
PEERS = os.environ.get("REMORA_PEERS", os.path.join(os.path.dirname(remora.REMORA), "..", "tests", "peers"))
APPS_MAX = 1200  # docs/reference/limits.md
MEMORY_MAX = 300 * MIB  # what a node takes by itself, whatever apps do (docs/reference/limits.md)
CUT_BUT_KEPT = 256 * MIB  # by LevelDB: its first three levels, of 48, 10 and 100 MiB, and what a compaction writes beside them
VIEWS_OF_USER = 2048
NOBODY = 65534
SOON_S = 10 * remora.SLOW  # on a machine where two thousand others want something at the same time


def connect_apps(stack, node, n):
    """A child process makes each connection, so the node counts n programs."""
    def connect(self, path):
        if (child := os.fork()) == 0:
            os._exit(self.connect_ex(path))
        assert os.waitpid(child, 0)[1] == 0

    with unittest.mock.patch("socket.socket.connect", connect):
        return [stack.enter_context(node.api()) for _ in range(n)]


def connect_many(n, port):
    """Strangers who connect and say nothing."""
    strangers = []
    for _ in range(n):
        strangers.append(socket.socket())
        strangers[-1].setblocking(False)
        with contextlib.suppress(BlockingIOError):
            strangers[-1].connect(("127.0.0.1", port))
    return strangers


def request(method, **params):
    return msgpack.packb([0, 1, method, [params]], use_bin_type=True)


def send_all(sockets, data, seconds):
    """The same to each, as far as it goes in that time."""
    left = {each.fileno(): (each, 0) for each in sockets}
    poll, end = select.poll(), time.monotonic() + seconds
    for fd in left:
        poll.register(fd, select.POLLOUT)
    while left and time.monotonic() < end:
        for fd, _ in poll.poll(100):
            each, sent = left[fd]
            try:
                sent += each.send(data[sent:sent + (1 << 18)], socket.MSG_DONTWAIT)
            except BlockingIOError:
                continue
            except OSError:  # it was cut off
                sent = len(data)
            left[fd] = each, sent
            if sent == len(data):
                poll.unregister(fd)
                del left[fd]


def close_many(sockets):
    for each in sockets:
        each.close()


class Limits(unittest.TestCase):
    @classmethod
    def setUpClass(cls):
        hard = resource.getrlimit(resource.RLIMIT_NOFILE)[1]
        resource.setrlimit(resource.RLIMIT_NOFILE, (hard, hard))  # ours: this test has the other ends

    def served(self, node, writes=False):
        """It answers verbs, one after the other, and soon."""
        for _ in range(10):
            with remora.within(SOON_S):
                node.cli(*(("mkdir", "v", f"/{time.monotonic()}") if writes else ("ls", "v")))

    def test_too_few_descriptors(self):
        with remora.scratch() as directory:
            node = remora.Node(directory, "n", remora.free_ports(1)[0], [])
            node.start(wait=False, prefix=["prlimit", "--nofile=255"])
            self.assertEqual(node.process.wait(remora.READY_S), 5)
            self.assertIn("the open file limit is 255, and a node needs 256", node.tail())
            self.assertFalse(os.path.exists(node.data))
            node.start(prefix=["prlimit", "--nofile=64:256"])  # what it may have, it takes
            node.wait_cluster()
            node.cli("volume", "create", "v")

    def test_no_descriptors_are_left(self):
        """Whoever took them, it passes like a full disk: nothing is acknowledged that is not safe, and the node goes on by itself."""
        hard = resource.getrlimit(resource.RLIMIT_NOFILE)[1]
        with remora.Alone() as node, node.api() as api:
            node.cli("volume", "create", "v")
            view = api.view("v")
            api.call("fs.put", view=view, parents=True, entries=[{"path": f"0/{i:0200}", "kind": "file", "data": b"kept"} for i in range(1000)])
            api.commit(view)

            def refused_without_descriptors():
                """What a write is told. The limit is on their numbers, and one below it may have been given back since they were counted."""
                resource.prlimit(node.process.pid, resource.RLIMIT_NOFILE, (node.free_descriptor(), hard))
                try:
                    api.write(view, "new", b"not kept")
                except remora.ApiError as error:
                    return str(error)

            self.assertRegex(remora.wait_for("a write is refused", refused_without_descriptors), "NOSPACE: .*LimitNOFILE")
            moved = 0
            with self.assertRaisesRegex(remora.ApiError, "NOSPACE|INDETERMINATE"):
                while moved < 1000:  # until the log needs another file
                    api.call("fs.rename", view=view, **{"from": str(moved), "to": str(moved + 1)})
                    api.commit(view)
                    moved += 1
            resource.prlimit(node.process.pid, resource.RLIMIT_NOFILE, (hard, hard))
            remora.wait_for("it goes on", lambda: node.cli("mkdir", "v", "/new", check=None).returncode == 0)
            remora.wait_for("all is there under one of two names", lambda: 1000 in [
                len(node.cli("ls", "v", f"/{name}", check=None).stdout.split()) for name in (moved, moved + 1)])
            for event in ("descriptors_out", "store_failed", "store_reopens"):
                self.assertIn(f" {event} ", node.tail(1 << 20))
            self.assertIsNone(node.process.poll())

    @remora.full("loads the whole machine")
    def test_a_thousand_peers_at_once(self):
        with remora.Cluster(1) as cluster:
            node, n = cluster[1], 1000
            node.cli("volume", "create", "v")
            before, memory = node.descriptors(), node.anonymous()
            for port in (node.port, node.port + 1):
                peers = subprocess.Popen([PEERS, cluster.key, f"tcp://127.0.0.1:{port}", str(n)], stdin=subprocess.PIPE,
                                         stdout=subprocess.PIPE)
                self.served(node)
                said = peers.stdout.readline().decode()
                print(f"{said.strip()}, {(node.anonymous() - memory) // MIB} MiB more in all")
                self.assertIn(f"answered {n} ", said)
                self.served(node)
                peers.communicate()
                remora.wait_for("the descriptors are given back", lambda: node.descriptors() < before + 20)
            if remora.SLOW == 1:
                self.assertLess(node.anonymous() - memory, 200 * MIB)

    def test_strangers_take_all_descriptors(self):
        """Three times as many as the node may have, on both ports. Its links to the others, and its apps, go on."""
        limit = 1024
        with contextlib.ExitStack() as stack:
            cluster = remora.Cluster(3)
            stack.callback(cluster.close)
            cluster[1].start(wait=False, prefix=["prlimit", f"--nofile={limit}"])
            for node in cluster.nodes[1:]:
                node.start(wait=False)
            for node in cluster.nodes:
                node.wait_ready()
            for node in cluster.nodes:
                node.wait_cluster()
            cluster[2].cli("volume", "create", "v")
            cluster[2].cli("mkdir", "v", "/before")
            cluster[3].kill()  # so that nothing is committed without the one that is flooded
            strangers = []
            stack.callback(lambda: close_many(strangers))
            for port in (cluster[1].port, cluster[1].port + 1):
                strangers += connect_many(3 * limit // 2, port)
            remora.wait_for("it lets nobody in", lambda: "too many connections: new ones are refused" in cluster[1].tail(1 << 20))
            most, end = 0, time.monotonic() + remora.scale(5, 45)  # two rounds: whoever says nothing for 20 s is thrown out
            while time.monotonic() < end:
                self.served(cluster[1])
                self.served(cluster[2], writes=True)
                most = max(most, cluster[1].descriptors())
            self.assertLess(most, limit * 15 // 16)
            close_many(strangers)
            remora.wait_for("they are gone", lambda: cluster[1].descriptors() < limit // 4)
            cluster[3].start()  # it has to connect anew
            remora.wait_for("all see each other", lambda: cluster[1].cli("cluster", "members").stdout.count(b"alive") == 3)
            cluster[2].kill()
            cluster[3].cli("ls", "v")

    def test_all_volumes(self):
        """As many as there may be, all with the same voter."""
        n = remora.scale(1100, 4096)
        with remora.Alone() as node:
            with node.api() as api:
                for i in range(0, n, 32):
                    for each in [api.send("volume.create", name=f"v{i}") for i in range(i, min(i + 32, n))]:
                        api.wait(each)
            if n == 4096:
                self.assertIn(b"no space left, or over a limit", node.cli("volume", "create", "one-more", check=5).stderr)
            taken = node.anonymous()
            self.assertEqual(node.stop(), 0)
            began = time.monotonic()
            node.start()
            print(f"{n} volumes: {taken // MIB} MiB, started in {time.monotonic() - began:.1f} s")
            node.cli("mkdir", "v1", "/there")
            if remora.SLOW == 1:
                self.assertLess(taken, 300 * MIB)

    def fill(self, node, volume, directories, count):
        """So many files, as few in a directory as that needs."""
        with node.api() as api:
            view = api.view(volume)
            for i in range(0, count, 1024):
                api.call("fs.put", view=view, parents=True, entries=[
                    {"path": f"d{k % directories}/{k}", "kind": "file", "data": b""} for k in range(i, min(i + 1024, count))])
                if i % (1 << 16) == 0:
                    api.commit(view)
            api.commit(view)

    @unittest.skipUnless(remora.SLOW == 1, "long, and nothing new for a sanitizer")
    @remora.full("fills a directory to its limit")
    def test_the_names_of_a_directory(self):
        with remora.Alone() as node:
            node.cli("volume", "create", "v")
            self.fill(node, "v", 1, 262_144)
            self.assertIn(b'a directory of "v" would hold more than 262144 names', node.cli("mkdir", "v", "/d0/more", check=5).stderr)
            with node.api() as api:  # Only the edit fails, and not the commit of the view's other changes.
                view = api.view("v")
                api.write(view, "elsewhere", b"kept")
                for method, params in ("fs.mkdir", {"path": "d0/more"}), ("fs.rename", {"from": "elsewhere", "to": "d0/more"}):
                    with self.assertRaisesRegex(remora.ApiError, "NOSPACE: /d0/more: .* 262144 names"):
                        api.call(method, view=view, **params)
                api.commit(view)
            self.assertEqual(node.cli("cat", "v", "/elsewhere").stdout, b"kept")
            node.cli("rm", "v", "/d0/77")
            node.cli("mkdir", "v", "/d0/more")

    @remora.full("takes a minute")
    def test_the_files_of_a_volume_of_version_1(self):
        with remora.Alone() as node:
            node.cli("volume", "create", "--version", "1", "v")
            self.fill(node, "v", 10, 500_000 - 10)  # and ten directories
            self.assertIn(b'"v" would hold more than 500000 files and directories', node.cli("mkdir", "v", "/more", check=5).stderr)
            node.cli("rm", "v", "/d0/0")
            node.cli("mkdir", "v", "/more")

    @unittest.skipUnless(os.geteuid() == 0, "needs another user")
    def test_the_views_of_one_user(self):
        """Half of all views; who has them all goes on with those, and others open theirs."""
        with remora.Alone("--allow", f"uid:{NOBODY}=v") as node:
            node.cli("volume", "create", "v")
            os.chmod(node.directory, 0o755)
            os.seteuid(NOBODY)
            try:
                api = node.api()  # who connects is who asks
            finally:
                os.seteuid(0)
            with api:
                for i in range(0, VIEWS_OF_USER, 32):
                    for each in [api.send("view.open", volume="v", label=f"l{k}") for k in range(i, i + 32)]:
                        api.wait(each)
                with self.assertRaisesRegex(remora.ApiError, f"NOSPACE: .*{VIEWS_OF_USER} views"):
                    api.view("v", label="one more")
                api.commit(api.view("v", label="l0"))
            node.cli("mkdir", "v", "/of-another-user")

    @remora.full("writes more than a whole log")
    def test_the_log_of_a_volume(self):
        """Commits that carry their bytes, more of them than a log may be long."""
        limit, files, size = 64 * MIB, 3, 60_000
        with remora.Cluster(3) as cluster:
            cluster[1].cli("volume", "create", "v")
            with cluster[1].api() as api:
                view = api.view("v")
                for i in range(remora.scale(6, 40) * limit // 5 // (files * size)):
                    api.call("fs.put", view=view, entries=[{"path": f"{i % 50}-{k}", "kind": "file", "data": os.urandom(size)}
                                                           for k in range(files)])
                    api.commit(view)
                remora.wait_for("the log is cut", lambda: api.call("volume.info", name="v")["log_size"] <= limit)
            for node in cluster.nodes:  # only the long run writes enough for this to fail
                remora.wait_for(lambda node=node: f"{node.name}: what was cut is still there: {node.taken('log')} bytes",
                                lambda node=node: node.taken("log") < limit + CUT_BUT_KEPT)
            cluster.add("late").start().wait_cluster()
            self.assertEqual(len(cluster[4].cli("ls", "v").stdout.split()), 50 * files)

    def test_apps_that_send_too_many_descriptors(self):
        with contextlib.ExitStack() as stack:
            node = remora.Node(stack.enter_context(remora.scratch()), "n", remora.free_ports(1)[0], [])
            node.start(prefix=["prlimit", "--nofile=1024"]).wait_cluster()
            node.cli("volume", "create", "v")
            null = stack.enter_context(open(os.devnull, "rb"))
            apps = [stack.enter_context(node.api()) for _ in range(40)]
            for app in apps:  # the beginning of a request, and 64 files with it
                socket.send_fds(app.socket, [b"\x94"], [null.fileno()] * 64)
            answers = {app.socket: b"" for app in apps}

            def refused():
                for ready in select.select(list(answers), [], [], 0)[0]:
                    with contextlib.suppress(ConnectionResetError):  # it was told before
                        answers[ready] += ready.recv(1000)
                return sum(b"refused" in answer for answer in answers.values())

            remora.wait_for("most are refused", lambda: refused() > 20)
            self.assertLess(node.descriptors(), 1024)
            node.cli("mkdir", "v", "/served")

    def rush(self, message, repeat, apps_n=250, event=""):
        """Apps that send as much as goes for some seconds, and never read. The node keeps its memory, serves others, and logs that event."""
        with remora.Alone() as node, contextlib.ExitStack() as stack:
            node.cli("volume", "create", "v")
            node.cli("put", "v", "-", "/f", input=os.urandom(MIB))
            view = stack.enter_context(node.api()).view("v", label="work")
            apps = connect_apps(stack, node, apps_n)
            message = message(view)
            with remora.Largest(node.anonymous) as largest:
                send_all([app.socket for app in apps], message * repeat, remora.scale(6, 30))
                self.served(node)
                remora.wait_for(f"it logs {event}", lambda: event in node.tail(1 << 20))
                if apps_n < 50:  # who waits in order for room has it soon
                    with node.api() as api:
                        api.write(api.view("v"), "new", bytes(MIB))
            print(f"{len(message)} bytes {repeat} times from each of {apps_n} apps that never read: {largest.value // MIB} MiB at most")
            if remora.SLOW == 1:
                self.assertLess(largest.value, MEMORY_MAX)

    @remora.full("it fills the buffers of many clients")
    def test_apps_that_never_read(self):
        """Each asks for as much as it may, and together they would take gigabytes."""
        self.rush(lambda view: request("fs.read", view=view, path="f", offset=0, length=MIB), 30, event="api_deaf")

    def test_apps_that_send_large_messages(self):
        self.rush(lambda view: request("fs.write", view=view, path="new", offset=0, data=bytes(MIB), create=True), 10)

    def test_apps_that_stop_within_a_large_message(self):
        """They keep what room there is from others, but not for long."""
        self.rush(lambda view: request("fs.write", view=view, path="new", offset=0, data=bytes(MIB), create=True)[:-1], 1, 40, "api_stalled")

    @remora.full("a thousand connections")
    def test_a_thousand_apps(self):
        with remora.Alone() as node, contextlib.ExitStack() as stack:
            node.cli("volume", "create", "v")
            with node.api() as api:
                view = api.view("v")
                for i in range(500):
                    api.call("fs.put", view=view, entries=[{"path": f"{i:0200}", "kind": "file", "data": b""}])
                api.commit(view)
            memory = node.anonymous()
            deaf = stack.enter_context(node.api())  # asks for 100 MB and never reads
            view = deaf.view("v")
            deaf.socket.setblocking(False)
            with contextlib.suppress(BlockingIOError):
                for _ in range(1000):
                    deaf.send("fs.list", view=view, path="")
            slow = stack.enter_context(node.api())  # a byte at a time
            request = b"\x94\x00\x07\xa9node.info\x90"
            slow.socket.send(request[:-1])
            apps = connect_apps(stack, node, 1000)
            ids = [app.send("view.open", volume="v") for app in apps]
            views = [app.wait(i)["view"] for app, i in zip(apps, ids)]
            self.assertEqual(len(set(views)), 1000)
            for app, i in [(app, app.send("fs.list", view=view, path="", limit=3)) for app, view in zip(apps, views)]:
                self.assertEqual(len(app.wait(i)["entries"]), 3)
            self.served(node)
            more = connect_apps(stack, node, APPS_MAX - 1000 + 10)
            self.assertIn(b"1200 connections", node.cli("ls", "v", check=6).stderr)
            for app in apps + more:
                app.close()
            slow.socket.send(request[-1:])
            self.assertEqual(slow.wait(7)["pid"], node.process.pid)
            remora.wait_for("their room is given back", lambda: node.cli("ls", "v", check=None).returncode == 0)
            print(f"a thousand apps, and one that never reads: {(node.anonymous() - memory) // MIB} MiB more")
            if remora.SLOW == 1:
                self.assertLess(node.anonymous() - memory, 100 * MIB)


if __name__ == "__main__":
    unittest.main(verbosity=2)
