/* SPDX-License-Identifier: MIT
 *
 * kvsctl redis copy, and the declarations of all commands for Redis; see move.h. */
#include <errno.h>
#include <limits.h>
#include <poll.h>
#include <sys/stat.h>
#include <unistd.h>

#include "redis/move.h"
#include "redis/rdb_file.h"

#define PIPE_WAIT_MS  200
#define FILE_IS_MIXED "kvs has changed meanwhile, so the file may not show a single point in time"

#define STRING_NOTE "holds JSON, but arrives as a plain string, like all that --as-json leaves out"

static struct counts counts_of(struct move *m, struct side *s)
{
    uint32_t dbs[DATABASES_MAX];

    for (size_t i = 0; i < m->route_count; i++) {
        dbs[i] = s == m->source ? m->routes[i].from : m->routes[i].to;
    }
    return s->kind->counts(s, dbs, m->route_count);
}

/* Copies all keys. Returns whether any program has written to the source meanwhile. */
static int read_once(struct move *m, const char *subject)
{
    int is_kvs = m->source->kind == &KVS_SIDE, has_changed;
    struct marks marks = {0};
    uint64_t before = 0, after;

    if (is_kvs) {
        marks_await_writes(&marks, m);
    } else {
        before = counts_of(m, m->source).records;
    }
    move_progress(m, subject);
    read_all(m);
    move_note_unused_patterns(m);
    if (is_kvs) {
        has_changed = marks_show_writes(&marks);
    } else {
        after = counts_of(m, m->source).records; /* a snapshot of a server resets it */
        has_changed = after != before && after > 0;
    }
    marks_end(&marks);
    return has_changed && is_fine(&m->trouble);
}

/* ---- from a file ----------------------------------------------------------------------------- */

/* Returns 0 at the end, or after an interrupt. A failure makes the file look cut off. */
static size_t pipe_read(int fd, char *to, size_t size)
{
    ssize_t n;

    while (!interrupted &&
           poll(&(struct pollfd){.fd = fd, .events = POLLIN}, 1, PIPE_WAIT_MS) == 0) {
    }
    n = interrupted ? 0 : read(fd, to, size);
    return n > 0 ? (size_t)n : 0;
}

/* A file is read more than once, so a pipe is copied into a temporary one. */
static FILE *file_open(struct trouble *t, const char *path)
{
    FILE *in = strcmp(path, "-") == 0 ? fdopen(dup(STDIN_FILENO), "r") : fopen(path, "re"), *copy;
    char chunk[BUFSIZ];
    struct stat st;
    size_t n;

    if (in == NULL || fstat(fileno(in), &st) != 0) {
        trouble_set(t, errno == ENOENT ? MISSING : REFUSED, "%s: %s%s", path, strerror(errno),
                    strchr(path, ':') != NULL ? ". For a server, write redis://HOST:PORT" : "");
    } else if (S_ISDIR(st.st_mode)) {
        trouble_set(t, REFUSED,
                    "%s is a folder. Name its dump.rdb; or, for append-only files, start Redis on "
                    "a copy of them, and copy from redis://HOST:PORT",
                    path);
    }
    if (in == NULL || !is_fine(t) || S_ISREG(st.st_mode)) {
        return in;
    }
    copy = fdopen(temporary_open(), "w+");
    need_memory(copy != NULL);
    while ((n = pipe_read(fileno(in), chunk, sizeof chunk)) > 0 && fwrite(chunk, 1, n, copy) == n) {
    }
    if (n > 0 || fflush(copy) != 0) {
        trouble_set(t, REFUSED,
                    "there is no room for a temporary copy. Name a file, or set TMPDIR to a folder "
                    "with more space");
    }
    (void)fclose(in);
    return copy;
}

/* Passes the whole file through the gate. Returns the bits of its losses. */
static uint32_t file_read(struct move *m, FILE *file, const char *path, const char *subject)
{
    struct rdb r = {.file = file, .sink = &m->gate};
    uint32_t losses = 0;

    if (!is_fine(&m->trouble)) {
        return 0;
    }
    progress_begin(&m->progress, subject, "keys", m->progress.done);
    m->tally = (struct tally){0};
    (void)json_object_clear(m->named);
    if (fseek(file, 0, SEEK_SET) != 0 || !rdb_read(&r)) {
        trouble_set(&m->trouble, REFUSED, "%s: %s%s", path, r.wrong,
                    !m->has_written ? ". Nothing was written" : "");
    }
    m->is_base = r.is_base;
    m->has_indexes = r.has_indexes;
    if (r.lacks_checksum && !m->is_survey && is_fine(&m->trouble)) {
        move_note(m, NULL, "the file has no checksum, so damage within a value cannot be detected");
    }
    for (size_t i = 0; i < LOSS_COUNT; i++) {
        losses |= m->tally.losses[i] > 0 ? 1u << i : 0;
    }
    return losses;
}

