name: Tests

on:
  push:
    branches: [main]
  pull_request:
  workflow_dispatch:

permissions:
  contents: read

concurrency:
  group: ${{ github.workflow }}-${{ github.ref }}
  cancel-in-progress: true

env:
  UV_SYSTEM_PYTHON: "1"
  UV_TORCH_BACKEND: cpu
  OMP_NUM_THREADS: "1"
  NUMBA_NUM_THREADS: "1"

jobs:
  style:
    name: Style, imports and types
    runs-on: ubuntu-latest
    timeout-minutes: 20
    steps:
      - uses: actions/checkout@v5
        with:
          persist-credentials: false
      - uses: actions/setup-python@v6
        with:
          python-version-file: .python-version
      - run: python -m pip install -c constraints.txt uv
      - run: uv pip install -c constraints.txt -e ".[tests,docs,lab]"
      - run: ruff check .
      - run: ruff format --check .
      - run: lint-imports
      - run: mypy

  test:
    name: ${{ matrix.os }}, ${{ matrix.resolution }} dependencies
    runs-on: ${{ matrix.os }}
    timeout-minutes: 120
    strategy:
      fail-fast: false
      matrix:
        include:
          - { os: ubuntu-latest, resolution: pinned }
          - { os: windows-latest, resolution: pinned }
          - { os: macos-latest, resolution: pinned }
          - { os: ubuntu-latest, resolution: newest }
    defaults:
      run:
        shell: bash
    steps:
      - uses: actions/checkout@v5
        with:
          persist-credentials: false
      - uses: actions/setup-python@v6
        with:
          python-version-file: .python-version
      - run: python -m pip install -c constraints.txt uv
      - name: Install the pinned versions
        if: matrix.resolution == 'pinned'
        run: uv pip install -c constraints.txt -e ".[tests]"
      - name: Install the newest versions
        if: matrix.resolution == 'newest'
        run: uv pip install .
      # It also lets orix compile its functions, which two test processes must not do at once.
      - name: Run the demos
        run: |
          hyperspy-stereo demo --field
          hyperspy-stereo demo --crystal Ni
          hyperspy-stereo demo --series
      - name: Run the tests
        if: matrix.resolution == 'pinned'
        run: >
          python -m pytest -n 2 --no-loadscope-reorder -m "not slow and not long" tests
          --ignore=tests/browser --ignore=tests/test_documented_commands.py
      - name: Run the slow tests
        if: matrix.resolution == 'pinned' && runner.os == 'Linux'
        run: python -m pytest -n 2 --no-loadscope-reorder -m "slow or long" tests --ignore=tests/browser
      - name: Run the main jobs, and fail on deprecated calls
        if: matrix.resolution == 'newest'
        working-directory: ${{ runner.temp }}
        run: |
          ci="$GITHUB_WORKSPACE/.ci"
          python "$ci/without_deprecations.py" "$(command -v hyperspy-stereo)" demo --field
          python "$ci/without_deprecations.py" "$ci/first_session.py"
