/* SPDX-License-Identifier: MIT
 *
 * What one loop contributes to a list: a heap of cursors merges its partitions; see list.h. */
#include <stdio.h>

#include "api/list/list.h"
#include "api/list/list_heap.h"

/* A cursor in one span of one partition. */
struct source {
    struct partition_cursor cursor;
    uint32_t head_size;
};

/* The heap of sources, and their memory for one round. */
struct sources {
    struct heap heap;
    struct source *all;
    struct kvs_arena arena;
};

static struct kvs_slice position_of(const struct source *s)
{
    return kvs_slice(s->cursor.position.ptr + s->head_size, s->cursor.position.len - s->head_size);
}

void share_render(struct share *sh, struct partition *p, const struct item_view *item,
                  struct kvs_slice selected, struct kvs_slice position)
{
    const struct query *q = &sh->list->q;

    if (q->is_live) {
        live_line_put(
            &sh->json, sh->list->svc,
            &(struct live_line){p, item, q->first_id, q->with_value, selected, position, {0}});
    } else if (q->is_lean) {
        render_lean_item(&sh->json, p, item, selected, (int)q->with_value);
    } else if (selected.ptr != NULL) {
        render_selected(&sh->json, p, item, selected);
    } else {
        render_item(&sh->json, p, item, (int)q->with_value);
    }
}

uint64_t share_add(struct share *sh, struct row row, struct kvs_slice position)
{
    row.position_at = (uint32_t)sh->positions.len;
    row.position_len = (uint32_t)position.len;
    row.json_len = (uint32_t)sh->json.len - row.json_at;
    kvs_buf_append(&sh->positions, position.ptr, position.len);
    kvs_buf_append(&sh->rows, &row, sizeof row);
    amount_add(&sh->filled, &row);
    return (uint64_t)row.cost + row.json_len;
}

/* Appends the JSON of a row, if it needs any. */
static void item_judge(struct share *sh, struct parsed_forms *forms,
                       const struct partition_cursor *c, struct kvs_slice position, struct row *row)
{
    struct item_view item = c->item;
    struct forms_result result = {0};
    enum forms_outcome outcome = FORMS_DONE;
    char room[FORMS_LOOP_ROOM_SIZE];
    struct kvs_arena arena;

    kvs_arena_init(&arena, sh->list->svc->host, room, sizeof room);
    if (forms != NULL) {
        outcome = item_apply(c->p, c->read, &arena, forms, &item, &result);
    }
    row->cost += (uint32_t)result.cost;
    row->kind = outcome == FORMS_DONE         ? ROW_MATCH
                : outcome == FORMS_TOO_COSTLY ? ROW_TOO_COSTLY
                                              : ROW_MISS;
    sh->no_memory |= outcome == FORMS_NO_MEMORY;
    if (row->kind == ROW_MATCH && sh->list->q.counts) {
        kvs_buf_append(&sh->json, result.selected.ptr, result.selected.len);
    } else if (row->kind == ROW_MATCH) {
        share_render(sh, c->p, &item, result.selected, position);
    }
    kvs_arena_fini(&arena);
}

/* Two partition keys can have the same tag. */
static int is_foreign(const struct query *q, const struct partition_cursor *c)
{
    return q->scope.owner.ptr != NULL && !kvs_slice_eq(c->item.partition_key, q->scope.owner);
}

/* Returns the work that this has taken. */
static uint64_t row_add(struct share *sh, struct parsed_forms *forms,
                        const struct partition_cursor *c, struct kvs_slice position)
{
    struct row row = {
        .json_at = (uint32_t)sh->json.len, .cost = (uint32_t)position.len, .kind = ROW_MISS};

    if (!is_foreign(&sh->list->q, c)) {
        item_judge(sh, forms, c, position, &row);
    }
    sh->is_blocked = row.kind == ROW_TOO_COSTLY;
    /* Even a row without its value has read that for the item's `indexes`. */
    return share_add(sh, row, position) + (sh->json.len > row.json_at ? c->item.value.len : 0);
}

