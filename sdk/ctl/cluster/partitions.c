/* SPDX-License-Identifier: MIT
 *
 * kvsctl partitions: the location of the data. */
#include <time.h>

#include "cluster/cluster.h"

#define COLUMNS "PARTITION|SERVER|ROLE|>END OFFSET|>BEHIND"

json_t *tables_named(struct ctl *ctl, size_t first)
{
    json_t *list = json_array(), *table;

    (void)json_array_append_new(ctl->documents, list);
    if (ctl->line.word_count <= first) {
        return json_object_get(ctl_get(ctl, "/v1/tables"), "tables");
    }
    for (size_t i = first; i < ctl->line.word_count; i++) {
        table = ctl_get(ctl, path_of(ctl, "/v1/tables/%s", ctl->line.words[i]));
        if (table == NULL) {
            return NULL;
        }
        (void)json_array_append(list, table);
    }
    return list;
}

json_t **partitions_get(struct ctl *ctl, const json_t *tables)
{
    size_t n = json_array_size(tables);
    const char **paths = kvs_arena_alloc(&ctl->arena, (n + 1) * sizeof *paths);
    json_t **partitions = kvs_arena_alloc(&ctl->arena, (n + 1) * sizeof *partitions);

    for (size_t i = 0; i < n; i++) {
        paths[i] =
            path_of(ctl, "/v1/tables/%s/partitions", s_of(json_array_get(tables, i), "name"));
    }
    return ctl_get_all(ctl, paths, n, partitions) ? partitions : NULL;
}

uint64_t partitions_size(const json_t *partitions, uint64_t *ret_items, uint64_t *ret_bytes)
{
    size_t i, k;
    const json_t *p, *r;
    uint64_t unknown = json_array_size(json_object_get(partitions, "partitions"));

    *ret_items = *ret_bytes = 0;
    json_array_foreach(json_object_get(partitions, "partitions"), i, p)
    {
        json_array_foreach(json_object_get(p, "replica_status"), k, r)
        {
            if (strcmp(s_of(r, "node"), s_of(p, "leader")) == 0 && has(r, "items")) {
                unknown--;
                *ret_items += u_of(r, "items");
                *ret_bytes += u_of(r, "items") > 0 ? u_of(r, "memory_bytes") : 0;
            }
        }
    }
    return unknown;
}

const json_t *partitions_await(struct ctl *ctl, const char *table)
{
    uint64_t begin_us = mono_us(), items, bytes;

    for (;;) {
        const json_t *partitions = ctl_get(ctl, path_of(ctl, "/v1/tables/%s/partitions", table));

        if (partitions == NULL || partitions_size(partitions, &items, &bytes) == 0 || interrupted ||
            (mono_us() - begin_us) / 1000 >= ctl->timeout_ms) {
            live(ctl, "");
            return partitions;
        }
        live(ctl, textf(ctl, "waiting for the leaders of %s", table));
        (void)nanosleep(&(struct timespec){.tv_nsec = 200000000}, NULL);
    }
}

/* Returns 'X' if the partition refuses requests, '!' if a replica is behind, or ' '. */
static char mark_of(const json_t *p, uint64_t need)
{
    uint64_t in = json_array_size(json_object_get(p, "isr"));

    return !has(p, "leader") || in < need                         ? 'X'
           : in < json_array_size(json_object_get(p, "replicas")) ? '!'
                                                                  : ' ';
}

static const json_t *status_of(const json_t *p, const char *node)
{
    return find_in(json_object_get(p, "replica_status"), "node", node);
}

/* The order in which replicas are listed: the leader, then replicas in sync, then the others. */
static int rank_of(const json_t *p, const char *node)
{
    return strcmp(s_of(p, "leader"), node) == 0        ? 0
           : list_has(json_object_get(p, "isr"), node) ? 1
                                                       : 2;
}

static void add_partition(struct ctl *ctl, struct table *t, const char *name, const json_t *p,
                          char mark)
{
    static const char *const ROLES[] = {"leader", "in sync", "catching up"};
    const json_t *replicas = json_object_get(p, "replicas"), *v;
    int first = 1;
    size_t i;

    for (int rank = 0; rank < 3; rank++) {
        json_array_foreach(replicas, i, v)
        {
            const char *node = json_string_value(v);
            const json_t *r = status_of(p, node);
            const char *state = s_of(r, "state");

            if (rank_of(p, node) != rank) {
                continue;
            }
            TABLE_ROW(t, first ? mark : ' ', first ? name : "", node,
                      list_has(json_object_get(p, "diverged"), node) ? "diverged"
                      : rank == 2 && *state != '\0' && strcmp(state, "online") != 0
                          ? "not responding"
                          : ROLES[rank],
                      has(r, "leo") ? number_text(ctl, u_of(r, "leo")) : "",
                      rank == 0 || !has(r, "lag") ? "" : number_text(ctl, u_of(r, "lag")));
            first = 0;
        }
    }
}

