/* SPDX-License-Identifier: MIT
 *
 * consensus-raft: a connection to another member: TLS, frames in both directions, the handshake;
 * see net.h. */
#include <inttypes.h>
#include <stdio.h>
#include <sys/socket.h>

#include "kvs/access.h"
#include "kvs/batch.h"
#include "kvs/net.h"
#include "raft_private.h"
#include "tls.h"

#define BODY_STEP         (1u << 20)
#define REFUSED_LINGER_MS 1000u
#define TLS_HANDSHAKE     22u /* first byte sent by a TLS client */

/* Names the peer in log lines: by its id if it has sent one, otherwise by its address. */
static const char *peer_text(const struct raft_conn *c, char text[RAFT_ADDRESS_SIZE])
{
    struct sockaddr_storage addr;
    int len = sizeof addr;

    (void)snprintf(text, RAFT_ADDRESS_SIZE, "%s", "unknown");
    if (c->link != NULL) {
        (void)snprintf(text, RAFT_ADDRESS_SIZE, "%s", c->link->address);
    } else if (c->peer.from[0] != '\0') {
        (void)snprintf(text, RAFT_ADDRESS_SIZE, "%s",
                       c->peer.address[0] != '\0' ? c->peer.address : c->peer.from);
    } else if (uv_tcp_getpeername(&c->tcp, (struct sockaddr *)&addr, &len) == 0) {
        kvs_address_text((struct sockaddr *)&addr, (socklen_t)len, text, RAFT_ADDRESS_SIZE);
        *strrchr(text, ':') = '\0'; /* each attempt has another port */
    }
    return text;
}

/* ---- connections ----------------------------------------------------------------------------- */

void raft_out_free(struct raft_out *out)
{
    raft_free(out->bytes);
    raft_free(out);
}

static uint64_t after_ms(const struct raft_plugin *self, uint64_t ms)
{
    return kvs_mono_ns(self->host) + ms * 1000000u;
}

struct raft_conn *raft_conn_new(struct raft_plugin *self, struct raft_link *link)
{
    struct raft_conn *c = kvs_calloc(self->host, &raft_memory, sizeof *c);

    if (c == NULL || raft_tls_new(self->host, link == NULL, &c->tls) != 0) {
        kvs_free(self->host, &raft_memory, c, sizeof *c);
        return NULL;
    }
    c->self = self;
    c->link = link;
    c->inbound = link == NULL;
    c->peer_id = link == NULL ? 0 : link->id;
    c->out_tail = &c->out;
    c->deadline_ns = after_ms(self, NET_GREETING_MS);
    (void)uv_tcp_init(&self->loop, &c->tcp);
    c->tcp.data = c;
    LIST_INSERT_HEAD(&self->net.conns, c, others);
    self->net.conn_count += c->inbound;
    return c;
}

static void on_closed(uv_handle_t *handle)
{
    struct raft_conn *c = handle->data;

    LIST_REMOVE(c, others);
    c->self->net.conn_count -= c->inbound;
    raft_free(c->body);
    raft_tls_free(c->tls);
    kvs_free(c->self->host, &raft_memory, c, sizeof *c);
}

void raft_conn_close(struct raft_conn *c)
{
    if (!c->closing) {
        c->closing = 1;
        uv_close((uv_handle_t *)&c->tcp, on_closed);
    }
}

void raft_conn_fail(struct raft_conn *c, const char *text)
{
    char peer[RAFT_ADDRESS_SIZE];

    if (c->link != NULL) {
        raft_link_down(c->link, 0, "%s", text);
        return;
    }
    if (c->state != CONN_REFUSED) {
        raft_net_complain(c->self, "peer_dropped", peer_text(c, peer), text);
    }
    raft_conn_close(c);
}

/* Called when the peer has closed the connection. If it is the leader, it may have died, so the
 * election starts before the usual timeout. */
