"""What a commit reports."""


def test_unseen_files_are_logged(volume, node, caplog):
    """The handle's view removes a directory to which another writer has added a file."""
    node.cli("put", volume.name, "-", "/step/0", input=b"seen")
    volume._view.call("fs.remove", writes=True, path="step", recursive=True)
    node.cli("put", volume.name, "-", "/step/1", input=b"not seen")
    assert volume.commit().unseen == ["step"]
    assert [f"remora://{volume.name}/step was renamed or removed" in message for message in caplog.messages] == [True]
