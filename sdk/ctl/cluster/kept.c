/* SPDX-License-Identifier: MIT
 *
 * Reads the logs of a diverged replica and of its leader, and compares them; see kept.h. */
#include "cluster/kept.h"

#include <stdlib.h>

struct kvs_slice kept_bytes(struct ctl *ctl, const json_t *change, const char *name)
{
    const json_t *text = json_object_get(change, name);

    return text != NULL ? kvs_slice(json_string_value(text), json_string_length(text))
                        : bytes_of(&ctl->arena, change, name);
}

struct kvs_txn_item kept_as_item(struct ctl *ctl, const json_t *change)
{
    return (struct kvs_txn_item){kept_bytes(ctl, change, "key"), kept_bytes(ctl, change, "value"),
                                 kept_bytes(ctl, change, "content_type"),
                                 u_of(change, "expires_at")};
}

static int is_kind(const json_t *change, const char *kind)
{
    return strcmp(s_of(change, "kind"), kind) == 0;
}

int kept_is_touch(const json_t *change)
{
    return is_kind(change, "touch");
}

int kept_is_gone(const json_t *change)
{
    return is_kind(change, "delete") || is_kind(change, "expire") ||
           (has(change, "expires_at") && u_of(change, "expires_at") <= now_ms());
}

/* Tells the item of a change from all others. The caller frees it. */
static char *name_of(const json_t *change)
{
    json_t *parts = json_pack(
        "[O?O?O?O?]", json_object_get(change, "key"), json_object_get(change, "key_base64"),
        json_object_get(change, "partition_key"), json_object_get(change, "partition_key_base64"));
    char *name = json_dumps(parts, JSON_COMPACT);

    need_memory(name != NULL);
    json_decref(parts);
    return name;
}

/* ---- ties ------------------------------------------------------------------------------------ */

static size_t tie_of(const struct kept *k, size_t i)
{
    while (kept_at(k, i)->tie != i) {
        i = kept_at(k, i)->tie = kept_at(k, kept_at(k, i)->tie)->tie;
    }
    return i;
}

static void tie(const struct kept *k, size_t a, size_t b)
{
    kept_at(k, tie_of(k, a))->tie = tie_of(k, b);
}

/* The number that a set has for these bytes. They get `fresh` if they are new. */
static size_t number_in(json_t *set, struct kvs_slice bytes, size_t fresh)
{
    const json_t *known = json_object_getn(set, bytes.ptr, bytes.len);

    need_memory(known != NULL ||
                json_object_setn_new_nocheck(set, bytes.ptr, bytes.len,
                                             json_integer((json_int_t)fresh)) == 0);
    return known != NULL ? (size_t)json_integer_value(known) : fresh;
}

/* A marker or a part. Programs may have items of their own with such keys. */
static int changes_part(const struct kept *k, const struct kept_item *it)
{
    if (!is_kind(it->change, "delete")) {
        return kvs_slice_eq_str(kept_bytes(k->ctl, it->change, "content_type"), KVS_PART_TYPE);
    }
    return it->now->code != 0 || (it->now->item.content_type != NULL &&
                                  strcmp(it->now->item.content_type, KVS_PART_TYPE) == 0);
}

/* Ties the items of each large key, and the one at which the table has its head. */
static void keys_tie(const struct kept *k)
{
    for (size_t i = 0; i < kept_count(k); i++) {
        struct kept_key *c = kept_key_of(k, kept_at(k, i));

        if (kept_at(k, i)->key != 0) {
            c->anchor = c->anchor == SIZE_MAX ? i : c->anchor;
            tie(k, i, c->anchor);
        }
    }
}

static void ties_complete(struct kept *k)
{
    json_t *firsts = json_object();

    k->has_parts = 0;
    for (size_t i = 0; i < kept_count(k); i++) {
        struct kvs_slice key = kept_bytes(k->ctl, kept_at(k, i)->change, "key");
        struct kvs_slice group = kept_bytes(k->ctl, kept_at(k, i)->change, "partition_key");

        tie(k, i, number_in(firsts, group.ptr != NULL ? group : key, i));
        k->has_parts |= kept_at(k, i)->is_part && kept_at(k, i)->state != KEPT_NEEDLESS;
    }
    for (size_t i = 0; k->is_forced && i < kept_count(k); i++) {
        kept_at(k, i)->tie = i;
    }
    keys_tie(k);
    for (size_t i = 0; i < kept_count(k); i++) {
        kept_at(k, i)->tie = tie_of(k, i);
    }
    json_decref(firsts);
}

