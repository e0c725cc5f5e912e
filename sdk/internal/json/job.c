/* SPDX-License-Identifier: MIT
 *
 * See job.h. */
#include "job.h"

#include <stdarg.h>
#include <stdio.h>

#define ERROR_SIZE    320u
#define LIST_SIZE_MIN 128u

int job_refusef(struct job *j, const char *format, ...)
{
    char *error = j->has_stopped ? NULL : j->alloc(j->owner, ERROR_SIZE);
    va_list args;

    if (error != NULL) {
        va_start(args, format);
        (void)vsnprintf(error, ERROR_SIZE, format, args);
        va_end(args);
    }
    return job_refuse(j, error);
}

void job_refuse_at(struct job *j, const char *what, size_t offset, const char *reason)
{
    job_refusef(j, "SYNTAXERR invalid %s at byte %zu: %s", what, offset + 1, reason);
}

void job_report(struct job *j)
{
    if (!j->has_stopped) {
        j->has_stopped = !j->spend(j->owner, j->work);
        j->work = 0;
    }
}

int job_hold(struct job *j, size_t size)
{
    if (j->dialect != PLAIN && size > JOB_MEMORY_MAX - j->held_bytes) {
        return job_refuse(j, "LIMIT the command needs more than 256 MiB of memory");
    }
    j->held_bytes += size;
    return !j->has_stopped;
}

void *job_alloc(struct job *j, size_t size)
{
    void *p = job_hold(j, size) ? j->alloc(j->owner, size) : NULL;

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
