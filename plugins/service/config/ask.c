/* SPDX-License-Identifier: MIT
 *
 * Answers requests for configurations and files; see config.h. The steps of a request:
 *
 *   step      on its loop. For the served label: 304, wait, or a cached response. Otherwise ..
 *   work      on the read queue or the slow one: find the commit, read the files, make the response
 *             or a problem
 *   finish    on its loop again: answer, or wait for a change of another label
 *
 * Waiting requests are checked again whenever a new view arrives. Right after startup, all requests
 * wait a few seconds for the first view, because some clients interpret a 503 as "nothing is
 * configured". For the same reason, a request for an unknown label, or one that finds the mirror
 * damaged, waits for a fetch and is then tried once more. */
#include <stdatomic.h>
#include <stdio.h>

#include "config.h"
#include "kvs/batch.h" /* kvs_crc32c */

#define FIRST_LOOK_NS 5000000000u /* how long requests wait for the first view */
#define FETCH_WAIT_NS 5000000000u /* and for a fetch that they have asked for */

/* A cached response, shared by the requests that get it. */
struct config_answer {
    _Atomic uint32_t refs;
    uint32_t key_len, body_len;
    const struct kvs_host *host;
    uint64_t rights; /* of the callers that may get it */
    char version[CONFIG_COMMIT_SIZE], content[CONFIG_COMMIT_SIZE], etag[CONFIG_ETAG_SIZE];
    char bytes[]; /* key, body */
};

static enum door door_of(const struct kvs_request *req)
{
    return (req->method->flags & KVS_METHOD_FOREIGN) != 0 ? DOOR_SPRING : DOOR_OWN;
}

/* ---- cached responses ------------------------------------------------------------------------ */

static void answer_unref(void *arg)
{
    struct config_answer *w = arg;

    if (w != NULL && atomic_fetch_sub_explicit(&w->refs, 1, memory_order_acq_rel) == 1) {
        kvs_free(w->host, &config_memory, w, sizeof *w + w->key_len + w->body_len);
    }
}

/* The commit alone would not do: a body also depends on the settings, the keys and other labels.
 * The request counts because the same text under another path is a different resource. */
static void make_etag(const struct config_ask *a, struct kvs_slice body,
                      char etag[CONFIG_ETAG_SIZE])
{
    (void)snprintf(etag, CONFIG_ETAG_SIZE, "\"%s-%016llx\"", a->version,
                   (unsigned long long)keys_hash(&a->loop->self->keys, a->key, body));
}

static struct config_answer *answer_new(const struct config_ask *a, struct kvs_slice body)
{
    const struct kvs_host *host = a->loop->self->host;
    struct config_answer *w = kvs_alloc(host, &config_memory, sizeof *w + a->key.len + body.len);

    if (w != NULL) {
        *w = (struct config_answer){
            1, (uint32_t)a->key.len, (uint32_t)body.len, host, a->rights, "", "", ""};
        memcpy(w->version, a->version, sizeof w->version);
        memcpy(w->content, a->content, sizeof w->content);
        make_etag(a, body, w->etag);
        memcpy(w->bytes, a->key.ptr, a->key.len);
        if (body.len > 0) { /* an empty file has no buffer */
            memcpy(w->bytes + a->key.len, body.ptr, body.len);
        }
    }
    return w;
}

static struct config_answer **cache_slot(const struct config_ask *a)
{
    uint32_t hash = kvs_crc32c((uint32_t)a->rights, a->key.ptr, a->key.len);

    return &a->loop->cache[hash % CONFIG_CACHE_SLOTS];
}

static struct config_answer *cache_get(const struct config_ask *a)
{
    struct config_answer *w = *cache_slot(a);

    if (w == NULL || w->rights != a->rights ||
        !kvs_slice_eq(a->key, kvs_slice(w->bytes, w->key_len)) ||
        memcmp(w->content, a->content, sizeof w->content) != 0) {
        return NULL;
    }
    (void)atomic_fetch_add_explicit(&w->refs, 1, memory_order_relaxed);
    return w;
}

static size_t size_of(const struct config_answer *w)
{
    return w == NULL ? 0 : sizeof *w + w->key_len + w->body_len;
}

