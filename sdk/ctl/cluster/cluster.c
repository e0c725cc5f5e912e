/* SPDX-License-Identifier: MIT
 *
 * kvsctl cluster status: prints whether the cluster is healthy. */
#include "cluster/cluster.h"

#define SHOWN_MAX 20u

/* Whether the metadata servers hold items, too, as in a cluster that has grown from one server. */
static int has_grown(struct ctl *ctl)
{
    const json_t *plugins = json_object_get(ctl_peek(ctl, NULL, "/v1/plugins", 1000), "plugins");

    return find_in(plugins, "name", "storage") != NULL &&
           find_in(plugins, "name", "metadata") != NULL;
}

/* Reports that there is no metadata leader: what still works, and which servers to start. */
static enum outcome leaderless(struct ctl *ctl, const json_t *quorum)
{
    const char *awake = "", *gone = "";
    uint64_t voters, online;
    size_t i;
    const json_t *m;

    quorum_count(quorum, &voters, &online);
    if (voters == 0) {
        return fail(ctl, TROUBLE, "%s has not joined a cluster: its log and /readyz say why",
                    s_of(quorum, "id"));
    }
    if (!for_people(ctl)) {
        return fail(ctl, TROUBLE, "the metadata servers have no leader");
    }
    json_array_foreach(json_object_get(quorum, "members"), i, m)
    {
        const char **list = json_is_true(json_object_get(m, "online")) ? &awake : &gone;

        if (strcmp(s_of(m, "role"), "voter") != 0) {
            continue;
        }
        *list = textf(ctl, "%s%s%s", *list,
                      **list == '\0'  ? ""
                      : list == &gone ? " or "
                                      : " and ",
                      s_of(m, "id"));
    }
    (void)printf("%s %s: the metadata servers have no leader.\n", painted(ctl, 'X'),
                 ctl->context == NULL ? "the cluster" : ctl->context);
    (void)printf("  No failover is possible: a partition works only while all its replicas do.\n");
    if (online <= voters / 2) {
        (void)printf("  %s of %s must respond, but %s%s %s. On %s:\n",
                     number_text(ctl, voters / 2 + 1), number_text(ctl, voters),
                     online == 0 ? "none" : "only ", awake, online <= 1 ? "does" : "do", gone);
        suggest(ctl, "%s", start_command(ctl, has_grown(ctl) ? "join" : "metadata"));
    } else {
        (void)printf(
            "  %s of %s respond. If they elect none within seconds, check their links and disks.\n",
            number_text(ctl, online), number_text(ctl, voters));
    }
    return TROUBLE;
}

/* Returns the number of servers. A server with both metadata and items is counted once. */
static uint64_t servers_of(const json_t *map, const json_t *quorum)
{
    const json_t *nodes = json_object_get(map, "nodes"), *m;
    uint64_t count = json_array_size(nodes);
    size_t i;

    json_array_foreach(json_object_get(quorum, "members"), i, m)
    {
        count += find_in(nodes, "id", s_of(m, "id")) == NULL;
    }
    return count;
}

static void say_empty(struct ctl *ctl)
{
    const json_t *all = ctl_peek(ctl, NULL, "/v1/cluster/archives", ctl->timeout_ms);
    const char *archive = s_of(json_array_get(json_object_get(all, "archives"), 0), "to");

    (void)printf("%s is healthy and empty. Create a table:\n", cluster_name(ctl));
    suggest(ctl, "kvsctl tables create notes");
    if (*archive != '\0') {
        (void)printf("If it replaces a lost cluster, restore that instead:\n");
        suggest(ctl, "kvsctl restore %s --settings --tokens", quoted(ctl, shown(ctl, archive)));
        (void)printf("For a bucket or a key, see 'Losing a region' in the manual.\n");
    }
}

