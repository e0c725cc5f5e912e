/* SPDX-License-Identifier: MIT
 *
 * kvsctl jobs: shows jobs in the background; also used by commands that wait for a job. */
#include <time.h>

#include "cluster/cluster.h"

#define LOOK_MS 300

static const char *subject_of(struct ctl *ctl, const json_t *job)
{
    if (json_is_null(json_object_get(job, "table"))) {
        return strcmp(s_of(job, "kind"), "restore") == 0 ? "a table" : "a deleted table";
    }
    if (has(job, "partition")) {
        return textf(ctl, "%s/%" PRIu64, s_of(job, "table"), u_of(job, "partition"));
    }
    return has(job, "table")  ? s_of(job, "table")
           : has(job, "node") ? s_of(job, "node")
                              : "cluster";
}

static const char *kind_of(const json_t *job)
{
    return strcmp(s_of(job, "kind"), "reassign") == 0 ? "move" : s_of(job, "kind");
}

static const char *noun_of(const json_t *job)
{
    const char *kind = kind_of(job);

    return strcmp(kind, "remove") == 0      ? "removal"
           : strcmp(kind, "replicate") == 0 ? "replication"
                                            : kind;
}

static void progress_of(const json_t *job, uint64_t *ret_done, uint64_t *ret_total)
{
    const json_t *p = json_object_get(job, "progress");

    *ret_total = u_of(p, "total");
    *ret_done = *ret_total - u_of(p, "left");
}

/* "storage-4, which has a full disk", or "" if the job does not wait for a server. */
static const char *holdup_of(struct ctl *ctl, const json_t *job)
{
    const json_t *holdup = json_object_get(job, "waits_for");

    if (has(holdup, "bytes")) {
        return textf(ctl, "%s, which has no room for %s", s_of(holdup, "node"),
                     bytes_text(ctl, u_of(holdup, "bytes")));
    }
    return holdup == NULL
               ? ""
               : textf(ctl, "%s, which %s", s_of(holdup, "node"),
                       strcmp(s_of(holdup, "cause"), "lost") == 0 ? "is down" : "has a full disk");
}

/* Says for which server the job waits, unless that was said last. Returns what holds now. */
static const char *show_holdup(struct ctl *ctl, const json_t *job, const char *said)
{
    const char *holdup = holdup_of(ctl, job);

    if (*holdup != '\0' && strcmp(holdup, said) != 0 && !ctl->quiet && !fails_as_json(ctl)) {
        live(ctl, "");
        explain(ctl, textf(ctl, "The job is waiting for %s. Fix that, or cancel the job:", holdup));
        advise(ctl, "kvsctl jobs cancel %" PRIu64, u_of(job, "id"));
    }
    return holdup;
}

/* storage-6  ███░░░░  42 %   15 of 36 replicas   3 min left */
static void show_progress(struct ctl *ctl, const json_t *job, const char *subject, uint64_t begin)
{
    uint64_t done, total, passed = mono_us() - begin, left_ms = 0;
    const char *count = "";

    progress_of(job, &done, &total);
    if (done > 0 && done < total) {
        left_ms = passed / 1000 * (total - done) / done;
    }
    if (!has(job, "partitions") && strcmp(kind_of(job), "restore") != 0) { /* or else percent */
        count = textf(ctl, "   %" PRIu64 " of %" PRIu64 " %s", done, total,
                      has(job, "node") ? "replicas" : "partitions");
    }
    live(ctl,
         textf(ctl, "%s  %s  %" PRIu64 " %%%s%s", subject, bar(ctl, done, total),
               (total == 0 ? 0 : done * 100 / total), count,
               left_ms < 1000 ? ""
                              : textf(ctl, "   %s left", span_text(ctl, left_ms / 1000 * 1000))));
}

static enum outcome left_running(struct ctl *ctl, uint64_t id)
{
    live(ctl, "");
    explain(ctl, "The servers continue without this terminal. To watch the job, or to cancel it:");
    advise(ctl, "kvsctl jobs show %" PRIu64, id);
    advise(ctl, "kvsctl jobs cancel %" PRIu64, id);
    return INTERRUPTED;
}

enum outcome job_follow(struct ctl *ctl, const json_t *job, const char *subject, const char *done)
{
    uint64_t id = u_of(job, "id"), begin = mono_us();
    const char *path = textf(ctl, "/v1/jobs/%" PRIu64, id), *state, *holdup = "";
    const struct timespec pause = {0, LOOK_MS * 1000000L};

