/* SPDX-License-Identifier: MIT
 *
 * The indexes in the memory of a partition's leader. The rules Q1 to Q8 are in README.md.
 *
 *   walk.c        yields the rows that a slice has to look at, from the index or from the keys
 *   candidates.c  chooses the posting lists for a query
 *   keys.c        walks through the keys under the prefixes of a schema
 *   index.c       rows, posting lists and marks
 *   state.c       all indexes of a partition: which there are, their upkeep, and their memory */
#ifndef SEARCH_INDEX_H
#define SEARCH_INDEX_H

#include "query/query.h"
#include "set.h"

/* How full the server may be, in percent. */
#define BUILD_BELOW_PERCENT 93u
#define SHED_FROM_PERCENT   95u

/* ---- index.c --------------------------------------------------------------------------------- */

#define TERM_SIZE_MAX 64u /* a longer one is cut, so its list may propose further rows */

struct position {
    size_t len; /* 0: before all keys */
    char bytes[KVS_COMMAND_POSITION_SIZE_MAX];
};

struct term {
    struct kvs_slice name; /* see term_name */
    struct set rows;       /* its posting list; never empty */
};

/* The index *covers* the positions up to `built`, or all if it is complete. Each document that it
 * covers has its row, or else its position is marked. */
struct index {
    struct index *next;
    const struct kvs_host *host;
    uint64_t id;
    struct kvs_slice stored;                     /* its schema */
    struct kvs_slice prefixes[PREFIX_COUNT_MAX]; /* within that */
    uint32_t prefix_count;
    uint32_t is_complete;
    uint32_t is_broken; /* it is dropped, or has run out of memory; it is not used again */
    struct position built;
    struct set rows, terms;
    struct set unlisted; /* rows that are in no other posting list */
    struct set marks;    /* positions whose keys must be read again */
    /* For state.c. */
    uint64_t used_ms, rests_until_ms;
    struct position counted;
    uint64_t counted_so_far, counted_ms, missing_count;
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
    return index->is_complete || kvs_slice_cmp(position, position_slice(&index->built)) <= 0;
}

/* The terms of a tag or number belong to its field. All words share one space: f is NULL. */
struct kvs_slice term_name(const struct field *f, struct kvs_slice value, char room[TERM_SIZE_MAX]);

struct index *index_new(const struct kvs_host *host, const struct schema *schema); /* or NULL */
/* Frees about so many rows, terms or marks. Returns 1 if the whole index is freed. */
int index_free_some(struct index *index, size_t count);
void index_mark(struct index *index, struct kvs_slice position);
/* Reads the first marked key behind `after` again. *ret_position is empty if there is none. */
int index_refresh(struct step *s, struct index *index, const struct schema *schema,
                  struct kvs_slice after, struct position *ret_position);
/* Covers the next key, which has this row or NULL. */
void index_extend(struct step *s, struct index *index, const struct schema *schema,
                  struct kvs_slice position, const struct row *row);
/* Gives up the last row or mark. Returns 0 if there is none. */
int index_shed(struct step *s, struct index *index, const struct schema *schema);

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

/* ---- candidates.c ---------------------------------------------------------------------------- */

/* The union of some posting lists. */
struct candidates {
    struct set_walk *heap; /* the one with the lowest position is first; none is at its end */
    size_t count;
};

/* Without a query, these are all rows. */
int candidates_begin(struct step *s, const struct index *index, const struct query *q,
                     struct kvs_slice after, struct candidates *ret);
const struct row *candidates_take(struct candidates *all); /* NULL at the end */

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
/* Frees the indexes that the newest census lacks. */
void state_follow(struct step *s, struct census census);
/* The index for a schema, which this creates if necessary. NULL if the slice has to read keys. */
struct index *state_index(struct step *s, const struct schema *schema);

#endif
