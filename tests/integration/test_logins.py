"""Nodes and commands with the logins that a user has: helpers and terminals, stale credentials beside public sources, and private CAs. All servers are mocks."""
import json
import os
import pathlib
import pty
import socket
import subprocess
import sys
import unittest
from typing import Any

import aws_cli
import buckets
import remora
from http_servers import Mock, Request, make_certificate
from hub_server import INVALID_TOKEN
from origins import OriginCluster

KEYLESS: dict[str, Any] = {"AWS_ACCESS_KEY_ID": None, "AWS_SECRET_ACCESS_KEY": None}
KEY = json.dumps({"Version": 1, "AccessKeyId": "ann", "SecretAccessKey": "secret"})
SSO = "[default]\nsso_account_id = 1\n"
DENIED = 403, {}, b"<Error><Code>AccessDenied</Code></Error>"
LISTING = b"<ListBucketResult><IsTruncated>false</IsTruncated><Contents><Key>p/f</Key><Size>4</Size><ETag>e</ETag></Contents></ListBucketResult>"


def serve(request: Request) -> Any:
    """A bucket with the object p/f."""
    if "list-type" in request.target:
        return 200, {}, LISTING
    if not request.target.endswith("/f"):
        return 404, {}, b"<Error><Code>NoSuchKey</Code></Error>"
    return 200, {"ETag": '"e"'}, b"data"


def signer_of(request: Request) -> str:
    """The key id, or ""."""
    return str(request.headers.get("Authorization", "")).partition("Credential=")[2].partition("/")[0]


class Case(unittest.TestCase):
    def setUp(self) -> None:
        self.at = self.enterContext(remora.scratch())
        self.server = self.enterContext(Mock(serve))

    def write(self, name: str, text: str) -> str:
        return str(buckets.source(self.at, text.encode(), name)["file"])

    def client(self, may_be_anonymous: bool = False, **variables: Any) -> Any:
        return self.enterContext(buckets.Client(buckets.environment(self.server.url, **variables), may_be_anonymous=may_be_anonymous))

    def get(self, client: Any, cause: str = "ok", key: str = "p/f", **fields: str) -> str:
        """Returns the message."""
        return str(client("get", key, cause, file=f"{self.at}/sink", size=4, **fields)["message"])

    def take_signers(self) -> list[str]:
        signers = [signer_of(request) for request in self.server.requests]
        self.server.requests.clear()
        return signers


class Helpers(Case):
    def with_cli(self, script: str, config: str) -> Any:
        return self.client(**KEYLESS, PATH=aws_cli.install(self.at, script), AWS_CONFIG_FILE=self.write("config", config))

    def test_a_login_precedes_the_later_sources(self) -> None:
        self.get(self.with_cli(f"echo '{KEY}'", "[default]\nlogin_session = ann\naws_access_key_id = old\naws_secret_access_key = old\n"))
        self.assertEqual(self.take_signers(), ["ann"])

    def test_an_expired_login_names_its_remedy(self) -> None:
        message = self.get(self.with_cli("exit 255", SSO + f"credential_process = echo '{KEY}'\n"), "no_credentials")
        self.assertRegex(message, "profile default, single sign-on.*run `aws sso login`")
        self.assertEqual(self.take_signers(), [])

    def test_a_missing_or_old_cli_is_named_unless_the_profile_has_a_process(self) -> None:
        for script in ("exit 127", "exit 2", "exit 252"):
            self.assertIn("install version 2.9", self.get(self.with_cli(script, SSO), "no_credentials"))
            self.get(self.with_cli(script, SSO + f"credential_process = echo '{KEY}'\n"))
            self.assertEqual(self.take_signers(), ["ann"])

    def test_only_a_command_lends_its_terminal(self) -> None:
        helper = self.write("helper", f"if (: </dev/tty) || [ -t 0 ] || [ -t 2 ]; then echo '{KEY}'; else exit 1; fi")
        environment = buckets.environment(self.server.url, **KEYLESS, AWS_CONFIG_FILE=self.write("config", f"[default]\ncredential_process = sh {helper}\n"))
        self.server.respond = lambda _: DENIED
        master, terminal = pty.openpty()
        self.addCleanup(os.close, master)
        self.addCleanup(os.close, terminal)

        def start(*words: str) -> "subprocess.Popen[bytes]":
            return subprocess.Popen(["setsid", "--ctty", remora.REMORA, *words], env=environment, stdin=terminal, stdout=subprocess.DEVNULL, stderr=terminal)

        start("bucket", "check", "s3://bucket").wait()
        self.assertIn("ann", self.take_signers())

        path = f"{self.at}/socket"
        with start("node", "--data", f"{self.at}/data", "--socket", path, "--free-space", "0") as node:
            try:
                remora.wait_for("the node", lambda: remora.run("volume", "list", socket_path=path).returncode == 0)
                result = remora.run("volume", "create", "v", "--origin", "s3://bucket/p", socket_path=path)
            finally:
                node.terminate()
        self.assertRegex(result.stderr.decode(), "node .* credential_process of profile default.*a node has no terminal")
        self.assertNotIn("ann", self.take_signers())


