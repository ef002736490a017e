"""The jobs of a user with files: finding, previewing, downloading, restoring and comparing them."""
# Labels: gate
import base64
import json
import os
import random
import struct
import unittest

from browser import link, remora, serve_page
from jobs import JobTest

STATUS = slice(3, 4)  # of a version's row
WEBP = base64.b64decode("UklGRhoAAABXRUJQVlA4TA0AAAAvAAAAEAcQERGIiP4HAA==")  # one pixel


def safetensors(tensors: dict[str, tuple[str, list[int], int]], **metadata: str) -> bytes:
    """tensors: the type, the shape and the size in bytes of each."""
    header, offset = {"__metadata__": metadata}, 0
    for name, (dtype, shape, size) in tensors.items():
        header[name] = {"dtype": dtype, "shape": shape, "data_offsets": [offset, offset + size]}
        offset += size
    text = json.dumps(header).encode()
    return struct.pack("<Q", len(text)) + text + bytes(offset)


class Files(JobTest):
    def act(self, action: str, row: int) -> None:
        """Presses a button in the list of versions."""
        find = "return [...document.querySelectorAll('.versions tbody tr')[arguments[0]]?.querySelectorAll('button') ?? []].find((one) => one.innerText === arguments[1])"
        button = remora.wait_for(self.page.text, lambda: self.page.run(find, row, action))
        self.page.run("arguments[0].scrollIntoView({block: 'center'})", button)
        button.click()

    def cat(self, path: str) -> bytes:
        return self.node.cli("cat", "v", path).stdout

    # Folders

    def test_a_jump_begins_at_the_name(self):
        self.commit({f"{i:03}": b"" for i in range(600)})
        self.open("/volume/v")
        self.page.see("499", "main table")
        for typed, first in ("597", 597), ("59", 590), ("599", 599):
            self.page.run("const jump = document.querySelector('input'); jump.value = arguments[0]; jump.dispatchEvent(new Event('change'))", typed)
            self.page.see_rows([[str(i)] for i in range(first, 600)], cells=slice(1))

    def test_back_returns_to_the_same_row(self):
        self.commit({f"{i:03}": f"in {i}".encode() for i in range(700)})
        self.open("/volume/v")
        self.page.see("499", "main table")
        self.page.run("scrollTo(0, document.body.scrollHeight)")
        self.page.see("699", "main table")
        for name in "300", "650":  # on the first page, and on the second
            row = f"tr[data-key='file {name}']"
            scrolled = self.page.run("document.querySelector(arguments[0]).scrollIntoView({block: 'center'}); return scrollY", row)
            self.page.click(name, "tbody a")
            self.page.see(f"in {name}", "pre")
            self.page.driver.back()
            self.page.see(name, row)
            self.assertEqual(self.page.run("return [scrollY, document.activeElement.innerText]"), [scrolled, name])

    def test_a_deleted_volume_loses_its_listing(self):
        for place, text in ("/volume/v", "notes"), ("/volume/v/notes", "some text"), ("/commits/v", "1 path"), ("/tags/v", "best"):
            self.node.cli("volume", "create", "v", "--if-missing")
            self.commit({"notes": b"some text"})
            self.node.cli("tag", "v", "best")
            self.open(place)
            self.page.see(text, "main")
            self.node.cli("volume", "delete", "-y", "v")
            remora.wait_for(self.page.text, lambda: text not in self.page.text("main"))
            self.page.see('the volume "v" was deleted', "main")

    def test_a_view_reloads_a_volume_that_no_status_has_shown(self):
        self.open("/volume/v")
        self.assertEqual(self.page.run("""return import("/reload.js").then(({ onChange }) => {
            let reloads = 0;
            for (const name of ["shown", "unknown"]) onChange({ status: { volumes: [{ name: "shown" }] } }, name, async () => reloads++)();
            return reloads;
        })"""), 1)

    # Restoring

    def test_a_file_returns_with_its_directory(self):
        self.commit({"runs/1/log": b"loss"})
        self.node.cli("rm", "-r", "v", "/runs")
        self.open("/volume/v/runs/1/log")
        self.page.click("Restore")
        self.page.see("loss", "pre")
        self.assertEqual(self.cat("/runs/1/log"), b"loss")

    def test_a_directory_returns_from_its_own_page(self):
        self.commit({"runs/1/log": b"loss"})
        self.node.cli("rm", "-r", "v", "/runs")
        self.open("/volume/v/runs/1")
        self.page.click("Restore")
        self.page.see_rows([["log"]], cells=slice(1))
        self.assertEqual(self.cat("/runs/1/log"), b"loss")

    def test_a_deleted_or_emptied_file_is_shown_after_its_restore(self):
        self.commit({"deleted": b"was deleted", "emptied": b"was emptied"})
        self.node.cli("rm", "v", "/deleted")
        self.commit({"emptied": b""})
        for name, before in ("deleted", "This path was deleted"), ("emptied", "The file is empty"):
            self.open(f"/volume/v/{name}")
            self.page.see(before)
            self.page.click("Restore")
            self.page.see(f"was {name}", "pre")
            self.page.see("The version was restored", ".notice")
            self.page.see("11 B", ".about")

    def test_a_refused_restore_is_in_view(self):
        self.commit({"model": bytes(100_000)})
        for i in range(40):
            self.commit({"model": b"%d" % i})
        self.node.cli("volume", "set", "v", "--quota", "32K")
        self.open("/volume/v/model")
        self.act("Restore", 40)
        self.page.see("quota", ".notice[data-level=bad]")
        self.page.save_picture("refused")
        self.assertTrue(self.page.is_in_view(".notice"))
        self.page.run("scrollTo(0, 0)")
        self.assertTrue(self.page.is_in_view(".notice"))

    def test_a_double_click_restores_once(self):
        from selenium.webdriver import ActionChains

        for data in b"first", b"second", b"third":
            self.commit({"notes": data})
        self.open("/volume/v/notes")
        self.page.see("third", "pre")
        self.page.run("const ask = fetch; window.restores = 0; window.fetch = (url, options) => { restores += url.startsWith('restore'); return ask(url, options) }")
        button = self.page.run("return document.querySelector('.versions tr:last-child button:last-child')")
        ActionChains(self.page.driver).double_click(button).perform()
        self.page.see("first", "pre")

        # If the restore was quicker than the user, the second click hits whatever button is there by then.
        self.page.run("document.querySelector('.versions tr:last-child button:last-child').dispatchEvent(new MouseEvent('click', {detail: 2}))")
        self.act("Preview", 1)
        self.page.see("third", "pre")
        self.assertEqual(self.page.run("return restores"), 1)
        self.assertEqual(self.node.cli("log", "v").stdout.count(b"restore /notes"), 1)

    # One version

    def test_size_preview_and_download_are_of_one_version(self):
        def check(which: str, commit: str, data: bytes) -> None:
            self.page.see(f"{which} version, from commit {commit[:12]}", ".which")
            self.page.see(data.decode(), "pre")
            self.assertTrue(self.page.text(".about").startswith(f"{len(data)} B,"))
            self.assertEqual(self.page.download("notes"), data)

        first, second = self.commit({"notes": b"one"}), self.commit({"notes": b"the second"})
        self.open("/volume/v/notes")
        check("The current", second, b"the second")
        self.commit({"notes": b"a third, which is longer"})
        check("An earlier", second, b"the second")
        self.act("Preview", 2)
        check("An earlier", first, b"one")
        self.page.save_picture("file")

    def test_a_moved_tag_does_not_change_the_download(self):
        self.commit({"notes": b"one"})
        self.node.cli("tag", "v", "best")
        self.open("/volume/v%40best/notes")
        self.page.see("one", "pre")
        self.assertEqual(self.page.download("notes"), b"one")
        self.commit({"notes": b"two"})
        self.node.cli("tag", "v", "best", "--force")
        self.page.click("Download")
        self.page.see("the file has changed", ".notice")
        self.page.forgive("409")

    def test_a_deleted_file_is_not_downloaded(self):
        self.commit({"notes": b"one"})
        self.open("/volume/v/notes")
        self.page.see("one", "pre")
        self.node.cli("rm", "v", "/notes")
        self.page.run("document.querySelector('.file .button').click()")  # also if the page has already hidden the button
        self.page.see("it has been deleted", ".notice")
        self.page.see("This path was deleted")
        self.assertEqual([name for name in os.listdir(self.page.driver.profile) if name.startswith(("notes", "file"))], [])

    # Versions and commits

    def test_the_repetition_has_the_same_data(self):
        for data in b"A", b"B", b"B", b"C":
            self.commit({"notes": data})
        self.open("/volume/v/notes")
        self.page.see_rows([["current"], ["same data as before"], ["replaced"], ["replaced"]], ".versions", STATUS)

    def test_all_versions_and_commits_can_be_reached(self):
        for i in range(110):
            self.commit({"notes": b"number %d." % i})
        self.open("/volume/v/notes")
        self.page.click("Show earlier versions")
        self.act("Preview", 109)
        self.page.see("number 0.", "pre")
        self.assertNotIn("Show earlier", self.page.text())

        self.page.click("Commits")
        self.page.click("Show earlier commits")
        self.commit({"notes": b"one more"})
        remora.wait_for(self.page.text, lambda: self.page.run("return document.querySelectorAll('.commits > li').length") == 111)

    def test_the_pages_of_a_history_fit_each_other(self):
        for data in b"A", b"B", b"B", b"C":
            self.commit({"notes": data})
        whole = self.api.call("volume.history", name="v", path="notes")["versions"]
        pages = [self.api.call("volume.history", name="v", path="notes", limit=1, **{"from": i}) for i in range(5)]
        self.assertEqual([(page["versions"], page["more"]) for page in pages], [(whole[i:i + 1], i < 3) for i in range(5)])

    def test_a_commit_appears_and_leads_to_what_it_wrote(self):
        self.commit({"d/notes": b"first"})
        self.open("/commits/v")
        self.page.driver.refresh()
        self.page.see("paths", ".commits")
        self.page.run("document.querySelector('summary').click()")
        self.page.see("d/notes", ".commits")
        self.node.cli("put", "--force", "v", "-", "/d/notes", "-m", "the later one", input=b"second")
        self.page.see("the later one", ".commits")
        self.page.save_picture("commits")

        self.page.click("d/notes")  # The first commit is still open.
        self.page.see("first", "pre")
        self.page.see("An earlier version", ".which")
        self.page.driver.back()
        self.page.click("d")
        self.page.click("notes")
        self.page.see("first", "pre")

    def test_a_version_is_compared_with_a_tag(self):
        from selenium.webdriver.support.select import Select

        self.open("/compare/v")
        self.page.see("This volume has no tags")
        self.commit({"kept": b"1", "changed": b"old", "<b>gone": b"12"})
        self.node.cli("tag", "v", "v1")
        middle = self.commit({"changed": b"newer"})
        self.node.cli("rm", "v", "/<b>gone")
        self.commit({"added": b"1234"})
        self.page.click("Tags")
        self.page.click("Changes since v1")
        self.page.see_rows([["<b>gone", "removed", "2 B", ""], ["added", "added", "", "4 B"], ["changed", "modified", "3 B", "5 B"]])
        self.page.save_picture("compare")
        self.page.click("3 B")
        self.page.see("old", "pre")

        self.page.go(f"/compare/v%40{middle}")
        self.page.see_rows([["changed", "modified", "3 B", "5 B"]])
        Select(self.page.run("return document.querySelectorAll('select')[1]")).select_by_visible_text("v1")
        self.page.see("The two versions are the same")
        self.page.go("/compare/v/v%40none")
        self.page.see("none", ".compare [role=status]")

    def test_a_commit_leaves_the_focus_in_a_comparison(self):
        self.commit({"changed": b"old"})
        self.node.cli("tag", "v", "v1")
        self.commit({"changed": b"newer"})
        self.open("/compare/v")
        self.page.see_rows([["changed"]], cells=slice(1))
        self.page.run("document.querySelector('tbody a').focus()")

        self.commit({"added": b""})
        self.page.see_rows([["added"], ["changed"]], cells=slice(1))
        self.assertEqual(self.page.run("return document.activeElement.innerText"), "3 B")

    def test_a_long_comparison_has_pages(self):
        self.commit({"kept": b""})
        self.node.cli("tag", "v", "v1")
        self.open("/compare/v")
        self.page.see("The two versions are the same")
        self.commit({f"{i:03}": b"" for i in range(600)})
        self.page.click("Show more")
        self.page.see_rows([[f"{i:03}"] for i in range(600)], cells=slice(1))

    # Previews

    def test_only_a_webp_file_is_a_picture(self):
        self.commit({"sound": b"RIFF\x24\0\0\0WAVEfmt \x10\0\0\0", "picture": WEBP})
        self.open("/volume/v/sound")
        self.page.see("WAVEfmt", "pre")
        self.page.go("/volume/v/picture")
        remora.wait_for(self.page.text, lambda: self.page.run("return document.querySelector('.looked img')?.naturalWidth") == 1)

    def test_a_preview_without_a_source_says_why(self):
        self.node.cli("put", "v", "-", "/model", input=os.urandom(300_000))
        cache = serve_page(self.cluster.add("cache")).start()
        self.addCleanup(cache.end)
        cache.wait_cluster()
        self.page.open(link(cache, "v")[0])
        self.page.see("not cached", "main table")
        self.addCleanup(self.page.open, "about:blank")
        self.node.pause()
        self.addCleanup(self.node.resume)
        self.page.click("model")
        self.page.see("model", ".looked .problem")
        self.page.save_picture("no-source")
        self.page.forgive("503")

    def test_tensors_are_listed(self):
        layers = {f"layers.{i}.weight": ("BF16", [2, 3], 12) for i in range(1200)}  # The header is longer than a preview of text.
        data = safetensors({"<b>step": ("I64", [], 8), **layers}, format="pt")
        self.commit({"model.safetensors": data, "cut.safetensors": data[:-100], "text.safetensors": b"version https://git-lfs"})
        self.open("/volume/v/model.safetensors")
        self.page.see("1,201 tensors with 7,201 parameters (I64, BF16)")
        self.page.see("format: pt")
        self.page.see("The first 1,000 of 1,201")
        self.page.save_picture("tensors")
        self.assertEqual(self.page.rows(".tensors")[0], ["<b>step", "I64", "scalar", "8 B"])
        self.page.run("return document.querySelector('.tensors input')").send_keys("1199")
        self.page.see_rows([["layers.1199.weight", "BF16", "2 × 3", "12 B"]], ".tensors")

        self.page.go("/volume/v/cut.safetensors")
        self.page.see("its tensors need 100 B more")
        self.page.go("/volume/v/text.safetensors")
        self.page.see("the header would be longer than the file")
        self.page.see("git-lfs", "pre")

    def test_any_header_gives_tensors_or_a_reason(self):
        """Each value of a valid header is replaced by values of all types, and then bytes are damaged at random."""
        draw = random.Random(1)
        tensor = {"dtype": "F32", "shape": [2], "data_offsets": [0, 8]}
        values = [None, True, -1, 1.5, 1e300, "", "x" * 1000, [], [None], [-1, 0], [9, 1], [2 ** 60, 2 ** 61], {}, {"toString": 1}]
        headers = [*values, *({name: value} for name in ("t", "__metadata__", "__proto__") for value in values),
                   *({"t": {**tensor, key: value}} for key in tensor for value in values)]
        files = [struct.pack("<Q", len(text)) + text + bytes(8) for text in (json.dumps(header).encode() for header in headers)]
        valid = safetensors({"t": ("F32", [2], 8)}, format="pt")
        for _ in range(1000):
            at = draw.randrange(len(valid))
            files.append(valid[:at] + draw.randbytes(draw.randrange(2)) + valid[at + draw.choice([0, 1, len(valid)]):])

        self.open("/")
        results = self.page.driver.execute_async_script("""
            const [files, done] = arguments;
            import("/tensors.js").then(({ tensors }) => Promise.all(files.map(async (file) => {
              const data = Uint8Array.from(atob(file), (letter) => letter.charCodeAt(0));
              const found = await tensors(async (n) => data.subarray(0, n), data.length);
              return typeof found === "string" ? found : found.textContent;
            }))).then(done, (problem) => done(String(problem)))""", [base64.b64encode(file).decode() for file in [valid, *files]])
        self.assertIsInstance(results, list, results)
        self.assertIn("1 tensor with 2 parameters", results[0])
        self.assertEqual([text for text in results if not text or "NaN" in text or "undefined" in text or len(text) > 1000], [])


if __name__ == "__main__":
    unittest.main(verbosity=2)
