/* SPDX-License-Identifier: MIT
 *
 * A fake host for unit tests of plugins (libkvs-mock.a): it has one thread, a fake clock, random
 * numbers from a seed, a disk in memory, and can inject faults. The same seed and the same calls
 * give the same run, byte for byte.
 *
 *   struct kvs_mock *m = kvs_mock_new(&(struct kvs_mock_conf){.seed = 1, .loop_count = 2});
 *   const struct kvs_host *host = kvs_mock_host(m);
 *   ... plugin->init(host, conf, &self, &err) ...
 *   kvs_mock_run(m, 1000);          runs tasks, timers and queues for 1,000 ms of fake time
 *   kvs_mock_crash(m, 7);           power failure: unsynced bytes survive, vanish or are garbled,
 *                                   depending on the seed
 *   kvs_mock_free(m);               aborts the test if tagged memory, a timer, a queue or an open
 *                                   file is left
 *
 * If a plugin does something that would cause a race, a deadlock or a crash in kvsd, the test
 * aborts with a message. Examples are stopping a timer on another loop, run_on from a loop,
 * completing a request twice, and freeing memory with a different size than it was allocated with.
 * The README.md of sdk/mock, installed as share/kvs/mock/README.md, lists the differences from
 * kvsd.
 *
 * Queues (host->queue_submit) run their work as events on the same thread, in order per queue.
 * Posted tasks of a loop run in order; deferred tasks run at the end of the loop's round.
 * loop_current is the loop whose event is running; between events it is what kvs_mock_enter set
 * (KVS_LOOP_NONE at first). A request that is completed in an event is delivered when that has
 * returned, as in kvsd; between events, it is delivered at once. */
#ifndef KVS_MOCK_H
#define KVS_MOCK_H

#include "kvs/budget.h"
#include "kvs/host.h"
#include "kvs/method.h"
#include "kvs/plugin.h"

