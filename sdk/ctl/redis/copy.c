/* SPDX-License-Identifier: MIT
 *
 * kvsctl redis copy, and the declarations of all commands for Redis; see move.h. */
#include <errno.h>
#include <limits.h>
#include <poll.h>
#include <sys/stat.h>
#include <unistd.h>

#include "redis/move.h"
#include "redis/rdb.h"

#define PEEK_MS      10000u
#define PIPE_WAIT_MS 200

/* What the leaders of the tables of a move have counted, or a server. */
struct counts {
    uint64_t records, evictions;
};

static struct counts counts_of(struct move *m, struct side *s)
{
    char table[KVS_TABLE_NAME_SIZE_MAX + 1];
    struct counts sum = {0};

    if (!s->is_kvs) {
        struct kvs_slice info = side_ask(s, DB_PROBE, "INFO", NULL).text;

        sum.records = number_of(info_value(info, "rdb_changes_since_last_save"));
        sum.evictions = number_of(info_value(info, "evicted_keys"));
    }
    for (size_t i = 0; s->is_kvs && i < m->route_count && is_fine(&m->trouble); i++) {
        const char *path =
            path_of(m->ctl, "/v1/tables/%s/partitions",
                    side_table(s, s == m->source ? m->routes[i].from : m->routes[i].to, table));
        const json_t *p =
            json_array_get(json_object_get(ctl_peek(m->ctl, NULL, path, PEEK_MS), "partitions"), 0);
        const json_t *leader =
            find_in(json_object_get(p, "replica_status"), "node", s_of(p, "leader"));

        sum.records += u_of(leader, "leo");
        sum.evictions += u_of(leader, "evictions");
    }
    return sum;
}

/* Without --follow, nothing else reveals a program that still writes to the source. */
static void read_once(struct move *m, const char *subject)
{
    uint64_t before = counts_of(m, m->source).records, after;

    move_progress(m, subject);
    read_all(m);
    after = counts_of(m, m->source).records; /* a snapshot of a server resets it */
    if (after != before && after > 0 && is_fine(&m->trouble)) {
        move_warn(m, NULL,
                  textf(m->ctl, "%s has changed meanwhile, so the %s", m->source->label,
                        m->target == NULL ? "file may not be of a single moment"
                                          : "copy may differ from it. Stop the programs that write "
                                            "to it, or use --follow"));
    }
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
                    m->sink == NULL ? ". Nothing was written" : "");
    }
    if (r.is_base && m->sink != NULL) {
        move_warn(m, NULL,
                  "this is the base of an append-only log: the changes in its other files are not "
                  "copied");
    }
    if (r.lacks_checksum && m->sink != NULL && is_fine(&m->trouble)) {
        move_warn(m, NULL, "the file has no checksum, so damage within a value cannot be detected");
    }
    for (size_t i = 0; i < LOSS_COUNT; i++) {
        losses |= m->tally.losses[i] > 0 ? 1u << i : 0;
    }
    return losses;
}

