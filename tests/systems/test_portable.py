"""The archive and the wheel of node/portable/build.sh, on systems that have nothing else. REMORA_PORTABLE is their directory."""
import os
import re
import shutil
import subprocess
import unittest

import roots
import http_servers
import remora
from roots import FILES, WITH_FILES, setup


@roots.needs_root
class Archive(unittest.TestCase):
    def run_first_session(self, release, as_user):
        with roots.fresh(release) as root:
            root.check_first_session(self, setup("archive"), WITH_FILES, as_user=as_user)

    def test_debian_11_as_an_ordinary_user(self):
        self.run_first_session(11, as_user=True)

    def test_debian_12_as_root(self):
        self.run_first_session(12, as_user=False)

    def test_debian_13_as_an_ordinary_user(self):
        self.run_first_session(13, as_user=True)

    def test_it_can_be_moved_and_linked_and_ignores_other_libraries(self):
        """conda and environment modules set LD_LIBRARY_PATH."""
        with roots.fresh(13) as root:
            root.check_first_session(self, """tar xf /files/*.tar.gz; mv remora-*/ 'moved here'; mkdir bin other
                                              ln -s "$PWD/moved here/bin/remora" bin
                                              for library in 'moved here'/libexec/remora/lib/lib[cfl][rue]*; do echo >"other/${library##*/}"; done
                                              export PATH=$PWD/bin:$PATH LD_LIBRARY_PATH=$PWD/other""", WITH_FILES, as_user=True)

    def test_it_searches_no_directory_beside_its_own(self):
        """Other users may be able to write there, as in /tmp."""
        with roots.fresh(11) as root:
            output = root.run(f"""{setup("archive")}
                                  export LD_DEBUG=libs; remora node --help 2>&1; remora-mountd --help 2>&1""", WITH_FILES)
            tried = {os.path.normpath(path) for path in re.findall(r"trying file=(/root/\S+)", output)}
            self.assertTrue(tried)
            self.assertEqual([path for path in tried if not re.match("/root/remora-[^/]+/libexec/remora/lib/", path)], [])

    def test_it_has_all_programs_and_a_licence_for_each_library(self):
        with roots.fresh(11) as root:
            root.run(f"""{setup("archive")}
                         remora-sim check --seeds 1..1; remora-csi --help; remora-mountd --help""", WITH_FILES)
            (tree,) = (path for path in root.path.glob("root/remora-*") if path.is_dir())
            licences = list(tree.glob("share/doc/remora/licenses/*/copyright"))
            self.assertEqual(len(licences), len(list(tree.glob("libexec/remora/lib/*"))))  # OpenSSL has two libraries, and that of GCC is static.

    def test_an_ordinary_user_runs_a_cluster(self):
        with roots.fresh(11) as root:
            (root.path / "etc/hosts").write_text("127.0.0.1 gpu\n")  # The host resolves the names.
            output = root.run(f"""{setup("archive")}
                remora keygen -q key; head -c 20M /dev/urandom >weights
                trap 'kill $nodes; wait' EXIT
                for n in 1 2 3; do
                    remora node --data n$n --socket s$n --key key --listen tcp://gpu:74${{n}}0 --expect 3 \\
                        --join tcp://gpu:7410,tcp://gpu:7420,tcp://gpu:7430 >log$n 2>&1 &
                    nodes="${{nodes:-}} $!"
                done
                export REMORA_SOCKET=$PWD/s1; remora wait; remora cluster status --wait >/dev/null
                remora volume create -q v; remora put -q v weights /
                export REMORA_SOCKET=$PWD/s3; remora wait --volume v
                remora run -v v:/models:ro -- cmp /models/weights weights; remora doctor""", WITH_FILES, "--private-network", as_user=True)
            self.assertRegex(output, "well +run ")

    def test_an_ordinary_user_mounts_with_the_fusermount_of_the_host(self):
        """That is what remains where user namespaces are restricted."""
        with roots.fresh(11) as root:
            root.install("fuse3")
            output = root.run(f"""{setup("archive")}
                remora node >log 2>&1 &
                trap 'kill $!; wait' EXIT
                remora wait; remora volume create -q v; mkdir mounted; remora mount v mounted
                echo written >mounted/f; remora umount mounted; remora cat v /f""", WITH_FILES, "--private-network", as_user=True)
            self.assertIn("\nwritten\n", output)

    def test_it_trusts_the_certificates_of_its_host(self):
        with roots.fresh(11) as root, remora.scratch() as directory:
            certificate = http_servers.make_certificate(directory, "web")
            other = http_servers.make_certificate(directory, "other")
            with http_servers.Mock(lambda _: (200, {}, b"weights"), certificate) as server:
                def download(check):
                    return root.run(f"""{setup("archive")}
                        remora node --listen tcp://127.0.0.1:{remora.free_ports(1)[0]} --data $(mktemp -d) >log 2>&1 &
                        trap 'kill $!; wait' EXIT
                        remora wait; remora volume create -q v; remora import v {server.url}/f; remora cat v /f""", WITH_FILES, check=check)

                self.assertIn("install the package ca-certificates", download(check=1))
                for bundle in "etc/pki/ca-trust/extracted/pem/tls-ca-bundle.pem", "etc/ssl/certs/ca-certificates.crt":  # RHEL, Ubuntu
                    (root.path / bundle).parent.mkdir(parents=True, exist_ok=True)
                    shutil.copy(other[0], root.path / bundle)
                    self.assertIn("cannot verify the TLS certificate", download(check=1))
                    shutil.copy(certificate[0], root.path / bundle)
                    self.assertIn("weights", download(check=0))
                    (root.path / bundle).unlink()

    def test_it_exchanges_stores_and_data_with_the_native_build(self):
        """A restart turns LevelDB's log into compressed tables, which the other build must then read."""
        data = os.urandom(3 << 20)
        with remora.scratch() as directory, remora.Cluster(1) as cluster:
            subprocess.run(["tar", "xf", *FILES.glob("*.tar.gz"), "--strip-components=1", "-C", directory], check=True)
            cluster[1].cli("volume", "create", "v")
            for turn, program in enumerate([remora.REMORA, f"{directory}/bin/remora", remora.REMORA]):
                for _ in range(2):
                    cluster[1].stop()
                    cluster[1].program = program
                    cluster[1].start().wait_cluster()
                    with cluster[1].api() as api:
                        view = api.view("v")
                        for i in range(200):
                            api.write(view, f"{turn}/{i}", b"compressible " * 10)
                        api.commit(view)
                cluster[1].cli("put", "v", "-", f"/large{turn}", input=data + bytes([turn]))
                cache = cluster.add(f"cache{turn}").start()
                cache.wait_cluster()
                for earlier in range(turn + 1):
                    self.assertEqual(cache.cli("cat", "v", f"/large{earlier}").stdout, data + bytes([earlier]))
                    self.assertEqual(cache.cli("cat", "v", f"/{earlier}/199").stdout, b"compressible " * 10)


