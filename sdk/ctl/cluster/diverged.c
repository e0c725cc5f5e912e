/* SPDX-License-Identifier: MIT
 *
 * kvsctl partitions diff and merge: writes that a replica keeps, and that its leader lacks.
 *
 * Of each item, only the result of these writes matters. It can be brought back if the partition
 * has not changed the item since the copies parted. Items with one partition key are brought back
 * together or not at all, and so are all items once a collection of Redis is among them. Each write
 * names the version that was compared, so a merge may be interrupted and repeated. */
#include "cluster/cluster.h"
#include "redis_items.h"

#define BATCH_COUNT 1000u
#define BATCH_BYTES (4u << 20)

/* How a kept change relates to the item as it is now. The first is in its member "state". */
static const struct state {
    const char *name, *text;
} MISSING_STATE = {"missing", "missing"}, SAME = {"same", "already there"},
  NEWER = {"conflict", "changed since"}, TIED = {"conflict", "belongs to one that changed"},
  UNSURE = {"conflict", "may have been deleted since"};

struct copy {
    struct ctl *ctl;
    const char *word, *table, *path; /* of the partition */
    const char *node;
    uint64_t fork;
    json_t *changes; /* the last one of each item, by name_of */
    json_t *deleted; /* a set of the items that the leader has deleted since; NULL: unknown */
    uint64_t missing, conflicts;
};

static json_t *kept(struct ctl *ctl, json_t *take_o)
{
    need_memory(take_o != NULL && json_array_append_new(ctl->documents, take_o) == 0);
    return take_o;
}

/* A member that is text, or else bytes in base64. */
static const char *bytes_of(struct ctl *ctl, const json_t *o, const char *name)
{
    const json_t *text = json_object_get(o, name);
    const json_t *v = text != NULL ? text : json_object_get(o, textf(ctl, "%s_base64", name));

    return v == NULL ? NULL : textf(ctl, "%c%s", text != NULL ? 't' : 'b', exact_json(ctl, v));
}

static const char *group_of(struct ctl *ctl, const json_t *change)
{
    const char *given = bytes_of(ctl, change, "partition_key");

    return given != NULL ? given : bytes_of(ctl, change, "key");
}

static const char *name_of(struct ctl *ctl, const json_t *change)
{
    return textf(ctl, "%s%s", group_of(ctl, change), bytes_of(ctl, change, "key"));
}

static int is_kind(const json_t *change, const char *kind)
{
    return strcmp(s_of(change, "kind"), kind) == 0;
}

/* ---- reading both logs ----------------------------------------------------------------------- */

static void fold(struct copy *c, json_t *change)
{
    const char *name = name_of(c->ctl, change);
    json_t *former = json_object_get(c->changes, name);

    if (is_kind(change, "touch") && former != NULL) {
        (void)json_object_set(former, "expires_at", json_object_get(change, "expires_at"));
    } else if (!is_kind(change, "expire") || former != NULL) { /* the leader expires items itself */
        (void)json_object_set(c->changes, name, change);
    }
}

static int kept_read(struct copy *c)
{
    const char *path = textf(c->ctl, "%s/log?node=%s", c->path, path_of(c->ctl, "%s", c->node));
    json_t *page = ctl_get(c->ctl, path), *change;
    size_t i;

    c->changes = kept(c->ctl, json_object());
    c->fork = u_of(page, "from");
    for (; page != NULL;
         page = ctl_get(c->ctl, textf(c->ctl, "%s&from=%" PRIu64, path, u_of(page, "next")))) {
        json_array_foreach(json_object_get(page, "changes"), i, change)
        {
            fold(c, change);
        }
        if (!has(page, "next")) {
            return 1;
        }
    }
    return 0;
}

static void deletes_read(struct copy *c)
{
    const json_t *page = NULL, *change;
    size_t i;

    c->deleted = kept(c->ctl, json_object());
    do {
        page = ctl_peek(c->ctl, NULL,
                        textf(c->ctl, "%s/log?deletes=true&from=%" PRIu64, c->path,
                              page == NULL ? c->fork : u_of(page, "next")),
                        c->ctl->timeout_ms);
        json_array_foreach(json_object_get(page, "changes"), i, change)
        {
            (void)json_object_set_new(c->deleted, name_of(c->ctl, change), json_null());
        }
    } while (has(page, "next"));
    c->deleted = has(page, "changes") ? c->deleted : NULL;
}

/* ---- comparing ------------------------------------------------------------------------------- */

