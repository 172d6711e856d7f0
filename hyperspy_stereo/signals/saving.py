"""What all signals of this package share: ``save()`` destroys neither a file nor their source."""

from __future__ import annotations

import os
from pathlib import Path
from typing import Any

import hyperspy.api as hs
from rsciio.utils.path import overwrite as asks_to_overwrite

from hyperspy_stereo.files import hdf5, hdf5_scan, kinds, nexus
from hyperspy_stereo.files.companions import data_files
from hyperspy_stereo.files.lazy_sources import files_read_by_name, is_as_stored
from hyperspy_stereo.files.own_file import OwnFile
from hyperspy_stereo.files.writing import replacing
from hyperspy_stereo.runtime.provenance import sources_of

SCAN_FILE = kinds.FileKind("a scan", kinds.contains_scan)


class SafeSaving:
    """Stands before HyperSpy's class among the bases of a signal."""

    data: Any
    metadata: Any
    original_metadata: Any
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

        Raises
        ------
        ValueError
            If images would replace a scan, or changed lazy data the file that they are read from.
        """
        save = super().save  # type: ignore[misc]  # HyperSpy's
        path = self._target(filename, options)
        writes_data = options.get("write_dataset") is not False
        if path is not None and overwrite is not False and writes_data:
            self._check_target(path)
        in_place = not writes_data or options.get("close_file") is False
        is_named = filename is None or isinstance(filename, str | os.PathLike)
        is_plain = is_named and not (in_place or args or options.get("extension"))
        if path is None or not is_plain or overwrite not in (None, True, False):
            save(filename, overwrite, *args, **options)
            return
        if path.exists() and not (asks_to_overwrite(path) if overwrite is None else overwrite):
            return
        path.parent.mkdir(parents=True, exist_ok=True)
        before = self.tmp_parameters.as_dictionary()
        is_own_store = path.resolve() in files_read_by_name(self.data)
        own_file = OwnFile(self, path)
        try:
            with replacing(path, release=own_file.close) as temporary:
                if path.suffix.lower() == nexus.SUFFIX:
                    nexus.write_nexus(temporary, self, **options)
                else:
                    save(temporary, True, **options)
        except BaseException:
            self.tmp_parameters = type(self.tmp_parameters)(before)
            own_file.reopen()
            raise
        saved = {"folder": path.resolve().parent, "filename": path.stem, "extension": path.suffix}
        self.tmp_parameters.add_dictionary(saved)
        if is_own_store:  # its arrays may now have other chunks, or lie under another title
            stored = hs.load(path, lazy=True)
            self.data = stored.data
            self.metadata.add_dictionary(stored.metadata.as_dictionary())
            self.original_metadata.add_dictionary(stored.original_metadata.as_dictionary())
        elif own_file.closed_datasets:
            from hyperspy_stereo.signals.loading import load

            self.data = load(path, lazy=True).data

    def _target(self, filename: Any, options: dict[str, Any]) -> Path | None:
        """Return the file that HyperSpy would write; None where its format decides the name."""
        has_format = options.get("file_format") is not None
        known = self.tmp_parameters
        own_name = None
        if known.has_item("extension") and not has_format:
            own_name = f"{known.filename}.{known.extension.lstrip('.')}"
        if filename is None and own_name is not None:
            filename = Path(known.folder) / own_name
        if not isinstance(filename, str | os.PathLike):
            filename = getattr(filename, "path", None)  # of a zarr store
        if not filename:
            return None
        path = Path(filename)
        if path.is_dir() and path.suffix != ".zspy":
            if own_name is None:
                return None
            path = path / own_name
        if extension := options.get("extension"):
            return path.with_suffix(f".{extension.lstrip('.')}")
        if path.suffix:
            return path
        return None if has_format else path.with_suffix(".hspy")

    def _check_target(self, path: Path) -> None:
        """Refuse what no ``overwrite=True`` can have meant."""
        companions = data_files(path) if path.suffix.lower() == ".rpl" else []
        for companion in companions:
            if companion.exists() and not path.exists():
                raise ValueError(
                    f"The data of {path.name} would replace {companion}: give another name."
                )
        if not path.exists():
            return
        if path.is_dir() and any(path.iterdir()) and not (path / ".zgroup").exists():
            raise ValueError(f"{path} is a folder of other files: give another name.")
        is_source = path.name in sources_of(self) and path.suffix.lower() in hdf5.SUFFIXES
        if is_source and hdf5_scan.stated_format(path) is None:
            raise ValueError(
                f"{path} is the recording of another program that this signal comes from, and is "
                "not replaced: give another name."
            )
        is_hyperspy_file = path.suffix.lower() in (".hspy", ".zspy")
        is_scan = self._signal_type in kinds.SCAN_SIGNAL_TYPES and self.data.ndim >= 4
        if is_hyperspy_file and not is_scan and SCAN_FILE.is_in(path):
            raise ValueError(
                f"{path} contains a scan, which this {type(self).__name__} would replace: give "
                "another name, or delete that file."
            )
        written = {file.resolve() for file in (path, *companions)}
        if written & files_read_by_name(self.data) and not is_as_stored(self.data):
            raise ValueError(
                f"This lazy signal reads from {path}, and so does any other that was made from "
                "that file: they would take the saved data for their source. Save it under "
                "another name, or call compute() first."
            )
