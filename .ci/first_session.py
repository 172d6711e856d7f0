"""What a first session needs: a scan from a file, lines and particles in space, pictures, files.

Run in an empty folder by the Python of the environment in question.
"""

from pathlib import Path

import hyperspy.api as hs
import matplotlib
import numpy as np
from PIL import Image

import hyperspy_stereo
from hyperspy_stereo import DislocationNetwork, ParticleCloud, StereoPair
from hyperspy_stereo.crystal.frame import CrystalFrame
from hyperspy_stereo.crystal.orientation import FoilOrientation
from hyperspy_stereo.simulation import crystal, crystal_from_lattice, simulate_scan
from hyperspy_stereo.simulation.files import write_mib
from hyperspy_stereo.simulation.particles import particle_views, segment_incidence
from hyperspy_stereo.topology.weights import save_weights, shipped_weights

matplotlib.use("agg")
hs.preferences.General.show_progressbar = False
assert "site-packages" in hyperspy_stereo.__file__, hyperspy_stereo.__file__

# From a scan to lines.
truth = simulate_scan((72, 96), (48, 48), seed=3, n_lines=6)
write_mib("scan.mib", truth.stack, scan=(72, 96))
scan = hyperspy_stereo.load("scan.mib")
assert scan._lazy and scan.axes_manager.navigation_shape == (96, 72), scan
for axis in scan.axes_manager.navigation_axes:
    axis.scale, axis.units = truth.pixel_size, "nm"
scan.calibrate_disc(60, vacuum=truth.vacuum).calibrate_rotation(defocus_sign=1)
found = scan.metadata.Stereo.scan_rotation
assert abs(found - truth.scan_rotation) < 10, found
pair = scan.virtual_stereo()
pair.compute()
pair.plot_anaglyph()
for ending in ("hspy", "zspy", "nxs"):
    pair.save(f"pair.{ending}")
    assert np.array_equal(hyperspy_stereo.load(f"pair.{ending}", lazy=False).data, pair.data)
lines = pair.detect_dislocations().reconstruct()  # the weights came along
assert lines.units == "nm" and len(lines.points) > 50, lines
traced = scan.reconstruct()
assert traced.n_lines >= 3  # and those of the light field
for ending in ("csv", "npz", "vtp"):
    saved = DislocationNetwork.load(traced.save(f"lines.{ending}"))
    assert np.allclose(saved.points, traced.points, atol=1e-3), ending
assert "scan.mib" in traced.report("report.html").read_text("utf-8")

# Particles.
rng = np.random.default_rng(1)
places = np.column_stack([rng.uniform(10, 90, (20, 2)), rng.uniform(-30, 30, 20)])
images = particle_views(places, 2.4, segment_incidence(3.0), (256, 256), noise=0.15).images
segments = StereoPair.from_segments(list(images), 3.0, [45, 135, 225, 315], 0.4, "nm")
cloud = segments.detect_particles().reconstruct()
assert abs(len(cloud.points) - 20) <= 2, cloud
for ending in ("csv", "vtp", "xyz"):
    assert len(ParticleCloud.load(cloud.save(f"particles.{ending}"))) == len(cloud), ending
assert hyperspy_stereo.load(cloud.radial_distribution().save("g.csv")).r.size
cloud.report("particles.html")

# Directions in the crystal, and a file that needs a decoder.
foil = FoilOrientation("TiAl", zone_axis=(1, 1, 0), g=(0, 0, 2), azimuth=90)
lines.in_crystal(foil).plot_stereogram()
Image.fromarray(np.zeros((64, 64), "u1")).save("packed.tif", compression="tiff_lzw")
assert hyperspy_stereo.load("packed.tif", lazy=False).data.shape == (64, 64)

# Crystals from files that name their space group or list its operations, and from a lattice.
rows = ["data_crystal", *(f"_cell_length_{edge} 5.43" for edge in "abc")]
rows += [f"_cell_angle_{angle} 90" for angle in ("alpha", "beta", "gamma")]
rows += ["loop_ _atom_site_label", *(f"_atom_site_fract_{axis}" for axis in "xyz"), "Si 0 0 0"]
for number, symmetry in {
    227: "_space_group_name_H-M_alt 'F d -3 m :1'",
    221: "loop_ _space_group_symop_operation_xyz x,y,z",
    2: "loop_ _space_group_symop_operation_xyz x,y,z -x,-y,-z",
}.items():
    Path(f"{number}.cif").write_text("\n".join([*rows, symmetry]), "utf-8")
    assert crystal(f"{number}.cif").space_group == number, symmetry
assert crystal_from_lattice((0.295, 0.295, 0.468, 90, 90, 120), "P63/mmc").space_group == 194

# The files of simulation programs, and the weights of a score.
nickel = FoilOrientation("Ni", zone_axis=(0, 0, 1), g=(2, 0, 0))
screw = DislocationNetwork(
    np.outer(np.arange(40.0), nickel.matrix @ [1, 1, 0]), [0] * 40, units="nm"
)
screw.crystal_frame = CrystalFrame.of_foil(nickel)
screw.burgers = np.tile([0.5, 0.5, 0.0], (40, 1))
for ending in ("ca", "data"):
    length = hyperspy_stereo.load(screw.save(f"screw.{ending}")).total_length
    assert abs(length / screw.total_length - 1) < 0.01, (ending, length)
hyperspy_stereo.load(save_weights(shipped_weights(), "weights.json"))

# What a notebook shows.
for view in (lines.plot(), cloud.plot(), scan.interactive_stereo()):
    shown = view._repr_mimebundle_()
    shown = shown[0] if isinstance(shown, tuple) else shown
    assert {"application/vnd.jupyter.widget-view+json", "image/png"} <= set(shown), set(shown)
view = lines.plot()
view.save_html("lines.html")
view.save_png("lines.png", "matplotlib")
view.save_turntable("lines.gif", n_frames=2, size=(200, 150), show_progressbar=False)
