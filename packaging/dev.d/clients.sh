#!/usr/bin/env bash
# SPDX-License-Identifier: MIT
#
# Creates the packages of the clients: a wheel for Python, a package for npm, and a jar with one
# for its sources. Needs no network. A package whose tools are missing on this machine is left out,
# with a message.
#
#   clients.sh DIRECTORY
set -euo pipefail
shopt -s inherit_errexit
mkdir -p "$1"
out=$(cd "$1" && pwd)
cd "$(dirname "$0")/../.."
version=$(sed -n 's/^project(kvs VERSION \([0-9.]*\).*/\1/p' CMakeLists.txt)
work=$(mktemp -d) # builds in a copy, so the source tree stays clean
trap 'rm -rf "$work"' EXIT

cp -r sdk/python "$work/python"
/usr/bin/python3 -m pip wheel -q --no-build-isolation --no-index --no-deps -w "$out" "$work/python"

if [ -e sdk/javascript/node_modules/.installed ]; then
    mkdir "$work/javascript"
    (cd sdk/javascript && cp -r README.md package.json src tsconfig.json "$work/javascript")
    ln -s "$PWD/sdk/javascript/node_modules" "$work/javascript"
    (cd "$work/javascript" && npm pack --silent --pack-destination "$out" >/dev/null)
else
    echo "no package for npm: sdk/javascript is not built" >&2
fi

if command -v javac >/dev/null; then
    bash sdk/java/build.sh "$work/java"
    mv "$work/java/kvs-client.jar" "$out/kvs-client-$version.jar"
    mv "$work/java/kvs-client-sources.jar" "$out/kvs-client-$version-sources.jar"
else
    echo "no jar: there is no javac" >&2
fi
