/* SPDX-License-Identifier: MIT
 *
 * Reads the map, and finds servers and tables in it; see map.h. The tables of a response are
 * created separately, and replace the old ones only if the whole response is valid. */
#include <jansson.h>
#include <stdio.h>
#include <stdlib.h>

#include "kvs/hashing.h"
#include "kvs/url.h"
#include "map.h"

#define DEFAULT_PORT ":9200"

void map_init(struct map *m)
{
    memset(m, 0, sizeof *m);
}

static void tables_free(struct table **tables, uint32_t count)
{
    for (uint32_t i = 0; i < count; i++) {
        free(tables[i]);
    }
    free(tables);
}

void map_fini(struct map *m)
{
    tables_free(m->tables, m->table_count);
    for (uint32_t i = 0; i < m->server_count; i++) {
        free(m->servers[i]->lanes);
        free(m->servers[i]);
    }
    free(m->servers);
    for (uint32_t i = 0; i < m->zone_count; i++) {
        free(m->zones[i]);
    }
    map_init(m);
}

/* ---- servers --------------------------------------------------------------------------------- */

static int begins(struct kvs_slice s, const char *with)
{
    return s.len >= strlen(with) && memcmp(s.ptr, with, strlen(with)) == 0;
}

/* Whether `colon` is NULL, or begins a valid port such as ":9200". */
static int port_ok(const char *colon)
{
    uint64_t port = 1;

    return colon == NULL ||
           (kvs_u64_parse(kvs_slice_str(colon + 1), &port) == 0 && port > 0 && port <= UINT16_MAX);
}

/* Completes an address: "kvs-1" becomes "http://kvs-1:9200". Returns 0 or KVS_EINVAL. */
static int url_make(struct kvs_slice from, char url[MAP_URL_SIZE])
{
    int has_scheme = begins(from, "http://") || begins(from, "https://"), n;
    const char *host, *bracket, *colon;

    while (from.len > 0 && from.ptr[from.len - 1] == '/') {
        from.len--;
    }
    n = snprintf(url, MAP_URL_SIZE, "%s%.*s", has_scheme ? "" : "http://", (int)from.len, from.ptr);
    if (n < 0 || (size_t)n + sizeof DEFAULT_PORT > MAP_URL_SIZE) {
        return KVS_EINVAL;
    }
    host = kvs_url_split(url).rest;
    if (host == url) { /* it was "http://", whose slashes were removed above */
        return KVS_EINVAL;
    }
    bracket = strrchr(host, ']');
    colon = strchr(bracket == NULL ? host : bracket, ':');
    if (*host == '\0' || *host == ':' || strpbrk(host, "/?#@ \\\"") != NULL || !port_ok(colon)) {
        return KVS_EINVAL;
    }
    for (const char *p = host; *p != '\0'; p++) {
        if (*p < ' ' || *p > '~') {
            return KVS_EINVAL;
        }
    }
    if (!has_scheme && colon == NULL) {
        memcpy(url + n, DEFAULT_PORT, sizeof DEFAULT_PORT);
    }
    return 0;
}

struct server *map_server(struct map *m, struct kvs_slice endpoint, int *ret_code)
{
    char url[MAP_URL_SIZE];
    struct server *s, **more;

    *ret_code = url_make(endpoint, url);
    if (*ret_code == 0 && m->https_only && strncmp(url, "https://", 8) != 0) {
        *ret_code = KVS_EACCES;
    }
    if (*ret_code != 0) {
        return NULL;
    }
    for (uint32_t i = 0; i < m->server_count; i++) {
        if (strcmp(m->servers[i]->url, url) == 0) {
            return m->servers[i];
        }
    }
    if (m->server_count == MAP_SERVERS_MAX) {
        *ret_code = KVS_ETOOMANY;
        return NULL;
    }
    s = calloc(1, sizeof *s);
    more = s == NULL ? NULL : realloc(m->servers, (m->server_count + 1) * sizeof(struct server *));
    if (more == NULL) {
        free(s);
        *ret_code = KVS_ENOMEM;
        return NULL;
    }
    memcpy(s->url, url, sizeof url);
    m->servers = more;
    m->servers[m->server_count++] = s;
    return s;
}

