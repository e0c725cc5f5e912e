/* SPDX-License-Identifier: MIT
 *
 * Messages between storage servers, for targets that use replica_world.h. */
#ifndef KVS_TESTS_FUZZ_PEERS_H
#define KVS_TESTS_FUZZ_PEERS_H

#include <stdint.h>

#include "replica/wire.h"
#include "replica_world.h"

int LLVMFuzzerTestOneInput(const uint8_t *data, size_t size);

/* The first byte of an input. */
enum { PEERS_REQUEST = 0, PEERS_ANSWER = 1 };

static inline void peers_check(int holds, const char *what)
{
    if (!holds) {
        (void)fprintf(stderr, "fuzz: %s\n", what);
        abort();
    }
}

/* Sends these bytes as a call of n1 to n0 and discards the answer. */
static inline void peers_ask(struct replica_world *w, const char *method, const uint8_t *bytes,
                             size_t len)
{
    struct message m = {.from = 1, .to = 0, .len = len};

    (void)snprintf(m.method, sizeof m.method, "%s", method);
    m.bytes = malloc(len + (len == 0));
    peers_check(m.bytes != NULL, "out of memory");
    memcpy(m.bytes, bytes, len);
    w->messages[w->message_count++] = m;
    replica_deliver(w, w->message_count - 1);
}

/* Replaces the answer to a call by these bytes and delivers it to the caller. */
static inline void peers_answer(struct replica_world *w, uint32_t i, const uint8_t *bytes,
                                size_t len)
{
    struct message *m = &w->messages[i];

    peers_check(i < w->message_count, "nobody asks");
    free(m->bytes);
    m->bytes = malloc(len + (len == 0));
    peers_check(m->bytes != NULL, "out of memory");
    memcpy(m->bytes, bytes, len);
    m->len = len;
    m->is_answer = 1;
    m->status = 200;
    replica_deliver(w, i);
}

#endif
