/* SPDX-License-Identifier: MIT
 *
 * Reads the changes of the partitions of one loop, for one request; see changes.h.
 *
 * Recent changes are in memory; older ones are read from the journal. In each round, a loop reads
 * changes for only one request, for a fraction of a millisecond, so that other requests are not
 * delayed.
 *
 * A position also moves past changes that the client did not ask for. A client that follows a
 * prefix without changes therefore stays near the end of the log, where changes are in memory.
 *
 * A page grows beyond its size to hold a whole unit, but only as far as other servers accept it. */
#include "api/changes/changes.h"
#include "features/transactions/times.h"

#define SILENT_NS   UINT64_C(3000000000)
#define ROUND_BYTES (32 << 10) /* maximum number of bytes read in one round */
/* Maximum number of bytes read for one page, even if it stays empty. */
#define VISIT_BYTES (32 << 20)
#define UNIT_BYTES  (40u << 20) /* a page ends within a unit once it has so many */
#define READ_BYTES  (1u << 20)  /* bytes read from the journal at a time */

#define VISIT_COST      32           /* of a partition without changes, in bytes */
#define INHERITED_BYTES (256u << 10) /* what such a read costs at least */

/* ---- one partition --------------------------------------------------------------------------- */

/* How many bytes this share may add to a page. During a copy, all items come from one share, which
 * may fill the page. */
static uint64_t room_of(const struct feed_share *sh)
{
    const struct feed *f = sh->feed;

    if (sh->is_within_unit) {
        return UNIT_BYTES;
    }
    return f->copying < f->part_count && f->parts[f->copying].share == sh ? f->max_bytes
                                                                          : f->share_bytes;
}

static int is_full(const struct feed_share *sh)
{
    if (sh->fault != FEED_OK || sh->feed->is_placing) {
        return sh->fault != FEED_OK;
    }
    return sh->out.len >= room_of(sh) || (sh->looked >= VISIT_BYTES && !sh->is_within_unit);
}

struct taker {
    struct feed_share *share;
    const struct feed_part *of;
    struct partition *p;
    struct change_reader reader;
    struct live_judge judge;
    uint32_t count;     /* number of changes */
    uint64_t oldest_ms; /* when the first of them was written; 0 for copied items */
};

static void fail(struct feed_share *sh, uint32_t fault)
{
    sh->fault = fault > sh->fault ? fault : sh->fault;
}

/* Whether its key and partition key may belong to the feed. */
static int is_named(const struct feed *f, const struct log_change *c)
{
    char room[NAME_SIZE_MAX];

    if (f->scope.owner.ptr != NULL &&
        !kvs_slice_eq(f->scope.owner, c->partition_key.len > 0 ? c->partition_key : c->key)) {
        return 0;
    }
    return f->scope.secondary_id != 0 ||
           scope_find(&f->scope, name_make(c->key, c->partition_key, room)) != NULL;
}

static void take(void *arg, const struct log_change *c)
{
    struct taker *k = arg;
    struct feed_share *sh = k->share;
    const struct feed *f = sh->feed;
    enum value_form form = f->is_lean ? VALUE_LEAN : VALUE_IN_JSON;
    size_t size = sh->out.len;

    /* No put comes before the first item of a copy. */
    KVS_DASSERT(f->svc->host, "C5",
                c->kind != CHANGE_PUT || k->reader.copied == NULL || k->reader.copied->len > 0 ||
                    k->reader.copied->is_all);
    if (!is_named(f, c)) {
        return;
    }
    if (f->is_live) {
        fail(sh, live_take(&k->judge, c));
    } else {
        struct log_change shown = *c;

        if (f->is_traced) { /* the archive has no use for removed values */
            shown.previous = PREVIOUS_UNWANTED;
        }
        render_change(&sh->out, k->p, k->of->partition, &shown, f->values ? form : VALUE_OMITTED);
        kvs_buf_append_str(&sh->out, "\n");
    }
    if (sh->out.len == size) {
        return;
    }
    k->oldest_ms = k->count++ == 0 ? c->written_at_ms : k->oldest_ms;
    if (sh->out.len >= room_of(sh)) {
        k->reader.room = 0; /* the page is full, so read no further batch */
    }
}

