import hyperspy_stereo.plotting.evidence.figure
import hyperspy_stereo.plotting.metallurgy.character
import hyperspy_stereo.plotting.metallurgy.loop_sizes
import hyperspy_stereo.plotting.metallurgy.projection
import hyperspy_stereo.plotting.metallurgy.stereogram
import hyperspy_stereo.plotting.report.agreement

from .lines import plot_overlay as plot_overlay
from .scans import plot_scans as plot_scans
from .thumbnails import draw_lines as draw_lines

plot_agreement = hyperspy_stereo.plotting.report.agreement.plot_agreement
plot_along = hyperspy_stereo.plotting.metallurgy.projection.plot_along
plot_character = hyperspy_stereo.plotting.metallurgy.character.plot_character
plot_evidence = hyperspy_stereo.plotting.evidence.figure.plot_evidence
plot_loops = hyperspy_stereo.plotting.metallurgy.loop_sizes.plot_loops
plot_stereogram = hyperspy_stereo.plotting.metallurgy.stereogram.plot_stereogram
