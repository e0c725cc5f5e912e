#!/usr/bin/env bash
# SPDX-License-Identifier: MIT
#
# Runs the commands of sdk/manual/cluster.md, and on that cluster the retry loop and the backups.
# Each machine has its own network, host name and /etc, in namespaces;
# machine.sh stands in for ssh, sudo and systemctl.
#
#   cluster.sh SOURCE_DIR BUILD_DIR
set -euo pipefail
if [ -z "${own_network-}" ]; then
    unshare --map-root-user --net --mount true 2>/dev/null || {
        echo "skipped: no network namespaces here"
        exit 77
    }
    own_network=1 exec unshare --map-root-user --net --mount bash "$0" "$@"
fi
source_dir=$1 build_dir=$2
# shellcheck source=tests/integration/manual/page.sh
. "$source_dir/tests/integration/manual/page.sh"
export MACHINES=$work/machines
end_all() {
    cat "$MACHINES"/*/*.pid 2>/dev/null | xargs -r kill -KILL 2>/dev/null || true
    cleanup
}
trap end_all EXIT

machine_new() { # NUMBER
    local home=$MACHINES/kvs-$1 pid
    mkdir -p "$home/etc/kvs"
    cp "$source_dir"/etc/*.yaml "$home/etc/kvs"
    cp -a /etc/ld.so.cache /etc/alternatives "$work/hosts" "$home/etc"
    echo 'hosts: files' >"$home/etc/nsswitch.conf"
    echo 'kvs:x:0:' >"$home/etc/group"
    unshare --net --mount --uts sh -c "mount --bind $home/etc /etc && hostname kvs-$1 && touch $home/up && exec sleep 900" &
    pid=$!
    disown
    echo "$pid" >"$home/machine.pid"
    eventually test -e "$home/up"
    ip link add "port$1" type veth peer name eth0 netns "$pid"
    ip link set "port$1" master switch up
    ssh "kvs-$1" "ip link set lo up && ip address add 10.0.0.$1/24 dev eth0 && ip link set eth0 up"
}

is_healthy() {
    [ "$(kvsctl cluster status -o json | jq -r .status)" = healthy ] &&
        [ "$(kvsctl quorum list -o json | grep -o '"voter"' | wc -l)" = 3 ]
}

serves_its_certificate() { # MACHINE
    curl -sS --cacert ca.pem -o /dev/null "https://$1:9200/healthz" \
        --pinnedpubkey "sha256//$(openssl pkey -in "$1.key" -pubout -outform der | openssl dgst -sha256 -binary | base64)"
}

for name in ssh sudo systemctl; do
    printf '#!/bin/sh\nexec bash %s %s "$@"\n' "$source_dir/tests/integration/manual/machine.sh" $name >"$work/bin/$name"
    chmod +x "$work/bin/$name"
done
printf '10.0.0.%s kvs-%s\n' 1 1 2 2 3 3 4 4 >"$work/hosts"
echo '127.0.0.1 localhost' >>"$work/hosts"
mount --bind "$work/hosts" /etc/hosts
ip link set lo up
ip link add switch type bridge
ip address add 10.0.0.100/24 dev switch
ip link set switch up
for n in 1 2 3 4; do machine_new $n; done
ssh kvs-1 systemctl enable --now kvs@standalone # as the package does
eventually ssh kvs-1 curl -sf http://127.0.0.1:9200/readyz
ssh kvs-1 'kvsctl tables create early --partitions 1 && kvsctl items put early key value' >>"$work/log"

run_sections cluster 'Create the credentials' 'Configure the machines' 'Start the first server' 'Add servers'
kvsctl tables change early --replication-factor 3 >>"$work/log"
run_sections cluster 'Give each program a token'
kvsctl tables create stock >>"$work/log"
eventually is_healthy

xargs kill -KILL <"$MACHINES/kvs-3/kvsd.pid"
rm "$MACHINES/kvs-3/kvsd.pid"
kvsctl items put accounts second hello >>"$work/log" || fail "no writes without kvs-3"
KVS_ENDPOINTS=https://kvs-3:9200,$KVS_ENDPOINTS run_sections guarantees 'Retry safely'
[ "$(kvsctl items get stock coffee)" = 4 ] || fail "the retry loop has not counted once"
eventually eval '! is_healthy'
run_sections cluster 'Replace a server'
eventually is_healthy

curl() { command curl --cacert "$KVS_CA_FILE" -H "Authorization: Bearer $KVS_TOKEN" "$@"; } # as README.md says
URL=https://kvs-1:9200 run_page backups
unset -f curl
[ "$(kvsctl items get orders 42)" = paid ] || fail "the backup was not restored"

run_sections cluster 'Rotate certificates and the secret' 'Monitor it'
eventually serves_its_certificate kvs-2
ssh kvs-1 systemctl restart kvs@standalone # it must be accepted with the new secret and certificate
eventually is_healthy
[ "$(kvsctl items get early key)$(kvsctl items get accounts second)" = valuehello ] || fail "items are missing"
all_sections_ran cluster
echo "ok: a cluster with TLS, secret and tokens"
