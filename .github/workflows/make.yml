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
      image: golang:1.27-bookworm
      options: --privileged --init # tests mount small disks and create network namespaces
    steps:
      - uses: actions/checkout@v4
        with:
          fetch-depth: 0
      - uses: actions/setup-node@v4
        with:
          node-version: 26
      - uses: actions/setup-java@v4
        with:
          distribution: temurin
          java-version: 25
      - uses: actions/setup-python@v5
        with:
          python-version-file: .python-version
      - name: Install Maven
        run: |
          curl -fsS https://repo.maven.apache.org/maven2/org/apache/maven/apache-maven/3.10.3/apache-maven-3.10.3-bin.tar.gz | tar -xz -C /opt
          echo /opt/apache-maven-3.10.3/bin >> "$GITHUB_PATH"
      - uses: mamba-org/setup-micromamba@v2
      - run: git config --global --add safe.directory '*'
      - run: make ${{ inputs.arguments }}
