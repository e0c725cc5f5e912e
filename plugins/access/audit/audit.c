/* SPDX-License-Identifier: MIT
 *
 * access-audit: appends a line of JSON to a file for each event; see ../README.md.
 *
 * Events are added to `waiting`, under a lock. A queue exchanges that for `taken`, and writes it.
 * It opens the file itself, because that may be outside the data directory, or a pipe. A pipe
 * that nobody reads does not block the queue: what is left is tried again with the next tick. */
#include <errno.h>
#include <fcntl.h>
#include <inttypes.h>
#include <limits.h>
#include <pthread.h>
#include <stdio.h>
#include <sys/stat.h>
#include <unistd.h>

#include "kvs/access.h"
#include "kvs/support.h"

#define TICK_MS      250u
#define TEXT_LEN_MAX 1024u /* of a table, key or name in a line */

enum { FULL_DROP, FULL_REFUSE };

struct audit_conf {
    const char *file;
    uint32_t record, keys, when_full;
    uint64_t buffer_size;
};

struct audit {
    const struct kvs_host *host;
    struct kvs_metric_ref *lost_total, *unwritten_bytes;
    struct kvs_queue *queue;
    struct kvs_timer *timer;
    struct kvs_work work;
    uint32_t is_refusing; /* atomic */

    pthread_mutex_t lock; /* guards the next block */
    const struct audit_conf *conf;
    struct kvs_buf waiting;
    size_t unwritten; /* bytes in both buffers */
    uint64_t lost;    /* lines since the last one that said so */
    uint64_t second;  /* that `stamp` shows */
    char stamp[32];
    uint32_t is_writing, must_reopen;

    /* Only the queue uses these. */
    char path[PATH_MAX];
    int fd;
    struct kvs_buf taken;
    size_t written;
    uint32_t has_failed;
};

static const struct kvs_mem_tag memory = {"audit"};
static const char *const RECORDS[] = {"changes", "writes", "reads", NULL};
static const char *const WHEN_FULL[] = {"drop", "refuse", NULL};

#define AT(field) offsetof(struct audit_conf, field)

static const struct kvs_opt OPTS[] = {
    {"file", KVS_OPT_STR, 0, "audit.jsonl", 1, 2048, AT(file), NULL,
     "The file or pipe to which lines are appended, absolute or in the data directory. A reload "
     "opens it again."},
    {"record", KVS_OPT_ENUM, KVS_OPT_RELOAD, "changes", 0, 0, AT(record), RECORDS,
     "changes: refusals, sign-ins, administration, backups and flushes. writes: also the writes of "
     "items. reads: every request."},
    {"keys", KVS_OPT_BOOL, KVS_OPT_RELOAD, "false", 0, 0, AT(keys), NULL,
     "Include the key of an item, or the first key of a Redis command."},
    {"buffer_size", KVS_OPT_BYTES, KVS_OPT_RELOAD, "8MiB", 64 << 10, 1 << 30, AT(buffer_size), NULL,
     "Memory for lines that have not been written yet."},
    {"when_full", KVS_OPT_ENUM, KVS_OPT_RELOAD, "drop", 0, 0, AT(when_full), WHEN_FULL,
     "drop: lose further lines, and record their number. refuse: requests that would be recorded "
     "get status 503 before they run."},
    KVS_OPTS_END,
};

/* ---- lines ----------------------------------------------------------------------------------- */

static void line_begin_locked(struct audit *a)
{
    uint64_t now_ms = kvs_now_ms(a->host);
    char end[] = ".000Z\"";

    if (now_ms / 1000 != a->second) {
        a->second = now_ms / 1000;
        (void)kvs_time_text(a->second, a->stamp);
        a->stamp[strcspn(a->stamp, "Z")] = '\0';
    }
    for (size_t i = 3; i > 0; i--, now_ms /= 10) {
        end[i] = (char)('0' + now_ms % 10);
    }
    kvs_buf_append_str(&a->waiting, "{\"time\":\"");
    kvs_buf_append_str(&a->waiting, a->stamp);
    kvs_buf_append_str(&a->waiting, end);
}

