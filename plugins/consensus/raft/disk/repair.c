/* SPDX-License-Identifier: MIT
 *
 * consensus-raft: a log that is damaged or shorter than it was, and a quorum that is lost.
 *
 * No part of such a log is used: the library numbers the entries of its newest files by those
 * before them, so after a missing file they would have wrong indexes. A member of a quorum sets the
 * log aside, and gets it again from the leader (rule 24). A single voter does not start. */
#include <dirent.h>
#include <inttypes.h>
#include <stdio.h>
#include <stdlib.h>

#include "../raft_private.h"
#include "kvs/batch.h"
#include "kvs/files.h"

#define LOST_TEXT "'consensus/log' ends at entry %llu, but had %llu" RAFT_LOST_ADVICE

/* ---- loading --------------------------------------------------------------------------------- */

static void loaded_free(struct raft_snapshot *take_snapshot, struct raft_entry *take_entries,
                        size_t n)
{
    if (take_snapshot != NULL) {
        raft_configuration_close(&take_snapshot->configuration);
        raft_free(take_snapshot->bufs[0].base);
        raft_free(take_snapshot->bufs);
        raft_free(take_snapshot);
    }
    for (size_t i = 0; i < n; i++) {
        if (i + 1 == n || take_entries[i + 1].batch != take_entries[i].batch) {
            raft_free(take_entries[i].batch);
        }
    }
    raft_free(take_entries);
}

/* Restores term and vote if their files are lost or older. */
static int vote_restore(struct raft_plugin *self, raft_term last, raft_term *term, raft_id *vote)
{
    const struct raft_record *rec = &self->progress.record;
    raft_term least = rec->term > last ? rec->term : last;
    int rv = 0;

    if (*term < least) {
        *term = least;
        *vote = 0;
        rv = self->shim.below.set_term(&self->io, least);
    }
    if (rv == 0 && *term == rec->term && rec->vote != 0 && *vote != rec->vote) {
        *vote = rec->vote;
        rv = self->shim.below.set_vote(&self->io, *vote);
    }
    return rv;
}

static int end_check(struct raft_plugin *self, struct raft_position end)
{
    struct raft_record *rec = &self->progress.record;

    rec->closed_index = rec->voter_count > 1 ? 0 : end.index; /* a follower may truncate */
    if (!raft_position_before(end, rec->stored)) {
        return 0;
    }
    if (end.index == 0 && rec->voter_count > 1) {
        raft_progress_lack(self, LACK_LOG);
        return 0;
    }
    (void)snprintf(self->io.errmsg, sizeof self->io.errmsg, LOST_TEXT, end.index,
                   rec->stored.index);
    return RAFT_CORRUPT;
}

static int sample_check(struct raft_plugin *self, raft_index start,
                        const struct raft_entry *entries, size_t n)
{
    const struct raft_record *rec = &self->progress.record;
    const struct raft_buffer *buf;

    if (rec->sample_index < start || rec->sample_index - start >= n) {
        return 0;
    }
    buf = &entries[rec->sample_index - start].buf;
    if (kvs_crc32c(0, buf->base, buf->len) == rec->sample_crc) {
        return 0;
    }
    (void)snprintf(self->io.errmsg, sizeof self->io.errmsg,
                   "entry %" PRIu64 " has changed: a file in 'consensus/log' is outdated",
                   rec->sample_index);
    return RAFT_CORRUPT;
}

static int load_checked(struct raft_io *io, raft_term *term, raft_id *vote,
                        struct raft_snapshot **snapshot, raft_index *start,
                        struct raft_entry *entries[], size_t *n)
{
    struct raft_plugin *self = KVS_CONTAINER_OF(io, struct raft_plugin, io);
    struct raft_position end = {0};
    int rv = self->progress.load(io, term, vote, snapshot, start, entries, n);