static void say_well(struct ctl *ctl, const json_t *cluster, const json_t *map,
                     const json_t *quorum)
{
    const char *name = cluster_name(ctl);
    uint64_t partitions = u_of(json_object_get(cluster, "partitions"), "total"), copies = 0;
    uint64_t servers = servers_of(map, quorum);
    int same = 1;
    size_t i;
    const json_t *p;

    if (u_of(json_object_get(cluster, "tables"), "total") == 0) {
        say_empty(ctl);
        return;
    }
    json_array_foreach(json_object_get(map, "partitions"), i, p)
    {
        uint64_t n = json_array_size(json_object_get(p, "isr"));

        same &= i == 0 || n == copies;
        copies = n;
    }
    if (servers == 1) {
        (void)printf("%s is healthy: %s on its only server.\n", name,
                     plural(ctl, partitions, "partition", "partitions"));
        return;
    }
    (void)printf("%s is healthy: %s, %s. All %" PRIu64 " servers respond.\n", name,
                 plural(ctl, partitions, "partition", "partitions"),
                 same ? textf(ctl, "each in sync on %s", plural(ctl, copies, "server", "servers"))
                      : "all replicas in sync",
                 servers);
}

/* Prints how long the recovery takes. Advice that refers to this time, such as "Until then do not
 * stop storage-2.", follows on the same line. */
static void say_mends(struct ctl *ctl, uint64_t mends_in_ms, struct trouble *worst)
{
    uint64_t minutes = (mends_in_ms + 30000) / 60000;

    (void)printf("  It recovers by itself in about %s.",
                 mends_in_ms < 90000 ? span_text(ctl, (mends_in_ms + 999) / 1000 * 1000)
                                     : plural(ctl, minutes, "minute", "minutes"));
    if (strncmp(worst->advice, "Until then", 10) == 0) {
        (void)printf(" %s", worst->advice);
        worst->advice = "";
    }
    (void)printf("\n");
}

static void say_trouble(struct ctl *ctl, const json_t *cluster, const struct troubles *t)
{
    struct trouble *worst = &t->list[0];
    const char *headline = troubles_headline(ctl, cluster, t);
    uint64_t since = 0, mends = 0, now = now_ms();

    for (size_t i = 0; i < t->count && t->list[i].mark == worst->mark; i++) {
        const struct trouble *one = &t->list[i];

        since = since == 0 || (one->since_at != 0 && one->since_at < since) ? one->since_at : since;
        mends = one->mends_in_ms > mends ? one->mends_in_ms : mends;
    }
    (void)printf("%s %s: %s", painted(ctl, worst->mark), cluster_name(ctl), shown(ctl, headline));
    if (since != 0) {
        (void)printf(" since %s (%s)", time_text(ctl, since),
                     span_text(ctl, now > since ? (now - since) / 1000 * 1000 : 0));
    }
    (void)printf(".\n");
    if (mends != 0) {
        say_mends(ctl, mends, worst);
    }
    if (t->count == 1 && strcmp(headline, textf(ctl, "%s %s", worst->subject, worst->text)) == 0) {
        return; /* the headline has said everything */
    }
    (void)printf("\n");
    troubles_print(ctl, t, option_set(ctl, "all") ? SIZE_MAX : SHOWN_MAX);
}

static void say_jobs(struct ctl *ctl, const json_t *cluster)
{
    if (u_of(cluster, "jobs_running") > 0) {
        (void)printf("%s:\n", plural(ctl, u_of(cluster, "jobs_running"), "job is running",
                                     "jobs are running"));
        suggest(ctl, "kvsctl jobs list");
    }
}

/* Prints a sentence about the zones whose member can_be_lost has this value, if there are any. */
static void say_zones_with(struct ctl *ctl, const json_t *zones, const json_t *value,
                           const char *before)
{
    const char *names = "", *last = NULL;
    const json_t *zone;
    size_t i;

    json_array_foreach(zones, i, zone)
    {
        if (!json_equal(json_object_get(zone, "can_be_lost"), value)) {
            continue;
        }
        if (last != NULL) {
            names = textf(ctl, "%s%s%s", names, *names == '\0' ? "" : ", ", last);
        }
        last = s_of(zone, "name");
    }
    if (last != NULL) {
        tell(ctl, "%s zone %s%s%s.", before, names, *names == '\0' ? "" : " or ", last);
    }
}

