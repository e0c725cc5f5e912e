/* SPDX-License-Identifier: MIT
 *
 * One side of a copy, which executes commands of Redis: a server at a redis:// address, or the kvs
 * cluster. That is reached through its procedure, so it needs no second address or token.
 *
 *   wire.c         commands and replies as bytes
 *   link.c         a connection, with or without TLS
 *   side.c         what both kinds of sides share
 *   side_server.c  a server
 *   side_kvs.c     kvs;  divide.c  the partitions of its databases
 *   watch.c        changes of a key in kvs, and the fence against writes that arrive late */
#ifndef CTL_REDIS_SIDE_H
#define CTL_REDIS_SIDE_H

#include "protocol/resp.h"
#include "redis/keys.h"
#include "redis_slots.h"

#define DATABASES_MAX 1024u   /* in use at a time */
#define IDLE_US       500000u /* below the shortest `timeout` of a server */

/* The first failure ends all work: afterwards, sides send nothing and return no replies. */
struct trouble {
    struct ctl *ctl;
    enum outcome how;
    int is_passing; /* a connection was lost, or a server cannot serve for now */
    char why[700];  /* "": it was printed already */
};

void trouble_set(struct trouble *t, enum outcome how, const char *fmt, ...) KVS_PRINTF(3, 4);
/* Prints the failure, if there was one. Returns the exit code. */
enum outcome trouble_tell(struct trouble *t);

void pause_ms(uint64_t ms);

static inline int is_fine(const struct trouble *t)
{
    return t->how == DONE && !interrupted;
}

/* ---- wire.c ---------------------------------------------------------------------------------- */

struct commands {
    struct kvs_buf bytes;
    size_t count;
};

void commands_clear(struct commands *c);
/* Appends a command. In `form`, spaces separate words, and each ? is the next of `words`. */
void commands_add(struct commands *c, const char *form, const struct kvs_slice *words);
#define WORDS(...) ((const struct kvs_slice[]){__VA_ARGS__})
/* For commands of any length: the head, and then as many words. */
void commands_begin(struct commands *c, size_t word_count);
void word_add(struct kvs_buf *b, struct kvs_slice word);

struct reply {
    char type;             /* its first byte; 0: there is none */
    int64_t number;        /* an integer, or a size; -1 for null */
    struct kvs_slice text; /* of an array or map: its elements, for reply_next */
};

/* The search for the end of replies, which continues when more bytes have arrived. */
struct framing {
    size_t at;
    uint64_t missing; /* replies, and elements of those that have begun */
};

/* Returns 1 when nothing is missing, 0 if more bytes are needed, and -1 if they are not RESP. */
int framing_advance(struct framing *f, struct kvs_slice bytes);
/* Whether a single error answers several commands, none of which has taken effect. */
int is_undone(struct kvs_slice replies, size_t command_count);
/* Removes the first reply from complete ones. It also reads commands, which are arrays. */
struct reply reply_next(struct kvs_slice *rest);
/* Copies a reply, so that it outlives the next command. */
struct reply reply_keep(struct kvs_buf *to, struct reply reply);
struct reply reply_at(struct reply array, size_t index);
/* The value after this name in an array of names and values. */
struct reply reply_field(struct reply array, const char *name);
int reply_says(struct reply r, const char *part); /* it is an error with this in its text */
/* Removes the first line from the text of INFO, and splits it at its colon. */
struct kvs_slice info_next(struct kvs_slice *info, struct kvs_slice *ret_value);
struct kvs_slice info_value(struct kvs_slice info, const char *name);
uint64_t info_number(struct kvs_slice value, const char *name); /* in "keys=3,expires=1" */
int has_prefix(struct kvs_slice text, const char *prefix);

/* ---- link.c ---------------------------------------------------------------------------------- */

struct address {
    const char *host, *port, *user, *password; /* the last two may be NULL */
    const char *label;                         /* host:port */
    const char *db;                            /* from its path, or NULL */
    int has_tls;
};

struct link;

int is_address(const char *word);
/* Also takes the password from the options or the environment. */
void address_parse(struct trouble *t, const char *url, struct address *ret);
/* Connects and logs in. Returns NULL after a failure. */
struct link *link_open(struct trouble *t, const struct address *a);
void link_close(struct link *l); /* accepts NULL */
void link_send(struct link *l, const struct commands *c);
/* Returns the next `count` replies, valid until the next call. If not `waits`, and they have not
 * arrived yet, returns an empty text. */
struct kvs_slice link_receive(struct link *l, size_t count, int waits);

/* ---- side.c ---------------------------------------------------------------------------------- */

struct database {
    uint32_t number;
    uint64_t key_count;
    uint64_t expiring_count; /* a server: at most so many of them have a deadline */
    int is_uncounted;        /* a server: it has keys, but does not say how many */
    int acks_early;          /* kvs: it acknowledges writes before they are committed */
    uint32_t slot_ranges;    /* kvs: its number of partitions, if it has slots; otherwise 0 */
};

