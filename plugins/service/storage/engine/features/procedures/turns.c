/* SPDX-License-Identifier: MIT
 *
 * Requests that wait for their turn at a partition; see partition_defer.
 *
 * Once procedures have used ROUND_NS of a loop for one partition, further requests for it wait, in
 * their order, until the loop has served its timers, its sockets and the other partitions. After
 * calls that took much longer, they also wait for the cleaning (../clean.h). */
#include "calls.h"

#define ROUND_NS 5000000u
#define LONG_NS  10000000u

static int is_taken(const struct partition *p)
{
    return p->procedures.long_call != NULL || p->procedures.turns.spent_ns >= ROUND_NS ||
           p->cleaning.until_ns != 0;
}

static void on_turn(struct kvs_task *task)
{
    struct partition *p = KVS_CONTAINER_OF(task, struct partition, procedures.turns.task);
    struct turns *u = &p->procedures.turns;

    if (p->procedures.long_call != NULL) {
        long_resume(p);
    }
    if (p->procedures.long_call == NULL) {
        if (u->spent_ns >= LONG_NS) {
            cleaning_owe(p, u->spent_ns);
        }
        u->spent_ns = 0;
    }
    if (p->cleaning.until_ns != 0) {
        cleaning_catch_up(p);
    }
    while (u->first != NULL && !is_taken(p)) {
        u->served = u->first;
        u->first = u->first->next;
        u->served->run(u->served);
        u->served = NULL;
    }
    u->is_posted = 0;
    if (u->first != NULL || p->procedures.long_call != NULL || p->cleaning.until_ns != 0) {
        turn_soon(p);
    }
    log_unpin(&p->log);
}

void turn_soon(struct partition *p)
{
    if (!p->procedures.turns.is_posted) {
        p->procedures.turns.is_posted = 1;
        log_pin(&p->log);
        p->procedures.turns.task.run = on_turn;
        kvs_post(p->host, p->host->loop_current(p->host->ctx), &p->procedures.turns.task);
    }
}

int partition_defer(struct partition *p, struct kvs_task *task)
{
    struct turns *u = &p->procedures.turns;

    if (p->log.closing || (!is_taken(p) && (u->first == NULL || task == u->served))) {
        return 0;
    }
    task->next = NULL;
    *(u->first == NULL ? &u->first : &u->last->next) = task;
    u->last = task;
    turn_soon(p);
    return 1;
}
