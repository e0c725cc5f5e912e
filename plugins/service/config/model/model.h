/* SPDX-License-Identifier: MIT
 *
 * The contents of configuration files, and how they are processed.
 *
 *   yaml.c, properties.c   a file's text  ->  documents: flat lists of values, "db.hosts[0]": a
 *   compose.c              the documents of an application, highest precedence first
 *   members.c              finds values by name
 *   tree.c                 merged documents, nested: {"db":{"hosts":["a"]}}
 *   words.c                the meaning of unquoted words
 *   values.c               placeholders
 *   render.c, emit.c       JSON, YAML, properties
 *
 * Two kinds of clients read the same values. Clients of our own routes get them nested, and
 * unquoted words mean what they mean in JSON. Clients of Spring Cloud Config get them flat, and
 * unquoted words mean what they mean in YAML 1.1: `yes` is true. A file is parsed for one kind of
 * client, the "door", and values keep their original text until they are converted (value_settle).
 *
 * Everything is allocated in the arena of a request, which must also contain the parsed text. */
#ifndef SERVICE_CONFIG_MODEL_H
#define SERVICE_CONFIG_MODEL_H

#include "kvs/method.h"
#include "kvs/support.h"

#define CONFIG_VALUE_MAX    100000u /* maximum number of values in a file */
#define CONFIG_DOCUMENT_MAX 1000u   /* maximum number of documents in a file */
#define CONFIG_DEPTH_MAX    50u /* maximum nesting of maps and lists, and maximum parts of a key */
#define CONFIG_KEY_MAX      2048u /* maximum length of a key including its parents */
/* By how much the keys and values of a file may grow when nesting and aliases are expanded. */
#define CONFIG_GROWN_MAX   (16u << 20)
#define CONFIG_PROBLEM_MAX 20u

#define CONFIG_TOO_MANY     "a file can have at most 100000 values: split it"
#define CONFIG_TOO_DEEP     "is nested more than 50 levels deep; that is the limit"
#define CONFIG_KEY_TOO_LONG "the key is longer than 2048 bytes, which is the limit"

extern const struct kvs_mem_tag config_memory;

enum door { DOOR_OWN = 0, DOOR_SPRING = 1 };
#define DOOR_COUNT 2u

/* ---- problems -------------------------------------------------------------------------------- */

/* What is served in place of a file with a problem. */
enum config_serving { SERVING_NOTHING = 0, SERVING_GOOD_VERSION = 1 };

struct config_problem {
    char path[128];
    uint32_t line, column; /* starting at 1; 0: the whole file */
    uint32_t serving;      /* enum config_serving */
    char text[200];
};

struct config_problems {
    uint32_t count;     /* may exceed CONFIG_PROBLEM_MAX; only the first ones are kept */
    uint32_t no_memory; /* memory ran out while reading a file, which may be valid */
    struct config_problem list[CONFIG_PROBLEM_MAX];
};

/* Makes a text valid for JSON. Names in git may contain any bytes, and a truncated text may end
 * within a character. */
void config_text_mend(char *text);
void config_problem_add(struct config_problems *p, const char *path, uint32_t line, uint32_t column,
                        const char *fmt, ...) KVS_PRINTF(5, 6);
/* Adds the problems that are not in the list yet: a problem in a document affects every
 * configuration that contains it, but is reported only once. */
void config_problems_merge(struct config_problems *all, const struct config_problems *found);
/* Returns a problem as text, such as "orders.yaml:3:7: what". */
const char *config_problem_text(const struct config_problem *p, char *buf, size_t size);
/* Appends "problem_count":1,"problems":[{"file":..}] */
void config_problems_json(struct kvs_buf *b, const struct config_problems *p);
void config_problem_list(struct kvs_buf *b, const struct config_problems *p); /* [{"file":..}] */

/* ---- values ---------------------------------------------------------------------------------- */

enum value_kind {
    VALUE_NULL = 0,
    VALUE_WORD = 1, /* unquoted: its meaning depends on the kind of client */
    VALUE_TEXT = 2,
    VALUE_PLAIN = 3, /* converted: a number, true or false as in JSON */
    VALUE_MAP = 4,   /* in flat lists: an empty map */
    VALUE_LIST = 5,
    VALUE_GAP = 6, /* an element of a list that was not set */
};

