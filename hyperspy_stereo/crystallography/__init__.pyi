import hyperspy_stereo.lines.topology_score

from .evidence_table.classes import tabulate_classes as tabulate_classes
from .evidence_table.table import tabulate_evidence as tabulate_evidence
from .formats.files import export_network as export_network
from .formats.files import import_network as import_network
from .lines import crystal_lines as crystal_lines
from .metallurgy.slip import slip_table as slip_table
from .metallurgy.tables import dislocation_table as dislocation_table
from .metallurgy.tables import junction_table as junction_table
from .structure.faults import tabulate_faults as tabulate_faults
from .structure.graph import network_graph as network_graph
from .structure.planes import plane_table as plane_table
from .structure.shapes import line_table as line_table
from .structure.tables import contrast_table as contrast_table
from .structure.tables import open_places as open_places

score_topology = hyperspy_stereo.lines.topology_score.score_topology
