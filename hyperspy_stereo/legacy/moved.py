"""Modules of earlier versions go on working: a table, and the import hook that reads it."""

from __future__ import annotations

import importlib
import importlib.util
import sys
from importlib.abc import Loader, MetaPathFinder
from importlib.machinery import ModuleSpec
from types import ModuleType
from typing import Any

PACKAGE = "hyperspy_stereo."
# Old place -> new place, of modules and of names whose folder was split.
MOVED = {
    "columns.network_finder": "columns.neural_finder",
    "columns.network_input": "columns.neural_input",
    "crystal.candidates": "crystallography.candidates",
    "crystal.evidence": "crystallography.evidence",
    "crystal.lines": "crystallography.lines",
    "crystal.reflections": "series.pairs.result",
    "crystallography.reflections": "series",
    "crystallography.reflections.matching": "engines.joint_fit.matching",
    "crystallography.reflections.registration": "engines.joint_fit.registration",
    "crystallography.reflections.result": "series.pairs.result",
    "detection": "lines",
    "detection.calibration": "lines.detection.detector_weights",
    "detection.line_width": "lines.detection.line_width",
    "detection.network": "lines.detection.neural_detector",
    "detection.normalise": "lines.detection.neural_detector",
    "detection.particles": "particles",
    "detection.particles.ground": "particles.detection.ground",
    "detection.particles.population": "particles.detection.scale",
    "detection.particles.profile": "particles.profile",
    "detection.particles.split": "particles.detection.search",
    "detection.resampling": "image.tiles",
    "detection.ridge": "image.ridge_detector",
    "detection.straight": "image.boundaries",
    "detection.tiling": "image.tiles",
    "detection.trust": "lines.detection.trust",
    "detection.unet": "neural.unet",
    "detection.weights": "lines.detection.detector_weights",
    "files.loading": "signals.loading",
    "files.sheets": "series.reading.sheets",
    "files.sheets.notes_table": "series.reading.sheets.notes_table",
    "geometry.incidence": "geometry.views",
    "geometry.parallax": "geometry.views",
    "geometry.triangulation": "geometry.views",
    "lines.appearance": "engines.matching.appearance",
    "lines.boundaries": "image.boundaries",
    "lines.combining": "engines.matching.combining",
    "lines.confidence": "engines.matching.confidence",
    "lines.detector_weights": "lines.detection.detector_weights",
    "lines.disparity": "engines.matching.disparity",
    "lines.fit.curves": "legacy.curve_fit",
    "lines.formats": "crystallography.formats",
    "lines.formats.lattice": "crystallography.formats.lattice",
    "lines.formats.ovito": "crystallography.formats.ovito",
    "lines.formats.paradis": "crystallography.formats.paradis",
    "lines.joining": "engines.matching.joining",
    "lines.light_field": "engines.light_field",
    "lines.light_field.field_map": "lines.record.field_map",
    "lines.line_width": "lines.detection.line_width",
    "lines.linking": "tracking.lines",
    "lines.matching.binning": "lines.binning",
    "lines.matching.tracing": "lines.tracing",
    "lines.network": "signals.results.network",
    "lines.network.drawn_along": "lines.line_set.drawn_along",
    "lines.network_detector": "lines.detection.neural_detector",
    "lines.points": "geometry.points",
    "lines.published_matcher": "legacy.scm_matcher",
    "lines.published_network": "legacy.scm_net",
    "lines.ridge_detector": "image.ridge_detector",
    "lines.ridge_detector.despike": "image.bad_pixels.despike",
    "lines.shared_lines": "engines.matching.shared_lines",
    "lines.source_images": "lines.record.source_images",
    "lines.structure": "crystallography.structure",
    "lines.structure.boundary_fit": "crystallography.structure.boundary_fit",
    "lines.structure.graph": "crystallography.structure.graph",
    "lines.structure.nodes": "crystallography.structure.nodes",
    "lines.structure.planes": "crystallography.structure.planes",
    "lines.structure.shapes": "crystallography.structure.shapes",
    "lines.subpixel": "engines.matching.subpixel",
    "lines.trust": "lines.detection.trust",
    "lines.unet": "neural.unet",
    "loading": "signals.loading",
    "matching": "lines",
    "matching.descriptor": "engines.matching.appearance",
    "matching.joint_fit": "lines.fit",
    "matching.joint_fit.curve_basis": "legacy.spline_curves",
    "matching.joint_fit.fitted_curves": "legacy.curve_fit",
    "matching.joint_fit.layout": "legacy.spline_curves",
    "matching.particles": "particles",
    "matching.particles.assignment": "particles.matching",
    "matching.particles.calibrate": "particles.matching",
    "matching.particles.depths": "particles.matching",
    "matching.particles.hypotheses": "particles.matching",
    "matching.scm": "lines",
    "matching.scm.match": "legacy.scm_matcher",
    "matching.scm.network": "legacy.scm_net",
    "matching.scm.refine": "legacy.scm_matcher",
    "particles.classical": "particles.detection.classical",
    "particles.depth_uncertainty": "particles.distribution.depth_uncertainty",
    "particles.first_peak": "particles.distribution.first_peak",
    "particles.ground": "particles.detection.ground",
    "particles.linking": "tracking.particles",
    "particles.outlines": "particles.detection.outlines",
    "particles.pair_counts": "particles.distribution.pair_counts",
    "particles.radial_distribution": "particles.distribution.radial_distribution",
    "particles.scale": "particles.detection.scale",
    "particles.search": "particles.detection.search",
    "particles.stereo_angle": "particles.distribution.stereo_angle",
    "plotting.annotated.section": "widgets.inspector.section",
    "plotting.ipyvolume_view": "plotting.renderers.ipyvolume_view",
    "plotting.k3d_view": "plotting.renderers.k3d_view",
    "plotting.matplotlib_view": "plotting.renderers.matplotlib_view",
    "plotting.meshes": "plotting.renderers.meshes",
    "plotting.page": "plotting.renderers.page",
    "registration.series": "registration.tilt_series",
    "results": "lines",
    "results.ParticleCloud": "particles.ParticleCloud",
    "results.RadialDistribution": "particles.RadialDistribution",
    "results.TopologyScore": "topology.TopologyScore",
    "results.burgers_candidates": "crystallography.candidates",
    "results.crystal_lines": "crystallography.lines",
    "results.depth_blur": "particles.distribution.depth_uncertainty",
    "results.depth_inverse": "particles.distribution.depth_uncertainty",
    "results.first_peak": "particles.distribution.first_peak",
    "results.joined": "engines.matching.combining",
    "results.line_evidence": "crystallography.evidence",
    "results.measuring": "lines.measuring",
    "results.pair_counts": "particles.distribution.pair_counts",
    "results.particle_statistics": "particles.statistics",
    "results.radial_distribution": "particles.distribution.radial_distribution",
    "results.refined": "lines.fit.refined_network",
    "results.selection": "lines.selection",
    "results.stereo_angle_effect": "particles.distribution.stereo_angle",
    "results.threading_foil": "lines.threading_foil",
    "series.planning": "engines.joint_fit.planning",
    "signals.denoising": "signals.steps.denoising",
    "signals.detecting": "signals.steps.detecting",
    "signals.projecting": "signals.steps.projecting",
    "signals.segments": "signals.steps.segments",
    "signals.series": "series",
    "signals.series.images": "series.micrographs",
    "signals.series.indexed_patterns": "series.reading.indexed_patterns",
    "signals.stacking": "signals.steps.stacking",
    "simulation.burgers_evidence": "crystallography.evidence",
    "simulation.contrast.convergence": "simulation.contrast.columns",
    "simulation.crystals": "crystal",
    "simulation.crystals.burgers": "crystal.burgers",
    "simulation.crystals.extinction": "crystal.extinction",
    "simulation.crystals.orientation": "crystal.orientation",
    "simulation.crystals.own": "crystal.own",
    "simulation.crystals.structure": "crystal.structure",
    "simulation.digital_micrograph": "simulation.files",
    "simulation.imaging.tilt_views": "simulation.imaging.stereo_views",
    "simulation.merlin": "simulation.files",
    "tomography.ridges": "geometry.volume_ridges",
    "tomography.volume": "geometry.volume",
    "tracking.series": "tracking.time_series",
    "training.checkpoint": "training.engine",
    "training.matcher.export": "training.export",
    "training.recipe.pairs": "training.recipe.augment",
    "training.recipe.visibility": "training.recipe.augment",
    "training.scm.config": "training.scm.train",
    "training.scm.export": "training.export",
    "training.seeds": "training.config",
    "viewer": "plotting",
    "viewer.ContrastCase": "widgets.ContrastCase",
    "viewer.ContrastExplorer": "widgets.ContrastExplorer",
    "viewer.DetectorPair": "widgets.DetectorPair",
    "viewer.Knobs": "widgets.Knobs",
    "viewer.ReconstructionPanel": "widgets.ReconstructionPanel",
    "viewer.ReconstructionSteps": "widgets.ReconstructionSteps",
    "viewer.StereoExplorer": "widgets.StereoExplorer",
    "viewer.colours": "plotting.style",
    "viewer.detector_pair": "widgets.detector_pair",
    "viewer.face_pictures": "plotting.network_scene",
    "viewer.k3d_view": "plotting.renderers.k3d_view",
    "viewer.matched_figure": "widgets.matched_figure",
    "viewer.network_plots": "plotting.network_charts",
    "viewer.network_scene": "plotting.network_scene",
    "viewer.plot_specimen": "widgets.plot_specimen",
    "viewer.turntable": "plotting.turntable",
    "viewer.view3d": "widgets.view3d",
    "views": "scan",
    "views.Alignment": "registration.Alignment",
    "views.align_tilted": "registration.align_tilted",
    "views.alignment": "registration.pair",
    "views.burnt_in": "image.burnt_in",
    "views.disc": "scan.disc",
    "views.line_correlation": "registration.by_lines",
    "views.mib": "files.merlin",
    "views.misplaced": "registration.misplaced",
    "views.seam_cross": "files.seam_cross",
    "weights.loading": "neural.weights",
    "weights.loading.working_precision": "neural.device.working_precision",
}

