/* SPDX-License-Identifier: MIT
 *
 * Slow requests and hot keys; see sample.h. */
#include <inttypes.h>
#include <pthread.h>
#include <stdatomic.h>
#include <stdlib.h>

#include "api/requests.h"
#include "api/sample.h"
#include "base/mem.h"
#include "sched/sched.h"

#define SLOW_COUNT  64u
#define SLOW_NS     1000000u /* faster requests are never listed as slow */
#define PERIOD_MS   900000u
#define RING_COUNT  2048u
#define ONE_IN      64u
#define KEY_SIZE    64u
#define SHOWN_MAX   20u
#define CALLER_SIZE 80u

struct sampled {
    uint64_t at_ms, duration_ns;
    const char *method; /* a static string */
    uint64_t key_hash;  /* of the whole key if `key` has only its beginning; otherwise 0 */
    uint32_t status, key_len;
    char table[KVS_TABLE_NAME_SIZE_MAX + 1]; /* "" if the method has no table */
    char key[KEY_SIZE];
    char caller[CALLER_SIZE]; /* "" if it has no name */
};

struct slowest {
    uint64_t period; /* number of the period since 1970 */
    uint32_t count;
    struct sampled of[SLOW_COUNT];
};

/* No other lock is taken while this one is held. */
static pthread_mutex_t lock = PTHREAD_MUTEX_INITIALIZER;
static struct slowest slowest[2];       /* guarded by: lock; index: period % 2 */
static struct sampled ring[RING_COUNT]; /* guarded by: lock */
static uint64_t ring_next;              /* guarded by: lock */
/* Only requests slower than this are recorded. After `slow_until`, the limit is SLOW_NS again. */
static _Atomic uint64_t slow_ns = SLOW_NS;
static _Atomic uint64_t slow_until; /* end of the current period in monotonic ns */
static _Thread_local uint32_t answered;
static _Thread_local uint64_t skipped, gap_random; /* commands and items before the next sample */

/* ---- recording ------------------------------------------------------------------------------- */

/* FNV-1a, but never 0. It is the same on all servers, so their samples can be added up. */
static uint64_t key_hash(struct kvs_slice key)
{
    uint64_t hash = UINT64_C(0xcbf29ce484222325);

    for (size_t i = 0; i < key.len; i++) {
        hash = (hash ^ (unsigned char)key.ptr[i]) * UINT64_C(0x100000001b3);
    }
    return hash == 0 ? 1 : hash;
}

static void key_keep(struct sampled *s, struct kvs_slice key)
{
    s->key_len = (uint32_t)(key.len < KEY_SIZE ? key.len : KEY_SIZE);
    s->key_hash = key.len > KEY_SIZE ? key_hash(key) : 0;
    if (key.len > 0) {
        memcpy(s->key, key.ptr, s->key_len);
    }
}

static void table_keep(struct sampled *s, struct kvs_slice table)
{
    if (table.ptr != NULL && table.len < sizeof s->table) {
        memcpy(s->table, table.ptr, table.len);
        s->table[table.len] = '\0';
    }
}

static int has_items(const struct kvs_request *req)
{
    return KVS_HAS(req, first_key) && req->first_table.ptr != NULL;
}

static void fill(struct sampled *s, const struct kvs_request *req, uint64_t duration_ns)
{
    *s = (struct sampled){.at_ms = kvs__now_ms(),
                          .duration_ns = duration_ns,
                          .method = req->method->name,
                          .status = req->response.status};
    if (req->caller != NULL) {
        memcpy(s->caller, req->caller, strnlen(req->caller, sizeof s->caller - 1));
    }
    table_keep(s, has_items(req) ? req->first_table : kvs__request_table(req));
    key_keep(s, has_items(req) ? req->first_key : kvs__request_key(req));
}

static struct sampled *fastest_of(struct slowest *all)
{
    struct sampled *fastest = all->of;

    for (uint32_t i = 1; i < all->count; i++) {
        fastest = all->of[i].duration_ns < fastest->duration_ns ? &all->of[i] : fastest;
    }
    return fastest;
}

