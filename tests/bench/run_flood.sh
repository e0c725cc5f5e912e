#!/usr/bin/env bash
# SPDX-License-Identifier: MIT
#
# One client reads, while 64 others with another token ask as fast as they can and ignore refusals.
set -euo pipefail
# shellcheck source=tests/bench/bench_lib.sh
. "$(dirname "$0")/bench_lib.sh"
: "${RATE:=1000}"

token() { "$BUILD/bin/kvsd" token new --role admin --file "$work/tokens" --name "$@" 2>/dev/null; }
quiet=$(token quiet) limited=$(token limited --rate "$RATE") unlimited=$(token unlimited)
start_kvsd data --set "node.access.tokens_file=$work/tokens"
curl -sf -H "Authorization: Bearer $quiet" --json '{"name": "t"}' "http://127.0.0.1:$kvs_port/v1/tables" >/dev/null
fill t 100000 -H "Authorization: Bearer $quiet"
items=(-p "$kvs_port" -u '/v1/tables/t/items/k{}')

quiet_run() { # NAME [TOKEN OF THE FLOOD] [ITS OPERATION]
    if [ $# -gt 1 ]; then
        "$load" "${items[@]}" -o "$3" -s 600 -H "Authorization: Bearer $2" >/dev/null 2>&1 &
        pids+=("$!")
    fi
    run_load "$1" "${items[@]}" -o get -c 1 -H "Authorization: Bearer $quiet"
    [ $# = 1 ] || stop "$!"
}

for _ in $(seq "$RUNS"); do
    quiet_run alone
    quiet_run gets "$limited" get
    quiet_run puts "$limited" put
    quiet_run unlimited "$unlimited" get
done
p99_row() { row "p99 of GET $2, compared with alone" "$(of "$1" 3) us" "$(of alone 3) us" "$(over "$1" alone 3)"; }
p99_row gets "while another token floods with GET, limited to $RATE/s"
p99_row puts "while another token floods with PUT, limited to $RATE/s"
p99_row unlimited "while another token floods with GET, without a limit"