/* ---- list ------------------------------------------------------------------------------------ */

struct tally {
    uint64_t total, refuse, behind;
};

/* Adds the partitions that have problems or, with --all, every partition. */
static void add_table(struct ctl *ctl, struct table *t, const json_t *table,
                      const json_t *partitions, struct tally *sum)
{
    const json_t *p;
    size_t i;

    /* Partitions that refuse requests come first. */
    for (const char *marks = "X! "; *marks != '\0'; marks++) {
        json_array_foreach(json_object_get(partitions, "partitions"), i, p)
        {
            char mark = mark_of(p, u_of(table, "min_in_sync_replicas"));

            if (mark != *marks) {
                continue;
            }
            sum->total++;
            sum->refuse += mark == 'X';
            sum->behind += mark == '!';
            if (mark != ' ' || option_set(ctl, "all")) {
                add_partition(ctl, t, textf(ctl, "%s/%" PRIu64, s_of(table, "name"), u_of(p, "id")),
                              p, mark);
            }
        }
    }
}

static void put_sentence(struct ctl *ctl, const struct tally *sum, const char *table)
{
    uint64_t well = sum->total - sum->refuse - sum->behind;

    (void)printf("%s: %s%s%s", cluster_name(ctl),
                 plural(ctl, sum->total, "partition", "partitions"), table == NULL ? "" : " of ",
                 table == NULL ? "" : table);
    if (well == sum->total) {
        (void)printf(", all healthy%s.\n", option_set(ctl, "all") ? "" : " (--all shows them)");
        return;
    }
    (void)printf(".");
    if (sum->refuse > 0) {
        (void)printf(" %s %s writes%s", number_text(ctl, sum->refuse),
                     sum->refuse == 1 ? "refuses" : "refuse", sum->behind > 0 ? "," : "");
    }
    if (sum->behind > 0) {
        (void)printf(" %s %s a replica behind", number_text(ctl, sum->behind),
                     sum->behind == 1 ? "has" : "have");
    }
    (void)printf(".\n");
}

static void put_partition(struct ctl *ctl, const char *table, json_t *p)
{
    if (ctl->output == OUTPUT_NAME) {
        (void)printf("%s/%" PRIu64 "\n", table, u_of(p, "id"));
    } else {
        (void)json_object_set_new(p, "table", json_string(table));
        put_json(ctl, p);
    }
}

static enum outcome list_run(struct ctl *ctl)
{
    const json_t *tables = tables_named(ctl, 0), *table;
    json_t **partitions = tables == NULL ? NULL : partitions_get(ctl, tables), *p;
    struct tally sum = {0, 0, 0};
    struct table t;
    size_t i, k, well;

    if (partitions == NULL) {
        return ctl->outcome;
    }
    table_begin(&t, ctl, COLUMNS);
    json_array_foreach(tables, i, table)
    {
        if (for_people(ctl)) {
            add_table(ctl, &t, table, partitions[i], &sum);
        } else {
            json_array_foreach(json_object_get(partitions[i], "partitions"), k, p)
            {
                put_partition(ctl, s_of(table, "name"), p);
            }
        }
    }
    if (for_people(ctl)) {
        put_sentence(ctl, &sum, ctl->line.words[0]);
        table_print_below(&t);
        well = sum.total - sum.refuse - sum.behind;
        if (t.row_count > 0 && !option_set(ctl, "all") && well > 0) {
            (void)printf("\n%zu more %s healthy (--all shows them).\n", well,
                         well == 1 ? "is" : "are");
        }
    }
    return DONE;
}

/* ---- a single partition ---------------------------------------------------------------------- */

