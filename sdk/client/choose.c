/* SPDX-License-Identifier: MIT
 *
 * Chooses the server for an attempt; protocol.md has the rules. This code uses no sockets and no
 * clock.
 *
 * A request for items goes to the server that a response with status 421 has named, otherwise to
 * the leader according to the map, with the header `KVS-Route: direct`. If that server is unknown
 * or has failed recently, the request goes to another storage server, which forwards it. Everything
 * else goes to a metadata server, always to the same one as long as it responds. */
#include "client_private.h"

/* For what is unlikely to change: an advertised address that cannot be reached from here, or an
 * endpoint that stores no items. */
#define AVOID_LONG_MS 60000u

/* ---- what attempts reveal -------------------------------------------------------------------- */

int server_is_avoided(const struct server *s, uint64_t now_ms)
{
    return s->bad_until_ms > now_ms;
}

int server_is_unroutable(const struct server *s, uint64_t now_ms)
{
    return s->bad_until_ms > now_ms + CLIENT_BAD_MS;
}

void server_responded(struct server *s)
{
    s->has_responded = 1;
    s->bad_until_ms = 0;
}

void server_failed(struct server *s, int connect_timed_out, uint64_t now_ms)
{
    int is_unroutable = connect_timed_out && !s->is_given && !s->has_responded;

    s->failed_ms = now_ms;
    s->bad_until_ms = now_ms + (is_unroutable ? AVOID_LONG_MS : CLIENT_BAD_MS);
}

void server_has_no_items(struct server *s, uint64_t now_ms)
{
    server_failed(s, 0, now_ms);
    s->kinds &= ~(uint32_t)SERVER_STORAGE;
    s->no_items_until_ms = now_ms + AVOID_LONG_MS;
}

/* ---- choosing -------------------------------------------------------------------------------- */

/* How good a choice a server is; the greatest rank wins. */
enum rank {
    RANK_UNFIT,   /* of another kind */
    RANK_AVOIDED, /* has failed recently */
    RANK_FENCED,  /* a storage server that has stopped sending heartbeats, and may be frozen */
    RANK_LAST,    /* was asked in the previous attempt */
    RANK_UNTRIED, /* has never responded, while another one has failed */
    RANK_SPARE,
    RANK_GOOD,
};

/* Whether this is an endpoint that the program has given and the map does not have. It is needed if
 * the advertised addresses cannot be reached from here, as with mapped ports. */
static int is_spare(const struct server *s, uint32_t kind, uint64_t now_ms)
{
    return s->is_given && s->id[0] == '\0' &&
           (kind == SERVER_STORAGE ? s->no_items_until_ms <= now_ms : !s->no_map);
}

struct choice {
    uint32_t kind;
    const struct server *last;
    uint64_t now_ms;
    int has_kind, has_failure; /* some server is of this kind; one of them is avoided */
};

static enum rank rank_of(const struct server *s, const struct choice *ch)
{
    int is_of_kind = (s->kinds & ch->kind) != 0;

    if (!is_of_kind && !is_spare(s, ch->kind, ch->now_ms)) {
        return RANK_UNFIT;
    }
    if (!is_of_kind && ch->has_kind && !ch->has_failure) {
        return RANK_UNFIT;
    }
    if (server_is_avoided(s, ch->now_ms)) {
        return RANK_AVOIDED;
    }
    if (s->is_fenced && ch->kind == SERVER_STORAGE) {
        return RANK_FENCED;
    }
    if (s == ch->last) {
        return RANK_LAST;
    }
    if (!is_of_kind) {
        return RANK_SPARE;
    }
    return ch->has_failure && !s->has_responded ? RANK_UNTRIED : RANK_GOOD;
}

/* Takes turns among servers of the same rank. If all have failed, returns the one whose last
 * failure was the longest ago. */
static struct server *any_server(struct kvs_client *c, uint32_t kind, const struct server *last,
                                 uint64_t now_ms)
{
    struct choice ch = {.kind = kind, .last = last, .now_ms = now_ms};
    struct server *best = NULL;
    enum rank best_rank = RANK_UNFIT;

    for (uint32_t i = 0; i < c->map.server_count; i++) {
        const struct server *s = c->map.servers[i];

        if ((s->kinds & kind) != 0) {
            ch.has_kind = 1;
            ch.has_failure |= server_is_avoided(s, now_ms);
        }
    }
    c->turn++;
    for (uint32_t i = 0; i < c->map.server_count; i++) {
        struct server *s = c->map.servers[(c->turn + i) % c->map.server_count];
        enum rank rank = rank_of(s, &ch);

        if (best == NULL || rank > best_rank ||
            (rank == best_rank && rank <= RANK_AVOIDED && s->failed_ms < best->failed_ms)) {
            best = s;
            best_rank = rank;
        }
    }
    return best;
}

struct server *choose_leader(const struct call *call)
{
    const struct table *t = map_table(&call->client->map, call->table);
    int partition = call->partition_key.ptr == NULL ? -1 : map_partition(t, call->partition_key);

    return partition < 0 ? NULL : t->leaders[partition];
}

struct server *choose_server(struct call *call, uint64_t now_ms, int *ret_direct)
{
    struct kvs_client *c = call->client;
    struct server *s = call->redirect;

    *ret_direct = 0;
    if (call->server != NULL) {
        return map_find(&c->map, call->server);
    }
    if ((call->flags & CALL_ITEMS) == 0) {
        s = c->follow.source;
        return s != NULL && !server_is_avoided(s, now_ms) && s != call->asked
                   ? s
                   : any_server(c, SERVER_METADATA, call->asked, now_ms);
    }
    *ret_direct = 1;
    call->redirect = NULL;
    if (s != NULL) {
        return s;
    }
    s = choose_leader(call);
    if (s != NULL && !server_is_avoided(s, now_ms)) {
        return s;
    }
    *ret_direct = 0;
    return any_server(c, SERVER_STORAGE, call->asked, now_ms);
}
