/* SPDX-License-Identifier: MIT
 *
 * kvsctl tables. */
#include <ctype.h>

#include "cluster/cluster.h"
#include "items/items.h"
#include "table_indexes.h"

/* ---- list ------------------------------------------------------------------------------------ */

static enum outcome list_run(struct ctl *ctl)
{
    const json_t *tables = tables_named(ctl, 0), *o;
    size_t n = json_array_size(tables), i;
    uint64_t sum = 0, items, bytes, unknown = 0;
    json_t **partitions;
    struct table t;

    if (put_response(ctl, tables, "name")) {
        return ctl->outcome;
    }
    partitions = partitions_get(ctl, tables);
    if (partitions == NULL) {
        return ctl->outcome;
    }
    table_begin(&t, ctl, "TABLE|>PARTITIONS|>REPLICAS|TTL|>ITEMS|>MEMORY|INDEXES");
    json_array_foreach(tables, i, o)
    {
        int is_known = partitions_size(partitions[i], &items, &bytes) == 0;

        unknown += !is_known;
        sum += items;
        TABLE_ROW(&t, is_known ? ' ' : '!', s_of(o, "name"),
                  number_text(ctl, u_of(o, "partitions")),
                  number_text(ctl, u_of(o, "replication_factor")), s_of(o, "ttl"),
                  is_known ? number_text(ctl, items) : "unknown",
                  is_known ? bytes_text(ctl, bytes) : "unknown",
                  list_text(ctl, json_object_get(o, "indexes"), "name", " "));
    }
    if (n == 0) {
        (void)printf("%s has no tables yet. Create one:\n", cluster_name(ctl));
        suggest(ctl, "kvsctl tables create notes");
        return DONE;
    }
    (void)printf("%s: %s, %s%s %s.\n", cluster_name(ctl), plural(ctl, n, "table", "tables"),
                 unknown > 0 ? "at least " : "", amount_text(ctl, sum),
                 sum == 1 ? "item" : "items");
    table_print_below(&t);
    return DONE;
}

/* ---- show ------------------------------------------------------------------------------------ */

struct fact {
    const char *name, *value;
};

#define FACTS_MAX (KVS_INDEX_COUNT_MAX + 6u)

/* Prints two columns of facts. Unused cells have the name "". */
static void put_facts(struct ctl *ctl, const struct fact *left, const struct fact *right,
                      size_t count)
{
    size_t names[2] = {0, 0}, values = 9;

    for (size_t i = 0; i < count; i++) {
        names[0] = strlen(left[i].name) > names[0] ? strlen(left[i].name) : names[0];
        names[1] = strlen(right[i].name) > names[1] ? strlen(right[i].name) : names[1];
        values = strlen(left[i].value) > values ? strlen(left[i].value) : values;
    }
    for (size_t i = 0; i < count; i++) {
        char *line = textf(ctl, "%-*s  %-*s  %-*s  %s", (int)names[0], left[i].name, (int)values,
                           left[i].value, (int)names[1], right[i].name, right[i].value);

        for (size_t len = strlen(line); len > 0 && line[len - 1] == ' ';) {
            line[--len] = '\0';
        }
        (void)printf("  %s\n", shown(ctl, line));
    }
}

static const char *number_or_bytes(struct ctl *ctl, const json_t *table, const char *name)
{
    return strstr(name, "bytes") != NULL ? bytes_text(ctl, u_of(table, name))
                                         : number_text(ctl, u_of(table, name));
}

static const char *uniqueness_text(const json_t *index)
{
    if (!has(index, "unique")) {
        return "";
    }
    return strcmp(s_of(index, "unique"), "table") == 0 ? ", unique"
                                                       : ", unique in each partition key";
}

