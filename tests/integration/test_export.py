"""`remora export` writes plain objects to real servers, and AWS's SDK reads them back."""
# Labels: profiles
import json
import os
import pathlib
import shlex
import signal
import subprocess
import threading
import unittest

import bucket_cluster
import buckets
import guides
import http_servers
import remora
from mounting import mounted, mounts

PART = 8 << 20


class Export(unittest.TestCase):
    server_class = buckets.Minio

    @classmethod
    def setUpClass(cls):
        cls.server = cls.enterClassContext(cls.server_class())
        cls.node = cls.enterClassContext(remora.Alone())

    def setUp(self):
        self.volume = os.urandom(4).hex()
        self.url = f"s3://bucket/{self.volume}"
        self.local = pathlib.Path(self.enterContext(remora.scratch()))
        self.proxy = self.enterContext(http_servers.Proxy(self.server.url))
        self.node.cli("volume", "create", self.volume)

    def put(self, files):
        for name, data in files.items():
            (self.local / name).parent.mkdir(parents=True, exist_ok=True)
            (self.local / name).write_bytes(data)
        self.node.cli("put", "--delete", self.volume, f"{self.local}/.", "/")

    def run_export(self, *words, code=0, **variables):
        result = remora.run("export", *words, socket_path=self.node.socket, env=self.server.environment(self.proxy.url, **variables))
        self.assertEqual(result.returncode, code, result.stderr)
        return result

    def export(self, *options):
        """The numbers of written and of unchanged files."""
        report = json.loads(self.run_export(self.volume, self.url, "--json", *options).stdout)
        self.assertEqual(set(report), {"url", "files", "bytes", "unchanged", "left_out"})
        return report["files"], report["unchanged"]

    def read(self, key):
        return self.server.s3.get_object(Bucket="bucket", Key=key)["Body"].read()

    def objects(self):
        listing = self.server.s3.list_objects_v2(Bucket="bucket", Prefix=f"{self.volume}/")
        return {item["Key"].split("/", 1)[1]: self.read(item["Key"]) for item in listing.get("Contents", [])}

    def open_uploads(self, name):
        return self.server.s3.list_multipart_uploads(Bucket="bucket", Prefix=f"{self.volume}/{name}").get("Uploads", [])

    @mounts
    def test_an_export_has_what_was_just_written_in_a_mount(self):
        with mounted(self.node, self.volume) as top:
            pathlib.Path(top, "model").write_bytes(b"new")
            self.export()
        self.assertEqual(self.objects(), {"model": b"new"})

    def test_only_changed_files_are_written(self):
        files = {name: name.encode() for name in buckets.AWKWARD_KEYS} | {f"many/{i}": os.urandom(4 * i) for i in range(80)}
        files |= {"one part": os.urandom(PART), "two+parts é": os.urandom(PART + 1)}
        self.put(files)
        self.assertEqual(self.export(), (len(files), 0))
        self.assertTrue(self.objects() == files)
        self.proxy.requests.clear()
        self.assertEqual(self.export(), (0, len(files)))
        self.assertEqual({request.method for request in self.proxy.requests}, {"GET", "HEAD"})

        files |= {"plain": b"PLAIN", "many/79": bytes(4 * 79), "new": b""}  # the sizes stay the same
        self.put(files)
        self.server.s3.put_object(Bucket="bucket", Key=f"{self.volume}/many/1", Body=b"else")
        planned = self.run_export(self.volume, self.url, "--dry-run").stdout.decode().split()
        self.assertCountEqual(planned, [f"{self.url}/{name}" for name in ("plain", "many/79", "new", "many/1")])
        self.assertEqual(self.export(), (4, len(files) - 4))
        self.assertTrue(self.objects() == files)

    def test_the_commands_of_the_guide(self):
        self.put({"model/config.json": b"old"})
        self.node.cli("tag", self.volume, "v1")
        self.put({"model/config.json": b"new"})
        for command in guides.commands("guides/export.md", "Exporting to a bucket", {"weights": self.volume}):
            self.run_export(*shlex.split(command)[2:])
        self.run_export(f"remora://{self.volume}/model/config.json", "s3://bucket/renamed")
        keys = "latest/model/config.json", "releases/v1/config.json", "config.json", "renamed"
        self.assertEqual([self.read(key) for key in keys], [b"new", b"old", b"new", b"new"])

    def test_links_are_followed_and_special_files_reported(self):
        (self.local / "file").symlink_to("blobs/a")
        (self.local / "folder").symlink_to("blobs")
        os.mkfifo(self.local / "pipe")
        self.put({"blobs/a": b"data"})
        self.assertIn(b"pipe is skipped", self.run_export(self.volume, self.url, "--exclude", "/blobs/", code=1).stderr)
        self.assertEqual(self.objects(), {"file": b"data", "folder/a": b"data"})

    def test_links_that_lead_nowhere_in_the_volume_are_reported_and_stop_nothing(self):
        links = {"python": "/usr/bin/python3", "python3": "python", "up": "../../outside", "dangling": "nowhere",
                 "loop": "loop", "through": "../z/file"}
        (self.local / "bin").mkdir()
        for name, target in links.items():
            (self.local / "bin" / name).symlink_to(target)
        self.put({"bin/pip": b"1", "z": b"2"})

        result = self.run_export(self.volume, self.url, "--json", code=1)
        self.assertEqual(json.loads(result.stdout)["left_out"], len(links))
        for name, target in links.items():
            self.assertEqual(result.stderr.decode().count(f"bin/{name} is skipped: its target {target} "), 1)
        self.assertEqual(self.objects(), {"bin/pip": b"1", "z": b"2"})
        self.assertEqual(self.export("--exclude", "/bin/"), (0, 1))

    def test_bad_names_fail_before_the_first_request(self):
        self.put({"a": b"1", os.fsdecode(b"y-\xff"): b"2", "/".join(["z" * 250] * 5): b"3"})
        for excluded, message in ("z*", b"--exclude y-"), ("y*", b"--exclude zzz"):
            self.assertIn(message, self.run_export(self.volume, self.url, "--exclude", excluded, code=2).stderr)
        self.assertIn(b"s3://", self.run_export(self.volume, "/tmp/out", code=2).stderr)
        self.assertEqual(self.proxy.requests, [])
        self.assertEqual(self.export("--exclude", "[yz]*"), (1, 0))

    def test_the_prefix_of_the_volumes_own_data_is_refused(self):
        with bucket_cluster.BucketCluster(1, server=self.server) as cluster:
            self.node = cluster[1]
            cluster.create(self.volume)
            for url in self.url, f"{self.url}/data/":
                self.assertIn(b"its own data", self.run_export(self.volume, url, code=2).stderr)
            self.run_export(self.volume, "/", f"{self.url}-plain")

    def test_small_files_are_sent_in_parallel(self):
        """The bucket answers no upload before all have arrived."""
        self.put({f"d{i % 4}/{i}": os.urandom(1000) for i in range(32)})
        uploads = threading.Barrier(32, timeout=remora.READY_S)

        def respond(request):
            if request.method == "GET":
                return 200, {}, b"<ListBucketResult><IsTruncated>false</IsTruncated></ListBucketResult>"
            uploads.wait()
            return 200, {"ETag": '"0"'}, b""

        with http_servers.Mock(respond) as bucket:
            self.node.cli("export", self.volume, self.url, env=buckets.environment(bucket.url, AWS_MAX_ATTEMPTS="1"))
        self.assertEqual([request.method for request in bucket.requests], ["GET"] + 32 * ["PUT"])

    def test_wrong_credentials_are_named(self):
        self.assertIn(b"credentials", self.run_export(self.volume, self.url, code=7, AWS_SECRET_ACCESS_KEY="wrong").stderr)

    def test_transient_faults_are_retried(self):
        files = {"large": os.urandom(2 * PART + 5)}
        self.put(files)
        self.proxy.inject("PUT", "503", "wrong_request", "cut_request")
        self.proxy.inject("POST", "503", None, "503")
        self.export()
        self.assertTrue(self.objects() == files)

    def test_a_failed_upload_is_aborted(self):
        self.put({"large": os.urandom(PART + 1)})
        self.proxy.inject("POST", None, "503")
        self.assertIn(b"cannot complete the upload of", self.run_export(self.volume, self.url, code=3, AWS_MAX_ATTEMPTS="1").stderr)
        self.assertEqual((self.objects(), self.open_uploads("large")), ({}, []))

    def test_an_object_that_cannot_be_written_is_named_and_delays_no_other(self):
        files = {f"file{i:03}": b"data" for i in range(100)}
        self.put(files)
        self.proxy.inject("PUT", "503")
        errors = self.run_export(self.volume, self.url, code=3, AWS_MAX_ATTEMPTS="1").stderr.decode()

        [missing] = files.keys() - self.objects().keys()
        self.assertIn(f"{self.url}/{missing}: ", errors)
        self.assertEqual(self.export(), (1, 99))

    def test_an_export_stops_if_no_object_can_be_written(self):
        self.put({f"file{i:03}": b"data" for i in range(200)})
        self.proxy.inject("PUT", *["503"] * 200)
        self.assertIn(b"in a row have failed", self.run_export(self.volume, self.url, code=3, AWS_MAX_ATTEMPTS="1").stderr)
        self.assertTrue(self.proxy.faults["PUT"])

    def test_an_interrupted_upload_is_aborted(self):
        self.put({"large": os.urandom(2 * PART)})
        self.proxy.connection_rate = 200_000
        environment = self.server.environment(self.proxy.url, REMORA_SOCKET=self.node.socket)
        with subprocess.Popen([remora.REMORA, "export", self.volume, self.url], env=environment, stderr=subprocess.PIPE) as process:
            remora.wait_for("the upload", lambda: self.open_uploads("large"))
            process.stderr.close()  # Ctrl-C also ends a `tee` that reads the messages.
            process.send_signal(signal.SIGINT)
        self.assertIn(process.returncode, (130, -signal.SIGINT))
        self.assertEqual((self.objects(), self.open_uploads("large")), ({}, []))


@remora.full("CI has only MinIO")
class ExportToSeaweedFs(Export):
    server_class = buckets.SeaweedFs


@remora.full("CI has only MinIO")
class ExportToGarage(Export):
    server_class = buckets.Garage


if __name__ == "__main__":
    unittest.main()
