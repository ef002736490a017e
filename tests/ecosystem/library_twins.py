"""Real libraries save under `remora run`, with `>job.log` or `| tee job.log`, and are killed at a random moment.
Whatever a library can load from a local disk, it must load on another node, at the same or the previous save.

A finished save is compared with the same job in a plain directory. Two jobs cannot be killed at the same moment, so
after a kill the twin is a copy of what the job has left in its own mount.

usage: library_twins.py [LIBRARY ...]"""
import collections
import contextlib
import itertools
import multiprocessing
import os
import pathlib
import random
import shutil
import signal
import subprocess
import sys
import time

import remora
from libraries import LIBRARIES, ROWS

# Importing the libraries takes much longer than a job. This process only imports them, and forks to use them.
CONTEXT = multiprocessing.get_context("fork")
OUTPUTS = ">job.log", "| tee job.log"
KILLS = int(os.environ.get("REMORA_LIBRARY_KILLS", "4"))  # for each library and output
BEFORE_CLOSE = "before the last close"
ARRIVAL_S = 60
POLL_S = 0.5


@contextlib.contextmanager
def forked(function, *arguments):
    def start():
        signal.signal(signal.SIGTERM, signal.SIG_DFL)  # The tests' module has installed a handler.
        function(theirs, *arguments)

    ours, theirs = CONTEXT.Pipe()
    process = CONTEXT.Process(target=start)
    process.start()
    theirs.close()
    with ours:
        try:
            yield process, ours
        finally:
            process.kill()
            process.join()


def ask(function, directory):
    """Returns the function's result, or the text of its exception."""
    def answer(test):
        try:
            test.send(function(directory))
        except Exception as problem:  # Each library has exceptions of its own.
            test.send(repr(problem)[:200])

    with forked(answer) as (_, connection):
        return connection.recv()


def work(test, library, directory, output, launcher):
    """Saves each version that the test sends. `launcher` is a process in the mount's namespace, or None."""
    if launcher is not None:
        os.setns(os.open(f"/proc/{launcher}/ns/mnt", os.O_RDONLY), os.CLONE_NEWNS)
    os.chdir(directory)

    if output == ">job.log":
        log, tee = open("job.log", "w"), None
    else:
        tee = subprocess.Popen(["tee", "job.log"], stdin=subprocess.PIPE, stdout=subprocess.DEVNULL, text=True, bufsize=1)
        log = tee.stdin
    test.send(tee and tee.pid)

    while version := test.recv():
        print(f"saving version {version}", file=log)  # Only the pipe gets this at once. A file's buffer stays unwritten.
        library.save(directory, version)
        test.send(version)
    log.close()


def count_written(process):
    return int(pathlib.Path(f"/proc/{process.pid}/io").read_text().split()[3])


