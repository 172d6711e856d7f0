# make demo | make check | make test | make slow-tests | make notebook-tests | make long-tests |
# make lab | make docs | make fresh | make newest | make windows.
# All but the last three set up .venv first.
PYTHON ?= python$(shell cat .python-version)
VENV := .venv
PY := $(VENV)/bin/python
# numcodecs 0.15 does not compile as C23, the default from GCC 15 on.
# CFLAGS would replace the flags of Python, and numcodecs aborts without their -DNDEBUG.
export CPPFLAGS += -std=gnu17
INSTALL := $(PY) -m pip install --quiet --disable-pip-version-check -c constraints.txt
INSTALLED := $(VENV)/.installed
READY := $(VENV)/.ready
# Test processes: one for each processor, each of which takes about 1.5 GB.
PROCESSES := $(shell n=$$(getconf _NPROCESSORS_ONLN 2>/dev/null || echo 2); \
	echo $$((n < 2 ? 2 : n > 6 ? 6 : n)))
# More threads than cores take twice as long. numba would start its own, and give PyTorch as many.
ONE_THREAD := OMP_NUM_THREADS=1 NUMBA_NUM_THREADS=1
QUICK := not slow and not long
LONG_TUTORIALS := $(wildcard notebooks/06_* notebooks/11_* notebooks/12_*)

# Container images often forbid Python to keep what it compiled, and then each
# notebook and test process compiles HyperSpy and pyxem again, which takes several seconds.
unexport PYTHONDONTWRITEBYTECODE

# Both examples of the README, with a picture of each: make demo
# Only the micrographs, with all files of a job: make demo FIELD=1
# The user's own files: make demo LEFT=a.dm4 RIGHT=b.dm4 ANGLE=8
#                   or: make demo SCAN=scan.mib VACUUM=vacuum.mib ALPHA=60
# One simulated scan, with its match and Burgers vectors: make demo REFINE=1
# A small area from six images, with the fit of their contrast: make demo IMAGES=1
# The whole network from three simulated scans: make demo SERIES=1
DEMO := $(if $(LEFT),--left "$(LEFT)") $(if $(RIGHT),--right "$(RIGHT)") \
	$(if $(ANGLE),--angle "$(ANGLE)") $(if $(SCAN),--scan "$(SCAN)") \
	$(if $(VACUUM),--vacuum "$(VACUUM)") $(if $(ALPHA),--alpha "$(ALPHA)") \
	$(if $(SHAPE),--shape "$(SHAPE)") $(if $(PIXEL),--pixel "$(PIXEL)") \
	$(if $(DEFOCUS_SIGN),--defocus-sign "$(DEFOCUS_SIGN)") $(if $(METHOD),--method "$(METHOD)") \
	$(if $(REFINE),--crystal Ni) $(if $(IMAGES),--images) $(if $(SERIES),--series) \
	$(if $(FIELD),--field)

.PHONY: setup demo check test style types pages package-tests slow-tests slow-package-tests notebook-tests long-tests lab docs lint fresh newest windows clean

setup: $(READY)

# The package and what it requires: enough for the demo.
$(INSTALLED): pyproject.toml constraints.txt
	@echo "setting up $(VENV): some minutes, most of them to download PyTorch and to compile numcodecs"
	test -x $(PY) || $(PYTHON) -m venv $(VENV)
	@# Most modules are never imported: Python compiles the others when it needs them.
	$(INSTALL) --no-compile -e .
	touch $@

# Also the tools for tests, manual and notebooks.
$(READY): $(INSTALLED)
	$(INSTALL) --no-compile -e ".[tests,docs,lab]"
	@# Python compiles these libraries once here, and not in each test process. orix compiles three
	@# functions when first used; two processes that do so at once spoil its cache, and every later
	@# import crashes (numba issue 10128).
	$(PY) -W ignore -c "import hyperspy_stereo.signals.scan, torch, matplotlib.pyplot, ipywidgets; \
		from orix.quaternion import Rotation as R; from orix.vector import Vector3d as V; \
		~R.identity() * R.identity() * V.xvector()"
	touch $@

demo: $(INSTALLED)
ifeq ($(strip $(DEMO) $(DEVICE)),)
	@$(PY) -m hyperspy_stereo.command.readme_examples --out demo
