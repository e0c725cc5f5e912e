/* SPDX-License-Identifier: MIT
 *
 * kvsctl encryption status and rewrite. Each server has its own keys, so each is asked. */
#include <time.h>

#include "cluster/cluster.h"

#define PATH      "/v1/encryption"
#define LOOK_MS   250
#define STALL_US  600000000u /* a rewrite gives up after this time without progress */
#define REMARK_US 20000000u  /* and names the file that it is waiting for after this one */

struct servers {
    json_t *ids; /* the metadata leader first */
    const json_t *members;
    const char *leader;
};

static void id_add(json_t *ids, const char *id)
{
    const json_t *other;
    size_t i;

    json_array_foreach(ids, i, other)
    {
        if (strcmp(json_string_value(other), id) == 0) {
            return;
        }
    }
    (void)json_array_append_new(ids, json_string(id));
}

/* Those on the command line, or all. */
static enum outcome servers_find(struct ctl *ctl, struct servers *ret)
{
    const json_t *nodes = json_object_get(ctl_get(ctl, "/v1/nodes"), "nodes"), *o;
    const json_t *quorum = nodes == NULL ? NULL : ctl_get(ctl, "/v1/quorum");
    size_t i;

    if (quorum == NULL) {
        return ctl->outcome;
    }
    *ret =
        (struct servers){json_array(), json_object_get(quorum, "members"), s_of(quorum, "leader")};
    (void)json_array_append_new(ctl->documents, ret->ids);
    for (i = 0; i < ctl->line.word_count; i++) {
        const char *id = ctl->line.words[i];

        if (find_in(nodes, "id", id) == NULL && find_in(ret->members, "id", id) == NULL) {
            (void)fail(ctl, MISSING, "there is no server '%s'. To list all:", id);
            advise(ctl, "kvsctl nodes");
            return advise(ctl, "kvsctl quorum");
        }
        id_add(ret->ids, id);
    }
    if (ctl->line.word_count > 0) {
        return DONE;
    }
    if (*ret->leader != '\0') {
        id_add(ret->ids, ret->leader);
    }
    json_array_foreach(ret->members, i, o)
    {
        id_add(ret->ids, s_of(o, "id"));
    }
    json_array_foreach(nodes, i, o)
    {
        id_add(ret->ids, s_of(o, "id"));
    }
    return DONE;
}

/* How to reach a server. */
static const char *address_of(struct ctl *ctl, const struct servers *all, const char *id)
{
    const char *server = find_in(all->members, "id", id) == NULL ? NULL : quorum_server(ctl, id);

    return server == NULL ? id : server;
}

static const char *first_key(const json_t *status)
{
    return json_string_value(json_array_get(json_object_get(status, "keys"), 0));
}

static uint64_t rest_of(const json_t *status, const char *name, const char *member)
{
    return u_of(json_object_get(status, name), member);
}

/* ---- status ---------------------------------------------------------------------------------- */

static int is_same_key(const json_t *key, const char *id)
{
    return id != NULL && json_is_string(key) && strcmp(json_string_value(key), id) == 0;
}

static void put_rows(struct ctl *ctl, struct table *t, const json_t *status)
{
    const char *id = s_of(status, "node"), *first = first_key(status);
    const json_t *o;
    size_t i;

    if (!has(status, "usage")) {
        TABLE_ROW(t, 'X', id, NULL, NULL, NULL, "does not respond");
    }
    json_array_foreach(json_object_get(status, "usage"), i, o)
    {
        int is_first = is_same_key(json_object_get(o, "key"), first);

        TABLE_ROW(t, is_first ? ' ' : '!', id, has(o, "key") ? s_of(o, "key") : "none",
                  bytes_text(ctl, u_of(o, "bytes")),
                  u_of(o, "history_bytes") > 0 ? bytes_text(ctl, u_of(o, "history_bytes")) : NULL,
                  is_first        ? "current key"
                  : has(o, "key") ? "former key"
                                  : "readable");
    }
}

