/* SPDX-License-Identifier: MIT
 *
 * Applies restrictions to commands and channels; see redis_restrictions.h. */
#define _GNU_SOURCE /* memmem */
#include "redis_restrictions.h"

#include <stdlib.h>
#include <strings.h>

#include "redis_commands.h"
#include "table_names.h"

#define CHANNEL_SIZE_MAX 4096u /* longer ones match no pattern, which limits the work */

/* Lists from a Redis server often have these, which kvs lacks. */
#define MISSING "debug,failover,migrate,move,psync,replicaof,shutdown,slaveof,swapdb,sync"

#define ROW(name, arity, flags, ...) {#name, flags},
#define SUBROW(name, flags)          {name, flags},
const struct deniable DENIABLE[] = {PROCEDURE_COMMANDS(ROW) CONNECTION_COMMANDS(ROW)
                                        SUBCOMMANDS(SUBROW)};

const char RESTRICTION_JSON_COMMANDS[] =
    "json.arrappend,json.arrindex,json.arrinsert,json.arrlen,json.arrpop,json.arrtrim,json.clear,"
    "json.debug,json.del,json.forget,json.get,json.merge,json.mget,json.mset,json.numincrby,"
    "json.nummultby,json.objkeys,json.objlen,json.resp,json.set,json.strappend,json.strlen,"
    "json.toggle,json.type";

#define JSON_CATEGORY "@json"

static const struct {
    const char *name;
    uint32_t flags;
} CATEGORIES[] = {
    {"@admin", IN_ADMIN},
    {"@dangerous", IN_DANGEROUS},
    {"@pubsub", IN_PUBSUB},
    {"@scripting", IN_SCRIPTING},
};

/* ---- names ----------------------------------------------------------------------------------- */

static int is_same(struct kvs_slice a, struct kvs_slice b)
{
    return a.len == b.len && (a.len == 0 || strncasecmp(a.ptr, b.ptr, a.len) == 0);
}

static int is_among(struct kvs_slice name, const char *list)
{
    for (struct kvs_slice all = kvs_slice_str(list); all.len > 0;) {
        if (is_same(kvs_list_next(&all, ','), name)) {
            return 1;
        }
    }
    return 0;
}

struct deniable deniable_named(const char *name)
{
    for (size_t i = 0; i < COMMAND_COUNT; i++) {
        if (strcmp(DENIABLE[i].name, name) == 0) {
            return DENIABLE[i];
        }
    }
    return (struct deniable){name, 0};
}

static int is_deniable(struct kvs_slice name)
{
    for (size_t i = 0; i < KVS_ARRAY_COUNT(DENIABLE); i++) {
        if (is_same(name, kvs_slice_str(DENIABLE[i].name))) {
            return (DENIABLE[i].flags & UNDENIABLE) == 0;
        }
    }
    return 0;
}

static int by_name(const void *a, const void *b)
{
    return strcmp(((const struct deniable *)a)->name, ((const struct deniable *)b)->name);
}

void deniable_list(struct kvs_buf *b)
{
    struct deniable all[KVS_ARRAY_COUNT(DENIABLE)];
    const char *comma = "";

    memcpy(all, DENIABLE, sizeof all);
    qsort(all, KVS_ARRAY_COUNT(all), sizeof *all, by_name);
    for (size_t i = 0; i < KVS_ARRAY_COUNT(all); i++) {
        if ((all[i].flags & UNDENIABLE) == 0) {
            kvs_buf_printf(b, "%s%s", comma, all[i].name);
            comma = ",";
        }
    }
}

/* 0 if the table has no such category. */
static uint32_t category_flags(struct kvs_slice name)
{
    for (size_t i = 0; i < KVS_ARRAY_COUNT(CATEGORIES); i++) {
        if (is_same(name, kvs_slice_str(CATEGORIES[i].name))) {
            return CATEGORIES[i].flags;
        }
    }
    return 0;
}

/* ---- commands -------------------------------------------------------------------------------- */

/* `name` is that of a command or a subcommand. */
static int name_denies(struct kvs_slice name, const char *command, struct kvs_slice next)
{
    return name.len > 0 && (name.ptr[0] | 0x20) == command[0] &&
           is_same(kvs_list_next(&name, '|'), kvs_slice_str(command)) &&
           (name.len == 0 || is_same(name, next));
}

