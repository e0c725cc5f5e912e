/* SPDX-License-Identifier: MIT
 *
 * Schemas, and how a key becomes a row.
 *
 *   schema.c  reads the words of FT.CREATE
 *   row.c     reads a key, and decodes its fields
 *   path.c    the paths of fields in JSON documents
 *   words.c   divides texts into words, and finds their stems
 *   vector.c  decodes vectors, and measures distances */
#ifndef SEARCH_DOCUMENTS_H
#define SEARCH_DOCUMENTS_H

#include "kvs/jsonpath.h"
#include "search.h"

#define FIELD_COUNT_MAX  256u
#define PREFIX_COUNT_MAX 64u
#define DIMENSIONS_MAX   32768u
#define WEIGHT_MAX       1e9 /* a higher one counts as this, so that sums stay finite */
#define SCHEMA_SIZE_MAX  (64u << 10)

/* ---- path.c ---------------------------------------------------------------------------------- */

int path_take(struct step *s, struct kvs_slice text, const struct kvs_jsonpath **ret);
/* The same, but *ret is NULL for an invalid path. */
int path_try(struct step *s, struct kvs_slice text, const struct kvs_jsonpath **ret);
/* Whether a string may be a JSON object or array, if it begins like this. */
int json_may_begin(struct kvs_slice text);
/* Gives a JSON object or array in its compact form, which is valid until the next call. For any
 * other text, ret->ptr is NULL. */
int json_open(struct step *s, struct kvs_slice text, struct kvs_slice *ret);
/* For a result of json_open. The values are valid until the next call. */
int path_follow(struct step *s, const struct kvs_jsonpath *path, struct kvs_slice document,
                struct kvs_json_values *ret);
/* Replaces the arrays among the values that path_follow has just found by their elements. */
int values_flatten(struct step *s, struct kvs_json_values *values);
/* Decodes a JSON string, given with its quotes. The result is valid until the next call. */
int json_string(struct step *s, struct kvs_slice value, struct kvs_slice *ret);

/* ---- schema.c -------------------------------------------------------------------------------- */

enum field_type { FIELD_TAG, FIELD_NUMERIC, FIELD_GEO, FIELD_TEXT, FIELD_VECTOR };
enum element_type { FLOAT32, FLOAT64, FLOAT16, BFLOAT16, INT8, UINT8 };
enum metric { METRIC_L2, METRIC_IP, METRIC_COSINE };
enum algorithm { ALGORITHM_FLAT, ALGORITHM_HNSW };

/* The bit 1 << n has the name FLAG_NAMES[n]. */
enum field_flag {
    CASE_SENSITIVE = 1,
    SORTABLE = 2,
    UNNORMALIZED = 4,
    NO_STEM = 8,
    NO_INDEX = 16,
    SUFFIX_TRIE = 32,
    INDEX_EMPTY = 64,
    INDEX_MISSING = 128,
};

/* Indexed by those enums. Each list ends with NULL. */
extern const char *const TYPE_NAMES[],
    *const ELEMENT_NAMES[], *const METRIC_NAMES[], *const ALGORITHM_NAMES[], *const FLAG_NAMES[];

struct field {
    struct kvs_slice identifier;     /* the field of a hash, or a path */
    struct kvs_slice name;           /* in queries */
    const struct kvs_jsonpath *path; /* see field_path */
    uint32_t number;                 /* in its schema */
    uint32_t ordinal;                /* among the fields of its type */
    enum field_type type;
    uint32_t flags;
    struct kvs_slice separator;   /* of tags: one byte, or empty */
    struct kvs_slice weight_text; /* of a text, as FT.INFO shows it */
    double weight;
    uint32_t dimensions;
    enum element_type element;
    enum metric metric;
    enum algorithm algorithm;
    uint64_t edge_count, construction_count; /* M and EF_CONSTRUCTION; only FT.INFO shows them */
};

/* It is stored as u8 1, a random u64 id, and the sized words of FT.CREATE after the name. That is a
 * released format, so later versions must accept these words with the same meaning. */
struct schema {
    struct kvs_slice stored;
    uint64_t id;
    uint32_t is_json;
    struct arguments prefixes; /* at least one */
    const char *language;
    struct kvs_slice score_text, score_field; /* SCORE and SCORE_FIELD; the second may be empty */
    double score;
    const struct kvs_jsonpath *score_path; /* NULL unless score_field is a path of a JSON index */
    struct arguments stop_words;           /* `at` is NULL for the usual ones */
    struct kvs_slice *lowered_stop_words;  /* the same, in lower case and sorted */
    struct field *fields;
    uint32_t field_count, counts[FIELD_VECTOR + 1]; /* of all, and of each type */
};

void schema_store(struct kvs_buf *to, uint64_t id, struct arguments words);
uint64_t schema_id(struct kvs_slice stored);
/* The schema points into `stored`, and into the memory of the step. */
int schema_parse(struct step *s, struct kvs_slice stored, struct schema *ret);
/* The path of a JSON field, or NULL if the step has to end. It is parsed on first use, because
 * most steps read no document. */
const struct kvs_jsonpath *field_path(struct step *s, const struct schema *schema,
                                      const struct field *f);
const struct field *field_find(const struct schema *schema, struct kvs_slice name); /* or NULL */

static inline int field_has(const struct field *f, enum field_flag flag)
{
    return (f->flags & (uint32_t)flag) != 0;
}

/* ---- words.c --------------------------------------------------------------------------------- */

static inline int is_word_byte(char c)
{
    return (unsigned char)c >= 0x80 || c == '_' || (c >= '0' && c <= '9') ||
           ((c | 0x20) >= 'a' && (c | 0x20) <= 'z');
}

