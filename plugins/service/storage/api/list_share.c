/* SPDX-License-Identifier: MIT
 *
 * What one loop contributes to a list: a heap of cursors merges its partitions; see list.h. */
#include <stdio.h>

#include "api/list.h"
#include "api/list_heap.h"

/* The work of one round of the loop, which takes about a millisecond, in bytes of JSON. */
#define ROUND_WORK     (512u << 10)
#define WORK_PER_ENTRY UINT64_C(128)
#define WORK_PER_REST  (64u * WORK_PER_ENTRY) /* for CURSOR_SKIP_MAX invisible entries */

/* Appends the JSON of a row, if it needs any. */
static void item_judge(struct share *sh, struct parsed_forms *forms,
                       const struct partition_cursor *c, struct row *row)
{
    const struct query *q = &sh->list->q;
    struct forms_result result = {0};
    enum forms_outcome outcome = FORMS_DONE;
    char room[FORMS_ROOM_SIZE];
    struct kvs_arena arena;

    kvs_arena_init(&arena, sh->list->svc->host, room, sizeof room);
    if (forms != NULL) {
        outcome = item_apply(&arena, forms, &c->item, 0, &result);
    }
    row->cost += (uint32_t)result.cost;
    row->kind = outcome == FORMS_DONE         ? ROW_MATCH
                : outcome == FORMS_TOO_COSTLY ? ROW_TOO_COSTLY
                                              : ROW_MISS;
    sh->no_memory |= outcome == FORMS_NO_MEMORY;
    if (row->kind == ROW_MATCH && !q->counts && q->is_lean) {
        render_lean_item(&sh->json, c->p, &c->item, result.selected, (int)q->with_value);
    } else if (row->kind == ROW_MATCH && !q->counts && result.selected.ptr != NULL) {
        render_selected(&sh->json, c->p, &c->item, result.selected);
    } else if (row->kind == ROW_MATCH && !q->counts) {
        render_item(&sh->json, c->p, &c->item, (int)q->with_value);
    }
    kvs_arena_fini(&arena);
}

static int is_foreign(const struct query *q, const struct partition_cursor *c)
{
    return q->owner.ptr != NULL && !kvs_slice_eq(c->item.partition_key, q->owner);
}

/* Returns the work that this has taken. */
static uint64_t row_add(struct share *sh, struct parsed_forms *forms,
                        const struct partition_cursor *c)
{
    struct row row = {.position_at = (uint32_t)sh->positions.len,
                      .position_len = (uint32_t)c->position.len,
                      .json_at = (uint32_t)sh->json.len,
                      .cost = (uint32_t)c->position.len,
                      .kind = ROW_MISS};

    if (!is_foreign(&sh->list->q, c)) {
        item_judge(sh, forms, c, &row);
    }
    row.json_len = (uint32_t)sh->json.len - row.json_at;
    kvs_buf_append(&sh->positions, c->position.ptr, c->position.len);
    kvs_buf_append(&sh->rows, &row, sizeof row);
    amount_add(&sh->filled, &row);
    sh->is_blocked = row.kind == ROW_TOO_COSTLY;
    /* Even a row without its value has read that for the item's `indexes`. */
    return (uint64_t)row.cost + row.json_len + (row.json_len > 0 ? c->item.value.len : 0);
}

/* Writes the rows of this loop. Returns 1 if it has to continue in another round. */
static int walk(struct share *sh, struct parsed_forms *forms, struct heap *h)
{
    const struct query *q = &sh->list->q;
    uint64_t work = 0;

    heap_order(h);
    while (h->count > 0) {
        struct partition_cursor *c = h->at[0].source;

        if (c->undecided) { /* the page ends before this item */
            sh->more = sh->is_blocked = share_row_count(sh) > 0;
            sh->undecided = share_row_count(sh) == 0;
            return 0;
        }
        if (c->rests) {
            work += WORK_PER_REST;
        } else if (is_foreign(q, c) && !query_is_bounded(q)) {
            work += WORK_PER_ENTRY;
        } else if (sh->is_blocked || amount_reaches(&sh->filled, &sh->quota)) {
            sh->more = 1;
            return 0;
        } else {
            work += WORK_PER_ENTRY + row_add(sh, forms, c);
        }
        if (work > ROUND_WORK) {
            kvs_buf_clear(&sh->after);
            kvs_buf_append(&sh->after, c->position.ptr, c->position.len);
            return 1;
        }
        partition_next(c);
        if (c->valid) {
            heap_advance(h, c->position);
        } else {
            heap_pop(h);
        }
    }
    return 0;
}

