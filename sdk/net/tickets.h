/* SPDX-License-Identifier: MIT
 *
 * The master key of session tickets. GnuTLS derives all ticket keys from it, so a stolen one would
 * open every session since it was made. It is therefore replaced each day. */
#ifndef KVS_NET_TICKETS_H
#define KVS_NET_TICKETS_H

#include "kvs/tls.h"

/* What a store allocates for its credentials. */
struct kvs_tls_kept {
    struct kvs_tls_credentials credentials; /* must be first */
    struct kvs_tls_store *store;            /* whose lock guards ticket_key, and the next */
    uint64_t key_made_ms;
};

/* Lets a server's session issue and accept tickets. Returns a code of GnuTLS. On any thread. */
int kvs_tls_tickets_enable(gnutls_session_t session, const struct kvs_tls_credentials *c);

#endif
