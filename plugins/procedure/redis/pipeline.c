/* SPDX-License-Identifier: MIT
 *
 * Divides the commands of a request into units, and executes them; see redis.h. */
#include "commands/commands.h"

#define SERIES_WORDS 1024u
#define ARGV_SMALL   16u
#define OUTPUT_TURN  (1u << 20) /* with so much output, the rest of a pipeline has to wait */
/* The same if no commit is shared: the output stays in the cache. */
#define READ_TURN      (512u << 10)
#define USUAL_SIZE_MAX (16u << 10) /* the next read probably has as much output */
#define PREVIEW_NS     2000000u    /* for finding out to which channels later scripts publish */
#define QUEUED_STEPS   64u /* what a command of a transaction counts as, for the time limit */

KVS_STATIC_ASSERT(OUTPUT_TURN + PUBLISHED_SIZE_MAX < KVS_PROCEDURE_INPUT_MAX, "they fit a frame");

/* ---- parsing --------------------------------------------------------------------------------- */

/* A command of the input. */
struct taken {
    struct kvs_slice bytes;
    const struct command *command; /* or NULL */
    uint32_t argc;
    struct kvs_slice argv[ARGV_SMALL]; /* the first ones */
};

/* Commands are parsed some at a time, so that storage can look up their keys together. */
struct window {
    uint32_t next, count;
    struct taken all[KVS_FORESEEN_MAX];
};

static void window_fill(struct request *r, struct kvs_slice commands)
{
    struct kvs_slice keys[KVS_FORESEEN_MAX];
    struct window *w = r->window;
    uint32_t key_count = 0;

    for (w->next = w->count = 0; w->count < KVS_ARRAY_COUNT(w->all) && commands.len > 0;
         w->count++) {
        struct taken *t = &w->all[w->count];
        struct scanner s = {0};

        if (command_parse(&s, commands, t->argv, ARGV_SMALL) != SCAN_DONE) {
            break;
        }
        t->bytes = kvs_slice(commands.ptr, s.len);
        t->argc = s.count;
        t->command = s.count == 0 ? NULL : command_find(&r->db->redis->commands, t->argv[0]);
        if (t->command != NULL && t->command->first_key == 1 && t->argc > 1 &&
            (key_count == 0 || !kvs_slice_eq(keys[key_count - 1], t->argv[1]))) {
            keys[key_count++] = t->argv[1];
        }
        commands = kvs_slice(commands.ptr + s.len, commands.len - s.len);
    }
    keys_foresee(r->txn, keys, key_count);
}

/* Removes the first command, which is valid until the next call. Returns 0 if it is malformed. */
static int take(struct request *r, struct kvs_slice *commands, const struct taken **ret)
{
    struct window *w = r->window;

    while (w->next > 0 && w->all[w->next - 1].bytes.ptr >= commands->ptr) {
        w->next--; /* it is taken again */
    }
    if (w->next == w->count || w->all[w->next].bytes.ptr != commands->ptr) {
        window_fill(r, *commands);
    }
    if (w->count == 0) {
        return 0;
    }
    *ret = &w->all[w->next++];
    *commands = kvs_slice(commands->ptr + (*ret)->bytes.len, commands->len - (*ret)->bytes.len);
    return 1;
}

