/* SPDX-License-Identifier: MIT
 *
 * Strong reads of a leader whose lease has lapsed (R14); see partition_confirm.
 *
 * The response is held until a record is committed that no follower had at the time of the read. A
 * successor comes from the followers that confirm this record, so there was none at that time. The
 * reads of one round share the record, and that of any write will do.
 *
 * A read waits as long as a write would, or until the leader has no witness or a lease again. If
 * nothing is committed in that time, further reads are refused at once, until the log moves again.
 * So a leader that is cut off does not fill its log, and clients soon look for another one. */
#include "partition_private.h"

struct confirmation {
    STAILQ_ENTRY(confirmation) next;
    uint64_t offset; /* of the record that it waits for */
    uint64_t since_ns;
    void (*done)(void *arg, int rc);
    void *arg;
};

void partition_witnessed(struct partition *p, uint32_t is_witnessed)
{
    p->is_witnessed = is_witnessed;
}

int partition_may_confirm(const struct partition *p)
{
    int is_stalled = p->hw < p->stalled_end && p->hw < p->leo;

    return p->conf.replicated && partition_knows_committed(p) && p->is_witnessed && !is_stalled &&
           !p->refuse_all && !p->closing && p->failed == 0 && !p->conf.limits.is_frozen;
}

/* Makes sure that the log has a record which no follower has. */
static int news_write(struct partition *p)
{
    int rc = skip_told(p);

    return rc == 0 && sealed_end(p) == p->leo ? append_noop(p) : rc;
}

void confirmations_resume(struct partition *p)
{
    if (!STAILQ_EMPTY(&p->confirmations) && partition_may_confirm(p)) {
        (void)news_write(p); /* otherwise they expire */
    }
}

int partition_confirm(struct partition *p, void (*done)(void *arg, int rc), void *arg)
{
    struct confirmation *c;
    int rc;

    KVS_ASSERT(p->host, partition_may_confirm(p));
    rc = p->is_occupied ? 0 : news_write(p);
    c = rc != 0 ? NULL : kvs_alloc(p->host, &storage_other, sizeof *c);
    if (c == NULL) {
        return KVS_ENOMEM;
    }
    *c = (struct confirmation){.offset = p->is_occupied ? p->occupied_from : p->leo - 1,
                               .since_ns = kvs_mono_ns(p->host),
                               .done = done,
                               .arg = arg};
    KVS_DASSERT(p->host, "R14", c->offset >= p->served);
    STAILQ_INSERT_TAIL(&p->confirmations, c, next);
    batch_hurry(p);
    return 0;
}

/* ---- batches --------------------------------------------------------------------------------- */

static void on_batch_confirmed(void *arg, int rc)
{
    struct write_batch *wb = arg;

    /* KVS_ENOTLEADER makes the outcome unknown: the first attempt may have been executed. */
    wb->cb(wb, rc != 0 && wb->replayed ? KVS_ENOTLEADER : rc);
}

int confirm_batch(struct partition *p, struct write_batch *wb)
{
    if (partition_may_read(p, READ_COMMITTED)) {
        wb->cb(wb, 0);
        return 0;
    }
    return partition_may_confirm(p) ? partition_confirm(p, on_batch_confirmed, wb) : KVS_ENOTLEADER;
}

/* ---- the end --------------------------------------------------------------------------------- */

static void end_oldest(struct partition *p, int rc)
{
    struct confirmation *oldest = STAILQ_FIRST(&p->confirmations), c = *oldest;

    STAILQ_REMOVE_HEAD(&p->confirmations, next);
    kvs_free(p->host, &storage_other, oldest, sizeof *oldest);
    c.done(c.arg, rc);
}

void confirmations_commit(struct partition *p)
{
    while (!STAILQ_EMPTY(&p->confirmations) && STAILQ_FIRST(&p->confirmations)->offset < p->hw) {
        KVS_ASSERT(p->host, p->role == PARTITION_LEADER);
        end_oldest(p, 0);
    }
}

void confirmations_expire(struct partition *p, uint64_t now_ns)
{
    while (!STAILQ_EMPTY(&p->confirmations)) {
        const struct confirmation *c = STAILQ_FIRST(&p->confirmations);

        if (partition_may_read(p, READ_COMMITTED)) {
            end_oldest(p, 0);
        } else if (!p->is_witnessed) {
            end_oldest(p, KVS_EUNREACHABLE);
        } else if (c->since_ns + WRITE_WAIT_MS * UINT64_C(1000000) < now_ns) {
            p->stalled_end = c->offset + 1;
            end_oldest(p, KVS_EUNREACHABLE);
        } else {
            return;
        }
    }
}

void confirmations_fail(struct partition *p)
{
    p->stalled_end = 0;
    while (!STAILQ_EMPTY(&p->confirmations)) {
        end_oldest(p, KVS_EUNREACHABLE);
    }
}
