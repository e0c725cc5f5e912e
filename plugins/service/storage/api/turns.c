/* SPDX-License-Identifier: MIT
 *
 * Lets long reads take turns on a loop, so that a hundred of them delay other requests no more than
 * one does. */
#include "api/api.h"

static void on_turn(struct kvs_task *task)
{
    struct loop *l = KVS_CONTAINER_OF(task, struct loop, turn);
    struct reader_turn *last = l->turns, *first = last->behind;

    last->behind = first->behind;
    l->turns = first == last ? NULL : last;
    if (l->turns != NULL) {
        kvs_post(l->svc->host, l->index, &l->turn);
    }
    first->run(first);
}

void reader_turn_await(struct loop *l, struct reader_turn *t, void (*run)(struct reader_turn *t))
{
    t->run = run;
    t->behind = l->turns == NULL ? t : l->turns->behind;
    if (l->turns == NULL) {
        l->turn.run = on_turn;
        kvs_post(l->svc->host, l->index, &l->turn);
    } else {
        l->turns->behind = t;
    }
    l->turns = t;
}
