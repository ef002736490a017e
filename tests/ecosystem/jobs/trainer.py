"""Hugging Face's Trainer with a tiny random model. It resumes from the last checkpoint, if there is one."""
import argparse
import hashlib
import os
import signal

import torch
import transformers
from transformers.trainer_utils import get_last_checkpoint

parser = argparse.ArgumentParser()
parser.add_argument("--best", action="store_true", help="load the best model at the end")
parser.add_argument("--limit", type=int, help="keep so many checkpoints")
parser.add_argument("--kill-at", type=int, help="rank 1 is killed after this step")
options = parser.parse_args()


class Killer(transformers.TrainerCallback):
    def on_step_end(self, args, state, control, **_):
        if state.global_step == options.kill_at and args.process_index == 1:
            os.kill(os.getpid(), signal.SIGKILL)


transformers.set_seed(1)
model = transformers.BertForSequenceClassification(
    transformers.BertConfig(vocab_size=32, hidden_size=16, num_hidden_layers=1, num_attention_heads=1, intermediate_size=16))
samples = [{"input_ids": tokens, "labels": tokens[0] % 2} for tokens in torch.randint(32, (60, 4))]
scores = iter([1, 3, 2, 1, 0])  # The best checkpoint is the second one.
arguments = transformers.TrainingArguments(
    "output", use_cpu=True, ddp_backend="gloo", max_steps=10, per_device_train_batch_size=2, learning_rate=0.01, save_steps=2,
    save_total_limit=options.limit, report_to=[], disable_tqdm=True,
    **({"eval_strategy": "steps", "eval_steps": 2, "load_best_model_at_end": True, "metric_for_best_model": "score"} if options.best else {}))
trainer = transformers.Trainer(model, arguments, train_dataset=samples, eval_dataset=samples[:6], callbacks=[Killer()],
                               compute_metrics=lambda _: {"score": next(scores)})
last = get_last_checkpoint("output") if os.path.isdir("output") else None
trainer.train(resume_from_checkpoint=last)
weights = b"".join(parameter.detach().numpy().tobytes() for parameter in model.parameters())
result = {"resumed": last, "best": trainer.state.best_model_checkpoint, "weights": hashlib.sha256(weights).hexdigest()}
torch.distributed.destroy_process_group()
