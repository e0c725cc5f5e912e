/* SPDX-License-Identifier: MIT
 *
 * consensus-raft: encrypts entries and snapshots on their way to the disk.
 *
 * This is a layer between the shim and raft_uv. So the log in memory and the messages have
 * plaintext, and members may have different keys. An entry with operations becomes an envelope,
 * with zeros up to a multiple of 8; barriers have no content, and lists of members only addresses.
 * The data of a snapshot becomes one envelope. Magic numbers tell them from what has no key. */
#include <stdio.h>

#include "../raft_private.h"

#define LABEL_SIZE 17u

/* A request to raft_uv, in place of one from the shim or the library. */
struct raft_wrapped {
    struct raft_wrapped *next;
    struct raft_plugin *self;
    union {
        struct raft_io_append append;
        struct raft_io_snapshot_put put;
        struct raft_io_snapshot_get get;
    } req;
    void *up; /* the original, which has the callback */
    struct kvs_buf envelopes;
    struct raft_snapshot snapshot;
    struct raft_buffer data; /* of the snapshot */
    size_t entry_count;
    struct raft_entry entries[];
};

static struct raft_plugin *plugin_of(struct raft_io *io)
{
    return KVS_CONTAINER_OF(io, struct raft_plugin, io);
}

/* index: of a snapshot; 0 for an entry, whose index raft_io does not know. */
static struct kvs_slice label_of(uint8_t label[LABEL_SIZE], raft_term term, raft_index index)
{
    label[0] = 'R';
    kvs_put_u64(label + 1, term);
    kvs_put_u64(label + 9, index);
    return kvs_slice(label, LABEL_SIZE);
}

/* Converts a code, and leaves its text for the library. */
static int code_of(struct raft_plugin *self, int rc, const struct kvs_error *err)
{
    if (rc != 0) {
        (void)snprintf(self->io.errmsg, sizeof self->io.errmsg, "%s", err->msg);
    }
    return rc == 0              ? 0
           : rc == KVS_ENOMEM   ? RAFT_NOMEM
           : rc == KVS_ECORRUPT ? RAFT_CORRUPT
                                : RAFT_INVALID;
}

/* ---- requests -------------------------------------------------------------------------------- */

static struct raft_wrapped *wrapped_new(struct raft_plugin *self, void *up, size_t entry_count)
{
    struct raft_wrapped *w =
        kvs_xcalloc(self->host, &raft_memory, sizeof *w + entry_count * sizeof *w->entries);

    w->self = self;
    w->up = up;
    w->entry_count = entry_count;
    kvs_buf_init(&w->envelopes, self->host, &raft_memory);
    w->next = self->encryption.pending;
    self->encryption.pending = w;
    return w;
}

/* Returns the original request. */
static void *wrapped_free(struct raft_wrapped *w)
{
    struct raft_wrapped **at = &w->self->encryption.pending;
    void *up = w->up;

    while (*at != w) {
        at = &(*at)->next;
    }
    *at = w->next;
    kvs_buf_fini(&w->envelopes);
    kvs_free(w->self->host, &raft_memory, w, sizeof *w + w->entry_count * sizeof *w->entries);
    return up;
}

/* After a failed append, raft_uv may keep the request without ever completing it. */
void raft_encryption_end(struct raft_plugin *self)
{
    while (self->encryption.pending != NULL) {
        (void)wrapped_free(self->encryption.pending);
    }
}

/* ---- writing --------------------------------------------------------------------------------- */

static size_t stored_size(const struct raft_entry *e)
{
    return (e->buf.len + KVS_ENVELOPE_OVERHEAD + 7u) & ~(size_t)7u;
}

static int entries_encrypt(struct raft_wrapped *w, uint64_t key_id, struct kvs_error *err)
{
    static const char zeros[8];
    struct kvs_buf *to = &w->envelopes;
    uint8_t label[LABEL_SIZE];
    size_t size = 0;
    int rc = 0;

    for (size_t i = 0; i < w->entry_count; i++) {
        size += stored_size(&w->entries[i]);
    }
    (void)kvs_buf_reserve(to, size); /* so that it does not move; kvs_encrypt reports a failure */
    for (struct raft_entry *e = w->entries; e < w->entries + w->entry_count && rc == 0; e++) {
        size_t at = to->len, len = stored_size(e);

        if (e->type == RAFT_COMMAND &&
            (rc = kvs_encrypt(w->self->host->keys, key_id, label_of(label, e->term, 0),
                              kvs_slice(e->buf.base, e->buf.len), to, err)) == 0) {
            kvs_buf_append(to, zeros, at + len - to->len);
            e->buf = (struct raft_buffer){to->ptr + at, len};
        }
    }
    return rc;
}

static void on_appended(struct raft_io_append *req, int status)
{
    struct raft_io_append *up = wrapped_free(req->data);

    up->cb(up, status);
}

static int append(struct raft_io *io, struct raft_io_append *req, const struct raft_entry entries[],
                  unsigned n, raft_io_append_cb cb)
{
    struct raft_plugin *self = plugin_of(io);
    uint64_t key_id = kvs_key_first(self->host->keys);
    struct kvs_error err;
    struct raft_wrapped *w;
    int rv;

    if (key_id == 0) {
        return self->encryption.below.append(io, req, entries, n, cb);
    }
    req->cb = cb;
    w = wrapped_new(self, req, n);
    w->req.append.data = w;
    memcpy(w->entries, entries, n * sizeof *entries);
    rv = code_of(self, entries_encrypt(w, key_id, &err), &err);
    return rv != 0 ? rv
                   : self->encryption.below.append(io, &w->req.append, w->entries, n, on_appended);
}