static void cache_put(const struct config_ask *a, struct config_answer *w)
{
    struct config_answer **slot = cache_slot(a);

    if (w->body_len > CONFIG_CACHED_SIZE_MAX) {
        return;
    }
    if (a->loop->cached - size_of(*slot) + size_of(w) > CONFIG_CACHED_TOTAL_MAX) {
        ask_cache_clear(a->loop);
    }
    a->loop->cached += size_of(w) - size_of(*slot);
    answer_unref(*slot);
    (void)atomic_fetch_add_explicit(&w->refs, 1, memory_order_relaxed);
    *slot = w;
}

void ask_cache_clear(struct config_loop *loop)
{
    for (uint32_t i = 0; i < CONFIG_CACHE_SLOTS; i++) {
        answer_unref(loop->cache[i]);
        loop->cache[i] = NULL;
    }
    loop->cached = 0;
}

/* ---- responses ------------------------------------------------------------------------------- */

static void complete(const struct config_ask *a)
{
    kvs_complete(a->loop->self->host, a->req);
}

/* Adds the ETag to the response. The host compares it with the one that the client has. */
static void put_etag(struct config_ask *a, const char *etag)
{
    kvs_response_header(a->req, "ETag", kvs_arena_xstrdup(&a->req->arena, kvs_slice_str(etag)));
    kvs_response_header(a->req, "Cache-Control", "private, no-cache");
}

static void respond(struct config_ask *a, struct config_answer *take_answer)
{
    struct kvs_response *r = &a->req->response;

    put_etag(a, take_answer->etag);
    /* Browsers must not run the file as a page or script of this server. */
    if (a->make == make_file || a->make == make_plain) {
        kvs_response_header(a->req, "X-Content-Type-Options", "nosniff");
        kvs_response_header(a->req, "Content-Security-Policy", "sandbox");
    }
    r->status = 200;
    r->content_type = a->content_type;
    r->body = kvs_slice(take_answer->bytes + take_answer->key_len, take_answer->body_len);
    r->body_free = answer_unref;
    r->body_arg = take_answer;
    complete(a);
}

/* Refuses a request. Clients of Spring Cloud Config interpret a 404 as "nothing is configured" and
 * start without configuration, so this status is only used if something does not exist. */
static void refuse(struct kvs_request *req, int rc, const char *detail)
{
    static const struct {
        int rc;
        struct kvs_problem problem;
    } KINDS[] = {
        {KVS_ENOTFOUND, {.status = 404, .code = "not_found"}},
        {KVS_EACCES, {.status = 404, .code = "not_found"}},
        {CONFIG_EFOREIGN, {.status = 403, .code = "forbidden"}},
        {KVS_ECONFLICT, {.status = 409, .code = "conflict"}},
        {KVS_ETOOMANY, {.status = 409, .code = "conflict"}},
        {KVS_ETOOBIG, {.status = 413, .code = "too_large", .limit = CONFIG_FILE_MAX}},
        {KVS_EFORMAT, {.status = 415, .code = "unsupported_media"}},
        {KVS_EINVAL, {.status = 400, .code = "malformed"}},
    };

    if (door_of(req) == DOOR_SPRING && (rc == KVS_ECONFLICT || rc == KVS_ETOOMANY)) {
        kvs_refuse(req, 500, "internal", "%s", detail);
        return;
    }
    for (size_t i = 0; i < KVS_ARRAY_COUNT(KINDS); i++) {
        if (KINDS[i].rc == rc) {
            kvs_problem(req, &KINDS[i].problem, "%s", detail);
            return;
        }
    }
    kvs_problem(req, &(struct kvs_problem){.status = 503, .code = "not_ready", .retryable = 1},
                "%s", detail);
}

/* ---- waiting --------------------------------------------------------------------------------- */

/* The client has this response already, so only its ETag is needed. */
static void keep_etag(struct config_ask *a, struct config_answer *take_answer)
{
    memcpy(a->etag, take_answer->etag, sizeof a->etag);
    answer_unref(take_answer);
    a->unchanged = 1;
}

static void answer_unchanged(struct config_ask *a)
{
    if (a->etag[0] != '\0') {
        put_etag(a, a->etag);
    }
    a->req->response.status = 304; /* the client has sent this version in `after` */
    complete(a);
}

/* Answers a request that waited while nothing changed. */
static void answer_nothing(struct config_ask *a)
{
    const struct config_view *view = a->loop->view;

    if (view != NULL && view->version[0] != '\0') {
        answer_unchanged(a);
        return;
    }
    refuse(a->req, KVS_ESTATE,
           view == NULL ? "the repository has not been read yet" : view->why_not);
    complete(a);
}

static void ask_step(struct config_ask *a);

