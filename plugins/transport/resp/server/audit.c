/* SPDX-License-Identifier: MIT
 *
 * Reports commands to the audit trail; see server.h and kvs/access.h.
 *
 * A command is reported when its result is known. If its client has left by then, a write is
 * reported when its call is freed or its connection ends, so that nobody escapes the trail by
 * hanging up. */
#include <ctype.h>

#include "server.h"

#define ACTION_SIZE 48u

/* The subcommands that administer the server. */
static const char *const *administration_of(uint32_t id)
{
    static const char *const CONFIG[] = {"set", "resetstat", NULL},
                             *const SCRIPT[] = {"flush", NULL},
                             *const FUNCTION[] = {"load", "delete", "flush", "restore", NULL},
                             *const CLIENT[] = {"kill", "unblock", NULL},
                             *const RESET[] = {"reset", NULL};
    static const char *const *const WORDS[COMMAND_COUNT_MAX] = {
        [CMD_config] = CONFIG, [CMD_script] = SCRIPT, [CMD_function] = FUNCTION,
        [CMD_client] = CLIENT, [CMD_slowlog] = RESET, [CMD_latency] = RESET};

    return WORDS[id];
}

/* Returns the enum kvs_audit_level of a command that is allowed, and its subcommand if that
 * administers. */
static uint32_t level_of(const char *commands, struct row row, const char **ret_word)
{
    const char *const *word = administration_of(row.command->id);
    struct kvs_slice argv[2];

    if (KVS_LIKELY(word == NULL) || row.argc < 2) {
        return row.command->id == CMD_flushdb || row.command->id == CMD_flushall ||
                       row.command->id == CMD_monitor
                   ? KVS_AUDIT_CHANGES
               : command_is(row.command, FREES) ? KVS_AUDIT_WRITES
                                                : KVS_AUDIT_READS;
    }
    command_split(commands + row.at, 2, argv);
    while (*word != NULL && !is_word(argv[1], *word)) {
        word++;
    }
    *ret_word = *word;
    return *word != NULL ? KVS_AUDIT_CHANGES : KVS_AUDIT_READS;
}

/* Only the output of such a command tells whether it has called FLUSHDB. */
static int may_flush(const struct command *c)
{
    return command_is(c, RUNS_SCRIPT | FREES) && !command_is(c, FROM_PLUGIN);
}

static size_t capitals_put(char *to, const char *word)
{
    size_t len = 0;

    for (; word[len] != '\0'; len++) {
        to[len] = (char)toupper((unsigned char)word[len]);
    }
    to[len] = '\0';
    return len;
}

static int is_refusal(uint32_t status)
{
    return status == 401 || status == 403;
}

static int is_in_doubt(const struct call *call, uint32_t status)
{
    return status == 499 || status == 504 || (status != 200 && call != NULL && call->is_in_doubt);
}

static struct kvs_audit_event event_of(const struct conn *c, uint32_t level, uint32_t status)
{
    return (struct kvs_audit_event){.size = sizeof(struct kvs_audit_event),
                                    .level = level,
                                    .status = status,
                                    .is_refused = (uint32_t)is_refusal(status),
                                    .who = c->who.len > 0 ? c->who.ptr : NULL,
                                    .from = c->peer,
                                    .transport = "resp"};
}

/* `call` has carried the command, or is NULL. */
static void result_report(const struct conn *c, const struct call *call, const char *commands,
                          struct row row, uint32_t status, struct kvs_slice reason)
{
    const char *word = NULL;
    uint32_t level = level_of(commands, row, &word);
    struct kvs_audit_event e;
    char action[ACTION_SIZE];
    size_t len;

    if (is_refusal(status) || (is_in_doubt(call, status) && may_flush(row.command))) {
        level = KVS_AUDIT_CHANGES;
    }
    if (!kvs_audit_wants(c->hub->host, level) || row.command->id == CMD_auth ||
        row.command->id == CMD_hello) {
        return;
    }
    len = capitals_put(action, row.command->name);
    if (word != NULL) {
        action[len] = ' ';
        (void)capitals_put(action + len + 1, word);
    }
    e = event_of(c, level, status);
    e.action = action;
    e.reason = is_refusal(status) ? reason : kvs_slice(NULL, 0);
    e.key = row_key(commands, row);
    if (call != NULL) {
        e.table = kvs_slice_str(call->table);
        e.request = call->req.id[0] == '\0' ? NULL : call->req.id;
    }
    kvs_audit(c->hub->host, &e);
}

