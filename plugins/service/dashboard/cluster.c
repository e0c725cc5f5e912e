/* SPDX-License-Identifier: MIT
 *
 * Chooses the server of a cluster for each call, and sends the call; see dashboard.h.
 *
 * The map of the cluster contains all servers. It is requested every second; the response is small
 * unless the map has changed. The servers in the option `cluster` are used at first, and when no
 * other server is reachable. Without that option, calls go to this process, unless they are for a
 * certain other server. Only those need the map, so it is requested only while there are users. */
#include <inttypes.h>
#include <jansson.h>
#include <stdio.h>

#include "dashboard.h"

#define LOOK_MS    1000u
#define TIMEOUT_MS 3000u
#define SILENT_MS  15000u
#define WANTED_MS  60000u /* after the last request of a browser */
#define HOME       0u     /* the loop that requests the map */

struct cluster {
    struct kvs_task task;
    struct dashboard *d;
    struct kvs_timer *timer; /* used on the loop HOME, like the members up to `path` */
    struct ask map, quorum;
    uint32_t asking;
    uint64_t version;
    char path[80];
    uint64_t wanted_until_ms; /* atomic, like the next one; monotonic */
    uint32_t is_posted;
    uint32_t count;              /* guarded by: dashboard.lock, like the following members */
    char leader[SERVER_ID_SIZE]; /* id of the leader of the metadata quorum, or "" */
    struct server servers[SERVER_MAX];
};

static uint64_t now_ms(const struct dashboard *d)
{
    return kvs_mono_ns(d->host) / 1000000u;
}

/* ---- calls ----------------------------------------------------------------------------------- */

/* The nth suitable server, counted from `first`. Servers that did not respond in time come last. */
static const struct server *nth_of(const struct cluster *c, const uint32_t *fit, uint32_t count,
                                   uint32_t first, uint32_t nth)
{
    uint64_t now = now_ms(c->d);

    for (uint32_t k = 0; k < 2 * count; k++) {
        const struct server *s = &c->servers[fit[(first + k) % count]];

        if ((s->silent_ms > now) == (k >= count) && nth-- == 0) {
            return s;
        }
    }
    return &c->servers[fit[0]]; /* never reached, because nth is below count */
}

static void note_silence(struct ask *a)
{
    struct cluster *c = a->d->cluster;

    (void)pthread_mutex_lock(&a->d->lock);
    for (uint32_t i = 0; i < c->count; i++) {
        if (strcmp(c->servers[i].url, a->url) == 0) {
            c->servers[i].silent_ms = now_ms(a->d) + SILENT_MS;
        }
    }
    (void)pthread_mutex_unlock(&a->d->lock);
}

/* Writes the URL of the nth possible server to a->url. Requests for items go to servers in the
 * option `cluster` only until the map contains storage servers, because those in the option may be
 * metadata servers, which have no items. */
static int choose(struct ask *a, uint32_t nth)
{
    struct dashboard *d = a->d;
    struct cluster *c = d->cluster;
    const struct kvs_str_list *named = &d->conf->cluster;
    uint32_t fit[SERVER_MAX], count = 0, first = a->turn, named_count = (uint32_t)named->count;

    (void)pthread_mutex_lock(&d->lock);
    for (uint32_t i = 0; i < c->count; i++) {
        const struct server *s = &c->servers[i];

        if (a->of == ASK_SERVER ? strcmp(s->id, a->server) == 0 : s->part == a->of && !s->away) {
            first = a->of == ASK_CLUSTER && strcmp(s->id, c->leader) == 0 ? count : first;
            fit[count++] = i;
        }
        if (a->of == ASK_ITEMS && s->part == ASK_ITEMS) {
            named_count = 0;
        }
    }
    if (nth < count) {
        memcpy(a->url, nth_of(c, fit, count, first, nth)->url, sizeof a->url);
    }
    (void)pthread_mutex_unlock(&d->lock);
    if (nth >= count && (a->of == ASK_SERVER || nth - count >= named_count)) {
        return 0;
    }
    if (nth >= count) {
        (void)snprintf(a->url, sizeof a->url, "%s", named->items[nth - count]);
    }
    return 1;
}

static int send_next(struct ask *a, struct kvs_error *err)
{
    const struct kvs_host *host = a->d->host;
    int rc;

    do {
        if (!choose(a, a->tried)) {
            return a->of == ASK_SERVER && a->tried == 0
                       ? kvs_err(err, KVS_ENOTFOUND, "there is no server '%s'", a->server)
                       : kvs_err(err, KVS_EUNREACHABLE, "no server of the cluster can be reached");
        }
        a->tried++;
        a->call.peer = a->url;
        rc = host->call(host->ctx, &a->call, err);
    } while (rc == KVS_EUNREACHABLE);
    return rc;
}

