/* SPDX-License-Identifier: MIT
 *
 * Paths: path.c turns their text into steps, and select.c follows those through a document. */
#ifndef JSON_PATH_H
#define JSON_PATH_H

#include "text.h"

/* With DEPTH_MAX, the last two bound the recursion of both files. */
#define PATH_SIZE_MAX    (128u << 10)
#define PATH_STEPS_MAX   256u /* in a row, with those that lead to their filter */
#define PATH_NESTING_MAX 32u  /* of filters, parentheses and negations */

#define NO_ARITHMETIC "filters have no arithmetic; write such names as ['a-1']"

static inline int is_arithmetic(char c)
{
    return c == '+' || c == '-' || c == '*' || c == '/' || c == '%' || c == '^';
}

enum step_kind { STEP_NAME, STEP_INDEX, STEP_SLICE, STEP_ALL, STEP_DESCENT, STEP_FILTER };

/* A list such as [0,'a',2:] is a chain of siblings, which all have the same next step. */
struct step {
    struct step *next, *sibling;
    enum step_kind kind;
    int is_listed;
    uint32_t offset;       /* in the text of the path */
    struct kvs_slice name; /* a compact string */
    int may_be_arithmetic; /* the name is like a-1, in a filter and without quotes */
    int64_t index;
    int64_t start, end, stride; /* of a slice */
    struct condition *filter;
};

/* Whether there is a step, of this kind and in no list. */
static inline int step_is(const struct step *s, enum step_kind kind)
{
    return s != NULL && s->kind == kind && !s->is_listed;
}

/* Whether there are steps, and all are single names. */
static inline int steps_are_names(const struct step *first)
{
    const struct step *s = first;

    while (step_is(s, STEP_NAME)) {
        s = s->next;
    }
    return s == NULL && first != NULL;
}

/* Follows such steps. Returns the value, which is trimmed, or ABSENT. */
struct kvs_slice names_follow(struct job *j, const struct step *s, struct kvs_slice value);

struct operand {
    enum {
        OPERAND_LITERAL,
        OPERAND_CURRENT,
        OPERAND_ROOT,
        OPERAND_LENGTH,
        OPERAND_COUNT,
        OPERAND_VALUE
    } kind;
    struct operand *argument; /* of the last three, which are functions */
    char digits[24];          /* their result, if it is a number */
    struct step *steps;
    struct kvs_slice literal;
    struct list found;       /* struct match: its values */
    const char *origin;      /* the value from which they were found */
    struct operand *earlier; /* in the same text */
};

struct condition {
    struct condition *next, *first; /* its sibling and its children */
    enum {
        CONDITION_ANY,
        CONDITION_ALL,
        CONDITION_NOT,
        CONDITION_EXISTS,
        CONDITION_COMPARES,
        CONDITION_MATCHES,
        CONDITION_IS
    } kind;
    uint32_t place;  /* in the text of the path; never 0 */
    uint32_t orders; /* the set of enum order for which a comparison holds */
    struct operand left, right;
    struct pattern *pattern; /* that `left` must match */
    enum type type;          /* that `left` must have; TYPE_ANY stands for an integer */
    struct kvs_slice text;   /* as it was written; ABSENT for a group without parentheses */
};

struct path {
    struct step *steps; /* NULL for the root */
    int is_legacy;      /* it does not begin with $, so a reply describes only one match */
    int has_descent;
    int is_vague; /* a dot or a name seems to be missing, as in $.*a and $.., so it may only read */
};

int path_parse(struct job *j, struct kvs_slice text, struct path *ret);

/* Whether it has only single names and indexes. */
int path_is_plain(const struct path *path);

/* Parses paths that begin with $ and are separated by commas. `what` names the text in errors. The
 * first step of each path, which is NULL for the root, is stored in ret_paths. Returns their
 * number. */
uint32_t paths_parse(struct job *j, struct kvs_slice text, const char *what, uint32_t count_max,
                     struct step **ret_paths);

/* The expression of a filter, without [? and ]. In it, both @ and $ mean the document. */
struct filter {
    struct condition *condition;
    struct operand *last_operand;
    /* A string, with its quotes, that every value which passes contains; or ABSENT. It has no
     * escape. */
    struct kvs_slice required;
};

int filter_parse(struct job *j, struct kvs_slice text, struct filter *ret);
/* Different jobs may test one filter, one after the other. */
int filter_holds(struct job *j, const struct filter *f, struct kvs_slice root);

/* For a document that fails the filter: the text of the first condition that all documents must
 * meet, and this one does not. ABSENT if that is the filter as a whole. */
struct kvs_slice filter_culprit(struct job *j, const struct filter *f, struct kvs_slice root);

struct match {
    struct kvs_slice value;
    uint32_t name_size; /* of the name and colon before it; 0 unless it is a member */
    uint16_t depth;     /* the number of containers around it */
    uint16_t is_vacant; /* the value is an object that lacks the last name of the path */
};

/* With all but the first, each value matches only once. */
enum purpose { TO_READ, TO_CHANGE, TO_DELETE, TO_SET };

struct matches {
    struct match *all;
    size_t count;
    const char *fault;            /* Valkey's error, if the path fails before it branches */
    struct kvs_slice vacant_name; /* only TO_SET finds vacancies */
};

int path_select(struct job *j, const struct path *path, struct kvs_slice root, enum purpose purpose,
                struct matches *ret);

#endif
