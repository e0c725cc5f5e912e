/* SPDX-License-Identifier: MIT
 *
 * Decides when to write a snapshot, and of which partition.
 *
 * All partitions share the journal. Its files can be deleted up to the oldest record that is not in
 * a snapshot yet; the partition of that record pins the journal. A snapshot of a partition is due
 *   - after an interval, if it has since written at least a quarter of its size: replaying less
 *     than that costs less than a snapshot;
 *   - if the journal is longer than its `size_max` and this partition pins most of it, so that a
 *     table that is rarely changed does not pin the journal forever;
 *   - if it has shrunk the most, and a restart would exceed memory_limit: recovery may bring all
 *     partitions to the peaks that they had since their snapshots at the same time;
 *   - if a snapshot of everything was requested after its last one was started;
 *   - if the journal has found a damaged file that it would replace.
 *
 * Each loop writes one snapshot at a time, beginning with the partition that pins the most. */
#include <inttypes.h>

#include "answer.h"
#include "params.h"
#include "replica/replica.h"

#define SLICE        256u /* items read between requests */
#define SEGMENTS_MIN 16u  /* a journal with at most this many files is never too long */
/* After a failed snapshot, wait this long before a long journal triggers another one. */
#define AGAIN_MS 5000u
/* A snapshot has only what is committed, so replacing a damaged file may take several. */
#define REPAIR_MS 1000u
/* R22: by how much the records that a replica keeps apart may lengthen the journal. */
#define KEPT_BYTES (UINT64_C(4) << 30)

/* The snapshots of a loop. Other loops read only the atomic members. */
struct snapshots {
    uint32_t count;       /* in progress */
    uint32_t is_overlong; /* the journal cannot afford records that are kept apart */
    uint64_t failed_ms;   /* when one last failed; 0: never */
    /* Candidates for the next one. pins: the partition with the oldest record that is not in a
     * snapshot yet; the journal must keep all files since that record. due: of the partitions whose
     * snapshot is due, the one with the oldest such record. */
    struct part *due, *pins;
    struct shrunk {
        struct part *most;          /* the partition that is furthest below its peak */
        uint64_t most_bytes, bytes; /* how far that one is, and all together */
    } shrunk;
    uint64_t pinned_ms; /* time of the oldest record that is not in a snapshot */
    /* For requests to take a snapshot of every partition. wish: number of the latest request;
     * unsaved: partitions that still need a snapshot for it. */
    uint32_t wish, unsaved;
    _Atomic uint32_t save_failed;                   /* number of partitions whose snapshot failed */
    _Atomic uint64_t saves_shown;                   /* wish << 32 | unsaved */
    _Atomic uint64_t shrunk_shown, pinned_shown_ms; /* copies of shrunk.bytes and pinned_ms */
};

void snapshots_init(struct storage *s)
{
    for (uint32_t i = 0; i < s->host->loop_count; i++) {
        struct snapshots *all = kvs_arena_xcalloc(&s->states, sizeof *all);

        all->pinned_ms = UINT64_MAX;
        atomic_init(&all->pinned_shown_ms, UINT64_MAX);
        s->loops[i].snapshots = all;
    }
}

static void on_snapshot(void *arg, int rc)
{
    struct part *part = arg;
    struct storage *s = part->svc;

    part->snapshot_busy = 0;
    s->loops[part->loop].snapshots->count--;
    if (rc != KVS_ECANCELED && part->saved != part->saving) {
        /* The request counts as fulfilled even after an error, so that snapshots are not attempted
         * all the time while the disk is full. */
        part->saved = part->saving;
        (void)atomic_fetch_add_explicit(&s->loops[part->loop].snapshots->save_failed, rc != 0,
                                        memory_order_relaxed);
    }
    if (rc == 0) {
        /* The snapshot lacks the records written since it was started. */
        part->pinned_ms = part->snapshot_ms;
        part->peak_bytes = part->next_peak_bytes;
    } else if (rc != KVS_ECANCELED) {
        s->loops[part->loop].snapshots->failed_ms = kvs_now_ms(s->host);
        KVS_LOG(s->host, KVS_LOG_WARN, "snapshot_failed",
                "stream=%016" PRIx64 " error='%s' effect='retried later'", part->stream,
                kvs_code_text(rc));
    }
}

