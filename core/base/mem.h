/* SPDX-License-Identifier: MIT
 *
 * Memory with named accounts: the implementation of host->alloc.
 *
 * Each thread has its own counters, so an allocation touches no shared cache line; readers add up
 * the counters of all threads. kvs__mem_free gets the size from the caller, so blocks need no
 * headers. */
#ifndef KVS_CORE_MEM_H
#define KVS_CORE_MEM_H

#include "kvs/host.h"

void *kvs__mem_alloc(const struct kvs_mem_tag *tag, size_t size);
void *kvs__mem_realloc(const struct kvs_mem_tag *tag, void *ptr, size_t old_size, size_t new_size);
/* These two abort the process if there is no memory; see "Out of memory" in kvs/host.h. The second
 * is for memory outside the accounts: kvs__mem_needed(calloc(..)). */
KVS_NEVER_NULL void *kvs__mem_xcalloc(const struct kvs_mem_tag *tag, size_t size);
KVS_NEVER_NULL void *kvs__mem_needed(void *p);
/* Applies the same rule to jansson, if a plugin has loaded it. jansson reports a failed allocation
 * like a value that is missing, and has one allocator for the whole process. */
void kvs__mem_adopt_jansson(void);
void kvs__mem_free(const struct kvs_mem_tag *tag, void *ptr, size_t size);

/* For tests: makes the nth call of kvs__mem_alloc or kvs__mem_realloc from now on fail (0: none).
 * Returns how many calls were left until the previous failure; 0 or less means that it occurred. */
int64_t kvs__mem_fail(int64_t nth);

/* A host table with only the memory functions, for the core's own buffers. */
const struct kvs_host *kvs__mem_host(void);
extern const struct kvs_mem_tag kvs__mem_core; /* the account of kvsd itself */

/* Calls fn for every account in use, with the number of bytes allocated. Thread-safe. Allocations
 * that other threads make at the same time may be missing. */
void kvs__mem_each(void (*fn)(void *arg, const char *name, int64_t bytes), void *arg);
/* The same for one account. */
uint64_t kvs__mem_used(const struct kvs_mem_tag *tag);

#endif
