"""Wrong and odd input on the command line: the exit code of semantics, and a sentence that names the thing and what to do."""
# Labels: slice
import json
import os
import socket
import subprocess
import tempfile
import threading
import unittest

import msgpack

import remora

NOBODY = 65534


def run(*arguments, **options):
    result = subprocess.run([remora.REMORA, *arguments], capture_output=True, timeout=120 * remora.SLOW, check=False, **options)
    return result.returncode, result.stdout.decode(), result.stderr.decode()


class Errors(unittest.TestCase):
    def setUp(self):
        scratch = tempfile.TemporaryDirectory(prefix="remora-test-")
        self.addCleanup(scratch.cleanup)
        self.at = scratch.name

    def path(self, name, text=None, mode=0o600):
        path = os.path.join(self.at, name)
        if text is not None:
            with open(path, "w", encoding="utf-8") as f:
                f.write(text)
            os.chmod(path, mode)
        return path

    def fails(self, code, said, *arguments, **options):
        got, out, error = run(*arguments, **options)
        self.assertEqual(got, code, (arguments, error))
        self.assertIn(said, error, arguments)
        self.assertTrue(error.startswith("remora"), error)
        self.assertNotIn("\n", error.rstrip("\n"), arguments)
        self.assertEqual(out, "", arguments)


