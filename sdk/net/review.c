/* SPDX-License-Identifier: MIT
 *
 * Whether other servers would still reach this one after a restart; see kvs/net.h.
 *
 * An address may lead through a proxy or a mapped port, so no form of it is wrong as such. What is
 * judged is a change, against what the running server has. */
#include <netdb.h>
#include <stdio.h>

#include "kvs/net.h"
#include "kvs/plugin.h"
#include "kvs/support.h"
#include "kvs/url.h"

#define FACT_ADVERTISED "advertised"
#define FACT_DIRECT     "direct" /* it listens at the very IP address that it advertises */
#define FACT_OPEN       "open"   /* other machines can reach it */

/* Of "host:port", "host:port/service" or a URL. */
static struct kvs_slice port_of(const char *address)
{
    const char *colon = strrchr(address, ':');

    return colon == NULL ? kvs_slice_str("") : kvs_slice(colon + 1, strcspn(colon + 1, "/"));
}

int kvs_port_is_in(const char *ports, const char *address)
{
    for (struct kvs_slice left = kvs_slice_str(ports); left.len > 0;) {
        if (kvs_slice_eq(kvs_list_next(&left, ' '), port_of(address))) {
            return 1;
        }
    }
    return 0;
}

static int begins(const char *text, const char *start)
{
    return strncmp(text, start, strlen(start)) == 0;
}

static int localhost_is_ipv4(void)
{
    struct addrinfo *info = NULL;
    int is = 0;

    if (getaddrinfo("localhost", NULL, &(struct addrinfo){.ai_socktype = SOCK_STREAM}, &info) ==
        0) {
        is = info->ai_family == AF_INET;
        freeaddrinfo(info);
    }
    return is;
}

static int covers(const char *all, const char *one)
{
    if (begins(all, "localhost:") && begins(one, "127.0.0.1:")) {
        return localhost_is_ipv4();
    }
    return one[0] == '[' ? begins(all, "[::]:")
                         : begins(all, "*:") || begins(all, ":") || begins(all, "0.0.0.0:");
}

int kvs_addresses_overlap(const char *a, const char *b)
{
    return kvs_slice_eq(port_of(a), port_of(b)) && !kvs_slice_eq_str(port_of(a), "0") &&
           (strcmp(a, b) == 0 || covers(a, b) || covers(b, a));
}

static int is_open(const struct kvs_str_list *listen)
{
    for (uint64_t i = 0; i < listen->count; i++) {
        const char *a = listen->items[i];

        if (!begins(a, "127.") && !begins(a, "localhost:") && !begins(a, "[::1]:") &&
            strchr(a, '/') == NULL) {
            return 1;
        }
    }
    return 0;
}

static int is_numeric(const char *address)
{
    return address[0] != ':' && address[strspn(address, "0123456789.")] == ':';
}

static int may_listen_at(const struct kvs_str_list *listen, const char *address)
{
    for (uint64_t i = 0; i < listen->count; i++) {
        const char *one = listen->items[i];

        if (kvs_addresses_overlap(one, address) ||
            (!is_numeric(one) && kvs_slice_eq(port_of(one), port_of(address)))) {
            return 1;
        }
    }
    return 0;
}

void kvs_reach_remember(const struct kvs_host *host, const struct kvs_str_list *listen,
                        const char *advertised)
{
    const char *own = kvs_url_split(advertised).rest;

    kvs_remember(host, FACT_DIRECT, is_numeric(own) && may_listen_at(listen, own) ? own : "");
    kvs_remember(host, FACT_ADVERTISED, advertised);
    kvs_remember(host, FACT_OPEN, is_open(listen) ? "yes" : "");
}

void kvs_listen_review(const struct kvs_review *r, const struct kvs_str_list *listen)
{
    char address[300];

    for (uint64_t i = 0; i < listen->count; i++) {
        (void)snprintf(address, sizeof address, "%.*s", (int)strcspn(listen->items[i], "/"),
                       listen->items[i]);
        r->listens(r->ctx, address);
    }
}

void kvs_reach_review(const struct kvs_review *r, uint32_t verdict,
                      const struct kvs_str_list *listen, const char *advertised)
{
    const char *ports = r->recall(r->ctx, KVS_FACT_PORTS);
    int was_open = r->recall(r->ctx, FACT_OPEN)[0] != '\0';
    int has_port = kvs_port_is_in(ports, advertised), keeps_port = 0;
    const char *own = kvs_url_split(advertised).rest;
    /* Only the running server can respond, and only at an address that it has already. */
    int can_try = ports[0] != '\0' && advertised[0] != '\0';

    for (uint64_t i = 0; i < listen->count; i++) {
        keeps_port |= kvs_slice_eq(port_of(listen->items[i]), port_of(advertised));
        can_try &= strcmp(listen->items[i], own) != 0;
    }
    can_try &= was_open == is_open(listen);
    if (was_open && !is_open(listen)) {
        r->object(r->ctx, verdict, "listen: servers on other machines could no longer reach it");
    } else if (has_port && !keeps_port) {
        r->object(r->ctx, verdict, "listen: lacks the port of '%s', which other servers call",
                  advertised);
    } else if (has_port && strcmp(own, r->recall(r->ctx, FACT_DIRECT)) == 0 &&
               !may_listen_at(listen, own) && kvs_listen_try(own, NULL) == KVS_EADDRINUSE) {
        r->object(r->ctx, verdict, "listen: lacks '%s', which other servers call", own);
    } else if (can_try && has_port == keeps_port &&
               strcmp(advertised, r->recall(r->ctx, FACT_ADVERTISED)) != 0 &&
               !kvs_address_accepts(advertised)) {
        r->object(r->ctx, verdict, "advertise: nothing responds at '%s'", advertised);
    }
}
