"""The programs in jobs/ know nothing of Remora. On three nodes with shared mounts, each must leave the same files and compute the same numbers
as in one local directory."""
import contextlib
import errno
import functools
import hashlib
import importlib
import itertools
import os
import pathlib
import re
import subprocess
import time

import nodes
import pytest
import ranks

pytestmark = pytest.mark.skipif(not os.path.exists("/dev/fuse") or os.geteuid() != 0, reason="needs /dev/fuse and root")
RANKS = 3
CACHE_TIME = os.environ.get("REMORA_TEST_CACHE_TIME")
MOUNT_WORDS = f"shared:cache-time={CACHE_TIME}" if CACHE_TIME else "shared"
NUMBERS = itertools.count()
# These differ between two runs in a local directory too, because they contain times or random ids.
VARYING_DATA = re.compile(r"/\.metadata$|/_CHECKPOINT_METADATA$|/manifest\.ocdbt$|/trainer_state\.json$")
VARYING_NAME = re.compile(r"(?<=/d/)[0-9a-f]{32}$")  # Orbax's data files


@pytest.fixture(scope="module")
def cluster():
    """Three voters, and a cache for each rank."""
    ranks.start_server()
    with nodes.Cluster(3) as started:
        for rank in range(RANKS):
            started.add(f"rank{rank}", "--keep-mounts", "--mount-timeout", "120").start().wait_cluster()
        yield started


def describe(directory):
    """Returns {path: description} of a tree."""
    found = {}
    for path in directory.rglob("*"):
        name = f"/{path.relative_to(directory)}"
        if path.is_symlink():
            found[name] = f"link to {path.readlink()}"
        elif path.is_dir():
            found[name] = "directory"
        elif VARYING_NAME.search(name) or VARYING_DATA.search(name):
            found[VARYING_NAME.sub("ID", name)] = "data" if path.stat().st_size else "empty"
        else:
            found[name] = hashlib.sha256(path.read_bytes()).hexdigest()
    return found


class Local:
    def __init__(self, top):
        self.top, self.place = top, top / "job"
        self.place.mkdir(exist_ok=True)

    def namespaces(self):
        return contextlib.nullcontext([None] * RANKS)

    def restart_node(self, rank):
        pass

    def serve_pause(self, fifo, rank, stop):
        while not stop.wait(0.01):
            try:
                descriptor = os.open(fifo, os.O_WRONLY | os.O_NONBLOCK)
            except OSError as error:
                assert error.errno == errno.ENXIO  # The rank has not opened it yet.
                continue
            with open(descriptor, "wb"):
                self.restart_node(rank)
            return

    def launch(self, *command, **variables):
        """A rank may read the FIFO $PAUSE$RANK once. Its node is restarted during that read."""
        reports = self.top / f"{type(self).__name__}-{next(NUMBERS)}"
        reports.mkdir()
        variables["PAUSE"] = str(reports / "pause")
        pauses = []
        for rank in range(RANKS):
            os.mkfifo(fifo := f"{variables['PAUSE']}{rank}")
            pauses.append(functools.partial(self.serve_pause, fifo, rank))
        with self.namespaces() as pids, nodes.Threads(*pauses):
            return ranks.launch(command, self.place, pids, reports, nodes.free_ports(1)[0], 2 * nodes.READY_S, **variables)

    def take_files(self):
        return describe(self.place.rename(self.top / "local"))


class Shared(Local):
    """Each rank sees its node's mount at the path at which the local directory was."""

    def __init__(self, top, cluster):
        super().__init__(top)
        self.cluster, self.volume = cluster, f"v{next(NUMBERS)}"
        cluster[1].cli("volume", "create", self.volume)

    def restart_node(self, rank):
        node = self.cluster.nodes[rank - RANKS]
        assert node.stop() == 0, node.tail()
        node.start()

    @contextlib.contextmanager
    def namespaces(self):
        command = [nodes.REMORA, "run", "-v", f"{self.volume}:{self.place}:{MOUNT_WORDS}", "--", "sh", "-c", "echo $$; exec cat"]
        with contextlib.ExitStack() as stack:
            runs = [stack.enter_context(subprocess.Popen(command, env={**os.environ, "REMORA_SOCKET": node.socket}, stdin=subprocess.PIPE,
                                                         stdout=subprocess.PIPE)) for node in self.cluster.nodes[-RANKS:]]
            yield [int(run.stdout.readline()) for run in runs]
        assert [run.returncode for run in runs] == [0] * RANKS

    def take_files(self):
        assert not list(self.place.iterdir()), "a rank has written outside its mount"
        self.cluster[1].cli("get", self.volume, "/", str(self.top / "shared"))
        return describe(self.top / "shared")