static void say_zones(struct ctl *ctl, const json_t *cluster)
{
    const json_t *zones = json_object_get(cluster, "zones");

    say_zones_with(ctl, zones, json_true(), "The cluster would keep serving without");
    say_zones_with(ctl, zones, json_false(), "The cluster would not keep serving without");
    say_zones_with(ctl, zones, json_null(),
                   "It is not known whether the cluster would keep serving without");
}

static void say_next(struct ctl *ctl, const json_t *s)
{
    (void)putchar('\n');
    tell(ctl, "Next: %s: %s", s_of(s, "text"), has(s, "command") ? "run" : s_of(s, "advice"));
    if (has(s, "command")) {
        suggest(ctl, "%s", s_of(s, "command"));
    }
}

/* Returns a new list with the risks of all zones. Those with the same next step become one. */
static json_t *zone_risks(const json_t *cluster)
{
    json_t *all = json_array(), *risk;
    const json_t *zone;
    size_t i, k;

    json_array_foreach(json_object_get(cluster, "zones"), i, zone)
    {
        json_array_foreach(json_object_get(zone, "risks"), k, risk)
        {
            const char *step = has(risk, "command") ? "command" : "advice";
            json_t *same = find_in(all, step, s_of(risk, step));

            if (same == NULL) {
                (void)json_array_append_new(all, json_copy(risk));
            } else {
                (void)json_object_set_new(
                    same, "text", json_sprintf("%s; %s", s_of(same, "text"), s_of(risk, "text")));
            }
        }
    }
    return all;
}

/* The risks of the zones replace the suggestions with the same codes, which say less. */
static void say_suggestions(struct ctl *ctl, const json_t *cluster)
{
    json_t *risks = zone_risks(cluster);
    const json_t *s;
    size_t i;

    json_array_foreach(risks, i, s)
    {
        say_next(ctl, s);
    }
    json_array_foreach(json_object_get(cluster, "suggestions"), i, s)
    {
        if (find_in(risks, "code", s_of(s, "code")) == NULL) {
            say_next(ctl, s);
        }
    }
    json_decref(risks);
}

static enum outcome status_run(struct ctl *ctl)
{
    const char *server;
    const json_t *quorum = quorum_look(ctl, &server), *cluster, *map;
    struct troubles t;
    int well;

    if (quorum == NULL) {
        return ctl->outcome;
    }
    if (!has(quorum, "leader")) {
        return leaderless(ctl, quorum);
    }
    cluster = ctl_send_at(ctl, server, "GET", "/v1/cluster", NULL);
    map = cluster == NULL ? NULL : ctl_send_at(ctl, server, "GET", "/v1/metadata", NULL);
    if (map == NULL) {
        return ctl->outcome;
    }
    t = troubles_find(ctl, cluster);
    well = strcmp(s_of(cluster, "status"), "healthy") == 0 && t.count == 0;
    if (!for_people(ctl)) {
        put_one(ctl, cluster, "status");
    } else if (well) {
        say_well(ctl, cluster, map, quorum);
        say_zones(ctl, cluster);
        say_jobs(ctl, cluster);
        say_suggestions(ctl, cluster);
    } else if (t.count == 0) {
        (void)printf("%s %s: %s.\n", painted(ctl, '!'), cluster_name(ctl),
                     troubles_headline(ctl, cluster, &t));
    } else {
        say_trouble(ctl, cluster, &t);
    }
    if (for_people(ctl) && strcmp(s_of(cluster, "status"), "degraded") == 0 &&
        has(cluster, "zones")) {
        (void)putchar('\n');
        say_zones(ctl, cluster);
    }
    return well ? DONE : TROUBLE;
}

