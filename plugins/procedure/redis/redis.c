/* SPDX-License-Identifier: MIT
 *
 * procedure-redis: the plugin, and the units of a request; see redis.h and protocol/frame.h. */
#include <inttypes.h>

#include "commands/changes.h"
#include "lua/lua_private.h"
#include "store/topics.h"
#include "store/waiters.h"

#define ARGV_SMALL  16u
#define OUTPUT_TURN (1u << 20) /* with so much output, the rest of a pipeline has to wait */
/* The same if no commit is shared: the output stays in the cache. */
#define READ_TURN    (512u << 10)
#define PREVIEW_NS   2000000u /* for finding out to which channels later scripts publish */
#define QUEUED_STEPS 64u      /* what a command of a transaction counts as, for the time limit */

KVS_STATIC_ASSERT(OUTPUT_TURN + PUBLISHED_SIZE_MAX < KVS_PROCEDURE_INPUT_MAX, "they fit a frame");

const struct kvs_mem_tag redis_memory = {"procedure.redis"};

#define AT(field) offsetof(struct redis_conf, field)

static const struct kvs_opt options[] = {
    {"commands.timeout", KVS_OPT_DURATION, 0, "10s", 1, 60000, AT(command_timeout_ms), NULL,
     "A command or transaction that needs more processor time is stopped and undone. The other "
     "clients of its database wait meanwhile."},
    {"pops.turn_timeout", KVS_OPT_DURATION, 0, "100ms", 1, 60000, AT(turn_timeout_ms), NULL,
     "How long the next blocked client has to take what was pushed, before others may. The reply "
     "of the push waits for it so long, too."},
    {"scripts.enabled", KVS_OPT_BOOL, 0, "true", 0, 0, AT(has_scripts), NULL,
     "Whether clients may run Lua scripts. Most locks, rate limiters and job queues need them."},
    {"scripts.timeout", KVS_OPT_DURATION, 0, "5s", 1, 60000, AT(script_timeout_ms), NULL,
     "A script that needs more processor time is stopped and undone. The other clients of its "
     "database wait meanwhile."},
    {"scripts.memory_limit", KVS_OPT_BYTES, 0, "256MiB", 1 << 20, INT64_MAX,
     AT(script_memory_bytes), NULL,
     "Memory for the interpreter of each database. A script that needs more is stopped and "
     "undone."},
    KVS_OPTS_END,
};

/* ---- units ----------------------------------------------------------------------------------- */

struct unit {
    size_t output_len, notes_len, effects_len;
};

static struct unit unit_begin(struct request *r)
{
    if (KVS_UNLIKELY(r->db->notify_setting != SETTING_READ) && r->kind != FRAME_PUBLISH &&
        r->kind != FRAME_SUBSCRIBER) {
        notifications_load(r->db, r->txn);
    }
    r->out.len_max = r->out.buf->len + REPLY_SIZE_MAX;
    r->has_written = r->has_looked = 0;
    kvs_buf_clear(&r->clearance.channels);
    kvs_buf_clear(&r->questions);
    r->scripts_ns = r->steps = r->began_ns = r->published_size = 0;
    return (struct unit){r->out.buf->len, r->notes.len, r->effects.len};
}

