/* SPDX-License-Identifier: MIT
 *
 * Runs a command as a job of the JSON library, with the memory and the time that the host gives. */
#ifndef JSON_COMMAND_H
#define JSON_COMMAND_H

#include "kvs/command.h"
#include "json/job.h"

#define SYNTAX_ERROR "SYNTAXERR syntax error"

struct settings {
    uint32_t dialect, has_native_names;
};

/* Runs a command that has at most so many words; 0 means any number. The error of the job becomes
 * its reply. */
void job_run(const struct settings *settings, struct kvs_command_call *c,
             void (*command)(struct job *j), uint32_t argc_max);

static inline struct kvs_command_call *call_of(const struct job *j)
{
    return j->owner;
}

/* Only Redis gives some replies another shape in version 3 of the protocol. */
static inline int job_has_resp3_shapes(const struct job *j)
{
    return j->dialect == REDIS && call_of(j)->protocol == 3;
}

/* Continues after WRONGTYPE from loading a document, which leaves nothing half done. */
int job_forgive_type(struct job *j);
void job_refuse_arity(struct job *j);
/* Reads a string. An error stops the job. */
int job_get(struct job *j, struct kvs_slice key, struct kvs_command_string *ret);
/* Leaves *value as it is if the command has no such argument. */
int job_integer(struct job *j, uint32_t index, int64_t *value);

#endif
