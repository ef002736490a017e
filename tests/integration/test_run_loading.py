"""remora run shows a slow download in the terminal's last row, and leaves the program's output intact."""
import os
import shlex
import signal
import unittest

import remora
from mounting import FUSE
from terminal import Terminal

ROWS = 6
FOOTER = "remora: loading"


@unittest.skipUnless(FUSE, "needs libfuse3 in the build, /dev/fuse and root")
class Loading(unittest.TestCase):
    @classmethod
    def setUpClass(cls) -> None:
        """The download takes four minutes, so it lasts through all tests."""
        cluster = cls.enterClassContext(remora.Cluster(1))
        cluster[1].cli("volume", "create", "v", "--voters", "1")
        cluster[1].cli("put", "v", "-", "/model.bin", input=os.urandom(64 << 20))

        cls.cache = cluster.add("cache", "--download-limit", "256K").start()
        cls.cache.wait_cluster()
        cls.cache.cli("warm", "v")

    def command(self, script: str) -> list[str]:
        place = f"v:{self.cache.directory}/model:ro"
        return [remora.REMORA, "--socket", self.cache.socket, "run", "-v", place, "--", "sh", "-c", script]

    def wait_until_restored(self, terminal: Terminal) -> None:
        def is_restored() -> bool:
            scrolls_whole = terminal.screen.margins in (None, (0, ROWS - 1))
            return scrolls_whole and FOOTER not in "".join(terminal.lines())

        remora.wait_for(lambda: f"the footer stays: {terminal.lines()}", is_restored)

    def test_an_unfinished_line_continues_and_scrolls_above_the_footer(self) -> None:
        script = "stty -echo; seq 9; printf half; read key; echo ' and whole'; echo last; read key"
        output = ["8", "9", "half and whole", "last", ""]

        with Terminal(self.command(script), rows=ROWS) as terminal:
            terminal.wait("half")
            terminal.wait(FOOTER, "of 64", "model.bin")
            terminal.press(b"\n")
            remora.wait_for(terminal.describe, lambda: terminal.lines()[:-1] == output)

            terminal.press(b"\n")
            self.assertEqual(terminal.end(), 0)
            self.wait_until_restored(terminal)
            self.assertEqual(terminal.lines(), [*output, ""])

    def test_a_program_that_reads_single_keys_gets_the_whole_screen(self) -> None:
        with Terminal(self.command("read key; stty -icanon; read key"), rows=ROWS) as terminal:
            terminal.wait(FOOTER)
            terminal.press(b"\n")
            self.wait_until_restored(terminal)

    def test_a_suspended_or_killed_run_gives_the_row_back(self) -> None:
        run = shlex.join(self.command("echo run $PPID .; exec sleep 600"))

        with Terminal(["sh", "-mc", f"{run}; read key; fg >/dev/null; read key"], rows=ROWS) as terminal:
            pid = int(terminal.wait("run", " .").split()[1])
            terminal.wait(FOOTER)
            terminal.press(b"\x1a")  # Ctrl-Z
            self.wait_until_restored(terminal)

            terminal.press(b"\n")
            terminal.wait(FOOTER)
            os.kill(pid, signal.SIGKILL)
            self.wait_until_restored(terminal)


if __name__ == "__main__":
    unittest.main()
