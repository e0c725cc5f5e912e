/* SPDX-License-Identifier: MIT
 *
 * kvsctl check: verifies that all replicas have the same contents, that indexes match their items,
 * and that writes succeed.
 *
 * Each replica of a partition is asked for a digest of its contents at one offset, slightly ahead
 * of the last committed one. The leader writes empty records until the offset is reached, so all
 * replicas get there, and the time this takes is the latency of a write. A busy partition may have
 * passed the offset before all replicas were asked; then the request is repeated with a higher
 * offset. */
#include <stdlib.h>
#include <time.h>

#include "cluster/cluster.h"

#define GROUP     16u /* partitions in progress */
#define TRIES     7u  /* maximum number of attempts, each with an offset four times further ahead */
#define AHEAD_MIN 16u
#define ASK_MS    10000u
#define PAUSE_NS  20000000 /* between two requests for the result */
#define PATIENCE  1500u    /* after this many requests, in half a minute, give up */

/* One replica. */
struct site {
    struct part *part;
    const char *node;
    char *cursor; /* for the next request; NULL: not started, or complete */
    char digest[24];
    uint64_t items, index_errors, reached_us;
    /* told: the result has arrived; passed: the replica is already beyond the offset. */
    uint32_t told, passed, leads;
    const char *wrong; /* why there is no result */
};

struct part {
    struct check *check;
    const char *table;
    uint64_t number, at; /* at: the offset of the digests; 0: there is none to start */
    struct site *sites;  /* [site_count], the leader first */
    size_t site_count;
};

struct check {
    struct ctl *ctl;
    struct part *parts; /* [count] */
    size_t count, open; /* open: requests in progress */
    uint64_t agree, indexes, writes, slowest_us;
    json_t *bad;
};

/* ---- requests -------------------------------------------------------------------------------- */

static void ask(struct site *site, const char *verb, const char *query, kvs_done_fn done)
{
    struct part *p = site->part;
    struct kvs_client *client = p->check->ctl->client;
    char path[256];
    const struct kvs_ask ask = {
        .verb = verb, .path = path, .server = site->node, .timeout_ms = ASK_MS};

    (void)snprintf(path, sizeof path, "/v1/tables/%s/backup?partition=%" PRIu64 "&%s", p->table,
                   p->number, query);
    while (kvs_ask_start(client, &ask, done, site) != 0) {
        (void)kvs_client_wait(client, 10); /* too many requests in progress */
    }
    p->check->open++;
}

static const char *why(struct ctl *ctl, const struct kvs_result *r)
{
    return r->status == 0 ? "does not respond" : textf(ctl, "%s", r->detail);
}

static void on_begun(void *arg, struct kvs_result *r)
{
    struct site *site = arg;
    struct ctl *ctl = site->part->check->ctl;
    json_t *o = r->code != 0 ? NULL : json_loadb(r->body.ptr, r->body.len, 0, NULL);

    site->part->check->open--;
    if (o != NULL) {
        site->cursor = textf(ctl, "%s", s_of(o, "cursor"));
    } else if (strcmp(r->problem, "offset_passed") == 0) {
        site->passed = 1;
    } else {
        site->wrong = why(ctl, r);
    }
    json_decref(o);
    kvs_result_free(r);
}

static void on_ended(void *arg, struct kvs_result *r)
{
    struct site *site = arg;

    site->part->check->open--;
    kvs_result_free(r);
}

/* Reads a page, which contains the line with the result, or nothing yet. */
static void on_page(void *arg, struct kvs_result *r)
{
    struct site *site = arg;
    struct ctl *ctl = site->part->check->ctl;
    json_t *o = r->code != 0 || r->body.len == 0
                    ? NULL
                    : json_loadb(r->body.ptr, r->body.len, JSON_DISABLE_EOF_CHECK, NULL);

    site->part->check->open--;
    if (r->code != 0) {
        site->wrong = why(ctl, r);
    }
    if (o != NULL) {
        (void)snprintf(site->digest, sizeof site->digest, "%s", s_of(o, "digest"));
        site->items = u_of(o, "items");
        site->index_errors = u_of(o, "index_errors");
        site->reached_us = u_of(o, "reached_us");
        site->told = 1;
    }
    site->cursor = r->code != 0 || r->next == NULL ? NULL : textf(ctl, "%s", r->next);
    json_decref(o);
    kvs_result_free(r);
}

