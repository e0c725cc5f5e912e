/* SPDX-License-Identifier: MIT
 *
 * TLS: certificate and key from PEM files, renewed on SIGHUP; client certificates are checked
 * against a configured CA. See rest_private.h.
 *
 * libmicrohttpd loads a certificate only when it starts. So each session gets the credentials that
 * were loaded last, before its handshake begins. */
#include <errno.h>
#include <gnutls/abstract.h>
#include <netinet/in.h>
#include <netinet/tcp.h>
#include <poll.h>
#include <sys/socket.h>

#include "rest_private.h"

struct tls {
    struct kvs_tls_store store;
    struct MHD_OptionItem options[3];
};

/* libmicrohttpd does not start without a certificate or this callback. It is never called, because
 * tls_begin replaces the credentials that it belongs to. */
static int no_certificate(gnutls_session_t session, const gnutls_datum_t *ca_names, int ca_count,
                          const gnutls_pk_algorithm_t *algorithms, int algorithm_count,
                          gnutls_pcert_st **ret_chain, unsigned int *ret_len,
                          gnutls_privkey_t *ret_key)
{
    (void)session;
    (void)ca_names;
    (void)ca_count;
    (void)algorithms;
    (void)algorithm_count;
    *ret_chain = NULL;
    *ret_len = 0;
    *ret_key = NULL;
    return -1;
}

int tls_new(const struct kvs_host *host, const struct rest_conf *conf, struct tls **ret_tls,
            struct kvs_error *err)
{
    gnutls_certificate_retrieve_function2 *callback = no_certificate;
    struct tls *tls;
    int rc;

    *ret_tls = NULL;
    if (conf->tls.certificate[0] == '\0') {
        return 0;
    }
    tls = kvs_xcalloc(host, &rest_memory, sizeof *tls);
    kvs_tls_store_init(&tls->store, host, "rest", &conf->tls);
    kvs_tls_store_place(&tls->store, &conf->advertise, &conf->listen);
    tls->options[0].option = MHD_OPTION_HTTPS_CERT_CALLBACK;
    memcpy(&tls->options[0].ptr_value, &callback, sizeof callback);
    tls->options[1].option =
        conf->tls_min_version == TLS_MIN_1_0 ? MHD_OPTION_END : MHD_OPTION_HTTPS_PRIORITIES;
    tls->options[1].ptr_value = (void *)(uintptr_t)KVS_TLS_PRIORITY;
    tls->options[2].option = MHD_OPTION_END;
    rc = kvs_tls_store_load(&tls->store, err);
    if (rc != 0) {
        tls_free(tls);
        return rc;
    }
    *ret_tls = tls;
    return 0;
}

int tls_reload(struct tls *tls, struct kvs_error *err)
{
    return kvs_tls_store_load(&tls->store, err);
}

void tls_free(struct tls *tls)
{
    if (tls != NULL) {
        kvs_tls_store_fini(&tls->store);
        kvs_free(tls->store.host, &rest_memory, tls, sizeof *tls);
    }
}

const struct MHD_OptionItem *tls_options(struct tls *tls)
{
    return tls->options;
}

static int on_message(gnutls_session_t session, unsigned type, unsigned when, unsigned is_incoming,
                      const gnutls_datum_t *message)
{
    struct connection *c = gnutls_transport_get_ptr(session);

    (void)when;
    (void)message;
    if (type == GNUTLS_HANDSHAKE_FINISHED && is_incoming) {
        handshake_note(c, 0);
        c->handshake.mhd = NULL;
        /* Nothing else acknowledges this message, and a client may hold its request until then. */
        (void)setsockopt(c->fd, IPPROTO_TCP, TCP_QUICKACK, &(int){1}, sizeof(int));
    }
    c->is_writing_tickets = type == GNUTLS_HANDSHAKE_NEW_SESSION_TICKET && !is_incoming &&
                            gnutls_protocol_get_version(session) == GNUTLS_TLS1_3;
    return 0;
}

/* libmicrohttpd writes the headers of a response as one record, and the body as further ones. Each
 * would become a packet, and wake the client. Returns MSG_MORE if another record is sure to follow
 * this one: records are longer than their contents, so the end of the body is never held back. */
