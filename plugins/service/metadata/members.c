/* SPDX-License-Identifier: MIT
 *
 * What the leader knows about the metadata servers: the META_LEVEL that all of them support, and
 * the version of the served configuration that each uses. It asks every metadata server, including
 * itself, for that version. Storage servers report it with heartbeats (traffic.c). */
#include <stdio.h>

#include "metadata.h"

#define ASK_TIMEOUT_MS 3000u

/* Stores the version of the configuration that the member uses. If the member did not answer, its
 * version is unknown. */
static void on_version(struct kvs_call *call, int rc)
{
    struct member_watch *m = KVS_CONTAINER_OF(call, struct member_watch, call);

    kvs_configuration_of(rc != 0 ? kvs_slice(NULL, 0) : call->reply, m->configuration,
                         sizeof m->configuration);
    m->call.cb = NULL;
}

static void ask(const struct kvs_host *host, struct member_watch *m, const struct meta_member *of)
{
    int here = strcmp(of->id, host->node_id) == 0;
    const char *url = metadata_member_url(of); /* NULL: it has not reported an address */

    if (strcmp(m->id, of->id) != 0) {
        m->configuration[0] = '\0';
    }
    (void)snprintf(m->id, sizeof m->id, "%s", of->id);
    if (url == NULL && !here) {
        m->configuration[0] = '\0';
        return;
    }
    (void)snprintf(m->url, sizeof m->url, "%s", url == NULL ? "" : url);
    m->call = (struct kvs_call){.peer = here ? NULL : m->url,
                                .method = "host.version",
                                .timeout_ms = ASK_TIMEOUT_MS,
                                .cb = on_version};
    if (host->call(host->ctx, &m->call, NULL) != 0) {
        on_version(&m->call, KVS_EUNREACHABLE);
    }
}

void members_ask(struct metadata *self)
{
    const struct meta_state *s = &self->view->state;

    for (uint32_t i = 0; i < s->member_count; i++) {
        if (self->members[i].call.cb == NULL) {
            ask(self->host, &self->members[i], &s->members[i]);
        }
    }
}

/* A standby that has not reported its level yet is joining, and does not count. */
static uint32_t least_level(const struct metadata *self, int with_standbys, const char **ret_behind)
{
    const struct meta_state *s = &self->view->state;
    struct kvs_consensus_status st = metadata_quorum(self);
    uint32_t least = META_LEVEL;

    for (uint32_t i = 0; i < st.member_count && i < KVS_CONSENSUS_MEMBER_MAX; i++) {
        const struct meta_member *m = state_member(s, st.members[i].id);
        uint32_t level = m == NULL || m->level == 0 ? 1 : m->level;
        int counts = st.members[i].role == KVS_ROLE_VOTER ||
                     (with_standbys && st.members[i].role == KVS_ROLE_STANDBY && m != NULL);

        if (counts && level < least && strcmp(st.members[i].id, self->host->node_id) != 0) {
            least = level;
            *ret_behind = m == NULL ? "a metadata server" : m->id;
        }
    }
    return least;
}

uint32_t members_level(const struct metadata *self, const char **ret_behind)
{
    return least_level(self, 1, ret_behind);
}

uint32_t members_voters_level(const struct metadata *self)
{
    const char *behind;

    return least_level(self, 0, &behind);
}

const char *members_configuration(const struct metadata *self, uint32_t i)
{
    const struct member_watch *m = &self->members[i];

    return self->leading && strcmp(m->id, self->view->state.members[i].id) == 0 ? m->configuration
                                                                                : "";
}