static int snapshot_encrypt(struct raft_wrapped *w, uint64_t key_id, struct kvs_error *err)
{
    struct raft_snapshot *s = &w->snapshot;
    uint8_t label[LABEL_SIZE];
    struct kvs_buf plain;
    int rc;

    kvs_buf_init(&plain, w->self->host, &raft_memory);
    for (unsigned i = 0; i < s->n_bufs; i++) {
        kvs_buf_append(&plain, s->bufs[i].base, s->bufs[i].len);
    }
    rc = plain.failed ? kvs_err(err, KVS_ENOMEM, "out of memory")
                      : kvs_encrypt(w->self->host->keys, key_id, label_of(label, s->term, s->index),
                                    kvs_buf_slice(&plain), &w->envelopes, err);
    kvs_buf_fini(&plain);
    w->data = (struct raft_buffer){w->envelopes.ptr, w->envelopes.len};
    s->bufs = &w->data;
    s->n_bufs = 1;
    return rc;
}

static void on_put(struct raft_io_snapshot_put *req, int status)
{
    struct raft_io_snapshot_put *up = wrapped_free(req->data);

    up->cb(up, status);
}

static int put(struct raft_io *io, unsigned trailing, struct raft_io_snapshot_put *req,
               const struct raft_snapshot *snapshot, raft_io_snapshot_put_cb cb)
{
    struct raft_plugin *self = plugin_of(io);
    struct raft_encryption *x = &self->encryption;
    uint64_t key_id = kvs_key_first(self->host->keys);
    struct kvs_error err;
    struct raft_wrapped *w;
    int rv;

    if (key_id == 0) {
        return x->below.snapshot_put(io, trailing, req, snapshot, cb);
    }
    /* 0 would delete the entries after the snapshot, too. The log in memory keeps its trail. */
    trailing = x->keeps_no_trail && trailing > 0 ? 1 : trailing;
    x->keeps_no_trail = 0;
    req->cb = cb;
    w = wrapped_new(self, req, 0);
    w->req.put.data = w;
    w->snapshot = *snapshot;
    rv = code_of(self, snapshot_encrypt(w, key_id, &err), &err);
    rv = rv != 0 ? rv : x->below.snapshot_put(io, trailing, &w->req.put, &w->snapshot, on_put);
    if (rv != 0) {
        (void)wrapped_free(w);
    }
    return rv;
}

/* ---- reading --------------------------------------------------------------------------------- */

/* Replaces an envelope, which at most `spare` bytes follow, with its plaintext. Anything else stays
 * as it is. */
static int buffer_decrypt(struct raft_plugin *self, const char *what, struct kvs_slice label,
                          struct raft_buffer *buf, size_t spare)
{
    size_t size = kvs_envelope_size(kvs_slice(buf->base, buf->len));
    struct kvs_error err;
    struct kvs_buf plain;
    int rc;

    if (size == 0) {
        return 0;
    }
    kvs_buf_init(&plain, self->host, &raft_memory);
    size = size <= buf->len && buf->len - size <= spare ? size : buf->len;
    rc = kvs_decrypt(self->host->keys, what, label, kvs_slice(buf->base, size), &plain, &err);
    if (rc == 0) {
        memcpy(buf->base, plain.ptr, plain.len);
        buf->len = plain.len;
    }
    kvs_buf_fini(&plain);
    return code_of(self, rc, &err);
}

int raft_loaded_decrypt(struct raft_plugin *self, struct raft_snapshot *snapshot,
                        struct raft_entry *entries, size_t n)
{
    uint8_t label[LABEL_SIZE];
    int rv = snapshot == NULL ? 0
                              : buffer_decrypt(self, "the snapshot in 'consensus/log'",
                                               label_of(label, snapshot->term, snapshot->index),
                                               &snapshot->bufs[0], 0);

    for (size_t i = 0; i < n && rv == 0; i++) {
        if (entries[i].type == RAFT_COMMAND) {
            rv = buffer_decrypt(self, "an entry in 'consensus/log'",
                                label_of(label, entries[i].term, 0), &entries[i].buf, 7);
        }
    }
    return rv;
}

/* The leader has read its snapshot for a follower. A failed shim sends nothing. */
static void on_got(struct raft_io_snapshot_get *req, struct raft_snapshot *snapshot, int status)
{
    struct raft_plugin *self = ((struct raft_wrapped *)req->data)->self;
    struct raft_io_snapshot_get *up = wrapped_free(req->data);

    if (status == 0 && raft_loaded_decrypt(self, snapshot, NULL, 0) != 0) {
        raft_shim_fail(&self->shim, "%.150s", self->io.errmsg);
    }
    up->cb(up, snapshot, status);
}

static int get(struct raft_io *io, struct raft_io_snapshot_get *req, raft_io_snapshot_get_cb cb)
{
    struct raft_plugin *self = plugin_of(io);
    struct raft_wrapped *w = wrapped_new(self, req, 0);
    int rv;

    req->cb = cb;
    w->req.get.data = w;
    rv = self->encryption.below.snapshot_get(io, &w->req.get, on_got);
    if (rv != 0) {
        (void)wrapped_free(w);
    }
    return rv;
}

void raft_encryption_hook(struct raft_plugin *self)
{
    self->encryption.below = self->io;
    self->io.append = append;
    self->io.snapshot_put = put;
    self->io.snapshot_get = get;
}
