/* SPDX-License-Identifier: MIT
 *
 * Finds out what needs attention. Servers report the problems of their cluster, when each began,
 * and how long it will last. */
#include <ctype.h>

#include "cluster/cluster.h"

#define TROUBLES_MAX 4096u
#define MEMORY_HIGH  85u /* percent */

int list_has(const json_t *list, const char *word)
{
    size_t i;
    const json_t *v;

    json_array_foreach(list, i, v)
    {
        if (json_is_string(v) && strcmp(json_string_value(v), word) == 0) {
            return 1;
        }
    }
    return 0;
}

const char *count_word(struct ctl *ctl, uint64_t n)
{
    static const char *const WORDS[] = {"none", "one", "two", "three"};

    return n < KVS_ARRAY_COUNT(WORDS) ? WORDS[n] : number_text(ctl, n);
}

/* ---- from the map ---------------------------------------------------------------------------- */

static const json_t *table_by_id(const json_t *map, uint64_t id)
{
    size_t i;
    const json_t *t;

    json_array_foreach(json_object_get(map, "tables"), i, t)
    {
        if (u_of(t, "id") == id) {
            return t;
        }
    }
    return NULL;
}

/* Lists the members of `all` that are not in `but`, as in "storage-3, storage-5". */
static const char *others(struct ctl *ctl, const json_t *all, const json_t *but)
{
    const char *out = "";
    size_t i;
    const json_t *v;

    json_array_foreach(all, i, v)
    {
        if (!list_has(but, json_string_value(v))) {
            out = textf(ctl, "%s%s%s", out, *out == '\0' ? "" : ", ", json_string_value(v));
        }
    }
    return out;
}

struct standing standing_of(const json_t *map, const char *node)
{
    struct standing s = {0, 0, 0};
    size_t i;
    const json_t *p;

    json_array_foreach(json_object_get(map, "partitions"), i, p)
    {
        int holds = list_has(json_object_get(p, "replicas"), node);

        s.leads += strcmp(s_of(p, "leader"), node) == 0;
        s.holds += (uint64_t)holds;
        s.behind += holds && !list_has(json_object_get(p, "isr"), node);
    }
    return s;
}

/* ---- from the cluster ------------------------------------------------------------------------ */

/* A server with both roles is down in each of them. Once is enough to tell. */
static int is_repeated(const json_t *reasons, const json_t *reason)
{
    size_t i;
    const json_t *r;

    json_array_foreach(strcmp(s_of(reason, "code"), "member_lost") == 0 ? reasons : NULL, i, r)
    {
        if (strcmp(s_of(r, "code"), "lost") == 0 &&
            strcmp(s_of(r, "subject"), s_of(reason, "subject")) == 0) {
            return 1;
        }
    }
    return 0;
}

static void from_reasons(struct troubles *t, const json_t *reasons, char mark)
{
    size_t i;
    const json_t *r;

    json_array_foreach(reasons, i, r)
    {
        char m = strcmp(s_of(r, "severity"), "bad") == 0 ? 'X' : '!';

        if (m == mark && strcmp(s_of(r, "severity"), "info") != 0 && !has(r, "part_of") &&
            !is_repeated(reasons, r) && t->count < TROUBLES_MAX) {
            t->list[t->count++] = (struct trouble){.mark = m,
                                                   .subject = s_of(r, "subject"),
                                                   .text = s_of(r, "text"),
                                                   .advice = s_of(r, "advice"),
                                                   .since_at = u_of(r, "since_at"),
                                                   .mends_in_ms = u_of(r, "mends_in_ms")};
        }
    }
}

struct troubles troubles_find(struct ctl *ctl, const json_t *cluster)
{
    const json_t *reasons = json_object_get(cluster, "reasons");
    struct troubles t = {kvs_arena_alloc(&ctl->arena, TROUBLES_MAX * sizeof *t.list), 0};

    from_reasons(&t, reasons, 'X');
    from_reasons(&t, reasons, '!');
    return t;
}

/* ---- messages -------------------------------------------------------------------------------- */

const char *troubles_headline(struct ctl *ctl, const json_t *cluster, const struct troubles *t)
{
    static const struct {
        const char *of, *counter, *one, *many;
    } COUNTS[] = {
        {"partitions", "offline", "one partition has no leader", "partitions have no leader"},
        {"partitions", "under_min_isr", "one partition refuses writes", "partitions refuse writes"},
        {"partitions", "under_replicated", "one partition has a replica that is behind",
         "partitions have a replica that is behind"},
    };
    const json_t *nodes = json_object_get(cluster, "nodes");
    uint64_t away = u_of(nodes, "total") - u_of(nodes, "active");

    for (size_t i = 0; i < KVS_ARRAY_COUNT(COUNTS); i++) {
        uint64_t n = u_of(json_object_get(cluster, COUNTS[i].of), COUNTS[i].counter);

        if (n > 0) {
            return n == 1 ? COUNTS[i].one : textf(ctl, "%s %s", count_word(ctl, n), COUNTS[i].many);
        }
    }
    if (has(cluster, "nodes") && u_of(nodes, "total") == 0) {
        return "there is no storage server yet";
    }
    if (away > 0) {
        return textf(ctl, "%s %s not active", count_word(ctl, away),
                     away == 1 ? "storage server is" : "storage servers are");
    }
    if (t->count == 1 && *t->list[0].advice == '\0') {
        return textf(ctl, "%s %s", t->list[0].subject, t->list[0].text);
    }
    return t->count == 0   ? ""
           : t->count == 1 ? "one problem"
                           : textf(ctl, "%s problems", count_word(ctl, t->count));
}

