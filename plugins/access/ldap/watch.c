/* SPDX-License-Identifier: MIT
 *
 * Connects to each URL now and then, so that the status names one that is down before the last one
 * is; see directory.h. It sends no password. */
#include <stdio.h>

#include "directory.h"

#define TICK_MS  2000u /* so often after a failure */
#define USUAL_MS 60000u

void finding_tell(const struct directory *d, const char *name, const char *text, const char *advice)
{
    d->host->finding(d->host->ctx,
                     &(struct kvs_finding){.name = name, .text = text, .advice = advice});
}

static void on_look(struct kvs_work *work)
{
    struct directory *d = KVS_CONTAINER_OF(work, struct directory, work);
    struct kvs_error err = {0};
    char text[sizeof err.msg + 16] = "";

    if (servers_reach(d, &err) != 0) {
        (void)snprintf(text, sizeof text, "cannot reach %s", err.msg);
    }
    finding_tell(d, "directory_unreachable", text,
                 "check that server and ca_file. Sign-ins need one URL that works");
}

static void on_looked(struct kvs_work *work)
{
    __atomic_store_n(&KVS_CONTAINER_OF(work, struct directory, work)->is_looking, 0,
                     __ATOMIC_RELEASE);
}

static void on_tick(void *arg)
{
    struct directory *d = arg;

    if (!__atomic_load_n(&d->is_looking, __ATOMIC_ACQUIRE) &&
        (__atomic_exchange_n(&d->is_in_doubt, 0, __ATOMIC_RELAXED) ||
         directory_now_ms(d) >= d->next_look_ms)) {
        __atomic_store_n(&d->is_looking, 1, __ATOMIC_RELAXED);
        d->next_look_ms = directory_now_ms(d) + USUAL_MS;
        d->work = (struct kvs_work){.reply_loop = KVS_LOOP_NONE, .run = on_look, .done = on_looked};
        d->host->queue_submit(d->host->ctx, d->queue, &d->work);
    }
}

static void ticks_start(void *arg)
{
    struct directory *d = arg;

    d->timer = d->host->timer_start(d->host->ctx, TICK_MS, TICK_MS, on_tick, d);
}

static void ticks_stop(void *arg)
{
    struct directory *d = arg;

    kvs_timer_end(d->host, &d->timer);
}

int watch_start(void *self, struct kvs_error *err)
{
    struct directory *d = self;

    (void)err;
    d->host->run_on(d->host->ctx, 0, ticks_start, d);
    return 0;
}

void watch_stop(void *self)
{
    struct directory *d = self;

    __atomic_store_n(&d->is_stopping, 1, __ATOMIC_RELAXED);
    d->host->run_on(d->host->ctx, 0, ticks_stop, d);
}
