/* SPDX-License-Identifier: MIT
 *
 * CLIENT INFO, LIST, KILL and UNBLOCK, and the search for a REDIRECT; see session.h.
 *
 * Only its own loop may look at a connection. So a list is a task that visits each loop in turn,
 * and ends on that of the client. Administrators reach all connections; others those that have
 * their token.
 *
 * A connection that moves meanwhile could be missed, or be seen twice. So none starts to move
 * during a search, and a first lap looks at nothing: it only lets those arrive that are on their
 * way.
 *
 * The search goes on with an inquiry to the other servers:
 *
 *   inquiry  u8 sees_all; u8 type plus 1; the SHA-256 of the owner, who may be a token. For a list
 *            without ids, that is all, which 0.11.0 understands too. Otherwise: u8 purpose; u8
 *            unblocks_with_error; u64 opened_ms; the sized addresses; a u64 for each id
 *   answer   the lines; for any other purpose, a byte for each connection */
#include <gnutls/crypto.h>
#include <inttypes.h>
#include <stdio.h>
#include <sys/socket.h>

#include "kvs/net.h"
#include "session.h"

#define IDS_MAX     1024u
#define DIGEST_SIZE 32u
#define HEAD_SIZE   (2 + DIGEST_SIZE) /* of an inquiry */
/* The ids of another server get a number from 1 to FOREIGN_COUNT in their high bits, which stands
 * for that server. An id without one is of the server that gets the command. */
#define FOREIGN_SHIFT 40u
#define FOREIGN_COUNT 8191u

struct listing {
    struct kvs_task task;
    enum purpose { TO_LIST, TO_KILL, TO_KILL_ONE, TO_UNBLOCK, TO_REDIRECT } purpose;
    struct resp *resp;
    struct conn *conn;       /* which is held; NULL if it answers an inquiry */
    struct kvs_request *req; /* of that */
    struct kvs_call call;    /* of an inquiry that it makes */
    struct kvs_call_arg args[2];
    struct kvs_buf inquiry;
    unsigned char digest[DIGEST_SIZE];
    char failure[120]; /* why that has failed, or "" */
    uint32_t home, loop;
    uint32_t is_looking; /* the first lap is over */
    uint32_t sees_all;
    int unblocks_with_error;
    struct kvs_buf owner; /* see owner_of */
    struct kvs_buf lines; /* or the prefixes of a redirection */
    uint32_t options;     /* of that */
    struct conn *target;  /* and what it has found, held */
    uint64_t count;
    /* What a connection must match. */
    int type; /* in TYPES; -1: any */
    uint32_t skips_own, matches_own;
    uint64_t opened_ms; /* before this; 0: any */
    char peer[ADDRESS_SIZE], local[ADDRESS_SIZE];
    uint32_t id_count;
    int64_t ids[IDS_MAX];
};

enum { TYPE_NORMAL, TYPE_PUBSUB };
static const char *const TYPES[] = {"normal", "pubsub", "master", "primary", "replica", "slave"};

static const char *local_address(const struct conn *c, char text[ADDRESS_SIZE])
{
    struct sockaddr_storage at;
    socklen_t len = sizeof at;

    text[0] = '\0';
    if (getsockname(c->fd, (struct sockaddr *)&at, &len) == 0) {
        kvs_address_text((const struct sockaddr *)&at, len, text, ADDRESS_SIZE);
    }
    return text;
}

static const char *flags_text(const struct conn *c, char text[8])
{
    const int has[] = {c->monitor->is_on != 0,        is_subscribed(c),
                       c->multi->state != MULTI_NONE, c->blocked->is_on != 0,
                       c->tracking->options != 0,     (c->tracking->options & TRACKING_BCAST) != 0,
                       c->is_untouching != 0};
    size_t len = 0;

    for (size_t i = 0; i < KVS_ARRAY_COUNT(has); i++) {
        text[len] = "OPxbtBT"[i];
        len += has[i] != 0;
    }
    text[len] = '\0';
    return len == 0 ? "N" : text;
}