json_t *partition_get(struct ctl *ctl, const char *word, const char **ret_table, uint64_t *ret_n)
{
    const char *slash = strrchr(word, '/');
    const json_t *list;
    json_t *p;

    if (slash == NULL || slash == word || kvs_u64_parse(kvs_slice_str(slash + 1), ret_n) != 0) {
        (void)fail(ctl, MISUSED, "expected a partition such as notes/0, not '%s'", word);
        return NULL;
    }
    *ret_table = textf(ctl, "%.*s", (int)(slash - word), word);
    list = json_object_get(ctl_get(ctl, path_of(ctl, "/v1/tables/%s/partitions", *ret_table)),
                           "partitions");
    if (list == NULL) {
        return NULL;
    }
    p = json_array_get(list, (size_t)*ret_n);
    if (p == NULL) {
        (void)fail(ctl, MISSING, "%s has partitions 0 to %zu", *ret_table,
                   json_array_size(list) - 1);
    }
    return p;
}

static enum outcome show_run(struct ctl *ctl)
{
    const char *word = ctl->line.words[0], *table;
    uint64_t n;
    json_t *p = partition_get(ctl, word, &table, &n);
    const json_t *leader;
    struct table t;

    if (p == NULL) {
        return ctl->outcome;
    }
    if (!for_people(ctl)) {
        put_partition(ctl, table, p);
    } else {
        leader = status_of(p, s_of(p, "leader"));
        (void)printf("%s on %s%s.\n", word, cluster_name(ctl),
                     leader == NULL ? " has no leader"
                                    : textf(ctl, " has %s, %s",
                                            plural(ctl, u_of(leader, "items"), "item", "items"),
                                            bytes_text(ctl, u_of(leader, "memory_bytes"))));
        table_begin(&t, ctl, COLUMNS);
        add_partition(ctl, &t, word, p, mark_of(p, 1));
        table_print_below(&t);
    }
    return DONE;
}

static enum outcome move_run(struct ctl *ctl)
{
    const char *word = ctl->line.words[0], *from = ctl->line.words[1], *to = ctl->line.words[2];
    const char *table;
    uint64_t n;
    const json_t *p = partition_get(ctl, word, &table, &n), *v, *job;
    json_t *replicas;
    size_t i;

    if (p == NULL) {
        return ctl->outcome;
    }
    if (!list_has(json_object_get(p, "replicas"), from)) {
        (void)fail(ctl, MISSING, "%s has no replica on %s. To see where its replicas are:", word,
                   from);
        return advise(ctl, "kvsctl partitions show %s", word);
    }
    replicas = json_array();
    json_array_foreach(json_object_get(p, "replicas"), i, v)
    {
        int this_one = strcmp(json_string_value(v), from) == 0;

        (void)json_array_append_new(replicas, json_string(this_one ? to : json_string_value(v)));
    }
    ctl->act = textf(ctl, "%s is being moved", word);
    job = ctl_send(ctl, "POST",
                   textf(ctl, "%s%" PRIu64 "/reassign%s",
                         path_of(ctl, "/v1/tables/%s/partitions/", table), n,
                         option_set(ctl, "force") ? "?force=true" : ""),
                   json_pack("{s:o}", "replicas", replicas));
    return job == NULL
               ? ctl->outcome
               : job_follow(ctl, job, word, textf(ctl, "moved %s from %s to %s", word, from, to));
}

static enum outcome elect_run(struct ctl *ctl)
{
    const char *only = ctl->line.words[0];
    const json_t *tables = only == NULL ? tables_named(ctl, 0) : NULL, *o;
    size_t n = only == NULL ? json_array_size(tables) : 1;

    if (only == NULL && tables == NULL) {
        return ctl->outcome;
    }
    for (size_t i = 0; i < n; i++) {
        const char *name = only != NULL ? only : s_of(json_array_get(tables, i), "name");

        o = ctl_send(ctl, "POST", path_of(ctl, "/v1/tables/%s/elect-preferred", name), NULL);
        if (o == NULL) {
            return ctl->outcome;
        }
        if (for_people(ctl)) {
            tell(ctl, "%s: %" PRIu64 " of %s led by their preferred servers", name,
                 u_of(o, "led_by_preferred"),
                 plural(ctl, u_of(o, "partitions"), "partition", "partitions"));
        } else if (ctl->output == OUTPUT_NAME) {
            (void)printf("%s\n", name);
        } else {
            put_json(ctl, o);
        }
    }
    return DONE;
}