static void reply_failure(struct request *r)
{
    switch (r->failure) {
    case KVS_EACCES:
        reply_error(&r->out, "NOPERM this token or request may only read");
        break;
    case KVS_ETOOBIG:
        reply_error(&r->out, "ERR string exceeds maximum allowed size: see max_value_bytes of the "
                             "table. With 16MiB there, only APPEND, SETRANGE and the commands for "
                             "bits go up to 512MiB");
        break;
    case KVS_ETOOMANY:
        reply_error(&r->out,
                    "ERR a command, transaction or script may write at most %" PRIu64
                    " items and %" PRIu64 " MiB, "
                    "so nothing was written: do it in smaller steps, or %s",
                    r->txn->writes_max, r->txn->size_max >> 20,
                    r->txn->writes_max == KVS_UNIT_WRITES_MAX
                        ? "upgrade all servers"
                        : "raise procedures.writes_max and procedures.size_max of service-storage");
        break;
    case KVS_ENOSPC:
        reply_error(&r->out, "MISCONF the disk is full, so nothing was written; DEL still works");
        break;
    case KVS_ECORRUPT:
        reply_error(&r->out, "ERR this key is damaged, or was written by a newer version of kvs");
        break;
    case KVS_EFORMAT:
        reply_error(&r->out, WRONG_TYPE ": its type needs a newer version of kvs");
        break;
    case KVS_ESTATE:
        reply_error(&r->out,
                    "ERR this needs a newer version of kvs on every server, so nothing was "
                    "written: see the versions with kvsctl nodes");
        break;
    case KVS_ETIMEDOUT:
        reply_error(&r->out,
                    "ERR the script was stopped and undone, because it ran too long: the limit is "
                    "%" PRIu64 " ms (scripts.timeout), and %u times that for a transaction",
                    r->db->redis->conf->script_timeout_ms, UNIT_TIMEOUTS);
        break;
    case KVS_EBUSY:
        reply_error(&r->out,
                    "ERR the command or transaction was stopped and undone, because it ran too "
                    "long: the limit is %" PRIu64 " ms (commands.timeout). Do it in smaller steps, "
                    "as with SCAN",
                    r->db->redis->conf->command_timeout_ms);
        break;
    case KVS_ENOTSUP:
        reply_error(&r->out,
                    "ERR a transaction or script may publish at most %u MiB, so nothing was done",
                    PUBLISHED_SIZE_MAX >> 20);
        break;
    case KVS_EFAILED:
        reply_error(&r->out, "ERR the script was stopped and undone, because it needed more than "
                             "scripts.memory_limit");
        break;
    case 0:
        reply_error(&r->out, "ERR the reply would exceed %u MiB, so nothing was done: ask for less",
                    REPLY_SIZE_MAX >> 20);
        break;
    default:
        reply_error(&r->out, "OOM command not allowed when used memory > 'maxmemory': the table or "
                             "the server is full, so nothing was written");
    }
}

static void reply_check(struct request *r, size_t at)
{
    if (KVS_UNLIKELY(r->out.buf->len > at && r->out.buf->ptr[at] == '-')) {
        error_note(r, at);
    }
}

static void unit_undo(struct request *r, struct unit u)
{
    r->is_canceled |= r->failure == KVS_ECANCELED;
    r->txn->undo(r->txn);
    drafts_drop(r);
    r->out.buf->len = u.output_len;
    r->out.is_over = 0;
    r->notes.len = u.notes_len;
    r->effects.len = u.effects_len;
    r->progress = UNIT_DONE;
}

/* If the unit has failed, undoes it and replaces its reply. If it has to ask before it publishes,
 * leaves it to unit_ask. */
static void unit_end(struct request *r, struct unit u)
{
    size_t size = r->out.buf->len - u.output_len + r->notes.len - u.notes_len;
    struct clearance *has = &r->clearance;

    if (has_drafts(r)) {
        drafts_write(r);
    }
    if (KVS_UNLIKELY(r->questions.len > 0 && !r->questions.failed)) {
        r->progress = UNIT_UNFINISHED; /* see unit_inquire */
        return;
    }
    if (KVS_UNLIKELY(r->failure == KVS_ESTATE && r->delivered_ns != 0)) {
        unit_undo(r, u);
        r->progress = UNIT_UNFINISHED;
    } else if (KVS_UNLIKELY(r->failure != 0 || r->out.is_over || size > REPLY_SIZE_MAX)) {
        unit_undo(r, u);
        reply_failure(r);
        reply_check(r, u.output_len);
    } else if (has->is_missing && has->kind == CLEARANCE_REFUSED) {
        unit_undo(r, u);
        reply_line(&r->out, '-', has->rest);
    } else if (has->is_missing) {
        r->progress = UNIT_UNFINISHED;
        return;
    }
    r->failure = 0;
    has->is_missing = 0;
    has->kind = has->kind == CLEARANCE_FINAL && has->rest.len > 0 ? CLEARANCE_GIVEN : has->kind;
}

/* ---- commands -------------------------------------------------------------------------------- */

/* Whether this frame may contain the command. The transport sends no others, but plain input can
 * have anything. */