static uint64_t foreign_id(const struct conn *c)
{
    return (1 + server_mark(c->hub->host->node_id) % FOREIGN_COUNT) << FOREIGN_SHIFT | c->id;
}

/* `is_foreign`: the line is for a client of another server. */
static void line_write(const struct conn *c, int is_foreign, struct kvs_buf *b)
{
    const char *server = c->hub->host->node_id;
    uint64_t now_ms = kvs_now_ms(c->hub->host);
    int is_queuing = c->multi->state != MULTI_NONE;
    char flags[8], local[ADDRESS_SIZE];

    kvs_buf_printf(b,
                   "id=%" PRIu64 " addr=%s laddr=%s fd=%d name=%.*s age=%" PRIu64 " idle=%" PRIu64
                   " flags=%s db=%u sub=%u psub=%u ssub=%u multi=%" PRId64,
                   is_foreign ? foreign_id(c) : c->id, c->peer, local_address(c, local), c->fd,
                   (int)c->name.len, c->name.len == 0 ? "" : c->name.ptr,
                   (now_ms - c->opened_ms) / 1000, (c->hub->swept_ms - c->heard_ms) / 1000,
                   flags_text(c, flags), c->database, c->subscriptions[0], c->subscriptions[1],
                   c->subscriptions[2], is_queuing ? c->multi->count : INT64_C(-1));
    kvs_buf_printf(
        b,
        " qbuf=%zu qbuf-free=%zu argv-mem=0 multi-mem=%zu rbs=%zu rbp=%zu obl=0 oll=0 "
        "omem=%zu tot-mem=%zu events=%s%s cmd=%s user=default redir=%" PRId64 " resp=%u "
        "io-thread=%u%s%s\n",
        c->in.len - c->in_at, c->in.cap - c->in.len, c->multi->queued.len, c->output.cap,
        c->output.len, c->lent.rest.len + c->output.len - c->sent,
        sizeof *c + c->counted + c->backlog, (c->events & KVS_WATCH_READ) != 0 ? "r" : "",
        (c->events & KVS_WATCH_WRITE) != 0 ? "w" : "", c->last == NULL ? "NULL" : c->last->name,
        redirect_of(c->tracking), c->out.protocol, c->hub->loop, is_foreign ? " server=" : "",
        is_foreign ? server : "");
}

static void reply_lines(struct out *o, struct kvs_buf *take_lines)
{
    if (take_lines->failed) {
        reply_error(o, "OOM the server is out of memory");
    } else {
        reply_verbatim(o, kvs_buf_slice(take_lines));
    }
    kvs_buf_fini(take_lines);
}

void client_info(const struct local *l)
{
    struct kvs_buf line;

    kvs_buf_init(&line, l->conn->hub->host, &resp_memory);
    line_write(l->conn, 0, &line);
    reply_lines(l->out, &line);
}

/* ---- visits ---------------------------------------------------------------------------------- */

/* What the connections of one caller have in common. Each of a guest's has a pass of its own. */
static struct kvs_slice owner_of(const struct conn *c)
{
    return kvs_buf_slice(c->is_guest ? &c->who : &c->authorization);
}

static int owner_digest(struct kvs_slice owner, unsigned char digest[DIGEST_SIZE])
{
    return gnutls_hash_fast(GNUTLS_DIG_SHA256, owner.len == 0 ? "" : owner.ptr, owner.len,
                            digest) == 0;
}

static int is_of_owner(const struct listing *all, const struct conn *c)
{
    unsigned char digest[DIGEST_SIZE];

    if (all->req == NULL) {
        return kvs_slice_eq(kvs_buf_slice(&all->owner), owner_of(c));
    }
    return owner_digest(owner_of(c), digest) && memcmp(digest, all->digest, DIGEST_SIZE) == 0;
}

static int has_id(const struct listing *all, const struct conn *c)
{
    uint64_t foreign = all->purpose == TO_REDIRECT ? c->id : foreign_id(c);

    for (uint32_t i = 0; i < all->id_count; i++) {
        uint64_t id = (uint64_t)all->ids[i];

        if (id == foreign || (id == c->id && all->req == NULL)) {
            return 1;
        }
    }
    return 0;
}

