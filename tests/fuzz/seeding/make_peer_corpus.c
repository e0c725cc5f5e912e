/* SPDX-License-Identifier: MIT
 *
 * Writes the seeds with messages between storage servers. Run it when these change:
 *
 *   fuzz-make-peer-corpus CORPUS-FOLDER     corpus/{fetch,rebuild} */
#include <stdio.h>
#include <stdlib.h>

#include "fuzz_peers.h"

static struct replica_world w;
static const char *folder;

static void save(const char *name, uint8_t kind, const struct message *m)
{
    char path[512];
    FILE *f;

    (void)snprintf(path, sizeof path, "%s/%s", folder, name);
    f = fopen(path, "we");
    peers_check(f != NULL && fputc(kind, f) == kind && fwrite(m->bytes, 1, m->len, f) == m->len &&
                    fclose(f) == 0,
                "a seed cannot be written");
}

/* Records messages until there are no more, and keeps the longest of each kind. */
static void listen(const char *method, const char *call, const char *answer)
{
    size_t longest[2] = {0, 0};

    for (uint32_t n = 0; n < 3000; n++) {
        for (uint32_t i = 0; i < REPLICAS; i++) {
            (void)replica_journal_step(&w, i);
        }
        if (w.message_count == 0) {
            replica_time(&w, 20);
            continue;
        }
        if (strcmp(w.messages[0].method, method) == 0) {
            const struct message *m = &w.messages[0];

            if (m->len > longest[m->is_answer]) {
                longest[m->is_answer] = m->len;
                save(m->is_answer ? answer : call, m->is_answer ? PEERS_ANSWER : PEERS_REQUEST, m);
            }
        }
        replica_deliver(&w, 0);
    }
}

int main(int argc, char **argv)
{
    if (argc != 2) {
        (void)fprintf(stderr, "usage: %s FOLDER\n", argv[0]);
        return 2;
    }
    folder = argv[1];
    replica_world_open(&w, 1, 0, 2);
    (void)replica_put(&w, 0, "a", kvs_slice_str("{\"color\":\"red\",\"stats\":{\"n\":1}}"), 0);
    (void)replica_put(&w, 0, "b", kvs_slice_str("plain"), 0);
    replica_settle(&w);
    (void)replica_put(&w, 0, "c", kvs_slice_str("{\"color\":\"blue\",\"stats\":{\"n\":2}}"), 0);
    (void)replica_put(&w, 0, "a", kvs_slice(NULL, 0), 0);
    listen("replica.fetch", "fetch/request", "fetch/answer");
    part_health_move(replica_part(&w, 2), HEALTH_LOST);
    replica_upkeep(&w, 2);
    listen("replica.snapshot", "rebuild/request", "rebuild/answer");
    replica_world_close(&w);
    return 0;
}
