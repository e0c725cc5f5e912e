/* SPDX-License-Identifier: MIT
 *
 * Starts the turns of the archiver, and tells how it is doing. All of this runs on the loop, so an
 * archive becomes late even if the queue hangs in a write.
 *
 *   pause -> wait for the map -> the turn, on the queue -> report -> pause
 *
 * The wait ends when the next turn is due, or when the map changes. So a definition is archived
 * even if the table has it for less than changes_every. */
#include <stdlib.h>

#include "backup.h"

#define TICK_MS      1000u
#define PAUSE_MS_MAX 100u /* limits the turns that changes of the map cause */
#define LAG_TURNS    3u   /* in units of changes_every: from there, the status names a lag */
#define LAG_MS_MIN   10000u
#define WAIT_MS_MAX  5000u
#define READINESS_MS 5000u /* how often a server that stands by checks its credentials */

static const struct kvs_metric AGE =
    KVS_METRIC("kvs_backup_age_seconds", GAUGE, "",
               "Age of the latest point in time to which all tables can be restored; 0 if another "
               "server archives.",
               "Changes of this time would be lost with the cluster. See `kvsctl archive status`.");
static const struct kvs_metric LATE =
    KVS_METRIC("kvs_backup_late", GAUGE, "",
               "1 if the archive is more than late_after behind, has missed a whole backup, or has "
               "a second history.",
               "`kvsctl archive status` and the log of this server name the cause.");
static const struct kvs_metric FAILURES =
    KVS_METRIC("kvs_backup_failures_total", COUNTER, "", "Steps of the archiver that failed.",
               "They are retried. If this keeps growing, see `kvsctl archive status`.");

/* ---- reports --------------------------------------------------------------------------------- */

/* Returns the age. */
static uint64_t measure(struct archiver *a)
{
    const struct kvs_host *host = a->host;
    uint64_t now = kvs_now_ms(host);
    uint64_t age = a->is_active && now > a->shown.safe_ms ? now - a->shown.safe_ms : 0;
    uint64_t overdue = a->is_active && now > a->shown.overdue_ms ? now - a->shown.overdue_ms : 0;

    a->is_late =
        age > a->conf->late_after_ms || overdue > a->conf->late_after_ms || a->shown.is_forked;
    if (a->age != NULL && a->late != NULL) {
        host->metric_set(host->ctx, a->age, (int64_t)(age / 1000));
        host->metric_set(host->ctx, a->late, a->is_late);
    }
    return age;
}

static void on_reported(struct kvs_call *call, int rc)
{
    struct archiver *a = KVS_CONTAINER_OF(call, struct archiver, report_call);

    a->is_reporting = 0;
    if (rc == 0 && call->status == 200) { /* otherwise, the next report replaces this one */
        kvs_buf_clear(&a->reply);
        kvs_buf_append(&a->reply, call->reply.ptr, call->reply.len);
    }
}

/* A message may have been cut in the middle of a character. */
static void put_error(struct kvs_buf *b, const char *message)
{
    struct kvs_slice text = kvs_slice_str(message);

    while (!kvs_utf8_valid(text)) {
        text.len--;
    }
    kvs_buf_append_str(b, ",\"error\":");
    kvs_json_str(b, text);
}

static void report(struct archiver *a)
{
    struct kvs_buf *b = &a->report;
    uint64_t age_ms = measure(a);

    if (!a->is_active || a->is_reporting) {
        return;
    }
    kvs_buf_clear(b);
    kvs_buf_append_str(b, "{");
    kvs_json_text(b, "server", a->host->node_id);
    kvs_json_text(b, "to", a->conf->store.where);
    kvs_buf_printf(b, ",\"late_after\":%" PRIu64, a->conf->late_after_ms);
    kvs_buf_printf(b, ",\"keep_ms\":%" PRIu64, a->conf->keep_ms);
    if (age_ms > LAG_TURNS * a->conf->changes_every_ms && age_ms > LAG_MS_MIN) {
        kvs_buf_printf(b, ",\"lag\":%" PRIu64, age_ms);
    }
    if (a->shown.bytes > 0) {
        kvs_buf_printf(b, ",\"bytes\":%" PRIu64, a->shown.bytes);
    }
    if (!a->is_late && a->shown.proven_ms + a->conf->late_after_ms >= kvs_now_ms(a->host)) {
        kvs_buf_append_str(b, ",\"current\":true");
    }
    kvs_buf_append_str(b, a->shown.is_forked ? ",\"forked\":true" : "");
    kvs_buf_append_str(b, a->shown.is_encrypted ? ",\"encrypted\":true" : "");
    kvs_buf_printf(b, ",\"late\":%s,", a->is_late ? "true" : "false");
    kvs_buf_append_str(b, a->shown.tables == NULL ? "\"tables\":[]" : a->shown.tables);
    if (a->shown.error.code != 0) {
        put_error(b, a->shown.error.msg);
        /* The status of the cluster names the failures of its servers anyway. */
        kvs_buf_append_str(b, a->shown.error.code != KVS_EPEER ? ",\"failing\":true" : "");
    }
    if (a->shown.missing_key_id != 0) {
        kvs_buf_printf(b, ",\"missing_key\":\"%016" PRIx64 "\"", a->shown.missing_key_id);
    }
    kvs_buf_append_str(b, "}");
    a->report_call = (struct kvs_call){.method = "archive.report",
                                       .body = kvs_buf_slice(b),
                                       .content_type = "application/json",
                                       .timeout_ms = CALL_MS,
                                       .cb = on_reported};
    a->is_reporting = !b->failed && a->host->call(a->host->ctx, &a->report_call, NULL) == 0;
}

