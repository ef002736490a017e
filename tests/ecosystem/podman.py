"""Containers without a registry, a daemon or a network of their own: images are made here, and all of them share the machine's loopback."""
import os
import subprocess
import tempfile

import nodes

TOP = os.path.abspath(os.path.join(os.path.dirname(__file__), "../.."))
BASE = "docker.io/library/debian:12-slim"
LIMITS = ["--ulimit=nofile=8192:8192", "--ulimit=nproc=4096:4096"]  # podman asks for more than a sandbox may have


class Podman:
    """Keeps images and containers in a directory of its own."""

    def __init__(self, directory):
        self.command = ["podman", "--root", f"{directory}/images", "--runroot", f"{directory}/run", "--cgroup-manager=cgroupfs",
                        "--events-backend=none", "--runtime=runc"]

    def __call__(self, *words, **options):
        return subprocess.run([*self.command, *words], check=options.pop("check", True), stdout=subprocess.PIPE, text=True, **options).stdout

    def make_base(self):
        """Debian's own packages, under the name that the Dockerfile and compose.yaml pull."""
        with tempfile.TemporaryDirectory() as directory:
            subprocess.run(["debootstrap", "--variant=minbase", "bookworm", directory], check=True, stdout=subprocess.DEVNULL)
            os.chmod(directory, 0o755)  # it becomes the image's root, in which others than root are to run
            with subprocess.Popen(["tar", "-C", directory, "-c", "."], stdout=subprocess.PIPE) as archive:
                self("import", "-", BASE, stdin=archive.stdout)

    def build(self, dockerfile, name, context=TOP):
        self("build", "--format=docker", "--isolation=chroot", "--network=host", f"--file={dockerfile}", f"--tag={name}", context)


def address_of(i):
    return f"127.0.1.{i + 1}"


def words(text):
    """As a Compose file means them, where "$$" is a dollar."""
    return [one.replace("$$", "$") for one in ([text] if isinstance(text, str) else text or [])]


class Composition:
    """Services as a Compose file has them, each at a loopback address of its own that all know by its name."""

    def __init__(self, podman, name, services):
        self.podman = podman
        self.name = name
        self.services = services
        self.hosts = [f"--add-host={service}:{address_of(i)}" for i, service in enumerate(services)]

    def name_of(self, what):
        return f"{self.name}-{what}"

    def start(self, name):
        service = self.services[name]
        for other, how in service.get("depends_on", {}).items():
            if how["condition"] == "service_completed_successfully":
                assert self.podman("wait", self.name_of(other)).strip() == "0", self.logs(other)
            else:
                self.wait_healthy(other)
        options = [f"--env={key}={value}" for key, value in service.get("environment", {}).items()]
        options += [f"--volume={volume if volume.startswith('/') else self.name_of(volume)}" for volume in service.get("volumes", [])]
        entrypoint, command = words(service.get("entrypoint")), words(service.get("command"))
        if entrypoint:
            options.append(f"--entrypoint={entrypoint[0]}")
        self.podman("run", "--detach", "--network=host", "--log-driver=k8s-file", "--health-interval=disable", f"--name={self.name_of(name)}",
                    *LIMITS, *self.hosts, *options, service["image"], *entrypoint[1:], *command)

    def wait_healthy(self, name):
        nodes.wait_for(lambda: f"{name} is not healthy:\n{self.logs(name)}", lambda: self.is_healthy(name))

    def is_healthy(self, name):
        return subprocess.run([*self.podman.command, "healthcheck", "run", self.name_of(name)], stdout=subprocess.DEVNULL, check=False).returncode == 0

    def logs(self, name):
        return self.podman("logs", self.name_of(name), stderr=subprocess.STDOUT)

    def run_in(self, name, *command, **options):
        return self.podman("exec", "--interactive", self.name_of(name), *command, **options)

    def __enter__(self):
        try:
            for name in self.services:
                self.start(name)
        except BaseException:
            self.__exit__()
            raise
        return self

    def __exit__(self, *_):
        for name in self.services:
            self.podman("rm", "--force", "--time=1", "--ignore", self.name_of(name))
        self.podman("volume", "prune", "--force")
