/* SPDX-License-Identifier: MIT
 *
 * Queries: their syntax, and which rows they match.
 *
 *   parse.c       and, or, not and parentheses
 *   terms.c       words and phrases;  tags.c  tags
 *   predicates.c  what follows the name of a field
 *   attributes.c  what follows an arrow: KNN, and attributes in braces
 *   tokens.c      what all of those need; parser.h has it
 *   match.c       the only place that decides whether a row matches
 *   score.c       how well it matches
 *
 * A query is a tree, but its depth is the client's choice, so nothing here is recursive. */
#ifndef SEARCH_QUERY_H
#define SEARCH_QUERY_H

#include "documents/documents.h"

#define NODE_COUNT_MAX     32768u
#define DISTANCE_COUNT_MAX 8u  /* that a query returns for each document */
#define NEAR_COUNT_MAX     64u /* words to which SLOP or INORDER applies together */

enum node_kind {
    NODE_AND,
    NODE_OR,
    NODE_NOT,
    NODE_OPTIONAL, /* it matches every row */
    NODE_PHRASE,   /* its children are words, but it is matched as a whole */
    NODE_ALL,
    NODE_NONE,
    NODE_WORD,
    NODE_EMPTY_TEXT,
    NODE_TAG,  /* a pattern */
    NODE_TAGS, /* any of some whole tags */
    NODE_NUMBER,
    NODE_CIRCLE,
    NODE_VECTOR,
    NODE_MISSING,
};

enum pattern_kind { EXACT, BEGINS, ENDS, CONTAINS, WILDCARD };

/* A word is looked for in these forms, and each of them is scored as a term of its own. */
enum form {
    FORM_WORD,      /* itself, or its pattern */
    FORM_STEM,      /* longer words with its stem */
    FORM_BARE_STEM, /* its stem, if that is another word */
    FORM_COUNT
};

/* A bit for each TEXT field in which words are looked for. */
struct scope {
    uint64_t bits[FIELD_COUNT_MAX / 64];
};

static inline int scope_has(const struct scope *scope, uint32_t number)
{
    return (scope->bits[number / 64] >> number % 64 & 1) != 0;
}

static inline void scope_add(struct scope *scope, uint32_t number)
{
    scope->bits[number / 64] |= UINT64_C(1) << number % 64;
}

/* SLOP and INORDER. */
struct nearness {
    int64_t slop; /* other words that may lie between; negative: any number */
    uint32_t is_ordered;
};

struct node {
    enum node_kind kind;
    uint16_t digests[2]; /* of a whole word and of its stem; see struct vocabulary */
    struct node *parent, *first, *last, *next;
    const struct field *field; /* NULL for words, phrases and operators */
    const struct scope *scope; /* of words and phrases */
    enum pattern_kind pattern;
    struct kvs_slice text; /* of a word or tag, in lower case; a decoded vector */
    struct kvs_slice stem; /* of a word; empty if only the word itself counts */
    double low, high;      /* of a number, inclusive; of a distance, only `high` */
    double longitude, latitude;
    struct kvs_slice distance_name; /* under which the distance is returned; or empty */
    struct nearness nearness;       /* of an AND */
    uint32_t is_positional;         /* it is a word, or an OR of such nodes */
    uint32_t has_words;             /* it is, or has, a word that a match must have */
    struct kvs_slice *tags;         /* sorted once the query is parsed */
    uint32_t tag_count, tag_capacity;
    /* For score.c. */
    uint32_t is_scored;   /* it is a word outside of any NOT */
    uint32_t word_number; /* among those */
    struct node *next_word;
    double weight, score, rarities[FORM_COUNT];
    /* For candidates.c. */
    uint64_t cost;
    const struct node *cheapest; /* child */
    size_t sources_begin, sources_end;
};

/* What the options of FT.SEARCH say about the text of a query. */
struct query_options {
    struct arguments parameters; /* names and values in turn, sorted by the names */
    uint64_t dialect;
    const char *language;
    uint32_t is_verbatim, keeps_stop_words;
    struct nearness nearness;
    struct scope scope;
};

