# Fuzzing, the long matrices, and many seeds of the simulator and of the fault test.
name: nightly
on:
  schedule:
    - cron: "17 2 * * *"
  workflow_dispatch:
permissions:
  contents: read
jobs:
  fuzz:
    runs-on: ubuntu-latest
    steps:
      - uses: actions/checkout@v4
        with:
          fetch-depth: 0
      - uses: actions/setup-go@v5
        with:
          go-version: "1.26"
          cache-dependency-path: "**/go.sum"
      - run: make fuzz FUZZTIME=5m
  mutants:
    runs-on: ubuntu-latest
    steps:
      - uses: actions/checkout@v4
        with:
          fetch-depth: 0
      - uses: actions/setup-go@v5
        with:
          go-version: "1.26"
          cache-dependency-path: "**/go.sum"
      - run: make mutants
  sim:
    runs-on: ubuntu-latest
    steps:
      - uses: actions/checkout@v4
        with:
          fetch-depth: 0
      - uses: actions/setup-go@v5
        with:
          go-version: "1.26"
          cache-dependency-path: "**/go.sum"
      - run: make sim SEED=${{github.run_number}}0000 RUNS=10000
  faults:
    runs-on: ubuntu-latest
    steps:
      - uses: actions/checkout@v4
        with:
          fetch-depth: 0
      - uses: actions/setup-go@v5
        with:
          go-version: "1.26"
          cache-dependency-path: "**/go.sum"
      - uses: actions/setup-python@v5
        with:
          python-version: "3.11"
      - uses: actions/setup-node@v4
        with:
          node-version: "20"
      - run: make test-deps
      - run: make faults SEED=${{github.run_number}}00 SEEDS=60
      - if: failure()
        uses: actions/upload-artifact@v4
        with:
          name: fault-logs
          path: /tmp/stile-faults-*
  # Only root can mount ext4 and xfs, so the job above skips these clusters.
  file-systems:
    runs-on: ubuntu-latest
    steps:
      - uses: actions/checkout@v4
        with:
          fetch-depth: 0
      - uses: actions/setup-go@v5
        with:
          go-version: "1.26"
          cache-dependency-path: "**/go.sum"
      - run: make test-deps
      - run: make faults-on-disks SEED=${{github.run_number}}000 SEEDS=200
      - if: failure()
        uses: actions/upload-artifact@v4
        with:
          name: file-system-logs
          path: /tmp/stile-faults-*
