/* SPDX-License-Identifier: MIT
 *
 * Results and their memory; see client_private.h. */
#include <stdarg.h>
#include <stdio.h>
#include <stdlib.h>

#include "client_private.h"

const struct kvs_mem_tag client_memory = {"client"};

static void *heap_alloc(void *ctx, const struct kvs_mem_tag *tag, size_t size)
{
    (void)ctx;
    (void)tag;
    return malloc(size);
}

static void *heap_realloc(void *ctx, const struct kvs_mem_tag *tag, void *ptr, size_t old_size,
                          size_t new_size)
{
    (void)ctx;
    (void)tag;
    (void)old_size;
    return realloc(ptr, new_size);
}

static void heap_free(void *ctx, const struct kvs_mem_tag *tag, void *ptr, size_t size)
{
    (void)ctx;
    (void)tag;
    (void)size;
    free(ptr);
}

KVS_NORETURN static void heap_panic(void *ctx, const char *file, int line, const char *what)
{
    (void)ctx;
    (void)fprintf(stderr, "libkvs-client: %s:%d: bug: %s\n", file, line, what);
    abort();
}

const struct kvs_host client_heap = {
    .size = sizeof(struct kvs_host),
    .alloc = heap_alloc,
    .realloc = heap_realloc,
    .free = heap_free,
    .panic = heap_panic,
};

static struct kvs_result no_memory = {
    .code = KVS_ENOMEM,
    .fate = KVS_FATE_NOT_APPLIED,
    .problem = "no_memory",
    .detail = "this program is out of memory",
    .request_id = "",
    .endpoint = "",
    .idempotency_key = "",
};

struct kvs_result *record_no_memory(void)
{
    return &no_memory;
}

struct record *record_new(void)
{
    struct record *rec = malloc(sizeof *rec);

    if (rec != NULL) {
        memset(rec, 0, offsetof(struct record, first));
        kvs_arena_init(&rec->arena, &client_heap, rec->first, sizeof rec->first);
        kvs_arena_init(&rec->arrays, &client_heap, NULL, 0);
        kvs_buf_init(&rec->body, &client_heap, &client_memory);
        rec->r.problem = rec->r.detail = rec->r.request_id = "";
        rec->r.endpoint = rec->r.idempotency_key = "";
    }
    return rec;
}

void kvs_result_free(struct kvs_result *r)
{
    struct record *rec = (struct record *)(void *)r;

    if (r == NULL || r == record_no_memory()) {
        return;
    }
    while (rec != NULL) { /* parts have no parts of their own */
        struct record *next = rec->parts != NULL ? rec->parts : rec->next;

        kvs_buf_fini(&rec->body);
        kvs_arena_fini(&rec->arena);
        kvs_arena_fini(&rec->arrays);
        free(rec->lines);
        free(rec);
        rec = next;
    }
}

const char *record_text(struct record *rec, struct kvs_slice text)
{
    const char *copy = text.len == 0 ? "" : kvs_arena_strdup(&rec->arena, text);

    return copy == NULL ? "" : copy;
}

int record_keep(struct record *rec, struct kvs_slice *bytes)
{
    if (bytes->ptr != NULL) {
        bytes->ptr = kvs_arena_strdup(&rec->arena, *bytes);
        return bytes->ptr == NULL;
    }
    return 0;
}

int record_keep_list(struct record *rec, const char *const **list)
{
    const char **copy;
    size_t count = 0;

    if (*list == NULL) {
        return 0;
    }
    while ((*list)[count] != NULL) {
        count++;
    }
    copy = kvs_arena_calloc(&rec->arena, (count + 1) * sizeof *copy);
    if (copy == NULL) {
        return 1;
    }
    for (size_t i = 0; i < count; i++) {
        copy[i] = kvs_arena_strdup(&rec->arena, kvs_slice_str((*list)[i]));
        if (copy[i] == NULL) {
            return 1;
        }
    }
    *list = copy;
    return 0;
}

void record_fail(struct record *rec, int code, const char *fmt, ...)
{
    char text[512];
    va_list args;

    va_start(args, fmt);
    (void)vsnprintf(text, sizeof text, fmt, args);
    va_end(args);
    rec->r.code = code;
    rec->r.detail = record_text(rec, kvs_slice_str(text));
}

void result_hand_over(struct kvs_result *take_result, struct kvs_result **ret_result)
{
    if (ret_result != NULL) {
        *ret_result = take_result;
    } else {
        kvs_result_free(take_result);
    }
}

struct kvs_result *result_refusal(int code, const char *problem, const char *detail)
{
    struct record *rec = record_new();

    if (rec == NULL) {
        return record_no_memory();
    }
    rec->r.problem = record_text(rec, kvs_slice_str(problem));
    rec->r.fate = KVS_FATE_NOT_APPLIED;
    record_fail(rec, code, "%s", detail);
    return &rec->r;
}
