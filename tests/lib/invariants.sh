# SPDX-License-Identifier: MIT
# shellcheck shell=bash disable=SC2154,SC2034
#
# The twelve invariants of replication, based on cluster.sh. A scenario has these steps:
#
#   . cluster.sh; . invariants.sh
#   cluster_start 3 3; table_create ..
#   invariants_begin                 writes permanent items, watches leaders and high watermarks
#   load_start ..; load_wait ..; load_mark; <the fault>; load_wait ..; net_heal
#   invariants_end [LEAST]           ends the load and checks them all
#
# check_* read files and need no server. They return 0 if the invariant holds, 1 if it does not,
# with lines that begin with VIOLATION, and 77 if that cannot be decided, with the reason. inv_*
# send requests to the cluster, and end the test if the invariant does not hold.

stable_count=${stable_count:-300}
observer_pid=''

# Prints the result of a check_* on one line; fails if the invariant does not hold.
judge() { # NUMBER TEXT COMMAND ..
    local out rc=0
    out=$("${@:3}") || rc=$?
    case $rc in
        0) echo "invariant $1: $2: holds" ;;
        77) echo "invariant $1: $2: skipped: $out" ;;
        *) fail "invariant $1: $2: does not hold
$out" ;;
    esac
}

violations() { # prints its input as violations; returns 1 if there was any
    local line bad=0
    while IFS= read -r line; do
        [ -n "$line" ] || continue
        echo "VIOLATION  $line"
        bad=1
    done
    return $bad
}

# ---- 4 and 10: replicas are equal -----------------------------------------------------------------

# FILE: GET /v1/tables/{t}/partitions, with replica_status[].digest of every member of the ISR (16 hexadecimal
# digits: a hash of everything committed at hw, equal for equal items; null: it was changing).
check_digests() {
    if jq -e '[.partitions[].replica_status[]?] | any(has("digest")) | not' "$1" >/dev/null; then
        echo "replica_status has no digest"
        return 77
    fi
    jq -r '.partitions[] | . as $p
        | [.replica_status[]? | .node as $n | select(any($p.isr[]; . == $n))] as $r
        | if ($p.isr | length) == 0 then "partition \($p.id) has no replica in sync"
          elif ($r | length) < ($p.isr | length) or any($r[]; has("digest") | not) then
            "partition \($p.id): a replica in sync says nothing"
          elif any($r[]; .digest == null) then "partition \($p.id) is still changing"
          elif ([$r[].hw] | unique | length) > 1 then
            "partition \($p.id): high watermarks \($r | map("\(.node) \(.hw)") | join(", "))"
          elif ([$r[].digest] | unique | length) > 1 then
            "partition \($p.id): digests \($r | map("\(.node) \(.digest)") | join(", "))"
          else empty end' "$1" | violations
}

partitions_fetch() { # FILE
    ask metadata "/v1/tables/$table/partitions?digest=true" >"$1" 2>/dev/null ||
        ask metadata "/v1/tables/$table/partitions" >"$1"
}

digests_settled() {
    partitions_fetch "$work/partitions" || return 1
    check_digests "$work/partitions" >/dev/null || [ $? = 77 ]
}

inv_10_converged() { # [SECONDS]: after healing, without load
    local until=$((SECONDS + ${1:-10}))
    until digests_settled || [ "$SECONDS" -ge "$until" ]; do
        sleep 0.1
    done
    judge "4, 10" "replicas have the same items" check_digests "$work/partitions"
}

# Every partition must accept a write within this time, however long this machine needs for the requests.
inv_10_progress() { # [SECONDS]
    local count i n=0 limit=${1:-10} until answer seen=''
    until=$((SECONDS + limit))
    count=$(ask metadata "/v1/tables/$table" | jq .partitions) || fail "table $table does not respond"
    for ((i = 0; n < count; i++)); do
        [ "$SECONDS" -lt "$until" ] || fail "invariant 10: only the partitions $seen of $count accept writes"
        ask storage "/v1/tables/$table/items/progress-$i" -X PUT -d x 2>/dev/null || { sleep 0.1 && continue; }
        until=$((SECONDS + limit))
        answer=$(tr -d '\r' <"$work/asked.head" | awk 'tolower($1) == "kvs-partition:" { print $2 }')
        [[ " $seen " == *" $answer "* ]] || { seen+=" $answer" && n=$((n + 1)); }
    done
    echo "invariant 10: writes progress in $count partitions: holds"
}