/* Returns the partitions without a leader that the word names, or NULL. */
static json_t *leaderless_of(struct ctl *ctl, const char *word, const char **ret_table)
{
    json_t *found = json_array(), *list, *p;
    uint64_t n;
    size_t i;

    (void)json_array_append_new(ctl->documents, found);
    *ret_table = word;
    if (strchr(word, '/') != NULL) {
        p = partition_get(ctl, word, ret_table, &n);
        if (p != NULL && (!has(p, "leader") || option_text(ctl, "from") != NULL)) {
            (void)json_array_append(found, p);
        }
        return p == NULL ? NULL : found;
    }
    list =
        json_object_get(ctl_get(ctl, path_of(ctl, "/v1/tables/%s/partitions", word)), "partitions");
    json_array_foreach(list, i, p)
    {
        if (!has(p, "leader")) {
            (void)json_array_append(found, p);
        }
    }
    return list == NULL ? NULL : found;
}

/* Whether all replicas run, and one has a longer log than those with the newest writes. The servers
 * would keep the newest, even if they were made on disks that had been set back. */
static int has_forked(const json_t *partition)
{
    const json_t *all = json_object_get(partition, "replica_status"), *r;
    uint64_t epoch = 0, newest = 0, longest = 0;
    size_t i;

    json_array_foreach(all, i, r)
    {
        uint64_t last = u_of(r, "last_epoch"), length = u_of(r, "leo");

        if (!has(r, "last_epoch") || length == 0 || has(r, "snapshot_loss")) {
            return 0;
        }
        if (last > epoch || (last == epoch && length > newest)) {
            epoch = last;
            newest = length;
        }
        longest = length > longest ? length : longest;
    }
    return longest > newest;
}

static enum outcome ask_for_choice(struct ctl *ctl, const char *table, const json_t *partition)
{
    const json_t *all = json_object_get(partition, "replica_status"), *r;
    const char *copies = "";
    size_t i;

    json_array_foreach(all, i, r)
    {
        copies = textf(ctl, "%s%s%s has %s", copies, i > 0 ? ", " : "", s_of(r, "node"),
                       plural(ctl, u_of(r, "items"), "item", "items"));
    }
    (void)fail(ctl, MISUSED,
               "the copies of %s/%" PRIu64 " differ, and each may have writes that another lacks: "
               "%s. Nothing was changed. Choose the copy that continues:",
               table, u_of(partition, "id"), copies);
    return advise(ctl, "%s", again(ctl, " --from SERVER"));
}

/* If no running replica has more than the remains of a snapshot: the one with the most items. */
static const char *fullest_remains(const json_t *partition)
{
    const json_t *r, *best = NULL;
    size_t i;

    json_array_foreach(json_object_get(partition, "replica_status"), i, r)
    {
        if (!has(r, "snapshot_loss") && u_of(r, "leo") > 0) {
            return NULL;
        }
        if (has(r, "snapshot_loss") && (best == NULL || u_of(r, "items") > u_of(best, "items"))) {
            best = r;
        }
    }
    return best == NULL ? NULL : s_of(best, "node");
}

static const char *loss_text(struct ctl *ctl, const json_t *replica)
{
    const json_t *loss = json_object_get(replica, "snapshot_loss");

    if (loss == NULL) {
        return has(replica, "damaged") ? "; the writes from its first lost one on are missing" : "";
    }
    if (!has(loss, "bytes")) {
        return "; its snapshot is lost, with all items that were not written since";
    }
    return textf(
        ctl, "; %s of its snapshot are lost%s", bytes_text(ctl, u_of(loss, "bytes")),
        u_of(loss, "items") == 0
            ? ""
            : textf(ctl, ", with about %s", plural(ctl, u_of(loss, "items"), "item", "items")));
}

/* Says what each running replica has, and what it lacks. */
static void say_losses(struct ctl *ctl, const char *table, const json_t *partition)
{
    const json_t *r;
    size_t i;

    json_array_foreach(json_object_get(partition, "replica_status"), i, r)
    {
        const json_t *loss = json_object_get(r, "snapshot_loss");
        const json_t *keys = json_object_get(loss, "incomplete_keys");
        size_t named = json_array_size(keys);

        if (has(r, "items")) {
            (void)fprintf(stderr, "%s/%" PRIu64 " on %s has %s%s\n", table, u_of(partition, "id"),
                          s_of(r, "node"), plural(ctl, u_of(r, "items"), "item", "items"),
                          loss_text(ctl, r));
        }
        if (u_of(loss, "incomplete") > 0) {
            (void)fprintf(stderr, "  %s would be removed for lack of parts: %s%s\n",
                          plural(ctl, u_of(loss, "incomplete"), "collection", "collections"),
                          named > 0 ? list_text(ctl, keys, NULL, ", ") : "their names are lost",
                          named > 0 && u_of(loss, "incomplete") > named ? ", .." : "");
        }
    }
}

