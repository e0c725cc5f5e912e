/* SPDX-License-Identifier: MIT
 *
 * consensus-raft: the listener, the choice of members to connect to, and the interface to the
 * library; see net.h. */
#include <netinet/tcp.h>
#include <stdio.h>
#include <sys/socket.h>
#include <unistd.h>

#include "kvs/net.h"
#include "raft_private.h"
#include "tls.h"

#define BACKLOG           64
#define COMPLAIN_AGAIN_NS 30000000000ull

/* ---- log ------------------------------------------------------------------------------------- */

void raft_net_complain(struct raft_plugin *self, const char *event, const char *peer,
                       const char *text)
{
    struct raft_net *net = &self->net;
    uint64_t now_ns = kvs_mono_ns(self->host);
    struct raft_complaint *oldest = net->told;
    char line[LINK_WHY_SIZE];

    (void)snprintf(line, sizeof line, "%.40s %.60s %.150s", event, peer, text);
    for (struct raft_complaint *c = net->told; c < net->told + KVS_ARRAY_COUNT(net->told); c++) {
        if (strcmp(line, c->line) == 0 && now_ns - c->at_ns < COMPLAIN_AGAIN_NS) {
            return;
        }
        oldest = c->at_ns < oldest->at_ns ? c : oldest;
    }
    (void)snprintf(oldest->line, sizeof oldest->line, "%s", line);
    oldest->at_ns = now_ns;
    KVS_LOG(self->host, KVS_LOG_WARN, event, "peer='%s' error='%s'", peer, text);
}

/* ---- listener -------------------------------------------------------------------------------- */

/* Makes TCP notice if the peer disappears without closing the connection. */
static void keep_alive(struct raft_conn *c)
{
    static const int SECONDS = 3, COUNT = 3;
    uv_os_fd_t fd;

    (void)uv_tcp_nodelay(&c->tcp, 1);
    (void)uv_tcp_keepalive(&c->tcp, 1, 10);
    if (uv_fileno((uv_handle_t *)&c->tcp, &fd) == 0) {
        (void)setsockopt(fd, IPPROTO_TCP, TCP_KEEPINTVL, &SECONDS, sizeof SECONDS);
        (void)setsockopt(fd, IPPROTO_TCP, TCP_KEEPCNT, &COUNT, sizeof COUNT);
    }
}

static void on_connection(uv_stream_t *listener, int status)
{
    struct raft_plugin *self = listener->data;
    struct raft_conn *c = status != 0 ? NULL : raft_conn_new(self, NULL);

    if (c == NULL) {
        return;
    }
    if (uv_accept(listener, (uv_stream_t *)&c->tcp) != 0 || self->net.conn_count > NET_CONN_MAX ||
        raft_conn_read(c) != 0) {
        raft_conn_close(c);
        return;
    }
    keep_alive(c);
}

int raft_net_socket(const char *listen, int *ret_fd, struct kvs_error *err)
{
    static const struct kvs_str_list NONE;
    char endpoint[96];
    uint16_t port = 0;
    int rc = kvs_listen_open(listen, &NONE, &port, ret_fd, endpoint, sizeof endpoint, err);

    return rc != KVS_EADDRINUSE
               ? rc
               : kvs_err(err, rc,
                         "listen: address %s is in use by another process. Choose another port",
                         listen);
}

int raft_net_listen(struct raft_plugin *self, int fd, struct kvs_error *err)
{
    struct raft_net *net = &self->net;
    int rc;

    (void)uv_tcp_init(&self->loop, &net->listener);
    net->listener_open = 1;
    net->listener.data = self;
    rc = uv_tcp_open(&net->listener, fd);
    if (rc != 0) {
        (void)close(fd);
    } else {
        rc = uv_listen((uv_stream_t *)&net->listener, BACKLOG, on_connection);
    }
    if (rc != 0) {
        return kvs_err(err, KVS_EIO, "listen: %s", uv_strerror(rc));
    }
    net->listening = 1;
    return 0;
}

int raft_net_open(struct raft_plugin *self, struct kvs_error *err)
{
    int fd = -1, rc;

    if (self->conf->listen[0] == '\0') {
        return 0;
    }
    rc = raft_net_socket(self->conf->listen, &fd, err);
    return rc != 0 ? rc : raft_net_listen(self, fd, err);
}

