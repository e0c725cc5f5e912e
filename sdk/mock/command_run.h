/* SPDX-License-Identifier: MIT
 *
 * One run of a plugin's command, shared by command.c and command_steps.c. */
#ifndef MOCK_COMMAND_RUN_H
#define MOCK_COMMAND_RUN_H

#include "kvs/command.h"
#include "kvs/mock.h"

struct run {
    struct kvs_command_call call;
    struct kvs_mock_command *test;
    struct kvs_mock_steps *steps; /* the one around `test`, or NULL */
    struct block *blocks;
    uint32_t has_failed, has_bug;
    uint32_t may_use_keys, may_use_definitions, may_write;
    uint32_t time_left;      /* in this slice */
    struct kvs_buf *resumed; /* during `finish`: the first cursor of the next round */
};

void kvs_mock__run_begin(struct run *r, struct kvs_mock_command *test, struct kvs_buf *reply);
struct run *kvs_mock__run_use(struct kvs_command_call *c); /* counts a use, which may fail */
void kvs_mock__run_release(struct run *r);                 /* frees what `alloc` has returned */
void kvs_mock__steps_run(struct run *r, const struct kvs_command *row);

/* Returns whether the run goes on. */
static inline int run_may(struct run *r, uint32_t is_allowed)
{
    r->has_bug |= !is_allowed;
    r->has_failed |= !is_allowed;
    return !r->has_failed;
}

#endif
