"""Settings, key and ignore files are read as editors save them. Details of the settings are in tests/unit/node/platform/test_node_config.c."""
import os
import pathlib
import subprocess
import unittest

import remora

FORMS = {
    "BOM": lambda text: text.encode("utf-8-sig"),
    "CR": lambda text: text.replace("\n", "\r").encode(),
    "CRLF": lambda text: text.replace("\n", "\r\n").encode(),
    "trailing spaces": lambda text: text.replace("\n", "  \n").encode(),
}


class TextFiles(remora.AloneTest):
    def write(self, name, data):
        path = pathlib.Path(self.at, name)
        path.parent.mkdir(exist_ok=True)
        path.write_bytes(data)
        path.chmod(0o600)
        return str(path)

    def test_key_files(self):
        self.node.cli("keygen", f"{self.at}/key")
        key = pathlib.Path(self.at, "key").read_text().splitlines()[-1]
        text = f"# production\n{key}\n"
        files = [form(text) for form in FORMS.values()] + [f'"{key}" # production'.encode(), key.replace(" ", "\t").encode()]
        for i, data in enumerate(files):
            self.node.cli("keygen", f"{self.at}/{i}", "--from", self.write("saved", data), "--role", "cache", "--expires", "1.5 days")
        refused = self.node.cli("keygen", f"{self.at}/none", "--from", self.write("saved", text.encode("utf-16")), "--role", "cache", check=1)
        self.assertIn(b"is encoded as UTF-16; save it as UTF-8", refused.stderr)

    def test_ignore_files(self):
        self.node.cli("volume", "create", "v")
        for name in ["a.tmp", "b.log", "kept"]:
            self.write(f"tree/{name}", b"")
        put = ("put", "v", f"{self.at}/tree", "--dry-run", "--exclude-from")
        for name, form in FORMS.items():
            listed = self.node.cli(*put, self.write("ignore", form("*.tmp\n# logs\n*.log\n"))).stdout
            self.assertEqual([word in listed for word in (b"kept", b"a.tmp", b"b.log")], [True, False, False], name)
        self.assertIn(b"UTF-16", self.node.cli(*put, self.write("ignore", "*.tmp\n".encode("utf-16")), check=2).stderr)
        self.assertIn(b"comment on a line of its own", self.node.cli(*put, self.write("ignore", b"*.tmp # scratch\n")).stderr)

    def test_sizes_and_durations_in_options(self):
        self.node.cli("volume", "create", "v")
        self.node.cli("put", "v", "-", "f", input=bytes(1536) + b"x" * 2000)
        self.assertEqual(self.node.cli("cat", "v", "f", "--offset", "1.5k", "--length", "1 KiB", "--timeout", "2m").stdout, b"x" * 1024)

    def store_of(self, *arguments, **environment):
        """Starts a node in self.at, and returns the directory of its store."""
        socket = f"{self.at}/socket"
        command = [remora.REMORA, "node", "--socket", socket, "--listen", f"tcp://127.0.0.1:{remora.free_ports(1)[0]}", *arguments]
        with subprocess.Popen(command, cwd=self.at, env={**os.environ, **environment}, stdout=subprocess.DEVNULL, stderr=subprocess.DEVNULL) as node:
            try:
                remora.run("wait", socket_path=socket, check=True)
                with remora.Api(socket) as api:
                    return os.path.relpath(os.path.join(self.at, api.call("node.info")["data"]), self.at)
            finally:
                node.terminate()

    def test_quotes_are_no_part_of_the_data_directory(self):
        self.assertEqual(self.store_of("--config", self.write("conf", f'data = "{self.at}/file"\n'.encode())), "file")
        self.assertEqual(self.store_of(REMORA_DATA=f'"{self.at}/variable"\r', REMORA_ZONE='""'), "variable")
        self.assertNotIn('"', os.listdir(self.at))

    def test_a_store_that_an_earlier_version_created_with_the_quotes_stays_in_use(self):
        self.store_of("--data", './"store"')
        self.assertEqual(self.store_of("--config", self.write("conf", b'data = "store"\n')), '"store"')


if __name__ == "__main__":
    unittest.main(verbosity=2)
