/* SPDX-License-Identifier: MIT
 *
 * What one loop contributes to a list: a heap of cursors merges its partitions; see list.h. */
#include "api/list.h"

/* How often a cursor may stop after CURSOR_SKIP_MAX invisible entries before the loop does other
 * work. That is after about a millisecond. */
#define RESTS_MAX   64u
#define SKIPPED_MAX 4096u /* the same for items with other partition keys */

struct heap {
    struct partition_cursor **at; /* [count], ordered as a heap by position */
    uint32_t count;
    int descending;
};

static int before(const struct heap *h, const struct partition_cursor *a,
                  const struct partition_cursor *b)
{
    int c = kvs_slice_cmp(a->position, b->position);

    return h->descending ? c > 0 : c < 0;
}

/* Puts c into the heap at i. Since c usually belongs near the leaves, smaller elements first move
 * up until a leaf is free, with one comparison per level. Then c moves up from that leaf. */
static void sift(struct heap *h, uint32_t i, struct partition_cursor *c)
{
    uint32_t hole = i;

    for (uint32_t child = 2 * hole + 1; child < h->count; child = 2 * hole + 1) {
        if (child + 1 < h->count && before(h, h->at[child + 1], h->at[child])) {
            child++;
        }
        h->at[hole] = h->at[child];
        hole = child;
    }
    while (hole > i && before(h, c, h->at[(hole - 1) / 2])) {
        h->at[hole] = h->at[(hole - 1) / 2];
        hole = (hole - 1) / 2;
    }
    h->at[hole] = c;
}

static int past_end(const struct query *q, const struct partition_cursor *c)
{
    if (q->secondary_id == 0) {
        return (q->prefix.len > 0 &&
                (c->item.key.len < q->prefix.len ||
                 memcmp(c->item.key.ptr, q->prefix.ptr, q->prefix.len) != 0)) ||
               (q->high.ptr != NULL && kvs_slice_cmp(c->item.key, q->high) >= 0);
    }
    return q->descending ? q->low.ptr != NULL && kvs_slice_cmp(c->secondary_key, q->low) < 0
                         : q->high.ptr != NULL && kvs_slice_cmp(c->secondary_key, q->high) >= 0;
}

static void seek(struct partition *p, const struct share *sh, struct partition_cursor *c)
{
    const struct query *q = &sh->list->q;
    struct kvs_slice from = q->descending ? q->high : q->low;
    struct kvs_slice position = sh->after.len > 0 ? kvs_buf_slice(&sh->after) : q->after;
    uint32_t after = position.ptr != NULL;

    if (q->secondary_id != 0) {
        partition_seek_secondary(p, q->secondary_id, after ? position : from,
                                 after || q->descending, q->descending, q->read, q->now_ms, c);
    } else if (after) {
        partition_seek_after(p, position, q->read, q->now_ms, c);
    } else {
        partition_seek(p, from, q->read, q->now_ms, c);
    }
}

static void put_row(struct share *sh, const struct query *q, const struct partition_cursor *c)
{
    struct row row = {.position_at = (uint32_t)sh->positions.len,
                      .position_len = (uint32_t)c->position.len,
                      .json_at = (uint32_t)sh->json.len};

    kvs_buf_append(&sh->positions, c->position.ptr, c->position.len);
    render_item(&sh->json, c->p, &c->item, (int)q->with_value);
    row.json_len = (uint32_t)sh->json.len - row.json_at;
    kvs_buf_append(&sh->rows, &row, sizeof row);
}

/* Writes the rows of this loop. Returns 1 if it has to continue in another round, because it has
 * skipped many invisible entries. */
static int walk(struct share *sh, struct heap *h)
{
    const struct query *q = &sh->list->q;
    uint64_t n = sh->rows.len / sizeof(struct row);
    uint32_t skipped = 0;

    for (uint32_t i = h->count / 2; i > 0; i--) {
        sift(h, i - 1, h->at[i - 1]);
    }
    while (h->count > 0) {
        struct partition_cursor *c = h->at[0];

        if (c->undecided) { /* the page ends before this item */
            sh->more = n > 0;
            sh->undecided = n == 0;
            return 0;
        }
        if (c->rests || (q->owner.ptr != NULL && !kvs_slice_eq(c->item.partition_key, q->owner))) {
            skipped += c->rests ? SKIPPED_MAX / RESTS_MAX : 1;
            if (skipped > SKIPPED_MAX) {
                kvs_buf_clear(&sh->after);
                kvs_buf_append(&sh->after, c->position.ptr, c->position.len);
                return !sh->after.failed;
            }
        } else if (n == q->limit || (n > 0 && sh->json.len >= q->max_bytes)) {
            sh->more = 1;
            return 0;
        } else {
            put_row(sh, q, c);
            n++;
        }
        partition_next(c);
        if (!c->valid || past_end(q, c)) {
            c = h->at[--h->count];
        }
        if (h->count > 0) {
            sift(h, 0, c);
        }
    }
    return 0;
}

