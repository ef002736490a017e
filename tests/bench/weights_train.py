"""Trains a real model for a few steps, and saves consecutive bf16 checkpoints for weights.py.

usage: weights_train.py DIRECTORY [MODEL]

It needs torch, transformers and safetensors, and downloads the model. It writes DIRECTORY/FORMAT/step-9 and step-10.
"""
import pathlib
import sys

import safetensors.torch
import torch
import torch.distributed.checkpoint
import transformers

CHANGED = 0.025  # The learning rate is adjusted until a step changes this share of the weights.
TOKENS = 64
OPTIMIZER_TENSORS = 56


def save(root: pathlib.Path, step: int, weights: dict[str, torch.Tensor], optimizer: torch.optim.Optimizer) -> None:
    def place(kind: str) -> pathlib.Path:
        (root / kind / f"step-{step}").mkdir(parents=True)
        return root / kind / f"step-{step}"

    safetensors.torch.save_file(weights, place("safetensors") / "model.safetensors", {"step": str(step)})
    torch.save({"losses": [0.5] * step * 100, "model": weights}, place("torch.save") / "model.pt")
    torch.distributed.checkpoint.save({"losses": [0.5] * step * 100, "model": weights}, checkpoint_id=place("DCP"), no_dist=True)
    torch.save(list(optimizer.state.values())[-OPTIMIZER_TENSORS:], place("optimizer") / "optimizer.pt")


def main(root: pathlib.Path, name: str = "HuggingFaceTB/SmolLM2-135M-Instruct") -> None:
    torch.manual_seed(1)
    model = transformers.AutoModelForCausalLM.from_pretrained(name).float()
    text = (pathlib.Path(__file__).parents[2] / "LICENSE").read_text() * 4
    tokens = transformers.AutoTokenizer.from_pretrained(name)(text, return_tensors="pt").input_ids
    before = {key: value.detach().bfloat16() for key, value in model.named_parameters()}
    for value in model.parameters():  # In a long run, master weights lie anywhere between two bf16 numbers.
        value.data += (torch.rand_like(value) - 0.5) * torch.exp2(value.data.abs().log2().floor() - 7)
    optimizer = torch.optim.AdamW(model.parameters(), lr=1e-5, fused=True)
    for step in range(1, 11):
        batch = tokens[:, step * TOKENS:(step + 1) * TOKENS]
        model(batch, labels=batch).loss.backward()
        optimizer.step()
        optimizer.zero_grad()
        weights = {key: value.detach().bfloat16() for key, value in model.named_parameters()}
        changed = sum(int((weights[key] != before[key]).count_nonzero()) for key in weights) / model.num_parameters()
        print(f"step {step}: {changed:.2%} of the weights changed", flush=True)
        optimizer.param_groups[0]["lr"] *= 1.05 * CHANGED / changed  # Adam's first steps shrink by about 5 % each.
        before = weights
        if step >= 9:
            save(root, step, weights, optimizer)


if __name__ == "__main__":
    main(pathlib.Path(sys.argv[1]), *sys.argv[2:])