/* Adds a slow request. If the list is full, it replaces the fastest one. */
static void slow_keep(const struct sampled *s)
{
    struct slowest *all = &slowest[s->at_ms / PERIOD_MS % 2];
    uint64_t left_ms = PERIOD_MS - s->at_ms % PERIOD_MS;

    if (all->period != s->at_ms / PERIOD_MS) {
        all->period = s->at_ms / PERIOD_MS;
        all->count = 0;
        atomic_store_explicit(&slow_until, kvs__mono_ns() + left_ms * 1000000u,
                              memory_order_relaxed);
    }
    if (all->count < SLOW_COUNT) {
        all->of[all->count++] = *s;
    } else if (s->duration_ns > fastest_of(all)->duration_ns) {
        *fastest_of(all) = *s;
    }
    atomic_store_explicit(&slow_ns,
                          all->count < SLOW_COUNT ? SLOW_NS : fastest_of(all)->duration_ns,
                          memory_order_relaxed);
}

static int is_slow(uint64_t start_ns, uint64_t duration_ns)
{
    return duration_ns > atomic_load_explicit(&slow_ns, memory_order_relaxed) ||
           (duration_ns > SLOW_NS &&
            start_ns + duration_ns > atomic_load_explicit(&slow_until, memory_order_relaxed));
}

static void keep(const struct sampled *s, int slow, int picked)
{
    (void)pthread_mutex_lock(&lock);
    if (slow) {
        slow_keep(s);
    }
    if (picked && s->table[0] != '\0') {
        ring[ring_next++ % RING_COUNT] = *s;
    }
    (void)pthread_mutex_unlock(&lock);
}

static int is_left_out(const struct kvs_request *req)
{
    return req->method->access == KVS_ACCESS_NONE || req->method->access == KVS_ACCESS_PEER ||
           kvs_may_rest(req);
}

void kvs__sample_take(const struct kvs_request *req, uint64_t duration_ns)
{
    int slow = is_slow(req->start_ns, duration_ns);
    int picked = !has_items(req) && ++answered % ONE_IN == 0;
    struct sampled s;

    if (KVS_LIKELY(!slow && !picked) || is_left_out(req)) {
        return;
    }
    fill(&s, req, duration_ns);
    keep(&s, slow, picked);
}

/* Finds the next of `count` commands or items to sample. Call it until it returns 0. The gaps are
 * random, or else pipelines and batches would always show the same of theirs. */
static int pick(uint32_t count, uint32_t *ret_index)
{
    if (skipped >= count) {
        skipped -= count;
        return 0;
    }
    *ret_index = (uint32_t)skipped;
    skipped += 1 + kvs_random_next(&gap_random) % (2 * ONE_IN - 1);
    return 1;
}

/* A text that is too long is invalid, and is left out. */
static struct kvs_slice text_copy(struct kvs_request *req, struct kvs_slice text, size_t len_max)
{
    return text.len == 0 || text.len > len_max
               ? kvs_slice("", 0)
               : kvs_slice(kvs_arena_xstrdup(&req->arena, text), text.len);
}

void kvs__sample_items(void *unused, struct kvs_request *req, const struct kvs_items *items)
{
    struct kvs_slice table = kvs__request_table(req), key = {"", 0};
    struct sampled s;
    uint32_t index;

    (void)unused;
    if (!KVS_HAS(req, first_key) || has_items(req) || items->count == 0 || req->forwarded ||
        is_left_out(req)) {
        return;
    }
    items->describe(items->arg, 0, &table, &key);
    req->first_table = text_copy(req, table, KVS_TABLE_NAME_SIZE_MAX);
    req->first_key = text_copy(req, key, KVS_KEY_SIZE_MAX);
    while (pick(items->count, &index)) {
        table = kvs__request_table(req);
        key = kvs_slice("", 0);
        items->describe(items->arg, index, &table, &key);
        fill(&s, req, 0);
        table_keep(&s, table);
        key_keep(&s, key);
        keep(&s, 0, 1);
    }
}

static void command_keep(const struct kvs_commands *all, uint32_t index, int slow)
{
    struct kvs_slice key = {"", 0};
    struct sampled s;

    fill(&s, all->req, all->duration_ns);
    s.method = all->describe(all, index, &key);
    key_keep(&s, key);
    keep(&s, slow, !slow);
}

