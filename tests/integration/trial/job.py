"""The user's program under a launcher. Each call that returns is entered into the ledger."""
import contextlib
import errno
import itertools
import marshal
import os
import pathlib
import random
import select
import shlex
import signal
import socket
import struct
from typing import Any

import remora

from .ledger import Ledger, Log, Removal, Save, Writer
from .machine import PYTHON, SHARED, Machine, User

# How a job gets its volume
RUN_SUCCESS, RUN_AUTO, RUN_SHARED = "run:commit=success", "run", "run:shared"
MOUNT, FUNCTION, CLASS = "mount", "function", "class"
IN_MOUNT = "in the mount of an earlier job"
RUNS = RUN_SUCCESS, RUN_AUTO, RUN_SHARED

# What `remora run` starts
DIRECT, SCRIPT, DAEMON = "{}", "{}; exit $?", "nohup {} >/dev/null 2>&1 &"

SAVE_FLAGS = os.O_WRONLY | os.O_CREAT | os.O_TRUNC
NUMBERS = itertools.count(1)


class Job:
    def __init__(self, draw: random.Random, ledger: Ledger, machine: Machine, mode: str, launcher: str = DIRECT, user: User | None = None) -> None:
        self.ledger, self.machine, self.mode, self.launcher = ledger, machine, mode, launcher
        self.user = user or machine.owner
        self.name = f"job{next(NUMBERS)}"
        self.draw = draw
        self.writer = Writer(machine, f"{self.user.home}/{ledger.volume}", is_promised=mode != RUN_SUCCESS)
        self.output = machine.shared / f"{self.name}.out"

    def _tell(self, what: str) -> None:
        self.machine.story.tell(self.name, what)

    # Starting and ending

    def _command(self) -> str:
        volume, directory = self.ledger.volume, self.writer.directory
        form = self.mode if self.mode in (FUNCTION, CLASS) else "plain"
        program = f"{PYTHON} {SHARED}/program.py {SHARED}/{self.name} {directory} {form} {volume}"
        if self.mode not in RUNS:
            return program

        if self.launcher != DIRECT:
            program = "sh -c " + shlex.quote(self.launcher.format(program))
        return f"remora run -v {volume}:{directory}:create{self.mode.removeprefix('run')} -- {program}"

    def start(self) -> bool:
        """Returns whether the program has started."""
        if self.mode == MOUNT:
            self.machine.run(f"remora mount {self.ledger.volume} {self.writer.directory}", self.user)

        command = self._command()
        self.machine.story.tell(self.machine.name, f"{self.user.name}$ {command}")
        with socket.socket(socket.AF_UNIX) as listener, open(self.output, "wb") as output:
            listener.bind(str(self.machine.shared / self.name))
            os.chmod(listener.getsockname(), 0o666)
            listener.listen()
            self.process = self.machine.start(f"exec {command}", self.user, output.fileno())

            def has_connected() -> bool:
                return bool(select.select([listener], [], [], 0)[0])

            remora.wait_for(f"{self.name} does not start", lambda: has_connected() or self.process.poll() not in (None, 0))
            if not has_connected():
                self._wait_for_launcher()
                return False
            connection = listener.accept()[0]

        with connection:
            connection.settimeout(remora.READY_S)
            credentials = connection.getsockopt(socket.SOL_SOCKET, socket.SO_PEERCRED, struct.calcsize("3i"))
            self.program = os.pidfd_open(struct.unpack("3i", credentials)[0])
            self.channel = connection.makefile("rwb")

        # The daemon does all of its work after `remora run` has returned.
        if self.launcher == DAEMON:
            assert self._wait_for_launcher() == 0, "`remora run` fails because its program has left a process behind"
        return True

    def _wait_for_launcher(self) -> int:
        code = self.process.wait(remora.READY_S)
        self._tell(f"its command exits with {code}")
        self.machine.story.quote(self.said())
        return code

    def said(self) -> str:
        return self.output.read_text(errors="replace")

    def wait(self) -> int:
        """Waits for the end of the program and its launcher, and returns the exit code that the user sees."""
        has_ended = select.select([self.program], [], [], remora.READY_S)[0]
        assert has_ended, f"{self.name} does not end"
        os.close(self.program)
        self.channel.close()

        if self.launcher == DAEMON:
            return 0
        code = self._wait_for_launcher()
        self.writer.was_told = code != 0
        self.writer.is_promised |= code == 0
        return code

    def succeed(self) -> None:
        self.call("exit")
        assert self.wait() == 0, f"{self.name} has succeeded, but its command fails"

    def fail(self) -> None:
        self._send("fail")
        self.wait()

    def signal(self, number: signal.Signals) -> None:
        self._tell(f"gets {number.name}")
        with contextlib.suppress(ProcessLookupError):  # It may have died with its launcher.
            signal.pidfd_send_signal(self.program, number)

    def kill_launcher(self) -> None:
        self._tell("its `remora run` gets SIGKILL")
        children = pathlib.Path(f"/proc/{self.process.pid}/task/{self.process.pid}/children")  # of nsenter
        os.kill(int(children.read_text()), signal.SIGKILL)

    def unmount(self) -> None:
        if self.mode == MOUNT:
            self.machine.run(f"remora umount {self.writer.directory}", self.user)

    # Calls

    def _send(self, name: str, *arguments: Any) -> None:
        shown = [f"{len(one)} bytes" if isinstance(one, bytes) else one for one in arguments if not isinstance(one, int)]
        self._tell(" ".join([name, *shown]))
        marshal.dump((name, *arguments), self.channel)
        self.channel.flush()

    def attempt(self, name: str, *arguments: Any) -> tuple[int, Any]:
        """Returns the call's errno and its result."""
        self._send(name, *arguments)
        try:
            error, result = marshal.load(self.channel)
        except (EOFError, ConnectionError):
            raise AssertionError(f"{self.name} has died in `{name}`, with exit code {self.wait()}") from None

        if error != 0:
            self._tell(f"gets {errno.errorcode[error]}")
        return error, result

    def call(self, name: str, *arguments: Any) -> Any:
        """The call has no reason to fail."""
        error, result = self.attempt(name, *arguments)
        assert error == 0, f"`{name}` of {self.name} fails with {errno.errorcode[error]}"
        return result

    # Checkpoints and logs

    def new_save(self, path: str) -> Save:
        """The sizes lie on both sides of a chunk's. The zero keeps the data from ever being text."""
        size = self.draw.choice([3_000, 200_000, 1_200_000]) + self.draw.randrange(1000)
        return Save(self.writer, path, b"\0" + self.draw.randbytes(size))

    def begin_save(self, path: str) -> Save:
        """Writes the first half of a checkpoint."""
        save = self.new_save(path)
        self.call("open", path, SAVE_FLAGS)
        self.ledger.saves.append(save)
        for removal in self.ledger.removals_by(self.writer):
            removal.precedes_save = True

        self.write_more(save, len(save.data) // 2)
        return save

    def write_more(self, save: Save, size: int) -> None:
        self.call("write", save.path, save.data[save.written:save.written + size])
        save.written += size

    def finish_save(self, save: Save) -> Save:
        self.write_more(save, len(save.data) - save.written)
        self.call("close", save.path)
        save.is_finished = True
        for removal in self.ledger.removals_by(self.writer):
            removal.finished_later.append(save)

        if save.path.endswith(".tmp"):
            self.call("rename", save.path, save.path.removesuffix(".tmp"))
            save.path = save.path.removesuffix(".tmp")
        return save

    def save(self, path: str) -> Save:
        """A path that ends with .tmp is renamed when it is complete."""
        return self.finish_save(self.begin_save(path))

    def remove(self, old: Save) -> Removal:
        self.call("remove", old.path)
        self.ledger.removals.append(Removal(self.writer, old.path))
        return self.ledger.removals[-1]

    def open_log(self, path: str, flags: int) -> Log:
        self.call("open", path, flags)
        log = Log(self.writer, path)
        self.ledger.logs.append(log)
        self.append(log)
        return log

    def append(self, log: Log) -> None:
        record = b"loss 0.25\n" if log.path.endswith(".txt") else b"\0" + self.draw.randbytes(40)
        self.call("write", log.path, record)
        log.data += record