/* Sends the call to the server that a response with status 421 names, for example before the first
 * map has arrived. Does this only once, because two servers could name each other. */
static int send_where_told(struct ask *a)
{
    const struct kvs_host *host = a->d->host;
    json_t *problem = a->call.status != 421 || a->is_told || !is_remote(a->d)
                          ? NULL
                          : json_loadb(a->call.reply.ptr, a->call.reply.len, 0, NULL);
    const char *leader = json_string_value(json_object_get(problem, "leader"));

    a->is_told = leader != NULL && strlen(leader) < sizeof a->url;
    if (a->is_told) {
        (void)snprintf(a->url, sizeof a->url, "%s", leader);
    }
    json_decref(problem);
    return a->is_told && host->call(host->ctx, &a->call, NULL) == 0;
}

static void on_reply(struct kvs_call *call, int rc)
{
    struct ask *a = (struct ask *)call;
    int next = rc == KVS_EUNREACHABLE || (rc == KVS_ETIMEDOUT && a->reads);

    if (rc == KVS_ETIMEDOUT && call->peer != NULL) {
        note_silence(a);
    }
    if (rc == 0 && send_where_told(a)) {
        return;
    }
    if (!next || call->peer == NULL || send_next(a, NULL) != 0) {
        a->done(a, rc);
    }
}

void ask_init(struct ask *a, struct dashboard *d, const struct user *user)
{
    memset(a, 0, sizeof *a);
    a->d = d;
    a->call.args = a->headers;
    a->call.cb = on_reply;
    a->turn = __atomic_fetch_add(&d->turn, 1, __ATOMIC_RELAXED);
    if (user != NULL && is_guest(user)) {
        ask_header(a, "Authorization", kvs_slice_str(user->authorization));
        if (user->token != NO_TOKEN) { /* for a server that requires no tokens */
            ask_header(a, "KVS-Role", kvs_slice_str(kvs_role_name(user->role)));
        }
        return;
    }
    if (user != NULL) {
        ask_header(a, "KVS-Role", kvs_slice_str(kvs_role_name(user->role)));
        ask_header(a, "KVS-User", kvs_slice_str(user->name));
    }
    if (d->authorization != NULL && is_remote(d)) {
        ask_header(a, "Authorization", kvs_slice_str(d->authorization));
    }
}

void ask_header(struct ask *a, const char *name, struct kvs_slice value)
{
    if (value.ptr != NULL && a->call.arg_count < ASK_HEADER_MAX) {
        a->headers[a->call.arg_count++] = (struct kvs_call_arg){name, value};
    }
}

int ask_is_for_neighbour(const struct ask *a)
{
    return !is_remote(a->d) && a->of == ASK_SERVER && strcmp(a->server, a->d->host->node_id) != 0;
}

int ask_send(struct ask *a, struct kvs_error *err)
{
    const struct kvs_host *host = a->d->host;

    a->tried = a->is_told = 0;
    return is_remote(a->d) || ask_is_for_neighbour(a) ? send_next(a, err)
                                                      : host->call(host->ctx, &a->call, err);
}

/* ---- the map --------------------------------------------------------------------------------- */

/* The first HTTP endpoint. */
static const char *url_of(const json_t *o)
{
    const json_t *endpoint;
    size_t i;

    json_array_foreach(json_object_get(o, "endpoints"), i, endpoint)
    {
        const char *url = json_string_value(endpoint);

        if (url != NULL && strncmp(url, "http", 4) == 0 && strlen(url) < SERVER_URL_SIZE) {
            return url;
        }
    }
    return NULL;
}

static void take_servers(struct cluster *c, const json_t *list, uint32_t part)
{
    const json_t *o;
    size_t i;

    json_array_foreach(list, i, o)
    {
        const char *id = json_string_value(json_object_get(o, "id")), *url = url_of(o);
        const char *state = json_string_value(json_object_get(o, "state"));
        struct server *s = &c->servers[c->count];

        if (id != NULL && url != NULL && strlen(id) < SERVER_ID_SIZE && c->count < SERVER_MAX &&
            (state == NULL || strcmp(state, "removed") != 0)) {
            s->part = part;
            s->away = state != NULL && strcmp(state, "fenced") == 0;
            s->silent_ms = strcmp(s->url, url) == 0 ? s->silent_ms : 0;
            (void)snprintf(s->id, sizeof s->id, "%s", id);
            (void)snprintf(s->url, sizeof s->url, "%s", url);
            c->count++;
        }
    }
}

