/* SPDX-License-Identifier: MIT
 *
 * The files of a folder that list its machines: env and haproxy.cfg; see setup.h. */
#include "setup/setup.h"

#define MARK "# `kvsctl setup` rewrites this file. To keep changes of your own, delete this line."

static const char *env_text(const struct setup_folder *f)
{
    struct ctl *ctl = f->ctl;
    const char *urls = "";

    for (size_t i = 0; i < json_array_size(f->machines); i++) {
        urls = textf(ctl, "%s,%s", urls, machine_url(ctl, f->options, text_at(f->machines, i)));
    }
    if (*urls == '\0') { /* a token without endpoints would be sent to the default one */
        return "echo 'This cluster has no machines yet: see kvsctl setup bundle --help' >&2\n";
    }
    return textf(
        ctl,
        "# The directory may have been moved. Only bash and zsh can tell where this file is.\n"
        "kvs_setup=$(CDPATH='' cd -- \"$(dirname -- \"${BASH_SOURCE:-${ZSH_VERSION:+$0}}\")\" && "
        "pwd)\n"
        "[ -n \"${BASH_SOURCE:-${ZSH_VERSION:-}}\" ] && [ -e \"$kvs_setup/setup.json\" ] || "
        "kvs_setup=%s\n"
        "[ -e \"$kvs_setup/setup.json\" ] || echo 'This directory has moved: run kvsctl setup new "
        "DIRECTORY' >&2\n"
        "KVS_ENDPOINTS=%s\n"
        "KVS_CA_FILE=$kvs_setup/ca.pem\n"
        "KVS_TOKEN=$(awk '{ sub(/\\r$/, \"\"); print $1; exit }' \"$kvs_setup/admin.token\")\n"
        "export KVS_ENDPOINTS KVS_CA_FILE KVS_TOKEN\n"
        "unset kvs_setup\n",
        quoted(ctl, f->whole), quoted(ctl, urls + 1));
}

/* HAProxy asks the C library for a name only when it starts, and its own resolver does not know
 * /etc/hosts. So a machine has an entry for each of them. */
static const char *servers_text(const struct setup_folder *f)
{
    const char *servers = "";
    unsigned char address[16];

    for (size_t i = 0; i < json_array_size(f->machines); i++) {
        const char *name = text_at(f->machines, i);

        servers = textf(f->ctl, "%s    server %s %s\n", servers, name, name);
        if (ip_parse(name, address) == 0) {
            servers = textf(f->ctl, "%s    server %s:dns %s resolvers dns init-addr none\n",
                            servers, name, name);
        }
    }
    return servers;
}

/* A machine without IPv6 could not bind it, so that needs an address among the balancer's names. */
static const char *bind_text(const struct setup_folder *f, enum setup_port which)
{
    const json_t *names = json_object_get(f->options, "balancer");
    unsigned port = setup_port(f->options, which);
    unsigned char address[16];

    for (size_t i = 0; i < json_array_size(names); i++) {
        if (ip_parse(text_at(names, i), address) == sizeof address) {
            return textf(f->ctl, "    bind :%u\n    bind :::%u v6only\n", port, port);
        }
    }
    return textf(f->ctl, "    bind :%u\n", port);
}

static const char *haproxy_text(const struct setup_folder *f)
{
    const char *servers = servers_text(f);

    return textf(
        f->ctl,
        "# TLS is passed through. The health checks need ca.pem as /etc/haproxy/kvs-ca.pem.\n"
        "global\n"
        "    log /dev/log local0\n"
        "    log /dev/log local1 notice\n"
        "    chroot /var/lib/haproxy\n"
        "    user haproxy\n"
        "    group haproxy\n"
        "# A machine has two entries: for its address at the start, which may be from /etc/hosts,\n"
        "# and for the one that DNS gives later. It is normal that one of them is down.\n"
        "resolvers dns\n"
        "    parse-resolv-conf\n"
        "defaults\n"
        "    log global\n"
        "    option tcplog\n"
        "    option dontlognull\n"
        "    mode tcp\n"
        "    balance roundrobin\n"
        "    option redispatch 1\n"
        "    option tcpka\n"
        "    timeout connect 5s\n"
        "    timeout check 10s\n"
        "    timeout client 24d  # subscribers and blocked commands are silent\n"
        "    timeout server 24d\n"
        "    srvtcpka-idle 10s  # notices a machine that has vanished\n"
        "    srvtcpka-intvl 2s\n"
        "    default-server check port %u check-ssl ca-file /etc/haproxy/kvs-ca.pem tcp-ut 30s\n"
        "    default-server init-addr libc,none  # starts although a name is gone\n"
        "listen ready\n"
        "%s%s%s"
        "    option httpchk GET /readyz\n"
        "    # Without a quorum no server is ready, but many partitions still work.\n"
        "    use_backend running if { nbsrv(ready) eq 0 }\n"
        "%s"
        "listen running\n"
        "%s"
        "    option httpchk GET /healthz\n"
        "    stick-table type ip size 10k expire 12h\n"
        "    stick on src  # a session of the dashboard lives on one server\n"
        "%s",
        setup_port(f->options, PORT_REST), bind_text(f, PORT_REST), bind_text(f, PORT_GRPC),
        flag_of(f->options, "redis") ? bind_text(f, PORT_RESP) : "", servers,
        bind_text(f, PORT_PAGES), servers);
}

static int rewrite(const struct setup_folder *f, const char *name, const char *text)
{
    struct kvs_slice present;

    if (!setup_folder_read(f, name, &present)) {
        return 0;
    }
    return (present.len > 0 && strstr(present.ptr, MARK) == NULL) ||
           setup_folder_write(f, name, kvs_slice_str(textf(f->ctl, MARK "\n%s", text)));
}

int derived_write(const struct setup_folder *f)
{
    return rewrite(f, "env", env_text(f)) &&
           (json_array_size(json_object_get(f->options, "balancer")) == 0 ||
            rewrite(f, "haproxy.cfg", haproxy_text(f)));
}