static void show_facts(struct ctl *ctl, const json_t *table)
{
    static const struct fact USUAL[] = {
        {"index", "btree"}, {"compression", "lz4"}, {"unclean_recovery", "manual"}};
    static const char *const LIMITS[] = {"max_items", "max_bytes", "split_above_bytes"};
    static const char *const RARE[] = {"durability", "when_full", "packing", "slots",
                                       "leader_zone"};
    struct fact left[FACTS_MAX], right[FACTS_MAX];
    size_t l = 0, r = 0, i;
    const json_t *o;

    for (i = 0; i < FACTS_MAX; i++) {
        left[i] = right[i] = (struct fact){"", ""};
    }
    left[l++] = (struct fact){"acks", s_of(table, "acks")};
    left[l++] = (struct fact){"min_in_sync_replicas",
                              number_text(ctl, u_of(table, "min_in_sync_replicas"))};
    left[l++] =
        (struct fact){"replication_factor", number_text(ctl, u_of(table, "replication_factor"))};
    json_array_foreach(json_object_get(table, "indexes"), i, o)
    {
        const char *path = s_of(o, "path");

        if (r < KVS_INDEX_COUNT_MAX) {
            right[r++] =
                (struct fact){textf(ctl, "index %s", s_of(o, "name")),
                              textf(ctl, "%s%s%s%s", s_of(o, "type"), *path == '\0' ? "" : " at ",
                                    path, uniqueness_text(o))};
        }
    }
    right[r++] = (struct fact){"max_value_bytes", number_or_bytes(ctl, table, "max_value_bytes")};
    right[r++] = (struct fact){"ttl", s_of(table, "ttl")};
    for (i = 0; i < KVS_ARRAY_COUNT(USUAL); i++) { /* default values are not shown */
        if (strcmp(s_of(table, USUAL[i].name), USUAL[i].value) != 0) {
            left[l++] = (struct fact){USUAL[i].name, s_of(table, USUAL[i].name)};
        }
    }
    for (i = 0; i < KVS_ARRAY_COUNT(LIMITS); i++) {
        if (u_of(table, LIMITS[i]) != 0) {
            right[r++] = (struct fact){LIMITS[i], number_or_bytes(ctl, table, LIMITS[i])};
        }
    }
    for (i = 0; i < KVS_ARRAY_COUNT(RARE); i++) {
        if (has(table, RARE[i])) {
            left[l++] = (struct fact){RARE[i], s_of(table, RARE[i])};
        }
    }
    if (has(table, "keep_previous")) {
        left[l++] = (struct fact){"keep_previous", "true"};
    }
    put_facts(ctl, left, right, l > r ? l : r);
    rules_show(ctl, table);
}

static void show_left_out(struct ctl *ctl, const json_t *table, const json_t *partitions)
{
    const json_t *o;
    size_t i;

    json_array_foreach(json_object_get(table, "indexes"), i, o)
    {
        uint64_t count = left_out_count(partitions, s_of(o, "name"));

        if (count > 0) {
            (void)printf("\nThe index %s leaves out %s. See which, and why:\n", s_of(o, "name"),
                         plural(ctl, count, "item", "items"));
            suggest(ctl, "kvsctl items query %s %s --left-out", s_of(table, "name"),
                    s_of(o, "name"));
        }
    }
    json_array_foreach(json_object_get(table, "refused_indexes"), i, o)
    {
        const char *reason = shown(ctl, s_of(o, "reason"));

        if (strcmp(s_of(o, "name"), CHECK_NAME) == 0) {
            (void)printf("\nA new check was not set, because %s.\n", reason);
        } else {
            (void)printf("\nThe index %s was not added, because %s.\n", s_of(o, "name"), reason);
        }
    }
}

static enum outcome show_run(struct ctl *ctl)
{
    const char *name = ctl->line.words[0];
    const json_t *table = ctl_get(ctl, path_of(ctl, "/v1/tables/%s", name)), *partitions, *p;
    uint64_t items, bytes, behind = 0, n, copies = UINT64_MAX;
    uint64_t unknown;
    size_t i;

