/* SPDX-License-Identifier: MIT
 *
 * Reads, binds and advertises addresses; see kvs/net.h.
 *
 * SO_REUSEPORT lets the loops of a server share a port. But a second kvsd of the same user could
 * then share it, too, without an error. So the first loop begins by binding without SO_REUSEPORT,
 * to check that the port is free. */
#define _GNU_SOURCE /* SO_REUSEPORT, accept flags */
#include <arpa/inet.h>
#include <errno.h>
#include <ifaddrs.h>
#include <net/if.h>
#include <netdb.h>
#include <netinet/in.h>
#include <poll.h>
#include <stdio.h>
#include <string.h>
#include <sys/socket.h>
#include <unistd.h>

#include "kvs/net.h"
#include "kvs/support.h"
#include "kvs/url.h"

#define BACKLOG           65535 /* the system lowers it to net.core.somaxconn */
#define CONNECT_MS        1000
#define HOST_SIZE         256u
#define ADVERTISE_LEN_MAX 120u /* the metadata map has no room for longer addresses */

/* Splits "host:port", "[v6]:port", "*:port" or ":port". The port is returned as a string. */
static int split(const char *address, char host[HOST_SIZE], const char **ret_port,
                 struct kvs_error *err)
{
    const char *colon = strrchr(address, ':'), *begin = address;
    uint64_t port;
    size_t n;

    if (colon == NULL || (size_t)(colon - address) >= HOST_SIZE ||
        kvs_u64_parse(kvs_slice_str(colon + 1), &port) != 0 || port > UINT16_MAX) {
        return kvs_err(err, KVS_EINVAL, "listen: '%s' is not host:port, as in 127.0.0.1:9200",
                       address);
    }
    n = (size_t)(colon - address);
    if (n >= 2 && begin[0] == '[' && begin[n - 1] == ']') {
        begin++;
        n -= 2;
    }
    (void)snprintf(host, HOST_SIZE, "%.*s", (int)n, begin);
    *ret_port = colon + 1;
    return 0;
}

void kvs_address_text(const struct sockaddr *at, socklen_t len, char *text, size_t size)
{
    static const char MAPPED[] =
        "::ffff:"; /* ::ffff:192.0.2.7 is an IPv4 client of an IPv6 socket */
    char buf[64] = "?", port[8] = "?", *host = buf;

    (void)getnameinfo(at, len, buf, sizeof buf, port, sizeof port, NI_NUMERICHOST | NI_NUMERICSERV);
    if (strncmp(buf, MAPPED, sizeof MAPPED - 1) == 0 && strchr(buf, '.') != NULL) {
        host += sizeof MAPPED - 1;
    }
    (void)snprintf(text, size, strchr(host, ':') != NULL ? "[%s]:%s" : "%s:%s", host, port);
}

int kvs_listen_check(const char *address, struct kvs_error *err)
{
    char host[HOST_SIZE];
    const char *port;

    return split(address, host, &port, err);
}

int kvs_advertise_check(const struct kvs_str_list *urls, const char *scheme, struct kvs_error *err)
{
    size_t n = strlen(scheme);

    for (uint64_t i = 0; i < urls->count; i++) {
        const char *url = urls->items[i], *rest = strncmp(url, scheme, n) == 0 ? url + n : "";
        char host[HOST_SIZE];
        const char *port;

        rest += *rest == 's';
        if (strncmp(rest, "://", 3) != 0 || strlen(url) > ADVERTISE_LEN_MAX ||
            split(rest + 3, host, &port, NULL) != 0 || host[0] == '\0' || strcmp(host, "*") == 0 ||
            strcmp(port, "0") == 0) {
            return kvs_err(err, KVS_EINVAL,
                           "advertise: '%s' is not a URL of a host and a port, as in "
                           "%s://kvs-1.example.org:9200",
                           url, scheme);
        }
    }
    return 0;
}

/* Finds the address from which this machine sends to other networks. The system selects it when a
 * UDP socket is connected, which sends no packet. */
