/* SPDX-License-Identifier: MIT
 *
 * Accounts and per-thread counters; see mem.h. The account of a tag is found through a hash table,
 * by the tag's address. Entries are never removed, so lookups need no lock. */
#define _GNU_SOURCE /* RTLD_NOLOAD */
#include <dlfcn.h>
#include <stdatomic.h>
#include <stdio.h>
#include <stdlib.h>

#include "base/budget.h"
#include "base/mem.h"
#include "base/pages.h"

#define TAG_MAX 256u /* maximum number of accounts in the process; a power of two */

#define LARGE_MIN (14u << 10)
#define LARGE_MAX (256u << 10) /* beyond, a page does not matter */

struct counts {
    struct counts *next;
    int64_t allowance;              /* see kvs__pages_make_room */
    _Atomic int64_t bytes[TAG_MAX]; /* written by one thread, read by any */
};

static _Atomic(const struct kvs_mem_tag *) tags[TAG_MAX];
/* The counters of all threads that have ever run. Never freed, because there are few threads. */
static _Atomic(struct counts *) all_counts;
static _Thread_local struct counts *mine;
static _Atomic int64_t fault_countdown;

int64_t kvs__mem_fail(int64_t nth)
{
    return atomic_exchange_explicit(&fault_countdown, nth, memory_order_relaxed);
}

static int fault_due(void)
{
    return atomic_load_explicit(&fault_countdown, memory_order_relaxed) > 0 &&
           atomic_fetch_sub_explicit(&fault_countdown, 1, memory_order_relaxed) == 1;
}

void *kvs__mem_needed(void *p)
{
    if (KVS_UNLIKELY(p == NULL)) {
        (void)fputs("kvsd: out of memory. Add memory, or lower memory_limit\n", stderr);
        abort();
    }
    return p;
}

static struct counts *counts_of_thread(void)
{
    struct counts *c = mine;

    if (KVS_LIKELY(c != NULL)) {
        return c;
    }
    c = kvs__mem_needed(calloc(1, sizeof *c));
    c->next = atomic_load_explicit(&all_counts, memory_order_relaxed);
    /* Release: pairs with the acquire in sum_of. */
    while (!atomic_compare_exchange_weak_explicit(&all_counts, &c->next, c, memory_order_release,
                                                  memory_order_relaxed)) {
    }
    mine = c;
    return c;
}

static uint32_t tag_number(const struct kvs_mem_tag *tag)
{
    uint32_t i = (uint32_t)(((uintptr_t)tag >> 3) * 0x9e3779b97f4a7c15u >> 56) % TAG_MAX;

    for (uint32_t probes = 0; probes < TAG_MAX; probes++, i = (i + 1) % TAG_MAX) {
        const struct kvs_mem_tag *at = atomic_load_explicit(&tags[i], memory_order_acquire);

        if (at == NULL && atomic_compare_exchange_strong_explicit(
                              &tags[i], &at, tag, memory_order_acq_rel, memory_order_acquire)) {
            return i;
        }
        if (at == tag) {
            return i;
        }
    }
    return 0; /* the table is full: count it under the first tag rather than not at all */
}

static void count(const struct kvs_mem_tag *tag, int64_t delta)
{
    struct counts *c = counts_of_thread();
    _Atomic int64_t *cell = &c->bytes[tag_number(tag)];

    atomic_store_explicit(cell, atomic_load_explicit(cell, memory_order_relaxed) + delta,
                          memory_order_relaxed);
    c->allowance -= delta > 0 ? delta : 0;
    if (KVS_UNLIKELY(c->allowance < 0)) {
        c->allowance = kvs__pages_make_room((uint64_t)delta);
    }
}

/* jemalloc lets a large block begin anywhere in its first page, so that it touches one page more: a
 * fifth more memory for an item of 20 KB. Buffers have round sizes, and keep the faster way. */
static void *allocate_by_size(size_t size)
{
    void *p = NULL;

    if (size == KVS_PAGE_SIZE) {
        return aligned_alloc(size, size);
    }
    if (KVS_LIKELY(size < LARGE_MIN) || size > LARGE_MAX || size % KVS_PAGE_SIZE == 0) {
        return malloc(size);
    }
    return posix_memalign(&p, KVS_PAGE_SIZE, size) == 0 ? p : NULL;
}

static void *allocate(const struct kvs_mem_tag *tag, size_t size)
{
    void *p = allocate_by_size(size);

    if (p != NULL) {
        count(tag, (int64_t)size);
    }
    return p;
}

