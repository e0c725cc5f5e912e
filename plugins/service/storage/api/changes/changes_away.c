/* SPDX-License-Identifier: MIT
 *
 * Collects changes of partitions that have no replica on this server, with the method changes.share
 * of other servers; see changes.h.
 *
 *   request                                     answer
 *   u8   version, 1                             u8   version, 1
 *   u8   flags: VALUES, COPIES (2) and others   u8   enum feed_fault
 *   u16  0                                      u16  0
 *   u32  table                                  per partition: u32 epoch, u64 offset
 *   u64  bytes                                  with flag 2: progress, as in the request
 *   u32  milliseconds to wait                   changes as lines of JSON
 *   u32  length of the prefix, u32 partitions
 *   prefix
 *   per partition: u32 number, u32 (1: only later changes), u32 epoch, u64 offset
 *   with flag 2, if the items of the last partition are being copied: u32 (1: complete), u32 length
 *   of the last name copied, and the name
 *   with SCOPED: the scope (scope.c), u8 (1: live), and 2 x u32 length, bytes: where, select
 *
 * If a page is sent while a call is in progress, the result of that call is ignored. Nothing is
 * lost, since the next page asks for the same changes again. Canceling a call may cost a
 * connection, so that is done only if the client has left. */
#include "api/changes/changes.h"

#define VERSION      1u
#define VALUES       1u
#define COPIES       2u
#define LEAN         4u     /* the lines may have the lean form */
#define SCOPED       8u     /* it is live, or for one partition key */
#define PLACES       16u    /* see feed.is_placing */
#define TRACED       32u    /* B9: the lines include traces */
#define VERSION_SIZE 12u    /* epoch and offset */
#define ANSWER_MS    10000u /* how long a response may take, in addition to the time to wait */

struct feed_call {
    struct away away; /* must be first */
    struct storage *svc;
    struct feed_share *share; /* NULL: the response will be ignored */
    struct kvs_task failed;
    uint32_t is_asking; /* gather_away is running */
    uint32_t count;     /* number of partitions in the call: the first ones of the share */
    uint32_t copies;    /* the last of these partitions is being copied */
    int32_t rc;
    struct kvs_buf body, peer;
};

static void put_copied(struct kvs_buf *b, const struct copied *c)
{
    kvs_buf_u32(b, c->is_all);
    kvs_buf_u32(b, c->len);
    kvs_buf_append(b, c->name, c->len);
}

/* Reads the progress of a copy. If that fails, *c is unchanged. */
static void take_copied(struct kvs_reader *in, struct copied *c)
{
    uint32_t is_all = kvs_read_u32(in);
    struct kvs_slice name = kvs_read_bytes(in, kvs_read_u32(in));

    if (in->failed || name.len > sizeof c->name) {
        kvs_read_fail(in);
        return;
    }
    c->is_all = is_all;
    c->len = (uint32_t)name.len;
    memcpy(c->name, name.ptr, name.len);
}

static void put_version(struct kvs_buf *b, struct version v)
{
    kvs_buf_u32(b, v.epoch);
    kvs_buf_u64(b, v.offset);
}

static void take_version(struct kvs_reader *in, struct version *ret_v)
{
    ret_v->epoch = kvs_read_u32(in);
    ret_v->offset = kvs_read_u64(in);
}

static int take_answer(const struct feed_call *c, struct kvs_slice b)
{
    struct feed_share *sh = c->share;
    struct kvs_reader in = kvs_read_begin(b), versions;
    uint8_t version = kvs_read_u8(&in);
    uint8_t fault = kvs_read_u8(&in);

    (void)kvs_read_u16(&in);
    if (in.failed || version != VERSION || fault > FEED_HELD) {
        return KVS_EPEER;
    }
    sh->fault = fault;
    sh->feed->lacks_room_away |= fault == FEED_NO_MEMORY;
    if (fault != FEED_OK) {
        return 0;
    }
    versions = kvs_read_begin(kvs_read_bytes(&in, (uint64_t)c->count * VERSION_SIZE));
    if (c->copies) {
        take_copied(&in, sh->feed->copied);
    }
    if (in.failed) {
        return KVS_EPEER;
    }
    for (uint32_t i = 0; i < c->count; i++) {
        take_version(&versions, &sh->parts[i]->at);
        sh->parts[i]->from_now = 0;
    }
    kvs_buf_append(&sh->out, in.rest.ptr, in.rest.len);
    sh->fault = FEED_OK;
    feed_weigh(sh);
    return 0;
}

static void call_ends(struct feed_call *c, int rc)
{
    const struct kvs_host *host = c->svc->host;
    struct feed_share *sh = c->share;

    if (sh != NULL) {
        sh->call = NULL;
        if (rc != 0 || take_answer(c, c->away.call.reply) != 0) {
            sh->fault = c->away.call.status == 429 ? FEED_BUSY : FEED_MOVED;
        }
    }
    kvs_buf_fini(&c->body);
    kvs_buf_fini(&c->peer);
    kvs_free(host, &feed_memory, c, sizeof *c);
    if (sh != NULL) {
        feed_answered(sh);
    }
}