/* ---- a few partitions ------------------------------------------------------------------------ */

static void end_begun(struct check *c, struct part *p)
{
    for (size_t i = 0; i < p->site_count; i++) {
        struct site *site = &p->sites[i];

        if (site->cursor != NULL) {
            ask(site, "DELETE", textf(c->ctl, "cursor=%s", site->cursor), on_ended);
            site->cursor = NULL;
        }
    }
}

/* Starts the digests, first on the followers. The leader writes records up to the offset as soon as
 * it is asked, and a follower that has passed the offset can no longer compute its digest. */
static void begin(struct check *c, struct part *parts, size_t count)
{
    for (int leaders = 0; leaders < 2; leaders++) {
        for (size_t k = 0; k < count; k++) {
            struct part *p = &parts[k];

            for (size_t i = 0; i < p->site_count; i++) {
                struct site *site = &p->sites[i];

                if ((int)site->leads == leaders && site->cursor == NULL && site->wrong == NULL &&
                    p->at > 0) {
                    ask(site, "POST", textf(c->ctl, "digest=true&at=%" PRIu64, p->at), on_begun);
                }
            }
        }
        ctl_wait(c->ctl, &c->open);
    }
}

/* Prepares another attempt for each partition where a replica had already passed the offset: ends
 * the digests of the other replicas, and moves the offset ahead. Returns 0 if there is no such
 * partition. */
static int begin_again(struct check *c, struct part *parts, size_t count, uint64_t ahead)
{
    int more = 0;

    for (size_t k = 0; k < count; k++) {
        struct part *p = &parts[k];
        int passed = 0;

        for (size_t i = 0; i < p->site_count; i++) {
            passed |= (int)p->sites[i].passed;
            p->sites[i].passed = 0;
        }
        if (passed) {
            end_begun(c, p);
            p->at += ahead;
            more = 1;
        } else {
            p->at = 0; /* no other attempt is needed */
        }
    }
    ctl_wait(c->ctl, &c->open);
    return more;
}

/* Asks the replicas for their results. Returns 0 when each has returned one, or has failed. */
static int look(struct check *c, struct part *parts, size_t count)
{
    int more = 0;

    for (size_t k = 0; k < count; k++) {
        for (size_t i = 0; i < parts[k].site_count; i++) {
            struct site *site = &parts[k].sites[i];

            if (site->cursor != NULL) {
                ask(site, "GET", textf(c->ctl, "cursor=%s", site->cursor), on_page);
                more = 1;
            }
        }
    }
    ctl_wait(c->ctl, &c->open);
    return more;
}

static void run_group(struct check *c, struct part *parts, size_t count)
{
    const struct timespec pause = {.tv_nsec = PAUSE_NS};
    uint64_t ahead = AHEAD_MIN;

    begin(c, parts, count);
    for (uint32_t i = 1; begin_again(c, parts, count, ahead) && i < TRIES && !interrupted; i++) {
        ahead *= 4;
        begin(c, parts, count);
    }
    for (uint32_t i = 0; i < PATIENCE && look(c, parts, count) && !interrupted; i++) {
        (void)nanosleep(&pause, NULL);
    }
    for (size_t k = 0; k < count; k++) {
        end_begun(c, &parts[k]);
    }
    ctl_wait(c->ctl, &c->open);
}

/* ---- comparing the results ------------------------------------------------------------------- */

static const char *names(struct ctl *ctl, const struct part *p, const struct site *like, int same)
{
    const char *text = "";
    size_t n = 0;

    for (size_t i = 0; i < p->site_count; i++) {
        const struct site *s = &p->sites[i];

        if (s->told && (strcmp(s->digest, like->digest) == 0) == same) {
            text = textf(ctl, "%s%s%s", text, n++ == 0 ? "" : " and ", s->node);
        }
    }
    return text;
}