static int category_denies(struct kvs_slice category, struct deniable c, struct kvs_slice next)
{
    uint32_t flags = category_flags(category);

    if (flags == 0) {
        return is_same(category, kvs_slice_str(JSON_CATEGORY)) &&
               is_among(kvs_slice_str(c.name), RESTRICTION_JSON_COMMANDS);
    }
    for (size_t i = COMMAND_COUNT; i < KVS_ARRAY_COUNT(DENIABLE); i++) {
        if ((DENIABLE[i].flags & flags) == flags &&
            name_denies(kvs_slice_str(DENIABLE[i].name), c.name, next)) {
            return 1;
        }
    }
    return (c.flags & flags) == flags;
}

static int list_denies(struct kvs_slice list, struct deniable c, struct kvs_slice next)
{
    while (list.len > 0) {
        struct kvs_slice name = kvs_list_next(&list, ',');

        if (name.len > 0 && name.ptr[0] == '@' ? category_denies(name, c, next)
                                               : name_denies(name, c.name, next)) {
            return 1;
        }
    }
    return 0;
}

int restrictions_deny(const char *text, struct deniable command, struct kvs_slice next)
{
    struct kvs_slice rest = kvs_slice_str(text), lists;
    int is_denied = 0;

    while (!is_denied && (lists = restrictions_next(&rest, RESTRICTION_DENY)).ptr != NULL) {
        do {
            is_denied = list_denies(kvs_list_next(&lists, ';'), command, next);
        } while (is_denied && lists.len > 0);
    }
    return is_denied;
}

/* ---- channels -------------------------------------------------------------------------------- */

static int has_any(struct kvs_slice text, const char *bytes)
{
    while (*bytes != '\0' && (text.len == 0 || memchr(text.ptr, *bytes, text.len) == NULL)) {
        bytes++;
    }
    return *bytes != '\0';
}

/* Each piece between two stars is looked for once, as early as possible. */
static int pattern_matches(struct kvs_slice pattern, struct kvs_slice name)
{
    int is_first = 1;

    for (const char *star; (star = memchr(pattern.ptr, '*', pattern.len)) != NULL; is_first = 0) {
        size_t len = (size_t)(star - pattern.ptr);
        const char *at = memmem(name.ptr, name.len, pattern.ptr, len);

        if (at == NULL || (is_first && at != name.ptr)) {
            return 0;
        }
        name = kvs_slice(at + len, name.len - (size_t)(at - name.ptr) - len);
        pattern = kvs_slice(star + 1, pattern.len - len - 1);
    }
    return (is_first ? name.len == pattern.len : name.len >= pattern.len) &&
           memcmp(name.ptr + name.len - pattern.len, pattern.ptr, pattern.len) == 0;
}

/* Only a star of ours can match the * and ? of a client's pattern. Its sets and escapes could hide
 * our other bytes, so from the first of them on it counts as a star. */
int restrictions_allow_channel(const char *text, struct kvs_slice name, int is_pattern)
{
    struct kvs_slice rest = kvs_slice_str(text), list;
    int is_limited = 0;

    for (size_t i = 0; is_pattern && i < name.len; i++) {
        name.len = name.ptr[i] == '[' || name.ptr[i] == '\\' ? i + 1 : name.len;
    }
    while ((list = restrictions_next(&rest, RESTRICTION_CHANNELS)).ptr != NULL) {
        for (is_limited = 1; list.len > 0 && name.len <= CHANNEL_SIZE_MAX;) {
            if (pattern_matches(kvs_list_next(&list, ','), name)) {
                return 1;
            }
        }
    }
    return !is_limited;
}

int restrictions_keep_subscriptions(const char *text, const char *former)
{
    static const enum command_id COMMANDS[] = {CMD_subscribe, CMD_psubscribe, CMD_ssubscribe};
    struct kvs_slice rest = kvs_slice_str(former == NULL ? "" : former), none = {"", 0}, list;
    int keeps = 1;

    if (text == NULL) {
        return 1;
    }
    for (size_t i = 0; i < KVS_ARRAY_COUNT(COMMANDS); i++) {
        keeps &= !restrictions_deny(text, DENIABLE[COMMANDS[i]], none) ||
                 restrictions_deny(rest.ptr, DENIABLE[COMMANDS[i]], none);
    }
    if (restrictions_read(rest).channels.ptr == NULL) {
        return keeps && restrictions_allow_channel(text, kvs_slice_str("*"), 1);
    }
    while ((list = restrictions_next(&rest, RESTRICTION_CHANNELS)).ptr != NULL) {
        while (list.len > 0) {
            keeps &= restrictions_allow_channel(text, kvs_list_next(&list, ','), 1);
        }
    }
    return keeps;
}

