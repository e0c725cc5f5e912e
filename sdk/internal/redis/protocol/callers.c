/* SPDX-License-Identifier: MIT
 *
 * What deny= and channels= mean for a request as a whole. This file is linked into kvsd; see struct
 * restriction_rules. The restrictions of several grants add up like this:
 *
 *   deny       what all grants deny that have the caller's role and cover the request's table. If
 *              there are none, what any with at least that role denies
 *   channels   of all grants whose role is enough for the method, unless the caller would get
 *              a command for them that their own grant denies */
#include "commands.h"
#include "redis_restrictions.h"
#include "table_names.h"

static const char *prefix_of(const char *setting)
{
    return setting != NULL ? setting : REDIS_PREFIX;
}

static int begins_with(const char *text, const char *prefix)
{
    return strncmp(text, prefix, strlen(prefix)) == 0;
}

/* ---- several grants -------------------------------------------------------------------------- */

static struct restrictions restrictions_of(const struct grant_rights *g)
{
    return restrictions_read(kvs_slice_str(g->restrictions == NULL ? "" : g->restrictions));
}

static void denials_put(struct kvs_buf *b, const struct grant_sum *sum)
{
    /* Such a method names further tables in its body. */
    struct kvs_slice table = sum->replaces_tables ? kvs_slice(NULL, 0) : sum->scope;
    uint32_t deciding_count = 0;

    for (uint32_t i = 0; i < sum->count; i++) {
        struct kvs_slice deny = restrictions_of(&sum->grants[i]).deny;

        if (sum->grants[i].role != sum->role || !grant_covers(&sum->grants[i], table)) {
            continue;
        }
        if (deny.ptr == NULL) {
            b->len = 0;
            return;
        }
        kvs_buf_printf(b, "%s%.*s", deciding_count++ == 0 ? RESTRICTION_DENY : ";", (int)deny.len,
                       deny.ptr);
    }
    for (uint32_t i = 0; deciding_count == 0 && i < sum->count; i++) {
        struct kvs_slice deny = restrictions_of(&sum->grants[i]).deny;

        if (deny.ptr != NULL && sum->grants[i].role >= sum->role) {
            kvs_buf_printf(b, "%s%.*s", b->len == 0 ? RESTRICTION_DENY : ",", (int)deny.len,
                           deny.ptr);
        }
    }
}

/* Whether the grant denies a command for channels which `denials` allow to this role. */
static int is_stricter(const struct grant_rights *g, const char *denials, uint32_t needs)
{
    static const enum command_id IDS[] = {CMD_publish, CMD_spublish, CMD_subscribe, CMD_psubscribe,
                                          CMD_ssubscribe};
    const struct kvs_slice none = {"", 0};

    for (size_t i = needs == KVS_ACCESS_VIEWER ? 2 : 0;
         g->restrictions != NULL && i < KVS_ARRAY_COUNT(IDS); i++) {
        if (restrictions_deny(g->restrictions, DENIABLE[IDS[i]], none) &&
            !restrictions_deny(denials, DENIABLE[IDS[i]], none)) {
            return 1;
        }
    }
    return 0;
}

/* `table` is that of the channels. An empty list has no channels. */
static void channels_put(struct kvs_buf *b, const struct grant_sum *sum, const char *denials,
                         const char *table)
{
    size_t begin = b->len;

    for (const struct grant_rights *g = sum->grants; g < sum->grants + sum->count; g++) {
        struct kvs_slice channels = restrictions_of(g).channels;

        if (g->role < sum->needs ||
            (channels.ptr == NULL && !grant_covers(g, kvs_slice_str(table)))) {
            continue;
        }
        if (is_stricter(g, denials, sum->needs)) {
            channels = kvs_slice("", 0);
        } else if (channels.ptr == NULL) {
            b->len = begin;
            return;
        }
        kvs_buf_printf(b, "%s" RESTRICTION_CHANNELS "%.*s", b->len > 0 ? " " : "",
                       (int)channels.len, channels.ptr);
    }
}

static void callers_combine(const struct grant_sum *sum, struct kvs_arena *arena,
                            struct kvs_buf *ret)
{
    denials_put(ret, sum);
    channels_put(ret, sum, ret->len == 0 ? "" : kvs_arena_xstrdup(arena, kvs_buf_slice(ret)),
                 kvs_arena_xprintf(arena, "%s" REDIS_CHANNELS, prefix_of(sum->setting)));
}

/* The grant must have no restrictions that matter. The tables of a call to a database choose its
 * libraries, which reads and writes must share: they are those where the caller can load some. */
static int callers_widen(const struct grant_sum *sum, const struct grant_rights *g)
{
    struct kvs_slice serves = table_serves(sum->scope, kvs_slice_str(prefix_of(sum->setting)));

    if (!begins_with(sum->method->name, "procedures.")) {
        return g->restrictions == NULL;
    }
    if (kvs_slice_eq_str(serves, REDIS_CHANNELS)) {
        return restrictions_of(g).channels.ptr == NULL && !is_stricter(g, "", sum->needs);
    }
    if (serves.len == 0 || g->role < KVS_ACCESS_WRITER) {
        return 0;
    }
    return g->restrictions == NULL ||
           !restrictions_deny(g->restrictions, DENIABLE[CMD_function], kvs_slice_str("load"));
}

/* ---- other ways to the keys ------------------------------------------------------------------ */

static const char *callers_refusal(const struct kvs_request *req, struct kvs_slice table,
                                   int replaces_tables, const char *setting)
{
    if (replaces_tables && restrictions_read(kvs_slice_str(req->restrictions)).deny.len > 0) {
        return "a caller with deny= cannot rename or restore tables";
    }
    return restrictions_bar(req) && restrictions_cover(table, kvs_slice_str(prefix_of(setting)))
               ? RESTRICTIONS_BARRED
               : NULL;
}

/* This holds for all methods, because batches and transactions also reach a database's keys. */
static int callers_hide_keys(const char *restrictions)
{
    return restrictions_deny(restrictions, DENIABLE[CMD_keys], kvs_slice_str("")) ||
           restrictions_deny(restrictions, DENIABLE[CMD_slowlog], kvs_slice_str("get"));
}

const struct restriction_rules linked_restriction_rules = {
    .option = "table_prefix",
    .check = restrictions_check,
    .widens = callers_widen,
    .combine = callers_combine,
    .refusal = callers_refusal,
    .hides_keys = callers_hide_keys,
};
