/* SPDX-License-Identifier: MIT
 *
 * The JSON commands of the Redis protocol; see README.md. */
#include "json.h"

#define RUN(name, function, arity, argc_max, ...)                                                  \
    static void run_##name(void *self, struct kvs_command_call *c)                                 \
    {                                                                                              \
        job_run(self, c, function, argc_max);                                                      \
    }
COMMANDS(RUN)

#define ROW(name, function, arity, argc_max, first_key, last_key, key_step, effect)                \
    {"json." #name, arity, first_key, last_key, key_step, KVS_COMMAND_##effect, run_##name},
static const struct kvs_command ROWS[] = {COMMANDS(ROW)};

static void names_tell(void *self, struct kvs_command_names *names)
{
    const struct settings *s = self;

    names->type = "ReJSON-RL";
    names->content_type = "application/json";
    names->hides_string = s->has_native_names;
    if (s->has_native_names && s->dialect == REDIS) {
        names->module = "ReJSON";
        names->version = 20800;
    }
}

static const struct kvs_command_ops ops = {
    KVS_COMMANDS(ROWS),
    .names = names_tell,
    .example = "JSON.SET doc $ '{\"name\":\"Ada\",\"n\":1,\"on\":true,\"list\":[1,2]}'\n"
               "JSON.MSET doc $.a 1 doc $.b 2\n"
               "JSON.MERGE doc $ '{\"c\":{\"d\":1.5}}'\n"
               "JSON.GET doc INDENT ' ' $..d '$.list[?(@>1)]'\n"
               "JSON.MGET doc $.name\n"
               "JSON.TYPE doc $.*\n"
               "JSON.RESP doc\n"
               "JSON.OBJKEYS doc\n"
               "JSON.OBJLEN doc\n"
               "JSON.DEBUG FIELDS doc\n"
               "JSON.NUMINCRBY doc $.n 2\n"
               "JSON.NUMMULTBY doc $.n 0.5\n"
               "JSON.TOGGLE doc $.on\n"
               "JSON.STRAPPEND doc $.name '\" L.\"'\n"
               "JSON.STRLEN doc $.name\n"
               "JSON.ARRAPPEND doc $.list 3 4\n"
               "JSON.ARRINSERT doc $.list 0 0\n"
               "JSON.ARRINDEX doc $.list 3\n"
               "JSON.ARRLEN doc $.list\n"
               "JSON.ARRPOP doc $.list\n"
               "JSON.ARRTRIM doc $.list 1 2\n"
               "JSON.CLEAR doc $.list\n"
               "JSON.FORGET doc $.a\n"
               "JSON.DEL doc\n",
};

static const char *const DIALECTS[] = {[REDIS] = "redis", [VALKEY] = "valkey", NULL};

static const struct kvs_opt options[] = {
    {"dialect", KVS_OPT_ENUM, 0, "redis", 0, 0, offsetof(struct settings, dialect), DIALECTS,
     "Whose JSON commands to follow where Redis and Valkey differ. Use the same on all servers."},
    {"native_names", KVS_OPT_BOOL, 0, "false", 0, 0, offsetof(struct settings, has_native_names),
     NULL,
     "Whether TYPE calls a document ReJSON-RL instead of string, and the module has the name that "
     "it has in the dialect. Use the same on all servers."},
    KVS_OPTS_END,
};

KVS_PLUGIN(.kind = KVS_KIND_COMMAND, .caps = KVS_CAP_ANY_THREAD, .name = "json", .version = "1.0.0",
           .summary = "JSON documents for Redis clients: JSON.SET, JSON.GET and others",
           .opts = options, .conf_size = sizeof(struct settings), .ops = &ops, KVS_STATELESS);
