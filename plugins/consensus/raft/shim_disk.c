/* SPDX-License-Identifier: MIT
 *
 * The part of the safety shim between the library and the disk: rules 1, 4, 5, 20, 21 and 23.
 * After an error, the member stops; see shim.h. */
#include "shim.h"

struct raft_shim_append {
    struct raft_io_append req; /* the request passed to the disk */
    struct raft_io_append *up; /* the request of the library */
    raft_io_append_cb cb;
    raft_term term; /* term in which it was submitted */
    struct raft_shim *shim;
    struct raft_shim_append *next; /* next one in `stuck` */
};

static void append_done(struct raft_shim_append *a, int status)
{
    struct raft_shim *s = a->shim;
    struct raft_io_append *up = a->up;
    raft_io_append_cb cb = a->cb;

    /* Rule 1: entries that were written in an older term must not be acknowledged to the current
     * leader. */
    s->suppress_acks = a->term != s->raft->current_term;
    raft_free(a);
    cb(up, !RAFT_LIB_HANDLES_ERRORS && raft_lib_closing(s->raft) ? RAFT_CANCELED : status);
    s->suppress_acks = false;
}

static void shim_append_cb(struct raft_io_append *req, int status)
{
    struct raft_shim_append *a = req->data;
    struct raft_shim *s = a->shim;

    s->appends_in_flight--;
    s->waited_ms = 0;
    if (raft_lib_closing(s->raft)) {
        /* The library is closing. Report success, so that it only releases the entries. After an
         * error, it would truncate beyond the end of the log. */
        append_done(a, 0);
        return;
    }
    if (status != 0) {
        raft_shim_fail(s, "append to the log failed: %.100s", s->io->errmsg);
    }
    if (s->dead) {
        a->next = s->stuck;
        s->stuck = a;
        return;
    }
    append_done(a, 0);
    raft_shim_step(s);
}

static int shim_append(struct raft_io *io, struct raft_io_append *req,
                       const struct raft_entry entries[], unsigned n, raft_io_append_cb cb)
{
    struct raft_shim *s = raft_shim_of(io);
    struct raft_shim_append *a = s->dead && RAFT_LIB_HANDLES_ERRORS ? NULL : raft_malloc(sizeof *a);
    int rv;

    if (a == NULL || !raft_lib_log_add(&s->log, s->raft, entries, n)) {
        raft_free(a);
        raft_shim_fail(s, "out of memory");
        return raft_lib_error(RAFT_NOMEM);
    }
    *a = (struct raft_shim_append){
        .up = req, .cb = cb, .term = s->raft->current_term, .shim = s, .req = {.data = a}};
    req->cb = cb;
    if (s->appends_in_flight++ == 0 && !s->dead) {
        io->errmsg[0] = '\0'; /* see raft_shim_disk_check */
    }
    rv = s->dead ? RAFT_IOERR : s->below.append(io, &a->req, entries, n, shim_append_cb);
    if (rv != 0) {
        raft_shim_fail(s, "append to the log failed: %.100s", io->errmsg);
        s->appends_in_flight--;
        if (RAFT_LIB_HANDLES_ERRORS) {
            raft_free(a);
        } else {
            a->next = s->stuck;
            s->stuck = a;
        }
    }
    return raft_lib_error(rv);
}

/* Called when the leader's snapshot was written. Before that, the library has discarded its log. If
 * writing fails, the library would continue with neither log nor snapshot, so the member stops. */
static void shim_put_cb(struct raft_io_snapshot_put *req, int status)
{
    struct raft_shim *s = req->data;

    if (raft_lib_closing(s->raft)) {
        s->put_cb(s->put_up, RAFT_LIB_HANDLES_ERRORS ? status : RAFT_CANCELED);
        return;
    }
    if (status != 0) {
        raft_shim_fail(s, "writing %s snapshot failed: %.100s", s->put_own ? "a" : "the leader's",
                       s->io->errmsg);
    }
    if (s->dead) {
        s->put_stuck = true;
        return;
    }
    s->replaces_log = s->replaces_log && !s->put_replaces;
    s->put_cb(s->put_up, 0);
    if (!RAFT_LIB_RESTORES_LISTS && !s->put_own) {
        s->raft->configuration_uncommitted_index = 0; /* the log that had this list is gone */
    }
    raft_shim_step(s);
}

static int shim_load(struct raft_io *io, raft_term *term, raft_id *vote,
                     struct raft_snapshot **snapshot, raft_index *start,
                     struct raft_entry *entries[], size_t *n)
{
    struct raft_shim *s = raft_shim_of(io);
    int rv = s->below.load(io, term, vote, snapshot, start, entries, n);

    if (rv == 0 && *snapshot != NULL) {
        raft_shim_snapshot_conf(s, *snapshot);
    }
    if (rv == 0) {
        s->disk_term = *term;
        s->disk_vote = *vote;
        (void)raft_lib_log_cut(&s->log, *start);
        if (!raft_lib_log_add(&s->log, s->raft, *entries, *n)) {
            raft_shim_fail(s, "out of memory");
        }
    }
    return rv;
}