struct query {
    const struct schema *schema;
    struct node *root;    /* NULL: nothing matches */
    struct node *nearest; /* the vector of KNN, or NULL. It is not part of the tree */
    uint64_t nearest_count;
    struct node *distances[DISTANCE_COUNT_MAX]; /* the vectors that have a distance_name */
    uint32_t distance_count;
    struct node *words; /* those that are scored */
    uint32_t word_count;
    double average_length; /* see scores_prepare */
};

int query_parse(struct step *s, const struct schema *schema, const struct query_options *options,
                struct kvs_slice text, struct query *ret);
/* Adds FILTER or GEOFILTER, whose arguments begin with the name of the field. */
int query_restrict(struct step *s, struct query *q, struct arguments filter);

#define DIGEST_COUNT 4096u

/* A bit for the digest of each word and stem of a row. A query with many words tests this, instead
 * of reading the texts once for each of them. A digest of 0 stands for anything else. */
struct vocabulary {
    uint64_t bits[DIGEST_COUNT / 64];
};

uint16_t word_digest(struct kvs_slice word);
/* Returns `room`, or NULL if that would not pay for this query. */
const struct vocabulary *vocabulary_of(struct step *s, const struct query *q, const struct row *row,
                                       struct vocabulary *room);

static inline int vocabulary_excludes(const struct vocabulary *v, const struct node *n)
{
    return v != NULL && n->digests[0] != 0 &&
           (v->bits[n->digests[0] / 64] >> n->digests[0] % 64 & 1) == 0 &&
           (v->bits[n->digests[1] / 64] >> n->digests[1] % 64 & 1) == 0;
}

/* If the step fails meanwhile, the result is meaningless. */
int query_matches(struct step *s, const struct query *q, const struct row *row);
int node_matches(struct step *s, const struct schema *schema, const struct node *root,
                 const struct row *row, const struct vocabulary *vocabulary);
int pattern_matches(struct step *s, const struct node *n, struct kvs_slice text);
/* Returns whether the row has a vector for this node, and the distance of the nearest one. */
int row_distance(struct step *s, const struct node *n, const struct row *row, double *ret);

/* What a score needs to know of all documents of an index. */
struct statistics {
    uint64_t *all;         /* the number of documents, and then these two: */
    uint64_t *word_counts; /* of each TEXT field */
    uint64_t *form_counts; /* the documents with each form of each scored word */
    size_t count;
};

/* `written` is from statistics_write, or empty for zeros. */
int statistics_begin(struct step *s, const struct query *q, struct kvs_slice written,
                     struct statistics *ret);
void statistics_write(const struct statistics *statistics, struct kvs_buf *to);
/* These count a row, or one word of the query in it. A `change` of UINT64_MAX subtracts. */
void statistics_count_row(const struct schema *schema, const struct row *row, uint64_t change,
                          struct statistics *to);
void statistics_count_word(struct step *s, const struct schema *schema, const struct node *n,
                           const struct row *row, uint64_t change, struct statistics *to);
void scores_prepare(struct query *q, const struct statistics *statistics);
double query_score(struct step *s, const struct query *q, const struct row *row); /* of a match */

static inline uint64_t *form_counts_of(const struct statistics *statistics, const struct node *n)
{
    return statistics->form_counts + (size_t)FORM_COUNT * n->word_number;
}

/* It is empty if the word has no such form. */
static inline struct kvs_slice form_text(const struct node *n, enum form form)
{
    if (form == FORM_BARE_STEM && kvs_slice_eq(n->stem, n->text)) {
        return kvs_slice("", 0);
    }
    return form == FORM_WORD ? n->text : n->stem;
}

/* Visit all nodes of a tree, each after its children. */
static inline struct node *node_first(struct node *n)
{
    while (n->first != NULL) {
        n = n->first;
    }
    return n;
}

static inline struct node *node_next(const struct node *n, const struct node *root)
{
    if (n == root) {
        return NULL;
    }
    return n->next != NULL ? node_first(n->next) : n->parent;
}

#endif
