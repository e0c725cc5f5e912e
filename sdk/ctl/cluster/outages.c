/* SPDX-License-Identifier: MIT
 *
 * kvsctl outages: lists past problems. `kvsctl cluster status` shows current ones. */
#include "cluster/cluster.h"

/* What happened to a server, by code; see plugins/service/metadata/status/outages.c. */
static const struct {
    const char *code, *text;
} SERVER_TEXTS[] = {
    {"lost", "was down"},
    {"member_lost", "was down"},
    {"disk_full", "had a full disk"},
    {"slow_disk", "had a slow disk"},
    {"slow_replica", "was slow to replicate"},
    {"cut_off", "was cut off from other servers"},
    {"memory", "had reached its memory limit"},
    {"no_quorum", "had no metadata leader: effects unknown"},
};

/* "carts, orders and 17 more tables"; "" if none is known. */
static const char *tables_text(struct ctl *ctl, const json_t *outage)
{
    const json_t *names = json_object_get(outage, "tables");
    uint64_t more = u_of(outage, "table_count") - json_array_size(names);
    const char *out = list_text(ctl, names, NULL, ", ");

    return json_array_size(names) == 0 || more == 0
               ? out
               : textf(ctl, "%s and %s", out, plural(ctl, more, "more table", "more tables"));
}

static const char *what_text(struct ctl *ctl, const json_t *outage)
{
    uint64_t refused = u_of(outage, "partitions");
    const char *code = s_of(outage, "code"), *of = tables_text(ctl, outage);
    const char *partitions = plural(ctl, refused, "partition", "partitions");

    if (strcmp(code, "crashed") == 0) {
        return u_of(outage, "crashes") <= 1
                   ? "crashed"
                   : textf(ctl, "crashed %s",
                           plural(ctl, u_of(outage, "crashes"), "time", "times"));
    }
    for (size_t i = 0; i < KVS_ARRAY_COUNT(SERVER_TEXTS); i++) {
        if (strcmp(code, SERVER_TEXTS[i].code) == 0) {
            return refused == 0
                       ? SERVER_TEXTS[i].text
                       : textf(ctl, "%s: writes to %s failed", SERVER_TEXTS[i].text, partitions);
        }
    }
    return textf(ctl, "%s %s%s%s failed",
                 strcmp(code, "no_leader") == 0 ? "reads and writes in" : "writes to", partitions,
                 *of == '\0' ? "" : " of ", of);
}

/* Whether `member` is the time for which the server of `node` was missing in the quorum. */
static int is_same_failure(const json_t *member, const json_t *node)
{
    return strcmp(s_of(member, "code"), "member_lost") == 0 &&
           strcmp(s_of(node, "code"), "lost") == 0 &&
           strcmp(s_of(member, "subject"), s_of(node, "subject")) == 0 &&
           u_of(member, "began_at") <= u_of(node, "ended_at") &&
           u_of(node, "began_at") <= u_of(member, "ended_at");
}

/* A server with both roles has an entry for each of them. People get one line for both. */
static void roles_merge(json_t *outages)
{
    for (size_t i = json_array_size(outages); i-- > 0;) {
        const json_t *member = json_array_get(outages, i);
        json_t *node;
        size_t k;

        json_array_foreach(outages, k, node)
        {
            if (!is_same_failure(member, node)) {
                continue;
            }
            if (u_of(member, "began_at") < u_of(node, "began_at")) {
                (void)json_object_set(node, "began_at", json_object_get(member, "began_at"));
            }
            if (u_of(member, "ended_at") > u_of(node, "ended_at")) {
                (void)json_object_set(node, "ended_at", json_object_get(member, "ended_at"));
            }
            (void)json_array_remove(outages, i);
            break;
        }
    }
}

static void put_table(struct ctl *ctl, const json_t *outages)
{
    struct table t;

    table_begin(&t, ctl, "=BEGAN|>LASTED|SUBJECT|WHAT HAPPENED");
    t.wraps = 1;
    for (size_t i = json_array_size(outages); i > 0; i--) {
        const json_t *o = json_array_get(outages, i - 1);
        int failed = u_of(o, "partitions") > 0 || strcmp(s_of(o, "code"), "no_quorum") == 0;

        TABLE_ROW(&t, failed ? 'X' : '!', time_text(ctl, u_of(o, "began_at")),
                  textf(ctl, "%s%s", has(o, "began_earlier") ? ">" : "",
                        span_text(ctl, u_of(o, "ended_at") - u_of(o, "began_at"))),
                  s_of(o, "subject"), what_text(ctl, o));
    }
    table_print_below(&t);
}

static enum outcome outages_run(struct ctl *ctl)
{
    json_t *outages = json_object_get(ctl_get(ctl, "/v1/outages"), "outages");
    uint64_t since = option_number(ctl, "since", 0), now = now_ms();
    const char *recent = since == 0 ? "" : textf(ctl, " in the last %s", span_text(ctl, since));

    if (outages == NULL) {
        return ctl->outcome;
    }
    for (size_t i = json_array_size(outages); since != 0 && i > 0; i--) {
        if (u_of(json_array_get(outages, i - 1), "ended_at") + since < now) {
            (void)json_array_remove(outages, i - 1);
        }
    }
    if (!for_people(ctl)) {
        put_list(ctl, outages, "subject");
    } else if (json_array_size(outages) == 0) {
        (void)printf("%s: no outages%s.\n", cluster_name(ctl),
                     since == 0 ? " are recorded" : recent);
    } else {
        roles_merge(outages);
        (void)printf("%s: %s%s, latest first.\n", cluster_name(ctl),
                     plural(ctl, json_array_size(outages), "problem", "problems"), recent);
        put_table(ctl, outages);
    }
    return DONE;
}

static const struct option_row OPTIONS[] = {
    {"since", "24h", "only those that ended within this time", OPTION_DURATION},
    {NULL, NULL, NULL, 0},
};

const struct command OUTAGES_COMMANDS[] = {
    {"outages", NULL, NULL, "list past outages", OPTIONS,
     "kvsctl outages\nkvsctl outages --since 24h\nkvsctl outages -o json | jq .subject",
     outages_run, 0, NULL},
    {.noun = NULL},
};