void kvs__sample_commands(const struct kvs_commands *all)
{
    uint32_t count = all->counts[0] + all->counts[1], index;

    if (count > 0 && is_slow(all->start_ns, all->duration_ns)) {
        command_keep(all, 0, 1);
    }
    while (pick(count, &index)) {
        command_keep(all, index, 0);
    }
}

/* ---- the response ---------------------------------------------------------------------------- */

struct hot {
    const struct sampled *s;
    uint32_t count;
};

static int by_key(const void *a_, const void *b_)
{
    const struct sampled *a = ((const struct hot *)a_)->s, *b = ((const struct hot *)b_)->s;
    int c = strcmp(a->table, b->table);

    if (c == 0) {
        c = kvs_slice_cmp(kvs_slice(a->key, a->key_len), kvs_slice(b->key, b->key_len));
    }
    return c != 0 ? c : (a->key_hash > b->key_hash) - (a->key_hash < b->key_hash);
}

static int by_count(const void *a, const void *b)
{
    return (int)((const struct hot *)b)->count - (int)((const struct hot *)a)->count;
}

static int by_duration(const void *a_, const void *b_)
{
    const struct sampled *a = a_, *b = b_;

    return (a->duration_ns < b->duration_ns) - (a->duration_ns > b->duration_ns);
}

static int is_for(const struct sampled *s, const char *tables)
{
    return tables == NULL || (s->table[0] != '\0' && kvs_table_in(tables, kvs_slice_str(s->table)));
}

/* Writes {"table":"orders","key":"a" and leaves out the closing brace. */
static void put_name(struct kvs_buf *b, const struct sampled *s)
{
    kvs_json_comma(b);
    kvs_buf_append_str(b, "{");
    kvs_json_text(b, "table", s->table);
    if (s->key_len > 0) {
        kvs_buf_append_str(b, ",");
        kvs_json_bytes_member(b, "key", kvs_slice(s->key, s->key_len));
    }
    if (s->key_hash != 0) {
        kvs_buf_printf(b, ",\"key_hash\":\"%016" PRIx64 "\"", s->key_hash);
    }
}

static void put_slow(struct kvs_buf *b, const struct sampled *all, uint32_t count,
                     const char *tables)
{
    for (uint32_t i = 0; i < count; i++) {
        if (is_for(&all[i], tables)) {
            put_name(b, &all[i]);
            if (all[i].caller[0] != '\0') {
                kvs_json_text(b, "caller", all[i].caller);
            }
            kvs_buf_printf(b, ",\"at\":%" PRIu64 ",\"method\":\"%s\",\"status\":%u,\"ms\":%.3f}",
                           all[i].at_ms, all[i].method, all[i].status,
                           (double)all[i].duration_ns / 1e6);
        }
    }
}

/* Counts the samples of each key. The most frequent key comes first. */
static uint32_t hot_of(const struct sampled *all, uint32_t count, struct hot *ret)
{
    uint32_t n = 0;

    for (uint32_t i = 0; i < count; i++) {
        ret[i] = (struct hot){&all[i], 1};
    }
    qsort(ret, count, sizeof *ret, by_key);
    for (uint32_t i = 0; i < count; i++) {
        if (n > 0 && by_key(&ret[n - 1], &ret[i]) == 0) {
            ret[n - 1].count++;
        } else {
            ret[n++] = ret[i];
        }
    }
    qsort(ret, n, sizeof *ret, by_count);
    return n;
}

static void put_hot(struct kvs_buf *b, const struct hot *hot, uint32_t count, const char *tables)
{
    for (uint32_t i = 0, shown = 0; i < count && shown < SHOWN_MAX; i++) {
        if (is_for(hot[i].s, tables)) {
            put_name(b, hot[i].s);
            kvs_buf_printf(b, ",\"samples\":%u}", hot[i].count);
            shown++;
        }
    }
}

/* The lists are copied first, so that no request waits for the lock while the response is
 * written. */
struct copy {
    struct sampled slow[2 * SLOW_COUNT], ring[RING_COUNT];
    struct hot hot[RING_COUNT];
    uint32_t slow_count, ring_count;
};

