#!/usr/bin/env bash
# SPDX-License-Identifier: MIT
#
# Runs the examples of sdk/java: those of the README in jshell, and Sessions.java as a program.
#
#   java.sh SDK_JAVA_DIR CLASSPATH URL
set -euo pipefail
dir=$(mktemp -d)
app=''
trap '[ -z "$app" ] || kill "$app" 2>/dev/null || true; rm -rf "$dir"' EXIT
here="s|http://127.0.0.1:9200|$3|; s|\"127.0.0.1\", 8000|\"127.0.0.1\", 0|"
sed "$here" "$1/README.md" | awk '/^```/ { inside = $0 == "```java"; next } inside' |
    jshell -{J,R}-XX:TieredStopAtLevel=1 --class-path "$2" -s - >"$dir/said"

sed "$here" "$1/examples/Sessions.java" >"$dir/Sessions.java"
java -XX:TieredStopAtLevel=1 -cp "$2" "$dir/Sessions.java" >"$dir/url" &
app=$!
until [ -s "$dir/url" ]; do
    kill -0 "$app"
    sleep 0.1
done
for path in login visit visit logout visit; do
    curl -sS -c "$dir/cookies" -b "$dir/cookies" "$(cat "$dir/url")/$path" | sed 's/<[^>]*>//g'
    echo
done >>"$dir/said"
sed -E 's/[0-9]+-[0-9]+/VERSION/; s/[0-9]{4}-.*Z/TIME/' "$dir/said" |
    diff - <(printf '%s\n' '10 VERSION TIME' '42 10 VERSION' true '{title=Printer} null 1' '1 VERSION' 2 't1 enter' 0.30 \
        '40 10' 'duplicate mail' 'put 45' true Welcome 'visit 1' 'visit 2' Bye 'Log in')