static void take_trace(void *arg, struct kvs_slice word)
{
    struct taker *k = arg;

    kvs_buf_append(&k->share->out, word.ptr, word.len - 1);
    kvs_buf_append_str(&k->share->out, "\n");
}

static int is_silent(const struct storage *s, const struct part *part)
{
    return partition_role(part->partition) == PARTITION_LEADER
               ? !part_in_touch(part)
               : kvs_mono_ns(s->host) - part->heard_ns > SILENT_NS;
}

/* A server whose journal has failed is about to be fenced, so its clients can go on elsewhere. */
static int is_being_replaced(const struct feed_share *sh)
{
    const struct storage *s = sh->feed->svc;
    const struct map *m = s->loops[sh->loop].map;
    const struct table *t = m == NULL ? NULL : map_table_by_id(m, sh->feed->table_id);
    struct kvs_persistence_status st = {0};

    s->persistence->status(s->persistence_self, &st);
    return st.failed != 0 && t != NULL && t->placements[0].replica_count > 1;
}

/* Notes why changes could not be read. */
static void fail_reading(struct feed_share *sh, int rc)
{
    if (rc == KVS_ENOMEM) {
        fail(sh, FEED_NO_MEMORY);
    } else if (rc == KVS_ENOTFOUND) {
        fail(sh, FEED_TOO_OLD);
    } else if ((rc == KVS_ECORRUPT || rc == KVS_EFORMAT || rc == KVS_EIO) &&
               !is_being_replaced(sh)) {
        KVS_LOG(sh->feed->svc->host, KVS_LOG_ERROR, "journal_unreadable",
                "table_id=%u error='%s' effect='clients that need these changes start again' "
                "hint='check the disk; take a snapshot before the next restart'",
                sh->feed->table_id, kvs_code_text(rc));
        sh->is_damaged = 1;
        fail(sh, FEED_TOO_OLD);
    } else {
        fail(sh, FEED_MOVED); /* the journal is being closed, or has failed */
    }
}

static struct part *part_of(struct feed_share *sh, const struct feed_part *d)
{
    const struct loop *l = &sh->feed->svc->loops[sh->loop];
    const struct table *t = l->map == NULL ? NULL : map_table_by_id(l->map, sh->feed->table_id);
    struct part *part = part_find(l, sh->feed->table_id, d->partition);
    uint32_t secondary_id = sh->feed->scope.secondary_id;

    if (t == NULL || t->naming != sh->feed->naming) {
        fail(sh, part_missing(sh->feed->svc, sh->feed->first_id) == KVS_ENOTFOUND ? FEED_DROPPED
                                                                                  : FEED_MOVED);
        return NULL;
    }
    if (part == NULL || part->closed || part->waits || !part_may_read(part, READ_ANY)) {
        fail(sh, FEED_MOVED);
        return NULL;
    }
    if (secondary_id != 0 && partition_secondary_state(part->partition, secondary_id) == 0) {
        fail(sh, FEED_MOVED); /* the index was dropped, or this server does not know it yet */
        return NULL;
    }
    return part;
}

/* Removes a watch and moves the position past the changes that the watch ignored. */
static void end_watch(struct feed_part *d)
{
    struct version passed =
        partition_watches(&d->watch) ? partition_passed(d->watch.partition) : d->watch.passed;

    d->at = passed.offset > d->at.offset ? passed : d->at;
    d->watch.passed = (struct version){0};
    partition_unwatch(&d->watch);
}

static void taker_begin(struct taker *k, struct feed_share *sh, const struct feed_part *d,
                        struct partition *p)
{
    *k = (struct taker){.share = sh,
                        .of = d,
                        .p = p,
                        .reader = {.at = d->at,
                                   .room = sh->room,
                                   .is_within_unit = sh->is_within_unit,
                                   .take = take,
                                   .take_trace = feed_has_traces(sh->feed) ? take_trace : NULL,
                                   .arg = k}};
    live_begin(&k->judge, sh, p, &k->reader);
}

