name: long
on:
  schedule:
    - cron: 17 2 * * 6
  workflow_dispatch:
permissions:
  contents: read
jobs:
  test-long:
    strategy:
      fail-fast: false
      matrix:
        # Together these are the Makefile's SUITES. A job may take six hours.
        suites:
          - test-slow race fuzz
          - explore sim-night chaos chaos-mirror chaos-recovery life
          - test-deploy test-browser vm kubernetes upgrade limits large archive
          - kafka
          - kafka-tests
          - kafka-versions production
          - guest-kills client-releases
          - stay
          - sweep scenarios
          - twin
          - faults
          - outages
          - clients connect spring flink clickhouse soak
    uses: ./.github/workflows/make.yml
    with:
      arguments: test-tools test-long LONG=1 SUITES='${{ matrix.suites }}'
