/* SPDX-License-Identifier: MIT
 *
 * Shared by the files for batches: the state of a batch request.
 *
 *   batch.c           sends the operations to their partitions
 *   batch_read.c      parses operations
 *   batch_rewrites.c  links the gets of an item with its later writes
 *   batch_groups.c    sorts the operations by partition
 *   batch_away.c      operations for partitions that other servers lead
 *   batch_answer.c    writes the results
 *
 * A batch may have 10,000 operations. Parsing, writing and rendering are divided into slices, one
 * in each round of the event loop, so that other requests do not wait long.
 *
 * An atomic batch is a transaction, and is only parsed here; see transactions/. In a restore, and
 * as the retry of a request that has run that way, it is one group that is written in one go. */
#ifndef STORAGE_BATCH_H
#define STORAGE_BATCH_H

#include "api/writes/writes.h"

/* The size of a slice. It takes a fraction of a millisecond. */
#define BATCH_SLICE_COUNT 500u
#define BATCH_SLICE_SIZE  (256u << 10)
#define BATCH_SLICE_WORK  512u /* for writing; see write_batch.work */
#define BATCH_PATCHED_MAX (16 << 20)

struct reading;

/* A table that a transaction names. */
struct named_table {
    struct named_table *next;
    struct kvs_slice name;
    uint64_t naming; /* UINT64_MAX: there was no such table */
};

struct operation {
    struct write_op op;
    const struct named_table *table; /* only in a transaction */
    uint32_t partition, position;    /* position: index within its group */
    uint32_t begin;         /* S7: the place at which the first slice of its group begins */
    struct group *group;    /* NULL if the operation is invalid */
    const char *wrong;      /* why it is invalid, or NULL */
    struct kvs_slice text;  /* the operation as written in the body */
    struct kvs_slice value; /* what its result announces in the lean form */
    /* U6: it is a query. Then `op` is a check without a key, and transactions/query.c parses the
     * text. */
    uint32_t is_query;
};

/* A result as received from another server. */
struct away_result {
    struct kvs_slice json, value; /* the value is empty, except in the lean form */
};

/* The operations of one partition. */
struct group {
    struct group *next;    /* next group on the same loop */
    struct write_batch wb; /* all operations of the group; they are written in slices */
    struct batch_request *b;
    struct kvs_arena arena; /* used only by the partition's loop */
    struct ticket ticket;
    uint64_t size; /* of the keys and values that it adds */
    uint32_t partition;
    uint32_t goes;   /* 1 if the group is sent in this attempt */
    uint32_t given;  /* number of operations already passed to the partition */
    uint32_t slices; /* in how many slices */
    uint32_t place;  /* S7: where the next slice begins */
    /* The table was frozen or split while the group was written, and `given` operations were not
     * refused. */
    uint32_t is_cut;
    uint32_t under_way; /* slices in progress, plus 1 until all have been passed */
    uint32_t undecided; /* the result of a get is not known yet (WRITE_UNDECIDED) */
    uint32_t anew;      /* a write was executed, not replayed from an earlier request */
    /* Error of the whole group, or 0. KVS_EUNREACHABLE: nothing was written, so the group can be
     * sent again. */
    int rc;
    /* For a partition that another server leads. */
    struct away away;            /* used if away.call.peer is not NULL */
    struct away_result *results; /* [wb.count]; NULL if there are none */
};

struct batch_loop {
    struct kvs_task task;
    struct batch_request *b;
    struct group *groups;
    /* A small patch can write a large value. So the task pauses while the values that its patches
     * have written, and that are not acknowledged yet, exceed BATCH_PATCHED_MAX. */
    int64_t patched_bytes;
    uint32_t is_paused;
    uint64_t horizon;      /* for the groups that only read */
    struct hold_wait wait; /* after one slice has waited in vain, the next ones do not wait */
    struct search *search; /* in the arena of one of its groups; or NULL */
    struct kvs_reservation results; /* the values that its groups have read */
};

