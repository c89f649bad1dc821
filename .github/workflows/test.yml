name: test
on:
  pull_request:
  push:
    branches: [main]
permissions:
  contents: read
jobs:
  go-only:
    strategy:
      matrix:
        target: [test-quick, test]
    runs-on: ubuntu-latest
    timeout-minutes: 45
    steps:
      - uses: actions/checkout@v4
      - uses: actions/setup-go@v5
        with:
          go-version-file: go.mod
      - run: make ${{ matrix.target }}
  ci:
    uses: ./.github/workflows/make.yml
    with:
      arguments: ci
