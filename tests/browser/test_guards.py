"""The page's server keeps to whom it serves what. All requests go to the node that the test has started."""
import contextlib
import json
import os
import signal
import socket
import subprocess
import tempfile
import time
import unittest

from browser import Visitor, link, remora, serve_page

STRANGER = 54321


class Guards(unittest.TestCase):
    @classmethod
    def setUpClass(cls):
        cls.directory = cls.enterClassContext(remora.scratch())
        cls.node = serve_page(remora.Node(cls.directory, "n1", remora.free_ports(1)[0], [])).start()
        cls.node.wait_cluster()
        cls.node.cli("volume", "create", "v")
        cls.node.cli("put", "v", "-", "/page.html", input=b"<script>alert(1)</script>")

    def setUp(self):
        self.visitor = Visitor(self.node)

    def enter(self, *arguments):
        self.visitor.enter(link(self.node, *arguments)[1])
        return self.visitor

    def test_without_a_link_there_is_what_the_metrics_show(self):
        self.assertIn(b"remora_volume_files", self.visitor.ask("/metrics").body)
        self.assertIsNone(json.loads(self.visitor.ask("/session").body)["result"])
        for path in ("/api/cluster.status", "/api/fs.list?volume=v&path=", "/events", "/file?volume=v&path=page.html"):
            response = self.visitor.ask(path)
            self.assertEqual(response.status, 401, path)
            self.assertIn(b"remora dashboard", response.body)

    def test_a_link_lends_rights_until_it_is_given_up(self):
        visitor = self.enter()
        self.assertEqual([volume["name"] for volume in visitor.call("cluster.status")["volumes"]], ["v"])
        self.assertEqual(visitor.ask("/session", "DELETE", Origin=f"http://{visitor.host}").status, 200)
        self.assertEqual(visitor.ask("/api/cluster.status").status, 401)

    def test_a_link_ends_by_its_time(self):
        with self.node.api() as api:
            url = api.call("dashboard.link", life_s=1)["url"]
        self.visitor.enter(url.split("#link=")[1])
        remora.wait_for("the link did not end", lambda: self.visitor.ask("/api/cluster.status").status == 401)
        self.assertIsNone(json.loads(self.visitor.enter(url.split("#link=")[1]).body)["result"])

    def test_who_asks_again_and_again_loses_his_first_link(self):
        with self.node.api() as api:
            secrets = [api.call("dashboard.link")["url"].split("#link=")[1] for _ in range(33)]
        entered = [json.loads(self.visitor.enter(secret).body)["result"] is not None for secret in secrets]
        self.assertEqual(entered, [False] + 32 * [True])

    def test_secrets_that_nobody_was_given(self):
        given = link(self.node)[1]
        for secret in ("", "0" * 64, given[:-1], given + "0", given[:-1] + ("0" if given[-1] != "0" else "1"), "ü" * 32, "g" * 64):
            response = self.visitor.enter(secret.encode().decode("latin-1"))
            self.assertIsNone(json.loads(response.body)["result"])
            self.assertIsNone(response.getheader("Set-Cookie"))

    def test_the_cookie_is_for_this_page_alone(self):
        cookie = self.visitor.enter(link(self.node)[1]).getheader("Set-Cookie")
        self.assertIn("; HttpOnly", cookie)
        self.assertIn("; SameSite=Strict", cookie)

    def test_another_name_for_this_machine(self):
        """A site whose name was made to lead here is told apart by that name."""
        visitor = self.enter()
        for host in ("example.org", f"example.org:{visitor.port}", "127.0.0.1.example.org", "localhost.example.org", "", "[::1", "127.0.0.1:80x", None):
            self.assertEqual(visitor.ask("/api/cluster.status", Host=host).status, 421, host)
            self.assertNotEqual(visitor.ask("/", Host=host).status, 200)
        for host in ("localhost", f"localhost:{visitor.port}", "localhost:8080", "[::1]:1", "10.0.0.1"):
            self.assertEqual(visitor.ask("/api/cluster.status", Host=host).status, 200, host)

    def test_another_site(self):
        visitor = self.enter("--write")
        for origin in ("http://example.org", "null", "http://127.0.0.1", f"http://127.0.0.1:{visitor.port}.example.org", "file://", ""):
            self.assertEqual(visitor.ask("/api/cluster.status", Origin=origin).status, 403, origin)
            self.assertEqual(visitor.ask("/restore?volume=v&path=page.html&at=0", "POST", Origin=origin).status, 403, origin)
        self.assertEqual(visitor.ask("/restore?volume=v&path=page.html&at=0", "POST").status, 403)  # browsers say where a change comes from
        for site, status in (("cross-site", 403), ("same-site", 403), ("same-origin", 200), ("none", 200)):
            self.assertEqual(visitor.ask("/api/cluster.status", Sec_Fetch_Site=site).status, status, site)
        self.assertEqual(visitor.ask("/", Sec_Fetch_Site="cross-site").status, 200)  # a link that somebody was sent

    def test_who_only_reads_changes_nothing(self):
        visitor = self.enter()
        response = visitor.ask("/restore?volume=v&path=page.html&at=0", "POST", Origin=f"http://{visitor.host}")
        self.assertEqual((response.status, json.loads(response.body)["error"][0]), (403, "DENIED"))
        for method in ("volume.delete", "fs.remove", "view.open", "node.info", "cluster.leave", "dashboard.link"):
            self.assertEqual(visitor.ask(f"/api/{method}?name=v").status, 404, method)
        self.assertEqual(visitor.ask("/api/fs.list?volume=v&path=&view=00").status, 404)  # no arguments but those of the page

    def test_only_the_page_restores(self):
        """Another site can make browsers send HEAD, and they do not say where that comes from."""
        for text in (b"first", b"second"):
            self.node.cli("put", "--force", "v", "-", "/restored", input=text)
        visitor = self.enter("--write")
        first = visitor.call("volume.history", name="v", path="restored")["versions"][-1]["commit"]
        for method, origin in (("HEAD", None), ("GET", None), ("DELETE", f"http://{visitor.host}")):
            self.assertEqual(visitor.ask(f"/restore?volume=v&path=restored&at={first}", method, Origin=origin).status, 404, method)
        self.assertEqual(self.node.cli("cat", "v", "/restored").stdout, b"second")

    def test_files_are_never_shown_as_pages(self):
        response = self.enter().ask("/file?volume=v&path=page.html")
        self.assertEqual(response.body, b"<script>alert(1)</script>")
        self.assertEqual(response.getheader("Content-Type"), "application/octet-stream")
        self.assertEqual(response.getheader("X-Content-Type-Options"), "nosniff")
        self.assertTrue(response.getheader("Content-Disposition").startswith("attachment"))
        self.assertTrue(response.getheader("Content-Security-Policy").startswith("sandbox"))

    def test_names_of_files_stay_in_their_header(self):
        for name, shown in (('a"\r\nSet-Cookie: x=1', "a%22__Set-Cookie%3A%20x%3D1"), ("naïve 水.txt", "na%C3%AFve%20%E6%B0%B4.txt"),
                            ("\u202etxt.exe", "_txt.exe"), (b"\xff\xfe.bin", "__.bin")):
            path = name if isinstance(name, bytes) else name.encode()
            self.node.cli("put", "v", "-", b"/" + path, input=b"x")
            response = self.enter().ask("/file?volume=v&path=" + "".join(f"%{byte:02x}" for byte in path))
            self.assertEqual(response.body, b"x")
            self.assertIsNone(response.getheader("Set-Cookie"))
            self.assertTrue(response.getheader("Content-Disposition").endswith(f"filename*=UTF-8''{shown}"), response.getheader("Content-Disposition"))

    def test_parts_of_a_file(self):
        data = bytes(range(256)) * 12_000  # three pieces
        self.node.cli("put", "v", "-", "/big", input=data)
        visitor = self.enter()
        whole = visitor.ask("/file?volume=v&path=big")
        self.assertEqual((whole.status, whole.body), (200, data))
        for asked, part in (("bytes=0-9", data[:10]), ("bytes=1048570-1048590", data[1048570:1048591]), ("bytes=-7", data[-7:]), ("bytes=3000000-", data[3000000:]),
                            ("bytes=3000000-99999999", data[3000000:])):
            response = visitor.ask("/file?volume=v&path=big", Range=asked, If_Range=whole.getheader("ETag"))
            self.assertEqual((response.status, response.body), (206, part), asked)
        self.assertEqual(visitor.ask("/file?volume=v&path=big", Range=f"bytes={len(data)}-").status, 416)
        self.assertEqual(visitor.ask("/file?volume=v&path=big", Range="bytes=0-9", If_Range='"another"').status, 200)

    def test_a_file_that_cannot_be_sent_is_no_success(self):
        """A browser would save the error."""
        visitor = self.enter()
        stamp = visitor.call("fs.stat", volume="v", path="page.html")["stamp"]
        self.assertEqual(visitor.ask(f"/file?volume=v&path=page.html&stamp={stamp}").status, 200)
        for asked, status, symbol in (("v&path=none", 404, "NOTFOUND"), ("none&path=page.html", 404, "NOTFOUND"), ("v&path=page.html&at=x", 400, "INVALID"),
                                      ("v&path=page.html&stamp=00", 409, "STALE")):
            response = visitor.ask(f"/file?volume={asked}")
            self.assertEqual((response.status, json.loads(response.body)["error"][0]), (status, symbol), asked)

    def test_a_poll_brings_only_what_has_changed(self):
        visitor = self.enter()

        def poll(since):
            answer = json.loads(visitor.ask(f"/events?since={since}").body)["result"]
            return answer["cursor"], [event["name"] for event in answer["events"]]

        remora.wait_for("all sections have arrived", lambda: poll(0)[1] == ["status", "members", "transfers"])
        cursor = poll(0)[0]
        self.node.cli("put", "v", "-", "/polled", input=b"x")
        remora.wait_for("the status has changed", lambda: "status" in poll(cursor)[1])
        self.assertNotIn("members", poll(cursor)[1])
        self.assertEqual(visitor.ask("/events?since=soon").status, 400)

    def test_who_says_too_much_or_stays_too_long(self):
        self.assertEqual(self.visitor.ask("/", X_Long="y" * 100_000).status, 431)
        with contextlib.ExitStack() as stack:
            guests = [stack.enter_context(socket.create_connection(("127.0.0.1", self.visitor.port), timeout=60 * remora.SLOW)) for _ in range(96)]
            with self.assertRaises(OSError):  # a byte now and then is no reason to stay
                deadline = time.monotonic() + remora.READY_S
                while time.monotonic() < deadline:
                    guests[0].sendall(b"X")
                    time.sleep(0.5)
        remora.wait_for("the page is not served any more", lambda: self.visitor.ask("/").status == 200)

    def test_who_may_ask_for_a_link(self):
        plain = remora.Node(self.directory, "n2", remora.free_ports(1)[0], []).start()
        self.assertIn(b"--http", plain.cli("dashboard", check=2).stderr)
        self.assertIn(b'no volume "none"', self.node.cli("dashboard", "none", check=1).stderr)
        self.assertTrue(link(self.node, "v")[0].endswith("&volume=v"))

    @unittest.skipUnless(os.geteuid() == 0, "only root can become another user")
    def test_a_link_has_the_rights_of_who_asked(self):
        """And no more, whatever else the node's own user may."""
        node = serve_page(remora.Node(self.directory, "n4", remora.free_ports(1)[0], ["--allow", f"uid:{STRANGER}=logs,weights:ro"])).start()
        node.wait_cluster()
        for volume in ("logs", "weights", "secret"):
            node.cli("volume", "create", volume)
            for text in (b"first", b"second"):
                node.cli("put", "--force", volume, "-", "/file", input=text)
        os.chmod(self.directory, 0o755)
        groups = os.getgroups()
        os.setgroups([])
        os.setegid(STRANGER)
        os.seteuid(STRANGER)
        try:
            api = node.api()
        finally:
            os.seteuid(0)
            os.setegid(0)
            os.setgroups(groups)
        with api:
            url = api.call("dashboard.link", writes=True)["url"]
            with self.assertRaises(remora.ApiError):
                api.call("dashboard.link", volume="secret")
        visitor = Visitor(node)
        visitor.enter(url.split("#link=")[1])
        self.assertEqual({volume["name"] for volume in visitor.call("cluster.status")["volumes"]}, {"logs", "weights"})
        self.assertEqual(visitor.ask("/file?volume=weights&path=file").body, b"second")
        for asked in ("/file?volume=secret&path=file", "/api/fs.list?volume=secret&path=", "/api/volume.log?name=secret"):
            self.assertEqual(json.loads(visitor.ask(asked).body)["error"][0], "DENIED", asked)
        for volume, bytes_then in (("logs", b"first"), ("weights", b"second")):
            first = visitor.call("volume.history", name=volume, path="file")["versions"][-1]["commit"]
            visitor.ask(f"/restore?volume={volume}&path=file&at={first}", "POST", Origin=f"http://{visitor.host}")
            self.assertEqual(node.cli("cat", volume, "/file").stdout, bytes_then)

    def test_a_browser_is_opened_without_telling_others(self):
        """All users can read the arguments of a program: the link is not among them."""
        home = self.enterContext(tempfile.TemporaryDirectory(prefix="remora-test-"))
        program = os.path.join(home, "xdg-open")
        with open(program, "w") as f:
            f.write('#!/bin/sh\necho "$@" >"$XDG_RUNTIME_DIR/arguments"\nstat -c %a "$1" >"$XDG_RUNTIME_DIR/mode"\ncat "$1" >"$XDG_RUNTIME_DIR/page"\n')
        os.chmod(program, 0o700)
        reader, terminal = os.openpty()
        environment = {"PATH": f"{home}:{os.environ['PATH']}", "DISPLAY": ":9", "XDG_RUNTIME_DIR": home, "REMORA_SOCKET": self.node.socket}
        subprocess.run([remora.REMORA, "dashboard", "v"], stdout=terminal, env=environment, check=True)
        printed = os.read(reader, 4096).decode().strip()
        os.close(terminal)
        os.close(reader)
        said = {}
        for name in ("arguments", "mode", "page"):
            with open(os.path.join(home, name)) as f:
                said[name] = f.read().strip()
        self.assertNotIn("link=", said["arguments"])
        self.assertEqual(said["mode"], "600")
        self.assertIn(f"url={printed}", said["page"])
        self.assertIsNotNone(json.loads(self.visitor.enter(printed.split("#link=")[1].split("&")[0]).body)["result"])

    def test_links_live_on_when_the_node_begins_anew(self):
        """In the same process: here for a key with which it may not vote any more."""
        key, lesser = (os.path.join(self.directory, name) for name in ("key", "lesser"))
        remora.run("keygen", key, check=True)
        remora.run("keygen", lesser, "--from", key, "--role", "cache", check=True)
        node = serve_page(remora.Node(self.directory, "n5", remora.free_ports(1)[0], ["--key", key])).start()
        node.cli("cluster", "init")
        node.wait_cluster()
        visitor = Visitor(node)
        visitor.enter(link(node, "--write")[1])
        before = json.loads(visitor.ask("/session").body)["result"]
        os.replace(lesser, key)
        node.process.send_signal(signal.SIGHUP)
        remora.wait_for(node.tail, lambda: node.tail(1 << 20).count("info start ") == 2)
        after = json.loads(visitor.ask("/session").body)["result"]
        self.assertEqual((after["writes"], after["uid"]), (before["writes"], before["uid"]))
        self.assertEqual(visitor.ask("/api/cluster.members").status, 200)

    def test_a_restart_ends_all_links(self):
        node = serve_page(remora.Node(self.directory, "n3", remora.free_ports(1)[0], [])).start()
        node.wait_cluster()
        visitor = Visitor(node)
        visitor.enter(link(node)[1])
        self.assertEqual(visitor.ask("/api/cluster.status").status, 200)
        remora.wait_for("the status is polled", lambda: json.loads(visitor.ask("/events").body)["result"]["events"])  # somebody watches while it ends
        self.assertEqual(node.stop(), 0)
        node.start()
        self.assertEqual(visitor.ask("/api/cluster.status").status, 401)


if __name__ == "__main__":
    unittest.main(verbosity=2)
