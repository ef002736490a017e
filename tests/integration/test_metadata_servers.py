"""Gives the same absent, late and refusing metadata servers to Remora, google-auth and azure-identity, and compares the
identities that they end up with. Every server is a mock on loopback, which the environment names.

A server that accepts no connection counts as late if a variable names it, and Google's also in a pod or on a machine of Google
Cloud. After the retries it counts as absent, unless this is such a machine or the server has issued a token before.

The clients pause for up to 75 s between their attempts, so all cases of a cloud run at once."""
# Labels: gate
import concurrent.futures
import contextlib
import dataclasses
import itertools
import json
import os
import pathlib
import socket
import threading
import time
import unittest
from collections.abc import Callable, Iterator
from typing import Any

import azure_cloud
import clouds
import google_cloud
import remora
from http_servers import Mock, Request

Variables = dict[str, str]
NOBODY = None  # The client has reported an error.
LATE_S = 0.5  # Both makers' clients try again at least 3 s after their first attempt.

# Each program announces its first attempt, and its result is a token or None.
GOOGLE_AUTH = """
import requests, google.auth, google.auth.transport.requests
request = google.auth.transport.requests.Request()
requests.get(argument)
try:
    credentials, _ = google.auth.default(["https://www.googleapis.com/auth/devstorage.read_write"], request)
    credentials.refresh(request)
    result = credentials.token
except google.auth.exceptions.GoogleAuthError:
    result = None
"""

AZURE_IDENTITY = """
import requests, azure.core.exceptions, azure.identity
credential = azure.identity.DefaultAzureCredential(exclude_shared_token_cache_credential=True)
requests.get(argument)
try:
    result = credential.get_token("https://storage.azure.com/.default").token
except azure.core.exceptions.ClientAuthenticationError:
    result = None
"""


@dataclasses.dataclass
class Server:
    """How a metadata server behaves, and what the clients should make of it."""
    identity: str | None  # that the maker's client uses
    failure: clouds.Response | bytes | None = None  # b"" closes the connection
    failures: int | None = None  # before it issues a token; None: it never does
    listens: str = "at once"  # or "late", "never", or "without answering"
    variables: Variables = dataclasses.field(default_factory=dict)
    error: str | None = None  # Remora reports this, and uses no identity. Otherwise it agrees with the maker's client.


class Delayed(Mock):
    """Its port refuses connections until `listen`."""

    def server_activate(self) -> None:
        pass

    def listen(self, stack: contextlib.ExitStack) -> None:
        self.socket.listen()
        stack.enter_context(self)


class Comparison(unittest.TestCase):
    program: str
    tokens: Any
    names = itertools.count()

    def setUp(self) -> None:
        clouds.installed("clients")
        self.at = self.enterContext(remora.scratch())
        self.node = self.enterContext(remora.Alone())
        self.node.cli("volume", "create", "vol")

    def variables(self, metadata_url: str) -> Variables:
        raise NotImplementedError

    def locate(self, storage_url: str) -> tuple[str, Variables]:
        """The URL to import, and the variables that lead to the storage service."""
        raise NotImplementedError

    def serve(self, request: Request) -> clouds.Response:
        raise NotImplementedError

    @contextlib.contextmanager
    def metadata(self, server: Server) -> Iterator[tuple[Variables, Callable[[], None]]]:
        """Yields a client's environment, and what to call just before its first attempt."""
        asked = itertools.count()

        def respond(request: Request) -> Any:
            # google-auth first asks for the root, only to see which cloud the server belongs to.
            is_own = isinstance(server.failure, tuple) and "Metadata-Flavor" in server.failure[1]
            if server.failure is None or (is_own and not clouds.split(request)[0].endswith("/token")):
                return self.tokens.answer(request)
            if server.failures is None or next(asked) < server.failures:
                return server.failure
            return self.tokens.answer(request)

        with contextlib.ExitStack() as stack:
            mock = Delayed(respond)
            stack.callback(mock.server_close)
            timer = threading.Timer(LATE_S, mock.listen, [stack])
            if server.listens == "at once":
                mock.listen(stack)
            elif server.listens == "without answering":
                mock.socket.listen(0)  # A full queue ignores further connections, as a missing machine does.
                stack.enter_context(socket.create_connection(mock.server_address))

            yield {**self.variables(mock.url), **server.variables}, timer.start if server.listens == "late" else lambda: None
            if timer.is_alive():
                timer.join()

    def identity_of(self, token: str | None) -> str | None:
        return str(self.tokens.issued[token][0]) if token else NOBODY

    def run_original(self, server: Server) -> str | None:
        with self.metadata(server) as (variables, begin), Mock(lambda _: begin() or (200, {}, b"")) as announcements:
            return self.identity_of(clouds.run_original(self.program, variables, announcements.url))

    def run_remora(self, server: Server) -> tuple[set[str | None], str]:
        """Returns the identities that the storage service has seen, and the messages."""
        with self.metadata(server) as (variables, begin), Mock(self.serve) as storage:
            address, endpoint = self.locate(storage.url)
            begin()
            result = self.node.cli("import", "vol", address, f"/{next(self.names)}/", env={**variables, **endpoint}, check=None)

        identities = {self.tokens.identity_of(request) for request in storage.requests}
        self.assertEqual(result.returncode, 7 if identities == {NOBODY} else 0, result.stderr)
        return identities, result.stderr.decode()

    def compare(self, servers: dict[str, Server]) -> None:
        with concurrent.futures.ThreadPoolExecutor(2 * len(servers)) as pool:
            runs = [(pool.submit(self.run_original, server), pool.submit(self.run_remora, server)) for server in servers.values()]

        for (name, server), (original, ours) in zip(servers.items(), runs):
            with self.subTest(name):
                identities, messages = ours.result()
                self.assertEqual(original.result(), server.identity)
                self.assertEqual(identities, {NOBODY if server.error else server.identity})
                self.assertRegex(messages, server.error or "^")


