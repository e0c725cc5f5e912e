/* SPDX-License-Identifier: MIT
 *
 * Plugins that were built for the first release, whose host table has another layout. */
#include "host/host_private.h"

int kvs__plugin_is_former(const struct kvs_plugin *p)
{
    static const uint32_t OPS_SIZES[KVS_KIND_COUNT] = {
        [KVS_KIND_TRANSPORT] = 32, [KVS_KIND_PERSISTENCE] = 88, [KVS_KIND_INDEX] = 96};
    uint32_t size;

    memcpy(&size, p->ops, sizeof size);
    return p->abi_minor == 0 && size == OPS_SIZES[p->kind];
}

void kvs__table_former(struct kvs_host *host)
{
    /* Members added since the first release, beginning with the last. */
    static const size_t LATER[] = {
        offsetof(struct kvs_host, wake),         offsetof(struct kvs_host, suspend),
        offsetof(struct kvs_host, split_arenas), offsetof(struct kvs_host, alloc_or_abort),
        offsetof(struct kvs_host, call_cancel),  offsetof(struct kvs_host, tokens_set),
        offsetof(struct kvs_host, revoked),      offsetof(struct kvs_host, hang_up),
        offsetof(struct kvs_host, cluster_key),  offsetof(struct kvs_host, admit),
        offsetof(struct kvs_host, forward),      offsetof(struct kvs_host, method_stats),
        offsetof(struct kvs_host, watch_modify)};
    char *bytes = (char *)host;

    for (size_t i = 0; i < KVS_ARRAY_COUNT(LATER); i++) {
        size_t behind = LATER[i] + sizeof(void *);

        memmove(bytes + LATER[i], bytes + behind, sizeof *host - behind);
        host->size -= (uint32_t)sizeof(void *);
    }
}

const struct kvs_host *kvs__table_of(struct kvs__instance *i)
{
    if (!kvs__plugin_is_former(i->plugin)) {
        return &i->host;
    }
    i->former_host = i->host;
    kvs__table_former(&i->former_host);
    return &i->former_host;
}