/* ---- other ways into a database -------------------------------------------------------------- */

int restrictions_cover(struct kvs_slice table, struct kvs_slice prefixes)
{
    while (prefixes.len > 0) {
        if (table_serves(table_name_uncopied(table), kvs_list_next(&prefixes, ',')).len > 0) {
            return 1;
        }
    }
    return 0;
}

static int names_table(const struct kvs_method *m)
{
    for (uint32_t i = 0; i < m->param_count && m->params[i].place == KVS_IN_PATH; i++) {
        if ((m->params[i].flags & KVS_PARAM_TABLE) != 0 ||
            strcmp(m->params[i].name, "table") == 0) {
            return 1;
        }
    }
    return 0;
}

static int has_denials(const char *text)
{
    struct kvs_slice rest = kvs_slice_str(text);

    return restrictions_next(&rest, RESTRICTION_DENY).len > 0;
}

/* The procedure then checks each command. */
static int calls_redis(const struct kvs_request *req)
{
    static const char CALLS[] = "procedures.";

    return strncmp(req->method->name, CALLS, sizeof CALLS - 1) == 0 &&
           req->method->param_count > 1 && strcmp(req->method->params[1].name, "procedure") == 0 &&
           kvs_slice_eq_str(kvs_arg(req, 1), "redis");
}

int restrictions_bar(const struct kvs_request *req)
{
    static const char *const HARMLESS[] = {"tables.get", "tables.partitions", NULL};
    const struct kvs_method *m = req->method;

    if (req->restrictions == NULL || calls_redis(req)) {
        return 0;
    }
    return names_table(m) && kvs_word_index(kvs_slice_str(m->name), HARMLESS) < 0 &&
           has_denials(req->restrictions);
}

/* ---- what users write ------------------------------------------------------------------------ */

static int is_list(struct kvs_slice list)
{
    return kvs_credential_tables_ok(list) && kvs_utf8_valid(list) && list.ptr[0] != ',' &&
           list.ptr[list.len - 1] != ',' && memmem(list.ptr, list.len, ",,", 2) == NULL;
}

/* Whether it may be the command of a plugin, which this process need not have. A slip such as
 * config.set is not. */
static int may_be_added(struct kvs_slice name)
{
    struct kvs_slice command = kvs_list_next(&name, '|'), rest = command;
    struct kvs_slice family = kvs_list_next(&rest, '.');

    if (is_same(family, kvs_slice_str("json"))) {
        return is_among(command, RESTRICTION_JSON_COMMANDS);
    }
    return family.len > 0 && rest.len > 0 && !has_any(command, "*?[@;") && !has_any(name, "*?[;") &&
           !has_any(kvs_slice(family.ptr, 1), "+-") && !is_deniable(family);
}

int restrictions_check(struct restrictions r, struct kvs_error *err)
{
    if (r.deny.ptr != NULL && !is_list(r.deny)) {
        return kvs_err(err, KVS_EINVAL,
                       "deny: expected commands separated by commas, as in 'flushdb,keys'");
    }
    while (r.deny.len > 0) {
        struct kvs_slice name = kvs_list_next(&r.deny, ',');

        if (!is_deniable(name) && !is_among(name, MISSING) && !may_be_added(name) &&
            category_flags(name) == 0 && !is_same(name, kvs_slice_str(JSON_CATEGORY))) {
            return kvs_err(err, KVS_EINVAL,
                           "deny: '%.*s' is not a command that can be denied, nor @admin, "
                           "@dangerous, @json, @pubsub or @scripting",
                           name.len < 100 ? (int)name.len : 0, name.ptr);
        }
    }
    if (r.channels.ptr != NULL && (!is_list(r.channels) || has_any(r.channels, "?[\\"))) {
        return kvs_err(err, KVS_EINVAL,
                       "channels: expected patterns separated by commas, as in 'shop:*,news'. "
                       "The only wildcard is *");
    }
    return 0;
}
