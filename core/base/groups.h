/* SPDX-License-Identifier: MIT
 *
 * The limits that control groups put on a process, as in a container. Each function returns the
 * lowest one of a group and its ancestors.
 *
 *   groups  file that names the group, like OWN_GROUPS
 *   root    where control groups are mounted, of version 1 or 2 */
#ifndef KVS_CORE_GROUPS_H
#define KVS_CORE_GROUPS_H

#include <stdint.h>

#define OWN_GROUPS  "/proc/self/cgroup"
#define GROUPS_ROOT "/sys/fs/cgroup"

/* In whole processors; UINT32_MAX if there is none. */
uint32_t kvs__groups_processors(const char *groups, const char *root);
/* In bytes, the lower of memory.high and memory.max; 0 if there is none. */
uint64_t kvs__groups_memory(const char *groups, const char *root);

#endif
