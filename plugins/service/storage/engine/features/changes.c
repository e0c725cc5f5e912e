/* SPDX-License-Identifier: MIT
 *
 * Returns the committed changes of a partition to clients; see following.h.
 *
 * Changes are read from the batches of the log, which are the same on every replica. Recent batches
 * are in memory; older ones have to be read from the journal by the caller. A batch is only read
 * once all of it is committed, so the operations of an atomic write are returned together.
 *
 * A client can also get a copy of all items (partition_copy_on). The copy alternates between the
 * log and the items: it first returns the changes of items that were already copied. When there are
 * none left, it returns the next items. So the client misses no deletes, and never sees an older
 * version after a newer one. */
#include "features/features_private.h"
#include "features/saved_traces.h"
#include "following.h"

/* How long recent batches are kept after a client has read them: a minute, in calls of
 * partition_slim. */
#define FOLLOWED_LOOKS 600u
#define LOOK_BYTES     64 /* cost of a record or item in addition to its bytes */

/* ---- positions ------------------------------------------------------------------------------- */

struct version partition_now(const struct partition *p)
{
    return log_position(&p->log, p->items.hw);
}

struct version partition_passed(const struct partition *p)
{
    return log_position(&p->log, p->items.purged);
}

int partition_follows(const struct partition *p, struct version at)
{
    uint32_t epoch;
    uint64_t end;

    if (at.offset == 0) {
        return 0;
    }
    log_epoch_end(&p->log, at.epoch, &epoch, &end);
    if (epoch == at.epoch && end >= at.offset) {
        return at.offset <= p->items.hw ? 0 : KVS_ESTATE;
    }
    /* Nothing is committed that a leader with a lease lacks (R14). */
    return partition_now(p).epoch > at.epoch || log_may_read(&p->log, READ_COMMITTED)
               ? KVS_ECONFLICT
               : KVS_ESTATE;
}

/* ---- batches --------------------------------------------------------------------------------- */

static uint32_t kind_of(const struct record *r, const struct kvs_batch_header *h)
{
    switch (r->kind) {
    case RECORD_PUT:
        return CHANGE_PUT;
    case RECORD_TOUCH:
        return CHANGE_TOUCH;
    case RECORD_DELETE:
        return r->is_expiry || (h->flags & KVS_BATCH_EXPIRES) != 0 ? CHANGE_EXPIRE : CHANGE_DELETE;
    default:
        return 0;
    }
}

/* A client may have seen items beyond its cursor before it was interrupted, so it gets every
 * delete. */
static int is_wanted(const struct copied *c, const struct record *r)
{
    char room[NAME_SIZE_MAX];

    return c == NULL || c->is_all || r->kind == RECORD_DELETE ||
           kvs_slice_cmp(name_make(r->key, r->partition_key, room), kvs_slice(c->name, c->len)) <=
               0;
}

static void take_record(const struct change_reader *r, uint32_t kind, const struct record *one,
                        struct version version, uint64_t written_at_ms)
{
    r->take(r->arg, &(struct log_change){.kind = kind,
                                         .previous = one->previous,
                                         .version = version,
                                         .key = one->key,
                                         .partition_key = one->partition_key,
                                         .value = one->value,
                                         .content_type = one->content_type,
                                         .indexes = one->indexes,
                                         .expires_at_ms = one->expires_at_ms,
                                         .written_at_ms = written_at_ms,
                                         .transaction = one->origin.id,
                                         .tables = one->origin.tables,
                                         .change_count = one->origin.change_count});
}

static int take_records(const struct partition *p, const struct kvs_batch_header *h,
                        struct kvs_slice raw, struct change_reader *r)
{
    for (uint32_t i = 0; i < h->count; i++) {
        struct version version = {h->leader_epoch, h->base_offset + i};
        struct record one;

        if (record_take(&raw, &one) != 0) {
            return KVS_ECORRUPT;
        }
        if (version.offset >= r->at.offset) {
            uint32_t kind = kind_of(&one, h);
            char word[TRACE_WORD_SIZE];

            if (r->take_trace != NULL && record_trace(p, &one, word)) {
                r->take_trace(r->arg, kvs_slice(word, sizeof word));
            }
            r->at = (struct version){version.epoch, version.offset + 1};
            if (kind != 0 && !key_is_of_note(one.key) && is_wanted(r->copied, &one)) {
                take_record(r, kind, &one, version,
                            one.origin.time_ms != 0 ? one.origin.time_ms : h->append_time_ms);
            }
        }
    }
    return 0;
}