/* ---- the library's side ---------------------------------------------------------------------- */

static int net_start(struct raft_io *io, unsigned msecs, raft_io_tick_cb tick, raft_io_recv_cb recv)
{
    struct raft_plugin *self = KVS_CONTAINER_OF(io, struct raft_plugin, io);

    self->net.recv = recv;
    return self->net.io_start(io, msecs, tick, recv);
}

void raft_net_hook(struct raft_plugin *self)
{
    self->net.io_start = self->io.start;
    self->io.start = net_start;
    self->io.send = raft_link_send;
}

const struct raft_conn *raft_net_hears(const struct raft_plugin *self, raft_id id)
{
    for (const struct raft_conn *c = LIST_FIRST(&self->net.conns); c != NULL;
         c = LIST_NEXT(c, others)) {
        if (c->inbound && !c->closing && c->state == CONN_UP && c->peer_id == id) {
            return c;
        }
    }
    return NULL;
}

/* ---- timer ----------------------------------------------------------------------------------- */

static void want(struct raft_plugin *self, const char *address)
{
    char peer[RAFT_ID_SIZE], host_port[128];
    struct raft_link *l;

    if (raft_address_split(address, peer, host_port) != 0 || strcmp(peer, self->id) == 0) {
        return;
    }
    l = raft_link_need(self, raft_id_of(peer), address);
    if (l != NULL) {
        l->wanted = 1;
    }
}

/* Marks the peers to connect to: the members (before the first start is complete, the initial
 * ones), a member that is being added, and peers that were used recently. */
static void want_all(struct raft_plugin *self, uint64_t now_ns)
{
    const struct raft_configuration *list = &self->raft.configuration;
    const char *joins = raft_member_joins(self);

    for (struct raft_link *l = self->net.links; l != NULL; l = l->next) {
        l->wanted = l->used_ns != 0 && now_ns - l->used_ns < LINK_KEEP_MS * 1000000ull;
    }
    for (unsigned i = 0; self->raft_started && i < list->n; i++) {
        want(self, list->servers[i].address);
    }
    for (uint64_t i = 0; self->forming && i < self->conf->members.count; i++) {
        want(self, self->conf->members.items[i]);
    }
    if (joins != NULL) {
        want(self, joins);
    }
}

void raft_net_tick(struct raft_plugin *self)
{
    uint64_t now_ns = kvs_mono_ns(self->host);
    struct raft_link *next;

    if (self->net.closed) {
        return;
    }
    raft_net_refuse_old(self);
    want_all(self, now_ns);
    for (struct raft_link *l = self->net.links; l != NULL; l = next) {
        next = l->next;
        if (l->wanted) {
            raft_link_tick(l, now_ns);
        } else {
            raft_link_remove(l);
        }
    }
    for (struct raft_conn *c = LIST_FIRST(&self->net.conns); c != NULL; c = LIST_NEXT(c, others)) {
        if (c->closing || !c->inbound) {
            continue;
        }
        if (c->state != CONN_UP && now_ns >= c->deadline_ns) {
            raft_conn_fail(c, "it did not complete the handshake in time");
        } else if (now_ns > c->read_ns + NET_STALL_MS * UINT64_C(1000000) &&
                   (c->head_len > 0 || (c->secured && raft_tls_is_within_record(c->tls)))) {
            raft_conn_fail(c, "it stopped in the middle of a message");
        } else if (c->state == CONN_UP && raft_net_removed(self, c->peer_id)) {
            raft_conn_refuse(c, REFUSED_REMOVED, "it is no longer a member of this cluster");
        }
    }
}

void raft_net_close(struct raft_plugin *self)
{
    struct raft_net *net = &self->net;

    net->closed = 1;
    if (net->listener_open) {
        net->listener_open = 0;
        uv_close((uv_handle_t *)&net->listener, NULL);
    }
    while (net->links != NULL) {
        raft_link_remove(net->links);
    }
    for (struct raft_conn *c = LIST_FIRST(&net->conns); c != NULL; c = LIST_NEXT(c, others)) {
        for (struct raft_out *out = c->out; out != NULL; out = out->next) {
            if (out->req != NULL) {
                raft_shim_drop_send(&self->shim, out->req, out->cb, RAFT_CANCELED);
                out->req = NULL;
            }
        }
        raft_conn_close(c);
    }
}