    if (put_response(ctl, table, "name")) {
        return ctl->outcome;
    }
    partitions = ctl_get(ctl, path_of(ctl, "/v1/tables/%s/partitions", name));
    if (partitions == NULL) {
        return ctl->outcome;
    }
    unknown = partitions_size(partitions, &items, &bytes);
    json_array_foreach(json_object_get(partitions, "partitions"), i, p)
    {
        uint64_t in_sync = json_array_size(json_object_get(p, "isr"));

        behind += in_sync < json_array_size(json_object_get(p, "replicas"));
        copies = in_sync < copies ? in_sync : copies; /* below the factor while that is raised */
    }
    n = u_of(table, "partitions");
    if (unknown > 0) {
        (void)printf(
            "%s on %s has an unknown number of items: no leader responds for %s of %s.\n\n", name,
            cluster_name(ctl), number_text(ctl, unknown),
            plural(ctl, n, "partition", "partitions"));
        show_facts(ctl, table);
        return DONE;
    }
    (void)printf("%s on %s %s. %s, %s.\n\n", name, cluster_name(ctl),
                 items == 0 ? "is empty"
                            : textf(ctl, "has %s, %s", plural(ctl, items, "item", "items"),
                                    bytes_text(ctl, bytes)),
                 plural(ctl, n, "partition", "partitions"),
                 behind == 0 ? textf(ctl, "%s in sync on %s", n == 1 ? "it is" : "each",
                                     plural(ctl, copies, "server", "servers"))
                             : textf(ctl, "%s with a replica behind", number_text(ctl, behind)));
    show_facts(ctl, table);
    table_split_show(ctl, table);
    show_left_out(ctl, table, partitions);
    return DONE;
}

/* ---- create, change -------------------------------------------------------------------------- */

#define OPTION_UNIQUE                                                                              \
    "unique", "INDEX[:SCOPE]",                                                                     \
        "refuse duplicates in this index; the scope\nis table (default) or partition_key",         \
        OPTION_TEXT
#define OPTION_CHECK                                                                               \
    "check", "FILTER|none", "refuse values that do not pass this filter", OPTION_TEXT
#define OPTION_KEEP_PREVIOUS                                                                       \
    "keep-previous", "true|false", "let watch show the values of removed items", OPTION_CHOICE
#define OPTION_LEADER_ZONE                                                                         \
    "leader-zone", "ZONE|none", "lead it from this zone, not from the cluster's", OPTION_TEXT

static const struct option_row CREATE_OPTIONS[] = {
    {"partitions", "N", "number of partitions, spread over the servers", OPTION_NUMBER},
    {"replication-factor", "N", "replicas of each partition, on different servers", OPTION_NUMBER},
    {"min-in-sync-replicas", "N", "replicas that must be in sync for a write", OPTION_NUMBER},
    {"acks", "all|leader|none",
     "replicas that store a write before it succeeds;\nall: those that are in sync", OPTION_CHOICE},
    {"durability", "always|interval",
     "interval: faster, but a power failure of\nall replicas loses the last 100 ms", OPTION_CHOICE},
    {"ttl", "24h|none", "delete items after this time", OPTION_TTL},
    {"index", "NAME:TYPE[:PATH]",
     "index the string or number at /a/b, $.a.b or\n$.tags[*]; commas join up to four members",
     OPTION_TEXT},
    {OPTION_UNIQUE},
    {OPTION_CHECK},
    {OPTION_KEEP_PREVIOUS},
    {"max-value-bytes", "1MiB", "refuse larger values", OPTION_BYTES},
    {"max-items", "N", "limit for the whole table; 0: none", OPTION_NUMBER},
    {"max-bytes", "1GiB", "limit for the whole table; 0: none", OPTION_BYTES},
    {"split-above-bytes", "16KiB",
     "keep longer Redis strings in pieces,\nonce a part of them is changed", OPTION_BYTES},
    {"packing", "leaves|blocks|none",
     "how members of Redis collections share items;\nleaves take the least memory", OPTION_CHOICE},
    {"slots", "off|warn|on",
     "on: lets a Redis database have partitions;\nwarn: only count what that would refuse",
     OPTION_CHOICE},
    {"when-full", "refuse|evict",
     "at a limit: refuse writes,\nor remove items that are rarely read", OPTION_CHOICE},
    {"keys", "btree|hash", "hash: less memory, but items cannot be listed", OPTION_CHOICE},
    {"compression", "lz4|zlib|none", "compression on disk", OPTION_TEXT},
    {OPTION_LEADER_ZONE},
    {"unclean-recovery", "manual|balanced|proactive",
     "if no replica is in sync: wait for an admin,\nelect the one last in sync, or elect any",
     OPTION_CHOICE},
    {NULL, NULL, NULL, 0},
};

