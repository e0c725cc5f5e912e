/* SPDX-License-Identifier: MIT
 *
 * Definitions used by all other headers: attributes, byte slices, thread annotations.
 *
 * The ABI is LP64. Machines may be little-endian or big-endian, because disk and wire formats are
 * encoded field by field. Structures that cross the ABI contain fixed-width integers, pointers and
 * size_t, but no enum or bool, whose sizes depend on compilers and flags. */
#ifndef KVS_BASE_H
#define KVS_BASE_H

#include <stddef.h>
#include <stdint.h>
#include <string.h>

#ifdef __cplusplus
#define KVS_STATIC_ASSERT(cond, text) static_assert(cond, text)
#define KVS_EXTERN_C                  extern "C"
#else
#define KVS_EXTERN_C
#define KVS_STATIC_ASSERT(cond, text) _Static_assert(cond, text)
#endif

KVS_STATIC_ASSERT(sizeof(void *) == 8 && sizeof(size_t) == 8, "kvs plugins are LP64");

#define KVS_MUST_CHECK __attribute__((warn_unused_result))
/* `args` is 0 if the function takes a va_list. */
#define KVS_PRINTF(fmt, args) __attribute__((format(printf, fmt, args)))
#define KVS_NORETURN          __attribute__((noreturn))
#define KVS_NEVER_NULL        __attribute__((returns_nonnull))
#define KVS_EXPORT            __attribute__((visibility("default")))
#define KVS_UNUSED            __attribute__((unused))
#define KVS_LIKELY(x)         __builtin_expect(!!(x), 1)
#define KVS_UNLIKELY(x)       __builtin_expect(!!(x), 0)

/* These macros say where a function may be called. They are for readers; the compiler does not
 * check them. */
#define KVS_ON_LOOP    /* on the event loop that owns the object */
#define KVS_ON_POOL    /* on a thread of the I/O pool */
#define KVS_ON_MAIN    /* on the main thread, which runs no event loop */
#define KVS_ANY_THREAD /* anywhere */

/* Whether the structure *p, whose first field is its own size, is large enough to contain `field`.
 * This lets a host work with the plugins of the previous release. */
#define KVS_HAS(p, field)                                                                          \
    ((size_t)(p)->size >= offsetof(__typeof__(*(p)), field) + sizeof((p)->field))

#define KVS_CONTAINER_OF(ptr, type, member) ((type *)(void *)((char *)(ptr)-offsetof(type, member)))
#define KVS_ARRAY_COUNT(a)                  (sizeof(a) / sizeof((a)[0]))

/* Refers to bytes that it does not own. Keys and values may contain any byte, including NUL, so
 * never treat them as C strings. ptr may be NULL only if len is 0; where "absent" and "empty"
 * differ, ptr == NULL means absent. */
struct kvs_slice {
    const char *ptr;
    size_t len;
};

#ifdef __cplusplus /* in C++ the function hides the structure's constructor */
#pragma GCC diagnostic push
#pragma GCC diagnostic ignored "-Wshadow"
#endif
static inline struct kvs_slice kvs_slice(const void *ptr, size_t len)
{
    struct kvs_slice s = {(const char *)ptr, len};
    return s;
}
#ifdef __cplusplus
#pragma GCC diagnostic pop
#endif

static inline struct kvs_slice kvs_slice_str(const char *text)
{
    return kvs_slice(text, text == NULL ? 0 : strlen(text));
}

/* Compares bytes: memcmp, then the length. Keys have this order everywhere in kvs. */
static inline int kvs_slice_cmp(struct kvs_slice a, struct kvs_slice b)
{
    size_t n = a.len < b.len ? a.len : b.len;
    int c = n == 0 ? 0 : memcmp(a.ptr, b.ptr, n);

    if (c != 0) {
        return c;
    }
    return a.len < b.len ? -1 : a.len > b.len;
}

static inline int kvs_slice_eq(struct kvs_slice a, struct kvs_slice b)
{
    /* NOLINTNEXTLINE(clang-analyzer-core.NonNullParamChecker) */
    return a.len == b.len && (a.len == 0 || memcmp(a.ptr, b.ptr, a.len) == 0);
}

static inline int kvs_slice_eq_str(struct kvs_slice a, const char *text)
{
    return kvs_slice_eq(a, kvs_slice_str(text));
}

/* Limits of the data model. Clients can rely on them. */
#define KVS_KEY_SIZE_MAX              1024u       /* maximum size of a key or partition key */
#define KVS_VALUE_SIZE_DEFAULT        (1u << 20)  /* default of a table's max_value_bytes */
#define KVS_VALUE_SIZE_MAX            (16u << 20) /* maximum of a table's max_value_bytes */
#define KVS_CONTENT_TYPE_SIZE_MAX     128u        /* maximum size of a content type */
#define KVS_TABLE_NAME_SIZE_MAX       64u         /* [a-z][a-z0-9_-]{0,63} */
#define KVS_PARTITION_COUNT_MAX       4096u       /* maximum partitions per table */
#define KVS_INDEX_COUNT_MAX           16u         /* maximum secondary indexes per table */
#define KVS_INDEX_KEYS_PER_ITEM_MAX   64u         /* maximum values per item and index */
#define KVS_INDEX_KEY_SIZE_MAX        512u        /* maximum size of an indexed string */
#define KVS_TTL_MAX_MS                (36500ull * 86400000u) /* a hundred years */
#define KVS_BATCH_OPERATION_COUNT_MAX 10000u      /* maximum operations per client batch */
#define KVS_BATCH_BODY_SIZE_MAX       (16u << 20) /* maximum size of a client batch */
#define KVS_LIST_LIMIT_DEFAULT        100u        /* default items per page */
#define KVS_LIST_LIMIT_MAX            1000u       /* maximum items per page */
#define KVS_ANSWER_BYTES_MAX          (64u << 20) /* maximum of the query parameter max_bytes */
#define KVS_LIST_BYTES_MAX            (1u << 20)  /* maximum page size, unless an item is larger */

#endif
