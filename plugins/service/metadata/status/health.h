/* SPDX-License-Identifier: MIT
 *
 * One look at the health of the cluster, which collects the reasons of health_reasons. */
#ifndef KVS_METADATA_HEALTH_H
#define KVS_METADATA_HEALTH_H

#include "metadata.h"

struct look {
    struct metadata *self;
    json_t *reasons;
    const char *globs; /* only these tables may be named; NULL: all */
    uint64_t now_ms, silent_ms;
    uint32_t shown, hidden, parts;
    int refused; /* requests to some partition fail */
};

/* health.c. advice may be NULL. */
void look_add(struct look *l, const char *severity, const char *subject, const char *code,
              const char *text, const char *advice);
/* Records the problem; see outages.c. partitions: how many refuse requests because of it. */
void look_remember(struct look *l, uint64_t began_ms, const char *subject, const char *code,
                   uint32_t partitions);

/* kept.c */
void look_kept(struct look *l, uint32_t slot);

/* health_quorum.c */
void look_members(struct look *l);

#endif