/* An operation of a batch with the members of a change that are listed. */
static json_t *op_of(const char *op, const json_t *change, const char *const *members)
{
    json_t *o = json_pack("{s:s}", "op", op);

    for (; *members != NULL; members++) {
        if (json_object_get(change, *members) != NULL) {
            (void)json_object_set(o, *members, json_object_get(change, *members));
        }
    }
    return o;
}

#define NAMES "key", "key_base64", "partition_key", "partition_key_base64"

static int is_gone(const json_t *change)
{
    return is_kind(change, "delete") || is_kind(change, "expire") ||
           (has(change, "expires_at") && u_of(change, "expires_at") <= now_ms());
}

static int is_equal(struct ctl *ctl, const json_t *change, const json_t *item)
{
    const char *value = bytes_of(ctl, item, "value");

    if (is_kind(change, "touch")) {
        return u_of(change, "expires_at") == u_of(item, "expires_at");
    }
    return value != NULL && strcmp(value, bytes_of(ctl, change, "value")) == 0;
}

static const struct state *state_of(const struct copy *c, const json_t *change, const json_t *item)
{
    const char *dash = strchr(s_of(item, "version"), '-');
    uint64_t offset = UINT64_MAX;

    if (item == NULL) {
        return is_gone(change)      ? &SAME
               : c->deleted == NULL ? &UNSURE
               : is_kind(change, "touch") || json_object_get(c->deleted, name_of(c->ctl, change))
                   ? &NEWER
                   : &MISSING_STATE;
    }
    (void)kvs_u64_parse(kvs_slice_str(dash == NULL ? "" : dash + 1), &offset);
    return offset < c->fork                                     ? &MISSING_STATE
           : !is_gone(change) && is_equal(c->ctl, change, item) ? &SAME
                                                                : &NEWER;
}

static void state_set(json_t *change, const struct state *state)
{
    (void)json_object_set_new(change, "state", json_string(state->name));
    (void)json_object_set_new(change, "reason", json_string(state->text));
}

static int is_in_state(const json_t *change, const struct state *state)
{
    return strcmp(s_of(change, "state"), state->name) == 0;
}

/* Gives each change the member "current": the item as it is now, if there is one. */
static int items_get(struct copy *c)
{
    static const char *const MEMBERS[] = {NAMES, NULL};
    const char *path = path_of(c->ctl, "/v1/tables/%s/batch", c->table), *name;
    struct progress progress;
    json_t *change;

    progress_begin(&progress, c->word, "items", json_object_size(c->changes));
    json_object_foreach(c->changes, name, change)
    {
        const json_t *result = json_array_get(
            ctl_send(c->ctl, "POST", path, json_pack("[o]", op_of("get", change, MEMBERS))), 0);

        if (result != NULL && !has(result, "item") && u_of(result, "status") != 404) {
            (void)fail(c->ctl, LATER, "an item of %s cannot be read: %s", c->table,
                       s_of(json_object_get(result, "problem"), "detail"));
            return 0;
        }
        if (result == NULL) {
            return 0;
        }
        if (has(result, "item")) {
            (void)json_object_set(change, "current", json_object_get(result, "item"));
        }
        progress.done++;
        progress_show(c->ctl, &progress);
    }
    live(c->ctl, "");
    return 1;
}

static struct kvs_slice key_of(struct ctl *ctl, const json_t *change)
{
    const json_t *text = json_object_get(change, "key");
    struct kvs_slice coded = kvs_slice_str(s_of(change, "key_base64"));
    char *bytes = kvs_arena_alloc(&ctl->arena, coded.len + 1);
    size_t len = 0;

    return text != NULL
               ? kvs_slice(json_string_value(text), json_string_length(text))
               : kvs_slice(bytes, kvs_base64_decode(coded, bytes, coded.len, &len) == 0 ? len : 0);
}

static int is_part(struct ctl *ctl, const json_t *change)
{
    struct kvs_slice key = key_of(ctl, change);

    return key.len >= ENTRY_SPACE_AT && (memcmp(key.ptr, MARKER_PREFIX, PREFIX_SIZE) == 0 ||
                                         memcmp(key.ptr, ENTRY_PREFIX, PREFIX_SIZE) == 0);
}