void feed_weigh(struct feed_share *sh)
{
    struct feed *f = sh->feed;

    if (sh->out.failed ||
        !share_reserve(f->svc->host, &sh->memory, &f->reserved_bytes, 2 * sh->out.len, 1)) {
        kvs_buf_fini(&sh->out); /* the other shares may take long */
        (void)share_reserve(f->svc->host, &sh->memory, &f->reserved_bytes, 0, 1);
        fail(sh, FEED_NO_MEMORY);
    }
}

static void taker_end(struct feed_share *sh, struct taker *k)
{
    live_end(&k->judge);
    feed_weigh(sh);
    sh->looked += sh->room - k->reader.room;
    sh->room = k->reader.room;
    if (k->count > 0) {
        figures_changes_sent(sh->feed->svc, k->count, k->oldest_ms);
    }
}

/* Adds changes to the page: those in `batches`, which were read from the journal, or if it is NULL,
 * those in memory. Returns the code of the engine. */
static int take_changes(struct feed_share *sh, struct feed_part *d, struct partition *p,
                        struct kvs_slice *batches)
{
    struct taker k;
    int rc;

    sh->unit_at = sh->is_within_unit ? sh->unit_at : sh->out.len;
    taker_begin(&k, sh, d, p);
    /* D13: items can move within the index that a live query copies. */
    k.reader.copied = feed_is_copying(d) && !sh->feed->is_live ? sh->feed->copied : NULL;
    rc = batches == NULL ? partition_changes(p, &k.reader)
                         : partition_changes_of(p, batches, sh->read_end, &k.reader);
    KVS_DASSERT(sh->feed->svc->host, "C1",
                k.reader.at.offset <= partition_hw(p) ||
                    (batches != NULL && k.reader.at.offset <= sh->read_end));
    KVS_DASSERT(sh->feed->svc->host, "C2", k.reader.at.offset >= d->at.offset);
    KVS_DASSERT(sh->feed->svc->host, "C6",
                batches != NULL || partition_follows(p, k.reader.at) == 0);
    taker_end(sh, &k);
    d->at = k.reader.at;
    sh->is_within_unit = k.reader.is_within_unit;
    if (rc != 0 && rc != KVS_ENOTFOUND) {
        fail_reading(sh, rc);
    }
    return rc;
}

/* ---- the journal ----------------------------------------------------------------------------- */

static void on_read(struct kvs_journal_read *r, int rc);

static int read_begin(struct feed_share *sh, const struct part *part, uint64_t offset)
{
    uint64_t room = room_of(sh) - sh->out.len;
    int rc;

    sh->read_end = partition_hw(part->partition);
    sh->read =
        (struct kvs_journal_read){.from_offset = offset,
                                  .max_bytes = room < READ_BYTES ? (uint32_t)room : READ_BYTES,
                                  .cb = on_read};
    rc = part_read_log(part, &sh->read);
    if (rc != 0) {
        fail_reading(sh, rc);
    }
    return rc == 0;
}

static void read_finish(struct feed_share *sh)
{
    if (sh->has_read) {
        sh->has_read = 0;
        sh->read.free(&sh->read);
    }
}

/* Adds changes that are no longer in memory. Returns 1 if they are being read from the journal. */
static int take_older(struct feed_share *sh, struct feed_part *d, const struct part *part)
{
    uint64_t before = d->at.offset;

    if (!sh->has_read) {
        return read_begin(sh, part, d->at.offset);
    }
    if (take_changes(sh, d, part->partition, &sh->batches) == KVS_ENOTFOUND) {
        fail(sh, FEED_TOO_OLD);
    } else if (d->at.offset == before) {
        /* Nothing could be read: the batch was not committed when the read began. */
        fail(sh, FEED_MOVED);
    }
    if (sh->batches.len == 0 || d->at.offset >= sh->read_end) {
        read_finish(sh);
    }
    return 0;
}

