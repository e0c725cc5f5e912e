/* SPDX-License-Identifier: MIT
 *
 * U18, U19: scans the unique indexes of a table for duplicates; see constraints.md. The server that
 * leads partition 0 does so on loop 0, and its heartbeats carry the result.
 *
 * Each *round* asks partitions for a page from the same position. An index that is unique within
 * partition keys is read one partition after the other, and each finds its own pairs. Otherwise the
 * pages are merged as far as all of them reach. They are from different moments, so a value that
 * has moved may be in two. Such a *suspect* is therefore asked for again. If both items still have
 * the same versions, they have had the value at the same time.
 *
 *   step    u32 id of the index, u8 whether names are wanted, varint room, sized position
 *   reply   for each row: sized position, u32 epoch, u64 offset, sized name;
 *           then an empty position, and the sized position of the next page */
#include <stdlib.h>

#include "api/transactions/transactions.h"
#include "features/scan.h"

#define ROUND_ROOM    (256u << 10) /* see scan_page.room; the partitions share it */
#define PAGE_ROOM_MIN 1024u
#define PAGE_ROOM_MAX (32u << 10)
/* Items that are written all the time never keep their versions. They count as duplicates if so
 * many rounds in a row find the value twice. */
#define SIGHTINGS_MAX 32u

/* ---- a partition ----------------------------------------------------------------------------- */

static void row_put(void *reply, const struct scan_row *row)
{
    kvs_buf_sized(reply, row->position);
    kvs_buf_u32(reply, row->version.epoch);
    kvs_buf_u64(reply, row->version.offset);
    kvs_buf_sized(reply, kvs_slice_str(row->name));
}

void step_scan(struct step *st, struct partition *p)
{
    struct route *r = &st->route;
    struct kvs_reader in = st->in;
    struct scan_page page = {.secondary_id = kvs_read_u32(&in), .take = row_put, .arg = &st->reply};

    page.has_names = kvs_read_u8(&in);
    page.room = kvs_read_varint(&in);
    page.from = kvs_read_sized(&in);
    if (!kvs_read_done(&in) || page.room > PAGE_ROOM_MAX || page.from.len > KVS_INDEX_MAP_KEY_MAX) {
        answer_malformed(r->svc, r->req, "the scan is malformed");
        return;
    }
    if (!partition_keeps_unique(p, page.secondary_id)) {
        reply_only(st, REPLY_NO);
        return;
    }
    /* The intents from before writes had to keep the index may bring further values. */
    if (!route_has_turn(r, &st->wait, partition_await_read(p, &st->wait, NULL, 0, &r->req->task))) {
        return;
    }
    reply_begin(st, REPLY_DONE);
    partition_scan(p, &page);
    kvs_buf_sized(&st->reply, kvs_slice("", 0));
    kvs_buf_sized(&st->reply, page.next);
    reply_after(st, p,
                partition_hw(p) < partition_leo(p) ? partition_await_log : partition_await_reads);
}

/* ---- the state of a scan --------------------------------------------------------------------- */

struct row {
    struct kvs_slice position, name;
    struct version version;
    uint32_t partition;
};

struct scan {
    LIST_ENTRY(scan) link;
    struct storage *svc;
    uint64_t id;
    uint32_t table_id;
    json_t *duplicates;
    uint32_t kept_count; /* of those, the pairs of indexes that stay anyway */

    uint32_t index_id;  /* the lower ones are done */
    uint32_t partition; /* for UNIQUE_IN_PARTITION_KEY: likewise */
    char from[KVS_INDEX_MAP_KEY_MAX];
    size_t from_len;
    uint32_t sighting_count; /* not 0: `from` is a suspect */
    struct row suspects[2];  /* only their partitions and versions are valid */

    /* The round. */
    uint32_t awaited_count, has_failed;
    struct kvs_arena arena;
    struct kvs_buf rows;   /* struct row */
    struct kvs_slice next; /* the first position that a page has not reached; empty if none */
};

struct page_request {
    struct message message; /* must be first */
    struct scan *scan;
};

