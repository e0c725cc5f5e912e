/* SPDX-License-Identifier: MIT
 *
 * See command.h. */
#include "command.h"

#include <ctype.h>

static void *call_alloc(void *call, size_t size)
{
    struct kvs_command_call *c = call;

    return c->alloc(c, size);
}

static int call_spend(void *call, size_t work)
{
    struct kvs_command_call *c = call;

    return c->spend(c, work / KVS_COMMAND_STEP_SIZE);
}

void job_run(const struct settings *settings, struct kvs_command_call *c,
             void (*command)(struct job *j), uint32_t argc_max)
{
    struct job j = {
        .owner = c, .alloc = call_alloc, .spend = call_spend, .dialect = settings->dialect};
    size_t reply_at = c->reply->len;

    if (argc_max != 0 && c->argc > argc_max) {
        job_refuse_arity(&j);
    } else {
        command(&j);
    }
    if (j.error != NULL) {
        c->reply->len = reply_at;
        kvs_resp_error(c, "%s", j.error);
    }
    if (j.error != NULL || !j.has_stopped) {
        (void)call_spend(c, j.work); /* it returns in either case */
    }
}

int job_forgive_type(struct job *j)
{
    if (j->error != NULL && strncmp(j->error, "WRONGTYPE", strlen("WRONGTYPE")) == 0) {
        j->error = NULL;
        j->has_stopped = 0;
    }
    return !j->has_stopped;
}

void job_refuse_arity(struct job *j)
{
    struct kvs_slice given = call_of(j)->argv[0];
    char name[KVS_COMMAND_NAME_SIZE_MAX + 1] = "";

    for (size_t i = 0; i < given.len && i < KVS_COMMAND_NAME_SIZE_MAX; i++) {
        name[i] = (char)tolower((unsigned char)given.ptr[i]);
    }
    job_refusef(j, "ERR wrong number of arguments for '%s' command", name);
}

int job_get(struct job *j, struct kvs_slice key, struct kvs_command_string *ret)
{
    if (j->has_stopped || !kvs_command_get(call_of(j), key, ret)) {
        return job_refuse(j, NULL);
    }
    if (ret->error.len > 0) {
        return job_refusef(j, "%.*s", (int)ret->error.len, ret->error.ptr);
    }
    return job_hold(j, ret->bytes.len);
}

int job_integer(struct job *j, uint32_t index, int64_t *value)
{
    return index >= call_of(j)->argc || kvs_i64_parse(call_of(j)->argv[index], value) == 0 ||
           job_refuse(j, "WRONGTYPE the index is not an integer");
}