static int shim_put(struct raft_io *io, unsigned trailing, struct raft_io_snapshot_put *req,
                    const struct raft_snapshot *snapshot, raft_io_snapshot_put_cb cb)
{
    struct raft_shim *s = raft_shim_of(io);
    unsigned kept = trailing; /* on disk */
    int rv;

    raft_shim_snapshot_conf(s, snapshot);
    if (s->replaces_log && snapshot->index == raft_shim_last_index(s->raft) &&
        s->appends_in_flight == 0) {
        kept = 0;
    }
    if (kept > 0 && RAFT_LIB_HANDLES_ERRORS) {
        /* If a snapshot of this member's own state cannot be written, the log is still complete. */
        return s->below.snapshot_put(io, trailing, req, snapshot, cb);
    }
    req->cb = cb;
    s->put = (struct raft_io_snapshot_put){.data = s};
    s->put_up = req;
    s->put_cb = cb;
    s->put_own = trailing > 0;
    s->put_replaces = kept == 0;
    if (trailing == 0) {
        s->log.count = 0;
    }
    rv = s->dead ? RAFT_IOERR : s->below.snapshot_put(io, kept, &s->put, snapshot, shim_put_cb);
    if (rv != 0) {
        raft_shim_fail(s, "writing %s snapshot failed", s->put_own ? "a" : "the leader's");
        s->put_stuck = !RAFT_LIB_HANDLES_ERRORS;
    }
    return raft_lib_error(rv);
}

static int shim_truncate(struct raft_io *io, raft_index index)
{
    struct raft_shim *s = raft_shim_of(io);
    int rv;

    if (!raft_lib_log_cut(&s->log, index)) {
        return 0; /* 0.22 calls this before every append */
    }
    if (raft_lib_taking(s->raft) || raft_lib_installing(s->raft)) {
        /* Rule 5. shim_recv already drops the messages that would cause this, so this is only a
         * second check. */
        raft_shim_fail(s, "the log must not be truncated while a snapshot is being written");
    }
    if (s->dead) {
        return raft_lib_error(RAFT_IOERR);
    }
    rv = s->below.truncate(io, index);
    if (rv != 0) {
        raft_shim_fail(s, "truncating the log failed");
    }
    return raft_lib_error(rv);
}

/* Rule 21: 0.22 always writes both term and vote. Writing the same term again would erase the vote
 * for a moment. It also starts its election timer before these syncs, instead of after them. */
static void note_vote(struct raft_shim *s, raft_term term, raft_id vote)
{
    s->disk_term = term;
    s->disk_vote = vote;
    if (RAFT_LIB_NEEDS_RULE(21) && s->raft->state != RAFT_LEADER) {
        s->raft->election_timer_start = s->io->time(s->io);
    }
}

static int shim_set_term(struct raft_io *io, raft_term term)
{
    struct raft_shim *s = raft_shim_of(io);
    int rv;

    if (RAFT_LIB_NEEDS_RULE(21) && term == s->disk_term) {
        return 0;
    }
    rv = s->dead ? RAFT_IOERR : s->below.set_term(io, term);
    note_vote(s, term, 0);
    if (rv != 0) {
        raft_shim_fail(s, "writing the term failed");
    }
    return raft_lib_error(rv);
}

static int shim_set_vote(struct raft_io *io, raft_id id)
{
    struct raft_shim *s = raft_shim_of(io);
    int rv;

    if (RAFT_LIB_NEEDS_RULE(21) && id == s->disk_vote) {
        return 0;
    }
    rv = s->dead ? RAFT_IOERR : s->below.set_vote(io, id);
    note_vote(s, s->disk_term, id);
    if (rv != 0) {
        raft_shim_fail(s, "writing the vote failed");
    }
    return raft_lib_error(rv);
}

/* Rule 20: raft_uv 0.22 does not report a failed write. It only leaves the text of the error. */
void raft_shim_disk_check(struct raft_shim *s)
{
    if (RAFT_LIB_NEEDS_RULE(20) && s->appends_in_flight > 0 && s->io->errmsg[0] != '\0') {
        raft_shim_fail(s, "append to the log failed: %.100s", s->io->errmsg);
    }
}

/* A snapshot of this member's own state does not count: the log works without it. */
void raft_shim_disk_tick(struct raft_shim *s)
{
    if (s->appends_in_flight == 0 && !raft_lib_installing(s->raft)) {
        s->waited_ms = 0;
    } else if (!raft_shim_stalled(s)) {
        s->waited_ms += s->tick_ms;
    }
}

bool raft_shim_stalled(const struct raft_shim *s)
{
    return s->waited_ms >= RAFT_SHIM_STALL_MS;
}

void raft_shim_disk_init(struct raft_io *io)
{
    io->load = shim_load;
    io->snapshot_put = shim_put;
    io->append = shim_append;
    io->truncate = shim_truncate;
    io->set_term = shim_set_term;
    io->set_vote = shim_set_vote;
}

void raft_shim_disk_close(struct raft_shim *s)
{
    while (s->stuck != NULL) {
        struct raft_shim_append *a = s->stuck;

        s->stuck = a->next;
        append_done(a, 0);
    }
    if (s->put_stuck) {
        s->put_stuck = false;
        s->put_cb(s->put_up, RAFT_CANCELED);
    }
}
