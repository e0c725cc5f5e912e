/* SPDX-License-Identifier: MIT
 *
 * Clients that follow the changes of a table, with a different server for each request; see
 * cluster.h.
 *
 * Some take a cursor, list the table, and apply changes to their copy. Others begin with
 * after=start and receive a copy interleaved with changes. Sometimes a client returns to an earlier
 * cursor. If the changes after it are no longer available, it begins again. What must be true:
 *
 *   only committed changes are returned, and an atomic batch is not split between pages
 *   a client is told that changes are gone only if a replica does not have them
 *   versions of a key increase, and nothing is returned twice after a cursor
 *   every write acknowledged after a follower got its first cursor is returned to it
 *   no write that was acknowledged before it began comes as a change, or is missing from its copy
 *   without writes, its copy equals the table */
#include <inttypes.h>
#include <jansson.h>
#include <stdlib.h>

#include "cluster.h"

#define FOLLOWERS  4u
#define ITEMS_MAX  256u
#define AGAIN_MS   100u
#define QUIET_MS   20000u
#define PARTITIONS 2u
#define TOGETHER   3u   /* items of an atomic batch */
#define WRITE_MS   500u /* maximum time between two batches */

struct version_seen {
    uint32_t epoch;
    uint64_t offset;
};

struct copy {
    char key[32];
    struct version_seen is, changed; /* changed: the last version from a change, not from a list */
    uint32_t there, listed;
};

/* The state of a follower at a cursor. */
struct place {
    char cursor[1024];
    struct copy items[ITEMS_MAX]; /* [item_count] */
    uint32_t item_count;
    uint64_t next[PARTITIONS]; /* offset after the last change seen of each partition */
};

struct follower {
    struct followers *all;
    const char *table;
    struct place now, former; /* former: a place to return to */
    char listing[1024];
    uint32_t notes_before; /* how many writes were acknowledged when it asked to begin */
    uint64_t since;        /* time of its first cursor; 0: it has none */
    uint32_t is_new;       /* it is still listing the table */
    uint32_t starts;       /* it receives a copy, which is incomplete */
    uint32_t copies;       /* it started with a copy (after=start) instead of a list */
    uint32_t judges;       /* it is listing the table to compare it with its copy */
    uint32_t quiet;        /* the last page was empty */
    uint32_t begun;        /* number of starts */
    uint64_t pages, changes;
    struct seen {
        char key[32];
        struct version_seen version;
    } * seen; /* [seen_count], of seen_cap */
    uint32_t seen_count, seen_cap;
};

/* An acknowledged version. */
struct note {
    const char *table;
    char key[32];
    struct version_seen version;
    uint32_t wanted; /* a bit for each follower that must receive it */
};

struct followers {
    struct world *world;
    struct follower each[FOLLOWERS];
    struct note *notes; /* [note_count] */
    uint32_t note_count, note_cap;
    uint32_t writes, busy; /* atomic batches */
};

static struct version_seen version_of(const char *text)
{
    char *end;
    struct version_seen v;

    text += text[0] == '"';
    v.epoch = (uint32_t)strtoul(text, &end, 10);
    v.offset = strtoull(end + 1, NULL, 10);
    return v;
}

static int is_newer(struct version_seen a, struct version_seen b)
{
    return a.epoch > b.epoch || (a.epoch == b.epoch && a.offset > b.offset);
}

static uint32_t bit_of(const struct follower *f)
{
    return 1u << (f - f->all->each);
}

static struct copy *copy_of(struct follower *f, const char *key)
{
    for (uint32_t i = 0; i < f->now.item_count; i++) {
        if (strcmp(f->now.items[i].key, key) == 0) {
            return &f->now.items[i];
        }
    }
    if (f->now.item_count == ITEMS_MAX) {
        world_fail(f->all->world, "table %s has more keys than a follower takes", f->table);
    }
    (void)snprintf(f->now.items[f->now.item_count].key, sizeof f->now.items[0].key, "%s", key);
    return &f->now.items[f->now.item_count++];
}

