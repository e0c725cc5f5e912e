/* SPDX-License-Identifier: MIT
 *
 * Clients that ask a metadata server for items are referred to a storage server. Requests arrive on
 * any loop, but the list of nodes belongs to loop 0, so the address is copied here under a lock. */
#include <stdio.h>

#include "metadata.h"

void guide_view(struct metadata *self, const struct meta_state *s)
{
    const char *url = NULL;

    for (uint32_t i = 0; i < s->node_count && url == NULL; i++) {
        const struct meta_node *n = &s->nodes[i];

        url = n->state == NODE_ACTIVE ? endpoint_http(n->endpoints, n->endpoint_count) : NULL;
    }
    (void)pthread_mutex_lock(&self->guide_lock);
    (void)snprintf(self->guide_url, sizeof self->guide_url, "%s", url == NULL ? "" : url);
    (void)pthread_mutex_unlock(&self->guide_lock);
}

size_t guide_elsewhere(void *arg, struct kvs_slice path, char *buf, size_t buf_size)
{
    struct metadata *self = arg;
    const struct kvs_host *host = self->host;
    struct kvs_error ignored;
    int n = 0;

    /* If this process has a storage service, no other server knows the path either, so the client
     * is not referred to one. */
    if (kvs_path_has_items(path) &&
        host->find(host->ctx, KVS_KIND_SERVICE, "storage", NULL, NULL, &ignored) != 0) {
        (void)pthread_mutex_lock(&self->guide_lock);
        n = snprintf(buf, buf_size, "%s", self->guide_url);
        (void)pthread_mutex_unlock(&self->guide_lock);
    }
    return n < 0 ? 0 : (size_t)n;
}
