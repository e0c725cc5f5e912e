# SPDX-License-Identifier: MIT
# shellcheck shell=sh
#
# Runs before an installation, and waits until the servers of an uninstalled release have ended. HOSTS has their addresses.
# It never fails: the installation also succeeds without it, only later.
PATIENCE_S=120

set -f # an IPv6 address is in brackets
end=$(($(date +%s) + PATIENCE_S))
for host in $HOSTS; do
    while [ "$(date +%s)" -lt $end ] && timeout 3 wget -q -O /dev/null "http://$host:9208/healthz"; do sleep 1; done
done
# Kubernetes removes a pod some seconds after its server has ended.
sleep 5