/* ---- acknowledged writes --------------------------------------------------------------------- */

void followers_note(struct world *w, const char *table, const char *key, const char *tag,
                    uint64_t begun)
{
    struct followers *all = w->followers;
    struct note *n;

    if (all == NULL || tag[0] == '\0') {
        return;
    }
    if (all->note_count == all->note_cap) {
        all->note_cap = all->note_cap * 2 + 256;
        all->notes = realloc(all->notes, all->note_cap * sizeof *all->notes);
        if (all->notes == NULL) {
            abort();
        }
    }
    n = &all->notes[all->note_count++];
    *n = (struct note){.table = table, .version = version_of(tag)};
    (void)snprintf(n->key, sizeof n->key, "%s", key);
    for (uint32_t i = 0; i < FOLLOWERS; i++) {
        const struct follower *f = &all->each[i];

        n->wanted |=
            f->since != 0 && f->since < begun && strcmp(f->table, table) == 0 ? bit_of(f) : 0;
    }
}

/* The change may arrive before the response to the write. */
static void seen_add(struct follower *f, const char *key, struct version_seen v)
{
    if (f->seen_count == f->seen_cap) {
        f->seen_cap = f->seen_cap * 2 + 256;
        f->seen = realloc(f->seen, f->seen_cap * sizeof *f->seen);
        if (f->seen == NULL) {
            abort();
        }
    }
    f->seen[f->seen_count].version = v;
    (void)snprintf(f->seen[f->seen_count++].key, sizeof f->seen->key, "%s", key);
}

static int has_seen(const struct follower *f, const struct note *n)
{
    for (uint32_t i = 0; i < f->seen_count; i++) {
        if (f->seen[i].version.offset == n->version.offset &&
            f->seen[i].version.epoch == n->version.epoch && strcmp(f->seen[i].key, n->key) == 0) {
            return 1;
        }
    }
    return 0;
}

/* The follower was told that it may have missed changes. */
static void notes_forget(const struct follower *f)
{
    for (uint32_t i = 0; i < f->all->note_count; i++) {
        f->all->notes[i].wanted &= ~bit_of(f);
    }
}

/* ---- atomic batches -------------------------------------------------------------------------- */

static void write_together(void *arg);

static void on_written(struct exchange *x, int rc)
{
    struct followers *all = x->arg;

    (void)rc;
    all->busy = 0;
    world_after(all->world, world_random(all->world, WRITE_MS * MS), write_together, all);
}

static void write_together(void *arg)
{
    static const char *const PARAMS[] = {"table", "tree", "atomic", "true", NULL};
    struct followers *all = arg;

    if (all->writes) {
        all->busy = 1;
        wire_ask(all->world, world_server(all->world), "items.batch", PARAMS,
                 "[{\"op\":\"put\",\"partition_key\":\"t\",\"key\":\"t0\",\"value\":\"\"},"
                 "{\"op\":\"put\",\"partition_key\":\"t\",\"key\":\"t1\",\"value\":\"\"},"
                 "{\"op\":\"put\",\"partition_key\":\"t\",\"key\":\"t2\",\"value\":\"\"}]",
                 "application/json", on_written, all);
    }
}

static void check_together(const struct follower *f, const json_t *changes)
{
    uint32_t counts[TOGETHER] = {0};
    size_t i;
    json_t *change;

    json_array_foreach(changes, i, change)
    {
        const char *key = json_string_value(json_object_get(change, "key"));

        if (key != NULL && key[0] == 't') {
            counts[key[1] - '0']++;
        }
    }
    for (uint32_t k = 1; k < TOGETHER; k++) {
        if (counts[k] != counts[0]) {
            world_fail(f->all->world, "a follower of %s received only a part of an atomic batch",
                       f->table);
        }
    }
}

/* ---- pages ----------------------------------------------------------------------------------- */

static void ask(void *arg);