void *kvs__mem_alloc(const struct kvs_mem_tag *tag, size_t size)
{
    return KVS_UNLIKELY(fault_due()) ? NULL : allocate(tag, size);
}

void *kvs__mem_xcalloc(const struct kvs_mem_tag *tag, size_t size)
{
    return memset(kvs__mem_needed(allocate(tag, size)), 0, size);
}

static void *jansson_alloc(size_t size)
{
    return kvs__mem_needed(malloc(size));
}

/* kvsd does not link jansson: its symbols would then replace those of other JSON libraries in
 * plugins. */
void kvs__mem_adopt_jansson(void)
{
    void *library = dlopen("libjansson.so.4", RTLD_NOW | RTLD_NOLOAD);
    void *symbol = library == NULL ? NULL : dlsym(library, "json_set_alloc_funcs");
    void (*set)(void *(*alloc)(size_t), void (*release)(void *));

    while (dlerror() != NULL) { /* the second call frees the message */
    }
    if (symbol != NULL) {
        memcpy(&set, &symbol, sizeof set);
        set(jansson_alloc, free);
    }
}

void *kvs__mem_realloc(const struct kvs_mem_tag *tag, void *ptr, size_t old_size, size_t new_size)
{
    void *p = KVS_UNLIKELY(fault_due()) ? NULL : realloc(ptr, new_size);

    if (p != NULL) {
        count(tag, (int64_t)new_size - (int64_t)old_size);
    }
    return p;
}

void kvs__mem_free(const struct kvs_mem_tag *tag, void *ptr, size_t size)
{
    if (ptr != NULL) {
        count(tag, -(int64_t)size);
        free(ptr);
    }
}

static int64_t sum_of(uint32_t i)
{
    int64_t sum = 0;

    for (struct counts *c = atomic_load_explicit(&all_counts, memory_order_acquire); c != NULL;
         c = c->next) {
        sum += atomic_load_explicit(&c->bytes[i], memory_order_relaxed);
    }
    return sum;
}

uint64_t kvs__mem_used(const struct kvs_mem_tag *tag)
{
    int64_t sum = sum_of(tag_number(tag));

    return sum < 0 ? 0 : (uint64_t)sum;
}

static const struct kvs_mem_tag *tag_at(uint32_t i)
{
    return atomic_load_explicit(&tags[i], memory_order_acquire);
}

/* The support library is linked into every plugin, so several accounts can have the same name.
 * Their bytes are added up. */
void kvs__mem_each(void (*fn)(void *arg, const char *name, int64_t bytes), void *arg)
{
    for (uint32_t i = 0; i < TAG_MAX; i++) {
        const struct kvs_mem_tag *tag = tag_at(i);
        int64_t sum = 0;
        uint32_t first = 0;

        if (tag == NULL) {
            continue;
        }
        while (tag_at(first) == NULL || strcmp(tag_at(first)->name, tag->name) != 0) {
            first++;
        }
        for (uint32_t k = i; k < TAG_MAX && first == i; k++) {
            const struct kvs_mem_tag *same = tag_at(k);

            sum += same != NULL && strcmp(same->name, tag->name) == 0 ? sum_of(k) : 0;
        }
        if (first == i) {
            fn(arg, tag->name, sum);
        }
    }
}

static void *host_alloc(void *ctx, const struct kvs_mem_tag *tag, size_t size)
{
    (void)ctx;
    return kvs__mem_alloc(tag, size);
}

static void *host_alloc_or_abort(void *ctx, const struct kvs_mem_tag *tag, size_t size)
{
    (void)ctx;
    return kvs__mem_needed(allocate(tag, size));
}

static void *host_realloc(void *ctx, const struct kvs_mem_tag *tag, void *ptr, size_t old_size,
                          size_t new_size)
{
    (void)ctx;
    return kvs__mem_realloc(tag, ptr, old_size, new_size);
}

static void host_free(void *ctx, const struct kvs_mem_tag *tag, void *ptr, size_t size)
{
    (void)ctx;
    kvs__mem_free(tag, ptr, size);
}

const struct kvs_mem_tag kvs__mem_core = {"core"};

const struct kvs_host *kvs__mem_host(void)
{
    static const struct kvs_host host = {
        .size = sizeof host,
        .alloc = host_alloc,
        .realloc = host_realloc,
        .free = host_free,
        .alloc_or_abort = host_alloc_or_abort,
        .budget = &kvs__budget,
    };

    return &host;
}