/* Each round parses the forms anew, because it cannot share them with other loops. */
static int walk_with_forms(struct share *sh, struct heap *h)
{
    const struct forms *texts = &sh->list->q.forms;
    struct parsed_forms *forms = NULL;
    struct forms_result result;
    struct kvs_arena arena;
    int more = 0;

    kvs_arena_init(&arena, sh->list->svc->host, NULL, 0);
    if (h->count > 0 && forms_are_given(texts) &&
        forms_parse(&arena, texts, &forms, &result) != FORMS_DONE) {
        sh->no_memory = 1; /* they have been valid before */
    } else {
        more = walk(sh, forms, h);
    }
    kvs_arena_fini(&arena);
    return more;
}

static int is_asked(const struct share *sh, const struct table *t, uint32_t i)
{
    return sh->list->owners[i] == OWNER_HERE && loop_of(sh->list->svc, t->id, i) == sh->loop;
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
    struct cursor_range range = q->range;

    range.after = share_after(sh);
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
        if (range.secondary_id != 0 && partition_secondary_state(p, range.secondary_id) != 2) {
            sh->building = 1;
            return 0;
        }
        partition_seek_range(p, &range, q->read, q->now_ms, c);
        if (c->valid) {
            h->at[h->count++] = (struct heap_entry){c->position, c};
        }
    }
    return 1;
}

void share_weigh(struct share *sh)
{
    struct list *l = sh->list;
    uint64_t bytes = 2 * (sh->json.len + sh->positions.len + sh->rows.len);

    sh->no_memory |= sh->json.failed || sh->positions.failed || sh->rows.failed || sh->after.failed;
    sh->no_memory |= !share_reserve(l->svc->host, &sh->memory, &l->reserved_bytes, bytes, 1);
    if (sh->no_memory) { /* the other shares may take long */
        kvs_buf_fini(&sh->json);
    }
}

int share_has_turn(struct share *sh)
{
    struct storage *s = sh->list->svc;
    const struct map *m = s->loops[sh->loop].map;
    const struct table *t = m == NULL ? NULL : map_table_by_id(m, sh->list->q.table_id);
    char room[HELD_DETAIL_SIZE];

    for (; t != NULL && sh->awaited_count < t->partition_count; sh->awaited_count++) {
        const struct part *part =
            is_asked(sh, t, sh->awaited_count) ? t->parts[sh->awaited_count] : NULL;
        enum hold_turn turn =
            part == NULL || part->waits || sh->list->q.is_from_any
                ? TURN_NOW
                : partition_await_read(part->partition, &sh->wait, NULL, 0, &sh->task);

        if (turn == TURN_MISSED) {
            (void)snprintf(sh->held, sizeof sh->held, "%s", held_detail(s, &sh->wait, room));
        }
        if (turn != TURN_NOW) {
            return turn == TURN_MISSED;
        }
        sh->wait = (struct hold_wait){0};
    }
    return 1;
}

int share_run(struct share *sh)
{
    struct storage *s = sh->list->svc;
    const struct kvs_host *host = s->host;
    const struct loop *l = &s->loops[sh->loop];
    const struct table *t = l->map == NULL ? NULL : map_table_by_id(l->map, sh->list->q.table_id);
    struct heap h = {.descending = sh->list->q.range.descending};
    struct partition_cursor *room;
    size_t bytes, n;
    int more = 0;

    if (t == NULL || t->naming != sh->list->q.naming) {
        sh->gone = part_missing(s, sh->list->q.first_id) == KVS_ENOTFOUND;
        sh->not_leader = !sh->gone;
        return 0;
    }
    KVS_ASSERT(host, t->partition_count == sh->list->partition_count);
    n = sh->partition_count;
    bytes = n * (sizeof *room + sizeof *h.at);
    room = kvs_alloc(host, &list_memory, bytes);
    if (room == NULL) {
        sh->no_memory = 1;
        return 0;
    }
    h.at = (struct heap_entry *)(void *)(room + n);
    if (cursors(sh, t, room, &h)) {
        more = walk_with_forms(sh, &h);
        sh->not_leader |= !may_tell(sh, t);
    }
    kvs_free(host, &list_memory, room, bytes);
    share_weigh(sh);
    return more && !sh->not_leader && !sh->no_memory;
}