static int take_batch(struct partition *p, const struct kvs_batch_header *h,
                      struct kvs_slice payload, struct change_reader *r)
{
    char *owned;
    int rc = batch_unpack(&p->log, h, &payload, &owned, NULL);

    KVS_DASSERT(p->host, "C8", h->base_offset <= r->at.offset);
    if (rc == 0) {
        rc = take_records(p, h, payload, r);
    }
    kvs_free(p->host, &storage_batches, owned, (size_t)h->raw_size + 1);
    if (rc == 0) {
        KVS_DASSERT(p->host, "C4, C7", r->at.offset == h->base_offset + h->count);
        r->is_within_unit = (h->flags & KVS_BATCH_CONTINUED) != 0;
        r->room -= (int64_t)h->total_size + h->raw_size + (int64_t)h->count * LOOK_BYTES;
    }
    return rc;
}

int partition_changes_of(struct partition *p, struct kvs_slice *batches, uint64_t end,
                         struct change_reader *r)
{
    int rc = 0;

    while (rc == 0 && batches->len > 0 && r->room > 0) {
        struct kvs_batch_header h;
        struct kvs_slice payload;

        rc = kvs_batch_open(*batches, &h, &payload, NULL);
        if (rc != 0 || h.base_offset + h.count > end) {
            break;
        }
        if (h.stream != p->conf.stream || h.base_offset > r->at.offset) {
            return KVS_ENOTFOUND; /* the records in between must not be skipped */
        }
        if (h.base_offset + h.count > r->at.offset) {
            rc = take_batch(p, &h, payload, r);
        }
        batches->ptr += h.total_size;
        batches->len -= h.total_size;
    }
    return rc;
}

int partition_changes(struct partition *p, struct change_reader *r)
{
    const struct batch *b = cache_find(&p->log, r->at.offset);

    p->log.followed = FOLLOWED_LOOKS;
    while (r->at.offset < p->items.hw && r->room > 0) {
        struct kvs_slice batch = b == NULL ? kvs_slice(NULL, 0) : kvs_buf_slice(&b->buf);
        uint64_t before = r->at.offset;
        int rc = b == NULL ? KVS_ENOTFOUND : partition_changes_of(p, &batch, p->items.hw, r);

        if (rc != 0) {
            return rc;
        }
        if (r->at.offset == before) {
            return b->append.base_offset + b->append.count > before ? 0 : KVS_ENOTFOUND;
        }
        p->log.cache_read = b;
        b = b->newer;
    }
    return 0;
}

/* ---- items ----------------------------------------------------------------------------------- */

static void take_item(const struct partition *p, uint32_t kind, const struct item *it,
                      struct change_reader *r)
{
    char room[KVS_KEY_SIZE_MAX];
    struct record one = version_record(&p->items, it, room);

    take_record(r, kind, &one, item_version(&p->items, it), 0);
    r->room -= (int64_t)one.value.len;
}

/* The cursor that comes first, or NULL if both have ended. */
static struct partition_cursor *first_of(struct partition_cursor *a, struct partition_cursor *b)
{
    if (!b->valid) {
        return a->valid ? a : NULL;
    }
    return a->valid && kvs_slice_cmp(a->position, b->position) < 0 ? a : b;
}

int partition_copy_on(struct partition *p, struct cursor_range range, uint64_t now_ms,
                      struct copied *c, struct change_reader *r)
{
    struct partition_cursor all, namesake, *at;

