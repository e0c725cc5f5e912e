/* SPDX-License-Identifier: MIT
 *
 * Huge pages for the data of a large server.
 *
 * With millions of keys, nearly every look-up misses the processor's cache of page addresses. Pages
 * of 2 MiB avoid that. But if the allocator asked for them, a small server would need four times
 * its memory, and the system would fill the gaps that deletes leave. So a thread of its own joins
 * only those pages that are resident anyway, and splits a huge page again when part of it has been
 * returned. That needs Linux 6.1; on older systems, nothing happens. */
#ifndef KVS_CORE_HUGE_H
#define KVS_CORE_HUGE_H

/* Starts a pass over the memory if enough of it has changed. The main thread calls this about once
 * a second. */
void kvs__huge_pulse(void);

#endif
