"""What the help of a verb lists, the verb takes."""
import os
import re
import unittest

import guides
import overview
import remora

# What each verb is called with, and before it what prepares that. {n} is another number at each call, {at} a directory.
CALLS = {
    "keygen": ("{at}/key{n}",), "key list": ("",), "wait": ("",), "status": ("",), "doctor": ("",), "bench": ("--seconds 0.1",),
    "cluster members": ("",), "cluster status": ("",), "cluster transfers": ("v",),
    "dashboard": ("--print",), "top": ("--once",), "volume create": ("c{n}",), "volume list": ("",), "volume info": ("v",), "volume voters": ("v",),
    "volume nodes": ("v",), "volume set": ("v --history 7d",), "volume break-lease": ("v {name}",),
    "volume clone": ("v k{n}",), "diff": ("v w",), "audit": ("",),
    "volume verify": ("v",), "volume fsck": ("v",), "volume gc": ("",), "volume rename": ("r{n} s{n} -y", "volume create r{n}"),
    "volume delete": ("d{n} -y", "volume create d{n}"), "volume undelete": ("u{n}", "volume create u{n}", "volume delete u{n} -y"), "ls": ("v",),
    "put": ("v {at}/tree /put{n}",), "get": ("v tree {at}/got{n}",), "cat": ("v tree/f",), "stat": ("v tree/f",), "du": ("v",), "mkdir": ("v d{n}",),
    "mv": ("v m{n} n{n}", "mkdir v m{n}"), "rm": ("v f{n}", "cp v tree/f f{n}"), "cp": ("v tree/f c{n}",), "checkout": ("v {at}/out{n}",), "warm": ("v",),
    "pin": ("v",), "unpin": ("v", "pin v", "pin v --pool gpu"), "evict": ("v",), "run": ("-v v:{at}/place -- true",), "mount": ("w {at}/mounted{n}",),
    "umount": ("{at}/mounted{n}", "mount w {at}/mounted{n}"), "commit": ("v",), "reload": ("v",), "hold": ("v",), "discard": ("",), "log": ("v",),
    "show": ("v {commit}",), "mounts": ("",), "tag": ("v", "tag v v --force"),
    "purge": ("w purged --missing --no-wait",),
    "restore": ("v tree/gone{n}", "cp v tree/f tree/gone{n}", "rm v tree/gone{n}"), "version": ("",), "help": ("",),
}
ELSEWHERE = ("node", "up", "down", "invite", "watch", "cluster init", "cluster leave", "cluster forget", "cluster recover", "key revoke", "store rekey", "store unlock", "store lock", "bucket check", "volume bucket", "volume recover", "import", "export", "refresh")  # the settings of a node; what never ends; what begins or ends its cluster; what needs a server
# Values of options, with others that they need.
VALUES = {
    "run --s3": "v", "status --metrics": "--cluster",
    "doctor --report": "{at}/report{n}", "doctor --with-names": "--report {at}/report{n}",
    "keygen --from": "{key} --role cache", "keygen --role": "cache --from {key}", "keygen --volume": "v --role cache --from {key}",
    "keygen --name": "job --role cache --from {key}",
    "bench --seconds": "0.1", "keygen --expires": "1d --role cache --from {key}", "wait --volume": "v", "volume create --version": "1",
    "volume create --history": "1d", "volume create --free-history": "off", "volume set --history": "7d", "volume set --free-history": "on",
    "volume create --quota": "1G", "volume set --quota": "1G", "volume gc --deleted": "--yes", "volume gc --yes": "--deleted",
    "volume gc --history": "v", "volume create --voters": "1", "volume voters --set": "{name}", "dashboard --hours": "1", "top --interval": "1", "top --sort": "size",
    "ls --local": "", "cat --offset": "1", "cat --length": "1", "put --exclude": "x", "put --exclude-from": "{at}/tree/f", "get --exclude": "x",
    "get --label": "{label}", "mount --preload": "--read-only",
    "get --exclude-from": "{at}/tree/f", "mount --cache-time": "1s --shared", "mount --uid": "1", "mount --gid": "1", "mount --commit": "manual", "run --volume": "v:{at}/other", "run --label": "l{n}",
    "log --limit": "1", "commit --label": "{label}", "reload --label": "{label}", "hold --label": "{label}", "discard --label": "{label} v -y",
    "commit --group": "g --size 1 --rank 0", "commit --size": "1 --group g --rank 0", "commit --rank": "0 --group g --size 1",
    **{f"{verb} --message": "why" for verb in ("commit", "put", "mkdir", "mv", "cp", "rm", "restore")},
    "audit --limit": "1", "audit --dir": "{at}", "tag --force": "v", "tag --wait": "--force v", "tag --delete": "v",
    "tag --min-mounts": "0 --force v", "commit --min-mounts": "0",
    "pin --pool": "gpu", "pin --min-nodes": "0 --pool gpu", "unpin --pool": "gpu",
    "discard --yes": "v", "cat --at": "{commit}", "stat --at": "{commit}", "get --at": "{commit}", "restore --at": "{commit}",
}
# Those that go on until they are stopped, or need more than words.
NOT_TRIED = ("tag --if-at", "purge --status", "volume create --bucket", "volume clone --bucket", "wait --mount", "checkout --follow", "mount --fuse-fd", "put --from-command", "restore --at", "get --at", "volume create --voters", "volume voters --set",
             "bench --bucket-requests", "bench --bucket-object-size",
             "volume create --require-encryption", "volume set --require-encryption", "volume create --encrypt", "volume clone --encrypt",
             *(f"volume create --{name}" for name in ("origin", "profile", "anonymous", "include", "refresh", "no-list")),
             *(f"volume set --{name}" for name in ("refresh", "trust", "distrust")))