static int is_due(const struct part *part, const struct partition_stats *st, uint64_t now_ms)
{
    uint64_t interval_ms = part->svc->snapshot_interval_ms;

    return interval_ms != 0 && now_ms - part->snapshot_ms >= interval_ms &&
           st->journaled_bytes * 4 >= st->key_bytes + st->value_bytes;
}

/* Whether there is a request for a snapshot that this partition has not fulfilled. The counter may
 * wrap around. */
static int is_wanted(const struct loop *l, const struct part *part)
{
    return (int32_t)(l->snapshots->wish - part->saved) > 0;
}

static int replaces_damage(const struct loop *l, const struct part *part, uint64_t now_ms)
{
    const struct storage *s = l->svc;

    return journal_proves(s) && s->persistence->needs_snapshot(s->persistence_self, part->stream) &&
           now_ms - l->snapshots->failed_ms >= AGAIN_MS && now_ms - part->snapshot_ms >= REPAIR_MS;
}

static struct part *older(struct part *a, struct part *b)
{
    return a == NULL || b->pinned_ms < a->pinned_ms ? b : a;
}

static void peak_note(struct part *part, uint64_t bytes)
{
    part->peak_bytes = bytes > part->peak_bytes ? bytes : part->peak_bytes;
    part->next_peak_bytes = bytes > part->next_peak_bytes ? bytes : part->next_peak_bytes;
}

static void shrunk_add(struct shrunk *all, struct part *part, uint64_t bytes)
{
    all->bytes += bytes;
    if (bytes > all->most_bytes) {
        all->most = part;
        all->most_bytes = bytes;
    }
}

/* Whether a restart would not fit, and this loop has more than its share in that. */
static int crowds_restart(struct loop *l, const struct balance *memory)
{
    const struct storage *s = l->svc;
    uint64_t limit = memory->marks.refuse, all = 0;
    uint64_t room = memory->marks.restart + (limit > memory->used ? limit - memory->used : 0);

    atomic_store_explicit(&l->snapshots->shrunk_shown, l->snapshots->shrunk.bytes,
                          memory_order_relaxed);
    for (uint32_t i = 0; i < s->host->loop_count; i++) {
        all += atomic_load_explicit(&s->loops[i].snapshots->shrunk_shown, memory_order_relaxed);
    }
    return all > room && l->snapshots->shrunk.bytes > room / s->host->loop_count;
}

void snapshots_look(struct loop *l, struct part *part, const struct partition_stats *st,
                    uint64_t now_ms)
{
    peak_note(part, st->memory_bytes);
    if (l->snapshots->is_overlong && part->health == HEALTH_DIVERGED && part->holds_fork) {
        part_release_journal(part);
    }
    if (replaces_damage(l, part, now_ms) && !part->snapshot_busy &&
        partition_readable(part->partition)) {
        l->snapshots->due = older(l->snapshots->due, part);
    }
    if (st->leo <= st->log_start) {
        part->pinned_ms = 0;
        return;
    }
    part->pinned_ms = part->pinned_ms == 0 ? now_ms : part->pinned_ms;
    l->snapshots->pinned_ms =
        part->pinned_ms < l->snapshots->pinned_ms ? part->pinned_ms : l->snapshots->pinned_ms;
    l->snapshots->unsaved += (uint32_t)is_wanted(l, part);
    /* One that rests is readable, and asking it would miss the processor's cache. */
    if (!part->snapshot_busy && (part->rests > 0 || partition_readable(part->partition))) {
        shrunk_add(&l->snapshots->shrunk, part, part->peak_bytes - st->memory_bytes);
        l->snapshots->pins = older(l->snapshots->pins, part);
        l->snapshots->due = is_due(part, st, now_ms) || is_wanted(l, part)
                                ? older(l->snapshots->due, part)
                                : l->snapshots->due;
    }
}

/* If the journal is longer than this, a snapshot has to shorten it. By default, the limit is the
 * size of the data; then the snapshots of all partitions write no more than the journal does. */
static uint64_t size_max(const struct kvs_persistence_status *st, uint64_t data_bytes)
{
    uint64_t least =
        st->journal_segments == 0 ? 0 : st->journal_bytes / st->journal_segments * SEGMENTS_MIN;

    return st->journal_size_max != 0 ? st->journal_size_max
           : data_bytes > least      ? data_bytes
                                     : least;
}

