/* SPDX-License-Identifier: MIT
 *
 * Writes a snapshot while the partition is in use, in slices between requests.
 *
 * The offset of a snapshot is the high watermark at its start: the snapshot has everything below
 * it, and the journal has the rest. If two blocks are being written, or one with a large
 * item, reading waits for the disk. */
#include "features/transactions/times.h"
#include "recovery/recovery.h"

#define BLOCK_SIZE (256u << 10)
#define BLOCKS     2u
#define LARGE_SIZE (2u << 20) /* of a block that counts against the memory limit */

struct block {
    struct kvs_snapshot_step step; /* must be first */
    struct snapshot_run *run;
    struct kvs_buf buf;
    uint32_t busy;
    int64_t claimed; /* in the account, while a large block is being written */
};

/* The position of a walk through the senders. */
struct sender_place {
    uint64_t id, number;
};

struct snapshot_run {
    struct partition *p;
    struct kvs_snapshot *snapshot;
    struct block blocks[BLOCKS];
    struct block *filling; /* the block being filled, or NULL */
    struct kvs_task next_slice;
    struct item_walk walk;
    const struct answer *answer; /* the next remembered response to write, after all items */
    uint64_t trace;              /* the place of the next trace, after all responses */
    uint32_t traces_done;
    struct sender_place senders; /* which come last */
    uint64_t offset;
    /* Bytes journaled before the snapshot was started. Once it is complete, they are not needed. */
    uint64_t journaled_bytes;
    uint32_t slice_items, items_done, finished, posted;
    int32_t rc;
    void (*done)(void *arg, int rc);
    void *arg;
};

static void slice(struct snapshot_run *run);

static void run_end(struct snapshot_run *run)
{
    struct partition *p = run->p;
    void (*done)(void *arg, int rc) = run->done;
    void *arg = run->arg;
    int rc = run->rc;

    p->recovery.snapshot = NULL;
    for (uint32_t i = 0; i < BLOCKS; i++) {
        kvs_buf_fini(&run->blocks[i].buf);
    }
    item_walk_reset(&run->walk);
    kvs_free(p->host, &storage_other, run, sizeof *run);
    done(arg, rc);
    log_unpin(&p->log);
}

/* ---- blocks ---------------------------------------------------------------------------------- */

/* Returns the block to fill, or NULL while it has to wait for the disk. */
static struct block *block_filling(struct snapshot_run *run)
{
    if (run->blocks[0].claimed + run->blocks[1].claimed != 0) {
        return NULL;
    }
    for (uint32_t i = 0; run->filling == NULL && i < BLOCKS; i++) {
        if (!run->blocks[i].busy) {
            run->filling = &run->blocks[i];
        }
    }
    return run->filling;
}

static uint32_t blocks_busy(const struct snapshot_run *run)
{
    return run->blocks[0].busy + run->blocks[1].busy;
}

/* The size of the first version and record in `bytes`. */
static size_t record_size(struct kvs_slice bytes)
{
    struct kvs_reader in = kvs_read_begin(bytes);

    (void)kvs_read_varint(&in); /* epoch */
    (void)kvs_read_varint(&in); /* offset */
    (void)kvs_read_sized(&in);
    return bytes.len - in.rest.len;
}

/* The part of the buffer that is written as one block. That is all of it, unless the table was read
 * in one go (items_scan) and is larger than a block. */
static struct kvs_slice block_bytes(const struct kvs_buf *buf)
{
    size_t len = 0, more = 0;

    if (buf->len <= KVS_SNAPSHOT_BLOCK_MAX) {
        return kvs_buf_slice(buf);
    }
    while (len + more <= KVS_SNAPSHOT_BLOCK_MAX) {
        len += more;
        more = record_size(kvs_slice(buf->ptr + len, buf->len - len));
    }
    return kvs_slice(buf->ptr, len);
}

static void on_block(struct kvs_snapshot_step *step, int rc);

static void block_send(struct snapshot_run *run, struct block *b)
{
    const struct partition_conf *conf = &run->p->conf;

    if (b->claimed == 0 && b->buf.len > LARGE_SIZE) {
        b->claimed = (int64_t)b->buf.len;
        account_claim(conf->account, b->claimed);
    }
    b->busy = 1;
    b->step = (struct kvs_snapshot_step){.block = block_bytes(&b->buf), .cb = on_block};
    conf->persistence->snapshot_block(conf->persistence_self, run->snapshot, &b->step);
}

