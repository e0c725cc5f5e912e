/* SPDX-License-Identifier: MIT
 *
 * Finds and repairs torn and hidden keys, and parts without an owner; see keys.h.
 *
 * Each key is judged within one call, so writers cause no false findings. A check walks the index
 * itself, because it has to see the items of all partition keys. A repair judges again what it is
 * asked for, and leaves it alone if it is sound by then. */
#include <inttypes.h>

#include "keys_private.h"
#include "kvs/method.h"

#define PAGE_ITEMS  16384u
#define PAGE_BYTES  (256u << 10)
#define ERASED_MOST 1000u /* in one step of a repair */

/* ---- judging --------------------------------------------------------------------------------- */

static int has_own_marker(const struct large_key *k)
{
    struct kvs_txn_item marker;

    return key_peek(k, k->layout->of->marker_prefix, &marker) &&
           kvs_slice_eq(marker.value, k->head.key);
}

/* Enters the scope in which programs use the key. `own` is the partition key of its head. */
static void scope_enter(const struct large_key *k, struct kvs_slice own)
{
    int is_plain = own.ptr != NULL || k->t->p->conf.limits.has_plain_calls;

    invocation_scope(k->t, is_plain ? own : k->head.key);
}

/* Returns 1 for a large key that is whole, 0 for another item, KVS_ECORRUPT, or another code. */
static int key_judge(struct large_key *k, struct kvs_error *flaw)
{
    int rc = layout_describe(k->layout, &k->head, &k->told);

    if (rc <= 0) {
        k->told.id = kvs_slice(NULL, 0);
        return rc == 0 ? 0 : kvs_err(flaw, KVS_ECORRUPT, "its head is damaged");
    }
    if (!has_own_marker(k)) {
        return kvs_err(flaw, KVS_ECORRUPT, "%s",
                       k->t->call->partition_key.ptr == NULL && key_has_scope(k, k->head.key)
                           ? "only calls that name it as their partition key see its parts"
                           : "its marker is missing, or names another key");
    }
    rc = k->layout->of->verify(key_state(k), &k->t->txn, &k->head, flaw);
    return rc == 0 ? 1 : rc;
}

/* Whether the parts with this id, in this scope, are in use or will be deleted. */
static int is_owned(struct invocation *t, const struct layout *l, struct kvs_slice id)
{
    struct large_key k = {.t = t, .layout = l, .told.id = id};
    struct kvs_txn_item marker, lease;

    if (!key_peek(&k, l->of->marker_prefix, &marker)) {
        return 0;
    }
    k.head.key = marker.value;
    return t->call->partition_key.ptr == NULL || key_is_installed(&k) ||
           key_peek(&k, KVS_LEASE_PREFIX, &lease);
}

/* Whether this is a key of a Redis database that Redis commands do not see. */
static int is_hidden(const struct invocation *t, const struct kvs_txn_item *item,
                     struct kvs_slice scope)
{
    const struct table_limits *l = &t->p->conf.limits;

    return l->is_database && l->has_plain_calls && scope.ptr != NULL &&
           !kvs_slice_eq(scope, item->key) && !kvs_slice_eq_str(item->content_type, KVS_PART_TYPE);
}

/* ---- the check ------------------------------------------------------------------------------- */

struct check {
    struct invocation *t;
    struct kvs_buf *out;
    struct layouts layouts;
    uint64_t key_count, waiting_count, unjudged_count;
    /* The neighbouring parts that have one id and scope. */
    const struct layout *layout;
    struct kvs_slice id, scope;
    char id_room[KVS_ID_SIZE_MAX];
    uint64_t stray_count;
    int is_owned;
};

static void member_put(struct kvs_buf *b, const char *name, struct kvs_slice bytes)
{
    if (bytes.ptr != NULL) {
        kvs_buf_append_str(b, ",");
        kvs_json_bytes_member(b, name, bytes);
    }
}

static void finding_begin(const struct check *c, const char *kind, const char *procedure,
                          struct kvs_slice key, struct kvs_slice scope)
{
    kvs_json_comma(c->out);
    kvs_buf_printf(c->out, "{\"kind\":\"%s\"", kind);
    kvs_json_text(c->out, "procedure", procedure);
    member_put(c->out, "key", key);
    member_put(c->out, "partition_key", scope);
}

