/* SPDX-License-Identifier: MIT
 *
 * kvsctl redis copy --follow; see move.h.
 *
 * The names of changed keys are collected from before the first copy. Each round takes the names
 * first and then reads those keys, so a key that changes while it is read is named again. If
 * changes may have been missed, a sweep copies all keys, and deletes those that the source no
 * longer has. */
#include <poll.h>
#include <termios.h>
#include <unistd.h>

#include "redis/move.h"

#define ROUND_MS     100u
#define COLLECT_US   50000u /* during a round, the longest time between looks for names */
#define QUIET_MS     2000u  /* the switch is complete after this time without a write */
#define RECONNECT_MS 120000u
#define SLOW_US      100000u /* a key that takes longer is copied at most a tenth of the time */
#define SAMPLE_COUNT 10000u

/* Commands that change keys without naming them. */
struct unnamed {
    uint64_t swaps, of_streams;
    int is_unknown; /* the server does not count them for this user */
};

struct follower {
    struct move *move;
    struct marks marks;
    json_t *streams; /* the names of all that were read */
    json_t *resting; /* slow keys: by name, when each may be copied again */
    struct unnamed unnamed;
    uint64_t collected_us, key_begin_us;
    uint64_t slowest_us;            /* of the keys that rest */
    uint64_t round_us, round_count; /* of the last round */
    uint64_t replica_count;         /* of the source, at first */
    int has_swept;                  /* the target may have keys that the source has lost */
    int has_copied;                 /* a sweep has reached its end */
    struct tally first;             /* of that sweep */
};

static volatile sig_atomic_t is_switching;

static void on_switch(int signal)
{
    (void)signal;
    is_switching = 1;
}

static void say(struct move *m, const char *line)
{
    live(m->ctl, "");
    if (!m->ctl->quiet) {
        (void)fprintf(stderr, "%s\n", shown(m->ctl, line));
    }
}

void follow_listen(struct move *m)
{
    struct follower *f = m->follower;

    if (f != NULL && mono_us() - f->collected_us > COLLECT_US) {
        marks_collect(&f->marks, 0);
        f->collected_us = mono_us();
    }
}

void follow_note(struct move *m, const struct key *key, int is_done)
{
    struct follower *f = m->follower;
    const char *name = key->name.len == 0 ? "" : key->name.ptr;
    uint64_t now = f == NULL ? 0 : mono_us(), took;

    if (f == NULL) {
        return;
    }
    f->key_begin_us = f->key_begin_us == 0 ? now : f->key_begin_us; /* after its first page */
    took = now - f->key_begin_us;
    if (is_done && key->kind == KIND_STREAM) {
        (void)json_object_setn_new_nocheck(f->streams, name, key->name.len, json_null());
    }
    if (is_done && took > SLOW_US) {
        if (json_object_getn(f->resting, name, key->name.len) != NULL) {
            move_warn(m, key,
                      "is large and keeps changing. It is copied only now and then, and once more "
                      "at the switch");
            f->slowest_us = took > f->slowest_us ? took : f->slowest_us;
        }
        (void)json_object_setn_new_nocheck(f->resting, name, key->name.len,
                                           json_integer((json_int_t)now + 9 * (json_int_t)took));
    }
    f->key_begin_us = is_done ? 0 : f->key_begin_us;
    follow_listen(m);
}

/* ---- rounds ---------------------------------------------------------------------------------- */

/* `name` is that of a line of INFO commandstats. */
static int changes_streams(struct kvs_slice name)
{
    static const char *const READING[] = {"cmdstat_xinfo",
                                          "cmdstat_xlen",
                                          "cmdstat_xpending",
                                          "cmdstat_xrange",
                                          "cmdstat_xread",
                                          "cmdstat_xrevrange",
                                          NULL};

    return has_prefix(name, "cmdstat_x") && kvs_word_index(kvs_list_next(&name, '|'), READING) < 0;
}

static struct unnamed count_unnamed(struct side *s)
{
    struct reply r =
        s->is_kvs ? (struct reply){.type = 0} : side_ask(s, DB_PROBE, "INFO commandstats", NULL);
    struct unnamed u = {.is_unknown = r.type == '-'};
    struct kvs_slice value;

    while (r.text.len > 0) {
        struct kvs_slice name = info_next(&r.text, &value);

        u.swaps += kvs_slice_eq_str(name, "cmdstat_swapdb") ? info_number(value, "calls") : 0;
        u.of_streams += changes_streams(name) ? info_number(value, "calls") : 0;
    }
    return u;
}

