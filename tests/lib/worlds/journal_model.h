/* SPDX-License-Identifier: MIT
 *
 * The first half of journal_world.h: the model, and appends. */
#ifndef KVS_TESTS_JOURNAL_MODEL_H
#define KVS_TESTS_JOURNAL_MODEL_H

#include <setjmp.h>
#include <stdarg.h>
#include <stdio.h>
#include <stdlib.h>

#include <cmocka.h>

#include "kvs/mock.h"
#include "kvs/persistence.h"

#define WORLD_STREAMS 6u
#define WORLD_STREAM0 0x700000001u /* number of the first stream; the others follow */

struct world_batch {
    uint64_t base, tag;
    uint32_t count, len; /* count: records; len: bytes of payload */
    int acked;
};

struct world_list {
    struct world_batch *at;
    size_t count, cap;
};

struct world_snapshot {
    int there, count_blocks;
    uint64_t offset;
};

/* The expected contents of a stream. */
struct world_stream {
    struct world_list wrote;
    uint64_t next_offset;
    struct world_snapshot snapshot; /* the acknowledged one */
    uint64_t pending;               /* 1 + offset of a snapshot in progress or failed */
};

struct world;

/* An append in progress or completed. */
struct put {
    struct kvs_append append;
    struct world *world;
    struct put *next;
    uint32_t stream; /* index */
    int done, rc;
    uint64_t tag;
    char bytes[];
};

/* A truncation or reset in progress or completed. */
struct cut {
    struct kvs_snapshot_step step;
    struct world *world;
    struct cut *next;
    uint32_t stream; /* index */
    int reset, done, rc;
};

struct world {
    struct kvs_mock *mock;
    const struct kvs_host *host;
    const struct kvs_plugin *plugin;
    const struct kvs_persistence_ops *ops;
    const void *conf;
    void *self;
    uint64_t rng, next_tag;
    uint32_t loops;
    struct put *puts;       /* newest first */
    uint32_t frees;         /* the appended records only delete */
    struct cut *cuts;       /* newest first */
    uint64_t order;         /* order of callbacks */
    uint64_t acked, failed; /* number of appends */
    int tolerant;           /* after an I/O error, a failed append may be found again */

    /* The model. */
    struct world_list wrote[WORLD_STREAMS];
    uint64_t next_offset[WORLD_STREAMS];
    struct world_snapshot snapshot[WORLD_STREAMS]; /* the acknowledged one */
    uint64_t pending[WORLD_STREAMS]; /* 1 + offset of a snapshot in progress or failed */
    int dropped[WORLD_STREAMS];      /* 1: requested; 2: acknowledged */
    /* The stream before a truncation or reset that is in progress, or whose result is unknown. */
    struct world_stream before[WORLD_STREAMS];
    int cutting[WORLD_STREAMS];

    /* What the last recovery returned. */
    struct world_list got[WORLD_STREAMS];
    struct world_snapshot got_snapshot[WORLD_STREAMS];
    uint64_t other_streams, progress_done, progress_total;
    struct kvs_recover_report report;
    struct kvs_error err;
};

/* ---- helpers --------------------------------------------------------------------------------- */

/* For tests: aborts if there is no memory. */
static inline void *world_alloc(size_t size)
{
    void *p = calloc(1, size);

    if (p == NULL) {
        abort();
    }
    return p;
}

static inline uint64_t world_random(struct world *w)
{
    uint64_t z = w->rng += 0x9e3779b97f4a7c15u;

    z = (z ^ z >> 30) * 0xbf58476d1ce4e5b9u;
    z = (z ^ z >> 27) * 0x94d049bb133111ebu;
    return z ^ z >> 31;
}

static inline void world_list_add(struct world_list *l, struct world_batch b)
{
    if (l->count == l->cap) {
        l->cap = l->cap == 0 ? 16 : l->cap * 2;
        l->at = realloc(l->at, l->cap * sizeof *l->at);
        if (l->at == NULL) {
            abort();
        }
    }
    l->at[l->count++] = b;
}