static void compare(struct copy *c)
{
    json_t *blocked = kept(c->ctl, json_object()), *change;
    const char *name;
    int has_parts = 0;

    json_object_foreach(c->changes, name, change)
    {
        state_set(change, state_of(c, change, json_object_get(change, "current")));
        has_parts |= is_part(c->ctl, change);
        if (is_in_state(change, &NEWER)) {
            (void)json_object_set_new(blocked, group_of(c->ctl, change), json_null());
        }
    }
    json_object_foreach(c->changes, name, change)
    {
        if (is_in_state(change, &MISSING_STATE) &&
            (has_parts ? json_object_size(blocked) > 0
                       : json_object_get(blocked, group_of(c->ctl, change)) != NULL)) {
            state_set(change, &TIED);
        }
        c->missing += (uint64_t)is_in_state(change, &MISSING_STATE);
        c->conflicts += (uint64_t)is_in_state(change, &NEWER);
    }
}

/* Returns the partition that the command names, or NULL after printing the reason. */
static json_t *copy_begin(struct ctl *ctl, struct copy *c)
{
    uint64_t n;
    json_t *p;

    *c = (struct copy){.ctl = ctl, .word = ctl->line.words[0]};
    p = partition_get(ctl, c->word, &c->table, &n);
    if (p == NULL) {
        return NULL;
    }
    c->path = textf(ctl, "%s%" PRIu64, path_of(ctl, "/v1/tables/%s/partitions/", c->table), n);
    if (has(p, "late")) {
        ctl_warn(ctl, textf(ctl, "%s has not been heard yet, and may have further writes",
                            list_text(ctl, json_object_get(p, "late"), NULL, ", ")));
    }
    if (!has(p, "diverged")) {
        tell(ctl, "no replica of %s is known to keep writes that its leader lacks", c->word);
        return NULL;
    }
    return p;
}

/* Deletes are read last, so that none falls between the items and them. */
static int copy_read(struct copy *c, const json_t *node)
{
    c->node = json_string_value(node);
    c->missing = c->conflicts = 0;
    if (!kept_read(c) || !items_get(c)) {
        return 0;
    }
    deletes_read(c);
    compare(c);
    return 1;
}

/* ---- diff ------------------------------------------------------------------------------------ */

static void changes_print(const struct copy *c)
{
    struct ctl *ctl = c->ctl;
    const char *name;
    struct table t;
    json_t *change;

    table_begin(&t, ctl, "KEY|CHANGE|WRITTEN|IN THE TABLE");
    json_object_foreach(c->changes, name, change)
    {
        if (ctl->output == OUTPUT_JSON) {
            (void)json_object_set_new(change, "node", json_string(c->node));
            put_json(ctl, change);
        } else if (ctl->output == OUTPUT_NAME) {
            (void)printf("%s\n", key_text(ctl, key_of(ctl, change)));
        } else {
            TABLE_ROW(&t, is_in_state(change, &NEWER) ? '!' : ' ',
                      key_text(ctl, key_of(ctl, change)), s_of(change, "kind"),
                      time_text(ctl, u_of(change, "written_at")), s_of(change, "reason"));
        }
    }
    if (for_people(ctl)) {
        (void)printf("%s on %s has changes of %s that its leader did not get.\n", c->word,
                     shown(ctl, c->node),
                     plural(ctl, json_object_size(c->changes), "item", "items"));
        table_print_below(&t);
    }
}

enum outcome diverged_diff(struct ctl *ctl)
{
    struct copy c;
    const json_t *p = copy_begin(ctl, &c), *node;
    size_t i;

    json_array_foreach(json_object_get(p, "diverged"), i, node)
    {
        if (!copy_read(&c, node)) {
            return ctl->outcome;
        }
        changes_print(&c);
    }
    if (p != NULL && for_people(ctl)) {
        (void)printf("\nTo bring back what is missing, and let the replica follow again:\n");
        suggest(ctl, "kvsctl partitions merge %s", c.word);
        (void)printf("To give these changes up:\n");
        suggest(ctl, "kvsctl partitions recover %s --from %s --accept-data-loss", c.word,
                s_of(p, "leader"));
    }
    return p == NULL ? ctl->outcome : DONE;
}

/* ---- merge ----------------------------------------------------------------------------------- */

static json_t *write_of(const json_t *change)
{
    static const char *const NAMED[] = {NAMES, NULL};
    static const char *const PUT[] = {NAMES,          "value",   "value_base64",
                                      "content_type", "indexes", NULL};
    const json_t *current = json_object_get(change, "current");
    json_t *op = is_gone(change)            ? op_of("delete", change, NAMED)
                 : is_kind(change, "touch") ? op_of("touch", change, NAMED)
                                            : op_of("put", change, PUT);

    if (!is_gone(change)) { /* null: not the default of the table */
        (void)json_object_set(op, "expires_at",
                              has(change, "expires_at") ? json_object_get(change, "expires_at")
                                                        : json_null());
    }
    (void)json_object_set(op, current != NULL ? "if_version" : "if_absent",
                          current != NULL ? json_object_get(current, "version") : json_true());
    return op;
}

