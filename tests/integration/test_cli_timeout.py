"""--timeout does what its help says, for every command. test_cli_progress.py has the commands that outlast it while data arrives."""
import glob
import os
import subprocess
import time
import unittest

import overview
import remora
from mounting import FUSE

TIMEOUT_S = remora.SLOW
GIVEN_UP_S = 25  # A command that ignores --timeout waits for 30 s or more.

# They use neither a node nor a server, or their own test file has a server that stalls.
WITHOUT_NODE = {"node", "keygen", "bucket check", "store rekey", "store unlock", "store lock", "version", "help"}

# command: (its arguments, its exit code without voters, its exit code on a node that has only just started)
# {dir} is an empty directory, and None means that the case does not apply. The volume v has the files a to h, and the tag t.
COMMANDS = {
    "evict": ("evicted", 0, 0),  # It starts first, because it refuses once the node has noticed the voter's silence.
    "wait": ("--volume v", 3, 0),
    "up": ("", 0, None),  # It would start a second node.
    "invite": ("", None, None),
    "down": ("", None, None),
    "status": ("", None, None),  # It reports what it finds.
    "doctor": ("", None, None),  # It reports what it finds.
    "bench": ("n1 --seconds 0.1", None, None),  # test_bench.py has a peer that stalls.
    "cluster init": ("", 2, None),
    "cluster members": ("", 0, 0),
    "cluster status": ("--wait", None, 0),
    "cluster transfers": ("v", 0, 0),
    "cluster leave": ("", None, None),  # It would stop the node under the other commands.
    "cluster forget": ("--dead-for 30d", None, 0),  # It gives up on a voter after 3 s, which may be before or after the timeout.
    "cluster recover": ("--dry-run", 7, None),
    "dashboard": ("--print", 2, 2),
    "top": ("--once", 0, 0),
    "volume create": ("new --voters 1", 4, 0),
    "volume list": ("", 0, 0),
    "volume info": ("v", 0, 0),  # It falls back to this node's state.
    "volume set": ("v --history 1d", 4, 0),
    "volume bucket": ("v", 2, 2),
    "volume nodes": ("v", 3, 0),
    "volume voters": ("v --set n1", 4, 0),
    "volume verify": ("v", 3, 0),
    "volume fsck": ("v", 3, 0),
    "volume gc": ("--history v", 3, 0),
    "volume break-lease": ("v nobody", 3, 1),
    "volume clone": ("v clone", 3, 0),
    "volume rename": ("-y renamed other", 4, 0),
    "volume delete": ("-y deleted", 4, 0),
    "volume undelete": ("gone", 4, 0),
    "volume recover": ("recovered --from s3://bucket/prefix", 4, 7),
    "ls": ("v", 3, 0),
    "put": ("v {dir} /put", 3, 0),
    "get": ("v a {dir}", 3, 0),
    "cat": ("v a", 3, 0),
    "stat": ("v a", 3, 0),
    "du": ("v", 3, 0),
    "mkdir": ("v made", 3, 0),
    "mv": ("v b moved", 3, 0),
    "rm": ("v c", 3, 0),
    "cp": ("v a copied", 3, 0),
    "checkout": ("v@t {dir}/out", 3, 0),
    "import": ("v https://127.0.0.1:1/file", 3, None),
    "refresh": ("v", 2, 2),  # It has no origin. test_origin_refresh.py has one that stalls.
    "export": ("v s3://bucket/prefix --dry-run", 3, None),
    "warm": ("v a --wait", 3, 0),
    "pin": ("v a --wait", 3, 0),
    "unpin": ("v d", 1, 1),
    "run": ("-v v:{dir} -- true", 3, 0),
    "discard": ("", 0, 0),
    "mount": ("v {dir}", 3, 0),
    "mounts": ("", 0, 0),
    "umount": ("{dir}", 1, 1),
    "commit": ("unused", 1, 1),
    "reload": ("unused", 1, 1),
    "watch": ("v", 3, None),  # It never ends by itself.
    "hold": ("unused", 1, 1),
    "log": ("v", 3, 0),
    "show": ("v 0123abcd", 3, 1),
    "diff": ("v@t v", 3, 0),
    "restore": ("v@t e", 3, 0),
    "purge": ("secrets f --dry-run", 3, 0),
    "tag": ("v new", 3, 0),
    "key list": ("", 0, 0),
    "key revoke": ("0123456789abcdef", 2, 2),
    "audit": ("--verify", 3, None),
}
NEED_FUSE = {"run", "mount", "umount"}


