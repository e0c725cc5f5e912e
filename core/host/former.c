/* SPDX-License-Identifier: MIT
 *
 * Gives plugins of the first release the host table that they expect; see abi/layout.h. Where their
 * descriptor does not tell the release, node.plugin_releases comes before the texts in the file. */
#include "host/candidate.h"
#include "obs/log.h"

#define SETTING "plugin_releases"

/* ---- which release --------------------------------------------------------------------------- */

/* Applies an item of the setting, such as "service.hello=f57b77b". Once a plugin is rebuilt, its
 * item has no effect. */
static void name_release(struct kvs__candidate *k, const char *item)
{
    struct kvs__conf *c = k->c;
    const struct kvs__node *at =
        kvs__conf_opt_node(kvs__node_get(kvs__conf_root(c), "node"), SETTING);
    struct kvs_slice rest = kvs_slice_str(item), component = kvs_list_next(&rest, '=');
    int release = kvs_word_index(rest, abi_releases);

    if (release < 0) {
        kvs__conf_error(c, at, 0, "node." SETTING, "'%.80s' is not kind.name=f57b77b|ba76ec6",
                        item);
        return;
    }
    for (uint32_t n = 0; n < k->count; n++) {
        struct kvs__instance *i = k->instances[n];

        if (i->layout == ABI_LAYOUT_UNKNOWN && kvs_slice_eq_str(component, i->component)) {
            i->layout = abi_layout_of_release(release);
        }
    }
}

void kvs__layouts_find(struct kvs__candidate *k)
{
    const struct kvs_str_list *releases = &k->node.plugin_releases;

    for (uint32_t n = 0; n < k->count; n++) {
        k->instances[n]->layout = abi_layout_of_ops(k->instances[n]->plugin);
    }
    for (uint64_t n = 0; n < releases->count; n++) {
        name_release(k, releases->items[n]);
    }
    for (uint32_t n = 0; n < k->count; n++) {
        struct kvs__instance *i = k->instances[n];

        if (i->layout == ABI_LAYOUT_UNKNOWN) {
            i->layout = abi_layout_of_path(i->path);
        }
        if (i->layout == ABI_LAYOUT_UNKNOWN && i->plugin->kind != KVS_KIND_COMPRESSION) {
            kvs__conf_error(k->c, i->node, 1, i->conf_path,
                            "was built for one of the two releases of kvs 0.1.0, which differ. "
                            "Rebuild it, or add %s=f57b77b or %s=ba76ec6 to node." SETTING,
                            i->component, i->component);
        }
    }
}

/* ---- their tables ---------------------------------------------------------------------------- */

static int call_widened(void *ctx, struct kvs_call *first, struct kvs_error *err)
{
    const struct kvs__instance *i = ctx;

    return abi_call_first(&i->host, first, err);
}

const struct kvs_host *kvs__table_of(struct kvs__instance *i)
{
    if (i->layout == ABI_LAYOUT_TODAY) {
        return &i->host;
    }
    i->former_host = i->host;
    if (i->layout == ABI_LAYOUT_FIRST) {
        i->former_host.call = call_widened;
        abi_table_first(&i->former_host);
    } else {
        KVS__LOG(KVS_LOG_WARN, "host", "plugin_release_unknown",
                 "plugin=%s effect='it has no metrics' advice='rebuild it, or name its release in "
                 "node." SETTING "'",
                 i->component);
        abi_table_blank(&i->former_host);
    }
    return &i->former_host;
}
