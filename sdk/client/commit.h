/* SPDX-License-Identifier: MIT
 *
 * The request of a transaction, which commit.c sends and transaction.c builds for a function. */
#ifndef CLIENT_COMMIT_H
#define CLIENT_COMMIT_H

#include "client_private.h"

/* The longest reservation that servers allow. */
#define COMMIT_RESERVE_MS 2000u

struct commit {
    struct kvs_buf lines;
    struct kvs_buf only_reads; /* a byte for each operation: whether it changes nothing */
    /* Of the first item or else query, whose leader gets the request. They are borrowed. */
    const char *table;
    struct kvs_slice partition_key;
    uint32_t has_item, has_query;
    uint32_t is_write;
    uint32_t acks;               /* of the first write */
    const char *idempotency_key; /* NULL: a new one */
    const char *reservation;     /* or NULL */
    uint32_t reserves;           /* its items stay reserved */
    const char *positions;       /* for the header KVS-Positions, or NULL */
    uint32_t is_of_function;
    uint32_t is_shielded; /* kvs_client_interrupt does not end it */
    /* Operations before this one are the client's, so errors do not count them. */
    uint32_t own_from;
    uint64_t timeout_ms;
};

void commit_init(struct commit *m, uint64_t timeout_ms);
void commit_fini(struct commit *m);
/* Appends an operation that op_check has accepted. */
void commit_add(struct commit *m, const char *table, const struct kvs_op *op);
/* Appends a query. `line` is from line_write_query, and if_version may be NULL. */
void commit_add_query(struct commit *m, const char *table, struct kvs_slice partition_key,
                      struct kvs_slice line, const char *if_version);
void commit_append(struct commit *m, const struct commit *more);
/* Sends it and waits. The result is never NULL. */
struct kvs_result *commit_run(struct kvs_client *c, const struct commit *m);

/* ---- moment.c -------------------------------------------------------------------------------- */

struct json_t;

/* Returns how far the logs were committed at the moment of a read with the positions "logs", or
 * NULL if the response does not say. Free it with moment_free. */
struct json_t *moment_of(const struct kvs_result *read);
void moment_free(struct json_t *take_logs);
/* Whether all items of a read with the positions "items" were the same at that moment. */
int moment_has(const struct json_t *logs, const struct kvs_result *read);

#endif