/* Whether the partition that pins the most of the journal belongs to this loop. */
static int pins_longest(struct loop *l)
{
    const struct storage *s = l->svc;

    atomic_store_explicit(&l->snapshots->pinned_shown_ms, l->snapshots->pinned_ms,
                          memory_order_relaxed);
    for (uint32_t i = 0; i < s->host->loop_count; i++) {
        if (atomic_load_explicit(&s->loops[i].snapshots->pinned_shown_ms, memory_order_relaxed) <
            l->snapshots->pinned_ms) {
            return 0;
        }
    }
    return l->snapshots->pins != NULL && l->snapshots->pins->pinned_ms == l->snapshots->pinned_ms;
}

/* Called when all partitions were visited. Reports the progress of the current request and checks
 * for a new one. */
static void wishes_look(struct loop *l)
{
    uint32_t newest = atomic_load_explicit(&l->svc->save_wishes, memory_order_relaxed);

    atomic_store_explicit(&l->snapshots->saves_shown,
                          (uint64_t)l->snapshots->wish << 32 | l->snapshots->unsaved,
                          memory_order_release);
    if (newest != l->snapshots->wish) {
        atomic_store_explicit(&l->snapshots->save_failed, 0, memory_order_relaxed);
    }
    l->snapshots->wish = newest;
    l->snapshots->unsaved = 0;
}

void snapshots_begin(struct loop *l, const struct balance *memory, uint64_t now_ms)
{
    struct storage *s = l->svc;
    struct kvs_persistence_status st;
    struct part *part = l->snapshots->due;
    int may_add = s->snapshot_interval_ms != 0 && now_ms - l->snapshots->failed_ms >= AGAIN_MS;

    s->persistence->status(s->persistence_self, &st);
    l->snapshots->is_overlong =
        st.journal_bytes > size_max(&st, memory->used) + KEPT_BYTES || journal_is_full(s);
    if (crowds_restart(l, memory) && may_add && part == NULL) {
        part = l->snapshots->shrunk.most;
    }
    if (pins_longest(l) && may_add && st.journal_bytes > size_max(&st, memory->used)) {
        part = l->snapshots->pins;
    }
    if (part != NULL && l->snapshots->count == 0 &&
        partition_snapshot_begin(part->partition, SLICE, on_snapshot, part) == 0) {
        part->snapshot_busy = 1;
        part->rests = 0;
        part->saving = l->snapshots->wish;
        part->snapshot_ms = now_ms;
        part->next_peak_bytes = 0;
        l->snapshots->count++;
    }
    l->snapshots->due = l->snapshots->pins = NULL;
    l->snapshots->shrunk = (struct shrunk){0};
    l->snapshots->pinned_ms = UINT64_MAX;
    wishes_look(l);
}

/* ---- requests for a snapshot ----------------------------------------------------------------- */

static void answer_saves(struct storage *s, struct kvs_request *req)
{
    uint32_t wish = atomic_load_explicit(&s->save_wishes, memory_order_relaxed), done = 1;
    uint64_t waiting = 0, failed = 0;
    struct kvs_buf b;

    for (uint32_t i = 0; i < s->host->loop_count; i++) {
        struct loop *l = &s->loops[i];
        uint64_t shown = atomic_load_explicit(&l->snapshots->saves_shown, memory_order_acquire);

        done = done && shown == (uint64_t)wish << 32;
        waiting += (uint32_t)shown;
        failed += atomic_load_explicit(&l->snapshots->save_failed, memory_order_relaxed);
    }
    kvs_buf_init(&b, s->host, &storage_service);
    kvs_buf_append_str(&b, "{\"node\":");
    kvs_json_str(&b, kvs_slice_str(s->host->node_id));
    kvs_buf_printf(&b, ",\"done\":%s,\"waiting\":%" PRIu64 ",\"failed\":%" PRIu64 "}",
                   done ? "true" : "false", waiting, done ? failed : 0);
    kvs_respond_buf(req, 200, "application/json", &b);
    kvs_complete(s->host, req);
}

void storage_snapshot(void *self, struct kvs_request *req)
{
    struct storage *s = self;

    if (req->args[SNAPSHOT_BEGIN].u != 0) {
        (void)atomic_fetch_add_explicit(&s->save_wishes, 1, memory_order_relaxed);
    }
    answer_saves(s, req);
}