/* Checks the file before anything is written. The target is asked only about one that is intact. */
static void file_survey(struct move *m, FILE *file, const char *path)
{
    const uint32_t probed = 1u << LOSS_GROUPS | 1u << LOSS_FIELD_DEADLINES | 1u << LOSS_FUNCTIONS;
    const char *words = "";
    uint32_t losses;

    m->is_survey = m->is_silent = 1;
    m->lacking = probed;
    losses = file_read(m, file, path, "checking");
    m->sink = NULL;
    move_probe(m);
    losses &= ~m->allowed & (m->lacking | ~probed);
    m->is_silent = 0;
    losses = losses == 0 ? 0 : file_read(m, file, path, "checking");
    for (size_t i = 0; i < LOSS_COUNT; i++) {
        words = (losses & 1u << i) == 0
                    ? words
                    : textf(m->ctl, "%s%s%s", words, *words == '\0' ? "" : ",", LOSS_NAMES[i]);
    }
    if ((losses & ~m->allowed) != 0) {
        trouble_set(&m->trouble, REFUSED, "nothing was written. To copy the rest, add --lose %s",
                    words);
    }
    m->is_survey = 0;
    if (m->is_base && is_fine(&m->trouble)) {
        move_risk(
            m, NULL, LAPSE_LOG,
            "this is the base of an append-only log, and lacks the changes in its other files. "
            "Start Redis on a copy of its folder, and copy from redis://HOST:PORT");
    }
    if (m->has_indexes && m->pattern == NULL && is_fine(&m->trouble)) {
        move_risk(m, NULL, LAPSE_INDEXES,
                  "the file has search indexes, which only a server can show. Start Redis on a "
                  "copy of it, and copy from redis://HOST:PORT");
    }
}

/* ---- to a file ------------------------------------------------------------------------------- */

/* The file that a symbolic link leads to. That must be replaced, and not the link. */
static const char *link_resolve(struct ctl *ctl, const char *path)
{
    char real[PATH_MAX];
    struct stat st;

    return lstat(path, &st) == 0 && S_ISLNK(st.st_mode) && realpath(path, real) != NULL
               ? textf(ctl, "%s", real)
               : path;
}

static int is_host_and_port(const char *word)
{
    const char *colon = strchr(word, ':');

    return colon != NULL && strchr(word, '/') == NULL && number_of(kvs_slice_str(colon + 1)) > 0;
}

static enum rdb_code deadlines_code_of(const struct ctl *ctl)
{
    const char *format = option_text(ctl, "format");

    return format == NULL                      ? 0
           : strcmp(format, FORMAT_REDIS) == 0 ? RDB_HASH_DEADLINES
                                               : RDB_HASH_DEADLINES_VALKEY;
}

static void file_write(struct move *m, const char *path)
{
    char *temporary = textf(m->ctl, "%s.XXXXXX", path);
    struct stat st;
    int exists = stat(path, &st) == 0, fd, error;

    if (exists && (!S_ISREG(st.st_mode) || !option_set(m->ctl, "replace"))) {
        trouble_set(&m->trouble, REFUSED, "%s already exists%s", path,
                    S_ISREG(st.st_mode) ? ". To overwrite it, add --replace"
                                        : ", and is not a regular file");
    }
    if (exists && is_fine(&m->trouble)) {
        plan_file(m, path, (uint64_t)st.st_size);
    }
    if (!is_fine(&m->trouble) || option_set(m->ctl, "dry-run")) {
        return;
    }
    (void)signal(SIGXFSZ, SIG_IGN); /* a limit on the size of files is an error like others */
    fd = mkstemp(temporary);
    if (fd < 0) {
        trouble_set(&m->trouble, REFUSED, "cannot write %s: %s", path, strerror(errno));
        return;
    }
    if (exists && fchown(fd, st.st_uid, st.st_gid) == 0) { /* its server must still read it */
        (void)fchmod(fd, st.st_mode & 0777);
    }
    m->string_note = STRING_NOTE;
    m->sink = rdb_file_new(fd, has_new_streams(m->ctl), deadlines_code_of(m->ctl));
    move_probe(m);
    indexes_copy(m);
    if (read_once(m, path)) {
        if (m->pattern == NULL) {
            move_risk(m, NULL, LAPSE_CHANGES, FILE_IS_MIXED ". Stop the programs that write to it");
        } else {
            move_note(m, NULL, FILE_IS_MIXED); /* perhaps only other keys have changed */
        }
    }
    error = rdb_file_end(m->sink);
    if (error != 0 || (is_fine(&m->trouble) && rename(temporary, path) != 0)) {
        m->trouble.how = DONE;
        trouble_set(&m->trouble, REFUSED, "cannot write %s: %s", path,
                    strerror(error != 0 ? error : errno));
    }
    if (!is_fine(&m->trouble)) {
        (void)unlink(temporary);
    }
    (void)close(fd);
}

