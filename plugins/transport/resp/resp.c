/* SPDX-License-Identifier: MIT
 *
 * transport-resp: the plugin and its listeners; see README.md. */
#include <unistd.h>

#include "reserve.h"
#include "session/session.h"

#define ID_STARTS 1000u
#define ID_STRIDE 1000000u
#define SWEEP_MS  1000u
#define TOO_MANY  "-ERR max number of clients reached\r\n"

const struct kvs_mem_tag resp_memory = {"transport.resp"};

#define AT(field) offsetof(struct resp_conf, field)

static const char *const CLUSTER_COMMANDS[] = {"none", "slots", "all", "shards", NULL};

const char *const REDIS_VERSIONS[] = {REDIS_VERSION, "7.2.0", "7.4.0", NULL};

static const char *const CLIENT_LISTS[] = {"cluster", NULL};
static const char *const DURABILITIES[] = {"always", "interval", NULL};

static const struct kvs_opt options[] = {
    {"listen", KVS_OPT_LIST, KVS_OPT_LISTENS, NULL, 0, 0, AT(listen), NULL,
     "Addresses, host:port. The host * means all IPv4 and IPv6 addresses; port 0 selects a free "
     "one. Default 127.0.0.1:6379."},
    {"advertise", KVS_OPT_LIST, 0, NULL, 0, 0, AT(advertise), NULL,
     "URL at which clients reach this server, such as redis://kvs.example.org:6379. Only clients "
     "in "
     "cluster mode need it. Default: the address at which their connection arrived."},
    {"table_prefix", KVS_OPT_STR, KVS_OPT_SHARED, "redis-", 1, 48, AT(table_prefix), NULL,
     "Database 3 is the table with this prefix and 3; the channels use the prefix and `channels`."},
    {"tables.durability", KVS_OPT_ENUM, 0, "always", 0, 0, AT(syncs_later), DURABILITIES,
     "For the tables that are created on first use. interval: like appendfsync everysec."},
    {"tables.split_above_bytes", KVS_OPT_BYTES, 0, "0", 0, KVS_VALUE_SIZE_MAX,
     AT(split_above_bytes), NULL,
     "For those tables: a longer string is kept in pieces once a part of it is changed; 0: 16MiB."},
    {"databases", KVS_OPT_INT, 0, "16", 1, DATABASES_MAX, AT(database_count), NULL,
     "Number of databases. The table of each is created when it is first used."},
    {"cluster_commands", KVS_OPT_ENUM, 0, "slots", 0, 0, AT(cluster_commands), CLUSTER_COMMANDS,
     "What clients in cluster mode are told. slots: all but CLUSTER NODES, after which "
     "StackExchange.Redis would insist on that mode. all: also that, for Lettuce and Redisson in "
     "cluster mode. With these two, each server is the only primary, and the others are its "
     "replicas. shards: the true leader of each slot; DBSIZE, KEYS, SCAN and keyspace "
     "notifications then cover only the partitions that the server leads. none: nothing, for "
     "clients that try CLUSTER SLOTS first."},
    {"client_list", KVS_OPT_ENUM, 0, "cluster", 0, 0, AT(client_list), CLIENT_LISTS,
     "Has no effect: CLIENT LIST always shows the connections of all servers."},
    {"redis_version", KVS_OPT_ENUM, 0, REDIS_VERSION, 0, 0, AT(redis_version), REDIS_VERSIONS,
     "The version that HELLO and INFO report. The client cache of redis-py needs 7.4.0. The "
     "commands are the same with each."},
    {"connections_max", KVS_OPT_INT, 0, "20000", 1, 1000000, AT(connections_max), NULL,
     "Maximum number of open connections; further ones are refused."},
    {"buffers_size_max", KVS_OPT_BYTES, 0, "1GiB", 1 << 20, INT64_MAX, AT(buffers_size_max), NULL,
     "Memory for the commands and replies of all connections. Above it, large commands are "
     "refused, and clients that do not read their replies have to wait. Above twice as much, "
     "reads of more than 1MiB are refused, too. Unread messages get half "
     "of it; then the subscribers that hold the most are disconnected."},
    {"retry_timeout", KVS_OPT_DURATION, 0, "10s", 0, 600000, AT(retry_timeout_ms), NULL,
     "How long commands wait while their database has no leader, before they get an error."},
    {"drain_timeout", KVS_OPT_DURATION, 0, "2s", 0, 3600000, AT(drain_timeout_ms), NULL,
     "How long a shutdown waits for replies that are being sent."},
    {"tls.certificate", KVS_OPT_STR, 0, NULL, 0, 4096, AT(tls.certificate), NULL,
     "PEM file with the certificate and its chain. With tls.key, the server uses TLS. Reloaded on "
     "change."},
    {"tls.key", KVS_OPT_STR, 0, NULL, 0, 4096, AT(tls.key), NULL,
     "PEM file with the private key of tls.certificate. Reloaded on change."},
    {"tls.client_ca", KVS_OPT_STR, 0, NULL, 0, 4096, AT(tls.client_ca), NULL,
     "CA certificate file. Clients must present a certificate signed by it. Without "
     "node.access.tokens_file, each of these clients is an administrator."},
    KVS_TLS_CLIENT_CERTIFICATE_OPT(AT(tls.is_optional)),
    KVS_OPTS_END,
};

