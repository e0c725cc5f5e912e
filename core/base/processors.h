/* SPDX-License-Identifier: MIT
 *
 * How many processors this process can use: those in its affinity mask, limited by its CPU quota.
 * In a container that is often only a part of the machine. */
#ifndef KVS_CORE_PROCESSORS_H
#define KVS_CORE_PROCESSORS_H

#include <stdint.h>

uint32_t kvs__processors(void);
/* How long the processors in the affinity mask have been idle together, according to a file like
 * /proc/stat; UINT64_MAX if that does not tell. */
uint64_t kvs__processors_idle_ns(const char *stat);

#endif