    KVS_DASSERT(p->host, "C5", r->at.offset == p->items.hw);
    if (c->len > 0 && kvs_slice_cmp(kvs_slice(c->name, c->len), range.low) >= 0) {
        range.after = kvs_slice(c->name, c->len);
    }
    range.reads_values = 1;
    namesake.valid = 0;
    if (range.owner.ptr != NULL) {
        range.source = SOURCE_NAMESAKE;
        partition_seek_range(p, &range, READ_COMMITTED, now_ms, &namesake);
        range.source = SOURCE_TWIN;
    }
    partition_seek_range(p, &range, READ_COMMITTED, now_ms, &all);
    while ((at = first_of(&all, &namesake)) != NULL && r->room > 0) {
        r->room -= (int64_t)(at->rests ? CURSOR_SKIP_MAX : 1) * LOOK_BYTES;
        if (!at->rests) {
            take_item(p, CHANGE_COPY, at->item.item, r);
        }
        memcpy(c->name, at->position.ptr, at->position.len);
        c->len = (uint32_t)at->position.len;
        partition_next(at);
    }
    return at == NULL;
}

void partition_take_touched(struct partition *p, const struct log_change *c,
                            struct change_reader *r)
{
    const struct item *it = version_visible(
        &p->items, newest_version(&p->items, c->key, c->partition_key), READ_COMMITTED);

    if (it != NULL && item_offset(it) == c->version.offset) {
        take_item(p, CHANGE_PUT, it, r);
    }
}

/* ---- the keys of a change -------------------------------------------------------------------- */

struct positions_visit {
    const struct secondary *index;
    struct kvs_slice name;
    void (*fn)(void *arg, struct kvs_slice position);
    void *arg;
};

static int position_visit(void *visit, struct secondary *s, struct kvs_slice encoded)
{
    const struct positions_visit *v = visit;
    char position[POSITION_SIZE_MAX + NAME_SIZE_MAX];

    if (s == v->index) {
        size_t len = position_of_value(s->def.type, encoded, position);

        memcpy(position + len, v->name.ptr, v->name.len);
        v->fn(v->arg, kvs_slice(position, len + v->name.len));
    }
    return 0;
}

void partition_change_positions(struct partition *p, const struct log_change *c,
                                uint32_t secondary_id,
                                void (*fn)(void *arg, struct kvs_slice position), void *arg)
{
    char room[NAME_SIZE_MAX];
    struct positions_visit v = {secondary_find(&p->items, secondary_id),
                                name_make(c->key, c->partition_key, room), fn, arg};

    if (secondary_id == 0) {
        fn(arg, v.name);
    } else {
        (void)secondary_keys_of(
            c->key, c->indexes, c->value,
            &(struct key_visit){&p->items, position_visit, &v, .only = v.index});
    }
}

struct keys_visit {
    struct kvs_arena *arena;
    const struct item_index **end;
};

static int key_keep(void *visit, struct secondary *s, struct kvs_slice encoded)
{
    struct keys_visit *v = visit;
    struct item_index *key = kvs_arena_xcalloc(v->arena, sizeof *key);

    *key = (struct item_index){NULL, s->def.name, s->def.type,
                               kvs_slice(kvs_arena_xstrdup(v->arena, encoded), encoded.len)};
    *v->end = key;
    v->end = &key->next;
    return 0;
}

const struct item_index *partition_change_keys(struct partition *p, const struct log_change *c,
                                               struct kvs_arena *arena)
{
    const struct item_index *first = NULL;
    struct keys_visit v = {arena, &first};

    (void)secondary_keys_of(c->key, c->indexes, c->value,
                            &(struct key_visit){&p->items, key_keep, &v, .skips_compound = 1});
    return first;
}

void partition_change_indexes(struct partition *p, const struct log_change *c,
                              void (*fn)(void *arg, const struct item_index *key), void *arg)
{
    struct kvs_slice keys = c->indexes, encoded;
    uint32_t id;

    while (keys.len > 0 && index_key_take(&keys, &id, &encoded) == 0) {
        const struct secondary *s = secondary_find(&p->items, id);

        if (s != NULL) {
            fn(arg, &(struct item_index){NULL, s->def.name, s->def.type, encoded});
        }
    }
}
