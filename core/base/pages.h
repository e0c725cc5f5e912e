/* SPDX-License-Identifier: MIT
 *
 * When freed pages go back to the system.
 *
 * jemalloc is faster if it keeps them for a second. But they stay resident, and a fast processor
 * can free more in a second than a container has to spare. So they are returned at once until the
 * server is ready, and whenever the process comes near the limit of its container. */
#ifndef KVS_CORE_PAGES_H
#define KVS_CORE_PAGES_H

#include <stdint.h>

/* From now on, freed pages are kept. Call it when the server is ready. */
void kvs__pages_keep(void);

/* Returns the kept pages if the container has too little room for `coming` more bytes. The result
 * is how many bytes the calling thread may allocate before it calls again. Thread-safe. */
int64_t kvs__pages_make_room(uint64_t coming);

/* The resident memory of the process, in bytes; 0 if it is unknown. */
uint64_t kvs__pages_resident(void);

#endif
