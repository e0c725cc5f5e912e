/* SPDX-License-Identifier: MIT
 *
 * One look at the health of the cluster, which collects the reasons of health_reasons. */
#ifndef KVS_METADATA_HEALTH_H
#define KVS_METADATA_HEALTH_H

#include <stdio.h>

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

/* Why a partition refuses requests; REFUSALS: it does not. */
enum refusal { NO_LEADER, TOO_FEW, REFUSALS };

static inline enum refusal refusal_of(const struct meta_table *t, const struct meta_partition *p)
{
    return p->leader < 0                                 ? NO_LEADER
           : state_count_in(p, IN_ISR) < t->spec.min_isr ? TOO_FEW
                                                         : REFUSALS;
}

/* kept.c */
void look_kept(struct look *l, uint32_t slot);

/* health_quorum.c */
void look_members(struct look *l);
/* What to do about a storage server that a new quorum has left behind; or NULL. */
const char *stranded_advice(const struct metadata *self, const char *id);

/* Reports that a server is lost because it has another data directory. Returns 0 if it has not. */
int look_stranger(struct look *l, const char *severity, const char *id, const char *code);

void look_quorum_links(struct look *l, const struct kvs_consensus_status *st); /* links.c */
void look_archives(struct look *l);                                            /* archived.c */
void look_checkups(struct look *l);                                            /* checkups.c */
void look_held(struct look *l);                                                /* held.c */
void look_plugins(struct look *l);                                             /* plugins.c */

/* ---- for all files of the status ------------------------------------------------------------- */

#define NAME_LIST_MAX 4u

/* "a, b, c, d and others" */
struct name_list {
    char text[(NAME_LIST_MAX + 1) * (KVS_TABLE_NAME_SIZE_MAX + 2)];
    uint32_t count;
};

static inline void name_list_add(struct name_list *list, const char *name)
{
    size_t len = strlen(list->text);

    if (list->count < NAME_LIST_MAX) {
        (void)snprintf(list->text + len, sizeof list->text - len, "%s%s", len > 0 ? ", " : "",
                       name);
    } else if (list->count == NAME_LIST_MAX) {
        (void)snprintf(list->text + len, sizeof list->text - len, " and others");
    }
    list->count++;
}

static inline const char *status_text(const json_t *o, const char *name)
{
    const char *text = json_string_value(json_object_get(o, name));

    return text == NULL ? "" : text;
}

static inline json_int_t status_mono_ms(const struct metadata *self)
{
    return (json_int_t)(kvs_mono_ns(self->host) / NS_PER_MS);
}

/* Whether the state takes notes of procedures, prefixes and archived tables. */
static inline int status_may_note(const struct metadata *self)
{
    return !state_is_set_back(&self->view->state);
}

#endif
