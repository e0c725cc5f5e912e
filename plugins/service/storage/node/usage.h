/* SPDX-License-Identifier: MIT
 *
 * What clients do with each table on this server, for /metrics and GET /v1/tables/{t}/partitions.
 *
 * A request counts on the server that the client has called, so that the sum over all servers has
 * it once. Hits, misses and evictions count where the partition is.
 *
 * Requests and older maps may still point to the counters of a table that was dropped. So these are
 * not freed, but kept for the next new table. */
#ifndef STORAGE_USAGE_H
#define STORAGE_USAGE_H

#include "../../checkup.h"
#include "kvs/transport.h"
#include "service.h"

#define USAGE_COUNT 9u
/* The series of a table: its counters, this gauge, and the histograms of reads and writes. */
#define USAGE_MEMORY  USAGE_COUNT
#define USAGE_SECONDS (USAGE_MEMORY + 1)
#define USAGE_SERIES  (USAGE_SECONDS + 2)

/* The counters of one loop, which are read and written atomically. */
struct usage_cell {
    struct kvs_timed_operations calls;
    uint64_t hits, misses, evictions;
    uint64_t left_out[KVS_INDEX_COUNT_MAX]; /* items, for each index of the table */
    uint64_t apart[7];                      /* keeps loops from sharing a cache line */
};

struct left_out_series {
    struct kvs_metric_ref *ref; /* NULL: none */
    uint32_t index_id;
};

struct usage {
    /* Used only on loop 0. */
    struct usage *next;
    uint32_t table_id;
    char name[KVS_TABLE_NAME_SIZE_MAX + 1];
    struct kvs_metric_ref *series[USAGE_SERIES]; /* NULL: the table has none of its own */
    uint64_t shown[USAGE_COUNT];                 /* the sums as far as the metrics have them */
    struct left_out_series left_out[KVS_INDEX_COUNT_MAX];

    _Atomic uint32_t called;         /* procedure_mark of a call since the last report; or 0 */
    _Atomic uint64_t memory_bytes;   /* see partition_conf.table_bytes */
    uint64_t inherited[USAGE_COUNT]; /* atomic; the part of the sums that is from former tables */
    struct usage_cell cells[];       /* [loop_count] */
};

void usage_init(struct storage *s);
/* Gives the tables of a map that has just been read their counters. On loop 0. */
void usage_attach(struct storage *s, struct map *m);
/* Brings the metrics up to date. On loop 0. */
void usage_show(struct storage *s);
void usage_fini(struct storage *s);
/* Takes over what a partition has counted since the last call. Returns the new evictions. */
uint64_t usage_of_part(const struct table *t, struct part *part, const struct partition_stats *st);
/* Writes the counters of a table as a JSON object. */
void usage_put(struct kvs_buf *b, const struct storage *s, const struct table *t);

/* The items that indexes leave out (left_out.c). Each loop counts those of its partitions; loop 0
 * shows the sums as metrics, and ends these when the table is gone. */
void left_out_count(const struct loop *l, const struct table *t);
void left_out_show(struct storage *s, struct usage *u);
void left_out_end(struct storage *s, struct usage *u);

/* Has a client's request counted for this table when it completes. */
static inline void usage_charge(struct kvs_request *req, const struct table *t)
{
    if (req->access != KVS_ACCESS_PEER && t->usage != NULL) {
        req->usage = &t->usage->cells[req->loop].calls.operations.usage;
        req->flags |= KVS_REQUEST_OPERATIONS | KVS_REQUEST_TIMED;
    }
}

/* Has the request also counted for this table, after usage_charge for another one. */
static inline void usage_charge_further(struct kvs_request *req, const struct table *t)
{
    struct kvs_further_usage *further;

    if (req->usage == NULL || t->usage == NULL || !KVS_HAS(req, further_usage)) {
        return;
    }
    further = kvs_arena_xcalloc(&req->arena, sizeof *further);
    further->usage = &t->usage->cells[req->loop].calls.operations.usage;
    further->next = req->further_usage;
    req->further_usage = further;
}

/* Notes for the metadata leader that a procedure is called in this table. */
static inline void usage_note_call(const struct table *t, struct kvs_slice procedure)
{
    if (t->usage != NULL && atomic_load_explicit(&t->usage->called, memory_order_relaxed) == 0) {
        atomic_store_explicit(&t->usage->called, procedure_mark(procedure), memory_order_relaxed);
    }
}

/* Those calls as [[table id, mark]..], one for each table and only once; or NULL. On loop 0. */
json_t *usage_calls(struct storage *s);

#endif
