/* SPDX-License-Identifier: MIT
 *
 * Plugins that were built for the first release, f57b77b, whose host table and calls have another
 * layout. Like those of ba76ec6 they say ABI 1.0, so the host tells them apart in this order:
 *
 *   by the size of their ops    transports, journals and indexes
 *   by node.plugin_releases
 *   by the texts in the file    those of the support library, which almost every plugin links
 *
 * With the wrong table a plugin would hang or crash. So one that remains unknown is refused, unless
 * it is a codec: that needs only the functions that are the same in both. */
#define _GNU_SOURCE /* memmem */
#include <fcntl.h>
#include <stdlib.h>
#include <sys/mman.h>
#include <sys/stat.h>
#include <unistd.h>

#include "base/mem.h"
#include "host/candidate.h"
#include "obs/log.h"

#define SETTING          "plugin_releases"
#define FIRST_CALL_SIZE  offsetof(struct kvs_call, reply_type)
#define SECOND_HOST_SIZE offsetof(struct kvs_host, hang_up)

static const char *const RELEASES[] = {"f57b77b", "ba76ec6", NULL};

/* ---- which release --------------------------------------------------------------------------- */

enum kvs__layout kvs__layout_of_ops(const struct kvs_plugin *p)
{
    static const uint32_t FIRST_SIZES[KVS_KIND_COUNT] = {
        [KVS_KIND_TRANSPORT] = 32, [KVS_KIND_PERSISTENCE] = 88, [KVS_KIND_INDEX] = 96};
    uint32_t size;

    memcpy(&size, p->ops, sizeof size);
    if (p->abi_minor > 0) {
        return KVS__LAYOUT_TODAY;
    }
    if (FIRST_SIZES[p->kind] == 0) {
        return KVS__LAYOUT_UNKNOWN;
    }
    return size == FIRST_SIZES[p->kind] ? KVS__LAYOUT_FIRST : KVS__LAYOUT_TODAY;
}

static int has_text(struct kvs_slice file, const char *text)
{
    return memmem(file.ptr, file.len, text, strlen(text)) != NULL;
}

enum kvs__layout kvs__layout_of_file(struct kvs_slice file)
{
    /* Each pair is from one table of the support library: a text of both releases, and one that
     * ba76ec6 has added. */
    static const char *const TEXTS[][2] = {
        {"failed earlier and stopped for good", "the peer cannot be reached"},
        {"Misdirected Request", "HTTP Version Not Supported"},
    };

    for (size_t i = 0; i < KVS_ARRAY_COUNT(TEXTS); i++) {
        if (has_text(file, TEXTS[i][0])) {
            return has_text(file, TEXTS[i][1]) ? KVS__LAYOUT_TODAY : KVS__LAYOUT_FIRST;
        }
    }
    return KVS__LAYOUT_UNKNOWN;
}

static enum kvs__layout layout_of_path(const char *path)
{
    int fd = open(path, O_RDONLY | O_CLOEXEC);
    enum kvs__layout layout = KVS__LAYOUT_UNKNOWN;
    void *bytes = MAP_FAILED;
    struct stat st;

    if (fd < 0) {
        return layout;
    }
    if (fstat(fd, &st) == 0) {
        bytes = mmap(NULL, (size_t)st.st_size, PROT_READ, MAP_PRIVATE, fd, 0);
    }
    if (bytes != MAP_FAILED) {
        layout = kvs__layout_of_file(kvs_slice(bytes, (size_t)st.st_size));
        (void)munmap(bytes, (size_t)st.st_size);
    }
    (void)close(fd);
    return layout;
}

/* Applies an item of the setting, such as "service.hello=f57b77b". Once a plugin is rebuilt, its
 * item has no effect. */
static void name_release(struct kvs__candidate *k, const char *item)
{
    struct kvs__conf *c = k->c;
    const struct kvs__node *at =
        kvs__conf_opt_node(kvs__node_get(kvs__conf_root(c), "node"), SETTING);
    struct kvs_slice rest = kvs_slice_str(item), component = kvs_list_next(&rest, '=');
    int release = kvs_word_index(rest, RELEASES);

    if (release < 0) {
        kvs__conf_error(c, at, 0, "node." SETTING, "'%.80s' is not kind.name=f57b77b|ba76ec6",
                        item);
        return;
    }
    for (uint32_t n = 0; n < k->count; n++) {
        struct kvs__instance *i = k->instances[n];

        if (i->layout == KVS__LAYOUT_UNKNOWN && kvs_slice_eq_str(component, i->component)) {
            i->layout = release == 0 ? KVS__LAYOUT_FIRST : KVS__LAYOUT_TODAY;
        }
    }
}

