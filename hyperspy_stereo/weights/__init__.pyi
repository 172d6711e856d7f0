from .weight_files import load_weights as load_weights
from .weight_files import read_info as read_info
from .weight_files import restore as restore
from .weight_files import save_weights as save_weights
from .weight_files import shipped as shipped