static void strays_report(struct check *c)
{
    char room[ID_KEY_MAX];

    if (c->stray_count > 0) {
        finding_begin(c, "stray", c->layout->name, id_key(c->layout->of->part_prefix, c->id, room),
                      c->scope);
        member_put(c->out, "id", c->id);
        kvs_buf_printf(c->out, ",\"parts\":%" PRIu64 "}", c->stray_count);
    }
    c->stray_count = 0;
}

static void part_check(struct check *c, const struct layout *l, struct kvs_slice id,
                       struct kvs_slice scope)
{
    if (l != c->layout || !kvs_slice_eq(id, c->id) || !kvs_slice_eq(scope, c->scope)) {
        strays_report(c);
        c->layout = l;
        c->id = kvs_slice(memcpy(c->id_room, id.ptr, id.len), id.len);
        c->scope = scope;
        invocation_scope(c->t, scope);
        c->is_owned = is_owned(c->t, l, id);
    }
    c->stray_count += !c->is_owned;
}

static int head_check(struct check *c, struct large_key *k, struct kvs_slice scope)
{
    struct kvs_error flaw = {0};
    int rc;

    scope_enter(k, scope);
    rc = key_judge(k, &flaw);
    c->key_count += rc != 0;
    if (rc != KVS_ECORRUPT) {
        return rc < 0 ? rc : 0;
    }
    finding_begin(c, "torn", k->layout->name, k->head.key, scope);
    member_put(c->out, "name", k->told.name);
    member_put(c->out, "id", k->told.id);
    kvs_json_text(c->out, "detail", flaw.msg);
    kvs_buf_append_str(c->out, "}");
    return 0;
}

static void hidden_report(struct check *c, struct large_key *k, struct kvs_slice scope)
{
    int is_large = k->layout != NULL && layout_describe(k->layout, &k->head, &k->told) > 0;

    c->key_count++;
    finding_begin(c, "torn", "redis", k->head.key, scope);
    member_put(c->out, "name", k->told.name.ptr != NULL ? k->told.name : k->head.key);
    member_put(c->out, "id", is_large ? k->told.id : kvs_slice(NULL, 0));
    kvs_json_text(c->out, "detail", "it has a partition key, so Redis commands do not see it");
    kvs_buf_append_str(c->out, "}");
}

/* Moves the cursor to the next item. */
static int item_check(struct check *c, struct kvs_index_cursor *at)
{
    const struct partition *p = c->t->p;
    const struct item *it = at->entry;
    struct kvs_slice name = item_name(it), scope = NO_SCOPE;
    struct large_key k = {.t = c->t};
    enum item_role role = ITEM_OTHER;
    char room[KVS_KEY_SIZE_MAX];

    if ((it->flags & ITEM_TOMBSTONE) == 0 && !item_expired(it, c->t->txn.now_ms)) {
        item_tell(p, it, &k.head, room);
        k.layout = layout_of(&c->layouts, &k.head, &role);
    }
    if (item_partition_key_len(it) > 0) {
        scope =
            kvs_slice(name.ptr + name.len - item_partition_key_len(it), item_partition_key_len(it));
    }
    if (k.head.key.ptr == NULL) { /* it is deleted, or has expired */
        p->conf.index->next(at);
        return 0;
    }
    if (is_hidden(c->t, &k.head, scope)) {
        hidden_report(c, &k, scope);
        p->conf.index->next(at);
        return 0;
    }
    if (role == ITEM_DESCRIBED) {
        int rc = head_check(c, &k, scope);

        p->conf.index->seek(p->items.index, name, KVS_INDEX_GT, at); /* the call may have paused */
        return rc;
    }
    if (role == ITEM_MARKER || role == ITEM_PART) {
        part_check(c, k.layout, layout_id(k.layout->of, k.head.key), scope);
    } else if (item_is_transient(k.head.key, k.head.content_type)) {
        c->waiting_count++;
    } else if (c->layouts.count == 0) {
        c->unjudged_count += kvs_slice_eq_str(k.head.content_type, KVS_PART_TYPE) != 0;
    }
    p->conf.index->next(at);
    return 0;
}

