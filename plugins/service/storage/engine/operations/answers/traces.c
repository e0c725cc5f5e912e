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
#include "kvs/hashing.h"
#include "operations/operations.h"

#define CHUNK_COUNT 256u
#define SAVED_SIZE  16u                          /* u64 hash; u32 number; u32 second */
#define HASH_SEED   UINT64_C(0x7472616365733131) /* snapshots and backups have the hashes */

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
                           HASH_SEED + 1 + (serial.number >> TRACE_NUMBER_BITS)),
        .number = serial.number & INT32_MAX};
}

struct trace trace_dated(struct kvs_slice key, uint64_t time_ms)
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
    q->first = q->end = p->answers.traces_end;
    p->answers.traces = q;
    return 0;
}

/* Must follow each change of the queue, so that the next post to the account has it. */
static void traces_weigh(struct partition *p)
{
    const struct traces *q = p->answers.traces;

    p->items.posting.trace_bytes = q->chunk_count * CHUNK_COUNT * sizeof(struct trace) +
                                   q->capacity * sizeof(struct trace *) +
                                   p->conf.index->memory(q->by_hash);
}

void traces_free(struct partition *p)
{
    struct traces *q = p->answers.traces;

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
    p->answers.traces_end = q->end;
    p->answers.traces = NULL;
    p->items.posting.trace_bytes = 0;
    kvs_free(p->host, &storage_other, q, sizeof *q);
}

/* ---- keeping and finding --------------------------------------------------------------------- */

int trace_has_expired(const struct partition *p, const struct trace *t, uint64_t now_ms)
{
    return t->second * UINT64_C(1000) + p->conf.idempotency_window_ms < now_ms;
}

static struct trace *trace_find(const struct partition *p, const struct trace *like)
{
    return p->answers.traces == NULL
               ? NULL
               : p->conf.index->get(p->answers.traces->by_hash, hash_of(NULL, like));
}

static int trace_merge(struct partition *p, struct trace t)
{
    struct trace *known = trace_find(p, &t);
    int rc;

    if (known != NULL) {
        known->number = t.number > known->number ? t.number : known->number;
        known->is_renewed |= t.second > known->second;
        known->second = t.second > known->second ? t.second : known->second;
        return 0;
    }
    if (p->answers.traces == NULL && traces_new(p) != 0) {
        return KVS_ENOMEM;
    }
    rc = queue_push(p, p->answers.traces, t);
    traces_weigh(p);
    return rc;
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

    if (p->answers.traces == NULL || key.ptr == NULL) {
        return 0;
    }
    wanted = trace_of(key);
    t = trace_find(p, &wanted);
    return t != NULL && wanted.number <= t->number && !trace_has_expired(p, t, kvs_now_ms(p->host));
}

uint32_t traces_trim(struct partition *p, uint64_t now_ms, uint32_t max)
{
    struct traces *q = p->answers.traces;
    uint32_t n = 0;

    for (; q != NULL && n < max && q->first < q->end; n++) {
        struct trace t = *trace_at(q, q->first);

        if (trace_has_expired(p, &t, now_ms)) {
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
    } else if (q != NULL) {
        traces_weigh(p);
    }
    if (n > 0) {
        items_post(&p->items);
    }
    return n;
}

/* ---- snapshots ------------------------------------------------------------------------------- */

const struct trace *trace_next(const struct partition *p, uint64_t *place)
{
    const struct traces *q = p->answers.traces;

    if (q == NULL) {
        return NULL;
    }
    *place = *place > q->first ? *place : q->first;
    return *place < q->end ? trace_at(q, (*place)++) : NULL;
}

size_t traces_save(const struct partition *p, uint64_t *place, char *to, size_t size)
{
    struct kvs_writer w = kvs_write_begin(to, size);
    const struct trace *t;

    while (kvs_written(&w) + SAVED_SIZE <= size && (t = trace_next(p, place)) != NULL) {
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

    while (rc == 0 && in.rest.len > 0) {
        struct trace t = {.hash = kvs_read_u64(&in)};

        t.number = kvs_read_u32(&in) & INT32_MAX;
        t.second = kvs_read_u32(&in);
        rc = trace_merge(p, t);
    }
    return rc;
}
