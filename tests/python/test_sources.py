"""Copies, moves and removals act on the sources that the caller names, or say why they do not."""
import os

import pytest

import remora


def write(volume, path, text):
    with volume.open(path, "w") as file:
        file.write(text)


def files_below(fs, top):
    return {path[len(top) + 1:]: fs.cat_file(path) for path in fs.find(top)}


def test_two_sources_with_one_name_are_refused(volume):
    for path in "a/f", "b/f", "out/other":
        write(volume, path, path)
    volume.commit()
    with pytest.raises(remora.Invalid, match="/a/f and /b/f"):
        volume.copy_files(["a/f", "b/f"], "out")
    assert [entry.path for entry in volume.listdir("out")] == ["out/other"]
    volume.copy_files(["a"], "b", recursive=True)
    volume.copy_files(["a", "b/a"], "out", recursive=True)  # Directories merge.


def test_the_characters_of_a_string_are_no_sources(volume):
    with pytest.raises(TypeError, match="list of paths"):
        volume.copy_files("best", "out/")


def texts(volume):
    return {entry.path: volume.open(entry.path).read() for entry in volume.iterdir() if entry.type == remora.FileEntryType.FILE}


@pytest.mark.parametrize("act, expected", [
    (lambda volume: volume.copy_files(["/d/last"], "best"), {"d/last": "new", "best": "new"}),
    (lambda volume: volume.copy_files(["d"], "e", recursive=True), {"d/last": "new", "e/last": "new", "best": "best"}),
    (lambda volume: volume.copy_files(["best"], "d/last"), {"d/last": "best", "best": "best"}),
    (lambda volume: volume.remove_file("d/", recursive=True), {"best": "best"}),
    (lambda volume: (volume.copy_files(["d/last"], "x"), volume.copy_files(["x"], "best"), volume.remove_file("x")), {"d/last": "new", "best": "new"}),
], ids=["source", "tree", "target", "removal", "chain"])
@pytest.mark.parametrize("repeats", [1, 100_000], ids=["inline", "large"])
def test_copies_and_removals_act_on_drafts_and_are_committed_with_them(volume, act, expected, repeats):
    other = remora.Volume.from_name(volume.name)
    before = {"d/last": "old", "best": "best" * repeats}
    for path, text in before.items():
        write(volume, path, text)
    volume.commit()

    write(volume, "d/last", "new" * repeats)
    act(volume)
    assert texts(other) == before
    volume.commit()
    assert texts(other) == {path: text * repeats for path, text in expected.items()}


def test_copies_and_removals_of_other_paths_commit_alone(volume):
    write(volume, "d/last", "old")
    volume.commit()
    write(volume, "d/last-2", "draft")
    volume.copy_files(["d/last"], "best")
    volume.remove_file("d/last")
    volume.discard()
    assert texts(volume) == {"best": "old"}


def test_copy_from_never_takes_an_older_version_than_its_handle_shows(volume):
    write(volume, "d/last", "old")
    volume.commit()
    write(volume, "d/last", "new")
    for source in "d/last", "d", "d/.", "/":
        with pytest.raises(remora.Invalid, match="d/last has uncommitted changes"):
            volume.copy_from(volume, source, "best", recursive=True)
    volume.copy_from(volume.name, "d/last", "previous")
    volume.commit()

    write(volume, "different", "text")
    volume.copy_from(volume, "d/last", "best")
    volume.commit()
    assert texts(volume) == {"d/last": "new", "best": "new", "previous": "old", "different": "text"}


@pytest.mark.parametrize("act", [
    lambda volume: volume.copy_from(volume.name, "new/best", "d/best"),
    lambda volume: volume.copy_from(volume.name, "new/best", "/d/"),
    lambda volume: volume.copy_from(volume.name, "new/.", "d", recursive=True),
    lambda volume: volume.copy_from(volume.name, "other", "d", recursive=True, delete=True),
    lambda volume: volume.restore("v1"),
    lambda volume: volume.restore("v1", "d/best"),
], ids=["file", "inside", "merge", "delete", "restore", "restore-file"])
def test_no_copy_is_undone_by_an_earlier_draft_of_its_target(volume, act):
    for path in "new/best", "other/last", "d/best":
        write(volume, path, path)
    volume.commit()
    volume.tag("v1")

    write(volume, "d/best", "draft")
    with pytest.raises(remora.Invalid, match="d/best has uncommitted changes"):
        act(volume)
    volume.commit()
    act(volume)
    volume.commit()
    assert "draft" not in texts(volume).values()


