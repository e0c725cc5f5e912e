/* SPDX-License-Identifier: MIT
 *
 * TLS for transports, in the library kvs::net; link GnuTLS, too. A store loads the PEM files, and
 * again on SIGHUP. Error messages name the option and the file that has to be corrected.
 *
 * Clients can resume their sessions with tickets, until the next load or the end of the server's
 * certificate. With a client_ca there are none: a ticket would keep a client from presenting its
 * renewed certificate. */
#ifndef KVS_TLS_H
#define KVS_TLS_H

#include <gnutls/gnutls.h>
#include <pthread.h>

#include "kvs/method.h"
#include "kvs/plugin.h"

#ifdef __cplusplus
extern "C" {
#endif

#define KVS_TLS_PRIORITY "NORMAL:-VERS-ALL:+VERS-TLS1.3:+VERS-TLS1.2"

/* The options tls.*; "" means that one is not set. */
struct kvs_tls_files {
    const char *certificate, *key, *client_ca, *peer_ca;
    uint32_t is_optional; /* client_certificate */
};

extern const char *const kvs_tls_demands[];

/* The row of tls.client_certificate, for the member is_optional at this offset. */
#define KVS_TLS_CLIENT_CERTIFICATE_OPT(offset)                                                     \
    {                                                                                              \
        "tls.client_certificate", KVS_OPT_ENUM, 0, "required", 0, 0, (offset), kvs_tls_demands,    \
            "Whether tls.client_ca refuses clients without its certificate. If it is optional, "   \
            "those need a token."                                                                  \
    }

/* What was loaded together. Both present the certificate. `server` trusts client_ca, and `client`
 * trusts peer_ca or, without one, client_ca. */
struct kvs_tls_credentials {
    uint32_t holders; /* atomic: sessions, and the store while these are the latest */
    gnutls_certificate_credentials_t server, client;
    gnutls_priority_t priority;
    gnutls_datum_t ticket_key;
    int64_t expiry_s;    /* of the certificate, in Unix time */
    uint32_t trust_mark; /* a checksum of client_ca; never 0 */
};

struct kvs_tls_store {
    const struct kvs_host *host;
    const char *transport; /* for metrics */
    const struct kvs_tls_files *files;
    const char *address; /* at which peers call it, with or without a scheme; or NULL */
    pthread_mutex_t lock;
    struct kvs_tls_credentials *current; /* guarded by: lock */
    uint32_t trust_mark;                 /* atomic: that of `current` */
    uint32_t check_count; /* of open sessions, in this period; both guarded by: lock */
    uint64_t check_period;
};

/* Checks that the options are set together, and that the files can be loaded. */
int kvs_tls_files_check(const struct kvs_tls_files *files, struct kvs_error *err);
/* For a transport between servers: objects with this verdict if they would no longer understand or
 * trust this one, as they did when init remembered its files. */
void kvs_tls_review(const struct kvs_review *r, uint32_t verdict, const struct kvs_tls_files *files,
                    const struct kvs_str_list *advertise);
void kvs_tls_remember(const struct kvs_host *host, const struct kvs_tls_files *files,
                      const struct kvs_str_list *advertise);

void kvs_tls_store_init(struct kvs_tls_store *store, const struct kvs_host *host,
                        const char *transport, const struct kvs_tls_files *files);
/* For a transport that peers call; before kvs_tls_store_load. */
void kvs_tls_store_place(struct kvs_tls_store *store, const struct kvs_str_list *advertise,
                         const struct kvs_str_list *listen);
/* Loads the files, and tells metrics and the status when they expire. After an error, the previous
 * credentials stay in use. On the main thread. */
int kvs_tls_store_load(struct kvs_tls_store *store, struct kvs_error *err);
/* Returns the latest credentials, which a session must hold until it has ended. On any thread. */
struct kvs_tls_credentials *kvs_tls_store_ref(struct kvs_tls_store *store);
void kvs_tls_store_unref(struct kvs_tls_store *store,
                         struct kvs_tls_credentials *c); /* accepts NULL */
void kvs_tls_store_fini(struct kvs_tls_store *store);

/* ---- sessions -------------------------------------------------------------------------------- */

/* TLS on a socket that does not block. It is zero at first, and after kvs_tls_close. */
struct kvs_tls {
    gnutls_session_t session;
    struct kvs_tls_store *store;
    struct kvs_tls_credentials *credentials;
    uint32_t side;       /* GNUTLS_SERVER or GNUTLS_CLIENT */
    uint32_t has_begun;  /* its handshake */
    uint32_t has_unsent; /* GnuTLS has kept bytes of the last send */
    uint32_t trust_mark; /* for kvs_tls_is_withdrawn */
};

/* Returns 0 or KVS_ENOMEM; close it in both cases. A server with a client_ca refuses clients
 * without a trusted certificate, unless that is optional. A client has to say which name it
 * expects, with gnutls_session_set_verify_cert. */
int kvs_tls_open(struct kvs_tls *tls, struct kvs_tls_store *store, uint32_t side, int fd);
/* Continues the handshake. Returns 0 when it is complete, KVS_EBUSY with the events to watch for,
 * or KVS_EACCES with the reason. Tells the audit trail if `peer` lacks a trusted certificate. */
int kvs_tls_handshake(struct kvs_tls *tls, const char *peer, uint32_t *ret_events,
                      const char **ret_why);
/* Like recv and send. A buffer of 16 KiB takes a whole record, so nothing stays behind in GnuTLS.
 * After EAGAIN, the next send must begin with the same bytes. */
ssize_t kvs_tls_recv(struct kvs_tls *tls, void *buf, size_t size);
ssize_t kvs_tls_send(struct kvs_tls *tls, const void *buf, size_t len);
void kvs_tls_close(struct kvs_tls *tls); /* leaves the socket open */
/* For a server's session that another library runs: sets its credentials, allows tickets, and asks
 * for a certificate, which the caller has to check. Returns 0 or KVS_ENOMEM. */
int kvs_tls_serve(gnutls_session_t session, const struct kvs_tls_store *store,
                  const struct kvs_tls_credentials *c);

/* Whether the client has presented a certificate that client_ca has issued for clients, or for
 * servers. One that states no purpose has both. */
int kvs_tls_client_is_trusted(gnutls_session_t session);
int kvs_tls_client_is_server(gnutls_session_t session);
/* Lets the handshake also accept a certificate that is only for servers, since these present theirs
 * to each other. If kvs_tls_needs_secret says so after the handshake, the transport must give each
 * request the flag KVS_REQUEST_NEEDS_SECRET. */
void kvs_tls_admit_servers(struct kvs_tls *tls);
int kvs_tls_needs_secret(const struct kvs_tls *tls);
/* The client's certificate, valid as long as the session; empty if there is none. */
struct kvs_slice kvs_tls_client_certificate(gnutls_session_t session);
/* The same if it is trusted, after kvs_tls_handshake. */
struct kvs_slice kvs_tls_client_demanded(gnutls_session_t session,
                                         const struct kvs_tls_files *files);
/* Whether client_ca has changed, and no longer vouches for the certificate of this client. Ask for
 * each session after its handshake, about once a second; only some are checked at a time. `held`
 * are its credentials, and *trust_mark is 0 at first. */
int kvs_tls_client_is_withdrawn(gnutls_session_t session, struct kvs_tls_store *store,
                                const struct kvs_tls_credentials *held, uint32_t *trust_mark);

static inline int kvs_tls_is_withdrawn(struct kvs_tls *tls)
{
    return tls->session != NULL && tls->side == GNUTLS_SERVER &&
           kvs_tls_client_is_withdrawn(tls->session, tls->store, tls->credentials,
                                       &tls->trust_mark);
}

/* Gives a request a copy, because it may outlive the session. */
static inline void kvs_tls_certificate_give(struct kvs_request *req, struct kvs_slice certificate)
{
    if (certificate.len > 0) {
        const char *copy = kvs_arena_strdup(&req->arena, certificate);

        req->certificate = kvs_slice(copy, copy == NULL ? 0 : certificate.len);
    }
}

#ifdef __cplusplus
}
#endif

#endif
