"""remora top, as a terminal shows it: of any size, on a slow line, resized, without colours, with names that would steer it; and the
terminal is left as it was, however the program ends."""
import json
import os
import random
import re
import signal
import socket
import subprocess
import unittest

import remora
from links import Door, sends_through_doors
from terminal import Terminal

MIB = 1 << 20
SIZE = 8 * MIB
HOSTILE = "dir/\x1b[2J\x1b]0;x\x07\u202e\x9b31m模型🐟e\u0301.bin"  # clears, renames the window, turns the line, colours
TAMED = "?[2J?]0;x??31m模型🐟e.bin"
COLOUR = re.compile(rb"\x1b\[(?:[0-9]+;)*[34][0-7](?:;[0-9]+)*m")


class Top(unittest.TestCase):
    """Two volumes; a second node to which a file is under way that never comes."""

    @classmethod
    def setUpClass(cls):
        cls.cluster = remora.Cluster(1)
        cls.node = cls.cluster[1]
        sends_through_doors(cls.node)
        cls.enterClassContext(cls.cluster)
        source = os.path.join(cls.cluster.directory, "source")
        with open(source, "wb") as f:
            f.write(random.Random(1).randbytes(SIZE))
        cls.node.cli("volume", "create", "weights")
        cls.node.cli("put", "weights", source, HOSTILE)
        cls.node.cli("volume", "create", "alpha")
        cls.node.cli("put", "alpha", "-", "/small", input=b"x" * 1000)
        cls.cache = cls.cluster.add("second")
        door = cls.enterClassContext(Door(cls.cache.port))
        cls.cache.arguments += ["--advertise", door.endpoint]
        cls.cache.start().wait_cluster()
        cls.enterClassContext(remora.Threads(cls.fetch))

    @classmethod
    def fetch(cls, stop):
        with cls.cache.api() as api:
            view = api.view("weights", read_only=True)
            while not stop.is_set():
                try:
                    api.call("fs.fetch", view=view, path=HOSTILE)
                except remora.ApiError as error:
                    assert error.symbol == "UNAVAILABLE", error

    def top(self, *arguments, node=None, **options):
        command = [remora.REMORA, "top", "--socket", (node or self.node).socket, "--interval", "0.2", *arguments]
        return self.enterContext(Terminal(command, **options))

    def check_left(self, terminal, code):
        self.assertEqual(terminal.end(), code)
        self.assertEqual(terminal.modes(), terminal.before)
        remora.wait_for("the page stays", lambda: terminal.sent.endswith(b"\x1b[?25h\x1b[?1049l"))
        self.assertFalse(terminal.screen.cursor.hidden)

    def check_page(self, terminal, columns, rows):
        """All tables, each column below its title, the keys in the last row."""
        terminal.wait("weights", "8.0 MiB")
        terminal.wait("unreachable")
        terminal.wait("2 nodes, 2 volumes, 1 transfer")
        terminal.wait("q quit")  # The end of a page may arrive later than its tables.
        lines, cells = terminal.lines(), terminal.rows()
        self.assertTrue(lines[rows - 1].startswith("q quit"), lines[rows - 1])
        titles = {line.split()[0]: i for i, line in enumerate(lines) if line.split() and line.split()[0] in ("VOLUME", "NODE", "TRANSFER")}
        self.assertEqual(len(titles), 3, lines)
        for title in ("alpha", "weights"):
            self.assertTrue(any(line.startswith(title + " ") for line in lines[titles["VOLUME"]:titles["NODE"]]), lines)
        row = titles["TRANSFER"] + 1
        self.assertEqual("".join(cells[row][lines[row - 1].index(" TO ") + 1:])[:7], "second ", lines)
        self.assertEqual(len(cells[row]), columns)

    def test_sizes(self):
        for columns, rows in ((80, 24), (200, 60)):
            terminal = self.top(columns=columns, rows=rows)
            self.check_page(terminal, columns, rows)
            terminal.press(b"q")
            self.check_left(terminal, 0)

    def test_resized(self):
        terminal = self.top()
        terminal.wait("q quit")
        for columns, rows in ((200, 60), (80, 24)):
            terminal.resize(columns, rows)
            remora.wait_for(terminal.describe, lambda: terminal.lines()[-1].startswith("q quit"))
            self.check_page(terminal, columns, rows)
        for columns, rows in ((1, 1), (3, 2), (500, 3), (20, 200)):  # nothing to read there, and no reason to fail
            terminal.resize(columns, rows)
        terminal.resize(80, 24)
        remora.wait_for(terminal.describe, lambda: terminal.lines()[-1].startswith("q quit"))
        self.check_page(terminal, 80, 24)

    def test_only_what_changed_is_written(self):
        terminal = self.top(columns=200, rows=60)
        self.check_page(terminal, 200, 60)
        first = len(terminal.sent)
        seconds = {terminal.lines()[0][-8:]}

        def three_more():
            seconds.add(terminal.lines()[0][-8:])
            return len(seconds) > 3
        remora.wait_for("the clock stands still", three_more)
        self.assertGreater(first, 1000)
        self.assertLess(len(terminal.sent) - first, 2 * first)  # there were fifteen looks

    def test_a_slow_line(self):
        terminal = self.top(columns=200, rows=60, slow=True)
        self.check_page(terminal, 200, 60)
        terminal.press(b"q")
        self.check_left(terminal, 0)

    def test_names_do_not_steer_the_terminal(self):
        terminal = self.top(columns=200, rows=60)
        self.assertIn(TAMED, terminal.wait("unreachable"))
        self.assertNotIn(b"\x1b]", terminal.sent)
        self.assertNotIn(b"\x07", terminal.sent)
        self.assertNotIn("\u202e".encode(), terminal.sent)
        ascii_only = self.top(columns=200, rows=60, environment={"LC_ALL": "C", "LANG": "C"})
        self.assertIn("?[2J?]0;x", ascii_only.wait("unreachable"))
        self.assertTrue(ascii_only.sent.isascii())

    def test_colours_are_a_matter_of_taste(self):
        for environment, coloured in (({"NO_COLOR": None}, True), ({"NO_COLOR": ""}, True), ({"NO_COLOR": "1"}, False)):
            terminal = self.top(environment=environment)
            terminal.wait("unreachable")
            self.assertEqual(COLOUR.search(terminal.sent) is not None, coloured, environment)

    def test_keys(self):
        def first(terminal):
            lines = terminal.lines()
            return lines[next(i for i, line in enumerate(lines) if line.startswith("VOLUME")) + 1].split()[0]
        terminal = self.top()
        self.check_page(terminal, 80, 24)
        for key, name in ((b"s", "weights"), (b"n", "alpha"), (b"s", "weights"), (b"r", "alpha")):
            terminal.press(key)
            remora.wait_for(f"{key}: {name} is not the first", lambda name=name: first(terminal) == name)
        for title in ("VOLUME", "NODE", "TRANSFER"):
            terminal.press(b"\t")
            remora.wait_for(f"{title} is not alone", lambda title=title: [line.split()[0] for line in terminal.lines()
                                                                         if re.match("(VOLUME|NODE|TRANSFER) ", line)] == [title])
        terminal.press(b"\x1b[A\x1b[B\x1b[6~\x1b[5~\x1b[1;5A\x1b[99999999999999999~\x00\xff x")  # what is no key is nothing
        terminal.press(b"\t")
        self.check_page(terminal, 80, 24)

    def test_the_terminal_is_left_as_it_was(self):
        for end, code in ((lambda terminal: terminal.press(b"\x03"), 0), (lambda terminal: os.kill(terminal.pid, signal.SIGTERM), 130),
                          (lambda terminal: os.kill(terminal.pid, signal.SIGHUP), 130)):
            terminal = self.top()
            terminal.wait("q quit")
            self.assertNotEqual(terminal.modes(), terminal.before)
            end(terminal)
            self.check_left(terminal, code)

    def test_suspended_and_taken_up_again(self):
        script = f"set -m; {remora.REMORA} top --socket {self.node.socket}; echo; stty -a; echo stopped; read -r line; fg; echo ended $?"
        terminal = self.enterContext(Terminal(["bash", "-c", script]))
        terminal.wait("q quit")
        terminal.press(b"\x1a")
        terminal.wait("stopped")
        self.assertEqual(terminal.modes()[3], terminal.before[3])
        terminal.press(b"\n")
        terminal.wait("q quit")
        self.check_page(terminal, 80, 24)
        terminal.press(b"q")
        terminal.wait("ended 0")
        self.assertEqual(terminal.end(), 0)

    def test_for_scripts(self):
        def page(*arguments):
            """Once it has all; between two attempts to fetch the file there is no transfer."""
            text = self.node.cli("top", *arguments).stdout.decode()
            return text if all(word in text for word in ("alpha", "weights", "second", "unreachable: no source responds")) else None
        once = remora.wait_for("the page lacks something", lambda: page("--once", "--sort", "name"))
        self.assertNotIn("\x1b", once)
        piped = remora.wait_for("the page lacks something", page)  # nobody sees what would change there
        self.assertEqual(len(piped.splitlines()), len(once.splitlines()))
        with subprocess.Popen([remora.REMORA, "top", "--json", "--interval", "0.1", "--socket", self.node.socket], stdout=subprocess.PIPE) as program:
            looks = []
            while len(looks) < 3:
                look = json.loads(program.stdout.readline())
                if look["transfers"]["transfers"]:
                    looks.append(look)
            program.send_signal(signal.SIGINT)
            program.stdout.read()
            self.assertEqual(program.wait(), 130)
        for look in looks:
            self.assertEqual({volume["name"]: volume["files"] for volume in look["status"]["volumes"]}, {"alpha": 1, "weights": 1})
            self.assertEqual([transfer["path"] for transfer in look["transfers"]["transfers"]], [HOSTILE])

    def test_what_cannot_be(self):
        for arguments in (("--interval", "0.01"), ("--interval", "x"), ("--sort", "colour"), ("volume",)):
            self.assertTrue(self.node.cli("top", *arguments, check=2).stderr.startswith(b"remora: "))
        for dumb in ("dumb", "", None):
            terminal = self.top(environment={"TERM": dumb})
            self.assertEqual(terminal.end(), 2)
            terminal.wait("--once")