static void on_failed(struct kvs_task *task)
{
    struct feed_call *c = KVS_CONTAINER_OF(task, struct feed_call, failed);

    call_ends(c, c->rc);
}

static void on_answered(struct away *a, int rc)
{
    struct feed_call *c = (struct feed_call *)a;

    if (c->is_asking) { /* feed_answered must not be called before feed_ask returns */
        c->rc = rc;
        c->failed.run = on_failed;
        kvs_post(c->svc->host, c->svc->host->loop_current(c->svc->host->ctx), &c->failed);
    } else {
        call_ends(c, rc);
    }
}

static void encode(const struct feed_call *c, uint64_t wait_ms, struct kvs_buf *b)
{
    const struct feed_share *sh = c->share;
    const struct feed *f = sh->feed;
    int is_scoped = f->is_live || f->scope.owner.ptr != NULL;

    kvs_buf_u8(b, VERSION);
    kvs_buf_u8(b, (f->values ? VALUES : 0) | (c->copies ? COPIES : 0) | (f->is_lean ? LEAN : 0) |
                      (is_scoped ? SCOPED : 0) | (f->is_placing ? PLACES : 0) |
                      (feed_has_traces(f) ? TRACED : 0));
    kvs_buf_u16(b, 0);
    kvs_buf_u32(b, f->table_id);
    kvs_buf_u64(b, f->share_bytes);
    kvs_buf_u32(b, (uint32_t)wait_ms);
    kvs_buf_u32(b, (uint32_t)f->prefix.len);
    kvs_buf_u32(b, c->count);
    kvs_buf_append(b, f->prefix.ptr, f->prefix.len);
    for (uint32_t i = 0; i < c->count; i++) {
        kvs_buf_u32(b, sh->parts[i]->partition);
        kvs_buf_u32(b, sh->parts[i]->from_now);
        put_version(b, sh->parts[i]->at);
    }
    if (c->copies) {
        put_copied(b, f->copied);
    }
    if (is_scoped) {
        scope_put(b, &f->scope);
        kvs_buf_u8(b, (uint8_t)f->is_live);
        slice_put(b, f->forms.where);
        slice_put(b, f->forms.select);
    }
}

int feed_ask(struct feed_share *sh, uint64_t wait_ms)
{
    struct storage *s = sh->feed->svc;
    const struct kvs_host *host = s->host;
    const struct map *m = loop_here(s)->map;
    struct feed_call *c = kvs_xcalloc(host, &feed_memory, sizeof *c);

    c->svc = s;
    c->share = sh;
    c->count = feed_active(sh);
    c->copies = c->count > 0 && feed_is_copying(sh->parts[c->count - 1]);
    kvs_buf_init(&c->body, host, &feed_memory);
    kvs_buf_init(&c->peer, host, &feed_memory);
    encode(c, wait_ms, &c->body);
    /* If the server is missing from a newer map, the call has no address and fails; then the
     * request starts again. */
    kvs_buf_append_str(&c->peer,
                       sh->node < (int)m->node_count
                           ? node_way(&m->nodes[sh->node], sh->feed->req->routing.restarts)
                           : "");
    kvs_buf_append(&c->peer, "", 1);
    if (c->body.failed || c->peer.failed) {
        kvs_buf_fini(&c->body);
        kvs_buf_fini(&c->peer);
        kvs_free(host, &feed_memory, c, sizeof *c);
        return KVS_ENOMEM;
    }
    sh->call = c;
    c->away.answered = on_answered;
    c->away.call.peer = c->peer.ptr;
    c->away.call.method = "changes.share";
    c->away.call.args = &c->away.naming.arg;
    naming_tell(sh->feed->naming, &c->away.naming);
    c->away.call.arg_count = 1;
    c->away.call.body = kvs_buf_slice(&c->body);
    c->away.call.content_type = "application/octet-stream";
    c->away.call.timeout_ms = sh->feed->has_begun
                                  ? wait_ms + ANSWER_MS
                                  : route_timeout_ms(s, sh->feed->req, wait_ms + ANSWER_MS);
    c->is_asking = 1;
    gather_away(s, &c->away);
    c->is_asking = 0;
    return 0;
}

void feed_leave(struct feed_share *sh)
{
    const struct kvs_host *host = sh->feed->svc->host;
    struct feed_call *c = sh->call;

    if (c == NULL) {
        return;
    }
    c->share = NULL;
    sh->call = NULL;
    if (kvs_canceled(sh->feed->req)) {
        host->call_cancel(host->ctx, &c->away.call);
    }
}

