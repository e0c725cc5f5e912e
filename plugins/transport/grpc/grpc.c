/* SPDX-License-Identifier: MIT
 *
 * transport-grpc: gRPC over HTTP/2 with nghttp2, on the event loops.
 *
 * Every loop has its own listeners (SO_REUSEPORT) and links, so a request is read, handled and
 * answered on one thread. Peers are called over links that belong to a loop as well.
 *
 * A transport opens its sockets itself. Everything else that plugins need from the system comes
 * from the host table. */
#include <unistd.h>

#include "grpc_private.h"
#include "kvs/net.h"

const struct kvs_mem_tag grpc_memory = {"transport.grpc"};

#define AT(field) offsetof(struct grpc_conf, field)

static const struct kvs_opt options[] = {
    {"listen", KVS_OPT_LIST, KVS_OPT_LISTENS, NULL, 0, 0, AT(listen), NULL,
     "Addresses, host:port. The host * means all IPv4 and IPv6 addresses; port 0 selects a free "
     "one. Default 127.0.0.1:9300."},
    {"advertise", KVS_OPT_LIST, 0, NULL, 0, 0, AT(advertise), NULL,
     "URLs at which other servers and clients reach this server. Default: the addresses in "
     "`listen` "
     "or, if that means all addresses, the one from which this machine reaches others."},
    {"connections_max", KVS_OPT_INT, 0, "10000", 1, 1000000, AT(connections_max), NULL,
     "Maximum number of open connections; further ones are refused."},
    {"streams_max", KVS_OPT_INT, 0, "1000", 1, 100000, AT(streams_max), NULL,
     "Maximum number of concurrent calls on one connection; clients queue further ones."},
    {"message_size_max", KVS_OPT_BYTES, 0, "176MiB", 1 << 20, 1 << 30, AT(message_size_max), NULL,
     "Maximum size of a message between servers, in either direction; public methods have lower "
     "limits. Larger ones get status 8 (RESOURCE_EXHAUSTED)."},
    {"bodies_size_max", KVS_OPT_BYTES, 0, "1GiB", 1 << 20, INT64_MAX, AT(bodies_size_max), NULL,
     "Memory for all requests together, including those of clients that have not authenticated "
     "yet. Above it, requests larger than 64KiB get status 8 (RESOURCE_EXHAUSTED). Calls of other "
     "servers are exempt."},
    {"request_timeout", KVS_OPT_DURATION, 0, "30s", 100, 3600000, AT(request_timeout_ms), NULL,
     "Maximum time for a connection to be set up, and for a request to arrive completely."},
    {"answer_timeout", KVS_OPT_DURATION, 0, "60s", 100, 3600000, AT(answer_timeout_ms), NULL,
     "Maximum time for a service to respond, in addition to the time that the call asks to wait. "
     "After that, the client gets DEADLINE_EXCEEDED, and a write may or may not take effect."},
    {"idle_timeout", KVS_OPT_DURATION, 0, "10m", 100, 86400000, AT(idle_timeout_ms), NULL,
     "How long a connection may be idle between calls."},
    {"connect_timeout", KVS_OPT_DURATION, 0, "2s", 10, 600000, AT(connect_timeout_ms), NULL,
     "Maximum time for connecting to another server."},
    {"keepalive_interval", KVS_OPT_DURATION, 0, "10s", 100, 86400000, AT(keepalive_interval_ms),
     NULL, "Send a PING on connections that have been silent for this long."},
    {"keepalive_timeout", KVS_OPT_DURATION, 0, "5s", 100, 86400000, AT(keepalive_timeout_ms), NULL,
     "Close the connection if a PING is not answered within this time. A client that has not read "
     "earlier responses gets idle_timeout, as long as its machine responds."},
    {"drain_timeout", KVS_OPT_DURATION, 0, "2s", 0, 3600000, AT(drain_timeout_ms), NULL,
     "How long a shutdown waits for requests that are arriving, responses that are being sent, and "
     "clients to disconnect."},
    {"tls.certificate", KVS_OPT_STR, 0, NULL, 0, 4096, AT(tls.certificate), NULL,
     "PEM file with the certificate and its chain. With tls.key, the server uses TLS. Also "
     "presented to other servers. Reloaded on change."},
    {"tls.key", KVS_OPT_STR, 0, NULL, 0, 4096, AT(tls.key), NULL,
     "PEM file with the private key of tls.certificate. Reloaded on change."},
    {"tls.client_ca", KVS_OPT_STR, 0, NULL, 0, 4096, AT(tls.client_ca), NULL,
     "CA certificate file. Clients must present a certificate signed by it. Without "
     "node.access.tokens_file, each of these clients is an administrator."},
    KVS_TLS_CLIENT_CERTIFICATE_OPT(AT(tls.is_optional)),
    {"tls.peer_ca", KVS_OPT_STR, 0, NULL, 0, 4096, AT(tls.peer_ca), NULL,
     "CA certificate file for the other servers. Default: tls.client_ca."},
    KVS_OPTS_END,
};

