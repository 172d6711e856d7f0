from .lines import plot_overlay as plot_overlay
from .scans import plot_scans as plot_scans
