/* SPDX-License-Identifier: MIT
 *
 * A rate limiter: RATE.TAKE key limit window_ms
 *
 * Replies whether the request is allowed, how many more are, and when the window ends. */
#include "kvs/command.h"

static void rate_take(void *self, struct kvs_command_call *c)
{
    struct kvs_slice key = c->argv[1];
    struct kvs_resp count, ttl;
    int64_t limit, used;

    (void)self;
    if (kvs_i64_parse(c->argv[2], &limit) != 0 || limit < 0) {
        kvs_resp_error(c, "ERR the limit must be 0 or more");
        return;
    }
    /* If KVS_DO returns 0, the client gets the reason. */
    if (!KVS_DO(c, NULL, kvs_slice_str("SET"), key, kvs_slice_str("0"), kvs_slice_str("NX"),
                kvs_slice_str("PX"), c->argv[3]) ||
        !KVS_DO(c, &count, kvs_slice_str("GET"), key) ||
        !KVS_DO(c, &ttl, kvs_slice_str("PTTL"), key)) {
        return;
    }
    if (kvs_i64_parse(count.text, &used) != 0 || used < 0) {
        kvs_resp_error(c, "ERR the key holds no counter");
    } else if (used >= limit || KVS_DO(c, NULL, kvs_slice_str("INCR"), key)) {
        kvs_resp_array(c, 3);
        kvs_resp_integer(c, used < limit);
        kvs_resp_integer(c, used < limit ? limit - used - 1 : 0);
        kvs_resp_integer(c, ttl.number);
    }
}

static const struct kvs_command commands[] = {
    /* name, arity, first key, last key, step, effect, function */
    {"rate.take", 4, 1, 1, 1, KVS_COMMAND_ADDS, rate_take},
};

static const struct kvs_command_ops ops = {KVS_COMMANDS(commands),
                                           .example = "RATE.TAKE a 1 1000\nRATE.TAKE a 1 1000\n"};

KVS_PLUGIN(.kind = KVS_KIND_COMMAND, .caps = KVS_CAP_ANY_THREAD, .name = "rate", .version = "0.1.0",
           .summary = "a rate limiter", .ops = &ops, KVS_STATELESS);
