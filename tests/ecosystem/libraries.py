"""What users do with real libraries, for library_twins.py. Nothing here knows of Remora.

Each library saves numbered versions in a directory. `load` asks the library which version a directory has. It returns
how many rows it has read of each version, and raises an exception if the library cannot load anything."""
import contextlib
import glob
import io
import logging
import os
import shutil
import warnings
from concurrent.futures import ThreadPoolExecutor

import duckdb
import lightning
import numpy
import optuna
import pandas
import pyarrow
import pyarrow.dataset
import torch
import torch._dynamo  # noqa: F401  The first optimizer would import it, in each forked job again.
import zarr

torch.set_num_threads(1)
warnings.simplefilter("ignore")
optuna.logging.set_verbosity(optuna.logging.ERROR)
for name in ("lightning.pytorch", "lightning.fabric"):
    logging.getLogger(name).setLevel(logging.ERROR)

ROWS = 90_000


def draw_frame(version):
    noise = numpy.random.default_rng(version).random(ROWS)
    return pandas.DataFrame({"version": version, "shard": numpy.arange(ROWS) % 3, "noise": noise})


def count_versions(values):
    """Returns how many values each version has contributed."""
    return {int(version): int(n) for version, n in zip(*numpy.unique(values, return_counts=True))}


class Library:
    PART = None  # one of several files that the third save writes at once, if its name is known

    def check_published(self, top):
        """Raises an exception if another node lacks something that no kill may destroy."""


class Pandas(Library):
    """Removes the data set, and writes its parts under new, random names."""

    def save(self, top, version):
        shutil.rmtree(f"{top}/data", ignore_errors=True)
        draw_frame(version).to_parquet(f"{top}/data", partition_cols=["shard"])

    def load(self, top):
        return count_versions(pandas.read_parquet(f"{top}/data")["version"])


class PyArrow(Pandas):
    """Replaces the parts of each partition itself, from its own threads."""

    PART = "data/shard=0/part-3-0.parquet"

    def save(self, top, version):
        pyarrow.dataset.write_dataset(pyarrow.Table.from_pandas(draw_frame(version)), f"{top}/data", format="parquet",
                                      partitioning=["shard"], partitioning_flavor="hive", existing_data_behavior="delete_matching",
                                      basename_template=f"part-{version}-{{i}}.parquet")


class Zarr(Library):
    def save(self, top, version):
        array = zarr.create_array(f"{top}/array.zarr", shape=ROWS, chunks=ROWS // 3, dtype="f8", overwrite=True)
        array[:] = version + numpy.random.default_rng(version).random(ROWS)

    def load(self, top):
        return count_versions(numpy.floor(zarr.open_array(f"{top}/array.zarr", mode="r")[:]))


class DuckDB(Library):
    """Keeps its database open. A checkpoint moves the write-ahead log into it, and removes the log."""

    connection = None

    def save(self, top, version):
        self.connection = self.connection or duckdb.connect(f"{top}/store.duckdb", config={"threads": 1})
        self.connection.execute(f"create or replace table t as select {version} as version, hash(i) as noise from range({ROWS}) r(i)")
        self.connection.execute("checkpoint")

    def load(self, top):
        with contextlib.closing(duckdb.connect(f"{top}/store.duckdb", config={"threads": 1})) as connection:
            return {version: n for version, n, _ in connection.execute("select version, count(*), sum(noise) from t group by 1").fetchall()}


class Optuna(Library):
    """Has its database in the root of the directory. Another thread saves each trial's model over the last one."""

    study = None

    def save(self, top, version):
        def objective(trial):
            model = io.BytesIO()
            torch.save(torch.full([ROWS], version), model)

            with ThreadPoolExecutor(1) as saver, saver.submit(open, f"{top}/model.pt", "wb").result() as file:
                saver.submit(file.write, model.getvalue()[:ROWS]).result()
                trial.suggest_float("rate", 0, 1)
                saver.submit(file.write, model.getvalue()[ROWS:]).result()
            return version

        self.study = self.study or optuna.create_study(storage=f"sqlite:///{top}/study.db", study_name="s", load_if_exists=True)
        self.study.optimize(objective, n_trials=1)

    def load(self, top):
        study = optuna.load_study(storage=f"sqlite:///{top}/study.db", study_name="s")
        return {int(max(trial.value for trial in study.trials if trial.value is not None)): 1}

    def check_published(self, top):
        torch.load(f"{top}/model.pt")


class Model(lightning.LightningModule):
    def __init__(self):
        super().__init__()
        self.layer = torch.nn.Linear(300, 300)

    def training_step(self, batch):
        return self.layer(batch).square().mean()

    def configure_optimizers(self):
        return torch.optim.Adam(self.parameters())


class Lightning(Library):
    """Resumes, trains for one more epoch, saves its checkpoint, and removes the previous one."""

    def save(self, top, version):
        rotation = lightning.pytorch.callbacks.ModelCheckpoint(f"{top}/checkpoints")
        trainer = lightning.Trainer(accelerator="cpu", max_epochs=version, callbacks=[rotation], logger=False,
                                    enable_progress_bar=False, enable_model_summary=False)
        trainer.fit(Model(), torch.utils.data.DataLoader(torch.randn(4, 300), batch_size=4), ckpt_path=self.find_newest(top))

    def find_newest(self, top):
        paths = glob.glob(f"{top}/checkpoints/*.ckpt")
        return max(paths, key=lambda path: int(os.path.splitext(path)[0].rpartition("=")[2]), default=None)

    def load(self, top):
        return {torch.load(self.find_newest(top), weights_only=False)["epoch"] + 1: 1}


LIBRARIES = Pandas, PyArrow, Zarr, DuckDB, Optuna, Lightning