/* ---- turns ----------------------------------------------------------------------------------- */

static void begin_turn(void *arg);

static void end_drain(struct archiver *a)
{
    void (*drained)(void *arg) = a->drained;

    if (drained != NULL && !a->is_in_turn) {
        a->drained = NULL;
        drained(a->drained_arg);
    }
}

/* If the timer cannot be started, the next tick begins the turn. */
static void end_turn(struct archiver *a, uint64_t pause_ms)
{
    a->is_in_turn = 0;
    if (is_stopped(a)) {
        end_drain(a);
        return;
    }
    report(a);
    a->pause = a->host->timer_start(a->host->ctx, pause_ms, 0, begin_turn, a);
}

static uint64_t retry_ms(const struct archiver *a)
{
    return a->conf->changes_every_ms < TICK_MS ? a->conf->changes_every_ms : TICK_MS;
}

static uint64_t ms_to_next_turn(const struct archiver *a, uint64_t max_ms)
{
    uint64_t now = kvs_mono_ns(a->host);
    uint64_t ms = a->next_turn_ns > now ? (a->next_turn_ns - now + 999999) / 1000000 : 0;

    return ms < max_ms ? ms : max_ms;
}

static uint32_t should_archive(const struct archiver *a)
{
    struct kvs_consensus_status quorum;

    if (a->consensus == NULL) {
        return 0;
    }
    a->consensus->status(a->consensus_self, &quorum);
    return !store_is_s3(a->conf->store.where) || quorum.state == KVS_CONSENSUS_LEADER;
}

static void work_run(struct kvs_work *work)
{
    turn_run(KVS_CONTAINER_OF(work, struct archiver, work));
}

static void work_done(struct kvs_work *work)
{
    struct archiver *a = KVS_CONTAINER_OF(work, struct archiver, work);

    free(a->shown.tables);
    a->shown = a->outcome;
    a->outcome.tables = NULL;
    if (a->failures != NULL) {
        a->host->metric_add(a->host->ctx, a->failures, (int64_t)a->shown.failures);
    }
    end_turn(a, ms_to_next_turn(a, PAUSE_MS_MAX));
}

static void on_map(struct kvs_call *call, int rc)
{
    struct archiver *a = KVS_CONTAINER_OF(call, struct archiver, map_call);

    a->is_fetching = 0;
    kvs_buf_clear(&a->map_text);
    if (rc == 0 && call->status == 200) {
        kvs_buf_append(&a->map_text, call->reply.ptr, call->reply.len);
    }
    if (is_stopped(a) || rc != 0 || a->map_text.failed || !should_archive(a) ||
        (call->status != 200 && call->status != 304)) {
        end_turn(a, retry_ms(a));
        return;
    }
    a->wishes = json_loadb(a->reply.ptr, a->reply.len, 0, NULL);
    a->map_ms = kvs_now_ms(a->host);
    a->work = (struct kvs_work){.reply_loop = HOME, .run = work_run, .done = work_done};
    a->host->queue_submit(a->host->ctx, a->queue, &a->work);
}

static void readiness_tell(const struct archiver *a, const char *text)
{
    a->host->finding(
        a->host->ctx,
        &(struct kvs_finding){.name = "archive_would_stop",
                              .text = text,
                              .advice = "give it the credentials of the bucket before it leads"});
}