/* Returns a replica with the most common result. */
static const struct site *model(const struct part *p)
{
    const struct site *best = NULL;
    size_t most = 0;

    for (size_t i = 0; i < p->site_count; i++) {
        size_t n = 0;

        for (size_t k = 0; k < p->site_count && p->sites[i].told; k++) {
            n += p->sites[k].told && strcmp(p->sites[k].digest, p->sites[i].digest) == 0;
        }
        if (n > most) {
            most = n;
            best = &p->sites[i];
        }
    }
    return best;
}

static void note(struct check *c, const struct part *p, const char *text)
{
    (void)json_array_append_new(c->bad, json_pack("{s:s, s:s}", "partition",
                                                  textf(c->ctl, "%s/%" PRIu64, p->table, p->number),
                                                  "text", text));
}

static void judge(struct check *c, const struct part *p)
{
    struct ctl *ctl = c->ctl;
    const struct site *best = model(p);
    uint64_t index_errors = 0, told = 0;
    const char *others;

    for (size_t i = 0; i < p->site_count; i++) {
        const struct site *s = &p->sites[i];

        told += s->told;
        index_errors += s->index_errors;
        if (!s->told) {
            note(c, p,
                 textf(ctl, "%s: %s", s->node,
                       s->wrong != NULL ? s->wrong : "did not catch up in time"));
        }
    }
    others = best == NULL ? "" : names(ctl, p, best, 0);
    if (*others != '\0') {
        note(c, p, textf(ctl, "%s differs from %s", others, names(ctl, p, best, 1)));
    }
    if (index_errors > 0) {
        note(c, p, plural(ctl, index_errors, "index entry is wrong", "index entries are wrong"));
    }
    c->agree += told == p->site_count && *others == '\0';
    c->indexes += told == p->site_count && index_errors == 0;
    if (p->site_count > 0 && p->sites[0].told) {
        c->writes++;
        c->slowest_us =
            p->sites[0].reached_us > c->slowest_us ? p->sites[0].reached_us : c->slowest_us;
    }
}

/* ---- the command ----------------------------------------------------------------------------- */

static void add_part(struct check *c, const char *table, const json_t *p)
{
    const json_t *replicas = json_object_get(p, "replicas"), *r;
    struct part *part = &c->parts[c->count++];
    const char *leader = s_of(p, "leader");
    size_t i;

    *part = (struct part){.check = c, .table = table, .number = u_of(p, "id"), .at = AHEAD_MIN};
    part->sites =
        kvs_arena_alloc(&c->ctl->arena, (json_array_size(replicas) + 1) * sizeof *part->sites);
    for (int leads = 1; leads >= 0; leads--) {
        json_array_foreach(replicas, i, r)
        {
            const char *node = json_string_value(r);

            if ((strcmp(node, leader) == 0) == leads) {
                part->sites[part->site_count++] =
                    (struct site){.part = part, .node = node, .leads = (uint32_t)leads};
            }
        }
    }
    json_array_foreach(json_object_get(p, "replica_status"), i, r)
    {
        part->at = u_of(r, "leo") + AHEAD_MIN > part->at ? u_of(r, "leo") + AHEAD_MIN : part->at;
    }
    if (*leader == '\0') {
        part->at = 0; /* start no digests: without a leader, no replica reaches the offset */
        for (i = 0; i < part->site_count; i++) {
            part->sites[i].wrong = "waits because the partition has no leader";
        }
    }
}

/* Chooses all partitions of the given tables, or of all tables. */
static enum outcome choose(struct check *c)
{
    struct ctl *ctl = c->ctl;
    const json_t *tables = tables_named(ctl, 0), *t, *p;
    json_t **partitions;
    size_t i, k, total = 0;

    json_array_foreach(tables, i, t)
    {
        if (table_check(ctl, t) != DONE) {
            return REFUSED;
        }
    }
    partitions = tables == NULL ? NULL : partitions_get(ctl, tables);
    if (partitions == NULL) {
        return ctl->outcome;
    }
    for (i = 0; i < json_array_size(tables); i++) {
        total += json_array_size(json_object_get(partitions[i], "partitions"));
    }
    c->parts = kvs_arena_alloc(&ctl->arena, (total + 1) * sizeof *c->parts);
    json_array_foreach(tables, i, t)
    {
        json_array_foreach(json_object_get(partitions[i], "partitions"), k, p)
        {
            add_part(c, s_of(t, "name"), p);
        }
    }
    return DONE;
}

