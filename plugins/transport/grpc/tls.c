/* SPDX-License-Identifier: MIT
 *
 * TLS with GnuTLS, the library that libmicrohttpd uses, too; see grpc_private.h.
 *
 * ALPN must select HTTP/2. A server asks for a client certificate if tls.client_ca is set. A client
 * checks that the peer's certificate was issued for the name of the peer and signed by tls.peer_ca.
 * SIGHUP loads new credentials for later connections. */
#include "grpc_private.h"

int tls_open(struct link *l)
{
    static const gnutls_datum_t H2 = {(unsigned char *)(uintptr_t) "h2", 2};
    struct grpc *grpc = l->hub->grpc;
    struct secure *s;
    int rc;

    if (grpc->tls.files == NULL) {
        return KVS_EINVAL;
    }
    s = l->secure = kvs_xcalloc(grpc->host, &grpc_memory, sizeof *s);
    if (kvs_tls_open(&s->tls, &grpc->tls, l->is_client ? GNUTLS_CLIENT : GNUTLS_SERVER, l->fd) !=
        0) {
        return KVS_ENOMEM;
    }
    kvs_tls_admit_servers(&s->tls);
    rc = gnutls_alpn_set_protocols(s->tls.session, &H2, 1, GNUTLS_ALPN_MANDATORY);
    if (l->is_client) {
        (void)kvs_names_split(l->endpoint, s->host, l->port);
        if (strspn(s->host, "0123456789.:abcdef") != strlen(s->host)) {
            rc |= gnutls_server_name_set(s->tls.session, GNUTLS_NAME_DNS, s->host, strlen(s->host));
        }
        gnutls_session_set_verify_cert(s->tls.session, s->host, 0);
    }
    return rc == 0 ? 0 : KVS_ENOMEM;
}

void tls_bye(struct link *l)
{
    if (l->secure != NULL) {
        /* Sends only what the socket accepts now. */
        (void)gnutls_bye(l->secure->tls.session, GNUTLS_SHUT_WR);
    }
}

void tls_close(struct link *l)
{
    if (l->secure == NULL) {
        return;
    }
    kvs_tls_close(&l->secure->tls);
    kvs_free(l->hub->grpc->host, &grpc_memory, l->secure, sizeof *l->secure);
    l->secure = NULL;
    l->certificate = kvs_slice(NULL, 0);
}

int tls_handshake(struct link *l, uint32_t *ret_events, const char **ret_why)
{
    struct kvs_tls *tls = &l->secure->tls;
    gnutls_datum_t protocol = {NULL, 0};
    int rc = kvs_tls_handshake(tls, l->peer, ret_events, ret_why);

    if (rc != 0) {
        return rc;
    }
    if (gnutls_alpn_get_selected_protocol(tls->session, &protocol) < 0 || protocol.size != 2) {
        *ret_why = "the other side does not speak HTTP/2 (ALPN h2)";
        return KVS_ENOTSUP;
    }
    if (!l->is_client) {
        l->certificate = kvs_tls_client_demanded(tls->session, tls->store->files);
        l->needs_secret = l->certificate.len == 0 && kvs_tls_needs_secret(tls);
    }
    return 0;
}
