/* SPDX-License-Identifier: MIT
 *
 * Decides which transactions a restore takes; see limits.h. */
#include "backup/limits.h"

#include "kvs/hashing.h"
#include "table_sets.h"

#define NEVER    UINT64_MAX
#define KEY_SIZE 17u

/* The transactions after lowest_ms that have changed one set of tables. */
struct link {
    uint64_t tables, earliest_ms, latest_ms;
    uint64_t limit_ms; /* the lowest among these tables */
};

/* A change of a transaction that is left out. Their numbers in a table begin at 1. */
struct left {
    uint64_t id, tables, change_count;
    uint64_t whole_ms;            /* an archive that reaches this time has all of the transaction */
    size_t on_item, in_partition; /* the numbers of the ones before it; or 0 */
    uint64_t followed_ms;         /* by then it had happened, as a later change or its file shows */
    uint64_t needed_ms;           /* the time of a change that is taken, and contains its effect */
};

/* JSON objects serve as hash tables from numbers to numbers. A missing key has the value 0. */
static size_t map_get(const json_t *map, uint64_t key)
{
    char text[KEY_SIZE];

    if (json_object_size(map) == 0) {
        return 0;
    }
    (void)snprintf(text, sizeof text, "%" PRIx64, key);
    return (size_t)json_integer_value(json_object_get(map, text));
}

static void map_set(json_t *map, uint64_t key, size_t value)
{
    char text[KEY_SIZE];

    (void)snprintf(text, sizeof text, "%" PRIx64, key);
    need_memory(json_object_set_new(map, text, json_integer((json_int_t)value)) == 0);
}

static uint64_t earlier(uint64_t a_ms, uint64_t b_ms)
{
    return a_ms < b_ms ? a_ms : b_ms;
}

static size_t left_count(const struct limit *l)
{
    return l->left.len / sizeof(struct left);
}

static struct left *left_at(const struct limit *l, size_t number)
{
    return (struct left *)(void *)l->left.ptr + (number - 1);
}

static size_t link_count(const struct limits *ls)
{
    return ls->links.len / sizeof(struct link);
}

static struct link *link_at(const struct limits *ls, size_t number)
{
    return (struct link *)(void *)ls->links.ptr + (number - 1);
}

/* ---- the tables ------------------------------------------------------------------------------ */

void limits_init(struct limits *ls, struct archive *a, uint64_t at_ms, size_t count)
{
    *ls = (struct limits){.a = a,
                          .at_ms = at_ms,
                          .lowest_ms = at_ms,
                          .wrong_ms = at_ms == LATEST ? now_ms() + ARCHIVE_SKEW_MS : NEVER,
                          .link_numbers = json_object(),
                          .early = json_object()};
    ls->tables = kvs_arena_alloc(&a->ctl->arena, (count + 1) * sizeof *ls->tables);
    kvs_buf_init(&ls->links, &ctl_heap, &ctl_memory);
}

void limits_fini(struct limits *ls)
{
    for (struct limit *l = ls->tables; l < ls->tables + ls->count; l++) {
        kvs_buf_fini(&l->left);
        json_decref(l->items);
    }
    kvs_buf_fini(&ls->links);
    json_decref(ls->link_numbers);
    json_decref(ls->early);
}

static uint64_t set_of(struct archive *a, const struct range *r)
{
    const json_t *table = a->store->has_transactions ? range_definition(a, r) : NULL;
    uint32_t first_id = (uint32_t)u_of(table, "first_id");

    return table == NULL ? 0 : table_set_of(first_id != 0 ? first_id : r->series.table_id);
}

struct limit *limits_add(struct limits *ls, const struct range *r, int is_done, uint64_t done_ms)
{
    struct limit *l = &ls->tables[ls->count++];

    *l = (struct limit){.all = ls,
                        .range = r,
                        .set = set_of(ls->a, r),
                        .ms = ls->at_ms,
                        .is_done = is_done != 0,
                        .items = json_object()};
    if (ls->at_ms == LATEST) {
        l->ms = is_done && done_ms != 0 ? done_ms : r->until_ms;
    }
    ls->lowest_ms = earlier(ls->lowest_ms, l->ms);
    kvs_buf_init(&l->left, &ctl_heap, &ctl_memory);
    limit_clear(l);
    return l;
}

