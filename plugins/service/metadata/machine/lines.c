/* SPDX-License-Identifier: MIT
 *
 * Parts of the state that are text: API tokens (tokens.c), outages (outages.c), the archives
 * that are expected (archives.c), turns (stops.h), the servers that a restart would cost their
 * data (losses.c), and the prefixes of Redis databases (databases.c).
 *
 *   {"op":"token.create","line":"shop writer <hash> 2026-01-02 orders-*\n"}
 *   {"op":"token.limit","name","rate":n}           0: unlimited
 *   {"op":"token.delete","name"}                   the name is kept, for archives
 *   {"op":"outages.note","began":{name: outage,..},"ended":{name: time,..}}
 *   {"op":"archives.expect","archives":{place: archive,..}}       replaces all of them
 *   {"op":"archived.note","tables":[id..]}         until archives.expect has "forgets":true
 *   {"op":"turns.note","turns":{id: turn,..}}      replaces all of them
 *   {"op":"losses.note","losses":{id: loss,..}}    replaces all of them
 *   {"op":"prefixes.note","nodes":{id: prefix,..}}
 *
 * Current outages are stored by name. `began` adds outages, and replaces those that got worse.
 * `ended` moves outages to the past ones, but only if they are still current, so a command that is
 * repeated after a timeout does not list them twice. */
#include <stdio.h>
#include <stdlib.h>

#include "kvs/support.h"
#include "machine.h"

#define TOKEN_KEPT_S     86400u /* after a token has expired, it is shown for a day */
#define CRASHES_APART_MS 60000u /* closer ones are one outage, so that they displace no others */

static const struct kvs_mem_tag TAG = {"metadata.state"};

int state_line_next(struct kvs_slice *left, struct kvs_slice *ret_line)
{
    const char *end = left->len == 0 ? NULL : memchr(left->ptr, '\n', left->len);
    size_t len = end == NULL ? 0 : (size_t)(end - left->ptr);

    if (end == NULL) {
        return 0;
    }
    *ret_line = kvs_slice(left->ptr, len);
    *left = kvs_slice(end + 1, left->len - len - 1);
    return 1;
}

/* The oldest lines are removed to stay within `max` bytes. */
static void line_append(struct kvs_buf *lines, const char *text, size_t max)
{
    struct kvs_slice kept = kvs_buf_slice(lines), oldest;
    struct kvs_buf all;

    while (kept.len + strlen(text) >= max && state_line_next(&kept, &oldest)) {
    }
    kvs_buf_init(&all, lines->host, &TAG);
    kvs_buf_append(&all, kept.ptr, kept.len);
    kvs_buf_append_str(&all, text);
    kvs_buf_append_str(&all, "\n");
    KVS_ASSERT(lines->host, !all.failed);
    kvs_buf_fini(lines);
    *lines = all;
}

/* ---- tokens ---------------------------------------------------------------------------------- */

/* Returns the tokens without the one of this name (if not NULL) and without those that expired more
 * than a day ago. */
static struct kvs_buf tokens_without(const struct meta_work *w, const char *name)
{
    struct kvs_slice left = kvs_buf_slice(&w->s->tokens);
    const char *line = left.ptr;
    struct kvs_credential one;
    struct kvs_buf kept;
    uint32_t line_n = 0;

    kvs_buf_init(&kept, w->s->host, &TAG);
    for (; kvs_credential_next(&left, &line_n, &one, NULL) > 0; line = left.ptr) {
        int is_old = one.expires_s != 0 && one.expires_s + TOKEN_KEPT_S < w->now / 1000;

        if (!is_old && (name == NULL || !kvs_slice_eq_str(one.name, name))) {
            kvs_buf_append(&kept, line, (size_t)(left.ptr - line));
        }
    }
    return kept;
}

static int tokens_replace(struct meta_state *s, struct kvs_buf take_tokens)
{
    KVS_ASSERT(s->host, !take_tokens.failed);
    kvs_buf_fini(&s->tokens);
    s->tokens = take_tokens;
    s->tokens_version = s->version + 1;
    return 0;
}

/* Whether the text is exactly one line, with a valid hash. */
static int token_line_ok(const char *line, struct kvs_credential *ret)
{
    struct kvs_slice left = kvs_slice_str(line == NULL ? "" : line);
    uint32_t line_n = 0;

    return kvs_credential_next(&left, &line_n, ret, NULL) > 0 && line_n == 1 && left.len == 0 &&
           left.ptr[-1] == '\n' && ret->hash.len == 64 &&
           strspn(ret->hash.ptr, "0123456789abcdef") == ret->hash.len;
}

int token_create(struct meta_work *w, const json_t *cmd)
{
    const char *line = command_text(cmd, "line", META_TOKEN_MAX);
    char name[KVS_CREDENTIAL_NAME_SIZE];
    struct kvs_credential one, same;
    struct kvs_buf kept;
    int rc = 0;

    if (!token_line_ok(line, &one)) {
        return KVS_EINVAL;
    }
    (void)snprintf(name, sizeof name, "%.*s", (int)one.name.len, one.name.ptr);
    kept = tokens_without(w, NULL);
    if (kvs_credential_find(kvs_buf_slice(&kept), name, &same, NULL).ptr != NULL) {
        rc = KVS_EEXIST;
    } else if (kept.len + strlen(line) > META_TOKENS_MAX) {
        rc = KVS_ETOOMANY;
    }
    if (rc != 0) {
        kvs_buf_fini(&kept);
        return rc;
    }
    kvs_buf_append_str(&kept, line);
    return tokens_replace(w->s, kept);
}