class Usage(Errors):
    def test_slips(self):
        for said, *arguments in (
                ("a command is missing; see `remora help`", "--json"), ("did you mean `remora put`", "ptu"), ("did you mean --recursive", "ls", "--recursiv", "v"),
                ("needs one of these subcommands: create list", "volume", "nothing"), ("did you mean `remora volume create`", "volume", "creat"), ('unexpected argument "x"; usage: remora version', "version", "x"),
                ("--follow=warm", "mount", "v", "dir", "--follow", "warm"), ("did you mean --join", "up", "--jion", "t"),
                ("usage: remora put VOL LOCAL [REMOTE]", "put", "v"), ("argument 2 is empty", "ls", "v", ""), ("argument 1 is empty", "ls", ""),
                ("--timeout takes a number of seconds, more than 0", "ls", "v", "--timeout", "0"), ("--socket needs a value: PATH", "ls", "v", "--socket"),
                ('--socket takes PATH, not ""', "ls", "v", "--socket", ""), ("--version must be 1 or 2", "volume", "create", "v", "--version", "3"),
                ("--voters: a volume cannot have 2 storage nodes", "volume", "create", "v", "--voters", "2"), ("--voters: a volume cannot have 11 storage nodes", "volume", "create", "v", "--voters", "11"),
                ("--set: a volume cannot have 2 storage nodes", "volume", "voters", "v", "--set", "n1,n2"),
                ('unknown command "nothing"', "help", "nothing"), ("did you mean `remora volume put`", "help", "volume", "putt"),
                ("`remora restore`, or `remora tag VOL@X TAG --force`", "rollback", "v"), ("`remora log` works on a whole volume", "log", "v@t"),
                ("did you mean `remora volume list`", "list"), ("`remora volume list` lists the volumes", "volume", "ls"),
                ("-v is missing: remora run -v weights:/models -- COMMAND", "run", "weights:/models", "--", "ls"),
                ("did you mean `remora volume get`", "volume", "gte", "v"), ("did you mean `remora cp`", "copy", "v", "a", "b"), ('".." is not allowed', "cat", "v", "a/../b"), ("each component 255", "ls", "v", "x" * 256),
                ("pass -y", "volume", "delete", "v"), ("pass -y", "volume", "rename", "v", "w")):
            self.fails(2, said, *arguments, stdin=subprocess.DEVNULL)
        self.assertEqual(run()[0], 2)

    def test_a_volume_and_a_path_with_a_slash_between_them(self):
        for meant, *arguments in (
                ("ls weights /model`", "ls", "weights/model"), ("ls weights /`", "ls", "weights/"),
                ("get weights /a.txt ...`; usage: remora get VOL REMOTE [LOCAL]", "get", "weights/a.txt", "x"), ("pin w /a`", "pin", "w/a")):
            self.fails(2, f"is not a volume: write `remora {meant}", *arguments)

    def test_put_with_its_words_in_another_order(self):
        file, none = self.path("file", "text"), self.path("none")
        for code, meant, *arguments in (
                (1, f"remora put weights {file}`", file, "weights"), (1, f"remora put weights {file} /x`", file, "weights", "/x"),
                (1, f"remora put weights {file} /x`", file, "weights:/x"), (2, f"remora put weights {file} /x`", "weights:/x", file)):
            self.fails(code, meant, "put", *arguments, cwd=self.at)
        self.fails(1, f"{none}: No such file or directory", "put", "weights", none, cwd=self.at)

    def test_help_is_there_however_it_is_asked_for(self):
        for arguments in (("help", "volume", "create"), ("volume", "create", "--help"), ("help", "put"), ("put", "-h"), ("help", "node"), ("help", "volume"),
                          ("help", "volume", "put"), ("volume", "put", "--help")):
            code, out, error = run(*arguments)
            self.assertEqual((code, error), (0, ""), arguments)
            self.assertIn(" ".join(a for a in arguments if a != "help" and a[0] != "-"), out)
        self.assertRegex(run("--version")[1], r"^remora \d+\.\d+\.\d+\n$")

    def test_the_program_of_the_node_takes_its_first_word_for_an_option(self):
        """Whoever finds it beside `remora`, and asks it for help, does not start a node."""
        program = os.path.join(os.path.dirname(remora.REMORA), "remora-node")
        with remora.scratch() as directory:
            own = {"REMORA_DATA": directory + "/data", "REMORA_SOCKET": directory + "/socket", "REMORA_LISTEN": "tcp://127.0.0.1:0"}
            result = subprocess.run([program, "--help"], capture_output=True, timeout=remora.READY_S, env={**os.environ, **own})
            self.assertEqual((result.returncode, result.stdout.decode()), run("node", "--help")[:2])
            self.assertEqual(os.listdir(directory), [])

    def test_sockets(self):
        """One that is missing, a stale one, one that is none, one whose name is too long."""
        stale = self.path("stale")
        with socket.socket(socket.AF_UNIX) as s:
            s.bind(stale)
        for code, said, path in ((3, "there is no such socket (waited 0.2 s); start one with `remora up`", self.path("none")),
                                 (3, "no process listens on that socket", stale), (2, "is not a socket", self.path("file", "text")),
                                 (2, "too long for the path of a socket", "x" * 300)):
            self.fails(code, said, "ls", "v", "--timeout", "0.2", "--socket", path)
            self.fails(code, path, "ls", "v", "--timeout", "0.2", "--socket", path)

    def test_a_node_that_is_older_than_the_program(self):
        """It answers that it has no such method, and whoever typed a verb of the manual learns why."""
        path = self.path("older")

        def answer():
            connection, _ = listener.accept()
            with connection:
                requests = msgpack.Unpacker()
                requests.feed(connection.recv(65536))
                _, number, method, _ = next(requests)
                connection.sendall(msgpack.packb([1, number, ["INVALID", f"{method}: no such method; docs/reference/api.md lists them"], None]))

        with socket.socket(socket.AF_UNIX) as listener:
            listener.bind(path)
            listener.listen()
            node = threading.Thread(target=answer, daemon=True)
            node.start()
            self.fails(2, "is older than this program and does not support node.gc; restart the node", "volume", "gc", "--socket", path)
            node.join()

    def test_keys(self):
        key = self.path("key")
        self.assertEqual(run("keygen", key)[0], 0)
        self.fails(2, "already exists", "keygen", key)
        self.fails(1, "No such file", "keygen", self.path("none/key"))
        self.fails(2, "add --from KEY", "keygen", self.path("k"), "--role", "cache")
        self.fails(2, "needs a --role", "keygen", self.path("k"), "--from", key)
        self.fails(2, 'not "boss"', "keygen", self.path("k"), "--from", key, "--role", "boss")
        for volume in "a/b", "..", ".:ro":
            self.fails(2, f'"{volume}": it is neither NAME', "keygen", self.path("k"), "--from", key, "--role", "cache", "--volume", volume)
        for date in ("tomorrow", "2099-02-30"):
            self.fails(2, f'not "{date}"', "keygen", self.path("k"), "--from", key, "--role", "cache", "--expires", date)
        self.fails(1, "neither a cluster key nor a credential", "keygen", self.path("k"), "--from", self.path("junk", "junk\n"), "--role", "cache")
        self.assertFalse(os.path.exists(self.path("k")))