void limit_clear(struct limit *l)
{
    l->is_stale = 0;
    l->saved = NULL;
    l->read_ms = NEVER;
    l->taken_ms = l->left_count = 0;
    kvs_buf_clear(&l->left);
    (void)json_object_clear(l->items);
}

static uint64_t limit_of_set(const struct limits *ls, uint64_t tables)
{
    uint64_t ms = NEVER;

    for (const struct limit *l = ls->tables; l < ls->tables + ls->count; l++) {
        if (table_set_may_have(tables, l->set)) {
            ms = earlier(ms, l->ms);
        }
    }
    return ms;
}

/* ---- reading --------------------------------------------------------------------------------- */

static const struct link *link_note(struct limits *ls, const struct dated_change *c)
{
    size_t number = map_get(ls->link_numbers, c->tables);
    struct link *k;

    if (number == 0) {
        const struct link first = {c->tables, NEVER, 0, limit_of_set(ls, c->tables)};

        kvs_buf_append(&ls->links, &first, sizeof first);
        need_memory(!ls->links.failed);
        number = link_count(ls);
        map_set(ls->link_numbers, c->tables, number);
    }
    k = link_at(ls, number);
    k->earliest_ms = earlier(k->earliest_ms, c->time_ms);
    k->latest_ms = c->time_ms > k->latest_ms ? c->time_ms : k->latest_ms;
    return k;
}

static int is_within(struct limit *l, const struct dated_change *c)
{
    struct limits *ls = l->all;

    if (c->time_ms <= ls->lowest_ms || c->time_ms > ls->wrong_ms ||
        map_get(ls->early, c->id) != 0) {
        return 1;
    }
    if (c->time_ms > link_note(ls, c)->limit_ms) {
        return 0;
    }
    l->taken_ms = c->time_ms > l->taken_ms ? c->time_ms : l->taken_ms;
    return 1;
}

static uint64_t item_of(const struct step *s)
{
    return kvs_hash64(s->key, s->partition_key.len == 0 ? 0 : kvs_hash64(s->partition_key, 0));
}

int limit_takes(struct limit *l, const struct dated_change *c, size_t *waiting)
{
    size_t before = left_count(l) == 0 ? 0 : map_get(l->items, item_of(c->step));
    struct left one = {c->id,  c->tables, c->change_count, c->time_ms,
                       before, *waiting,  NEVER,           NEVER};

    if (is_within(l, c)) {
        if (before != 0) {
            left_at(l, before)->needed_ms = earlier(left_at(l, before)->needed_ms, c->time_ms);
        }
        return 1;
    }
    if (c->archived_ms != 0 && c->archived_ms + ARCHIVE_SKEW_MS < c->time_ms) {
        /* A clock was wrong, so the backups of other tables may have it without saying so. */
        one.followed_ms = c->archived_ms;
        one.whole_ms = c->archived_ms + LIMIT_AHEAD_MS;
    }
    if (c->is_copied) {
        one.needed_ms = l->range->from_ms;
    }
    kvs_buf_append(&l->left, &one, sizeof one);
    need_memory(!l->left.failed);
    *waiting = left_count(l);
    map_set(l->items, item_of(c->step), left_count(l));
    return 0;
}

void limit_follow(struct limit *l, uint64_t written_at_ms, size_t *waiting)
{
    for (; *waiting != 0; *waiting = left_at(l, *waiting)->in_partition) {
        struct left *c = left_at(l, *waiting);

        c->followed_ms = earlier(c->followed_ms, written_at_ms);
    }
}

/* ---- lowering limits ------------------------------------------------------------------------- */

/* Ends the tables of a link before its first transaction that is left out. Returns whether that has
 * changed a limit. */