static void command_report(const struct conn *c, const struct call *call, const char *commands,
                           struct row row, uint32_t status)
{
    result_report(c, call, commands, row, status,
                  status == 401 ? kvs_slice_str("the connection has no valid credential")
                                : kvs_slice_str("the caller has no such right on this table"));
}

/* The error with which the procedure has refused the command at this offset for lack of rights; or
 * ptr is NULL. Its reply does not tell: a script may write, and then return any error. */
static struct kvs_slice denial_find(struct kvs_reader notes, uint32_t at)
{
    struct kvs_slice body;
    enum note_kind kind;

    while (notes.rest.len > 0 && note_next(&notes, &kind, &body)) {
        if (kind == NOTE_DENIED && body.len >= sizeof at && kvs_get_u32(body.ptr) == at) {
            return kvs_slice(body.ptr + sizeof at, body.len - sizeof at);
        }
    }
    return kvs_slice(NULL, 0);
}

/* The message of a PUBLISH in a database's frame follows the commit, and is only refused then. */
static int lacks_channels(const struct call *call, struct row row)
{
    return (row.command->id == CMD_publish || row.command->id == CMD_spublish) &&
           call->database != CHANNELS_DB && !token_may_read(call->conn, CHANNELS_DB);
}

/* The replies of a subscriber come through its line, without notes. */
static int is_denied_subscription(struct conn *c, const char *commands, struct row row)
{
    struct kvs_slice *argv;
    int is_denied;

    if (!command_is(row.command, SUBSCRIBES) || !c->was_restricted ||
        (argv = kvs_alloc(c->hub->host, &resp_memory, row.argc * sizeof *argv)) == NULL) {
        return 0;
    }
    command_split(commands + row.at, row.argc, argv);
    is_denied = token_denial(c, CHANNELS_DB, row.command, argv, row.argc) != DENIAL_NONE;
    kvs_free(c->hub->host, &resp_memory, argv, row.argc * sizeof *argv);
    return is_denied;
}

/* A script may flush in a loop, so this counts no more than `max`. */
static size_t flushes_count(struct kvs_reader notes, size_t max)
{
    struct kvs_slice body;
    enum note_kind kind;
    size_t count = 0;

    while (count < max && notes.rest.len > 0 && note_next(&notes, &kind, &body)) {
        count += kind == NOTE_FLUSH;
    }
    return count;
}

/* Whether the frame has left the command to the transport, which reports it when it has run. */
static int runs_later(const struct call *call, const struct command *command,
                      const struct output *o)
{
    return o == NULL ? command_is(command, LOCAL)
                     : call->kind == FRAME_EXEC && command_is(command, AFTER_UNIT);
}

void audit_frame(const struct call *call, struct kvs_slice commands, const struct kvs_buf *rows,
                 const struct output *o)
{
    const struct row *all = (const void *)rows->ptr;
    int was_held_back = call->status == 503 && audit_refuses(call->hub, commands);

    for (size_t i = 0; i < rows->len / sizeof *all && all[i].at < commands.len; i++) {
        if (runs_later(call, all[i].command, o)) {
            continue;
        }
        if (o != NULL) {
            struct kvs_slice denial = denial_find(o->notes, all[i].at);

            if (denial.ptr == NULL && lacks_channels(call, all[i])) {
                denial = kvs_slice_str("this token does not cover the table of the channels");
            } else if (denial.ptr == NULL &&
                       is_denied_subscription(call->conn, commands.ptr, all[i])) {
                denial = kvs_slice_str("this caller has no permissions for the command or channel");
            }
            result_report(call->conn, call, commands.ptr, all[i], denial.ptr != NULL ? 403 : 200,
                          denial);
        } else if (!was_held_back) {
            command_report(call->conn, call, commands.ptr, all[i], call->status);
        }
    }
    for (size_t n = o == NULL ? 0 : flushes_count(o->notes, rows->len / sizeof *all); n > 0; n--) {
        command_report(call->conn, call, commands.ptr, (struct row){&COMMANDS[CMD_flushdb], 0, 1},
                       200);
    }
}

