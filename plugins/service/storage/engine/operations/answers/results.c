/* SPDX-License-Identifier: MIT
 *
 * The results of remembered responses; see results.h. */
#include "operations/answers/results.h"

#include "kvs/hashing.h"
#include "operations/operations.h"
#include "redis_slots.h"

#define HOME_COUNT 256u

#define ELSEWHERE 0xffu
#define WHOLE     0xfeu
#define HOMED     0xfdu

/* Flags in the byte of a result. */
#define HAS_HOME    0x80u
#define HAS_SUM     0x40u
#define OF_SLOTS    0x20u
#define RESULT_MASK 0x1fu

/* In place of a result, which then follows with a text. The results from this number on always have
 * that form, even if the text is empty. */
#define WITH_TEXT 0x1cu

#define TEXT_SIZE_SMALL 256u /* about what a remembered response takes anyway */
#define TEXT_SIZE_MAX   (64u << 10)
#define TEXTS_SIZE_MAX  (4u << 20) /* a response that has reached this size gets no further text */

KVS_STATIC_ASSERT(WITH_TEXT < (HOMED & RESULT_MASK), "the byte of a result is not a mark");

/* ---- homes ----------------------------------------------------------------------------------- */

struct homes homes_of(uint32_t has_slots, uint32_t i, uint32_t count)
{
    return (struct homes){has_slots, i * HOME_COUNT / count, ((i + 1) * HOME_COUNT - 1) / count};
}

static void home_put(struct kvs_writer *w, const struct partition *p, uint32_t bits,
                     struct kvs_slice key)
{
    int has_slots = p->conf.limits.slot_ranges > 0;

    kvs_write_u8(w, (uint8_t)(bits | HAS_HOME | (has_slots ? OF_SLOTS : 0)));
    kvs_write_u8(w,
                 (uint8_t)(has_slots ? redis_item_partition(key, HOME_COUNT)
                                     : kvs_hash_bucket2(key, p->conf.limits.seed, 1, HOME_COUNT)));
}

/* If slots were turned on or off since, the home says nothing. */
static int home_read(struct kvs_reader *in, uint32_t bits, const struct homes *homes)
{
    uint32_t home = kvs_read_u8(in);

    return ((bits & OF_SLOTS) != 0) != homes->has_slots ||
           (home >= homes->first && home <= homes->last);
}

static int begins_with(struct kvs_slice results, uint8_t mark)
{
    return results.len > 0 && (uint8_t)results.ptr[0] == mark;
}

/* ---- batches --------------------------------------------------------------------------------- */

static void put_elsewhere(struct kvs_buf *b, uint64_t count)
{
    if (count > 0) {
        kvs_buf_u8(b, ELSEWHERE);
        kvs_buf_varint(b, count);
    }
}

/* What the response to a patch has beside its result; ptr is NULL if there is nothing. */
static struct kvs_slice text_of(const struct write_op *op)
{
    if (op_has_detail(op)) {
        return kvs_slice_str(op->detail);
    }
    return op->kind == WRITE_PATCH && op_changed(op->result) ? op->selected : kvs_slice(NULL, 0);
}

static int text_fits(const struct partition *p, struct kvs_slice text, const struct kvs_buf *b)
{
    if (text.len == 0 || text.len > TEXT_SIZE_MAX || b->len >= TEXTS_SIZE_MAX) {
        return 0;
    }
    return text.len <= TEXT_SIZE_SMALL || account_takes_selections(p->conf.account);
}

static void result_put(const struct partition *p, const struct write_op *op, struct kvs_buf *b)
{
    struct kvs_slice text = text_of(op);
    int fits = text_fits(p, text, b), has_text = fits || op->result >= WITH_TEXT;
    uint32_t result = has_text ? WITH_TEXT : op->result;
    char *room = kvs_buf_reserve(b, ANSWER_OF_ONE_MAX);
    struct kvs_writer w;

    if (room == NULL) {
        return;
    }
    w = kvs_write_begin(room, ANSWER_OF_ONE_MAX);
    home_put(&w, p, result | (op->kind == WRITE_ADD ? HAS_SUM : 0),
             op->partition_key.ptr != NULL ? op->partition_key : op->key);

    kvs_write_varint(&w, op->version.epoch);
    kvs_write_varint(&w, op->version.offset);
    kvs_write_varint(&w, op->expires_at_ms);
    if (op->kind == WRITE_ADD) {
        kvs_write_varint(&w, (uint64_t)op->number);
    }
    b->len += kvs_written(&w);
    if (has_text) {
        kvs_buf_u8(b, (uint8_t)op->result);
        kvs_buf_sized(b, fits ? text : kvs_slice("", 0));
    }
}

void results_put(const struct partition *p, const struct write_batch *wb, struct kvs_buf *b)
{
    uint32_t at = wb->begin;

    if (wb->count > 0 && wb->begin == 0 && !wb->more) {
        kvs_buf_u8(b, WHOLE);
    }
    for (uint32_t i = 0; i < wb->count; i++) {
        put_elsewhere(b, answer_place(wb, i) - at);
        at = answer_place(wb, i) + 1;
        result_put(p, &wb->ops[i], b);
    }
    put_elsewhere(b, wb->end > at ? wb->end - at : 0);
}

/* Returns the text of the result; ptr is NULL if it has none. */
static struct kvs_slice result_read(struct kvs_reader *in, uint32_t bits, uint32_t former,
                                    struct write_op *op)
{
    struct kvs_slice text = {NULL, 0};
    uint64_t expires_at_ms;

