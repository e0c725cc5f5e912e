/* SPDX-License-Identifier: MIT
 *
 * kvsctl as the caller of restores; see restore.h. The cluster decides, and has the rules in
 * storage/restoring.md. With --replace, all copies are verified before the first one gets its name,
 * so the tables of a program change within a moment of each other. */
#include "restore/job.h"

#include "items/items.h"

#define FILLS_MAX 3 /* of one table, if the cluster loses its copy */

/* Says why the cluster has ended a restore. */
static enum outcome tell_end(struct ctl *ctl, struct answer a)
{
    if (a.obstacle != NO_OBSTACLE) {
        return fail(ctl, a.obstacle == LACKS_ROOM ? LATER : REFUSED, "%s", s_of(a.o, "detail"));
    }
    return a.how != DONE ? a.how : fail(ctl, LATER, "a server does not know this restore");
}

/* Returns MISSING silently if the copy is gone. */
static enum outcome fill(struct restore *r, const struct target *t, uint64_t *ret_took_ms)
{
    struct ctl *ctl = r->ctl;
    struct pulse *pulse =
        r->owner != NULL ? NULL : pulse_begin(ctl, path_of_restore(ctl, t, t->id));
    uint64_t begin_us = mono_us();
    enum outcome how = items_write(ctl, t->name, t->id, t->saved, &t->file);

    *ret_took_ms = (mono_us() - begin_us) / 1000;
    if (how == DONE && t->traces.path != NULL) {
        how = traces_write(ctl, t->name, t->id, t->saved, t->there, &t->traces);
    }
    how = how == DONE ? read_back(r, t, *ret_took_ms) : how;
    if (pulse != NULL) {
        pulse_end(pulse);
    }
    return how;
}

static json_t *record_of(const struct restore *r, const struct target *t)
{
    return json_pack("{s:s, s:I, s:O*, s:O*, s:O*, s:O*}", "digest", t->digest, "left_out",
                     (json_int_t)r->damaged_count, "items", json_object_get(t->saved, "items"),
                     "as_of", json_object_get(t->saved, "as_of"), "backup_at",
                     json_object_get(t->saved, "backup_at"), "changes",
                     json_object_get(t->saved, "changes"));
}

/* Returns DONE also if the table has got items, so that the others are restored. */
static enum outcome finish(struct restore *r, struct target *t, int holds)
{
    struct ctl *ctl = r->ctl;
    int has_more = r->damaged_count > 0;
    struct answer a;

    for (const struct target *other = r->targets; other < r->targets + r->count; other++) {
        has_more |= other != t && !other->is_done;
    }
    ctl->act = textf(ctl, "the restored copy has become %s", t->name);
    a = answer_of(
        ctl, call_run(ctl, "POST", path_of_restore(ctl, t, t->id),
                      json_pack("{s:s*, s:b, s:b, s:s*, s:o*}", "keep_as", t->kept, "hold", holds,
                                "more", has_more, "owner", r->owner, "record", record_of(r, t)),
                      PATIENCE_US / 1000));
    t->record = json_object_get(a.o, "record");
    ctl->act = NULL;
    t->is_done = is_in_state(a, "done");
    t->is_occupied = a.obstacle == HAS_ITEMS && t->kept == NULL;
    return a.how == DONE || t->is_occupied ? DONE : tell_end(ctl, a);
}

/* Deletes the copy that has failed, and the verified ones if no repetition is to be expected. */
static void give_up(struct restore *r, const struct target *failed, enum outcome how)
{
    int takes_all = (how == INTERRUPTED || how == REFUSED || r->owner == NULL) && claim_holds(r);

    for (const struct target *t = r->targets; t < r->targets + r->count; t++) {
        if (t->id != 0 && !t->is_done && !t->is_occupied && (takes_all || t == failed)) {
            (void)call_briefly(r->ctl, "DELETE", path_of_restore(r->ctl, t, t->id));
        }
    }
}

static void tell_replicas(struct restore *r, const struct target *t, const json_t *begun)
{
    uint64_t factor = u_of(t->there, "replication_factor");

    if (!json_is_true(json_object_get(begun, "exists"))) {
        advise_replicas(r, t, t->there);
    }
    if (factor != u_of(t->definition, "replication_factor")) {
        tell(r->ctl, "%s gets %s, writes need %" PRIu64, t->name,
             plural(r->ctl, factor, "replica", "replicas"), u_of(t->there, "min_in_sync_replicas"));
    }
}

