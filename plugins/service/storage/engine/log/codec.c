/* SPDX-License-Identifier: MIT
 *
 * Compresses the records of a batch and gives it its header, and unpacks them again. */
#include "log/log.h"

#define PLAIN_BATCHES 31u

int batch_compress(const struct log *log, struct kvs_buf *buf)
{
    const struct kvs_compression_ops *codec = log->conf->codec;
    struct kvs_slice raw = {buf->ptr + KVS_BATCH_HEADER_SIZE, buf->len - KVS_BATCH_HEADER_SIZE};
    size_t len_max =
        kvs_codec_sees_all(codec) ? KVS_BATCH_SIZE_MAX - KVS_BATCH_HEADER_SIZE : raw.len - 1;
    size_t len = 0, bound = codec->bound(log->conf->codec_self, raw.len);
    struct kvs_buf packed;
    char *room;
    int rc;

    kvs_buf_init(&packed, log->host, &storage_batches);
    room = kvs_buf_reserve(&packed, KVS_BATCH_HEADER_SIZE + bound);
    rc = room == NULL ? KVS_ENOMEM
                      : codec->compress(log->conf->codec_self, raw, room + KVS_BATCH_HEADER_SIZE,
                                        bound, &len);
    if (rc != 0 || len > len_max) {
        kvs_buf_fini(&packed);
        return rc != 0 ? rc : KVS_ETOOBIG;
    }
    packed.len = KVS_BATCH_HEADER_SIZE + len;
    kvs_buf_fini(buf);
    /* The batch may stay for followers, and then only its length counts. */
    if (packed.len < packed.cap / 2 && kvs_buf_reserve(buf, packed.len) != NULL) {
        kvs_buf_append(buf, packed.ptr, packed.len);
        kvs_buf_fini(&packed);
    } else {
        *buf = packed;
    }
    return 0;
}

/* Replaces the payload with its compressed form if that is smaller. Trying costs up to eight
 * instructions for each byte, so after a batch that has saved less than a quarter, the next
 * PLAIN_BATCHES stay as they are. None of this applies to a codec that sees all. */
static uint32_t maybe_compress(struct log *log, struct batch *b)
{
    const struct kvs_compression_ops *codec = log->conf->codec;
    size_t raw_len = b->buf.len - KVS_BATCH_HEADER_SIZE;
    int sees_all = kvs_codec_sees_all(codec), rc;

    if (!sees_all &&
        (codec == NULL || raw_len < COMPRESS_SIZE_MIN || raw_len > KVS_COMPRESSION_BLOCK_MAX)) {
        return KVS_CODEC_NONE;
    }
    if (!sees_all && log->left_plain > 0) {
        log->left_plain--;
        return KVS_CODEC_NONE;
    }
    log->left_plain = PLAIN_BATCHES;
    rc = batch_compress(log, &b->buf);
    if (rc != 0) {
        b->codec_rc = !sees_all ? 0 : rc == KVS_ENOMEM ? rc : KVS_EFAILED;
        return KVS_CODEC_NONE;
    }
    log->left_plain =
        b->buf.len - KVS_BATCH_HEADER_SIZE < raw_len - raw_len / 4 ? 0 : PLAIN_BATCHES;
    return codec->id;
}

void batch_pack(struct log *log, struct batch *b, uint64_t now_ms)
{
    uint64_t lag = b->append.base_offset + b->append.count - log->items->hw;
    struct kvs_batch_header h;

    KVS_ASSERT(log->host, log->role == PARTITION_LEADER);
    /* R10, R17: an offset that a follower may have received is not given to another record. */
    KVS_ASSERT(log->host, !log->conf->replicated || b->append.base_offset >= log->served);
    memset(&h, 0, sizeof h);
    h.raw_size = (uint32_t)(b->buf.len - KVS_BATCH_HEADER_SIZE);
    h.codec = maybe_compress(log, b);
    h.total_size = (uint32_t)b->buf.len;
    h.flags = (b->expires ? KVS_BATCH_EXPIRES : 0) | (b->is_continued ? KVS_BATCH_CONTINUED : 0);
    h.flags |= lag <= KVS_BATCH_LAG_MAX ? (uint32_t)lag << KVS_BATCH_LAG_SHIFT : 0;
    h.leader_epoch = log->conf->leader_epoch;
    h.count = b->append.count;
    h.stream = log->conf->stream;
    h.base_offset = b->append.base_offset;
    h.append_time_ms = times_of_batch(log, b, now_ms);
    kvs_batch_seal(b->buf.ptr, &h);
}

int undecodable(struct kvs_error *err, const char *what)
{
    return kvs_err(
        err, KVS_EFORMAT,
        "%s cannot be decoded: check the table's compression plugin and its key, and the "
        "version of kvs",
        what);
}

int batch_unpack(struct log *log, const struct kvs_batch_header *h, struct kvs_slice *payload,
                 char **ret_owned, struct kvs_error *err)
{
    const struct kvs_compression_ops *codec;
    void *self = NULL;
    int rc;

    *ret_owned = NULL;
    if (h->codec == KVS_CODEC_NONE) {
        return 0;
    }
    codec =
        log->conf->codec_by_id == NULL ? NULL : log->conf->codec_by_id(log->host, h->codec, &self);
    if (codec == NULL) {
        return kvs_err(err, KVS_ENOTFOUND,
                       "a batch was compressed with codec %u, whose plugin is not loaded: add it "
                       "under plugins.compression",
                       (unsigned)h->codec);
    }
    *ret_owned = kvs_alloc(log->host, &storage_batches, (size_t)h->raw_size + 1);
    rc = *ret_owned == NULL ? KVS_ENOMEM
                            : codec->decompress(self, *payload, *ret_owned, h->raw_size);
    if (rc != 0) {
        return rc == KVS_ENOMEM ? kvs_err(err, rc, "recover: out of memory")
                                : undecodable(err, "a compressed batch");
    }
    *payload = kvs_slice(*ret_owned, h->raw_size);
    return 0;
}
