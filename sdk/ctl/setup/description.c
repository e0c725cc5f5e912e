/* SPDX-License-Identifier: MIT
 *
 * The description of a machine, and the settings that follow from it; see setup.h. It is a JSON
 * object, which both `bundle` and `apply` check:
 *
 *   of the cluster   format, id, name, ports, balancer, redis, encrypt, leader_zone
 *   of the machine   machine, zone, listen, lifetime, certificate, key
 *   of the bundle    others (the other machines), serial, former (serials) */
#include <arpa/inet.h>

#include "setup/setup.h"

#define ALPHANUMERIC  "abcdefghijklmnopqrstuvwxyzABCDEFGHIJKLMNOPQRSTUVWXYZ0123456789"
#define NAME_LEN_MAX  63u
#define HOST_LEN_MAX  253u
#define PATH_LEN_MAX  1000u
#define BALANCERS_MAX 16u

static int is_word(const char *word, const char *letters, size_t len_max)
{
    return *word != '\0' && strchr(ALPHANUMERIC, *word) != NULL &&
           word[strspn(word, letters)] == '\0' && strlen(word) <= len_max;
}

int is_plain_name(const char *name)
{
    return is_word(name, ALPHANUMERIC "._-", NAME_LEN_MAX);
}

static int is_host_name(const char *name)
{
    return is_word(name, ALPHANUMERIC ".-", HOST_LEN_MAX) && strstr(name, "..") == NULL &&
           strchr(".-", name[strlen(name) - 1]) == NULL;
}

int is_machine_name(const char *name)
{
    return is_host_name(name) && strlen(name) <= NAME_LEN_MAX;
}

unsigned ip_parse(const char *text, unsigned char ret[16])
{
    if (inet_pton(AF_INET, text, ret) == 1) {
        return 4;
    }
    return inet_pton(AF_INET6, text, ret) == 1 ? 16 : 0;
}

static int is_address(const char *text)
{
    unsigned char bytes[16];

    return ip_parse(text, bytes) > 0;
}

static int is_line(const char *text, size_t len_max)
{
    /* YAML takes the first two for line breaks, and forbids the others. */
    static const char *const ODD[] = {"\xe2\x80\xa8", "\xe2\x80\xa9", "\xef\xbf\xbe",
                                      "\xef\xbf\xbf"};

    for (size_t i = 0; i < KVS_ARRAY_COUNT(ODD); i++) {
        if (strstr(text, ODD[i]) != NULL) {
            return 0;
        }
    }
    return strlen(text) <= len_max && is_text(kvs_slice_str(text)) &&
           strpbrk(text, "\t\r\n") == NULL;
}

unsigned setup_port(const json_t *o, enum setup_port which)
{
    json_int_t port = json_integer_value(json_array_get(json_object_get(o, "ports"), which));

    return port > 0 && port <= UINT16_MAX ? (unsigned)port : 0;
}

static int has_ports(const json_t *o)
{
    int ok = json_array_size(json_object_get(o, "ports")) == PORT_COUNT;

    for (enum setup_port i = 0; i < PORT_COUNT; i++) {
        ok &= setup_port(o, i) != 0;
        for (enum setup_port k = 0; k < i; k++) {
            ok &= setup_port(o, i) != setup_port(o, k);
        }
    }
    return ok;
}

const char *cluster_flaw(const json_t *o)
{
    const json_t *balancer = json_object_get(o, "balancer");

    if (u_of(o, "format") != 1 || !is_plain_name(s_of(o, "id"))) {
        return "this kvsctl does not know the format: use the same version on all machines";
    }
    if (*s_of(o, "name") == '\0' || !is_line(s_of(o, "name"), NAME_LEN_MAX)) {
        return "the cluster gets the name of the setup directory, which must be text of up to 63 "
               "bytes";
    }
    if (!is_line(s_of(o, "leader_zone"), NAME_LEN_MAX)) {
        return "--leader-zone takes the name of a zone, which is text of up to 63 bytes";
    }
    if (!has_ports(o)) {
        return "--ports takes five different ports, as in 9200,9300,6379,9310,9207";
    }
    for (size_t i = 0; i < json_array_size(balancer); i++) {
        if (i == BALANCERS_MAX ||
            !(is_host_name(text_at(balancer, i)) || is_address(text_at(balancer, i)))) {
            return "--balancer takes up to 16 host names and IP addresses, as in kvs-lb,10.0.0.10";
        }
    }
    return NULL;
}

