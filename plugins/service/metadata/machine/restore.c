/* SPDX-License-Identifier: MIT
 *
 * The commands for copies; see copy.h and machine.h. table.create makes one if it has the member
 * "restore", which is the same as in a snapshot, and rename.commit gives it its name.
 *
 * The table has all that is known about a restore. Its job only shows it, and is left out if there
 * are very many, so that they cannot keep a repair from starting. */
#include "machine.h"

struct meta_table *state_public_table(const struct meta_state *s, const char *name)
{
    struct meta_table *t = state_table(s, name);

    return t == NULL || state_is_copy(t) ? NULL : t;
}

const struct meta_table *state_copy_for(const struct meta_state *s, const char *name)
{
    for (uint32_t k = 0; k < s->table_count; k++) {
        if (state_is_copy(s->tables[k]) && strcmp(s->tables[k]->restore.name, name) == 0) {
            return s->tables[k];
        }
    }
    return NULL;
}

uint32_t state_copy_count(const struct meta_state *s)
{
    uint32_t count = 0;

    for (uint32_t k = 0; k < s->table_count; k++) {
        count += (uint32_t)state_is_copy(s->tables[k]);
    }
    return count;
}

struct meta_job *state_restore_job(const struct meta_state *s, uint64_t table)
{
    for (uint32_t i = 0; i < s->job_count; i++) {
        if (s->jobs[i].kind == JOB_RESTORE && s->jobs[i].table == table) {
            return &s->jobs[i];
        }
    }
    return NULL;
}

/* ---- snapshots ------------------------------------------------------------------------------- */

static json_t *unless_zero(uint64_t number)
{
    return number == 0 ? NULL : json_integer((json_int_t)number);
}

json_t *record_json(const struct restore_record *r)
{
    return r->digest[0] == '\0'
               ? NULL
               : json_pack("{s:s, s:I, s:o*, s:o*, s:o*, s:o*}", "digest", r->digest, "items",
                           (json_int_t)r->items, "as_of", unless_zero(r->as_of_ms), "backup_at",
                           unless_zero(r->backup_ms), "changes",
                           r->as_of_ms == 0 ? NULL : json_integer((json_int_t)r->changes),
                           "left_out", unless_zero(r->left_out));
}

int record_read(const json_t *o, struct restore_record *ret)
{
    const char *digest = o == NULL ? "" : command_text(o, "digest", sizeof ret->digest - 1);

    memset(ret, 0, sizeof *ret);
    if (digest == NULL || (o != NULL && *digest == '\0') ||
        command_u64(o, "items", INT64_MAX, &ret->items) != 0 ||
        command_u64(o, "as_of", INT64_MAX, &ret->as_of_ms) != 0 ||
        command_u64(o, "backup_at", INT64_MAX, &ret->backup_ms) != 0 ||
        command_u64(o, "changes", INT64_MAX, &ret->changes) != 0 ||
        command_u64(o, "left_out", INT64_MAX, &ret->left_out) != 0) {
        return KVS_EINVAL;
    }
    memcpy(ret->digest, digest, strlen(digest));
    return 0;
}

json_t *restore_json(const struct meta_restore *r)
{
    return json_pack("{s:s, s:s, s:I, s:I, s:I, s:I, s:I, s:I, s:I, s:o*, s:o*, s:o*, s:o*}",
                     "name", r->name, "source", r->source, "stage", (json_int_t)r->stage, "is_last",
                     (json_int_t)r->is_last, "factor", (json_int_t)r->factor, "items",
                     (json_int_t)r->items, "bytes", (json_int_t)r->bytes, "timeout",
                     (json_int_t)r->timeout_ms, "until", (json_int_t)r->until_ms, "owned",
                     unless_zero(r->is_owned), "alone", unless_zero(r->is_alone), "group",
                     unless_zero(r->group), "record", record_json(&r->record));
}

int restore_read(const json_t *o, struct meta_restore *ret)
{
    const char *name = command_text(o, "name", sizeof ret->name - 1);
    const char *source = command_text(o, "source", sizeof ret->source - 1);

    memset(ret, 0, sizeof *ret);
    if (o == NULL) {
        return 0;
    }
    if (name == NULL || !spec_name_valid(name) || source == NULL ||
        command_u64(o, "stage", RESTORE_REPLACED, &ret->stage) != 0 || ret->stage == RESTORE_NONE ||
        command_u64(o, "is_last", 1, &ret->is_last) != 0 ||
        command_u64(o, "factor", META_REPLICA_MAX, &ret->factor) != 0 ||
        command_u64(o, "items", INT64_MAX, &ret->items) != 0 ||
        command_u64(o, "bytes", INT64_MAX, &ret->bytes) != 0 ||
        command_u64(o, "timeout", COPY_KEPT_MS, &ret->timeout_ms) != 0 ||
        command_u64(o, "until", INT64_MAX, &ret->until_ms) != 0 ||
        command_u64(o, "owned", 1, &ret->is_owned) != 0 ||
        command_u64(o, "alone", 1, &ret->is_alone) != 0 ||
        command_u64(o, "group", INT64_MAX, &ret->group) != 0 ||
        record_read(json_object_get(o, "record"), &ret->record) != 0) {
        return KVS_EINVAL;
    }
    memcpy(ret->name, name, strlen(name));
    memcpy(ret->source, source, strlen(source));
    return 0;
}

/* ---- from the beginning to the name ---------------------------------------------------------- */

uint64_t state_copy_lifetime(const struct meta_table *t)
{
    return t->restore.stage == RESTORE_FILLING ? t->restore.timeout_ms : COPY_KEPT_MS;
}

