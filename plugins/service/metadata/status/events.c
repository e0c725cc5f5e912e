/* SPDX-License-Identifier: MIT
 *
 * Recent events: GET /v1/events. Each server compares the state before and after every change, and
 * keeps the last thousand interesting differences in memory. Ids are derived from the version of
 * the state, so `after` means the same on every server. The text of an event continues a sentence
 * that begins with the subject, as in "orders was created". Outages are kept for longer, with their
 * duration; see outages.c.
 *
 * An event has the time of its command. A server that catches up sees many changes at once. Of
 * those, it keeps only the events whose time the state records. */
#include <stdio.h>

#include "metadata.h"

enum { ARG_AFTER = 0 };

struct scribe {
    struct metadata *self;
    uint64_t version, at_ms; /* see view.at_ms */
    uint32_t n;
    const char *kind; /* kind of the subjects being compared */
};

static void note_at(struct scribe *w, uint64_t at_ms, const char *severity, const char *subject,
                    const char *text)
{
    struct event *e = &w->self->events[w->self->event_next % META_EVENT_MAX];

    if (at_ms == 0) {
        return;
    }
    if (w->n == META_EVENT_STEP) {
        return; /* more events would not help: the health reasons describe the incident */
    }
    e->id = w->version * META_EVENT_STEP + w->n++;
    e->at_ms = at_ms;
    e->severity = severity;
    e->kind = w->kind;
    (void)snprintf(e->subject, sizeof e->subject, "%s", subject);
    (void)snprintf(e->text, sizeof e->text, "%s", text);
    w->self->event_next++;
}

static void note(struct scribe *w, const char *severity, const char *subject, const char *text)
{
    note_at(w, w->at_ms, severity, subject, text);
}

static void compare_node(struct scribe *w, uint32_t slot, const struct meta_node *was,
                         const struct meta_node *is)
{
    int first = was == NULL || was->state == NODE_REMOVED;

    /* A server with a full disk hands over its partitions as if it were stopping. If the full disk
     * is known, it gets no event, because outages.c records that. */
    if ((!first && was->state == is->state && was->node_epoch == is->node_epoch) ||
        traffic_full(w->self, slot) > 0) {
        return;
    }
    if (first && is->state == NODE_REMOVED) {
        return; /* it keeps its slot */
    }
    if ((is->drain & DRAIN_DISK) != 0 && is->state != NODE_REMOVED) {
        if (is->state == NODE_FENCED) {
            note(w, "warn", is->id, "has handed over its partitions: its disk is full or hangs");
        }
        return;
    }
    switch (is->state) {
    case NODE_ACTIVE:
        note(w, "info", is->id,
             first                               ? "joined the cluster"
             : was->state == NODE_DRAINING       ? "takes replicas again"
             : was->node_epoch != is->node_epoch ? "is back"
                                                 : "is active");
        break;
    case NODE_FENCED:
        note(w, (is->drain & DRAIN_SHUTDOWN) != 0 ? "info" : "warn", is->id,
             (is->drain & DRAIN_SHUTDOWN) != 0 ? "was stopped" : "has stopped sending heartbeats");
        break;
    case NODE_DRAINING:
        note(w, (is->drain & DRAIN_SIDELINED) != 0 ? "warn" : "info", is->id,
             (is->drain & DRAIN_SIDELINED) != 0 ? sideline_text(is) : "is being drained");
        break;
    default:
        note(w, "info", is->id, "was removed");
    }
}

static uint32_t offline(const struct meta_table *t)
{
    uint32_t n = 0;

    for (uint32_t i = 0; i < t->spec.partitions; i++) {
        n += t->partitions[i].leader < 0;
    }
    return n;
}

static void compare_leaders(struct scribe *w, const struct meta_table *was,
                            const struct meta_table *is)
{
    uint32_t moved = 0, unclean = 0, before = offline(was), now = offline(is);
    char text[96];

    for (uint32_t i = 0; i < is->spec.partitions; i++) {
        moved +=
            is->partitions[i].leader >= 0 && is->partitions[i].leader != was->partitions[i].leader;
        unclean += is->partitions[i].unclean > was->partitions[i].unclean;
    }
    if (unclean > 0) {
        (void)snprintf(text, sizeof text,
                       "has %u partition%s led by a replica that may lack writes", unclean,
                       unclean == 1 ? "" : "s");
        note(w, "bad", is->name, text);
    }
    if (now > before) {
        (void)snprintf(text, sizeof text, "has no leader for %u of %u partitions", now,
                       is->spec.partitions);
        note(w, "bad", is->name, text);
    } else if (now < before) {
        note(w, "info", is->name,
             now == 0 ? "has a leader for every partition again"
                      : "has leaders for some partitions again");
    } else if (moved > 0) {
        (void)snprintf(text, sizeof text, "has new leaders for %u partition%s", moved,
                       moved == 1 ? "" : "s");
        note(w, "info", is->name, text);
    }
}

static void note_renamed(struct scribe *w, const struct meta_table *t, const struct meta_table *b)
{
    char text[KVS_TABLE_NAME_SIZE_MAX + 32];

    (void)snprintf(text, sizeof text, "was renamed from %s", b->name);
    note(w, "info", t->name, text);
}

/* The same table in another state, where it may have had another name or id; or NULL. */
static const struct meta_table *same_table(const struct meta_state *s, const struct meta_table *t)
{
    const struct meta_table *other = state_table(s, t->name);

    if (other != NULL && state_first_id(other) == state_first_id(t)) {
        return other;
    }
    other = state_table_of(s, state_first_id(t));
    return other != NULL && other->seed == t->seed ? other : NULL;
}

