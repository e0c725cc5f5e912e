/* SPDX-License-Identifier: MIT
 *
 * Commands that do what a test tells them.
 *
 *   PROBE.READ, .FREE, .ADD key command [; command ..]   reply as the last command does
 *   PROBE.SAY key bytes      writes the key, and has these bytes as its reply
 *   PROBE.HOG key what       writes the key, and takes time, memory or output without an end
 *   DIGEST key               hides the built-in command, and wraps its reply in an array */
#include "kvs/command.h"

static void probe_call(void *self, struct kvs_command_call *c)
{
    struct kvs_slice reply = {"", 0};

    (void)self;
    for (uint32_t first = 2, end = 2; end <= c->argc; end++) {
        if (end == c->argc || kvs_command_arg_is(c, end, ";")) {
            if (!c->call(c, c->argv + first, end - first, &reply)) {
                return;
            }
            first = end + 1;
        }
    }
    kvs_buf_append(c->reply, reply.ptr, reply.len);
}

static int key_write(struct kvs_command_call *c)
{
    return KVS_DO(c, NULL, kvs_slice_str("SET"), c->argv[1], kvs_slice(NULL, 0));
}

static void probe_say(void *self, struct kvs_command_call *c)
{
    (void)self;
    if (key_write(c)) {
        kvs_buf_append(c->reply, c->argv[2].ptr, c->argv[2].len);
    }
}

static void probe_hog(void *self, struct kvs_command_call *c)
{
    static const char PIECE[4096];

    (void)self;
    for (int goes_on = key_write(c); goes_on && c->spend(c, 1);) {
        if (kvs_command_arg_is(c, 2, "memory")) {
            goes_on = c->alloc(c, 16u << 20) != NULL;
        } else if (kvs_command_arg_is(c, 2, "output")) {
            kvs_resp_string(c, kvs_slice(PIECE, sizeof PIECE));
        }
    }
}

static void probe_digest(void *self, struct kvs_command_call *c)
{
    struct kvs_resp digest;

    (void)self;
    if (kvs_command_do(c, c->argv, c->argc, &digest)) {
        kvs_resp_array(c, 1);
        kvs_resp_string(c, digest.text);
    }
}

static const struct kvs_command rows[] = {
    {"probe.read", -2, 1, 1, 1, KVS_COMMAND_READS, probe_call},
    {"probe.free", -2, 1, 1, 1, KVS_COMMAND_FREES, probe_call},
    {"probe.add", -2, 1, 1, 1, KVS_COMMAND_ADDS, probe_call},
    {"probe.say", 3, 1, 1, 1, KVS_COMMAND_ADDS, probe_say},
    {"probe.hog", 3, 1, 1, 1, KVS_COMMAND_FREES, probe_hog},
    {"digest", 2, 1, 1, 1, KVS_COMMAND_READS, probe_digest},
};
static const struct kvs_command_ops ops = {KVS_COMMANDS(rows), .example = ""};

KVS_PLUGIN(.kind = KVS_KIND_COMMAND, .caps = KVS_CAP_ANY_THREAD, .name = "probe", .version = "1",
           .summary = "for tests", .ops = &ops, KVS_STATELESS);