static void unwritten_set_locked(struct audit *a, size_t bytes)
{
    a->unwritten = bytes;
    __atomic_store_n(&a->is_refusing,
                     a->conf->when_full == FULL_REFUSE && bytes >= a->conf->buffer_size,
                     __ATOMIC_RELAXED);
}

/* Ends the line that begins at `at`. Returns 0 if there was no memory for it. */
static int line_end_locked(struct audit *a, size_t at)
{
    kvs_buf_append_str(&a->waiting, "}\n");
    if (a->waiting.failed) {
        a->waiting.failed = 0;
        a->waiting.len = at;
        return 0;
    }
    unwritten_set_locked(a, a->unwritten + a->waiting.len - at);
    return 1;
}

static void bytes_put(struct kvs_buf *b, const char *name, struct kvs_slice bytes)
{
    if (bytes.ptr != NULL) {
        kvs_buf_append_str(b, ",");
        bytes.len = bytes.len < TEXT_LEN_MAX ? bytes.len : TEXT_LEN_MAX;
        kvs_json_bytes_member(b, name, bytes);
    }
}

static void text_put(struct kvs_buf *b, const char *name, const char *text)
{
    if (text != NULL) {
        bytes_put(b, name, kvs_slice_str(text));
    }
}

static int event_put_locked(struct audit *a, const struct kvs_audit_event *e)
{
    struct kvs_buf *b = &a->waiting;
    size_t at = b->len;

    line_begin_locked(a);
    text_put(b, "who", e->who);
    text_put(b, "from", e->from);
    text_put(b, "transport", e->transport);
    text_put(b, "action", e->action);
    bytes_put(b, "table", e->table);
    bytes_put(b, "key", a->conf->keys ? e->key : kvs_slice(NULL, 0));
    bytes_put(b, "name", e->name);
    bytes_put(b, "keep_as", e->keep_as);
    kvs_buf_append_str(b, e->is_refused ? ",\"result\":\"refused\",\"status\":"
                                        : ",\"result\":\"allowed\",\"status\":");
    kvs_json_u64(b, e->status);
    text_put(b, "request", e->request);
    return line_end_locked(a, at);
}

static void loss_put_locked(struct audit *a)
{
    size_t at = a->waiting.len;

    line_begin_locked(a);
    kvs_buf_printf(&a->waiting, ",\"lost\":%" PRIu64, a->lost);
    a->lost = line_end_locked(a, at) ? 0 : a->lost;
}

/* ---- the file -------------------------------------------------------------------------------- */

/* Whether a crash or a full disk has left half a line. */
static int ends_within_line(const struct audit *a)
{
    struct stat status;
    char last = '\n';
    int fd;

    if (fstat(a->fd, &status) != 0 || !S_ISREG(status.st_mode) || status.st_size == 0 ||
        (fd = open(a->path, O_RDONLY | O_CLOEXEC)) < 0) {
        return 0;
    }
    last = pread(fd, &last, 1, status.st_size - 1) == 1 ? last : (char)'\n';
    (void)close(fd);
    return last != '\n';
}

static void file_close(struct audit *a)
{
    if (a->fd >= 0) {
        (void)close(a->fd);
        a->fd = -1;
    }
}

/* Returns 0 or an errno. A line that was written only in part is written again. */
static int file_open(struct audit *a)
{
    file_close(a);
    while (a->written > 0 && a->taken.ptr[a->written - 1] != '\n') {
        a->written--;
    }
    a->fd = open(a->path, O_WRONLY | O_APPEND | O_CREAT | O_NONBLOCK | O_CLOEXEC, 0640);
    if (a->fd < 0 || (ends_within_line(a) && write(a->fd, "\n", 1) != 1)) {
        int reason = errno;

        file_close(a);
        return reason;
    }
    return 0;
}

/* Writes what the file accepts of `taken`. Returns 0 or an errno. */
static int file_write(struct audit *a)
{
    size_t before = a->written;

    while (a->written < a->taken.len) {
        ssize_t n = write(a->fd, a->taken.ptr + a->written, a->taken.len - a->written);

        if (n < 0 && errno != EINTR) {
            return errno;
        }
        a->written += n < 0 ? 0 : (size_t)n;
    }
    /* Pipes and terminals cannot be synced. */
    return a->written == before || fdatasync(a->fd) == 0 || errno == EINVAL || errno == EROFS
               ? 0
               : errno;
}

