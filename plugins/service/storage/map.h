/* SPDX-License-Identifier: MIT
 *
 * The cluster map on a storage server: tables, servers, cluster settings, and which servers have
 * the replicas of each partition. The metadata service publishes a new version after every change;
 * node/ fetches it, and all other folders read it.
 *
 * A published map never changes, except for `parts` of struct table: each element of this array
 * belongs to the loop of its partition. */
#ifndef STORAGE_MAP_H
#define STORAGE_MAP_H

#include "../history.h"
#include "../timing.h"
#include "kvs/plugin.h"
#include "kvs/service.h"
#include "partition.h"
#include "table_names.h"

/* Maximum number of replicas of a partition, including those being added or removed. */
#define STORAGE_FACTOR_MAX  9u /* a partition has more replicas only during a move */
#define STORAGE_REPLICA_MAX 12u
#define SPLIT_FACTOR_MAX    8u /* children of a partition */
#define TABLE_FORMER_MAX    8u
#define NODE_ID_SIZE        64u
#define OTHER_ZONE_MAX      8u /* the round trips to further zones are not measured */

struct storage;
struct part;
struct usage;

struct map_node {
    char id[NODE_ID_SIZE];
    char rest[128];  /* address for clients; "" if it has none */
    char peer[128];  /* address for calls from this server; see node_way */
    char redis[128]; /* address for clients of the Redis protocol; "" if it has none */
    char zone[NODE_ID_SIZE];
    uint32_t other_zone; /* its number from 1 on, if that is not the zone of this server; or 0 */
    uint64_t node_epoch;
    uint32_t active, draining; /* a draining server is also active */
    uint32_t is_left_out;      /* R18: it is sidelined, and writes should not wait for it */
};

/* The replicas of a partition. Servers are given as indexes into the map's nodes. */
struct placement {
    uint32_t leader_epoch, partition_epoch;
    uint32_t probation_epoch; /* R21: since when its leaders are on probation; 0: they are not */
    uint32_t unawaited_epoch; /* R21: the last probation that has left an eligible replica out */
    uint32_t unclean_epoch;   /* R22: no unclean election has begun a later epoch */
    uint32_t left_out_epoch;  /* S5: this server was incomplete at a swap after this epoch; or 0 */
    int16_t leader;           /* -1: the partition has no leader */
    int16_t replicas[STORAGE_REPLICA_MAX], isr[STORAGE_REPLICA_MAX], elr[STORAGE_REPLICA_MAX];
    int16_t last_known[STORAGE_REPLICA_MAX];
    int16_t kept[STORAGE_REPLICA_MAX]; /* R22: those that are late or keeping */
    uint8_t replica_count, isr_count, elr_count, last_known_count, kept_count;
    uint8_t adding;     /* this server is being added as a replica (R12) */
    uint8_t is_keeping; /* R22: the metadata knows that this server keeps records apart */
    uint8_t moving;     /* replicas are being added or removed */
};

/* Cluster settings for storage servers. Changes apply without a restart. */
struct cluster_settings {
    struct timing timing;
    uint64_t lag_ms;  /* replica_lag_time_max (R3) */
    uint64_t late_ms; /* late_replica_wait (R21); 0: without limit */
    /* R14: leases of recent settings may last so long, unless this Unix time has passed. */
    uint64_t former_leases_ms, former_leases_until_ms;
    uint64_t move_bytes_per_second; /* replica_move_bytes_per_second (R12); 0: unlimited */
};

/* A table as described by one version of the map. */
struct table {
    uint32_t id, partition_count, secondary_count, acks, ordered;
    char name[KVS_TABLE_NAME_SIZE_MAX + 1];
    char copy_for[KVS_TABLE_NAME_SIZE_MAX + 1]; /* B2: the name that it will get; or "" */
    uint64_t seed, ttl_ms, created_at_ms;
    struct table_limits limits;
    char compression[16], index[33];
    struct secondary_def *secondaries; /* [secondary_count] */
    uint32_t unchecked_from;           /* J15: the first id of an unchecked index; or 0 */
    char *check, *former_check;        /* these three become a struct table_checks */
    uint32_t check_id;
    /* U18, U19: the scan that the metadata service wants, or 0; and its first index. */
    uint64_t scan_id;
    uint32_t scan_from;
    /* Why this server neither serves the table nor deletes its data; NULL: it serves it. */
    const char *refusal;
    char *definition; /* R25: the JSON from which it was read */
    /* S1: its id and its number of partitions when it was created, and when it was last split. */
    uint32_t first_id, root_count;
    uint64_t split_at_ms;
    uint32_t former_count;
    struct former { /* S3: what it was before each split, the last one first */
        uint32_t id, partition_count;
    } formers[TABLE_FORMER_MAX];
    /* N5: changes whenever it is renamed, and differs from that of all other tables. */
    uint64_t naming;
    uint64_t recounted_ms; /* S9: when its name last got another number of partitions; or 0 */
    uint64_t namesake_ms;  /* N4: when another table last gave up its name; or 0 */
    struct former_name former_names[FORMER_NAME_MAX]; /* an empty name ends the list */
    uint32_t successor_count; /* the partitions that a running split gives it; or 0 */
    uint32_t freeze;          /* S4: the leader epoch with which it was frozen; or 0 */
    uint32_t parent_id;       /* not 0: it is the successor of that table, and has no name yet */
    uint32_t is_filling;      /* B2: a copy that is not verified yet */
    uint32_t is_alone;        /* B3: a copy that need not leave room */
    uint32_t is_guarded;      /* see table_is_guarded */
    uint32_t is_of_redis;     /* see restrictions_cover */
    uint32_t is_closed;       /* T16: it is about to be deleted */
    /* T17: a hash of the source of a restore that has named only some of its tables; or 0. This
     * table is one of those, or a copy of that source waits for its name. */
    uint64_t restored_from, replaced_from;
    uint32_t min_isr;
    struct placement *placements;   /* [partition_count] */
    struct part **parts;            /* [partition_count]; NULL: this server has no replica */
    struct usage *usage;            /* node/usage.h; NULL only in the maps that tests make */
    _Atomic uint64_t *memory_bytes; /* of its replicas on this server; points into `usage` */
};

