/* SPDX-License-Identifier: MIT
 *
 * Reads the logs of a diverged replica and of its leader, and compares them; see kept.h. */
#include "cluster/kept.h"

#include <stdlib.h>

#include "redis_items.h"

struct kvs_slice kept_bytes(struct ctl *ctl, const json_t *change, const char *name)
{
    const json_t *text = json_object_get(change, name);
    const json_t *coded =
        text != NULL ? NULL : json_object_get(change, textf(ctl, "%s_base64", name));
    size_t len = json_string_length(coded);
    char *bytes = coded == NULL ? NULL : kvs_arena_alloc(&ctl->arena, len + 1);

    if (bytes == NULL ||
        kvs_base64_decode(kvs_slice(json_string_value(coded), len), bytes, len, &len) != 0) {
        return kvs_slice(json_string_value(text), json_string_length(text));
    }
    return kvs_slice(bytes, len);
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

static enum kept_turn turn_of(struct kvs_slice key)
{
    if (key.len < ENTRY_SPACE_AT || key.ptr[0] != RESERVED_PREFIX[0]) {
        return TURN_OTHER;
    }
    return key.ptr[1] == ENTRY_PREFIX[1]    ? TURN_ENTRY
           : key.ptr[1] == ALARM_PREFIX[1]  ? TURN_ALARM
           : key.ptr[1] == MARKER_PREFIX[1] ? TURN_MARKER
                                            : TURN_OTHER;
}

static void ties_complete(const struct kept *k)
{
    json_t *firsts = json_object();
    int has_parts = 0;

    for (size_t i = 0; i < kept_count(k); i++) {
        struct kvs_slice key = kept_bytes(k->ctl, kept_at(k, i)->change, "key");
        struct kvs_slice group = kept_bytes(k->ctl, kept_at(k, i)->change, "partition_key");

        tie(k, i, number_in(firsts, group.ptr != NULL ? group : key, i));
        has_parts |= kept_at(k, i)->turn == TURN_ENTRY || kept_at(k, i)->turn == TURN_MARKER;
    }
    for (size_t i = 0; i < kept_count(k); i++) {
        kept_at(k, i)->tie = has_parts ? 0 : k->is_forced ? i : tie_of(k, i);
    }
    json_decref(firsts);
}

/* ---- the log of the replica ------------------------------------------------------------------ */

/* `last` is the item of the change before it; SIZE_MAX if that was written apart. */
static size_t fold(struct kept *k, json_t *names, json_t *change, size_t last)
{
    char *name = name_of(change);
    /* The leader expires items by itself. */
    int matters = !is_kind(change, "expire") || json_object_get(names, name) != NULL;
    size_t i = matters ? number_in(names, kvs_slice_str(name), kept_count(k)) : last;

    free(name);
    if (!matters) {
        return last;
    }
    if (i == kept_count(k)) {
        kvs_buf_append(&k->all,
                       &(struct kept_item){.change = change,
                                           .turn = turn_of(kept_bytes(k->ctl, change, "key")),
                                           .tie = i},
                       sizeof(struct kept_item));
    } else if (kept_is_touch(change)) {
        (void)json_object_set(kept_at(k, i)->change, "expires_at",
                              json_object_get(change, "expires_at"));
    } else {
        kept_at(k, i)->change = change;
    }
    if (last != SIZE_MAX) {
        tie(k, i, last);
    }
    return i;
}

static int changes_read(struct kept *k, json_t *names)
{
    const char *path = textf(k->ctl, "%s/log?node=%s", k->path, path_of(k->ctl, "%s", k->node));
    json_t *page = ctl_get(k->ctl, path), *change;
    size_t i, last = SIZE_MAX;

    k->fork = u_of(page, "from");
    while (page != NULL) {
        json_array_foreach(json_object_get(page, "changes"), i, change)
        {
            last = fold(k, names, change, last);
            last = has(change, "continued") ? last : SIZE_MAX;
            (void)json_object_del(change, "continued");
        }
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

        it->now = ctl_item(
            ctl, k->table,
            &(struct kvs_op){.kind = KVS_OP_GET,
                             .key = kept_bytes(ctl, it->change, "key"),
                             .partition_key = kept_bytes(ctl, it->change, "partition_key")});
        if (it->now->code != 0 && strcmp(it->now->problem, "not_found") != 0) {
            (void)fail_result(ctl, it->now);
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

/* A set of the keys of the heads whose markers are kept, and with them all their entries. The
 * marker of an older collection counts as changed once its entries were deleted. */
static json_t *whole_heads(const struct kept *k)
{
    json_t *set = json_object();

    for (size_t i = 0; i < kept_count(k); i++) {
        struct kvs_slice head = kept_bytes(k->ctl, kept_at(k, i)->change, "value");

        if (kept_at(k, i)->turn == TURN_MARKER && head.ptr != NULL) {
            (void)number_in(set, head, i);
        }
    }
    return set;
}

static int is_large_head(struct ctl *ctl, const json_t *change)
{
    return head_has_parts(kept_bytes(ctl, change, "key"), kept_bytes(ctl, change, "content_type"),
                          kept_bytes(ctl, change, "value"));
}

/* Whether the change builds on what the table had, which is lost if the item has expired. */
static int is_partial(struct ctl *ctl, const json_t *change, const json_t *whole)
{
    struct kvs_slice key = kept_bytes(ctl, change, "key");

    return kept_is_touch(change) ||
           (is_large_head(ctl, change) && json_object_getn(whole, key.ptr, key.len) == NULL);
}

static enum kept_state state_of(const struct kept *k, const struct kept_item *it,
                                const json_t *whole, int is_traced)
{
    if (is_same(k->ctl, it)) {
        return KEPT_SAME;
    }
    if (it->was_changed || (it->now->code != 0 && is_partial(k->ctl, it->change, whole))) {
        return KEPT_NEWER;
    }
    return it->now->code == 0 || is_traced || k->is_forced ? KEPT_MISSING : KEPT_UNSURE;
}

static struct kvs_slice id_of(const struct kept *k, const struct kept_item *part)
{
    return kvs_slice(kept_bytes(k->ctl, part->change, "key").ptr + PREFIX_SIZE,
                     ENTRY_SPACE_AT - PREFIX_SIZE);
}

/* `marked` has 1 or 0 for each id of which it is known whether it has a marker. */
static int has_marker(const struct kept *k, const struct kept_item *entry, json_t *marked)
{
    struct kvs_slice id = id_of(k, entry);
    char key[ENTRY_SPACE_AT] = MARKER_PREFIX;
    struct kvs_result *r;
    size_t has;

    if (json_object_getn(marked, id.ptr, id.len) != NULL) {
        return number_in(marked, id, 0) != 0;
    }
    memcpy(key + PREFIX_SIZE, id.ptr, id.len);
    r = ctl_item(
        k->ctl, k->table,
        &(struct kvs_op){.kind = KVS_OP_GET,
                         .key = kvs_slice(key, sizeof key),
                         .partition_key = kept_bytes(k->ctl, entry->change, "partition_key")});
    has = number_in(marked, id, r->code == 0 || strcmp(r->problem, "not_found") != 0);
    kvs_result_free(r);
    return has != 0;
}

/* The entries of a collection that has expired in both copies would stay for ever. */
static void expired_entries_drop(const struct kept *k)
{
    json_t *marked = json_object();
    int has_expired = 0;

    for (size_t i = 0; i < kept_count(k); i++) {
        const struct kept_item *it = kept_at(k, i);

        has_expired |=
            it->state == KEPT_SAME && it->now->code != 0 && is_large_head(k->ctl, it->change);
        if (it->turn == TURN_MARKER) {
            (void)number_in(marked, id_of(k, it), 1);
        }
    }
    for (size_t i = 0; has_expired && i < kept_count(k); i++) {
        struct kept_item *it = kept_at(k, i);

        if (it->state == KEPT_MISSING && it->turn == TURN_ENTRY && !has_marker(k, it, marked)) {
            it->state = KEPT_SAME;
        }
    }
    json_decref(marked);
}

/* An equal value is no proof of the same write: two transfers may leave one account alike. */
static void compare(struct kept *k, int is_traced)
{
    uint8_t *is_blocked = kvs_arena_xcalloc(&k->ctl->arena, kept_count(k) + 1);
    json_t *whole = whole_heads(k);

    ties_complete(k);
    for (size_t i = 0; i < kept_count(k); i++) {
        struct kept_item *it = kept_at(k, i);

        it->state = state_of(k, it, whole, is_traced);
        is_blocked[it->tie] |= it->was_changed || it->state >= KEPT_NEWER;
    }
    for (size_t i = 0; i < kept_count(k); i++) {
        struct kept_item *it = kept_at(k, i);

        it->state = it->state == KEPT_MISSING && is_blocked[it->tie] ? KEPT_TIED : it->state;
    }
    expired_entries_drop(k);
    for (size_t i = 0; i < kept_count(k); i++) {
        k->counts[kept_at(k, i)->state]++;
    }
    json_decref(whole);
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
    memset(k->counts, 0, sizeof k->counts);
    is_read = changes_read(k, names) && items_get(k);
    if (is_read) {
        compare(k, !has_absent(k) || absent_ones_trace(k, names));
    }
    json_decref(names);
    return is_read;
}

void kept_fini(struct kept *k)
{
    for (size_t i = 0; i < kept_count(k); i++) {
        kvs_result_free(kept_at(k, i)->now);
    }
    kvs_buf_fini(&k->all);
}
