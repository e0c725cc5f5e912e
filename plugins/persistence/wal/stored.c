/* SPDX-License-Identifier: MIT
 *
 * Batches as they are in a frame; see wal_private.h. Without a key, they are unchanged. With one,
 * the whole batch is in an envelope, behind what the journal has to know without the key:
 *
 *   offset size  field                little-endian
 *        0    4  magic                "KVBE"
 *        4    4  crc32c               over bytes 8 .. 31
 *        8    4  total_size           with the envelope; where kvs_batch_size looks for it
 *       12    4  count
 *       16    8  stream
 *       24    8  base_offset
 *       32       the envelope, whose label is bytes 0 .. 31
 *
 * The batch's own header is inside, too, because its checksum would confirm a guessed value. */
#include "wal_private.h"

int stored_put(struct wal *w, uint64_t key_id, const struct kvs_append *a, struct kvs_buf *to,
               struct kvs_error *err)
{
    uint8_t head[STORED_HEADER_SIZE];
    struct kvs_writer fields = header_begin(head, sizeof head, STORED_MAGIC);

    kvs_write_u32(&fields, (uint32_t)(a->batch.len + STORED_OVERHEAD));
    kvs_write_u32(&fields, a->count);
    kvs_write_u64(&fields, a->stream);
    kvs_write_u64(&fields, a->base_offset);
    header_end(head, sizeof head, kvs_slice(NULL, 0));
    kvs_buf_append(to, head, sizeof head);
    return kvs_encrypt(w->host->keys, key_id, kvs_slice(head, sizeof head), a->batch, to, err);
}

int stored_open(struct kvs_slice bytes, struct stored *ret_b, struct kvs_error *err)
{
    struct kvs_reader from = kvs_read_begin(bytes);
    struct kvs_batch_header *h = &ret_b->h;
    uint32_t crc;
    int rc;

    ret_b->is_encrypted = kvs_read_u32(&from) == STORED_MAGIC;
    if (!ret_b->is_encrypted) {
        rc = kvs_batch_open(bytes, h, &ret_b->payload, err);
        ret_b->bytes = kvs_slice(bytes.ptr, rc == 0 ? h->total_size : 0);
        return rc;
    }
    crc = kvs_read_u32(&from);
    *h = (struct kvs_batch_header){.total_size = kvs_read_u32(&from)};
    h->count = kvs_read_u32(&from);
    h->stream = kvs_read_u64(&from);
    h->base_offset = kvs_read_u64(&from);
    if (from.failed || h->total_size < STORED_OVERHEAD + KVS_BATCH_HEADER_SIZE ||
        h->total_size > bytes.len || h->count == 0 || h->base_offset > UINT64_MAX - h->count ||
        crc != header_crc((const uint8_t *)bytes.ptr, STORED_HEADER_SIZE, kvs_slice(NULL, 0))) {
        return kvs_err(err, KVS_ECORRUPT, "the header of an encrypted batch is damaged");
    }
    ret_b->bytes = kvs_slice(bytes.ptr, h->total_size);
    ret_b->payload = kvs_slice(from.rest.ptr, h->total_size - STORED_HEADER_SIZE);
    return 0;
}

int stored_get(struct wal *w, const struct stored *b, struct kvs_buf *to, struct kvs_error *err)
{
    if (b->is_encrypted) {
        return kvs_decrypt(w->host->keys, "a batch", kvs_slice(b->bytes.ptr, STORED_HEADER_SIZE),
                           b->payload, to, err);
    }
    kvs_buf_append(to, b->bytes.ptr, b->bytes.len);
    return to->failed ? kvs_err(err, KVS_ENOMEM, "out of memory") : 0;
}

int stored_pass(struct recovery *v, const struct stored *b, struct kvs_error *err)
{
    struct kvs_batch_header h = b->h;
    struct kvs_slice payload = b->payload;
    int rc = 0;

    if (b->is_encrypted) {
        kvs_buf_clear(&v->decrypted);
        rc = stored_get(v->w, b, &v->decrypted, err);
        rc = rc != 0 ? rc : kvs_batch_open(kvs_buf_slice(&v->decrypted), &h, &payload, err);
    }
    return rc != 0 ? rc : v->ops->batch(v->arg, &h, payload, err);
}
