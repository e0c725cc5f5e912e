# SPDX-License-Identifier: MIT
name: test
on:
  push:
    branches: [main]
  pull_request:
permissions:
  contents: read
jobs:
  check:
    runs-on: ubuntu-latest
    container:
      image: debian:12
      options: --privileged # tests mount disks and make namespaces
    timeout-minutes: 90
    strategy:
      fail-fast: false
      matrix:
        command: [lint, test ., sanitize asan, sanitize tsan]
    steps:
      - name: Install git, so that the checkout is a repository
        run: apt-get update && apt-get install -y ca-certificates git && git config --system safe.directory '*'
      - uses: actions/checkout@v4
        with:
          fetch-depth: 0 # tests build earlier releases
          persist-credentials: false
      - run: packaging/dev ${{ matrix.command }}
