/* SPDX-License-Identifier: MIT
 *
 * Lists and index queries, in a single order over all partitions.
 *
 *   list_query.c  turns the parameters into a query
 *   list.c        asks the loops and the other servers for their shares, and responds
 *   list_share.c  the share of one loop
 *   list_away.c   the share of another server
 *   list_page.c   merges the shares into a page
 *   list_count.c  counts by ranks
 *
 * A share has a row for each entry that it has passed, whether that matches or not. At first it
 * reads a little more than its part of a page. If the merge runs out of its rows before the page is
 * full, it is asked for more. So the work for a page does not grow with the number of loops.
 *
 * A count needs the positions only to find where its page ends. So its shares read a window of
 * rows at a time, and forget those that the merge has passed. Without a filter, it first tries
 * ranks.
 *
 * A cursor is a gap between entries: it has a position, and the side of it on which the gap is. So
 * it leads both to the next page and to the previous one (D8). That one is read in the opposite
 * direction, and then turned around. */
#ifndef STORAGE_LIST_H
#define STORAGE_LIST_H

#include "api/changes/live.h"
#include "api/scope.h"
#include "json/stats.h"

#define EXAMINED_DEFAULT 10000u
#define PAGE_COST_MAX    (16u << 20) /* see forms_result.cost */
#define UNLIMITED        UINT64_MAX

/* The size of some rows, or a limit for it. */
enum measure { MEASURE_ITEMS, MEASURE_BYTES, MEASURE_ENTRIES, MEASURE_COST, MEASURE_COUNT };

struct amount {
    uint64_t of[MEASURE_COUNT];
};

/* A list or an index query. Its slices point into the request. */
struct query {
    uint32_t is_from_any; /* read=any, so it waits for no transaction */
    uint64_t naming;
    uint32_t table_id, first_id, with_value, read, ndjson, single, partition;
    uint32_t is_lean; /* its rows may have their values in front; see lean.h */
    uint32_t is_live; /* U20: its rows are the lines of a live query */
    uint32_t counts;  /* J7: it returns the number of the matches instead of them */
    uint64_t now_ms, hash;
    struct amount page; /* the limits of a page */
    struct scope scope;
    uint32_t descending;     /* the order in which it is read */
    uint32_t is_backward;    /* `before`: the response has the opposite order */
    struct kvs_slice cursor; /* as it was given */
    struct kvs_slice after;  /* its position, without the head of a span; or missing */
    uint32_t includes_after;
    struct forms forms;  /* in a count, rows have only what it selects, as plain JSON */
    struct stats *stats; /* D9, on the server that responds; or NULL */
    struct kvs_slice stats_of, group_by; /* from which that was parsed */
    /* If not 0, it is counted by ranks; see struct range_count. */
    uint32_t portion;
    struct kvs_slice through;
};

/* The hash in a cursor whose gap is before its position, in the order of the query. */
static inline uint64_t hash_flipped(uint64_t hash)
{
    return ~hash;
}

/* J6: whether a page may end after an entry that it does not show. */
static inline int query_is_bounded(const struct query *q)
{
    return q->page.of[MEASURE_ENTRIES] != UNLIMITED;
}

/* A share that counts by ranks has one row: ROW_RANKED, whose cost is the count and whose position
 * is the cut; or ROW_UNRANKED. */
enum row_kind { ROW_MATCH, ROW_MISS, ROW_TOO_COSTLY, ROW_RANKED, ROW_UNRANKED };

struct row {
    uint32_t position_at, position_len;
    uint32_t json_at, json_len;
    uint32_t cost;
    uint32_t kind; /* enum row_kind */
};

static inline void amount_add(struct amount *a, const struct row *row)
{
    a->of[MEASURE_ITEMS] += row->kind == ROW_MATCH;
    a->of[MEASURE_BYTES] += row->json_len + (row->json_len > 0); /* with its separator */
    a->of[MEASURE_ENTRIES]++;
    a->of[MEASURE_COST] += row->cost;
}

/* No limit is 0, so an empty amount has reached none. */
static inline int amount_reaches(const struct amount *a, const struct amount *limit)
{
    int reaches = 0;

    for (uint32_t i = 0; i < MEASURE_COUNT; i++) {
        reaches |= a->of[i] >= limit->of[i];
    }
    return reaches;
}

/* The rows that one loop or one other server contributes. */
struct share {
    struct kvs_task task;
    struct list *list;
    uint32_t loop;
    int owner; /* as from owner_of */
    uint32_t partition_count;
    const char *peer;            /* the address of another server */
    struct away away;            /* the call to it */
    struct kvs_buf asked;        /* the body of that call */
    struct kvs_call_arg args[2]; /* and its arguments */
    /* What it may read since it was last asked, and what it has. */
    struct amount quota, filled;
    uint32_t is_short;   /* the merge has run out of its rows, so it is asked again */
    uint32_t more;       /* there are entries after its rows */
    uint32_t is_blocked; /* they cannot be read now, so the page ends after its rows */
    /* Why the request fails. `undecided`: the first entry may be an item that is being renewed; see
     * partition_undecided. */
    uint32_t building, gone, not_leader, too_few, no_memory, undecided;
    uint32_t is_too_old;         /* another server does not understand the filter */
    uint32_t no_room;            /* another server had no memory for it */
    char held[HELD_DETAIL_SIZE]; /* T8: the intent for which it has waited in vain; or empty */
    struct hold_wait wait;
    uint32_t awaited_count; /* of the table's partitions */
    struct kvs_buf json, positions, rows;
    struct kvs_buf after;   /* if not empty, the next round continues after this position */
    const struct row *next; /* for the merge */
    struct reader_turn turn;
    struct kvs_reservation memory;
};