/* The table, as long as this server has to scan it; otherwise NULL. */
static const struct table *table_wanting(const struct loop *l, uint32_t table_id, uint64_t scan_id)
{
    const struct table *t =
        l->upkeep == NULL || l->map == NULL ? NULL : map_table_by_id(l->map, table_id);

    if (t == NULL || t->scan_id != scan_id || t->parent_id != 0 || l->map->me < 0) {
        return NULL;
    }
    return t->placements[0].leader == l->map->me ? t : NULL;
}

/* The first index of the scan whose id is at least `from`, or NULL. */
static const struct secondary_def *index_from(const struct table *t, uint32_t from)
{
    const struct secondary_def *first = NULL;

    for (const struct secondary_def *d = t->secondaries; d < t->secondaries + t->secondary_count;
         d++) {
        if (d->unique != UNIQUE_NOT && d->id >= from && (first == NULL || d->id < first->id)) {
            first = d;
        }
    }
    return first;
}

static void scan_free(struct scan *scan)
{
    LIST_REMOVE(scan, link);
    json_decref(scan->duplicates);
    kvs_free(scan->svc->host, &transaction_memory, scan, sizeof *scan);
}

static void position_set(struct scan *scan, struct kvs_slice position)
{
    if (position.len > 0) {
        memcpy(scan->from, position.ptr, position.len);
    }
    scan->from_len = position.len;
    scan->sighting_count = 0;
}

static void index_begin(struct scan *scan, uint32_t id)
{
    scan->index_id = id;
    scan->partition = 0;
    position_set(scan, kvs_slice(NULL, 0));
}

/* ---- judging a round ------------------------------------------------------------------------- */

/* One pair is enough to refuse a new index. */
static int needs_no_more(const struct scan *scan, const struct secondary_def *d)
{
    return !d->awaits_scan && scan->kept_count >= DUPLICATES_MAX;
}

/* Returns whether that ends the scan of this index. */
static int pair_note(struct scan *scan, const struct secondary_def *d, const struct row *pair)
{
    json_t *reason = json_sprintf("the items %.*s and %.*s " HAVE_SAME_VALUE, (int)pair[0].name.len,
                                  pair[0].name.ptr, (int)pair[1].name.len, pair[1].name.ptr);

    (void)json_array_append_new(
        scan->duplicates, json_pack("{s:I, s:o}", "index", (json_int_t)d->id, "reason", reason));
    scan->kept_count += !d->awaits_scan;
    return d->awaits_scan || needs_no_more(scan, d);
}

/* This and the next function return whether the index is done. */
static int pairs_judge(struct scan *scan, const struct table *t, const struct secondary_def *d,
                       const struct row *rows, size_t count)
{
    for (size_t i = 0; i + 1 < count; i += 2) {
        if (pair_note(scan, d, &rows[i])) {
            return 1;
        }
    }
    position_set(scan, scan->next);
    scan->partition += scan->next.len == 0;
    return scan->partition == t->partition_count;
}

static int row_compare(const void *left, const void *right)
{
    const struct row *a = left, *b = right;
    int order = kvs_slice_cmp(a->position, b->position);

    if (order != 0) {
        return order;
    }
    if (a->partition != b->partition) {
        return a->partition < b->partition ? -1 : 1;
    }
    return (a->version.offset > b->version.offset) - (a->version.offset < b->version.offset);
}

static int is_unchanged(const struct row *a, const struct row *b)
{
    return a->partition == b->partition && a->version.epoch == b->version.epoch &&
           a->version.offset == b->version.offset;
}

static int suspect_judge(struct scan *scan, const struct secondary_def *d, const struct row *pair)
{
    uint32_t sighting_count = kvs_slice_eq(pair->position, kvs_slice(scan->from, scan->from_len))
                                  ? scan->sighting_count
                                  : 0;
    int is_certain = sighting_count > 0 && is_unchanged(&pair[0], &scan->suspects[0]) &&
                     is_unchanged(&pair[1], &scan->suspects[1]);

    position_set(scan, pair->position);
    if (is_certain || sighting_count == SIGHTINGS_MAX) {
        scan->from_len = position_behind(scan->from, scan->from_len);
        return pair_note(scan, d, pair) || scan->from_len == 0;
    }
    scan->sighting_count = sighting_count + 1;
    memcpy(scan->suspects, pair, sizeof scan->suspects);
    return 0;
}

