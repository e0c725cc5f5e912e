/* SPDX-License-Identifier: MIT
 *
 * What remains of responses that are dropped before the idempotency window ends; see answers.h. A
 * request that has a trace is not executed, because that might be the second time.
 *
 * A trace has a hash of the key. Serial keys, which the client libraries generate, share one trace
 * for each client. It has the highest number whose response was dropped, and stands for all lower
 * ones. So they cost no memory for each write.
 *
 * The traces form a queue in chunks, in the order in which they expire. One that was renewed while
 * it waited goes to the end when its turn comes. */
#include "features/saved_traces.h"
#include "features/transactions/holders.h"
#include "kvs/hashing.h"
#include "partition_private.h"

#define CHUNK_COUNT 256u
#define SAVED_SIZE  16u /* u64 hash; u32 number; u32 second */
#define NUMBER_BITS 31u
#define WALK_COUNT  8192u                        /* traces in one step of a walk */
#define HASH_SEED   UINT64_C(0x7472616365733131) /* snapshots and backups have the hashes */

struct trace {
    uint64_t hash;
    uint32_t number : NUMBER_BITS;
    uint32_t is_renewed : 1;
    uint32_t second; /* Unix time of its last response, rounded up */
};

struct traces {
    struct kvs_index_map *by_hash;
    struct trace **chunks; /* a ring of [capacity]; those that are not in use are NULL */
    uint64_t capacity, chunk_count;
    uint64_t first, end; /* places in the queue, which only grow */
};

struct serial_key serial_key_of(struct kvs_slice key)
{
    struct serial_key none = {0}, found = {.is_serial = 1};
    size_t digits = key.len - SERIAL_KEY_STEM;

    if (key.len <= SERIAL_KEY_STEM || digits > 16 || key.ptr[digits] != '~') {
        return none;
    }
    for (size_t i = 0; i < digits; i++) {
        char c = key.ptr[i];

        if ((c < '0' || c > '9') && (c < 'a' || c > 'f')) {
            return none;
        }
        found.number = found.number << 4 | (uint64_t)(c <= '9' ? c - '0' : c - 'a' + 10);
    }
    return found;
}

static struct trace trace_of(struct kvs_slice key)
{
    struct serial_key serial = serial_key_of(key);

    if (!serial.is_serial) {
        return (struct trace){.hash = kvs_hash64(key, HASH_SEED)};
    }
    return (struct trace){
        .hash = kvs_hash64(kvs_slice(key.ptr + key.len - SERIAL_KEY_STEM, SERIAL_KEY_STEM),
                           HASH_SEED + 1 + (serial.number >> NUMBER_BITS)),
        .number = serial.number & INT32_MAX};
}

static struct trace trace_dated(struct kvs_slice key, uint64_t time_ms)
{
    struct trace t = trace_of(key);

    t.second = (uint32_t)((time_ms + 999) / 1000);
    return t;
}

static struct kvs_slice hash_of(void *arg, const void *entry)
{
    (void)arg;
    return kvs_slice(&((const struct trace *)entry)->hash, sizeof(uint64_t));
}

/* ---- the queue ------------------------------------------------------------------------------- */

static struct trace **chunk_at(const struct traces *q, uint64_t place)
{
    return &q->chunks[place / CHUNK_COUNT % q->capacity];
}

static struct trace *trace_at(const struct traces *q, uint64_t place)
{
    return *chunk_at(q, place) + place % CHUNK_COUNT;
}

static int ring_grow(struct partition *p, struct traces *q)
{
    struct traces grown = *q;

    grown.capacity = q->capacity == 0 ? 2 : 2 * q->capacity;
    grown.chunks = kvs_calloc(p->host, &storage_other, grown.capacity * sizeof(struct trace *));
    if (grown.chunks == NULL) {
        return KVS_ENOMEM;
    }
    for (uint64_t i = 0; i < q->chunk_count; i++) {
        *chunk_at(&grown, q->first + i * CHUNK_COUNT) = *chunk_at(q, q->first + i * CHUNK_COUNT);
    }
    kvs_free(p->host, &storage_other, q->chunks, q->capacity * sizeof(struct trace *));
    *q = grown;
    return 0;
}