    catch_interrupt();
    while (!option_set(ctl, "no-wait") && strcmp(s_of(job, "state"), "running") == 0) {
        holdup = show_holdup(ctl, job, holdup);
        show_progress(ctl, job, subject, begin);
        (void)nanosleep(&pause, NULL);
        if (interrupted) {
            return left_running(ctl, id);
        }
        job = ctl_get(ctl, path);
        if (job == NULL) {
            (void)left_running(ctl, id);
            /* If this command has started the job, its result is unknown. */
            return ctl->act == NULL ? ctl->outcome : UNKNOWN;
        }
    }
    live(ctl, "");
    state = s_of(job, "state");
    if (!for_people(ctl)) {
        put_one(ctl, job, "id");
    } else if (strcmp(state, "running") == 0) {
        tell(ctl, "job %" PRIu64 " is running. To watch it:", id);
        suggest(ctl, "kvsctl jobs show %" PRIu64, id);
    } else if (strcmp(state, "done") == 0) {
        tell(ctl, "%s", done);
    }
    if (has(job, "failure")) {
        return fail(ctl, REFUSED, "job %" PRIu64 " for %s failed%s%s: %s", id, subject,
                    has(job, "node") ? " on " : "", s_of(job, "node"), s_of(job, "failure"));
    }
    return strcmp(state, "done") == 0 || strcmp(state, "running") == 0
               ? DONE
               : fail(ctl, REFUSED, "job %" PRIu64 " for %s: %s", id, subject, state);
}

/* ---- kvsctl jobs ----------------------------------------------------------------------------- */

static enum outcome list_run(struct ctl *ctl)
{
    const json_t *jobs = json_object_get(ctl_get(ctl, "/v1/jobs"), "jobs"), *j;
    uint64_t running = 0, done, total;
    int is_counted;
    struct table t;

    if (put_response(ctl, jobs, "id")) {
        return ctl->outcome;
    }
    table_begin(&t, ctl, ">JOB|WHAT|SUBJECT|STATE|>DONE|BEGAN");
    for (size_t i = json_array_size(jobs); i > 0; i--) {
        j = json_array_get(jobs, i - 1);
        progress_of(j, &done, &total);
        /* For a job that has ended early, the cluster does not always know what was left. */
        is_counted = done < total || strcmp(s_of(j, "state"), "running") == 0 ||
                     strcmp(s_of(j, "state"), "done") == 0;
        running += strcmp(s_of(j, "state"), "running") == 0;
        TABLE_ROW(&t, strcmp(s_of(j, "state"), "failed") == 0 || has(j, "waits_for") ? '!' : ' ',
                  textf(ctl, "%" PRIu64, u_of(j, "id")), kind_of(j), subject_of(ctl, j),
                  has(j, "waits_for") ? textf(ctl, "waiting for %s", holdup_of(ctl, j))
                                      : s_of(j, "state"),
                  is_counted ? textf(ctl, "%" PRIu64 " of %" PRIu64, done, total) : "",
                  time_text(ctl, u_of(j, "created_at")));
    }
    (void)printf("%s: %s.\n", cluster_name(ctl),
                 running > 0 ? plural(ctl, running, "job runs", "jobs run")
                             : "no jobs are running");
    table_print_below(&t);
    return DONE;
}

/* Returns the path of the job named on the command line, or NULL after printing the reason. */
static const char *job_path(struct ctl *ctl, const char *rest)
{
    const char *word = ctl->line.words[0];
    uint64_t id;

    if (kvs_u64_parse(kvs_slice_str(word), &id) != 0) {
        (void)fail(ctl, MISUSED, "expected the number of a job, not '%s'. To list them:", word);
        advise(ctl, "kvsctl jobs");
        return NULL;
    }
    return textf(ctl, "/v1/jobs/%" PRIu64 "%s", id, rest);
}

static enum outcome show_run(struct ctl *ctl)
{
    const char *path = job_path(ctl, ""), *subject;
    const json_t *job = path == NULL ? NULL : ctl_get(ctl, path);

    if (put_response(ctl, job, "id")) {
        return ctl->outcome;
    }
    subject = subject_of(ctl, job);
    if (strcmp(s_of(job, "state"), "running") == 0) {
        return job_follow(ctl, job, subject, textf(ctl, "%s of %s is done", kind_of(job), subject));
    }
    (void)printf("%s of %s: %s at %s\n", kind_of(job), subject, s_of(job, "state"),
                 time_text(ctl, u_of(job, "finished_at")));
    if (has(job, "failure")) {
        (void)printf("Reason%s%s: %s\n", has(job, "node") ? " on " : "", s_of(job, "node"),
                     s_of(job, "failure"));
    }
    return DONE;
}

static enum outcome cancel_run(struct ctl *ctl)
{
    const char *path = job_path(ctl, "/cancel");
    const json_t *job = path == NULL ? NULL : ctl_send(ctl, "POST", path, NULL);

    if (!put_response(ctl, job, "id")) {
        tell(ctl, "canceled the %s of %s", noun_of(job), subject_of(ctl, job));
    }
    return ctl->outcome;
}

const struct command JOBS_COMMANDS[] = {
    {"jobs", "list", NULL, "list running and recent jobs", NULL, "kvsctl jobs", list_run,
     COMMAND_FIRST, NULL},
    {"jobs", "show", "JOB", "follow a job until it ends", NULL, "kvsctl jobs show 214", show_run, 0,
     NULL},
    {"jobs", "cancel", "JOB", "cancel a job and undo it if possible", NULL,
     "kvsctl jobs cancel 214", cancel_run, 0, NULL},
    {.noun = NULL},
};
