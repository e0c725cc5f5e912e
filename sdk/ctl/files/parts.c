/* SPDX-License-Identifier: MIT
 *
 * See parts.h. */
#include "files/parts.h"

#include "kvs/procedure.h"

#define BATCH_COUNT 1000u
#define BATCH_BYTES (4u << 20)

struct head {
    struct kvs_op get;
    const char *version;
};

void parts_init(struct parts *p, struct ctl *ctl, const char *table)
{
    *p = (struct parts){.ctl = ctl, .table = table, .keys = json_object()};
    need_memory(p->keys != NULL);
    kvs_buf_init(&p->heads, &ctl_heap, &ctl_memory);
}

void parts_fini(struct parts *p)
{
    json_decref(p->keys);
    kvs_buf_fini(&p->heads);
}

struct kvs_slice bytes_copy(struct kvs_arena *arena, struct kvs_slice bytes)
{
    return bytes.ptr == NULL ? bytes : kvs_slice(kvs_arena_strdup(arena, bytes), bytes.len);
}

void map_set(json_t *map, struct kvs_slice name, json_t *take_value)
{
    need_memory(json_object_setn_new_nocheck(map, name.ptr, name.len, take_value) == 0);
}

static int set_has(const json_t *set, struct kvs_slice bytes)
{
    return json_object_getn(set, bytes.ptr, bytes.len) != NULL;
}

static int begins(struct kvs_slice bytes, struct kvs_slice prefix)
{
    return bytes.len >= prefix.len && kvs_slice_eq(kvs_slice(bytes.ptr, prefix.len), prefix);
}

int is_part(struct kvs_slice key, const char *content_type, const char *prefix)
{
    return key.len >= ENTRY_SPACE_AT && begins(key, kvs_slice_str(prefix)) &&
           kvs_slice_eq_str(kvs_slice_str(content_type), KVS_PART_TYPE);
}

static struct kvs_slice id_of(struct kvs_slice part_key)
{
    return kvs_slice(part_key.ptr + PREFIX_SIZE, PART_ID_SIZE);
}

static int has_parts(const struct kvs_op *op)
{
    return head_has_parts(op->key, kvs_slice_str(op->content_type), op->value);
}

enum outcome parts_list(struct parts *p, const struct kvs_query *query, item_fn take, void *arg)
{
    const struct kvs_item *item;
    struct kvs_iter *it;
    enum outcome how = DONE;
    int rc = 0;

    need_memory(kvs_iter_begin(p->ctl->client, p->table, query, &it) == 0);
    while (how == DONE && !interrupted && (rc = kvs_iter_next(it, &item)) == 0 && item != NULL) {
        how = take(arg, item);
    }
    if (interrupted) {
        how = INTERRUPTED;
    } else if (rc != 0) {
        need_memory(kvs_iter_result(it) != NULL);
        how = fail_result(p->ctl, kvs_iter_result(it));
    }
    kvs_iter_end(it);
    return how;
}

static enum outcome list_entries(struct parts *p, struct kvs_slice id, struct kvs_query query,
                                 item_fn take, void *arg)
{
    char prefix[ENTRY_SPACE_AT] = ENTRY_PREFIX;

    memcpy(prefix + PREFIX_SIZE, id.ptr, PART_ID_SIZE);
    query.prefix = kvs_slice(prefix, sizeof prefix);
    if (!begins(query.start, query.prefix)) {
        if (kvs_slice_cmp(query.start, query.prefix) > 0) {
            return DONE;
        }
        query.start = kvs_slice(NULL, 0);
    }
    return parts_list(p, &query, take, arg);
}

static int is_failure(const struct kvs_result *r)
{
    return r->code != 0 && r->code != KVS_EPRECONDITION && strcmp(r->problem, "not_found") != 0;
}

/* Runs a batch in which items may be missing, or conditions fail. The caller frees the result. */
static enum outcome run(struct parts *p, const struct kvs_op *ops, size_t count,
                        struct kvs_result **ret)
{
    const struct kvs_result *bad;

    (void)kvs_batch_run(p->ctl->client, p->table, ops, count, 0, ret);
    bad = (*ret)->result_count < count ? *ret : NULL;
    for (size_t i = 0; bad == NULL && i < count; i++) {
        const struct kvs_result *one = (*ret)->results[i];

        bad = is_failure(one) ? one : NULL;
    }
    return bad == NULL ? DONE : fail_result(p->ctl, bad);
}