const char *description_flaw(const json_t *o)
{
    const char *certificate = s_of(o, "certificate"), *key = s_of(o, "key");
    const json_t *others = json_object_get(o, "others");

    if (!is_machine_name(s_of(o, "machine"))) {
        return "MACHINE must be a host name of up to 63 characters, or an IPv4 address";
    }
    for (size_t i = 0; i < json_array_size(others); i++) {
        if (i == MACHINES_MAX || !is_machine_name(text_at(others, i))) {
            return "there are too many other machines, or one has an invalid name";
        }
    }
    if (!is_line(s_of(o, "zone"), NAME_LEN_MAX)) {
        return "--zone takes text of up to 63 bytes";
    }
    if (*s_of(o, "listen") != '\0' && !is_address(s_of(o, "listen"))) {
        return "--listen takes an IP address without a port, or '' for all addresses";
    }
    if (*certificate != *key || (*key != '\0' && *key != '/') ||
        !is_line(certificate, PATH_LEN_MAX) || !is_line(key, PATH_LEN_MAX)) {
        return "give both --certificate and --key, with absolute paths on the machine";
    }
    return cluster_flaw(o);
}

const char *machine_url(struct ctl *ctl, const json_t *o, const char *machine)
{
    return textf(ctl, "https://%s:%u", machine, setup_port(o, PORT_REST));
}

/* ---- the settings ---------------------------------------------------------------------------- */

/* A quoted scalar, in which kvsd replaces no variable. */
static const char *scalar(struct ctl *ctl, const char *text)
{
    struct kvs_buf b;

    kvs_buf_init(&b, &ctl_heap, &ctl_memory);
    kvs_buf_append_str(&b, "\"");
    for (; *text != '\0'; text++) {
        kvs_buf_append(&b, "\\", *text == '"' || *text == '\\');
        kvs_buf_append(&b, "$", text[0] == '$' && text[1] == '{');
        kvs_buf_append(&b, text, 1);
    }
    kvs_buf_append_str(&b, "\"");
    return kvs_arena_keep(&ctl->arena, &b).ptr;
}

struct writer {
    struct ctl *ctl;
    const json_t *o;
    const char *etc;
    struct kvs_buf b;
};

static const char *file(const struct writer *w, const char *name)
{
    return scalar(w->ctl, disk_path(w->ctl, w->etc, name));
}

static const char *listener(const struct writer *w, enum setup_port port)
{
    const char *at = s_of(w->o, "listen");

    at = strchr(at, ':') != NULL ? textf(w->ctl, "[%s]", at) : at;
    return textf(w->ctl, "\"%s:%u%s\"", *at == '\0' ? "*" : at, setup_port(w->o, port),
                 port == PORT_PAGES ? "/dashboard" : "");
}

static void node_put(struct writer *w, const char *id)
{
    const json_t *balancer = json_object_get(w->o, "balancer");
    const char *proxies = "";

    kvs_buf_append_str(&w->b, "node:\n");
    if (*id != '\0') {
        kvs_buf_printf(&w->b, "  id: %s  # cannot be changed\n", scalar(w->ctl, id));
    }
    if (*s_of(w->o, "zone") != '\0') {
        kvs_buf_printf(&w->b, "  rack: %s  # the zone\n", scalar(w->ctl, s_of(w->o, "zone")));
    }
    kvs_buf_printf(&w->b,
                   "  access:\n"
                   "    insecure: false\n"
                   "    tokens_file: %s  # clients need a token\n"
                   "    cluster_secret_file: %s  # servers know each other by this\n",
                   file(w, "tokens"), file(w, "cluster"));
    for (size_t i = 0; i < json_array_size(balancer); i++) {
        if (is_address(text_at(balancer, i))) {
            proxies = textf(w->ctl, "%s, \"%s\"", proxies, text_at(balancer, i));
        }
    }
    if (*proxies != '\0') {
        kvs_buf_printf(&w->b, "    tcp_proxies: [%s]  # the load balancer\n", proxies + 2);
    }
    if (flag_of(w->o, "encrypt")) {
        kvs_buf_printf(&w->b, "  encryption:\n    key_file: %s  # without it, the data is lost\n",
                       file(w, "keys"));
    }
}