static void on_resume(struct kvs_wait *w, uint32_t why)
{
    struct config_ask *a = KVS_CONTAINER_OF(w, struct config_ask, wait);

    LIST_REMOVE(a, others);
    if (why == KVS_WAKE_READY || (why != KVS_WAKE_CANCELED && a->fetch == FETCH_AWAITED)) {
        ask_step(a);
    } else if (why == KVS_WAKE_CANCELED) {
        kvs_no_client(a->req);
        complete(a);
    } else {
        answer_nothing(a);
    }
}

/* Returns 0 if that time has passed. */
static int wait_for_view(struct config_ask *a, uint64_t until_ns)
{
    const struct kvs_host *host = a->loop->self->host;
    uint64_t now = kvs_mono_ns(host);

    if (now >= until_ns) {
        return 0;
    }
    LIST_INSERT_HEAD(&a->loop->waiting, a, others);
    a->wait.resume = on_resume;
    kvs_suspend(host, a->req, &a->wait, (until_ns - now + 999999) / 1000000);
    return 1;
}

static void wait_begin(struct config_ask *a, uint64_t until_ns)
{
    if (!wait_for_view(a, until_ns)) {
        answer_nothing(a);
    }
}

void ask_view_changed(struct config_loop *loop, struct config_view *take_view)
{
    if (loop->view == NULL ||
        memcmp(&loop->view->contents, &take_view->contents, sizeof take_view->contents) != 0) {
        ask_cache_clear(loop);
    }
    config_view_unref(loop->view);
    loop->view = take_view;
    for (struct config_ask *a = LIST_FIRST(&loop->waiting); a != NULL; a = LIST_NEXT(a, others)) {
        kvs_wake(loop->self->host, &a->wait);
    }
}

/* ---- the read queue -------------------------------------------------------------------------- */

static int make_text(struct config_ask *a, git_repository *repo, struct kvs_buf *b,
                     struct kvs_error *err)
{
    int rc;

    kvs_buf_clear(b);
    kvs_arena_init(&a->arena, a->loop->self->host, NULL, 0);
    rc = a->make(a, repo, b, err);
    if (kvs_arena_failed(&a->arena)) { /* an incomplete response must not get into the cache */
        rc = kvs_err(err, KVS_ENOMEM, "out of memory");
    }
    kvs_arena_fini(&a->arena);
    return rc;
}

/* Compares the response with one made only from the commit `version`. If they are equal, returns 1
 * with the response in b. */
static int make_as_version(struct config_ask *a, git_repository *repo, struct kvs_buf *b)
{
    struct config_ask alone = *a;
    struct kvs_buf text;
    int same;

    memcpy(alone.commit, a->version, sizeof alone.commit);
    memcpy(alone.content, a->version, sizeof alone.content);
    kvs_buf_init(&text, b->host, b->tag);
    same = make_text(&alone, repo, &text, NULL) == 0 && make_text(a, repo, b, NULL) == 0 &&
           !text.failed && !b->failed && kvs_slice_eq(kvs_buf_slice(&text), kvs_buf_slice(b));
    kvs_buf_fini(&text);
    return same;
}

/* Makes the response, and finds the version to report. This is the served commit, unless a file is
 * invalid and an earlier commit alone gives the same response. */
static int make_named(struct config_ask *a, git_repository *repo, struct kvs_buf *b,
                      struct kvs_error *err)
{
    int has_documents = a->make != make_file && a->make != make_history;

    if (has_documents && strcmp(a->content, a->commit) != 0) {
        for (uint32_t i = 0; mirror_parent(repo, a->content, i, a->version); i++) {
            if (make_as_version(a, repo, b)) {
                return 0;
            }
        }
    }
    memcpy(a->version, a->commit, sizeof a->version);
    return make_text(a, repo, b, err);
}

/* Makes the response and stores it in a->answer. */
static int make(struct config_ask *a, git_repository *repo, struct kvs_error *err)
{
    const struct kvs_host *host = a->loop->self->host;
    struct kvs_buf b;
    int rc;

    kvs_buf_init(&b, host, &config_memory);
    rc = make_named(a, repo, &b, err);
    if (rc == 0) {
        a->answer = b.failed ? NULL : answer_new(a, kvs_buf_slice(&b));
        rc = a->answer == NULL ? KVS_ENOMEM : 0;
    }
    rc = rc == KVS_ENOMEM ? kvs_err(err, rc, "out of memory") : rc;
    kvs_buf_fini(&b);
    return rc;
}