void restore_begun(struct meta_work *w, struct meta_table *t)
{
    struct meta_job *job = w->s->jobs_running < META_JOB_MAX / 2 ? job_new(w, JOB_RESTORE) : NULL;

    t->restore.until_ms = w->now + state_copy_lifetime(t);
    claims_note(w, t);
    if (job != NULL) {
        job->table = t->id;
        job->total = 100;
    }
}

static int is_of_same_source(const struct meta_table *t, const struct meta_table *other)
{
    return t->restore.source[0] != '\0' && strcmp(t->restore.source, other->restore.source) == 0;
}

static struct meta_table *copy_meant(const struct meta_state *s, const json_t *cmd)
{
    struct meta_table *t =
        state_table_by_id(s, (uint64_t)json_integer_value(json_object_get(cmd, "table")));

    return t != NULL && state_is_copy(t) ? t : NULL;
}

/* {"op":"restore.note","table":id,"percent":n?,"is_last":0|1?,"record":{..}?}: the caller is still
 * there. With is_last, it has verified the copy. */
int restore_note(struct meta_work *w, const json_t *cmd)
{
    struct meta_table *t = copy_meant(w->s, cmd);
    struct meta_job *job = t == NULL ? NULL : state_restore_job(w->s, t->id);
    uint64_t percent = 0, is_last = 0;
    struct restore_record record;

    if (command_u64(cmd, "percent", 100, &percent) != 0 ||
        command_u64(cmd, "is_last", 1, &is_last) != 0 ||
        record_read(json_object_get(cmd, "record"), &record) != 0) {
        return KVS_EINVAL;
    }
    if (t == NULL) {
        return COMMAND_NO_EFFECT;
    }
    t = state_own(w->s, t);
    if (json_object_get(cmd, "is_last") != NULL) {
        t->restore.stage = RESTORE_VERIFIED;
        t->restore.is_last = is_last;
        t->restore.record = record;
        t->changed = w->s->version + 1;
        percent = 100;
    }
    if (job != NULL && percent > job->percent) {
        job->percent = (uint32_t)percent;
    }
    for (uint32_t k = 0; k < w->s->table_count; k++) {
        struct meta_table *other = w->s->tables[k];

        if (other == t || (state_is_copy(other) && other->restore.stage != RESTORE_FILLING &&
                           is_of_same_source(t, other))) {
            other = state_own(w->s, other);
            other->restore.until_ms = w->now + state_copy_lifetime(other);
        }
    }
    claims_note(w, t);
    return 0;
}

static uint64_t group_of(const struct meta_state *s, const struct meta_table *copy)
{
    for (uint32_t k = 0; k < s->table_count; k++) {
        if (s->tables[k]->restore.group != 0 && is_of_same_source(copy, s->tables[k])) {
            return s->tables[k]->restore.group;
        }
    }
    return s->version + 1;
}

void restore_named(struct meta_work *w, struct meta_table *t, int replaces)
{
    int was_copy = state_is_copy(t);

    t->restore.group =
        was_copy && replaces && w->level >= KVS_LEVEL_JOINT_RENAMES ? group_of(w->s, t) : 0;
    for (uint32_t k = 0; was_copy && t->restore.is_last && k < w->s->table_count; k++) {
        struct meta_table *other = w->s->tables[k];

        if (!state_is_copy(other) && is_of_same_source(t, other)) {
            memset(state_own(w->s, other)->restore.source, 0, sizeof t->restore.source);
        }
    }
    if (!was_copy || t->restore.is_last) {
        memset(t->restore.source, 0, sizeof t->restore.source);
    }
    if (was_copy) {
        t->restore.stage = replaces ? RESTORE_REPLACED : RESTORE_DONE;
        t->created_at = w->now;
        index_scan_order(w, t);
    }
}

/* ---- other ends ------------------------------------------------------------------------------ */

void restore_give_up(struct meta_work *w, uint32_t table, enum restore_fault fault,
                     const char *node)
{
    struct meta_job *job = state_restore_job(w->s, table);

    if (job != NULL && job->state == JOB_RUNNING) {
        job->fault = fault;
        memcpy(job->node, node, strlen(node) + 1);
        job_end(w, job, fault == RESTORE_CANCELED ? JOB_CANCELED : JOB_FAILED);
    }
    if (state_is_renaming(w->s, table)) {
        w->s->renaming = (struct meta_renaming){0};
    }
    table_remove_id(w->s, table);
}

/* {"op":"restore.end","table":id,"fault":n,"id":node} */
int restore_end(struct meta_work *w, const json_t *cmd)
{
    const char *node = command_text(cmd, "id", META_NODE_ID_SIZE - 1);
    const struct meta_table *t = copy_meant(w->s, cmd);
    uint64_t fault = 0;

    if (node == NULL || command_u64(cmd, "fault", RESTORE_FAULTS - 1, &fault) != 0) {
        return KVS_EINVAL;
    }
    if (t == NULL || (fault == RESTORE_ABANDONED && w->now < t->restore.until_ms)) {
        return COMMAND_NO_EFFECT;
    }
    restore_give_up(w, t->id, (enum restore_fault)fault, node);
    return 0;
}

int restore_step(struct meta_work *w, struct meta_job *job)
{
    const struct meta_table *t = state_table_by_id(w->s, job->table);

    if (t != NULL && state_is_copy(t)) {
        return 0;
    }
    job_end(w, job, t == NULL ? JOB_CANCELED : JOB_DONE);
    return 1;
}
