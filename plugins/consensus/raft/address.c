/* SPDX-License-Identifier: MIT
 *
 * consensus-raft: the address of this member. A single voter has none, and gets one by a reload
 * when it is about to have fellow members. */
#include <stdio.h>
#include <unistd.h>

#include "kvs/net.h"
#include "raft_private.h"

/* Finds the host:port at which others reach this member: the one in the list of members, otherwise
 * `advertise`, otherwise the one on which it listens. */
static int address_find(const char *id, const struct raft_conf *conf, char ret_host_port[128],
                        struct kvs_error *err)
{
    const char *listed = raft_first_member(conf, conf->members.count, id);
    const char *given = conf->advertise[0] != '\0' ? conf->advertise : conf->listen;
    char address[RAFT_ADDRESS_SIZE], own[RAFT_ID_SIZE], name[65] = "";

    if (strpbrk(id, "@#") != NULL) {
        return kvs_err(err, KVS_EINVAL,
                       "node.id '%s' must not contain @ or #: choose another one, and a new "
                       "node.data_dir",
                       id);
    }
    if (listed == NULL && conf->members.count > 0) {
        return kvs_err(err, KVS_EINVAL, "members: this server, '%s', is not in the list", id);
    }
    if (given[0] == '*' && gethostname(name, sizeof name - 1) == 0) {
        given++;
    }
    (void)snprintf(address, sizeof address, "%s@%s%s", id, name,
                   given[0] != '\0' ? given : "localhost:0");
    return raft_address_split(listed != NULL ? listed : address, own, ret_host_port) == 0
               ? 0
               : kvs_err(err, KVS_EINVAL, "%s: '%s' is not host:port",
                         conf->advertise[0] != '\0' ? "advertise" : "listen", given);
}

static struct kvs_str_list listen_of(const struct raft_conf *conf)
{
    return (struct kvs_str_list){&conf->listen, conf->listen[0] != '\0'};
}

static void address_remember(struct raft_plugin *self, const struct raft_conf *conf)
{
    const struct kvs_str_list listen = listen_of(conf);
    const char *colon = strrchr(conf->listen, ':');

    self->listen = conf->listen;
    kvs_remember(self->host, "listen", conf->listen);
    kvs_remember(self->host, KVS_FACT_PORTS, colon == NULL ? "" : colon + 1);
    kvs_reach_remember(self->host, &listen, self->reached_at);
}

void raft_address_review(const void *arg, const struct kvs_review *r)
{
    const struct raft_conf *conf = arg;
    const struct kvs_str_list listen = listen_of(conf);
    struct kvs_error err = {0};
    char host_port[128];

    if (address_find(r->host->node_id, conf, host_port, &err) != 0) {
        r->object(r->ctx, KVS_VERDICT_REFUSED, "%s", err.msg);
        return;
    }
    kvs_listen_review(r, &listen);
    if (r->recall(r->ctx, RAFT_FACT_FELLOWS)[0] == '\0') {
        return;
    }
    if (conf->new_quorum[0] != '\0' &&
        strcmp(conf->new_quorum, r->recall(r->ctx, "new_quorum")) != 0) {
        r->object(r->ctx, KVS_VERDICT_APART, "new_quorum: it leaves the other members behind");
    } else if (listen.count == 0) {
        r->object(r->ctx, KVS_VERDICT_UNFIT, "listen: required, since there are other members");
    } else {
        /* The others also try the address that they know. */
        int stays = strcmp(conf->listen, r->recall(r->ctx, "listen")) == 0;

        kvs_reach_review(r, stays ? KVS_VERDICT_DOUBTFUL : KVS_VERDICT_APART, &listen, host_port);
    }
}

int raft_address_init(struct raft_plugin *self, struct kvs_error *err)
{
    const char *id = self->host->node_id;
    char host_port[128];
    int rc = address_find(id, self->conf, host_port, err);

    if (rc != 0) {
        return rc;
    }
    (void)snprintf(self->id, sizeof self->id, "%s", id);
    (void)snprintf(self->address, sizeof self->address, "%s@%s", id, host_port);
    (void)snprintf(self->reached_at, sizeof self->reached_at, "%s",
                   self->conf->listen[0] != '\0' ? host_port : "");
    self->new_listener = -1;
    address_remember(self, self->conf);
    kvs_remember(self->host, "new_quorum", self->conf->new_quorum);
    return 0;
}

void raft_address_op(void *arg, char *buf, size_t buf_size)
{
    struct raft_plugin *self = arg;

    (void)pthread_mutex_lock(&self->lock);
    (void)snprintf(buf, buf_size, "%s", self->reached_at);
    (void)pthread_mutex_unlock(&self->lock);
}

int raft_address_reload(void *arg, const void *fresh, struct kvs_error *err)
{
    const struct raft_conf *conf = fresh;
    struct raft_plugin *self = arg;
    char host_port[128];
    int fd = -1, rc = address_find(self->id, conf, host_port, err);

    if (rc != 0 || (conf->listen[0] == '\0' && self->reached_at[0] == '\0')) {
        return rc;
    }
    if (self->reached_at[0] != '\0') {
        if (strcmp(host_port, self->reached_at) != 0) {
            KVS_LOG(self->host, KVS_LOG_WARN, "restart_needed",
                    "reason='the address of a member changes only with a restart'");
        }
        /* The host must go on protecting the address that is open. */
        return strcmp(conf->listen, self->listen) == 0
                   ? 0
                   : kvs_err(err, KVS_ESTATE, "listen: changes only with a restart");
    }
    rc = raft_net_socket(conf->listen, &fd, err);
    if (rc == 0) {
        (void)pthread_mutex_lock(&self->lock);
        memcpy(self->reached_at, host_port, sizeof host_port);
        self->new_listener = fd;
        (void)pthread_mutex_unlock(&self->lock);
        address_remember(self, conf);
    }
    return rc;
}

void raft_address_step(struct raft_plugin *self)
{
    struct kvs_error err = {0};
    int fd;

    (void)pthread_mutex_lock(&self->lock);
    fd = self->new_listener;
    self->new_listener = -1;
    if (fd >= 0) {
        (void)snprintf(self->address, sizeof self->address, "%s@%s", self->id, self->reached_at);
    }
    (void)pthread_mutex_unlock(&self->lock);
    if (fd >= 0 && self->net.closed) {
        (void)close(fd);
    } else if (fd >= 0 && raft_net_listen(self, fd, &err) != 0) {
        KVS_LOG(self->host, KVS_LOG_ERROR, "not_listening", "error='%s'", err.msg);
    } else if (fd >= 0) {
        KVS_LOG(self->host, KVS_LOG_INFO, "listening", "id='%s'", self->address);
    }
}