int keys_check_task(struct invocation *t, struct kvs_error *err)
{
    struct check c = {.t = t, .out = &t->call->output};
    const struct partition *p = t->p;
    struct kvs_index_cursor at = {0};
    int rc = 0, has_time = 1;

    (void)err;
    layouts_find(p->host, &c.layouts);
    rely_on(t, p->items.hw < p->items.leo ? BASIS_PENDING : BASIS_COMMITTED);
    if ((t->txn.flags & KVS_TXN_ORDERED) != 0) {
        p->conf.index->seek(p->items.index, t->call->input, KVS_INDEX_GE, &at);
    }
    kvs_buf_append_str(c.out, "{\"findings\":[");
    for (uint32_t n = 1; rc == 0 && at.entry != NULL && has_time; n++) {
        uint64_t key_count = c.key_count;

        rc = item_check(&c, &at);
        if (c.key_count > key_count || n % PACE_STEPS == 0) {
            has_time = n < PAGE_ITEMS && c.out->len < PAGE_BYTES && t->txn.begin(&t->txn);
        }
    }
    strays_report(&c);
    kvs_buf_printf(c.out, "],\"keys\":%" PRIu64 ",\"waiting\":%" PRIu64 ",\"unjudged\":%" PRIu64,
                   c.key_count, c.waiting_count, c.unjudged_count);
    if (at.entry != NULL) {
        member_put(c.out, "next", item_name(at.entry));
    }
    kvs_buf_append_str(c.out, "}");
    return rc;
}

/* ---- the repair ------------------------------------------------------------------------------ */

/* Copies the parts that one scope has of a key to another key, in the current scope. */
static int parts_copy(const struct large_key *from, struct kvs_slice scope,
                      const struct large_key *to)
{
    struct invocation *t = to->t;
    char room[ID_KEY_MAX];
    const struct kvs_slice home = t->call->partition_key;
    const struct kvs_slice prefix = id_key(from->layout->of->part_prefix, from->told.id, room);
    struct kvs_txn_cursor at;
    uint64_t count = 0;
    int rc = 0;

    invocation_scope(t, scope);
    for (int more = t->txn.seek(&t->txn, &at, prefix, kvs_slice(NULL, 0), 0); more && rc == 0;
         more = t->txn.next(&t->txn, &at)) {
        invocation_scope(t, home);
        rc = key_put_part(to, kvs_slice(at.item.key.ptr + prefix.len, at.item.key.len - prefix.len),
                          at.item.value);
        rc = rc != 0 ? rc : pace_step(t, &count);
        invocation_scope(t, scope);
    }
    invocation_scope(t, home);
    return rc;
}

/* Gives the key copies of its parts under a new id. They may be another key's, or have its name as
 * their partition key. */
static int parts_gather(struct large_key *k)
{
    const struct large_key former = *k;
    const struct kvs_slice scope = k->t->call->partition_key;
    const struct kvs_host *host = k->t->p->host;
    uint64_t number;
    int rc;

    do {
        host->random(host->ctx, &number, sizeof number);
        rc = key_rename_parts(k, number);
    } while (rc == 0 && key_has_scope(k, scope));
    rc = rc != 0 ? rc : key_put_marker(k);
    if (rc == 0 && (scope.ptr != NULL || !has_own_marker(&former))) {
        rc = parts_copy(&former, scope, k);
    }
    return rc != 0 || scope.ptr != NULL ? rc : parts_copy(&former, k->head.key, k);
}

static int has_parts_in_place(const struct large_key *k)
{
    return k->t->call->partition_key.ptr == NULL && has_own_marker(k) &&
           !key_has_scope(k, k->head.key);
}