/* ---- one partition, continued ---------------------------------------------------------------- */

/* Copies the next items. All changes so far must have been read in the same round: the items
 * already contain them, and an older version must not follow a newer one. */
static void take_items(struct feed_share *sh, struct feed_part *d, struct partition *p)
{
    const struct feed *f = sh->feed;
    const struct scope *scope = &f->scope;
    /* A plain feed copies expired items too, since a later touch may have extended them. */
    uint64_t now_ms = f->is_live ? kvs_now_ms(f->svc->host) : 0;
    struct taker k;
    int is_all = 1;

    if (scope->secondary_id != 0 && partition_secondary_state(p, scope->secondary_id) != 2) {
        fail(sh, FEED_BUILDING);
        return;
    }
    taker_begin(&k, sh, d, p);
    k.reader.room = f->is_placing ? 0 : k.reader.room;
    for (uint32_t i = 0; i < scope->span_count && is_all; i++) {
        struct cursor_range range = {.secondary_id = scope->secondary_id,
                                     .low = scope->spans[i].low,
                                     .high = scope->spans[i].high,
                                     .owner = scope->owner};

        is_all = partition_copy_on(p, range, now_ms, f->copied, &k.reader);
    }
    f->copied->is_all = (uint32_t)is_all;
    k.reader.room = f->is_placing ? sh->room : k.reader.room;
    taker_end(sh, &k);
    d->steps += !f->is_placing;
}

static void wait_for_turn(struct feed_share *sh);

static void on_confirmed(void *arg, int rc)
{
    struct feed_share *sh = arg;

    sh->is_confirmed = rc == 0;
    fail(sh, rc == 0 ? FEED_OK : FEED_MOVED);
    wait_for_turn(sh);
}

static void on_applied(struct kvs_task *task)
{
    wait_for_turn(KVS_CONTAINER_OF(task, struct feed_share, applied));
}

/* T5: a transaction may be acknowledged while its writes are still in intents. The archive has its
 * own way to tell what is complete (T13). */
static enum hold_turn intents_await(struct feed_share *sh, struct partition *p)
{
    const struct feed *f = sh->feed;
    enum hold_turn turn;

    if (sh->is_confirmed || f->clock_ms != 0 ||
        f->svc->loops[sh->loop].map->feature_level < KVS_LEVEL_RIDERS) {
        return TURN_NOW;
    }
    sh->applied.run = on_applied;
    turn = partition_await_read(p, &sh->wait, NULL, 0, &sh->applied);
    if (turn == TURN_MISSED) {
        fail(sh, FEED_HELD);
    }
    return turn;
}

/* C13: gives the partition a position that follows every write which was acknowledged before. That
 * needs a leader with a lease, or one more commit: as a strong read does without a lease, and for
 * writes with acks=leader, which may be pending. Returns 1 if it waits for that commit. */
static int begin_at_end(struct feed_share *sh, struct feed_part *d, const struct part *part)
{
    struct partition *p = part->partition;
    int may_read = part_may_read(part, READ_COMMITTED);

    if (!sh->is_confirmed && (!may_read || partition_hw(p) < partition_durable(p)) &&
        partition_may_confirm(p) && partition_confirm(p, on_confirmed, sh) == 0) {
        return 1;
    }
    if (may_read || sh->is_confirmed) {
        d->from_now = 0;
        d->at = partition_now(p);
    } else {
        fail(sh, FEED_MOVED);
    }
    sh->is_confirmed = 0;
    return 0;
}