class Instance(Case):
    def test_the_region_is_that_of_the_instance_unless_one_is_configured(self) -> None:
        answers = {"/latest/api/token": b"session", "/latest/meta-data/placement/region": b"eu-north-1"}
        metadata = self.enterContext(Mock(lambda request: (200, {}, answers[request.target])))
        proxy = self.enterContext(Mock(lambda _: (403, {}, b"")))  # It receives what would go to AWS.
        environment = buckets.environment(self.server.url, AWS_EC2_METADATA_DISABLED=None, AWS_EC2_METADATA_SERVICE_ENDPOINT=metadata.url,
                                          AWS_METADATA_SERVICE_TIMEOUT="100", AWS_MAX_ATTEMPTS="1", https_proxy=proxy.url)
        del environment["AWS_ENDPOINT_URL"]

        for variables, is_anonymous, region in (({}, False, "eu-north-1"), ({}, True, "eu-north-1"), ({"AWS_REGION": "sa-east-1"}, False, "sa-east-1"),
                                                ({"AWS_EC2_METADATA_DISABLED": "true"}, False, "us-east-1")):
            with buckets.Client({**environment, **variables}, anonymous=is_anonymous) as client:
                client("list", None, "unavailable")
                client("list", None, "unavailable", bucket="other")
            self.assertEqual([request.target for request in proxy.requests[-2:]], [f"{name}.s3.{region}.amazonaws.com:443" for name in ("bucket", "other")])
        self.assertEqual(len(metadata.requests), 2 * len(answers))

    def test_imds_v1_serves_a_container_beyond_the_hop_limit_unless_it_is_disabled(self) -> None:
        metadata = self.enterContext(Mock(lambda request: b"" if request.method == "PUT" else (200, {}, KEY.encode() if request.target.endswith("role") else b"role")))
        variables = {**KEYLESS, "AWS_EC2_METADATA_DISABLED": None, "AWS_EC2_METADATA_SERVICE_ENDPOINT": metadata.url, "AWS_METADATA_SERVICE_TIMEOUT": "100"}
        self.get(self.client(**variables, AWS_EC2_METADATA_V1_DISABLED="true"), "no_credentials")
        self.get(self.client(**variables))
        self.assertEqual(self.take_signers(), ["ann"])


class PublicBuckets(Case):
    def setUp(self) -> None:
        super().setUp()
        self.server.respond = lambda request: DENIED if signer_of(request) else serve(request)

    def test_each_read_finds_the_way_that_works(self) -> None:
        client = self.client(may_be_anonymous=True)
        self.get(client)
        self.get(client)
        self.assertEqual(self.take_signers(), [buckets.KEY_ID, "", ""])

        self.server.respond = lambda request: serve(request) if signer_of(request) else DENIED
        self.get(client)
        self.get(client)
        self.assertEqual(self.take_signers(), ["", buckets.KEY_ID, buckets.KEY_ID])

    def test_a_private_object_fails_with_the_error_of_the_credentials(self) -> None:
        self.assertIn("the environment variables lack the permission", self.get(self.client(may_be_anonymous=True), "no_permission", "hidden behind 404"))
        self.assertEqual(self.take_signers(), [buckets.KEY_ID, ""])

    def test_a_failed_login_hides_only_private_objects(self) -> None:
        client = self.client(True, **KEYLESS, PATH=aws_cli.install(self.at, "exit 255"), AWS_CONFIG_FILE=self.write("config", SSO))
        self.get(client)
        self.assertIn("aws sso login", self.get(client, "no_credentials", "private"))

    def test_writes_and_the_buckets_of_volumes_are_always_signed(self) -> None:
        self.get(self.client(), "no_permission")
        self.client(may_be_anonymous=True)("delete", "p/f", "no_permission")
        self.assertEqual(self.take_signers(), [buckets.KEY_ID] * 2)


