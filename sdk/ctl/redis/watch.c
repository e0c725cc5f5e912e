/* SPDX-License-Identifier: MIT
 *
 * WATCH and EXEC in kvs, through the frames of its procedure; see side.h.
 *
 * A write without a response may still be on its way, and could overwrite a later one. So each
 * write is a transaction that watches the fence, a key that never exists between two requests.
 * Raising the fence creates and deletes it. After that, kvs refuses every write that was sent
 * before, also those of an earlier run of kvsctl. Each partition has a fence of its own. */
#include "redis/side.h"
#include "redis_frame.h"

#define FENCE     "\377kvsctl redis copy: fence"
#define TRIES_MAX 100u /* each failure needs a failover, or another copy that raises the fence */

#define FENCE_SIZE (sizeof FENCE + ID_SIZE)

/* A write for another number of partitions is refused anyway, so its doubt has ended. */
struct fence *side_fence(struct side *s, struct place at)
{
    struct fence *f = s->fences[at.db];

    if (f == NULL) {
        f = s->fences[at.db] =
            kvs_arena_calloc(&s->trouble->ctl->arena, REDIS_PARTITIONS_MAX * sizeof *f);
        for (uint32_t i = 0; i < REDIS_PARTITIONS_MAX; i++) {
            buf_begin(&f[i].stamp);
        }
    }
    f += at.partition;
    if (f->partition_count != side_partition_count(s, at.db)) {
        f->partition_count = side_partition_count(s, at.db);
        f->is_in_doubt = 0;
        kvs_buf_clear(&f->stamp);
    }
    return f;
}

/* The first of FENCE, FENCE 1, FENCE 2 and so on that belongs to the partition. */
static struct kvs_slice fence_name(struct side *s, struct place at, char room[FENCE_SIZE])
{
    struct kvs_slice name = kvs_slice_str(FENCE);

    for (uint32_t n = 1; side_place(s, at.db, name).partition != at.partition; n++) {
        name = kvs_slice(room, (size_t)snprintf(room, FENCE_SIZE, FENCE " %" PRIu32, n));
    }
    return name;
}

/* Returns like side_call. The output is valid until the next call, and empty after a failure. */
static int frame_call(struct side *s, struct place at, enum frame_kind kind,
                      struct kvs_slice context, struct kvs_slice commands, struct output *ret)
{
    enum run run = kind == FRAME_EXEC ? RUN_WRITE : RUN_READ;
    struct kvs_buf input;
    int is_known;

    buf_begin(&input);
    frame_head(&input, kind, 2, kvs_slice("", 0), context);
    /* Also without slots, which may be turned on at any time. */
    input.ptr[1] = FRAME_FORMAT_ADDED;
    kvs_buf_sized(&input, kvs_slice((const char[]){ADDED_ANY_SLOT, 0}, 2));
    kvs_buf_append(&input, commands.ptr, commands.len);
    kvs_buf_clear(&s->output);
    is_known = side_call(s, at, run, kvs_buf_slice(&input), &s->output);
    kvs_buf_fini(&input);
    if (!output_read(kvs_buf_slice(&s->output), ret)) {
        *ret = (struct output){.replies = {"", 0}, .notes = kvs_read_begin(kvs_slice("", 0))};
    }
    return is_known;
}

void side_watch(struct side *s, uint32_t db, struct kvs_slice name, struct kvs_buf *stamp)
{
    struct commands watch = {.count = 0};
    struct kvs_slice body;
    struct output output;
    enum note_kind kind;

    kvs_buf_clear(stamp);
    if (!is_fine(s->trouble)) {
        return;
    }
    buf_begin(&watch.bytes);
    commands_add(&watch, "WATCH ?", &name);
    (void)frame_call(s, side_place(s, db, name), FRAME_PIPELINE, kvs_slice("", 0),
                     kvs_buf_slice(&watch.bytes), &output);
    kvs_buf_fini(&watch.bytes);
    while (note_next(&output.notes, &kind, &body)) {
        kvs_buf_append(stamp, body.ptr, kind == NOTE_WATCH ? body.len : 0);
    }
    if (stamp->len == 0) {
        side_refused(s, reply_next(&output.replies), "watch a key", NULL);
    }
}

/* A full table refuses this. That ends the work only if a write of this run is in doubt. */
int side_raise_fence(struct side *s, struct place at)
{
    char room[FENCE_SIZE];
    struct kvs_slice replies, name = fence_name(s, at, room);
    struct commands raise = {.count = 0};
    struct fence *f = side_fence(s, at);
    int is_known;

    if (!is_fine(s->trouble)) {
        return 1;
    }
    buf_begin(&raise.bytes);
    commands_add(&raise, "SET ? 1", &name);
    commands_add(&raise, "DEL ?", &name);
    kvs_buf_clear(&s->output);
    is_known = side_call(s, at, RUN_REPEATABLE, kvs_buf_slice(&raise.bytes), &s->output);
    kvs_buf_fini(&raise.bytes);
    replies = kvs_buf_slice(&s->output);
    if (!is_known || has_prefix(replies, "+")) {
        f->is_in_doubt = !is_known;
    } else if (f->is_in_doubt) {
        side_refused(s, reply_next(&replies), "write", NULL);
    }
    kvs_buf_clear(&f->stamp);
    return is_known;
}

int side_write_fenced(struct side *s, struct place at, struct kvs_slice commands,
                      struct kvs_buf *to)
{
    struct fence *f = side_fence(s, at);
    char room[FENCE_SIZE];

    if (f->is_in_doubt && !side_raise_fence(s, at)) {
        return 0;
    }
    for (unsigned tries = 0; tries < TRIES_MAX; tries++) {
        struct output output;
        struct kvs_slice rest;
        struct reply r;

        if (f->stamp.len == 0) {
            side_watch(s, at.db, fence_name(s, at, room), &f->stamp);
        }
        if (!is_fine(s->trouble)) {
            return 1;
        }
        if (!frame_call(s, at, FRAME_EXEC, kvs_buf_slice(&f->stamp), commands, &output)) {
            f->is_in_doubt = 1;
            return 0;
        }
        rest = output.replies;
        r = reply_next(&rest);
        if (r.number >= 0 && !reply_says(r, "EXECABORT")) {
            rest = r.type == '*' ? r.text : output.replies;
            kvs_buf_append(to, rest.ptr, rest.len);
            return 1;
        }
        kvs_buf_clear(&f->stamp);
    }
    trouble_set(s->trouble, LATER, "kvs keeps discarding writes: see kvsctl cluster status");
    return 1;
}