static void conn_ended(struct raft_conn *c, int status)
{
    struct raft_plugin *self = c->self;
    raft_id id = c->state == CONN_UP ? c->peer_id : 0;

    if (c->link != NULL) {
        int early = c->tls != NULL && !c->secured;

        raft_link_down(
            c->link, 0, "%s%s", status == UV_EOF ? "it disconnected" : uv_strerror(status),
            early ? ": does it have the same node.access.cluster_secret_file as this server?" : "");
    } else {
        raft_conn_close(c);
    }
    if (id != 0 && self->raft_started && !self->closing) {
        raft_shim_leader_gone(&self->shim, id);
    }
}

/* ---- writing --------------------------------------------------------------------------------- */

static void on_written(uv_write_t *req, int status)
{
    struct raft_out *out = KVS_CONTAINER_OF(req, struct raft_out, write);
    struct raft_conn *c = out->conn;

    c->out = out->next;
    if (c->out == NULL) {
        c->out_tail = &c->out;
    }
    if (c->link != NULL) {
        raft_link_sent(c->link, out);
    }
    if (out->req != NULL) {
        out->cb(out->req, status == 0 ? 0 : RAFT_NOCONNECTION);
    }
    raft_out_free(out);
    if (status != 0 && !c->closing) {
        raft_conn_fail(c, uv_strerror(status));
    }
}

/* Sends encrypted or plain bytes. wire_len is 0 if encrypting them has failed. */
static void conn_send(struct raft_conn *c, struct raft_out *take_out)
{
    uv_buf_t buf = uv_buf_init((char *)take_out->bytes, (unsigned)take_out->wire_len);
    struct raft_out **tail = c->out_tail;

    take_out->conn = c;
    take_out->next = NULL;
    *tail = take_out;
    c->out_tail = &take_out->next;
    if (take_out->wire_len > 0 &&
        uv_write(&take_out->write, (uv_stream_t *)&c->tcp, &buf, 1, on_written) == 0) {
        return;
    }
    *tail = NULL; /* the frame is lost; the next read reports the reason */
    c->out_tail = tail;
    if (c->link != NULL) {
        raft_link_sent(c->link, take_out);
    }
    if (take_out->req != NULL) {
        raft_shim_drop_send(&c->self->shim, take_out->req, take_out->cb, RAFT_NOCONNECTION);
    }
    raft_out_free(take_out);
}

/* Encrypts a frame. If that fails, the peer could not decrypt the following frames either, so the
 * connection is shut down, and the next read reports it. */
static void conn_encrypt(struct raft_conn *c, struct raft_out *out)
{
    int rc = raft_tls_write(c->tls, out->bytes, out->len);
    uv_os_fd_t fd;

    raft_free(out->bytes);
    out->bytes = raft_tls_take(c->tls, &out->wire_len);
    if (rc != 0) {
        out->wire_len = 0;
        if (uv_fileno((uv_handle_t *)&c->tcp, &fd) == 0) {
            (void)shutdown(fd, SHUT_RDWR);
        }
    }
}

void raft_conn_write(struct raft_conn *c, struct raft_out *take_out)
{
    take_out->wire_len = take_out->len;
    if (c->tls != NULL) {
        conn_encrypt(c, take_out);
    }
    conn_send(c, take_out);
}

/* Sends a frame of the handshake. */
static void conn_say(struct raft_conn *c, int rc, uint8_t *bytes, size_t len)
{
    struct raft_out *out = rc != 0 ? NULL : raft_calloc(1, sizeof *out);

    if (out == NULL) {
        if (rc == 0) {
            raft_free(bytes);
        }
        raft_conn_fail(c, "out of memory");
        return;
    }
    out->bytes = bytes;
    out->len = len;
    if (c->link != NULL) {
        c->link->queued += len;
    }
    raft_conn_write(c, out);
}

