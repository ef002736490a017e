"""usage: in_place.py make DIR, or in_place.py compare DIR MOUNT... URL...   makes a sharded model and a table, or compares their copies."""
import sys

import fsspec
import pyarrow
import pyarrow.dataset
import torch
import transformers


def make(top):
    config = transformers.GPT2Config(n_layer=2, n_embd=256, n_head=4, vocab_size=8000, bos_token_id=0, eos_token_id=0)
    transformers.GPT2LMHeadModel(config).save_pretrained(f"{top}/model", max_shard_size="5MB")
    ids = torch.arange(600_000)
    table = pyarrow.table({"id": ids.numpy(), "part": (ids % 3).numpy(), "x": torch.rand(len(ids)).numpy(), "y": torch.rand(len(ids)).numpy()})
    pyarrow.dataset.write_dataset(table, f"{top}/table", format="parquet", partitioning=["part"], partitioning_flavor="hive")


def infer(top):
    model = transformers.AutoModelForCausalLM.from_pretrained(f"{top}/model")
    return {**model.state_dict(), "logits": model(torch.arange(16)[None]).logits}


def scan(top):
    fs, path = fsspec.core.url_to_fs(top) if "://" in top else (None, top)
    data = pyarrow.dataset.dataset(f"{path}/table", filesystem=fs, partitioning="hive")
    return [data.to_table(**options).sort_by("id") for options in ({"columns": ["id", "x"], "filter": pyarrow.dataset.field("id") > 500_000}, {})]


def compare(local, *others):
    fsspec.register_implementation("remora", "remora.fsspec.RemoraFileSystem", clobber=True)
    for top in others:
        assert scan(top) == scan(local), top
        if "://" not in top:
            torch.testing.assert_close(infer(top), infer(local), rtol=0, atol=0)


{"make": make, "compare": compare}[sys.argv[1]](*sys.argv[2:])