static inline int database_has_keys(const struct database *d)
{
    return d->key_count > 0 || d->is_uncounted;
}

/* A partition of a database of kvs. */
struct place {
    uint32_t db, partition;
};

struct fence {
    uint32_t partition_count; /* of its database when it was last used */
    struct kvs_buf stamp;     /* empty if it is not watched */
    int is_in_doubt;          /* a write that was sent with this stamp may still arrive */
};

struct side {
    const struct side_kind *kind;
    struct trouble *trouble;
    const char *label;   /* "kvs", or host:port */
    struct commands one; /* of side_ask */
    /* A server. */
    struct address address;
    struct link *link;
    uint32_t selected;
    uint64_t used_us;
    int is_cluster_node, is_other_kvs, has_field_deadlines, has_transactions;
    int has_long_fields; /* it is kvs, and may use HSETRANGE */
    int counts_keys;     /* its INFO has counted keys, and a scan has found no other databases */
    const char *client;  /* CLIENT INFO of the connection that writes; "": unknown; or NULL */
    int is_in_doubt;     /* that was lost during a write, which may still arrive */
    /* kvs. */
    const char *prefix; /* of its tables */
    struct kvs_buf replies, output, stamp;
    struct fence **fences; /* [database_limit][REDIS_PARTITIONS_MAX]; a row may be NULL */
    int has_responded;
    int is_retried; /* an outage is a passing trouble, and is not printed */
    /* Both. */
    uint64_t replies_bytes_max;  /* of those that are asked for together */
    uint64_t whole_bytes_max;    /* of a key that is read in one step */
    uint64_t inspect_bytes_left; /* for large keys in a comparison; others come as outlines */
    int lists_in_order;          /* SCAN, by partition and then by the keys of items */
    uint32_t database_limit;     /* numbers from here on are known not to exist */
    int is_version_7;            /* it has PEXPIRETIME, PXAT and the newer options of streams */
    int64_t clock_ms;            /* how far its clock is ahead of this machine's */
    struct database databases[DATABASES_MAX]; /* with keys, or in kvs with a table */
    size_t database_count;
};

#define DB_PROBE UINT32_MAX /* any database that suits questions about commands */

enum run {
    RUN_READ,
    RUN_PAGES,      /* reads whose replies may be large */
    RUN_AT_ONCE,    /* the same, all of one moment for each partition */
    RUN_WRITE,      /* in one step for each partition; see is_undone */
    RUN_REPEATABLE, /* only for side_call: a write that may arrive twice, or late */
};

struct counts {
    uint64_t records; /* 0 for kvs; see marks_await_writes */
    uint64_t evictions;
};

/* All that differs between kvs and a server. */
struct side_kind {
    void (*open)(struct side *s, const char *url);
    /* Afterwards no earlier write can arrive, unless the side is still in doubt. */
    void (*reconnect)(struct side *s);
    struct kvs_slice (*run)(struct side *s, uint32_t db, enum run run, const struct commands *c);
    struct reply (*info)(struct side *s, const char *section); /* empty for kvs */
    /* Of these databases; a server counts only for all of them together. */
    struct counts (*counts)(struct side *s, const uint32_t *dbs, size_t count);
    void (*list_databases)(struct side *s);
    uint32_t (*slot_ranges)(struct side *s, uint32_t db); /* see struct database */
    int (*may_have)(const struct side *s, uint32_t db);
    /* Lowers database_limit if there is no such database, or ends the work if it is forbidden. */
    void (*try_database)(struct side *s, uint32_t db);
    void (*create)(struct side *s, uint32_t db); /* unless it exists */
    void (*begin_writing)(struct side *s, uint32_t db);
    /* Watches one key, until watch_end or RUN_AT_ONCE. Returns 0 if the user may not. */
    int (*watch_begin)(struct side *s, const struct key *key);
    int (*watch_end)(struct side *s, const struct key *key); /* returns 0 if it has changed */
    const struct tracker *tracker;
    const char *delete_form;
    const char *flush_form, *usage_form; /* NULL: it is not used */
    uint32_t library_db;                 /* has the functions of all databases */
    uint64_t member_bytes_max;
    const char *memory_setting; /* what to raise if it evicts keys */
};

struct marks;

/* How a side reports the names of changed keys; see marks.c. */
struct tracker {
    void (*begin)(struct marks *k);
    void (*collect)(struct marks *k, int is_all);
    int knows_databases; /* it leaves out those that are not chosen */
    int misses_groups;   /* of streams */
};

extern const struct side_kind KVS_SIDE, SERVER_SIDE;
extern const struct tracker CHANGES_TRACKER, CLIENT_TRACKER;