static void on_block(struct kvs_snapshot_step *step, int rc)
{
    struct block *b = (struct block *)step;
    struct snapshot_run *run = b->run;

    kvs_buf_drop(&b->buf, step->block.len);
    run->rc = run->rc != 0 ? run->rc : rc;
    if (run->rc == 0 && b->buf.len > 0) {
        block_send(run, b);
        return;
    }
    b->busy = 0;
    kvs_buf_clear(&b->buf);
    if (b->claimed != 0) {
        kvs_buf_fini(&b->buf);
        account_claim(run->p->conf.account, -b->claimed);
        b->claimed = 0;
    }
    if (!run->posted) {
        slice(run);
    }
}

static void put_version(struct kvs_buf *b, uint32_t epoch, uint64_t offset)
{
    kvs_buf_varint(b, epoch);
    kvs_buf_varint(b, offset);
}

static void put_item(const struct partition *p, struct kvs_buf *b, const struct item *it)
{
    char room[KVS_KEY_SIZE_MAX];
    struct record r = version_record(&p->items, it, room);

    put_version(b, item_epoch(&p->items.item_epochs, it), item_offset(it));
    record_put(b, &r);
}

/* ---- walking --------------------------------------------------------------------------------- */

struct visit {
    struct partition *p;
    struct kvs_buf *b;
};

static void visit_item(void *arg, void *entry)
{
    const struct visit *v = arg;
    const struct item *it = version_stored(&v->p->items, entry);

    if (it != NULL) {
        put_item(v->p, v->b, it);
    }
}

static enum walk_next block_fill(void *visit, struct item *newest)
{
    const struct visit *v = visit;

    visit_item(visit, newest);
    return v->b->len < BLOCK_SIZE ? WALK_ON : WALK_REST;
}

static void walk_items(struct snapshot_run *run, struct kvs_buf *b)
{
    struct visit v = {run->p, b};
    int rc = item_walk_step(&run->p->items, &run->walk, run->slice_items, block_fill, &v);

    run->rc = rc < 0 ? rc : 0;
    run->items_done = rc == 1;
    run->answer = run->items_done ? run->p->answers.oldest : NULL;
}

static void put_answer(const struct partition *p, struct kvs_buf *b, const struct answer *a)
{
    struct record r = {.kind = RECORD_ANSWER,
                       .key = kvs_slice(a->data, a->key_len),
                       .hash = a->hash,
                       .time_ms = a->time_ms,
                       .former = a->former,
                       .answers = kvs_slice(a->data + a->key_len, a->results_len)};

    put_version(b, p->conf.leader_epoch, a->offset);
    record_put(b, &r);
}

/* Appends the responses to numbered calls that were recorded below `end`, until the buffer has
 * `len_max` bytes. Returns 1 if that was all. The floor of a sender follows its responses, so that
 * it covers those that were dropped during the walk. */
static int put_senders(const struct partition *p, struct kvs_buf *b, size_t len_max, uint64_t end,
                       struct sender_place *at)
{
    for (const struct sender *s = end == 0 ? NULL : sender_from(p, at->id); s != NULL;
         s = sender_after(p, s)) {
        struct record r = {.kind = RECORD_REPLY, .sender = s->id};

        *at = (struct sender_place){s->id, s->id == at->id ? at->number : 0};
        for (const struct answer *a = s->oldest; a != NULL; a = a->newer) {
            if (a->number < at->number || a->offset >= end) {
                continue;
            }
            if (b->len >= len_max || b->failed) {
                at->number = a->number;
                return 0;
            }
            r.number = a->number;
            r.answers = kvs_slice(a->data, a->results_len);
            put_version(b, p->conf.leader_epoch, a->offset);
            record_put(b, &r);
        }
        put_version(b, p->conf.leader_epoch, s->offset < end ? s->offset : end - 1);
        record_put(b, &(struct record){.kind = RECORD_REPLY, .sender = s->id, .floor = s->floor});
    }
    return 1;
}

/* Appends traces until the buffer has `len_max` bytes. Returns 1 if that was all. They follow the
 * responses, so that they cover those that were dropped during the walk. */
