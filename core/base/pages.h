/* SPDX-License-Identifier: MIT
 *
 * When freed pages go back to the system.
 *
 * jemalloc is faster if it keeps them for a second. But they stay resident, and a fast processor
 * can free more in a second than a container has to spare. So they are returned at once until the
 * server is ready, and whenever the process comes near the limit of its container, or what it is
 * expected to need. A thread of its own does that, so that no loop has to wait, unless the memory
 * is about to be exhausted. */
#ifndef KVS_CORE_PAGES_H
#define KVS_CORE_PAGES_H

#include <stdint.h>

/* Reads the limit of the container. Returns whether it differs from that of the last call. */
int kvs__pages_limit_changed(void);

/* The memory that the process should need, like a second container; 0: unknown. Thread-safe. */
void kvs__pages_expect(uint64_t bytes);

/* From now on, freed pages are kept. Call it when the server is ready. */
void kvs__pages_keep(void);

/* Has the kept pages returned if the container has too little room for `coming` more bytes. The
 * result is how many bytes the calling thread may allocate before it calls again. Thread-safe. */
int64_t kvs__pages_make_room(uint64_t coming);

/* The resident memory of the process, in bytes; 0 if it is unknown. */
uint64_t kvs__pages_resident(void);

#endif