static int is_listed(const struct listing *all, const struct conn *c)
{
    char local[ADDRESS_SIZE];

    return (all->id_count == 0 || has_id(all, c)) && !(all->skips_own && c == all->conn) &&
           (all->type < 0 || all->type == (is_subscribed(c) ? TYPE_PUBSUB : TYPE_NORMAL)) &&
           (all->purpose != TO_UNBLOCK || c->blocked->is_on) &&
           (all->opened_ms == 0 || c->opened_ms < all->opened_ms) &&
           (all->peer[0] == '\0' || strcmp(all->peer, c->peer) == 0) &&
           (all->local[0] == '\0' || strcmp(all->local, local_address(c, local)) == 0) &&
           (all->sees_all || is_of_owner(all, c));
}

static void listing_reply(struct listing *all)
{
    struct conn *c = all->conn;

    if (all->failure[0] != '\0') {
        reply_error(&c->out, "ERR %s, so %s", all->failure,
                    all->purpose == TO_LIST ? "its clients cannot be listed"
                                            : "the command may not have reached its clients");
    } else if (all->lines.failed || all->purpose == TO_LIST) {
        reply_lines(&c->out, &all->lines);
    } else if (all->purpose == TO_KILL || all->purpose == TO_UNBLOCK) {
        reply_count(&c->out, all->count);
    } else if (all->count == 0) {
        reply_error(&c->out, all->purpose == TO_KILL_ONE
                                 ? "ERR No such client"
                                 : "ERR The client ID you want redirect to does not exist: it must "
                                   "be connected to the same server, with the same token");
    } else if (all->purpose == TO_KILL_ONE) {
        reply_ok(&c->out);
    } else {
        tracking_begin(c, all->options, kvs_buf_slice(&all->lines), all->target);
        all->target = NULL;
        return;
    }
    conn_state_set(c, CONN_READY);
    if (all->matches_own) {
        conn_refuse(c, NULL);
    }
}

static void listing_free(struct listing *all)
{
    kvs_buf_fini(&all->lines);
    kvs_buf_fini(&all->owner);
    kvs_buf_fini(&all->inquiry);
    kvs_free(all->resp->host, &resp_memory, all, sizeof *all);
}

static void listing_end(struct listing *all)
{
    struct resp *r = all->resp;
    struct conn *c = all->conn;

    if (all->req != NULL) {
        kvs_respond_buf(all->req, 200, "application/octet-stream", &all->lines);
        kvs_complete(r->host, all->req);
    } else {
        if (c->state == CONN_BUSY) {
            listing_reply(all);
            conn_pump(c);
        }
        letter_release(all->target);
        conn_release(c);
    }
    listing_free(all);
    (void)atomic_fetch_sub_explicit(&r->listing_count, 1, memory_order_release);
}

static void on_inquired(struct kvs_call *call, int rc)
{
    struct listing *all = KVS_CONTAINER_OF(call, struct listing, call);
    struct kvs_problem_seen problem;

    if (rc != 0) {
        (void)snprintf(all->failure, sizeof all->failure, "another server cannot be asked");
    } else if (call->status != 200) {
        kvs_problem_read(call->reply, &problem);
        (void)snprintf(all->failure, sizeof all->failure, "%.100s", problem.detail);
    } else if (all->purpose == TO_LIST) {
        kvs_buf_append(&all->lines, call->reply.ptr, call->reply.len);
    } else {
        all->count += call->reply.len;
    }
    listing_end(all);
}

static int concerns_others(const struct listing *all)
{
    int has_foreign_id = 0;

    if (all->req != NULL || all->purpose == TO_REDIRECT) {
        return 0;
    }
    if (all->purpose == TO_KILL_ONE && all->count > 0) {
        return 0;
    }
    for (uint32_t i = 0; i < all->id_count; i++) {
        has_foreign_id |= (uint64_t)all->ids[i] >> FOREIGN_SHIFT != 0;
    }
    return all->id_count == 0 || has_foreign_id;
}

