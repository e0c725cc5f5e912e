/* SPDX-License-Identifier: MIT
 *
 * The bytes of a connection, with or without TLS; see conn.h. */
#define _GNU_SOURCE /* TCP_KEEPIDLE, POLLRDHUP */
#include <errno.h>
#include <netinet/in.h>
#include <netinet/tcp.h>
#include <poll.h>
#include <sys/socket.h>
#include <unistd.h>

#include "conn.h"

#define KEEPALIVE_S 60 /* so that a blocked client whose machine has vanished is noticed */

static void option_set(int fd, int level, int name, int value)
{
    (void)setsockopt(fd, level, name, &value, sizeof value); /* it works without them, too */
}

int socket_open(struct conn *c)
{
    struct resp *r = c->hub->resp;

    option_set(c->fd, IPPROTO_TCP, TCP_NODELAY, 1);
    option_set(c->fd, SOL_SOCKET, SO_KEEPALIVE, 1);
    option_set(c->fd, IPPROTO_TCP, TCP_KEEPIDLE, KEEPALIVE_S);
    option_set(c->fd, IPPROTO_TCP, TCP_KEEPINTVL, KEEPALIVE_S / 6);
    if (r->tls.files == NULL) {
        return 0;
    }
    if (gnutls_init(&c->tls, GNUTLS_SERVER | GNUTLS_NONBLOCK | GNUTLS_NO_SIGNAL) < 0) {
        c->tls = NULL;
        return KVS_ENOMEM;
    }
    c->credentials = tls_store_ref(&r->tls);
    tls_client_demand(c->tls, &r->files);
    gnutls_transport_set_int(c->tls, c->fd);
    return gnutls_priority_set(c->tls, r->priority) == 0 &&
                   gnutls_credentials_set(c->tls, GNUTLS_CRD_CERTIFICATE, c->credentials->server) ==
                       0
               ? 0
               : KVS_ENOMEM;
}

int socket_handshake(struct conn *c, uint32_t *ret_events)
{
    int rc;

    if (c->tls == NULL) {
        return 0;
    }
    do {
        rc = gnutls_handshake(c->tls);
    } while (rc == GNUTLS_E_INTERRUPTED || rc == GNUTLS_E_WARNING_ALERT_RECEIVED);
    if (rc == GNUTLS_E_AGAIN) {
        *ret_events = gnutls_record_get_direction(c->tls) == 1 ? KVS_WATCH_WRITE : KVS_WATCH_READ;
        return KVS_EBUSY;
    }
    if (rc < 0) {
        tls_refusal_report(c->hub->host, rc, "resp", c->peer);
        (void)gnutls_alert_send_appropriate(c->tls, rc);
        KVS_LOG(c->hub->host, KVS_LOG_DEBUG, "handshake_failed", "peer=%s reason='%s'", c->peer,
                gnutls_strerror(rc));
        return KVS_EACCES;
    }
    return 0;
}

static ssize_t outcome(ssize_t n)
{
    if (n < 0) {
        errno = n == GNUTLS_E_AGAIN || n == GNUTLS_E_INTERRUPTED ? EAGAIN : EIO;
        return -1;
    }
    return n;
}

static ssize_t counted(struct conn *c, enum total calls, enum total bytes, ssize_t n)
{
    if (n > 0) {
        counter_add(&c->hub->stats.totals[calls], 1);
        counter_add(&c->hub->stats.totals[bytes], (uint64_t)n);
    }
    return n;
}

/* A buffer of READ_SIZE takes a whole record, so nothing stays behind in GnuTLS. */
ssize_t socket_recv(struct conn *c, void *buf, size_t size)
{
    return counted(c, TOTAL_READS, TOTAL_INPUT,
                   c->tls == NULL ? recv(c->fd, buf, size, 0)
                                  : outcome(gnutls_record_recv(c->tls, buf, size)));
}

ssize_t socket_send(struct conn *c, const void *buf, size_t len)
{
    ssize_t n;

    if (c->tls == NULL) {
        return counted(c, TOTAL_WRITES, TOTAL_OUTPUT, send(c->fd, buf, len, MSG_NOSIGNAL));
    }
    /* A call without data sends what GnuTLS has kept, and returns its length. */
    n = c->has_unsent ? gnutls_record_send(c->tls, NULL, 0) : gnutls_record_send(c->tls, buf, len);
    c->has_unsent = n == GNUTLS_E_AGAIN || n == GNUTLS_E_INTERRUPTED;
    return counted(c, TOTAL_WRITES, TOTAL_OUTPUT, outcome(n));
}

int socket_has_ended(const struct conn *c)
{
    struct pollfd p = {.fd = c->fd, .events = POLLRDHUP};

    return poll(&p, 1, 0) > 0;
}

void socket_shut(struct conn *c)
{
    if (c->is_shut) {
        return;
    }
    c->is_shut = 1;
    if (c->tls != NULL) {
        (void)gnutls_bye(c->tls, GNUTLS_SHUT_WR); /* sends only what the socket accepts now */
    }
    (void)shutdown(c->fd, SHUT_WR);
}

void socket_close(struct conn *c)
{
    if (c->tls != NULL) {
        if (c->state == CONN_CLOSING) {
            socket_shut(c);
        }
        gnutls_deinit(c->tls);
        tls_store_unref(&c->hub->resp->tls, c->credentials);
        c->tls = NULL;
    }
    (void)close(c->fd);
}
