"""put of what has no length or name before it ends: standard input, pipes, and the output of commands."""
import json
import os
import signal
import socket
import subprocess
import sys
import unittest

import remora

MIB = 1 << 20
TRIES = 20  # an interrupt must be heeded at whatever moment it comes


class Streams(unittest.TestCase):
    @classmethod
    def setUpClass(cls):
        cls.node = cls.enterClassContext(remora.Alone())
        cls.node.cli("volume", "create", "v")

    def start(self, *arguments, **options):
        return subprocess.Popen([remora.REMORA, *arguments], env={**os.environ, "REMORA_SOCKET": self.node.socket}, stderr=subprocess.PIPE, **options)

    def names(self):
        return self.node.cli("ls", "v").stdout.decode().split()

    def mode(self, path):
        return json.loads(self.node.cli("stat", "v", path, "--json").stdout)["mode"]

    def test_an_interrupt_that_ends_the_producer_too_commits_nothing(self):
        """Ctrl-C reaches both: the pipe ends when the signal comes."""
        for i in range(TRIES):
            process = self.start("put", "v", "-", "/half", stdin=subprocess.PIPE)
            process.stdin.write(bytes(2 * MIB + i * MIB // TRIES))
            process.send_signal(signal.SIGINT)
            _, error = process.communicate(timeout=60 * remora.SLOW)
            self.assertEqual((process.returncode, self.names()), (130, []), error)

    def test_the_output_of_a_command_counts_if_it_succeeds(self):
        command = ["--", sys.executable, "-c"]
        self.node.cli("put", "v", "--from-command", "/dump", *command, "print('x' * 3000000, end='')")
        self.assertEqual(self.node.cli("cat", "v", "dump").stdout, b"x" * 3000000)
        for script, reason in (("import sys; print('half', flush=True); sys.exit(3)", "failed with exit code 3; nothing was put"),
                               ("import os; print('half', flush=True); os.kill(os.getpid(), 9)", "was killed by signal 9 (Killed); nothing was put")):
            error = self.node.cli("put", "-f", "v", "--from-command", "/dump", *command, script, check=1).stderr.decode()
            self.assertIn(reason, error)
        self.node.cli("put", "-f", "v", "--from-command", "/empty", "--", "printf", "%s", "")  # an empty argument is the command's affair
        error = self.node.cli("put", "-f", "v", "--from-command", "/dump", "--", "/no/such/command", check=1).stderr.decode()
        self.assertIn("cannot run /no/such/command: No such file or directory", error)
        self.assertEqual(self.node.cli("stat", "v", "dump", "--json").stdout.count(b'"size": 3000000'), 1)
        self.node.cli("put", "v", "--from-command", "/dump", "--", "true", check=2)  # it exists
        self.node.cli("rm", "v", "dump")

    def test_an_interrupt_ends_the_command(self):
        """Also one that reaches only the put, as a supervisor sends it."""
        process = self.start("put", "v", "--from-command", "/dump", "--", "sh", "-c", "echo $$ >&2; exec sleep 600", stdin=subprocess.DEVNULL)
        child = int(process.stderr.readline())
        process.send_signal(signal.SIGTERM)
        self.assertIn(b"interrupted; nothing was put", process.communicate(timeout=60 * remora.SLOW)[1])
        self.assertEqual((process.returncode, self.names()), (130, []))
        with self.assertRaises(ProcessLookupError):
            os.kill(child, 0)

    def test_paths_that_stand_for_a_pipe(self):
        environment = {**os.environ, "REMORA_SOCKET": self.node.socket}
        for line in "echo text | $0 put v /dev/stdin /f", "$0 put v <(echo text) /f", "$0 put v /dev/fd/3 /f 3<<<text":
            subprocess.run(["bash", "-c", line, remora.REMORA], env=environment, check=True, capture_output=True)
            self.assertEqual(self.node.cli("cat", "v", "f").stdout, b"text\n")
            self.node.cli("rm", "v", "f")
        refused = subprocess.run(["bash", "-c", "$0 put v <(echo text)", remora.REMORA], env=environment, capture_output=True)
        self.assertEqual(refused.returncode, 2)
        self.assertIn(b"has no name: specify a file name in the volume", refused.stderr)

    def test_a_file_that_changes_as_standard_input(self):
        with open(os.path.join(self.node.directory, "changing"), "w+b", buffering=0) as file:
            file.truncate(1 << 36)  # The put cannot reach this end before the file shrinks.
            file.seek(1)  # The command streams the rest of a file. A whole one goes to the node, which skips holes.
            process = self.start("put", "v", "-", "/f", stdin=file)
            remora.wait_for("the put has begun to read", lambda: file.tell() > 1)
            file.truncate(1)
            self.assertIn(b"changed while it was being read", process.communicate(timeout=60 * remora.SLOW)[1])
            self.assertEqual(process.returncode, 6)
            file.seek(0)
            self.node.cli("put", "v", "-", "/f", stdin=file)  # It would refuse an existing file.
        self.node.cli("rm", "v", "f")

    def test_a_socket_as_standard_input(self):
        """As inetd and some supervisors give it: it has a name in /dev, but cannot be opened by it."""
        ours, theirs = socket.socketpair()
        with ours, theirs:
            process = self.start("put", "v", "/dev/stdin", "/f", stdin=theirs)
            ours.sendall(b"text")
            ours.shutdown(socket.SHUT_WR)
            self.assertEqual((process.wait(60 * remora.SLOW), self.node.cli("cat", "v", "f").stdout), (0, b"text"))
            process.stderr.close()
        self.node.cli("rm", "v", "f")

    def test_a_command_has_the_limits_that_put_was_given(self):
        """Put itself takes more descriptors."""
        subprocess.run(["bash", "-c", "ulimit -Sn 500; $0 put v --from-command /n -- bash -c 'ulimit -Sn'", remora.REMORA], check=True, capture_output=True,
                       env={**os.environ, "REMORA_SOCKET": self.node.socket})
        self.assertEqual(self.node.cli("cat", "v", "n").stdout, b"500\n")
        self.node.cli("rm", "v", "n")

    def test_what_is_made_has_its_mode_by_the_umask(self):
        for mask, file, directory in (0o022, 0o644, 0o755), (0o077, 0o600, 0o700), (0o002, 0o664, 0o775):
            self.node.cli("put", "v", "-", "/new/in/file", input=b"", umask=mask)
            self.node.cli("mkdir", "v", "/made", umask=mask)
            self.node.cli("mkdir", "-p", "v", "/parents/of/this", umask=mask)
            self.node.cli("put", "v", __file__, "/above/a/file", umask=mask)
            self.assertEqual(self.mode("new/in/file"), file)
            for path in "new", "new/in", "made", "parents", "parents/of", "parents/of/this", "above", "above/a":
                self.assertEqual((path, self.mode(path)), (path, directory))
            self.node.cli("rm", "-r", "v", "new", "made", "parents", "above")


if __name__ == "__main__":
    unittest.main(verbosity=2)
