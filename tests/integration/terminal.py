"""A program in a terminal that is drawn here: what it shows, what it was sent, and whether it leaves the modes as they were."""
import fcntl
import os
import pty
import signal
import struct
import termios
import threading
import time

import pyte

import remora


class Terminal:
    """slow: a line of some KB a second."""

    def __init__(self, command, columns=80, rows=24, environment=None, slow=False):
        self.screen = pyte.Screen(columns, rows)
        self.stream = pyte.ByteStream(self.screen)
        self.lock = threading.Lock()
        self.sent = b""
        self.slow = slow
        self.code = None
        self.master, self.line = pty.openpty()
        self.size(columns, rows)
        self.before = termios.tcgetattr(self.line)
        self.pid = os.fork()
        if self.pid == 0:
            os.setsid()
            fcntl.ioctl(self.line, termios.TIOCSCTTY, 0)
            for descriptor in (0, 1, 2):
                os.dup2(self.line, descriptor)
            os.closerange(3, 100)
            signal.signal(signal.SIGTERM, signal.SIG_DFL)
            signal.signal(signal.SIGINT, signal.SIG_DFL)
            environment = {**os.environ, "TERM": "xterm-256color", "LC_ALL": "C.UTF-8", **(environment or {})}
            os.execvpe(command[0], command, {name: value for name, value in environment.items() if value is not None})
        self.reader = threading.Thread(target=self._read, daemon=True)
        self.reader.start()

    def _read(self):
        while True:
            try:
                data = os.read(self.master, 64 if self.slow else 1 << 16)
            except OSError:
                return
            with self.lock:
                self.sent += data
                self.stream.feed(data)
            if self.slow:
                time.sleep(0.01)

    def size(self, columns, rows):
        fcntl.ioctl(self.master, termios.TIOCSWINSZ, struct.pack("HHHH", rows, columns, 0, 0))

    def resize(self, columns, rows):
        with self.lock:
            self.screen.resize(rows, columns)
        self.size(columns, rows)

    def press(self, keys):
        os.write(self.master, keys)

    def rows(self):
        """Cells by row: a wide character is followed by an empty one."""
        with self.lock:
            return [[self.screen.buffer[row][column].data for column in range(self.screen.columns)] for row in range(self.screen.lines)]

    def lines(self):
        return ["".join(row).rstrip() for row in self.rows()]

    def wait(self, *texts):
        """Until a line has all of the texts; that line."""
        def found():
            return next((line for line in self.lines() if all(text in line for text in texts)), None)
        return remora.wait_for(lambda: f"no line with {texts}:\n" + "\n".join(self.lines()), found)

    def describe(self):
        with open(f"/proc/{self.pid}/status") as status:
            return "\n".join([*self.lines(), f"reader alive: {self.reader.is_alive()}; last output: {self.sent[-4000:]}", status.read()])

    def modes(self):
        return termios.tcgetattr(self.line)

    def end(self):
        """Waits for the program; its exit code."""
        if self.code is None:
            def ended():
                pid, status = os.waitpid(self.pid, os.WNOHANG)
                if pid != 0:
                    self.code = os.waitstatus_to_exitcode(status)
                return pid != 0
            remora.wait_for(lambda: "it does not end:\n" + "\n".join(self.lines()), ended)
        return self.code

    def close(self):
        if self.code is None:
            os.kill(self.pid, signal.SIGKILL)
            os.waitpid(self.pid, 0)
        os.close(self.line)
        self.reader.join(remora.READY_S)  # A surviving reader would take the output of the next terminal that gets this descriptor.
        os.close(self.master)

    def __enter__(self):
        return self

    def __exit__(self, *_):
        self.close()
