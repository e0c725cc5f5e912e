/* SPDX-License-Identifier: MIT
 *
 * kvsctl partitions diff and merge; see kept.h. Each write names the version that was compared, and
 * tied items are one atomic batch. So a merge may be interrupted and repeated. */
#include <stdlib.h>

#include "cluster/cluster.h"
#include "cluster/kept.h"

#define BATCH_COUNT 10000u
#define BATCH_BYTES (KVS_BATCH_BODY_SIZE_MAX - 16u)
#define LEASE_BYTES 160u /* at most, of the delete of one, besides its partition key */
#define NAMED_MAX   20u
#define UNCERTAIN   "same value, but perhaps from another write"

static const struct {
    const char *name, *text;
} STATES[KEPT_STATES] = {[KEPT_MISSING] = {"missing", "missing"},
                         [KEPT_SAME] = {"same", "already there"},
                         [KEPT_NEEDLESS] = {"needless", "not needed"},
                         [KEPT_NEWER] = {"newer", "changed since"},
                         [KEPT_TIED] = {"tied", "missing, but tied to one that changed"},
                         [KEPT_UNSURE] = {"unsure", "missing, or deleted since"}};

/* Both copies may have raised a counter from 5 to 6. */
static int is_uncertain(const struct kept_item *it)
{
    return it->state == KEPT_SAME && !kept_is_gone(it->change) && !kept_is_touch(it->change);
}

/* Returns the partition that the command names, or NULL after printing the reason. */
static json_t *begin(struct ctl *ctl, struct kept *k)
{
    const char *word = ctl->line.words[0];
    json_t *p;

    *k = (struct kept){.ctl = ctl, .is_forced = option_set(ctl, "force")};
    p = partition_get(ctl, word, &k->table, &k->partition);
    if (p == NULL) {
        return NULL;
    }
    k->path =
        textf(ctl, "%s%" PRIu64, path_of(ctl, "/v1/tables/%s/partitions/", k->table), k->partition);
    if (has(p, "late")) {
        ctl_warn(ctl, textf(ctl, "%s has not been heard yet, and may have such writes",
                            list_text(ctl, json_object_get(p, "late"), NULL, ", ")));
    }
    if (!has(p, "diverged")) {
        tell(ctl, "no replica of %s is known to keep writes that its leader lacks", word);
        return NULL;
    }
    return p;
}

/* A table with a hash index cannot be exported. It has no large keys either. */
static void export_advise(const struct kept *k)
{
    struct ctl *ctl = k->ctl;
    const json_t *table = ctl_peek(ctl, NULL, path_of(ctl, "/v1/tables/%s", k->table), 1000);

    if (strcmp(s_of(table, "index"), "hash") != 0) {
        explain(ctl, textf(ctl,
                           "`kvsctl export %s --kept-by %s` saves its copy, with whole keys that "
                           "you can import.",
                           quoted(ctl, k->table), quoted(ctl, k->node)));
    }
}

/* Like kept_read, with the ways out if that fails. */
static int read_from(struct kept *k, const json_t *p, const json_t *node)
{
    struct ctl *ctl = k->ctl;
    const json_t *replica;

    k->node = json_string_value(node);
    replica = find_in(json_object_get(p, "replica_status"), "node", k->node);
    if (!has(replica, "leo")) {
        (void)fail(ctl, LATER,
                   "%s does not respond: start it. If it is lost, give its writes up:", k->node);
        (void)advise(ctl, "kvsctl partitions recover %s --from %s --accept-data-loss",
                     ctl->line.words[0], s_of(p, "leader"));
        return 0;
    }
    if (kept_read(k)) {
        return 1;
    }
    kept_fini(k);
    if (ctl->outcome == REFUSED) {
        explain(ctl, "Its items still have these writes.");
        export_advise(k);
        explain(ctl, "To continue with its copy, export the table for the newer ones, and then:");
        (void)advise(ctl, "kvsctl partitions recover %s --from %s --accept-data-loss",
                     ctl->line.words[0], k->node);
    }
    return 0;
}

/* ---- diff ------------------------------------------------------------------------------------ */

