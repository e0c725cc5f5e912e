/* SPDX-License-Identifier: MIT
 *
 * consensus-raft: how far this member and its peers had got, and who may vote (rule 24).
 *
 * Raft assumes that a disk keeps what was synced. To notice when it has not, a member records the
 * end of its log outside of it (repair.c compares them). A directory that was set back as a whole
 * looks intact, so members also report their progress to each other, and remember it.
 *
 * consensus/progress has the numbers of struct raft_record, 8 bytes each, then their crc32c. It is
 * a lower bound. So it is written in the background and never synced, and a damaged one is
 * ignored. */
#include <errno.h>
#include <fcntl.h>
#include <stdio.h>
#include <unistd.h>

#include "../raft_private.h"
#include "kvs/batch.h"
#include "kvs/binary.h"

#define RECORD_SIZE  sizeof(struct raft_record)
#define NUMBER_COUNT (RECORD_SIZE / sizeof(uint64_t))

/* ---- the file -------------------------------------------------------------------------------- */

static int file_open(const struct raft_plugin *self, int flags)
{
    char path[RAFT_PATH_SIZE];

    (void)snprintf(path, sizeof path, "%s/consensus/progress", self->host->data_dir);
    return open(path, flags | O_CLOEXEC, 0640);
}

void raft_progress_read(struct raft_plugin *self)
{
    uint8_t bytes[RECORD_SIZE + sizeof(uint32_t)];
    uint64_t numbers[NUMBER_COUNT];
    int fd = self->identity.formed ? file_open(self, O_RDONLY) : -1;

    if (fd < 0) {
        return;
    }
    if (read(fd, bytes, sizeof bytes) == (ssize_t)sizeof bytes &&
        kvs_get_u32(bytes + RECORD_SIZE) == kvs_crc32c(0, bytes, RECORD_SIZE)) {
        for (size_t i = 0; i < NUMBER_COUNT; i++) {
            numbers[i] = kvs_get_u64(bytes + i * sizeof *numbers);
        }
        memcpy(&self->progress.record, numbers, RECORD_SIZE);
    } else {
        KVS_LOG(self->host, KVS_LOG_WARN, "file_damaged",
                "file=consensus/progress effect='it is written again'");
    }
    (void)close(fd);
}

/* Returns 0 or an errno. */
static int record_write(const struct raft_plugin *self, int syncs)
{
    uint8_t bytes[RECORD_SIZE + sizeof(uint32_t)];
    uint64_t numbers[NUMBER_COUNT];
    int fd = file_open(self, O_WRONLY | O_CREAT), e = 0;

    if (fd < 0) {
        return errno;
    }
    memcpy(numbers, &self->progress.written, RECORD_SIZE);
    for (size_t i = 0; i < NUMBER_COUNT; i++) {
        kvs_put_u64(bytes + i * sizeof *numbers, numbers[i]);
    }
    kvs_put_u32(bytes + RECORD_SIZE, kvs_crc32c(0, bytes, RECORD_SIZE));
    errno = ENOSPC; /* of a short write */
    if (write(fd, bytes, sizeof bytes) != (ssize_t)sizeof bytes || (syncs && fsync(fd) != 0)) {
        e = errno;
    }
    (void)close(fd);
    return e;
}

static void file_write(uv_work_t *work)
{
    /* After a failure, the former bound stays. */
    (void)record_write(KVS_CONTAINER_OF(work, struct raft_plugin, progress.work), 0);
}

int raft_progress_forget(struct raft_plugin *self, struct kvs_error *err)
{
    struct raft_progress_state *p = &self->progress;
    int e;

    p->written = p->record = (struct raft_record){.term = p->record.term + 1, .stored.index = 1};
    e = record_write(self, 1);
    return e == 0 ? 0 : kvs_err_os(err, e, "cannot write 'consensus/progress'");
}

static void on_written(uv_work_t *work, int status)
{
    (void)status;
    KVS_CONTAINER_OF(work, struct raft_progress_state, work)->is_writing = 0;
}

void raft_progress_end(struct raft_plugin *self)
{
    if (self->raft_started) {
        self->progress.written = self->progress.record;
        file_write(&self->progress.work);
    }
}

/* ---- this member ----------------------------------------------------------------------------- */

static struct raft_position position_at(const struct raft_plugin *self, raft_index index)
{
    return (struct raft_position){index == 0 ? 0 : raft_shim_log_term(&self->raft, index), index};
}

/* The end of the log on disk. The library does not know it while it installs a snapshot. */
static struct raft_position stored(const struct raft_plugin *self)
{
    return !self->raft_started || raft_lib_installing(&self->raft)
               ? self->progress.record.stored
               : position_at(self, self->raft.last_stored);
}

static void least_raise(struct raft_plugin *self, struct raft_position to)
{
    if (raft_position_before(self->shim.least, to)) {
        self->shim.least = to;
    }
}

static int has_caught_up(const struct raft_plugin *self)
{
    const struct raft *r = &self->raft;

    return raft_shim_leading(&self->shim) ||
           (r->state == RAFT_FOLLOWER && r->follower_state.current_leader.id != 0 &&
            !raft_lib_installing(r) && stored(self).term == r->current_term &&
            !raft_position_before(stored(self), self->shim.least));
}

/* If all other voters have reported, the longest of their logs has whatever this member has helped
 * to commit. It may vote for such a log. */
static void vote_if_informed(struct raft_plugin *self)
{
    const struct raft_configuration *list = &self->raft.configuration;
    struct raft_position longest = {0};

    for (unsigned i = 0; i < list->n; i++) {
        const struct raft_conn *c = raft_net_hears(self, list->servers[i].id);

        if (list->servers[i].role != RAFT_VOTER || list->servers[i].id == self->raft_id) {
            continue;
        }
        if (c == NULL || !c->has_reported) {
            return;
        }
        longest = raft_position_before(longest, c->report.stored) ? c->report.stored : longest;
    }
    least_raise(self, longest);
    self->shim.abstains = longest.index == 0;
}

