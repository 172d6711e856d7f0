import hyperspy_stereo.plotting.report.agreement

from .lines import plot_overlay as plot_overlay
from .scans import plot_scans as plot_scans

plot_agreement = hyperspy_stereo.plotting.report.agreement.plot_agreement
