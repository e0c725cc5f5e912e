/* SPDX-License-Identifier: MIT
 *
 * U10: reads the result of a query for a transaction, and notices when that changes; see looks.h.
 *
 * An observer has the query itself, and tests each new version of the partition against it. So a
 * write that leaves the result as it is disturbs nobody. */
#include "features/transactions/transactions_private.h"

/* By this hold, a write finds all range observers. */
#define RANGE_HOLD UINT64_C(0x72616e67652d3100)

#define OBSERVED_MS        15000u
#define PENDING_TESTED_MAX 64u     /* with more uncommitted records, a look waits for them unseen */
#define EXPIRED_MAX        100000u /* that a look passes, since they are not removed yet */

/* A query with its own memory. Its spans end with the last item that was read. */
struct range {
    struct sight sight;
    struct parsed_forms *forms; /* or NULL */
};

/* ---- whether a change matters ---------------------------------------------------------------- */

struct position_test {
    const struct scope *scope;
    struct kvs_slice name;
};

static int key_is_within(void *test, struct secondary *s, struct kvs_slice encoded)
{
    const struct position_test *t = test;
    char position[POSITION_SIZE_MAX + NAME_SIZE_MAX];
    size_t len;

    if (s->def.id != t->scope->secondary_id) {
        return 0;
    }
    len = position_of_value(s->def.type, encoded, position);
    memcpy(position + len, t->name.ptr, t->name.len);
    return scope_find(t->scope, kvs_slice(position, len + t->name.len)) != NULL;
}

static int is_within(struct partition *p, const struct scope *scope, const struct record *put)
{
    struct kvs_slice owner = put->partition_key.len > 0 ? put->partition_key : put->key;
    char room[NAME_SIZE_MAX];
    struct position_test t = {scope, name_make(put->key, put->partition_key, room)};
    struct key_visit v = {&p->items, key_is_within, &t,
                          .only = secondary_find(&p->items, scope->secondary_id)};

    if (scope->owner.ptr != NULL && !kvs_slice_eq(scope->owner, owner)) {
        return 0;
    }
    if (scope->secondary_id == 0) {
        return scope_find(scope, t.name) != NULL;
    }
    return v.only == NULL || secondary_keys_of(put->key, put->indexes, put->value, &v) != 0;
}

/* What a version adds to the result. `put` is NULL if the item does not exist. */
static enum forms_outcome share_of(struct partition *p, const struct range *r,
                                   const struct record *put, struct kvs_arena *arena,
                                   struct kvs_slice *ret_selected)
{
    struct forms_result result = {0};
    enum forms_outcome outcome = FORMS_DONE;

    if (put == NULL || !is_within(p, &r->sight.scope, put)) {
        return FORMS_UNMATCHED;
    }
    if (r->forms != NULL) {
        struct item_view item = {
            .key = put->key, .value = put->value, .content_type = put->content_type};

        outcome = item_apply(p, READ_UNCOMMITTED, arena, r->forms, &item, &result);
    }
    *ret_selected = result.selected;
    return outcome;
}

static int change_matters(struct partition *p, const struct range *r, const struct record *before,
                          const struct record *after)
{
    struct kvs_slice was = {0}, is = {0};
    enum forms_outcome had, has;
    char room[FORMS_ROOM_SIZE];
    struct kvs_arena arena;
    int matters;

    kvs_arena_init(&arena, p->host, room, sizeof room);
    had = share_of(p, r, before, &arena, &was);
    has = share_of(p, r, after, &arena, &is);
    if (had == FORMS_DONE && has == FORMS_DONE && r->sight.counts) {
        matters = !kvs_slice_eq(was, is) || before->expires_at_ms != after->expires_at_ms;
    } else {
        matters = had != FORMS_UNMATCHED || has != FORMS_UNMATCHED;
    }
    kvs_arena_fini(&arena);
    return matters;
}