/* Returns whether the index is done. */
static int rows_judge(struct scan *scan, const struct secondary_def *d, struct row *rows,
                      size_t count)
{
    if (count > 1) {
        qsort(rows, count, sizeof *rows, row_compare);
    }
    for (size_t i = 0; i + 1 < count; i++) {
        if (scan->next.len > 0 && kvs_slice_cmp(rows[i].position, scan->next) >= 0) {
            break;
        }
        if (kvs_slice_eq(rows[i].position, rows[i + 1].position)) {
            return suspect_judge(scan, d, &rows[i]);
        }
    }
    position_set(scan, scan->next);
    return scan->next.len == 0;
}

static void round_judge(struct scan *scan, const struct table *t)
{
    const struct secondary_def *d = index_from(t, scan->index_id);
    struct row *rows = (void *)scan->rows.ptr;
    size_t count = scan->rows.len / sizeof *rows;

    if (d == NULL || d->id != scan->index_id) {
        return; /* it was dropped */
    }
    if (d->unique == UNIQUE_IN_TABLE ? rows_judge(scan, d, rows, count)
                                     : pairs_judge(scan, t, d, rows, count)) {
        index_begin(scan, d->id + 1);
    }
}

/* ---- rounds ---------------------------------------------------------------------------------- */

static void scan_go_on(struct scan *scan);

static int page_take(struct scan *scan, uint32_t partition, struct kvs_slice page)
{
    const char *copy = kvs_arena_strdup(&scan->arena, page);
    struct kvs_reader in = kvs_read_begin(kvs_slice(copy, copy == NULL ? 0 : page.len));
    struct row row = {.partition = partition};
    struct kvs_slice next;

    while ((row.position = kvs_read_sized(&in)).len > 0) {
        row.version.epoch = kvs_read_u32(&in);
        row.version.offset = kvs_read_u64(&in);
        row.name = kvs_read_sized(&in);
        if (row.position.len > sizeof scan->from || row.name.len >= ITEM_SHOWN_SIZE) {
            return 0;
        }
        kvs_buf_append(&scan->rows, &row, sizeof row);
    }
    next = kvs_read_sized(&in);
    if (next.len > 0 && (scan->next.len == 0 || kvs_slice_cmp(next, scan->next) < 0)) {
        scan->next = next;
    }
    return kvs_read_done(&in) && next.len <= sizeof scan->from && !scan->rows.failed;
}

/* After a failure, the next upkeep repeats the round. */
static void answer_count(struct scan *scan)
{
    const struct table *t = table_wanting(&scan->svc->loops[0], scan->table_id, scan->id);

    if (--scan->awaited_count > 0) {
        return;
    }
    if (t != NULL && !scan->has_failed) {
        round_judge(scan, t);
    }
    kvs_buf_fini(&scan->rows);
    kvs_arena_fini(&scan->arena);
    if (t == NULL || !scan->has_failed) {
        scan_go_on(scan);
    }
}

static void on_page(struct message *m, int rc)
{
    struct page_request *request = (struct page_request *)m;
    struct scan *scan = request->scan;
    struct kvs_reader in;

    if (reply_open(m, rc, &in) != REPLY_DONE || !page_take(scan, m->to.partition, in.rest)) {
        scan->has_failed = 1;
    }
    kvs_free(scan->svc->host, &transaction_memory, request, sizeof *request);
    answer_count(scan);
}

static void page_ask(struct scan *scan, const struct table *t, uint32_t partition, uint64_t room)
{
    struct page_request *request =
        kvs_xcalloc(scan->svc->host, &transaction_memory, sizeof *request);
    struct kvs_buf *body = &request->message.body;

    request->scan = scan;
    message_begin(scan->svc, &request->message,
                  &(struct step_head){.kind = STEP_SCAN, .to = address_of(t, partition)});
    kvs_buf_u32(body, scan->index_id);
    kvs_buf_u8(body, scan->sighting_count > 0);
    kvs_buf_varint(body, room);
    kvs_buf_sized(body, kvs_slice(scan->from, scan->from_len));
    scan->awaited_count++;
    message_send(scan->svc, &request->message, on_page);
}

