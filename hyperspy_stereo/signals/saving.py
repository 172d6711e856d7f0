"""What all signals of this package share: a failed ``save()`` leaves the old file as it was."""

from __future__ import annotations

import os
from pathlib import Path
from typing import Any

from rsciio.utils.path import overwrite as asks_to_overwrite

from hyperspy_stereo.files import nexus
from hyperspy_stereo.files.writing import replacing


class SafeSaving:
    """Stands before HyperSpy's class among the bases of a signal."""

    tmp_parameters: Any
    _signal_type: str

    def save(
        self, filename: Any = None, overwrite: bool | None = None, *args: Any, **options: Any
    ) -> None:
        """Save as HyperSpy does, but replace an existing file only when the new one is whole.

        Parameters
        ----------
        filename : str or Path, optional
            Its suffix gives the format: ``.hspy`` (the default), ``.zspy``, ``.nxs``, ...
        overwrite : bool, optional
            Whether to replace an existing file. By default HyperSpy asks.
        *args, **options
            As for ``hyperspy.api.signals.BaseSignal.save``.
        """
        save = super().save  # type: ignore[misc]  # HyperSpy's
        path = self._own_target(filename, args, options)
        if path is None or overwrite not in (None, True, False):
            save(filename, overwrite, *args, **options)
            return
        if path.exists() and not (asks_to_overwrite(path) if overwrite is None else overwrite):
            return
        path.parent.mkdir(parents=True, exist_ok=True)
        before = self.tmp_parameters.as_dictionary()
        try:
            with replacing(path) as temporary:
                if path.suffix.lower() == nexus.SUFFIX:
                    nexus.write_nexus(temporary, self, **options)
                else:
                    save(temporary, True, **options)
        except BaseException:
            self.tmp_parameters = type(self.tmp_parameters)(before)
            raise
        saved = {"folder": path.resolve().parent, "filename": path.stem, "extension": path.suffix}
        self.tmp_parameters.add_dictionary(saved)

    def _own_target(self, filename: Any, args: tuple, options: dict[str, Any]) -> Path | None:
        """Return the file to be replaced; None for stores, and for files changed in place."""
        in_place = options.get("write_dataset") is False or options.get("close_file") is False
        if in_place or args or options.get("extension"):
            return None
        has_format = options.get("file_format") is not None
        known = self.tmp_parameters
        if filename is None and not has_format and known.has_item("extension"):
            return Path(known.folder) / f"{known.filename}.{known.extension.lstrip('.')}"
        if not isinstance(filename, str | os.PathLike):
            return None
        path = Path(filename)
        if path.suffix:
            return None if path.is_dir() and path.suffix != ".zspy" else path
        return None if path.is_dir() or has_format else path.with_suffix(".hspy")
