/* SPDX-License-Identifier: MIT
 *
 * The indexes in the memory of a partition's leader. The rules Q1 to Q8 are in README.md.
 *
 *   walk.c        yields the rows that a slice has to look at, from the index or from the keys
 *   candidates.c  chooses the posting lists for a query;  union.c  merges and sifts them
 *   shortcuts.c   answers that need no look at each row
 *   keys.c        walks through the keys under the prefixes of a schema
 *   index.c       rows and marks;  lists.c  the terms and numbers that lead to rows
 *   state.c       all indexes of a partition: which there are, their upkeep, and their memory */
#ifndef SEARCH_INDEX_H
#define SEARCH_INDEX_H

#include "query/query.h"
#include "set.h"

/* How full the server may be, in percent. */
#define BUILD_BELOW_PERCENT 93u
#define SHED_FROM_PERCENT   95u

/* ---- index.c --------------------------------------------------------------------------------- */

struct position {
    size_t len; /* 0: before all keys */
    char bytes[KVS_COMMAND_POSITION_SIZE_MAX];
};

enum term_kind { TERM_TAG, TERM_WORD, TERM_STEM, TERM_KIND_COUNT };

/* The index *covers* the positions up to `built`, or all if it is complete. Each document that it
 * covers has its row, or else its position is marked. */
struct index {
    struct index *next;
    const struct kvs_host *host;
    size_t size;
    uint64_t id;
    struct kvs_slice stored;    /* its schema */
    struct kvs_slice *prefixes; /* within that */
    uint32_t prefix_count, number_count;
    uint32_t is_complete;
    uint32_t is_broken; /* it is dropped, or has run out of memory; it is not used again */
    struct kvs_buf built;
    struct set rows;
    struct set unlisted; /* rows that are in no posting list, but may match */
    struct set marks;    /* positions whose keys must be read again */
    /* For state.c. */
    uint64_t used_ms, rests_until_ms;
    struct kvs_buf counted;
    uint64_t counted_so_far, counted_ms, missing_count;
    /* These cover only the listed rows. */
    uint64_t listed_count;
    uint64_t *word_counts; /* for each TEXT field */
    struct set terms[TERM_KIND_COUNT];
    struct set deadlines; /* rows by expires_at_ms */
    struct set numbers[]; /* for each NUMERIC field: rows by the number_key of each value */
};

static inline struct kvs_slice position_slice(const struct position *p)
{
    return kvs_slice(p->bytes, p->len);
}

static inline void position_set(struct position *p, struct kvs_slice bytes)
{
    struct kvs_writer w = kvs_write_begin(p->bytes, sizeof p->bytes);

    kvs_write_bytes(&w, bytes.ptr, bytes.len);
    p->len = bytes.len;
}

static inline int index_covers(const struct index *index, struct kvs_slice position)
{
    if (index->is_complete || position.len == 0) {
        return 1;
    }
    return index->built.ptr != NULL && kvs_slice_cmp(position, kvs_buf_slice(&index->built)) <= 0;
}

/* Allocates a structure that begins with its name, which follows it. NULL if out of memory. */
void *named_new(const struct index *index, size_t size, struct kvs_slice name);
/* For `built` or `counted`. Without memory, the index is broken. */
void index_position_set(struct index *index, struct kvs_buf *to, struct kvs_slice position);
struct index *index_new(const struct kvs_host *host, const struct schema *schema); /* or NULL */
/* Frees about so many rows, terms or marks. Returns 1 if the whole index is freed. */
int index_free_some(struct index *index, size_t count);
void index_mark(struct index *index, struct kvs_slice position, uint64_t time_ns);
/* The row at a position, or NULL if its key has to be read. */
const struct row *index_row(const struct index *index, struct kvs_slice position, uint64_t now_ms);
/* Reads the first marked key behind `after` again. *ret_position is empty if there is none. */
int index_refresh(struct step *s, struct index *index, const struct schema *schema,
                  struct kvs_slice after, struct position *ret_position);
/* Covers the next key, which has this row or NULL. */
void index_extend(struct step *s, struct index *index, const struct schema *schema,
                  struct kvs_slice position, const struct row *row);
/* Gives up the last row or mark. Returns 0 if there is none. */
int index_shed(struct step *s, struct index *index, const struct schema *schema);

/* ---- lists.c --------------------------------------------------------------------------------- */

#define TERM_TEXT_MAX 62u /* a longer one is cut, so its list may propose further rows */
#define TERM_SIZE_MAX (TERM_TEXT_MAX + 1)

struct term {
    struct kvs_slice name;
    struct set rows; /* its posting list; never empty */
};

struct term_name {
    struct kvs_slice bytes;
    uint64_t key; /* the first eight of them */
};

/* A tag belongs to its field. The words of all fields share their terms: f is NULL. */
struct term_name term_name(const struct field *f, struct kvs_slice value, char room[TERM_SIZE_MAX]);
const struct set *list_find(const struct index *index, enum term_kind kind, const struct field *f,
                            struct kvs_slice value); /* or NULL */