static int key_repair(struct large_key *k, const char **ret_state, struct kvs_error *err)
{
    const struct kvs_layout *l = k->layout->of;
    struct kvs_txn *txn = &k->t->txn;
    int rc = key_judge(k, err);
    const struct large_key former = *k;

    if (rc != KVS_ECORRUPT) {
        return rc < 0 ? rc : 0;
    }
    if (k->told.id.ptr == NULL) {
        *ret_state = "removed";
        return txn->del(txn, k->head.key);
    }
    rc = has_parts_in_place(k) ? 0 : parts_gather(k);
    rc = rc != 0 ? rc : l->verify(key_state(k), txn, &k->head, err);
    *ret_state = rc == 0 ? "restored" : "salvaged";
    if (rc == 0 || rc == KVS_ECORRUPT) {
        rc = (rc == 0 ? l->install : l->salvage)(key_state(k), txn, &k->head, err);
    }
    if (rc == KVS_ECORRUPT) {
        *ret_state = "removed";
        rc = txn->del(txn, k->head.key);
    }
    rc = rc != 0 ? rc : key_release(k);
    return rc != 0 || k->told.id.ptr == former.told.id.ptr ? rc : key_release(&former);
}

/* Moves a hidden key, with its parts, to where Redis commands see it. */
static int hidden_repair(struct large_key *k, const char **ret_state, struct kvs_error *err)
{
    struct invocation *t = k->t;
    const struct kvs_slice scope = t->call->partition_key;
    int is_large = k->layout != NULL && layout_describe(k->layout, &k->head, &k->told) > 0;
    const struct large_key former = *k;
    struct kvs_txn_item rival;
    uint64_t number;
    int rc;

    invocation_scope(t, NO_SCOPE);
    if (!key_belongs_here(k)) {
        return kvs_err(err, KVS_EEXIST,
                       "its slot is in another partition. Remove partition_key from its "
                       "lines in the saved file, import them, and delete the hidden item");
    }
    if (t->txn.peek(&t->txn, k->head.key, &rival)) {
        return kvs_err(err, KVS_EEXIST,
                       "Redis commands see another key of that name. Rename that key and "
                       "repair again, or delete the hidden item with its partition key");
    }
    if (is_large) {
        do {
            t->p->host->random(t->p->host->ctx, &number, sizeof number);
            rc = key_rename_parts(k, number);
        } while (rc == 0 && key_has_scope(k, NO_SCOPE));
        rc = rc != 0 ? rc : key_put_marker(k);
        rc = rc != 0 ? rc : parts_copy(&former, scope, k);
        rc = rc != 0 ? rc : k->layout->of->install(key_state(k), &t->txn, &k->head, err);
    } else {
        rc = t->txn.put(&t->txn, &k->head, 0);
    }
    *ret_state = "restored";
    invocation_scope(t, scope);
    rc = rc != 0 ? rc : t->txn.del(&t->txn, former.head.key);
    if (rc != 0 || !is_large) {
        return rc;
    }
    rc = key_release(&former);
    invocation_scope(t, NO_SCOPE);
    return rc != 0 ? rc : key_repair(k, ret_state, err); /* it may be torn as well */
}

int keys_repair_task(struct invocation *t, struct kvs_error *err)
{
    struct large_key k = {t,
                          .head = {t->call->input, .content_type = kvs_slice_str(KVS_PART_TYPE)}};
    const char *state = "sound";
    struct layouts layouts;
    enum item_role role;
    int rc = 0;

    layouts_find(t->p->host, &layouts);
    k.layout = layout_of(&layouts, &k.head, &role);
    if (role == ITEM_PART) {
        struct kvs_slice id = layout_id(k.layout->of, k.head.key);

        if (!is_owned(t, k.layout, id)) {
            rc = parts_erase(t, k.layout->of, id, ERASED_MOST);
            state = rc > 0 ? "unfinished" : "removed";
        }
    } else if (t->txn.peek(&t->txn, t->call->input, &k.head)) {
        k.layout = layout_of(&layouts, &k.head, &role);
        scope_enter(&k, t->call->partition_key);
        if (is_hidden(t, &k.head, t->call->partition_key)) {
            rc = hidden_repair(&k, &state, err);
        } else if (k.layout != NULL) {
            rc = key_repair(&k, &state, err);
        }
    }
    kvs_buf_printf(&t->call->output, "{\"state\":\"%s\"}", state);
    return rc > 0 ? 0 : refusal_explain(t, rc, err);
}