/* `url`: NULL for kvs. The side lives in the arena. */
struct side *side_open(struct trouble *t, const char *url);
void side_close(struct side *s); /* accepts NULL */
/* Keeps a server from closing an idle connection. Accepts NULL. Like side_run, ends its replies. */
void side_keep_alive(struct side *s);
/* Whether it is a replica that is not in touch with its primary. */
int side_is_orphan(struct side *s);
/* The number of keys that a server has evicted. Returns 0 for kvs, or if it is unknown. */
uint64_t side_evictions(struct side *s);
/* Measures how far its clock is ahead. Returns 0 if that is less than a second, or unknown. */
int64_t side_clock_ms(struct side *s);
void side_list_databases(struct side *s);
const struct database *side_database(const struct side *s, uint32_t db); /* or NULL */
/* Whether a scan finds a key, whatever the side says about their number. */
int side_has_keys(struct side *s, uint32_t db);
/* Returns 0 for a database that cannot be read, because it does not exist. */
int side_may_have(const struct side *s, uint32_t db);
/* Returns a reply for each command, valid until the next call. Without a failure, ptr is NULL only
 * if kvs may or may not have executed writes. */
struct kvs_slice side_run(struct side *s, uint32_t db, enum run run, const struct commands *c);
/* Executes one command that only reads. */
struct reply side_ask(struct side *s, uint32_t db, const char *form, const struct kvs_slice *words);
/* Whether it knows the command. Nothing is changed. */
int side_knows(struct side *s, const char *form);
/* The reply to FUNCTION LIST, kept in `to`. */
struct reply side_libraries(struct side *s, struct kvs_buf *to);
/* Whether a server refuses all commands for now. That is treated like a lost connection. */
int side_is_unavailable(struct side *s, struct reply r);
/* Ends the work because of this reply. `key` may be NULL. */
void side_refused(struct side *s, struct reply r, const char *act, const struct key *key);
/* Appends "key 'fox' in database 3". */
void key_describe(struct kvs_buf *b, const struct key *key);

/* Whether this value of a hash field has to be written in pieces, and can be. */
static inline int is_long_field(const struct side *s, struct kvs_slice value)
{
    return s->has_long_fields && value.len > PIECE_BYTES && value.len <= LONG_VALUE_SIZE_MAX;
}

/* ---- side_kvs.c ------------------------------------------------------------------------------ */

const char *side_table(const struct side *s, uint32_t db, char name[KVS_TABLE_NAME_SIZE_MAX + 1]);
/* Sends a request. Once kvs has responded, this also outlasts a restart of all its servers.
 * The caller frees the result, which is never NULL. */
struct kvs_result *side_request(struct side *s, struct kvs_ask ask);
/* Ends the work because of this result. */
void side_fail(struct side *s, const struct kvs_result *r);
/* Ends the work because the outcome of writes stays unknown. */
void side_unconfirmed(struct side *s);
/* Waits until every write that the database has acknowledged is committed. */
void side_await_commit(struct side *s, const struct database *d);
/* Calls its procedure, and appends the output. A write waits for its commit, whatever the
 * `acks` of the table. Returns 0 if its outcome is unknown. */
int side_call(struct side *s, struct place at, enum run run, struct kvs_slice input,
              struct kvs_buf *to);

/* Executes a plugin's command without a key, and returns its reply, which is valid until the next
 * command. Nothing is merged: a read gets no slices, and a write one in each partition. */
struct reply side_step_through(struct side *s, uint32_t db, enum run run, struct kvs_slice command);

/* ---- divide.c -------------------------------------------------------------------------------- */

uint32_t side_slot_ranges(struct side *s, uint32_t db); /* of kvs; see struct database */
uint32_t side_partition_count(struct side *s, uint32_t db);
struct place side_place(struct side *s, uint32_t db, struct kvs_slice name);
/* Executes commands as one unit, and appends the output. Returns like side_call. */
typedef int unit_fn(struct side *s, struct place at, enum run run, struct kvs_slice commands,
                    struct kvs_buf *to);
/* Gives each partition its commands, and appends the replies in the order of all. If a unit is
 * undone, its error is the only reply, although others may have taken effect. */
int side_divide(struct side *s, uint32_t db, enum run run, struct kvs_slice commands, unit_fn *unit,
                struct kvs_buf *to);

/* ---- watch.c --------------------------------------------------------------------------------- */

/* kvs: replaces `stamp` with bytes that are different after any change of the key. */
void side_watch(struct side *s, uint32_t db, struct kvs_slice name, struct kvs_buf *stamp);
/* Makes kvs refuse the writes that any copy has sent to this partition so far. Returns
 * like side_call. */
int side_raise_fence(struct side *s, struct place at);
struct fence *side_fence(struct side *s, struct place at);
/* Like side_call, but the commands never take effect after those of a later call. */
int side_write_fenced(struct side *s, struct place at, struct kvs_slice commands,
                      struct kvs_buf *to);

#endif
