/* SPDX-License-Identifier: MIT
 *
 * Collects changes of partitions that have no replica on this server, with the method changes.share
 * of other servers; see changes.h.
 *
 *   request                                     answer
 *   u8   version, 1                             u8   version, 1
 *   u8   flags: 1: with values, 2: see below    u8   enum follow_fault
 *   u16  0                                      u16  0
 *   u32  table                                  per partition: u32 epoch, u64 offset
 *   u64  bytes                                  with flag 2: progress, as in the request
 *   u32  milliseconds to wait                   changes as lines of JSON
 *   u32  length of the prefix, u32 partitions
 *   prefix
 *   per partition: u32 number, u32 (1: only later changes), u32 epoch, u64 offset
 *   with flag 2, if the items of the last partition are being copied: u32 (1: complete), u32 length
 *   of the last name copied, and the name
 *
 * If a page is sent while a call is in progress, the result of that call is ignored. Nothing is
 * lost, since the next page asks for the same changes again. Canceling a call may cost a
 * connection, so that is done only if the client has left. */
#include "api/changes.h"

#define VERSION     1u
#define HEAD        28u
#define POSITION    20u
#define ANSWER_HEAD 4u
#define ANSWER_EACH 12u
#define COPY_HEAD   8u
#define COPIES      2u
#define ANSWER_MS   10000u /* how long a response may take, in addition to the time to wait */

struct follow_call {
    struct away away; /* must be first */
    struct storage *svc;
    struct follow_share *share; /* NULL: the response will be ignored */
    struct kvs_task failed;
    uint32_t is_asking; /* gather_away is running */
    uint32_t count;     /* number of partitions in the call: the first ones of the share */
    uint32_t copies;    /* the last of these partitions is being copied */
    int32_t rc;
    struct kvs_buf body, peer;
};

static void put_copied(struct kvs_buf *b, const struct copied *c)
{
    char head[COPY_HEAD];

    kvs_put_u32(head, c->is_all);
    kvs_put_u32(head + 4, c->len);
    kvs_buf_append(b, head, sizeof head);
    kvs_buf_append(b, c->name, c->len);
}

/* Decodes the progress of a copy and advances b. */
static int take_copied(struct kvs_slice *b, struct copied *c)
{
    uint32_t len = b->len < COPY_HEAD ? 0 : kvs_get_u32(b->ptr + 4);

    if (b->len < COPY_HEAD + (size_t)len || len > NAME_SIZE_MAX) {
        return KVS_EPEER;
    }
    c->is_all = kvs_get_u32(b->ptr);
    c->len = len;
    memcpy(c->name, b->ptr + COPY_HEAD, len);
    *b = kvs_slice(b->ptr + COPY_HEAD + len, b->len - COPY_HEAD - len);
    return 0;
}

static int take_answer(const struct follow_call *c, struct kvs_slice b)
{
    struct follow_share *sh = c->share;
    size_t head = ANSWER_HEAD + (size_t)c->count * ANSWER_EACH;

    if (b.len < ANSWER_HEAD || (uint8_t)b.ptr[0] != VERSION || (uint8_t)b.ptr[1] > FOLLOW_DROPPED) {
        return KVS_EPEER;
    }
    sh->fault = (uint8_t)b.ptr[1];
    if (sh->fault != FOLLOW_OK) {
        return 0;
    }
    if (b.len < head) {
        return KVS_EPEER;
    }
    for (uint32_t i = 0; i < c->count; i++) {
        const char *at = b.ptr + ANSWER_HEAD + (size_t)i * ANSWER_EACH;

        sh->parts[i]->at = (struct version){kvs_get_u32(at), kvs_get_u64(at + 4)};
        sh->parts[i]->from_now = 0;
    }
    b = kvs_slice(b.ptr + head, b.len - head);
    if (c->copies && take_copied(&b, sh->follow->copied) != 0) {
        return KVS_EPEER;
    }
    kvs_buf_append(&sh->out, b.ptr, b.len);
    sh->fault = sh->out.failed ? FOLLOW_NO_MEMORY : FOLLOW_OK;
    return 0;
}

static void call_ends(struct follow_call *c, int rc)
{
    const struct kvs_host *host = c->svc->host;
    struct follow_share *sh = c->share;

    if (sh != NULL) {
        sh->call = NULL;
        if (rc != 0 || take_answer(c, c->away.call.reply) != 0) {
            sh->fault = c->away.call.status == 429 ? FOLLOW_BUSY : FOLLOW_MOVED;
        }
    }
    kvs_buf_fini(&c->body);
    kvs_buf_fini(&c->peer);
    kvs_free(host, &follow_memory, c, sizeof *c);
    if (sh != NULL) {
        follow_answered(sh);
    }
}

