/* SPDX-License-Identifier: MIT
 *
 * Runs the recorder of metrics on a queue of its own, since it reads and writes files. */
#include <inttypes.h>
#include <stdatomic.h>
#include <sys/statvfs.h>

#include "base/mem.h"
#include "builtin/recorder.h"
#include "host/history.h"
#include "host/host_private.h"
#include "obs/log.h"
#include "obs/metrics.h"
#include "sched/sched.h"

#define FILE_NAME "metrics.history"

enum { ARG_FROM = 0, ARG_TO, ARG_STEP, ARG_FIGURES };

static struct kvs_queue *queue;
static struct kvs__recorder *recorder; /* used only on the queue */
static struct kvs_work taking;
static _Atomic int busy;  /* `taking` has been submitted and is not complete */
static uint64_t taken_in; /* number of the time step in which metrics were last read */
static const char *directory;
static struct kvs_metric_ref *disk_size, *disk_free;

static const struct kvs_metric DISK_SIZE = KVS_METRIC(
    "kvs_disk_size_bytes", GAUGE, "bytes", "Size of the file system of the data directory.", NULL);
static const struct kvs_metric DISK_FREE = KVS_METRIC(
    "kvs_disk_free_bytes", GAUGE, "bytes", "Free space on the file system of the data directory.",
    "When none is left, writes are refused: free up space, or enlarge the disk.");

static void disk_measure(void)
{
    struct statvfs fs;

    if (statvfs(directory, &fs) == 0) {
        kvs__metric_set(disk_size, (int64_t)((uint64_t)fs.f_blocks * fs.f_frsize));
        kvs__metric_set(disk_free, (int64_t)((uint64_t)fs.f_bavail * fs.f_frsize));
    }
}

static void take(struct kvs_work *work)
{
    static int failing; /* writing fails; logged once until it works again */
    struct kvs_error err = {0};
    int rc;

    (void)work;
    disk_measure();
    rc = recorder == NULL ? 0 : kvs__recorder_take(recorder, kvs__now_ms(), &err);
    if (rc != 0 && !failing) {
        KVS__LOG(KVS_LOG_WARN, "host", "history_not_written", "error='%s' retrying=true", err.msg);
    }
    failing = rc != 0;
    atomic_store(&busy, 0);
}

static void unavailable(const struct kvs_error *err)
{
    KVS__LOG(KVS_LOG_WARN, "host", "history_unavailable", "error='%s' until=restart", err->msg);
}

static void open_file(struct kvs_work *work)
{
    struct kvs_error err = {0};

    (void)work;
    disk_measure();
    if (kvs__recorder_open(&kvs__fs, kvs__keys(), FILE_NAME, &recorder, &err) != 0) {
        unavailable(&err);
    }
    atomic_store(&busy, 0);
}

void kvs__history_start(const char *data_dir)
{
    struct kvs_error err = {0};

    if (kvs__queue_new("history", 0, &queue, &err) != 0) {
        unavailable(&err);
        return;
    }
    directory = data_dir;
    disk_size = kvs__metric(&DISK_SIZE, "");
    disk_free = kvs__metric(&DISK_FREE, "");
    atomic_store(&busy, 1);
    taking = (struct kvs_work){.run = open_file};
    kvs__queue_submit(queue, &taking);
}

void kvs__history_pulse(void)
{
    uint64_t step = kvs__now_ms() / KVS__RECORDER_STEP_MS;

    if (queue == NULL || step == taken_in || atomic_load(&busy)) {
        return;
    }
    taken_in = step;
    atomic_store(&busy, 1);
    taking = (struct kvs_work){.run = take};
    kvs__queue_submit(queue, &taking);
}

int kvs__history_report(struct kvs_rekey *rekey, struct kvs_error *err)
{
    return kvs__recorder_report(&kvs__fs, FILE_NAME, rekey, err);
}

void kvs__history_stop(void)
{
    kvs__queue_free(queue);
    queue = NULL;
    kvs__recorder_close(recorder);
    recorder = NULL;
}

/* ---- the methods ----------------------------------------------------------------------------- */

struct asked {
    struct kvs_work work; /* must be first */
    struct kvs_request *req;
};

