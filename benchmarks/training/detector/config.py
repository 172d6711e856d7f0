"""Settings of the detector's training."""

from __future__ import annotations

from dataclasses import dataclass, field

from benchmarks.training.config import EngineSettings
from benchmarks.training.detector.losses import LossWeights


@dataclass(frozen=True)
class ModelSettings:
    """The network."""

    # Channels at each resolution, see `neural.unet.ResidualUNet`.
    widths: tuple[int, ...] = (24, 48, 64, 96)


@dataclass(frozen=True)
class DataSettings:
    """What to train on."""

    # Folder of a store of scenes within the data folder, and how often its scenes are drawn
    # relative to those of the others.
    shares: dict[str, float] = field(default_factory=lambda: {"physical": 0.5, "painted": 0.5})
    # Pictures in a step.
    batch: int = 8
    # Side of the pictures in px, a multiple of 16.
    size: int = 256
    # Fraction of the pictures that are normalised as parts of a view of much more contrast.
    dimmed: float = 0.0

    def __post_init__(self) -> None:
        if not self.shares or min(self.shares.values()) < 0 or sum(self.shares.values()) <= 0:
            raise ValueError(
                f"data.shares is {self.shares}: name at least one store with a share above 0."
            )
        if self.batch < 1 or self.size < 16 or self.size % 16:
            raise ValueError(
                f"data.batch is {self.batch} and data.size {self.size}: give at least one image, "
                "and a side that is a multiple of 16."
            )


@dataclass(frozen=True)
class ValidationSettings:
    """What to monitor the training with; its pictures and their noise never change."""

    # Scenes of the training's renderer (with other seeds), and of another one. Only the second
    # may choose a snapshot.
    physical: int = 12
    crude: int = 12
    # Side of the scenes in px, a multiple of 16.
    side: int = 384
    # Electrons per pixel; physical scenes take them in turn.
    doses: tuple[float, ...] = (150.0, 600.0, 3000.0)
    # Noise of the crude scenes, 0 to 1, in turn.
    crude_levels: tuple[float, ...] = (0.1, 0.4, 0.7)
    # Standard deviation of the rows' brightness (share) and position (px).
    row_gain: float = 0.01
    row_jitter: float = 0.2

    def __post_init__(self) -> None:
        if self.side < 16 or self.side % 16 or not (self.doses and self.crude_levels):
            raise ValueError(
                f"validation.side is {self.side}, validation.doses {self.doses} and "
                f"validation.crude_levels {self.crude_levels}: the side must be a multiple of 16, "
                "and at least one dose and level are needed."
            )


@dataclass(frozen=True)
class DetectorConfig:
    """Everything that a detector's training depends on, except where its data are stored.

    Attributes
    ----------
    engine, model, data, loss, validation
        `EngineSettings`, `ModelSettings`, `DataSettings`, `LossWeights` and `ValidationSettings`.
    start : str, optional
        Weights to start from: a name from `hyperspy_stereo.weights.shipped`, a ``.safetensors``
        file with its JSON, or a snapshot of a run.
    keep_norms : bool
        Freeze the statistics of the batch norms, for a short training from good weights.
    """

    engine: EngineSettings
    model: ModelSettings = field(default_factory=ModelSettings)
    data: DataSettings = field(default_factory=DataSettings)
    loss: LossWeights = field(default_factory=LossWeights)
    validation: ValidationSettings = field(default_factory=ValidationSettings)
    start: str | None = None
    keep_norms: bool = False
