/* SPDX-License-Identifier: MIT
 *
 * A value is a slice of compact JSON: it is valid, has no white space, escapes only what it must,
 * and has no name twice in an object. So equal strings and names have equal bytes. Numbers stay as
 * they were written. Only the functions of parse.c accept other text. */
#ifndef JSON_TEXT_H
#define JSON_TEXT_H

#include "job.h"

#define STRETCH_SIZE 4096 /* bytes that are scanned between two calls of job_work */

enum type { TYPE_ANY, TYPE_NULL, TYPE_BOOLEAN, TYPE_NUMBER, TYPE_STRING, TYPE_ARRAY, TYPE_OBJECT };

static inline enum type type_of(struct kvs_slice value)
{
    switch (value.ptr[0]) {
    case '{':
        return TYPE_OBJECT;
    case '[':
        return TYPE_ARRAY;
    case '"':
        return TYPE_STRING;
    case 'n':
        return TYPE_NULL;
    case 't':
    case 'f':
        return TYPE_BOOLEAN;
    default:
        return TYPE_NUMBER;
    }
}

static inline int is_container(struct kvs_slice value)
{
    return value.ptr[0] == '{' || value.ptr[0] == '[';
}

static inline const char *end_of(struct kvs_slice text)
{
    return text.ptr + text.len;
}

static inline struct kvs_slice between(const char *from, const char *to)
{
    return kvs_slice(from, (size_t)(to - from));
}

/* Without its quotes or brackets. */
static inline struct kvs_slice inside(struct kvs_slice value)
{
    return kvs_slice(value.ptr + 1, value.len - 2);
}

/* From 0 to count; a negative index counts from the end. */
static inline int64_t index_clamp(int64_t index, int64_t count)
{
    index += index < 0 ? count : 0;
    return index < 0 ? 0 : index > count ? count : index;
}

/* Where the span that begins at p is, if the job has it. */
static inline struct kvs_slice *span_at(struct job *j, const char *p)
{
    return &j->spans[(uintptr_t)p % SPAN_COUNT];
}

/* ---- parse.c --------------------------------------------------------------------------------- */

struct parsed {
    struct kvs_slice value;
    uint32_t depth;        /* 0 for a scalar */
    int was_compact;       /* so `value` is the given text */
    int has_compact_names; /* in the given text: none had an escape, or occurred twice */
};

/* Invalid text is refused with `error`, or with its place and reason if that is NULL. */
int text_parse(struct job *j, struct kvs_slice text, const char *error, struct parsed *ret);
/* Like text_parse, but ret->value is the given text, even if that is not compact. */
int text_examine(struct job *j, struct kvs_slice text, struct parsed *ret);
/* Appends bytes as a string, with its quotes. */
void string_encode(struct job *j, struct list *out, struct kvs_slice bytes);

/* ---- scan.c ---------------------------------------------------------------------------------- */

/* These accept and return loose values, whose slices may go on beyond their end. So a path need not
 * read what comes after its match. They also accept the values of job.spaced. */

const char *container_skip(struct job *j, const char *p, const char *end);
int64_t children_count(struct job *j, struct kvs_slice value);
int element_seek(struct job *j, struct kvs_slice array, int64_t index, struct kvs_slice *ret);
/* If there is no such member, it has seen the end of the object, and trims that. */
int member_seek(struct job *j, struct kvs_slice *object, struct kvs_slice name,
                struct kvs_slice *ret);

/* Whether the text has these bytes anywhere. They must be at least two. */
int text_contains(struct kvs_slice text, struct kvs_slice bytes);

/* ---- text.c ---------------------------------------------------------------------------------- */

struct member {
    struct kvs_slice name; /* with its quotes; empty for an element of an array */
    struct kvs_slice value;
};

/* Walks the members or elements of a value. A scalar has none. */
struct cursor {
    const char *at, *end;
    int has_names;
    struct member member;
};

static inline struct cursor cursor_of(struct kvs_slice value)
{
    return (struct cursor){.at = is_container(value) ? value.ptr + 1 : end_of(value),
                           .end = end_of(value) - 1,
                           .has_names = value.ptr[0] == '{'};
}