/* ---- export ---------------------------------------------------------------------------------- */

struct selection {
    struct parts *parts;
    struct kvs_slice prefix;
    item_fn take;
    void *arg;
    struct kvs_buf ids; /* of the selected markers */
};

static enum outcome select_long_key(void *arg, const struct kvs_item *item)
{
    struct selection *s = arg;
    struct kvs_reader r = kvs_read_begin(item->value);
    struct kvs_slice name = kvs_read_sized(&r);

    if (!is_digest(item->key) || name.len <= KVS_KEY_SIZE_MAX || !begins(name, s->prefix)) {
        return DONE;
    }
    map_set(s->parts->keys, item->key, json_null());
    return s->take(s->arg, item);
}

static enum outcome select_marker(void *arg, const struct kvs_item *item)
{
    struct selection *s = arg;

    if (!is_part(item->key, item->content_type, MARKER_PREFIX) ||
        !(begins(item->value, s->prefix) || set_has(s->parts->keys, item->value))) {
        return DONE;
    }
    kvs_buf_append(&s->ids, id_of(item->key).ptr, PART_ID_SIZE);
    return s->take(s->arg, item);
}

enum outcome parts_select(struct parts *p, struct kvs_slice prefix, struct kvs_slice from,
                          item_fn take, void *arg)
{
    struct selection s = {.parts = p, .prefix = prefix, .take = take, .arg = arg};
    struct kvs_query long_keys = {.prefix = kvs_slice_str(LONG_PREFIX)},
                     markers = {.prefix = kvs_slice_str(MARKER_PREFIX)};
    enum outcome how;

    if (prefix.len == 0 || kvs_slice_eq_str(prefix, RESERVED_PREFIX)) {
        return DONE; /* all parts have this prefix themselves */
    }
    kvs_buf_init(&s.ids, &ctl_heap, &ctl_memory);
    how =
        prefix.ptr[0] == RESERVED_PREFIX[0] ? DONE : parts_list(p, &long_keys, select_long_key, &s);
    how = how != DONE ? how : parts_list(p, &markers, select_marker, &s);
    for (size_t at = 0; how == DONE && at < s.ids.len; at += PART_ID_SIZE) {
        how = list_entries(p, kvs_slice(s.ids.ptr + at, PART_ID_SIZE),
                           (struct kvs_query){.start = from}, take, arg);
    }
    kvs_buf_fini(&s.ids);
    return how;
}

void parts_note(struct parts *p, struct kvs_slice line)
{
    struct kvs_arena *lasting = &p->ctl->arena, arena;
    struct kvs_op op = {0};

    kvs_arena_init(&arena, &ctl_heap, NULL, 0);
    if (item_of_line(&arena, line, &op) == NULL && has_parts(&op)) {
        struct head h = {{.kind = KVS_OP_GET,
                          .key = bytes_copy(lasting, op.key),
                          .partition_key = bytes_copy(lasting, op.partition_key)},
                         bytes_copy(lasting, member_of(line, "version", &arena).v.text).ptr};

        kvs_buf_append(&p->heads, &h, sizeof h);
    }
    kvs_arena_fini(&arena);
}

enum outcome parts_verify(struct parts *p)
{
    struct ctl *ctl = p->ctl;
    const struct head *heads = (const void *)p->heads.ptr, *changed = NULL;
    size_t count = p->heads.len / sizeof *heads, changed_count = 0;
    struct kvs_op *gets;
    struct kvs_result *r;
    enum outcome how;

    if (count == 0) {
        return DONE;
    }
    gets = kvs_arena_alloc(&ctl->arena, count * sizeof *gets);
    for (size_t i = 0; i < count; i++) {
        gets[i] = heads[i].get;
    }
    how = run(p, gets, count, &r);
    for (size_t i = 0; how == DONE && i < count; i++) {
        if (!kvs_slice_eq(kvs_slice_str(r->results[i]->item.version),
                          kvs_slice_str(heads[i].version))) {
            changed = &heads[i];
            changed_count++;
        }
    }
    kvs_result_free(r);
    if (changed != NULL) {
        live(ctl, "");
        (void)fprintf(stderr,
                      "warning: %s, such as '%s', changed during the export and may have wrong "
                      "members in the file. Stop the writers and export again, or use kvsctl "
                      "backup\n",
                      plural(ctl, changed_count, "collection", "collections"),
                      key_text(ctl, changed->get.key));
    }
    return how;
}