static void failure_show(struct audit *a, int reason)
{
    if (reason != 0 && !a->has_failed) {
        KVS_LOG(a->host, KVS_LOG_ERROR, "write_failed", "file='%s' error='%s' effect='retrying'",
                a->path, reason == EAGAIN ? "nothing reads the pipe" : strerror(reason));
    } else if (reason == 0 && a->has_failed) {
        KVS_LOG(a->host, KVS_LOG_INFO, "write_resumed", "file='%s'", a->path);
    }
    a->has_failed = reason != 0;
}

static void on_write(struct kvs_work *work)
{
    struct audit *a = KVS_CONTAINER_OF(work, struct audit, work);
    size_t unwritten, before;
    int must_open, reason;

    (void)pthread_mutex_lock(&a->lock);
    if (a->written == a->taken.len) {
        struct kvs_buf empty = a->taken;

        if (a->lost > 0) {
            loss_put_locked(a);
        }
        kvs_buf_clear(&empty);
        a->taken = a->waiting;
        a->waiting = empty;
        a->written = 0;
    }
    must_open = a->fd < 0 || a->must_reopen;
    a->must_reopen = 0;
    (void)pthread_mutex_unlock(&a->lock);

    before = a->written;
    reason = must_open ? file_open(a) : 0;
    reason = reason != 0 ? reason : file_write(a);
    failure_show(a, reason == EAGAIN && a->written > before ? 0 : reason);

    (void)pthread_mutex_lock(&a->lock);
    unwritten = a->waiting.len + a->taken.len - a->written;
    unwritten_set_locked(a, unwritten);
    (void)pthread_mutex_unlock(&a->lock);
    a->host->metric_set(a->host->ctx, a->unwritten_bytes, (int64_t)unwritten);
}

static void on_written(struct kvs_work *work)
{
    struct audit *a = KVS_CONTAINER_OF(work, struct audit, work);

    (void)pthread_mutex_lock(&a->lock);
    a->is_writing = 0;
    (void)pthread_mutex_unlock(&a->lock);
}

/* Releases the lock, and has the queue write if that is due and it is idle. */
static void unlock_and_write(struct audit *a, int is_due)
{
    is_due = is_due && !a->is_writing;
    a->is_writing |= (uint32_t)is_due;
    (void)pthread_mutex_unlock(&a->lock);
    if (is_due) {
        a->host->queue_submit(a->host->ctx, a->queue, &a->work);
    }
}

static void on_tick(void *arg)
{
    struct audit *a = arg;

    (void)pthread_mutex_lock(&a->lock);
    unlock_and_write(a, a->unwritten > 0 || a->lost > 0 || a->must_reopen);
}

/* ---- the plugin ------------------------------------------------------------------------------ */

static uint32_t audit_level(void *self)
{
    const struct audit *a = self;

    return KVS_AUDIT_CHANGES + a->conf->record;
}

/* With `refuse`, what was allowed to run is always kept. That is limited by the requests that were
 * in progress when the buffer became full. */
static void audit_event(void *self, const struct kvs_audit_event *e)
{
    struct audit *a = self;
    int is_kept;

    (void)pthread_mutex_lock(&a->lock);
    is_kept = (a->unwritten < a->conf->buffer_size ||
               (a->conf->when_full == FULL_REFUSE && !e->is_refused)) &&
              event_put_locked(a, e);
    a->lost += !is_kept;
    unlock_and_write(a, a->unwritten == a->waiting.len && a->unwritten > a->conf->buffer_size / 8);
    if (!is_kept) {
        a->host->metric_add(a->host->ctx, a->lost_total, 1);
    }
}

static int audit_is_full(void *self)
{
    struct audit *a = self;

    return (int)__atomic_load_n(&a->is_refusing, __ATOMIC_RELAXED);
}

