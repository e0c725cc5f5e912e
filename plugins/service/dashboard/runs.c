/* SPDX-License-Identifier: MIT
 *
 * The lists of load tests and mock data; see runs.h.
 *
 * Requests arrive on any loop and only read the JSON text of a run. The work is done on RUNS_LOOP,
 * which replaces the text. */
#include <inttypes.h>
#include <stdio.h>

#include "kvs/files.h"
#include "runs.h"

#define FOLDER    "dashboard"
#define PATH_SIZE 80u
#define MOCK_MAX  4u /* maximum number of mock data runs at a time */

const char *const RUN_STATES[] = {"running", "done", "stopped", "failed"};

static const struct {
    const char *name; /* in paths, responses and file names */
    uint32_t at_once, needs;
    int (*new)(struct run *run, const json_t *settings, struct kvs_error *err);
    json_t *(*told)(struct run *run);
    void (*begin)(struct run *run);
    void (*free)(struct run *run);
} KINDS[RUN_KINDS] = {
    {"loadtests", 1, KVS_ACCESS_OPERATOR, load_new, load_told, load_begin, load_free},
    {"mockdata", MOCK_MAX, KVS_ACCESS_WRITER, mock_new, mock_told, mock_begin, mock_free},
};

struct runs {
    struct kvs_queue *queue; /* writes files */
    pthread_mutex_t lock;    /* no other lock is taken while it is held */
    struct run *newest[RUN_KINDS];
    uint64_t last_id[RUN_KINDS];
    uint32_t going, draining;
    void (*drained)(void *arg);
    void *drained_arg;
    struct room room;
    struct leftovers leftovers;
};

struct room *runs_room(struct dashboard *d)
{
    return &d->runs->room;
}

struct leftovers *runs_leftovers(struct dashboard *d)
{
    return &d->runs->leftovers;
}

/* ---- files ----------------------------------------------------------------------------------- */

struct save {
    struct kvs_work work;
    struct dashboard *d;
    char path[PATH_SIZE];
    struct kvs_buf text; /* empty: delete the file */
};

static void save_run(struct kvs_work *work)
{
    struct save *s = KVS_CONTAINER_OF(work, struct save, work);
    const struct kvs_host *host = s->d->host;
    struct kvs_error err = {0};
    int rc = s->text.len > 0 ? file_write(host, s->path, kvs_buf_slice(&s->text), &err)
                             : host->fs->remove(host->fs->ctx, s->path, &err);

    if (rc != 0 && rc != KVS_ENOTFOUND) {
        KVS_LOG(host, KVS_LOG_WARN, "result_not_kept", "file=%s reason='%s'", s->path, err.msg);
    }
    kvs_buf_fini(&s->text);
    kvs_free(host, &dashboard_memory, s, sizeof *s);
}

void runs_save(struct dashboard *d, const char *name, struct kvs_slice text)
{
    struct save *s =
        d->runs->queue == NULL ? NULL : kvs_calloc(d->host, &dashboard_memory, sizeof *s);

    if (s == NULL) {
        return; /* the server is stopping or out of memory: the result is not saved */
    }
    s->d = d;
    kvs_buf_init(&s->text, d->host, &dashboard_memory);
    kvs_buf_append(&s->text, text.ptr, text.len);
    (void)snprintf(s->path, sizeof s->path, FOLDER "/%s", name);
    s->work.reply_loop = KVS_LOOP_NONE;
    s->work.run = save_run;
    d->host->queue_submit(d->host->ctx, d->runs->queue, &s->work);
}

/* Saves the text in the file of a run, or deletes the file. */
static void save(struct dashboard *d, uint32_t kind, uint64_t id, struct kvs_slice text)
{
    char name[PATH_SIZE - sizeof FOLDER];

    (void)snprintf(name, sizeof name, "%s-%" PRIu64 ".json", KINDS[kind].name, id);
    runs_save(d, name, text);
}

/* ---- runs ------------------------------------------------------------------------------------ */

static void run_free(struct run *run)
{
    const struct kvs_host *host = run->d->host;

    if (run->work != NULL) {
        KINDS[run->kind].free(run);
    }
    kvs_free(host, &dashboard_memory, run->text, run->text_size);
    kvs_free(host, &dashboard_memory, run, sizeof *run);
}

static int append(const char *bytes, size_t n, void *arg)
{
    kvs_buf_append(arg, bytes, n);
    return 0;
}