static void put_line(const struct check *c, const char *what, uint64_t n, const char *more)
{
    (void)printf("%c %-28s %" PRIu64 " of %zu%s\n", n == c->count ? ' ' : 'X', what, n, c->count,
                 more);
}

static void put_people(const struct check *c)
{
    struct ctl *ctl = c->ctl;
    uint64_t sound = c->agree < c->indexes ? c->agree : c->indexes;
    const json_t *b;
    size_t i;

    (void)printf("%s: %s of %s %s consistent.\n\n", cluster_name(ctl), number_text(ctl, sound),
                 plural(ctl, c->count, "partition", "partitions"), sound == 1 ? "is" : "are");
    put_line(c, "replicas agree", c->agree, "");
    put_line(c, "indexes match their items", c->indexes, "");
    put_line(c, "new writes succeed", c->writes,
             textf(ctl, ", slowest %s ms", number_text(ctl, (c->slowest_us + 999) / 1000)));
    json_array_foreach(c->bad, i, b)
    {
        (void)printf("%sX %s  %s\n", i == 0 ? "\n" : "", s_of(b, "partition"),
                     shown(ctl, s_of(b, "text")));
    }
    if (json_array_size(c->bad) > 0) {
        (void)printf(
            "\nSee where the replicas are, and replace the bad one with `partitions move`:\n");
        suggest(ctl, "kvsctl partitions show %s", s_of(json_array_get(c->bad, 0), "partition"));
    }
}

static enum outcome replicas_check(struct ctl *ctl)
{
    struct check c = {.ctl = ctl, .bad = json_array()};
    struct progress progress;
    enum outcome how = choose(&c);

    (void)json_array_append_new(ctl->documents, c.bad);
    if (how != DONE) {
        return how;
    }
    if (c.count == 0) {
        tell(ctl, "%s has no tables to check", cluster_name(ctl));
        return DONE;
    }
    catch_interrupt();
    progress_begin(&progress, cluster_name(ctl), "partitions", c.count);
    for (size_t at = 0; at < c.count && !interrupted; at += GROUP) {
        size_t n = c.count - at < GROUP ? c.count - at : GROUP;

        run_group(&c, &c.parts[at], n);
        for (size_t i = 0; i < n; i++) {
            judge(&c, &c.parts[at + i]);
        }
        progress.done = at + n;
        progress_show(ctl, &progress);
    }
    live(ctl, "");
    if (interrupted) {
        return INTERRUPTED;
    }
    if (for_people(ctl)) {
        put_people(&c);
    } else {
        put_new(ctl,
                json_pack("{s:I, s:I, s:I, s:I, s:I, s:O}", "partitions", (json_int_t)c.count,
                          "agree", (json_int_t)c.agree, "indexes", (json_int_t)c.indexes, "writes",
                          (json_int_t)c.writes, "slowest_ms",
                          (json_int_t)((c.slowest_us + 999) / 1000), "trouble", c.bad),
                "agree");
    }
    return json_array_size(c.bad) > 0 ? TROUBLE : DONE;
}

static enum outcome check_run(struct ctl *ctl)
{
    if (!option_set(ctl, "keys") && !option_set(ctl, "repair")) {
        return replicas_check(ctl);
    }
    return floor_check(ctl) == DONE ? large_keys_check(ctl) : REFUSED;
}

static const struct option_row OPTIONS[] = {
    {"keys", NULL, "find torn keys and parts without an owner instead", OPTION_FLAG},
    {"accept-data-loss", NULL, "repair although a replica keeps other writes", OPTION_FLAG},
    {"repair", "FILE", "save these to a new file, and repair them", OPTION_TEXT},
    {"confirm", "TABLE", "confirm that no import or restore writes to it", OPTION_TEXT},
    {NULL, NULL, NULL, 0},
};

const struct command CHECK_COMMANDS[] = {
    {"check", NULL, "[TABLE..]", "verify that all replicas agree", OPTIONS,
     "kvsctl check\nkvsctl check orders\nkvsctl check --keys", check_run, 0, NULL},
    {.noun = NULL},
};
