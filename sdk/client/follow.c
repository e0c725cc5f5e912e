/* SPDX-License-Identifier: MIT
 *
 * Fetches the map, which says which server leads each partition, and keeps it up to date; see
 * client_private.h.
 *
 * The first request may go to any server. A storage server does not provide the map, but its
 * response or its settings name the metadata servers. When a call needs a newer map, a long poll
 * waits for it, so that the call continues as soon as a new leader is elected. If no server
 * provides a map, calls continue without one, and storage servers forward the requests.
 *
 * While an attempt is overdue, its server may have vanished, and the source of the map with it. The
 * client then hurries: it sends short polls, and soon gives up on a silent source. A long poll is
 * late by design, and a read that needs no leader may be. These only make the client send one such
 * poll now and then. */
#include <jansson.h>
#include <stdio.h>

#include "client_private.h"

#define WAIT_S            2u    /* how long a server may wait for a newer map that a call needs */
#define WATCH_S           30u   /* with on_map: how long a server may wait for any newer map */
#define ANSWER_MS         3000u /* for the response, unless the timeout of an attempt is shorter */
#define PAUSE_MS          500u  /* pause if no server has responded */
#define CHECK_MS          50u   /* how often overdue attempts are looked at */
#define POLL_CHECK_MS     500u  /* how often long polls are looked at */
#define LISTEN_MS         1000u /* how often a client with long polls asks for a newer map */
#define HURRY_MS          1000u /* how long the client hurries after it has seen one */
#define HURRIED_WAIT_MS   100u
#define HURRIED_ANSWER_MS 500u
#define FAR_ANSWER_MS     1000u /* the same in a zone that may be far */
#define PATH_MAP          "/v1/metadata"
#define PATH_SETTINGS     "/v1/plugins"

static int is_unpromising(const struct follow *f, const struct server *s, uint64_t now)
{
    if (f->is_hurried) {
        return s == f->silent || server_is_avoided(s, now);
    }
    return server_is_unroutable(s, now);
}

/* Chooses the server to ask: the one that sent the last map, otherwise each in turn. Returns NULL
 * if all were asked. */
static struct server *next_source(struct kvs_client *c)
{
    struct follow *f = &c->follow;
    uint64_t now = wire_now_ms();
    uint32_t may = 0;

    if (f->source != NULL && f->failures == 0 && !is_unpromising(f, f->source, now)) {
        return f->source;
    }
    for (uint32_t i = 0; i < c->map.server_count; i++) {
        struct server *s = c->map.servers[i];

        if (!s->no_map && s->kinds != SERVER_STORAGE && may++ == f->failures) {
            if (!is_unpromising(f, s, now)) {
                return s;
            }
            f->failures++;
        }
    }
    return NULL;
}

static void give_up(struct kvs_client *c)
{
    c->follow.failures = 0;
    c->follow.source = NULL;
    c->follow.due_ms = wire_now_ms() + PAUSE_MS;
    calls_mapped(c, 0);
}

/* Sends a request that the client makes for itself. */
static void ask(struct kvs_client *c, struct server *s, const char *path, uint64_t timeout_ms)
{
    int rc;
    struct call *call = call_new_inner(c, timeout_ms, NULL, NULL, &rc);

    if (call == NULL) {
        give_up(c);
        return;
    }
    call->flags = CALL_INTERNAL;
    call->verb = "GET";
    call->path = record_text(call->record, kvs_slice_str(path));
    call->record->r.endpoint = s->url;
    call->asked = s;
    call->overdue_ms = UINT64_MAX;
    if (call->no_memory || wire_send(call, timeout_ms) != 0) {
        call_free(call);
        give_up(c);
        return;
    }
    c->follow.call = call;
    call_move(call, CALL_FLYING);
}

static uint32_t hurried_answer_ms(const struct map *m, const struct server *s)
{
    int is_near = s->zone != NULL && s->zone->is_near;

    return m->has_far_zones && !is_near ? FAR_ANSWER_MS : HURRIED_ANSWER_MS;
}

