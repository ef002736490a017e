"""Quotas, as users and operators meet them. tests/sim/test_world_quota.c has the voters' rules."""
import contextlib
import errno
import json
import os
import subprocess
import tempfile
import unittest

import metrics
import remora
from file_calls import read, write
from imports import ImportTest
from mounting import FUSE, mounted
from quotas import ENTRY, FULL, KIB, MIB, info, names
from releases import PREVIOUS, needs_previous, restart
from remora import wait_for


class Commands(unittest.TestCase):
    def test_a_quota_is_set_shown_and_enforced(self):
        port = remora.free_ports(1)[0]
        with remora.Alone("--metrics", f"127.0.0.1:{port}") as node:
            for bad in "0", "1K", "much", "2000P":
                self.assertIn(b"--quota must be", node.cli("volume", "create", "v", "--quota", bad, check=None).stderr)
            node.cli("volume", "create", "v", "--quota", "1M")
            node.cli("put", "v", "-", "/dir/small", input=b"x")
            node.cli("put", "v", "-", "/large", input=os.urandom(MIB - 2 * ENTRY))
            self.assertIn(b"quota         1.0 MiB, of which 1.0 MiB is used\n", node.cli("volume", "info", "v").stdout)

            for command in ("put", "v", "-", "/more"), ("cp", "v", "/dir/small", "/copy"):
                self.assertIn(b"`remora volume set v --quota SIZE`", node.cli(*command, input=b"x", check=FULL).stderr)
            node.cli("mv", "v", "/large", "/moved")
            node.cli("tag", "v", "full")

            node.kill()
            node.start().wait_cluster()
            self.assertEqual([info(node)[key] for key in ("quota", "quota_used")], [MIB, MIB])
            page = metrics.parse(metrics.get(port)[1])
            self.assertEqual([page[f'remora_volume_{name}_bytes{{volume="v"}}'] for name in ("quota", "quota_used")], [MIB, MIB])

            node.cli("volume", "set", "v", "--quota", "none")
            node.cli("put", "v", "-", "/more", input=b"x")
            self.assertEqual([info(node)[key] for key in ("quota", "quota_used")], [None, None])

    def test_a_program_may_add_before_it_removes(self):
        with remora.Alone() as node, node.api() as api:
            node.cli("volume", "create", "v", "--quota", "64K")
            node.cli("put", "v", "-", "/old", input=bytes(64 * KIB))
            view = api.view("v")
            api.write(view, "new", bytes(64 * KIB))
            for refused in (lambda: api.commit(view), lambda: api.write(view, "more", b"x")):
                with self.assertRaisesRegex(remora.ApiError, "NOSPACE.*quota"):
                    refused()
            api.call("fs.remove", view=view, path="old")
            api.commit(view)
            self.assertEqual(names(node), ["new"])

    def test_no_history_is_freed_for_a_refused_put(self):
        with remora.Alone("--capacity", "20M") as node, tempfile.TemporaryDirectory() as local:
            node.cli("volume", "create", "v", "--quota", "12M")
            node.cli("volume", "create", "other")
            node.cli("put", "v", "-", "/kept", input=os.urandom(6 * MIB))
            for _ in range(5):
                node.cli("put", "--force", "other", "-", "/last", input=os.urandom(2 * MIB))
            oldest = json.loads(node.cli("log", "other", "--json").stdout)["commits"][4]["commit"]

            # The first size exceeds the quota alone, and the second only together with the volume's other file.
            for size in 13 * MIB, 10 * MIB:
                write(f"{local}/large", os.urandom(size))
                self.assertIn(b"quota", node.cli("put", "v", f"{local}/large", "/large", check=FULL).stderr)
                node.cli("cat", f"other@{oldest}", "/last")

    def test_a_file_on_standard_input_is_refused_before_it_is_read(self):
        with remora.Alone("--capacity", "20M") as node, tempfile.TemporaryFile() as source:
            node.cli("volume", "create", "v", "--quota", "1G")

            def put(size):
                source.truncate(size)
                return subprocess.run([remora.REMORA, "--socket", node.socket, "put", "v", "-", "/file"], stdin=source, capture_output=True)

            for size, reason in (2 << 40, b"1 TiB"), (2 << 30, b"quota"):
                self.assertIn(reason, put(size).stderr)
                self.assertEqual(os.lseek(source.fileno(), 0, os.SEEK_CUR), 0)

            self.assertEqual(put(3 * MIB).returncode, 0)
            self.assertEqual(os.lseek(source.fileno(), 0, os.SEEK_CUR), 3 * MIB)
            self.assertEqual(node.cli("cat", "v", "/file").stdout, bytes(3 * MIB))

    @needs_previous
    @unittest.skipUnless(FUSE, "needs /dev/fuse")
    def test_an_upgrade_frees_the_files_that_have_no_name(self):
        with remora.Alone() as node:
            restart(node, PREVIOUS)
            node.cli("volume", "create", "v", "--quota", "2M")
            node.cli("put", "v", "-", "/a", input=os.urandom(MIB))
            with mounted(node, "v", "--commit", "manual") as top:
                os.link(f"{top}/a", f"{top}/b")
                node.cli("commit", top)
                os.remove(f"{top}/a")
                node.cli("rm", "v", "/b")
                node.cli("commit", top)
            self.assertEqual(names(node), [])

            restart(node, remora.REMORA)
            wait_for("the file is freed", lambda: [info(node)[key] for key in ("size", "quota_used")] == [0, 0])

    @needs_previous
    def test_a_quota_survives_a_rollback_and_an_upgrade(self):
        with remora.Alone() as node:
            node.cli("volume", "create", "v", "--quota", "2M")
            node.cli("put", "v", "-", "/dir/small", input=b"x")
            node.cli("put", "v", "-", "/large", input=bytes(MIB))
            restart(node, PREVIOUS)
            node.cli("put", "v", "-", "/dir/other", input=b"x")
            restart(node, remora.REMORA)
            wait_for("the volume is counted", lambda: info(node)["quota_used"] == MIB + 3 * ENTRY)


