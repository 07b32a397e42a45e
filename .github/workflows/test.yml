# Tests on the systems we support, and the two commands from a clean tree.
name: test
on:
  push:
  pull_request:
  workflow_dispatch:

permissions:
  contents: read

concurrency:
  group: test-${{ github.ref }}
  cancel-in-progress: true

jobs:
  tests:
    strategy:
      fail-fast: false
      matrix:
        container: ["debian:12", "debian:13", "ubuntu:22.04", "ubuntu:24.04"]
    runs-on: ubuntu-latest
    timeout-minutes: 40
    container:
      image: ${{ matrix.container }}
      # network namespaces and firewall rules of the tests' own
      options: --privileged
    steps:
      # git, so that the checkout is a repository; the scripts install the rest
      - run: apt-get update && apt-get install -y git ca-certificates
      - uses: actions/checkout@v4
        with:
          fetch-depth: 0      # tests/releases builds earlier releases
      - run: git config --global --add safe.directory "$PWD"
      - run: .ci/run
      - run: scripts/demo.sh --nodes 4 --seconds 8

  clean-room:
    runs-on: ubuntu-latest
    timeout-minutes: 40
    steps:
      - uses: actions/checkout@v4
      - run: sudo apt-get update && sudo apt-get install -y debootstrap
      - run: sudo scripts/clean_room.sh