static int own_address(char *host, size_t size)
{
    struct sockaddr_in at = {.sin_family = AF_INET, .sin_port = htons(9)};
    socklen_t len = sizeof at;
    int fd = socket(AF_INET, SOCK_DGRAM | SOCK_CLOEXEC, 0), found;

    /* An address for documentation (RFC 5737), which is never assigned. */
    (void)inet_pton(AF_INET, "192.0.2.1", &at.sin_addr);
    found = fd >= 0 && connect(fd, (const struct sockaddr *)&at, sizeof at) == 0 &&
            getsockname(fd, (struct sockaddr *)&at, &len) == 0 &&
            inet_ntop(AF_INET, &at.sin_addr, host, (socklen_t)size) != NULL;
    if (fd >= 0) {
        (void)close(fd);
    }
    return found;
}

/* Whether other machines can use this address. six: the server also listens on IPv6. */
static int is_for_others(const struct sockaddr *address, int six)
{
    struct sockaddr_in6 v6;
    struct sockaddr_in v4;

    if (address != NULL && address->sa_family == AF_INET) {
        memcpy(&v4, address, sizeof v4);
        return ntohl(v4.sin_addr.s_addr) >> 24 != 127;
    }
    if (address == NULL || address->sa_family != AF_INET6 || !six) {
        return 0;
    }
    memcpy(&v6, address, sizeof v6);
    return !IN6_IS_ADDR_LOOPBACK(&v6.sin6_addr) && !IN6_IS_ADDR_LINKLOCAL(&v6.sin6_addr);
}

static const struct ifaddrs *first_for_others(const struct ifaddrs *i, int six, unsigned flags)
{
    while (i != NULL && ((i->ifa_flags & flags) != flags || !is_for_others(i->ifa_addr, six))) {
        i = i->ifa_next;
    }
    return i;
}

/* Finds the first address that other machines could use, preferably of an interface whose link is
 * up. Used if there is no route to other networks. Returns 127.0.0.1 if there is no such address:
 * then only this machine can reach the server. */
static void any_address(int six, char *host, size_t size)
{
    struct ifaddrs *all = NULL;
    const struct ifaddrs *i;
    char text[INET6_ADDRSTRLEN];

    (void)snprintf(host, size, "127.0.0.1");
    if (getifaddrs(&all) != 0) {
        return;
    }
    i = first_for_others(all, six, IFF_RUNNING);
    i = i != NULL ? i : first_for_others(all, six, 0);
    if (i != NULL && getnameinfo(i->ifa_addr,
                                 i->ifa_addr->sa_family == AF_INET ? sizeof(struct sockaddr_in)
                                                                   : sizeof(struct sockaddr_in6),
                                 text, sizeof text, NULL, 0, NI_NUMERICHOST) == 0) {
        (void)snprintf(host, size, i->ifa_addr->sa_family == AF_INET ? "%s" : "[%s]", text);
    }
    freeifaddrs(all);
}

/* Finds the address at which other machines reach a server that listens on all addresses. */
static void reachable_address(int six, char host[INET6_ADDRSTRLEN + 2])
{
    if (!own_address(host, INET6_ADDRSTRLEN + 2)) {
        any_address(six, host, INET6_ADDRSTRLEN + 2);
    }
}

/* Returns the host to which programs on this machine can connect instead of "*". */
static const char *host_of_all(void)
{
    char host[INET6_ADDRSTRLEN + 2];

    reachable_address(1, host);
    return host[0] == '[' ? "[::]" : "0.0.0.0";
}

/* Returns the port of a URL such as "http://0.0.0.0:9200", which stands for all addresses and
 * cannot be called from other machines; otherwise NULL. */
static const char *port_of_all(const char *url)
{
    static const char *const ALL[] = {"://*:", "://0.0.0.0:", "://[::]:"};
    const char *at;

    for (size_t i = 0; i < KVS_ARRAY_COUNT(ALL); i++) {
        at = strstr(url, ALL[i]);
        if (at != NULL) {
            return at + strlen(ALL[i]);
        }
    }
    return NULL;
}

/* Copies a URL. If it stands for all addresses, `host` replaces them. */
static size_t url_copy(const char *url, const char *host, char *buf, size_t buf_size)
{
    const char *port = host == NULL ? NULL : port_of_all(url);
    int n = port != NULL
                ? snprintf(buf, buf_size, "%.*s://%s:%s", (int)strcspn(url, ":"), url, host, port)
                : snprintf(buf, buf_size, "%s", url);

    return n < 0 || (size_t)n >= buf_size ? 0 : (size_t)n;
}

