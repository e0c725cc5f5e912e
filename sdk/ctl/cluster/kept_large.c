/* SPDX-License-Identifier: MIT
 *
 * Brings large keys back whose changes do not fit into one batch; see kept.h.
 *
 * The table has such a key as it was when the copies parted. Its parts and the kept changes are
 * loaded under a new id, and the server verifies them. Then only the head has to join the batch.
 * The id follows from the kept writes, so a merge that is repeated knows its own keys. */
#define _GNU_SOURCE /* memmem */
#include <stdlib.h>

#include "cluster/kept.h"
#include "kvs/hashing.h"
#include "whole/spool.h"

static uint64_t number_of(const struct kept *k, const struct kept_item *head)
{
    return kvs_hash64(kvs_slice_str(s_of(head->change, "version")),
                      kvs_hash64(kept_key_of(k, head)->id, k->fork));
}

struct search {
    struct kvs_slice digits;
    int is_found;
};

static enum outcome head_see(void *arg, const struct kvs_item *item)
{
    struct search *s = arg;

    s->is_found |= item->value.len > 0 &&
                   memmem(item->value.ptr, item->value.len, s->digits.ptr, s->digits.len) != NULL;
    return DONE;
}

int kept_recognize(struct kept *k, const struct kept_item *head)
{
    struct kept_key *c = kept_key_of(k, head);
    const struct kvs_query query = query_of_key(kept_bytes(k->ctl, head->change, "key"));
    char id[KVS_ID_SIZE_MAX];
    struct search s = {.digits = kvs_slice(id + ID_SLOT_SIZE, c->id.len - ID_SLOT_SIZE)};

    id_digits_put(id, c->id.len, number_of(k, head));
    if (items_each(k->ctl, k->table, &query, head_see, &s) != DONE) {
        return 0;
    }
    k->is_repeated |= c->is_merged = s.is_found;
    return 1;
}

void kept_set_aside(struct kept *k)
{
    for (size_t i = 0; i < kept_count(k); i++) {
        struct kept_item *it = kept_at(k, i);
        struct kept_key *c = kept_key_of(k, it);

        if (it->state == KEPT_MISSING && it->is_part && (c->lives || c->is_held) &&
            !layout_is_stand_in(c->layout)) {
            c->is_aside = 1;
            it->state = KEPT_NEEDLESS;
            k->counts[KEPT_MISSING]--;
        }
    }
    for (size_t i = 0; i < kept_count(k); i++) {
        struct kept_item *it = kept_at(k, i);
        const struct kept_key *c = kept_key_of(k, it);

        it->is_loaded =
            it->state == KEPT_MISSING && c->is_aside && !it->is_part && !kept_is_gone(it->change);
        if (it->is_loaded && c->has_marker && c->has_kept_marker) {
            it->turn = it->now->code == 0 ? TURN_RENAMED : TURN_OTHER;
        }
    }
}

/* ---- loading --------------------------------------------------------------------------------- */

struct staging {
    struct load load; /* must be first */
    struct kept *kept;
    struct kept_item *head;
    const struct kept_key *key;
    struct spool *spool;
    struct kvs_buf ends; /* uint64_t: where the first bundle begins, and where each one ends */
    struct kvs_buf bundle;
    uint32_t part_count; /* in that */
};

static void bundle_end(struct staging *s)
{
    spool_append(s->spool, s->bundle.ptr, s->bundle.len);
    kvs_buf_u64(&s->ends, spool_size(s->spool));
    kvs_buf_fini(&s->bundle);
    s->part_count = 0;
}

static void part_add(struct staging *s, struct kvs_slice key, struct kvs_slice value)
{
    size_t at = KVS_PART_PREFIX_SIZE + s->key->id.len;

    kvs_buf_sized(&s->bundle, kvs_slice(key.ptr + at, key.len - at));
    kvs_buf_sized(&s->bundle, value);
    if (++s->part_count == BUNDLE_COUNT || s->bundle.len >= BUNDLE_BYTES) {
        bundle_end(s);
    }
}

static enum outcome unchanged_add(void *arg, const struct kvs_item *item)
{
    struct staging *s = arg;

    if (layout_role(s->key->layout, item->key, kvs_slice_str(item->content_type)) == ITEM_PART &&
        json_object_getn(s->key->changes, item->key.ptr, item->key.len) == NULL) {
        part_add(s, item->key, item->value);
    }
    return DONE;
}

static enum outcome parts_gather(struct staging *s)
{
    const struct kept_key *c = s->key;
    struct ctl *ctl = s->kept->ctl;
    char room[ID_KEY_MAX];
    const struct kvs_query query = {.prefix = id_key(c->layout->part_prefix, c->id, room)};
    enum outcome how;