static void put_remarks(struct ctl *ctl, const json_t *status)
{
    static const char *const ERRORS[][2] = {{"error", "cannot check all files"},
                                            {"reload_error", "did not reload its keys"}};
    const char *id = shown(ctl, s_of(status, "node")), *mark = painted(ctl, '!'), *needs = NULL;
    const json_t *o, *aside = json_object_get(status, "set_aside");
    size_t i;

    for (i = 0; i < KVS_ARRAY_COUNT(ERRORS); i++) {
        if (has(status, ERRORS[i][0])) {
            (void)printf("%s %s %s: %s\n", mark, id, ERRORS[i][1],
                         shown(ctl, s_of(status, ERRORS[i][0])));
        }
    }
    if (has(status, "usage") && first_key(status) == NULL) {
        (void)printf("%s %s has no key: set node.encryption.key_file or key_command\n", mark, id);
    }
    if (json_array_size(aside) > 0) {
        (void)printf(
            "%s %s has set aside files that may be readable, or need a former key. Keep all former "
            "keys until you have saved what you want of these files, and deleted them: %s\n",
            mark, id, shown(ctl, list_text(ctl, aside, NULL, ", ")));
    }
    json_array_foreach(json_object_get(status, "archive_keys"), i, o)
    {
        if (json_is_string(o)) {
            needs = textf(ctl, "%s%s", needs == NULL ? "" : textf(ctl, "%s, ", needs),
                          json_string_value(o));
        } else {
            (void)printf("%s The archive of %s has readable files.\n", mark, id);
        }
    }
    if (json_is_true(json_object_get(status, "archive_unknown"))) {
        (void)printf("%s %s does not know all keys that its archive needs. Keep all former keys, "
                     "and see `kvsctl archive status`.\n",
                     mark, id);
    }
    if (needs != NULL) {
        (void)printf("The archive of %s needs these keys: %s\n", id, shown(ctl, needs));
    }
}

static void put_statuses(struct ctl *ctl, const json_t *statuses)
{
    uint64_t live = 0, history = 0;
    const json_t *o;
    struct table t;
    size_t i;

    table_begin(&t, ctl, "SERVER|KEY|>SIZE|>HISTORY|STATE");
    json_array_foreach(statuses, i, o)
    {
        put_rows(ctl, &t, o);
        live += rest_of(o, "to_rewrite", "files");
        history += rest_of(o, "history", "files");
    }
    table_print(&t);
    json_array_foreach(statuses, i, o)
    {
        put_remarks(ctl, o);
    }
    if (live > 0) {
        tell(ctl, "To put all data under the current keys:");
        suggest(ctl, "kvsctl encryption rewrite");
    } else if (history > 0) {
        tell(ctl,
             "Only kept changes are left, which are deleted after keep_time. To delete them now:");
        suggest(ctl, "kvsctl encryption rewrite --drop-history");
    }
}

static enum outcome status_run(struct ctl *ctl)
{
    struct servers all = {0};
    enum outcome how = servers_find(ctl, &all);
    json_t *statuses = json_array(), *id;
    size_t i;

    (void)json_array_append_new(ctl->documents, statuses);
    if (how != DONE) {
        return how;
    }
    json_array_foreach(all.ids, i, id)
    {
        json_t *o =
            ctl_peek(ctl, address_of(ctl, &all, json_string_value(id)), PATH, ctl->timeout_ms);

        (void)json_array_append_new(statuses, has(o, "usage")
                                                  ? json_incref(o)
                                                  : json_pack("{s:O, s:b, s:s}", "node", id, "done",
                                                              0, "error", "no response"));
        how = json_is_true(json_object_get(o, "done")) && !has(o, "reload_error") ? how : TROUBLE;
    }
    if (for_people(ctl)) {
        put_statuses(ctl, statuses);
    } else {
        put_list(ctl, statuses, "node");
    }
    return how;
}

/* ---- rewrite --------------------------------------------------------------------------------- */

struct rewrite {
    struct ctl *ctl;
    const char *id;
    int drops, has_remarked;
    uint64_t total_bytes, least_bytes, least_files;
    uint64_t moved_us; /* when less was last left than before */
};

/* Returns how many files are left, and shows that. */
static uint64_t note_progress(struct rewrite *r, const json_t *o)
{
    struct ctl *ctl = r->ctl;
    uint64_t files = rest_of(o, "to_rewrite", "files"), bytes = rest_of(o, "to_rewrite", "bytes");

    files += r->drops ? rest_of(o, "history", "files") : 0;
    bytes += r->drops ? rest_of(o, "history", "bytes") : 0;
    r->total_bytes = bytes > r->total_bytes ? bytes : r->total_bytes;
    if (bytes < r->least_bytes || files < r->least_files) {
        r->least_bytes = bytes;
        r->least_files = files;
        r->moved_us = mono_us();
    }
    live(ctl, files == 0 ? ""
                         : textf(ctl, "%s  %s  %s in %s left", r->id,
                                 bar(ctl, r->total_bytes - bytes, r->total_bytes + 1),
                                 bytes_text(ctl, bytes), plural(ctl, files, "file", "files")));
    return files;
}