size_t kvs_endpoint_get(const char *url, char *buf, size_t buf_size)
{
    return url_copy(url, strstr(url, "://*:") != NULL ? host_of_all() : NULL, buf, buf_size);
}

size_t kvs_advertise_get(const struct kvs_str_list *urls, uint32_t i, const char *url, char *buf,
                         size_t buf_size)
{
    char host[INET6_ADDRSTRLEN + 2];

    if (urls->count > 0) {
        return url_copy(i < urls->count ? urls->items[i] : "", NULL, buf, buf_size);
    }
    if (port_of_all(url) == NULL) {
        return url_copy(url, NULL, buf, buf_size);
    }
    reachable_address(strstr(url, "://0.0.0.0:") == NULL, host);
    return url_copy(url, host, buf, buf_size);
}

/* Whether a socket can accept both IPv6 and IPv4. It cannot if the system has no IPv6. */
static int has_dual_sockets(void)
{
    const struct sockaddr_in6 any = {.sin6_family = AF_INET6, .sin6_addr = IN6ADDR_ANY_INIT};
    int fd = socket(AF_INET6, SOCK_STREAM | SOCK_CLOEXEC, 0), off = 0;
    int has = fd >= 0 && setsockopt(fd, IPPROTO_IPV6, IPV6_V6ONLY, &off, sizeof off) == 0 &&
              bind(fd, (const struct sockaddr *)&any, sizeof any) == 0;

    if (fd >= 0) {
        (void)close(fd);
    }
    return has;
}

/* Whether the list contains an IPv6 address with this port. */
static int has_six(const struct kvs_str_list *all, const char *port)
{
    size_t n = strlen(port);
    int found = 0;

    for (uint64_t i = 0; i < all->count && strcmp(port, "0") != 0; i++) {
        const char *end = all->items[i][0] == '[' ? strstr(all->items[i], "]:") : NULL;

        found |= end != NULL && strncmp(end + 2, port, n) == 0 &&
                 (end[2 + n] == '\0' || end[2 + n] == '/');
    }
    return found;
}

/* Looks up an address. Sets *ret_dual if its socket has to accept both IPv6 and IPv4. */
static int resolve(const char *address, const struct kvs_str_list *all, struct addrinfo **ret_info,
                   int *ret_dual, struct kvs_error *err)
{
    struct addrinfo hints = {
        .ai_family = AF_UNSPEC, .ai_socktype = SOCK_STREAM, .ai_flags = AI_PASSIVE};
    char host[HOST_SIZE];
    const char *port;
    int rc = split(address, host, &port, err), is_all;

    if (rc != 0) {
        return rc;
    }
    is_all = host[0] == '\0' || strcmp(host, "*") == 0;
    *ret_dual = is_all && !has_six(all, port) && has_dual_sockets();
    if (is_all) {
        hints.ai_family = *ret_dual ? AF_INET6 : AF_INET;
    }
    rc = getaddrinfo(is_all ? NULL : host, port, &hints, ret_info);
    if (rc != 0) {
        return kvs_err(err, KVS_EINVAL, "listen: '%s': %s", address, gai_strerror(rc));
    }
    return 0;
}

static void port_set(struct sockaddr *sa, uint16_t port)
{
    /* Both address families store the port at the same offset. memcpy avoids an unaligned
     * access. */
    uint16_t wire = (uint16_t)(port >> 8 | port << 8);

    memcpy((char *)sa + 2, &wire, sizeof wire);
}

static uint16_t port_get(const struct sockaddr *sa)
{
    uint8_t b[2];

    memcpy(b, (const char *)sa + 2, sizeof b);
    return (uint16_t)(b[0] << 8 | b[1]);
}

static int bind_one(const struct addrinfo *info, int dual, int shared, int *ret_fd,
                    struct kvs_error *err)
{
    int fd = socket(info->ai_family, SOCK_STREAM | SOCK_CLOEXEC | SOCK_NONBLOCK, 0), on = 1,
        off = 0;