static void conn_hello(struct raft_conn *c, uint32_t type, const char *to)
{
    struct raft_plugin *self = c->self;
    struct raft_hello h = {.cluster = self->identity.cluster, .instance = self->identity.instance};
    uint8_t *bytes = NULL;
    size_t len = 0;
    int rc;

    h.level = atomic_load_explicit(&self->own_level, memory_order_relaxed);
    (void)snprintf(h.from, sizeof h.from, "%s", self->id);
    (void)snprintf(h.address, sizeof h.address, "%s", self->address);
    (void)snprintf(h.to, sizeof h.to, "%s", to);
    rc = raft_hello_encode(type, &h, &bytes, &len);
    conn_say(c, rc, bytes, len);
}

void raft_conn_refuse(struct raft_conn *c, uint32_t code, const char *text)
{
    char peer[RAFT_ADDRESS_SIZE];
    uint8_t *bytes = NULL;
    size_t len = 0;
    int rc;

    raft_net_complain(c->self, "peer_refused", peer_text(c, peer), text);
    c->state = CONN_REFUSED;
    c->deadline_ns = after_ms(c->self, REFUSED_LINGER_MS);
    rc = raft_refusal_encode(code, text, &bytes, &len);
    conn_say(c, rc, bytes, len);
}

/* ---- handshake ------------------------------------------------------------------------------- */

/* Accepts an incoming connection. It replaces earlier ones of the same peer. */
static void conn_accept(struct raft_conn *c)
{
    struct raft_link *l = raft_net_link(c->self, c->peer_id);

    for (struct raft_conn *o = LIST_FIRST(&c->self->net.conns); o != NULL;
         o = LIST_NEXT(o, others)) {
        if (o != c && o->inbound && o->state == CONN_UP && o->peer_id == c->peer_id) {
            raft_conn_close(o); /* rule 10: only one connection keeps messages in order */
        }
    }
    c->state = CONN_UP;
    c->heard_ns = kvs_mono_ns(c->self->host);
    if (l != NULL && l->state == LINK_IDLE) {
        l->retry_ns = 0; /* the peer is up again, so connect to it now */
    }
    conn_hello(c, FRAME_WELCOME, c->peer.from);
}

static void on_hello(struct raft_conn *c, const uint8_t *body, size_t len)
{
    char text[RAFT_REFUSAL_SIZE], peer[RAFT_ID_SIZE], host_port[128];
    uint32_t code;

    if (raft_hello_decode(body, len, &c->peer) != 0 ||
        raft_address_split(c->peer.address, peer, host_port) != 0 ||
        strcmp(peer, c->peer.from) != 0) {
        c->peer.from[0] = '\0';
        raft_conn_fail(c, "it sent a damaged hello");
        return;
    }
    c->peer_id = raft_id_of(c->peer.from);
    c->peer.level = c->frame.level;
    code = raft_net_check(c->self, &c->peer, 1, text);
    if (code != 0) {
        raft_conn_refuse(c, code, text);
        return;
    }
    conn_accept(c);
}

static void on_welcome(struct raft_conn *c, const uint8_t *body, size_t len)
{
    char text[RAFT_REFUSAL_SIZE];
    struct raft_hello h;
    uint32_t code;

    if (raft_hello_decode(body, len, &h) != 0) {
        raft_conn_fail(c, "it sent a damaged welcome");
        return;
    }
    h.level = c->frame.level;
    if (strcmp(h.from, c->link->peer) != 0) {
        code = REFUSED_ID;
        (void)snprintf(text, sizeof text, "expected '%s', found '%s'", c->link->peer, h.from);
    } else {
        code = raft_net_check(c->self, &h, 0, text);
    }
    if (code != 0) {
        /* raft_conn_refuse logs the reason, so the link need not. */
        (void)snprintf(c->link->told, sizeof c->link->told, "%s", text);
        raft_conn_refuse(c, code, text);
        if (c->link != NULL) {
            raft_link_down(c->link, code, "%s", text);
        }
        return;
    }
    c->state = CONN_UP;
    raft_link_up(c->link, &h);
}