/* Moves the first source on. One that is unsettled only finds its first item, so a page reads no
 * item of the partitions that it does not reach. */
static void sources_step(struct share *sh, struct heap *h)
{
    struct source *first = h->at[0].source;
    struct partition_cursor *c = &first->cursor;

    if (c->is_unsettled) {
        partition_seek_on(c);
    } else {
        partition_next(c);
    }
    sh->needs_leader |= c->has_met_change && partition_role(c->p) == PARTITION_FOLLOWER;
    if (c->valid) {
        heap_advance(h, position_of(first));
    } else {
        heap_pop(h);
    }
}

/* Writes the rows of this loop. Returns 1 if it has to continue in another round. An item that has
 * several of the values of `in` has the same position in each of their spans. */
static int walk(struct share *sh, struct parsed_forms *forms, struct heap *h)
{
    const struct query *q = &sh->list->q;
    struct kvs_slice added = {0};
    uint64_t work = 0, work_max = ROUND_WORK + share_width(sh) * WORK_PER_SEEK;

    heap_order(h);
    while (h->count > 0 && !sh->needs_leader) {
        const struct partition_cursor *c = &((struct source *)h->at[0].source)->cursor;
        struct kvs_slice position = h->at[0].position;

        if (c->is_unsettled) {
            sources_step(sh, h);
            continue;
        }
        if (c->undecided && !q->is_from_any) { /* the page ends before this item */
            sh->more = sh->is_blocked = share_row_count(sh) > 0;
            sh->undecided = share_row_count(sh) == 0;
            return 0;
        }
        if (c->rests) {
            work += WORK_PER_REST;
        } else if ((q->scope.span_count > 1 && kvs_slice_eq(position, added)) ||
                   (is_foreign(q, c) && !query_is_bounded(q))) {
            work += WORK_PER_ENTRY;
        } else if (sh->is_blocked || amount_reaches(&sh->filled, &sh->quota)) {
            sh->more = 1;
            return 0;
        } else {
            work += WORK_PER_ENTRY + row_add(sh, forms, c, position);
            added = position;
        }
        sources_step(sh, h);
        if (work > work_max && h->count > 0 && !kvs_slice_eq(h->at[0].position, position)) {
            kvs_buf_clear(&sh->after);
            kvs_buf_append(&sh->after, position.ptr, position.len);
            return 1;
        }
    }
    return 0;
}

/* Each round parses the forms anew, because it cannot share them with other loops. */
static int walk_with_forms(struct share *sh, struct sources *s)
{
    const struct forms *texts = &sh->list->q.forms;
    struct parsed_forms *forms = NULL;
    struct forms_result result;

    if (s->heap.count > 0 && forms_are_given(texts) &&
        forms_parse(&s->arena, texts, &forms, &result) != FORMS_DONE) {
        sh->no_memory = 1; /* they have been valid before */
        return 0;
    }
    return walk(sh, forms, &s->heap);
}

static int is_asked(const struct share *sh, const struct table *t, uint32_t i)
{
    return sh->list->owners[i] == OWNER_HERE && loop_of(sh->list->svc, t->id, i) == sh->loop;
}

static int is_borrowed(const struct share *sh, const struct part *part)
{
    return sh->list->q.borrows && part != NULL && part->role == ROLE_FOLLOWER;
}

static int may_read(const struct share *sh, const struct part *part)
{
    return part != NULL && !part->waits &&
           (is_borrowed(sh, part) || part_may_read(part, sh->list->q.read) ||
            partition_may_confirm(part->partition));
}

/* R26: notes whether one of the share's followers has to leave the page to its leader. All of them
 * ask for loans, so that they can answer the next pages. */
