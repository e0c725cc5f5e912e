/* SPDX-License-Identifier: MIT
 *
 * kvsctl nodes: the storage servers. */
#include <unistd.h>

#include "cluster/cluster.h"

static const char *memory(struct ctl *ctl, const json_t *n)
{
    uint64_t limit = u_of(n, "memory_limit_bytes"), used = u_of(n, "memory_bytes");

    return !has(n, "memory_bytes") ? NULL
           : limit == 0            ? bytes_text(ctl, used)
                                   : textf(ctl, "%" PRIu64 " %%", (used * 100 / limit));
}

char node_cells(struct ctl *ctl, const json_t *map, const json_t *n, const char **cells)
{
    struct standing s = standing_of(map, s_of(n, "id"));
    const char *rack = s_of(n, "rack");
    char mark;

    cells[0] = s_of(n, "id");
    cells[1] = *rack == '\0' ? NULL : rack;
    cells[2] = node_state(ctl, n, &s, &mark);
    cells[3] = number_text(ctl, s.leads);
    cells[4] = number_text(ctl, s.holds);
    cells[5] = memory(ctl, n);
    cells[6] = has(n, "reads_per_second")
                   ? rounded_text(ctl, d_of(n, "reads_per_second") + d_of(n, "writes_per_second"))
                   : NULL;
    cells[7] = has(n, "lag") ? number_text(ctl, u_of(n, "lag")) : NULL;
    return mark;
}

static size_t racks(const json_t *nodes)
{
    size_t count = 0, i;
    const json_t *n;

    json_array_foreach(nodes, i, n)
    {
        const char *rack = s_of(n, "rack");

        count += *rack != '\0' && find_in(nodes, "rack", rack) == n; /* once per rack */
    }
    return count;
}

static enum outcome list_run(struct ctl *ctl)
{
    const json_t *nodes = json_object_get(ctl_get(ctl, "/v1/nodes"), "nodes"), *map, *n;
    const char *cells[COLUMNS_MAX];
    size_t count = json_array_size(nodes), look = 0, places = racks(nodes), i;
    struct table t;

    if (put_response(ctl, nodes, "id")) {
        return ctl->outcome;
    }
    map = ctl_get(ctl, "/v1/metadata");
    if (map == NULL) {
        return ctl->outcome;
    }
    table_begin(&t, ctl, "SERVER|ZONE|STATE|>LEADS|>HOLDS|>MEMORY|>OPS/S|>BEHIND|VERSION");
    json_array_foreach(nodes, i, n)
    {
        char mark = node_cells(ctl, map, n, cells);

        cells[8] = has(n, "version") ? s_of(n, "version") : NULL;
        look += mark != ' ';
        table_row(&t, mark, cells);
    }
    (void)printf("%s: %s%s%s.\n", cluster_name(ctl),
                 plural(ctl, count, "storage server", "storage servers"),
                 places < 2 ? "" : textf(ctl, " in %zu zones", places),
                 look == 0   ? ""
                 : look == 1 ? ", one has problems"
                             : textf(ctl, ", %zu have problems", look));
    table_print_below(&t);
    return DONE;
}

/* ---- show ------------------------------------------------------------------------------------ */

static void put_fact(struct ctl *ctl, const char *name, const char *value)
{
    if (value != NULL && *value != '\0') {
        (void)printf("  %-9s  %s\n", name, shown(ctl, value));
    }
}

