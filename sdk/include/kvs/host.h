/* SPDX-License-Identifier: MIT
 *
 * The host table: the functions that the host provides to plugins.
 *
 * Plugins get time, random numbers, files, threads and other plugins only through this table. A
 * fake host (kvs/mock.h) can therefore run a plugin, or a whole cluster, on one thread with a fake
 * clock, a disk in memory and a seed. Exceptions are listed in the README of the plugin concerned
 * (transport-rest owns sockets, consensus-raft runs its own loop).
 *
 * Every function takes `ctx` from the table as its first argument, which identifies the plugin's
 * instance (for log prefixes, metrics and memory accounts). The wrappers at the end of this file
 * pass it.
 *
 * Threads. The process has a main thread (life cycle, signals), `loop_count` event loops, each on
 * its own thread (but see KVS_CAP_ANY_THREAD), and an I/O pool. Objects belong to one loop; loops
 * exchange tasks instead of using locks.
 *
 * Out of memory. There are two kinds of allocations:
 *
 *   - Small ones, whose size is fixed or has a low limit, cannot fail: kvs_xcalloc, the functions
 *     kvs_arena_x*, timers, and everything that jansson allocates. If there is no memory for them,
 *     the host aborts the process. Do not check their results.
 *   - Those whose size a client decides (bodies, items, pages) return NULL. In the arena of a
 *     request the failure also sticks: whatever response the handler then sets, the host replaces
 *     it with a 507. So a handler only has to stop, and need not pass on why. A struct kvs_buf
 *     remembers a failure, too, and kvs_respond_buf checks it. */
#ifndef KVS_HOST_H
#define KVS_HOST_H

#include "kvs/base.h"
#include "kvs/error.h"