static int belongs(const struct request *r, const struct command *command, int is_alone)
{
    if (command_is(command, LOCAL) || command_is(command, SUBSCRIBES)) {
        return !command_is(command, LOCAL) && r->kind == FRAME_SUBSCRIBER;
    }
    if (r->kind == FRAME_PUBLISH) {
        return command_is(command, CHANNELS);
    }
    return r->kind != FRAME_SUBSCRIBER && !command_is(command, AFTER_UNIT) &&
           (r->kind == FRAME_EXEC || r->kind == FRAME_MIXED || !command_is(command, CHANNELS)) &&
           (is_alone || !command_is(command, NO_MULTI));
}

static void execute(struct request *r, const struct kvs_slice *argv, uint32_t argc, int is_alone)
{
    struct call c = {.request = r,
                     .out = &r->out,
                     .command = command_find(&r->db->redis->commands, argv[0]),
                     .argv = argv,
                     .argc = argc,
                     .place = is_alone ? CALL_ALONE : CALL_IN_UNIT};

    if (c.command == NULL) {
        reply_unknown_command(c.out, argv, argc);
    } else if (!command_takes(c.command, argc)) {
        reply_wrong_arity(c.out, c.command->name);
    } else if (r->kind == FRAME_EXEC && command_is(c.command, AFTER_UNIT)) {
        gap_leave(&c, 1);
    } else if (r->kind == FRAME_MIXED && call_is(&c, CMD_select)) {
        reply_ok(c.out);
    } else if (!belongs(r, c.command, is_alone)) {
        reply_error(c.out, "ERR '%s' needs a connection of the Redis protocol", c.command->name);
    } else if (is_alone || call_spend(&c, QUEUED_STEPS)) {
        size_t at = c.out->buf->len;

        r->command = c.command;
        call_execute(&c);
        reply_check(r, at);
    }
}

/* A command that was taken from the input. */
struct taken {
    const char *bytes;
    struct scanner scanner;
};

/* Removes the first command. Returns 0 if it is malformed. */
static int take(struct kvs_slice *commands, struct taken *ret)
{
    *ret = (struct taken){.bytes = commands->ptr};
    if (command_scan(&ret->scanner, *commands) != SCAN_DONE) {
        return 0;
    }
    *commands = kvs_slice(commands->ptr + ret->scanner.len, commands->len - ret->scanner.len);
    return 1;
}

static int taken_is(const struct taken *t, const char *name)
{
    return is_word(kvs_slice(t->bytes + t->scanner.name_at, t->scanner.name_len), name);
}

static void taken_execute(struct request *r, const struct taken *t, int is_alone)
{
    struct kvs_slice small[ARGV_SMALL], *argv = small;
    uint32_t count = t->scanner.count;

    if (count > ARGV_SMALL) {
        argv = kvs_alloc(r->db->host, &redis_memory, count * sizeof *argv);
    }
    if (argv == NULL) {
        r->failure = KVS_ENOMEM;
    } else if (count > 0) {
        command_split(t->bytes, count, argv);
        execute(r, argv, count, is_alone);
    }
    if (argv != small) {
        kvs_free(r->db->host, &redis_memory, argv, count * sizeof *argv);
    }
}

/* Undoes a unit that lacks a clearance, and asks for one. Before that, it tries the scripts among
 * the later commands, so that they need not ask again and can share its commit. */
static void unit_ask(struct request *r, struct unit u, struct kvs_slice later)
{
    uint64_t until_ns = kvs_mono_ns(r->db->host) + PREVIEW_NS;
    struct taken t;

    while (r->failure == 0 && !r->out.is_over && kvs_mono_ns(r->db->host) < until_ns &&
           take(&later, &t)) {
        if (taken_is(&t, "evalsha") || taken_is(&t, "eval") || taken_is(&t, "fcall")) {
            taken_execute(r, &t, 0);
        }
    }
    unit_undo(r, u);
    r->failure = 0;
    r->progress = UNIT_UNFINISHED;
    note_add(r, NOTE_ASK, &r->clearance.channels);
}

/* If a unit has questions, undoes it and passes them on. Returns whether it has. */
static int unit_inquire(struct request *r, struct unit u)
{
    if (KVS_LIKELY(r->questions.len == 0 || r->questions.failed)) {
        return 0;
    }
    unit_undo(r, u);
    r->failure = 0;
    r->progress = UNIT_UNFINISHED;
    note_add(r, NOTE_QUESTIONS, &r->questions);
    return 1;
}

