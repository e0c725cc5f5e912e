/* SPDX-License-Identifier: MIT
 *
 * Cluster settings, changed at run time by PATCH /v1/configuration; see state.h. */
#include <inttypes.h>

#include "kvs/support.h"
#include "machine.h"

#define SHORT_HEARTBEAT_MS   100u
#define HEARTBEATS_PER_LEASE 4u
/* A heartbeat that is forwarded takes two round trips, and a lease has to outlast two of them. */
#define FAR_LEASE_MS    1000u
#define CLOCKS_APART_MS 60000u /* how much the clocks of servers may differ */

const struct setting_def SETTINGS[SETTING_COUNT] = {
    [SETTING_SESSION_TIMEOUT] =
        {"session_timeout", "ms", 3000, 500, 600000, 0,
         "a storage server that sends no heartbeat for this long is fenced"},
    [SETTING_HEARTBEAT_INTERVAL] =
        {"heartbeat_interval", "ms", 500, 50, 60000, 0,
         "how often a storage server sends heartbeats; must be below session_timeout"},
    [SETTING_LEASE] = {"lease", "ms", 2000, 200, 600000, 0,
                       "how long a leader may serve strong reads after an acknowledged heartbeat; "
                       "must be below session_timeout"},
    [SETTING_REPLICA_LAG_TIME_MAX] =
        {"replica_lag_time_max", "ms", 10000, 1000, 600000, 0,
         "a follower that has not caught up for this long is out of sync"},
    [SETTING_DEFAULT_PARTITIONS] = {"default_partitions", "", 8, 1, KVS_PARTITION_COUNT_MAX, 0,
                                    "partitions of a new table by default"},
    [SETTING_TABLE_COUNT_MAX] = {"table_count_max", "", 1000, 1, META_TABLE_MAX, 0,
                                 "maximum number of tables in the cluster"},
    [SETTING_LEADER_REBALANCE_INTERVAL] = {"leader_rebalance_interval", "ms", 300000, 1000,
                                           86400000, 0,
                                           "how often leaders are compared with the preferred "
                                           "replicas"},
    [SETTING_LEADER_IMBALANCE_MAX] =
        {"leader_imbalance_max", "", 10, 0, 100, 0,
         "move leadership back to a server when others lead more than this percentage of the "
         "partitions that it should lead; 100: never"},
    [SETTING_LEADER_MOVES_PER_SECOND] =
        {"leader_moves_per_second", "", 50, 1, 10000, 0,
         "how many partitions per second may move back to their preferred leader"},
    [SETTING_REPLICA_MOVES_MAX] = {"replica_moves_max", "", 8, 1, 1000, 0,
                                   "partitions moved between servers at the same time"},
    [SETTING_REPLICA_MOVE_BYTES_PER_SECOND] =
        {"replica_move_bytes_per_second", "", 64u << 20, 0, INT64_MAX, 0,
         "bytes per second that a storage server reads to fill new replicas; 0: no limit"},
    [SETTING_SEPARATE_DATABASES] =
        {"separate_databases", "", 1, 1, 1, 0,
         "always 1: a token that is limited to some Redis databases can neither change the "
         "functions of others nor get their notifications"},
    [SETTING_REMOVED_SERVERS_REJOIN] =
        {"removed_servers_rejoin", "", 0, 0, 1, 0,
         "1: a storage server that was removed joins as a new one when it is restarted"},
    [SETTING_REPAIR_AFTER] = {"repair_after", "ms", 900000, 0, 30 * UINT64_C(86400000), 0,
                              "a server that is down for this long has its replicas built on "
                              "others, and its vote given to a standby; 0s: never"},
    [SETTING_AUTO_BALANCE] = {"auto_balance", "", 0, 0, 1, 0,
                              "1: the servers are balanced when a new one has joined"},
    [SETTING_LATE_REPLICA_WAIT] =
        {"late_replica_wait", "ms", 30000, 0, 86400000, 0,
         "after an outage, how long a partition waits for a replica that may have later writes; "
         "0s: without limit"},
};

static uint64_t longer(uint64_t a_ms, uint64_t b_ms)
{
    return a_ms > b_ms ? a_ms : b_ms;
}

