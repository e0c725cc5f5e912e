#!/usr/bin/env bash
# SPDX-License-Identifier: MIT
#
# Three packaged servers and their load balancer come back by themselves from a power cut, after which the name server
# starts last. Each machine boots its own systemd, on a network without a link to the outside.
#
#   package_reboot.sh ROOT      as root, from the top of the sources; ROOT is made by package_root, and stays unchanged
set -euo pipefail
shopt -s inherit_errexit
if [ -z "${KVS_REBOOT_WORK:-}" ]; then
    export KVS_REBOOT_WORK
    KVS_REBOOT_WORK=$(mktemp -d)
    trap 'rm -rf "$KVS_REBOOT_WORK"' EXIT
    unshare --net --mount --pid --fork --kill-child --mount-proc bash "$0" "$@"
    exit
fi

root=$(realpath "$1") work=$KVS_REBOOT_WORK manual=$PWD/sdk/manual/cluster.md
servers=(kvs-1 kvs-2 kvs-3)
declare -A address=([dns]=10.0.0.2 [kvs-lb]=10.0.0.10 [kvs-1]=10.0.0.11 [kvs-2]=10.0.0.12 [kvs-3]=10.0.0.13)
declare -A nspawn=()

# ---- machines

# Each systemd needs a control group of its own. Prints the folders of those of a machine, below the present ones.
groups_of() { # MACHINE
    local name=${work##*/}-$1
    sed -n 's/^0:://p' /proc/self/cgroup | while read -r own; do
        findmnt -nt cgroup2 -o TARGET | head -n 1 | sed "s|\$|$own/$name|"
    done
    sed -n "s|^[0-9]*:name=systemd:\(.*\)|/sys/fs/cgroup/systemd\1/$name|p" /proc/self/cgroup
}

init_of() { pgrep -P "${nspawn[$1]}" -x systemd; }

on() { # MACHINE COMMAND..
    local init
    init=$(init_of "$1") || return
    nsenter --target "$init" --all env -i -C /root PATH=/usr/sbin:/usr/bin DEBIAN_FRONTEND=noninteractive "${@:2}"
}

await() { # COMMAND..
    local end=$((SECONDS + 180))
    until "$@" >"$work/said" 2>&1; do
        [ $SECONDS -lt $end ] || { echo "no success of: $*" && cat "$work/said" && return 1; }
        sleep 1
    done
}

create() { # MACHINE
    mkdir -p "$work/$1"{,.upper,.work}
    mount -t overlay -o "lowerdir=$root,upperdir=$work/$1.upper,workdir=$work/$1.work" overlay "$work/$1"
    echo "$1" >"$work/$1/etc/hostname"
    systemd-id128 new >"$work/$1/etc/machine-id"
    rm -f "$work/$1/etc/resolv.conf"
    echo "nameserver ${address[dns]}" >"$work/$1/etc/resolv.conf"
    printf '127.0.0.1 localhost\n127.0.1.1 %s\n' "$1" >"$work/$1/etc/hosts"
    ip netns add "$1"
    ip link add "$1" master hub type veth peer name eth0 netns "$1"
    ip -n "$1" address add "${address[$1]}/24" dev eth0
    ip -n "$1" link set lo up
    ip -n "$1" link set eth0 up
}

boot() { # MACHINE..
    local machine group
    for machine in "$@"; do
        ip link set "$machine" up
        (
            for group in $(groups_of "$machine"); do
                mkdir -p "$group"
                echo 0 >"$group/cgroup.procs"
            done
            exec systemd-nspawn --quiet --register=no --keep-unit --console=pipe --resolv-conf=off --link-journal=no \
                --network-namespace-path="/run/netns/$machine" --directory "$work/$machine" --boot
        ) </dev/null >>"$work/$machine.log" 2>&1 &
        nspawn[$machine]=$!
    done
    for machine in "$@"; do
        await on "$machine" systemctl is-active basic.target
    done
}

cut_power() {
    local machine group
    for machine in "${!nspawn[@]}"; do
        ip link set "$machine" down
    done
    for machine in "${!nspawn[@]}"; do
        pkill -KILL -P "${nspawn[$machine]}" || true
        wait "${nspawn[$machine]}" || true
        for group in $(groups_of "$machine"); do
            [ ! -d "$group" ] || await find "$group" -type d -delete
        done
    done
    nspawn=()
}

finish() {
    local status=$? machine
    for machine in "${!nspawn[@]}"; do
        [ $status = 0 ] || tail -n 5 "$work/$machine.log"
        [ $status = 0 ] || on "$machine" journalctl -q --no-pager -n 20 || true
    done
    cut_power
}

# ---- the administrator, who works on the balancer's machine

install_on() { on "$1" sh -c "cd /kvs/build/packages && apt-get -q install ${*:2}" >>"$work/$1.log" 2>&1; }
ctl() { on kvs-lb bash -c '. shop/env && kvsctl "$@"' - "$@"; }
# shellcheck disable=SC2016
through_balancer() { on kvs-lb bash -c '. shop/env && KVS_ENDPOINTS=https://kvs-lb:9200 kvsctl --timeout 5s "$@"' - "$@"; }

# Runs the commands in the section of cluster.md.
# shellcheck disable=SC2317
install_balancer() (
    ssh() { on "$1" sh -c "${*:2}"; }
    curl() { on kvs-lb curl "$@" >/dev/null; }
    cd "$work/kvs-lb/root"
    # shellcheck disable=SC2016
    eval "$(sed -n '/^## Add a load balancer/,/^## /{/^```/,/^```/{/^```/d;p}}' "$manual")"
)

trap finish EXIT
mount -t tmpfs run /run
ip link add hub up type bridge
for machine in "${!address[@]}"; do
    create "$machine"
    echo "host-record=$machine,${address[$machine]}" >>"$work/names"
done
boot "${!address[@]}"

install -D <(printf 'no-resolv\nno-hosts\nlocal=/#/\n' && cat "$work/names") "$work/dns/etc/dnsmasq.d/names"
install_on dns dnsmasq
install_on kvs-lb haproxy procps './kvs-tools_*.deb ./libkvs0_*.deb' # the reload of HAProxy needs /bin/kill
on kvs-lb kvsctl setup new shop -q --redis --encrypt --balancer "kvs-lb,${address[kvs-lb]}"
first=--first
for machine in "${servers[@]}"; do
    install_on "$machine" './kvs-server_*.deb ./kvs-redis_*.deb ./kvs-tools_*.deb ./libkvs0_*.deb'
    on kvs-lb kvsctl setup bundle shop "$machine" --zone "zone-$machine" | on "$machine" kvsctl setup apply $first
    first=
done
install_balancer
await ctl cluster status
through_balancer tables create notes --replication-factor 3 >/dev/null
through_balancer items put notes first hello >/dev/null
echo "three servers and a balancer are set up"

# The commands of the manual keep the connections that the balancer has.
on kvs-lb bash -c 'exec 3<>/dev/tcp/kvs-lb/6379; touch open; until [ -e done ]; do sleep 0.1; done; ! read -t 0 -u 3' &
connection=$!
await on kvs-lb test -e open
install_balancer
await on kvs-lb sh -c 'journalctl -u haproxy | grep -c "Loading success" | grep -qx 3'
on kvs-lb touch "done"
wait $connection
echo "the balancer is reloaded"

cut_power
boot kvs-lb "${servers[@]}"
await on kvs-lb systemctl is-active haproxy
for machine in "${servers[@]}"; do
    await on "$machine" sh -c 'journalctl -b -u "kvs@*" | grep event=starting'
done
sleep 15 # so that their first look-ups have failed
if on kvs-lb getent hosts kvs-1; then false; fi
boot dns
began=$SECONDS
await through_balancer items put notes second again
await ctl cluster status
[ "$(through_balancer items get notes first)" = hello ]
on kvs-lb curl -sS --cacert shop/ca.pem -o /dev/null https://kvs-lb:9207/
echo "all are back, $((SECONDS - began)) s after the name server"

# The worker has dropped its privileges, and its requests reach the log.
on kvs-lb sh -c 'grep -lx haproxy /proc/[0-9]*/comm | xargs dirname | xargs stat -c %U | grep -qx haproxy'
await on kvs-lb sh -c 'journalctl -b -u haproxy | grep " ready ready/kvs-"'
echo "the balancer runs as its own user, and logs"