static void loans_check(struct share *sh, const struct table *t)
{
    const struct map *m = sh->list->svc->loops[sh->loop].map;
    uint64_t now_ns = kvs_mono_ns(sh->list->svc->host);

    for (uint32_t i = 0; i < t->partition_count; i++) {
        if (is_asked(sh, t, i) && is_borrowed(sh, t->parts[i])) {
            sh->needs_leader |= !loan_use(t->parts[i], m, &t->placements[i], now_ns);
        }
    }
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
        if (!is_asked(sh, t, i) || is_borrowed(sh, t->parts[i]) ||
            part_may_read(t->parts[i], sh->list->q.read)) {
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

struct partition *share_partition(struct share *sh, const struct table *t, uint32_t number)
{
    uint32_t secondary_id = sh->list->q.scope.secondary_id;
    const struct part *part = t->parts[number];

    if (sh->not_leader || sh->building || !is_asked(sh, t, number)) {
        return NULL;
    }
    if (!may_read(sh, part)) {
        sh->not_leader = 1;
        sh->too_few = part != NULL && partition_too_few(part->partition);
        return NULL;
    }
    sh->building =
        secondary_id != 0 && partition_secondary_state(part->partition, secondary_id) != 2;
    return sh->building ? NULL : part->partition;
}

/* The position in a span after which the share continues. No entry is longer than the result. */
static struct kvs_slice span_after(struct share *sh, const struct span *span,
                                   struct kvs_arena *arena)
{
    struct kvs_slice after = share_after(sh);
    char *joined;

    if (after.ptr == NULL || span->head_size == 0) {
        return after;
    }
    joined = kvs_arena_xcalloc(arena, span->head_size + after.len);
    memcpy(joined, span->low.ptr, span->head_size);
    memcpy(joined + span->head_size, after.ptr, after.len);
    return kvs_slice(joined, timing_at_most(span->head_size + after.len, KVS_INDEX_MAP_KEY_MAX));
}

static void source_add(const struct query *q, struct sources *s, struct partition *p,
                       const struct cursor_range *range, uint32_t head_size)
{
    struct source *added = &s->all[s->heap.count];

    added->head_size = head_size;
    partition_peek_range(p, range, q->read, q->now_ms, &added->cursor);
    if (added->cursor.valid) {
        s->heap.at[s->heap.count++] = (struct heap_entry){position_of(added), added};
    }
}

static void span_open(struct share *sh, const struct table *t, const struct span *span,
                      struct sources *s)
{
    const struct query *q = &sh->list->q;
    struct cursor_range range = {.secondary_id = q->scope.secondary_id,
                                 .descending = q->descending,
                                 .low = span->low,
                                 .high = span->high,
                                 .after = span_after(sh, span, &s->arena),
                                 .includes_after = share_includes_after(sh),
                                 .is_reversed = q->is_backward,
                                 .reads_values = !q->counts || forms_are_given(&q->forms),
                                 .is_short = q->scope.span_count > 1 ||
                                             sh->quota.of[MEASURE_ITEMS] < 2 * share_width(sh),
                                 .owner = q->scope.owner};

    for (uint32_t i = 0; i < t->partition_count; i++) {
        struct partition *p = share_partition(sh, t, i);

        if (p != NULL && range.owner.ptr != NULL) {
            range.source = SOURCE_NAMESAKE;
            source_add(q, s, p, &range, span->head_size);
            range.source = SOURCE_TWIN;
        }
        if (p != NULL) {
            source_add(q, s, p, &range, span->head_size);
        }
    }
}

static void share_hold(struct share *sh, uint64_t more_bytes)
{
    struct list *l = sh->list;
    uint64_t bytes = more_bytes + 2 * (sh->json.len + sh->positions.len + sh->rows.len);

    bytes += sh->sweep.stats == NULL ? 0 : stats_size_bytes(sh->sweep.stats);
    sh->no_memory |= sh->json.failed || sh->positions.failed || sh->rows.failed || sh->after.failed;
    sh->no_memory |= !share_reserve(l->svc->host, &sh->memory, &l->reserved_bytes, bytes, 1);
    sh->no_memory |= atomic_load(&l->lacks_memory);
    if (sh->no_memory) { /* other requests need the memory now, or all would fail together */
        atomic_store(&l->lacks_memory, 1);
        kvs_buf_fini(&sh->json);
        kvs_buf_fini(&sh->positions);
        kvs_buf_fini(&sh->rows);
        sweep_reset(&sh->sweep, l->svc->host);
        (void)share_reserve(l->svc->host, &sh->memory, &l->reserved_bytes, 0, 1);
    }
}

/* Returns 1 if it has to continue in another round. */
static int rows_read(struct share *sh, const struct table *t)
{
    const struct query *q = &sh->list->q;
    size_t count = share_width(sh);
    struct sources s = {.heap.descending = q->descending};
    int more = 0;

    if (q->scope.span_count > 1) {
        share_hold(sh, count * sizeof *s.all);
    }
    if (sh->no_memory) {
        return 0;
    }
    kvs_arena_init(&s.arena, sh->list->svc->host, NULL, 0);
    s.all = kvs_arena_alloc(&s.arena, count * sizeof *s.all);
    s.heap.at = kvs_arena_alloc(&s.arena, count * sizeof *s.heap.at);
    sh->no_memory |= s.all == NULL || s.heap.at == NULL;
    for (uint32_t i = 0; i < q->scope.span_count && !sh->no_memory; i++) {
        span_open(sh, t, &q->scope.spans[i], &s);
    }
    if (!sh->no_memory && !sh->not_leader && !sh->building) {
        more = walk_with_forms(sh, &s);
    }
    kvs_arena_fini(&s.arena);
    return more;
}

void share_weigh(struct share *sh)
{
    share_hold(sh, 0);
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
        enum hold_turn turn;

        if (part == NULL || part->waits || sh->list->q.is_from_any) {
            continue;
        }
        sh->wait.horizon = sh->list->horizon;
        turn = partition_await_read(part->partition, &sh->wait, NULL, 0, &sh->task);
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

static int way_read(struct share *sh, const struct table *t)
{
    if (sh->list->q.way == WAY_RANKS) {
        ranks_read(sh, t);
        return 0;
    }
    return query_sweeps(&sh->list->q) ? sweep_read(sh, t) : rows_read(sh, t);
}

/* The first check only saves work. As in may_tell, it is the one after reading that counts. */
static int borrowed_read(struct share *sh, const struct table *t)
{
    int more;

    loans_check(sh, t);
    if (sh->needs_leader) {
        return 0;
    }
    more = rows_read(sh, t);
    loans_check(sh, t);
    return more;
}

int share_run(struct share *sh)
{
    struct storage *s = sh->list->svc;
    const struct kvs_host *host = s->host;
    const struct loop *l = &s->loops[sh->loop];
    const struct table *t = l->map == NULL ? NULL : map_table_by_id(l->map, sh->list->q.table_id);
    int more = 0;

    if (t == NULL || t->naming != sh->list->q.naming) {
        sh->gone = part_missing(s, sh->list->q.first_id) == KVS_ENOTFOUND;
        sh->not_leader = !sh->gone;
        return 0;
    }
    KVS_ASSERT(host, t->partition_count == sh->list->partition_count);
    more = sh->list->q.borrows ? borrowed_read(sh, t) : way_read(sh, t);
    if (!sh->not_leader && !sh->building && !sh->needs_leader && !may_tell(sh, t)) {
        sh->not_leader = 1;
    }
    /* The leaders may be able to answer, and otherwise give the right error. */
    sh->needs_leader |= sh->list->q.borrows && (sh->not_leader || sh->building);
    share_weigh(sh);
    return more && !sh->not_leader && !sh->needs_leader && !sh->no_memory;
}
