/* SPDX-License-Identifier: MIT
 *
 * The manifest says how far each stream had got when the newest segment began, or when the server
 * last started or stopped; see wal_private.h. A stream that recovery cannot bring that far has lost
 * a file, even if no other file refers to it.
 *
 * It is a lower bound, so appends and snapshots need not update it, and an outdated one does no
 * harm. It lies beside the folders that it describes, in the layout of blob.c:
 *
 *   offset size  field                little-endian
 *        0   36  struct manifest, in the order of its members
 *       36       24 bytes for each stream: its id, its end, the offset of its snapshot or 0 */
#include "wal_private.h"

#define MANIFEST_SIZE_MAX (256u << 20)

/* ---- writing --------------------------------------------------------------------------------- */

static int ends_raise(struct wal *w, const struct stream_map *by)
{
    uint64_t stream, end;
    int rc = 0;

    for (uint64_t i = 0; rc == 0 && stream_map_next(by, &i, &stream, &end);) {
        rc = stream_map_raise(w, &w->ends, stream, end);
    }
    return rc;
}

static int streams_put(struct wal *w, struct kvs_buf *to)
{
    int counts_snapshots = !reset_pending(w, UINT64_MAX); /* a reset is about to remove one */
    uint64_t stream, end;
    int rc = 0;

    for (const struct segment *s = segments_needed(w); s != NULL && rc == 0; s = s->next) {
        if (s->seq >= w->ends_seq) {
            rc = ends_raise(w, &s->streams);
            w->ends_seq = s->seq;
        }
    }
    (void)pthread_mutex_lock(&w->streams_lock);
    rc = rc != 0 || !counts_snapshots ? rc : ends_raise(w, &w->snapshots);
    for (uint64_t i = 0; rc == 0 && stream_map_next(&w->ends, &i, &stream, &end);) {
        uint64_t snapshot = stream_map_get(&w->snapshots, stream);

        if (snapshot != STREAM_DROPPED) {
            kvs_buf_u64(to, stream);
            kvs_buf_u64(to, end);
            kvs_buf_u64(to, counts_snapshots ? snapshot : 0);
        }
    }
    (void)pthread_mutex_unlock(&w->streams_lock);
    return to->failed ? KVS_ENOMEM : rc;
}

int manifest_write(struct wal *w)
{
    struct kvs_error err = {0};
    struct kvs_buf bytes;
    struct manifest m;
    int rc;

    if (!w->keeps_manifest) {
        return 0;
    }
    KVS_ASSERT(w->host, !w->dirty);
    voids_describe(w, &m);
    kvs_buf_init(&bytes, w->host, &wal_memory);
    kvs_buf_u64(&bytes, w->next_number);
    kvs_buf_u64(&bytes, w->current == NULL ? w->next_seq : w->current->seq);
    kvs_buf_u64(&bytes, w->next_seq);
    kvs_buf_u64(&bytes, m.void_number);
    kvs_buf_u32(&bytes, m.voids_sum);
    rc = streams_put(w, &bytes) != 0 ? kvs_err(&err, KVS_ENOMEM, "out of memory")
                                     : file_put(w, "", MANIFEST_NAME, kvs_buf_slice(&bytes), &err);
    kvs_buf_fini(&bytes);
    if (rc != 0) {
        KVS_LOG(w->host, KVS_LOG_WARN, "manifest_not_written",
                "error='%s' effect='retried with the next segment'", err.msg);
        return 0;
    }
    w->has_manifest = 1;
    w->is_loss_unknown = 0;
    return 1;
}

/* ---- reading --------------------------------------------------------------------------------- */

static int streams_take(struct recovery *v, struct kvs_reader *from, struct kvs_error *err)
{
    int rc = 0;

    while (from->rest.len > 0 && !from->failed && rc == 0) {
        uint64_t stream = kvs_read_u64(from);

        rc = stream_map_set(v->w, &v->w->ends, stream, kvs_read_u64(from));
        rc = rc != 0 ? rc : stream_map_set(v->w, &v->listed, stream, kvs_read_u64(from));
    }
    return rc == 0 ? 0 : kvs_err(err, rc, "cannot read '" MANIFEST_NAME "': %s", kvs_code_text(rc));
}

/* The list of truncations may have changed since, or be lost. */
static int voids_compare(struct recovery *v, uint64_t first_seq, struct kvs_error *err)
{
    struct manifest now;

    voids_describe(v->w, &now);
    if (now.void_number < v->manifest.void_number) {
        atomic_store(&v->w->lost_seq, first_seq); /* reads of old segments would return them */
        return kvs_err(err, KVS_ECORRUPT, "'journal/voids' is missing or outdated");
    }
    if (now.voids_sum != v->manifest.voids_sum) {
        voids_apply_newer(v);
    }
    return 0;
}

int manifest_read(struct recovery *v, uint64_t first_seq, struct kvs_error *err)
{
    struct kvs_reader from;
    struct kvs_buf bytes;
    struct manifest m;
    int rc;

    if (!v->w->keeps_manifest) {
        return 0;
    }
    kvs_buf_init(&bytes, v->w->host, &wal_memory);
    rc = file_get(v->w, "", MANIFEST_NAME, MANIFEST_SIZE_MAX, &bytes, err);
    v->w->has_manifest = rc != 0 || bytes.len > 0;
    from = kvs_read_begin(kvs_buf_slice(&bytes));
    m.number = kvs_read_u64(&from);
    m.closed_seq = kvs_read_u64(&from);
    m.next_seq = kvs_read_u64(&from);
    m.void_number = kvs_read_u64(&from);
    m.voids_sum = kvs_read_u32(&from);
    /* Once all its segments are gone, later truncations and drops may have been forgotten. */
    if (!from.failed && first_seq < m.next_seq) {
        v->manifest = m;
        rc = streams_take(v, &from, err);
        rc = rc != 0 ? rc : voids_compare(v, first_seq, err);
    }
    kvs_buf_fini(&bytes);
    return damage_in_file(v, rc, err);
}
