/* SPDX-License-Identifier: MIT
 *
 * Prepares a database with slots for a split: the server moves the members of each collection into
 * the slot of its key. See FRAME_RELOCATE in redis_frame.h. */
#include "items/items.h"
#include "redis/side.h"
#include "redis_frame.h"

#define CLEANER_MS 100u   /* between passes, while the former members are deleted */
#define FRAME_MS   60000u /* one frame may copy a large collection */

struct pass {
    struct ctl *ctl;
    const char *table, *path;
    struct kvs_buf cursor;
    uint64_t met_count;
};

static enum outcome output_take(struct pass *p, struct kvs_slice bytes)
{
    struct framing framing = {.missing = 1};
    struct output output;
    struct reply reply;

    if (!output_read(bytes, &output) || framing_advance(&framing, output.replies) != 1) {
        return fail(p->ctl, REFUSED, "%s is not a database of Redis", p->table);
    }
    reply = reply_next(&output.replies);
    if (reply.type != '*') {
        live(p->ctl, "");
        return fail(p->ctl, REFUSED, "%s cannot be split: %.*s", p->table, (int)reply.text.len,
                    reply.text.ptr);
    }
    p->met_count += (uint64_t)reply_at(reply, 0).number;
    kvs_buf_clear(&p->cursor);
    kvs_buf_append(&p->cursor, reply_at(reply, 1).text.ptr, reply_at(reply, 1).text.len);
    return DONE;
}

static enum outcome frame_run(struct pass *p)
{
    struct kvs_ask ask = {.verb = "POST",
                          .path = p->path,
                          .content_type = "application/octet-stream",
                          .flags = KVS_ASK_REPEATABLE,
                          .timeout_ms = option_number(p->ctl, "timeout", FRAME_MS)};
    struct kvs_result *r = NULL;
    struct kvs_buf input;
    enum outcome how;

    buf_begin(&input);
    frame_head(&input, FRAME_RELOCATE, 2, kvs_slice("", 0), kvs_buf_slice(&p->cursor));
    ask.body = kvs_buf_slice(&input);
    (void)kvs_ask_run(p->ctl->client, &ask, &r);
    need_memory(r != NULL);
    how = r->code == 0 ? output_take(p, r->body) : fail_result(p->ctl, r);
    kvs_result_free(r);
    kvs_buf_fini(&input);
    return how;
}

static enum outcome partition_relocate(struct pass *p)
{
    for (;;) {
        enum outcome how;

        p->met_count = 0;
        do {
            how = frame_run(p);
        } while (how == DONE && p->cursor.len > 0);
        if (how != DONE || p->met_count == 0) {
            return how;
        }
        live(p->ctl, textf(p->ctl, "%s: moving %s into their slots", p->table,
                           plural(p->ctl, p->met_count, "collection", "collections")));
        pause_ms(CLEANER_MS);
    }
}

enum outcome collections_relocate(struct ctl *ctl, const char *table, uint64_t partition_count)
{
    struct pass p = {.ctl = ctl, .table = table};
    enum outcome how = DONE;

    buf_begin(&p.cursor);
    for (uint64_t i = 0; i < partition_count && how == DONE; i++) {
        p.path = textf(ctl, "%s/procedures/redis/run?acks=all&partition=%" PRIu64 "&of=%" PRIu64,
                       path_of(ctl, "/v1/tables/%s", table), i, partition_count);
        how = partition_relocate(&p);
    }
    live(ctl, "");
    kvs_buf_fini(&p.cursor);
    return how;
}