/* Byte i of the payload with that tag. The first eight bytes are the tag, seven bits each. */
static inline char world_byte(uint64_t tag, size_t i)
{
    uint64_t v = i < 8 ? tag >> i * 7 : (tag * 0x9e3779b97f4a7c15u >> 40) + i * 7;

    return (char)(v & 0x7f);
}

static inline int world_payload_is(struct kvs_slice payload, uint64_t tag)
{
    for (size_t i = 0; i < payload.len; i++) {
        if (payload.ptr[i] != world_byte(tag, i)) {
            return 0;
        }
    }
    return 1;
}

static inline uint64_t world_stream(uint32_t index)
{
    return WORLD_STREAM0 + index;
}

static inline struct world *world_new(const struct kvs_plugin *plugin, const void *conf,
                                      uint64_t seed, uint32_t loops)
{
    struct world *w = world_alloc(sizeof *w);

    w->mock = kvs_mock_new(&(struct kvs_mock_conf){.seed = seed, .loop_count = loops});
    w->host = kvs_mock_host(w->mock);
    w->plugin = plugin;
    w->ops = plugin->ops;
    w->conf = conf;
    w->rng = seed * 77 + 5;
    w->loops = loops;
    return w;
}

/* Calls init and start, and returns the code of the one that failed. */
static inline int world_try_start(struct world *w)
{
    int rc = w->plugin->init(w->host, w->conf, &w->self, &w->err);

    if (rc == 0 && w->plugin->start != NULL) {
        rc = w->plugin->start(w->self, &w->err);
        if (rc != 0) {
            w->plugin->fini(w->self);
        }
    }
    if (rc != 0) {
        w->self = NULL;
    }
    return rc;
}

static inline void world_start(struct world *w)
{
    assert_int_equal(world_try_start(w), 0);
}

static inline void world_run(struct world *w)
{
    kvs_mock_enter(w->mock, KVS_LOOP_NONE);
    (void)kvs_mock_run(w->mock, 5);
}

/* Forgets appends without calling their callbacks, as when the process is killed. */
static inline void world_forget_puts(struct world *w)
{
    while (w->puts != NULL) {
        struct put *next = w->puts->next;

        free(w->puts);
        w->puts = next;
    }
    while (w->cuts != NULL) {
        struct cut *next = w->cuts->next;

        free(w->cuts);
        w->cuts = next;
    }
}

static inline void world_stop(struct world *w)
{
    kvs_mock_enter(w->mock, KVS_LOOP_NONE);
    w->plugin->stop(w->self);
    (void)kvs_mock_run(w->mock, 0); /* runs callbacks */
    w->plugin->fini(w->self);
    w->self = NULL;
    for (const struct put *p = w->puts; p != NULL; p = p->next) {
        assert_true(p->done); /* every append is answered, also during a stop */
    }
    for (const struct cut *c = w->cuts; c != NULL; c = c->next) {
        assert_true(c->done);
    }
    world_forget_puts(w);
}

/* Kills the process. What it has written to files remains. Do not call this while anything runs, or
 * with sync: interval. */
static inline void world_kill(struct world *w)
{
    kvs_mock_enter(w->mock, KVS_LOOP_NONE);
    w->plugin->fini(w->self);
    w->self = NULL;
    world_forget_puts(w);
}

/* With sync: interval or os, a power failure may lose acknowledged appends. */
static inline void world_doubt(struct world *w)
{
    for (uint32_t i = 0; i < WORLD_STREAMS; i++) {
        for (size_t n = 0; n < w->wrote[i].count; n++) {
            w->wrote[i].at[n].acked = 0;
        }
        for (size_t n = 0; n < w->before[i].wrote.count; n++) {
            w->before[i].wrote.at[n].acked = 0;
        }
    }
}

static inline void world_crash(struct world *w, uint64_t seed)
{
    kvs_mock_crash(w->mock, seed);
    w->self = NULL;
    world_forget_puts(w);
}

static inline void world_free(struct world *w)
{
    kvs_mock_free(w->mock);
    world_forget_puts(w);
    for (uint32_t i = 0; i < WORLD_STREAMS; i++) {
        free(w->wrote[i].at);
        free(w->before[i].wrote.at);
        free(w->got[i].at);
    }
    free(w);
}

/* ---- appending ------------------------------------------------------------------------------- */