/* Prints the tables that have replicas on the server. */
static void put_tables(struct ctl *ctl, const json_t *map, const char *node)
{
    const json_t *tables = json_object_get(map, "tables"), *o, *p, *r;
    json_t **partitions = partitions_get(ctl, tables);
    size_t i, k, m;
    struct table t;

    if (partitions == NULL) {
        return;
    }
    table_begin(&t, ctl, "TABLE|>LEADS|>HOLDS|>ITEMS|>MEMORY");
    json_array_foreach(tables, i, o)
    {
        uint64_t leads = 0, holds = 0, items = 0, bytes = 0;

        json_array_foreach(json_object_get(partitions[i], "partitions"), k, p)
        {
            json_array_foreach(json_object_get(p, "replica_status"), m, r)
            {
                if (strcmp(s_of(r, "node"), node) == 0) {
                    holds++;
                    leads += strcmp(s_of(p, "leader"), node) == 0;
                    items += u_of(r, "items");
                    bytes += u_of(r, "memory_bytes");
                }
            }
        }
        if (holds > 0) {
            TABLE_ROW(&t, ' ', s_of(o, "name"), number_text(ctl, leads), number_text(ctl, holds),
                      number_text(ctl, items), bytes_text(ctl, bytes));
        }
    }
    table_print_below(&t);
}

static enum outcome show_run(struct ctl *ctl)
{
    const char *id = ctl->line.words[0], *cells[COLUMNS_MAX];
    const json_t *node = ctl_get(ctl, path_of(ctl, "/v1/nodes/%s", id)), *map;
    uint64_t limit = u_of(node, "memory_limit_bytes");

    if (put_response(ctl, node, "id")) {
        return ctl->outcome;
    }
    map = ctl_get(ctl, "/v1/metadata");
    if (map == NULL) {
        return ctl->outcome;
    }
    (void)node_cells(ctl, map, node, cells);
    (void)printf("%s of %s is %s. It leads %s and holds %s.\n\n", id, cluster_name(ctl), cells[2],
                 plural(ctl, standing_of(map, id).leads, "partition", "partitions"), cells[4]);
    put_fact(ctl, "endpoints", list_text(ctl, json_object_get(node, "endpoints"), NULL, " "));
    put_fact(ctl, "zone", cells[1]);
    put_fact(ctl, "version", s_of(node, "version"));
    put_fact(ctl, "since", time_text(ctl, u_of(node, "registered_at")));
    put_fact(ctl, "memory",
             cells[5] == NULL || limit == 0
                 ? cells[5]
                 : textf(ctl, "%s of %s, %s", bytes_text(ctl, u_of(node, "memory_bytes")),
                         bytes_text(ctl, limit), cells[5]));
    put_fact(ctl, "ops/s", cells[6]);
    put_fact(ctl, "behind", cells[7]);
    put_fact(ctl, "disk sync",
             d_of(node, "sync_ms") > 0 ? textf(ctl, "%.1f ms", d_of(node, "sync_ms")) : NULL);
    put_tables(ctl, map, id);
    return DONE;
}

/* ---- drain, undrain, remove ------------------------------------------------------------------ */

#define QUORUM_MS   2000u
#define CONFLICT_US 30000000u
#define PAUSE_US    200000u

/* Like ctl_send, but outwaits a passing conflict, such as a move of an automatic balance. */
static const json_t *send_patiently(struct ctl *ctl, const char *verb, const char *path)
{
    uint64_t end = mono_us() + (option_set(ctl, "no-wait") ? 0 : CONFLICT_US);

    for (;;) {
        struct kvs_result *r = ctl_run(ctl, &(struct kvs_ask){.verb = verb, .path = path});
        json_t *body = json_loadb(r->body.ptr, r->body.len, 0, NULL);
        int waits =
            r->status == 409 && json_is_true(json_object_get(body, "retryable")) && mono_us() < end;
        const json_t *answer;

        live(ctl, waits ? "waiting for another job" : "");
        answer = waits ? NULL : ctl_document(ctl, r);
        json_decref(body);
        kvs_result_free(r);
        if (!waits) {
            return answer;
        }
        (void)usleep(PAUSE_US);
    }
}

static enum outcome act(struct ctl *ctl, const char *verb, const char *fmt, const char *done)
{
    const char *id = ctl->line.words[0];
    const json_t *job;

