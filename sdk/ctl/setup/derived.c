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
    return textf(ctl,
                 "KVS_ENDPOINTS=%s\n"
                 "KVS_CA_FILE=%s\n"
                 "KVS_TOKEN=$(cat %s)\n"
                 "export KVS_ENDPOINTS KVS_CA_FILE KVS_TOKEN\n",
                 quoted(ctl, urls + 1), quoted(ctl, disk_path(ctl, f->whole, "ca.pem")),
                 quoted(ctl, disk_path(ctl, f->whole, "admin.token")));
}

static const char *haproxy_text(const struct setup_folder *f)
{
    const json_t *o = f->options;
    const char *servers = "";

    for (size_t i = 0; i < json_array_size(f->machines); i++) {
        servers = textf(f->ctl, "%s    server %s %s\n", servers, text_at(f->machines, i),
                        text_at(f->machines, i));
    }
    return textf(
        f->ctl,
        "# TLS is passed through. The health checks need ca.pem as /etc/haproxy/kvs-ca.pem.\n"
        "defaults\n"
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
        "    bind :%u,:%u%s\n"
        "    option httpchk GET /readyz\n"
        "    # Without a quorum no server is ready, but many partitions still work.\n"
        "    use_backend running if { nbsrv(ready) eq 0 }\n"
        "%s"
        "listen running\n"
        "    bind :%u\n"
        "    option httpchk GET /healthz\n"
        "    stick-table type ip size 10k expire 12h\n"
        "    stick on src  # a session of the dashboard lives on one server\n"
        "%s",
        setup_port(o, PORT_REST), setup_port(o, PORT_REST), setup_port(o, PORT_GRPC),
        flag_of(o, "redis") ? textf(f->ctl, ",:%u", setup_port(o, PORT_RESP)) : "", servers,
        setup_port(o, PORT_PAGES), servers);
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