static void inquiry_write(struct listing *all)
{
    struct kvs_buf *b = &all->inquiry;

    kvs_buf_u8(b, (uint8_t)all->sees_all);
    kvs_buf_u8(b, (uint8_t)(all->type + 1));
    kvs_buf_append(b, all->digest, DIGEST_SIZE);
    if (all->purpose == TO_LIST && all->id_count == 0) {
        return;
    }
    kvs_buf_u8(b, (uint8_t)all->purpose);
    kvs_buf_u8(b, (uint8_t)all->unblocks_with_error);
    kvs_buf_u64(b, all->opened_ms);
    kvs_buf_sized(b, kvs_slice_str(all->peer));
    kvs_buf_sized(b, kvs_slice_str(all->local));
    for (uint32_t i = 0; i < all->id_count; i++) {
        kvs_buf_u64(b, (uint64_t)all->ids[i]);
    }
}

static void address_take(struct kvs_reader *r, char text[ADDRESS_SIZE])
{
    struct kvs_slice given = kvs_read_sized(r);

    (void)snprintf(text, ADDRESS_SIZE, "%.*s", (int)given.len, given.len == 0 ? "" : given.ptr);
}

/* Returns whether it is valid. */
static int inquiry_read(struct listing *all, struct kvs_slice body)
{
    struct kvs_reader r;
    uint8_t purpose;

    if (body.len < HEAD_SIZE) {
        return 0;
    }
    all->sees_all = (uint8_t)body.ptr[0];
    all->type = (uint8_t)body.ptr[1] - 1;
    memcpy(all->digest, body.ptr + 2, DIGEST_SIZE);
    if (body.len == HEAD_SIZE) {
        return 1;
    }
    r = kvs_read_begin(kvs_slice(body.ptr + HEAD_SIZE, body.len - HEAD_SIZE));
    purpose = kvs_read_u8(&r);
    all->purpose = purpose < TO_REDIRECT ? (enum purpose)purpose : TO_LIST;
    all->unblocks_with_error = kvs_read_u8(&r);
    all->opened_ms = kvs_read_u64(&r);
    address_take(&r, all->peer);
    address_take(&r, all->local);
    while (!r.failed && r.rest.len > 0 && all->id_count < IDS_MAX) {
        all->ids[all->id_count++] = (int64_t)kvs_read_u64(&r);
    }
    return !r.failed && purpose < TO_REDIRECT;
}

/* Returns whether it has asked the other servers. */
static int others_inquire(struct listing *all)
{
    const struct kvs_host *host = all->resp->host;

    if (!concerns_others(all) || !owner_digest(kvs_buf_slice(&all->owner), all->digest)) {
        return 0;
    }
    inquiry_write(all);
    if (all->inquiry.failed) {
        all->lines.failed = 1;
        return 0;
    }
    all->args[0] = (struct kvs_call_arg){"transport", kvs_slice_str("resp")};
    all->args[1] = (struct kvs_call_arg){"others", kvs_slice_str("true")};
    all->call = (struct kvs_call){.method = "storage.inquire",
                                  .args = all->args,
                                  .arg_count = KVS_ARRAY_COUNT(all->args),
                                  .body = kvs_buf_slice(&all->inquiry),
                                  .content_type = "application/octet-stream",
                                  .cb = on_inquired};
    return host->call(host->ctx, &all->call, NULL) == 0;
}

static void visit(struct listing *all, struct conn *c)
{
    all->count++;
    if (all->req != NULL && all->purpose != TO_LIST) {
        kvs_buf_u8(&all->lines, 0);
    }
    if (all->purpose == TO_LIST) {
        line_write(c, all->req != NULL, &all->lines);
    } else if (all->purpose == TO_REDIRECT) {
        conn_hold(c);
        all->target = c;
    } else if (all->purpose == TO_UNBLOCK) {
        blocked_expire(c, all->unblocks_with_error);
    } else if (c == all->conn) {
        all->matches_own = 1; /* it gets its reply first */
    } else {
        conn_hold(c);
        conn_close(c);
        conn_release(c);
    }
}