struct value {
    struct value *next;                  /* the next sibling */
    struct value *parent, *child, *last; /* for maps and lists */
    /* For a map whose name also has a value, as with a.b=1 and a.b.c=2: the child that is that
     * value. Otherwise NULL. */
    struct value *self;
    struct kvs_slice name; /* the name in its parent */
    /* The complete name for clients of Spring Cloud Config, such as "errors[404]". */
    struct kvs_slice key;
    /* The complete name for nesting, such as "errors.404"; usually the same. For our own clients, a
     * key that must stay whole is between two NULs. */
    struct kvs_slice own;
    struct kvs_slice text;
    const char *path;      /* path of the file */
    uint32_t line, column; /* counted from 1 */
    uint32_t kind;         /* enum value_kind */
    uint32_t rank;         /* rank of its document; the highest one has precedence */
    uint32_t count;        /* number of children */
    uint32_t age, born;    /* children whose `born` differs from the parent's `age` were removed */
    /* In documents: the length of `own` up to the end of the last key that was written with dots.
     * In trees: not 0 if such a key leads to this value or through it. */
    uint32_t dotted_len;
    uint32_t has_whole; /* the name of a child has dots */
    uint32_t state;     /* VALUE_IS_FINAL; otherwise used by values.c */
};

#define VALUE_IS_FINAL 2u /* its text is used as it is, even if it contains ${..} */

/* Finds values by parent and name in constant time. Initially zeroed except for the arena. */
struct values {
    struct kvs_arena *arena;
    struct value **slots;
    uint32_t slot_count, count;
};

/* Returns the member with that name, or NULL. */
struct value *value_find(const struct values *all, const struct value *parent,
                         struct kvs_slice name);
/* Returns the member with that name, which is added after its siblings if it does not exist. The
 * name must live as long as the value. Returns NULL if out of memory. */
struct value *value_member(struct values *all, struct value *parent, struct kvs_slice name);
void value_clear(struct value *parent); /* removes all children */
/* Copies everything except name, rank and children. */
void value_copy(struct value *to, const struct value *from);

/* ---- documents ------------------------------------------------------------------------------- */

struct document {
    struct document *next; /* the next document of the same file */
    const char *path;
    /* index: position in the file, not counting empty documents; is_one_of: the file has several */
    uint32_t index, is_one_of;
    /* The first line of a .properties file in UTF-8 that Spring's clients get garbled; or 0. */
    uint32_t garbled_line;
    struct value root; /* its children are all values, by key */
};

struct reader {
    struct kvs_arena *arena;
    const char *path;
    struct kvs_slice text;
    enum door door;
    struct config_problems *problems;
    struct values all;
    struct document *first, *last;
    uint32_t document_count, value_count;
    size_t room; /* for further keys and values, in bytes */
};

/* Returns whether a file with this name contains documents: .yml, .yaml or .properties. */
int document_is_one(const char *path);
/* Parses the documents of a file. Returns NULL if it has none, after adding problems, or after
 * setting problems->no_memory. */
struct document *document_parse(struct kvs_arena *arena, const char *path, struct kvs_slice text,
                                enum door door, struct config_problems *problems);
/* For parsers. reader_begin starts a document; reader_put adds a value to it, replacing an earlier
 * one with the same key; reader_complain adds a problem. They return nonzero after adding a
 * problem, or if out of memory. reader_no_memory records that, and always returns nonzero. */
int reader_begin(struct reader *r);
int reader_put(struct reader *r, const struct value *value);
int reader_complain(struct reader *r, uint32_t line, uint32_t column, const char *what);
int reader_no_memory(struct reader *r);
/* Adds a problem, and returns nonzero, unless r->text is UTF-8 text. */
int reader_check_text(struct reader *r);
void yaml_read(struct reader *r);
void properties_read(struct reader *r);

/* Returns whether a document applies to a request with these profiles. Adds a problem if the
 * condition of the document is invalid. */
int document_applies(const struct document *d, const char *const *profiles, uint32_t count,
                     struct config_problems *problems);

