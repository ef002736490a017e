"""Logs a loss for each step, until the file STOP exists. Then it writes the number of steps there.

usage: track.py tensorboard|mlflow DIRECTORY RUN STOP"""
import os
import pathlib
import sys
import time

STEP_S = 0.5


def train(log):
    steps = 0
    while steps == 0 or not stop.exists():
        log(steps, 1000.0 - steps)
        steps += 1
        time.sleep(STEP_S)
    stop.write_text(str(steps))


def with_tensorboard():
    from torch.utils.tensorboard import SummaryWriter

    with SummaryWriter(f"{directory}/{run}", flush_secs=1) as writer:
        train(lambda step, loss: writer.add_scalar("loss", loss, step))


def with_mlflow():
    import mlflow

    os.makedirs(directory, exist_ok=True)
    os.chdir(directory)  # MLflow keeps the artifacts in ./mlruns.
    mlflow.set_tracking_uri(f"sqlite:///{directory}/mlflow.db")
    with mlflow.start_run(run_name=run):
        train(lambda step, loss: mlflow.log_metric("loss", loss, step))
        mlflow.log_text(f"the model of {run}", "model.txt")


tracker, directory, run = sys.argv[1:4]
stop = pathlib.Path(sys.argv[4])
{"tensorboard": with_tensorboard, "mlflow": with_mlflow}[tracker]()