static void on_failed(struct kvs_task *task)
{
    struct follow_call *c = KVS_CONTAINER_OF(task, struct follow_call, failed);

    call_ends(c, c->rc);
}

static void on_answered(struct away *a, int rc)
{
    struct follow_call *c = (struct follow_call *)a;

    if (c->is_asking) { /* follow_answered must not be called before follow_ask returns */
        c->rc = rc;
        c->failed.run = on_failed;
        kvs_post(c->svc->host, c->svc->host->loop_current(c->svc->host->ctx), &c->failed);
    } else {
        call_ends(c, rc);
    }
}

static void encode(const struct follow_call *c, uint64_t wait_ms, struct kvs_buf *b)
{
    const struct follow_share *sh = c->share;
    const struct follow *f = sh->follow;
    char head[HEAD] = {VERSION, (char)(f->values | (c->copies ? COPIES : 0))};

    kvs_put_u32(head + 4, f->table_id);
    kvs_put_u64(head + 8, f->share_bytes);
    kvs_put_u32(head + 16, (uint32_t)wait_ms);
    kvs_put_u32(head + 20, (uint32_t)f->prefix.len);
    kvs_put_u32(head + 24, c->count);
    kvs_buf_append(b, head, sizeof head);
    kvs_buf_append(b, f->prefix.ptr, f->prefix.len);
    for (uint32_t i = 0; i < c->count; i++) {
        const struct followed *d = sh->parts[i];
        char each[POSITION];

        kvs_put_u32(each, d->partition);
        kvs_put_u32(each + 4, d->from_now);
        kvs_put_u32(each + 8, d->at.epoch);
        kvs_put_u64(each + 12, d->at.offset);
        kvs_buf_append(b, each, sizeof each);
    }
    if (c->copies) {
        put_copied(b, f->copied);
    }
}

int follow_ask(struct follow_share *sh, uint64_t wait_ms)
{
    struct storage *s = sh->follow->svc;
    const struct kvs_host *host = s->host;
    const struct map *m = loop_here(s)->map;
    struct follow_call *c = kvs_calloc(host, &follow_memory, sizeof *c);

    if (c == NULL) {
        return KVS_ENOMEM;
    }
    c->svc = s;
    c->share = sh;
    c->count = follow_active(sh);
    c->copies = c->count > 0 && follow_is_copying(sh->parts[c->count - 1]);
    kvs_buf_init(&c->body, host, &follow_memory);
    kvs_buf_init(&c->peer, host, &follow_memory);
    encode(c, wait_ms, &c->body);
    /* If the server is missing from a newer map, the call has no address and fails; then the
     * request starts again. */
    kvs_buf_append_str(&c->peer, sh->node < (int)m->node_count
                                     ? node_way(&m->nodes[sh->node], sh->follow->req->looks)
                                     : "");
    kvs_buf_append(&c->peer, "", 1);
    if (c->body.failed || c->peer.failed) {
        kvs_buf_fini(&c->body);
        kvs_buf_fini(&c->peer);
        kvs_free(host, &follow_memory, c, sizeof *c);
        return KVS_ENOMEM;
    }
    sh->call = c;
    c->away.answered = on_answered;
    c->away.call.peer = c->peer.ptr;
    c->away.call.method = "changes.share";
    c->away.call.body = kvs_buf_slice(&c->body);
    c->away.call.content_type = "application/octet-stream";
    c->away.call.timeout_ms = sh->follow->has_begun
                                  ? wait_ms + ANSWER_MS
                                  : route_timeout_ms(s, sh->follow->req, wait_ms + ANSWER_MS);
    c->is_asking = 1;
    gather_away(s, &c->away);
    c->is_asking = 0;
    return 0;
}

void follow_leave(struct follow_share *sh)
{
    const struct kvs_host *host = sh->follow->svc->host;
    struct follow_call *c = sh->call;

    if (c == NULL) {
        return;
    }
    c->share = NULL;
    sh->call = NULL;
    if (kvs_canceled(sh->follow->req)) {
        host->call_cancel(host->ctx, &c->away.call);
    }
}

/* ---- responses ------------------------------------------------------------------------------- */

