#!/usr/bin/env bash
# SPDX-License-Identifier: MIT
#
# Processor time of queries and patches over HTTP, each beside the plainer request that it replaces or extends.
set -euo pipefail
# shellcheck source=tests/bench/bench_lib.sh
. "$(dirname "$0")/../bench_lib.sh"

owners=100 items=100000

ticket() { # OWNER STATUS CREATED TITLE
    local text="The printer on the second floor takes paper from the wrong tray, although the settings name the right one."
    printf '{"owner":"%s","status":"%s","created":%s,"title":"%s","text":"%s","tags":["paper","printer"],"answer":"%s"}' \
        "$@" "$text" "$text $text"
}

# Each owner has 1,000 tickets, of which a quarter are open.
tickets_fill() { # TABLE
    local file
    awk -v items=$items -v owners=$owners -v ticket="$(ticket u%015d %s %d 'Ticket %d')" 'BEGIN {
        for (i = 0; i < items; i++)
            printf "{\"op\":\"put\",\"key\":\"k%015d\",\"json\":" ticket "}\n",
                i, i % owners, int(i / owners) % 4 ? "closed" : "open", 1800000000 + i, i
    }' | split -l 500 - "$work/$1.batch."
    for file in "$work/$1".batch.*; do
        curl -sf -o /dev/null -H 'Content-Type: application/x-ndjson' --data-binary "@$file" \
            "http://127.0.0.1:$kvs_port/v1/tables/$1/batch" || fail "the table $1 cannot be filled"
    done
}

measure() { # NAME REQUESTS LOAD_OPTIONS..
    cost "$1" "$kvs_pid" "$2" run_load rates -p "$kvs_port" -c 16 -n "$2" "${@:3}"
}

start_kvsd kvs --set plugins.persistence.wal.snapshot_interval=24h
create_table plain
create_table tickets '"indexes":[{"name":"inbox","path":"$.owner,$.status,$.created","type":"string,string,number"}]'
tickets_fill plain
tickets_fill tickets

item='items/k{}' inbox='/v1/tables/tickets/indexes/inbox/items?eq=u{}'
open=$(curl -sf "http://127.0.0.1:$kvs_port${inbox/\{\}/000000000000007}&eq=open&count=true" | jq .count)
[ "$open" = 250 ] || fail "an owner has $open open tickets"
for _ in $(seq "$RUNS"); do
    measure get 30000 -k $items -u "/v1/tables/tickets/$item"
    measure newest 5000 -k $owners -u "$inbox&eq=open&order=desc&limit=20"
    measure page 2000 -k $owners -u "$inbox&limit=100"
    measure select 2000 -k $owners -u "$inbox&limit=100&select=\$.title,\$.status"
    measure count 1000 -k $owners -u "$inbox&count=true"
    measure filtered 1000 -k $owners -u "$inbox&count=true&where=@.status==%22open%22"
done
whole=$(ticket 'u{}' open 1800000000 Ticket)
for _ in $(seq "$RUNS"); do
    measure plain 20000 -k $items -o put -u "/v1/tables/plain/$item" -j "$whole"
    measure put 20000 -k $items -o put -u "/v1/tables/tickets/$item" -j "$whole"
    measure patch 20000 -k $items -o patch -u "/v1/tables/tickets/$item" -j '{"owner":"u{}"}'
done
cost_row "the 20 newest open tickets of an owner, from a compound index, compared with a GET" newest get
cost_row "a page of 100 with two selected members, compared with whole items" select page
cost_row "a count of 1,000 entries, compared with a GET" count get
cost_row "the same with a filter, compared with none" filtered count
cost_row "a PUT into a table with the index, compared with a table without" put plain
cost_row "a merge patch of an indexed member, compared with a PUT of the whole item" patch put