struct batch_request {
    struct storage *svc;
    struct kvs_request *req;
    struct operation *ops;    /* [count]; names and values point into the body or the arena */
    struct group **groups;    /* [group_count] */
    struct kvs_slice *roots;  /* for write_batch.root, by root; NULL without an idempotency key */
    struct kvs_slice shape;   /* of a group that another server has sent; see batch_groups.c */
    struct kvs_slice body;    /* of the request, without that */
    uint32_t first_id;        /* of the table */
    uint64_t naming;          /* likewise */
    uint32_t has_begun;       /* a group was cut, so the request cannot start again elsewhere */
    struct batch_loop *loops; /* [loop_count] */
    uint32_t count, group_count, table_id, ndjson, atomic, acks;
    uint32_t is_lean;           /* the response has the lean form, unless it is a transaction */
    uint32_t is_transaction;    /* it is atomic, and not part of a restore */
    uint32_t names_tables;      /* its operations do, so it has no table of its own */
    struct named_table *tables; /* of a transaction; the first operation's is the last */
    uint32_t leaves_room;       /* B3: it fills a copy beside other tables */
    enum verdict verdict;       /* of admit_together, for the groups on this server */
    uint64_t max_value_bytes;
    struct idempotency id;           /* its hash is that of all operations */
    uint64_t max_bytes;              /* maximum size of the response */
    _Atomic int64_t room;            /* bytes of max_bytes left for the values of gets */
    _Atomic uint64_t reserved_bytes; /* the sum of the reservations of its loops */
    struct gather gather;
    void (*go_on)(struct kvs_task *later); /* see batch_later */
    struct kvs_task later;                 /* used by batch_later */
    struct reading *reading;               /* state of the parser */
    struct kvs_buf out;                    /* the response */
    uint32_t rendered;                     /* number of results written to `out` */
    uint32_t attached;     /* number of operations whose values follow these, in the lean form */
    uint64_t values_bytes; /* of all the values that the results announce */
};

/* Allocates memory for the operations, if the server has room for it. A transport may have made
 * copies of the body, which belong to the same request. */
static inline void *batch_alloc(struct batch_request *b, size_t size)
{
    return kvs_arena_reserve(&b->req->arena, size, 2 * b->req->body.len);
}

static inline uint32_t batch_count_max(const struct batch_request *b)
{
    return b->names_tables ? TRANSACTION_OPERATION_COUNT_MAX : KVS_BATCH_OPERATION_COUNT_MAX;
}

/* Calls `run` in the next round of this loop. */
void batch_later(struct batch_request *b, void (*run)(struct kvs_task *task));

/* batch_read.c. Parses the body into ops and count. Returns 0; KVS_EBUSY if it has to be called
 * again in a later round; KVS_EINVAL with a message; KVS_ETOOMANY or KVS_ENOMEM. If a part of the
 * body is valid JSON but not a valid operation, this is not an error: `wrong` of the operation is
 * set. `t` is NULL if the operations name their tables. */
int batch_read(struct batch_request *b, const struct table *t, const char **ret_detail);

/* batch.c. Responds to an error of batch_read. */
void batch_refuse(struct batch_request *b, int rc, const char *detail);
/* Hashes the operations as the client wrote them, so that JSON and NDJSON have the same hash. */
uint64_t batch_hash(const struct batch_request *b, uint64_t seed);
/* Executes a parsed batch in groups. */
void batch_begin_plain(struct batch_request *b, const struct table *t);
/* Sends the groups that go in this attempt to their partitions. */
void batch_send(struct batch_request *b);
/* transactions/request.c. Executes it as a transaction. */
void transaction_of_batch(struct batch_request *b, const struct table *t);

/* Used only between servers. */
#define BATCH_HASH_ARG  "idempotency_hash"
#define BATCH_SHAPE_ARG "shape_size"

/* batch_rewrites.c. Sets write_op.unread. Returns 0 or KVS_ENOMEM. */
int rewrites_link(struct batch_request *b);

/* batch_groups.c. Takes the shape off the body of a forwarded group, if it has one. Returns 0 or
 * KVS_EINVAL. */
int shape_take(struct batch_request *b);
/* The shape with which a group has to be forwarded, in its arena; empty if it needs none. */
struct kvs_slice shape_of(struct group *g);
/* Makes the groups, once all operations are parsed. Returns 0, KVS_EINVAL or KVS_ENOMEM. */
int groups_make(struct batch_request *b, const struct table *t);
/* S6: makes new groups, by the partitions that the table has now, of the operations that were not
 * executed: those of the groups that go again, and what follows a cut. Returns 0 or KVS_ENOMEM. */
int groups_remake(struct batch_request *b, const struct table *t);
/* Restores the operations of the groups that go again, and discards their results. */
void groups_renew(struct batch_request *b);

/* batch_away.c. Sends a group to the server that leads its partition, and calls group_done with the
 * result. */
void group_send_away(struct group *g);
/* batch.c */
void group_done(struct group *g, int rc);

/* batch_groups.c. Frees what the groups have allocated. */
void groups_fini(struct batch_request *b);

/* batch_answer.c. Writes all results, then completes the request. */
void batch_answer(struct batch_request *b);
/* Writes the result of an operation that was executed. For `limit`, see problem_of. */
void result_render(struct kvs_buf *out, struct kvs_arena *arena, const struct write_op *op,
                   uint64_t limit);

/* ---- counting.c ------------------------------------------------------------------------------ */

/* For the hot keys and the slow requests. */
void batch_count_items(const struct batch_request *b);
/* Has a transaction counted for each of its tables, which must all exist. */
void batch_count_tables(const struct batch_request *b);

#endif