void cluster_learn(struct dashboard *d, const json_t *map)
{
    (void)pthread_mutex_lock(&d->lock);
    d->cluster->count = 0;
    take_servers(d->cluster, json_object_get(map, "members"), ASK_CLUSTER);
    take_servers(d->cluster, json_object_get(map, "nodes"), ASK_ITEMS);
    (void)pthread_mutex_unlock(&d->lock);
}

json_t *ask_reply_json(const struct ask *a, int rc)
{
    return rc != 0 || a->call.status != 200
               ? NULL
               : json_loadb(a->call.reply.ptr, a->call.reply.len, 0, NULL);
}

static void on_quorum(struct ask *a, int rc)
{
    struct cluster *c = KVS_CONTAINER_OF(a, struct cluster, quorum);
    json_t *root = ask_reply_json(a, rc);
    const char *leader = json_string_value(json_object_get(root, "leader"));

    (void)pthread_mutex_lock(&c->d->lock);
    (void)snprintf(c->leader, sizeof c->leader, "%s", leader == NULL ? "" : leader);
    (void)pthread_mutex_unlock(&c->d->lock);
    json_decref(root);
    c->asking = 0;
}

static void on_map(struct ask *a, int rc)
{
    struct cluster *c = KVS_CONTAINER_OF(a, struct cluster, map);
    json_t *root = ask_reply_json(a, rc);

    if (root != NULL) {
        c->version = (uint64_t)json_integer_value(json_object_get(root, "version"));
        cluster_learn(c->d, root);
        json_decref(root);
    }
    if (rc == KVS_ECANCELED || !is_remote(c->d) || ask_send(&c->quorum, NULL) != 0) {
        c->asking = 0;
    }
}

static void look(void *arg)
{
    struct cluster *c = arg;

    if (c->asking || (!is_remote(c->d) &&
                      now_ms(c->d) >= __atomic_load_n(&c->wanted_until_ms, __ATOMIC_RELAXED))) {
        return;
    }
    /* delta: only changed tables, because the tables are not used here. */
    (void)snprintf(c->path, sizeof c->path, "GET /v1/metadata?delta=true&after=%" PRIu64,
                   c->version);
    c->asking = ask_send(&c->map, NULL) == 0;
}

static void on_wanted(struct kvs_task *task)
{
    struct cluster *c = KVS_CONTAINER_OF(task, struct cluster, task);

    __atomic_store_n(&c->is_posted, 0, __ATOMIC_RELEASE);
    if (c->timer != NULL) {
        look(c);
    }
}

void cluster_want(struct dashboard *d)
{
    struct cluster *c = d->cluster;
    uint64_t now = now_ms(d);

    if (__atomic_exchange_n(&c->wanted_until_ms, now + WANTED_MS, __ATOMIC_RELAXED) <= now &&
        !__atomic_exchange_n(&c->is_posted, 1, __ATOMIC_ACQUIRE)) {
        c->task.run = on_wanted;
        kvs_post(d->host, HOME, &c->task);
    }
}

static void begin(void *arg)
{
    struct cluster *c = arg;
    const struct kvs_host *host = c->d->host;

    c->timer = host->timer_start(host->ctx, LOOK_MS, LOOK_MS, look, c);
    look(c);
}

static void end(void *arg)
{
    struct cluster *c = arg;

    kvs_timer_end(c->d->host, &c->timer);
}

int cluster_start(struct dashboard *d, struct kvs_error *err)
{
    struct cluster *c = kvs_calloc(d->host, &dashboard_memory, sizeof *c);

    if (c == NULL) {
        return kvs_err(err, KVS_ENOMEM, "out of memory");
    }
    d->cluster = c;
    c->d = d;
    ask_init(&c->map, d, NULL);
    c->map.call.method = c->path;
    c->map.call.timeout_ms = TIMEOUT_MS;
    c->map.reads = 1;
    c->map.done = on_map;
    ask_init(&c->quorum, d, NULL);
    c->quorum.call.method = "GET /v1/quorum";
    c->quorum.call.timeout_ms = TIMEOUT_MS;
    c->quorum.reads = 1;
    c->quorum.done = on_quorum;
    d->host->run_on(d->host->ctx, HOME, begin, c);
    if (c->timer == NULL) {
        return kvs_err(err, KVS_ENOMEM, "out of memory");
    }
    return 0;
}

void cluster_stop(struct dashboard *d)
{
    if (d->cluster != NULL) {
        d->host->run_on(d->host->ctx, HOME, end, d->cluster);
    }
}

void cluster_free(struct dashboard *d)
{
    kvs_free(d->host, &dashboard_memory, d->cluster, sizeof *d->cluster);
    d->cluster = NULL;
}