/* Replaces the run's text with the JSON object. Returns the old text, and its size in *size. */
static char *retell(struct run *run, json_t *take_o, size_t *size)
{
    struct kvs_buf b;
    char *old = run->text;
    int rc;

    *size = run->text_size;
    kvs_buf_init(&b, run->d->host, &dashboard_memory);
    rc = json_dump_callback(take_o, append, &b, JSON_COMPACT | JSON_REAL_PRECISION(6));
    json_decref(take_o);
    kvs_buf_append(&b, "", 1);
    if (rc != 0 || b.failed) {
        kvs_buf_fini(&b);
        *size = 0;
        return NULL; /* keep the old text */
    }
    run->text = b.ptr;
    run->text_size = b.cap;
    return old;
}

void run_abort(struct run *run)
{
    __atomic_store_n(&run->is_aborted, 1, __ATOMIC_RELAXED);
    __atomic_store_n(&run->stop, 1, __ATOMIC_RELAXED);
}

int run_stopped(const struct run *run)
{
    return __atomic_load_n(&run->stop, __ATOMIC_RELAXED) != 0;
}

void run_tell(struct run *run, json_t *take_o)
{
    struct runs *runs = run->d->runs;
    size_t size;
    char *old;

    (void)pthread_mutex_lock(&runs->lock);
    old = retell(run, take_o, &size);
    (void)pthread_mutex_unlock(&runs->lock);
    kvs_free(run->d->host, &dashboard_memory, old, size);
}

void run_end(struct run *run, json_t *take_o)
{
    struct runs *runs = run->d->runs;
    void (*drained)(void *arg) = NULL;

    run_tell(run, take_o);
    KINDS[run->kind].free(run);
    run->work = NULL;
    save(run->d, run->kind, run->id, kvs_slice_str(run->text));
    (void)pthread_mutex_lock(&runs->lock);
    run->going = 0; /* from now on it may be deleted */
    if (--runs->going == 0 && runs->draining) {
        drained = runs->drained;
        runs->drained = NULL;
    }
    (void)pthread_mutex_unlock(&runs->lock);
    if (drained != NULL) {
        drained(runs->drained_arg);
    }
}

static void begin(struct kvs_task *task)
{
    struct run *run = KVS_CONTAINER_OF(task, struct run, task);

    KINDS[run->kind].begin(run);
}

/* ---- start and stop -------------------------------------------------------------------------- */

/* Loads a saved run from a file such as "loadtests-12.json". */
static int on_name(void *arg, const char *name)
{
    struct dashboard *d = arg;
    struct run *run, **at;
    struct kvs_slice text;
    char path[PATH_SIZE];
    uint64_t id = 0;
    uint32_t kind;
    json_t *o;

    leftovers_take_file(d, name);
    for (kind = 0; kind < RUN_KINDS; kind++) {
        size_t n = strlen(KINDS[kind].name), end = strcspn(name, ".");

        if (end > n + 1 && strncmp(name, KINDS[kind].name, n) == 0 &&
            strcmp(name + end, ".json") == 0 &&
            kvs_u64_parse(kvs_slice(name + n + 1, end - n - 1), &id) == 0) {
            break;
        }
    }
    (void)snprintf(path, sizeof path, FOLDER "/%.60s", name);
    if (kind == RUN_KINDS || file_read(d->host, path, 1u << 20, &text, NULL) != 0) {
        return 0;
    }
    o = json_loadb(text.ptr, text.len, 0, NULL);
    run = o == NULL ? NULL : kvs_calloc(d->host, &dashboard_memory, sizeof *run);
    json_decref(o);
    if (run == NULL) {
        KVS_LOG(d->host, KVS_LOG_WARN, "result_unreadable", "file=%s: ignoring it", path);
        kvs_free(d->host, &dashboard_memory, (void *)(uintptr_t)text.ptr, text.len + 1);
        return 0;
    }
    run->d = d;
    run->kind = kind;
    run->id = id;
    run->text = (char *)(uintptr_t)text.ptr;
    run->text_size = text.len + 1;
    for (at = &d->runs->newest[kind]; *at != NULL && (*at)->id > id; at = &(*at)->next) {
    }
    run->next = *at;
    *at = run;
    d->runs->last_id[kind] = d->runs->newest[kind]->id;
    return 0;
}

int runs_start(struct dashboard *d, struct kvs_error *err)
{
    const struct kvs_fs *fs = d->host->fs;
    int rc;

    d->runs = kvs_calloc(d->host, &dashboard_memory, sizeof *d->runs);
    if (d->runs == NULL) {
        return kvs_err(err, KVS_ENOMEM, "out of memory");
    }
    (void)pthread_mutex_init(&d->runs->lock, NULL);
    rc = kvs_fs_make_folder(fs, FOLDER, err);
    rc = rc != 0 ? rc : fs->list(fs->ctx, FOLDER, on_name, d, err);
    rc = rc != 0 ? rc : d->host->queue_new(d->host->ctx, "dashboard-runs", 0, &d->runs->queue, err);
    if (rc == 0) {
        d->host->run_on(d->host->ctx, RUNS_LOOP, leftovers_start, d);
    }
    return rc;
}