static void compare_tables(struct scribe *w, const struct meta_state *was,
                           const struct meta_state *is)
{
    w->kind = "table";
    for (uint32_t i = 0; i < is->table_count; i++) {
        const struct meta_table *t = is->tables[i], *b = state_table_then(was, t);

        if (state_is_copy(t)) {
            continue;
        }
        if (b != NULL && state_is_copy(b)) {
            note(w, "info", t->name, "was restored");
        } else if (b == NULL && same_table(was, t) != NULL) {
            note(w, "info", t->name, "was split");
        } else if (b == NULL) {
            note_at(w, t->created_at, "info", t->name, "was created");
        } else if (b->rename_count != t->rename_count) {
            note_renamed(w, t, b);
        } else if (b != t && t->changed != b->changed) {
            json_t *before = spec_json(&b->spec), *now = spec_json(&t->spec);

            if (!json_equal(before, now)) {
                note(w, "info", t->name, "was changed");
            }
            json_decref(before);
            json_decref(now);
            compare_leaders(w, b, t);
        }
    }
    for (uint32_t i = 0; i < was->table_count; i++) {
        const struct meta_table *t = was->tables[i], *heir = state_table(is, t->name);

        if (same_table(is, t) == NULL && (heir == NULL || heir->restore.stage != RESTORE_DONE)) {
            note(w, "info", state_public_name(t),
                 state_is_copy(t) ? "was not restored" : "was deleted");
        }
    }
}

/* Says what has become of the table or server of a job that has ended. */
static void note_job(struct scribe *w, const struct meta_state *s, const struct meta_job *job)
{
    static const struct {
        const char *done, *undone; /* done NULL: that has an event of its own */
    } TEXTS[] = {[JOB_DRAIN] = {"was drained", "was not drained"},
                 [JOB_REMOVE] = {NULL, "was not removed"},
                 [JOB_REASSIGN] = {"had a partition moved", "did not have its partition moved"},
                 [JOB_REPLICATE] = {"got its new number of replicas",
                                    "did not get its new number of replicas"},
                 [JOB_BALANCE] = {"was balanced", "was not balanced"},
                 [JOB_REPAIR] = {"had its replicas rebuilt on other servers",
                                 "did not have its replicas rebuilt"},
                 [JOB_SPLIT] = {NULL, "was not split"}};
    int is_of_table =
        job->kind == JOB_REASSIGN || job->kind == JOB_REPLICATE || job->kind == JOB_SPLIT;
    const struct meta_table *t = is_of_table ? state_table_by_id(s, job->table) : NULL;
    const char *subject = t != NULL ? t->name : job->node[0] != '\0' ? job->node : "cluster";
    char text[96];

    if (job->kind >= KVS_ARRAY_COUNT(TEXTS) || (is_of_table && t == NULL)) {
        return;
    }
    w->kind = is_of_table ? "table" : "server";
    if (job->state != JOB_DONE) {
        (void)snprintf(text, sizeof text, "%s: the job %s", TEXTS[job->kind].undone,
                       job->state == JOB_FAILED ? "failed" : "was cancelled");
        note_at(w, job->finished_at, job->state == JOB_FAILED ? "warn" : "info", subject, text);
    } else if (TEXTS[job->kind].done != NULL) {
        note_at(w, job->finished_at, "info", subject, TEXTS[job->kind].done);
    }
}

static void compare_rest(struct scribe *w, const struct meta_state *was,
                         const struct meta_state *is)
{
    for (uint32_t i = 0; i < is->job_count; i++) {
        struct meta_job *b = state_job(was, is->jobs[i].id);

        if (b != NULL && b->state == JOB_RUNNING && is->jobs[i].state != JOB_RUNNING) {
            note_job(w, is, &is->jobs[i]);
        }
    }
    w->kind = "setting";
    for (int i = 0; i < SETTING_COUNT; i++) {
        if (was->settings[i] != is->settings[i]) {
            note(w, "info", SETTINGS[i].name, "was changed");
        }
    }
    if (strcmp(was->leader_zone, is->leader_zone) != 0) {
        note(w, "info", LEADER_ZONE, "was changed");
    }
}

void events_view(struct metadata *self, const struct meta_state *was, const struct view *v)
{
    const struct meta_state *is = &v->state;
    struct scribe w = {.self = self, .version = is->version, .at_ms = v->at_ms, .kind = "server"};

    for (uint32_t i = 0; i < is->node_count; i++) {
        compare_node(&w, i, i < was->node_count ? &was->nodes[i] : NULL, &is->nodes[i]);
    }
    compare_tables(&w, was, is);
    compare_rest(&w, was, is);
}

static int is_for(const struct event *e, const struct kvs_request *req)
{
    return strcmp(e->kind, "table") != 0 || req->tables == NULL ||
           kvs_table_in(req->tables, kvs_slice_str(e->subject));
}

static void list_on_view(struct metadata *self, struct kvs_request *req)
{
    uint64_t first = self->event_next > META_EVENT_MAX ? self->event_next - META_EVENT_MAX : 0;
    int all = !kvs_arg_given(req, ARG_AFTER);
    json_t *list = json_array();

    for (uint64_t i = first; i < self->event_next; i++) {
        const struct event *e = &self->events[i % META_EVENT_MAX];

        if ((all || e->id > req->args[ARG_AFTER].u) && is_for(e, req)) {
            (void)json_array_append_new(
                list, json_pack("{s:I, s:I, s:s, s:s, s:s, s:s}", "id", (json_int_t)e->id, "at",
                                (json_int_t)e->at_ms, "severity", e->severity, "kind", e->kind,
                                "subject", e->subject, "text", e->text));
        }
    }
    metadata_reply_list(self, req, ARG_AFTER + 1, "events", "id", list);
}

METADATA_HANDLER(events_list, NEED_WATCH, list_on_view);