static enum outcome batch_send(struct copy *c, json_t *take_ops)
{
    const json_t *results =
        ctl_send(c->ctl, "POST",
                 path_of(c->ctl, "/v1/tables/%s/batch?atomic=true&acks=all", c->table), take_ops);
    const json_t *r;
    size_t i;

    json_array_foreach(results, i, r)
    {
        /* The others of an atomic batch get 409. */
        if (u_of(r, "status") >= 300 &&
            (u_of(r, "status") != 409 || i + 1 == json_array_size(results))) {
            (void)fail(c->ctl, REFUSED,
                       "a change could not be brought back: %s. The replica still keeps all of "
                       "them. To try again:",
                       s_of(json_object_get(r, "problem"), "detail"));
            return advise(c->ctl, "%s", again(c->ctl, ""));
        }
    }
    return results == NULL ? c->ctl->outcome : DONE;
}

static enum outcome missing_write(struct copy *c)
{
    enum outcome how = DONE;
    json_t *ops = NULL, *change;
    const char *name;
    size_t bytes = 0;

    c->ctl->act = textf(c->ctl, "the changes of %s were brought back", c->word);
    json_object_foreach(c->changes, name, change)
    {
        json_t *op = how == DONE && is_in_state(change, &MISSING_STATE) ? write_of(change) : NULL;
        size_t size = op == NULL ? 0 : json_dumpb(op, NULL, 0, JSON_COMPACT);

        if (op != NULL && ops != NULL &&
            (json_array_size(ops) == BATCH_COUNT || bytes + size > BATCH_BYTES)) {
            how = batch_send(c, ops);
            ops = NULL;
            bytes = 0;
        }
        if (op != NULL) {
            ops = ops == NULL ? json_array() : ops;
            (void)json_array_append_new(ops, op);
            bytes += size;
        }
    }
    if (how != DONE) {
        json_decref(ops);
    }
    return how == DONE && ops != NULL ? batch_send(c, ops) : how;
}

/* An election by the operator ends the wait of all replicas. */
static enum outcome release(struct copy *c)
{
    struct ctl *ctl = c->ctl;
    uint64_t n;
    const json_t *p = partition_get(ctl, c->word, &c->table, &n);

    ctl->act = textf(ctl, "the replicas of %s follow again", c->word);
    return p == NULL || ctl_send(ctl, "POST", textf(ctl, "%s/elect-unclean", c->path),
                                 json_pack("{s:b, s:s}", "accept_data_loss", 1, "node",
                                           s_of(p, "leader"))) == NULL
               ? ctl->outcome
               : DONE;
}

static enum outcome ask_to_accept(struct ctl *ctl, const char *why)
{
    (void)fail(ctl, MISUSED, "%s", why);
    return advise(ctl, "%s", again(ctl, " --accept-data-loss"));
}

enum outcome diverged_merge(struct ctl *ctl)
{
    int accepts = option_set(ctl, "accept-data-loss");
    uint64_t merged = 0, given_up = 0;
    struct copy c;
    const json_t *p = copy_begin(ctl, &c), *node;
    size_t i;

    if (p == NULL) {
        return ctl->outcome;
    }
    if (has(p, "late") && !accepts) {
        return ask_to_accept(ctl, "start that server first. To give its writes up instead:");
    }
    json_array_foreach(json_object_get(p, "diverged"), i, node)
    {
        if (!copy_read(&c, node)) {
            return ctl->outcome;
        }
        if (c.conflicts > 0 && !accepts) {
            return ask_to_accept(
                ctl, textf(ctl,
                           "%s on %s cannot be brought back, since the table has newer changes; "
                           "`kvsctl partitions diff %s -o json` has both versions. To keep the "
                           "newer ones, and bring back the rest:",
                           plural(ctl, c.conflicts, "item", "items"), c.node, c.word));
        }
        if (missing_write(&c) != DONE) {
            return ctl->outcome;
        }
        merged += c.missing;
        given_up += c.conflicts;
    }
    if (release(&c) != DONE) {
        return ctl->outcome;
    }
    tell(ctl, "brought back %s of %s; all replicas follow again",
         plural(ctl, merged, "item", "items"), c.word);
    if (!for_people(ctl)) {
        put_new(ctl,
                json_pack("{s:s, s:I, s:I}", "partition", c.word, "merged", (json_int_t)merged,
                          "given_up", (json_int_t)given_up),
                "partition");
    }
    return DONE;
}
