"""Trains a small network with PyTorch. Data set and checkpoints are files of a volume; after each epoch a checkpoint is published."""
import argparse
import os

import remora
import torch

parser = argparse.ArgumentParser()
parser.add_argument("volume")
parser.add_argument("--mounted", metavar="DIR", help="where the volume is mounted; without it, files are opened through the node")
parser.add_argument("--epochs", type=int, default=10)


def open_file(volume, directory, path, mode):
    return volume.open(path, mode) if directory is None else open(os.path.join(directory, path), mode)


def save(volume, directory, path, state):
    """Publishes a file. If the program is killed meanwhile, the previous version stays."""
    if directory is None:
        with volume.open(path, "wb") as file:  # It replaces the previous version only when it is closed.
            torch.save(state, file)
    else:
        torch.save(state, os.path.join(directory, path + ".tmp"))
        os.replace(os.path.join(directory, path + ".tmp"), os.path.join(directory, path))
    volume.commit()  # From here on it survives this machine.


class Samples(torch.utils.data.Dataset):
    """Each worker maps the file when it first needs a sample, so nothing is copied, nor sent to the worker."""

    def __init__(self, *place):
        self.place = place
        self.samples = None

    def __len__(self):
        return 1000

    def __getitem__(self, i):
        if self.samples is None:
            with open_file(*self.place, "samples.pt", "rb") as file:
                self.samples = torch.load(file.name, mmap=True)
        return self.samples["x"][i], self.samples["y"][i]


def main():
    arguments = parser.parse_args()
    volume = remora.Volume.from_name(arguments.volume, create_if_missing=True)
    place = volume, arguments.mounted
    torch.manual_seed(1)
    model = torch.nn.Linear(4, 1)
    optimizer = torch.optim.SGD(model.parameters(), lr=0.05)

    epoch = 0
    try:
        with open_file(*place, "checkpoint.pt", "rb") as file:
            saved = torch.load(file)
        epoch = saved["epoch"]
        model.load_state_dict(saved["model"])
        optimizer.load_state_dict(saved["optimizer"])
        print(f"going on after epoch {epoch}", flush=True)
    except FileNotFoundError:
        x = torch.randn(1000, 4)
        save(*place, "samples.pt", {"x": x, "y": x.sum(dim=1, keepdim=True)})  # The data set's workers see what is committed.

    while epoch < arguments.epochs:
        for x, y in torch.utils.data.DataLoader(Samples(*place), batch_size=100, num_workers=2):
            loss = torch.nn.functional.mse_loss(model(x), y)
            optimizer.zero_grad()
            loss.backward()
            optimizer.step()
        epoch += 1
        save(*place, "checkpoint.pt", {"epoch": epoch, "model": model.state_dict(), "optimizer": optimizer.state_dict()})
        print(f"epoch {epoch}: loss {loss.item():.6f}", flush=True)


if __name__ == "__main__":
    main()
