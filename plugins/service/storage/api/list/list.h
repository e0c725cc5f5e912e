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
 *   list_sweep.c  counts, sums and filters without a row for each entry
 *
 * A share has a row for each entry that it has passed, whether that matches or not. At first it
 * reads a little more than its part of a page. If the merge runs out of its rows before the page is
 * full, it is asked for more. So the work for a page does not grow with the number of loops.
 *
 * A count needs the positions only to find where its page ends. So its shares read a window of
 * rows at a time, and forget those that the merge has passed. But it first tries ranks, or
 * with a filter or statistics, a sweep.
 *
 * Other pages are read from the replicas of this server if it has all partitions, so that they need
 * no call. If one of its followers cannot answer (R26), the list begins again with the leaders.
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
#define PAGE_GROUPS_MAX  10000u
#define UNLIMITED        UINT64_MAX

/* The size of some rows, or a limit for it. */
enum measure { MEASURE_ITEMS, MEASURE_BYTES, MEASURE_ENTRIES, MEASURE_COST, MEASURE_COUNT };

struct amount {
    uint64_t of[MEASURE_COUNT];
};

/* The work of one round of the loop, which takes about a millisecond, in bytes of JSON. */
#define ROUND_WORK     (512u << 10)
#define WORK_PER_ENTRY UINT64_C(128)
#define WORK_PER_SEEK  (4u * WORK_PER_ENTRY)  /* a round reads for at least as long as it seeks */
#define WORK_PER_REST  (64u * WORK_PER_ENTRY) /* for CURSOR_SKIP_MAX invisible entries */

/* How the shares read. A page that begins in one of the other ways may go on with WAY_ROWS. */
enum way {
    WAY_ROWS,
    WAY_RANKS,
    WAY_CUT,   /* they look for the end of a sweep; if there is no need for one, they sweep */
    WAY_SWEEP, /* up to query.through */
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
    uint32_t is_sparse; /* its cursor says that the previous page had few matches */
    uint32_t borrows;   /* R26: followers on this server may answer */
    enum way way;
    uint32_t portion; /* these two are not for WAY_ROWS; see struct range_count */
    struct kvs_slice through;
};

static inline int query_sweeps(const struct query *q)
{
    return q->way == WAY_CUT || q->way == WAY_SWEEP;
}

/* Whether each partition has one ascending range of positions for it. */
static inline int query_is_plain(const struct query *q)
{
    return q->scope.owner.ptr == NULL && q->scope.spans[0].head_size == 0 && !q->descending &&
           !q->is_backward;
}

/* That range. */
static inline struct cursor_range query_range(const struct query *q)
{
    return (struct cursor_range){.secondary_id = q->scope.secondary_id,
                                 .low = q->scope.spans[0].low,
                                 .high = q->scope.spans[0].high,
                                 .after = q->after,
                                 .includes_after = q->includes_after};
}

/* The earlier of two cuts. An empty one lies after all others. */
static inline struct kvs_slice cut_earlier(struct kvs_slice a, struct kvs_slice b)
{
    return a.len == 0 || (b.len > 0 && kvs_slice_cmp(b, a) < 0) ? b : a;
}

/* The hash in a cursor with query.is_sparse. */
static inline uint64_t hash_sparse(uint64_t hash)
{
    return hash ^ 1u;
}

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
 * is the cut; or ROW_GIVEN_UP. A sweep ends with one of those, or with ROW_SWEPT, whose JSON has
 * varints for the numbers of matches and entries, and then the groups (stats_pack). */
enum row_kind { ROW_MATCH, ROW_MISS, ROW_TOO_COSTLY, ROW_RANKED, ROW_GIVEN_UP, ROW_SWEPT };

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

/* What a share keeps between the rounds of a sweep. */
struct sweep {
    struct kvs_arena arena;
    struct parsed_forms *forms; /* NULL until it has begun */
    struct stats *stats;
    uint32_t partition; /* it has passed those before this one */
};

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
    uint32_t needs_leader;       /* R26: a follower cannot answer */
    uint32_t is_too_old;         /* another server does not understand the filter */
    uint32_t no_room;            /* another server had no memory for it */
    char held[HELD_DETAIL_SIZE]; /* T8: the intent for which it has waited in vain; or empty */
    struct hold_wait wait;
    uint32_t awaited_count; /* of the table's partitions */
    struct kvs_buf json, positions, rows;
    struct kvs_buf after;   /* if not empty, the next round continues after this position */
    const struct row *next; /* for the merge */
    struct sweep sweep;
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
/* Begins a list of all partitions. */
void list_begin_whole(struct storage *s, struct kvs_request *req, const struct table *t,
                      const struct query *q);

/* list_share.c. Reads the partitions of this loop. Returns 1 if it has to continue in another
 * round. */
int share_run(struct share *sh);
/* T8: returns 0 if sh->task is run again, when transactions have finished. Before share_run. */
int share_has_turn(struct share *sh);
/* The partition with this number, if the share reads it. If it should but cannot, the share
 * fails. */
struct partition *share_partition(struct share *sh, const struct table *t, uint32_t number);
/* Appends the JSON of an item of a list that has passed the filter. */
void share_render(struct share *sh, struct partition *p, const struct item_view *item,
                  struct kvs_slice selected, struct kvs_slice position);
/* Adds a row, whose JSON has been appended from row.json_at on. Returns the row's work. */
uint64_t share_add(struct share *sh, struct row row, struct kvs_slice position);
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

static inline size_t page_row_count(const struct page *page)
{
    return page->rows.len / sizeof(struct page_row);
}

static inline struct page_row *page_rows(const struct page *page)
{
    return (struct page_row *)(void *)page->rows.ptr;
}

/* Gives the shares their first quotas. */
void quotas_begin(struct list *l);
/* Makes an empty page that has every row of the shares, in no order. */
void page_collect(struct list *l, struct page *ret);
/* Has all shares forget what they have read, and begin again in another way. */
void page_begin_again(struct list *l, struct page *page, enum way way);
/* Merges the rows of the shares. The caller frees ret->rows, which may have failed. */
void page_merge(struct list *l, struct page *ret);
/* Sets the response for a client. */
void page_respond(struct list *l, const struct page *page);

/* list_count.c. Has the query try ranks, if it may. */
void ranks_choose(struct query *q, uint32_t partition_count);
/* Adds the row of this loop. */
void ranks_read(struct share *sh, const struct table *t);
/* Like page_merge. */
void ranks_merge(struct list *l, struct page *ret);

/* list_sweep.c. Has the query try a sweep, if that is likely to succeed. */
void sweep_choose(struct query *q, const struct map *m, uint32_t partition_count);
/* Reads the partitions of this loop. Returns 1 if it has to continue in another round. */
int sweep_read(struct share *sh, const struct table *t);
/* Like page_merge. */
void sweep_merge(struct list *l, struct page *ret);
/* Whether the next page should try a sweep. */
int sweep_is_promising(const struct list *l, const struct page *page);
/* Frees its memory, after which it can begin again. */
void sweep_reset(struct sweep *w, const struct kvs_host *host);

/* list_away.c. Asks the owner of the share for its rows, and calls gather_answered. */
void share_ask(struct share *sh);
/* Sets the response of items.share. */
void share_respond(struct list *l, const struct page *page);
enum share_status { SHARE_OK = 0, SHARE_BUILDING = 1, SHARE_GONE = 2, SHARE_NOT_LEADER = 3 };
/* Completes items.share without rows. */
void share_refuse(struct storage *s, struct kvs_request *req, enum share_status status);

#endif
