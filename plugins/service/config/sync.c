/* SPDX-License-Identifier: MIT
 *
 * Checks the source for new commits; see config.h. Every commit is served; its problems are
 * reported in the status, in the log and as a metric. */
#include <stdatomic.h>
#include <stdio.h>

#include "config.h"

#define PROGRESS_NS 1000000000u
#define DEMAND_NS   3000000000u /* between fetches that clients cause */

/* ---- the view -------------------------------------------------------------------------------- */

void config_view_ref(struct config_view *v)
{
    (void)atomic_fetch_add_explicit(&v->refs, 1, memory_order_relaxed);
}

void config_view_unref(struct config_view *v)
{
    const struct kvs_host *host = v == NULL ? NULL : v->status.host;

    if (v != NULL && atomic_fetch_sub_explicit(&v->refs, 1, memory_order_acq_rel) == 1) {
        kvs_buf_fini(&v->status);
        kvs_free(host, &config_memory, v, sizeof *v);
    }
}

static void put_member(struct kvs_buf *b, const char *name, const char *text)
{
    kvs_buf_printf(b, ",\"%s\":", name);
    if (text == NULL || text[0] == '\0') {
        kvs_buf_append_str(b, "null");
    } else {
        kvs_json_str(b, kvs_slice_str(text));
    }
}

static void put_status(struct kvs_buf *b, const struct config *self)
{
    char shown[CONFIG_REPOSITORY_MAX + 1];

    kvs_buf_append_str(b, "{\"repository\":");
    kvs_json_str(b, kvs_slice_str(source_shown(self->conf, shown)));
    put_member(b, "backend", self->conf->backend == CONFIG_DIRECTORY ? "directory" : "git");
    put_member(b, "label", self->label);
    put_member(b, "version", self->version);
    kvs_buf_printf(b, ",\"reachable\":%s", self->reachable ? "true" : "false");
    put_member(b, "error", self->error);
    put_member(b, "progress", self->progress);
    kvs_buf_append_str(b, ",\"synced_at\":");
    if (self->synced_at_ms == 0) {
        kvs_buf_append_str(b, "null");
    } else {
        kvs_json_u64(b, self->synced_at_ms);
    }
}

struct notice {
    struct kvs_task task;
    struct config_loop *loop;
    struct config_view *view;
};

static void on_notice(struct kvs_task *task)
{
    struct notice *n = KVS_CONTAINER_OF(task, struct notice, task);
    struct config_loop *loop = n->loop;
    struct config_view *view = n->view;

    kvs_free(loop->self->host, &config_memory, n, sizeof *n);
    ask_view_changed(loop, view);
}

static void say_ready(const struct config *self, const char *why_not)
{
    self->host->ready_set(self->host->ctx, "serving", self->version[0] != '\0', why_not);
}

static void why_not(const struct config *self, char *buf, size_t size)
{
    const char *why = self->progress[0] != '\0' ? self->progress : self->error;

    (void)snprintf(buf, size, "the repository has not been read yet%s%.200s",
                   why[0] != '\0' ? ": " : "", why);
    config_text_mend(buf);
}

static void set_metrics(const struct config *self)
{
    static const struct kvs_metric METRICS[] = {
        KVS_METRIC(
            "kvs_config_reachable", GAUGE, "", "1 if the last refresh reached the repository.",
            "If this is 0, the last good version is served. GET /v1/config shows the reason."),
        KVS_METRIC("kvs_config_refused", GAUGE, "",
                   "1 if files of the served commit are invalid: their last good version is "
                   "served, if there is one.",
                   "GET /v1/config shows file, line and column."),
        KVS_METRIC("kvs_config_synced_seconds", GAUGE, "",
                   "Time of the last successful refresh, in seconds since 1970.",
                   "If this is long ago, the served configuration may be outdated."),
    };
    const int64_t values[] = {self->reachable != 0, self->problems.count > 0,
                              (int64_t)(self->synced_at_ms / 1000)};
    const struct kvs_host *host = self->host;

    for (size_t i = 0; i < KVS_ARRAY_COUNT(METRICS); i++) {
        host->metric_set(host->ctx, host->metric(host->ctx, &METRICS[i], ""), values[i]);
    }
}