void follow_encode(const struct follow *f, uint32_t fault, struct kvs_buf *b)
{
    char head[ANSWER_HEAD] = {VERSION, (char)fault};

    kvs_buf_append(b, head, sizeof head);
    for (uint32_t i = 0; i < f->part_count && fault == FOLLOW_OK; i++) {
        char each[ANSWER_EACH];

        kvs_put_u32(each, f->parts[i].at.epoch);
        kvs_put_u64(each + 4, f->parts[i].at.offset);
        kvs_buf_append(b, each, sizeof each);
    }
    if (f->copied != NULL && fault == FOLLOW_OK) {
        put_copied(b, f->copied);
    }
    for (uint32_t i = 0; i < f->share_count && fault == FOLLOW_OK; i++) {
        kvs_buf_append(b, f->shares[i].out.ptr, f->shares[i].out.len);
    }
}

static int take_positions(struct follow *f, const struct table *t, const char *at)
{
    f->parts = kvs_arena_alloc(&f->req->arena, f->part_count * sizeof *f->parts);
    if (f->parts == NULL) {
        return KVS_ENOMEM;
    }
    memset(f->parts, 0, f->part_count * sizeof *f->parts);
    for (uint32_t i = 0; i < f->part_count; i++, at += POSITION) {
        struct followed *d = &f->parts[i];

        d->partition = kvs_get_u32(at);
        d->from_now = kvs_get_u32(at + 4);
        d->at = (struct version){kvs_get_u32(at + 8), kvs_get_u64(at + 12)};
        f->is_first |= d->from_now;
        if (d->partition >= t->partition_count) {
            return KVS_EINVAL;
        }
    }
    return 0;
}

/* Reads how far the last partition has been copied, if the request says that it is being copied. */
static int take_rest(struct follow *f, struct kvs_slice b, int copies)
{
    int rc = 0;

    f->copying = f->part_count;
    if (copies) {
        rc = follow_copies(f, f->part_count - 1);
        rc = rc != 0 ? rc : take_copied(&b, f->copied);
    }
    return rc != 0 || b.len == 0 ? rc : KVS_EINVAL;
}

/* Decodes a request. Returns KVS_ENOTFOUND if this server does not know the table. */
static int take_request(struct follow *f, const struct table **ret_t)
{
    const struct storage *s = f->svc;
    struct kvs_slice b = f->req->body;
    uint32_t prefix_len;
    size_t fixed;
    int rc;

    if (b.len < HEAD || (uint8_t)b.ptr[0] != VERSION) {
        return b.len > 0 && (uint8_t)b.ptr[0] != VERSION ? KVS_EFORMAT : KVS_EINVAL;
    }
    f->values = (uint8_t)b.ptr[1] & 1u;
    f->table_id = kvs_get_u32(b.ptr + 4);
    f->max_bytes = kvs_get_u64(b.ptr + 8);
    f->until_ns = f->req->start_ns + kvs_get_u32(b.ptr + 16) * UINT64_C(1000000);
    prefix_len = kvs_get_u32(b.ptr + 20);
    f->part_count = kvs_get_u32(b.ptr + 24);
    fixed = HEAD + prefix_len + (size_t)f->part_count * POSITION;
    if (prefix_len > KVS_KEY_SIZE_MAX || f->part_count == 0 ||
        f->part_count > FOLLOW_PARTITIONS_MAX || b.len < fixed) {
        return KVS_EINVAL;
    }
    f->prefix = kvs_slice(b.ptr + HEAD, prefix_len);
    rc = take_rest(f, kvs_slice(b.ptr + fixed, b.len - fixed), ((uint8_t)b.ptr[1] & COPIES) != 0);
    *ret_t = map_table_by_id(loop_here(s)->map, f->table_id);
    return rc != 0          ? rc
           : *ret_t == NULL ? KVS_ENOTFOUND
                            : take_positions(f, *ret_t, b.ptr + HEAD + prefix_len);
}

void changes_share(void *self, struct kvs_request *req)
{
    struct storage *s = self;
    struct follow *f =
        answer_without_map(s, req) ? NULL : kvs_request_alloc(s->host, req, sizeof *f);
    const struct table *t = NULL;
    int rc;

    if (f == NULL) {
        return;
    }
    f->svc = s;
    f->req = req;
    f->is_away = 1;
    rc = take_request(f, &t);
    if (rc == 0) {
        follow_begin(f, t);
    } else if (rc == KVS_ENOTFOUND) {
        answer_no_leader(s, req, "this server does not know the table");
    } else if (rc == KVS_ENOMEM) {
        kvs_no_memory(req);
        kvs_complete(s->host, req);
    } else {
        peer_refuse(s, req, rc, "changes.share");
    }
}