/* The name by which rights go. */
static inline const char *table_public_name(const struct table *t)
{
    return t->limits.is_copy ? t->copy_for : t->name;
}

static inline struct table_checks table_checks_of(const struct table *t)
{
    return (struct table_checks){t->check, t->former_check, t->check_id};
}

struct map {
    uint64_t version;
    uint32_t table_count, node_count;
    uint32_t left_out_count; /* of the nodes */
    uint32_t feature_level;
    uint32_t has_frozen; /* a table is frozen, for a split or a renaming */
    uint32_t has_barred; /* a table is closed (T16), or a restore is half done (T17) */
    /* All lower ids have been assigned: if one is missing from the map, its table was dropped. */
    uint32_t next_table_id;
    int me;                  /* index of this server in nodes; -1: it is not registered */
    struct table **tables;   /* sorted by name */
    struct table **by_id;    /* the same tables, sorted by id */
    struct table *successor; /* one of them while a table is split; or NULL */
    struct map_node *nodes;
    struct cluster_settings settings;
    struct history history;
    char *head;              /* R25: see map_file_head */
    uint64_t rebuilt;        /* R25: the version with which the metadata was last rebuilt; or 0 */
    uint32_t interim_tables; /* the number of tables that were created under interim_id */
    char interim_id[64];     /* the id that the cluster had between that loss and the rebuild */
    uint32_t is_set_back;    /* R23: the metadata service knows that it lacks changes */
    _Atomic uint32_t refs;   /* number of loops that use this map */
};

/* Whether the cluster is too old for this server; see node/floor.c. */
static inline int map_is_below_floor(const struct map *m)
{
    return m->feature_level < KVS_FEATURE_FLOOR;
}

void map_release(struct storage *s, struct map *m);
struct table *map_table_by_name(const struct map *m, struct kvs_slice name);
struct table *map_table_by_id(const struct map *m, uint32_t id);
/* S6: the table that began with this id, and may have a later one by now; NULL: it was dropped. */
struct table *map_table_of_lineage(const struct map *m, uint32_t first_id);
/* Whether this is its id, or may have been before a split. */
int table_has_had_id(const struct map *m, const struct table *t, uint64_t id);
/* The Unix ms at which it last gave up this name; 0: it has not had it. */
uint64_t table_named_until(const struct table *t, const char *name);
/* The partition of the items with this partition key, or else this key. */
uint32_t table_partition(const struct table *t, struct kvs_slice key);
/* Whether no split of a Redis database can ever part these keys. */
int keys_share_slot(struct kvs_slice a, struct kvs_slice b);

static inline int table_was_renamed(const struct table *t)
{
    return t->former_names[0].name[0] != '\0';
}

/* S1: how many partitions each of its first ones has become. */
static inline uint32_t table_fanout(const struct table *t)
{
    return t->partition_count / t->root_count;
}

/* The stream from which this partition comes in the i-th of its formers. */
static inline uint64_t table_former(const struct table *t, uint32_t i, uint32_t partition)
{
    return kvs_stream(t->formers[i].id,
                      partition / (t->partition_count / t->formers[i].partition_count));
}

/* The one of its first partitions from which this one comes. */
uint32_t table_root(const struct table *t, uint32_t partition);

int map_node_index(const struct map *m, const char *id); /* -1: unknown */
/* A number for the id of a server, to share it between threads; never 0. */
uint64_t node_mark(const char *id);
/* Texts for a map or a table, which frees them. NULL: out of memory. */
char *map_text_copy(struct storage *s, const char *text);
char *map_text_of(struct storage *s, const json_t *value, size_t flags);
void table_free(struct storage *s, struct table *t);
void map_free(struct storage *s, struct map *m);
/* R9: whether the map contains the registration of this server with this node epoch. */
int map_has_session(const struct map *m, uint64_t node_epoch);
int placement_has(const struct placement *p, int node);
int placement_is_in_sync(const struct placement *p, int node);
int placement_is_eligible(const struct placement *p, int node);  /* it is in the ISR or the ELR */
int placement_was_eligible(const struct placement *p, int node); /* or in the last known ELR */
int placement_is_kept(const struct placement *p, int node);
/* The address for the next call to a server, after `tries` failed calls. A server may have two
 * addresses of which only one is reachable, so they alternate. */
const char *node_way(const struct map_node *n, uint32_t tries);

#endif