/* Removes the word at the beginning of a text, and returns it with its escapes. It may be empty. */
struct kvs_slice word_take(struct kvs_slice *text);
/* As in Redis, words and tags are compared in lower case, in which ß and ss differ. Texts are only
 * folded to be sorted. */
void lower_append(struct kvs_buf *to, struct kvs_slice text);
void fold_append(struct kvs_buf *to, struct kvs_slice text);
void word_append(struct kvs_buf *to, struct kvs_slice text); /* lowered, and without escapes */
int language_find(struct step *s, struct kvs_slice name, const char **ret);
/* For a word in lower case. The stem is valid until the next call. */
int word_stem(struct step *s, const char *language, struct kvs_slice word, struct kvs_slice *ret);
int stop_words_prepare(struct step *s, struct schema *schema);
int is_stop_word(const struct schema *schema, struct kvs_slice word);
struct kvs_slice blanks_trim(struct kvs_slice text);

/* ---- vector.c -------------------------------------------------------------------------------- */

size_t vector_given_size(const struct field *f); /* as clients send it */
size_t vector_size(const struct field *f);       /* decoded: as doubles or floats */
/* These write vector_size bytes, and return whether the input is such a vector. */
int vector_of_bytes(const struct field *f, struct kvs_slice bytes, char *to);
int vector_of_json(const struct field *f, struct kvs_slice array, char *to);
/* `next` is only a hint: where the vector probably is that will follow `a`. */
double vector_distance(const struct field *f, const char *a, const char *b, const char *next);

/* ---- row.c ----------------------------------------------------------------------------------- */

#define DOCUMENT_SIZE_MAX KVS_COMMAND_REPLY_SIZE_MAX /* of JSON; no reply could hold more */
#define LATITUDE_MAX      85.05112878

/* A document as an index sees it. Behind `ends` follow the position and the fields. A field that
 * the document lacks is empty, and one without a value, such as null, is a zero byte. Any other
 * begins with a text to sort by, whose varint is its length plus 1, and then has:
 *
 *   TAG      sized tags
 *   NUMERIC  doubles
 *   GEO      pairs of doubles: longitude and latitude
 *   TEXT     a sized word and its sized stem, which is empty if it is the same. Each value ends
 *            with an empty word, whose stem is not empty if the value is
 *   VECTOR   decoded vectors
 *
 * The fields of a failed row are all empty, and a struct failure follows them. */
struct row {
    struct kvs_slice position; /* must be first; see struct set */
    uint64_t expires_at_ms;    /* from then on, the key must be read again; 0: never */
    uint32_t size;             /* with all that follows */
    float score;               /* of the document, by which its score for a query is multiplied */
    uint16_t field_count;
    uint8_t is_failed; /* no query finds the document */
    uint8_t is_listed; /* it is in the posting lists; see index/lists.c */
    uint32_t ends[];   /* [field_count + 1]: offsets from the beginning of the row */
};

/* Why a document is left out. */
struct failure {
    uint64_t time_ns; /* of its write; 0 if that was before the build */
    uint32_t field;   /* the first with a wrong value; or FIELD_COUNT_MAX if it is too long */
    uint32_t reserved;
};

struct failure row_failure(const struct row *row);
void row_failure_date(struct row *row, uint64_t time_ns);

static inline int row_is_overdue(const struct row *row, uint64_t now_ms)
{
    return row->expires_at_ms != 0 && row->expires_at_ms <= now_ms;
}

/* Reads a key. *ret is NULL if it is no document, and otherwise valid until the next call. The row
 * has a text to sort by for fields that are SORTABLE, and for `sorted`, which may be NULL. */
int row_read(struct step *s, const struct schema *schema, const struct kvs_command_key *key,
             const struct field *sorted, const struct row **ret);
/* The same for the key at a position, if there is one. */
int row_find(struct step *s, const struct schema *schema, struct kvs_slice position,
             const struct field *sorted, const struct row **ret);
/* Reads a string, and opens it with json_open. ret->ptr is NULL if it is no document. */
int document_open(struct step *s, struct kvs_slice key, struct kvs_slice *ret);

static inline struct kvs_slice row_field(const struct row *row, const struct field *f)
{
    uint32_t begin = row->ends[f->number];

    return kvs_slice((const char *)row + begin, row->ends[f->number + 1] - begin);
}

/* Takes the text to sort by from a field. Its ptr is NULL if the field has no value. */
static inline struct kvs_slice sort_text_take(struct kvs_reader *field)
{
    uint64_t size = kvs_read_varint(field);

    return size == 0 ? kvs_slice(NULL, 0) : kvs_read_bytes(field, size - 1);
}

/* What follows the text to sort by. */
static inline struct kvs_reader row_values(const struct row *row, const struct field *f)
{
    struct kvs_reader r = kvs_read_begin(row_field(row, f));

    (void)sort_text_take(&r);
    return r;
}

struct token {
    struct kvs_slice word; /* empty at the end of a value */
    struct kvs_slice stem; /* empty if it is the word */
};

static inline int token_take(struct kvs_reader *text, struct token *ret)
{
    ret->word = kvs_read_sized(text);
    ret->stem = kvs_read_sized(text);
    return !text->failed;
}

static inline void double_put(struct kvs_buf *b, double number)
{
    uint64_t bits;

    memcpy(&bits, &number, sizeof bits);
    kvs_buf_u64(b, bits);
}

static inline double double_take(struct kvs_reader *r)
{
    uint64_t bits = kvs_read_u64(r);
    double number;

    memcpy(&number, &bits, sizeof number);
    return number;
}

#endif