static struct server *by_name(const struct map *m, const char *id)
{
    for (uint32_t i = 0; i < m->server_count; i++) {
        if (strcmp(m->servers[i]->id, id) == 0) {
            return m->servers[i];
        }
    }
    return NULL;
}

struct server *map_find(const struct map *m, const char *name)
{
    struct server *s = *name == '\0' ? NULL : by_name(m, name);
    char url[MAP_URL_SIZE];

    if (s == NULL && url_make(kvs_slice_str(name), url) == 0) {
        for (uint32_t i = 0; i < m->server_count; i++) {
            s = strcmp(m->servers[i]->url, url) == 0 ? m->servers[i] : s;
        }
    }
    return s;
}

/* ---- reading --------------------------------------------------------------------------------- */

static const char *text_of(const json_t *o, const char *name)
{
    const char *text = json_string_value(json_object_get(o, name));

    return text == NULL ? "" : text;
}

static uint64_t number_of(const json_t *o, const char *name)
{
    json_int_t n = json_integer_value(json_object_get(o, name));

    return n < 0 ? 0 : (uint64_t)n;
}

/* Returns the server of the first endpoint that this client can use. */
static struct server *server_of(struct map *m, const json_t *o)
{
    const json_t *endpoint;
    size_t i;
    int rc;

    json_array_foreach(json_object_get(o, "endpoints"), i, endpoint)
    {
        const char *url = json_string_value(endpoint);
        struct server *s = url == NULL ? NULL : map_server(m, kvs_slice_str(url), &rc);

        if (s != NULL) {
            return s;
        }
    }
    return NULL;
}

/* Whether `url` is a gRPC address that can be used instead of `rest`, for example grpcs://host:2
 * instead of https://host:1. The host must be the same, and the connection as secure. */
static int is_beside(const char *url, const char *rest)
{
    const char *port = strrchr(url, ':');
    size_t len = port == NULL ? 0 : (size_t)(port - url);

    return len > 4 && strncmp(url, "grpc", 4) == 0 && strncmp(rest, "http", 4) == 0 &&
           strncmp(url + 4, rest + 4, len - 4) == 0 && strchr(":/", rest[len]) != NULL &&
           port_ok(port);
}

static void read_grpc_port(struct server *s, const json_t *endpoints)
{
    const char *rest = json_string_value(json_array_get(endpoints, 0)), *url;
    const json_t *endpoint;
    size_t i;

    s->grpc_port[0] = '\0';
    json_array_foreach(endpoints, i, endpoint)
    {
        url = json_string_value(endpoint);
        if (rest != NULL && url != NULL && is_beside(url, rest)) {
            (void)snprintf(s->grpc_port, sizeof s->grpc_port, "%s", strrchr(url, ':') + 1);
        }
    }
}

/* Whether the only metadata server is also the only storage server. */
static int is_one_process(const json_t *root)
{
    const json_t *members = json_object_get(root, "members"),
                 *nodes = json_object_get(root, "nodes");

    return json_array_size(members) == 1 && json_array_size(nodes) == 1 &&
           strcmp(text_of(json_array_get(members, 0), "id"),
                  text_of(json_array_get(nodes, 0), "id")) == 0;
}

/* Returns the zone with this name, which is added if it is new. Returns NULL for "", and if there
 * is no room. */
static struct zone *zone_named(struct map *m, const char *name)
{
    struct zone *z;

    for (uint32_t i = 0; i < m->zone_count; i++) {
        if (strcmp(m->zones[i]->name, name) == 0) {
            return m->zones[i];
        }
    }
    if (*name == '\0' || m->zone_count == MAP_ZONES_MAX) {
        return NULL;
    }
    z = calloc(1, sizeof *z);
    if (z != NULL) {
        (void)snprintf(z->name, sizeof z->name, "%s", name);
        m->zones[m->zone_count++] = z;
    }
    return z;
}