/* Returns NULL if the version is no item. */
static const struct record *put_of(const struct partition *p, const struct item *it,
                                   struct record *ret, char room[KVS_KEY_SIZE_MAX])
{
    if (it == NULL || (it->flags & ITEM_TOMBSTONE) != 0 || it->type == TYPE_NOTE) {
        return NULL;
    }
    *ret = version_record(&p->items, it, room);
    return ret;
}

static int versions_matter(struct partition *p, const struct range *r, const struct item *before,
                           const struct item *after)
{
    char rooms[2][KVS_KEY_SIZE_MAX];
    struct record puts[2];

    return change_matters(p, r, put_of(p, before, &puts[0], rooms[0]),
                          put_of(p, after, &puts[1], rooms[1]));
}

/* A touch counts like a delete, because it changes the deadline. */
static int record_matters(struct partition *p, const struct record *r, void *range)
{
    const struct item *present = newest_version(&p->items, r->key, r->partition_key);
    char room[KVS_KEY_SIZE_MAX];
    struct record put;

    return change_matters(p, range, put_of(p, present, &put, room),
                          r->kind == RECORD_PUT ? r : NULL);
}

void ranges_tell(struct partition *p, const struct item *fresh)
{
    const struct item *present = p->conf.index->get(p->items.index, item_name(fresh));

    for (const struct hold *h = hold_first(p, RANGE_HOLD); h != NULL; h = hold_next(h)) {
        struct holder *observer = h->holder;

        if (observer->kind == HOLDER_RANGE && observer->until_ms != 0 &&
            versions_matter(p, observer->range, present, fresh)) {
            observer->until_ms = 0;
        }
    }
}

static int pending_matter(struct partition *p, const struct range *r)
{
    if (p->items.leo - p->items.hw > PENDING_TESTED_MAX) {
        return 1;
    }
    for (uint64_t offset = p->items.hw; offset < p->items.leo; offset++) {
        const struct pending *e = pending_at(&p->items, offset);

        if (e->item != NULL && versions_matter(p, r, e->previous, e->item)) {
            return 1;
        }
    }
    return 0;
}

/* ---- reading --------------------------------------------------------------------------------- */

struct reading {
    struct partition *p;
    const struct looker *who;
    struct range_look *look;
    struct range *range;
    struct kvs_arena *arena; /* of the range */
    uint64_t now_ms, until_ms, cost, expired_count;
    const struct holder *rival; /* it holds an item that has expired (T7) */
};

static struct kvs_slice slice_copy(struct kvs_arena *arena, struct kvs_slice s)
{
    return s.ptr == NULL ? s : kvs_slice(kvs_arena_xstrdup(arena, s), s.len);
}

/* Returns NULL if out of memory. */
static struct range *range_new(struct kvs_arena *arena, const struct sight *sight)
{
    struct range *r = kvs_arena_xcalloc(arena, sizeof *r);
    struct scope *scope = &r->sight.scope;
    struct forms *forms = &r->sight.forms;
    struct forms_result result;

    r->sight = *sight;
    scope->owner = slice_copy(arena, scope->owner);
    scope->spans = kvs_arena_xcalloc(arena, scope->span_count * sizeof *scope->spans);
    for (uint32_t i = 0; i < scope->span_count; i++) {
        const struct span *span = &sight->scope.spans[i];

        scope->spans[i] = (struct span){slice_copy(arena, span->low), slice_copy(arena, span->high),
                                        span->head_size};
    }
    forms->where = slice_copy(arena, forms->where);
    forms->select = slice_copy(arena, forms->select);
    if (forms_are_given(forms) && forms_parse(arena, forms, &r->forms, &result) != FORMS_DONE) {
        return NULL;
    }
    return r;
}