class Google(Comparison):
    program = GOOGLE_AUTH

    def variables(self, metadata_url: str) -> Variables:
        host = metadata_url.removeprefix("http://")
        return {"NO_GCE_CHECK": "", "GCE_METADATA_HOST": host, "GCE_METADATA_IP": host, "GOOGLE_CLOUD_PROJECT": "project"}

    def locate(self, storage_url: str) -> tuple[str, Variables]:
        return self.bucket.address("v"), self.bucket.variables(storage_url, credentials=False)

    def serve(self, request: Request) -> clouds.Response:
        return self.bucket.answer(request)

    def test_remora_agrees_with_google_auth(self) -> None:
        self.bucket = self.enterContext(google_cloud.Storage())
        self.bucket.put({"v/f": b"data"})
        self.tokens = self.bucket.tokens
        own, absent = google_cloud.METADATA, "does not allow anonymous access"

        self.compare({
            "healthy": Server("machine"),
            "closed port": Server(NOBODY, listens="never", error=absent),
            "missing machine": Server(NOBODY, listens="without answering", error=absent),
            "another cloud": Server(NOBODY, (404, {}, b"Not Found"), error=absent),
            "captive portal": Server(NOBODY, (200, {}, b"<html>Welcome</html>"), error=absent),
            "starts late": Server("machine", listens="late"),
            "hangs up twice": Server("machine", b"", 2),
            "throttles": Server("machine", (429, own, b""), 2),
            "busy until the last attempt": Server("machine", (503, own, b""), 4),
            "busy for longer": Server(NOBODY, (503, own, b"starting"), 5, error=r"HTTP 503 \(starting\); try again later"),
            "no binding": Server(NOBODY, (403, own, b"IAM returned 403"), error=r"metadata server.*\(IAM returned 403\)"),
            "no service account": Server(NOBODY, (404, own, b"not defined"), error="metadata server.*has a service account"),
        })


class Azure(Comparison):
    """The user has also run `az login`, which is the next source."""
    program = AZURE_IDENTITY

    def variables(self, metadata_url: str) -> Variables:
        return {"AZURE_TOKEN_CREDENTIALS": "", "AZURE_POD_IDENTITY_AUTHORITY_HOST": metadata_url,
                "AZURE_AUTHORITY_HOST": "https://127.0.0.1", "PATH": f"{self.at}:{os.defpath}"}

    def locate(self, storage_url: str) -> tuple[str, Variables]:
        return "az://account/container/v", {"AZURE_STORAGE_SERVICE_ENDPOINT": f"{storage_url}/account"}

    def serve(self, request: Request) -> clouds.Response:
        if self.tokens.identity_of(request) is None:
            return 401, {"x-ms-error-code": "NoAuthenticationInformation"}, b""
        if not azure_cloud.Azurite.is_listing(request):
            return 206, {"ETag": '"0x1"', "Content-Range": "bytes 0-3/4"}, b"data"
        blob = "<Blob><Name>v/f</Name><Properties><Etag>0x1</Etag><Content-Length>4</Content-Length></Properties></Blob>"
        return 200, {}, f"<EnumerationResults><Blobs>{blob}</Blobs><NextMarker/></EnumerationResults>".encode()

    def test_remora_agrees_with_azure_identity_or_says_why_not(self) -> None:
        def refusal(status: int, reason: str) -> clouds.Response:
            return clouds.as_json(status, {"error": "invalid_request", "error_description": reason})

        self.tokens = self.enterContext(azure_cloud.Tokens())
        login = {"accessToken": self.tokens.issue("user"), "expires_on": int(time.time()) + 3600}
        program = pathlib.Path(self.at, "az")
        program.write_text(f"#!/bin/sh\necho '{json.dumps(login)}'\n")
        program.chmod(0o755)

        self.compare({
            "healthy": Server("machine"),
            "closed port": Server("user", listens="never"),
            "missing machine": Server("user", listens="without answering"),
            "another cloud": Server("user", (401, {}, b"")),
            "refuses in plain text": Server(NOBODY, (403, {}, b"no binding for the pod"), error=r"\(no binding for the pod\)"),
            "no identity": Server("user", refusal(400, "Identity not found")),
            "starts late": Server("machine", listens="late"),
            "hangs up twice": Server("machine", b"", 2),
            "throttles": Server("machine", refusal(429, "Too many requests"), 2),
            "not found yet": Server("machine", refusal(404, "Not found"), 2),
            "busy": Server("machine", refusal(500, "Unknown"), 4),
            "being updated": Server("machine", (410, {}, b""), 3),
            # In these cases azure-identity silently continues as the user.
            "busy for good": Server("user", refusal(500, "Unknown"), error=r"HTTP 500 .*\(Unknown\); try again later"),
            "several identities": Server("user", refusal(400, "Multiple user assigned identities exist"), error=r"\(Multiple"),
            "not the named identity": Server("user", refusal(400, "Identity not found"), error=r"\(Identity not found\)",
                                             variables={"AZURE_CLIENT_ID": azure_cloud.CLIENT}),
        })

    def test_a_server_whose_update_does_not_end_is_not_replaced_by_the_login(self) -> None:
        self.tokens = self.enterContext(azure_cloud.Tokens())
        identities, messages = self.run_remora(Server(NOBODY, (410, {}, b"")))
        self.assertEqual(identities, {NOBODY})
        self.assertIn("the managed identity of this machine: the response was HTTP 410", messages)


if __name__ == "__main__":
    unittest.main()
