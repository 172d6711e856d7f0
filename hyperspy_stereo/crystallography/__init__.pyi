from .formats.files import export_network as export_network
from .formats.files import import_network as import_network
from .lines import crystal_lines as crystal_lines
from .reflections.result import combine_reflections as combine_reflections
from .structure.graph import network_graph as network_graph
from .structure.planes import plane_table as plane_table
from .structure.shapes import line_table as line_table
