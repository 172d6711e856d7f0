"""Modules and names of earlier versions go on working: a table, and the import hook that reads
it."""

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
    "detection": "lines",
    "detection.calibration": "lines.detector_weights",
    "detection.network": "lines.network_detector",
    "detection.normalise": "lines.network_detector",
    "detection.particles": "particles",
    "detection.particles.ground": "particles.ground",
    "detection.particles.population": "particles.scale",
    "detection.particles.split": "particles.search",
    "detection.straight": "lines.boundaries",
    "detection.trust": "lines.trust",
    "detection.unet": "lines.unet",
    "detection.weights": "lines.detector_weights",
    "geometry.incidence": "geometry.views",
    "geometry.parallax": "geometry.views",
    "geometry.triangulation": "geometry.views",
    "matching": "lines",
    "matching.descriptor": "lines.appearance",
    "matching.joint_fit": "lines.fit",
    "matching.particles": "particles",
    "matching.particles.assignment": "particles.matching",
    "matching.particles.calibrate": "particles.matching",
    "matching.particles.depths": "particles.matching",
    "matching.particles.hypotheses": "particles.matching",
    "matching.scm": "lines",
    "matching.scm.match": "lines.published_matcher",
    "matching.scm.network": "lines.published_network",
    "matching.scm.refine": "lines.published_matcher",
    "results": "lines",
    "results.ParticleCloud": "particles.ParticleCloud",
    "results.RadialDistribution": "particles.RadialDistribution",
    "results.TopologyScore": "topology.TopologyScore",
    "results.burgers_candidates": "crystal.candidates",
    "results.crystal_lines": "crystal.lines",
    "results.depth_blur": "particles.depth_uncertainty",
    "results.depth_inverse": "particles.depth_uncertainty",
    "results.first_peak": "particles.first_peak",
    "results.joined": "lines.combining",
    "results.line_evidence": "crystal.evidence",
    "results.measuring": "lines.measuring",
    "results.pair_counts": "particles.pair_counts",
    "results.particle_statistics": "particles.statistics",
    "results.radial_distribution": "particles.radial_distribution",
    "results.refined": "lines.fit.refined_network",
    "results.selection": "lines.selection",
    "results.stereo_angle_effect": "particles.stereo_angle",
    "results.threading_foil": "lines.threading_foil",
    "simulation.burgers_evidence": "crystal.evidence",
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
    "viewer.detector_pair": "widgets.detector_pair",
    "viewer.face_pictures": "plotting.network_scene",
    "viewer.k3d_view": "plotting.k3d_view",
    "viewer.matched_figure": "widgets.matched_figure",
    "viewer.network_plots": "plotting.network_charts",
    "viewer.network_scene": "plotting.network_scene",
    "viewer.plot_specimen": "widgets.plot_specimen",
    "viewer.view3d": "widgets.view3d",
    "views": "scan",
    "detection.line_width": "lines.line_width",
    "detection.particles.profile": "particles.profile",
    "detection.resampling": "image.tiles",
    "detection.ridge": "lines.ridge_detector",
    "detection.tiling": "image.tiles",
    "loading": "signals.loading",
    "files.loading": "signals.loading",
    "matching.joint_fit.curve_basis": "legacy.spline_curves",
    "matching.joint_fit.fitted_curves": "lines.fit.curves",
    "matching.joint_fit.layout": "legacy.spline_curves",
    "training.checkpoint": "training.engine",
    "viewer.colours": "plotting.style",
    "viewer.turntable": "plotting.turntable",
    "views.alignment": "registration.pair",
    "views.burnt_in": "image.burnt_in",
    "views.disc": "scan.disc",
    "views.line_correlation": "registration.by_lines",
    "views.Alignment": "registration.Alignment",
    "views.align_tilted": "registration.align_tilted",
    "views.mib": "files.merlin",
    "views.misplaced": "registration.misplaced",
    "views.seam_cross": "files.seam_cross",
}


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
            folder, _, last = MOVED.get(f"{old}.{name}", f"{MOVED[old]}.{name}").rpartition(".")
            return getattr(importlib.import_module(PACKAGE + folder), last)

        vars(module)["__getattr__"] = look_up


# First, as empty folders of an older checkout would be found instead.
sys.meta_path.insert(0, MovedModules())
