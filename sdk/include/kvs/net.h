/* SPDX-License-Identifier: MIT
 *
 * Listening, accepting and draining for transports, in the library kvs::net.
 *
 * "*:PORT" means all addresses of this machine: one IPv6 socket that also accepts IPv4, or an IPv4
 * socket if the system has no IPv6. On either socket, IPv4 clients appear with their IPv4 address.
 * The system looks up any other host name. */
#ifndef KVS_NET_H
#define KVS_NET_H

#include <sys/socket.h>

#include "kvs/host.h"
#include "kvs/option.h"

#ifdef __cplusplus
extern "C" {
#endif

#define KVS_URL_SIZE 112u

/* ---- listeners ------------------------------------------------------------------------------- */

/* The addresses of a transport. Each event loop has a socket of its own for each of them. Unless
 * noted otherwise, the functions are for the main thread. */
struct kvs_listeners;

struct kvs_listener {
    const char *address; /* host:port */
    const char *scheme;  /* of its URL */
    /* Gets a connection that does not block, on the loop that has accepted it. */
    void (*accept)(void *arg, uint32_t loop, int take_fd, const char *peer);
    void *arg;
    /* NULL, or [KVS_URL_SIZE]: gets the URL, which is then not one of the endpoints. */
    char *ret_url;
};

/* The lists are the options of these names, and are borrowed until it is freed. */
struct kvs_listeners *kvs_listeners_new(const struct kvs_host *host,
                                        const struct kvs_str_list *listen,
                                        const struct kvs_str_list *advertise);
/* Connections may arrive before it returns. Call kvs_listeners_close after an error, too. */
int kvs_listeners_open(struct kvs_listeners *all, const struct kvs_listener *listener,
                       struct kvs_error *err);
/* Accepts the connections that wait; the system refuses later ones. It may be called again. */
void kvs_listeners_close(struct kvs_listeners *all);
void kvs_listeners_free(struct kvs_listeners *all);
/* These implement ops->endpoint and ops->advertised. Thread-safe. */
size_t kvs_listeners_endpoint(const struct kvs_listeners *all, uint32_t i, char *buf,
                              size_t buf_size);
size_t kvs_listeners_advertised(const struct kvs_listeners *all, uint32_t i, char *buf,
                                size_t buf_size);

/* Called at the end of draining. Waits until `count` returns 0, for at most limit_ms. */
void kvs_drain_wait(uint64_t limit_ms, uint32_t (*count)(void *self), void *self);
/* Whether the other side has closed its half, though input may be unread. On any thread. */
int kvs_socket_has_ended(int fd);
/* Whether it has done so a while after its last byte, and has got nothing since that byte. A client
 * that only has nothing more to send says so at once. */
int kvs_socket_is_given_up(int fd);

/* ---- for `review` (kvs/plugin.h) ------------------------------------------------------------- */

/* The ports on which a plugin listens: "9200 9207". kvs_listeners_open remembers them. A review
 * recalls them only while the server runs. */
#define KVS_FACT_PORTS "ports"
/* A URL of this server on which the settings of others depend. The host protects its port. */
#define KVS_FACT_CALLED "called"

struct kvs_review;

/* Passes each address to r->listens. */
void kvs_listen_review(const struct kvs_review *r, const struct kvs_str_list *listen);
/* Objects with this verdict if other servers would no longer reach the plugin. `advertised` is the
 * address that they are told, or "" for that of `listen`. kvs_listeners_new remembers both. */
void kvs_reach_review(const struct kvs_review *r, uint32_t verdict,
                      const struct kvs_str_list *listen, const char *advertised);
void kvs_reach_remember(const struct kvs_host *host, const struct kvs_str_list *listen,
                        const char *advertised);
/* Returns what kvs_listen_open would, without listening. */
int kvs_listen_try(const char *address, struct kvs_error *err);
/* Whether a URL or host:port accepts a connection; 1 if it has no port. Blocks for a second. */
int kvs_address_accepts(const char *address);
int kvs_addresses_overlap(const char *a, const char *b); /* only one of them can be bound */
int kvs_port_is_in(const char *ports, const char *address);

/* ---- addresses ------------------------------------------------------------------------------- */

/* Checks the form "host:port", without looking up the name. */
int kvs_listen_check(const char *address, struct kvs_error *err);
/* Checks the option `advertise`. If `scheme` is "http", each item must be "http://host:port" or
 * "https://host:port". */
int kvs_advertise_check(const struct kvs_str_list *urls, const char *scheme, struct kvs_error *err);
/* Opens the listening socket of one event loop for "host:port"; all loops share the port
 * (SO_REUSEPORT). The caller sets *port to 0 for the first loop, and passes the same variable for
 * the others. So they use the port of the first one, even if the system has chosen it. Writes the
 * address into ret_endpoint: "127.0.0.1:9200", or "*:9200" for a socket that accepts both IPv6 and
 * IPv4.
 *
 * `all` is the option `listen`. If it also contains an IPv6 address with the same port, "*" means
 * only IPv4. */
int kvs_listen_open(const char *address, const struct kvs_str_list *all, uint16_t *port,
                    int *ret_fd, char *ret_endpoint, size_t endpoint_size, struct kvs_error *err);
/* Implements ops->endpoint and ops->front of a transport: copies a URL that contains an address
 * from kvs_listen_open(). Programs cannot connect to "*", so 0.0.0.0 replaces it, or [::] on a
 * machine that others reach only with IPv6. */
size_t kvs_endpoint_get(const char *url, char *buf, size_t buf_size);
/* Implements ops->advertised of a transport: copies the i-th item of the option `advertise`. If the
 * option is not set, copies `url`, the i-th URL on which the transport listens, or "". If `url`
 * means all addresses, the copy names the one from which this machine reaches others. */
size_t kvs_advertise_get(const struct kvs_str_list *urls, uint32_t i, const char *url, char *buf,
                         size_t buf_size);
/* Writes an address such as "192.0.2.7:50000" or "[2001:db8::7]:50000". */
void kvs_address_text(const struct sockaddr *at, socklen_t len, char *text, size_t size);

#ifdef __cplusplus
}
#endif

#endif