    if (fd < 0) {
        return kvs_err_os(err, errno, "listen: socket");
    }
    (void)setsockopt(fd, SOL_SOCKET, SO_REUSEADDR, &on, sizeof on);
    if (dual) {
        (void)setsockopt(fd, IPPROTO_IPV6, IPV6_V6ONLY, &off, sizeof off);
    }
    if (shared) {
        (void)setsockopt(fd, SOL_SOCKET, SO_REUSEPORT, &on, sizeof on);
    }
    if (bind(fd, info->ai_addr, info->ai_addrlen) != 0 || (shared && listen(fd, BACKLOG) != 0)) {
        char text[96];
        int e = errno;

        (void)close(fd);
        if (dual) {
            (void)snprintf(text, sizeof text, "%s:%u", host_of_all(), port_get(info->ai_addr));
        } else {
            kvs_address_text(info->ai_addr, info->ai_addrlen, text, sizeof text);
        }
        return e == EADDRINUSE
                   ? kvs_err(
                         err, KVS_EADDRINUSE,
                         "listen: address %s is in use by another process. Choose another port, or "
                         "0 for a free one",
                         text)
                   : kvs_err_os(err, e, "listen: %s", text);
    }
    *ret_fd = fd;
    return 0;
}

int kvs_listen_try(const char *address, struct kvs_error *err)
{
    struct addrinfo *info = NULL;
    int dual = 0, fd = -1, rc = resolve(address, &(struct kvs_str_list){0}, &info, &dual, err);

    if (rc == 0) {
        rc = bind_one(info, dual, 0, &fd, err);
        freeaddrinfo(info);
    }
    if (fd >= 0) {
        (void)close(fd);
    }
    return rc;
}

static int accepts(const struct addrinfo *info)
{
    struct pollfd p = {socket(info->ai_family, SOCK_STREAM | SOCK_CLOEXEC | SOCK_NONBLOCK, 0),
                       POLLOUT, 0};
    int does = p.fd >= 0 &&
               (connect(p.fd, info->ai_addr, info->ai_addrlen) == 0 || errno == EINPROGRESS) &&
               poll(&p, 1, CONNECT_MS) == 1 && (p.revents & POLLERR) == 0;

    if (p.fd >= 0) {
        (void)close(p.fd);
    }
    return does;
}

int kvs_address_accepts(const char *address)
{
    const char *port = NULL;
    struct addrinfo *all = NULL;
    char host[HOST_SIZE];
    int does = 0;

    if (split(kvs_url_split(address).rest, host, &port, NULL) != 0) {
        return 1;
    }
    if (getaddrinfo(host, port, &(struct addrinfo){.ai_socktype = SOCK_STREAM}, &all) == 0) {
        for (const struct addrinfo *info = all; info != NULL && !does; info = info->ai_next) {
            does = accepts(info);
        }
        freeaddrinfo(all);
    }
    return does;
}

int kvs_listen_open(const char *address, const struct kvs_str_list *all, uint16_t *port,
                    int *ret_fd, char *ret_endpoint, size_t endpoint_size, struct kvs_error *err)
{
    struct sockaddr_storage bound;
    socklen_t bound_len = sizeof bound;
    struct addrinfo *info = NULL;
    int dual = 0, probe = -1, rc = resolve(address, all, &info, &dual, err);

    if (rc != 0) {
        return rc;
    }
    if (*port != 0) {
        port_set(info->ai_addr, *port);
    } else if (port_get(info->ai_addr) != 0) {
        rc = bind_one(info, dual, 0, &probe, err);
        if (rc == 0) {
            /* A socket that is only bound does not prevent others from binding the address with
             * SO_REUSEADDR, so listen on it. */
            rc = listen(probe, 1) == 0
                     ? 0
                     : kvs_err(err, KVS_EADDRINUSE,
                               "listen: address '%s' is in use by another process. "
                               "Choose another port, or 0 for a free one",
                               address);
            /* A child process that is just starting holds a copy, which would go on listening. */
            (void)shutdown(probe, SHUT_RDWR);
            (void)close(probe);
        }
    }
    rc = rc != 0 ? rc : bind_one(info, dual, 1, ret_fd, err);
    freeaddrinfo(info);
    if (rc != 0) {
        return rc;
    }
    if (getsockname(*ret_fd, (struct sockaddr *)&bound, &bound_len) == 0) {
        *port = port_get((struct sockaddr *)&bound);
        kvs_address_text((struct sockaddr *)&bound, bound_len, ret_endpoint, endpoint_size);
    }
    if (dual) {
        (void)snprintf(ret_endpoint, endpoint_size, "*:%u", *port);
    }
    return 0;
}
