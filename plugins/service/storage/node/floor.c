/* SPDX-License-Identifier: MIT
 *
 * What a server does while its cluster is below KVS_FEATURE_FLOOR; see node.h. It takes no role and
 * serves no request, because other servers might misread what it sends.
 *
 * A leader of the floor's release raises the level only when every storage server has registered
 * with it. So if such a leader waits for this server, the server recovers its data and registers.
 * It then drops the session, as if the response had been lost, and registers again at the floor. */
#define _GNU_SOURCE /* strverscmp */
#include <stdio.h>

#include "node/session.h"

#define ASK_PERIOD_NS UINT64_C(1000000000)
#define LOG_PERIOD_NS UINT64_C(60000000000)

static int is_held_by_this_server(const struct storage *s, const json_t *cluster)
{
    const json_t *ids = json_object_get(cluster, "feature_level_held_by");

    for (size_t i = 0; i < json_array_size(ids); i++) {
        const char *id = json_string_value(json_array_get(ids, i));

        if (id != NULL && strcmp(id, s->host->node_id) == 0) {
            return 1;
        }
    }
    return 0;
}

static void report(struct storage *s, const char *version)
{
    uint64_t now_ns = kvs_mono_ns(s->host);
    char why[256];

    if (strverscmp(version, KVS_FLOOR_RELEASE) < 0) {
        (void)snprintf(why, sizeof why,
                       "the cluster runs kvs %.20s, which is too old for this server. Stop all "
                       "servers for the upgrade, or upgrade the others to " KVS_FLOOR_RELEASE
                       " first; this server then joins by itself",
                       version);
    } else {
        (void)snprintf(why, sizeof why,
                       "the cluster has not finished its upgrade to kvs " KVS_FLOOR_RELEASE
                       ". Upgrade and start the servers that GET /v1/cluster names in "
                       "feature_level_held_by, or remove them; this server then joins by itself");
    }
    s->host->ready_set(s->host->ctx, "data", 0, why);
    if (now_ns >= s->session->floor.log_ns) {
        s->session->floor.log_ns = now_ns + LOG_PERIOD_NS;
        KVS_LOG(s->host, KVS_LOG_ERROR, "cluster_too_old", "why='%s' retrying=true", why);
    }
}

static void on_cluster(struct storage *s, struct ask *a, int rc)
{
    json_t *cluster = rc == 0 ? json_loadb(a->call.reply.ptr, a->call.reply.len, 0, NULL) : NULL;
    const char *version = json_string_value(json_object_get(cluster, "version"));
    json_int_t level = json_integer_value(json_object_get(cluster, "feature_level"));

    /* A leader of this release lifts the level by itself, in a moment. */
    if (!s->stopped && version != NULL && strcmp(version, s->host->version) != 0 &&
        level < KVS_FEATURE_FLOOR) {
        s->session->floor.is_awaited =
            strverscmp(version, KVS_FLOOR_RELEASE) >= 0 && is_held_by_this_server(s, cluster);
        if (!s->session->floor.is_awaited) {
            report(s, version);
        }
    }
    json_decref(cluster);
}

int floor_holds_back(struct storage *s, const struct map *m)
{
    uint64_t now_ns = kvs_mono_ns(s->host);

    if (!map_is_below_floor(m) || s->session->floor.is_awaited) {
        return 0;
    }
    if (now_ns >= s->session->floor.ask_ns) {
        s->session->floor.ask_ns = now_ns + ASK_PERIOD_NS;
        (void)session_ask(s, "cluster.get", NULL,
                          on_cluster); /* if it fails, the next one follows */
    }
    return 1;
}
