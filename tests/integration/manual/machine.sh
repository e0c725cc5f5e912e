#!/usr/bin/env bash
# SPDX-License-Identifier: MIT
#
# Stand-ins for the machines of cluster.sh. Each machine has a folder in $MACHINES.
#
#   machine.sh ssh MACHINE COMMAND | sudo COMMAND | systemctl VERB [--now] UNIT
set -euo pipefail
home=$MACHINES/$(uname -n)

# Like the unit kvs@.service, which provides no other environment.
start() { # INSTANCE
    env -i KVS_DATA_DIR="$home/$1" ASAN_OPTIONS="${ASAN_OPTIONS-}" LSAN_OPTIONS="${LSAN_OPTIONS-}" \
        TSAN_OPTIONS="${TSAN_OPTIONS-}" "$(command -v kvsd)" -c "/etc/kvs/$1.yaml" --set node.threads=1 \
        </dev/null >>"$MACHINES/../log" 2>&1 &
    echo $! >"$home/kvsd.pid"
    echo "$1" >"$home/instance"
}

stop() {
    [ -e "$home/kvsd.pid" ] || return 0
    local pid
    pid=$(cat "$home/kvsd.pid")
    kill "$pid"
    while grep -qs '^State:.[^Z]' /proc/"$pid"/task/*/status; do sleep 0.05; done
    rm "$home/kvsd.pid"
}

unit=${*: -1}
case "$1 $2" in
ssh\ *) exec nsenter --target "$(cat "$MACHINES/$2/machine.pid")" --net --mount --uts \
    env -u KVS_ENDPOINTS -u KVS_TOKEN -u KVS_CA_FILE bash -c "umask 022; ${*:3}" ;;
sudo\ *) exec "${@:2}" ;;
'systemctl enable') start "${unit#kvs@}" ;;
'systemctl disable') stop ;;
'systemctl restart')
    stop
    start "${unit#kvs@}"
    ;;
'systemctl reload')
    kvsd --check "/etc/kvs/$(cat "$home/instance").yaml"
    kill -HUP "$(cat "$home/kvsd.pid")"
    ;;
*)
    echo "machine.sh: no stand-in for: $*" >&2
    exit 2
    ;;
esac
