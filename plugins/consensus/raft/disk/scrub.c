/* SPDX-License-Identifier: MIT
 *
 * consensus-raft: finds damage to the log of a single member, which no leader can send again.
 *
 * Between two snapshots, its files only grow. So each pass takes checksums of them, and compares
 * those of the pass before. If one differs, a snapshot replaces the whole log. */
#include <dirent.h>
#include <errno.h>
#include <fcntl.h>
#include <sys/stat.h>
#include <unistd.h>

#include "../raft_private.h"
#include "kvs/batch.h"

#define CHUNK_SIZE (64u << 10)
/* The library holds a segment open, and two prepared ones. All may have been deleted, and each
 * replacement of the log uses up one. */
#define REPLACEMENT_COUNT 3u

/* ---- a pass, on a worker thread -------------------------------------------------------------- */

/* Reads up to `max` bytes, but not the zeros that the library has yet to overwrite. */
static struct raft_file_sum sum_of(int fd, uint64_t inode, uint64_t max)
{
    struct raft_file_sum sum = {.inode = inode};
    char chunk[CHUNK_SIZE];
    ssize_t n;

    do {
        n = pread(fd, chunk, max - sum.len < CHUNK_SIZE ? max - sum.len : CHUNK_SIZE,
                  (off_t)sum.len);
        while (n > 0 && chunk[n - 1] == 0) {
            n--;
        }
        if (n > 0) {
            sum.crc = kvs_crc32c(sum.crc, chunk, (size_t)n);
            sum.len += (uint64_t)n;
        }
    } while (n > 0);
    return sum;
}

static void file_check(struct raft_scrub *s, int fd, uint64_t inode)
{
    struct raft_file_sum sum;

    for (uint32_t i = 0; i < s->before.count; i++) {
        const struct raft_file_sum *had = &s->before.of[i];

        if (had->inode == inode) {
            sum = sum_of(fd, inode, had->len);
            s->intact_count += sum.len == had->len && sum.crc == had->crc;
        }
    }
    sum = sum_of(fd, inode, UINT64_MAX);
    if (s->now.count < KVS_ARRAY_COUNT(s->now.of)) {
        s->now.of[s->now.count++] = sum;
    }
    (void)posix_fadvise(fd, 0, 0, POSIX_FADV_DONTNEED); /* the next pass reads the disk */
}

static void pass_run(uv_work_t *work)
{
    struct raft_plugin *self = KVS_CONTAINER_OF(work, struct raft_plugin, scrub.work);
    struct raft_scrub *s = &self->scrub;
    DIR *dir = opendir(self->dir);
    const struct dirent *file;

    s->is_complete = dir != NULL || errno == ENOENT;
    while (dir != NULL && s->is_complete && (file = readdir(dir)) != NULL) {
        struct stat st;
        int fd;

        if (file->d_name[0] == '.' || strncmp(file->d_name, "metadata", 8) == 0) {
            continue; /* term and vote are overwritten, and repair.c restores them */
        }
        fd = openat(dirfd(dir), file->d_name, O_RDONLY | O_CLOEXEC);
        s->is_complete = fd >= 0 && fstat(fd, &st) == 0;
        if (s->is_complete) {
            file_check(s, fd, st.st_ino); /* a segment gets another name when it is closed */
        }
        if (fd >= 0) {
            (void)close(fd);
        }
    }
    if (dir != NULL) {
        (void)closedir(dir);
    }
}

/* ---- on the loop ----------------------------------------------------------------------------- */

static int is_at_rest(const struct raft_plugin *self)
{
    return !self->closing && self->raft_started && self->raft.configuration.n == 1 &&
           raft_shim_leading(&self->shim) && self->shim.appends_in_flight == 0 &&
           !raft_lib_taking(&self->raft);
}

static void on_passed(uv_work_t *work, int status)
{
    struct raft_plugin *self = KVS_CONTAINER_OF(work, struct raft_plugin, scrub.work);
    struct raft_scrub *s = &self->scrub;

    s->is_running = 0;
    if (status != 0 || !s->is_complete || !is_at_rest(self) ||
        s->last_index != self->raft.last_stored ||
        s->snapshot_index != raft_lib_snapshot_index(&self->raft)) {
        s->due_ms = s->is_complete && s->before.count == 0 ? 0 : s->due_ms;
        return; /* it may have read a write in progress */
    }
    if (s->intact_count < s->before.count || s->now.count == 0) {
        struct kvs_error err = {0};

        KVS_LOG(self->host, KVS_LOG_ERROR, "file_damaged",
                "file=consensus/log effect='it is written again from memory'");
        if (raft_data_restore(self, &err) != 0) {
            KVS_LOG(self->host, KVS_LOG_WARN, "repair_failed", "error='%s' retrying=true", err.msg);
            return;
        }
        self->shim.replaces_log = true;
        s->replacements_left = REPLACEMENT_COUNT;
    }
    s->before = s->now;
}

void raft_scrub_tick(struct raft_plugin *self)
{
    struct raft_scrub *s = &self->scrub;
    uint64_t now_ms = uv_now(&self->loop);

    if (s->replacements_left > 0 && !self->shim.replaces_log) {
        self->shim.replaces_log = --s->replacements_left > 0;
        if (s->replacements_left == 0) {
            KVS_LOG(self->host, KVS_LOG_INFO, "damage_repaired", "file=consensus/log");
        }
    }
    if (s->is_running || s->replacements_left > 0 || !is_at_rest(self)) {
        return;
    }
    if (s->snapshot_index != raft_lib_snapshot_index(&self->raft) ||
        s->term != self->raft.current_term) {
        s->before.count = 0; /* other files: their checksums are taken at once */
    } else if (now_ms < s->due_ms) {
        return;
    }
    s->snapshot_index = raft_lib_snapshot_index(&self->raft);
    s->term = self->raft.current_term;
    s->last_index = self->raft.last_stored;
    s->due_ms = now_ms + self->conf->scrub_pause_ms;
    s->now.count = s->intact_count = 0;
    s->is_running = uv_queue_work(&self->loop, &s->work, pass_run, on_passed) == 0;
}