static int link_lower(struct limits *ls, struct link *k)
{
    int has_lowered = 0;
    uint64_t ms;

    k->limit_ms = limit_of_set(ls, k->tables);
    if (k->latest_ms <= k->limit_ms) {
        return 0;
    }
    ms = k->earliest_ms > k->limit_ms ? k->earliest_ms - 1 : k->limit_ms;
    for (struct limit *l = ls->tables; l < ls->tables + ls->count; l++) {
        if (table_set_may_have(k->tables, l->set) && ms < l->ms) {
            l->ms = ms;
            has_lowered = 1;
        }
    }
    return has_lowered;
}

static void limits_lower(struct limits *ls)
{
    for (int has_lowered = 1; has_lowered;) {
        has_lowered = 0;
        for (size_t n = 1; n <= link_count(ls); n++) {
            has_lowered |= link_lower(ls, link_at(ls, n));
        }
    }
    for (struct limit *l = ls->tables; l < ls->tables + ls->count; l++) {
        l->is_stale = l->taken_ms > l->ms;
    }
}

/* ---- transactions that are dated ahead ------------------------------------------------------- */

/* Whether the transaction is known to have happened within its limit. */
static int is_followed(const struct limits *ls, const struct left *c)
{
    return c->followed_ms <= link_at(ls, map_get(ls->link_numbers, c->tables))->limit_ms;
}

static int has_early(const struct limits *ls)
{
    for (const struct limit *l = ls->tables; l < ls->tables + ls->count; l++) {
        for (size_t n = 1; n <= left_count(l); n++) {
            if (left_at(l, n)->needed_ms != NEVER || is_followed(ls, left_at(l, n))) {
                return 1;
            }
        }
    }
    return 0;
}

/* Adds the transactions of which this table may lack changes. */
static void partial_add(const struct limits *ls, const struct limit *in, json_t *partial)
{
    json_t *lacking = json_object(); /* by id: 1 more than the changes that were not seen */

    for (size_t n = 1; n <= left_count(in); n++) {
        const struct left *c = left_at(in, n);
        size_t count = map_get(lacking, c->id);

        map_set(lacking, c->id, count == 0 ? (size_t)c->change_count : count - 1);
    }
    for (const struct limit *l = ls->tables; l < ls->tables + ls->count; l++) {
        for (size_t n = 1; n <= left_count(l); n++) {
            const struct left *c = left_at(l, n);

            if (c->whole_ms > in->read_ms && table_set_may_have(c->tables, in->set) &&
                map_get(lacking, c->id) != 1) {
                map_set(partial, c->id, 1);
            }
        }
    }
    json_decref(lacking);
}

enum direction { TO_EARLIER, TO_LATER };

/* Adds the transactions that have changed the same items before or after those in `ids`. */
static void ids_spread(const struct limits *ls, json_t *ids, enum direction direction)
{
    for (size_t size = 0; size != json_object_size(ids);) {
        size = json_object_size(ids);
        for (const struct limit *l = ls->tables; l < ls->tables + ls->count; l++) {
            for (size_t i = 0; i < left_count(l); i++) {
                const struct left *c =
                    left_at(l, direction == TO_LATER ? i + 1 : left_count(l) - i);
                uint64_t before = c->on_item == 0 ? c->id : left_at(l, c->on_item)->id;

                if (map_get(ids, direction == TO_LATER ? before : c->id) != 0) {
                    map_set(ids, direction == TO_LATER ? c->id : before, 1);
                }
            }
        }
    }
}

/* Fills ls->early. Returns the time of the first change that the restore must have, but which
 * follows a transaction that cannot be taken; or NEVER. */
static uint64_t early_choose(struct limits *ls, const json_t *partial)
{
    uint64_t barred_ms = NEVER;

    for (const struct limit *l = ls->tables; l < ls->tables + ls->count; l++) {
        for (size_t n = 1; n <= left_count(l); n++) {
            const struct left *c = left_at(l, n);

            if (c->needed_ms == NEVER && !is_followed(ls, c)) {
                continue;
            }
            if (map_get(partial, c->id) == 0) {
                map_set(ls->early, c->id, 1);
                continue;
            }
            barred_ms = earlier(barred_ms, c->needed_ms);
            if (ls->at_ms != LATEST) { /* the latest state may end before ordinary changes */
                barred_ms = earlier(barred_ms, c->followed_ms);
            }
        }
    }
    ids_spread(ls, ls->early, TO_EARLIER);
    return barred_ms;
}