# Old place -> new place, of modules and folders that have moved with all that is in them.
RELOCATED = {
    "cluster": "runtime.cluster",
    "code_pages": "runtime.code_pages",
    "compiled": "runtime.compiled",
    "crystallography.structure.topology_score": "signals.results.topology_score",
    "doubts": "records.doubts",
    "joint_fit": "engines.joint_fit",
    "kernel_cache": "runtime.kernel_cache",
    "lazy": "runtime.lazy",
    "light_field": "engines.light_field",
    "lines.boundary_lines": "engines.matching.boundary_lines",
    "lines.matching": "engines.matching",
    "lines.projected": "signals.results.projected",
    "lines.reconstruction": "engines.matching.reconstruction",
    "multiview": "engines.multiview",
    "particles.cloud": "signals.results.cloud",
    "progress": "runtime.progress",
    "provenance": "records.provenance",
    "refinement": "engines.refinement",
    "summaries": "records.summaries",
    "threads": "runtime.threads",
    "tomography": "engines.tomography",
    "topology.result": "signals.results.topology",
    "warning_classes": "records.warning_classes",
    "widgets.edit_file": "widgets.editing.edit_file",
    "widgets.editor_canvas": "widgets.editing.editor_canvas",
}


class RelocatedModules(MetaPathFinder, Loader):
    """Finds modules by their old name, and hands out the very modules of their new place."""

    def find_spec(self, fullname: str, path: Any, target: Any = None) -> ModuleSpec | None:
        if not fullname.startswith(PACKAGE):
            return None
        name = fullname.removeprefix(PACKAGE)
        old = next((each for each in RELOCATED if f"{name}.".startswith(f"{each}.")), None)
        if old is None:
            return None
        new = PACKAGE + RELOCATED[old] + name.removeprefix(old)
        if importlib.util.find_spec(new) is None:
            return None
        return ModuleSpec(fullname, self, loader_state=new)

    def exec_module(self, module: ModuleType) -> None:
        assert module.__spec__ is not None
        sys.modules[module.__name__] = importlib.import_module(module.__spec__.loader_state)


class MovedModules(MetaPathFinder, Loader):
    """Finds modules by their old name; what is asked of them comes from the new ones."""

    def find_spec(self, fullname: str, path: Any, target: Any = None) -> ModuleSpec | None:
        if not fullname.startswith(PACKAGE):
            return None
        new = MOVED.get(fullname.removeprefix(PACKAGE))
        if new is None or importlib.util.find_spec(PACKAGE + new) is None:
            return None
        return ModuleSpec(fullname, self, is_package=True)

    def exec_module(self, module: ModuleType) -> None:
        old = module.__name__.removeprefix(PACKAGE)

        def look_up(name: str) -> Any:
            if name == "__all__":  # for ``import *``
                names = dir(importlib.import_module(PACKAGE + MOVED[old]))
                return [each for each in names if not each.startswith("_")]
            folder, _, last = MOVED.get(f"{old}.{name}", f"{MOVED[old]}.{name}").rpartition(".")
            return getattr(importlib.import_module(PACKAGE + folder), last)

        vars(module)["__getattr__"] = look_up


# First, as empty folders of an older checkout would be found instead.
sys.meta_path[:0] = [MovedModules(), RelocatedModules()]