#ifdef __cplusplus
extern "C" {
#endif

struct kvs_audit_event;
struct kvs_buf;
struct kvs_request;
struct kvs_call;
struct kvs_method;
struct kvs_timer;
struct kvs_watch;
struct kvs_queue;
struct kvs_commands;
struct kvs_items;
struct kvs_metric_ref;
struct kvs_file;
struct kvs_keys;
struct kvs_wait;

/* ---- tasks ----------------------------------------------------------------------------------- */

/* A message to an event loop. Make it a member of the object to work on, set run, and post it.
 * Nothing is allocated or copied. After posting, the sender must not use the object until run is
 * called, and must not post the task again before that. */
struct kvs_task {
    struct kvs_task *next; /* used by the host while posted */
    void (*run)(struct kvs_task *task);
};

/* Blocking work for a queue. `run` is called on a pool thread, and then `done` on the loop or
 * thread that `reply_loop` names. done may be NULL; then the object can be used again when run has
 * returned. */
struct kvs_work {
    struct kvs_task task; /* used by the host while submitted */
    uint32_t reply_loop;  /* where done is called; KVS_LOOP_NONE: on the pool thread itself */
    uint32_t reserved;
    void (*run)(struct kvs_work *work);
    void (*done)(struct kvs_work *work);
};

#define KVS_LOOP_NONE UINT32_MAX
#define KVS_PAGE_SIZE 4096u /* size of a memory page; see alloc */

/* For work that any loop can do. It is cheapest beside its data, unless that loop is too busy. */
enum kvs_loop_load {
    KVS_LOOP_TAKES_MORE = 0, /* it has time, or there is no processor for another loop */
    KVS_LOOP_HAS_ENOUGH = 1,
    KVS_LOOP_NEEDS_HELP = 2, /* it is saturated */
};

/* ---- log ------------------------------------------------------------------------------------- */

enum kvs_log_level {
    KVS_LOG_ERROR = 0, /* someone must act */
    KVS_LOG_WARN = 1,  /* the server handles the problem; say how: "retrying" */
    KVS_LOG_INFO = 2,  /* something has changed */
    KVS_LOG_DEBUG = 3, /* off by default; only this level may contain keys or values of users */
};

/* ---- metrics --------------------------------------------------------------------------------- */

enum kvs_metric_type {
    KVS_METRIC_COUNTER = 1, /* can only increase; its name ends in _total */
    KVS_METRIC_GAUGE = 2,   /* a current value */
    /* A distribution; pass nanoseconds if the unit is seconds, and bytes if it is bytes. */
    KVS_METRIC_HISTOGRAM = 3,
};

/* Describes a metric; must be static. /metrics shows it with HELP and TYPE. */
struct kvs_metric {
    const char *name; /* such as kvs_wal_fsync_seconds */
    uint32_t type;    /* enum kvs_metric_type */
    uint32_t reserved;
    const char *unit;  /* "seconds", "bytes", "" */
    const char *help;  /* one line */
    const char *prose; /* what a bad value means and what to do about it */
};

/* static const struct kvs_metric FILES = KVS_METRIC("kvs_hello_files", GAUGE, "", "Open files.",
 *                                                   "If it grows, some are never closed."); */
#define KVS_METRIC(name_, type_, unit_, help_, prose_)                                             \
    {                                                                                              \
        (name_), KVS_METRIC_##type_, 0, (unit_), (help_), (prose_)                                 \
    }

#define KVS_BUCKET_MAX 24u

/* The durations of a method's requests since the start. */
struct kvs_method_stats {
    uint64_t count;
    uint32_t bucket_count, reserved;
    uint64_t limit_ns[KVS_BUCKET_MAX]; /* in ascending order */
    /* Number of requests that took longer than the previous limit, but not longer than this one. */
    uint64_t within[KVS_BUCKET_MAX];
};

/* ---- memory ---------------------------------------------------------------------------------- */

/* A memory account with a name. Its size is the metric kvs_memory_bytes{tag=name}. Must be static;
 * use one for each purpose. */
struct kvs_mem_tag {
    const char *name; /* "storage.items" */
};

/* ---- disk ------------------------------------------------------------------------------------ */

#define KVS_FS_READ      1u
#define KVS_FS_WRITE     2u
#define KVS_FS_CREATE    4u /* create it if it does not exist */
#define KVS_FS_EXCLUSIVE 8u /* with CREATE: fail with KVS_EEXIST if it exists */
/* Opening waits until no other process has the file or directory open with this flag. `kvsd user`
 * and `kvsd token` lock a directory in this way while they change a file in it. */
#define KVS_FS_LOCK 16u
/* Drop what the operating system has cached of the file, so that reads reach the disk. */
#define KVS_FS_UNCACHED 32u

/* Files below the node's data directory. Paths are relative to it, use '/' and must not contain
 * "..". For files named in options, absolute paths can also be listed and opened for reading. These
 * functions block: call them on a pool thread, or during start and stop, but never on a loop. All
 * return 0 or a code (KVS_ENOTFOUND, KVS_EEXIST, KVS_ENOSPC, KVS_EACCES, KVS_EIO, KVS_ENOMEM) with
 * details in err. A crash loses everything that was not synced: contents of files with sync, and
 * names of files with sync_dir. */
struct kvs_fs {
    uint32_t size;
    uint32_t reserved;
    void *ctx;
    int (*open)(void *ctx, const char *path, uint32_t flags, struct kvs_file **ret_file,
                struct kvs_error *err);
    void (*close)(void *ctx, struct kvs_file *file);
    /* Reads up to len bytes. *ret_len is smaller than that only at the end of the file. */
    int (*read)(void *ctx, struct kvs_file *file, uint64_t offset, void *buf, size_t len,
                size_t *ret_len, struct kvs_error *err);
    /* Writes all slices one after the other. After a failure, any part of them may be on disk. */
    int (*write)(void *ctx, struct kvs_file *file, uint64_t offset, const struct kvs_slice *slices,
                 uint32_t count, struct kvs_error *err);
    /* Makes everything that was written durable (fdatasync). After a failure, do not write to the
     * file again. */
    int (*sync)(void *ctx, struct kvs_file *file, struct kvs_error *err);
    int (*file_size)(void *ctx, struct kvs_file *file, uint64_t *ret_size, struct kvs_error *err);
    /* Reserves disk space for the first `size` bytes, so that later writes there cannot fail for
     * lack of space. Extends the file with zeros. */
    int (*allocate)(void *ctx, struct kvs_file *file, uint64_t size, struct kvs_error *err);
    int (*truncate)(void *ctx, struct kvs_file *file, uint64_t size, struct kvs_error *err);
    int (*rename)(void *ctx, const char *from, const char *to, struct kvs_error *err);
    int (*remove)(void *ctx, const char *path, struct kvs_error *err);
    /* Returns 0 if it already exists. */
    int (*mkdir)(void *ctx, const char *path, struct kvs_error *err);
    int (*sync_dir)(void *ctx, const char *path, struct kvs_error *err);
    /* Calls fn for each name in the directory except "." and "..", in bytewise order. */
    int (*list)(void *ctx, const char *path, int (*fn)(void *arg, const char *name), void *arg,
                struct kvs_error *err);
};

/* ---- the table ------------------------------------------------------------------------------- */

#define KVS_CLUSTER_KEY_SIZE 32u

#define KVS_WATCH_READ  1u
#define KVS_WATCH_WRITE 2u
/* With one of those: it is a listener, or a connection before the end of its handshake. All such
 * watches share a part of each round, so the callback may come later, and find nothing. */
#define KVS_WATCH_NEWCOMER 4u

/* Something that the status of the cluster should say about this server. */
struct kvs_finding {
    const char *name, *advice; /* constants; the status has the name as `code` */
    const char *text;          /* follows the id of the server; it is copied. "": none any more */
    uint64_t from_ms;          /* the Unix time from which that text holds, also ""; or 0 */
    uint32_t is_fault;         /* it degrades the cluster; otherwise it is a suggestion */
    uint32_t reserved;
};

#define KVS_FACT_SIZE 1024u
/* The facts that the host itself heeds. */
#define KVS_FACT_PEERS "peers" /* the cluster has other servers: the address or id of one */
#define KVS_FACT_NEEDS "needs" /* what the plugin's data needs: "index.hash compression.lz4" */

struct kvs_host {
    uint32_t size;
    uint16_t abi_major, abi_minor;
    void *ctx;

    /* Facts about the server. */
    const char *node_id; /* the setting node.id */
    const char *rack;    /* the setting node.zone or node.rack, or "" */
    /* Absolute path, for libraries that need one; use fs for everything else. */
    const char *data_dir;
    const char *version; /* version of the host */
    uint32_t loop_count; /* 1.. */
    uint32_t reserved;
    const uint32_t *log_level; /* current log level of this instance; may change at any time */
    const struct kvs_fs *fs;

    /* Logs an event: its name, such as "segment_rolled", and then key=value pairs. Values with
     * spaces need quotes: 'two words'. Thread-safe. Formatting a line takes time, so check
     * *log_level first, as KVS_LOG does. */
    void (*log)(void *ctx, uint32_t level, const char *event, const char *fmt, ...)
        KVS_PRINTF(4, 5);

    /* Allocate memory and count it for the account `tag`. free() gets the size from the caller, so
     * blocks need no headers. Returns NULL if out of memory, or if a test wants the allocation to
     * fail. A size of 0 is not allowed. Blocks of KVS_PAGE_SIZE bytes are aligned to that size.
     * Thread-safe. */
    void *(*alloc)(void *ctx, const struct kvs_mem_tag *tag, size_t size);
    void *(*realloc)(void *ctx, const struct kvs_mem_tag *tag, void *ptr, size_t old_size,
                     size_t new_size);
    void (*free)(void *ctx, const struct kvs_mem_tag *tag, void *ptr, size_t size);

    /* This machine's time in Unix ms (but see kvs_now_ms), a monotonic clock in ns, and
     * unpredictable random bytes. Thread-safe. */
    uint64_t (*now_ms)(void *ctx);
    uint64_t (*mono_ns)(void *ctx);
    void (*random)(void *ctx, void *buf, size_t len);

    /* The index of the loop that the calling thread runs, or KVS_LOOP_NONE. */
    uint32_t (*loop_current)(void *ctx);
    /* Runs the task on the given loop soon; if a loop posts it, perhaps only when its own round
     * ends. Tasks from the same thread run in order. Thread-safe. */
    void (*post)(void *ctx, uint32_t loop, struct kvs_task *task);
    /* Runs the task on the calling thread's loop at the end of the current round, before it waits
     * for events again. This is useful to combine everything that happened in a round into one
     * write. Only on loops. */
    void (*defer)(void *ctx, struct kvs_task *task);
    /* Runs fn(arg) on the given loop, and waits until it has returned. Only on the main thread. */
    void (*run_on)(void *ctx, uint32_t loop, void (*fn)(void *arg), void *arg);

    /* timer_start starts a timer on the current loop; it cannot fail. If period_ms is 0, the timer
     * fires once, and the host then frees it. timer_stop stops and frees a timer, and must be
     * called on the same loop. Only on loops. */
    struct kvs_timer *(*timer_start)(void *ctx, uint64_t delay_ms, uint64_t period_ms,
                                     void (*fn)(void *arg), void *arg);
    void (*timer_stop)(void *ctx, struct kvs_timer *timer);

    /* Calls fn on the current loop whenever the descriptor is ready (level-triggered). fn is not
     * called after watch_stop, which it may call itself. Call watch_stop before the descriptor is
     * closed. watch_modify sets the events to wait for; 0 means pause. All of these run on the same
     * loop. */
    int (*watch_start)(void *ctx, int fd, uint32_t events, void (*fn)(void *arg, uint32_t events),
                       void *arg, struct kvs_watch **ret_watch, struct kvs_error *err);
    void (*watch_modify)(void *ctx, struct kvs_watch *watch, uint32_t events);
    void (*watch_stop)(void *ctx, struct kvs_watch *watch);

    /* A queue runs its work in order, one at a time, on a thread of its own. Set `dedicated` for
     * short work that clients wait for, such as writing the journal: the system then prefers this
     * thread when it wakes up. queue_free waits until the submitted work is done. queue_submit may
     * be called on any thread. */
    int (*queue_new)(void *ctx, const char *name, uint32_t dedicated, struct kvs_queue **ret_queue,
                     struct kvs_error *err);
    void (*queue_submit)(void *ctx, struct kvs_queue *queue, struct kvs_work *work);
    void (*queue_free)(void *ctx, struct kvs_queue *queue);

    /* Find other plugins. `find` returns the one with this kind and name (NULL: the only one of its
     * kind); `each` returns the i-th of a kind, in the order of loading. ret_ops and ret_self may
     * be NULL. Returns KVS_ENOTFOUND if there is none. May be called from init on. */
    int (*find)(void *ctx, uint32_t kind, const char *name, const void **ret_ops, void **ret_self,
                struct kvs_error *err);
    int (*each)(void *ctx, uint32_t kind, uint32_t i, const char **ret_name, const void **ret_ops,
                void **ret_self);

    /* Returns the series of a metric with these labels: `table="t",partition="3"`, or "" for none.
     * The same def and labels return the same series. Thread-safe. metric_add is for counters and
     * gauges; only gauges accept a negative delta. */
    struct kvs_metric_ref *(*metric)(void *ctx, const struct kvs_metric *def, const char *labels);
    void (*metric_add)(void *ctx, struct kvs_metric_ref *ref, int64_t delta);
    void (*metric_set)(void *ctx, struct kvs_metric_ref *ref, int64_t value);
    void (*metric_observe)(void *ctx, struct kvs_metric_ref *ref, uint64_t value);
    /* Removes a series, for example when its table was dropped. */
    void (*metric_free)(void *ctx, struct kvs_metric_ref *ref);

    /* Returns the statistics of a method, such as "items.get", or KVS_ENOTFOUND. Thread-safe. */
    int (*method_stats)(void *ctx, const char *method, struct kvs_method_stats *ret);

    /* Sets a condition of /readyz. If ok is 0, `reason` tells the operator why. Thread-safe. */
    void (*ready_set)(void *ctx, const char *condition, uint32_t ok, const char *reason);

    /* Process requests; see method.h. route finds the method for verb and target, and decodes and
     * checks the parameters. dispatch calls the handler. complete answers the request; it must be
     * called once, on any thread. call calls another service, in this process or on a peer. */
    int (*route)(void *ctx, struct kvs_request *req);
    void (*dispatch)(void *ctx, struct kvs_request *req);
    void (*complete)(void *ctx, struct kvs_request *req);
    int (*call)(void *ctx, struct kvs_call *call, struct kvs_error *err);
    /* Lets a peer answer a request that this server cannot answer. The peer gets the method, the
     * arguments and the body, and its response completes the request. If it does not respond,
     * req->turned_back can try another server; otherwise the request is completed with 503 or 504.
     * A request that was forwarded before must not be forwarded again. Must be called on req->loop,
     * in the handler or later. */
    void (*forward)(void *ctx, struct kvs_request *req, const char *peer, uint64_t timeout_ms);

    /* Verifies that a request with access KVS_ACCESS_PEER comes from a server of the cluster.
     * Returns 0, or 1 and fills the response. route checks this, too; a transport that reads the
     * body before it calls route should call this first. */
    int (*admit)(void *ctx, struct kvs_request *req);

    /* Returns a key that only servers of this cluster know, for a plugin's own protocol between
     * them. It is derived from the cluster's secret (node.access.cluster_secret_file) and the
     * purpose. Use the key with index 0, but also accept the others, which exist while the secret
     * is being replaced. Returns KVS_ENOTFOUND if there are no more keys; for index 0 that means
     * that the cluster has no secret. Thread-safe. */
    int (*cluster_key)(void *ctx, const char *purpose, uint32_t index,
                       uint8_t ret_key[KVS_CLUSTER_KEY_SIZE]);

    /* Lets tests make a step of the plugin fail. Returns 0, or the code with which the step must
     * fail. */
    int (*fault)(void *ctx, const char *point);

    /* Reports a violated invariant with expression, location and stack, and aborts the process. */
    void (*panic)(void *ctx, const char *file, int line, const char *what) KVS_NORETURN;

    /* Ends this loop's pending calls to a peer that is known to be down, as if the connection had
     * been lost. `peer` is written as in kvs_call.peer. Only on loops. */
    void (*hang_up)(void *ctx, const char *peer);
    /* Whether the caller of a pending request has lost the right to its response, because its token
     * was deleted, was changed or has expired. A transport may then end the request with a 401
     * immediately. If it does not, the host replaces the later response with a 401, unless the
     * request is a write. Only on req->loop. */
    int (*revoked)(void *ctx, struct kvs_request *req);
    /* Sets the API tokens of the cluster, as lines of a tokens file. They are valid in addition to
     * those in node.access.tokens_file. A version that is not higher than the last one changes
     * nothing. If text.ptr is NULL, the tokens are not known yet, and requests with an unknown
     * token get a 503 instead of a 401. Returns 0, KVS_ESTATE (requests need no token here, because
     * there is no tokens file) or KVS_EFAILED (the previous tokens remain valid). Only on loop 0,
     * and in init. */
    int (*tokens_set)(void *ctx, uint64_t version, struct kvs_slice text);

    /* Ends a call of this loop whose cb has not been called yet, and cancels the request that it
     * has become. cb is still called once, within this function or later: with KVS_ECANCELED, or
     * with the result if the call could not be stopped. */
    void (*call_cancel)(void *ctx, struct kvs_call *call);
    /* Like alloc, but aborts the process instead of returning NULL. Tests never make it fail. */
    void *(*alloc_or_abort)(void *ctx, const struct kvs_mem_tag *tag, size_t size);
    /* Set in tests: arenas take each allocation from alloc separately, so that each can fail. */
    uint64_t split_arenas;

    /* Let a request wait, and end that; see kvs_suspend and kvs_wake in method.h. */
    void (*suspend)(void *ctx, struct kvs_request *req, struct kvs_wait *w, uint64_t limit_ms);
    void (*wake)(void *ctx, struct kvs_wait *w);
    /* Processor time that the calling thread has used. See kvs_processor_ns. */
    uint64_t (*processor_ns)(void *ctx);
    /* An enum kvs_loop_load, for the last fraction of a second. Thread-safe. */
    uint32_t (*loop_load)(void *ctx, uint32_t loop);

    /* Makes the host reload, as on SIGHUP, whenever this file or directory has changed. Call it in
     * init or reload, before reading the file. See kvs_reload_on_change. */
    void (*reload_on_change)(void *ctx, const char *path);
    /* The bytes that all threads have allocated with this tag. Thread-safe. */
    uint64_t (*memory_used)(void *ctx, const struct kvs_mem_tag *tag);
    uint64_t memory_max_bytes; /* the limit of the container at the start; 0: none */
    /* Counts the commands of a request with KVS_REQUEST_COMMANDS. method_stats has their durations
     * under "commands.read" and "commands.write". Only on loops. */
    void (*count_commands)(void *ctx, const struct kvs_commands *commands);

    /* What the cluster says about the time, for all plugins; see kvs_now_ms. */
    int64_t *clock_zero_ms;
    /* Like memory_max_bytes, but as it is now. It reads files, so call it only in init or reload.
     * The host reloads when it has changed. */
    uint64_t (*memory_max)(void *ctx);

    /* Like clock_zero_ms; see kvs_latest_ms. */
    int64_t *clock_latest_ms;
    /* Says how much memory the process should need (0: unknown). Near that, as near the limit of
     * its container, it keeps no freed pages. Thread-safe. */
    void (*memory_expect)(void *ctx, uint64_t bytes);
    /* The feature level of the release that has created the data directory; for releases before
     * 0.7.0, of the last one that has used it. So a stricter default can spare upgraded servers.
     * 0: unknown. */
    uint32_t first_level;
    uint32_t reserved2;
    /* The audit trail, for what the host does not see as a request; use them through kvs/access.h.
     * Thread-safe. */
    const uint32_t *audit_level;
    void (*audit)(void *ctx, const struct kvs_audit_event *event);
    int (*audit_is_full)(void *ctx, uint32_t level);
    /* The keys for encryption at rest; see kvs/encryption.h. NULL if the server has none. */
    const struct kvs_keys *keys;

    /* Appends a JSON object: this server's `plugins` and `keys`, and `findings` such as what would
     * keep it from restarting, each with code, text, advice and fault. Thread-safe. */
    void (*checkup)(void *ctx, struct kvs_buf *out);
    /* Adds a finding, in place of this plugin's last one with its name. Thread-safe. */
    void (*finding)(void *ctx, const struct kvs_finding *finding);

    /* Has the data directory keep a fact, by which later configurations are judged; see
     * kvs_review.recall. Each plugin has its own names. The value is one line of less than
     * KVS_FACT_SIZE bytes, and is not encrypted; "" deletes the fact. Thread-safe. */
    void (*remember)(void *ctx, const char *name, const char *value);
    /* Says why this server, though ready, cannot yet take the place of another; "": now it can.
     * Only probes with "KVS-Ready: refilled" fail for that. Thread-safe. */
    void (*refilling_set)(void *ctx, const char *reason);

    /* The number of the thread that runs this loop now; see KVS_CAP_ANY_THREAD. Thread-safe. */
    uint32_t (*loop_thread)(void *ctx, uint32_t loop);
    /* Calls fn with the patterns of each token and grant that is limited to some tables, in the
     * form of kvs_request.tables. Expired tokens count, too. Only on event loops. */
    void (*tables_each)(void *ctx, void (*fn)(void *arg, const char *tables), void *arg);
    /* The memory of requests in progress; see kvs/budget.h. */
    const struct kvs_budget *budget;
    /* Use it through kvs_count_items. method_stats has the durations of all methods with
     * KVS_METHOD_DATA under "data.read" and "data.write". */
    void (*count_items)(void *ctx, struct kvs_request *req, const struct kvs_items *items);
    /* Whether this server's tokens file has a token with this name, which hides one of the cluster.
     * Only on event loops. */
    int (*has_token)(void *ctx, struct kvs_slice name);
};

/* ---- wrappers -------------------------------------------------------------------------------- */

#define KVS_LOG(host, level, event, ...)                                                           \
    do {                                                                                           \
        if (__atomic_load_n((host)->log_level, __ATOMIC_RELAXED) + 1u > (uint32_t)(level)) {       \
            (host)->log((host)->ctx, (uint32_t)(level), (event), __VA_ARGS__);                     \
        }                                                                                          \
    } while (0)

static inline void kvs_reload_on_change(const struct kvs_host *host, const char *path)
{
    if (path[0] != '\0') {
        host->reload_on_change(host->ctx, path);
    }
}

static inline void kvs_remember(const struct kvs_host *host, const char *name, const char *value)
{
    host->remember(host->ctx, name, value);
}

/* Aborts the process if a condition is false, even in release builds, because that is a bug in kvs.
 * Never use it for input from disk, network or settings. */
#define KVS_ASSERT(host, cond)                                                                     \
    do {                                                                                           \
        if (KVS_UNLIKELY(!(cond))) {                                                               \
            (host)->panic((host)->ctx, __FILE__, __LINE__, #cond);                                 \
        }                                                                                          \
    } while (0)

/* Like KVS_ASSERT, but only in builds for tests, which define KVS_DASSERTS. Elsewhere the condition
 * is compiled and never evaluated. `rule` is a string literal that names what must hold. */
#ifdef KVS_DASSERTS
#define KVS_DASSERT(host, rule, cond)                                                              \
    do {                                                                                           \
        if (KVS_UNLIKELY(!(cond))) {                                                               \
            (host)->panic((host)->ctx, __FILE__, __LINE__, rule ": " #cond);                       \
        }                                                                                          \
    } while (0)
#else
#define KVS_DASSERT(host, rule, cond) ((void)sizeof((host) != NULL && (cond)))
#endif

static inline void *kvs_alloc(const struct kvs_host *host, const struct kvs_mem_tag *tag,
                              size_t size)
{
    return host->alloc(host->ctx, tag, size);
}

static inline void *kvs_calloc(const struct kvs_host *host, const struct kvs_mem_tag *tag,
                               size_t size)
{
    void *p = host->alloc(host->ctx, tag, size);

    if (p != NULL) {
        memset(p, 0, size);
    }
    return p;
}

/* Allocates zeroed memory of a small size, and cannot fail; see "Out of memory" above. */
static inline KVS_NEVER_NULL void *kvs_xcalloc(const struct kvs_host *host,
                                               const struct kvs_mem_tag *tag, size_t size)
{
    void *p = host->alloc(host->ctx, tag, size);

    return memset(KVS_LIKELY(p != NULL) ? p : host->alloc_or_abort(host->ctx, tag, size), 0, size);
}

static inline void kvs_free(const struct kvs_host *host, const struct kvs_mem_tag *tag, void *ptr,
                            size_t size)
{
    if (ptr != NULL) {
        host->free(host->ctx, tag, ptr, size);
    }
}

static inline uint64_t kvs_mono_ns(const struct kvs_host *host)
{
    return host->mono_ns(host->ctx);
}

/* The clock of one machine can be wrong, or jump. So a cluster of three or more servers agrees on
 * the time, and its services keep the result as a *zero*: the Unix ms at which the monotonic clock
 * of this machine began. In its place, there may be one of these: */
#define KVS_CLOCK_OWN      0 /* no other clock counts */
#define KVS_CLOCK_UNJUDGED 1 /* a service has yet to ask the cluster */
/* By how much a clock may differ from the cluster's time, and still be used. */
#define KVS_CLOCK_TOLERANCE_MS 1000

static inline int64_t kvs_clock_get(const struct kvs_host *host)
{
    return __atomic_load_n(host->clock_zero_ms, __ATOMIC_RELAXED);
}

static inline void kvs_clock_set(const struct kvs_host *host, int64_t zero_ms)
{
    __atomic_store_n(host->clock_zero_ms, zero_ms, __ATOMIC_RELAXED);
}

/* Until most servers of a cluster have agreed, its time is that of the earliest clock.
 * This is then the zero of the latest one, and otherwise 0. */
static inline int64_t kvs_clock_latest(const struct kvs_host *host)
{
    return __atomic_load_n(host->clock_latest_ms, __ATOMIC_ACQUIRE);
}

static inline int kvs_clock_is_agreed(int64_t zero_ms)
{
    return zero_ms != KVS_CLOCK_OWN && zero_ms != KVS_CLOCK_UNJUDGED;
}

/* Until this is true, nothing may be deleted for its age. */
static inline int kvs_clock_is_judged(const struct kvs_host *host)
{
    return kvs_clock_get(host) != KVS_CLOCK_UNJUDGED;
}

/* The zero by this machine's clock. */
static inline int64_t kvs_clock_own(const struct kvs_host *host)
{
    return (int64_t)host->now_ms(host->ctx) - (int64_t)(kvs_mono_ns(host) / 1000000u);
}

/* The time in Unix ms: this machine's, unless its cluster has agreed on another. */
static inline uint64_t kvs_now_ms(const struct kvs_host *host)
{
    uint64_t own_ms = host->now_ms(host->ctx), agreed_ms;
    int64_t zero_ms = kvs_clock_get(host);

    if (!kvs_clock_is_agreed(zero_ms)) {
        return own_ms;
    }
    agreed_ms = (uint64_t)zero_ms + kvs_mono_ns(host) / 1000000u;
    return own_ms + KVS_CLOCK_TOLERANCE_MS < agreed_ms ||
                   agreed_ms + KVS_CLOCK_TOLERANCE_MS < own_ms
               ? agreed_ms
               : own_ms;
}

/* The time from which deadlines are counted: kvs_now_ms or, while it is unknown which
 * clock is right, the latest one. So nothing expires early when the time is corrected. */
static inline uint64_t kvs_latest_ms(const struct kvs_host *host)
{
    int64_t zero_ms = kvs_clock_latest(host);
    uint64_t now_ms = kvs_now_ms(host);
    uint64_t latest_ms = zero_ms == 0 ? 0 : (uint64_t)zero_ms + kvs_mono_ns(host) / 1000000u;

    return latest_ms > now_ms ? latest_ms : now_ms;
}

static inline uint64_t kvs_processor_ns(const struct kvs_host *host)
{
    return host->processor_ns(host->ctx);
}

static inline int kvs_tokens_set(const struct kvs_host *host, uint64_t version,
                                 struct kvs_slice text)
{
    return host->tokens_set(host->ctx, version, text);
}

/* Stops a timer, if there is one, and sets it to NULL. */
static inline void kvs_timer_end(const struct kvs_host *host, struct kvs_timer **timer)
{
    if (*timer != NULL) {
        host->timer_stop(host->ctx, *timer);
        *timer = NULL;
    }
}

static inline void kvs_post(const struct kvs_host *host, uint32_t loop, struct kvs_task *task)
{
    host->post(host->ctx, loop, task);
}

/* ---- arenas (support library) ---------------------------------------------------------------- */

/* Memory, such as that of a request, that is allocated piece by piece and freed as a whole. It is
 * not thread-safe, but may move between threads together with its owner. */
struct kvs_arena {
    const struct kvs_host *host;
    char *pos, *end;
    void *chunks; /* list of further chunks */
};

/* Initializes an arena. The caller provides the first chunk, which may be NULL with size 0. */
void kvs_arena_init(struct kvs_arena *arena, const struct kvs_host *host, void *first, size_t size);
void kvs_arena_fini(struct kvs_arena *arena);

/* For sizes that a client decides: n bytes, aligned to 16; the same, zeroed; a copy of a text with
 * a NUL; a formatted text. If out of memory, they return NULL, and the arena has failed. */
void *kvs_arena_alloc(struct kvs_arena *arena, size_t n);
void *kvs_arena_calloc(struct kvs_arena *arena, size_t n);
char *kvs_arena_strdup(struct kvs_arena *arena, struct kvs_slice s);
char *kvs_arena_printf(struct kvs_arena *arena, const char *fmt, ...) KVS_PRINTF(2, 3);
/* For small sizes; they cannot fail. kvs_arena_xcalloc returns zeroed memory. */
KVS_NEVER_NULL void *kvs_arena_xcalloc(struct kvs_arena *arena, size_t n);
KVS_NEVER_NULL char *kvs_arena_xstrdup(struct kvs_arena *arena, struct kvs_slice s);
KVS_NEVER_NULL char *kvs_arena_xprintf(struct kvs_arena *arena, const char *fmt, ...)
    KVS_PRINTF(2, 3);
/* Moves the contents of a buffer into the arena, with a NUL, and frees the buffer. If the buffer
 * has failed, so has the arena, and ptr is NULL. */
struct kvs_slice kvs_arena_keep(struct kvs_arena *arena, struct kvs_buf *take_b);

/* Whether an allocation has failed since kvs_arena_init. Ask before a step that cannot be undone:
 * its input may be incomplete. */
int kvs_arena_failed(const struct kvs_arena *arena);
/* Records that memory which the arena's owner needed could not be allocated elsewhere. */
void kvs_arena_fail(struct kvs_arena *arena);

#ifdef __cplusplus
}
#endif

#endif
