/* SPDX-License-Identifier: MIT
 *
 * The memory accounts of the fake host. Every block is recorded, so that a crash can free all of
 * them, and a test fails if some are left. The size that is passed to free is checked. Each block
 * is allocated separately with malloc, so that sanitizers can check its use. */
#include <stdio.h>
#include <stdlib.h>

#include "mock_private.h"

#define BLOCK_MAGIC 0x4b564d42u /* "KVMB" */
#define FILL_MAX    (64u << 10) /* most pages of larger buffers are never used */

struct block {
    LIST_ENTRY(block) others;
    size_t size;
    uint32_t tag, magic; /* BLOCK_MAGIC is directly before the plugin's memory */
};

KVS_STATIC_ASSERT(sizeof(struct block) % 16 == 0, "what follows is aligned");

/* Allocates a block. Blocks of exactly one page are aligned to a page, and have their header on the
 * page before. */
static struct block *block_new(size_t size)
{
    char *p;

    if (size != KVS_PAGE_SIZE) {
        return malloc(sizeof(struct block) + size);
    }
    p = aligned_alloc(KVS_PAGE_SIZE, (size_t)2 * KVS_PAGE_SIZE);
    return p == NULL ? NULL : (struct block *)(void *)(p + KVS_PAGE_SIZE) - 1;
}

static void block_free(struct block *b)
{
    free(b->size != KVS_PAGE_SIZE ? (char *)b : (char *)(b + 1) - KVS_PAGE_SIZE);
}

static uint32_t tag_index(struct kvs_mock *m, const char *name)
{
    for (uint32_t i = 0; i < m->tag_count; i++) {
        if (m->tags[i].name == name || strcmp(m->tags[i].name, name) == 0) {
            return i;
        }
    }
    if (m->tag_count == KVS_ARRAY_COUNT(m->tags)) {
        mock_stop_test("too many memory tags");
    }
    m->tags[m->tag_count].name = name;
    m->tags[m->tag_count].bytes = 0;
    return m->tag_count++;
}

static void *allocate(struct kvs_mock *m, const struct kvs_mem_tag *tag, size_t size)
{
    struct block *b;

    if (size == 0) {
        mock_stop_test("alloc(0)");
    }
    if (size > PTRDIFF_MAX - sizeof *b) {
        return NULL;
    }
    b = block_new(size);
    if (b == NULL) {
        return NULL;
    }
    memset(b + 1, 0xa5, size < FILL_MAX ? size : FILL_MAX); /* plugins must not expect zeros */
    b->size = size;
    b->tag = tag_index(m, tag->name);
    b->magic = BLOCK_MAGIC;
    LIST_INSERT_HEAD(&m->blocks, b, others);
    m->tags[b->tag].bytes += size;
    return b + 1;
}

static void *mock_alloc(void *ctx, const struct kvs_mem_tag *tag, size_t size)
{
    struct kvs_mock *m = ctx;

    return mock_fault(m, &m->fail_alloc) ? NULL : allocate(m, tag, size);
}

static void *mock_alloc_or_abort(void *ctx, const struct kvs_mem_tag *tag, size_t size)
{
    return mock_need(allocate(ctx, tag, size));
}

static void mock_free_block(void *ctx, const struct kvs_mem_tag *tag, void *ptr, size_t size)
{
    struct kvs_mock *m = ctx;
    struct block *b = (struct block *)ptr - 1;

    if (b->magic != BLOCK_MAGIC) {
        mock_stop_test(
            "free of memory that was not allocated here, or whose header was overwritten");
    }
    if (b->size != size || strcmp(m->tags[b->tag].name, tag->name) != 0) {
        (void)fprintf(stderr, "mock: free of %zu bytes of '%s' that were %zu of '%s'\n", size,
                      tag->name, b->size, m->tags[b->tag].name);
        mock_stop_test("memory was freed with another size or tag");
    }
    LIST_REMOVE(b, others);
    m->tags[b->tag].bytes -= size;
    b->magic = 0;
    mock_waits_freed(m, ptr);
    block_free(b);
}

static void *mock_realloc(void *ctx, const struct kvs_mem_tag *tag, void *ptr, size_t old_size,
                          size_t new_size)
{
    void *fresh = mock_alloc(ctx, tag, new_size);

    if (fresh != NULL && ptr != NULL) {
        memcpy(fresh, ptr, old_size < new_size ? old_size : new_size);
        mock_free_block(ctx, tag, ptr, old_size);
    }
    return fresh;
}

void mock_memory_fill(struct kvs_mock *m)
{
    m->host.alloc = mock_alloc;
    m->host.alloc_or_abort = mock_alloc_or_abort;
    m->host.realloc = mock_realloc;
    m->host.free = mock_free_block;
}

void mock_memory_forget(struct kvs_mock *m)
{
    while (!LIST_EMPTY(&m->blocks)) {
        struct block *b = LIST_FIRST(&m->blocks);

        LIST_REMOVE(b, others);
        block_free(b);
    }
    m->tag_count = 0;
}

uint32_t mock_memory_held(const struct kvs_mock *m)
{
    uint32_t held = 0;

    for (uint32_t i = 0; i < m->tag_count; i++) {
        if (m->tags[i].bytes != 0) {
            (void)fprintf(stderr, "mock: %llu bytes of '%s' are still held\n",
                          (unsigned long long)m->tags[i].bytes, m->tags[i].name);
            held++;
        }
    }
    return held;
}

uint64_t kvs_mock_memory(struct kvs_mock *m, const char *tag)
{
    for (uint32_t i = 0; i < m->tag_count; i++) {
        if (strcmp(m->tags[i].name, tag) == 0) {
            return m->tags[i].bytes;
        }
    }
    return UINT64_MAX;
}

void kvs_mock_fail_alloc(struct kvs_mock *m, uint64_t nth, int once)
{
    m->fail_alloc = (struct fault){nth, once, KVS_ENOMEM};
    m->fired = 0;
}

void kvs_mock_split_arenas(struct kvs_mock *m)
{
    m->host.split_arenas = 1;
}
