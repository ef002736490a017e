"""The source builds and works on the oldest and the newest Debian. Debian 11 stands in for the libraries of Ubuntu 22.04 and RHEL 9."""
import shutil
import subprocess
import sysconfig
import unittest

import roots
import guides
import remora

# The files that compare a mount with a local directory, restart its node, and run without root
MOUNT_TESTS = "test_(mount|mount_(writing|identity|programs|resume|restarts|stop|waits|verify|differential|shared|shared_locks)|mountd|run)"


def copy_checkout(root):
    names = subprocess.check_output(["git", "ls-files", "-z", "--cached", "--others", "--exclude-standard"], cwd=roots.TOP, text=True)
    for name in filter(None, names.split("\0")):
        if (roots.TOP / name).exists():
            target = root.path / "opt/remora" / name
            target.parent.mkdir(parents=True, exist_ok=True)
            shutil.copy2(roots.TOP / name, target)


# The tests need Python 3.11, which Debian 11 lacks, so they use this machine's with its own C library.
HARNESS = """#!/bin/sh
exec /host/lib/{multiarch}/ld-linux*.so.? --argv0 /host-python/bin/python3 --library-path /host/lib/{multiarch} /host/bin/{name} "$@"
"""


def add_harness(root):
    """Returns the options that it needs."""
    home = root.path / "host-python"
    (home / "bin").mkdir(parents=True)
    (home / "lib").symlink_to("/host/lib")
    (home / "bin/python3").write_text(HARNESS.format(multiarch=sysconfig.get_config_var("MULTIARCH"), name=f"python{sysconfig.get_python_version()}"))
    (home / "bin/python3").chmod(0o755)
    return ["--bind-ro=/usr:/host"]


class Source:
    @unittest.skipIf(remora.LONG, "the quickstart includes this")
    def test_it_compiles_without_warnings_and_mounts(self):
        """Without optimisation, which would take three times as long."""
        with roots.fresh(self.RELEASE) as root:
            copy_checkout(root)
            root.run("""cd /opt/remora; . ./node/packages.sh; prepare_build
                        cmake --preset dev -DCMAKE_C_FLAGS_DEBUG=-Wno-format-truncation
                        cmake --build --preset dev --target remora remora-csi remora-sim -- -k 20""")
            root.check_first_session(self, "PATH=/opt/remora/build/dev/node:$PATH")
            # The upstream libfuse 3.14.0 cuts the names of extended attributes.
            root.install("attr")
            output = root.run("""PATH=/opt/remora/build/dev/node:$PATH
                                 remora node >node.log 2>&1 &
                                 trap 'kill $!; wait' EXIT
                                 remora wait --volume weights --timeout 600
                                 remora run -v weights:/w -- sh -c 'setfattr -n user.origin -v here /w/model; getfattr -d /w/model'""",
                              "--private-network")
            self.assertIn('user.origin="here"', output)

    @remora.full("an optimised build, and the tests of mounts")
    def test_the_quickstart_and_the_tests_of_mounts_pass(self):
        with roots.fresh(self.RELEASE) as root:
            copy_checkout(root)
            quickstart = next(command for command in guides.commands("../README.md", "Install") if "quickstart" in command)
            self.assertIn("Done: everything is stopped", root.run(f"cd /opt/remora; {quickstart}"))
            root.install("libcmocka-dev", "fuse3", "git", "strace", "attr", "libfaketime", "e2fsprogs", "procps")
            output = root.run(f"""cd /opt/remora; PATH=$PWD/build/tools/bin:$PATH
                                  cmake --preset release -DPYTHON=/host-python/bin/python3
                                  cmake --build --preset release --target remora remora-crashing remora-faulty stat_race
                                  mkdir /scratch; chmod 1777 /scratch; export TMPDIR=/scratch
                                  ctest --test-dir build/release --output-on-failure -j 4 -R '^integration.{MOUNT_TESTS}$'""",
                              *add_harness(root), "--capability=all", "--system-call-filter=@known")
            self.assertNotIn("Skipped", output)
            self.assertNotIn("needs libfuse3", (root.path / "opt/remora/build/release/Testing/Temporary/LastTest.log").read_text())


@roots.needs_root
class Debian11(Source, unittest.TestCase):
    RELEASE = 11


@roots.needs_root
class Debian13(Source, unittest.TestCase):
    RELEASE = 13


if __name__ == "__main__":
    unittest.main()