static enum outcome early_take(struct limits *ls)
{
    struct ctl *ctl = ls->a->ctl;
    json_t *partial = json_object();
    uint64_t barred_ms;

    for (const struct limit *l = ls->tables; l < ls->tables + ls->count; l++) {
        partial_add(ls, l, partial);
    }
    ids_spread(ls, partial, TO_LATER);
    barred_ms = early_choose(ls, partial);
    json_decref(partial);
    if (barred_ms != NEVER) {
        return fail(ctl, REFUSED,
                    "a change of %s follows a transaction that is dated later, and of which the "
                    "archive may have only a part. If the cluster still runs, try again when the "
                    "archive has caught up. Otherwise, restore with --at %s or earlier",
                    moment_text(ctl, barred_ms),
                    moment_text(ctl, earlier(barred_ms - 1, ls->lowest_ms)));
    }
    for (struct limit *l = ls->tables; l < ls->tables + ls->count; l++) {
        for (size_t n = 1; n <= left_count(l) && !l->is_done && !l->is_stale; n++) {
            l->is_stale = map_get(ls->early, left_at(l, n)->id) != 0;
        }
    }
    return DONE;
}

/* ---- the result ------------------------------------------------------------------------------ */

static const struct limit *first_stale(const struct limits *ls, int is_done)
{
    for (const struct limit *l = ls->tables; l < ls->tables + ls->count; l++) {
        if (l->is_stale && l->is_done == is_done) {
            return l;
        }
    }
    return NULL;
}

enum outcome limits_settle(struct limits *ls, int *ret_is_final)
{
    struct ctl *ctl = ls->a->ctl;
    enum outcome how = DONE;
    const struct limit *done;

    if (json_object_size(ls->early) > 0) { /* they were chosen when the limits were final */
        *ret_is_final = 1;
        return DONE;
    }
    limits_lower(ls);
    done = first_stale(ls, 1);
    if (done != NULL) {
        return fail(ctl, REFUSED,
                    "an earlier attempt has restored %s with transactions that the other tables "
                    "can no longer get. Restore all of them again, with --replace --at %s",
                    done->range->series.table, moment_text(ctl, ls->lowest_ms));
    }
    if (first_stale(ls, 0) == NULL && has_early(ls)) {
        how = early_take(ls);
    }
    *ret_is_final = first_stale(ls, 0) == NULL;
    return how;
}

/* The archive offers a table up to `until_ms`. Its last file may have later changes, which are not
 * a part of any restore point yet. */
static enum outcome cut_report(const struct limit *l)
{
    struct ctl *ctl = l->all->a->ctl;
    const char *changes = plural(ctl, l->left_count, "change", "changes");

    if (l->ms >= l->range->until_ms) {
        ctl_warn(ctl, textf(ctl,
                            "%s is restored without its last %s, because the archive is only known "
                            "to be complete up to %s",
                            l->range->series.table, changes, moment_text(ctl, l->ms)));
        return DONE;
    }
    return ctl_lose(ctl, "--lose changes",
                    "%s would lack its last %s: after %s, the archive may have only parts of the "
                    "transactions that it shares with these tables. Restored by itself, it gets "
                    "those changes",
                    l->range->series.table, changes, moment_text(ctl, l->ms));
}

enum outcome limits_conclude(const struct limits *ls)
{
    enum outcome how = DONE;

    for (const struct limit *l = ls->tables; l < ls->tables + ls->count && how == DONE; l++) {
        if (l->saved == NULL) {
            continue;
        }
        need_memory(json_object_set_new(l->saved, "as_of", json_integer((json_int_t)l->ms)) == 0);
        if (ls->at_ms == LATEST && l->left_count > 0) {
            how = cut_report(l);
        }
    }
    if (how != DONE) {
        explain(ls->a->ctl, "Nothing was written.");
    }
    return how;
}
