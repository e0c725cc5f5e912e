/* SPDX-License-Identifier: MIT
 *
 * The clients of the program `history`: see history.c. */
#ifndef KVS_TESTS_HISTORY_LOAD_H
#define KVS_TESTS_HISTORY_LOAD_H

#include <pthread.h>
#include <stdatomic.h>
#include <stdint.h>
#include <stdio.h>

#include "history_file.h"
#include "http_client.h"

#define LOAD_ENDPOINTS_MAX 16u
#define LOAD_CLIENTS_MAX   64u
#define LOAD_SLOTS_MAX     1024u
#define LOAD_PAD_MAX       4096u
#define LOAD_BATCH_MAX     4u
#define LOAD_WORD          48u

enum load_kind {
    LOAD_GET,
    LOAD_ANY,
    LOAD_PUT,
    LOAD_CAS,
    LOAD_DEL,
    LOAD_BATCH,
    LOAD_TTL,
    LOAD_KINDS
};

struct load_options {
    struct http_peer endpoints[LOAD_ENDPOINTS_MAX]; /* as given; each client has copies */
    const char *endpoint_ids[LOAD_ENDPOINTS_MAX];   /* or NULL */
    uint32_t endpoint_count;
    const char *table, *prefix;
    uint32_t clients, slots, key_ops, ttl_ms, pad, timeout_ms, tries, pause_us, final_s;
    uint32_t mix[LOAD_KINDS], mix_sum;
    uint64_t seed;
    int idempotent, direct;
    /* The run. */
    FILE *out;
    uint64_t epoch_ns;
    _Atomic int64_t ops_left;
    _Atomic int stop;
    _Atomic uint32_t used[LOAD_SLOTS_MAX]; /* number of operations in each slot so far */
    _Atomic uint32_t outcomes[4], retries, refused, torn;
};

extern struct load_options load;

/* An operation as it will be recorded. */
struct load_op {
    enum history_kind kind;
    enum history_outcome outcome;
    uint32_t slot, generation, sequence;
    uint64_t begin, end, ttl_ms;
    char key[LOAD_WORD], value[LOAD_WORD], expect[LOAD_WORD], seen[LOAD_WORD], version[LOAD_WORD];
    char if_version[LOAD_WORD]; /* of expect; empty if that is nil */
    char place[160];
};

/* What a client last knew about the key of a slot. */
struct load_known {
    uint32_t generation;
    char value[LOAD_WORD], version[LOAD_WORD];
};

struct client {
    pthread_t thread;
    uint32_t number, sequence, at; /* at: the endpoint in use */
    uint64_t rng;
    struct http_peer peers[LOAD_ENDPOINTS_MAX];
    struct http_answer answer;
    struct load_known known[LOAD_SLOTS_MAX];
    char *request;
    size_t request_len;
    const char *body;
};

void load_client_init(struct client *c, uint32_t number);
void load_client_fini(struct client *c);
void *load_client_run(void *client);

/* Reads every key that was used. Returns how many could not be read. */
uint32_t load_read_all(struct client *c);

#endif