static void sweep(struct follower *f)
{
    struct move *m = f->move;

    f->marks.needs_sweep = f->marks.has_unnamed = 0;
    (void)json_object_clear(f->marks.names);
    if (!f->has_copied) {
        m->tally.read = m->tally.copied = m->tally.expired = m->tally.refused = 0;
    }
    side_list_databases(m->source);
    move_add_routes(m, m->source);
    move_progress(m, m->source->label);
    writer_prepare(m->sink);
    read_all(m);
    writer_flush(m->sink);
    m->progress.subject = NULL;
    f->first = f->has_copied ? f->first : m->tally;
    for (size_t i = 0; f->has_swept && i < m->route_count; i++) {
        read_extra_names(m, &m->routes[i], read_into_gate, m);
    }
    writer_flush(m->sink);
    f->has_swept = 1;
    f->has_copied |= is_fine(&m->trouble);
}

static void copy_names(struct move *m, const struct kvs_slice *names, size_t count)
{
    for (size_t i = 0; i < m->route_count; i++) { /* a name comes without its database */
        read_into_gate(m, m->routes[i].from, names, count);
    }
}

static void copy_marked(struct follower *f, int is_all)
{
    struct move *m = f->move;
    json_t *taken = f->marks.names;
    struct kvs_slice names[NAMES_MAX];
    uint64_t begin_us = mono_us();
    size_t count = 0;

    f->marks.names = json_object();
    side_list_databases(m->source); /* after the names, so that it has their databases */
    move_add_routes(m, m->source);
    for (void *at = json_object_iter(taken); at != NULL; at = json_object_iter_next(taken, at)) {
        struct kvs_slice name = kvs_slice(json_object_iter_key(at), json_object_iter_key_len(at));

        if (!is_all && (uint64_t)json_integer_value(
                           json_object_getn(f->resting, name.ptr, name.len)) > begin_us) {
            (void)json_object_setn_new_nocheck(f->marks.names, name.ptr, name.len, json_null());
        } else if (move_matches(m, name)) {
            names[count++] = name;
        }
        if (count == NAMES_MAX) {
            copy_names(m, names, count);
            count = 0;
        }
    }
    copy_names(m, names, count);
    writer_flush(m->sink);
    f->round_count = json_object_size(taken);
    f->round_us = mono_us() - begin_us;
    json_decref(taken);
}

/* With is_all, the target then has every change from before the call. Returns whether it has
 * written a key; those that were deleted may just have expired. */
static int run_round(struct follower *f, int is_all)
{
    struct move *m = f->move;
    uint64_t copied = m->tally.copied;
    struct unnamed now;

    if (m->source->is_kvs) {
        side_list_databases(m->source);
    }
    side_keep_alive(m->target);
    marks_collect(&f->marks, is_all);
    now = count_unnamed(m->source);
    f->marks.needs_sweep |= now.swaps != f->unnamed.swaps || (is_all && f->marks.has_unnamed);
    f->unnamed.swaps = now.swaps;
    if (is_all &&
        (now.of_streams != f->unnamed.of_streams || now.is_unknown > f->unnamed.is_unknown)) {
        (void)json_object_update(f->marks.names, f->streams);
        f->unnamed = now;
    }
    if (!f->marks.needs_sweep || !is_fine(&m->trouble)) {
        copy_marked(f, is_all);
        return m->tally.copied > copied;
    }
    say(m, "some changes came without the names of their keys; copying all keys again");
    sweep(f);
    return 1;
}

/* Returns whether the work can continue. */
static int recover(struct follower *f)
{
    struct move *m = f->move;
    uint64_t end_us = mono_us() + RECONNECT_MS * UINT64_C(1000);

    if (m->trouble.is_passing) {
        say(m, textf(m->ctl, "%s; retrying for up to %u minutes", m->trouble.why,
                     RECONNECT_MS / 60000));
    }
    while (m->trouble.is_passing && !interrupted && mono_us() < end_us) {
        m->trouble = (struct trouble){.ctl = m->ctl};
        pause_ms(500);
        writer_forget(m->sink);
        side_reconnect(m->source);
        side_reconnect(m->target);
        marks_begin(&f->marks, m->source);
        f->has_swept = 1;
    }
    if (m->target->is_in_doubt && is_fine(&m->trouble)) {
        move_warn(
            m, NULL,
            textf(m->ctl,
                  "%s does not allow CLIENT INFO and CLIENT KILL, so a write may still arrive "
                  "on the lost connection: run kvsctl redis verify before you use the copy",
                  m->target->label));
        m->target->is_in_doubt = 0;
    }
    return is_fine(&m->trouble);
}

/* ---- the switch ------------------------------------------------------------------------------ */

static struct kvs_slice replication_of(struct side *s)
{
    return s->is_kvs ? kvs_slice("", 0) : side_ask(s, DB_PROBE, "INFO replication", NULL).text;
}

/* After a failover, the former primary does not know for a while that it was replaced. */
static void check_replicas(struct follower *f)
{
    struct move *m = f->move;
    struct kvs_slice info = replication_of(m->source);

    if (kvs_slice_eq_str(info_value(info, "role"), "master") &&
        number_of(info_value(info, "connected_slaves")) < f->replica_count) {
        move_warn(m, NULL,
                  textf(m->ctl,
                        "%s has lost a replica. If that is the primary now, the copy lacks its "
                        "writes: copy again from there, with --replace",
                        m->source->label));
    }
}