/* ---- import ---------------------------------------------------------------------------------- */

/* Deletes the entries that are listed, or writes them under another id. */
struct rewrite {
    struct parts *parts;
    const char *to_id; /* NULL: they are deleted */
    uint32_t flags;
    struct kvs_arena arena;
    struct kvs_op ops[BATCH_COUNT];
    size_t count, bytes;
};

static enum outcome rewrite_send(struct rewrite *w)
{
    struct kvs_result *r = NULL;
    enum outcome how = DONE;

    if (w->count == 1) { /* it may be too large for a batch */
        r = ctl_item(w->parts->ctl, w->parts->table, w->ops);
        how = is_failure(r) ? fail_result(w->parts->ctl, r) : DONE;
    } else if (w->count > 1) {
        how = run(w->parts, w->ops, w->count, &r);
    }
    kvs_result_free(r);
    kvs_arena_fini(&w->arena);
    kvs_arena_init(&w->arena, &ctl_heap, NULL, 0);
    w->count = w->bytes = 0;
    return how;
}

static enum outcome rewrite_add(void *arg, const struct kvs_item *item)
{
    struct rewrite *w = arg;
    enum outcome how = w->count == BATCH_COUNT || w->bytes + item->value.len > BATCH_BYTES
                           ? rewrite_send(w)
                           : DONE;
    struct kvs_op *op = &w->ops[w->count++];
    char *key = kvs_arena_strdup(&w->arena, item->key);

    *op = (struct kvs_op){
        .kind = KVS_OP_DELETE, .acks = KVS_ACKS_ALL, .key = kvs_slice(key, item->key.len)};
    if (!kvs_slice_eq(item->partition_key, item->key)) {
        op->partition_key = bytes_copy(&w->arena, item->partition_key);
    }
    if (w->to_id != NULL) {
        memcpy(key + PREFIX_SIZE, w->to_id, PART_ID_SIZE);
        op->kind = KVS_OP_PUT;
        op->flags = w->flags;
        op->value = kvs_slice(kvs_arena_strdup(&w->arena, item->value), item->value.len);
        op->content_type = KVS_PART_TYPE;
        op->ttl_ms = KVS_TTL_NONE;
        w->bytes += item->value.len;
    }
    return how;
}

static enum outcome entries_rewrite(struct parts *p, struct kvs_slice id, const char *to_id,
                                    uint32_t flags)
{
    struct rewrite *w = kvs_calloc(&ctl_heap, &ctl_memory, sizeof *w);
    enum outcome how;

    w->parts = p;
    w->to_id = to_id;
    w->flags = flags;
    kvs_arena_init(&w->arena, &ctl_heap, NULL, 0);
    how = list_entries(p, id, (struct kvs_query){.without_values = to_id == NULL}, rewrite_add, w);
    how = how != DONE ? how : rewrite_send(w);
    kvs_arena_fini(&w->arena);
    kvs_free(&ctl_heap, &ctl_memory, w, sizeof *w);
    return how;
}

enum outcome parts_copy(struct parts *p, struct kvs_slice id, const char *to_id, uint32_t flags)
{
    return entries_rewrite(p, id, to_id, flags);
}

static enum outcome entry_count(void *arg, const struct kvs_item *item)
{
    part_census_add(arg, item->key, item->value);
    return DONE;
}

enum outcome parts_count(struct parts *p, struct kvs_slice id, int needs_values,
                         struct part_census *c)
{
    return list_entries(p, id, (struct kvs_query){.without_values = !needs_values}, entry_count, c);
}

static enum outcome marker_see(void *arg, const struct kvs_item *item)
{
    int *is_vacant = arg;

    (void)item;
    *is_vacant = 0;
    return DONE;
}

/* A listing finds the marker whatever its partition key is. */
enum outcome parts_vacate(struct parts *p, struct kvs_slice id, int *ret_is_vacant)
{
    char marker[ENTRY_SPACE_AT] = MARKER_PREFIX;
    const struct kvs_query query = {.prefix = kvs_slice(marker, sizeof marker)};
    enum outcome how;

    memcpy(marker + PREFIX_SIZE, id.ptr, PART_ID_SIZE);
    *ret_is_vacant = 1;
    how = parts_list(p, &query, marker_see, ret_is_vacant);
    return how == DONE && *ret_is_vacant ? entries_rewrite(p, id, NULL, 0) : how;
}
