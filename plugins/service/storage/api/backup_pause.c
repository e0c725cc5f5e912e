/* SPDX-License-Identifier: MIT
 *
 * backup.pause: lets the copies of several partitions have whole transactions (T15).
 *
 * The partition stops preparing and deciding, and responds when it has no intents. The response has
 * the id of the pause and the stamp of the partition, and backup.begin passes both back. If the
 * stamp is still the same then, the partition has been at rest all the time, even if the pause has
 * ended by itself. So a slow backup starts again only if there were transactions.
 *
 * Backups that yield, as all of viewers do, may pause a partition for half of the time. */
#include <inttypes.h>
#include <stdlib.h>

#include "api/api.h"
#include "features/transactions/times.h"
#include "kvs/levels.h"

#define PAUSE_NS (PAUSE_MS * UINT64_C(1000000))
#define STAMP_AT 17u /* in the text, after the id and a dot */

struct pause {
    struct route route; /* must be first */
    struct hold_wait wait;
    uint64_t id; /* 0: it has not begun */
};

int backup_pause_end(struct part *part, const struct kvs_request *req)
{
    const struct kvs_slice given = kvs_arg(req, BACKUP_PAUSE);
    uint64_t now_ns = kvs_mono_ns(part->svc->host);
    char text[PAUSE_TEXT_SIZE] = "";

    if (given.ptr == NULL || kvs_slice_eq_str(given, PAUSE_NONE)) {
        return 1;
    }
    memcpy(text, given.ptr, timing_at_most(given.len, sizeof text - 1));
    partition_release(part->partition, strtoull(text, NULL, 16), 0);
    if (!partition_is_paused(part->partition) && part->paused_ns != 0) {
        part->pausable_ns = timing_at_most(part->pausable_ns, 2 * now_ns - part->paused_ns);
        part->paused_ns = 0;
    }
    return strtoull(text + STAMP_AT, NULL, 16) == partition_pause_stamp(part->partition);
}

/* Returns 0 after responding. */
static int pause_begin(struct pause *pause, struct part *part)
{
    const struct kvs_host *host = pause->route.svc->host;
    struct kvs_request *req = pause->route.req;
    int yields = req->args[PAUSE_YIELD].u != 0;
    uint64_t now_ns = kvs_mono_ns(host);

    if (yields && now_ns < part->pausable_ns &&
        partition_latest_transaction(part->partition) != 0) {
        kvs_problem(req,
                    &(struct kvs_problem){.status = 429,
                                          .code = "backup_running",
                                          .limit = 1,
                                          .retryable = 1,
                                          .retry_after_ms = 200},
                    "another backup has just paused the transactions of this partition");
        kvs_complete(host, req);
        return 0;
    }
    host->random(host->ctx, &pause->id, sizeof pause->id);
    pause->id |= 1;
    if (partition_pause(part->partition, pause->id) != 0) {
        kvs_no_memory(req);
        kvs_complete(host, req);
        return 0;
    }
    if (yields) {
        part->paused_ns = now_ns;
        part->pausable_ns = now_ns + 2 * PAUSE_NS;
    }
    return 1;
}

static void pause_run(struct route *r, const struct table *t, struct partition *p)
{
    struct pause *pause = (struct pause *)r;
    const char *text;

    if (partition_role(p) != PARTITION_LEADER || partition_is_frozen(p)) {
        answer_no_leader(r->svc, r->req, why_not_led(r, UNCONFIRMED));
        return;
    }
    if (pause->id == 0 && !pause_begin(pause, t->parts[r->partition])) {
        return;
    }
    if (!route_has_turn(r, &pause->wait, partition_await_calm(p, &pause->wait, &r->req->task))) {
        return;
    }
    text = kvs_arena_xprintf(&r->req->arena, "{\"pause\":\"%016" PRIx64 ".%016" PRIx64 "\"}",
                             pause->id, partition_pause_stamp(p));
    kvs_respond(r->req, 200, "application/json", kvs_slice_str(text));
    kvs_complete(r->svc->host, r->req);
}

void backup_pause(void *self, struct kvs_request *req)
{
    struct storage *s = self;
    const struct table *t = route_table(s, req, BACKUP_MAP_VERSION);
    struct pause *pause;

    if (t == NULL || answer_no_partition(s, req, t, req->args[BACKUP_PARTITION].u)) {
        return;
    }
    if (req->access < KVS_ACCESS_OPERATOR) { /* as an argument, it reaches the leader */
        req->args[PAUSE_YIELD] = (struct kvs_arg){.text = kvs_slice_str("true"), .u = 1};
    }
    pause = kvs_arena_xcalloc(&req->arena, sizeof *pause);
    pause->route = (struct route){.svc = s, .req = req, .run = pause_run};
    route_partition(&pause->route, t, (uint32_t)req->args[BACKUP_PARTITION].u);
}