static void readiness_run(struct kvs_work *work)
{
    struct archiver *a = KVS_CONTAINER_OF(work, struct archiver, work);
    char text[64 + KVS_ERROR_MSG_SIZE] = "";
    struct kvs_error err = {0};
    struct store *store = NULL;

    if (store_open(a->host, &a->conf->store, &a->stop, &store, &err) != 0) {
        (void)snprintf(text, sizeof text, "could not write the archive as the metadata leader: %s",
                       err.msg);
    }
    store_close(store);
    readiness_tell(a, text);
}

static void readiness_done(struct kvs_work *work)
{
    struct archiver *a = KVS_CONTAINER_OF(work, struct archiver, work);

    end_turn(a, retry_ms(a));
}

/* A server that stands by now and then spends a turn on finding its credentials. */
static int readiness_begin(struct archiver *a)
{
    uint64_t now = kvs_mono_ns(a->host);

    if (a->is_active || a->consensus == NULL || now < a->readiness_due_ns) {
        return 0;
    }
    a->readiness_due_ns = now + READINESS_MS * UINT64_C(1000000);
    a->work = (struct kvs_work){.reply_loop = HOME, .run = readiness_run, .done = readiness_done};
    a->host->queue_submit(a->host->ctx, a->queue, &a->work);
    return 1;
}

/* Starts or stops archiving on this server, when it gains or loses the lead. */
static void choose_role(struct archiver *a)
{
    uint32_t is_active = should_archive(a);

    if (is_active != a->is_active) {
        KVS_LOG(a->host, KVS_LOG_INFO, is_active ? "archiving" : "standing_by", "to='%s'",
                a->conf->store.where);
        turn_forget(a);
        readiness_tell(a, ""); /* the reports of an active server have its errors */
        free(a->shown.tables);
        a->outcome = (struct outcome){.safe_ms = kvs_now_ms(a->host), .overdue_ms = UINT64_MAX};
        a->shown = a->outcome;
        a->is_active = is_active;
    }
    atomic_store(&a->stands_by, !is_active);
}

static void begin_turn(void *arg)
{
    struct archiver *a = arg;

    a->pause = NULL; /* a timer that has fired is freed by the host */
    choose_role(a);
    (void)snprintf(a->map_tag, sizeof a->map_tag, "\"%" PRIu64 "\"",
                   archive_number(a->map, "version"));
    (void)snprintf(a->map_wait, sizeof a->map_wait, "%" PRIu64 "ms",
                   ms_to_next_turn(a, WAIT_MS_MAX));
    a->map_args[0] = (struct kvs_call_arg){"If-None-Match", kvs_slice_str(a->map_tag)};
    a->map_args[1] = (struct kvs_call_arg){"wait", kvs_slice_str(a->map_wait)};
    a->map_call = (struct kvs_call){.method = "metadata.get",
                                    .args = a->map_args,
                                    .arg_count = a->map != NULL ? 2 : 0,
                                    .timeout_ms = WAIT_MS_MAX + CALL_MS,
                                    .cb = on_map};
    /* A wrong clock would date backups wrongly, and delete those that it takes to be old. */
    a->is_fetching = a->is_active && kvs_clock_is_judged(a->host) &&
                     a->host->call(a->host->ctx, &a->map_call, NULL) == 0;
    a->is_in_turn = a->is_fetching || readiness_begin(a);
    if (!a->is_in_turn) {
        end_turn(a, retry_ms(a));
    }
}

static void on_tick(void *arg)
{
    struct archiver *a = arg;

    if (!a->is_in_turn && a->pause == NULL) {
        begin_turn(a);
    } else {
        report(a);
    }
}

void schedule_start(void *archiver)
{
    struct archiver *a = archiver;
    const struct kvs_host *host = a->host;

    a->age = host->metric(host->ctx, &AGE, "");
    a->late = host->metric(host->ctx, &LATE, "");
    a->failures = host->metric(host->ctx, &FAILURES, "");
    a->ticker = host->timer_start(host->ctx, retry_ms(a), TICK_MS, on_tick, a);
}

void schedule_stop(void *archiver)
{
    struct archiver *a = archiver;

    if (!is_stopped(a)) {
        __atomic_store_n(&a->stop, 1, __ATOMIC_RELAXED);
        kvs_timer_end(a->host, &a->ticker);
        kvs_timer_end(a->host, &a->pause);
        if (a->is_reporting) {
            a->host->call_cancel(a->host->ctx, &a->report_call);
        }
        if (a->is_fetching) {
            a->host->call_cancel(a->host->ctx, &a->map_call);
        }
        ask_cancel(a);
    }
    end_drain(a);
}
