/* SPDX-License-Identifier: MIT
 *
 * The TLS of one connection; see kvs/tls.h. */
#include <errno.h>
#include <gnutls/x509.h>
#include <netinet/in.h>
#include <netinet/tcp.h>

#include "kvs/access.h"
#include "kvs/net.h"
#include "tickets.h"

#define TICKET_COUNT    2u
#define CHECK_PERIOD_NS 200000000u
#define CHECK_COUNT_MAX 64u /* in a period, since each verifies signatures */

enum unsent { UNSENT_NOTHING, UNSENT_RECORD, UNSENT_TICKETS }; /* of kvs_tls.has_unsent */

/* ---- certificates of clients ----------------------------------------------------------------- */

static int is_trusted_for(gnutls_session_t session, const char *purpose)
{
    gnutls_typed_vdata_st wanted = {GNUTLS_DT_KEY_PURPOSE_OID, (unsigned char *)(uintptr_t)purpose,
                                    0};
    unsigned status = 1;

    return gnutls_certificate_verify_peers(session, &wanted, 1, &status) == 0 && status == 0;
}

int kvs_tls_client_is_trusted(gnutls_session_t session)
{
    return is_trusted_for(session, GNUTLS_KP_TLS_WWW_CLIENT);
}

int kvs_tls_client_is_server(gnutls_session_t session)
{
    return is_trusted_for(session, GNUTLS_KP_TLS_WWW_SERVER);
}

static int is_client_or_server(gnutls_session_t session)
{
    return kvs_tls_client_is_trusted(session) || kvs_tls_client_is_server(session);
}

static int on_client_certificate(gnutls_session_t session)
{
    return kvs_tls_client_is_trusted(session) ? 0 : GNUTLS_E_CERTIFICATE_ERROR;
}

static int on_any_certificate(gnutls_session_t session)
{
    return is_client_or_server(session) ? 0 : GNUTLS_E_CERTIFICATE_ERROR;
}

struct kvs_slice kvs_tls_client_certificate(gnutls_session_t session)
{
    unsigned count = 0;
    const gnutls_datum_t *chain = gnutls_certificate_get_peers(session, &count);

    return chain == NULL || count == 0 ? kvs_slice(NULL, 0)
                                       : kvs_slice((const char *)chain[0].data, chain[0].size);
}

struct kvs_slice kvs_tls_client_demanded(gnutls_session_t session,
                                         const struct kvs_tls_files *files)
{
    return files->client_ca[0] != '\0' && kvs_tls_client_is_trusted(session)
               ? kvs_tls_client_certificate(session)
               : kvs_slice(NULL, 0);
}

static int may_check(struct kvs_tls_store *store)
{
    uint64_t period = kvs_mono_ns(store->host) / CHECK_PERIOD_NS;
    int may;

    (void)pthread_mutex_lock(&store->lock);
    store->check_count = period == store->check_period ? store->check_count + 1 : 1;
    store->check_period = period;
    may = store->check_count <= CHECK_COUNT_MAX;
    (void)pthread_mutex_unlock(&store->lock);
    return may;
}

int kvs_tls_client_is_withdrawn(gnutls_session_t session, struct kvs_tls_store *store,
                                const struct kvs_tls_credentials *held, uint32_t *trust_mark)
{
    struct kvs_tls_credentials *latest;
    int is_trusted;

    if ((*trust_mark != 0 ? *trust_mark : held->trust_mark) ==
            __atomic_load_n(&store->trust_mark, __ATOMIC_RELAXED) ||
        kvs_tls_client_certificate(session).len == 0 || !may_check(store)) {
        return 0;
    }
    latest = kvs_tls_store_ref(store);
    *trust_mark = latest->trust_mark;
    /* To replace the credentials of a session cannot fail. */
    (void)gnutls_credentials_set(session, GNUTLS_CRD_CERTIFICATE, latest->server);
    is_trusted = is_client_or_server(session);
    (void)gnutls_credentials_set(session, GNUTLS_CRD_CERTIFICATE, held->server);
    kvs_tls_store_unref(store, latest);
    return !is_trusted;
}

