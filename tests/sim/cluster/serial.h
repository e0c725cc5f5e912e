/* SPDX-License-Identifier: MIT
 *
 * Checks that a history of transactions is strictly serializable. Each write adds 1 to the count of
 * its account, so the order of an account's versions is known without trusting the servers. */
#ifndef KVS_SIM_SERIAL_H
#define KVS_SIM_SERIAL_H

#include "cluster.h"

#define ACCOUNTS        8u
#define OPENING_BALANCE 100

/* A version of an account that a request has read or written. */
struct sighting {
    uint32_t account, is_write;
    int64_t count, balance;
    int64_t amount; /* that a write has added */
};

struct happening {
    const char *what;
    uint64_t begun, ended;
    struct sighting sightings[ACCOUNTS];
    uint32_t count;
};

/* `list` is in the order of `ended`. doubts: for each account, the number of writes that may have
 * taken effect without being in the list. */
void serial_judge(const struct world *w, const struct happening *list, uint32_t count,
                  const uint32_t doubts[ACCOUNTS]);

#endif