/* ---- responses ------------------------------------------------------------------------------- */

void feed_encode(const struct feed *f, uint32_t fault, struct kvs_buf *b)
{
    kvs_buf_u8(b, VERSION);
    kvs_buf_u8(b, (uint8_t)fault);
    kvs_buf_u16(b, 0);
    for (uint32_t i = 0; i < f->part_count && fault == FEED_OK; i++) {
        put_version(b, f->parts[i].at);
    }
    if (f->copied != NULL && fault == FEED_OK) {
        put_copied(b, f->copied);
    }
    for (uint32_t i = 0; i < f->share_count && fault == FEED_OK; i++) {
        kvs_buf_append(b, f->shares[i].out.ptr, f->shares[i].out.len);
    }
}

/* Returns the highest number of a partition. */
static uint32_t take_positions(struct feed *f, struct kvs_reader *in)
{
    uint32_t highest = 0;

    for (uint32_t i = 0; i < f->part_count; i++) {
        struct feed_part *d = &f->parts[i];

        *d = (struct feed_part){.partition = kvs_read_u32(in)};
        d->from_now = kvs_read_u32(in);
        take_version(in, &d->at);
        f->is_first |= d->from_now;
        highest = d->partition > highest ? d->partition : highest;
    }
    return highest;
}

static void take_scope(struct feed *f, struct kvs_reader *in, uint32_t flags)
{
    const struct kvs_slice none = {0};
    const char *detail;

    if ((flags & SCOPED) == 0) {
        scope_of_keys(&f->scope, &f->req->arena, f->prefix, none, none);
        return;
    }
    scope_take(in, &f->req->arena, &f->scope);
    f->is_live = kvs_read_u8(in) == 1;
    f->forms.where = slice_take(in);
    f->forms.select = slice_take(in);
    if (!in->failed && forms_check(&f->req->arena, &f->forms, &detail) != 0) {
        kvs_read_fail(in);
    }
}

/* Decodes a request. Returns KVS_ENOTFOUND if this server does not know the table. */
static int take_request(struct feed *f, const struct table **ret_t)
{
    struct kvs_reader in = kvs_read_begin(f->req->body);
    uint32_t flags, prefix_len, highest;

    if (kvs_read_u8(&in) != VERSION) {
        return in.failed ? KVS_EINVAL : KVS_EFORMAT;
    }
    flags = kvs_read_u8(&in);
    (void)kvs_read_u16(&in);
    f->values = (flags & VALUES) != 0;
    f->is_lean = (flags & LEAN) != 0;
    f->is_placing = (flags & PLACES) != 0;
    f->is_traced = (flags & TRACED) != 0;
    f->table_id = kvs_read_u32(&in);
    f->max_bytes = kvs_read_u64(&in);
    f->until_ns = f->req->start_ns + kvs_read_u32(&in) * UINT64_C(1000000);
    prefix_len = kvs_read_u32(&in);
    f->copying = f->part_count = kvs_read_u32(&in);
    f->prefix = kvs_read_bytes(&in, prefix_len);
    if (prefix_len > KVS_KEY_SIZE_MAX || f->part_count == 0 ||
        f->part_count > FEED_PARTITIONS_MAX) {
        return KVS_EINVAL;
    }
    f->parts = kvs_arena_alloc(&f->req->arena, f->part_count * sizeof *f->parts);
    if (f->parts == NULL) {
        return KVS_ENOMEM;
    }
    highest = take_positions(f, &in);
    if ((flags & COPIES) != 0) {
        feed_copies(f, f->part_count - 1);
        take_copied(&in, f->copied);
    }
    take_scope(f, &in, flags);
    if (!kvs_read_done(&in)) {
        return KVS_EINVAL;
    }
    *ret_t = map_table_by_id(loop_here(f->svc)->map, f->table_id);
    if (*ret_t == NULL || naming_differs(f->req, *ret_t)) {
        return KVS_ENOTFOUND;
    }
    return highest < (*ret_t)->partition_count ? 0 : KVS_EINVAL;
}

void changes_share(void *self, struct kvs_request *req)
{
    struct storage *s = self;
    struct feed *f = kvs_arena_xcalloc(&req->arena, sizeof *f);
    const struct table *t = NULL;
    int rc;

    if (answer_without_map(s, req)) {
        return;
    }
    f->svc = s;
    f->req = req;
    f->is_away = 1;
    rc = take_request(f, &t);
    if (rc == 0) {
        f->first_id = t->first_id;
        f->naming = t->naming;
        feed_begin(f, t);
    } else if (rc == KVS_ENOTFOUND) {
        answer_no_leader(s, req, "this server does not know the table");
    } else if (rc == KVS_ENOMEM) {
        kvs_no_memory(req);
        kvs_complete(s->host, req);
    } else {
        peer_refuse(s, req, rc, "changes.share");
    }
}
