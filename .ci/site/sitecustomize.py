"""Read by each Python that .ci/run starts: notebooks, Sphinx, pip, and the programs of tests."""

import gc

# Imports make millions of objects that stay, and Python would search them for garbage after every
# 700 new ones.
gc.set_threshold(20_000)