/* ---- one loop -------------------------------------------------------------------------------- */

static int has_place(struct resp *r, int fd)
{
    if (atomic_load_explicit(&r->conn_count, memory_order_relaxed) >=
        (uint64_t)r->conf->connections_max) {
        kvs_refused_at_limit(&r->refusals, r->host, "resp");
        return 0;
    }
    if (kvs_descriptor_use(fd) != KVS_FOR_CLIENTS) {
        kvs_refused_for_reserve(&r->refusals, r->host);
        return 0;
    }
    return 1;
}

static void on_accept(void *arg, uint32_t loop, int fd, const char *peer)
{
    struct resp *r = arg;
    struct hub *hub = r->hubs[loop];

    if (!has_place(r, fd)) {
        (void)send(fd, TOO_MANY, r->tls.files == NULL ? sizeof TOO_MANY - 1 : 0, MSG_NOSIGNAL);
        (void)close(fd);
        counter_add(&hub->stats.totals[TOTAL_REJECTED], 1);
        return;
    }
    counter_add(&hub->stats.totals[TOTAL_ACCEPTED], 1);
    conn_new(hub, fd, peer);
}

static void on_sweep(void *arg)
{
    struct hub *hub = arg;

    hub->swept_ms += SWEEP_MS;
    stats_sweep(&hub->stats);
    conns_sweep(hub);
    backlogs_sweep(hub);
    lines_sweep(hub);
    trackings_sweep(hub);
    databases_sweep(hub);
}

static void start_on_loop(void *arg)
{
    struct hub *hub = arg;

    hub->sweep = hub->host->timer_start(hub->host->ctx, SWEEP_MS, SWEEP_MS, on_sweep, hub);
    databases_begin(hub);
}

static void drain_on_loop(void *arg)
{
    struct hub *hub = arg;

    for (struct conn *c = LIST_FIRST(&hub->conns), *next; c != NULL; c = next) {
        next = LIST_NEXT(c, others);
        conn_pump(c); /* it closes when its job is done */
    }
}

static void stop_on_loop(void *arg)
{
    struct hub *hub = arg;

    hub->is_stopped = 1;
    kvs_timer_end(hub->host, &hub->sweep);
    kvs_timer_end(hub->host, &hub->first_look);
    for (struct conn *c = LIST_FIRST(&hub->conns), *next; c != NULL; c = next) {
        next = LIST_NEXT(c, others);
        conn_hold(c);
        conn_close(c);
        conn_release(c);
    }
    rounds_stop(hub);
    lines_sweep(hub);
    receipts_stop(hub);
}

/* ---- the plugin ------------------------------------------------------------------------------ */

static struct kvs_tls_files files_of(const struct resp_conf *conf)
{
    struct kvs_tls_files files = conf->tls;

    files.peer_ca = ""; /* it calls no other servers */
    return files;
}

static const char *const DEFAULT_ADDRESS = "127.0.0.1:6379";

static int resp_check(const void *conf_, struct kvs_error *err)
{
    const struct resp_conf *conf = conf_;
    const char *prefix = conf->table_prefix;
    struct kvs_tls_files files = files_of(conf);

    for (uint64_t i = 0; i < conf->listen.count; i++) {
        if (kvs_listen_check(conf->listen.items[i], err) != 0) {
            return KVS_EINVAL;
        }
    }
    if (prefix[0] < 'a' || prefix[0] > 'z' ||
        prefix[strspn(prefix, "abcdefghijklmnopqrstuvwxyz0123456789_-")] != '\0') {
        return kvs_err(err, KVS_EINVAL,
                       "table_prefix: '%s' cannot begin the name of a table: use "
                       "a lower-case letter, then also digits, - and _",
                       prefix);
    }
    return kvs_advertise_check(&conf->advertise, "redis", err) != 0
               ? KVS_EINVAL
               : kvs_tls_files_check(&files, err);
}

