# SPDX-License-Identifier: MIT
# shellcheck shell=sh
#
# Runs before an upgrade or rollback, and fails if that would stop a server that the cluster needs, or if the cluster is too old.
#
# A rollback runs the job that was rendered with its target, long ago, so the job compares the revisions when it runs.
# The variables NEW_* describe the target, and OLD_* the revision in effect: see "kvs.revision" in _hooks.tpl.
PATIENCE_S=45
FLOOR=11 # KVS_FEATURE_FLOOR: the lowest feature level from which a rolling upgrade works

value() { eval "printf '%s\n' \"\${$1:-}\""; }

is_ready() { # KIND NUMBER
    timeout 5 wget -q -O /dev/null --header 'KVS-Ready: refilled' "http://$NAME-$1-$2.$NAME-$1:9208/readyz" 2>/dev/null
}

refuse() {
    printf '%s\n' "$@"
    exit 1
}

check_settings() { # KIND
    settings=$(value "SETTINGS_$1")
    if [ -n "$settings" ]; then
        # This is the image that they will run, so a plugin that it lacks is an error.
        if ! errors=$(printf '%s\n' "$settings" | kvsd --check-part /dev/stdin 2>&1) || echo "$errors" | grep -q 'lacks the plugin'; then
            refuse "The $1 servers would not start with their new settings:" "$errors"
        fi
    fi
}

# A cluster that is stopped reports nothing, and may be of any release.
check_floor() {
    status=$(kvsctl cluster status -o json 2>/dev/null | grep '"cluster_id"') || return 0
    level=$(echo "$status" | sed -n 's/.*"feature_level":\([0-9]*\).*/\1/p')
    [ "${level:-0}" -ge $FLOOR ] || refuse \
        "A rolling upgrade needs a cluster whose servers all run kvs 0.$FLOOR.0 or later, and this one is older." \
        "Either upgrade to 0.$FLOOR.0 first, with the chart of that release, or stop all servers for the upgrade:" \
        "  kubectl -n $NAMESPACE scale statefulset -l $SELECTOR --replicas=0" \
        "  kubectl -n $NAMESPACE wait pod -l '$SELECTOR,statefulset.kubernetes.io/pod-name' --for=delete --timeout=10m" \
        "Then upgrade again (Helm 4: with --force-conflicts), which starts the servers."
}

check_tls() {
    if [ "${OLD_scheme:-}" != "${NEW_scheme:-}" ] && [ -n "${OLD_scheme:-}" ]; then
        for i in $(seq 0 $(($(value OLD_storage_replicas) - 1))); do
            ! is_ready storage "$i" || refuse "TLS cannot be turned on or off while servers run. Scale the stateful sets to 0 first."
        done
    fi
}

check_removed() { # KIND COMMAND FIRST LAST
    members=$(kvsctl "$2" list -o name 2>&1) || refuse "The cluster cannot tell whether $NAME-$1-$3 was removed:" "$members"
    left=$(for i in $(seq "$3" "$4"); do echo "$members" | grep -x "$NAME-$1-$i"; done)
    [ -z "$left" ] || refuse "This would permanently stop servers that are still part of the cluster. Remove them first:" \
        "$(echo "$left" | sed "s/^/  kvsctl $2 remove /")"
}

# Without an answer, as while the tokens are being replaced, the probes have to do.
check_others() { # KIND NUMBER LAST
    for other in $(seq 0 "$3"); do
        is_ready "$1" "$other" || refuse "This would restart $NAME-$1-$2 while $NAME-$1-$other is not ready."
    done
}

# Kubernetes replaces the pods from the highest number down, and waits for each. So those below a pod that is not ready
# keep running until it is repaired, perhaps by this very change. kvsctl goes first because it retries: a network policy
# may need a moment to admit this pod.
check_restarts() { # KIND LAST
    for i in $(seq "$2" -1 0); do
        reasons=$(kvsctl nodes can-stop "$NAME-$1-$i" -o table 2>&1)
        case $? in
            0) is_ready "$1" "$i" || break ;;
            8) refuse "This would restart $NAME-$1-$i, which the cluster needs now:" "$reasons" ;;
            *)
                ! is_ready "$1" "$i" || check_others "$1" "$i" "$2"
                break
                ;;
        esac
    done
}

check_servers() { # KIND COMMAND
    new=$(value "NEW_$1_replicas") old=$(value "OLD_$1_replicas")
    old=${old:-$new}
    [ "$new" -ge "$old" ] || check_removed "$1" "$2" "$new" $((old - 1))
    [ "$(value "NEW_$1_pod")" = "$(value "OLD_$1_pod")" ] || check_restarts "$1" $(((new < old ? new : old) - 1))
}

give_up() {
    refuse "$1" "Nothing has changed. Correct this and try again, or force it with helm's option --no-hooks." ${ADVICE:+"$ADVICE"}
}

problem=$(for kind in metadata storage dashboard config; do check_settings $kind; done) || give_up "$problem"
problem=$(check_floor) || give_up "$problem"
end=$(($(date +%s) + PATIENCE_S))
# The floor is checked again, because the cluster may not have responded the first time.
until problem=$(check_servers metadata quorum && check_servers storage nodes && check_tls && check_floor); do
    [ "$(date +%s)" -lt $end ] || give_up "$problem"
    sleep 3
done