@pytest.fixture
def compare(cluster, tmp_path):
    """Calls a function that launches a job, for a local directory and for shared mounts. Returns its result and the files."""
    def run(job):
        local = Local(pathlib.Path(os.path.realpath(tmp_path)))
        expected, expected_files = job(local.launch), local.take_files()
        shared = Shared(local.top, cluster)
        assert job(shared.launch) == expected
        assert shared.take_files() == expected_files
        return expected, expected_files
    return run


def children(files, directory):
    return sorted(os.path.basename(name) for name in files if os.path.dirname(name) == directory)


@pytest.mark.parametrize("options", [[], ["--rename"]], ids=["in place", "renamed"])
def test_a_distributed_checkpoint_is_saved_and_loaded(compare, options):
    results, files = compare(lambda launch: launch("checkpoint.py", *options))
    assert results == [[[0, 1, 2], [10, 11, 12], [20, 21, 22]]] * RANKS
    assert children(files, "/") == ["step-0", "step-1", "step-2"]


def test_a_background_save_and_a_redirected_log_survive_a_restart(compare):
    results, _ = compare(lambda launch: launch("background_save.py"))
    assert results == [{"shards": [[0, 1, 2], [10, 11, 12], [20, 21, 22]], "lines": 16}] * RANKS


def test_open_hdf5_files_survive_a_restart(compare):
    results, _ = compare(lambda launch: launch("hdf5.py"))
    assert results == [{"entries": 4 * RANKS, "neighbour": [(100_000 * step + 1) * other for step in range(4)]} for other in (1, 2, 0)]


def test_trainer_loads_the_best_model_on_every_rank(compare):
    results, _ = compare(lambda launch: launch("trainer.py", "--best"))
    assert results == [{**results[0], "best": "output/checkpoint-4"}] * RANKS


def test_trainer_rotates_its_checkpoints(compare):
    results, files = compare(lambda launch: launch("trainer.py", "--limit=2"))
    assert results == [{**results[0], "resumed": None}] * RANKS
    assert children(files, "/output") == ["checkpoint-10", "checkpoint-8"]


def test_trainer_resumes_after_a_rank_was_killed(compare):
    (killed, resumed), _ = compare(lambda launch: (launch("trainer.py", "--kill-at=5"), launch("trainer.py")))
    assert killed == [None] * RANKS
    assert resumed == [{**resumed[0], "resumed": "output/checkpoint-4"}] * RANKS


def test_lightning_tests_its_best_checkpoint(compare):
    results, _ = compare(lambda launch: launch("fit_and_test.py"))
    assert results == [{**results[0], "best": "lightning_logs/version_0/checkpoints/epoch=1-step=4.ckpt"}] * RANKS


def test_orbax_saves_rotates_and_restores(compare):
    results, files = compare(lambda launch: launch("manager.py"))
    assert results == [{"steps": [2, 3], "sum": sum(range(3, 3003))}] * RANKS
    assert children(files, "/output") == ["2", "3"]


def test_a_data_set_is_mapped_once(compare):
    results, _ = compare(lambda launch: launch("preprocess.py"))
    assert results == [{"sum": sum(n * n for n in range(1000)), "mapped_by": ["0"]}] * RANKS


def test_a_shared_hub_cache_downloads_each_file_once(compare, monkeypatch):
    monkeypatch.syspath_prepend(os.path.dirname(nodes.__file__))
    model = {"config.json": b"{}", "model.safetensors": os.urandom(2 << 20)}

    def download(launch):
        def wait_for_rivals(_path, offset, piece):
            """The weights take until every rank has asked for their version, and a little longer."""
            if offset == 1 << 20:
                nodes.wait_for("a rank is missing", lambda: sum("/revision/" in request.target for request in hub.api_requests) >= RANKS)
                time.sleep(1)
            return piece

        with importlib.import_module("hub_server").Hub() as hub:
            hub.publish("owner/model", model)
            hub.filter = wait_for_rivals
            return launch("download.py", HF_ENDPOINT=hub.url, HF_HUB_OFFLINE="0", HF_HUB_DISABLE_XET="1"), hub.sent["model.safetensors"]

    (results, sent), _ = compare(download)
    assert results == [{name: hashlib.sha256(data).hexdigest() for name, data in model.items()}] * RANKS
    assert sent == len(model["model.safetensors"])


def test_ranks_meet_through_a_file(compare):
    results, _ = compare(lambda launch: launch("rendezvous.py"))
    assert results == [6] * RANKS
