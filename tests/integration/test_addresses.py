"""Nodes find each other and their buckets when addresses change or die, the name server hangs, or ports are
mapped. A distant cache does not wait for one connection after another."""
# Labels: gate
import os
import socket
import time
import unittest

import buckets
import http_servers
import metrics
import networks
import remora

METRICS_PORT = 9410
SIZE = 4 << 20  # Enough for the bulk channel.


def exchange(writer: remora.Node, reader: remora.Node, path: str) -> None:
    """One node commits a file, and the other reads it."""
    data = os.urandom(SIZE)
    writer.cli("put", "v", "-", path, input=data)
    assert reader.cli("cat", "v", path).stdout == data


def read_metrics(node: networks.Node) -> dict[str, float]:
    with node.host.inside():
        return dict(metrics.parse(metrics.get(METRICS_PORT)[1]))


class Addresses(unittest.TestCase):
    def test_voters_that_return_at_each_others_addresses_are_found(self) -> None:
        with networks.Network() as network:
            voters = network.voters(3)
            voters[0].cli("volume", "create", "v")
            (cache,) = networks.start([network.node(network.host("cache"))])
            exchange(cache, voters[0], "/before")

            # Only the cache's own dials can find the voters.
            network.block_dials(cache.host)
            for voter in voters:
                voter.kill()
            network.swap(*(voter.host for voter in voters))
            networks.start(voters)

            exchange(cache, voters[0], "/after")
            exchange(voters[1], cache, "/back")

    def test_the_settings_of_the_chart_work_with_either_family_and_with_both(self) -> None:
        """Kubernetes substitutes a pod's address without brackets."""
        for family in "IPv4", "both", "IPv6":
            with self.subTest(family), networks.Network() as network:
                (voter,) = network.founders(1, listen=f"*:{networks.PORT}")
                pod = network.host("cache")
                if family == "IPv4":
                    for host in voter.host, pod:
                        host.ip(f"address flush to {host.address6}")
                elif family == "IPv6":
                    network.only_ipv6()
                address = pod.address if family == "IPv4" else pod.address6
                cache = network.node(pod, "--metrics", f"*:{METRICS_PORT}", listen=f"*:{networks.PORT}",
                                     advertise=f"{address}:{networks.PORT}")
                networks.start([voter, cache])
                voter.cli("volume", "create", "v")

                exchange(cache, voter, "/up")
                exchange(voter, cache, "/down")
                with voter.host.inside():
                    for port in networks.PORT, networks.PORT + 1, networks.PORT + 2, METRICS_PORT:
                        socket.create_connection((address, port), remora.READY_S).close()

    def test_the_first_transfer_needs_no_name_server(self) -> None:
        with networks.Network() as network:
            (voter,) = network.voters(1)
            voter.cli("volume", "create", "v")
            (cache,) = networks.start([network.node(network.host("cache"))])
            cache.cli("ls", "v")

            with network.hang_names():
                exchange(cache, voter, "/up")
                exchange(voter, cache, "/down")

    def test_a_voter_advertises_mapped_ports_to_a_cache_that_cannot_be_dialled(self) -> None:
        with networks.Network() as network:
            site = network.site()
            host = site.host("voter")
            mapped = (31007, 30412, 32555)
            site.publish(host, dict(zip(mapped, networks.PORTS)))
            network.join = f"tcp://{site.name}:{mapped[0]}"
            advertised = f"{site.name}:{','.join(map(str, mapped))}"
            voter = network.node(host, "--vote", "--expect", "1", advertise=advertised)
            voter.start().wait_cluster()
            voter.cli("volume", "create", "v")

            cache = network.node(network.host("cache"), "--metrics", f"127.0.0.1:{METRICS_PORT}")
            network.block_dials(cache.host)
            networks.start([cache])

            exchange(cache, voter, "/up")
            exchange(voter, cache, "/down")
            figures = read_metrics(cache)
            for direction in ("sent", "received"):
                self.assertGreater(figures[f"remora_bulk_{direction}_bytes_total"], SIZE // 2)


class Distance(unittest.TestCase):
    def test_the_first_read_gives_a_chunk_to_each_connection(self) -> None:
        with networks.Network() as network:
            voters = network.voters(3)
            voters[0].cli("volume", "create", "v")
            voters[0].cli("put", "v", "-", "/f", input=os.urandom(2 * SIZE))
            cache = network.node(network.host("cache"), "--metrics", f"127.0.0.1:{METRICS_PORT}")
            network.delay(cache.host, 30)
            networks.start([cache])

            with cache.api() as api:
                api.call("fs.read", view=api.view("v"), path="f", offset=0, length=1)

            remora.wait_for("four chunks arrive",
                            lambda: read_metrics(cache)["remora_contents_received_bytes_total"] >= 4 << 20)


class Bucket(http_servers.Server):
    """Has every object, closes each connection, and records the addresses at which it was reached."""

    def serve(self, handler: http_servers.Handler) -> None:
        self.requests.append(handler.connection.getsockname()[0])
        handler.send_head(200, [("Content-Length", 0), ("ETag", '"e"'), ("Connection", "close")])


class BucketAddresses(unittest.TestCase):
    """The bucket's name has three addresses. Each request is tried only once."""

    def setUp(self) -> None:
        self.network = self.enterContext(networks.Network())
        self.host = self.network.host("s3")
        self.addresses = [self.host.address, self.host.add_address(), self.host.add_address()]
        self.network.names["s3"] = self.addresses
        with self.host.inside():
            self.server = self.enterContext(Bucket(address="0.0.0.0"))

        environment = buckets.environment(f"http://s3:{self.server.server_port}", AWS_MAX_ATTEMPTS="1")
        prefix = self.network.host("client").prefix
        self.client = self.enterContext(buckets.Client(environment, prefix=prefix))

    def wait_until_used(self, addresses: list[str]) -> None:
        deadline = time.monotonic() + remora.READY_S
        self.server.requests.clear()

        while set(self.server.requests) != set(addresses):
            self.assertLess(time.monotonic(), deadline, "the connections are not spread")
            self.client("head", "f")

    def test_connections_are_spread_and_a_dead_address_is_remembered(self) -> None:
        self.wait_until_used(self.addresses)

        self.network.drop_address(self.host, self.addresses[0])
        self.wait_until_used(self.addresses[1:])
        self.client.all([{"op": "head", "key": "f"}] * 6)

        # The address works again, so a connection that tried it first would be recorded.
        self.network.heal()
        self.server.requests.clear()
        self.client.all([{"op": "head", "key": "f"}] * 6)
        self.assertEqual(set(self.server.requests), set(self.addresses[1:]))

    @remora.full("it waits until libcurl has forgotten the name")
    def test_requests_go_on_while_the_name_server_hangs(self) -> None:
        self.wait_until_used(self.addresses)

        self.network.hang_names()
        time.sleep(61)

        self.wait_until_used(self.addresses)


if __name__ == "__main__":
    unittest.main()