/* ---- large keys ------------------------------------------------------------------------------ */

/* Makes the item one of the key with this id. The result is valid until the next call. */
static struct kept_key *key_join(struct kept *k, struct kept_item *it, const struct kvs_layout *l,
                                 struct kvs_slice id)
{
    size_t count = k->keys.len / sizeof(struct kept_key);
    char room[ID_KEY_MAX];

    it->key = number_in(k->ids, id_key(l->part_prefix, id, room), count);
    if (it->key == count) {
        const struct kept_key key = {
            .layout = l, .id = id, .changes = json_object(), .anchor = SIZE_MAX};

        need_memory(json_array_append_new(k->ctl->documents, key.changes) == 0);
        kvs_buf_append(&k->keys, &key, sizeof key);
    }
    return kept_key_of(k, it);
}

/* Sets the turn of an item that is not a head. A delete has no content type to go by. */
static void part_classify(struct kept *k, struct kept_item *it)
{
    struct kvs_slice key = kept_bytes(k->ctl, it->change, "key");
    enum item_role role;
    const struct kvs_layout *l = layout_find(&k->layouts, key, kvs_slice_str(KVS_PART_TYPE), &role);
    struct kept_key *c;

    it->turn = role == ITEM_DERIVED ? TURN_DERIVED : TURN_OTHER;
    it->is_part = (role == ITEM_PART || role == ITEM_MARKER) && changes_part(k, it);
    if (!it->is_part) {
        return;
    }
    it->turn = role == ITEM_PART ? TURN_PART : TURN_MARKER;
    c = key_join(k, it, l, layout_id(l, key));
    if (role == ITEM_PART) {
        c->part_count += !kept_is_gone(it->change);
        need_memory(json_object_setn_nocheck(c->changes, key.ptr, key.len, it->change) == 0);
    } else if (!kept_is_gone(it->change)) {
        c->has_kept_marker = 1;
        c->kept_scope = own_scope(key, kept_bytes(k->ctl, it->change, "partition_key"));
    }
}

/* Returns NULL after printing the reason if the table says neither what it has nor that it has
 * nothing. */
static struct kvs_result *item_get(const struct kept *k, struct kvs_slice key,
                                   struct kvs_slice partition_key)
{
    struct kvs_result *r =
        ctl_item(k->ctl, k->table,
                 &(struct kvs_op){.kind = KVS_OP_GET, .key = key, .partition_key = partition_key});

    if (r->code != 0 && strcmp(r->problem, "not_found") != 0) {
        (void)fail_result(k->ctl, r);
        kvs_result_free(r);
        return NULL;
    }
    return r;
}

/* Tells an item from all others. A partition key that is the key is the same as none. */
static struct kvs_slice place_of(struct kvs_buf *room, struct kvs_slice key,
                                 struct kvs_slice partition_key)
{
    kvs_buf_clear(room);
    kvs_buf_sized(room, key);
    kvs_buf_sized(room, partition_key.len > 0 ? partition_key : key);
    need_memory(!room->failed);
    return kvs_buf_slice(room);
}

/* Asks the table's marker where the head is: the kept writes may not mention that, and a GET does
 * not return the head of a string in pieces. `present` has the places of the kept items that the
 * table has. An entry may have a partition key that its marker lacks. */
static int marker_look_up(struct kept *k, const struct kept_item *part, const json_t *present,
                          struct kvs_buf *room)
{
    struct kvs_slice group = kept_bytes(k->ctl, part->change, "partition_key");
    struct kept_key *c = kept_key_of(k, part);
    char bytes[ID_KEY_MAX];
    const struct kvs_slice key = id_key(c->layout->marker_prefix, c->id, bytes);
    struct kvs_result *r = item_get(k, key, group);

