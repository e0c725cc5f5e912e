/* SPDX-License-Identifier: MIT
 *
 * The commands of a server: those of redis_commands.h, and those that plugins add. */
#ifndef REDIS_COMMANDS_H
#define REDIS_COMMANDS_H

#include "kvs/command.h"
#include "redis_commands.h"
#include "resp.h"

#define REDIS_VERSION        "7.0.0" /* what kvs claims to be, unless it is set otherwise */
#define REDIS_VERSION_NUMBER 0x070000

#define SLOWLOG_US    10000u /* a request that takes longer is listed */
#define SLOWLOG_COUNT 128u

/* How a command differs from the others that have its function. */
enum variant {
    TIME_SECONDS = 1 << 0, /* how a time is given; otherwise in milliseconds since 1970 */
    TIME_RELATIVE = 1 << 1,
    OF_HASH = 1 << 2, /* the type of its keys */
    OF_SET = 1 << 3,
    OF_ZSET = 1 << 4,
    OF_PATTERNS = 1 << 5, /* the kind of its channels */
    OF_SHARDS = 1 << 6,
    OVER_RANKS = 1 << 7, /* what the bounds of a range are */
    OVER_SCORES = 1 << 8,
    OVER_NAMES = 1 << 9,
    FROM_END = 1 << 10, /* right, highest or newest first */
    SEVERAL = 1 << 11,  /* it takes several keys or members, and replies with an array */
    ONLY_NEW = 1 << 12,
    ONLY_EXISTING = 1 << 13,
    INTERSECTS = 1 << 14,
    SUBTRACTS = 1 << 15,
    REMOVES = 1 << 16,
    STORES = 1 << 17,
    ONLY_COUNTS = 1 << 18,
    NO_NAMES = 1 << 19, /* what its reply leaves out */
    NO_VALUES = 1 << 20,
    SAYS_OK = 1 << 21,       /* instead of a number */
    ONE_INCREMENT = 1 << 22, /* as with the option INCR, but it takes no options */
    BY_SHA = 1 << 23,
    AT_MEMBER = 1 << 24,
    OWN_LIBRARIES = 1 << 25,  /* in no row: it depends on the token */
    ONLY_FIRST_KEY = 1 << 26, /* of a plugin's command, until it uses anything else */
};

struct command {
    const char *name;
    enum command_id id;
    int32_t arity;
    uint32_t flags;
    int32_t first_key, last_key, key_step;
};

extern const struct command COMMANDS[COMMAND_COUNT];

/* The ids of the commands of plugins follow the others. */
#define COMMAND_COUNT_MAX (COMMAND_COUNT + KVS_COMMAND_COUNT_MAX)

/* This precedes the name of each command in memory. */
#define METHOD_PREFIX "redis."

static inline const char *command_method(const struct command *c)
{
    return c->name - strlen(METHOD_PREFIX);
}

struct plugin_command {
    struct command command; /* must be first */
    const struct kvs_command *row;
    const struct kvs_command_ops *ops;
    const char *plugin; /* its name */
    void *self;
    char method[sizeof METHOD_PREFIX + KVS_COMMAND_NAME_SIZE_MAX];
};

static inline const struct plugin_command *command_plugin(const struct command *c)
{
    return (const struct plugin_command *)c;
}

/* The commands of a server, with a hash table of their names. It must not be moved. */
#define COMMAND_SLOTS 1024u
struct command_index {
    struct {
        const struct command *command;
        uint64_t word; /* a name of at most eight letters; otherwise 0 */
    } slots[COMMAND_SLOTS];
    uint32_t count, added_count, type_count;
    const struct command *all[COMMAND_COUNT_MAX]; /* [count] */
    struct plugin_command added[KVS_COMMAND_COUNT_MAX];
    struct kvs_command_names types[KVS_COMMAND_COUNT_MAX]; /* of the plugins that name one */
};

/* The names of the command plugin with this index. Returns 0 if there is none. */
int module_at(const struct kvs_host *host, uint32_t i, struct kvs_command_names *ret);

/* Returns 0, or KVS_EINVAL if a plugin has an invalid row, or a name that is taken. */
int command_index_init(struct command_index *index, const struct kvs_host *host,
                       struct kvs_error *err);
const struct command *command_find(const struct command_index *index, struct kvs_slice name);

static inline int command_is(const struct command *c, uint32_t flags)
{
    return (c->flags & flags) == flags;
}

/* Whether it is a plugin's command without a key, which needs frames of the kind FRAME_STEP. */
static inline int command_has_steps(const struct command *c)
{
    return command_is(c, FROM_PLUGIN) && c->first_key == 0;
}

static inline int command_takes(const struct command *c, uint32_t argc)
{
    return c->arity < 0 ? argc >= (uint32_t)-c->arity : argc == (uint32_t)c->arity;
}

/* Whether it lacks the value of its last key, as an MSET may. Then it is refused. */
static inline int command_is_uneven(const struct command *c, uint32_t argc)
{
    return c->key_step == 2 && argc % 2 == 0 && !command_is(c, FROM_PLUGIN);
}

/* Shard channels are named like keys, but belong to no slot of a database. */
static inline int command_has_channels(const struct command *c)
{
    return command_is(c, CHANNELS) || command_is(c, SUBSCRIBES);
}

/* ---- keys.c ---------------------------------------------------------------------------------- */

/* Keys that follow an argument with their number. */
struct counted_keys {
    uint8_t count_at, step; /* 0: the command has none */
};

struct counted_keys keys_counted(const struct command *c);
int keys_move(const struct command *c); /* whether its row cannot name them all */

/* Visits the keys of a command whose arity is right. */
struct keys {
    struct key_run {
        uint32_t at, end, step;
    } fixed, moving;
};

void key_indexes_begin(struct keys *keys, const struct command *c, const struct kvs_slice *argv,
                       uint32_t argc);
uint32_t key_index_next(struct keys *keys); /* the index of the next one, or 0 */

/* ---- denials.c ------------------------------------------------------------------------------- */

enum denial { DENIAL_NONE, DENIAL_COMMAND, DENIAL_CHANNEL };

/* For a command whose arity is right, and restrictions that are not NULL. */
enum denial command_denial(const char *restrictions, const struct command *c,
                           const struct kvs_slice *argv, uint32_t argc);
void reply_denial(struct out *o, enum denial denial, const struct command *c);

/* ---- replies --------------------------------------------------------------------------------- */

void reply_wrong_arity(struct out *o, const char *name);
void reply_unknown_command(struct out *o, const struct kvs_slice *argv, uint32_t argc);
/* Returns 0, without a reply, unless the subcommand is HELP. */
int reply_help(struct out *o, const struct command *c, const struct kvs_slice *argv, uint32_t argc);
/* Returns a name for the log, such as "client|kill". */
#define SUBCOMMAND_SIZE 48u
struct kvs_slice reply_unknown_subcommand(struct out *o, const struct command *c,
                                          struct kvs_slice word, char name[SUBCOMMAND_SIZE]);

#endif
