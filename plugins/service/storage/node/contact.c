/* SPDX-License-Identifier: MIT
 *
 * Whom this server cannot reach, and whether it can serve nevertheless; see node.h. Runs on loop 0.
 *
 * /readyz is for load balancers, so it fails only if another server would do better. Without the
 * metadata service, a server goes on serving as long as its followers stay with it. If they have
 * left, it has been replaced, and cannot learn by whom. */
#include "node/session.h"

json_t *contact_marked(const struct storage *s, enum mark_kind kind)
{
    json_t *ids = NULL;
    uint64_t any = 0;

    for (uint32_t i = 0; i < s->host->loop_count; i++) {
        any |= atomic_load_explicit(&s->sums[i].marks[kind][0], memory_order_relaxed);
    }
    for (uint32_t i = 0; any != 0 && i < s->newest->node_count; i++) {
        if (is_marked(s, &s->newest->nodes[i], kind)) {
            ids = ids != NULL ? ids : json_array();
            (void)json_array_append_new(ids, json_string(s->newest->nodes[i].id));
        }
    }
    return ids;
}

static int is_replaced(const struct storage *s, uint64_t now_ns)
{
    uint64_t alone = 0;

    for (uint32_t i = 0; i < s->host->loop_count; i++) {
        alone += atomic_load_explicit(&s->sums[i].alone, memory_order_relaxed);
    }
    return alone > 0 &&
           now_ns - s->session->heard_ns > s->newest->settings.timing.session_ms * 1000000u;
}

/* Whether it cannot reach most of the other servers. Of two servers, neither is the better one. */
static int is_cut_off(const struct storage *s)
{
    json_t *ids = contact_marked(s, MARK_CUT);
    size_t count = json_array_size(ids), active = 0;

    json_decref(ids);
    for (uint32_t i = 0; count > 1 && i < s->newest->node_count; i++) {
        active += s->newest->nodes[i].active && (int)i != s->newest->me;
    }
    return count > 1 && count > active / 2;
}

void contact_look(struct storage *s, uint64_t now_ns)
{
    const char *why = is_replaced(s, now_ns)
                          ? "neither the metadata service nor the followers of this server respond"
                      : is_cut_off(s) ? "most other storage servers do not respond"
                                      : NULL;

    if (why != NULL && s->out_of_contact != NULL && is_replaced(s, now_ns)) {
        atomic_store_explicit(&s->out_of_touch, 1, memory_order_relaxed);
        map_wake(s);
    }
    if (why != s->out_of_contact) {
        s->out_of_contact = why;
        s->host->ready_set(s->host->ctx, "contact", why == NULL, why);
    }
}
