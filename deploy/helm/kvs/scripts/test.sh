# SPDX-License-Identifier: MIT
# shellcheck shell=sh
#
# `helm test`: writes and reads an item through the service for clients, in a temporary table.
set -e
# Right after an installation, the service may still refuse connections.
for _ in $(seq 10); do
    kvsctl tables list >/dev/null 2>&1 && break
    sleep 1
done
table=helm-test-$(date +%s)
kvsctl tables create "$table" --partitions 1 --timeout 60s >/dev/null
trap 'kvsctl tables delete "$table" --confirm "$table" --timeout 60s >/dev/null' EXIT
kvsctl items put "$table" greeting hello --timeout 60s >/dev/null
[ "$(kvsctl items get "$table" greeting --timeout 60s)" = hello ]
echo "An item was written and read."