int token_limit(struct meta_work *w, const json_t *cmd)
{
    const char *name = command_text(cmd, "name", KVS_CREDENTIAL_NAME_SIZE);
    struct kvs_slice all = state_tokens(w->s), line;
    struct kvs_credential one;
    struct kvs_buf text;
    uint64_t rate = 0;
    const char *end;

    if (name == NULL || command_u64(cmd, "rate", KVS_CREDENTIAL_RATE_MAX, &rate) != 0) {
        return KVS_EINVAL;
    }
    line = kvs_credential_find(all, name, &one, NULL);
    if (line.ptr == NULL) {
        return KVS_ENOTFOUND;
    }
    kvs_buf_init(&text, w->s->host, &TAG);
    end = line.ptr + line.len - 1;
    if (kvs_credential_rate(&one, end + 1) != 0) { /* that is its last word */
        while (*end != ' ' && *end != '\t') {
            end--;
        }
    }
    kvs_buf_append(&text, all.ptr, (size_t)(end - all.ptr));
    kvs_buf_append_str(&text, "\n");
    kvs_credential_limit(&text, (uint32_t)rate);
    kvs_buf_append(&text, line.ptr + line.len, all.len - (size_t)(line.ptr - all.ptr) - line.len);
    if (text.len > META_TOKENS_MAX) {
        kvs_buf_fini(&text);
        return KVS_ETOOMANY;
    }
    return tokens_replace(w->s, text);
}

int token_delete(struct meta_work *w, const json_t *cmd)
{
    const char *name = command_text(cmd, "name", KVS_CREDENTIAL_NAME_SIZE);
    struct kvs_credential one;

    if (name == NULL || kvs_credential_find(state_tokens(w->s), name, &one, NULL).ptr == NULL) {
        return KVS_ENOTFOUND;
    }
    if (w->s->level >= KVS_LEVEL_SETUP) {
        line_append(&w->s->revoked, name, META_REVOKED_MAX);
    }
    return tokens_replace(w->s, tokens_without(w, name));
}

/* ---- outages --------------------------------------------------------------------------------- */

static void outage_append(struct meta_state *s, const json_t *outage)
{
    char *text = json_dumps(outage, JSON_COMPACT | JSON_SORT_KEYS);

    if (text != NULL && strlen(text) < META_OUTAGE_MAX) {
        line_append(&s->outages, text, META_OUTAGES_MAX);
    }
    free(text);
}

json_t *object_read(const struct kvs_buf *text)
{
    json_t *o = text->len == 0 ? NULL : json_loadb(text->ptr, text->len, 0, NULL);

    return o == NULL ? json_object() : o;
}

void object_write(struct kvs_buf *to, const json_t *o)
{
    char *text = json_dumps(o, JSON_COMPACT | JSON_SORT_KEYS);

    kvs_buf_clear(to);
    kvs_buf_append_str(to, json_object_size(o) == 0 ? "" : text);
    KVS_ASSERT(to->host, !to->failed);
    free(text);
}

json_t *state_lasting(const struct meta_state *s)
{
    return object_read(&s->lasting);
}

int outages_note(struct meta_work *w, const json_t *cmd)
{
    json_t *lasting = state_lasting(w->s), *began = json_object_get(cmd, "began"), *at;
    int rc = json_object_size(began) == 0 ? COMMAND_NO_EFFECT : 0;
    const char *name;

    (void)json_object_update(lasting, began);
    json_object_foreach(json_object_get(cmd, "ended"), name, at)
    {
        json_t *o = json_object_get(lasting, name);

        if (o != NULL) {
            (void)json_object_set(o, "ended_at", at);
            outage_append(w->s, o);
            (void)json_object_del(lasting, name);
            rc = 0;
        }
    }
    object_write(&w->s->lasting, lasting);
    json_decref(lasting);
    return rc;
}

/* If the last outage is a recent crash of this node, removes and returns it. */
static json_t *crash_take(struct meta_state *s, const char *id, uint64_t began_ms)
{
    struct kvs_slice left = kvs_buf_slice(&s->outages), last = {"", 0};
    const char *code = "", *subject = "";
    json_int_t ended_ms = 0;
    json_t *o;

    while (state_line_next(&left, &last)) {
    }
    o = json_loadb(last.ptr, last.len, 0, NULL);
    if (json_unpack(o, "{s:s, s:s, s:I}", "code", &code, "subject", &subject, "ended_at",
                    &ended_ms) != 0 ||
        strcmp(code, "crashed") != 0 || strcmp(subject, id) != 0 ||
        (uint64_t)ended_ms + CRASHES_APART_MS < began_ms) {
        json_decref(o);
        return NULL;
    }
    s->outages.len -= last.len + 1;
    return o;
}