static const struct option_row CHANGE_OPTIONS[] = {
    {"replication-factor", "N", "add or remove replicas while the table is in use", OPTION_NUMBER},
    {"partitions", "N",
     "split it while it is in use, to 2 to 8 times\nas many; the present number cancels that",
     OPTION_NUMBER},
    {"on", "SERVER,..", "put the new partitions on these servers", OPTION_TEXT},
    {"dry-run", NULL, "only show where the new partitions would go", OPTION_FLAG},
    {OPTION_CONFIRM},
    {"no-wait", NULL, "do not wait for replicas, partitions or indexes", OPTION_FLAG},
    {"min-in-sync-replicas", "N", "replicas that must be in sync for a write", OPTION_NUMBER},
    {"acks", "all|leader|none",
     "replicas that store a write before it succeeds;\nall: those that are in sync", OPTION_CHOICE},
    {"durability", "always|interval",
     "interval: faster, but a power failure of\nall replicas loses the last 100 ms", OPTION_CHOICE},
    {"ttl", "24h|none", "for items written from now on", OPTION_TTL},
    {"add-index", "NAME:TYPE[:PATH]", "built while the table stays in use; repeatable",
     OPTION_TEXT},
    {"drop-index", "NAME", "index to remove; repeatable", OPTION_TEXT},
    {OPTION_UNIQUE},
    {"scan-indexes", NULL, "look for duplicates in the unique indexes", OPTION_FLAG},
    {OPTION_CHECK},
    {OPTION_KEEP_PREVIOUS},
    {"max-value-bytes", "1MiB", "refuse larger values", OPTION_BYTES},
    {"max-items", "N", "limit for the whole table; 0: none", OPTION_NUMBER},
    {"max-bytes", "1GiB", "limit for the whole table; 0: none", OPTION_BYTES},
    {"split-above-bytes", "16KiB",
     "keep longer Redis strings in pieces,\nonce a part of them is changed", OPTION_BYTES},
    {"packing", "leaves|blocks|none",
     "how members of Redis collections share items;\nleaves take the least memory", OPTION_CHOICE},
    {"slots", "off|warn|on",
     "on: lets a Redis database have partitions;\nwarn: only count what that would refuse",
     OPTION_CHOICE},
    {"when-full", "refuse|evict",
     "at a limit: refuse writes,\nor remove items that are rarely read", OPTION_CHOICE},
    {OPTION_LEADER_ZONE},
    {"unclean-recovery", "manual|balanced|proactive",
     "if no replica is in sync: wait for an admin,\nelect the one last in sync, or elect any",
     OPTION_CHOICE},
    {NULL, NULL, NULL, 0},
};

struct definition {
    const char *type, *path; /* "" if it is missing */
};

/* Reads what follows the name in "color:string:/color". A path with $ may also come before its
 * types, as in the clients: "inbox:$.a,$.b:string,number". */
static struct definition definition_in(struct ctl *ctl, const char *index)
{
    const char *first = index + strcspn(index, ":"), *colon;

    first += *first == ':';
    colon = *first == '$' ? strrchr(first, ':') : strchr(first, ':');
    if (*first == '$' && (colon == NULL || strchr(colon, ']') != NULL)) {
        return (struct definition){.type = "", .path = first}; /* a quoted name may have a colon */
    }
    if (colon == NULL) {
        return (struct definition){.type = first, .path = ""};
    }
    if (*first == '$') {
        return (struct definition){.type = colon + 1,
                                   .path = textf(ctl, "%.*s", (int)(colon - first), first)};
    }
    return (struct definition){.type = textf(ctl, "%.*s", (int)(colon - first), first),
                               .path = colon + 1};
}

/* Explains that without a path an index is not filled from values. */
static void explain_indexes(struct ctl *ctl, const char *option)
{
    const char *index;
    size_t at = 0;

    while (!ctl->quiet && (index = option_next(ctl, option, &at)) != NULL) {
        int len = (int)strcspn(index, ":");

        if (*definition_in(ctl, index).path == '\0') {
            (void)printf("Index %.*s has no path, so name its entries when you write an item:\n",
                         len, index);
            suggest(ctl, "kvsctl items put %s KEY VALUE --index %.*s=WORD", ctl->line.words[0], len,
                    index);
        }
    }
}

json_t *index_of(struct ctl *ctl, const char *value)
{
    struct definition d = definition_in(ctl, value);

    return json_pack("{s:s%, s:s*, s:s*}", "name", value, strcspn(value, ":"), "type",
                     *d.type == '\0' ? NULL : d.type, "path", *d.path == '\0' ? NULL : d.path);
}