/* ---- one loop -------------------------------------------------------------------------------- */

static void on_accept(void *arg, uint32_t loop, int fd, const char *peer)
{
    struct grpc *grpc = arg;
    struct link *l;

    if (atomic_load_explicit(&grpc->link_count, memory_order_relaxed) >=
        (uint64_t)grpc->conf->connections_max) {
        kvs_refused_at_limit(&grpc->refusals, grpc->host, "grpc");
        (void)close(fd);
        return;
    }
    l = link_new(grpc->hubs[loop], fd, 0, peer);
    if (l->state != LINK_DEAD) {
        link_connected(l);
    }
}

static void on_sweep(void *hub)
{
    hub_sweep(hub);
}

static void start_on_loop(void *arg)
{
    struct hub *hub = arg;
    const struct kvs_host *host = hub->grpc->host;

    hub->sweep = host->timer_start(host->ctx, SWEEP_MS, SWEEP_MS, on_sweep, hub);
    hub->started = 1;
}

static void stop_on_loop(void *arg)
{
    struct hub *hub = arg;
    const struct kvs_host *host = hub->grpc->host;

    kvs_timer_end(host, &hub->sweep);
    hub_stop(hub);
    stream_spare_free(hub);
}

static void drain_on_loop(void *arg)
{
    struct hub *hub = arg;

    for (struct link *l = LIST_FIRST(&hub->links); l != NULL; l = LIST_NEXT(l, others)) {
        if (!l->is_client) {
            link_shutdown(l);
        }
    }
}

static void count_on_loop(void *arg)
{
    struct hub *hub = arg;

    hub->open_count = 0;
    for (const struct link *l = LIST_FIRST(&hub->links); l != NULL; l = LIST_NEXT(l, others)) {
        hub->open_count += !l->is_client && l->state != LINK_DEAD;
    }
}

/* The number of open connections. They close by themselves when all accepted requests were
 * answered. */
static uint32_t open_count(void *self)
{
    struct grpc *grpc = self;
    uint32_t open = 0;

    for (uint32_t i = 0; i < grpc->hub_count; i++) {
        grpc->host->run_on(grpc->host->ctx, i, count_on_loop, grpc->hubs[i]);
        open += grpc->hubs[i]->open_count;
    }
    return open;
}

/* ---- the plugin ------------------------------------------------------------------------------ */

static const char *const DEFAULT_ADDRESS = "127.0.0.1:9300";

static int grpc_check(const void *conf_, struct kvs_error *err)
{
    const struct grpc_conf *conf = conf_;
    int rc = 0;

    for (uint64_t i = 0; i < conf->listen.count && rc == 0; i++) {
        rc = kvs_listen_check(conf->listen.items[i], err);
    }
    rc = rc != 0 ? rc : kvs_advertise_check(&conf->advertise, "grpc", err);
    return rc != 0 ? rc : kvs_tls_files_check(&conf->tls, err);
}

static void grpc_fini(void *self)
{
    struct grpc *grpc = self;
    const struct kvs_host *host = grpc->host;

    for (uint32_t i = 0; i < grpc->hub_count; i++) {
        kvs_free(host, &grpc_memory, grpc->hubs[i]->scratch, SCRATCH_SIZE);
        kvs_free(host, &grpc_memory, grpc->hubs[i], sizeof(struct hub));
    }
    nghttp2_session_callbacks_del(grpc->server_callbacks);
    nghttp2_session_callbacks_del(grpc->client_callbacks);
    nghttp2_option_del(grpc->option);
    if (grpc->tls.files != NULL) {
        kvs_tls_store_fini(&grpc->tls);
    }
    kvs_listeners_free(grpc->listeners);
    kvs_free(host, &grpc_memory, grpc, sizeof *grpc);
}