    if (r != NULL && r->code != 0 && group.len > 0) {
        kvs_result_free(r);
        group = kvs_slice(NULL, 0);
        r = item_get(k, key, group);
    }
    if (r == NULL) {
        return 0;
    }
    c->was_looked_up = 1;
    c->has_marker = r->code == 0;
    if (c->has_marker) {
        struct kvs_slice head = place_of(room, r->item.value, group);
        const json_t *index = json_object_getn(present, head.ptr, head.len);

        c->scope = own_scope(key, group);
        c->is_held = index != NULL;
        if (c->is_held) {
            c->anchor = (size_t)json_integer_value(index);
            kept_at(k, c->anchor)->turn = TURN_HEAD;
        }
    }
    kvs_result_free(r);
    return 1;
}

static int keys_read(struct kept *k)
{
    json_t *present = json_object();
    struct kvs_buf room;
    int is_read = 1;

    kvs_buf_init(&room, &ctl_heap, &ctl_memory);
    for (size_t i = 0; i < kept_count(k); i++) {
        struct kept_item *it = kept_at(k, i);

        part_classify(k, it);
        if (it->now->code == 0 && it->turn == TURN_OTHER) {
            (void)number_in(present,
                            place_of(&room, kept_bytes(k->ctl, it->change, "key"),
                                     kept_bytes(k->ctl, it->change, "partition_key")),
                            i);
        }
        if (it->key != 0 && !it->is_part && !kept_is_gone(it->change)) {
            kept_key_of(k, it)->lives = 1;
            it->turn = TURN_HEAD;
            is_read = is_read && (!it->was_changed || kept_recognize(k, it));
        }
    }
    for (size_t i = 0; is_read && i < kept_count(k); i++) {
        const struct kept_item *it = kept_at(k, i);

        if (it->is_part && !kept_key_of(k, it)->was_looked_up) {
            is_read = marker_look_up(k, it, present, &room);
        }
    }
    kvs_buf_fini(&room);
    json_decref(present);
    return is_read;
}

/* Whether this is a part whose head the merge does not write. Only a restore adds parts and leaves
 * their head alone: these are wanted. */
static int is_needless(struct kept *k, const struct kept_item *it)
{
    const struct kept_key *c = kept_key_of(k, it);

    if (c->is_merged) {
        return it->is_part || !kept_is_gone(it->change);
    }
    return it->is_part && !c->is_held && !c->lives && (c->was_written || kept_is_gone(it->change));
}

/* Whether the change builds on what the table has no longer, as after an expiry or an eviction. */
static int is_partial(struct kept *k, const struct kept_item *it, int is_traced)
{
    const struct kept_key *c = kept_key_of(k, it);
    int is_head = it->key != 0 && !it->is_part;

    if (kept_is_gone(it->change)) {
        return 0;
    }
    if (!is_head || !c->has_kept_marker) {
        return it->now->code != 0 && (kept_is_touch(it->change) || is_head);
    }
    /* Without a marker in the table it is new, or else the leader's log shows that one's delete. */
    return c->has_marker ? !c->is_held : !is_traced && c->part_count < it->part_count;
}

/* ---- the log of the replica ------------------------------------------------------------------ */

/* `last` is the item of the change before it; SIZE_MAX if that was written apart. */
static size_t fold(struct kept *k, json_t *names, json_t *change, const struct described *d,
                   size_t last)
{
    char *name = name_of(change);
    struct kept_item it = {.change = change};
    /* The leader expires and evicts items by itself. */
    int matters = !is_kind(change, "expire") || json_object_get(names, name) != NULL;
    size_t i = matters ? number_in(names, kvs_slice_str(name), kept_count(k)) : last;

    free(name);
    if (d->verdict > 0) {
        key_join(k, &it, d->layout, d->told.id)->was_written = 1;
        it.id_at = (size_t)(d->told.id.ptr - d->item.value.ptr);
        it.part_count = d->told.part_count;
    }
    if (!matters) {
        return last;
    }
    if (i == kept_count(k)) {
        it.tie = i;
        kvs_buf_append(&k->all, &it, sizeof it);
    } else if (kept_is_touch(change)) {
        (void)json_object_set(kept_at(k, i)->change, "expires_at",
                              json_object_get(change, "expires_at"));
    } else {
        it.tie = kept_at(k, i)->tie;
        *kept_at(k, i) = it;
    }
    if (last != SIZE_MAX) {
        tie(k, i, last);
    }
    return i;
}