static int has_keyboard(void)
{
    return tcgetpgrp(STDIN_FILENO) == getpgrp(); /* a terminal, and not in the background */
}

static void wait_for_enter(uint64_t ms)
{
    char line[256];

    if (!has_keyboard()) {
        pause_ms(ms);
    } else if (poll(&(struct pollfd){.fd = STDIN_FILENO, .events = POLLIN}, 1, (int)ms) > 0 &&
               read(STDIN_FILENO, line, sizeof line) > 0) {
        is_switching = 1;
    }
}

static void follow_until_switch(struct follower *f)
{
    struct move *m = f->move;
    struct ctl *ctl = m->ctl;
    char line[200];

    if (has_keyboard()) { /* an Enter from before the question does not answer it */
        (void)tcflush(STDIN_FILENO, TCIFLUSH);
    }
    say(m, textf(ctl, "copied %s, and following. Stop the programs that write to %s, then %s.",
                 plural(ctl, f->first.copied, "key", "keys"), m->source->label,
                 isatty(STDIN_FILENO) ? "press Enter"
                                      : textf(ctl, "run: kill -USR1 %ld", (long)getpid())));
    while (!is_switching && recover(f)) {
        (void)run_round(f, 0);
        (void)snprintf(
            line, sizeof line,
            "following: %" PRIu64 " keys behind; a switch would take about %" PRIu64 " s",
            f->round_count, (f->round_us + f->slowest_us) / 1000000 + QUIET_MS / 1000 + 1);
        live(ctl, line);
        wait_for_enter(ROUND_MS);
    }
}

static void complete_switch(struct follower *f)
{
    struct move *m = f->move;
    uint64_t begin_us = mono_us(), written_us = begin_us, round_us = begin_us;
    int has_warned = 0, was_orphan = 0;

    for (int is_first = 1; round_us - written_us < QUIET_MS * UINT64_C(1000) && recover(f);
         is_first = 0) {
        int is_orphan = side_is_orphan(m->source);

        m->evictions = side_evictions(m->source);
        round_us = mono_us();
        written_us = is_orphan ? round_us : written_us;
        if (is_orphan && !was_orphan) {
            say(m, textf(m->ctl,
                         "%s may lack writes; waiting until its primary is back. To switch "
                         "without them, send it REPLICAOF NO ONE",
                         m->source->label));
        }
        was_orphan = is_orphan;
        if (run_round(f, 1) || !is_fine(&m->trouble)) {
            written_us = round_us;
            if (!is_first && !has_warned && round_us - begin_us > QUIET_MS * UINT64_C(1000)) {
                say(m, textf(m->ctl, "%s is still being written to; waiting until that stops",
                             m->source->label));
                has_warned = 1;
            }
        }
        pause_ms(ROUND_MS);
    }
    read_libraries(m);
    writer_flush(m->sink);
    check_replicas(f);
}

void follow(struct move *m)
{
    struct follower f = {.move = m, .streams = json_object(), .resting = json_object()};

    (void)sigaction(SIGUSR1, &(struct sigaction){.sa_handler = on_switch, .sa_flags = SA_RESTART},
                    NULL);
    m->follower = &f;
    m->source->is_retried = m->target->is_retried = 1;
    marks_begin(&f.marks, m->source);
    f.unnamed = count_unnamed(m->source);
    f.unnamed.is_unknown = 0;
    f.replica_count = number_of(info_value(replication_of(m->source), "connected_slaves"));
    while (!f.has_copied && recover(&f)) {
        sweep(&f);
    }
    if (f.has_copied) {
        follow_until_switch(&f);
        complete_switch(&f);
    }
    m->follower = NULL;
    m->source->is_retried = m->target->is_retried = 0;
    m->tally.read = f.first.read;
    m->tally.copied = f.first.copied;
    m->tally.expired = f.first.expired;
    m->tally.refused = f.first.refused;
    marks_end(&f.marks);
    json_decref(f.streams);
    json_decref(f.resting);
}

void follow_conclude(struct move *m)
{
    uint64_t compared = 0;

    if (is_fine(&m->trouble) && verify_sample(m, SAMPLE_COUNT, &compared) > 0) {
        trouble_set(
            &m->trouble, TROUBLE,
            "the copy differs from %s, so do not switch. Has a program written to either side?",
            m->source->label);
    }
    if (is_fine(&m->trouble)) {
        say(m, textf(m->ctl,
                     "no changes for %u s; compared %s. Start the programs with the address of %s.",
                     QUIET_MS / 1000, plural(m->ctl, compared, "key", "keys"), m->target->label));
    }
}
