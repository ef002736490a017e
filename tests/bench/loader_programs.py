"""The real loaders that record_loaders.py records: `loader_programs.py make|load NAME DIRECTORY`.

The models are small, but their tensors have up to 8 MiB, so that a tensor spans many chunks as it does in a
large model. Each function imports its own libraries, because imports are slow under strace."""
import glob
import os
import random
import subprocess
import sys
from collections.abc import Callable
from typing import Any, NamedTuple

WIDTH, INNER, LAYERS, WORDS = 1024, 4096, 4, 4096  # 144 MiB in 16-bit floats
ROWS, COLUMNS = 50_000, 512  # 98 MiB of embeddings
RECORDS, RECORD_BYTES = 2048, 32 << 10
IMAGES, IMAGE_BYTES = 800, 100 << 10
WORKERS = 8


# Models


def make_safetensors(top: str, shard_size: str = "1GB") -> None:
    import torch
    import transformers

    config = transformers.LlamaConfig(hidden_size=WIDTH, intermediate_size=INNER, num_hidden_layers=LAYERS,
                                      vocab_size=WORDS, num_attention_heads=8)
    model = transformers.LlamaForCausalLM(config).to(torch.bfloat16)
    model.save_pretrained(top, max_shard_size=shard_size)


def make_shards(top: str) -> None:
    make_safetensors(top, shard_size="40MB")


def run_in_place(top: str) -> None:
    """transformers maps one safetensors file, and a forward pass touches the tensors in the model's order."""
    import torch
    import transformers

    model = transformers.AutoModelForCausalLM.from_pretrained(top)
    with torch.no_grad():
        model(torch.tensor([[1]]))


def copy_tensors(top: str) -> None:
    """transformers copies each tensor out of mapped shards, as it does for a GPU."""
    import torch
    import transformers

    transformers.AutoModelForCausalLM.from_pretrained(top, dtype=torch.float32)


def stream_tensors(top: str) -> None:
    """Run:ai's model streamer reads all shards in parallel ranges, with io_uring and O_DIRECT."""
    import runai_model_streamer

    with runai_model_streamer.SafetensorsStreamer() as streamer:
        streamer.stream_files(sorted(glob.glob(f"{top}/*.safetensors")))
        assert list(streamer.get_tensors())


def stream_with_threads(top: str) -> None:
    """Run:ai's model streamer reads all shards with its pool of threads, as where it has no O_DIRECT."""
    os.environ["RUNAI_STREAMER_FS_STRATEGY"] = "sync_buffered"
    stream_tensors(top)


def make_gguf(top: str) -> None:
    sys.path.append(os.path.join(os.path.dirname(__file__), "..", "ecosystem"))
    import llama_model

    llama_model.make_model(f"{top}/model.gguf", width=WIDTH, layers=2)


def run_llama(top: str) -> None:
    """llama.cpp maps a GGUF file, and generates two tokens."""
    program = os.path.join(os.path.dirname(sys.executable), "llama-completion")
    subprocess.run([program, "--model", f"{top}/model.gguf", "--prompt", "Once", "--predict", "2"],
                   stdin=subprocess.DEVNULL, capture_output=True, check=True)


# Tables


def embeddings() -> Any:
    import numpy

    return numpy.random.default_rng(1).random((ROWS, COLUMNS), numpy.float32)


def table() -> Any:
    import pyarrow

    vectors = pyarrow.FixedSizeListArray.from_arrays(embeddings().ravel(), COLUMNS)
    return pyarrow.table({"label": [row % 1000 for row in range(ROWS)], "vector": vectors})


def make_parquet(top: str) -> None:
    import pyarrow.parquet

    pyarrow.parquet.write_table(table(), f"{top}/table.parquet", row_group_size=ROWS // 20,
                                use_dictionary=["label"])


def read_column(top: str) -> None:
    """PyArrow reads a narrow column of 20 row groups."""
    import pyarrow.parquet

    pyarrow.parquet.read_table(f"{top}/table.parquet", columns=["label"])


def read_table(top: str) -> None:
    """PyArrow reads all columns of 20 row groups."""
    import pyarrow.parquet

    pyarrow.parquet.read_table(f"{top}/table.parquet")


def make_wide_parquet(top: str) -> None:
    import pyarrow.parquet

    parts = embeddings().reshape(8, -1)
    columns = {f"part{number}": part for number, part in enumerate(parts)}
    pyarrow.parquet.write_table(pyarrow.table(columns), f"{top}/table.parquet", use_dictionary=False)