class NodeErrors(Errors):
    def node(self, *arguments):
        return ("node", "--data", self.path("data"), "--socket", self.path("sock"), *arguments)

    def test_settings(self):
        for code, said, *arguments in (
                (2, "there is no flag --bogus", "--bogus"), (2, "there is no flag --bogus", "--bogus", "3"), (2, "--capacity needs a value", "--capacity"),
                (2, "did you mean --cache-size?", "--cach-size", "1G"), (2, "did you mean cache-size?", "--config", self.path("near", "cachesize = 1G\n")),
                (2, 'capacity: "x" is not a size', "--capacity", "x"), (2, "is not an address", "--listen", "foo"), (2, "is even", "--expect", "2"),
                (2, "upload-limit: at 100 bytes per second", "--upload-limit", "100"), (2, "give 256K or more", "--download-limit", "255K"),
                (2, "expect: 1 node is expected and join lists 0 addresses; list exactly 1", "--expect", "1"),
                (2, "conf:2: foo: no such setting", "--config", self.path("conf", "# comment\nfoo = 3\n")),
                (2, 'number:1: capacity: "3x" is not a size', "--config", self.path("number", "capacity = 3x\n")),
                (2, 'shape:1: this line is not of the form', "--config", self.path("shape", "capacity 3\n")),
                (2, "cannot read", "--config", self.path("none")), (1, "cannot open", "--key", self.path("none")),
                (1, "neither a cluster key nor a credential", "--key", self.path("garbled", "garbage\n")),
                (7, "chmod o=", "--key", self.path("open", "garbage\n", 0o644)),
                (2, "join: a cluster key is required", "--join", "tcp://127.0.0.1:1")):
            self.fails(code, said, *self.node(*arguments))

    def test_a_home_that_the_shell_has_left(self):
        """As in `--data=~/store`, in variables of a file, and in the node's own file."""
        self.path("conf", "key = ~/none\n")
        home = {**os.environ, "HOME": self.at}
        said = f'cannot open "{self.path("none")}"'
        self.fails(1, said, "node", "--data=~/data", "--socket=~/sock", "--key=~/none", env=home)
        self.fails(1, said, "node", "--data=~/data", "--socket=~/sock", "--config=~/conf", env=home)
        self.fails(1, said, "node", env={**home, "REMORA_CONFIG": "~/conf", "REMORA_DATA": "~/data", "REMORA_SOCKET": "~/sock"})

    def test_a_store_in_a_directory_called_tilde(self):
        """Earlier versions made it where a shell had left the word as it was."""
        os.makedirs(self.path("~/store"))
        with subprocess.Popen([remora.REMORA, "node", "--data=~/store", f"--socket={self.path('s')}", "--listen=tcp://127.0.0.1:0"], cwd=self.at,
                              env={**os.environ, "HOME": self.path("home")}, stderr=subprocess.DEVNULL) as node:
            remora.wait_for("the node serves", lambda: os.path.exists(self.path("s")))
            node.terminate()
        self.assertTrue(os.listdir(self.path("~/store")))

    def test_what_is_in_use(self):
        with remora.Alone() as node:
            self.fails(6, f"{node.data} is in use by another node, process {node.process.pid}", "node", "--data", node.data, "--socket", self.path("s"))
            self.fails(6, "is in use; a node takes three ports, from P to P + 2", *self.node("--listen", node.endpoint))
            self.fails(6, "is in use", *self.node("--metrics", f"127.0.0.1:{node.port}"))
            self.assertFalse(os.path.exists(self.path("data")), "a store was made for nothing")
            code, _, error = run("node", "--data", self.path("other"), "--socket", node.socket, "--listen", f"tcp://127.0.0.1:{remora.free_ports(1)[0]}")
            self.assertEqual(code, 6)
            self.assertIn(f"another node answers at {node.socket}", error)
            self.assertFalse(os.path.exists(self.path("other")), "a store was made for nothing")
            node.cli("wait")


    def test_an_address_by_name(self):
        node = remora.Node(self.enterContext(remora.scratch()), "n", remora.free_ports(1)[0], [])
        node.endpoint = f"tcp://localhost:{node.port}"
        node.start()
        self.assertRegex(node.tail(), rf"ready: .* endpoint tcp://(127\.0\.0\.1|\[::1\]):{node.port} ")


