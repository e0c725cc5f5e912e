/* SPDX-License-Identifier: MIT
 *
 * kvsctl redis copy --follow; see move.h.
 *
 * The names of changed keys are collected from before the first copy. Each round takes the names
 * first and then reads those keys, so a key that changes while it is read is named again. If
 * changes may have been missed, a sweep copies all keys, and deletes those that the source no
 * longer has.
 *
 * The switch waits until the chosen keys stop changing. A name alone does not prove a change: it
 * may be of another database, or the key may have expired. So those keys are compared first. */
#include <poll.h>
#include <termios.h>
#include <unistd.h>

#include "redis/move.h"

#define ROUND_MS     100u
#define COLLECT_US   50000u /* during a round, the longest time between looks for names */
#define QUIET_MS     2000u  /* the switch is complete after this time without a write */
#define RECONNECT_MS 120000u
#define SLOW_US      100000u /* a key that takes longer is copied at most a tenth of the time */
#define REST_FACTOR  9u

struct follower {
    struct move *move;
    struct marks marks;
    struct unnamed unnamed;
    json_t *resting; /* slow keys, by name: when each was copied, and how long that took */
    uint64_t collected_us;
    uint64_t resting_us;               /* to copy the changed keys that rest */
    uint64_t search_us, search_due_us; /* of unnamed_search */
    uint64_t sample_us;
    int is_quiet; /* in this round of the switch, no chosen key has changed so far */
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

void follow_listen(struct move *m)
{
    struct follower *f = m->follower;

    if (f != NULL && mono_us() - f->collected_us > COLLECT_US) {
        marks_collect(&f->marks, 0);
        f->collected_us = mono_us();
    }
}

static const char *text_of(struct kvs_slice name)
{
    return name.len == 0 ? "" : name.ptr;
}

void follow_note(struct move *m, const struct key *key, uint64_t state_digest, uint64_t took_us)
{
    struct follower *f = m->follower;
    const char *name = text_of(key->name);

    if (f == NULL) {
        return;
    }
    unnamed_note(&f->unnamed, key, state_digest);
    if (took_us > SLOW_US) {
        if (json_object_getn(f->resting, name, key->name.len) != NULL && m->state == KEY_OPEN) {
            move_note(m, key,
                      "is large and keeps changing. It is copied only now and then, and once more "
                      "at the switch");
        }
        (void)json_object_setn_new_nocheck(f->resting, name, key->name.len,
                                           json_pack("{s:I, s:I}", "at_us", (json_int_t)mono_us(),
                                                     "took_us", (json_int_t)took_us));
    }
    follow_listen(m);
}

int follow_has_seen(struct move *m, const struct key *key)
{
    if (m->follower == NULL) {
        return 0;
    }
    marks_collect(&m->follower->marks, 1);
    return json_object_getn(m->follower->marks.names, text_of(key->name), key->name.len) != NULL;
}

void follow_postpone(struct move *m, const struct key *key)
{
    move_note(m, key,
              "is too large to be read in one step, so it is copied only when it stops changing");
    marks_add(&m->follower->marks, key->name);
    m->follower->is_quiet = 0;
}

/* ---- rounds ---------------------------------------------------------------------------------- */

static void copy_keys(void *follower, uint32_t db, const struct kvs_slice *names, size_t count)
{
    struct follower *f = follower;
    struct move *m = f->move;

    if (f->is_quiet && count > 0 && move_route(m, db)->to < m->target->database_limit) {
        f->is_quiet = !verify_keys_differ(m, db, names, count);
    }
    read_into_gate(m, db, names, count);
}

static void delete_extra_keys(struct follower *f, const struct route *route)
{
    struct move *m = f->move;
    uint64_t count = 0;

    read_extra_names(m, route, count_names, &count);
    if (count > 0 && is_fine(&m->trouble)) {
        move_say(m, textf(m->ctl, "deleting %s in database %" PRIu32 " of %s that %s no longer has",
                          plural(m->ctl, count, "key", "keys"), route->to, m->target->label,
                          m->source->label));
        read_extra_names(m, route, copy_keys, f);
    }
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
    read_libraries(m);
    for (size_t i = 0; i < m->route_count; i++) {
        read_names(m, m->source, m->routes[i].from, copy_keys, f);
    }
    writer_flush(m->sink);
    indexes_copy(m);
    m->progress.subject = NULL;
    f->first = f->has_copied ? f->first : m->tally;
    for (size_t i = 0; f->has_swept && i < m->route_count; i++) {
        delete_extra_keys(f, &m->routes[i]);
    }
    writer_flush(m->sink);
    f->has_swept = 1;
    f->has_copied |= is_fine(&m->trouble);
}

static void copy_names(struct follower *f, const struct kvs_slice *names, size_t count)
{
    for (size_t i = 0; i < f->move->route_count; i++) { /* a name comes without its database */
        copy_keys(f, f->move->routes[i].from, names, count);
    }
}

static void copy_marked(struct follower *f, int is_all)
{
    struct move *m = f->move;
    json_t *taken = f->marks.names;
    struct kvs_slice names[NAMES_MAX];
    uint64_t begin_us = mono_us(), copied = m->tally.copied;
    size_t count = 0;

    f->marks.names = json_object();
    side_list_databases(m->source); /* after the names, so that it has their databases */
    move_add_routes(m, m->source);
    writer_prepare(m->sink);
    f->resting_us = 0;
    for (void *at = json_object_iter(taken); at != NULL; at = json_object_iter_next(taken, at)) {
        struct kvs_slice name = kvs_slice(json_object_iter_key(at), json_object_iter_key_len(at));
        const json_t *rest = json_object_getn(f->resting, name.ptr, name.len);

        if (!is_all && u_of(rest, "at_us") + REST_FACTOR * u_of(rest, "took_us") > begin_us) {
            marks_add(&f->marks, name);
            f->resting_us += u_of(rest, "took_us");
        } else {
            names[count++] = name;
        }
        if (count == NAMES_MAX) {
            copy_names(f, names, count);
            count = 0;
        }
    }
    copy_names(f, names, count);
    writer_flush(m->sink);
    if (!m->has_fixed_routes || m->source->kind->tracker->knows_databases) {
        f->is_quiet &= m->tally.copied == copied; /* also if a key got the value that it had */
    }
    f->round_count = json_object_size(taken);
    f->round_us = mono_us() - begin_us;
    json_decref(taken);
}

static void search(struct follower *f)
{
    uint64_t begin_us = mono_us();

    if (unnamed_search(&f->unnamed, copy_keys, f)) {
        f->is_quiet = 0;
    }
    f->search_us = mono_us() - begin_us;
    f->search_due_us = mono_us() + REST_FACTOR * f->search_us;
}

/* With is_all, the target then has every change from before the call. */
static void run_round(struct follower *f, int is_all)
{
    struct move *m = f->move;

    side_list_databases(m->source);
    side_keep_alive(m->target);
    marks_collect(&f->marks, is_all);
    unnamed_count(&f->unnamed);
    if (f->marks.has_unnamed && (is_all || mono_us() > f->search_due_us)) {
        search(f);
    }
    if (f->marks.needs_sweep && is_fine(&m->trouble)) {
        move_say(m, "some changes came without the names of their keys; copying all keys again");
        sweep(f);
    } else {
        copy_marked(f, is_all);
    }
}

/* Returns whether the work can continue. */
static int recover(struct follower *f)
{
    struct move *m = f->move;
    uint64_t end_us = mono_us() + RECONNECT_MS * UINT64_C(1000);

    if (m->trouble.is_passing) {
        move_say(m, textf(m->ctl, "%s; retrying for up to %u minutes", m->trouble.why,
                          RECONNECT_MS / 60000));
    }
    while (m->trouble.is_passing && !interrupted && mono_us() < end_us) {
        m->trouble = (struct trouble){.ctl = m->ctl};
        pause_ms(500);
        m->source->kind->reconnect(m->source);
        m->target->kind->reconnect(m->target);
        writer_forget(m->sink);
        marks_begin(&f->marks, m);
        f->has_swept = 1;
    }
    if (m->target->is_in_doubt && is_fine(&m->trouble)) {
        (void)ctl_lose(m->ctl, "--lose changes", /* going on, so that verify can pass */
                       "%s does not allow CLIENT INFO and CLIENT KILL, so a write may still arrive "
                       "on the lost connection: run kvsctl redis verify before you use the copy",
                       m->target->label);
        m->target->is_in_doubt = 0;
    }
    return is_fine(&m->trouble);
}

/* ---- the switch ------------------------------------------------------------------------------ */

static struct kvs_slice replication_of(struct side *s)
{
    return s->kind->info(s, "replication").text;
}

/* After a failover, the former primary does not know for a while that it was replaced. */
static void check_replicas(struct follower *f)
{
    struct move *m = f->move;
    struct kvs_slice info = replication_of(m->source);

    if (kvs_slice_eq_str(info_value(info, "role"), "master") &&
        number_of(info_value(info, "connected_slaves")) < f->replica_count) {
        move_risk(m, NULL, LAPSE_CHANGES,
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

    f->sample_us = ctl->err_tty ? verify_sample_us(m) : 0;
    if (has_keyboard()) { /* an Enter from before the question does not answer it */
        (void)tcflush(STDIN_FILENO, TCIFLUSH);
    }
    move_say(m, textf(ctl, "copied %s, and following. Stop the programs that write to %s, then %s.",
                      plural(ctl, f->first.copied, "key", "keys"), m->source->label,
                      isatty(STDIN_FILENO) ? "press Enter"
                                           : textf(ctl, "run: kill -USR1 %ld", (long)getpid())));
    while (!is_switching && recover(f)) {
        run_round(f, 0);
        (void)snprintf(line, sizeof line,
                       "following: %" PRIu64 " keys behind; a switch would take about %" PRIu64
                       " s",
                       f->round_count,
                       (f->round_us + f->resting_us + f->search_us + f->sample_us) / 1000000 +
                           QUIET_MS / 1000 + 1);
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
        uint64_t evictions = side_evictions(m->source);

        round_us = mono_us();
        written_us = is_orphan ? round_us : written_us;
        if (is_orphan && !was_orphan) {
            move_say(m, textf(m->ctl,
                              "%s may lack writes; waiting until its primary is back. To switch "
                              "without them, send it REPLICAOF NO ONE",
                              m->source->label));
        }
        was_orphan = is_orphan;
        f->is_quiet = !is_first;
        run_round(f, 1);
        m->evictions = evictions;
        if (!f->is_quiet || !is_fine(&m->trouble)) {
            written_us = round_us;
            if (!is_first && !has_warned && round_us - begin_us > QUIET_MS * UINT64_C(1000)) {
                move_say(m, textf(m->ctl, "%s is still being written to; waiting until that stops",
                                  m->source->label));
                has_warned = 1;
            }
        }
        pause_ms(ROUND_MS);
    }
    read_libraries(m);
    writer_flush(m->sink);
    indexes_copy(m);
    check_replicas(f);
}

void follow(struct move *m)
{
    struct follower f = {.move = m, .resting = json_object()};

    (void)sigaction(SIGUSR1, &(struct sigaction){.sa_handler = on_switch, .sa_flags = SA_RESTART},
                    NULL);
    m->follower = &f;
    m->source->is_retried = m->target->is_retried = 1;
    marks_begin(&f.marks, m);
    unnamed_begin(&f.unnamed, &f.marks);
    f.replica_count = number_of(info_value(replication_of(m->source), "connected_slaves"));
    while (!f.has_copied && recover(&f)) {
        sweep(&f);
    }
    if (f.has_copied) {
        move_note_unused_patterns(m);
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
    unnamed_end(&f.unnamed);
    json_decref(f.resting);
}

void follow_conclude(struct move *m)
{
    uint64_t compared = 0;

    if (is_fine(&m->trouble) && verify_sample(m, &compared) > 0) {
        trouble_set(
            &m->trouble, TROUBLE,
            "the copy differs from %s, so do not switch. Has a program written to either side?",
            m->source->label);
    }
    if (is_fine(&m->trouble) && !m->ctl->has_lost) {
        move_say(
            m, textf(m->ctl,
                     "no changes for %u s; compared %s. Start the programs with the address of %s.",
                     QUIET_MS / 1000, plural(m->ctl, compared, "key", "keys"), m->target->label));
    }
}
