/* SPDX-License-Identifier: MIT
 *
 * Divides the pages and batches of a partition among its children; see divide.h. */
#include "features/divide.h"

#include "features/features_private.h"

#define FOLLOWED_LOOKS 100u /* an only replica keeps recent batches for so many upkeeps */
#define RECORD_COST    32   /* in addition to its bytes */

static int is_kept(const struct sieve *sieve, const struct record *r)
{
    int is_of_item = r->kind == RECORD_PUT || r->kind == RECORD_DELETE || r->kind == RECORD_TOUCH;

    return !is_of_item || sieve->keeps(sieve, r->partition_key.len > 0 ? r->partition_key : r->key);
}

/* A response without results claims its key, in the partition that this hashes to. */
static int answer_sift(const struct partition *p, const struct sieve *sieve, struct record r,
                       struct kvs_buf *b)
{
    struct kvs_buf results;
    int is_needed;

    kvs_buf_init(&results, p->host, &storage_other);
    results_sift(r.answers, &sieve->homes, &results);
    r.answers = kvs_buf_slice(&results);
    is_needed = results.len > 0 || sieve->keeps(sieve, r.key);
    if (is_needed) {
        record_put(b, &r);
    }
    b->failed |= results.failed;
    kvs_buf_fini(&results);
    return is_needed;
}

/* Takes a record from *raw, and appends what the child needs of it. Returns whether that is
 * anything, or KVS_ECORRUPT. */
static int record_sift(const struct partition *p, const struct sieve *sieve, struct kvs_slice *raw,
                       struct record *ret_r, struct kvs_buf *b)
{
    const char *begin = raw->ptr;

    if (record_take(raw, ret_r) != 0) {
        return KVS_ECORRUPT;
    }
    if (!is_kept(sieve, ret_r)) {
        KVS_DASSERT(p->host, "S7", ret_r->kind != RECORD_ANSWER && ret_r->kind != RECORD_REPLY);
        return 0;
    }
    if (ret_r->kind == RECORD_ANSWER && !ret_r->former) {
        return answer_sift(p, sieve, *ret_r, b);
    }
    kvs_buf_append(b, begin, (size_t)(raw->ptr - begin));
    return 1;
}

static void batches_keep(struct partition *p)
{
    p->log.followed = p->log.followed > FOLLOWED_LOOKS ? p->log.followed : FOLLOWED_LOOKS;
}

/* ---- pages ----------------------------------------------------------------------------------- */

static int page_sift(const struct partition *p, const struct sieve *sieve, struct kvs_slice rest,
                     struct kvs_buf *b, uint64_t *ret_items)
{
    while (rest.len > 0) {
        struct kvs_reader in = kvs_read_begin(rest);
        size_t len = b->len;
        struct record r;
        int rc;

        kvs_buf_varint(b, kvs_read_varint(&in)); /* its version */
        kvs_buf_varint(b, kvs_read_varint(&in));
        rest = in.rest;
        rc = record_sift(p, sieve, &rest, &r, b);
        KVS_ASSERT(p->host, rc >= 0);
        if (r.kind == RECORD_PUT && !sieve->suits(sieve, &r)) {
            return KVS_ECONFLICT;
        }
        *ret_items += r.kind == RECORD_PUT;
        b->len = rc == 0 ? len : b->len;
    }
    return 0;
}

int partition_divide_page(struct partition *p, const struct sieve *sieve, uint32_t is_last,
                          struct kvs_buf *page, uint64_t *ret_items)
{
    struct kvs_buf all = *page;
    int rc;

    batches_keep(p);
    *ret_items = 0;
    kvs_buf_init(page, p->host, &storage_batches);
    rc = page_sift(p, sieve, kvs_buf_slice(&all), page, ret_items);
    kvs_buf_fini(&all);
    if (rc != 0) {
        return rc;
    }
    if (is_last && p->items.hw > 0) {
        kvs_buf_varint(page, p->conf.leader_epoch);
        kvs_buf_varint(page, p->items.hw - 1);
        record_put(page, &(struct record){.kind = RECORD_NOOP});
    }
    return page->failed ? KVS_ENOMEM : 0;
}

/* ---- batches --------------------------------------------------------------------------------- */

static int records_sift(const struct partition *p, const struct sieve *sieve, uint32_t count,
                        struct kvs_slice raw, struct kvs_buf *b)
{
    for (uint32_t i = 0; i < count; i++) {
        struct record r;
        int rc = record_sift(p, sieve, &raw, &r, b);

        if (rc < 0) {
            return rc;
        }
        if (rc == 0) { /* T12: the child's floor must be as high as the parent's */
            record_put(b, &(struct record){.kind = RECORD_NOOP, .origin = r.origin});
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
        rc = batch_compress(&p->log, b);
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
    int rc = batch_unpack(&p->log, &h, &payload, &owned, NULL);

    kvs_buf_init(&b, p->host, &storage_batches);
    kvs_buf_append(&b, HEADER, sizeof HEADER);
    h.stream = d->stream;
    rc = rc != 0 ? rc : records_sift(p, d->sieve, h.count, payload, &b);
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

/* R10: two logs that have the same epoch at an offset have the same record there. */
static int is_in_log(const struct partition *p, const struct kvs_batch_header *h)
{
    uint32_t epoch;
    uint64_t end;

    log_epoch_end(&p->log, h->leader_epoch, &epoch, &end);
    return epoch == h->leader_epoch && h->base_offset + h->count <= end;
}

static int batches_divide(struct partition *p, struct kvs_slice batches, int is_inherited,
                          struct division *d)
{
    while (batches.len > 0 && d->next < d->end && d->room > 0) {
        struct kvs_batch_header h;
        struct kvs_slice payload;
        int rc = kvs_batch_open(batches, &h, &payload, NULL);

        if (rc == 0 && (h.base_offset != d->next ||
                        (is_inherited ? !is_in_log(p, &h) : h.stream != p->conf.stream))) {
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

int partition_divide_of(struct partition *p, struct kvs_slice batches, struct division *d)
{
    return batches_divide(p, batches, 0, d);
}

int partition_inherit(struct partition *p, struct kvs_slice batches, struct division *d)
{
    int rc = batches_divide(p, batches, 1, d);

    return rc != 0 && rc != KVS_ENOTFOUND ? rc : d->out.len > 0 ? 0 : KVS_ENOTFOUND;
}

int partition_divide(struct partition *p, struct division *d)
{
    const struct batch *b = d->next < d->end ? cache_find(&p->log, d->next) : NULL;
    int rc = b == NULL && d->next < d->end ? KVS_ENOTFOUND : 0;

    batches_keep(p);
    for (; rc == 0 && b != NULL && d->next < d->end && d->room > 0; b = b->newer) {
        rc = partition_divide_of(p, kvs_buf_slice(&b->buf), d);
    }
    return rc == KVS_ENOTFOUND && d->out.len > 0 ? 0 : rc;
}

int partition_find_cut(const struct partition *p, uint32_t freeze, struct version *ret_cut)
{
    for (uint32_t i = 0; i < p->log.epoch_count; i++) {
        if (p->log.epochs[i].epoch >= freeze) {
            *ret_cut = (struct version){p->log.epochs[i].epoch, p->log.epochs[i].start};
            return p->log.epochs[i].start < p->items.hw;
        }
    }
    return 0;
}
