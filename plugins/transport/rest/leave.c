/* SPDX-License-Identifier: MIT
 *
 * Notices clients that have left while their request waits; see rest_private.h.
 *
 * A client that closes its connection sends the same as one that has only finished sending and
 * still reads, as `nc` does. Only the former answers further bytes with a reset. A parked request
 * can try that (park.c). For other requests, the time decides: a client that has nothing more to
 * send says so right after its request. */
#define _GNU_SOURCE /* POLLRDHUP */
#include <poll.h>

#include "rest_private.h"

enum client_state client_state_of(int fd)
{
    struct pollfd p = {.fd = fd, .events = POLLRDHUP};

    if (poll(&p, 1, 0) <= 0) {
        return CLIENT_OPEN;
    }
    return (p.revents & (POLLERR | POLLHUP)) != 0 ? CLIENT_GONE : CLIENT_ENDED;
}

int client_has_left(struct connection *c)
{
    enum client_state state = client_state_of(c->fd);
    struct exchange *x = c->active;

    x->was_open |= state == CLIENT_OPEN;
    /* Other servers and clients with TLS never close only one direction. */
    return state == CLIENT_GONE ||
           (state == CLIENT_ENDED &&
            (x->was_open || x->peer || c->server->secure || kvs_socket_is_given_up(c->fd)));
}