def options_of(verb):
    """(name, whether it takes a value) of each option that the help lists."""
    text = remora.run(*verb.split(), "--help").stdout.decode()
    return [(name, value != "") for name, value in re.findall(r"^  (?:-\w, |    )--([\w-]+) ?(\S*)", text, re.MULTILINE)]


class Help(unittest.TestCase):
    def setUp(self):
        port, http = remora.free_ports(2)
        self.node = remora.Node(self.enterContext(remora.scratch()), "n1", port, ["--http", f"127.0.0.1:{http}"]).start()
        self.node.wait_cluster()
        self.calls = 0
        self.at = os.path.join(self.node.directory, "at")
        os.makedirs(os.path.join(self.at, "tree"))
        with open(os.path.join(self.at, "tree/f"), "w", encoding="utf-8") as f:
            f.write("text\n")
        self.node.cli("keygen", os.path.join(self.at, "base"))
        for volume in "v", "w":  # w is for mounts
            self.node.cli("volume", "create", volume)
        self.node.cli("put", "v", os.path.join(self.at, "tree"), "/tree")
        self.names = {"at": self.at, "key": os.path.join(self.at, "base"), "label": "work", "name": self.node.name}
        self.names["commit"] = re.search("[0-9a-f]{32}", self.node.cli("log", "v").stdout.decode())[0]
        self.api = self.enterContext(self.node.api())

    def call(self, verb, options=""):
        """The exit code, each time as if it were the first call."""
        words, *before = CALLS[verb]
        self.calls += 1
        view = self.api.view("v", label="work")
        self.api.write(view, f"written{self.calls}", b"1")
        for line in before:
            self.node.cli(*line.format(n=self.calls, **self.names).split())
        line = f"{verb} {options} {words}".format(n=self.calls, **self.names)
        result = self.node.cli(*line.split(), check=None)
        return result.returncode, f"{line}: {result.stderr.decode()}"

    def test_every_option_that_is_listed_is_taken(self):
        self.assertEqual(sorted(overview.commands()), sorted([*CALLS, *ELSEWHERE]))
        for verb in CALLS:
            usual, said = self.call(verb)
            self.assertNotEqual(usual, 2, said)
            for name, takes_value in options_of(verb):
                option = f"{verb} --{name}"
                if option in NOT_TRIED or name in ("help", "socket"):
                    continue
                value = VALUES.get(option, "30" if name == "timeout" else "")
                self.assertTrue(value != "" or not takes_value, f"{option} needs a value here")
                with self.subTest(option):
                    code, said = self.call(verb, f"--{name} {value}")
                    self.assertEqual(code, usual, said)


class Groups(unittest.TestCase):
    def test_the_everyday_commands_come_first_and_all_have_a_heading(self) -> None:
        sections = overview.sections()

        self.assertEqual(next(iter(sections)), "Everyday commands")
        self.assertEqual(overview.commands()[0], "up")
        self.assertEqual(sections["Other commands"], ["version", "help [COMMAND...]"])

    def test_the_options_of_a_node_are_grouped(self) -> None:
        for command in "node", "up":
            self.assertIn("\nCluster and network:\n  --join ", remora.run("help", command).stdout.decode())


class Modes(unittest.TestCase):
    """A user who has learnt a mode in one place recognizes it in the others."""

    def setUp(self) -> None:
        self.run_modes = self.modes_of("run", r":(?:commit=)?")

    def modes_of(self, command: str, prefix: str = "") -> dict[str, str]:
        text = remora.run("help", command).stdout.decode()
        listed = re.findall(rf"^  {prefix}([a-z-]+)(?:=S)?  +(.*)", text, re.M)
        return {mode: words.removesuffix(" (the default)") for mode, words in listed}

    def test_mount_and_the_manual_have_the_words_of_run(self) -> None:
        mount = remora.run("help", "mount").stdout.decode()
        page = (guides.DOCS / "reference/mount.md").read_text(encoding="utf-8")
        manual = re.sub(r"\[(.*?)\]\(.*?\)", r"\1", page).lower()

        for mode in "ro", "auto", "shared", "cache-time", "follow", "scratch", "preload", "verify":
            self.assertIn(self.run_modes[mode], mount)
            self.assertIn(self.run_modes[mode].lower(), manual)
        self.assertIn(self.run_modes["success"], manual)

    def test_mounts_has_the_words_of_run(self) -> None:
        listed = self.modes_of("mounts")

        for mode in "ro", "auto", "success", "shared", "scratch":
            self.assertEqual(listed[mode], self.run_modes[mode])


if __name__ == "__main__":
    unittest.main()