#ifdef __cplusplus
#pragma GCC diagnostic push
#pragma GCC diagnostic ignored "-Wshadow" /* some functions have the names of structures */
extern "C" {
#endif

struct kvs_mock;

struct kvs_mock_conf {
    uint64_t seed;
    uint32_t loop_count; /* 0 means 1 */
    uint32_t log_level;  /* enum kvs_log_level; printed to stderr if KVS_MOCK_LOG is set */
    uint64_t start_ms;   /* initial time of the clock; 0 means 1700000000000 */
    const char *node_id; /* NULL means "mock-1" */
};

struct kvs_mock *kvs_mock_new(const struct kvs_mock_conf *conf);
void kvs_mock_free(struct kvs_mock *m);
/* Prints everything that plugins have not freed, and returns the number of leaks. kvs_mock_free
 * aborts the test if there are any. */
uint32_t kvs_mock_leaks(const struct kvs_mock *m);
const struct kvs_host *kvs_mock_host(struct kvs_mock *m);

/* Pretends that the following calls come from the thread of this loop (KVS_LOOP_NONE: from a thread
 * without a loop). */
void kvs_mock_enter(struct kvs_mock *m, uint32_t loop);
/* Runs everything that is due within the next `ms` of fake time, or only what is due now if ms is
 * 0. Returns the number of events. */
uint64_t kvs_mock_run(struct kvs_mock *m, uint64_t ms);
/* Runs until *flag is nonzero. Aborts the test if nothing is left to run before that. */
void kvs_mock_run_until(struct kvs_mock *m, const int *flag);
/* Changes the wall clock, but not the monotonic clock. */
void kvs_mock_wall_jump(struct kvs_mock *m, int64_t ms);

/* For a copy of the mock's host with other functions for memory: makes the memory of requests come
 * from those, too. `budget` must live as long as the copy. */
void kvs_mock_budget_init(struct kvs_budget *budget, struct kvs_host *host);
/* Sets host->keys, which is NULL at first; see kvs/encryption.h. */
void kvs_mock_keys(struct kvs_mock *m, const struct kvs_keys *keys);

/* Adds another plugin, which host->find and host->each then return. Replaces one of the same kind
 * and name. */
void kvs_mock_add(struct kvs_mock *m, uint32_t kind, const char *name, const void *ops, void *self);
/* Sets a function that answers calls to `method` within this process. The function sets
 * call->status and call->reply (static bytes). If it leaves the status 0, the test answers later by
 * calling call->cb(call, 0) on the caller's loop. Calls to peers go to the call() of transports
 * that were added. */
void kvs_mock_on_call(struct kvs_mock *m, const char *method,
                      void (*fn)(void *arg, struct kvs_call *call), void *arg);

/* Sends a request to a method of a service on loop 0, as a transport would, and runs the mock until
 * it is complete. Parameters are pairs of name and value, ending with NULL. They and the body are
 * validated as in kvsd; if they are invalid, the response says so, and the handler is not called.
 * The result is a copy, valid until the next request; the memory of the request and its body were
 * already freed. */
struct kvs_mock_answer {
    uint32_t status;
    const char *content_type;
    struct kvs_slice body;
    const struct kvs_header *headers; /* [header_count] */
    uint32_t header_count;
};
const struct kvs_mock_answer *kvs_mock_request(struct kvs_mock *m, const struct kvs_method *method,
                                               void *service, const char *const *params,
                                               struct kvs_slice body, const char *content_type);

/* ---- several hosts in one process ------------------------------------------------------------
 *
 * Each host is a separate mock. The test runs their events and advances their clocks. Calls to
 * peers and forwarded requests go to the transports that were added.
 *
 *   while (some kvs_mock_step(m[i])) {}        runs what is ready, in any order
 *   t = the least kvs_mock_due(m[i]);          nothing is ready: advance the time
 *   kvs_mock_advance(m[i], t) for every i;     runs nothing */

/* A request whose response comes later. */
struct kvs_mock_ask {
    const char *method; /* "items.put", of a service that was passed to kvs_mock_add */
    const char *const *params;
    struct kvs_slice body;
    const char *content_type;
    uint32_t loop;      /* the loop on which it arrives */
    uint32_t forwarded; /* another server has forwarded it, so it must not be forwarded again */
    void (*cb)(void *arg, const struct kvs_mock_answer *answer);
    void *arg;
};
/* Sends a request. cb gets the response on `loop`, valid only in cb; it is not called if the host
 * crashes first. Parameters and body are copied. Call it between events. Returns KVS_ENOTFOUND if
 * no service here has the method. */
int kvs_mock_ask(struct kvs_mock *m, const struct kvs_mock_ask *ask);
/* The same with these members of kvs_request, the second for a forwarded request. Either may be
 * NULL. They are not copied. */
int kvs_mock_ask_numbered(struct kvs_mock *m, const struct kvs_mock_ask *ask,
                          struct kvs_sequence *sequence, const struct kvs_call_arg *forward_arg);
/* Cancels the requests with this `arg` that have no response yet, as if their client had left. Call
 * it between events. */
void kvs_mock_cancel(struct kvs_mock *m, const void *arg);
/* Drains a service as kvsd does: resumes its suspended requests, and calls `drain`, which may be
 * NULL. When that has finished, resumes those with KVS_WAIT_THROUGH_DRAIN, and calls done(arg),
 * unless it is NULL. That happens in an event, so run the mock afterwards. Call it between
 * events. */
void kvs_mock_drain(struct kvs_mock *m, void *service,
                    void (*drain)(void *self, void (*done)(void *arg), void *arg),
                    void (*done)(void *arg), void *arg);
/* The number of requests that have no response yet. */
uint32_t kvs_mock_asked(const struct kvs_mock *m);

#define KVS_MOCK_CUT 2
/* Runs one event, including timers that are due. Returns 0 if nothing is ready. */
int kvs_mock_step(struct kvs_mock *m);
/* Simulates a power failure in the middle of work: the nth call of a file function from now on does
 * not return. kvs_mock_step then returns KVS_MOCK_CUT, and kvs_mock_crash must be called next. */
void kvs_mock_cut_io(struct kvs_mock *m, uint64_t nth);
/* When the next timer or work of a queue is due, in monotonic ns; UINT64_MAX: never. */
uint64_t kvs_mock_due(const struct kvs_mock *m);
void kvs_mock_advance(struct kvs_mock *m, uint64_t now_ns);
/* Makes each piece of work in a queue take a random time of up to max_ns. 0, the default, means no
 * time. */
void kvs_mock_work_time(struct kvs_mock *m, uint64_t max_ns);

/* Inject faults. nth is 1 for the next call; 0 turns the fault off. If `once` is 0, all calls from
 * then on fail. kvs_mock_fault_fired returns whether the fault has occurred. kvs_mock_fail_alloc
 * affects everything that may fail for lack of memory: alloc, realloc, queues and metrics. */
void kvs_mock_fail_alloc(struct kvs_mock *m, uint64_t nth, int once);
/* Sets host->split_arenas, so that kvs_mock_fail_alloc reaches every allocation in an arena. */
void kvs_mock_split_arenas(struct kvs_mock *m);
/* Affects all functions of host->fs. */
void kvs_mock_fail_io(struct kvs_mock *m, uint64_t nth, int once, int code);
void kvs_mock_fail_sync(struct kvs_mock *m, uint64_t nth, int once);
/* Limits the size of the disk. When it is full, writes fail with KVS_ENOSPC. 0: no limit. */
void kvs_mock_disk_limit(struct kvs_mock *m, uint64_t bytes);
/* Makes host->fault fail. */
void kvs_mock_fail_point(struct kvs_mock *m, const char *point, int code);
int kvs_mock_fault_fired(struct kvs_mock *m);

/* Crashes the host as in a power failure. Each sector of 512 bytes that was not synced is kept,
 * lost or garbled, depending on the seed. Renames and new names are undone unless sync_dir was
 * called after them; names in a lost directory are lost, too. Tasks, timers and queues are dropped,
 * memory with tags is forgotten, and faults are turned off; only the limit of the disk stays. Must
 * not be called within an event. */
void kvs_mock_crash(struct kvs_mock *m, uint64_t seed);
/* The contents of a file, for tests that damage it. The pointer refers to the disk in memory and is
 * valid until the next call of a file function. NULL if there is no such file. Damage survives a
 * crash. */
uint8_t *kvs_mock_file(struct kvs_mock *m, const char *path, size_t *ret_len);
/* From now on, reads fail with KVS_EIO if they touch the sector of 512 bytes with this offset of
 * the file, until it is written again. A file has at most one such sector. */
void kvs_mock_bad_sector(struct kvs_mock *m, const char *path, uint64_t offset);
/* The names of all files, sorted, ending with NULL. Valid until the next call of a file
 * function. */
const char *const *kvs_mock_files(struct kvs_mock *m);

/* Number of bytes that are allocated with a tag; UINT64_MAX if the tag was never used. */
uint64_t kvs_mock_memory(struct kvs_mock *m, const char *tag);
/* The value of a metric, summed over all labels; 0 if it was never used. */
int64_t kvs_mock_metric(struct kvs_mock *m, const char *name);
/* The last reason that was passed to ready_set for a condition. NULL if the condition is met, or
 * was never set. */
const char *kvs_mock_not_ready(struct kvs_mock *m, const char *condition);

/* A partition in memory, for tests of procedures (kvs/procedure.h). Each call of the procedure gets
 * its transaction from kvs_mock_txn_begin, with KVS_TXN_* flags. If `refusal` is not 0, all writes
 * fail with that code. Nothing waits, and items do not expire during a call. */
struct kvs_txn;
struct kvs_mock_partition;
struct kvs_mock_partition *kvs_mock_partition_new(struct kvs_mock *m);
void kvs_mock_partition_free(struct kvs_mock_partition *p);
struct kvs_txn *kvs_mock_txn_begin(struct kvs_mock_partition *p, uint32_t flags, int refusal);
/* Has `pace` stop the current call, from the nth time that it is called. */
void kvs_mock_txn_stop_at(struct kvs_mock_partition *p, uint64_t nth);
/* Returns whether the call was stopped. Then all its writes are undone, and it should be
 * repeated. */
int kvs_mock_txn_end(struct kvs_mock_partition *p);
/* From now on, `changed` of a procedure gets the writes, while it `observes`. */
struct kvs_procedure_ops;
void kvs_mock_partition_observe(struct kvs_mock_partition *p, const struct kvs_procedure_ops *ops,
                                void *state);

/* A test of commands (kvs/command.h), which plays the built-in ones. It needs no fake host. */
struct kvs_command_ops;
struct kvs_buf;
struct kvs_mock_command {
    const struct kvs_command_ops *ops;
    void *self;
    /* Returns the reply to a `call`, such as ":1\r\n". It is copied. */
    struct kvs_slice (*answer)(void *arg, const struct kvs_slice *argv, uint32_t argc);
    void *arg;
    uint32_t protocol; /* 0 means 2 */
    uint32_t reserved;
    uint64_t now_ms;
    /* If not 0: `call`, `spend` and `alloc` fail from their nth use, or after so many steps. */
    uint64_t fail_at, step_max;
    uint64_t use_count, step_count; /* of the last run */
};
/* Runs a command and appends its reply. Returns 0; KVS_ENOTFOUND or KVS_EINVAL for a wrong name or
 * arity; KVS_ECANCELED if it was made to fail; or KVS_ECORRUPT unless it wrote one value. */
int kvs_mock_command_run(struct kvs_mock_command *test, const struct kvs_slice *argv, uint32_t argc,
                         struct kvs_buf *reply);

/* A test of a plugin that has commands without a key. They get one partition. */
struct kvs_command_key;
struct kvs_mock_steps {
    struct kvs_mock_command command;
    const struct kvs_command_key *keys; /* [key_count], in the order of their positions */
    uint32_t key_count;
    uint32_t slice_length;       /* `has_time` returns 1 so many times in each slice */
    uint32_t memory_percent;     /* what that function returns */
    uint32_t slice_count;        /* of the last run */
    struct kvs_buf *definitions; /* keeps them between runs; it begins empty */
    void *state;                 /* from `open`, or NULL; pass it to `changed` of the plugin */
    /* May be NULL. It gets `command.arg`, and may change the keys and close the state. */
    void (*between_slices)(void *arg);
};
/* Like kvs_mock_command_run, which returns KVS_EINVAL for a command without a key. This runs all
 * its steps, and returns KVS_ECORRUPT if one uses what it may not. */
int kvs_mock_steps_run(struct kvs_mock_steps *test, const struct kvs_slice *argv, uint32_t argc,
                       struct kvs_buf *reply);
/* Calls `upkeep` if there is a state, and returns its result. The state may be closed then. */
int kvs_mock_steps_upkeep(struct kvs_mock_steps *test);
void kvs_mock_steps_close(struct kvs_mock_steps *test); /* closes the state, if there is one */

#ifdef __cplusplus
}
#pragma GCC diagnostic pop
#endif

#endif