/* Executes the commands after a MULTI as one unit, and removes them with their EXEC. Returns 0 if
 * they are malformed. */
static int run_transaction(struct request *r, struct kvs_slice *commands)
{
    struct kvs_slice queued = *commands;
    uint64_t count = 0;
    struct taken t;
    struct unit u;

    reply_ok(&r->out);
    for (;; count++) {
        if (!take(commands, &t)) {
            return 0;
        }
        if (taken_is(&t, "exec")) {
            break;
        }
        reply_status(&r->out, "QUEUED");
    }
    u = unit_begin(r);
    if (watches_hold(r)) {
        reply_array(&r->out, count);
        while (count-- > 0 && r->failure == 0 && !r->out.is_over && take(&queued, &t)) {
            taken_execute(r, &t, 0);
        }
    }
    unit_end(r, u);
    if (r->progress == UNIT_DONE) {
        watches_end(r);
    }
    return 1;
}

/* Whether a command can go on with the draft. */
static int taken_continues(const struct request *r, const struct taken *t)
{
    const struct command *command = command_find(
        &r->db->redis->commands, kvs_slice(t->bytes + t->scanner.name_at, t->scanner.name_len));
    struct kvs_slice argv[2];

    if (command == NULL || !draft_suits(command) || t->scanner.count < 2) {
        return 0;
    }
    command_split(t->bytes, 2, argv);
    return draft_named(r, argv[1]) != NULL;
}

/* The command of a unit has left a draft. Adds the next commands for the same string to the
 * unit, so that it is written once. Returns 0 if the unit has failed since: then it is undone, and
 * from now on each command is a unit, which gets its own reply. */
static int series_extend(struct request *r, struct unit u, struct kvs_slice *commands)
{
    struct kvs_slice rest = *commands;
    const char *first = rest.ptr;
    struct taken t;

    while (has_drafts(r) && r->failure == 0 && r->out.buf->len < OUTPUT_TURN && take(&rest, &t) &&
           taken_continues(r, &t)) {
        taken_execute(r, &t, 1);
        *commands = rest;
    }
    if (has_drafts(r)) {
        drafts_write(r);
    }
    if (commands->ptr == first || (r->failure == 0 && !r->out.is_over)) {
        return 1;
    }
    unit_undo(r, u);
    r->failure = 0;
    r->has_no_series = 1;
    return 0;
}

/* Executes the first command or transaction, and removes it. Returns 0 if it is malformed. */
static int run_next(struct request *r, struct kvs_slice *commands)
{
    struct kvs_slice all = *commands;
    struct taken t;
    struct unit u;

    if (!take(commands, &t)) {
        return 0;
    }
    if (r->kind == FRAME_MIXED && taken_is(&t, "multi")) {
        return run_transaction(r, commands);
    }
    u = unit_begin(r);
    taken_execute(r, &t, r->kind == FRAME_PIPELINE || r->kind == FRAME_MIXED);
    if (has_drafts(r) && !r->has_no_series && !series_extend(r, u, commands)) {
        *commands = all;
        return run_next(r, commands);
    }
    unit_end(r, u);
    return 1;
}

int run_pipeline(struct request *r, struct kvs_slice *commands)
{
    size_t turn = (r->txn->flags & KVS_TXN_READ_ONLY) != 0 ? READ_TURN : OUTPUT_TURN;

    if (r->db->output_size > 0) { /* growing would copy the first replies */
        (void)kvs_buf_reserve(r->out.buf, r->db->output_size);
    }
    while (commands->len > 0) {
        struct kvs_slice before = *commands;
        struct unit start = {r->out.buf->len, r->notes.len, r->effects.len};

        if (!run_next(r, commands)) {
            return KVS_EINVAL;
        }
        if (!unit_inquire(r, start) && r->clearance.is_missing) {
            unit_ask(r, start, *commands);
        }
        if (r->progress == UNIT_UNFINISHED) {
            *commands = before;
        }
        if (r->progress != UNIT_DONE || r->out.buf->len + r->notes.len > turn ||
            !r->txn->begin(r->txn)) {
            break;
        }
    }
    r->db->output_size = commands->len > 0 && r->out.buf->len / turn == 1 ? r->out.buf->len : 0;
    return 0;
}