static void on_refused(struct raft_conn *c, const uint8_t *body, size_t len)
{
    char text[RAFT_REFUSAL_SIZE], peer[RAFT_ADDRESS_SIZE];
    uint32_t code;

    if (raft_refusal_decode(body, len, &code, text) != 0) {
        raft_conn_fail(c, "it sent a damaged refusal");
        return;
    }
    if (c->link != NULL) {
        raft_link_down(c->link, code == 0 ? REFUSED_FAILED : code, "%s", text);
        return;
    }
    (void)snprintf(c->self->net.refusal, sizeof c->self->net.refusal, "%s", text);
    raft_net_complain(c->self, "peer_refused_us", peer_text(c, peer), text);
    raft_conn_close(c);
}

/* ---- TLS ------------------------------------------------------------------------------------- */

/* Sends what the TLS library has produced, such as its handshake messages. */
static void tls_flush(struct raft_conn *c)
{
    size_t len = 0;
    uint8_t *bytes = raft_tls_take(c->tls, &len);
    struct raft_out *out = bytes == NULL ? NULL : raft_calloc(1, sizeof *out);

    if (out != NULL) {
        out->bytes = bytes;
        out->wire_len = len;
        conn_send(c, out);
    } else if (bytes != NULL) {
        raft_free(bytes);
        raft_conn_fail(c, "out of memory");
    }
}

/* Tells the audit trail of a caller that lacks the cluster's secret. */
static void impostor_report(const struct raft_conn *c)
{
    char peer[RAFT_ADDRESS_SIZE];

    if (c->inbound) {
        kvs_audit(c->self->host, &(struct kvs_audit_event){.size = sizeof(struct kvs_audit_event),
                                                           .level = KVS_AUDIT_CHANGES,
                                                           .status = 401,
                                                           .is_refused = 1,
                                                           .from = peer_text(c, peer),
                                                           .transport = "raft",
                                                           .action = "cluster.call"});
    }
}

static void tls_shake(struct raft_conn *c)
{
    char text[RAFT_REFUSAL_SIZE];
    int rc = raft_tls_shake(c->tls, text, sizeof text);

    tls_flush(c); /* even after a failure, so that the peer learns the reason */
    if (c->closing || rc == 0) {
        return;
    }
    if (rc < 0) {
        impostor_report(c);
        raft_conn_fail(c, text);
        return;
    }
    c->secured = 1;
    if (c->link != NULL) {
        conn_hello(c, FRAME_HELLO, c->link->peer);
    }
}

void raft_conn_begin(struct raft_conn *c)
{
    if (c->tls != NULL) {
        tls_shake(c);
    } else {
        conn_hello(c, FRAME_HELLO, c->link->peer);
    }
}

/* Whether the peer sends plain frames instead of TLS, because it has no secret. */
static int is_plain(const struct raft_conn *c, const uint8_t *data, size_t n)
{
    return c->inbound && !c->secured && n >= 4 && memcmp(data, "KVR1", 4) == 0;
}

static void refuse_plain(struct raft_conn *c)
{
    raft_tls_free(c->tls);
    c->tls = NULL;
    impostor_report(c);
    raft_conn_refuse(
        c, REFUSED_SECRET,
        "this cluster uses a secret: set node.access.cluster_secret_file as on the other servers");
}

/* ---- messages -------------------------------------------------------------------------------- */

/* Makes a new member join the cluster of the first leader that contacts it. This is permanent. */
static int adopt_cluster(struct raft_conn *c)
{
    struct raft_plugin *self = c->self;
    struct kvs_error err = {0};

    if (self->identity.cluster != 0) {
        return 0;
    }
    self->identity.cluster = c->peer.cluster;
    if (raft_data_save(self, &err) != 0) {
        raft_shim_fail(&self->shim, "%s", err.msg);
        return -1;
    }
    KVS_LOG(self->host, KVS_LOG_INFO, "joined", "cluster=%016" PRIx64 " by='%s'",
            self->identity.cluster, c->peer.address);
    return 0;
}

