"""The systems that cold_start.py compares. Each puts a model into the bucket, and starts cold readers."""
import concurrent.futures
import contextlib
import json
import os
import shutil
import subprocess
import time

from shards import PORT  # It sets the path of the next imports.
import buckets
import remora
from fanout_links import Host
from in_place import RCLONE_STREAMS, rclone_command
from memory_group import MemoryGroup
from slow_disk import SlowDisk


class HostedMinio(buckets.Minio):
    def __init__(self, host: Host) -> None:
        super().__init__(None)
        self.host = host

    def command(self) -> tuple[list[str], dict[str, str]]:
        command, variables = super().command()
        self.url = f"http://{self.host.address}:{self.ports[0]}"
        return [*self.host.prefix, *(word.replace("127.0.0.1", self.host.address) for word in command)], variables


class System:
    """The first host has the bucket, the second the metadata, and the third writes the model. The others read it."""
    programs: list[str] = []

    def __init__(self, stack: contextlib.ExitStack, hosts: list[Host], model: str, disk_rate: float = 0, memory_mib: int = 0) -> None:
        self.stack, self.model = stack, model
        self.directory = stack.enter_context(remora.scratch())
        self.server = stack.enter_context(HostedMinio(hosts[0]))
        self.control, self.writer, *self.readers = hosts[1:]
        self.environment = self.server.environment(HOME=self.directory, AWS_EC2_METADATA_DISABLED="true")
        for host in self.readers:
            self.confine(host, disk_rate, memory_mib)
        self.start()

    def confine(self, host: Host, disk_rate: float, memory_mib: int) -> None:
        """Gives a reader's daemons a slow disk and a memory limit. 0 stands for neither."""
        if disk_rate:
            mib = sum(entry.stat().st_size for entry in os.scandir(self.model)) >> 20
            self.stack.enter_context(SlowDisk(self.directory, host.name, 2 * mib + 32768, disk_rate))
        if memory_mib:
            group = self.stack.enter_context(contextlib.closing(MemoryGroup(memory_mib << 20)))
            assert group.path, "no memory cgroup can be made"
            self.stack.callback(setattr, host, "prefix", host.prefix)
            host.prefix = [*group.prefix, *host.prefix]

    @classmethod
    def is_installed(cls) -> bool:
        return all(map(shutil.which, cls.programs))

    def start(self) -> None:
        raise NotImplementedError

    def prepare(self, host: Host, warms: bool) -> None:
        """Runs before the loader, and counts as part of its time."""
        raise NotImplementedError

    def upload(self) -> None:
        for name in os.listdir(self.model):
            with open(f"{self.model}/{name}", "rb") as file:
                self.server.s3.put_object(Bucket="bucket", Key=f"v/model/{name}", Body=file)

    def top(self, host: Host) -> str:
        return f"{self.directory}/{host.name}.top"

    def spawn(self, host: Host, *command: str) -> None:
        process = self.stack.enter_context(subprocess.Popen([*host.prefix, *command], env=self.environment, stdout=subprocess.DEVNULL,
                                                            stderr=subprocess.DEVNULL, start_new_session=True))
        self.stack.callback(os.killpg, process.pid, 9)

    def run(self, *command: str, check: bool = True) -> bool:
        return subprocess.run(command, env=self.environment, capture_output=True, check=check).returncode == 0


class Remora(System):
    def start_node(self, host: Host, *role: str) -> remora.Node:
        node = remora.Node(self.directory, host.name, PORT, ["--key", f"{self.directory}/key", "--join", f"tcp://{self.control.address}:{PORT}", *role])
        node.environment, node.endpoint = self.environment, f"tcp://{host.address}:{PORT}"
        self.stack.callback(node.start(prefix=host.prefix).kill)
        node.wait_cluster()
        return node

    def create(self, voter: remora.Node) -> None:
        voter.cli("volume", "create", "v", "--bucket", "s3://bucket/v")
        voter.cli("put", "v", self.model, "/model")
        voter.cli("volume", "bucket", "v", "--wait")
        voter.cli("evict", "v")

    def start(self) -> None:
        remora.run("keygen", f"{self.directory}/key", check=True)
        self.create(self.start_node(self.control, "--vote", "--expect", "1"))
        self.nodes = {host: self.start_node(host) for host in self.readers}
        for host, node in self.nodes.items():
            node.cli("mount", "v", self.top(host), "--read-only")
            self.stack.callback(self.run, "umount", "-l", self.top(host), check=False)

    def prepare(self, host: Host, warms: bool) -> None:
        if warms:
            self.run(self.nodes[host].program, "--socket", self.nodes[host].socket, "warm", "v", "/model", "--wait")

    def time_commit(self) -> float:
        """The seconds of a small commit on the first reader's node."""
        with self.nodes[self.readers[0]].api() as api:
            view = api.view("v", label="commits")
            api.write(view, "note", os.urandom(16))
            began = time.monotonic()
            api.commit(view)
            return time.monotonic() - began


class InPlace(Remora):
    """The model consists of plain objects."""

    def create(self, voter: remora.Node) -> None:
        self.upload()
        voter.cli("volume", "create", "v", "--origin", "s3://bucket/v")


