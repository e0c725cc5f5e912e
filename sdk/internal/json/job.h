/* SPDX-License-Identifier: MIT
 *
 * A job is one piece of work on JSON, such as a command or the test of a filter: its limits, its
 * memory and its first error. Its owner supplies the memory, and decides how much work it may do.
 *
 * Once a job has stopped, its cursors end, its allocations fail and it stores nothing, so
 * callers need to check only where they would otherwise use a missing result. */
#ifndef JSON_JOB_H
#define JSON_JOB_H

#include "kvs/support.h"

#define DEPTH_MAX          128u /* arrays and objects within each other */
#define DOCUMENT_SIZE_MAX  KVS_VALUE_SIZE_MAX
#define JOB_MEMORY_MAX     (256u << 20)
#define SPAN_COUNT         16u
#define WORK_PER_VALUE     24u   /* work is counted in bytes of text */
#define WORK_PER_DOUBLE    1024u /* to print one */
#define WORK_BETWEEN_LOOKS (32u << 10)

#define LITERAL(text) ((struct kvs_slice){(text), sizeof(text) - 1})
#define ABSENT        ((struct kvs_slice){NULL, 0})

/* As in Redis, an error begins with a code word. */
#define NO_SUCH_PATH  "NONEXISTENT the path does not exist"
#define NOT_AN_ARRAY  "WRONGTYPE the value at the path is not an array"
#define OUT_OF_BOUNDS "OUTOFBOUNDARIES the array index is out of range"
#define TOO_DEEP      "LIMIT a document can have at most 128 levels"
#define TOO_LARGE     "LIMIT a document can have at most 16 MiB"

/* REDIS and VALKEY: whose results to give where RedisJSON and valkey-json differ; the manual's
 * json.md lists that. STRICT accepts only the paths of RFC 9535. PLAIN is that of
 * kvs/jsonpath.h, whose paths are stored in search indexes: names may have almost any byte,
 * documents may be deeper, and only the owner limits their size and the memory. */
enum dialect { REDIS, VALKEY, STRICT, PLAIN };

struct outline;
struct pattern;

struct job {
    void *owner;
    /* Returns memory that lasts as long as the results of the job, or NULL. */
    void *(*alloc)(void *owner, size_t size);
    /* Is told of further work, and returns 0 to stop the job. */
    int (*spend)(void *owner, size_t work);
    enum dialect dialect;
    /* See pattern.h. Filters have functions only if it is set. */
    struct pattern *(*pattern_parse)(struct job *j, struct kvs_slice text, int is_whole,
                                     const char **ret_flaw);
    void *matcher;     /* what pattern.c keeps between matches */
    size_t work;       /* not yet reported to the owner */
    size_t held_bytes; /* allocations, and the strings that it has read */
    int has_stopped;
    const char *error; /* NULL if the owner has stopped it */
    /* Valid JSON that is not compact, although its names are, and none occurs twice in an object. A
     * filter may be tested on it: names and indexes are followed in place, and only the values that
     * they lead to are made compact. */
    struct kvs_slice spaced;
    struct outline *outline; /* of the document; or NULL */
    /* Large arrays and objects that the parser has seen, so that cursors need not scan them. */
    struct kvs_slice spans[SPAN_COUNT];
};

/* All functions that take a job return 0 or NULL if it has stopped. */
static inline int job_refuse(struct job *j, const char *error)
{
    if (!j->has_stopped) {
        j->has_stopped = 1;
        j->error = error;
    }
    return 0;
}

int job_refusef(struct job *j, const char *format, ...) KVS_PRINTF(2, 3);
/* For invalid input: `what` is a word such as "JSON" or "path". */
void job_refuse_at(struct job *j, const char *what, size_t offset, const char *reason);
void job_report(struct job *j);

static inline int job_work(struct job *j, size_t bytes)
{
    j->work += bytes + WORK_PER_VALUE;
    if (KVS_UNLIKELY(j->work >= WORK_BETWEEN_LOOKS)) {
        job_report(j);
    }
    return !j->has_stopped;
}

/* Counts memory that the job uses, but has not allocated. */
int job_hold(struct job *j, size_t size);
void *job_alloc(struct job *j, size_t size);
void *job_alloc_zeroed(struct job *j, size_t size);

/* Growing text, or a growing array, in the memory of the job. It starts as zero. */
struct list {
    void *ptr;
    size_t size, capacity; /* bytes */
};

int list_grow(struct job *j, struct list *l, size_t size);

/* Adds at least one byte, for the caller to fill. */
static inline void *list_extend(struct job *j, struct list *l, size_t size)
{
    if (size > l->capacity - l->size && !list_grow(j, l, size)) {
        return NULL;
    }
    l->size += size;
    return (char *)l->ptr + (l->size - size);
}

void list_append(struct job *j, struct list *l, struct kvs_slice bytes);

static inline struct kvs_slice list_text(const struct list *l)
{
    return kvs_slice(l->size == 0 ? "" : l->ptr, l->size);
}

struct ranked {
    uint64_t rank;
    struct kvs_slice text;
};

void ranked_add(struct job *j, struct list *l, uint64_t rank, struct kvs_slice text);
/* Sorts such a list. Those of equal rank keep their order. */
const struct ranked *ranked_sort(struct job *j, struct list *l);

#endif