class EveryCommand(unittest.TestCase):
    def setUp(self):
        self.cluster = self.enterContext(remora.Cluster(1))
        self.voter = self.cluster[1]
        with self.voter.api() as api:
            for name in ("v", "renamed", "deleted", "gone", "secrets", "unused", "evicted"):
                api.call("volume.create", name=name, voters=1)
            api.call("volume.delete", name="gone")
            for name in ("v", "secrets"):
                view = api.view(name)
                for path in "abcdefgh":
                    api.write(view, path, os.urandom(100))
                api.commit(view)
        self.voter.cli("tag", "v", "t")
        self.node = self.cluster.add("cache")

    def begin_all(self, column, timeout_s):
        """Returns {command: (process, the exit code in that column)}. Column 0 selects all commands."""
        environment = {**os.environ, "REMORA_SOCKET": self.node.socket, "AWS_EC2_METADATA_DISABLED": "true", "AWS_ENDPOINT_URL": "http://127.0.0.1:1",
                       "AWS_ACCESS_KEY_ID": "test", "AWS_SECRET_ACCESS_KEY": "test", "AWS_REGION": "us-east-1"}
        begun = {}
        for command, row in COMMANDS.items():
            if row[column] is None or (command in NEED_FUSE and not FUSE):
                continue
            directory = os.path.join(self.cluster.directory, command.replace(" ", "-"))
            os.mkdir(directory)
            arguments = [remora.REMORA, *command.split(), "--timeout", str(timeout_s), *row[0].format(dir=directory).split()]
            process = self.enterContext(subprocess.Popen(arguments, stdin=subprocess.DEVNULL, stdout=subprocess.DEVNULL, stderr=subprocess.PIPE,
                                                         env={**environment, "HOME": directory}))
            self.addCleanup(process.kill)
            begun[command] = (process, row[column])
        return begun

    def expect(self, begun, seconds):
        deadline, wrong = time.monotonic() + seconds, []
        for command, (process, code) in begun.items():
            try:
                errors = process.communicate(timeout=max(0.1, deadline - time.monotonic()))[1].decode()
                if process.returncode != code:
                    wrong.append(f"{command}: exit {process.returncode}, not {code}: {errors.strip()}")
            except subprocess.TimeoutExpired:
                wrong.append(f"{command}: still waits")
        if wrong:
            self.fail("\n" + "\n".join(wrong))

    def test_the_table_has_every_command(self):
        self.assertEqual(set(overview.commands()), set(COMMANDS) | WITHOUT_NODE)

    def test_none_waits_longer_for_a_node_that_hangs(self):
        self.node.start().wait_cluster()
        self.node.pause()
        self.expect({command: (process, 3) for command, (process, _) in self.begin_all(0, TIMEOUT_S).items()}, GIVEN_UP_S * remora.SLOW)

    def test_none_waits_longer_for_voters_that_hang(self):
        self.node.start().wait_cluster()
        self.node.cli("ls", "v")
        self.voter.pause()
        self.expect(self.begin_all(1, 2 * TIMEOUT_S), GIVEN_UP_S * remora.SLOW)

    def test_none_fails_because_its_node_has_only_just_started(self):
        """The commands begin before the node does, and the node cannot join until they have all connected."""
        self.voter.pause()
        begun = self.begin_all(2, remora.READY_S)
        self.node.start()

        def has_connected(process):
            return process.poll() is not None or any(os.readlink(path).startswith("socket:") for path in glob.glob(f"/proc/{process.pid}/fd/*"))

        remora.wait_for("all have connected", lambda: all(has_connected(process) for process, _ in begun.values()))
        self.voter.resume()
        self.expect(begun, remora.READY_S)


if __name__ == "__main__":
    unittest.main()