void runs_drain(struct dashboard *d, void (*done)(void *arg), void *arg)
{
    struct runs *runs = d->runs;
    uint32_t going;

    (void)pthread_mutex_lock(&runs->lock);
    runs->draining = 1;
    runs->drained = done;
    runs->drained_arg = arg;
    going = runs->going;
    for (uint32_t kind = 0; kind < RUN_KINDS; kind++) {
        for (struct run *run = runs->newest[kind]; run != NULL; run = run->next) {
            __atomic_store_n(&run->stop, 1, __ATOMIC_RELAXED);
        }
    }
    (void)pthread_mutex_unlock(&runs->lock);
    if (going == 0) {
        done(arg);
    }
}

static void stop_on_loop(void *arg)
{
    struct dashboard *d = arg;

    leftovers_stop(d);
    d->runs->queue = NULL; /* results from now on are not saved */
}

void runs_stop(struct dashboard *d)
{
    struct kvs_queue *queue = d->runs == NULL ? NULL : d->runs->queue;

    if (queue != NULL) {
        d->host->run_on(d->host->ctx, RUNS_LOOP, stop_on_loop, d);
        d->host->queue_free(d->host->ctx, queue);
    }
}

void runs_free(struct dashboard *d)
{
    for (uint32_t kind = 0; d->runs != NULL && kind < RUN_KINDS; kind++) {
        while (d->runs->newest[kind] != NULL) {
            struct run *run = d->runs->newest[kind];

            d->runs->newest[kind] = run->next;
            run_free(run);
        }
    }
    if (d->runs != NULL) {
        (void)pthread_mutex_destroy(&d->runs->lock);
        kvs_free(d->host, &dashboard_memory, d->runs, sizeof *d->runs);
        d->runs = NULL;
    }
}

/* ---- requests -------------------------------------------------------------------------------- */

/* A path such as "/loadtests", "/loadtests/12" or "/loadtests/12/stop". */
struct place {
    uint32_t kind; /* RUN_KINDS: another path */
    uint32_t all, stop;
    uint64_t id;
};

static struct place place_of(struct kvs_slice path)
{
    struct place p = {.kind = RUN_KINDS};

    for (uint32_t kind = 0; kind < RUN_KINDS; kind++) {
        size_t n = strlen(KINDS[kind].name) + 1;
        const char *slash;

        if (path.len < n || memcmp(path.ptr + 1, KINDS[kind].name, n - 1) != 0 ||
            (path.len > n && path.ptr[n] != '/')) {
            continue;
        }
        p.kind = kind;
        p.all = path.len == n;
        if (p.all) {
            break;
        }
        path = kvs_slice(path.ptr + n + 1, path.len - n - 1);
        slash = path.len == 0 ? NULL : memchr(path.ptr, '/', path.len);
        p.stop = slash != NULL && path.len - (size_t)(slash - path.ptr) == 5 &&
                 memcmp(slash, "/stop", 5) == 0;
        if (kvs_u64_parse(kvs_slice(path.ptr, path.len - (p.stop ? 5 : 0)), &p.id) != 0) {
            p.id = 0; /* 0: no run has this id */
        }
        break;
    }
    return p;
}

int runs_is(struct kvs_slice path)
{
    return place_of(path).kind != RUN_KINDS;
}

uint32_t runs_need(struct kvs_slice path)
{
    uint32_t kind = place_of(path).kind;

    return kind < RUN_KINDS ? KINDS[kind].needs : KVS_ACCESS_ADMIN;
}

static void reply(struct dashboard *d, struct kvs_request *req, uint32_t status, struct kvs_buf *b)
{
    kvs_buf_append(b, "\n", 1);
    respond_json(req, status, b);
    answer(d, req);
}

/* Runs name tables, so a token for some tables sees only its own. Which tables a pass covers, only
 * the cluster knows. */
static int is_visible(const struct run *run, const struct user *user)
{
    return !is_guest(user) || user->token == TOKEN_FOR_ALL ||
           strcmp(run->user.authorization, user->authorization) == 0;
}

