/* SPDX-License-Identifier: MIT
 *
 * The settings of the cluster, which are part of its state; see state.h. */
#ifndef KVS_METADATA_SETTINGS_H
#define KVS_METADATA_SETTINGS_H

#include <jansson.h>

#include "kvs/error.h"

#define META_SETTING_MAX 16u
/* The only setting that is a text. It has no row in SETTINGS. */
#define LEADER_ZONE "leader_zone"

struct meta_state;

enum meta_setting {
    SETTING_SESSION_TIMEOUT = 0,
    SETTING_HEARTBEAT_INTERVAL,
    SETTING_LEASE,
    SETTING_REPLICA_LAG_TIME_MAX,
    SETTING_DEFAULT_PARTITIONS,
    SETTING_TABLE_COUNT_MAX,
    SETTING_LEADER_REBALANCE_INTERVAL,
    SETTING_LEADER_IMBALANCE_MAX,
    SETTING_LEADER_MOVES_PER_SECOND,
    SETTING_REPLICA_MOVES_MAX,
    SETTING_REPLICA_MOVE_BYTES_PER_SECOND,
    SETTING_SEPARATE_DATABASES,
    SETTING_REMOVED_SERVERS_REJOIN,
    SETTING_REPAIR_AFTER,
    SETTING_AUTO_BALANCE,
    SETTING_LATE_REPLICA_WAIT,
    SETTING_COUNT,
};

struct setting_def {
    const char *name;
    const char *unit; /* "ms" (written as a duration) or "" (a number) */
    uint64_t fallback, min, max;
    uint32_t needs_restart;
    const char *help;
};

extern const struct setting_def SETTINGS[SETTING_COUNT];

/* R14: how long a lease may last after the settings that have allowed it were last confirmed. */
uint64_t settings_horizon_ms(const struct meta_state *s);
/* Reads a value of LEADER_ZONE into `ret_zone`, which has META_NODE_ID_SIZE bytes. NULL and null
 * mean none. */
int leader_zone_read(const json_t *value, char *ret_zone, struct kvs_error *err);
/* Adds LEADER_ZONE to an object of settings, if it is set. */
void leader_zone_save(const struct meta_state *s, json_t *settings);
/* Replaces all settings of SETTINGS. `now_ms` is 0 by the rules of former releases. */
void settings_replace(struct meta_state *s, const uint64_t wanted[META_SETTING_MAX],
                      uint64_t now_ms);
/* The value of a setting that is not set. With s->short_leases, heartbeats are frequent, and a
 * lease lasts for a few of them. Some follow the origin of the cluster. */
uint64_t setting_default(const struct meta_state *s, enum meta_setting which);
/* A stored value of separate_databases does not count. */
int setting_is_set(const struct meta_state *s, enum meta_setting which);
uint64_t setting_get(const struct meta_state *s, enum meta_setting which);
/* The index of the setting, or -1. */
int setting_find(const char *name);
/* Reads a JSON value: a number or a duration as text. */
int setting_read(const struct setting_def *def, const json_t *value, uint64_t *ret_v,
                 struct kvs_error *err);
/* Like setting_read, for a request: the value must be within the allowed range. */
int setting_parse(const struct setting_def *def, const json_t *value, uint64_t *ret_v,
                  struct kvs_error *err);

#endif