static json_t *setting_of(struct ctl *ctl, const struct given *g)
{
    const struct option_row *row = option_find(ctl->line.command, g->name);

    if (row->type == OPTION_NUMBER || row->type == OPTION_BYTES) {
        return json_integer((json_int_t)option_number(ctl, g->name, 0));
    }
    if (strcmp(g->name, "scan-indexes") == 0) {
        return json_true();
    }
    if (strcmp(g->name, "keep-previous") == 0) {
        return json_boolean(strcmp(g->value, "true") == 0);
    }
    if ((strcmp(g->name, "check") == 0 || strcmp(g->name, "leader-zone") == 0) &&
        strcmp(g->value, "none") == 0) {
        return json_null();
    }
    return json_string(g->value);
}

/* Converts the options of the command to JSON. They have the names of the API, but with dashes. */
static json_t *spec_of(struct ctl *ctl)
{
    json_t *o = json_object();

    for (size_t i = 0; i < ctl->line.given_count; i++) {
        const struct given *g = &ctl->line.given[i];
        const char *name = g->name, *member;

        if (option_find(NULL, name) != NULL || strcmp(name, "no-wait") == 0 ||
            strcmp(name, "confirm") == 0 || strcmp(name, "unique") == 0) {
            continue;
        }
        if (strstr(name, "index") != NULL && strcmp(name, "scan-indexes") != 0) {
            member = strcmp(name, "index") == 0       ? "indexes"
                     : strcmp(name, "add-index") == 0 ? "add_indexes"
                                                      : "drop_indexes";
            if (json_object_get(o, member) == NULL) {
                (void)json_object_set_new(o, member, json_array());
            }
            (void)json_array_append_new(json_object_get(o, member), *name == 'd'
                                                                        ? json_string(g->value)
                                                                        : index_of(ctl, g->value));
            continue;
        }
        member = strcmp(name, "keys") == 0 ? "index" : member_name(ctl, name);
        (void)json_object_set_new(o, member, setting_of(ctl, g));
    }
    return o;
}

void table_warn(struct ctl *ctl, const json_t *table)
{
    const json_t *text;
    size_t i;

    json_array_foreach(json_object_get(table, "warnings"), i, text)
    {
        ctl_warn(ctl, json_is_string(text) ? json_string_value(text) : "");
    }
}

static enum outcome create_run(struct ctl *ctl)
{
    const char *name = ctl->line.words[0];
    json_t *spec = spec_of(ctl), *table;

    if (unique_apply(ctl, spec) != DONE) {
        json_decref(spec);
        return ctl->outcome;
    }
    (void)json_object_set_new(spec, "name", json_string(name));
    ctl->act = textf(ctl, "%s was created", name);
    table = ctl_send(ctl, "POST", "/v1/tables", spec);
    table_warn(ctl, table);
    if (put_response(ctl, table, "name")) {
        return ctl->outcome;
    }
    tell(ctl, "created %s: %s, %s each%s", name,
         plural(ctl, u_of(table, "partitions"), "partition", "partitions"),
         plural(ctl, u_of(table, "replication_factor"), "replica", "replicas"),
         u_of(table, "replication_factor") == 1
             ? ""
             : textf(ctl, ", writes need %" PRIu64, u_of(table, "min_in_sync_replicas")));
    explain_indexes(ctl, "index");
    return DONE;
}

/* Shows the job that adds or removes replicas. */
static enum outcome replicas_follow(struct ctl *ctl, const json_t *table)
{
    const json_t *job = json_object_get(table, "job");
    uint64_t factor = u_of(table, "replication_factor"), needed = u_of(job, "min_in_sync_replicas");
    const char *name = s_of(table, "name");

    if (needed == factor && factor > 1) {
        tell(ctl, "warning: writes will need all %" PRIu64 " replicas, so any failure stops them",
             factor);
    }
    ctl->act = textf(ctl, "%s was changed", name);
    return job_follow(ctl, job, name,
                      textf(ctl, "%s has %s of each partition, writes need %" PRIu64, name,
                            plural(ctl, factor, "replica", "replicas"), needed));
}

/* The value of this option that begins with the name of an index, or NULL. */
static const char *option_for(struct ctl *ctl, const char *option, const char *name)
{
    const char *given;
    size_t at = 0;

    do {
        given = option_next(ctl, option, &at);
    } while (given != NULL && !kvs_slice_eq_str(kvs_slice(given, strcspn(given, ":")), name));
    return given;
}