int run_unit(struct request *r, struct kvs_slice *commands)
{
    struct kvs_slice all = *commands;
    struct unit u = unit_begin(r);
    uint64_t replies = 0;

    while (commands->len > 0 && r->failure == 0 && !r->out.is_over) {
        struct taken t;

        if (!take(commands, &t)) {
            return KVS_EINVAL;
        }
        taken_execute(r, &t, 0);
        replies += t.scanner.count > 0;
    }
    if (r->kind == FRAME_EXEC) {
        reply_head_at(&r->out, u.output_len, AS_ARRAY, replies);
    }
    unit_end(r, u);
    commands->len = 0;
    if (unit_inquire(r, u)) {
        *commands = all;
    } else if (r->clearance.is_missing) {
        unit_ask(r, u, *commands);
        *commands = all;
    }
    return 0;
}

/* ---- the plugin ------------------------------------------------------------------------------ */

static void *redis_open(void *self)
{
    const struct redis *redis = self;
    struct database *db = kvs_xcalloc(redis->host, &redis_memory, sizeof *db);

    db->redis = redis;
    db->host = redis->host;
    db->host->random(db->host->ctx, &db->random, sizeof db->random);
    db->id = kvs_random_next(&db->random);
    db->cleaner = cleaner_new(db);
    db->stream_block = STREAM_BLOCK;
    return db;
}

static void redis_close(void *state)
{
    struct database *db = state;

    cleaner_free(db);
    uses_free(db);
    scans_free(db);
    waiters_free(db);
    topics_free(db);
    intents_free(db);
    outbox_free(db);
    interpreter_free(db);
    kvs_free(db->host, &redis_memory, db, sizeof *db);
}

static int redis_upkeep(void *state, struct kvs_txn *txn)
{
    notifications_load(state, txn); /* a restore may have changed it */
    outbox_upkeep(state);
    lines_upkeep(state);
    intents_upkeep(state);
    info_upkeep(state, txn);
    waiters_upkeep(state, txn);
    lines_wake(state, txn);
    return cleaner_step(state, txn);
}

static uint64_t redis_removed(void *state, const struct kvs_txn_item *item)
{
    struct kvs_txn_item plain = item_unwrap(*item);

    return cleaner_note(state, &plain);
}

static int redis_observes(const void *state)
{
    const struct database *db = state;

    return db->notifies != 0 || topic_first(db, TOPIC_WAIT) != NULL || tracking_is_used(db);
}

static void redis_changed(void *state, const struct kvs_txn_change *change)
{
    blocked_notice(state, change);
    changes_notice(state, change);
    for (struct kvs_slice key; (key = lines_next_woken(state)).len > 0;) {
        change->wake(change, key);
    }
}

static int redis_init(const struct kvs_host *host, const void *conf, void **ret_self,
                      struct kvs_error *err)
{
    struct redis *redis = kvs_xcalloc(host, &redis_memory, sizeof *redis);

    (void)err;
    redis->host = host;
    redis->conf = conf;
    command_index_init(&redis->commands);
    *ret_self = redis;
    return 0;
}

static void redis_fini(void *self)
{
    struct redis *redis = self;

    kvs_free(redis->host, &redis_memory, redis, sizeof *redis);
}

static const struct kvs_procedure_ops ops = {
    .size = sizeof ops,
    .content_type = "application/x.resp",
    .example = "SET a 1\nHSET h f v\nRPUSH l a b\nZADD z 1 a\nXADD x * f v\nSCAN 0 COUNT 1\n"
               "EVAL \"return redis.call('incr', KEYS[1])\" 1 a\n",
    .run = redis_run,
    .open = redis_open,
    .close = redis_close,
    .upkeep = redis_upkeep,
    .removed = redis_removed,
    .observes = redis_observes,
    .changed = redis_changed,
};

KVS_PLUGIN(.kind = KVS_KIND_PROCEDURE, .name = "redis", .version = "1.0.0",
           .summary = "the commands and data types of Redis, for transport-resp", .opts = options,
           .conf_size = sizeof(struct redis_conf), .ops = &ops, .init = redis_init,
           .fini = redis_fini);