static void put_item(const struct kept *k, const struct kept_item *it)
{
    struct kvs_buf b;

    kvs_buf_init(&b, &ctl_heap, &ctl_memory);
    if (it->now->code == 0) {
        kvs_buf_printf(&b, "{\"version\":\"%s\",", it->now->item.version);
        kvs_json_bytes_member(&b, "value", it->now->item.value);
        kvs_buf_append_str(&b, "}");
        (void)json_object_set_new(it->change, "current",
                                  json_loadb(b.ptr, b.len, JSON_ALLOW_NUL, NULL));
    }
    kvs_buf_fini(&b);
    (void)json_object_set_new(it->change, "node", json_string(k->node));
    (void)json_object_set_new(it->change, "state", json_string(STATES[it->state].name));
    if (is_uncertain(it)) {
        (void)json_object_set_new(it->change, "uncertain", json_true());
    }
    put_json(k->ctl, it->change);
}

static void items_print(const struct kept *k)
{
    struct ctl *ctl = k->ctl;
    struct table t;

    table_begin(&t, ctl, "KEY|CHANGE|WRITTEN|IN THE TABLE");
    for (size_t i = 0; i < kept_count(k); i++) {
        const struct kept_item *it = kept_at(k, i);
        const char *key = key_text(ctl, kept_bytes(ctl, it->change, "key"));

        if (ctl->output == OUTPUT_JSON) {
            put_item(k, it);
        } else if (ctl->output == OUTPUT_NAME) {
            (void)printf("%s\n", key);
        } else {
            TABLE_ROW(&t, it->state >= KEPT_NEWER ? '!' : ' ', key, s_of(it->change, "kind"),
                      time_text(ctl, u_of(it->change, "written_at")),
                      is_uncertain(it) ? UNCERTAIN : STATES[it->state].text);
        }
    }
    if (for_people(ctl)) {
        (void)printf("%s on %s has changes of %s that its leader did not get.\n",
                     ctl->line.words[0], shown(ctl, k->node),
                     plural(ctl, kept_count(k), "item", "items"));
        table_print_below(&t);
    }
}

enum outcome diverged_diff(struct ctl *ctl)
{
    struct kept k;
    const json_t *p = begin(ctl, &k), *node;
    size_t i;

    json_array_foreach(json_object_get(p, "diverged"), i, node)
    {
        if (!read_from(&k, p, node)) {
            return ctl->outcome;
        }
        items_print(&k);
        kept_fini(&k);
    }
    if (p != NULL && for_people(ctl)) {
        (void)printf("\nTo bring back what is missing, and let the replica follow again:\n");
        suggest(ctl, "kvsctl partitions merge %s", ctl->line.words[0]);
        (void)printf("To give these changes up:\n");
        suggest(ctl, "kvsctl partitions recover %s --from %s --accept-data-loss",
                ctl->line.words[0], s_of(p, "leader"));
    }
    return p == NULL ? ctl->outcome : DONE;
}

/* ---- writing --------------------------------------------------------------------------------- */

static json_t *op_of(const struct kept_item *it)
{
    static const char *const MEMBERS[] = {
        "key",   "key_base64",   "partition_key", "partition_key_base64",
        "value", "value_base64", "content_type",  "indexes"};
    int is_gone = kept_is_gone(it->change), is_put = !is_gone && !kept_is_touch(it->change);
    json_t *op = json_pack("{s:s}", "op", is_gone ? "delete" : is_put ? "put" : "touch");

    for (size_t i = 0; i < (is_put ? KVS_ARRAY_COUNT(MEMBERS) : 4); i++) {
        if (json_object_get(it->change, MEMBERS[i]) != NULL) {
            (void)json_object_set(op, MEMBERS[i], json_object_get(it->change, MEMBERS[i]));
        }
    }
    if (!is_gone) { /* null: not the default of the table */
        (void)json_object_set(op, "expires_at",
                              has(it->change, "expires_at")
                                  ? json_object_get(it->change, "expires_at")
                                  : json_null());
    }
    (void)json_object_set_new(op, it->now->code == 0 ? "if_version" : "if_absent",
                              it->now->code == 0 ? json_string(it->now->item.version)
                                                 : json_true());
    return op;
}

static enum outcome refused(struct ctl *ctl, const char *why)
{
    (void)fail(ctl, REFUSED,
               "a change could not be brought back: %s. The replica still keeps all of them. To "
               "try again:",
               why);
    return advise(ctl, "%s", again(ctl, ""));
}

/* Sends the operations, if there are any, and empties the list. */
static enum outcome batch_send(const struct kept *k, json_t *ops)
{
    struct ctl *ctl = k->ctl;
    const json_t *r, *results;
    size_t i;

