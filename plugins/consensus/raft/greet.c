/* SPDX-License-Identifier: MIT
 *
 * consensus-raft: decides which peers are accepted; see net.h. */
#include <inttypes.h>
#include <stdio.h>

#include "raft_private.h"

/* Whether this peer was removed from the cluster. Only the leader's committed list shows that
 * reliably. */
int raft_net_removed(const struct raft_plugin *self, raft_id id)
{
    return self->raft_started && raft_shim_leading(&self->shim) &&
           self->raft.configuration_uncommitted_index == 0 && raft_member(self, id) == NULL;
}

/* Refuses a member whose data directory has changed, because it has forgotten its votes and
 * acknowledgements. For members that joined later, the member list contains the instance of the
 * directory. For the initial members, each member remembers the instance that it met first. */
static uint32_t check_instance(struct raft_plugin *self, const struct raft_hello *h, int inbound,
                               char text[RAFT_REFUSAL_SIZE])
{
    const struct raft_server *s = raft_member(self, raft_id_of(h->from));
    uint64_t instance = s == NULL ? 0 : raft_address_instance(s->address);
    struct kvs_error err = {0};
    int rc = 0;

    if (inbound && raft_net_removed(self, raft_id_of(h->from))) {
        (void)snprintf(text, RAFT_REFUSAL_SIZE, "it is no longer a member of this cluster");
        return REFUSED_REMOVED;
    }
    if (instance != 0) {
        rc = instance == h->instance ? 0 : KVS_ECONFLICT;
    } else if (s != NULL ||
               (!self->raft_started &&
                raft_first_member(self->conf, self->conf->members.count, h->from) != NULL)) {
        rc = raft_data_meet(self, h->from, h->instance, &err);
    }
    if (rc == KVS_ECONFLICT) {
        (void)snprintf(text, RAFT_REFUSAL_SIZE,
                       "'%s' came back with a different data directory, so its votes are lost: "
                       "remove it, then let it join again",
                       h->from);
        return REFUSED_INSTANCE;
    }
    if (rc != 0) {
        (void)snprintf(text, RAFT_REFUSAL_SIZE, "cannot save the instance of '%s': %.100s", h->from,
                       err.msg);
        return REFUSED_FAILED;
    }
    return 0;
}

void raft_levels_op(void *self_, uint32_t own, uint32_t least)
{
    struct raft_plugin *self = self_;

    atomic_store_explicit(&self->own_level, own, memory_order_relaxed);
    atomic_store_explicit(&self->least_level, least, memory_order_relaxed);
}

/* Whether the peer would misread the log. A new member must not be older than the leader that adds
 * it, because the level of the cluster may rise meanwhile. */
static int is_too_old(const struct raft_plugin *self, const char *id, uint32_t level,
                      char text[RAFT_REFUSAL_SIZE])
{
    const char *joins = raft_member_joins(self);
    int is_new = joins != NULL && strncmp(joins, id, strlen(id)) == 0 && joins[strlen(id)] == '@';
    uint32_t least =
        atomic_load_explicit(is_new ? &self->own_level : &self->least_level, memory_order_relaxed);

    if (level >= least) {
        return 0;
    }
    if (level < KVS_FEATURE_FLOOR) {
        (void)snprintf(
            text, RAFT_REFUSAL_SIZE,
            "'%.40s' is too old for kvs %.10s: upgrade it. If most servers are that old, "
            "stop them all for the upgrade, or upgrade them to " KVS_FLOOR_RELEASE " first",
            id, self->host->version);
    } else if (is_new) {
        (void)snprintf(text, RAFT_REFUSAL_SIZE,
                       "'%s' is too old for this cluster, whose leader adds no older member: "
                       "upgrade it to kvs %.20s",
                       id, self->host->version);
    } else {
        (void)snprintf(text, RAFT_REFUSAL_SIZE,
                       "'%s' is too old for this cluster, which needs feature level %" PRIu32
                       ": upgrade it to kvs %.20s",
                       id, least, self->host->version);
    }
    return 1;
}

void raft_net_refuse_old(struct raft_plugin *self)
{
    char text[RAFT_REFUSAL_SIZE];

    for (struct raft_link *l = self->net.links; l != NULL; l = l->next) {
        if (l->state == LINK_UP && is_too_old(self, l->peer, l->level, text)) {
            raft_link_down(l, REFUSED_LEVEL, "%s", text);
        }
    }
    for (struct raft_conn *c = LIST_FIRST(&self->net.conns); c != NULL; c = LIST_NEXT(c, others)) {
        if (c->inbound && !c->closing && c->state == CONN_UP &&
            is_too_old(self, c->peer.from, c->peer.level, text)) {
            raft_conn_refuse(c, REFUSED_LEVEL, text);
        }
    }
}

uint32_t raft_net_check(struct raft_plugin *self, const struct raft_hello *h, int inbound,
                        char text[RAFT_REFUSAL_SIZE])
{
    uint64_t own = self->identity.cluster;

    if (strcmp(h->to, self->id) != 0) {
        (void)snprintf(text, RAFT_REFUSAL_SIZE, "the caller expects '%s', but this is '%s'", h->to,
                       self->id);
        return REFUSED_ID;
    }
    if (strcmp(h->from, self->id) == 0) {
        (void)snprintf(text, RAFT_REFUSAL_SIZE, "two nodes have the id '%s'", h->from);
        return REFUSED_ID;
    }
    if ((h->cluster == 0 && inbound) || (h->cluster != 0 && own != 0 && h->cluster != own)) {
        (void)snprintf(text, RAFT_REFUSAL_SIZE,
                       "'%s' belongs to cluster %016" PRIx64 ", '%s' to cluster %016" PRIx64,
                       h->from, h->cluster, self->id, own);
        return REFUSED_CLUSTER;
    }
    if (is_too_old(self, h->from, h->level, text)) {
        return REFUSED_LEVEL;
    }
    return check_instance(self, h, inbound, text);
}