static void transport_put(struct writer *w, const char *head, const char *scheme,
                          enum setup_port port)
{
    int is_own = *s_of(w->o, "key") != '\0';

    kvs_buf_printf(&w->b,
                   "    %s\n"
                   "      listen: [%s%s%s]\n"
                   "      advertise: \"%s://%s:%u\"\n"
                   "      tls:\n"
                   "        certificate: %s\n"
                   "        key: %s\n",
                   head, listener(w, port), port == PORT_REST ? ", " : "",
                   port == PORT_REST ? listener(w, PORT_PAGES) : "", scheme, s_of(w->o, "machine"),
                   setup_port(w->o, port),
                   is_own ? scalar(w->ctl, s_of(w->o, "certificate")) : file(w, "server.pem"),
                   is_own ? scalar(w->ctl, s_of(w->o, "key")) : file(w, "server.key"));
    if (port != PORT_RESP) {
        kvs_buf_printf(&w->b, "        peer_ca: %s\n", file(w, "ca.pem"));
    }
}

struct kvs_slice settings_text(struct ctl *ctl, const json_t *o, const char *etc, const char *id,
                               const char *join)
{
    struct writer w = {.ctl = ctl, .o = o, .etc = etc};

    kvs_buf_init(&w.b, &ctl_heap, &ctl_memory);
    kvs_buf_append_str(
        &w.b,
        "# Written by `kvsctl setup apply`. Do not edit it: files that sort later override it.\n"
        "# Put those beside this one or, for all machines, into standalone.d of the setup "
        "folder.\n");
    node_put(&w, id);
    kvs_buf_append_str(&w.b, "plugins:\n  transport:\n");
    transport_put(&w, "rest:  # HTTPS and the dashboard", "https", PORT_REST);
    transport_put(&w, "grpc:  # servers and the C client prefer it", "grpcs", PORT_GRPC);
    if (flag_of(o, "redis")) {
        transport_put(&w, "resp:  # the Redis protocol, in the package kvs-redis", "rediss",
                      PORT_RESP);
        kvs_buf_printf(&w.b, "  procedure: {redis: {}}\n  command: {json: {}%s}\n",
                       flag_of(o, "search") ? ", search: {}" : "");
    }
    kvs_buf_printf(&w.b,
                   "  consensus:\n"
                   "    raft:  # the metadata quorum; only for the other servers\n"
                   "      listen: %s\n"
                   "      advertise: \"%s:%u\"\n"
                   "      join: %s\n"
                   "  service:\n"
                   "    dashboard:\n"
                   "      users_file: %s  # tokens sign in, too\n"
                   "    metadata:\n"
                   "      cluster_name: %s\n",
                   listener(&w, PORT_RAFT), s_of(o, "machine"), setup_port(o, PORT_RAFT),
                   *join == '\0' ? "false  # this server has founded the cluster" : "true",
                   file(&w, "users"), scalar(ctl, s_of(o, "name")));
    if (*s_of(o, "leader_zone") != '\0') {
        kvs_buf_printf(&w.b, "      leader_zone: %s  # `kvsctl settings change` overrides it\n",
                       scalar(ctl, s_of(o, "leader_zone")));
    }
    if (*join != '\0') {
        kvs_buf_printf(&w.b, "      join: %s  # needed only until it has joined\n",
                       scalar(ctl, join));
    }
    return kvs_arena_keep(&ctl->arena, &w.b);
}