static const char *obstacle(const struct rewrite *r, const json_t *o)
{
    const json_t *rest =
        json_object_get(o, rest_of(o, "to_rewrite", "files") > 0 ? "to_rewrite" : "history");

    return textf(r->ctl,
                 "%s still needs '%s'. A large snapshot takes time, and a replica that is down, "
                 "behind or damaged keeps files in use",
                 r->id, s_of(rest, "example"));
}

static void say_rewritten(const struct rewrite *r, const json_t *o)
{
    struct ctl *ctl = r->ctl;

    if (!for_people(ctl)) {
        put_one(ctl, o, "node");
    } else if (rest_of(o, "history", "files") > 0) {
        tell(ctl, "%s has its data under key %s, except for %s of kept changes", r->id,
             first_key(o), bytes_text(ctl, rest_of(o, "history", "bytes")));
    } else {
        tell(ctl, "%s has its data under key %s", r->id, first_key(o));
    }
    if (json_array_size(json_object_get(o, "set_aside")) > 0) {
        ctl_warn(ctl, textf(ctl,
                            "%s has set aside files, which are not rewritten: see `kvsctl "
                            "encryption status`",
                            r->id));
    }
}

static enum outcome say_stopped(struct ctl *ctl)
{
    live(ctl, "");
    explain(ctl, "Stopped. No harm is done; to continue:");
    advise(ctl, "%s", again(ctl, ""));
    return INTERRUPTED;
}

static enum outcome rewrite_one(struct ctl *ctl, const struct servers *all, const char *id)
{
    struct rewrite r = {.ctl = ctl,
                        .id = id,
                        .drops = option_set(ctl, "drop-history"),
                        .least_bytes = UINT64_MAX,
                        .least_files = UINT64_MAX};
    const char *path = r.drops ? PATH "/rewrite?drop_history=true" : PATH "/rewrite";
    const char *server = address_of(ctl, all, id);

    while (!interrupted) {
        const json_t *o = ctl_send_at(ctl, server, "POST", path, NULL), *quorum;

        if (o == NULL || has(o, "error")) {
            return o == NULL ? ctl->outcome : fail(ctl, REFUSED, "%s: %s", id, s_of(o, "error"));
        }
        if (note_progress(&r, o) == 0) {
            say_rewritten(&r, o);
            return DONE;
        }
        if (mono_us() - r.moved_us > STALL_US) {
            (void)fail(ctl, LATER,
                       "%s. Look at the cluster, and then run this again:", obstacle(&r, o));
            return advise(ctl, "kvsctl cluster status");
        }
        if (mono_us() - r.moved_us > REMARK_US && !r.has_remarked) {
            r.has_remarked = 1;
            ctl_warn(ctl, obstacle(&r, o));
        }
        /* A follower replaces its log only while the leader writes entries. */
        quorum = find_in(all->members, "id", id) == NULL
                     ? NULL
                     : ctl_peek(ctl, server, "/v1/quorum", ctl->timeout_ms);
        if (has(quorum, "leader") && strcmp(s_of(quorum, "leader"), id) != 0 &&
            ctl_send_at(ctl, address_of(ctl, all, s_of(quorum, "leader")), "POST", PATH "/rewrite",
                        NULL) == NULL) {
            explain(
                ctl,
                textf(ctl, "That is the metadata leader, which %s needs. To do without it:", id));
            return advise(ctl, "kvsctl quorum transfer %s && %s", id, again(ctl, ""));
        }
        (void)nanosleep(&(struct timespec){.tv_nsec = LOOK_MS * 1000000L}, NULL);
    }
    return say_stopped(ctl);
}

/* Why the archive of this server makes no progress; or NULL. */
static const char *archive_trouble(struct ctl *ctl, const char *id)
{
    const json_t *all = ctl_peek(ctl, NULL, "/v1/cluster/archives", ctl->timeout_ms);
    const json_t *report = find_in(json_object_get(all, "archives"), "server", id);

    if (has(report, "error")) {
        return s_of(report, "error");
    }
    return report == NULL || json_is_true(json_object_get(report, "late")) ? "it is late" : NULL;
}

/* Comes after all servers were rewritten, because several may write to one archive. */
static enum outcome rewrite_end(struct ctl *ctl, const struct servers *all, const char *id)
{
    const char *server = address_of(ctl, all, id), *trouble = NULL;
    const json_t *o = ctl_send_at(ctl, server, "POST", PATH "/rewrite", NULL);
    uint64_t well_us = mono_us();