    if ((bits & HAS_HOME) != 0) {
        (void)kvs_read_u8(in);
    }
    op->result = bits & RESULT_MASK;
    op->version.epoch = (uint32_t)kvs_read_varint(in);
    op->version.offset = kvs_read_varint(in);
    expires_at_ms = former ? op->expires_at_ms : kvs_read_varint(in);
    if (op->result == WITH_TEXT) {
        op->result = kvs_read_u8(in);
        text = kvs_read_sized(in);
    }
    op->expires_at_ms = op->result <= WRITE_TOUCHED ? expires_at_ms : op->expires_at_ms;
    if (op->kind == WRITE_ADD) {
        op->number = (int64_t)kvs_read_varint(in);
    }
    return text;
}

/* A copy, because the response may be forgotten before the request is answered. Without memory for
 * it, the retry still learns that it has taken effect. */
static void text_give(struct kvs_slice text, struct write_op *op, struct kvs_arena *arena)
{
    const char *copy = text.len == 0 ? NULL : kvs_arena_strdup(arena, text);

    if (op_has_detail(op)) {
        op->detail = copy;
    } else if (copy != NULL) {
        op->selected = kvs_slice(copy, text.len);
    }
}

int results_give(struct kvs_slice results, uint32_t former, struct write_batch *wb)
{
    struct kvs_reader in = kvs_read_begin(results);
    uint64_t at = wb->begin;
    uint32_t i = 0;

    (void)kvs_read_bytes(&in, begins_with(results, WHOLE) ? 1 : 0);
    while (i < wb->count && in.rest.len > 0 && !in.failed) {
        uint8_t bits = kvs_read_u8(&in);

        if (bits == ELSEWHERE) {
            at += kvs_read_varint(&in);
        } else if (at == answer_place(wb, i)) {
            struct write_op *op = &wb->ops[i++];

            text_give(result_read(&in, bits, former, op), op, wb->arena);
            at++;
        } else { /* the parent has run it, and a sibling has its item */
            struct write_op other = {.kind = wb->root.ptr[at++] % 2 != 0 ? WRITE_ADD : WRITE_PUT};

            (void)result_read(&in, bits, former, &other);
        }
        if (i < wb->count && at > answer_place(wb, i)) {
            return KVS_EREUSED; /* the first attempt had other operations here */
        }
    }
    /* The first attempt may have stopped here, because its work was limited (write_batch.work). */
    write_end_behind(wb, i);
    wb->end = (uint32_t)at;
    wb->replayed = 1;
    return 0;
}

/* ---- calls ----------------------------------------------------------------------------------- */

size_t results_put_home(const struct partition *p, struct kvs_slice partition_key,
                        char to[RESULTS_HOME_SIZE])
{
    struct kvs_writer w = kvs_write_begin(to, RESULTS_HOME_SIZE);

    if (partition_key.ptr != NULL) {
        kvs_write_u8(&w, HOMED);
        home_put(&w, p, 0, partition_key);
    }
    return kvs_written(&w);
}

struct kvs_slice results_of_call(struct kvs_slice results)
{
    struct kvs_reader in = kvs_read_begin(results);

    (void)kvs_read_bytes(&in, begins_with(results, HOMED) ? RESULTS_HOME_SIZE : 0);
    return in.rest;
}

/* ---- splits ---------------------------------------------------------------------------------- */

/* Returns the number of results that it has kept, or -1 if they have no homes. */
static int64_t batch_sift(struct kvs_reader in, const struct homes *homes, struct kvs_buf *b)
{
    uint64_t elsewhere = 0;
    int64_t kept = 0;

    while (in.rest.len > 0) {
        const char *begin = in.rest.ptr;
        uint32_t bits = kvs_read_u8(&in);
        int is_own;

        if (bits == ELSEWHERE) {
            elsewhere += kvs_read_varint(&in);
            continue;
        }
        is_own = home_read(&in, bits, homes);
        for (uint32_t i = (bits & HAS_SUM) != 0 ? 4 : 3; i > 0; i--) {
            (void)kvs_read_varint(&in);
        }
        if ((bits & RESULT_MASK) == WITH_TEXT) {
            (void)kvs_read_u8(&in);
            (void)kvs_read_sized(&in);
        }
        if ((bits & HAS_HOME) == 0 || in.failed) {
            return -1;
        }
        if (is_own) {
            put_elsewhere(b, elsewhere);
            kvs_buf_append(b, begin, (size_t)(in.rest.ptr - begin));
            kept++;
        }
        elsewhere = is_own ? 0 : elsewhere + 1;
    }
    put_elsewhere(b, elsewhere);
    return kept;
}

void results_sift(struct kvs_slice results, const struct homes *homes, struct kvs_buf *b)
{
    struct kvs_reader in = kvs_read_begin(results);
    size_t len = b->len, is_whole = begins_with(results, WHOLE) ? 1 : 0;
    int64_t kept;

    if (begins_with(results, HOMED)) {
        (void)kvs_read_u8(&in);
        kept = home_read(&in, kvs_read_u8(&in), homes) ? -1 : 0;
        is_whole = 1;
    } else {
        kvs_buf_append(b, kvs_read_bytes(&in, is_whole).ptr, is_whole);
        kept = batch_sift(in, homes, b);
    }
    if (kept < 0 || (kept == 0 && is_whole)) {
        b->len = len;
    }
    if (kept < 0) {
        kvs_buf_append(b, results.ptr, results.len);
    }
}