    if (json_array_size(ops) == 0) {
        return DONE;
    }
    results =
        ctl_send(ctl, "POST", path_of(ctl, "/v1/tables/%s/batch?atomic=true&acks=all", k->table),
                 json_incref(ops));
    (void)json_array_clear(ops);
    json_array_foreach(results, i, r)
    {
        /* The others of an atomic batch get 409. */
        if (u_of(r, "status") >= 300 &&
            (u_of(r, "status") != 409 || i + 1 == json_array_size(results))) {
            return refused(ctl, s_of(json_object_get(r, "problem"), "detail"));
        }
    }
    return results == NULL ? ctl->outcome : DONE;
}

/* For a value that is too large for a batch, as JSON. */
static enum outcome put_alone(const struct kept *k, const struct kept_item *it)
{
    struct ctl *ctl = k->ctl;
    const json_t *given = json_object_get(it->change, "indexes"), *values, *v;
    struct kvs_buf index;
    struct kvs_result *r;
    enum outcome how;
    const char *name;
    size_t i;

    kvs_buf_init(&index, &ctl_heap, &ctl_memory);
    json_object_foreach((json_t *)(uintptr_t)given, name, values)
    {
        json_array_foreach(values, i, v)
        {
            const char *pair[] = {name,
                                  json_is_string(v) ? json_string_value(v) : exact_json(ctl, v)};

            kvs_buf_append(&index, pair, sizeof pair);
        }
    }
    kvs_buf_append(&index, &(const char *){NULL}, sizeof(const char *));
    r = ctl_item(ctl, k->table,
                 &(struct kvs_op){
                     .kind = KVS_OP_PUT,
                     .flags = it->now->code == 0 ? 0 : KVS_OP_IF_ABSENT,
                     .key = kept_bytes(ctl, it->change, "key"),
                     .partition_key = kept_bytes(ctl, it->change, "partition_key"),
                     .value = kept_bytes(ctl, it->change, "value"),
                     .content_type = json_string_value(json_object_get(it->change, "content_type")),
                     .ttl_ms = has(it->change, "expires_at") ? 0 : KVS_TTL_NONE,
                     .expires_at_ms = u_of(it->change, "expires_at"),
                     .if_version = it->now->code == 0 ? it->now->item.version : NULL,
                     .index = (const char *const *)(const void *)index.ptr,
                     .acks = KVS_ACKS_ALL});
    how = r->code == 0 ? DONE : refused(ctl, r->detail);
    kvs_result_free(r);
    kvs_buf_fini(&index);
    return how;
}

static int by_tie(const void *a, const void *b)
{
    const struct kept_item *x = a, *y = b;
    size_t first = x->state == KEPT_MISSING ? x->tie : SIZE_MAX;
    size_t second = y->state == KEPT_MISSING ? y->tie : SIZE_MAX;

    return first == second ? (int)x->turn - (int)y->turn : first > second ? 1 : -1;
}

static size_t size_of(const struct kept_item *it)
{
    json_t *op = op_of(it);
    size_t size = json_dumpb(op, NULL, 0, JSON_COMPACT) + 1;

    json_decref(op);
    /* The head names the partition key, and may grow as base64. */
    return it->is_loaded ? 3 * size + LEASE_BYTES : size;
}

static size_t count_of(const struct kept_item *it)
{
    return it->is_loaded ? 2 : 1;
}

/* The items are sorted by by_tie. Returns the end of those that are tied to the first. */
static size_t tied_end(const struct kept *k, size_t first, size_t *ret_count, size_t *ret_bytes)
{
    size_t end = first;

    *ret_count = *ret_bytes = 0;
    while (end < k->counts[KEPT_MISSING] && kept_at(k, end)->tie == kept_at(k, first)->tie) {
        *ret_count += count_of(kept_at(k, end));
        *ret_bytes += size_of(kept_at(k, end++));
    }
    return end;
}

static int would_tear(const struct kept *k)
{
    for (size_t first = 0, end, count, bytes; first < k->counts[KEPT_MISSING]; first = end) {
        end = tied_end(k, first, &count, &bytes);
        if (count > BATCH_COUNT || (end - first > 1 && bytes > BATCH_BYTES)) {
            return 1;
        }
    }
    return 0;
}

/* Whether the missing items from one turn to another fit into a batch. */
static int turns_fit(const struct kept *k, enum kept_turn from, enum kept_turn to)
{
    size_t count = 0, bytes = 0;

    for (size_t i = 0; i < k->counts[KEPT_MISSING]; i++) {
        const struct kept_item *it = kept_at(k, i);

        if (it->turn >= from && it->turn <= to) {
            count += count_of(it);
            bytes += size_of(it);
        }
    }
    return count <= BATCH_COUNT && bytes <= BATCH_BYTES;
}