class Case:
    def __init__(self, cluster, library, output, volume):
        self.voter, self.node = cluster.nodes
        self.library, self.output, self.volume = library, output, volume
        self.top = pathlib.Path(cluster.directory, volume)
        self.mount = str(self.top / "mount")
        self.top.mkdir()
        self.voter.cli("volume", "create", volume)

    def fetch(self):
        shutil.rmtree(self.top / "fetched", ignore_errors=True)
        self.voter.cli("get", self.volume, "/", str(self.top / "fetched"))
        return str(self.top / "fetched")

    def wait_for_arrival(self, expected):
        """The job is paused meanwhile, with its log and its database open."""
        deadline = time.monotonic() + ARRIVAL_S
        while (loaded := ask(self.library.load, self.fetch())) != expected:
            assert time.monotonic() < deadline, f"another node loads {loaded} instead of {expected}"
            time.sleep(POLL_S)

    def run(self, expected, draw):
        """Saves two versions, and then a third, which is killed unless `draw` is None. Returns the outcome.

        `draw` chooses the moment of the kill, or is BEFORE_CLOSE."""
        command = [remora.REMORA, "run", "-q", "-v", f"{self.volume}:{self.mount}", "--", "sh", "-c", "echo $$; read code; exit $code"]
        with subprocess.Popen(command, env={**os.environ, "REMORA_SOCKET": self.node.socket}, text=True, stdin=subprocess.PIPE,
                              stdout=subprocess.PIPE, stderr=subprocess.PIPE) as run:
            launcher = int(run.stdout.readline())
            with forked(work, self.library, self.mount, self.output, launcher) as (process, job):
                tee = job.recv()
                self.run_job(process, job, expected, draw)
            remora.wait_for("tee does not end", lambda: tee is None or not os.path.exists(f"/proc/{tee}/fd/1"))
            shutil.copytree(f"/proc/{launcher}/root{self.mount}", self.top / "twin")

            # A pipeline has the exit code of tee.
            code = 137 if draw is not None and tee is None else 0
            _, said = run.communicate(f"{code}\n")

        if draw is not None:
            return self.compare_after_kill(expected)
        assert run.returncode == 0, said
        loaded = ask(self.library.load, self.fetch())
        assert loaded == expected[3], f"another node loads {loaded} instead of {expected[3]}"
        return "finished"

    def run_job(self, process, job, expected, draw):
        for version in (1, 2):
            began, written = time.monotonic(), count_written(process)
            job.send(version)
            job.recv()
            seconds, size = time.monotonic() - began, count_written(process) - written
            self.wait_for_arrival(expected[version])

        if draw is BEFORE_CLOSE:
            self.kill_before_close(process, job, expected)
            return

        written = count_written(process)
        job.send(3)
        if draw is None:
            job.recv()
            job.send(None)
            process.join()
            return

        # A save mostly computes, so a random time alone would seldom fall among its writes.
        if draw.random() < 0.3:
            job.poll(draw.uniform(0, seconds))
        else:
            goal = written + draw.uniform(0, size)
            while count_written(process) < goal and not job.poll(0.0002):
                pass
        process.kill()

    def kill_before_close(self, process, job, expected):
        """All data is written, and all files but one are closed. A random kill very seldom hits that moment."""
        part = f"{self.mount}/{self.library.PART}"

        def has_only_that_part_open():
            paths = [os.readlink(fd) for fd in pathlib.Path(f"/proc/{process.pid}/fd").iterdir()]
            return [path for path in paths if path.startswith(os.path.dirname(os.path.dirname(part)))] == [part]

        delay = f"inject=close:delay_enter={ARRIVAL_S * 10}s"
        command = ["strace", "-f", "-p", str(process.pid), "-P", part, "-e", "trace=close", "-e", delay, "-o", "/dev/null"]
        with subprocess.Popen(command, stderr=subprocess.PIPE) as tracer:
            try:
                assert b"attached" in tracer.stderr.readline()
                job.send(3)
                mount = f"/proc/{process.pid}/root{self.mount}"
                remora.wait_for("the parts are not written", lambda: ask(self.library.load, mount) == expected[3] and has_only_that_part_open())
            finally:
                process.kill()
                tracer.kill()

    def compare_after_kill(self, expected):
        fetched = self.fetch()
        problem = ask(self.library.check_published, fetched)
        assert problem is None, f"another node has a torn file: {problem}"

        local, loaded = ask(self.library.load, str(self.top / "twin")), ask(self.library.load, fetched)
        assert isinstance(loaded, str) or sum(loaded.values()) <= ROWS, f"another node loads old and new rows together: {loaded}"
        if isinstance(local, str):
            return "unreadable in both" if isinstance(loaded, str) else "unreadable only in the twin"

        assert loaded in (local, expected[2]), f"the twin loads {local}, but another node loads {loaded}"
        return "the same as the twin" if loaded == local else "the previous save"


def save_locally(library, directory):
    """Returns what the library loads from a plain directory after each version."""
    expected = {}
    directory.mkdir()
    with forked(work, library, str(directory), OUTPUTS[0], None) as (_, job):
        job.recv()
        for version in (1, 2, 3):
            job.send(version)
            job.recv()

            # An open database may be locked, so the library reads a copy.
            expected[version] = ask(library.load, shutil.copytree(directory, f"{directory}-{version}"))
            assert list(expected[version]) == [version], expected[version]
    return expected


def main(names):
    seed = os.environ.get("REMORA_SEED", "1")
    print(f"REMORA_SEED={seed}", flush=True)
    failures = 0

    with remora.Cluster(1) as cluster:
        cluster.add("worker", "--background-commit", "1").start().wait_cluster()
        for kind in LIBRARIES:
            if names and kind.__name__ not in names:
                continue

            expected = save_locally(kind(), pathlib.Path(cluster.directory, kind.__name__))
            outcomes = collections.Counter()
            kills = [*range(KILLS + 1), *([BEFORE_CLOSE] if kind.PART else [])]
            for number, (output, kill) in enumerate(itertools.product(OUTPUTS, kills)):
                case = Case(cluster, kind(), output, f"{kind.__name__.lower()}{number}")
                draw = BEFORE_CLOSE if kill is BEFORE_CLOSE else random.Random(f"{seed} {case.volume}")
                try:
                    outcomes[case.run(expected, draw if kill else None)] += 1
                except AssertionError as fault:
                    print(f"{case.volume}, with {output}{', killed' if kill else ''}: {fault}", flush=True)
                    failures += 1
                shutil.rmtree(case.top)
            print(f"{kind.__name__}: {dict(outcomes)}", flush=True)
    return 1 if failures else 0


if __name__ == "__main__":
    sys.exit(main(sys.argv[1:]))
