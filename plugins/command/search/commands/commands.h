/* SPDX-License-Identifier: MIT
 *
 * The commands, each with its steps; see kvs/command.h.
 *
 *   catalog.c   the stored schemas, and the plans
 *   indexes.c   FT.CREATE, FT.DROPINDEX and FT._LIST
 *   info.c      FT.INFO
 *   request.c   the options of FT.SEARCH
 *   hits.c      its slices;  contents.c  what it returns of a document
 *   bound.c     lets a slice leave out what earlier ones have surpassed
 *   results.c   merges what the slices have found, and replies */
#ifndef SEARCH_COMMANDS_H
#define SEARCH_COMMANDS_H

#include "index/index.h"

/* ---- catalog.c ------------------------------------------------------------------------------- */

enum action { ACTION_ANNOUNCE, ACTION_DELETE, ACTION_COUNT, ACTION_SEARCH, ACTION_END };

/* Which of the best documents the reply of FT.SEARCH has, and in which form. */
struct page {
    uint64_t kept_count; /* of the best ones, that are needed to choose those */
    uint64_t total_max;
    uint64_t offset, limit;
    uint8_t has_contents, has_sort_keys;
    uint8_t is_sorted_again; /* the nearest documents are chosen first, and then sorted */
};

/* It travels between servers, which may have different versions. Its fields are in this order. */
struct plan {
    enum action action;
    struct census census;
    struct kvs_slice stored; /* the schema of the command's index; or empty */
    struct page page;
};

struct catalog {
    struct kvs_command_definition *all; /* it has room for one more, unless it is full */
    uint32_t count;
};

int catalog_read(struct step *s, struct catalog *ret);
/* The index that the command names, or NULL. */
struct kvs_command_definition *catalog_find(const struct step *s, struct catalog *catalog);
/* Appends a plan to the result, with the census of this catalog. */
void plan_write(struct step *s, const struct catalog *catalog, struct plan plan);
int plan_read(struct step *s, struct plan *ret);

/* ---- the steps ------------------------------------------------------------------------------- */

typedef int first_step_fn(struct step *s, struct catalog *catalog);
typedef int later_step_fn(struct step *s, const struct plan *plan);

first_step_fn create_run, drop_run, list_run, info_run, search_run;
later_step_fn announce_scan, delete_scan, count_scan, search_scan;
later_step_fn count_merge, search_merge;
later_step_fn announce_finish, delete_finish, count_finish, search_finish;

/* ---- request.c ------------------------------------------------------------------------------- */

/* A part of a document that RETURN names. */
struct returned {
    struct kvs_slice name;           /* in the reply */
    struct kvs_slice identifier;     /* the field of a hash */
    const struct field *field;       /* if it is one of the schema */
    const struct kvs_jsonpath *path; /* if it is another part of a JSON document */
    const struct node *distance;     /* if it is that instead */
    uint32_t is_unknown;             /* it is not a path, so no JSON document has it */
};

struct request {
    struct schema schema;
    struct query_options options;
    struct query query;
    struct page page;
    const struct field *sort_field;   /* or NULL */
    const struct node *sort_distance; /* or NULL */
    uint32_t is_descending;
    struct returned *returned; /* NULL: the whole document */
    size_t returned_count;
    struct arguments keys; /* of INKEYS, sorted; `at` is NULL without it */
    uint32_t reads_keys;   /* it must not use the index; tests compare the two ways */
};

/* The request must not be moved afterwards. */
int request_parse(struct step *s, struct kvs_slice stored, struct request *ret);

/* ---- hits.c, contents.c, results.c ----------------------------------------------------------- */

/* A partial result is a u64 number of matches, and then the best of them.
 * Each has a sized order, and a sized body with these sized fields:
 *
 *   key
 *   the order for page.is_sorted_again
 *   the key for WITHSORTKEYS, or nothing
 *   its contents: sized names and values in turn
 *
 * Orders are bytes that sort as the documents should. They end with the position, so they
 * differ. */

/* Appends the contents. `distances` belong to query.distances, and are NAN where there is none. */
int contents_append(struct step *s, const struct request *r, struct kvs_slice key,
                    const double *distances, struct kvs_buf *to);
#define NUMBER_SIZE 32u

/* ---- bound.c --------------------------------------------------------------------------------- */

/* An order up to which the sampled hits are at least `kept_count`; empty if there are too few. */
struct kvs_slice samples_bound(struct kvs_slice samples, uint64_t kept_count);
/* Appends the samples of the former hits and of these, whose orders are sorted. */
void samples_append(struct kvs_buf *to, struct kvs_slice former, const struct kvs_slice *orders,
                    size_t count, uint64_t kept_count);

static inline void text_reply(struct kvs_command_call *c, const char *text)
{
    kvs_resp_string(c, kvs_slice_str(text));
}

#endif