/* Acknowledges the batch with that tag. All batches before it must be acknowledged. Returns 0 if it
 * is not in the list. */
static inline int world_list_ack(struct world_list *l, uint64_t tag)
{
    size_t i = 0;

    while (i < l->count && l->at[i].tag != tag) {
        i++;
    }
    for (size_t n = 0; n < i && i < l->count; n++) {
        assert_true(l->at[n].acked); /* in the order of the appends */
    }
    if (i < l->count) {
        l->at[i].acked = 1;
    }
    return i < l->count;
}

/* Removes the tail from that batch on. */
static inline void world_list_roll_back(struct world_list *l, uint64_t tag, uint64_t *next_offset)
{
    for (size_t i = 0; i < l->count; i++) {
        if (l->at[i].tag == tag) {
            assert_false(l->at[i].acked);
            *next_offset = l->at[i].base;
            l->count = i;
        }
    }
}

static inline void world_on_put(struct kvs_append *append, int rc)
{
    struct put *p = KVS_CONTAINER_OF(append, struct put, append);
    struct world *w = p->world;
    uint32_t i = p->stream;

    assert_false(p->done);
    assert_int_equal(w->host->loop_current(w->host->ctx), i % w->loops);
    p->done = 1;
    p->rc = rc;
    if (rc == 0) {
        int found = world_list_ack(&w->wrote[i], p->tag);

        found |= w->cutting[i] && world_list_ack(&w->before[i].wrote, p->tag);
        assert_true(found);
        w->acked++;
        return;
    }
    /* Everything appended after it fails as well. */
    w->failed++;
    if (rc == KVS_ENOSPC || !w->tolerant) {
        world_list_roll_back(&w->wrote[i], p->tag, &w->next_offset[i]);
        if (w->cutting[i]) {
            world_list_roll_back(&w->before[i].wrote, p->tag, &w->before[i].next_offset);
        }
    }
}

/* Appends a batch with `len` payload bytes (at least 8) on the loop of the stream. Returns the code
 * of append(). */
static inline int put_try(struct world *w, uint32_t stream, uint32_t len, struct put **ret_put)
{
    struct put *p = world_alloc(sizeof *p + KVS_BATCH_HEADER_SIZE + len);
    struct kvs_batch_header h = {.total_size = KVS_BATCH_HEADER_SIZE + len,
                                 .stream = world_stream(stream),
                                 .count = 1 + (uint32_t)(w->next_tag % 3),
                                 .base_offset = w->next_offset[stream],
                                 .raw_size = len};
    int rc;

    p->world = w;
    p->stream = stream;
    p->tag = ++w->next_tag;
    for (size_t i = 0; i < len; i++) {
        p->bytes[KVS_BATCH_HEADER_SIZE + i] = world_byte(p->tag, i);
    }
    kvs_batch_seal(p->bytes, &h);
    p->append = (struct kvs_append){.batch = kvs_slice(p->bytes, h.total_size),
                                    .stream = h.stream,
                                    .base_offset = h.base_offset,
                                    .count = h.count,
                                    .frees = w->frees,
                                    .cb = world_on_put};
    kvs_mock_enter(w->mock, stream % w->loops);
    rc = w->ops->append(w->self, &p->append);
    if (rc != 0) {
        free(p);
        return rc;
    }
    p->next = w->puts;
    w->puts = p;
    world_list_add(&w->wrote[stream], (struct world_batch){h.base_offset, p->tag, h.count, len, 0});
    w->next_offset[stream] += h.count;
    if (ret_put != NULL) {
        *ret_put = p;
    }
    return 0;
}

static inline struct put *put(struct world *w, uint32_t stream, uint32_t len)
{
    struct put *p = NULL;

    assert_int_equal(put_try(w, stream, len, &p), 0);
    if (p == NULL) {
        abort(); /* the compiler does not know that the line above does not return */
    }
    return p;
}

/* Appends a batch and checks that it is acknowledged. */
static inline void put_ok(struct world *w, uint32_t stream, uint32_t len)
{
    struct put *p = put(w, stream, len);

    world_run(w);
    assert_true(p->done);
    assert_int_equal(p->rc, 0);
}

#endif