/* Other labels are not checked in advance, but when a request meets the problem in `err`. */
static int make_from_good(struct config_ask *a, git_repository *repo, struct kvs_error *err)
{
    struct config *self = a->loop->self;
    const struct kvs_error problem = *err;
    int rc = check_needed(self, repo, a->commit, &a->who, door_of(a->req), a->content, err);

    if (rc != 0 || strcmp(a->content, a->commit) == 0) {
        return rc != 0 ? rc : KVS_ECONFLICT;
    }
    KVS_LOG(self->host, KVS_LOG_WARN, "label_broken", "label='%s' commit=%s first='%s'",
            a->who.label, a->commit, problem.msg);
    return make(a, repo, err);
}

/* The label may have been pushed since the last fetch. It is still a 404: only then do clients try
 * their next label, and they must be able to start while the repository is down. */
static void refuse_unsure(const struct config_ask *a)
{
    refuse(a->req, KVS_ENOTFOUND,
           kvs_arena_xprintf(&a->req->arena,
                             "the repository does not respond, and had no branch, tag or commit "
                             "'%s' at the last fetch",
                             a->who.label));
}

static void work(struct kvs_work *w)
{
    struct config_ask *a = KVS_CONTAINER_OF(w, struct config_ask, work);
    git_repository *repo = NULL;
    struct kvs_error err = {0};
    int rc = mirror_open(a->loop->self, a->loop->self->mirror, &repo, &err), is_unknown = 0;

    if (rc == 0 && !a->is_served) {
        rc = mirror_resolve(repo, a->who.label, a->commit, &err);
        is_unknown = rc == KVS_ENOTFOUND;
        memcpy(a->content, a->commit, sizeof a->content);
        memcpy(a->version, a->commit, sizeof a->version);
    }
    /* While files are invalid, the version is known only once the response has been made. */
    a->unchanged =
        rc == 0 && strcmp(a->commit, a->content) == 0 && kvs_slice_eq_str(a->after, a->commit);
    if (rc == 0 && (!a->unchanged || a->etag[0] == '\0')) {
        rc = make(a, repo, &err);
        rc = rc == KVS_ECONFLICT && !a->is_served ? make_from_good(a, repo, &err) : rc;
    }
    if (rc == KVS_ECORRUPT || rc == KVS_EIO) {
        a->loop->self->is_suspect = 1;
    }
    rc = a->unchanged ? 0 : rc; /* the client may be waiting for its first document */
    if (a->fetch == FETCH_NONE && (is_unknown || rc == KVS_ECORRUPT)) {
        a->fetch = FETCH_AWAITED;
    } else if (is_unknown && a->loop->self->is_damaged) {
        refuse(a->req, KVS_ECORRUPT, CONFIG_DAMAGED);
    } else if (is_unknown && a->fetch == FETCH_FAILED) {
        refuse_unsure(a);
    } else if (rc != 0) {
        refuse(a->req, rc, err.msg);
    }
    git_repository_free(repo);
}

static void finish(struct kvs_work *w)
{
    struct config_ask *a = KVS_CONTAINER_OF(w, struct config_ask, work);

    if (a->answer != NULL && a->is_served && a->is_cached) {
        cache_put(a, a->answer);
    }
    if (a->answer != NULL && (a->unchanged || kvs_slice_eq_str(a->after, a->version))) {
        keep_etag(a, a->answer);
        a->answer = NULL;
    }
    if (a->answer != NULL) {
        respond(a, a->answer);
    } else if (a->fetch == FETCH_AWAITED) {
        a->fetch_ns = config_sync_demand(a->loop->self);
        ask_step(a);
    } else if (!a->unchanged) {
        complete(a);
    } else if (a->loop->view != NULL && a->loop->view->serial != a->serial) {
        ask_step(a); /* a new view has arrived in the meantime */
    } else {
        wait_begin(a, a->wait_until_ns);
    }
}

/* ---- on the loop ----------------------------------------------------------------------------- */

/* Handles a request for the served label. Returns nonzero if the request was answered or is
 * waiting. */
static int step_served(struct config_ask *a)
{
    const struct config_view *view = a->loop->view;
    const char *content = view->contents.of[door_of(a->req)];
    struct config_answer *known;

    if (a->unchanged && strcmp(a->content, content) == 0) {
        wait_begin(a, a->wait_until_ns);
        return 1;
    }
    memcpy(a->commit, view->version, sizeof a->commit);
    memcpy(a->content, content, sizeof a->content);
    memcpy(a->version, view->version, sizeof a->version);
    known = a->is_cached ? cache_get(a) : NULL;
    if (known != NULL && kvs_slice_eq_str(a->after, known->version)) {
        keep_etag(a, known);
        wait_begin(a, a->wait_until_ns);
    } else if (known != NULL) {
        respond(a, known);
    }
    return known != NULL;
}