/* Responds with a list such as {"loadtests":[..]}. */
static void serve_list(struct dashboard *d, struct kvs_request *req, uint32_t kind,
                       const struct user *user)
{
    struct kvs_buf b;

    kvs_buf_init(&b, d->host, &dashboard_memory);
    kvs_buf_printf(&b, "{\"%s\":[", KINDS[kind].name);
    (void)pthread_mutex_lock(&d->runs->lock);
    for (struct run *run = d->runs->newest[kind]; run != NULL; run = run->next) {
        if (is_visible(run, user)) {
            kvs_json_comma(&b);
            kvs_buf_append_str(&b, run->text);
        }
    }
    (void)pthread_mutex_unlock(&d->runs->lock);
    kvs_buf_append_str(&b, "]}");
    reply(d, req, 200, &b);
}

/* Adds a run to the list, unless too many are running. If the list is full, removes the oldest
 * finished run and returns it in *ret_old, for the caller to free. runs->lock must be held. */
static int insert(struct runs *runs, struct run *run, struct run **ret_old, struct kvs_error *err)
{
    uint32_t going = 0, count = 0;
    struct run **last = NULL;

    *ret_old = NULL;
    for (struct run **at = &runs->newest[run->kind]; *at != NULL; at = &(*at)->next) {
        going += (*at)->going;
        last = (*at)->going ? last : at;
        count++;
    }
    if (runs->draining || going >= KINDS[run->kind].at_once) {
        return kvs_err(err, KVS_ECONFLICT, "%s",
                       runs->draining ? "the dashboard's server is stopping"
                       : run->kind == RUN_LOAD
                           ? "a load test is already running, and two would "
                             "distort each other: stop it or wait"
                           : "four runs are already in progress: stop one or wait");
    }
    if (count >= RUNS_KEPT && last != NULL) {
        *ret_old = *last;
        *last = (*last)->next;
    }
    runs->last_id[run->kind] = run->id;
    run->next = runs->newest[run->kind];
    runs->newest[run->kind] = run;
    run->going = 1;
    runs->going++;
    return 0;
}

static int start(struct dashboard *d, struct run *run, struct kvs_request *req,
                 struct kvs_error *err)
{
    json_error_t where;
    json_t *settings = json_loadb(req->body.ptr, req->body.len, JSON_REJECT_DUPLICATES, &where);
    struct run *old = NULL;
    size_t size = 0;
    int rc;

    if (!json_is_object(settings)) {
        rc = kvs_err(err, KVS_EINVAL, "expected a JSON object with settings%s%.100s",
                     settings == NULL ? ": " : "", settings == NULL ? where.text : "");
        json_decref(settings);
        return rc;
    }
    rc = KINDS[run->kind].new(run, settings, err);
    json_decref(settings);
    if (rc != 0) {
        return rc;
    }
    run->started_at = kvs_now_ms(d->host);
    (void)pthread_mutex_lock(&d->runs->lock);
    run->id = d->runs->last_id[run->kind] + 1;
    (void)retell(run, KINDS[run->kind].told(run), &size);
    rc = run->text == NULL ? KVS_ENOMEM : insert(d->runs, run, &old, err);
    (void)pthread_mutex_unlock(&d->runs->lock);
    if (old != NULL) {
        save(d, old->kind, old->id, kvs_slice(NULL, 0));
        run_free(old);
    }
    return rc;
}

static void serve_start(struct dashboard *d, struct kvs_request *req, uint32_t kind,
                        const struct user *user)
{
    struct run *run = kvs_calloc(d->host, &dashboard_memory, sizeof *run);
    struct kvs_error err = {0};
    struct kvs_buf b;
    int rc = KVS_ENOMEM;

    if (run != NULL) {
        run->d = d;
        run->kind = kind;
        run->user = *user;
        rc = start(d, run, req, &err);
    }
    if (rc != 0) {
        if (run != NULL) {
            run_free(run);
        }
        kvs_problem_code(req, rc, err.msg[0] == '\0' ? "out of memory" : err.msg);
        answer(d, req);
        return;
    }
    KVS_LOG(d->host, KVS_LOG_INFO, "run_started", "kind=%s id=%" PRIu64 " who=%s", KINDS[kind].name,
            run->id, user->name);
    kvs_buf_init(&b, d->host, &dashboard_memory);
    kvs_buf_append_str(&b, run->text);
    run->task.run = begin;
    kvs_post(d->host, RUNS_LOOP, &run->task);
    reply(d, req, 202, &b);
}

