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

struct choice {
    struct choice *next;
    struct kvs_slice name; /* a compact string */
    int64_t index;
};

struct step {
    struct step *next;
    enum { STEP_NAMES, STEP_INDEXES, STEP_SLICE, STEP_ALL, STEP_DESCENT, STEP_FILTER } kind;
    struct choice choice;       /* the first name or index */
    int64_t start, end, stride; /* of a slice */
    struct condition *filter;
};

struct operand {
    enum { OPERAND_LITERAL, OPERAND_CURRENT, OPERAND_ROOT } kind;
    struct step *steps;
    struct kvs_slice value; /* a literal, or what a path from the root has found in `root` */
    const char *root;
};

struct condition {
    struct condition *next, *first; /* its sibling and its children */
    enum { CONDITION_ANY, CONDITION_ALL, CONDITION_NOT, CONDITION_EXISTS, CONDITION_COMPARES } kind;
    uint32_t place;  /* in the text of the path; never 0 */
    uint32_t orders; /* the set of enum order for which a comparison holds */
    struct operand left, right;
};

struct path {
    struct step *steps; /* NULL for the root */
    int is_legacy;      /* it does not begin with $, so a reply describes only one match */
    int has_descent;
};

int path_parse(struct job *j, struct kvs_slice text, struct path *ret);

/* Whether it has only single names and indexes. */
int path_is_plain(const struct path *path);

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