/* Appends a trace, which replaces any other with its hash. */
static int queue_push(struct partition *p, struct traces *q, struct trace t)
{
    void *old;

    if (q->end / CHUNK_COUNT - q->first / CHUNK_COUNT == q->chunk_count) {
        if (q->chunk_count == q->capacity && ring_grow(p, q) != 0) {
            return KVS_ENOMEM;
        }
        *chunk_at(q, q->end) = kvs_alloc(p->host, &storage_other, CHUNK_COUNT * sizeof t);
        if (*chunk_at(q, q->end) == NULL) {
            return KVS_ENOMEM;
        }
        q->chunk_count++;
    }
    *trace_at(q, q->end) = t;
    if (p->conf.index->put(q->by_hash, trace_at(q, q->end), &old) != 0) {
        return KVS_ENOMEM;
    }
    q->end++;
    return 0;
}

static void queue_pop(struct partition *p, struct traces *q)
{
    struct trace **chunk = chunk_at(q, q->first);

    if (++q->first % CHUNK_COUNT == 0) {
        kvs_free(p->host, &storage_other, *chunk, CHUNK_COUNT * sizeof **chunk);
        *chunk = NULL;
        q->chunk_count--;
    }
}

static int traces_new(struct partition *p)
{
    struct kvs_index_conf conf = {.key_of = hash_of, .tag = &storage_other};
    struct traces *q = kvs_calloc(p->host, &storage_other, sizeof *q);

    if (q == NULL) {
        return KVS_ENOMEM;
    }
    if (p->conf.index->map_new(p->conf.index_self, &conf, &q->by_hash) != 0) {
        kvs_free(p->host, &storage_other, q, sizeof *q);
        return KVS_ENOMEM;
    }
    q->first = q->end = p->traces_end;
    p->traces = q;
    return 0;
}

void traces_free(struct partition *p)
{
    struct traces *q = p->traces;

    if (q == NULL) {
        return;
    }
    p->conf.index->map_free(q->by_hash);
    for (uint64_t i = 0; i < q->capacity; i++) {
        if (q->chunks[i] != NULL) {
            kvs_free(p->host, &storage_other, q->chunks[i], CHUNK_COUNT * sizeof(struct trace));
        }
    }
    kvs_free(p->host, &storage_other, q->chunks, q->capacity * sizeof(struct trace *));
    p->traces_end = q->end;
    p->traces = NULL;
    kvs_free(p->host, &storage_other, q, sizeof *q);
}

uint64_t traces_bytes(const struct partition *p)
{
    const struct traces *q = p->traces;

    if (q == NULL) {
        return 0;
    }
    return q->chunk_count * CHUNK_COUNT * sizeof(struct trace) +
           q->capacity * sizeof(struct trace *) + p->conf.index->memory(q->by_hash);
}

/* ---- keeping and finding --------------------------------------------------------------------- */

static int has_expired(const struct partition *p, const struct trace *t, uint64_t now_ms)
{
    return t->second * UINT64_C(1000) + p->conf.idempotency_window_ms < now_ms;
}

static struct trace *trace_find(const struct partition *p, const struct trace *like)
{
    return p->traces == NULL ? NULL : p->conf.index->get(p->traces->by_hash, hash_of(NULL, like));
}

static int trace_merge(struct partition *p, struct trace t)
{
    struct trace *known = trace_find(p, &t);

    if (known != NULL) {
        known->number = t.number > known->number ? t.number : known->number;
        known->is_renewed |= t.second > known->second;
        known->second = t.second > known->second ? t.second : known->second;
        return 0;
    }
    if (p->traces == NULL && traces_new(p) != 0) {
        return KVS_ENOMEM;
    }
    return queue_push(p, p->traces, t);
}