static void serve_one(struct dashboard *d, struct kvs_request *req, const struct place *p,
                      const struct user *user)
{
    struct run **at, *gone = NULL;
    struct kvs_buf b;
    int found, going = 0;

    kvs_buf_init(&b, d->host, &dashboard_memory);
    (void)pthread_mutex_lock(&d->runs->lock);
    for (at = &d->runs->newest[p->kind]; *at != NULL && (*at)->id != p->id; at = &(*at)->next) {
    }
    found = *at != NULL && is_visible(*at, user);
    if (found) {
        kvs_buf_append_str(&b, (*at)->text);
        going = (int)(*at)->going;
        if (p->stop) {
            __atomic_store_n(&(*at)->stop, 1, __ATOMIC_RELAXED);
        } else if (req->verb == KVS_VERB_DELETE && !going) {
            gone = *at;
            *at = gone->next;
        }
    }
    (void)pthread_mutex_unlock(&d->runs->lock);
    if (!found || (req->verb == KVS_VERB_DELETE && going)) {
        kvs_buf_fini(&b);
        answer_problem(d, req, found ? 409 : 404, found ? "conflict" : "not_found",
                       found ? "it is still running: stop it first"
                             : "there is no run with this id");
    } else if (gone != NULL) {
        kvs_buf_fini(&b);
        save(d, gone->kind, gone->id, kvs_slice(NULL, 0));
        run_free(gone);
        req->response.status = 204;
        answer(d, req);
    } else {
        reply(d, req, p->stop ? 202 : 200, &b);
    }
}

void runs_serve(struct dashboard *d, struct kvs_request *req, const struct user *user)
{
    struct place p = place_of(path_of(req));
    int read = req->verb == KVS_VERB_GET || req->verb == KVS_VERB_HEAD;

    if (p.all && read) {
        serve_list(d, req, p.kind, user);
    } else if (p.all && req->verb == KVS_VERB_POST) {
        serve_start(d, req, p.kind, user);
    } else if (!p.all &&
               (p.stop ? req->verb == KVS_VERB_POST : read || req->verb == KVS_VERB_DELETE)) {
        serve_one(d, req, &p, user);
    } else {
        kvs_response_header(req, "Allow",
                            p.all    ? "GET, HEAD, POST"
                            : p.stop ? "POST"
                                     : "GET, HEAD, DELETE");
        answer_problem(d, req, 405, "method_not_allowed", "this path does not support this method");
    }
}

/* ---- settings -------------------------------------------------------------------------------- */

int setting_known(const json_t *o, const char *const *names, struct kvs_error *err)
{
    const char *name;
    json_t *v;

    json_object_foreach((json_t *)(uintptr_t)o, name, v)
    {
        char guess[KVS_GUESS_SIZE];

        if (kvs_word_index(kvs_slice_str(name), names) < 0) {
            return kvs_err(err, KVS_EINVAL, "there is no setting '%.60s'%s", name,
                           kvs_guess(kvs_slice_str(name), names, guess));
        }
    }
    return 0;
}

int setting_number(const json_t *o, const char *name, uint64_t min, uint64_t max, uint64_t fallback,
                   uint64_t *ret, struct kvs_error *err)
{
    const json_t *v = json_object_get(o, name);

    *ret = v == NULL ? fallback : (uint64_t)json_integer_value(v);
    if (v != NULL &&
        (!json_is_integer(v) || json_integer_value(v) < 0 || *ret < min || *ret > max)) {
        return kvs_err(err, KVS_EINVAL, "'%s' must be a whole number from %" PRIu64 " to %" PRIu64,
                       name, min, max);
    }
    return 0;
}

int setting_word(const json_t *o, const char *name, const char *const *words, uint32_t *ret,
                 struct kvs_error *err)
{
    const json_t *v = json_object_get(o, name);
    const char *text = json_string_value(v);

    *ret = 0;
    while (v != NULL && words[*ret] != NULL && (text == NULL || strcmp(text, words[*ret]) != 0)) {
        ++*ret;
    }
    return words[*ret] != NULL ? 0
                               : kvs_err(err, KVS_EINVAL, "'%s' must be one of %s, %s, %s", name,
                                         words[0], words[1], words[2]);
}

int setting_table(const json_t *o, char ret[KVS_TABLE_NAME_SIZE_MAX + 1], struct kvs_error *err)
{
    const json_t *v = json_object_get(o, "table");
    const char *name = v == NULL ? "" : json_string_value(v);
    static const char GOOD[] = "abcdefghijklmnopqrstuvwxyz0123456789_-";

    if (name == NULL || strlen(name) > KVS_TABLE_NAME_SIZE_MAX ||
        name[strspn(name, GOOD)] != '\0' || (name[0] != '\0' && (name[0] < 'a' || name[0] > 'z'))) {
        return kvs_err(err, KVS_EINVAL,
                       "'table' must be a name of lower-case letters, digits, - and _");
    }
    (void)snprintf(ret, KVS_TABLE_NAME_SIZE_MAX + 1, "%s", name);
    return 0;
}