/* R14: it stays well below the times after which another server may take over. */
static uint64_t far_lease_ms(const struct meta_state *s)
{
    uint64_t session_ms = s->settings[SETTING_SESSION_TIMEOUT]; /* UINT64_MAX if it is not set */
    uint64_t lag_ms = s->settings[SETTING_REPLICA_LAG_TIME_MAX];
    uint64_t most_ms = (session_ms < lag_ms ? session_ms : lag_ms) / 2;

    return most_ms < FAR_LEASE_MS ? most_ms : FAR_LEASE_MS;
}

uint64_t setting_default(const struct meta_state *s, enum meta_setting which)
{
    uint64_t beat_ms = s->settings[SETTING_HEARTBEAT_INTERVAL], fallback = SETTINGS[which].fallback;

    beat_ms = beat_ms == UINT64_MAX ? SHORT_HEARTBEAT_MS : beat_ms;
    if (s->short_leases && which == SETTING_HEARTBEAT_INTERVAL) {
        return SHORT_HEARTBEAT_MS;
    }
    if (s->short_leases && which == SETTING_LEASE && beat_ms < fallback / HEARTBEATS_PER_LEASE) {
        return longer(beat_ms * HEARTBEATS_PER_LEASE, s->is_far ? far_lease_ms(s) : 0);
    }
    return s->level < KVS_LEVEL_SAME_DEFAULTS ? origin_default(s, which) : fallback;
}

int setting_is_set(const struct meta_state *s, enum meta_setting which)
{
    return s->settings[which] != UINT64_MAX && which != SETTING_SEPARATE_DATABASES;
}

uint64_t setting_get(const struct meta_state *s, enum meta_setting which)
{
    return setting_is_set(s, which) ? s->settings[which] : setting_default(s, which);
}

uint64_t settings_horizon_ms(const struct meta_state *s)
{
    return setting_get(s, SETTING_LEASE) + 2 * setting_get(s, SETTING_HEARTBEAT_INTERVAL);
}

/* The new horizon counts, too, because leases.shorten may lower it next. */
static void former_leases_note(struct meta_state *s, uint64_t before_ms, uint64_t now_ms)
{
    uint64_t ms = longer(longer(before_ms, settings_horizon_ms(s)),
                         now_ms < s->former_leases_until_ms ? s->former_leases_ms : 0);

    s->former_leases_ms = ms < UINT32_MAX ? ms : UINT32_MAX;
    ms = longer(now_ms + s->former_leases_ms + CLOCKS_APART_MS, s->former_leases_until_ms + 1);
    s->former_leases_until_ms = ms < INT64_MAX ? ms : INT64_MAX;
}

void settings_replace(struct meta_state *s, const uint64_t wanted[META_SETTING_MAX],
                      uint64_t now_ms)
{
    uint64_t before_ms = settings_horizon_ms(s), session_ms = s->settings[SETTING_SESSION_TIMEOUT];

    memcpy(s->settings, wanted, sizeof s->settings);
    if (now_ms != 0 && (settings_horizon_ms(s) != before_ms ||
                        s->settings[SETTING_SESSION_TIMEOUT] != session_ms)) {
        former_leases_note(s, before_ms, now_ms);
    }
}

int leader_zone_read(const json_t *value, char *ret_zone, struct kvs_error *err)
{
    const char *text = value == NULL || json_is_null(value) ? "" : json_string_value(value);

    if (text == NULL || strlen(text) >= META_NODE_ID_SIZE) {
        return kvs_err(err, KVS_EINVAL,
                       "'" LEADER_ZONE
                       "' must be the name of a zone, as a text of at most %u bytes",
                       META_NODE_ID_SIZE - 1);
    }
    memcpy(ret_zone, text, strlen(text) + 1);
    return 0;
}

void leader_zone_save(const struct meta_state *s, json_t *settings)
{
    if (s->leader_zone[0] != '\0') {
        (void)json_object_set_new(settings, LEADER_ZONE, json_string(s->leader_zone));
    }
}

int setting_find(const char *name)
{
    for (int i = 0; i < SETTING_COUNT; i++) {
        if (strcmp(SETTINGS[i].name, name) == 0) {
            return i;
        }
    }
    return -1;
}

