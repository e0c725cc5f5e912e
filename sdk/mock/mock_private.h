/* SPDX-License-Identifier: MIT
 *
 * Declarations shared by the files of the fake host; see kvs/mock.h.
 *
 *   mock.c      loops, timers, queues, clock, random numbers
 *   registry.c  other plugins, metrics, readiness, fault points
 *   memory.c    tagged memory that records every block
 *   disk.c      files, names, and which of them are durable
 *   crash.c     what remains after a power failure
 *   request.c   requests and calls
 *   waits.c     suspended requests, and the drain of a service
 *   ask.c       requests for tests with several hosts */
#ifndef KVS_MOCK_PRIVATE_H
#define KVS_MOCK_PRIVATE_H

#include <setjmp.h>
#include <sys/queue.h>

#include "kvs/mock.h"
#include "kvs/support.h"

#define MOCK_LOOP_MAX   16u
#define MOCK_QUEUE_MAX  32u
#define MOCK_PLUGIN_MAX 32u
#define MOCK_NAME_MAX   128u

/* Beyond these limits a test is considered to hang: the number of events while time does not pass,
 * and the fake time while a flag is not set. */
#define MOCK_STALL_EVENT_MAX 10000000u
#define MOCK_WAIT_MS_MAX     (24ull * 3600u * 1000u)

struct task_list {
    struct kvs_task *head, *tail;
};

struct kvs_timer {
    struct kvs_timer *next;
    uint64_t due_ns, period_ns;
    uint32_t loop;
    void (*fn)(void *arg);
    void *arg;
};

struct kvs_queue {
    struct kvs_mock *mock;
    struct task_list work;
    uint64_t ready_ns; /* when its first work runs; 0: not chosen yet */
};

struct kvs_metric_ref {
    struct kvs_metric_ref *next;
    const struct kvs_metric *def;
    int64_t value;
    char labels[];
};

struct block; /* memory.c */
struct inode; /* disk.c */
struct name;
struct name_op;

struct fault {
    uint64_t countdown; /* 0: turned off */
    int once, code;
};

struct kvs_mock {
    struct kvs_host host;
    struct kvs_fs fs;
    struct kvs_budget budget;
    uint64_t rng, now_ns, work_ns;
    int64_t wall_offset_ms, clock_zero_ms, clock_latest_ms;
    uint64_t stalled;       /* number of events since the clock has advanced */
    uint32_t serves_anyone; /* the handler that runs has not had its caller checked */
    uint32_t log_level, loop_count, current; /* current: the loop that runs, or KVS_LOOP_NONE */
    uint32_t depth;                          /* number of nested events that are running */
    struct task_list tasks[MOCK_LOOP_MAX], deferred[MOCK_LOOP_MAX];
    struct task_list after; /* run when the running callback has returned */
    struct kvs_queue *queues[MOCK_QUEUE_MAX];
    uint32_t waiting;         /* number of tasks in these lists */
    struct kvs_timer *timers; /* sorted by time */
    struct kvs_metric_ref *metrics;
    struct {
        uint32_t kind;
        const char *name;
        const void *ops;
        void *self;
    } plugins[MOCK_PLUGIN_MAX];
    uint32_t plugin_count;
    uint32_t audit_level; /* the highest among them */
    struct {
        char name[MOCK_NAME_MAX], reason[256];
        int ok;
    } conditions[16];
    uint32_t condition_count;
    char node_id[64];

    LIST_HEAD(, block) blocks;
    struct {
        const char *name;
        uint64_t bytes;
    } tags[64];
    uint32_t tag_count;

    struct inode *inodes;
    struct name *names, *durable_names;
    struct name_op *name_ops;
    struct kvs_file *files;
    const char **listing;
    uint64_t disk_limit;

    struct fault fail_alloc, fail_io, fail_sync;
    uint64_t cut_io; /* number of file operations until the power fails; 0: it does not */
    int turning;     /* kvs_mock_step is running; `cut` returns to it */
    jmp_buf cut;
    const char *fail_point;
    int fail_point_code, fired;

    struct {
        const char *method;
        void (*fn)(void *arg, struct kvs_call *call);
        void *arg;
    } answers[16];
    uint32_t answer_count;
    LIST_HEAD(, ask) asks;         /* requests of ask.c that are in progress */
    LIST_HEAD(, service) services; /* of waits.c */
    struct kvs_mock_answer answer;
    struct kvs_header answer_headers[KVS_RESPONSE_HEADER_MAX];
    char *answer_text; /* the memory that `answer` points to */
};

/* Returns 1 if the fault has to occur now. */
int mock_fault(struct kvs_mock *m, struct fault *f);
void mock_stop_test(const char *why) KVS_NORETURN;
/* Returns `memory`, or stops the test if it is NULL. */
void *mock_need(void *memory);
void mock_push(struct kvs_mock *m, struct task_list *list, struct kvs_task *task);
/* Runs the tasks in m->after. Called after each callback of a loop. */
void mock_returned(struct kvs_mock *m);

void mock_memory_fill(struct kvs_mock *m);
void mock_memory_forget(struct kvs_mock *m);
/* Prints the tags that still have memory and returns their number. */
uint32_t mock_memory_held(const struct kvs_mock *m);

void mock_disk_fill(struct kvs_mock *m);
void mock_disk_crash(struct kvs_mock *m);
void mock_disk_free(struct kvs_mock *m);

void mock_request_fill(struct kvs_mock *m);
void mock_request_free(struct kvs_mock *m);
/* Fills a zeroed request, except for its loop, `done` and its body. */
void mock_request_init(struct kvs_mock *m, struct kvs_request *req, const struct kvs_method *method,
                       void *service);
/* Makes the checks that kvsd makes before it calls a handler. Returns 0 if the request is refused;
 * the response is then set. */
int mock_request_check(struct kvs_request *req, const char *const *params);

void mock_ask_fill(struct kvs_mock *m);
void mock_asks_forget(struct kvs_mock *m);

void mock_waits_fill(struct kvs_mock *m);
void mock_process_fill(struct kvs_mock *m);
/* Forgets the service that was in this memory, whose address the next one may get. */
void mock_waits_freed(struct kvs_mock *m, const void *memory);
void mock_waits_forget(struct kvs_mock *m);

void mock_registry_fill(struct kvs_mock *m);
void mock_metrics_free(struct kvs_mock *m);

#endif