    ctl->act = textf(ctl, "%s was %s", id, done);
    job = send_patiently(ctl, verb, path_of(ctl, fmt, id));
    return job == NULL ? ctl->outcome : job_follow(ctl, job, id, textf(ctl, "%s %s", done, id));
}

/* Drains a server, and prints how many partitions it still leads because they have no other
 * replica. The user must know this before stopping the server. */
static enum outcome drain_run(struct ctl *ctl)
{
    enum outcome how = act(ctl, "POST", "/v1/nodes/%s/drain", "drained");
    uint64_t leads;

    if (how == DONE && for_people(ctl) && !option_set(ctl, "no-wait")) {
        leads = u_of(ctl_get(ctl, path_of(ctl, "/v1/nodes/%s", ctl->line.words[0])), "leads");
        if (leads > 0) {
            tell(ctl, "It still leads %s that no other server can take over.",
                 plural(ctl, leads, "partition", "partitions"));
        }
    }
    return how;
}

static enum outcome remove_run(struct ctl *ctl)
{
    const char *id = ctl->line.words[0];
    enum outcome how =
        act(ctl, "DELETE", option_set(ctl, "force") ? "/v1/nodes/%s?force=true" : "/v1/nodes/%s",
            "removed");

    /* A script must hear of this, too: if it stops the server now, the quorum loses a member. */
    if (how != DONE ||
        find_in(json_object_get(ctl_peek(ctl, NULL, "/v1/quorum", QUORUM_MS), "members"), "id",
                id) == NULL) {
        return how;
    }
    if (for_people(ctl) && !ctl->quiet && !option_set(ctl, "no-wait")) {
        tell(ctl, "It is still a metadata server. Before you stop it, end that, too:");
        suggest(ctl, "kvsctl quorum remove %s", quoted(ctl, id));
    } else {
        ctl_warn(ctl, textf(ctl,
                            "%s is still a metadata server. Once its replicas have moved, and "
                            "before you stop it, run: kvsctl quorum remove %s",
                            id, quoted(ctl, id)));
    }
    return how;
}

static enum outcome undrain_run(struct ctl *ctl)
{
    const char *id = ctl->line.words[0];
    const json_t *node = ctl_send(ctl, "POST", path_of(ctl, "/v1/nodes/%s/undrain", id), NULL);

    if (!put_response(ctl, node, "id")) {
        tell(ctl, "undrained %s: it can lead again", id);
    }
    return ctl->outcome;
}

/* ---- balance --------------------------------------------------------------------------------- */

static const char *change_text(struct ctl *ctl, uint64_t before, uint64_t after)
{
    return before == after ? number_text(ctl, before)
                           : textf(ctl, "%" PRIu64 " -> %" PRIu64, before, after);
}

static const char *memory_change(struct ctl *ctl, const json_t *n)
{
    const char *before = bytes_text(ctl, u_of(n, "memory_bytes"));
    const char *after = bytes_text(ctl, u_of(n, "memory_bytes_after"));

    return !has(n, "memory_bytes")      ? ""
           : strcmp(before, after) == 0 ? before
                                        : textf(ctl, "%s -> %s", before, after);
}

static enum outcome balance_show(struct ctl *ctl)
{
    const json_t *plan = ctl_send(ctl, "POST", "/v1/cluster/balance?dry_run=true", NULL), *n;
    struct table t;
    size_t i;

    if (put_response(ctl, plan, "copies")) {
        return ctl->outcome;
    }
    (void)printf("Balancing would change %s and copy %s.\n",
                 plural(ctl, u_of(plan, "partitions"), "partition", "partitions"),
                 plural(ctl, u_of(plan, "copies"), "replica", "replicas"));
    table_begin(&t, ctl, "SERVER|>LEADS|>HOLDS|>MEMORY");
    json_array_foreach(json_object_get(plan, "nodes"), i, n)
    {
        TABLE_ROW(
            &t, ' ', s_of(n, "id"), change_text(ctl, u_of(n, "leads"), u_of(n, "leads_after")),
            change_text(ctl, u_of(n, "holds"), u_of(n, "holds_after")), memory_change(ctl, n));
    }
    table_print_below(&t);
    return DONE;
}

