/* SPDX-License-Identifier: MIT
 *
 * Shared by list.c, list_share.c and list_away.c: the state of a list or index query. */
#ifndef STORAGE_LIST_H
#define STORAGE_LIST_H

#include "api/api.h"

/* A list or an index query. Its slices point into the request. */
struct query {
    uint64_t naming;
    uint32_t table_id, first_id, secondary_id, descending, with_value, read, ndjson, single,
        partition;
    uint64_t limit, max_bytes, now_ms, hash;
    /* Bounds: keys for a list, positions for an index query; ptr is NULL if there is none. */
    struct kvs_slice prefix, low, high;
    struct kvs_slice owner; /* the partition key that items must have; ptr is NULL for any */
    struct kvs_slice after; /* position from the cursor; ptr is NULL without a cursor */
    const uint8_t *only;    /* [partition_count]: 1 if the partition is read here; NULL: all are */
};

struct row {
    uint32_t position_at, position_len;
    uint32_t json_at, json_len;
};

/* The rows that one loop or one other server contributes. */
struct share {
    struct kvs_task task;
    struct list *list;
    struct away away;     /* the call to another server; unused if away.call.peer is NULL */
    struct kvs_buf asked; /* the body of that call */
    uint32_t loop, more, building, gone, not_leader, too_few, no_memory;
    uint32_t
        undecided; /* its first row may be an item that is being renewed; see partition_undecided */
    struct kvs_buf json, positions, rows;
    struct kvs_buf after;         /* if not empty, the next round continues after this position */
    const struct row *next, *end; /* the rows that have not been merged yet */
};

struct list {
    struct storage *svc;
    struct kvs_request *req;
    struct query q;
    struct gather gather;
    uint32_t share_count, away; /* away: another server has requested the rows */
    struct share *shares;       /* [share_count] */
};

extern const struct kvs_mem_tag list_memory;

/* list.c. Answers a request of another server. The caller has set svc, req and q. Returns
 * KVS_ENOMEM if nothing was started. */
int list_begin_away(struct list *l, const struct table *t);

/* list_share.c. Reads the partitions of this loop. Returns 1 if it has to continue in another
 * round. */
int share_run(struct share *sh);

/* list_away.c */
int node_leads(const struct table *t, uint32_t node);
/* Makes a share that server `node` fills. Returns 0 or KVS_ENOMEM. */
int share_make_away(struct share *sh, const struct table *t, const struct map *m, uint32_t node);
/* Encodes the rows of a share as the response of items.share. */
void share_encode(const struct share *sh, struct kvs_buf *b);
enum share_status { SHARE_OK = 0, SHARE_BUILDING = 1, SHARE_GONE = 2, SHARE_NOT_LEADER = 3 };
/* Answers items.share without rows. */
void share_refuse(struct storage *s, struct kvs_request *req, enum share_status status);

#endif
