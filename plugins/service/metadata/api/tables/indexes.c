/* SPDX-License-Identifier: MIT
 *
 * Checks new indexes and checks: their paths and filters, which the state machine keeps as text,
 * and what the storage servers say about the stored items (J15, U18). */
#include "index_paths.h"
#include "metadata.h"
#include "json/forms.h"

static int has_star(const char *pointer)
{
    for (const char *p = pointer; pointer[0] == '/' && (p = strstr(p, "/*")) != NULL; p++) {
        if (p[2] == '/' || p[2] == '\0') {
            return 1;
        }
    }
    return 0;
}

static int is_new(const struct meta_index *ix, const struct meta_spec *before)
{
    for (uint32_t i = 0; before != NULL && i < before->index_count; i++) {
        if (before->indexes[i].id == ix->id) {
            return 0;
        }
    }
    return 1;
}

static int filter_check(struct kvs_request *req, const char *text, struct kvs_error *err)
{
    struct parsed_forms *parsed;
    struct forms_result result;

    /* If the arena fails, the host replaces the response. */
    if (*text == '\0' || forms_parse(&req->arena, &(struct forms){.where = kvs_slice_str(text)},
                                     &parsed, &result) == FORMS_DONE) {
        return 0;
    }
    return kvs_err(err, KVS_EINVAL, "'check': %s",
                   result.detail != NULL ? result.detail : "out of memory");
}

/* Whether an index would be built again for its uniqueness, although it has no path to build it
 * from. */
static int would_lose_entries(const struct meta_index *ix, const struct meta_spec *before)
{
    for (uint32_t i = 0; before != NULL && ix->path[0] == '\0' && i < before->index_count; i++) {
        const struct meta_index *old = &before->indexes[i];

        if (strcmp(old->name, ix->name) == 0 && old->path[0] == '\0' && old->unique != ix->unique) {
            return 1;
        }
    }
    return 0;
}

int indexes_check(struct kvs_request *req, const struct meta_spec *spec,
                  const struct meta_spec *before, struct kvs_error *err)
{
    for (uint32_t i = 0; i < spec->index_count; i++) {
        const struct meta_index *ix = &spec->indexes[i];
        struct index_paths paths;
        struct kvs_error why;

        if (would_lose_entries(ix, before)) {
            return kvs_err(err, KVS_EINVAL,
                           "index '%s' has no path, so it would lose its entries if 'unique' "
                           "changed: add another index, and write the items again",
                           ix->name);
        }
        if (is_new(ix, before) && has_star(ix->path)) {
            return kvs_err(err, KVS_EINVAL,
                           "'path' of index '%s': a JSON Pointer has no step *. To index all "
                           "elements of an array, write the path like $.lines[*].sku",
                           ix->name);
        }
        /* If the arena fails, the host replaces the response. */
        if (index_path_has_members(ix->path) &&
            index_paths_parse(&req->arena, ix->path, "", &paths, &why) != 0) {
            return kvs_err(err, KVS_EINVAL, "'path' of index '%s': %s", ix->name, why.msg);
        }
    }
    return filter_check(req, spec->check, err);
}

/* ---- checks of stored items (J15) ------------------------------------------------------------ */

/* Redis commands are never refused, so their values cannot be made to fit. */
int indexes_are_checked(const struct metadata *self, const struct meta_table *t)
{
    return redis_name_of(self, t) == NAME_ORDINARY;
}

static uint64_t number_of(const json_t *o, const char *name)
{
    return (uint64_t)json_integer_value(json_object_get(o, name));
}

/* What a node has said about the partitions of a table that it leads now, or NULL. */
static const json_t *report_of(const struct metadata *self, uint32_t slot,
                               const struct meta_table *t)
{
    const json_t *reports = self->index_checks.reports[slot];

    for (size_t i = 0; i < json_array_size(reports); i++) {
        const json_t *report = json_array_get(reports, i);

        if (number_of(report, "table") == t->id && number_of(report, "version") >= t->changed) {
            return report;
        }
    }
    return NULL;
}

/* U18: the leader of partition 0 reports when it has finished the scan. */
static json_t *verdict_on_scan(const struct metadata *self, const struct meta_table *t)
{
    int32_t leader = t->partitions[0].leader;
    const json_t *scan =
        leader < 0 ? NULL : json_object_get(report_of(self, (uint32_t)leader, t), "scan");

    if (number_of(scan, "id") != t->index_checks.scan.id) {
        return NULL;
    }
    return json_pack("{s:s, s:I, s:I, s:O}", "op", "index.scanned", "table", (json_int_t)t->id,
                     "scan", (json_int_t)t->index_checks.scan.id, "duplicates",
                     json_object_get(scan, "duplicates"));
}

/* Returns the command that the reports about a table call for, or NULL. */
static json_t *verdict_on(const struct metadata *self, const struct meta_table *t)
{
    uint64_t passed = UINT32_MAX;

    for (uint32_t i = 0; i < t->spec.partitions; i++) {
        int32_t leader = t->partitions[i].leader;
        const json_t *report = leader < 0 ? NULL : report_of(self, (uint32_t)leader, t);

        if (json_is_string(json_object_get(report, "reason"))) {
            return json_pack("{s:s, s:I, s:I, s:O}", "op", "index.refuse", "table",
                             (json_int_t)t->id, "index", (json_int_t)number_of(report, "unfit"),
                             "reason", json_object_get(report, "reason"));
        }
        passed = timing_at_most(passed, number_of(report, "passed"));
    }
    if (t->index_checks.scan.id != 0) {
        return verdict_on_scan(self, t);
    }
    if (passed < t->index_checks.unchecked_from) {
        return NULL;
    }
    return json_pack("{s:s, s:I, s:I}", "op", "index.pass", "table", (json_int_t)t->id, "index",
                     (json_int_t)passed);
}

void indexes_heard(struct metadata *self, uint32_t slot, json_t *reports)
{
    const struct meta_state *s = &self->view->state;
    struct index_checks *checks = &self->index_checks;

    json_decref(checks->reports[slot]);
    checks->reports[slot] = json_incref(reports);
    for (size_t i = 0; i < json_array_size(reports) && !checks->is_proposing; i++) {
        const struct meta_table *t =
            state_table_by_id(s, number_of(json_array_get(reports, i), "table"));
        json_t *command;

        if (t == NULL || (t->index_checks.unchecked_from == 0 && t->index_checks.scan.id == 0) ||
            s->split.table == t->id || state_is_set_back(s)) {
            continue;
        }
        command = verdict_on(self, t);
        if (command != NULL) {
            metadata_propose_own(self, command, &checks->is_proposing);
            return; /* the state may have changed */
        }
    }
}

void indexes_fini(struct metadata *self)
{
    for (uint32_t slot = 0; slot < META_NODE_MAX; slot++) {
        json_decref(self->index_checks.reports[slot]);
    }
}