/* A single zone leaves nothing to choose, so it counts as none. */
static void settle_zones(struct map *m)
{
    const struct zone *first = NULL;
    int has_several = 0;

    for (uint32_t i = 0; i < m->server_count; i++) {
        const struct zone *z = m->servers[i]->zone;

        first = first == NULL ? z : first;
        has_several |= z != NULL && z != first;
    }
    for (uint32_t i = 0; i < m->server_count && !has_several; i++) {
        m->servers[i]->zone = NULL;
    }
}

/* Reads the ids, kinds and zones of all servers in the map. */
static void read_servers(struct map *m, const json_t *root, struct server *from)
{
    static const struct {
        const char *name;
        uint32_t kind;
    } LISTS[] = {{"nodes", SERVER_STORAGE}, {"members", SERVER_METADATA}};

    from = is_one_process(root) ? from : NULL;
    for (uint32_t i = 0; i < m->server_count; i++) {
        m->servers[i]->id[0] = '\0';
        m->servers[i]->was_fenced = m->servers[i]->is_fenced;
        m->servers[i]->is_fenced = 0;
        m->servers[i]->zone = NULL;
        m->servers[i]->kinds &= ~(uint32_t)SERVER_STORAGE;
    }
    for (size_t k = 0; k < KVS_ARRAY_COUNT(LISTS); k++) {
        const json_t *o;
        size_t i;

        json_array_foreach(json_object_get(root, LISTS[k].name), i, o)
        {
            struct server *s = from != NULL ? from : server_of(m, o);

            if (s != NULL) {
                s->kinds |= LISTS[k].kind;
                s->is_fenced |= strcmp(text_of(o, "state"), "fenced") == 0;
                m->fencings += s->is_fenced && !s->was_fenced;
                read_grpc_port(s, json_object_get(o, "endpoints"));
                (void)snprintf(s->id, sizeof s->id, "%s", text_of(o, "id"));
                s->zone = s->zone != NULL ? s->zone : zone_named(m, text_of(o, "rack"));
            }
        }
    }
    settle_zones(m);
}

static struct table *table_new(const json_t *o)
{
    const json_t *hash = json_object_get(o, "hash");
    uint64_t count = number_of(o, "partitions"), version = number_of(hash, "version");
    uint64_t roots = version == KVS_HASH_VERSION    ? count
                     : version == KVS_HASH_VERSION2 ? number_of(o, "roots")
                                                    : 0;
    const char *name = text_of(o, "name");
    struct table *t;

    if (count == 0 || count > KVS_PARTITION_COUNT_MAX || strlen(name) > KVS_TABLE_NAME_SIZE_MAX) {
        return NULL;
    }
    t = calloc(1, sizeof *t + count * sizeof(struct server *));
    if (t != NULL) {
        (void)snprintf(t->name, sizeof t->name, "%s", name);
        t->id = (uint32_t)number_of(o, "id");
        t->partition_count = (uint32_t)count;
        t->root_count = (uint32_t)roots;
        t->ttl_ms = number_of(o, "ttl_ms");
        t->evicts = strcmp(text_of(o, "when_full"), "evict") == 0;
        t->known = kvs_u64_parse(kvs_slice_str(text_of(hash, "seed")), &t->seed) == 0 &&
                   strcmp(text_of(hash, "algorithm"), KVS_HASH_ALGORITHM) == 0 && roots > 0 &&
                   count % roots == 0;
    }
    return t;
}

static struct table *by_id(struct table **tables, uint32_t count, uint64_t id)
{
    for (uint32_t i = 0; i < count; i++) {
        if (tables[i]->id == id) {
            return tables[i];
        }
    }
    return NULL;
}

/* Reads the leaders of the new tables. The partitions of a table follow each other, so each table
 * is looked up only once. */
static int read_partitions(const struct map *m, const json_t *root, struct table **tables,
                           uint32_t count)
{
    struct table *t = NULL;
    const json_t *o;
    size_t i;

    json_array_foreach(json_object_get(root, "partitions"), i, o)
    {
        uint64_t id = number_of(o, "table"), partition = number_of(o, "partition");
        const char *leader = text_of(o, "leader");

        t = t != NULL && t->id == id ? t : by_id(tables, count, id);
        if (t == NULL || partition >= t->partition_count) {
            return KVS_EPEER;
        }
        t->leaders[partition] = *leader == '\0' ? NULL : by_name(m, leader);
    }
    return 0;
}

