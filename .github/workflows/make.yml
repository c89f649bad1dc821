# Runs make as root on Debian, with the full history, from which the earlier releases are built.
name: make
on:
  workflow_call:
    inputs:
      arguments:
        required: true
        type: string
jobs:
  make:
    runs-on: ubuntu-latest
    container:
      image: golang:1.26-bookworm
      options: --privileged --init # tests mount small disks and create network namespaces
    steps:
      - uses: actions/checkout@v4
        with:
          fetch-depth: 0
      - uses: actions/setup-node@v4
        with:
          node-version: 20
      - uses: mamba-org/setup-micromamba@v2
      - run: git config --global --add safe.directory '*'
      - run: make ${{ inputs.arguments }}