/* Passes the item on if it matches, and then adds 1 to *count. */
static int item_read(struct reading *g, const struct partition_cursor *c, uint32_t head_size,
                     uint32_t *count)
{
    struct kvs_slice position = {c->position.ptr + head_size, c->position.len - head_size};
    enum forms_outcome outcome = FORMS_DONE;
    struct item_view item = c->item;
    struct forms_result result = {0};
    char room[FORMS_ROOM_SIZE];
    struct kvs_arena arena;
    int is_refused = 0;

    kvs_arena_init(&arena, g->p->host, room, sizeof room);
    if (g->range->forms != NULL) {
        outcome = item_apply(g->p, READ_UNCOMMITTED, &arena, g->range->forms, &item, &result);
    }
    if (outcome == FORMS_DONE) {
        is_refused = g->look->take(g->look->arg, g->p, &item, position, result.selected);
        ++*count;
    }
    if (outcome == FORMS_DONE && item.expires_at_ms != 0 && item.expires_at_ms < g->until_ms) {
        g->until_ms = item.expires_at_ms;
    }
    kvs_arena_fini(&arena);
    g->cost += result.cost;
    if (outcome == FORMS_NO_MEMORY) {
        return KVS_ENOMEM;
    }
    if (is_refused || outcome == FORMS_TOO_COSTLY || g->cost > LOOK_COST_MAX) {
        return LOOK_TOO_LARGE;
    }
    return ++g->look->examined > LOOK_ENTRIES_MAX ? LOOK_TOO_LARGE : 0;
}

static int entry_read(struct reading *g, const struct partition_cursor *c, uint32_t head_size,
                      uint32_t *count)
{
    struct kvs_slice owner = g->range->sight.scope.owner;

    if (c->rests || (owner.ptr != NULL && !kvs_slice_eq(c->item.partition_key, owner))) {
        return 0;
    }
    if (!item_expired(c->item.item, g->now_ms)) {
        return item_read(g, c, head_size, count);
    }
    g->rival = rival_choose(g->who, g->rival, rival_holding(g->p, g->who, c->item.item));
    return ++g->expired_count > EXPIRED_MAX ? LOOK_TOO_LARGE : 0;
}

/* Makes the span end with this position. */
static void span_cut(const struct reading *g, struct span *span, struct kvs_slice position)
{
    position = slice_copy(g->arena, position);
    if (g->range->sight.descending) {
        span->low = position;
    } else {
        span->high = kvs_slice(position.ptr, position.len + 1); /* with the copy's zero byte */
    }
}

/* The cursor that comes first, or NULL if both have ended. */
static struct partition_cursor *cursor_first(struct partition_cursor *a, struct partition_cursor *b)
{
    if (!a->valid || !b->valid) {
        return a->valid ? a : b->valid ? b : NULL;
    }
    return (kvs_slice_cmp(a->position, b->position) < 0) != (a->descending != 0) ? a : b;
}

static int span_read(struct reading *g, struct span *span)
{
    const struct sight *sight = &g->range->sight;
    struct cursor_range range = {.secondary_id = sight->scope.secondary_id,
                                 .descending = sight->descending,
                                 .low = span->low,
                                 .high = span->high,
                                 .reads_values = !sight->counts || g->range->forms != NULL,
                                 .owner = sight->scope.owner};
    struct partition_cursor all, namesake, *c;
    uint32_t count = 0;
    int rc = 0;

    /* At the time 0, the cursors also show the items that have expired. */
    namesake.valid = 0;
    if (range.owner.ptr != NULL) {
        range.source = SOURCE_NAMESAKE;
        partition_seek_range(g->p, &range, READ_UNCOMMITTED, 0, &namesake);
        range.source = SOURCE_TWIN;
    }
    partition_seek_range(g->p, &range, READ_UNCOMMITTED, 0, &all);
    while (rc == 0 && (c = cursor_first(&all, &namesake)) != NULL) {
        rc = entry_read(g, c, span->head_size, &count);
        if (sight->limit != 0 && count == sight->limit) {
            span_cut(g, span, c->position);
            break;
        }
        partition_next(c);
    }
    return rc;
}

