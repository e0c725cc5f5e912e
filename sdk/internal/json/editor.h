/* SPDX-License-Identifier: MIT
 *
 * What patch.c and operators.c share: a copy of a value that operations edit in place. */
#ifndef JSON_EDITOR_H
#define JSON_EDITOR_H

#include "edits.h"

/* The operators begin with INCREMENT. */
enum kind {
    ADD,
    REMOVE,
    REPLACE,
    MOVE,
    COPY,
    TEST,
    INCREMENT,
    SET,
    DEFAULT,
    MINIMUM,
    MAXIMUM,
    MERGE,
    APPEND,
    UNION,
    WITHOUT
};

struct operation {
    enum kind kind;
    uint32_t number;             /* from 1 */
    struct kvs_slice path, from; /* JSON Pointers, as compact strings without their quotes */
    struct kvs_slice value;
};

struct editor {
    struct job *job;
    const struct operation *operation;
    struct list text;
    struct list name; /* the last token of a pointer, as a compact string */
    struct list made; /* the value that an operator has computed */
    size_t size_max;
};

/* Where a pointer leads. It is valid until the next edit. */
struct place {
    struct kvs_slice parent; /* loose, unless the value is ABSENT; ABSENT for the root */
    struct kvs_slice value;  /* ABSENT if it could be added at the end of the parent */
};

/* ---- patch.c --------------------------------------------------------------------------------- */

int operation_refuse(struct job *j, const struct operation *o, const char *reason);
/* ABSENT if the object has none of that name. */
struct kvs_slice operation_member(struct job *j, struct kvs_slice object, struct kvs_slice name);
int misfit(struct editor *e, struct kvs_slice pointer, const char *reason);
int place_find(struct editor *e, struct kvs_slice pointer, struct place *ret);
/* Replaces the value at a place, or adds it to the end of its parent. */
int value_set(struct editor *e, const struct place *at, struct kvs_slice value);

/* ---- operators.c ----------------------------------------------------------------------------- */

/* Reads and checks o->value. */
int operator_parse(struct job *j, struct kvs_slice text, uint64_t now_ms, struct operation *o);
int operator_apply(struct editor *e);

#endif
