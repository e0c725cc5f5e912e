/* SPDX-License-Identifier: MIT
 *
 * The client's copy of the map (GET /v1/metadata): the servers of a cluster, and the leaders of the
 * partitions. This code uses no sockets and no clock. */
#ifndef CLIENT_MAP_H
#define CLIENT_MAP_H

#include "kvs/client.h"
#include "kvs/support.h"

#define MAP_SERVERS_MAX  4096u
#define MAP_URL_SIZE     256u
#define MAP_ID_SIZE      128u
#define MAP_ADDRESS_SIZE 46u
#define MAP_UNREADY_MAX  8u
#define MAP_ZONES_MAX    64u /* servers in further zones count as near */

enum server_kind {
    SERVER_METADATA = 1, /* provides the map and the methods for the cluster */
    SERVER_STORAGE = 2,  /* stores items */
};

/* What the client has learned about a zone; see "Zones" in protocol.md. */
struct zone {
    char name[MAP_ID_SIZE];
    uint32_t is_near;         /* one of its servers has responded faster than a far one can */
    uint32_t slow_count;      /* reads that took longer, up to the number that makes it far */
    uint64_t silent_until_ms; /* an attempt has timed out there, so it comes last until then */
};

/* A server. This structure exists as long as the map, even if the server was removed from the
 * cluster. */
struct server {
    char url[MAP_URL_SIZE]; /* "http://host:port" */
    char id[MAP_ID_SIZE];   /* as in the map, or "" */
    uint32_t kinds;         /* SERVER_*; 0 if unknown */
    struct zone *zone;      /* NULL unless the cluster has several */
    uint32_t no_map;        /* it has responded that it has no map */
    uint64_t bad_until_ms;  /* it has failed to respond recently, so avoid it until then */
    uint32_t is_given;      /* the program has named it as an endpoint */
    uint32_t has_responded;
    uint32_t is_fenced;         /* according to the map, so it leads nothing */
    uint32_t was_fenced;        /* according to the previous map */
    uint64_t failed_ms;         /* when it last failed to respond */
    uint64_t silent_ms;         /* when a request to it last timed out after it was sent */
    uint64_t no_items_until_ms; /* it has responded that it stores no items */
    uint32_t busy_count;        /* attempts that queue.c has admitted */
    struct call *queue_first, *queue_last;
    char grpc_port[8];      /* port for gRPC on the same host, if that is as secure; or "" */
    struct plain *plain;    /* the connections of plain.c to this server */
    struct link *link;      /* shared connection of mux.c, or NULL */
    uint64_t link_after_ms; /* no other shared connection is opened before this time */
    struct lanes *lanes;    /* further shared connections, or NULL; see lanes.c */
    uint32_t shared_count;  /* calls on all of these connections */
    char unready[MAP_UNREADY_MAX][MAP_ADDRESS_SIZE]; /* addresses that addresses.c skips */
    uint32_t unready_count;
};

struct table {
    char name[KVS_TABLE_NAME_SIZE_MAX + 1];
    uint32_t id, partition_count;
    uint32_t root_count; /* of partitions before its first split */
    uint64_t seed;
    uint64_t ttl_ms; /* the default of its items; 0: none */
    uint32_t known;  /* the client supports the hash; otherwise only servers can locate keys */
    uint32_t evicts; /* when it is full */
    struct server *leaders[]; /* [partition_count]; NULL if a partition has none */
};

struct map {
    uint64_t version;  /* 0: there is no map yet */
    uint64_t fencings; /* how often a map has declared another server as failed */
    char cluster_id[64];
    struct server **servers;
    uint32_t server_count, table_count;
    struct table **tables;             /* [table_count], sorted by name */
    struct zone *zones[MAP_ZONES_MAX]; /* like servers, they exist as long as the map */
    uint32_t zone_count;
    int has_far_zones; /* the cluster has found that some zones are far apart */
    int https_only;
};

void map_init(struct map *m);
void map_fini(struct map *m);

/* Returns the server at an endpoint, which is added if it is new. "host" means http://host:9200; a
 * path is refused. Returns NULL with *ret_code: KVS_EINVAL, KVS_EACCES (it uses http, while others
 * use https), KVS_ETOOMANY or KVS_ENOMEM. */
struct server *map_server(struct map *m, struct kvs_slice endpoint, int *ret_code);

/* Finds a server by its id or URL. Returns NULL if there is none. */
struct server *map_find(const struct map *m, const char *name);

/* Reads a response to GET /v1/metadata, which is either a complete map or a delta. `from` is the
 * server that has sent it, or NULL. An older map of the same cluster changes nothing. If the
 * cluster consists of a single process, `from` replaces the address in the map, which might not be
 * reachable from here. Returns 0, or KVS_EPEER (not a map) or KVS_ENOMEM without changing the
 * tables. After a delta that belongs to another cluster, the version is 0, and the complete map
 * must be requested. */
int map_read(struct map *m, struct kvs_slice json, struct server *from);

const struct table *map_table(const struct map *m, const char *name);
/* Returns the partition of a key, or -1 if only servers can determine it. */
int map_partition(const struct table *t, struct kvs_slice partition_key);

#endif