static void begin(struct kvs_client *c)
{
    uint32_t wait_ms = (c->conf.on_map != NULL ? WATCH_S : WAIT_S) * 1000u;
    uint32_t answer_ms = c->conf.try_timeout_ms < ANSWER_MS ? c->conf.try_timeout_ms : ANSWER_MS;
    char path[128] = PATH_MAP;
    struct server *s;

    c->follow.is_hurried = wire_now_ms() < c->follow.hurry_until_ms;
    s = next_source(c);
    if (s == NULL) {
        give_up(c);
        return;
    }
    if (c->map.version > 0) {
        wait_ms = c->follow.is_hurried ? HURRIED_WAIT_MS : wait_ms;
        answer_ms = wait_ms + (c->follow.is_hurried ? hurried_answer_ms(&c->map, s) : ANSWER_MS);
        (void)snprintf(path, sizeof path, PATH_MAP "?after=%llu&delta=true&wait=%ums",
                       (unsigned long long)c->map.version, wait_ms);
    }
    ask(c, s, path, answer_ms);
}

void follow_want(struct kvs_client *c)
{
    c->follow.is_wanted = 1;
    if (c->follow.call == NULL && !c->closing) {
        begin(c);
    }
}

uint64_t follow_due_ms(const struct kvs_client *c)
{
    const struct follow *f = &c->follow;

    if (f->call == NULL && (c->conf.on_map != NULL || (f->is_wanted && c->resting != NULL))) {
        return f->due_ms;
    }
    return UINT64_MAX;
}

void follow_turn(struct kvs_client *c, uint64_t now)
{
    c->follow.is_wanted &= c->resting != NULL;
    if (now >= follow_due_ms(c)) {
        begin(c);
    }
}

/* ---- overdue attempts ------------------------------------------------------------------------ */

static int is_superseded(const struct call *call)
{
    const struct server *leader = choose_leader(call);

    return call->client->map.version != call->map_version_chosen && leader != NULL &&
           leader != call->leader;
}

/* Whether a late response suggests that the partition will get a new leader. */
static int waits_for_leader(const struct call *call)
{
    if (call->poll != NULL || call->partition_key.ptr == NULL) {
        return 0;
    }
    return (call->flags & CALL_DIRECT) != 0 || (call->flags & CALL_ANY_REPLICA) == 0;
}

/* Whether an attempt waits in vain; see "Failover" in protocol.md. */
static int has_failed(const struct call *call)
{
    const struct server *s = call->asked;
    int may_be_fenced = s->is_fenced || s->id[0] == '\0';

    if (s->failed_ms > call->began_ns / CLIENT_NS_PER_MS && s->bad_until_ms != 0) {
        return 1;
    }
    return may_be_fenced && call->client->map.fencings != call->fencings_chosen;
}

static void hurry(struct kvs_client *c, const struct server *silent, uint64_t until_ms)
{
    struct follow *f = &c->follow;

    f->silent = silent;
    f->hurry_until_ms = until_ms;
    if (f->call != NULL && !f->is_hurried) {
        wire_cancel(f->call);
        call_unlink(f->call);
        call_free(f->call);
        f->call = NULL;
    }
    follow_want(c);
}

void follow_check(struct kvs_client *c, uint64_t now)
{
    const struct server *silent = NULL;
    int is_listening = 0;

    if (now < c->follow.check_ms) {
        return;
    }
    c->follow.check_ms = UINT64_MAX;
    for (struct call *call = c->flying, *next; call != NULL; call = next) {
        uint64_t due_ms = call->overdue_ms;
        int is_patient = due_ms <= now && !waits_for_leader(call);

        next = call->next;
        if ((due_ms <= now && is_superseded(call)) || (is_patient && has_failed(call))) {
            call_choose_again(call);
            next = c->flying; /* start again, because on_try may have changed the list */
            continue;
        }
        if (is_patient) {
            is_listening = 1;
            due_ms = now + POLL_CHECK_MS;
        } else if (due_ms <= now) {
            silent = call->asked;
            due_ms = now + CHECK_MS;
        }
        c->follow.check_ms = due_ms < c->follow.check_ms ? due_ms : c->follow.check_ms;
    }
    if (c->map.version == 0) {
        return;
    }
    if (silent != NULL) {
        hurry(c, silent, now + HURRY_MS);
    } else if (is_listening && now >= c->follow.listen_ms) {
        c->follow.listen_ms = now + LISTEN_MS;
        hurry(c, NULL, now + CHECK_MS); /* for one request */
    }
}