/* ---- to a side ------------------------------------------------------------------------------- */

static const char *replication_id(struct side *s, uint32_t db)
{
    return kvs_arena_strdup(
        &s->trouble->ctl->arena,
        info_value(side_ask(s, db, "INFO replication", NULL).text, "master_replid"));
}

/* Whether a database would be copied onto itself, which would cut its collections short. */
static int has_same_database(struct move *m)
{
    for (const struct route *r = m->routes; r < m->routes + m->route_count; r++) {
        const char *id =
            r->from == r->to && side_may_have(m->source, r->from) && side_may_have(m->target, r->to)
                ? replication_id(m->source, r->from)
                : "";

        if (*id != '\0' && strcmp(id, replication_id(m->target, r->to)) == 0) {
            return 1;
        }
    }
    return 0;
}

static void check_sides(struct move *m)
{
    const struct side *server =
        m->source != NULL && !option_set(m->ctl, "to") ? m->source : m->target;

    if (server->is_other_kvs && option_set(m->ctl, "replace")) {
        trouble_set(
            &m->trouble, REFUSED,
            "%s is kvs too, and may be this very cluster, so --replace could delete the source",
            server->label);
    }
    if (m->source != NULL && server->is_other_kvs && has_same_database(m)) {
        trouble_set(&m->trouble, REFUSED,
                    "%s belongs to this kvs cluster, so the source is also the target",
                    server->label);
    }
    if (server->is_cluster_node && server == m->target) {
        trouble_set(&m->trouble, REFUSED,
                    "%s is a node of a Redis Cluster, which cannot be the target", server->label);
    } else if (server->is_cluster_node && !option_set(m->ctl, "merge")) {
        trouble_set(&m->trouble, REFUSED,
                    "%s is a node of a Redis Cluster, and has only a part of its keys. Stop the "
                    "programs, and copy each primary with --merge",
                    server->label);
    }
}

/* On the way back, only the user knows which strings are documents. */
static void check_json_target(struct move *m)
{
    int has_json = side_has_json(m->target);

    if (!has_json && option_set(m->ctl, "as-json")) {
        trouble_set(&m->trouble, REFUSED,
                    "%s lacks JSON.SET. Load its module for JSON, or leave out --as-json",
                    m->target->label);
    } else if (has_json && !option_set(m->ctl, "as-json") && !m->target->is_other_kvs &&
               is_fine(&m->trouble)) {
        move_note(m, NULL, "JSON documents arrive as strings, unless --as-json names their keys");
    } else if (has_json) {
        m->string_note = STRING_NOTE;
    }
}

static void make_plan(struct move *m, FILE *file, const char *path)
{
    m->is_survey = m->is_silent = 1;
    if (plan_begin(m) && path != NULL) {
        (void)file_read(m, file, path, "checking");
    }
    plan_end(m);
    m->is_survey = m->is_silent = 0;
    m->tally = (struct tally){0};
}

static void copy_once(struct move *m)
{
    int has_changed = read_once(m, m->source->label);
    int is_shared = m->has_fixed_routes || m->pattern != NULL; /* with other programs */

    writer_flush(m->sink);
    move_check_link(m, 1);
    if (has_changed && (!is_shared || verify_any_differs(m))) {
        move_risk(m, NULL, LAPSE_CHANGES,
                  textf(m->ctl,
                        "%s has changed meanwhile, so the copy may differ from it. Stop the "
                        "programs that write to it, or use --follow",
                        m->source->label));
    }
}