static void refusal_report(const struct kvs_host *host, int rc, const char *transport,
                           const char *peer)
{
    if (rc == GNUTLS_E_CERTIFICATE_REQUIRED || rc == GNUTLS_E_NO_CERTIFICATE_FOUND ||
        rc == GNUTLS_E_CERTIFICATE_ERROR || rc == GNUTLS_E_CERTIFICATE_VERIFICATION_ERROR) {
        kvs_audit(host, &(struct kvs_audit_event){
                            .size = sizeof(struct kvs_audit_event),
                            .level = KVS_AUDIT_CHANGES,
                            .status = 403,
                            .is_refused = 1,
                            .from = peer,
                            .transport = transport,
                            .action = "connect",
                            .reason = kvs_slice_str(
                                "the client has no valid certificate from tls.client_ca")});
    }
}

static int demands_certificate(const struct kvs_tls *tls)
{
    const struct kvs_tls_files *files = tls->store->files;

    return tls->side == GNUTLS_SERVER && files->client_ca[0] != '\0' && !files->is_optional;
}

/* ---- the handshake --------------------------------------------------------------------------- */

static int has_tickets(const struct kvs_tls_store *store, const struct kvs_tls_credentials *c)
{
    return store->files->client_ca[0] == '\0' &&
           (int64_t)(store->host->now_ms(store->host->ctx) / 1000) < c->expiry_s;
}

int kvs_tls_serve(gnutls_session_t session, const struct kvs_tls_store *store,
                  const struct kvs_tls_credentials *c)
{
    int rc = gnutls_credentials_set(session, GNUTLS_CRD_CERTIFICATE, c->server);

    if (store->files->client_ca[0] != '\0') {
        gnutls_certificate_server_set_request(session, GNUTLS_CERT_REQUEST);
    } else if (has_tickets(store, c)) {
        rc |= kvs_tls_tickets_enable(session, c);
    }
    return rc == 0 ? 0 : KVS_ENOMEM;
}

int kvs_tls_open(struct kvs_tls *tls, struct kvs_tls_store *store, uint32_t side, int fd)
{
    gnutls_session_t session;
    int rc;

    if (gnutls_init(&session,
                    side | GNUTLS_NONBLOCK | GNUTLS_NO_SIGNAL | GNUTLS_NO_AUTO_SEND_TICKET) < 0) {
        return KVS_ENOMEM;
    }
    *tls = (struct kvs_tls){
        .session = session, .store = store, .credentials = kvs_tls_store_ref(store), .side = side};
    gnutls_transport_set_int(session, fd);
    rc = gnutls_priority_set(session, tls->credentials->priority);
    rc |= side == GNUTLS_SERVER
              ? kvs_tls_serve(session, store, tls->credentials)
              : gnutls_credentials_set(session, GNUTLS_CRD_CERTIFICATE, tls->credentials->client);
    if (demands_certificate(tls)) {
        gnutls_certificate_server_set_request(session, GNUTLS_CERT_REQUIRE);
        gnutls_session_set_verify_function(session, on_client_certificate);
    }
    return rc == 0 ? 0 : KVS_ENOMEM;
}

void kvs_tls_admit_servers(struct kvs_tls *tls)
{
    if (demands_certificate(tls)) {
        gnutls_session_set_verify_function(tls->session, on_any_certificate);
    }
}

int kvs_tls_needs_secret(const struct kvs_tls *tls)
{
    return demands_certificate(tls) && !kvs_tls_client_is_trusted(tls->session);
}

