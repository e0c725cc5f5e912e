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
 * Every server with transport-resp or procedure-redis must load the plugin. */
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
    /* --- end of 1.7 --- */
    /* These may be NULL; use kvs_command_get, _set and _approve. */
    int (*get)(struct kvs_command_call *c, struct kvs_slice key, struct kvs_command_string *ret);
    int (*set)(struct kvs_command_call *c, struct kvs_slice key, struct kvs_slice bytes);
    void (*approve)(struct kvs_command_call *c, struct kvs_slice key);
};

struct kvs_command {
    /* [a-z][a-z0-9._-]*, such as "rate.take". No built-in command has a dot. */
    const char *name;
    int32_t arity; /* the number of words, with the name; negative: at least so many */
    /* The index in argv of the first key, at least 1, and of the last one (negative: from the end),
     * and the step between them. A call that ends before its first key, such as one for HELP, can
     * use no keys. */
    int32_t first_key, last_key, key_step;
    uint32_t effect; /* enum kvs_command_effect */
    void (*run)(void *self, struct kvs_command_call *c);
    /* --- end of 1.7 --- */
};

/* How clients see a plugin and its keys. The texts must last as long as the plugin. */
struct kvs_command_names {
    uint32_t size;
    uint32_t hides_string; /* TYPE replies with `type`, and SCAN TYPE string omits those keys */
    const char *module;    /* in MODULE LIST and INFO; preset to the name of the plugin */
    const char *type, *content_type; /* SCAN TYPE with this name lists such strings; or NULL */
};

struct kvs_command_ops {
    uint32_t size;
    uint32_t command_count, command_size; /* sizeof(struct kvs_command) */
    uint32_t reserved;
    const struct kvs_command *commands;
    /* Lines as for redis-cli, which succeed in an empty database and use each command.
     * kvs-plugin-check varies them. */
    const char *example;
    /* --- end of 1.7 --- */
    void (*names)(void *self, struct kvs_command_names *names); /* may be NULL */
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