static enum outcome recover_run(struct ctl *ctl)
{
    if (!option_set(ctl, "accept-data-loss")) {
        (void)fail(
            ctl, MISUSED,
            "continuing with older metadata permanently deletes the tables that were created "
            "since, and the replicas that were moved since. To confirm:");
        return advise(ctl, "%s", again(ctl, " --accept-data-loss"));
    }
    ctl->act = "the older metadata was accepted";
    if (ctl_send(ctl, "POST", "/v1/cluster/recover", json_pack("{s:b}", "accept_data_loss", 1)) ==
        NULL) {
        return ctl->outcome;
    }
    tell(ctl, "the cluster continues with this metadata: check its tables, settings and tokens");
    return DONE;
}

static void tell_each(struct ctl *ctl, const json_t *ids, const char *text)
{
    json_t *id;
    size_t i;

    json_array_foreach(ids, i, id)
    {
        tell(ctl, "%s %s", json_string_value(id), text);
    }
}

static enum outcome rebuild_decline(struct ctl *ctl)
{
    if (option_set(ctl, "accept-data-loss")) {
        return fail(ctl, MISUSED, "--decline deletes nothing: leave out --accept-data-loss");
    }
    ctl->act = "the rebuild was declined";
    if (ctl_send(ctl, "POST", "/v1/cluster/rebuild", json_pack("{s:b}", "decline", 1)) == NULL) {
        return ctl->outcome;
    }
    tell(ctl, "this cluster continues as a new one. The waiting servers keep their data, and can "
              "join once you have moved it away");
    return DONE;
}

static enum outcome rebuild_run(struct ctl *ctl)
{
    json_t *result;

    if (option_set(ctl, "decline")) {
        return rebuild_decline(ctl);
    }
    ctl->act = "the metadata was rebuilt";
    result = ctl_send(ctl, "POST", "/v1/cluster/rebuild",
                      json_pack("{s:b}", "accept_data_loss", option_set(ctl, "accept-data-loss")));
    if (put_response(ctl, result, "map_version")) {
        return ctl->outcome;
    }
    tell(ctl, "rebuilt the metadata of %s, and the settings of the cluster",
         plural(ctl, (uint64_t)json_integer_value(json_object_get(result, "tables")), "table",
                "tables"));
    tell_each(ctl, json_object_get(result, "absent"),
              "was absent: see kvsctl cluster status for partitions that only it can lead");
    tell_each(ctl, json_object_get(result, "set_aside"),
              "was created after the loss: its servers move it to their folders set-aside-*");
    tell_each(ctl, json_object_get(result, "restart"),
              "has started with an empty disk: restart it");
    tell(ctl, "set again: API tokens (kvsctl restore ARCHIVE --no-tables --tokens, or kvsctl "
              "tokens create), drains, and moves that were running");
    return DONE;
}

static const struct option_row REBUILD_OPTIONS[] = {
    {"accept-data-loss", NULL, "do without absent servers; set newer tables aside", OPTION_FLAG},
    {"decline", NULL, "begin as a new cluster, without the former data", OPTION_FLAG},
    {NULL, NULL, NULL, 0},
};

static const struct option_row RECOVER_OPTIONS[] = {
    {"accept-data-loss", NULL, "confirm that later tables and moved replicas are lost",
     OPTION_FLAG},
    {NULL, NULL, NULL, 0},
};

const struct command CLUSTER_COMMANDS[] = {
    {"cluster", "status", NULL, "show whether the cluster is healthy, and what to do if not", NULL,
     "kvsctl cluster status\n"
     "kvsctl cluster status > /dev/null || echo trouble",
     status_run, COMMAND_FIRST, NULL},
    {"cluster", "recover", NULL, "continue with metadata that was set back", RECOVER_OPTIONS,
     "kvsctl cluster recover --accept-data-loss", recover_run, 0, NULL},
    {"cluster", "rebuild", NULL, "rebuild lost metadata from the storage servers", REBUILD_OPTIONS,
     "kvsctl cluster rebuild\n"
     "kvsctl cluster rebuild --decline",
     rebuild_run, 0, NULL},
    {.noun = NULL},
};