int cursor_next(struct job *j, struct cursor *c);
/* Finds the end of a loose value. */
struct kvs_slice value_trim(struct job *j, struct kvs_slice loose);
int element_find(struct job *j, struct kvs_slice array, int64_t index, struct kvs_slice *ret);
/* What follows the string that has its opening quote, or any byte of its content, at p. */
const char *string_skip(struct job *j, const char *p, const char *end);
struct kvs_slice string_decode(struct job *j, struct kvs_slice string);
/* Appends a comma if one is needed, and the name with its colon if there is one. */
void member_begin(struct job *j, struct list *out, struct kvs_slice name);

/* Never 0. Colliding names only cost time, which every probe reports. */
static inline uint64_t name_hash(struct kvs_slice name)
{
    const uint64_t factor = 0x9e3779b97f4a7c15u;
    uint64_t hash = name.len * factor, word = 0;
    size_t n = name.len;

    for (size_t i = 0; i + 8 < n; i += 8) {
        hash = (hash ^ kvs_get_u64(name.ptr + i)) * factor;
        hash ^= hash >> 29;
    }
    if (n >= 8) {
        memcpy(&word, name.ptr + n - 8, 8);
    } else if (n >= 4) {
        uint32_t first, last;

        memcpy(&first, name.ptr, 4);
        memcpy(&last, name.ptr + n - 4, 4);
        word = (uint64_t)first << 32 | last;
    } else if (n > 0) {
        const unsigned char *p = (const unsigned char *)name.ptr;

        word = (uint64_t)p[0] << 16 | (uint64_t)p[n / 2] << 8 | p[n - 1];
    }
    return (hash ^ word) * factor | 1;
}

/* A table for so many names has 1 << bits slots, and uses the highest bits of a hash. */
static inline uint32_t slot_bits(size_t count)
{
    return 65 - (uint32_t)__builtin_clzll(count | 1);
}

/* Members by name, in the order in which they were added. */
struct map {
    struct member *members;
    uint32_t *slots; /* an index in `members` plus 1 */
    uint32_t count, bits;
};

int map_make(struct job *j, struct map *m, size_t count_max);
/* Finds a member, or adds one whose value is ABSENT. */
struct member *map_at(struct job *j, struct map *m, struct kvs_slice name);
/* Returns NULL if there is no such member. */
struct member *map_find(struct job *j, const struct map *m, struct kvs_slice name);
/* Starts a map with the members of an object, and room for so many others. */
int map_load(struct job *j, struct map *m, struct kvs_slice object, int64_t more);

/* ---- compare.c ------------------------------------------------------------------------------- */

enum order { LESS = 1, EQUAL = 2, GREATER = 4 };

/* For two booleans, numbers or strings. */
enum order scalars_compare(struct job *j, struct kvs_slice a, struct kvs_slice b);
/* Whether a compact text has an unpaired surrogate, which compares as U+FFFD. */
int has_surrogate(struct kvs_slice text);
/* The order of members does not matter, nor how a number is written. */
int values_equal(struct job *j, struct kvs_slice a, struct kvs_slice b);
/* Appends a text that equal values share, and no others. Not for arrays and objects. */
void scalar_normalize(struct job *j, struct list *out, struct kvs_slice value);

/* ---- decimal.c ------------------------------------------------------------------------------- */

#define DECIMAL_SIZE 80u

/* Exactly, as the sign of a - b. */
int decimals_compare(struct kvs_slice a, struct kvs_slice b);
/* D4: the sum keeps the decimal places of both, and is rounded half to even beyond 38 digits. It
 * looks like an integer only if both do. Returns its length. */
size_t decimals_add(struct job *j, struct kvs_slice a, struct kvs_slice b, char sum[DECIMAL_SIZE]);
/* Whether it has no fractional part, however it is written. */
int decimal_is_whole(struct kvs_slice number);
/* Appends a text that equal numbers share. */
void decimal_normalize(struct job *j, struct list *out, struct kvs_slice number);

/* ---- number.c -------------------------------------------------------------------------------- */

#define NUMBER_SIZE 32u

double number_value(struct job *j, struct kvs_slice number);
/* With as few digits as give the same value, and so that it does not become an integer. Returns
 * the length. */
int double_print(double number, char text[NUMBER_SIZE]);
/* Whether it has neither a fraction nor an exponent. */
int number_has_only_digits(struct kvs_slice number);
/* Whether it has only digits, and fits in 64 bits with or without a sign. */
int number_is_integer(struct kvs_slice number);

#endif