def read_wide_column(top: str) -> None:
    """PyArrow reads one of eight equal columns, in ranges of 4 MiB."""
    import pyarrow.parquet

    pyarrow.parquet.read_table(f"{top}/table.parquet", columns=["part2"])


def make_lance(top: str) -> None:
    import lance

    lance.write_dataset(table(), f"{top}/table.lance")


def take_rows(top: str) -> None:
    """Lance takes 30 random rows."""
    import lance

    lance.dataset(f"{top}/table.lance").take(random.Random(1).sample(range(ROWS), 30))


def make_hdf5(top: str) -> None:
    import h5py

    with h5py.File(f"{top}/table.h5", "w") as file:
        file.create_dataset("frames", data=embeddings().reshape(40, -1, COLUMNS), chunks=(1, 64, 64))


def read_slice(top: str) -> None:
    """h5py reads the same tile of 40 frames."""
    import h5py

    with h5py.File(f"{top}/table.h5") as file:
        assert file["frames"][:, 640:704, 128:192].any()


# Epochs


def run_epoch(length: int, read: Callable[[int], int]) -> None:
    import torch

    class Samples(torch.utils.data.Dataset):
        def __len__(self) -> int:
            return length

        def __getitem__(self, index: int) -> int:
            return read(index)

    torch.manual_seed(1)
    loader = torch.utils.data.DataLoader(Samples(), batch_size=16, shuffle=True, num_workers=WORKERS,
                                         multiprocessing_context="fork")
    assert sum(map(len, loader)) == length


def make_records(top: str) -> None:
    with open(f"{top}/records.bin", "wb") as file:
        file.write(os.urandom(RECORDS * RECORD_BYTES))


def read_records(top: str) -> None:
    """A DataLoader with 8 workers reads all records of one file in random order."""
    with open(f"{top}/records.bin", "rb") as file:
        run_epoch(RECORDS, lambda index: len(os.pread(file.fileno(), RECORD_BYTES, index * RECORD_BYTES)))


def map_records(top: str) -> None:
    """A DataLoader with 8 workers reads all records of one numpy.memmap in random order."""
    import numpy

    records = numpy.memmap(f"{top}/records.bin", numpy.uint8, "r", shape=(RECORDS, RECORD_BYTES))
    run_epoch(RECORDS, lambda index: int(records[index].sum()))


def make_images(top: str) -> None:
    for index in range(IMAGES):
        os.makedirs(f"{top}/{index % 10}", exist_ok=True)
        with open(f"{top}/{index % 10}/{index:03}.jpg", "wb") as file:
            file.write(os.urandom(IMAGE_BYTES))


def read_images(top: str) -> None:
    """A DataLoader with 8 workers reads all small files of ten directories in random order."""
    paths = sorted(glob.glob(f"{top}/*/*.jpg"))

    def read(index: int) -> int:
        with open(paths[index], "rb") as file:
            return len(file.read())

    run_epoch(len(paths), read)


class Loader(NamedTuple):
    make: Callable[[str], None]
    load: Callable[[str], None]  # Its documentation becomes the title of the trace.
    packages: list[str]  # whose versions decide what is read
    has_free_workers: bool = False  # They never wait for each other.


TRANSFORMERS = ["transformers", "safetensors", "torch"]
LOADERS = {
    "safetensors": Loader(make_safetensors, run_in_place, TRANSFORMERS),
    "safetensors-shards": Loader(make_shards, copy_tensors, TRANSFORMERS),
    "runai": Loader(make_shards, stream_tensors, ["runai-model-streamer"]),
    "runai-threads": Loader(make_shards, stream_with_threads, ["runai-model-streamer"]),
    "gguf": Loader(make_gguf, run_llama, ["llama.cpp"]),
    "parquet-column": Loader(make_parquet, read_column, ["pyarrow"]),
    "parquet-wide": Loader(make_wide_parquet, read_wide_column, ["pyarrow"]),
    "parquet-all": Loader(make_parquet, read_table, ["pyarrow"]),
    "lance": Loader(make_lance, take_rows, ["pylance"]),
    "hdf5": Loader(make_hdf5, read_slice, ["h5py"]),
    "epoch-file": Loader(make_records, read_records, ["torch"], has_free_workers=True),
    "epoch-mapped": Loader(make_records, map_records, ["torch", "numpy"], has_free_workers=True),
    "epoch-small-files": Loader(make_images, read_images, ["torch"], has_free_workers=True),
}

if __name__ == "__main__":
    step, name, directory = sys.argv[1:]
    getattr(LOADERS[name], step)(directory)
    os._exit(0)  # PyArrow's threads can abort an interpreter that shuts down.
