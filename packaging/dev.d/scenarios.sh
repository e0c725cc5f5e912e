# SPDX-License-Identifier: MIT
# shellcheck shell=bash disable=SC2154
#
# Runs the scenarios of tests/integration/cluster/scenarios.sh, one at a time.

SCENARIOS=tests/integration/cluster/scenarios.sh

# Runs one scenario and prints a line with the result. After a failure, logs, history and output are kept.
scenario_run() { # NAME TRANSPORT RUN
    local logs started=$SECONDS rc=0 verdict
    logs=build/scenarios/$1-$2-$3
    rm -rf "$logs"
    mkdir -p "$logs"
    printf '%-26s %-5s ' "$1" "$2"
    KVS_TRANSPORT=$2 KVS_LOGS=$logs bash "$SCENARIOS" "$top" "$top/build" "$1" >"$logs/output" 2>&1 || rc=$?
    case $rc in
        0) verdict=ok ;;
        77) verdict="skipped: $(tail -n 1 "$logs/output")" ;;
        *) verdict="FAILED: see $logs" && scenarios_failed=$((scenarios_failed + 1)) ;;
    esac
    [ "$rc" != 0 ] || rm -rf "$logs"
    printf '%4d s  %s\n' $((SECONDS - started)) "$verdict"
}

# scenarios [--repeat N] [--transport rest|grpc|both] [NAME..]
verb_scenarios() {
    local repeat=1 transports=(rest grpc) names=() run name transport started=$SECONDS runs=0
    while [ $# -gt 0 ]; do
        case $1 in
            --repeat) repeat=${2:-} && shift 2 ;;
            --transport) transports=("${2:-}") && shift 2 ;;
            -*) die "scenarios: there is no option '$1'; usage: packaging/dev scenarios [--repeat N] [--transport rest|grpc|both] [NAME..]" ;;
            *) names+=("$1") && shift ;;
        esac
    done
    case ${transports[*]} in
        both) transports=(rest grpc) ;;
        rest | grpc | 'rest grpc') ;;
        *) die "scenarios: --transport rest, grpc or both" ;;
    esac
    [[ $repeat =~ ^[1-9][0-9]*$ ]] || die "scenarios: --repeat takes a number"
    mapfile -t known < <(bash "$SCENARIOS" "$top" "$top/build")
    [ ${#names[@]} -gt 0 ] || names=("${known[@]}")
    for name in "${names[@]}"; do
        [[ " ${known[*]} " = *" $name "* ]] || die "scenarios: there is no '$name'; there are: ${known[*]}"
    done
    install_for_tests
    build_release
    scenarios_failed=0
    for run in $(seq "$repeat"); do
        for name in "${names[@]}"; do
            for transport in "${transports[@]}"; do
                scenario_run "$name" "$transport" "$run"
                runs=$((runs + 1))
            done
        done
    done
    say "$runs runs in $(((SECONDS - started) / 60)) min $(((SECONDS - started) % 60)) s, $scenarios_failed failed"
    [ "$scenarios_failed" = 0 ]
}