static void audit_fini(void *self)
{
    struct audit *a = self;

    if (a->queue != NULL) {
        a->host->queue_free(a->host->ctx, a->queue);
        on_write(&a->work); /* the rest of `taken` */
        on_write(&a->work);
    }
    if (a->unwritten > 0) {
        KVS_LOG(a->host, KVS_LOG_ERROR, "lines_lost", "file='%s' bytes=%zu", a->path, a->unwritten);
    }
    file_close(a);
    kvs_buf_fini(&a->waiting);
    kvs_buf_fini(&a->taken);
    (void)pthread_mutex_destroy(&a->lock);
    kvs_free(a->host, &memory, a, sizeof *a);
}

static int audit_init(const struct kvs_host *host, const void *conf, void **ret_self,
                      struct kvs_error *err)
{
    static const struct kvs_metric LOST = KVS_METRIC(
        "kvs_audit_lost_total", COUNTER, "", "Lines of the audit trail that were dropped.",
        "Its file is full or too slow: see the log, or raise plugins.access.audit.buffer_size.");
    static const struct kvs_metric UNWRITTEN =
        KVS_METRIC("kvs_audit_unwritten_bytes", GAUGE, "bytes",
                   "Lines of the audit trail that wait in memory.",
                   "At buffer_size, lines are dropped or requests are refused.");
    struct audit *a = kvs_xcalloc(host, &memory, sizeof *a);
    int rc;

    a->host = host;
    a->conf = conf;
    a->lost_total = host->metric(host->ctx, &LOST, "");
    a->unwritten_bytes = host->metric(host->ctx, &UNWRITTEN, "");
    a->work = (struct kvs_work){.reply_loop = KVS_LOOP_NONE, .run = on_write, .done = on_written};
    a->fd = -1;
    (void)pthread_mutex_init(&a->lock, NULL);
    kvs_buf_init(&a->waiting, host, &memory);
    kvs_buf_init(&a->taken, host, &memory);
    (void)snprintf(a->path, sizeof a->path, "%s%s%s", a->conf->file[0] == '/' ? "" : host->data_dir,
                   a->conf->file[0] == '/' ? "" : "/", a->conf->file);
    rc = file_open(a);
    rc = rc != 0 ? kvs_err_os(err, rc, "file: cannot open '%s'", a->path)
                 : host->queue_new(host->ctx, "audit", 0, &a->queue, err);
    if (rc != 0) {
        audit_fini(a);
        return rc;
    }
    *ret_self = a;
    return 0;
}

static void ticks_start(void *arg)
{
    struct audit *a = arg;

    a->timer = a->host->timer_start(a->host->ctx, TICK_MS, TICK_MS, on_tick, a);
}

static void ticks_stop(void *arg)
{
    struct audit *a = arg;

    kvs_timer_end(a->host, &a->timer);
}

static int audit_start(void *self, struct kvs_error *err)
{
    struct audit *a = self;

    (void)err;
    a->host->run_on(a->host->ctx, 0, ticks_start, a);
    return 0;
}

static void audit_stop(void *self)
{
    struct audit *a = self;

    a->host->run_on(a->host->ctx, 0, ticks_stop, a);
}

static int audit_reload(void *self, const void *conf, struct kvs_error *err)
{
    struct audit *a = self;

    (void)err;
    (void)pthread_mutex_lock(&a->lock);
    a->conf = conf;
    a->must_reopen = 1;
    unlock_and_write(a, 1);
    return 0;
}

static const struct kvs_access_ops OPS = {.size = sizeof OPS,
                                          .audit_level = audit_level,
                                          .audit = audit_event,
                                          .audit_is_full = audit_is_full};

KVS_PLUGIN(.kind = KVS_KIND_ACCESS, .caps = KVS_CAP_ANY_THREAD, .name = "audit", .version = "1.0.0",
           .summary = "an audit trail: one line of JSON for each request", .opts = OPTS,
           .conf_size = sizeof(struct audit_conf), .ops = &OPS, .init = audit_init,
           .start = audit_start, .stop = audit_stop, .fini = audit_fini, .reload = audit_reload);