class Network(Case):
    def test_a_download_follows_redirects_without_credentials(self) -> None:
        cdn = self.enterContext(Mock(serve))
        for host, base in ((cdn, cdn.url), (self.server, "")):
            self.server.respond = lambda request, base=base: serve(request) if "/cdn/" in request.target else (302, {"Location": f"{base}/cdn/f"}, b"")
            client = self.client(AWS_SESSION_TOKEN="token")
            self.get(client, if_match='"e"')
            self.assertEqual(buckets.read(f"{self.at}/sink"), b"data")
            self.assertEqual([name for name in host.requests[-1].headers if name.lower().startswith(("authorization", "x-amz-"))], [])
            self.get(client, "changed", if_match='"older"')

    def test_the_target_of_a_redirect_does_not_speak_for_the_bucket(self) -> None:
        cdn = self.enterContext(Mock(serve))
        self.server.respond = lambda _: (307, {"Location": f"{cdn.url}/absent"}, b"")
        client = self.client()
        self.assertIn("redirects to an address", self.get(client, "unavailable"))

        cdn.respond = lambda _: (200, {}, b"page")
        self.get(client, "protocol")
        cdn.requests.clear()
        client("put", "p/f", "other", **buckets.source(self.at, b"data"))
        self.assertEqual(cdn.requests, [])

    def test_requests_ca_bundle_applies_unless_aws_has_its_own(self) -> None:
        ours, other = make_certificate(self.at, "ours"), make_certificate(self.at, "other")
        self.server = self.enterContext(Mock(serve, ours))
        self.get(self.client(REQUESTS_CA_BUNDLE=ours[0]))
        self.get(self.client(REQUESTS_CA_BUNDLE=ours[0], AWS_CA_BUNDLE=other[0]), "tls")
        self.get(self.client(REQUESTS_CA_BUNDLE=f"{self.at}/absent"), "tls")

    def test_a_dead_address_of_the_server_is_skipped(self) -> None:
        """In namespaces of its own, the test runs itself again with another /etc/hosts."""
        if "REMORA_TEST_HOSTS" not in os.environ:
            # Both addresses need the same port, which another test may have at 127.0.0.1.
            hosts = self.write("hosts", "127.0.0.3 s3.test\n127.0.0.2 s3.test\n")
            isolate = ["unshare", "--map-root-user", "--mount", "sh", "-ec", 'mount --bind "$0" /etc/hosts; exec "$@"', hosts]
            if subprocess.run([*isolate, "true"], check=False).returncode != 0:
                self.skipTest("this user cannot make a mount namespace")
            subprocess.run([*isolate, sys.executable, __file__, self.id().split(".", 1)[1]], env={**os.environ, "REMORA_TEST_HOSTS": hosts}, check=True)
            return

        dead, alive = socket.gethostbyname_ex("s3.test")[2]
        server = self.enterContext(Mock(serve, address=alive))
        # A listener whose queue is full drops further connections silently.
        self.enterContext(socket.create_server((dead, server.server_port), backlog=0))
        self.enterContext(socket.create_connection((dead, server.server_port)))
        with buckets.Client(buckets.environment(f"http://s3.test:{server.server_port}", AWS_MAX_ATTEMPTS="3"), stall_ms=4000) as client:
            self.get(client)


class Sources(unittest.TestCase):
    """Origins and imports, on a node whose S3 key is denied and whose Hub token is invalid."""
    home: pathlib.Path
    cluster: Any
    node: Any

    @classmethod
    def setUpClass(cls) -> None:
        server = cls.enterClassContext(Mock(lambda request: DENIED if signer_of(request) else serve(request)))
        cls.home = pathlib.Path(cls.enterClassContext(remora.scratch()))
        (cls.home / "token").write_text(INVALID_TOKEN)
        cls.cluster = cls.enterClassContext(OriginCluster(1, endpoint=server.url, environments={1: {"HF_TOKEN": "", "HF_HOME": str(cls.home)}}))
        cls.node = cls.cluster[1]
        cls.cluster.hub.publish("owner/public", {"f": b"data"})
        cls.cluster.hub.publish("owner/private", {"f": b"data"}, private=True)

    def run_command(self, *words: str, **variables: str) -> Any:
        return remora.run(*words, socket_path=self.node.socket, env={**self.node.environment, **variables})

    def test_public_sources_are_read(self) -> None:
        for name, url in (("bucket", "s3://bucket/p"), ("hub", "hf://owner/public")):
            self.cluster.create(name, url=url)
            self.assertEqual(self.node.cli("cat", f"{name}:/f").stdout, b"data")

            self.node.cli("volume", "create", f"{name}-copy")
            result = self.run_command("import", f"{name}-copy", url)
            self.assertEqual(result.returncode, 0, result.stderr)
            self.assertEqual(self.node.cli("cat", f"{name}-copy:/f").stdout, b"data")

    def test_a_private_repository_blames_the_token(self) -> None:
        self.node.cli("volume", "create", "copy")
        for words in (("volume", "create", "private", "--origin", "hf://owner/private"), ("import", "copy", "hf://owner/private")):
            result = self.run_command(*words)
            self.assertEqual(result.returncode, 7, result.stderr)
            self.assertIn(f"rejects the token in {self.home}/token", result.stderr.decode())

    def test_the_token_can_be_switched_off(self) -> None:
        self.node.cli("volume", "create", "unsigned")
        self.cluster.hub.requests.clear()
        self.assertEqual(self.run_command("import", "unsigned", "hf://owner/public", HF_HUB_DISABLE_IMPLICIT_TOKEN="yes").returncode, 0)
        self.assertEqual({request.headers["Authorization"] for request in self.cluster.hub.requests}, {None})


if __name__ == "__main__":
    unittest.main(verbosity=2)