/* All indexes of a change are refused together. The table names the one that is the cause first. */
static enum outcome indexes_refused(struct ctl *ctl, const char *name, const char *detail)
{
    const char *table = ctl->line.words[0], *added;
    const json_t *described = ctl_get(ctl, path_of(ctl, "/v1/tables/%s", table));
    const json_t *cause = json_array_get(json_object_get(described, "refused_indexes"), 0);

    if (strcmp(s_of(cause, "name"), CHECK_NAME) == 0) {
        return refusal_report(ctl, cause);
    }
    if (option_for(ctl, "add-index", s_of(cause, "name")) != NULL) {
        name = s_of(cause, "name");
        detail =
            textf(ctl, "the index '%s' was not added, because %s", name, s_of(cause, "reason"));
    }
    added = option_for(ctl, "add-index", name);
    if (added == NULL || strstr(detail, HAVE_SAME_VALUE) != NULL) {
        return fail(ctl, REFUSED, "%s. The change was undone", detail);
    }
    (void)fail(ctl, REFUSED, "%s. The change was undone. To list all such items:", detail);
    return advise(ctl, "kvsctl items query %s %s --left-out", quoted(ctl, table),
                  quoted(ctl, added));
}

/* Waits until the added indexes are built, or dropped because an item does not fit. */
static enum outcome indexes_await(struct ctl *ctl)
{
    const char *table = ctl->line.words[0], *index;
    enum outcome how = DONE;
    size_t at = 0;

    while (how == DONE && (index = option_next(ctl, "add-index", &at)) != NULL) {
        const char *name = textf(ctl, "%.*s", (int)strcspn(index, ":"), index);
        struct kvs_result *r;

        if (kvs_table_add_index(ctl->client, table, name, NULL, 0, &r) == 0) {
            /* It is built. */
        } else if (strcmp(r->problem, "index_refused") == 0) {
            how = indexes_refused(ctl, name, r->detail);
        } else {
            ctl->act = textf(ctl, "%s was changed", table);
            how = fail_result(ctl, r);
        }
        kvs_result_free(r);
    }
    return how;
}

/* Waits for all that the change has to find out about the stored items. */
static enum outcome change_await(struct ctl *ctl, const json_t *table)
{
    enum outcome how = indexes_await(ctl);

    how = how == DONE ? rules_await(ctl, table) : how;
    if (how == DONE && option_set(ctl, "scan-indexes")) {
        how = duplicates_await(ctl, ctl->line.words[0]);
    }
    return how == DONE && ctl->has_lost ? REFUSED : how;
}

static enum outcome change_run(struct ctl *ctl)
{
    const char *name = ctl->line.words[0];
    json_t *patch = spec_of(ctl), *table;

    if (has(patch, "partitions") || has(patch, "on") || has(patch, "dry_run")) {
        return table_split(ctl, patch);
    }
    if (unique_apply(ctl, patch) != DONE) {
        json_decref(patch);
        return ctl->outcome;
    }
    if (json_object_size(patch) == 0) {
        json_decref(patch);
        (void)fail(ctl, MISUSED, "name a setting to change:");
        return advise(ctl, "kvsctl tables change %s --ttl 24h", quoted(ctl, name));
    }
    table = ctl_send(ctl, "PATCH", path_of(ctl, "/v1/tables/%s", name), patch);
    if (table != NULL && !option_set(ctl, "no-wait") && change_await(ctl, table) != DONE) {
        return ctl->outcome;
    }
    if (has(table, "job")) {
        return replicas_follow(ctl, table);
    }
    if (!put_response(ctl, table, "name")) {
        tell(ctl, "changed %s", name);
        explain_indexes(ctl, "add-index");
    }
    return ctl->outcome;
}

/* ---- delete ---------------------------------------------------------------------------------- */

#define DELETE_MS 20000u /* the cluster may wait 10 s for transactions */