void outage_crashed(struct meta_work *w, const char *id, const json_t *cmd)
{
    json_t *lasting = state_lasting(w->s), *o;
    char name[sizeof "lost " + META_NODE_ID_SIZE];
    uint64_t began_ms = w->now;
    int is_recorded;

    (void)snprintf(name, sizeof name, "lost %s", id);
    is_recorded = json_object_get(lasting, name) != NULL;
    json_decref(lasting);
    if (is_recorded) {
        return;
    }
    (void)command_u64(cmd, "silent_since", w->now, &began_ms);
    o = crash_take(w->s, id, began_ms);
    if (o == NULL) {
        o = json_pack("{s:s, s:s, s:I, s:o*}", "code", "crashed", "subject", id, "began_at",
                      (json_int_t)began_ms, "began_earlier",
                      json_integer_value(json_object_get(cmd, "unheard")) ? json_true() : NULL);
    }
    (void)json_object_set_new(o, "crashes",
                              json_integer(json_integer_value(json_object_get(o, "crashes")) + 1));
    (void)json_object_set_new(o, "ended_at", json_integer((json_int_t)w->now));
    outage_append(w->s, o);
    json_decref(o);
}

/* ---- archives -------------------------------------------------------------------------------- */

json_t *state_archives(const struct meta_state *s)
{
    return object_read(&s->archives);
}

int archives_expect(struct meta_work *w, const json_t *cmd)
{
    const json_t *archives = json_object_get(cmd, "archives");

    if (!json_is_object(archives)) {
        return KVS_EINVAL;
    }
    object_write(&w->s->archives, archives);
    for (uint32_t k = 0; json_object_get(cmd, "forgets") != NULL && k < w->s->table_count; k++) {
        if (w->s->tables[k]->was_archived) {
            state_own(w->s, w->s->tables[k])->was_archived = 0;
        }
    }
    return 0;
}

int archived_note(struct meta_work *w, const json_t *cmd)
{
    int rc = COMMAND_NO_EFFECT;
    json_t *id;
    size_t i;

    json_array_foreach(json_object_get(cmd, "tables"), i, id)
    {
        struct meta_table *t = state_table_by_id(w->s, (uint64_t)json_integer_value(id));

        if (t != NULL && !t->was_archived) {
            state_own(w->s, t)->was_archived = 1;
            rc = 0;
        }
    }
    return rc;
}

/* ---- turns ----------------------------------------------------------------------------------- */

json_t *state_turns(const struct meta_state *s)
{
    return object_read(&s->turns);
}

int turns_note(struct meta_work *w, const json_t *cmd)
{
    const json_t *turns = json_object_get(cmd, "turns");

    if (!json_is_object(turns)) {
        return KVS_EINVAL;
    }
    object_write(&w->s->turns, turns);
    return 0;
}

/* ---- losses ---------------------------------------------------------------------------------- */

json_t *state_losses(const struct meta_state *s)
{
    return object_read(&s->losses);
}

int losses_note(struct meta_work *w, const json_t *cmd)
{
    const json_t *losses = json_object_get(cmd, "losses");

    if (!json_is_object(losses)) {
        return KVS_EINVAL;
    }
    object_write(&w->s->losses, losses);
    return 0;
}

/* ---- prefixes -------------------------------------------------------------------------------- */

struct kvs_slice state_redis_prefixes(const struct meta_state *s)
{
    int is_new = s->level >= KVS_LEVEL_PROCEDURES && s->origin >= KVS_LEVEL_PROCEDURES;

    return s->prefixes.len == 0 && is_new && s->rebuilt == 0 ? kvs_slice_str(REDIS_PREFIX)
                                                             : kvs_buf_slice(&s->prefixes);
}

void prefixes_add(struct meta_state *s, const char *list)
{
    for (struct kvs_slice more = kvs_slice_str(list); more.len > 0;) {
        struct kvs_slice prefix = kvs_list_next(&more, ','), known = kvs_buf_slice(&s->prefixes);
        int is_new = prefix.len > 0;

        while (is_new && known.len > 0) {
            is_new = !kvs_slice_eq(kvs_list_next(&known, ','), prefix);
        }
        if (is_new) {
            kvs_buf_append(&s->prefixes, ",", s->prefixes.len > 0);
            kvs_buf_append(&s->prefixes, prefix.ptr, prefix.len);
        }
    }
    KVS_ASSERT(s->host, !s->prefixes.failed);
}

int prefixes_note(struct meta_work *w, const json_t *cmd)
{
    const json_t *nodes = json_object_get(cmd, "nodes");

    prefixes_add(w->s, REDIS_PREFIX);
    for (uint32_t slot = 0; slot < w->s->node_count; slot++) {
        struct meta_node *n = &w->s->nodes[slot];
        const char *prefix = command_text(nodes, n->id, sizeof n->redis_prefix - 1);

        if (prefix != NULL) {
            (void)snprintf(n->redis_prefix, sizeof n->redis_prefix, "%s", prefix);
            prefixes_add(w->s, prefix);
        }
    }
    return 0;
}
