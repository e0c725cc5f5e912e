/* SPDX-License-Identifier: MIT
 *
 * TLS handshakes that wait for their client; see rest_private.h.
 *
 * libmicrohttpd tries each unfinished handshake again in every run, whether or not bytes have
 * arrived. So such a connection is suspended, and the host watches its socket. */
#include "rest_private.h"

void handshake_note(struct connection *c, int is_silent)
{
    struct handshake *h = &c->handshake;

    if (h->is_silent) {
        LIST_REMOVE(c, handshake.others);
    }
    h->is_silent = is_silent && h->mhd != NULL && !c->server->stopped &&
                   !library_suspends_in_callback(c->server);
    if (h->is_silent) {
        LIST_INSERT_HEAD(&c->server->silent, c, handshake.others);
    }
}

void handshake_resume(struct connection *c)
{
    const struct kvs_host *host = c->server->rest->host;

    if (c->handshake.watch != NULL) {
        host->watch_stop(host->ctx, c->handshake.watch);
        c->handshake.watch = NULL;
        MHD_resume_connection(c->handshake.mhd);
        library_settle(c->server);
    }
}

static void on_bytes(void *connection, uint32_t events)
{
    struct connection *c = connection;

    (void)events;
    handshake_resume(c);
    server_run(c->server);
}

void handshakes_suspend(struct server *s)
{
    const struct kvs_host *host = s->rest->host;

    while (!LIST_EMPTY(&s->silent)) {
        struct connection *c = LIST_FIRST(&s->silent);

        handshake_note(c, 0);
        if (host->watch_start(host->ctx, c->fd, KVS_WATCH_READ | KVS_WATCH_NEWCOMER, on_bytes, c,
                              &c->handshake.watch, NULL) == 0) {
            MHD_suspend_connection(c->handshake.mhd);
        }
    }
}
