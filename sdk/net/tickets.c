/* SPDX-License-Identifier: MIT
 *
 * See tickets.h. */
#include "tickets.h"

#include <gnutls/crypto.h>

#include "kvs/support.h"

#define TICKET_LIFE_S 3600
#define KEY_LIFE_MS   86400000u

int kvs_tls_tickets_enable(gnutls_session_t session, const struct kvs_tls_credentials *c)
{
    struct kvs_tls_kept *kept = (struct kvs_tls_kept *)(uintptr_t)c;
    uint64_t now_ms;
    int rc = 0;

    gnutls_db_set_cache_expiration(session, TICKET_LIFE_S);
    (void)pthread_mutex_lock(&kept->store->lock);
    now_ms = kvs_now_ms(kept->store->host);
    if (now_ms - kept->key_made_ms >= KEY_LIFE_MS) { /* also if the clock was set back */
        rc = gnutls_rnd(GNUTLS_RND_KEY, c->ticket_key.data, c->ticket_key.size);
        kept->key_made_ms = rc == 0 ? now_ms : kept->key_made_ms;
    }
    rc = rc != 0 ? rc : gnutls_session_ticket_enable_server(session, &c->ticket_key);
    (void)pthread_mutex_unlock(&kept->store->lock);
    return rc;
}