    bundle_end(s);
    how = items_each(ctl, s->kept->table, &query, unchanged_add, s);
    for (void *at = json_object_iter(c->changes); at != NULL;
         at = json_object_iter_next(c->changes, at)) {
        const json_t *change = json_object_iter_value(at);

        if (!kept_is_gone(change)) {
            part_add(s, kept_bytes(ctl, change, "key"), kept_bytes(ctl, change, "value"));
        }
    }
    bundle_end(s);
    s->load.bundle_count = s->ends.len / sizeof(uint64_t) - 1;
    return how;
}

static enum outcome bundle_read(struct load *l, size_t index, struct kvs_buf *to)
{
    struct staging *s = (struct staging *)l;
    const char *ends = s->ends.ptr + index * sizeof(uint64_t);
    uint64_t at = kvs_get_u64(ends);

    (void)spool_read(s->spool, at, kvs_get_u64(ends + sizeof at) - at, to);
    return spool_outcome(s->kept->ctl, s->spool);
}

static void base64_set(json_t *o, const char *name, struct kvs_slice bytes)
{
    struct kvs_buf b;

    kvs_buf_init(&b, &ctl_heap, &ctl_memory);
    kvs_base64(&b, bytes);
    need_memory(json_object_set_new(o, name, json_stringn(b.ptr, b.len)) == 0);
    kvs_buf_fini(&b);
}

/* Gives the head the id under which its parts are held. */
static void head_update(const struct staging *s, struct kvs_slice id, struct kvs_slice scope)
{
    char *value = kvs_arena_strdup(&s->kept->ctl->arena, s->load.head.value), room[ID_KEY_MAX];
    struct kept_item *it = s->head;

    memcpy(value + it->id_at, id.ptr, id.len);
    (void)json_object_del(it->change, "value");
    base64_set(it->change, "value_base64", kvs_slice(value, s->load.head.value.len));
    it->lease = json_pack("{s:s}", "op", "delete");
    base64_set(it->lease, "key_base64", id_key(KVS_LEASE_PREFIX, id, room));
    if (scope.ptr != NULL) {
        base64_set(it->lease, "partition_key_base64", scope);
    }
}

static enum outcome on_loaded(struct load *l, enum load_state state, const char *detail,
                              const json_t *response)
{
    struct staging *s = (struct staging *)l;
    struct ctl *ctl = s->kept->ctl;
    struct kvs_slice id = bytes_of(&ctl->arena, response, "id");
    enum outcome how = DONE;

    if (state == LOAD_HELD && id.len == s->key->id.len) {
        head_update(s, id, bytes_of(&ctl->arena, response, "partition_key"));
    } else if (detail != NULL && l->loader->how == DONE) {
        how = fail(ctl, REFUSED, "'%s' would not be whole: %s", key_text(ctl, l->head.key), detail);
    }
    kvs_buf_fini(&s->ends);
    free(s);
    return how;
}

static enum outcome keys_send(struct kept *k, enum load_flag flag)
{
    struct loader loader = {.ctl = k->ctl, .table = k->table};
    struct spool spool;

    spool_init(&spool);
    for (size_t i = 0; loader.how == DONE && i < kept_count(k); i++) {
        struct kept_item *it = kept_at(k, i);
        struct staging *s;

        if (flag == LOAD_HOLD ? !it->is_loaded : it->lease == NULL) {
            continue;
        }
        s = kvs_xcalloc(&ctl_heap, &ctl_memory, sizeof *s);
        *s = (struct staging){.kept = k, .head = it, .key = kept_key_of(k, it), .spool = &spool};
        s->load =
            (struct load){.head = kept_as_item(k->ctl, it->change),
                          .scope = s->key->has_kept_marker ? s->key->kept_scope : s->key->scope,
                          .flags = flag,
                          .number = number_of(k, it),
                          .read = bundle_read,
                          .done = on_loaded};
        kvs_buf_init(&s->ends, &ctl_heap, &ctl_memory);
        s->bundle = s->ends;
        loader.how = flag == LOAD_HOLD ? parts_gather(s) : DONE;
        (void)loader_start(&loader, &s->load);
    }
    (void)loader_finish(&loader, DONE);
    spool_fini(&spool);
    return loader.how;
}

enum outcome kept_load(struct kept *k)
{
    return keys_send(k, LOAD_HOLD);
}

void kept_drop(struct kept *k)
{
    (void)keys_send(k, LOAD_DROP); /* the leases end by themselves, too */
}

enum outcome kept_sweep(const struct kept *k)
{
    const struct kept_key *all = (const void *)k->keys.ptr;
    enum outcome how = DONE;

    for (size_t i = 0; how == DONE && i < k->keys.len / sizeof *all; i++) {
        const char *state;
        char room[ID_KEY_MAX];

        if ((all[i].is_aside || all[i].is_merged) && all[i].scope.ptr != NULL) {
            how = key_repair(k->ctl, k->table, textf(k->ctl, "partition=%" PRIu64, k->partition),
                             id_key(all[i].layout->part_prefix, all[i].id, room), all[i].scope,
                             &state, NULL);
        }
    }
    return how;
}
