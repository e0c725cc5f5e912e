/* SPDX-License-Identifier: MIT
 *
 * Sends large keys to the servers; see whole.h. Several are under way at a time, each step by step.
 * Most need only one step. */
#include "whole/whole.h"

#define WINDOW_COUNT 64u
#define WINDOW_BYTES (2u << 20)
#define STEP_BYTES   (8u << 10) /* then a step takes no further bundle */
#define RESTARTS_MAX 3u         /* of a load whose lease has ended */
#define DROP_MS      3000u      /* otherwise the lease ends by itself */
#define BUNDLE_MS    20u        /* the last step may take so much longer for each bundle */

static void fail_with(struct loader *loader, enum outcome how)
{
    loader->how = loader->how == DONE ? how : loader->how;
}

static void on_answered(void *arg, struct kvs_result *result)
{
    struct load *l = arg;

    l->result = result;
    l->next = l->loader->answered;
    l->loader->answered = l;
    l->loader->is_waiting = 0;
}

/* Returns the flags of the step. */
static uint32_t body_write(struct load *l, struct kvs_buf *b)
{
    uint32_t flags = l->flags | (l->sent_count == 0 ? LOAD_FIRST : 0);
    size_t parts_at;

    kvs_buf_u8(b, 0);
    kvs_buf_u64(b, l->number);
    kvs_buf_varint(b, l->total_plus_one);
    item_encode(b, &l->head);
    kvs_buf_varint(b, l->head.expires_at_ms);
    parts_at = b->len;
    while (l->loader->how == DONE && (flags & LOAD_DROP) == 0 && l->sent_count < l->bundle_count &&
           (b->len - parts_at < STEP_BYTES || (flags & LOAD_EXTEND) != 0)) {
        fail_with(l->loader, l->read(l, l->sent_count++, b));
    }
    flags |= l->sent_count == l->bundle_count ? LOAD_LAST : 0;
    if (l->loader->how != DONE) {
        l->flags |= LOAD_DROP;
    }
    if ((l->flags & LOAD_DROP) != 0) {
        flags = LOAD_DROP;
        b->len = parts_at;
    }
    b->ptr[0] = (char)flags;
    return flags;
}

static void step_send(struct load *l)
{
    struct loader *loader = l->loader;
    struct kvs_ask ask = {
        .verb = "POST", .content_type = "application/octet-stream", .flags = KVS_ASK_REPEATABLE};
    struct kvs_buf path, body;
    uint32_t flags;

    kvs_buf_init(&path, &ctl_heap, &ctl_memory);
    kvs_buf_init(&body, &ctl_heap, &ctl_memory);
    kvs_buf_printf(&path, "/v1/tables/%s/keys/load", loader->table);
    if (l->scope.ptr != NULL) {
        kvs_buf_append_str(&path, "?partition_key=");
        kvs_percent_encode(&path, l->scope);
    }
    kvs_buf_u8(&path, 0);
    l->step_from = l->sent_count;
    l->step_count = loader->step_count;
    flags = body_write(l, &body);
    ask.path = path.ptr;
    ask.body = kvs_buf_slice(&body);
    ask.timeout_ms = (flags & LOAD_DROP) != 0 ? DROP_MS : loader->ctl->timeout_ms;
    ask.timeout_ms += (flags & LOAD_LAST) != 0 ? l->bundle_count * BUNDLE_MS : 0;
    ask.try_timeout_ms = ask.timeout_ms / 2 + 1; /* leaves time for another server */
    loader->open_bytes += l->sent_bytes = body.len;
    loader->open_count++;
    while (kvs_ask_start(loader->ctl->client, &ask, on_answered, l) != 0) {
        (void)kvs_client_wait(loader->ctl->client, 10); /* too many requests in progress */
    }
    kvs_buf_fini(&path);
    kvs_buf_fini(&body);
}