static int range_read(struct reading *g, struct looker *who)
{
    struct partition *p = g->p;
    struct scope *scope = &g->range->sight.scope;
    const struct holder *rival;

    for (struct span *span = scope->spans; span < scope->spans + scope->span_count; span++) {
        int rc = span_read(g, span);

        if (rc != 0) {
            return rc;
        }
    }
    rival = rival_choose(who, g->rival, rival_find(p, who, UINT64_MAX, record_matters, g->range));
    if (rival != NULL) {
        return rival_meet(p, who, rival);
    }
    if (g->expired_count > 0 && cannot_decide_expiry(&p->log)) {
        return KVS_ENOTLEADER;
    }
    if (g->expired_count > 0 && may_lack_renewals(&p->log)) { /* R16 */
        return LOOK_PENDING;
    }
    return pending_matter(p, g->range) ? LOOK_PENDING : LOOK_DONE;
}

static size_t range_size(const struct sight *sight)
{
    size_t size = sizeof(struct range) + FORMS_ROOM_SIZE +
                  8 * (sight->forms.where.len + sight->forms.select.len);

    for (uint32_t i = 0; i < sight->scope.span_count; i++) {
        size +=
            sizeof(struct span) + sight->scope.spans[i].low.len + sight->scope.spans[i].high.len;
    }
    return size;
}

/* If it succeeds, the observer owns the arena. */
static int observer_begin(const struct reading *g)
{
    struct partition *p = g->p;
    char hold[sizeof(uint64_t)];
    struct holder *h;

    kvs_put_u64(hold, RANGE_HOLD);
    h = holder_new(p, HOLDER_RANGE, g->look->observer, kvs_slice(hold, sizeof hold));
    if (h == NULL) {
        return KVS_ENOMEM;
    }
    h->due_ns = h->since_ns + OBSERVED_MS * NS_PER_MS;
    h->until_ms = g->until_ms;
    h->arena = g->arena;
    h->range = g->range;
    kvs_reserve_anyway(p->host, &h->memory, h->memory.bytes + range_size(&g->range->sight));
    return 0;
}

int partition_look_at_range(struct partition *p, struct looker *who, struct range_look *look)
{
    uint32_t secondary_id = look->sight->scope.secondary_id;
    struct reading g = {
        .p = p, .who = who, .look = look, .now_ms = kvs_now_ms(p->host), .until_ms = UINT64_MAX};
    struct holder *former = holder_find(p, HOLDER_RANGE, look->observer);
    int rc;

    if (p->log.closing || !takes_writes(&p->log)) {
        return p->log.closing ? KVS_ECANCELED : KVS_ENOTLEADER;
    }
    if (secondary_id != 0 && partition_secondary_state(p, secondary_id) != BUILD_READY) {
        return LOOK_BUILDING;
    }
    if (former != NULL) { /* this is a late copy of its message, which must not renew it */
        former->until_ms = 0;
        return LOOK_COLLIDED;
    }
    look->examined = 0;
    g.arena = kvs_xcalloc(p->host, &storage_other, sizeof *g.arena);
    kvs_arena_init(g.arena, p->host, NULL, 0);
    g.range = range_new(g.arena, look->sight);
    rc = g.range == NULL ? KVS_ENOMEM : range_read(&g, who);
    if ((rc == LOOK_DONE || rc == LOOK_PENDING) && look->observer != 0) {
        if (observer_begin(&g) == 0) {
            return rc;
        }
        rc = KVS_ENOMEM;
    }
    kvs_arena_fini(g.arena);
    kvs_free(p->host, &storage_other, g.arena, sizeof *g.arena);
    return rc;
}

int partition_look_again(struct partition *p, struct looker *who, uint64_t observer)
{
    const struct holder *h = holder_find(p, HOLDER_RANGE, observer), *rival;
    int rc = LOOK_COLLIDED;

    if (h != NULL && kvs_now_ms(p->host) < h->until_ms) {
        rival = rival_find(p, who, UINT64_MAX, record_matters, h->range);
        rc = rival == NULL ? LOOK_DONE : rival_meet(p, who, rival);
    }
    if (rc != LOOK_LATER) {
        partition_release(p, observer, 0);
    }
    return rc;
}