static int put_traces(const struct partition *p, struct kvs_buf *b, size_t len_max, uint64_t *place)
{
    char room[4096];
    struct record r = {.kind = RECORD_TRACES, .answers = {room, 0}};

    while (b->len < len_max && !b->failed) {
        r.answers.len = traces_save(p, place, room, sizeof room);
        if (r.answers.len == 0) {
            return 1;
        }
        put_version(b, 0, 0);
        record_put(b, &r);
    }
    return 0;
}

/* T12: items do not have the times of their transactions. This comes last, so that it covers all
 * that were read. */
static void put_latest_transaction(struct partition *p, struct kvs_buf *b)
{
    const struct record r = {
        .kind = RECORD_NOOP,
        .origin = {.time_ms = partition_latest_transaction(p), .tables = UINT64_MAX}};

    if (r.origin.time_ms != 0) {
        put_version(b, 0, 0);
        record_put(b, &r);
    }
}

static void walk_answers(struct snapshot_run *run, struct kvs_buf *b)
{
    for (uint32_t n = 0; n < run->slice_items && run->answer != NULL && b->len < BLOCK_SIZE; n++) {
        const struct answer *then = answer_before(run->answer, run->offset);

        if (then != NULL) {
            put_answer(run->p, b, then);
        }
        run->answer = run->answer->newer;
    }
    if (run->answer == NULL && !run->traces_done) {
        run->traces_done = (uint32_t)put_traces(run->p, b, BLOCK_SIZE, &run->trace);
    }
    run->finished =
        run->traces_done && put_senders(run->p, b, BLOCK_SIZE, run->offset, &run->senders);
    if (run->finished) {
        put_latest_transaction(run->p, b);
    }
}

void snapshot_answer_goes(struct partition *p, const struct answer *a)
{
    if (p->recovery.snapshot != NULL && p->recovery.snapshot->answer == a) {
        p->recovery.snapshot->answer = a->newer;
    }
}

static void on_committed(struct kvs_snapshot_step *step, int rc)
{
    struct block *b = (struct block *)step;
    struct snapshot_run *run = b->run;
    struct partition *p = run->p;

    b->busy = 0;
    if (rc == 0) {
        p->recovery.snapshot_offset = run->offset;
        p->log.journaled_bytes -= run->journaled_bytes;
    } else {
        p->conf.persistence->snapshot_abort(p->conf.persistence_self, run->snapshot);
    }
    run->rc = rc;
    run_end(run);
}

static void commit(struct snapshot_run *run)
{
    struct block *b = &run->blocks[0];
    const struct partition_conf *conf = &run->p->conf;

    b->busy = 1;
    b->step = (struct kvs_snapshot_step){.cb = on_committed};
    conf->persistence->snapshot_commit(conf->persistence_self, run->snapshot, &b->step);
}

static void on_next_slice(struct kvs_task *task)
{
    struct snapshot_run *run = KVS_CONTAINER_OF(task, struct snapshot_run, next_slice);

    run->posted = 0;
    slice(run);
}

static void slice_again(struct snapshot_run *run)
{
    const struct kvs_host *host = run->p->host;

    run->posted = 1;
    run->next_slice.run = on_next_slice;
    host->post(host->ctx, host->loop_current(host->ctx), &run->next_slice);
}

static void fail(struct snapshot_run *run)
{
    const struct partition_conf *conf = &run->p->conf;

    /* While blocks are being written, wait: the last of them calls this again. */
    if (blocks_busy(run) == 0) {
        conf->persistence->snapshot_abort(conf->persistence_self, run->snapshot);
        run_end(run);
    }
}

/* Reads the next slice. More slices follow in later rounds, or when a block has been written. */
static void slice(struct snapshot_run *run)
{
    struct block *b = block_filling(run);

    if (run->p->log.closing && run->rc == 0) {
        run->rc = KVS_ECANCELED;
    }
    if (run->rc != 0) {
        fail(run);
        return;
    }
    if (run->finished) {
        if (blocks_busy(run) == 0) {
            commit(run);
        }
        return;
    }
    if (b == NULL) {
        return; /* on_block calls this again */
    }
    if (run->items_done) {
        walk_answers(run, &b->buf);
    } else {
        walk_items(run, &b->buf);
    }
    if (b->buf.failed || run->rc != 0) {
        run->rc = KVS_ENOMEM;
    } else if (b->buf.len >= BLOCK_SIZE || (run->finished && b->buf.len > 0)) {
        run->filling = NULL;
        block_send(run, b);
    }
    slice_again(run);
}

