"""A tiny model for llama.cpp. A test that imports this module is skipped without gguf or numpy.

`llama_model.py PATH WIDTH LAYERS` writes one of another size."""
import sys

import pytest

HEADS = 4
gguf = pytest.importorskip("gguf")
numpy = pytest.importorskip("numpy")


def make_model(path, width=256, layers=4):
    """Says nothing sensible, but is a whole model: random weights, and a token for each byte.

    A layer has 64 * width² bytes, so the default is 17 MB."""
    inner = 4 * width
    random = numpy.random.default_rng(1)
    tokens = ["<unk>", "<s>", "</s>", *(f"<0x{byte:02X}>" for byte in range(256))]
    kinds = [gguf.TokenType.UNKNOWN, gguf.TokenType.CONTROL, gguf.TokenType.CONTROL, *[gguf.TokenType.BYTE] * 256]
    writer = gguf.GGUFWriter(path, "llama")
    writer.add_context_length(256)
    writer.add_embedding_length(width)
    writer.add_block_count(layers)
    writer.add_feed_forward_length(inner)
    writer.add_head_count(HEADS)
    writer.add_head_count_kv(HEADS)
    writer.add_layer_norm_rms_eps(1e-5)
    writer.add_rope_dimension_count(width // HEADS)
    writer.add_vocab_size(len(tokens))
    writer.add_tokenizer_model("llama")
    writer.add_token_list(tokens)
    writer.add_token_scores([0.0] * len(tokens))
    writer.add_token_types(kinds)
    writer.add_bos_token_id(1)
    writer.add_eos_token_id(2)
    shapes = {"token_embd": (len(tokens), width), "output": (len(tokens), width), "output_norm": (width,)}
    for i in range(layers):
        shapes |= {f"blk.{i}.attn_norm": (width,), f"blk.{i}.ffn_norm": (width,), f"blk.{i}.ffn_down": (width, inner),
                   f"blk.{i}.ffn_gate": (inner, width), f"blk.{i}.ffn_up": (inner, width),
                   **{f"blk.{i}.attn_{name}": (width, width) for name in ("q", "k", "v", "output")}}
    for name, shape in shapes.items():
        writer.add_tensor(f"{name}.weight", random.normal(0, 0.02, shape).astype(numpy.float32))
    writer.write_header_to_file()
    writer.write_kv_data_to_file()
    writer.write_tensors_to_file()
    writer.close()


if __name__ == "__main__":
    make_model(sys.argv[1], *map(int, sys.argv[2:]))