/* Sends the current view to every loop. */
static void publish(struct config *self)
{
    struct config_view *v = kvs_xcalloc(self->host, &config_memory, sizeof *v);

    v->refs = 1;
    v->is_first_look = self->version[0] == '\0' && self->error[0] == '\0';
    v->is_stale = self->error[0] != '\0';
    v->is_reachable = self->reachable != 0;
    v->looked_ns = self->looked_ns;
    v->serial = ++self->serial;
    memcpy(v->version, self->version, sizeof v->version);
    v->contents = self->contents;
    v->problems = self->problems;
    v->left_out = self->left_out;
    why_not(self, v->why_not, sizeof v->why_not);
    kvs_buf_init(&v->status, self->host, &config_memory);
    put_status(&v->status, self);
    say_ready(self, v->why_not);
    set_metrics(self);
    /* Without a status, the next check of the source publishes again. */
    for (uint32_t i = 0; i < self->loop_count && !v->status.failed; i++) {
        struct notice *n = kvs_xcalloc(self->host, &config_memory, sizeof *n);

        config_view_ref(v);
        *n = (struct notice){{NULL, on_notice}, &self->loops[i], v};
        kvs_post(self->host, i, &n->task);
    }
    config_view_unref(v);
}

/* ---- a commit -------------------------------------------------------------------------------- */

static void tell_problems(const struct config *self)
{
    char first[400] = "";

    (void)config_problem_text(&self->problems.list[0], first, sizeof first);
    KVS_LOG(self->host, KVS_LOG_ERROR, "files_broken", "commit=%s problems=%u first='%s'",
            self->version, self->problems.count, first);
}

/* Serves this commit, with earlier valid versions of invalid files. */
static int take(struct config *self, git_repository *repo, const char *tip, struct kvs_error *err)
{
    struct config_contents contents;
    struct config_problems problems, left_out;
    int all = !self->is_checked || self->problems.count > 0;
    int rc = check_commit(self, repo, tip, all, &problems, &left_out, &contents, err);

    for (uint32_t door = 0; rc == 0 && door < DOOR_COUNT; door++) {
        rc = mirror_ref_set(repo, self->content_refs[door], contents.of[door], err);
    }
    rc = rc != 0 ? rc : mirror_ref_set(repo, self->served_ref, tip, err);
    if (rc != 0) {
        return rc;
    }
    if (strcmp(tip, self->version) != 0) {
        KVS_LOG(self->host, KVS_LOG_INFO, "serving", "commit=%s before=%s", tip,
                self->version[0] == '\0' ? "nothing" : self->version);
    }
    memcpy(self->version, tip, sizeof self->version);
    self->contents = contents;
    self->problems = problems;
    self->left_out = left_out;
    self->is_checked = 1;
    if (problems.count > 0) {
        tell_problems(self);
    }
    return 0;
}

/* Serves the newest commit of the mirror, if it is not served yet. */
static int look(struct config *self, struct kvs_error *err)
{
    char tip[CONFIG_COMMIT_SIZE] = "", kept[CONFIG_COMMIT_SIZE];
    git_repository *repo = NULL;
    int rc = mirror_open(self, self->mirror, &repo, err);

    rc = rc != 0 ? rc : mirror_resolve(repo, self->label, tip, err);
    if (rc == 0 && (strcmp(tip, self->version) != 0 || !self->is_checked ||
                    mirror_ref_get(repo, self->served_ref, kept) != 0)) { /* the mirror is new */
        rc = take(self, repo, tip, err);
    }
    git_repository_free(repo);
    return rc;
}

/* Publishes the progress of the first fetch, which may take a long time, at most once per
 * second. */
void config_sync_progress(struct config *self, const char *line)
{
    uint64_t now = kvs_mono_ns(self->host);

    if (self->version[0] != '\0' || now - self->progress_ns < PROGRESS_NS) {
        return;
    }
    self->progress_ns = now;
    (void)snprintf(self->progress, sizeof self->progress, "%s", line);
    config_text_mend(self->progress);
    publish(self);
}

/* `rc` is the result of a fetch. */
static int look_after(struct config *self, int rc, struct kvs_error *err)
{
    self->reachable = rc == 0;
    if (rc != 0) {
        return rc;
    }
    self->synced_at_ms = kvs_now_ms(self->host);
    return look(self, err);
}

static int repair(struct config *self, struct kvs_error *err)
{
    int rc;

    if (!self->is_damaged) {
        KVS_LOG(self->host, KVS_LOG_WARN, "mirror_damaged", "path='%s' cloning_again=true",
                self->mirror);
    }
    rc = source_repair(self, err);
    self->is_damaged = rc != 0;
    return look_after(self, rc == 0 ? 0 : kvs_err_wrap(err, CONFIG_DAMAGED), err);
}

/* Verifying reads the whole mirror, so it is done only on suspicion, or after a new failure. */
static int update(struct config *self, struct kvs_error *err)
{
    int is_suspect = atomic_exchange(&self->is_suspect, 0) || self->is_damaged, rc;

    if (is_suspect && !source_verify(self, self->mirror)) {
        return repair(self, err);
    }
    self->is_damaged = 0;
    rc = look_after(self, source_fetch(self, err), err);
    if (rc != 0 && strcmp(self->error, err->msg) != 0 && !source_verify(self, self->mirror)) {
        return repair(self, err);
    }
    return rc;
}