/* Returns an array that the caller frees, or NULL after printing the reason. */
static struct described *changes_describe(struct kept *k, const json_t *changes)
{
    size_t count = json_array_size(changes);
    struct described *all = kvs_xcalloc(&ctl_heap, &ctl_memory, (count + 1) * sizeof *all);

    for (size_t i = 0; i < count; i++) {
        const json_t *change = json_array_get(changes, i);
        enum item_role role;
        const struct kvs_layout *l = layout_find(&k->layouts, kept_bytes(k->ctl, change, "key"),
                                                 kept_bytes(k->ctl, change, "content_type"), &role);

        if (role == ITEM_DESCRIBED && is_kind(change, "put")) {
            all[i] = (struct described){.item = kept_as_item(k->ctl, change), .layout = l};
        }
    }
    if (layouts_describe(&k->layouts, all, count, &k->ctl->arena) != DONE) {
        free(all);
        return NULL;
    }
    return all;
}

static int changes_read(struct kept *k, json_t *names)
{
    const char *path = textf(k->ctl, "%s/log?node=%s", k->path, path_of(k->ctl, "%s", k->node));
    json_t *page = ctl_get(k->ctl, path), *change;
    size_t i, last = SIZE_MAX;

    k->fork = u_of(page, "from");
    while (page != NULL) {
        struct described *all = changes_describe(k, json_object_get(page, "changes"));

        if (all == NULL) {
            return 0;
        }
        json_array_foreach(json_object_get(page, "changes"), i, change)
        {
            last = fold(k, names, change, &all[i], last);
            last = has(change, "continued") ? last : SIZE_MAX;
            (void)json_object_del(change, "continued");
        }
        free(all);
        if (!has(page, "next")) {
            return 1;
        }
        page = ctl_get(k->ctl, textf(k->ctl, "%s&from=%" PRIu64, path, u_of(page, "next")));
    }
    return 0;
}

/* ---- the table ------------------------------------------------------------------------------- */

static int items_get(const struct kept *k)
{
    struct ctl *ctl = k->ctl;
    struct progress progress;

    progress_begin(&progress, k->node, "items", kept_count(k));
    for (; progress.done < kept_count(k); progress.done++) {
        struct kept_item *it = kept_at(k, progress.done);
        const char *dash;
        uint64_t offset = 0;

        it->now = item_get(k, kept_bytes(ctl, it->change, "key"),
                           kept_bytes(ctl, it->change, "partition_key"));
        if (it->now == NULL) {
            return 0;
        }
        dash = it->now->code != 0 ? NULL : strchr(it->now->item.version, '-');
        it->was_changed = dash != NULL && kvs_u64_parse(kvs_slice_str(dash + 1), &offset) == 0 &&
                          offset >= k->fork;
        progress_show(ctl, &progress);
    }
    live(ctl, "");
    return 1;
}

/* An item that is absent may have been deleted since, or written and then have expired. Returns 0
 * if the leader cannot tell. Its log may be long, so no page is kept. */
static int absent_ones_trace(const struct kept *k, const json_t *names)
{
    struct ctl *ctl = k->ctl;

    for (uint64_t from = k->fork;;) {
        const json_t *change,
            *page =
                ctl_peek(ctl, NULL, textf(ctl, "%s/log?values=false&from=%" PRIu64, k->path, from),
                         ctl->timeout_ms);
        int is_last = !has(page, "next");
        size_t i;

        if (!has(page, "changes")) {
            return 0;
        }
        json_array_foreach(json_object_get(page, "changes"), i, change)
        {
            char *name = name_of(change);
            const json_t *known = json_object_get(names, name);

            if (known != NULL && !is_kind(change, "expire")) {
                kept_at(k, (size_t)json_integer_value(known))->was_changed = 1;
            }
            free(name);
        }
        from = u_of(page, "next");
        (void)json_array_remove(ctl->documents, json_array_size(ctl->documents) - 1);
        if (is_last) {
            return 1;
        }
    }
}

