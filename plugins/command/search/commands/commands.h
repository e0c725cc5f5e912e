/* SPDX-License-Identifier: MIT
 *
 * The commands, each with its steps; see kvs/command.h.
 *
 *   catalog.c   the stored schemas, and the plans
 *   indexes.c   FT.CREATE, FT.DROPINDEX and FT._LIST
 *   info.c      FT.INFO
 *   request.c   the options of FT.SEARCH
 *   measure.c   the statistics for its scores
 *   slices.c    its slices;  hits.c  the best matches of one;  contents.c  what it returns of each
 *   bound.c     lets a slice leave out what earlier ones have surpassed
 *   results.c   merges what the slices have found, and replies
 *
 * FT.SEARCH has up to three rounds, each with its own action:
 *
 *   MEASURE --> SEARCH --> FETCH
 *                 ^          |
 *                 +----------+  a document has left the page meanwhile
 *
 * MEASURE is only for scores. FETCH reads the documents of the page, so that neither the partitions
 * that lose nor the results that LIMIT skips cost their contents. The last attempt does without it,
 * and reads each document in the slice that finds it. */
#ifndef SEARCH_COMMANDS_H
#define SEARCH_COMMANDS_H

#include "index/index.h"

/* ---- catalog.c ------------------------------------------------------------------------------- */

enum action {
    ACTION_ANNOUNCE,
    ACTION_DELETE,
    ACTION_COUNT,
    ACTION_SEARCH,
    ACTION_MEASURE,
    ACTION_FETCH,
    ACTION_REMIND,
    ACTION_END
};

/* Which of the best documents the reply of FT.SEARCH has, and in which form. */
struct page {
    uint64_t kept_count; /* of the best ones, that are needed to choose those */
    uint64_t total_max;
    uint64_t offset, limit;
    uint8_t has_contents, has_sort_keys;
    uint8_t is_sorted_again; /* the nearest documents are chosen first, and then sorted */
    uint8_t has_scores;
    uint8_t is_normalized; /* they are divided by the highest one */
};

/* It travels between servers, which may have different versions. Its fields are in this order. */
struct plan {
    enum action action;
    struct census census;
    struct kvs_slice stored; /* the schema of the command's index; or empty */
    struct page page;
    uint8_t defers; /* a FETCH follows the SEARCH */
    uint8_t attempt;
    struct kvs_slice statistics; /* from MEASURE; without them, nothing is scored */
    struct {
        uint64_t total, count; /* of the matches, and of the page */
        double top_score;
        struct kvs_slice bound; /* an order behind which a document has left the page; or empty */
    } fetch;                    /* what SEARCH has found */
    struct kvs_slice schemas;   /* for REMIND: sized ones */
};

struct catalog {
    struct kvs_command_definition *all; /* it has room for one more, unless it is full */
    uint32_t count;
};

int catalog_read(struct step *s, struct catalog *ret);
/* The index that the command names, or NULL. */
struct kvs_command_definition *catalog_find(const struct step *s, struct catalog *catalog);
/* Replies that there is none, beginning with these words and this name. */
int refuse_index(struct step *s, const char *words, struct kvs_slice shown);
/* Appends a plan to the result, with the census of this catalog. */
int plan_write(struct step *s, const struct catalog *catalog, struct plan plan);
void plan_append(struct kvs_buf *b, const struct plan *plan);
int plan_read(struct step *s, struct plan *ret);

/* ---- the steps ------------------------------------------------------------------------------- */

typedef int first_step_fn(struct step *s, struct catalog *catalog);
typedef int later_step_fn(struct step *s, const struct plan *plan);

first_step_fn create_run, drop_run, list_run, info_run, search_run;
later_step_fn announce_scan, delete_scan, count_scan, search_scan, measure_scan, remind_scan;
later_step_fn count_merge, search_merge, measure_merge;
later_step_fn announce_finish, delete_finish, count_finish, search_finish, measure_finish,
    fetch_finish;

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

enum scorer { SCORER_PLAIN, SCORER_TANH, SCORER_NORM };

struct request {
    struct schema schema;
    struct query_options options;
    struct query query;
    struct page page;
    const struct field *sort_field;   /* or NULL */
    const struct node *sort_distance; /* or NULL */
    uint32_t is_descending;
    enum scorer scorer;
    uint64_t tanh_factor;
    struct returned *returned; /* NULL: the whole document */
    size_t returned_count;
    struct arguments keys; /* of INKEYS, sorted; `at` is NULL without it */
    uint32_t reads_keys;   /* it must not use the index; tests compare the two ways */
};

/* The request must not be moved afterwards. */
int request_parse(struct step *s, struct kvs_slice stored, struct request *ret);

/* The index to use, or NULL. */
static inline struct index *request_index(struct step *s, const struct request *r)
{
    return r->reads_keys ? NULL : state_index(s, &r->schema);
}

/* Otherwise the best score comes first. */
static inline int request_has_order(const struct request *r)
{
    return r->sort_field != NULL || r->sort_distance != NULL || r->query.nearest != NULL;
}

/* ---- hits.c, contents.c, results.c ----------------------------------------------------------- */

/* A partial result is a u64 number of matches, the highest score if page.is_normalized, and then
 * the best matches. Each has a sized order, and a sized body:
 *
 *   sized   key
 *   sized   the order for page.is_sorted_again
 *   sized   the key for WITHSORTKEYS, or nothing
 *   sized   its contents: sized names and values in turn
 *   double  its score
 *   varint  its partition
 *   varint  the length of its position
 *
 * Orders are bytes that sort as the documents should. They end with the position, so they
 * differ. */

/* The best matches of one slice. */
struct hits {
    const struct request *request;
    uint8_t has_scores, is_ranked, is_descending, has_contents;
    struct kvs_slice bound; /* empty: there is none yet */
    uint64_t bound_key;     /* the number with which it begins */
    uint64_t match_count;
    double top_score;
    size_t count, kept_size;
    struct kvs_buf order, all;
};

void hits_begin(struct step *s, const struct request *r, const struct plan *plan, struct hits *ret);
void hits_end(struct hits *hits);
void hits_bound_set(struct hits *hits, struct kvs_slice bound);
/* The position must be valid until the step ends. */
int hits_offer(struct step *s, struct hits *hits, const struct row *row, struct kvs_slice position);
int hits_are_full(const struct hits *hits); /* the slice should end */
void hits_trim(struct hits *hits); /* sorts them, and keeps only as many as the reply can need */
struct kvs_slice *hits_orders(struct step *s, const struct hits *hits); /* [count]; or NULL */
int hits_write(struct step *s, struct hits *hits);                      /* as the partial result */

/* Appends the contents. `distances` belong to query.distances, and are NAN where there is none. */
int contents_append(struct step *s, const struct request *r, struct kvs_slice key,
                    const double *distances, struct kvs_buf *to);
int contents_need_document(const struct request *r); /* they are more than distances */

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