static void again(struct follower *f)
{
    world_after(f->all->world, world_random(f->all->world, AGAIN_MS * MS), ask, f);
}

static void begin_anew(struct follower *f)
{
    notes_forget(f);
    memset(&f->now, 0, sizeof f->now);
    memset(&f->former, 0, sizeof f->former);
    f->listing[0] = '\0';
    f->is_new = f->quiet = 0;
    f->starts = (uint32_t)world_random(f->all->world, 2);
    f->since = 0;
}

/* Sometimes returns to an earlier cursor and reads the changes again. */
static void go_back(struct follower *f)
{
    uint64_t what = f->all->writes ? world_random(f->all->world, 60) : 60;

    if (what == 0 && !f->starts && !f->is_new) {
        f->former = f->now;
    } else if (what == 1 && f->former.cursor[0] != '\0') {
        f->now = f->former;
    } else if (what == 2 && f == f->all->each) { /* one of them begins often */
        begin_anew(f);
    }
}

/* C13: fails if the follower has an item as it was before one of those writes. */
static void check_copy(struct follower *f)
{
    for (uint32_t i = 0; i < f->notes_before; i++) {
        const struct note *n = &f->all->notes[i];
        const struct copy *c = strcmp(n->table, f->table) == 0 ? copy_of(f, n->key) : NULL;

        if (c != NULL && c->there && is_newer(n->version, c->is)) {
            world_fail(f->all->world, "a copy of %s lacks %s %u-%" PRIu64, f->table, n->key,
                       n->version.epoch, n->version.offset);
        }
    }
}

/* C13: fails if this change is one of those writes. */
static void check_change(const struct follower *f, const char *key, struct version_seen v)
{
    for (uint32_t i = 0; i < f->notes_before; i++) {
        const struct note *n = &f->all->notes[i];

        if (n->version.offset == v.offset && n->version.epoch == v.epoch &&
            strcmp(n->key, key) == 0 && strcmp(n->table, f->table) == 0) {
            world_fail(f->all->world, "a follower of %s has begun before %s %u-%" PRIu64, f->table,
                       key, v.epoch, v.offset);
        }
    }
}

/* The copy is complete: from now on no change may be missed. */
static void take_copied(struct follower *f)
{
    check_copy(f);
    if (!f->starts) {
        world_fail(f->all->world, "a follower of %s was told twice that its copy is complete",
                   f->table);
    }
    f->starts = 0;
    f->since = f->all->world->now;
}

static void take_change(struct follower *f, const json_t *change)
{
    const char *key = json_string_value(json_object_get(change, "key"));
    const char *kind = json_string_value(json_object_get(change, "kind"));
    const char *version = json_string_value(json_object_get(change, "version"));
    struct version_seen v = version_of(version == NULL ? "0-0" : version);
    struct copy *c = copy_of(f, key == NULL ? "" : key);
    uint32_t partition = (uint32_t)json_integer_value(json_object_get(change, "partition"));

    if (v.offset >= watch_committed(f->all->world, f->table, partition)) {
        world_fail(f->all->world, "a follower of %s received %s %s, which is not committed",
                   f->table, c->key, version);
    }
    f->now.next[partition % PARTITIONS] = v.offset + 1;
    if (!is_newer(v, c->changed)) {
        world_fail(f->all->world, "a follower of %s received %s %s after %u-%" PRIu64, f->table,
                   c->key, version, c->changed.epoch, c->changed.offset);
    }
    if (strcmp(kind, "copy") != 0) {
        check_change(f, c->key, v);
    }
    c->changed = v;
    f->changes++;
    seen_add(f, c->key, v);
    if (is_newer(v, c->is)) {
        c->is = v;
        c->there = strcmp(kind, "delete") != 0 && strcmp(kind, "expire") != 0;
    }
}