    if (rv != 0) {
        return rv;
    }
    if (*n > 0) {
        end = (struct raft_position){(*entries)[*n - 1].term, *start + *n - 1};
    } else if (*snapshot != NULL) {
        end = (struct raft_position){(*snapshot)->term, (*snapshot)->index};
    }
    if (*snapshot == NULL && *n > 0 && (*start != 1 || (*entries)[0].type != RAFT_CHANGE)) {
        (void)snprintf(io->errmsg, sizeof io->errmsg,
                       "the snapshot or the first file in 'consensus/log' is missing");
        rv = RAFT_CORRUPT;
    }
    rv = rv != 0 ? rv : raft_loaded_decrypt(self, *snapshot, *entries, *n);
    rv = rv != 0 ? rv : end_check(self, end);
    rv = rv != 0 ? rv : sample_check(self, *start, *entries, *n);
    rv = rv != 0 ? rv : vote_restore(self, end.term, term, vote);
    if (rv != 0) {
        loaded_free(*snapshot, *entries, *n);
    }
    return rv;
}

void raft_repair_hook(struct raft_plugin *self)
{
    self->progress.load = self->io.load;
    self->io.load = load_checked;
}

/* The last index that the name of a closed segment ("FIRST-LAST") or of a snapshot
 * ("snapshot-TERM-INDEX-TIME") has. */
static raft_index named_end(const struct raft_plugin *self)
{
    DIR *dir = opendir(self->dir);
    const struct dirent *file;
    raft_index end = 0;

    while (dir != NULL && (file = readdir(dir)) != NULL) {
        const char *name = file->d_name + (strncmp(file->d_name, "snapshot-", 9) == 0 ? 9 : 0);
        const char *dash = name + strspn(name, "0123456789");
        raft_index index = dash > name && *dash == '-' ? strtoull(dash + 1, NULL, 10) : 0;

        end = index > end ? index : end;
    }
    if (dir != NULL) {
        (void)closedir(dir);
    }
    return end;
}

/* ---- a new quorum ---------------------------------------------------------------------------- */

/* Makes this member the only voter. The new number of the cluster keeps the former members out,
 * and shows at later starts that this has been done.
 *
 * The library may write the new members as an entry of term 1. So the record of progress goes
 * first: after an interruption, it would make the only copy of the log look damaged. */
static int quorum_force(struct raft_plugin *self, uint64_t cluster, struct kvs_error *err)
{
    struct raft_configuration alone;
    int rv = raft_progress_forget(self, err);

    if (rv != 0) {
        return rv;
    }
    raft_configuration_init(&alone);
    rv = raft_configuration_add(&alone, self->raft_id, self->address, RAFT_VOTER);
    rv = rv != 0 ? rv : raft_recover(&self->raft, &alone);
    raft_configuration_close(&alone);
    if (rv != 0) {
        return raft_error(rv, self->io.errmsg, err);
    }
    KVS_LOG(self->host, KVS_LOG_WARN, "new_quorum",
            "effect='this is the only voter' hint='move only the folder consensus of the others "
            "away, and let them join'");
    self->identity.cluster = cluster;
    return raft_data_save(self, err);
}

int raft_repair_prepare(struct raft_plugin *self, struct kvs_error *err)
{
    struct raft_record *rec = &self->progress.record;
    const char *name = self->conf->new_quorum;
    uint64_t cluster = name == NULL ? 0 : (raft_id_of(name) ^ self->identity.instance) | 1;

    if (name != NULL && name[0] != '\0' && cluster != self->identity.cluster) {
        if (named_end(self) == 0 && rec->stored.index == 0) {
            return kvs_err(err, KVS_ESTATE,
                           "new_quorum: this member has no log to continue; "
                           "remove the setting to let it join the others");
        }
        return quorum_force(self, cluster, err);
    }
    /* Checked before the library gives files wrong names, after which no restored one would fit. */
    if (rec->voter_count == 1 && named_end(self) < rec->closed_index) {
        return kvs_err(err, KVS_ECORRUPT, LOST_TEXT, named_end(self), rec->stored.index);
    }
    return 0;
}

/* ---- setting a log aside --------------------------------------------------------------------- */

int raft_repair_log(struct raft_plugin *self, const struct kvs_error *why)
{
    char aside[RAFT_PATH_SIZE];

    (void)snprintf(aside, sizeof aside, "%s.damaged-%" PRIu64, self->dir, kvs_now_ms(self->host));
    if (why->code != KVS_ECORRUPT || self->progress.record.voter_count <= 1 ||
        rename(self->dir, aside) != 0 || kvs_name_sync(aside) != 0) {
        return 0;
    }
    KVS_LOG(self->host, KVS_LOG_ERROR, "file_damaged",
            "error='%s' effect='the log is copied from the leader' set_aside='%s'", why->msg,
            aside);
    return 1;
}