else
	$(PY) -m hyperspy_stereo.command.demo --out demo $(or $(strip $(DEMO)),--field) $(if $(DEVICE),--device "$(DEVICE)")
endif

# Before each commit: the first test of every file stands for the others.
check: style types
	$(ONE_THREAD) $(PY) -m pytest -q -n $(PROCESSES) --no-loadscope-reorder \
		--quick -m "$(QUICK)" --ignore=tests/browser tests

# All tests that are quick, and one whole field; the types are checked side by side with them.
test: style
	$(MAKE) --no-print-directory --jobs=2 types package-tests

style: $(READY)
	$(PY) -m ruff check .
	$(PY) -m ruff format --check .
	$(VENV)/bin/lint-imports --no-cache --no-logo

types: $(READY)
	$(PY) -m mypy

pages: $(READY)
	$(PY) -m sphinx -q -E -W --keep-going -b html docs docs/_build/html
	$(PY) -m pytest -q tests/test_documentation.py

package-tests: $(READY)
	@# tests/conftest.py sets the order.
	$(ONE_THREAD) $(PY) -m pytest -n $(PROCESSES) --durations=15 --no-loadscope-reorder \
		-p no:nbmake --doctest-modules --ignore=tests/browser --ignore=tests/test_documentation.py \
		--ignore=tests/test_documented_commands.py --ignore=tests/test_solutions.py -m "$(QUICK)" \
		tests hyperspy_stereo

# The tests that are marked slow, such as whole jobs and the manual's code; and the manual's pages.
slow-tests: $(READY)
	$(MAKE) --no-print-directory --jobs=2 pages slow-package-tests

slow-package-tests: $(READY)
	$(ONE_THREAD) $(PY) -m pytest -n $(PROCESSES) --durations=15 --no-loadscope-reorder \
		-p no:nbmake --ignore=tests/browser -m "slow and not long" tests

# The widgets in a browser, the manual's commands, and the quicker tutorials.
# make fresh runs 07, and test_solutions.py runs 02 and 03, with the code of their solutions.
notebook-tests: $(READY)
	$(ONE_THREAD) $(PY) -m pytest -n $(PROCESSES) --durations=5 --no-loadscope-reorder --nbmake \
		--nbmake-timeout=600 --ignore=tests/browser/test_tutorial.py \
		--ignore-glob='notebooks/0[237]_*' $(addprefix --ignore=,$(LONG_TUTORIALS)) -m "not long" \
		tests/browser tests/test_documented_commands.py tests/test_solutions.py notebooks

# Before a release: whole jobs under further conditions, and the longest tutorials.
long-tests: $(READY)
	$(ONE_THREAD) $(PY) -m pytest -n $(PROCESSES) --durations=15 --no-loadscope-reorder \
		-p no:nbmake -m long tests
	$(ONE_THREAD) $(PY) -m pytest -n $(PROCESSES) --nbmake --nbmake-timeout=600 $(LONG_TUTORIALS)

lab: $(READY)
	@# With this PATH, a notebook finds the command hyperspy-stereo. The tutorials link to docs/.
	PATH="$(CURDIR)/$(VENV)/bin:$$PATH" \
		$(VENV)/bin/jupyter lab --notebook-dir=. notebooks/00_start_here.ipynb \
		$(if $(filter 0,$(shell id -u)),--allow-root)

docs: $(READY)
	@# The notebooks are run, for their live views; that takes some minutes.
	$(PY) -m sphinx -E -W --keep-going -D nb_execution_mode=force -b html docs docs/_build/html

lint: $(READY)
	$(PY) -m ruff check --fix .
	$(PY) -m ruff format .

# What pip install gives a user, checked in a new environment and a browser.
fresh:
	PYTHON=$(PYTHON) .ci/fresh

# The wheel with the newest libraries; it fails if the package calls what they deprecate.
newest:
	.ci/newest

# The demos and the tests of files and commands, with Python for Windows under Wine.
windows:
	PYTHON=$(PYTHON) .ci/windows

clean:
	rm -rf $(VENV) demo docs/_build docs/api build dist *.egg-info