static void on_visit(struct kvs_task *task)
{
    struct listing *all = KVS_CONTAINER_OF(task, struct listing, task);

    for (struct conn *c = LIST_FIRST(&all->resp->hubs[all->loop]->conns), *next;
         c != NULL && all->is_looking; c = next) {
        next = LIST_NEXT(c, others);
        if (!all->lines.failed && is_listed(all, c)) {
            visit(all, c);
        }
    }
    if (all->loop == all->home && all->is_looking) {
        (void)atomic_fetch_sub_explicit(&all->resp->search_count, 1, memory_order_relaxed);
        if (!others_inquire(all)) {
            listing_end(all);
        }
        return;
    }
    all->is_looking |= all->loop == all->home;
    all->loop = (all->loop + 1) % all->resp->hub_count;
    kvs_post(all->resp->host, all->loop, task);
}

static struct listing *listing_of_hub(const struct hub *hub)
{
    struct listing *all = kvs_xcalloc(hub->host, &resp_memory, sizeof *all);

    all->task.run = on_visit;
    all->resp = hub->resp;
    all->home = hub->loop;
    all->loop = (all->home + 1) % all->resp->hub_count;
    all->type = -1;
    kvs_buf_init(&all->lines, hub->host, &resp_memory);
    kvs_buf_init(&all->owner, hub->host, &resp_memory);
    kvs_buf_init(&all->inquiry, hub->host, &resp_memory);
    return all;
}

static void listing_post(struct listing *take_all)
{
    struct resp *r = take_all->resp;

    (void)atomic_fetch_add_explicit(&r->listing_count, 1, memory_order_relaxed);
    (void)atomic_fetch_add_explicit(&r->search_count, 1, memory_order_relaxed);
    kvs_post(r->host, take_all->loop, &take_all->task);
}

void clients_inquire(void *resp, struct kvs_request *req)
{
    struct resp *r = resp;
    struct listing *all;

    if (req->loop < r->hub_count && r->hubs[req->loop]->sweep != NULL) { /* it is running */
        all = listing_of_hub(r->hubs[req->loop]);
        all->req = req;
        if (inquiry_read(all, req->body)) {
            listing_post(all);
            return;
        }
        listing_free(all);
    }
    kvs_respond(req, 200, "application/octet-stream", kvs_slice("", 0));
    kvs_complete(r->host, req);
}

static struct listing *listing_new(struct conn *c)
{
    struct listing *all = listing_of_hub(c->hub);

    all->conn = c;
    kvs_buf_append(&all->owner, owner_of(c).ptr, owner_of(c).len);
    all->lines.failed |= all->owner.failed;
    return all;
}

/* `wrong` is NULL, or the error reply for its arguments. */
static void listing_start(struct listing *take_all, const char *wrong)
{
    static const struct job_kind LISTING = {NULL, 0};
    struct conn *c = take_all->conn;
    struct identity who;
    const char *refusal = token_refusal(c, &who);

    if (refusal != NULL || wrong != NULL) {
        reply_error(&c->out, "%s", refusal != NULL ? refusal : wrong);
        listing_free(take_all);
        return;
    }
    /* Invalidations name keys, and must not surprise a client that has not asked for them. */
    take_all->sees_all = who.is_admin && (take_all->purpose != TO_REDIRECT || !who.has_token);
    conn_hold(c);
    job_begin(c, &LISTING);
    listing_post(take_all);
}

/* ---- commands -------------------------------------------------------------------------------- */

/* The parsers return NULL, or the error reply. */
static const char *type_parse(const struct local *l, uint32_t at, struct listing *all)
{
    for (size_t i = 0; i < KVS_ARRAY_COUNT(TYPES); i++) {
        if (local_is(l, at, TYPES[i])) {
            all->type = (int)i;
            return NULL;
        }
    }
    return "ERR Unknown client type";
}