class Away(remora.AloneTest):
    def test_a_node_that_goes_and_comes_back(self):
        self.node.cli("volume", "create", "weights")
        with Terminal([remora.REMORA, "top", "--socket", self.node.socket, "--interval", "0.1"]) as terminal:
            terminal.wait("weights")
            self.node.kill()
            terminal.wait("trying again")
            terminal.wait("weights")  # what was known last
            self.node.start()
            remora.wait_for("it is still away", lambda: not any("trying again" in line for line in terminal.lines()))
            terminal.wait("1 node, 1 volume")
            self.node.pause()
            terminal.wait("has not answered yet")
            terminal.press(b"q")  # it waits for nobody
            self.assertEqual(terminal.end(), 0)
            self.node.resume()


class Once(unittest.TestCase):
    """Of a node that takes the question and does not answer."""

    def ask(self, arguments, then):
        path = os.path.join(self.enterContext(remora.scratch()), "silent")
        with socket.socket(socket.AF_UNIX) as listener:
            listener.bind(path)
            listener.listen()
            with subprocess.Popen([remora.REMORA, "top", "--socket", path, *arguments], stdout=subprocess.PIPE, stderr=subprocess.PIPE) as program:
                connection, _ = listener.accept()
                with connection:
                    connection.recv(1 << 16)
                    then(program, connection)
                    out, error = program.communicate(timeout=60 * remora.SLOW)
        self.assertEqual(out, b"")
        return program.returncode, error

    def test_an_interrupt_is_heeded(self):
        for arguments in ((), ("--once",), ("--once", "--json"), ("--json",)):
            code, error = self.ask(arguments, lambda program, _: program.send_signal(signal.SIGINT))
            self.assertEqual((code, error), (130, b"remora: interrupted\n"), arguments)

    def test_nothing_is_tried_again(self):
        for arguments in ((), ("--once",), ("--once", "--json")):
            code, error = self.ask(arguments, lambda _, connection: connection.shutdown(socket.SHUT_RDWR))
            self.assertEqual(code, 3, arguments)
            self.assertIn(b"closed the connection before it answered", error)
            self.assertNotIn(b"again:", error)


if __name__ == "__main__":
    unittest.main(verbosity=2)