/* The server deletes a renamed key whose heads are written without its marker. And keys that are
 * loaded may have taken each other's names. */
static int would_lose_renamed(const struct kept *k)
{
    for (size_t i = 0; i < k->counts[KEPT_MISSING]; i++) {
        const struct kept_item *it = kept_at(k, i);

        if (it->turn == TURN_MARKER && it->now->code == 0 && !kept_is_gone(it->change)) {
            return !turns_fit(k, TURN_HEAD, TURN_MARKER);
        }
    }
    return !turns_fit(k, TURN_RENAMED, TURN_RENAMED);
}

/* A batch ends between tied items only if they do not fit into one; then after their entries, or
 * before their heads, so that heads and markers stay together. */
static enum outcome missing_write(const struct kept *k)
{
    json_t *ops = json_array();
    enum outcome how = DONE;
    size_t used = 0;

    k->ctl->act = "the changes were brought back";
    for (size_t i = 0, end = 0; how == DONE && i < k->counts[KEPT_MISSING]; i++) {
        size_t size = size_of(kept_at(k, i)), bytes = size, count = count_of(kept_at(k, i));

        if (i == end || (kept_at(k, i - 1)->turn < TURN_HEAD &&
                         kept_at(k, i)->turn != kept_at(k, i - 1)->turn)) {
            end = tied_end(k, i, &count, &bytes);
        }
        if (json_array_size(ops) + count > BATCH_COUNT || used + bytes > BATCH_BYTES) {
            how = batch_send(k, ops);
            used = 0;
        }
        if (how == DONE && size > BATCH_BYTES) {
            how = put_alone(k, kept_at(k, i));
        } else {
            need_memory(json_array_append_new(ops, op_of(kept_at(k, i))) == 0);
            need_memory(!kept_at(k, i)->is_loaded ||
                        json_array_append(ops, kept_at(k, i)->lease) == 0);
            used += size;
        }
    }
    how = how == DONE ? batch_send(k, ops) : how;
    json_decref(ops);
    return how;
}

/* ---- merge ----------------------------------------------------------------------------------- */

static enum outcome ask_to_choose(const struct kept *k)
{
    struct ctl *ctl = k->ctl;

    (void)fail(ctl, MISUSED,
               "not all that %s keeps can be brought back; `kvsctl partitions diff %s -o json` has "
               "both versions",
               k->node, ctl->line.words[0]);
    for (enum kept_state s = KEPT_NEWER; s < KEPT_STATES; s++) {
        if (k->counts[s] > 0) {
            explain(ctl, textf(ctl, "%s: %s", STATES[s].text,
                               plural(ctl, k->counts[s], "item", "items")));
        }
    }
    if (!k->is_forced && k->counts[KEPT_TIED] + k->counts[KEPT_UNSURE] > 0) {
        explain(ctl, textf(ctl, "--force also brings back the missing ones among these%s.",
                           k->has_parts ? ", except those of a large key that has changed" : ""));
    }
    export_advise(k);
    explain(ctl, textf(ctl, "To give them up, and bring back the other %" PRIu64 ":",
                       k->counts[KEPT_MISSING]));
    return advise(ctl, "%s", again(ctl, " --accept-data-loss"));
}

static void items_sort(const struct kept *k)
{
    if (kept_count(k) > 0) {
        qsort(kept_at(k, 0), kept_count(k), sizeof(struct kept_item), by_tie);
    }
}

static enum outcome all_write(struct kept *k)
{
    enum outcome how = kept_load(k);

    if (how != DONE) {
        explain(k->ctl, "A large key could not be brought back. The replica still keeps all "
                        "changes. To try again:");
        (void)advise(k->ctl, "%s", again(k->ctl, ""));
    }
    how = how != DONE ? how : missing_write(k);
    if (how == REFUSED) {
        kept_drop(k);
    }
    return how != DONE ? how : kept_sweep(k);
}