/* A balance evens out only the servers that are active when it ends. */
static void tell_left_out(struct ctl *ctl)
{
    const json_t *nodes = json_object_get(ctl_get(ctl, "/v1/nodes"), "nodes"), *n;
    size_t i;

    json_array_foreach(nodes, i, n)
    {
        if (strcmp(s_of(n, "state"), "active") != 0 && strcmp(s_of(n, "state"), "removed") != 0) {
            tell(ctl, "%s was left out because it is not active. Balance again when it is.",
                 s_of(n, "id"));
        }
    }
}

static enum outcome balance_run(struct ctl *ctl)
{
    const json_t *job;
    enum outcome how;

    if (option_set(ctl, "dry-run")) {
        return balance_show(ctl);
    }
    ctl->act = "the servers were balanced";
    job = ctl_send(ctl, "POST", "/v1/cluster/balance", NULL);
    how = job == NULL ? ctl->outcome : job_follow(ctl, job, "cluster", "the servers are balanced");
    if (how == DONE && for_people(ctl) && !option_set(ctl, "no-wait")) {
        tell_left_out(ctl);
    }
    return how;
}

static const struct option_row BALANCE_OPTIONS[] = {
    {"dry-run", NULL, "show what would change", OPTION_FLAG},
    {"no-wait", NULL, "return immediately; the job continues", OPTION_FLAG},
    {NULL, NULL, NULL, 0},
};

static const struct option_row JOB_OPTIONS[] = {
    {"no-wait", NULL, "return immediately; the job continues", OPTION_FLAG},
    {NULL, NULL, NULL, 0},
};

static const struct option_row REMOVE_OPTIONS[] = {
    {"force", NULL, "go on even if other servers exceed their memory_limit", OPTION_FLAG},
    {"no-wait", NULL, "return immediately; the job continues", OPTION_FLAG},
    {NULL, NULL, NULL, 0},
};

static const struct option_row STOP_OPTIONS[] = {
    {"wait", NULL,
     "wait for a yes, or until --timeout; then they count as\nstopping for a minute, or until they "
     "have restarted",
     OPTION_FLAG},
    {NULL, NULL, NULL, 0},
};

const struct command NODES_COMMANDS[] = {
    {"nodes", "list", NULL, "list storage servers", NULL,
     "kvsctl nodes\nwatch kvsctl nodes -o table", list_run, COMMAND_FIRST, NULL},
    {"nodes", "show", "SERVER", "show a server and the tables on it", NULL,
     "kvsctl nodes show storage-2", show_run, 0, NULL},
    {"nodes", "can-stop", "SERVER..", "check whether servers can stop; exit 8 if not", STOP_OPTIONS,
     "kvsctl nodes can-stop storage-2 metadata-2\nkvsctl nodes can-stop storage-2 --wait && "
     "systemctl restart kvs@storage",
     can_stop_run, 0, NULL},
    {"nodes", "drain", "SERVER", "move leadership to other servers", JOB_OPTIONS,
     "kvsctl nodes drain storage-6", drain_run, 0, NULL},
    {"nodes", "undrain", "SERVER", "let a drained server lead again", NULL,
     "kvsctl nodes undrain storage-6", undrain_run, 0, NULL},
    {"nodes", "remove", "SERVER", "move its replicas away, then remove it", REMOVE_OPTIONS,
     "kvsctl nodes remove storage-6", remove_run, 0, NULL},
    {"nodes", "balance", NULL, "even out replicas and leaders, as after adding a server",
     BALANCE_OPTIONS, "kvsctl nodes balance --dry-run\nkvsctl nodes balance", balance_run, 0, NULL},
    {.noun = NULL},
};