static void response_take(struct load *l, const struct kvs_result *r)
{
    static const char *const STATES[] = {LOAD_STATES, NULL};
    struct loader *loader = l->loader;
    json_t *o = json_loadb(r->body.ptr, r->body.len, JSON_ALLOW_NUL, NULL);
    int state = kvs_word_index(kvs_slice_str(s_of(o, "state")), STATES);

    if (state == LOAD_STORED && l->sent_count < l->bundle_count) {
        l->has_lease = 1;
        step_send(l);
    } else if (state > LOAD_STORED && state != LOAD_DROPPED) {
        loader->patience = (struct patience){0};
        fail_with(loader, l->done(l, (enum load_state)state, s_of(o, "detail"), o));
    } else if (l->restart_count++ < RESTARTS_MAX) {
        l->number += (l->flags & LOAD_HOLD) == 0;
        l->sent_count = 0;
        step_send(l);
    } else {
        fail_with(loader, l->done(l, LOAD_DROPPED, "its parts were deleted while they arrived", o));
    }
    json_decref(o);
}

static void result_take(struct load *l)
{
    struct loader *loader = l->loader;
    struct kvs_result *r = l->result;
    char *refusal = l->refusal;

    if ((l->flags & LOAD_DROP) == 0 && r->code == 0) {
        loader->step_count++;
        response_take(l, r);
        kvs_result_free(r);
        return;
    }
    if ((l->flags & LOAD_DROP) == 0 && r->status == 429 && loader->step_count > l->step_count) {
        loader->is_limited = 1; /* the other loads have used up the rate */
        l->sent_count = l->step_from;
        step_send(l);
        kvs_result_free(r);
        return;
    }
    l->lacks_room |= (l->flags & LOAD_DROP) == 0 && r->status == 507 && loader->tries_alone;
    if ((l->flags & LOAD_DROP) == 0 && (r->status == 400 || r->status == 413 || l->lacks_room)) {
        (void)snprintf(refusal, sizeof l->refusal, "%s", r->detail);
    } else if ((l->flags & LOAD_DROP) == 0 && loader->how == DONE) {
        loader->how = fail_result(loader->ctl, r);
    }
    kvs_result_free(r);
    if ((l->flags & LOAD_DROP) == 0 && l->has_lease) {
        l->flags |= LOAD_DROP;
        step_send(l);
    } else if (l->lacks_room) {
        loader->is_limited = 1;
        l->next = loader->postponed;
        loader->postponed = l;
    } else {
        fail_with(loader, l->done(l, LOAD_DROPPED, *refusal == '\0' ? NULL : refusal, NULL));
    }
}

static void loader_wait(struct loader *loader)
{
    loader->is_waiting = loader->answered == NULL;
    ctl_wait(loader->ctl, &loader->is_waiting);
    fail_with(loader, interrupted ? INTERRUPTED : DONE);
    while (loader->answered != NULL) {
        struct load *l = loader->answered;

        loader->answered = l->next;
        loader->open_count--;
        loader->open_bytes -= l->sent_bytes;
        result_take(l);
    }
}

/* Tries each load that has found no room again, while no other one is under way. */
static void postponed_run(struct loader *loader)
{
    while (loader->postponed != NULL) {
        struct load *l = loader->postponed;

        loader->postponed = l->next;
        if (loader->how != DONE || !room_await(&loader->patience, l->bundle_count * BUNDLE_MS)) {
            fail_with(loader, interrupted ? INTERRUPTED : DONE);
            fail_with(loader, l->done(l, LOAD_DROPPED, l->refusal, NULL));
            continue;
        }
        l->flags &= ~(uint32_t)LOAD_DROP;
        l->number += (l->flags & LOAD_EXTEND) == 0;
        l->sent_count = l->has_lease = 0;
        l->lacks_room = 0;
        l->refusal[0] = '\0';
        step_send(l);
        while (loader->open_count > 0) {
            loader_wait(loader);
        }
    }
}

enum outcome loader_start(struct loader *loader, struct load *l)
{
    l->loader = loader;
    step_send(l);
    while (loader->open_count >= (loader->is_limited ? 1 : WINDOW_COUNT) ||
           loader->open_bytes >= WINDOW_BYTES) {
        loader_wait(loader);
    }
    postponed_run(loader);
    return loader->how;
}

enum outcome loader_finish(struct loader *loader, enum outcome so_far)
{
    fail_with(loader, so_far);
    while (loader->open_count > 0) {
        loader_wait(loader);
    }
    postponed_run(loader);
    return loader->how;
}