def test_a_merge_leaves_the_other_drafts_of_its_target_alone(volume):
    for path in "new/best", "d/best":
        write(volume, path, path)
    volume.commit()

    write(volume, "d/notes", "draft")
    volume.copy_from(volume.name, "new/.", "d", recursive=True)
    volume.commit()
    assert texts(volume) == {"new/best": "new/best", "d/best": "new/best", "d/notes": "draft"}


@pytest.mark.parametrize("repeats", [1, 100_000], ids=["inline", "large"])
def test_copy_from_a_hold_takes_its_uncommitted_file(volume, repeats):
    write(volume, "last", "old")
    volume.commit()
    with volume.hold():
        write(volume, "last", "new" * repeats)
        volume.copy_from(volume, "last", "best")
    volume.discard()
    assert texts(volume) == {"last": "old", "best": "new" * repeats}


@pytest.mark.parametrize("method", ["copy", "cp_file"])
def test_an_ignored_file_of_the_transaction_is_reported(fs, volume, caplog, method):
    path = f"{volume.name}/last"
    fs.pipe(path, b"old")
    with fs.transaction:
        fs.pipe(path, b"new")
        getattr(fs, method)(path, f"{volume.name}/best")
    assert f"ignores what the open transaction has written to {path}" in caplog.text


@pytest.mark.parametrize("method", ["mv", "copy", "rm"])
def test_an_existing_name_with_brackets_is_treated_like_any_other(fs, volume, method):
    results = []
    for top, name in (f"{volume.name}/one", "r[1]"), (f"{volume.name}/two", "plain"):
        fs.pipe({f"{top}/{name}/f": b"named", f"{top}/r1/f": b"unrelated", f"{top}/out/k": b"kept"})
        assert fs.cat(f"{top}/{name}/f") == b"named"
        assert fs.cat(f"{top}/r[12]/f") == {f"{top}/r1/f": b"unrelated"}
        getattr(fs, method)(f"{top}/{name}", *([] if method == "rm" else [f"{top}/out"]), recursive=True)
        results.append({path.replace(name, "NAME"): data for path, data in files_below(fs, top).items()})
    assert results[0] == results[1]


@pytest.mark.parametrize("source, target, recursive", [
    ("NAME.txt", "new", False), ("NAME.txt", "out/new", True), ("NAME/f", "new", False), ("NAME", "new", False),
    ("NAME.txt", "new/", False), ("NAME", "new", True), ("NAME", "new/", True), ("NAME", "out", True), ("NAME/", "out", True),
    (["NAME.txt", "z*"], "out", False), (["z", "NAME.txt"], ["first", "second"], False)])
def test_an_existing_local_name_with_brackets_is_put_like_any_other(fs, volume, tmp_path, source, target, recursive):
    def below(top, paths, name=""):
        return [below(top, path, name) for path in paths] if isinstance(paths, list) else f"{top}/{paths.replace('NAME', name)}"

    results = []
    for top, name in (f"{volume.name}/one", "r[1]"), (f"{volume.name}/two", "plain"):
        for path in "NAME.txt", "NAME/f", "NAME/d/g", "r1.txt", "r1/f", "z":
            file = tmp_path / path.replace("NAME", name)
            file.parent.mkdir(parents=True, exist_ok=True)
            file.write_text(path)
        fs.pipe(f"{top}/out/k", b"kept")
        fs.put(below(tmp_path, source, name), below(top, target), recursive=recursive)
        results.append({path.replace(name, "NAME"): data for path, data in files_below(fs, top).items()})
    assert results[0] == results[1]


def test_a_local_name_with_brackets_that_does_not_exist_is_a_pattern(fs, volume, tmp_path):
    for name in "r1", "r2", "r3":
        (tmp_path / name).write_text(name)
    fs.put(f"{tmp_path}/r[12]", f"{volume.name}/out/")
    assert sorted(files_below(fs, f"{volume.name}/out").values()) == [b"r1", b"r2"]


