"""A system of roots.py that runs on a host of networks.py, as a machine that can lose its power."""
import os
import pathlib
import signal
import subprocess

import roots
import networks

# systemd-nspawn gives each boot a new boot id, and an empty /tmp and /run.
NSPAWN = ["systemd-nspawn", "--quiet", "--register=no", "--keep-unit", "--as-pid2", "--console=pipe",
          "--resolv-conf=copy-host"]
BOOT_SCRIPT = "mknod -m 666 /dev/fuse c 10 229; echo booted; exec cat"
COMMAND_TIMEOUT_S = 600


class Machine:
    """Runs within a `with` block. The ordinary user runs each command in a new shell, after ~/.profile."""

    def __init__(self, root: roots.Root, host: networks.Host) -> None:
        self.root = root
        self.host = host
        self.home = root.path / "home" / roots.USER
        self.init: int | None = None

    def __enter__(self) -> "Machine":
        self.boot()
        return self

    def __exit__(self, *_: object) -> None:
        if self.init is not None:
            self.kill()

    def boot(self) -> None:
        assert self.init is None

        command = [*self.host.prefix, *NSPAWN, f"--directory={self.root.path}",
                   f"--machine={self.host.name}-{os.getpid()}", "sh", "-ec", BOOT_SCRIPT]
        self.nspawn = subprocess.Popen(command, stdin=subprocess.PIPE, stdout=subprocess.PIPE, text=True)
        assert self.nspawn.stdout is not None
        greeting = self.nspawn.stdout.readline()
        assert greeting == "booted\n", f"{self.host.name} has not booted"

        children = pathlib.Path(f"/proc/{self.nspawn.pid}/task/{self.nspawn.pid}/children")
        self.init = int(children.read_text(encoding="ascii"))

    def kill(self) -> None:
        """The kernel kills all processes of the machine together with its init process."""
        assert self.init is not None

        os.kill(self.init, signal.SIGKILL)
        self.nspawn.communicate()
        self.init = None

    def command(self, script: str) -> list[str]:
        assert self.init is not None
        return ["nsenter", f"--target={self.init}", "--all", *roots.AS_USER,
                "sh", "-ec", f"cd; . ./.profile; {script}"]

    def run(self, script: str) -> str:
        """Runs a script that must succeed, and returns all that it prints."""
        result = subprocess.run(self.command(script), stdin=subprocess.DEVNULL, stdout=subprocess.PIPE,
                                stderr=subprocess.STDOUT, text=True, timeout=COMMAND_TIMEOUT_S, check=False)
        assert result.returncode == 0, f"{script}\nexit {result.returncode}:\n{result.stdout}"
        return result.stdout
