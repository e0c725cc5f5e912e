/* SPDX-License-Identifier: MIT
 *
 * Records past problems for GET /v1/outages. Current ones are in GET /v1/cluster.
 *
 *   {"code":"lost","subject":"storage-2","began_at":1797500000000,"ended_at":1797500240000}
 *   {"code":"no_leader","subject":"cluster","partitions":12,"tables":["carts","orders"],..}
 *
 *   code         as in the reasons of GET /v1/cluster
 *   partitions   the largest number that refused requests at the same time; missing: none did
 *   tables       names of some affected tables
 *   table_count  the number of affected tables
 *   crashes      with the code "crashed", which is no reason: how often in a row
 *   began_earlier  true if no metadata leader saw that crash, so that began_at is too late
 *
 * health.c reports every problem that it finds: once a second, and as soon as partitions begin or
 * stop refusing requests. The leader records in the log when an outage begins, gets worse and ends.
 * So any later leader can record its end, and unlike events (events.c), the list is the same on all
 * metadata servers and survives a restart of all of them.
 *
 * Without a leader, nothing can be recorded. So the next leader records the gap (no_quorum): from
 * when it last heard of the former leader to its own first command. If it was restarted in between,
 * it may take the gap to be half a minute longer. A single metadata server does not record gaps.
 * Members that hang find old heartbeats when they wake up, or go on leading. So each also notes for
 * itself when it has not heard of a quorum for long.
 *
 * Problems that made requests fail are recorded, however short they were. Others must last for a
 * while: a server that hands over its partitions and restarts is not an outage. A crash is one:
 * its registration records it (machine/lines.c), unless the server is already recorded as lost. */
#include <stdio.h>

#include "health.h"

#define GAP_MS_MIN   6000  /* a leader would have recorded a member that was away for so long */
#define GAP_KEPT_MS  30000 /* for so long, a member that comes to lead records its last gap */
#define ELECTION_MS  2000u
#define QUIET_MS_MIN 3000u /* how long a problem must last if no requests fail */

struct name {
    char text[32 + KVS_TABLE_NAME_SIZE_MAX + 12]; /* code and subject */
};

static struct name name_of(const char *code, const char *subject)
{
    struct name n;

    (void)snprintf(n.text, sizeof n.text, "%s %s", code, subject);
    return n;
}

static json_int_t number_of(const json_t *outage, const char *member)
{
    return json_integer_value(json_object_get(outage, member));
}

uint64_t outages_see(struct metadata *self, uint64_t began_ms, const char *subject,
                     const char *code)
{
    struct name n = name_of(code, subject);
    json_t *since = json_object_get(self->seen, n.text);

    if (since == NULL) {
        since = json_object_get(self->known, n.text);
        since = since != NULL ? json_incref(since) : json_integer((json_int_t)began_ms);
        (void)json_object_set_new(self->seen, n.text, since);
    }
    return (uint64_t)json_integer_value(since);
}

void outages_remember(struct metadata *self, uint64_t began_ms, json_t *take_outage)
{
    const char *code = json_string_value(json_object_get(take_outage, "code"));
    const char *subject = json_string_value(json_object_get(take_outage, "subject"));
    uint64_t since = outages_see(self, began_ms, subject, code);

    (void)json_object_set_new(take_outage, "began_at", json_integer((json_int_t)since));
    (void)json_object_set_new(self->outages, name_of(code, subject).text, take_outage);
}

uint64_t outages_recorded(const struct metadata *self, const char *subject, const char *code)
{
    json_t *lasting = state_lasting(&self->view->state);
    json_int_t since = number_of(json_object_get(lasting, name_of(code, subject).text), "began_at");

    json_decref(lasting);
    return atomic_load_explicit(&self->applied_ns, memory_order_relaxed) == 0 ? 0 : (uint64_t)since;
}

/* Whether a new leader cannot know yet if this problem has ended: only heartbeats report disks,
 * memory and links, and some nodes might not have sent one yet. */
static int is_unknown(const struct metadata *self, const json_t *outage)
{
    const char *code = json_string_value(json_object_get(outage, "code"));

    return kvs_mono_ns(self->host) - self->leader_since_ns <
               metadata_session_timeout(self) * 1000000ull &&
           code != NULL &&
           (strcmp(code, "disk_full") == 0 || strcmp(code, "memory") == 0 ||
            strcmp(code, "slow_disk") == 0 || strcmp(code, "cut_off") == 0);
}

/* Compares the problems found with those in the log. Leaves those that are new or got worse in
 * self->outages, and adds those that have ended to `ended`. */
static void compare(struct metadata *self, uint64_t now_ms, json_t *ended)
{
    json_t *lasting = state_lasting(&self->view->state), *lasts;
    const char *name;

    json_object_foreach(lasting, name, lasts)
    {
        json_t *found = json_object_get(self->outages, name);
        json_t *began = json_object_get(lasts, "began_at");

        if (found == NULL) {
            if (!is_unknown(self, lasts)) {
                (void)json_object_set_new(ended, name, json_integer((json_int_t)now_ms));
            }
            continue;
        }
        (void)json_object_set(self->seen, name, began);
        (void)json_object_set(found, "began_at", began);
        if (number_of(found, "partitions") <= number_of(lasts, "partitions")) {
            (void)json_object_del(self->outages, name);
        }
    }
    json_decref(lasting);
}

void outages_watch(struct metadata *self)
{
    uint64_t age_ms = metadata_age_ms(self);
    int64_t at_ms = age_ms > INT32_MAX ? 0 : status_mono_ms(self) - (int64_t)age_ms;

    if (self->quorate_ms > 0 && at_ms > self->quorate_ms + GAP_MS_MIN) {
        self->gap_from_ms = self->quorate_ms;
        self->gap_to_ms = at_ms;
    }
    /* A single voter needs no confirmations. */
    self->quorate_ms = metadata_voters(self) <= 1 ? 0 : at_ms;
}