static void resp_fini(void *self)
{
    struct resp *r = self;

    for (uint32_t i = 0; i < r->hub_count; i++) {
        kvs_free(r->host, &resp_memory, r->hubs[i], sizeof(struct hub));
    }
    if (r->tls.files != NULL) {
        kvs_tls_store_fini(&r->tls);
    }
    kvs_listeners_free(r->listeners);
    (void)pthread_mutex_destroy(&r->lines_lock);
    slowlog_free(r->host, r->slowlog);
    kvs_free(r->host, &resp_memory, r, sizeof *r);
}

static void metrics_begin(struct resp *r)
{
    static const struct kvs_metric CONNECTIONS = KVS_METRIC(
        "kvs_redis_connections", GAUGE, "", "Open connections of the Redis protocol.",
        "If this reaches plugins.transport.resp.connections_max, further clients are refused.");
    static const struct kvs_metric EXECUTED = KVS_METRIC(
        "kvs_redis_commands_total", COUNTER, "", "Redis commands that were answered.",
        "A pipeline counts once in kvs_requests_total, but with all of its commands here.");
    static const struct kvs_metric UNKNOWN = KVS_METRIC(
        "kvs_redis_unknown_commands_total", COUNTER, "", "Redis commands that kvs does not have.",
        "If it grows, a program may be failing silently. The log names them (unknown_command).");
    static const struct kvs_metric REPEATED = KVS_METRIC(
        "kvs_redis_repeated_total", COUNTER, "",
        "Requests with Redis commands that were sent again because their outcome was unknown.",
        "It grows with a failover. Otherwise, connections between servers are breaking.");
    static const struct kvs_metric CROSS_SLOT = KVS_METRIC(
        "kvs_redis_cross_slot_total", COUNTER, "",
        "Redis commands, transactions and scripts that have used several slots, in databases with "
        "slots: on or warn.",
        "With slots: on, they fail. The log names the commands (cross_slot).");

    r->cross_slot = r->host->metric(r->host->ctx, &CROSS_SLOT, "");
    r->repeated = r->host->metric(r->host->ctx, &REPEATED, "");
    r->connections = r->host->metric(r->host->ctx, &CONNECTIONS, "");
    r->executed = r->host->metric(r->host->ctx, &EXECUTED, "");
    r->unknown = r->host->metric(r->host->ctx, &UNKNOWN, "");
}

static int resp_init(const struct kvs_host *host, const void *conf, void **ret_self,
                     struct kvs_error *err)
{
    struct resp *r = kvs_xcalloc(host, &resp_memory, sizeof *r);
    uint64_t first_id;
    int rc;

    r->host = host;
    r->conf = conf;
    r->files = files_of(conf);
    r->listeners = kvs_listeners_new(host, &r->conf->listen, &r->conf->advertise);
    (void)pthread_mutex_init(&r->lines_lock, NULL);
    r->started_ms = kvs_now_ms(host);
    r->slowlog = slowlog_new(host);
    host->random(host->ctx, r->run_id, sizeof r->run_id);
    /* A client behind a load balancer must not mistake a connection of another server for its own,
     * in CLIENT KILL or as the target of its invalidations. Some keep ids in 32 bits. */
    host->random(host->ctx, &first_id, sizeof first_id);
    atomic_init(&r->last_id, first_id % ID_STARTS * ID_STRIDE);
    rc = command_index_init(&r->commands, host, err);
    metrics_begin(r);
    for (; r->hub_count < host->loop_count && r->hub_count < HUB_MAX; r->hub_count++) {
        struct hub *hub = r->hubs[r->hub_count] = kvs_xcalloc(host, &resp_memory, sizeof *hub);

        hub->resp = r;
        hub->host = host;
        hub->loop = r->hub_count;
        TAILQ_INIT(&hub->rounds.turns);
        numbers_init(hub);
    }
    if (rc == 0 && r->files.certificate[0] != '\0') {
        kvs_tls_store_init(&r->tls, host, "resp", &r->files);
        rc = kvs_tls_store_load(&r->tls, err);
    }
    if (rc != 0) {
        resp_fini(r);
        return rc;
    }
    *ret_self = r;
    return 0;
}