static enum outcome recover_run(struct ctl *ctl)
{
    const char *word = ctl->line.words[0], *table;
    json_t *list = leaderless_of(ctl, word, &table), *p;
    size_t i;

    if (list == NULL) {
        return ctl->outcome;
    }
    if (json_array_size(list) == 0) {
        tell(ctl, "nothing to recover: no leader is missing in %s", word);
        return DONE;
    }
    json_array_foreach(list, i, p)
    {
        say_losses(ctl, table, p);
    }
    if (!option_set(ctl, "accept-data-loss")) {
        (void)fail(ctl, MISUSED,
                   "%s of %s would permanently lose the writes that the running replicas lack. "
                   "Stop the other servers that have them, if they are only cut off. To confirm:",
                   plural(ctl, json_array_size(list), "partition", "partitions"), table);
        return advise(ctl, "%s", again(ctl, " --accept-data-loss"));
    }
    json_array_foreach(list, i, p)
    {
        if (option_text(ctl, "from") == NULL && has_forked(p)) {
            return ask_for_choice(ctl, table, p);
        }
    }
    json_array_foreach(list, i, p)
    {
        const char *name = textf(ctl, "%s/%" PRIu64, table, u_of(p, "id"));
        const char *path = textf(ctl, "%s%" PRIu64 "/elect-unclean",
                                 path_of(ctl, "/v1/tables/%s/partitions/", table), u_of(p, "id"));

        ctl->act = textf(ctl, "%s was recovered", name);
        p = ctl_send(ctl, "POST", path,
                     json_pack("{s:b, s:s*}", "accept_data_loss", 1, "node",
                               option_text(ctl, "from") != NULL ? option_text(ctl, "from")
                                                                : fullest_remains(p)));
        if (p == NULL) {
            return ctl->outcome;
        }
        if (for_people(ctl)) {
            tell(ctl, "%s is led by %s", name, s_of(p, "leader"));
        } else {
            put_partition(ctl, table, p);
        }
    }
    return DONE;
}

static const struct option_row RECOVER_OPTIONS[] = {
    {"accept-data-loss", NULL, "confirm that acknowledged writes may be lost", OPTION_FLAG},
    {"from", "SERVER", "continue with its replica; default: the fullest", OPTION_TEXT},
    {NULL, NULL, NULL, 0},
};

static const struct option_row MERGE_OPTIONS[] = {
    {"accept-data-loss", NULL, "give up those that cannot be brought back", OPTION_FLAG},
    {"force", NULL,
     "also bring back parts of transactions,\nand items that may have been deleted since",
     OPTION_FLAG},
    {NULL, NULL, NULL, 0},
};

static const struct option_row MOVE_OPTIONS[] = {
    {"force", NULL, "go on even if the server exceeds its memory_limit", OPTION_FLAG},
    {"no-wait", NULL, "return immediately; the job continues", OPTION_FLAG},
    {NULL, NULL, NULL, 0},
};

const struct command PARTITIONS_COMMANDS[] = {
    {"partitions", "list", "[TABLE]", "list partitions with problems, or --all", NULL,
     "kvsctl partitions\nkvsctl partitions orders --all", list_run, COMMAND_FIRST, NULL},
    {"partitions", "show", "PARTITION", "show the replicas of a partition", NULL,
     "kvsctl partitions show orders/17", show_run, 0, NULL},
    {"partitions", "move", "PARTITION FROM TO", "move a replica to another server", MOVE_OPTIONS,
     "kvsctl partitions move orders/17 storage-4 storage-3", move_run, 0, NULL},
    {"partitions", "elect", "[TABLE]", "return leadership to preferred servers", NULL,
     "kvsctl partitions elect\nkvsctl partitions elect orders", elect_run, 0, NULL},
    {"partitions", "recover", "TABLE[/N]", "elect a replica that may lack writes", RECOVER_OPTIONS,
     "kvsctl partitions recover orders/17 --accept-data-loss", recover_run, 0, NULL},
    {"partitions", "diff", "PARTITION", "show the writes that only one replica has", NULL,
     "kvsctl partitions diff orders/17", diverged_diff, 0, NULL},
    {"partitions", "merge", "PARTITION", "bring those writes back", MERGE_OPTIONS,
     "kvsctl partitions merge orders/17", diverged_merge, COMMAND_NEEDS_FLOOR, NULL},
    {.noun = NULL},
};