int setting_read(const struct setting_def *def, const json_t *value, uint64_t *ret_v,
                 struct kvs_error *err)
{
    int is_duration = strcmp(def->unit, "ms") == 0;
    uint64_t v = 0;

    if (json_is_integer(value) && json_integer_value(value) >= 0) {
        v = (uint64_t)json_integer_value(value);
    } else if (!is_duration || !json_is_string(value) ||
               kvs_duration_parse(kvs_slice(json_string_value(value), json_string_length(value)),
                                  &v) != 0) {
        return kvs_err(err, KVS_EINVAL, "'%s' must be %s", def->name,
                       is_duration ? "a duration such as '3s', or milliseconds" : "a whole number");
    }
    *ret_v = v;
    return 0;
}

int setting_parse(const struct setting_def *def, const json_t *value, uint64_t *ret_v,
                  struct kvs_error *err)
{
    char low[32], high[32];
    uint64_t v;
    int rc = setting_read(def, value, &v, err);

    if (rc != 0) {
        return rc;
    }
    if (v != def->min && def->min == def->max) {
        return kvs_err(err, KVS_EINVAL, "'%s' is always %" PRIu64 ": leave it out", def->name,
                       def->min);
    }
    if (v < def->min || v > def->max) {
        if (strcmp(def->unit, "ms") == 0) {
            return kvs_err(err, KVS_EINVAL, "'%s' must be %s to %s", def->name,
                           kvs_duration_text(def->min, low), kvs_duration_text(def->max, high));
        }
        return kvs_err(err, KVS_EINVAL, "'%s' must be %" PRIu64 " to %" PRIu64, def->name, def->min,
                       def->max);
    }
    *ret_v = v;
    return 0;
}

/* ---- commands -------------------------------------------------------------------------------- */

int settings_set(struct meta_work *w, const json_t *cmd)
{
    struct meta_state *s = w->s;
    const json_t *values = json_object_get(cmd, "values");
    const json_t *zone = json_object_get(values, LEADER_ZONE);
    uint64_t wanted[META_SETTING_MAX];
    void *it;

    if (!json_is_object(values)) {
        return KVS_EINVAL;
    }
    memcpy(wanted, s->settings, sizeof wanted);
    for (it = json_object_iter((json_t *)(uintptr_t)values); it != NULL;
         it = json_object_iter_next((json_t *)(uintptr_t)values, it)) {
        int i = setting_find(json_object_iter_key(it));
        const json_t *v = json_object_iter_value(it);

        if (strcmp(json_object_iter_key(it), LEADER_ZONE) == 0) {
            continue;
        }
        if (i < 0) {
            return KVS_EINVAL;
        }
        if (json_is_null(v)) {
            wanted[i] = UINT64_MAX;
        } else if (setting_read(&SETTINGS[i], v, &wanted[i], NULL) != 0) {
            return KVS_EINVAL;
        }
    }
    if (zone != NULL && leader_zone_read(zone, s->leader_zone, NULL) != 0) {
        return KVS_EINVAL;
    }
    if (json_is_true(json_object_get(cmd, "from_option"))) {
        memcpy(s->leader_zone_option, s->leader_zone, sizeof s->leader_zone);
    }
    settings_replace(s, wanted, w->level >= KVS_LEVEL_CARRIED ? w->now : 0);
    return 0;
}

int leases_shorten(struct meta_work *w, const json_t *cmd)
{
    (void)cmd;
    if (w->s->short_leases) {
        return COMMAND_NO_EFFECT;
    }
    w->s->short_leases = 1;
    return 0;
}

/* R14: {"op":"zones.distance","far":true|false} */
int zones_distance(struct meta_work *w, const json_t *cmd)
{
    uint64_t before_ms = settings_horizon_ms(w->s);
    uint32_t is_far = json_is_true(json_object_get(cmd, "far"));

    if (w->s->is_far == is_far) {
        return COMMAND_NO_EFFECT;
    }
    w->s->is_far = is_far;
    former_leases_note(w->s, before_ms, w->now);
    return 0;
}