void term_free(const struct index *index, struct term *term);
int lists_suit(const struct schema *schema, const struct row *row); /* it has not too many values */
/* Adds a row to its lists, or removes it. Returns 0 if out of memory. */
int lists_change(struct step *s, struct index *index, const struct schema *schema, struct row *row,
                 int adds);

static inline enum term_kind form_kind(enum form form)
{
    return form == FORM_STEM ? TERM_STEM : TERM_WORD;
}

/* ---- shortcuts.c ----------------------------------------------------------------------------- */

#define ROWS_MAX 256u

struct rows {
    const struct row *all[ROWS_MAX];
    size_t count;
};

/* These return whether they have an answer, and never reply. */

/* The listed rows that are past their deadline. */
int overdue_find(const struct index *index, uint64_t now_ms, struct rows *ret);
/* So many of the other listed rows: the first by an indexed number, or by position if f is NULL. */
int leading_find(const struct index *index, const struct field *f, int is_descending, size_t count,
                 uint64_t now_ms, struct rows *ret);

/* ---- keys.c ---------------------------------------------------------------------------------- */

struct key_walk {
    struct arguments prefixes;
    struct kvs_command_key *ahead; /* the next key for each prefix */
    struct kvs_command_key key;    /* the current one; name.ptr is NULL at the end */
};

/* Moves to the first key behind a position, or to the next one. */
int keys_begin(struct step *s, const struct schema *schema, struct kvs_slice after,
               struct key_walk *ret);
int keys_next(struct step *s, struct key_walk *w);

/* ---- candidates.c, union.c ------------------------------------------------------------------- */

#define CACHE_LINE_SIZE 64u
#define SIEVE_COUNT_MAX 3u
#define QUEUE_COUNT     8u

/* It lets some rows pass, and stops most others. */
struct sieve {
    uint64_t *bits;
    uint32_t shift;
};

struct stream {
    struct set_walk walk;
    uint32_t is_sifted;
};

/* The union of some posting lists. */
struct candidates {
    struct stream *heap; /* the one with the lowest position is first; none is at its end */
    size_t count;
    struct sieve sieves[SIEVE_COUNT_MAX];
    uint32_t sieve_count, sifted_count;
    const struct row *queue[QUEUE_COUNT]; /* a ring of the next rows */
    uint32_t at;
};

/* Without a query, these are all rows. */
int candidates_begin(struct step *s, const struct index *index, const struct query *q,
                     struct kvs_slice after, struct candidates *ret);
const struct row *candidates_take(struct step *s, struct candidates *all); /* NULL at the end */

/* For candidates_begin, in this order. */
int sieve_begin(struct step *s, size_t row_count, struct sieve *ret);
void sieve_fill(struct sieve *sieve, struct set_walk from, size_t count);
void candidates_add(struct candidates *all, const struct set *list, struct kvs_slice after,
                    int is_sifted);
void candidates_start(struct candidates *all);

/* ---- walk.c ---------------------------------------------------------------------------------- */

/* One slice's way through the documents, in the order of their positions. */
struct walk {
    const struct schema *schema;
    struct index *index; /* or NULL */
    enum { WALK_ROWS, WALK_KEYS, WALK_PAUSED, WALK_DONE } stage;
    struct kvs_slice after;    /* where it has begun */
    struct kvs_slice position; /* up to here, all is yielded; valid until the step ends */
    struct candidates candidates;
    struct position fresh; /* no mark lies between the beginning and here; empty: the end */
    struct key_walk keys;
    uint32_t builds;
    uint64_t least_work; /* that the slice does, however late it is */
};

/* `index` and `q` may be NULL. */
int walk_begin(struct step *s, const struct schema *schema, struct index *index,
               const struct query *q, struct kvs_slice after, struct walk *ret);
/* Yields a row that may match, which is valid until the next key is read. Yields NULL if the slice
 * has to end: unless the walk is done, the next one begins behind w->position. */
int walk_next(struct step *s, struct walk *w, const struct row **ret);

/* Right after walk_begin: whether the index has a fresh row for each document. */
static inline int walk_has_whole_index(const struct walk *w)
{
    return w->index != NULL && w->index->is_complete && w->index->marks.count == 0;
}

/* ---- state.c --------------------------------------------------------------------------------- */

/* Which indexes the database has had at some time. */
struct census {
    uint64_t time_ms;
    struct kvs_slice ids; /* a u64 for each */
};

void *state_open(void *self);
void state_close(void *state);
void state_changed(void *state, const struct kvs_command_key *key);
int state_upkeep(void *self, struct kvs_command_call *c);
/* Builds an index until the step is late. */
int build_continue(struct step *s, struct index *index, const struct schema *schema);
/* Frees the indexes that the newest census lacks. */
void state_follow(struct step *s, struct census census);
int state_has_all(const struct step *s); /* that the newest census lists */
/* Whether the partition lacks the index with this id, and has the memory to begin it. */
int state_wants(const struct step *s, uint64_t id);
/* The index for a schema, which this creates if necessary. NULL if the slice has to read keys. */
struct index *state_index(struct step *s, const struct schema *schema);

#endif
