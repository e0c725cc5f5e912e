/* SPDX-License-Identifier: MIT
 *
 * Runs the commands of other plugins; see plugins.h. To the built-in commands that it calls,
 * such a command is a script. Slots, limits, WATCH and notifications all follow from those. */
#include "plugins.h"

KVS_STATIC_ASSERT(KVS_COMMAND_REPLY_SIZE_MAX == REPLY_SIZE_MAX, "as failure.c says");

#define ALLOC_SIZE_MAX (SIZE_MAX / 4) /* so that sums do not overflow */

struct inner_reply {
    struct inner_reply *next;
    struct kvs_buf buf;
};

static int run_spend(struct kvs_command_call *told, uint64_t steps)
{
    struct call *c = run_of(told)->call;

    c->out->is_over |= c->out->buf->len > REPLY_SIZE_MAX;
    return call_check(c, c->out->buf->failed ? FAILURE_MEMORY : 0) &&
           call_spend(c, steps < STEPS_PER_LOOK ? steps : STEPS_PER_LOOK);
}

static void *run_alloc(struct kvs_command_call *told, size_t size)
{
    struct call *c = run_of(told)->call;

    return call_check(c, size > ALLOC_SIZE_MAX ? FAILURE_MEMORY : 0) && !call_has_failed(c)
               ? call_alloc(c, size > 0 ? size : 1)
               : NULL;
}

int run_blame(struct run *run, const char *fault)
{
    unit_fail(run->call->request, "ERR '%s' has a bug, and was undone: %s",
              run->call->command->name, fault);
    return 0;
}

/* Returns why the plugin may not execute it, or NULL. */
static const char *inner_fault(const struct run *run, const struct call *inner)
{
    const struct command *command = inner->command;

    if (!run->may_use_keys) {
        return "but without a key, only scan and upkeep can call commands";
    }
    if (command == NULL) {
        return "which is not a built-in command";
    }
    if (!command_takes(command, inner->argc)) {
        return "but with a wrong number of arguments";
    }
    if ((command->flags & (NO_SCRIPT | CHANNELS)) != 0 || command->id == CMD_flushdb) {
        return "which plugins cannot use";
    }
    return command_is(command, FREES) && !run->may_write ? "but its row says KVS_COMMAND_READS"
                                                         : NULL;
}

/* Also one that a plugin hides from clients. */
static const struct command *built_in_find(const struct call *c, struct kvs_slice name)
{
    const struct command_index *index = &c->request->db->redis->commands;
    const struct command *found = command_find(index, name);

    if (found == NULL || !command_is(found, FROM_PLUGIN)) {
        return found;
    }
    for (uint32_t id = 0; id < COMMAND_COUNT; id++) {
        if (index->all[id] == found) {
            return &COMMANDS[id];
        }
    }
    return NULL;
}

/* A plugin cannot catch these refusals, so no command is done by half. */
static int inner_admit(struct run *run, struct call *inner)
{
    struct call *c = run->call;
    struct kvs_slice name = inner->argc > 0 ? inner->argv[0] : kvs_slice("", 0);
    struct request *r = c->request;
    const char *fault;

    inner->command = built_in_find(c, name);
    if ((fault = inner_fault(run, inner)) != NULL) {
        unit_fail(r, "ERR '%s' has a bug, and was undone: it calls '%.*s', %s", c->command->name,
                  (int)(name.len < KEY_SHOWN_MAX ? name.len : KEY_SHOWN_MAX), name.ptr, fault);
        return 0;
    }
    if (r->restrictions != NULL &&
        command_denial(r->restrictions, inner->command, inner->argv, inner->argc) != DENIAL_NONE) {
        r->command = inner->command; /* which the reply names */
        return call_check(c, FAILURE_DENIED);
    }
    return 1;
}

static int has_only_first_key(const struct call *c, const struct call *inner)
{
    const struct command *row = inner->command;
    uint32_t first = (uint32_t)c->command->first_key;

    return row->first_key == 1 && (row->last_key == 1 || inner->argc == 2) && !keys_move(row) &&
           first < c->argc && kvs_slice_eq(inner->argv[1], c->argv[first]);
}

static int inner_run(struct kvs_command_call *told, const struct kvs_slice *argv, uint32_t argc,
                     struct loan *loan, struct kvs_slice *ret_reply)
{
    struct run *run = run_of(told);
    struct call *c = run->call;
    struct inner_reply *reply = run_alloc(told, sizeof *reply);
    struct kvs_slice *words = run_alloc(told, argc * sizeof *words);
    struct out out = {.protocol = 2, .len_max = REPLY_SIZE_MAX};
    struct call inner = {.request = c->request,
                         .out = &out,
                         .argv = words,
                         .loan = loan,
                         .argc = argc,
                         .place = CALL_IN_SCRIPT,
                         .only_frees = !call_adds(c)};