static void carry_out(struct move *m, FILE *file, const char *path)
{
    struct counts before = counts_of(m, m->target);

    m->sink = writer_new(m);
    if (option_set(m->ctl, "follow")) {
        follow(m);
    } else if (path != NULL) {
        writer_prepare(m->sink);
        (void)file_read(m, file, path, path);
    } else {
        writer_prepare(m->sink);
        copy_once(m);
        indexes_copy(m);
    }
    writer_flush(m->sink);
    writer_free(m->sink);
    if (counts_of(m, m->target).evictions > before.evictions) {
        trouble_set(&m->trouble, REFUSED, "%s has evicted keys during the copy: raise %s",
                    m->target->label, m->target->kind->memory_setting);
    }
    if (m->has_documents && !side_has_json(m->target)) {
        move_note(m, NULL,
                  "kvs has the JSON documents, but not their commands: " JSON_PLUGIN_ADVICE);
    }
    if (option_set(m->ctl, "follow")) {
        follow_conclude(m);
    }
}

static void side_write(struct move *m, const char *path)
{
    FILE *file = path == NULL ? NULL : file_open(&m->trouble, path);
    struct sizer *sizer = NULL;

    check_sides(m);
    move_check_link(m, !option_set(m->ctl, "follow"));
    if (m->target->kind == &SERVER_SIDE) {
        check_json_target(m);
    }
    if (is_fine(&m->trouble) && m->target->kind == &KVS_SIDE &&
        !option_set(m->ctl, "no-estimate")) {
        sizer = sizer_new(m);
        sizer->room.keeps_keys = option_set(m->ctl, "merge") || m->pattern != NULL;
    }
    if (path != NULL) {
        m->sink = sizer == NULL ? NULL : &sizer->sink;
        file_survey(m, file, path);
    } else {
        move_probe(m);
    }
    make_plan(m, file, path);
    if (sizer != NULL && is_fine(&m->trouble)) {
        if (path == NULL) {
            sizer_survey(sizer);
        }
        sizer_judge(sizer, !option_set(m->ctl, "dry-run"));
    }
    if (is_fine(&m->trouble) && !option_set(m->ctl, "dry-run") && path == NULL) {
        libraries_foresee(m);
        indexes_foresee(m);
    }
    if (is_fine(&m->trouble) && !option_set(m->ctl, "dry-run")) {
        carry_out(m, file, path);
    }
    if (file != NULL) {
        (void)fclose(file);
    }
}

/* ---- the command ----------------------------------------------------------------------------- */

static void report(const struct move *m, uint64_t ms)
{
    struct ctl *ctl = m->ctl;
    const struct tally *t = &m->tally;
    json_t *lost = json_object();

    for (size_t i = 0; i < LOSS_COUNT; i++) {
        if (t->losses[i] > 0) {
            (void)json_object_set_new(lost, LOSS_NAMES[i], json_integer((json_int_t)t->losses[i]));
        }
    }
    if (for_people(ctl)) {
        tell(ctl, "read %s: %s copied, %s expired, %s refused%s, %s",
             plural(ctl, t->read, "key", "keys"), number_text(ctl, t->copied),
             number_text(ctl, t->expired), number_text(ctl, t->refused),
             json_object_size(lost) > 0 ? "; see the warnings" : "", span_text(ctl, ms));
    } else {
        put_new(ctl,
                json_pack("{s:I, s:I, s:I, s:I, s:O}", "read", (json_int_t)t->read, "copied",
                          (json_int_t)t->copied, "expired", (json_int_t)t->expired, "refused",
                          (json_int_t)t->refused, "lost", lost),
                "copied");
    }
    json_decref(lost);
}

static enum outcome copy_run(struct ctl *ctl)
{
    const char *from = ctl->line.words[0], *to = option_text(ctl, "to"),
               *other = to != NULL ? to : from;
    uint64_t begin_us = mono_us();
    enum outcome how;
    struct move *m;