static const char *list_parse(const struct local *l, struct listing *all)
{
    if (l->argc == 4 && local_is(l, 2, "type")) {
        return type_parse(l, 3, all);
    }
    if (l->argc > 3 && l->argc - 3 <= IDS_MAX && local_is(l, 2, "id")) {
        for (; all->id_count < l->argc - 3; all->id_count++) {
            if (!integer_parse(l->argv[3 + all->id_count], &all->ids[all->id_count])) {
                return "ERR Invalid client ID";
            }
        }
        return NULL;
    }
    return l->argc == 2 ? NULL : "ERR syntax error";
}

void client_list(const struct local *l)
{
    struct listing *all = listing_new(l->conn);

    listing_start(all, list_parse(l, all));
}

/* What cannot be an address becomes one that no client has. */
static const char *address_parse(struct kvs_slice given, char text[ADDRESS_SIZE])
{
    if (given.len == 0 || given.len >= ADDRESS_SIZE || memchr(given.ptr, 0, given.len) != NULL) {
        given = kvs_slice_str("?");
    }
    memcpy(text, given.ptr, given.len);
    text[given.len] = '\0';
    return NULL;
}

static const char *filter_parse(const struct local *l, uint32_t i, struct listing *all)
{
    uint64_t now_ms = kvs_now_ms(all->resp->host);
    struct kvs_slice value = l->argv[i + 1];
    int64_t age_s;

    if (local_is(l, i, "id")) {
        all->id_count = 1;
        return integer_parse(value, &all->ids[0]) && all->ids[0] > 0
                   ? NULL
                   : "ERR client-id should be greater than 0";
    }
    if (local_is(l, i, "type")) {
        return type_parse(l, i + 1, all);
    }
    if (local_is(l, i, "addr") || local_is(l, i, "laddr")) {
        return address_parse(value, local_is(l, i, "addr") ? all->peer : all->local);
    }
    if (local_is(l, i, "user")) {
        return kvs_slice_eq_str(value, "default") ? NULL : "ERR No such user";
    }
    if (local_is(l, i, "maxage") && integer_parse(value, &age_s) && age_s > 0) {
        all->opened_ms = (uint64_t)age_s < now_ms / 1000 ? now_ms - (uint64_t)age_s * 1000 : 1;
        return NULL;
    }
    all->skips_own = (uint32_t)is_word(value, "yes");
    return local_is(l, i, "skipme") && (all->skips_own || is_word(value, "no"))
               ? NULL
               : "ERR syntax error";
}

void client_kill(const struct local *l)
{
    struct listing *all = listing_new(l->conn);
    const char *wrong = l->argc == 3       ? address_parse(l->argv[2], all->peer)
                        : l->argc % 2 != 0 ? "ERR syntax error"
                                           : NULL;

    all->purpose = l->argc == 3 ? TO_KILL_ONE : TO_KILL;
    all->skips_own = l->argc > 3;
    for (uint32_t i = 2; i + 1 < l->argc && wrong == NULL; i += 2) {
        wrong = filter_parse(l, i, all);
    }
    listing_start(all, wrong);
}

void client_unblock(const struct local *l)
{
    struct listing *all = listing_new(l->conn);
    const char *wrong = NULL;

    all->purpose = TO_UNBLOCK;
    all->unblocks_with_error = local_is(l, 3, "error");
    if (l->argc == 4 && !all->unblocks_with_error && !local_is(l, 3, "timeout")) {
        wrong = "ERR CLIENT UNBLOCK reason should be TIMEOUT or ERROR";
    } else if (!integer_parse(l->argv[2], &all->ids[all->id_count++])) {
        wrong = "ERR value is not an integer or out of range";
    }
    listing_start(all, wrong);
}

void client_redirect(const struct local *l, int64_t id, uint32_t options, struct kvs_slice prefixes)
{
    struct listing *all = listing_new(l->conn);

    all->purpose = TO_REDIRECT;
    all->options = options;
    all->ids[all->id_count++] = id;
    kvs_buf_append(&all->lines, prefixes.ptr, prefixes.len);
    listing_start(all, NULL);
}