/* Returns a code of GnuTLS. */
static int handshake_step(struct kvs_tls *tls)
{
    int rc;

    /* Clients that have given up in the queue must not take the time of those behind them. */
    if (!tls->has_begun && kvs_socket_has_ended(gnutls_transport_get_int(tls->session))) {
        return GNUTLS_E_PREMATURE_TERMINATION;
    }
    tls->has_begun = 1;
    do {
        rc = gnutls_handshake(tls->session);
    } while (rc == GNUTLS_E_INTERRUPTED || rc == GNUTLS_E_WARNING_ALERT_RECEIVED);
    return rc;
}

int kvs_tls_handshake(struct kvs_tls *tls, const char *peer, uint32_t *ret_events,
                      const char **ret_why)
{
    int rc = handshake_step(tls);

    if (rc == GNUTLS_E_AGAIN) {
        *ret_events =
            gnutls_record_get_direction(tls->session) == 1 ? KVS_WATCH_WRITE : KVS_WATCH_READ;
        *ret_events |= tls->side == GNUTLS_SERVER ? KVS_WATCH_NEWCOMER : 0;
        return KVS_EBUSY;
    }
    if (rc < 0) {
        if (tls->side == GNUTLS_SERVER) {
            refusal_report(tls->store->host, rc, tls->store->transport, peer);
        }
        (void)gnutls_alert_send_appropriate(tls->session, rc);
        *ret_why = gnutls_strerror(rc);
        return KVS_EACCES;
    }
    if (tls->side == GNUTLS_SERVER && has_tickets(tls->store, tls->credentials) &&
        gnutls_protocol_get_version(tls->session) == GNUTLS_TLS1_3) {
        tls->has_unsent = UNSENT_TICKETS;
        /* Nothing else acknowledges this message, and a client may hold its request until then. */
        (void)setsockopt(gnutls_transport_get_int(tls->session), IPPROTO_TCP, TCP_QUICKACK,
                         &(int){1}, sizeof(int));
    }
    return 0;
}

void kvs_tls_close(struct kvs_tls *tls)
{
    if (tls->session != NULL) {
        gnutls_deinit(tls->session);
        kvs_tls_store_unref(tls->store, tls->credentials);
        *tls = (struct kvs_tls){0};
    }
}

/* ---- bytes ----------------------------------------------------------------------------------- */

static int must_wait(ssize_t n)
{
    return n == GNUTLS_E_AGAIN || n == GNUTLS_E_INTERRUPTED;
}

static ssize_t outcome(ssize_t n)
{
    if (n < 0) {
        errno = must_wait(n) ? EAGAIN : EIO;
        return -1;
    }
    return n;
}

ssize_t kvs_tls_recv(struct kvs_tls *tls, void *buf, size_t size)
{
    return outcome(gnutls_record_recv(tls->session, buf, size));
}

static ssize_t record_send(struct kvs_tls *tls, const void *buf, size_t len)
{
    /* A call without data sends what GnuTLS has kept, and returns its length. */
    ssize_t n = tls->has_unsent == UNSENT_RECORD ? gnutls_record_send(tls->session, NULL, 0)
                                                 : gnutls_record_send(tls->session, buf, len);

    tls->has_unsent = must_wait(n) ? UNSENT_RECORD : UNSENT_NOTHING;
    return n;
}

static void cork_set(const struct kvs_tls *tls, int is_on)
{
    (void)setsockopt(gnutls_transport_get_int(tls->session), IPPROTO_TCP, TCP_CORK, &is_on,
                     sizeof is_on);
}

/* Tickets leave in one packet with the first reply. A client that only sends would not read earlier
 * ones, so its close would reset the connection, and discard its requests. */
ssize_t kvs_tls_send(struct kvs_tls *tls, const void *buf, size_t len)
{
    ssize_t n;

    if (tls->has_unsent != UNSENT_TICKETS) {
        return outcome(record_send(tls, buf, len));
    }
    cork_set(tls, 1);
    n = gnutls_session_ticket_send(tls->session, TICKET_COUNT, 0);
    n = n < 0 ? n : record_send(tls, buf, len);
    cork_set(tls, 0);
    return outcome(n);
}
