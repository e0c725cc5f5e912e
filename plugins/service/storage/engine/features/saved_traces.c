/* SPDX-License-Identifier: MIT
 *
 * The traces of recent writes in backups and archives; see saved_traces.h. */
#include "features/saved_traces.h"

#include "features/transactions/transactions_private.h"

#define WALK_COUNT 8192u /* traces in one step of a walk */

static const char DIGITS[16] = {'0', '1', '2', '3', '4', '5', '6', '7',
                                '8', '9', 'a', 'b', 'c', 'd', 'e', 'f'};

static void word_write(const struct trace *t, char word[TRACE_WORD_SIZE])
{
    uint64_t rest = (uint64_t)t->number << 32 | t->second;

    for (uint32_t i = 0; i < 16; i++) {
        word[i] = DIGITS[t->hash >> (60 - 4 * i) & 15];
        word[16 + i] = DIGITS[rest >> (60 - 4 * i) & 15];
    }
    word[TRACE_WORD_SIZE - 1] = ' ';
}

static int word_read(const char word[TRACE_WORD_SIZE], struct trace *ret_t)
{
    uint64_t halves[2] = {0, 0};

    for (uint32_t i = 0; i < TRACE_WORD_SIZE - 1; i++) {
        const char *digit = memchr(DIGITS, word[i], sizeof DIGITS);

        if (digit == NULL) {
            return KVS_EINVAL;
        }
        halves[i / 16] = halves[i / 16] << 4 | (uint64_t)(digit - DIGITS);
    }
    *ret_t = (struct trace){
        .hash = halves[0], .number = halves[1] >> 32 & INT32_MAX, .second = (uint32_t)halves[1]};
    return word[TRACE_WORD_SIZE - 1] == ' ' ? 0 : KVS_EINVAL;
}

static void word_add(const struct partition *p, struct trace t, uint64_t now_ms, struct kvs_buf *b)
{
    char word[TRACE_WORD_SIZE];

    if (!trace_has_expired(p, &t, now_ms)) {
        word_write(&t, word);
        kvs_buf_append(b, word, sizeof word);
    }
}

/* Returns whether the note is the decision of a request that has an idempotency key. */
static int note_trace(struct kvs_slice key, struct kvs_slice value, struct trace *ret_t)
{
    struct decision d;

    if (!key_is_of_note(key) || key.ptr[NOTE_PREFIX_SIZE] != NOTE_DECISION) {
        return 0;
    }
    if (decision_read(value, &d) != 0 || d.name.key.ptr == NULL) {
        return 0;
    }
    *ret_t = trace_dated(d.name.key, d.time_ms);
    return 1;
}

/* They are few: each belongs to a transaction that is being completed. */
static void walk_decisions(const struct partition *p, uint64_t now_ms, struct kvs_buf *b)
{
    const struct holder *h = p->holds == NULL ? NULL : TAILQ_FIRST(&p->holds->notes);

    for (; h != NULL; h = TAILQ_NEXT(h, link)) {
        char room[KVS_KEY_SIZE_MAX];
        struct item_parts parts;
        struct trace t;

        item_parts(h->note, &parts, room);
        if (note_trace(parts.key, parts.value, &t)) {
            word_add(p, t, now_ms, b);
        }
    }
}

/* These two return whether they have reached the end. */
static int walk_answers(const struct partition *p, uint64_t *offset, uint64_t now_ms,
                        struct kvs_buf *b)
{
    const struct answer *a = p->answers.oldest;

    while (a != NULL && a->offset < *offset) {
        a = a->newer;
    }
    for (uint32_t n = 0; a != NULL && n < WALK_COUNT; a = a->newer, n++) {
        if (a->results_len > 0) {
            word_add(p, trace_dated(kvs_slice(a->data, a->key_len), a->time_ms), now_ms, b);
        }
        *offset = a->offset + 1;
    }
    return a == NULL;
}

static int walk_queue(const struct partition *p, uint64_t *place, uint64_t now_ms,
                      struct kvs_buf *b)
{
    for (uint32_t n = 0; n < WALK_COUNT; n++) {
        const struct trace *t = trace_next(p, place);

        if (t == NULL) {
            return 1;
        }
        word_add(p, *t, now_ms, b);
    }
    return 0;
}

/* A decision becomes a response, and that a trace. The walk goes the same way, so it misses none
 * that moves on meanwhile. */
void partition_walk_traces(const struct partition *p, struct trace_walk *w, struct kvs_buf *b)
{
    uint64_t now_ms = kvs_now_ms(p->host);

    if (w->stage == WALK_DECISIONS) {
        walk_decisions(p, now_ms, b);
        w->stage = WALK_ANSWERS;
    }
    if (w->stage == WALK_ANSWERS && walk_answers(p, &w->offset, now_ms, b)) {
        w->stage = WALK_QUEUE;
    }
    if (w->stage == WALK_QUEUE && walk_queue(p, &w->place, now_ms, b)) {
        w->stage = WALK_DONE;
    }
}

int record_trace(const struct partition *p, const struct record *r, char ret_word[TRACE_WORD_SIZE])
{
    struct trace t;

    if (r->kind == RECORD_ANSWER && r->answers.len > 0) {
        t = trace_dated(r->key, r->time_ms);
    } else if (r->kind != RECORD_PUT || !note_trace(r->key, r->value, &t)) {
        return 0;
    }
    word_write(&t, ret_word);
    return !trace_has_expired(p, &t, kvs_now_ms(p->host));
}

/* A time from another cluster may be ahead, and would then hold up the queue. */
static int words_pack(const struct partition *p, struct kvs_slice words, struct kvs_buf *b)
{
    uint64_t now_ms = kvs_now_ms(p->host);
    uint32_t latest = (uint32_t)(now_ms / 1000 + 1);

    if (words.len % TRACE_WORD_SIZE != 0) {
        return KVS_EINVAL;
    }
    for (size_t at = 0; at < words.len; at += TRACE_WORD_SIZE) {
        struct trace t;

        if (word_read(words.ptr + at, &t) != 0) {
            return KVS_EINVAL;
        }
        if (!trace_has_expired(p, &t, now_ms)) {
            kvs_buf_u64(b, t.hash);
            kvs_buf_u32(b, t.number);
            kvs_buf_u32(b, t.second < latest ? t.second : latest);
        }
    }
    return b->failed ? KVS_ENOMEM : 0;
}

static int traces_write(struct partition *p, struct kvs_slice packed, struct write_batch *wb)
{
    struct draft d;
    int rc;

    if (p->log.refuse_all) {
        return KVS_ENOREPLICAS; /* R2 */
    }
    rc = draft_open(p, packed.len + RECORD_SIZE_EXTRA, &d);
    if (rc == 0 && packed.len > 0) {
        rc = draft_add(p, &d, &(struct record){.kind = RECORD_TRACES, .answers = packed});
        items_post(&p->items);
    }
    return rc != 0 ? rc : draft_end(p, &d, wb);
}

int partition_adopt_traces(struct partition *p, struct kvs_slice words, struct write_batch *wb)
{
    struct kvs_buf packed;
    int rc;

    kvs_buf_init(&packed, p->host, &storage_other);
    rc = words_pack(p, words, &packed);
    if (rc == 0) {
        rc = traces_write(p, kvs_buf_slice(&packed), wb);
    }
    kvs_buf_fini(&packed);
    return rc;
}
