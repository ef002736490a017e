"""Slows the clocks of real nodes, so that they take a slow link or bucket for a fast one. It needs cc."""
import pathlib
import struct
import subprocess
import time

NEVER_NS = 1 << 62
NOTICE_NS = 10_000_000  # No node may have read a later time than the one from which the clock is slow.


class SlowClock:
    """Nodes that start with `environment` run at the usual speed until `begin` is called."""

    def __init__(self, directory: str, factor: int, slows_loop: bool = False) -> None:
        library = f"{directory}/slow_clock.so"
        source = pathlib.Path(__file__).with_suffix(".c")
        subprocess.run(["cc", "-O2", "-shared", "-fPIC", "-o", library, source, "-ldl"], check=True)

        self.path = pathlib.Path(directory, "slow_clock")
        self.path.write_bytes(struct.pack("q", NEVER_NS))
        self.environment = {"LD_PRELOAD": library, "SLOW_CLOCK_FILE": str(self.path),
                            "SLOW_CLOCK_FACTOR": str(factor)}
        if slows_loop:
            self.environment["SLOW_CLOCK_LOOP"] = directory

    def own_cpu_s(self, pid: int) -> float:
        """The part of a slowed loop's CPU time that went into slowing it down."""
        return int(struct.unpack("q", self.path.with_name(str(pid)).read_bytes())[0]) / 1e9

    def begin(self) -> None:
        # The nodes have mapped the file, so it must not be truncated.
        with self.path.open("r+b", buffering=0) as file:
            file.write(struct.pack("q", time.monotonic_ns() + NOTICE_NS))
        time.sleep(NOTICE_NS / 1e9)