/* The copy is gone. Returns DONE if that was no decision, so that another one may be filled. */
static enum outcome judge_loss(struct restore *r, const struct target *t, uint64_t job,
                               int may_repeat)
{
    struct ctl *ctl = r->ctl;
    struct kvs_result *end = call_run(ctl, "GET", path_of_restore(ctl, t, t->id), NULL, 0);

    if (may_repeat && r->owner != NULL && strcmp(end->problem, "conflict") == 0 && claim_holds(r) &&
        strcmp(s_of(ctl_peek(ctl, NULL, textf(ctl, "/v1/jobs/%" PRIu64, job), ctl->timeout_ms),
                    "state"),
               "failed") == 0) {
        ctl_warn(ctl, textf(ctl, "%s is written again: %s", t->name, end->detail));
        kvs_result_free(end);
        return DONE;
    }
    return tell_end(ctl, answer_of(ctl, end));
}

/* Returns DONE if the table has a verified copy, or needs none. */
static enum outcome copy_make(struct restore *r, struct target *t, uint64_t *ret_took_ms)
{
    for (int fills = 1;; fills++) {
        struct answer a = call_begin(r, t, NULL);
        enum outcome how = a.obstacle == LACKS_ROOM ? refuse_for_room(r->ctl, a) : a.how;

        if (t->is_occupied || t->is_done || how != DONE) {
            return t->is_occupied ? DONE : how;
        }
        t->id = u_of(a.o, "id");
        if (!is_in_state(a, "filling")) {
            ctl_warn(r->ctl, textf(r->ctl, "%s gets the copy that an earlier attempt has verified",
                                   t->name));
            return DONE;
        }
        tell_replicas(r, t, a.o);
        how = fill(r, t, ret_took_ms);
        if (how != MISSING ||
            (how = judge_loss(r, t, u_of(a.o, "job"), fills < FILLS_MAX)) != DONE) {
            return how;
        }
    }
}

static enum outcome restore_table(struct restore *r, struct target *t)
{
    uint64_t took_ms = 0;
    enum outcome how = copy_make(r, t, &took_ms);

    if (how != DONE) {
        give_up(r, t, how);
    }
    if (how != DONE || t->is_occupied || t->is_done) {
        return how;
    }
    how = finish(r, t, t->kept != NULL);
    if (how == DONE && !t->is_occupied) {
        say_restored(r->ctl, t, took_ms);
    }
    return how;
}

static enum outcome conclude(struct restore *r, enum outcome how)
{
    struct ctl *ctl = r->ctl;
    const char *left = NULL, *occupied = NULL;

    for (const struct target *t = r->targets; t < r->targets + r->count; t++) {
        left = t->is_done ? left : joined(ctl, left, ", ", t->name);
        occupied = t->is_occupied ? joined(ctl, occupied, ", ", t->name) : occupied;
    }
    live(ctl, "");
    if (how != DONE) {
        explain(ctl, textf(ctl, "%s%s: %s. To continue:", how == INTERRUPTED ? "Stopped. " : "",
                           how == UNKNOWN ? "Perhaps not restored" : "Not restored", left));
        (void)advise(ctl, "%s", command_for(r, r->targets, r->count));
    } else if (occupied != NULL) {
        (void)fail(
            ctl, REFUSED,
            "programs have changed %s meanwhile, so that is not restored. Verified copies are "
            "kept for an hour. To finish, and keep those writes under another name:",
            occupied);
        return advise_replacing(r);
    }
    return how;
}

static int has_unique_index(const json_t *table)
{
    const json_t *index;
    size_t i;

    json_array_foreach(json_object_get(table, "indexes"), i, index)
    {
        if (has(index, "unique")) {
            return 1;
        }
    }
    return 0;
}

/* U19: duplicates make the command fail, but do not keep it from restoring the rest. */
static enum outcome duplicates_report(struct restore *r)
{
    enum outcome how = DONE;

    for (const struct target *t = r->targets; t < r->targets + r->count && how == DONE; t++) {
        how = has_unique_index(t->there) ? duplicates_await(r->ctl, t->name) : DONE;
    }
    return how;
}

enum outcome job_run(struct restore *r)
{
    const struct target *end = r->targets + r->count;
    enum outcome how = DONE;

    for (struct target *t = r->targets; t < end && how == DONE; t++) {
        how = t->is_done ? DONE : restore_table(r, t);
    }
    for (struct target *t = r->targets; t < end && how == DONE; t++) {
        if (!t->is_done && t->kept != NULL && (how = finish(r, t, 0)) == DONE) {
            say_replaced(r, t);
        }
    }
    if (how == DONE) {
        say_way_back(r);
    }
    how = conclude(r, how);
    return how == DONE ? duplicates_report(r) : how;
}
