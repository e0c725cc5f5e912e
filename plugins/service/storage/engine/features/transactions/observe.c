/* SPDX-License-Identifier: MIT
 *
 * T9: one partition's part in a consistent read; see steps.h.
 *
 * The read gets the newest versions, and leaves an observer. That notices each new version of the
 * items, each intent that writes one, and their deadlines. If all observers are still quiet after
 * the last partition was read, the items were as they were read at that moment. */
#include "features/transactions/transactions_private.h"

#define OBSERVED_MS 15000u

void observers_tell(struct partition *p, uint64_t word)
{
    for (struct hold *h = hold_first(p, word); h != NULL; h = hold_next(h)) {
        if (h->holder->kind == HOLDER_OBSERVER) {
            h->holder->until_ms = 0;
        }
    }
}

static int observer_begin(struct partition *p, const struct write_batch *wb, uint64_t read,
                          uint64_t now_ms)
{
    struct kvs_buf holds;
    struct holder *h;

    kvs_buf_init(&holds, p->host, &storage_other);
    holds_put(&holds, wb->ops, wb->count);
    partition_release(p, read, 0); /* of a former copy of the message, whose reply was lost */
    h = holds.failed ? NULL : holder_new(p, HOLDER_OBSERVER, read, kvs_buf_slice(&holds));
    kvs_buf_fini(&holds);
    if (h == NULL) {
        return KVS_ENOMEM;
    }
    h->due_ns = h->since_ns + OBSERVED_MS * NS_PER_MS;
    h->until_ms = UINT64_MAX;
    for (uint32_t i = 0; i < wb->count; i++) {
        const struct item *it = op_present(p, &wb->ops[i], now_ms);

        if (it != NULL && item_is_expiring(it) && item_expires_at(it) < h->until_ms) {
            h->until_ms = item_expires_at(it);
        }
    }
    return 0;
}

int partition_observe(struct partition *p, struct write_batch *wb, uint64_t read)
{
    uint64_t now_ms = kvs_now_ms(p->host);
    int rc;

    if (p->log.closing || !takes_writes(&p->log)) {
        return p->log.closing ? KVS_ECANCELED : KVS_ENOTLEADER;
    }
    rc = ops_run(p, NULL, wb, now_ms);
    return rc != 0 || read == 0 ? rc : observer_begin(p, wb, read, now_ms);
}

int partition_await_reads(struct partition *p, struct write_batch *wb)
{
    int rc;

    for (uint32_t i = 0;
         (p->items.hw < p->items.leo || may_lack_renewals(&p->log)) && i < wb->count; i++) {
        const struct item *it = newest_version(&p->items, wb->ops[i].key, wb->ops[i].partition_key);

        if (it != NULL &&
            (item_pending(&p->items, it) || version_undecided(p, it, kvs_now_ms(p->host)))) {
            return cannot_decide_expiry(&p->log) ? KVS_ENOTLEADER : partition_await_log(p, wb);
        }
    }
    rc = confirm_batch(&p->log, wb);
    return rc != 0 && log_has_too_few(&p->log) ? KVS_ENOREPLICAS : rc;
}

int partition_is_unchanged(struct partition *p, uint64_t read)
{
    const struct holder *h = holder_find(p, HOLDER_OBSERVER, read);
    int is_unchanged = h != NULL && kvs_now_ms(p->host) < h->until_ms;

    partition_release(p, read, 0);
    return is_unchanged;
}
