/* SPDX-License-Identifier: MIT
 *
 * Small numbers for epochs; see epoch_table.h. */
#include "epoch_table.h"

#include <string.h>

#include "kvs/support.h"

#define CAPACITY_MIN 8u
#define CAPACITY_MAX (1u << EPOCH_NUMBER_BITS)
#define ENTRY_SIZE   (sizeof(uint32_t) + sizeof(uint16_t)) /* both arrays share one allocation */

/* Returns the position in `sorted` of the first epoch that is not lower than this one. */
static uint32_t rank_of(const struct epoch_table *t, uint32_t epoch)
{
    uint32_t low = 0, high = t->count;

    while (low < high) {
        uint32_t middle = (low + high) / 2;

        if (t->epochs[t->sorted[middle]] < epoch) {
            low = middle + 1;
        } else {
            high = middle;
        }
    }
    return low;
}

static int grow(const struct kvs_host *host, const struct kvs_mem_tag *tag, struct epoch_table *t)
{
    struct epoch_table grown = {.count = t->count,
                                .capacity = t->capacity == 0 ? CAPACITY_MIN : 2 * t->capacity};

    if (grown.capacity > CAPACITY_MAX) {
        return KVS_ETOOBIG;
    }
    grown.epochs = kvs_alloc(host, tag, grown.capacity * ENTRY_SIZE);
    if (grown.epochs == NULL) {
        return KVS_ENOMEM;
    }
    grown.sorted = (uint16_t *)(grown.epochs + grown.capacity);
    if (t->count > 0) {
        memcpy(grown.epochs, t->epochs, t->count * sizeof *t->epochs);
        memcpy(grown.sorted, t->sorted, t->count * sizeof *t->sorted);
    }
    epoch_table_fini(host, tag, t);
    *t = grown;
    return 0;
}

int epoch_table_number(const struct kvs_host *host, const struct kvs_mem_tag *tag,
                       struct epoch_table *t, uint32_t epoch)
{
    uint32_t rank;

    if (KVS_LIKELY(t->count > 0 && t->epochs[t->count - 1] == epoch)) {
        return (int)t->count - 1;
    }
    rank = rank_of(t, epoch);
    if (rank < t->count && t->epochs[t->sorted[rank]] == epoch) {
        return t->sorted[rank];
    }
    if (t->count == t->capacity && grow(host, tag, t) != 0) {
        return -1;
    }
    memmove(t->sorted + rank + 1, t->sorted + rank, (t->count - rank) * sizeof *t->sorted);
    t->sorted[rank] = (uint16_t)t->count;
    t->epochs[t->count] = epoch;
    return (int)t->count++;
}

void epoch_table_fini(const struct kvs_host *host, const struct kvs_mem_tag *tag,
                      struct epoch_table *t)
{
    kvs_free(host, tag, t->epochs, t->capacity * ENTRY_SIZE);
    *t = (struct epoch_table){0};
}
