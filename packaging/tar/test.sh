#!/usr/bin/env bash
# SPDX-License-Identifier: MIT
#
# An ordinary user unpacks the archive in a bare system and starts it, twice. The clients run outside of that system.
# Needs root, and a mount namespace of its own.
#
#   test.sh ARCHIVE ROOT
set -euo pipefail

root=$2 home='/tmp/my things' pid=''
inside=(chroot --userspec=65534:65534 "$root" /usr/bin/env -i PATH=/usr/bin:/bin)
mount -t proc proc "$root/proc"
mount --rbind /dev "$root/dev"
mount -t tmpfs tmpfs "$root/tmp"
trap '[ -z "$pid" ] || kill $pid' EXIT

fail() {
    cat "$root/tmp/said" >&2
    echo "test.sh: $*" >&2
    exit 1
}

start() {
    local began=${EPOCHREALTIME/./}
    : >"$root/tmp/said"
    "${inside[@]}" "$top/start" --set plugins.transport.resp.listen=127.0.0.1:0 \
        --set 'plugins.transport.rest.listen=[127.0.0.1:0, 127.0.0.1:0/dashboard]' >>"$root/tmp/said" 2>&1 &
    pid=$!
    until grep -q '^  dashboard' "$root/tmp/said"; do
        kill -0 $pid && [ $SECONDS -lt 120 ] || fail "the server has not started"
        sleep 0.05
    done
    redis=$(grep -o 'redis://[^ ]*' "$root/tmp/said")
    rest=$(sed -n 's/.*--endpoint //p' "$root/tmp/said")
    pages=$(sed -n 's/^  dashboard *\([^,]*\),.*/\1/p' "$root/tmp/said")
    [ "$(redis-cli -u "$redis" incr visits)" = "$1" ] || fail "INCR did not reply $1"
    redis-cli -u "$redis" module list | grep -qx search || fail "the plugin command-search is not loaded"
    echo "${root##*/}: the first write succeeded after $(((${EPOCHREALTIME/./} - began) / 1000)) ms"
}

stop() {
    kill $pid
    wait $pid || fail "the server has failed"
    pid=''
}

"${inside[@]}" mkdir "$home"
"${inside[@]}" tar -xz -C "$home" <"$1"
top=$home/$(basename "$1" .tar.gz)
find "$root$top" -name '*.so*' -printf "$top/%P\n" | xargs -d '\n' "${inside[@]}" ldd >"$root/tmp/said"
! grep 'not found' "$root/tmp/said" || fail "a library is missing"

start 1
[ "$("${inside[@]}" "$top/bin/kvsctl" items get redis-0 visits --endpoint "$rest")" = 1 ] || fail "kvsctl"
[[ $(curl -fsSL --noproxy '*' "$pages") == *'<script'* ]] || fail "the dashboard has no pages"
stop
start 2
stop
