/* SPDX-License-Identifier: MIT
 *
 * Lists the keys and the libraries of a side, each once; see move.h.
 *
 * kvs starts again at the beginning after a failover, but it lists keys in the order of their
 * partitions and items, so the last one is enough. Redis repeats keys when its hash table shrinks:
 * those of the buckets that were merged with the next one, which it has listed only just before. */
#include <xxhash.h>

#include "kvs/binary.h"
#include "redis/move.h"

#define RECENT_COUNT 10000u /* at least so many names of a server are remembered */

/* What one scan has listed. It is zero at first, but for slot_ranges. */
struct repeats {
    char last[KVS_KEY_SIZE_MAX]; /* kvs: the key of the last item */
    size_t last_len;
    uint32_t partition, slot_ranges; /* of that; and see struct database */
    json_t *newer, *older;           /* a server: digests of the last names */
};

static int admit_in_order(struct repeats *r, struct kvs_slice name)
{
    char room[KVS_KEY_SIZE_MAX];
    struct kvs_slice key = {room, redis_key_store(name, room)};
    uint32_t partition;

    need_memory(key.len > 0);
    partition = r->slot_ranges > 1 ? redis_item_partition(key, r->slot_ranges) : 0;
    if (partition != r->partition ? partition < r->partition
                                  : kvs_slice_cmp(key, kvs_slice(r->last, r->last_len)) <= 0) {
        return 0;
    }
    r->partition = partition;
    memcpy(r->last, key.ptr, key.len);
    r->last_len = key.len;
    return 1;
}

static int admit_unless_recent(struct repeats *r, struct kvs_slice name)
{
    XXH128_hash_t hash = XXH3_128bits(name.ptr, name.len);
    const char *digest = (const char *)&hash;

    if (json_object_getn(r->newer, digest, sizeof hash) != NULL ||
        json_object_getn(r->older, digest, sizeof hash) != NULL) {
        return 0;
    }
    if (r->newer == NULL || json_object_size(r->newer) == RECENT_COUNT) {
        json_decref(r->older);
        r->older = r->newer;
        r->newer = json_object();
    }
    need_memory(json_object_setn_new_nocheck(r->newer, digest, sizeof hash, json_null()) == 0);
    return 1;
}

/* Notes the next name of the scan. Returns 0 if it was listed before. */
static int repeats_admit(struct repeats *r, const struct side *s, struct kvs_slice name)
{
    return s->lists_in_order ? admit_in_order(r, name) : admit_unless_recent(r, name);
}

static void repeats_fini(struct repeats *r)
{
    json_decref(r->newer);
    json_decref(r->older);
}

void read_names(struct move *m, struct side *s, uint32_t db, names_fn take, void *arg)
{
    size_t max = m->rate == 0 || m->rate / 10 >= NAMES_MAX ? NAMES_MAX : (size_t)m->rate / 10 + 1;
    struct kvs_slice names[NAMES_MAX];
    char cursor[ID_SIZE] = "0";
    struct repeats repeats = {.last_len = 0};
    struct kvs_buf page;

    if (!side_may_have(s, db)) {
        return;
    }
    repeats.slot_ranges = s->kind->slot_ranges(s, db);
    buf_begin(&page);
    do {
        struct reply r =
            reply_keep(&page, side_ask(s, db, "SCAN ? COUNT 480", WORDS(kvs_slice_str(cursor))));
        struct kvs_slice next = reply_at(r, 0).text, rest = reply_at(r, 1).text;

        if (r.type == '-') {
            side_refused(s, r, "list its keys", NULL);
        }
        (void)snprintf(cursor, sizeof cursor, "%.*s", (int)next.len, next.ptr);
        while (rest.len > 0 && is_fine(&m->trouble) && !m->has_enough) {
            size_t count = 0;

            while (rest.len > 0 && count < max) {
                names[count] = reply_next(&rest).text;
                count += names[count].len >= m->listed_size_min && move_matches(m, names[count]) &&
                         repeats_admit(&repeats, s, names[count]);
            }
            take(arg, db, names, count);
            move_keep_alive(m);
        }
    } while (strcmp(cursor, "0") != 0 && is_fine(&m->trouble) && !m->has_enough);
    if (s->kind->slot_ranges(s, db) > repeats.slot_ranges && is_fine(&m->trouble)) {
        m->trouble.is_passing = 1; /* the order has changed, so new keys may look like repeats */
        trouble_set(&m->trouble, LATER, "a database of %s has got more partitions meanwhile",
                    s->label);
    }
    repeats_fini(&repeats);
    kvs_buf_fini(&page);
}

void count_names(void *sum, uint32_t db, const struct kvs_slice *names, size_t count)
{
    (void)db;
    (void)names;
    *(uint64_t *)sum += count;
}

struct extras {
    struct move *move;
    uint32_t db; /* of the source */
    names_fn take;
    void *arg;
};

static void take_missing(void *extras, uint32_t db, const struct kvs_slice *names, size_t count)
{
    const struct extras *e = extras;
    struct side *s = e->move->source;
    struct kvs_slice missing[NAMES_MAX], replies;
    size_t missing_count = 0;

    (void)db;
    commands_clear(&s->one);
    for (size_t i = 0; i < count && side_may_have(s, e->db); i++) {
        commands_add(&s->one, "EXISTS ?", &names[i]);
    }
    replies = side_run(s, e->db, RUN_READ, &s->one);
    for (size_t i = 0; i < count; i++) {
        missing[missing_count] = names[i];
        missing_count += reply_next(&replies).number == 0;
    }
    e->take(e->arg, e->db, missing, missing_count);
}

void read_extra_names(struct move *m, const struct route *route, names_fn take, void *arg)
{
    read_names(m, m->target, route->to, take_missing, &(struct extras){m, route->from, take, arg});
}

#define UNLISTED "this user may not list functions, so none are copied"

void libraries_foresee(struct move *m)
{
    struct kvs_buf list;

    buf_begin(&list);
    if (!move_allows(m, LOSS_FUNCTIONS) && reply_says(side_libraries(m->source, &list), "NOPERM")) {
        move_risk(m, NULL, LOSS_FUNCTIONS, UNLISTED);
    }
    kvs_buf_fini(&list);
}

void read_libraries(struct move *m)
{
    struct kvs_buf list;
    struct reply all;

    buf_begin(&list);
    all = side_libraries(m->source, &list);
    if (reply_says(all, "NOPERM") && !m->is_silent) {
        move_risk(m, NULL, LOSS_FUNCTIONS, UNLISTED);
    }
    while (all.type == '*' && all.text.len > 0) {
        struct kvs_slice code = reply_field(reply_next(&all.text), "library_code").text;

        m->gate.begin(&m->gate, &(struct key){.kind = KIND_LIBRARY, .name = library_title(code)});
        m->gate.part(&m->gate, PART_MEMBER, &code, 1);
        (void)m->gate.end(&m->gate); /* it sets the trouble */
    }
    kvs_buf_fini(&list);
}

void read_into_gate(void *move, uint32_t db, const struct kvs_slice *names, size_t count)
{
    struct move *m = move;

    read_keys(m, m->source, db, names, count, &m->gate);
}

void read_all(struct move *m)
{
    read_libraries(m);
    for (size_t i = 0; i < m->route_count; i++) {
        read_names(m, m->source, m->routes[i].from, read_into_gate, m);
    }
}
