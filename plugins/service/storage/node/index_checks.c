/* SPDX-License-Identifier: MIT
 *
 * J15: tells the metadata service whether the stored items fit the indexes that are unchecked; see
 * node.h. The engine finds that out (build.c), and the metadata leader keeps or drops the index. */
#include <stdio.h>

#include "node/node.h"

static int is_unchecked(const struct table *t, uint32_t id)
{
    for (uint32_t i = 0; i < t->secondary_count; i++) {
        if (t->secondaries[i].id == id) {
            return (int)t->secondaries[i].is_unchecked;
        }
    }
    return id != 0 && id == t->check_id;
}

json_t *index_scan_result(const struct storage *s, const struct table *t)
{
    json_t *result;
    size_t i;

    json_array_foreach(s->scan_results, i, result)
    {
        if (json_integer_value(json_object_get(result, "table")) == t->id &&
            (uint64_t)json_integer_value(json_object_get(result, "id")) == t->scan_id) {
            return result;
        }
    }
    return NULL;
}

void index_checks_note(const struct table *t, struct part *part)
{
    struct index_findings f = partition_index_findings(part->partition);

    atomic_store(&part->findings.passed, f.passed);
    if (f.unfit != 0 && !is_unchecked(t, atomic_load(&part->findings.unfit))) {
        (void)snprintf(part->findings.reason, sizeof part->findings.reason, "%s", f.reason);
        atomic_store(&part->findings.unfit, f.unfit);
    }
}

/* Returns NULL if this server leads no partition of the table. */
static json_t *table_report(const struct storage *s, const struct map *m, const struct table *t)
{
    uint32_t passed = UINT32_MAX, unfit = 0, count = 0;
    const char *reason = NULL;

    for (uint32_t i = 0; i < t->partition_count; i++) {
        const struct part *part = t->parts[i];
        uint32_t id = part == NULL ? 0 : atomic_load(&part->findings.unfit);

        if (t->placements[i].leader != m->me) {
            continue;
        }
        count++;
        passed = part == NULL ? 0 : (uint32_t)timing_at_most(passed, part->findings.passed);
        if (is_unchecked(t, id)) {
            unfit = id;
            reason = part->findings.reason;
        }
    }
    if (count == 0) {
        return NULL;
    }
    return json_pack("{s:I, s:I, s:I, s:I, s:s*, s:O*}", "table", (json_int_t)t->id, "version",
                     (json_int_t)m->version, "passed", (json_int_t)passed, "unfit",
                     (json_int_t)unfit, "reason", reason, "scan", index_scan_result(s, t));
}

json_t *index_checks_report(const struct storage *s)
{
    const struct map *m = s->newest;
    json_t *list = NULL;

    for (uint32_t i = 0; i < m->table_count; i++) {
        const struct table *t = m->tables[i];
        json_t *report = t->unchecked_from == 0 && t->scan_id == 0 ? NULL : table_report(s, m, t);

        if (report != NULL) {
            list = list == NULL ? json_array() : list;
            (void)json_array_append_new(list, report);
        }
    }
    return list;
}

const char *index_checks_refusal(const struct table *t, struct kvs_slice name,
                                 struct kvs_arena *arena)
{
    json_t *table = json_loads(t->definition, 0, NULL), *refusal;
    const char *found = NULL;
    size_t i;

    json_array_foreach(json_object_get(table, "refused_indexes"), i, refusal)
    {
        const char *refused, *reason;

        if (json_unpack(refusal, "{s:s, s:s}", "name", &refused, "reason", &reason) == 0 &&
            kvs_slice_eq_str(name, refused)) {
            found = kvs_arena_printf(arena, "the index '%s' was not added, because %s", refused,
                                     reason);
        }
    }
    json_decref(table);
    return found;
}
