/* SPDX-License-Identifier: MIT
 *
 * Leaves the replies of reads out of what storage remembers; see "Abridged outputs" in
 * redis_frame.h. Otherwise a GET beside an INCR would write its value to every journal.
 *
 * The reads at the end of a frame, its tail, are simply sent again. An earlier read becomes a hole,
 * and runs again after the writes that have followed it. So its keys must still have the stamps
 * that they had then. Transactions and scripts keep their replies, because they are atomic. */
#include "store/store.h"

#define SHORT_REPLY_SIZE 64u /* costs less to remember than to leave out */

/* One key of a reply that may become a hole. Those of the same reply follow each other. */
struct read {
    size_t at, len;          /* in the output */
    struct kvs_slice source; /* the command; for an element of MGET, the key */
    struct kvs_slice key;
    uint64_t stamp;
};

static uint64_t stamp_now(const struct request *r, struct kvs_slice key)
{
    char room[KVS_KEY_SIZE_MAX];

    return r->txn->stamp(r->txn, kvs_slice(room, redis_key_store(key, room)));
}

static void read_add(struct request *r, struct read read)
{
    read.stamp = stamp_now(r, read.key);
    kvs_buf_append(&r->abridgement.reads, &read, sizeof read);
}

/* ---- commands -------------------------------------------------------------------------------- */

/* Whether it has had no effect. A miss may have been announced, which must not happen twice. */
static int has_only_read(const struct call *c)
{
    const struct request *r = c->request;

    return ((c->command->flags & (RUNS_SCRIPT | COMMITS | CHANNELS)) == 0 ||
            call_has(c, ONLY_FIRST_KEY)) &&
           (!command_is(c->command, FREES) || c->command->first_key > 0) && !r->unit.has_written &&
           !r->unit.is_series && !has_drafts(r) && r->notes.len == r->unit.start.notes_len &&
           r->effects.len == r->unit.start.effects_len;
}

/* Whether it could never write, and its reply depends only on its keys. */
static int fits_hole(const struct call *c)
{
    if (!command_is(c->command, KEY_OPTIONS)) {
        return !command_is(c->command, FREES) || (call_is(c, CMD_getex) && c->argc == 2);
    }
    for (uint32_t i = 2; i < c->argc; i++) {
        if (arg_is(c, i, "by") || arg_is(c, i, "get")) {
            return 0;
        }
    }
    return 1; /* with STORE, its reply would be short */
}

/* After a split, the keys of an MGET may be in different partitions. */
static void elements_add(const struct call *c, size_t at)
{
    const struct kvs_buf *output = c->out->buf;
    struct kvs_slice rest = kvs_slice(output->ptr + at, output->len - at);

    (void)kvs_list_next(&rest, '\n');
    for (uint32_t i = 1; i < c->argc; i++) {
        struct kvs_slice reply = reply_take(&rest);

        if (reply.len > SHORT_REPLY_SIZE) {
            read_add(c->request, (struct read){(size_t)(reply.ptr - output->ptr), reply.len,
                                               c->argv[i], c->argv[i], 0});
        }
    }
}

void abridge_command(const struct call *c, struct kvs_slice bytes, size_t at)
{
    struct request *r = c->request;
    size_t len = c->out->buf->len - at;
    struct keys keys;

    r->unit.is_read = (uint32_t)has_only_read(c);
    if (len <= SHORT_REPLY_SIZE || call_has_failed(c) || c->out->buf->failed) {
        return;
    }
    if (call_is(c, CMD_mget)) {
        elements_add(c, at);
    } else if (r->unit.is_read && fits_hole(c)) {
        key_indexes_begin(&keys, c->command, c->argv, c->argc);
        for (uint32_t i; (i = key_index_next(&keys)) > 0;) {
            read_add(r, (struct read){at, len, bytes, c->argv[i], 0});
        }
    }
}

/* The first unit is never in the tail: a frame without progress counts as unfinished. */
void abridge_unit(struct request *r, const char *begin, int is_first)
{
    struct abridgement *a = &r->abridgement;

    if (is_first || !r->unit.is_read || r->unit.outcome != UNIT_KEPT) {
        a->tail = NULL;
    } else if (a->tail == NULL) {
        a->tail = begin;
        a->tail_at = r->unit.start.output_len;
    }
}

/* ---- the output ------------------------------------------------------------------------------ */

/* Appends the replies before `end` that are not holes, and describes the others in `holes`. */
static void replies_keep(struct request *r, size_t end, const char *frame_end,
                         struct kvs_buf *holes)
{
    const struct abridgement *a = &r->abridgement;
    const struct read *all = (const struct read *)(const void *)a->reads.ptr;
    size_t count = a->reads.failed ? 0 : a->reads.len / sizeof *all, at = 0;

    for (size_t i = 0; i < count && all[i].at < end;) {
        const struct read *first = &all[i];
        int is_same = 1;

        for (; i < count && all[i].at == first->at; i++) {
            is_same = is_same && stamp_now(r, all[i].key) == all[i].stamp;
        }
        if (is_same) {
            kvs_buf_append(a->into, r->out.buf->ptr + at, first->at - at);
            at = first->at + first->len;
            hole_put(holes,
                     (struct hole){first->at, first->len, redis_key_slot(first->key),
                                   first->source.ptr == first->key.ptr,
                                   (uint64_t)(frame_end - first->source.ptr), first->source.len});
        }
    }
    kvs_buf_append(a->into, r->out.buf->ptr + at, end - at);
}

void abridge_output(struct request *r, struct kvs_slice commands, struct kvs_slice rest)
{
    const struct abridgement *a = &r->abridgement;
    int has_tail = a->tail != NULL && r->out.buf->len - a->tail_at > SHORT_REPLY_SIZE;
    struct kvs_buf holes;
    size_t notes_at;

    if (!has_tail && a->reads.len == 0) {
        return;
    }
    buf_init(&holes, r->db);
    replies_keep(r, has_tail ? a->tail_at : r->out.buf->len, commands.ptr + commands.len, &holes);
    notes_at = a->into->len;
    if (holes.len > 0) {
        kvs_buf_u8(a->into, NOTE_HOLES);
        kvs_buf_sized(a->into, kvs_buf_slice(&holes));
    }
    a->into->failed |= holes.failed;
    kvs_buf_fini(&holes);
    kvs_buf_append(a->into, r->notes.ptr, r->notes.len);
    kvs_buf_u32(a->into, (uint32_t)(a->into->len - notes_at));
    kvs_buf_u32(a->into,
                (uint32_t)(has_tail ? (size_t)(a->tail - commands.ptr) : commands.len - rest.len));
}
