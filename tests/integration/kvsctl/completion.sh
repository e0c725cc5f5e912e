#!/usr/bin/env bash
# SPDX-License-Identifier: MIT
#
# Completion of kvsctl in real shells. Shells that are not installed are skipped.
#
#   completion.sh SOURCE_DIR BUILD_DIR
set -euo pipefail
source_dir=$1 build_dir=$2
# shellcheck source=tests/lib/server.sh
. "$source_dir/tests/lib/server.sh"
export PATH=$build_dir/bin:$PATH HOME=$work
unset XDG_CONFIG_HOME KVS_CONTEXT KVS_TOKEN
cd "$work"
mkdir folder
mkdir .config
read -r gone _ < <(setpriv --pdeathsig KILL python3 "$source_dir/tests/lib/refusing.py")
echo "contexts: {north: {endpoints: ['$gone']}}" >.config/kvs.yaml
server_start
export KVS_ENDPOINTS=$url
create_table '{"name": "notes"}'
create_table '{"name": "orders", "partitions": 2}'

# The typed text, and the only word that matches.
lines=('clu' cluster 'items ge' get 'items tou' touch 'items get no' notes 'items get notes --re' --read
    'partitions show orders/1' orders/1 'items list notes -o js' json 'backup fol' folder/
    '--output json items get no' notes 'completion z' zsh 'help items tou' touch)
# The same for words that bash splits: http : //127 .. Completion replaces the last part.
parted=("--endpoint $url items get no" notes "--endpoint=$url items get no" notes '--output=js' json
    '--context=nor' north '--context=' north)

# Completion gives up on a server that does not respond at once. Then it offers nothing, and is repeated.
offered() { # COMMAND..
    local got
    for _ in $(seq 20); do
        got=$("$@")
        [ -z "$got" ] || break
        sleep 0.2
    done
    echo "$got"
}

bash_offers() {
    _kvsctl
    echo "${COMPREPLY[*]}"
}

in_bash() {
    local i got lines=("${lines[@]}" "${parted[@]}")
    # shellcheck source=/dev/null
    . <(kvsctl completion bash)
    [ "$(complete -p kvsctl)" = 'complete -o default -F _kvsctl kvsctl' ] || fail "bash has no completion"
    for ((i = 0; i < ${#lines[@]}; i += 2)); do
        COMP_LINE="kvsctl ${lines[i]}" COMP_POINT=$((${#lines[i]} + 7)) COMPREPLY=()
        mapfile -t COMP_WORDS < <(grep -oE '[=:]+|[^=: ]+' <<<"$COMP_LINE")
        COMP_CWORD=$((${#COMP_WORDS[@]} - 1))
        if [ "${lines[i + 1]}" = folder/ ]; then got=$(bash_offers); else got=$(offered bash_offers); fi
        [ "$got" = "${lines[i + 1]%folder/}" ] || fail "bash, kvsctl ${lines[i]}: '$got', not '${lines[i + 1]}'"
    done
}

in_fish() {
    local i got
    for ((i = 0; i < ${#lines[@]}; i += 2)); do
        got=$(offered fish --no-config -c "kvsctl completion fish | source; complete -C 'kvsctl ${lines[i]}'")
        [ "$got" = "${lines[i + 1]}" ] || fail "fish, kvsctl ${lines[i]}: '$got', not '${lines[i + 1]}'"
    done
}

in_zsh() {
    local i all=()
    for ((i = 0; i < ${#lines[@]}; i += 2)); do
        case ${lines[i]} in
            *' '*) all+=("kvsctl ${lines[i]}" "kvsctl ${lines[i]% *} ${lines[i + 1]}") ;;
            *) all+=("kvsctl ${lines[i]}" "kvsctl ${lines[i + 1]}") ;;
        esac
    done
    zsh -f "$source_dir/tests/integration/kvsctl/complete.zsh" "${all[@]}" || fail "zsh does not complete"
}

# Names are those of the cluster given on the same line.
got=$(KVS_ENDPOINTS=$gone offered kvsctl complete-words -- items get --endpoint "$url" no)
[ "$got" = notes ] || fail "with --endpoint it completes '$got', not 'notes'"

for shell in bash fish zsh; do
    command -v "$shell" >/dev/null || {
        echo "skipped: $shell is not installed"
        exit 77
    }
    "in_$shell"
    echo "completion: $shell completes"
done
server_stop