/* ---- start ----------------------------------------------------------------------------------- */

int partition_snapshot_begin(struct partition *p, uint32_t slice_items,
                             void (*done)(void *arg, int rc), void *arg)
{
    struct kvs_snapshot_info info = {.stream = p->conf.stream,
                                     .offset = p->items.hw,
                                     .item_count = p->items.item_count,
                                     .leader_epoch = p->conf.leader_epoch};
    struct snapshot_run *run;
    struct kvs_error err = {0};
    struct kvs_buf meta;
    int rc;

    if (p->recovery.snapshot != NULL || p->log.closing || !log_is_readable(&p->log)) {
        return KVS_EBUSY;
    }
    run = kvs_calloc(p->host, &storage_other, sizeof *run);
    if (run == NULL) {
        return KVS_ENOMEM;
    }
    run->p = p;
    run->offset = p->items.hw;
    run->journaled_bytes = p->log.journaled_bytes;
    run->slice_items = slice_items;
    run->done = done;
    run->arg = arg;
    item_walk_init(&run->walk, p->host);
    for (uint32_t i = 0; i < BLOCKS; i++) {
        run->blocks[i].run = run;
        kvs_buf_init(&run->blocks[i].buf, p->host, &storage_batches);
    }
    kvs_buf_init(&meta, p->host, &storage_other);
    epochs_encode(&p->log, run->offset, &meta);
    meta_put_superseded(&meta, run->offset, p->log.superseded_end);
    info.meta = kvs_buf_slice(&meta);
    rc = meta.failed
             ? KVS_ENOMEM
             : p->conf.persistence->snapshot_begin(p->conf.persistence_self, &info,
                                                   p->conf.codec_name, &run->snapshot, &err);
    kvs_buf_fini(&meta); /* the plugin has made a copy */
    if (rc != 0) {
        kvs_free(p->host, &storage_other, run, sizeof *run);
        return rc;
    }
    p->recovery.snapshot = run;
    log_pin(&p->log);
    slice_again(run);
    return 0;
}

/* ---- for a replica that is being rebuilt ----------------------------------------------------- */

/* A position is a letter and a value: 'k' and the last name, 's' and the next step of a scan,
 * 'a' and the offset of the next remembered response, 't' and the place of the next trace,
 * or 'r' and the next sender and number. */
#define SCAN_STEPS_MAX 16384u     /* maximum for one page, since many steps may find nothing */
#define HASH_PAGE_MIN  (4u << 20) /* pages by hash are large, since each reads the whole index */

struct export
{
    struct visit v; /* must be first */
    struct kvs_buf *next;
    size_t end; /* length of the buffer at which the page is complete */
};

static int export_full(const struct export *e)
{
    return e->v.b->len >= e->end || e->v.b->failed;
}

static void export_position(struct export *e, char kind, struct kvs_slice where)
{
    kvs_buf_append(e->next, &kind, 1);
    kvs_buf_append(e->next, where.ptr, where.len);
}

static void export_number(struct export *e, char kind, uint64_t n)
{
    char bytes[8];

    kvs_put_u64(bytes, n);
    export_position(e, kind, kvs_slice(bytes, sizeof bytes));
}

/* The next three functions return 1 if everything was read. */
static int export_ordered(struct export *e, struct kvs_slice after)
{
    const struct kvs_index_ops *index = e->v.p->conf.index;
    struct kvs_index_cursor c;
    const void *last = NULL;

    index->seek(e->v.p->items.index, after, KVS_INDEX_GT, &c);
    while (c.entry != NULL && !export_full(e)) {
        visit_item(&e->v, c.entry);
        last = c.entry;
        index->next(&c);
    }
    if (c.entry != NULL && last != NULL) {
        export_position(e, 'k', item_name(last));
    }
    return c.entry == NULL;
}

/* The items whose names hash to first..last. */
struct hash_range {
    struct visit *v;
    uint64_t first, last;
};

static void visit_in_range(void *arg, void *entry)
{
    const struct hash_range *r = arg;
    struct kvs_slice name = item_name(entry);
    uint64_t hash = (uint64_t)kvs_crc32c(0, name.ptr, name.len) << 32;

    if (hash >= r->first && hash <= r->last) {
        visit_item(r->v, entry);
    }
}

/* An index without scan() can only be read as a whole. So each page picks the items of a range of
 * hashes, which is as wide as about one page needs. */
