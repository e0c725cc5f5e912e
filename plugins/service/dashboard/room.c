/* SPDX-License-Identifier: MIT
 *
 * Keeps runs from taking the memory that the writes of other tables need; see runs.h.
 *
 * The figures of the servers travel with heartbeats, and a run can fill a server between two of
 * them. So all runs share an account of what the figures may not contain yet, and it is assumed
 * that all of that goes to the server with the least room. */
#include <stdio.h>

#include "runs.h"

#define FILL_PERCENT 85u /* of memory_limit; caches shrink from 90 on */
#define KEEP_PERCENT 95u
#define ASK_MS       500u
#define STALE_MS     3000u
#define TIMEOUT_MS   3000u
#define LAG_MS       1000u /* until a server counts a write */
#define SLOT_MS      250u

static uint64_t mono_ms(const struct dashboard *d)
{
    return kvs_mono_ns(d->host) / 1000000u;
}

static uint64_t lesser(uint64_t a, uint64_t b)
{
    return a < b ? a : b;
}

static uint64_t number_of(const json_t *o, const char *name)
{
    return (uint64_t)json_integer_value(json_object_get(o, name));
}

/* Returns 0 if the server is up, but has not been heard yet. */
static int server_count(struct room_figures *f, const json_t *o)
{
    const char *state = json_string_value(json_object_get(o, "state"));
    const char *id = json_string_value(json_object_get(o, "id"));
    uint64_t limit = number_of(o, "memory_limit_bytes"), age_ms = number_of(o, "heard_ms_ago");
    uint64_t used = number_of(o, "memory_bytes"), most = limit / 100 * FILL_PERCENT;

    if (id == NULL || state == NULL || strcmp(state, "fenced") == 0 ||
        strcmp(state, "removed") == 0) {
        return 1;
    }
    if (limit == 0) {
        f->total_bytes = ROOM_UNLIMITED;
        return json_object_get(o, "memory_bytes") != NULL;
    }
    used -= lesser(used, number_of(o, "evictable_bytes"));
    f->total_bytes = lesser(f->total_bytes + most, ROOM_UNLIMITED);
    f->age_ms = age_ms > f->age_ms ? age_ms : f->age_ms;
    f->limit_bytes = lesser(f->limit_bytes, limit);
    if (!f->is_scarce && most - lesser(most, used) <= f->free_bytes) {
        f->free_bytes = most - lesser(most, used);
        f->is_scarce = used > limit / 100 * KEEP_PERCENT;
        (void)snprintf(f->fullest, sizeof f->fullest, "%s", id);
    }
    return 1;
}

static void on_nodes(struct ask *a, int rc)
{
    struct room *r = (struct room *)a;
    json_t *reply = rc != 0 || a->call.status != 200
                        ? NULL
                        : json_loadb(a->call.reply.ptr, a->call.reply.len, 0, NULL);
    const json_t *list = json_object_get(reply, "nodes");
    struct room_figures f = {
        .asked_ms = r->asked_ms, .free_bytes = ROOM_UNLIMITED, .limit_bytes = ROOM_UNLIMITED};
    int is_complete = list != NULL;

    for (size_t i = 0; i < json_array_size(list); i++) {
        is_complete &= server_count(&f, json_array_get(list, i));
    }
    if (is_complete) {
        r->figures = f;
    }
    r->is_asking = 0;
    json_decref(reply);
}

const struct room_figures *room_figures(struct dashboard *d)
{
    struct room *r = runs_room(d);
    uint64_t now = mono_ms(d);

    if (!r->is_asking && now - r->asked_ms >= ASK_MS) {
        ask_init(&r->ask, d, NULL);
        r->ask.call.method = "GET /v1/nodes";
        r->ask.call.timeout_ms = TIMEOUT_MS;
        r->ask.reads = 1;
        r->ask.done = on_nodes;
        r->asked_ms = now;
        r->is_asking = ask_send(&r->ask, NULL) == 0;
    }
    return r->figures.asked_ms != 0 && now - r->figures.asked_ms <= STALE_MS ? &r->figures : NULL;
}

int room_take(struct dashboard *d, uint64_t bytes)
{
    struct room *r = runs_room(d);
    uint64_t unseen = r->taken_bytes;

    for (const struct room_slot *s = r->slots; s < r->slots + ROOM_SLOTS; s++) {
        unseen += s->last_ms + LAG_MS + r->figures.age_ms >= r->figures.asked_ms ? s->bytes : 0;
    }
    if (unseen + bytes > r->figures.free_bytes) {
        return 0;
    }
    r->taken_bytes += bytes;
    return 1;
}

void room_settle(struct dashboard *d, uint64_t bytes)
{
    struct room *r = runs_room(d);
    uint64_t now = mono_ms(d);
    struct room_slot *s = &r->slots[now / SLOT_MS % ROOM_SLOTS];

    r->taken_bytes -= bytes;
    s->bytes = bytes + (now - s->last_ms < SLOT_MS ? s->bytes : 0);
    s->last_ms = now;
}

void room_refusal(const struct room_figures *f, char text[RUN_TEXT_SIZE])
{
    (void)snprintf(text, RUN_TEXT_SIZE,
                   "stopped to leave room for other tables: %s would use more than %u %% of its "
                   "memory_limit. Choose less data, or free some memory",
                   f->fullest, FILL_PERCENT);
}