    if (reply == NULL || words == NULL || !run_spend(told, 1 + argc / 16)) {
        return 0;
    }
    for (uint32_t i = 0; i < argc; i++) {
        words[i] = argv[i].len > 0 ? argv[i] : kvs_slice("", 0); /* NULL would mean none */
    }
    if (!inner_admit(run, &inner)) {
        return 0;
    }
    c->variant &= has_only_first_key(c, &inner) ? UINT32_MAX : ~(uint32_t)ONLY_FIRST_KEY;
    out.buf = &reply->buf;
    buf_init(out.buf, c->request->db);
    reply->next = run->replies;
    run->replies = reply;
    c->request->writes_json = told->writes_json;
    call_execute(&inner);
    c->request->writes_json = 0;
    c->out->is_over |= out.is_over;
    *ret_reply = kvs_buf_slice(out.buf);
    return call_check(c, out.buf->failed ? FAILURE_MEMORY : 0) && call_hold(c, out.buf->cap) &&
           run_spend(told, out.buf->len / STEP_SIZE);
}

static int run_call(struct kvs_command_call *told, const struct kvs_slice *argv, uint32_t argc,
                    struct kvs_slice *ret_reply)
{
    return inner_run(told, argv, argc, NULL, ret_reply);
}

/* Without ret_len, this is `get`. */
static int run_peek(struct kvs_command_call *told, struct kvs_slice key,
                    struct kvs_command_string *ret, uint64_t *ret_len)
{
    const struct kvs_slice words[] = {kvs_slice_str("GET"), key};
    struct loan loan = {run_of(told)->call, ret, ret_len != NULL, 0};
    struct kvs_slice reply;
    struct kvs_resp error;

    *ret = (struct kvs_command_string){0};
    if (!inner_run(told, words, KVS_ARRAY_COUNT(words), &loan, &reply)) {
        return 0;
    }
    if (reply.len > 0 && kvs_resp_next(&reply, 2, &error)) {
        ret->error = error.text;
    }
    if (ret_len != NULL) {
        *ret_len = loan.len;
    }
    return 1;
}

static int run_get(struct kvs_command_call *told, struct kvs_slice key,
                   struct kvs_command_string *ret)
{
    return run_peek(told, key, ret, NULL);
}

static int run_set(struct kvs_command_call *told, struct kvs_slice key, struct kvs_slice bytes)
{
    const struct kvs_slice words[] = {kvs_slice_str("SET"), key, bytes, kvs_slice_str("KEEPTTL")};
    struct kvs_slice reply;

    return inner_run(told, words, KVS_ARRAY_COUNT(words),
                     &(struct loan){.borrower = run_of(told)->call}, &reply);
}

static void run_approve(struct kvs_command_call *told, struct kvs_slice key)
{
    loan_approve(run_of(told)->call, key.len > 0 ? key : kvs_slice("", 0));
}

static int is_one_reply(const struct out *o, size_t at)
{
    struct kvs_slice rest;
    struct kvs_resp value;

    if (o->buf->len <= at) {
        return 0;
    }
    rest = kvs_slice(o->buf->ptr + at, o->buf->len - at);
    return kvs_resp_next(&rest, o->protocol, &value) && rest.len == 0;
}

void run_begin(struct run *run, struct call *c)
{
    *run = (struct run){.told = {.size = sizeof run->told,
                                 .argc = c->argc,
                                 .protocol = c->out->protocol,
                                 .argv = c->argv,
                                 .now_ms = c->txn->now_ms,
                                 .reply = c->out->buf,
                                 .call = run_call,
                                 .spend = run_spend,
                                 .alloc = run_alloc,
                                 .get = run_get,
                                 .peek = run_peek,
                                 .set = run_set,
                                 .approve = run_approve},
                        .call = c,
                        .reply_at = c->out->buf->len,
                        .may_use_keys = 1,
                        .may_write = (uint32_t)command_is(c->command, FREES)};
}

void run_end(struct run *run, int needs_reply)
{
    struct call *c = run->call;

    for (; run->replies != NULL; run->replies = run->replies->next) {
        kvs_buf_fini(&run->replies->buf);
    }
    if (run_spend(&run->told, 0) && needs_reply && !is_one_reply(c->out, run->reply_at)) {
        (void)run_blame(run, "its reply is not one RESP value");
    }
    if (call_has_failed(c)) {
        c->out->buf->len = run->reply_at;
    }
}

void cmd_plugin(struct call *c)
{
    const struct plugin_command *p = command_plugin(c->command);
    struct run run;

    if (command_has_steps(c->command)) {
        step_execute(c);
        return;
    }
    run_begin(&run, c);
    p->row->run(p->self, &run.told);
    run_end(&run, 1);
}