/* Tokens may be added while a request waits, so this is done before each attempt. */
static int rights_update(struct config_ask *a)
{
    const struct config *self = a->loop->self;
    const char *tables = a->req->tables;

    if (tables == NULL && a->make != make_applications) {
        return 0;
    }
    if (owners_update(self, a->req, &a->owners) != 0) {
        return KVS_ENOMEM;
    }
    if (tables != NULL) {
        a->rights =
            keys_hash(&self->keys, kvs_slice(tables, strlen(tables) + 1), a->owners.names) | 1;
    }
    return 0;
}

static void ask_step(struct config_ask *a)
{
    const struct config_view *view = a->loop->view;
    const struct config *self = a->loop->self;

    if (view == NULL || view->version[0] == '\0') {
        wait_begin(a, view == NULL || view->is_first_look ? a->req->start_ns + FIRST_LOOK_NS : 0);
        return;
    }
    if (a->fetch == FETCH_AWAITED) {
        if (view->looked_ns < a->fetch_ns && wait_for_view(a, a->fetch_ns + FETCH_WAIT_NS)) {
            return;
        }
        a->fetch = view->looked_ns >= a->fetch_ns && view->is_reachable ? FETCH_DONE : FETCH_FAILED;
    }
    if (rights_update(a) != 0) {
        refuse(a->req, KVS_ENOMEM, "out of memory");
        complete(a);
        return;
    }
    if (a->is_served && step_served(a)) {
        return;
    }
    a->serial = view->serial;
    a->work = (struct kvs_work){.reply_loop = a->loop->index, .run = work, .done = finish};
    self->host->queue_submit(self->host->ctx, a->make == make_history ? self->slow : self->read,
                             &a->work);
}

uint32_t ask_words(char *list, size_t len, const char **words, uint32_t word_max)
{
    char *p = list, *end = p + len;
    uint32_t count = 0;

    while (p <= end) {
        char *from = p;

        while (p < end && *p != ',') {
            char c = *p++;
            int letter = (c >= 'a' && c <= 'z') || (c >= 'A' && c <= 'Z') || (c >= '0' && c <= '9');

            if (!letter && (p == from + 1 || (c != '.' && c != '_' && c != '-'))) {
                return 0;
            }
        }
        if (p == from || count == word_max || p - from > (ptrdiff_t)CONFIG_NAME_MAX) {
            return 0;
        }
        words[count++] = from;
        *p++ = '\0';
    }
    return count;
}

struct config_ask *ask_new(struct config *self, struct kvs_request *req, const char *label)
{
    struct config_ask *a = kvs_arena_xcalloc(&req->arena, sizeof *a);

    a->req = req;
    a->loop = &self->loops[req->loop];
    a->application = a->profile = "";
    a->content_type = "application/json";
    a->who.label = label;
    a->who.owners = &a->owners;
    a->is_served = strcmp(label, self->label) == 0;
    return a;
}

void ask_step_as(struct config_ask *a, const char *const *key)
{
    size_t len = 0;
    char *text;

    for (const char *const *k = key; *k != NULL; k++) {
        len += strlen(*k) + 1;
    }
    text = kvs_arena_xcalloc(&a->req->arena, len + 2);
    a->key = kvs_slice(text, len + 1);
    *text++ = (char)('0' + a->flags);
    for (const char *const *k = key; *k != NULL; k++) {
        size_t n = strlen(*k) + 1; /* including the NUL as separator */

        memcpy(text, *k, n);
        text += n;
    }
    ask_step(a);
}

/* A problem may quote a value, so only those who may read a file get its details. */
static int problems_withhold(const struct config *self, struct kvs_request *req,
                             struct config_problems *problems)
{
    struct owners owners = {0};

    if (owners_update(self, req, &owners) != 0) {
        return KVS_ENOMEM;
    }
    for (uint32_t i = 0; i < problems->count && i < CONFIG_PROBLEM_MAX; i++) {
        struct config_problem *p = &problems->list[i];

        if (!owners_show_problem(self, &owners, p->path)) {
            (void)snprintf(p->text, sizeof p->text,
                           "has a problem, whose details need a token for all applications");
        }
    }
    return 0;
}