static enum outcome delete_send(struct ctl *ctl, const char *name)
{
    const char *path = path_of(ctl, "/v1/tables/%s", name);
    const struct kvs_ask ask = {.verb = "DELETE",
                                .path = option_set(ctl, "force") ? textf(ctl, "%s?force=true", path)
                                                                 : path,
                                .timeout_ms = option_number(ctl, "timeout", DELETE_MS)};
    struct kvs_result *result = ctl_run(ctl, &ask);
    enum outcome how = ctl_document(ctl, result) != NULL ? DONE : ctl->outcome;

    kvs_result_free(result);
    return how;
}

static enum outcome delete_run(struct ctl *ctl)
{
    const char *name = ctl->line.words[0];
    const json_t *partitions = ctl_get(ctl, path_of(ctl, "/v1/tables/%s/partitions", name));
    uint64_t items, bytes;
    enum outcome how;

    if (partitions == NULL) {
        return ctl->outcome;
    }
    how = deletion_confirm(ctl, name,
                           partitions_size(partitions, &items, &bytes) > 0
                               ? "with an unknown number of items"
                               : textf(ctl, "with %s", plural(ctl, items, "item", "items")));
    if (how != DONE) {
        return how;
    }
    ctl->act = textf(ctl, "%s was deleted", name);
    how = delete_send(ctl, name);
    if (how != DONE) {
        return how;
    }
    tell(ctl, "deleted %s", name);
    return DONE;
}

static const struct option_row DELETE_OPTIONS[] = {
    {OPTION_CONFIRM},
    {"force", NULL,
     "even if other tables then keep a part\nof an unfinished transaction, or a retry\nmay be "
     "applied again",
     OPTION_FLAG},
    {NULL, NULL, NULL, 0},
};

#define OPTION_ALONE "alone", NULL, "undo a restore for only some of its tables", OPTION_FLAG

static const struct option_row RENAME_OPTIONS[] = {
    {"keep-as", "NAME", "if NEW exists, it gets this name in the same step", OPTION_TEXT},
    {OPTION_ALONE},
    {NULL, NULL, NULL, 0},
};

static const struct option_row REVERT_OPTIONS[] = {{OPTION_ALONE}, {NULL, NULL, NULL, 0}};

const struct command TABLES_COMMANDS[] = {
    {"tables", "list", NULL, "list tables", NULL, "kvsctl tables\nkvsctl tables -o name", list_run,
     COMMAND_FIRST, NULL},
    {"tables", "show", "TABLE", "show a table and its settings", NULL, "kvsctl tables show notes",
     show_run, 0, NULL},
    {"tables", "create", "TABLE", "create a table (name: a-z, 0-9, -, _)", CREATE_OPTIONS,
     "kvsctl tables create notes\n"
     "kvsctl tables create notes --partitions 4 --index color:string:/color\n"
     "kvsctl tables create desk --index 'inbox:string,number:$.owner,$.created'\n"
     "kvsctl tables create users --index mail:string:/mail --unique mail\n"
     "kvsctl tables create stock --check '@.left >= 0' --keep-previous true\n"
     "kvsctl tables create carts --ttl 24h --replication-factor 3",
     create_run, 0, NULL},
    {"tables", "change", "TABLE", "change settings or indexes of a table", CHANGE_OPTIONS,
     "kvsctl tables change carts --ttl 48h\n"
     "kvsctl tables change carts --replication-factor 3\n"
     "kvsctl tables change carts --partitions 16\n"
     "kvsctl tables change notes --add-index legs:number:/legs --drop-index color\n"
     "kvsctl tables change users --add-index nick:string:/nick --unique nick\n"
     "kvsctl tables change stock --check \"is(@.left, 'integer') && @.left >= 0\"\n"
     "kvsctl tables change desk --add-index 'tags:string:$.tags[*]'",
     change_run, 0, NULL},
    {"tables", "rename", "TABLE NEW", "rename a table, or replace another", RENAME_OPTIONS,
     "kvsctl tables rename notes memos\n"
     "kvsctl tables rename notes-new notes --keep-as notes-old",
     rename_run, 0, NULL},
    {"tables", "revert", "TABLE..", "undo restore --replace, in one step", REVERT_OPTIONS,
     "kvsctl tables revert checking savings", revert_run, 0, NULL},
    {"tables", "delete", "TABLE", "delete a table and all its items", DELETE_OPTIONS,
     "kvsctl tables delete notes\nkvsctl tables delete notes --confirm notes", delete_run, 0, NULL},
    {.noun = NULL},
};
