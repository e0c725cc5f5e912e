/* SPDX-License-Identifier: MIT
 *
 * Listening sockets, shared by the transports and by consensus-raft.
 *
 * "*:PORT" means all addresses of this machine: one IPv6 socket that also accepts IPv4, or an IPv4
 * socket if the system has no IPv6. On either socket, IPv4 clients appear with their IPv4 address.
 * The system looks up any other host name. */
#ifndef TRANSPORT_LISTEN_H
#define TRANSPORT_LISTEN_H

#include <sys/socket.h>

#include "kvs/error.h"
#include "kvs/option.h"

/* Checks the form "host:port", without looking up the name. */
int listen_check(const char *address, struct kvs_error *err);
/* Checks the option `advertise`. If `scheme` is "http", each item must be "http://host:port" or
 * "https://host:port". */
int advertise_check(const struct kvs_str_list *urls, const char *scheme, struct kvs_error *err);
/* Opens the listening socket of one event loop for "host:port"; all loops share the port
 * (SO_REUSEPORT). The caller sets *port to 0 for the first loop, and passes the same variable for
 * the others. So they use the port of the first one, even if the system has chosen it. Writes the
 * address into ret_endpoint: "127.0.0.1:9200", or "*:9200" for a socket that accepts both IPv6 and
 * IPv4.
 *
 * `all` is the option `listen`. If it also contains an IPv6 address with the same port, "*" means
 * only IPv4. */
int listen_open(const char *address, const struct kvs_str_list *all, uint16_t *port, int *ret_fd,
                char *ret_endpoint, size_t endpoint_size, struct kvs_error *err);
/* Implements ops->endpoint and ops->front of a transport: copies a URL that contains an address
 * from listen_open(). Programs cannot connect to "*", so 0.0.0.0 replaces it, or [::] on a machine
 * that others reach only with IPv6. */
size_t endpoint_get(const char *url, char *buf, size_t buf_size);
/* Implements ops->advertised of a transport: copies the i-th item of the option `advertise`. If the
 * option is not set, copies `url`, the i-th URL on which the transport listens, or "". If `url`
 * means all addresses, the copy names the one from which this machine reaches others. */
size_t advertise_get(const struct kvs_str_list *urls, uint32_t i, const char *url, char *buf,
                     size_t buf_size);
/* Writes an address such as "192.0.2.7:50000" or "[2001:db8::7]:50000". */
void address_text(const struct sockaddr *at, socklen_t len, char *text, size_t size);

/* Called at the end of draining. Waits until `count` returns 0, for at most limit_ms. */
void drain_wait(uint64_t limit_ms, uint32_t (*count)(void *self), void *self);

#endif