/* Takes the next of these commands. Returns 0 at their end. */
static int row_next(const struct hub *hub, struct kvs_slice commands, size_t *at, struct row *ret)
{
    struct scanner s = {0};
    const struct command *command;
    struct kvs_slice name;

    if (*at >= commands.len ||
        command_scan(&s, kvs_slice(commands.ptr + *at, commands.len - *at)) != SCAN_DONE ||
        s.count == 0) {
        return 0;
    }
    command_split(commands.ptr + *at, 1, &name);
    command = command_find(&hub->resp->commands, name);
    *ret = (struct row){command == NULL ? &COMMANDS[CMD_ping] : command, (uint32_t)*at, s.count};
    *at += s.len;
    return 1;
}

void audit_orphan(const struct call *call)
{
    struct kvs_slice commands = call_commands(call);
    struct row row;

    for (size_t at = 0; row_next(call->hub, commands, &at, &row);) {
        command_report(call->conn, call, commands.ptr, row, 499);
    }
}

static void question_report(const struct conn *c, struct kvs_slice command)
{
    const struct call *call = c->job->call;
    const char *word;
    struct row row;

    if (row_next(c->hub, command, &(size_t){0}, &row) &&
        level_of(command.ptr, row, &word) == KVS_AUDIT_CHANGES) {
        command_report(c, call != NULL && call->database == c->database ? call : NULL, command.ptr,
                       row, 499);
    }
}

void audit_questions(const struct conn *c)
{
    struct kvs_reader answered = kvs_read_begin(kvs_buf_slice(&c->survey->answers));
    struct kvs_reader open = kvs_read_begin(kvs_buf_slice(&c->survey->questions));

    if (c->job->call != NULL && c->job->call->is_unreported) {
        return; /* its frame has the command that asks */
    }
    while (answered.rest.len > 0 && !answered.failed) {
        question_report(c, kvs_read_sized(&answered));
        (void)kvs_read_sized(&answered); /* the replies */
    }
    (void)kvs_read_u8(&open); /* the audience; only the first question has been sent */
    question_report(c, kvs_read_sized(&open));
}

void audit_flushall(const struct conn *c, uint32_t status)
{
    command_report(c, NULL, "", (struct row){&COMMANDS[CMD_flushall], 0, 1}, status);
}

void audit_command(const struct conn *c, struct kvs_slice bytes, struct kvs_slice error)
{
    static const char *const REFUSALS[] = {"NOAUTH", "NOPERM", NULL};
    static const uint32_t STATUSES[] = {400, 401, 403};
    struct kvs_slice reason = {
        error.ptr, error.len - (error.len > 1 && error.ptr[error.len - 1] == '\n' ? 2 : 0)};
    int is_error = error.len > 0, refusal = kvs_word_index(kvs_list_next(&error, ' '), REFUSALS);
    struct row row;

    if (row_next(c->hub, bytes, &(size_t){0}, &row)) {
        result_report(c, NULL, bytes.ptr, row, is_error ? STATUSES[refusal + 1] : 200, reason);
    }
}

void audit_sign_in(const struct conn *c, const struct identity *who, struct kvs_slice user,
                   uint32_t status)
{
    struct kvs_audit_event e = event_of(c, KVS_AUDIT_CHANGES, status);

    e.who = who->name[0] == '\0' ? NULL : who->name;
    e.reason = kvs_slice_str(who->reason);
    e.action = "AUTH";
    e.is_sign_in = 1;
    e.name = user;
    kvs_audit(c->hub->host, &e);
}

int audit_refuses(const struct hub *hub, struct kvs_slice commands)
{
    const char *word;
    struct row row;

    if (!kvs_audit_refuses(hub->host, KVS_AUDIT_CHANGES)) {
        return 0;
    }
    for (size_t at = 0; row_next(hub, commands, &at, &row);) {
        if (row.command->id == CMD_auth || row.command->id == CMD_hello || may_flush(row.command) ||
            kvs_audit_refuses(hub->host, level_of(commands.ptr, row, &word))) {
            return 1;
        }
    }
    return 0;
}
