# SPDX-License-Identifier: MIT
# A tag such as v0.7.0 becomes a draft release. Debian 12 has the oldest glibc that the archive supports.
name: release
on:
  push:
    tags: ["v*"]
permissions:
  contents: read
jobs:
  build:
    runs-on: ubuntu-latest
    container:
      image: debian:12
      options: --privileged # the image is built in a chroot
    timeout-minutes: 120
    steps:
      - name: Install git, so that the checkout is a repository
        run: apt-get update && apt-get install -y ca-certificates git && git config --system safe.directory '*'
      - uses: actions/checkout@v4
        with:
          persist-credentials: false
      - run: packaging/dev release "$GITHUB_REF_NAME"
      - uses: actions/upload-artifact@v4
        with:
          name: release
          path: build/release
  publish:
    needs: build
    runs-on: ubuntu-latest
    permissions:
      contents: write
    steps:
      - uses: actions/download-artifact@v4
        with:
          name: release
      - run: gh release create "$GITHUB_REF_NAME" --repo "$GITHUB_REPOSITORY" --draft --verify-tag ./*
        env:
          GH_TOKEN: ${{ github.token }}