/* Whether a time without a quorum, or without this member, has ended since. */
static int has_gap_after(const struct metadata *self, uint64_t at_ms)
{
    struct kvs_slice left = kvs_buf_slice(&self->view->state.outages), line;
    int has = 0;

    while (!has && state_line_next(&left, &line)) {
        json_t *outage = json_loadb(line.ptr, line.len, 0, NULL);

        has = (strcmp(status_text(outage, "code"), "no_quorum") == 0 ||
               (strcmp(status_text(outage, "code"), "member_lost") == 0 &&
                strcmp(status_text(outage, "subject"), self->host->node_id) == 0)) &&
              (uint64_t)number_of(outage, "ended_at") > at_ms;
        json_decref(outage);
    }
    return has;
}

/* Whether the last gap of this member was one of the whole quorum, and is not recorded. Had the
 * others gone on without this member, they would have written down its absence. */
static int gap_is_due(const struct metadata *self, uint64_t from_ms)
{
    int has_led = self->gap_from_ms > (int64_t)(self->leader_since_ns / NS_PER_MS);
    uint64_t lull_ms = atomic_load_explicit(&self->lull_ms, memory_order_relaxed);
    uint64_t woken_ms = atomic_load_explicit(&self->lull_end_ms, memory_order_relaxed);
    uint64_t length_ms = (uint64_t)(self->gap_to_ms - self->gap_from_ms);

    return self->gap_from_ms != 0 && status_mono_ms(self) < self->gap_to_ms + GAP_KEPT_MS &&
           (has_led ||
            (lull_ms < from_ms + QUIET_MS_MIN && woken_ms + ELECTION_MS > from_ms + length_ms)) &&
           !has_gap_after(self, from_ms + ELECTION_MS);
}

/* Records the time without a leader, which has ended by now. */
static void note_idle(struct metadata *self, uint64_t now_ms, json_t *began, json_t *ended)
{
    uint64_t idle_ms = atomic_exchange_explicit(&self->idle_ms, 0, memory_order_relaxed);
    uint64_t zero_ms = now_ms - (uint64_t)status_mono_ms(self), to_ms = now_ms;
    uint64_t from_ms = idle_ms == 0 ? now_ms : timing_at_least(idle_ms, self->last_led_ms);

    if (gap_is_due(self, zero_ms + (uint64_t)self->gap_from_ms)) {
        from_ms = zero_ms + (uint64_t)self->gap_from_ms;
        to_ms = zero_ms + (uint64_t)self->gap_to_ms;
    } else {
        from_ms += ELECTION_MS; /* an election is no outage: storage servers answer as before */
    }
    if (from_ms < to_ms && metadata_voters(self) > 1) {
        struct name n = name_of("no_quorum", "cluster");

        (void)json_object_set_new(began, n.text,
                                  json_pack("{s:s, s:s, s:I}", "code", "no_quorum", "subject",
                                            "cluster", "began_at", (json_int_t)from_ms));
        (void)json_object_set_new(ended, n.text, json_integer((json_int_t)to_ms));
    }
}

/* Writes the differences to the log. If that fails, the next check finds them again. */
static void record(struct metadata *self, uint64_t now_ms)
{
    json_t *began = json_object(), *ended = json_object(), *o;
    const char *name;

    compare(self, now_ms, ended);
    json_object_foreach(self->outages, name, o)
    {
        if (number_of(o, "partitions") > 0 ||
            now_ms >= (uint64_t)number_of(o, "began_at") + QUIET_MS_MIN) {
            (void)json_object_set(began, name, o);
        }
    }
    note_idle(self, now_ms, began, ended);
    if (json_object_size(began) + json_object_size(ended) == 0) {
        json_decref(began);
        json_decref(ended);
        return;
    }
    metadata_propose_own(
        self, json_pack("{s:s, s:o, s:o}", "op", "outages.note", "began", began, "ended", ended),
        &self->recording);
}

void outages_settle(struct metadata *self, uint64_t now_ms)
{
    if (self->leading && !self->draining && !self->recording) {
        record(self, now_ms);
    }
    json_decref(self->known);
    self->known = self->seen;
    self->seen = json_object();
    (void)json_object_clear(self->outages);
}

void outages_init(struct metadata *self)
{
    self->known = json_object();
    self->seen = json_object();
    self->outages = json_object();
}

void outages_fini(struct metadata *self)
{
    json_decref(self->known);
    json_decref(self->seen);
    json_decref(self->outages);
}

/* ---- GET /v1/outages ------------------------------------------------------------------------- */

/* Leaves only the tables that the caller may see. */
static void tables_limit(json_t *outage, const char *globs)
{
    json_t *tables = json_object_get(outage, "tables");

    for (size_t i = json_array_size(tables); i-- > 0;) {
        const char *name = json_string_value(json_array_get(tables, i));

        if (globs != NULL && (name == NULL || !kvs_table_in(globs, kvs_slice_str(name)))) {
            (void)json_array_remove(tables, i);
        }
    }
}

static void list_on_view(struct metadata *self, struct kvs_request *req)
{
    struct kvs_slice left = kvs_buf_slice(&self->view->state.outages), line;
    json_t *list = json_array();

    while (state_line_next(&left, &line)) {
        json_t *outage = json_loadb(line.ptr, line.len, 0, NULL);

        tables_limit(outage, req->tables);
        (void)json_array_append_new(list, outage);
    }
    metadata_tell_age(self, req);
    metadata_reply(self, req, 200, json_pack("{s:o}", "outages", list));
}

METADATA_HANDLER(outages_list, NEED_VIEW, list_on_view);
