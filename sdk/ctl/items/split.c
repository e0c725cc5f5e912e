/* SPDX-License-Identifier: MIT
 *
 * kvsctl tables change --partitions: splits a table, or cancels that. */
#include "cluster/cluster.h"
#include "items/items.h"

#define CHANNELS "channels" /* after the table_prefix of a transport, which only that knows */

void table_split_show(struct ctl *ctl, const json_t *table)
{
    const json_t *split = json_object_get(table, "split");

    if (split != NULL) {
        (void)printf(
            "\nIt is being split into %" PRIu64 " partitions: %.0f %% copied. To cancel:\n",
            u_of(split, "partitions"), json_number_value(json_object_get(split, "progress")) * 100);
        suggest(ctl, "kvsctl tables change %s --partitions %" PRIu64, s_of(table, "name"),
                u_of(table, "partitions"));
    }
}

/* Returns the body of the request, or NULL after printing why there is none. */
static json_t *body_of(struct ctl *ctl, const json_t *options)
{
    const char *on = option_text(ctl, "on");
    size_t known = 1u + (on != NULL) + (size_t)option_set(ctl, "dry-run");
    json_t *servers;

    if (!has(options, "partitions")) {
        (void)fail(ctl, MISUSED, "--on and --dry-run need --partitions");
        return NULL;
    }
    if (json_object_size(options) > known) {
        (void)fail(ctl, MISUSED,
                   "--partitions cannot be combined with other settings: change those first");
        return NULL;
    }
    servers = on == NULL ? NULL : json_array();
    for (struct kvs_slice rest = kvs_slice_str(on); rest.len > 0;) {
        struct kvs_slice name = kvs_list_next(&rest, ',');

        (void)json_array_append_new(servers, json_stringn(name.ptr, name.len));
    }
    return json_pack("{s:O, s:o*}", "partitions", json_object_get(options, "partitions"), "servers",
                     servers);
}

/* A table with one partition may have users that rely on that. */
static enum outcome check_users(struct ctl *ctl, const json_t *table)
{
    const char *name = s_of(table, "name"), *confirmed = option_text(ctl, "confirm");
    const char *suffix =
        name + strlen(name) - (strlen(name) < strlen(CHANNELS) ? 0 : strlen(CHANNELS));

    if (u_of(table, "partitions") == 1 && strcmp(suffix, CHANNELS) == 0 &&
        is_for_redis(ctl, name)) {
        return fail(ctl, REFUSED, "%s has the channels of Redis, which need one partition", name);
    }
    if (u_of(table, "partitions") > 1 || strcmp(s_of(table, "slots"), "on") == 0) {
        return DONE;
    }
    if (is_for_redis(ctl, name)) {
        (void)fail(ctl, REFUSED,
                   "%s is a database of Redis, which needs slots for several partitions. Count "
                   "the commands that slots would refuse, then turn them on:",
                   name);
        (void)advise(ctl, "kvsctl tables change %s --slots warn", name);
        return advise(ctl, "kvsctl tables change %s --slots on", name);
    }
    if (option_set(ctl, "dry-run") || (confirmed != NULL && strcmp(confirmed, name) == 0)) {
        return DONE;
    }
    (void)fail(ctl, MISUSED,
               "%s has one partition. With more, its procedures need a partition key, transactions "
               "can cost more, and only a restore undoes a split. To confirm:",
               name);
    return advise(ctl, "%s", again(ctl, textf(ctl, " --confirm %s", quoted(ctl, name))));
}

static enum outcome plan_show(struct ctl *ctl, const char *name, const json_t *plan)
{
    const json_t *servers = json_object_get(plan, "servers"), *o;
    struct table t;
    size_t i;

    if (put_response(ctl, servers, "name")) {
        return ctl->outcome;
    }
    if (json_array_size(servers) == 0) {
        (void)printf("%s already has that many partitions.\n", name);
        return DONE;
    }
    table_begin(&t, ctl, "SERVER|>NEW REPLICAS|>MEMORY|>DISK");
    json_array_foreach(servers, i, o)
    {
        TABLE_ROW(&t, ' ', s_of(o, "name"), number_text(ctl, u_of(o, "replicas")),
                  bytes_text(ctl, u_of(o, "bytes")),
                  has(o, "disk_bytes") ? bytes_text(ctl, u_of(o, "disk_bytes")) : "-");
    }
    (void)printf("A split would copy %s to these servers, and then delete its present replicas.\n",
                 name);
    table_print_below(&t);
    return DONE;
}

static enum outcome job_show(struct ctl *ctl, const json_t *before, const json_t *table,
                             uint64_t count)
{
    const char *name = s_of(before, "name");
    const char *has_count =
        textf(ctl, "%s has %s", name, plural(ctl, count, "partition", "partitions"));

    if (count != u_of(before, "partitions")) {
        ctl->act = textf(ctl, "%s was split", name);
        return job_follow(ctl, json_object_get(table, "job"), name, has_count);
    }
    if (!put_response(ctl, table, "name")) {
        tell(ctl, "%s%s", has(before, "split") ? "canceled the split: " : "", has_count);
    }
    return ctl->outcome;
}

/* Returns DONE if the split may begin, after printing the server's warnings. Nothing is changed if
 * the server would refuse it. */
static enum outcome prepare(struct ctl *ctl, const json_t *table, const char *dry_path,
                            json_t *body)
{
    const char *name = s_of(table, "name");
    enum outcome how = check_users(ctl, table);
    const json_t *plan;

    if (how != DONE || option_set(ctl, "dry-run")) {
        return how;
    }
    plan = ctl_send(ctl, "PATCH", dry_path, json_incref(body));
    if (plan == NULL) {
        return ctl->outcome;
    }
    table_warn(ctl, plan);
    return strcmp(s_of(table, "slots"), "on") == 0 && is_for_redis(ctl, name)
               ? collections_relocate(ctl, name, u_of(table, "partitions"))
               : DONE;
}

enum outcome table_split(struct ctl *ctl, json_t *take_options)
{
    const char *name = ctl->line.words[0], *path = path_of(ctl, "/v1/tables/%s", name);
    const char *dry_path = textf(ctl, "%s?dry_run=true", path);
    uint64_t count = u_of(take_options, "partitions");
    json_t *body = body_of(ctl, take_options);
    const json_t *before = body == NULL ? NULL : ctl_get(ctl, path), *reply;
    enum outcome how = before == NULL ? ctl->outcome : DONE;

    json_decref(take_options);
    if (before != NULL && count > u_of(before, "partitions") && !has(before, "split")) {
        how = prepare(ctl, before, dry_path, body);
    }
    if (how != DONE) {
        json_decref(body);
        return how;
    }
    if (option_set(ctl, "dry-run")) {
        reply = ctl_send(ctl, "PATCH", dry_path, body);
        table_warn(ctl, reply);
        return reply == NULL ? ctl->outcome : plan_show(ctl, name, reply);
    }
    reply = ctl_send(ctl, "PATCH", path, body);
    return reply == NULL ? ctl->outcome : job_show(ctl, before, reply, count);
}
