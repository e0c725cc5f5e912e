/* SPDX-License-Identifier: MIT
 *
 * Divides the pages and batches of a partition among its children; see divide.h. */
#include "split/divide.h"

#include "partition_private.h"

#define FOLLOWED_LOOKS 100u /* an only replica keeps recent batches for so many upkeeps */
#define RECORD_COST    32   /* in addition to its bytes */

static int is_kept(const struct sieve *sieve, const struct record *r)
{
    int is_of_item = r->kind == RECORD_PUT || r->kind == RECORD_DELETE || r->kind == RECORD_TOUCH;

    return !is_of_item || sieve->keeps(sieve, r->partition_key.len > 0 ? r->partition_key : r->key);
}

static void batches_keep(struct partition *p)
{
    p->followed = p->followed > FOLLOWED_LOOKS ? p->followed : FOLLOWED_LOOKS;
}

/* ---- pages ----------------------------------------------------------------------------------- */

int partition_divide_page(struct partition *p, const struct sieve *sieve, uint32_t is_last,
                          struct kvs_buf *page, uint64_t *ret_items)
{
    struct kvs_slice rest = kvs_buf_slice(page);

    batches_keep(p);
    *ret_items = 0;
    page->len = 0;
    while (rest.len > 0) {
        struct kvs_reader in = kvs_read_begin(rest);
        const char *begin = rest.ptr;
        struct record r;
        int rc;

        (void)kvs_read_varint(&in); /* its version */
        (void)kvs_read_varint(&in);
        rest = in.rest;
        rc = record_take(&rest, &r);
        KVS_ASSERT(p->host, rc == 0);
        if (r.kind == RECORD_PUT && !sieve->suits(sieve, &r)) {
            return KVS_ECONFLICT;
        }
        *ret_items += r.kind == RECORD_PUT;
        if (is_kept(sieve, &r)) {
            memmove(page->ptr + page->len, begin, (size_t)(rest.ptr - begin));
            page->len += (size_t)(rest.ptr - begin);
        }
    }
    if (is_last && p->hw > 0) {
        kvs_buf_varint(page, p->conf.leader_epoch);
        kvs_buf_varint(page, p->hw - 1);
        record_put(page, &(struct record){.kind = RECORD_NOOP});
    }
    return page->failed ? KVS_ENOMEM : 0;
}

/* ---- batches --------------------------------------------------------------------------------- */

static int records_sift(const struct sieve *sieve, uint32_t count, struct kvs_slice raw,
                        struct kvs_buf *b)
{
    for (uint32_t i = 0; i < count; i++) {
        const char *begin = raw.ptr;
        struct record r;

        if (record_take(&raw, &r) != 0) {
            return KVS_ECORRUPT;
        }
        if (is_kept(sieve, &r)) {
            kvs_buf_append(b, begin, (size_t)(raw.ptr - begin));
        } else {
            record_put(b, &(struct record){.kind = RECORD_NOOP});
        }
    }
    return b->failed ? KVS_ENOMEM : 0;
}

/* Gives `b` the header `h`. It is compressed if the parent's batch was, and that still helps. */
static int batch_reseal(const struct partition *p, struct kvs_batch_header h, struct kvs_buf *b)
{
    int sees_all = kvs_codec_sees_all(p->conf.codec), rc = KVS_ETOOBIG;

    h.raw_size = (uint32_t)(b->len - KVS_BATCH_HEADER_SIZE);
    if (sees_all ||
        (h.codec != KVS_CODEC_NONE && p->conf.codec != NULL && h.raw_size >= COMPRESS_SIZE_MIN)) {
        rc = batch_compress(p, b);
    }
    h.codec = rc == 0 ? p->conf.codec->id : KVS_CODEC_NONE;
    h.total_size = (uint32_t)b->len;
    kvs_batch_seal(b->ptr, &h);
    return sees_all ? rc : 0;
}

static int batch_divide(struct partition *p, struct kvs_batch_header h, struct kvs_slice payload,
                        struct division *d)
{
    static const char HEADER[KVS_BATCH_HEADER_SIZE];
    struct kvs_buf b;
    char *owned;
    int rc = batch_unpack(p, &h, &payload, &owned, NULL);

    kvs_buf_init(&b, p->host, &storage_batches);
    kvs_buf_append(&b, HEADER, sizeof HEADER);
    h.stream = d->stream;
    rc = rc != 0 ? rc : records_sift(d->sieve, h.count, payload, &b);
    rc = rc != 0 ? rc : batch_reseal(p, h, &b);
    if (rc == 0) {
        kvs_buf_append(&d->out, b.ptr, b.len);
        d->next += h.count;
        d->room -= KVS_BATCH_HEADER_SIZE + (int64_t)h.raw_size + (int64_t)h.count * RECORD_COST;
    }
    kvs_buf_fini(&b);
    kvs_free(p->host, &storage_batches, owned, (size_t)h.raw_size + 1);
    return rc == 0 && d->out.failed ? KVS_ENOMEM : rc;
}

int partition_divide_of(struct partition *p, struct kvs_slice batches, struct division *d)
{
    while (batches.len > 0 && d->next < d->end && d->room > 0) {
        struct kvs_batch_header h;
        struct kvs_slice payload;
        int rc = kvs_batch_open(batches, &h, &payload, NULL);

        if (rc == 0 && (h.stream != p->conf.stream || h.base_offset != d->next)) {
            rc = KVS_ENOTFOUND;
        }
        rc = rc != 0 ? rc : batch_divide(p, h, payload, d);
        if (rc != 0) {
            return rc;
        }
        batches = kvs_slice(batches.ptr + h.total_size, batches.len - h.total_size);
    }
    return 0;
}

int partition_divide(struct partition *p, struct division *d)
{
    const struct batch *b = d->next < d->end ? cache_find(p, d->next) : NULL;
    int rc = b == NULL && d->next < d->end ? KVS_ENOTFOUND : 0;

    batches_keep(p);
    for (; rc == 0 && b != NULL && d->next < d->end && d->room > 0; b = b->newer) {
        rc = partition_divide_of(p, kvs_buf_slice(&b->buf), d);
    }
    return rc == KVS_ENOTFOUND && d->out.len > 0 ? 0 : rc;
}

int partition_find_cut(const struct partition *p, uint32_t freeze, struct version *ret_cut)
{
    for (uint32_t i = 0; i < p->epoch_count; i++) {
        if (p->epochs[i].epoch >= freeze) {
            *ret_cut = (struct version){p->epochs[i].epoch, p->epochs[i].start};
            return p->epochs[i].start < p->hw;
        }
    }
    return 0;
}
