"""remora-mountd for tests and benchmarks: the helper as a process, and unprivileged nodes that use it."""
import contextlib
import os
import shutil
import socket
import subprocess

from remora import READY_S, REMORA, Node, free_ports, scratch, wait_for

MOUNTD = os.path.join(os.path.dirname(REMORA), "remora-mountd")
USER, OTHER, UNLISTED = 1000, 1001, 1002
# A machine on which everybody may open /dev/fuse, as is usual; this one may keep it for root.
OPEN_FUSE = """set -e
mknod -m 666 "$0/fuse" c 10 229
mount --bind "$0/fuse" /dev/fuse
exec "$@"
"""


def as_user(user=USER):
    """The prefix of a command that has no privilege and cannot gain any."""
    return ["setpriv", f"--reuid={user}", f"--regid={user}", "--clear-groups", "--no-new-privs", "--bounding-set=-all"]


def in_group(directory: str, name: str, group: int) -> list[str]:
    """A prefix that runs a program with that group, and with an /etc/group that gives it that name."""
    with open(table := f"{directory}/group", "w", encoding="utf-8") as file:
        file.write(f"{name}:x:{group}:\n")
    script = f'mount --bind {table} /etc/group && exec setpriv --regid={group} --clear-groups "$@"'
    return ["unshare", "--mount", "sh", "-c", script, "sh"]


def owned_directory(path, user=USER):
    os.mkdir(path)
    os.chown(path, user, user)
    return path


def mounts_below(directory):
    with open("/proc/self/mounts", encoding="utf-8") as table:
        return [path for line in table if (path := line.split()[1]).startswith(directory + "/")]


def unmount_below(directory):
    for path in reversed(mounts_below(directory)):
        subprocess.run(["umount", "--lazy", "--no-canonicalize", path], capture_output=True, check=False)


def descriptors_of(pid):
    return [os.readlink(f"/proc/{pid}/fd/{fd}") for fd in os.listdir(f"/proc/{pid}/fd")]


def install_programs(directory):
    """Copies the programs to where every user can run them, and returns the path of `remora`."""
    os.mkdir(f"{directory}/bin")
    for name in "remora", "remora-node":
        shutil.copy(os.path.join(os.path.dirname(REMORA), name), f"{directory}/bin")
    return f"{directory}/bin/remora"


class Helper:
    children = Node.children

    def __init__(self, directory, *arguments):
        self.socket = f"{directory}/mountd.sock"
        self.command = [MOUNTD, "--socket", self.socket, "--user", str(USER), "--user", str(OTHER), *arguments]
        self.process = None

    def connect(self):
        with contextlib.ExitStack() as stack:
            connection = stack.enter_context(socket.socket(socket.AF_UNIX, socket.SOCK_SEQPACKET))
            connection.settimeout(READY_S)
            connection.connect(self.socket)
            stack.pop_all()
        return connection

    def start(self, **options):
        self.process = subprocess.Popen(self.command, **options)
        wait_for("the helper does not listen", self.connect).close()
        return self

    def stop(self):
        self.process.terminate()
        assert self.process.wait() == 0, f"the helper ended with {self.process.returncode}"

    def descriptors(self):
        return descriptors_of(self.process.pid)

    def wait_holding(self, n):
        wait_for(lambda: f"not {n} mounts: {self.descriptors()}", lambda: self.descriptors().count("/dev/fuse") == n)

    def __enter__(self):
        return self.start()

    def __exit__(self, *_):
        self.stop()


@contextlib.contextmanager
def unprivileged_node(*arguments):
    """Yields a node of USER with a volume "v", and its helper."""
    with scratch() as outer, Helper(outer) as helper, scratch() as directory:
        os.chmod(outer, 0o755)
        os.chown(directory, USER, USER)
        node = Node(directory, "n1", free_ports(1)[0], ["--mountd", helper.socket, *arguments])
        node.program = install_programs(outer)
        node.start(prefix=as_user()).wait_cluster()
        node.cli("volume", "create", "v")
        try:
            yield node, helper
        finally:
            unmount_below(directory)