/* Checks the file before anything is written. The target is asked only about one that is intact. */
static void file_survey(struct move *m, FILE *file, const char *path)
{
    const char *words = "";
    uint32_t losses;

    m->is_survey = m->is_silent = 1;
    m->lacking = 1u << LOSS_GROUPS | 1u << LOSS_FUNCTIONS;
    losses = file_read(m, file, path, "checking");
    move_probe(m);
    losses &= ~m->allowed & (m->lacking | ~(1u << LOSS_GROUPS | 1u << LOSS_FUNCTIONS));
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
    if (!is_fine(&m->trouble)) {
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
    m->sink = rdb_writer_new(fd);
    move_probe(m);
    read_once(m, path);
    error = rdb_writer_end(m->sink);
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
    const struct side *kvs = m->target->is_kvs ? m->target : m->source;

    for (const struct route *r = m->routes; r < m->routes + m->route_count; r++) {
        const char *id =
            r->from == r->to && side_may_have(kvs, r->to) ? replication_id(m->source, r->from) : "";

        if (*id != '\0' && strcmp(id, replication_id(m->target, r->to)) == 0) {
            return 1;
        }
    }
    return 0;
}

static void check_sides(struct move *m)
{
    const struct side *server = m->source != NULL && !m->source->is_kvs ? m->source : m->target;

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

/* --replace empties no database that the source does not use: it may be another program's. It may
 * also be left from an earlier copy, which only the user can know. */
static void name_kept_databases(struct move *m)
{
    for (size_t i = 0; !m->has_fixed_routes && i < m->target->database_count; i++) {
        const struct database *d = &m->target->databases[i];
        int is_kept = d->key_count > 0;

        for (size_t r = 0; r < m->route_count; r++) {
            is_kept &= m->routes[r].to != d->number;
        }
        if (is_kept) {
            move_warn(m, NULL,
                      textf(m->ctl,
                            "database %" PRIu32 " of %s keeps its %s, because the source has none "
                            "there. To empty it too, list it with the others in --db",
                            d->number, m->target->label,
                            plural(m->ctl, d->key_count, "key", "keys")));
        }
    }
}

static void side_write(struct move *m, const char *path)
{
    FILE *file = path == NULL ? NULL : file_open(&m->trouble, path);
    struct counts before;

    check_sides(m);
    if (path != NULL) {
        file_survey(m, file, path);
    } else {
        move_probe(m);
    }
    if (option_set(m->ctl, "replace") && is_fine(&m->trouble)) {
        name_kept_databases(m);
    }
    before = counts_of(m, m->target);
    m->sink = writer_new(m);
    if (option_set(m->ctl, "follow")) {
        follow(m);
    } else if (path != NULL) {
        writer_prepare(m->sink);
        (void)file_read(m, file, path, path);
    } else {
        writer_prepare(m->sink);
        read_once(m, m->source->label);
    }
    writer_flush(m->sink);
    writer_free(m->sink);
    if (counts_of(m, m->target).evictions > before.evictions) {
        trouble_set(&m->trouble, REFUSED, "%s has evicted keys during the copy: raise %s",
                    m->target->label,
                    m->target->is_kvs ? "max_bytes of the table or memory_limit" : "its maxmemory");
    }
    if (option_set(m->ctl, "follow")) {
        follow_conclude(m);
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
    if (how == DONE) {
        report(m, (mono_us() - begin_us) / 1000);
    } else if (m->has_written) {
        explain(ctl,
                textf(ctl,
                      "The target has only a part of the keys. Do not use it; copy again with %s.",
                      option_set(ctl, "merge") ? "--merge" : "--replace"));
    }
    return how;
}

static const struct option_row COPY_OPTIONS[] = {
    {"to", "URL|FILE", "copy from kvs to this server or RDB file", OPTION_TEXT},
    {"follow", NULL, "then copy changes, until Enter or SIGUSR1", OPTION_FLAG},
    {"replace", NULL, "first empty the databases that are copied to", OPTION_FLAG},
    {"merge", NULL, "keep the other keys of the target", OPTION_FLAG},
    {"lose", "WHAT,..",
     "go on without what the target cannot keep: groups,\nfield-deadlines, producers, functions, "
     "modules,\nlarge, databases; or all",
     OPTION_TEXT},
    OPTIONS_OF_KEYS,
    {NULL, NULL, NULL, 0},
};

static const struct option_row READ_OPTIONS[] = {OPTIONS_OF_KEYS, {NULL, NULL, NULL, 0}};

const struct command REDIS_COMMANDS[] = {
    {"redis", "check", "URL", "find what would not work in kvs", READ_OPTIONS,
     "kvsctl redis check redis://old:6379\nREDISCLI_AUTH=.. kvsctl redis check "
     "rediss://reader@old:6379",
     check_redis_run, 0, NULL},
    {"redis", "copy", "[URL|FILE]", "copy keys from Redis, or back", COPY_OPTIONS,
     "kvsctl redis copy redis://old:6379 --follow\nkvsctl redis copy dump.rdb --db 0=3\n"
     "kvsctl redis copy --to redis://old:6379 --follow --replace\nkvsctl redis copy --to dump.rdb",
     copy_run, 0, NULL},
    {"redis", "verify", "URL", "compare all keys with those in kvs", READ_OPTIONS,
     "kvsctl redis verify redis://old:6379", verify_run, 0, NULL},
    {.noun = NULL},
};
