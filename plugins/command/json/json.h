/* SPDX-License-Identifier: MIT
 *
 * Documents, and the commands on them. A command leaves the text of its document as it is and
 * collects edits, which are applied and stored at its end. So an error changes nothing. */
#ifndef JSON_JSON_H
#define JSON_JSON_H

#include "command.h"
#include "json/edits.h"
#include "json/path.h"

struct document {
    struct job *job;
    struct kvs_slice key;
    struct kvs_slice root; /* ABSENT if there is no such key */
    struct list edits;     /* struct ranked */
    /* The memory of the last two results of document_apply, which it uses in turn. */
    struct list newest, older;
    int is_changed;
};

/* Unlike a stored document, an argument must not have an unpaired surrogate. */
int argument_parse(struct job *j, struct kvs_slice text, struct parsed *ret);

int document_load(struct job *j, struct kvs_slice key, struct document *ret);
/* Replaces a part of the root, which may be empty. An edit within a replaced part has no effect. */
void document_replace(struct document *d, struct kvs_slice part, struct kvs_slice text);
/* Removes neighbouring members or elements, and one of the commas around them. */
void document_remove(struct document *d, struct kvs_slice part);
/* Makes the edits part of the root. Returns how many had an effect. */
int64_t document_apply(struct document *d);
/* Does that, and stores the document if it has changed. */
void document_save(struct document *d);

/* A command that does the same with each match, and replies for each. */
struct visit {
    enum type type; /* other values are skipped, and get null */
    uint32_t flags;
    void (*each)(struct visit *v, const struct match *m);
    void *arg;
    /* Set by visit_begin: */
    struct job *job;
    struct document document;
    struct path path;
    struct matches matches;
    size_t chosen; /* the match for which a legacy path gets its reply */
};

enum {
    CHANGES = 1,
    NULL_WITHOUT_KEY = 2,  /* instead of an error */
    NULL_WITHOUT_PATH = 4, /* the same for a legacy path that matches nothing */
    IGNORES_FAULTS = 8,    /* of a path with $, as all reads do */
    CHOOSES_LAST = 16,     /* instead of the first of its type */
    CHOOSES_FILLED = 32,   /* the first that is not empty, if there is one */
    CHOOSES_NONE = 64,     /* so a legacy path need not match */
    VISITS_ALL = 128,      /* whatever their type */
    MEASURES = 256,        /* NULL_WITHOUT_KEY, but in Redis only for a legacy path */
};

/* The path in this argument; without one, the root. */
struct kvs_slice path_argument(const struct job *j, uint32_t index);
/* Finds the matches. Returns 0 if the command has its reply already. */
int visit_begin(struct job *j, struct visit *v, struct kvs_slice key, struct kvs_slice path);
/* Calls `each`, and stores the edits. */
void visit_end(struct visit *v);
/* Both, for the words: key [path] */
void visit_run(struct job *j, struct visit v);

/* As the nearest type of RESP. */
void scalar_reply(struct job *j, struct kvs_slice value);

/* Name, function, arity, most words (0: any number), first key, last key, step, effect. */
#define COMMANDS(X)                                                                                \
    X(arrappend, cmd_arrappend, -4, 0, 1, 1, 1, ADDS)                                              \
    X(arrindex, cmd_arrindex, -4, 6, 1, 1, 1, READS)                                               \
    X(arrinsert, cmd_arrinsert, -5, 0, 1, 1, 1, ADDS)                                              \
    X(arrlen, cmd_arrlen, -2, 3, 1, 1, 1, READS)                                                   \
    X(arrpop, cmd_arrpop, -2, 4, 1, 1, 1, FREES)                                                   \
    X(arrtrim, cmd_arrtrim, 5, 5, 1, 1, 1, FREES)                                                  \
    X(clear, cmd_clear, -2, 3, 1, 1, 1, FREES)                                                     \
    X(debug, cmd_debug, -2, 4, 2, 2, 1, READS)                                                     \
    X(del, cmd_del, -2, 3, 1, 1, 1, FREES)                                                         \
    X(forget, cmd_del, -2, 3, 1, 1, 1, FREES)                                                      \
    X(get, cmd_get, -2, 0, 1, 1, 1, READS)                                                         \
    X(merge, cmd_merge, 4, 4, 1, 1, 1, ADDS)                                                       \
    X(mget, cmd_mget, -3, 0, 1, -2, 1, READS)                                                      \
    X(mset, cmd_mset, -4, 0, 1, -3, 3, ADDS)                                                       \
    X(numincrby, cmd_numincrby, 4, 4, 1, 1, 1, ADDS)                                               \
    X(nummultby, cmd_nummultby, 4, 4, 1, 1, 1, ADDS)                                               \
    X(objkeys, cmd_objkeys, -2, 3, 1, 1, 1, READS)                                                 \
    X(objlen, cmd_objlen, -2, 3, 1, 1, 1, READS)                                                   \
    X(resp, cmd_resp, -2, 3, 1, 1, 1, READS)                                                       \
    X(set, cmd_set, -4, 5, 1, 1, 1, ADDS)                                                          \
    X(strappend, cmd_strappend, -3, 4, 1, 1, 1, ADDS)                                              \
    X(strlen, cmd_strlen, -2, 3, 1, 1, 1, READS)                                                   \
    X(toggle, cmd_toggle, -2, 3, 1, 1, 1, ADDS)                                                    \
    X(type, cmd_type, -2, 3, 1, 1, 1, READS)

#define COMMAND_DECLARE(name, function, ...) void function(struct job *j);
COMMANDS(COMMAND_DECLARE)

#endif
