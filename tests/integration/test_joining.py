"""A node that cannot join the cluster of its --join is not ready, stores nothing in private, and names the cause."""
import contextlib
import os
import signal
import subprocess
import unittest

import links
import remora


def waiting(node):
    with node.api() as api:
        return api.call("node.info")["waiting"]


def count_ready(node):
    return node.tail(1 << 20).count("remora node ready:")


def tried_alone(node):
    """Runs the node without a cluster once, and writes /f into its volume `trial`."""
    joining, node.arguments = node.arguments, []
    node.start().cli("volume", "create", "trial")
    node.cli("put", "trial", "-", "/f", input=b"tried")
    node.stop()
    node.arguments = joining
    return node


class Private(unittest.TestCase):
    def expect_no_writes(self, node, cause, code):
        """The first command does not wait for the refusal."""
        self.assertNotEqual(node.cli("put", "trial", "-", "/g", "--timeout", "1", input=b"x", check=None).returncode, 0)
        remora.wait_for("the cause is logged", lambda: any("not_joined" in line and cause in line for line in node.tail().splitlines()))
        refusal = node.cli_answered("volume", "create", "runs", "--timeout", "0.2", check=code)
        self.assertRegex(refusal.stderr.decode(), f"{cause}.*empty --data")
        self.assertIn(cause, node.cli_answered("wait", "--timeout", "0.2", check=3).stderr.decode())
        with node.api() as api, self.assertRaisesRegex(remora.ApiError, cause):
            api.call("mount.create", volume="trial", path=os.path.join(node.directory, "mount"), timeout_ms=200)
        self.assertEqual(node.cli("cat", "trial", "/f").stdout, b"tried")
        self.assertEqual(count_ready(node), 1)  # The line is that of its trial.

    def test_a_refused_node_serves_only_what_it_has(self):
        with remora.Cluster(1) as cluster:
            directory = os.path.join(cluster.directory, "mount")
            late = tried_alone(cluster.add("late", "--mount", f"trial:{directory}")).start()
            self.expect_no_writes(late, "refuses this node: another cluster", 2)
            self.assertFalse(os.path.ismount(directory))
            late.stop()
            late.arguments = []
            late.start().cli("put", "trial", "-", "/g", input=b"alone again")

    def test_so_does_a_node_with_another_key(self):
        with remora.Cluster(1) as cluster:
            key = os.path.join(cluster.directory, "another")
            remora.run("keygen", key, check=True)
            self.expect_no_writes(tried_alone(cluster.add("late", key=key)).start(), "no node of --join has answered", 3)

    def test_cluster_init_does_not_wait_for_the_other_nodes(self):
        with remora.scratch() as directory:
            key = os.path.join(directory, "key")
            remora.run("keygen", key, check=True)
            own, other = remora.free_ports(2)
            node = remora.Node(directory, "first", own, ["--key", key, "--vote", "--join", f"tcp://127.0.0.1:{other}"]).start()
            remora.wait_for("a node that only waits for its peers is ready", lambda: count_ready(node) == 1)
            node.cli("cluster", "init")
            node.cli("volume", "create", "v")

    def test_a_key_rotation_does_not_forget_that_a_peer_has_answered(self):
        with remora.scratch() as directory:
            key = os.path.join(directory, "key")
            remora.run("keygen", key, check=True)
            voter, cache = (remora.Node(directory, name, port, []) for name, port in zip(("voter", "cache"), remora.free_ports(2)))
            tried_alone(voter).arguments = ["--key", key, "--vote", "--join", cache.endpoint]
            cache.arguments = ["--key", key, "--join", voter.endpoint]
            voter.start()
            cache.start().cli("ls", "trial")
            cache.kill()
            voter.signal(signal.SIGHUP)
            remora.wait_for("the rotation", lambda: "the key file was reloaded" in voter.tail())
            self.assertEqual(waiting(voter), "")
            voter.cli("put", "trial", "-", "/g", input=b"x")

    def test_a_single_node_can_still_grow_into_a_cluster(self):
        with remora.scratch() as directory:
            key = os.path.join(directory, "key")
            remora.run("keygen", key, check=True)
            first, second = (remora.Node(directory, name, port, []) for name, port in zip(("first", "second"), remora.free_ports(2)))
            tried_alone(first).arguments = ["--key", key, "--vote", "--join", f"{first.endpoint},{second.endpoint}"]
            first.start().cli("put", "trial", "-", "/g", input=b"before the second node runs")
            first.stop()
            first.arguments = second.arguments = ["--key", key, "--vote", "--join", second.endpoint]
            second.start()
            first.start().cli("put", "trial", "-", "/h", input=b"once it has answered")
            self.assertEqual(second.cli("cat", "trial", "/f").stdout, b"tried")
            remora.wait_for("a node that has joined is ready", lambda: count_ready(second) == 1)