/* Reads one partition. Returns 1 if it waits for the journal or a commit, and then continues. */
static int look_at(struct feed_share *sh, struct feed_part *d)
{
    struct part *part = part_of(sh, d);
    struct partition *p = part == NULL ? NULL : part->partition;
    int rc;

    if (p == NULL) {
        return 0;
    }
    if (d->from_now) {
        enum hold_turn turn = intents_await(sh, p);

        if (turn != TURN_NOW) {
            return turn == TURN_LATER;
        }
        if (begin_at_end(sh, d, part)) {
            return 1;
        }
        if (d->from_now) {
            return 0;
        }
        KVS_DASSERT(sh->feed->svc->host, "C13", d->at.offset == partition_hw(p));
    }
    rc = partition_follows(p, d->at);
    if (rc == KVS_ECONFLICT) {
        fail(sh, FEED_LOST);
    } else if (rc == 0 && take_changes(sh, d, p, NULL) == KVS_ENOTFOUND) {
        return take_older(sh, d, part);
    } else if (rc == KVS_ESTATE && d->at.epoch > part->leader_epoch) {
        /* Either this replica has missed an election, or that epoch is lost. The leader knows. */
        fail(sh, FEED_MOVED);
    } else if (rc == 0 && feed_is_copying(d) && !sh->feed->copied->is_all && !is_full(sh) &&
               d->at.offset == partition_hw(p)) {
        take_items(sh, d, p);
    }
    if (rc == 0 && sh->feed->clock_ms != 0 && d->at.offset == partition_hw(p) &&
        partition_role(p) == PARTITION_LEADER && part_may_read(part, READ_COMMITTED)) {
        d->complete_ms = partition_complete_before(p, sh->feed->clock_ms);
    }
    sh->is_silent |= (uint32_t)is_silent(sh->feed->svc, part);
    return 0;
}

/* ---- one loop -------------------------------------------------------------------------------- */

static void share_run(struct feed_share *sh);

static void share_enter(struct feed_share *sh, enum share_state state)
{
    static const uint32_t FROM[] = {
        [SHARE_IDLE] = 1u << SHARE_READING | 1u << SHARE_RESUMED,
        [SHARE_READING] = ~(1u << SHARE_READING),
        [SHARE_RESUMED] = 1u << SHARE_READING | 1u << SHARE_RESUMED,
        [SHARE_WATCHING] = 1u << SHARE_READING,
        [SHARE_WOKEN] = 1u << SHARE_WATCHING,
    };

    KVS_ASSERT(sh->feed->svc->host, (FROM[state] & 1u << sh->state) != 0);
    sh->state = state;
}

static void on_woken(struct partition_watch *w)
{
    struct feed_share *sh = KVS_CONTAINER_OF(w, struct feed_part, watch)->share;

    if (sh->state != SHARE_WOKEN) {
        share_enter(sh, SHARE_WOKEN);
        run_there(sh->feed->svc, sh->feed->req->loop, &sh->woken, feed_woken);
    }
}

static void share_rest(struct feed_share *sh)
{
    const struct scope *scope = &sh->feed->scope;

    KVS_DASSERT(sh->feed->svc->host, "C10", sh->state == SHARE_READING && sh->done == sh->count);
    share_enter(sh, SHARE_WATCHING);
    for (uint32_t i = 0; i < sh->count; i++) {
        struct feed_part *d = sh->parts[i];
        const struct part *part = part_of(sh, d);
        int rc = 0;

        d->watch.woken = on_woken;
        if (part != NULL) {
            rc = partition_watch_prefix(part->partition, scope->secondary_id, scope_prefix(scope),
                                        scope->owner, &d->watch);
        }
        if (rc != 0) {
            fail(sh, rc == KVS_ENOMEM ? FEED_NO_MEMORY : FEED_MOVED);
        }
    }
    sh->rests = 1;
}

static void on_turn(struct reader_turn *turn)
{
    struct feed_share *sh = KVS_CONTAINER_OF(turn, struct feed_share, turn);

    sh->room = ROUND_BYTES;
    share_run(sh);
}

static void wait_for_turn(struct feed_share *sh)
{
    reader_turn_await(&sh->feed->svc->loops[sh->loop], &sh->turn, on_turn);
}

