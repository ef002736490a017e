"""The program that loads a model in cold_start.py: `cold_start_loader.py MODE NUMBER ORIGINAL`.

It prints a line once it has started, and then loads each directory that it reads from its input. For each, it prints a digest of the result."""
import glob
import mmap
import os
import random
import sys
import zlib
from collections.abc import Callable

ECOSYSTEM = os.path.join(os.path.dirname(os.path.abspath(__file__)), "..", "ecosystem")
MIB = 1 << 20
HEADER, TENSORS = 4096, 32  # of a shard
LLAMA_PORT = 8000  # plus the loader's number; the loaders share a private network namespace
ORIGINALS: list[int] = []  # descriptors of the shards, with which the loaded bytes are compared


def generate(directory: str, shards: int, mib: int) -> None:
    """The shards have no bytes in common, or they would travel as differences."""
    for shard in range(shards):
        with open(f"{directory}/model-{shard + 1:05}.safetensors", "wb") as file:
            file.writelines(os.urandom(MIB) for _ in range(mib))


def check(shard: int, offset: int, data: memoryview) -> int:
    done = 0
    while done < len(data):
        part = data[done:done + MIB - (offset + done) % MIB]
        assert os.pread(ORIGINALS[shard], len(part), offset + done).startswith(part), f"shard {shard} has wrong bytes at {offset + done}"
        done += len(part)
    return done


def read_in_turn(directory: str) -> int:
    buffer, total = memoryview(bytearray(MIB)), 0
    for shard, path in enumerate(sorted(glob.glob(f"{directory}/*"))):
        with open(path, "rb", buffering=0) as file:
            while n := file.readinto(buffer):
                total += check(shard, file.tell() - n, buffer[:n])
    return total


def touch_tensors(directory: str, order: int) -> int:
    tensors, total = [], 0
    for shard, path in enumerate(sorted(glob.glob(f"{directory}/*"))):
        with open(path, "rb") as file:
            data = memoryview(mmap.mmap(file.fileno(), 0, mmap.MAP_PRIVATE, mmap.PROT_READ))
        total += check(shard, 0, data[:HEADER])
        starts = [HEADER, *sorted(random.Random(shard).sample(range(HEADER, len(data)), TENSORS - 1))]
        tensors += [(shard, start, data[start:end]) for start, end in zip(starts, [*starts[1:], len(data)])]
    return total + sum(check(*tensor) for tensor in random.Random(order).sample(tensors, len(tensors)))


def from_pretrained(directory: str) -> float:
    """Tensors may stay mapped and untouched, so each is summed, as a copy to a GPU would read it."""
    import torch
    import transformers
    torch.set_num_threads(1)
    return sum(float(tensor.detach().sum()) for tensor in transformers.AutoModel.from_pretrained(directory).parameters())


def ask_llama(directory: str, number: int) -> int:
    """Starts the llama-server that lies beside this interpreter, and waits for its first answer."""
    sys.path.append(ECOSYSTEM)
    import llama_server

    program = os.path.join(os.path.dirname(sys.executable), "llama-server")
    with llama_server.serve([program, "--model", f"{directory}/model.gguf"], LLAMA_PORT + number) as server:
        return zlib.crc32(repr(server.answer()).encode())


def main(mode: str, number: int, original: str) -> None:
    ORIGINALS.extend(os.open(path, os.O_RDONLY) for path in sorted(glob.glob(f"{original}/*")))
    loaders: dict[str, Callable[[str], float]] = {
        "in-turn": read_in_turn, "warm": read_in_turn, "pretrained": from_pretrained,
        "llama": lambda directory: ask_llama(directory, number),
        "mapped": lambda directory: touch_tensors(directory, 0), "own-order": lambda directory: touch_tensors(directory, number)}
    print("started", flush=True)
    for line in sys.stdin:
        print(loaders[mode](line.strip()), flush=True)


if __name__ == "__main__":
    main(sys.argv[1], int(sys.argv[2]), sys.argv[3])
