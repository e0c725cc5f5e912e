/* SPDX-License-Identifier: MIT
 *
 * See reserve.h. */
#include "reserve.h"

#include <limits.h>
#include <sys/resource.h>

#define RESERVE_SHARE 16u /* of the limit: for peers, and again for the server */
#define RESERVE_MAX   1024u
#define LENT_NS       2000000000u

uint64_t kvs_descriptors_end(enum kvs_descriptor_use use)
{
    struct rlimit limit;
    uint64_t all = getrlimit(RLIMIT_NOFILE, &limit) == 0 ? limit.rlim_cur : INT_MAX;
    uint64_t reserve = all / RESERVE_SHARE < RESERVE_MAX ? all / RESERVE_SHARE : RESERVE_MAX;

    return all - reserve * (KVS_FOR_SERVER - use);
}

enum kvs_descriptor_use kvs_descriptor_use(int fd)
{
    if ((uint64_t)fd < kvs_descriptors_end(KVS_FOR_CLIENTS)) {
        return KVS_FOR_CLIENTS;
    }
    return (uint64_t)fd < kvs_descriptors_end(KVS_FOR_PEERS) ? KVS_FOR_PEERS : KVS_FOR_SERVER;
}

uint64_t kvs_descriptor_lent_until(int fd, uint64_t now_ns)
{
    return kvs_descriptor_use(fd) == KVS_FOR_CLIENTS ? UINT64_MAX : now_ns + LENT_NS;
}

/* REST and gRPC get a third each. */
uint64_t kvs_borrowers_max(uint32_t loop_count)
{
    return (kvs_descriptors_end(KVS_FOR_PEERS) - kvs_descriptors_end(KVS_FOR_CLIENTS)) / 3 /
           loop_count;
}