struct list {
    struct storage *svc;
    struct kvs_request *req;
    struct query q;
    int *owners; /* [partition_count]: who reads each; OWNER_NONE if it is not part of the list */
    uint32_t partition_count;
    uint64_t horizon; /* T8: the same for all partitions */
    struct gather gather;
    uint32_t share_count;
    struct kvs_arena groups; /* of q.stats */
    struct kvs_reservation groups_memory;
    struct amount counted;           /* the rows that a count has forgotten */
    _Atomic uint64_t reserved_bytes; /* by all shares */
    _Atomic uint32_t lacks_memory;   /* one of them has found no room */
    uint32_t is_for_peer;            /* another server has requested the rows, with items.share */
    struct share *shares;            /* [share_count] */
    struct share **of_loops; /* [loop_count]; NULL for a loop that has no partition to read */
};

extern const struct kvs_mem_tag list_memory;

static inline size_t share_row_count(const struct share *sh)
{
    return sh->rows.len / sizeof(struct row);
}

static inline const struct row *share_rows(const struct share *sh)
{
    return (const struct row *)(const void *)sh->rows.ptr;
}

/* A buffer has no memory if all its pieces are empty. */
static inline struct kvs_slice row_position(const struct share *sh, const struct row *row)
{
    return kvs_slice(row->position_len == 0 ? "" : sh->positions.ptr + row->position_at,
                     row->position_len);
}

static inline struct kvs_slice row_json(const struct share *sh, const struct row *row)
{
    return kvs_slice(row->json_len == 0 ? "" : sh->json.ptr + row->json_at, row->json_len);
}

/* How many cursors a share opens in each round. */
static inline size_t share_width(const struct share *sh)
{
    const struct scope *scope = &sh->list->q.scope;

    return (size_t)sh->partition_count * scope->span_count * (scope->owner.ptr != NULL ? 2 : 1);
}

static inline int list_forgets(const struct list *l)
{
    return l->q.counts && !l->is_for_peer;
}

/* The position after which the share continues; ptr is NULL at the beginning of the range. */
static inline struct kvs_slice share_after(const struct share *sh)
{
    return sh->after.len > 0 ? kvs_buf_slice(&sh->after) : sh->list->q.after;
}

static inline uint32_t share_includes_after(const struct share *sh)
{
    return sh->after.len == 0 && sh->list->q.includes_after;
}

/* list_query.c. Makes the query of an operation, whose arguments are those of items.query if it has
 * an index, and else those of items.list. Returns 0 after it has refused the request. */
int query_of_operation(struct storage *s, struct kvs_request *req, const struct table *t,
                       const struct kvs_arg *args, int has_index, struct query *ret);

/* list.c. Returns a list whose owners are all OWNER_NONE, or NULL after completing the request. */
struct list *list_new(struct storage *s, struct kvs_request *req, const struct table *t,
                      const struct query *q);
/* Reads the partitions that have an owner, and completes the request. */
void list_begin(struct list *l, const struct table *t);

/* list_share.c. Reads the partitions of this loop. Returns 1 if it has to continue in another
 * round. */
int share_run(struct share *sh);
/* T8: returns 0 if sh->task is run again, when transactions have finished. Before share_run. */
int share_has_turn(struct share *sh);
/* The partition with this number, if the share reads it. If it should but cannot, the share
 * fails. */
struct partition *share_partition(struct share *sh, const struct table *t, uint32_t number);
/* Reserves what its rows take, also in the response. If there is no room, it sets no_memory. */
void share_weigh(struct share *sh);

/* list_page.c */
struct page_row {
    const struct share *share;
    const struct row *row;
};

struct page {
    struct kvs_buf rows; /* struct page_row; only the matches, unless they go to another server */
    struct amount amount;
    struct kvs_slice last; /* the position of the last entry */
    uint32_t more, is_too_costly;
    uint32_t is_unsummed; /* the statistics have failed; without `detail`, for lack of memory */
    const char *detail;
    uint32_t short_count; /* so many shares have got a new quota, and the page is not valid */
};

/* The part of `total` that a share with `own` of `all` partitions will most likely not exceed. */
struct amount quota_of(const struct amount *total, uint32_t own, uint32_t all);
/* Limits the quota of a share of a count to one window. */
void quota_narrow(struct share *sh);
/* Merges the rows of the shares. The caller frees ret->rows, which may have failed. */
void page_merge(struct list *l, struct page *ret);
/* Sets the response for a client. */
void page_respond(struct list *l, const struct page *page);

/* list_count.c. Has the query try ranks, if it may. */
void ranks_choose(struct query *q, uint32_t partition_count);
/* Adds the row of this loop. */
void ranks_read(struct share *sh, const struct table *t);
/* Like page_merge. If ret->short_count is not 0, all shares begin again with the changed query. */
void ranks_merge(struct list *l, struct page *ret);

/* list_away.c. Asks the owner of the share for its rows, and calls gather_answered. */
void share_ask(struct share *sh);
/* Sets the response of items.share. */
void share_respond(struct list *l, const struct page *page);
enum share_status { SHARE_OK = 0, SHARE_BUILDING = 1, SHARE_GONE = 2, SHARE_NOT_LEADER = 3 };
/* Completes items.share without rows. */
void share_refuse(struct storage *s, struct kvs_request *req, enum share_status status);

#endif
