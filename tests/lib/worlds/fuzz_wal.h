/* SPDX-License-Identifier: MIT
 *
 * persistence-wal with given files: recovers them into one partition and reads everything back. */
#ifndef KVS_TESTS_FUZZ_WAL_H
#define KVS_TESTS_FUZZ_WAL_H

#include "fuzz_world.h"
#include "wal_private.h"

#define FUZZ_STREAM 0x100000002u

const struct kvs_plugin *kvs_plugin_entry(void);

struct fuzz_file {
    const char *path;
    const uint8_t *bytes;
    size_t len;
};

struct fuzz_recovery {
    struct partition *p;
    uint64_t records;
    /* What recovery returned of the stream, until the first gap or overlap. */
    uint64_t first, next;
    uint32_t begun, uneven;
};

static inline int fuzz_snapshot_begin(void *arg, const struct kvs_snapshot_info *info,
                                      struct kvs_error *err)
{
    return partition_recover_begin(((struct fuzz_recovery *)arg)->p, info, err);
}

static inline int fuzz_snapshot_block(void *arg, uint64_t stream, struct kvs_slice raw,
                                      struct kvs_error *err)
{
    (void)stream;
    return partition_recover_block(((struct fuzz_recovery *)arg)->p, raw, err);
}

static inline int fuzz_snapshot_end(void *arg, uint64_t stream, struct kvs_error *err)
{
    (void)stream;
    return partition_recover_end(((struct fuzz_recovery *)arg)->p, err);
}

static inline int fuzz_batch(void *arg, const struct kvs_batch_header *h, struct kvs_slice payload,
                             struct kvs_error *err)
{
    struct fuzz_recovery *r = arg;

    r->records += h->count;
    if (h->stream == FUZZ_STREAM) {
        r->uneven |= r->begun && h->base_offset != r->next;
        r->first = r->begun ? r->first : h->base_offset;
        r->begun = 1;
        r->next = h->base_offset + h->count;
    }
    return h->stream == FUZZ_STREAM ? partition_recover_batch(r->p, h, payload, err) : 0;
}

static inline void fuzz_file_put(const struct kvs_host *host, const struct fuzz_file *f)
{
    struct kvs_slice bytes = {(const char *)f->bytes, f->len};
    struct kvs_file *file;

    FUZZ_CHECK(host->fs->open(host->fs->ctx, f->path, KVS_FS_WRITE | KVS_FS_CREATE, &file, NULL) ==
                       0 &&
                   host->fs->write(host->fs->ctx, file, 0, &bytes, 1, NULL) == 0,
               "a file cannot be written");
    host->fs->close(host->fs->ctx, file);
}

struct fuzz_read {
    struct kvs_journal_read read;
    int done, rc;
};

static inline void fuzz_on_read(struct kvs_journal_read *read, int rc)
{
    struct fuzz_read *r = KVS_CONTAINER_OF(read, struct fuzz_read, read);

    r->done = 1;
    r->rc = rc;
}

/* Reads the stream from that offset and returns where it ended. The result must be complete batches
 * without gaps. */
static inline uint64_t fuzz_read_one(struct fuzz_world *w, void *self, uint64_t from)
{
    const struct kvs_persistence_ops *ops = kvs_plugin_entry()->ops;
    struct fuzz_read r = {
        .read = {.stream = FUZZ_STREAM, .from_offset = from, .max_bytes = 500, .cb = fuzz_on_read}};
    struct kvs_slice rest;
    uint64_t next = from;

    kvs_mock_enter(w->mock, 0);
    FUZZ_CHECK(ops->read(self, &r.read) == 0, "a read is refused");
    kvs_mock_enter(w->mock, KVS_LOOP_NONE);
    kvs_mock_run_until(w->mock, &r.done);
    if (r.rc != 0) {
        return from;
    }
    for (rest = r.read.bytes; rest.len > 0;) {
        struct kvs_batch_header h;
        struct kvs_slice payload;

        FUZZ_CHECK(kvs_batch_open(rest, &h, &payload, NULL) == 0, "what is read is no batch");
        FUZZ_CHECK(h.stream == FUZZ_STREAM, "a read brings another stream");
        FUZZ_CHECK(rest.ptr == r.read.bytes.ptr || h.base_offset == next, "a read has a gap");
        next = h.base_offset + h.count;
        rest.ptr += h.total_size;
        rest.len -= h.total_size;
    }
    FUZZ_CHECK(r.read.next_offset == next, "next_offset is wrong");
    r.read.free(&r.read);
    return next;
}

/* Reads must return what recovery delivered. */
static inline void fuzz_read_back(struct fuzz_world *w, void *self, const struct fuzz_recovery *r)
{
    uint64_t at = r->first, before;

    do {
        before = at;
        at = fuzz_read_one(w, self, before);
    } while (at > before);
    FUZZ_CHECK(!r->begun || r->uneven || at == r->next, "reads end elsewhere than recovery did");
}

/* Recovers the files and returns the code of recover(). The plugin is stopped in any case. */
static inline int fuzz_recover(const struct fuzz_file *files, uint32_t count,
                               struct kvs_recover_report *report)
{
    static const struct wal_conf CONF = {
        .segment_size = 1 << 20, .sync_interval_ms = 100, .snapshot_interval_ms = 60000};
    static const struct kvs_recover_ops OPS = {.snapshot_begin = fuzz_snapshot_begin,
                                               .snapshot_block = fuzz_snapshot_block,
                                               .snapshot_end = fuzz_snapshot_end,
                                               .batch = fuzz_batch};
    const struct kvs_plugin *plugin = kvs_plugin_entry();
    const struct kvs_persistence_ops *ops = plugin->ops;
    struct fuzz_recovery r = {0};
    struct kvs_error err = {0};
    struct fuzz_world w;
    void *self;
    int rc, read;

    fuzz_world_open(&w);
    r.p = fuzz_partition_new(&w, FUZZ_STREAM);
    FUZZ_CHECK(plugin->init(w.host, &CONF, &self, NULL) == 0, "the journal does not start");
    for (uint32_t i = 0; i < count; i++) {
        fuzz_file_put(w.host, &files[i]);
    }
    FUZZ_CHECK(plugin->start(self, NULL) == 0, "the journal does not start");
    rc = ops->recover(self, &OPS, &r, report, &err);
    read = rc == 0;
    rc = rc != 0 ? rc : partition_recover_finish(r.p, &err);
    FUZZ_CHECK(rc == 0 || err.msg[0] != '\0', "an error has no message");
    FUZZ_CHECK(rc != 0 || r.records == report->record_count, "the report counts wrong");
    if (read) {
        fuzz_read_back(&w, self, &r);
    }
    plugin->stop(self);
    plugin->fini(self);
    fuzz_partition_free(&w, r.p, rc);
    fuzz_world_close(&w);
    return rc;
}

#endif