int trace_leave(struct partition *p, const struct answer *a, uint64_t now_ms)
{
    /* A response without results has only claimed its key. */
    if (a->results_len == 0 || a->time_ms + p->conf.idempotency_window_ms < now_ms) {
        return 0;
    }
    return trace_merge(p, trace_dated(kvs_slice(a->data, a->key_len), a->time_ms));
}

int trace_exists(const struct partition *p, struct kvs_slice key)
{
    struct trace wanted;
    const struct trace *t;

    if (p->traces == NULL || key.ptr == NULL) {
        return 0;
    }
    wanted = trace_of(key);
    t = trace_find(p, &wanted);
    return t != NULL && wanted.number <= t->number && !has_expired(p, t, kvs_now_ms(p->host));
}

uint32_t traces_trim(struct partition *p, uint64_t now_ms, uint32_t max)
{
    struct traces *q = p->traces;
    uint32_t n = 0;

    for (; q != NULL && n < max && q->first < q->end; n++) {
        struct trace t = *trace_at(q, q->first);

        if (has_expired(p, &t, now_ms)) {
            (void)p->conf.index->del(q->by_hash, hash_of(NULL, &t));
        } else if (t.is_renewed) {
            t.is_renewed = 0;
            if (queue_push(p, q, t) != 0) {
                break;
            }
        } else {
            break;
        }
        queue_pop(p, q);
    }
    if (q != NULL && q->first == q->end) {
        traces_free(p);
    }
    if (n > 0) {
        partition_post(p);
    }
    return n;
}

/* ---- snapshots ------------------------------------------------------------------------------- */

size_t traces_save(const struct partition *p, uint64_t *place, char *to, size_t size)
{
    const struct traces *q = p->traces;
    struct kvs_writer w = kvs_write_begin(to, size);

    if (q == NULL) {
        return 0;
    }
    *place = *place > q->first ? *place : q->first;
    for (; *place < q->end && kvs_written(&w) + SAVED_SIZE <= size; ++*place) {
        const struct trace *t = trace_at(q, *place);

        kvs_write_u64(&w, t->hash);
        kvs_write_u32(&w, t->number);
        kvs_write_u32(&w, t->second);
    }
    return kvs_written(&w);
}

int traces_load(struct partition *p, struct kvs_slice saved)
{
    struct kvs_reader in = kvs_read_begin(saved);
    int rc = saved.len % SAVED_SIZE == 0 ? 0 : KVS_ECORRUPT;

    p->saves_traces = 1;
    while (rc == 0 && in.rest.len > 0) {
        struct trace t = {.hash = kvs_read_u64(&in)};

        t.number = kvs_read_u32(&in) & INT32_MAX;
        t.second = kvs_read_u32(&in);
        rc = trace_merge(p, t);
    }
    return rc;
}

void partition_save_traces(struct partition *p)
{
    p->saves_traces = 1;
}

/* ---- backups --------------------------------------------------------------------------------- */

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

    if (!has_expired(p, &t, now_ms)) {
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
    const struct answer *a = p->answer_oldest;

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
    const struct traces *q = p->traces;

    if (q == NULL) {
        return 1;
    }
    *place = *place > q->first ? *place : q->first;
    for (uint32_t n = 0; *place < q->end && n < WALK_COUNT; ++*place, n++) {
        word_add(p, *trace_at(q, *place), now_ms, b);
    }
    return *place == q->end;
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
    return !has_expired(p, &t, kvs_now_ms(p->host));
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
        if (!has_expired(p, &t, now_ms)) {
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

    if (p->refuse_all) {
        return KVS_ENOREPLICAS; /* R2 */
    }
    rc = draft_open(p, packed.len + RECORD_SIZE_EXTRA, &d);
    if (rc == 0 && packed.len > 0) {
        rc = draft_add(p, &d, &(struct record){.kind = RECORD_TRACES, .answers = packed});
        partition_post(p);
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
