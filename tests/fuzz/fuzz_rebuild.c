/* SPDX-License-Identifier: MIT
 *
 * replica.snapshot in both directions; the first byte chooses which. Requests to a leader of an
 * ordered and of an unordered table. Answers to a replica that is being rebuilt, for each page it
 * requests: its indexes must equal its items, and afterwards a proper leader can rebuild it. */
#include <stdio.h>
#include <stdlib.h>

#include "fuzz_peers.h"

#define PAGES_MAX 4u

static struct replica_world w;

static void leader_takes(const uint8_t *data, size_t size)
{
    for (uint32_t flags = 0; flags <= REPLICA_HASH; flags++) {
        uint64_t digest;

        replica_world_open(&w, 1, flags, 2);
        (void)replica_put(&w, 0, "a", kvs_slice_str("1"), 0);
        (void)replica_put(&w, 0, "b", kvs_slice_str("2"), 0);
        replica_settle(&w);
        digest = partition_digest(replica_partition(&w, 0));
        peers_ask(&w, "replica.snapshot", data, size);
        /* The first page determines where the journal begins. */
        while (replica_journal_step(&w, 0)) {
        }
        peers_check(w.node[0].asked == NULL ||
                        strcmp(w.node[0].asked->m.method, "replica.snapshot") != 0,
                    "a request for a page waits");
        peers_check(partition_digest(replica_partition(&w, 0)) == digest, "it changes items");
        peers_check(replica_heal(&w), "it breaks the replicas");
        replica_world_close(&w);
    }
}

static void replica_takes(const uint8_t *data, size_t size)
{
    uint32_t page = 0;

    replica_world_open(&w, 1, 0, 2);
    (void)replica_put(&w, 0, "a", kvs_slice_str("1"), 0);
    replica_settle(&w);
    replica_fence(&w, 2);
    w.fenced = 0;
    replica_maps(&w);
    part_health_move(replica_part(&w, 2), HEALTH_LOST);
    replica_upkeep(&w, 2);
    for (uint32_t i = 0; i < 50 && page < PAGES_MAX; i++) {
        uint32_t at = replica_find(&w, "replica.snapshot", 0);

        if (at < w.message_count) {
            peers_answer(&w, at, data, size);
            page++;
        } else if (!replica_journal_step(&w, 2)) {
            break;
        }
    }
    peers_check(partition_verify(replica_partition(&w, 2)) == 0, "indexes differ from the items");
    /* The answers did not come from a leader, so it is rebuilt again. */
    part_health_move(replica_part(&w, 2), HEALTH_LOST);
    peers_check(replica_heal(&w), "it cannot be built any more");
    replica_world_close(&w);
}

int LLVMFuzzerTestOneInput(const uint8_t *data, size_t size)
{
    if (size > 0 && data[0] == PEERS_REQUEST) {
        leader_takes(data + 1, size - 1);
    } else if (size > 0) {
        replica_takes(data + 1, size - 1);
    }
    return 0;
}
