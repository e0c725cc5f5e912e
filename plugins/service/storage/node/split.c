/* SPDX-License-Identifier: MIT
 *
 * Reports how far this server's replicas of a successor are (S4, S5); see node.h, and
 * ../../metadata/split/pilot.c for the form.
 *
 * Loop 0 may look at the parts of its newest map, since they are freed only after it has published
 * another. It reads only their struct child_report. */
#include "node/node.h"

#define READY_NS UINT64_C(1000000000) /* a replica has nearly caught up if it had so recently */

json_t *split_report(const struct storage *s)
{
    const struct table *t = s->newest->successor;
    const struct table *parent = t == NULL ? NULL : map_table_by_id(s->newest, t->parent_id);
    uint32_t count = 0, ready = 0, percent = 0, is_misplaced = 0, lacks_space = 0;
    uint64_t now_ns = kvs_mono_ns(s->host);
    json_t *cuts = NULL;

    for (uint32_t i = 0; t != NULL && i < t->partition_count; i++) {
        const struct child_report *r = t->parts[i] == NULL ? NULL : &t->parts[i]->child.report;
        uint64_t level_ns, cut;

        count += (uint32_t)placement_has(&t->placements[i], s->newest->me);
        if (r == NULL) {
            continue;
        }
        level_ns = r->level_ns;
        cut = r->cut;
        percent += r->percent;
        is_misplaced |= r->is_misplaced;
        lacks_space |= r->lacks_space;
        ready += level_ns != 0 && now_ns < level_ns + READY_NS;
        if (parent->freeze != 0 && cut >> 32 == parent->freeze) {
            KVS_DASSERT(s->host, "S5", (uint32_t)cut >= parent->freeze);
            cuts = cuts == NULL ? json_array() : cuts;
            (void)json_array_append_new(cuts,
                                        json_pack("[I, I]", (json_int_t)child_parent(t, parent, i),
                                                  (json_int_t)(uint32_t)cut));
        }
    }
    if (count == 0) {
        return NULL;
    }
    return json_pack("{s:I, s:I, s:b, s:b, s:b, s:I, s:o*}", "successor", (json_int_t)t->id,
                     "percent", (json_int_t)(percent / count), "is_ready", ready == count,
                     "is_misplaced", (int)is_misplaced, "lacks_space", (int)lacks_space, "freeze",
                     (json_int_t)(json_array_size(cuts) == count ? parent->freeze : 0), "cuts",
                     cuts);
}

void split_tell(struct kvs_task *task)
{
    struct storage *s = KVS_CONTAINER_OF(task, struct storage, split_news);
    json_t *report;

    s->has_split_news = 0;
    report = split_report(s);
    if (json_integer_value(json_object_get(report, "freeze")) != 0) {
        session_heartbeat_soon(s);
    }
    json_decref(report);
}
