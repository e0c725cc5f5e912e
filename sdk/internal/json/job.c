/* SPDX-License-Identifier: MIT
 *
 * See job.h. */
#include "job.h"

#include <ctype.h>

#define LIST_SIZE_MIN 128u

void job_run(const struct settings *settings, struct kvs_command_call *c,
             void (*command)(struct job *j), uint32_t argc_max)
{
    struct job j = {.call = c, .dialect = settings->dialect, .reply_at = c->reply->len};

    if (argc_max != 0 && c->argc > argc_max) {
        job_refuse_arity(&j);
    } else {
        command(&j);
    }
    if (j.error != NULL) {
        c->reply->len = j.reply_at;
        kvs_resp_error(c, "%s", j.error);
    }
    if (j.error != NULL || !j.has_stopped) {
        (void)c->spend(c, j.work / KVS_COMMAND_STEP_SIZE); /* it returns in either case */
    }
}

/* For the result of kvs_command_printf, which is empty if the host has stopped the job. */
static int refuse_with(struct job *j, struct kvs_slice error)
{
    return job_refuse(j, error.len == 0 ? NULL : error.ptr);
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
    char name[KVS_COMMAND_NAME_SIZE_MAX + 1] = "";

    for (size_t i = 0; i < j->call->argv[0].len && i < KVS_COMMAND_NAME_SIZE_MAX; i++) {
        name[i] = (char)tolower((unsigned char)j->call->argv[0].ptr[i]);
    }
    refuse_with(
        j, kvs_command_printf(j->call, "ERR wrong number of arguments for '%s' command", name));
}

void job_refuse_at(struct job *j, const char *what, size_t offset, const char *reason)
{
    if (!j->has_stopped) {
        refuse_with(j, kvs_command_printf(j->call, "SYNTAXERR invalid %s at byte %zu: %s", what,
                                          offset + 1, reason));
    }
}

void job_report(struct job *j)
{
    if (!j->has_stopped) {
        j->has_stopped = !j->call->spend(j->call, j->work / KVS_COMMAND_STEP_SIZE);
        j->work = 0;
    }
}

static int job_hold(struct job *j, size_t size)
{
    if (size > JOB_MEMORY_MAX - j->held_bytes) {
        return job_refuse(j, "LIMIT the command needs more than 256 MiB of memory");
    }
    j->held_bytes += size;
    return !j->has_stopped;
}

void *job_alloc(struct job *j, size_t size)
{
    void *p = job_hold(j, size) ? j->call->alloc(j->call, size) : NULL;

    j->has_stopped |= p == NULL;
    return p;
}

/* Copies bytes, or zeros if `from` is NULL. Even that takes too long to do at once. */
static int fill(struct job *j, char *to, const char *from, size_t size)
{
    for (size_t at = 0, n; at < size && !j->has_stopped; at += n) {
        n = size - at < WORK_BETWEEN_LOOKS ? size - at : WORK_BETWEEN_LOOKS;
        if (from == NULL) {
            memset(to + at, 0, n);
        } else {
            memcpy(to + at, from + at, n);
        }
        job_work(j, n);
    }
    return !j->has_stopped;
}

void *job_alloc_zeroed(struct job *j, size_t size)
{
    char *p = job_alloc(j, size);

    return p != NULL && fill(j, p, NULL, size) ? p : NULL;
}

int job_get(struct job *j, struct kvs_slice key, struct kvs_command_string *ret)
{
    if (j->has_stopped || !kvs_command_get(j->call, key, ret)) {
        return job_refuse(j, NULL);
    }
    if (ret->error.len > 0) {
        return refuse_with(
            j, kvs_command_printf(j->call, "%.*s", (int)ret->error.len, ret->error.ptr));
    }
    return job_hold(j, ret->bytes.len);
}

int job_integer(struct job *j, uint32_t index, int64_t *value)
{
    return index >= j->call->argc || kvs_i64_parse(j->call->argv[index], value) == 0 ||
           job_refuse(j, "WRONGTYPE the index is not an integer");
}

int list_grow(struct job *j, struct list *l, size_t size)
{
    size_t capacity = l->size + (size > l->size ? size : l->size) + LIST_SIZE_MIN;
    char *p = job_alloc(j, capacity);

    if (p == NULL || !fill(j, p, l->ptr, l->size)) {
        return 0;
    }
    l->ptr = p;
    l->capacity = capacity;
    return 1;
}

void list_append(struct job *j, struct list *l, struct kvs_slice bytes)
{
    char *to = bytes.len == 0 ? NULL : list_extend(j, l, bytes.len);

    if (to != NULL && !fill(j, to, bytes.ptr, bytes.len)) {
        l->size -= bytes.len;
    }
}

void ranked_add(struct job *j, struct list *l, uint64_t rank, struct kvs_slice text)
{
    struct ranked *added = list_extend(j, l, sizeof *added);

    if (added != NULL) {
        *added = (struct ranked){rank, text};
    }
}

/* A merge sort, since qsort could not be interrupted. `spare` has room for half of them. */
static void sort(struct job *j, struct ranked *all, size_t count, struct ranked *spare)
{
    size_t half = count / 2;

    if (half == 0 || !job_work(j, 0)) {
        return;
    }
    sort(j, all, half, spare);
    sort(j, all + half, count - half, spare);
    if (all[half - 1].rank <= all[half].rank ||
        !fill(j, (char *)spare, (const char *)all, half * sizeof *all)) {
        return;
    }
    for (size_t a = 0, b = half, to = 0; a < half && job_work(j, 0); to++) {
        all[to] = b < count && all[b].rank < spare[a].rank ? all[b++] : spare[a++];
    }
}

const struct ranked *ranked_sort(struct job *j, struct list *l)
{
    size_t count = l->size / sizeof(struct ranked);
    struct ranked *spare = count > 1 ? job_alloc(j, l->size / 2) : NULL;

    if (spare != NULL) {
        sort(j, l->ptr, count, spare);
    }
    return l->ptr;
}