/* Called when no more is read of a partition. If that is within a unit, its last change says so. */
static void unit_leave(struct feed_share *sh)
{
    static const char MARK[] = ",\"continued\":true";
    struct kvs_buf *b = &sh->out;
    size_t at = sh->is_within_unit && !b->failed ? b->len : 0;

    while (at > sh->unit_at && b->ptr[at - 2] != '}') {
        at -= TRACE_WORD_SIZE;
    }
    if (at > sh->unit_at) {
        at -= strlen("}\n");
        if (kvs_buf_reserve(b, strlen(MARK)) != NULL) {
            memmove(b->ptr + at + strlen(MARK), b->ptr + at, b->len - at);
            memcpy(b->ptr + at, MARK, sizeof MARK - 1);
            b->len += strlen(MARK);
        }
        fail(sh, sh->out.failed ? FEED_NO_MEMORY : FEED_OK);
    }
    sh->is_within_unit = 0;
}

/* Reads the partitions, continuing where the previous call stopped. Watches can only be set after
 * all partitions were read in a single round of the loop and none had changes. */
static void share_run(struct feed_share *sh)
{
    kvs_charge(sh->feed->req);
    while (sh->done < sh->count && !is_full(sh)) {
        struct feed_part *d = sh->parts[(sh->first + sh->done) % sh->count];
        uint64_t before = d->at.offset + d->steps;

        if (feed_is_later(d) || (sh->feed->is_placing && !feed_is_copying(d))) {
            sh->done++;
            continue;
        }
        if (sh->room <= 0) {
            share_enter(sh, SHARE_RESUMED);
            wait_for_turn(sh);
            return;
        }
        if (look_at(sh, d)) {
            share_enter(sh, SHARE_RESUMED);
            return;
        }
        if (d->at.offset + d->steps == before || sh->feed->is_placing) {
            read_finish(sh);
            unit_leave(sh);
            sh->done++;
        }
    }
    read_finish(sh);
    unit_leave(sh);
    if (sh->feed->phase != FEED_SETTLE || sh->out.len > 0 || is_full(sh)) {
        share_enter(sh, SHARE_IDLE);
    } else if (sh->state == SHARE_READING) {
        share_rest(sh);
    } else { /* the partitions that were read first may have changed since */
        share_enter(sh, SHARE_READING);
        sh->done = 0;
        share_run(sh);
        return;
    }
    gather_answered(&sh->feed->gather);
}

static void on_read(struct kvs_journal_read *r, int rc)
{
    struct feed_share *sh = KVS_CONTAINER_OF(r, struct feed_share, read);

    sh->has_read = rc == 0;
    sh->batches = r->bytes;
    if (rc == 0 && r->next_offset < sh->read_end) { /* of inherited batches, little may be left */
        sh->looked += (int64_t)timing_at_most(r->max_bytes, INHERITED_BYTES);
    }
    if (rc != 0) {
        fail_reading(sh, rc);
    }
    wait_for_turn(sh);
}

void feed_read(struct kvs_task *task)
{
    struct feed_share *sh = KVS_CONTAINER_OF(task, struct feed_share, visit);
    struct loop *l = &sh->feed->svc->loops[sh->loop];

    /* End all watches now: if the page fills up, this visit does not reach every partition. */
    for (uint32_t i = 0; i < sh->count; i++) {
        end_watch(sh->parts[i]);
    }
    /* Start with a different partition each time, so that all of them make progress even if pages
     * fill up early. */
    sh->first = (uint32_t)((uint64_t)(l->fetch_turn++ * 2654435761u) * sh->count >> 32);
    share_enter(sh, SHARE_READING);
    sh->done = sh->rests = sh->is_silent = sh->is_confirmed = 0;
    sh->looked = 0;
    sh->wait = (struct hold_wait){0};
    if (sh->feed->copying == 0 || sh->feed->copying == sh->feed->part_count) {
        sh->room = ROUND_BYTES;
    } else { /* one visit follows another, for as long as the page has room */
        sh->room -= (int64_t)feed_active(sh) * VISIT_COST;
    }
    share_run(sh);
}