static void on_message(struct raft_conn *c, uint8_t *take_body, size_t len)
{
    struct raft_plugin *self = c->self;
    struct raft_append_entries sent = {0};
    struct raft_message m;
    int rc;

    if (!self->raft_started || self->closing || self->shim.dead || adopt_cluster(c) != 0) {
        raft_free(take_body);
        return;
    }
    rc = raft_message_decode(c->frame.type, take_body, len, &m);
    if (rc == KVS_ENOMEM) {
        return; /* as if the message had been lost */
    }
    if (rc != 0 || (m.type == RAFT_IO_REQUEST_VOTE && m.request_vote.candidate_id != c->peer_id)) {
        raft_conn_fail(c, "it sent a damaged message");
        return;
    }
    c->heard_ns = kvs_mono_ns(self->host);
    m.server_id = c->peer_id;
    m.server_address = c->peer.address;
    sent = m.type == RAFT_IO_APPEND_ENTRIES ? m.append_entries : sent; /* the library changes m */
    self->net.recv(&self->io, &m);
    if (sent.term != 0 && sent.term == self->raft.current_term &&
        sent.leader_commit <= self->raft.last_applied) {
        raft_current(self);
    }
}

static void on_round_frame(struct raft_conn *c, const uint8_t *body, size_t len)
{
    struct raft_round round;

    if (raft_round_decode(body, len, &round) != 0) {
        raft_conn_fail(c, "it sent a damaged message");
        return;
    }
    raft_confirm_take(c->self, c->peer_id, c->frame.type, &round);
}

/* Handles a frame that is complete and has a valid checksum. */
static void conn_frame(struct raft_conn *c)
{
    uint8_t *body = c->body;
    size_t len = c->frame.len;
    uint32_t type = c->frame.type;

    c->body = NULL;
    c->body_len = c->body_cap = 0;
    c->head_len = 0;
    if (c->inbound && c->state == CONN_UP && type < FRAME_HELLO) {
        on_message(c, body, len);
        return;
    }
    if (type == FRAME_HELLO && c->inbound && c->state == CONN_GREETING) {
        on_hello(c, body, len);
    } else if (type == FRAME_WELCOME && c->link != NULL && c->state == CONN_GREETING) {
        on_welcome(c, body, len);
    } else if ((type == FRAME_ASK || type == FRAME_ANSWER) && c->inbound && c->state == CONN_UP) {
        on_round_frame(c, body, len);
    } else if (type == FRAME_REPORT && c->inbound && c->state == CONN_UP &&
               raft_report_decode(body, len, &c->report) == 0) {
        raft_progress_take(c);
    } else if (type == FRAME_REFUSED && c->state != CONN_REFUSED) {
        on_refused(c, body, len);
    } else if (c->state != CONN_REFUSED) {
        raft_conn_fail(c, "it sent an unexpected message");
    }
    raft_free(body);
}

static void conn_head(struct raft_conn *c)
{
    int rc = raft_frame_parse(c->head, &c->frame);
    char text[RAFT_REFUSAL_SIZE];

    if (rc == KVS_EFORMAT) {
        (void)snprintf(text, sizeof text, "it speaks protocol version %u, '%s' speaks version %u",
                       c->frame.version, c->self->id, RAFT_PROTOCOL);
        if (c->link != NULL) {
            raft_link_down(c->link, REFUSED_VERSION, "%s", text);
        } else {
            raft_conn_refuse(c, REFUSED_VERSION, text);
        }
    } else if (rc == KVS_ETOOBIG) {
        raft_conn_fail(c, "it sent a message that is too large");
    } else if (rc != 0 && c->head[0] == TLS_HANDSHAKE) {
        raft_conn_fail(c, "it uses a cluster secret, but this server does not: copy the "
                          "secret's file here, and set node.access.cluster_secret_file");
    } else if (rc != 0) {
        raft_conn_fail(c, "it does not speak the Raft protocol of this cluster");
    } else if (c->state == CONN_GREETING && c->frame.type < FRAME_HELLO) {
        raft_conn_fail(c, "it sent a message before the handshake");
    }
}

/* ---- reading --------------------------------------------------------------------------------- */

/* Makes room for received bytes. Memory grows with the bytes that arrive, since the announced
 * length cannot be trusted. */