# ---- 5 and 6: leaders and high watermarks over time -------------------------------------------------

# One line for each response of each node to GET /v1/tables/{t}/partitions: {"node", "partitions", ..}.
observe_start() {
    : >"$work/observed"
    (
        trap - EXIT
        while :; do
            for name in $(names_of metadata) $(names_of standalone); do
                body=$(curl -sf --max-time 1 "$(node_url "$name")/v1/tables/$table/partitions") || continue
                printf '{"node":"%s",%s\n' "$name" "${body:1}" # jq would take longer to start than all the rest
            done
            sleep 0.2
        done
    ) >>"$work/observed" &
    observer_pid=$!
    proxy_pid[observer]=$observer_pid
}

observe_stop() {
    kill "$observer_pid" 2>/dev/null || true
    wait "$observer_pid" 2>/dev/null || true
    unset "proxy_pid[observer]"
    sed -i -n '/^{.*}$/p' "$work/observed"
}

check_leaders() { # FILE of observations: there is at most one leader per epoch
    if [ ! -s "$1" ]; then
        echo "nothing was observed"
        return 77
    fi
    jq -r -n 'reduce (inputs | .partitions[] | select(.leader != null)) as $p ({};
            .["\($p.id) in epoch \($p.leader_epoch)"] |= (. + [$p.leader] | unique))
        | to_entries[] | select(.value | length > 1)
        | "partition \(.key) was led by \(.value | join(" and "))"' "$1" | violations
}

