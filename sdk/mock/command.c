/* SPDX-License-Identifier: MIT
 *
 * Runs a command of a plugin; see kvs_mock_command_run. */
#include <stdlib.h>

#include "command_run.h"

#define ALLOC_SIZE_MAX ((size_t)4 << 30)

/* Each has its own allocation, so that a sanitizer sees its end. */
struct block {
    struct block *next;
    _Alignas(16) char bytes[];
};

struct run *kvs_mock__run_use(struct kvs_command_call *c)
{
    struct run *r = KVS_CONTAINER_OF(c, struct run, call);

    r->has_failed |= ++r->test->use_count == r->test->fail_at;
    return r;
}

static void *block_add(struct run *r, size_t size)
{
    struct block *b = r->has_failed || size > ALLOC_SIZE_MAX ? NULL : malloc(sizeof *b + size);

    if (b == NULL) {
        r->has_failed = 1;
        return NULL;
    }
    b->next = r->blocks;
    r->blocks = b;
    return b->bytes;
}

static int run_call(struct kvs_command_call *c, const struct kvs_slice *argv, uint32_t argc,
                    struct kvs_slice *ret_reply)
{
    struct run *r = kvs_mock__run_use(c);
    struct kvs_slice reply;
    char *copy;

    if (!run_may(r, r->may_use_keys)) {
        return 0;
    }
    reply = r->test->answer(r->test->arg, argv, argc);
    copy = block_add(r, reply.len);
    if (copy != NULL) {
        *ret_reply = kvs_slice(memcpy(copy, reply.ptr, reply.len), reply.len);
    }
    return copy != NULL;
}

static int run_spend(struct kvs_command_call *c, uint64_t steps)
{
    struct run *r = kvs_mock__run_use(c);

    r->test->step_count += steps;
    r->has_failed |= (r->test->step_max != 0 && r->test->step_count > r->test->step_max) ||
                     c->reply->len > KVS_COMMAND_REPLY_SIZE_MAX;
    return !r->has_failed;
}

static void *run_alloc(struct kvs_command_call *c, size_t size)
{
    return block_add(kvs_mock__run_use(c), size);
}

static const struct kvs_command *row_find(const struct kvs_command_ops *ops,
                                          const struct kvs_command_call *c)
{
    for (uint32_t i = 0; i < ops->command_count; i++) {
        if (kvs_command_arg_is(c, 0, kvs_command_at(ops, i)->name)) {
            return kvs_command_at(ops, i);
        }
    }
    return NULL;
}

void kvs_mock__run_begin(struct run *r, struct kvs_mock_command *test, struct kvs_buf *reply)
{
    *r = (struct run){.call = {.size = sizeof r->call,
                               .protocol = test->protocol == 3 ? 3 : 2,
                               .now_ms = test->now_ms,
                               .reply = reply,
                               .call = run_call,
                               .spend = run_spend,
                               .alloc = run_alloc},
                      .test = test,
                      .may_use_keys = 1};
    test->use_count = test->step_count = 0;
}

void kvs_mock__run_release(struct run *r)
{
    for (struct block *next; r->blocks != NULL; r->blocks = next) {
        next = r->blocks->next;
        free(r->blocks);
    }
}

static int command_run(struct kvs_mock_command *test, struct kvs_mock_steps *steps,
                       const struct kvs_slice *argv, uint32_t argc, struct kvs_buf *reply)
{
    const struct kvs_command *row;
    size_t at = reply->len;
    struct kvs_slice rest;
    struct kvs_resp value;
    struct run r;

    kvs_mock__run_begin(&r, test, reply);
    r.steps = steps;
    r.call.argv = argv;
    r.call.argc = argc;
    row = row_find(test->ops, &r.call);
    if (row == NULL) {
        return KVS_ENOTFOUND;
    }
    if (row->arity < 0 ? argc < (uint32_t)-row->arity : argc != (uint32_t)row->arity) {
        return KVS_EINVAL;
    }
    if (row->first_key == 0 && steps == NULL) {
        return KVS_EINVAL;
    }
    if (row->first_key == 0) {
        kvs_mock__steps_run(&r, row);
    } else {
        row->run(test->self, &r.call);
    }
    kvs_mock__run_release(&r);
    if (r.has_failed || reply->failed || reply->len > KVS_COMMAND_REPLY_SIZE_MAX) {
        reply->len = at;
        return r.has_bug ? KVS_ECORRUPT : KVS_ECANCELED;
    }
    rest = reply->len > at ? kvs_slice(reply->ptr + at, reply->len - at) : kvs_slice("", 0);
    return kvs_resp_next(&rest, r.call.protocol, &value) && rest.len == 0 ? 0 : KVS_ECORRUPT;
}

int kvs_mock_command_run(struct kvs_mock_command *test, const struct kvs_slice *argv, uint32_t argc,
                         struct kvs_buf *reply)
{
    return command_run(test, NULL, argv, argc, reply);
}

int kvs_mock_steps_run(struct kvs_mock_steps *test, const struct kvs_slice *argv, uint32_t argc,
                       struct kvs_buf *reply)
{
    return command_run(&test->command, test, argv, argc, reply);
}