static void respond_status(const struct config *self, struct kvs_request *req,
                           const struct config_view *view)
{
    struct config_problems problems = view->problems;
    struct kvs_buf b;

    kvs_buf_init(&b, self->host, &config_memory);
    kvs_buf_append(&b, view->status.ptr, view->status.len);
    if (problems.count == 0) {
        kvs_buf_append_str(&b, ",\"refused\":null");
    } else {
        b.failed |= req->tables != NULL && problems_withhold(self, req, &problems) != 0;
        kvs_buf_printf(&b, ",\"refused\":{\"version\":\"%s\",", view->version);
        config_problems_json(&b, &problems);
        kvs_buf_append_str(&b, "}");
    }
    kvs_buf_append_str(&b, ",\"left_out\":");
    config_problem_list(&b, &view->left_out);
    kvs_buf_append_str(&b, "}\n");
    kvs_respond_buf(req, 200, "application/json", &b);
    kvs_buf_fini(&b);
}

void ask_status(struct config *self, struct kvs_request *req)
{
    const struct config_view *view = self->loops[req->loop].view;

    if (view == NULL) {
        refuse(req, KVS_ESTATE, "the repository has not been read yet");
    } else {
        respond_status(self, req, view);
    }
    kvs_complete(self->host, req);
}

static void on_refreshed(struct config_sync *sync)
{
    struct kvs_request *req = sync->arg;

    if (sync->replayed) {
        kvs_refuse(req, 409, "conflict", "this webhook was already received: nothing was done");
    } else if (req->response.body.ptr == NULL) {
        ask_status(sync->self, req);
        return;
    }
    kvs_complete(sync->self->host, req);
}

/* The host lets webhooks pass without a token, so they are checked here. Returns 1 for a valid one,
 * -1 for an invalid one, and 0 for a request that the host has admitted itself. */
static int check_webhook(const struct config_keys *keys, struct kvs_request *req,
                         unsigned char ret_signature[CONFIG_SIGNATURE_SIZE])
{
    struct kvs_slice github = req->header(req, "X-Hub-Signature-256", 0),
                     bitbucket = req->header(req, "X-Hub-Signature", 0),
                     gitlab = req->header(req, "X-Gitlab-Token", 0);

    if (github.ptr != NULL) {
        return keys_signed(keys, github, req->body, ret_signature) ? 1 : -1;
    }
    if ((bitbucket.ptr == NULL && gitlab.ptr == NULL) ||
        req->header(req, "Authorization", 0).ptr != NULL ||
        (req->access == KVS_ACCESS_ADMIN && !keys->has_webhook)) {
        return 0;
    }
    return keys_signed(keys, bitbucket, req->body, ret_signature) ||
                   keys_is_secret(keys, gitlab, req->body, ret_signature)
               ? 1
               : -1;
}

void ask_refresh(struct config *self, struct kvs_request *req, const char *answer)
{
    unsigned char bytes[CONFIG_SIGNATURE_SIZE];
    int hook = check_webhook(&self->keys, req, bytes);

    if (hook < 0) {
        kvs_refuse(req, 403, "forbidden",
                   self->keys.has_webhook ? "the signature does not match the body: give the "
                                            "webhook the secret in webhook_secret_file"
                                          : "webhooks are disabled: set webhook_secret_file");
        kvs_complete(self->host, req);
        return;
    }
    if (answer != NULL) {
        kvs_respond(req, 200, "application/json", kvs_slice_str(answer));
    }
    config_sync_submit(self, hook == 0 ? NULL : bytes, on_refreshed, req);
}

void ask_seal(struct config *self, struct kvs_request *req)
{
    struct kvs_buf b;

    kvs_buf_init(&b, self->host, &config_memory);
    if (!self->keys.has_cipher) {
        kvs_refuse(req, 409, "conflict",
                   "this server has no encryption key. Create one with 'openssl rand -hex 32 > "
                   "FILE' and set plugins.service.config.cipher_key_file");
    } else if (!kvs_utf8_valid(req->body)) {
        kvs_refuse(req, 400, "malformed", KEYS_NOT_TEXT);
    } else {
        b.failed |= keys_seal(&self->keys, req->body, &b) != 0;
        kvs_respond_buf(req, 200, "text/plain; charset=utf-8", &b);
    }
    kvs_buf_fini(&b);
    kvs_complete(self->host, req);
}