class Imports(ImportTest):
    def test_an_import_needs_only_the_space_of_its_result(self):
        self.node.cli("volume", "set", self.volume, "--quota", str(4 * MIB + ENTRY))

        # The files are replaced, then one grows before the other shrinks, and then they get other names.
        for sizes in {"a": 2, "b": 2}, {"a": 2, "b": 2}, {"a": 3, "b": 1}, {"c": 2, "d": 2}:
            files = {name: os.urandom(size * MIB) for name, size in sizes.items()}
            self.hub.publish("lab/model", files)
            self.imports("hf://lab/model", "/model", "--delete")
            self.assert_tree(files, "model/")

        self.hub.publish("lab/model", {"c": files["c"], "d": files["d"] + b"x"})
        self.hub.sent.clear()
        self.fails(FULL, f"`remora volume set {self.volume} --quota SIZE`", "hf://lab/model", "/model")
        self.assertFalse(self.hub.sent)


@unittest.skipUnless(FUSE, "needs /dev/fuse")
class Mounts(remora.AloneTest):
    def setUp(self):
        super().setUp()
        self.node.cli("volume", "create", "v", "--quota", "2M")

    def assert_refused(self, call, *arguments):
        with self.assertRaises(OSError) as caught:
            call(*arguments)
        self.assertEqual(caught.exception.errno, errno.EDQUOT)

    def test_each_kind_of_growth_is_refused_at_its_call(self):
        for options in ("--commit", "manual"), ("--shared",):
            with self.subTest(options), mounted(self.node, "v", *options, name=options[-1].strip("-")) as top:
                def free():
                    figures = os.statvfs(top)
                    self.assertEqual(figures.f_blocks * figures.f_frsize, 2 * MIB)
                    return figures.f_bavail * figures.f_frsize

                write(f"{top}/a", os.urandom(2 * MIB))
                self.assert_refused(write, f"{top}/b", b"")
                wait_for("df shows a full volume", lambda: free() == 0)
                self.assertIn(b"at its quota", self.node.cli("status", check=1).stdout)
                self.assert_refused(os.mkdir, f"{top}/b")
                self.assert_refused(os.symlink, "a", f"{top}/b")
                self.assert_refused(os.link, f"{top}/a", f"{top}/b")
                self.assert_refused(os.truncate, f"{top}/a", 2 * MIB + 1)
                with open(f"{top}/a", "ab", buffering=0) as file:
                    self.assert_refused(file.write, b"x")
                    self.assert_refused(os.posix_fallocate, file.fileno(), 2 * MIB, 1)

                # All that was accepted can be committed, and what does not grow the volume goes on.
                self.node.cli("commit", top)
                write(f"{top}/a", os.urandom(2 * MIB))
                os.rename(f"{top}/a", f"{top}/b")
                os.truncate(f"{top}/b", MIB)
                write(f"{top}/c", os.urandom(MIB))
                self.assert_refused(os.truncate, f"{top}/c", MIB + 1)
                self.node.cli("commit", top)

                for name in "bc":
                    os.remove(f"{top}/{name}")
                self.node.cli("commit", top)
                wait_for("df shows an empty volume", lambda: free() == 2 * MIB)
                self.node.cli("status")

    def test_a_refused_write_replaces_nothing_and_leaves_space_for_the_retry(self):
        good, better = os.urandom(MIB), os.urandom(2 * MIB)
        for volume, options in ("plain", ()), ("shared", ("--shared",)):
            self.node.cli("volume", "create", volume, "--quota", "2M")
            self.node.cli("put", volume, "-", "/last.pt", input=good)
            with self.subTest(volume):
                with mounted(self.node, volume, *options, name=volume) as top:
                    # In a shared mount, the close says that the file was not published.
                    with self.assertRaises(OSError) if options else contextlib.nullcontext(), open(f"{top}/last.pt", "wb", buffering=0) as file:
                        file.write(os.urandom(2 * MIB - ENTRY))
                        self.assert_refused(file.write, bytes(2 * ENTRY))
                        file.write(b"a trailer that fits")
                    self.node.cli("umount", top)
                wait_for("the file is set aside", lambda: len(names(self.node, volume)) == 2)
                self.assertEqual(self.node.cli("cat", volume, "/last.pt").stdout, good)
                self.assertEqual(info(self.node, volume)["quota_used"], MIB)

                with mounted(self.node, volume, *options, name=volume) as top:
                    write(f"{top}/last.pt", better)
                    aside = names(self.node, volume)[1]
                    self.assert_refused(write, f"{top}/{aside}/more", b"x")
                    self.node.cli("commit", top)
                self.assertEqual(self.node.cli("cat", volume, "/last.pt").stdout, better)

    def test_a_renamed_directory_keeps_its_usage(self):
        files_n = 16_100  # So many move by one record.
        self.node.cli("volume", "set", "v", "--quota", str(files_n * ENTRY + 3 * MIB))
        with tempfile.TemporaryDirectory() as local:
            for i in range(files_n):
                write(f"{local}/{i}", b"")
            self.node.cli("put", "v", local, "/a")

        with mounted(self.node, "v", "--commit", "manual") as top:
            def await_free(size):
                wait_for(f"df shows {size} bytes", lambda: (figures := os.statvfs(top)).f_bavail * figures.f_frsize == size)

            write(f"{top}/a/0", bytes(MIB))
            os.rename(f"{top}/a", f"{top}/b")
            await_free(2 * MIB)

            # The old name is used again, and the moved files change.
            os.mkdir(f"{top}/a")
            write(f"{top}/a/0", bytes(MIB))
            os.remove(f"{top}/b/1")
            os.rename(f"{top}/b", f"{top}/a/c")
            await_free(MIB)
            os.remove(f"{top}/a/c/0")
            await_free(2 * MIB)

            write(f"{top}/a/c/1", bytes(2 * MIB))
            self.assert_refused(write, f"{top}/more", b"")
            self.node.cli("commit", top)
            self.assertEqual(info(self.node)["quota_used"], info(self.node)["quota"])

    def test_a_linked_file_counts_until_its_last_name_is_gone(self):
        self.node.cli("put", "v", "-", "/a", input=os.urandom(2 * MIB - ENTRY))
        with mounted(self.node, "v", "--commit", "manual", name="one") as one:
            os.link(f"{one}/a", f"{one}/b")
            self.node.cli("commit", one)

            with mounted(self.node, "v", "--commit", "manual", name="two") as two:
                os.remove(f"{one}/a")
                os.remove(f"{two}/b")
                self.node.cli("commit", one)
                self.assertEqual(info(self.node)["quota_used"], 2 * MIB - ENTRY)
                self.node.cli("commit", two)

        self.assertEqual(info(self.node)["quota_used"], 0)
        wait_for("the file is freed", lambda: info(self.node)["size"] == 0)

    def test_an_open_file_follows_the_quota(self):
        self.node.cli("volume", "set", "v", "--quota", "none")
        with mounted(self.node, "v") as top, open(f"{top}/log", "wb", buffering=0) as file:
            file.write(bytes(MIB))
            self.node.cli("volume", "set", "v", "--quota", "1M")
            self.assert_refused(file.write, b"x")
            self.node.cli("volume", "set", "v", "--quota", "2M")
            file.write(bytes(MIB))
            self.assert_refused(file.write, b"x")

    def test_removals_wait_with_refused_files(self):
        for name in "old", "older":
            self.node.cli("put", "v", "-", f"/{name}", input=bytes(ENTRY))
        data = os.urandom(MIB + 3 * ENTRY)
        with mounted(self.node, "v", "--commit", "manual") as top:
            write(f"{top}/late", data)
            self.node.cli("put", "v", "-", "/rival", input=bytes(MIB))
            self.assertIn(b"the changes are kept", self.node.cli("commit", top, check=FULL).stderr)

            os.remove(f"{top}/older")
            self.assertIn(b"remora rm", self.node.cli("commit", top, check=FULL).stderr)
            self.assertEqual(names(self.node), ["old", "older", "rival"])
            self.assertEqual(read(f"{top}/late"), data)

            self.node.cli("rm", "v", "/rival")
            self.node.cli("commit", top)
            self.assertEqual(names(self.node), ["late", "old"])
            self.assertEqual(self.node.cli("cat", "v", "/late").stdout, data)

    def test_a_shared_mount_frees_space_beside_a_refused_file(self):
        self.node.cli("put", "v", "-", "/old", input=bytes(ENTRY))
        with mounted(self.node, "v", "--shared") as top, open(f"{top}/late", "wb", buffering=0) as file:
            file.write(bytes(MIB + 3 * ENTRY))
            self.node.cli("put", "v", "-", "/rival", input=bytes(MIB))
            self.assert_refused(os.fsync, file)
            for name in "old", "rival":
                os.remove(f"{top}/{name}")
        self.assertEqual(info(self.node)["quota_used"], MIB + 3 * ENTRY)

    def test_space_can_be_freed_beside_refused_leftovers(self):
        for volume, options in ("plain", ()), ("shared", ("--shared",)):
            self.node.cli("volume", "create", volume, "--quota", "2M")
            self.node.cli("put", volume, "-", "/old", input=b"x")
            with self.subTest(volume), mounted(self.node, volume, *options, name=volume) as top:
                os.mkdir(f"{top}/run")
                with self.assertRaises(OSError) if options else contextlib.nullcontext(), open(f"{top}/run/late", "wb", buffering=0) as file:
                    file.write(bytes(MIB))
                    self.node.cli("volume", "set", volume, "--quota", "4K")
                self.assertIn(b"quota", self.node.cli("umount", top, check=None).stderr)

                self.node.cli("mount", volume, top, *options)
                if options:
                    os.remove(f"{top}/old")
                else:
                    self.node.cli("rm", volume, "/old")
                self.assertNotIn("old", names(self.node, volume))

                self.node.cli("volume", "set", volume, "--quota", "2M")
                self.node.cli("commit", top)
                self.assertEqual(info(self.node, volume)["size"], MIB)


if __name__ == "__main__":
    unittest.main()