void kvs__layouts_find(struct kvs__candidate *k)
{
    const struct kvs_str_list *releases = &k->node.plugin_releases;

    for (uint32_t n = 0; n < k->count; n++) {
        k->instances[n]->layout = kvs__layout_of_ops(k->instances[n]->plugin);
    }
    for (uint64_t n = 0; n < releases->count; n++) {
        name_release(k, releases->items[n]);
    }
    for (uint32_t n = 0; n < k->count; n++) {
        struct kvs__instance *i = k->instances[n];

        if (i->layout == KVS__LAYOUT_UNKNOWN) {
            i->layout = layout_of_path(i->path);
        }
        if (i->layout == KVS__LAYOUT_UNKNOWN && i->plugin->kind != KVS_KIND_COMPRESSION) {
            kvs__conf_error(k->c, i->node, 1, i->conf_path,
                            "was built for one of the two releases of kvs 0.1.0, which differ. "
                            "Rebuild it, or add %s=f57b77b or %s=ba76ec6 to node." SETTING,
                            i->component, i->component);
        }
    }
}

/* ---- their tables ---------------------------------------------------------------------------- */

/* A call of the first release ends before the members that the host now writes. */
struct widened {
    struct kvs_call call;
    struct kvs_call *first;
};

static void on_widened(struct kvs_call *call, int rc)
{
    struct widened *w = KVS_CONTAINER_OF(call, struct widened, call);

    w->first->status = call->status;
    w->first->reply = call->reply;
    w->first->cb(w->first, rc);
    kvs_free(kvs__mem_host(), &kvs__mem_core, w, sizeof *w);
}

static int call_widened(void *ctx, struct kvs_call *first, struct kvs_error *err)
{
    const struct kvs__instance *i = ctx;
    struct widened *w = kvs_xcalloc(kvs__mem_host(), &kvs__mem_core, sizeof *w);
    int rc;

    memcpy(&w->call, first, FIRST_CALL_SIZE);
    w->call.flags = 0;
    w->call.cb = on_widened;
    w->first = first;
    rc = i->host.call(ctx, &w->call, err);
    if (rc != 0) {
        kvs_free(kvs__mem_host(), &kvs__mem_core, w, sizeof *w);
    }
    return rc;
}

void kvs__table_former(struct kvs_host *host)
{
    /* The members that ba76ec6 has inserted, beginning with the last. */
    static const size_t LATER[] = {
        offsetof(struct kvs_host, cluster_key), offsetof(struct kvs_host, admit),
        offsetof(struct kvs_host, forward), offsetof(struct kvs_host, method_stats),
        offsetof(struct kvs_host, watch_modify)};
    char *bytes = (char *)host;

    host->size = (uint32_t)SECOND_HOST_SIZE;
    for (size_t i = 0; i < KVS_ARRAY_COUNT(LATER); i++) {
        size_t behind = LATER[i] + sizeof(void *);

        memmove(bytes + LATER[i], bytes + behind, sizeof *host - behind);
        host->size -= (uint32_t)sizeof(void *);
    }
}

static void *do_nothing(void)
{
    return NULL;
}

/* Replaces the functions whose places differ. Of those, a codec can only have use for metrics. */
static void table_blank(struct kvs_host *host)
{
    void *(*const nothing)(void) = do_nothing;

    for (size_t at = offsetof(struct kvs_host, watch_modify); at < SECOND_HOST_SIZE;
         at += sizeof nothing) {
        memcpy((char *)host + at, &nothing, sizeof nothing);
    }
}

const struct kvs_host *kvs__table_of(struct kvs__instance *i)
{
    if (i->layout == KVS__LAYOUT_TODAY) {
        return &i->host;
    }
    i->former_host = i->host;
    if (i->layout == KVS__LAYOUT_FIRST) {
        i->former_host.call = call_widened;
        kvs__table_former(&i->former_host);
    } else {
        KVS__LOG(KVS_LOG_WARN, "host", "plugin_release_unknown",
                 "plugin=%s effect='it has no metrics' advice='rebuild it, or name its release in "
                 "node." SETTING "'",
                 i->component);
        table_blank(&i->former_host);
    }
    return &i->former_host;
}