static void take_page(struct follower *f, const json_t *page)
{
    const json_t *changes = json_object_get(page, "changes");
    const char *next = json_string_value(json_object_get(page, "next"));
    size_t i;
    json_t *change;

    if (!f->starts) { /* the copy may already contain some of its items */
        check_together(f, changes);
    }
    json_array_foreach(changes, i, change)
    {
        if (strcmp(json_string_value(json_object_get(change, "kind")), "copied") == 0) {
            take_copied(f);
        } else {
            take_change(f, change);
        }
    }
    f->quiet = json_array_size(changes) == 0 && f->now.cursor[0] != '\0' && !f->starts;
    f->pages++;
    if (f->now.cursor[0] == '\0') {
        f->is_new = !f->copies;
        f->since = f->copies ? f->since : f->all->world->now;
        f->begun++;
    }
    (void)snprintf(f->now.cursor, sizeof f->now.cursor, "%s", next == NULL ? "" : next);
    go_back(f);
}

static void take_list(struct follower *f, const json_t *page)
{
    const char *next = json_string_value(json_object_get(page, "next"));
    size_t i;
    json_t *item;

    json_array_foreach(json_object_get(page, "items"), i, item)
    {
        struct copy *c = copy_of(f, json_string_value(json_object_get(item, "key")));
        struct version_seen v = version_of(json_string_value(json_object_get(item, "version")));

        c->listed = 1;
        if (f->judges && (!c->there || is_newer(v, c->is) || is_newer(c->is, v))) {
            world_fail(f->all->world,
                       "a follower of %s has %s %u-%" PRIu64 "%s, but the table has %u-%" PRIu64,
                       f->table, c->key, c->is.epoch, c->is.offset, c->there ? "" : " (gone)",
                       v.epoch, v.offset);
        }
        if (is_newer(v, c->is)) {
            c->is = v;
            c->there = 1;
        }
    }
    (void)snprintf(f->listing, sizeof f->listing, "%s", next == NULL ? "" : next);
    f->is_new = next != NULL;
    for (uint32_t k = 0; k < f->now.item_count && f->judges && next == NULL; k++) {
        if (f->now.items[k].there && !f->now.items[k].listed) {
            world_fail(f->all->world, "a follower of %s has %s, but the table does not", f->table,
                       f->now.items[k].key);
        }
    }
    f->judges = f->judges && next != NULL;
}

/* S8: a split ends only cursors that are still copying. */
static void check_gone(const struct follower *f, const struct exchange *x)
{
    struct world *w = f->all->world;
    struct kvs_problem_seen problem;

    kvs_problem_read(x->reply, &problem);
    if (strstr(problem.detail, "was split") == NULL || !f->starts) {
        watch_gone(w, f->table, f->now.next, PARTITIONS);
    }
    if (w->splits != NULL && w->disks == NULL && strstr(problem.detail, "no longer kept") == NULL &&
        !f->starts && !(w->has_broken_disk && strstr(problem.detail, "damaged") != NULL)) {
        world_fail(w, "a follower of %s was told: %s", f->table, problem.detail);
    }
}

static void on_answer(struct exchange *x, int rc)
{
    struct follower *f = x->arg;
    json_t *page =
        rc != 0 || x->status != 200 ? NULL : json_loadb(x->reply.ptr, x->reply.len, 0, NULL);

    if (page == NULL && rc == 0 && x->status == 410) {
        check_gone(f, x);
        begin_anew(f);
    } else if (page == NULL && rc == 0 && x->status >= 400 && x->status < 500 && x->status != 429) {
        world_fail(f->all->world, "a follower of %s was refused: %.*s", f->table, (int)x->reply.len,
                   x->reply.ptr);
    } else if (page != NULL && json_object_get(page, "items") != NULL) {
        take_list(f, page);
    } else if (page != NULL) {
        take_page(f, page);
    }
    json_decref(page);
    again(f);
}

