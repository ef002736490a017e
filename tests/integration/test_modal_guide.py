"""An ordinary user without a node runs the examples of docs/guides/modal.md as one program."""
import os
import shutil
import subprocess
import sys
import unittest

import guides
import hub_server
import remora
from mountd import OPEN_FUSE
from mounting import FUSE

USER = 1000


def install(home: str) -> None:
    """Copies the programs and the package to where the user can read them."""
    os.mkdir(f"{home}/bin")
    for name in ("remora", "remora-node"):
        shutil.copy(os.path.join(os.path.dirname(remora.REMORA), name), f"{home}/bin")
    shutil.copytree(guides.DOCS.parent / "node/python/src", f"{home}/lib")
    os.chown(home, USER, USER)


@unittest.skipUnless(FUSE and shutil.which("fusermount3"), "needs libfuse3, fusermount3, /dev/fuse and root")
class Guide(unittest.TestCase):
    def test_the_examples_run_as_printed(self) -> None:
        page = (guides.DOCS / "guides/modal.md").read_text(encoding="utf-8")
        program = "".join(text for language, text, _ in guides.BLOCK.findall(page) if language == "python")

        hub = self.enterContext(hub_server.Hub())
        hub.publish("distilbert/distilgpt2", {"config.json": b"the model"})
        home = self.enterContext(remora.scratch())
        install(home)
        environment = {
            "HOME": home,
            "PATH": f"{home}/bin:{os.defpath}",
            "PYTHONPATH": f"{home}/lib",
            "HF_ENDPOINT": hub.url,
            "AWS_EC2_METADATA_DISABLED": "true",
            "REMORA_SOCKET": f"{home}/socket",
            "REMORA_DATA": f"{home}/store",
            "REMORA_LISTEN": f"tcp://127.0.0.1:{remora.free_ports(1)[0]}",
        }

        script = """trap 'remora down --force >/dev/null 2>&1' EXIT
            timeout "$2" "$0" -c "$1"
            timeout "$2" "$0" -c "$1"
            remora cat runs last
            remora cat data notes.md
            find model runs data -mindepth 1"""
        user = ["setpriv", f"--reuid={USER}", f"--regid={USER}", "--clear-groups", "--inh-caps=-all"]
        command = ["unshare", "-m", "sh", "-c", OPEN_FUSE, home, *user]
        command += ["sh", "-ec", script, sys.executable, program, str(5 * remora.READY_S)]
        result = subprocess.run(
            command, cwd=home, env=environment, capture_output=True, text=True, check=False
        )

        self.assertEqual((result.returncode, result.stderr), (0, ""), result.stderr)
        self.assertEqual(result.stdout, "the model\nthe model\n10written in another cell")

    def test_an_empty_token_is_refused(self) -> None:
        package = guides.DOCS.parent / "node/python/src"
        command = [sys.executable, "-Bc", "import remora; remora.up(join='')"]

        result = subprocess.run(command, cwd=package, capture_output=True, text=True, check=False)
        self.assertIn("Invalid: remora.up: join is empty", result.stderr)


if __name__ == "__main__":
    unittest.main()
