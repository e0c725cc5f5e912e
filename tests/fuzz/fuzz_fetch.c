/* SPDX-License-Identifier: MIT
 *
 * replica.fetch in both directions; the first byte chooses which. After any request the leader
 * answers and its replicas are unchanged. After any answer, as it is and with valid checksums, the
 * indexes of the follower equal its items. */
#include <stdio.h>
#include <stdlib.h>

#include "fuzz_peers.h"

#define STEPS_MAX 40u

static struct replica_world w;

/* Corrects the checksums, as far as the sizes make sense. */
static void seal(uint8_t *at, size_t len)
{
    if (len < FETCH_ANSWER_SIZE) {
        return;
    }
    at += FETCH_ANSWER_SIZE;
    len -= FETCH_ANSWER_SIZE;
    while (len >= FETCH_ENTRY_SIZE) {
        struct fetch_entry e;
        size_t left;

        fetch_entry_get(&(struct kvs_reader){kvs_slice(at, len), 0}, &e);
        at += FETCH_ENTRY_SIZE;
        len -= FETCH_ENTRY_SIZE;
        left = e.size < len ? e.size : len;
        len -= left;
        while (left >= KVS_BATCH_HEADER_SIZE) {
            uint32_t total = kvs_get_u32((const char *)at + 8);

            if (total < KVS_BATCH_HEADER_SIZE || total > left) {
                break;
            }
            kvs_put_u32((char *)at, KVS_BATCH_MAGIC);
            kvs_put_u32((char *)at + 4, kvs_crc32c(0, at + 8, total - 8));
            at += total;
            left -= total;
        }
        at += left;
    }
}

static void follower_takes(const uint8_t *data, size_t size)
{
    uint32_t i = 0;

    /* They wait at the leader, which answers, and they ask again. */
    while (w.node[0].asked != NULL) {
        replica_time(&w, 600);
    }
    while (w.message_count > 0 && replica_find(&w, "replica.fetch", 1) < w.message_count) {
        replica_deliver(&w, replica_find(&w, "replica.fetch", 1));
    }
    while (i < w.message_count && w.messages[i].from != 1) {
        i++;
    }
    peers_answer(&w, i, data, size);
    for (uint32_t n = 0; n < STEPS_MAX; n++) {
        (void)replica_journal_step(&w, 1);
        i = 0;
        while (i < w.message_count && (w.messages[i].from != 1 || w.messages[i].is_answer)) {
            i++;
        }
        if (i < w.message_count) { /* the same answer again, as a faulty leader would send it */
            peers_answer(&w, i, data, size);
        }
    }
    peers_check(partition_verify(replica_partition(&w, 1)) == 0, "indexes differ from the items");
    (void)partition_digest(replica_partition(&w, 1));
}

static void leader_takes(const uint8_t *data, size_t size)
{
    uint64_t digest = partition_digest(replica_partition(&w, 0));

    peers_ask(&w, "replica.fetch", data, size);
    for (uint32_t i = 0; i < 20 && w.node[0].asked != NULL; i++) {
        replica_time(&w, 500);
    }
    peers_check(partition_digest(replica_partition(&w, 0)) == digest, "a fetch changes items");
    peers_check(partition_hw(replica_partition(&w, 0)) <= partition_leo(replica_partition(&w, 0)),
                "the high watermark is behind the end");
}

int LLVMFuzzerTestOneInput(const uint8_t *data, size_t size)
{
    static uint8_t copy[1 << 20];

    if (size < 1 || size > sizeof copy) {
        return 0;
    }
    for (int sealed = 0; sealed < 2; sealed++) {
        memcpy(copy, data + 1, size - 1);
        if (sealed) {
            seal(copy, size - 1);
        }
        replica_world_open(&w, 1, 0, 2);
        (void)replica_put(&w, 0, "a", kvs_slice_str("{\"color\":\"red\",\"stats\":{\"n\":1}}"), 0);
        (void)replica_put(&w, 0, "b", kvs_slice_str("plain"), 0);
        replica_settle(&w);
        if (data[0] == PEERS_REQUEST) {
            leader_takes(copy, size - 1);
            sealed = 1;
        } else {
            follower_takes(copy, size - 1);
        }
        replica_world_close(&w);
    }
    return 0;
}