/* Returns their number. Once the replica follows again, nothing else tells of them. */
static uint64_t uncertain_warn(const struct kept *k)
{
    struct ctl *ctl = k->ctl;
    const char *names = "";
    uint64_t count = 0;

    for (size_t i = 0; i < kept_count(k); i++) {
        const struct kept_item *it = kept_at(k, i);

        if (is_uncertain(it) && !it->is_part && count++ < NAMED_MAX) {
            names = textf(ctl, "%s '%s'", names, key_text(ctl, kept_bytes(ctl, it->change, "key")));
        }
    }
    if (count > 0 && !fails_as_json(ctl)) {
        ctl_warn(
            ctl,
            textf(ctl,
                  "%s the same value in both copies. kvs cannot know whether that was one write or "
                  "two: if each has added to a counter, one increment is lost. Check%s%s",
                  plural(ctl, count, "item has", "items have"), names,
                  count > NAMED_MAX ? " .." : ""));
    }
    return count;
}

static enum outcome merge_one(struct kept *k, uint64_t *merged, uint64_t *given_up)
{
    struct ctl *ctl = k->ctl;
    uint64_t left = k->counts[KEPT_NEWER] + k->counts[KEPT_TIED] + k->counts[KEPT_UNSURE];

    if (left > 0 && !option_set(ctl, "accept-data-loss")) {
        return ask_to_choose(k);
    }
    *merged += k->counts[KEPT_MISSING];
    items_sort(k);
    if (would_tear(k) || k->is_repeated) {
        kept_set_aside(k);
        items_sort(k);
    }
    if (would_lose_renamed(k)) {
        (void)fail(ctl, REFUSED,
                   "these changes rename a large key, and concern too many others "
                   "for one atomic batch. Nothing was changed. To get them as JSON:");
        return advise(ctl, "kvsctl partitions diff %s -o json", ctl->line.words[0]);
    }
    if (!k->is_forced && would_tear(k)) {
        (void)fail(ctl, MISUSED,
                   "items that belong together are too many for one atomic batch. Stop the "
                   "programs that use them, and write them in several:");
        return advise(ctl, "%s", again(ctl, " --force"));
    }
    *given_up += left;
    return all_write(k);
}

static int has_the_same(const json_t *a, const json_t *b, const char *name)
{
    return has(a, name) ? json_equal(json_object_get(a, name), json_object_get(b, name))
                        : !has(b, name);
}

/* Lets the replicas follow that were read, unless there are others by now. */
static enum outcome release(const struct kept *k, const json_t *before)
{
    struct ctl *ctl = k->ctl;
    const char *table;
    uint64_t n;
    const json_t *p = partition_get(ctl, ctl->line.words[0], &table, &n);

    if (p != NULL && !(has_the_same(before, p, "diverged") && has_the_same(before, p, "late"))) {
        (void)fail(ctl, LATER, "the replicas have changed meanwhile. To go on:");
        return advise(ctl, "%s", again(ctl, ""));
    }
    ctl->act = "the replicas follow again";
    return p == NULL || ctl_send(ctl, "POST", textf(ctl, "%s/release", k->path),
                                 json_pack("{s:I}", "partition_epoch",
                                           (json_int_t)u_of(p, "partition_epoch"))) == NULL
               ? ctl->outcome
               : DONE;
}

enum outcome diverged_merge(struct ctl *ctl)
{
    uint64_t merged = 0, given_up = 0, uncertain = 0;
    struct kept k;
    const json_t *p = begin(ctl, &k), *node;
    enum outcome how = DONE;
    size_t i;

    if (p == NULL) {
        return ctl->outcome;
    }
    if (has(p, "late") && !option_set(ctl, "accept-data-loss")) {
        (void)fail(ctl, MISUSED, "start that server first. To give its writes up instead:");
        return advise(ctl, "%s", again(ctl, " --accept-data-loss"));
    }
    json_array_foreach(json_object_get(p, "diverged"), i, node)
    {
        if (!read_from(&k, p, node)) {
            return ctl->outcome;
        }
        uncertain += uncertain_warn(&k);
        how = merge_one(&k, &merged, &given_up);
        kept_fini(&k);
        if (how != DONE) {
            return how;
        }
    }
    how = release(&k, p);
    if (how == DONE && for_people(ctl)) {
        tell(ctl, "brought back %s of %s, and gave up %" PRIu64 "; all replicas follow again",
             plural(ctl, merged, "item", "items"), ctl->line.words[0], given_up);
    } else if (how == DONE) {
        put_new(ctl,
                json_pack("{s:s, s:I, s:I, s:o*}", "partition", ctl->line.words[0], "merged",
                          (json_int_t)merged, "given_up", (json_int_t)given_up, "uncertain",
                          uncertain > 0 ? json_integer((json_int_t)uncertain) : NULL),
                "partition");
    }
    return how;
}