@contextlib.contextmanager
def two_hosts():
    """Yields the command prefixes of two connected network namespaces, with the addresses 10.0.0.1 and 10.0.0.2."""
    if subprocess.run("unshare --net ip link add type veth", shell=True, capture_output=True, check=False).returncode != 0:
        raise unittest.SkipTest("it needs network namespaces and veth")
    with contextlib.ExitStack() as stack:
        holders = [stack.enter_context(subprocess.Popen(["unshare", "--net", "sh", "-c", "echo && read line"], stdin=subprocess.PIPE, stdout=subprocess.PIPE))
                   for _ in range(2)]
        prefixes = [["nsenter", "--net", "--target", str(holder.pid)] for holder in holders if holder.stdout.readline()]
        subprocess.run([*prefixes[0], "ip", "link", "add", "name", "wire", "type", "veth", "peer", "name", "wire", "netns", str(holders[1].pid)], check=True)
        for i, prefix in enumerate(prefixes):
            subprocess.run([*prefix, "sh", "-c", f"ip link set lo up && ip address add 10.0.0.{i + 1}/24 dev wire && ip link set wire up"], check=True)
        yield prefixes


class Unreachable(unittest.TestCase):
    """A node that is admitted but gets no reply names its address. These voters reply only over their own connections."""

    def test_a_wrong_advertised_address_is_named_also_on_a_former_member(self):
        one_way = remora.Cluster(1)
        links.sends_through_doors(one_way[1])
        with one_way as cluster:
            cluster[1].cli("volume", "create", "v")
            nowhere = [f"tcp://127.0.0.1:{port}" for port in remora.free_ports(2)]
            member = cluster.add("member").start()
            member.cli("ls", "v")
            member.stop()
            member.endpoint = f"tcp://127.0.0.1:{remora.free_ports(1)[0]}"  # The voter remembers the former address.
            member.arguments += ["--advertise", nowhere[0]]
            for node, address in zip([member.start(), cluster.add("new", "--advertise", nowhere[1]).start()], nowhere):
                cause = f"{cluster[1].endpoint} accepts this node's key, but cannot connect back to {address}; on this machine, set --advertise"
                remora.wait_for(cause, lambda: cause in waiting(node))
                impatient = node.cli_answered("ls", "v", "--timeout", "0.5", check=3)
                self.assertIn(cause, impatient.stderr.decode())
                told = node.cli("doctor", check=1).stdout.decode()
                self.assertIn(cause, told)
                self.assertNotIn("another key", told)

    def test_a_node_on_loopback_is_told_to_set_listen(self):
        with two_hosts() as hosts, remora.scratch() as directory:
            key = os.path.join(directory, "key")
            remora.run("keygen", key, check=True)
            voter = remora.Node(directory, "voter", 7410, ["--key", key, "--expect", "1", "--join", "tcp://10.0.0.1:7410"])
            voter.endpoint = "tcp://10.0.0.1:7410"
            links.sends_through_doors(voter)
            voter.start(prefix=hosts[0])
            cache = remora.Node(directory, "cache", 7410, ["--key", key, "--join", voter.endpoint]).start(prefix=hosts[1])
            cause = "cannot connect back to tcp://127.0.0.1:7410; on this machine, set --listen"
            remora.wait_for(cause, lambda: cause in waiting(cache))


if __name__ == "__main__":
    unittest.main()