/* Finds the elements of the list named `key`, which may also be written as a single value such as
 * "a, b" or "a; b". Returns their number; at most `max` are stored. */
struct listed {
    const struct value *value;
    struct kvs_slice text;
};
uint32_t document_list(const struct document *d, const char *key, struct listed *list,
                       uint32_t max);

#define CONFIG_PROFILE_MAX 32u /* maximum number of profiles per request */

/* Adds the profiles that other profiles include, according to the documents without a profile.
 * These are in `list`, highest precedence first. `profiles` has room for CONFIG_PROFILE_MAX
 * entries, of which *count are set. Returns 0, KVS_ENOMEM or KVS_ETOOMANY. */
int profiles_expand(struct document *const *list, uint32_t list_count, struct kvs_arena *arena,
                    const char **profiles, uint32_t *count);

/* ---- words.c --------------------------------------------------------------------------------- */

/* Converts an unquoted word to VALUE_NULL, VALUE_TEXT or VALUE_PLAIN, depending on the kind of
 * client. */
void value_settle(struct value *v, enum door door, struct kvs_arena *arena);
/* Returns whether a text is a date such as 2031-04-05, optionally with a time. Such a text must be
 * quoted in YAML, because parsers of YAML 1.1 would read it as a date. */
int value_is_date(struct kvs_slice text);

/* ---- tree.c ---------------------------------------------------------------------------------- */

struct tree {
    struct values all;
    struct value root;
    uint32_t gap_count;
    enum door door;
};

void tree_init(struct tree *t, enum door door, struct kvs_arena *arena);
/* Merges a value of a document into the tree, in which higher ranks have precedence; see tree.c.
 * Returns 0, KVS_ENOMEM, or KVS_ECONFLICT after adding a problem. */
int tree_put(struct tree *t, const struct value *flat, uint32_t rank,
             struct config_problems *problems);
/* Returns the value with a name such as "db.hosts[0]", or NULL. */
struct value *tree_find(const struct tree *t, struct kvs_slice name);
/* Iterates over the members of a map as they are written. A name that is also a prefix gives
 * several members: "a" and "a.b". `v` is NULL at first; returns NULL after the last member. */
const struct value *tree_next(const struct value *map, const struct value *v);
/* The name of a value in its parent; empty for the `self` of a map. */
struct kvs_slice tree_name(const struct value *v);

/* ---- values.c -------------------------------------------------------------------------------- */

/* Describes where placeholders look up names. */
struct resolver {
    struct kvs_arena *arena;
    struct config_problems *problems;
    enum door door; /* determines the syntax */
    int strict;     /* a circular reference is a problem instead of being left unchanged */
    /* Returns the value with this name, or NULL. */
    struct value *(*find)(const void *among, struct kvs_slice name);
    const void *among;
    size_t grown, searched; /* bytes that were written; that were searched in vain for a "}" */
};

/* Returns a resolver that looks up names in a tree. */
struct resolver tree_resolver(const struct tree *t, struct config_problems *problems);
/* Replaces the placeholders in a value and everything below it. Returns 0, KVS_ENOMEM, or
 * KVS_ECONFLICT after adding a problem. */
int values_resolve(struct resolver *r, struct value *root);
/* Appends a text with its placeholders replaced. Problems are reported at the value `blame`. */
int text_resolve(struct resolver *r, const struct value *blame, struct kvs_slice text,
                 size_t size_max, struct kvs_buf *out);

/* ---- render.c, emit.c ------------------------------------------------------------------------ */

/* Whether the text ends with c. For example, no comma must follow the start of a list or map. */
static inline int buf_ends_with(const struct kvs_buf *b, char c)
{
    return b->len > 0 && b->ptr[b->len - 1] == c;
}

void value_json(struct kvs_buf *b, const struct value *v, enum door door);
/* Writes {"a.b":"orders.yaml:3:7"} for all values. */
void value_origins(struct kvs_buf *b, const struct value *root);
/* Writes values as YAML for clients of Spring Cloud Config. */
void value_yaml(struct kvs_buf *b, const struct value *root, struct kvs_arena *arena);

#endif
