"""huggingface_hub: all processes download one model into the same cache at once."""
import hashlib
import pathlib

import huggingface_hub

snapshot = pathlib.Path(huggingface_hub.snapshot_download("owner/model", cache_dir="cache"))
result = {path.name: hashlib.sha256(path.read_bytes()).hexdigest() for path in snapshot.iterdir()}