@roots.needs_root
class Wheel(unittest.TestCase):
    def run_first_session(self, release, as_user):
        with roots.fresh(release) as root:
            root.install_wheel(as_user)
            root.check_first_session(self, ". env/bin/activate; python -c 'import remora'", as_user=as_user)
            left = root.run("env/bin/pip uninstall -q -y remora; find env -type f -ipath '*remora*'", as_user=as_user)
            self.assertNotIn("env/", left)

    def test_debian_11_as_an_ordinary_user(self):
        self.run_first_session(11, as_user=True)

    def test_debian_12_as_an_ordinary_user(self):
        self.run_first_session(12, as_user=True)

    def test_debian_13_as_root(self):
        self.run_first_session(13, as_user=False)

    def test_a_node_whose_files_pip_has_replaced_keeps_a_new_mount(self):
        with roots.fresh(13) as root:
            root.install("python3-venv")
            output = root.run("""python3 -m venv env; . env/bin/activate
                install() { pip install -q --no-index --no-deps --force-reinstall /files/*manylinux*.whl; }
                start() { remora node --keep-mounts >>log 2>&1 & remora wait; }
                install; start; install
                trap 'kill $!; wait' EXIT
                remora volume create -q v; remora mount v mounted; echo written >mounted/f
                exec 3<mounted; kill $!; wait; start 3<&-
                cat /dev/fd/3/f; exec 3<&-; remora umount mounted""", WITH_FILES, "--private-network")
            self.assertIn("\nwritten\n", output)

    def test_other_ways_to_install_it_find_the_libraries(self):
        with roots.fresh(12) as root:
            root.install("python3-venv")
            root.run("""export PIP_CERT=/run/pip.pem UV_NO_INDEX=1; wheel=$(ls /files/*manylinux*.whl)
                        python3 -m venv tools; tools/bin/pip install -q uv; tools/bin/pip download -q -d wheels msgpack
                        tools/bin/pip install -q --no-deps --target target "$wheel"
                        python3 -m venv linked; tools/bin/uv pip install --offline --no-deps --python linked --link-mode symlink "$wheel"
                        tools/bin/uv tool install --offline --find-links wheels "$wheel"
                        for bin in target/bin linked/bin .local/bin; do $bin/remora node --help >/dev/null; done""", WITH_FILES, as_user=True)


if __name__ == "__main__":
    unittest.main()