/* ---- answers --------------------------------------------------------------------------------- */

static void take_map(struct kvs_client *c, const struct call *call)
{
    uint64_t before = c->map.version, now_ns = wire_now_ns();
    struct server *s = call->asked;

    if (map_read(&c->map, kvs_buf_slice(&call->record->body), s) != 0) {
        /* map_read sets the version to 0 if this is a delta from another cluster. Then begin()
         * requests the complete map. In all other cases the server has failed to send a map. */
        if (before == 0 || c->map.version > 0) {
            server_failed(s, 0, wire_now_ms());
            c->follow.failures++;
        }
        begin(c);
        return;
    }
    zone_learn(call, now_ns); /* the first map has only just named the zone */
    s->kinds |= (s->kinds & SERVER_STORAGE) == 0 ? SERVER_METADATA : 0u; /* storage servers relay */
    c->follow.source = s;
    c->follow.failures = 0;
    if (c->map.version != before) {
        budget_init(&c->budget, c->budget.per_second, wire_now_ms());
        c->follow.check_ms = 0;
    } else {
        c->follow.due_ms = wire_now_ms() + CHECK_MS;
    }
    calls_mapped(c, c->map.version != before);
    if (c->map.version != before && c->conf.on_map != NULL) {
        c->conf.on_map(c->conf.arg, c->map.version);
    }
}

/* Reads the addresses of the metadata servers from the settings of a storage server, where they are
 * in the option `metadata` of the storage service. */
static void take_settings(struct kvs_client *c, const struct call *call)
{
    struct kvs_slice body = kvs_buf_slice(&call->record->body);
    json_t *root = body.len == 0 ? NULL : json_loadb(body.ptr, body.len, 0, NULL);
    const json_t *plugin, *option, *at;
    size_t i, k, n;
    int rc;

    json_array_foreach(json_object_get(root, "plugins"), i, plugin)
    {
        const char *name = json_string_value(json_object_get(plugin, "name"));

        json_array_foreach(json_object_get(plugin, "options"), k, option)
        {
            const char *which = json_string_value(json_object_get(option, "name"));

            if (name == NULL || strcmp(name, "storage") != 0 || which == NULL ||
                strcmp(which, "metadata") != 0) {
                continue;
            }
            json_array_foreach(json_object_get(option, "value"), n, at)
            {
                const char *address = json_string_value(at);

                /* Anything that is not an address is ignored. */
                (void)map_server(&c->map, kvs_slice_str(address == NULL ? "" : address), &rc);
            }
        }
    }
    json_decref(root);
}

/* Whether a refusal comes from a kvs server, and not from a proxy in front of it. *ret_leader is
 * the address that the refusal names, or "". */
static int is_ours(struct call *call, const char **ret_leader)
{
    answer_problem(call->record, kvs_buf_slice(&call->record->body), &call->facts, ret_leader);
    return !call->facts.foreign;
}

void follow_ended(struct kvs_client *c, struct call *take_call)
{
    struct call *call = take_call;
    int32_t status = call->facts.end == TRY_ANSWERED ? call->facts.status : 0;
    int of_map = strncmp(call->path, PATH_MAP, strlen(PATH_MAP)) == 0, rc;
    const char *leader;

    call_unlink(call);
    c->follow.call = NULL;
    if (!of_map) {
        take_settings(c, call);
        begin(c);
    } else if (status == 200) {
        take_map(c, call);
    } else if (status == 304) {
        c->follow.due_ms = wire_now_ms() + CHECK_MS; /* in case the server does not wait */
        c->follow.source = call->asked;
        c->follow.failures = 0;
    } else if ((status == 404 || status == 421) && is_ours(call, &leader)) {
        call->asked->no_map = 1;
        if (map_server(&c->map, kvs_slice_str(leader), &rc) != NULL) {
            begin(c);
        } else {
            ask(c, call->asked, PATH_SETTINGS, ANSWER_MS);
        }
    } else {
        c->follow.failures++;
        begin(c);
    }
    call_free(call);
}
