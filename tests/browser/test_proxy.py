"""The dashboard behind nginx on loopback, with --http-url."""
# Labels: gate
import contextlib
import json
import shutil
import socket
import subprocess
import unittest

from browser import CHROMIUM, DRIVER, Browser, Visitor, link, remora, serve_page

NGINX = shutil.which("nginx") or shutil.which("nginx", path="/usr/sbin")
NAME = "ops.example"

SETTINGS = """
daemon off;
master_process off;
pid nginx.pid;
events {{}}
http {{
    access_log off;
    client_body_temp_path .; proxy_temp_path .; fastcgi_temp_path .; uwsgi_temp_path .; scgi_temp_path .;
    server {{
        listen 127.0.0.1:{port} ssl;
        ssl_certificate certificate.pem;
        ssl_certificate_key key.pem;
        location /tools/remora/ {{ {rules} }}
    }}
}}
"""
REWRITING = "proxy_pass http://127.0.0.1:{}/;"  # nginx removes the prefix and replaces Host.
PRESERVING = "proxy_pass http://127.0.0.1:{}; proxy_set_header Host $host;"  # nginx keeps the prefix and the host name.


@contextlib.contextmanager
def node_at(url):
    with remora.scratch() as directory:
        node = serve_page(remora.Node(directory, "n1", remora.free_ports(1)[0], ["--http-url", url])).start()
        node.wait_cluster()
        yield node


@contextlib.contextmanager
def nginx(directory, port, rules):
    subprocess.run(["openssl", "req", "-x509", "-newkey", "ec", "-pkeyopt", "ec_paramgen_curve:P-256", "-nodes", "-subj", f"/CN={NAME}",
                    "-keyout", "key.pem", "-out", "certificate.pem"], cwd=directory, check=True, capture_output=True)
    with open(f"{directory}/nginx.conf", "w", encoding="ascii") as file:
        file.write(SETTINGS.format(port=port, rules=rules))
    with subprocess.Popen([NGINX, "-p", directory, "-c", "nginx.conf", "-e", "stderr"]) as process:
        try:
            remora.wait_for("nginx does not listen", lambda: socket.create_connection(("127.0.0.1", port)).close() is None)
            yield
        finally:
            process.terminate()


@unittest.skipUnless(NGINX and CHROMIUM and DRIVER, "needs nginx, chromium and chromedriver")
class BehindNginx(unittest.TestCase):
    def use(self, rules):
        port = remora.free_ports(1)[0]
        public = f"https://{NAME}:{port}/tools/remora/"
        with node_at(public) as node, nginx(node.directory, port, rules.format(node.page_port)), Browser(proxy=NAME) as browser:
            node.cli("volume", "create", "models")
            node.cli("put", "models", "-", "/notes.txt", input=b"first version")
            browser.open(public)
            browser.see("models")  # from the metrics, without a link
            url = link(node, "models")[0]
            self.assertTrue(url.startswith(f"{public}#link="), url)
            browser.open(url)
            browser.see("notes.txt")
            node.cli("put", "models", "-", "/later.txt", input=b"pushed by an event")
            browser.click("later.txt")
            browser.see("pushed by an event")
            self.assertEqual(browser.download("later.txt"), b"pushed by an event")
            (cookie,) = browser.driver.get_cookies()
            self.assertEqual((cookie["path"], cookie["secure"], cookie["httpOnly"]), ("/tools/remora/", True, True))

            node.cli("rm", "models", "/later.txt")
            browser.paste(link(node, "--write")[0])
            browser.click("Restore")
            browser.see("The version was restored")
            self.assertEqual(node.cli("cat", "models", "/later.txt").stdout, b"pushed by an event")

            node.stop()  # nginx now answers with a page of its own.
            browser.see("The node is not responding", "#state")
            browser.open("about:blank")
            browser.forgive("502")

    def test_a_proxy_that_rewrites_path_and_host(self):
        self.use(REWRITING)

    def test_a_proxy_that_preserves_path_and_host(self):
        self.use(PRESERVING)


class PublicUrl(unittest.TestCase):
    def test_only_the_public_host_and_origin_are_added(self):
        with node_at("HTTPS://Ops.Example:443/remora") as node:
            visitor = Visitor(node)
            url, secret = link(node)
            self.assertEqual(url, f"https://{NAME}/remora/#link={secret}")

            def log_in(host, origin, **headers):
                return visitor.ask("/remora/session", "POST", Host=host, Origin=origin, Authorization=f"Bearer {secret}", **headers)

            for host in NAME, visitor.host:
                self.assertRegex(log_in(host, f"https://{NAME}").getheader("Set-Cookie"), "Path=/remora/;.*; Secure$")
                for origin in None, f"http://{NAME}", f"https://{NAME}:8443", f"https://{NAME}.example", "https://other.example":
                    self.assertEqual(log_in(host, origin).status, 403, origin)
                self.assertEqual(log_in(host, f"https://{NAME}", Sec_Fetch_Site="same-site").status, 403)
            self.assertEqual(log_in("other.example", f"https://{NAME}").status, 421)
            self.assertIn("Path=/;", visitor.enter(secret).getheader("Set-Cookie"))  # Direct access still works.
            self.assertIn("volumes", visitor.call("cluster.status"))
            self.assertEqual(visitor.ask("/remora", Host=NAME).getheader("Location"), "/remora/")
            self.assertEqual(json.loads(visitor.ask("/remorasession").body)["error"][0], "NOTFOUND")
            self.assertIn("sandbox", visitor.ask("/remora/file?volume=v&path=f").getheader("Content-Security-Policy"))

    def test_urls_that_are_accepted(self):
        for given, expected in ("http://[::1]:8080", "http://[::1]:8080/"), ("http://a:80/b.c/~d/", "http://a/b.c/~d/"):
            with node_at(given) as node:
                self.assertEqual(link(node)[0].partition("#")[0], expected)

    def test_urls_that_are_refused(self):
        with remora.scratch() as directory:
            node = remora.Node(directory, "n1", remora.free_ports(1)[0], [])
            self.assertIn(b"also set http", remora.run(*node.command()[1:], "--http-url", "https://a/").stderr)
            serve_page(node)
            for url in ("a", "ftp://a", "https://", "https://a:0", "https://a:65536", "https://a:", "https://u@a", "https://[::1", "https://a//",
                        "https://a/b//c", "https://a/../b", "https://a/b?c", "https://a/#b", "https://a/b;c", 'https://a/"', "https://a/api/",
                        "https://a/" + 151 * "b"):
                result = remora.run(*node.command()[1:], "--http-url", url, timeout=remora.READY_S)
                self.assertEqual(result.returncode, 2, url)
                self.assertIn(b"cannot be used", result.stderr)


if __name__ == "__main__":
    unittest.main()
