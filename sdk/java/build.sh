#!/usr/bin/env bash
# SPDX-License-Identifier: MIT
#
# Makes kvs-client.jar and kvs-client-sources.jar with the JDK alone.
#
#   build.sh [--link-jackson] [DIRECTORY]      default: where this file is
#
# src/optional has the support for Jackson and JUnit. It needs their jars in the folder $JARS, by default where Debian has them,
# and is left out without them. With --link-jackson, the jar finds Jackson by itself, through links beside it.
set -euo pipefail
shopt -s inherit_errexit
here=$(cd "$(dirname "$0")" && pwd)
links_jackson=''
if [ "${1:-}" = --link-jackson ]; then
    links_jackson=1
    shift
fi
out=${1:-$here}
work=$(mktemp -d)
trap 'rm -rf "$work"' EXIT
mkdir -p "$out" "$work/modules"
cp -r "$here/src" "$work/src"

# A jar that does not name its module gets the name of its file.
add_module() { # MODULE JAR
    local found
    found=$(find -L "${JARS:-/usr/share/java}" -maxdepth 1 \( -name "$2.jar" -o -name "$2-[0-9]*.jar" \) 2>/dev/null | sort | tail -n 1)
    [ -n "$found" ] && ln -s "$(realpath "$found")" "$work/modules/$1.jar"
}

leave_out() { # MODULE CLASSES WHAT
    echo "build.sh: $1 was not found, so the jar has no $3" >&2
    find "$work/src" -name "$2.java" -delete
    sed -i "/$1/d" "$work/src/module-info.java"
}

for part in databind:databind core:core annotation:annotations; do
    add_module "com.fasterxml.jackson.${part%:*}" "jackson-${part#*:}" || lacks_jackson=1
done
[ -z "${lacks_jackson:-}" ] || leave_out com.fasterxml.jackson.databind 'Jackson*' 'support for records'
for part in org.junit.platform.commons:junit-platform-commons org.opentest4j:opentest4j \
    org.apiguardian.api:apiguardian-api org.junit.jupiter.api:junit-jupiter-api; do
    add_module "${part%:*}" "${part#*:}" || lacks_junit=1
done
[ -z "${lacks_junit:-}" ] || leave_out org.junit.jupiter.api KvsExtension KvsExtension

modules=(--module-path "$work/modules")
[ -n "${lacks_junit:-}" ] || modules+=(--add-modules org.apiguardian.api)

brief=(-J-XX:TieredStopAtLevel=1 -J-XX:+UseSerialGC) # the optimizing compiler does not pay off in seconds
find "$work/src" -name '*.java' -print0 |
    xargs -0 javac "${brief[@]}" --release 17 -encoding UTF-8 -Xlint:all,-requires-automatic \
        -Xdoclint:all,-missing -Werror "${modules[@]}" -d "$work/classes"
install -D -m 644 "$here/README.md" "$work/classes/META-INF/README.md"
install -D -m 644 "$here/pom.xml" "$work/classes/META-INF/maven/kvs/kvs-client/pom.xml"
: >"$work/manifest"
if [ -n "$links_jackson" ]; then
    cp -Pf "$work"/modules/com.fasterxml.* "$out"
    echo "Class-Path: $(cd "$work/modules" && echo com.fasterxml.*)" >"$work/manifest"
fi
jar --create --file "$out/kvs-client.jar" --manifest "$work/manifest" -C "$work/classes" .
jar --create --file "$out/kvs-client-sources.jar" -C "$here/src" .