static int compare_names(const void *a, const void *b)
{
    return strcmp((*(struct table *const *)a)->name, (*(struct table *const *)b)->name);
}

static int is_among(const json_t *ids, uint32_t id)
{
    const json_t *v;
    size_t i;

    json_array_foreach(ids, i, v)
    {
        if (json_integer_value(v) == (json_int_t)id) {
            return 1;
        }
    }
    return 0;
}

/* Replaces the tables with the new ones and, if this is a delta, the old ones that still exist.
 * take_tables always has enough room for both. */
static void replace_tables(struct map *m, const json_t *root, struct table **take_tables,
                           uint32_t count)
{
    const json_t *ids = json_object_get(root, "table_ids");
    int is_delta = json_is_true(json_object_get(root, "delta"));
    uint32_t fresh = count;

    for (uint32_t i = 0; i < m->table_count; i++) {
        struct table *t = m->tables[i];

        if (is_delta && by_id(take_tables, fresh, t->id) == NULL && is_among(ids, t->id)) {
            take_tables[count++] = t;
        } else {
            free(t);
        }
    }
    free(m->tables);
    qsort(take_tables, count, sizeof(struct table *), compare_names);
    m->tables = take_tables;
    m->table_count = count;
}

static int read_root(struct map *m, const json_t *root, struct server *from)
{
    const json_t *list = json_object_get(root, "tables"), *o;
    size_t i, size = json_array_size(list);
    uint64_t version = number_of(root, "version");
    struct table **tables;
    uint32_t count = 0;
    int rc = 0;

    if (version == 0 || !json_is_array(list) ||
        !json_is_array(json_object_get(root, "partitions"))) {
        return KVS_EPEER;
    }
    if (strcmp(m->cluster_id, text_of(root, "cluster_id")) != 0) {
        if (json_is_true(json_object_get(root, "delta"))) {
            m->version = 0;
            return KVS_EPEER;
        }
    } else if (version < m->version) {
        return 0;
    }
    tables = malloc((size + m->table_count + 1) * sizeof(struct table *));
    if (tables == NULL) {
        return KVS_ENOMEM;
    }
    read_servers(m, root, from);
    json_array_foreach(list, i, o)
    {
        tables[count] = table_new(o);
        if (tables[count] == NULL) {
            rc = KVS_EPEER;
            break;
        }
        count++;
    }
    rc = rc != 0 ? rc : read_partitions(m, root, tables, count);
    if (rc != 0) {
        tables_free(tables, count);
        return rc;
    }
    replace_tables(m, root, tables, count);
    m->version = version;
    m->has_far_zones = json_is_true(json_object_get(json_object_get(root, "settings"), "far"));
    (void)snprintf(m->cluster_id, sizeof m->cluster_id, "%s", text_of(root, "cluster_id"));
    return 0;
}

int map_read(struct map *m, struct kvs_slice json, struct server *from)
{
    json_t *root = json_loadb(json.ptr == NULL ? "" : json.ptr, json.len, 0, NULL);
    int rc = json_is_object(root) ? read_root(m, root, from) : KVS_EPEER;

    json_decref(root);
    return rc;
}

/* ---- look-ups -------------------------------------------------------------------------------- */

const struct table *map_table(const struct map *m, const char *name)
{
    uint32_t from = 0, to = m->table_count;

    while (from < to) {
        uint32_t middle = from + (to - from) / 2;
        int c = strcmp(name, m->tables[middle]->name);

        if (c == 0) {
            return m->tables[middle];
        }
        from = c > 0 ? middle + 1 : from;
        to = c < 0 ? middle : to;
    }
    return NULL;
}

int map_partition(const struct table *t, struct kvs_slice partition_key)
{
    return t == NULL || !t->known
               ? -1
               : (int)kvs_hash_bucket2(partition_key, t->seed, t->root_count, t->partition_count);
}
