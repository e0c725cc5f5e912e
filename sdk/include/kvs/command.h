/* SPDX-License-Identifier: MIT
 *
 * Kind `command`: Redis commands. Each is a row that names it, and a function that calls the
 * built-in commands, as a Lua script does. The manual's commands.md has an example.
 *
 * A command is atomic, and only its writes are replicated. It may be undone and run again, so it
 * must have no effect except through `call`. An error reply undoes nothing: check first, then
 * write. It stores only the built-in types, so its data stays readable without the plugin.
 *
 * It runs on the leader of its keys, and must not block. All loops share `self`. Within `call` and
 * `spend` the loop may serve others and change its thread, so hold no lock there.
 *
 * Every server with transport-resp or procedure-redis must load the plugin.
 *
 * A command may have no key. It then works on all partitions of the database, in steps,
 * and its plugin may keep state and definitions. See "commands without a key" below. */
#ifndef KVS_COMMAND_H
#define KVS_COMMAND_H

#include "kvs/plugin.h"
#include "kvs/support.h"

#ifdef __cplusplus
extern "C" {
#endif

#define KVS_COMMAND_NAME_SIZE_MAX  31u
#define KVS_COMMAND_FIRST_KEY_MAX  15
#define KVS_COMMAND_COUNT_MAX      256u /* of all plugins of a server together */
#define KVS_COMMAND_REPLY_SIZE_MAX (64u << 20)
#define KVS_COMMAND_STEP_SIZE      512u /* to parse or copy so many bytes is a step for `spend` */

#define KVS_COMMAND_PEEK_SIZE 1024u

#define KVS_COMMAND_DEFINITION_NAME_SIZE_MAX 512u
#define KVS_COMMAND_POSITION_SIZE_MAX        1024u

enum kvs_command_effect {
    KVS_COMMAND_READS = 0, /* it cannot write, and needs only the role viewer */
    KVS_COMMAND_FREES = 1, /* it leaves less data than it found, so it works with a full memory */
    KVS_COMMAND_ADDS = 2,
};

/* What kvs_command_get has found. */
struct kvs_command_string {
    struct kvs_slice bytes; /* ptr is NULL if there is no such key, or an error */
    struct kvs_slice error; /* the message, such as for a key of another type; or empty */
    uint32_t is_approved;   /* see kvs_command_approve */
    uint32_t reserved;
};

/* What `walk` or `find` has found, or what `changed` is told. */
struct kvs_command_key {
    struct kvs_slice name; /* ptr is NULL if there is no such key */
    /* Its place in the stored order. It is never empty, and the same on every server. Compare
     * positions with kvs_slice_cmp. Names above 1,024 bytes are not in the order of names. */
    struct kvs_slice position;
    const char *type;       /* "string", "hash" and so on; NULL in `changed` */
    uint64_t expires_at_ms; /* the earliest deadline of the key or one of its fields; 0: none */
};

/* A named value that a plugin has stored in a database; see `define`. */
struct kvs_command_definition {
    struct kvs_slice name; /* ptr is NULL if there is no such definition */
    struct kvs_slice value;
};

/* One run of a command. The host creates it, and later versions append to it.
 *
 * If one of its functions returns 0 or NULL, return at once, with any part of a reply: everything
 * is undone, and the command runs again or its client is told why. */
struct kvs_command_call {
    uint32_t size;
    uint32_t argc;
    uint32_t protocol; /* of the reply: 2 or 3 */
    /* The command may set this. SET then keeps the content type of an item, or else gives it
     * application/json, which clients of HTTP and gRPC see. */
    uint32_t writes_json;
    const struct kvs_slice *argv; /* [argc]; the first is the name, in any case */
    uint64_t now_ms;              /* Unix time; no key expires while the command runs */
    struct kvs_buf *reply;        /* append exactly one RESP value; it may begin with others */

    /* Executes a built-in command with the rights of the client. Its reply, which may be an error,
     * is in version 2 of RESP, and valid until `run` returns. Allowed are the commands of scripts,
     * except FLUSHDB and those of channels. They never block. Keys must be in the slot of the
     * declared ones. A call that is not allowed fails. */
    int (*call)(struct kvs_command_call *c, const struct kvs_slice *argv, uint32_t argc,
                struct kvs_slice *ret_reply);
    /* Every loop that input can make long calls this, at least once per millisecond. A step is
     * about a microsecond of work. */
    int (*spend)(struct kvs_command_call *c, uint64_t steps);
    /* Memory until `run` returns. It is aligned to 16 bytes, and not zeroed. */
    void *(*alloc)(struct kvs_command_call *c, size_t size);
    /* These may be NULL; use kvs_command_get, _set and _approve. */
    int (*get)(struct kvs_command_call *c, struct kvs_slice key, struct kvs_command_string *ret);
    int (*set)(struct kvs_command_call *c, struct kvs_slice key, struct kvs_slice bytes);
    void (*approve)(struct kvs_command_call *c, struct kvs_slice key);
    /* The rest is for commands without a key. The table below says which step may use what. */
    struct kvs_slice plan;    /* what `run` has appended to `result` */
    struct kvs_slice cursor;  /* what the last slice has appended to `next`; at first empty */
    struct kvs_slice partial; /* what one slice has appended to `result` */
    struct kvs_buf *result, *next;
    void *state; /* of this partition, from `open`; NULL if there is none */

    /* Finds the first key of the partition that has this prefix and lies behind the position
     * `after`, which is empty to start at the beginning. `find` looks at one position. What they
     * return is valid until the step ends. */
    int (*walk)(struct kvs_command_call *c, struct kvs_slice prefix, struct kvs_slice after,
                struct kvs_command_key *ret);
    int (*find)(struct kvs_command_call *c, struct kvs_slice position, struct kvs_command_key *ret);
    /* Whether the slice or the upkeep has time for more. A result of 0 is not a failure. */
    int (*has_time)(struct kvs_command_call *c);
    /* How much of its memory_limit the server uses, or needs for a write that waits, in percent; 0
     * if it has no limit. */
    uint32_t (*memory_percent)(struct kvs_command_call *c);

    /* Finds the plugin's first definition whose name follows `after`, which is empty to start at
     * the beginning. It is valid until the step ends. */
    int (*definition)(struct kvs_command_call *c, struct kvs_slice after,
                      struct kvs_command_definition *ret);
    /* Stores a definition, or deletes it if value.ptr is NULL. The name must not be empty.
     * Definitions are replicated and backed up, are never evicted, and end with FLUSHDB. */
    int (*define)(struct kvs_command_call *c, struct kvs_slice name, struct kvs_slice value);

    /* Since ABI 1.10. */
    uint32_t partition;  /* in `scan`: its number, for `resume` */
    uint32_t has_rounds; /* in `run`: `finish` may begin further rounds; see below */
    /* Limits the next round to the partitions that are named here, each with its first cursor. */
    int (*resume)(struct kvs_command_call *c, uint32_t partition, struct kvs_slice cursor);
    /* Like `get`, but of a string that is stored in pieces, such as a bitmap, it may yield only the
     * first KVS_COMMAND_PEEK_SIZE bytes. *ret_len is the whole length. It may be NULL. */
    int (*peek)(struct kvs_command_call *c, struct kvs_slice key, struct kvs_command_string *ret,
                uint64_t *ret_len);
};

struct kvs_command {
    /* [a-z][a-z0-9._-]*, such as "rate.take". No built-in command has a dot. */
    const char *name;
    int32_t arity; /* the number of words, with the name; negative: at least so many */
    /* The index in argv of the first key, at least 1, and of the last one (negative: from the end),
     * and the step between them. A call that ends before its first key, such as one for HELP, can
     * use no keys. All three are 0 for a command without a key. */
    int32_t first_key, last_key, key_step;
    uint32_t effect; /* enum kvs_command_effect */
    void (*run)(void *self, struct kvs_command_call *c);
};

/* How clients see a plugin and its keys. The texts must last as long as the plugin. */
struct kvs_command_names {
    uint32_t size;
    uint32_t hides_string; /* TYPE replies with `type`, and SCAN TYPE string omits those keys */
    const char *module;    /* in MODULE LIST and INFO; preset to the name of the plugin */
    const char *type, *content_type; /* SCAN TYPE with this name lists such strings; or NULL */
    /* Since ABI 1.10. Libraries compare it with those of Redis's modules, where 20810 is 2.8.10. */
    uint32_t version; /* of the module; preset to 1 */
    uint32_t reserved;
};

/* ---- commands without a key ---------------------------------------------------------------------
 *
 * Such a command has steps. Each gets the client's `argv`, is atomic, and may be run again.
 *
 *   step    runs on                   gets             appends to       may use
 *   run     the first partition                        result: a plan   definition, define
 *   scan    each partition's leader,  plan, cursor,    result, next     call, get, set, walk, find,
 *           until `next` stays empty  state                             has_time, memory_percent
 *   merge   the client's server, for  plan, partial    result, which it
 *           each slice, in any order                   may also rewrite
 *   finish  the client's server       plan, result     reply, or next   resume
 *
 * All may use `spend` and `alloc`. If the command writes, `finish` runs on the first partition, and
 * may use `definition` and `define`. A step that appends to `reply` ends the command with that: so
 * `run` need not make a plan, and any step can give an error.
 *
 * One call of `scan` is a slice. It works until `has_time` returns 0, but always makes progress. It
 * may use any key of its partition, with the client's rights. That does not count as a use for
 * eviction. Its result is only passed on when all earlier writes to the partition are committed.
 * The next slice may run on another leader, so a cursor should hold a position. A plan, a cursor
 * and the results can come from any client that may read the database, so check them like other
 * input. For the dashboard's console, the first partition runs `merge` and `finish`.
 *
 * If the command only reads, `finish` may append another plan to `next` instead of replying. That
 * begins a further round: `result` is emptied, and `scan`, `merge` and `finish` follow the new
 * plan. In `run`, `has_rounds` says whether that is possible. After a split, all partitions get the
 * round with an empty cursor, even if `resume` has named only some.
 *
 * The command as a whole is neither atomic nor a snapshot. If a partition fails or commands.timeout
 * passes, the client gets an error. After a split, `result` is emptied, and all slices start again
 * with the same plan. The command is refused in transactions, in scripts, over HTTP, and for
 * callers that are denied SCAN. */

/* When `upkeep` should be called again. */
enum kvs_command_upkeep {
    KVS_COMMAND_IDLE = 0,   /* in a tenth of a second */
    KVS_COMMAND_BUSY = 1,   /* soon, but clients go first */
    KVS_COMMAND_URGENT = 2, /* at once, as to free memory */
    KVS_COMMAND_CLOSE = 3,  /* never: the state is no longer needed */
};

struct kvs_command_ops {
    uint32_t size;
    uint32_t command_count, command_size; /* sizeof(struct kvs_command) */
    uint32_t reserved;
    const struct kvs_command *commands;
    /* Lines as for redis-cli, which succeed in an empty database and use each command.
     * kvs-plugin-check varies them. */
    const char *example;
    void (*names)(void *self, struct kvs_command_names *names); /* may be NULL */
    /* The further steps of all commands without a key. They are NULL if there is no such row. */
    void (*scan)(void *self, struct kvs_command_call *c);
    void (*merge)(void *self, struct kvs_command_call *c);
    void (*finish)(void *self, struct kvs_command_call *c);

    /* State for a partition, such as an index. These may be NULL, but `open` needs `close`.
     *
     * The first slice on a leader calls `open`, which returns NULL if out of memory. Only one
     * thread at a time uses a state. `close` frees it, perhaps on the main thread: when the server
     * no longer leads, after writes were rolled back, after FLUSHDB, or at the wish of `upkeep`. */
    void *(*open)(void *self);
    void (*close)(void *state);
    /* Does a small piece of work in the background, and returns an enum kvs_command_upkeep. It may
     * use what `scan` may, with all rights, but cannot write. Its functions fail after 20 ms. */
    int (*upkeep)(void *self, struct kvs_command_call *c);
    /* Tells of a key that is being written, deleted, expired or evicted, by any protocol. The write
     * may yet be undone without notice, so this means only that the key must be read again. For the
     * same reason, a slice that has written must not keep what it reads. The notice of a key that
     * has expired can come late, so mind its deadline. */
    void (*changed)(void *state, const struct kvs_command_key *key);
    /* What the plugin allocates with this tag counts against memory_limit. `upkeep` should give it
     * up from a `memory_percent` of 95. A write that lacks room waits up to 2 seconds for that. */
    const struct kvs_mem_tag *memory;
    /* Since ABI 1.10. A command without a key that only reads, as words with spaces; or NULL. While
     * a database has definitions of the plugin, the server runs it every 5 seconds, with one slice
     * on each partition and no reply. So a new leader gets its state before a client needs it. */
    const char *reminder;
};

/* Initializes struct kvs_command_ops with an array of rows. */
#define KVS_COMMANDS(rows)                                                                         \
    .size = sizeof(struct kvs_command_ops), .command_count = KVS_ARRAY_COUNT(rows),                \
    .command_size = sizeof(struct kvs_command), .commands = (rows)

/* For KVS_PLUGIN, if the plugin has no state. `self` is then its configuration, to be only read. */
#define KVS_STATELESS .init = kvs_stateless_init, .fini = kvs_stateless_fini
int kvs_stateless_init(const struct kvs_host *host, const void *conf, void **ret_self,
                       struct kvs_error *err);
void kvs_stateless_fini(void *self);

static inline const struct kvs_command *kvs_command_at(const struct kvs_command_ops *ops,
                                                       uint32_t index)
{
    return (const struct kvs_command *)(const void *)((const char *)ops->commands +
                                                      (size_t)index * ops->command_size);
}

/* Returns 0, or KVS_EINVAL if a row is invalid. */
int kvs_commands_check(const struct kvs_command_ops *ops, struct kvs_error *err);

/* ---- reading RESP ---------------------------------------------------------------------------- */

enum kvs_resp_type {
    KVS_RESP_NULL = 0,
    KVS_RESP_STRING = 1, /* also a status, such as OK, and a double */
    KVS_RESP_INTEGER = 2,
    KVS_RESP_ARRAY = 3, /* also a set, or the names and values of a map in turn */
    KVS_RESP_ERROR = 4,
};

#define KVS_RESP_DEPTH_MAX 256u

struct kvs_resp {
    uint32_t type; /* enum kvs_resp_type */
    uint32_t reserved;
    int64_t number; /* an integer, or the number of elements; otherwise 0 */
    /* A string, a message or the digits of an integer. For an array, pass it to kvs_resp_next. */
    struct kvs_slice text;
};

/* Removes the first value. Returns 0 unless there is a whole one, valid in this version.
 * Of RESP3, this and the reply of a command can have only nulls, doubles, maps and sets. */
int kvs_resp_next(struct kvs_slice *values, uint32_t protocol, struct kvs_resp *ret);

/* Like `call`, but it reads the reply. If that is an error, it appends it to c->reply and also
 * returns 0. `ret` may be NULL. */
int kvs_command_do(struct kvs_command_call *c, const struct kvs_slice *argv, uint32_t argc,
                   struct kvs_resp *ret);

/* The same for a list of slices: KVS_DO(c, &value, kvs_slice_str("GET"), c->argv[1]) */
#ifdef __cplusplus
extern "C++" template <uint32_t argc>
inline int kvs_command_do_all(kvs_command_call *c, const struct kvs_slice (&argv)[argc],
                              kvs_resp *ret)
{
    return kvs_command_do(c, argv, argc, ret);
}
#define KVS_DO(c, ret, ...) kvs_command_do_all((c), {__VA_ARGS__}, (ret))
#else
#define KVS_DO(c, ret, ...)                                                                        \
    kvs_command_do((c), (const struct kvs_slice[]){__VA_ARGS__},                                   \
                   sizeof((const struct kvs_slice[]){__VA_ARGS__}) / sizeof(struct kvs_slice),     \
                   (ret))
#endif

/* Whether there is such an argument, and it is this word in any case. */
int kvs_command_arg_is(const struct kvs_command_call *c, uint32_t index, const char *word);
/* Formats an argument for `call`, in memory from `alloc`. If that fails, so does the call. */
struct kvs_slice kvs_command_printf(struct kvs_command_call *c, const char *fmt, ...)
    KVS_PRINTF(2, 3);

/* ---- long strings ---------------------------------------------------------------------------- */

/* GET, and SET with KEEPTTL: they need the same rights, have the same effects, and fail as `call`
 * does. But the first borrows the stored bytes until `run` returns, and with both, a transaction or
 * script keeps one draft of a string, however often it changes that. */
int kvs_command_get(struct kvs_command_call *c, struct kvs_slice key,
                    struct kvs_command_string *ret);
int kvs_command_set(struct kvs_command_call *c, struct kvs_slice key, struct kvs_slice bytes);
/* Says that the string which was just read or written is well formed, so that this plugin need not
 * check it again. Any change of the key ends that, and the server may forget it earlier. */
void kvs_command_approve(struct kvs_command_call *c, struct kvs_slice key);

/* ---- writing RESP: these append to c->reply, in the client's version ------------------------- */

void kvs_resp_null(struct kvs_command_call *c);
void kvs_resp_status(struct kvs_command_call *c, const char *text);
/* The message begins with a code, such as ERR. It is cut at 1,000 bytes. */
void kvs_resp_error(struct kvs_command_call *c, const char *fmt, ...) KVS_PRINTF(2, 3);
void kvs_resp_integer(struct kvs_command_call *c, int64_t number);
void kvs_resp_double(struct kvs_command_call *c, double number);
void kvs_resp_string(struct kvs_command_call *c, struct kvs_slice bytes);
/* So many values must follow, or so many pairs of name and value. */
void kvs_resp_array(struct kvs_command_call *c, uint64_t count);
void kvs_resp_map(struct kvs_command_call *c, uint64_t count);

#ifdef __cplusplus
}
#endif

#endif