static int is_asked(const struct share *sh, const struct table *t, uint32_t i)
{
    const struct query *q = &sh->list->q;

    return loop_of(sh->list->svc, t->id, i) == sh->loop && (!q->single || i == q->partition) &&
           (q->only == NULL || q->only[i]);
}

static int may_read(const struct share *sh, const struct part *part)
{
    return part != NULL && !part->waits &&
           (part_may_read(part, sh->list->q.read) || partition_may_confirm(part->partition));
}

static void on_confirmed(void *share, int rc)
{
    struct share *sh = share;

    sh->not_leader |= rc != 0;
    gather_answered(&sh->list->gather);
}

/* Checks after reading whether the rows may be returned. While they were read, this process can
 * have been paused, and another server can have become the leader. Without a lease, the response
 * waits until each partition has confirmed the read (R14). */
static int may_tell(struct share *sh, const struct table *t)
{
    for (uint32_t i = 0; i < t->partition_count; i++) {
        if (!is_asked(sh, t, i) || part_may_read(t->parts[i], sh->list->q.read)) {
            continue;
        }
        if (!partition_may_confirm(t->parts[i]->partition) ||
            partition_confirm(t->parts[i]->partition, on_confirmed, sh) != 0) {
            return 0;
        }
        gather_more(&sh->list->gather);
    }
    return 1;
}

/* Opens a cursor in `room` for each partition of this loop. */
static int cursors(struct share *sh, const struct table *t, struct partition_cursor *room,
                   struct heap *h)
{
    const struct query *q = &sh->list->q;

    for (uint32_t i = 0; i < t->partition_count; i++) {
        struct partition_cursor *c = &room[h->count];
        struct partition *p;

        if (!is_asked(sh, t, i)) {
            continue;
        }
        if (!may_read(sh, t->parts[i])) {
            sh->not_leader = 1;
            sh->too_few = t->parts[i] != NULL && partition_too_few(t->parts[i]->partition);
            return 0;
        }
        p = t->parts[i]->partition;
        if (q->secondary_id != 0 && partition_secondary_state(p, q->secondary_id) != 2) {
            sh->building = 1;
            return 0;
        }
        seek(p, sh, c);
        if (c->valid && !past_end(q, c)) {
            h->at[h->count++] = c;
        }
    }
    return 1;
}

int share_run(struct share *sh)
{
    struct storage *s = sh->list->svc;
    const struct kvs_host *host = s->host;
    const struct loop *l = &s->loops[sh->loop];
    const struct table *t = l->map == NULL ? NULL : map_table_by_id(l->map, sh->list->q.table_id);
    struct heap h = {.descending = (int)sh->list->q.descending};
    struct partition_cursor *room;
    size_t bytes, n;
    int more = 0;

    if (t == NULL || t->naming != sh->list->q.naming) {
        sh->gone = part_missing(s, sh->list->q.first_id) == KVS_ENOTFOUND;
        sh->not_leader = !sh->gone;
        return 0;
    }
    n = t->partition_count / host->loop_count + 2;
    bytes = n * (sizeof *room + sizeof *h.at);
    room = kvs_alloc(host, &list_memory, bytes);
    if (room == NULL) {
        sh->no_memory = 1;
        return 0;
    }
    h.at = (struct partition_cursor **)(void *)(room + n);
    if (cursors(sh, t, room, &h)) {
        more = walk(sh, &h);
        sh->not_leader |= !may_tell(sh, t);
    }
    kvs_free(host, &list_memory, room, bytes);
    sh->no_memory = sh->json.failed || sh->positions.failed || sh->rows.failed || sh->after.failed;
    return more && !sh->not_leader && !sh->no_memory;
}
