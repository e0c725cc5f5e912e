/* SPDX-License-Identifier: MIT
 *
 * What procedures keep for a partition; see calls.h.
 *
 * The state of a procedure is discarded with the leadership, and so are the counts of deletes: this
 * replica may be rebuilt before it leads again. */
#include "calls.h"

void procedures_check(struct partition *p)
{
    if (p->role != PARTITION_LEADER || p->procedures_epoch != p->conf.leader_epoch) {
        procedures_free(p);
        p->procedures_epoch = p->conf.leader_epoch;
    }
}

void *procedure_state(struct partition *p, struct procedure procedure)
{
    struct procedure_state *s = p->procedures;

    if (procedure.ops->open == NULL) {
        return procedure.self;
    }
    while (s != NULL && s->ops != procedure.ops) {
        s = s->next;
    }
    if (s == NULL) {
        s = kvs_xcalloc(p->host, &storage_other, sizeof *s);
        *s = (struct procedure_state){p->procedures, procedure.ops,
                                      procedure.ops->open(procedure.self)};
        p->procedures = s;
    }
    return s->state;
}

void procedures_wake(struct partition *p)
{
    struct procedure one;
    const char *name;
    const void *ops;

    procedures_check(p);
    if (p->part_count == 0 || p->role != PARTITION_LEADER || p->closing) {
        return;
    }
    for (uint32_t i = 0;
         p->host->each(p->host->ctx, KVS_KIND_PROCEDURE, i, &name, &ops, &one.self) == 0; i++) {
        one.ops = ops;
        if (one.ops->removed != NULL) {
            (void)procedure_state(p, one);
        }
    }
}

void procedures_free(struct partition *p)
{
    while (p->procedures != NULL) {
        struct procedure_state *s = p->procedures;

        p->procedures = s->next;
        s->ops->close(s->state);
        kvs_free(p->host, &storage_other, s, sizeof *s);
    }
    kvs_free(p->host, &storage_other, p->deletes, sizeof *p->deletes);
    p->deletes = NULL;
    p->parts_leaving = 0;
}