static void hubs_new(struct grpc *grpc)
{
    const struct kvs_host *host = grpc->host;

    for (uint32_t loop = 0; loop < host->loop_count && loop < HUB_MAX; loop++) {
        struct hub *hub = kvs_xcalloc(host, &grpc_memory, sizeof *hub);

        hub->grpc = grpc;
        hub->loop = loop;
        TAILQ_INIT(&hub->scheduled);
        grpc->hubs[grpc->hub_count++] = hub;
        hub->scratch = kvs_xcalloc(host, &grpc_memory, SCRATCH_SIZE);
    }
}

static int nghttp2_prepare(struct grpc *grpc)
{
    if (server_callbacks_new(&grpc->server_callbacks) != 0 ||
        client_callbacks_new(&grpc->client_callbacks) != 0 ||
        nghttp2_option_new(&grpc->option) != 0) {
        return KVS_ENOMEM;
    }
    /* The receive window grows only when on_data has processed the bytes. */
    nghttp2_option_set_no_auto_window_update(grpc->option, 1);
    /* Honest clients cancel often, so many resets are allowed. */
    nghttp2_option_set_stream_reset_rate_limit(grpc->option, 100000, 10000);
    /* nghttp2 would keep closed streams only for priorities, which gRPC does not use. */
    nghttp2_option_set_no_closed_streams(grpc->option, 1);
    return 0;
}

static int grpc_init(const struct kvs_host *host, const void *conf, void **ret_self,
                     struct kvs_error *err)
{
    static const struct kvs_metric CONNECTIONS = KVS_METRIC(
        "kvs_grpc_connections", GAUGE, "", "Open gRPC connections, both from clients and to peers.",
        "If this reaches plugins.transport.grpc.connections_max, further clients are refused.");
    struct grpc *grpc = kvs_xcalloc(host, &grpc_memory, sizeof *grpc);
    int rc = 0;

    grpc->host = host;
    grpc->conf = conf;
    grpc->connections = host->metric(host->ctx, &CONNECTIONS, "");
    hubs_new(grpc);
    kvs_tls_remember(host, &grpc->conf->tls, &grpc->conf->advertise);
    grpc->listeners = kvs_listeners_new(host, &grpc->conf->listen, &grpc->conf->advertise);
    if (grpc->conf->tls.certificate[0] != '\0' || grpc->conf->tls.peer_ca[0] != '\0') {
        kvs_tls_store_init(&grpc->tls, host, "grpc", &grpc->conf->tls);
        kvs_tls_store_place(&grpc->tls, &grpc->conf->advertise, &grpc->conf->listen);
        rc = kvs_tls_store_load(&grpc->tls, err);
    }
    if (rc == 0 && nghttp2_prepare(grpc) != 0) {
        rc = kvs_err(err, KVS_ENOMEM, "out of memory");
    }
    if (rc != 0) {
        grpc_fini(grpc);
        return rc;
    }
    *ret_self = grpc;
    return 0;
}

static int start_address(struct grpc *grpc, const char *address, struct kvs_error *err)
{
    const char *scheme = grpc->conf->tls.certificate[0] != '\0' ? "grpcs" : "grpc";
    const struct kvs_listener l = {
        .address = address, .scheme = scheme, .accept = on_accept, .arg = grpc};

    return kvs_listeners_open(grpc->listeners, &l, err);
}

static void grpc_stop(void *self)
{
    struct grpc *grpc = self;
    const struct kvs_host *host = grpc->host;

    kvs_listeners_close(grpc->listeners);
    if (atomic_load_explicit(&grpc->draining, memory_order_relaxed) != 0) {
        kvs_drain_wait(grpc->conf->drain_timeout_ms, open_count, grpc);
    }
    for (uint32_t i = 0; i < grpc->hub_count; i++) {
        if (!grpc->hubs[i]->stopped) {
            host->run_on(host->ctx, i, stop_on_loop, grpc->hubs[i]);
        }
    }
    kvs_names_free(grpc->names);
    grpc->names = NULL;
}

