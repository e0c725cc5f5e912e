/* SPDX-License-Identifier: MIT
 *
 * The client library (libkvs-client; `pkg-config kvs-client`, CMake target kvs::client).
 *
 *   struct kvs_client *c;
 *   struct kvs_result *r;
 *   struct kvs_error err;
 *
 *   if (kvs_client_new(KVS_CLIENT_CONF(.endpoints = "http://127.0.0.1:9200"), &c, &err) != 0) {
 *       errx(1, "%s", err.msg);
 *   }
 *   if (kvs_item_put(c, "notes", kvs_slice_str("first"), kvs_slice_str("hello"), &r) != 0) {
 *       warnx("%s", r->detail);
 *   }
 *   kvs_result_free(r);
 *   kvs_client_free(c);
 *
 * A client knows the map of the cluster (which server leads which partition) and sends each request
 * to the server that leads the key's partition. Temporary failures (a new leader, overload, a lost
 * connection) are retried until the deadline, with increasing delays and within a retry budget.
 * Every write to an item has an Idempotency-Key, so a retry cannot take effect twice. If there is
 * no response to a request that is not safe to retry, it is not repeated, and the result says that
 * its outcome is unknown.
 *
 * Functions whose names end in _start return immediately. Their callbacks are called by
 * kvs_client_process(), kvs_client_wait() or any blocking call on the same client. All other
 * functions that send requests block. Both kinds can be mixed.
 *
 * Threads  A client may be used by one thread at a time; give each thread its own. Results outlive
 *          their client and can be passed between threads.
 * Fork     A child may use or free a client that no other thread was using at the time. It gets
 *          connections, idempotency keys and a kvs_client_fd of its own. In the child, the parent's
 *          calls end with KVS_ECANCELED, and its locks are not held.
 * Proxies  Reverse proxies work. HTTP_PROXY and HTTPS_PROXY are not supported.
 * Memory   Allocated with malloc(3). Arguments are copied before a call returns. kvs_*_free accept
 *          NULL.
 * Limits   Those of keys, values and batches are in kvs/base.h. The codes are in kvs/error.h; the
 *          functions declared there are for plugins, and are not part of this library. */
#ifndef KVS_CLIENT_H
#define KVS_CLIENT_H

#include "kvs/base.h"
#include "kvs/error.h"