static int taken_is(const struct taken *t, enum command_id id)
{
    return t->command == &COMMANDS[id];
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

/* If a transport has sent it, that has a plugin or a version which this server lacks. */
static void unknown_refuse(const struct call *c)
{
    struct request *r = c->request;

    if (r->kind == 0) {
        reply_unknown_command(c->out, c->argv, c->argc);
        return;
    }
    r->command = NULL;
    unit_fail(r,
              "%s unknown command '%.*s' on the server '%s', which leads this database. Load the "
              "same plugins on all servers; kvsctl cluster status names what is missing",
              c->place == CALL_ALONE ? "ERR" : "EXECABORT Transaction discarded because of:",
              (int)(c->argv[0].len < KEY_SHOWN_MAX ? c->argv[0].len : KEY_SHOWN_MAX),
              c->argv[0].ptr, r->db->host->node_id);
}

static void execute(struct request *r, const struct taken *t, const struct kvs_slice *argv,
                    int is_alone)
{
    uint32_t argc = t->argc;
    struct call c = {.request = r,
                     .out = &r->out,
                     .command = t->command,
                     .argv = argv,
                     .argc = argc,
                     .place = is_alone ? CALL_ALONE : CALL_IN_UNIT};

    if (c.command == NULL) {
        unknown_refuse(&c);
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
        if (r->unit.need.kind != NOTE_ASK) {
            r->unit.command_at = t->bytes.ptr;
        }
        if (is_alone && !r->unit.is_measured && !command_is(c.command, RUNS_SCRIPT)) {
            c.out->measured_from = at + MEASURED_FROM;
        }
        call_execute(&c);
        error_note(r, at);
        if (r->abridgement.into != NULL && is_alone) {
            abridge_command(&c, t->bytes, at);
        }
    }
}

static void taken_execute(struct request *r, const struct taken *t, int is_alone)
{
    size_t size = t->argc * sizeof *t->argv;
    struct kvs_slice *argv;

    if (t->argc == 0) {
        return;
    }
    if (t->argc <= KVS_ARRAY_COUNT(t->argv)) {
        execute(r, t, t->argv, is_alone);
        return;
    }
    argv = kvs_alloc(r->db->host, &redis_memory, size);
    if (argv == NULL) {
        r->unit.failure = FAILURE_MEMORY;
        return;
    }
    command_split(t->bytes.ptr, t->argc, argv);
    execute(r, t, argv, is_alone);
    kvs_free(r->db->host, &redis_memory, argv, size);
}

/* ---- units ----------------------------------------------------------------------------------- */

static int is_sound(const struct request *r)
{
    return r->unit.failure == FAILURE_NONE && !r->out.is_over;
}

/* Whether a command can go on with the draft. */
static int taken_continues(const struct request *r, const struct taken *t)
{
    return t->command != NULL && command_is(t->command, USES_DRAFT) && t->argc > 1 &&
           draft_named(r, t->argv[1]) != NULL;
}

/* A command has left a draft. The next commands for the same string join its unit, so that the
 * string is written once. */
static void series_extend(struct request *r, struct kvs_slice *commands)
{
    struct kvs_slice rest = *commands;
    const struct taken *t;

    while (has_drafts(r) && is_sound(r) && r->out.buf->len < OUTPUT_TURN && take(r, &rest, &t) &&
           taken_continues(r, t)) {
        r->unit.is_series = 1;
        taken_execute(r, t, 1);
        *commands = rest;
    }
}

static int repeats(const struct taken *t, const struct command *command, struct kvs_slice key)
{
    return t->command == command && command_takes(command, t->argc) && t->argc <= ARGV_SMALL &&
           kvs_slice_eq(t->argv[1], key);
}

/* Keyspace events are named after each command has written. */
static int begins_series(const struct request *r, const struct taken *t)
{
    const struct window *w = r->window;

    return t->command != NULL && command_is(t->command, JOINS) && w->next < w->count &&
           t->argc > 1 && repeats(&w->all[w->next], t->command, t->argv[1]) &&
           repeats(t, t->command, t->argv[1]) && r->db->notifies == 0;
}

int series_next(struct call *c)
{
    struct series *s = c->series;

    if (s == NULL || s->at + 1 == s->count || call_has_failed(c)) {
        return 0;
    }
    error_note(c->request, s->reply_at);
    s->reply_at = c->out->buf->len;
    c->argv = s->all[++s->at].argv;
    c->argc = s->all[s->at].argc;
    return 1;
}

/* Executes the command that was just taken, and removes the repetitions with which it goes on. */
__attribute__((noinline)) static void series_execute(struct request *r, const struct taken *t,
                                                     struct kvs_slice *commands)
{
    struct kvs_slice words[SERIES_WORDS], rests[SERIES_MAX], rest = *commands;
    struct series s = {.reply_at = r->out.buf->len};
    struct call c = {.request = r,
                     .out = &r->out,
                     .command = t->command,
                     .argv = words,
                     .argc = t->argc,
                     .series = &s};
    uint32_t used = 0;

    do {
        rests[s.count] = rest;
        s.all[s.count++] =
            (struct words){memcpy(words + used, t->argv, t->argc * sizeof *words), t->argc};
        used += t->argc;
    } while (s.count < SERIES_MAX && used + ARGV_SMALL <= SERIES_WORDS && take(r, &rest, &t) &&
             repeats(t, c.command, words[1]));
    r->command = c.command;
    r->unit.is_series = 1;
    call_execute(&c);
    error_note(r, s.reply_at);
    *commands = rests[s.at];
}

/* What the following functions have executed, and removed from the commands. */
enum form { FORM_MALFORMED, FORM_COMMANDS, FORM_TRANSACTION };

/* For the commands after a MULTI, up to their EXEC. */
static enum form execute_transaction(struct request *r, struct kvs_slice *commands)
{
    struct kvs_slice queued = *commands;
    uint64_t count = 0;
    const struct taken *t;

    reply_ok(&r->out);
    for (;; count++) {
        if (!take(r, commands, &t)) {
            return FORM_MALFORMED;
        }
        if (taken_is(t, CMD_exec)) {
            break;
        }
        reply_status(&r->out, "QUEUED");
    }
    r->unit.reply_at = r->out.buf->len;
    r->out.len_max = r->unit.reply_at + REPLY_SIZE_MAX;
    if (watches_hold(r)) {
        reply_array(&r->out, count);
        while (count-- > 0 && is_sound(r) && take(r, &queued, &t)) {
            taken_execute(r, t, 0);
        }
    }
    return FORM_TRANSACTION;
}

static enum form execute_first(struct request *r, struct kvs_slice *commands, int may_join)
{
    int is_alone = r->kind == FRAME_PIPELINE || r->kind == FRAME_MIXED;
    const struct taken *t;

    if (!take(r, commands, &t)) {
        return FORM_MALFORMED;
    }
    if (r->kind == FRAME_MIXED && taken_is(t, CMD_multi)) {
        return execute_transaction(r, commands);
    }
    if (is_alone && may_join && begins_series(r, t)) {
        series_execute(r, t, commands);
        return FORM_COMMANDS;
    }
    taken_execute(r, t, is_alone);
    if (has_drafts(r) && may_join) {
        series_extend(r, commands);
    }
    return FORM_COMMANDS;
}

static enum form execute_all(struct request *r, struct kvs_slice *commands)
{
    uint64_t replies = 0;

    if (r->kind == FRAME_EXEC && !watches_hold(r)) {
        commands->len = 0;
        return FORM_COMMANDS;
    }
    while (commands->len > 0 && is_sound(r)) {
        const struct taken *t;

        if (!take(r, commands, &t)) {
            return FORM_MALFORMED;
        }
        taken_execute(r, t, 0);
        replies += t->argc > 0;
    }
    if (r->kind == FRAME_EXEC) {
        reply_head_at(&r->out, r->unit.reply_at, AS_ARRAY, replies);
    }
    commands->len = 0;
    return FORM_COMMANDS;
}

/* The unit has to ask for a clearance. It tries the scripts among the later commands, so that they
 * need not ask again and can share its commit. */
static void preview(struct request *r, struct kvs_slice later)
{
    uint64_t until_ns = kvs_mono_ns(r->db->host) + PREVIEW_NS;
    const struct taken *t;

    r->unit.need.is_previewing = 1;
    while (is_sound(r) && kvs_mono_ns(r->db->host) < until_ns && take(r, &later, &t)) {
        if (taken_is(t, CMD_evalsha) || taken_is(t, CMD_eval) || taken_is(t, CMD_fcall)) {
            taken_execute(r, t, 0);
        }
    }
}

static int units_run(struct request *r, struct kvs_slice *commands, size_t output_max)
{
    int is_one_unit = r->kind == 0 || r->kind == FRAME_EXEC, may_join = 1;
    uint32_t removes_at_once = 0, is_measured = 0;
    size_t len = commands->len;

    while (commands->len > 0 || is_one_unit) {
        struct kvs_slice rest = *commands;
        enum form form;

        unit_begin(r);
        r->unit.removes_at_once = removes_at_once;
        r->unit.is_measured = is_measured;
        form = is_one_unit ? execute_all(r, &rest) : execute_first(r, &rest, may_join);
        if (form == FORM_MALFORMED) {
            r->unit.failure = FAILURE_CANCELED;
        }
        if (r->unit.need.kind == NOTE_ASK && r->clearance.kind != CLEARANCE_REFUSED &&
            is_sound(r)) {
            preview(r, rest);
        }
        (void)unit_end(r);
        if (r->abridgement.into != NULL) {
            abridge_unit(r, commands->ptr, commands->len == len);
        }
        switch (r->unit.outcome) {
        case UNIT_CANCELED:
            return form == FORM_MALFORMED ? KVS_EINVAL : KVS_ECANCELED;
        case UNIT_NEEDS:
        case UNIT_UNFINISHED:
            return 0;
        case UNIT_EARLY: /* what it waits for may be among the earlier units */
            return commands->len < len ? 0 : KVS_EBUSY;
        case UNIT_AT_ONCE:
            removes_at_once = 1;
            continue;
        case UNIT_MEASURED:
            is_measured = 1;
            continue;
        case UNIT_SPLIT:
            may_join = 0;
            continue;
        case UNIT_BLOCKED:
            *commands = rest;
            return 0;
        case UNIT_KEPT:
        case UNIT_REFUSED:
            removes_at_once = is_measured = 0;
            *commands = rest;
        }
        if (form == FORM_TRANSACTION) {
            watches_end(r);
        }
        if (r->unit.has_written) {
            cleaner_keep_up(r->db, r->txn);
        }
        if (rest.len == 0 || r->out.buf->len + r->notes.len > output_max ||
            r->delivery_steps > DELIVERY_STEPS_MAX || !r->txn->begin(r->txn)) {
            break;
        }
    }
    return 0;
}

int pipeline_run(struct request *r, struct kvs_slice *commands)
{
    size_t turn = (r->txn->flags & KVS_TXN_READ_ONLY) != 0 ? READ_TURN : OUTPUT_TURN;
    struct window window;
    int rc;

    /* Growing would copy the first replies. */
    if (r->db->output_size > (turn == READ_TURN ? 0 : USUAL_SIZE_MAX)) {
        (void)kvs_buf_reserve(r->out.buf, r->db->output_size);
    }
    window.next = window.count = 0;
    r->window = &window;
    r->commands_at = commands->ptr;
    rc = units_run(r, commands, turn);
    r->window = NULL;
    r->db->output_size = commands->len > 0 && r->out.buf->len / turn == 1 ? r->out.buf->len : 0;
    if (turn == READ_TURN && r->out.buf->len <= USUAL_SIZE_MAX) {
        r->db->output_size = r->out.buf->len;
    }
    return rc;
}
