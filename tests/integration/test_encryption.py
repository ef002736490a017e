"""Encryption at rest (docs/guides/encryption.md), on real ext4 images."""
import json
import os
import re
import secrets
import shutil
import signal
import subprocess
import sys
import unittest
from pathlib import Path

import buckets
import guides
import remora
from disks import MIB, Image
from mountd import USER, Helper, as_user, install_programs
from mounting import FUSE, KERNEL

TOP = Path(__file__).resolve().parents[2]


def doctor(node):
    """The findings about encryption, as text."""
    options = [] if node.process is not None and node.process.poll() is None else ["--", *node.command()[2:]]
    findings = json.loads(node.cli("doctor", "--json", *options, check=None).stdout)["findings"]
    return " | ".join(f"{one['state']}: {one['text']}" for one in findings if one["check"] == "encryption")


def is_unlocked(node):
    return os.path.exists(f"{node.data}/encrypted/FORMAT")


def filled(mark, size):
    """Data that has the mark in every KiB, and that LevelDB cannot compress."""
    return b"".join(mark.encode() + os.urandom(1024 - len(mark)) for _ in range(size // 1024 + 1))[:size]


class OnImage(unittest.TestCase):
    def setUp(self):
        self.outer = self.enterContext(remora.scratch())
        os.chmod(self.outer, 0o755)
        self.disk = self.enterContext(Image(self.outer, "disk", 160))
        self.directory = self.enterContext(remora.scratch())
        self.key = self.keygen("disk.key")

    def keygen(self, name):
        remora.run("keygen", "--encryption", f"{self.outer}/{name}", check=True)
        return f"{self.outer}/{name}"

    def node(self, *arguments, data=None, encrypted=True):
        node = remora.Node(self.directory, f"n{secrets.token_hex(3)}", remora.free_ports(1)[0],
                           [*arguments, *(["--encrypt-key", self.key] if encrypted else [])])
        node.data = data or f"{self.disk.path}/remora"
        return node

    def with_file(self, node, **options):
        node.start(**options).wait_cluster()
        node.cli("volume", "create", "v")
        node.cli("put", "v", "-", "/file", input=b"kept")
        return node

    def assert_starts(self, node):
        node.start().wait_cluster()
        self.assertEqual(node.cli("cat", "v", "/file").stdout, b"kept")
        self.assertEqual(node.stop(), 0)

    def assert_refuses(self, node, code, text):
        result = remora.run(*node.command()[1:], timeout=remora.READY_S)
        self.assertIn(text, result.stderr.decode())
        self.assertEqual(result.returncode, code)

    def run_guide(self, section):
        """Runs the commands of a section of the guide, with this test's paths."""
        guides.run(None, *guides.commands("guides/encryption.md", section, {"/data/": self.disk.path + "/", "/run/keys": self.outer}))


class RawImage(OnImage):
    def leaked_by(self, node):
        """Runs a workload with marked names and data. Returns the kinds of all marks, and of those that the image shows."""
        marks = {}

        def mark(kind):
            return marks.setdefault(kind, secrets.token_hex(10))

        volume = mark("volume")
        node.start().wait_cluster()
        node.cli("volume", "create", volume, "--audit")
        for size in 100, 20000, 3 * MIB:
            node.cli("put", volume, "-", "/" + mark(f"name {size}"), "-m", mark("message"), input=filled(mark(f"data {size}"), size))
        node.cli("tag", volume, "t" + mark("tag"))
        if FUSE:
            top = Path(self.directory, node.name + ".mount")
            node.cli("mount", volume, str(top), "--commit", "manual")
            (top / mark("directory")).mkdir()
            (top / "link").symlink_to(mark("target"))
            for size in 100, 2 * MIB:
                with open(top / mark(f"draft name {size}"), "wb", 0) as file:
                    file.write(filled(mark(f"draft {size}"), size))
                    os.setxattr(file.fileno(), "user.note", mark("attribute").encode())
                    os.fsync(file.fileno())
        found = self.disk.find(marks.values())
        node.stop()
        found |= self.disk.find(marks.values())
        return set(marks), {kind for kind, text in marks.items() if text in found}

    def test_the_image_shows_every_mark_of_a_plain_node_and_none_of_an_encrypted_one(self):
        self.assertEqual(self.leaked_by(self.node(data=self.disk.path))[1], set())  # The root of a file system has lost+found.
        self.assertEqual(*self.leaked_by(self.node(data=f"{self.disk.path}/plain", encrypted=False)))

    def test_python_keeps_data_that_requires_encryption_out_of_tmpdir(self):
        node = self.with_file(self.node())
        script = """if True:
            import os, remora, sys
            remora.Volume.objects.create(sys.argv[1], require_encryption=sys.argv[1] == "required")
            with remora.Volume.from_name(sys.argv[1]).open("file", "w") as file:
                print(sys.argv[2], file=file, flush=True)
                os.fsync(file.fileno())"""
        environment = {**os.environ, "PYTHONPATH": str(TOP / "node/python/src"), "REMORA_SOCKET": node.socket, "TMPDIR": self.disk.path}
        for volume, leaks in ("required", False), ("optional", True):
            mark = secrets.token_hex(10)
            subprocess.run([sys.executable, "-Bc", script, volume, mark], env=environment, cwd=self.directory, check=True)
            self.assertEqual(bool(self.disk.find([mark])), leaks)


class Keys(OnImage):
    def test_a_wrong_or_missing_key_is_explained_and_loses_nothing(self):
        node = self.with_file(self.node())
        node.kill()  # The directory stays unlocked, and the key is checked nevertheless.
        wrong = self.node("--encrypt-key", self.keygen("wrong.key"), encrypted=False)
        self.assert_refuses(wrong, 7, re.search("key ([0-9a-f]{32})", Path(self.key).read_text())[1])
        self.assertRegex(doctor(wrong), "^wrong: .*wrong key file")
        self.assert_refuses(self.node(encrypted=False), 7, "--encrypt-key")
        self.assert_refuses(self.node("--bucket-key", self.key), 2, "separate file")
        self.assert_refuses(self.node("--encrypt-key", self.key + ".gone", encrypted=False), 1, "No such file")
        os.rename(f"{node.data}/ENCRYPTION", f"{self.disk.path}/aside")
        self.assert_refuses(node, 1, "ENCRYPTION is missing")
        remora.run("store", "unlock", "--create", f"{self.disk.path}/other", self.key, check=True)
        shutil.copy(f"{self.disk.path}/other/ENCRYPTION", node.data)
        self.assert_refuses(node, 1, "belongs to another")
        os.rename(f"{self.disk.path}/aside", f"{node.data}/ENCRYPTION")
        self.assert_starts(node)

    def test_a_rotation_leaves_no_trace_of_the_old_key(self):
        node = self.with_file(self.node())
        old, wrapped = shutil.copy(self.key, self.key + ".old"), Path(node.data, "ENCRYPTION").read_bytes()[:129]
        self.assertIn(wrapped, Path(self.disk.file).read_bytes())
        self.run_guide("Rotating the key")
        self.assertFalse(wrapped in Path(self.disk.file).read_bytes())
        node.stop()
        self.assert_refuses(self.node("--encrypt-key", old, encrypted=False), 7, "wrong key file")
        self.assert_starts(node)
        first = secrets.token_hex(32)
        for text in f"\ufeff{first.upper()}\r\n{Path(self.key).read_text()}", first:  # A start rotates to the first key.
            Path(self.key).write_text(text, encoding="utf-8")
            self.assertEqual("next start rotates" in doctor(node), text != first)
            self.assert_starts(node)
        self.assertEqual(node.tail(MIB).count("store_rekeyed"), 1)

    def test_only_a_graceful_stop_or_the_command_locks_the_directory(self):
        node = self.with_file(self.node())
        self.assert_refuses(self.node(), 6, "in use")
        node.cli("store", "lock", node.data, check=6)
        self.assertRegex(doctor(node), "^well: .*fscrypt.* is unlocked$")
        node.kill()
        self.assertTrue(is_unlocked(node))
        with open(f"{node.data}/encrypted/FORMAT", "rb"):
            self.assertIn(b"are open", node.cli("store", "lock", node.data, check=6).stderr)
        self.assertTrue(json.loads(node.cli("store", "lock", node.data, "--json").stdout)["locked"])
        self.assert_starts(node)
        self.assertFalse(is_unlocked(node))
        self.assertRegex(doctor(node), "^well: .* is locked")
        self.run_guide("When the directory is readable")
        self.assertFalse(is_unlocked(node))

    def test_doctor_warns_of_a_plain_audit_log_and_of_a_key_on_the_data_disk(self):
        self.assertRegex(doctor(self.node("--audit-dir", self.disk.path)), "^warning: .*audit log")
        self.key = shutil.copy(self.key, self.disk.path)
        self.assertRegex(doctor(self.node()), "^warning: .*same file system.*well: the first start")


class Directories(OnImage):
    def test_a_file_system_without_fscrypt_is_refused_with_advice_that_works(self):
        with Image(self.outer, "plain", 64, fscrypt=False) as disk:
            node = self.node(data=disk.path)
            self.assert_refuses(node, 1, "tune2fs -O encrypt")
            self.assertRegex(doctor(node), "^wrong: .*dm-crypt")
            self.assertEqual(os.listdir(disk.path), ["lost+found"])
        subprocess.run(["tune2fs", "-O", "encrypt", disk.file], check=True, capture_output=True)
        with disk:
            self.assertEqual(self.with_file(node).stop(), 0)

    def test_a_plain_store_is_refused_and_can_be_copied(self):
        plain = self.with_file(self.node(data=f"{self.disk.path}/old", encrypted=False))
        self.assertIn(b"--encrypt-key", plain.cli("volume", "create", "w", "--require-encryption", check=2).stderr)
        self.assertIn(plain.name.encode(), plain.cli("volume", "set", "v", "--require-encryption", check=2).stderr)
        plain.stop()
        self.assert_refuses(self.node(data=plain.data), 1, "unencrypted store")
        self.assert_refuses(self.node(data=self.disk.path), 1, "not empty")
        self.run_guide("Encrypting an existing node")
        self.assert_starts(self.node())

    def test_a_decrypted_copy_does_not_count_as_encrypted(self):
        node = self.with_file(self.node())
        node.cli("volume", "set", "v", "--require-encryption")
        node.kill()
        copy = shutil.copytree(node.data, f"{self.disk.path}/copy")
        self.assert_refuses(self.node(data=copy), 1, "is not encrypted")
        plain = self.node(data=f"{copy}/encrypted", encrypted=False).start()
        self.assertIn(b"requires encrypted storage", plain.cli("volume", "info", "v", check=7).stderr)
        plain.cli("volume", "set", "v", "--require-encryption=off")
        self.assertEqual(plain.cli("cat", "v", "/file").stdout, b"kept")

    def test_a_first_start_that_ended_before_the_policy_is_completed(self):
        node = self.node()
        remora.run("store", "unlock", "--create", node.data, self.key, check=True)
        os.rmdir(f"{node.data}/encrypted")
        os.mkdir(f"{node.data}/encrypted")
        self.with_file(node).stop()
        self.assertFalse(is_unlocked(node))

    def test_a_checkout_outlives_the_key(self):
        node, data = self.with_file(self.node()), os.urandom(3 * MIB)
        node.cli("put", "v", "-", "/large", input=data)
        node.cli("checkout", "v", f"{self.disk.path}/tree", "--hardlink")
        node.stop()
        self.assertTrue(Path(self.disk.path, "tree/large").read_bytes() == data)

    @unittest.skipUnless(FUSE and KERNEL >= (6, 9), "needs /dev/fuse and Linux 6.9")
    def test_an_ordinary_user_gets_passthrough_and_keeps_mounts(self):
        helper, data, top = self.enterContext(Helper(self.outer)), os.urandom(3 * MIB), f"{self.directory}/mount"
        for path in self.directory, self.disk.path, self.key:
            os.chown(path, USER, USER)
        node = self.node("--mountd", helper.socket, "--keep-mounts", "--mount", f"v:{top}:ro")
        node.program = install_programs(self.outer)
        self.with_file(node, prefix=as_user()).cli("put", "v", "-", "/large", input=data)
        node.cli("wait", "--mount", top)
        node.cli("reload", top)
        self.run_guide("Rotating the key")  # as root
        os.chown(self.key, USER, USER)
        read = f"import os, sys; fd = os.open('{top}/large', 0); print(); input(); sys.stdout.buffer.write(os.pread(fd, 4096, {2 * MIB})); input()"
        with subprocess.Popen([sys.executable, "-uc", read], stdin=subprocess.PIPE, stdout=subprocess.PIPE, bufsize=0) as reader:
            reader.stdout.readline()
            self.assertEqual(node.stop(), 0)
            self.assertTrue(is_unlocked(node))
            reader.stdin.write(b"\n")
            self.assertEqual(reader.stdout.read(4096), data[2 * MIB:][:4096])  # Only passthrough can serve this.
            node.start(prefix=as_user())
            reader.stdin.write(b"\n")
        self.assertEqual(Path(top, "file").read_bytes(), b"kept")
        node.process.send_signal(signal.SIGINT)
        self.assertEqual(node.process.wait(remora.READY_S), 0)
        self.assertFalse(is_unlocked(node))


class Required(OnImage):
    def test_every_new_bucket_of_the_volume_is_encrypted(self):
        server = self.enterContext(buckets.Minio())
        url = "s3://bucket"
        node = self.node("--default-bucket", f"{url}/default")
        node.environment = server.environment()
        node.start().wait_cluster()
        self.assertIn(b"--bucket-key", node.cli("volume", "create", "v", "--require-encryption", check=None).stderr)
        node.stop()
        node.arguments += ["--bucket-key", self.keygen("bucket.key")]
        node.start().cli("volume", "create", "v", "--require-encryption")
        node.cli("volume", "create", "later", "--require-encryption", "--no-bucket")
        node.cli("volume", "clone", "later", "clone")
        node.cli("volume", "bucket", "later", f"{url}/later")
        volumes = json.loads(node.cli("volume", "list", "--json").stdout)["volumes"]
        self.assertEqual([volume["bucket"]["encrypted"] for volume in volumes], [True] * 3)
        node.kill()

    def test_a_volume_stays_off_unencrypted_nodes(self):
        """The founder and the cache `plain` are unencrypted. All stores are in the one image."""
        cluster = remora.Cluster(1)
        voter = cluster.add("voter", "--vote", "--encrypt-key", self.key)
        cache = cluster.add("cache", "--cache-group", "g", "--encrypt-key", self.key)
        plain = cluster.add("plain", "--cache-group", "g")
        for node in cluster.nodes:
            node.data = f"{self.disk.path}/{node.name}"
        self.enterContext(cluster)
        remora.wait_for("the members are known", lambda: all(
            node.cli("cluster", "members").stdout.count(b"alive") == 4 for node in (cluster[1], cache, plain, voter)))
        self.assertEqual(cache.cli("cluster", "members").stdout.count(b"  encrypted"), 2)
        name, mark = secrets.token_hex(10), secrets.token_hex(10)
        data = filled(mark, 16 * MIB)
        self.assertEqual(json.loads(plain.cli("volume", "create", "v", "--require-encryption", "--json").stdout)["voters"], ["voter"])
        voter.cli("put", "v", "-", f"/{name}", input=data)
        cache.process.send_signal(signal.SIGHUP)  # It stays encrypted when it reloads its credential.
        remora.wait_for(cache.tail, lambda: "was reloaded" in cache.tail())
        self.assertTrue(cache.cli("cat", "v", f"/{name}").stdout == data)
        cache.cli("put", "v", "-", "/small", input=mark.encode())
        cache.cli("volume", "clone", "v", "clone")
        for volume in "v", "clone":
            self.assertIn(b"requires encrypted storage", plain.cli("ls", volume, check=7).stderr)
            for node in cluster[1], plain:
                node.cli("cat", volume, "/small", check=7)
                node.cli("put", volume, "-", "/other", input=data[:MIB], check=7)
        self.assertIn(b"n1 has no encrypted", voter.cli("volume", "voters", "v", "--set", "n1", check=2).stderr)
        voter.cli("volume", "create", "open")
        self.assertIn(b"--require-encryption", voter.cli("cp", "v:small", "open:small", check=2).stderr)
        self.assertEqual(self.disk.find([name, mark]), set())
        self.assertNotIn("wrong:", doctor(plain))

        plain.cli("volume", "set", "v", "--require-encryption=off")
        remora.wait_for("the voter serves the volume", lambda: plain.cli("cat", "v", "/small").stdout == mark.encode())
        plain.cli("volume", "set", "v", "--require-encryption")
        self.assertRegex(doctor(plain), "wrong: .*earlier data of volume v")


@unittest.skipUnless(shutil.which("cryptsetup") and os.path.exists("/sys/module/dm_crypt"), "needs cryptsetup and the module dm-crypt")
class DmCrypt(OnImage):
    def test_a_node_on_a_logical_volume_over_luks_counts_as_encrypted(self):
        def shell(script):
            subprocess.run(["sh", "-ec", script], cwd=self.outer, env={**os.environ, "DM_DISABLE_UDEV": "1"}, check=True)

        name = f"remora-test-{os.getpid()}"
        shell(f"""truncate -s 96M luks; cryptsetup -q luksFormat --pbkdf pbkdf2 --pbkdf-force-iterations 1000 luks disk.key
                  cryptsetup open --key-file disk.key luks {name}""")
        self.addCleanup(shell, f"cryptsetup close {name}")
        shell(f"dmsetup create {name}-lv --table '0 131072 linear /dev/mapper/{name} 0'")
        self.addCleanup(shell, f"dmsetup remove --retry {name}-lv")
        shell(f"mkfs.ext4 -q /dev/mapper/{name}-lv; mkdir top; mount /dev/mapper/{name}-lv top")
        self.addCleanup(shell, "umount top")
        node = self.node(data=f"{self.outer}/top", encrypted=False)
        self.addCleanup(node.kill)
        self.with_file(node).cli("volume", "set", "v", "--require-encryption")
        self.assertRegex(doctor(node), "^well: .*dm-crypt$")


if __name__ == "__main__":
    unittest.main(verbosity=2)