/* Returns the command in advice such as "What fills it: kvsctl nodes show storage-2", or NULL. */
static const char *command_in(const char *advice)
{
    const char *at = strstr(advice, "kvsctl ");

    at = at == NULL ? strstr(advice, "sudo ") : at;
    return at == advice || (at != NULL && at >= advice + 2 && strncmp(at - 2, ": ", 2) == 0) ? at
                                                                                             : NULL;
}

/* Returns the problem and the advice as sentences, without the command in the advice. */
static const char *sentences(struct ctl *ctl, const struct trouble *one, const char *command)
{
    size_t words = command == NULL ? strlen(one->advice) : (size_t)(command - one->advice);
    char *advice = textf(ctl, "%.*s", (int)words, one->advice);

    if (words > 0 && advice[words - 1] == ' ') {
        advice[words - 1] = '\0';
    }
    if (words == 0 || *one->text == '\0') {
        return textf(ctl, "%s%s", one->text, advice);
    }
    if (strchr(".!?:", one->text[strlen(one->text) - 1]) != NULL) {
        return textf(ctl, "%s %s", one->text, advice);
    }
    *advice = (char)toupper((unsigned char)*advice);
    return textf(ctl, "%s. %s", one->text, advice);
}

void troubles_print(struct ctl *ctl, const struct troubles *t, size_t most)
{
    size_t width = 0;

    for (size_t i = 0; i < t->count && i < most; i++) {
        size_t w = width_of(t->list[i].subject);

        width = w > width ? w : width;
    }
    for (size_t i = 0; i < t->count && i < most; i++) {
        const struct trouble *one = &t->list[i];
        const char *command = command_in(one->advice);
        const char *left = sentences(ctl, one, command);
        size_t room = ctl->width > width + 4 ? ctl->width - width - 4 : 0;

        (void)printf("%s %-*s  %s\n", painted(ctl, one->mark), (int)width, shown(ctl, one->subject),
                     next_line(ctl, room, &left));
        while (left != NULL) {
            (void)printf("%*s%s\n", (int)width + 4, "", next_line(ctl, room, &left));
        }
        if (command != NULL) {
            suggest(ctl, "%s", command);
        }
    }
    if (t->count > most) {
        (void)printf("  %s more\n", number_text(ctl, t->count - most));
    }
}

void behind_print(struct ctl *ctl, const json_t *map, size_t most)
{
    size_t more = 0, i;
    const json_t *p;
    struct table t;

    table_begin(&t, ctl, "PARTITION|IN SYNC|BEHIND");
    for (int bad = 1; bad >= 0; bad--) { /* partitions that refuse writes come first */
        json_array_foreach(json_object_get(map, "partitions"), i, p)
        {
            const json_t *isr = json_object_get(p, "isr"), *all = json_object_get(p, "replicas");
            const json_t *table = table_by_id(map, u_of(p, "table"));
            size_t in = json_array_size(isr);
            int refuses = !has(p, "leader") || in < u_of(table, "min_in_sync_replicas");

            if (in == json_array_size(all) || refuses != bad) {
                continue;
            }
            if (t.row_count == most) {
                more++;
                continue;
            }
            TABLE_ROW(&t, refuses ? 'X' : '!',
                      textf(ctl, "%s/%" PRIu64, s_of(table, "name"), u_of(p, "partition")),
                      textf(ctl, "%zu of %zu", in, json_array_size(all)), others(ctl, all, isr));
        }
    }
    table_print_below(&t);
    if (more > 0) {
        (void)printf("  %zu more\n", more);
    }
}

const char *node_state(struct ctl *ctl, const json_t *node, const struct standing *s,
                       char *ret_mark)
{
    const char *state = s_of(node, "state");
    uint64_t limit = u_of(node, "memory_limit_bytes");

    *ret_mark = '!';
    if (strcmp(state, "fenced") == 0) {
        *ret_mark = 'X';
        return "not responding";
    }
    if (has(node, "sidelined")) {
        const json_t *why = json_object_get(node, "sidelined");

        return json_is_true(json_object_get(why, "disk_full"))      ? "sidelined: full disk"
               : json_is_true(json_object_get(why, "slow_disk"))    ? "sidelined: slow disk"
               : json_is_true(json_object_get(why, "slow_replica")) ? "sidelined: slow"
               : json_is_true(json_object_get(why, "flapping"))     ? "sidelined: flapping"
               : json_is_true(json_object_get(why, "clock"))        ? "sidelined: wrong clock"
                                                                    : "sidelined: cut off";
    }
    if (strcmp(state, "draining") == 0) {
        return s->leads > 0 ? "draining" : "drained";
    }
    if (limit > 0 &&
        u_of(node, "memory_bytes") >= u_of(node, "evictable_bytes") + limit * MEMORY_HIGH / 100) {
        return "low on memory";
    }
    if (s->behind > 0) {
        return s->leads == 0
                   ? "catching up"
                   : textf(ctl, "%s behind", plural(ctl, s->behind, "replica", "replicas"));
    }
    *ret_mark = ' ';
    return state;
}