static void copy_take(struct copy *c)
{
    uint64_t period = kvs__now_ms() / PERIOD_MS;

    c->slow_count = 0;
    (void)pthread_mutex_lock(&lock);
    for (uint32_t k = 0; k < 2; k++) {
        if (slowest[k].period + 1 >= period) {
            memcpy(c->slow + c->slow_count, slowest[k].of, slowest[k].count * sizeof *c->slow);
            c->slow_count += slowest[k].count;
        }
    }
    c->ring_count = (uint32_t)(ring_next < RING_COUNT ? ring_next : RING_COUNT);
    memcpy(c->ring, ring, c->ring_count * sizeof *ring);
    (void)pthread_mutex_unlock(&lock);
    qsort(c->slow, c->slow_count, sizeof *c->slow, by_duration);
}

static void keys_hide(const struct kvs_request *req, struct sampled *all, uint32_t count)
{
    if (!kvs__rights_hide_keys(req)) {
        return;
    }
    for (uint32_t i = 0; i < count; i++) {
        key_keep(&all[i], kvs_slice(NULL, 0));
    }
}

static void handle_requests(void *self, struct kvs_request *req)
{
    struct copy *c = kvs__mem_alloc(&kvs__mem_core, sizeof *c);
    struct kvs_buf b;
    uint64_t since = UINT64_MAX;

    (void)self;
    if (c == NULL) {
        kvs_no_memory(req);
        kvs__request_complete(req);
        return;
    }
    copy_take(c);
    keys_hide(req, c->slow, c->slow_count);
    keys_hide(req, c->ring, c->ring_count);
    for (uint32_t i = 0; i < c->ring_count; i++) {
        since = c->ring[i].at_ms < since ? c->ring[i].at_ms : since;
    }
    kvs_buf_init(&b, kvs__mem_host(), &kvs__mem_core);
    kvs_buf_append_str(&b, "{\"slow\":[");
    put_slow(&b, c->slow, c->slow_count, req->tables);
    kvs_buf_printf(&b, "],\"samples\":%u,\"one_in\":%u,\"since\":%" PRIu64 ",\"hot\":[",
                   c->ring_count, ONE_IN, c->ring_count == 0 ? kvs__now_ms() : since);
    put_hot(&b, c->hot, hot_of(c->ring, c->ring_count, c->hot), req->tables);
    kvs_buf_append_str(&b, "]}\n");
    kvs__mem_free(&kvs__mem_core, c, sizeof *c);
    kvs_respond_buf(req, 200, "application/json", &b);
    kvs__request_complete(req);
}

static const struct kvs_answer ANSWERS[] = {
    KVS_ANSWER(200, "application/json", "Requests", NULL, "Slowest and hottest first.")};

static const struct kvs_method METHODS[] = {
    KVS_METHOD("host.requests", GET, "/v1/requests", OPERATOR, handle_requests,
               KVS_ANSWERS(ANSWERS), .summary = "List slow requests and hot keys of this server",
               .help = "The response has the slowest requests of the last 15 to 30 minutes. Its "
                       "other figures come from a sample of the operations, of which a batch or a "
                       "transaction has several. The field `one_in` says how many operations each "
                       "sampled one stands for. Of a key with more than 64 bytes, the response has "
                       "the beginning and `key_hash`.")};

static const struct kvs_schema SCHEMAS[] = {
    {"Requests",
     "{slow: [{table?: string, key?: string, key_base64?: string, key_hash?: string, at?: integer, "
     "method?: string, "
     "status?: integer, ms?: number, caller?: string (The name of the token, or of a user of the "
     "dashboard.)}], samples: integer, one_in: integer, since: integer, hot: "
     "[{table?: string, key?: string, key_base64?: string, key_hash?: string, samples?: "
     "integer}]}"},
    {NULL, NULL},
};

const struct kvs_service_ops kvs__sample_ops = {
    .size = sizeof kvs__sample_ops,
    .method_count = KVS_ARRAY_COUNT(METHODS),
    .methods = METHODS,
    .schemas = SCHEMAS,
};
