/* SPDX-License-Identifier: MIT
 *
 * A command with three defects: it ignores a failure of `spend`, has no reply for an empty key, and
 * calls FLUSHDB if its key is a list. */
#include "kvs/command.h"

static void broken_run(void *self, struct kvs_command_call *c)
{
    struct kvs_resp type;

    (void)self;
    for (int i = 0; i < 1000; i++) {
        (void)c->spend(c, 1);
    }
    if (c->argv[1].len > 0 && KVS_DO(c, &type, kvs_slice_str("TYPE"), c->argv[1]) &&
        (!kvs_slice_eq_str(type.text, "list") || KVS_DO(c, NULL, kvs_slice_str("FLUSHDB")))) {
        kvs_resp_null(c);
    }
}

static const struct kvs_command rows[] = {{"broken", 2, 1, 1, 1, KVS_COMMAND_ADDS, broken_run}};
static const struct kvs_command_ops ops = {KVS_COMMANDS(rows), .example = "BROKEN key"};

KVS_PLUGIN(.kind = KVS_KIND_COMMAND, .name = "broken", .version = "1", .summary = "has defects",
           .ops = &ops, KVS_STATELESS);