static int start_address(struct resp *r, const char *address, struct kvs_error *err)
{
    const struct kvs_listener l = {.address = address,
                                   .scheme = r->tls.files != NULL ? "rediss" : "redis",
                                   .accept = on_accept,
                                   .arg = r};

    return kvs_listeners_open(r->listeners, &l, err);
}

static uint32_t open_count(void *self)
{
    struct resp *r = self;

    return (uint32_t)atomic_load_explicit(&r->conn_count, memory_order_relaxed) +
           atomic_load_explicit(&r->receipt_count, memory_order_relaxed);
}

static uint32_t listing_count(void *self)
{
    struct resp *r = self;

    return atomic_load_explicit(&r->listing_count, memory_order_acquire);
}

static void resp_stop(void *self)
{
    struct resp *r = self;

    kvs_listeners_close(r->listeners);
    if (atomic_exchange_explicit(&r->is_draining, 1, memory_order_relaxed)) {
        kvs_drain_wait(r->conf->drain_timeout_ms, open_count, r);
    }
    for (uint32_t i = 0; i < r->hub_count; i++) {
        if (!r->hubs[i]->is_stopped) {
            r->host->run_on(r->host->ctx, i, stop_on_loop, r->hubs[i]);
        }
    }
    kvs_drain_wait(UINT64_MAX, listing_count, r); /* they are still on their way through the hubs */
}

static int resp_start(void *self, struct kvs_error *err)
{
    struct resp *r = self;
    int rc = r->conf->listen.count == 0 ? start_address(r, DEFAULT_ADDRESS, err) : 0;

    for (uint32_t i = 0; i < r->hub_count; i++) {
        r->host->run_on(r->host->ctx, i, start_on_loop, r->hubs[i]);
    }
    for (uint64_t i = 0; i < r->conf->listen.count && rc == 0; i++) {
        rc = start_address(r, r->conf->listen.items[i], err);
    }
    if (rc != 0) {
        resp_stop(r);
    }
    return rc;
}

static int resp_reload(void *self, const void *conf, struct kvs_error *err)
{
    struct resp *r = self;

    (void)conf; /* reads the certificate files again; changed options need a restart */
    return r->tls.files == NULL ? 0 : kvs_tls_store_load(&r->tls, err);
}

static size_t resp_endpoint(void *self, uint32_t i, char *buf, size_t buf_size)
{
    struct resp *r = self;

    return kvs_listeners_endpoint(r->listeners, i, buf, buf_size);
}

static size_t resp_advertised(void *self, uint32_t i, char *buf, size_t buf_size)
{
    struct resp *r = self;

    return kvs_listeners_advertised(r->listeners, i, buf, buf_size);
}

static void resp_drain(void *self)
{
    struct resp *r = self;

    kvs_listeners_close(r->listeners);
    atomic_store_explicit(&r->is_draining, 1, memory_order_relaxed);
    for (uint32_t i = 0; i < r->hub_count; i++) {
        r->host->run_on(r->host->ctx, i, drain_on_loop, r->hubs[i]);
    }
}

static const struct kvs_transport_ops ops = {.size = sizeof ops,
                                             .endpoint = resp_endpoint,
                                             .advertised = resp_advertised,
                                             .drain = resp_drain,
                                             .inquire = clients_inquire};

static void resp_review(const void *conf, const struct kvs_review *r)
{
    const struct resp_conf *c = conf;
    const struct kvs_str_list listen =
        c->listen.count > 0 ? c->listen : (struct kvs_str_list){&DEFAULT_ADDRESS, 1};

    kvs_listen_review(r, &listen);
}

KVS_PLUGIN(.kind = KVS_KIND_TRANSPORT, .caps = KVS_CAP_ANY_THREAD, .name = "resp",
           .version = "1.0.0",
           .summary = "the protocol of Redis; storage servers also need procedure-redis",
           .opts = options, .conf_size = sizeof(struct resp_conf), .ops = &ops, .check = resp_check,
           .review = resp_review, .init = resp_init, .start = resp_start, .stop = resp_stop,
           .fini = resp_fini, .reload = resp_reload);
