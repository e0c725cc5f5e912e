# SPDX-License-Identifier: MIT
# shellcheck shell=sh
#
# The preStop hook of metadata and storage servers: waits until the cluster can spare this one. SIGTERM then transfers its
# leaderships. The caller limits the time, because a pod that never ends blocks every repair.
#
#   stop.sh METADATA_URLS READY_SERVICE
ready=$2
export KVS_ENDPOINTS="$1"

# The token in the environment may have been replaced since the start.
ctl() { timeout 15 kvsctl "$@" --token-file /etc/kvs/access/viewer-token; }

# Without an answer, as while the tokens are being replaced, the probes of the other voters have to do.
voters_are_ready() {
    for host in $(echo "$KVS_ENDPOINTS" | tr , '\n' | sed 's,.*//,,; s,:[0-9]*$,,' | grep -v "^${POD_NAME}[.]"); do
        timeout 3 wget -q -O /dev/null --header 'KVS-Ready: refilled' "http://$host:9208/readyz" || return
    done
}

# Meanwhile, the services send new connections to other servers.
sleep 5

# If no storage server is ready, the whole cluster is being stopped or is down, and waiting helps no client.
served=$(date +%s)
while [ $(($(date +%s) - served)) -lt 15 ]; do
    said=$(ctl nodes can-stop "$POD_NAME" 2>&1)
    case $?:$said in
        0:*) ctl nodes can-stop "$POD_NAME" --wait && break ;;
        8:*) ;;
        [23]:*) break ;; # there is no token, or the cluster does not know this server
        *) # a server that is not ready itself may be the one that needs a restart
            if voters_are_ready || ! timeout 3 wget -q -O /dev/null http://127.0.0.1:9208/readyz; then break; fi
            ;;
    esac
    sleep 2
    if timeout 3 wget -q -O /dev/null "http://$ready:9208/healthz"; then served=$(date +%s); fi
done
exit 0