static void show(struct kvs_work *work)
{
    struct asked *a = (struct asked *)work;
    struct kvs_request *req = a->req;
    struct kvs__recorder_query q = {.from_ms = req->args[ARG_FROM].u,
                                    .to_ms = req->args[ARG_TO].u,
                                    .step_ms = req->args[ARG_STEP].u,
                                    .names = req->args[ARG_FIGURES].text,
                                    .tables = req->tables};
    struct kvs_error err = {0};
    struct kvs_buf text;
    int rc;

    kvs_buf_init(&text, kvs__mem_host(), &kvs__mem_core);
    rc = recorder == NULL ? kvs_err(&err, KVS_EIO, "this server records no history: see its log")
                          : kvs__recorder_show(recorder, &q, &text, &err);
    if (rc != 0) {
        kvs_buf_fini(&text);
        kvs_problem_code(req, rc, err.msg);
    } else {
        kvs_respond_buf(req, 200, "application/json", &text);
    }
    kvs__request_complete(req);
}

static void submit(struct kvs_request *req, void (*run)(struct kvs_work *work))
{
    struct asked *a = kvs_arena_xcalloc(&req->arena, sizeof *a);

    if (queue == NULL) {
        kvs_no_memory(req);
        kvs__request_complete(req);
        return;
    }
    *a = (struct asked){.work = {.run = run}, .req = req};
    kvs__queue_submit(queue, &a->work);
}

static void disk_show(struct kvs_work *work)
{
    struct kvs_request *req = ((struct asked *)work)->req;
    struct statvfs fs;
    struct kvs_buf text;

    if (statvfs(directory, &fs) != 0) {
        kvs_problem_code(req, KVS_EIO,
                         "the file system of the data directory does not tell its size");
    } else {
        kvs_buf_init(&text, kvs__mem_host(), &kvs__mem_core);
        kvs_buf_printf(&text, "{\"free_bytes\":%" PRIu64 "}", (uint64_t)fs.f_bavail * fs.f_frsize);
        kvs_respond_buf(req, 200, "application/json", &text);
    }
    kvs__request_complete(req);
}

static void handle_history(void *self, struct kvs_request *req)
{
    (void)self;
    submit(req, show);
}

static void handle_disk(void *self, struct kvs_request *req)
{
    (void)self;
    submit(req, disk_show);
}

static const struct kvs_param PARAMS[] = {
    KVS_QUERY("from", UINT, .flags = KVS_PARAM_REQUIRED, .max = INT64_MAX,
              .help = "start time in Unix milliseconds"),
    KVS_QUERY("to", UINT, .flags = KVS_PARAM_REQUIRED, .max = INT64_MAX,
              .help = "end time in Unix milliseconds, exclusive"),
    KVS_QUERY("step", DURATION, .min = KVS__RECORDER_STEP_MS, .max = 86400000, .fallback = "1m",
              .help = "interval between points: 2 s is kept for an hour, 1 minute for a day, 15 "
                      "minutes for 30 days"),
    KVS_QUERY("figures", STR, .max = 1024,
              .help =
                  "only metrics with these prefixes, separated by commas: kvs_storage_,process_. "
                  "The metrics of single tables are returned only if you ask for them with a "
                  "prefix, such as kvs_table_"),
};

static const struct kvs_answer ANSWERS[] = {KVS_ANSWER(
    200, "application/json", "History", NULL,
    "Values at multiples of the step; null where the server was down or recorded nothing.")};

static const struct kvs_answer DISK_ANSWERS[] = {
    KVS_ANSWER(200, "application/json", NULL, NULL, "The member free_bytes.")};

static const struct kvs_method METHODS[] = {
    KVS_METHOD("host.history", GET, "/v1/history", VIEWER, handle_history, KVS_PARAMS(PARAMS),
               KVS_ANSWERS(ANSWERS),
               .summary = "Get the history of this server's metrics, up to 30 days"),
    KVS_METHOD("host.disk", NONE, NULL, PEER, handle_disk, KVS_ANSWERS(DISK_ANSWERS),
               .summary = "Get the free space for the data directory")};

static const struct kvs_schema SCHEMAS[] = {
    {"History", "{from: integer, step: integer, figures: {*: [number|null]}}"},
    {NULL, NULL},
};

const struct kvs_service_ops kvs__history_ops = {
    .size = sizeof kvs__history_ops,
    .method_count = KVS_ARRAY_COUNT(METHODS),
    .methods = METHODS,
    .schemas = SCHEMAS,
};
