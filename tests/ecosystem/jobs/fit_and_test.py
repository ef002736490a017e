"""Lightning: `fit` with a checkpoint of the best epoch, and then `test` of that checkpoint."""
import os

import lightning
import torch


class Model(lightning.LightningModule):
    def __init__(self):
        super().__init__()
        self.layer = torch.nn.Linear(4, 1)

    def training_step(self, batch):
        return torch.nn.functional.mse_loss(self.layer(batch), batch.sum(1, keepdim=True))

    def validation_step(self, _batch):
        self.log("score", [2.0, 1.0, 3.0, 4.0][self.current_epoch], sync_dist=True)  # The best epoch is the second one.

    def test_step(self, batch):
        self.log("loss", self.training_step(batch), sync_dist=True)

    def configure_optimizers(self):
        return torch.optim.SGD(self.parameters(), lr=0.05)


lightning.seed_everything(1)
loader = torch.utils.data.DataLoader(torch.randn(24, 4), batch_size=4)
best = lightning.pytorch.callbacks.ModelCheckpoint(monitor="score", save_last=True)
# The default logger depends on the installed packages, and TensorBoard's files differ between any two runs.
logger = lightning.pytorch.loggers.CSVLogger(os.getcwd())
trainer = lightning.Trainer(accelerator="cpu", strategy="ddp", devices=1, num_nodes=int(os.environ["WORLD_SIZE"]), max_epochs=4,
                            callbacks=[best], logger=logger, enable_progress_bar=False, log_every_n_steps=1)
trainer.fit(Model(), loader, loader)
result = {"test": trainer.test(ckpt_path="best", dataloaders=loader), "best": os.path.relpath(best.best_model_path)}