void raft_progress_lack(struct raft_plugin *self, enum raft_lack lack)
{
    self->progress.lack = lack;
    self->shim.abstains = true;
    least_raise(self, self->progress.record.committed);
    KVS_LOG(self->host, KVS_LOG_WARN, "member_behind",
            "reason='%s' effect='it does not vote until it has caught up'",
            lack == LACK_LOG ? "its log is lost" : "another member has seen more of its log");
}

/* A stray older file can make a log long enough, but not give it this entry. */
static void sample_take(struct raft_plugin *self, raft_index commit)
{
    struct raft_record *rec = &self->progress.record;
    const struct raft_entry *e;

    for (raft_index i = commit;
         i > rec->committed.index && (e = raft_shim_log_entry(&self->raft, i)) != NULL; i--) {
        if (e->type == RAFT_COMMAND) {
            rec->sample_index = i;
            rec->sample_crc = kvs_crc32c(0, e->buf.base, e->buf.len);
            return;
        }
    }
}

static void record_update(struct raft_plugin *self)
{
    struct raft_record *rec = &self->progress.record;
    const struct raft *r = &self->raft;
    raft_index commit = r->commit_index < r->last_stored ? r->commit_index : r->last_stored;

    rec->term = self->shim.disk_term;
    rec->vote = self->shim.disk_vote;
    if (self->progress.lack == LACK_LOG) {
        return;
    }
    rec->stored = stored(self);
    if (commit > rec->committed.index && position_at(self, commit).term != 0) {
        sample_take(self, commit);
        rec->committed = position_at(self, commit);
    }
    self->shim.committed = rec->committed.index;
    rec->voter_count = 0;
    for (unsigned i = 0; i < r->configuration.n; i++) { /* a standby counts, too: it is not alone */
        rec->voter_count += r->configuration.servers[i].role == RAFT_VOTER ||
                            r->configuration.servers[i].id == self->raft_id;
    }
}

void raft_progress_step(struct raft_plugin *self)
{
    struct raft_progress_state *p = &self->progress;

    if (!self->raft_started || self->shim.dead) {
        return;
    }
    if (!p->is_current && has_caught_up(self)) {
        if (p->lack != LACK_NONE) {
            KVS_LOG(self->host, KVS_LOG_INFO, "member_caught_up", "index=%llu", stored(self).index);
        }
        p->is_current = 1;
        p->lack = LACK_NONE;
        self->shim.abstains = false;
    } else if (p->lack == LACK_SET_BACK && self->shim.abstains) {
        vote_if_informed(self);
    }
    record_update(self);
    if (!p->is_writing && memcmp(&p->record, &p->written, RECORD_SIZE) != 0) {
        p->written = p->record;
        p->is_writing = uv_queue_work(&self->loop, &p->work, file_write, on_written) == 0;
    }
}

/* ---- its peers ------------------------------------------------------------------------------- */

/* The place of a peer in the record; for a new one, that of the peer that was heard least. */
static size_t seen_place(const struct raft_record *rec, uint64_t instance)
{
    size_t least = 0;

    for (size_t i = 0; i < KVS_ARRAY_COUNT(rec->seen); i++) {
        if (rec->seen[i].instance == instance) {
            return i;
        }
        least = rec->seen[i].index < rec->seen[least].index ? i : least;
    }
    return least;
}

struct raft_report raft_progress_report(const struct raft_plugin *self, uint64_t to_instance)
{
    const struct raft_record *rec = &self->progress.record;
    const struct raft_seen *seen = &rec->seen[seen_place(rec, to_instance)];

    return (struct raft_report){stored(self), rec->committed,
                                seen->instance == to_instance ? seen->index : 0,
                                self->progress.is_current};
}

/* A leader would go on counting what the peer has lost, and never send it again. The library
 * forgets that only with the leadership, which a response of a later term ends. */
static void resign_if_misled(struct raft_conn *c)
{
    struct raft_plugin *self = c->self;
    const struct raft *r = &self->raft;
    const struct raft_server *peer = raft_member(self, c->peer_id);
    struct raft_message m = {.type = RAFT_IO_APPEND_ENTRIES_RESULT,
                             .server_id = c->peer_id,
                             .server_address = c->peer.address};

    if (r->state == RAFT_LEADER && peer != NULL &&
        c->report.stored.index <
            raft_lib_match_index(r, (unsigned)(peer - r->configuration.servers))) {
        m.append_entries_result.term = r->current_term + 1;
        self->net.recv(&self->io, &m);
    }
}

void raft_progress_take(struct raft_conn *c)
{
    struct raft_plugin *self = c->self;
    struct raft_progress_state *p = &self->progress;
    struct raft_seen *seen = &p->record.seen[seen_place(&p->record, c->peer.instance)];
    const struct raft_report *report = &c->report;

    if (!self->raft_started || self->closing || self->shim.dead ||
        c->peer.cluster != self->identity.cluster) {
        return;
    }
    if (seen->instance != c->peer.instance || seen->index < report->committed.index ||
        report->is_current) {
        *seen = (struct raft_seen){c->peer.instance, report->committed.index};
    }
    least_raise(self, report->committed);
    if (!p->is_current && p->lack == LACK_NONE && stored(self).index < report->seen_index) {
        raft_progress_lack(self, LACK_SET_BACK);
    }
    if (!c->has_reported && !report->is_current) {
        resign_if_misled(c);
    }
    c->has_reported = 1;
}