static int more_after(struct connection *c, size_t size)
{
    if (!c->is_head_next) {
        c->body_left -= size < c->body_left ? size : c->body_left;
    }
    c->is_head_next = 0;
    return c->body_left > 0 ? MSG_MORE : 0;
}

/* Tickets wait for the first response, as in kvs_tls_send. libmicrohttpd creates the session, so
 * GnuTLS cannot be told that. All that it writes from a ticket up to its next read are tickets. */
static ssize_t push(gnutls_transport_ptr_t to, const void *data, size_t size)
{
    struct connection *c = to;
    ssize_t n;

    if (c->is_writing_tickets) {
        kvs_buf_append(&c->tickets, data, size);
        errno = ENOMEM;
        return c->tickets.failed ? -1 : (ssize_t)size;
    }
    while (c->tickets.len > 0) {
        n = send(c->fd, c->tickets.ptr, c->tickets.len, MSG_NOSIGNAL | MSG_MORE);
        if (n < 0) {
            return n;
        }
        kvs_buf_drop(&c->tickets, (size_t)n);
    }
    kvs_buf_fini(&c->tickets);
    n = send(c->fd, data, size, MSG_NOSIGNAL | more_after(c, size));
    c->server->progress |= n > 0;
    return n;
}

static ssize_t pull(gnutls_transport_ptr_t from, void *data, size_t size)
{
    struct connection *c = from;
    ssize_t n = recv(c->fd, data, size, 0);

    c->is_writing_tickets = 0;
    handshake_note(c, n < 0 && errno == EAGAIN);
    c->server->progress |= n > 0;
    return n;
}

static int pull_timeout(gnutls_transport_ptr_t from, unsigned int ms)
{
    const struct connection *c = from;
    struct pollfd fd = {.fd = c->fd, .events = POLLIN};

    return poll(&fd, 1, ms == GNUTLS_INDEFINITE_TIMEOUT ? -1 : (int)ms);
}

/* If the credentials cannot be set, the handshake fails. */
void tls_begin(struct connection *c, struct MHD_Connection *mhd)
{
    struct tls *tls = c->server->rest->tls;
    gnutls_session_t session = library_session(mhd);

    KVS_ASSERT(tls->store.host, session != NULL);
    c->credentials = kvs_tls_store_ref(&tls->store);
    (void)kvs_tls_serve(session, &tls->store, c->credentials);
    c->handshake.mhd = mhd;
    kvs_buf_init(&c->tickets, tls->store.host, &rest_memory);
    gnutls_handshake_set_hook_function(session, GNUTLS_HANDSHAKE_ANY, GNUTLS_HOOK_PRE, on_message);
    gnutls_transport_set_ptr(session, c);
    gnutls_transport_set_push_function(session, push);
    gnutls_transport_set_pull_function(session, pull);
    gnutls_transport_set_pull_timeout_function(session, pull_timeout);
}

/* libmicrohttpd then only frees the session, which does not read the credentials. */
void tls_end(struct connection *c)
{
    handshake_note(c, 0);
    kvs_buf_fini(&c->tickets);
    kvs_tls_store_unref(&c->server->rest->tls->store, c->credentials);
}

int tls_client_ok(struct connection *c, struct MHD_Connection *mhd)
{
    const struct kvs_tls_files *files = c->server->rest->tls->store.files;
    gnutls_session_t session = library_session(mhd);

    if (files->client_ca[0] != '\0' && session != NULL &&
        kvs_tls_client_certificate(session).len > 0) {
        c->session = session;
    }
    if (c->session != NULL && kvs_tls_client_is_trusted(session)) {
        c->certificate = kvs_tls_client_certificate(session);
    }
    if (files->client_ca[0] == '\0' || files->is_optional || c->certificate.len > 0) {
        return 1;
    }
    c->needs_secret = c->session != NULL && kvs_tls_client_is_server(session);
    return (int)c->needs_secret;
}

int tls_is_withdrawn(struct connection *c)
{
    return kvs_tls_client_is_withdrawn(c->session, &c->server->rest->tls->store, c->credentials,
                                       &c->trust_mark);
}