static int grpc_start(void *self, struct kvs_error *err)
{
    struct grpc *grpc = self;
    const struct kvs_host *host = grpc->host;
    int rc;

    grpc->names = kvs_names_new(host, NULL, err);
    rc = grpc->names == NULL ? KVS_ENOMEM : 0;
    for (uint32_t i = 0; i < grpc->hub_count && rc == 0; i++) {
        host->run_on(host->ctx, i, start_on_loop, grpc->hubs[i]);
    }
    if (rc == 0 && grpc->conf->listen.count == 0) {
        rc = start_address(grpc, DEFAULT_ADDRESS, err);
    }
    for (uint64_t i = 0; i < grpc->conf->listen.count && rc == 0; i++) {
        rc = start_address(grpc, grpc->conf->listen.items[i], err);
    }
    if (rc != 0) {
        grpc_stop(grpc);
    }
    return rc;
}

static int grpc_reload(void *self, const void *conf, struct kvs_error *err)
{
    struct grpc *grpc = self;

    (void)conf; /* reads the certificate files again; changed options need a restart */
    return grpc->tls.files == NULL ? 0 : kvs_tls_store_load(&grpc->tls, err);
}

static size_t grpc_endpoint(void *self, uint32_t i, char *buf, size_t buf_size)
{
    struct grpc *grpc = self;

    return kvs_listeners_endpoint(grpc->listeners, i, buf, buf_size);
}

static size_t grpc_advertised(void *self, uint32_t i, char *buf, size_t buf_size)
{
    struct grpc *grpc = self;

    return kvs_listeners_advertised(grpc->listeners, i, buf, buf_size);
}

static void grpc_drain(void *self)
{
    struct grpc *grpc = self;

    atomic_store_explicit(&grpc->draining, 1, memory_order_relaxed);
    /* All listeners first. A client that gets a GOAWAY connects again at once, and a listener that
     * closes then would reset that connection, with a call whose fate the client cannot know. */
    kvs_listeners_close(grpc->listeners);
    for (uint32_t i = 0; i < grpc->hub_count; i++) {
        grpc->host->run_on(grpc->host->ctx, i, drain_on_loop, grpc->hubs[i]);
    }
}

static int grpc_call(void *self, struct kvs_call *call, struct kvs_error *err)
{
    struct grpc *grpc = self;
    struct hub *hub = grpc->hubs[grpc->host->loop_current(grpc->host->ctx)];

    if (!hub->started) {
        return kvs_err(err, KVS_ESTATE, "call '%s': transport-grpc is not started", call->method);
    }
    return client_call(hub, call, err);
}

static void grpc_hang_up(void *self, const char *peer)
{
    struct grpc *grpc = self;

    client_hang_up(grpc->hubs[grpc->host->loop_current(grpc->host->ctx)], peer);
}

static int grpc_call_cancel(void *self, struct kvs_call *call)
{
    struct grpc *grpc = self;

    return client_cancel(grpc->hubs[grpc->host->loop_current(grpc->host->ctx)], call);
}

static const struct kvs_transport_ops ops = {
    .size = sizeof ops,
    .endpoint = grpc_endpoint,
    .advertised = grpc_advertised,
    .drain = grpc_drain,
    .call = grpc_call,
    .hang_up = grpc_hang_up,
    .call_cancel = grpc_call_cancel,
};

static void grpc_review(const void *conf, const struct kvs_review *r)
{
    const struct grpc_conf *c = conf;
    const struct kvs_str_list listen =
        c->listen.count > 0 ? c->listen : (struct kvs_str_list){&DEFAULT_ADDRESS, 1};
    /* Servers that cannot reach each other over gRPC fall back on HTTP. */
    uint32_t verdict = r->plugin(r->ctx, KVS_KIND_TRANSPORT, "rest") != NULL ? KVS_VERDICT_DOUBTFUL
                                                                             : KVS_VERDICT_APART;

    kvs_listen_review(r, &listen);
    if (r->recall(r->ctx, KVS_FACT_PEERS)[0] != '\0') {
        kvs_reach_review(r, verdict, &listen, c->advertise.count > 0 ? c->advertise.items[0] : "");
        kvs_tls_review(r, verdict, &c->tls, &c->advertise);
    }
}

KVS_PLUGIN(.kind = KVS_KIND_TRANSPORT, .caps = KVS_CAP_ANY_THREAD | KVS_TRANSPORT_CAP_CALL,
           .name = "grpc", .version = "1.0.0",
           .summary = "gRPC over HTTP/2, by nghttp2 and protobuf-c", .opts = options,
           .conf_size = sizeof(struct grpc_conf), .ops = &ops, .check = grpc_check,
           .review = grpc_review, .init = grpc_init, .start = grpc_start, .stop = grpc_stop,
           .fini = grpc_fini, .reload = grpc_reload);
