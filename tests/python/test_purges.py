"""Volume.purge and Volume.purge_status."""

import io
import os
import pathlib

import pytest


def test_a_purge_needs_force_for_a_tag_and_is_confirmed(volume):
    with volume.batch_upload() as batch:
        batch.put_file(io.BytesIO(os.urandom(100)), "secret")
    volume.tag("v1")
    plan = volume.purge("secret", dry_run=True)
    assert (plan.versions, plan.size, plan.shared, plan.volumes) == (1, 100, [f"{volume.name}@v1:/secret"], [])
    with pytest.raises(FileExistsError):
        volume.purge("secret")
    assert volume.purge("secret", force=True).volumes == [volume.name]
    status = volume.purge_status(timeout=120)
    assert (status.complete, len(status.confirmed), status.pending, status.bucket_clean) == (True, 1, {}, None)
    assert volume.listdir("/") == []


def test_the_status_warns_of_a_quarantine(node, volume, caplog):
    with volume.batch_upload() as batch:
        batch.put_file(io.BytesIO(os.urandom(100)), "secret")
    unknown = pathlib.Path(node.data, "contents/quarantine/unknown")
    unknown.write_bytes(b"perhaps a copy")
    try:
        volume.purge("secret")
        assert volume.purge_status(timeout=120).complete
    finally:
        unknown.unlink()
    assert "contents/quarantine" in caplog.text