def test_unsorted_lists_are_paired_in_their_order(fs, volume, tmp_path):
    def paths(directory):
        return [f"{directory}/b", f"{directory}/a"]

    top = volume.name
    fs.pipe({f"{top}/a": b"a", f"{top}/b": b"b"})
    fs.copy(paths(top), paths(f"{top}/copied"))
    fs.get(paths(top), paths(tmp_path))
    assert (tmp_path / "a").read_bytes() == b"a"
    fs.put(paths(tmp_path), paths(f"{top}/put"))
    assert files_below(fs, f"{top}/copied") == files_below(fs, f"{top}/put") == {"a": b"a", "b": b"b"}
    fs.copy([*paths(f"{top}/put"), f"{top}/put"], [*paths(f"{top}/tree"), f"{top}/tree"], recursive=True)
    assert files_below(fs, f"{top}/tree") == {"a": b"a", "b": b"b"}


def test_a_list_can_save_a_file_and_then_replace_it(fs, volume):
    top = volume.name
    fs.pipe({f"{top}/model": b"old", f"{top}/candidate": b"new"})
    fs.copy([f"{top}/model", f"{top}/candidate"], [f"{top}/saved", f"{top}/model"])
    assert files_below(fs, top) == {"saved": b"old", "model": b"new", "candidate": b"new"}


@pytest.mark.parametrize("size", [1, 1000])  # inline, and with a content id
def test_merged_directories_do_not_overwrite_each_other(fs, volume, size):
    top = volume.name
    fs.pipe({f"{top}/a/d/e/f": b"a" * size, f"{top}/b/d/e/f": b"b" * size, f"{top}/out/d/e/f": b"b" * size})
    for copy in (lambda: volume.copy_files(["a/d", "/b/d/"], "out", recursive=True),
                 lambda: volume.copy_from(volume, ["a/.", "b/d"], "out", recursive=True),
                 lambda: fs.copy([f"{top}/b/d/e/f", f"{top}/a/d/e/f"], [f"{top}/out/x"] * 2)):
        with pytest.raises(remora.Invalid, match="same path"):
            copy()
    assert files_below(fs, f"{top}/out") == {"d/e/f": b"b" * size}
    fs.copy([f"{top}/b/d/e/f", f"{top}/out/d/e/f"], [f"{top}/x"] * 2)  # Equal data is no conflict.


@pytest.mark.parametrize("source, written, warns", [
    ("d/*", "d/old", True), ("d/*", "d/new", True), ("?", "d/new", True), ("**/old", "d/old", True), ("link", "d/old", True),
    ("dir/old", "d/old", True), ("dir/*", "d/new", True), ("li*", "d/old", True), ("d/o*", "d/new", False), ("link", "d/new", False)])
def test_a_file_of_the_transaction_that_a_pattern_or_link_selects_is_reported(fs, volume, node, tmp_path, caplog, source, written, warns):
    top = volume.name
    fs.pipe(f"{top}/d/old", b"old")
    os.symlink("d/old", tmp_path / "link")
    os.symlink("d", tmp_path / "dir")
    node.cli("put", top, f"{tmp_path}/.", "/")
    with fs.transaction:
        fs.pipe(f"{top}/{written}", b"new")
        fs.copy(f"{top}/{source}", f"{top}/out/")
    assert ("ignores what the open transaction" in caplog.text) == warns


@pytest.mark.parametrize("layer, many", [("simplecache", False), ("simplecache", True), ("filecache", True)])
def test_a_cache_does_not_turn_an_append_into_a_replacement(fs, volume, tmp_path, layer, many):
    fsspec = pytest.importorskip("fsspec")
    path, expected = f"{volume.name}/log", b""
    for i in range(3):
        url, options = f"{layer}::remora://{path}", {layer: {"cache_storage": str(tmp_path / str(i))}}
        line = b"first\n" * 3000 if i == 0 else b"next\n"
        try:
            with (fsspec.open_files([url], "ab", **options) if many else fsspec.open(url, "ab", **options)) as opened:
                (opened[0] if many else opened).write(line)
            expected += line
        except remora.Invalid:  # Only a current fsspec can have a stale copy.
            assert not fsspec.__version__.startswith("2022")
        assert fs.cat(path) == expected
    with pytest.raises(FileExistsError), fsspec.open(f"{layer}::remora://{path}", "xb") as file:
        file.write(b"exclusive")
    assert fs.cat(path) == expected