static int body_reserve(struct raft_conn *c, size_t n)
{
    size_t cap = c->body_cap == 0 ? BODY_STEP : 2 * c->body_cap;
    uint8_t *body;

    if (c->body_len + n <= c->body_cap) {
        return 0;
    }
    cap = cap < c->body_len + n ? c->body_len + n : cap;
    cap = cap < c->frame.len ? cap : c->frame.len;
    body = raft_realloc(c->body, cap);
    if (body == NULL) {
        return KVS_ENOMEM;
    }
    c->body = body;
    c->body_cap = cap;
    return 0;
}

static size_t feed_head(struct raft_conn *c, const uint8_t *data, size_t n)
{
    size_t take = sizeof c->head - c->head_len < n ? sizeof c->head - c->head_len : n;

    memcpy(c->head + c->head_len, data, take);
    c->head_len += take;
    if (c->head_len == sizeof c->head) {
        conn_head(c);
        if (!c->closing && c->state != CONN_REFUSED && c->frame.len == 0) {
            conn_frame(c);
        }
    }
    return take;
}

static size_t feed_body(struct raft_conn *c, const uint8_t *data, size_t n)
{
    size_t take = c->frame.len - c->body_len < n ? c->frame.len - c->body_len : n;

    if (body_reserve(c, take) != 0) {
        raft_conn_fail(c, "out of memory");
        return n;
    }
    memcpy(c->body + c->body_len, data, take);
    c->body_len += take;
    if (c->body_len == c->frame.len) {
        if (kvs_crc32c(0, c->body, c->body_len) != c->frame.crc) {
            raft_conn_fail(c, "it sent a message with a wrong checksum");
            return n;
        }
        conn_frame(c);
    }
    return take;
}

static void on_alloc(uv_handle_t *handle, size_t size, uv_buf_t *buf)
{
    struct raft_conn *c = handle->data;

    (void)size;
    *buf = uv_buf_init((char *)c->self->net.read_buf, NET_READ_SIZE);
}

static void conn_feed(struct raft_conn *c, const uint8_t *data, size_t n)
{
    size_t at = 0;

    while (at < n && !c->closing && c->state != CONN_REFUSED) {
        at += c->head_len < sizeof c->head ? feed_head(c, data + at, n - at)
                                           : feed_body(c, data + at, n - at);
    }
}

static void tls_feed(struct raft_conn *c, const uint8_t *data, size_t n)
{
    uint8_t *plain = c->self->net.plain_buf;
    int got = 0;

    raft_tls_give(c->tls, data, n);
    if (!c->secured) {
        tls_shake(c);
    }
    while (c->secured && !c->closing && c->state != CONN_REFUSED &&
           (got = raft_tls_read(c->tls, plain, NET_PLAIN_SIZE)) > 0) {
        conn_feed(c, plain, (size_t)got);
    }
    if (got < 0 && !c->closing) {
        raft_conn_fail(c, "it closed the connection");
    }
}

static void on_read(uv_stream_t *stream, ssize_t n, const uv_buf_t *buf)
{
    struct raft_conn *c = stream->data;
    const uint8_t *data = (const uint8_t *)buf->base;

    if (n < 0) {
        conn_ended(c, (int)n);
        return;
    }
    c->read_ns = kvs_mono_ns(c->self->host);
    if (c->state == CONN_UP && c->self->raft_started) {
        /* If this peer is the leader, it is alive, even if it takes a long time to send a
         * snapshot. */
        raft_shim_leader_alive(&c->self->shim, c->peer_id);
    }
    if (c->tls != NULL && is_plain(c, data, (size_t)n)) {
        refuse_plain(c);
    } else if (c->tls != NULL) {
        tls_feed(c, data, (size_t)n);
    } else {
        conn_feed(c, data, (size_t)n);
    }
}

int raft_conn_read(struct raft_conn *c)
{
    return uv_read_start((uv_stream_t *)&c->tcp, on_alloc, on_read);
}