static int is_same(struct ctl *ctl, const struct kept_item *it)
{
    if (it->now->code != 0 || kept_is_gone(it->change)) {
        return it->now->code != 0 && kept_is_gone(it->change);
    }
    return it->was_changed &&
           (kept_is_touch(it->change)
                ? u_of(it->change, "expires_at") == it->now->item.expires_at_ms
                : kvs_slice_eq(kept_bytes(ctl, it->change, "value"), it->now->item.value));
}

static enum kept_state state_of(struct kept *k, const struct kept_item *it, int is_traced)
{
    if (is_needless(k, it)) {
        return KEPT_NEEDLESS;
    }
    if (is_same(k->ctl, it)) {
        return KEPT_SAME;
    }
    if (it->was_changed || is_partial(k, it, is_traced)) {
        return KEPT_NEWER;
    }
    return it->now->code == 0 || is_traced || k->is_forced ? KEPT_MISSING : KEPT_UNSURE;
}

/* The turn with which a forced merge goes on, if an earlier one has ended between two batches. */
static enum kept_turn turn_reached(const struct kept *k)
{
    enum kept_turn turn = TURN_MARKER;

    for (size_t i = 0; !k->is_repeated && i < kept_count(k); i++) {
        if (kept_at(k, i)->state == KEPT_MISSING && kept_at(k, i)->turn < turn) {
            turn = kept_at(k, i)->turn;
        }
    }
    return turn == TURN_PART ? TURN_OTHER : turn; /* parts are loaded */
}

/* Whether the item keeps back those that it is tied to. An equal value is no proof of the same
 * write: two transfers may leave one account alike, and two new members one head. */
static int blocks(const struct kept *k, const struct kept_item *it, enum kept_turn reached)
{
    if (it->state == KEPT_SAME) {
        return it->was_changed && !((k->is_forced || k->is_repeated) && it->turn <= reached);
    }
    return it->state >= KEPT_NEWER;
}

static void compare(struct kept *k, int is_traced)
{
    uint8_t *is_blocked = kvs_arena_xcalloc(&k->ctl->arena, kept_count(k) + 1);
    enum kept_turn reached;

    for (size_t i = 0; i < kept_count(k); i++) {
        kept_at(k, i)->state = state_of(k, kept_at(k, i), is_traced);
    }
    ties_complete(k);
    reached = turn_reached(k);
    for (size_t i = 0; i < kept_count(k); i++) {
        is_blocked[kept_at(k, i)->tie] |= (uint8_t)blocks(k, kept_at(k, i), reached);
    }
    for (size_t i = 0; i < kept_count(k); i++) {
        struct kept_item *it = kept_at(k, i);

        it->state = it->state == KEPT_MISSING && is_blocked[it->tie] ? KEPT_TIED : it->state;
        k->counts[it->state]++;
        it->tie = k->has_parts ? 0 : it->tie; /* turn_reached needs one order for all */
    }
}

static int has_absent(const struct kept *k)
{
    size_t i = 0;

    while (i < kept_count(k) && kept_at(k, i)->now->code == 0) {
        i++;
    }
    return i < kept_count(k);
}

/* The leader's log is read last, so that no change falls between the items and it. */
int kept_read(struct kept *k)
{
    json_t *names = json_object();
    int is_read;

    kvs_buf_init(&k->all, &ctl_heap, &ctl_memory);
    k->layouts = (struct layouts){.ctl = k->ctl, .table = k->table};
    k->is_repeated = 0;
    kvs_buf_init(&k->keys, &ctl_heap, &ctl_memory);
    kvs_buf_append(&k->keys, &(struct kept_key){0}, sizeof(struct kept_key));
    k->ids = json_object();
    memset(k->counts, 0, sizeof k->counts);
    is_read =
        layouts_read(&k->layouts) == DONE && changes_read(k, names) && items_get(k) && keys_read(k);
    if (is_read) {
        compare(k, !has_absent(k) || absent_ones_trace(k, names));
    }
    json_decref(k->ids);
    json_decref(names);
    return is_read;
}

void kept_fini(struct kept *k)
{
    for (size_t i = 0; i < kept_count(k); i++) {
        kvs_result_free(kept_at(k, i)->now);
        json_decref(kept_at(k, i)->lease);
    }
    kvs_buf_fini(&k->keys);
    kvs_buf_fini(&k->all);
}
