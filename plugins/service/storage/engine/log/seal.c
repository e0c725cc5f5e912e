/* SPDX-License-Identifier: MIT
 *
 * Decides when the open batches of replicated partitions are sealed, that is, completed and passed
 * to the journal: all batches of a server together, as soon as the previous ones are committed. See
 * seal.h.
 *
 * A follower acknowledges the last batches and requests the next ones in a single call. A batch
 * that is sealed before that call would not arrive earlier, but would cost every replica another
 * fdatasync. */
#include "log/log.h"

#define WAIT_MS 2u /* maximum delay, for example if a follower does not respond */

#define RIDE_MS 10u

#define BIT(g) (UINT64_C(1) << (g)->loop)

/* All batches of this loop that wait are sealed at the end of this round. */
static void release(struct sealer *g)
{
    struct kvs_task *task = g->waiting;

    kvs_timer_end(g->host, &g->timer);
    (void)atomic_fetch_and(&g->all->waiting, ~BIT(g));
    (void)atomic_fetch_and(&g->all->under_way, ~BIT(g));
    g->waiting = NULL;
    g->under_way = 0;
    while (task != NULL) {
        struct kvs_task *next = task->next;

        g->host->defer(g->host->ctx, task);
        task = next;
    }
}

static void on_ended(struct kvs_task *task)
{
    struct sealer *g = KVS_CONTAINER_OF(task, struct sealer, ended);

    (void)atomic_fetch_and(&g->all->told, ~BIT(g));
    if (g->waiting != NULL) {
        release(g);
    }
}

static void group_end(struct sealer *g)
{
    uint64_t others = atomic_load(&g->all->waiting) & ~BIT(g);

    release(g);
    for (others &= ~atomic_fetch_or(&g->all->told, others); others != 0; others &= others - 1) {
        struct sealer *other = g->all->of[__builtin_ctzll(others)];

        kvs_post(g->host, other->loop, &other->ended);
    }
}

/* Ends the group although it is not committed. */
static void group_give_up(struct sealer *g)
{
    atomic_store(&g->all->under_way, 0);
    group_end(g);
}

static void on_late(void *arg)
{
    struct sealer *g = arg;

    g->timer = NULL;
    group_give_up(g);
}

void sealer_init(struct sealer *g, const struct kvs_host *host, uint32_t loop, struct sealers *all)
{
    *g = (struct sealer){.host = host, .all = all, .ended.run = on_ended, .loop = loop};
    all->of[loop] = g;
}

void seal_now(struct log *log)
{
    struct sealer *g = log->conf->sealer;

    seal_riders(log);
    if (g != NULL && g->waiting != NULL) {
        group_give_up(g);
    }
}

/* Announces the wait before it looks again, so that the loop that ends the group sees it. */
static int wait_begin(struct sealer *g)
{
    if (atomic_load(&g->all->under_way) == 0) {
        return 0;
    }
    (void)atomic_fetch_or(&g->all->waiting, BIT(g));
    if (atomic_load(&g->all->under_way) == 0) {
        return 0;
    }
    g->timer = g->host->timer_start(g->host->ctx, WAIT_MS, 0, on_late, g);
    return 1;
}

void seal_soon(struct log *log)
{
    struct sealer *g = log->conf->sealer;

    if (g == NULL || (g->waiting == NULL && !wait_begin(g))) {
        log->host->defer(log->host->ctx, &log->seal_task);
        return;
    }
    log->seal_task.next = g->waiting;
    g->waiting = &log->seal_task;
}

void seal_begun(struct log *log)
{
    struct sealer *g = log->conf->sealer;

    if (g == NULL || !log->conf->replicated) {
        return;
    }
    if ((atomic_fetch_or(&g->all->under_way, BIT(g)) & BIT(g)) == 0) {
        g->group++;
        g->under_way = 0;
    }
    g->under_way += log->gathered != g->group;
    log->gathered = g->group;
}

void seal_committed(struct log *log)
{
    struct sealer *g = log->conf->sealer;

    if (g == NULL || g->under_way == 0 || log->gathered != g->group ||
        log->items->hw < sealed_end(log)) {
        return;
    }
    log->gathered = 0;
    if (--g->under_way == 0 && atomic_fetch_and(&g->all->under_way, ~BIT(g)) == BIT(g)) {
        group_end(g);
    }
}

/* ---- riders ---------------------------------------------------------------------------------- */

static void riders_release(struct sealer *g)
{
    g->call_count++;
    while (g->riders != NULL) {
        seal_alight(KVS_CONTAINER_OF(g->riders, struct log, seal_task));
    }
}

static void on_ride_end(void *arg)
{
    struct sealer *g = arg;

    g->ride_timer = NULL;
    riders_release(g);
}

void seal_ride(struct log *log)
{
    struct sealer *g = log->conf->sealer;

    if (g != NULL && log->open != NULL && log->seal_armed) {
        log->open->may_wait = 1;
        log->open->rides_from = g->call_count + 1;
    }
}

int seal_rider_is_due(struct log *log)
{
    struct sealer *g = log->conf->sealer;

    if (log->open->rides_from == 0) {
        return 0;
    }
    if (log->open->rides_from <= g->call_count) {
        return 1;
    }
    log->seal_armed = log->is_riding = 1;
    log->seal_task.next = g->riders;
    g->riders = &log->seal_task;
    if (g->ride_timer == NULL) {
        g->ride_timer = g->host->timer_start(g->host->ctx, RIDE_MS, 0, on_ride_end, g);
    }
    return 0;
}

void seal_alight(struct log *log)
{
    struct sealer *g = log->conf->sealer;
    struct kvs_task **at = &g->riders;

    while (*at != &log->seal_task) {
        at = &(*at)->next;
    }
    *at = log->seal_task.next;
    log->is_riding = 0;
    if (g->riders == NULL) {
        kvs_timer_end(g->host, &g->ride_timer);
    }
    seal_soon(log);
}

void seal_riders(struct log *log)
{
    if (log->conf->sealer != NULL) {
        riders_release(log->conf->sealer);
    }
}