static void look_now(struct config *self)
{
    uint64_t begin_ns = kvs_mono_ns(self->host);
    struct kvs_error err = {0};
    int rc = update(self, &err);

    if (rc == KVS_ECANCELED) {
        return;
    }
    self->looked_ns = begin_ns;
    self->progress[0] = '\0';
    if (rc != 0 && strcmp(self->error, err.msg) != 0) {
        KVS_LOG(self->host, KVS_LOG_WARN, "source_unusable", "error='%s' serving=%s retrying=true",
                err.msg, self->version[0] == '\0' ? "nothing" : self->version);
    }
    (void)snprintf(self->error, sizeof self->error, "%s", rc == 0 ? "" : err.msg);
    config_text_mend(self->error);
    publish(self);
}

/* `otherwise` is for a mirror that has no ref for this content. */
static void resume_content(struct config *self, git_repository *repo, enum door door,
                           const char *otherwise)
{
    if (mirror_ref_get(repo, self->content_refs[door], self->contents.of[door]) != 0) {
        memcpy(self->contents.of[door], otherwise, CONFIG_COMMIT_SIZE);
    }
}

void config_sync_resume(struct config *self)
{
    git_repository *repo = NULL;
    int rc = mirror_open(self, self->mirror, &repo, NULL);

    rc = rc != 0 ? rc : mirror_ref_get(repo, self->served_ref, self->version);
    if (rc == KVS_ENOTFOUND) { /* the stored name may depend on the password */
        config_name_refs(self, 1);
        rc = mirror_ref_get(repo, self->served_ref, self->version);
    }
    if (rc == 0) {
        resume_content(self, repo, DOOR_SPRING, self->version);
        resume_content(self, repo, DOOR_OWN, self->contents.of[DOOR_SPRING]);
    }
    config_name_refs(self, 0);
    git_repository_free(repo);
    self->is_suspect = 1;
    if (rc == 0) {
        KVS_LOG(self->host, KVS_LOG_INFO, "resumed", "commit=%s", self->version);
    }
    publish(self); /* even if nothing is served yet */
}

/* ---- requests to check the source ------------------------------------------------------------ */

/* Whether this webhook was received before. */
static int is_replay(const struct config *self,
                     const unsigned char signature[CONFIG_SIGNATURE_SIZE])
{
    for (uint32_t i = 0; i < self->hook_count && i < CONFIG_REPLAY_MAX; i++) {
        if (memcmp(self->hooks[i], signature, CONFIG_SIGNATURE_SIZE) == 0) {
            return 1;
        }
    }
    return 0;
}

static void run_sync(struct kvs_work *work)
{
    struct config_sync *s = KVS_CONTAINER_OF(work, struct config_sync, work);
    struct config *self = s->self;

    if (s->is_hook && is_replay(self, s->signature)) {
        s->replayed = 1;
        return;
    }
    if (s->ticket > self->sync_covered && !self->stopping) {
        self->sync_covered = self->sync_wanted; /* covers all requests made so far */
        look_now(self);
    }
    if (s->is_hook && self->error[0] == '\0') { /* after a failure, the webhook may be sent again */
        memcpy(self->hooks[self->hook_count++ % CONFIG_REPLAY_MAX], s->signature,
               CONFIG_SIGNATURE_SIZE);
    }
}

static void sync_done(struct kvs_work *work)
{
    struct config_sync *s = KVS_CONTAINER_OF(work, struct config_sync, work);

    if (s->done != NULL) {
        s->done(s);
    }
    kvs_free(s->self->host, &config_memory, s, sizeof *s);
}

void config_sync_submit(struct config *self, const unsigned char *signature,
                        void (*done)(struct config_sync *sync), void *arg)
{
    struct config_sync *s = kvs_xcalloc(self->host, &config_memory, sizeof *s);

    s->work.reply_loop = self->host->loop_current(self->host->ctx);
    s->work.run = run_sync;
    s->work.done = sync_done;
    s->self = self;
    s->ticket = ++self->sync_wanted;
    s->done = done;
    s->arg = arg;
    if (signature != NULL) {
        s->is_hook = 1;
        memcpy(s->signature, signature, sizeof s->signature);
    }
    self->host->queue_submit(self->host->ctx, self->sync, &s->work);
}

uint64_t config_sync_demand(struct config *self)
{
    uint64_t last = self->demanded_ns, now = kvs_mono_ns(self->host);

    if ((last != 0 && now - last < DEMAND_NS) || self->stopping ||
        !atomic_compare_exchange_strong(&self->demanded_ns, &last, now)) {
        return last;
    }
    config_sync_submit(self, NULL, NULL, NULL);
    return now;
}
