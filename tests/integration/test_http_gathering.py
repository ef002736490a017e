"""A download lets the bytes of a piece gather in its socket, so that it is not woken for each packet.
No byte may get stuck there."""
import os
import time
import unittest

import remora
from buckets import Client, environment, read
from http_servers import Server, make_certificate

PACKET = 1000
PIECE = 1 << 20


class Trickle(Server):
    """Sends the requested range of its data in packets, with a pause before each."""

    def __init__(self, data, pause_s, certificate=None):
        super().__init__(certificate)
        self.data, self.pause_s = data, pause_s

    def serve(self, handler):
        first, last = map(int, handler.headers["Range"].removeprefix("bytes=").split("-"))
        body = self.data[first:last + 1]
        sent = f"bytes {first}-{first + len(body) - 1}/{len(self.data)}"
        handler.send_head(206, [("Content-Length", len(body)), ("Content-Range", sent)])

        for at in range(0, len(body), PACKET):
            time.sleep(self.pause_s)
            handler.wfile.write(body[at:at + PACKET])


class Gathering(unittest.TestCase):
    def setUp(self):
        self.at = self.enterContext(remora.scratch())

    def start(self, size, pause_s, certificate=None, **options):
        self.server = self.enterContext(Trickle(os.urandom(size), pause_s, certificate))
        variables = {"AWS_CA_BUNDLE": certificate[0]} if certificate else {}
        self.client = self.enterContext(Client(environment(self.server.url, **variables), **options))

    def get(self, size, **fields):
        result = self.client("get", "key", offset=0, size=size, file=f"{self.at}/sink", **fields)

        expected = self.server.data[:size]
        self.assertEqual(read(f"{self.at}/sink")[:len(expected)], expected)
        self.assertEqual(self.client.counters["retries"], 0)
        return result

    def test_packets_reach_the_sink_together(self):
        packets = 600
        self.start(packets * PACKET, 0.001)

        self.assertLess(self.get(packets * PACKET, piece_size=PIECE)["writes"], packets / 2)

    def test_a_slow_download_does_not_seem_stalled(self):
        self.start(40 * PACKET, 0.1, stall_ms=3000)  # The body takes 4 s.

        self.get(40 * PACKET, piece_size=PIECE)

    def test_the_connection_then_carries_a_small_response(self):
        for certificate in None, make_certificate(self.at, "server"):
            with self.subTest(is_tls=certificate is not None):
                self.start(300 * PACKET, 0.001, certificate)

                self.get(PIECE, piece_size=PIECE)  # The object ends before the piece does.
                self.get(10)
                self.assertEqual(self.client.counters["connections"], 1)


if __name__ == "__main__":
    unittest.main(verbosity=2)