#ifdef __cplusplus
extern "C" {
#endif

struct kvs_client;
struct kvs_iter;

/* ---- a client -------------------------------------------------------------------------------- */

/* A completed attempt of a call: one request to one server, with or without a response. Useful for
 * logs, and to show what a long call is waiting for. The strings are valid until on_try returns. */
struct kvs_try {
    const char *verb;       /* "PUT" */
    const char *url;        /* including the key */
    const char *request_id; /* "" without a response */
    /* Code in the response, or why there was no response; NULL after a success. */
    const char *problem;
    int32_t status;  /* HTTP status; 0: no response */
    uint32_t number; /* number of this attempt, counted from 1 */
    uint64_t duration_us;
    int64_t again_ms; /* delay until the next attempt in ms; -1: there is none */
};

struct kvs_client_conf {
    size_t size; /* set by KVS_CLIENT_CONF */

    /* Any servers of the cluster, separated by commas; the client learns about the others from
     * them. The default scheme is http. NULL: http://127.0.0.1:9200. If these endpoints use https,
     * the client never uses http. */
    const char *endpoints;
    const char *token;     /* bearer token, or NULL */
    const char *ca_file;   /* CA certificates in PEM format; NULL: those of the system */
    const char *cert_file; /* client certificate and its key in PEM format, or NULL */
    const char *key_file;

    uint32_t timeout_ms;     /* limit for a call with all its attempts; 0: 10,000 */
    uint32_t try_timeout_ms; /* limit for one attempt; 0: a third of timeout_ms */
    uint32_t connections;    /* per server, besides long polls; further requests wait; 0: 64 */
    uint32_t calls; /* maximum number in progress; further calls get KVS_ETOOMANY; 0: 10,000 */
    /* Retries are limited to a budget: this many per second (0: 10), plus one for every five calls.
     * When it is used up, retries wait. This protects an overloaded cluster from its clients. */
    uint32_t retries_per_second;
    /* For tools: if 1, calls fail as soon as no known server accepts a connection. */
    uint32_t fail_fast;
    uint64_t answer_bytes_max; /* larger responses fail with KVS_ETOOBIG; 0: 64 MiB */

    /* Called after each attempt. on_try and on_map may be NULL. They may start calls, but must not
     * wait for them. */
    void (*on_try)(void *arg, const struct kvs_try *t);
    /* If set, the client waits for new versions of the map with long polls, and reports each of
     * them here. Otherwise it learns about changes from the responses of servers. */
    void (*on_map)(void *arg, uint64_t version);
    void *arg;
    /* --- end of 1.0 --- */

    /* A file whose first word is the token, instead of `token`; or NULL. It is read again every
     * second while requests are sent, so that it can be replaced before it expires. */
    const char *token_file;
    /* Never called. It keeps its place for programs that set it. */
    void (*on_warning)(void *arg, const char *warning);
};

/* In C++: kvs_client_conf conf{}; conf.size = sizeof conf; conf.token = ..; */
#ifndef __cplusplus
#define KVS_CLIENT_CONF(...)                                                                       \
    (&(const struct kvs_client_conf){.size = sizeof(struct kvs_client_conf), __VA_ARGS__})
#endif

/* Creates a client. It connects when it is first used. Returns 0, KVS_EINVAL (endpoints, token or
 * size are invalid) or KVS_ENOMEM; if a file cannot be read, also KVS_ENOTFOUND, KVS_EACCES or
 * KVS_EIO. */
int kvs_client_new(const struct kvs_client_conf *conf, struct kvs_client **ret_client,
                   struct kvs_error *err) KVS_MUST_CHECK;

/* Frees the client. The callbacks of calls in progress are first called with KVS_ECANCELED. Must
 * not be called from a callback. */
void kvs_client_free(struct kvs_client *c);

/* ---- waiting for calls ----------------------------------------------------------------------- */

/* A descriptor that becomes readable (POLLIN) when kvs_client_process has work, including timers.
 * It stays the same until the client is freed. */
int kvs_client_fd(struct kvs_client *c);

/* Does all work that does not block, including callbacks. Returns the number of calls in progress.
 */
uint32_t kvs_client_process(struct kvs_client *c);

/* Like kvs_client_process, but first waits up to timeout_ms for work (-1: no limit). Returns 0
 * immediately if no calls are in progress, so `while (kvs_client_wait(c, -1) > 0) {}` completes all
 * of them. However, a client that has on_map or holds a lock waits even if no calls are in
 * progress. */
uint32_t kvs_client_wait(struct kvs_client *c, int timeout_ms);

/* ---- results --------------------------------------------------------------------------------- */

/* An item. Only the members that the call returns are set. */
struct kvs_item {
    struct kvs_slice key, partition_key; /* for lists and batches */
    /* ptr is NULL if it was not requested. With `select`, JSON with the selected members. The
     * change of a delete or an expiry has the removed value if its table has keep_previous, unless
     * previous_lost is set. */
    struct kvs_slice value;
    const char *content_type; /* or NULL */
    const char *version;      /* identifies the write that created it, such as "3-1042"; or NULL */
    uint64_t expires_at_ms;   /* Unix time; 0: never */
    struct kvs_slice json;    /* for lists: the item as JSON, as in the API, on one line */
    uint32_t change;          /* enum kvs_change; 0: this is not a change */
    uint32_t partition;       /* for a change */
    uint64_t written_at_ms;   /* for a change; Unix time */
    __extension__ union {
        /* For kvs_live: id identifies the item. The order of the query is that of `sort`, by
         * strcmp; it is NULL if the item has left. */
        __extension__ struct {
            const char *id, *sort;
        };
        /* For kvs_watch, if a transaction with several partition keys or tables has made the
         * change: its id, and the number of its changes in this table. Otherwise NULL and 0. */
        __extension__ struct {
            const char *transaction;
            uint32_t transaction_changes;
            /* For kvs_watch: 1 if the table has keep_previous, but the server could not keep the
             * removed value, as when its disk was full. */
            uint32_t previous_lost;
        };
        uint64_t reserved[2]; /* so that the size is the same on all machines */
    };
};

/* The outcome of a write. */
enum kvs_fate {
    KVS_FATE_NONE = 0, /* not a write */
    KVS_FATE_NOT_APPLIED = 1,
    KVS_FATE_APPLIED = 2,
    /* There was no response in time. Repeat the write with the same idempotency_key. */
    KVS_FATE_UNKNOWN = 3,
};

/* The result of a call. There is always one, even if the call failed; it is never NULL. Its
 * pointers are valid until it is freed. Only the library creates results, so the structure can
 * grow. */
struct kvs_result {
    int32_t code;   /* enum kvs_code: 0, or one of those below */
    int32_t status; /* HTTP status of the last response; 0: there was none */
    uint32_t fate;  /* enum kvs_fate */
    uint32_t tries; /* number of requests sent */
    /* Code of the API, such as "not_leader", or of this library: "no_answer", "bad_answer",
     * "no_problem_document" (from a proxy or another kind of server), "not_sent", "interrupted",
     * "lock_too_late", "aborted". "" after a success. */
    const char *problem;
    const char *detail;          /* message for people, or "" after a success */
    const char *request_id;      /* id that the server also logs; "" without a response */
    const char *endpoint;        /* the last server that was called, or "" */
    const char *idempotency_key; /* that of a write, otherwise "" */
    uint64_t retry_after_ms; /* the server asks to wait this long before a retry; 0: it does not */
    struct kvs_slice body;   /* body of the response, or a problem document; a NUL follows */
    /* For calls on one item; other calls set only content_type and version (ETag). */
    struct kvs_item item;

    const struct kvs_item *items; /* [item_count]; the items of a page */
    size_t item_count;
    const char *next; /* cursor of the next page; NULL: this is the last one */

    /* [result_count]; the results of a batch, in the order of its operations. */
    const struct kvs_result *const *results;
    size_t result_count;
    /* --- end of 1.0 --- */
    const char *not_indexed, *not_json; /* always NULL */
    /* Why a condition failed: "missing", "exists", "version" or "where"; or NULL. */
    const char *reason;
    /* If a transaction has failed because of one operation: 1, and its place, counted from 0. */
    uint32_t has_operation, operation;
    const char *previous; /* for kvs_page_before; NULL: this page is known to be the first */
    const char *index;    /* with the problem "duplicate": the unique index; otherwise NULL */
};

/* Codes of all calls, also returned by the blocking ones:
 *
 *   KVS_ENOTFOUND      no such item ("not_found") or table ("table_not_found")
 *   KVS_EPRECONDITION  the condition of the write failed; see reason and item.version
 *   KVS_ECONFLICT      the state of the cluster does not allow the request (409), a patch does not
 *                      fit the value ("patch_failed"), another item has the same value in a unique
 *                      index ("duplicate"), or the value fails its table's check ("check_failed")
 *   KVS_EINVAL         the request is malformed
 *   KVS_ETOOBIG        something is larger than a limit
 *   KVS_ETOOMANY       a limit on the number of something was reached
 *   KVS_EACCES         the token is missing or invalid, or lacks permission (401, 403)
 *   KVS_ENOSPC         disk or memory of the server is full; deletes still work
 *   KVS_EREUSED        the idempotency key was already used for a different request
 *   KVS_EUNREACHABLE   no server responded in time; a write was not applied
 *   KVS_EBUSY          no server could handle the request in time (no leader, too few replicas,
 *                      overload); a write was not applied
 *   KVS_ETIMEDOUT      no response in time; the outcome of a write is unknown
 *   KVS_EPEER          the response is malformed
 *   KVS_EFAILED        the server failed (5xx)
 *   KVS_ECANCELED      the client was freed or interrupted
 *   KVS_ENOMEM         this program is out of memory */

void kvs_result_free(struct kvs_result *r);

/* Called exactly once for each call of a .._start function that returned 0, and never before that
 * function has returned. The callback owns the result. It may start further calls and may block,
 * but it must not free the client. */
typedef void (*kvs_done_fn)(void *arg, struct kvs_result *take_result);

/* ---- one item -------------------------------------------------------------------------------- */

/* Functions for single items. ret_result may be NULL if the code is all you need. Keys and values
 * are arbitrary bytes. Values are sent as application/octet-stream; use kvs_item_run for other
 * types. */
int kvs_item_get(struct kvs_client *c, const char *table, struct kvs_slice key,
                 struct kvs_result **ret_result);
int kvs_item_put(struct kvs_client *c, const char *table, struct kvs_slice key,
                 struct kvs_slice value, struct kvs_result **ret_result);
int kvs_item_delete(struct kvs_client *c, const char *table, struct kvs_slice key,
                    struct kvs_result **ret_result);
/* Sets the time to live and keeps the value. KVS_TTL_NONE: the item never expires; 0: the default
 * of the table. */
int kvs_item_touch(struct kvs_client *c, const char *table, struct kvs_slice key, uint64_t ttl_ms,
                   struct kvs_result **ret_result);
/* Adds to a counter, a 64-bit integer written in digits. A missing item counts as 0. Each call is
 * applied exactly once, even if there are retries or other callers. ret_sum may be NULL. Returns
 * KVS_ECONFLICT if the value is not an integer, or the sum does not fit into 64 bits. */
int kvs_item_add(struct kvs_client *c, const char *table, struct kvs_slice key, int64_t by,
                 int64_t *ret_sum, struct kvs_result **ret_result);
/* Compare and set: writes only if the item still has this version (NULL: only if it does not
 * exist). Otherwise returns KVS_EPRECONDITION. */
int kvs_item_swap(struct kvs_client *c, const char *table, struct kvs_slice key,
                  const char *version, struct kvs_slice value, struct kvs_result **ret_result);

enum kvs_op_kind {
    KVS_OP_GET = 1,
    KVS_OP_PUT = 2,
    KVS_OP_DELETE = 3,
    KVS_OP_TOUCH = 4,
    KVS_OP_ADD = 5, /* the result's value is the sum; ttl_ms is only for new items */
    /* These change a part of a JSON value, completely or not at all. `value` is the patch. The item
     * keeps its deadline unless the operation has one. */
    KVS_OP_MERGE = 6, /* JSON Merge Patch (RFC 7396): {"status":"closed","draft":null} */
    KVS_OP_PATCH = 7, /* JSON Patch (RFC 6902): [{"op":"remove","path":"/draft"}] */
    /* Changes nothing, but fails a transaction unless its condition holds: if_version, a filter,
     * KVS_OP_IF_ABSENT or KVS_OP_IF_PRESENT. */
    KVS_OP_CHECK = 8,
};

enum kvs_read {
    KVS_READ_COMMITTED = 0, /* linearizable */
    /* The latest version on the leader, even if other replicas do not have it yet. */
    KVS_READ_UNCOMMITTED = 1,
    /* From any replica, so possibly slightly out of date; works without a leader. */
    KVS_READ_ANY = 2,
};

enum kvs_acks {
    KVS_ACKS_TABLE = 0,  /* as configured for the table */
    KVS_ACKS_NONE = 1,   /* respond immediately, so a crash can lose the write */
    KVS_ACKS_LEADER = 2, /* respond when it is durable on the leader */
    KVS_ACKS_ALL = 3,    /* respond when it is durable on every in-sync replica */
};

#define KVS_TTL_NONE UINT64_MAX

#define KVS_OP_IF_ABSENT  1u /* put, check: only if the item does not exist */
#define KVS_OP_AS_PUT     2u /* kvs_item_update: keep nothing of the item */
#define KVS_OP_BY_ZERO    4u /* add: if `by` is 0, add 0 */
#define KVS_OP_IF_PRESENT 8u /* check: only if the item exists */
/* Merge, patch: a missing item counts as {}, and is created. Put: the filter tests it as {}. */
#define KVS_OP_UPSERT 16u

/* What an operation or a query does with JSON values. NULL stands for none. */
struct kvs_clauses {
    /* A filter, such as @.status == "open"; kvs_where inserts values safely. A query returns only
     * the items that match. An operation on another item gets KVS_EPRECONDITION. A get can have a
     * filter only in a batch. */
    const char *where;
    /* For queries, gets and patches: the members to return, such as "$.title,$.author.name". */
    const char *select;
    __extension__ union {
        /* For queries of an index: values for the member after those of eq, "a", "b", .., NULL. An
         * item may have any of them. The range or prefix applies to the member after that. */
        const char *const *any_of;
        uint64_t reserved[4]; /* must otherwise be 0 */
    };
};

#ifndef __cplusplus
#define KVS_CLAUSES(...) (&(const struct kvs_clauses){__VA_ARGS__})
#endif

/* An operation on an item. Members that are 0 or NULL have their default. */
struct kvs_op {
    uint32_t kind;        /* enum kvs_op_kind */
    uint32_t flags;       /* KVS_OP_* */
    struct kvs_slice key; /* 1 .. KVS_KEY_SIZE_MAX bytes */
    /* Items with the same partition key are in the same partition. Default: the key. */
    struct kvs_slice partition_key;
    struct kvs_slice value;
    const char *content_type; /* "application/json"; default application/octet-stream */
    uint64_t ttl_ms;          /* 0: the default of the table; or KVS_TTL_NONE */
    const char *if_version;   /* write only if the item has this version */
    /* Put: values for indexes that have no `path` into a JSON value: "name", "value", .., NULL. */
    const char *const *index;
    uint32_t acks; /* enum kvs_acks; a batch uses the acks of its first operation */
    uint32_t read; /* enum kvs_read; ignored in batches, which always read what is committed */
    /* To repeat a write whose outcome is unknown; default: a new key. */
    const char *idempotency_key;
    uint64_t timeout_ms;    /* default: the client's */
    int64_t by;             /* add: the amount; 0 means 1, unless KVS_OP_BY_ZERO is set */
    uint64_t expires_at_ms; /* except for get and delete: Unix time, instead of ttl_ms */
    uint64_t wait_ms;       /* get: see kvs_item_run */
    __extension__ union {
        const struct kvs_clauses *clauses; /* KVS_CLAUSES(.where = "@.seats > 0"); or NULL */
        uint64_t reserved[1];              /* so that the size is the same on all machines */
    };
};

/* Runs an operation on one item. A get with wait_ms waits at most that long for the item to exist.
 * With if_version it waits until the item has another version or is deleted; with if_version "*",
 * until it is deleted. If nothing happens, the result is that of a get without wait_ms:
 * KVS_ENOTFOUND, or status 304 and no value. The call occupies a connection for the whole time. */

int kvs_item_run(struct kvs_client *c, const char *table, const struct kvs_op *op,
                 struct kvs_result **ret_result);
/* Returns 0, or KVS_ETOOMANY or KVS_ENOMEM without calling done. All other errors are passed to
 * done. */
int kvs_item_start(struct kvs_client *c, const char *table, const struct kvs_op *op,
                   kvs_done_fn done, void *arg) KVS_MUST_CHECK;

/* ---- many items ------------------------------------------------------------------------------ */

/* The batch is a transaction on one table: either all operations take effect or none. A get or
 * delete of a missing item has the result KVS_ENOTFOUND, but does not fail it. */
#define KVS_BATCH_ALL_OR_NONE 1u

/* Runs operations on one table. They are divided by server and sent in parallel. Operations on
 * the same partition take effect in order. Size and count are not limited, because a batch is split
 * into requests that the server accepts, unless KVS_BATCH_ALL_OR_NONE is set.
 *
 * result->results has one result per operation, in order. result->code is 0 if all succeeded,
 * otherwise the code of the first failure, or with KVS_BATCH_ALL_OR_NONE that of the cause.
 * ops[0].idempotency_key and .timeout_ms apply to the whole batch. */
int kvs_batch_run(struct kvs_client *c, const char *table, const struct kvs_op *ops, size_t count,
                  uint32_t flags, struct kvs_result **ret_result);
int kvs_batch_start(struct kvs_client *c, const char *table, const struct kvs_op *ops, size_t count,
                    uint32_t flags, kvs_done_fn done, void *arg) KVS_MUST_CHECK;

/* Selects and orders items. If all members are zero, it selects the whole table, ordered by key. */
struct kvs_query {
    struct kvs_slice prefix;        /* keys, or values of an index, with this prefix */
    struct kvs_slice start, end;    /* start <= key < end */
    struct kvs_slice partition_key; /* only the partition of this key */
    const char *index;         /* use this index instead of the key; with eq, prefix, from, to */
    struct kvs_slice eq;       /* items with this value; ptr is NULL for any value */
    struct kvs_slice from, to; /* from <= value < to */
    uint32_t descending;       /* 1: begin with the largest value or key */
    uint32_t without_values;   /* 1: return only keys and versions */
    uint32_t read;             /* enum kvs_read */
    uint32_t page_items;       /* 1 .. KVS_LIST_LIMIT_MAX; 0: the maximum */
    uint64_t page_bytes;       /* approximate; 0: 1 MiB */
    uint64_t timeout_ms; /* time to wait for the next page that has items; default: the client's */
    uint64_t exact;      /* 1: fail unless there is a partition_key */
    const struct kvs_clauses *clauses; /* or NULL */
    /* For a compound index, instead of eq: values for its first members, "a", "b", .., NULL. The
     * range or prefix applies to the member after those. */
    const char *const *eq_list;
    __extension__ union {
        /* 1: the member `json` of the items is not needed. Their values then travel as they are
         * stored, which is faster, above all for binary ones. */
        uint32_t without_json;
        uint64_t reserved[1]; /* so that the size is the same on all machines */
    };
};

/* Iterates over items. The iterator requests the next page while you process the current one. A
 * list is not a snapshot: items that exist the whole time are returned exactly once, but items that
 * are created or deleted meanwhile may be missing. A query returns an item once for each of its
 * values that matches. */
int kvs_iter_begin(struct kvs_client *c, const char *table, const struct kvs_query *query,
                   struct kvs_iter **ret_iter) KVS_MUST_CHECK;
/* Returns 0 with the next item, which is valid until the next call, or with NULL after the last
 * one. After an error, which kvs_iter_result describes, the next call continues at the same
 * item. */
int kvs_iter_next(struct kvs_iter *it, const struct kvs_item **ret_item) KVS_MUST_CHECK;
/* The result of the last request, owned by the iterator; NULL before the first one. */
const struct kvs_result *kvs_iter_result(const struct kvs_iter *it);
void kvs_iter_end(struct kvs_iter *it); /* must be called before the client is freed */

/* Requests one page without blocking. cursor is `next` of the previous page, or NULL. */
int kvs_page_start(struct kvs_client *c, const char *table, const struct kvs_query *query,
                   const char *cursor, kvs_done_fn done, void *arg) KVS_MUST_CHECK;

/* ---- changes --------------------------------------------------------------------------------- */

enum kvs_change {
    KVS_CHANGE_PUT = 1,
    KVS_CHANGE_TOUCH = 2, /* only expires_at_ms has changed */
    KVS_CHANGE_DELETE = 3,
    KVS_CHANGE_EXPIRE = 4,
    KVS_CHANGE_COPY = 5,   /* an item that existed when the watch began, with the cursor "start" */
    KVS_CHANGE_COPIED = 6, /* all existing items were returned; has no key */
    /* For kvs_live: */
    KVS_CHANGE_ENTER = 7,  /* the item has become a part of the result */
    KVS_CHANGE_CHANGE = 8, /* it has changed, and is still a part of it */
    KVS_CHANGE_LEAVE = 9,  /* it has left the result; has only id, key and partition_key */
    KVS_CHANGE_READY = 10, /* the result is complete with the changes so far; has no key */
};

/* Follows the changes of a table, even when servers are replaced. kvs_iter_next returns them as
 * items with `change` set. Each change is returned at least once, and those of the same key in
 * order. kvs_iter_next waits for the next change without a time limit, or returns NULL after
 * query->timeout_ms if that is set. After an error the next call continues at the same change.
 *
 * query   uses only prefix, partition_key, without_values, without_json, page_bytes and timeout_ms
 * cursor  from kvs_iter_cursor; "start": all items, then their changes; NULL: from now on. With
 *         NULL, kvs_watch blocks until a server has returned the current position, so no later
 *         write is missed. If no server does, the first kvs_iter_next returns the error.
 *
 * The problem "changes_gone" means that changes after the cursor are no longer kept. Begin again
 * with "start". At KVS_CHANGE_COPIED, forget all items that were not returned again, because they
 * were deleted. */
int kvs_watch(struct kvs_client *c, const char *table, const struct kvs_query *query,
              const char *cursor, struct kvs_iter **ret_iter) KVS_MUST_CHECK;
/* The cursor to continue from after a restart. Store it once the last returned change has been
 * handled. After the restart, the last few changes may be returned again. Valid until the next
 * call. NULL: not known yet. */
const char *kvs_iter_cursor(const struct kvs_iter *it);

/* Follows the result of a list or query. kvs_iter_next returns all its items as KVS_CHANGE_ENTER,
 * and then every difference. KVS_CHANGE_READY follows the first result, even an empty one, and each
 * group of differences: that is the time to show the result. The iterator waits and survives
 * failures like that of kvs_watch, and never gets "changes_gone".
 *
 * With query->page_items, which is at most 100, it follows only the first so many items; with
 * query->descending, the last ones. Returns KVS_EINVAL if the query has `read`, or `descending`
 * without page_items. */
int kvs_live(struct kvs_client *c, const char *table, const struct kvs_query *query,
             struct kvs_iter **ret_iter) KVS_MUST_CHECK;

/* ---- locks ----------------------------------------------------------------------------------- */

struct kvs_lease;

/* Takes a lock: an item that exists as long as the lock is held. The client renews it while the
 * program waits for a call or is in kvs_client_wait, so do either several times per ttl_ms. A lock
 * that is not renewed expires. A client with a lock waits in kvs_client_wait even without calls.
 *
 * Of `op` it uses key, partition_key, value and content_type (which can tell others who holds the
 * lock), ttl_ms (by default 15,000) and wait_ms: how long to wait while another client holds the
 * lock. Returns KVS_EPRECONDITION if the other client still holds it then, and the codes of
 * kvs_item_run; KVS_EBUSY with "lock_too_late" if servers are too slow for this ttl_ms. */
int kvs_lock(struct kvs_client *c, const char *table, const struct kvs_op *op,
             struct kvs_lease **ret_lease, struct kvs_result **ret_result);
/* How long the lock is still guaranteed to be held; 0: it is lost. Check this before each step that
 * needs the lock, and stop in time. */
uint64_t kvs_lease_left_ms(const struct kvs_lease *l);
/* A fencing token, as text of constant length. Each holder gets a greater token than all earlier
 * ones. A store that remembers the greatest token it has seen can therefore reject a holder that
 * was suspended and does not know that it has lost the lock. */
const char *kvs_lease_fence(const struct kvs_lease *l);
/* Releases the lock. Must be called before the client is freed. Returns KVS_EPRECONDITION if the
 * lock was already lost. */
int kvs_unlock(struct kvs_lease *take_lease);

/* ---- tables and the cluster ------------------------------------------------------------------ */

/* json is the body of POST or PATCH /v1/tables, such as {"name":"notes","partitions":4}.
 * result->body has the table. If the table already exists, kvs_table_create returns KVS_ECONFLICT
 * with "already_exists", even if the token could not have created it.
 *
 * The members "check", "keep_previous" and, in an index, "unique" give a table its rules. After a
 * change, the servers test the stored items while the table has "unchecked_from". If one fails,
 * they drop the new rule, and "refused_indexes" says why. */
int kvs_table_create(struct kvs_client *c, const char *json, struct kvs_result **ret_result);
int kvs_table_change(struct kvs_client *c, const char *table, const char *json,
                     struct kvs_result **ret_result);
int kvs_table_delete(struct kvs_client *c, const char *table, struct kvs_result **ret_result);

#define KVS_ASK_REPEATABLE 1u /* it is safe to retry, although it is not a GET */

/* Calls any method of the API; see /openapi.json. Requests for a table's items, indexes, batch and
 * backup go to storage servers, all others to metadata servers. GETs are retried until the
 * deadline, other requests only if they were certainly not applied. */
struct kvs_ask {
    const char *verb;         /* "GET", "POST", "PUT", "PATCH", "DELETE"; default: GET */
    const char *path;         /* "/v1/nodes?..", percent-encoded */
    struct kvs_slice body;    /* ptr is NULL if there is none */
    const char *content_type; /* default: application/json */
    /* "Accept: application/x-ndjson", .., NULL; or NULL if there are none. */
    const char *const *headers;
    const char *server; /* URL or id of a certain server; default: any server */
    uint32_t flags;     /* KVS_ASK_* */
    uint32_t reserved0;
    uint64_t timeout_ms;     /* default: the client's; a long poll needs more than its `wait` */
    uint64_t try_timeout_ms; /* default: timeout_ms */
    uint64_t reserved[4];    /* must be 0 */
};

int kvs_ask_run(struct kvs_client *c, const struct kvs_ask *ask, struct kvs_result **ret_result);
int kvs_ask_start(struct kvs_client *c, const struct kvs_ask *ask, kvs_done_fn done,
                  void *arg) KVS_MUST_CHECK;

/* Where a key is, according to the client's map, which is fetched if necessary. */
struct kvs_location {
    uint32_t partition;
    uint32_t reserved;
    char leader[256]; /* URL, or "" if the partition has no leader at the moment */
};

/* Returns 0, KVS_ENOTFOUND if the map has no such table, or an error that occurred when the map was
 * fetched. */
int kvs_client_locate(struct kvs_client *c, const char *table, struct kvs_slice partition_key,
                      struct kvs_location *ret_location) KVS_MUST_CHECK;

/* ---- interrupts and updates ------------------------------------------------------------------ */

/* Makes the calls in progress end with KVS_ECANCELED and the problem "interrupted", including a
 * watch and the wait for a lock. If there are none, it applies to the next call, so it cannot be
 * missed. Locks are still renewed and released, and the client remains usable.
 *
 * Unlike all other functions, it may be called from a signal handler or another thread. */
void kvs_client_interrupt(struct kvs_client *c);

/* Gets the item, or NULL if it does not exist. Returns 1 with the new value, or 0 to write nothing.
 * The value must remain valid until the next call of this function, or the end of the update. */
typedef int (*kvs_update_fn)(void *arg, const struct kvs_item *item, struct kvs_slice *ret_value);

/* Changes an item that others may change at the same time; `change` is called again if they have.
 *
 * Of `op` it uses key, partition_key, acks and timeout_ms. The item keeps its content type, index
 * entries and deadline, unless `op` has them. A table with a ttl extends the deadline, as with
 * a put. With the flag KVS_OP_AS_PUT it keeps none of them. Returns 0, also if nothing was
 * written (the fate is then KVS_FATE_NONE), or KVS_EPRECONDITION if the item keeps changing, and
 * the codes of kvs_item_run; KVS_EINVAL if `op` has a condition. */
int kvs_item_update(struct kvs_client *c, const char *table, const struct kvs_op *op,
                    kvs_update_fn change, void *arg, struct kvs_result **ret_result);

/* ---- transactions ---------------------------------------------------------------------------- */

/* An operation of a transaction. */
struct kvs_step {
    const char *table;
    struct kvs_op op;
};

/* Runs up to 1,000 operations on any tables, in order, and completely or not at all. With only gets
 * and checks, it reads their items as of one moment, and needs only the role viewer.
 *
 * After a success, result->results has one result per operation. That of a get or delete is
 * KVS_ENOTFOUND if the item is missing, and that of a get may be another error if the item is too
 * large to be returned. If an operation fails, so does the call, with its code and with
 * result->operation. After an error with the fate KVS_FATE_APPLIED, only the results are missing.
 * steps[0].op.idempotency_key and .timeout_ms apply to the whole transaction. */
int kvs_commit_run(struct kvs_client *c, const struct kvs_step *steps, size_t count,
                   struct kvs_result **ret_result);
int kvs_commit_start(struct kvs_client *c, const struct kvs_step *steps, size_t count,
                     kvs_done_fn done, void *arg) KVS_MUST_CHECK;

struct kvs_tx;

/* Reads and writes with kvs_tx_*. Returns 0 to commit, or any other value to write nothing. */
typedef int (*kvs_transaction_fn)(void *arg, struct kvs_tx *tx);

/* Calls `function`, and commits its writes completely or not at all. If anything that it has read
 * has changed meanwhile, it is called again, so it must have no other effects. Within it, other
 * calls of this client on items fail with KVS_EINVAL, unless a callback makes them.
 *
 * timeout_ms  of each request, and for further runs after the first conflict; 0: the client's
 * Returns     0; the first error of a kvs_tx_* call; else what the function has returned, with the
 *             problem "aborted"; KVS_ECONFLICT with "conflict" if its items keep changing; or the
 *             codes of kvs_commit_run, where result->operation counts its calls that write or
 *             check. If the fate is KVS_FATE_UNKNOWN, read the data to learn the outcome. */
int kvs_transaction_run(struct kvs_client *c, kvs_transaction_fn function, void *arg,
                        uint64_t timeout_ms, struct kvs_result **ret_result);

/* Gets an item, or NULL if it does not exist. It is valid until the function returns. All gets of a
 * run show the same moment, and the function's own puts and deletes. An item that it has put has no
 * version yet, and one that it has patched or added to is refused with KVS_EINVAL.
 *
 * If this or another kvs_tx_* call fails, the function should return at once. All further ones
 * fail, too, and the run writes nothing. After a conflict, the function is called again. */
int kvs_tx_get(struct kvs_tx *tx, const char *table, struct kvs_slice key,
               const struct kvs_item **ret_item) KVS_MUST_CHECK;
/* Gets ret_items[count] in one request. The operations are gets with a key, and with a
 * partition_key if the item has one. */
int kvs_tx_get_many(struct kvs_tx *tx, const struct kvs_step *gets, size_t count,
                    const struct kvs_item **ret_items) KVS_MUST_CHECK;
/* Reads the items of a list or query, or with query->page_items the first so many. They are valid
 * until the function returns. They are of the same moment as the gets, and the function commits
 * only if the result is still the same. Returns KVS_EINVAL after the function's own write to that
 * table, and KVS_ETOOBIG beyond 1,000 items or 10,000 examined entries. query may be NULL. */
int kvs_tx_query(struct kvs_tx *tx, const char *table, const struct kvs_query *query,
                 const struct kvs_item **ret_items, size_t *ret_count) KVS_MUST_CHECK;
/* Counts them instead. The function commits only if their number is still the same. */
int kvs_tx_count(struct kvs_tx *tx, const char *table, const struct kvs_query *query,
                 uint64_t *ret_count) KVS_MUST_CHECK;
/* Describes them instead, like kvs_stats_run, but all at once. *ret_json has `count` and `groups`,
 * and is valid until the function returns. */
int kvs_tx_stats(struct kvs_tx *tx, const char *table, const struct kvs_query *query,
                 const char *of, const char *group_by, struct kvs_slice *ret_json) KVS_MUST_CHECK;
/* Add a put, or any operation but a get, to the commit. */
int kvs_tx_put(struct kvs_tx *tx, const char *table, struct kvs_slice key, struct kvs_slice value);
int kvs_tx_write(struct kvs_tx *tx, const char *table, const struct kvs_op *op);
/* Why a kvs_tx_* call of this run has failed, or NULL. It is valid until the function returns. */
const struct kvs_result *kvs_tx_error(const struct kvs_tx *tx);

/* ---- filters, counts and pages --------------------------------------------------------------- */

/* Writes a filter into buf[size], and returns buf. Like snprintf, but each argument becomes a JSON
 * literal. None can change the meaning of the filter, so they may come from a user:
 *
 *   .clauses = KVS_CLAUSES(.where = kvs_where(buf, sizeof buf, "@.status == %s", status))
 *
 * The conversions are %s and %.*s (NULL becomes null), %d and %u also with l and ll, %zu, %g and
 * %%. Do not put quotes around them. If the format is invalid or the filter does not fit, the
 * result is "", which every call refuses with KVS_EINVAL. size must not be 0. */
const char *kvs_where(char *buf, size_t size, const char *format, ...) KVS_PRINTF(3, 4);

#define KVS_WITHIN_SIZE (KVS_TABLE_NAME_SIZE_MAX + 3 * KVS_KEY_SIZE_MAX + 2) /* always enough */

/* Writes into buf[size] a text that stands for a table with one partition key, and returns buf:
 *
 *   const char *desk = kvs_within(buf, sizeof buf, "desk", kvs_slice_str("org7"));
 *   kvs_item_get(c, desk, kvs_slice_str("t1"), &r);
 *
 * All calls for items accept it as their table, including batches, transactions, locks and watches.
 * They refuse another partition key with KVS_EINVAL. If the key is empty or the text does not fit,
 * the result is "", which names no table. size must not be 0. */
const char *kvs_within(char *buf, size_t size, const char *table, struct kvs_slice partition_key);

/* Adds to the number at `path`, a JSON Pointer such as "/seats". A missing member counts as 0. `op`
 * is used as for KVS_OP_PATCH, without its kind and value. To get the sum, give it a `select`. */
int kvs_item_increment(struct kvs_client *c, const char *table, const struct kvs_op *op,
                       const char *path, int64_t by, struct kvs_result **ret_result);

/* Reads one page of query->page_items items (0: 100), with as many requests as that takes. Only the
 * last page has fewer. The result has `items`, `item_count` and `next`.
 *
 * cursor is `next` of the previous page; NULL or "" for the first one. The query must stay the
 * same, except for page_items and select. */
int kvs_page_run(struct kvs_client *c, const char *table, const struct kvs_query *query,
                 const char *cursor, struct kvs_result **ret_result);
/* Like kvs_page_run, but reads the page before the one that had this `previous`. Only the first
 * page of the range has fewer items. */
int kvs_page_before(struct kvs_client *c, const char *table, const struct kvs_query *query,
                    const char *previous, struct kvs_result **ret_result);
/* Reads the statistics of one part of a query. result->body is the JSON of the API, with `groups`.
 * Repeat the call with result->next as the cursor until that is NULL, and add the groups up.
 * `of` and group_by each have up to four paths, such as "$.total,$.tax", or are NULL. */
int kvs_stats_run(struct kvs_client *c, const char *table, const struct kvs_query *query,
                  const char *of, const char *group_by, const char *cursor,
                  struct kvs_result **ret_result);
/* Counts the items of a query; with a partition_key, only those with that key. The servers visit
 * each of them, so the time grows with the range. This is not a snapshot. */
int kvs_count_run(struct kvs_client *c, const char *table, const struct kvs_query *query,
                  uint64_t *ret_count, struct kvs_result **ret_result);

#define KVS_ADD_INDEX_NO_WAIT 1u
/* No two items of the table, or none with the same partition key, may have the same value. */
#define KVS_ADD_INDEX_UNIQUE                  2u
#define KVS_ADD_INDEX_UNIQUE_IN_PARTITION_KEY 4u

/* Adds a secondary index, and waits until it is built, however long that takes. If the table
 * already has the same one, that is no error, and needs no administrator's token. If a stored item
 * does not fit the index, it fails with the problem "index_refused", and leaves no index. With a
 * NULL definition, it only waits for an index that was added before.
 *
 * definition has the members to index, and after a colon their types, by default string:
 * "$.customer", "$.tags[*]", "$.status,$.total:string,number". */
int kvs_table_add_index(struct kvs_client *c, const char *table, const char *name,
                        const char *definition, uint32_t flags, struct kvs_result **ret_result);
/* Removes a secondary index. If there is none, that is no error. */
int kvs_table_drop_index(struct kvs_client *c, const char *table, const char *name,
                         struct kvs_result **ret_result);

#ifdef __cplusplus
}
#endif

#endif
