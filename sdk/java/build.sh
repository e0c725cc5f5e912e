#!/usr/bin/env bash
# SPDX-License-Identifier: MIT
#
# Makes kvs-client.jar and kvs-client-sources.jar with the JDK alone.
#
#   build.sh [DIRECTORY]      default: where this file is
set -euo pipefail
shopt -s inherit_errexit
here=$(cd "$(dirname "$0")" && pwd)
out=${1:-$here}
classes=$(mktemp -d)
trap 'rm -rf "$classes"' EXIT
mkdir -p "$out"
brief=(-J-XX:TieredStopAtLevel=1 -J-XX:+UseSerialGC) # the optimizing compiler does not pay off in seconds
find "$here/src" -name '*.java' -print0 |
    xargs -0 javac "${brief[@]}" --release 17 -encoding UTF-8 -Xlint:all -Xdoclint:all,-missing -Werror -d "$classes"
install -D -m 644 "$here/README.md" "$classes/META-INF/README.md"
install -D -m 644 "$here/pom.xml" "$classes/META-INF/maven/kvs/kvs-client/pom.xml"
jar --create --file "$out/kvs-client.jar" -C "$classes" .
jar --create --file "$out/kvs-client-sources.jar" -C "$here/src" .