class Verbs(Errors):
    def setUp(self):
        super().setUp()
        alone = remora.Alone()
        self.node = alone.__enter__()
        self.addCleanup(alone.__exit__)
        self.node.cli("volume", "create", "v")
        self.node.cli("put", "v", self.path("file", "text"), "/d/file")

    def cli_fails(self, code, said, *arguments, **options):
        self.fails(code, said, *arguments, env={**os.environ, "REMORA_SOCKET": self.node.socket}, **options)

    def test_a_path_is_taken_as_it_is_printed(self):
        """With its volume, as `pin` and `mount` do it."""
        self.node.cli("pin", "v", "/d")
        printed = self.node.cli("pin").stdout.decode().split()[-1]
        self.assertEqual(printed, "v:/d")
        for words in (("ls", printed), ("ls", "v:d"), ("stat", printed), ("du", printed), ("warm", printed), ("log", f"{printed}/file"), ("evict", printed),
                      ("volume", "verify", printed), ("unpin", printed), ("get", printed, self.path("got")), ("checkout", printed, self.path("out")),
                      ("cat", f"{printed}/file", f"{printed}/file"), ("cp", f"{printed}/file", "v:/copy"), ("rm", "v:/copy"), ("restore", "v:/copy"),
                      ("put", "-f", "v", self.path("file"), f"{printed}/file")):
            self.node.cli(*words)
        self.assertEqual(self.node.cli("ls", "v", "/").stdout, b"copy\nd\n")
        self.cli_fails(1, "the volume was already given: write /d", "ls", "v", printed)

    def test_two_files_of_a_pattern(self):
        """The shell makes `put v a b` of `put v *`: b is then taken for a's name in the volume."""
        for name in "a", "b":
            self.path(name, name)
        put = lambda *words: self.node.cli("put", "-f", "v", *words, cwd=self.at).stderr.decode()
        self.assertIn("a was uploaded as b; the local b was not uploaded", put("a", "b"))
        for words in ("a", "a"), ("./a", "a"), ("a", "/b"), ("a", "c"), ("a",):
            self.assertNotIn("warning", put(*words))
        self.cli_fails(2, "put takes one file or directory", "put", "v", "a", "b", "c")

    def test_what_is_a_link(self):
        os.makedirs(self.path("tree"))
        os.symlink("d", self.path("tree/link"))
        self.node.cli("put", "v", self.path("tree"), "/tree")
        for verb in ("cp", "mv"):
            self.cli_fails(2, "link is a symbolic link to d", verb, "v", "/d/file", "/tree/link")
        self.assertIn(b"symlink", self.node.cli("stat", "v", "/tree/link").stdout)

    def test_two_sources_with_one_name(self):
        self.node.cli("mkdir", "v", "/twin", "/collected")
        self.node.cli("cp", "v", "/d/file", "d/file", "/twin")
        for verb in ("cp", "mv"):
            self.cli_fails(2, "twin/file would overwrite another source at collected/file", verb, "v", "/d/file", "/twin/file", "/collected")
        self.assertEqual(self.node.cli("ls", "v", "/collected").stdout, b"")
        self.node.cli("mkdir", "-p", "v", "/twin/d/more")
        self.node.cli("cp", "-r", "v", "/d", "/twin/d", "/collected")
        for merged in ("file", "more"):
            self.node.cli("stat", "v", f"/collected/d/{merged}")

    def test_volumes(self):
        for arguments in (("ls", "no"), ("put", "no", self.path("file")), ("get", "no", "x"), ("rm", "no", "x"), ("log", "no"), ("volume", "info", "no"),
                          ("volume", "delete", "no", "-y"), ("volume", "rename", "no", "x", "-y"), ("volume", "undelete", "no"), ("hold", "no"),
                          ("checkout", "no", self.path("out"))):
            self.cli_fails(1, 'there is no volume "no"', *arguments)
        self.node.cli("volume", "create", "weights")
        for arguments in (("ls", "wieghts"), ("volume", "delete", "weight", "-y"), ("run", "-v", f"wights:{self.path('place')}", "--", "true")):
            self.cli_fails(1, 'did you mean "weights"?', *arguments)
        self.cli_fails(2, 'a volume "v" already exists', "volume", "create", "v")
        self.cli_fails(2, "`remora volume delete v` deletes the volume", "volume", "rm", "v")
        self.node.cli("volume", "create", "gone")
        self.node.cli("volume", "delete", "gone", "-y")
        for arguments in (("ls", "gone"), ("put", "gone", self.path("file")), ("run", "-v", f"gone:{self.path('place')}", "--", "true")):
            self.cli_fails(1, "`remora volume undelete gone` restores it", *arguments)
        for name in "a/b", ".", "..":
            self.cli_fails(2, f'"{name}" is not a valid volume name: use 1 to 64 letters', "volume", "create", name)
            self.cli_fails(2, f'"{name}" is not a valid volume name: use 1 to 64 letters', "volume", "rename", "v", name, "-y")
        self.cli_fails(2, 'a volume "v" already exists, and its version is not 1', "volume", "create", "v", "--if-missing", "--version", "1")

    def test_a_directory_that_became_a_file(self):
        os.makedirs(self.path("new"))
        with open(self.path("new/was"), "w", encoding="utf-8"):
            pass
        self.node.cli("volume", "create", "w")
        self.node.cli("put", "w", "-", "/new/was/f", input=b"in it")
        self.node.cli("put", "--delete", "w", self.path("new"), "/new")
        self.cli_fails(1, "new/was: was a directory, but is not one now; move it away", "restore", "w", "/new/was")
        self.node.cli("mv", "w", "/new/was", "/new/is")
        self.node.cli("restore", "w", "/new/was/f")
        self.assertEqual(self.node.cli("cat", "w", "/new/was/f").stdout, b"in it")

    def test_paths(self):
        file = self.path("file")
        wrote = json.loads(self.node.cli("log", "v", "--json").stdout)["commits"][0]["commit"]
        for code, said, *arguments in (
                (1, "none: No such file or directory", "ls", "v", "none"), (1, "d/none: No such file or directory", "rm", "v", "d/file", "d/none"),
                (1, "d: Is a directory; -r", "rm", "v", "d"), (1, "d: Is a directory; -r", "cp", "v", "d", "e"), (2, "d/file exists; -f", "put", "v", file, "/d/file"),
                (2, "d is a directory in the volume", "put", "v", file, "/d"), (1, "q: No such file or directory; `remora mkdir -p`", "mkdir", "v", "q//w"),
                (1, "nowhere: No such file or directory", "mv", "v", "d/file", "nowhere/x"), (1, "d/file: Not a directory", "cp", "v", "d", "d/file/x", "-r"),
                (2, "/: File exists", "mkdir", "v", "/"), (2, "the root of a volume", "rm", "v", "-r", "/"), (1, "into itself", "mv", "v", "d", "d/e"),
                (2, "is not a directory; use `remora get`", "checkout", "v:d/file", self.path("out")), (1, "none: No such file", "put", "v", self.path("none")),
                (2, "specify a file name in the volume", "put", "v", "-"), (2, "exists; --force", "get", "v", "d/file", file),
                (1, "none: No such file", "get", "v", "d/file", self.path("none/x")), (1, "not a Remora mount", "commit", "/mnt"),
                (1, "volume v has no mount, and no view that other programs can use", "commit", "v"), (1, "d/?[31mred?: No such file", "rm", "v", "d/\x1b[31mred\n"),
                (1, "none: No such file or directory, and the history has no version", "log", "v", "none"), (1, "the history has no earlier version", "restore", "v", "d/file"),
                (1, "is a directory, or was one at that commit", "restore", "v", "d", "--at", wrote), (2, "specify its files or directories", "restore", "v", "/"),
                (1, "the history has no version from commit", "restore", "v", "d/file", "--at", "0" * 32)):
            self.cli_fails(code, said, *arguments, stdin=subprocess.DEVNULL)
        self.assertEqual(self.node.cli("ls", "-r", "v").stdout, b"d\nd/file\n")  # nothing was changed

    def test_a_name_that_no_volume_can_have(self):
        """Nobody is told to create it."""
        self.cli_fails(1, 'there is no volume "a/b", and the name is not valid', "volume", "info", "a/b")

    def test_restore_says_what_the_versions_are_that_log_lists(self):
        file = self.path("file")
        os.utime(file, (1, 1))
        self.node.cli("put", "-f", "v", file, "/d/file")
        self.assertEqual(len(self.node.cli("log", "v", "/d/file").stdout.splitlines()), 2)
        self.cli_fails(1, "all earlier versions in the history have the same data", "restore", "v", "/d/file")

    def test_log_does_not_list_all_versions_of_a_path_as_lost(self):
        self.cli_fails(2, "--lost lists the lost versions of all paths", "log", "v", "--lost", "/d/file")

    def test_a_slash_at_the_end_is_for_directories(self):
        for verb, *target in ("cat",), ("stat",), ("ls",), ("du",), ("rm",), ("get", self.path("got")), ("get", "-"), ("mv", "moved"), ("cp", "copy"):
            self.cli_fails(1, "d/file/: Not a directory", verb, "v", "d/file/", *target)
        self.assertEqual(self.node.cli("ls", "v", "d/").stdout, b"d/file\n")

    @unittest.skipUnless(os.geteuid() == 0, "needs another user")
    def test_other_users(self):
        """Neither the socket nor files are for everybody."""
        os.chmod(self.at, 0o755)
        os.chmod(self.node.directory, 0o755)
        secret = self.path("secret", "x")
        self.cli_fails(7, f"--allow 'uid:{NOBODY}=*'", "ls", "v", user=NOBODY, group=NOBODY, extra_groups=[])

        self.node.stop()
        self.node.arguments += ["--allow", f"uid:{NOBODY}=*"]
        self.node.start().wait_cluster()
        self.cli_fails(1, f"{secret}: Permission denied", "put", "v", secret, user=NOBODY, group=NOBODY, extra_groups=[])
        os.mkdir(closed := f"{self.at}/closed", 0o700)
        self.cli_fails(1, f"{closed}: Permission denied", "put", "v", closed, user=NOBODY, group=NOBODY, extra_groups=[])


if __name__ == "__main__":
    unittest.main(verbosity=2)