    if (other == NULL || *other == '\0' || (from != NULL && to != NULL)) {
        return fail(
            ctl, MISUSED,
            "name either a source, to copy into kvs, or a target with --to, to copy out of it");
    }
    if (option_set(ctl, "merge") && (option_set(ctl, "replace") || option_set(ctl, "follow"))) {
        return fail(ctl, MISUSED,
                    "--merge keeps other keys, which --replace and --follow would delete");
    }
    if (option_set(ctl, "follow") && !is_address(other)) {
        return fail(ctl, MISUSED, "--follow needs a server, as in redis://old:6379");
    }
    if (to == NULL && option_set(ctl, "as-json")) {
        return fail(ctl, MISUSED, "--as-json needs --to: a copy into kvs takes JSON keys anyway");
    }
    if (option_set(ctl, "old-streams") && has_new_streams(ctl)) {
        return fail(ctl, MISUSED,
                    "--old-streams does not go with --new-streams or --format " FORMAT_VALKEY);
    }
    if (to != NULL && strcmp(to, "-") == 0) {
        return fail(ctl, MISUSED, "--to needs the name of a file: it cannot write to a pipe");
    }
    if (to != NULL && is_host_and_port(to)) {
        return fail(ctl, MISUSED,
                    "for a server, write --to redis://HOST:PORT; for a file of that name, put ./ "
                    "before it");
    }
    m = to != NULL ? move_open(ctl, "", is_address(to) ? to : NULL)
                   : move_open(ctl, is_address(from) ? from : NULL, "");
    if (is_fine(&m->trouble) && m->target == NULL) {
        file_write(m, link_resolve(ctl, other));
    } else if (is_fine(&m->trouble)) {
        side_write(m, m->source == NULL ? other : NULL);
    }
    how = move_close(m);
    if (how == DONE && option_set(ctl, "dry-run")) {
        if (!m->has_announced) {
            tell(ctl, "would delete and replace nothing");
        }
    } else if (how == DONE) {
        report(m, (mono_us() - begin_us) / 1000);
    } else if (m->has_written) {
        explain(ctl,
                textf(ctl,
                      "The target may lack keys or changes. Do not use it; copy again with %s.",
                      option_set(ctl, "merge") ? "--merge --lose conflicts" : "--replace"));
    }
    return how;
}

static const struct option_row COPY_OPTIONS[] = {
    {"to", "URL|FILE", "copy from kvs to this server or RDB file", OPTION_TEXT},
    {"follow", NULL, "then copy changes, until Enter or SIGUSR1", OPTION_FLAG},
    {"replace", NULL, "first empty the databases that are copied to", OPTION_FLAG},
    {"merge", NULL, "keep the keys that the target has", OPTION_FLAG},
    {"dry-run", NULL, "only print what would be deleted or replaced", OPTION_FLAG},
    {"no-estimate", NULL, "do not check first whether the keys fit", OPTION_FLAG},
    {"format", FORMAT_REDIS "|" FORMAT_VALKEY,
     "write a file for that server or a later one,\nwith the expiry times of hash fields",
     OPTION_CHOICE},
    {"as-json", "PATTERN", "with --to: these strings become JSON keys;\nmay be repeated",
     OPTION_TEXT},
    {"new-streams", NULL, "write a file for Valkey 9.1, Redis 8.8 or later", OPTION_FLAG},
    {"old-streams", NULL, "write a file for an earlier server", OPTION_FLAG},
    {"lose", "WHAT,..",
     "accept these losses:\ngroups, field-deadlines, producers, functions,\n"
     "modules, large, databases, log, changes,\nindexes, json, conflicts; or all",
     OPTION_TEXT},
    OPTIONS_OF_KEYS,
    {NULL, NULL, NULL, 0},
};

static const struct option_row VERIFY_OPTIONS[] = {
    {"as-json", "PATTERN", "these documents must be JSON keys there;\nmay be repeated",
     OPTION_TEXT},
    {"lose", "changes", "accept a replica without a link to its primary", OPTION_CHOICES},
    OPTIONS_OF_KEYS,
    {NULL, NULL, NULL, 0},
};

static const struct option_row CHECK_OPTIONS[] = {OPTIONS_OF_KEYS, {NULL, NULL, NULL, 0}};

const struct command REDIS_COMMANDS[] = {
    {"redis", "check", "URL", "find what would not work in kvs", CHECK_OPTIONS,
     "kvsctl redis check redis://old:6379\nREDISCLI_AUTH=.. kvsctl redis check "
     "rediss://reader@old:6379",
     check_redis_run, 0, NULL},
    {"redis", "copy", "[URL|FILE]", "copy keys from Redis, or back", COPY_OPTIONS,
     "kvsctl redis copy redis://old:6379 --follow\nkvsctl redis copy dump.rdb --db 0=3\n"
     "kvsctl redis copy --to redis://old:6379 --follow --replace\nkvsctl redis copy --to dump.rdb",
     copy_run, COMMAND_NEEDS_FLOOR, NULL},
    {"redis", "verify", "URL", "compare all keys with those in kvs", VERIFY_OPTIONS,
     "kvsctl redis verify redis://old:6379", verify_run, COMMAND_NEEDS_FLOOR, NULL},
    {"redis", "pack", "TABLE", "convert existing collections to leaves", NULL,
     "kvsctl tables change redis-0 --packing leaves\nkvsctl redis pack redis-0", pack_run,
     COMMAND_NEEDS_FLOOR, NULL},
    {.noun = NULL},
};