# FILE contains observations in order: the high watermarks reported by leaders. A leader with the same or a newer
# epoch must not report a lower value. A leader that has not caught up with its predecessor reports null.
check_high_watermarks() {
    if [ ! -s "$1" ]; then
        echo "nothing was observed"
        return 77
    fi
    jq -r -n '[foreach (inputs | .partitions[] | . as $p | .replica_status[]?
            | select(.node == $p.leader and .hw != null and (.role // "leader") == "leader")
            | {id: $p.id, epoch: $p.leader_epoch, hw, node}) as $x ({last: {}, bad: null};
            .last["\($x.id)"] as $l
            | .bad = (if $l != null and $x.epoch >= $l.epoch and $x.hw < $l.hw
                then "partition \($x.id): \($x.node) says \($x.hw) in epoch \($x.epoch) after \($l.node) said \($l.hw) in epoch \($l.epoch)"
                else null end)
            | if $l == null or $x.epoch >= $l.epoch then .last["\($x.id)"] = $x else . end;
            .bad // empty)] | unique[]' "$1" | violations
}

# ---- lists ----------------------------------------------------------------------------------------

# All items of a list or query as lines of JSON. Each page comes from any node that responds, which may take a while
# during a failover.
walk() { # PATH-WITH-QUERY FILE [NODE]
    local cursor='' page=$work/page
    : >"$2"
    while :; do
        wait_for 30 "a page of $1" walk_page "$1${cursor:+&cursor=$cursor}" "$page" "${3:-}"
        jq -cr '.next // "", .items[]' "$page" >"$page.lines"
        { read -r cursor && cat >>"$2"; } <"$page.lines"
        [ -n "$cursor" ] || break
    done
}

walk_page() { # PATH FILE NODE
    if [ -n "$3" ]; then
        node_get "$3" "$1" >"$2" 2>/dev/null
    else
        ask storage "$1" >"$2" 2>/dev/null
    fi
}

# ---- 7: indexes ------------------------------------------------------------------------------------

# The required contents of an index, derived from the items: one line "value<TAB>key" for each distinct value of an
# item. For an index with a path, the values come from the document and not from the server's response.
index_expected() { # ITEMS INDEX-JSON
    jq -r --argjson x "$2" '
        def pointer($p): reduce ($p | split("/")[1:][] | gsub("~1"; "/") | gsub("~0"; "~")) as $k (.;
            if type == "array" then .[$k | tonumber? // infinite] elif type == "object" then .[$k] else null end);
        select(.expires_at == null) | (.key // .key_base64) as $key
        | (if $x.path == null then .indexes[$x.name] // []
           elif .content_type == "application/json" then (.value | fromjson? | pointer($x.path)) else null end)
        | (if type == "array" then .[] else . end) | select(type == $x.type) | "\(tojson)\t\($key)"' "$1" |
        sort -u
}

index_found() { # ENTRIES: the keys, each as often as the response contains it
    jq -r 'select(.expires_at == null) | .key // .key_base64' "$1" | sort
}

# ITEMS ENTRIES INDEX-JSON: the items of a table, and the complete result of a query over the whole index. Items
# that may expire between the two are ignored.
check_index() {
    diff <(index_expected "$1" "$3" | cut -f2 | sort) <(index_found "$2") |
        sed -n "s/^< /missing from the index: /p; s/^> /in the index, but not in an item: /p" | violations
}

# Queries up to 25 values of the index, spread evenly, one by one.
inv_7_values() { # ITEMS INDEX-JSON NODE
    local name value encoded
    name=$(jq -r .name <<<"$2")
    index_expected "$1" "$2" >"$work/index.expected"
    while IFS=$'\t' read -r value encoded; do
        walk "/v1/tables/$table/indexes/$name/items?read=any&values=false&limit=1000&eq=$encoded" "$work/index.found" "$3"
        diff <(awk -F'\t' -v v="$value" '$1 == v { print $2 }' "$work/index.expected" | sort) \
            <(index_found "$work/index.found") >/dev/null ||
            fail "invariant 7: index $name at $3: the items with $value are not those found"
    done < <(cut -f1 "$work/index.expected" | sort -u | awk '{ v[NR] = $0 }
        END { for (i = 1; i <= NR; i += NR > 25 ? NR / 25 : 1) print v[int(i)] }' | jq -rR '"\(.)\t\(fromjson | tostring | @uri)"')
}

inv_7_indexes() { # NODE: without load
    local index items=$work/index.items
    while IFS= read -r index; do
        walk "/v1/tables/$table/items?read=any&limit=1000" "$items" "$1"
        walk "/v1/tables/$table/indexes/$(jq -r .name <<<"$index")/items?read=any&values=false&limit=1000" \
            "$work/index.entries" "$1"
        judge 7 "index $(jq -r .name <<<"$index") at $1 is that of $(wc -l <"$items") items" \
            check_index "$items" "$work/index.entries" "$index"
        inv_7_values "$items" "$index" "$1"
    done < <(ask metadata "/v1/tables/$table" | jq -c '.indexes[]')
}

# ---- 8: a pass --------------------------------------------------------------------------------------

# Items that no other client changes.
stable_put() {
    local i
    for ((i = 0; i < stable_count; i++)); do
        printf '{"op":"put","key":"stable-%05d","content_type":"application/json","value":"{\\"n\\":%d}"}\n' \
            "$i" "$i"
    done >"$work/stable.batch"
    ask storage "/v1/tables/$table/batch" -H 'Content-Type: application/x-ndjson' \
        --data-binary "@$work/stable.batch" >"$work/stable.answer" || fail "cannot write the permanent items"
    [ "$(grep -c '"status":20[14]' "$work/stable.answer")" = "$stable_count" ] ||
        fail "not all permanent items were written"
    seq -f 'stable-%05g' 0 $((stable_count - 1)) >"$work/stable"
}

# KEYS STABLE: the keys returned by a pass, in order, and those that existed throughout.
check_pass() {
    {
        LC_ALL=C sort "$1" | uniq -d | sed 's/^/twice: /'
        LC_ALL=C sort -c "$1" 2>&1 | sed 's/^/out of order: /'
        LC_ALL=C comm -23 <(LC_ALL=C sort -u "$2") <(LC_ALL=C sort -u "$1") | sed 's/^/missing: /'
    } | head -n 20 | violations
}

inv_8_full_pass() { # [PAGE]: may run while nodes fail
    walk "/v1/tables/$table/items?values=false&limit=${1:-37}" "$work/pass"
    jq -r '.key // empty' "$work/pass" >"$work/pass.keys"
    judge 8 "a pass over $(wc -l <"$work/pass.keys") keys is whole" \
        check_pass "$work/pass.keys" "$work/stable"
}

# ---- 1 and 9: items -------------------------------------------------------------------------------

check_stable() { # ITEMS: each permanent item has its original value
    jq -r 'select(.key // "" | startswith("stable-")) | select((.key | ltrimstr("stable-") | tonumber) as $n
        | .value != "{\"n\":\($n)}") | "\(.key) is \(.value)"' "$1" | violations
}

check_expired() { # ITEMS MS: none has a deadline before that time
    jq -r --argjson now "$2" 'select(.expires_at != null and .expires_at < $now)
        | "\(.key) expired at \(.expires_at)"' "$1" | violations
}

inv_1_9_items() { # NODE: the contents of this node
    local now
    now=$(($(date +%s%3N) - 20))
    walk "/v1/tables/$table/items?read=any&limit=1000" "$work/items" "$1"
    jq -r '.key // empty' "$work/items" >"$work/items.keys"
    judge 1 "items that stay are at $1" check_pass "$work/items.keys" "$work/stable"
    judge 1 "and have their values" check_stable "$work/items"
    judge 9 "nothing expired is at $1" check_expired "$work/items" "$now"
}

# ---- 11: a flipped bit ------------------------------------------------------------------------------

flip_bit() { # FILE OFFSET BIT
    local byte
    byte=$(od -An -tu1 -j "$2" -N 1 "$1" | tr -d ' ')
    [ -n "$byte" ] || fail "$1 has no byte $2"
    # shellcheck disable=SC2059
    printf "\\x$(printf '%02x' $((byte ^ (1 << $3))))" |
        dd of="$1" bs=1 seek="$2" conv=notrunc status=none
}

# Finds a text in the files of a directory: prints "file offset", or nothing.
find_bytes() { # DIRECTORY TEXT
    grep -rabo -m 1 -F -- "$2" "$1" 2>/dev/null | head -n 1 | awk -F: '{ print $1, $2 }'
}

# Flips a bit of an item in the journal of NAME, which is not running; TEXT is part of its key. The node must either
# not start, or report the file and continue with data from its peers. No wrong value may be served.
inv_11_flipped_bit() { # NAME TEXT
    local file offset
    read -r file offset <<<"$(find_bytes "$work/$1/data" "$2")"
    if [ -z "${offset:-}" ]; then
        echo "invariant 11: skipped: '$2' is not found as plain text in the files of $1"
        return
    fi
    flip_bit "$file" "$offset" 3
    : >"$work/$1/log"
    node_start "$1"
    wait_for 60 "$1 to notice the flipped bit in $file" said_or_ended "$1" "$(basename "$file")"
    echo "invariant 11: $1 noticed the flipped bit at $offset in $(basename "$file"): holds"
}

said_or_ended() { # NAME TEXT: a node that has exited must have reported it, too
    grep -E 'level=(warn|error)|^kvsd: |error:' "$work/$1/log" | grep -qF -- "$2"
}

# ---- 12: recovery -----------------------------------------------------------------------------------

# Prints the duration of the recovery and the memory used; fails above the limit.
inv_12_bounded() { # NAME MIB
    local ms rss
    ms=$(sed -n 's/.*event=recovered.* ms=\([0-9]*\).*/\1/p' "$work/$1/log" | tail -n 1)
    rss=$(($(awk '/^VmRSS:/ { print $2 }' "/proc/${node_pid[$1]}/status") / 1024))
    [ -n "$ms" ] || fail "invariant 12: $1 does not say how long its recovery took"
    [ "$rss" -le "$2" ] || fail "invariant 12: $1 takes $rss MiB, more than $2"
    echo "invariant 12: $1 recovered in $ms ms and takes $rss MiB of $2: holds"
}

# ---- all --------------------------------------------------------------------------------------------

invariants_begin() {
    stable_put
    observe_start
}

invariants_end() { # [LEAST acknowledged writes before the mark]
    local name
    inv_10_progress 10
    load_end "${1:-0}"
    inv_10_converged 10
    observe_stop
    judge 5 "one leader per epoch" check_leaders "$work/observed"
    judge 6 "high watermarks" check_high_watermarks "$work/observed"
    inv_8_full_pass 37
    for name in $(names_of storage) $(names_of standalone); do
        node_runs "$name" || continue
        inv_1_9_items "$name"
        inv_7_indexes "$name"
    done
}