    while (has(o, "awaits_backup") && mono_us() - well_us < REMARK_US) {
        if (interrupted) {
            return say_stopped(ctl);
        }
        live(ctl, textf(ctl, "%s  waiting for a new backup in its archive", id));
        (void)nanosleep(&(struct timespec){.tv_nsec = LOOK_MS * 1000000L}, NULL);
        o = ctl_send_at(ctl, server, "GET", PATH, NULL);
        trouble = archive_trouble(ctl, id);
        well_us = trouble == NULL ? mono_us() : well_us;
    }
    live(ctl, "");
    if (has(o, "awaits_backup") && trouble != NULL) {
        ctl_warn(ctl, textf(ctl,
                            "the archive of %s has no new backup yet: %s. Keep the former keys, "
                            "and run this again when it works",
                            id, trouble));
    }
    if (has(o, "reload_error")) {
        return fail(ctl, REFUSED, "%s could not restart: %s", id, s_of(o, "reload_error"));
    }
    return o == NULL ? ctl->outcome : DONE;
}

/* A merge of two copies of a partition reads the changes of both since they parted. */
static enum outcome history_check(struct ctl *ctl)
{
    const json_t *cluster = ctl_get(ctl, "/v1/cluster"), *reason;
    size_t i;

    json_array_foreach(json_object_get(cluster, "reasons"), i, reason)
    {
        const char *code = s_of(reason, "code");

        if (strcmp(code, "diverged") == 0 || strcmp(code, "replica_late") == 0) {
            (void)fail(ctl, LATER,
                       "the kept changes are needed to merge two copies of a partition. Settle "
                       "that first:");
            return advise(ctl, "kvsctl cluster status");
        }
    }
    return cluster == NULL ? ctl->outcome : DONE;
}

typedef enum outcome step_fn(struct ctl *ctl, const struct servers *all, const char *id);

/* Goes on past a server that fails, because the others may have a key only in memory. Moves it to
 * `failed`, and returns the first failure. */
static enum outcome step_all(struct ctl *ctl, struct servers *all, step_fn *step, json_t *failed)
{
    enum outcome first = DONE;

    for (size_t i = 0; first != INTERRUPTED && first != DENIED && i < json_array_size(all->ids);) {
        enum outcome how = step(ctl, all, json_string_value(json_array_get(all->ids, i)));

        first = first == DONE || how == INTERRUPTED ? how : first;
        if (how == DONE) {
            i++;
        } else {
            (void)json_array_append(failed, json_array_get(all->ids, i));
            (void)json_array_remove(all->ids, i);
        }
    }
    return first;
}

static enum outcome rewrite_all(struct ctl *ctl, struct servers *all)
{
    json_t *failed = json_array();
    enum outcome how = step_all(ctl, all, rewrite_one, failed), end;

    (void)json_array_append_new(ctl->documents, failed);
    if (how == INTERRUPTED || how == DENIED) {
        return how;
    }
    end = step_all(ctl, all, rewrite_end, failed);
    if (json_array_size(failed) > 0 && json_array_size(all->ids) > 0 && end != INTERRUPTED) {
        explain(ctl,
                textf(ctl, "All servers are done except %s.", list_text(ctl, failed, NULL, ", ")));
    }
    return how != DONE ? how : end;
}

static enum outcome rewrite_run(struct ctl *ctl)
{
    struct servers all = {0};
    enum outcome how = servers_find(ctl, &all);

    how = how == DONE && option_set(ctl, "drop-history") ? history_check(ctl) : how;
    catch_interrupt();
    return how == DONE ? rewrite_all(ctl, &all) : how;
}

static const struct option_row REWRITE_OPTIONS[] = {
    {"drop-history", NULL, "also delete kept changes of former keys;\nolder cursors then get 410",
     OPTION_FLAG},
    {NULL, NULL, NULL, 0},
};

const struct command ENCRYPTION_COMMANDS[] = {
    {"encryption", "status", "[SERVER..]", "show what is under which key, and what is readable",
     NULL,
     "kvsctl encryption status\n"
     "kvsctl encryption status storage-1 -o json",
     status_run, COMMAND_FIRST, NULL},
    {"encryption", "rewrite", "[SERVER..]", "put all data under the current keys, server by server",
     REWRITE_OPTIONS,
     "kvsctl encryption rewrite\n"
     "kvsctl encryption rewrite --drop-history",
     rewrite_run, 0, NULL},
    {.noun = NULL},
};