static int export_by_hash(struct export *e, uint64_t first)
{
    uint64_t room = e->end - e->v.b->len > HASH_PAGE_MIN ? e->end - e->v.b->len : HASH_PAGE_MIN;
    uint64_t width = UINT64_MAX / (e->v.p->items.item_bytes / room + 1);
    struct hash_range r = {&e->v, first, first > UINT64_MAX - width ? UINT64_MAX : first + width};

    (void)items_scan(&e->v.p->items, 0, visit_in_range, &r);
    if (r.last != UINT64_MAX) {
        export_number(e, 's', r.last + 1);
    }
    return r.last == UINT64_MAX;
}

static int export_unordered(struct export *e, uint64_t at)
{
    uint32_t steps = 0;

    if (!items_have_scan(&e->v.p->items)) {
        return export_by_hash(e, at);
    }
    do {
        at = items_scan(&e->v.p->items, at, visit_item, &e->v);
    } while (at != 0 && !export_full(e) && ++steps < SCAN_STEPS_MAX);
    if (at != 0) {
        export_number(e, 's', at);
    }
    return at == 0;
}

static int export_answers(struct export *e, uint64_t from)
{
    const struct answer *a = e->v.p->answers.oldest;

    for (; a != NULL && !export_full(e); a = a->newer) {
        const struct answer *then = answer_before(a, e->v.p->items.hw);

        if (a->offset >= from && then != NULL) {
            put_answer(e->v.p, e->v.b, then);
        }
    }
    if (a != NULL) {
        export_number(e, 'a', a->offset);
    }
    return a == NULL;
}

static int export_traces(struct export *e, uint64_t place)
{
    if (e->v.p->answers.traces == NULL || put_traces(e->v.p, e->v.b, e->end, &place)) {
        return 1;
    }
    export_number(e, 't', place);
    return 0;
}

static int export_senders(struct export *e, struct kvs_slice where)
{
    struct kvs_reader r = kvs_read_begin(where);
    struct sender_place at;

    at.id = kvs_read_u64(&r);
    at.number = kvs_read_u64(&r);
    if (put_senders(e->v.p, e->v.b, e->end, e->v.p->items.hw, &at)) {
        return 1;
    }
    export_number(e, 'r', at.id);
    kvs_buf_u64(e->next, at.number);
    return 0;
}

int partition_export(struct partition *p, struct kvs_slice after, size_t max_bytes,
                     struct kvs_buf *b, struct kvs_buf *meta, uint64_t *ret_offset,
                     struct kvs_buf *ret_next, uint32_t *ret_done)
{
    struct export e = {{p, b}, ret_next, b->len + max_bytes};
    const struct kvs_index_ops *index = p->conf.index;
    struct kvs_slice where = {after.ptr + (after.len > 0), after.len - (after.len > 0)};
    char kind = after.len > 0 ? after.ptr[0] : index->seek != NULL ? 'k' : 's';
    int done;

    if ((kind == 'k' && index->seek == NULL) || (kind == 's' && index->seek != NULL) ||
        (kind != 'k' && kind != 's' && kind != 'a' && kind != 't' && kind != 'r') ||
        (kind != 'k' && where.len != (kind == 'r' ? 16 : 8) && after.len > 0)) {
        return KVS_EINVAL;
    }
    if (after.len == 0) {
        *ret_offset = p->items.hw;
        epochs_encode(&p->log, p->items.hw, meta);
    }
    done = kind != 'k' && kind != 's' ? 1
           : kind == 'k'              ? export_ordered(&e, where)
                         : export_unordered(&e, where.len == 0 ? 0 : kvs_get_u64(where.ptr));
    if (done && kind != 't' && kind != 'r') {
        done = export_answers(&e, kind == 'a' ? kvs_get_u64(where.ptr) : 0);
    }
    if (done && kind != 'r') {
        done = export_traces(&e, kind == 't' ? kvs_get_u64(where.ptr) : 0);
    }
    if (done) {
        done = export_senders(&e, kind == 'r' ? where : kvs_slice(NULL, 0));
    }
    if (done) {
        put_latest_transaction(p, b);
    }
    *ret_done = (uint32_t)done;
    return b->failed || meta->failed || ret_next->failed ? KVS_ENOMEM : 0;
}

uint64_t partition_snapshot_offset(const struct partition *p)
{
    return p->recovery.snapshot_offset;
}
