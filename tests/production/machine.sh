#!/usr/bin/env bash
# SPDX-License-Identifier: MIT
#
# A machine of cluster.py, and the stand-ins for its commands. Each machine has a folder in $MACHINES, and one service at a time;
# a config server may run beside that.
#
#   machine.sh boot MACHINE | ssh MACHINE COMMAND | sudo COMMAND | systemctl VERB [OPTION] UNIT
set -euo pipefail
home=$MACHINES/$HOSTNAME

# Runs as process 1 of new namespaces, so all processes of the machine end with it.
boot() { # MACHINE
    mount --bind "$MACHINES/$1/lib" /var/lib
    mount --bind "$MACHINES/$1/etc" /etc
    [ ! -d /usr/local/etc ] || mount --bind /etc /usr/local/etc # where a build without a prefix expects it
    hostname "$1"
    trap 'exit 0' TERM
    echo up
    sleep infinity &
    wait
}

send() { [ -e "$home/pid" ] && kill "-$1" "$(<"$home/pid")" 2>/dev/null; } # SIGNAL

# Like the unit kvs@.service, which provides no other environment.
start() { # UNIT
    local command=("$(command -v kvsd)" -c "/etc/kvs/${1#kvs@}.yaml")
    [ "$1" != haproxy ] || command=("$(command -v haproxy)" -n 1000 -f /etc/haproxy/haproxy.cfg)
    [ "$1" != kvs ] || command=(env -u KVS_DATA_DIR /var/lib/download/start)
    ! send 0 || return 0
    env -i KVS_DATA_DIR="/var/lib/kvs/${1#kvs@}" "${command[@]}" </dev/null >>"$home/log" 2>&1 &
    echo $! >"$home/pid"
    echo "${1#kvs@}" >"$home/instance"
}

stop() { # SIGNAL
    send "$1" || true
    while send 0; do sleep 0.05; done
    rm -f "$home/pid"
}

unit=${*: -1}
[ "$unit" != 'kvs@*' ] || unit=kvs@$(<"$home/instance")
if [ "$1 $unit" = 'systemctl kvs@config' ] && [ -e "$home/instance" ] && [ "$(<"$home/instance")" != config ]; then
    home+=/beside
    mkdir -p "$home"
fi
case "$1 $2" in
boot\ *) boot "$2" ;;
ssh\ *) exec nsenter --target "$(<"$MACHINES/$2/init")" --net --mount --uts --pid \
    env -i PATH="$PATH" MACHINES="$MACHINES" bash --norc -c "umask 022; ${*:3}" ;;
'sudo -u') exec "${@:4}" ;;
sudo\ *) exec "${@:2}" ;;
'systemctl enable') [ "$3" != --now ] || start "$unit" ;;
'systemctl start') start "$unit" ;;
'systemctl show') ;;
'systemctl is-enabled') [ "$unit" = "kvs@$(cat "$home/instance" 2>/dev/null)" ] ;;
'systemctl disable') [ "$unit" != "kvs@$(cat "$home/instance" 2>/dev/null)" ] || stop TERM ;;
'systemctl stop') stop TERM ;;
'systemctl kill') if [ "$3" = --signal=KILL ]; then stop KILL; else send "${3#*=}"; fi ;;
'systemctl restart' | 'systemctl reload-or-restart')
    stop TERM
    start "$unit"
    ;;
'systemctl reload')
    kvsd --check "/etc/kvs/$(<"$home/instance").yaml"
    send HUP
    ;;
*)
    echo "machine.sh: no stand-in for: $*" >&2
    exit 2
    ;;
esac