static void ask(void *arg)
{
    struct follower *f = arg;
    struct world *w = f->all->world;
    struct exchange *x = world_alloc(sizeof *x);
    uint64_t wait_ms = world_random(w, 3) == 0 ? 0 : world_random(w, 10000);
    uint32_t lists = f->is_new || f->judges, n = 2;
    char *cursor = world_alloc(sizeof f->now.cursor), *wait = world_alloc(16);
    const char **params = world_alloc(11 * sizeof *params);

    (void)snprintf(cursor, sizeof f->now.cursor, "%s", lists ? f->listing : f->now.cursor);
    (void)snprintf(wait, 16, "%" PRIu64 "ms", wait_ms);
    params[0] = "table";
    params[1] = f->table;
    params[n++] = lists ? "limit" : "wait";
    params[n++] = lists ? "100" : f->now.cursor[0] == '\0' ? "0ms" : wait;
    if (cursor[0] == '\0' && !lists) {
        f->copies = f->starts;
        f->notes_before = f->all->note_count;
        (void)snprintf(cursor, sizeof f->now.cursor, "%s", f->starts ? "start" : "now");
    }
    if (cursor[0] != '\0') {
        params[n++] = lists ? "cursor" : "after";
        params[n++] = cursor;
    }
    /* Small pages, so that more happens between them. */
    if ((f->starts || world_random(w, 2) == 0) && !lists) {
        params[n++] = "max_bytes";
        params[n++] = "500";
    }
    params[n] = NULL;
    *x = (struct exchange){.world = w,
                           .from = CLIENT,
                           .to = world_server(w),
                           .method = lists ? "items.list" : "items.changes",
                           .params = params,
                           .timeout_ms = wait_ms + 10000,
                           .cb = on_answer,
                           .arg = f};
    wire_send(x);
}

/* ---- begin and end --------------------------------------------------------------------------- */

void followers_begin(struct world *w)
{
    struct followers *all = w->followers = world_alloc(sizeof *all);

    all->world = w;
    all->writes = 1;
    write_together(all);
    for (uint32_t i = 0; i < FOLLOWERS; i++) {
        all->each[i].all = all;
        all->each[i].table = "tree"; /* the other table is not ordered and cannot be listed */
        all->each[i].starts = i % 2;
        ask(&all->each[i]);
    }
}

void followers_end(struct world *w)
{
    w->followers->writes = 0;
    while (w->followers->busy) {
        world_run(w, 50);
    }
}

static int all_quiet(const struct followers *all)
{
    uint32_t n = 0;

    for (uint32_t i = 0; i < FOLLOWERS; i++) {
        n += all->each[i].quiet && !all->each[i].is_new;
    }
    return n == FOLLOWERS;
}

void followers_judge(struct world *w)
{
    struct followers *all = w->followers;
    uint64_t pages = 0, changes = 0, begun = 0;

    for (uint64_t ms = 0; ms < 3 * QUIET_MS && (ms < QUIET_MS || !all_quiet(all)); ms += 100) {
        world_run(w, 100);
    }
    if (!all_quiet(all)) {
        world_fail(w, "without writes, a follower did not reach the end of the changes");
    }
    for (uint32_t i = 0; i < all->note_count; i++) {
        const struct note *n = &all->notes[i];

        for (uint32_t k = 0; k < FOLLOWERS; k++) {
            if ((n->wanted >> k & 1) != 0 && !has_seen(&all->each[k], n)) {
                world_fail(w, "follower %u did not receive %s-%s %u-%" PRIu64, k, n->table, n->key,
                           n->version.epoch, n->version.offset);
            }
        }
    }
    for (uint32_t i = 0; i < FOLLOWERS; i++) {
        struct follower *f = &all->each[i];

        f->judges = 1;
        f->listing[0] = '\0';
        for (uint32_t k = 0; k < f->now.item_count; k++) {
            f->now.items[k].listed = 0;
        }
        while (f->judges) {
            world_run(w, 100);
        }
        pages += f->pages;
        changes += f->changes;
        begun += f->begun;
    }
    (void)printf(" %5" PRIu64 " pages %5" PRIu64 " followed %2" PRIu64 " begun", pages, changes,
                 begun);
}
