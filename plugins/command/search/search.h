/* SPDX-License-Identifier: MIT
 *
 * command-search: FT.SEARCH and the commands for its indexes. README.md has the design.
 *
 * Errors. A function that returns an int returns 0 if its step has to end. Then it has replied with
 * an error, or a function of the host has failed. Either way, the caller just returns. */
#ifndef SEARCH_H
#define SEARCH_H

#include <stdatomic.h>

#include "kvs/binary.h"
#include "kvs/command.h"

#define INDEX_COUNT_MAX 1024u
#define SHOWN_SIZE_MAX  100u /* of a client's word in a message */

#define NO_MEMORY "OOM the server has no memory for this search"

/* The two arguments for %.*s. */
#define SHOWN(text) (int)((text).len < SHOWN_SIZE_MAX ? (text).len : SHOWN_SIZE_MAX), (text).ptr

extern const struct kvs_mem_tag search_memory; /* of indexes; it counts against memory_limit */
extern const struct kvs_mem_tag step_memory;

struct settings {
    int64_t results_max;
};

/* The instance, which all loops share. */
struct search {
    const struct kvs_host *host;
    const struct settings *settings;
    struct kvs_queue *queue;        /* frees large states that were closed */
    _Atomic int is_running;         /* the queue takes work */
    _Atomic uint64_t missing_count; /* keys that have no row for lack of memory; see state.c */
    uint64_t zero_ns;               /* the Unix time at which the monotonic clock was 0 */
};

/* A Unix time that is fine enough to tell which of two writes came last. */
static inline uint64_t search_time_ns(const struct search *search)
{
    return search->zero_ns + kvs_mono_ns(search->host);
}

/* ---- step.c ---------------------------------------------------------------------------------- */

#define WORK_PER_US 32u /* a unit of work is about as much as looking at one small row */

/* One call of the plugin by its host. */
struct step {
    struct kvs_command_call *call;
    struct search *search;
    uint64_t work, work_told; /* all so far, and what the host knows of it */
    uint32_t has_failed;
    uint32_t is_late; /* the slice has had its time */
    uint32_t is_slice;
    const char *next_row;       /* that will be looked at, or NULL. It is only prefetched */
    struct sb_stemmer *stemmer; /* or NULL */
    const char *language;       /* of that */
    struct kvs_arena paths;     /* parsed JSON paths */
    /* Room that is used again for each document. */
    struct kvs_buf row, text, word;
    struct kvs_arena document, values; /* for the JSON library; see documents/path.c */
    _Alignas(16) char values_room[384];
};

void step_begin(struct step *s, void *self, struct kvs_command_call *c);
void step_end(struct step *s);
/* These reply with an error, unless the step has failed already, and return 0. */
int refuse(struct step *s, const char *fmt, ...) KVS_PRINTF(2, 3);
int refuse_unsupported(struct step *s, const char *what);
int step_check(struct step *s, const struct kvs_buf *b);     /* whether it has had enough memory */
int step_fail(struct step *s);                               /* a function of the host has failed */
void *step_alloc(struct step *s, size_t count, size_t size); /* zeroed; or NULL */
int step_keep(struct step *s, struct kvs_slice bytes, struct kvs_slice *ret_copy);
/* Calls a built-in command. An error reply is passed on to the client. */
int step_call(struct step *s, const struct kvs_slice *argv, uint32_t argc, struct kvs_resp *ret);
int step_tell_work(struct step *s);
void step_buf_init(const struct step *s, struct kvs_buf *b);

static inline int step_spend(struct step *s, uint64_t work)
{
    s->work += work;
    if (s->work - s->work_told >= (uint64_t)2 * WORK_PER_US) {
        return step_tell_work(s);
    }
    return !s->has_failed;
}

/* The words of a command that have not been read yet. */
struct arguments {
    const struct kvs_slice *at, *end;
};

static inline int arguments_remain(const struct arguments *a)
{
    return a->at < a->end;
}

int word_is(struct kvs_slice word, const char *name);            /* in any case */
int word_among(struct kvs_slice word, const char *const *names); /* its index, or -1 */
int argument_skip(struct arguments *a, const char *name); /* whether it was next; never an error */
/* `option` names what they belong to, for the error. */
int argument_take(struct step *s, struct arguments *a, const char *option, struct kvs_slice *ret);
int argument_count(struct step *s, struct arguments *a, const char *option, uint64_t *ret);
/* A count, and then so many words. */
int argument_list(struct step *s, struct arguments *a, const char *option, struct arguments *ret);
/* Whether it is a number, which may be infinite. This never replies. */
int number_parse(struct kvs_slice text, double *ret);

/* Keys sort as their numbers do. */
static inline uint64_t number_key(double number)
{
    const uint64_t sign = UINT64_C(1) << 63;
    uint64_t bits;

    number += 0.0; /* -0 becomes 0 */
    memcpy(&bits, &number, sizeof bits);
    return (bits & sign) != 0 ? ~bits : bits | sign;
}

/* For qsort and bsearch, with anything that begins with a struct kvs_slice. */
int slices_compare(const void *a, const void *b);

static inline int has_prefix(struct kvs_slice text, struct kvs_slice prefix)
{
    return text.len >= prefix.len && kvs_slice_eq(kvs_slice(text.ptr, prefix.len), prefix);
}

static inline struct kvs_slice slice_from(struct kvs_slice text, size_t offset)
{
    return kvs_slice(text.ptr + offset, text.len - offset);
}

static inline int is_among(char c, const char *all)
{
    return c != '\0' && strchr(all, c) != NULL;
}

static inline int is_blank(char c)
{
    return c == ' ' || (c >= '\t' && c <= '\r');
}

#endif