class Rclone(System):
    """Each reader downloads the plain objects into its own cache."""
    programs = ["rclone"]

    def start(self) -> None:
        self.upload()
        for host in self.readers:
            os.mkdir(self.top(host))
            self.spawn(host, *rclone_command(self.server.url, "v", self.top(host), RCLONE_STREAMS["one stream"]))
            self.stack.callback(self.run, "umount", "-l", self.top(host), check=False)
            remora.wait_for("rclone mount", lambda host=host: os.path.ismount(self.top(host)))

    def prepare(self, host: Host, warms: bool) -> None:
        """rclone has no command that warms file data."""


class JuiceFS(System):
    """The community edition, with its default settings."""
    programs = ["juicefs", "redis-server"]

    def start(self) -> None:
        url = f"redis://{self.control.address}:6379/1"
        self.environment |= {"ACCESS_KEY": buckets.KEY_ID, "SECRET_KEY": buckets.SECRET, "MINIO_REGION": self.server.region}
        self.spawn(self.control, "redis-server", "--bind", self.control.address, "--protected-mode", "no", "--dir", self.directory)
        remora.wait_for("juicefs format", lambda: self.run("juicefs", "format", "--no-agent", "--storage", "minio", "--bucket",
                                                           f"{self.server.url}/bucket", url, "juicefs", check=False))
        for host in self.writer, *self.readers:
            self.spawn(host, "juicefs", "mount", "--no-usage-report", "--no-agent", "--no-syslog", "--backup-meta", "0", "--cache-dir",
                       f"{self.directory}/{host.name}", "--log", f"{self.directory}/juicefs.log", url, self.top(host))
            remora.wait_for("juicefs mount", lambda host=host: os.path.ismount(self.top(host)))
        shutil.copytree(self.model, f"{self.top(self.writer)}/model")

    def prepare(self, host: Host, warms: bool) -> None:
        if warms:
            self.run("juicefs", "warmup", "--no-agent", f"{self.top(host)}/model")


class Dragonfly(System):
    """A scheduler without a manager, a seed peer, and the Rust client. There is no mount, so all files are downloaded first."""
    programs = ["scheduler", "dfdaemon", "dfget"]
    SEED_SEARCH_S = 31  # The scheduler looks for seed peers every 30 s.

    def settings(self, name: str, values: dict[str, object]) -> str:
        with open(f"{self.directory}/{name}.yaml", "w") as file:
            json.dump(values, file)
        return file.name

    def start_peer(self, host: Host, scheduler: str) -> None:
        home = f"{self.directory}/{host.name}"
        settings = self.settings(host.name, {
            "host": {"hostname": host.name, "ip": host.address}, "storage": {"dir": home}, "download": {"server": {"socketPath": f"{home}.socket"}},
            "server": {"pluginDir": f"{home}/plugins", "cacheDir": f"{home}/cache"}, "proxy": {"registryMirror": {"addr": self.server.url}},
            "seedPeer": {"enable": True, "type": "super"} if host is self.writer else {"enable": False}})
        self.spawn(host, "ip", "netns", "exec", host.name, "dfdaemon", "--config", settings, "--dynconfig", scheduler, "--log-dir", f"{home}/log")
        remora.wait_for("dfdaemon", lambda: os.path.exists(f"{home}.socket"))
        os.makedirs(f"{self.top(host)}/model")

    def start(self) -> None:
        address = self.control.address
        server = {"host": "scheduler", "advertiseIP": address, "listenIP": address, "logDir": self.directory, "pluginDir": self.directory}
        limits = {"seedPeerClusterConfig": {"loadLimit": 2000}, "schedulerClusterClientConfig": {"loadLimit": 200},
                  "schedulerClusterConfig": {"candidateParentLimit": 3, "filterParentLimit": 15}}
        self.spawn(self.control, "scheduler", "--config", self.settings("scheduler", {"server": server}), "--dynconfig", self.settings("limits", dict(limits)))
        for name in os.listdir(self.model):
            with open(f"{self.model}/{name}", "rb") as file:
                self.server.s3.put_object(Bucket="bucket", Key=name, Body=file)
        scheduler = self.settings("peers", {"scheduler": {"addr": f"{address}:8002"}})
        for host in self.writer, *self.readers:
            self.start_peer(host, scheduler)
        time.sleep(self.SEED_SEARCH_S)

    def prepare(self, host: Host, warms: bool) -> None:
        def get(name: str) -> bool:
            return self.run(*host.prefix, "dfget", f"s3://bucket/{name}", "-O", f"{self.top(host)}/model/{name}", "-e", f"{self.directory}/{host.name}.socket",
                            "--no-progress", "--storage-endpoint", self.server.url, "--storage-region", self.server.region,
                            "--storage-access-key-id", buckets.KEY_ID, "--storage-access-key-secret", buckets.SECRET)

        with concurrent.futures.ThreadPoolExecutor(8) as pool:
            assert all(pool.map(get, os.listdir(self.model)))


SYSTEMS = {"remora": Remora, "in-place": InPlace, "rclone": Rclone, "juicefs": JuiceFS, "dragonfly": Dragonfly}