static void round_ask(struct scan *scan, const struct table *t, const struct secondary_def *d)
{
    uint64_t room = timing_at_most(ROUND_ROOM / t->partition_count, PAGE_ROOM_MAX);

    kvs_arena_init(&scan->arena, scan->svc->host, NULL, 0);
    kvs_buf_init(&scan->rows, scan->svc->host, &transaction_memory);
    scan->next = kvs_slice(NULL, 0);
    scan->has_failed = 0;
    scan->awaited_count = 1;
    if (d->unique == UNIQUE_IN_PARTITION_KEY) {
        page_ask(scan, t, scan->partition, PAGE_ROOM_MAX);
    }
    for (uint32_t i = 0; d->unique == UNIQUE_IN_TABLE && i < t->partition_count; i++) {
        page_ask(scan, t, i, scan->sighting_count > 0 ? 0 : timing_at_least(room, PAGE_ROOM_MIN));
    }
    answer_count(scan);
}

static void result_keep(const struct scan *scan)
{
    struct storage *s = scan->svc;

    if (s->scan_results == NULL) {
        s->scan_results = json_array();
    }
    (void)json_array_append_new(
        s->scan_results, json_pack("{s:I, s:I, s:O}", "table", (json_int_t)scan->table_id, "id",
                                   (json_int_t)scan->id, "duplicates", scan->duplicates));
}

/* Begins the next round, or frees the scan. */
static void scan_go_on(struct scan *scan)
{
    const struct table *t = table_wanting(&scan->svc->loops[0], scan->table_id, scan->id);
    const struct secondary_def *d = t == NULL ? NULL : index_from(t, scan->index_id);

    while (d != NULL && needs_no_more(scan, d)) {
        d = index_from(t, d->id + 1);
    }
    if (d == NULL) {
        if (t != NULL) {
            result_keep(scan);
        }
        scan_free(scan);
        return;
    }
    if (d->id != scan->index_id) {
        index_begin(scan, d->id);
    }
    round_ask(scan, t, d);
}

/* ---- upkeep ---------------------------------------------------------------------------------- */

static void results_prune(const struct loop *l)
{
    struct storage *s = l->svc;

    for (size_t i = json_array_size(s->scan_results); i-- > 0;) {
        const json_t *result = json_array_get(s->scan_results, i);

        if (table_wanting(l, (uint32_t)json_integer_value(json_object_get(result, "table")),
                          (uint64_t)json_integer_value(json_object_get(result, "id"))) == NULL) {
            (void)json_array_remove(s->scan_results, i);
        }
    }
    if (json_array_size(s->scan_results) == 0) {
        json_decref(s->scan_results);
        s->scan_results = NULL;
    }
}

static void scan_begin_once(struct storage *s, const struct table *t)
{
    struct scan *scan;

    for (scan = LIST_FIRST(&s->scans); scan != NULL; scan = LIST_NEXT(scan, link)) {
        if (scan->table_id == t->id && scan->id == t->scan_id) {
            return;
        }
    }
    scan = kvs_xcalloc(s->host, &transaction_memory, sizeof *scan);
    scan->svc = s;
    scan->id = t->scan_id;
    scan->table_id = t->id;
    scan->index_id = t->scan_from;
    scan->duplicates = json_array();
    LIST_INSERT_HEAD(&s->scans, scan, link);
}

void scans_look(struct loop *l)
{
    struct storage *s = l->svc;
    struct scan *next;

    if (l->index != 0) {
        return;
    }
    results_prune(l);
    for (uint32_t i = 0; l->map != NULL && i < l->map->table_count; i++) {
        const struct table *t = l->map->tables[i];

        if (t->scan_id != 0 && table_wanting(l, t->id, t->scan_id) != NULL &&
            index_scan_result(s, t) == NULL) {
            scan_begin_once(s, t);
        }
    }
    for (struct scan *scan = LIST_FIRST(&s->scans); scan != NULL; scan = next) {
        next = LIST_NEXT(scan, link);
        if (scan->awaited_count == 0) {
            scan_go_on(scan);
        }
    }
}
