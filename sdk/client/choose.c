/* SPDX-License-Identifier: MIT
 *
 * Chooses the server for an attempt; protocol.md has the rules. This code uses no sockets and no
 * clock.
 *
 * A request for items goes to the server that a response with status 421 has named, otherwise to
 * the leader according to the map, with the header `KVS-Route: direct`. If that server is unknown
 * or has failed recently, the request goes to another storage server, which forwards it. Everything
 * else goes to a metadata server, always to the same one as long as it responds.
 *
 * Among servers that are equally good, the nearest is chosen. If zones are far apart, a get that
 * any replica may answer goes to its leader only if that is near. */
#include "client_private.h"

/* For what is unlikely to change: an advertised address that cannot be reached from here, or an
 * endpoint that stores no items. */
#define AVOID_LONG_MS 60000u

#define NEAR_MS        30u    /* only a zone that is near can respond this fast */
#define SLOW_READS_MAX 3u     /* after so many reads without such a response, a zone is far */
#define SILENT_MS      10000u /* how long a zone comes last after an attempt has timed out there */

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

/* Only a read can show that a zone is far, because writes and long polls also wait for other
 * things. A request for the map can time out merely because the program has not called the client
 * for a while, so it does not show that a zone is silent. */
void zone_learn(const struct call *call, uint64_t now_ns)
{
    struct zone *z = call->asked->zone;
    int is_for_map = (call->flags & CALL_INTERNAL) != 0;
    int is_read = !call->retry.write && call->poll == NULL && !is_for_map;

    if (z == NULL) {
        return;
    }
    if (call->facts.end == TRY_ANSWERED) {
        z->silent_until_ms = 0;
        z->is_near |= now_ns - call->began_ns < NEAR_MS * CLIENT_NS_PER_MS;
        z->slow_count += is_read && z->slow_count < SLOW_READS_MAX;
    } else if (call->timed_out && !is_for_map) {
        z->silent_until_ms = now_ns / CLIENT_NS_PER_MS + SILENT_MS;
    }
}

/* ---- choosing -------------------------------------------------------------------------------- */

/* The servers with the least distance are chosen. */
enum distance { DISTANCE_NEAR, DISTANCE_UNKNOWN, DISTANCE_FAR, DISTANCE_SILENT };

/* The zone that has returned the map counts as near until it proves far. */
static enum distance distance_of(const struct kvs_client *c, const struct server *s,
                                 uint64_t now_ms)
{
    const struct zone *z = s->zone;
    const struct server *source = c->follow.source;

    if (z != NULL && (s->is_fenced || z->silent_until_ms > now_ms)) {
        return DISTANCE_SILENT;
    }
    if (z == NULL || !c->map.has_far_zones) {
        return DISTANCE_UNKNOWN;
    }
    if (z->is_near) {
        return DISTANCE_NEAR;
    }
    if (z->slow_count == SLOW_READS_MAX) {
        return DISTANCE_FAR;
    }
    return source != NULL && source->zone == z ? DISTANCE_NEAR : DISTANCE_UNKNOWN;
}

/* How good a choice a server is; the greatest rank wins. */
enum rank {
    RANK_UNFIT,   /* of another kind */
    RANK_AVOIDED, /* has failed recently */
    RANK_FENCED,  /* a storage server that has stopped sending heartbeats, and may be frozen */
    RANK_LAST,    /* was asked in the previous attempt */
    RANK_SILENT,  /* an attempt has timed out in its zone */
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

static enum rank rank_of(const struct server *s, enum distance distance, const struct choice *ch)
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
    if (distance == DISTANCE_SILENT) {
        return RANK_SILENT;
    }
    if (!is_of_kind) {
        return RANK_SPARE;
    }
    return ch->has_failure && !s->has_responded ? RANK_UNTRIED : RANK_GOOD;
}

/* The best servers so far. */
struct best {
    enum rank rank;
    enum distance distance;
    uint32_t count;
    struct server *server; /* each of them is equally likely to be this one */
};

static void consider(struct kvs_client *c, struct best *best, struct server *s, enum rank rank,
                     enum distance distance)
{
    int is_same_rank = best->server != NULL && rank == best->rank;
    int is_nearer = is_same_rank && rank > RANK_AVOIDED && distance < best->distance;

    if (best->server == NULL || rank > best->rank || is_nearer) {
        *best = (struct best){rank, distance, 1, s};
    } else if (is_same_rank && rank <= RANK_AVOIDED) {
        best->server = s->failed_ms < best->server->failed_ms ? s : best->server;
    } else if (is_same_rank && distance == best->distance && c->map.has_far_zones) {
        best->server = client_dice(c) % ++best->count == 0 ? s : best->server;
    }
}

/* Takes turns among servers of the same rank. With far zones it draws lots instead, because turns
 * would favour the server that follows those of a far zone. If all have failed, returns the one
 * whose last failure was the longest ago. */
static struct server *any_server(struct kvs_client *c, uint32_t kind, const struct server *last,
                                 uint64_t now_ms)
{
    struct choice ch = {.kind = kind, .last = last, .now_ms = now_ms};
    struct best best = {0};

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
        enum distance distance = distance_of(c, s, now_ms);

        consider(c, &best, s, rank_of(s, distance, &ch), distance);
    }
    return best.server;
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
    if ((call->flags & CALL_ANY_REPLICA) != 0 && c->map.has_far_zones && s != NULL) {
        s = distance_of(c, s, now_ms) == DISTANCE_NEAR ? s : NULL;
    }
    if (s != NULL && !server_is_avoided(s, now_ms)) {
        return s;
    }
    *ret_direct = 0;
    return any_server(c, SERVER_STORAGE, call->asked, now_ms);
}
